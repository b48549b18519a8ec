//! Reads facts about instances, topics, groups and clients.

pub mod proof;

//! The promises of a disaster-recovery link, at scale, with Apache's own producers and consumers.
//!
//! Reading order: [`journal`] (output of the Java programs), [`copies`] and [`progress`] (check it, without any data of
//! Causeway), [`fixture`] (two clusters, a link and its clients), [`offsets`] (of its groups), [`condition`]
//! (variants), then the scenarios: [`failover`], [`switchover`], [`both_ways`], [`delay`], [`clean`] and [`site`];
//! [`page`] is the report and [`command`] the command line.

pub mod both_ways;
pub mod clean;
pub mod command;
pub mod condition;
pub mod copies;
pub mod delay;
pub mod failover;
pub mod fixture;
pub mod journal;
pub mod offsets;
pub mod page;
pub mod progress;
pub mod site;
pub mod switchover;

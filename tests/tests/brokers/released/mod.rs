//! Data of the releases goes on working on real brokers.

mod data;
mod way_back;

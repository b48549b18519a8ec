//! The test harness: real Apache brokers, Java programs that fill and read topics, an independent checker, and the
//! product as a process.
//!
//! Reading order: [`brokers`] (clusters), [`java`] (producers and dumps), [`checker`] (compares topics), [`proxy`]
//! (faults), [`long_line`] (distance), [`host`] (networks), [`machine`] (clocks and names of hosts), [`product`] (the
//! binary under test), [`process`] and [`ports`]. [`scenario`] is two clusters with a node and a stream, [`fixture`] is
//! the same with orders and without a stream, [`members`] is a cluster of nodes. [`steps`] of a test share clusters.
//! [`guide`] has the rights of users. [`collector`] and [`traced`] receive and create traces. [`events`] go over buses
//! to [`web`] and to real [`servers`]. [`soak`] holds long tests and [`measure`] their tools.
//!
//! Everything talks over loopback or between its own hosts, and ends with the value that owns it. The checks share no
//! code with the product. When a tool is missing, a test panics with its name; it is never skipped.

pub mod aged;
pub mod brokers;
pub mod browser;
pub mod certificates;
pub mod checker;
pub mod cloud;
pub mod collector;
pub mod counts;
pub mod estate;
pub mod events;
pub mod fixture;
pub mod grpc_clients;
pub mod guide;
pub mod host;
pub mod java;
pub mod java_sdk;
pub mod jvm;
pub mod link;
pub mod long_line;
pub mod machine;
pub mod measure;
pub mod members;
pub mod npm;
pub mod orders;
pub mod poll;
pub mod ports;
pub mod process;
pub mod product;
pub mod prometheus;
pub mod proxy;
pub mod python;
pub mod random;
pub mod regions;
pub mod released;
pub mod repository;
pub mod scenario;
pub mod secrets;
pub mod selector;
pub mod servers;
pub mod shop;
pub mod soak;
pub mod steps;
pub mod traced;
pub mod web;

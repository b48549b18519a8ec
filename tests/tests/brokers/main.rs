//! Broker tier: tests on Apache's brokers, which need a JDK and Maven. `tests/run brokers` runs them.

mod bad_input;
mod batches;
mod buses;
mod conformance;
mod crashes;
mod harness;
mod jvm_pool;
mod links;
mod proxies;
mod regions;
mod released;
mod streams;

//! Copies stay complete and identical while nodes and brokers die: the short forms of some `causeway-soak` tests.

mod chaos;
mod crash;
mod failover;
mod fidelity;
mod promotion;
mod slave_reads;

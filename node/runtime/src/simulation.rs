//! Simulation of real partitions on a simulated cluster between simulated brokers, in one thread. Everything follows
//! from one seed, so every failure can be reproduced.
//!
//! Real code: the replica, the state machine, the planner, the leader's lease tracking (all in the cluster's own
//! simulation, [`causeway_cluster::sim`]), the supervisor with its reconciler, the lease, the checkpoint keeper and the
//! pipeline. Simulated: disks, network and clocks of the cluster, [`broker`]s, and the [`link`]s to them. A
//! [`resident`] is one process, [`driver`] runs everything, and [`judge`] checks the result:
//!
//! | id | invariant |
//! |---|---|
//! | S1 to S7, S9 | those of the cluster, see [`causeway_cluster::sim`] |
//! | P1 | no message is lost, and first copies are in the order of the source |
//! | P2 | duplicates are written only by brokers that had frozen, and by stopped senders if not `strict` |
//! | P3 | every duplicate was reported |
//! | P4 | no batch is sent after a later ownership is committed, except by a sender stopped right before the write |
//! | P5 | committed progress never exceeds the messages that were stored at the target |
//! | P6 | after the last failure, everything is copied, and that is committed |
//! | P7 | no failure of a broker, node or link is mistaken for a fault of the source |
//! | R1 | [`readers`] deliver every message, the first time in order, and commit no more than they delivered |
//! | R2 | none delivers after a later ownership is committed |
//!
//! Not simulated: settling and observation with clocks that drift apart (only leases use those), and relays.
//!
//! `docs/invariants.md` explains how to run many seeds.

mod broker;
mod driver;
mod judge;
mod link;
mod readers;
mod resident;
mod tests;

//! Decides which partitions and readers run on this node, and handles their progress and their exits.
//!
//! There are two reconcilers, both level-triggered: the [`controller`] gives every partition an owner, and the
//! [`partition_supervisor`] starts and stops runs until they match the partitions that this node owns. First start,
//! change and recovery take the same path.
//!
//! Reading order: [`reconcile`], [`pending_releases`] and [`exits`] (pure decisions), [`partition_supervisor`] and
//! [`run_actor`] (which carry them out), [`launch`] (input of a run), [`back_off`], [`target_locks`],
//! [`throttles`]; [`progress_board`] and [`checkpoint_keeper`] (commit progress); [`discovery`] with [`schedule`],
//! [`recognition`], [`topic`], [`topic_type`] and [`queue_mapping`](causeway_replication::queue_mapping) (find
//! partitions and renamed brokers); [`group_progress`] (shows progress as consumer offsets at the sources);
//! [`source_ends`] (lag while nobody reads a source); [`key_keeper`] (seals secrets with the current key); [`cooldown`]
//! (delays rebalancing); [`proposer`](crate::proposer) and [`view_changes`] (interface to the cluster).
//!
//! Actors own lifecycles, functions own steps. Copied messages never pass through a mailbox.

pub mod authority;
pub mod back_off;
pub mod checkpoint_keeper;
pub mod controller;
pub mod cooldown;
pub mod dead_letter_topic;
pub mod discovery;
mod dormancy;
pub mod exits;
pub mod group_progress;
pub mod grpc_topic;
mod hosted_topic;
pub mod key_keeper;
pub mod launch;
pub mod partition_supervisor;
pub mod pending_releases;
pub mod progress_board;
pub mod recognition;
pub mod reconcile;
pub mod run_actor;
mod same_topic;
pub mod schedule;
pub mod source_ends;
pub mod stuck_membership;
pub mod target_locks;
pub mod throttles;
pub mod topic;
mod topic_role;
mod topic_traffic;
pub mod topic_type;
pub mod view_changes;

#[cfg(test)]
mod checkpoint_keeper_tests;
#[cfg(test)]
pub(crate) mod fake_cluster;
#[cfg(test)]
mod hand_over_tests;
#[cfg(test)]
mod partition_supervisor_tests;
#[cfg(test)]
mod reconcile_tests;

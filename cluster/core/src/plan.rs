//! Planner: decides which node runs which partition, and how the Raft membership changes next. Pure functions: they
//! compare the state with the liveness of nodes, and the caller proposes the resulting commands.
//!
//! A partition without a live owner is *placed*. A partition with a live owner is *moved*: the owner is asked to
//! release it, so that nobody has to wait for a lease to expire. Candidates are the nodes that are up and not draining,
//! in the region of the stream's target. If there is none in that region, all regions count.
//!
//! A reader of events is planned like a partition, in the region of the topic that it reads.
//!
//! Properties, tested in `plan/tests.rs`. "Settled" means that plans were applied until the plan is empty, and that
//! moves waiting for silent nodes do not use up the limit for moves:
//! - P1 settled, every partition has exactly one owner, which is up, as long as any node is;
//! - P2 a partition whose owner is up, not draining and in the right region is moved only for balance;
//! - P3 settled, the load of a node exceeds that of another eligible owner of its partitions at most by a bound;
//! - P4 planning terminates, and planning again proposes nothing;
//! - P5 settled, every partition is in its target's region if a node there is eligible;
//! - P6 settled, a draining node owns nothing if another node is eligible;
//! - P7 at most [`Limits::moves`] partitions move at a time, and none is moved twice at once;
//! - P8 partitions of a node that may still be alive are not placed on another one;
//! - P9 adding, changing or removing a stream moves partitions of other streams only for balance.

mod balance;
mod load;
mod member;
mod place;
mod relocate;
#[cfg(test)]
mod tests;
mod work;

use std::collections::BTreeMap;

pub use load::BASE_LOAD;
pub use member::{MemberChange, Members, next_member_change};
pub use work::loser;

use crate::command::Command;
use crate::ids::NodeId;
use crate::node::Liveness;
use crate::partition::PartitionId;
use crate::state::State;
use load::Loads;

/// Input of the planner besides the replicated state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Conditions {
    /// Liveness by node. Missing nodes count as silent.
    pub nodes: BTreeMap<NodeId, Liveness>,
    /// Copy rate by partition; 0 for missing ones.
    pub bytes_per_second: BTreeMap<PartitionId, u64>,
}

/// Limits for a single plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Partitions to place per plan. The rest follows in the next plan.
    pub placements: usize,
    /// Partitions that may be moving between live nodes at any time.
    pub moves: usize,
    /// Moves partitions to balance load. Other moves are always planned.
    pub balances: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self { placements: 256, moves: 8, balances: true }
    }
}

/// Commands to propose, so that every partition and every reader of a bus gets the right owner.
#[must_use]
pub fn plan(view: &State, conditions: &Conditions, limits: Limits) -> Vec<Command> {
    let mut loads = Loads::new(view, conditions);
    let mut commands = place::place(view, conditions, &mut loads, limits.placements);
    let mut room = limits.moves.saturating_sub(loads.moving());
    for decide in [relocate::withdraw, relocate::relocate] {
        let moves = decide(view, &mut loads, room);
        room = room.saturating_sub(moves.len());
        commands.extend(moves);
    }
    if limits.balances {
        commands.extend(balance::balance(view, &mut loads, room));
    }
    commands
}

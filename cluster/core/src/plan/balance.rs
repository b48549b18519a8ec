//! Balances the load of nodes.
//!
//! A move interrupts its partition, so it is only made if it clearly helps: the difference of the loads must exceed a
//! fifth of the heavier one, and the partition may have at most three quarters of the difference. Each move reduces the
//! sum of the squared loads, so balancing terminates.

use super::load::{BASE_LOAD, Loads};
use super::work::{self, Ownership, Work};
use crate::command::Command;
use crate::ids::NodeId;
use crate::state::State;

/// A difference is tolerated up to this fraction (one fifth) of the heavier load.
const TOLERATED_PART: u64 = 5;

/// A difference is tolerated up to this load, so that nearly idle nodes are left alone.
const TOLERATED: u64 = 2 * BASE_LOAD;

pub(super) fn balance<'a>(view: &'a State, loads: &mut Loads<'a>, room: usize) -> Vec<Command> {
    let mut commands = Vec::new();
    while commands.len() < room {
        let best = loads.heaviest_first().into_iter().find_map(|from| best_move(view, loads, from));
        let Some((id, ownership, from, to)) = best else { break };
        loads.give(id, Some(from), to);

        commands.push(id.move_to(ownership.epoch, to));
    }
    commands
}

/// The move away from a node that leaves the smallest difference.
fn best_move<'a>(view: &'a State, loads: &Loads<'a>, from: NodeId) -> Option<(Work<'a>, Ownership, NodeId, NodeId)> {
    let heavy = loads.carried(from)?;
    let mut best: Option<(u64, Work<'a>, Ownership, NodeId)> = None;
    for (id, ownership) in work::all(view) {
        if loads.can_be_asked(ownership) != Some(from) || !loads.is_free(id) {
            continue;
        }
        let Some(to) = loads.lightest(id).filter(|to| *to != from) else { continue };
        let difference = heavy.saturating_sub(loads.carried(to)?);
        let weight = loads.of(id);
        let left = difference.abs_diff(weight.saturating_mul(2));
        let helps = difference > TOLERATED
            && difference > heavy / TOLERATED_PART
            && weight.saturating_mul(4) <= difference.saturating_mul(3);
        if helps && best.is_none_or(|(smallest, ..)| left < smallest) {
            best = Some((left, id, ownership, to));
        }
    }
    best.map(|(_, id, ownership, to)| (id, ownership, from, to))
}

//! Placement of partitions without a live owner.

use super::Conditions;
use super::load::Loads;
use super::work::{self};
use crate::command::Command;
use crate::node::Liveness;
use crate::state::State;

/// Assigns each partition to the eligible node with the lowest load. Starts with the heaviest partitions, so that the
/// light ones even out the rest.
pub(super) fn place<'a>(
    view: &'a State,
    conditions: &Conditions,
    loads: &mut Loads<'a>,
    maximum: usize,
) -> Vec<Command> {
    let is_gone = |owner| conditions.nodes.get(&owner) == Some(&Liveness::Down);
    let mut homeless: Vec<_> = work::all(view)
        .filter(|(_, ownership)| ownership.owner.is_none_or(is_gone))
        .map(|(id, ownership)| (loads.of(id), id, ownership))
        .collect();
    homeless.sort_by(|(one, ..), (other, ..)| other.cmp(one));
    let mut commands = Vec::new();
    for (_, id, ownership) in homeless.into_iter().take(maximum) {
        let Some(node) = loads.lightest(id) else { continue };
        loads.give(id, ownership.moving_to.or(ownership.owner), node);
        commands.push(id.assign(ownership.epoch, node));
    }
    commands
}

//! Moves away from live owners that should not keep a partition: they are draining, or are not in the target's region.

use super::load::Loads;
use super::work::{self};
use crate::command::Command;
use crate::state::State;

/// Redirects or cancels requested moves to nodes that are no longer eligible.
///
/// Does not count towards the limit, because these partitions are moving already.
pub(super) fn withdraw<'a>(view: &'a State, loads: &mut Loads<'a>, _room: usize) -> Vec<Command> {
    let mut commands = Vec::new();
    for (id, ownership) in work::all(view) {
        let Some((owner, to)) = loads.can_be_asked(ownership).zip(ownership.moving_to) else { continue };
        if loads.suits(to, id) {
            continue;
        }
        let better = loads.lightest(id).filter(|_| !loads.suits(owner, id));
        let node = better.unwrap_or(owner);
        loads.give(id, Some(to), node);
        commands.push(id.move_to(ownership.epoch, node));
    }
    commands
}

/// Requests moves from nodes that are not eligible, up to `room`.
pub(super) fn relocate<'a>(view: &'a State, loads: &mut Loads<'a>, room: usize) -> Vec<Command> {
    let mut commands = Vec::new();
    for (id, ownership) in work::all(view) {
        if commands.len() >= room {
            break;
        }
        let Some(owner) = loads.can_be_asked(ownership).filter(|_| loads.is_free(id)) else { continue };
        if loads.suits(owner, id) {
            continue;
        }
        let Some(to) = loads.lightest(id) else { continue };
        loads.give(id, Some(owner), to);
        commands.push(id.move_to(ownership.epoch, to));
    }
    commands
}

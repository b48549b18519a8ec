//! Tells sessions and temporary credentials from before a restore.
//!
//! A backup lacks the sign-outs and revocations that came after it, so none of them may outlive a restore. They carry
//! the highest node id at their creation. A node that joins raises it by one, and a restore by thousands.

use causeway_core::state::State;

/// Half of the least increment of a restore.
const LARGEST_DRIFT: u64 = 500;

/// First version of the command set whose nodes write a generation.
const SINCE: u16 = 9;

pub(crate) fn of(state: &State) -> u64 {
    state.highest_node.0
}

/// True if no restore came since. Credentials of earlier releases have no generation: they hold in a cluster that was
/// never restored, and while one of its nodes creates them.
pub(crate) fn is_current(state: &State, generation: Option<u64>) -> bool {
    generation.unwrap_or(0).abs_diff(of(state)) < LARGEST_DRIFT
        || (generation.is_none() && state.nodes.values().any(|node| node.supports < SINCE))
}

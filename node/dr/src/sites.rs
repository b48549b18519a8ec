//! Sites: groups of links that move together, stage by stage. The state machine starts the stages.

pub mod next_stage;
pub mod preview;
pub mod readiness;
pub mod stage_timer;

use causeway_core::link::Link;
use causeway_core::site::Site;
use causeway_core::state::State;

/// Links of a site with their stages.
pub fn links_of<'a>(view: &'a State, site: &'a Site) -> impl Iterator<Item = (u32, &'a Link)> {
    site.spec.links().filter_map(|(stage, name)| Some((stage, view.links.get(name)?)))
}

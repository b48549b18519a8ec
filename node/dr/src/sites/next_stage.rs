//! Blocks a link whose groups come to skip messages while it waits for its stage of a switchover.
//!
//! The leader counts before the stage starts, because producers would have to wait for a count after that.

use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::ids::LinkId;
use causeway_core::link::Link;
use causeway_core::operation::OperationKind;
use causeway_core::site::{MoveState, Site, SiteCommand};
use causeway_core::state::State;

use crate::context::{Committer, Context};
use crate::group_list;
use crate::links::{CONCURRENCY, rounds};
use crate::offsets::skips::lasting;

/// User in the audit trail.
pub const USER: &str = "site-check";

/// Time between two counts.
const INTERVAL: Duration = Duration::from_secs(2);

/// Runs until the node stops.
pub async fn keep_checking(context: Context, committer: impl Committer) {
    let links = || waiting(&context.cluster.view()).filter(|_| context.acts()).map(|(_, link)| link.id).collect();
    rounds::repeat(INTERVAL, CONCURRENCY, links, |link, ()| check(&context, &committer, link)).await;
}

/// Links that start when those that are moving have arrived.
fn waiting(view: &State) -> impl Iterator<Item = (&Site, &Link)> {
    let operations = view.sites.values().filter_map(|site| Some((site, site.current()?)));
    let moving = operations.filter(|(_, operation)| {
        operation.request.kind == OperationKind::Switchover
            && operation.pending().any(|one| one.state == MoveState::Moving)
    });
    moving.flat_map(move |(site, operation)| {
        let waiting = operation.pending().filter(|one| one.state == MoveState::Waiting);
        let due = waiting
            .filter_map(|one| Some((one.stage, view.links.get(&one.link).filter(|link| link.primary != one.to)?)));
        let mut due = due.peekable();
        let next = due.peek().map(|(stage, _)| *stage);
        due.take_while(move |(stage, _)| Some(*stage) == next).map(move |(_, link)| (site, link))
    })
}

async fn check(context: &Context, committer: &impl Committer, id: LinkId) {
    let view = context.cluster.view();
    let Some((site, link)) = waiting(&view).find(|(_, link)| link.id == id) else { return };
    // The move itself waits for instances that do not answer.
    let Ok(skips) = Box::pin(group_list::compare(context, link)).await.and_then(|groups| groups.skips) else { return };
    let skipped = lasting(&skips);
    if skipped > link.extensions.accepted_skips {
        let link = &link.spec.name;
        let block =
            SiteCommand::Block { site: site.spec.name.clone(), version: site.version, links: [link.clone()].into() };
        let is_committed = committer.commit(Command::Site(block)).await.is_ok();
        tracing::warn!(%link, skipped, is_committed, "groups of a waiting link would skip more than was accepted");
    }
}

//! Opens the brokers of a primary that were away when an operation ended, and lifts their fences.

use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::ids::LinkId;
use causeway_core::link::Link;
use causeway_core::operation::OperationCommand;
use causeway_runtime::proposer::Proposer;

use crate::links::{CONCURRENCY, rounds};
use crate::moves::driver::SwitchoverDriver;

/// Time between two attempts.
const INTERVAL: Duration = Duration::from_secs(5);

impl<P: Proposer + Sync> SwitchoverDriver<P> {
    /// Runs until the node stops.
    pub(super) async fn keep_opening(&self) {
        let links = || self.proposer.view().links.values().filter(|link| self.owes(link)).map(|link| link.id).collect();
        rounds::repeat(INTERVAL, CONCURRENCY, links, |link, ()| self.open_rest(link)).await;
    }

    fn owes(&self, link: &Link) -> bool {
        link.unopened().is_some() && !link.is_moving() && self.is_current(link)
    }

    async fn open_rest(&self, id: LinkId) {
        let view = self.proposer.view();
        let Some(link) = view.link_by_id(id).filter(|link| self.owes(link)) else { return };
        let rest = self.open_primary(&view, link).await.err().map(|shortfall| shortfall.rest);
        if rest.as_ref() == link.unopened() || !self.is_current(link) {
            return;
        }
        let (name, why) = (&link.spec.name, rest.as_ref().map(|rest| rest.why.as_str()));
        tracing::info!(link = %name, why, is_open = why.is_none(), "tried to open the rest of a primary");
        let report = OperationCommand::Reopened { link: id, version: link.version, rest };
        if let Err(error) = self.proposer.propose(Command::Operation(report)).await {
            tracing::warn!(link = %name, %error, "failed to commit the state of a primary");
        }
    }
}

//! Opens the topics of a link's new primary, also on brokers that are away at that moment.

use std::collections::BTreeSet;
use std::sync::Arc;

use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::operation::{Operation, OperationKind};
use causeway_core::state::State;
use causeway_runtime::proposer::Proposer;

use crate::links::client_with_masters;
use crate::links::switchover_driver::{SwitchoverDriver, brokers_at};

/// Brokers on which this node has seen all topics open, each with the start of the operation.
pub(super) type OpenedBrokers = BTreeSet<(Timestamp, Arc<str>)>;

impl<P: Proposer + Sync> SwitchoverDriver<P> {
    /// Opens the topics. A switchover waits for every broker. A failover does not, but opens the others later.
    pub(super) async fn open(
        &self,
        view: &State,
        (link, operation): (&Link, &Operation),
        opened: &mut OpenedBrokers,
    ) -> Result<(), String> {
        let masters = self.set_writable(view, link, &operation.to, true).await?;
        *opened = masters.into_iter().map(|master| (operation.began, master)).collect();
        self.set_fence(view, link, &operation.to, false).await?;
        match operation.kind {
            OperationKind::Switchover => expect_all(view, (link, operation), opened),
            OperationKind::Failover => Ok(()),
        }
    }

    /// Opens the topics of brokers that were away when a failover began.
    pub(super) async fn open_returned(
        &self,
        view: &State,
        (link, operation): (&Link, &Operation),
        opened: &mut OpenedBrokers,
    ) -> Result<(), String> {
        if operation.kind == OperationKind::Switchover || expect_all(view, (link, operation), opened).is_ok() {
            return Ok(());
        }
        let (_, masters) = client_with_masters(&self.instances, &operation.to).await.map_err(|failure| failure.why)?;
        if masters.into_iter().any(|master| !opened.contains(&(operation.began, master))) {
            let masters = self.set_writable(view, link, &operation.to, true).await?;
            opened.extend(masters.into_iter().map(|master| (operation.began, master)));
        }
        expect_all(view, (link, operation), opened)
    }
}

fn expect_all(view: &State, (link, operation): (&Link, &Operation), opened: &OpenedBrokers) -> Result<(), String> {
    let to = &operation.to;
    match brokers_at(view, link, to).into_iter().find(|name| !opened.contains(&(operation.began, Arc::from(*name)))) {
        Some(name) => Err(format!("broker {name} of {to} is away: its topics are opened when it is back")),
        None => Ok(()),
    }
}

//! Connects to both instances of a copy direction, and asks where a group is consumed.

use std::sync::Arc;

use causeway_core::link::{CopyDirection, Link};
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{Client, Error};
use causeway_runtime::connections::ClientPool;
use causeway_runtime::group_names::GroupNames;

use crate::links::client_and_masters;
use crate::offsets::write::{consumers, is_consumed};

/// Clients of both instances of a copy direction.
pub struct Ends {
    pub source: Client,
    pub target: Client,
    pub source_names: GroupNames,
    pub target_names: GroupNames,
    /// Brokers of the source that have a master.
    pub source_brokers: Vec<Arc<str>>,
    /// Brokers of the target that have a master.
    pub target_brokers: Vec<Arc<str>>,
}

impl Ends {
    /// Connects to both instances.
    ///
    /// # Errors
    /// [`RequestError`] if an instance cannot be used.
    pub async fn connect(instances: &Arc<ClientPool>, (from, to): CopyDirection<'_>) -> Result<Self, RequestError> {
        let (source, source_brokers) = client_and_masters(instances, from).await?;
        let (target, target_brokers) = client_and_masters(instances, to).await?;
        let [source_names, target_names] = [from, to].map(|name| GroupNames::of(instances.spec(name)));
        Ok(Self { source, target, source_names, target_names, source_brokers, target_brokers })
    }

    /// See [`Client::concurrency`].
    #[must_use]
    pub fn concurrency(&self) -> usize {
        self.source.concurrency().min(self.target.concurrency())
    }

    /// True if consumers of the group are connected to the source.
    ///
    /// # Errors
    /// [`Error`] if a broker does not answer.
    pub async fn is_consumed_at_source(&self, group: &str) -> Result<bool, Error> {
        is_consumed(&self.source, &self.source_brokers, &self.source_names.full(group)).await
    }

    /// True if the group has consumers of its own at the target. Those that follow a switched link do not count: they
    /// are connected to both instances.
    ///
    /// # Errors
    /// [`Error`] if a broker does not answer.
    pub async fn is_used_at_standby(&self, link: &Link, group: &str) -> Result<bool, Error> {
        if link.both_ways_since.is_none() {
            return self.is_consumed_at_target(group).await;
        }
        let there = consumers(&self.target, &self.target_brokers, &self.target_names.full(group)).await?;
        Ok(!there.is_subset(&consumers(&self.source, &self.source_brokers, &self.source_names.full(group)).await?))
    }

    /// True if consumers of the group are connected to the target.
    ///
    /// # Errors
    /// [`Error`] if a broker does not answer.
    pub async fn is_consumed_at_target(&self, group: &str) -> Result<bool, Error> {
        is_consumed(&self.target, &self.target_brokers, &self.target_names.full(group)).await
    }
}

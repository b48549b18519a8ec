//! Routes of the topics that brokers create and no link copies: traces, replies and dead letters.
//!
//! No move closes these topics, so their routes are never paused.

use std::collections::BTreeSet;

use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_replication::clock;
use futures::future::join_all;

use super::{Answer, Router};
use crate::body::{Body, Part};
use crate::instances::Instances;

/// Time after a move in which a producer may not have sent a heartbeat to the new brokers yet.
const ARRIVAL_MILLISECONDS: u64 = 60_000;

impl<I: Instances> Router<I> {
    /// The route at the instance to which all links have moved, otherwise at the source.
    ///
    /// A client connects to all brokers of its routes, and a link writes no offsets where a group is connected. So the
    /// route must not lead the clients of a link to its standby.
    pub(super) async fn of_brokers(&self, links: &[&Link], topic: &str) -> Result<Part, Answer> {
        match links.first().filter(|first| links.iter().all(|link| link.primary == first.primary)) {
            Some(link) => self.at_primary(link, topic).await,
            None => self.part(&self.source, topic).await,
        }
    }

    /// The route of `CLUSTER_REPLY_TOPIC`. A broker can hand a reply only to a requester that it knows.
    ///
    /// The name is that of the cluster where the request was read. If both clusters have the same name, the old brokers
    /// take the replies until all requesters are known at the new ones.
    pub(super) async fn replies(&self, links: &[&Link], topic: &str) -> Result<Part, Answer> {
        let is_recent = |link: &&Link| {
            link.extensions.moved_at.is_some_and(|at| clock::now().0.abs_diff(at.0) < ARRIVAL_MILLISECONDS)
        };
        if let Some(old) = self.at_any_standby(&Vec::from_iter(links.iter().copied().filter(is_recent)), topic).await {
            return Ok(old);
        }
        let found = self.of_brokers(links, topic).await;
        if found.is_ok() {
            return found;
        }
        let moved: BTreeSet<&Name> = links.iter().map(|link| &link.primary).filter(|at| **at != self.source).collect();
        let at_primaries = join_all(moved.into_iter().map(|instance| self.part(instance, topic))).await;
        match at_primaries.into_iter().flatten().next() {
            Some(part) => Ok(part),
            None => self.at_any_standby(links, topic).await.map_or(found, Ok),
        }
    }

    /// The route of a group's dead letters, at each instance where it consumes or has consumed.
    pub(super) async fn dead_letters(&self, links: &[&Link], topic: &str) -> Result<Body, Answer> {
        let (mut parts, left) = self.at_primaries_and_standbys(links, |_| true, topic).await;
        parts.extend(left.into_iter().map(Ok));
        Ok(Body::of(any_of(parts)?))
    }

    async fn at_any_standby(&self, links: &[&Link], topic: &str) -> Option<Part> {
        let mut seen = BTreeSet::new();
        let asked = links.iter().filter(|link| link.copies_both_ways() && seen.insert(link.standby()));
        let found = join_all(asked.map(|link| self.at_standby(link, topic))).await;
        found.iter().flatten().map(|part| self.answering(part)).next()
    }
}

/// The routes that were found, or the first failure if there are none.
pub(super) fn any_of(found: Vec<Result<Part, Answer>>) -> Result<Vec<Part>, Answer> {
    let parts: Vec<Part> = found.iter().flatten().cloned().collect();
    match found.into_iter().find_map(Result::err) {
        Some(answer) if parts.is_empty() => Err(answer),
        _ => Ok(parts),
    }
}

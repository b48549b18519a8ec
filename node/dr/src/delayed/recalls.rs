//! Repeats each recall of a timed message at the other instance of a switched link.
//!
//! A recall handle names a broker and no instance. If both have a broker of that name, the producer may ask the wrong
//! one, which reports success all the same. Repeating a recall is harmless, so positions are only kept in memory.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::ids::{LinkId, NodeId};
use causeway_core::link::{Direction, Link};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_rocketmq::{Client, Error, Recall};
use causeway_runtime::connections::{ClientPool, Purpose};
use futures::StreamExt as _;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::links::rounds;
use crate::links::scope::all_topics_at;

const INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which the brokers of a link are listed, which goes through all its partitions.
const LISTING_INTERVAL: Duration = Duration::from_secs(10);

/// Concurrency: links, and brokers of each.
const CONCURRENCY: usize = 16;

/// Age of the oldest recall that a node repeats when it takes over.
const LOOK_BACK_MILLISECONDS: i64 = 3_600_000;

/// Maximum number of reads of a broker in one round.
const MAXIMUM_READS: usize = 64;

/// Position among the timers of a broker.
#[derive(Debug, Default)]
struct Cursor {
    next: Option<i64>,
    has_failed: bool,
}

#[derive(Debug, Default)]
struct Cursors {
    /// By instance and broker.
    all: BTreeMap<(Name, String), Cursor>,
    listed_at: Option<Instant>,
}

/// Repeats recalls until the node stops. The owner of a link's first partition does it for the link.
pub async fn repeat(view: watch::Receiver<Arc<State>>, me: NodeId, instances: Arc<ClientPool>) {
    let view = || Arc::clone(&view.borrow());
    let links = || {
        let view = view();
        let is_mine = |link: &&Link| {
            let mut partitions = view.streams_of_link(&link.spec.name).flat_map(|stream| view.partitions_of(stream.id));
            partitions.find_map(|(_, partition)| partition.owner) == Some(me)
        };
        let is_switched = |link: &&Link| link.spec.direction == Direction::OneWay && link.copies_both_ways();
        view.links.values().filter(is_switched).filter(is_mine).map(|link| link.id).collect()
    };
    rounds::repeat(INTERVAL, CONCURRENCY, links, |link, cursors| round(view(), &instances, link, cursors)).await;
}

async fn round(view: Arc<State>, instances: &Arc<ClientPool>, link: LinkId, mut cursors: Cursors) -> Cursors {
    let Some(link) = view.link_by_id(link) else { return cursors };
    let (source, target) = (&link.spec.source, &link.spec.target);
    let topics = LazyCell::new(|| &all_topics_at(&view, link, source) & &all_topics_at(&view, link, target));
    let has_topic = &|topic: &str| topics.contains(topic);
    if cursors.listed_at.is_none_or(|at| at.elapsed() >= LISTING_INTERVAL) {
        cursors.listed_at = Some(Instant::now());
        for broker in &view.brokers_of_link(link, source) & &view.brokers_of_link(link, target) {
            for instance in [source, target] {
                cursors.all.entry((instance.clone(), broker.to_owned())).or_default();
            }
        }
    }
    let visits = futures::stream::iter(&mut cursors.all);
    let visits = visits.for_each_concurrent(CONCURRENCY, |((instance, broker), cursor)| async move {
        let Ok(from) = instances.connect(instance, Purpose::Lookup).await else { return };
        let Ok(to) = instances.connect(link.other_instance(instance), Purpose::Lookup).await else { return };
        let result = cursor.advance(from.administration(), &to, broker, has_topic).await;
        if let (false, Err(error)) = (std::mem::replace(&mut cursor.has_failed, result.is_err()), result) {
            tracing::warn!(
                link = %link.spec.name, %instance, broker, %error,
                "failed to repeat recalls at the other instance: recalled messages may be delivered"
            );
        }
    });
    visits.await;
    cursors
}

impl Cursor {
    async fn advance(
        &mut self,
        from: &Client,
        to: &Client,
        broker: &str,
        has_topic: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let (queue, now) = (Recall::queue(broker), || clock::now().0);
        // By name, because a broker without timers has no route for them.
        if from.bounds_by_name(&queue).await?.1 == self.next.unwrap_or(0) {
            return Ok(());
        }
        let next = match self.next {
            Some(next) => next,
            None => from.offset_at(&queue, now().saturating_sub(LOOK_BACK_MILLISECONDS)).await?,
        };
        let next = self.next.insert(next);
        for _ in 0..MAXIMUM_READS {
            let read = from.recalls(broker, *next).await?;
            for recall in read.found.iter().filter(|recall| has_topic(&recall.topic) && recall.due_ms > now()) {
                to.recall(broker, recall).await?;
            }
            *next = read.next_offset;
            if !read.has_more {
                break;
            }
        }
        Ok(())
    }
}

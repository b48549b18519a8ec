//! Opens and closes the topics of a link at one of its instances. The routes at the name servers decide when that is
//! done.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::{MAXIMUM_WAIT_TEXT, Operation, OperationStep, Unopened};
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{Client, TopicSettings};
use causeway_runtime::proposer::Proposer;
use futures::StreamExt as _;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::links::liveness::{REQUEST_TIMEOUT, if_gone, in_time};
use crate::links::routes::{Routes, Table, Tables, read_table};
use crate::links::scope::{has_moved, topics_to_close, topics_to_open};
use crate::links::{CONCURRENCY, client_with_masters, content};
use crate::moves::driver::{SwitchoverDriver, within_step};
use crate::observe::proof::brokers::{close_drained, probe_topic, refusal};
use crate::offsets::leftovers::{Loss, clamp_at_brokers};

/// Maximum number of times that the topics of a broker are checked, and changed if needed, per attempt.
const MAXIMUM_CHECKS: usize = 4;

/// Number of topics that a broker changes in one request.
const BATCH: usize = 2_500;

/// Interval at which a long change shows how far it is.
const PROGRESS: Duration = Duration::from_secs(3);

/// Time that a failover spends on looking for lost copies.
const LOSS_TIMEOUT: Duration = Duration::from_secs(1);

/// State of an instance after its topics were opened or closed.
#[derive(Debug)]
pub(super) struct Changed {
    /// Masters that have the wanted permission for all of their topics.
    pub(super) masters: BTreeSet<Arc<str>>,
    /// Reason why a producer may still find something else.
    pub(super) obstacle: Option<String>,
    /// True if some name server leads producers to some broker that stores their messages.
    is_usable: bool,
}

/// An attempt that has not opened everything.
pub(super) struct Shortfall {
    pub(super) rest: Unopened,
    /// True if a failover may go on, and leave the rest to [`SwitchoverDriver::open_returned`]. It first reports an
    /// obstacle, and tries once more.
    pub(super) suits_failover: bool,
}

/// A primary of which nothing new is known to be open.
pub(super) fn unusable(link: &Link, why: &str) -> Unopened {
    Unopened {
        instance: link.primary.clone(),
        why: why.chars().take(MAXIMUM_WAIT_TEXT).collect(),
        opened: link.unopened().map(|rest| rest.opened.clone()).unwrap_or_default(),
        is_usable: false,
    }
}

impl<P: Proposer + Sync> SwitchoverDriver<P> {
    /// Opens the topics of the primary and lifts its fence. Succeeds once every broker and name server shows that.
    pub(super) async fn open_primary(&self, view: &State, link: &Link) -> Result<(), Shortfall> {
        let (at, failed) =
            (&link.primary, |why: String| Shortfall { rest: unusable(link, &why), suits_failover: false });
        let changed = self.set_writable(view, link, at, true).await.map_err(failed)?;
        let lifted = self.lower_fence(link, at, &Vec::from_iter(changed.masters.iter().cloned())).await;
        let is_usable = changed.is_usable && lifted.is_ok();
        let Err(why) = lifted.and(expect_all(view, link, at, &changed)) else { return Ok(()) };
        let mut rest = Unopened { is_usable, ..unusable(link, &why) };
        rest.opened.extend(changed.masters.iter().map(ToString::to_string));
        let is_reported = changed.obstacle.is_none() || link.operation.as_ref().is_some_and(Operation::is_held_up);
        Err(Shortfall { rest, suits_failover: is_usable && is_reported })
    }

    /// Sets back the offsets of lost copies at a broker of the new primary, before new messages hide them. The link
    /// misses copies only while its source answers.
    async fn clamp_before_failover(&self, view: &State, link: &Link, broker: &str, table: &Table) {
        let (instances, at) = (&self.instances, &link.primary);
        let is_first = |operation: &Operation| operation.step == OperationStep::Opening && !operation.is_held_up();
        // Groups may be consuming what an earlier attempt has opened.
        let is_opened = |settings: &TopicSettings| {
            settings.permission.is_writable() && !link.operation.as_ref().is_some_and(is_first)
        };
        if table.values().all(is_opened) {
            return;
        }
        let clamp = async |mut topics: BTreeSet<String>| {
            topics.retain(|topic| !table.get(topic).is_some_and(is_opened));
            Box::pin(clamp_at_brokers(instances, link, (at, |other| other == broker), &topics, Loss::Found)).await
        };
        let lost = Box::pin(content::lost_at_broker(instances, view, link, (at, broker)));
        let found = match in_time(Instant::now() + LOSS_TIMEOUT, lost).await {
            Ok(lost) => in_time(Instant::now() + REQUEST_TIMEOUT, clamp(lost)).await,
            Err(failure) => Err(failure),
        };
        // These have no checkpoints that would show a loss, and their comparison waits for the lost primary.
        let waiting =
            view.selected_streams_from(link, link.standby()).filter(|stream| stream.comparing_since().is_some());
        let topics = waiting.map(|stream| stream.spec.target.topic.clone()).collect();
        let possible = in_time(Instant::now() + LOSS_TIMEOUT, clamp(topics)).await;
        if let Err(RequestError { why, .. }) = found.and(possible) {
            tracing::warn!(link = %link.spec.name, %at, broker, why, "a failover goes on without a check for lost copies");
        }
    }

    /// Opens what a failover could not open at its beginning.
    pub(super) async fn open_returned(
        &self,
        view: &State,
        link: &Link,
        operation: &Operation,
        opened: &mut Option<Timestamp>,
    ) -> Result<(), String> {
        // A refill also ends with this step. A link that has never moved has closed nothing at its primary.
        if has_moved(link) && *opened != Some(operation.began) {
            expect_all(view, link, &operation.to, &self.set_writable(view, link, &operation.to, true).await?)?;
            *opened = Some(operation.began);
        }
        Ok(())
    }

    /// Commits the number of topics that are left whenever it has fallen.
    async fn show_progress(&self, link: &Link, at: &Name, left: &Cell<usize>) -> ! {
        let mut shown = usize::MAX;
        loop {
            sleep(PROGRESS).await;
            if let Some(operation) = &link.operation
                && (CONCURRENCY..shown).contains(&left.get())
            {
                shown = left.get();
                let progress = format!("topics left to change at {at}: {shown}");
                let report = Command::ReportProgress { link: link.id, since: operation.since, progress };
                // The result of the step is reported anyway.
                let _shown = self.proposer.propose(report).await;
            }
        }
    }

    /// Changes the topics at every master that answers, reads their routes back, and repairs stale ones.
    pub(super) async fn set_writable(
        &self,
        view: &State,
        link: &Link,
        at: &Name,
        writable: bool,
    ) -> Result<Changed, String> {
        let (client, masters) = client_with_masters(&self.instances, at).await.map_err(|failure| failure.why)?;
        if !writable && !client.can_close() {
            // Its topics stay open, and the plan has said so.
            return Ok(Changed { masters: masters.into_iter().collect(), obstacle: None, is_usable: false });
        }
        let topics =
            Vec::from_iter(if writable { topics_to_open(view, link, at) } else { topics_to_close(view, link, at) });
        let change = Change {
            client: &client,
            topics: &topics,
            writable,
            goes_on: &|| self.is_current(link),
            done: link.unopened().filter(|_| writable).map(|rest| &rest.opened),
            left: Cell::new(0),
        };
        let changes = masters.iter().map(|master| {
            change.at_broker(master, async |table| {
                if writable && link.undecided {
                    self.clamp_before_failover(view, link, master, table).await;
                }
            })
        });
        let changed = tokio::select! {
            biased;
            changed = join_all(changes) => changed,
            never = self.show_progress(link, at, &change.left) => match never {},
        };
        let (mut tables, mut obstacle) = (Tables::new(), None);
        for (master, table) in masters.iter().zip(changed) {
            match table {
                Ok(table) => _ = tables.insert(Arc::clone(master), table),
                Err(why) => obstacle = obstacle.or(Some(format!("the topics of {at} are not all changed: {why}"))),
            }
        }
        let read_routes = || within_step(self.proposer.watch(), link, Routes::read(&client, &topics));
        let mut routes = read_routes().await?;
        if writable && routes.differences(&tables).next().is_some() {
            close_drained(&client, &mut tables).await;
        }
        if change.repair(&routes, &tables).await {
            routes = read_routes().await?;
        }
        let mut is_usable = false;
        if writable {
            let topic = probe_topic(view, at);
            let used = || tables.iter().filter(|(_, table)| !table.is_empty()).map(|(master, _)| master);
            for (master, probe) in used().zip(join_all(used().map(|master| client.probe(master, &topic))).await) {
                let refused = refusal(master, &probe);
                is_usable |= refused.is_none() && routes.leads_to(master);
                obstacle = obstacle.or(refused);
            }
        }
        if !self.is_current(link) {
            return Err("another node goes on with it".to_owned());
        }
        let obstacle = obstacle.or_else(|| routes.expect(&tables, writable).err());
        Ok(Changed { masters: tables.into_keys().collect(), obstacle, is_usable })
    }
}

/// The write permission that some topics are to have.
struct Change<'a> {
    client: &'a Client,
    topics: &'a [String],
    writable: bool,
    /// False once the step is over, or another node drives it.
    goes_on: &'a dyn Fn() -> bool,
    /// Masters that are only read: an operator may have changed their topics since.
    done: Option<&'a BTreeSet<String>>,
    /// Number of changes that are not made yet, at all masters.
    left: Cell<usize>,
}

impl Change<'_> {
    /// Returns the topics of a master once a check finds nothing to change. Calls `prepare` before the first change.
    async fn at_broker(&self, master: &str, prepare: impl AsyncFn(&Table)) -> Result<Table, String> {
        for check in 0..MAXIMUM_CHECKS {
            let table = read_table(self.client, master, self.topics).await?;
            if self.done.is_some_and(|done| done.contains(master)) {
                return Ok(table);
            }
            if check == 0 {
                prepare(&table).await;
            }
            let due = table.iter().filter(|(_, settings)| settings.permission.is_writable() != self.writable);
            let due = self.unless_drained(due.map(|(topic, _)| topic.clone()).collect()).await;
            if due.is_empty() {
                return Ok(table);
            }
            self.left.update(|left| left.saturating_add(due.len()));
            for batch in due.chunks(BATCH) {
                if check == 0 && self.client.set_writable_together(master, batch, self.writable, self.goes_on).await {
                    self.left.update(|left| left.saturating_sub(batch.len()));
                } else {
                    self.one_by_one(master, batch).await?;
                }
            }
        }
        Err(format!("broker {master} does not keep their permission"))
    }

    async fn one_by_one(&self, master: &str, topics: &[String]) -> Result<(), String> {
        for topics in topics.chunks(CONCURRENCY * CONCURRENCY) {
            let shares = topics.chunks(topics.len().div_ceil(CONCURRENCY));
            let changed =
                join_all(shares.map(|topics| self.client.set_writable(master, topics, self.writable, self.goes_on)))
                    .await;
            changed.into_iter().try_for_each(|changed| changed.map(drop)).map_err(|error| error.to_string())?;
            self.left.update(|left| left.saturating_sub(topics.len()));
        }
        Ok(())
    }

    /// Leaves out the topics that a hosted instance has open at other brokers. Its vendor is draining this one.
    async fn unless_drained(&self, topics: Vec<String>) -> Vec<String> {
        if !self.writable || !self.client.is_hosted() {
            return topics;
        }
        let mut closed = Vec::new();
        for topic in topics {
            let is_open = self.client.route(&topic).await.is_ok_and(|route| !route.writable_queues().is_empty());
            closed.extend((!is_open).then_some(topic));
        }
        closed
    }

    /// Has the brokers register topics whose routes are stale. Returns true if there were any.
    async fn repair(&self, routes: &Routes, tables: &Tables) -> bool {
        let stale = routes.differences(tables).filter(|found| self.writable || found.is_offered());
        let stale: BTreeSet<(&str, &str)> = stale.map(|found| (found.topic, found.broker)).collect();
        let repairs = futures::stream::iter(&stale).for_each_concurrent(CONCURRENCY, |(topic, broker)| async move {
            let repaired = self.client.register_again(broker, topic, self.goes_on).await;
            tracing::debug!(broker, topic, ?repaired, "a name server has a stale route; the topic is registered again");
        });
        repairs.await;
        !stale.is_empty()
    }
}

fn expect_all(view: &State, link: &Link, to: &Name, changed: &Changed) -> Result<(), String> {
    changed.obstacle.clone().map_or(Ok(()), Err)?;
    match view.brokers_of_link(link, to).into_iter().find(|name| !changed.masters.contains(*name)) {
        Some(name) => Err(format!(
            "broker {name} of {to} is away: its topics are opened when it is back; {}",
            if_gone(view, link, to, name)
        )),
        None => Ok(()),
    }
}

//! Polls the status of other nodes and their partitions, so that every node can show the whole cluster.
//!
//! Every node polls each other one once a second, independently of the rest. The last reply is shown until it is too
//! old. Only failover rules depend on it.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use causeway_cluster::{Figures, Group};
use causeway_core::ids::{NodeId, Timestamp};
use causeway_replication::clock;
use causeway_runtime::status::node::NodeBoard;
use causeway_runtime::status::report::{Report, ReportWriter};
use causeway_runtime::status::{Silence, StatusBoard};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, MissedTickBehavior, sleep_until};

/// Interval between requests to a node.
const INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for a reply.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Added for each partition while nothing is known of a node. Its whole report might otherwise never arrive.
const PARTITION_TIMEOUT: Duration = Duration::from_micros(100);

/// Age at which a status is not shown any more. A request follows the previous reply by [`INTERVAL`] and may take
/// [`REQUEST_TIMEOUT`], so a single late reply changes nothing, but two missing ones do.
const STALE: Duration = Duration::from_secs(3);

/// Returns a function that encodes the status of this node. Holds `nodes` weakly, so that the server for other nodes
/// does not keep it alive.
pub(super) fn reported(board: Arc<StatusBoard>, nodes: Weak<NodeBoard>) -> Figures {
    let writer = Mutex::new(ReportWriter::new(RandomState::new().hash_one(())));
    Arc::new(move |known| {
        let Some(nodes) = nodes.upgrade() else { return Vec::new() };
        writer.lock().unwrap_or_else(PoisonError::into_inner).write(nodes.own(), &board, known)
    })
}

/// Polls until dropped.
pub(super) async fn ask(cluster: Group, overview: Arc<StatusBoard>, nodes: Arc<NodeBoard>) {
    // Earlier replies may be from nodes that have been removed.
    overview.forget_all();
    nodes.forget_others();
    let others = || cluster.peers().into_keys().collect();
    let figures_of = |node, known| {
        let partitions = if known == 0 { u32::try_from(cluster.view().partitions.len()).unwrap_or(0) } else { 0 };
        cluster.figures_of(node, known, REQUEST_TIMEOUT.saturating_add(PARTITION_TIMEOUT.saturating_mul(partitions)))
    };
    Peers { overview, nodes, heard: BTreeMap::new() }.ask(others, figures_of).await;
}

/// Polls other nodes and stores their status on the boards.
struct Peers {
    overview: Arc<StatusBoard>,
    nodes: Arc<NodeBoard>,
    heard: BTreeMap<NodeId, Heard>,
}

/// Polling state of one other node.
struct Heard {
    /// Time of the last reply, or of the first request.
    at: Instant,
    since: Timestamp,
    /// True while a request is in flight.
    asked: bool,
    /// True if the node is shown as silent.
    silent: bool,
    /// Version of the report that is shown, or 0.
    version: u64,
}

impl Heard {
    fn now(version: u64) -> Self {
        Self { at: Instant::now(), since: clock::now(), asked: false, silent: false, version }
    }

    /// Time at which the status is too old; none if the node is already shown as silent.
    fn stale_at(&self) -> Option<Instant> {
        (!self.silent).then(|| self.at + STALE)
    }
}

impl Peers {
    async fn ask<E: Display>(
        mut self,
        others: impl Fn() -> Vec<NodeId>,
        figures_of: impl AsyncFn(NodeId, u64) -> Result<Vec<u8>, E>,
    ) {
        let one = async |(node, known)| (node, figures_of(node, known).await);
        let mut asking = FuturesUnordered::new();
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let stale = self.heard.values().filter_map(Heard::stale_at).min();
            tokio::select! {
                _ = ticks.tick() => asking.extend(self.due(others()).into_iter().map(&one)),
                Some((node, answer)) = asking.next() => self.note(node, answer),
                () = sleep_until(stale.unwrap_or_else(Instant::now)), if stale.is_some() => self.drop_stale(),
            }
        }
    }

    /// Nodes to poll now: all without a request in flight. Forgets nodes that have been removed.
    fn due(&mut self, others: Vec<NodeId>) -> Vec<(NodeId, u64)> {
        let Self { overview, nodes, heard } = self;
        heard.retain(|node, _| {
            let keep = others.contains(node);
            if !keep {
                overview.forget(*node);
                nodes.set(*node, None);
            }
            keep
        });
        let if_due = |node| {
            let known = heard.entry(node).or_insert_with(|| Heard::now(0));
            (!std::mem::replace(&mut known.asked, true)).then_some((node, known.version))
        };
        others.into_iter().filter_map(if_due).collect()
    }

    fn note<E: Display>(&mut self, node: NodeId, answer: Result<Vec<u8>, E>) {
        let Some(heard) = self.heard.get_mut(&node) else { return };
        heard.asked = false;
        match answer.map(|bytes| Report::decode(&bytes)) {
            Ok(Ok(reported)) => {
                let version = reported.version;
                if let Some(status) = self.overview.take_report(node, reported) {
                    *heard = Heard::now(version);
                    self.nodes.set(node, Some(status));
                }
            }
            Ok(Err(error)) => tracing::debug!(%node, %error, "its figures are not understood"),
            Err(error) => tracing::debug!(%node, %error, "its figures are not known"),
        }
    }

    fn drop_stale(&mut self) {
        let now = Instant::now();
        for (node, heard) in &mut self.heard {
            if heard.stale_at().is_some_and(|stale| stale <= now) {
                (heard.silent, heard.version) = (true, 0);
                self.overview.unheard(*node, Silence { since: heard.since, at: heard.at });
                self.nodes.set(*node, None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::{sleep, timeout};

    use causeway_runtime::status::node::NodeReport;

    use super::*;

    const TALKS: NodeId = NodeId(2);
    const STANDS_STILL: NodeId = NodeId(3);

    fn figures(term: u64) -> Vec<u8> {
        let mut node = NodeReport::default();
        node.figures.term = term;
        ReportWriter::new(1).write(node, &StatusBoard::default(), 0)
    }

    fn boards() -> (Arc<StatusBoard>, Arc<NodeBoard>) {
        let nodes = NodeBoard::new(NodeId(1), Box::new(NodeReport::default));
        (Arc::new(Arc::new(StatusBoard::default()).overview()), Arc::new(nodes))
    }

    fn peers((overview, nodes): &(Arc<StatusBoard>, Arc<NodeBoard>)) -> Peers {
        Peers { overview: Arc::clone(overview), nodes: Arc::clone(nodes), heard: BTreeMap::new() }
    }

    async fn late() -> Result<Vec<u8>, &'static str> {
        sleep(REQUEST_TIMEOUT).await;
        Err("no answer")
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_stands_still_is_silent_after_three_seconds_and_ages_nobody_else() {
        let boards = boards();
        let (began, asked) = (Instant::now(), Cell::new(0));
        let answers = async |node: NodeId, _| {
            if node == STANDS_STILL && began.elapsed() >= INTERVAL * 10 {
                return late().await;
            }
            asked.set(asked.get() + u64::from(node == TALKS));
            Ok(figures(asked.get()))
        };
        let asking = peers(&boards).ask(|| vec![TALKS, STANDS_STILL], answers);
        let (overview, nodes) = &boards;
        let silent = |node| overview.silence(node).is_some();
        let looking = async {
            // The last reply arrives at 9 s.
            sleep(INTERVAL * 12 - Duration::from_millis(1)).await;
            assert!(!silent(STANDS_STILL) && nodes.all().contains_key(&STANDS_STILL));
            sleep(Duration::from_millis(2)).await;
            assert!(silent(STANDS_STILL) && !nodes.all().contains_key(&STANDS_STILL));
            let silence = overview.silence(STANDS_STILL).unwrap();
            assert_eq!(silence.at - began, INTERVAL * 9);
            for _ in 0..10 {
                let before = nodes.all()[&TALKS].figures.term;
                sleep(INTERVAL).await;
                assert_eq!((nodes.all()[&TALKS].figures.term, silent(TALKS)), (before + 1, false));
            }
        };
        tokio::select! {
            () = asking => unreachable!("it asks for ever"),
            () = looking => {}
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_late_answer_makes_nobody_silent_and_who_talks_again_is_shown_again() {
        let boards = boards();
        let asked = Cell::new(0_u32);
        let answers = async |_: NodeId, _| -> Result<Vec<u8>, !> {
            asked.set(asked.get() + 1);
            match asked.get() {
                3 => sleep(REQUEST_TIMEOUT - Duration::from_millis(10)).await,
                6 => sleep(INTERVAL * 20).await,
                _ => {}
            }
            Ok(figures(1))
        };
        let others = Cell::new(vec![TALKS]);
        let all = || {
            let now = others.take();
            others.set(now.clone());
            now
        };
        let asking = peers(&boards).ask(all, answers);
        let (overview, nodes) = &boards;
        let looking = async {
            while asked.get() < 6 {
                sleep(Duration::from_millis(5)).await;
                assert_eq!(overview.silence(TALKS), None, "after {} questions", asked.get());
            }
            let silence = async |is: bool| {
                while overview.silence(TALKS).is_some() != is {
                    sleep(Duration::from_millis(5)).await;
                }
            };
            timeout(STALE, silence(true)).await.expect("it says nothing for long");
            timeout(INTERVAL * 20, silence(false)).await.expect("it talks again");
            assert!(nodes.all().contains_key(&TALKS));
            others.set(Vec::new());
            sleep(INTERVAL * 2).await;
            assert!(overview.silence(TALKS).is_none() && !nodes.all().contains_key(&TALKS), "it is no node any more");
        };
        tokio::select! {
            () = asking => unreachable!("it asks for ever"),
            () = looking => {}
        }
    }
}

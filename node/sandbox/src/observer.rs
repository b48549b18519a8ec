//! Observes link and ledger. It does not know the keys, so a failover from the console or a command counts equally.

use std::sync::Arc;
use std::time::Duration;

use causeway_api::link::{GroupList, LinkView};
use causeway_api::readiness::{Readiness, Verdict};
use causeway_api::status::StatusAnswer;
use causeway_core::operation::OperationStep;
use causeway_core::run_state::RunState;
use causeway_core::stream::DesiredState;
use tokio::time::Instant;

use crate::comparison::Counts;
use crate::ledger::{Account, Fate, Ledger};
use crate::node::Api;
use crate::place::{GROUP, LINK, Place};
use crate::step::{Facts, Outage, Phase};

/// The ledger counts as whole while it covers all orders that are older than this.
const IN_FLIGHT: Duration = Duration::from_secs(5);

/// Orders count as missing when the link has been at the end of its queues for this long, and none of them has arrived.
const MISSING_AFTER: Duration = Duration::from_secs(10);

/// Minimum time between two checks of a standby that is not ready.
const READINESS_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Observer {
    api: Api,
    ledger: Arc<Ledger>,
    /// The last answer of the node.
    pub(crate) link: Result<LinkView, String>,
    /// The last known primary.
    pub(crate) primary: Place,
    /// Number of times that the primary changed.
    pub(crate) moves: u64,
    /// `Err` with the reason until the standby was seen ready. A disturbance resets it.
    pub(crate) protection: Result<(), String>,
    next_readiness: Instant,
    is_paused: bool,
    /// Orders that were acknowledged at a time, until the ledger covers them.
    mark: Option<(Instant, Counts)>,
    /// Time of the last mark that the ledger covered.
    covered: Option<Instant>,
    /// Number of orders that only the standby has, and since when, while the link is running.
    left_behind: Option<(u64, Instant)>,
}

impl Observer {
    pub(crate) fn new(api: Api, ledger: Arc<Ledger>) -> Self {
        Self {
            api,
            ledger,
            link: Err(String::new()),
            primary: Place::Qingdao,
            moves: 0,
            protection: Err(String::new()),
            next_readiness: Instant::now(),
            is_paused: false,
            mark: None,
            covered: None,
            left_behind: None,
        }
    }

    pub(crate) async fn observe(&mut self, outage: Option<Outage>) {
        self.link = self.api.get(format!("/v1/links/{LINK}")).await;
        let primary = self.link.as_ref().ok().and_then(|link| Place::named(link.primary.as_str()));
        let has_moved = primary.is_some_and(|primary| primary != self.primary);
        if has_moved {
            (self.primary, self.moves) = (self.primary.other(), self.moves + 1);
        }
        self.is_paused = self.ask_if_paused().await;
        self.watch_standby(outage.is_none() && self.phase() == Phase::Copying);
        if has_moved || outage.is_some() || self.phase() != Phase::Copying {
            (self.protection, self.mark, self.covered) = (Err(String::new()), None, None);
            return;
        }
        let now = Instant::now();
        let (marked, sent) = self.mark.get_or_insert_with(|| (now, self.ledger.sent()));
        if self.ledger.covers(sent) {
            self.covered = Some(*marked);
            self.mark = Some((now, self.ledger.sent()));
        }
        if self.protection.is_err() && self.is_whole() && now >= self.next_readiness {
            self.protection = self.check_standby().await;
            self.next_readiness = Instant::now() + READINESS_INTERVAL;
        }
    }

    /// True if a stream is meant to be paused. One that was just resumed still has the state `paused` for a moment.
    async fn ask_if_paused(&self) -> bool {
        let Ok(link) = &self.link else { return false };
        if link.undecided || link.figures.stream_states.get(&RunState::Paused).is_none_or(|streams| *streams == 0) {
            return false;
        }
        let status = self.api.get::<StatusAnswer>("/v1/status".to_owned()).await;
        status.is_ok_and(|status| status.streams.iter().any(|stream| stream.desired == DesiredState::Paused))
    }

    /// Notes since when the link has left orders at the standby. Missing ones stay so until their number changes.
    fn watch_standby(&mut self, copies: bool) {
        let is_at_end = copies && self.link.as_ref().is_ok_and(|link| link.condition.state == RunState::Running);
        let left = self.ledger.only_at(self.primary.other());
        let holds = |(before, since): (u64, Instant)| before == left && (is_at_end || since.elapsed() > MISSING_AFTER);
        if !self.left_behind.is_some_and(holds) {
            self.left_behind = is_at_end.then(|| (left, Instant::now()));
        }
    }

    /// Fails with the reason why the standby could not take over.
    async fn check_standby(&self) -> Result<(), String> {
        let groups: GroupList = self.api.get(format!("/v1/links/{LINK}/groups")).await?;
        let group = groups.items.iter().find(|group| group.name == GROUP);
        if !group.is_some_and(|group| group.queues > 0 && group.repeated_messages.is_some()) {
            return Err(format!("the offsets of group {GROUP} are not synced yet"));
        }
        let readiness: Readiness = self.api.get(format!("/v1/links/{LINK}/readiness")).await?;
        let problem = readiness.checks.into_iter().find(|check| check.verdict == Verdict::NotReady);
        problem.map_or(Ok(()), |check| Err(check.message))
    }

    pub(crate) fn phase(&self) -> Phase {
        let Ok(link) = &self.link else { return Phase::Unknown };
        match link.condition.state {
            _ if link.operation.is_some() || link.comparing && self.moves > 0 => Phase::Moving,
            _ if link.undecided => Phase::Undecided,
            _ if self.is_paused => Phase::Paused,
            RunState::Running | RunState::CatchingUp => Phase::Copying,
            RunState::Faulted => Phase::Faulted,
            _ if link.condition.slow => Phase::Copying,
            _ => Phase::Stalled,
        }
    }

    /// False while a move opens the primary: applications wait for that.
    pub(crate) fn primary_is_open(&self) -> bool {
        let operation = self.link.as_ref().ok().and_then(|link| link.operation.as_ref());
        operation.is_none_or(|operation| operation.step != OperationStep::Opening)
    }

    fn is_whole(&self) -> bool {
        self.covered.is_some_and(|covered| covered.elapsed() < IN_FLIGHT)
    }

    pub(crate) fn fate(&self) -> Fate {
        if self.link.as_ref().is_ok_and(|link| link.undecided) {
            Fate::Stranded
        } else if self.left_behind.is_some_and(|(left, since)| left > 0 && since.elapsed() > MISSING_AFTER) {
            Fate::Missing
        } else {
            Fate::Pending
        }
    }

    pub(crate) fn account(&self) -> Account {
        self.ledger.account(self.primary.other(), self.fate())
    }

    /// `applications` is the region in which they run.
    pub(crate) fn facts(&self, outage: Option<Outage>, applications: Option<Place>) -> Facts {
        Facts {
            outage,
            phase: self.phase(),
            primary: self.primary,
            arrived: applications == Some(self.primary),
            clean: self.account().is_clean(),
            whole: self.is_whole(),
            protected: self.protection.is_ok(),
            moved: self.moves > 0,
        }
    }
}

//! Pulls messages from one queue (PULL_MESSAGE), from its master or a slave.
//!
//! The subscription travels in the request, so nothing is registered at the broker. The client does not check for gaps:
//! whether the records follow on the requested offset, and whether their CRCs are right, is up to the caller. An
//! undecodable record is an error and is never skipped.

mod answer;
pub(crate) mod backlog;
pub(crate) mod suggestions;

use std::sync::Arc;
use std::time::Duration;

use super::retention::{keeps_old_minimum, may_be_stray};
use super::{Client, Peer, field, hash};
use crate::error::{Class, Error, FLOW_CONTROL, cap};
use crate::route::{BrokerRoute, MASTER_ID, Queue};
use crate::session::Session;
use crate::sessions::Purpose;
use crate::settings::SlaveReads;
use crate::wire::pull_reason::PullReason;
use crate::wire::record::Record;

/// Extra time for a long poll: brokers scan held requests every 5 s.
const LONG_POLL_MARGIN: Duration = Duration::from_secs(10);

/// A slave is not asked to hold a pull at the end of the queue, because one that believes its master to be alive would
/// not. The client waits instead, at most this long, so it soon notices that there is a master again.
const SLAVE_POLL: Duration = Duration::from_secs(1);

/// Range of messages to pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PullRequest {
    /// Queue offset of the first message.
    pub offset: i64,
    /// Maximum number of messages. Brokers usually return at most 32 (8 from disk), whatever is requested.
    pub maximum_messages: u32,
    /// Time that the broker may wait for a message at the end of the queue. Zero returns at once.
    pub wait: Duration,
}

/// Filter for a pull. The broker returns matching messages only and does not report the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subscription {
    /// A tag expression. Brokers compare hashes, so a few other messages match too.
    Tags(String),
    /// An SQL92 expression. The broker needs `enablePropertyFilter`.
    Sql(String),
}

/// Result of a pull. All offsets are queue offsets; `minimum_offset` and `maximum_offset` are the first offset and one
/// past the last, as of this response. Data with `from_slave` may lag or have diverged: check the boundary. A slave
/// that lacks the offset causes [`Error::SlaveCannotServe`] and never [`Pull::OffsetMoved`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pull {
    Found {
        /// In the broker's order. May have gaps: brokers silently skip what they cannot read.
        records: Vec<Record>,
        /// Size of the records on the wire.
        bytes: usize,
        /// Next offset according to the broker.
        next_offset: i64,
        /// First offset of the queue.
        minimum_offset: i64,
        /// One past the last offset of the queue.
        maximum_offset: i64,
        /// True if a slave responded.
        from_slave: bool,
    },
    /// No message yet.
    AtTail {
        /// Status from the broker.
        reason: PullReason,
        /// Next offset according to the broker.
        next_offset: i64,
        /// First offset of the queue.
        minimum_offset: i64,
        /// One past the last offset of the queue.
        maximum_offset: i64,
        /// True if a slave responded.
        from_slave: bool,
    },
    /// The offset is outside the queue: retention passed it, or the queue was truncated or recreated. An incident; do
    /// not simply continue at `next_offset`.
    OffsetMoved {
        /// Status from the broker.
        reason: PullReason,
        /// Next offset according to the broker.
        next_offset: i64,
        /// First offset of the queue.
        minimum_offset: i64,
        /// One past the last offset of the queue.
        maximum_offset: i64,
        /// True if a slave responded.
        from_slave: bool,
    },
    /// The broker asks for another pull, from `next_offset`. With [`PullReason::MessageWasRemoving`] messages may be
    /// lost.
    RetryNow {
        /// Status from the broker.
        reason: PullReason,
        /// Next offset according to the broker.
        next_offset: i64,
        /// First offset of the queue.
        minimum_offset: i64,
        /// One past the last offset of the queue.
        maximum_offset: i64,
        /// True if a slave responded.
        from_slave: bool,
    },
}

impl Pull {
    /// First offset of the queue, and one past the last.
    #[must_use]
    pub fn bounds(&self) -> (i64, i64) {
        match self {
            Self::Found { minimum_offset, maximum_offset, .. }
            | Self::AtTail { minimum_offset, maximum_offset, .. }
            | Self::OffsetMoved { minimum_offset, maximum_offset, .. }
            | Self::RetryNow { minimum_offset, maximum_offset, .. } => (*minimum_offset, *maximum_offset),
        }
    }

    /// The message at an offset, if it is the first that was returned.
    #[must_use]
    pub fn message_at(&self, offset: i64) -> Option<&Record> {
        match self {
            Self::Found { records, .. } => records.first().filter(|record| record.queue_offset == offset),
            Self::AtTail { .. } | Self::OffsetMoved { .. } | Self::RetryNow { .. } => None,
        }
    }

    /// True if there were messages, even if none of them matched.
    fn is_progress(&self) -> bool {
        matches!(self, Self::Found { .. } | Self::RetryNow { reason: PullReason::NoMatchedMessage, .. })
    }
}

/// Parts of a pull that do not depend on the responding server.
#[derive(Clone, Copy)]
struct PullTarget<'a> {
    queue: &'a Queue,
    subscription: Option<&'a Subscription>,
    /// Selects the connection to the broker.
    purpose: Purpose,
}

/// Response to a pull.
struct Answer {
    pulled: Pull,
    /// Broker id suggested for the next pull.
    suggested: u64,
    /// Generation of the connection that was used.
    connection: u64,
}

impl Client {
    /// Pulls messages of one queue from its master, or from a slave where the settings allow it.
    ///
    /// Returns within `wait` plus 10 s (or plus the request timeout, if that is longer). An unreachable master is
    /// skipped for 5 s while a slave serves. Errors of slaves have their own variants: [`Error::SlaveRefuses`] without
    /// `slaveReadEnable`, [`Error::SlaveCannotServe`] instead of [`Pull::OffsetMoved`], and [`Error::SlaveUnreadable`]
    /// instead of [`Error::Malformed`].
    ///
    /// With [`SlaveReads::ColdCatchUp`], a slave suggested by a live master is asked for messages only. If it has none,
    /// the same call asks the master.
    pub async fn pull(&self, queue: &Queue, request: &PullRequest) -> Result<Pull, Error> {
        Ok(self.pull_with_connection(queue, request).await?.0)
    }

    /// Like [`Self::pull`]. Also returns the generation of the connection, which is unique among all connections of
    /// this process. It changes with every new connection, also to another broker: verify the boundary again then.
    pub async fn pull_with_connection(&self, queue: &Queue, request: &PullRequest) -> Result<(Pull, u64), Error> {
        self.pull_matching(queue, request, None).await
    }

    /// Like [`Self::pull_with_connection`], with an optional subscription.
    pub async fn pull_matching(
        &self,
        queue: &Queue,
        request: &PullRequest,
        subscription: Option<&Subscription>,
    ) -> Result<(Pull, u64), Error> {
        let route = self.route(&queue.topic).await?;
        let entry = self.broker_of(&route, queue)?;
        let purpose = if route.is_proxied { Purpose::Pull(hash(queue)) } else { Purpose::Ask };
        let asked = PullTarget { queue, subscription, purpose };
        let pulled = self.pull_by_policy(asked, request, entry).await;
        let pulled = pulled.map(|answer| (answer.pulled, answer.connection));
        if let Err(error) = &pulled
            && (error.is_connection() || matches!(error.class(), Some(Class::TopicMissing | Class::Unavailable)))
        {
            self.inner.directory.mark_stale(&queue.topic);
        }
        let (pulled, connection) = pulled?;
        if subscription.is_some() {
            return Ok((pulled, connection));
        }
        Ok((self.with_true_minimum(queue, request.offset, pulled).await?, connection))
    }

    /// Like [`Self::pull`], from the master only, whatever the settings allow.
    pub(super) async fn pull_from_master(&self, queue: &Queue, request: &PullRequest) -> Result<Pull, Error> {
        let master = self.master_of(queue).await?;
        let asked = PullTarget { queue, subscription: None, purpose: Purpose::Ask };
        let pulled = self.pull_from(asked, request, &master, false).await;
        if pulled.as_ref().is_err_and(Error::is_connection) {
            self.inner.directory.mark_stale(&queue.topic);
        }
        Ok(pulled?.pulled)
    }

    /// Stops reading slaves of this queue for a while, whatever its live master suggests, because a slave returned
    /// unreliable data.
    pub fn leave_slave(&self, queue: &Queue) {
        if self.inner.settings.slave_reads == SlaveReads::ColdCatchUp {
            self.inner.suggestions.avoid(queue);
        }
    }

    /// Reads one message over a given connection to a master.
    pub(super) async fn read_over(
        &self,
        session: &Session,
        address: &Arc<str>,
        queue: &Queue,
        offset: i64,
    ) -> Result<Pull, Error> {
        let asked = PullRequest { offset, maximum_messages: 1, wait: Duration::ZERO };
        let frame = answer::encode(queue, &asked, None, &self.inner.settings.consumer_group);
        let answered = self.exchange(session, address, frame, self.inner.settings.request_timeout).await?;
        Ok(answer::interpret(address, &asked, &answered, false)?.0)
    }

    async fn pull_by_policy(
        &self,
        asked: PullTarget<'_>,
        request: &PullRequest,
        entry: &BrokerRoute,
    ) -> Result<Answer, Error> {
        let queue = asked.queue;
        let policy = self.inner.settings.slave_reads;
        let slaves = match policy {
            SlaveReads::Never => None,
            SlaveReads::WhenMasterIsGone | SlaveReads::ColdCatchUp => Some(&entry.broker.slaves),
        };
        let slaves = slaves.filter(|slaves| !slaves.is_empty());
        let Some(master) = &entry.broker.master else {
            let missing = Error::BrokerMissing { broker: queue.broker.to_string(), role: "master" };
            let Some(slaves) = slaves else { return Err(missing) };
            return Box::pin(self.pull_from_slaves(asked, request, slaves.values())).await.unwrap_or(Err(missing));
        };
        let Some(slaves) = slaves else { return self.pull_from(asked, request, master, false).await };
        if policy == SlaveReads::ColdCatchUp
            && let Some(suggested) = self.inner.suggestions.slave(queue).and_then(|id| slaves.get(&id))
        {
            // The slave's end need not be the end of the queue, so do not wait there: the master knows.
            let request = PullRequest { wait: Duration::ZERO, ..*request };
            match self.pull_from(asked, &request, suggested, true).await {
                Ok(answer) if answer.pulled.is_progress() => {
                    if answer.suggested == MASTER_ID {
                        self.inner.suggestions.avoid(queue);
                    }
                    return Ok(answer);
                }
                _ => self.inner.suggestions.avoid(queue),
            }
        }
        let mut unreachable = None;
        if !self.inner.directory.master_is_avoided(&queue.broker) {
            match self.pull_from(asked, request, master, false).await {
                Err(
                    error @ (Error::Unreachable { .. }
                    | Error::NotAllowed { .. }
                    | Error::ProxyDenied { .. }
                    | Error::OtherBroker { .. }
                    | Error::Tls { .. }),
                ) => unreachable = Some(error),
                answered => return answered,
            }
            tracing::warn!(broker = %queue.broker, %master, "master unreachable, reading a slave");
            self.inner.directory.avoid_master(&queue.broker);
        }
        let slave_failure = match Box::pin(self.pull_from_slaves(asked, request, slaves.values())).await {
            Some(Ok(answer)) => return Ok(answer),
            Some(Err(error)) => Some(error),
            None => None,
        };
        let answered = match unreachable {
            Some(error) => Err(error),
            None => self.pull_from(asked, request, master, false).await,
        };
        match (answered, slave_failure) {
            (Err(Error::Unreachable { address, reason }), Some(slave)) => {
                Err(Error::Unreachable { address, reason: cap(&format!("{reason}; {slave}")) })
            }
            (answered, _) => answered,
        }
    }

    /// Tries slaves in turn; `None` if there is none.
    async fn pull_from_slaves(
        &self,
        asked: PullTarget<'_>,
        request: &PullRequest,
        slaves: impl Iterator<Item = &Arc<str>>,
    ) -> Option<Result<Answer, Error>> {
        let mut last = None;
        for slave in slaves {
            let pulled = self.pull_from(asked, request, slave, true).await;
            let next_may_help = pulled.as_ref().is_err_and(|error| {
                error.is_connection()
                    || matches!(
                        error,
                        Error::SlaveCannotServe { .. } | Error::SlaveRefuses { .. } | Error::SlaveUnreadable { .. }
                    )
            });
            last = Some(pulled);
            if !next_may_help {
                break;
            }
        }
        last
    }

    /// Pulls from one broker. A malformed response of a slave says nothing about the queue.
    async fn pull_from(
        &self,
        PullTarget { queue, subscription, purpose }: PullTarget<'_>,
        request: &PullRequest,
        address: &Arc<str>,
        from_slave: bool,
    ) -> Result<Answer, Error> {
        let for_slave = |error| match error {
            Error::Malformed { address, reason } if from_slave => Error::SlaveUnreadable { address, reason },
            other => other,
        };
        let asked = PullRequest { wait: if from_slave { Duration::ZERO } else { request.wait }, ..*request };
        let pace = &self.inner.settings.budget.quota.pulls;
        let mut asked = asked;
        if let Some(most) = pace.largest_request() {
            asked.maximum_messages = asked.maximum_messages.min(most);
            // Lookups are few, and operators wait for them.
            if self.inner.settings.copies {
                Box::pin(pace.wait(1)).await;
            }
        }
        let timeout = asked.wait.saturating_add(LONG_POLL_MARGIN.max(self.inner.settings.request_timeout));
        let frame = answer::encode(queue, &asked, subscription, &self.inner.settings.consumer_group);
        let answered = self.ask_over(Peer { address, broker: Some(&queue.broker), purpose }, frame, timeout).await;
        let (answered, connection) = answered.map_err(for_slave)?;
        let read = answer::interpret(address, &asked, &answered, from_slave);
        if request.offset == 0
            && !from_slave
            && keeps_old_minimum(answered.version)
            && may_be_stray(queue, read.as_ref().map(|(pulled, _)| pulled))
            && Box::pin(self.lacks_first(queue)).await?
        {
            let (reason, maximum_offset) = (PullReason::MessageWasRemoving, field(address, &answered, "maxOffset")?);
            let pulled = Pull::RetryNow { reason, next_offset: 1, minimum_offset: 0, maximum_offset, from_slave };
            return Ok(Answer { pulled, suggested: MASTER_ID, connection });
        }
        if answered.code == FLOW_CONTROL
            && let Some(per_second) = pace.note_throttled(1)
        {
            tracing::warn!(%address, per_second, "the instance throttles pulls; fewer messages are read from now on");
        }
        let (pulled, suggested) = read.map_err(|error| match error.class() {
            Some(Class::GroupMissing) => Error::OwnGroupMissing(self.own_group().to_owned()),
            _ => for_slave(error),
        })?;
        if let Pull::Found { records, .. } = &pulled {
            let messages = u32::try_from(records.len()).unwrap_or(u32::MAX);
            pace.note_accepted(messages);
            pace.charge(messages.saturating_sub(1));
        }
        if !from_slave && self.inner.settings.slave_reads == SlaveReads::ColdCatchUp {
            self.inner.suggestions.record(queue, suggested);
        }
        if from_slave && matches!(pulled, Pull::AtTail { .. }) {
            tokio::time::sleep(request.wait.min(SLAVE_POLL)).await;
        }
        Ok(Answer { pulled, suggested, connection })
    }
}

//! Finds the first message that retention has left in a queue (GET_EARLIEST_MSG_STORETIME, VIEW_MESSAGE_BY_ID).
//!
//! A broker deletes a file of its commit log, and corrects the minimum of each queue afterwards. Before 5.0 it does not
//! if the queue has no message left (`ConsumeQueue.correctMinOffset`). The old minimum then stays until the next
//! deletion, also when new messages arrive.
//!
//! For the very first message of its commit log, such a broker returns a *stray record*: as many bytes from the
//! beginning of its oldest file (`CommitLog.getMessage`).
//!
//! Retention removes only the beginning of a queue, and only at a broker that has deleted a file. Any other missing
//! message is damage, and callers see it as before.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use super::pull::Pull;
use super::{Client, queue_fields};
use crate::error::Error;
use crate::release::Release;
use crate::route::Queue;
use crate::shared_request::SharedRequest;
use crate::wire::code::request;
use crate::wire::frame::{Fields, Frame};
use crate::wire::pull_reason::PullReason;
use crate::wire::record::decode_all;

/// First release that corrects the minimum of a queue without messages.
const CORRECTS_MINIMUM: Release = Release::new(5, 0, 0);

/// Beginning of a commit log, as far as its broker tells it.
#[derive(Clone, Copy)]
struct LogStart {
    position: Option<i64>,
    stored_at: Option<i64>,
}

/// Deletions of one broker.
#[derive(Default)]
pub(super) struct Deletions {
    requests: SharedRequest<Result<LogStart, Error>>,
    are_possible: AtomicBool,
}

/// True if a broker with this version in its responses may report a minimum that retention passed long ago.
pub(crate) fn keeps_old_minimum(version: i32) -> bool {
    Release::from_ordinal(version).is_some_and(|release| release < CORRECTS_MINIMUM)
}

/// True if the answer to a pull of offset 0 may begin with a stray record.
pub(super) fn may_be_stray(queue: &Queue, pulled: Result<&Pull, &Error>) -> bool {
    match pulled {
        Ok(Pull::Found { records, .. }) => {
            records.first().is_some_and(|first| *first.topic != *queue.topic || first.queue_id != queue.id)
        }
        other => matches!(other, Err(Error::Malformed { .. })),
    }
}

/// The answer to a pull inside a queue that lacks the requested message.
#[derive(Clone, Copy)]
struct Absent {
    /// Offset of a later message, or the end of the queue.
    before: i64,
    /// False if the index has no entry either, as for a moment after a message is stored.
    is_indexed: bool,
}

impl Absent {
    fn at(offset: i64, pulled: &Pull) -> Option<Self> {
        let (before, is_indexed) = match pulled {
            Pull::Found { records, from_slave: false, .. } => (records.first()?.queue_offset, true),
            Pull::RetryNow { reason: PullReason::MessageWasRemoving, maximum_offset, .. } => (*maximum_offset, true),
            Pull::AtTail { reason: PullReason::OffsetFoundNull, maximum_offset, from_slave: false, .. } => {
                (*maximum_offset, false)
            }
            // The broker has corrected its minimum meanwhile.
            Pull::OffsetMoved { reason: PullReason::OffsetTooSmall, minimum_offset, .. } => (*minimum_offset, true),
            _ => return None,
        };
        (offset < before && before <= pulled.bounds().1).then_some(Self { before, is_indexed })
    }
}

impl Client {
    /// Store time of a broker's oldest message, in ms since 1970. `None` unless it tells that it has deleted files.
    pub async fn retained_since(&self, broker: &str) -> Result<Option<i64>, Error> {
        let start = self.log_start(broker).await?;
        Ok(start.stored_at.filter(|time| *time > 0 && start.position > Some(0)))
    }

    /// True if a broker tells that it had stored messages before a time, or has deleted files.
    pub async fn has_stored_before(&self, broker: &str, time: i64) -> Result<bool, Error> {
        let start = self.log_start(broker).await?;
        Ok(start.position > Some(0) || start.stored_at.is_some_and(|first| (1..time).contains(&first)))
    }

    async fn log_start(&self, broker: &str) -> Result<LogStart, Error> {
        let fetch = || async {
            let body = self.runtime_table(broker, self.inner.settings.request_timeout).await?;
            let number = |name| body.as_ref()?.get("table")?.get(name).and_then(Value::as_str)?.parse().ok();
            let (position, mut stored_at) = (number("commitLogMinOffset"), number("earliestMessageTimeStamp"));
            // 4.x tells no time unless its oldest file holds twice `maxMessageSize`.
            if let Some(position) = position.filter(|position| *position > 0 && stored_at <= Some(0)) {
                stored_at = self.stored_at(broker, position).await?;
            }
            Ok(LogStart { position, stored_at })
        };
        self.inner.deletions.of(broker).requests.get(fetch).await
    }

    /// Store time of the message at a position of the commit log.
    async fn stored_at(&self, broker: &str, position: i64) -> Result<Option<i64>, Error> {
        let mut fields = Fields::new();
        fields.push("offset", position);
        match self.ask_master_named(broker, request::VIEW_MESSAGE_BY_ID, fields).await {
            Err(Error::Refused { .. }) => Ok(None),
            answered => Ok(decode_all(&answered?.1.body).ok().and_then(|all| Some(all.first()?.store_timestamp))),
        }
    }

    /// False if a broker tells that it has all files of its commit log.
    async fn may_have_deleted(&self, broker: &str) -> Result<bool, Error> {
        let known = self.inner.deletions.of(broker);
        if !known.are_possible.load(Ordering::Relaxed) && self.log_start(broker).await?.position != Some(0) {
            known.are_possible.store(true, Ordering::Relaxed);
        }
        Ok(known.are_possible.load(Ordering::Relaxed))
    }

    /// Corrects the minimum in a response, if its broker needs that.
    pub(super) async fn true_minimum(&self, queue: &Queue, reported: i64, answer: &Frame) -> Result<i64, Error> {
        if keeps_old_minimum(answer.version) {
            Box::pin(self.checked_minimum(queue, reported)).await
        } else {
            Ok(reported)
        }
    }

    async fn checked_minimum(&self, queue: &Queue, reported: i64) -> Result<i64, Error> {
        // Cheaper than a pull, but a stray record has a time too.
        if reported > 0 && self.oldest_time(queue).await? > Some(0) {
            return Ok(reported);
        }
        match self.first_retained(queue, reported, None).await {
            Err(Error::Refused { .. }) => self.first_by_time(queue, reported).await,
            found => found,
        }
    }

    /// Store time of the message at the reported minimum; negative if there is none.
    async fn oldest_time(&self, queue: &Queue) -> Result<Option<i64>, Error> {
        match self.ask_master_named(&queue.broker, request::GET_EARLIEST_MSG_STORETIME, queue_fields(queue)).await {
            Err(Error::Refused { .. }) => Ok(None),
            answered => Ok(answered?.1.fields.parse("timestamp").ok()),
        }
    }

    /// For a queue that may not be read, such as dead letters before 4.9. A search by time ignores expired messages,
    /// and returns an offset before them if there are no others.
    async fn first_by_time(&self, queue: &Queue, reported: i64) -> Result<i64, Error> {
        let Some(oldest) = self.oldest_time(queue).await? else { return Ok(reported) };
        let end = self.offset_by_name(queue, request::GET_MAX_OFFSET).await?;
        // The queue may have got its first message between both requests.
        let is_gone = reported < end && oldest <= 0 && self.oldest_time(queue).await? == Some(oldest);
        let is_doubtful = if is_gone {
            self.may_have_deleted(&queue.broker).await?
        } else {
            reported < end && self.retained_since(&queue.broker).await? == Some(oldest)
        };
        if !is_doubtful {
            return Ok(reported);
        }
        let has_newest = self.offset_near(queue, i64::MAX).await? >= end.saturating_sub(1);
        let least = reported.saturating_add(is_gone.into());
        Ok(if has_newest { self.offset_near(queue, 0).await?.clamp(least, end) } else { end })
    }

    /// True if the message at offset 0 has expired.
    pub(super) async fn lacks_first(&self, queue: &Queue) -> Result<bool, Error> {
        Ok(self.first_retained(queue, 0, None).await? > 0)
    }

    /// Gives a pull of an expired message the answer of a broker that knows its minimum.
    pub(super) async fn with_true_minimum(&self, queue: &Queue, offset: i64, pulled: Pull) -> Result<Pull, Error> {
        let (reported, maximum) = pulled.bounds();
        let Some(absent) = Absent::at(offset, &pulled).filter(|_| reported <= offset) else { return Ok(pulled) };
        // Boxed, because every read contains this future.
        let first = Box::pin(self.first_retained(queue, reported, Some((offset, absent)))).await?;
        if first <= offset {
            return Ok(pulled);
        }
        Ok(Pull::OffsetMoved {
            reason: PullReason::OffsetTooSmall,
            next_offset: first,
            minimum_offset: first,
            maximum_offset: maximum.max(first),
            from_slave: false,
        })
    }

    /// Bisects, because a broker looks at only 800 entries for a pull. Usually it takes two pulls.
    async fn first_retained(&self, queue: &Queue, reported: i64, known: Option<(i64, Absent)>) -> Result<i64, Error> {
        let Some(mut last) = self.absent(queue, reported, known).await? else { return Ok(reported) };
        let (mut low, mut high) = (reported.saturating_add(1), last.before);
        let mut probe = high.saturating_sub(1);
        while low < high {
            match self.absent(queue, probe, known).await? {
                Some(absent) => (low, high, last) = (probe.saturating_add(1), high.min(absent.before), absent),
                None => high = probe,
            }
            probe = low.midpoint(high);
        }
        Ok(if last.is_indexed && self.may_have_deleted(&queue.broker).await? { low } else { reported })
    }

    async fn absent(&self, queue: &Queue, offset: i64, known: Option<(i64, Absent)>) -> Result<Option<Absent>, Error> {
        if let Some((_, absent)) = known.filter(|(at, _)| *at == offset) {
            return Ok(Some(absent));
        }
        let absent = |offset, pulled: Result<Pull, Error>| match pulled {
            Err(Error::Malformed { .. }) => Ok(None),
            pulled => pulled.map(|pulled| Absent::at(offset, &pulled)),
        };
        let pulled = self.pull_one(queue, offset).await;
        if offset > 0 || !may_be_stray(queue, pulled.as_ref()) {
            return absent(offset, pulled);
        }
        if let Some(second) = absent(1, self.pull_one(queue, 1).await)? {
            return Ok(Some(second));
        }
        let since = self.retained_since(&queue.broker).await?;
        Ok((since.is_some() && since == self.oldest_time(queue).await?)
            .then_some(Absent { before: 1, is_indexed: true }))
    }
}

//! Reads a backlog with several pulls at once.
//!
//! A broker returns at most 32 messages for a pull, and 8 from disk. Waking up for each of these pages costs more than
//! copying its messages. So the first page shows how many messages the broker puts into one, and the next pages are
//! requested together, over the same connection. A page counts only if it continues the one before it.

use std::time::Duration;

use tokio::time::Instant;

use super::{Pull, PullRequest, answer};
use crate::budget::RequestKind;
use crate::client::Client;
use crate::error::Error;
use crate::route::Queue;
use crate::sessions::Purpose;
use crate::wire::frame::Frame;

/// A larger page may have ended at the broker's limit of 64 KiB from disk. The next one would then have another number
/// of messages, and all pages behind it would be read in vain.
const LARGEST_PAGE_BYTES: usize = 48 * 1024;

/// Maximum number of further pages of one read.
const MOST_PAGES: usize = 31;

/// Maximum number of further pages in flight, for all queues of a client.
pub(crate) const PAGES_IN_FLIGHT: usize = 64;

/// Least time that further pages may take. The first page waits for them, so they do not get the whole request timeout.
const LEAST_TIMEOUT: Duration = Duration::from_secs(1);

impl Client {
    /// Like [`Self::pull_with_connection`], but may return the messages of several pulls, up to the requested number or
    /// until they have about `enough_bytes`. Slaves and proxies get one pull at a time. Only the first pull can cause
    /// an error.
    pub async fn pull_backlog(
        &self,
        queue: &Queue,
        request: &PullRequest,
        enough_bytes: usize,
    ) -> Result<(Pull, u64), Error> {
        let began = Instant::now();
        let (mut pulled, connection) = self.pull_with_connection(queue, request).await?;
        // On a slow line, each page takes as long as the first one. Pages that time out are read in vain.
        let (each, request_timeout) = (began.elapsed(), self.inner.settings.request_timeout);
        let in_time = (request_timeout / 2).as_micros().checked_div(each.as_micros());
        let in_time = in_time.and_then(|pages| usize::try_from(pages).ok()).unwrap_or(usize::MAX);
        let most = MOST_PAGES.min(in_time).min(self.inner.further_pages.available_permits());
        let pages = further_pages(request, &pulled, enough_bytes, most);
        // Further pages would pass the quota by.
        if !pages.is_empty() && !self.is_hosted() && self.inner.settings.budget.quota.pulls.largest_request().is_none()
        {
            let expected = each.saturating_mul(u32::try_from(pages.len()).unwrap_or(u32::MAX));
            let timeout = expected.saturating_add(LEAST_TIMEOUT).min(request_timeout);
            // Boxed, because every read contains this future.
            Box::pin(self.extend(queue, &mut pulled, connection, &pages, timeout)).await;
        }
        Ok((pulled, connection))
    }

    /// Appends pages until one is missing. Whatever is wrong with that one, the next read meets it as its first.
    async fn extend(
        &self,
        queue: &Queue,
        pulled: &mut Pull,
        connection: u64,
        pages: &[PullRequest],
        timeout: Duration,
    ) -> Option<()> {
        let Pull::Found { records, bytes, next_offset, maximum_offset, .. } = pulled else { return None };
        let route = self.inner.directory.peek(&queue.topic)?;
        let master = route.broker(&queue.broker)?.broker.master.as_ref()?;
        // Pulls from slaves and proxies have other connections.
        let session = self.inner.sessions.live(master, Purpose::Ask).filter(|live| live.generation() == connection)?;
        let _permits = self.inner.further_pages.try_acquire_many(u32::try_from(pages.len()).ok()?).ok()?;
        let encode = |page| {
            let mut frame = answer::encode(queue, page, None, &self.inner.settings.consumer_group);
            self.sign(&mut frame);
            frame
        };
        self.inner.settings.budget.count(master, RequestKind::Pull, pages.len());
        let requests = Vec::from_iter(pages.iter().map(encode));
        let size = |frames: &[Frame]| frames.iter().map(Frame::encoded_len).sum();
        let sent = size(&requests);
        let Some(frames) = session.exchange_all(requests, timeout).await else {
            tracing::debug!(%master, topic = %queue.topic, ?timeout, "further pages were not answered");
            return None;
        };
        self.inner.settings.budget.count_bytes(master, RequestKind::Pull, [sent, size(&frames)]);
        records.reserve(records.len().saturating_mul(pages.len()));
        for (page, frame) in pages.iter().zip(&frames) {
            let (found, _) = answer::interpret(master, page, frame, false)
                .inspect_err(|error| tracing::debug!(topic = %queue.topic, %error, "a further page was refused"))
                .ok()?;
            found.message_at(records.last()?.queue_offset.checked_add(1)?)?;
            let Pull::Found { records: more, bytes: size, next_offset: next, maximum_offset: end, .. } = found else {
                return None;
            };
            records.extend(more);
            (*bytes, *next_offset, *maximum_offset) = (bytes.saturating_add(size), next, end.max(*maximum_offset));
        }
        Some(())
    }
}

/// Requests for at most `most` full pages behind the first one.
fn further_pages(request: &PullRequest, first: &Pull, enough_bytes: usize, most: usize) -> Vec<PullRequest> {
    let &Pull::Found { ref records, bytes: bytes @ 1..=LARGEST_PAGE_BYTES, next_offset, maximum_offset, .. } = first
    else {
        return Vec::new();
    };
    let Ok(messages @ 1..) = u32::try_from(records.len()) else { return Vec::new() };
    let step = i64::from(messages);
    if next_offset != request.offset.saturating_add(step) {
        return Vec::new();
    }
    let end = maximum_offset.min(request.offset.saturating_add(request.maximum_messages.into()));
    let offsets = (0..).map(|page: i64| next_offset.saturating_add(page.saturating_mul(step)));
    let offsets = offsets.take_while(|offset| offset.saturating_add(step) <= end);
    let pages = offsets.map(|offset| PullRequest { offset, maximum_messages: messages, wait: Duration::ZERO });
    pages.take(enough_bytes.div_ceil(bytes).saturating_sub(1).min(most)).collect()
}

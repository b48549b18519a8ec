//! Runs many reads side by side, counts them, and collects their failures.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use causeway_api::migration::ReadProgress;
use causeway_rocketmq::Error;
use futures::StreamExt as _;

/// Number of concurrent reads.
const CONCURRENCY: usize = 16;

#[derive(Debug, Default)]
pub struct Progress(Mutex<ReadProgress>);

impl Progress {
    #[must_use]
    pub fn now(&self) -> ReadProgress {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn begin(&self, message: String, total: usize) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = ReadProgress { message, done: 0, total };
    }

    /// Returns the results of the reads that succeed, in no order, and adds the first failure to `missing`. Gives up
    /// after a round of requests without an answer, because each further one would wait for its timeout.
    pub(super) async fn each<I, T, F: Future<Output = Result<T, Error>>>(
        &self,
        step: String,
        missing: &mut BTreeSet<String>,
        items: impl IntoIterator<Item = I>,
        read: impl Fn(I) -> F,
    ) -> Vec<T> {
        let items = Vec::from_iter(items);
        self.begin(step.clone(), items.len());
        let mut reads = futures::stream::iter(items).map(read).buffer_unordered(CONCURRENCY);
        let (mut found, mut failure, mut unanswered) = (Vec::new(), None, 0);
        while unanswered < CONCURRENCY
            && let Some(read) = reads.next().await
        {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).done += 1;
            match read {
                Ok(one) => found.push(one),
                Err(error) => {
                    unanswered += usize::from(error.is_connection() || matches!(error, Error::Timeout { .. }));
                    failure.get_or_insert(error);
                }
            }
        }
        missing.extend(failure.map(|error| format!("{step}: {error}")));
        found
    }
}

//! Several idempotent requests in one write.

use std::sync::atomic::AtomicU8;
use std::time::Duration;

use super::{Call, ExchangeOptions, QUEUED, Session};
use crate::wire::frame::{Frame, Serialization};

impl Session {
    /// Returns the responses in the order of the requests; none unless all arrive in time. The caller that needs the
    /// reason asks again with [`Self::exchange`].
    pub(crate) async fn exchange_all(&self, mut requests: Vec<Frame>, timeout: Duration) -> Option<Vec<Frame>> {
        let (mut calls, mut answers) = (Vec::with_capacity(requests.len()), Vec::with_capacity(requests.len()));
        for request in &mut requests {
            let (opaque, answer) = self.pending.register().ok()?;
            request.opaque = opaque;
            calls.push(Call { session: self, opaque, stage: AtomicU8::new(QUEUED), close: false });
            answers.push(answer);
        }
        let options = ExchangeOptions {
            timeout,
            serialization: Serialization::RocketMq,
            permit: None,
            close_if_abandoned: false,
        };
        let exchanged = async {
            // One call is enough to close the connection behind a half-written frame.
            self.write(&requests, &options, &calls.first()?.stage).await.ok()?;
            let mut frames = Vec::with_capacity(answers.len());
            // The last response usually arrives last, so this task wakes only once.
            for answer in answers.into_iter().rev() {
                frames.push(answer.await.ok()?.ok()?);
            }
            frames.reverse();
            Some(frames)
        };
        self.held.within(timeout, exchanged).await.ok()?
    }
}

//! The answer to `GET /v1/status`, written once for all clients while there are thousands of streams.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use actix_web::web::Bytes;
use causeway_core::state::State;
use flate2::Compression;

use crate::http::answer::gzip;

/// An answer is used for one second for each such number of streams, which keeps its cost a second constant.
pub(crate) const STREAMS_A_SECOND: usize = 4_000;

#[derive(Debug, Default)]
pub(crate) struct SharedStatus(Mutex<Option<Arc<Written>>>);

#[derive(Debug)]
pub(crate) struct Written {
    at: Instant,
    revision: u64,
    pub(crate) json: Bytes,
    gzip: OnceLock<Option<Bytes>>,
}

/// Number of the last change that a user made.
pub(crate) fn revision(view: &State) -> u64 {
    view.audit.records().next_back().map_or(0, |record| record.number)
}

impl SharedStatus {
    /// The last answer, or a new one from `write` if that is too old or lacks a change by a user. None if there are so
    /// few streams that each client gets its own.
    pub(crate) fn get(&self, view: &State, now: Instant, write: impl FnOnce() -> Vec<u8>) -> Option<Arc<Written>> {
        let seconds = u64::try_from(view.streams.len() / STREAMS_A_SECOND).ok().filter(|seconds| *seconds > 0)?;
        let (mut last, revision) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), revision(view));
        let is_fresh = |written: &Arc<Written>| {
            written.revision >= revision && now.saturating_duration_since(written.at) < Duration::from_secs(seconds)
        };
        let new = || Arc::new(Written { at: now, revision, json: write().into(), gzip: OnceLock::new() });
        let written = last.take().filter(is_fresh).unwrap_or_else(new);
        Some(Arc::clone(last.insert(written)))
    }
}

impl Written {
    pub(crate) fn gzip(&self) -> Option<Bytes> {
        self.gzip.get_or_init(|| gzip(&self.json, Compression::fast()).map(Bytes::from)).clone()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use actix_web::http::Method;

    use super::*;
    use crate::server::router_tests::{Ask, run};
    use crate::tests::{Fixture, name};

    fn with_streams(mut view: State, count: usize) -> State {
        let stream = view.streams.values().next().unwrap().clone();
        view.streams = (0..count).map(|number| (name(&format!("s-{number}")), stream.clone())).collect();
        view
    }

    #[actix_web::test]
    async fn an_answer_is_shared_until_it_is_old_or_a_user_changes_something() {
        let (fixture, shared, start) = (Fixture::with_a_link(), SharedStatus::default(), Instant::now());
        let get = |view: &State, milliseconds, text: &str| {
            shared
                .get(view, start + Duration::from_millis(milliseconds), || text.into())
                .map(|found| found.json.clone())
        };
        assert_eq!(get(&with_streams(fixture.cluster.view_now(), 3_999), 0, "a"), None);
        let view = with_streams(fixture.cluster.view_now(), 8_000);
        let found = [(0, "a"), (1_999, "b"), (2_000, "c")].map(|(at, text)| get(&view, at, text).unwrap());
        assert_eq!(found, ["a", "a", "c"]);

        let (status, ..) = run(&fixture, vec![Ask(Method::POST, "/v1/links/dr:pause", None, &[])]).await.remove(0);
        assert!(status.is_success());
        let changed = with_streams(fixture.cluster.view_now(), 8_000);
        assert_eq!(get(&changed, 2_001, "d").unwrap(), "d");

        let (packed, mut unpacked) = (shared.get(&changed, start, Vec::new).unwrap().gzip().unwrap(), String::new());
        flate2::read::GzDecoder::new(&*packed).read_to_string(&mut unpacked).unwrap();
        assert_eq!(unpacked, "d");
    }
}

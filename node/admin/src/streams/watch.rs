//! `GET /v1/watch`: sends changes of streams as server-sent events.
//!
//! One snapshot per second serves all clients. Each client receives the differences from what it received before, as
//! fast as its connection allows: a slow client misses intermediate snapshots, but never the latest one. No state is
//! kept after a client disconnects; a new connection first receives all streams.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix_web::http::header::CACHE_CONTROL;
use actix_web::web::{Bytes, Data};
use actix_web::{HttpRequest, HttpResponse};
use causeway_api::status::WatchQuery;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::state::State;
use futures::stream;
use tokio::sync::watch::Receiver;

use crate::http::answer::{Answer, Error};
use crate::http::auth::Credentials;
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::http::routing::schema::WatchEvent;
use crate::state::AppState;
use crate::state::looks::{ClientSlot, Latest, Mark, Shown, Snapshot, text};

/// Maximum number of concurrent clients.
const MAXIMUM_WATCHERS: usize = 64;

/// Maximum number of concurrent clients per user.
const MAXIMUM_OF_A_USER: usize = 16;

/// Time that a client has for receiving one snapshot, which stays in memory until then.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// Approximate size of a chunk of events.
const PIECE_BYTES: usize = 64 * 1024;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/watch", watch, Permission::Viewer)
            .query::<WatchQuery>()
            .answer_as::<WatchEvent>("text/event-stream"),
    ]
}

async fn watch(site: Data<AppState>, who: Identity, request: HttpRequest) -> Answer {
    let query: WatchQuery = read_query(&request)?;
    let place = ClientSlot::take(&site.looks.watchers, &who.user, (MAXIMUM_WATCHERS, MAXIMUM_OF_A_USER))?;
    let credentials = site.credentials(&request).ok_or(Error::Unauthenticated)?;
    tracing::debug!(user = %who.user, "somebody watches");
    let latest = site.looks.latest.subscribe();
    let (sent, events, since) = (BTreeMap::new(), VecDeque::new(), Instant::now());
    let watcher = Watcher { site, credentials, query, latest, sent, events, since, place };
    let pieces = stream::unfold(watcher, |mut watcher| async move {
        let piece = watcher.next().await?;
        Some((Ok::<_, !>(piece), watcher))
    });
    let mut answer = HttpResponse::Ok();
    // Disables buffering in proxies, which would delay events.
    answer.insert_header((CACHE_CONTROL, "no-store")).insert_header(("X-Accel-Buffering", "no"));
    Ok(answer.content_type("text/event-stream").streaming(pieces))
}

enum Event {
    Stream(Arc<Shown>),
    Removed(Name),
    /// End of a snapshot: all differences were sent.
    Snapshot(Timestamp),
}

impl Event {
    fn write(&self, to: &mut String) {
        let mut write = |kind: &str, data: &str| to.extend(["event: ", kind, "\ndata: ", data, "\n\n"]);
        match self {
            Self::Stream(shown) => write("stream", shown.text()),
            Self::Removed(name) => write("removed", &text(&serde_json::json!({ "name": name }))),
            Self::Snapshot(at) => write("look", &text(&serde_json::json!({ "at": at }))),
        }
    }
}

/// Connection of a client.
struct Watcher {
    site: Data<AppState>,
    credentials: Credentials,
    query: WatchQuery,
    latest: Receiver<Latest>,
    /// Hash of the last status sent, by stream.
    sent: BTreeMap<Name, Mark>,
    /// Remaining events of the current snapshot.
    events: VecDeque<Event>,
    /// Start of sending the current snapshot.
    since: Instant,
    #[expect(dead_code, reason = "it is given back when the watcher is dropped")]
    place: ClientSlot,
}

impl Watcher {
    /// Next chunk. None when the node stops, the credentials become invalid, or the client did not receive the previous
    /// snapshot in time.
    async fn next(&mut self) -> Option<Bytes> {
        if !self.events.is_empty() && self.since.elapsed() > SEND_TIMEOUT {
            return None;
        }
        while self.events.is_empty() {
            self.latest.changed().await.ok()?;
            let look = match &*self.latest.borrow_and_update() {
                Latest::Nothing => continue,
                Latest::Snapshot(look) => Arc::clone(look),
                Latest::Over => return None,
            };
            let (view, who) = (self.site.context.cluster.view(), self.site.identity(&self.credentials)?);
            self.since = Instant::now();
            self.compare(&look, &who, &view);
        }
        let mut piece = String::new();
        while piece.len() < PIECE_BYTES
            && let Some(event) = self.events.pop_front()
        {
            event.write(&mut piece);
        }
        Some(Bytes::from(piece))
    }

    fn compare(&mut self, look: &Snapshot, who: &Identity, view: &State) {
        let Self { query, sent, events, .. } = self;
        let is_seen = |name: &Name| {
            who.sees_everything() || view.streams.get(name).is_some_and(|stream| who.includes_stream(view, stream))
        };
        let is_wanted = |name: &Name| query.streams.as_ref().is_none_or(|asked| asked.matches(name)) && is_seen(name);
        sent.retain(|name, _| {
            let stays = look.streams.contains_key(name) && is_wanted(name);
            if !stays {
                events.push_back(Event::Removed(name.clone()));
            }
            stays
        });
        for (name, shown) in look.streams.iter().filter(|(name, _)| is_wanted(name)) {
            let shown = look.private.get(name).filter(|_| who.sees_messages()).unwrap_or(shown);
            let mark = shown.mark(query.figures);
            if sent.get(name) != Some(&mark) {
                sent.insert(name.clone(), mark);
                events.push_back(Event::Stream(Arc::clone(shown)));
            }
        }
        events.push_back(Event::Snapshot(look.at));
    }
}

#[cfg(test)]
#[path = "watch_tests.rs"]
mod tests;

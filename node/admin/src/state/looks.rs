//! Snapshots of all streams for the clients of `/v1/watch` and `/v1/overview`. One serves all of them.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Instant;

use causeway_api::NodeView;
use causeway_api::link::LinkView;
use causeway_api::overview::{Arrow, Flow, Totals};
use causeway_api::situation::{Cause, MapInstance};
use causeway_api::status::{ConditionView, EventView, StreamStatus};
use causeway_core::bus::ReaderId;
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_core::privacy::Audience;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use serde::Serialize;
use tokio::sync::watch::{Sender, channel};

use crate::http::answer::Error;
use crate::state::shared_status::SharedStatus;

/// Latest snapshot, and the clients that receive it.
#[derive(Debug)]
pub(crate) struct Snapshots {
    pub(crate) latest: Sender<Latest>,
    pub(crate) watchers: Clients,
    /// The clients of `/v1/overview`.
    pub(crate) consoles: Clients,
    for_everyone: Shared,
    for_operators: Shared,
}

/// The latest answers for all clients of one audience.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) survey: Mutex<Option<Arc<Survey>>>,
    pub(crate) status: SharedStatus,
}

/// Number of clients per user.
pub(crate) type Clients = Arc<Mutex<BTreeMap<Name, usize>>>;

/// Slot of a client, released on drop.
pub(crate) struct ClientSlot {
    clients: Clients,
    user: Name,
}

impl ClientSlot {
    pub(crate) fn take(clients: &Clients, user: &Name, (most, most_of_user): (usize, usize)) -> Result<Self, Error> {
        let mut watchers = clients.lock().unwrap_or_else(PoisonError::into_inner);
        let (all, own) = (watchers.values().sum::<usize>(), watchers.get(user).copied().unwrap_or_default());
        if all >= most || own >= most_of_user {
            let why = format!(
                "{all} clients watch this node already, {own} of them as {user}; {most} may, and {most_of_user} of a \
                 user: watch another node, or ask /v1/status"
            );
            return Err(Error::Unavailable { why, leader: None, nothing_done: true });
        }
        watchers.insert(user.clone(), own.saturating_add(1));
        Ok(Self { clients: Arc::clone(clients), user: user.clone() })
    }
}

impl Drop for ClientSlot {
    fn drop(&mut self) {
        let mut watchers = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(own) = watchers.get_mut(&self.user) {
            *own = own.saturating_sub(1);
        }
        watchers.retain(|_, own| *own > 0);
    }
}

/// Everything that overviews are made of, for all users of one audience.
#[derive(Debug)]
pub(crate) struct Survey {
    pub(crate) taken: Instant,
    pub(crate) at: Timestamp,
    pub(crate) view: Arc<State>,
    /// Sorted by name.
    pub(crate) rows: Vec<Row>,
    pub(crate) sums: Sums,
    pub(crate) links: Vec<LinkView>,
    /// Those of all links.
    pub(crate) causes: Vec<Cause>,
    pub(crate) instances: Vec<MapInstance>,
    /// Revision of the instances' answers.
    pub(crate) health: u64,
    pub(crate) nodes: Vec<NodeView>,
    pub(crate) readers: Vec<(ReaderId, RunState)>,
    pub(crate) events: Vec<EventView>,
}

/// Totals of all rows, of each pair of regions, and of each pair of instances.
#[derive(Debug, Clone)]
pub(crate) struct Sums {
    pub(crate) totals: Totals,
    pub(crate) flows: Vec<Flow>,
    pub(crate) arrows: Vec<Arrow>,
}

/// A stream in a survey.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) status: StreamStatus,
    pub(crate) link: Option<Name>,
    /// What a search looks at, in lower case.
    pub(crate) text: String,
}

#[derive(Debug)]
pub(crate) enum Latest {
    Nothing,
    Snapshot(Arc<Snapshot>),
    /// The node is stopping.
    Over,
}

/// Snapshot of all streams.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) at: Timestamp,
    pub(crate) streams: BTreeMap<Name, Arc<Shown>>,
    /// The streams of which operators see more.
    pub(crate) private: BTreeMap<Name, Arc<Shown>>,
}

/// Status of a stream in a snapshot.
#[derive(Debug)]
pub(crate) struct Shown {
    status: StreamStatus,
    /// JSON text, created once for all clients.
    text: OnceLock<String>,
    marks: [OnceLock<Mark>; 2],
}

/// Hash of a status. Clients keep one per stream instead of the status itself.
pub(crate) type Mark = u64;

impl Shown {
    fn new(status: StreamStatus) -> Self {
        Self { status, text: OnceLock::new(), marks: Default::default() }
    }

    pub(crate) fn text(&self) -> &str {
        self.text.get_or_init(|| text(&self.status))
    }

    /// Hash that changes when a new event is due. Without figures, it covers only the states.
    pub(crate) fn mark(&self, with_figures: bool) -> Mark {
        let [states, everything] = &self.marks;
        let StreamStatus { desired, condition, partition_states, .. } = &self.status;
        let mark = if with_figures {
            everything.get_or_init(|| mark(self.text()))
        } else {
            let condition = ConditionView { retry_at: None, ..condition.clone() };
            states.get_or_init(|| mark(&text(&(desired, condition, partition_states))))
        };
        *mark
    }
}

fn mark(text: &str) -> Mark {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}

impl Default for Snapshots {
    fn default() -> Self {
        Self {
            latest: channel(Latest::Nothing).0,
            watchers: Arc::default(),
            consoles: Arc::default(),
            for_everyone: Shared::default(),
            for_operators: Shared::default(),
        }
    }
}

impl Snapshots {
    pub(crate) fn shared(&self, audience: Audience) -> &Shared {
        match audience {
            Audience::Everyone => &self.for_everyone,
            Audience::Operators => &self.for_operators,
        }
    }

    /// True if there are clients. Otherwise no snapshots are taken, to save work.
    pub(crate) fn are_wanted(&self) -> bool {
        self.latest.receiver_count() > 0
    }

    /// Publishes a snapshot.
    pub(crate) fn show(&self, at: Timestamp, streams: Vec<StreamStatus>, private: Vec<StreamStatus>) {
        let shown = |status: StreamStatus| (status.name.clone(), Arc::new(Shown::new(status)));
        let [streams, private] = [streams, private].map(|all| all.into_iter().map(shown).collect());
        let look = Arc::new(Snapshot { at, streams, private });
        self.latest.send_if_modified(|latest| {
            let goes_on = !matches!(latest, Latest::Over);
            if goes_on {
                *latest = Latest::Snapshot(look);
            }
            goes_on
        });
    }

    /// True if the node is stopping.
    pub(crate) fn are_over(&self) -> bool {
        matches!(*self.latest.borrow(), Latest::Over)
    }

    /// Ends all open responses.
    pub(crate) fn end(&self) {
        self.latest.send_replace(Latest::Over);
    }
}

/// JSON on one line, because a line break would end the event.
pub(crate) fn text(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

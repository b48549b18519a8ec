//! Runs the background tasks of a node, and notices the end of each, by return or by panic.
//!
//! A task is either restarted, or its end stops the node; [`table`] lists which, and why. Panics are logged with the
//! name of the task, and [`Tasks::figures`] shows the state of each task. A restart creates a new future, so everything
//! that only the old future knew is lost. A task never runs twice at the same time.

#[cfg(any(test, feature = "testing"))]
mod faults;
pub mod sharing;
pub mod table;

use std::any::Any;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use causeway_api::node_figures::TaskFigures;
use causeway_core::backoff::Backoff;
use causeway_core::format::time;
use causeway_core::ids::Timestamp;
use causeway_replication::clock;
use futures::FutureExt;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinHandle, spawn_local};
use tokio::time::{Instant, sleep};

use crate::tasks::table::{Critical, Restarted};

/// Shortest and longest pause before a restart.
const SHORTEST: Duration = Duration::from_secs(1);
const LONGEST: Duration = Duration::from_secs(60);

/// Run time after which a task counts as healthy: the pause after its next failure is the shortest again.
const WELL: Duration = Duration::from_secs(300);

/// A critical task that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ended {
    pub task: &'static str,
    /// `it panicked: ...` or `it returned`.
    pub why: String,
}

/// Background tasks of one node. Clones share them.
#[derive(Clone, Default)]
pub struct Tasks(Arc<Shared>);

#[derive(Default)]
struct Shared {
    states: Mutex<BTreeMap<&'static str, TaskState>>,
    restarted: Mutex<BTreeMap<&'static str, AbortHandle>>,
    /// First critical task that ended.
    ended: watch::Sender<Option<Ended>>,
    /// The node stops, so an end is no failure.
    stopping: AtomicBool,
    /// Tasks that a test makes panic.
    #[cfg(any(test, feature = "testing"))]
    broken: watch::Sender<std::collections::BTreeSet<String>>,
}

struct TaskState {
    /// Consequence while the task does not run.
    effect: &'static str,
    running: bool,
    restarts: u64,
    /// Time and reason of its last end.
    failure: Option<(Timestamp, String)>,
}

impl TaskState {
    fn figures(&self, task: &str) -> TaskFigures {
        let note = self.failure.as_ref().map(|(at, why)| {
            let (at, times, effect) = (time(*at), counted(self.restarts), self.effect);
            let now = if self.running {
                format!("background task {task} was restarted {times}, last after {at}: {why}.")
            } else {
                format!("background task {task} has not run since {at}: {why}. Until it is restarted, {effect}.")
            };
            format!("{now} This is a defect: please report it with the log of the node")
        });
        let failed_at = self.failure.as_ref().map(|(at, _)| *at);
        TaskFigures { running: self.running, restarts: self.restarts, failed_at, note }
    }
}

fn counted(times: u64) -> String {
    if times == 1 { "once".to_owned() } else { format!("{times} times") }
}

impl Tasks {
    /// Runs a task on this thread until [`Self::stop`]. `make` is called for each start.
    pub fn keep<F>(&self, task: Restarted, make: impl Fn() -> F + 'static)
    where
        F: Future<Output = ()> + 'static,
    {
        self.started(task.name, task.effect);
        let tasks = self.clone();
        let keeping = spawn_local(async move {
            let mut backoff = Backoff::new(SHORTEST, LONGEST);
            loop {
                let began = Instant::now();
                // In a block, to catch a panic of `make` too.
                let why = tasks.end_of(task.name, async { make().await }).await;
                if began.elapsed() >= WELL {
                    backoff.succeeded();
                }
                let pause = backoff.failed();
                tracing::warn!(task = task.name, why, ?pause, "background task ended; it is restarted");
                sleep(pause).await;
                tasks.started(task.name, task.effect);
            }
        });
        lock(&self.0.restarted).insert(task.name, keeping.abort_handle());
    }

    /// Runs a task on this thread. Its end stops the node, see [`Self::failed`].
    pub fn spawn(&self, task: Critical, work: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
        self.started(task.name, "the node stops");
        let tasks = self.clone();
        spawn_local(async move {
            let ended = Ended { task: task.name, why: tasks.end_of(task.name, work).await };
            tasks.0.ended.send_if_modified(|first| {
                let is_first = first.is_none();
                first.get_or_insert(ended);
                is_first
            });
        })
    }

    /// Waits until a critical task has ended, and returns the first one.
    pub async fn failed(&self) -> Ended {
        let mut ended = self.0.ended.subscribe();
        loop {
            if let Some(ended) = ended.borrow_and_update().clone() {
                return ended;
            }
            // The sender lives as long as `self`.
            let _changed = ended.changed().await;
        }
    }

    /// State of each task, by name.
    #[must_use]
    pub fn figures(&self) -> BTreeMap<String, TaskFigures> {
        lock(&self.0.states).iter().map(|(task, state)| ((*task).to_owned(), state.figures(task))).collect()
    }

    /// Announces that the node stops: tasks that end from now on are not reported as failed.
    pub fn announce_stop(&self) {
        self.0.stopping.store(true, Ordering::Relaxed);
    }

    /// Stops the tasks that are restarted. Critical tasks are stopped by their owners.
    pub fn stop(&self) {
        lock(&self.0.restarted).values().for_each(AbortHandle::abort);
    }

    fn started(&self, task: &'static str, effect: &'static str) {
        let mut states = lock(&self.0.states);
        let new = || TaskState { effect, running: true, restarts: 0, failure: None };
        let state = states.entry(task).or_insert_with(new);
        state.running = true;
        state.restarts = state.restarts.saturating_add(u64::from(state.failure.is_some()));
    }

    /// Runs a task until it returns or panics, and returns the reason.
    async fn end_of(&self, task: &'static str, work: impl Future<Output = ()>) -> String {
        #[cfg(any(test, feature = "testing"))]
        let work = self.breakable(task, work);
        let why = match AssertUnwindSafe(work).catch_unwind().await {
            Ok(()) => "it returned".to_owned(),
            Err(panic) => format!("it panicked: {}", message(&*panic)),
        };
        if self.0.stopping.load(Ordering::Relaxed) {
            return why;
        }
        if let Some(state) = lock(&self.0.states).get_mut(task) {
            state.running = false;
            state.failure = Some((clock::now(), why.clone()));
        }
        why
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// First line of a panic message. The rest is on standard error.
fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.and_then(|text| text.lines().next()).unwrap_or("no message")
}

#[cfg(test)]
#[path = "tasks/tests.rs"]
mod tests;

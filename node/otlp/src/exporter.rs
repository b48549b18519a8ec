//! Exporter thread and its queue.
//!
//! Callers never wait for it. Failed requests are retried with growing random delays, or after the wait that the
//! collector asks for, while the queue fills up; spans that do not fit are dropped and counted. Metrics are not
//! retried, because the next ones contain more.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use prost::Message as _;

use crate::collector::{Access, Collector, Failure, Rejected};
use crate::protocol::{KeyValue, Resource, ResourceSpans, Scope, TraceRequest, encode_spans};
use crate::{Attribute, Metrics, Span};

/// Maximum number of queued spans, about 4 MiB.
const CAPACITY: usize = 16_384;

/// Maximum number of spans per request. A full batch is sent at once.
const BATCH: usize = 1_024;

/// Time that spans wait for a full batch.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// Timeouts for a response: during operation, and during shutdown.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Delay after a failure; doubles with each further one.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

/// Minimum time between two log lines about rejected items.
const REJECTION_LOG_INTERVAL: Duration = Duration::from_secs(600);

/// Counters since the start of the program.
#[derive(Debug, Default)]
pub struct Figures {
    /// Spans accepted by the collector.
    pub exported_spans: AtomicU64,
    /// Spans dropped because the queue was full or the collector rejected them.
    pub dropped_spans: AtomicU64,
    /// Failed requests.
    pub failures: AtomicU64,
    /// Values of metrics that the collector rejected.
    pub rejected_points: AtomicU64,
}

/// Collection of metrics.
pub struct Metering {
    /// Time between two collections.
    pub interval: Duration,
    /// Collects the current values.
    pub read: Box<dyn Fn(&mut Metrics) + Send>,
}

/// Settings of an exporter.
pub struct Settings {
    /// Address of the collector, `https://collector.example:4318`, including any path before `/v1/traces`.
    pub endpoint: String,
    /// Resource attributes of every request.
    pub resource: Vec<Attribute>,
    /// Returns the credentials for a new connection, or the reason why there are none.
    pub access: Box<dyn Fn() -> Result<Access, String> + Send>,
    /// `None` to export spans only.
    pub metering: Option<Metering>,
}

/// Accepts spans. Dropping it stops its thread.
pub struct Exporter {
    shared: Arc<Shared>,
}

struct Shared {
    queue: Mutex<Queue>,
    changed: Condvar,
    figures: Arc<Figures>,
}

#[derive(Default)]
struct Queue {
    spans: VecDeque<Span>,
    is_stopping: bool,
    has_stopped: bool,
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Exporter {
    /// Starts the thread. It connects when there is something to send.
    ///
    /// # Errors
    /// If the operating system cannot create a thread.
    pub fn start(settings: Settings, figures: Arc<Figures>) -> io::Result<Self> {
        let shared = Arc::new(Shared { queue: Mutex::default(), changed: Condvar::new(), figures });
        let sender = Sender::new(settings, Arc::clone(&shared));
        thread::Builder::new().name("causeway-otlp".to_owned()).spawn(move || sender.run())?;
        Ok(Self { shared })
    }

    /// Queues spans; drops those that do not fit.
    pub fn export(&self, spans: Vec<Span>) {
        let mut queue = self.shared.queue();
        let room = CAPACITY.saturating_sub(queue.spans.len());
        let dropped = spans.len().saturating_sub(room);
        queue.spans.extend(spans.into_iter().take(room));
        let is_much = queue.spans.len() >= BATCH;
        drop(queue);
        count(&self.shared.figures.dropped_spans, dropped);
        if is_much {
            self.shared.changed.notify_one();
        }
    }

    /// Sends the queued spans and stops. Returns when this is done or `timeout` is over.
    pub fn end(&self, timeout: Duration) {
        let mut queue = self.shared.queue();
        queue.is_stopping = true;
        self.shared.changed.notify_all();
        // The caller shuts down either way.
        let _waited = self.shared.changed.wait_timeout_while(queue, timeout, |queue| !queue.has_stopped);
    }
}

impl Drop for Exporter {
    fn drop(&mut self) {
        self.end(Duration::ZERO);
    }
}

/// State of the exporter thread.
struct Sender {
    settings: Settings,
    shared: Arc<Shared>,
    began: SystemTime,
    collector: Option<Collector>,
    /// Next spans to send, or to retry.
    unsent: Vec<Span>,
    collected_at: Instant,
    retry_delay: Duration,
    retry_at: Instant,
    /// Signals that currently fail, with the reason.
    failing: BTreeMap<Signal, String>,
    /// Signal of the last failure. It goes last, so that it does not hold up the other one.
    failed_last: Option<Signal>,
    /// Time of the last log line about rejected items.
    rejections_logged: BTreeMap<Signal, Instant>,
}

/// Kind of data. Each has its own path, and a collector may accept only one of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Signal {
    Metrics,
    Spans,
}

impl Signal {
    fn path(self) -> &'static str {
        match self {
            Self::Metrics => "/v1/metrics",
            Self::Spans => "/v1/traces",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Metrics => "metrics",
            Self::Spans => "spans",
        }
    }
}

impl Sender {
    fn new(settings: Settings, shared: Arc<Shared>) -> Self {
        let now = Instant::now();
        Self {
            settings,
            shared,
            began: SystemTime::now(),
            collector: None,
            unsent: Vec::new(),
            collected_at: now,
            retry_delay: Duration::ZERO,
            retry_at: now,
            failing: BTreeMap::new(),
            failed_last: None,
            rejections_logged: BTreeMap::new(),
        }
    }

    fn run(mut self) {
        loop {
            let is_stopping = self.wait();
            if is_stopping {
                self.send_spans(SHUTDOWN_TIMEOUT);
                break;
            }
            let order = match self.failed_last {
                Some(Signal::Metrics) => [Signal::Spans, Signal::Metrics],
                _ => [Signal::Metrics, Signal::Spans],
            };
            for signal in order {
                if Instant::now() < self.retry_at {
                    break;
                }
                match signal {
                    Signal::Metrics => self.send_metrics(),
                    Signal::Spans => self.send_spans(REQUEST_TIMEOUT),
                }
            }
        }
        let mut queue = self.shared.queue();
        count(&self.shared.figures.dropped_spans, self.unsent.len().saturating_add(queue.spans.len()));
        queue.spans.clear();
        queue.has_stopped = true;
        drop(queue);
        self.shared.changed.notify_all();
    }

    /// Waits until there is something to do. Returns true if the program shuts down.
    fn wait(&self) -> bool {
        let retry_delay = self.retry_at.saturating_duration_since(Instant::now());
        let is_backing_off = !retry_delay.is_zero();
        let idle = |queue: &mut Queue| !queue.is_stopping && (is_backing_off || queue.spans.len() < BATCH);
        let waited = self.shared.changed.wait_timeout_while(self.shared.queue(), retry_delay.max(BATCH_DELAY), idle);
        waited.unwrap_or_else(PoisonError::into_inner).0.is_stopping
    }

    fn send_metrics(&mut self) {
        let Some(metering) = self.settings.metering.as_ref() else { return };
        if self.collected_at.elapsed() < metering.interval {
            return;
        }
        self.collected_at = Instant::now();
        let mut metrics = Metrics::new(self.resource(), scope(), self.began, SystemTime::now());
        (metering.read)(&mut metrics);
        for request in metrics.requests() {
            if self.post(Signal::Metrics, &request, REQUEST_TIMEOUT).is_err() {
                return;
            }
        }
    }

    /// Sends queued spans until the first failure. Those behind a full batch wait for the next one, unless the program
    /// shuts down.
    fn send_spans(&mut self, timeout: Duration) {
        let mut is_first = true;
        loop {
            if self.unsent.is_empty() {
                let mut queue = self.shared.queue();
                if !is_first && !queue.is_stopping && queue.spans.len() < BATCH {
                    return;
                }
                let next = queue.spans.len().min(BATCH);
                self.unsent.extend(queue.spans.drain(..next));
            }
            if self.unsent.is_empty() {
                return;
            }
            is_first = false;
            let scopes = vec![encode_spans(scope(), &self.unsent)];
            let resources = vec![ResourceSpans { resource: Some(self.resource()), scopes }];
            let sent = self.post(Signal::Spans, &TraceRequest { resources }.encode_to_vec(), timeout);
            let all = self.unsent.len();
            let rejected = match &sent {
                Ok(rejected) => usize::try_from(*rejected).unwrap_or(all).min(all),
                Err(Failure::Refused(_)) => all,
                Err(Failure::Retryable { .. }) => return,
            };
            self.unsent.clear();
            count(&self.shared.figures.dropped_spans, rejected);
            count(&self.shared.figures.exported_spans, all.saturating_sub(rejected));
            if sent.is_err() {
                return;
            }
        }
    }

    fn post(&mut self, signal: Signal, body: &[u8], timeout: Duration) -> Result<u64, Failure> {
        let sent = self.connected().and_then(|collector| collector.post(signal.path(), body, timeout));
        match &sent {
            Ok(rejected) => {
                self.on_success(signal);
                self.on_rejected(signal, rejected);
            }
            Err(why) => self.on_failure(signal, why),
        }
        sent.map(|rejected| rejected.count)
    }

    fn connected(&mut self) -> Result<&Collector, Failure> {
        let connected = match self.collector.take() {
            Some(collector) => collector,
            None => {
                let access = (self.settings.access)().map_err(Failure::retryable)?;
                Collector::new(&self.settings.endpoint, &access)?
            }
        };
        Ok(self.collector.insert(connected))
    }

    fn on_success(&mut self, signal: Signal) {
        self.retry_delay = Duration::ZERO;
        if self.failing.remove(&signal).is_some() {
            let dropped = self.shared.figures.dropped_spans.load(Ordering::Relaxed);
            tracing::info!(dropped, "the OpenTelemetry collector accepts {} again", signal.name());
        }
    }

    /// Logs rejected items from time to time, and counts those of metrics. The caller counts spans.
    fn on_rejected(&mut self, signal: Signal, rejected: &Rejected) {
        let Rejected { count: rejected, why } = rejected;
        if *rejected == 0 {
            return;
        }
        if signal == Signal::Metrics {
            self.shared.figures.rejected_points.fetch_add(*rejected, Ordering::Relaxed);
        }
        if self.rejections_logged.get(&signal).is_none_or(|logged| logged.elapsed() >= REJECTION_LOG_INTERVAL) {
            self.rejections_logged.insert(signal, Instant::now());
            let endpoint = &self.settings.endpoint;
            tracing::warn!(%endpoint, rejected, ?why, "the OpenTelemetry collector rejected some {}", signal.name());
        }
    }

    fn on_failure(&mut self, signal: Signal, why: &Failure) {
        // The next attempt reads files and secrets again.
        self.collector = None;
        count(&self.shared.figures.failures, 1);
        self.failed_last = Some(signal);
        self.retry_delay = self.retry_delay.saturating_mul(2).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY);
        self.retry_at = Instant::now() + wait(why, self.retry_delay, random());
        let reason = why.to_string();
        if self.failing.insert(signal, reason.clone()) != Some(reason) {
            let endpoint = &self.settings.endpoint;
            tracing::warn!(
                %endpoint, %why,
                "the OpenTelemetry collector does not accept {}: retrying, and dropping spans that exceed the queue",
                signal.name()
            );
        }
    }

    fn resource(&self) -> Resource {
        Resource { attributes: self.settings.resource.iter().map(KeyValue::from).collect() }
    }
}

/// Wait before the next request: at least as long as the collector asks for, otherwise between half the delay and all
/// of it. `random` spreads the nodes, so that they do not return to a collector together.
fn wait(why: &Failure, delay: Duration, random: u16) -> Duration {
    let half = delay / 2;
    let spread = half.saturating_mul(u32::from(random)) / u32::from(u16::MAX);
    match why {
        Failure::Retryable { after: Some(after), .. } => after.saturating_add(spread),
        _ => half.saturating_add(spread),
    }
}

/// A random number. Each `RandomState` has its own random keys.
fn random() -> u16 {
    let [first, second, ..] = RandomState::new().build_hasher().finish().to_le_bytes();
    u16::from_le_bytes([first, second])
}

fn scope() -> Scope {
    Scope { name: "causeway".to_owned(), version: env!("CARGO_PKG_VERSION").to_owned() }
}

fn count(counter: &AtomicU64, more: usize) {
    if more > 0 {
        counter.fetch_add(u64::try_from(more).unwrap_or(u64::MAX), Ordering::Relaxed);
    }
}

#[cfg(test)]
#[path = "exporter_tests.rs"]
mod tests;

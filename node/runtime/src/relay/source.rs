//! Source read through a relay, or directly if no relay works. The partition's loop uses it like any other source.
//!
//! [`Read::connection`] numbers the connections, as for a direct source. The number changes with the relay's process,
//! with its connection to a broker, and between relayed and direct reads. After each change, the loop compares the last
//! copied record, so records of a recreated queue are never mixed with earlier ones.
//!
//! A relay notices a recreated queue only from the start of its stream on. So after the first reply of each stream, the
//! last record from before it is read again.

use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex as SyncMutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use causeway_cluster::transport::streams::{MAXIMUM_OPENING_BYTES, Opening, Stream, StreamEnd};
use causeway_core::codec;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::NodeId;
use causeway_core::rules::Rules;
use causeway_replication::gauge::ReadPath;
use causeway_replication::ports::{Bounds, Queue, Read, Source};
use causeway_replication::read::budget::Hold;
use causeway_replication::read::recreation::KnownRecord;
use causeway_replication::request_error::RequestError;
use causeway_rules::REVISION;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::relay::RelayedSource;
use crate::relay::following::{Following, Setback, parse};
use crate::relay::selection::{Failure, Way};
use crate::relay::wire::{Answer, Answered, Ask, Follow, Refusal, Screened, Wanted};

/// Request to a source.
#[derive(Debug, Clone, Copy)]
enum Question {
    Read { offset: i64, maximum_messages: u32, wait: Duration },
    Bounds,
    OffsetAt(i64),
}

/// Reply of a relay.
enum Got {
    Read(Read),
    Bounds(Bounds),
    Offset(i64),
}

/// Maximum size of the rules sent to a relay, in bytes: they have to fit into the opening of a stream. Larger rules are
/// applied by the owner only.
const LONGEST_RULES: usize = MAXIMUM_OPENING_BYTES / 2;

/// First window of a stream while memory is short. It is not counted, so that idle queues leave the room to others.
const SMALL_WINDOW_BYTES: usize = 16 * 1024;

/// Number of recent connections that keep their number.
const REMEMBERED: usize = 8;

/// Clones share one source.
pub(crate) struct RelaySource<D> {
    shared: Arc<Shared<D>>,
}

struct Shared<D> {
    direct: D,
    relayed: RelayedSource,
    state: Mutex<State>,
    numbers: SyncMutex<Numbers>,
    /// The relay still has to be told to avoid slaves for a while.
    leave_slave: AtomicBool,
}

struct State {
    way: Way,
    following: Option<Following>,
    /// The latest record from before the next stream.
    known: Option<KnownRecord>,
    /// A relay has returned something since the last failure.
    has_relayed: bool,
    /// Relaying was interrupted, and has not resumed yet.
    is_interrupted: bool,
    /// It has returned its window at the end of the queue, and has had no message since.
    was_idle: bool,
    /// Relays receive rules that check more than tags. False if there are none, or the relay did not understand them.
    sends_rules: bool,
}

/// Assigns a number to each connection to a broker.
#[derive(Debug, Default)]
struct Numbers {
    last: u64,
    known: Vec<(Via, u64)>,
}

/// Connection over which a read came.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Via {
    Direct(u64),
    Relay { process: u128, connection: u64 },
}

impl Numbers {
    fn of(&mut self, via: Via) -> u64 {
        if let Some((_, number)) = self.known.iter().find(|(known, _)| *known == via) {
            return *number;
        }
        self.last = self.last.saturating_add(1);
        if self.known.len() >= REMEMBERED {
            self.known.remove(0);
        }
        self.known.push((via, self.last));
        self.last
    }
}

impl<D> Clone for RelaySource<D> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<D: Source> RelaySource<D> {
    /// Reads through the relays of `relayed`, and from `direct` without them.
    pub(crate) fn new(direct: D, relayed: RelayedSource) -> Self {
        let state = Mutex::new(State {
            way: Way::new(&relayed.relaying.settings),
            following: None,
            known: None,
            has_relayed: false,
            is_interrupted: false,
            was_idle: false,
            sends_rules: has_rules(&relayed.rules),
        });
        let numbers = SyncMutex::default();
        Self { shared: Arc::new(Shared { direct, relayed, state, numbers, leave_slave: AtomicBool::new(false) }) }
    }
}

impl<D: Source> Shared<D> {
    /// Asks relays until one answers; none if the source should be read directly.
    ///
    /// # Errors
    /// Errors that the source itself returned through a relay.
    async fn relayed(&self, question: Question) -> Result<Option<Got>, RequestError> {
        let RelayedSource { relaying, place, partition, .. } = &self.relayed;
        let settings = &relaying.settings;
        let state = &mut *self.state.lock().await;
        loop {
            let now = Instant::now();
            let Some(node) = state.way.relay(now, || relaying.relays.relays_for(place, partition)) else {
                state.following = None;
                return Ok(None);
            };
            let setback = match self.ask(state, node, question).await {
                Ok(answer) => {
                    self.relayed.gauge.set_read_path(ReadPath::Relay(node));
                    return Ok(Some(answer));
                }
                Err(setback) => setback,
            };
            // The rest of its batches is requested again, possibly from another relay.
            state.following = None;
            state.sends_rules = has_rules(&self.relayed.rules);
            state.is_interrupted |= std::mem::take(&mut state.has_relayed);
            if let Setback::Source(failure) = &setback
                && failure.code == ErrorCode::Malformed
            {
                // An unreadable record is not the relay's fault.
                return Err(failure.clone());
            }
            if setback == Setback::Ended(StreamEnd::NotServed) {
                state.way.serves_nobody(Instant::now(), settings);
                tracing::debug!(%node, "a node relays for nobody");
                continue;
            }
            let is_direct = state.way.failed(Instant::now(), weight(&setback));
            relaying.figures.failed(is_direct);
            tracing::debug!(%node, %setback, is_direct, "a relay failed");
            if let Setback::Source(failure) = setback {
                return Err(failure);
            }
            if is_direct {
                tracing::info!(%node, "no relay works; the source is read directly for a while");
            } else {
                sleep(state.way.wait(settings)).await;
            }
        }
    }

    fn open(&self, node: NodeId, wanted: Wanted, window: usize) -> Result<Stream, Setback> {
        let RelayedSource { relaying, place, partition, .. } = &self.relayed;
        let leave_slave = self.leave_slave.swap(false, Ordering::Relaxed);
        let ask = Ask { place: place.clone(), leave_slave, wanted };
        // If encoding fails, the relay refuses the empty request.
        let body = Bytes::from(codec::encode(&ask).unwrap_or_default());
        let opening = Opening { body, stripe_key: u64::from(partition.source.queue), window };
        let opened = relaying.relays.open(node, opening);
        if leave_slave && opened.is_err() {
            self.leave_slave.store(true, Ordering::Relaxed);
        }
        Ok(opened?)
    }

    async fn ask(&self, state: &mut State, node: NodeId, question: Question) -> Result<Got, Setback> {
        match question {
            Question::Read { offset, maximum_messages, wait } if wait.is_zero() => {
                let read = self.look(node, offset, maximum_messages).await?;
                // The next record may be of a new queue already: only one that the reader has compared is proof.
                if state.known.is_none_or(|known| known.offset.saturating_add(1) != offset) {
                    state.known = KnownRecord::last_of(&read, offset).or(state.known);
                }
                Ok(Got::Read(read))
            }
            Question::Read { offset, maximum_messages, wait } => {
                if self.leave_slave.load(Ordering::Relaxed) {
                    // Its records may have been read ahead from a slave.
                    state.following = None;
                }
                self.follow(state, node, offset, maximum_messages, wait).await.map(Got::Read)
            }
            Question::Bounds => match self.question(node, Wanted::Bounds).await? {
                Answer::Bounds(bounds) => Ok(Got::Bounds(bounds)),
                _ => Err(Setback::Unexpected),
            },
            Question::OffsetAt(timestamp) => match self.question(node, Wanted::OffsetAt(timestamp)).await? {
                Answer::Offset(offset) => Ok(Got::Offset(offset)),
                _ => Err(Setback::Unexpected),
            },
        }
    }

    /// Awaits a direct request. If it fails, relays are tried again.
    async fn directly<T>(&self, asked: impl Future<Output = Result<T, RequestError>>) -> Result<T, RequestError> {
        let answered = asked.await;
        if answered.is_ok() {
            self.relayed.gauge.set_read_path(ReadPath::Direct);
        }
        if answered.as_ref().is_err_and(|failure| failure.code != ErrorCode::Malformed) {
            let mut state = self.state.lock().await;
            state.way.direct_failed(Instant::now(), &self.relayed.relaying.settings);
        }
        answered
    }

    /// Sends a request with a single reply.
    async fn question(&self, node: NodeId, wanted: Wanted) -> Result<Answer, Setback> {
        let limit = self.relayed.relaying.settings.answer_limit;
        let mut stream = self.open(node, wanted, 1)?;
        let message = timeout(limit, stream.receive()).await.map_err(|_| Setback::Silent(limit))??;
        self.relayed.relaying.figures.received(message.len());
        parse(message)
    }

    async fn look(&self, node: NodeId, offset: i64, maximum_messages: u32) -> Result<Read, Setback> {
        let Answer::Batch(batch) = self.question(node, Wanted::Read { offset, maximum_messages }).await? else {
            return Err(Setback::Unexpected);
        };
        let connection = self.number(batch.answered);
        batch.into_read(connection).ok_or(Setback::Unexpected)
    }

    async fn follow(
        &self,
        state: &mut State,
        node: NodeId,
        offset: i64,
        maximum_messages: u32,
        wait: Duration,
    ) -> Result<Read, Setback> {
        let settings = &self.relayed.relaying.settings;
        loop {
            let is_there = |following: &mut Following| following.node == node && following.position() == offset;
            let following = match state.following.take_if(|following| is_there(following)) {
                Some(following) => state.following.insert(following),
                None => {
                    let wanted = self.wanted(offset, maximum_messages, wait, state);
                    state.following.insert(self.begin(node, offset, wanted, state.was_idle)?)
                }
            };
            let at_most = usize::try_from(maximum_messages).ok().and_then(NonZeroUsize::new);
            let limit = wait.saturating_add(settings.answer_limit);
            let is_first = !following.has_answered();
            let next = following.next(at_most.map_or(1, NonZeroUsize::get), limit).await;
            let (read, answered) = match next {
                // The relay forwarded an irregular read unchanged, and closed the stream.
                Err(Setback::Ended(StreamEnd::Complete)) if following.has_answered() => {
                    state.following = None;
                    continue;
                }
                Err(Setback::Refused(Refusal::NotUnderstood)) if state.sends_rules => {
                    tracing::debug!(%node, "a relay does not know such rules, so the owner alone applies them");
                    (state.sends_rules, state.following) = (false, None);
                    // The request may have said to avoid slaves, which was not understood either.
                    self.leave_slave.store(true, Ordering::Relaxed);
                    continue;
                }
                next => next?,
            };
            // Nothing is in flight at the end of the queue, so a large window can be returned.
            let is_idle = read.records.is_empty() && read.left_out.is_none();
            let is_wide = following.window() > SMALL_WINDOW_BYTES;
            if is_first && let Some(known) = state.known.filter(|known| known.offset < offset) {
                // Taken out meanwhile, so that a read that is cancelled here does not leave an unchecked stream.
                let unchecked = state.following.take();
                let again = self.look(node, known.offset, 1).await?;
                known.expect_in(&again).inspect_err(|_| state.known = None).map_err(Setback::Source)?;
                state.following = unchecked;
            }
            state.known = KnownRecord::last_of(&read, offset).or(state.known);
            let connection = self.number(answered);
            if is_idle && is_wide && self.relayed.relaying.windows.is_scarce() {
                (state.following, state.was_idle) = (None, true);
            }
            state.was_idle &= is_idle;
            state.way.worked();
            state.has_relayed = true;
            if std::mem::take(&mut state.is_interrupted) {
                self.relayed.relaying.figures.resumed();
            }
            return Ok(Read { connection, ..read });
        }
    }

    fn wanted(&self, from: i64, maximum_messages: u32, wait: Duration, state: &State) -> Wanted {
        let RelayedSource { relaying, region, topic, rules, share, target, pull_messages, .. } = &self.relayed;
        let settings = &relaying.settings;
        let follow = Follow {
            from,
            maximum_messages,
            pull_messages: *pull_messages,
            wait,
            tag_expression: rules.tag_expression.clone(),
            target: target.instance,
            batch_bytes: u32::try_from(settings.batch_bytes).unwrap_or(u32::MAX),
            compression: settings.compression,
        };
        let screened = state.sends_rules.then(|| Screened {
            region: region.clone(),
            topic: topic.clone(),
            rules: Box::new(rules.clone()),
            revision: REVISION,
        });
        let sampling = settings.sampling;
        if let Some(topic) = target.topic {
            return Wanted::FollowTo { follow, share: *share, screened, sampling, topic };
        }
        match (sampling, screened, share) {
            (Some(sampling), screened, share) => Wanted::FollowTraced { follow, share: *share, screened, sampling },
            (None, Some(Screened { region, topic, rules, revision }), share) => {
                Wanted::FollowRules { follow, share: *share, region, topic, rules, revision }
            }
            (None, None, None) => Wanted::Follow(follow),
            (None, None, Some(share)) => Wanted::FollowLane(follow, *share),
        }
    }

    fn begin(&self, node: NodeId, from: i64, wanted: Wanted, was_idle: bool) -> Result<Following, Setback> {
        let relaying = &self.relayed.relaying;
        let settings = &relaying.settings;
        let first = if was_idle || relaying.windows.is_scarce() { 0 } else { settings.first_window_bytes };
        let hold = Hold::new(Arc::clone(&relaying.windows), first);
        let stream = self.open(node, wanted, first.max(SMALL_WINDOW_BYTES))?;
        let figures = Arc::clone(&relaying.figures);
        Ok(Following::new(node, stream, hold, settings.window_bytes, from, figures))
    }

    fn number(&self, answered: Answered) -> u64 {
        let Answered { process, connection, .. } = answered;
        self.number_of(Via::Relay { process, connection })
    }

    fn number_of(&self, via: Via) -> u64 {
        self.numbers.lock().unwrap_or_else(PoisonError::into_inner).of(via)
    }
}

/// True if relays should receive rules that check more than tags.
fn has_rules(rules: &Rules) -> bool {
    // The tag expression is sent too.
    let bytes = rules.text_bytes().saturating_add(rules.tag_expression.len());
    !rules.are_only_tags() && bytes <= LONGEST_RULES
}

/// Severity of a setback.
fn weight(setback: &Setback) -> Failure {
    match setback {
        Setback::Ended(StreamEnd::Interrupted(_) | StreamEnd::Failed | StreamEnd::Complete) | Setback::Source(_) => {
            Failure::Passing
        }
        _ => Failure::Persistent,
    }
}

impl<D: Source> Queue for RelaySource<D> {
    async fn read(&self, offset: i64, maximum_messages: u32, wait: Duration) -> Result<Read, RequestError> {
        let shared = &*self.shared;
        if let Some(Got::Read(read)) =
            Box::pin(shared.relayed(Question::Read { offset, maximum_messages, wait })).await?
        {
            return Ok(read);
        }
        // Pinned here, because a future that is passed by value takes its room twice.
        let read = shared.directly(pin!(shared.direct.read(offset, maximum_messages, wait))).await?;
        Ok(Read { connection: shared.number_of(Via::Direct(read.connection)), ..read })
    }

    async fn bounds(&self) -> Result<Bounds, RequestError> {
        let shared = &*self.shared;
        match shared.relayed(Question::Bounds).await? {
            Some(Got::Bounds(bounds)) => Ok(bounds),
            _ => shared.directly(shared.direct.bounds()).await,
        }
    }
}

impl<D: Source> Source for RelaySource<D> {
    async fn offset_at(&self, timestamp: i64) -> Result<i64, RequestError> {
        let shared = &*self.shared;
        match shared.relayed(Question::OffsetAt(timestamp)).await? {
            Some(Got::Offset(offset)) => Ok(offset),
            _ => shared.directly(shared.direct.offset_at(timestamp)).await,
        }
    }

    fn leave_slave(&self) {
        self.shared.direct.leave_slave();
        self.shared.leave_slave.store(true, Ordering::Relaxed);
    }

    /// Asks the relay in use. If it does not know, that is not counted as a failure, and the broker is asked directly.
    async fn history_limit(&self) -> Result<Option<u64>, RequestError> {
        let node = self.shared.state.lock().await.following.as_ref().map(|following| following.node);
        if let Some(node) = node
            && let Ok(Answer::HistoryLimit(bytes)) = self.shared.question(node, Wanted::HistoryLimit).await
        {
            return Ok(bytes);
        }
        self.shared.direct.history_limit().await
    }
}

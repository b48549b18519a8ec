//! Delivers one batch: attempts, retries, and what happens to an event after the last one.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use causeway_api::bus_event::DeliveryState;
use causeway_core::bus::{DeadLetters, Skip, Stop};
use causeway_core::delivery::ErrorsTolerance;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::privacy::{Audience, Reason};
use causeway_core::provenance::REASON_PROPERTY;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::properties;
use causeway_runtime::readers::run::{Ended, waits};
use causeway_targets::{Blame, Event, Outcome};
use tokio::time::Instant;

use super::{Delivery, Lane, Pending, Unfinished};
use crate::cloud_event::{NewEvent, index_key};
use crate::dead_letters;
use crate::rocketmq_target::{HOPS_PROPERTY, QUEUES};
use crate::topics::{Message, NotWritten, Written, hash};
use crate::trace::Record;

/// Outcomes of the first events of a batch.
struct Attempt {
    at: Timestamp,
    took: Duration,
    outcomes: Vec<Outcome>,
}

/// Shows a problem of one batch for as long as that batch is not done.
struct Shown<'d, 'r> {
    delivery: &'d Delivery<'r>,
    key: Option<String>,
}

impl Shown<'_, '_> {
    fn show(&mut self, lane: &Lane, event: &Pending, code: ErrorCode, why: impl Into<Reason>) {
        let (run, offset) = (self.delivery.run, event.offset);
        let key = self.key.get_or_insert_with(|| format!("{}@{offset}", lane.name));
        run.set_problem(key, code, why);
        run.set_retried(key, Skip { queue: lane.name.clone(), offsets: offset..offset + 1 }, event.id());
    }
}

impl Drop for Shown<'_, '_> {
    fn drop(&mut self) {
        self.key.iter().for_each(|key| self.delivery.run.clear(key));
    }
}

impl Delivery<'_> {
    /// Returns when every event is delivered or given up. Before a wait, `waits_at` gets the first offset that is open.
    pub(super) async fn deliver(
        &self,
        lane: &Lane,
        mut pending: Vec<Pending>,
        mut waits_at: impl FnMut(i64),
    ) -> Result<(), Unfinished> {
        let (mut shown, mut blocked) = (Shown { delivery: self, key: None }, waits());
        while let Some(first) = pending.first().map(|event| event.offset) {
            let Attempt { at, took, outcomes } = self.attempt(lane, &pending).await.map_err(|Ended| ended(first))?;
            // The events of a batch share few answers.
            let mut hidden = BTreeMap::<String, String>::new();
            let mut record = |event: &Pending, state, answer: &str| {
                if let (Some(recorder), Ok(delivered)) = (&self.recorder, &event.event) {
                    let (queue, offset) = event.place(lane);
                    let answer = hidden.get(answer).cloned().unwrap_or_else(|| {
                        hidden.entry(answer.to_owned()).or_insert(self.sender.hide_secrets(answer)).clone()
                    });
                    let id = delivered.id().to_owned();
                    let (replay, milliseconds) = (lane.replay.is_some(), took.as_millis());
                    recorder.add(Record { id, queue, offset, at, milliseconds, state, answer, replay });
                }
            };
            let without_secrets = |why: Reason| why.map(|text| self.sender.hide_secrets(text));
            let (mut left, mut wait, mut delivered) = (Vec::<Pending>::new(), Duration::ZERO, 0);
            let (mut outcomes, random) = (outcomes.into_iter(), getrandom::u32().unwrap_or_default());
            let mut result = Ok(());
            for mut event in pending {
                let why = match outcomes.next() {
                    Some(Outcome::Done(answer)) => {
                        record(&event, DeliveryState::Delivered, &answer);
                        delivered += 1;
                        continue;
                    }
                    Some(Outcome::Ignored(why)) => {
                        record(&event, DeliveryState::Delivered, why);
                        self.run.count(|counts| counts.filtered += 1);
                        continue;
                    }
                    Some(Outcome::Never(why)) if result.is_ok() => without_secrets(why),
                    // Trouble of the system counts once for a batch.
                    Some(Outcome::Again { why, after, blame })
                        if result.is_ok() && (blame != Blame::System || wait.is_zero()) =>
                    {
                        let why = without_secrets(why);
                        after.into_iter().for_each(|pause| self.sender.pacer.pause(pause));
                        let by_policy = (blame != Blame::System).then(|| {
                            let age = event.failed_at.get_or_insert_with(Instant::now).elapsed();
                            self.sender.opened.retries.wait(event.retries + 1, age, random)
                        });
                        let by_policy = by_policy.flatten();
                        event.retries += u32::from(by_policy.is_some());
                        if let Some(next) = by_policy.or_else(|| self.never_gives_up(blame).then(|| blocked.failed())) {
                            if wait.is_zero() {
                                shown.show(lane, &event, ErrorCode::DeliveryFailed, why.clone());
                            }
                            wait = wait.max(next);
                            self.run.count(|counts| counts.retries += 1);
                            record(&event, DeliveryState::Retrying, why.whole());
                            left.push(event);
                            continue;
                        }
                        let whole = format!("{}, after {} retries", why.whole(), event.retries);
                        why.with_private(whole)
                    }
                    Some(Outcome::Blocked { code, why }) if wait.is_zero() => {
                        shown.show(lane, &event, code, without_secrets(why));
                        wait = blocked.failed();
                        left.push(event);
                        continue;
                    }
                    _ => {
                        left.push(event);
                        continue;
                    }
                };
                match self.give_up(lane, &event, &why, &mut shown).await {
                    Ok(Some(state)) => record(&event, state, why.whole()),
                    // The target stops at its first open event only, so that everything before it is done.
                    Ok(None) if left.is_empty() => {
                        record(&event, DeliveryState::Stopped, why.whole());
                        let id = event.id();
                        result = Err(Unfinished { offset: event.offset, stop: Some((event.offset + 1, id, why)) });
                    }
                    Ok(None) => left.push(event),
                    Err(Ended) => result = Err(ended(left.first().unwrap_or(&event).offset)),
                }
            }
            self.run.count(|counts| counts.delivered += delivered);
            result?;
            pending = left;
            if delivered > 0 && wait.is_zero() {
                (shown, blocked) = (Shown { delivery: self, key: None }, waits());
            }
            if let Some(first) = pending.first().filter(|_| !wait.is_zero()) {
                waits_at(first.offset);
                self.run.sleep(wait).await.map_err(|Ended| ended(first.offset))?;
            }
        }
        Ok(())
    }

    /// Only an event that is known to be at fault is ever dropped.
    fn never_gives_up(&self, blame: Blame) -> bool {
        let would_drop = self.spec.errors_tolerance == ErrorsTolerance::All && self.spec.dead_letters.is_none();
        blame == Blame::System || (blame == Blame::Unknown && would_drop)
    }

    fn why_not_sent(&self, lane: &Lane, pending: &Pending) -> Option<String> {
        match pending {
            Pending { event: Err((_, why)), .. } | Pending { refused: Some(why), .. } => Some(why.clone()),
            _ => self
                .skipped(lane, pending)
                .map(|stop| format!("an operator has skipped it: {}", stop.problem.reason().whole())),
        }
    }

    fn skipped(&self, lane: &Lane, pending: &Pending) -> Option<&Stop> {
        self.run.reader.extensions.given_up.iter().find(|Stop { at, event, .. }| {
            at.offsets.start == pending.offset && at.queue == lane.name && pending.id() == *event
        })
    }

    /// Sends the first events, up to one that is not to be sent.
    async fn attempt(&self, lane: &Lane, pending: &[Pending]) -> Result<Attempt, Ended> {
        if let Some(why) = pending.first().and_then(|first| self.why_not_sent(lane, first)) {
            self.run.may_send()?;
            return Ok(Attempt { at: clock::now(), took: Duration::ZERO, outcomes: vec![Outcome::never(why)] });
        }
        let request = self.run.unless_ended(self.requests.begin()).await?.ok_or(Ended)?;
        let events: Vec<Event> = pending
            .iter()
            .take(self.sender.batch_size())
            .map_while(|pending| pending.event.clone().ok().filter(|_| self.why_not_sent(lane, pending).is_none()))
            .collect();
        let turn = self.sender.pacer.reserve(events.len());
        if !turn.is_zero() {
            self.run.sleep(turn).await?;
        }
        self.run.may_send()?;
        let (at, began) = (clock::now(), Instant::now());
        let outcomes = self.sender.send(&events).await;
        let took = began.elapsed();
        self.requests.end(request, took, outcomes.iter().any(Outcome::is_trouble));
        Ok(Attempt { at, took, outcomes })
    }

    /// Makes an event a dead letter, or drops it. None if the target has to stop at it.
    async fn give_up(
        &self,
        lane: &Lane,
        event: &Pending,
        why: &Reason,
        shown: &mut Shown<'_, '_>,
    ) -> Result<Option<DeliveryState>, Ended> {
        if self.spec.errors_tolerance == ErrorsTolerance::None && self.skipped(lane, event).is_none() {
            return Ok(None);
        }
        let (reader, id) = (&self.run.id, event.event.as_ref().ok().map(Event::id));
        let Some(place) = &self.spec.dead_letters else {
            let why = why.seen_by(Audience::Everyone);
            tracing::warn!(%reader, queue = lane.queue, offset = event.offset, event = id, why, "dropped an event");
            self.run.count(|counts| counts.dropped += 1);
            return Ok(Some(DeliveryState::Dropped));
        };
        let mut waits = waits();
        loop {
            self.run.may_send()?;
            match self.write_dead_letter(place, lane, event, why.whole()).await {
                Ok(()) => {
                    self.run.count(|counts| counts.dead_letters += 1);
                    return Ok(Some(DeliveryState::DeadLetter));
                }
                // The refusal can quote the event.
                Err(NotWritten::Refused(_)) => {
                    tracing::error!(%reader, event = id, "an event cannot become a dead letter");
                    return Ok(None);
                }
                Err(NotWritten::Failed(error)) => {
                    shown.show(lane, event, error.code, format!("a dead letter is not stored: {error}"));
                    self.run.sleep(waits.failed()).await?;
                }
            }
        }
    }

    async fn write_dead_letter(&self, place: &DeadLetters, lane: &Lane, event: &Pending, why: &str) -> Written {
        let buses = &self.writer.buses;
        let about = dead_letters::properties(&self.run.id, why, event.place(lane), event.refused.is_some());
        let written = match (place, &event.event) {
            (DeadLetters::Bus(_), Err((_, why))) => return Err(NotWritten::Refused(why.clone())),
            (DeadLetters::Bus(name), Ok(event)) => {
                let bus = buses.view().catalog.buses.get(name).map(|bus| bus.spec.clone());
                let missing = || {
                    NotWritten::Failed(RequestError::new(ErrorCode::NoSuchObject, format!("there is no bus {name}")))
                };
                let bus = bus.ok_or_else(missing)?;
                let letter = NewEvent::forward(event, &buses.stamp(&bus, None)).map_err(NotWritten::Refused)?;
                let mut letter = letter.message();
                letter.properties = [letter.properties, about.freeze()].concat().into();
                self.writer.write_now(&bus.topic, bus.queues, &[letter], bus.extensions.durability).await
            }
            (DeadLetters::Topic(topic), event) => {
                let (body, id, hops) = match event {
                    Ok(event) => (Bytes::copy_from_slice(event.text().as_bytes()), event.id(), event.hops()),
                    Err((body, _)) => (body.clone(), "", 0),
                };
                // A source may read the dead letters, and bring them back to this target.
                if hops > crate::cloud_event::MAXIMUM_HOPS {
                    return Err(NotWritten::Refused("it runs in a loop".to_owned()));
                }
                let (key, hops, mut own) = (index_key(id), (hops + 1).to_string(), about);
                for (name, value) in [("KEYS", &*key), (REASON_PROPERTY, why), (HOPS_PROPERTY, &hops)] {
                    // Fails only for an empty value, which is left out.
                    let _ = properties::append(name, value.as_bytes(), &mut own);
                }
                let letter = Message { body, properties: own.freeze(), hash: hash(lane.queue.as_bytes()) };
                self.writer.write(topic, QUEUES, &[letter]).await
            }
        };
        written.into_iter().collect()
    }
}

fn ended(offset: i64) -> Unfinished {
    Unfinished { offset, stop: None }
}

//! Sends dead letters to their target again, or discards them. The node that gets the request does that, beside the
//! node that delivers new events.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_api::bus_event::DeliveryState;
use causeway_api::dead_letter::{CloseDeadLetters, DeadLettersClosed, EventDeadLetter};
use causeway_core::bus::{ClosedLetters, ClosedSpan, Decision, ReaderId};
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_targets::{Event, Outcome};
use tokio::time::Instant;

use super::{INCOMPLETE, Letter, Letters, PLACE, Page, joined, next_page};
use crate::history::{event_of, parse_next};
use crate::open;
use crate::sender::Sender;
use crate::trace::{Record, Recorder};
use crate::writer::Writer;

/// Limits of one request: dead letters, the time in which attempts begin, and that of one attempt.
const MAXIMUM_LETTERS: usize = 1_000;
const SENDING: Duration = Duration::from_secs(10);
const LONGEST_ATTEMPT: Duration = Duration::from_secs(45);

/// Entry of `next` with the number of all dead letters at the first page of a discard.
const TOTAL: &str = "total";

impl Letters {
    /// Longer than [`Self::close`] takes.
    pub const LOCK: Duration = Duration::from_secs(120);

    /// Works on one page. The caller holds the lock, and commits what is closed.
    ///
    /// # Errors
    /// The dead letters or the settings cannot be read. Nothing was sent.
    pub async fn close(
        &self,
        request: &CloseDeadLetters,
        decision: Decision,
        dry_run: bool,
    ) -> Result<(DeadLettersClosed, ClosedLetters), RequestError> {
        let starts = request.after.as_deref().map(parse_next).transpose()?;
        let counted = i64::try_from(self.reader.progress.counts.dead_letters).ok();
        let total = starts.as_ref().map_or(counted, |starts| starts.get(TOTAL).copied().min(counted));
        let Page { letters, topic, mut rest } = self.find(&request.ids, starts, MAXIMUM_LETTERS).await?;
        let outcomes = if decision == Decision::Retry && !dry_run {
            self.send_each_event_once(&letters).await?
        } else {
            vec![Some(Outcome::Done("".into())); letters.len()]
        };
        let (mut closed, mut failed) = (ClosedLetters::default(), Vec::new());
        for (letter, outcome) in letters.iter().zip(&outcomes) {
            match outcome {
                Some(Outcome::Done(_) | Outcome::Ignored(_)) => {
                    let leads_to_it = |span: &ClosedSpan| {
                        span.origin == letter.span.origin && span.offsets.end == letter.span.offsets.start
                    };
                    let before = closed.spans.iter().position(leads_to_it).map(|index| closed.spans.remove(index));
                    closed.spans.push(joined(before, letter.span.clone()));
                    closed.count += 1;
                }
                Some(failure) => failed.push(EventDeadLetter { why: failure.text().to_owned(), ..letter.shown() }),
                None if request.all => {
                    let next = rest.entry(letter.queue.clone()).or_insert(i64::MAX);
                    *next = letter.record.queue_offset.min(*next);
                }
                None => {
                    failed.push(EventDeadLetter { why: "it was not tried: ask again".to_owned(), ..letter.shown() })
                }
            }
        }
        let (count, mut rest) = (closed.count, self.behind(topic, rest));
        match total.filter(|_| request.all && decision == Decision::Skip) {
            // Those that were counted and not found have expired.
            Some(total) if rest.is_empty() => {
                closed.count =
                    count.max(total.max(0).unsigned_abs().saturating_sub(self.reader.extensions.closed_letters.count))
            }
            Some(total) => drop(rest.insert(TOTAL.to_owned(), total)),
            None => {}
        }
        let next = next_page(&rest).filter(|_| !outcomes.iter().flatten().any(Outcome::is_trouble));
        Ok((DeadLettersClosed { dry_run, closed: count, failed, next }, closed))
    }

    /// A target that restarts gives the events behind its last commit up again. Such dead letters share an outcome.
    async fn send_each_event_once(&self, letters: &[Letter]) -> Result<Vec<Option<Outcome>>, RequestError> {
        let (mut known, mut distinct, mut indexes) = (BTreeMap::new(), Vec::new(), Vec::new());
        for letter in letters {
            let key = letter.place().zip(letter.event().ok().map(|event| event.identity()));
            let index = key.map_or(distinct.len(), |key| *known.entry(key).or_insert(distinct.len()));
            if index == distinct.len() {
                distinct.push(letter);
            }
            indexes.push(index);
        }
        let outcomes = self.send(&distinct).await?;
        Ok(indexes.into_iter().map(|index| outcomes.get(index).cloned().flatten()).collect())
    }

    /// One attempt for each; none for those that were not tried in time, or after trouble of the target.
    async fn send(&self, letters: &[&Letter]) -> Result<Vec<Option<Outcome>>, RequestError> {
        let catalog = self.buses.view().catalog.clone();
        let (rule, durability) = match &self.id {
            ReaderId::Target { rule, target } => {
                let bus = catalog.buses.get(&rule.bus).map(|bus| &bus.spec);
                (
                    bus.filter(|bus| bus.traces).map(|bus| (bus, &rule.name, target)),
                    bus.map(|bus| bus.extensions.durability),
                )
            }
            ReaderId::Stream(name) | ReaderId::Source(name) => {
                (None, catalog.streams.get(name).map(|stream| stream.spec.durability))
            }
        };
        let writer = Writer::new(&self.buses, None, durability.unwrap_or_default());
        let mut opened = open::for_run(&writer, &self.id)?;
        opened.timeout = opened.timeout.min(LONGEST_ATTEMPT);
        let sender = Sender::new(opened, catalog.target_of(&self.id).and_then(|spec| spec.events_per_second));
        let recorder = rule.map(|(bus, rule, target)| Recorder::new(bus, rule, target, sender.place()));
        let (mut outcomes, end) = (vec![None; letters.len()], Instant::now() + SENDING);
        while Instant::now() < end && !outcomes.iter().flatten().any(Outcome::is_trouble) && outcomes.contains(&None) {
            let (mut events, mut batch) = (Vec::new(), Vec::new());
            for (letter, outcome) in
                letters.iter().zip(&mut outcomes).filter(|(_, outcome)| outcome.is_none()).take(sender.batch_size())
            {
                match letter.event() {
                    Ok(event) => {
                        events.push(event);
                        batch.push((letter, outcome));
                    }
                    Err(why) => *outcome = Some(Outcome::never(why)),
                }
            }
            if events.is_empty() {
                continue;
            }
            tokio::time::sleep(sender.pacer.reserve(events.len())).await;
            let (at, began) = (clock::now(), Instant::now());
            for ((result, event), (letter, outcome)) in sender.send(&events).await.into_iter().zip(&events).zip(batch) {
                let answer = sender.hide_secrets(result.text());
                let (hidden, state) = match result {
                    Outcome::Split(_) => continue,
                    Outcome::Done(_) | Outcome::Ignored(_) => (result, DeliveryState::Delivered),
                    _ if result.is_trouble() => (Outcome::again(&answer), DeliveryState::DeadLetter),
                    _ => (Outcome::never(&answer), DeliveryState::DeadLetter),
                };
                *outcome = Some(hidden);
                if let Some((recorder, (queue, offset))) = recorder.as_ref().zip(letter.place()) {
                    let (id, milliseconds) = (event.id().to_owned(), began.elapsed().as_millis());
                    recorder.add(Record { id, queue, offset, at, milliseconds, state, answer, replay: false });
                }
            }
        }
        if let Some(recorder) = recorder {
            _ = tokio::time::timeout(SENDING, recorder.flush(&writer)).await;
        }
        Ok(outcomes)
    }
}

impl Letter {
    fn event(&self) -> Result<Event, String> {
        if self.record.property(INCOMPLETE).is_some() {
            return Err("it lacks the body of its message, so it can only be discarded".to_owned());
        }
        event_of(&self.record)
    }

    fn place(&self) -> Option<(String, i64)> {
        let (queue, offset) = str::from_utf8(self.record.property(PLACE)?).ok()?.rsplit_once('@')?;
        Some((queue.to_owned(), offset.parse().ok()?))
    }
}

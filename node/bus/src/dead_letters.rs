//! Finds the open dead letters of a target in their topic, which other targets may share.

mod close;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use causeway_api::List;
use causeway_api::dead_letter::EventDeadLetter;
use causeway_core::bus::{ClosedSpan, DeadLetters, Offsets, Reader, ReaderId};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_core::provenance::REASON_PROPERTY;
use causeway_core::topic::Endpoint;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::wire::properties;
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Pull, PullRequest, Queue};
use causeway_runtime::readers::queue::copy_of;

use crate::Buses;
use crate::history::{event_of, parse_next};
use crate::topics::name_of;

/// Properties of a dead letter. On a bus, [`REASON_PROPERTY`] would make targets give it up.
const TARGET: &str = "CAUSEWAY_TARGET";
const FAILURE: &str = "CAUSEWAY_FAILURE";
/// `QUEUE@OFFSET` of its event.
const PLACE: &str = "CAUSEWAY_PLACE";
/// Set if its event lacks the body of its message.
const INCOMPLETE: &str = "CAUSEWAY_INCOMPLETE";

/// Number of dead letters in a list, and in a request that names them.
pub const PAGE: usize = 100;

/// Limits of one request: messages that it reads, bytes that it keeps, and the time for reading.
const MAXIMUM_READ: usize = 5_000;
const MAXIMUM_BYTES: usize = 32 << 20;
const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// A dead letter that is older than its target by more than this belongs to a deleted one, in milliseconds.
const CLOCK_MARGIN: i64 = 5_000;

pub(crate) fn properties(
    target: &ReaderId,
    why: &str,
    (queue, offset): (String, i64),
    is_incomplete: bool,
) -> BytesMut {
    let mut all = BytesMut::new();
    for (name, value) in [
        (TARGET, &*target.to_string()),
        (FAILURE, why),
        (PLACE, &format!("{queue}@{offset}")),
        (INCOMPLETE, if is_incomplete { "true" } else { "" }),
    ] {
        // Fails only for an empty value, which is left out.
        let _ = properties::append(name, value.as_bytes(), &mut all);
    }
    all
}

/// The dead letters of one target, by the state at one moment.
pub struct Letters {
    buses: Arc<Buses>,
    id: ReaderId,
    reader: Arc<Reader>,
    /// None if the target keeps no dead letters.
    topic: Option<Endpoint>,
    /// Name of the topic in the settings. A switchover does not change it.
    named: String,
    instance: InstanceIdentity,
}

struct Letter {
    queue: String,
    record: Record,
    born_at: Timestamp,
    /// Ends with it, and includes the messages right before it that are no open dead letters of this target.
    span: ClosedSpan,
}

impl Letter {
    fn id(&self) -> String {
        format!("{}/{}-{:x}", self.queue, self.record.queue_offset, self.born_at.0)
    }

    fn shown(&self) -> EventDeadLetter {
        let (event, why) =
            (event_of(&self.record).ok(), self.record.property(FAILURE).or(self.record.property(REASON_PROPERTY)));
        EventDeadLetter {
            id: self.id(),
            failed_at: self.born_at,
            why: String::from_utf8_lossy(why.unwrap_or_default()).into_owned(),
            event_id: event.as_ref().map(|event| event.id().to_owned()),
            source: event.map(|event| event.source().into_owned()),
            event: None,
        }
    }
}

/// Extends a span by the one that follows it, or begins anew.
fn joined(before: Option<ClosedSpan>, next: ClosedSpan) -> ClosedSpan {
    match before.filter(|before| before.origin == next.origin && before.offsets.end == next.offsets.start) {
        Some(before) => ClosedSpan {
            offsets: before.offsets.start..next.offsets.end,
            born_until: before.born_until.max(next.born_until),
            ..next
        },
        None => next,
    }
}

fn next_page(rest: &Offsets) -> Option<String> {
    (!rest.is_empty()).then(|| Vec::from_iter(rest.iter().map(|(queue, offset)| format!("{queue}={offset}"))).join(","))
}

impl Letters {
    /// # Errors
    /// There is no such target.
    pub fn of(buses: &Arc<Buses>, id: &ReaderId) -> Result<Self, RequestError> {
        let view = buses.view();
        let found = view.readers.get(id).zip(view.catalog.target_of(id));
        let (reader, spec) =
            found.ok_or_else(|| RequestError::new(ErrorCode::NoSuchObject, "the target is deleted"))?;
        let named = spec.dead_letters.as_ref().and_then(|place| match place {
            DeadLetters::Topic(topic) => Some(topic),
            DeadLetters::Bus(bus) => Some(&view.catalog.buses.get(bus)?.spec.topic),
        });
        let topic = named.map(|topic| view.primary_of(topic));
        let instance = topic
            .as_ref()
            .and_then(|topic| view.instances.get(&topic.instance))
            .map_or(InstanceIdentity(0), |instance| instance.identity);
        let named = named.map(|topic| topic.topic.clone()).unwrap_or_default();
        Ok(Self { buses: Arc::clone(buses), id: id.clone(), reader: Arc::clone(reader), topic, named, instance })
    }

    /// One page, queue by queue; or one dead letter with its event.
    ///
    /// # Errors
    /// A request failed, or that dead letter is not open.
    pub async fn list(&self, id: Option<String>, after: Option<&str>) -> Result<List<EventDeadLetter>, RequestError> {
        let (letters, rest) = self.find(id.as_slice(), after.map(parse_next).transpose()?, PAGE).await?;
        let text = |record: &Record| {
            event_of(record)
                .map_or_else(|_| String::from_utf8_lossy(&record.body).into_owned(), |event| event.text().to_owned())
        };
        let shown =
            |letter: &Letter| EventDeadLetter { event: id.as_ref().map(|_| text(&letter.record)), ..letter.shown() };
        Ok(List { items: letters.iter().map(shown).collect(), next: next_page(&rest) })
    }

    /// Those with these ids. Without any: the next ones, and the offsets from which queues are not read yet.
    async fn find(
        &self,
        ids: &[String],
        starts: Option<Offsets>,
        limit: usize,
    ) -> Result<(Vec<Letter>, Offsets), RequestError> {
        let finding = async {
            let queues = self.queues().await?;
            if ids.is_empty() {
                return self.scan(&queues, starts, limit).await;
            }
            let mut found = Vec::<Letter>::new();
            for id in ids {
                let missing = || {
                    RequestError::new(
                        ErrorCode::NoSuchObject,
                        format!(
                            "there is no open dead letter {id:?}: list them again, and give the id of a dead letter, not of its event"
                        ),
                    )
                };
                let (name, rest) = id.rsplit_once('/').unwrap_or_default();
                let offset = rest.split_once('-').and_then(|(offset, _)| offset.parse().ok());
                let (queue, offset) =
                    queues.iter().find(|queue| name_of(queue) == name).zip(offset).ok_or_else(missing)?;
                let letter = self
                    .read(queue, offset, 1)
                    .await?
                    .pop()
                    .filter(|letter| letter.id() == *id && self.is_open(letter))
                    .ok_or_else(missing)?;
                found.retain(|known| known.span != letter.span);
                found.push(letter);
            }
            Ok((found, Offsets::new()))
        };
        tokio::time::timeout(READ_TIMEOUT, finding)
            .await
            .map_err(|_| RequestError::new(ErrorCode::TimedOut, "the dead letters were not read in time"))?
    }

    /// Empty before the first dead letter has created the topic.
    async fn queues(&self) -> Result<Vec<Queue>, RequestError> {
        let (Some(endpoint), topics) = (&self.topic, &self.buses.topics) else { return Ok(Vec::new()) };
        match topics.queues(endpoint).await {
            Err(error) if error.code == ErrorCode::TopicMissing => {
                // Name servers say the same when all brokers are down.
                let settings = topics.client(&endpoint.instance).await?.topic_settings(&endpoint.topic).await;
                let settings = settings.map_err(|error| topics.failed(&endpoint.instance, &error))?;
                settings.map_or(Ok(Vec::new()), |_| Err(error))
            }
            found => Ok(found?.1),
        }
    }

    async fn scan(
        &self,
        queues: &[Queue],
        starts: Option<Offsets>,
        limit: usize,
    ) -> Result<(Vec<Letter>, Offsets), RequestError> {
        let (mut found, mut rest, mut read, mut bytes) = (Vec::new(), Offsets::new(), 0, 0);
        for queue in queues {
            let Some(mut offset) = starts.as_ref().map_or(Some(0), |starts| starts.get(&name_of(queue)).copied())
            else {
                continue;
            };
            let mut passed = BTreeMap::<String, ClosedSpan>::new();
            loop {
                if found.len() >= limit || read >= MAXIMUM_READ || bytes >= MAXIMUM_BYTES {
                    rest.insert(name_of(queue), offset);
                    break;
                }
                let letters = self.read(queue, offset, 32).await?;
                let Some(last) = letters.last() else { break };
                let closed = self.closed_behind(queue, last).await?;
                for mut letter in letters {
                    if found.len() >= limit {
                        break;
                    }
                    (offset, read) = (letter.record.queue_offset + 1, read + 1);
                    let is_open = self.is_open(&letter);
                    letter.span = joined(passed.remove(&letter.span.origin), letter.span);
                    if is_open {
                        bytes += letter.record.body.len();
                        found.push(letter);
                    } else {
                        passed.insert(letter.span.origin.clone(), letter.span);
                    }
                }
                if let Some(span) = closed.filter(|_| found.len() < limit) {
                    offset += span.offsets.end - span.offsets.start;
                    let span = joined(passed.remove(&span.origin), span);
                    passed.insert(span.origin.clone(), span);
                }
            }
        }
        Ok((found, rest))
    }

    /// The rest of a closed span behind one of its messages, if the queue still has that. It need not be read.
    async fn closed_behind(&self, queue: &Queue, letter: &Letter) -> Result<Option<ClosedSpan>, RequestError> {
        let Some(closed) = self.closed(letter).filter(|closed| closed.offsets.end > letter.span.offsets.end) else {
            return Ok(None);
        };
        let offsets = letter.span.offsets.end..closed.offsets.end;
        let last = self.read(queue, letter.record.queue_offset + offsets.end - offsets.start, 1).await?.pop();
        let is_whole = last.is_some_and(|last| closed.covers(&last.span) && last.span.offsets.end == offsets.end);
        Ok(is_whole.then(|| ClosedSpan { offsets, ..closed.clone() }))
    }

    fn closed(&self, letter: &Letter) -> Option<&ClosedSpan> {
        self.reader.extensions.closed_letters.spans.iter().find(|span| span.covers(&letter.span))
    }

    fn is_open(&self, letter: &Letter) -> bool {
        letter.record.property(TARGET) == Some(self.id.to_string().as_bytes())
            && letter.born_at.0 >= self.reader.created_at.0 - CLOCK_MARGIN
            && self.closed(letter).is_none()
    }

    /// The first messages at or behind an offset. Empty at the end of the queue.
    async fn read(&self, queue: &Queue, mut offset: i64, maximum_messages: u32) -> Result<Vec<Letter>, RequestError> {
        let (Some(Endpoint { instance, .. }), topics) = (&self.topic, &self.buses.topics) else {
            return Ok(Vec::new());
        };
        let client = topics.client(instance).await?;
        loop {
            let request = PullRequest { offset, maximum_messages, wait: Duration::ZERO };
            match client.pull(queue, &request).await.map_err(|error| topics.failed(instance, &error))? {
                Pull::Found { records, .. } => {
                    return Ok(records.into_iter().map(|record| self.letter(name_of(queue), record)).collect());
                }
                other if other.bounds().0 > offset => offset = other.bounds().0,
                _ => return Ok(Vec::new()),
            }
        }
    }

    fn letter(&self, queue: String, record: Record) -> Letter {
        let original = copy_of(&record).and_then(|copy| {
            Some((format!("{}/{}/{}", copy.chain.last()?, copy.broker, copy.queue), copy.offset, copy.born_timestamp))
        });
        let (origin, offset, born) = original
            .unwrap_or_else(|| (format!("{}/{queue}", self.instance), record.queue_offset, record.born_timestamp));
        let origin = format!("{origin}/{}", self.named);
        Letter {
            queue,
            record,
            born_at: Timestamp(born),
            span: ClosedSpan { origin, offsets: offset..offset + 1, born_until: Timestamp(born) },
        }
    }
}

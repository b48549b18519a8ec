//! Finds the open dead letters of streams and targets in their topics, which several may share.
//!
//! A dead letter is open until it is sent again, discarded, or removed by retention. Only the topic knows the last, so
//! each node reads the topics: [`Census`] keeps an `index` of each, and [`keep`] decides when to read on.

mod census;
mod index;
mod inherited;

use std::time::Duration;

use causeway_core::bus::{ClosedSpan, Reader, ReaderId};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{InstanceIdentity, StreamId, Timestamp};
use causeway_core::provenance::{Kind, StreamKey};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::{Endpoint, QueueId};
use causeway_replication::request_error::RequestError;
use causeway_replication::stream_rules::key;
use causeway_replication::transform::past::provenance;
use causeway_rocketmq::wire::record::Record;
use causeway_rocketmq::{Class, Client, Error, Pull, PullRequest, Queue};

pub use self::census::{Census, keep};
pub use self::inherited::Inherited;

/// Property of a target's dead letter that names the target.
pub const TARGET_PROPERTY: &str = "CAUSEWAY_TARGET";

/// A dead letter that is older than its target by more than this belongs to a deleted one, in milliseconds.
const CLOCK_MARGIN: i64 = 5_000;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    Stream(StreamId),
    Target(ReaderId),
}

/// A dead-letter topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LetterTopic {
    /// The topic to read. Those of targets follow links.
    pub end: Endpoint,
    /// Name of the topic in the settings. A switchover does not change it.
    named: String,
    instance: InstanceIdentity,
}

/// A dead letter of a stream in its topic.
#[derive(Debug)]
pub struct LetterPlace {
    pub writer: StreamKey,
    queue: QueueId,
    offset: i64,
    /// End of that queue.
    end: i64,
}

impl LetterPlace {
    /// None unless the record is a dead letter of a stream.
    #[must_use]
    pub fn of(queue: &Queue, end: i64, record: &Record) -> Option<Self> {
        let writer = provenance(record).filter(|letter| letter.kind == Kind::DeadLetter)?.stream;
        let queue = QueueId { broker: queue.broker.to_string(), queue: queue.id };
        Some(Self { writer, queue, offset: record.queue_offset, end })
    }
}

impl Owner {
    /// Its present and earlier topics at registered instances, the latest first.
    #[must_use]
    pub fn topics(&self, view: &State) -> Vec<LetterTopic> {
        let ends: Vec<(Endpoint, &Endpoint)> = match self {
            Self::Stream(id) => {
                let topics = view.stream_by_id(*id).into_iter().flat_map(|stream| stream.letter_topics());
                topics.map(|(named, _)| (named.clone(), named)).collect()
            }
            Self::Target(id) => view.letter_topics(id).map(|named| (view.primary_of(named), named)).collect(),
        };
        let mut topics = Vec::<LetterTopic>::new();
        for (end, named) in ends {
            if let Some(instance) = view.instances.get(&end.instance)
                && topics.iter().all(|known| known.end != end)
            {
                topics.push(LetterTopic { end, named: named.topic.clone(), instance: instance.identity });
            }
        }
        topics
    }
}

impl LetterTopic {
    /// The place of a target's dead letter, as the state names it when it is closed. A copy has that of its original.
    #[must_use]
    pub fn span(&self, queue: &Queue, record: &Record) -> ClosedSpan {
        let original = provenance(record).filter(|copy| copy.kind == Kind::Copy).and_then(|copy| {
            Some((format!("{}/{}/{}", copy.chain.last()?, copy.broker, copy.queue), copy.offset, copy.born_timestamp))
        });
        let (origin, offset, born) = original.unwrap_or_else(|| {
            (format!("{}/{}/{}", self.instance, queue.broker, queue.id), record.queue_offset, record.born_timestamp)
        });
        let origin = format!("{origin}/{}", self.named);
        ClosedSpan { origin, offsets: offset..offset + 1, born_until: Timestamp(born) }
    }

    /// True if a dead letter is of a stream or of one of its predecessors, and was not replayed.
    #[must_use]
    pub fn is_open_for(&self, view: &State, stream: &Stream, letter: &LetterPlace) -> bool {
        let LetterPlace { writer, queue, offset, end } = letter;
        let own = stream.letter_topics().find(|(known, _)| **known == self.end).map(|(_, replayed)| replayed);
        let predecessor = stream.extensions.predecessors.get(&writer.stream);
        let mut replayed = own.into_iter().chain(predecessor.and_then(|topics| topics.get(&self.end)));
        (writer.stream == stream.id || predecessor.is_some())
            && key(view, stream) == (StreamKey { stream: stream.id, ..*writer })
            && replayed.all(|replayed| *offset >= first_unreplayed(replayed.get(queue), *end))
    }

    /// The readable queues. Empty if the topic does not exist.
    ///
    /// # Errors
    /// A request failed.
    pub async fn queues(&self, client: &Client) -> Result<Vec<Queue>, Error> {
        match client.refresh_route(&self.end.topic).await {
            // Name servers say the same when all brokers are down.
            Err(error) if error.class() == Some(Class::TopicMissing) => {
                client.topic_settings(&self.end.topic).await?.map_or(Ok(Vec::new()), |_| Err(error))
            }
            route => Ok(route?.readable_queues()),
        }
    }

    /// The first messages at or behind an offset. Empty at the end of the queue.
    ///
    /// # Errors
    /// A request failed.
    pub async fn read(
        &self,
        client: &Client,
        queue: &Queue,
        mut offset: i64,
        maximum_messages: u32,
    ) -> Result<Vec<Record>, RequestError> {
        loop {
            let request = PullRequest { offset, maximum_messages, wait: Duration::ZERO };
            match client.pull(queue, &request).await.map_err(|error| RequestError::of(&self.end, &error))? {
                Pull::Found { records, .. } => return Ok(records),
                other if other.bounds().0 > offset => offset = other.bounds().0,
                Pull::RetryNow { next_offset, .. } if next_offset > offset => offset = next_offset,
                Pull::RetryNow { maximum_offset, .. } if maximum_offset > offset => {
                    let why = format!("broker {} returns no dead letters now: try again", queue.broker);
                    return Err(RequestError::new(ErrorCode::Busy, why));
                }
                _ => return Ok(Vec::new()),
            }
        }
    }
}

/// True if a dead letter that names a target is of this one, and was neither sent again nor discarded.
#[must_use]
pub fn is_open(target: &Reader, letter: &ClosedSpan) -> bool {
    letter.born_until.0 >= target.created_at.0 - CLOCK_MARGIN
        && !target.extensions.closed_letters.spans.iter().any(|closed| closed.covers(letter))
}

/// The first offset of a queue that a stream has not replayed. A queue that ends before it was created again.
#[must_use]
pub fn first_unreplayed(replayed: Option<&i64>, end: i64) -> i64 {
    replayed.copied().filter(|replayed| *replayed <= end).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::queue;
    use causeway_test_support::two_streams::{name, two_streams};

    use super::*;

    #[test]
    fn the_replays_of_a_predecessor_hide_no_dead_letter_in_a_topic_that_began_again() {
        let (mut view, old) = (two_streams(), StreamId(1));
        let topic = Endpoint { instance: name("hohhot"), topic: "failed".to_owned() };
        let stream = view.streams.get_mut(&name("orders")).unwrap();
        stream.replayed_of = Some(topic.clone());
        stream.replayed.insert(queue(0), 1);
        stream.extensions.predecessors.insert(old, [(topic, [(queue(0), 3)].into())].into());
        let stream = &view.streams[&name("orders")];
        let topic = Owner::Stream(stream.id).topics(&view).remove(0);
        let open = |writer| {
            let writer = StreamKey { stream: writer, ..key(&view, stream) };
            let letter = |offset| LetterPlace { writer, queue: queue(0), offset, end: 5 };
            Vec::from_iter((0..5).filter(|offset| topic.is_open_for(&view, stream, &letter(*offset))))
        };
        assert_eq!([open(stream.id), open(old), open(StreamId(2))], [vec![1, 2, 3, 4], vec![3, 4], vec![]]);
    }
}

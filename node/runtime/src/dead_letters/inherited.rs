//! Reads the open dead letters that streams have taken over, so that a refill does not try their messages again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::ids::StreamId;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_replication::overlap::Failed;
use causeway_replication::request_error::RequestError;
use causeway_replication::transform::past::provenance;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::{LetterPlace, LetterTopic, Owner};
use crate::connections::{ClientPool, Purpose};

/// Limits for one topic. A message whose dead letter is not read is tried again, and may get a second one.
const TIMEOUT: Duration = Duration::from_secs(10);
const MAXIMUM_MESSAGES: usize = 100_000;

/// Messages of one pull.
const PAGE: u32 = 32;

type ByWriter = BTreeMap<StreamId, Vec<(LetterPlace, Failed)>>;

/// Reads each topic once, for all streams that share it.
#[derive(Debug, Default)]
pub struct Inherited(Mutex<BTreeMap<LetterTopic, ByWriter>>);

impl Inherited {
    /// The messages whose open dead letters a stream has from its predecessors.
    pub async fn of(&self, pool: &Arc<ClientPool>, view: &State, stream: &Stream) -> Vec<Failed> {
        let (mut all, predecessors) = (Vec::new(), &stream.extensions.predecessors);
        if predecessors.is_empty() {
            return all;
        }
        let mut known = self.0.lock().await;
        for topic in Owner::Stream(stream.id).topics(view) {
            if !known.contains_key(&topic) {
                let mut found = ByWriter::new();
                let ended = timeout(TIMEOUT, Box::pin(read(pool, &topic, &mut found))).await;
                let failure = ended.map_or_else(|late| Some(late.to_string()), |read| read.err().map(|it| it.why));
                if let Some(why) = failure {
                    let (instance, topic) = (&topic.end.instance, &topic.end.topic);
                    tracing::warn!(%instance, %topic, %why, "failed to read dead letters for a refill");
                }
                known.insert(topic.clone(), found);
            }
            let letters = predecessors.keys().filter_map(|writer| known.get(&topic)?.get(writer)).flatten();
            let open = letters.filter(|(letter, _)| topic.is_open_for(view, stream, letter));
            all.extend(open.map(|(_, failed)| failed.clone()));
        }
        all
    }
}

/// What was read is kept if that fails or is cancelled.
async fn read(pool: &Arc<ClientPool>, topic: &LetterTopic, found: &mut ByWriter) -> Result<(), RequestError> {
    let client = pool.connect(&topic.end.instance, Purpose::Target).await?;
    let mut room = MAXIMUM_MESSAGES;
    for queue in topic.queues(&client).await? {
        let (mut next, end) = (0, client.maximum_offset(&queue).await?);
        while next < end && room > 0 {
            let records = topic.read(&client, &queue, next, PAGE).await?;
            next = records.last().map_or(end, |last| last.queue_offset.max(next).saturating_add(1));
            room = room.saturating_sub(records.len());
            for record in &records {
                if let Some((letter, origin)) = LetterPlace::of(&queue, end, record).zip(provenance(record)) {
                    found.entry(letter.writer.stream).or_default().push((letter, Failed::of(&origin, record)));
                }
            }
        }
    }
    Ok(())
}

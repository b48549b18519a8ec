//! `/v1/streams/NAME/failures` and `:replay`: shows and retries messages that could not be copied.

use std::time::Instant;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path, Payload};
use causeway_api::failure::{DeadLetterView, FailureList, ParkedView, ReplayAnswer, ReplayRequest};
use causeway_core::ids::Timestamp;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::QueueId;
use causeway_replication::write::replay::Letter;
use causeway_rocketmq::Queue;
use causeway_runtime::connections::Purpose;
use causeway_runtime::dead_letters::{LetterPlace, LetterTopic, Owner, first_unreplayed};

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_json;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;
use crate::streams;
use crate::streams::copy_plan::{unreachable, within_time};
use crate::streams::messages::{Found, MOST_BYTES, from};
use crate::streams::replays::{client, replay};
use crate::streams::trial::shown;

/// Maximum number of dead letters read per queue and response.
const MOST_OF_A_QUEUE: usize = 1000;

/// Maximum number of dead letters per response.
pub(crate) const MOST_LETTERS: usize = 100;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/streams/{name}/failures", list, Permission::Operator).answer::<FailureList>(),
        Route::post("/v1/streams/{name}:replay", try_again, Permission::Operator)
            .body::<ReplayRequest>()
            .answer::<ReplayAnswer>(),
    ]
}

async fn list(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = who.view(site.context.cluster.view());
    let stream = streams::find(&view, &path)?;
    who.expect_own_events(&site.context.cluster.view(), [&stream.spec.source])?;
    let parked = view.partitions_of(stream.id).flat_map(|(id, partition)| {
        partition.parked.iter().map(|record| ParkedView {
            source: id.source.clone(),
            offset: record.offset,
            reason: record.reason.clone(),
            at: record.at,
        })
    });
    let mut list = FailureList { parked: parked.collect(), dead_letters: Vec::new(), has_more: false };
    let topics = Owner::Stream(stream.id).topics(&site.context.cluster.view());
    let _permit = (!topics.is_empty()).then(|| site.probe_permit()).transpose()?;
    for topic in &topics {
        // Passes the messages of other streams that share the topic.
        let first = |queue: &QueueId| site.context.board.letters.first(topic, &Owner::Stream(stream.id), queue);
        let queues = match within_time(unanswered(&site, stream, topic, first)).await {
            Ok(queues) => queues,
            // An earlier topic that cannot be read must not hide the present one.
            Err(error) if list.dead_letters.is_empty() => return Err(error),
            Err(_) => {
                list.has_more = true;
                break;
            }
        };
        for waiting in queues {
            list.has_more |= waiting.is_cut;
            let letters = waiting.letters(&view, stream, topic);
            list.dead_letters.extend(letters.filter_map(|(found, letter)| Some(shown_letter(found, letter?))));
        }
        list.dead_letters.sort_by_key(|letter| letter.at);
        list.has_more |= list.dead_letters.len() > MOST_LETTERS;
        list.dead_letters.truncate(MOST_LETTERS);
    }
    Ok(json(&list))
}

/// Dead letters of one queue that were not replayed yet.
pub(crate) struct Waiting {
    pub(crate) queue: Queue,
    /// Messages of all streams that share the topic, in queue order.
    found: Vec<Found>,
    /// End of the queue.
    end: i64,
    /// True if the queue contains more.
    pub(crate) is_cut: bool,
}

impl Waiting {
    /// Each message, with its content if it is an open dead letter of a stream.
    pub(crate) fn letters<'w>(
        &'w self,
        view: &State,
        stream: &Stream,
        topic: &LetterTopic,
    ) -> impl Iterator<Item = (&'w Found, Option<Letter<'w>>)> {
        self.found.iter().map(move |found| {
            let place = LetterPlace::of(&self.queue, self.end, &found.record);
            let open = place.filter(|place| topic.is_open_for(view, stream, place));
            (found, open.and_then(|place| Letter::read(&found.record, place.writer)))
        })
    }
}

/// Reads one of the stream's dead-letter topics from the position after the last replay, or from `first` if that is
/// later.
pub(crate) async fn unanswered(
    site: &AppState,
    stream: &Stream,
    topic: &LetterTopic,
    first: impl Fn(&QueueId) -> Option<i64>,
) -> Result<Vec<Waiting>, Error> {
    let client = client(site, (&topic.end.instance).into(), Purpose::Lookup).await?;
    let failed = |error| unreachable(&topic.end.instance, &error);
    let replayed = stream.letter_topics().find(|(known, _)| **known == topic.end).map(|(_, replayed)| replayed);
    let (mut all, queues) = (Vec::new(), topic.queues(&client).await.map_err(failed)?);
    let bytes = MOST_BYTES / queues.len().max(1);
    for queue in queues {
        let (name, end) = (name_of(&queue), client.maximum_offset(&queue).await.map_err(failed)?);
        let next = first_unreplayed(replayed.and_then(|replayed| replayed.get(&name)), end);
        let next = next.max(first_unreplayed(first(&name).as_ref(), end));
        let (found, is_cut) = from(&client, &queue, next, (MOST_OF_A_QUEUE, bytes)).await.map_err(failed)?;
        all.push(Waiting { queue, found, end, is_cut });
    }
    Ok(all)
}

pub(crate) fn name_of(queue: &Queue) -> QueueId {
    QueueId { broker: queue.broker.to_string(), queue: queue.id }
}

fn shown_letter(Found { queue, record }: &Found, letter: Letter<'_>) -> DeadLetterView {
    let message = shown(&letter.message(record));
    let Letter { provenance, reason } = letter;
    DeadLetterView {
        source: QueueId { broker: provenance.broker.into_owned(), queue: provenance.queue },
        offset: provenance.offset,
        reason,
        at: Timestamp(record.store_timestamp),
        letter_queue: name_of(queue),
        letter_offset: record.queue_offset,
        message,
    }
}

async fn try_again(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let asked: ReplayRequest = read_json(&request, payload).await?;
    let _permit = site.probe_permit()?;
    // A replay creates an audit record for each message that it completes.
    site.gate.admit_change(&who, Instant::now())?;
    let mut last_tried = site.replays.try_lock().map_err(|_| Error::Unavailable {
        why: "another replay is under way on this node; ask again when it is done".to_owned(),
        leader: None,
        nothing_done: true,
    })?;
    let view = who.view(site.context.cluster.view());
    let stream = streams::find(&view, &path)?;
    let answer = replay(&site, &who, &view, stream, asked.give_up_failing, &mut last_tried).await?;
    tracing::info!(
        stream = %path, copied = answer.copied, left_out = answer.left_out, failed = answer.failed.len(),
        "messages that could not be copied were tried again"
    );
    Ok(json(&answer))
}

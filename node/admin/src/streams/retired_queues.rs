//! `/v1/streams/NAME:retire-queues`: gives up source queues that have ended, or that will not come back.

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::partition::{RetireQueuesQuery, RetiredQueue, RetiredQueues};
use causeway_core::command::{Command, SeenQueue};
use causeway_core::error_code::ErrorCode;
use causeway_core::outcome::Refusal;
use causeway_core::queue_part::QueuePart;
use causeway_core::run_state::RunState;
use causeway_core::source_queue::QueuePhase;
use causeway_runtime::queue_life::not_copied;
use causeway_runtime::status::survey::{PartitionSurvey, StreamSurvey, survey_one};

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;
use crate::streams;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/streams/{name}:retire-queues", retire, Permission::Operator)
            .query::<RetireQueuesQuery>()
            .answer::<RetiredQueues>(),
    ]
}

async fn retire(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let RetireQueuesQuery { dry_run, queues, force } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let survey = survey_one(&view, &site.context.board, streams::find(&view, &path)?);
    let chosen = chosen(&survey, &parts_of(&queues)?)?;
    let shown = |partition: &&PartitionSurvey<'_>| RetiredQueue {
        source: partition.id.source.clone(),
        uncopied_messages: uncopied(partition),
    };
    let answer = RetiredQueues { dry_run, queues: chosen.iter().map(shown).collect() };
    if dry_run || chosen.is_empty() {
        return Ok(json(&answer));
    }
    let lossy = answer.queues.iter().find(|queue| queue.uncopied_messages != Some(0));
    if let Some(RetiredQueue { source, uncopied_messages }) = lossy.filter(|_| !force) {
        let message =
            format!("source queue {source}: {}; force=true retires it all the same", not_copied(*uncopied_messages));
        return Err(Error::field(ErrorCode::InvalidRequest, "force", message));
    }
    let seen = |partition: &&PartitionSurvey<'_>| SeenQueue {
        partition: partition.id.clone(),
        queue: partition.committed.queue.clone(),
    };
    let queues = chosen.iter().map(seen).collect();
    site.change(&who, Command::RetireQueues { queues }).await?;
    tracing::info!(stream = %path.as_str(), queues = answer.queues.len(), "source queues were retired");
    Ok(json(&answer))
}

fn parts_of(list: &str) -> Result<Vec<QueuePart>, Error> {
    let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
    let parts: Result<Vec<QueuePart>, _> = names.map(str::parse).collect();
    parts.map_err(|error| Error::field(ErrorCode::InvalidRequest, "queues", error.to_string()))
}

/// Selects the partitions of the named queues, or of all queues that have ended. A queue stands for all its lanes.
fn chosen<'a, 'b>(survey: &'b StreamSurvey<'a>, named: &[QueuePart]) -> Result<Vec<&'b PartitionSurvey<'a>>, Error> {
    let mut chosen: Vec<&PartitionSurvey<'a>> = Vec::new();
    if named.is_empty() {
        let has_ended = |part: &&PartitionSurvey<'a>| matches!(part.committed.queue.phase, QueuePhase::Ended(_));
        chosen.extend(survey.partitions.iter().filter(has_ended));
    }
    for QueuePart { broker, queue, lane } in named {
        let of_queue = survey.partitions.iter().filter(|part| {
            let source = &part.id.source;
            source.broker == *broker && source.queue == *queue && (*lane == 0 || source.lane == *lane)
        });
        let before = chosen.len();
        chosen.extend(of_queue);
        if chosen.len() == before {
            return Err(Error::Refused(Refusal::NoSuchPartition(format!("{broker}/{queue}"))));
        }
    }
    chosen.retain(|part| !matches!(part.committed.queue.phase, QueuePhase::Retired(_)));
    // The next check would find it and copy it again.
    let is_copied =
        |part: &&&PartitionSurvey<'a>| matches!(part.condition.state, RunState::Running | RunState::CatchingUp);
    if let Some(part) = chosen.iter().find(is_copied) {
        let message = format!("source queue {} still exists and is copied: take it away first", part.id.source);
        return Err(Error::field(ErrorCode::InvalidRequest, "queues", message));
    }
    Ok(chosen)
}

/// Number of messages that were not copied; none if it is not known.
fn uncopied(partition: &PartitionSurvey<'_>) -> Option<u64> {
    partition.committed.uncopied().or_else(|| partition.figures.as_ref()?.lag_messages())
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;
    use causeway_core::command::QueueChange;
    use causeway_core::ids::Timestamp;
    use causeway_core::source_queue::QueueEnd;
    use serde_json::{Value, json};

    use super::*;
    use crate::server::router_tests::{Ask, run};
    use crate::tests::Fixture;

    /// `orders` with queue 0 ended after 7 messages, none of them copied.
    fn with_an_end() -> Fixture {
        let fixture = Fixture::with_two_streams();
        let view = fixture.cluster.view_now();
        let (id, partition) = view.partitions.iter().next().unwrap();
        let phase = QueuePhase::Ended(QueueEnd { begin: 0, end: 7 });
        let queues = vec![QueueChange { partition: id.clone(), before: partition.queue.clone(), phase }];
        fixture.cluster.apply(Command::NoteQueues { queues });
        fixture
    }

    async fn ask(fixture: &Fixture, query: &str) -> (u16, Value) {
        let path = format!("/v1/streams/orders:retire-queues{query}");
        let (status, _, body) = run(fixture, vec![Ask(Method::POST, &path, None, &[])]).await.remove(0);
        (status.as_u16(), body)
    }

    #[actix_web::test]
    async fn messages_that_were_not_copied_are_given_up_only_if_that_is_said() {
        let fixture = with_an_end();
        let ended = json!([{ "source": { "broker": "broker-a", "queue": 0 }, "uncopied_messages": 7 }]);
        assert_eq!(ask(&fixture, "?dry_run=true").await, (200, json!({ "dry_run": true, "queues": ended })));
        let (status, refused) = ask(&fixture, "").await;
        assert_eq!((status, &refused["error"]["code"]), (400, &json!("CWY-0102")), "{refused:#}");
        let phase = || fixture.cluster.view_now().partitions.values().next().unwrap().queue.phase;
        assert!(matches!(phase(), QueuePhase::Ended(_)), "nothing was changed");
        assert_eq!(ask(&fixture, "?force=true").await, (200, json!({ "dry_run": false, "queues": ended })));
        assert!(matches!(phase(), QueuePhase::Retired(Some(_))));
        assert_eq!(ask(&fixture, "").await, (200, json!({ "dry_run": false, "queues": [] })), "nothing is left");
    }

    #[actix_web::test]
    async fn a_queue_that_is_copied_is_not_retired() {
        let fixture = with_an_end();
        let view = fixture.cluster.view_now();
        let (id, partition) = view.partitions.iter().nth(1).unwrap();
        let gauge = fixture.context().board.partition(id, partition.epoch, Timestamp(1));
        gauge.set_condition(RunState::Running, None, None, Timestamp(1));
        let (status, refused) = ask(&fixture, "?force=true&queues=broker-a/1").await;
        assert_eq!((status, &refused["error"]["code"]), (400, &json!("CWY-0102")), "{refused:#}");
        assert_eq!(ask(&fixture, "?queues=broker-z/1").await.0, 404);
        gauge.set_condition(RunState::Blocked, None, None, Timestamp(2));
        assert_eq!(ask(&fixture, "?force=true&queues=broker-a/1").await.0, 200, "its broker may be gone for good");
    }
}

//! `/v1/links/NAME/divergence`: messages that exist only at the instance that a failover replaced.
//!
//! The link's streams from this instance remain paused until a user decides. After their checkpoints, the queues
//! contain messages that were produced there and never copied, mixed with copies that arrived from the other instance
//! after the recovery.

use std::time::Duration;

use actix_web::web::{Data, Path};
use actix_web::{HttpRequest, web};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::link::{Divergence, DivergentQueue};
use causeway_core::command::{Command, OffsetRange};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_core::link::Link;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::provenance::{PROPERTY, Provenance};
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream};
use causeway_dr::links::client_and_masters;
use causeway_dr::links::liveness::answering_brokers;
use causeway_dr::links::scope::topics_at;
use causeway_dr::text::counted;
use causeway_dr::topics::primary::open_transactions;
use causeway_replication::rocketmq::queue_of;
use causeway_replication::transform::passed::LoopTarget;
use causeway_rocketmq::Client;
use causeway_rocketmq::wire::record::Record;
use futures::StreamExt as _;
use tokio::time::{sleep, timeout};

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::routing;
use crate::instances;
use crate::instances::clusters::with_cluster;
use crate::links::find;
use crate::state::{AdminContext, AppState};
use crate::streams::copy_plan::{connect, unreachable, within_time};
use crate::streams::messages::{MOST_BYTES, from};

/// Maximum number of messages per queue read in one request.
const MOST_OF_A_QUEUE: usize = 10_000;

/// Number of queues read concurrently.
const CONCURRENCY: usize = 8;

/// Timeout and poll interval of [`wait_for_comparison`].
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(30);
const COMPARISON_POLL: Duration = Duration::from_millis(200);

pub(crate) fn routes(config: &mut web::ServiceConfig) {
    let divergence = "/v1/links/{name:[^/:]+}/divergence";
    config
        .service(routing::resource(divergence).route(web::get().to(show)))
        .service(routing::resource(&format!("{divergence}:drop")).route(web::post().to(drop_all)))
        .service(routing::resource(&format!("{divergence}:copy")).route(web::post().to(copy_all)));
}

async fn show(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    wait_for_comparison(&site.context, &who, &path).await?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    let _permit = site.probe_permit()?;
    let (found, has_more) = within_time(look(&site.context, &view, link)).await?;
    let queues = found.into_iter().map(|(_, queue)| queue).filter(|queue| queue.messages > 0).collect();
    let open = async {
        let (client, masters) = client_and_masters(&site.context.instances, link.standby()).await?;
        let answers =
            view.brokers_of_link(link, link.standby()).into_iter().all(|broker| masters.contains(&broker.into()));
        Ok(open_transactions(&client, &masters, &topics_at(&view, link, link.standby())).await.filter(|_| answers))
    };
    let open_transactions =
        if link.both_ways_since.is_some() { within_time(open).await.ok().flatten() } else { Some(0) };
    Ok(json(&Divergence { instance: link.standby().clone(), queues, has_more, open_transactions }))
}

async fn drop_all(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    decide(&site, &who, &request, &path, true).await
}

async fn copy_all(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    decide(&site, &who, &request, &path, false).await
}

/// Skips or copies the waiting messages, and resumes the streams after them.
async fn decide(site: &AppState, who: &Identity, request: &HttpRequest, name: &str, drops: bool) -> Answer {
    let ChangeQuery { dry_run } = read_query(request)?;
    wait_for_comparison(&site.context, who, name).await?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, name)?;
    let _permit = site.probe_permit()?;
    // Reads the messages again, so that the decision covers only what a user can see.
    let (found, has_more) = within_time(look(&site.context, &view, link)).await?;
    let (standby, messages) =
        (link.standby(), counted(found.iter().map(|(_, queue)| queue.messages).sum::<usize>(), "message"));
    let is_decided = !(drops && has_more);
    let more = if has_more { " and more" } else { "" };
    let first = match (drops, dry_run) {
        (true, true) => format!("it would skip {messages} of {standby}, where they stay"),
        (true, false) => format!("skipped for good: {messages} of {standby}, where they stay"),
        (false, true) => format!("it would copy {messages}{more} of {standby}"),
        (false, false) => format!("copied now: {messages}{more} of {standby}"),
    };
    let then = if is_decided { copies_on(link, dry_run) } else { "there is more behind that: ask again".to_owned() };
    let dropped = found.into_iter().filter(|_| drops);
    let stretches: Vec<OffsetRange> =
        dropped.map(|(partition, DivergentQueue { from, to, .. })| OffsetRange { partition, from, to }).collect();
    if !dry_run && (is_decided && link.undecided || !stretches.is_empty()) {
        let (link, of) = (link.spec.name.clone(), standby.clone());
        site.change(who, Command::SkipUncopied { link: link.clone(), of, stretches, is_decided }).await?;
        tracing::info!(%link, messages, left_out = drops, "it is decided what becomes of messages of a lost instance");
    }
    Ok(json(&ChangePlan { dry_run, effects: vec![first, then] }))
}

/// A standby that returns without its last messages is compared just when operators and their scripts ask about it.
async fn wait_for_comparison(context: &AdminContext, who: &Identity, name: &str) -> Result<(), Error> {
    let view = who.view(context.cluster.view());
    let link = find(&view, name)?;
    let is_comparing = |view: &State| {
        view.link_by_id(link.id)
            .is_some_and(|link| link.undecided && link.desired == DesiredState::Running && view.is_comparing(link))
    };
    if is_comparing(&view) && answering_brokers(&context.instances, &view, link.standby()).await.is_ok() {
        let compared = async {
            while is_comparing(&context.cluster.view()) {
                sleep(COMPARISON_POLL).await;
            }
        };
        // `look` refuses a comparison that goes on.
        let _timed_out = timeout(COMPARISON_TIMEOUT, compared).await;
    }
    Ok(())
}

fn copies_on(link: &Link, dry_run: bool) -> String {
    let (would, standby) = (if dry_run { "would be" } else { "is" }, link.standby());
    format!("what is produced at {standby} from now on {would} copied")
}

/// Finds all waiting messages by partition. Also returns whether there are more. A queue can have none in the section
/// that was read, but more after it. Queues whose brokers do not respond count as having more.
async fn look(
    context: &AdminContext,
    view: &State,
    link: &Link,
) -> Result<(Vec<(PartitionId, DivergentQueue)>, bool), Error> {
    if !link.undecided {
        return Ok((Vec::new(), false));
    }
    let standby = link.standby();
    if view.is_comparing(link) {
        let message = format!(
            "what only {standby} has is not known until it answers and its topics are compared: ask again then"
        );
        return Err(Error::Node { code: ErrorCode::Busy, message });
    }
    let client = connect(context, with_cluster(instances::find(view, standby.as_str())?)).await?;
    let primary = instances::find(view, link.primary.as_str())?.identity;
    let paused = view.selected_streams_from(link, standby).filter(|stream| stream.desired == DesiredState::Paused);
    let partitions: Vec<(&Stream, &PartitionId, &Partition)> = paused
        .flat_map(|stream| view.partitions_of(stream.id).map(move |(id, partition)| (stream, id, partition)))
        .collect();
    let bytes = MOST_BYTES / partitions.len().clamp(1, CONCURRENCY);
    let asked = futures::stream::iter(partitions).map(|part| of_queue(&client, part, primary, bytes));
    let answers: Vec<Result<_, _>> = asked.buffered(CONCURRENCY).collect().await;
    client.close().await;
    let count = answers.len();
    let (found, mut failures): (Vec<_>, Vec<_>) = answers.into_iter().partition(Result::is_ok);
    if failures.len() == count
        && let Some(Err(error)) = failures.pop()
    {
        return Err(unreachable(standby, &error));
    }
    let found: Vec<_> = found.into_iter().flatten().collect();
    let has_more = !failures.is_empty() || found.iter().any(|(_, is_cut)| *is_cut);
    Ok((found.into_iter().filter_map(|(queue, _)| queue).collect(), has_more))
}

async fn of_queue(
    client: &Client,
    (stream, id, partition): (&Stream, &PartitionId, &Partition),
    primary: InstanceIdentity,
    bytes: usize,
) -> Result<(Option<(PartitionId, DivergentQueue)>, bool), causeway_rocketmq::Error> {
    let Some(checkpoint) = &partition.checkpoint else { return Ok((None, false)) };
    let source = partition.source(id).queue_id();
    let queue = queue_of(&stream.spec.source.topic, &source);
    let next = checkpoint.source_next;
    let (found, is_cut) = from(client, &queue, next, (MOST_OF_A_QUEUE, bytes)).await?;
    let primary = LoopTarget::new(primary, &stream.spec.target.topic);
    let is_there = |record: &Record| {
        partition
            .overlap()
            .and_then(|overlap| overlap.holds(record.queue_offset))
            .unwrap_or_else(|| came_from(record, primary))
    };
    let own: Vec<&Record> = found.iter().map(|found| &found.record).filter(|record| !is_there(record)).collect();
    // If there is more after the section that was read, copies from the other instance at its end are skipped as well.
    let seen = found.last().map(|found| &found.record).filter(|_| is_cut);
    let (Some(first), Some(last)) = (own.first().copied().or(seen), seen.or(own.last().copied())) else {
        return Ok((None, is_cut));
    };
    let divergent = DivergentQueue {
        stream: stream.spec.name.clone(),
        queue: source,
        messages: own.len(),
        from: next,
        to: last.queue_offset.saturating_add(1),
        oldest: Timestamp(first.store_timestamp),
        newest: Timestamp(last.store_timestamp),
    };
    Ok((Some((id.clone(), divergent)), is_cut))
}

/// True if a message was copied from this topic.
fn came_from(record: &Record, topic: LoopTarget) -> bool {
    let provenance = record.property(PROPERTY).and_then(|property| Provenance::parse(property).ok());
    provenance.is_some_and(|provenance| topic.is_passed(record, &provenance))
}

//! Compares copies with their sources on request: the last messages of a stream at once, or everything in a partition,
//! step by step. The result can be recorded in the audit trail.
//!
//! No state is kept between requests: the cursor contains everything.

use std::fmt;
use std::time::Instant;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path, Payload};
use causeway_api::change::ChangePlan;
use causeway_api::verification::{
    PartitionVerification, Verification, VerificationNote, VerificationPart, VerifyNextQuery, VerifyQuery,
};
use causeway_core::error_code::ErrorCode;
use causeway_core::findings::Findings;
use causeway_core::ids::Incarnation;
use causeway_core::name::Name;
use causeway_core::partition::{Partition, PartitionId};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_replication::verify::compare::{Mark, verify};
use causeway_runtime::losses::Losses;
use causeway_runtime::verification::pair::Pair;
use futures::{StreamExt as _, TryStreamExt as _};

use crate::audit_record::record_by;
use crate::http::answer::{Answer, Error, json};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;
use crate::streams::copy_plan::within_time;
use crate::streams::{self, partitions};

/// Maximum number of messages per queue compared in one request.
const MOST_MESSAGES: u32 = 10_000;

/// Number of queues compared concurrently.
const CONCURRENCY: usize = 8;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/streams/{name}:verify", last, Permission::Operator)
            .query::<VerifyQuery>()
            .answer::<Verification>(),
        Route::post("/v1/streams/{name}:verified", note_stream, Permission::Operator)
            .body::<VerificationNote>()
            .answer::<ChangePlan>(),
        Route::post("/v1/streams/{name}/partitions/{broker:[^/]+}/{queue:[0-9.]+}:verify", next, Permission::Operator)
            .query::<VerifyNextQuery>()
            .answer::<VerificationPart>(),
    ]
}

fn expect_messages(messages: u32) -> Result<(), Error> {
    if (1..=MOST_MESSAGES).contains(&messages) {
        return Ok(());
    }
    Err(Error::field(ErrorCode::InvalidRequest, "messages", format!("it is 1 to {MOST_MESSAGES}")))
}

async fn last(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let VerifyQuery { messages } = read_query(&request)?;
    expect_messages(messages)?;
    let view = who.view(site.context.cluster.view());
    let stream = streams::find(&view, &path)?;
    let _permit = site.probe_permit()?;
    within_time(expect_filled(&site, &view, stream)).await?;
    // A queue that has ended cannot be read.
    let current = view.partitions_of(stream.id).filter(|(_, partition)| !partition.queue.phase.is_over());
    let compared = futures::stream::iter(current).map(|(id, _)| last_of(&site, &view, id, messages));
    let partitions: Vec<_> = within_time(compared.buffered(CONCURRENCY).try_collect()).await?;
    Ok(json(&Verification { is_sound: partitions.iter().all(|found| found.findings.is_sound()), partitions }))
}

/// Fails if the target of a link lacks messages that the stream has left out or not reached. Its copies would not show
/// that.
async fn expect_filled(site: &AppState, view: &State, stream: &Stream) -> Result<(), Error> {
    let Some(link) = view.link_of_stream(stream) else { return Ok(()) };
    let at = &stream.spec.target.instance;
    if !link.may_fill(at) {
        return Ok(());
    }
    if stream.comparing_since().is_some() || view.partitions_of(stream.id).any(|(_, partition)| partition.lacking() > 0)
    {
        let message = format!(
            "{at} is still being filled, and lacks messages of topic {}: ask again later",
            stream.spec.target.topic
        );
        return Err(Error::Node { code: ErrorCode::Busy, message });
    }
    let pair = Vec::from_iter([stream].into_iter().chain(view.opposite_of(stream)));
    Ok(Losses::find(&site.context.instances, view, &pair, at).await?.expect_none(at)?)
}

async fn last_of(
    site: &AppState,
    view: &State,
    id: &PartitionId,
    messages: u32,
) -> Result<PartitionVerification, Error> {
    let findings = match Pair::connect(&site.context.instances, view, id).await? {
        Some(pair) => verify(&pair.digests, &pair.target, &pair.subject(), messages.into()).await?,
        None => Findings::default(),
    };
    Ok(PartitionVerification { source: id.source.clone(), findings })
}

async fn next(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<(String, String, String)>,
) -> Answer {
    let VerifyNextQuery { messages, cursor } = read_query(&request)?;
    expect_messages(messages)?;
    let cursor = cursor.as_deref().map(Cursor::read).transpose()?;
    let view = who.view(site.context.cluster.view());
    let (id, partition) = partitions::find(&view, &path)?;
    if cursor.is_some_and(|cursor| cursor.lives.0 != partition.source_incarnation) {
        let message = "the source queue began another life since: begin anew, without a cursor";
        return Err(Error::field(ErrorCode::InvalidRequest, "cursor", message));
    }
    let _permit = site.probe_permit()?;
    let is_first = cursor.is_none() && view.partitions_of(id.stream).next().is_some_and(|(first, _)| *first == id);
    if let Some(stream) = view.stream_by_id(id.stream).filter(|_| is_first) {
        within_time(expect_filled(&site, &view, stream)).await?;
    }
    Ok(json(&within_time(part(&site, &view, &id, partition, cursor, messages.into())).await?))
}

/// Compares the next section of a partition.
async fn part(
    site: &AppState,
    view: &State,
    id: &PartitionId,
    partition: &Partition,
    cursor: Option<Cursor>,
    messages: i64,
) -> Result<VerificationPart, Error> {
    let lives = (partition.source_incarnation, partition.target_incarnation);
    let nothing =
        |end| VerificationPart { findings: Findings { from: end, to: end, ..Findings::default() }, end, next: None };
    // A queue that has ended cannot be read.
    if partition.queue.phase.is_over() {
        return Ok(nothing(0));
    }
    let Some(pair) = Pair::connect(&site.context.instances, view, id).await? else { return Ok(nothing(0)) };
    let subject = pair.subject();
    // The end moves back if the target lost copies in the meantime, possibly including compared ones.
    let end = cursor.map_or(subject.end(), |cursor| cursor.end.min(subject.end()));
    let from = cursor.map_or(0, |cursor| cursor.at.source);
    let mut at = cursor.filter(|cursor| cursor.lives == lives).map(|cursor| cursor.at);
    loop {
        let begins = match at.take() {
            None => subject.begin(&pair.digests, &pair.target, from).await?,
            known => known,
        };
        let Some(begins) = begins else { return Ok(nothing(end)) };
        // None if the messages expired in the meantime. Then the position is determined again.
        if let Some(step) = subject.step((&pair.digests, &pair.target), begins, end, messages).await? {
            let next = (!step.is_last).then(|| Cursor { at: step.next, end, lives }.to_string());
            return Ok(VerificationPart { findings: step.findings, end, next });
        }
    }
}

/// Position of a complete comparison: both offsets, its end, and the incarnations of both queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cursor {
    at: Mark,
    end: i64,
    lives: (Incarnation, Incarnation),
}

impl fmt::Display for Cursor {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { at: Mark { source, target }, end, lives } = self;
        write!(out, "{source}.{target}.{end}.{}.{}", lives.0, lives.1)
    }
}

impl Cursor {
    fn read(text: &str) -> Result<Self, Error> {
        let mut parts = text.split('.');
        let mut offset = || parts.next()?.parse::<i64>().ok().filter(|offset| *offset >= 0);
        let offsets = (offset(), offset(), offset());
        let mut life = || parts.next()?.parse().ok().map(Incarnation);
        let lives = (life(), life());
        match (offsets, lives, parts.next()) {
            ((Some(source), Some(target), Some(end)), (Some(of_source), Some(of_target)), None) => {
                Ok(Self { at: Mark { source, target }, end, lives: (of_source, of_target) })
            }
            _ => Err(Error::field(ErrorCode::InvalidRequest, "cursor", "it is `next` of an earlier answer")),
        }
    }
}

async fn note_stream(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let name = streams::find(&who.view(site.context.cluster.view()), &path)?.spec.name.clone();
    write_down(&site, &who, ("stream.verify", &name), (&request, payload)).await
}

/// Records the result of a comparison in the audit trail.
pub(crate) async fn write_down(
    site: &AppState,
    who: &Identity,
    (action, subject): (&str, &Name),
    (request, payload): (&HttpRequest, Payload),
) -> Answer {
    let VerificationNote { compared, differences, report: digits } = read_json(request, payload).await?;
    if hex::decode_to_slice(&digits, &mut [0; 32]).is_err() {
        let message = "it is the SHA-256 of the report, 64 hexadecimal digits";
        return Err(Error::field(ErrorCode::InvalidRequest, "report", message));
    }
    site.gate.admit_change(who, Instant::now())?;
    let found =
        serde_json::json!({ "compared": compared, "differences": differences, "report": digits.to_lowercase() });
    site.note(who, record_by(who, (action, subject), (&serde_json::Value::Null, &found))).await?;
    let effects = vec!["what was found is in the audit trail".to_owned()];
    Ok(json(&ChangePlan { dry_run: false, effects }))
}

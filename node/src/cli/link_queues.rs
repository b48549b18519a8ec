//! `causeway link retire-queues`: gives up source queues that have ended, or that will not come back, in all streams of
//! a link.
//!
//! Each stream is changed by requests of its own. If one of them is rejected, the others are still tried. Only a node
//! that does not respond ends the command, which can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::Duration;

use causeway_api::link::LinkView;
use causeway_api::partition::{RetiredQueue, RetiredQueues};
use causeway_api::{PartitionView, StreamView};
use causeway_core::error_code::ErrorCode;
use causeway_core::format::counted;
use causeway_core::name::Name;
use causeway_core::queue_part::QueuePart;
use causeway_core::topic::QueueId;
use causeway_runtime::queue_life::not_copied;
use serde_json::{Value, json};

use crate::cli::Session;
use crate::cli::apply::confirmed;
use crate::cli::args::Format;
use crate::cli::args::link::RetireLinkQueuesArguments;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::link::{path, streams};
use crate::cli::retired_queues::request;
use crate::cli::stream_text::{effects, query};
use crate::cli::table::{Cell, Column, Table, Tone};

/// Maximum number of queues that a request names.
const MOST_QUEUES: usize = 500;

/// Number of retries of a request beyond the node's rate limit, and the interval between them.
const ATTEMPTS: u32 = 10;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A stream with the queues to ask for; none for all that have ended.
struct Chosen {
    stream: Name,
    queues: Vec<QueuePart>,
}

/// Results by stream.
#[derive(Default)]
struct Results {
    /// Queues that were retired, or would be.
    done: Vec<(Name, RetiredQueues)>,
    failed: Vec<(Name, Failure)>,
    /// Number of streams that were not tried.
    left: usize,
}

/// Shows the queues, asks if messages of them were not copied, and retires exactly these. After everything was tried,
/// returns the exit code of the first failure.
///
/// # Errors
/// [`Failure`] if nothing was tried.
pub fn execute(session: &mut Session, arguments: &RetireLinkQueuesArguments) -> Result<Exit, Failure> {
    let RetireLinkQueuesArguments { name, yes, change, .. } = arguments;
    let chosen = match chosen(session, arguments) {
        Err(failure) if failure.has(ErrorCode::NoSuchPartition) || failure.has(ErrorCode::NoSuchInstance) => {
            if !names_standby(session, arguments)? {
                return Err(failure);
            }
            let answer =
                session.api.post(&format!("{}:refill{}", path(name), query(change.dry_run)), None::<&Value>)?;
            return effects(session, &answer);
        }
        chosen => chosen?,
    };
    let plan = plan(session, chosen)?;
    if session.format != Format::Json && !plan.done.is_empty() {
        session.screen.table(&table(&plan.done));
    }
    if plan.done.is_empty() || change.dry_run {
        return Ok(report(session, name, &plan, change.dry_run));
    }
    if plan.done.iter().any(|(_, found)| is_lossy(found)) {
        if session.format == Format::Json {
            let lines = table(&plan.done).lines(session.screen.width, false);
            lines.iter().for_each(|line| session.screen.remark(line));
        }
        if !confirmed(session, *yes, &format!("retire {} of {name} anyway?", count(&plan.done)))? {
            return Ok(Exit::Failed);
        }
    }
    let results = retire(session, plan);
    Ok(report(session, name, &results, false))
}

/// Selects the streams. Named queues are looked up first, because a stream rejects those that it does not have.
fn chosen(session: &Session, arguments: &RetireLinkQueuesArguments) -> Result<Vec<Chosen>, Failure> {
    let RetireLinkQueuesArguments { name, brokers, queues, from, .. } = arguments;
    session.api.get(&path(name))?;
    let mut streams = streams(session, name)?;
    if let Some(from) = from {
        streams.retain(|stream| stream.source.instance == *from);
        if streams.is_empty() {
            let message = format!("no stream of link {name} copies from {from}");
            return Err(Failure::new(ErrorCode::NoSuchInstance, message).advise(format!("causeway link show {name}")));
        }
    }
    if brokers.is_empty() && queues.is_empty() {
        return Ok(streams.into_iter().map(|stream| Chosen { stream: stream.name, queues: Vec::new() }).collect());
    }
    let is_named = |part: &QueuePart| brokers.contains(&part.broker) || queues.iter().any(|queue| covers(queue, part));
    let (mut chosen, mut instances) = (Vec::new(), BTreeSet::new());
    for StreamView { name: stream, source, .. } in streams {
        let queues = Vec::from_iter(partitions(session, &stream)?.into_iter().map(|part| part.source).filter(is_named));
        if !queues.is_empty() {
            instances.insert(source.instance);
            chosen.push(Chosen { stream, queues });
        }
    }
    let parts = || chosen.iter().flat_map(|chosen| chosen.queues.iter());
    let broker = brokers.iter().find(|broker| !parts().any(|part| part.broker == **broker));
    let queue = queues.iter().find(|queue| !parts().any(|part| covers(queue, part)));
    if let Some(missing) = broker.cloned().or_else(|| queue.map(ToString::to_string)) {
        let message = format!("no stream of link {name} copies from {missing}");
        return Err(Failure::new(ErrorCode::NoSuchPartition, message).advise("causeway partition list STREAM"));
    }
    if instances.len() > 1 {
        let instances: Vec<String> = instances.into_iter().collect();
        let message = format!("{} have brokers of this name: say which with --from INSTANCE", instances.join(" and "));
        return Err(Failure::usage(message));
    }
    Ok(chosen)
}

/// True if all named brokers take copies at the standby. Before the first move, nothing is copied from them, and the
/// remaining brokers only need their messages.
fn names_standby(session: &Session, arguments: &RetireLinkQueuesArguments) -> Result<bool, Failure> {
    let RetireLinkQueuesArguments { name, brokers, queues, from, .. } = arguments;
    if !queues.is_empty() {
        return Ok(false);
    }
    let link: LinkView = session.api.read(&session.api.get(&path(name))?)?;
    let mut unseen = BTreeSet::from_iter(brokers);
    let is_asked = |at: &String| at != link.primary.as_str() && from.as_ref().is_none_or(|from| from == at);
    for stream in streams(session, name)?.iter().filter(|stream| is_asked(&stream.target.instance)) {
        for PartitionView { target, .. } in partitions(session, &stream.name)? {
            if unseen.remove(&target.broker) && unseen.is_empty() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Empty if the stream was deleted since it was listed.
fn partitions(session: &Session, stream: &Name) -> Result<Vec<PartitionView>, Failure> {
    let path = format!("/v1/streams/{}/partitions", segment(stream.as_str()));
    match patiently(|| session.api.list(&path)) {
        Err(failure) if failure.has(ErrorCode::NoSuchStream) => Ok(Vec::new()),
        items => items?.iter().map(|item| session.api.read(item)).collect(),
    }
}

/// True if a typed queue means this one. A queue stands for all its lanes.
fn covers(typed: &QueuePart, part: &QueuePart) -> bool {
    typed.broker == part.broker && typed.queue == part.queue && (typed.lane == 0 || typed.lane == part.lane)
}

/// Asks each stream what would be retired.
fn plan(session: &Session, chosen: Vec<Chosen>) -> Result<Results, Failure> {
    let mut plan = Results::default();
    for Chosen { stream, queues } in chosen {
        match ask(session, &stream, &queues, "dry_run=true") {
            Ok(found) if found.queues.is_empty() => {}
            Ok(found) => plan.done.push((stream, found)),
            // A link replaces its streams by itself, also seconds after a queue was retired.
            Err(failure) if failure.has(ErrorCode::NoSuchStream) => {}
            Err(failure) if is_away(&failure) => return Err(failure),
            Err(failure) => plan.failed.push((stream, failure)),
        }
    }
    // Messages that were not copied are shown last, next to the question.
    plan.done.sort_by_key(|(_, found)| is_lossy(found));
    Ok(plan)
}

fn retire(session: &Session, plan: Results) -> Results {
    let mut results = Results { failed: plan.failed, left: plan.done.len(), done: Vec::new() };
    for (stream, found) in plan.done {
        results.left = results.left.saturating_sub(1);
        let option = format!("force={}", is_lossy(&found));
        let queues: Vec<QueuePart> = found.queues.into_iter().map(|queue| queue.source).collect();
        match ask(session, &stream, &queues, &option) {
            Ok(retired) => results.done.push((stream, retired)),
            Err(failure) => {
                let is_last = is_away(&failure);
                results.failed.push((stream, failure));
                if is_last {
                    break;
                }
            }
        }
    }
    results
}

fn ask(session: &Session, stream: &Name, queues: &[QueuePart], option: &str) -> Result<RetiredQueues, Failure> {
    let requests = if queues.is_empty() { vec![queues] } else { queues.chunks(MOST_QUEUES).collect() };
    let mut all = RetiredQueues { dry_run: false, queues: Vec::new() };
    for part in requests {
        let path = request(stream.as_str(), part, option);
        let answer = patiently(|| session.api.post(&path, None::<&Value>))?;
        let found: RetiredQueues = session.api.read(&answer)?;
        all.dry_run = found.dry_run;
        all.queues.extend(found.queues);
    }
    Ok(all)
}

/// Repeats a request beyond the node's rate limit: a link may have thousands of streams.
fn patiently<T>(ask: impl Fn() -> Result<T, Failure>) -> Result<T, Failure> {
    for _ in 0..ATTEMPTS {
        match ask() {
            Err(failure) if failure.has(ErrorCode::TooManyRequests) => sleep(RETRY_INTERVAL),
            answer => return answer,
        }
    }
    ask()
}

fn is_away(failure: &Failure) -> bool {
    matches!(failure.exit, Exit::Unavailable | Exit::TimedOut)
}

fn is_lossy(found: &RetiredQueues) -> bool {
    found.queues.iter().any(|queue| queue.uncopied_messages != Some(0))
}

/// Number of messages of a stream that were not copied; none if it is not known.
fn uncopied(found: &RetiredQueues) -> Option<u64> {
    let mut queues: BTreeMap<QueueId, u64> = BTreeMap::new();
    for RetiredQueue { source, uncopied_messages } in &found.queues {
        // The lanes of a queue have the same messages.
        let left = queues.entry(source.queue_id()).or_default();
        *left = (*uncopied_messages)?.max(*left);
    }
    Some(queues.into_values().fold(0, u64::saturating_add))
}

fn count(found: &[(Name, RetiredQueues)]) -> String {
    let queues = found.iter().map(|(_, found)| found.queues.len()).fold(0, usize::saturating_add);
    counted(u64::try_from(queues).unwrap_or(u64::MAX), "source queue")
}

fn table(planned: &[(Name, RetiredQueues)]) -> Table {
    let mut table =
        Table::new(vec![Column::left("STREAM"), Column::left("SOURCE QUEUES"), Column::left("MESSAGES").wrapped()]);
    for (stream, found) in planned {
        let queues: Vec<String> = found.queues.iter().map(|queue| queue.source.to_string()).collect();
        let tone = if is_lossy(found) { Tone::Bad } else { Tone::Plain };
        let messages = Cell::toned(not_copied(uncopied(found)), tone);
        table.row(vec![stream.to_string().into(), queues.join(", ").into(), messages]);
    }
    table
}

fn report(session: &mut Session, name: &str, results: &Results, is_dry_run: bool) -> Exit {
    let Results { done, failed, left } = results;
    let exit = failed.first().map_or(Exit::Done, |(_, failure)| failure.exit);
    if session.format == Format::Json {
        let done = done.iter().map(|(stream, found)| with_stream(stream, json!(found)));
        let failed = failed.iter().map(|(stream, failure)| with_stream(stream, failure.to_json()));
        let items: Vec<Value> = done.chain(failed).collect();
        session.screen.json(&json!({ "items": items, "next": Value::Null }));
        return exit;
    }
    for (stream, failure) in failed {
        session.screen.line(format!("{stream}: not retired: {failure}"));
    }
    session.screen.line(if done.is_empty() && failed.is_empty() {
        format!("no source queue of {name} has ended")
    } else if is_dry_run {
        "nothing was changed (--dry-run)".to_owned()
    } else {
        format!("{} of {name} retired", count(done))
    });
    if exit != Exit::Done {
        let tried = done.len().saturating_add(failed.len());
        session.screen.remark(format!("{} of {tried} streams failed; {left} were not tried", failed.len()));
    }
    exit
}

/// Adds the stream to an item of the JSON output.
fn with_stream(stream: &Name, mut item: Value) -> Value {
    if let Value::Object(fields) = &mut item {
        fields.insert("stream".to_owned(), json!(stream));
    }
    item
}

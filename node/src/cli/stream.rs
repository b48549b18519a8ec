//! `causeway stream ...`

use std::thread;
use std::time::{Duration, Instant};

use causeway_api::{
    ConditionView, CreateStream, Finding, PartitionView, StreamPlan, StreamStatus, StreamView, Verdict,
};
use causeway_core::format::time;
use causeway_core::ids::StreamId;
use causeway_core::run_state::RunState;
use causeway_replication::clock;
use serde_json::{Value, json};

use crate::cli::Session;
use crate::cli::args::stream::{CreateStreamArguments, StreamCommand, UpdateStreamArguments};
use crate::cli::args::{Change, Format, Wait};
use crate::cli::exit::{Exit, Failure, known, read};
use crate::cli::http::segment;
use crate::cli::parse::start_text;
use crate::cli::stream_text::{catch_up, catch_up_details, details, effects, plan, query, shown};
use crate::cli::table::{Cell, Column, Table};
use crate::cli::wait::{Goal, is_permanent, wait};
use crate::cli::{failures, history, partition, preview, resolve, retired_queues, verify, verify_whole};

/// Time within which a node usually checks the topics of a new stream.
const FIRST_CHECK: Duration = Duration::from_secs(2);

/// Maximum number of partitions with a fault that are shown with a stream.
const MAXIMUM_SHOWN: usize = 20;

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: StreamCommand) -> Result<Exit, Failure> {
    match command {
        StreamCommand::Create(arguments) => create(session, *arguments),
        StreamCommand::Update(arguments) => update(session, *arguments),
        StreamCommand::List { labels } => list(session, &labels),
        StreamCommand::Show { name } => show(session, &name),
        StreamCommand::RuleHistory { name } => history::show(session, &name),
        StreamCommand::Preview(arguments) => preview::show(session, *arguments),
        StreamCommand::Verify { name, full: true, whole, .. } => verify_whole::stream(session, &name, &whole),
        StreamCommand::Verify { name, messages, .. } => verify::execute(session, &name, messages),
        StreamCommand::DeadLetters { name } => failures::show(session, &name),
        StreamCommand::Replay { name, give_up_failing } => failures::replay(session, &name, give_up_failing),
        StreamCommand::RetireQueues(arguments) => retired_queues::execute(session, &arguments),
        StreamCommand::Pause { name, change, wait } => set(session, &name, "pause", change, wait, Goal::Paused),
        StreamCommand::Resume { name, change, wait } => set(session, &name, "resume", change, wait, Goal::CaughtUp),
        StreamCommand::Delete { name, change, wait: waiting } => delete(session, &name, change, waiting),
        StreamCommand::Resolve(arguments) => resolve::execute(session, &arguments),
    }
}

fn create(session: &mut Session, arguments: CreateStreamArguments) -> Result<Exit, Failure> {
    let CreateStreamArguments { name, from, to, start, mapping, options, change, wait: waiting } = arguments;
    let mut body = CreateStream::between(&name, from, to);
    body.source.start = start.position;
    body.target.mapping = mapping;
    options.put_into(&mut body)?;
    let answer = session.api.post(&format!("/v1/streams{}", query(change.dry_run)), Some(&body));
    let answer = answer.map_err(|failure| start.named_in("source.start", failure))?;
    let refused = refusal(&answer);
    if session.format == Format::Json && !waiting.wait {
        session.screen.json(&answer);
        return Ok(refused.map_or(Exit::Done, |failure| failure.exit));
    }
    if change.dry_run {
        return refused.map_or_else(|| show_plan(session, &answer), Err);
    }
    if waiting.wait {
        return wait(session, &name, Goal::CaughtUp, waiting.timeout_seconds);
    }
    match obstacle(session, &name) {
        Some(condition) => {
            let why = condition.why.unwrap_or_default();
            session.screen.line(format!("stream {name} is created, but cannot start yet: {why}"));
            session.screen.line("  it starts by itself when the cause is gone");
            condition.code.iter().for_each(|code| session.screen.line(format!("  {}", read(code))));
        }
        None => session.screen.line(format!("stream {name} is created and starts now")),
    }
    session.screen.line("  see it: causeway status --watch");
    Ok(Exit::Done)
}

/// Reason why a new stream does not start, for example a missing topic. Waits a moment for the first check of its
/// topics.
fn obstacle(session: &Session, name: &str) -> Option<ConditionView> {
    let deadline = Instant::now() + FIRST_CHECK;
    loop {
        let answer = session.api.get(&format!("/v1/streams/{}:status", segment(name))).ok()?;
        let StreamStatus { condition, .. } = session.api.read(&answer).ok()?;
        if condition.state != RunState::Ready || Instant::now() >= deadline {
            return Some(condition).filter(|condition| condition.state == RunState::Blocked);
        }
        thread::sleep(FIRST_CHECK / 20);
    }
}

fn update(session: &mut Session, arguments: UpdateStreamArguments) -> Result<Exit, Failure> {
    let UpdateStreamArguments { name, options, change } = arguments;
    if options.is_empty() {
        return Err(Failure::usage(
            "say what changes, for example --tag 'paid || shipped' or --messages-per-second 500",
        ));
    }
    let one = format!("/v1/streams/{}", segment(&name));
    let answer = session.api.get(&one)?;
    let now: StreamView = session.api.read(&answer)?;
    let (version, mut body) = (now.version, now.into_request());
    options.put_into(&mut body)?;
    let answer = session.api.put(&format!("{one}{}", query(change.dry_run)), version, &body)?;
    if change.dry_run {
        return effects(session, &answer);
    }
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    session.screen.line(format!("stream {name} is changed"));
    session.screen.line(format!("  see the offsets from which it applies: causeway stream rule-history {name}"));
    Ok(Exit::Done)
}

/// Findings of a stream's plan; none for any other answer.
fn findings(answer: &Value) -> Vec<Finding> {
    serde_json::from_value::<StreamPlan>(answer.clone()).map(|plan| plan.findings).unwrap_or_default()
}

/// Reasons for which a planned stream could never run.
pub(super) fn refusal(answer: &Value) -> Option<Failure> {
    let failed = findings(answer).into_iter().filter(|finding| finding.verdict == Verdict::Failed);
    let errors = failed.filter_map(|finding| finding.error);
    let faults: Vec<_> = errors.filter(|error| known(&error.code).is_some_and(is_permanent)).collect();
    Some(Failure { exit: Exit::of(known(&faults.first()?.code)?), faults, advice: None })
}

fn show_plan(session: &mut Session, answer: &Value) -> Result<Exit, Failure> {
    let found: StreamPlan = session.api.read(answer)?;
    for line in plan(&found) {
        session.screen.line(line);
    }
    for finding in found.findings.iter().filter(|finding| finding.verdict != Verdict::Ok) {
        session.screen.line(format!("  warning       {}: {}", finding.subject, finding.message));
    }
    session.screen.line("nothing was changed (--dry-run)");
    Ok(Exit::Done)
}

fn list(session: &mut Session, labels: &[(String, String)]) -> Result<Exit, Failure> {
    let mut streams = Vec::new();
    for item in session.api.list("/v1/streams")? {
        let stream: StreamView = session.api.read(&item)?;
        if labels.iter().all(|(name, value)| stream.about.labels.get(name) == Some(value)) {
            streams.push((item, stream));
        }
    }
    let (items, streams): (Vec<Value>, Vec<StreamView>) = streams.into_iter().unzip();
    if session.format == Format::Json {
        session.screen.json(&json!({ "items": items, "next": Value::Null }));
        return Ok(Exit::Done);
    }
    if streams.is_empty() && !labels.is_empty() {
        session.screen.line("no stream has these labels");
        return Ok(Exit::Done);
    }
    if streams.is_empty() {
        session.screen.line("there is no stream; create one with: causeway stream create NAME --from INSTANCE/TOPIC --to INSTANCE/TOPIC");
        return Ok(Exit::Done);
    }
    let table = table(&streams, session.format == Format::Wide);
    session.screen.table(&table);
    Ok(Exit::Done)
}

/// Table of streams.
#[must_use]
pub fn table(streams: &[StreamView], wide: bool) -> Table {
    let mut columns = vec![
        Column::left("STREAM"),
        Column::left("STATE"),
        Column::left("FROM"),
        Column::left("TO"),
        Column::left("TAG").spare(1),
        Column::right("PARTITIONS").spare(2),
    ];
    if wide {
        columns.extend([
            Column::left("START"),
            Column::right("GENERATION"),
            Column::right("VERSION"),
            Column::left("CREATED"),
        ]);
    }
    let mut table = Table::new(columns);
    for stream in streams {
        let (word, tone) = shown(&stream.condition);
        let mut cells = vec![
            Cell::from(stream.name.to_string()),
            Cell::toned(word, tone),
            format!("{}/{}", stream.source.instance, stream.source.topic).into(),
            format!("{}/{}", stream.target.instance, stream.target.topic).into(),
            stream.source.filter.tag.as_str().into(),
            stream.partitions.to_string().into(),
        ];
        if wide {
            cells.extend([
                Cell::from(start_text(stream.source.start)),
                stream.generation.to_string().into(),
                stream.version.to_string().into(),
                time(stream.created_at).into(),
            ]);
        }
        table.row(cells);
    }
    table
}

fn show(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get(&format!("/v1/streams/{}", segment(name)))?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let stream: StreamView = session.api.read(&answer)?;
    for line in details(&stream) {
        session.screen.verbatim(line);
    }
    if stream.condition.state == RunState::CatchingUp {
        progress(session, name)?;
    }
    if stream.partition_states.contains_key(&RunState::Faulted) {
        faults(session, name)?;
    }
    Ok(Exit::Done)
}

/// Shows the progress of catching up, unless it has ended meanwhile.
fn progress(session: &mut Session, name: &str) -> Result<(), Failure> {
    let answer = session.api.get(&format!("/v1/streams/{}:status", segment(name)))?;
    let status: StreamStatus = session.api.read(&answer)?;
    let Some(progress) = status.catch_up else { return Ok(()) };
    let lines = std::iter::once(catch_up(&progress, None)).chain(catch_up_details(&progress));
    for (line, what) in lines.zip(["catching up", "", ""]) {
        session.screen.line(format!("  {what:<14}  {line}"));
    }
    Ok(())
}

/// Shows the partitions that wait for a decision, with their faults.
fn faults(session: &mut Session, name: &str) -> Result<(), Failure> {
    let items = session.api.list(&format!("/v1/streams/{}/partitions", segment(name)))?;
    let partitions: Vec<PartitionView> = items.iter().map(|item| session.api.read(item)).collect::<Result<_, _>>()?;
    let mut faulted: Vec<PartitionView> = partitions.into_iter().filter(|item| item.fault.is_some()).collect();
    let more = faulted.len().saturating_sub(MAXIMUM_SHOWN);
    faulted.truncate(MAXIMUM_SHOWN);
    session.screen.line("");
    let (names, wide) = (partition::names(session), session.format == Format::Wide);
    session.screen.table(&partition::table(name, &faulted, &names, wide, clock::now()));
    if more > 0 {
        session.screen.line(format!("  and {more} more: causeway partition list {name}"));
    }
    Ok(())
}

fn delete(session: &mut Session, name: &str, change: Change, waiting: Wait) -> Result<Exit, Failure> {
    let one = format!("/v1/streams/{}", segment(name));
    // Must be read before the deletion, after which the name has no id.
    let id = if waiting.wait { Some(identifier(session, &one)?) } else { None };
    let answer = session.api.delete(&format!("{one}{}", query(change.dry_run)))?;
    if id.is_none() || session.format != Format::Json {
        effects(session, &answer)?;
    }
    match id {
        Some(id) => wait(session, name, Goal::Gone(id), waiting.timeout_seconds),
        None => Ok(Exit::Done),
    }
}

fn identifier(session: &Session, path: &str) -> Result<StreamId, Failure> {
    let answer = session.api.get(path)?;
    session.api.read(answer.get("id").unwrap_or(&Value::Null))
}

fn set(
    session: &mut Session,
    name: &str,
    verb: &str,
    change: Change,
    waiting: Wait,
    goal: Goal,
) -> Result<Exit, Failure> {
    let path = format!("/v1/streams/{}:{verb}{}", segment(name), query(change.dry_run));
    let answer = session.api.post(&path, None::<&Value>)?;
    if change.dry_run {
        return effects(session, &answer);
    }
    if waiting.wait {
        return wait(session, name, goal, waiting.timeout_seconds);
    }
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let sentence = match verb {
        "pause" => {
            format!("stream {name} is paused and keeps its offsets; continue with: causeway stream resume {name}")
        }
        _ => format!("stream {name} is resumed"),
    };
    session.screen.line(sentence);
    Ok(Exit::Done)
}

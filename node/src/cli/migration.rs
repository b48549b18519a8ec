//! `causeway migration assess` and `finish`.

mod text;

use std::fmt::Display;
use std::path::Path;
use std::time::{Duration, Instant};

use causeway_api::migration::{
    AssessRequest, Assessment, FinishRequest, MigrationAccount, ObstacleSeverity, ReadProgress, Reading,
};
use causeway_core::error_code::ErrorCode;
use serde::Serialize;
use serde_json::Value;

use crate::cli::args::Format;
use crate::cli::args::migration::{AssessArguments, FinishArguments, MigrationCommand};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::new_file::NewFile;
use crate::cli::{Session, yaml};

/// Shortest and longest pause between the checks of `--wait`. Each reads the whole instance.
const PAUSES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));

/// Runs a command.
///
/// # Errors
/// [`Failure`].
pub(super) fn execute(session: &mut Session, command: MigrationCommand) -> Result<Exit, Failure> {
    match command {
        MigrationCommand::Assess(arguments) => assess(session, arguments),
        MigrationCommand::Finish(arguments) => finish(session, arguments),
    }
}

fn assess(session: &mut Session, arguments: AssessArguments) -> Result<Exit, Failure> {
    let AssessArguments { old, new, waves, bytes_per_second, without_tls } = arguments;
    waves.as_deref().map(create).transpose()?;
    let request = |id| AssessRequest { id, new: new.clone(), bytes_per_second: Some(bytes_per_second), without_tls };
    let answer = read(session, &format!("/v1/migrations/{}:assess", segment(&old)), request, true)?;
    let assessment: Assessment = session.api.read(&answer)?;
    match session.format {
        Format::Json => session.screen.json(&answer),
        format => text::assessment(&mut session.screen, &assessment, format == Format::Wide),
    }
    if let Some(path) = &waves {
        write(path, &yaml::to_string(&assessment.file).map_err(|error| unwritable(path, &error))?)?;
        session.screen.remark(format!("the waves are in {}, for `causeway apply`", path.display()));
    }
    let has_problem = assessment.obstacles.iter().any(|obstacle| obstacle.severity == ObstacleSeverity::Problem);
    Ok(if has_problem || !assessment.missing.is_empty() { Exit::Failed } else { Exit::Done })
}

fn finish(session: &mut Session, arguments: FinishArguments) -> Result<Exit, Failure> {
    let FinishArguments {
        old,
        links,
        account: file,
        abandon_topics,
        abandon_groups,
        abandon_brokers,
        change,
        wait,
        ..
    } = arguments;
    file.as_deref().map(create).transpose()?;
    let quiet_seconds = Some(arguments.quiet_seconds);
    let request = FinishRequest { id: None, links, abandon_topics, abandon_groups, abandon_brokers, quiet_seconds };
    let path = format!("/v1/migrations/{}:finish{}", segment(&old), if change.dry_run { "?dry_run=true" } else { "" });
    let (began, mut told) = (Instant::now(), None);
    let (answer, account) = loop {
        let answer = read(session, &path, |id| FinishRequest { id, ..request.clone() }, told.is_none())?;
        let account: MigrationAccount = session.api.read(&answer)?;
        let left = wait.timeout_seconds.map_or(Duration::MAX, Duration::from_secs).saturating_sub(began.elapsed());
        let Some(first) = account.remaining.first().filter(|_| wait.wait && !left.is_zero()) else {
            break (answer, account);
        };
        if told.replace(first.message.clone()).as_ref() != Some(&first.message) {
            session.screen.remark(&first.message);
        }
        std::thread::sleep((began.elapsed() / 10).clamp(PAUSES.0, PAUSES.1).min(left));
    };
    match session.format {
        Format::Json => session.screen.json(&answer),
        _ => text::account(&mut session.screen, &account),
    }
    if !account.finished {
        let exit = if wait.wait { Exit::TimedOut } else { Exit::Refused };
        let failure =
            Failure::new(ErrorCode::MigrationUnfinished, format!("{old} is still needed, for the reasons above"));
        let failure = failure.advise("keep it and its links running, and check again").exit(exit);
        return if session.format == Format::Json { Ok(exit) } else { Err(failure) };
    }
    if let Some(path) = &file {
        write(path, &format!("{answer:#}\n"))?;
        session.screen.remark(format!("the report is saved in {}", path.display()));
    }
    Ok(Exit::Done)
}

/// Repeats a request until it has a result. The node holds each for a second, and limits the time of all.
fn read<R: Serialize>(
    session: &mut Session,
    path: &str,
    request: impl Fn(Option<String>) -> R,
    shows_progress: bool,
) -> Result<Value, Failure> {
    let (mut id, mut shown) = (None, ReadProgress::default());
    loop {
        let reading: Reading<Value> = session.api.read(&session.api.post(path, Some(&request(id)))?)?;
        if let Some(result) = reading.result {
            return Ok(result);
        }
        if shows_progress && reading.progress != shown {
            shown = reading.progress;
            session.screen.remark(format!("{}: {}/{}", shown.message, shown.done, shown.total));
        }
        id = Some(reading.id);
    }
}

/// Also tries a path before the work begins: a file that is not finished leaves nothing.
fn create(path: &Path) -> Result<NewFile, Failure> {
    NewFile::create(path, 0o644).map_err(|error| unwritable(path, &error))
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    create(path)?.finish(text.as_bytes()).map_err(|error| unwritable(path, &error))
}

fn unwritable(path: &Path, error: &dyn Display) -> Failure {
    Failure::new(ErrorCode::FileUnusable, format!("{} cannot be written: {error}", path.display()))
        .advise("name a new file in a folder that you may write to")
}

//! Starts operations of sites, saves and applies their plans, and shows their progress.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use causeway_admin::http::body::MAXIMUM_BODY_BYTES;
use causeway_api::expected::reworded;
use causeway_api::site::{LinkResult, SiteOperationView, SitePlan, SitePreview, SiteView};
use causeway_core::error_code::ErrorCode;
use causeway_core::file_text::decode;
use causeway_core::format;
use causeway_core::site::{MoveState, Side};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::{path, read, text};
use crate::cli::args::Format;
use crate::cli::args::site::{Followed, MoveOptions, SiteSwitchover};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::new_file::NewFile;
use crate::cli::stream_text::{effects, query, word};
use crate::cli::{Session, interrupt};

/// Polling interval.
const INTERVAL: Duration = Duration::from_millis(500);

/// Permissions of a plan's file. It holds no secret, and another user reads it.
const PLAN_MODE: u32 = 0o644;

pub(super) fn switchover(session: &mut Session, to: Side, arguments: &SiteSwitchover) -> Result<Exit, Failure> {
    let wait = arguments.route_seconds.map(|seconds| format!("route_seconds={seconds}")).unwrap_or_default();
    let deadline = arguments.deadline_seconds.map(|seconds| format!("&deadline_seconds={seconds}")).unwrap_or_default();
    begin(session, &format!("switchover?{wait}{deadline}{}", arguments.consent.query()), to, &arguments.options)
}

/// Starts, previews or saves an operation. `request` is its verb with the start of its query.
pub(super) fn begin(session: &mut Session, request: &str, to: Side, options: &MoveOptions) -> Result<Exit, Failure> {
    let MoveOptions { name, skip, save_plan, followed } = options;
    let (skip, dry_run) = (segment(&skip.join(",")), followed.change.dry_run);
    let request = format!("{}:{request}&to={}&skip={skip}&dry_run={dry_run}", path(name), word(&to));
    let Some(file) = save_plan else {
        let answer = session.api.post(&request, None::<&Value>).map_err(with_advice)?;
        return started(session, &answer, followed);
    };
    let unusable = |error| unusable(format!("{} cannot be written: {error}", file.display()));
    let new = NewFile::create(file, PLAN_MODE).map_err(unusable)?;
    let answer = session.api.post(&format!("{request}&save_plan=true"), None::<&Value>)?;
    let preview: SitePreview = session.api.read(&answer)?;
    new.finish(format!("{:#}\n", json!(preview.plan)).as_bytes()).map_err(unusable)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
    } else {
        text::preview(&mut session.screen, &preview);
        session.screen.line(format!("the plan is saved; apply it with: causeway site apply {}", format::word(file)));
    }
    Ok(Exit::Done)
}

fn unusable(message: String) -> Failure {
    Failure::new(ErrorCode::FileUnusable, message)
}

fn with_advice(failure: Failure) -> Failure {
    if !failure.has(ErrorCode::CannotSwitch) {
        return failure;
    }
    failure.advise("nothing was changed; see each link with --dry-run, and leave one out with --skip LINK")
}

pub(super) fn apply(session: &mut Session, file: &Path, followed: &Followed) -> Result<Exit, Failure> {
    let (mut bytes, limit) = (Vec::new(), u64::try_from(MAXIMUM_BODY_BYTES).unwrap_or(u64::MAX));
    let read = File::open(file).and_then(|opened| opened.take(limit).read_to_end(&mut bytes));
    read.map_err(|error| unusable(format!("{} cannot be read: {error}", file.display())))?;
    let text = decode(&bytes).map_err(|error| unusable(format!("{} cannot be read: {error}", file.display())))?;
    let plan: SitePlan = serde_json::from_str(&text).map_err(|error| {
        unusable(format!("{} is no plan that --save-plan wrote: {}", file.display(), reworded(&error)))
    })?;
    let request = format!("{}:apply{}", path(plan.site.as_str()), query(followed.change.dry_run));
    let answer = session.api.post(&request, Some(&plan)).map_err(|failure| {
        let is_outdated = failure.has(ErrorCode::VersionConflict);
        if is_outdated { failure.advise("nothing was changed; save a new plan") } else { failure }
    })?;
    started(session, &answer, followed)
}

/// Sends a decision about the current operation. `request` is its verb with a query that can be continued.
pub(super) fn decide(session: &mut Session, name: &str, request: &str, followed: &Followed) -> Result<Exit, Failure> {
    let dry_run = followed.change.dry_run;
    let answer = session.api.post(&format!("{}:{request}dry_run={dry_run}", path(name)), None::<&Value>)?;
    if dry_run { effects(session, &answer) } else { started(session, &answer, followed) }
}

/// Shows the preview of a dry run, which fails if the operation would be refused, or else the progress.
fn started(session: &mut Session, answer: &Value, followed: &Followed) -> Result<Exit, Failure> {
    let is_text = session.format != Format::Json;
    if !is_text && (followed.change.dry_run || followed.no_wait) {
        session.screen.json(answer);
    }
    if followed.change.dry_run {
        let preview: SitePreview = session.api.read(answer)?;
        if is_text {
            text::preview(&mut session.screen, &preview);
            session.screen.line("nothing was changed (--dry-run)");
        }
        return Ok(if preview.warnings.is_empty() { Exit::Done } else { Exit::Failed });
    }
    let site: SiteView = session.api.read(answer)?;
    if !followed.no_wait {
        return follow(session, site);
    }
    if is_text {
        session.screen.line(format!("it continues; watch it with: causeway site wait {}", site.name));
    }
    Ok(Exit::Done)
}

/// Shows each change of a link until nothing moves any more, and then the summary. Ctrl-C ends only the display.
pub(super) fn follow(session: &mut Session, mut site: SiteView) -> Result<Exit, Failure> {
    let name = site.name.to_string();
    let began = site.operation.as_ref().map(|operation| operation.began);
    interrupt::runtime()?.block_on(async {
        let (mut signals, mut reported) = (interrupt::signals()?, BTreeMap::new());
        let is_moving = |link: &LinkResult| link.state == MoveState::Moving;
        while let Some(operation) = site.operation.as_ref().filter(|operation| operation.links.iter().any(is_moving)) {
            let shown = |link: &&LinkResult| link.state != MoveState::Waiting && session.format != Format::Json;
            for link in operation.links.iter().filter(shown) {
                let line = text::progress(link);
                if reported.insert(link.link.clone(), line.clone()).as_ref() != Some(&line) {
                    session.screen.line(line);
                }
            }
            if session.screen.closed() || timeout_at(Instant::now() + INTERVAL, signals.asked()).await.is_ok() {
                session.screen.remark(format!("it continues; watch it with: causeway site wait {name}"));
                return Ok(Exit::Interrupted);
            }
            // The node that answers may stop during the operation.
            site = read(session, &name).map_err(|failure| {
                failure.advise(format!("the operation goes on without this; ask any node: causeway site wait {name}"))
            })?;
        }
        match session.format {
            Format::Json => session.screen.json(&json!(site)),
            _ => text::site(&mut session.screen, &site),
        }
        // Another operation may have replaced the one that was followed.
        let is_done = |operation: &SiteOperationView| {
            let is_whole = operation.links.iter().all(|link| link.state != MoveState::Cancelled);
            Some(operation.began) == began && operation.ended.is_some() && is_whole
        };
        Ok(if site.operation.as_ref().is_none_or(is_done) { Exit::Done } else { Exit::Failed })
    })
}

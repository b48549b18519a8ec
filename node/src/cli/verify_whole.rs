//! `causeway stream verify --full` and `causeway link verify`: compare all messages that both ends still contain, in
//! many small requests. The node keeps no state between them, so the comparison can be interrupted at any time.
//!
//! The result is a report. Its SHA-256 is recorded in the audit trail with the result, which later proves that the file
//! is unchanged.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use causeway_api::link::LinkView;
use causeway_api::verification::{PartitionVerification, VerificationNote, VerificationPart, VerificationReport};
use causeway_api::{PartitionView, StreamView};
use causeway_core::error_code::ErrorCode;
use causeway_core::findings::Findings;
use causeway_core::format::{counted, grouped};
use causeway_core::name::Name;
use causeway_replication::clock;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, timeout_at};

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::args::stream::WholeOptions;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::interrupt;
use crate::cli::language::translate;
use crate::cli::link::streams;
use crate::cli::new_file::NewFile;
use crate::cli::table::cut;
use crate::cli::verify::{not_copied, show};
use crate::cli::watch::Drawing;
use crate::printable::printable;
use crate::shutdown::Signals;

/// Number of messages in a request, and the minimum if an instance is too slow for that.
const PART: u32 = 1_000;
const SMALLEST_PART: u32 = 50;

/// Number of retries of a request if an instance is unavailable, and the interval between them.
const ATTEMPTS: u32 = 5;
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Number of differences after which the comparison of a partition ends.
const MOST_DIFFERENCES: usize = 100_000;

/// Results by stream.
pub type Found = BTreeMap<Name, Vec<PartitionVerification>>;

/// Compares all messages that a stream has copied.
///
/// # Errors
/// [`Failure`].
pub fn stream(session: &mut Session, name: &str, options: &WholeOptions) -> Result<Exit, Failure> {
    let file = options.report.as_deref().map(ReportFile::create).transpose()?;
    let answer = session.api.get(&format!("/v1/streams/{}", segment(name)))?;
    let stream: StreamView = session.api.read(&answer)?;
    whole(session, ("stream", name), vec![stream.name], options, file)
}

/// Compares all messages that the streams of a link have copied.
///
/// # Errors
/// [`Failure`].
pub fn link(session: &mut Session, name: &str, options: &WholeOptions) -> Result<Exit, Failure> {
    let file = options.report.as_deref().map(ReportFile::create).transpose()?;
    let answer = session.api.get(&format!("/v1/links/{}", segment(name)))?;
    let link: LinkView = session.api.read(&answer)?;
    if link.comparing {
        let why = format!(
            "what the standby lacks is not known until its topics are compared: see causeway link readiness {name}"
        );
        return Err(Failure::new(ErrorCode::Busy, why));
    }
    let streams = streams(session, link.name.as_str())?;
    whole(session, ("link", name), streams.into_iter().map(|stream| stream.name).collect(), options, file)
}

fn whole(
    session: &mut Session,
    (kind, name): (&str, &str),
    streams: Vec<Name>,
    options: &WholeOptions,
    file: Option<ReportFile<'_>>,
) -> Result<Exit, Failure> {
    let (began_at, runtime) = (clock::now(), interrupt::runtime()?);
    let (mut found, mut drawing) = (Found::new(), Drawing::new());
    let compared = runtime.block_on(async {
        let mut signals = interrupt::signals()?;
        drawing.begin(&mut session.screen);
        let mut course = Course { session, drawing: &mut drawing, signals: &mut signals, options };
        for stream in streams {
            if !course.stream(&stream, found.entry(stream.clone()).or_default()).await? {
                return Ok(false);
            }
        }
        Ok(true)
    });
    drawing.end(&mut session.screen);
    let report = report(format!("{kind} {name}"), began_at, found);
    if !compared? {
        let done = counted(report.compared, "message");
        session.screen.remark(format!("interrupted after {done}: there is no report, and nothing in the audit trail"));
        return Ok(Exit::Failed);
    }
    // The file, the output and the hash must have the same bytes.
    let text = printable(&format!("{:#}\n", json!(report))).into_owned();
    if let Some(file) = file {
        file.finish(&text)?;
    }
    let note = VerificationNote {
        compared: report.compared,
        differences: report.differences.values().copied().fold(0, u64::saturating_add),
        report: hex::encode(Sha256::digest(&text)),
    };
    if session.format == Format::Json {
        session.screen.raw(&text);
    } else {
        let of_stream = |(name, found)| -> Vec<(&str, &PartitionVerification)> {
            let (name, found): (&Name, &Vec<PartitionVerification>) = (name, found);
            found.iter().map(|found| (name.as_str(), found)).collect()
        };
        show(session, &report.streams.iter().flat_map(of_stream).collect::<Vec<_>>(), None);
        if kind == "stream" {
            let rest = not_copied(session, name);
            session.screen.line(rest);
        }
        session.screen.line(format!("SHA-256 of the report, also in the audit trail: {}", note.report));
    }
    session.api.post(&format!("/v1/{kind}s/{}:verified", segment(name)), Some(&note))?;
    Ok(if report.is_sound { Exit::Done } else { Exit::Failed })
}

fn report(subject: String, began_at: causeway_core::ids::Timestamp, streams: Found) -> VerificationReport {
    let all = || streams.values().flatten().map(|found| &found.findings);
    let mut differences = BTreeMap::new();
    for (kind, offsets) in all().flat_map(Findings::differences) {
        let count: &mut u64 = differences.entry(kind).or_default();
        *count = count.saturating_add(u64::try_from(offsets.len()).unwrap_or(u64::MAX));
    }
    VerificationReport {
        subject,
        began_at,
        ended_at: clock::now(),
        is_sound: all().all(Findings::is_sound),
        compared: all().map(|found| found.compared).fold(0, u64::saturating_add),
        copies: all().map(|found| found.copies).fold(0, u64::saturating_add),
        differences,
        streams,
    }
}

/// The file for the report. It is opened before anything is compared, so that hours of work are not lost.
struct ReportFile<'a> {
    path: &'a Path,
    file: NewFile,
}

impl<'a> ReportFile<'a> {
    fn create(path: &'a Path) -> Result<Self, Failure> {
        let file = NewFile::create(path, 0o666).map_err(|error| unwritable(path, &error))?;
        Ok(Self { path, file })
    }

    fn finish(self, text: &str) -> Result<(), Failure> {
        self.file.finish(text.as_bytes()).map_err(|error| unwritable(self.path, &error))
    }
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    let path = path.display();
    if error.kind() == ErrorKind::AlreadyExists {
        return Failure::usage(format!("{path} exists already: name another file"));
    }
    Failure::new(ErrorCode::FileUnusable, format!("{path} cannot be written: {error}"))
}

/// A running comparison.
struct Course<'a> {
    session: &'a mut Session,
    drawing: &'a mut Drawing,
    signals: &'a mut Signals,
    options: &'a WholeOptions,
}

impl Course<'_> {
    /// Compares all partitions of a stream. Returns false if it was interrupted.
    async fn stream(&mut self, name: &Name, found: &mut Vec<PartitionVerification>) -> Result<bool, Failure> {
        let all = format!("/v1/streams/{}/partitions", segment(name.as_str()));
        let items = self.session.api.list(&all)?;
        for (number, item) in (1_usize..).zip(&items) {
            let PartitionView { source, .. } = self.session.api.read(item)?;
            let path = format!("{all}/{}/{}:verify", segment(&source.broker), source.number());
            let title = format!("{name}  queue {number} of {}", items.len());
            let mut findings = Findings::default();
            let is_whole = self.partition(&path, &title, &mut findings).await?;
            found.push(PartitionVerification { source, findings });
            if !is_whole {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn partition(&mut self, path: &str, title: &str, found: &mut Findings) -> Result<bool, Failure> {
        let (mut cursor, mut messages, mut failures, mut is_first) = (String::new(), PART, 0_u32, true);
        loop {
            let began = Instant::now();
            let answer = self.session.api.post(&format!("{path}?messages={messages}{cursor}"), None::<&Value>);
            let part: VerificationPart = match answer {
                Ok(answer) => self.session.api.read(&answer)?,
                Err(failure) if failure.exit == Exit::TimedOut && messages > SMALLEST_PART => {
                    messages = messages.div_euclid(2).max(SMALLEST_PART);
                    continue;
                }
                Err(failure) if failure.exit == Exit::Unavailable && failures < ATTEMPTS => {
                    failures = failures.saturating_add(1);
                    if self.is_interrupted(began + RETRY_INTERVAL).await {
                        return Ok(false);
                    }
                    continue;
                }
                Err(failure) => return Err(failure),
            };
            let VerificationPart { mut findings, end, next } = part;
            let read = findings.to.saturating_sub(findings.from);
            failures = 0;
            if std::mem::take(&mut is_first) {
                findings.settle(findings.from, &[]);
                *found = findings;
            } else {
                found.absorb(findings);
            }
            self.tell(title, found, end);
            let Some(next) = next else { return Ok(true) };
            if found.count() > MOST_DIFFERENCES {
                self.session.screen.remark(format!("{title}: too many differences, compared only up to {}", found.to));
                return Ok(true);
            }
            cursor = format!("&cursor={}", segment(&next));
            let pause = Duration::from_secs(u64::try_from(read).unwrap_or(0)) / self.options.messages_per_second.max(1);
            if self.is_interrupted(began + pause).await {
                return Ok(false);
            }
        }
    }

    async fn is_interrupted(&mut self, until: Instant) -> bool {
        timeout_at(until, self.signals.asked()).await.is_ok()
    }

    /// Shows the progress in one line, which is overwritten. Shows nothing without a terminal.
    fn tell(&mut self, title: &str, found: &Findings, end: i64) {
        let screen = &mut self.session.screen;
        if !screen.live || self.session.format == Format::Json {
            return;
        }
        let (done, all) = (found.to.saturating_sub(found.from), end.saturating_sub(found.from).max(1));
        let percent = done.saturating_mul(100).checked_div(all).unwrap_or(0).clamp(0, 100);
        let differences = counted(u64::try_from(found.count()).unwrap_or(u64::MAX), "difference");
        let line = format!("{title}  {percent} %  {} compared, {differences}   Ctrl-C to end", grouped(found.compared));
        self.drawing.draw(screen, vec![cut(&translate(&line), screen.width)]);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::cli::tests::{error, run_against};

    #[test]
    fn a_report_that_cannot_be_written_is_refused_before_anything_is_compared() {
        let folder = tempfile::tempdir().unwrap();
        let [taken, missing, new] = ["taken", "missing/report", "new"].map(|name| folder.path().join(name));
        fs::write(&taken, "kept").unwrap();
        let no_stream = vec![(404, error(ErrorCode::NoSuchStream, "there is no stream orders"))];
        for (path, answers, expected) in
            [(&taken, Vec::new(), Exit::Usage), (&missing, Vec::new(), Exit::Failed), (&new, no_stream, Exit::NotFound)]
        {
            let path = path.display().to_string();
            let (exit, _, err, _) = run_against(answers, &["stream", "verify", "orders", "--full", "--report", &path]);
            assert_eq!(exit, expected, "{err}");
        }
        assert_eq!(fs::read(&taken).unwrap(), b"kept");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "a failed comparison leaves no file");
    }
}

//! `causeway certs ...`: manages a private certificate authority in files, without a node.
//!
//! Parts: [`init`], [`issue`], [`issue_user`], [`keep`], [`renew`], [`show`]. All faults in options and required files
//! are reported together, and nothing is changed then. Never shows a key.

mod init;
mod issue;
mod issue_user;
mod keep;
mod renew;
mod show;

use std::fmt::Display;
use std::path::{Path, PathBuf};

use causeway_api::error::ErrorBody;
use causeway_certs::authority::{Authority, Made};
use causeway_certs::files::{PairNames, check_directory};
use causeway_certs::span::Span;
use causeway_certs::subject::{Subject, certificate_file, key_file};
use causeway_certs::{AUTHORITY_FILE, AUTHORITY_KEY_FILE, Error};
use causeway_cluster::transport::certificate_name;
use causeway_core::error_code::ErrorCode;
use causeway_core::format::{time, word};
use causeway_core::ids::Timestamp;
use causeway_core::name::Name;
use causeway_replication::clock;
use serde_json::{Value, json};

use crate::cli::args::Format;
use crate::cli::args::certs::{CertsCommand, DIRECTORY};
use crate::cli::exit::{Exit, Failure, known};
use crate::cli::screen::Screen;
use crate::cli::table::count;

/// Executes the command.
pub fn execute(command: CertsCommand, format: Format, screen: &mut Screen) -> Exit {
    let now = clock::now();
    let done = match command {
        CertsCommand::Init(arguments) => init::init(&arguments, now, format, screen),
        CertsCommand::Issue(arguments) => issue::issue(&arguments, now, format, screen),
        CertsCommand::IssueUser(arguments) => issue_user::issue(&arguments, now, format, screen),
        CertsCommand::Keep(arguments) => keep::keep(&arguments, screen),
        CertsCommand::Renew(arguments) => renew::renew(&arguments, now, format, screen),
        CertsCommand::Show(place) => show::show(&place.directory, now, format, screen),
    };
    done.unwrap_or_else(|failure| super::complain(&failure, format, screen))
}

/// Collects all faults.
#[derive(Default)]
struct Faults(Vec<ErrorBody>);

impl Faults {
    /// Returns the value of an option, or records a fault.
    fn option<T, E: Display>(&mut self, option: &str, given: &str, read: Result<T, E>) -> Option<T> {
        let refusal = |error| {
            let message = format!("{given:?} is refused: {error}");
            self.0.push(ErrorBody::new(ErrorCode::InvalidRequest, message, Some(option)));
        };
        read.map_err(refusal).ok()
    }

    /// Parses a validity period.
    fn span(&mut self, option: &str, given: &str) -> Option<Span> {
        self.option(option, given, given.parse())
    }

    /// Returns the result of reading a file or directory, or records a fault.
    fn file<T>(&mut self, found: Result<T, Error>) -> Option<T> {
        found.map_err(|error| self.push(&error)).ok()
    }

    fn push(&mut self, error: &Error) {
        self.0.push(ErrorBody::new(error.code(), error.to_string(), None));
    }

    /// Opens the authority in a directory, or records the faults of both.
    fn authority(&mut self, directory: &Path, now: Timestamp) -> Option<Authority> {
        // If the directory does not exist, the errors about missing files are more helpful.
        if directory.exists() {
            self.file(check_directory(directory));
            if !directory.is_dir() {
                return None;
            }
        }
        Authority::open(directory, now).map_err(|errors| errors.iter().for_each(|error| self.push(error))).ok()
    }

    /// Returns the value if there are no faults.
    fn or<T>(self, read: Option<T>) -> Result<T, Failure> {
        let Some(first) = self.0.first().and_then(|fault| known(&fault.code)) else {
            return read.ok_or_else(|| Failure::new(ErrorCode::Internal, "a read failed for an unknown reason"));
        };
        let invalid = ErrorCode::InvalidRequest.to_string();
        let exit = if self.0.iter().any(|fault| fault.code == invalid) { Exit::Usage } else { Exit::of(first) };
        Err(Failure { exit, faults: self.0, advice: None })
    }
}

/// Failure of a file operation after all checks have passed.
fn failed(error: &Error) -> Failure {
    Failure::new(error.code(), error.to_string())
}

/// Advice to create an authority, if the directory contains no part of one.
fn advice_without_authority(directory: &Path) -> Option<String> {
    let possible = directory.is_dir() || !directory.exists();
    let nothing = [AUTHORITY_FILE, AUTHORITY_KEY_FILE].iter().all(|file| !directory.join(file).exists());
    (possible && nothing).then(|| format!("make an authority first: causeway certs init{}", typed(directory)))
}

/// Adds advice, if there is any.
fn advised(failure: Failure, advice: Option<String>) -> Failure {
    match advice {
        Some(advice) => failure.advise(advice),
        None => failure,
    }
}

/// Option for a directory; empty for the default.
fn typed(directory: &Path) -> String {
    if directory == Path::new(DIRECTORY) { String::new() } else { format!(" --directory {}", word(directory)) }
}

/// Options for the directories of the authority and of the nodes' files; empty for the defaults.
fn places(directory: &Path, out: &Path) -> String {
    let elsewhere = if out == directory { String::new() } else { format!(" --out {}", word(out)) };
    typed(directory) + &elsewhere
}

fn pair_names(node: &Name) -> PairNames {
    PairNames { certificate: certificate_file(node), key: key_file(node) }
}

/// End of a new certificate's validity.
fn until(made: &Made, span: Span, cut: bool) -> String {
    let end = time(made.certificate.not_after);
    if cut { format!("valid until {end}") } else { format!("valid until {end} ({span})") }
}

/// Explains why a certificate ends earlier than requested, if it does.
fn tell_cut(span: Span, cut: bool, screen: &mut Screen) {
    if cut {
        screen.line(format!("  it ends with its authority, which has less than {span} left"));
    }
}

/// JSON for a new certificate.
fn item(directory: &Path, subject: &Subject, made: &Made) -> Value {
    json!({
        "node": subject.node, "server_name": certificate_name(&subject.node),
        "hosts": subject.hosts.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "certificate_file": directory.join(certificate_file(&subject.node)),
        "key_file": directory.join(key_file(&subject.node)), "issuer": made.certificate.issuer,
        "not_before": made.certificate.not_before, "not_after": made.certificate.not_after,
    })
}

/// Lists files with their purpose.
fn list_files(files: &[(PathBuf, String)], screen: &mut Screen) {
    let names: Vec<String> = files.iter().map(|(path, _)| path.display().to_string()).collect();
    let width = names.iter().map(|name| count(name)).max().unwrap_or(0);
    for (name, (_, what)) in names.iter().zip(files) {
        screen.line(format!("  {name:width$}  {what}"));
    }
}

/// Last line of a dry run.
fn nothing_changed(screen: &mut Screen) {
    screen.line("nothing was changed (--dry-run)");
}

//! The `causeway` command: runs a node, checks a configuration, and controls a node through its HTTP API.
//!
//! Parts: [`args`], [`parse`] and [`help`] (command line), [`http`] (client of the API), [`instance`], [`link`],
//! [`stream`], [`partition`], [`cluster`], [`status`], [`health`] (one per noun), [`watch`] and [`wait`] (progress),
//! [`run`](mod@run) with [`notify`], [`enroll`] and [`check`] (the node itself), [`certs`] (certificates), [`apply`]
//! with [`declaration`], `yaml` and `yaml_faults` (a cluster from a file), [`context`] (clusters by name), [`audit`]
//! (audit trail), [`explain`] (error codes), [`table`] and [`screen`] (output), [`exit`] (exit codes). Never shows a
//! secret, and never accepts one on the command line.

pub mod apply;
pub mod args;
pub mod audit;
pub mod backup;
pub mod bus;
pub mod bus_files;
pub mod certs;
pub mod check;
pub mod cluster;
pub mod context;
pub mod declaration;
pub mod enroll;
pub mod exit;
pub mod explain;
pub mod failures;
pub mod form;
pub mod health;
pub mod help;
pub mod history;
pub mod http;
pub mod instance;
pub mod instance_change;
pub mod interrupt;
pub mod language;
pub mod link;
pub mod link_clients;
pub mod link_drift;
pub mod link_drill;
pub mod link_limit;
pub mod link_moves;
pub mod link_offsets;
pub mod link_operation;
pub mod link_queues;
mod link_show;
mod migration;
pub mod network;
pub mod new_file;
pub mod nodes;
pub mod notify;
pub mod paragraph;
pub mod parse;
pub mod partition;
pub mod preview;
pub mod readiness;
#[cfg(test)]
mod reference_tests;
pub mod resolve;
pub mod retired_queues;
pub mod rule;
pub mod rules_text;
pub mod run;
pub mod screen;
mod serve_routes;
pub mod site;
pub mod status;
pub mod stream;
pub mod stream_options;
pub mod stream_text;
pub mod table;
pub mod token;
pub mod typed;
pub mod user;
pub mod verify;
pub mod verify_whole;
pub mod wait;
pub mod watch;
mod yaml;
mod yaml_faults;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use causeway_api::VersionAnswer;
use causeway_core::error_code::ErrorCode;
use causeway_core::file_text::{decode, is_invisible, stray_characters};
use clap::FromArgMatches as _;
use clap::error::ErrorKind;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::cli::args::rule::RuleCommand;
use crate::cli::args::{
    Arguments, ClusterCommand, Command, ConfigCommand, Format, PartitionCommand, Shared, TokenCommand,
};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::Api;
use crate::cli::screen::Screen;

/// Environment variable with the API token.
pub const TOKEN_VARIABLE: &str = "CAUSEWAY_TOKEN";

/// Connection and output of a command that sends requests to a node.
pub struct Session {
    pub api: Api,
    pub format: Format,
    pub screen: Screen,
}

/// Executes a command line. The first argument is the name of the program.
pub fn run(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    language::choose(language::of_environment());
    execute(arguments, Screen::standard()).into()
}

/// Like [`run()`], with outputs chosen by the caller.
pub fn execute(arguments: impl IntoIterator<Item = OsString>, mut screen: Screen) -> Exit {
    let arguments = Vec::from_iter(arguments);
    let matches = help::command(arguments.iter().any(|word| word == "--help")).try_get_matches_from(arguments);
    let arguments = match matches.and_then(|matches| Arguments::from_arg_matches(&matches)) {
        Ok(arguments) => arguments,
        Err(error) if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            screen.verbatim_remark(help::formatted(&error.render(), screen.width));
            return Exit::Usage;
        }
        Err(error) if error.use_stderr() => {
            screen.remark(parse::explained(&error).trim_end());
            return Exit::Usage;
        }
        Err(asked) => {
            screen.verbatim(help::formatted(&asked.render(), screen.width));
            return Exit::Done;
        }
    };
    let Arguments { mut shared, command } = arguments;
    if shared.output == Format::Yaml {
        (screen.yaml, shared.output) = (true, Format::Json);
    }
    if shared.output == Format::Wide {
        screen.text_width = usize::MAX;
    }
    if shared.output == Format::Json {
        language::choose(causeway_texts::Language::English);
    }
    match command {
        Command::Run { config } => run::run(config.as_deref(), &mut screen),
        Command::CheckConfig { config, offline } => check::check(config.as_deref(), offline, &shared, &mut screen),
        Command::Config(ConfigCommand::Example) => {
            screen.raw(&crate::config::example::example());
            Exit::Done
        }
        Command::Inspect { directory } => inspect(&directory, shared.output, &mut screen),
        Command::Explain { code } => explain::explain(code.as_deref(), shared.output, &mut screen),
        Command::Cluster(ClusterCommand::Init { config }) => enroll::init(config.as_deref(), &mut screen),
        Command::Cluster(ClusterCommand::Form(arguments)) => form::form(&arguments, &shared, &mut screen),
        Command::Cluster(ClusterCommand::Join { peer, join_token_file, config }) => {
            enroll::join(&peer, join_token_file.as_deref(), config.as_deref(), &mut screen)
        }
        Command::Cluster(ClusterCommand::Rejoin { peer, join_token_file, config }) => {
            enroll::rejoin(&peer, join_token_file.as_deref(), config.as_deref(), &mut screen)
        }
        Command::Cluster(ClusterCommand::Restore { file, config }) => {
            enroll::restore(&file, config.as_deref(), &mut screen)
        }
        Command::Cluster(ClusterCommand::Recover { others_are_gone, config }) => {
            enroll::recover(others_are_gone, config.as_deref(), &mut screen)
        }
        Command::Cluster(ClusterCommand::ServeRoutes { stop, config }) => {
            serve_routes::execute(stop, config.as_deref(), &mut screen)
        }
        Command::Rule(RuleCommand::Test(arguments)) => rule::test(*arguments, shared.output, &mut screen),
        Command::Context(command) => context::execute(command, &shared, &mut screen),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut help::command(false), "causeway", &mut script);
            screen.raw(&String::from_utf8_lossy(&script));
            Exit::Done
        }
        Command::Health => health::check(&shared, &mut screen),
        Command::Token(TokenCommand::Reset { config }) => token::reset(config.as_deref(), &mut screen),
        Command::Certs(command) => certs::execute(command, shared.output, &mut screen),
        command => ask(command, &shared, screen),
    }
}

fn ask(command: Command, shared: &Shared, mut screen: Screen) -> Exit {
    let format = shared.output;
    let api = match context::resolved(shared.clone()).and_then(|shared| connect(&shared)) {
        Ok(api) => api,
        Err(failure) => return complain(&failure, format, &mut screen),
    };
    let mut session = Session { api, format, screen };
    let done = match command {
        Command::Cluster(command) => cluster::execute(&mut session, command),
        Command::Instance(command) => instance::execute(&mut session, command),
        Command::Network(command) => network::execute(&mut session, command),
        Command::Link(command) => link::execute(&mut session, command),
        Command::Site(command) => site::execute(&mut session, command),
        Command::Migration(command) => migration::execute(&mut session, command),
        Command::Stream(command) => stream::execute(&mut session, command),
        Command::Partition(PartitionCommand::List { stream }) => partition::list(&mut session, &stream),
        Command::Bus(command) => bus::execute(&mut session, command),
        Command::EventStream(command) => bus::event_stream::execute(&mut session, command),
        Command::Source(command) => bus::source::execute(&mut session, command),
        Command::Rule(RuleCommand::OfBus(command)) => bus::rule::execute(&mut session, command),
        Command::Target(command) => bus::target::execute(&mut session, command),
        Command::DeadLetter(command) => bus::dead_letter::execute(&mut session, command),
        Command::Connection(command) => bus::target::connection(&mut session, command),
        Command::Destination(command) => bus::target::destination(&mut session, command),
        Command::Secret(command) => bus::target::secret(&mut session, command),
        Command::User(command) => user::execute(&mut session, command),
        Command::Audit(command) => audit::execute(&mut session, &command),
        Command::Apply(arguments) => apply::apply(&mut session, &arguments),
        Command::Diff(file) => apply::diff(&mut session, &file),
        Command::Delete(arguments) => apply::delete(&mut session, &arguments),
        Command::Export => apply::export(&mut session),
        Command::Status { watch: false } => status::once(&mut session),
        Command::Status { watch: true } => watch::watch(&mut session),
        Command::Version => version(&mut session),
        Command::Run { .. }
        | Command::CheckConfig { .. }
        | Command::Config(_)
        | Command::Inspect { .. }
        | Command::Explain { .. }
        | Command::Rule(_)
        | Command::Health
        | Command::Context(_)
        | Command::Completions { .. }
        | Command::Certs(_)
        | Command::Token(_) => Ok(Exit::Done),
    };
    done.unwrap_or_else(|failure| complain(&failure, format, &mut session.screen))
}

/// Creates a client of the API according to the options.
///
/// # Errors
/// [`Failure`] if the address or the token file is not usable.
pub fn connect(shared: &Shared) -> Result<Api, Failure> {
    // With a certificate, no token is sent: one in the environment may belong to another cluster.
    let speaks_tls = shared.address().starts_with("https://");
    let is_certified = speaks_tls && shared.token_file.is_none() && shared.certificate_file.is_some();
    let token = if is_certified { None } else { token(shared.token_file.as_deref())? };
    Api::new(shared.address(), &shared.tls_files()?, token)
}

/// Maximum size of a token file, in bytes.
const MAXIMUM_TOKEN_BYTES: u64 = 4 * 1024;

fn token(file: Option<&Path>) -> Result<Option<Zeroizing<String>>, Failure> {
    token_in(TOKEN_VARIABLE, file)
}

/// Reads a token from a file or, without one, from an environment variable. What editors add around it is removed.
fn token_in(variable: &str, file: Option<&Path>) -> Result<Option<Zeroizing<String>>, Failure> {
    use std::io::Read;
    let (text, place) = match file {
        None => (Zeroizing::new(std::env::var(variable).unwrap_or_default()), variable.to_owned()),
        Some(path) => {
            let place = format!("the token file {}", path.display());
            let limit = usize::try_from(MAXIMUM_TOKEN_BYTES).unwrap_or(usize::MAX);
            let mut bytes = Zeroizing::new(Vec::<u8>::with_capacity(limit.saturating_add(64)));
            let read =
                std::fs::File::open(path).and_then(|file| file.take(MAXIMUM_TOKEN_BYTES).read_to_end(&mut bytes));
            read.map_err(|error| Failure::usage(format!("{place} cannot be read: {error}")))?;
            let text = decode(&bytes).map_err(|error| Failure::usage(format!("{place} cannot be read: {error}")))?;
            (text, place)
        }
    };
    let token = text.trim_matches(|letter: char| is_invisible(letter) || "\"'“”‘’".contains(letter));
    if let Some(what) = stray_characters(token) {
        return Err(Failure::usage(format!("{place} {what}, which no token has; write the token there as one line")));
    }
    Ok((!token.is_empty()).then(|| Zeroizing::new(token.to_owned())))
}

fn complain(failure: &Failure, format: Format, screen: &mut Screen) -> Exit {
    if format == Format::Json {
        screen.remark(screen.written(&failure.to_json()));
    } else {
        screen.remark(failure.to_string());
    }
    failure.exit
}

fn version(session: &mut Session) -> Result<Exit, Failure> {
    let own = env!("CARGO_PKG_VERSION");
    let node = session.api.get("/v1/version").and_then(|answer| session.api.read::<VersionAnswer>(&answer));
    if session.format == Format::Json {
        let node = node.ok().and_then(|node| serde_json::to_value(node).ok()).unwrap_or(Value::Null);
        session.screen.json(&json!({ "version": own, "node": node }));
        return Ok(Exit::Done);
    }
    session.screen.line(format!("causeway  {own}"));
    match node {
        Ok(VersionAnswer { version, command_version, node, cluster }) => {
            let cluster = cluster.map_or_else(String::new, |cluster| format!(" of cluster {cluster}"));
            session.screen.line(format!("node      {version}   node {node}{cluster}, command set {command_version}"));
        }
        Err(failure) => {
            let reason = failure.faults.first().map_or("", |fault| fault.message.as_str());
            session.screen.line(format!("node      unknown: {reason}"));
        }
    }
    Ok(Exit::Done)
}

fn inspect(directory: &Path, format: Format, screen: &mut Screen) -> Exit {
    match causeway_cluster::inspect::inspect(directory) {
        Ok(found) if format == Format::Json => {
            let database = match &found.database {
                Ok(contents) => json!({
                    "last_index": contents.last_index, "entries": contents.entries, "log_bytes": contents.bytes,
                    "routes": contents.routes.len(),
                }),
                Err(error) => json!({ "unreadable": error.to_string() }),
            };
            screen.json(&json!({
                "directory": found.directory, "node": found.identity.node,
                "cluster": found.identity.cluster.map(|cluster| cluster.to_string()), "database": database,
                "snapshots": found.snapshots.iter().map(|(index, _)| index).collect::<Vec<_>>(),
                "quarantined": found.quarantined,
            }));
            Exit::Done
        }
        Ok(found) => {
            screen.line(found.to_string().trim_end());
            Exit::Done
        }
        Err(error) => {
            let code = ErrorCode::DataDirectory;
            let failure =
                Failure::new(code, error.to_string()).advise("only the data of a stopped node can be looked at");
            screen.remark(failure.to_string());
            failure.exit
        }
    }
}

#[cfg(test)]
mod tests;

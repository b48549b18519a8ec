//! Logs to standard error, as text or JSON, filtered by level and module.
//!
//! WARN means that nothing was lost, ERROR that an operator has to act.

use std::fmt;
use std::io::{self, IsTerminal, Write};
use std::str::FromStr;

use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry};

use crate::printable::{one_line, printable};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSection {
    /// A level, or directives such as `info,causeway=debug`.
    pub level: String,
    pub format: LogFormat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    Text,
    /// One JSON object per line.
    Json,
}

/// Modules that log details of interest only to themselves at INFO.
const QUIET: &str = "actix_server=warn,actix_http=warn,rskafka=off";

/// Former names of modules, most of them in the single crate `causeway`, and their present names.
const FORMER_MODULES: &[(&str, &str)] = &[
    // The first match counts, so modules that moved within their crate stand before the crates.
    ("causeway::admin::auth", "causeway_admin::http::auth"),
    ("causeway::admin::divergence", "causeway_admin::links::divergence"),
    ("causeway::admin::drills", "causeway_admin::links::drills"),
    ("causeway::admin::failures", "causeway_admin::streams::failures"),
    ("causeway::admin::key_rotation", "causeway_admin::cluster::key_rotation"),
    ("causeway::admin::link_groups", "causeway_admin::links::groups"),
    ("causeway::admin::link_operations", "causeway_admin::links::operations"),
    ("causeway::admin::networks", "causeway_admin::instances::networks"),
    ("causeway::admin::node_changes", "causeway_admin::cluster::node_changes"),
    ("causeway::admin::nodes", "causeway_admin::cluster::nodes"),
    ("causeway::admin::partitions", "causeway_admin::streams::partitions"),
    ("causeway::admin::server", "causeway_admin::server"),
    ("causeway::admin::tls", "causeway_admin::http::tls"),
    ("causeway::admin::watch", "causeway_admin::streams::watch"),
    ("causeway::app::neighbours", "causeway::app::peer_status"),
    ("causeway::app::tenancy", "causeway::app::lease_renewer"),
    ("causeway::links::conductor", "causeway_dr::moves::driver"),
    ("causeway::links::delayed::giving", "causeway_dr::moves::deliver"),
    ("causeway::links::keeper", "causeway_dr::topics::sync"),
    ("causeway::links::progress", "causeway_dr::offsets::sync"),
    ("causeway::replicate::fetch", "causeway_replication::read::fetch"),
    ("causeway::replicate::grpc::given_back", "causeway_replication::grpc::redelivery"),
    ("causeway::replicate::history::allowance", "causeway_replication::read::cold_reads::quota"),
    ("causeway::replicate::late", "causeway_replication::recover::late"),
    ("causeway::replicate::property_writer", "causeway_replication::transform::property_writer"),
    ("causeway::replicate::selection", "causeway_replication::rocketmq::selection"),
    ("causeway::replicate::sink", "causeway_replication::write::sink"),
    ("causeway::supervisor::reluctance", "causeway_runtime::supervisor::stuck_membership"),
    ("causeway::admin", "causeway_admin"),
    ("causeway::certs", "causeway_certs"),
    ("causeway::connect", "causeway_runtime::connections"),
    ("causeway::lease", "causeway_replication::lease"),
    ("causeway::links", "causeway_dr::links"),
    ("causeway::relay", "causeway_runtime::relay"),
    ("causeway::replicate", "causeway_replication"),
    ("causeway::secrets", "causeway_runtime::secrets"),
    ("causeway::status", "causeway_runtime::status"),
    ("causeway::supervisor", "causeway_runtime::supervisor"),
    ("causeway::telemetry", "causeway_runtime::telemetry"),
    ("causeway::traces", "causeway_replication::traces"),
    ("causeway::verification", "causeway_runtime::verification"),
    ("causeway_admin::http::server", "causeway_admin::server"),
    ("causeway_admin::links::failover_rule", "causeway_dr::failover_rule"),
    ("causeway_admin::links::settings_sync", "causeway_dr::settings_sync"),
    ("causeway_runtime::links::stage_timer", "causeway_dr::sites::stage_timer"),
    ("causeway_runtime::links", "causeway_dr::links"),
    ("causeway_dr::links::delayed::deliver", "causeway_dr::moves::deliver"),
    ("causeway_dr::links::topics", "causeway_dr::topics"),
    ("causeway_dr::links::topic_sync", "causeway_dr::topics::sync"),
    ("causeway_dr::links::refill", "causeway_dr::topics::refill"),
    ("causeway_dr::links::drift", "causeway_dr::settings"),
    ("causeway_dr::links::delayed", "causeway_dr::delayed"),
    ("causeway_dr::links::recalls", "causeway_dr::delayed::recalls"),
    ("causeway_dr::links::switchover_driver", "causeway_dr::moves::driver"),
    ("causeway_dr::links::opening", "causeway_dr::moves::opening"),
    ("causeway_dr::links::offset_sync", "causeway_dr::offsets::sync"),
    ("causeway_dr::links::drills", "causeway_dr::offsets::drills"),
    ("causeway_dr::links::failure_log", "causeway_dr::offsets::failure_log"),
    ("causeway_dr::links::group_creation", "causeway_dr::offsets::group_creation"),
    ("causeway_dr::links::pops", "causeway_dr::offsets::pops"),
    ("causeway_dr::plan", "causeway_dr::moves::plan"),
    ("causeway_proxy", "causeway_rocketmq_grpc"),
];

/// A malformed log filter.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

/// Starts logging. A process has only one log, so further calls have no effect and return no error. This allows several
/// nodes in one process.
///
/// # Errors
/// [`Error`] if the filter is malformed.
pub fn init(section: &LogSection) -> Result<(), Error> {
    let filter = parse_filter(&section.level).map_err(Error)?;
    let layer = layer(section.format, colour(), std::io::stderr);
    // Fails only if logging has already started.
    let _ = tracing_subscriber::registry().with(layer.with_filter(filter)).try_init();
    Ok(())
}

fn layer<W: Write + 'static>(
    format: LogFormat,
    colour: bool,
    output: impl Fn() -> W + Send + Sync + 'static,
) -> Box<dyn Layer<Registry> + Send + Sync> {
    let layer = tracing_subscriber::fmt::layer();
    match format {
        LogFormat::Json => layer.with_writer(move || PrintableJson(output())).json().flatten_event(true).boxed(),
        LogFormat::Text => layer.with_writer(output).with_ansi(colour).fmt_fields(PrintableFields).boxed(),
    }
}

/// Writes the message and the fields of an event or span with their control characters escaped.
struct PrintableFields;

impl<'writer> FormatFields<'writer> for PrintableFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&one_line(&text))
    }
}

/// Escapes the control characters that JSON allows in strings. Each write is a whole line.
struct PrintableJson<W>(W);

impl<W: Write> Write for PrintableJson<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.write_all(printable(&String::from_utf8_lossy(line)).as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

fn colour() -> bool {
    std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Checks a log filter.
///
/// # Errors
/// Description of the fault.
pub fn check_filter(text: &str) -> Result<(), String> {
    parse_filter(text).map(|_| ())
}

fn parse_filter(text: &str) -> Result<Targets, String> {
    for directive in text.split(',').map(str::trim) {
        let (target, level) = match directive.split_once('=') {
            Some((target, level)) => (Some(target), level),
            None => (None, directive),
        };
        // The parser would read a single word as a module, and silently accept a mistyped level.
        if level.is_empty() || level.parse::<u8>().is_ok() || LevelFilter::from_str(level).is_err() {
            return Err(format!("{level:?} is not a level"));
        }
        let allowed = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':';
        if target.is_some_and(|target| target.is_empty() || !target.chars().all(allowed)) {
            return Err(format!("{directive:?} does not name a module"));
        }
    }
    // The operator's directives come later, so they take precedence for the same module.
    Targets::from_str(&format!("{QUIET},{}", renamed(text))).map_err(|error| error.to_string())
}

/// Replaces former module names, so that old filters continue to work.
fn renamed(text: &str) -> String {
    let current = |directive: &str| {
        // A module can have moved twice.
        let moved = FORMER_MODULES.iter().fold(directive.trim().to_owned(), |directive, (former, current)| {
            let rest = directive.strip_prefix(former).filter(|rest| rest.starts_with(['=', ':']));
            rest.map_or_else(|| directive.clone(), |rest| format!("{current}{rest}"))
        });
        // This one had nearly all of its crate in it.
        moved.replace("causeway_dr::links=", "causeway_dr=")
    };
    text.split(',').map(current).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_and_modules_are_read_and_slips_are_not() {
        for good in ["info", "WARN", "off", "info,causeway::replicate=debug", "info, causeway=trace"] {
            assert_eq!(check_filter(good), Ok(()), "{good}");
        }
        for bad in ["", "infoo", "3", "info,", "=debug", "causeway=loud", "a b=info", "info;debug"] {
            assert!(check_filter(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn an_operator_can_hear_the_quiet_modules() {
        let enabled =
            |text: &str| parse_filter(text).expect("valid").would_enable("actix_server::x", &tracing::Level::DEBUG);
        assert!(!enabled("debug"));
        assert!(enabled("info,actix_server=debug"));
    }

    #[test]
    fn filters_of_former_modules_go_on_working() {
        let enabled =
            |text: &str, target: &str| parse_filter(text).expect("valid").would_enable(target, &tracing::Level::DEBUG);
        assert!(enabled("info,causeway::replicate=debug", "causeway_replication::write::sink"));
        assert!(enabled("info, causeway::connect::refusals=debug", "causeway_runtime::connections::refusals"));
        assert!(enabled("info,causeway::replicate::sink=debug", "causeway_replication::write::sink"));
        assert!(!enabled("info,causeway::replicate=debug", "causeway_runtime::relay"));
        assert!(enabled("info,causeway=debug", "causeway_runtime::relay"), "a prefix covers all crates");
    }

    #[test]
    fn control_characters_in_messages_fields_and_spans_are_escaped() {
        let data = "a\u{1b}]0;x\u{7}\u{9b}\r\n\u{202e}b";
        let logged = |format| {
            let file = tempfile::NamedTempFile::new().unwrap();
            let output = file.reopen().unwrap();
            let log = tracing_subscriber::registry().with(layer(format, true, move || output.try_clone().unwrap()));
            tracing::subscriber::with_default(log, || {
                tracing::error_span!("task", name = %data).in_scope(|| tracing::error!(why = %data, "refused {data}"));
            });
            std::fs::read_to_string(file.path()).unwrap()
        };
        let (text, json) = (logged(LogFormat::Text), logged(LogFormat::Json));
        for line in [&text, &json] {
            assert!(!line.trim_end().contains(['\u{7}', '\u{9b}', '\r', '\n', '\u{202e}']), "{line:?}");
        }
        assert!(!text.contains("\u{1b}]") && text.contains("\u{1b}[31mERROR"), "{text:?}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&json).unwrap()["why"], data);
    }

    #[test]
    fn a_second_start_in_one_process_is_no_error() {
        let section = LogSection { level: "error".to_owned(), format: LogFormat::Json };
        assert!(init(&section).is_ok());
        assert!(init(&LogSection { format: LogFormat::Text, ..section }).is_ok());
    }
}

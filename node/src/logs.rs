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
    let directives: Vec<&str> = text.split(',').map(str::trim).collect();
    for &directive in &directives {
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
    Targets::from_str(&format!("{QUIET},{}", directives.join(","))).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_and_modules_are_read_and_slips_are_not() {
        for good in ["info", "WARN", "off", "info,causeway_replication=debug", "info, causeway=trace"] {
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
    fn a_filter_covers_the_modules_that_begin_with_its_name() {
        let enabled =
            |text: &str, target: &str| parse_filter(text).expect("valid").would_enable(target, &tracing::Level::DEBUG);
        assert!(enabled("info, causeway_replication=debug", "causeway_replication::write::sink"));
        assert!(!enabled("info,causeway_replication=debug", "causeway_runtime::relay"));
        assert!(enabled("info,causeway=debug", "causeway_runtime::relay"));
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

//! Defines every setting: path, form, default and description.
//!
//! The file reader, the environment, the example and the tests all use this table, so they cannot diverge. A key's unit
//! is the end of its name: `_ms` for milliseconds, `_bytes` for bytes, or the items that are counted. Values are plain
//! integers of that unit, without suffixes, so that there is only one way to write a value.

mod cold_reads;
mod console;
mod instance;
mod name_server;
mod node;
mod otlp;
mod relay;
mod replication;

/// Form of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// An integer in this closed range.
    Integer {
        minimum: i64,
        maximum: i64,
    },
    /// `true` or `false`.
    Switch,
    /// A [`causeway_core::name::Name`].
    Name,
    Path,
    /// An IP address and a port.
    Address,
    /// `host:port`.
    HostAndPort,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A log level or directives.
    LogFilter,
    /// A list of `host:port`.
    HostsAndPorts,
    /// 16 hexadecimal digits.
    Identity,
    /// Reference to a secret: `env:NAME` or `file:/path`. The value is never shown.
    SecretReference,
    Text,
}

/// A value from a file, a variable or a default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    Integer(i64),
    Switch(bool),
    Text(String),
    Texts(Vec<String>),
}

/// Default of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Preset {
    Integer(i64),
    Switch(bool),
    Text(&'static str),
    /// None; the key is optional.
    Nothing,
    /// None; the key has to be set.
    Required,
}

#[derive(Debug, Clone, Copy)]
pub struct Key {
    /// Section and name, separated by a dot.
    pub path: &'static str,
    pub form: Form,
    pub preset: Preset,
    /// Description in full sentences, without line breaks.
    pub doc: &'static str,
    /// Example for a key without a default.
    pub sample: &'static str,
}

/// Sections with their descriptions, in the order of the example file.
pub const SECTIONS: &[(&str, &str)] = &[
    ("node", "Who this node is and where it keeps its data."),
    ("cluster", "Other nodes of the same Causeway cluster. Without an address the node is alone."),
    ("http", "The HTTP interface: API, console and metrics."),
    ("console", "The console in the browser."),
    ("oidc", "Single sign-on to the console by OpenID Connect. It needs issuer, client_id and user_claim."),
    ("name_server", "A name server for applications, which then follow switchovers and failovers by themselves."),
    ("connection", "Connections to name servers and brokers of every instance."),
    ("replication", "How messages are copied. These hold for every stream of this node."),
    ("cold_reads", "How a long backlog is copied beside live messages."),
    (
        "relay",
        "How messages cross the distance to another region: a node beside the source reads them and sends them to the \
         owner of the partition, which stands beside the target. Only in a cluster of several nodes.",
    ),
    ("verification", "Copies are compared with their sources all the time, a few at a time."),
    ("schedule", "How often things are looked at and written down."),
    (
        "otlp",
        "Metrics and traces for an OpenTelemetry collector, sent as OTLP over HTTP. Without an endpoint nothing is sent; \
         /metrics answers either way.",
    ),
    ("log", "What is logged, always to standard error."),
];

const fn integer(path: &'static str, preset: i64, minimum: i64, maximum: i64, doc: &'static str) -> Key {
    Key { path, form: Form::Integer { minimum, maximum }, preset: Preset::Integer(preset), doc, sample: "" }
}

const fn switch(path: &'static str, preset: bool, doc: &'static str) -> Key {
    Key { path, form: Form::Switch, preset: Preset::Switch(preset), doc, sample: "" }
}

const fn text(path: &'static str, form: Form, preset: &'static str, doc: &'static str) -> Key {
    Key { path, form, preset: Preset::Text(preset), doc, sample: "" }
}

const fn optional(path: &'static str, form: Form, sample: &'static str, doc: &'static str) -> Key {
    Key { path, form, preset: Preset::Nothing, doc, sample }
}

const fn required(path: &'static str, form: Form, sample: &'static str, doc: &'static str) -> Key {
    Key { path, form, preset: Preset::Required, doc, sample }
}

/// Key of the file's version, before all sections.
pub const VERSION_KEY: &str = "version";

/// Array of tables with instances.
pub const INSTANCES: &str = "instances";

impl Key {
    /// Splits the path into section and name.
    #[must_use]
    pub fn split(&self) -> (&'static str, &'static str) {
        self.path.rsplit_once('.').unwrap_or(("", self.path))
    }

    /// Returns true if the value must not be shown.
    #[must_use]
    pub fn hides_value(&self) -> bool {
        self.form == Form::SecretReference
    }
}

/// All keys outside `[[instances]]`.
pub fn all() -> impl Iterator<Item = &'static Key> {
    let copying = node::KEYS.iter().chain(replication::KEYS).chain(cold_reads::KEYS).chain(relay::KEYS);
    copying.chain(otlp::KEYS).chain(console::KEYS).chain(name_server::KEYS)
}

/// All keys of an `[[instances]]` entry.
pub fn of_instance() -> impl Iterator<Item = &'static Key> {
    instance::KEYS.iter()
}

/// Finds a key by its path, outside `[[instances]]`.
#[must_use]
pub fn find(path: &str) -> Option<&'static Key> {
    all().find(|key| key.path == path)
}

/// Returns true for the name of a section.
#[must_use]
pub fn is_section(name: &str) -> bool {
    SECTIONS.iter().any(|(known, _)| *known == name)
}

/// Finds a key of an `[[instances]]` entry.
#[must_use]
pub fn find_in_instance(path: &str) -> Option<&'static Key> {
    of_instance().find(|key| key.path == path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_in_a_section_is_documented_and_has_its_unit_in_its_name() {
        for key in all() {
            let (section, name) = key.split();
            assert!(SECTIONS.iter().any(|(known, _)| *known == section), "{}", key.path);
            assert!(key.doc.ends_with('.'), "{}", key.path);
            if matches!(key.form, Form::Integer { .. }) {
                let units = [
                    "_ms",
                    "_bytes",
                    "_messages",
                    "_connections",
                    "_streams",
                    "_queues",
                    "_count",
                    "_percent",
                    "_per_second",
                    "_per_million",
                ];
                let has_unit = name == "id" || units.iter().any(|unit| name.ends_with(unit));
                assert!(has_unit, "{} has no unit", key.path);
            }
        }
        let mut paths: Vec<&str> = all().map(|key| key.path).collect();
        paths.sort_unstable();
        paths.dedup();
        assert_eq!(paths.len(), all().count());
    }
}

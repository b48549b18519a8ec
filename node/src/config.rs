//! Configuration of a node: one TOML file, overridden by `CAUSEWAY_*` variables, and checked as a whole.
//!
//! A setting passes through [`file`] (text to values with line numbers), [`env`] (overrides), [`resolve`] (types and
//! defaults) and [`validate`] (settings compared with each other). All steps add to one list of faults, so that users
//! see all of them at once. [`keys`] defines every setting, and [`example`] prints them as a commented file.
//!
//! Never contains a secret: credentials are references that [`causeway_runtime::secrets`] resolves.

mod console;
pub mod env;
pub mod example;
pub mod fault;
pub mod file;
pub mod instance;
pub mod keys;
mod name_server;
mod otlp;
mod plain_text;
mod relay;
mod replication;
pub mod resolve;
pub mod suggest;
pub mod validate;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use causeway_admin::settings::{ConsoleSettings, HttpSection};
use causeway_cluster::transport::TlsFiles;
use causeway_core::ids::{InstanceIdentity, NodeId};
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_name_server::NameServerSettings;
use causeway_replication::HistorySettings;
use causeway_replication::settings::ReplicateSettings;
use causeway_runtime::connections::settings::ConnectionSettings;
use causeway_runtime::relay::RelaySettings;
use causeway_runtime::secrets::{AllowedPlaces, Providers, SecretStore};
use causeway_runtime::telemetry::settings::OtlpSection;

pub use crate::config::fault::{Fault, Faults};
use crate::logs::LogSection;

/// The only supported version of the file.
pub const VERSION: i64 = 1;

/// Maximum size of the file, in bytes.
pub const MAXIMUM_FILE_BYTES: u64 = 1024 * 1024;

/// Checked configuration of a node.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    pub node: NodeSection,
    /// None for a node that is alone.
    pub cluster: Option<ClusterSection>,
    /// API, console and metrics.
    pub http: HttpSection,
    pub console: ConsoleSettings,
    /// Connections to name servers and brokers.
    pub connection: ConnectionSettings,
    pub replication: ReplicateSettings,
    /// Copying of a long backlog beside live messages.
    pub history: HistorySettings,
    /// Copying between regions through other nodes.
    pub relay: RelaySection,
    /// Comparison of copies with their sources.
    pub verification: VerificationSection,
    pub schedule: ScheduleSection,
    /// Export to an OpenTelemetry collector.
    pub otlp: OtlpSection,
    /// None unless the node is a name server for applications.
    pub name_server: Option<NameServerSettings>,
    pub log: LogSection,
    /// Instances that a start registers, or changes after an edit.
    pub instances: Vec<InstanceConfig>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeSection {
    /// Unique in the cluster, never reused.
    pub id: NodeId,
    pub name: Name,
    pub region: Name,
    /// Contains all data that the node must not lose. A relative path is relative to the working directory.
    pub data_directory: PathBuf,
    /// Locations from which secrets of instances may be read.
    pub secret_places: AllowedPlaces,
    /// Programs and addresses that may provide credentials of instances.
    pub credential_providers: Providers,
    /// File with the administrator's token, which every start commits.
    pub admin_token_file: Option<PathBuf>,
}

/// Connections between this node and other nodes of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSection {
    /// Address for connections from other nodes.
    pub listen: SocketAddr,
    /// Address under which other nodes reach this one, as `host:port`, if it is not [`Self::listen`].
    pub advertise: Option<String>,
    /// None is allowed only on loopback.
    pub tls: Option<ClusterTls>,
}

impl ClusterSection {
    /// Address that other nodes connect to.
    #[must_use]
    pub fn address(&self) -> String {
        self.advertise.clone().unwrap_or_else(|| self.listen.to_string())
    }
}

/// PEM files for mutual TLS between nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterTls {
    /// Authorities that may sign certificates of nodes.
    pub certificate_authority_file: PathBuf,
    /// Certificate chain of this node.
    pub certificate_file: PathBuf,
    pub key_file: PathBuf,
}

impl ClusterTls {
    /// Converts the paths to the type that the transport expects.
    #[must_use]
    pub fn files(&self) -> TlsFiles {
        TlsFiles {
            authorities: self.certificate_authority_file.clone(),
            chain: self.certificate_file.clone(),
            key: self.key_file.clone(),
        }
    }
}

/// Copying between regions through other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelaySection {
    /// Reads distant sources through other nodes, and reads sources for other nodes.
    pub enabled: bool,
    pub settings: RelaySettings,
    /// Number of connections for streams to each node that relays to this one.
    pub stream_connections: usize,
}

/// Comparison of copies with their sources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerificationSection {
    /// Messages read per second for verification; 0 disables it.
    pub messages_per_second: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScheduleSection {
    /// Interval between checkpoints of partitions that have made progress.
    pub checkpoint_interval: Duration,
    /// Interval between searches for new source queues.
    pub discovery_interval: Duration,
    /// Maximum time that a stopping node waits for requests in flight.
    pub shutdown_grace: Duration,
}

/// An instance in the configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceConfig {
    pub spec: InstanceSpec,
    /// Identity in provenance; random if not set.
    pub identity: Option<InstanceIdentity>,
}

/// A configuration with notes about it.
#[derive(Debug, Clone)]
pub struct Loaded {
    pub config: NodeConfig,
    /// Sentences about settings that are valid, but probably not intended.
    pub notes: Vec<String>,
}

impl NodeConfig {
    /// Limits a store to the locations and credential providers that this node allows, and guards its own.
    #[must_use]
    pub fn limited(&self, secrets: SecretStore) -> SecretStore {
        let Self { node, cluster, http, console, otlp, name_server, .. } = self;
        let paths = [
            Some(&node.data_directory),
            node.admin_token_file.as_ref(),
            cluster.as_ref().and_then(|cluster| cluster.tls.as_ref()).map(|tls| &tls.key_file),
            http.tls.as_ref().map(|tls| &tls.key_file),
            name_server.as_ref().and_then(|server| server.certificate.as_ref()).map(|files| &files.key),
        ];
        let own = [
            otlp.credential.as_ref(),
            console.prometheus.as_ref().and_then(|prometheus| prometheus.credential.as_ref()),
            console.oidc.as_ref().and_then(|oidc| oidc.client_secret.as_ref()),
        ];
        secrets
            .looking_in(node.secret_places.clone())
            .asking(node.credential_providers.clone())
            .guarding(paths.into_iter().flatten(), own.into_iter().flatten())
    }

    /// The defaults with this data directory, for the sandbox and tests.
    ///
    /// # Errors
    /// [`Faults`] if a default in [`keys`] is invalid, which a test excludes.
    pub fn with_data_directory(directory: &Path) -> Result<Self, Faults> {
        let mut config = parse("version = 1", "defaults", std::iter::empty())?.config;
        directory.clone_into(&mut config.node.data_directory);
        Ok(config)
    }
}

/// Reads a file and the environment of this process. Without a path, starts from the defaults.
///
/// # Errors
/// [`Faults`] with all faults.
pub fn load(path: Option<&Path>) -> Result<Loaded, Faults> {
    let variables = std::env::vars_os().filter_map(|(name, value)| {
        // A name that is not UTF-8 cannot be a key. In a value, invalid bytes are replaced.
        Some((name.into_string().ok()?, value.to_string_lossy().into_owned()))
    });
    match path {
        None => parse("version = 1", "defaults", variables),
        Some(path) => parse(&file::read(path)?, &path.display().to_string(), variables),
    }
}

/// Parses the text of a file and environment variables. `origin` names the file in messages.
///
/// # Errors
/// [`Faults`] with all faults.
pub fn parse(
    text: &str,
    origin: &str,
    variables: impl IntoIterator<Item = (String, String)>,
) -> Result<Loaded, Faults> {
    let mut faults = Vec::new();
    let mut draft = file::parse(text, origin, &mut faults);
    let mut notes = env::apply(&mut draft, variables, &mut faults);
    let config = resolve::resolve(&draft, &mut faults);
    notes.extend(config.as_ref().and_then(validate::traces_nowhere));
    if let Some(config) = &config {
        validate::validate(config, &draft, &mut faults);
    }
    match config {
        Some(config) if faults.is_empty() => Ok(Loaded { config, notes }),
        _ => Err(Faults::new(faults)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn by_default_no_secret_is_read_from_the_data_directory() {
        let folder = tempfile::tempdir().expect("a directory");
        let config = NodeConfig::with_data_directory(&folder.path().join("data")).expect("defaults are valid");
        let secrets = config.limited(SecretStore::without_key_file().expect("a store"));
        let file =
            |name| causeway_core::instance::SecretReference::File(folder.path().join(name).display().to_string());
        assert!(secrets.check_place(&file("data/secret.key")).is_err() && secrets.check_place(&file("qd")).is_ok());
    }

    #[test]
    fn the_example_is_the_defaults() {
        let example = parse(&example::example(), "example", std::iter::empty()).expect("the example is valid");
        let defaults = parse("version = 1", "defaults", std::iter::empty()).expect("defaults are valid");
        assert_eq!(format!("{:#?}", example.config), format!("{:#?}", defaults.config));
        assert!(example.notes.is_empty());
    }

    #[test]
    fn golden_default_file() {
        let config = parse(include_str!("config/testdata/default.toml"), "default.toml", []).expect("valid").config;
        assert_eq!(format!("{config:#?}\n"), include_str!("config/testdata/default.golden"));
    }

    #[test]
    fn golden_file_with_every_key() {
        let text = include_str!("config/testdata/every_key.toml");
        let config = parse(text, "every_key.toml", []).expect("valid").config;
        assert_eq!(format!("{config:#?}\n"), include_str!("config/testdata/every_key.golden"));
        for key in keys::all().chain(keys::of_instance()) {
            let sets = |line: &str| line.split_once(" = ").is_some_and(|(name, _)| key.path.ends_with(name));
            assert!(text.lines().any(sets), "{} is not set in every_key.toml", key.path);
        }
    }

    #[test]
    fn golden_faults() {
        let text = include_str!("config/testdata/faults.toml");
        let variables = [("CAUSEWAY_NODE_ID".to_owned(), "seven".to_owned())];
        let faults = parse(text, "faults.toml", variables).expect_err("full of faults");
        assert_eq!(format!("{faults}\n"), include_str!("config/testdata/faults.golden"));
    }

    fn loaded(bytes: &[u8]) -> Result<NodeConfig, String> {
        let folder = tempfile::tempdir().expect("a directory");
        let file = folder.path().join("causeway.toml");
        std::fs::write(&file, bytes).expect("writes");
        load(Some(&file)).map(|loaded| loaded.config).map_err(|faults| faults.to_string())
    }

    #[test]
    fn a_file_is_read_as_windows_editors_save_it() {
        let text = "\u{feff}Version = 1\r\n[HTTP]\r\nListen\u{a0}= “127.0.0.1：7511” # 端口\r\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(loaded(bytes).expect("valid").http.listen.port(), 7511);
        }
    }

    #[test]
    fn what_an_editor_left_unclear_is_refused_with_its_line() {
        for (bytes, line, cause) in [
            (&b"version = 1\n[log]\nlevel = \"\xb6\xcb\""[..], "line 3)", "save the file as UTF-8"),
            (b"version = 1\r\n# \xb6\xcb\xbf\xda\r\n", "line 2)", "save the file as UTF-8"),
            ("version = 1\n[node]\nname = \"a”\n".as_bytes(), "line 3)", "a typographic quote"),
            (
                "version = 1\n[node]\ndata_directory = \"/a\u{200b}\"\n".as_bytes(),
                "line 3)",
                "a zero-width space (U+200B)",
            ),
            (
                b"version = 1\n[http]\nlisten = \"127.0.0.1:1\"\n[HTTP]\nlisten = \"127.0.0.1:2\"",
                "line ",
                "once in capitals",
            ),
        ] {
            let faults = loaded(bytes).expect_err(cause);
            assert!(faults.contains(&format!("causeway.toml {line}")) && faults.contains(cause), "{faults}");
        }
    }

    #[test]
    fn a_directory_with_an_unusual_name_is_used() {
        let folder = tempfile::tempdir().expect("a directory");
        let data = folder.path().join("数据\u{3000}a");
        std::fs::create_dir(&data).expect("creates");
        let text = format!("version = 1\n[node]\ndata_directory = \"{}\"\n", data.display());
        assert_eq!(loaded(text.as_bytes()).expect("valid").node.data_directory, data);
    }

    #[test]
    fn each_key_alone_changes_the_configuration() {
        let shown = |text: &str| format!("{:?}", parse(text, "f", []).expect(text).config);
        let whole = include_str!("config/testdata/every_key.toml");
        let (default, mut section, mut seen) = (shown("version = 1"), "", 0);
        for line in whole.lines().take_while(|line| !line.starts_with("[[")) {
            if line.starts_with('[') {
                section = line;
            } else if line.contains('=') && !section.is_empty() {
                if section == "[cluster]" || line.contains("_file") {
                    // These keys depend on each other, so they are changed in the complete file.
                    let changed = whole.replacen(line, &line.replace('7', "8"), 1);
                    assert_ne!(shown(&changed), shown(whole), "{section} {line}");
                } else if matches!(section, "[oidc]" | "[name_server]") || line.starts_with("prometheus_") {
                    let without =
                        parse(&whole.replacen(line, "", 1), "f", []).map(|loaded| format!("{:?}", loaded.config));
                    assert_ne!(without.ok(), Some(shown(whole)), "{section} {line}");
                } else {
                    assert_ne!(shown(&format!("version = 1\n{section}\n{line}\n")), default, "{section} {line}");
                }
                seen += 1;
            }
        }
        assert_eq!(seen, keys::all().count());
    }

    proptest! {
        #[test]
        fn any_text_and_any_variable_is_read_or_refused(
            text in "\\PC{0,200}",
            lines in proptest::collection::vec("(version|\\[http\\]|\\[node\\]|\\[\\[instances\\]\\]|listen|id|tls|name|x\\.y) *=? *(1|-7|1e9|\"a:1\"|\\[1, \"b\"\\]|\\{a=1\\}|nan|true)?", 0..12),
            value in "\\PC{0,40}",
        ) {
            let variables = || keys::all().map(|key| (env::variable(key), value.clone()));
            let _ = parse(&text, "t", []);
            let _ = parse(&lines.join("\n"), "t", []);
            let _ = parse("version = 1", "t", variables());
        }
    }
}

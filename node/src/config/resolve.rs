//! Converts values into types and fills in defaults. An invalid value is reported as a fault and replaced with its
//! default, so that the remaining settings can be checked too.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use causeway_admin::settings::{HttpSection, HttpTls};
use causeway_core::file_text::hidden_character;
use causeway_core::ids::NodeId;
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_replication::HistorySettings;
use causeway_rocketmq::address::plain_letter;
use causeway_rocketmq::network::is_host_and_port;
use causeway_runtime::connections::settings::ConnectionSettings;
use causeway_runtime::secrets::{AllowedPlaces, InvalidPlace, InvalidProviders, Providers, parse_reference};

use crate::config::fault::{Fault, Origin};
use crate::config::file::{Draft, Setting, Settings};
use crate::config::keys;
use crate::config::keys::{Form, Key, Preset, Value};
use crate::config::{
    ClusterSection, ClusterTls, NodeConfig, NodeSection, ScheduleSection, VerificationSection, console, instance,
    name_server, otlp, relay, replication,
};
use crate::logs::{LogFormat, LogSection};

/// Combines the draft with the defaults. Returns none only if a default is invalid, which tests exclude.
#[must_use]
pub fn resolve(draft: &Draft, faults: &mut Vec<Fault>) -> Option<NodeConfig> {
    let instances = draft
        .instances
        .iter()
        .enumerate()
        .filter_map(|(position, entry)| instance::resolve(entry, position, faults))
        .collect();
    let mut values = Values::new(&draft.settings, "", faults);
    let otlp = otlp::resolve(&mut values);
    Some(NodeConfig {
        node: NodeSection {
            id: NodeId(values.count("node.id")),
            name: values.name("node.name")?,
            region: values.name("node.region")?,
            data_directory: PathBuf::from(values.text("node.data_directory")),
            secret_places: secret_places(&mut values),
            credential_providers: credential_providers(&mut values),
            admin_token_file: values.optional_text("node.admin_token_file").map(PathBuf::from),
        },
        cluster: cluster(&mut values),
        http: HttpSection { listen: values.address("http.listen"), tls: http_tls(&mut values) },
        console: console::resolve(&mut values),
        connection: ConnectionSettings {
            connect_timeout: values.milliseconds("connection.connect_timeout_ms"),
            request_timeout: values.milliseconds("connection.request_timeout_ms"),
            unacknowledged: values.milliseconds("connection.tcp_user_timeout_ms"),
            send_connections: values.size("connection.send_connections"),
            admin_requests_per_second: values.small("connection.admin_requests_per_second"),
        },
        replication: replication::resolve(&mut values),
        history: HistorySettings {
            after: values.milliseconds("cold_reads.after_ms"),
            share_percent: values.small("cold_reads.share_percent"),
        },
        relay: relay::resolve(&mut values, otlp.traced()),
        verification: VerificationSection { messages_per_second: values.small("verification.messages_per_second") },
        schedule: ScheduleSection {
            checkpoint_interval: values.milliseconds("schedule.checkpoint_interval_ms"),
            discovery_interval: values.milliseconds("schedule.discovery_interval_ms"),
            shutdown_grace: values.milliseconds("schedule.shutdown_grace_ms"),
        },
        otlp,
        name_server: name_server::resolve(&mut values),
        log: LogSection {
            level: values.text("log.level"),
            format: if values.text("log.format") == "json" { LogFormat::Json } else { LogFormat::Text },
        },
        instances,
    })
}

fn secret_places(values: &mut Values<'_>) -> AllowedPlaces {
    const PATH: &str = "node.secret_places";
    let places = values.optional_text(PATH).unwrap_or_default();
    places.parse().unwrap_or_else(|invalid: InvalidPlace| {
        if let Some(setting) = values.settings.get(PATH) {
            values.refuse(PATH, setting, invalid.to_string(), "write places as file:/run/secrets/ or env:QD_*");
        }
        AllowedPlaces::default()
    })
}

fn credential_providers(values: &mut Values<'_>) -> Providers {
    const PATH: &str = "node.credential_providers";
    let providers = values.optional_text(PATH).unwrap_or_default();
    providers.parse().unwrap_or_else(|invalid: InvalidProviders| {
        if let Some(setting) = values.settings.get(PATH) {
            values.refuse(PATH, setting, invalid.to_string(), "write command:/path/of/program or http://HOST/path");
        }
        Providers::default()
    })
}

/// Returns none if one of the two files is missing; `validate` reports that.
fn http_tls(values: &mut Values<'_>) -> Option<HttpTls> {
    let files = values.optional_text("http.certificate_file").zip(values.optional_text("http.key_file"));
    let client_authority_file = values.optional_text("http.client_authority_file").map(PathBuf::from);
    let (certificate, key) = files?;
    Some(HttpTls { certificate_file: certificate.into(), key_file: key.into(), client_authority_file })
}

/// Leaves out `tls` if one of its files is missing; `validate` reports that.
fn cluster(values: &mut Values<'_>) -> Option<ClusterSection> {
    let advertise = values.optional_host_and_port("cluster.advertise");
    let authority = values.optional_text("cluster.certificate_authority_file");
    let certificate = values.optional_text("cluster.certificate_file");
    let key = values.optional_text("cluster.key_file");
    values.optional_text("cluster.listen")?;
    let tls = authority.zip(certificate).zip(key).map(|((authority, certificate), key)| ClusterTls {
        certificate_authority_file: PathBuf::from(authority),
        certificate_file: PathBuf::from(certificate),
        key_file: PathBuf::from(key),
    });
    Some(ClusterSection { listen: values.address("cluster.listen"), advertise, tls })
}

/// Reads typed values from settings and collects faults.
pub(super) struct Values<'a> {
    settings: &'a Settings,
    /// Prefix of key paths in messages.
    prefix: &'a str,
    faults: &'a mut Vec<Fault>,
}

impl<'a> Values<'a> {
    pub(super) fn new(settings: &'a Settings, prefix: &'a str, faults: &'a mut Vec<Fault>) -> Self {
        Self { settings, prefix, faults }
    }

    fn key(&self, path: &str) -> Option<&'static Key> {
        if self.prefix.is_empty() { keys::find(path) } else { keys::find_in_instance(path) }
    }

    fn default_integer(&self, path: &str) -> i64 {
        match self.key(path).map(|key| key.preset) {
            Some(Preset::Integer(value)) => value,
            _ => 0,
        }
    }

    /// Integer within the range of the key.
    pub(super) fn integer(&mut self, path: &str) -> i64 {
        let default = self.default_integer(path);
        let (Some(key), Some(setting)) = (self.key(path), self.settings.get(path)) else {
            return default;
        };
        let (Form::Integer { minimum, maximum }, Value::Integer(value)) = (key.form, &setting.value) else {
            return default;
        };
        if (minimum..=maximum).contains(value) {
            return *value;
        }
        let reason = if maximum == i64::MAX {
            format!("the value has to be at least {minimum}")
        } else {
            format!("the value has to be from {minimum} to {maximum}")
        };
        self.refuse(path, setting, reason, format!("the default is {default}"));
        default
    }

    pub(super) fn count(&mut self, path: &str) -> u64 {
        u64::try_from(self.integer(path)).unwrap_or_default()
    }

    pub(super) fn size(&mut self, path: &str) -> usize {
        usize::try_from(self.integer(path)).unwrap_or(usize::MAX)
    }

    pub(super) fn small(&mut self, path: &str) -> u32 {
        u32::try_from(self.integer(path)).unwrap_or(u32::MAX)
    }

    pub(super) fn milliseconds(&mut self, path: &str) -> Duration {
        Duration::from_millis(self.count(path))
    }

    pub(super) fn switch(&mut self, path: &str) -> bool {
        let default = matches!(self.key(path).map(|key| key.preset), Some(Preset::Switch(true)));
        match self.settings.get(path).map(|setting| &setting.value) {
            Some(Value::Switch(value)) => *value,
            _ => default,
        }
    }

    /// Text as given, or the default.
    pub(super) fn text(&mut self, path: &str) -> String {
        let default = match self.key(path).map(|key| key.preset) {
            Some(Preset::Text(text)) => text.to_owned(),
            _ => String::new(),
        };
        self.optional_text(path).unwrap_or(default)
    }

    /// Text of an optional key.
    pub(super) fn optional_text(&mut self, path: &str) -> Option<String> {
        let setting = self.settings.get(path)?;
        let Value::Text(text) = &setting.value else {
            return None;
        };
        if text.trim().is_empty() {
            self.refuse(path, setting, "the value is empty", "give a value or remove the key");
            return None;
        }
        let form = self.key(path).map(|key| key.form);
        // Other forms have rules of their own for the characters of a value.
        if matches!(form, Some(Form::Path | Form::SecretReference))
            && let Some(what) = hidden_character(text)
            && !names_existing_file(text)
        {
            self.refuse(path, setting, format!("the value {what}"), "write the value again without that");
            return None;
        }
        if let Some(Form::Choice(words)) = form
            && !words.contains(&text.as_str())
        {
            self.refuse(
                path,
                setting,
                "this is none of the words it can be",
                format!("use one of: {}", words.join(", ")),
            );
            return None;
        }
        Some(text.clone())
    }

    /// Name of an optional key.
    pub(super) fn optional_name(&mut self, path: &str) -> Option<Name> {
        let text = self.optional_text(path)?;
        match Name::new(text) {
            Ok(name) => Some(name),
            Err(invalid) => {
                let setting = self.settings.get(path)?;
                self.refuse(path, setting, invalid.to_string(), "choose another name");
                None
            }
        }
    }

    fn name(&mut self, path: &str) -> Option<Name> {
        self.optional_name(path).or_else(|| match self.key(path)?.preset {
            Preset::Text(text) => Name::new(text).ok(),
            _ => None,
        })
    }

    /// `host:port` of an optional key.
    fn optional_host_and_port(&mut self, path: &str) -> Option<String> {
        let text = plain(&self.optional_text(path)?);
        if is_host_and_port(&text) {
            return Some(text);
        }
        let setting = self.settings.get(path)?;
        self.refuse(path, setting, "this is not a host and a port", "write it as node-1.example:7501");
        None
    }

    pub(super) fn address(&mut self, path: &str) -> SocketAddr {
        let text = self.text(path);
        match SocketAddr::from_str(&plain(&text)) {
            Ok(address) => address,
            Err(_) => {
                if let Some(setting) = self.settings.get(path) {
                    let reason = "this is not an IP address and a port";
                    self.refuse(path, setting, reason, "write it as 127.0.0.1:7500 or [::1]:7500");
                }
                SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0))
            }
        }
    }

    /// Reference to a secret, of an optional key.
    pub(super) fn secret_reference(&mut self, path: &str) -> Option<SecretReference> {
        let text = self.optional_text(path)?;
        let reference = parse_reference(&text).ok();
        if reference.is_none() {
            let reason = "this is not a reference to a secret (the value is not shown)";
            self.refuse_unseen(path, reason, "write env:NAME or file:/path; change the secret if this was one");
        }
        reference
    }

    /// Reports an invalid value without showing it, because it may contain a secret.
    pub(super) fn refuse_unseen(&mut self, path: &str, reason: &str, remedy: &str) {
        let origin = self.settings.get(path).map_or(Origin::Nowhere, |setting| setting.origin.clone());
        self.faults.push(Fault::new(self.shown(path), origin, reason, remedy));
    }

    /// Reports an invalid value.
    pub(super) fn refuse(
        &mut self,
        path: &str,
        setting: &Setting,
        reason: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        let fault = Fault::new(self.shown(path), setting.origin.clone(), reason, remedy);
        let hidden = self.key(path).is_none_or(Key::hides_value);
        self.faults.push(if hidden { fault } else { fault.value(display(&setting.value)) });
    }

    /// Reports a missing required key.
    pub(super) fn missing(&mut self, path: &str, origin: &Origin) {
        let sample = self.key(path).map_or("", |key| key.sample);
        let last = path.rsplit('.').next().unwrap_or(path);
        let remedy = format!("set it, for example: {last} = {sample}");
        self.faults.push(Fault::new(self.shown(path), origin.clone(), "the key has to be set", remedy));
    }

    fn shown(&self, path: &str) -> String {
        if self.prefix.is_empty() { path.to_owned() } else { format!("{}.{path}", self.prefix) }
    }
}

/// True if a file or directory has exactly this name, so its unusual characters are intended.
fn names_existing_file(text: &str) -> bool {
    Path::new(text.strip_prefix("file:").unwrap_or(text)).exists()
}

/// An address without full-width and invisible characters.
fn plain(address: &str) -> String {
    let plain: String = address.chars().filter_map(plain_letter).collect();
    plain.trim().to_owned()
}

/// Formats a value as in the file.
pub(super) fn display(value: &Value) -> String {
    match value {
        Value::Integer(number) => number.to_string(),
        Value::Switch(value) => value.to_string(),
        Value::Text(text) => format!("{text:?}"),
        Value::Texts(texts) => format!("{texts:?}"),
    }
}

//! Files that declare networks, instances, links, sites, streams, users and event buses, in the form of API requests.

use std::collections::{BTreeMap, BTreeSet};

use causeway_api::bus::PutBus;
use causeway_api::bus_rule::{PutConnection, PutDestination, PutRule, PutSecret};
use causeway_api::bus_source::PutSource;
use causeway_api::change::VersionAnswer;
use causeway_api::event_stream::PutEventStream;
use causeway_api::hosted::GROUP_AND_TOPIC;
use causeway_api::link::{CreateLink, LinkView};
use causeway_api::network::{NetworkView, PutNetwork};
use causeway_api::site::PutSite;
use causeway_api::user::{PutUser, UserView};
use causeway_api::{CreateInstance, CreateStream, InstanceView, SecretInput, StreamView};
use causeway_core::error_code::ErrorCode;
use causeway_core::stream::DesiredState;
use causeway_rocketmq::address::read_list;
use serde::{Deserialize, Serialize};

use crate::cli::exit::Failure;
use crate::cli::{Session, site};

mod files;

/// Supported version of the file format.
const VERSION: u32 = 1;

/// Format version of Causeway 0.3.0.
const OLDEST_NODE_FORMAT: u16 = 8;

/// Contents of a file. Objects that it does not name are left unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Declaration {
    /// Version of the file format.
    pub version: u32,
    /// In the form of `POST /v1/networks`. Passwords are references.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub networks: Vec<PutNetwork>,
    /// In the form of `POST /v1/instances`. Secrets are references.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub instances: Vec<CreateInstance>,
    /// In the form of `POST /v1/links`. Contains no streams, because a link creates its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<CreateLink>,
    /// In the form of `POST /v1/sites`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<PutSite>,
    /// In the form of `POST /v1/streams`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub streams: Vec<CreateStream>,
    /// In the form of `POST /v1/users`. Contains no credentials, which are created by commands.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<PutUser>,
    /// The whole allow-list of targets. Left out, it stays as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow: Option<Vec<String>>,
    /// In the form of `POST /v1/secrets`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<PutSecret>,
    /// In the form of `POST /v1/connections`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub connections: Vec<PutConnection>,
    /// In the form of `POST /v1/destinations`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub destinations: Vec<PutDestination>,
    /// In the form of `POST /v1/buses`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buses: Vec<PutBus>,
    /// In the form of `POST /v1/rules`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<PutRule>,
    /// In the form of `POST /v1/sources`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<PutSource>,
    /// In the form of `POST /v1/event-streams`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub event_streams: Vec<PutEventStream>,
    /// Names of the sections that were written, empty ones too.
    #[serde(skip)]
    pub sections: BTreeSet<String>,
}

impl Declaration {
    /// Replaces addresses by the form in which nodes keep them, so that they can be compared. Invalid ones stay as they
    /// are: the plan tells them with all other faults.
    fn read_addresses(&mut self) {
        for CreateInstance { rocketmq, .. } in &mut self.instances {
            // Nodes keep these in order.
            for names in rocketmq.hosted.iter_mut().flat_map(|hosted| [&mut hosted.topics, &mut hosted.groups]) {
                names.sort_by(|one, other| one.split(GROUP_AND_TOPIC).cmp(other.split(GROUP_AND_TOPIC)));
                names.dedup();
            }
            for typed in [&mut rocketmq.name_servers, &mut rocketmq.administration] {
                if let Ok(addresses) = read_list(typed) {
                    *typed = addresses;
                }
            }
        }
    }

    fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        if self.version != VERSION {
            faults.push(format!("this release reads files that begin with version: {VERSION}"));
        }
        let mut names = BTreeSet::new();
        // Aliases count too, because a name must identify one network.
        let networks = self.networks.iter().flat_map(|network| {
            let aliases = network.aliases.iter().filter(|alias| **alias != network.name);
            std::iter::once(&network.name).chain(aliases).map(|name| ("network", name.as_str()))
        });
        let instances = self.instances.iter().map(|instance| ("instance", instance.name.as_str()));
        let links = self.links.iter().map(|link| ("link", link.name.as_str()));
        let links = links.chain(self.sites.iter().map(|site| ("site", site.name.as_str())));
        let streams = self.streams.iter().map(|stream| ("stream", stream.name.as_str()));
        let users = self.users.iter().map(|user| ("user", user.name.as_str()));
        let objects = self.bus_objects();
        let of_buses = objects.iter().map(|(noun, name, _)| (noun.word(), name.as_str()));
        for (kind, name) in networks.chain(instances).chain(links).chain(streams).chain(users).chain(of_buses) {
            if !names.insert((kind, name)) {
                faults.push(format!("{kind} {name} is there twice"));
            }
        }
        faults.extend(self.bus_faults());
        let is_clear = |secret: &Option<SecretInput>| matches!(secret, Some(SecretInput::Value(_)));
        let instances = self.instances.iter().map(|instance| {
            let settings = &instance.rocketmq;
            let secrets = [&settings.access_key, &settings.secret, &settings.security_token];
            ("instance", &instance.name, secrets.into_iter().any(is_clear))
        });
        let networks = self.networks.iter().map(|network| {
            let mut proxies = network.paths.iter().filter_map(|path| path.proxy.as_ref());
            ("network", &network.name, proxies.any(|proxy| is_clear(&proxy.password)))
        });
        for (kind, name, _) in networks.chain(instances).filter(|(.., is_clear)| *is_clear) {
            faults.push(format!(
                "{kind} {name} has a secret in clear: write {{env: NAME}} or {{file: PATH}}, which the node reads"
            ));
        }
        faults
    }

    /// Reads the objects of a cluster, and the names of those that are not running. Leaves out users if the caller may
    /// not see them.
    ///
    /// # Errors
    /// [`Failure`] if the node is unreachable.
    pub fn of_cluster(session: &Session) -> Result<(Self, Vec<String>), Failure> {
        let read = match Present::read(session, true) {
            Err(failure) if failure.has(ErrorCode::Forbidden) => Present::read(session, false),
            read => read,
        };
        let Present { networks, instances, links, sites, streams, users, paused, .. } = read?;
        let mut declared = Self {
            version: VERSION,
            networks: networks.into_iter().map(|(_, network)| network).collect(),
            instances: instances.into_iter().map(|(_, instance)| instance).collect(),
            links: links.into_iter().map(|(_, link)| link).collect(),
            sites: sites.into_iter().map(|(_, site)| site).collect(),
            streams: streams.into_iter().map(|(_, stream)| stream).collect(),
            users: users.into_iter().map(|(_, user)| user).collect(),
            ..Self::default()
        };
        declared.add_buses_of(session)?;
        Ok((declared, paused))
    }
}

/// Objects of a cluster with their versions.
#[derive(Debug)]
pub struct Present {
    pub networks: Vec<(u64, PutNetwork)>,
    pub instances: Vec<(u64, CreateInstance)>,
    pub links: Vec<(u64, CreateLink)>,
    /// Configured source and target of the links that connect other instances now.
    pub declared: BTreeMap<String, [String; 2]>,
    pub sites: Vec<(u64, PutSite)>,
    /// Streams that do not belong to a link.
    pub streams: Vec<(u64, CreateStream)>,
    pub users: Vec<(u64, PutUser)>,
    /// Links and streams that are not running, as `stream orders`.
    pub paused: Vec<String>,
}

impl Present {
    /// Reads the objects from the node. Users are optional, because most callers may not see them.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn read(session: &Session, with_users: bool) -> Result<Self, Failure> {
        let api = &session.api;
        expect_supported(&api.read(&api.get("/v1/version")?)?)?;
        let mut paused = Vec::new();
        let instances = api.list("/v1/instances")?.into_iter().map(|item| {
            let view: InstanceView = api.read(&item)?;
            Ok::<_, Failure>((view.version, of_instance(view)))
        });
        let networks = api.list("/v1/networks")?.into_iter().map(|item| {
            let view: NetworkView = api.read(&item)?;
            Ok::<_, Failure>((view.version, view.into_request()))
        });
        let (mut links, mut declared) = (Vec::new(), BTreeMap::new());
        for item in api.list("/v1/links")? {
            let view: LinkView = api.read(&item)?;
            declared.extend(view.declared.clone().map(|ends| (view.name.to_string(), ends.map(|end| end.to_string()))));
            paused.extend((view.desired != DesiredState::Running).then(|| format!("link {}", view.name)));
            let primary = (view.primary != view.source).then(|| view.primary.to_string());
            links.push((view.version, CreateLink { primary, ..view.into_request() }));
        }
        let sites = site::present(session)?;
        let mut streams = Vec::new();
        for item in api.list("/v1/streams")? {
            let view: StreamView = api.read(&item)?;
            if view.link.is_none() {
                paused.extend((view.desired != DesiredState::Running).then(|| format!("stream {}", view.name)));
                streams.push((view.version, view.into_request()));
            }
        }
        let users = if with_users { api.list("/v1/users")? } else { Vec::new() };
        let users = users.into_iter().map(|item| {
            let UserView { name, role, streams, topics, buses, version, .. } = api.read(&item)?;
            let topics = Some(topics).filter(|topics| !topics.is_empty());
            Ok::<_, Failure>((
                version,
                PutUser { name, role, streams, topics, buses: Some(buses).filter(|buses| !buses.is_empty()) },
            ))
        });
        let instances = instances.collect::<Result<_, _>>()?;
        let networks = networks.collect::<Result<_, _>>()?;
        Ok(Self {
            networks,
            instances,
            links,
            declared,
            sites,
            streams,
            users: users.collect::<Result<_, _>>()?,
            paused,
        })
    }
}

/// Refuses a node before 0.3.0, whose objects would be read only in part.
fn expect_supported(VersionAnswer { version, command_version, .. }: &VersionAnswer) -> Result<(), Failure> {
    if *command_version >= OLDEST_NODE_FORMAT {
        return Ok(());
    }
    let message = format!("the node runs Causeway {version}, and this command needs 0.3.0 or later");
    Err(Failure::new(ErrorCode::Malformed, message).advise("upgrade the node, or use the program of its release"))
}

/// Encrypted secrets are not exported. They become `kept`, which only a cluster that has them accepts.
fn of_instance(view: InstanceView) -> CreateInstance {
    CreateInstance {
        name: view.name.to_string(),
        region: view.region.to_string(),
        identity: Some(view.identity.to_string()),
        rocketmq: view.rocketmq.into_settings(|text| text.parse().unwrap_or(SecretInput::Kept {})),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use causeway_core::topic::StartPosition;

    use super::*;
    use crate::cli::exit::Exit;
    use crate::cli::tests::run_against;

    fn read(text: &str) -> Result<Declaration, String> {
        read_bytes(text.as_bytes())
    }

    fn read_bytes(bytes: &[u8]) -> Result<Declaration, String> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(bytes).unwrap();
        Declaration::read(file.path()).map_err(|failure| failure.to_string())
    }

    const FILE: &str = "
version: 1
networks:
  - name: vpc-1
    paths: [{region: cn-hohhot, proxy: {protocol: socks5, address: p:1080, user: ann, password: {env: P}}}, {}]
instances:
  - name: qingdao
    region: cn-qingdao
    rocketmq:
      name_servers: [10.0.0.5:9876]
      network: vpc-1
      access_key: {env: QD_KEY}
      secret: {file: /run/secrets/qd}
  - name: hohhot
    region: cn-hohhot
    rocketmq: {name_servers: [10.1.0.5:9876], credentials: file:/run/secrets/hohhot.json}
links:
  - name: dr
    source: qingdao
    target: hohhot
    topics: {include: [pay*], exclude: [tests-*]}
streams:
  - name: orders
    source:
      instance: qingdao
      topic: orders
      start: {offset: 7}
      filter: {tag: paid}
    target: {instance: hohhot, topic: orders}
users:
  - {name: ann, role: operator, streams: [orders-*], topics: [orders-*, hohhot/orders]}
";

    #[test]
    fn a_file_is_what_the_api_takes_and_comes_back_the_same() {
        let declared = read(FILE).unwrap();
        assert_eq!(declared.instances[0].rocketmq.access_key, Some(SecretInput::Env("QD_KEY".to_owned())));
        assert_eq!(declared.streams[0].source.filter.tag, "paid");
        assert_eq!(declared.links[0].topics.exclude[0].to_string(), "tests-*");
        let written = crate::cli::yaml::to_string(&declared).unwrap();
        assert_eq!(read(&written).unwrap(), declared, "{written}");
    }

    #[test]
    fn a_node_before_0_3_0_is_refused() {
        let version = serde_json::json!({ "version": "0.2.0", "command_version": 7, "node": 1, "cluster": null });
        let (exit, out, err, _) = run_against(vec![(200, version.to_string())], &["export"]);
        assert_eq!(out, "");
        assert!(exit != Exit::Done && err.contains("runs Causeway 0.2.0, and this command needs 0.3.0"), "{err}");
    }

    #[test]
    fn a_file_is_taken_as_people_type_it() {
        let declared = read(FILE).unwrap();
        let typed = FILE
            .replace("[10.0.0.5:9876]", "10.0.0.5:9876;")
            .replace("[10.1.0.5:9876]", "['http://10.1.0.5：9876']")
            .replace("{offset: 7}", "offset:7")
            .replace('\n', "\r\n");
        assert_eq!(read(&typed).unwrap(), declared);
        let utf16: Vec<u8> = format!("\u{feff}{typed}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read_bytes(&utf16).unwrap(), declared);
        let gb18030 = [&b"# \xb6\xcb\xbf\xda\n"[..], FILE.as_bytes()].concat();
        assert!(read_bytes(&gb18030).unwrap_err().contains("line 1 is neither UTF-8 nor UTF-16"));
        let timed = read(&FILE.replace("{offset: 7}", "2026-11-20T08:00:00Z")).unwrap();
        assert_eq!(timed.streams[0].source.start, StartPosition::Timestamp(1_795_161_600_000));
    }

    #[test]
    fn signs_of_yaml_are_explained_with_all_their_lines() {
        let number = |text: &str| FILE.lines().position(|line| line.contains(text)).unwrap() + 1;
        let (topics, topic, region) = (number("topics:"), number("topic: orders"), number("region: cn-qingdao"));
        let wrong = FILE
            .replace("[pay*]", "[*]")
            .replace("      topic: orders\n", "      topic: %DLQ%billing\n")
            .replace("    region: cn-qingdao", "\tregion: cn-qingdao");
        let fault = read(&wrong).unwrap_err();
        for said in [
            format!("line {topics}: a text that begins with *, %, @ or ` needs quotes"),
            format!("line {topic}: a text that begins with"),
            format!("line {region}: it is indented with a tab"),
        ] {
            assert!(fault.contains(&said), "{said}: {fault}");
        }
        for (from, to, said) in [
            ("version: 1", "version: “1”", "line 2: it has typographic quotes"),
            ("version: 1", "version：1", "line 2: it has a full-width colon"),
            ("version: 1", "version:\u{a0}1", "line 2: a no-break space (U+00A0) follows the colon"),
            ("version: 1", "```yaml\nversion: 1", "line 2: it marks where a page shows a file"),
        ] {
            let fault = read(&FILE.replace(from, to)).unwrap_err();
            assert!(fault.contains(said), "{fault}");
        }
        let unclear = [FILE.as_bytes(), b"  - {name: \xb6\xcb, role: viewer}\n"].concat();
        let fault = read_bytes(&unclear).unwrap_err();
        assert!(fault.contains(&format!("line {} is neither UTF-8", FILE.lines().count() + 1)), "{fault}");
    }

    #[test]
    fn faults_of_several_entries_are_reported_at_once() {
        let wrong = FILE.replace("region: cn-hohhot\n", "regoin: cn-hohhot\n").replace("role: operator", "role: boss");
        let fault = read(&wrong).unwrap_err();
        assert!(fault.contains("regoin") && fault.contains("boss"), "{fault}");
    }

    #[test]
    fn what_cannot_be_is_reported_with_its_place() {
        for (from, to, said) in [
            ("version: 1", "version: 2", "begin with version: 1"),
            ("region: cn", "regoin: cn", "regoin"),
            ("role: operator", "role: boss", "boss"),
            ("{env: QD_KEY}", "{value: abc}", "instance qingdao has a secret in clear"),
            ("{env: P}", "{value: abc}", "network vpc-1 has a secret in clear"),
            ("users:", "users:\n  - {name: ann, role: viewer}", "user ann is there twice"),
            ("instances:", "  - {name: vpc-2, aliases: [vpc-1]}\ninstances:", "network vpc-1 is there twice"),
        ] {
            let fault = read(&FILE.replace(from, to)).unwrap_err();
            assert!(fault.contains(said), "{fault}");
        }
        for wrong in ["hunter2", "{hunter2: QD_KEY}", "[hunter2]", "{env: [hunter2]}"] {
            let fault = read(&FILE.replace("{env: QD_KEY}", wrong)).unwrap_err();
            assert!(fault.contains("a secret is given as") && !fault.contains("hunter2"), "{fault}");
        }
    }
}

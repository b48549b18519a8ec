//! The types of targets and their parameters, with the names that EventBridge has for them.

use causeway_core::bus::same_key;

use crate::parameters::Parameters;
use crate::robot::{self, Vendor};
use crate::{Target, auth, elasticsearch, webhook};

pub use crate::webhook::METHODS;

/// Parameters of the cloud's networks and roles. They are stored and returned, and have no effect.
const IGNORED: &[&str] = &[
    "Network",
    "NetworkType",
    "VpcId",
    "VSwitchId",
    "VSwitchIds",
    "SecurityGroupId",
    "VPCNameAndId",
    "VSwitchesNameAndId",
    "SecurityGroupNameAndId",
    "RegionId",
    "InstanceType",
    "AccountType",
    "AccountId",
    "RAMRoleName",
    "TargetType",
    "Acks",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Use {
    Constant,
    /// A constant that decides where secrets are sent. If it changes, they have to be given again.
    Address,
    /// An address that may be given as `secret:NAME`.
    Url,
    /// A constant that is sealed, or given as `secret:NAME`.
    Secret,
    /// Made from each event, in any of the four forms.
    PerEvent,
    Ignored,
}

#[derive(Debug)]
pub struct Key {
    /// With a dot at its end, it stands for all names that begin so.
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    pub usage: Use,
}

const fn key(name: &'static str, usage: Use, aliases: &'static [&'static str]) -> Key {
    Key { name, aliases, usage }
}

/// Creates a target; none after a fault.
type Open = fn(&mut Parameters) -> Option<Box<dyn Target>>;

/// Code behind a type.
#[derive(Debug, Clone, Copy)]
pub enum Driver {
    /// In this crate. `check` reads the parameters of a connection.
    Here {
        open: Open,
        check: fn(&mut Parameters),
    },
    /// This build lacks the cargo feature with the name of the type.
    NotBuilt,
    /// Needs the registered instances, so the caller creates it.
    Rocketmq,
    Bus,
}

#[derive(Debug)]
pub struct Kind {
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    /// Parameters that a connection can hold instead of the target.
    pub shared: &'static [&'static [Key]],
    pub own: &'static [Key],
    pub driver: Driver,
}

macro_rules! driver {
    ($feature:literal, $module:ident) => {{
        #[cfg(feature = $feature)]
        let driver = Driver::Here { open: crate::$module::open, check: crate::$module::check };
        #[cfg(not(feature = $feature))]
        let driver = Driver::NotBuilt;
        driver
    }};
}

const BODY: Key = key("body", Use::PerEvent, &[]);
const CONNECTION: Key = key("connection", Use::Address, &["InstanceId"]);
const AUTHORITY: &[Key] = &[key("ca_certificate", Use::Address, &[])];
const LOGIN: &[Key] = &[
    key("username", Use::Constant, &["AccountName", "SaslUser"]),
    key("password", Use::Secret, &["AccountPassword", "SaslPassword"]),
];
const SERVER: &[Key] = &[key("address", Use::Address, &["ConnectionStringAndPort"]), key("tls", Use::Address, &[])];
const DATABASE: &[Key] = &[key("database", Use::Constant, &["DBName"])];
const HTTP_CREDENTIALS: &[Key] = &[
    key("api_key_name", Use::Constant, &[]),
    key("api_key_value", Use::Secret, &[]),
    key("token_url", Use::Address, &[]),
    key("token_method", Use::Constant, &[]),
    key("client_id", Use::Constant, &[]),
    key("client_secret", Use::Secret, &[]),
    key("token_body.", Use::Secret, &[]),
    key("token_header.", Use::Secret, &[]),
    key("token_query.", Use::Secret, &[]),
];
const STATEMENT: &[Key] = &[CONNECTION, key("statement", Use::PerEvent, &["ExecuteSQL"])];
/// The address of a robot holds its token.
const ROBOT: &[Key] =
    &[key("url", Use::Secret, &[]), key("secret_key", Use::Secret, &[]), key("text", Use::PerEvent, &[]), BODY];
const HTTP: Driver =
    Driver::Here { open: webhook::open, check: |parameters| drop(auth::Authenticated::new(parameters)) };

pub const KINDS: &[Kind] = &[
    Kind {
        name: "rocketmq",
        aliases: &["acs.rocketmq"],
        shared: &[],
        own: &[
            key("instance", Use::Address, &["InstanceId"]),
            key("topic", Use::Address, &[]),
            BODY,
            key("properties", Use::PerEvent, &[]),
            key("keys", Use::PerEvent, &[]),
            key("tags", Use::PerEvent, &["tag"]),
            key("sharding_key", Use::PerEvent, &[]),
        ],
        driver: Driver::Rocketmq,
    },
    Kind {
        name: "bus",
        aliases: &["acs.eventbridge"],
        shared: &[],
        own: &[key("bus", Use::Constant, &["EventBusName"]), BODY],
        driver: Driver::Bus,
    },
    Kind {
        name: "http",
        aliases: &["https"],
        shared: &[LOGIN, HTTP_CREDENTIALS, AUTHORITY],
        own: &[
            key("url", Use::Url, &[]),
            key("method", Use::Constant, &[]),
            CONNECTION,
            key("token", Use::Secret, &[]),
            BODY,
            key("headers", Use::PerEvent, &[]),
            key("query", Use::PerEvent, &[]),
        ],
        driver: HTTP,
    },
    Kind {
        name: "destination",
        aliases: &["acs.api.destination"],
        shared: &[],
        own: &[
            key("destination", Use::Address, &["Name"]),
            key("body", Use::PerEvent, &["BodyParameters"]),
            key("headers", Use::PerEvent, &["HeaderParameters"]),
            key("query", Use::PerEvent, &["QueryStringParameters"]),
        ],
        driver: HTTP,
    },
    Kind {
        name: "dingtalk",
        aliases: &["acs.dingtalk"],
        shared: &[],
        own: ROBOT,
        driver: Driver::Here { open: |parameters| robot::open(Vendor::DingTalk, parameters), check: |_| {} },
    },
    Kind {
        name: "feishu",
        aliases: &["causeway.feishu", "lark"],
        shared: &[],
        own: ROBOT,
        driver: Driver::Here { open: |parameters| robot::open(Vendor::Feishu, parameters), check: |_| {} },
    },
    Kind {
        name: "wecom",
        aliases: &["causeway.wecom"],
        shared: &[],
        own: &[key("url", Use::Secret, &[]), key("text", Use::PerEvent, &[]), BODY],
        driver: Driver::Here { open: |parameters| robot::open(Vendor::WeCom, parameters), check: |_| {} },
    },
    Kind {
        name: "elasticsearch",
        aliases: &["causeway.elasticsearch", "opensearch"],
        shared: &[&[key("url", Use::Url, &[])], LOGIN, HTTP_CREDENTIALS, AUTHORITY],
        own: &[
            CONNECTION,
            key("index", Use::PerEvent, &[]),
            key("document_id", Use::PerEvent, &[]),
            key("action", Use::Constant, &[]),
            BODY,
        ],
        driver: Driver::Here { open: elasticsearch::open, check: elasticsearch::check },
    },
    Kind {
        name: "kafka",
        aliases: &["acs.alikafka", "ApacheKafkaSelf"],
        shared: &[
            &[
                key("bootstrap_servers", Use::Address, &["Bootstraps"]),
                key("security_protocol", Use::Address, &[]),
                key("sasl_mechanism", Use::Address, &[]),
            ],
            LOGIN,
            AUTHORITY,
        ],
        own: &[
            CONNECTION,
            key("topic", Use::Constant, &[]),
            key("key", Use::PerEvent, &[]),
            key("body", Use::PerEvent, &["Value"]),
            key("headers", Use::PerEvent, &[]),
        ],
        driver: driver!("kafka", kafka),
    },
    Kind {
        name: "postgresql",
        aliases: &["causeway.postgresql", "postgres"],
        shared: &[SERVER, DATABASE, LOGIN, AUTHORITY],
        own: STATEMENT,
        driver: driver!("postgresql", postgresql),
    },
    Kind {
        name: "mysql",
        aliases: &["acs.rds.mysql", "mariadb"],
        shared: &[SERVER, DATABASE, LOGIN, AUTHORITY],
        own: STATEMENT,
        driver: driver!("mysql", mysql),
    },
    Kind {
        name: "rabbitmq",
        aliases: &["acs.rabbitmq"],
        shared: &[SERVER, LOGIN, AUTHORITY],
        own: &[
            CONNECTION,
            key("vhost", Use::Constant, &["VirtualHostName"]),
            key("exchange", Use::Constant, &[]),
            key("routing_key", Use::PerEvent, &[]),
            key("queue", Use::Constant, &["QueueName"]),
            BODY,
            key("message_id", Use::PerEvent, &[]),
            key("headers", Use::PerEvent, &["Properties"]),
        ],
        driver: driver!("rabbitmq", rabbitmq),
    },
    Kind {
        name: "redis",
        aliases: &["causeway.redis"],
        shared: &[SERVER, DATABASE, LOGIN, AUTHORITY],
        own: &[
            CONNECTION,
            key("command", Use::Constant, &[]),
            key("key", Use::PerEvent, &[]),
            key("arguments", Use::PerEvent, &[]),
        ],
        driver: driver!("redis", redis),
    },
    Kind {
        name: "s3",
        aliases: &["causeway.s3"],
        shared: &[
            &[
                key("url", Use::Address, &[]),
                key("bucket", Use::Constant, &[]),
                key("region", Use::Constant, &[]),
                key("addressing", Use::Constant, &[]),
                key("access_key", Use::Constant, &[]),
                key("secret_key", Use::Secret, &[]),
            ],
            AUTHORITY,
        ],
        own: &[CONNECTION, key("key", Use::PerEvent, &[]), BODY],
        driver: driver!("s3", s3),
    },
];

/// A parameter that a type knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Known {
    /// The name that targets read it by.
    pub name: String,
    pub usage: Use,
    /// True if a connection can hold it.
    pub is_shared: bool,
}

impl Kind {
    /// The type with this name or alias, in any case.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        let is_it = |known: &&str| known.eq_ignore_ascii_case(name.trim());
        KINDS.iter().find(|kind| is_it(&kind.name) || kind.aliases.iter().any(is_it))
    }

    /// Its parameters, and whether a connection can hold each.
    pub fn keys(&self) -> impl Iterator<Item = (&Key, bool)> {
        let shared = self.shared.iter().copied().flatten().map(|key| (key, true));
        self.own.iter().map(|key| (key, false)).chain(shared)
    }

    /// The parameter that is meant by a key as somebody wrote it.
    #[must_use]
    pub fn key(&self, written: &str) -> Option<Known> {
        let (head, tail) =
            written.trim().split_once('.').map_or((written.trim(), None), |(head, tail)| (head, Some(tail)));
        let is_it = |key: &Key| match (key.name.strip_suffix('.'), tail) {
            (Some(prefix), Some(tail)) => same_key(prefix, head) && !tail.is_empty(),
            (None, None) => same_key(key.name, head) || key.aliases.iter().any(|alias| same_key(alias, head)),
            _ => false,
        };
        match self.keys().find(|(key, _)| is_it(key)) {
            Some((key, is_shared)) => {
                Some(Known { name: format!("{}{}", key.name, tail.unwrap_or_default()), usage: key.usage, is_shared })
            }
            None => {
                let ignored = IGNORED.iter().find(|ignored| same_key(ignored, written))?;
                Some(Known { name: (*ignored).to_owned(), usage: Use::Ignored, is_shared: false })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_found_in_the_spellings_of_eventbridge() {
        let name = |kind, written| Kind::named(kind).unwrap().key(written).map(|known| known.name);
        assert_eq!(name("ACS.RocketMQ", "InstanceId").as_deref(), Some("instance"));
        assert_eq!(name("acs.dingtalk", "SecretKey").as_deref(), Some("secret_key"));
        assert_eq!(name("https", "URL").as_deref(), Some("url"));
        assert_eq!(name("http", "Token-Body.Scope.Read").as_deref(), Some("token_body.Scope.Read"));
        assert_eq!(name("mysql", "executeSql").as_deref(), Some("statement"));
        assert_eq!((name("http", "token_body"), name("http", "url.x"), name("http", "topic")), (None, None, None));
    }

    #[test]
    fn the_guide_names_every_type_and_parameter() {
        let guide = include_str!("../../../docs/guides/targets.md");
        for kind in KINDS {
            assert!(guide.contains(&format!("--type {} ", kind.name)), "no command for {}", kind.name);
            for (key, _) in kind.keys() {
                assert!(guide.contains(&format!("`{}", key.name)), "{} of {}", key.name, kind.name);
            }
        }
    }
}

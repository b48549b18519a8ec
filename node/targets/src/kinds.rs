//! The types of targets and their parameters, with the names that EventBridge has for them.

use causeway_core::bus::same_key;

use crate::parameters::Parameters;
use crate::robot::{self, Vendor};
use crate::settings::{
    AmqpLogin, AmqpMessage, ApiKey, Bus, Certificates, ConnectionName, DestinationName, Document, HttpEndpoint,
    HttpMessage, KafkaMessage, KafkaServers, Limits, Login, Proxy, RedisDatabase, RedisWrite, Robot, RobotKey,
    S3Bucket, S3Object, SearchServer, Server, SqlLogin, SqlStatement, TokenRequest, Topic,
};
pub use crate::settings::{Key, Use};
use crate::{Target, auth, elasticsearch, webhook};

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
    pub own: &'static [&'static [Key]],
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

const HTTP: Driver =
    Driver::Here { open: webhook::open, check: |parameters| drop(auth::Authenticated::new(parameters)) };

pub const KINDS: &[Kind] = &[
    Kind { name: "rocketmq", aliases: &["acs.rocketmq"], shared: &[], own: &[Topic::KEYS], driver: Driver::Rocketmq },
    Kind { name: "bus", aliases: &["acs.eventbridge"], shared: &[], own: &[Bus::KEYS], driver: Driver::Bus },
    Kind {
        name: "http",
        aliases: &["https"],
        shared: &[Login::KEYS, ApiKey::KEYS, TokenRequest::KEYS, Certificates::KEYS, Proxy::KEYS],
        own: &[HttpEndpoint::KEYS, ConnectionName::KEYS, HttpMessage::KEYS],
        driver: HTTP,
    },
    Kind {
        name: "destination",
        aliases: &["acs.api.destination"],
        shared: &[],
        own: &[DestinationName::KEYS, HttpMessage::KEYS],
        driver: HTTP,
    },
    Kind {
        name: "dingtalk",
        aliases: &["acs.dingtalk"],
        shared: &[],
        own: &[Robot::KEYS, RobotKey::KEYS, Proxy::KEYS],
        driver: Driver::Here { open: |parameters| robot::open(Vendor::DingTalk, parameters), check: |_| {} },
    },
    Kind {
        name: "feishu",
        aliases: &["causeway.feishu", "lark"],
        shared: &[],
        own: &[Robot::KEYS, RobotKey::KEYS, Proxy::KEYS],
        driver: Driver::Here { open: |parameters| robot::open(Vendor::Feishu, parameters), check: |_| {} },
    },
    Kind {
        name: "wecom",
        aliases: &["causeway.wecom"],
        shared: &[],
        own: &[Robot::KEYS, Proxy::KEYS],
        driver: Driver::Here { open: |parameters| robot::open(Vendor::WeCom, parameters), check: |_| {} },
    },
    Kind {
        name: "elasticsearch",
        aliases: &["causeway.elasticsearch", "opensearch"],
        shared: &[SearchServer::KEYS, Login::KEYS, ApiKey::KEYS, TokenRequest::KEYS, Certificates::KEYS, Proxy::KEYS],
        own: &[ConnectionName::KEYS, Document::KEYS],
        driver: Driver::Here { open: elasticsearch::open, check: elasticsearch::check },
    },
    Kind {
        name: "kafka",
        aliases: &["acs.alikafka", "ApacheKafkaSelf"],
        shared: &[KafkaServers::KEYS, Login::KEYS, Certificates::KEYS],
        own: &[ConnectionName::KEYS, KafkaMessage::KEYS],
        driver: driver!("kafka", kafka),
    },
    Kind {
        name: "postgresql",
        aliases: &["causeway.postgresql", "postgres"],
        shared: &[Server::KEYS, SqlLogin::KEYS, Certificates::KEYS],
        own: &[ConnectionName::KEYS, SqlStatement::KEYS],
        driver: driver!("postgresql", postgresql),
    },
    Kind {
        name: "mysql",
        aliases: &["acs.rds.mysql", "mariadb"],
        shared: &[Server::KEYS, SqlLogin::KEYS, Certificates::KEYS],
        own: &[ConnectionName::KEYS, SqlStatement::KEYS],
        driver: driver!("mysql", mysql),
    },
    Kind {
        name: "rabbitmq",
        aliases: &["acs.rabbitmq"],
        shared: &[Server::KEYS, AmqpLogin::KEYS, Certificates::KEYS],
        own: &[ConnectionName::KEYS, AmqpMessage::KEYS],
        driver: driver!("rabbitmq", rabbitmq),
    },
    Kind {
        name: "redis",
        aliases: &["causeway.redis"],
        shared: &[Server::KEYS, RedisDatabase::KEYS, Login::KEYS, Certificates::KEYS],
        own: &[ConnectionName::KEYS, RedisWrite::KEYS],
        driver: driver!("redis", redis),
    },
    Kind {
        name: "s3",
        aliases: &["causeway.s3"],
        shared: &[S3Bucket::KEYS, Certificates::KEYS, Proxy::KEYS],
        own: &[ConnectionName::KEYS, S3Object::KEYS],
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
        let own = self.own.iter().copied().flatten().map(|key| (key, false));
        own.chain(shared).chain(Limits::KEYS.iter().map(|key| (key, false)))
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

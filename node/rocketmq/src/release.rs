//! Releases of Apache RocketMQ, and what each can do. `docs/guides/versions.md` shows the same table.

use std::fmt;

/// Position of `V4_0_0_SNAPSHOT` in Apache's `MQVersion`. From there to 5.9.9, each release follows its snapshot.
const FIRST_OF_4: i32 = 212;

/// A release, such as 4.7.1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Release(u8, u8, u8);

/// A feature that only some supported releases have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Capability {
    DefaultRights,
    Ipv6,
    ListsAccounts,
    ConfirmsTopics,
    ReadableDelays,
    DledgerBatches,
    DeletesOffsets,
    RefusesUnknown,
    ReadableDeadLetters,
    ListsProducers,
    Compression,
    BodyLimit,
    Timers,
    TopicTypes,
    Pop,
    AccessControl1,
    AccessControl2,
    Recall,
    OpenLists,
    ReadableRetries,
}

struct Row {
    since: Release,
    name: &'static str,
    without: &'static str,
}

impl Capability {
    pub const ALL: [Self; 20] = [
        Self::DefaultRights,
        Self::Ipv6,
        Self::ListsAccounts,
        Self::ConfirmsTopics,
        Self::ReadableDelays,
        Self::DledgerBatches,
        Self::DeletesOffsets,
        Self::RefusesUnknown,
        Self::ReadableDeadLetters,
        Self::ListsProducers,
        Self::Compression,
        Self::BodyLimit,
        Self::Timers,
        Self::TopicTypes,
        Self::Pop,
        Self::AccessControl1,
        Self::AccessControl2,
        Self::Recall,
        Self::OpenLists,
        Self::ReadableRetries,
    ];

    const fn row(self) -> Row {
        match self {
            Self::DefaultRights => Row {
                since: Release::new(4, 5, 1),
                name: "default rights of accounts",
                without: "with access control, name each topic and group in the account, also for an administrator",
            },
            Self::Ipv6 => Row {
                since: Release::new(4, 6, 0),
                name: "connections over IPv6",
                without: "reach the broker over IPv4",
            },
            Self::ListsAccounts => Row {
                since: Release::new(4, 6, 0),
                name: "list of the accounts of access control 1.0",
                without: "accounts are only in the file plain_acl.yml",
            },
            Self::ConfirmsTopics => Row {
                since: Release::new(4, 7, 1),
                name: "confirmed changes of topics",
                without: "each change of a topic is sent twice, to know that it is done",
            },
            Self::ReadableDelays => Row {
                since: Release::new(4, 7, 1),
                name: "readable delayed messages",
                without: "delayed messages are counted, but copied before they are due only if you create topic \
                          SCHEDULE_TOPIC_XXXX",
            },
            Self::DledgerBatches => Row {
                since: Release::new(4, 8, 0),
                name: "batches with DLedger",
                without: "as a target with DLedger it gets messages one by one, which is much slower",
            },
            Self::DeletesOffsets => Row {
                since: Release::new(4, 9, 0),
                name: "deletion of a group's offsets",
                without: "the offsets of a drill's group are set to -1 at its end, and stay in the broker's file",
            },
            Self::RefusesUnknown => Row {
                since: Release::new(4, 9, 1),
                name: "answers to unknown requests",
                without: "only requests that the release knows are sent",
            },
            Self::ReadableDeadLetters => Row {
                since: Release::new(4, 9, 2),
                name: "readable dead letters",
                without: "give a %DLQ% topic the permission 6 before you copy it",
            },
            Self::ListsProducers => Row {
                since: Release::new(4, 9, 4),
                name: "list of all producers",
                without: "connected producers are unknown; only their messages show them",
            },
            Self::Compression => Row {
                since: Release::new(4, 9, 4),
                name: "LZ4 and Zstandard",
                without: "bodies in LZ4 or Zstandard are stored unchanged, but clients of this release cannot \
                          read them",
            },
            Self::BodyLimit => Row {
                since: Release::new(4, 9, 4),
                name: "size limit for the body alone",
                without: "maxMessageSize counts properties too: as a target it needs 64 KiB more than the largest \
                          body",
            },
            Self::Timers => Row {
                since: Release::new(5, 0, 0),
                name: "delays until any time",
                without: "producers can delay messages only by levels",
            },
            Self::TopicTypes => Row {
                since: Release::new(5, 0, 0),
                name: "types and attributes of topics",
                without: "each topic takes all kinds of messages, and attributes are not carried there",
            },
            Self::Pop => Row {
                since: Release::new(5, 0, 0),
                name: "popping consumers and gRPC clients",
                without: "applications that pop or use gRPC cannot move there",
            },
            Self::AccessControl1 => Row {
                since: Release::new(4, 4, 0),
                name: "access control 1.0",
                without: "plain_acl.yml is not enforced: users need access control 2.0",
            },
            Self::AccessControl2 => Row {
                since: Release::new(5, 3, 0),
                name: "access control 2.0",
                without: "users and rights are not carried there",
            },
            Self::Recall => Row {
                since: Release::new(5, 3, 2),
                name: "recall of timed messages",
                without: "timed messages cannot be recalled",
            },
            Self::OpenLists => Row {
                since: Release::new(4, 4, 0),
                name: "lists without a right of their own",
                without: "with access control, links and --consumer-group need LIST on all topics and groups, and \
                          GET on the cluster",
            },
            Self::ReadableRetries => Row {
                since: Release::new(4, 4, 0),
                name: "readable retries",
                without: "with access control, retries cannot be read: a failover repeats finished ones, and \
                          offsets of popping groups are not synced once one of them retries",
            },
        }
    }

    /// First release that has it.
    pub const fn since(self) -> Release {
        self.row().since
    }

    /// Releases that have dropped it, each for the rest of its major version. The last one for good.
    pub const fn dropped_in(self) -> &'static [Release] {
        match self {
            Self::ListsAccounts => &[Release(4, 9, 8), Release(5, 2, 0)],
            Self::AccessControl1 => &[Release(5, 3, 3)],
            Self::OpenLists | Self::ReadableRetries => &[Release(5, 5, 1)],
            _ => &[],
        }
    }

    pub const fn name(self) -> &'static str {
        self.row().name
    }

    /// Consequence for a broker that lacks it.
    pub const fn without(self) -> &'static str {
        self.row().without
    }
}

impl Release {
    /// Older brokers are refused.
    pub const OLDEST: Self = Self(4, 4, 0);

    pub const fn new(major: u8, minor: u8, patch: u8) -> Self {
        Self(major, minor, patch)
    }

    /// Reads `4.7.1`, `V4_7_1` and `V4_7_1_SNAPSHOT`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.trim_start_matches('V').split(['.', '_', '-']).map(|part| part.parse().ok());
        Some(Self(numbers.next()??, numbers.next()??, numbers.next()??))
    }

    /// Reads the version in the header of a frame; `None` outside of 4.0.0 to 5.9.9.
    pub(crate) fn from_ordinal(ordinal: i32) -> Option<Self> {
        let steps = u16::try_from(ordinal.checked_sub(FIRST_OF_4)?).ok()? / 2;
        let steps = u8::try_from(steps).ok().filter(|steps| *steps < 200)?;
        Some(Self(4 + steps / 100, steps / 10 % 10, steps % 10))
    }

    /// Name of the release with this ordinal, if it is too old. Servers that tell no version send 0.
    pub(crate) fn too_old(ordinal: i32) -> Option<String> {
        match Self::from_ordinal(ordinal) {
            Some(release) => (release < Self::OLDEST).then(|| release.to_string()),
            None => (1..FIRST_OF_4).contains(&ordinal).then(|| "3.x".to_owned()),
        }
    }

    pub const fn major(self) -> u8 {
        self.0
    }

    pub fn has(self, capability: Capability) -> bool {
        let dropped = capability.dropped_in();
        self >= capability.since()
            && dropped.last().is_none_or(|last| self < *last)
            && !dropped.iter().any(|from| from.major() == self.major() && self >= *from)
    }

    pub fn lacks(self) -> impl Iterator<Item = Capability> {
        Capability::ALL.into_iter().filter(move |capability| !self.has(*capability))
    }

    /// False if a broker drops a request without a response. The codes are those of `BrokerController` and
    /// `AdminBrokerProcessor` up to 4.9.0.
    pub(crate) fn answers(self, code: i32) -> bool {
        match code {
            10..=12 | 14 | 15 | 17 | 21 | 25 | 26 | 28..=38 | 41..=43 | 45 | 46 => true,
            200..=204 | 207 | 208 | 215 | 222 | 223 | 300 | 301 | 303 | 305..=310 | 314..=317 | 320 | 321 => true,
            50..=53 | 323 => self >= Self(4, 5, 2),
            54 | 324 | 325 => self >= Self(4, 6, 0),
            _ => self.has(Capability::RefusesUnknown),
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}.{}", self.0, self.1, self.2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_read_from_names_and_headers() {
        for (name, ordinal) in [("V4_4_0", 293), ("4.7.1", 355), ("V5_3_1_SNAPSHOT", 474), ("5.5.1", 515)] {
            assert_eq!(Release::parse(name).unwrap(), Release::from_ordinal(ordinal).unwrap());
        }
        assert_eq!(["HIGHER_VERSION", "5.0", ""].map(Release::parse), [None; 3]);
        assert_eq!([i32::MIN, 0, 211, 612, i32::MAX].map(Release::from_ordinal), [None; 5]);
        let too_old = [0, 79, 277, 293, 612].map(|ordinal| Release::too_old(ordinal).unwrap_or_default());
        assert_eq!(too_old, ["", "3.x", "4.3.2", "", ""]);
    }

    #[test]
    fn a_feature_can_be_dropped_in_each_line() {
        let lists = |name| Release::parse(name).unwrap().has(Capability::ListsAccounts);
        assert_eq!(["4.6.0", "4.9.7", "5.1.4"].map(lists), [true; 3]);
        assert_eq!(["4.5.2", "4.9.8", "5.2.0", "6.0.0"].map(lists), [false; 4]);
    }
}

//! Stable error codes. Each has a page `docs/errors/CWY-NNNN.md`.
//!
//! 01xx: input, 02xx: access, 03xx: source and target, 04xx: faults that need a decision, 05xx: the node itself.

use std::fmt;

macro_rules! error_codes {
    ($($(#[$doc:meta])* $variant:ident = $number:literal),* $(,)?) => {
        /// A stable error code; its text form is `CWY-NNNN`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ErrorCode {
            $($(#[$doc])* $variant),*
        }

        impl ErrorCode {
            /// All codes, in ascending order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            #[must_use]
            pub fn number(self) -> u16 {
                match self {
                    $(Self::$variant => $number),*
                }
            }
        }
    };
}

error_codes! {
    /// The configuration file or environment has errors.
    InvalidConfiguration = 101,
    InvalidRequest = 102,
    NameTaken = 103,
    NoSuchInstance = 104,
    NoSuchStream = 105,
    NoSuchPartition = 106,
    InstanceInUse = 107,
    /// The object was changed concurrently.
    VersionConflict = 108,
    /// Source and target are the same topic.
    SameTopic = 109,
    InvalidFilter = 110,
    /// The chosen resolution does not apply to the fault.
    CannotResolve = 111,
    /// No such HTTP path or method.
    NoSuchPath = 112,
    RequestTooLarge = 113,
    /// Another stream copies the same messages between the same topics.
    DuplicateStream = 114,

    NoSuchNode = 115,
    /// The last voter cannot be removed or demoted.
    LastVoter = 116,
    /// A node that is to be replaced still runs.
    NodeAlive = 117,
    CannotLead = 118,
    /// A file that was passed to a command cannot be read or written.
    FileUnusable = 119,
    /// No such user or access key.
    NoSuchUser = 120,
    NoSuchLink = 121,
    /// The stream is managed by a link, so it cannot be changed on its own.
    ManagedByLink = 122,
    /// Offsets of a consumer group cannot be set while consumers are connected.
    GroupActive = 123,
    /// The link currently syncs no offsets of the consumer group.
    GroupNotSynced = 124,
    /// Switchover or failover of the link is not possible.
    CannotSwitch = 125,
    NoSuchNetwork = 126,
    NetworkInUse = 127,
    /// No such site, bus, source, rule, target, connection, API destination, secret or event.
    NoSuchObject = 128,
    /// Another object needs it, or it is busy with a replay.
    ObjectInUse = 129,
    /// An event is no valid CloudEvent, or is too large.
    InvalidEvent = 130,
    /// Something remains at the instance that a migration leaves.
    MigrationUnfinished = 131,
    /// Links would give a topic two primaries, or copy a message twice.
    LinksConflict = 132,

    /// Missing or invalid token.
    Unauthenticated = 201,
    /// A secret reference could not be read.
    SecretUnavailable = 202,
    /// A non-local listen address needs TLS.
    UnsafeBind = 203,
    /// The request was sent to another host name, or from another origin.
    ForeignRequest = 204,
    CertificateUnusable = 205,
    NoSuchJoinToken = 206,
    Forbidden = 207,
    TooManyRequests = 208,

    /// A name server or broker could not be reached.
    Unreachable = 301,
    /// The instance rejected the credentials, or a permission is missing.
    InstanceDenied = 302,
    TopicMissing = 303,
    /// A broker sent bytes that are not RocketMQ's protocol.
    Malformed = 304,
    Busy = 305,
    TlsFailed = 306,
    /// The instance lacks a required feature.
    Unsupported = 307,
    TimedOut = 308,
    /// The instance rejected a request for another reason.
    InstanceRefused = 309,
    /// The network does not allow connections to the address.
    NotAllowed = 310,
    /// The instance rejects credentials that could not be renewed.
    CredentialsExpired = 311,
    /// The network's connection limit is reached.
    NetworkLimited = 312,
    /// A broker is not the one that is known, or it is unclear which one it is.
    OtherBroker = 313,
    /// A target of a rule did not take an event, or a source could not be read.
    DeliveryFailed = 314,
    /// The allow-list of targets lacks the address.
    DestinationNotAllowed = 315,

    /// Messages are missing within the source queue.
    SourceGap = 401,
    /// Retention deleted messages before they were copied.
    SourceExpired = 402,
    /// The source queue ends before the last copied message.
    SourceRolledBack = 403,
    /// The source queue holds other messages than those that were copied.
    SourceDiverged = 404,
    DamagedRecord = 405,
    /// The target permanently rejects a record.
    BadRecord = 406,
    /// Retention at the target deleted the end of what was copied.
    TargetTailGone = 407,
    /// The target lost acknowledged copies, and no earlier copy was found.
    TargetLost = 408,
    /// The same failure occurs repeatedly at one offset.
    RepeatedFailure = 409,
    /// A target or source of a bus has stopped at an event.
    EventStopped = 410,

    AlreadyInitialised = 501,
    /// The node is not ready, or not the leader.
    Unavailable = 502,
    /// Another owner has taken over the partition.
    StaleEpoch = 503,
    StorageFailed = 504,
    /// The data directory is in use, or belongs to another node.
    DataDirectory = 505,
    /// A bug in Causeway.
    Internal = 506,
    /// The data directory was written by a newer version of Causeway.
    WrittenByNewer = 507,
    /// The node cannot listen on its address.
    AddressUnusable = 508,
    /// A node's build does not support the cluster's version.
    NodeTooOld = 509,
}

impl ErrorCode {
    /// The code with this number; none if this build does not know it.
    #[must_use]
    pub fn of_number(number: u16) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.number() == number)
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "CWY-{:04}", self.number())
    }
}

impl serde::Serialize for ErrorCode {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Parsed from the text form. Codes of later versions are rejected.
impl<'de> serde::Deserialize<'de> for ErrorCode {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
        let known = Self::ALL.iter().copied().find(|code| code.to_string() == text);
        known.ok_or_else(|| serde::de::Error::custom(format_args!("{text} is no code of this version")))
    }
}

#[cfg(test)]
mod tests {
    use super::ErrorCode;

    #[test]
    fn numbers_are_unique_and_ordered() {
        assert!(ErrorCode::ALL.windows(2).all(|pair| pair[0].number() < pair[1].number()));
        assert_eq!(ErrorCode::SourceGap.to_string(), "CWY-0401");
    }
}

//! A command in the log, stored in the form of its version.

use std::fmt;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Command;
use crate::ids::Timestamp;
use crate::version::LAST_FROZEN_VERSION;

/// A command with its log metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Envelope {
    /// Version of the command set that the proposer used. Selects the stored form of the command.
    pub version: u16,
    /// Random id that matches the applied entry to the waiting proposer. Never interpreted.
    pub request: u128,
    /// Wall clock of the proposer: the only time that `apply` sees.
    pub at: Timestamp,
    pub command: Command,
}

#[derive(Serialize)]
struct WrittenV6<'a>(#[serde(serialize_with = "super::serialize_v6")] &'a Command);

#[derive(Deserialize)]
struct ReadV6(#[serde(deserialize_with = "super::deserialize_v6")] Command);

impl Serialize for Envelope {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { version, request, at, command } = self;
        if *version <= LAST_FROZEN_VERSION {
            ((version, request, at), WrittenV6(command)).serialize(serializer)
        } else {
            ((version, request, at), command).serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Envelope {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(2, Fields)
    }
}

struct Fields;

impl<'de> Visitor<'de> for Fields {
    type Value = Envelope;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Envelope")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<Envelope, A::Error> {
        let (version, request, at) = fields.next_element()?.ok_or_else(|| de::Error::missing_field("version"))?;
        let command = match version {
            ..=LAST_FROZEN_VERSION => fields.next_element()?.map(|ReadV6(command)| command),
            _ => fields.next_element()?,
        };
        Ok(Envelope { version, request, at, command: command.ok_or_else(|| de::Error::missing_field("command"))? })
    }
}

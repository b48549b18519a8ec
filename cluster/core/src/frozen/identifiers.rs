//! The only types that frozen forms share with the live ones: identifiers and patterns, each stored as one number or
//! one text. A test pins their bytes.

use super::{Frozen, shared};
pub(crate) use crate::ids::{
    ClusterId, Epoch, Generation, Incarnation, InstanceIdentity, LinkId, NodeId, RuleVersion, SealingKeyId, StreamId,
    Timestamp,
};
pub(crate) use crate::link::Pattern;
pub(crate) use crate::name::Name;
pub(crate) use crate::node::ProcessId;
pub(crate) use crate::rate_limit::{TimeOfDay, UtcOffset};
pub(crate) use crate::user::{NamePattern, TopicPattern};

shared!(ClusterId, Epoch, Generation, Incarnation, InstanceIdentity, LinkId, NodeId, ProcessId, RuleVersion);
shared!(SealingKeyId, StreamId, Timestamp, Name, NamePattern, Pattern, TopicPattern, TimeOfDay, UtcOffset);

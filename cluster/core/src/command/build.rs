//! Constructors of commands.

use std::collections::BTreeMap;

use super::{Command, ExpectedStream, GroupOffsets};
use crate::group_offset::MAXIMUM_GROUP_OFFSETS_PER_COMMAND;
use crate::ids::{InstanceIdentity, NodeId};
use crate::instance::InstanceSpec;
use crate::link::LinkSpec;
use crate::stream::{DesiredState, StreamSpec};
use crate::user::UserSpec;

impl Command {
    #[must_use]
    pub fn put_instance(spec: InstanceSpec, identity: InstanceIdentity, expected: Option<u64>) -> Self {
        Self::SetInstance { spec, identity, expected }
    }

    #[must_use]
    pub fn put_user(spec: UserSpec, expected: Option<u64>) -> Self {
        Self::SetUser { spec, expected }
    }

    #[must_use]
    pub fn put_link(spec: LinkSpec, expected: Option<u64>) -> Self {
        Self::SetLink { spec, expected }
    }

    #[must_use]
    pub fn create_stream(spec: StreamSpec) -> Self {
        Self::PutStream { spec, before: ExpectedStream::Missing(DesiredState::Running) }
    }

    /// Adds a deadline to the start of a switchover.
    #[must_use]
    pub fn with_deadline(self, seconds: Option<u32>) -> Self {
        match seconds {
            Some(seconds) => Self::WithDeadline { seconds, begin: Box::new(self) },
            None => self,
        }
    }

    /// Builds as many commands as necessary, so that none is too large.
    #[must_use]
    pub fn note_group_offsets(node: NodeId, all: impl IntoIterator<Item = GroupOffsets>) -> Vec<Self> {
        let (mut commands, mut written, mut room) = (Vec::new(), Vec::new(), MAXIMUM_GROUP_OFFSETS_PER_COMMAND);
        for GroupOffsets { partition, epoch, offsets } in all {
            let mut offsets = offsets.into_iter().peekable();
            while offsets.peek().is_some() {
                let part: BTreeMap<_, _> = offsets.by_ref().take(room).collect();
                room = room.saturating_sub(part.len());
                written.push(GroupOffsets { partition: partition.clone(), epoch, offsets: part });
                if room == 0 {
                    commands.push(Self::NoteGroupOffsets { node, written: std::mem::take(&mut written) });
                    room = MAXIMUM_GROUP_OFFSETS_PER_COMMAND;
                }
            }
        }
        if !written.is_empty() {
            commands.push(Self::NoteGroupOffsets { node, written });
        }
        commands
    }
}

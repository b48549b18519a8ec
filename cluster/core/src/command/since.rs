//! The version in which each command was introduced.

use super::{AUDITED_SINCE, Command, fits_v6};
use crate::extension;
use crate::link::RecoveryCommand;
use crate::operation::OperationCommand;
use crate::site::SiteCommand;
use crate::stream::ENDS_SINCE;
use crate::version::LAST_FROZEN_VERSION;

impl Command {
    /// Oldest version of the command set that has this command and all values in it. It must not be proposed before
    /// the cluster has that version.
    #[must_use]
    pub fn since(&self) -> u16 {
        let of_values = if fits_v6(self) { 0 } else { extension::since(self).max(LAST_FROZEN_VERSION + 1) };
        self.introduced_in().max(of_values)
    }

    fn introduced_in(&self) -> u16 {
        match self {
            Self::CreateStream { spec } if spec.name().is_long() => 6,
            Self::PutStream { spec, .. } if spec.name.is_long() => 6,
            Self::Site(SiteCommand::Block { .. } | SiteCommand::Accept { .. }) => 8,
            Self::Initialise { .. }
            | Self::NodeStarted { .. }
            | Self::PutInstance { .. }
            | Self::DeleteInstance { .. }
            | Self::CreateStream { .. }
            | Self::PauseStream { .. }
            | Self::ResumeStream { .. }
            | Self::DeleteStream { .. }
            | Self::AddPartitions { .. }
            | Self::Assign { .. }
            | Self::RecordProgress { .. }
            | Self::Rewind { .. }
            | Self::RaiseFault { .. }
            | Self::ResolveFault { .. }
            | Self::PutToken { .. } => 1,
            Self::DecideFault { .. } => 2,
            Self::StartNode { .. }
            | Self::IssueJoinToken { .. }
            | Self::AdmitNode { .. }
            | Self::SetRole { .. }
            | Self::SetDraining { .. }
            | Self::RemoveNode { .. }
            | Self::RaiseVersion { .. }
            | Self::Move { .. }
            | Self::Release { .. }
            | Self::LeaveNode { .. }
            | Self::ReplaceNode { .. } => 3,
            Self::PutStream { .. }
            | Self::Unpark { .. }
            | Self::NoteReplayed { .. }
            | Self::PutUser { .. }
            | Self::DeleteUser { .. }
            | Self::PutUserToken { .. }
            | Self::PutAccessKey { .. }
            | Self::DeleteAccessKey { .. }
            | Self::UseSealingKey { .. }
            | Self::Reseal { .. }
            | Self::PutLink { .. }
            | Self::PauseLink { .. }
            | Self::ResumeLink { .. }
            | Self::DeleteLink { .. }
            | Self::FollowTopic { .. }
            | Self::SetGroupHomes { .. }
            | Self::ResetGroupHome { .. }
            | Self::BeginOperation { .. }
            | Self::ReportStep { .. }
            | Self::SkipUncopied { .. }
            | Self::AbortOperation { .. }
            | Self::RegisterInstance { .. }
            | Self::PutNetwork { .. }
            | Self::DeleteNetwork { .. }
            | Self::Note => 5,
            Self::SetInstance { .. }
            | Self::SetUser { .. }
            | Self::SetLink { .. }
            | Self::NoteBrokers { .. }
            | Self::RenameBrokers { .. }
            | Self::NoteQueues { .. }
            | Self::RetireQueues { .. }
            | Self::NoteGroupOffsets { .. }
            | Self::CopyBack { .. }
            | Self::Site(_)
            | Self::Bus(_) => 6,
            Self::Operation(OperationCommand::Undelivered { .. }) => 9,
            Self::WithDeadline { .. }
            | Self::Operation(_)
            | Self::Chore(_)
            | Self::Recovery(RecoveryCommand::RefillWithout { .. }) => 8,
            Self::ReportProgress { .. } | Self::Recovery(_) => 7,
            Self::MoveTopics(_) => 8,
            Self::WithEnds { .. } => ENDS_SINCE,
            Self::EndSessions(..) | Self::NoteReplayedIn { .. } => 9,
            Self::Audited { command, .. } => command.introduced_in().max(AUDITED_SINCE),
        }
    }
}

//! Result of a command: an exit code for scripts, and a message with an error code for users.

use std::fmt;
use std::process::ExitCode;

use causeway_api::error::{ErrorAnswer, ErrorBody};
use causeway_core::error_code::ErrorCode;
use serde_json::json;

use crate::cli::typed;

/// Exit codes, which are the same for all commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// 0: success.
    Done,
    /// 1: the operation failed, or a check found a problem.
    Failed,
    /// 2: the command or one of its values is invalid.
    Usage,
    /// 3: something does not exist.
    NotFound,
    /// 4: the operation is not allowed, or not possible now.
    Refused,
    /// 5: the name is taken, or the object was changed meanwhile.
    Conflict,
    /// 6: the node or an instance is unreachable.
    Unavailable,
    /// 7: timeout.
    TimedOut,
    /// 130: a signal ended the wait before its goal was reached, as shells report Ctrl-C.
    Interrupted,
}

impl Exit {
    /// Exit code of the process.
    #[must_use]
    pub fn number(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::NotFound => 3,
            Self::Refused => 4,
            Self::Conflict => 5,
            Self::Unavailable => 6,
            Self::TimedOut => 7,
            Self::Interrupted => 130,
        }
    }

    /// Exit code for an error code.
    #[must_use]
    pub fn of(code: ErrorCode) -> Self {
        use ErrorCode as Code;
        match code {
            Code::InvalidConfiguration
            | Code::InvalidRequest
            | Code::InvalidFilter
            | Code::SameTopic
            | Code::InvalidEvent => Self::Usage,
            Code::NoSuchInstance
            | Code::NoSuchStream
            | Code::NoSuchPartition
            | Code::NoSuchNode
            | Code::NoSuchPath
            | Code::NoSuchUser
            | Code::NoSuchLink
            | Code::NoSuchNetwork
            | Code::NoSuchObject
            | Code::TopicMissing => Self::NotFound,
            Code::CannotResolve
            | Code::MigrationUnfinished
            | Code::RequestTooLarge
            | Code::Unauthenticated
            | Code::NoSuchJoinToken
            | Code::NodeTooOld
            | Code::UnsafeBind
            | Code::ForeignRequest
            | Code::Forbidden
            | Code::InstanceDenied
            | Code::InstanceRefused
            | Code::NotAllowed
            | Code::DestinationNotAllowed
            | Code::OtherBroker
            | Code::CredentialsExpired
            | Code::Unsupported => Self::Refused,
            Code::NameTaken
            | Code::DuplicateStream
            | Code::LinksConflict
            | Code::InstanceInUse
            | Code::NetworkInUse
            | Code::ObjectInUse
            | Code::ManagedByLink
            | Code::GroupActive
            | Code::GroupNotSynced
            | Code::CannotSwitch
            | Code::VersionConflict
            | Code::AlreadyInitialised
            | Code::LastVoter
            | Code::NodeAlive
            | Code::CannotLead
            | Code::StaleEpoch => Self::Conflict,
            Code::Unreachable
            | Code::Busy
            | Code::DeliveryFailed
            | Code::NetworkLimited
            | Code::TlsFailed
            | Code::Unavailable
            | Code::SecretUnavailable
            | Code::TooManyRequests => Self::Unavailable,
            Code::TimedOut => Self::TimedOut,
            Code::Malformed
            | Code::FileUnusable
            | Code::SourceGap
            | Code::SourceExpired
            | Code::SourceRolledBack
            | Code::SourceDiverged
            | Code::DamagedRecord
            | Code::BadRecord
            | Code::TargetTailGone
            | Code::TargetLost
            | Code::RepeatedFailure
            | Code::EventStopped
            | Code::StorageFailed
            | Code::CertificateUnusable
            | Code::DataDirectory
            | Code::Internal
            | Code::WrittenByNewer
            | Code::AddressUnusable => Self::Failed,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.number())
    }
}

/// Reason why a command failed.
#[derive(Debug, Clone)]
pub struct Failure {
    pub exit: Exit,
    /// All faults, most important first.
    pub faults: Vec<ErrorBody>,
    /// Advice, as a command if possible.
    pub advice: Option<String>,
}

impl Failure {
    /// Creates a failure that was detected by the command itself.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { exit: Exit::of(code), faults: vec![ErrorBody::new(code, message, None)], advice: None }
    }

    /// Creates a failure for an invalid command line.
    pub fn usage(message: impl Into<String>) -> Self {
        Self { exit: Exit::Usage, ..Self::new(ErrorCode::InvalidRequest, message) }
    }

    /// Adds advice.
    #[must_use]
    pub fn advise(mut self, advice: impl Into<String>) -> Self {
        self.advice = Some(advice.into());
        self
    }

    /// Returns true if one of the faults has this code.
    #[must_use]
    pub fn has(&self, code: ErrorCode) -> bool {
        self.faults.iter().any(|fault| fault.code == code.to_string())
    }

    /// Replaces the value in messages about a field, which begin with the value as it was sent, with the value as it
    /// was typed.
    #[must_use]
    pub fn typed(mut self, field: &str, sent: &str, typed: &str) -> Self {
        for fault in self.faults.iter_mut().filter(|fault| fault.field.as_deref() == Some(field)) {
            let rest = fault.message.strip_prefix(sent).filter(|rest| rest.starts_with(' '));
            if let Some(rest) = rest {
                fault.message = format!("{typed}{rest}");
            }
        }
        self
    }

    /// Replaces the exit code.
    #[must_use]
    pub fn exit(mut self, exit: Exit) -> Self {
        self.exit = exit;
        self
    }

    /// Converts the error response of a node.
    #[must_use]
    pub fn answered(status: u16, answer: ErrorAnswer) -> Self {
        let ErrorAnswer { error, faults } = answer;
        let exit = known(&error.code).map_or_else(|| by_status(status), Exit::of);
        let advice = known(&error.code).and_then(advice).map(str::to_owned);
        Self { exit, faults: if faults.is_empty() { vec![error] } else { faults }, advice }
    }

    /// JSON for scripts, in the form of the API's error responses.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        json!({ "error": self.faults.first(), "faults": self.faults, "exit_code": self.exit.number() })
    }
}

/// Writes a paragraph for each fault, then the advice.
impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, fault) in self.faults.iter().enumerate() {
            if position > 0 {
                formatter.write_str("\n")?;
            }
            if let Some(field) = &fault.field {
                write!(formatter, "{}: ", typed::option(field).unwrap_or(field))?;
            }
            write!(formatter, "{}\n  {}", fault.message, read(&fault.code))?;
        }
        if let Some(advice) = &self.advice {
            write!(formatter, "\n  -> {advice}")?;
        }
        Ok(())
    }
}

/// Parses an error code; none if this release does not know it.
#[must_use]
pub fn known(text: &str) -> Option<ErrorCode> {
    ErrorCode::ALL.iter().copied().find(|code| code.to_string() == text)
}

/// Instruction for reading about an error code. A code that this release does not know is described by the node.
#[must_use]
pub fn read(code: &str) -> String {
    let elsewhere = || format!("read: GET /errors/{code} from the node, which is newer");
    known(code).map_or_else(elsewhere, |code| format!("read: causeway explain {code}"))
}

fn by_status(status: u16) -> Exit {
    match status {
        404 => Exit::NotFound,
        409 | 412 => Exit::Conflict,
        408 | 504 => Exit::TimedOut,
        502 | 503 => Exit::Unavailable,
        500 | 501 => Exit::Failed,
        _ => Exit::Refused,
    }
}

fn advice(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::NoSuchInstance => "causeway instance list",
        ErrorCode::NoSuchStream => "causeway stream list",
        ErrorCode::NoSuchPartition => "causeway partition list STREAM",
        ErrorCode::NoSuchPath => "compare versions with: causeway version",
        ErrorCode::Unauthenticated => {
            "set CAUSEWAY_TOKEN, or name a file with --token-file; the node printed its token at its first start"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_class_of_error_has_its_exit_code() {
        for (code, number) in [
            (ErrorCode::InvalidRequest, 2),
            (ErrorCode::NoSuchStream, 3),
            (ErrorCode::Unauthenticated, 4),
            (ErrorCode::NameTaken, 5),
            (ErrorCode::Unavailable, 6),
            (ErrorCode::TimedOut, 7),
            (ErrorCode::Internal, 1),
        ] {
            let answer = ErrorAnswer { error: ErrorBody::new(code, "m", None), faults: Vec::new() };
            assert_eq!(Failure::answered(418, answer).exit.number(), number, "{code}");
        }
    }

    #[test]
    fn a_code_of_a_newer_node_falls_back_to_the_status() {
        let body = |code: &str| ErrorBody {
            code: code.to_owned(),
            message: "m".to_owned(),
            field: None,
            help: String::new(),
            objects: Vec::new(),
        };
        for (status, number) in [(404, 3), (409, 5), (503, 6), (504, 7), (500, 1), (403, 4)] {
            let answer = ErrorAnswer { error: body("CWY-0999"), faults: Vec::new() };
            assert_eq!(Failure::answered(status, answer).exit.number(), number, "{status}");
        }
    }

    #[test]
    fn a_failure_reads_as_sentence_code_page_and_advice() {
        let answer = ErrorAnswer {
            error: ErrorBody::new(ErrorCode::NoSuchStream, "there is no stream ordrs", None),
            faults: Vec::new(),
        };
        let text = Failure::answered(404, answer).to_string();
        let expected = "there is no stream ordrs\n  read: causeway explain CWY-0105\n  -> causeway stream list";
        assert_eq!(text, expected);
        assert_eq!(read("CWY-0999"), "read: GET /errors/CWY-0999 from the node, which is newer");
    }
}

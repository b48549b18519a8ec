//! Commits changes with their audit records, for users and for background tasks.

use std::sync::Arc;
use std::time::Duration;

use causeway_core::audit::Request;
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::outcome::Outcome;
use causeway_dr::context::Committer;
use serde_json::Value;

use crate::audit_record::{record_by, request};
use crate::http::answer::Error;
use crate::http::identity::Identity;
use crate::state::{AppState, Cluster, expect_version};

/// Timeout for committing a change.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// The user of a request, with quota and rate limit.
pub(crate) struct Acting<'a> {
    pub(super) app: &'a AppState,
    pub(super) who: &'a Identity,
}

impl Committer for Acting<'_> {
    type Error = Error;

    async fn commit(&self, command: Command) -> Result<(), Error> {
        self.app.change(self.who, command).await.map(drop)
    }

    async fn record(&self, action: &str, link: &Name, before: &Value, after: &Value) -> Result<(), Error> {
        self.app.note(self.who, record_by(self.who, (action, link), (before, after))).await
    }
}

/// A background task. It needs no running HTTP server.
pub struct Automation {
    pub cluster: Arc<dyn Cluster>,
    /// Name in the audit trail.
    pub user: &'static str,
}

impl Automation {
    fn identity(&self) -> Result<Identity, Error> {
        let user = Name::new(self.user)
            .map_err(|error| Error::Node { code: ErrorCode::Internal, message: error.to_string() })?;
        Ok(Identity::administrator(user))
    }
}

impl Committer for Automation {
    type Error = Error;

    async fn commit(&self, command: Command) -> Result<(), Error> {
        let request = request(&self.identity()?, &self.cluster.view(), &command);
        agree(&*self.cluster, command, request).await.map(drop)
    }

    async fn record(&self, action: &str, link: &Name, before: &Value, after: &Value) -> Result<(), Error> {
        let request = record_by(&self.identity()?, (action, link), (before, after));
        agree(&*self.cluster, Command::Note, request).await.map(drop)
    }
}

/// Proposes a command with its audit record. Returns a refusal as an error.
pub(super) async fn agree(cluster: &dyn Cluster, command: Command, request: Request) -> Result<Outcome, Error> {
    expect_version(&cluster.view(), command.since())?;
    propose(cluster, Command::Audited { request, command: Box::new(command) }).await
}

/// Proposes a command as it is. Returns a refusal as an error.
pub(super) async fn propose(cluster: &dyn Cluster, command: Command) -> Result<Outcome, Error> {
    let proposed = tokio::time::timeout(AGREEMENT_TIMEOUT, cluster.propose(command)).await;
    match proposed {
        Ok(Ok(Outcome::Refused(refusal))) => Err(Error::Refused(refusal)),
        Ok(Ok(outcome)) => Ok(outcome),
        Ok(Err(error)) => Err(error.into()),
        Err(_) => Err(Error::Unavailable {
            why: format!(
                "the change was not committed within {} s; it may still be: look before asking again",
                AGREEMENT_TIMEOUT.as_secs()
            ),
            leader: None,
            nothing_done: false,
        }),
    }
}

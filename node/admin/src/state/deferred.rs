//! Commits that a request does not depend on: sign-outs, and the audit records of secrets that are handed out.
//!
//! Such requests must work without a majority. The node then keeps their commits in memory, and repeats them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use causeway_core::audit::{Change, Request};
use causeway_core::bus::Object;
use causeway_core::command::Command;
use causeway_core::format;
use causeway_core::name::Name;
use causeway_core::session::{EndedSessions, SessionId, SignOuts};
use causeway_core::user::Role;
use causeway_replication::clock;
use serde_json::Value;

use super::{AppState, committers};
use crate::audit_record::record_by;
use crate::http::answer::Error;
use crate::http::identity::Identity;
use crate::http::quota::RECORD_BYTES;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of waiting audit records. Further ones are only logged.
const MAXIMUM_RECORDS: usize = 1_000;

/// Time for which one record covers a user's reads of webhooks. The console reads them with every refresh.
const WEBHOOK_INTERVAL: Duration = Duration::from_secs(3_600);

#[derive(Default)]
pub(crate) struct Deferred(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    sign_outs: SignOuts,
    records: VecDeque<Request>,
    /// Time of each user's last record about webhooks.
    webhook_reads: BTreeMap<Name, Instant>,
}

impl Deferred {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, mut record: Request) {
        let Request { user, address, action, .. } = &record;
        tracing::info!(%user, %address, %action, "an audit record waits for its commit");
        let after = format::time(clock::now());
        record.changes.push(Change { field: "requested_at".to_owned(), before: String::new(), after });
        let records = &mut self.lock().records;
        if records.len() < MAXIMUM_RECORDS {
            records.push_back(record);
        }
    }
}

impl AppState {
    /// Ends a session: at this node at once, at the others with the commit.
    pub(crate) async fn sign_out(&self, who: &Identity, session: SessionId) -> Result<(), Error> {
        let ended = EndedSessions::from(session);
        self.deferred.lock().sign_outs.add(&who.user, &ended, clock::now());
        self.gate.admit_change(who, Instant::now())?;
        self.gate.note_change(who, RECORD_BYTES, Instant::now());
        self.commit_sign_out(&who.user, &ended).await.map_err(|error| Error::Unavailable {
            why: format!("only this node refuses the session so far, and it keeps telling the others: {error}"),
            leader: None,
            nothing_done: false,
        })
    }

    pub(super) fn is_signed_out(&self, user: &Name, session: &SessionId) -> bool {
        // In this order, because a commit moves a session from the first to the second.
        let is_waiting = self.deferred.lock().sign_outs.contains(user, session);
        is_waiting || self.context.cluster.view().extensions.sign_outs.contains(user, session)
    }

    /// Leaves the sessions waiting while the upgrade from a version without that command is unfinished.
    async fn commit_sign_out(&self, user: &Name, ended: &EndedSessions) -> Result<(), Error> {
        let command = Command::EndSessions(user.clone(), ended.clone());
        if command.since() <= self.context.cluster.view().cluster_version {
            committers::propose(&*self.context.cluster, command).await?;
            self.deferred.lock().sign_outs.forget(user, ended);
        }
        Ok(())
    }

    /// Records that a user gets a secret or the whole state. Fails only for the user's rate limit.
    pub(crate) async fn record_disclosure(&self, who: &Identity, action: &str, details: &Value) -> Result<(), Error> {
        self.gate.admit_change(who, Instant::now())?;
        let record = record_by(who, (action, &""), (&Value::Null, details));
        if self.context.cluster.no_majority().is_some() || self.note(who, record.clone()).await.is_err() {
            self.deferred.add(record);
        }
        Ok(())
    }

    /// Path of an object's webhook for a user who may see it. It contains a token, so the read is recorded.
    pub(crate) fn webhook_path(&self, who: &Identity, object: &Object) -> Option<String> {
        let path = self.context.buses.webhook_path(object).filter(|_| who.role >= Role::Operator)?;
        let (mut waiting, now) = (self.deferred.lock(), Instant::now());
        let is_recent = |at: &Instant| now.duration_since(*at) < WEBHOOK_INTERVAL;
        if !waiting.webhook_reads.get(&who.user).is_some_and(is_recent) {
            waiting.webhook_reads.retain(|_, at| is_recent(at));
            waiting.webhook_reads.insert(who.user.clone(), now);
            drop(waiting);
            self.deferred.add(record_by(who, ("webhook.read", &""), (&Value::Null, &Value::Null)));
        }
        Some(path)
    }

    /// Commits everything that waits, up to the first failure.
    pub(crate) async fn commit_deferred(&self) -> Result<(), Error> {
        let (sign_outs, records) = {
            let waiting = self.deferred.lock();
            (waiting.sign_outs.clone(), waiting.records.clone())
        };
        for (user, ended) in sign_outs.users() {
            self.commit_sign_out(user, ended).await?;
        }
        for record in records {
            committers::agree(&*self.context.cluster, Command::Note, record).await?;
            self.deferred.lock().records.pop_front();
        }
        Ok(())
    }

    pub(crate) async fn keep_committing_deferred(&self) {
        loop {
            tokio::time::sleep(RETRY_INTERVAL).await;
            if let Err(error) = self.commit_deferred().await {
                tracing::debug!(%error, "sign-outs or audit records still wait for their commit");
            }
        }
    }
}

//! Ends operations that cannot complete: deadlines, aborts, and a primary that opens only in part.

use std::collections::BTreeSet;

use super::{Entry, State};
use crate::audit::{Change, Request};
use crate::command::Command;
use crate::link::Link;
use crate::name::Name;
use crate::operation::{Operation, OperationCommand, OperationKind, OperationStep, StopCause, Unfinished, Unopened};
use crate::outcome::{Outcome, Refusal};
use crate::site::SiteCommand;

/// Default time for a switchover, beside the wait for producers and the changes of topics.
const BASE_SECONDS: u32 = 120;

/// Topics that busy brokers close, check and open in a second.
const TOPICS_PER_SECOND: usize = 5;

/// Name in the audit trail for changes that no user has asked for.
const USER: &str = "causeway";

impl State {
    /// Default deadline of a switchover, in seconds. Draining waits twice for producers that keep sending.
    #[must_use]
    pub fn usual_deadline(&self, link: &Link, route_seconds: u32) -> u32 {
        let work = self.selected_streams_from(link, &link.spec.source).count() / TOPICS_PER_SECOND;
        let waits = route_seconds.saturating_mul(2).saturating_add(BASE_SECONDS);
        waits.saturating_add(u32::try_from(work).unwrap_or(u32::MAX))
    }

    pub(super) fn begin_with_deadline(
        &mut self,
        begin: &Command,
        seconds: u32,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let outcome = self.apply_command(begin, entry)?;
        let deadline = match begin {
            Command::BeginOperation { link, .. } => {
                self.links.get_mut(link).map(|link| &mut link.extensions.deadline_seconds)
            }
            Command::Site(SiteCommand::Begin { site, .. }) => {
                self.sites.get_mut(site).map(|site| &mut site.extensions.deadline_seconds)
            }
            _ => None,
        };
        if let Some(deadline) = deadline {
            *deadline = Some(seconds);
        }
        Ok(outcome)
    }

    /// Takes an operation back, or lets the driver give up its opening.
    pub(super) fn stop_operation(&mut self, name: &Name, cause: StopCause, entry: Entry) -> Result<Outcome, Refusal> {
        let current = self.links.get(name).and_then(|link| link.operation.clone());
        let Some(operation) = current.filter(|_| !entry.is_old()) else {
            return self.abort_operation(name, entry);
        };
        let is_opening = operation.step == OperationStep::Opening;
        let outcome = if is_opening { Outcome::Done } else { self.abort_operation(name, entry)? };
        let Some(link) = self.links.get_mut(name) else { return Ok(outcome) };
        if is_opening {
            link.extensions.stopping.get_or_insert(cause);
        } else if operation.kind == OperationKind::Switchover {
            link.extensions.stopping = Some(cause);
            link.extensions.unfinished = Some(Unfinished { operation, cause, at: entry.at });
        } else if link.operation.is_none() {
            // The last step of a failover also opens the brokers that were away at its start.
            open_again(link);
        }
        Ok(outcome)
    }

    pub(super) fn end_operation(&mut self, command: &OperationCommand, entry: Entry) -> Result<Outcome, Refusal> {
        let (OperationCommand::Expire { link, .. }
        | OperationCommand::GiveUp { link, .. }
        | OperationCommand::Reopened { link, .. }
        | OperationCommand::Undelivered { link, .. }) = command;
        let Some(mut link) = self.link_by_id(*link).cloned() else { return Ok(Outcome::Done) };
        let name = link.spec.name.clone();
        match command {
            OperationCommand::Expire { began, .. } => {
                let is_due = |operation: &&Operation| operation.began == *began && link.extensions.stopping.is_none();
                if let Some(Operation { to, waits_for, .. }) = link.advancing_switchover().filter(is_due) {
                    let values = [("to", to.to_string()), ("waited_for", waits_for.clone().unwrap_or_default())];
                    self.audit_own("link.deadline", &name, &values, entry);
                    return self.stop_operation(&name, StopCause::Deadline, entry);
                }
            }
            OperationCommand::GiveUp { since, rest, .. } => {
                let is_current = |own: &Operation| (own.step, own.since) == (OperationStep::Opening, *since);
                if let Some(operation) = link.operation.clone().filter(is_current) {
                    self.give_up(&link, Operation { waits_for: Some(rest.why.clone()), ..operation }, rest, entry);
                }
            }
            OperationCommand::Reopened { version, rest, .. } => {
                if link.version == *version && link.unopened().is_some() {
                    link.extensions.unopened.clone_from(rest);
                    if rest.is_none() {
                        link.fences.remove(&link.primary);
                    }
                    self.links.insert(name, link);
                }
            }
            OperationCommand::Undelivered { began, messages, .. } => {
                link.record_undelivered(*began, *messages);
                self.links.insert(name, link);
            }
        }
        Ok(Outcome::Done)
    }

    fn give_up(&mut self, before: &Link, operation: Operation, rest: &Unopened, entry: Entry) {
        let (name, advances) = (&before.spec.name, before.advancing_switchover().is_some());
        let has_failed = !rest.is_usable && (advances || operation.kind == OperationKind::Failover);
        // Producers may have reached the new primary, so it is treated like any lost one.
        let back = (OperationKind::Failover, before.standby());
        let turns_back =
            has_failed && advances && self.begin_operation(name, back, (0, None), &BTreeSet::new(), entry).is_ok();
        if !has_failed {
            self.report_step(before.id, (operation.step, operation.since), None, entry);
        } else if !turns_back {
            self.keep_changed(Link { operation: None, ..before.clone() }, entry);
        }
        let Some(link) = self.links.get_mut(name) else { return };
        if has_failed {
            let cause = before.extensions.stopping.unwrap_or(StopCause::Abort);
            link.extensions.unfinished = Some(Unfinished { operation, cause, at: entry.at });
        }
        link.fences.clone_from(&before.fences);
        link.extensions.unopened = (!turns_back).then(|| rest.clone());
        let values = [("primary", link.primary.to_string()), ("waited_for", rest.why.clone())];
        self.audit_own(if turns_back { "link.turn_back" } else { "link.stop_waiting" }, name, &values, entry);
    }

    /// Records a change of a link that no user has asked for.
    pub(super) fn audit_own(&mut self, action: &str, link: &Name, values: &[(&str, String)], entry: Entry) {
        let Ok(user) = Name::new(USER) else { return };
        let change = |(field, after): &(&str, String)| Change {
            field: (*field).to_owned(),
            before: String::new(),
            after: after.clone(),
        };
        let (action, subject, changes) = (action.to_owned(), link.to_string(), values.iter().map(change).collect());
        self.audit.add(Request { user, address: String::new(), action, subject, changes }, entry.at, "done".to_owned());
    }
}

/// Has the topics of the primary opened in the background.
pub(super) fn open_again(link: &mut Link) {
    let (instance, why) = (link.primary.clone(), "its brokers are being checked".to_owned());
    link.extensions.unopened = Some(Unopened { instance, why, opened: BTreeSet::new(), is_usable: true });
}

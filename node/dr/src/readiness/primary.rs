//! Readiness check: are the topics of the primary open? Brokers that elect another master can undo a switchover.

use std::collections::BTreeSet;
use std::time::Duration;

use causeway_api::readiness::{Check, Verdict};
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use tokio::time::timeout;

use crate::context::Context;
use crate::links::standby::closed_at_primary;
use crate::text::{counted, named};

/// A lost primary must not delay the other checks, which report it.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Topics that are closed although a switchover or failover has opened them. `None` if the primary does not tell.
pub(super) async fn closed(context: &Context, view: &State, link: &Link) -> Option<BTreeSet<String>> {
    if link.both_ways_since.is_none() || link.operation.is_some() {
        return Some(BTreeSet::new());
    }
    timeout(TIMEOUT, closed_at_primary(&context.instances, view, link)).await.ok()?.ok()
}

/// Adds the result of [`closed`] to the check of the topics.
pub(super) fn add(mut check: Check, primary: &Name, closed: Option<BTreeSet<String>>) -> Check {
    let Some(closed) = closed else {
        check.message = format!("{}; {primary} did not tell whether producers can write there", check.message);
        return check;
    };
    if closed.is_empty() {
        return check;
    }
    let topics = counted(closed.len(), "topic");
    let message = format!("producers cannot write to {topics} at {primary}: {}", named(&closed));
    Check {
        subject: check.subject,
        verdict: check.verdict.max(Verdict::AtRisk),
        message: if check.verdict == Verdict::Ready { message } else { format!("{message}; {}", check.message) },
        advice: Some("unless you closed them, give them the write permission: mqadmin updateTopicPerm".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn added(verdict: Verdict, message: &str, closed: Option<&[&str]>) -> (Verdict, String) {
        let check = Check { subject: "topics".to_owned(), verdict, message: message.to_owned(), advice: None };
        let closed = closed.map(|topics| topics.iter().map(|topic| (*topic).to_owned()).collect());
        let check = add(check, &Name::new("hohhot").unwrap(), closed);
        (check.verdict, check.message)
    }

    #[test]
    fn closed_topics_hide_no_other_warning_and_a_silent_primary_is_named() {
        let closed = "producers cannot write to 1 topic at hohhot: orders";
        assert_eq!(added(Verdict::Ready, "fine", Some(&[])), (Verdict::Ready, "fine".to_owned()));
        assert_eq!(added(Verdict::Ready, "fine", Some(&["orders"])), (Verdict::AtRisk, closed.to_owned()));
        assert_eq!(added(Verdict::AtRisk, "left out", Some(&["orders"])).1, format!("{closed}; left out"));
        assert!(added(Verdict::Ready, "fine", None).1.starts_with("fine; hohhot did not tell"));
    }
}

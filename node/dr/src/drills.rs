//! Finds the drills of a link, and decides whether a group can have one.
//!
//! Drills are searched at both instances, because the standby at the start of a drill may be the primary by now.

use std::collections::BTreeMap;

use causeway_api::drill::{Drill, DrillGroup, DrillState};
use causeway_core::audit::Change;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_replication::topic_name::check_group;
use causeway_runtime::group_names::{DRILL_PREFIX, is_kept};

use crate::context::{Asker, Context};
use crate::offsets::drills::{Grounds, Progress, drill_of};
use crate::text::counted;

/// Current state of all drills of a link.
pub async fn shown(context: &Context, asker: Asker<'_>, link: &Link) -> Result<Drill, RequestError> {
    let (grounds, unknown) = grounds(context, asker.view, link).await?;
    let mut groups = Vec::new();
    for (instance, grounds) in &grounds {
        for drill in grounds.drills().keys().filter(|drill| is_seen(asker, link, grounds, drill)) {
            let progress = grounds.progress(drill, clock::now().0).await?;
            let since = begun(&context.cluster.view(), drill, instance);
            groups.push(of_group(drill, instance, since, progress));
        }
    }
    Ok(Drill { groups, unknown })
}

/// Reads both instances of a link. Also returns the reason for each one that failed. Fails if both did.
pub async fn grounds(
    context: &Context,
    view: &State,
    link: &Link,
) -> Result<(Vec<(Name, Grounds)>, BTreeMap<Name, String>), RequestError> {
    let (mut found, mut unknown, mut failure) = (Vec::new(), BTreeMap::new(), None);
    for instance in [link.standby(), &link.primary] {
        match Grounds::look(&context.instances, view, link, instance).await {
            Ok(grounds) => found.push((instance.clone(), grounds)),
            Err(error) => {
                unknown.insert(instance.clone(), error.why.clone());
                failure = failure.or(Some(error));
            }
        }
    }
    match failure {
        Some(error) if found.is_empty() => Err(error),
        _ => Ok((found, unknown)),
    }
}

/// True if a user may know of a drill. One without an offset in topics of the link may belong to another link, unless
/// it was started with this one.
pub fn is_seen(Asker { view, sees_everything, .. }: Asker<'_>, link: &Link, grounds: &Grounds, drill: &str) -> bool {
    let is_started_here = || {
        let own = view.audit.records().filter(|record| record.request.subject == link.spec.name.as_str());
        let mut starts = own.filter(|record| record.request.action == "link.drill.start");
        starts.any(|record| record.request.changes.iter().any(|change| change.field == drill))
    };
    sees_everything || grounds.has_place(view, link, drill) || is_started_here()
}

/// Start time of a drill that exists at an instance now. Brokers do not store it, so it is read from the audit trail.
/// None for a drill that consumers recreated after its end.
pub fn begun(view: &State, drill: &str, instance: &Name) -> Option<Timestamp> {
    let records = view.audit.records().rev().filter(|record| record.request.action.starts_with("link.drill."));
    let mut changes = records.flat_map(|record| record.request.changes.iter().map(move |change| (record.at, change)));
    let is_there = |value: &str| value == instance.as_str();
    let is_meant = |change: &Change| change.field == drill && (is_there(&change.before) || is_there(&change.after));
    let (at, last) = changes.find(|(_, change)| is_meant(change))?;
    (!last.after.is_empty()).then_some(at)
}

fn of_group(drill: &str, instance: &Name, since: Option<Timestamp>, progress: Progress) -> DrillGroup {
    let Progress { consumers, queues, messages_left, consumed_to_ms, is_level } = progress;
    let left = counted(usize::try_from(messages_left).unwrap_or(usize::MAX), "message");
    let (state, why) = match (consumers, queues, is_level) {
        (0, ..) => {
            let why = format!("no consumer is connected: start a copy of the application as {drill}");
            (DrillState::Waiting, why)
        }
        (_, 0, _) => (DrillState::Waiting, "its consumers subscribe to no topic in which it has an offset".to_owned()),
        (_, _, false) => (DrillState::Consuming, format!("{left} to go")),
        (_, _, true) => (DrillState::Level, "it has everything but what has just arrived".to_owned()),
    };
    let (name, instance, consumed_to) = (drill.to_owned(), instance.clone(), consumed_to_ms.map(Timestamp));
    DrillGroup { name, instance, since, consumers, messages_left, consumed_to, state, why }
}

/// Reason why a group cannot have a drill, independent of the instance's state.
pub fn misnamed(link: &Link, group: &str) -> Option<RequestError> {
    let fault = |code, message: String| Some(RequestError::new(code, message));
    if let Err(why) = check_group(group) {
        return fault(ErrorCode::InvalidRequest, format!("{group:?}: {why}"));
    }
    if group.starts_with(DRILL_PREFIX) {
        return fault(ErrorCode::InvalidRequest, format!("{group} is a test group: name the real group"));
    }
    if !is_kept(link, group) {
        let message = format!("link {} does not sync the offsets of {group}", link.spec.name);
        return fault(ErrorCode::GroupNotSynced, message);
    }
    let why = check_group(&drill_of(group)).err()?;
    fault(ErrorCode::InvalidRequest, format!("{group} needs {DRILL_PREFIX} before its name: {why}"))
}

/// Reason why a drill of a group cannot start at an instance now.
pub fn unready(view: &State, link: &Link, (instance, grounds): (&Name, &Grounds), group: &str) -> Option<RequestError> {
    let (name, drill) = (&link.spec.name, drill_of(group));
    if grounds.has(&drill) {
        let message = format!("{drill} is at {instance} already: end that drill first, causeway link drill end {name}");
        return Some(RequestError::new(ErrorCode::NameTaken, message));
    }
    let message = format!("{group} has no offset at {instance} yet: see causeway link groups {name}");
    let fault = RequestError::new(ErrorCode::GroupNotSynced, message);
    (!grounds.has_place(view, link, group)).then_some(fault)
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::name;

    use super::*;

    #[test]
    fn a_drill_says_what_it_waits_for() {
        let reported = |consumers, messages_left, is_level| {
            let progress = Progress { consumers, queues: 2, messages_left, consumed_to_ms: None, is_level };
            let DrillGroup { state, why, .. } = of_group("DRILL-billing", &name("hohhot"), None, progress);
            (state, why)
        };
        let waiting = "no consumer is connected: start a copy of the application as DRILL-billing".to_owned();
        assert_eq!(reported(0, 130, false), (DrillState::Waiting, waiting));
        assert_eq!(reported(0, 0, true).0, DrillState::Waiting, "nobody has proved anything yet");
        assert_eq!(reported(2, 1, false), (DrillState::Consuming, "1 message to go".to_owned()));
        assert_eq!(reported(2, 3, true).0, DrillState::Level);
        let elsewhere = Progress { consumers: 1, ..Progress::default() };
        let elsewhere = of_group("DRILL-billing", &name("hohhot"), None, elsewhere);
        assert_eq!(elsewhere.state, DrillState::Waiting, "who consumes something else proves nothing");
    }
}

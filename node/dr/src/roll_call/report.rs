//! Words the records of a link's moves.

use std::collections::BTreeSet;

use causeway_api::moves::{MoveList, MoveRecordView, PlanRecord, RollCallView, RollEntryView, RollTotals, StepRecord};
use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::link::moves::{Application, MoveRecord, Presence, RecordedPlan, Role, RollCall, RollEntry};
use causeway_core::operation::OperationKind;

use super::{activity, open_move};
use crate::offsets::policy::homes_of;

/// The moves of a link, latest first.
#[must_use]
pub fn moves(link: &Link, now: Timestamp) -> MoveList {
    let open = open_move(link, now).map(|record| record.began);
    let items = link.extensions.moves.iter().rev().map(|record| shown(link, record, open == Some(record.began)));
    MoveList { items: items.collect() }
}

/// Applications that did not arrive in the latest complete roll call at each instance. So the way back does not hide
/// the result of a rehearsal.
pub(crate) fn left_behind(link: &Link) -> Vec<String> {
    let latest = link.ends().into_iter().filter_map(|at| {
        let there = link.extensions.moves.iter().rev().filter(|record| record.to == *at);
        there.filter_map(|record| record.roll_call.as_ref()).find(|roll_call| roll_call.is_complete)
    });
    let entries = latest.flat_map(|roll_call| &roll_call.entries).filter(|entry| entry.presence.is_left_behind());
    let current = entries.map(|entry| &entry.application).filter(|one| activity::is_of_link(link, one));
    let names = current.filter_map(|Application { topic, group }| match group {
        Some(group) => homes_of(link, group).next().map(|_| format!("group {group} in topic {topic}")),
        None => Some(format!("producers of {topic}")),
    });
    BTreeSet::from_iter(names).into_iter().collect()
}

fn shown(link: &Link, record: &MoveRecord, is_open: bool) -> MoveRecordView {
    let MoveRecord { kind, from, to, began, steps, opened, ended, lost_seconds, plan, .. } = record.clone();
    let plan = plan.map(|RecordedPlan { at, findings, not_copied, skipped, repeated }| PlanRecord {
        at,
        findings,
        not_copied_messages: not_copied,
        skipped_messages: skipped,
        repeated_messages: repeated,
    });
    let roll_call = record.roll_call.as_ref().map(|roll_call| RollCallView {
        at: roll_call.at,
        complete: roll_call.is_complete,
        open: is_open,
        knows_traffic: roll_call.knows_traffic,
        topics: totals(roll_call, Role::Producers),
        groups: totals(roll_call, Role::Consumers),
        items: roll_call.entries.iter().map(|one| entry(link, record, one)).collect(),
    });
    let steps = steps.into_iter().map(|(step, since)| StepRecord { step, since }).collect();
    let undelivered_messages = link.extensions.undelivered.get(&began).copied();
    MoveRecordView { kind, from, to, began, steps, opened, ended, lost_seconds, undelivered_messages, plan, roll_call }
}

fn totals(roll_call: &RollCall, role: Role) -> RollTotals {
    let of_role = roll_call.entries.iter().filter(|entry| entry.application.role() == role);
    let count = |presence| roll_call.count(role, presence);
    RollTotals {
        arrived: count(Presence::Arrived),
        stayed: count(Presence::Stayed),
        silent: count(Presence::Silent),
        awaited: count(Presence::Awaited),
        quiet: count(Presence::Quiet),
        unknown: count(Presence::Unknown),
        last_arrival_seconds: of_role.filter_map(|entry| entry.arrived_seconds).max(),
    }
}

fn entry(link: &Link, record: &MoveRecord, entry: &RollEntry) -> RollEntryView {
    let RollEntry { application: Application { topic, group }, presence, hosts, arrived_seconds, .. } = entry.clone();
    let (name, from, to) = (&link.spec.name, &record.from, &record.to);
    let advice = match (presence, entry.application.role()) {
        (Presence::Stayed, Role::Producers) if record.kind == OperationKind::Failover => Some(format!(
            "restart its producers with the name servers of {to} or the nodes, then: causeway link stranded {name}"
        )),
        (Presence::Stayed, Role::Producers) => Some(format!(
            "restart its producers with the name servers of {to} or the nodes; until then their messages arrive late"
        )),
        (Presence::Stayed, Role::Consumers) => Some(format!(
            "stop its consumers at {from}, then start them with the name servers of {to} or the nodes; those \
             that keep their own offsets need the name servers of {to}, and: causeway link translate-offsets {name} \
             --from {from} TOPIC/BROKER/QUEUE=OFFSET"
        )),
        (Presence::Silent, Role::Producers) => Some(format!(
            "look for failed sends in the logs of its producers, and restart them with the name servers of {to}"
        )),
        (Presence::Silent, Role::Consumers) => Some(format!(
            "its consumers are absent or stuck: restart them with the name servers of {to} or the nodes; those \
             that keep their own offsets need the name servers of {to}, and: causeway link translate-offsets {name} \
             --from {from} TOPIC/BROKER/QUEUE=OFFSET"
        )),
        (Presence::Unknown, _) => Some(format!("causeway instance test {to}")),
        (Presence::Awaited | Presence::Quiet | Presence::Arrived, _) => None,
    };
    RollEntryView { topic, group, state: presence, hosts, arrived_seconds, advice }
}

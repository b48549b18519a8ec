//! Finds out after a move whether the applications have arrived, and keeps the result in the move's record.
//!
//! Every node remembers from the committed state which topics and groups are active (`activity`). After a move, the
//! leader reads both instances for them (`brokers`), and judges each (`presence`). ADR 43 has the reasons.

mod activity;
mod brokers;
mod presence;
pub mod report;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::ids::{LinkId, Timestamp};
use causeway_core::link::moves::{Application, MAXIMUM_LISTED, MoveRecord, Presence, Role, RollCall, RollEntry};
use causeway_core::link::{ChoreCommand, Direction, Link};
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_runtime::proposer::Proposer;

use self::activity::Activity;
use self::brokers::Side;
use self::presence::{Called, DUE, Times};
use crate::context::Context;
use crate::links::{CONCURRENCY, rounds};

/// Time between two samples of the committed state.
const INTERVAL: Duration = Duration::from_secs(5);

/// Time after a move in which brokers are read at every round, and the pause between readings afterwards. In ms.
const EAGER: i64 = 150_000;
const LATER_PAUSE: i64 = 30_000;

/// Time after a move at which its roll call ends, in ms. Applications that do not follow are moved by hand.
const OPEN_FOR: i64 = 86_400_000;

/// Difference between the clocks of nodes that is allowed for, in ms.
const CLOCKS_DIFFER: i64 = 1_000;

#[derive(Default)]
struct Memory {
    activity: Activity,
    roll: Option<Roll>,
}

/// The roll call of the latest move.
#[derive(Debug, Default)]
struct Roll {
    began: Timestamp,
    knows_traffic: bool,
    called: BTreeMap<Application, Called>,
    /// Entries that an earlier leader has counted, and whose names this node does not know.
    unnamed: BTreeMap<(Role, Presence), u32>,
    /// Messages copied from the old instance by topic, at the last reading.
    copied: BTreeMap<String, i64>,
    /// None while another node leads.
    read_at: Option<Timestamp>,
}

/// The move of a link whose roll call can still change.
#[must_use]
pub fn open_move(link: &Link, now: Timestamp) -> Option<&MoveRecord> {
    link.last_move().filter(|record| record.opened.is_some_and(|opened| now.0.saturating_sub(opened.0) < OPEN_FOR))
}

/// Runs until the node stops.
pub async fn keep<P: Proposer + Sync>(proposer: P, context: Context) {
    let (proposer, context) = (&proposer, &context);
    let links = || {
        let view = proposer.view();
        let moves = |link: &&Link| link.spec.direction == Direction::OneWay;
        view.links.values().filter(moves).map(|link| link.id).collect()
    };
    let round = |id: LinkId, mut memory: Memory| async move {
        let view = proposer.view();
        let Some(link) = view.link_by_id(id) else { return memory };
        let chores = [plan(context, link), memory.round(context, &view, link).await];
        for chore in chores.into_iter().flatten() {
            if let Err(error) = proposer.propose(Command::Chore(chore)).await {
                tracing::warn!(link = %link.spec.name, %error, "failed to add to the record of a move");
            }
        }
        memory
    };
    rounds::repeat(INTERVAL, CONCURRENCY, links, round).await;
}

/// The plan that this node has made for the latest move, unless the record has a later one.
fn plan(context: &Context, link: &Link) -> Option<ChoreCommand> {
    let (mut moves, (kind, plan)) = (link.extensions.moves.iter().rev(), context.links.plan(link.id)?);
    let (record, before) = (moves.next()?, moves.next().map(|before| before.began));
    let is_latest = Some(plan.at) > before.max(record.plan.as_ref().map(|known| known.at));
    // A plan has the clock of its node, and a record that of the leader.
    let is_before = plan.at.0 <= record.began.0.saturating_add(CLOCKS_DIFFER);
    let note = ChoreCommand::NotePlan { link: link.id, began: record.began, plan };
    (kind == record.kind && is_latest && is_before).then_some(note)
}

impl Memory {
    /// Returns the roll call if it has changed.
    async fn round(&mut self, context: &Context, view: &State, link: &Link) -> Option<ChoreCommand> {
        let (now, last) = (clock::now(), link.extensions.moves.last());
        if let Some(record) = last.filter(|last| self.roll.as_ref().is_none_or(|roll| roll.began != last.began)) {
            self.roll = Some(Roll::before(record, &self.activity));
        }
        self.activity.sample(view, link, now);
        let roll = self.roll.as_mut()?;
        let Some(record) = open_move(link, now).filter(|_| context.acts()) else {
            roll.read_at = None;
            return None;
        };
        let times = Times { began: record.began, opened: record.opened?, now };
        let is_eager = times.elapsed() <= EAGER || roll.called.values().any(|called| called.is_arriving(now));
        match roll.read_at {
            None => roll.resume(record.roll_call.as_ref()),
            Some(at) if !is_eager && now.0.saturating_sub(at.0) < LATER_PAUSE => return None,
            Some(_) => {}
        }
        roll.read_at = Some(now);
        roll.read(context, view, link, record, times).await;
        let roll_call = roll.result(times);
        let is_known = |known: &RollCall| RollCall { at: now, ..known.clone() } == roll_call;
        let has_changed = !record.roll_call.as_ref().is_some_and(is_known);
        has_changed.then_some(ChoreCommand::NoteRollCall { link: link.id, began: record.began, roll_call })
    }
}

impl Roll {
    fn before(record: &MoveRecord, activity: &Activity) -> Self {
        let expected = activity.expected(record);
        let knows_traffic = expected.is_some();
        let called = expected.into_iter().flatten().map(|(application, due)| (application, Called::due_in(due)));
        Self { began: record.began, knows_traffic, called: called.collect(), ..Self::default() }
    }

    /// Continues the work of an earlier leader.
    fn resume(&mut self, committed: Option<&RollCall>) {
        let Some(committed) = committed else { return };
        for entry in &committed.entries {
            self.called.insert(entry.application.clone(), Called::from(entry));
        }
        if !self.knows_traffic {
            self.unnamed.clear();
            for (&(role, presence), count) in &committed.unlisted {
                let presence = if presence == Presence::Arrived { presence } else { Presence::Unknown };
                *self.unnamed.entry((role, presence)).or_default() += count;
            }
        }
        self.knows_traffic |= committed.knows_traffic;
    }

    async fn read(&mut self, context: &Context, view: &State, link: &Link, record: &MoveRecord, times: Times) {
        // A producer can be forgotten in any topic, also in one that has arrived or is seldom used.
        let before = std::mem::replace(&mut self.copied, activity::copied(view, link, &record.from));
        let has_grown = |topic: &String| before.get(topic).is_some_and(|before| self.copied.get(topic) != Some(before));
        // After a failover, nothing is copied from the old instance.
        let reads_all = link.undecided && times.elapsed() < EAGER;
        let grown = self.copied.keys().filter(|topic| has_grown(topic));
        for application in grown.map(|topic| Application { topic: topic.clone(), group: None }) {
            self.called.entry(application).or_insert_with(Called::unexpected);
        }
        self.called.retain(|application, _| activity::is_of_link(link, application));
        let is_at_old = |application: &Application, called: &Called| {
            called.presence != Presence::Arrived
                || application.group.is_none() && (reads_all || has_grown(&application.topic))
        };
        // A group can get stuck soon after its arrival, when its next member moves.
        let is_complete = record.roll_call.as_ref().is_some_and(|known| known.is_complete);
        let due = self
            .called
            .iter_mut()
            .filter(|(one, called)| is_at_old(one, called) || one.group.is_some() && !is_complete);
        let due = Vec::from_iter(due);
        let at_old = Vec::from_iter(due.iter().filter(|(one, called)| is_at_old(one, called)).map(|(one, _)| *one));
        let at_new = Vec::from_iter(due.iter().map(|(one, _)| *one));
        let [old, new] = [&record.from, &record.to].map(|at| Side { context, view, link, at });
        let (old, new) = tokio::join!(old.read(&at_old, has_grown), new.read(&at_new, |_| false));
        for (application, called) in due {
            match &application.group {
                None => called.judge_producers(old.sent(application), new.sent(application), times),
                Some(_) => called.judge_group(old.group(application), new.group(application), times),
            }
        }
        self.called.retain(|_, called| called.is_expected || called.presence == Presence::Stayed);
    }

    fn result(&self, times: Times) -> RollCall {
        let mut entries = Vec::from_iter(self.called.iter().map(|(application, called)| called.entry(application)));
        entries.sort_by_key(|entry| (entry.presence, Reverse(entry.arrived_seconds)));
        let is_complete = times.elapsed() >= DUE;
        let mut unlisted = self.unnamed.clone();
        for RollEntry { application, presence, .. } in entries.split_off(entries.len().min(MAXIMUM_LISTED)) {
            *unlisted.entry((application.role(), presence)).or_default() += 1;
        }
        RollCall { at: times.now, is_complete, knows_traffic: self.knows_traffic, entries, unlisted }
    }
}

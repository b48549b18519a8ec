//! Judges where an application is, from successive readings of both instances. Pure.
//!
//! A connection proves nothing: clients that follow are connected to both instances, and a stuck one stays connected.
//! So producers are known by their messages, and consumers by their offsets.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::ids::Timestamp;
use causeway_core::link::moves::{Application, Presence, RollEntry};
use causeway_core::topic::QueueId;

/// Time after the opening by which producers have asked for their routes, in ms.
pub(super) const ROUTES_EXPIRE: i64 = 45_000;

/// The same for consumers, which also need a heartbeat.
const CONSUMERS_LEAVE: i64 = 75_000;

/// Time after the opening by which consumers have also rebalanced and committed, in ms.
pub(super) const DUE: i64 = 110_000;

/// Time in which a consumer advances in a queue with waiting messages, in ms. A pull with a filter is held for 15 s.
const STUCK: i64 = 40_000;

/// Time before a move in which the old instance has a message of each expected producer, beyond its pauses. In ms.
const RECENT: i64 = 60_000;

/// Maximum number of hosts of an entry.
const MAXIMUM_HOSTS: usize = 5;

#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    pub(super) began: Timestamp,
    pub(super) opened: Timestamp,
    pub(super) now: Timestamp,
}

impl Times {
    /// Time since the opening, in ms.
    pub(super) fn elapsed(self) -> i64 {
        self.now.0.saturating_sub(self.opened.0)
    }
}

/// The newest messages that producers sent to a topic: the latest time of each host.
pub(super) type Sent = BTreeMap<String, Timestamp>;

/// A group in a topic of one instance.
#[derive(Debug, Clone, Default)]
pub(super) struct Consuming {
    /// Hosts by client id; none behind a proxy.
    pub(super) consumers: BTreeMap<String, Option<String>>,
    /// Its offset and the end of each queue.
    pub(super) queues: BTreeMap<QueueId, (i64, i64)>,
    /// True if the link syncs these offsets to the other instance.
    pub(super) is_home: bool,
}

impl Consuming {
    fn sum(&self) -> i64 {
        self.queues.values().map(|(offset, _)| *offset).fold(0, i64::saturating_add)
    }
}

/// An application of a roll call.
#[derive(Debug)]
pub(super) struct Called {
    pub(super) presence: Presence,
    /// False if it is listed only while it sends to the old instance.
    pub(super) is_expected: bool,
    /// In ms after the opening.
    due: i64,
    hosts: BTreeSet<String>,
    arrived_seconds: Option<u32>,
    /// Its latest messages at the old instance. Copies soon hide them there.
    sent_to_old: Sent,
    /// The group at the new primary when its consumers were first seen there with waiting messages.
    mark: Option<(Timestamp, Consuming)>,
    /// The group at the old instance, and the time at which these consumers last advanced there.
    at_old: Option<(Consuming, Option<Timestamp>)>,
    /// The last reading that found new offsets at the old instance for the link to sync.
    synced_at: Option<Timestamp>,
}

impl From<&RollEntry> for Called {
    fn from(entry: &RollEntry) -> Self {
        let (presence, arrived_seconds) = (entry.presence, entry.arrived_seconds);
        let hosts = entry.hosts.iter().cloned().collect();
        let due = Self::due_in(i64::from(entry.due_seconds) * 1_000);
        Self { presence, hosts, arrived_seconds, is_expected: entry.due_seconds > 0, ..due }
    }
}

impl Called {
    pub(super) fn due_in(due: i64) -> Self {
        let (presence, hosts, sent_to_old) = (Presence::Awaited, BTreeSet::new(), Sent::new());
        let (arrived_seconds, mark, at_old, synced_at) = (None, None, None, None);
        Self { presence, is_expected: true, due, hosts, arrived_seconds, sent_to_old, mark, at_old, synced_at }
    }

    pub(super) fn unexpected() -> Self {
        Self { is_expected: false, ..Self::due_in(0) }
    }

    pub(super) fn entry(&self, application: &Application) -> RollEntry {
        let hosts = self.hosts.iter().take(MAXIMUM_HOSTS).cloned().collect();
        let (application, presence, arrived_seconds) = (application.clone(), self.presence, self.arrived_seconds);
        RollEntry { application, presence, hosts, due_seconds: seconds(self.due), arrived_seconds }
    }

    /// True while new consumers of a group that was left behind may be about to advance.
    pub(super) fn is_arriving(&self, now: Timestamp) -> bool {
        self.presence.is_left_behind() && self.mark.as_ref().is_some_and(|(at, _)| now.0.saturating_sub(at.0) < STUCK)
    }

    fn set<'a>(&mut self, presence: Presence, hosts: impl IntoIterator<Item = &'a String>, times: Times) {
        let hosts = BTreeSet::from_iter(hosts.into_iter().cloned());
        // Each reading finds other hosts of a large application, and each change would be committed.
        if presence != self.presence && !hosts.is_empty() {
            self.hosts = hosts;
        } else {
            let room = MAXIMUM_HOSTS.saturating_sub(self.hosts.len());
            self.hosts.extend(hosts.into_iter().take(room));
        }
        self.presence = presence;
        let first = self.arrived_seconds.unwrap_or_else(|| seconds(times.elapsed()));
        self.arrived_seconds = (presence == Presence::Arrived).then_some(first);
    }

    /// An instance that could not be read is `None`.
    pub(super) fn judge_producers(&mut self, old: Option<&Sent>, new: Option<&Sent>, times: Times) {
        for (host, at) in old.into_iter().flatten() {
            let known = self.sent_to_old.entry(host.clone()).or_insert(*at);
            *known = (*known).max(*at);
        }
        let newest = new.and_then(|new| new.values().max()).filter(|at| **at >= times.began);
        let has_stayed = |at: &Timestamp| {
            at.0.saturating_sub(times.opened.0) > ROUTES_EXPIRE
                && (newest <= Some(at) || times.now.0.saturating_sub(at.0) < self.due.max(DUE))
        };
        let at_old = self.sent_to_old.clone();
        let staying = Vec::from_iter(at_old.iter().filter(|(_, at)| has_stayed(at)).map(|(host, _)| host));
        // The link may have been copying a backlog, or messages that the old instance delivers late.
        let is_recent = |at: &Timestamp| times.began.0.saturating_sub(at.0) < self.due.saturating_add(RECENT);
        let was_idle = old.is_some() && !at_old.values().any(is_recent);
        let presence = match () {
            () if !staying.is_empty() => return self.set(Presence::Stayed, staying, times),
            () if newest.is_some() => return self.set(Presence::Arrived, new.into_iter().flat_map(Sent::keys), times),
            () if self.presence == Presence::Arrived => return,
            () if times.elapsed() < DUE => Presence::Awaited,
            () if new.is_none() => Presence::Unknown,
            () if times.elapsed() < self.due || was_idle => Presence::Quiet,
            () => Presence::Silent,
        };
        self.set(presence, at_old.keys(), times);
    }

    /// An instance that could not be read is `None`.
    pub(super) fn judge_group(&mut self, old: Option<&Consuming>, new: Option<&Consuming>, times: Times) {
        let before = self.at_old.as_ref().map(|(before, _)| before.sum());
        if old.is_some_and(|old| old.is_home && before != Some(old.sum())) {
            self.synced_at = Some(times.now);
        }
        let reads_old = self.advances_at_old(old, times);
        let has_arrived = self.presence == Presence::Arrived;
        let Some(new) = new else {
            if !has_arrived {
                self.set(if times.elapsed() < DUE { Presence::Awaited } else { Presence::Unknown }, [], times);
            }
            return;
        };
        // Some consumers commit without a heartbeat, and some instances do not list them.
        let is_there = new.is_home || !new.consumers.is_empty();
        let mark = self.mark.take().filter(|_| is_there);
        let has_advanced = |(queue, (before, _)): (&QueueId, &(i64, i64))| {
            new.queues.get(queue).is_some_and(|(offset, _)| offset > before)
        };
        // A queue is missing while its broker is away.
        let marked = || mark.iter().flat_map(|(_, mark)| &mark.queues).filter(|(id, _)| new.queues.contains_key(id));
        // The link advances the offsets of consumers that are connected to both instances and read at the old one.
        let is_synced = mark.as_ref().is_some_and(|(at, _)| self.synced_at >= Some(*at));
        let advances = !is_synced && marked().any(has_advanced);
        let waits = marked().any(|queue @ (_, (offset, end))| offset < end && !has_advanced(queue));
        let is_stuck = waits && mark.as_ref().is_some_and(|(at, _)| times.now.0.saturating_sub(at.0) >= STUCK);
        let next = || is_there.then(|| (times.now, new.clone()));
        self.mark = if waits { mark.clone() } else { next() };

        let at_old = || old.into_iter().flat_map(|old| &old.consumers);
        // A proxy lists consumers for minutes after they have left.
        let only_at_old = at_old().filter(|(id, _)| !new.consumers.contains_key(*id)).flat_map(|(_, host)| host);
        let only_at_old = Vec::from_iter(only_at_old);
        let (old_hosts, hosts) = (at_old().flat_map(|(_, host)| host), new.consumers.values().flatten());
        match () {
            () if advances && !waits && only_at_old.is_empty() => self.set(Presence::Arrived, hosts, times),
            // One that seldom commits leaves messages waiting.
            () if has_arrived && (!is_stuck || self.due > DUE) => {}
            () if times.elapsed() < DUE => self.set(Presence::Awaited, hosts.chain(old_hosts), times),
            () if !only_at_old.is_empty() => self.set(Presence::Stayed, only_at_old, times),
            () if reads_old && !advances => self.set(Presence::Stayed, old_hosts, times),
            () if is_stuck => self.set(Presence::Silent, hosts, times),
            () if new.consumers.is_empty() && times.elapsed() >= self.due => self.set(Presence::Silent, [], times),
            // Consumers that restart again and again must not end the alert.
            () if self.presence.is_left_behind() && new.queues.values().any(|(offset, end)| offset < end) => {}
            () => self.set(Presence::Quiet, hosts, times),
        }
    }

    /// True if the group has recently advanced at the old instance, after its time to leave.
    fn advances_at_old(&mut self, old: Option<&Consuming>, times: Times) -> bool {
        let Some(old) = old else { return false };
        let before =
            self.at_old.take().filter(|(before, _)| before.consumers.keys().any(|id| old.consumers.contains_key(id)));
        let grown = before.and_then(|(before, grown)| {
            if old.sum() > before.sum() && times.elapsed() > CONSUMERS_LEAVE { Some(times.now) } else { grown }
        });
        self.at_old = Some((old.clone(), grown));
        grown.is_some_and(|at| times.now.0.saturating_sub(at.0) < self.due)
    }
}

fn seconds(milliseconds: i64) -> u32 {
    u32::try_from(milliseconds.max(0).unsigned_abs().div_ceil(1_000)).unwrap_or(u32::MAX)
}

//! Remembers which topics get messages and which groups advance. Reads only the committed state, so it costs no
//! request, and every node still knows it when the primary is lost.

use std::collections::{BTreeMap, VecDeque};

use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::link::moves::{Application, MoveRecord};
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::DEAD_LETTER_PREFIX;
use causeway_runtime::group_names::is_kept;

use super::presence::{DUE, ROUTES_EXPIRE};

/// Number of active samples that are kept for each application, and the fewest that show a habit.
const KEPT: usize = 8;
const FEWEST: usize = 3;

/// Longest pause of an application that is expected after a move, in ms.
const LONGEST_PAUSE: i64 = 600_000;

/// Shortest pause that shows that an application had stopped before a move, in ms.
const SHORTEST_STOP: i64 = 45_000;

/// Time for which a node has to watch a primary to know its traffic, in ms.
const SHORTEST_WATCH: i64 = 15_000;

#[derive(Debug, Default)]
pub(super) struct Activity {
    /// The primary, and the time of its first sample.
    watched: Option<(Name, Timestamp)>,
    seen: BTreeMap<Application, Seen>,
}

#[derive(Debug, Default)]
struct Seen {
    /// Sum of its offsets.
    position: i64,
    /// Times at which that had grown, oldest first.
    active: VecDeque<Timestamp>,
}

impl Activity {
    pub(super) fn sample(&mut self, view: &State, link: &Link, now: Timestamp) {
        let producers = copied(view, link, &link.primary).into_iter();
        let producers = producers.map(|(topic, position)| (Application { topic, group: None }, position));
        self.note(&link.primary, producers.chain(consumed(view, link)), now);
    }

    pub(super) fn note(&mut self, primary: &Name, all: impl Iterator<Item = (Application, i64)>, now: Timestamp) {
        let mut before = std::mem::take(&mut self.seen);
        if self.watched.as_ref().is_none_or(|(at, _)| at != primary) {
            self.watched = Some((primary.clone(), now));
            before.clear();
        }
        let all = all.map(|(application, position)| {
            let Some(Seen { position: known, mut active }) = before.remove(&application) else {
                return (application, Seen { position, ..Seen::default() });
            };
            if position > known {
                if active.back().is_some_and(|last| now.0.saturating_sub(last.0) > LONGEST_PAUSE) {
                    active.clear();
                }
                active.push_back(now);
                active.drain(..active.len().saturating_sub(KEPT));
            }
            (application, Seen { position, active })
        });
        self.seen = all.collect();
    }

    /// The applications that were active until a move, each with the time after the opening at which it is overdue, in
    /// ms. None if this node has not watched.
    pub(super) fn expected(&self, record: &MoveRecord) -> Option<Vec<(Application, i64)>> {
        let (at, since) = self.watched.as_ref()?;
        let latest = self.seen.values().filter_map(|seen| seen.active.back()).max();
        let lost = record.lost_seconds.and_then(|seconds| i64::try_from(seconds).ok()?.checked_mul(1_000));
        // Traffic ends with the loss of a primary, which may be long before the failover.
        let end = match record.kind {
            OperationKind::Switchover => record.began.0,
            OperationKind::Failover => match lost {
                Some(lost) => record.began.0.saturating_sub(lost),
                None => latest?.0,
            },
        };
        let expected = self.seen.iter().filter_map(|(application, seen)| Some((application.clone(), seen.due(end)?)));
        let expected = Vec::from_iter(expected);
        let has_watched = !expected.is_empty() || end.saturating_sub(since.0) >= SHORTEST_WATCH;
        (*at == record.from && has_watched).then_some(expected)
    }
}

impl Seen {
    /// None if it is too seldom active, or had stopped before `end`.
    fn due(&self, end: i64) -> Option<i64> {
        let pauses = self.active.iter().zip(self.active.iter().skip(1)).map(|(one, next)| next.0.saturating_sub(one.0));
        let (pause, last) = (pauses.max().filter(|_| self.active.len() >= FEWEST)?, self.active.back()?);
        let has_stopped = end.saturating_sub(last.0) > pause.saturating_mul(2).max(SHORTEST_STOP);
        (!has_stopped).then(|| pause.saturating_mul(3).saturating_add(ROUTES_EXPIRE).max(DUE))
    }
}

/// False once the link has nothing to do with an application.
pub(super) fn is_of_link(link: &Link, Application { topic, group }: &Application) -> bool {
    link.spec.selects(topic)
        && !link.extensions.deleted.contains_key(topic)
        && group.as_ref().is_none_or(|group| is_kept(link, group))
}

fn topics<'a>(view: &'a State, link: &'a Link, from: &'a Name) -> impl Iterator<Item = (&'a String, &'a Stream)> {
    view.selected_streams_from(link, from).filter_map(|stream| Some((&stream.link.as_ref()?.topic, stream)))
}

/// By topic, a number that grows whenever a message is copied from an instance. Only brokers write dead letters.
pub(super) fn copied(view: &State, link: &Link, from: &Name) -> BTreeMap<String, i64> {
    let sent_to = topics(view, link, from).filter(|(topic, _)| !topic.starts_with(DEAD_LETTER_PREFIX));
    let positions = sent_to.map(|(topic, stream)| {
        let copies = view.partitions_of(stream.id).filter_map(|(_, part)| part.checkpoint.as_ref()?.last_copy);
        (topic.clone(), copies.map(|copy| copy.source_offset.saturating_add(1)).fold(0, i64::saturating_add))
    });
    positions.collect()
}

/// Sums of the offsets that the link has written for the groups at its primary.
fn consumed(view: &State, link: &Link) -> Vec<(Application, i64)> {
    let mut all = Vec::new();
    for (topic, stream) in topics(view, link, &link.primary) {
        let mut sums = BTreeMap::<&String, i64>::new();
        for (group, written) in view.partitions_of(stream.id).flat_map(|(_, part)| part.group_offsets.iter()) {
            let sum = sums.entry(group).or_default();
            *sum = sum.saturating_add(written.offset);
        }
        let application = |group: &String| Application { topic: topic.clone(), group: Some(group.clone()) };
        all.extend(sums.into_iter().map(|(group, sum)| (application(group), sum)));
    }
    all
}

//! What became of each message, by the journals of the clients and the contents of both clusters.

use std::collections::{HashMap, HashSet};

use crate::scenario::markdown::grouped;
use crate::soak::links::copies::{Differences, compare, vanished};
use crate::soak::links::journal::{Message, Sent};
use crate::soak::links::page::Part;

/// Longest time in milliseconds between the acknowledgement of a message and the kill of a master that loses it.
const UNREPLICATED: i64 = 15_000;

/// Contents of both clusters at the end, and what happened to them.
pub(super) struct Account<'a> {
    pub(super) sent: &'a [Sent],
    pub(super) source: &'a [Message],
    pub(super) target: &'a [Message],
    /// Queues of a topic.
    pub(super) queues: i64,
    /// Times at which masters were killed that do not wait for their slaves.
    pub(super) kills: &'a [i64],
    /// Topics and queues that stopped because their source had lost messages.
    pub(super) reported: &'a HashSet<(i64, i64)>,
}

impl Account<'_> {
    /// A broker may lose its newest messages. The link may not, and has to report a copy whose original is gone.
    pub(super) fn judge(&self, part: &mut Part) {
        // Numbers are even at the source.
        let (source, target) =
            (without_returned(self.source, self.target, 0), without_returned(self.target, self.source, 1));
        let returned = self.source.len() - source.len() + self.target.len() - target.len();
        let doubled = compare(self.source, self.target, [self.queues; 2]).doubled;
        let mut found = Differences { doubled, ..compare(&source, &target, [self.queues; 2]) };
        let mut orphans: Vec<Message> = found.only_target.extract_if(.., |message| message.number % 2 == 0).collect();
        orphans.extend(found.only_source.extract_if(.., |message| message.number % 2 == 1));
        let is_before_kill =
            |sent: &Sent| self.kills.iter().any(|kill| (-1_000..UNREPLICATED).contains(&(kill - sent.at)));
        let (forgotten, lost): (Vec<Sent>, Vec<Sent>) =
            vanished(self.sent, self.source, self.target).into_iter().partition(is_before_kill);
        part.figure("messages acknowledged", grouped(self.sent.len()));
        part.figure("lost by a killed master before they were copied", grouped(forgotten.len()));
        part.figure("lost by a killed master, and kept as copies", grouped(orphans.len()));
        part.figure("of these, copied back", grouped(returned));
        orphans.retain(|copy| !self.reported.contains(&(copy.queue.topic, copy.queue.queue)));
        part.promise("of these, in queues that reported nothing", &orphans);
        part.promise("other acknowledged messages that are nowhere", &lost);
        part.same(&found);
    }
}

/// Leaves out an instance's own messages that it lost, and stored again after their copies. They have a new place in
/// their queues, which says nothing about the order of the copies.
fn without_returned(own: &[Message], other: &[Message], parity: i64) -> Vec<Message> {
    let copied: HashMap<i64, i64> = other.iter().map(|copy| (copy.number, copy.at)).collect();
    let has_returned = |message: &Message| {
        message.number % 2 == parity && copied.get(&message.number).is_some_and(|at| *at < message.at)
    };
    own.iter().filter(|message| !has_returned(message)).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::soak::links::journal::Queue;

    /// Broken promises for messages 0, 2 and 4, which were acknowledged at 100 s.
    fn broken(source: &[i64], target: &[i64], kills: &[i64], reported: &[(i64, i64)]) -> Vec<String> {
        let held = |numbers: &[i64]| -> Vec<Message> {
            let message = |(offset, number)| Message { queue: Queue { topic: 0, queue: 0 }, offset, number, at: 0 };
            (0..).zip(numbers.iter().copied()).map(message).collect()
        };
        let sent = [0, 2, 4].map(|number| Sent { topic: 0, number, at: 100_000 });
        let (mut part, reported) = (Part::default(), reported.iter().copied().collect());
        Account { sent: &sent, source: &held(source), target: &held(target), queues: 1, kills, reported: &reported }
            .judge(&mut part);
        part.broken().collect()
    }

    #[test]
    fn a_copy_without_its_original_has_to_be_reported() {
        assert!(broken(&[0, 4], &[0, 2, 4], &[], &[])[0].contains("reported nothing"));
        assert!(broken(&[0, 4], &[0, 2, 4], &[], &[(0, 0)]).is_empty());
        assert!(broken(&[0, 2, 4], &[0, 4], &[101_000], &[(0, 0)])[0].contains("missing at the target"));
    }

    #[test]
    fn a_message_that_was_copied_back_counts_as_lost_and_not_as_out_of_order() {
        let held = |messages: [(i64, i64); 3]| -> Vec<Message> {
            let message = |(offset, (number, at))| Message { queue: Queue { topic: 0, queue: 0 }, offset, number, at };
            (0..).zip(messages).map(message).collect()
        };
        let broken = |source, reported: &[(i64, i64)]| {
            let (mut part, reported) = (Part::default(), reported.iter().copied().collect());
            let (source, target) = (&held(source), &held([(0, 11), (2, 21), (4, 31)]));
            Account { sent: &[], source, target, queues: 1, kills: &[], reported: &reported }.judge(&mut part);
            Vec::from_iter(part.broken())
        };
        let returned = [(0, 10), (4, 30), (2, 90)];
        assert!(broken(returned, &[(0, 0)]).is_empty());
        assert!(broken(returned, &[])[0].contains("reported nothing"));
        assert!(broken([(0, 10), (4, 15), (2, 20)], &[(0, 0)])[0].contains("out of order"));
        assert!(broken([(0, 10), (2, 20), (2, 90)], &[(0, 0)]).iter().any(|why| why.contains("doubled")));
    }

    #[test]
    fn only_a_kill_explains_a_message_that_is_nowhere() {
        assert!(broken(&[0, 4], &[0, 4], &[101_000], &[]).is_empty());
        assert!(broken(&[0, 4], &[0, 4], &[90_000, 200_000], &[])[0].contains("nowhere"));
    }
}

use causeway_core::operation::{OperationKind, OperationStep};
use causeway_test_support::replica::{Replica, name, queue};
use causeway_test_support::two_streams::with_a_link;

use super::presence::{Consuming, Sent};
use super::*;

/// A time in seconds after the opening. The move began five seconds before that.
fn at(second: i64) -> Timestamp {
    Timestamp(10_000_000 + second * 1_000)
}

fn times(second: i64) -> Times {
    Times { began: at(-5), opened: at(0), now: at(second) }
}

fn record(kind: OperationKind, lost_seconds: Option<u64>) -> MoveRecord {
    let (from, to, steps) = (name("qingdao"), name("hohhot"), Vec::new());
    let (opened, ended, plan, roll_call) = (Some(at(0)), None, None, None);
    MoveRecord { kind, from, to, began: at(-5), steps, opened, ended, lost_seconds, plan, roll_call }
}

fn orders() -> Application {
    Application { topic: "orders".to_owned(), group: None }
}

/// An hour in which a topic gets messages at these seconds.
fn watched(is_active: impl Fn(i64) -> bool) -> Activity {
    let (mut activity, mut position) = (Activity::default(), 0);
    for second in (-3_600..-5).step_by(5) {
        position += i64::from(is_active(second));
        activity.note(&name("qingdao"), [(orders(), position)].into_iter(), at(second));
    }
    activity
}

fn due_seconds(activity: &Activity, record: &MoveRecord) -> Option<i64> {
    activity.expected(record).unwrap().first().map(|(_, due)| due / 1_000)
}

#[test]
fn an_application_is_expected_by_its_habit() {
    let due = |is_active: fn(i64) -> bool| due_seconds(&watched(is_active), &record(OperationKind::Switchover, None));
    assert_eq!(due(|_| true), Some(110));
    assert_eq!(due(|second| second > -30), Some(110), "it has just started");
    assert_eq!(due(|second| second % 300 == 0), Some(945), "it is seldom active");
    assert_eq!(due(|second| second % 900 == 0), None, "it is too seldom active");
    assert_eq!(due(|second| second > -20), None, "one burst");
    assert_eq!(due(|second| second < -120), None, "it had stopped");
}

#[test]
fn a_late_failover_expects_the_traffic_before_the_loss() {
    let activity = watched(|second| second < -1_800);
    assert_eq!(due_seconds(&activity, &record(OperationKind::Failover, Some(1_800))), Some(110));
    assert_eq!(due_seconds(&activity, &record(OperationKind::Failover, None)), Some(110));
    assert_eq!(due_seconds(&activity, &record(OperationKind::Failover, Some(3))), None);
    assert_eq!(watched(|_| false).expected(&record(OperationKind::Failover, Some(7_200))), None, "lost before");
    assert_eq!(Activity::default().expected(&record(OperationKind::Switchover, None)), None);
}

/// The entry after a reading every five seconds.
fn judged(due: i64, until: i64, judge: impl Fn(&mut Called, i64)) -> (Presence, String) {
    let mut called = Called::due_in(due * 1_000);
    (5..=until).step_by(5).for_each(|second| judge(&mut called, second));
    let entry = called.entry(&orders());
    (entry.presence, entry.hosts.join(" "))
}

#[test]
fn producers_are_known_by_their_messages() {
    /// The time of the newest message at a second; none if the instance does not answer.
    type Newest = fn(i64) -> Option<i64>;
    let cases: [(i64, i64, Newest, Newest, Presence, &str); 11] = [
        (110, 120, |now| Some(now.min(28)), |now| Some(if now < 30 { -900 } else { now }), Presence::Arrived, "new"),
        (110, 100, |_| Some(-6), |_| Some(-900), Presence::Awaited, "old"),
        (110, 110, |_| Some(-6), |_| Some(-900), Presence::Silent, "old"),
        (110, 110, |_| None, |_| Some(-900), Presence::Silent, ""),
        (110, 110, |_| Some(-6), |_| None, Presence::Unknown, "old"),
        (945, 900, |_| Some(-200), |_| Some(-900), Presence::Quiet, "old"),
        (945, 945, |_| Some(-200), |_| Some(-900), Presence::Silent, "old"),
        // The link was copying a backlog.
        (110, 120, |_| Some(-3_000), |_| Some(-900), Presence::Quiet, "old"),
        // One of two producers was forgotten, and is moved later.
        (110, 50, Some, Some, Presence::Stayed, "old"),
        (110, 420, |now| Some(now.min(300)), Some, Presence::Arrived, "new"),
        (110, 900, |now| Some(now.min(300)), |_| Some(-900), Presence::Stayed, "old"),
    ];
    for (number, (due, until, old, new, presence, hosts)) in cases.into_iter().enumerate() {
        let sent = |host: &str, newest: Option<i64>| newest.map(|second| Sent::from([(host.to_owned(), at(second))]));
        let found = judged(due, until, |called, now| {
            called.judge_producers(sent("old", old(now)).as_ref(), sent("new", new(now)).as_ref(), times(now));
        });
        assert_eq!(found, (presence, hosts.to_owned()), "case {number}");
    }
}

/// Consumers on these hosts, with these offsets in two queues that end at `end`.
fn group(hosts: &str, offsets: [i64; 2], end: i64) -> Option<Consuming> {
    let consumers = hosts.split_whitespace().map(|host| (host.to_owned(), Some(host.to_owned()))).collect();
    let queues = (0..).zip(offsets).map(|(id, offset)| (queue(id), (offset, end))).collect();
    Some(Consuming { consumers, queues, is_home: false })
}

/// A group that is connected to both instances, and whose offsets the link syncs from the old one.
fn synced(offset: i64, end: i64) -> Option<Consuming> {
    group("a", [offset; 2], end).map(|group| Consuming { is_home: true, ..group })
}

#[test]
fn consumers_are_known_by_their_offsets() {
    type Seen = fn(i64) -> Option<Consuming>;
    let (reads, stands): (Seen, Seen) = (|now| group("a", [now - 2; 2], now), |now| group("a", [0; 2], now));
    let without_queues: Seen = |now| {
        group("a", [0; 2], now).map(|all| if now < 20 { all } else { Consuming { queues: BTreeMap::new(), ..all } })
    };
    let cases: [(&str, Seen, Seen, Presence, &str); 19] = [
        ("it arrives, and is then stuck", stands, |now| group("a", [now, now.min(50) - 2], now), Presence::Silent, "a"),
        ("it arrives, and pauses briefly", stands, |now| group("a", [now.min(90) - 2; 2], now), Presence::Arrived, "a"),
        (
            "it arrives, and is not read again",
            stands,
            |now| group("a", [now; 2], now).filter(|_| now < 50),
            Presence::Arrived,
            "a",
        ),
        (
            "it commits without a connection",
            |_| None,
            |now| group("", [now; 2], now).map(|all| Consuming { is_home: true, ..all }),
            Presence::Arrived,
            "",
        ),
        ("it is synced, and reads the old one", |now| synced(now, now), reads, Presence::Stayed, "a"),
        ("it is synced, and then moves", |now| synced(now.min(30), now), reads, Presence::Arrived, "a"),
        (
            "it is synced, and then stuck",
            |now| synced(now.min(30), now),
            |now| group("a", [(now - 2).min(30); 2], now),
            Presence::Silent,
            "a",
        ),
        ("it is synced back from the new one", reads, reads, Presence::Arrived, "a"),
        ("its broker goes away", stands, without_queues, Presence::Quiet, "a"),
        ("it follows", stands, reads, Presence::Arrived, "a"),
        ("it is stuck", stands, stands, Presence::Silent, "a"),
        ("one of its queues is stuck", stands, |now| group("a", [now, 0], now), Presence::Silent, "a"),
        ("it is stuck after a failover", |_| None, stands, Presence::Silent, "a"),
        ("it is connected to both, and reads the old one", reads, stands, Presence::Stayed, "a"),
        ("the link writes its offsets", reads, |now| group("", [now; 2], now), Presence::Stayed, "a"),
        ("one process was forgotten", |now| group("a b", [now; 2], now), reads, Presence::Stayed, "b"),
        (
            "it has crashed",
            |now| group(if now < 20 { "a" } else { "" }, [0; 2], 0),
            |_| group("", [0; 2], 0),
            Presence::Silent,
            "a",
        ),
        ("it has nothing to consume", stands, |_| group("a", [7; 2], 7), Presence::Quiet, "a"),
        ("the new primary does not answer", stands, |_| None, Presence::Unknown, ""),
    ];
    for (case, old, new, presence, hosts) in cases {
        let judge = |called: &mut Called, now| called.judge_group(old(now).as_ref(), new(now).as_ref(), times(now));
        assert_eq!(judged(110, 110, judge), (presence, hosts.to_owned()), "{case}");
        assert!(!judged(110, 105, judge).0.is_left_behind(), "{case}");
    }
}

#[test]
fn a_group_that_seldom_commits_stays_arrived() {
    let judge = |called: &mut Called, now: i64| {
        called.judge_group(None, group("a", [now.min(20); 2], now).as_ref(), times(now))
    };
    assert_eq!([110, 400].map(|due| judged(due, 110, judge).0), [Presence::Silent, Presence::Arrived]);
}

#[test]
fn a_group_that_is_moved_by_hand_is_not_told_to_move_again() {
    let judge = |called: &mut Called, now: i64| {
        let (old, new) = match now {
            ..120 => ("a", ""),
            120..130 => ("", ""),
            _ => ("b", "b"),
        };
        let offset = if now < 150 { now.min(115) } else { now };
        called.judge_group(
            group(old, [now.min(115); 2], now).as_ref(),
            group(new, [offset; 2], now).as_ref(),
            times(now),
        );
    };
    let states = [115, 125, 145, 150].map(|until| judged(110, until, judge).0);
    assert_eq!(states, [Presence::Stayed, Presence::Silent, Presence::Silent, Presence::Arrived]);
}

#[test]
fn a_leader_without_memory_continues_with_the_listed_entries() {
    let topics = (0..MAXIMUM_LISTED + 3).map(|number| Application { topic: format!("t{number}"), group: None });
    let called = topics.map(|application| (application, Called::due_in(DUE))).collect();
    let first = Roll { called, knows_traffic: true, ..Roll::default() }.result(times(100));
    assert_eq!((first.entries.len(), first.count(Role::Producers, Presence::Awaited)), (MAXIMUM_LISTED, 203));
    assert!(!first.is_complete);

    let mut roll = Roll::before(&record(OperationKind::Switchover, None), &Activity::default());
    roll.resume(Some(&first));
    let second = roll.result(times(100));
    assert_eq!((&second.entries, second.knows_traffic), (&first.entries, true));
    assert_eq!(second.count(Role::Producers, Presence::Unknown), 3);
}

struct Moves(Replica);

impl Moves {
    fn new() -> Self {
        let mut replica = Replica::default();
        (replica.state, replica.index) = (with_a_link(), 100);
        Self(replica)
    }

    fn link(&self) -> &Link {
        &self.0.state.links[&name("dr")]
    }

    fn begin(&mut self, kind: OperationKind) {
        let (link, to, fenced) = (name("dr"), self.link().standby().clone(), Default::default());
        self.0.apply(Command::BeginOperation { link, kind, to, route_seconds: 0, lost_seconds: None, fenced });
    }

    fn finish(&mut self) {
        while let Some(operation) = self.link().operation.clone() {
            let (link, step, since) = (self.link().id, operation.step, operation.since);
            self.0.apply(Command::ReportStep { link, step, since, waits_for: None });
        }
    }

    /// Moves, with a roll call that has the topic `refunds` in this state.
    fn make(&mut self, presence: Presence) {
        self.begin(OperationKind::Failover);
        self.finish();
        let entry = Called::due_in(DUE).entry(&Application { topic: "refunds".to_owned(), group: None });
        let roll_call =
            RollCall { is_complete: true, entries: vec![RollEntry { presence, ..entry }], ..RollCall::default() };
        let (link, began) = (self.link().id, self.link().last_move().unwrap().began);
        self.0.apply(Command::Chore(ChoreCommand::NoteRollCall { link, began, roll_call }));
    }
}

#[test]
fn a_record_has_the_steps_of_its_move_and_an_aborted_one_has_opened_nothing() {
    use OperationStep::{Closing, Draining, Opening};
    let mut moves = Moves::new();
    moves.begin(OperationKind::Switchover);
    moves.0.apply(Command::AbortOperation { link: name("dr") });
    moves.finish();
    assert_eq!(moves.link().last_move(), None);
    moves.begin(OperationKind::Switchover);
    moves.finish();
    let shown = report::moves(moves.link(), at(0)).items.into_iter().map(|record| {
        (Vec::from_iter(record.steps.iter().map(|step| step.step)), record.opened.is_some(), record.ended.is_some())
    });
    let expected = [(vec![Closing, Draining, Opening], true, true), (vec![Closing, Opening], false, true)];
    assert_eq!(Vec::from_iter(shown), expected);
    (0..10).for_each(|_| moves.make(Presence::Arrived));
    assert_eq!(moves.link().extensions.moves.len(), 8);
}

#[test]
fn an_application_counts_as_left_behind_until_it_arrives_at_the_same_instance() {
    let mut moves = Moves::new();
    for (presence, left) in [(Presence::Silent, 1), (Presence::Arrived, 1), (Presence::Quiet, 0)] {
        moves.make(presence);
        assert_eq!(report::left_behind(moves.link()).len(), left, "{presence:?}");
    }
    let opened = moves.link().last_move().unwrap().opened.unwrap();
    let is_open = |after| open_move(moves.link(), Timestamp(opened.0 + after)).is_some();
    assert_eq!([is_open(OPEN_FOR - 1), is_open(OPEN_FOR)], [true, false]);
}

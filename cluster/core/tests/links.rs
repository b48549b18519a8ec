//! Tests of commands for links, their streams, switchover and failover.

#![allow(clippy::unwrap_used, clippy::panic)] // A helper of a test fails the test.

use std::collections::BTreeMap;
use std::sync::Arc;

use causeway_core::checkpoint::Checkpoint;
use causeway_core::command::{CURRENT_VERSION, Command, Envelope, ExpectedStream, NewPartition, OffsetRange, Progress};
use causeway_core::ids::{Epoch, InstanceIdentity, LinkId, NodeId, Timestamp};
use causeway_core::instance::InstanceSpec;
use causeway_core::link::{
    Direction, FoundTopic, GroupTopic, Link, LinkSpec, Pattern, Selection, StreamOptions, TopicMapping, TopicPolicy,
};
use causeway_core::name::Name;
use causeway_core::operation::{OperationKind, OperationStep};
use causeway_core::outcome::{Outcome, Refusal, SwitchRefusal};
use causeway_core::partition::PartitionId;
use causeway_core::rules::Rules;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_core::topic::{Endpoint, QueueId, StartPosition};

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn patterns(texts: &[&str]) -> Vec<Pattern> {
    texts.iter().map(|text| Pattern::new(*text).unwrap()).collect()
}

fn spec(excluded: &[&str], tags: &str) -> LinkSpec {
    let options = StreamOptions { rules: Arc::new(Rules::of_tags(tags)), ..StreamOptions::default() };
    LinkSpec {
        name: name("dr"),
        source: name("qingdao"),
        target: name("hohhot"),
        direction: Direction::OneWay,
        topics: Selection { include: patterns(&["*"]), exclude: patterns(excluded) },
        delayed: false,
        groups: Selection { include: patterns(&["*"]), exclude: Vec::new() },
        mapping: TopicMapping::default(),
        start: StartPosition::Earliest,
        policies: vec![TopicPolicy { topics: patterns(&["orders*"]), options }],
        about: Arc::default(),
        dead_letters: Selection::default(),
        objective: Default::default(),
        failover_rule: None,
        rate_limit: Default::default(),
        sync_settings: Default::default(),
        extensions: Default::default(),
    }
}

struct Replica {
    state: State,
    index: u64,
    link: LinkId,
}

impl Replica {
    /// A link with streams for `orders` and `payments`.
    fn new() -> Self {
        let mut replica = Self { state: State::default(), index: 0, link: LinkId(3) };
        for (text, identity) in [("qingdao", 1), ("hohhot", 2)] {
            let (name, region) = (name(text), name(text));
            let name_servers = vec!["127.0.0.1:9876".into()];
            let spec = InstanceSpec::new(name, region, name_servers);
            replica.apply(Command::put_instance(spec, InstanceIdentity(identity), None));
        }
        assert_eq!(replica.put(spec(&[], "*"), None), Outcome::Changed(3));
        for topic in ["orders", "payments"] {
            assert!(matches!(replica.follow(topic), Outcome::StreamCreated(_)));
        }
        replica
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let at = Timestamp(i64::try_from(self.index).unwrap());
        self.state.apply(self.index, &Envelope { version: CURRENT_VERSION, request: 0, at, command })
    }

    fn put(&mut self, spec: LinkSpec, expected: Option<u64>) -> Outcome {
        self.apply(Command::put_link(spec, expected))
    }

    fn follow(&mut self, topic: &str) -> Outcome {
        let end = |instance: &str| Endpoint { instance: name(instance), topic: topic.to_owned() };
        let found = FoundTopic { topic: topic.to_owned(), source: end("qingdao"), target: end("hohhot") };
        self.apply(Command::FollowTopic { link: self.link, found })
    }

    fn streams(&self) -> Vec<(&str, DesiredState, &str)> {
        self.state
            .streams
            .iter()
            .map(|(name, stream)| (name.as_str(), stream.desired, stream.spec.rules.tag_expression.as_str()))
            .collect()
    }
}

const RUNNING: DesiredState = DesiredState::Running;
const PAUSED: DesiredState = DesiredState::Paused;

#[test]
fn each_topic_gets_one_stream_however_often_it_is_discovered() {
    let mut replica = Replica::new();
    assert_eq!(replica.follow("orders"), Outcome::Done);
    assert_eq!(replica.streams(), [("dr.orders", RUNNING, "*"), ("dr.payments", RUNNING, "*")]);
    let member = replica.state.streams[&name("dr.orders")].link.clone().unwrap();
    assert_eq!((member.link, member.topic.as_str()), (name("dr"), "orders"));
}

#[test]
fn changing_a_link_changes_its_streams_in_the_same_log_entry() {
    let mut replica = Replica::new();
    assert_eq!(replica.put(spec(&["pay*"], "paid"), Some(3)), Outcome::Changed(4));
    assert_eq!(replica.streams(), [("dr.orders", RUNNING, "paid"), ("dr.payments", PAUSED, "*")]);
    assert_eq!(replica.follow("payouts"), Outcome::Done, "it is excluded by now");
    assert_eq!(replica.put(spec(&["pay*"], "paid"), Some(4)), Outcome::Changed(4), "nothing differs");
    assert_eq!(replica.put(spec(&[], "paid"), Some(4)), Outcome::Changed(5));
    assert_eq!(replica.streams(), [("dr.orders", RUNNING, "paid"), ("dr.payments", RUNNING, "*")]);
    let stale = replica.put(spec(&[], "x"), Some(4));
    assert_eq!(stale, Outcome::Refused(Refusal::VersionConflict { expected: 4, current: 5 }));
    let elsewhere = LinkSpec { target: name("qingdao"), ..spec(&[], "x") };
    assert_eq!(replica.put(elsewhere, Some(5)), Outcome::Refused(Refusal::LinkFixedAtCreation(name("dr"))));
}

#[test]
fn a_change_rejected_by_one_stream_changes_none() {
    let mut replica = Replica::new();
    // An independent stream copies the messages that the link filters out.
    assert_eq!(replica.put(spec(&[], "paid"), Some(3)), Outcome::Changed(4));
    let linked = replica.state.streams[&name("dr.orders")].spec.clone();
    let own =
        causeway_core::stream::StreamSpec { name: name("own"), rules: Arc::new(Rules::of_tags("open")), ..linked };
    assert!(matches!(replica.apply(Command::create_stream(own)), Outcome::StreamCreated(_)));
    let before = replica.state.clone();
    let refused = replica.put(spec(&["payments"], "*"), Some(4));
    assert_eq!(refused, Outcome::Refused(Refusal::DuplicateStream(name("own"))));
    assert_eq!(replica.state, before);
}

#[test]
fn a_group_s_home_is_the_target_once_observed_there_until_it_is_reset() {
    let mut replica = Replica::new();
    let place = |topic: &str| GroupTopic { group: "billing".to_owned(), topic: topic.to_owned() };
    let settle = |topic: &str, home: &str, seen| Command::SetGroupHomes {
        link: LinkId(3),
        homes: BTreeMap::from([(place(topic), name(home))]),
        seen,
    };
    for (topic, home, seen) in [
        ("orders", "qingdao", false),
        ("orders", "hohhot", false),
        ("payments", "qingdao", false),
        ("payments", "hohhot", true),
        ("payments", "qingdao", false),
    ] {
        assert_eq!(replica.apply(settle(topic, home, seen)), Outcome::Done);
    }
    assert_eq!(replica.apply(settle("orders", "xian", true)), Outcome::Refused(Refusal::NoSuchInstance(name("xian"))));
    let homes = |replica: &Replica| {
        let homes = &replica.state.links[&name("dr")].homes;
        [homes[&place("orders")].to_string(), homes[&place("payments")].to_string()]
    };
    assert_eq!(homes(&replica), ["qingdao", "hohhot"]);
    assert_eq!(replica.put(spec(&["pay*"], "*"), Some(3)), Outcome::Changed(4), "they change no version and are kept");
    assert_eq!(replica.apply(Command::ResetGroupHome { link: name("dr"), group: "billing".to_owned() }), Outcome::Done);
    assert_eq!(homes(&replica), ["qingdao", "qingdao"]);
}

#[test]
fn a_stream_whose_topic_is_no_longer_selected_can_be_deleted() {
    let mut replica = Replica::new();
    replica.put(spec(&["pay*"], "*"), Some(3));
    assert_eq!(replica.apply(Command::DeleteStream { name: name("dr.payments") }), Outcome::Done);
    let kept = Outcome::Refused(Refusal::ManagedByLink { stream: name("dr.orders"), link: name("dr") });
    assert_eq!(replica.apply(Command::DeleteStream { name: name("dr.orders") }), kept);
}

#[test]
fn pausing_and_resuming_a_link_applies_to_all_its_streams() {
    let mut replica = Replica::new();
    assert_eq!(replica.apply(Command::PauseLink { name: name("dr") }), Outcome::Changed(4));
    replica.follow("refunds");
    assert!(replica.streams().iter().all(|(_, desired, _)| *desired == PAUSED), "{:?}", replica.streams());
    assert!(matches!(replica.put(spec(&["refunds"], "*"), Some(4)), Outcome::Changed(5)));
    replica.apply(Command::ResumeLink { name: name("dr") });
    let desired: Vec<DesiredState> = replica.streams().into_iter().map(|(_, desired, _)| desired).collect();
    assert_eq!(desired, [RUNNING, RUNNING, PAUSED], "what is excluded stands still");
}

#[test]
fn a_stream_of_a_link_cannot_be_changed_or_deleted_on_its_own() {
    let mut replica = Replica::new();
    let kept = Outcome::Refused(Refusal::ManagedByLink { stream: name("dr.orders"), link: name("dr") });
    assert_eq!(replica.apply(Command::DeleteStream { name: name("dr.orders") }), kept);
    let stream = &replica.state.streams[&name("dr.orders")];
    let (spec, before) = (stream.spec.clone(), ExpectedStream::Version(stream.version));
    assert_eq!(replica.apply(Command::PutStream { spec, before }), kept);
    assert!(matches!(replica.apply(Command::PauseStream { name: name("dr.orders") }), Outcome::Changed(_)));
    let used = replica.apply(Command::DeleteInstance { name: name("hohhot") });
    assert!(matches!(used, Outcome::Refused(Refusal::InstanceInUse { .. })));

    let mut other = Replica { state: replica.state.clone(), ..Replica::new() };
    other.apply(Command::DeleteLink { name: name("dr"), keep_streams: true });
    assert_eq!((other.state.links.len(), other.state.streams.len()), (0, 2));
    assert_eq!(other.apply(Command::DeleteStream { name: name("dr.orders") }), Outcome::Done);
    replica.apply(Command::DeleteLink { name: name("dr"), keep_streams: false });
    assert_eq!((replica.state.links.len(), replica.state.streams.len()), (0, 0));
    assert_eq!(replica.follow("orders"), Outcome::Done, "a look that was under way makes nothing");
    assert!(replica.state.streams.is_empty());
}

impl Replica {
    fn link(&self) -> &Link {
        self.state.links.get(&name("dr")).unwrap()
    }

    fn begin(&mut self, kind: OperationKind, to: &str) -> Outcome {
        self.begin_fenced(kind, to, &[])
    }

    fn begin_fenced(&mut self, kind: OperationKind, to: &str, users: &[&str]) -> Outcome {
        let (link, to, route_seconds, lost_seconds) = (name("dr"), name(to), 60, None);
        let fenced = users.iter().map(|user| (*user).to_owned()).collect();
        self.apply(Command::BeginOperation { link, kind, to, route_seconds, lost_seconds, fenced })
    }

    /// Instances at which users are denied sending.
    fn fences(&self) -> Vec<&str> {
        self.link().fences.keys().map(Name::as_str).collect()
    }

    /// Reports that the current step is complete, or what it waits for.
    fn report(&mut self, waits_for: Option<&str>) {
        let operation = self.link().operation.clone().unwrap();
        let (step, since, waits_for) = (operation.step, operation.since, waits_for.map(str::to_owned));
        self.apply(Command::ReportStep { link: self.link, step, since, waits_for });
    }

    /// The primary, and the current step.
    fn stands(&self) -> (&str, Option<OperationStep>) {
        let link = self.link();
        (link.primary.as_str(), link.operation.as_ref().map(|operation| operation.step))
    }

    /// Adds the streams that copy back, as nodes do.
    fn follow_back(&mut self) -> usize {
        let found = self.state.topics_without_reverse_stream(self.link());
        for found in found.clone() {
            assert!(matches!(self.apply(Command::FollowTopic { link: self.link, found }), Outcome::StreamCreated(_)));
        }
        found.len()
    }
}

fn refused(why: SwitchRefusal) -> Outcome {
    Outcome::Refused(Refusal::CannotSwitch { link: name("dr"), why })
}

#[test]
fn a_switchover_runs_its_steps_and_then_copies_in_both_directions() {
    use OperationStep::{Closing, Draining, Opening};
    let mut replica = Replica::new();
    replica.put(spec(&[], "paid"), Some(3));
    assert_eq!(replica.begin(OperationKind::Switchover, "qingdao"), refused(SwitchRefusal::AlreadyPrimary));
    assert!(matches!(replica.begin(OperationKind::Switchover, "hohhot"), Outcome::Changed(_)));
    assert_eq!(replica.begin(OperationKind::Switchover, "hohhot"), refused(SwitchRefusal::InProgress));
    assert_eq!(replica.stands(), ("qingdao", Some(Closing)));
    let version = replica.link().version;
    assert_eq!(replica.put(spec(&["orders"], "paid"), Some(version)), refused(SwitchRefusal::InProgress));
    let delete = Command::DeleteLink { name: name("dr"), keep_streams: false };
    assert_eq!(replica.apply(delete), refused(SwitchRefusal::InProgress), "its topics would stay closed");
    let version = replica.link().version;
    replica.report(Some("hohhot is away"));
    let link = replica.link();
    assert_eq!(
        (link.version, link.operation.as_ref().unwrap().waits_for.as_deref()),
        (version, Some("hohhot is away"))
    );
    let late = link.operation.clone().unwrap();
    let progress = Command::ReportProgress { link: replica.link, since: late.since, progress: "half".to_owned() };
    replica.apply(progress.clone());
    assert_eq!(replica.link().extensions.progress.as_deref(), Some("half"));
    assert_eq!(replica.link().operation.as_ref(), Some(&late), "progress hides no obstacle");
    replica.report(None);
    replica.apply(progress);
    assert_eq!(replica.link().extensions.progress, None);
    assert_eq!(replica.stands(), ("qingdao", Some(Draining)));
    replica.apply(Command::ReportStep { link: replica.link, step: late.step, since: late.since, waits_for: None });
    assert_eq!(replica.stands(), ("qingdao", Some(Draining)), "a report of an earlier step changes nothing");
    assert_eq!(replica.follow_back(), 0);
    replica.report(None);
    assert_eq!(replica.stands(), ("hohhot", Some(Opening)), "the way back begins before anybody can send there");
    assert_eq!(replica.apply(Command::AbortOperation { link: name("dr") }), Outcome::Done);
    replica.report(None);
    assert_eq!(replica.stands(), ("hohhot", None));
    assert_eq!([replica.follow_back(), replica.follow_back()], [2, 0]);
    let back = &replica.state.streams[&name("dr.back.orders")].spec;
    assert_eq!((back.source.instance.as_str(), back.rules.tag_expression.as_str()), ("hohhot", "*"));
    assert!(matches!(back.start, StartPosition::Timestamp(_)));
    // Changing the link does not affect the streams that copy back.
    let version = replica.link().version;
    assert!(matches!(replica.put(spec(&[], "x"), Some(version)), Outcome::Changed(_)));
    let tags = |stream: &str| replica.state.streams[&name(stream)].spec.rules.tag_expression.clone();
    assert_eq!([tags("dr.orders"), tags("dr.back.orders")], ["x", "*"]);
}

#[test]
fn a_switchover_can_be_aborted_until_the_new_primary_opens() {
    for steps in [0, 1] {
        let mut replica = Replica::new();
        assert_eq!(replica.apply(Command::AbortOperation { link: name("dr") }), refused(SwitchRefusal::NotInProgress));
        replica.begin(OperationKind::Switchover, "hohhot");
        (0..steps).for_each(|_| replica.report(None));
        assert!(matches!(replica.apply(Command::AbortOperation { link: name("dr") }), Outcome::Changed(_)));
        assert_eq!(replica.stands(), ("qingdao", Some(OperationStep::Opening)));
        replica.report(None);
        assert_eq!(replica.stands(), ("qingdao", None));
        assert_eq!(replica.follow_back(), 0);
    }
}

#[test]
fn users_are_fenced_until_the_instance_is_the_primary_again() {
    use OperationKind::{Failover, Switchover};
    use OperationStep::{Closing, Draining, Fencing, Opening};
    let mut replica = Replica::new();
    replica.begin_fenced(Switchover, "hohhot", &["shop"]);
    let steps = (0..4).map(|_| {
        let step = replica.stands().1.unwrap();
        replica.report(None);
        step
    });
    assert_eq!(steps.collect::<Vec<_>>(), [Closing, Fencing, Draining, Opening]);
    assert_eq!((replica.stands(), replica.fences()), (("hohhot", None), vec!["qingdao"]));

    // The switchover back has its own denied users, and is aborted.
    replica.begin_fenced(Switchover, "qingdao", &["shop"]);
    replica.report(None);
    assert_eq!((replica.stands(), replica.fences()), (("hohhot", Some(Fencing)), vec!["hohhot", "qingdao"]));
    replica.apply(Command::AbortOperation { link: name("dr") });
    assert_eq!(replica.fences(), ["hohhot", "qingdao"], "it is known until it is taken down");
    replica.report(None);
    assert_eq!(replica.fences(), ["qingdao"]);

    replica.begin_fenced(Failover, "qingdao", &["shop"]);
    replica.report(None);
    assert_eq!((replica.stands(), replica.fences()), (("qingdao", Some(Closing)), Vec::new()));
}

#[test]
fn a_failover_opens_first_and_copies_nothing_from_the_lost_instance_without_a_decision() {
    let mut replica = Replica::new();
    let place = GroupTopic { group: "billing".to_owned(), topic: "orders".to_owned() };
    let homes = BTreeMap::from([(place.clone(), name("qingdao"))]);
    replica.apply(Command::SetGroupHomes { link: replica.link, homes, seen: false });
    replica.begin(OperationKind::Switchover, "hohhot");
    // The instance is lost during a switchover away from it.
    assert!(matches!(replica.begin(OperationKind::Failover, "hohhot"), Outcome::Changed(_)));
    assert_eq!(replica.stands(), ("hohhot", Some(OperationStep::Opening)));
    assert_eq!(replica.link().homes[&place], name("hohhot"));
    assert_eq!(replica.follow_back(), 2);
    let desired: Vec<_> = replica.streams().into_iter().map(|(name, desired, _)| (name.to_owned(), desired)).collect();
    let expected =
        [("dr.back.orders", RUNNING), ("dr.back.payments", RUNNING), ("dr.orders", PAUSED), ("dr.payments", PAUSED)];
    assert_eq!(desired, expected.map(|(name, desired)| (name.to_owned(), desired)));
    replica.report(None);
    assert_eq!(
        replica.stands(),
        ("hohhot", Some(OperationStep::Closing)),
        "the lost instance is closed when it is back"
    );
    replica.apply(Command::AbortOperation { link: name("dr") });
    assert_eq!(replica.stands(), ("hohhot", None));
}

#[test]
fn messages_that_only_the_lost_instance_has_wait_for_a_decision() {
    let mut replica = Replica::new();
    replica.begin(OperationKind::Failover, "hohhot");
    replica.report(None);
    replica.report(None);
    let lost = |replica: &Replica| {
        let streams = replica.state.streams_from(&replica.link().spec.name, &replica.link().spec.source);
        streams.map(|stream| stream.desired).collect::<Vec<_>>()
    };
    replica.apply(Command::PauseLink { name: name("dr") });
    replica.apply(Command::ResumeLink { name: name("dr") });
    for exclude in [&["orders"][..], &[]] {
        let version = replica.link().version;
        replica.put(spec(exclude, "paid"), Some(version));
        assert_eq!(lost(&replica), [PAUSED; 2], "{exclude:?}");
    }
    let resumed = replica.apply(Command::ResumeStream { name: name("dr.orders") });
    let why = SwitchRefusal::DecisionPending;
    assert_eq!(resumed, Outcome::Refused(Refusal::CannotSwitch { link: name("dr"), why }));
    let decide =
        Command::SkipUncopied { link: name("dr"), of: name("qingdao"), stretches: Vec::new(), is_decided: true };
    assert!(matches!(replica.apply(decide.clone()), Outcome::Changed(_)));
    assert_eq!((lost(&replica), replica.link().undecided), (vec![RUNNING; 2], false));
    assert_eq!(replica.apply(decide), Outcome::Done);

    // The other instance is lost while a decision about the first one is pending. From then on, its messages are
    // authoritative.
    replica.begin(OperationKind::Failover, "qingdao");
    replica.begin(OperationKind::Failover, "hohhot");
    assert_eq!(lost(&replica), [PAUSED; 2]);
    replica.begin(OperationKind::Failover, "qingdao");
    assert_eq!(lost(&replica), [RUNNING; 2]);
}

#[test]
fn messages_that_only_the_lost_instance_has_are_skipped_only_if_nothing_has_changed() {
    let mut replica = Replica::new();
    let (node, region) = (name("node-1"), name("qingdao"));
    replica.apply(Command::NodeStarted { node: NodeId(1), name: node, region });
    let stream = replica.state.streams.get(&name("dr.orders")).unwrap().id;
    let queue = QueueId { broker: "a".to_owned(), queue: 0 };
    let partition = PartitionId { stream, source: queue.clone().into() };
    let partitions = vec![NewPartition { source: queue.clone(), target: queue }];
    replica.apply(Command::AddPartitions { stream, partitions });
    replica.apply(Command::Assign { partition: partition.clone(), node: NodeId(1), epoch: Epoch(1) });
    let checkpoint = Checkpoint {
        epoch: Epoch(1),
        rule_version: Default::default(),
        source_next: 7,
        target_next: 7,
        source_incarnation: Default::default(),
        target_incarnation: Default::default(),
        fingerprint: Some(1),
        last_copy: None,
    };
    let progress = vec![Progress { partition: partition.clone(), checkpoint }];
    assert_eq!(replica.apply(Command::RecordProgress { node: NodeId(1), progress }), Outcome::Recorded { refused: 0 });
    let mut drop = |from, to| {
        let stretches = vec![OffsetRange { partition: partition.clone(), from, to }];
        let outcome = replica.apply(Command::SkipUncopied {
            link: name("dr"),
            of: name("qingdao"),
            stretches,
            is_decided: false,
        });
        let checkpoint = replica.state.partitions.get(&partition).unwrap().checkpoint.clone().unwrap();
        let outcome = (outcome == Outcome::Done, checkpoint.source_next, checkpoint.fingerprint);
        replica.begin(OperationKind::Failover, "hohhot");
        outcome
    };
    assert_eq!(drop(7, 19), (false, 7, Some(1)), "it is copied");
    assert_eq!(drop(6, 19), (false, 7, Some(1)), "somebody copied more");
    assert_eq!(drop(7, 19), (true, 19, None));
}

#[test]
fn a_failover_delivers_delayed_messages_if_the_link_replicates_them() {
    let mut replica = Replica::new();
    assert_eq!(replica.follow("SCHEDULE_TOPIC_XXXX"), Outcome::Done, "it does not");
    replica.put(LinkSpec { delayed: true, ..spec(&[], "paid") }, Some(3));
    assert!(matches!(replica.follow("SCHEDULE_TOPIC_XXXX"), Outcome::StreamCreated(_)));
    let kept = &replica.state.streams[&name("dr.SCHEDULE_TOPIC_XXXX")].spec;
    assert!(kept.rules.sql.is_some() && kept.rules.tag_expression == "*", "no policy of the link is about them");
    replica.begin(OperationKind::Failover, "hohhot");
    assert!(replica.streams().iter().all(|(_, desired, _)| *desired == PAUSED));
    replica.report(None);
    assert_eq!(replica.stands(), ("hohhot", Some(OperationStep::Delivering)));
    let began = replica.link().operation.clone().unwrap().began;
    assert!(began < replica.link().operation.clone().unwrap().since);
    let run = |replica: &Replica| replica.state.streams[&name("dr.orders")].run_version;
    let before = run(&replica);
    let mut other = Replica { state: replica.state.clone(), ..replica };
    replica = Replica { state: other.state.clone(), ..other };
    replica.report(None);
    assert_eq!(replica.stands(), ("hohhot", Some(OperationStep::Closing)));
    assert!(run(&replica) > before, "who went on too early learns what was given");
    other.apply(Command::AbortOperation { link: name("dr") });
    assert_eq!(other.stands(), ("hohhot", Some(OperationStep::Closing)), "the lost instance is closed all the same");
}

#[test]
fn topics_that_were_opened_by_hand_are_copied_back_from_the_start_of_the_link() {
    let mut replica = Replica::new();
    let created_at = replica.link().created_at;
    assert_eq!(replica.apply(Command::CopyBack { link: name("dr") }), Outcome::Done);
    replica.begin(OperationKind::Failover, "hohhot");
    assert_eq!(replica.link().both_ways_since, Some(created_at));
    assert!(replica.link().changed_at > created_at);
}

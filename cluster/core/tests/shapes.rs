//! Links that share a topic: which shapes are accepted, and which instances they connect after a move.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)] // A helper of a test fails the test.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::command::{CURRENT_VERSION, Command, Envelope, NewPartition};
use causeway_core::delayed::DELAY_TOPICS;
use causeway_core::fault::Fault;
use causeway_core::group_offset::WrittenOffset;
use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_core::instance::InstanceSpec;
use causeway_core::link::{
    ComparedPartition, ComparedStream, Direction, Link, LinkSpec, Pattern, RecoveryCommand, Selection,
};
use causeway_core::name::Name;
use causeway_core::operation::OperationKind::{self, Failover, Switchover};
use causeway_core::outcome::{MoveRefusal, Outcome, Refusal, ShapeRefusal, SwitchRefusal};
use causeway_core::overlap::Overlap;
use causeway_core::partition::RaisedFault;
use causeway_core::state::State;
use causeway_core::topic::{Endpoint, QueueId, StartPosition};

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// The link `ab` is from `a` to `b`.
fn spec(link: &str) -> LinkSpec {
    let (groups, mapping, policies, about, dead_letters, objective, rate_limit, sync_settings, extensions) =
        Default::default();
    LinkSpec {
        name: name(link),
        source: name(&link[..1]),
        target: name(&link[1..]),
        direction: Direction::OneWay,
        topics: Selection { include: vec![Pattern::everything()], exclude: Vec::new() },
        delayed: false,
        start: StartPosition::Earliest,
        failover_rule: None,
        groups,
        mapping,
        policies,
        about,
        dead_letters,
        objective,
        rate_limit,
        sync_settings,
        extensions,
    }
}

struct Replica {
    state: State,
    index: u64,
    version: u16,
}

impl Replica {
    fn new(version: u16, links: &[&str]) -> Self {
        let mut replica = Self { state: State::default(), index: 0, version };
        for at in ["a", "b", "c", "d"] {
            replica.apply(Command::put_instance(
                InstanceSpec::new(name(at), name(at), Vec::new()),
                InstanceIdentity(replica.index),
                None,
            ));
        }
        links.iter().for_each(|link| drop(replica.create(spec(link))));
        replica
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let at = Timestamp(self.index.cast_signed());
        self.state.replay(self.index, &Envelope { version: self.version, request: 0, at, command }).unwrap()
    }

    fn link(&self, link: &str) -> Link {
        self.state.links[&name(link)].clone()
    }

    fn follow(&mut self, link: &Link, topic: &str) -> Outcome {
        self.apply(Command::FollowTopic { link: link.id, found: self.state.found_topic(link, topic) })
    }

    fn create(&mut self, spec: LinkSpec) -> Outcome {
        self.apply(Command::put_link(spec.clone(), None));
        self.follow(&self.link(spec.name.as_str()), "orders")
    }

    fn begin(&mut self, link: &str, kind: OperationKind) -> Option<SwitchRefusal> {
        let (to, link) = (self.link(link).standby().clone(), name(link));
        match self.apply(Command::BeginOperation {
            link,
            kind,
            to,
            route_seconds: 0,
            lost_seconds: None,
            fenced: BTreeSet::new(),
        }) {
            Outcome::Refused(Refusal::CannotSwitch { why, .. }) => Some(why),
            _ => None,
        }
    }

    /// Ends all operations and comparisons.
    fn settle(&mut self) {
        self.start_streams();
        self.apply(self.comparison(&Overlap::default()));
    }

    /// Ends all operations, and creates the streams that are missing.
    fn start_streams(&mut self) {
        while let Some((link, operation)) =
            self.state.links.values().find_map(|link| Some((link.id, link.operation.clone()?)))
        {
            self.apply(Command::ReportStep { link, step: operation.step, since: operation.since, waits_for: None });
        }
        for link in self.state.links.clone().values() {
            self.follow(link, "orders");
            for found in self.state.topics_without_reverse_stream(link) {
                self.apply(Command::FollowTopic { link: link.id, found });
            }
        }
    }

    /// Gives each stream one partition.
    fn add_partitions(&mut self) {
        let queue = QueueId { broker: "broker".to_owned(), queue: 0 };
        for stream in Vec::from_iter(self.state.streams.values().map(|stream| stream.id)) {
            let partitions = vec![NewPartition { source: queue.clone(), target: queue.clone() }];
            self.apply(Command::AddPartitions { stream, partitions });
        }
    }

    fn comparison(&self, overlap: &Overlap) -> Command {
        let streams = self.state.streams.values().filter_map(|stream| {
            let partitions = self.state.partitions_of(stream.id).map(|(id, _)| ComparedPartition {
                partition: id.clone(),
                overlap: overlap.clone(),
                fingerprint: None,
            });
            Some(ComparedStream {
                stream: stream.id,
                since: stream.comparing_since()?,
                partitions: partitions.collect(),
            })
        });
        Command::Recovery(RecoveryCommand::Compared { streams: streams.collect() })
    }

    fn moved(&mut self, link: &str, kind: OperationKind) -> String {
        assert_eq!(self.begin(link, kind), None);
        self.settle();
        self.shape()
    }

    /// Primary and standby of each link that is no spare; `?` if the standby is undecided.
    fn shape(&self) -> String {
        let links = self.state.links.values().filter(|link| !link.extensions.is_spare);
        Vec::from_iter(links.map(|link| {
            format!("{}:{}>{}{}", link.spec.name, link.primary, link.standby(), if link.undecided { "?" } else { "" })
        }))
        .join(" ")
    }

    /// Primary of the topic for the name server and for the buses of an instance.
    fn used(&self, at: &str) -> [String; 2] {
        let topic = Endpoint { instance: name(at), topic: "orders".to_owned() };
        [
            self.state.leading_link(&topic).unwrap().primary.to_string(),
            self.state.primary_of(&topic).instance.to_string(),
        ]
    }
}

#[test]
fn a_star_follows_each_move_and_returns_with_the_way_back() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab", "ac"]);
    assert_eq!(
        [replica.begin("ab", Switchover), replica.begin("ac", Switchover)],
        [None, Some(SwitchRefusal::OtherInProgress)]
    );
    replica.settle();
    assert_eq!(replica.shape(), "ab:b>a ac:b>c");
    assert_eq!(replica.moved("ab", Switchover), "ab:a>b ac:a>c");
    assert_eq!((replica.link("ac").spec, replica.link("ac").extensions.declared), (spec("ac"), None));
    assert_eq!(replica.moved("ab", Failover), "ab:b>a? ac:b>c");
    assert_eq!(replica.begin("ac", Failover), None);
    assert_eq!(
        (replica.shape().as_str(), replica.used("a")),
        ("ab:c>a? ac:c>b?", ["c", "c"].map(String::from)),
        "also before the new streams exist"
    );
}

#[test]
fn a_chain_is_switched_in_order_and_survives_the_loss_of_two_instances() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab", "bc"]);
    assert_eq!(replica.begin("bc", Switchover), Some(SwitchRefusal::NotFromPrimary));
    replica.begin("ab", Switchover);
    replica.apply(Command::AbortOperation { link: name("ab") });
    replica.settle();
    assert_eq!(replica.shape(), "ab:a>b bc:b>c");
    assert_eq!([replica.moved("ab", Switchover), replica.moved("ab", Switchover)], ["ab:b>a bc:b>c", "ab:a>b bc:b>c"]);
    assert_eq!(replica.moved("bc", Failover), "ab:c>a? bc:c>b?");
    assert_eq!(replica.used("a"), ["c", "c"]);
}

#[test]
fn an_undecided_standby_stays_next_to_the_primary() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab", "bc"]);
    replica.moved("ab", Switchover);
    replica.moved("bc", Switchover);
    assert_eq!(replica.moved("bc", Failover), "ab:b>a bc:b>c?");
    assert_eq!(replica.moved("ab", Switchover), "ab:a>b bc:a>c?");
}

#[test]
fn the_spare_of_a_ring_takes_over() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab", "bc", "ca"]);
    assert_eq!((replica.state.streams.len(), replica.begin("ca", Failover)), (2, Some(SwitchRefusal::Spare)));
    assert_eq!(replica.moved("bc", Failover), "bc:c>b? ca:c>a?");
    assert_eq!(replica.used("a"), ["c", "c"]);
    replica.apply(Command::DeleteLink { name: name("bc"), keep_streams: false });
    assert_eq!(replica.shape(), "ab:a>b? ca:c>a?");
}

#[test]
fn a_link_that_cannot_follow_opens_no_second_primary() {
    let (mut replica, mut renaming) = (Replica::new(CURRENT_VERSION, &["ab"]), spec("ac"));
    renaming.mapping.prefix = "a-".to_owned();
    replica.create(renaming);
    assert_eq!(replica.moved("ab", Failover), "ab:b>a? ac:a>c");
    assert_eq!(replica.begin("ac", Failover), Some(SwitchRefusal::NotFromPrimary));
}

#[test]
fn topics_that_other_links_have_moved_are_excluded_before_a_failover() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab"]);
    let patterns = |topics: &[&str]| topics.iter().map(|topic| Pattern::new(*topic).unwrap()).collect();
    for (wave, topic) in [("ac", "first"), ("ad", "second")] {
        replica
            .create(LinkSpec { topics: Selection { include: patterns(&[topic]), exclude: Vec::new() }, ..spec(wave) });
        ["ab", wave].iter().for_each(|link| drop(replica.follow(&replica.link(link), topic)));
        replica.moved(wave, Switchover);
    }
    assert_eq!(replica.begin("ab", Failover), Some(SwitchRefusal::NotFromPrimary));
    let mut rest = replica.link("ab");
    rest.spec.topics.exclude = patterns(&["first", "second"]);
    replica.apply(Command::put_link(rest.spec, Some(rest.version)));
    assert_eq!(replica.moved("ab", Failover), "ab:b>a? ac:c>a ad:d>a");
}

#[test]
fn conflicts_are_refused_unless_an_earlier_release_made_the_link() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab", "bc"]);
    assert!(matches!(replica.create(spec("db")), Outcome::Refused(Refusal::Shape(ShapeRefusal::SecondPrimary { .. }))));
    let both_ways = replica.create(LinkSpec { direction: Direction::TwoWay, ..spec("ac") });
    assert!(matches!(both_ways, Outcome::Refused(Refusal::Shape(ShapeRefusal::SecondPath { .. }))));

    let mut replica = Replica::new(6, &["ab", "ac"]);
    assert_eq!([replica.moved("ab", Failover), replica.moved("ac", Failover)], ["ab:b>a? ac:a>c", "ab:b>a? ac:c>a?"]);
    replica.version = CURRENT_VERSION;
    for link in ["ab", "ac"].map(|link| replica.link(link)) {
        assert!(matches!(replica.follow(&link, "new"), Outcome::StreamCreated(_)));
        assert!(replica.state.conflict(&link, &replica.state.found_topic(&link, "orders")).is_some());
    }
}

#[test]
fn an_outdated_comparison_starts_no_stream() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab"]);
    let compare = Command::Recovery(RecoveryCommand::Compare { stream: replica.state.streams[&name("ab.orders")].id });
    replica.apply(compare.clone());
    let outdated = replica.comparison(&Overlap::default());
    replica.apply(compare);
    replica.apply(outdated);
    assert_eq!(replica.begin("ab", Switchover), Some(SwitchRefusal::Filling));
    replica.settle();
    assert_eq!(replica.begin("ab", Switchover), None);
}

#[test]
fn only_a_standby_is_replaced_and_only_by_an_instance_without_the_topics() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab", "ac"]);
    replica.moved("ab", Failover);
    let refused = [("b", "d"), ("a", "c"), ("a", "d"), ("a", "d")].map(|(old, new)| {
        matches!(
            replica.apply(Command::Recovery(RecoveryCommand::Replace { instance: name(old), by: name(new) })),
            Outcome::Refused(Refusal::Shape(_))
        )
    });
    assert_eq!((refused, replica.shape().as_str()), ([true, true, false, true], "ab:b>d ac:b>c"));
    assert_eq!(replica.state.links_serving(&name("a")).len(), 2, "clients of the old name are still served");
    assert_eq!(replica.apply(Command::DeleteInstance { name: name("a") }), Outcome::Done);
}

#[test]
fn a_refill_is_refused_while_another_link_moves_its_topics() {
    // An earlier release lets the second link of a chain begin a switchover.
    let mut replica = Replica::new(6, &["ab", "bc"]);
    assert_eq!(replica.begin("bc", Switchover), None);
    replica.version = CURRENT_VERSION;
    let refill = Command::Recovery(RecoveryCommand::Refill { link: name("ab") });
    let refusal = Refusal::CannotSwitch { link: name("ab"), why: SwitchRefusal::OtherInProgress };
    assert_eq!(replica.apply(refill.clone()), Outcome::Refused(refusal));
    replica.settle();
    assert_eq!(replica.apply(refill), Outcome::Done);
    assert!(replica.state.is_comparing(&replica.link("ab")));
}

#[test]
fn a_refill_keeps_the_offsets_that_the_link_wrote_at_an_intact_primary() {
    fn refill(replica: &mut Replica) {
        assert_eq!(replica.apply(Command::Recovery(RecoveryCommand::Refill { link: name("ab") })), Outcome::Done);
        replica.start_streams();
        replica.add_partitions();
    }
    fn lose(replica: &mut Replica) {
        let streams = replica.state.streams.values().map(|stream| stream.id).collect();
        replica.apply(Command::Recovery(RecoveryCommand::NoteLoss { instance: name("a"), streams }));
    }
    // The instances that have written offsets after a comparison that found `held` of `end` messages in common.
    let kept_with = |version, (held, end), acts: fn(&mut Replica)| {
        let mut replica = Replica::new(version, &["ab"]);
        replica.moved("ab", Switchover);
        replica.add_partitions();
        let written = Arc::new(BTreeMap::from([("billing".to_owned(), WrittenOffset { offset: 3, replaced: None })]));
        replica.state.partitions.values_mut().for_each(|partition| partition.group_offsets = Arc::clone(&written));
        acts(&mut replica);
        replica.start_streams();
        replica.add_partitions();
        let overlap = Overlap { compared: 0..end, held: Vec::from_iter(Some(0..held)), ..Overlap::default() };
        assert_eq!(replica.apply(replica.comparison(&overlap)), Outcome::Recorded { refused: 0 });
        assert!(replica.link("ab").extensions.written_before_refill.is_empty());
        let kept = replica.state.partitions.iter().filter(|(_, partition)| partition.group_offsets == written);
        String::from_iter(
            kept.map(|(id, _)| replica.state.stream_by_id(id.stream).unwrap().spec.target.instance.as_str()),
        )
    };
    assert_eq!(
        [(3, 3), (3, 5), (2, 2), (0, 5)].map(|found| kept_with(CURRENT_VERSION, found, refill)),
        ["b", "b", "", ""]
    );
    let kept_at = |version, acts| kept_with(version, (3, 3), acts);
    assert_eq!(kept_at(CURRENT_VERSION, |replica| (0..2).for_each(|_| refill(replica))), "b");
    assert_eq!(kept_at(7, refill), "");
    let after_a_fault = kept_at(CURRENT_VERSION, |replica| {
        let fault = RaisedFault { fault: Fault::SourceRolledBack { copied: 3, maximum: 0 }, since: Timestamp(1) };
        replica.state.partitions.values_mut().last().unwrap().fault = Some(fault);
        refill(replica);
    });
    let before_a_loss = kept_at(CURRENT_VERSION, |replica| {
        refill(replica);
        lose(replica);
    });
    assert_eq!([kept_at(CURRENT_VERSION, lose), before_a_loss], ["b"; 2], "the standby is filled unasked");
    let before_a_failover = kept_at(CURRENT_VERSION, |replica| {
        refill(replica);
        assert_eq!(replica.begin("ab", Failover), None);
    });
    let before_a_restore = kept_at(CURRENT_VERSION, |replica| {
        refill(replica);
        replica.state.reset_for_restore(0, Timestamp(0));
    });
    assert_eq!([after_a_fault, before_a_failover, before_a_restore], [""; 3]);
}

#[test]
fn an_old_primary_keeps_its_delayed_messages_unless_their_stream_shows_a_loss() {
    let may_have_lost = |version, kind, command: fn(&State) -> RecoveryCommand| {
        let mut replica = Replica::new(version, &[]);
        replica.create(LinkSpec { delayed: true, ..spec("ab") });
        replica.follow(&replica.link("ab"), DELAY_TOPICS[0]);
        replica.add_partitions();
        replica.moved("ab", kind);
        assert_eq!(replica.apply(Command::Recovery(command(&replica.state))), Outcome::Done);
        replica.state.instances[&name("a")].delayed_lost_at() > Some(Timestamp(0))
    };
    fn loss_in(state: &State, topic: &str) -> RecoveryCommand {
        let streams = state.streams_reading(&Endpoint { instance: name("a"), topic: topic.to_owned() });
        RecoveryCommand::NoteLoss { instance: name("a"), streams: streams.iter().map(|stream| stream.id).collect() }
    }
    let refill = |_: &State| RecoveryCommand::RefillWithout { link: name("ab"), silent: BTreeSet::new() };
    assert!(!may_have_lost(CURRENT_VERSION, Failover, refill));
    assert!(!may_have_lost(CURRENT_VERSION, Failover, |state| loss_in(state, "orders")));
    assert!(may_have_lost(CURRENT_VERSION, Failover, |state| loss_in(state, DELAY_TOPICS[0])));
    assert!(may_have_lost(CURRENT_VERSION, Failover, |_| {
        let silent = [(name("a"), "broker".to_owned())].into();
        RecoveryCommand::RefillWithout { link: name("ab"), silent }
    }));
    assert!(may_have_lost(CURRENT_VERSION, Switchover, refill), "another link may have delivered them");
    assert!(may_have_lost(7, Failover, |state| loss_in(state, "orders")));
}

#[test]
fn a_link_compares_a_topic_that_a_deleted_one_has_copied() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab"]);
    assert!(matches!(replica.create(LinkSpec { name: name("second"), ..spec("ab") }), Outcome::Refused(_)));
    replica.apply(Command::DeleteLink { name: name("ab"), keep_streams: false });
    assert!(matches!(replica.follow(&replica.link("second"), "orders"), Outcome::StreamCreated(_)));
    assert!(replica.state.is_comparing(&replica.link("second")));
}

#[test]
fn streams_are_kept_only_after_their_comparison() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab"]);
    replica.apply(Command::Recovery(RecoveryCommand::Refill { link: name("ab") }));
    assert_eq!([true, false].map(|keep| replica.state.expect_deletable(&name("ab"), keep).is_ok()), [false, true]);
    replica.settle();
    assert_eq!(replica.apply(Command::DeleteLink { name: name("ab"), keep_streams: true }), Outcome::Done);
    assert_eq!(replica.state.streams.len(), 1);
}

impl Replica {
    fn move_topics(&mut self, from: &str, topic: &str, to: &str) -> Option<Refusal> {
        let wanted = self.state.plan_move(&self.link(from), &name(to), &[Pattern::new(topic).unwrap()]).unwrap();
        let before = self.state.clone();
        let Outcome::Refused(refusal) = self.apply(Command::MoveTopics(wanted.into())) else { return None };
        assert_eq!(self.state, before, "{refusal}");
        Some(refusal)
    }

    fn exclude(&mut self, link: &str, topic: &str) {
        let Link { mut spec, version, .. } = self.link(link);
        spec.topics.exclude.push(Pattern::new(topic).unwrap());
        self.apply(Command::put_link(spec, Some(version)));
    }
}

#[test]
fn topics_move_only_to_a_link_that_copies_them_alike() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab", "cd"]);
    ["pay", "stock"].into_iter().for_each(|topic| drop(replica.follow(&replica.link("ab"), topic)));
    let mut renaming = LinkSpec { name: name("renaming"), ..spec("ab") };
    renaming.mapping.prefix = "a-".to_owned();
    replica.apply(Command::put_link(renaming, None));
    for to in ["ab", "cd"] {
        assert_eq!(replica.move_topics("ab", "pay", to), Some(MoveRefusal::OtherInstances(name(to)).into()));
    }
    assert!(matches!(
        replica.move_topics("ab", "pay", "renaming"),
        Some(Refusal::Move(MoveRefusal::OtherCopies { .. }))
    ));
    replica.apply(Command::DeleteLink { name: name("renaming"), keep_streams: false });

    replica.exclude("ab", "stock");
    assert_eq!(replica.begin("ab", Switchover), None);
    assert!(matches!(replica.move_topics("ab", "pay", "new"), Some(Refusal::CannotSwitch { .. })));
    replica.settle();
    assert_eq!(replica.move_topics("ab", "stock", "stayed"), None);
    assert!(matches!(
        replica.move_topics("ab", "pay", "stayed"),
        Some(Refusal::Move(MoveRefusal::OtherPrimary { .. }))
    ));
    assert_eq!(replica.move_topics("ab", "pay", "moved"), None);
    assert_eq!(["stayed", "moved"].map(|link| replica.link(link).primary), ["a", "b"].map(name));
}

#[test]
fn topics_stay_in_their_link_until_a_refill_has_compared_them() {
    let mut replica = Replica::new(CURRENT_VERSION, &["ab"]);
    replica.add_partitions();
    // The comparison gives the partition a checkpoint.
    let stream = replica.state.streams[&name("ab.orders")].id;
    replica.apply(Command::Recovery(RecoveryCommand::Compare { stream }));
    replica.settle();
    replica.apply(Command::Recovery(RecoveryCommand::Refill { link: name("ab") }));
    replica.start_streams();
    let refusal = Refusal::CannotSwitch { link: name("ab"), why: SwitchRefusal::Filling };
    assert_eq!(replica.move_topics("ab", "orders", "new"), Some(refusal));
    replica.settle();
    assert_eq!(replica.move_topics("ab", "orders", "new"), None);
}

#[test]
fn a_link_takes_over_an_excluded_topic() {
    let mut replica = Replica::new(8, &["ab"]);
    let id = replica.state.streams[&name("ab.orders")].id;
    let Outcome::Refused(refusal) = replica.create(LinkSpec { name: name("new"), ..spec("ab") }) else { panic!() };
    assert!(refusal.to_string().contains("move-topics"));
    replica.exclude("ab", "orders");
    replica.follow(&replica.link("new"), "orders");
    assert_eq!((replica.state.streams.len(), replica.state.streams[&name("new.orders")].id), (1, id));
}

#[test]
fn an_entry_of_an_unreleased_version_is_refused() {
    let mut replica = Replica::new(7, &["ab"]);
    replica.add_partitions();
    let envelope = Envelope { version: 4, request: 0, at: Timestamp(99), command: Command::Note };
    assert!(matches!(replica.state.replay(99, &envelope), Err(causeway_core::codec::Error::Unreleased(4))));
}

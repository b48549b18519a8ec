//! Tests of sites: the order of stages, blocked links, and decisions of operators.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)] // A helper of a test fails the test.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::command::{CURRENT_VERSION, Command, Envelope};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_core::instance::InstanceSpec;
use causeway_core::link::{Direction, FoundTopic, Link, LinkSpec, Pattern, Selection, TopicMapping};
use causeway_core::name::Name;
use causeway_core::operation::OperationKind::{self, Failover, Switchover};
use causeway_core::operation::{OperationCommand, OperationStep, Unopened};
use causeway_core::outcome::Outcome;
use causeway_core::site::MoveState::{self, AlreadyThere, Blocked, Cancelled, Moved, Moving, Skipped, Waiting};
use causeway_core::site::{Obstacle, Side, SiteCommand, SiteOperation, SiteRequest, SiteSpec};
use causeway_core::state::State;
use causeway_core::topic::{Endpoint, StartPosition};

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn names<T: FromIterator<Name>>(texts: &str) -> T {
    texts.split_whitespace().map(name).collect()
}

/// Site `east` with the stages `a b`, `c` and `d`. All links lead from qingdao to hohhot. Each entry takes a second.
#[derive(Default)]
struct Replica {
    state: State,
    index: u64,
}

impl Replica {
    fn new() -> Self {
        let mut replica = Self::default();
        for (text, identity) in [("qingdao", 1), ("hohhot", 2)] {
            let spec = InstanceSpec::new(name(text), name(text), vec!["127.0.0.1:9876".into()]);
            replica.accept(Command::put_instance(spec, InstanceIdentity(identity), None));
        }
        for link in ["a", "b", "c", "d"] {
            let spec = LinkSpec {
                name: name(link),
                source: name("qingdao"),
                target: name("hohhot"),
                direction: Direction::OneWay,
                topics: Selection { include: vec![Pattern::new(link).unwrap()], exclude: Vec::new() },
                delayed: false,
                groups: Selection::default(),
                mapping: TopicMapping::default(),
                start: StartPosition::Earliest,
                policies: Vec::new(),
                about: Arc::default(),
                dead_letters: Selection::default(),
                objective: Default::default(),
                failover_rule: None,
                rate_limit: Default::default(),
                sync_settings: Default::default(),
                extensions: Default::default(),
            };
            replica.accept(Command::put_link(spec, None));
            let end = |instance: &str| Endpoint { instance: name(instance), topic: link.to_owned() };
            let found = FoundTopic { topic: link.to_owned(), source: end("qingdao"), target: end("hohhot") };
            replica.accept(Command::FollowTopic { link: replica.link(link).id, found });
        }
        replica.accept(put("east", &["a b", "c", "d"], None));
        replica
    }

    /// Applies a command to a state that has just been read from its snapshot, as on a node that restarts.
    fn apply(&mut self, command: Command) -> Outcome {
        if self.index > 0 {
            self.state = State::from_snapshot(self.state.stored_version(), &self.state.to_snapshot().unwrap()).unwrap();
        }
        self.index += 1;
        let at = Timestamp(i64::try_from(self.index).unwrap() * 1_000);
        self.state.apply(self.index, &Envelope { version: CURRENT_VERSION, request: 0, at, command })
    }

    fn accept(&mut self, command: Command) {
        let outcome = self.apply(command);
        assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
    }

    fn refuse(&mut self, command: Command, code: ErrorCode) {
        let before = self.state.clone();
        let outcome = self.apply(command);
        assert!(matches!(&outcome, Outcome::Refused(refusal) if refusal.code() == code), "{outcome:?}");
        assert_eq!(self.state, before);
    }

    fn link(&self, link: &str) -> &Link {
        &self.state.links[&name(link)]
    }

    fn version(&self) -> u64 {
        self.state.sites[&name("east")].version
    }

    fn operation(&self) -> &SiteOperation {
        self.state.sites[&name("east")].operation.as_ref().unwrap()
    }

    fn states(&self) -> Vec<MoveState> {
        self.operation().moves.iter().map(|one| one.state).collect()
    }

    fn beginning(&self, kind: OperationKind, to: Side, planned: BTreeMap<Name, u64>, unreachable: &str) -> Command {
        Command::Site(SiteCommand::Begin {
            site: name("east"),
            version: self.version(),
            request: SiteRequest { kind, to, route_seconds: 5, stage_seconds: 30, user: name("ann"), planned_by: None },
            planned,
            skipped: BTreeSet::new(),
            unreachable: names(unreachable),
            lost_seconds: [(name("a"), 2), (name("c"), 2)].into(),
        })
    }

    fn begin(&mut self, kind: OperationKind, to: Side) {
        self.accept(self.beginning(kind, to, BTreeMap::new(), ""));
    }

    fn by_hand(&mut self, link: &str, kind: OperationKind) {
        let (link, to, fenced) = (name(link), name("hohhot"), BTreeSet::new());
        self.accept(Command::BeginOperation { link, kind, to, route_seconds: 0, lost_seconds: Some(9), fenced });
    }

    fn step(&mut self, link: &str) -> OperationStep {
        let (id, own) = (self.link(link).id, self.link(link).operation.clone().unwrap());
        self.accept(Command::ReportStep { link: id, step: own.step, since: own.since, waits_for: None });
        own.step
    }

    /// Completes the steps of links until each is open.
    fn open(&mut self, links: &str) {
        for link in links.split(' ') {
            while self.step(link) != OperationStep::Opening {}
        }
    }

    fn retrying(&self, link: &str) -> Command {
        let links = [(name(link), None)].into();
        Command::Site(SiteCommand::Retry { site: name("east"), version: self.version(), links })
    }

    fn skipping(&self, links: &str) -> Command {
        Command::Site(SiteCommand::Skip { site: name("east"), version: self.version(), links: names(links) })
    }

    fn end_wait(&mut self, stage: u32) {
        self.accept(Command::Site(SiteCommand::EndWait { site: name("east"), version: self.version(), stage }));
    }
}

fn put(site: &str, stages: &[&str], expected: Option<u64>) -> Command {
    let stages = stages.iter().map(|links| names(links)).collect();
    Command::Site(SiteCommand::Put {
        spec: SiteSpec { name: name(site), stages, homes: BTreeMap::new(), extensions: Default::default() },
        expected,
    })
}

#[test]
fn a_stage_starts_when_all_links_before_it_are_open() {
    let mut replica = Replica::new();
    for (to, primary) in [(Side::Away, "hohhot"), (Side::Home, "qingdao")] {
        replica.begin(Switchover, to);
        assert_eq!(replica.states(), [Moving, Moving, Waiting, Waiting]);
        replica.open("b");
        replica.end_wait(1);
        assert_eq!(replica.states(), [Moving, Moved, Waiting, Waiting], "a switchover waits without a limit");
        assert_eq!(replica.link("c").operation, None);
        replica.open("a");
        assert_eq!(replica.states(), [Moved, Moved, Moving, Waiting]);
        assert_eq!(replica.operation().ended, None);
        replica.open("c d");
        let SiteOperation { moves, ended, .. } = replica.operation();
        assert!(ended.is_some() && *ended == moves[3].opened && moves[2].began == moves[0].opened, "{moves:?}");
        assert!(replica.state.links.values().all(|link| link.primary == name(primary)));
    }
    let records = replica.state.audit.records().map(|record| &record.request);
    let of_c: Vec<_> = records.filter(|request| request.subject == "c").collect();
    assert_eq!((of_c.len(), of_c[0].action.as_str(), of_c[0].user.as_str()), (2, "link.switchover", "ann"));
}

#[test]
fn a_link_whose_target_is_at_the_site_moves_to_its_source() {
    let mut replica = Replica::new();
    let mut spec = replica.state.sites[&name("east")].spec.clone();
    spec.homes.insert(name("a"), name("hohhot"));
    replica.accept(Command::Site(SiteCommand::Put { spec, expected: Some(replica.version()) }));
    replica.begin(Switchover, Side::Away);
    assert_eq!(replica.states(), [AlreadyThere, Moving, Waiting, Waiting]);
}

#[test]
fn a_blocked_link_stops_a_switchover_until_it_is_retried_or_skipped() {
    let mut replica = Replica::new();
    replica.begin(Switchover, Side::Away);
    replica.accept(Command::PauseStream { name: name("c.c") });
    replica.accept(Command::AbortOperation { link: name("b") });
    replica.open("a b");
    assert_eq!(replica.states(), [Moved, Blocked, Waiting, Waiting]);
    replica.refuse(replica.retrying("a"), ErrorCode::CannotSwitch);
    replica.refuse(replica.skipping("a b"), ErrorCode::CannotSwitch);
    replica.accept(replica.skipping("b"));
    assert_eq!(replica.operation().moves[2].obstacle, Some(Obstacle::StreamPaused(name("c.c"))));
    assert_eq!(replica.link("c").operation, None, "its producers are not sent away");
    replica.accept(Command::ResumeStream { name: name("c.c") });
    assert_eq!(replica.states(), [Moved, Skipped, Blocked, Waiting], "nothing starts by surprise");
    replica.accept(replica.retrying("c"));
    replica.open("c d");
    assert_eq!(replica.states(), [Moved, Skipped, Moved, Moved]);
    assert_eq!(replica.link("b").primary, name("qingdao"));
}

#[test]
fn a_failover_passes_links_that_are_blocked_or_slow() {
    let mut replica = Replica::new();
    replica.accept(replica.beginning(Failover, Side::Away, BTreeMap::new(), "b"));
    replica.open("a");
    assert_eq!(replica.link("a").operation.as_ref().unwrap().step, OperationStep::Closing);
    assert_eq!(replica.states(), [Moved, Blocked, Moving, Waiting]);
    let lost: Vec<_> = replica.operation().moves.iter().map(|one| one.lost_seconds).collect();
    assert_eq!(lost, [Some(2), None, Some(3), None], "c started a second after the measurement");
    replica.end_wait(1);
    assert_eq!(replica.states()[3], Waiting, "that wait was over");
    replica.end_wait(2);
    replica.open("d c");
    assert_eq!((replica.states(), replica.operation().ended), (vec![Moved, Blocked, Moved, Moved], None));
    replica.accept(replica.retrying("b"));
    replica.open("b");
    assert!(replica.operation().ended.is_some());
}

#[test]
fn a_failover_replaces_a_switchover_in_either_direction() {
    let mut replica = Replica::new();
    replica.begin(Switchover, Side::Away);
    replica.open("a");
    replica.refuse(replica.beginning(Switchover, Side::Home, BTreeMap::new(), ""), ErrorCode::CannotSwitch);
    let (before, outdated) = (replica.state.clone(), replica.skipping("b"));
    replica.begin(Failover, Side::Away);
    assert_eq!(replica.states(), [AlreadyThere, Moving, Waiting, Waiting]);
    assert_eq!(replica.link("b").operation.as_ref().unwrap().kind, Failover);
    replica.refuse(outdated, ErrorCode::VersionConflict);

    // The new instance is lost instead. Link b has closed the old one, which must be opened again.
    replica.state = before;
    replica.begin(Failover, Side::Home);
    replica.open("a b");
    assert_eq!(replica.states(), [Moved, Moved, AlreadyThere, AlreadyThere]);
    assert!(replica.state.links.values().all(|link| link.primary == name("qingdao")));
    assert_eq!((replica.link("a").undecided, replica.link("b").undecided), (true, false));
}

#[test]
fn the_summary_has_the_loss_of_a_link_that_was_failed_over_by_hand() {
    let mut replica = Replica::new();
    replica.by_hand("b", Switchover);
    replica.begin(Switchover, Side::Away);
    replica.by_hand("a", Failover);
    replica.open("a b");
    assert_eq!(replica.states(), [Moved, Moved, Moving, Waiting]);
    let one = &replica.operation().moves[0];
    assert_eq!((one.kind, one.lost_seconds), (Failover, Some(9)));
}

#[test]
fn an_abort_leaves_no_link_closed() {
    let mut replica = Replica::new();
    replica.begin(Switchover, Side::Away);
    while replica.step("a") != OperationStep::Draining {}
    replica.accept(Command::Site(SiteCommand::Abort { site: name("east"), version: replica.version() }));
    assert_eq!(replica.states(), [Moving, Cancelled, Cancelled, Cancelled], "a is being opened");
    replica.open("a b");
    assert!(replica.operation().ended.is_some());
    let primaries: Vec<_> = replica.state.links.values().map(|link| (link.primary.as_str(), &link.operation)).collect();
    assert_eq!(primaries, ["hohhot", "qingdao", "qingdao", "qingdao"].map(|primary| (primary, &None)));
}

#[test]
fn a_plan_is_refused_if_a_link_has_another_version() {
    let mut replica = Replica::new();
    let planned = replica.beginning(Switchover, Side::Away, [(name("d"), replica.link("d").version)].into(), "");
    replica.by_hand("d", Switchover);
    replica.refuse(planned, ErrorCode::VersionConflict);
}

#[test]
fn links_of_a_site_stay_and_belong_to_no_other() {
    let mut replica = Replica::new();
    let delete_link = Command::DeleteLink { name: name("d"), keep_streams: false };
    replica.refuse(delete_link.clone(), ErrorCode::ObjectInUse);
    replica.refuse(put("west", &["d"], None), ErrorCode::ObjectInUse);
    replica.refuse(put("west", &["e"], None), ErrorCode::NoSuchLink);
    replica.begin(Switchover, Side::Away);
    replica.refuse(put("east", &["a"], Some(replica.version())), ErrorCode::CannotSwitch);
    replica.refuse(Command::Site(SiteCommand::Delete { site: name("east") }), ErrorCode::CannotSwitch);
    replica.open("a b c d");
    replica.accept(put("east", &["a"], Some(replica.version())));
    replica.accept(delete_link);
    assert_eq!(replica.states(), [Moved; 4], "the summary stays");
}

impl Replica {
    fn expiry(&self, link: &str) -> Command {
        let link = self.link(link);
        Command::Operation(OperationCommand::Expire { link: link.id, began: link.operation.as_ref().unwrap().began })
    }

    fn give_up(&mut self, link: &str, is_usable: bool) {
        let Link { id, primary, operation, .. } = self.link(link).clone();
        let rest = Unopened { instance: primary, why: "away".to_owned(), opened: BTreeSet::new(), is_usable };
        self.accept(Command::Operation(OperationCommand::GiveUp { link: id, since: operation.unwrap().since, rest }));
    }
}

#[test]
fn a_link_that_misses_its_deadline_blocks_its_stage_and_gets_a_new_deadline_when_it_is_retried() {
    let mut replica = Replica::new();
    replica.accept(replica.beginning(Switchover, Side::Away, BTreeMap::new(), "").with_deadline(Some(9)));
    let expiry = replica.expiry("a");
    replica.accept(expiry.clone());
    replica.open("a b");
    assert_eq!(replica.states(), [Blocked, Moved, Waiting, Waiting]);
    assert_eq!(replica.operation().moves[0].obstacle, Some(Obstacle::Expired(name("a"))));
    assert_eq!(replica.link("a").primary, name("qingdao"));
    replica.accept(replica.retrying("a"));
    // From a node that lags.
    replica.accept(expiry);
    replica.open("a");
    assert_eq!(replica.states(), [Moved, Moved, Moving, Waiting]);
    assert_eq!(replica.link("c").extensions.deadline_seconds, Some(9));
}

#[test]
fn an_abort_ends_a_site_whose_links_cannot_be_opened() {
    for (kind, steps, primary) in [(Switchover, 2, "qingdao"), (Failover, 0, "hohhot")] {
        let mut replica = Replica::new();
        replica.begin(kind, Side::Away);
        ["a", "b"].repeat(steps).into_iter().for_each(|link| _ = replica.step(link));
        replica.accept(Command::Site(SiteCommand::Abort { site: name("east"), version: replica.version() }));
        assert!(replica.link("a").extensions.stopping.is_some());
        replica.give_up("a", false);
        replica.give_up("b", true);
        assert_eq!(replica.states(), [Cancelled, Moved, Cancelled, Cancelled]);
        assert!(replica.operation().ended.is_some());
        assert_eq!(replica.link("a").primary, name(primary));
    }
}

#[test]
fn a_fence_is_remembered_until_the_last_broker_is_open() {
    let mut replica = Replica::new();
    let (link, to, fenced) = (name("a"), name("hohhot"), ["shop".to_owned()].into());
    replica.accept(Command::BeginOperation {
        link,
        kind: Switchover,
        to,
        route_seconds: 0,
        lost_seconds: None,
        fenced,
    });
    replica.step("a");
    replica.accept(replica.expiry("a"));
    replica.give_up("a", true);
    let Link { id, version, operation, .. } = replica.link("a").clone();
    assert_eq!(operation, None);
    for (version, fences) in [(version - 1, 1), (version, 0)] {
        replica.accept(Command::Operation(OperationCommand::Reopened { link: id, version, rest: None }));
        assert_eq!(replica.link("a").fences.len(), fences);
    }
}

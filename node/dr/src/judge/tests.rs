//! Verdicts on made-up facts.

use std::fmt::Write as _;

use causeway_api::link::{GroupList, GroupView};
use causeway_api::readiness::{Check, Verdict};
use causeway_core::error_code::ErrorCode;
use causeway_core::fault::Fault;
use causeway_core::ids::{NodeId, Timestamp};
use causeway_core::link::Link;
use causeway_core::node::Node;
use causeway_core::objective::Objective;
use causeway_core::partition::{Partition, PartitionId, RaisedFault};
use causeway_core::run_state::RunState;
use causeway_core::source_queue::{QueueEnd, QueuePhase};
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::Release;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::status::survey::survey_one;
use causeway_test_support::replica::queue;
use causeway_test_support::two_streams::{NOW, Replica, name, partition_at, with_a_link};

use super::Question::{Failover, Finish, Readiness, Rule, Switchover};
use super::*;
use crate::context::Asker;
use crate::delayed::backlog::Waiting;
use crate::group_list::Groups;
use crate::observe::Fact::{Known, Unknown};
use crate::observe::proof::Proof;
use crate::observe::{Fact, InstanceFacts, NodeFacts};
use crate::readiness::shown;
use crate::settings::admission::Admission;
use crate::topics::primary::Unread;

const QUESTIONS: [Question; 5] = [Readiness, Switchover, Failover, Rule, Finish];

/// Facts of link `dr` with nothing but the state.
pub(crate) fn bare(view: &State) -> Facts<'_> {
    let (link, (node, instances)) = (&view.links[&name("dr")], Default::default());
    Facts { asker: Asker::now(view, view, true), link, from: &link.primary, now: NOW, node, instances }
}

/// A link with one queue that was rehearsed today, and three nodes in three regions.
pub(crate) fn state() -> State {
    let mut view = with_a_link();
    view.partitions.clear();
    let id = PartitionId { stream: view.streams[&name("dr.refunds")].id, source: queue(0).into() };
    view.partitions.insert(id, partition_at(3));
    link(&mut view).extensions.moved_at = Some(NOW);
    link(&mut view).spec.groups.include = vec!["billing".parse().unwrap()];
    place(&mut view, &["qingdao", "hohhot", "beijing"]);
    view
}

fn link(view: &mut State) -> &mut Link {
    view.links.get_mut(&name("dr")).unwrap()
}

fn partition(view: &mut State) -> &mut Partition {
    view.partitions.values_mut().next().unwrap()
}

fn place(view: &mut State, regions: &[&str]) {
    let node = Replica::with_partitions(0).state.nodes.into_values().next().unwrap();
    view.nodes = (1..).map(NodeId).zip(regions.iter().map(|at| Node { region: name(at), ..node.clone() })).collect();
}

/// Nothing is wrong, and five messages wait to be copied. Whether the primary answers was not asked.
pub(crate) fn sound(view: &State) -> Facts<'_> {
    let board = StatusBoard::default();
    for (id, partition) in &view.partitions {
        let gauge = board.partition(id, partition.epoch, NOW);
        gauge.set_condition(RunState::Running, None, None, NOW);
        gauge.set_source(3, 8);
    }
    let (home, why, held_back, skipped_messages) = Default::default();
    let (name, queues, repeated_messages) = ("billing".to_owned(), 1, Some(4));
    let items = vec![GroupView { name, home, queues, repeated_messages, skipped_messages, why, held_back }];
    let list = GroupList { items, ..GroupList::default() };
    let instances = InstanceFacts {
        primary: Known(Primary { transactions: Some(0), ..Primary::default() }),
        proof: Known(Proof { probed: 1, ..Proof::default() }),
        settings: Known(Vec::new()),
        users: Known(Admission::default()),
        groups: Known(Groups { list, skips: Ok(SkipsByGroup::new()), untranslated: None, only_at_standby: [].into() }),
        clients: Known(Default::default()),
        delayed: Known(Waiting { messages: Some(0), obstacle: None }),
        ..InstanceFacts::default()
    };
    let streams = view.streams.values().filter(|stream| stream.link.is_some());
    let streams = streams.map(|stream| survey_one(view, &board, stream)).collect();
    Facts { node: NodeFacts { streams, ..NodeFacts::default() }, instances, ..bare(view) }
}

fn edit<T>(fact: &mut Fact<T>) -> &mut T {
    let Known(value) = fact else { panic!("it is not known") };
    value
}

fn away() -> RequestError {
    RequestError::new(ErrorCode::Unreachable, "no broker answers")
}

fn some<T: FromIterator<String>>() -> T {
    T::from_iter(["some".to_owned()])
}

fn skip<'a>(facts: &'a mut Facts<'_>, group: &str) -> &'a mut Skips {
    edit(&mut facts.instances.groups).skips.as_mut().unwrap().entry(group.to_owned()).or_default()
}

pub(crate) fn differences<'a>(facts: &'a mut Facts<'_>) -> &'a mut [u64; 5] {
    &mut facts.node.streams[0].partitions[0].figures.as_mut().unwrap().verified.differences
}

/// A backlog of 1,000 s.
fn fall_behind(facts: &mut Facts<'_>) {
    (facts.node.streams[0].condition.state, facts.node.rate) = (RunState::CatchingUp, 1_000.0);
    facts.node.streams[0].partitions[0].figures.as_mut().unwrap().source_maximum = Some(1_000_000);
}

fn word(verdict: Option<MoveVerdict>) -> &'static str {
    match verdict {
        None | Some(MoveVerdict::Allowed) => "-",
        Some(MoveVerdict::Warning) => "warn",
        Some(MoveVerdict::NeedsForce) => "force",
        Some(MoveVerdict::NeedsAcceptance) => "accept",
        Some(MoveVerdict::Refused) => "refuse",
    }
}

/// The kinds of all findings, and the worst verdict for each question.
fn verdicts(facts: Facts<'_>) -> String {
    let judgement = judge(facts);
    let worst = |question| word(judgement.answer(question, Consent::default()).first().map(|worst| worst.0));
    let kinds = Vec::from_iter(judgement.findings.iter().map(|finding| finding.kind().name()));
    format!("{}: {}", kinds.join(" "), QUESTIONS.map(worst).join(" "))
}

fn check(facts: Facts<'_>, subject: &str) -> Option<Check> {
    shown(&judge(facts)).checks.into_iter().find(|check| check.subject == subject)
}

#[test]
fn each_fact_is_one_finding_with_its_verdicts() {
    type Case = (&'static str, fn(&mut Facts<'_>));
    let cases: &[Case] = &[
        (": - - - - -", |_| {}),
        ("primary_answers: - - force refuse -", |it| it.instances.silent_at_primary = Known(Vec::new())),
        ("primary_away: warn refuse - - refuse", |it| it.instances.silent_at_primary = Unknown(away())),
        ("primary_brokers_away: warn refuse force refuse refuse", |it| it.instances.silent_at_primary = Known(some())),
        ("name_servers_silent: warn refuse - - -", |it| edit(&mut it.instances.primary).silent_name_servers = some()),
        ("primary_unknown: warn warn - - refuse", |it| it.instances.primary = Unknown(away())),
        ("topics_stopped: refuse refuse warn warn -", |it| it.node.streams[0].condition.state = RunState::Faulted),
        ("topics_interrupted: refuse force warn warn -", |it| it.node.streams[0].condition.state = RunState::Blocked),
        ("topics_behind: warn warn - - -", |it| it.node.streams[0].condition.state = RunState::CatchingUp),
        ("long_backlog: warn force - - -", fall_behind),
        ("no_topics: refuse refuse warn refuse -", |it| it.node.streams.clear()),
        ("queues_unreadable: refuse refuse warn refuse -", |it| {
            edit(&mut it.instances.primary).unread.insert(some(), Unread { unknown: 2, unreadable: 2 });
        }),
        ("topics_new: warn warn warn warn -", |it| edit(&mut it.instances.primary).unfollowed = some()),
        ("copies_missing: refuse force warn refuse force", |it| *differences(it) = [1, 1, 0, 0, 0]),
        ("copies_differ: warn warn warn warn warn", |it| *differences(it) = [0, 1, 0, 0, 0]),
        ("standby_lost_messages: refuse refuse warn refuse -", |it| it.instances.lost_at_standby = Known(some())),
        ("primary_lost_messages: warn force warn warn -", |it| {
            (it.instances.lost_at_primary, it.node.streams[0].condition.state) = (Known(some()), RunState::Blocked);
        }),
        ("copies_unknown: warn warn warn warn -", |it| it.instances.lost_at_standby = Unknown(away())),
        ("copies_unknown: warn warn warn warn -", |it| it.instances.lost_at_primary = Unknown(away())),
        ("light_queues_off: refuse force warn warn -", |it| {
            it.instances.settings = Known(Vec::from_iter(crate::settings::topics::light_queues(&[true], &[false])));
        }),
        ("order_differs: warn warn warn warn -", |it| {
            edit(&mut it.instances.primary).hazards.ordered_queues.insert("refunds".to_owned(), vec![2..4, 0..2]);
        }),
        ("elections_undo_moves: warn warn warn warn -", |it| {
            edit(&mut it.instances.proof).hazards.dledger.insert(Release::new(4, 9, 7));
        }),
        ("replicas_hide_messages: warn warn warn warn -", |it| {
            edit(&mut it.instances.primary).hazards.dledger.insert(Release::new(5, 5, 0));
        }),
        ("standby_away: refuse refuse refuse refuse refuse", |it| it.instances.silent_at_standby = Unknown(away())),
        ("standby_brokers_away: refuse refuse warn refuse refuse", |it| {
            edit(&mut it.instances.proof).away.insert(some(), some());
        }),
        ("standby_unusable: refuse refuse force refuse -", |it| {
            it.instances.proof = Known(Proof { problems: some(), ..Proof::default() });
        }),
        ("standby_impaired: refuse refuse warn warn -", |it| edit(&mut it.instances.proof).problems = some()),
        ("standby_lacks_topics: refuse refuse warn refuse -", |it| {
            it.instances.proof = Known(Proof { probed: 1, problems: some(), missing: some(), ..Proof::default() });
            (it.instances.lost_at_standby, it.node.streams[0].condition.state) = (Known(some()), RunState::Blocked);
        }),
        ("standby_unknown: refuse refuse warn warn -", |it| it.instances.proof = Unknown(away())),
        ("standby_open: warn warn - - -", |it| edit(&mut it.instances.proof).open = some()),
        ("standby_risks: warn warn warn warn -", |it| edit(&mut it.instances.proof).warnings = some()),
        ("standby_empty: warn warn warn warn -", |it| edit(&mut it.instances.proof).probed = 0),
        ("settings_unknown: warn warn - - -", |it| it.instances.settings = Unknown(away())),
        ("users_refused: refuse force warn warn -", |it| edit(&mut it.instances.users).refused = some()),
        ("users_unknown: warn warn - - -", |it| it.instances.users = Unknown(away())),
        ("skips_expired: refuse accept warn refuse force", |it| skip(it, "billing").expired = 562),
        ("skips_never_copied: refuse accept warn refuse force", |it| skip(it, "billing").never_copied = 1),
        ("skips_ahead: refuse accept warn refuse force", |it| skip(it, "billing").ahead = 30),
        ("skips_unsynced: warn accept warn warn force", |it| skip(it, "billing").unplaced = 1),
        ("skips_unselected: warn accept warn warn force", |it| skip(it, "other").unplaced = 1),
        ("skips_unknown: warn force warn warn refuse", |it| edit(&mut it.instances.groups).skips = Err(away())),
        ("groups_not_synced: warn warn warn warn -", |it| {
            edit(&mut it.instances.groups).list.items[0].why = Some(some())
        }),
        ("groups_not_synced: warn warn warn warn -", |it| {
            edit(&mut it.instances.groups).list.items[0].repeated_messages = None;
        }),
        ("groups_repeat: warn warn warn warn -", |it| it.node.hidden_groups = ["billing".into()].into()),
        ("transactions_open: warn warn warn warn force", |it| edit(&mut it.instances.primary).transactions = Some(1)),
        ("delayed_unprotected: warn - warn warn force", |it| edit(&mut it.instances.delayed).messages = Some(1)),
        ("dead_letters_unprotected: warn - warn warn -", |it| {
            let letters = crate::topics::dead_letters::Unprotected { messages: Some(3), why: None };
            edit(&mut it.instances.primary).dead_letters.insert(some(), letters);
        }),
        ("no_majority: refuse refuse refuse refuse -", |it| it.node.no_majority = Some(some())),
        ("voters_away: refuse - - - -", |it| it.node.unreachable = [NodeId(3)].into()),
        ("not_rehearsed: warn - - - -", |it| it.now.0 += 181 * 86_400_000),
    ];
    let view = state();
    for (expected, change) in cases {
        let mut facts = sound(&view);
        change(&mut facts);
        assert_eq!(verdicts(facts), *expected);
    }
}

fn host(view: &mut State, at: &str) {
    view.instances.get_mut(&name(at)).unwrap().spec.extensions.hosted = Some(Default::default());
}

#[test]
fn each_state_is_one_finding_with_its_verdicts() {
    type Case = (&'static str, fn(&mut State));
    let cases: &[Case] = &[
        ("link_paused: refuse refuse warn refuse -", |view| {
            link(view).desired = DesiredState::Paused;
            view.streams.values_mut().for_each(|stream| stream.desired = DesiredState::Paused);
        }),
        ("undecided: warn refuse warn refuse -", |view| link(view).undecided = true),
        ("queues_ended: warn force warn warn -", |view| {
            partition(view).queue.phase = QueuePhase::Ended(QueueEnd { begin: 0, end: 7 });
        }),
        (": - - - - -", |view| partition(view).queue.phase = QueuePhase::Ended(QueueEnd { begin: 0, end: 3 })),
        ("topics_stopped lag_unknown: refuse refuse warn refuse -", |view| {
            partition(view).fault = Some(RaisedFault { fault: Fault::SourceDiverged { offset: 9 }, since: NOW });
        }),
        ("skips_uncounted: - warn warn warn -", |view| {
            let spec = &mut view.streams.get_mut(&name("dr.refunds")).unwrap().spec;
            spec.delivery.dead_letters = Some(spec.target.clone());
        }),
        ("cannot_close: warn warn warn refuse -", |view| host(view, "hohhot")),
        ("cannot_close groups_unlisted: warn warn warn refuse -", |view| host(view, "qingdao")),
        ("no_groups: warn warn warn warn -", |view| link(view).spec.groups.include.clear()),
        ("not_rehearsed: warn - - - -", |view| link(view).extensions.moved_at = None),
        ("majority_at_primary: refuse - - - -", |view| place(view, &["qingdao"])),
        ("regions_unknown: warn - - - -", |view| place(view, &["default"])),
        ("regions_unknown: warn - - - -", |view| place(view, &["qingdao", "hohhot", "default"])),
        (": - - - - -", |view| place(view, &["default", "hohhot", "beijing"])),
    ];
    for (expected, change) in cases {
        let mut view = state();
        change(&mut view);
        assert_eq!(verdicts(sound(&view)), *expected);
    }
}

#[test]
fn no_question_permits_what_another_refuses() {
    for kind in Kind::ALL {
        let [readiness, switchover, failover, rule, finish] = QUESTIONS.map(|it| kind.verdict(it).unwrap_or_default());
        // These two are about the loss of a region, in which no move could be committed.
        if readiness.stops() && ![Kind::MajorityAtPrimary, Kind::VotersAway].contains(kind) {
            assert!(switchover.stops() && failover >= MoveVerdict::Warning, "{kind:?}");
        }
        assert!(!switchover.stops() || readiness >= MoveVerdict::Warning, "readiness hides {kind:?}");
        assert!(rule >= failover && (!rule.stops() || rule == MoveVerdict::Refused), "no rule has force: {kind:?}");
        assert!(switchover != MoveVerdict::NeedsAcceptance || finish.stops(), "finish overlooks {kind:?}");
        for symptom in Kind::ALL.iter().filter(|symptom| kind.explains(**symptom) && *kind != Kind::NoGroups) {
            let stops = |question| symptom.verdict(question).is_some_and(MoveVerdict::stops);
            assert!(
                (switchover.stops() || !stops(Switchover)) && (rule.stops() || !stops(Rule)),
                "{kind:?} hides {symptom:?}"
            );
        }
    }
}

#[test]
fn the_page_of_verdicts_has_the_table() {
    const HEAD: &str = "| kind | check | readiness | switchover | failover | rule | finish | meaning |\n|---|---|---|---|---|---|---|---|\n";
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/specs/verdicts.md");
    let page = std::fs::read_to_string(path).unwrap();
    let mut wanted = [page.split_once(HEAD).unwrap().0, HEAD].concat();
    for kind in Kind::ALL {
        let verdicts = QUESTIONS.map(|question| word(kind.verdict(question))).join(" | ");
        writeln!(wanted, "| `{}` | {} | {verdicts} | {} |", kind.name(), kind.subject().name(), kind.meaning())
            .unwrap();
    }
    if page != wanted {
        std::fs::write(format!("{path}.tmp"), wanted).unwrap();
        panic!("the table has changed: look at docs/specs/verdicts.md.tmp and put it in its place");
    }
}

#[test]
fn skips_need_their_sum_to_be_accepted_and_force_does_not_help() {
    let view = state();
    let mut facts = sound(&view);
    (skip(&mut facts, "billing").expired, skip(&mut facts, "other").ahead) = (562, 30);
    let judgement = judge(facts);
    let objections =
        |force, skipped| judgement.objections(Switchover, Consent { force, skipped, ..Consent::default() }).count();
    assert_eq!([objections(true, 0), objections(false, 591), objections(false, 592)], [2, 2, 0]);
    let Loss { not_copied, skipped, repeated, .. } = judgement.loss;
    assert_eq!([not_copied, skipped, repeated], [5, 592, 4].map(Some));
}

#[test]
fn skipped_messages_are_unknown_if_the_primary_has_lost_messages() {
    let view = state();
    let mut facts = sound(&view);
    facts.instances.lost_at_primary = Known(vec!["orders".to_owned()]);
    assert_eq!([sound(&view), facts].map(|facts| judge(facts).loss.skipped), [Some(0), None]);
}

#[test]
fn a_lost_primary_is_one_finding_and_no_check_that_needs_it_passes() {
    let view = state();
    let mut facts = sound(&view);
    let proof = facts.instances.proof;
    facts.instances = InstanceFacts { silent_at_primary: Unknown(away()), proof, ..InstanceFacts::default() };
    (facts.node.streams[0].condition.state, facts.node.topics.failure) = (RunState::Blocked, Some(away()));
    let readiness = shown(&judge(facts));
    assert_eq!((readiness.verdict, readiness.findings.len(), readiness.checks.len()), (Verdict::AtRisk, 1, 11));
    assert_eq!(readiness.loss.skipped_messages, None);
    let passed = readiness.checks.iter().filter(|check| check.verdict == Verdict::Ready).map(|check| &check.subject);
    assert_eq!(Vec::from_iter(passed), ["copies", "standby", "decision", "rehearsal"]);
}

#[test]
fn the_lag_is_reported_as_far_as_it_is_known() {
    let view = state();
    for (silent, lag) in [(some(), 5), (vec![queue(0).broker], 0)] {
        let mut facts = sound(&view);
        facts.instances.silent_at_primary = Known(silent.clone());
        assert_eq!(judge(facts).findings, [Finding::PrimaryBrokersAway(silent, lag)]);
    }
}

#[test]
fn only_operators_learn_the_names_of_users() {
    let view = state();
    for (sees_users, ending) in [(true, ": some"), (false, ": 1 user")] {
        let mut facts = sound(&view);
        (facts.asker.sees_users, edit(&mut facts.instances.users).refused) = (sees_users, some());
        assert!(check(facts, "settings").unwrap().message.ends_with(ending));
    }
}

#[test]
fn a_check_shows_all_of_its_findings() {
    let mut view = state();
    link(&mut view).both_ways_since = Some(Timestamp(1));
    let mut facts = sound(&view);
    *edit(&mut facts.instances.primary) = Primary { closed: some(), unfollowed: some(), ..Primary::default() };
    let both = "these topics are not replicated yet: some; producers cannot write to 1 topic at qingdao: some";
    assert_eq!(check(facts, "topics").unwrap().message, both);
}

#[test]
fn too_few_queues_at_the_standby_lead_to_its_settings() {
    let view = state();
    let mut facts = sound(&view);
    facts.instances.proof = Known(Proof { probed: 1, problems: some(), lacks_queues: true, ..Proof::default() });
    assert_eq!(check(facts, "standby").unwrap().advice.as_deref(), Some("causeway link drift dr"));
}

#[test]
fn the_last_rehearsal_outlasts_the_audit_trail() {
    let view = state();
    let later = Facts { now: Timestamp(NOW.0 + 3 * 86_400_000), ..sound(&view) };
    assert_eq!(check(later, "rehearsal").unwrap().message, "the last move was 3 days ago");
}

#[test]
fn routes_have_to_survive_the_loss_of_the_standby_too() {
    let checked = |regions: [&str; 3], serving: usize| {
        let mut view = state();
        place(&mut view, &regions);
        let mut facts = sound(&view);
        facts.node.name_servers = view.nodes.values().take(serving).collect();
        let noticed = cluster::noticed_within(&view, facts.link, &facts.node.name_servers);
        (check(facts, "routes").map(|check| check.verdict), noticed.as_secs())
    };
    assert_eq!(checked(["qingdao", "hohhot", "hohhot"], 0), (None, 0));
    assert_eq!(checked(["qingdao", "hohhot", "hohhot"], 3), (Some(Verdict::AtRisk), 75));
    assert_eq!(checked(["qingdao", "hohhot", "beijing"], 2), (Some(Verdict::Ready), 75));
    assert_eq!(checked(["hohhot", "qingdao", "beijing"], 1), (Some(Verdict::AtRisk), 45));
    assert_eq!(checked(["default"; 3], 3).0, Some(Verdict::AtRisk));
}

#[test]
fn an_objective_is_met_only_by_known_figures_within_it() {
    let mut view = state();
    assert_eq!(check(sound(&view), "objective"), None);
    link(&mut view).spec.objective = Objective { rpo_seconds: Some(30), rto_seconds: Some(10) };
    let (show, test) = (Some("causeway link show dr"), Some("causeway instance test hohhot"));
    for (rpo, rto, advice, words) in [
        (Some(30), Some(10), None, "the RPO of 30 s meets the objective of 30 s; the RTO of 10 s meets"),
        (Some(45), Some(1), show, "the RPO of 45 s misses the objective of 30 s"),
        (None, Some(1), show, "the RPO is not known"),
        (Some(1), Some(12), test, "the RTO of 12 s misses the objective of 10 s"),
        (Some(1), None, test, "the RTO is not known"),
    ] {
        let mut facts = sound(&view);
        let figures = facts.node.streams[0].partitions[0].figures.as_mut().unwrap();
        (figures.source_maximum, figures.caught_up_at) = (Some(3), rpo.map(|rpo: i64| Timestamp(NOW.0 - rpo * 1_000)));
        let proof = |rto| Known(Proof { probed: 1, opens_within: Duration::from_secs(rto), ..Proof::default() });
        facts.instances.proof = rto.map_or(Unknown(away()), proof);
        let check = check(facts, "objective").unwrap();
        let verdict = if advice.is_some() { Verdict::AtRisk } else { Verdict::Ready };
        assert_eq!((check.verdict, check.advice.as_deref()), (verdict, advice));
        assert!(check.message.contains(words), "{check:?}");
    }
}

#[test]
fn a_deadline_that_covers_a_long_backlog_needs_no_force() {
    let view = state();
    let mut facts = sound(&view);
    fall_behind(&mut facts);
    let judgement = judge(facts);
    let objections =
        |deadline_seconds| judgement.objections(Switchover, Consent { deadline_seconds, ..Consent::default() }).count();
    assert_eq!([None, Some(900), Some(1_100)].map(objections), [1, 1, 0]);
}

#[test]
fn the_advice_for_a_missing_topic_keeps_earlier_exclusions() {
    let mut view = state();
    link(&mut view).spec.topics.exclude = vec!["test*".parse().unwrap()];
    let mut facts = sound(&view);
    (facts.node.streams[0].condition.state, facts.node.topics.gone) =
        (RunState::Blocked, ["refunds".to_owned()].into());
    let advice = check(facts, "copying").unwrap().advice.unwrap();
    assert!(advice.ends_with("causeway link update dr --exclude 'test*' --exclude 'refunds'"), "{advice}");
}

#[test]
fn the_advice_names_the_queues_whose_broker_lacks_the_topic() {
    let view = state();
    let mut facts = sound(&view);
    let stream = &mut facts.node.streams[0];
    stream.condition.state = RunState::Blocked;
    stream.partitions[0].figures.as_mut().unwrap().condition.code = Some(ErrorCode::TopicMissing);
    let advice = check(facts, "copying").unwrap().advice.unwrap();
    assert!(advice.ends_with("causeway stream retire-queues dr.refunds --queue broker-a/0"), "{advice}");
}

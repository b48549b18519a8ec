use causeway_api::overview::Arrow;
use causeway_api::situation::MapInstance;
use causeway_core::error_code::ErrorCode;
use causeway_replication::request_error::RequestError;
use causeway_test_support::two_streams::{NOW, name};

use super::*;
use crate::judge::tests::{sound, state};
use crate::observe::Fact;

const SILENT_SINCE: Timestamp = Timestamp(NOW.0 - 40_000);

fn away() -> Fact<Vec<String>> {
    Fact::Unknown(RequestError::new(ErrorCode::Unreachable, "Connection refused"))
}

fn of(view: &State, change: impl FnOnce(&mut Facts<'_>)) -> Vec<Cause> {
    let mut facts = sound(view);
    change(&mut facts);
    let mut judgement = judge(facts);
    judgement.loss.rpo_seconds = Some(42.5);
    of_judgement(&judgement, |_| Some(SILENT_SINCE))
}

fn ranked(map: &Map, state: ShownState, of_links: Vec<Cause>) -> Vec<Cause> {
    let totals = Totals { streams: 1_000, states: [(state, 1_000)].into(), ..Totals::default() };
    let (faulted, blocked, no_majority, open_dead_letters, has_lost_events, is_limited) = Default::default();
    let (now, totals, readers) = (NOW, &totals, &BTreeMap::new());
    Situation {
        now,
        no_majority,
        map,
        totals,
        faulted,
        blocked,
        readers,
        open_dead_letters,
        has_lost_events,
        is_limited,
    }
    .causes(of_links)
}

#[test]
fn a_lost_primary_is_told_with_its_risk_and_the_failover() {
    let [lost] = of(&state(), |facts| facts.instances.silent_at_primary = away()).try_into().unwrap();
    assert_eq!((&*lost.kind, &*lost.message), ("primary_away", "qingdao has not answered for 40 s"));
    let copied = time(Timestamp(NOW.0 - 43_000));
    let risk = format!("hohhot may lack messages that qingdao stored after {copied} (43 s ago)");
    assert_eq!(lost.effect.unwrap(), format!("{risk}; the last measured lag was 5 messages"));
    assert_eq!(lost.advice.unwrap(), "causeway link failover dr --to hohhot");
}

#[test]
fn a_silence_whose_start_nobody_saw_is_a_lower_bound() {
    let view = state();
    let mut facts = sound(&view);
    (facts.instances.silent_at_primary, facts.node.streams) = (away(), Vec::new());
    let after_a_restart = of_judgement(&judge(facts), |_| Some(SILENT_SINCE)).remove(0);
    assert_eq!(after_a_restart.message, "qingdao has not answered for at least 40 s");
    let standby = of(&view, |facts| facts.instances.silent_at_standby = away()).remove(0);
    assert_eq!(standby.message, "hohhot has not answered for at least 40 s");
}

#[test]
fn a_failover_is_advised_only_where_it_can_work() {
    let advice = |causes: Vec<Cause>| Vec::from_iter(causes.into_iter().filter_map(|cause| cause.advice)).join("\n");
    let mut view = state();
    let both =
        of(&view, |facts| (facts.instances.silent_at_primary, facts.instances.silent_at_standby) = (away(), away()));
    assert_eq!(advice(both), "causeway instance test qingdao");
    let without_majority = of(&view, |facts| {
        (facts.instances.silent_at_primary, facts.node.no_majority) = (away(), Some("no leader".to_owned()));
    });
    assert!(advice(without_majority).contains("by hand"));
    // A deleted topic interrupts its stream, and both instances answer.
    assert_eq!(of(&view, |facts| facts.node.streams[0].condition.state = RunState::Blocked), []);
    view.links.get_mut(&name("dr")).unwrap().spec.direction = Direction::TwoWay;
    let two_way = of(&view, |facts| facts.instances.silent_at_primary = away());
    assert_eq!(advice(two_way), "send producers to hohhot, which is open");
}

#[test]
fn the_middle_of_a_chain_is_no_reason_to_fail_over_while_its_origin_answers() {
    let view = state();
    let mut facts = sound(&view);
    (facts.instances.silent_at_primary, facts.instances.alive_before) = (away(), Some(name("beijing")));
    let mut judgement = judge(facts);
    judgement.findings.push(Finding::OriginAnswers(name("beijing")));
    let [lost] = of_judgement(&judgement, |_| Some(SILENT_SINCE)).try_into().unwrap();
    assert_eq!(lost.effect.unwrap(), "producers still use beijing, but their messages do not reach hohhot");
    assert_eq!(lost.advice.unwrap(), "causeway instance test qingdao");
}

#[test]
fn after_a_failover_the_missing_standby_comes_before_the_decision() {
    let mut view = state();
    view.links.get_mut(&name("dr")).unwrap().undecided = true;
    let kinds =
        |causes| Vec::from_iter(ranked(&Map::default(), ShownState::Running, causes).into_iter().map(|is| is.kind));
    assert_eq!(kinds(of(&view, |facts| facts.instances.silent_at_standby = away())), ["standby_away", "undecided"]);
    assert_eq!(kinds(of(&view, |_| ())), ["undecided"]);
}

#[test]
fn a_lost_instance_is_named_once_and_only_if_a_stream_needs_it() {
    let map = |state| Map {
        instances: vec![MapInstance {
            name: name("qingdao"),
            region: name("qingdao"),
            primary: false,
            standby: false,
            health: Health::Down,
            why: None,
            silent_since: Some(SILENT_SINCE),
            clients: None,
        }],
        arrows: vec![Arrow {
            source: name("qingdao"),
            target: name("hohhot"),
            links: Vec::new(),
            totals: Totals { states: [(state, 2)].into(), ..Totals::default() },
        }],
    };
    let words = |state, of_links| {
        Vec::from_iter(ranked(&map(state), ShownState::Running, of_links).into_iter().map(|is| (is.kind, is.effect)))
    };
    let effect = Some("2 streams cannot copy until it is back".to_owned());
    assert_eq!(words(ShownState::Blocked, Vec::new()), [("instance_away".to_owned(), effect)]);
    assert_eq!(words(ShownState::Paused, Vec::new()), [("running".to_owned(), None)]);
    let mut frozen = map(ShownState::Running);
    frozen.instances[0].health = Health::Unreached;
    let first = ranked(&frozen, ShownState::Running, Vec::new()).remove(0);
    assert_eq!((first.severity, &*first.message), (Severity::Warning, "qingdao does not answer this node"));
    let of_link = of(&state(), |facts| facts.instances.silent_at_primary = away());
    assert_eq!(words(ShownState::Blocked, of_link).len(), 1);
}

#[test]
fn without_a_cause_the_headline_is_the_state_of_the_streams() {
    let message = |state| ranked(&Map::default(), state, Vec::new()).remove(0).message;
    assert_eq!(message(ShownState::Running), "All 1,000 streams are running");
    assert_eq!(message(ShownState::CatchingUp), "1,000 streams catching up");
}

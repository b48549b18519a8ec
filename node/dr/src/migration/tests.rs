//! Judgements of made-up surveys.

use std::collections::BTreeSet;
use std::ops::Range;

use causeway_api::clients::ClientKind;
use causeway_api::migration::{AssessedClient, Assessment, ObstacleKind, RemainderKind, TopicOutcome};
use causeway_core::ids::{StreamId, Timestamp};
use causeway_core::link::Pattern;
use causeway_core::state::State;
use causeway_replication::message_kinds::{Kind, Sample};
use causeway_rocketmq::{Permission, Queue, QueueExtent, TopicSettings};
use causeway_test_support::two_streams::{name, with_a_bus, with_a_link};

use super::account::account;
use super::assess::{self, Traffic};
use super::copies::Copied;
use super::finish;
use super::survey::{Broker, Survey};

const NOW: Timestamp = Timestamp(1_800_000_000_000);

fn queue(topic: &str) -> Queue {
    Queue { topic: topic.into(), broker: "b".into(), id: 0 }
}

/// Topics of one queue with their ends, and offsets of groups in them.
fn survey(topics: &[(&str, i64)], offsets: &[(&str, &str, i64)]) -> Survey {
    let mut survey = Survey::default();
    survey.brokers.insert("b".into(), Broker::default());
    for &(name, end) in topics {
        let topic = survey.topics.entry(name.to_owned()).or_default();
        topic.settings.insert("b".into(), TopicSettings::with_queues(1));
        topic.queues.push(QueueExtent { queue: queue(name), offsets: 0..end, latest_ms: Some(NOW.0) });
    }
    for &(group, topic, offset) in offsets {
        survey.groups.entry(group.to_owned()).or_default().offsets.insert(queue(topic), offset);
        survey.join(group, topic);
    }
    survey
}

/// Each message is an ordered one of 3,600 bytes from the last hour, and 100 bytes are copied a second.
fn assessed(view: &State, old: Survey, new: Survey) -> Assessment {
    let sample = || Sample { kinds: [Kind::Ordered].into(), messages: 1, bytes: 3_600, ..Sample::default() };
    let traffic = old
        .topics
        .iter()
        .map(|(name, topic)| (name.clone(), Traffic { sample: sample(), last_hour: topic.messages() }));
    let facts = assess::Facts { traffic: traffic.collect(), old, new: Some(new), users: None };
    let options =
        assess::Options { old: name("qingdao"), new: Some(name("hohhot")), bytes_per_second: 100, without_tls: false };
    assess::report(view, &options, &facts, NOW)
}

#[test]
fn groups_and_their_clients_tie_topics_into_waves_with_free_names() {
    let topics = [("a", 10), ("b", 10), ("c", 10), ("d", 20), ("e", 0)];
    let mut old = survey(&topics, &[("g", "a", 0), ("g", "b", 0), ("h", "c", 0), ("i", "d", 0)]);
    old.clients.extend(["g", "h"].map(|group| AssessedClient {
        group: group.to_owned(),
        id: "one".to_owned(),
        address: None,
        language: None,
        version: None,
        kind: ClientKind::Push,
    }));
    let mut view = State::clone(&with_a_link());
    view.links.insert(name("qingdao-wave-1"), view.links[&name("dr")].clone());
    let found = assessed(&view, old, Survey::default());
    let waves = found
        .waves
        .iter()
        .map(|wave| format!("{} {} {}", wave.name, String::from_iter(wave.topics.clone()), wave.unused));
    assert_eq!(Vec::from_iter(waves), ["qingdao-wave-2 d false", "qingdao-wave-3 abc false", "qingdao-wave-4 e true"]);
    assert_eq!((found.size_bytes, found.copy_seconds), (180_000, Some(3_600)), "producers take half of the rate");
}

#[test]
fn events_and_traces_of_a_bus_are_in_one_wave() {
    let mut view = with_a_bus("qingdao");
    view.links.clear();
    let found = assessed(&view, survey(&[("events", 5), ("events_TRACE", 0), ("other", 9)], &[]), Survey::default());
    let waves = Vec::from_iter(found.waves.iter().map(|wave| Vec::from_iter(&wave.topics)));
    assert_eq!(waves, [vec!["events", "events_TRACE"], vec!["other"]]);
}

#[test]
fn nobody_is_advised_to_delete_the_target_of_a_stream() {
    let mut view = with_a_link();
    view.links.clear();
    let topics = || survey(&[("refunds", 1), ("taken", 1)], &[]);
    let found = assessed(&view, topics(), topics());
    let existing = found.obstacles.iter().filter(|obstacle| obstacle.kind == ObstacleKind::TopicExists);
    let advised = existing.map(|one| (String::from_iter(one.subjects.clone()), one.advice.contains("delete")));
    assert_eq!(Vec::from_iter(advised), [("refunds".to_owned(), false), ("taken".to_owned(), true)]);
}

#[test]
fn thousands_of_topics_fit_the_limits_of_links() {
    let names = Vec::from_iter((0..2_000).map(|number| format!("t{number}")));
    let topics = Vec::from_iter(names.iter().map(|name| (name.as_str(), 1)));
    let offsets = Vec::from_iter(names[..600].iter().map(|name| ("archive", name.as_str(), 0)));
    let file = assessed(&with_a_link(), survey(&topics, &offsets), Survey::default()).file.unwrap();
    let selected = || file.links.iter().flat_map(|link| &link.topics.include);
    assert_eq!((selected().count(), BTreeSet::from_iter(selected()).len()), (2_000, 2_000));
    assert!(file.links.len() < 20 && file.links.iter().all(|link| link.topics.include.len() <= 256));
    assert_eq!(Vec::from_iter(file.sites.iter().map(|site| site.stages[0].len())), [3]);
}

#[test]
fn problems_name_their_subjects() {
    let long = "g".repeat(121);
    let mut old = survey(&[("a.b", 1), ("batched", 1), ("closed", 1), ("taken", 200)], &[(&long, "taken", 0)]);
    let mut set = |topic: &str, settings| old.topics.get_mut(topic).unwrap().settings.insert("b".into(), settings);
    let attributes = [("queue.type".to_owned(), "BatchCQ".to_owned())].into();
    set("batched", TopicSettings { attributes, ..TopicSettings::with_queues(1) });
    set("closed", TopicSettings { permission: Permission(2), ..TopicSettings::with_queues(1) });
    let found = assessed(&with_a_link(), old, survey(&[("taken", 1)], &[]));
    for (kind, subject) in [
        (ObstacleKind::TopicName, "a.b"),
        (ObstacleKind::GroupName, &long),
        (ObstacleKind::TopicType, "batched"),
        (ObstacleKind::Unreadable, "closed"),
        (ObstacleKind::MessageType, "taken"),
        (ObstacleKind::TopicExists, "taken"),
        (ObstacleKind::Bandwidth, "*"),
    ] {
        let first = found.obstacles.iter().find(|obstacle| obstacle.kind == kind).unwrap();
        assert_eq!(Vec::from_iter(&first.subjects), [subject]);
    }
    assert_eq!(Vec::from_iter(found.waves.iter().flat_map(|wave| &wave.topics)), ["closed", "taken"]);
    assert_eq!(found.copy_seconds, None);
}

#[test]
fn nothing_is_called_unused_or_finished_while_a_broker_is_away() {
    let old = || Survey { absent: ["c".to_owned()].into(), ..survey(&[("idle", 0)], &[]) };
    let found = assessed(&with_a_link(), old(), Survey::default());
    assert!(!found.topics[0].unused && found.missing.len() == 1);
    let facts = finish::Facts { old: old(), ..finish::Facts::default() };
    let mut options = finish::Options::new(name("old"), Vec::new());
    options.abandon_topics.push(Pattern::everything());
    assert!(!account(&with_a_link(), &options, &facts, NOW).finished);
    options.abandon_brokers.push(Pattern::everything());
    assert!(account(&with_a_link(), &options, &facts, NOW).finished);
}

#[test]
fn a_backlog_remains_unless_it_is_copied_and_its_group_is_there() {
    let judged_at = |offsets: Range<i64>, parked: &[i64], group: &str, next| {
        let (parked, groups) = (parked.iter().copied().collect(), [(group.to_owned(), next)].into());
        let copied = Copied {
            instance: name("new"),
            topic: "t".to_owned(),
            offsets,
            parked,
            has_rules: false,
            to_refill: None,
            groups,
        };
        let copies = [(queue("t"), [(StreamId(1), copied)].into())].into();
        let facts = finish::Facts { old: survey(&[("t", 50)], &[("g", "t", 20)]), copies, ..finish::Facts::default() };
        let found = account(&with_a_link(), &finish::Options::new(name("old"), Vec::new()), &facts, NOW);
        found.remaining.first().map_or(Ok(found.topics[0].outcome), |one| Err((one.kind, one.count.unwrap())))
    };
    assert_eq!(judged_at(0..50, &[], "g", 35), Err((RemainderKind::Offsets, 15)), "somebody has moved the group");
    let judged = |offsets, parked, group| judged_at(offsets, parked, group, 20);
    assert_eq!(judged(0..60, &[], "g"), Ok(TopicOutcome::Copied));
    assert_eq!(judged(20..50, &[], "g"), Ok(TopicOutcome::Consumed));
    assert_eq!(judged(0..45, &[], "g"), Err((RemainderKind::Backlog, 5)));
    assert_eq!(judged(30..50, &[], "g"), Err((RemainderKind::Backlog, 10)), "the stream began too late");
    assert_eq!(judged(0..50, &[19, 20], "g"), Err((RemainderKind::Backlog, 1)));
    assert_eq!(judged(0..50, &[], "other"), Err((RemainderKind::Offsets, 30)));
}

#[test]
fn a_wave_waits_for_its_own_retries_and_for_messages_of_unknown_topics() {
    let topics = [("my_t", 0), ("other", 9), ("%RETRY%g_my_t", 2), ("%RETRY%h", 4)];
    let mut old = survey(&topics, &[("g", "my_t", 0), ("h", "other", 0)]);
    for (topic, until) in [(None, 5), (Some("%RETRY%g"), 7), (Some("other"), 9)] {
        old.delayed.entry(topic.map(str::to_owned)).or_default().add(1, Some(until));
    }
    let facts = finish::Facts { old, others: ["other".to_owned()].into(), ..finish::Facts::default() };
    let found = account(&with_a_link(), &finish::Options::new(name("old"), vec![name("wave")]), &facts, NOW);
    let remaining = Vec::from_iter(found.remaining.iter().map(|one| (one.kind, one.count.unwrap())));
    assert_eq!(remaining, [(RemainderKind::Delayed, 1), (RemainderKind::Retry, 3)]);
    assert_eq!(found.until, Some(Timestamp(7)));
}

#[test]
fn a_missing_copy_stops_the_switchover_and_the_finish_alike() {
    use crate::judge::tests::{differences, sound, state};
    use crate::moves::plan::Move;

    let view = state();
    let mut known = sound(&view);
    differences(&mut known)[0] = 1;
    let kind = causeway_core::operation::OperationKind::Switchover;
    let switchover = Move { kind, consent: Default::default(), judgement: crate::judge::judge(known) };
    assert!(switchover.expect_allowed(false).unwrap_err().why.contains("missing or changed copies in dr.refunds"));
    assert_eq!((switchover.expect_allowed(true), switchover.lost_seconds()), (Ok(()), None));
    let facts = finish::Facts { of_links: super::account::of_link(&switchover.judgement), ..finish::Facts::default() };
    let mut options = finish::Options::new(name("old"), Vec::new());
    assert!(!account(&view, &options, &facts, NOW).finished);
    options.abandon_topics.push("refunds".parse().unwrap());
    assert!(account(&view, &options, &facts, NOW).finished);
}

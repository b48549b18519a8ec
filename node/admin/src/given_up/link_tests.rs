//! Plans of links, and the dead letters of the streams that links replace. No instance answers here.

use actix_web::http::Method;
use causeway_core::command::{CURRENT_VERSION, Command, NewPartition};
use causeway_core::delivery::ParkedRecord;
use causeway_core::ids::InstanceIdentity;
use causeway_core::link::{FoundTopic, RecoveryCommand};
use causeway_core::outcome::Outcome;
use causeway_core::partition::PartitionId;
use causeway_core::stream::{LetterOffsets, Stream};
use causeway_core::topic::Endpoint;
use causeway_test_support::replica::{instance, queue};
use serde_json::json;

use super::sentences;
use crate::server::router_tests::{Ask, run};
use crate::state::AppState;
use crate::tests::{Fixture, NOW, name};
use crate::validate;

const LETTERS: &str = "given up with the streams of link dr: any open dead letter; the number is not known";
const PARKED: &str = "given up with the streams of link dr: 2 parked messages";

fn end(instance: &str, topic: &str) -> Endpoint {
    Endpoint { instance: name(instance), topic: topic.to_owned() }
}

/// Creates or changes the link `dr`.
fn put(fixture: &Fixture, topic: &str, letters: &str) {
    let run = json!({ "errors_tolerance": "all", "dead_letters": { "instance": "qingdao", "topic": letters } });
    let request = json!({
        "name": "dr", "source": "qingdao", "target": "hohhot", "topics": { "include": [topic] },
        "policies": [{ "topics": ["*"], "run": run }],
    });
    let view = fixture.cluster.view_now();
    let spec = validate::link(&serde_json::from_value(request).unwrap(), &view, NOW).unwrap();
    let outcome = fixture.cluster.apply(Command::put_link(spec, view.links.get(&name("dr")).map(|link| link.version)));
    assert!(matches!(outcome, Outcome::Changed(_)), "{outcome:?}");
}

fn follow(fixture: &Fixture, standby: &str) -> Stream {
    let (source, target) = (end("qingdao", "refunds"), end(standby, "refunds"));
    let found = FoundTopic { topic: "refunds".to_owned(), source, target };
    fixture.cluster.apply(Command::FollowTopic { link: fixture.cluster.view_now().links[&name("dr")].id, found });
    fixture.cluster.view_now().streams[&name("dr.refunds")].clone()
}

/// The link copies `refunds`, with dead letters in `failed` and two parked messages.
fn fixture(version: u16) -> (Fixture, Stream) {
    let fixture = Fixture::with_two_streams();
    put(&fixture, "refunds", "failed");
    let stream = follow(&fixture, "hohhot");
    let partitions = vec![NewPartition { source: queue(0), target: queue(0) }];
    fixture.cluster.apply(Command::AddPartitions { stream: stream.id, partitions });
    fixture.cluster.alter(|state| {
        let partition = state.partitions.get_mut(&PartitionId { stream: stream.id, source: queue(0).into() }).unwrap();
        partition.parked = [3, 5].map(|offset| ParkedRecord { offset, reason: String::new(), at: NOW }).into();
        state.cluster_version = version;
    });
    (fixture, stream)
}

fn refill() -> Command {
    Command::Recovery(RecoveryCommand::Refill { link: name("dr") })
}

fn delete(keep_streams: bool) -> Command {
    Command::DeleteLink { name: name("dr"), keep_streams }
}

async fn given_up(fixture: &Fixture, command: Command) -> Vec<String> {
    sentences(&AppState::new(fixture.context()), &command).await
}

#[actix_web::test]
async fn the_plan_of_a_deletion_counts_what_goes_with_the_streams() {
    let (fixture, _) = fixture(CURRENT_VERSION);
    let (_, _, plan) = run(&fixture, vec![Ask(Method::DELETE, "/v1/links/dr?dry_run=true", None, &[])]).await.remove(0);
    let uncopied = "given up with the streams of link dr: any uncopied message; the number is not known";
    for sentence in [LETTERS, PARKED, uncopied] {
        assert!(plan["effects"].as_array().unwrap().contains(&json!(format!("warning: {sentence}"))), "{plan}");
    }
    assert_eq!(given_up(&fixture, delete(true)).await, [""; 0]);
}

#[actix_web::test]
async fn a_refill_gives_up_nothing_that_a_successor_takes_over() {
    assert_eq!(given_up(&fixture(8).0, refill()).await, [LETTERS], "older nodes keep no predecessors");
    let (fixture, _) = fixture(CURRENT_VERSION);
    assert_eq!(given_up(&fixture, refill()).await, [""; 0]);
    put(&fixture, "other", "failed");
    assert_eq!(given_up(&fixture, refill()).await, [LETTERS, PARKED], "an excluded topic gets no successor");
    fixture.cluster.apply(refill());
    assert_eq!(given_up(&fixture, delete(false)).await, [LETTERS]);
}

#[actix_web::test]
async fn a_successor_has_the_topics_and_the_replayed_offsets_of_all_its_predecessors() {
    let (fixture, first) = fixture(CURRENT_VERSION);
    let replay = |stream: &Stream, next| {
        let topic = end("qingdao", "failed");
        fixture.cluster.apply(Command::NoteReplayedIn { stream: stream.id, topic, letters: queue(0), next });
    };
    replay(&first, 7);
    fixture.cluster.apply(refill());
    put(&fixture, "refunds", "later");
    let second = follow(&fixture, "hohhot");
    replay(&second, 2);

    fixture.cluster.apply(Command::put_instance(instance("beijing"), InstanceIdentity(9), None));
    fixture
        .cluster
        .apply(Command::Recovery(RecoveryCommand::Replace { instance: name("hohhot"), by: name("beijing") }));
    let third = follow(&fixture, "beijing");
    let topics = third.letter_topics().map(|(topic, replayed)| (topic.topic.as_str(), replayed.len()));
    assert_eq!(Vec::from_iter(topics), [("later", 0), ("failed", 0)]);
    let replayed =
        [first.id, second.id].map(|id| third.extensions.predecessors[&id][&end("qingdao", "failed")].clone());
    assert_eq!(replayed, [7, 2].map(|next| LetterOffsets::from([(queue(0), next)])));
    assert!(fixture.cluster.view_now().links[&name("dr")].extensions.left_letters.is_empty());
}

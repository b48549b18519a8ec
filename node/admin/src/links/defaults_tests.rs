use actix_web::http::Method;
use causeway_core::command::{CURRENT_VERSION, Command, NewPartition, Progress};
use causeway_core::delayed::{DELAY_TOPICS, storage_topic};
use causeway_core::fault::{Fault, Resolution};
use causeway_core::instance::{Hosted, InstanceSpec};
use causeway_core::link::{FoundTopic, GroupTopic};
use causeway_core::partition::PartitionId;
use causeway_core::stream::Stream;
use causeway_core::topic::{Endpoint, StartPosition};
use causeway_core::user::{Role, TopicPattern, UserSpec};
use causeway_test_support::replica::{ME, checkpoint, queue};
use serde_json::{Value, json};

use crate::http::auth::token_hash;
use crate::server::router_tests::{Ask, run};
use crate::tests::{Fixture, name};

const ALL: [&str; 3] = ["delayed", "dead_letters", "sync_settings"];
const TEAM: (&str, &str) = ("Authorization", "Bearer of ann");

/// A cluster of the current version, with an operator for the topics `pay*`.
fn fixture() -> Fixture {
    let fixture = Fixture::with_two_streams();
    fixture.cluster.alter(|state| state.cluster_version = CURRENT_VERSION);
    let topics = vec![TopicPattern::new("pay*").unwrap()];
    let spec = UserSpec {
        name: name("ann"),
        role: Role::Operator,
        streams: Vec::new(),
        topics,
        extensions: Default::default(),
    };
    fixture.cluster.apply(Command::put_user(spec, None));
    fixture.cluster.apply(Command::PutUserToken { user: name("ann"), hash: Some(token_hash("of ann")) });
    fixture
}

/// Creates or changes the link `dr`, which has these fields beside its name and instances.
async fn put(fixture: &Fixture, mut body: Value, user: &[(&str, &str)]) -> Value {
    (body["name"], body["source"], body["target"]) = (json!("dr"), json!("qingdao"), json!("hohhot"));
    let version = fixture.cluster.view_now().links.get(&name("dr")).map(|link| link.version.to_string());
    let headers =
        Vec::from_iter(user.iter().copied().chain(version.iter().map(|version| ("If-Match", version.as_str()))));
    let (method, path) = if version.is_some() { (Method::PUT, "/v1/links/dr") } else { (Method::POST, "/v1/links") };
    let (status, _, link) = run(fixture, vec![Ask(method, path, Some(body), &headers)]).await.remove(0);
    assert!(status.is_success(), "{link}");
    link
}

fn topics(include: &[&str]) -> Value {
    json!({ "topics": { "include": include } })
}

fn follow(fixture: &Fixture, topic: &str, target: &str) -> Stream {
    let end = |instance: &str, topic: &str| Endpoint { instance: name(instance), topic: topic.to_owned() };
    let found = FoundTopic { topic: topic.to_owned(), source: end("qingdao", topic), target: end("hohhot", target) };
    fixture.cluster.apply(Command::FollowTopic { link: fixture.cluster.view_now().links[&name("dr")].id, found });
    let view = fixture.cluster.view_now();
    view.streams.values().find(|stream| stream.link.is_some() && stream.spec.source.topic == topic).unwrap().clone()
}

fn follow_levels(fixture: &Fixture) -> Stream {
    follow(fixture, DELAY_TOPICS[0], &storage_topic(&name("dr"), DELAY_TOPICS[0]))
}

/// A partition of delayed messages with a checkpoint.
fn levels_at(fixture: &Fixture, offset: i64) -> PartitionId {
    let stream = follow_levels(fixture).id;
    let partitions = vec![NewPartition { source: queue(0), target: queue(0) }];
    fixture.cluster.apply(Command::AddPartitions { stream, partitions });
    let id = PartitionId { stream, source: queue(0).into() };
    let epoch = fixture.cluster.view_now().partitions[&id].epoch.next();
    fixture.cluster.apply(Command::Assign { partition: id.clone(), node: ME, epoch });
    let progress = vec![Progress { partition: id.clone(), checkpoint: checkpoint(epoch.0, offset) }];
    fixture.cluster.apply(Command::RecordProgress { node: ME, progress });
    id
}

#[actix_web::test]
async fn defaults_follow_the_link_and_choices_stay() {
    let fixture = fixture();
    let link = put(&fixture, json!({}), &[]).await;
    assert_eq!(ALL.map(|field| &link[field]), [&json!(true), &json!({ "include": ["*"] }), &json!("settings")]);
    assert_eq!(link["by_default"], json!(ALL));
    let link = put(&fixture, json!({ "groups": { "include": ["bill*"] } }), &[]).await;
    assert_eq!((&link["dead_letters"]["include"], &link["by_default"]), (&json!(["bill*"]), &json!(ALL)));

    let link = put(&fixture, json!({ "delayed": false, "dead_letters": null, "sync_settings": "none" }), &[]).await;
    assert!(ALL.iter().all(|field| link[field].is_null()) && link["turned_off"] == json!(ALL), "{link}");
    assert_eq!(put(&fixture, json!({ "delayed": false }), &[]).await["turned_off"], json!(ALL));
    assert_eq!(put(&fixture, json!({ "defaults": ALL }), &[]).await["by_default"], json!(ALL));
}

#[actix_web::test]
async fn a_link_is_made_without_the_defaults_that_it_cannot_have() {
    let two_way = put(&fixture(), json!({ "direction": "two_way" }), &[]).await;
    assert_eq!(two_way["by_default"], json!(["sync_settings"]));
    assert_eq!(put(&fixture(), topics(&["pay*"]), &[TEAM]).await["by_default"], json!(["delayed", "dead_letters"]));

    let fixture = fixture();
    put(&fixture, json!({}), &[]).await;
    for (hosted, implied) in [(Some(Hosted::default()), 0), (None, 3)] {
        let instance = fixture.cluster.view_now().instances[&name("hohhot")].clone();
        let mut spec: InstanceSpec = instance.spec;
        spec.extensions.hosted = hosted;
        fixture.cluster.apply(Command::put_instance(spec, instance.identity, Some(instance.version)));
        assert_eq!(fixture.cluster.view_now().links[&name("dr")].spec.extensions.implied.len(), implied);
    }
}

#[actix_web::test]
async fn a_team_keeps_a_link_with_defaults_and_widens_no_sync_of_settings() {
    let fixture = fixture();
    put(&fixture, topics(&["pay-*"]), &[]).await;
    assert!(follow_levels(&fixture).spec.rules.sql.as_ref().unwrap().contains("STARTSWITH 'pay-'"));
    follow(&fixture, "%DLQ%billing", "%DLQ%billing");
    assert_eq!(put(&fixture, topics(&["pay-eu*"]), &[TEAM]).await["by_default"], json!(ALL));
    assert_eq!(put(&fixture, topics(&["pay*"]), &[TEAM]).await["by_default"], json!(["delayed", "dead_letters"]));
}

#[actix_web::test]
async fn delayed_messages_are_read_again_when_a_link_selects_more() {
    let fixture = fixture();
    put(&fixture, topics(&["pay*", "stock"]), &[]).await;
    let id = levels_at(&fixture, 40);
    let partition = || fixture.cluster.view_now().partitions[&id].clone();

    put(&fixture, topics(&["pay*"]), &[]).await;
    assert_eq!(partition().furthest(), 40);
    put(&fixture, json!({ "delayed": false, "topics": { "include": ["pay*", "orders"] } }), &[]).await;
    assert_eq!(partition().furthest(), 40);
    put(&fixture, topics(&["pay*", "orders"]), &[]).await;
    assert!(partition().checkpoint.is_none() && partition().is_restarted());

    run(&fixture, vec![Ask(Method::DELETE, "/v1/links/dr?keep_streams=true", None, &[])]).await;
    assert!(fixture.cluster.view_now().stream_by_id(id.stream).is_none(), "it is of no use without its link");
}

#[actix_web::test]
async fn a_faulted_partition_reads_its_delayed_messages_again_after_the_decision() {
    for resolution in [Resolution::Retry, Resolution::Skip, Resolution::Restart { start: StartPosition::Latest }] {
        let fixture = fixture();
        put(&fixture, topics(&["pay*"]), &[]).await;
        let id = levels_at(&fixture, 40);
        let partition = || fixture.cluster.view_now().partitions[&id].clone();
        let fault = Fault::SourceGap { from: 40, to: 42 };
        fixture.cluster.apply(Command::RaiseFault { partition: id.clone(), epoch: partition().epoch, fault });
        put(&fixture, topics(&["pay*", "orders"]), &[]).await;
        let raised = partition().fault.expect("a change of the link decides no fault");
        assert_eq!(partition().furthest(), 40);

        fixture.cluster.apply(Command::DecideFault { partition: id.clone(), raised, resolution });
        let after = partition();
        assert!(after.fault.is_none() && !after.extensions.must_read_again, "{resolution:?}");
        assert_eq!((after.checkpoint, after.start), (None, StartPosition::Earliest), "{resolution:?}");
    }
}

#[actix_web::test]
async fn unreported_progress_under_the_old_filter_passes_no_delayed_message() {
    let fixture = fixture();
    put(&fixture, topics(&["pay*"]), &[]).await;
    let id = levels_at(&fixture, 0);
    let late = checkpoint(fixture.cluster.view_now().partitions[&id].epoch.0, 3);
    put(&fixture, topics(&["pay*", "orders"]), &[]).await;
    let progress = vec![Progress { partition: id.clone(), checkpoint: late }];
    fixture.cluster.apply(Command::RecordProgress { node: ME, progress });
    assert_eq!(fixture.cluster.view_now().partitions[&id].furthest(), 0);
}

#[actix_web::test]
async fn dead_letters_move_with_the_last_topic_of_their_group() {
    let fixture = fixture();
    put(&fixture, json!({}), &[]).await;
    ["pay", "stock", "%DLQ%billing", "%DLQ%audit"].iter().for_each(|topic| drop(follow(&fixture, topic, topic)));
    let home =
        |(group, topic): (&str, &str)| (GroupTopic { group: group.into(), topic: topic.into() }, name("qingdao"));
    let homes = [("billing", "pay"), ("audit", "pay"), ("audit", "stock")].map(home).into();
    let link = fixture.cluster.view_now().links[&name("dr")].id;
    fixture.cluster.apply(Command::SetGroupHomes { link, homes, seen: true });
    let body = json!({ "to": "pay", "topics": ["pay"] });
    let (status, _, answer) =
        run(&fixture, vec![Ask(Method::POST, "/v1/links/dr:move-topics", Some(body), &[])]).await.remove(0);
    assert!(status.is_success(), "{answer}");
    let (view, link) = (fixture.cluster.view_now(), name("pay"));
    assert_eq!(
        Vec::from_iter(view.streams_of_link(&link).map(|stream| &stream.spec.source.topic)),
        ["%DLQ%billing", "pay"]
    );
    assert!(view.links.values().all(|link| link.spec.extensions.implied.len() == ALL.len()));
}

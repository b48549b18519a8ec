//! Requests for many topics at once, at Apache's brokers.

use std::time::Duration;

use causeway_rocketmq::{Client, ClientSettings, Credentials, Error, TopicSettings};
use causeway_tests::brokers::{Access, Acl, Cluster, ClusterSettings, Version};
use tokio::task::JoinSet;

const BROKER: &str = "broker-a";

pub(crate) fn client(Access { name_servers, credentials, .. }: Access) -> Client {
    let credentials =
        credentials.map(|known| Credentials::new(&known.access_key, &known.secret_key.into(), None).unwrap().into());
    Client::new(ClientSettings { credentials, ..ClientSettings::new(name_servers) }).unwrap()
}

fn topics(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("t{number}")).collect()
}

/// Creates all at the same time, and returns the errors.
async fn create(client: &Client, topics: &[String], settings: &TopicSettings) -> Vec<Error> {
    let calls = topics.iter().map(|topic| (client.clone(), topic.clone(), settings.clone()));
    let calls: JoinSet<_> =
        calls.map(|(client, topic, settings)| async move { client.create_topic(&topic, &settings).await }).collect();
    calls.join_all().await.into_iter().filter_map(Result::err).collect()
}

#[tokio::test]
async fn many_topics_are_created_confirmed_and_closed_with_or_without_batches() {
    for version in [Version::V5_5_0, Version::V5_3_3, Version::V4_9_7] {
        let cluster = Cluster::start(ClusterSettings::new(version));
        let (client, topics, mut settings) = (client(cluster.access()), topics(70), TopicSettings::with_queues(2));
        // A broker drops a batch that has this one.
        cluster.admin().create_topic("t5", 2);
        assert_eq!(create(&client, &topics[..10], &settings).await, []);
        settings.attributes.extend(version.is_five().then(|| ("message.type".to_owned(), "FIFO".to_owned())));
        assert_eq!(create(&client, &topics[10..], &settings).await, []);
        for topic in &topics {
            client.refresh_route(topic).await.unwrap();
        }

        let is_confirmed = async |topic| client.confirmed_route(topic, Duration::ZERO).await.is_some();
        cluster.admin().create_topic("t1", 3);
        assert_eq!([is_confirmed("t0").await, is_confirmed("t1").await], [true, false], "{version}");
        cluster.admin().wipe_write_permission(0);
        assert!(!is_confirmed("t0").await, "{version}");

        assert_eq!(client.set_writable_together(BROKER, &topics, false, || true).await, version.is_five());
        settings.permission = settings.permission.writable(!version.is_five());
        assert_eq!(
            Vec::from_iter(client.topics_on(BROKER, &topics[10..]).await.unwrap().into_values()),
            vec![settings; 60]
        );
    }
}

#[tokio::test]
async fn a_batch_changes_nothing_that_its_user_may_not_change() {
    let cluster =
        Cluster::start(ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::new(Version::V5_5_0) });
    let (admin, user, topics) = (client(cluster.access()), client(cluster.user_access()), topics(12));
    cluster.admin().allow(&Acl::default().user, &[("Topic:t*", &["All"])]);
    cluster.admin().deny(&Acl::default().user, &[("Topic:t7", &["Create"])]);
    assert_eq!(create(&user, &topics, &TopicSettings::with_queues(1)).await.len(), 1);
    assert_eq!(admin.topics_on(BROKER, &topics).await.unwrap().len(), 11);

    cluster.admin().create_topic("t7", 1);
    assert!(!user.set_writable_together(BROKER, &topics, false, || true).await);
    assert!(user.set_writable_together(BROKER, &topics[..7], false, || true).await);
    assert_eq!(
        admin.writable_topics(BROKER, &topics).await.unwrap().into_values().filter(|is_open| *is_open).count(),
        5
    );
}

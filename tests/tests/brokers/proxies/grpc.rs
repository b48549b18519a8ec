//! The client for the gRPC port of Apache's proxies, with access control: all kinds of messages, a proxy that is
//! killed, and all refusals.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

use causeway_rocketmq::{Class, Credentials, Durability, Error, Refusal, TlsSettings, Trust};
use causeway_rocketmq_grpc::{
    Abilities, BodyEncoding, Consumer, Delivery, Filter, MessageType, OutgoingMessage, Producer, ProxySettings,
    Receive, Received, ReceivedMessage, SendOutcome, probe,
};
use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::brokers::tls::TlsFiles;
use causeway_tests::brokers::{Acl, Cluster, ClusterSettings, Proxy, Version};
use serde_json::json;
use tokio::runtime::Runtime;

/// Shortest invisible time that proxies allow.
const SHORTEST: Duration = Duration::from_secs(10);

struct ProxyFixture {
    cluster: Cluster,
    proxy: Proxy,
    runtime: Runtime,
}

impl ProxyFixture {
    fn new(version: Version) -> Self {
        let mut settings = ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::with_timers(version) };
        if version == Version::V5_3_3 {
            // A broker of this release that checks its proxy's rights returns no message (Apache's issue 9862). The
            // proxy still checks its clients.
            settings = settings.property("authorizationEnabled", "false");
        }
        Self::start(settings)
    }

    fn start(settings: ClusterSettings) -> Self {
        let cluster = Cluster::start(settings);
        let proxy = cluster.start_proxy();
        Self { cluster, proxy, runtime: Runtime::new().unwrap() }
    }

    fn topic(&self, name: &str, kind: &str) {
        let attributes = format!("+message.type={kind}");
        self.cluster.admin().create_topic_with(&TopicSettings { attributes, ..TopicSettings::new(name, 4) });
    }

    fn settings(&self) -> ProxySettings {
        let user = self.cluster.user_access().credentials.unwrap();
        let credentials = credentials(&user.access_key, &user.secret_key);
        ProxySettings { credentials: Some(credentials.into()), ..ProxySettings::new(vec![self.proxy.grpc_address()]) }
    }

    fn producer(&self) -> Producer {
        Producer::new(&self.settings(), Vec::new()).unwrap()
    }

    fn consumer(&self, group: &str, topic: &str, filter: Filter) -> Consumer {
        Consumer::new(&self.settings(), group, topic, filter).unwrap()
    }
}

fn credentials(key: &str, secret: &str) -> Credentials {
    Credentials::new(key, &secret.to_owned().into(), None).unwrap()
}

fn message(topic: &str, body: &str) -> OutgoingMessage {
    OutgoingMessage { topic: topic.to_owned(), body: body.to_owned().into(), ..OutgoingMessage::default() }
}

fn stored(outcome: &SendOutcome) -> bool {
    matches!(outcome, SendOutcome::Stored { offset: Some(_), durability: Durability::Full })
}

fn bodies(messages: &[ReceivedMessage]) -> Vec<String> {
    messages.iter().map(|message| String::from_utf8(message.body.to_vec()).unwrap()).collect()
}

fn asked(invisible: Duration) -> Receive {
    Receive { invisible, wait: Duration::from_secs(5), ..Receive::default() }
}

/// Receives so many messages, and acknowledges each response.
async fn consume(consumer: &Consumer, count: usize) -> Vec<ReceivedMessage> {
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut messages = Vec::new();
    while messages.len() < count {
        assert!(Instant::now() < deadline, "{} of {count} came: {:?}", messages.len(), bodies(&messages));
        let came = consumer.receive(&asked(SHORTEST)).await.unwrap().messages;
        let receipts: Vec<_> = came.iter().map(|message| message.receipt.clone()).collect();
        assert!(consumer.acknowledge(&receipts).await.iter().all(Result::is_ok));
        messages.extend(came);
    }
    messages
}

/// Every field of a message arrives, and the group's filter works.
async fn normal_messages(fixture: &ProxyFixture) {
    let producer = fixture.producer();
    let route = producer.route("normal").await.unwrap();
    assert_eq!(route.queues.iter().map(|queue| queue.id).collect::<Vec<_>>(), [0, 1, 2, 3]);
    assert_eq!(route.accepted_types, BTreeSet::from([MessageType::Normal]));
    assert_eq!(route.readable_brokers(), BTreeSet::from(["broker-a"]));
    assert!(producer.server_settings().await.unwrap().maximum_body_bytes >= 4 << 20);

    let born = SystemTime::UNIX_EPOCH + Duration::from_millis(1_750_000_000_123);
    // A zlib stream with `hello`.
    let body = vec![0x78, 0x9c, 0xcb, 0x48, 0xcd, 0xc9, 0xc9, 0x07, 0x00, 0x06, 0x2c, 0x02, 0x15];
    let sent = OutgoingMessage {
        encoding: BodyEncoding::Zlib,
        body: body.clone().into(),
        tag: Some("red".to_owned()),
        keys: vec!["k1".to_owned(), "k2".to_owned()],
        properties: BTreeMap::from([("colour".to_owned(), "röt".to_owned())]),
        message_id: Some("0123456789".to_owned()),
        born: Some(born),
        trace_context: Some("00-trace-01".to_owned()),
        ..message("normal", "")
    };
    let plain = OutgoingMessage { tag: Some("blue".to_owned()), ..message("normal", "plain") };
    for message in [&sent, &plain] {
        let outcome = producer.send(message).await;
        assert!(stored(&outcome), "{outcome:?}");
    }
    let consumer = fixture.consumer("reds", "normal", Filter::Tags("red||green".to_owned()));
    let came = consume(&consumer, 1).await;
    assert_eq!(came.len(), 1);
    let came = &came[0];
    assert_eq!((&came.body[..], came.encoding), (&body[..], BodyEncoding::Zlib));
    assert_eq!((&came.tag, &came.keys, &came.properties), (&sent.tag, &sent.keys, &sent.properties));
    assert_eq!((came.message_id.as_str(), came.delivery_attempt), ("0123456789", 1));
    assert_eq!((came.born, came.kind, &came.trace_context), (Some(born), MessageType::Normal, &sent.trace_context));
    assert_eq!(
        consumer.receive(&asked(SHORTEST)).await.unwrap().messages,
        [],
        "what is consumed or not wanted comes no more"
    );
}

/// A FIFO group gets the next messages of a message group only after the acknowledgement of the earlier ones.
async fn ordered_messages(fixture: &ProxyFixture) {
    let producer = fixture.producer();
    let expected: Vec<String> = (0..20).map(|number| format!("{number:02}")).collect();
    for body in &expected {
        for group in ["a", "b", "c"] {
            let delivery = Delivery::Fifo(group.to_owned());
            let outcome = producer.send(&OutgoingMessage { delivery, ..message("ordered", body) }).await;
            assert!(stored(&outcome), "{outcome:?}");
        }
    }
    let consumer = fixture.consumer("in-order", "ordered", Filter::All);
    assert!(consumer.server_settings().await.unwrap().is_fifo);
    let came = consume(&consumer, 60).await;
    for group in ["a", "b", "c"] {
        let of_group: Vec<_> =
            came.iter().filter(|message| message.message_group.as_deref() == Some(group)).cloned().collect();
        assert_eq!(bodies(&of_group), expected, "group {group}");
    }
}

/// A delayed message arrives at its time.
async fn delayed_messages(fixture: &ProxyFixture) {
    let until = SystemTime::now() + Duration::from_secs(6);
    let delayed = OutgoingMessage { delivery: Delivery::Delayed(until), ..message("delayed", "later") };
    let outcome = fixture.producer().send(&delayed).await;
    assert!(stored(&outcome), "{outcome:?}");
    let came = consume(&fixture.consumer("patient", "delayed", Filter::All), 1).await;
    assert_eq!((bodies(&came), came[0].kind), (vec!["later".to_owned()], MessageType::Delay));
    // Brokers deliver to the second.
    assert!(SystemTime::now() + Duration::from_secs(1) > until, "it came too early");
}

/// A message is hidden until its invisible time, which can be extended, has passed. Then it is delivered again, unless
/// it was acknowledged.
async fn invisible_time(fixture: &ProxyFixture) {
    let producer = fixture.producer();
    for body in ["kept", "left"] {
        assert!(stored(&producer.send(&message("renewed", body)).await));
    }
    let consumer = fixture.consumer("slow", "renewed", Filter::All);
    let mut came = Vec::new();
    while came.len() < 2 {
        came.extend(consumer.receive(&asked(SHORTEST)).await.unwrap().messages);
    }
    let received = Instant::now();
    came.sort_by(|one, other| one.body.cmp(&other.body));
    let mut held = [came[0].receipt.clone()];
    let listen = async {
        let mut again = Vec::new();
        while received.elapsed() < 3 * SHORTEST {
            again.extend(consumer.receive(&asked(Duration::from_secs(60))).await.unwrap().messages);
        }
        again
    };
    let again = consumer.hold(&mut held, SHORTEST, listen).await;
    assert_eq!(bodies(&again), ["left"]);
    assert_eq!(again[0].delivery_attempt, 2);
    assert_ne!(held[0], came[0].receipt);
    let results = consumer.acknowledge(&[held[0].clone(), came[1].receipt.clone(), again[0].receipt.clone()]).await;
    assert!(results[0].is_ok() && results[2].is_ok(), "{results:?}");
    assert_eq!(results[1].as_ref().unwrap_err().class(), Some(Class::NotFound), "{results:?}");
    assert_eq!(consumer.receive(&asked(SHORTEST)).await.unwrap().messages, []);
}

/// Each refusal has its own error, and new credentials work from the next request on.
async fn refusals(fixture: &ProxyFixture) {
    let settings = fixture.settings();
    let live = settings.credentials.clone().unwrap();
    let right = live.now();
    live.replace(credentials("causeway-user", "another-secret"));
    let producer = Producer::new(&settings, vec!["normal".to_owned()]).unwrap();
    let refused = producer.send(&message("normal", "never")).await;
    let SendOutcome::NotStored(Refusal::NotConnected(error)) = refused else { panic!("{refused:?}") };
    assert_eq!(error.class(), Some(Class::Authentication), "{error}");
    live.replace(right);
    assert!(stored(&producer.send(&message("normal", "now")).await));

    let missing = producer.send(&message("nowhere", "never")).await;
    assert!(matches!(missing, SendOutcome::NotStored(Refusal::TopicMissing(_))), "{missing:?}");
    let other_type = producer.send(&message("ordered", "never")).await;
    assert!(
        matches!(other_type, SendOutcome::NotStored(Refusal::Busy(_))),
        "its type is requested again: {other_type:?}"
    );
    let large = OutgoingMessage { body: vec![7; (4 << 20) + 1].into(), ..message("normal", "") };
    let large = producer.send(&large).await;
    assert!(matches!(large, SendOutcome::NotStored(Refusal::TooLarge(_))), "{large:?}");
    let route = producer.route("nowhere").await.unwrap_err();
    assert_eq!(route.class(), Some(Class::TopicMissing), "{route}");
    let hasty =
        fixture.consumer("hasty", "normal", Filter::All).receive(&asked(Duration::from_secs(1))).await.unwrap_err();
    assert_eq!(hasty.class(), Some(Class::InvalidParameter), "{hasty}");
    producer.close().await;
    let closed = producer.send(&message("normal", "never")).await;
    assert_eq!(closed, SendOutcome::NotStored(Refusal::NotConnected(Error::Closed)));
}

/// Brokers of 5.3.3 that check their proxy's rights return no message. The client reports it instead of trying for
/// ever.
#[test]
fn a_broker_that_never_returns_a_message_is_reported() {
    let settings = ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::with_timers(Version::V5_3_3) };
    let fixture = ProxyFixture::start(settings);
    fixture.topic("normal", "NORMAL");
    fixture.cluster.admin().create_group(0, "starving");
    fixture.runtime.block_on(async {
        assert!(stored(&fixture.producer().send(&message("normal", "one")).await));
        let consumer = fixture.consumer("starving", "normal", Filter::All);
        let begun = Instant::now();
        for answer in 0..5 {
            assert_eq!(consumer.receive(&asked(SHORTEST)).await, Ok(Received::default()), "answer {answer}");
        }
        let error = consumer.receive(&asked(SHORTEST)).await.unwrap_err();
        assert!(
            matches!(&error, Error::Unsupported { feature } if feature.contains("authorizationEnabled")),
            "{error}"
        );
        assert!(begun.elapsed() > Duration::from_secs(5));
    });
}

/// Sends numbered messages while the proxy is killed and started again, each until it is stored. Returns the number of
/// sends without a known result.
async fn send_through_outage(producer: Producer, count: usize) -> usize {
    let mut unknown = 0;
    for number in 0..count {
        let numbered =
            OutgoingMessage { message_id: Some(format!("id-{number}")), ..message("outage", &number.to_string()) };
        loop {
            match producer.send(&numbered).await {
                SendOutcome::Stored { .. } => break,
                SendOutcome::NotStored(Refusal::NotConnected(_) | Refusal::TopicMissing(_)) => {}
                SendOutcome::NotStored(refusal) => panic!("message {number}: {refusal:?}"),
                SendOutcome::Unknown(_) => unknown += 1,
            }
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    unknown
}

/// No message is lost when the proxy is killed. Duplicates were sent twice or not acknowledged.
fn outage(fixture: &mut ProxyFixture) {
    const MESSAGES: usize = 1_000;
    let consumer = fixture.consumer("steady", "outage", Filter::All);
    let sending = fixture.runtime.spawn(send_through_outage(fixture.producer(), MESSAGES));
    let receiving = fixture.runtime.spawn(async move {
        let deadline = Instant::now() + Duration::from_secs(120);
        let (mut came, mut deliveries) = (BTreeSet::new(), 0);
        while came.len() < MESSAGES {
            assert!(Instant::now() < deadline, "only {} messages came", came.len());
            let Ok(Received { messages, .. }) = consumer.receive(&asked(SHORTEST)).await else { continue };
            let receipts: Vec<_> = messages.iter().map(|message| message.receipt.clone()).collect();
            consumer.acknowledge(&receipts).await;
            deliveries += messages.len();
            came.extend(bodies(&messages));
        }
        deliveries
    });
    for _ in 0..2 {
        std::thread::sleep(Duration::from_secs(2));
        fixture.proxy.kill9();
        fixture.proxy.restart();
    }
    let unknown = fixture.runtime.block_on(sending).unwrap();
    let deliveries = fixture.runtime.block_on(receiving).unwrap();
    println!("{deliveries} deliveries of {MESSAGES} messages, {unknown} sends without an answer");
}

fn passes(version: Version, oldest_release: &str) {
    let mut fixture = ProxyFixture::new(version);
    for (name, kind) in
        [("normal", "NORMAL"), ("ordered", "FIFO"), ("delayed", "DELAY"), ("renewed", "NORMAL"), ("outage", "NORMAL")]
    {
        fixture.topic(name, kind);
    }
    fixture.cluster.admin().put_group(0, &json!({ "groupName": "in-order", "consumeMessageOrderly": true }));
    for group in ["reds", "patient", "slow", "hasty", "steady"] {
        fixture.cluster.admin().create_group(0, group);
    }
    fixture.runtime.block_on(async {
        let abilities = probe(&fixture.settings()).await.unwrap();
        assert_eq!(abilities.oldest_release(), oldest_release);
        assert!(
            matches!(abilities, Abilities { pulls: false, keeps_offsets: false, recalls: true, .. }),
            "{abilities:?}"
        );
        tokio::join!(
            normal_messages(&fixture),
            ordered_messages(&fixture),
            delayed_messages(&fixture),
            invisible_time(&fixture)
        );
        refusals(&fixture).await;
    });
    outage(&mut fixture);
}

#[test]
fn messages_pass_a_proxy_of_5_3_3() {
    passes(Version::V5_3_3, "5.3.2");
}

#[test]
fn messages_pass_a_proxy_of_5_5_0() {
    passes(Version::V5_5_0, "5.5.0");
}

#[test]
fn a_proxy_is_reached_over_tls_and_a_wrong_port_is_reported() {
    let settings = ClusterSettings { tls: Some(Default::default()), ..ClusterSettings::with_timers(Version::V5_5_0) };
    let cluster = Cluster::start(settings);
    let proxy = cluster.start_proxy();
    let folder = tempfile::tempdir().unwrap();
    cluster.admin().create_topic("orders", 1);
    let TlsFiles { authority, .. } = cluster.access().tls.unwrap();
    let tls = |trust| Some(TlsSettings { trust, client_certificate: None, server_name: Some("localhost".to_owned()) });
    let send = async |address: String, tls| {
        let settings = ProxySettings { tls, ..ProxySettings::new(vec![address]) };
        Producer::new(&settings, Vec::new()).unwrap().send(&message("orders", "one")).await
    };
    let trusted = || tls(Trust::AuthorityFile(authority.clone()));
    Runtime::new().unwrap().block_on(async {
        // The remoting port accepts gRPC as well.
        for address in [proxy.grpc_address(), proxy.remoting_address()] {
            let outcome = send(address, trusted()).await;
            assert!(stored(&outcome), "{outcome:?}");
        }
        let strange = TlsFiles::create(&folder.path().join("tls")).authority;
        let outcome = send(proxy.grpc_address(), tls(Trust::AuthorityFile(strange))).await;
        assert!(matches!(outcome, SendOutcome::NotStored(Refusal::NotConnected(Error::Tls { .. }))), "{outcome:?}");
        for tls in [trusted(), None] {
            let outcome = send(cluster.brokers[0].address(), tls).await;
            let SendOutcome::NotStored(Refusal::NotConnected(error)) = outcome else { panic!("{outcome:?}") };
            assert!(error.to_string().contains("the port may not speak gRPC"), "{error}");
        }
    });
}

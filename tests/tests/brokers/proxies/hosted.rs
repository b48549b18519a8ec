//! Instances at which Causeway has only an endpoint, a key, and the topics and groups that a customer has created.

use causeway_tests::brokers::{Access, Acl, Cluster, ClusterSettings, Credentials, Version};
use causeway_tests::cloud::vendor::{NAMESPACE, Vendor};
use causeway_tests::cloud::{Ledger, has, lacking, place_stopped, run, wait_messages, wait_synced};
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java::{self, Numbered};
use causeway_tests::link::{READINESS, wait};
use causeway_tests::orders::{expected, held, messages, numbers};
use causeway_tests::scenario::Topic;

/// Creates a user with the rights that the guide names.
fn customer(cloud: &Cluster) -> Access {
    let user = Credentials::new("customer", "customer-secret");
    cloud.admin().create_user(&user);
    let (topic, group): (&[&str], &[&str]) = (&["Pub", "Sub", "Get"], &["Sub", "Get"]);
    let rights = [
        ("Topic:orders", topic),
        ("Topic:trial", topic),
        ("Topic:CAUSEWAY_BUS_shop", topic),
        ("Group:GID_causeway", group),
        ("Group:billing", group),
    ];
    cloud.admin().allow(&user, &rights);
    Access { credentials: Some(user), ..cloud.entrance() }
}

/// A cluster of 4.9.7, and one behind a proxy that has the customer's topics and groups.
fn with_a_proxy() -> Fixture {
    let cloud = ClusterSettings {
        proxied: true,
        acl: Some(Acl::default()),
        ..ClusterSettings::several_masters(Version::V5_5_0)
    };
    let cloud = cloud.property("autoCreateSubscriptionGroup", "false").property("enableCreateSysGroup", "false");
    let fixture = Fixture::with(ClusterSettings::new(Version::V4_9_7), cloud);
    ["orders", "trial"].into_iter().for_each(|topic| fixture.target.admin().create_topic(topic, 3));
    for (broker, group) in [0, 1].into_iter().flat_map(|broker| [(broker, "GID_causeway"), (broker, "billing")]) {
        fixture.target.admin().create_group(broker, group);
    }
    run(&fixture, "instance delete target", true);
    fixture
}

#[test]
fn an_application_moves_to_a_proxy_with_a_customers_rights_and_back() {
    let mut fixture = with_a_proxy();
    let (own, hosted, mut ledger) = (fixture.source.access(), customer(&fixture.target), Ledger::default());
    ledger.consume(&own, (SOURCE, "billing"), Some(70));
    fixture.node.register("cloud", &hosted);

    has(&run(&fixture, "link create dr --from source --to cloud", false), &["cloud lists no topics", "--own-group"]);
    has(&run(&fixture, "migration assess cloud", false), &["cloud lists no topics"]);
    run(&fixture, "instance update cloud --own-group GID_causeway", true);
    assert_eq!(
        lacking(&fixture, "cloud", "trial"),
        ["list", "create", "close", "see_producers", "timers", "transactions"]
    );
    has(&run(&fixture, "bus create shop --instance cloud --dry-run", true), &["CAUSEWAY_BUS_shop does not exist"]);
    let report = run(&fixture, "migration assess source cloud", false);
    has(&report, &["topics of type NORMAL are not named", "billing:orders"]);
    has(&run(&fixture, "instance update cloud --topic ordres", true), &["warning: topic ordres"]);
    run(&fixture, "instance update cloud --forget ordres --topic orders --group billing:orders", true);
    has(&run(&fixture, "instance test cloud", true), &["1 topic and 1 group exist", "can be used"]);
    has(&run(&fixture, "link create dr --from source --to cloud --delayed", false), &["cloud is hosted"]);

    run(&fixture, "link create dr --from source --to cloud", true);
    wait_messages(&fixture.target, SOURCE, 3, 1);
    fixture.node.kill9();
    java::send(&own, SOURCE, &messages(ORDERS..300));
    fixture.node.start_again();
    wait_messages(&fixture.target, SOURCE, 3, 300);
    wait_synced(&fixture, "billing");
    wait(&fixture.node, READINESS, "readiness", |readiness| readiness["verdict"] == "at_risk");
    has(&run(&fixture, "link readiness dr", true), &["topics cannot be closed at cloud"]);
    has(&run(&fixture, "instance update cloud --forget orders", false), &["link dr copies orders"]);
    has(&run(&fixture, "instance update cloud --not-hosted", false), &["its streams would stop"]);
    has(&run(&fixture, "link switchover dr --to cloud --dry-run", true), &["to expire, because cloud is hosted"]);
    run(&fixture, "link switchover dr --to cloud --route-seconds 0", true);
    java::send(&hosted, SOURCE, &messages(300..400));
    ledger.consume(&hosted, (SOURCE, "billing"), None);
    ledger.expect_each_once(400);

    java::send(&hosted, SOURCE, &messages(400..440));
    wait_messages(&fixture.source, SOURCE, 2, 440);
    place_stopped(&fixture, "billing");
    let plan = run(&fixture, "link switchover dr --to source --dry-run", true);
    has(&plan, &["the topics at cloud would stay open", "cloud stays the primary"]);
    run(&fixture, "link switchover dr --to source --route-seconds 3", true);
    // A producer that has not heard of the move.
    java::send(&hosted, SOURCE, &messages(440..450));
    wait_messages(&fixture.source, SOURCE, 2, 450);
    java::send(&own, SOURCE, &messages(450..500));
    ledger.consume(&own, (SOURCE, "billing"), None);
    ledger.expect_each_once(500);
    wait_messages(&fixture.target, SOURCE, 3, 500);
    for (cluster, queues) in [(&fixture.source, 2), (&fixture.target, 3)] {
        assert_eq!(cluster.admin().messages(SOURCE, queues), 500);
    }
    has(&run(&fixture, "migration finish cloud --quiet-seconds 0", true), &["cloud does not show them"]);
    // Its topic is not named.
    fixture.target.admin().create_topic("CAUSEWAY_BUS_shop", 1);
    run(&fixture, "bus create shop --instance cloud", true);
    run(&fixture, "source create trials --bus shop --rocketmq cloud/trial", true);
    let remaining = run(&fixture, "migration finish cloud --quiet-seconds 0", false);
    has(&remaining, &["bus uses topic CAUSEWAY_BUS_shop", "source trials uses topic trial"]);
}

/// Registers the target of a fixture as the instance `cloud`, behind a stand-in with a namespace.
fn behind_vendor(fixture: &Fixture, topics: &[&str]) -> Vendor {
    let vendor = Vendor::start(&fixture.target);
    vendor.rules().groups = ["GID_causeway", "GID_billing"].map(|group| format!("{NAMESPACE}%{group}")).into();
    topics.iter().for_each(|topic| fixture.target.admin().create_topic(&format!("{NAMESPACE}%{topic}"), 2));
    let endpoint = format!("{NAMESPACE}.invalid:8080");
    run(fixture, &format!("network add vpc --map-address {endpoint}={}", vendor.address()), true);
    run(
        fixture,
        &format!("instance add cloud --region cloud --network vpc --name-server {endpoint} --own-group GID_missing"),
        true,
    );
    vendor
}

#[test]
fn a_vendor_with_a_namespace_gets_copies_within_its_quota_or_one_by_one() {
    let fixture = Fixture::new(Version::V5_5_0, Version::V4_9_7);
    let vendor = behind_vendor(&fixture, &["orders", "numbers"]);
    let create =
        |topic: &str| format!("stream create {topic} --from source/{topic} --to cloud/{topic} --start earliest");
    has(&run(&fixture, "instance test cloud --topic orders", false), &["--own-group"]);
    has(&run(&fixture, &create("orders"), false), &["cloud does not have consumer group", "--own-group"]);
    run(&fixture, "bus create shop --instance source", true);
    has(&run(&fixture, "source create sales --bus shop --rocketmq cloud/orders", false), &["--own-group"]);
    run(&fixture, "instance update cloud --own-group GID_causeway", true);
    has(
        &run(&fixture, "stream create other --from source/orders --to cloud/other --dry-run", false),
        &["create it there"],
    );

    fixture.source.admin().create_topic("numbers", 2);
    java::produce_numbered(&fixture.source.access(), "numbers", &Numbered::new(3_000));
    let unknown = vendor.rules().unknown;
    vendor.rules().quota = Some(500);
    run(&fixture, &create("numbers"), true);
    let copies = format!("{NAMESPACE}%numbers");
    wait_messages(&fixture.target, &copies, 2, 3_000);
    let throttled = vendor.rules().throttled;
    assert!(throttled <= 12, "{throttled} sends were throttled");
    assert_eq!(vendor.rules().unknown, unknown, "a stream sends no request of administrators");
    assert_eq!(fixture.target.admin().messages(&copies, 2), 3_000);

    vendor.rules().refuses_batches = true;
    run(&fixture, &create("orders"), true);
    fixture.wait("orders", ORDERS);
    let copies = Topic { cluster: &fixture.target, name: &format!("{NAMESPACE}%orders"), queues: 2 };
    assert_eq!(numbers(&held(copies, fixture.folder.path())), expected(0..ORDERS, |_| true));
    assert!(lacking(&fixture, "cloud", "orders").contains(&"batch_send".to_owned()));
}

#[test]
fn a_group_fails_over_to_a_vendor_with_a_namespace_and_returns() {
    let mut fixture = Fixture::new(Version::V5_5_0, Version::V4_9_7);
    let _vendor = behind_vendor(&fixture, &["orders"]);
    let (own, mut ledger) = (fixture.source.access(), Ledger::default());
    ledger.consume(&own, (SOURCE, "GID_billing"), Some(70));
    run(&fixture, "instance update cloud --own-group GID_causeway --topic orders", true);
    run(&fixture, "link create dr --from source --to cloud", true);
    let [topic, group] = ["orders", "GID_billing"].map(|name| format!("{NAMESPACE}%{name}"));
    wait_messages(&fixture.target, &topic, 2, ORDERS);
    has(&run(&fixture, "link drift dr", true), &["not named", "--group GID_billing"]);
    run(&fixture, "instance update cloud --group GID_billing", true);
    wait_synced(&fixture, "GID_billing");

    fixture.source.brokers[0].stop();
    run(&fixture, "link failover dr --to cloud", true);
    java::send(&fixture.target.access(), &topic, &messages(ORDERS..240));
    ledger.consume(&fixture.target.access(), (&topic, &group), Some(100));
    fixture.source.brokers[0].start();
    wait(&fixture.node, "/v1/links/dr", "the end of the failover", |link| link["operation"].is_null());
    run(&fixture, "link stranded dr --copy", true);
    wait_messages(&fixture.source, SOURCE, 2, 240);
    place_stopped(&fixture, "GID_billing");
    let readiness = run(&fixture, "link readiness dr", true);
    assert!(readiness.contains("cloud lists no groups") && !readiness.contains("GID_causeway"));
    run(&fixture, "link switchover dr --to source --route-seconds 3", true);
    ledger.consume(&own, (SOURCE, "GID_billing"), None);
    ledger.expect_each_once(240);
}

mod soak {
    use std::thread::sleep;
    use std::time::{Duration, Instant};

    use causeway_tests::estate::{Estate, group, topic};

    use super::*;

    #[test]
    fn the_roll_call_needs_only_a_customers_rights() {
        let fixture = with_a_proxy();
        let (own, hosted, mut ledger) = (fixture.source.access(), customer(&fixture.target), Ledger::default());
        fixture.node.register("cloud", &hosted);
        run(&fixture, "instance update cloud --own-group GID_causeway --topic orders --group billing:orders", true);
        run(&fixture, "link create dr --from source --to cloud", true);
        let mut sent = ORDERS;
        let mut work = |access: &Access, seconds| {
            let began = Instant::now();
            while began.elapsed().as_secs() < seconds {
                java::send(access, SOURCE, &messages(sent..sent + 12));
                sent += 12;
                ledger.consume(access, (SOURCE, "billing"), None);
            }
        };
        work(&own, 70);
        run(&fixture, "link switchover dr --to cloud --route-seconds 0", true);
        work(&hosted, 110);
        has(&run(&fixture, "link moves dr --wait", true), &["topics 1 arrived", "groups 1 arrived"]);
    }

    /// Prints the figure of the guide.
    #[test]
    fn an_idle_link_makes_few_requests() {
        let fixture = Fixture::new(Version::V5_5_0, Version::V4_9_7);
        let vendor = behind_vendor(&fixture, &["orders"]);
        Ledger::default().consume(&fixture.source.access(), (SOURCE, "GID_billing"), Some(70));
        run(&fixture, "instance update cloud --own-group GID_causeway --topic orders --group GID_billing", true);
        run(&fixture, "link create dr --from source --to cloud", true);
        wait_synced(&fixture, "GID_billing");
        let [before, after] = [70, 240].map(|seconds| {
            sleep(Duration::from_secs(seconds));
            vendor.rules().codes.values().sum::<usize>()
        });
        let a_day = (after - before) * 360;
        println!("{a_day} requests a day");
        assert!(a_day < 40_000);
    }

    #[test]
    fn a_thousand_topics_move_there_and_back() {
        let fixture = Fixture::new(Version::V5_5_0, Version::V5_5_0);
        let (own, hosted) = (fixture.source.brokers[0].address(), fixture.target.brokers[0].address());
        let mut estate = Estate::create(&own, (1_000, 2), 100);
        Estate::create_empty(&hosted, (1_000, 2));
        let vendor = Vendor::start(&fixture.target);
        fixture.target.admin().create_group(0, "GID_causeway");
        vendor.rules().groups = (0..1_000).map(group).chain(["GID_causeway".to_owned()]).collect();
        let topics = Vec::from_iter((0..1_000).map(topic)).join(",");
        let groups = Vec::from_iter((0..1_000).map(|number| format!("{}:{}", group(number), topic(number)))).join(",");
        let names = format!("--own-group GID_causeway --topic {topics} --group {groups}");
        let began = Instant::now();
        let step = |line: &str| {
            let output = fixture.node.shell(&format!("causeway {line}"), &[]);
            assert!(output.status.success(), "{output:?}");
            println!("{:.0?}: {line:.60}", began.elapsed());
        };
        step(&format!("instance add cloud --region cloud --name-server {} {names}", vendor.address()));
        step("link create dr --from source --to cloud --include 'estate-*'");
        estate.wait_copied(&hosted, 0);
        estate.wait_consumed(&hosted, 0);
        step("link show dr");
        let [before, after] = [70, 120].map(|seconds| {
            sleep(Duration::from_secs(seconds));
            vendor.rules().codes.clone()
        });
        let idle = after.iter().map(|(code, count)| (code, (count - before.get(code).unwrap_or(&0)) * 720));
        println!("requests a day by code: {:?}", Vec::from_iter(idle));
        step("link readiness dr");
        step("link switchover dr --to cloud --route-seconds 0");
        estate.move_to(&hosted);
        let first = estate.sent;
        estate.send(2_000, None);
        estate.wait_copied(&own, first);
        estate.consume_from(first);
        estate.wait_consumed(&own, first);
        step("link readiness dr");
        step("link switchover dr --to source --route-seconds 3");
        step("migration finish cloud --quiet-seconds 0");
    }
}

//! Routes for transactions, retries, order, and each kind of consumer.

use super::*;
use crate::relocation::{HEARTBEAT, WAIT};
use crate::router::consumers::BROADCAST_PATIENCE;

const RETRIES: &str = "%RETRY%billing";

impl World {
    fn switch_and_copy_back(&self) {
        self.switch();
        self.change(|link| link.both_ways_since = Some(Timestamp(1)));
        self.copy_to(9);
    }

    fn consumer(self: &Rc<Self>, group: &'static str) -> Application {
        Application { held: Some([(group, "a")].into()), ..self.connect("JAVA") }
    }
}

#[test]
fn no_queue_is_writable_until_all_masters_are_open() {
    run(async |world| {
        world.second.set(Some(4));
        assert_eq!(world.connect("JAVA").route(TOPIC).await, "a 6, b 4", "an operator closed it");
        world.step(OperationStep::Closing, 0);
        assert_eq!(world.connect("JAVA").route(TOPIC).await, "a 4, b 4");
        world.switch_and_copy_back();
        world.step(OperationStep::Opening, 60);
        let mut client = world.connect("JAVA");
        assert_eq!(client.route(TOPIC).await, "hohhot.a 4, hohhot.b 4, a 0");
        world.change(|link| (link.operation, link.changed_at) = (None, causeway_replication::clock::now()));
        assert_eq!(client.route(TOPIC).await, "hohhot.a 4, hohhot.b 4, a 0", "a name server lags");
        world.second.set(Some(6));
        assert_eq!(client.route(TOPIC).await, "hohhot.a 6, hohhot.b 6, a 0");
    });
}

#[test]
fn old_brokers_and_their_retries_stay_in_routes_while_they_answer() {
    run(async |world| {
        world.switch_and_copy_back();
        let mut client = world.connect("GO");
        assert_eq!(client.body(TOPIC).await["brokerDatas"][1]["brokerAddrs"], json!({ "0": "qingdao:1" }));
        let mut both = async || [client.route(TOPIC).await, client.route(RETRIES).await];
        assert_eq!(both().await, ["hohhot.a 6, a 0", "hohhot.a 6, a 4"]);
        world.change(|link| link.undecided = true);
        assert_eq!(both().await, ["hohhot.a 6, a 0", "hohhot.a 6"]);
        world.change(|link| link.undecided = false);
        world.survey.borrow_mut().answering = ["other".into()].into();
        assert_eq!(both().await, ["hohhot.a 6"; 2]);
    });
}

#[test]
fn routes_keep_their_order_configuration_and_logical_queues() {
    run(async |world| {
        let mut client = world.connect("GO");
        assert_eq!(client.body("ordered").await["orderTopicConf"], "b:2;a:3");
        world.step(OperationStep::Draining, 60);
        assert_eq!(client.body("ordered").await.get("orderTopicConf"), None, "producers would go on");
        world.switch_and_copy_back();
        assert_eq!(client.body("ordered").await["orderTopicConf"], "hohhot.b:2;hohhot.a:3");
        assert_eq!(client.ask(request::GET_ROUTEINFO_BY_TOPIC, "static").await.unwrap().body, "qingdao");
    });
}

#[test]
fn a_broadcasting_consumer_stays_where_its_offsets_hold() {
    run(async |world| {
        world.survey.borrow_mut().broadcasts.insert("caches".to_owned(), [TOPIC.to_owned()].into());
        let mut client = world.consumer("caches");
        assert_eq!(client.route(TOPIC).await, "a 6");
        world.step(OperationStep::Draining, 60);
        assert_eq!(client.route(TOPIC).await, "a 4");
        world.switch_and_copy_back();
        let mut reconnected = world.consumer("caches");
        assert_eq!([client.route(TOPIC).await, reconnected.route(TOPIC).await], ["hohhot.a 2, a 4"; 2]);
        assert_eq!(world.consumer("billing").route(TOPIC).await, "hohhot.a 6, a 0");
        world.survey.borrow_mut().answering.clear();
        assert!(client.route(TOPIC).await.contains("do not answer"));
        sleep(BROADCAST_PATIENCE).await;
        assert_eq!(client.route(TOPIC).await, "hohhot.a 6");
        world.change(|link| link.undecided = true);
        assert_eq!(reconnected.route(TOPIC).await, "hohhot.a 6", "a failover does not wait");
    });
}

#[test]
fn a_consumer_that_assigns_queues_gets_those_of_its_offsets_or_none() {
    run(async |world| {
        world.survey.borrow_mut().assigning.insert("flink".to_owned());
        let of = |group, broker| Application { held: Some([(group, broker)].into()), ..world.connect("JAVA") };
        let mut discovers = of("flink", "");
        assert_eq!(discovers.route(TOPIC).await, "a 6");
        world.step(OperationStep::Draining, 60);
        assert_eq!([discovers.route(TOPIC).await, of("flink", "").route(TOPIC).await], ["a 4"; 2]);
        assert_eq!(of("unknown", "").route(TOPIC).await, "a 0", "it would assign a placeholder");
        world.switch_and_copy_back();
        assert_eq!([discovers.route(TOPIC).await, of("flink", "a").route(TOPIC).await], ["hohhot.a 2, a 4"; 2]);
        assert_eq!(of("flink", "hohhot.a").route(TOPIC).await, "hohhot.a 6, a 0");
        for (home, route) in [("qingdao", "hohhot.a 2, a 4"), ("hohhot", "hohhot.a 6, a 0")] {
            let place = GroupTopic { group: "flink".to_owned(), topic: TOPIC.to_owned() };
            world.change(|link| _ = link.homes.insert(place, name(home)));
            assert_eq!(of("flink", "").route(TOPIC).await, route, "it restarts");
        }
    });
}

#[test]
fn a_consumer_moves_after_the_producers_and_starts_with_translated_offsets() {
    run(async |world| {
        let mut client = world.consumer("billing");
        assert_eq!([client.route(TOPIC).await, client.route(RETRIES).await], ["a 6"; 2]);
        world.switch_and_copy_back();
        assert_eq!(client.route(TOPIC).await, "a 6");
        assert_eq!(client.body(RETRIES).await["brokerDatas"][0]["brokerName"], "hohhot.a");
        sleep(WAIT).await;
        for topic in [RETRIES, TOPIC, RETRIES] {
            assert_eq!(client.body(topic).await["brokerDatas"], json!([]));
        }
        let polled = Instant::now();
        sleep(HEARTBEAT / 2).await;
        assert_eq!(client.route(TOPIC).await, "hohhot.a 6, a 0");
        assert!(polled.elapsed() >= HEARTBEAT);
        assert_eq!((client.notices, world.translated.borrow().len()), (1, 0));
        assert_ne!(client.body(RETRIES).await["brokerDatas"], json!([]));
        assert_eq!(*world.translated.borrow(), ["billing qingdao a 1"]);
    });
}

#[test]
fn a_member_without_queues_waits_with_its_group() {
    run(async |world| {
        let place = GroupTopic { group: "billing".to_owned(), topic: TOPIC.to_owned() };
        world.change(|link| link.homes = [(place, name("qingdao"))].into_iter().collect());
        let mut client = world.connect("JAVA");
        for topic in [TOPIC, "stock", RETRIES] {
            assert_eq!(client.route(topic).await, "a 6");
        }
        world.switch_and_copy_back();
        assert_eq!([client.route(TOPIC).await, client.route("stock").await], ["a 6", "hohhot.a 4, a 0"]);
    });
}

#[test]
fn a_consumer_does_not_wait_for_a_silent_instance_nor_for_ever() {
    run(async |world| {
        let (mut client, mut mute) = (world.consumer("billing"), Application { held: None, ..world.connect("JAVA") });
        for topic in [TOPIC, RETRIES] {
            assert_eq!([client.route(topic).await, mute.route(topic).await], ["a 6"; 2]);
        }
        world.switch_and_copy_back();
        assert!(mute.route(TOPIC).await.contains("in progress"));
        sleep(WAIT).await;
        assert_eq!([client.route(TOPIC).await, mute.route(TOPIC).await], ["a 6", "hohhot.a 4, a 0"]);
        world.survey.borrow_mut().answering.clear();
        assert_eq!(client.route(TOPIC).await, "hohhot.a 4");
    });
}

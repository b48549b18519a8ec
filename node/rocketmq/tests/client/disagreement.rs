//! Name servers that disagree, and brokers that fail at their runtime figures.

use std::time::Duration;

use causeway_rocketmq::stub::{Fault, Stub, StubOptions};
use causeway_rocketmq::wire::code::request::{GET_BROKER_RUNTIME_INFO, GET_ROUTEINFO_BY_TOPIC};
use causeway_rocketmq::wire::code::response::SYSTEM_ERROR;
use causeway_rocketmq::{Client, ClientSettings};

/// Brokers `a` and `b` with two queues of `orders`. Each is a name server that knows only itself.
async fn pair() -> ([Stub; 2], Client) {
    let stubs =
        [Stub::start(StubOptions::default()).await.unwrap(), Stub::start(StubOptions::default()).await.unwrap()];
    for (stub, name) in stubs.iter().zip(["a", "b"]) {
        stub.store().broker = name.to_owned();
        stub.store().create_topic("orders", 2);
    }
    let settings = ClientSettings::new(stubs.iter().map(Stub::address).collect());
    (stubs, Client::new(ClientSettings { request_timeout: Duration::from_secs(1), ..settings }).unwrap())
}

#[tokio::test]
async fn brokers_topics_and_queues_exist_if_any_name_server_lists_them() {
    let ([_first, second], client) = pair().await;
    second.store().create_topic("stock", 1);
    assert_eq!(client.brokers().await.unwrap().len(), 2);
    assert_eq!(client.topics().await.unwrap(), ["orders", "stock"]);
    assert_eq!(client.refresh_route("orders").await.unwrap().readable_queues().len(), 4);
}

#[tokio::test]
async fn the_broker_decides_between_a_stale_route_and_a_new_one() {
    for stale in [0, 1] {
        let (stubs, client) = pair().await;
        let old = stubs[1 - stale].store().own_route("orders").unwrap();
        stubs[stale].store().routes.insert("orders".to_owned(), old);
        stubs[1 - stale].store().create_topic("orders", 5);
        assert_eq!(client.refresh_route("orders").await.unwrap().readable_queues().len(), 5);
    }
}

#[tokio::test]
async fn a_silent_name_server_is_not_waited_for_again_at_once() {
    let ([_first, second], client) = pair().await;
    second.fault(GET_ROUTEINFO_BY_TOPIC, Fault::Silence);
    for _ in 0..3 {
        assert_eq!(client.refresh_route("orders").await.unwrap().brokers.len(), 1);
    }
    assert_eq!(second.requests(GET_ROUTEINFO_BY_TOPIC), 1);
}

#[tokio::test]
async fn the_next_name_server_is_asked_before_a_silent_one_times_out() {
    let (stubs, _) = pair().await;
    stubs[0].fault(GET_ROUTEINFO_BY_TOPIC, Fault::Silence);
    let settings = ClientSettings::new(stubs.iter().map(Stub::address).collect());
    let client = Client::new(ClientSettings { request_timeout: Duration::from_secs(120), ..settings }).unwrap();
    let route = tokio::time::timeout(Duration::from_secs(60), client.refresh_route("orders")).await;
    assert_eq!(route.unwrap().unwrap().brokers.len(), 1);
}

#[tokio::test]
async fn a_broker_that_fails_at_its_runtime_figures_is_alive_and_is_left_alone() {
    for fault in [Fault::Answer(SYSTEM_ERROR, "java.lang.NullPointerException".to_owned()), Fault::Silence] {
        let ([broker, _other], client) = pair().await;
        broker.fault(GET_BROKER_RUNTIME_INFO, fault);
        assert_eq!([client.clock_ahead("a").await, client.clock_ahead("a").await], [Ok(0), Ok(0)]);
        assert_eq!(client.disk_percent("a", Duration::from_secs(5)).await, None);
        assert!(client.answers("a").await);
        assert_eq!(broker.requests(GET_BROKER_RUNTIME_INFO), 1);
    }
}

#[tokio::test]
async fn slow_figures_of_dispatch_are_waited_for() {
    let ([broker, _other], client) = pair().await;
    broker.fault(GET_BROKER_RUNTIME_INFO, Fault::Delay(Duration::from_millis(1_300)));
    assert!(client.dispatched("a").await.unwrap().is_some());
}

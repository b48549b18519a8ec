//! Clients ask over a connection in memory. Both instances are simulated.

mod kinds;
mod uncopied;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use causeway_core::ids::Timestamp;
use causeway_core::link::{GroupTopic, Link, Pattern};
use causeway_core::name::Name;
use causeway_core::operation::{Operation, OperationKind, OperationStep};
use causeway_core::partition::PartitionId;
use causeway_core::state::State;
use causeway_core::topic::QueueId;
use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::{self, Frame};
use causeway_rocketmq::{BrokerInfo, BrokerRoute, Permission, Queue, Route};
use causeway_test_support::replica::{name, queue};
use causeway_test_support::two_streams::{partition_at, with_a_link};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, sleep};

use crate::client::{Assignment, Client, Peer};
use crate::instances::{Failure, Instances};
use crate::relocation::Position;
use crate::router::Router;
use crate::survey::Survey;
use crate::{connection, handover};

const TOPIC: &str = "refunds";

/// Link `dr` from qingdao to hohhot. Each has one broker `a` with all topics.
struct World {
    state: RefCell<State>,
    has_majority: Cell<bool>,
    serves_alone: Cell<bool>,
    /// Permission of the topics by instance; an instance without one is away.
    permissions: RefCell<BTreeMap<&'static str, u32>>,
    is_proxied: Cell<bool>,
    /// End of every queue.
    end: Cell<i64>,
    /// Permission at a second broker `b`.
    second: Cell<Option<u32>>,
    /// Holds for both instances.
    survey: Rc<RefCell<Survey>>,
    translated: RefCell<Vec<String>>,
}

struct Mute;

impl Peer for Mute {
    async fn queues(&mut self, _: &str, _: &str) -> Option<BTreeSet<QueueId>> {
        None
    }

    async fn assignment(&mut self, _: &str, _: &str) -> Option<Assignment> {
        None
    }
}

impl Instances for Rc<World> {
    fn view(&self) -> Arc<State> {
        Arc::new(self.state.borrow().clone())
    }

    fn is_current(&self) -> bool {
        self.has_majority.get()
    }

    fn serves_alone(&self) -> bool {
        self.serves_alone.get()
    }

    async fn route(&self, instance: &Name, topic: &str) -> Result<Arc<Route>, Failure> {
        let permission = Permission(*self.permissions.borrow().get(instance.as_str()).ok_or(Failure::Unavailable)?);
        let elsewhere = if instance.as_str() == "hohhot" { "new" } else { "hohhot_REPLY_TOPIC" };
        if topic == "none" || topic == elsewhere {
            return Err(Failure::TopicMissing);
        }
        if topic == "static" {
            return Err(Failure::Static(instance.to_string().into()));
        }
        let (master, slaves) = (Some(format!("{instance}:1").into()), [(1, format!("{instance}:2").into())].into());
        let broker = BrokerInfo { name: "a".into(), cluster: "c".into(), master, slaves };
        let entry = BrokerRoute { broker, read_queues: 4, write_queues: 3, permission, topic_sys_flag: 0 };
        let second = self.second.get().map(|bits| {
            let broker = BrokerInfo { name: "b".into(), ..entry.broker.clone() };
            BrokerRoute { broker, permission: Permission(bits), ..entry.clone() }
        });
        let order = (topic == "ordered").then(|| "b:2;a:3".to_owned());
        let brokers = [entry].into_iter().chain(second).collect();
        Ok(Arc::new(Route { topic: topic.into(), brokers, is_proxied: self.is_proxied.get(), order }))
    }

    async fn end(&self, _: &Name, _: Queue) -> Result<i64, Failure> {
        Ok(self.end.get())
    }

    fn survey(&self, _: &Name) -> Rc<RefCell<Survey>> {
        Rc::clone(&self.survey)
    }

    async fn translate(&self, Position { from, group, queue, .. }: Position<'_>) -> Result<(), Failure> {
        self.translated.borrow_mut().push(format!("{group} {from} {} {}", queue.broker, queue.queue));
        Ok(())
    }
}

impl World {
    fn change(&self, change: impl FnOnce(&mut Link)) {
        change(self.state.borrow_mut().links.get_mut(&name("dr")).unwrap());
    }

    fn permit(&self, permissions: &[(&'static str, u32)]) {
        *self.permissions.borrow_mut() = permissions.iter().copied().collect();
    }

    fn step(&self, step: OperationStep, route_seconds: u32) {
        let (kind, to, at) = (OperationKind::Switchover, name("hohhot"), Timestamp(1));
        let operation =
            Operation { kind, to, step, began: at, since: at, route_seconds, lost_seconds: None, waits_for: None };
        self.change(|link| link.operation = Some(operation));
    }

    fn switch(&self) {
        self.change(|link| (link.primary, link.operation) = (name("hohhot"), None));
        self.permit(&[("qingdao", 4), ("hohhot", 6)]);
    }

    fn copy_to(&self, offset: i64) {
        let mut state = self.state.borrow_mut();
        let stream = state.streams_of_link(&name("dr")).next().unwrap().id;
        state.partitions.insert(PartitionId { stream, source: queue(0).into() }, partition_at(offset));
    }

    fn connect(self: &Rc<Self>, language: &'static str) -> Application {
        let (socket, served) = tokio::io::duplex(1 << 16);
        let router = Router::new(Rc::clone(self), name("qingdao"));
        let (client, list) = (Client::new(([127, 0, 0, 1], 1).into()), ["n1:9876".to_owned(), "n2:9876".to_owned()]);
        spawn_local(async move { connection::serve(served, client, &router, &list).await });
        Application { socket, language, received: BytesMut::new(), notices: 0, held: Some(BTreeMap::new()) }
    }
}

struct Application {
    socket: DuplexStream,
    language: &'static str,
    received: BytesMut,
    /// Number of requests to rebalance.
    notices: usize,
    /// Broker of the queue that each group reads, or an empty name; `None` if the client answers no question.
    held: Option<BTreeMap<&'static str, &'static str>>,
}

impl Application {
    /// `None` if the connection is closed.
    async fn ask(&mut self, code: i32, topic: &str) -> Option<Frame> {
        let fields = json!({ "topic": topic });
        let header = json!({ "code": code, "language": self.language, "opaque": 7, "flag": 0, "extFields": fields });
        let header = header.to_string();
        let length = u32::try_from(header.len()).unwrap();
        let bytes = [&(length + 4).to_be_bytes(), &length.to_be_bytes(), header.as_bytes()].concat();
        self.socket.write_all(&bytes).await.ok()?;
        loop {
            match frame::split(&mut self.received, 1 << 16).unwrap().map(|bytes| frame::decode(bytes).unwrap()) {
                Some(reply) if reply.is_response() => return Some(reply).filter(|reply| reply.opaque == 7),
                Some(question) if !question.is_one_way() => self.tell(question).await,
                Some(notice) => self.notices += usize::from(notice.code == request::NOTIFY_CONSUMER_IDS_CHANGED),
                None if self.socket.read_buf(&mut self.received).await.ok()? == 0 => return None,
                None => {}
            }
        }
    }

    async fn tell(&mut self, question: Frame) {
        let Some(held) = &self.held else { return };
        let is_status = question.code == connection::CONSUMER_STATUS;
        let (field, table) = if is_status { ("group", "messageQueueTable") } else { ("consumerGroup", "mqTable") };
        let broker = held.get(question.fields.get(field).unwrap());
        let code = i32::from(!is_status && broker.is_none());
        let entry = broker.filter(|broker| !broker.is_empty()).map(|at| json!({ "brokerName": at, "queueId": 1 }));
        let body = format!(r#"{{"{table}":{{{}}}}}"#, entry.map(|key| format!("{key}:5")).unwrap_or_default()).into();
        let (reply, mut bytes) = (Frame { code, flag: frame::FLAG_RESPONSE, body, ..question }, BytesMut::new());
        frame::encode(&reply, frame::Serialization::Json, &mut bytes).unwrap();
        self.socket.write_all(&bytes).await.unwrap();
    }

    async fn body(&mut self, topic: &str) -> Value {
        serde_json::from_slice(&self.ask(request::GET_ROUTEINFO_BY_TOPIC, topic).await.unwrap().body).unwrap()
    }

    /// Brokers with their permissions, or the remark of a refusal.
    async fn route(&mut self, topic: &str) -> String {
        let Some(reply) = self.ask(request::GET_ROUTEINFO_BY_TOPIC, topic).await else { return "closed".to_owned() };
        if reply.code != response::SUCCESS {
            return format!("{}: {}", reply.code, reply.remark.unwrap());
        }
        let body: Value = serde_json::from_slice(&reply.body).unwrap();
        let shown = |entry: &Value| format!("{} {}", entry["brokerName"].as_str().unwrap(), entry["perm"]);
        body["queueDatas"].as_array().unwrap().iter().map(shown).collect::<Vec<_>>().join(", ")
    }

    async fn get(mut self, request: &[u8]) -> String {
        let mut response = String::new();
        for piece in request.chunks(3) {
            let _ = self.socket.write_all(piece).await;
            tokio::task::yield_now().await;
        }
        self.socket.read_to_string(&mut response).await.unwrap();
        response
    }
}

fn run(test: impl AsyncFnOnce(Rc<World>)) {
    let world = World {
        state: RefCell::new(with_a_link()),
        has_majority: Cell::new(true),
        serves_alone: Cell::new(false),
        permissions: RefCell::new([("qingdao", 6), ("hohhot", 4)].into()),
        is_proxied: Cell::new(false),
        end: Cell::new(9),
        second: Cell::new(None),
        survey: Rc::new(Survey { answering: ["a".into()].into(), is_complete: true, ..Survey::default() }.into()),
        translated: RefCell::default(),
    };
    world.copy_to(5);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, test(Rc::new(world)));
}

#[test]
fn brokers_of_the_target_have_other_names() {
    run(async |world| {
        let mut client = world.connect("GO");
        assert_eq!(client.route(TOPIC).await, "a 6");
        world.switch();
        let expected = concat!(
            r#"{"brokerDatas":[{"brokerAddrs":{"0":"hohhot:1","1":"hohhot:2"},"brokerName":"hohhot.a","#,
            r#""cluster":"c"}],"#,
            r#""filterServerTable":{},"queueDatas":[{"brokerName":"hohhot.a","perm":6,"readQueueNums":4,"#,
            r#""topicSysFlag":0,"writeQueueNums":3}]}"#
        );
        let body: Bytes = client.ask(request::GET_ROUTEINFO_BY_TOPIC, TOPIC).await.unwrap().body;
        assert_eq!(serde_json::from_slice::<Value>(&body).unwrap(), serde_json::from_str::<Value>(expected).unwrap());
        assert!(!body.contains(&b' '));
        assert_eq!(client.route("new").await, "a 4", "not copied yet");
        assert!(client.route("none").await.starts_with("17"));
        assert!(client.route("TBW102").await.starts_with("17"), "it would lead producers to a closed instance");
        assert_eq!(client.notices, 0);
        world.is_proxied.set(true);
        assert!(client.route(TOPIC).await.contains("behind proxies"));
    });
}

#[test]
fn a_switchover_takes_all_queues_until_the_target_is_open() {
    run(async |world| {
        let mut client = world.connect("JAVA");
        assert_eq!(client.route(TOPIC).await, "a 6");
        world.step(OperationStep::Closing, 60);
        for _ in 0..3 {
            assert_eq!(client.route(TOPIC).await, "a 0, (switchover) 4");
            sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(client.notices, 1);
        world.step(OperationStep::Opening, 60);
        world.change(|link| link.primary = name("hohhot"));
        let opened = async {
            sleep(Duration::from_secs(1)).await;
            world.switch();
        };
        assert_eq!(tokio::join!(client.route(TOPIC), opened).0, "hohhot.a 6", "the request waits");
    });
}

#[test]
fn consumers_of_cpp_keep_their_queues_during_a_switchover() {
    run(async |world| {
        world.step(OperationStep::Closing, 60);
        assert_eq!(world.connect("CPP").route(TOPIC).await, "a 4");
    });
}

#[test]
fn an_agent_check_names_the_open_instance_or_leaves_the_state_as_it_is() {
    run(async |world| {
        let both = async || {
            world.connect("").get(b"primary dr qingdao\n").await
                + &world.connect("").get(b"primary dr hohhot\r\n").await
        };
        assert_eq!(both().await, "ready\nmaint\n");
        world.step(OperationStep::Draining, 60);
        assert_eq!(both().await, "ready\nmaint\n", "brokers check open transactions meanwhile");
        for (step, seconds) in [(OperationStep::Draining, 0), (OperationStep::Opening, 60)] {
            world.step(step, seconds);
            assert_eq!(both().await, "maint\nmaint\n");
        }
        world.switch();
        assert_eq!(both().await, "maint\nready\n");
        for wrong in [&b"primary dr\n"[..], b"primary other hohhot\n", b"primary dr beijing\n", b"primary \xff x\n"] {
            assert!(world.connect("").get(wrong).await.starts_with("# "));
        }
        world.has_majority.set(false);
        assert_eq!(both().await, "# this node has no majority\n".repeat(2));
    });
}

#[test]
fn a_producer_that_was_not_paused_waits_for_its_copies() {
    for language in ["JAVA", "CPP"] {
        run(async |world| {
            let mut client = world.connect(language);
            assert_eq!(client.route(TOPIC).await, "a 6");
            world.step(OperationStep::Draining, 0);
            assert!(client.route(TOPIC).await.contains("in progress"), "it keeps sending");
            world.switch();
            world.end.set(5);
            assert_eq!(client.route(TOPIC).await, "hohhot.a 4");
            let in_flight = async {
                sleep(Duration::from_millis(150)).await;
                world.end.set(6);
            };
            assert_eq!(tokio::join!(client.route(TOPIC), in_flight).0, "hohhot.a 4");
            world.end.set(20);
            world.copy_to(6);
            assert_eq!(client.route(TOPIC).await, "hohhot.a 6", "later messages are from other producers");
        });
    }
}

#[test]
fn the_wait_for_copies_is_limited_and_a_failover_has_none() {
    run(async |world| {
        let [mut waiting, mut failed_over] = ["JAVA"; 2].map(|language| world.connect(language));
        assert_eq!([waiting.route(TOPIC).await, failed_over.route(TOPIC).await], ["a 6", "a 6"]);
        world.switch();
        let began = Instant::now();
        while waiting.route(TOPIC).await != "hohhot.a 6" {
            assert!(began.elapsed() < handover::TIMEOUT * 2);
        }
        assert!(began.elapsed() >= handover::TIMEOUT);
        world.change(|link| link.undecided = true);
        world.permit(&[("hohhot", 6)]);
        assert_eq!(failed_over.route(TOPIC).await, "hohhot.a 6");
    });
}

#[test]
fn a_node_without_a_majority_answers_only_while_the_standby_is_closed() {
    run(async |world| {
        world.has_majority.set(false);
        assert_eq!(world.connect("JAVA").route(TOPIC).await, "a 6");
        for permissions in [&[("qingdao", 6), ("hohhot", 6)][..], &[("qingdao", 6)]] {
            world.permit(permissions);
            let mut client = world.connect("JAVA");
            assert!(client.route(TOPIC).await.contains("no majority"));
            assert_eq!(client.route(TOPIC).await, "closed");
        }
        world.serves_alone.set(true);
        assert_eq!(world.connect("JAVA").route(TOPIC).await, "a 6", "an operator vouches for it");
        world.permit(&[("qingdao", 6), ("hohhot", 6)]);
        assert!(world.connect("JAVA").route(TOPIC).await.contains("no majority"), "the operator was wrong");
        world.permit(&[("qingdao", 4), ("hohhot", 4)]);
        world.step(OperationStep::Draining, 60);
        assert!(world.connect("JAVA").route(TOPIC).await.contains("no majority"), "it may have been aborted");
    });
}

#[test]
fn a_switchover_that_waits_for_its_standby_pauses_nobody() {
    run(async |world| {
        world.step(OperationStep::Closing, 60);
        world.change(|link| link.operation.as_mut().unwrap().waits_for = Some("the disk is full".to_owned()));
        assert_eq!(world.connect("JAVA").route(TOPIC).await, "a 6");
    });
}

#[test]
fn a_group_without_synced_offsets_stays() {
    run(async |world| {
        world.change(|link| link.spec.groups.exclude.push(Pattern::new("audit").unwrap()));
        world.switch();
        for (retries, expected) in [("%RETRY%billing", "hohhot.a 6"), ("%RETRY%audit", "a 4")] {
            let mut client = world.connect("JAVA");
            assert_eq!([client.route(retries).await, client.route(TOPIC).await], [expected; 2]);
        }
    });
}

#[test]
fn clients_are_reported_with_their_groups_up_to_a_limit() {
    run(async |world| {
        world.change(|link| link.spec.groups.exclude.push(Pattern::new("audit").unwrap()));
        let router = Router::new(world, name("qingdao"));
        let ask = async |port, topic: &str| {
            router.answer(&mut Client::new(([127, 0, 0, 1], port).into()), &mut Mute, topic).await
        };
        for (port, topic) in (1..).zip([TOPIC, "%RETRY%\x1b", "%RETRY%audit", "%RETRY%billing", TOPIC]) {
            ask(port, topic).await;
        }
        let report = router.roster.report(&router.source);
        let clients: Vec<_> = report.clients.iter().map(|client| json!([client.groups, client.stays])).collect();
        assert_eq!(
            json!(clients),
            json!([[[], false], [[], true], [["audit"], true], [["billing"], false], [[], false]])
        );
        assert!(!report.has_more);
        for port in 0..2_000 {
            ask(port, &format!("%RETRY%group{port}")).await;
        }
        assert!(router.roster.report(&router.source).has_more);
    });
}

#[test]
fn clients_follow_a_second_link_from_the_new_primary() {
    run(async |world| {
        world.switch();
        let mut next = world.state.borrow().links[&name("dr")].clone();
        (next.spec.name, next.spec.source, next.spec.target) = (name("next"), name("hohhot"), name("shanghai"));
        (next.id.0, next.primary, next.both_ways_since) = (999, name("shanghai"), Some(Timestamp(1)));
        next.extensions.pending.insert(TOPIC.to_owned(), ());
        world.state.borrow_mut().links.insert(name("next"), next);
        world.permit(&[("qingdao", 4), ("hohhot", 4), ("shanghai", 6)]);
        let route = world.connect("GO").route(TOPIC).await;
        assert!(route.starts_with("shanghai.a 6"), "{route}");
    });
}

#[test]
fn each_link_moves_its_own_topics_and_the_retries_of_their_groups() {
    run(async |world| {
        let mut other = world.state.borrow().links[&name("dr")].clone();
        let home = |group: &str| (GroupTopic { group: group.to_owned(), topic: TOPIC.to_owned() }, name("qingdao"));
        (other.spec.name, other.spec.topics.include) = (name("later"), vec![Pattern::new("stock").unwrap()]);
        other.homes = [home("both"), home("depot")].into_iter().collect();
        world.state.borrow_mut().links.insert(name("later"), other);
        world.change(|link| {
            link.spec.topics.exclude.push(Pattern::new("stock").unwrap());
            link.spec.mapping.renamed.insert("renamed".to_owned(), "other".to_owned());
            link.homes = [home("both"), home("billing")].into_iter().collect();
        });
        world.switch();
        let mut client = world.connect("GO");
        for (topic, expected) in [
            (TOPIC, "hohhot.a 6"),
            ("stock", "a 4"),
            ("renamed", "a 4"),
            ("%RETRY%billing", "hohhot.a 6"),
            ("%RETRY%depot", "a 4"),
            ("%RETRY%both", "hohhot.a 6, a 4"),
        ] {
            assert_eq!(client.route(topic).await, expected, "{topic}");
        }
        world.state.borrow_mut().links.remove(&name("dr"));
        assert!(client.route(TOPIC).await.contains("no link selects"), "it is not sent back");
    });
}

#[test]
fn the_list_is_served_over_http_and_other_requests_are_refused() {
    run(async |world| {
        let listed = world.connect("").get(b"GET /rocketmq/nsaddr-unit?nofix=1 HTTP/1.1\r\nHost: n1\r\n\r\n").await;
        assert!(listed.starts_with("HTTP/1.1 200") && listed.ends_with("16\r\n\r\nn1:9876;n2:9876\n"), "{listed}");
        assert!(world.connect("").get(b"GET /metrics HTTP/1.0\r\n\r\n").await.starts_with("HTTP/1.1 404"));
        assert!(world.connect("").get(b"GET \0\r\n\r\n").await.starts_with("HTTP/1.1 400"));
        let began = Instant::now();
        for unreadable in
            [&b"POST / HTTP/1.1\r\n\r\n"[..], b"\0\0\0\x05\0\0\0\x01x", &[&b"GET /"[..], &[b'a'; 9_000]].concat()]
        {
            assert_eq!(world.connect("").get(unreadable).await, "");
        }
        assert_eq!(began.elapsed(), Duration::ZERO);
        assert_eq!(world.connect("").get(b"\0\0").await, "", "an idle connection is closed");
        let reply = world.connect("JAVA").ask(request::DELETE_TOPIC_IN_NAMESRV, TOPIC).await.unwrap();
        assert_eq!(reply.code, response::REQUEST_CODE_NOT_SUPPORTED);
    });
}

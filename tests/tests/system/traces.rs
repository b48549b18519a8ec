//! Traces and metrics in a collector that parses them with OpenTelemetry's own messages.

use std::path::Path;
use std::time::Duration;

use causeway_tests::brokers::tls::TlsFiles;
use causeway_tests::brokers::{Access, Cluster, ClusterSettings, Version};
use causeway_tests::collector::{Collector, Span};
use causeway_tests::java::{self, Outgoing};
use causeway_tests::members::Members;
use causeway_tests::orders::held;
use causeway_tests::scenario::Topic;
use causeway_tests::scenario::node::{NewStream, Node, NodeSettings, instance};
use causeway_tests::traced;
use serde_json::{Value, json};

const MESSAGES: usize = 8;
const QUEUES: u32 = 2;
const STATUS_TIMEOUT: Duration = Duration::from_secs(60);

fn tracing(endpoint: &str) -> NodeSettings {
    let mut settings = NodeSettings::default().text("otlp.endpoint", endpoint);
    settings.keys.insert("otlp.traces".to_owned(), "true".to_owned());
    settings
}

fn stream<'a>(source: &'a str, target: &'a str) -> NewStream<'a> {
    let (source, target) = (("source", source), ("target", target));
    NewStream { name: "orders", source, target, exact_born_timestamps: false }
}

/// Service, instance, name and kind of a span.
fn step(span: &Span) -> [&str; 4] {
    [&span.service, span.instance.as_deref().unwrap_or_default(), &span.name, &span.kind]
}

/// A span and its descendants, each the child of the one before.
fn chain<'a>(spans: &'a [Span], first: &'a Span) -> Vec<&'a Span> {
    let mut steps = vec![first];
    while let Some(next) = spans.iter().find(|span| {
        let last = steps[steps.len() - 1];
        (&span.trace, &span.parent) == (&last.trace, &last.span)
    }) {
        steps.push(next);
    }
    steps
}

/// Traces of all messages of the shop, when each has so many spans.
fn whole_traces(collector: &Collector, steps: usize) -> Vec<Vec<Span>> {
    collector.wait_spans("whole traces", |spans| {
        let produced = spans.iter().filter(|span| span.service == "shop");
        let traces: Vec<Vec<Span>> = produced.map(|span| chain(spans, span).into_iter().cloned().collect()).collect();
        (traces.len() == MESSAGES && traces.iter().all(|trace| trace.len() >= steps)).then_some(traces)
    })
}

/// A producer and a consumer with OpenTelemetry's Java SDK, and between them two nodes in two regions.
#[test]
fn a_message_is_one_trace_from_its_producer_to_the_consumer_of_its_copy() {
    let folder = tempfile::tempdir().unwrap();
    let collector = Collector::start(folder.path());
    let [source, target] = ["source", "target"]
        .map(|name| Cluster::start(ClusterSettings { name: name.to_owned(), ..ClusterSettings::new(Version::V5_5_0) }));
    source.admin().create_topic("orders", QUEUES);
    let members = Members::found(&folder.path().join("nodes"), &["target", "source"], &tracing(&collector.endpoint()));
    members.any().register("source", &source.access());
    members.any().register("target", &target.access());
    members.any().create_stream(&stream("orders", "copies"));
    let are_relayed = |list: &Value| {
        let partitions = list["items"].as_array().map(Vec::as_slice).unwrap_or_default();
        let is_relayed = |partition: &Value| partition["figures"]["read_path"] == "relay";
        partitions.len() == usize::try_from(QUEUES).unwrap() && partitions.iter().all(is_relayed)
    };
    members.any().wait_for("/v1/streams/orders/partitions", "relayed partitions", STATUS_TIMEOUT, are_relayed);
    traced::produce(&source.access(), "orders", MESSAGES, &collector);
    traced::consume(&target.access(), "copies", MESSAGES, &collector);

    let expected = [
        ["shop", "", "send orders", "PRODUCER"],
        ["causeway", "node-2", "receive orders", "CLIENT"],
        ["causeway", "node-2", "relay orders", "INTERNAL"],
        ["causeway", "node-1", "process orders", "CONSUMER"],
        ["causeway", "node-1", "send copies", "PRODUCER"],
        ["billing", "", "process copies", "CONSUMER"],
    ];
    for steps in whole_traces(&collector, expected.len()) {
        assert_eq!(steps.iter().map(step).collect::<Vec<_>>(), expected);
        assert!(steps.iter().all(|span| !span.failed && span.nanoseconds >= 0), "{steps:#?}");
        let sent = &steps[4].attributes;
        assert_eq!(
            (&sent["messaging.system"], &sent["messaging.operation.type"]),
            (&"rocketmq".into(), &"send".into())
        );
        assert_eq!(
            (&sent["messaging.destination.name"], &sent["causeway.stream"]),
            (&"copies".into(), &"orders".into())
        );
        assert!(sent["messaging.message.id"].is_string() && sent["causeway.target_offset"].is_u64(), "{sent:#?}");
    }
}

/// From and to the gRPC port of a proxy, which has a separate field for the trace context.
#[test]
fn traces_continue_through_grpc_ports() {
    let folder = tempfile::tempdir().unwrap();
    let collector = Collector::start(folder.path());
    let cluster = Cluster::start(ClusterSettings { proxied: true, ..ClusterSettings::new(Version::V5_5_0) });
    for topic in ["orders", "copies"] {
        cluster.admin().create_topic(topic, QUEUES);
    }
    cluster.admin().create_group(0, "copier");
    let node = Node::start(&folder.path().join("node"), &tracing(&collector.endpoint()));
    let access = Access { name_servers: vec![cluster.proxy.as_ref().unwrap().grpc_address()], ..cluster.access() };
    for name in ["source", "target"] {
        let mut body = instance(name, &access);
        body["rocketmq"]["protocol"] = json!("grpc");
        node.post("/v1/instances", &body);
    }
    let stream = json!({
        "name": "orders",
        "source": { "instance": "source", "topic": "orders", "consumer_group": "copier" },
        "target": { "instance": "target", "topic": "copies" },
        "run": { "guarantee": "at_least_once" },
    });
    node.post("/v1/streams", &stream);
    traced::produce(&cluster.access(), "orders", MESSAGES, &collector);
    traced::consume(&cluster.access(), "copies", MESSAGES, &collector);
    let expected = ["send orders", "receive orders", "process orders", "send copies", "process copies"];
    for steps in whole_traces(&collector, expected.len()) {
        assert_eq!(steps.iter().map(|step| step.name.as_str()).collect::<Vec<_>>(), expected);
    }

    let producer = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    java::send(&cluster.access(), "orders", &[message(0, "TRACE_CONTEXT", producer)]);
    let sent = collector.wait_spans("the send of one more", |spans| {
        spans.iter().find(|span| span.name == "send copies" && producer.contains(&span.trace)).cloned()
    });
    let copies = held(Topic { cluster: &cluster, name: "copies", queues: QUEUES }, folder.path());
    let carried = format!("00-{}-{}-01", sent.trace, sent.span);
    let is_its_copy = |name: &str| copies.iter().any(|copy| copy.properties.get(name) == Some(&carried));
    assert!(["traceparent", "TRACE_CONTEXT"].into_iter().all(is_its_copy), "{carried}: {copies:#?}");
}

/// A message of an application, with this property.
fn message(number: usize, name: &str, context: &str) -> Outgoing {
    let number = number.to_string();
    let properties = [(name, context), ("number", number.as_str())];
    let properties = properties.into_iter().filter(|(_, value)| !value.is_empty());
    let properties = properties.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Outgoing { body: b"order".to_vec(), properties, ..Outgoing::default() }
}

fn log(node: &Node) -> String {
    std::fs::read_to_string(node.log()).unwrap()
}

#[test]
fn metrics_and_traces_arrive_over_tls_and_untraced_copies_are_unchanged() {
    let folder = tempfile::tempdir().unwrap();
    let tls = TlsFiles::create(&folder.path().join("tls"));
    let cluster = Cluster::start(ClusterSettings::new(Version::V5_5_0));
    cluster.admin().create_topic("orders", 1);
    let context = |last: &str| format!("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-{last}");
    let (recorded, unrecorded) = (context("01"), context("00"));
    let sent = [("traceparent", &recorded), ("traceparent", &unrecorded), ("TRACE_CONTEXT", &recorded)];
    let mut messages: Vec<Outgoing> =
        sent.iter().enumerate().map(|(number, (name, context))| message(number, name, context)).collect();
    messages.push(message(3, "traceparent", ""));
    java::send(&cluster.access(), "orders", &messages);

    let start = |name: &str, endpoint: &str| {
        let mut settings = tracing(endpoint).key("otlp.metrics_interval_ms", 1_000);
        settings = settings.text("otlp.certificate_authority_file", &tls.authority.display().to_string());
        settings = settings.text("otlp.credential", "env:OTLP_CREDENTIAL");
        settings.environment.push(("OTLP_CREDENTIAL".to_owned(), "Bearer hunter2".to_owned()));
        let node = Node::start(&folder.path().join(name), &settings);
        node.register("source", &cluster.access());
        node.register("target", &cluster.access());
        node.create_stream(&stream("orders", name));
        node.wait_through("orders", 4);
        node
    };
    let collector = Collector::start_secured(folder.path(), &tls, "Bearer hunter2");
    let node = start("exported", &collector.endpoint());
    let copied = collector.wait_points("the stream's counter", |points| {
        let mut written = points.iter().filter(|point| point.metric == "causeway_stream_written_messages_total");
        written.next_back().filter(|point| point.value >= 4.0).cloned()
    });
    assert_eq!((copied.kind.as_str(), copied.unit.as_str(), copied.value), ("sum", "{messages}", 4.0));
    assert_eq!((copied.attributes["stream"].as_str(), copied.attributes["node"].as_str()), ("orders", "node-1"));
    collector.wait_points("a histogram", |points| points.iter().any(|point| point.kind == "histogram").then_some(()));
    let sends = collector.wait_spans("two traces", |spans| {
        let sends: Vec<Span> = spans.iter().filter(|span| span.name == "send exported").cloned().collect();
        (sends.len() == 2).then_some(sends)
    });
    judge_copies(&cluster, folder.path(), &sends, &recorded, &unrecorded);
    assert!(!log(&node).contains("hunter2"));
    drop(node);

    let gone = collector.endpoint();
    drop(collector);
    let node = start("lost", &gone);
    node.wait_for("/metrics", "failures that are counted", STATUS_TIMEOUT, |text| {
        let text = text.as_str().unwrap_or_default();
        text.lines().any(|line| line.starts_with("causeway_otlp_failures_total{") && !line.ends_with(" 0"))
    });
    let log = log(&node);
    let logged = ["metrics", "spans"].map(|signal| log.matches(&format!("collector does not accept {signal}")).count());
    assert!(logged.iter().all(|times| *times <= 1) && logged.contains(&1), "{log}");
}

/// Each copy of a traced message has the span that sent it, and the other copies are unchanged.
fn judge_copies(cluster: &Cluster, folder: &Path, sends: &[Span], recorded: &str, unrecorded: &str) {
    let copies = held(Topic { cluster, name: "exported", queues: 1 }, folder);
    let property = |number: usize, name: &str| copies[number].properties.get(name).map(String::as_str);
    let carried = |span: &Span| format!("00-{}-{}-01", span.trace, span.span);
    let carried: Vec<String> = sends.iter().map(carried).collect();
    let original = |name: &str| format!("{name}={recorded};");
    for (number, name, step) in [(0, "traceparent", &carried[0]), (2, "TRACE_CONTEXT", &carried[1])] {
        assert_eq!(property(number, "traceparent"), Some(step.as_str()));
        assert_eq!(property(number, name), Some(step.as_str()));
        let remembered = property(number, "CAUSEWAY_ORIGINAL").unwrap_or_default();
        assert!(remembered.contains(&original(name)), "{remembered}");
    }
    assert_eq!((property(1, "traceparent"), property(3, "traceparent")), (Some(unrecorded), None));
    for untraced in [1, 3] {
        assert!(!property(untraced, "CAUSEWAY_ORIGINAL").unwrap_or_default().contains("traceparent"));
    }
}

//! Metrics of a link, the alerts on them and the queries of the dashboards, with three nodes and Prometheus.

use std::fs;
use std::path::Path;

use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::collector::Collector;
use causeway_tests::link::{READINESS, check, wait};
use causeway_tests::members::{self, Members, succeeded};
use causeway_tests::orders::{QUEUES, messages};
use causeway_tests::ports::Ports;
use causeway_tests::prometheus::{Prometheus, deployed, test_rules};
use causeway_tests::scenario::node::NodeSettings;
use causeway_tests::{java, python};
use serde_json::{Value, json};

const DASHBOARDS: [&str; 4] = ["buses.json", "links.json", "nodes.json", "streams.json"];

fn dashboard(folder: &Path, file: &str) -> Value {
    serde_json::from_str(&fs::read_to_string(folder.join(file)).unwrap()).unwrap()
}

#[test]
fn alerts_fire_when_they_should_and_not_before() {
    test_rules(&deployed("check/alerts.yml"));
}

#[test]
fn the_dashboards_are_those_that_grafanas_sdk_builds() {
    let built = tempfile::tempdir().unwrap();
    let packages = fs::read_to_string(deployed("grafana/requirements.txt")).unwrap();
    python::run_with(&packages, deployed("grafana/build.py").to_str().unwrap(), &[built.path().to_str().unwrap()]);
    assert_eq!(fs::read_dir(built.path()).unwrap().count(), DASHBOARDS.len());
    for file in DASHBOARDS {
        let is_current = dashboard(built.path(), file) == dashboard(&deployed("grafana/dashboards"), file);
        assert!(is_current, "{file} is outdated: run deploy/grafana/build.py");
    }
}

/// Requires data for every variable and panel, with variables filled in as Grafana does: for all values, and for one.
fn query_dashboards(prometheus: &Prometheus) {
    for file in DASHBOARDS {
        let dashboard = dashboard(&deployed("grafana/dashboards"), file);
        let panels = dashboard["panels"].as_array().unwrap();
        let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap());
        let targets: Vec<&Value> = targets.collect();
        assert!(targets.len() >= panels.len() && panels.len() > 5, "{file}");
        let variables = dashboard["templating"]["list"].as_array().unwrap();
        let variable = variables.iter().find(|variable| variable["type"] == "query").unwrap();
        let asked = variable["query"].as_str().unwrap().strip_prefix("label_values(").unwrap();
        let (series, label) = asked.strip_suffix(')').unwrap().split_once(", ").unwrap();
        let first = prometheus.wait(series).remove(0)["metric"][label].clone();
        for value in [&variable["allValue"], &first].map(|value| value.as_str().unwrap()) {
            for target in &targets {
                let query = target["expr"].as_str().unwrap().replace("$__rate_interval", "1m");
                let found = prometheus.wait(&query.replace(&format!("${}", variable["name"].as_str().unwrap()), value));
                let legend = target["legendFormat"].as_str().unwrap_or_default();
                for label in legend.split("{{").skip(1).filter_map(|rest| rest.split("}}").next()) {
                    assert!(found[0]["metric"][label].is_string(), "{query} has no label {label}: {}", found[0]);
                }
            }
        }
    }
}

/// Waits until the condition of an alert holds. The test of the rules checks for how long it has to.
fn wait_alert(prometheus: &Prometheus, name: &str, labels: &str) {
    prometheus.wait(&format!("ALERTS{{alertname='CausewayLink{name}',link='dr',{labels}}}"));
}

#[test]
fn one_node_reports_a_link_and_alerts_follow_its_state() {
    let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let collector = Collector::start(folder.path());
    let settings = NodeSettings::default().text("otlp.endpoint", &collector.endpoint());
    let settings = settings.key("otlp.metrics_interval_ms", 5_000);
    let mut nodes = Members::found(&folder.path().join("nodes"), &["first", "second", "third"], &settings);
    let address = format!("127.0.0.1:{}", ports.at(0));
    let prometheus = Prometheus::start(folder.path(), &address, &[0, 1, 2].map(|place| nodes.node(place)));
    let source = Cluster::start(ClusterSettings::new(Version::V5_5_0));
    let mut target =
        Cluster::start(ClusterSettings { name: "target".to_owned(), ..ClusterSettings::new(Version::V5_5_0) });
    source.admin().create_topic("orders", QUEUES);
    java::send(&source.access(), "orders", &messages(0..100));
    java::consume(&source.access(), "orders", "billing", "number", Some(70));
    nodes.wait_whole();
    nodes.node(0).register("source", &source.access());
    nodes.node(0).register("target", &target.access());
    // For the dashboard of buses. It never sends.
    let yearly = json!({ "schedule": { "cron": "0 0 0 29 2 *" } });
    let unused = json!({ "type": "rocketmq", "parameters": { "instance": "target", "topic": "unused" } });
    nodes.node(0).post("/v1/event-streams", &json!({ "name": "leap", "source": yearly, "target": unused }));
    let run = |nodes: &Members, line: &str| succeeded(&nodes.node(0).command(&line.split(' ').collect::<Vec<_>>()));
    // Each node compares settings every few minutes, and on request.
    let compare = |nodes: &Members, is_equal: bool| {
        for node in [0, 1, 2].map(|place| nodes.node(place)) {
            let is_found =
                |drift: &Value| drift["differences"].as_array().is_some_and(|all| all.is_empty() == is_equal);
            wait(node, "/v1/links/dr/drift", "a comparison of settings", is_found);
        }
    };

    run(&nodes, "link create dr --from source --to target --rpo-seconds 3600");
    wait(nodes.node(0), READINESS, "the offsets of the group", |found| {
        let is_synced =
            check(found, "consumers")["message"].as_str().is_some_and(|text| text.starts_with("1 consumer"));
        is_synced && ["consumers", "objective"].iter().all(|subject| check(found, subject)["verdict"] == "ready")
    });
    compare(&nodes, true);
    // A changed link is checked at once.
    run(&nodes, "link update dr --rto-seconds 600");
    for query in [
        "count(causeway_link_reporting) == 3 and sum(causeway_link_reporting) == 1",
        "sum(causeway_link_rpo_objective_seconds) == 3600 and sum(causeway_link_rto_objective_seconds) == 600",
        "sum(causeway_link_lag_messages) == 0 and sum(causeway_link_drift_settings) == 0",
        "sum(causeway_link_groups) == 1 and sum(causeway_link_unsynced_groups) == 0",
        "causeway_link_check{check='objective',verdict='ready'} == 1",
        "causeway_link_group_repeated_messages{group='billing'}",
    ] {
        prometheus.wait(query);
    }
    query_dashboards(&prometheus);
    collector.wait_points("the RTO", |points| {
        points.iter().find(|point| point.metric == "causeway_link_rto_seconds").map(|point| {
            assert_eq!((point.unit.as_str(), point.attributes["link"].as_str()), ("s", "dr"));
        })
    });
    wait_alert(&prometheus, "AtRisk", "check='rehearsal'");
    prometheus.wait("absent(ALERTS{alertname=~'CausewayLink.*',alertname!='CausewayLinkAtRisk'})");

    source.admin().put_group(0, &json!({ "groupName": "billing", "retryMaxTimes": 3 }));
    compare(&nodes, false);
    wait_alert(&prometheus, "Drift", "");

    // A paused link still knows what it would lose. A standby that is away has no RTO.
    run(&nodes, "link pause dr");
    prometheus.wait("causeway_link_streams{state='paused'} == 1");
    java::send(&source.access(), "orders", &messages(100..110));
    target.brokers[0].kill9();
    run(&nodes, "link update dr --rpo-seconds 1");
    prometheus.wait("sum(causeway_link_lag_messages) == 10");
    wait_alert(&prometheus, "RecoveryPointMissed", "");
    wait_alert(&prometheus, "NotReady", "check='standby'");
    prometheus.wait("causeway_link_readiness{verdict='not_ready'} == 1 unless on (link) causeway_link_rto_seconds");

    // The next leader reports, until it loses its majority.
    let first = nodes.wait_leader();
    nodes.kill9(first);
    let second = nodes.wait_leader();
    prometheus.wait(&format!("count(causeway_link_readiness{{node!='{}'}}) == 3", members::name(first)));
    prometheus.wait("sum(causeway_link_lag_messages) == 10 and sum(causeway_link_reporting) == 1");
    nodes.kill9(nodes.running().into_iter().find(|place| *place != second).unwrap());
    prometheus.wait("count({__name__=~'causeway_link_.*'}) == 1 and sum(causeway_link_reporting) == 0");
    wait_alert(&prometheus, "NotMeasured", "");
    assert_eq!(prometheus.failing_rules(), [""; 0]);
}

use std::time::Duration;

use causeway_api::link::GroupView;
use causeway_api::node_figures::LeaseState;
use causeway_api::readiness::{Check, Readiness};
use causeway_core::ids::Epoch;
use causeway_core::run_state::RunState;
use causeway_core::stream::DesiredState;
use causeway_runtime::telemetry::exposition::Page;
use causeway_test_support::two_streams::{NOW, name, with_a_link};

use super::*;
use crate::settings::Scope;

/// Result of a check that found one warning.
pub(crate) fn measured(link: &Link, began: Instant) -> Measurement {
    let check = Check {
        subject: "rehearsal".to_owned(),
        verdict: Verdict::AtRisk,
        message: String::new(),
        advice: None,
        kind: None,
        cause: None,
    };
    let readiness = Readiness {
        findings: Vec::new(),
        loss: Default::default(),
        link: link.spec.name.clone(),
        at: NOW,
        primary: link.primary.clone(),
        standby: link.standby().clone(),
        verdict: Verdict::AtRisk,
        rpo_seconds: None,
        lag_messages: None,
        rto_seconds: Some(1.5),
        checks: vec![check],
        uncovered: Vec::new(),
    };
    Measurement { version: link.version, began, took: Duration::ZERO, readiness, groups: None }
}

struct Scene {
    board: StatusBoard,
    links: LinkBoard,
    monitor: LinkMonitor,
    view: State,
    node: NodeFigures,
    now: Timestamp,
}

impl Scene {
    /// The leader of a cluster whose link has the streams `dr.refunds`, without a partition, and `orders`.
    fn new() -> Self {
        let mut view = with_a_link();
        view.streams.get_mut(&name("orders")).unwrap().link = view.streams[&name("dr.refunds")].link.clone();
        let node = NodeFigures { leads: true, lease: LeaseState::Held, ..NodeFigures::default() };
        Self {
            board: StatusBoard::default(),
            links: LinkBoard::default(),
            monitor: LinkMonitor::default(),
            view,
            node,
            now: NOW,
        }
    }

    fn link(&self) -> &Link {
        &self.view.links[&name("dr")]
    }

    /// Series without the common beginning of their names, and without the labels `node` and `link`.
    fn series(&self) -> Vec<String> {
        let mut page = Page::new("n");
        let (everywhere, links, monitor) = (&self.board, &self.links, &self.monitor);
        collect(&mut page, &Sources { view: &self.view, node: &self.node, everywhere, links, monitor, now: self.now });
        let short = |line: &str| line.replace("node=\"n\",link=\"dr\"", "").replace("{,", "{").replace("{}", "");
        page.render().lines().filter_map(|line| line.strip_prefix("causeway_link_")).map(short).collect()
    }

    fn value(&self, series: &str) -> Option<f64> {
        self.series().iter().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    fn note_groups(&self, groups: &[Option<u64>], missing: &[&str]) {
        let group = |(place, repeated_messages): (usize, &Option<u64>)| GroupView {
            skipped_messages: None,
            name: format!("g{place}"),
            home: None,
            queues: 1,
            repeated_messages: *repeated_messages,
            why: None,
            held_back: None,
        };
        let items = groups.iter().enumerate().map(group).collect();
        let groups = Some(GroupList {
            items,
            next: None,
            deleted: Vec::new(),
            missing: missing.iter().map(ToString::to_string).collect(),
        });
        let measurement = Measurement { groups, ..measured(self.link(), Instant::now()) };
        self.monitor.note(self.link().id, measurement);
    }
}

#[test]
fn only_a_leader_with_a_lease_reports() {
    let mut scene = Scene::new();
    scene.note_groups(&[], &[]);
    for (series, value) in [
        ("reporting", 1.0),
        ("rto_seconds", 1.5),
        ("readiness{verdict=\"at_risk\"}", 1.0),
        ("readiness{verdict=\"ready\"}", 0.0),
        ("check{check=\"rehearsal\",verdict=\"at_risk\"}", 1.0),
        ("info{primary=\"qingdao\",standby=\"hohhot\"}", 1.0),
    ] {
        assert_eq!(scene.value(series), Some(value), "{series}");
    }
    for (leads, lease) in [(false, LeaseState::Held), (true, LeaseState::None)] {
        (scene.node.leads, scene.node.lease) = (leads, lease);
        assert_eq!(scene.series(), ["reporting 0"]);
    }
}

#[test]
fn nothing_unknown_is_reported() {
    let all = Scene::new().series();
    let known = ["reporting ", "info{", "stream_info{", "streams{", "undecided "];
    assert!(all.iter().all(|line| known.iter().any(|name| line.starts_with(name))), "{all:?}");
}

#[test]
fn the_loss_counts_paused_streams_and_is_known_only_with_every_queue() {
    let mut scene = Scene::new();
    let orders = scene.view.streams[&name("orders")].id;
    let ids: Vec<_> = scene.view.partitions_of(orders).map(|(id, _)| id.clone()).collect();
    let loss = |scene: &Scene| (scene.value("rpo_seconds"), scene.value("lag_messages"));
    let undiscovered = scene.view.streams.remove(&name("dr.refunds")).unwrap();
    for id in &ids {
        assert_eq!(loss(&scene), (None, None), "the owner of a queue does not report");
        let gauge = scene.board.partition(id, Epoch(1), NOW);
        gauge.set_condition(RunState::Running, None, None, NOW);
        gauge.set_source(3, 8);
        gauge.set_durable(3, Some(NOW.0 - 2000));
        gauge.set_caught_up(Timestamp(NOW.0 - 2000));
    }
    let known = (Some(2.0), Some(5.0 * number(ids.len())));
    assert_eq!(loss(&scene), known);
    scene.view.streams.get_mut(&name("orders")).unwrap().desired = DesiredState::Paused;
    assert_eq!(loss(&scene), known);
    scene.view.streams.insert(name("dr.refunds"), undiscovered);
    assert_eq!(loss(&scene), (None, None), "the queues of a topic are not known");
}

#[test]
fn groups_that_are_furthest_behind_are_named_and_a_sum_needs_all() {
    let scene = Scene::new();
    let totals = || ["groups", "unsynced_groups", "repeated_messages"].map(|series| scene.value(series));
    let of = |group: &str| scene.value(&format!("group_repeated_messages{{group=\"{group}\"}}"));
    scene.note_groups(&(0..30).map(Some).collect::<Vec<_>>(), &[]);
    assert_eq!(totals(), [Some(30.0), Some(0.0), Some(435.0)]);
    assert_eq!([of("g29"), of("g10"), of("g9")], [Some(29.0), Some(10.0), None]);
    scene.note_groups(&[Some(4), None], &[]);
    assert_eq!((totals(), of("g0"), of("g1")), ([Some(2.0), Some(1.0), None], Some(4.0), None));
    scene.note_groups(&[Some(4)], &["broker b does not answer"]);
    assert_eq!(totals(), [None; 3]);
}

#[test]
fn an_old_comparison_of_settings_is_not_reported() {
    let mut scene = Scene::new();
    scene.links.note_drift(scene.link().id, std::iter::empty(), Scope::Settings, NOW);
    assert_eq!(scene.value("drift_settings"), Some(0.0));
    scene.now = Timestamp(NOW.0 + DRIFT_MAXIMUM_AGE);
    assert_eq!(scene.value("drift_settings"), None);
}

//! Compares scrapes with a golden text.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use causeway_api::node_figures::{LeaseState, NodeFigures, NodeLiveness, RelayFigures, TaskFigures};
use causeway_core::command::{CURRENT_VERSION, Command, Envelope, NewPartition};
use causeway_core::delivery::ParkedRecord;
use causeway_core::fault::Fault;
use causeway_core::ids::{Epoch, NodeId, StreamId};
use causeway_core::node::{NodeSpec, ProcessId};
use causeway_core::partition::PartitionId;
use causeway_core::run_state::Condition;
use causeway_core::topic::QueueId;

use crate::status::node::LeaderKnowledge;
use crate::telemetry::changes::Counted;
use crate::telemetry::exposition::Page;
use crate::telemetry::names::Kind;
use crate::telemetry::rates::tests::{apply, name, view as one_stream};
use crate::telemetry::scrape::*;

const STREAM: StreamId = StreamId(3);

fn queue(queue: u32) -> QueueId {
    QueueId { broker: "broker-a".to_owned(), queue }
}

/// State with the stream `orders` and three owned queues, the last one faulted.
fn view() -> State {
    let mut state = one_stream();
    let new = (0..3).map(|number| NewPartition { source: queue(number), target: queue(number) }).collect();
    apply(&mut state, 4, Command::AddPartitions { stream: STREAM, partitions: new });
    for number in 0..3 {
        let partition = PartitionId { stream: STREAM, source: queue(number).into() };
        let assign = Command::Assign { partition, node: NodeId(1), epoch: Epoch(1) };
        apply(&mut state, 5, assign);
    }
    let partition = PartitionId { stream: STREAM, source: queue(2).into() };
    let fault = Fault::SourceGap { from: 10, to: 20 };
    let envelope = Envelope {
        version: CURRENT_VERSION,
        request: 0,
        at: Timestamp(500),
        command: Command::RaiseFault { partition, epoch: Epoch(1), fault },
    };
    state.apply(6, &envelope);
    with_nodes(state)
}

/// Adds two nodes.
fn with_nodes(mut state: State) -> State {
    for (number, text) in [(1, "node-1"), (2, "node-2")] {
        let spec = NodeSpec { name: name(text), region: name("hohhot"), address: None, supports: CURRENT_VERSION };
        let mut alone = State::default();
        apply(&mut alone, 1, Command::StartNode { node: NodeId(number), spec, process: ProcessId(1) });
        state.nodes.append(&mut alone.nodes);
    }
    state
}

/// Membership of node 1: it leads, and node 2 is down.
struct Part {
    figures: NodeFigures,
    known: BTreeMap<NodeId, LeaderKnowledge>,
    connected: BTreeMap<NodeId, bool>,
}

impl Default for Part {
    fn default() -> Self {
        let of = |liveness, behind_entries| LeaderKnowledge {
            liveness: Some(liveness),
            behind_entries: Some(behind_entries),
        };
        let relay = RelayFigures { served_streams: 3, raw_bytes: 5_000, sent_bytes: 1_700, ..RelayFigures::default() };
        let failing = TaskFigures { restarts: 2, ..TaskFigures::default() };
        let figures = NodeFigures {
            leads: true,
            lease: LeaseState::Held,
            lease_seconds: Some(2.25),
            lease_losses: 1,
            relay,
            certificate_expires_at: Some(Timestamp(86_460_000)),
            authorities_expire_at: Some(Timestamp(59_000)),
            tasks: BTreeMap::from([("discovery".to_owned(), failing)]),
            ..NodeFigures::default()
        };
        Self {
            figures,
            known: BTreeMap::from([(NodeId(1), of(NodeLiveness::Up, 0)), (NodeId(2), of(NodeLiveness::Down, 17))]),
            connected: BTreeMap::from([(NodeId(2), false)]),
        }
    }
}

impl Part {
    fn member(&self) -> Membership<'_> {
        let Self { figures, known, connected } = self;
        let counted = Counted { takeovers: 4, moves_in: 5, member_changes: 1, dropped_messages: 6 };
        Membership { me: NodeId(1), figures, known, connected, counted }
    }
}

fn render(sources: &Sources<'_>, options: ScrapeOptions) -> String {
    let mut page = Page::new("node-1");
    collect(&mut page, sources, options);
    page.render()
}

fn scrape(queues: bool) -> String {
    let (view, board, history) = (view(), StatusBoard::default(), RateHistory::new());
    for number in 0..2 {
        let id = PartitionId { stream: STREAM, source: queue(number).into() };
        let gauge = board.partition(&id, Epoch(1), Timestamp(0));
        gauge.set_condition(RunState::Running, None, None, Timestamp(0));
        gauge.written_messages.store(70, Ordering::Relaxed);
        gauge.in_flight_bytes.store(512, Ordering::Relaxed);
        gauge.set_source(100, 100);
        gauge.set_durable(if number == 0 { 100 } else { 88 }, Some(58_500));
        gauge.set_caught_up(Timestamp(57_000));
    }
    history.sample(&view, &board, Timestamp(59_000));
    history.sample(&view, &board, Timestamp(60_000));
    let raft = RaftStatus { term: 4, applied: 1_204, committed: 1_206, dropped_messages: 2, ..RaftStatus::default() };
    let part = Part::default();
    let sources = Sources {
        requests: &[],
        view: &view,
        board: &board,
        everywhere: &board,
        history: &history,
        networks: &[],
        raft: Some(&raft),
        member: Some(part.member()),
        now: Timestamp(60_000),
    };
    // Ignores values that depend on the machine, and error codes without errors, so that a new code changes no expected
    // text.
    let steady = |line: &&str| {
        let idle_code = line.starts_with("causeway_errors_total{") && line.ends_with(" 0");
        !idle_code && !line.contains("causeway_process_") && !line.contains("causeway_build_info")
    };
    render(&sources, ScrapeOptions { queues }).lines().filter(steady).map(|line| format!("{line}\n")).collect()
}

/// Splits the text into metrics, each with its help, type and series. Their order does not matter.
fn metrics(text: &str) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut metrics = BTreeMap::new();
    for metric in text.split("# HELP ").skip(1) {
        let (name, _) = metric.split_once(' ').unwrap();
        assert_eq!(metrics.insert(name, metric.lines().collect()), None, "{name} is there twice");
    }
    metrics
}

#[test]
fn golden_scrape() {
    assert_eq!(metrics(&scrape(false)), metrics(include_str!("testdata/scrape.golden")));
}

#[test]
fn golden_scrape_by_queue() {
    assert_eq!(metrics(&scrape(true)), metrics(include_str!("testdata/scrape_queues.golden")));
}

#[test]
fn every_series_has_the_labels_of_its_metric() {
    let text = scrape(false);
    let metrics = metrics(&text);
    for metric in names::ALL.iter().filter(|metric| metric.kind != Kind::Histogram) {
        let lines = metrics.get(metric.name).into_iter().flatten();
        for line in lines.filter(|line| line.starts_with(&format!("{}{{", metric.name))) {
            let labels = line.split(['{', ',']).filter_map(|part| Some(part.split_once("=\"")?.0));
            assert_eq!(labels.collect::<Vec<_>>(), [&["node"], metric.labels].concat(), "{line}");
        }
    }
}

/// Node 1 runs queue 2, node 2 leads and runs queue 1, and queue 0 has no owner.
#[test]
fn a_partition_counts_where_its_owner_is_and_a_stream_has_one_state_everywhere() {
    let (mut view, history, part) = (view(), RateHistory::new(), Part::default());
    for (number, owner) in [(0, None), (1, Some(NodeId(2))), (2, Some(NodeId(1)))] {
        let partition = view.partitions.get_mut(&PartitionId { stream: STREAM, source: queue(number).into() }).unwrap();
        (partition.owner, partition.fault) = (owner, None);
    }
    let boards = [1, 2].map(|_| Arc::new(StatusBoard::default()));
    let tell = |board: usize, number, epoch, state| {
        let id = PartitionId { stream: STREAM, source: queue(number).into() };
        boards[board].partition(&id, Epoch(epoch), Timestamp(0)).set_condition(state, None, None, Timestamp(0));
    };
    tell(0, 2, 1, RunState::Running);
    tell(1, 1, 1, RunState::Blocked);
    // Node 1 ran this queue before.
    tell(1, 2, 0, RunState::Faulted);
    let counts = |me: usize| {
        let (own, other) = (&boards[me], &boards[1 - me]);
        let everywhere = own.overview();
        everywhere.heard(NodeId(if me == 0 { 2 } else { 1 }), other.partitions());
        let figures = NodeFigures { leads: me == 1, ..part.figures.clone() };
        let number = NodeId(if me == 0 { 1 } else { 2 });
        let member = Some(Membership { me: number, figures: &figures, ..part.member() });
        let (raft, now) = (None, Timestamp(0));
        let sources = Sources {
            requests: &[],
            view: &view,
            board: own,
            everywhere: &everywhere,
            history: &history,
            networks: &[],
            raft,
            member,
            now,
        };
        let text = render(&sources, ScrapeOptions::default());
        let states = |metric: &str| -> Vec<String> {
            let lines = text.lines().filter(|line| line.starts_with(metric) && !line.ends_with(" 0"));
            lines.map(|line| line.split("state=\"").nth(1).unwrap().replace("\"}", "")).collect()
        };
        (states("causeway_partition_state{"), states("causeway_stream_state{"))
    };
    assert_eq!(counts(0), (vec!["running 1".to_owned()], vec!["blocked 1".to_owned()]));
    let at_the_leader = vec!["ready 1".to_owned(), "blocked 1".to_owned()];
    assert_eq!(counts(1), (at_the_leader, vec!["blocked 1".to_owned()]), "what has no owner counts at the leader");
}

/// Node 1 owns the faulted queue 2, and node 2 leads.
#[test]
fn a_sum_over_nodes_counts_rewinds_parked_messages_and_faults_once() {
    let (mut view, part) = (view(), Part::default());
    let faulted = PartitionId { stream: STREAM, source: queue(2).into() };
    let partition = view.partitions.get_mut(&faulted).unwrap();
    partition.rewinds = 3;
    partition.parked.push(ParkedRecord { offset: 7, reason: "too large".to_owned(), at: Timestamp(600) });
    let sum = |metric: &str| -> u64 {
        let value = |me: u64| -> u64 {
            let (board, history) = (StatusBoard::of(NodeId(me)), RateHistory::new());
            history.sample(&view, &board, Timestamp(1_000));
            let figures = NodeFigures { leads: me == 2, ..part.figures.clone() };
            let member = Some(Membership { me: NodeId(me), figures: &figures, ..part.member() });
            let (everywhere, history, networks, raft, now) = (&board, &history, &[][..], None, Timestamp(1_000));
            let sources =
                Sources { requests: &[], view: &view, board: &board, everywhere, history, networks, raft, member, now };
            let text = render(&sources, ScrapeOptions::default());
            let line = text.lines().find(|line| line.starts_with(&format!("{metric}{{")) && !line.ends_with(" 0"));
            line.map_or(0, |line| line.rsplit(' ').next().unwrap().parse().unwrap())
        };
        value(1) + value(2)
    };
    let metrics = [names::REWINDS, names::STREAM_PARKED, names::SOURCE_GAPS, names::ERRORS];
    assert_eq!(metrics.map(|metric| sum(metric.name)), [3, 1, 1, 1]);
}

#[test]
fn an_empty_node_answers_what_it_knows() {
    let (view, board, history) = (State::default(), StatusBoard::default(), RateHistory::new());
    let tally = Tally { sending: Duration::from_millis(1_500), given_up: 2, ..Tally::default() };
    let sources = Sources {
        requests: &[],
        view: &view,
        board: &board,
        everywhere: &board,
        history: &history,
        networks: &[(name("vpc-1"), tally)],
        raft: None,
        member: None,
        now: Timestamp(0),
    };
    let text = render(&sources, ScrapeOptions::default());
    assert!(text.contains("causeway_build_info{node=\"node-1\",version=\""), "{text}");
    assert!(!text.contains("causeway_raft_term"), "{text}");
    for line in [
        "causeway_network_wait_seconds_total{node=\"node-1\",network=\"vpc-1\",limit=\"sent_bytes\"} 1.5",
        "causeway_network_refused_connections_total{node=\"node-1\",network=\"vpc-1\"} 2",
    ] {
        assert!(text.lines().any(|found| found == line), "{line}\n{text}");
    }
    for code in ErrorCode::ALL {
        assert!(text.contains(&format!("code=\"{code}\"}} 0\n")), "{code} is not counted from the start");
    }
}

const ALERTS: &str = include_str!("../../../../deploy/alerts.yml");

#[test]
fn every_alert_has_a_runbook() {
    let runbooks = include_str!("../../../../docs/guides/runbooks.md");
    let alerts: Vec<&str> = ALERTS.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    let reported: Vec<&str> = runbooks.lines().filter_map(|line| line.strip_prefix("## ")).collect();
    assert_eq!(reported, alerts);
}

/// Series selected by an expression: names of Causeway's metrics, each with the requested label values.
fn selected(expression: &str) -> Vec<(&str, Vec<&str>)> {
    let part = |(at, _): (usize, &str)| {
        let rest = expression.get(at..)?;
        let end = rest.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')?;
        let (name, rest) = rest.split_at(end);
        let matchers = rest.strip_prefix('{').and_then(|rest| rest.split('}').next()).unwrap_or_default();
        Some((name, matchers.split(',').filter(|one| one.contains("=\"") && !one.contains("!=")).collect()))
    };
    expression.match_indices("causeway_").filter_map(part).collect()
}

/// Measured values are missing until they are known. Counters and states exist from the start.
#[test]
fn every_series_that_an_alert_counts_is_there_from_the_start() {
    let (view, board, history) = (one_stream(), StatusBoard::default(), RateHistory::new());
    let (raft, part) = (RaftStatus::default(), Part::default());
    let view = with_nodes(view);
    let now = Timestamp(0);
    let (raft, member) = (Some(&raft), Some(part.member()));
    let (everywhere, networks) = (&board, &[][..]);
    let (view, board, history) = (&view, &board, &history);
    let sources = Sources { requests: &[], view, board, everywhere, history, networks, raft, member, now };
    let text = render(&sources, ScrapeOptions::default());
    let series: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    // Those of buses are added by their own crate, and tested in `tests/tests/buses`.
    let measured = [
        names::STREAM_RPO_SECONDS.name,
        names::STREAM_LAG_MESSAGES.name,
        names::STREAM_OPEN_DEAD_LETTERS.name,
        names::BUS_EVENTS.name,
        names::BUS_STATE.name,
        names::BUS_LAG.name,
        names::BUS_OPEN_DEAD_LETTERS.name,
        // The node adds it: `tests/tests/system/buses/company.rs`.
        names::BACKUP_TIMESTAMP.name,
        // The node adds it: `tests/life/src/life/churn.rs`.
        names::DATA_DIRECTORY.name,
    ];
    let expressions = ALERTS.lines().filter_map(|line| line.trim().strip_prefix("expr: "));
    // Those of links too: `tests/tests/links/monitoring.rs`.
    let is_counted = |name: &str| !measured.contains(&name) && !name.starts_with("causeway_link_");
    let asked: Vec<_> = expressions.flat_map(selected).filter(|(name, _)| is_counted(name)).collect();
    assert!(asked.len() > 10, "{asked:?}");
    for (name, matchers) in asked {
        let fits =
            |line: &&str| line.split(['{', ' ']).next() == Some(name) && matchers.iter().all(|one| line.contains(one));
        assert!(series.iter().any(fits), "{name} with {matchers:?}\n{text}");
    }
}

#[test]
fn a_stream_that_is_blocked_without_a_partition_shows_it() {
    let (view, board, history) = (one_stream(), StatusBoard::default(), RateHistory::new());
    let (since, code) = (Timestamp(0), Some(ErrorCode::TopicMissing));
    board.set_stream(STREAM, Some(Condition { state: RunState::Blocked, since, why: None, code }));
    history.sample(&view, &board, Timestamp(1_000));
    let sources = Sources {
        requests: &[],
        view: &view,
        board: &board,
        everywhere: &board,
        history: &history,
        networks: &[],
        raft: None,
        member: None,
        now: since,
    };
    let text = render(&sources, ScrapeOptions::default());
    let orders = "node=\"node-1\",stream=\"orders\",source=\"qingdao\",target=\"hohhot\"";
    for line in [
        format!("causeway_stream_state{{{orders},state=\"blocked\"}} 1"),
        format!("causeway_stream_state{{{orders},state=\"ready\"}} 0"),
        format!("causeway_partition_state{{{orders},state=\"blocked\"}} 0"),
        "causeway_errors_total{node=\"node-1\",class=\"instance\",code=\"CWY-0303\"} 1".to_owned(),
    ] {
        assert!(text.lines().any(|found| found == line), "{line}\n{text}");
    }
}

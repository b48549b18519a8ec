//! `causeway-soak follow`: three nodes, six applications, three moves.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use serde_json::Value;

use super::account::cost;
use super::application::{Application, Kind};
use super::balancer::Balancer;
use super::journal::Journal;
use super::regions::{self, Move, Moved, Regions, TIMEOUT, name_server, wait_followed};
use crate::members::{Members, succeeded};
use crate::ports::Ports;
use crate::scenario::markdown::{Table, grouped};
use crate::soak::links::fixture::{Progress, now};

/// Time of undisturbed work before a move and after it.
const STEADY: Duration = Duration::from_secs(15);

/// Messages that the last requests of gRPC consumers may pop at the instance that they left. It delivers them again
/// when the group returns.
const LEFT_BEHIND: usize = 16;

#[derive(Debug, Clone, Args)]
pub(in crate::soak) struct Options {
    /// Clients; all without it
    #[arg(value_enum)]
    clients: Vec<Kind>,
    /// The --route-seconds of each switchover before the failover
    #[arg(long, value_delimiter = ',', default_value = "60,0")]
    route_seconds: Vec<u32>,
    /// Least time between two moves; the guide asks for 150 with gRPC clients
    #[arg(long, default_value_t = 150, value_name = "N")]
    stay_seconds: u64,
}

/// Prints the report. Exit code 1 when a promise is broken.
pub(in crate::soak) fn run(options: &Options, progress: Progress<'_>) -> ExitCode {
    let kinds = if options.clients.is_empty() { Kind::value_variants() } else { &options.clients };
    let folder = tempfile::Builder::new().prefix("causeway-follow-soak-").tempdir().unwrap().keep();
    progress(&format!("starting nodes and brokers; logs and journals are in {}", folder.display()));
    let ports = Ports::reserve();
    let list: Vec<String> = (0..3).map(|place| format!("127.0.0.1:{}", ports.at(place))).collect();
    let mut members = Members::found_each(&folder, &["local"; 3], |place, _| name_server(&list[place], &list));
    let mut regions = Regions::start(members.node(2), kinds);
    let balancer = kinds.contains(&Kind::Grpc).then(|| Balancer::start(regions.start_proxies(), &list, &folder));
    let address = |kind| balancer.as_ref().filter(|_| kind == Kind::Grpc).map_or(list[2].clone(), Balancer::endpoint);
    let mut applications: Vec<_> =
        kinds.iter().map(|kind| Application::start(*kind, &address(*kind), &folder)).collect();
    applications.iter_mut().for_each(|application| regions.wait_ready(application));
    let (mut moves, mut stay_until) = (Vec::new(), Instant::now());
    for how in options.route_seconds.iter().map(|seconds| Move::Switchover(*seconds)).chain([Move::Failover]) {
        progress("waiting until the link syncs the offsets of all groups to the standby");
        let is_there = |group: &&Value| {
            let is_synced = group["home"] == regions::name(regions.primary) && group["why"].is_null();
            is_synced && kinds.iter().any(|kind| group["name"] == kind.name())
        };
        members.node(2).wait_for("/v1/links/dr/groups", "all groups to be at the primary", TIMEOUT, |groups| {
            groups["items"].as_array().is_some_and(|groups| groups.iter().filter(is_there).count() == kinds.len())
        });
        progress("all groups are synced");
        sleep(stay_until.saturating_duration_since(Instant::now()).max(STEADY));
        let groups = members.node(2).get("/v1/links/dr/groups");
        let listed = succeeded(&members.node(2).command(&["link", "groups", "dr"]));
        progress(&format!("{how:?}, with these groups:\n{listed}"));
        if how == Move::Failover {
            members.kill9(0);
            members.wait_leader();
        }
        let moved = regions.make(members.node(2), how);
        stay_until = Instant::now() + Duration::from_secs(options.stay_seconds);
        applications.iter_mut().for_each(|application| wait_followed(application, &moved));
        sleep(STEADY);
        let journals: Vec<_> =
            applications.iter().map(|application| (application.kind, application.journal())).collect();
        moves.push(judge(&moved, &journals, &groups));
        println!("{}", moves.last().unwrap().0);
    }
    progress("starting the lost brokers");
    regions.recover(members.node(2));
    let mut broken: Vec<String> = moves.into_iter().flat_map(|(_, broken)| broken).collect();
    let mut table = Table::new(&["client", "acknowledged", "never delivered", "delivered from wrong offsets"]);
    for application in &mut applications {
        let (title, journal) = (application.kind.title(), application.finish());
        let (missing, foreign) = (journal.missing(), journal.foreign());
        let acknowledged = journal.sends.iter().filter(|send| send.site.is_some()).count();
        table.row(&[title.to_owned(), grouped(acknowledged), grouped(missing.len()), grouped(foreign)]);
        broken
            .extend((!missing.is_empty() || foreign > 0).then(|| format!("{title} lacks {missing:?}, or got others")));
    }
    println!("### All moves\n\n{}", table.text());
    broken.iter().for_each(|broken| progress(&format!("BROKEN: {broken}")));
    if !broken.is_empty() {
        return ExitCode::FAILURE;
    }
    drop((applications, balancer, members));
    std::fs::remove_dir_all(folder).unwrap();
    progress("every promise was kept");
    ExitCode::SUCCESS
}

/// The report of a move, and its broken promises. `groups` is the link's list of groups before it.
fn judge(moved: &Moved, journals: &[(Kind, Journal)], groups: &Value) -> (String, Vec<String>) {
    let seconds = |milliseconds: i64| format!("{}.{} s", milliseconds / 1000, milliseconds % 1000 / 100);
    let mut text = match moved.how {
        Move::Default => "### Switchover".to_owned(),
        Move::Switchover(seconds) => format!("### Switchover with `--route-seconds {seconds}`"),
        Move::Failover | Move::Silence => "### Failover".to_owned(),
    };
    let mut table = Table::new(&[
        "client",
        "producer moved after",
        "its longest pause",
        "failed sends",
        "consumers moved after",
        "their longest pause",
        "repeated",
        "announced",
    ]);
    let mut broken = Vec::new();
    for (kind, journal) in journals {
        let (title, cost) = (kind.title(), cost(journal, moved, now()));
        let [producer, pause, consumers, silence] =
            [cost.producer, cost.pause, cost.consumers, cost.silence].map(seconds);
        let group =
            groups["items"].as_array().and_then(|groups| groups.iter().find(|group| group["name"] == kind.name()));
        let announced = group.and_then(|group| group["repeated_messages"].as_u64()).expect("the link knows the group");
        table.row(&[
            title.to_owned(),
            producer,
            pause,
            grouped(cost.failed),
            consumers,
            silence,
            grouped(cost.repeated),
            grouped(announced),
        ]);
        // The balancer also closes a connection between a delivery and its acknowledgement, and Python reads the old
        // instance until it moves.
        let is_exact = matches!(moved.how, Move::Switchover(60..)) && !matches!(kind, Kind::Grpc | Kind::Python);
        let allowed = usize::try_from(announced).unwrap() + if *kind == Kind::Grpc { LEFT_BEHIND } else { 0 };
        if cost.unexpected.len() > allowed || is_exact && cost.across > 0 {
            broken.push(format!("{title} got more again than predicted in {moved:?}: {cost:?}"));
        }
    }
    write!(text, "\n\nThe command took {}.\n\n{}", seconds(moved.opened - moved.began), table.text()).unwrap();
    (text, broken)
}

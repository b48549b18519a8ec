//! `causeway-soak ledger`: three nodes; a switchover and back; then a region falls silent, fails over, and returns.

use std::process::ExitCode;

use clap::Args;

use super::book::TOPICS;
use super::plan::announced;
use super::{Ledger, Settings, regions};
use crate::members::Members;
use crate::ports::Ports;
use crate::soak::follow::regions::{Move, name_server};
use crate::soak::links::fixture::{Progress, now};

#[derive(Debug, Clone, Args)]
pub(in crate::soak) struct Options {
    /// Use the client of 4.9.7 in place of 5.5.1
    #[arg(long)]
    old_client: bool,
    /// The --route-seconds of both switchovers
    #[arg(long, value_name = "N")]
    route_seconds: Option<u32>,
    /// Time for which transactions stay open; brokers forget a producer after 120 s without a heartbeat
    #[arg(long, default_value_t = 160, value_name = "N")]
    open_seconds: u32,
}

/// Prints the report. Panics when a promise is broken.
pub(in crate::soak) fn run(options: &Options, progress: Progress<'_>) -> ExitCode {
    let folder = tempfile::Builder::new().prefix("causeway-ledger-soak-").tempdir().unwrap().keep();
    progress(&format!("starting nodes and brokers; logs and the ledger are in {}", folder.display()));
    let ports = Ports::reserve();
    let list: Vec<String> = (0..3).map(|place| format!("127.0.0.1:{}", ports.at(place))).collect();
    let mut members =
        Members::found_each(&folder, &["source", "third", "target"], |place, _| name_server(&list[place], &list));
    let mut regions = regions(members.node(2));
    let settings = Settings { is_old: options.old_client, open_seconds: options.open_seconds };
    let mut ledger = Ledger::start(&list, &folder, settings);
    for _ in 0..2 {
        Ledger::wait_listed(members.node(2));
        ledger.switch_over(
            &mut regions,
            members.node(2),
            options.route_seconds.map_or(Move::Default, Move::Switchover),
        );
    }
    progress("the primary and its node fall silent");
    // The others cannot follow a failover.
    let all = std::mem::replace(&mut ledger.groups, TOPICS.to_vec());
    let lost = now();
    regions.silence();
    members.pause(0);
    members.wait_leader();
    let (plan, planned) = (regions.plan(members.node(2), Move::Silence), now());
    println!("### Plan of the failover\n\n{plan:#}\n");
    let moved = regions.make(members.node(2), Move::Silence);
    ledger.wait_followed(&regions, &moved);
    ledger.expect_as_planned(&plan, &(lost..now()), moved.began - lost);
    // The plan says that transactions, timers and retries wait for the region.
    ledger.groups = vec!["plain", "ordered"];
    ledger.wait_consumed(&(0..planned - announced(&plan, "/lost_seconds")));
    ledger.groups = TOPICS.to_vec();
    progress("it returns");
    members.resume(0);
    regions.recover(members.node(2));
    ledger.finish();
    ledger.groups = all;
    let book = ledger.book();
    println!("### Failover from a silent region, and its return\n\n{}", ledger.report(&(lost..now())));
    let (late, recalled) = (book.out_of_order().len(), book.void("timed").len());
    println!("Out of order: {late}. Delivered although recalled: {recalled}.");
    assert_eq!(book.void("transactional"), [0; 0], "rolled back, and delivered");
    drop((ledger, members));
    std::fs::remove_dir_all(folder).unwrap();
    progress("every promise was kept");
    ExitCode::SUCCESS
}

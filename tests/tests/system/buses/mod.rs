//! Event buses on real servers: the guides as they are written, each type of target, the clients of EventBridge, and
//! delivery under faults. Targets deliver only to servers that these tests start and put on the allow-list.

mod cloud_events;
mod company;
mod contract;
mod dead_letters;
mod pipelines;
mod real_servers;
mod rights;
mod sdks;
mod terraform;
mod web_targets;

use causeway_tests::shop::Shop;
use causeway_tests::soak::events::{EventsPlan, run};
use causeway_tests::steps;

#[test]
fn the_guides_work_with_real_servers() {
    steps::run(
        &mut Shop::start(),
        &[
            ("first bus", real_servers::first_bus),
            ("PostgreSQL", real_servers::postgresql),
            ("MariaDB", real_servers::mariadb),
            ("Redis", real_servers::redis),
            ("RabbitMQ", real_servers::rabbitmq),
            ("Kafka", real_servers::kafka),
            ("RocketMQ and another bus", real_servers::rocketmq),
            ("HTTP", web_targets::http),
            ("API destination", web_targets::destination),
            ("chat groups", web_targets::robots),
            ("Elasticsearch", web_targets::elasticsearch),
            ("S3", web_targets::s3),
            ("secrets", Shop::shows_no_secret),
        ],
    );
}

#[test]
fn the_clients_of_eventbridge_work() {
    steps::run(
        &mut Shop::start(),
        &[
            ("Python SDKs", sdks::python),
            ("Terraform", terraform::apply_plan_destroy),
            ("progress", terraform::progress),
            ("spellings", terraform::spellings),
            ("access control", rights::access_control),
        ],
    );
}

#[test]
fn events_stay_unchanged_and_failures_can_be_worked_off() {
    steps::run(
        &mut Shop::start(),
        &[
            ("an SDK of CloudEvents", cloud_events::sdk),
            ("odd events", cloud_events::odd_events),
            ("webhooks", cloud_events::webhooks),
            ("one refused event", dead_letters::skip),
            ("dead letters", dead_letters::resend),
            ("a switchover", dead_letters::switchover),
            ("proxy and client certificate", company::outgoing),
            ("idle connections", company::idle_connections),
            ("files", company::files),
            ("pruning", company::pruning),
        ],
    );
}

/// The short form of `causeway-soak events`.
#[test]
fn no_event_is_lost_while_nodes_and_targets_are_killed() {
    let report = run(&EventsPlan::short(), &mut |step| println!("{step}"));
    assert_eq!(report.failures(), [""; 0], "{}", report.markdown(""));
}

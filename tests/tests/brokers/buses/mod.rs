//! Event buses on real brokers: the ways onto a bus, retries and dead letters.

mod delivery;
mod engine;
mod sources;

use causeway_tests::brokers::{ClusterSettings, Version};
use causeway_tests::shop::Shop;
use causeway_tests::steps;

#[test]
fn events_come_in_and_are_delivered_as_promised() {
    steps::run(
        // A broker without timers deletes no topic.
        &mut Shop::on(ClusterSettings { timers: true, ..ClusterSettings::new(Version::V5_5_0) }),
        &[
            ("CloudEvents", sources::cloud_events),
            ("RocketMQ", sources::rocketmq),
            ("webhook and schedule", sources::webhook_and_schedule),
            ("a topic that is created again", engine::created_again),
            ("large messages", engine::large_messages),
            ("durability", engine::durability),
            ("event streams", engine::event_streams),
            ("100 targets", engine::read_once),
            ("chained streams", engine::chained_streams),
            ("relay", engine::through_the_relay),
            ("retries and dead letters", delivery::retries_then_a_dead_letter),
            ("stop and decide", delivery::stop_and_decide),
            ("disable and replay", delivery::disable_and_replay),
            ("allow-list", delivery::allow_list),
            ("outage", delivery::outage_of_the_broker),
            ("files", delivery::files),
            ("restore", delivery::restore),
        ],
    );
}

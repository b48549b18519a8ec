//! Counts the bytes that cross between two regions.

use std::thread::sleep;
use std::time::Duration;

use causeway_tests::measure::bodies::Content;
use causeway_tests::regions::traffic::Traffic;
use causeway_tests::regions::{ONE_NODE, PRIMARY, Regions, STANDBY, THREE_NODES};
use causeway_tests::scenario::node::NodeSettings;

/// More queues than a relay collects large batches for. Their table of offsets has 25 kB.
const TOPICS: u64 = 80;

struct Estate {
    regions: Regions,
    traffic: Traffic,
    links: u64,
    /// Addresses of the brokers of the present primary and standby.
    brokers: [String; 2],
}

impl Estate {
    fn start(nodes: &[&'static str], links: u64) -> Self {
        let regions = Regions::start(nodes, &NodeSettings::default());
        regions.wire.set_one_way(Duration::from_millis(30));
        let brokers = [&regions.primary, &regions.standby].map(|cluster| cluster.brokers[0].address());
        let traffic = Traffic::create(&brokers[0], TOPICS);
        for link in 0..links {
            let topics = if links == 1 { "orders*".to_owned() } else { format!("orders{link}-*") };
            regions.command(&format!("link create dr{link} --from {PRIMARY} --to {STANDBY} --include {topics}"));
        }
        let mut estate = Self { regions, traffic, links, brokers };
        estate.copy(0);
        estate
    }

    /// Sends for some seconds, and waits for the copies and the offsets.
    fn copy(&mut self, seconds: u64) {
        self.traffic.run(Content::Json, 20, seconds);
        self.traffic.wait_copied(&self.brokers[1]);
        self.traffic.wait_synced(&self.brokers[1]);
    }

    /// Fails if more kilobytes cross in an idle second.
    #[track_caller]
    fn expect_idle(&self, seconds: u64, most: f64) {
        sleep(Duration::from_secs(10));
        let crossed = self.regions.count(|| sleep(Duration::from_secs(seconds)));
        println!("{crossed:.0?}");
        assert!((1.0..most).contains(&(crossed.all / 1_000.0)), "{crossed:.0?}");
    }

    fn switch_over(&mut self) {
        for link in 0..self.links {
            self.regions.command(&format!("link switchover dr{link} --to {STANDBY} --route-seconds 0"));
        }
        self.brokers.reverse();
        self.traffic.move_to(&self.brokers[0]);
    }
}

#[test]
fn a_node_beside_the_primary_keeps_an_idle_line_free_and_is_not_needed() {
    let mut estate = Estate::start(THREE_NODES, 1);
    estate.copy(3);
    estate.expect_idle(30, 40.0);
    let relayed = estate.regions.members.node(2).metric("causeway_relay_served_streams", &[]);
    assert_eq!(relayed, Some(640.0));
    estate.regions.members.kill9(2);
    estate.copy(6);
}

#[test]
fn ten_links_without_a_node_nearby_share_their_tables() {
    let mut estate = Estate::start(ONE_NODE, 10);
    estate.copy(6);
    // Two tables a second for each link would be 500.
    estate.expect_idle(30, 130.0);
}

mod soak {
    use super::*;

    #[test]
    fn an_idle_minute_costs_little_before_and_after_a_switchover() {
        for (nodes, links, most) in
            [(ONE_NODE, 1, 70.0), (ONE_NODE, 10, 170.0), (THREE_NODES, 1, 60.0), (THREE_NODES, 10, 200.0)]
        {
            let mut estate = Estate::start(nodes, links);
            estate.expect_idle(60, most);
            estate.switch_over();
            estate.copy(6);
            estate.expect_idle(60, most);
        }
    }

    #[test]
    fn a_line_that_was_cut_for_five_minutes_brings_each_message_once() {
        const BYTES_PER_SECOND: u64 = 1_000_000;
        let mut estate = Estate::start(THREE_NODES, 1);
        estate.regions.wire.set_bytes_per_second(BYTES_PER_SECOND);
        estate.copy(5);
        estate.regions.wire.set_cut(true);
        estate.traffic.run(Content::Noise, 100, 300);
        estate.regions.wire.set_cut(false);
        let crossed = estate.regions.count(|| estate.traffic.wait_copied(&estate.brokers[1]));
        println!("catching up uses {:.2} of the line: {crossed:.0?}", crossed.all / BYTES_PER_SECOND as f64);
        // The broker has closed the idle connection.
        estate.traffic.move_to(&estate.brokers[0]);
        estate.copy(5);
        estate.regions.command("link verify dr0");
    }
}

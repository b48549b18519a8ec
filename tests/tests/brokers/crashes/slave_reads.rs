//! The slave of a source is read when it has all messages, and waited for when it lacks some. The short form of
//! `causeway-soak slave-reads`.

use std::time::Instant;

use causeway_tests::brokers::Version;
use causeway_tests::soak::slave_reads::{SlaveReadsPlan, cold, takeover};

fn plan(source: Version) -> SlaveReadsPlan {
    SlaveReadsPlan { source, target: Version::V5_5_0, messages: 600 }
}

/// Prints each step with the time since the start.
fn steps() -> impl FnMut(&str) {
    let started = Instant::now();
    move |step| println!("[{:>5.1} s] {step}", started.elapsed().as_secs_f64())
}

#[test]
fn a_slave_is_read_without_its_master_unless_it_lacks_messages() {
    let report = takeover(plan(Version::V5_5_0), &mut steps());
    let failures = report.failures();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_slave_of_a_living_master_is_read_only_with_cold_catch_up() {
    let report = cold(plan(Version::V4_9_7), &mut steps());
    let failures = report.failures();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

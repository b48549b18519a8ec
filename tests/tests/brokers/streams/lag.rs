//! Lag of a stream while nobody reads its source: it is paused, its target is down, or its source is.

use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_tests::brokers::Version;
use causeway_tests::fixture::{Fixture, ORDERS, SOURCE};
use causeway_tests::java;
use causeway_tests::orders::messages;
use serde_json::json;

const LAG_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until the metric has this value; `None` if it is left out.
fn wait_lag(fixture: &Fixture, wanted: Option<f64>) {
    let began = Instant::now();
    loop {
        let found = fixture.node.metric("causeway_stream_lag_messages", &["stream=\"copies\""]);
        if found == wanted {
            return;
        }
        assert!(began.elapsed() < LAG_TIMEOUT, "waited for a lag of {wanted:?}; it is {found:?}");
        sleep(Duration::from_millis(200));
    }
}

#[test]
fn the_lag_is_true_or_unknown_while_nobody_reads_the_source() {
    let mut fixture = Fixture::new(Version::V5_5_0, Version::V4_9_7);
    fixture.stream("copies", &json!({}), &json!({}));
    fixture.wait("copies", ORDERS);
    wait_lag(&fixture, Some(0.0));
    let send = |fixture: &Fixture, from: usize| {
        java::send(&fixture.source.access(), SOURCE, &messages(from..from + 100));
    };

    fixture.run(&["stream", "pause", "copies", "--wait"]);
    send(&fixture, ORDERS);
    wait_lag(&fixture, Some(100.0));

    fixture.target.brokers[0].kill9();
    fixture.run(&["stream", "resume", "copies"]);
    fixture.node.wait_stream("copies", "interrupted", |found| found.state == "blocked");
    send(&fixture, ORDERS + 100);
    wait_lag(&fixture, Some(200.0));

    fixture.source.brokers[0].kill9();
    wait_lag(&fixture, None);
}

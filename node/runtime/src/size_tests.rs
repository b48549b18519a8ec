//! The work for one changed stream is the same among a hundred streams and among a thousand.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{Epoch, NodeId, Timestamp};
use causeway_core::partition::PartitionId;
use causeway_core::run_state::RunState;
use causeway_replication::request_error::RequestError;
use causeway_test_support::replica::ME;
use causeway_test_support::two_streams::{NOW, Replica, name, with_topics};
use futures::future::join_all;

use crate::connections::known_brokers::{Unconfirmed, VerifiedLists};
use crate::status::StatusBoard;
use crate::status::changes::{IN_TURN, StreamChanges};
use crate::status::node::NodeReport;
use crate::status::report::{Report, ReportWriter};
use crate::supervisor::reconcile::affected;
use crate::telemetry::rates::RateHistory;

/// Each with the last of its partitions.
fn sizes() -> [(Replica, StatusBoard, PartitionId); 2] {
    [100, 1_000].map(|topics| {
        let (replica, board) = (with_topics(topics), StatusBoard::default());
        replica.state.partitions.keys().for_each(|id| drop(board.partition(id, Epoch(1), NOW)));
        let last = replica.state.partitions.keys().last().unwrap().clone();
        (replica, board, last)
    })
}

#[test]
fn one_changed_stream_is_reconciled_and_surveyed_alone() {
    for (mut replica, board, last) in sizes() {
        let (before, mut changes) = (replica.state.clone(), StreamChanges::default());
        assert_eq!(changes.take(&before, &board).conditions.len(), before.streams.len());
        replica.apply(Command::PauseStream { name: name("orders") });
        replica.state.partitions.get_mut(&last).unwrap().furthest_next += 1;
        assert_eq!(affected(ME, &before, &replica.state).len(), 2);

        board.gauge(&last).unwrap().set_condition(RunState::Running, None, None, NOW);
        let changed = changes.take(&replica.state, &board).conditions;
        assert!(changed.contains(&last.stream) && changed.len() <= IN_TURN + 2, "{changed:?}");
        replica.change_instance("hohhot");
        assert_eq!(affected(ME, &before, &replica.state).len(), before.partitions.len());
    }
}

#[test]
fn a_stream_that_was_passed_over_has_the_rates_of_its_last_seconds() {
    let [_, (replica, board, last)] = sizes();
    let (history, gauge) = (RateHistory::without_points(), board.gauge(&last).unwrap());
    let rates_after = |seconds: std::ops::Range<i64>| {
        seconds.for_each(|second| history.sample(&replica.state, &board, Timestamp(second * 1_000)));
        [history.rates(last.stream), history.partition_rates(&last)]
            .map(|rates| rates.unwrap().written_messages.to_string())
    };
    assert_eq!(rates_after(0..10), ["0", "0"]);
    gauge.written_messages.fetch_add(50, Ordering::Relaxed);
    gauge.changes.note_counters();
    assert_eq!(rates_after(10..11), ["10", "10"]);
    assert_eq!(rates_after(11..16), ["0", "0"]);
}

#[test]
fn a_report_has_only_what_changed_and_yet_the_other_node_shows_everything() {
    for (replica, board, last) in sizes() {
        let (mut writer, other, mut known) =
            (ReportWriter::new(1 << 40), Arc::new(StatusBoard::default()).overview(), 0);
        let mut report = |writer: &mut ReportWriter| {
            let report = Report::decode(&writer.write(NodeReport::default(), &board, known)).unwrap();
            let sent = report.partitions.len();
            known = report.version;
            other.take_report(NodeId(1), report).unwrap();
            assert_eq!(other.partitions(), board.partitions());
            sent
        };
        let all = replica.state.partitions.len();
        assert_eq!(report(&mut writer), all);
        (0..).zip(board.gauges(|_| true)).for_each(|(at, (_, gauge))| gauge.set_caught_up(Timestamp(at)));
        board.gauge(&last).unwrap().set_durable(7, None);
        let _lost = writer.write(NodeReport::default(), &board, 0);
        assert_eq!([report(&mut writer), report(&mut writer)], [1, 0]);
        board.remove(&last);
        assert_eq!(report(&mut writer), all - 1);
        board.partition(&last, Epoch(2), NOW);
        assert_eq!(report(&mut writer), 1);
        assert_eq!(report(&mut ReportWriter::new(1 << 20)), all, "the node has restarted");
    }
}

#[tokio::test(start_paused = true)]
async fn all_streams_share_a_slow_verification_of_the_brokers_and_its_failure() {
    let (view, verified, runs) = (with_topics(1).state, VerifiedLists::default(), Cell::new(0));
    let silent = Err(RequestError::new(ErrorCode::TimedOut, "no answer"));
    for result in [silent, Ok(Unconfirmed::new())] {
        let verify = || async {
            runs.update(|runs| runs + 1);
            tokio::time::sleep(Duration::from_secs(10)).await;
            result.clone()
        };
        let results =
            join_all((0..64).map(|_| verified.get(&view.instances[&name("hohhot")], None, &[], verify()))).await;
        assert_eq!((results, runs.take()), (vec![result; 64], 1));
    }
}

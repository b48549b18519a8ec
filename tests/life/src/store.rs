//! Sends the entries of months through a real replica and its data directory.

use std::time::Instant;

use causeway_cluster::{Handle, Settings};
use causeway_core::command::Command;
use causeway_core::fault::Resolution;
use causeway_core::ids::{NodeId, StreamId};
use causeway_core::partition::PartitionId;
use causeway_core::queue_part::QueuePart;
use causeway_runtime::telemetry::process::{directory_bytes, open_files, resident_bytes};
use futures::StreamExt as _;

use crate::growth::{Column, Growth, MIB};

const ROUNDS: usize = 10;
const CALLERS: usize = 256;

/// The replica runs throughout. The start time is that of a copy of its directory, as after a crash.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(entries: usize) -> bool {
    let folder = tempfile::tempdir().unwrap();
    let (data, copy) = (folder.path().join("data"), folder.path().join("copy"));
    let start = async |directory| causeway_cluster::start(Settings::new(directory, NodeId(1))).await.unwrap();
    let replica = start(&data).await;
    let columns =
        [Column("disk, MiB", 16), Column("memory, MiB", 32), Column("open files", 2), Column("start, ms", 1_000)];
    let mut growth = Growth::new("entries", columns);
    for round in 1..=ROUNDS {
        futures::stream::iter(0..entries / ROUNDS)
            .for_each_concurrent(CALLERS, |number| propose(&replica, number))
            .await;
        // Lets the replica finish its compaction.
        tokio::time::sleep(std::time::Duration::from_secs(5)).await;
        let [disk, memory, files] = [directory_bytes(&data), resident_bytes(), open_files()].map(Option::unwrap);
        assert!(std::process::Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
        let (began, restarted) = (Instant::now(), start(&copy).await);
        growth.add(round * entries / ROUNDS, [disk / MIB, memory / MIB, files, began.elapsed().as_millis() as u64]);
        assert!(restarted.status().applied >= replica.status().applied, "the copy lacks entries");
        restarted.stop().await.unwrap();
        std::fs::remove_dir_all(&copy).unwrap();
    }
    growth.is_bounded()
}

/// Most entries have the size of a few checkpoints, and some that of thousands. None changes the state.
async fn propose(replica: &Handle, number: usize) {
    let bytes = match number {
        _ if number.is_multiple_of(10_000) => 600_000,
        _ if number.is_multiple_of(100) => 4_000,
        _ => 100,
    };
    let source = QueuePart { broker: "b".repeat(bytes), queue: 0, lane: 0 };
    let (partition, resolution) = (PartitionId { stream: StreamId(0), source }, Resolution::Retry);
    replica.propose(Command::ResolveFault { partition, resolution }).await.unwrap();
}

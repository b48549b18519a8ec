//! Resident memory of a node with many partitions that all have a backlog.

use crate::arena::{Arena, BODY, stream};
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::load::Load;
use causeway_tests::scenario::node::NodeSettings;

const PARTITIONS: u32 = 100;
const MESSAGES: u64 = 100_000;

/// Resident memory in MiB.
#[derive(Debug, Clone, Copy)]
pub(super) struct Memory {
    pub(super) partitions: u32,
    pub(super) messages: u64,
    /// Before the stream was created.
    pub(super) idle_mib: f64,
    /// The most while messages were copied.
    pub(super) peak_mib: f64,
}

/// Copies a topic with many queues and watches the process.
pub(super) fn measure(arena: &Arena) -> Memory {
    let (source, target) = ("bench-memory", "bench-memory-copy");
    let load = Load { queues: PARTITIONS, messages: MESSAGES, body: BODY, content: Content::Same, rate: None };
    arena.fill(source, &load);
    arena.cluster.admin().create_topic(target, PARTITIONS);
    let mut node = arena.node("memory", &NodeSettings::default());
    let idle_mib = node.process().resident_mib();
    node.create_stream(&stream(source, target));
    let (_, peak_mib) = arena.watch(&mut node, target, PARTITIONS, MESSAGES);
    node.stop();
    Memory { partitions: PARTITIONS, messages: MESSAGES, idle_mib, peak_mib }
}

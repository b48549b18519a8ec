//! Guards the speed of nodes by counts: their requests to brokers and name servers, and their instructions.
//!
//! Each count is taken over a fixed span of simulated time. Most are the difference of two spans, so that the work
//! that a node does anyway cancels out. `tests/counts.txt` has the recorded values.

mod rig;

use std::process::Command;
use std::time::Duration;

use causeway_tests::counts::{self, Count, Tally, callgrind};
use serde_json::json;
use tokio::time::{Instant, interval, sleep, sleep_until};

use self::rig::{QUEUES_OF_A_TOPIC, Rig, SOURCE};
use crate::act::NODES;
use crate::history::{Feature, Setup};
use crate::simulated::{self, meter};
use crate::world::World;

const MINUTE: Duration = Duration::from_secs(60);

/// Time in which a new link, or one with new topics, has copied and synced everything.
const CREATION: Duration = Duration::from_secs(30);

/// Time after which the pulls of earlier work have ended.
const SETTLING: Duration = Duration::from_secs(20);

/// Time for a backlog of messages or events.
const BURST: Duration = Duration::from_secs(2);

const KIB: usize = 1_024;

/// Topics and live messages for the counts of requests.
const TOPICS: usize = 20;
const LIVE_MESSAGES: usize = 480;

/// Sizes for the counts of instructions. A backlog is so much larger than a small one.
const SMALL_BACKLOG: usize = 8;
const MESSAGES: usize = 1_000;
const LARGE_MESSAGES: usize = 128;
const LARGE_BODY: usize = 64 * KIB;
const EVENTS: usize = 500;
const IDLE_TOPICS: usize = 4;

/// Has the C library make all copies above 8 KiB with `rep movsb`, which Valgrind counts once for each byte.
const COPY_BY_BYTES: &str = "glibc.cpu.x86_rep_movsb_threshold=0x2000:glibc.cpu.x86_non_temporal_threshold=0x10000000";

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Kind {
    Requests,
    /// Needs Valgrind, and CI's build
    Instructions,
}

/// Prints the counts of one kind or of both. Returns true if all are near their recorded values.
pub(crate) fn check(only: Option<Kind>, prints_all_parts: bool) -> bool {
    let mut all = Vec::new();
    if only != Some(Kind::Instructions) {
        all.extend(simulated::run(setup(), None, count_requests));
    }
    if only != Some(Kind::Requests) {
        all.extend(count_instructions());
    }
    counts::check(&all, prints_all_parts)
}

fn setup() -> Setup {
    Setup { seed: 1, features: [].into() }
}

/// Three nodes in three regions, and a link with the default settings between two of them.
async fn count_requests(world: Box<dyn World>) -> [Count; 3] {
    let mut rig = Rig::start(world, NODES.len()).await;
    let queues = rig.create_estate(TOPICS).await;
    sleep(CREATION).await;
    let creation = span("creation", CREATION, rig.create_link(json!({}))).await;
    rig.expect_estate(&queues).await;
    // Until then, the creation still causes requests.
    sleep(2 * MINUTE).await;
    let idle = span("idle", 2 * MINUTE, async {}).await;
    let send = async {
        let mut turns = interval((2 * MINUTE - BURST) / LIVE_MESSAGES as u32);
        for queue in queues.iter().cycle().take(LIVE_MESSAGES) {
            turns.tick().await;
            rig.send(queue, 1, KIB).await;
        }
    };
    let live = span("live", 2 * MINUTE, send).await;
    assert_eq!(rig.copies(&queues).await, queues.len() + LIVE_MESSAGES);
    [
        Count::new("requests for the creation of a link", creation),
        Count::new("requests in an idle minute", idle.clone()).per(2),
        Count::new("requests for a live message", live).minus(&idle).per(LIVE_MESSAGES),
    ]
}

fn count_instructions() -> [Count; 5] {
    let mut program = Command::new(std::env::current_exe().unwrap());
    program.arg("counted-work").env("GLIBC_TUNABLES", COPY_BY_BYTES);
    let spans = callgrind::run(&["--instr-atstart=no", "--collect-atstart=no", "--separate-callers1=*_mem*"], &program);
    let difference =
        |name, more: &str, less: &str| Count::new(name, spans[more].clone()).minus(&spans[less]).only(is_repeatable);
    [
        difference("instructions for a copied message", "messages", "few messages").per(MESSAGES),
        difference("bytes moved for a KiB of a copied body", "large messages", "few large messages")
            .only(copies_bytes)
            .per(LARGE_MESSAGES * LARGE_BODY / KIB),
        difference("instructions for a received event", "events without a rule", "few events").per(EVENTS),
        difference("instructions for a delivered event", "events", "events without a rule").per(EVENTS),
        difference("instructions for an idle queue in a minute", "idle queues", "idle")
            .per(IDLE_TOPICS * QUEUES_OF_A_TOPIC),
    ]
}

/// False for the copy of a buffer that grows: whether it moves depends on the allocator's free space, which differs
/// from run to run.
fn is_repeatable(function: &str) -> bool {
    !(copies_bytes(function) && ["realloc", "reserve_inner"].iter().any(|caller| function.contains(caller)))
}

/// True for `memcpy` and `memmove`, which are named with their caller.
fn copies_bytes(function: &str) -> bool {
    function.contains("__memcpy") || function.contains("__memmove")
}

/// The work that [`count_instructions`] runs under Valgrind: one node, in the region of both instances. It verifies
/// no copies, because it would do that during later spans.
pub(crate) fn work() {
    simulated::run(setup().with([Feature::Unverified]), None, async |world| {
        let mut rig = Rig::start(world, 1).await;
        let ([orders], [deliveries]) = (rig.create_topic("orders").await, rig.create_topic("deliveries").await);
        rig.create_link(json!({ "topics": { "include": ["orders", "estate-*"] }, "delayed": false })).await;
        rig.create_bus("unruled", None).await;
        rig.create_bus("shop", Some(&deliveries)).await;
        sleep(SETTLING).await;

        // The first round opens connections and fills pools of buffers. Its dumps have no name.
        for is_counted in [false, true] {
            meter::set_counting_instructions(is_counted);
            for (name, count, bytes) in [
                ("few messages", SMALL_BACKLOG, KIB),
                ("messages", SMALL_BACKLOG + MESSAGES, KIB),
                ("few large messages", SMALL_BACKLOG, LARGE_BODY),
                ("large messages", SMALL_BACKLOG + LARGE_MESSAGES, LARGE_BODY),
            ] {
                let (name, before) = (if is_counted { name } else { "" }, rig.copies([&orders]).await);
                span(name, BURST, rig.send(&orders, count, bytes)).await;
                assert_eq!(rig.copies([&orders]).await, before + count, "copies of {name}");
            }
            for (name, bus, count) in [
                ("few events", "unruled", SMALL_BACKLOG),
                ("events without a rule", "unruled", SMALL_BACKLOG + EVENTS),
                ("events", "shop", SMALL_BACKLOG + EVENTS),
            ] {
                let (name, before) = (if is_counted { name } else { "" }, rig.stored(SOURCE, [&deliveries]).await);
                span(name, BURST, rig.put_events(bus, count)).await;
                let delivered = rig.stored(SOURCE, [&deliveries]).await - before;
                assert_eq!(delivered, if bus == "shop" { count } else { 0 }, "deliveries of {name}");
            }
        }

        idle_minute("idle").await;
        let queues = rig.create_estate(IDLE_TOPICS).await;
        sleep(CREATION).await;
        rig.expect_estate(&queues).await;
        idle_minute("idle queues").await;
    });
}

async fn idle_minute(name: &str) {
    meter::set_counting_instructions(false);
    sleep(SETTLING).await;
    meter::set_counting_instructions(true);
    span(name, MINUTE, async {}).await;
    meter::set_counting_instructions(false);
}

/// Measures a span of time that begins with an action.
async fn span(name: &str, length: Duration, action: impl Future<Output = ()>) -> Tally {
    let end = Instant::now() + length;
    meter::measure(name, async {
        action.await;
        assert!(Instant::now() < end, "the action of {name} outlasts its span");
        sleep_until(end).await;
    })
    .await
}

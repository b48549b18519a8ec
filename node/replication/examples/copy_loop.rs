//! Copies as many messages as its argument says between two queues in memory, for Valgrind to count the instructions.
#![allow(clippy::unwrap_used, reason = "it is part of a test")]

use bytes::Bytes;
use causeway_replication::memory::{Message, message};
use causeway_replication::scene::Scene;

#[inline(never)]
fn counted_copy(scene: &Scene) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(scene.play_for(10));
}

fn main() {
    let messages: u64 = std::env::args().nth(1).unwrap().parse().unwrap();
    let scene = Scene::new(0);
    let usual = |number| Message {
        body: Bytes::from(vec![b'x'; 1024]),
        properties: format!("KEYS\x01{number}\x02UNIQ_KEY\x01{number:032X}\x02WAIT\x01true\x02TAGS\x01paid\x02").into(),
        ..message(number)
    };
    scene.source.append_all((0..messages).map(usual));
    counted_copy(&scene);
    assert_eq!(scene.run.gauge.figures().written_messages, messages);
}

//! Runs all processes in turn, each in a runtime of its own with a paused clock.
//!
//! A turn lasts as long as a round trip while bytes are on their way, and longer otherwise. To kill a process is to
//! drop its runtime.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use tokio::runtime::{Builder, Runtime};
use tokio::task::LocalSet;
use tokio::time::{advance, sleep};

use super::network::{Host, Network};
use super::{meter, system};
use crate::act::NODES;

const IDLE_TURN: Duration = Duration::from_millis(100);

pub(super) enum Order {
    Start(LocalBoxFuture<'static, ()>),
    Kill,
    SetFrozen(bool),
}

/// Orders for nodes, which take effect before their next turn.
pub(super) type Orders = RefCell<Vec<(usize, Order)>>;

struct Process {
    tasks: LocalSet,
    runtime: Runtime,
    is_frozen: bool,
    /// Time that has passed while it was frozen.
    missed: Duration,
}

impl Process {
    fn new() -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        Self { tasks: LocalSet::new(), runtime, is_frozen: false, missed: Duration::ZERO }
    }

    fn run(&mut self, turn: Duration) {
        if self.is_frozen {
            self.missed += turn;
            return;
        }
        let missed = std::mem::take(&mut self.missed);
        self.tasks.block_on(&self.runtime, async {
            if !missed.is_zero() {
                advance(missed).await;
            }
            sleep(turn).await;
        });
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _inside = self.runtime.enter();
        drop(std::mem::take(&mut self.tasks));
    }
}

/// Runs the nodes beside `main`, which holds brokers and applications, until that ends.
pub(super) fn run<T: 'static>(
    network: &Network,
    orders: &Orders,
    round_trip: Duration,
    main: impl Future<Output = T> + 'static,
) -> T {
    let (mut elapsed, mut outside, mut nodes) = (Duration::ZERO, Process::new(), BTreeMap::new());
    let spans = NODES.map(|name| tracing::error_span!("node", name));
    let main = outside.tasks.spawn_local(main);
    while !main.is_finished() {
        let turn = if network.was_used() { round_trip } else { IDLE_TURN };
        network.current.set(Host::Applications);
        outside.run(turn);
        for (node, order) in orders.take() {
            match order {
                Order::Start(main) => drop(nodes.entry(node).or_insert_with(Process::new).tasks.spawn_local(main)),
                Order::Kill => drop(nodes.remove(&node)),
                Order::SetFrozen(is_frozen) => nodes.get_mut(&node).unwrap().is_frozen = is_frozen,
            }
        }
        for (node, process) in &mut nodes {
            network.current.set(Host::Node(*node));
            spans[*node].in_scope(|| meter::turn_of_a_node(|| process.run(turn)));
        }
        elapsed += turn;
        system::set_elapsed(elapsed);
    }
    main.now_or_never().unwrap().unwrap()
}

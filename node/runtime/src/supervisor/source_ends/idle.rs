//! Keeps the RPO of idle queues current, with a few requests per broker.
//!
//! A broker holds a pull until it has a message, but so does a dead one. Each second it is therefore asked for the ends
//! of some idle queues, in turns. If they end where their pulls wait, all pulls that it holds count as empty answers.
//!
//! An overloaded broker answers pulls late, and a few samples can miss that. So these answers are dated back by the
//! longest delay with which it has recently delivered a message.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::ids::{StreamId, Timestamp};
use causeway_core::network::InstanceRoute;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_replication::gauge::PartitionGauge;
use causeway_rocketmq::{Client, Queue};
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::{Broker, TIMEOUT};
use crate::connections::{ClientPool, Purpose};
use crate::status::StatusBoard;
use crate::status::changes::StreamChanges;

const INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a broker did not answer.
const BACK_OFF: Duration = Duration::from_secs(10);

/// Number of queues of a broker that are asked for in one round.
const SAMPLES: usize = 2;

/// Time for which a late delivery counts, in ms.
const DELAY_WINDOW: i64 = 5_000;

/// A source queue with a pull waiting at its end.
#[derive(Clone)]
struct Idle {
    topic: Arc<str>,
    queue: u32,
    end: i64,
    gauge: Arc<PartitionGauge>,
}

/// Asks until the node stops. No broker waits for another one.
pub(super) async fn keep(view: &watch::Receiver<Arc<State>>, instances: &Arc<ClientPool>, board: &StatusBoard) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut rounds, mut busy, mut turn) = (FuturesUnordered::new(), BTreeSet::new(), 0_usize);
    let (mut changes, mut sources) = (StreamChanges::default(), Sources::new());
    loop {
        tokio::select! {
            Some(broker) = rounds.next() => drop(busy.take(&broker)),
            _ = ticks.tick() => {
                turn = turn.wrapping_add(SAMPLES);
                let latest = Arc::clone(&view.borrow());
                follow(&mut sources, &changes.take(&latest, board).conditions, &latest, board);
                for (broker, all) in &sources {
                    let mut queues = idle(all);
                    if !queues.is_empty() && busy.insert(broker.clone()) {
                        let first = turn.checked_rem(queues.len()).unwrap_or(0);
                        queues.rotate_left(first);
                        rounds.push(ask(instances, broker.clone(), queues, delivered_until(all, clock::now())));
                    }
                }
            }
        }
    }
}

/// Source queues of this node's partitions, without their ends.
type Sources = BTreeMap<Broker, BTreeMap<StreamId, Vec<Idle>>>;

fn follow(sources: &mut Sources, changed: &BTreeSet<StreamId>, view: &State, board: &StatusBoard) {
    sources.retain(|_, streams| {
        changed.iter().for_each(|stream| drop(streams.remove(stream)));
        !streams.is_empty()
    });
    let streams = changed.iter().filter_map(|stream| view.stream_by_id(*stream));
    // At a hosted instance, a fresher RPO is not worth 170,000 requests a day for each broker.
    let is_asked = |at| !view.uses_grpc(at) && view.hosted(at).is_none();
    for stream in streams.filter(|stream| is_asked(&stream.spec.source.instance)) {
        let InstanceRoute { instance, network } = stream.spec.source_route();
        let topic: Arc<str> = stream.spec.source.topic.as_str().into();
        for (id, partition) in view.partitions_of(stream.id) {
            let Some(gauge) = board.gauge(id) else { continue };
            let broker = (instance.clone(), network.cloned(), partition.source_broker(id).to_owned());
            let queue = Idle { topic: Arc::clone(&topic), queue: id.source.queue, end: 0, gauge };
            sources.entry(broker).or_default().entry(stream.id).or_default().push(queue);
        }
    }
}

/// The idle ones among them. Those with a recent answer need no confirmation.
fn idle(sources: &BTreeMap<StreamId, Vec<Idle>>) -> Vec<Idle> {
    let recently = Instant::now().checked_sub(INTERVAL / 2).unwrap_or_else(Instant::now);
    let silent = sources.values().flatten().filter(|source| !source.gauge.answered_since(recently));
    silent.filter_map(|source| Some(Idle { end: source.gauge.waits_at()?, ..source.clone() })).collect()
}

/// Time up to which the broker has delivered the messages that it stored, judging by its recent delays.
fn delivered_until(sources: &BTreeMap<StreamId, Vec<Idle>>, now: Timestamp) -> Timestamp {
    let since = Timestamp(now.0.saturating_sub(DELAY_WINDOW));
    let delay = sources.values().flatten().filter_map(|source| source.gauge.delivery_delay(since)).max();
    Timestamp(now.0.saturating_sub(delay.unwrap_or(0)))
}

async fn ask(instances: &Arc<ClientPool>, broker: Broker, queues: Vec<Idle>, as_of: Timestamp) -> Broker {
    let (instance, network, name) = &broker;
    let route = InstanceRoute { instance, network: network.as_ref() };
    // The partitions report a source that fails.
    let asking = async { confirm(&instances.connect(route, Purpose::Lookup).await.ok()?, name, &queues, as_of).await };
    if timeout(TIMEOUT, asking).await.ok().flatten().is_none() {
        sleep(BACK_OFF).await;
    }
    broker
}

/// Confirms all queues if the first ones end as expected. None if the broker does not tell.
async fn confirm(client: &Client, broker: &str, queues: &[Idle], as_of: Timestamp) -> Option<()> {
    let samples = queues.iter().take(SAMPLES).map(|idle| async move {
        let queue = Queue { topic: Arc::clone(&idle.topic), broker: broker.into(), id: idle.queue };
        let found = client.maximum_offset(&queue).await.ok()?;
        if found != idle.end {
            idle.gauge.refute_quiet(idle.end, found);
        }
        Some(found == idle.end)
    });
    let agree: Vec<bool> = join_all(samples).await.into_iter().collect::<Option<_>>()?;
    if !agree.contains(&false) {
        queues.iter().for_each(|idle| idle.gauge.confirm_quiet(idle.end, as_of));
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Epoch;
    use causeway_rocketmq::ClientSettings;
    use causeway_rocketmq::stub::{Stub, StubOptions};
    use causeway_rocketmq::wire::code::request::GET_MAX_OFFSET;

    use super::*;

    fn waiting(queue: u32) -> Idle {
        let gauge = Arc::new(PartitionGauge::new(Epoch(1), Timestamp(0)));
        gauge.set_source(0, 0);
        gauge.set_durable(0, None);
        gauge.source_asked(Duration::from_secs(600));
        Idle { topic: "orders".into(), queue, end: 0, gauge }
    }

    #[test]
    fn a_late_delivery_in_one_queue_dates_back_all_queues_of_its_broker_for_a_while() {
        let (late, prompt) = (waiting(0), waiting(1));
        let sources = BTreeMap::from([(StreamId(1), vec![late.clone(), prompt.clone(), waiting(2)])]);
        let behind = |now| now - delivered_until(&sources, Timestamp(now)).0;
        assert_eq!(behind(10_000), 0);
        late.gauge.set_delivered(Timestamp(6_000), Timestamp(10_000));
        prompt.gauge.set_delivered(Timestamp(11_990), Timestamp(12_000));
        assert_eq!([12_000, 15_000, 15_001, 17_001].map(behind), [4_000, 4_000, 10, 0]);
    }

    #[tokio::test]
    async fn two_answers_confirm_a_thousand_queues_and_a_wrong_or_missing_one_none() {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        stub.store().create_topic("orders", 1_000);
        let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        let broker = client.brokers().await.unwrap().remove(0).name;
        let confirmed = async || {
            let queues: Vec<Idle> = (0..1_000).map(waiting).collect();
            confirm(&client, &broker, &queues, Timestamp(7)).await;
            queues.iter().filter(|idle| idle.gauge.figures().caught_up_at == Some(Timestamp(7))).count()
        };
        assert_eq!((confirmed().await, stub.requests(GET_MAX_OFFSET)), (1_000, 2));
        stub.fault(GET_MAX_OFFSET, causeway_rocketmq::stub::Fault::Silence);
        assert_eq!(confirmed().await, 0);
        stub.store().append("orders", 1, b"not delivered to the pull", b"");
        assert_eq!(confirmed().await, 0);
    }
}

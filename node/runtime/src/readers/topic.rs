//! Reads all queues of a reader's topic.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use causeway_core::bus::Moved;
use causeway_core::topic::{Endpoint, QueueId};
use futures::future::{join_all, join4, select};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::sleep;

use super::queue::{Lane, QueueReader};
use crate::readers::run::{Run, WHOLE};

/// Interval at which queues are listed, and the ends of those that are behind are read.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(3);

/// Runs `read` for each lane of each queue, also of those that appear later, until the run ends.
pub async fn follow<'r>(run: &'r Run, read: impl AsyncFn(QueueReader<'r>)) {
    let (Some(topic), read) = (&run.topic, &read) else { return };
    let lane = |queue: &str, lane, span| {
        Some(read(QueueReader::new(run, (topic.clone(), QueueId::parse(queue)?), lane, Some(span))))
    };
    let copies = run.moved().into_iter().flat_map(|moved| &moved.copies);
    let copies =
        join_all(copies.filter_map(|(queue, span)| lane(queue, (Lane::Copies, Moved::lane(queue)), span))).shared();
    let all_read = pin!(run.unless_ended(copies_are_read(run, topic)));
    let copies_first = select(copies.clone(), all_read).map(drop).shared();
    let replays = run.reader.replay.iter().flat_map(|replay| {
        replay
            .spans
            .iter()
            .filter_map(|(queue, span)| lane(queue, (Lane::Replay(replay.number), replay.lane(queue)), span))
    });
    let (found, mut lists) = tokio::sync::mpsc::channel(1);
    let live = async {
        let (mut running, mut known) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            let queues: Option<Vec<QueueId>> = tokio::select! {
                biased;
                Some(ended) = running.next() => {
                    known.remove(&ended);
                    continue;
                }
                queues = lists.recv() => queues,
            };
            let Some(queues) = queues else { break };
            for queue in queues.into_iter().filter(|queue| known.insert(queue.clone())) {
                let reader =
                    QueueReader::new(run, (topic.clone(), queue.clone()), (Lane::Live, queue.to_string()), None);
                running.push(copies_first.clone().then(|_| read(reader)).map(|()| queue));
            }
            run.forget(WHOLE);
        }
        while running.next().await.is_some() {}
    };
    // The lag is unknown until the queues are.
    run.set_end(WHOLE, None);
    let _ended = join4(run.unless_ended(discover(run, topic, found)), copies, live, join_all(replays)).await;
}

/// Completes when no queue has further copies to read first. Their lanes do not end if a queue has lost its end.
async fn copies_are_read(run: &Run, topic: &Endpoint) {
    for (name, span) in run.moved().into_iter().flat_map(|moved| &moved.copies) {
        let Some(queue) = QueueId::parse(name).map(|queue| (topic.clone(), queue)) else { continue };
        let is_at = |end: i64| run.position(&Moved::lane(name)).is_some_and(|position| position.next >= end);
        while !is_at(span.end) && !run.feeds.brokers.offset(&queue, None).await.is_ok_and(is_at) {
            sleep(DISCOVERY_INTERVAL).await;
        }
    }
}

async fn discover(run: &Run, topic: &Endpoint, found: tokio::sync::mpsc::Sender<Vec<QueueId>>) {
    let brokers = &run.feeds.brokers;
    loop {
        match brokers.queues(topic).await {
            Ok(queues) => {
                // A reader that waits for its target sends no pulls, which would tell it the end.
                let behind: Vec<_> =
                    queues.iter().filter(|queue| run.may_be_behind(&queue.to_string())).cloned().collect();
                let _ = found.send(queues).await;
                join_all(behind.into_iter().map(|queue| async {
                    run.set_end(&queue.to_string(), brokers.offset(&(topic.clone(), queue), None).await.ok());
                }))
                .await;
            }
            Err(error) => run.set_problem(WHOLE, error.code, &error.why),
        }
        sleep(DISCOVERY_INTERVAL).await;
    }
}

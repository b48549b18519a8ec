//! Queues whose broker reports a minimum that retention has passed.

use super::*;

/// A broker of 4.9.7 whose queue has got `new` messages after all earlier ones expired.
async fn aged(expired: usize, new: usize, begins_log: bool) -> (Stub, Client) {
    let stub = Stub::start(StubOptions { version: 407, ..StubOptions::default() }).await.unwrap();
    stub.store().create_topic("t", 2);
    if !begins_log {
        stub.store().append("t", 1, b"other", b"");
    }
    (0..expired).for_each(|_| _ = stub.store().append("t", 0, b"old", b""));
    stub.store().expire("t", 0, expired);
    (0..new).for_each(|_| _ = stub.store().append("t", 0, b"new", b""));
    let client = Client::new(settings(&stub)).unwrap();
    (stub, client)
}

#[tokio::test]
async fn every_request_tells_the_true_minimum() {
    let sizes = [(1, 1), (40, 0), (40, 10), (5_000, 0), (5_000, 900)].into_iter();
    for ((expired, new), begins_log) in sizes.flat_map(|size| [(size, false), (size, true)]).chain([((1, 0), false)]) {
        let (stub, client) = aged(expired, new, begins_log).await;
        let [first, end] = [expired, expired + new].map(|offset| i64::try_from(offset).unwrap());
        assert_eq!(client.pull_one(&queue(0), 1).await.unwrap().bounds(), (0, end), "as the broker says it");
        for offset in [0, first / 2, first - 1] {
            let pulled = client.pull(&queue(0), &from(offset)).await.unwrap();
            assert!(matches!(pulled, Pull::OffsetMoved { .. }) && pulled.bounds() == (first, end), "{pulled:?}");
        }
        assert_eq!(client.offset_at(&queue(0), 0).await, Ok(first));
        for read_queues in [1, 0] {
            stub.store().queue_counts.insert("t".to_owned(), (read_queues, 1));
            assert_eq!(client.minimum_offset(&queue(0)).await, Ok(first), "{new} {read_queues}");
            assert_eq!(client.bounds_by_name(&queue(0)).await, Ok((first, end)));
        }
    }
}

#[tokio::test]
async fn damage_does_not_pass_for_retention() {
    for (expired, first, damaged) in [(40, 40, 43..45), (40, 40, 45..50), (0, 0, 0..3), (0, 0, 0..10)] {
        let (stub, client) = aged(expired, 10, true).await;
        stub.store().damage("t", 0, damaged.clone());
        let pulled = client.pull(&queue(0), &from(damaged.start)).await.unwrap();
        assert!(pulled.message_at(damaged.start).is_none() && pulled.bounds().0 <= damaged.start, "{pulled:?}");
        assert_eq!(client.minimum_offset(&queue(0)).await, Ok(first));
    }
}

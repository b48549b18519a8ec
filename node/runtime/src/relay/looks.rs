//! Encodes a request for looks at the queues of dormant partitions, and its reply.

use bytes::Bytes;
use causeway_core::codec;
use causeway_replication::dormant::Look;

use crate::connections::nearby::DormantQueues;

/// Begins both. No request for messages does.
const MARK: &[u8] = b"\xfflooks\xff";

/// Limit of a request after decompression.
const MAXIMUM_BYTES: usize = 1 << 20;

pub(crate) fn opening(asked: &DormantQueues) -> Option<Bytes> {
    Some([MARK, &zstd::bulk::compress(&codec::encode(asked).ok()?, 1).ok()?].concat().into())
}

pub(crate) fn asked(opening: &[u8]) -> Option<DormantQueues> {
    codec::decode(&zstd::bulk::decompress(opening.strip_prefix(MARK)?, MAXIMUM_BYTES).ok()?).ok()
}

pub(crate) fn reply(looks: &Vec<Look>) -> Option<Bytes> {
    Some([MARK, &codec::encode(looks).ok()?].concat().into())
}

pub(crate) fn replied(reply: &[u8], asked: &DormantQueues) -> Option<Vec<Look>> {
    codec::decode(reply.strip_prefix(MARK)?).ok().filter(|looks: &Vec<Look>| looks.len() == asked.queues.len())
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::InstanceIdentity;
    use causeway_core::topic::QueueId;
    use causeway_replication::transform::passed::LoopTarget;
    use causeway_test_support::replica::name;

    use super::*;
    use crate::connections::nearby::DormantQueue;
    use crate::relay::wire::{Answer, Refusal};

    #[test]
    fn a_queue_takes_a_few_bytes_and_a_refusal_is_no_reply() {
        let queue = |number: u32| {
            let (topic, queue) =
                (format!("orders-{}", number / 8), QueueId { broker: "a".to_owned(), queue: number % 8 });
            let target = LoopTarget::new(InstanceIdentity(7), &topic);
            DormantQueue { topic, queue, next: (number * 7_919 % 10_000).into(), target }
        };
        let queues = DormantQueues { instance: name("qingdao"), version: 1, queues: (0..512).map(queue).collect() };
        let opening = opening(&queues).unwrap();
        assert!(opening.len() < 512 * 8, "{}", opening.len());
        assert_eq!(asked(&opening).as_ref(), Some(&queues));
        let looks = vec![Look::Empty; 512];
        assert_eq!(replied(&reply(&looks).unwrap(), &queues), Some(looks));
        assert_eq!(replied(&reply(&vec![Look::Empty]).unwrap(), &queues), None);
        assert_eq!(replied(&Answer::Refused(Refusal::NotUnderstood).short(), &queues), None);
    }
}

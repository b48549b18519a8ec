//! Reads the tables of brokers and name servers for nodes in other regions, and sends them only the differences.
//!
//! A request names the version that its sender has. The reply is the number of the new version in 8 bytes, and a
//! Zstandard frame that refers to the named version if the relay still has it. There is no frame if nothing has
//! changed, and no reply after a failure.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use causeway_core::codec;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_rocketmq::wire::frame::MAX_FRAME_BYTES;
use causeway_rocketmq::{Table, TableVersion};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::connections::nearby::FarTable;

/// Begins the opening of a stream. No request for messages does.
const MARK: &[u8] = b"\xfftables\xff";

/// Time after which a version that nobody has named is dropped.
const KEPT_FOR: Duration = Duration::from_secs(600);

/// Lower levels miss the rows after a changed one, because their tables of positions are small.
const LEVEL: i32 = 3;

#[derive(Debug, Serialize, Deserialize)]
struct Ask {
    instance: Name,
    version: u64,
    address: String,
    broker: Option<String>,
    code: i32,
    cluster: Option<String>,
    known: Option<u64>,
}

pub(crate) fn opening(far: FarTable, known: Option<&TableVersion>) -> Option<Bytes> {
    let FarTable { instance, version, table: Table { address, broker, code, cluster } } = far;
    let ask = Ask { instance, version, address, broker, code, cluster, known: known.map(|known| known.number) };
    Some([MARK, &codec::encode(&ask).ok()?].concat().into())
}

/// The table that an opening asks for, and the version that it names.
pub(crate) fn asked(opening: &[u8]) -> Option<(FarTable, Option<u64>)> {
    let Ask { instance, version, address, broker, code, cluster, known } =
        codec::decode(opening.strip_prefix(MARK)?).ok()?;
    Some((FarTable { instance, version, table: Table { address, broker, code, cluster } }, known))
}

/// Applies a reply. The checksum of its frame shows if it was made for another version.
pub(crate) async fn apply(mut reply: Bytes, known: Option<TableVersion>) -> Option<TableVersion> {
    let number = reply.try_get_u64().ok()?;
    if reply.is_empty() {
        return known.filter(|known| known.number == number);
    }
    let unpack = move || {
        let (before, mut bytes) = (known.map(|known| known.bytes).unwrap_or_default(), Vec::new());
        let decoder = zstd::Decoder::with_ref_prefix(&*reply, &before).ok()?;
        decoder.take(u64::try_from(MAX_FRAME_BYTES).ok()?).read_to_end(&mut bytes).ok()?;
        Some(TableVersion { number, bytes: bytes.into() })
    };
    causeway_host::spawn_blocking(unpack).await.ok()?
}

/// The version of each table that each node was sent last.
pub(crate) struct Sent(Mutex<Versions>);

struct Versions {
    last_number: u64,
    by_node: BTreeMap<(NodeId, FarTable), (TableVersion, Instant)>,
}

impl Sent {
    /// `random` keeps the numbers apart from those of other processes.
    pub(crate) fn new(random: u64) -> Self {
        Self(Mutex::new(Versions { last_number: random, by_node: BTreeMap::new() }))
    }

    /// The reply that brings a node from the version that it has named to these bytes.
    pub(crate) async fn reply(&self, key: (NodeId, FarTable), known: Option<u64>, bytes: Bytes) -> Option<Bytes> {
        let (before, number) = self.replace(key, known, bytes.clone());
        let mut reply = number.to_be_bytes().to_vec();
        if known == Some(number) {
            return Some(reply.into());
        }
        let pack = move || {
            let mut encoder = zstd::Encoder::with_ref_prefix(&mut reply, LEVEL, &before)?;
            // The same row of the version before is a whole table away.
            encoder.window_log(bytes.len().saturating_add(before.len()).max(1 << 10).ilog2().saturating_add(1))?;
            encoder.long_distance_matching(true)?;
            encoder.include_checksum(true)?;
            encoder.write_all(&bytes)?;
            encoder.finish()?;
            Ok::<_, std::io::Error>(reply)
        };
        causeway_host::spawn_blocking(pack).await.ok()?.ok().map(Bytes::from)
    }

    /// Returns the named version, which is empty if it is unknown, and the number of the new one.
    fn replace(&self, key: (NodeId, FarTable), known: Option<u64>, bytes: Bytes) -> (Bytes, u64) {
        let Versions { last_number, by_node } = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        by_node.retain(|_, (_, at)| at.elapsed() < KEPT_FOR);
        let before = by_node.remove(&key).map(|(version, _)| version).filter(|version| Some(version.number) == known);
        *last_number = last_number.wrapping_add(1);
        let number = before.as_ref().filter(|before| before.bytes == bytes).map_or(*last_number, |same| same.number);
        by_node.insert(key, (TableVersion { number, bytes }, Instant::now()));
        (before.map(|version| version.bytes).unwrap_or_default(), number)
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::name;

    use super::*;

    fn far() -> FarTable {
        let table = Table { address: "a:1".to_owned(), broker: None, code: 43, cluster: None };
        FarTable { instance: name("qingdao"), version: 1, table }
    }

    /// Offsets of so many groups. Those of every thousandth one depend on `step`.
    fn offsets(groups: u64, step: u64) -> Bytes {
        let row = |group: u64| {
            let offset = |queue: u64| {
                (group * 7_919 + queue * 104_729) % 99_991 + if group.is_multiple_of(1_000) { step } else { 0 }
            };
            format!(
                "\"orders-{group}@readers\":{{{}}}",
                Vec::from_iter((0..8).map(|queue| format!("{queue}:{}", offset(queue)))).join(",")
            )
        };
        Vec::from_iter((0..groups).map(row)).join(",").into()
    }

    /// Returns the size of the reply.
    async fn transfer(sent: &Sent, known: &mut Option<TableVersion>, bytes: Bytes) -> usize {
        let (table, named) = asked(&opening(far(), known.as_ref()).unwrap()).unwrap();
        let reply = sent.reply((NodeId(1), table), named, bytes.clone()).await.unwrap();
        *known = apply(reply.clone(), known.take()).await;
        assert!(known.as_ref().unwrap().bytes == bytes);
        reply.len()
    }

    #[tokio::test]
    async fn a_reply_grows_with_the_changes_and_not_with_the_table() {
        for groups in [1_000, 30_000] {
            let (sent, mut known) = (Sent::new(7), None);
            transfer(&sent, &mut known, offsets(groups, 0)).await;
            assert_eq!(transfer(&sent, &mut known, offsets(groups, 0)).await, 8);
            let size = transfer(&sent, &mut known, offsets(groups, 500_000)).await;
            assert!(u64::try_from(size).unwrap() <= 100 + groups / 8, "{size} bytes for {groups} groups");
        }
    }

    #[tokio::test]
    async fn a_lost_reply_and_another_relay_cost_only_a_whole_table() {
        let (sent, mut known) = (Sent::new(7), None);
        transfer(&sent, &mut known, offsets(50, 0)).await;
        let mut lost = known.clone();
        transfer(&sent, &mut lost, offsets(50, 1)).await;
        transfer(&sent, &mut known, offsets(50, 1)).await;
        transfer(&Sent::new(100), &mut known, offsets(50, 2)).await;
    }

    #[tokio::test]
    async fn a_reply_for_another_version_is_refused() {
        let (sent, mut known) = (Sent::new(7), None);
        transfer(&sent, &mut known, offsets(50, 0)).await;
        let number = known.unwrap().number;
        let reply = sent.reply((NodeId(1), far()), Some(number), offsets(51, 0)).await.unwrap();
        assert_eq!(apply(reply, Some(TableVersion { number, bytes: offsets(50, 1) })).await, None);
        assert_eq!(apply(Bytes::copy_from_slice(&number.to_be_bytes()), None).await, None);
    }
}

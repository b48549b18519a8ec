//! Applies the result of a transform to a record. Parts that it does not set remain unchanged.

use bytes::{Bytes, BytesMut};
use causeway_rocketmq::wire::properties;
use causeway_rocketmq::wire::record::{Record, body_crc};
use causeway_rocketmq::wire::sys_flag::{COMPRESSED, COMPRESSION_TYPE};
use causeway_rules::event::is_system_property;
use causeway_rules::transform::{Change, Outgoing};

use crate::transform::record_message::is_own;

pub(crate) const KEYS: &str = "KEYS";
pub(crate) const TAGS: &str = "TAGS";
pub(crate) const SHARDING_KEY: &str = "__SHARDINGKEY";

/// Replaces the parts that are set. Properties of RocketMQ itself and of earlier copies are kept.
///
/// # Errors
/// [`properties::Error`] for invalid properties, which transforms do not create.
pub(crate) fn rewrite(record: &Record, outgoing: Outgoing) -> Result<Record, properties::Error> {
    let Outgoing { body, properties: new, keys, tags, sharding_key } = outgoing;
    let named = [(KEYS, keys), (TAGS, tags), (SHARDING_KEY, sharding_key)];
    let mut changed = record.clone();
    if new.is_some() || named.iter().any(|(_, change)| *change != Change::Keep) {
        changed.properties = rewrite_properties(&record.properties, &named, new.as_deref())?;
    }
    if let Some(body) = body {
        changed.body_crc = body_crc(&body);
        changed.body = Bytes::from(body);
        changed.sys_flag &= !(COMPRESSED | COMPRESSION_TYPE);
    }
    Ok(changed)
}

fn rewrite_properties(
    old: &[u8],
    named: &[(&str, Change)],
    new: Option<&[(String, String)]>,
) -> Result<Bytes, properties::Error> {
    let keeps = |name: &[u8]| {
        if let Some((_, change)) = named.iter().find(|(own, _)| own.as_bytes() == name) {
            return *change == Change::Keep;
        }
        let Some(new) = new else { return true };
        let is_system = std::str::from_utf8(name).is_ok_and(is_system_property);
        is_own(name) || (is_system && new.iter().all(|(set, _)| set.as_bytes() != name))
    };
    let mut written = BytesMut::new();
    properties::retain(old, keeps, &mut written);
    for (name, change) in named {
        if let Change::Set(value) = change {
            properties::append(name, value.as_bytes(), &mut written)?;
        }
    }
    for (name, value) in new.into_iter().flatten() {
        properties::append(name, value.as_bytes(), &mut written)?;
    }
    Ok(written.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{MemoryQueue, message};

    fn rewritten(properties: &'static [u8], outgoing: Outgoing) -> Record {
        let queue = MemoryQueue::default();
        queue.append_all([message(0)]);
        let record = Record { properties: Bytes::from_static(properties), sys_flag: 0x109, ..queue.record(0) };
        rewrite(&record, outgoing).unwrap()
    }

    #[test]
    fn what_is_not_set_stays() {
        let all = b"KEYS\x01k\x02TAGS\x01t\x02UNIQ_KEY\x01u\x02mine\x01x\x02CAUSEWAY\x01p\x02";
        let same = rewritten(all, Outgoing::default());
        assert_eq!((same.properties.as_ref(), same.sys_flag), (&all[..], 0x109));
        let new = vec![("b".to_owned(), "2".to_owned())];
        let changed = Outgoing { properties: Some(new), tags: Change::Remove, ..Outgoing::default() };
        let expected = b"KEYS\x01k\x02UNIQ_KEY\x01u\x02CAUSEWAY\x01p\x02b\x012\x02";
        assert_eq!(rewritten(all, changed).properties.as_ref(), expected);
        let new = vec![("UNIQ_KEY".to_owned(), "v".to_owned())];
        let keys = Change::Set("n".to_owned());
        let changed = Outgoing { properties: Some(new), keys, ..Outgoing::default() };
        let expected = b"TAGS\x01t\x02CAUSEWAY\x01p\x02KEYS\x01n\x02UNIQ_KEY\x01v\x02";
        assert_eq!(rewritten(all, changed).properties.as_ref(), expected);
    }

    #[test]
    fn a_new_body_is_not_compressed() {
        let changed = rewritten(b"", Outgoing { body: Some(b"new".to_vec()), ..Outgoing::default() });
        assert_eq!((changed.body.as_ref(), changed.sys_flag), (&b"new"[..], 0x8));
        assert!(changed.verify_crc());
    }
}

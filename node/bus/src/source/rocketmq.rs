//! A RocketMQ topic as a source. The messages of one queue stay in order on the bus.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use causeway_core::bus::RocketmqSource;
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::topic::QueueId;
use causeway_replication::namespace;
use causeway_replication::transform::record_message::RecordMessage;
use causeway_rocketmq::UNIQUE_KEY;
use causeway_rocketmq::wire::record::Record;
use causeway_rules::event::{Message as _, is_system_property};
use causeway_rules::tag::TagExpression;
use causeway_runtime::readers::queue::{QueueReader, copy_of};
use causeway_runtime::readers::run::{Ended, Run, WHOLE};
use causeway_runtime::readers::topic::follow;
use causeway_targets::event::{HOPS, PARTITION_KEY, ROCKETMQ_TYPE};
use sha2::{Digest as _, Sha256};

use super::{Attributes, Outlet, stop_at, write_bytes};
use crate::Account;
use crate::cloud_event::{MAXIMUM_ID_BYTES, NewEvent, Stamp, quoted};
use crate::rocketmq_target::HOPS_PROPERTY;

struct Source<'r> {
    run: &'r Run,
    outlet: Outlet<'r>,
    name: &'r Name,
    origin: &'r RocketmqSource,
    tags: TagExpression,
    /// Without the namespace of its instance.
    topic: String,
    subject: String,
}

pub(super) async fn run(run: &Run, outlet: Outlet<'_>, name: &Name, origin: &RocketmqSource) -> Result<(), Ended> {
    let Ok(tags) = TagExpression::parse(&origin.tag) else {
        run.set_problem(WHOLE, ErrorCode::InvalidFilter, "this build cannot read the tag expression");
        return run.unless_ended(std::future::pending()).await;
    };
    let (topic, subject) = {
        let (view, instance) = (outlet.buses().view(), &origin.topic.instance);
        let (topic, Account { region, id }) =
            (namespace::shown(&view, instance.as_str(), &origin.topic.topic), Account::of(&view, instance));
        let subject = format!("acs:mq:{region}:{id}:{instance}%{topic}");
        (topic, subject)
    };
    let source = &Source { run, outlet, name, origin, tags, topic, subject };
    follow(run, async |reader| source.read(reader).await.unwrap_or_else(|Ended| run.end.stop())).await;
    Ok(())
}

impl Source<'_> {
    /// The order key of a queue's events: its name at the instance that the source names, also while it is read at
    /// the other one of a link.
    fn order_key(&self, queue: &QueueId) -> String {
        let (view, named) = (self.outlet.buses().view(), &self.origin.topic);
        let link = view.link_of(named).filter(|_| self.run.topic.as_ref() != Some(named));
        let stream = link.and_then(|(link, _)| view.link_stream(link, named));
        let original =
            stream.and_then(|stream| view.partitions_of(stream.id).find(|(_, partition)| partition.target == *queue));
        original.map_or_else(|| queue.to_string(), |(id, partition)| partition.source(id).queue_id().to_string())
    }

    /// The id of a message without one of its own. The broker's id of a copy is not that of the original.
    fn made_id(&self, record: &Record) -> String {
        if self.outlet.buses().view().link_of(&self.origin.topic).is_none() {
            return RecordMessage(record).offset_id().to_string();
        }
        let own = (i64::from(record.queue_id), record.queue_offset, record.born_timestamp);
        let (queue, offset, born) =
            copy_of(record).map_or(own, |copy| (copy.queue.into(), copy.offset, copy.born_timestamp));
        hex::encode_upper(
            Sha256::digest(format!("{queue}/{offset}/{born}/{}", record.body_crc)).get(..16).unwrap_or_default(),
        )
    }

    async fn read(&self, mut reader: QueueReader<'_>) -> Result<(), Ended> {
        let (lane, key) = (reader.name.clone(), self.order_key(&reader.queue.1));
        while let Some(page) = reader.next().await {
            if let Some(offsets) = page.missing.clone() {
                self.outlet.miss(self.run, &lane, offsets).await?;
            }
            let stamp = self.outlet.stamp();
            let (mut events, mut filtered, mut broken) = (Vec::new(), 0, None);
            for (_, record) in page.records() {
                if !self.tags.matches(record.property("TAGS")) {
                    filtered += 1;
                    continue;
                }
                match self.event(record, &key, &stamp) {
                    Ok(event) => events.push((record.queue_offset, event)),
                    Err(why) => {
                        broken = Some((record.queue_offset, why));
                        break;
                    }
                }
            }
            let after = broken.as_ref().map_or(page.after, |(offset, _)| causeway_core::bus::Position::at(*offset));
            self.outlet.take(self.run, &lane, events, after).await?;
            self.run.count(|counts| counts.filtered += filtered);
            if let Some((offset, why)) = broken {
                return Err(stop_at(self.run, &lane, offset, None, &why));
            }
        }
        Ok(())
    }

    fn event(&self, record: &Record, order_key: &str, stamp: &Stamp) -> Result<NewEvent, String> {
        let message = RecordMessage(record);
        let unique = record.property(UNIQUE_KEY).and_then(|key| str::from_utf8(key).ok());
        let unique = unique.filter(|key| key.len() <= MAXIMUM_ID_BYTES && !key.contains(char::is_control));
        let id = unique.map_or_else(|| self.made_id(record), str::to_owned);
        let (mut system, mut user) = (BTreeMap::new(), BTreeMap::new());
        for (name, value) in message.properties().filter_map(|(name, value)| Some((str::from_utf8(name).ok()?, value)))
        {
            if is_system_property(name) { &mut system } else { &mut user }.insert(name, String::from_utf8_lossy(value));
        }
        let hops = user.remove(HOPS_PROPERTY).and_then(|hops| hops.parse::<u32>().ok());
        let json = |properties| serde_json::to_string(properties).unwrap_or_default();
        let mut data = String::with_capacity(record.body.len() + record.properties.len() + 256);
        let _ = write!(
            data,
            "{{\"topic\":{},\"msgId\":{},\"queueId\":{},\"queueOffset\":{},\"systemProperties\":{},\"userProperties\":{},",
            quoted(&self.topic),
            quoted(&id),
            record.queue_id,
            record.queue_offset,
            json(&system),
            json(&user),
        );
        write_bytes(&mut data, "body", &message.body().map_err(|error| error.to_string())?, self.origin.body_format);
        data.push('}');
        let attributes = Attributes {
            id: &id,
            source: self.outlet.source(self.name, "acs:mq"),
            kind: ROCKETMQ_TYPE,
            subject: &self.subject,
            time: copy_of(record).map_or(record.born_timestamp, |copy| copy.born_timestamp),
        };
        let mut members = attributes.with_data(data);
        members.push((PARTITION_KEY.into(), quoted(order_key).into()));
        members.extend(hops.map(|hops| (HOPS.into(), hops.to_string().into())));
        Ok(NewEvent::write(&members, stamp))
    }
}

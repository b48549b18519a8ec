//! A RocketMQ topic as a source. The messages of one queue stay in order on the bus.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::iter::Peekable;

use causeway_core::bus::{Offsets, Position, ReadOptions, RocketmqSource};
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::topic::QueueId;
use causeway_replication::namespace;
use causeway_replication::read::cursor::behind;
use causeway_replication::request_error::RequestError;
use causeway_replication::transform::record_message::RecordMessage;
use causeway_rocketmq::UNIQUE_KEY;
use causeway_rocketmq::wire::record::Record;
use causeway_rules::event::{Message as _, is_system_property};
use causeway_rules::sql92;
use causeway_rules::tag::TagExpression;
use causeway_runtime::readers::queue::{QueueReader, copy_of};
use causeway_runtime::readers::run::{Ended, Run, WHOLE};
use causeway_runtime::readers::topic::follow;
use causeway_targets::event::{HOPS, PARTITION_KEY, ROCKETMQ_TYPE};
use futures::future::{join, try_join_all};
use sha2::{Digest as _, Sha256};

use super::{Attributes, Bodies, Inlet, Made, Outlet, stop_at};
use crate::allowance::Allowance;
use crate::cloud_event::{MAXIMUM_ID_BYTES, NewEvent, Stamp, quoted};
use crate::rocketmq_target::HOPS_PROPERTY;
use crate::topics::name_of;
use crate::{Account, Buses};

/// The attribute `source` in an event stream.
pub(crate) const SERVICE: &str = "acs:mq";
/// Events of a page are handed over in parts of about this size, in bytes: compressed bodies can be much larger.
const PART_BYTES: usize = 1 << 20;

/// Selects messages, and makes events of them.
pub(crate) struct Messages<'r> {
    buses: &'r Buses,
    origin: &'r RocketmqSource,
    tags: TagExpression,
    sql: Option<sql92::Expression>,
    bodies: Bodies,
    /// The attribute of this name.
    source: &'r str,
    /// Without the namespace of its instance.
    topic: String,
    subject: String,
}

struct Source<'r> {
    run: &'r Run,
    outlet: Outlet<'r>,
    messages: Messages<'r>,
    allowance: Allowance,
}

pub(super) async fn run(
    run: &Run,
    outlet: Outlet<'_>,
    name: &Name,
    settings: (&RocketmqSource, &ReadOptions),
) -> Result<(), Ended> {
    let Some(messages) = Messages::new(outlet.buses(), outlet.source(name, SERVICE), settings) else {
        run.set_problem(WHOLE, ErrorCode::InvalidFilter, "this build cannot read the tag expression");
        return run.unless_ended(std::future::pending()).await;
    };
    let source = &Source { run, outlet, messages, allowance: Allowance::new(&run.feeds.budget) };
    follow(run, async |reader| source.read(reader).await.unwrap_or_else(|Ended| run.end.stop())).await;
    Ok(())
}

pub(super) async fn group_offsets(
    buses: &Buses,
    origin: &RocketmqSource,
    group: &str,
) -> Result<Offsets, RequestError> {
    let view = buses.view();
    let topic = view.primary_of(&origin.topic);
    let instance = view.instances.get(&topic.instance);
    let group = instance.map_or_else(|| group.to_owned(), |instance| namespace::within(&instance.spec, group));
    let (client, queues) = buses.topics.queues(&topic).await?;
    let offsets = try_join_all(queues.iter().map(|queue| client.group_offset(queue, &group))).await;
    let offsets = offsets.map_err(|error| buses.topics.failed(&topic.instance, &error))?;
    Ok(queues.iter().zip(offsets).filter_map(|(queue, offset)| Some((name_of(queue), offset?))).collect())
}

impl Source<'_> {
    /// The order key of a queue's events: its name at the instance that the source names, also while it is read at
    /// the other one of a link.
    fn order_key(&self, queue: &QueueId) -> String {
        let (view, named) = (self.outlet.buses().view(), &self.messages.origin.topic);
        let link = view.link_of(named).filter(|_| self.run.topic.as_ref() != Some(named));
        let stream = link.and_then(|(link, _)| view.link_stream(link, named));
        let original =
            stream.and_then(|stream| view.partitions_of(stream.id).find(|(_, partition)| partition.target == *queue));
        original.map_or_else(|| queue.to_string(), |(id, partition)| partition.source(id).queue_id().to_string())
    }

    async fn read(&self, reader: QueueReader<'_>) -> Result<(), Ended> {
        let lane = reader.name.clone();
        let (inlet, taking) = self.outlet.open(self.run, &lane);
        let (read, taken) = join(self.make_events(reader, inlet), taking).await;
        match taken.and(read)? {
            Some((offset, why)) => Err(stop_at(self.run, &lane, offset, None, &why)),
            None => Ok(()),
        }
    }

    /// Returns the offset of a message that cannot be read, with the reason.
    async fn make_events(&self, mut reader: QueueReader<'_>, inlet: Inlet) -> Result<Option<(i64, String)>, Ended> {
        let key = self.order_key(&reader.queue.1);
        loop {
            inlet.ready().await?;
            let Some(page) = reader.next_in_turn().await else { return Ok(None) };
            let (mut records, mut missing) =
                (page.records().map(|(_, record)| record).peekable(), page.missing.clone());
            loop {
                inlet.ready().await?;
                let room = self.run.unless_ended(self.allowance.reserve(PART_BYTES)).await?;
                let (mut made, broken) = self.part(&mut records, &key, page.after);
                (made.missing, made.share) = (missing.take(), Some(self.allowance.count(made.bytes())));
                drop(room);
                inlet.put(made).await?;
                if broken.is_some() {
                    return Ok(broken);
                }
                if records.peek().is_none() {
                    break;
                }
            }
        }
    }

    /// Makes events of the next records, up to one that cannot be read. `end` is the position behind all.
    fn part<'p>(
        &self,
        records: &mut Peekable<impl Iterator<Item = &'p Record>>,
        key: &str,
        end: Position,
    ) -> (Made, Option<(i64, String)>) {
        let (stamp, mut made, mut bytes) = (self.outlet.stamp(), Made::new(Vec::new(), end), 0);
        while let Some(record) = records.next() {
            if !self.messages.selects(record) {
                made.filtered += 1;
                continue;
            }
            let offset = record.queue_offset;
            let event = match self.messages.event(record, key, &stamp) {
                Ok(event) => event,
                Err(why) => return (Made { after: Position::at(offset), ..made }, Some((offset, why))),
            };
            bytes += event.text.len();
            made.events.push((offset, event));
            if bytes >= PART_BYTES && records.peek().is_some() {
                return (Made { after: behind(record), ..made }, None);
            }
        }
        (made, None)
    }
}

impl<'r> Messages<'r> {
    /// None if a filter cannot be read.
    pub(crate) fn new(
        buses: &'r Buses,
        source: &'r str,
        (origin, options): (&'r RocketmqSource, &ReadOptions),
    ) -> Option<Self> {
        let (view, instance) = (buses.view(), &origin.topic.instance);
        let (topic, Account { region, id }) =
            (namespace::shown(&view, instance.as_str(), &origin.topic.topic), Account::of(&view, instance));
        Some(Self {
            buses,
            origin,
            tags: TagExpression::parse(&origin.tag).ok()?,
            sql: options.sql.as_deref().map(sql92::Expression::parse).transpose().ok()?,
            bodies: Bodies::new(origin.body_format, options),
            source,
            subject: format!("acs:mq:{region}:{id}:{instance}%{topic}"),
            topic,
        })
    }

    pub(crate) fn selects(&self, record: &Record) -> bool {
        self.tags.matches(record.property("TAGS"))
            && self.sql.as_ref().is_none_or(|sql| sql.matches(|name| record.property(name)))
    }

    /// The id of a message without one of its own. The broker's id of a copy is not that of the original.
    fn made_id(&self, record: &Record) -> String {
        if self.buses.view().link_of(&self.origin.topic).is_none() {
            return RecordMessage(record).offset_id().to_string();
        }
        let own = (i64::from(record.queue_id), record.queue_offset, record.born_timestamp);
        let (queue, offset, born) =
            copy_of(record).map_or(own, |copy| (copy.queue.into(), copy.offset, copy.born_timestamp));
        hex::encode_upper(
            Sha256::digest(format!("{queue}/{offset}/{born}/{}", record.body_crc)).get(..16).unwrap_or_default(),
        )
    }

    pub(crate) fn event(&self, record: &Record, order_key: &str, stamp: &Stamp) -> Result<NewEvent, String> {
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
        let refused = self.bodies.write(&mut data, "body", &message.body().map_err(|error| error.to_string())?);
        data.push('}');
        let attributes = Attributes {
            id: &id,
            source: self.source,
            kind: ROCKETMQ_TYPE,
            subject: &self.subject,
            time: copy_of(record).map_or(record.born_timestamp, |copy| copy.born_timestamp),
        };
        let mut members = attributes.with_data(data);
        members.push((PARTITION_KEY.into(), quoted(order_key).into()));
        members.extend(hops.map(|hops| (HOPS.into(), hops.to_string().into())));
        let mut event = NewEvent::write(&members, stamp);
        event.refused = refused;
        Ok(event)
    }
}

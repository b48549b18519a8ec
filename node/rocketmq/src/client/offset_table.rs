//! Follows the offsets of all groups of a broker (GET_ALL_CONSUMER_OFFSET).
//!
//! A broker tells only the whole table. Rows whose text is that of the last response are not parsed.

use std::collections::HashMap;

use bytes::Bytes;
use futures::{StreamExt as _, stream};

use super::group::CommittedOffset;
use super::{Client, queue_fields};
use crate::error::Error;
use crate::route::Queue;
use crate::wire::code::request::{GET_ALL_CONSUMER_OFFSET, QUERY_CONSUMER_OFFSET};
use crate::wire::frame::Fields;
use crate::wire::json::{self, Parser};

/// Separates topic and group in the name of a row. Neither name can contain it.
const TOPIC_AND_GROUP: char = '@';

/// Usual size of a request for one offset with its response, and the number of them in flight.
const QUERY_BYTES: usize = 200;
const QUERIES: usize = 512;

/// The last response of a broker.
#[derive(Debug, Default)]
pub struct OffsetTable {
    body: Bytes,
    rows: HashMap<Box<str>, Row>,
    /// Size of the response, if it is large and came as a whole from another region.
    cost: Option<usize>,
}

/// Offsets of one group in one topic.
#[derive(Debug)]
struct Row {
    text: Box<[u8]>,
    offsets: Vec<(u32, i64)>,
    /// True while the response that is being read has the row.
    is_present: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct OffsetChanges {
    /// New and changed offsets.
    pub written: Vec<CommittedOffset>,
    /// Offsets that are gone, with their last values.
    pub removed: Vec<CommittedOffset>,
}

impl Client {
    /// Reads the table of a broker again, and returns what has changed. Needs admin rights. After an error the table
    /// must not be used again.
    pub async fn refresh_offsets(&self, broker: &str, table: &mut OffsetTable) -> Result<OffsetChanges, Error> {
        let (server, body) = match self.hosted() {
            Some(hosted) => (broker.into(), self.hosted_offsets(hosted, broker).await?.to_string().into()),
            None => {
                let (master, answer) = self.ask_master_named(broker, GET_ALL_CONSUMER_OFFSET, Fields::new()).await?;
                (master, answer.body)
            }
        };
        let tables = self.inner.settings.tables.as_ref();
        table.cost = tables.is_some_and(|all| all.is_costly(&server, GET_ALL_CONSUMER_OFFSET)).then_some(body.len());
        table.update(body).ok_or_else(|| Error::malformed(&server, "group offsets"))
    }

    /// Asks for single offsets of a table, and returns those that have advanced.
    ///
    /// `None` if the whole table has to be read, which then is unchanged: because that is cheaper, or because an offset
    /// is new, gone or lower. Brokers of 4.x answer 0 in place of none.
    pub async fn advance_offsets(
        &self,
        broker: &str,
        table: &mut OffsetTable,
        wanted: &[(&str, Queue)],
    ) -> Option<OffsetChanges> {
        table.cost.filter(|cost| wanted.len().saturating_mul(QUERY_BYTES) < *cost)?;
        let known = &*table;
        let asked = wanted.iter().map(|(group, queue)| async move {
            let before = known.offset(group, &queue.topic, queue.id)?;
            let offset = self.query_offset(broker, group, queue).await.filter(|offset| *offset >= before)?;
            let (group, topic) = ((*group).to_owned(), queue.topic.to_string());
            Some((offset > before).then_some(CommittedOffset { group, topic, queue: queue.id, offset }))
        });
        let (mut asked, mut written) = (stream::iter(Vec::from_iter(asked)).buffer_unordered(QUERIES), Vec::new());
        while let Some(advanced) = asked.next().await {
            written.extend(advanced?);
        }
        drop(asked);
        written.iter().for_each(|offset| table.advance(offset));
        Some(OffsetChanges { written, removed: Vec::new() })
    }

    async fn query_offset(&self, broker: &str, group: &str, queue: &Queue) -> Option<i64> {
        let mut fields = queue_fields(queue);
        fields.push("consumerGroup", group);
        let (_, answer) = self.ask_master_named(broker, QUERY_CONSUMER_OFFSET, fields).await.ok()?;
        answer.fields.parse("offset").ok()
    }
}

impl OffsetTable {
    /// True if [`Client::advance_offsets`] can save bytes between regions.
    #[must_use]
    pub fn is_costly(&self) -> bool {
        self.cost.is_some()
    }

    fn offset(&self, group: &str, topic: &str, queue: u32) -> Option<i64> {
        let row = self.rows.get(&*format!("{topic}{TOPIC_AND_GROUP}{group}"))?;
        row.offsets.iter().find(|(id, _)| *id == queue).map(|(_, offset)| *offset)
    }

    fn advance(&mut self, CommittedOffset { group, topic, queue, offset }: &CommittedOffset) {
        let Some(row) = self.rows.get_mut(&*format!("{topic}{TOPIC_AND_GROUP}{group}")) else { return };
        row.offsets.iter_mut().filter(|(id, _)| id == queue).for_each(|(_, known)| *known = *offset);
        // A response with the old text is a change now.
        (row.text, self.body) = Default::default();
    }

    fn update(&mut self, body: Bytes) -> Option<OffsetChanges> {
        let (mut changes, mut has_table) = (OffsetChanges::default(), false);
        if !body.is_empty() && body == self.body {
            return Some(changes);
        }
        let read = json::read_object(&body, |name, parser| {
            if name != "offsetTable" {
                // Brokers of 5.x add a table of pulls, which is at least as large.
                return parser.pass();
            }
            has_table = true;
            parser.members(&mut |name, parser| self.read_row(name, parser, &mut changes))
        });
        read.ok().filter(|()| has_table)?;
        for (name, row) in self.rows.extract_if(|_, row| !std::mem::take(&mut row.is_present)) {
            changes.removed.extend(named(&name, row.offsets.iter()));
        }
        self.body = body;
        Some(changes)
    }

    fn read_row(
        &mut self,
        name: &str,
        parser: &mut Parser<'_>,
        changes: &mut OffsetChanges,
    ) -> Result<(), json::Error> {
        if let Some(row) = self.rows.get_mut(name).filter(|row| !row.text.is_empty() && parser.skip_object(&row.text)) {
            row.is_present = true;
            return Ok(());
        }
        let mut offsets = Vec::new();
        let text = parser.object_text(&mut |queue, parser| {
            let offset = queue.parse().ok().zip(parser.any()?.as_i64()).filter(|_| name.contains(TOPIC_AND_GROUP));
            offsets.push(offset.ok_or_else(|| parser.malformed())?);
            Ok(())
        })?;
        // To a broker, a negative offset is none.
        offsets.retain(|(_, offset)| *offset >= 0);
        offsets.sort_unstable();
        let before = self.rows.get(name).map_or(&[][..], |row| &row.offsets);
        changes.written.extend(named(name, offsets.iter().filter(|offset| before.binary_search(offset).is_err())));
        let gone = before.iter().filter(|(queue, _)| offsets.binary_search_by_key(queue, |(queue, _)| *queue).is_err());
        changes.removed.extend(named(name, gone));
        self.rows.insert(name.into(), Row { text: text.into(), offsets, is_present: true });
        Ok(())
    }
}

fn named<'a>(row: &str, offsets: impl Iterator<Item = &'a (u32, i64)>) -> impl Iterator<Item = CommittedOffset> {
    let (topic, group) = row.split_once(TOPIC_AND_GROUP).unwrap_or_default();
    offsets.map(|&(queue, offset)| CommittedOffset { group: group.to_owned(), topic: topic.to_owned(), queue, offset })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_to_the_last_response_are_returned() {
        let mut table = OffsetTable::default();
        let mut update = |rows: &str| {
            let changes = table.update(format!(r#"{{"pulls":{{"}}":{{0:1}}}},"offsetTable":{{{rows}}}}}"#).into())?;
            let shown = |one: &CommittedOffset| format!("{}{}{}={}", one.topic, one.group, one.queue, one.offset);
            Some([changes.written, changes.removed].map(|all| Vec::from_iter(all.iter().map(shown)).join(" ")))
        };
        assert_eq!(update(r#""a@g":{0:5,1:6},"b@g":{0:1}"#).unwrap(), ["ag0=5 ag1=6 bg0=1", ""]);
        assert_eq!(update(r#""a@g":{0:5,1:6},"b@g":{0:1}"#).unwrap(), ["", ""]);
        assert_eq!(update(r#""b@g": {0:1},"a@g":{"1":60,"0":5}"#).unwrap(), ["ag1=60", ""]);
        assert_eq!(update(r#""a@g":{1:60}"#).unwrap(), ["", "ag0=5 bg0=1"]);
        assert_eq!((update(r#""a":{0:1}"#), update(r#""a@g":{0:"x"}"#)), (None, None));
        assert_eq!(["", "{}", "{a:{b:"].map(|body| OffsetTable::default().update(body.into())), [None, None, None]);
    }

    #[test]
    fn an_offset_that_returns_to_that_of_the_last_response_is_a_change() {
        let (mut table, body) = (OffsetTable::default(), Bytes::from(r#"{"offsetTable":{"a@g":{0:5,1:6}}}"#));
        let at = |offset| CommittedOffset { group: "g".into(), topic: "a".into(), queue: 0, offset };
        table.update(body.clone()).unwrap();
        table.advance(&at(9));
        assert_eq!(table.update(body).unwrap().written, [at(5)]);
    }
}

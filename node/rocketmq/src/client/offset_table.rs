//! Follows the offsets of all groups of a broker (GET_ALL_CONSUMER_OFFSET).
//!
//! A broker tells only the whole table. Rows whose text is that of the last response are not parsed.

use std::collections::HashMap;

use bytes::Bytes;

use super::Client;
use super::group::CommittedOffset;
use crate::error::Error;
use crate::wire::code::request::GET_ALL_CONSUMER_OFFSET;
use crate::wire::frame::Fields;
use crate::wire::json::{self, Parser};

/// Separates topic and group in the name of a row. Neither name can contain it.
const TOPIC_AND_GROUP: char = '@';

/// The last response of a broker.
#[derive(Debug, Default)]
pub struct OffsetTable {
    body: Bytes,
    rows: HashMap<Box<str>, Row>,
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
        table.update(body).ok_or_else(|| Error::malformed(&server, "group offsets"))
    }
}

impl OffsetTable {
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
        if let Some(row) = self.rows.get_mut(name).filter(|row| parser.skip_object(&row.text)) {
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
}

//! Reads the journal of an application. Its lines are `S number offset began ended` for a send, with offset -1 if it
//! failed; `C number offset consumer time` for a delivery; and `E 0 0 0 0` after the last send.

use std::collections::BTreeSet;
use std::path::Path;

use crate::soak::links::fixture::Site;

/// Each queue of the target begins with so many messages of somebody else, and no queue of the source gets as many. So
/// an offset shows its instance, and a consumer that takes its offsets along receives messages without a number.
pub const TARGET_OFFSET: i64 = 4_000;

/// Times are milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Send {
    pub number: i64,
    /// `None` if it failed.
    pub site: Option<Site>,
    pub began: i64,
    pub ended: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delivery {
    /// -1 for a message of somebody else.
    pub number: i64,
    pub site: Site,
    /// 0 or 1.
    pub consumer: i64,
    pub at: i64,
}

#[derive(Debug, Clone, Default)]
pub struct Journal {
    pub sends: Vec<Send>,
    pub deliveries: Vec<Delivery>,
    /// True after the last send.
    pub is_complete: bool,
}

impl Journal {
    /// Empty while the file is missing.
    pub fn read(path: &Path) -> Self {
        let site = |offset| if offset < TARGET_OFFSET { Site::Source } else { Site::Target };
        let mut journal = Self::default();
        let text = std::fs::read_to_string(path).unwrap_or_default();
        for line in text.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            let fields: Vec<i64> = line[1..].split_whitespace().map(|field| field.parse().unwrap()).collect();
            match (&line[..1], fields.as_slice()) {
                ("S", &[number, offset, began, ended]) => {
                    journal.sends.push(Send { number, site: (offset >= 0).then(|| site(offset)), began, ended });
                }
                ("C", &[number, offset, consumer, at]) => {
                    journal.deliveries.push(Delivery { number, site: site(offset), consumer, at });
                }
                ("E", _) => journal.is_complete = true,
                _ => panic!("{}: {line}", path.display()),
            }
        }
        journal
    }

    /// Time of the first acknowledgement by an instance after `since`.
    pub fn producer_arrived(&self, site: Site, since: i64) -> Option<i64> {
        self.sends.iter().find(|send| send.site == Some(site) && send.ended >= since).map(|send| send.ended)
    }

    /// Time by which both consumers have received from an instance after `since`.
    pub fn consumers_arrived(&self, site: Site, since: i64) -> Option<i64> {
        let there = self.deliveries.iter().filter(|delivery| delivery.site == site && delivery.at >= since);
        let [first, second] = [0, 1].map(|consumer| there.clone().find(|delivery| delivery.consumer == consumer));
        Some(first?.at.max(second?.at))
    }

    /// Numbers that were acknowledged and not delivered.
    pub fn missing(&self) -> Vec<i64> {
        let delivered: BTreeSet<i64> = self.deliveries.iter().map(|delivery| delivery.number).collect();
        let acknowledged = self.sends.iter().filter(|send| send.site.is_some());
        acknowledged.map(|send| send.number).filter(|number| !delivered.contains(number)).collect()
    }

    /// Number of deliveries of somebody else's messages.
    pub fn foreign(&self) -> usize {
        self.deliveries.iter().filter(|delivery| delivery.number < 0).count()
    }
}

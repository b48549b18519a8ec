//! Finds groups that were deleted at the source. Brokers keep their offsets unless asked not to, and old ones always.
//!
//! A group is deleted if no master lists it, no consumer is connected, and its offsets have not moved since. In doubt
//! it exists.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_rocketmq::GroupUse;
use futures::StreamExt as _;
use tokio::time::{Instant, timeout};

use super::Ends;
use crate::offsets::write::is_consumed;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The pause after a slow reading is so many times its duration.
const PAUSE_FACTOR: u32 = 10;
const SLOW: Duration = Duration::from_millis(250);

/// Each of Apache's brokers has this group. A list without it is filtered, and proves no deletion.
pub(crate) fn lists_all_groups(groups: &BTreeMap<String, GroupUse>) -> bool {
    groups.contains_key("TOOLS_CONSUMER")
}

/// All names are full ones.
#[derive(Debug, Default)]
pub(in crate::offsets) struct DeletedGroups {
    pub(in crate::offsets) names: BTreeSet<String>,
    pub(in crate::offsets) listed: BTreeSet<String>,
    /// Groups of the last reading; none if it failed.
    examined: Option<BTreeSet<String>>,
    /// Not listed, but seen to commit. Brokers of 4.x take offsets under any name.
    committing: BTreeSet<String>,
    paused_until: Option<Instant>,
    is_outdated: bool,
}

impl DeletedGroups {
    /// Examines these groups once.
    pub(in crate::offsets) async fn among(ends: &Ends, groups: BTreeSet<String>) -> Self {
        let mut found = Self::default();
        found.read(ends, groups).await;
        found
    }

    /// True if the last reading says nothing about a group, and another one would.
    pub(super) fn has_missed(&self, group: &str) -> bool {
        !self.listed.contains(group) && self.examined.as_ref().is_some_and(|examined| !examined.contains(group))
    }

    /// Takes the groups whose offsets have moved. Returns true if the brokers should be read now.
    pub(super) fn is_due(&mut self, moved: impl Iterator<Item = String>, is_outdated: bool) -> bool {
        self.is_outdated |= is_outdated;
        for group in moved.filter(|group| !self.listed.contains(group)) {
            self.names.remove(&group);
            self.is_outdated |= self.committing.insert(group);
        }
        self.is_outdated && self.paused_until.is_none_or(|until| until <= Instant::now())
    }

    /// Examines these groups. Without an answer, the last one stays.
    pub(super) async fn read(&mut self, ends: &Ends, groups: BTreeSet<String>) {
        let began = Instant::now();
        self.examined = timeout(TIMEOUT, self.ask(ends, &groups)).await.ok().flatten().map(|()| groups);
        self.is_outdated = false;
        self.paused_until = (began.elapsed() > SLOW).then(|| Instant::now() + began.elapsed() * PAUSE_FACTOR);
    }

    async fn ask(&mut self, ends: &Ends, groups: &BTreeSet<String>) -> Option<()> {
        let (mut listed, mut is_complete) = (BTreeSet::new(), !ends.source_brokers.is_empty());
        for broker in &ends.source_brokers {
            if !groups.is_subset(&listed) {
                let of_broker = ends.source.groups(broker).await.ok()?;
                is_complete &= lists_all_groups(&of_broker);
                listed.extend(of_broker.into_keys());
            }
        }
        self.listed = listed;
        let unlisted = is_complete.then(|| groups - &self.listed)?;
        self.committing.retain(|group| unlisted.contains(group));
        self.names.retain(|group| unlisted.contains(group));
        let asked = futures::stream::iter(&(&unlisted - &self.committing) - &self.names).map(|group| async move {
            (is_consumed(&ends.source, &ends.source_brokers, &group).await == Ok(false)).then_some(group)
        });
        let mut asked = asked.buffer_unordered(ends.source.concurrency());
        while let Some(deleted) = asked.next().await {
            self.names.extend(deleted);
        }
        Some(())
    }
}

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
use crate::links::CONCURRENCY;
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
pub(super) struct DeletedGroups {
    pub(super) names: BTreeSet<String>,
    listed: BTreeSet<String>,
    /// Not listed, but seen to commit. Brokers of 4.x take offsets under any name.
    committing: BTreeSet<String>,
    paused_until: Option<Instant>,
    is_outdated: bool,
}

impl DeletedGroups {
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
        _ = timeout(TIMEOUT, self.ask(ends, groups)).await;
        self.is_outdated = false;
        self.paused_until = (began.elapsed() > SLOW).then(|| Instant::now() + began.elapsed() * PAUSE_FACTOR);
    }

    async fn ask(&mut self, ends: &Ends, groups: BTreeSet<String>) -> Option<()> {
        let mut unlisted = groups.clone();
        for broker in &ends.source_brokers {
            if !unlisted.is_empty() {
                let listed = ends.source.groups(broker).await.ok().filter(lists_all_groups)?;
                unlisted.retain(|group| !listed.contains_key(group));
            }
        }
        self.listed = &groups - &unlisted;
        self.committing.retain(|group| unlisted.contains(group));
        self.names.retain(|group| unlisted.contains(group));
        let asked = futures::stream::iter(&(&unlisted - &self.committing) - &self.names).map(|group| async move {
            (is_consumed(&ends.source, &ends.source_brokers, &group).await == Ok(false)).then_some(group)
        });
        let mut asked = asked.buffer_unordered(CONCURRENCY);
        while let Some(deleted) = asked.next().await {
            self.names.extend(deleted);
        }
        Some(())
    }
}

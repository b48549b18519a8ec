//! Creates consumer groups that are missing at the target of a link, with their settings at the source.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_core::name::Name;
use causeway_rocketmq::{Class, Error, GroupUse};
use futures::StreamExt as _;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::links::group_settings::{is_closed, retry_queues};
use crate::offsets::groups::Ends;

/// Number of groups created concurrently, and of those that take a request each.
const CONCURRENCY: usize = 128;
const SINGLES: usize = 16;

/// Pause before a refused group is tried again, and between two times at which known groups are read again. Each takes
/// the settings of all groups of a broker.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Shortest pause between two searches for groups that were deleted at the target, and the timeout of one.
const RESTORE_INTERVAL: Duration = Duration::from_secs(5);

/// A broker of the target and a group.
type BrokerGroup = (String, String);

/// Groups of the target, as far as they are known from earlier comparisons.
#[derive(Debug, Default)]
pub(super) struct KnownGroups {
    present: BTreeSet<BrokerGroup>,
    /// Groups that a broker refuses to create, with the reason and the time.
    refused: BTreeMap<BrokerGroup, (String, Instant)>,
    forgotten_at: Option<Instant>,
    restored_at: Option<Instant>,
}

impl KnownGroups {
    /// Has the next comparison read again whether these groups exist: they may have been deleted.
    pub(super) fn forget(&mut self, groups: &BTreeSet<&str>) {
        if !groups.is_empty() && self.forgotten_at.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL) {
            self.present.retain(|(_, group)| !groups.contains(group.as_str()));
            self.forgotten_at = Some(Instant::now());
        }
    }

    /// Takes out the groups that a broker has refused recently. Returns the reasons by group.
    fn take_refused(&mut self, wanted: &mut BTreeSet<BrokerGroup>) -> BTreeMap<String, String> {
        self.refused.retain(|_, (_, at)| at.elapsed() < RETRY_INTERVAL);
        let refused = wanted.iter().filter_map(|place| Some((place.1.clone(), self.refused.get(place)?.0.clone())));
        let refused = refused.collect();
        wanted.retain(|place| !self.refused.contains_key(place));
        refused
    }
}

/// Creates groups during one comparison. Reads the groups of a broker at most once.
pub(super) struct GroupCreation<'a> {
    ends: &'a Ends,
    link: &'a Name,
    target: &'a Name,
    /// Full names of groups that count as missing where they are closed, because a stream has created them there.
    replaceable: BTreeSet<String>,
    /// Brokers of the target whose groups were read, with the reason if that failed.
    read: BTreeMap<String, Option<String>>,
    settings: Option<SourceSettings>,
    singles: Semaphore,
}

#[derive(Default)]
struct SourceSettings {
    /// Settings by full name. If brokers differ, those of the first by name at which the group is open.
    groups: BTreeMap<String, Value>,
    /// Reason why the settings of some groups are missing.
    missing: Option<String>,
}

/// Reason why a group was not created.
struct Failure {
    why: String,
    /// True if the broker would refuse it again.
    lasts: bool,
}

impl<'a> GroupCreation<'a> {
    pub(super) fn new(ends: &'a Ends, link: &'a Name, target: &'a Name, replaceable: BTreeSet<String>) -> Self {
        Self {
            ends,
            link,
            target,
            replaceable,
            read: BTreeMap::new(),
            settings: None,
            singles: Semaphore::new(SINGLES),
        }
    }

    /// Creates the missing ones among these groups. Returns the reason for each group that cannot be created.
    pub(super) async fn create(
        &mut self,
        mut wanted: BTreeSet<BrokerGroup>,
        known: &mut KnownGroups,
    ) -> BTreeMap<String, String> {
        let mut refused = known.take_refused(&mut wanted);
        let KnownGroups { present, refused: lasting, .. } = known;
        let brokers: BTreeSet<&String> =
            wanted.iter().filter(|place| !present.contains(*place)).map(|(broker, _)| broker).collect();
        for broker in brokers {
            if !self.read.contains_key(broker) {
                let failure = self.read_target(broker, present).await.err();
                let why = failure.map(|error| format!("the groups of broker {broker} are not known: {error}"));
                self.read.insert(broker.clone(), why);
            }
        }
        let missing: Vec<BrokerGroup> = wanted.difference(present).cloned().collect();
        if missing.is_empty() {
            return refused;
        }
        if self.settings.is_none() {
            self.settings = Some(SourceSettings::read(self.ends).await);
        }
        let this = &*self;
        let done = &this.create_together(&missing).await;
        let created = futures::stream::iter(missing).map(|(broker, group)| async move {
            let created = this.create_one(&broker, &group, done.contains(&broker)).await;
            (broker, group, created)
        });
        let mut created = created.buffer_unordered(CONCURRENCY);
        while let Some((broker, group, created)) = created.next().await {
            match created {
                Ok(()) => {
                    tracing::info!(link = %this.link, group, broker, "a consumer group is created at the target");
                    present.insert((broker, group));
                }
                Err(Failure { why, lasts }) => {
                    let why = format!("it cannot be created at {}: {why}", this.target);
                    if lasts {
                        lasting.insert((broker, group.clone()), (why.clone(), Instant::now()));
                    }
                    refused.insert(group, why);
                }
            }
        }
        refused
    }

    /// Creates groups again that were deleted at the target alone. Their offsets may still be there, and brokers of 4.x
    /// take further ones, so no write notices it.
    pub(super) async fn restore(mut self, mut wanted: BTreeSet<BrokerGroup>, known: &mut KnownGroups) {
        if known.restored_at.is_some_and(|at| at.elapsed() < RESTORE_INTERVAL) {
            return;
        }
        let restore = async {
            let mut fresh = KnownGroups::default();
            for broker in BTreeSet::from_iter(wanted.iter().map(|(broker, _)| broker.clone())) {
                self.read_target(&broker, &mut fresh.present).await.ok()?;
                self.read.insert(broker, None);
            }
            wanted.difference(&fresh.present).next()?;
            let settings = self.settings.insert(SourceSettings::read(self.ends).await);
            wanted.retain(|(_, group)| settings.groups.contains_key(&self.ends.source_names.full(group)));
            Some(self.create(wanted, &mut fresh).await)
        };
        _ = tokio::time::timeout(RESTORE_INTERVAL, restore).await;
        known.restored_at = Some(Instant::now());
    }

    async fn read_target(&self, broker: &str, present: &mut BTreeSet<BrokerGroup>) -> Result<(), Error> {
        let groups = self.ends.target.groups(broker).await?.into_iter();
        let groups = groups.filter(|(full, usage)| *usage == GroupUse::Open || !self.replaceable.contains(full));
        let own = groups.filter_map(|(full, _)| self.ends.target_names.own(&full));
        present.retain(|(known, _)| known != broker);
        present.extend(own.map(|group| (broker.to_owned(), group)));
        Ok(())
    }

    /// Tries one request for each broker. Returns the brokers that have taken it.
    async fn create_together(&self, missing: &[BrokerGroup]) -> BTreeSet<String> {
        let batches = missing.chunk_by(|one, other| one.0 == other.0).map(|groups| async move {
            let (broker, _) = groups.first()?;
            let settings = groups.iter().filter_map(|(_, group)| self.settings_of(broker, group).ok());
            self.ends.target.create_groups(broker, settings.collect()).await.then(|| broker.clone())
        });
        join_all(batches).await.into_iter().flatten().collect()
    }

    fn settings_of(&self, broker: &str, group: &str) -> Result<Value, Failure> {
        let unknown = |why: &String| Failure { why: why.clone(), lasts: false };
        if let Some(Some(why)) = self.read.get(broker) {
            return Err(unknown(why));
        }
        let known = self.settings.as_ref();
        let settings = known.and_then(|known| known.groups.get(&self.ends.source_names.full(group)));
        let mut settings = match (settings, known.and_then(|known| known.missing.as_ref())) {
            (Some(settings), _) => settings.clone(),
            (None, Some(why)) => return Err(unknown(why)),
            // Brokers of 4.x take offsets of groups that they do not know.
            (None, None) => json!({}),
        };
        let full = self.ends.target_names.full(group);
        if let Some(settings) = settings.as_object_mut() {
            settings.insert("groupName".to_owned(), json!(full));
        }
        Ok(settings)
    }

    /// Creates a group unless it `exists`, and the topic of its retries.
    async fn create_one(&self, broker: &str, group: &str, exists: bool) -> Result<(), Failure> {
        let (settings, full) = (self.settings_of(broker, group)?, self.ends.target_names.full(group));
        let retry_queues = retry_queues(&settings);
        let created = async {
            if !exists {
                let _turn = self.singles.acquire().await;
                self.ends.target.create_group(broker, settings).await?;
            }
            self.ends.target.create_retry_topic(broker, &full, retry_queues).await
        };
        created.await.map_err(|error| Failure {
            why: error.to_string(),
            lasts: matches!(error.class(), Some(Class::NoPermission | Class::NotSupported | Class::InvalidParameter)),
        })
    }
}

impl SourceSettings {
    async fn read(ends: &Ends) -> Self {
        let mut settings = Self::default();
        for broker in &ends.source_brokers {
            match ends.source.group_settings(broker).await {
                Ok(groups) => {
                    for (group, of_group) in groups {
                        if settings.groups.get(&group).is_none_or(|first| is_closed(first) && !is_closed(&of_group)) {
                            settings.groups.insert(group, of_group);
                        }
                    }
                }
                Err(error) => {
                    settings.missing = Some(format!("cannot read the group settings of broker {broker}: {error}"))
                }
            }
        }
        settings
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn place(group: &str) -> BrokerGroup {
        ("broker-a".to_owned(), group.to_owned())
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_group_is_tried_again_after_a_while() {
        let mut known = KnownGroups::default();
        known.refused.insert(place("audit"), ("not permitted".to_owned(), Instant::now()));
        let mut left = || {
            let mut wanted = BTreeSet::from([place("audit"), place("billing")]);
            let refused = known.take_refused(&mut wanted);
            (refused.into_keys().collect::<Vec<_>>(), wanted.len())
        };
        assert_eq!(left(), (vec!["audit".to_owned()], 1));
        advance(RETRY_INTERVAL).await;
        assert_eq!(left(), (Vec::new(), 2));
    }

    #[tokio::test(start_paused = true)]
    async fn groups_with_problems_are_not_read_at_every_comparison() {
        let mut known = KnownGroups { present: ["audit", "billing"].map(place).into(), ..KnownGroups::default() };
        let mut left = |group: &str| {
            known.forget(&[group].into());
            known.present.len()
        };
        assert_eq!([left("audit"), left("billing")], [1, 1]);
        advance(RETRY_INTERVAL).await;
        assert_eq!(left("billing"), 0);
    }
}

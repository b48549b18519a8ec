//! Reads the brokers, topics, groups and waiting messages of an instance. Names are without its namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use causeway_api::migration::AssessedClient;
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::{Hosted, InstanceSpec};
use causeway_core::name::Name;
use causeway_replication::request_error::RequestError;
use causeway_replication::topic_name::{DEAD_LETTER_PREFIX, RETRY_PREFIX, is_system};
use causeway_replication::{clock, namespace};
use causeway_rocketmq::{
    BrokerSettings, Class, Client, Error, Queue, QueueExtent, Release, TopicSettings, Undelivered,
};
use causeway_runtime::connections::Purpose;
use causeway_runtime::group_names::is_reserved;

use super::progress::Progress;
use crate::context::Context;
use crate::offsets::groups::lists_all_groups;
use crate::offsets::skips::length;
use crate::settings::brokers;
use crate::text::named;
use crate::topics::is_of_brokers;

const CHECK_INTERVAL: &str = "transactionCheckInterval";

/// Settings by which a broker keeps popped messages and timers in RocksDB, where they cannot be read.
const ROCKSDB_STATE: [&str; 2] = ["popConsumerKVServiceEnable", "timerRocksDBEnable"];

/// Time for reading the transactions of a broker.
const TRANSACTIONS_TIMEOUT: Duration = Duration::from_secs(120);

/// Half messages whose decisions a broker keeps in RocksDB, where they cannot be read.
const ROCKSDB_HALVES: &str = "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC";

/// Prefix of the topic in which brokers note popped messages until they are visible again.
pub(super) const POPS_PREFIX: &str = "rmq_sys_REVIVE_LOG_";

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// True if it has only the named topics and groups, and no settings.
    pub is_hosted: bool,
    /// Those that have answered.
    pub brokers: BTreeMap<Arc<str>, Broker>,
    /// Brokers without a master, and known ones that the name servers no longer list.
    pub absent: BTreeSet<String>,
    /// Brokers that cannot be used, with the reason.
    pub too_old: BTreeMap<String, String>,
    /// Including those for retries and dead letters.
    pub topics: BTreeMap<String, Topic>,
    pub groups: BTreeMap<String, Group>,
    pub clients: Vec<AssessedClient>,
    /// By topic, if it is known.
    pub delayed: BTreeMap<Option<String>, Undelivered>,
    pub transactions: BTreeMap<Option<String>, Undelivered>,
    /// Reasons why more transactions or other messages may wait.
    pub unread_transactions: BTreeSet<String>,
    /// Reads that have failed.
    pub missing: BTreeSet<String>,
    /// Facts that these brokers never report.
    pub uncovered: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(super) struct Broker {
    pub release: Option<Release>,
    pub settings: BrokerSettings,
    /// Lead of its clock, in ms.
    pub ahead: i64,
}

#[derive(Debug, Default)]
pub(super) struct Topic {
    /// By broker.
    pub settings: BTreeMap<Arc<str>, TopicSettings>,
    pub queues: Vec<QueueExtent>,
    /// Groups with offsets or subscriptions.
    pub groups: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(super) struct Group {
    pub offsets: BTreeMap<Queue, i64>,
    /// Topics with its offsets or subscriptions, except those of retries.
    pub topics: BTreeSet<String>,
    pub clients: usize,
    pub filters_by_sql: bool,
    /// True if the brokers have only its offsets.
    pub is_unlisted: bool,
}

/// False for the topics of retries and dead letters.
pub(super) fn is_plain(topic: &str) -> bool {
    !topic.starts_with(RETRY_PREFIX) && !topic.starts_with(DEAD_LETTER_PREFIX)
}

impl Topic {
    pub(super) fn messages(&self) -> u64 {
        self.queues.iter().map(|extent| length(&extent.offsets)).sum()
    }

    pub(super) fn is_readable(&self, queue: &Queue) -> bool {
        self.settings.get(&queue.broker).is_some_and(|at| at.permission.is_readable() && queue.id < at.read_queues)
    }

    pub(super) fn hides_messages(&self) -> bool {
        self.queues.iter().any(|extent| !extent.offsets.is_empty() && !self.is_readable(&extent.queue))
    }
}

impl Group {
    /// Retained offsets that it has not consumed: all, if it has no offset in the queue.
    pub(super) fn unconsumed(&self, QueueExtent { queue, offsets, .. }: &QueueExtent) -> Range<i64> {
        self.offsets.get(queue).map_or(offsets.start, |next| offsets.start.max(*next))..offsets.end
    }

    pub(super) fn backlog(&self, topic: &Topic) -> u64 {
        topic.queues.iter().map(|extent| length(&self.unconsumed(extent))).sum()
    }
}

impl Survey {
    /// The time by a broker's clock, in ms since 1970.
    pub(super) fn now_at(&self, broker: &str) -> i64 {
        clock::now().0.saturating_add(self.brokers.get(broker).map_or(0, |broker| broker.ahead))
    }

    /// Notes that a group consumes a topic, if both exist.
    pub(super) fn join(&mut self, group: &str, topic: &str) {
        if let (Some(of_group), Some(of_topic)) = (self.groups.get_mut(group), self.topics.get_mut(topic)) {
            of_topic.groups.insert(group.to_owned());
            of_group.topics.extend((!topic.starts_with(RETRY_PREFIX)).then(|| topic.to_owned()));
        }
    }

    /// Leaves out deleted groups with their retries, and says so. Their clients must have been read.
    pub(super) fn drop_deleted_groups(&mut self, instance: &Name) {
        let deleted = self.groups.iter().filter(|(_, group)| group.is_unlisted && group.clients == 0);
        let deleted = BTreeSet::from_iter(deleted.map(|(name, _)| name.clone()));
        if deleted.is_empty() {
            return;
        }
        let is_of_deleted = |topic: &&String| self.retrying_group(topic).is_some_and(|group| deleted.contains(group));
        for topic in Vec::from_iter(self.topics.keys().filter(is_of_deleted).cloned()) {
            self.topics.remove(&topic);
        }
        self.groups.retain(|name, _| !deleted.contains(name));
        self.topics.values_mut().for_each(|topic| topic.groups.retain(|name| !deleted.contains(name)));
        self.uncovered.insert(format!("deleted groups, of which {instance} keeps only offsets: {}", named(&deleted)));
    }

    /// The group of a topic for retries. With popping consumers, the name of the consumed topic follows its own.
    pub(super) fn retrying_group<'a>(&self, topic: &'a str) -> Option<&'a str> {
        let rest = topic.strip_prefix(RETRY_PREFIX)?;
        let splits = rest.rmatch_indices(['_', '+']).filter_map(|(at, _)| rest.get(..at).zip(rest.get(at + 1..)));
        let popping = splits.filter(|(_, topic)| self.topics.contains_key(*topic)).map(|(group, _)| group);
        Some(std::iter::once(rest).chain(popping).find(|group| self.groups.contains_key(*group)).unwrap_or(rest))
    }

    /// Retries by group: those that are due and unconsumed, and those that are not due yet.
    pub(super) fn retries(&self) -> BTreeMap<&str, Undelivered> {
        let mut retries = BTreeMap::<_, Undelivered>::new();
        for (name, topic) in &self.topics {
            let Some(group) = self.retrying_group(name) else { continue };
            let due = self.groups.get(group).map_or_else(|| topic.messages(), |group| group.backlog(topic));
            retries.entry(group).or_default().add(due, None);
        }
        for (topic, waiting) in &self.delayed {
            let Some(group) = topic.as_deref().and_then(|topic| self.retrying_group(topic)) else { continue };
            retries.entry(group).or_default().add(waiting.messages, waiting.until_ms);
        }
        retries.retain(|_, retries| retries.messages > 0);
        retries
    }
}

/// Fills the survey of one instance, step by step.
pub(super) struct Reader<'a> {
    pub client: Client,
    pub spec: InstanceSpec,
    pub progress: &'a Progress,
}

impl<'a> Reader<'a> {
    /// Reads brokers, topics, groups and their offsets. Fails only if the instance does not list its brokers.
    pub(super) async fn open(
        context: &Context,
        name: &Name,
        progress: &'a Progress,
    ) -> Result<(Self, Survey), RequestError> {
        let step = format!("reading the brokers of {name}");
        progress.begin(step.clone(), 1);
        let gone = || RequestError::new(ErrorCode::NoSuchInstance, format!("there is no instance {name}"));
        let instance = context.cluster.view().instances.get(name).cloned().ok_or_else(gone)?;
        let client = context.instances.connect(name, Purpose::Lookup).await?.administration().clone();
        let mut survey = Survey { is_hosted: client.is_hosted(), ..Survey::default() };
        let listed = match client.brokers().await {
            Err(Error::NotNamed(_)) => Vec::new(),
            Err(error) if error.class() == Some(Class::NotSupported) => {
                let why = format!(
                    "{name} lists no topics; name them: causeway instance update {name} --own-group GROUP --topic \
                     TOPIC \
                     --group GROUP"
                );
                return Err(RequestError::new(ErrorCode::Unsupported, why));
            }
            listed => listed.map_err(|error| RequestError::at(name, &error))?,
        };
        let masters: Vec<_> = listed.iter().filter(|info| info.master.is_some()).map(|info| &info.name).collect();
        if masters.is_empty() && !client.is_hosted() {
            return Err(RequestError::new(
                ErrorCode::Unreachable,
                format!("no broker of {name} has a reachable master"),
            ));
        }
        survey.absent.extend(listed.iter().map(|info| info.name.to_string()).chain(instance.brokers.keys().cloned()));
        let mut of_brokers = survey.absent.clone();
        of_brokers.extend(listed.iter().map(|info| info.cluster.clone()));
        survey.absent.retain(|broker| !masters.iter().any(|master| ***master == **broker));
        let reader = Self { client, spec: instance.spec.clone(), progress };
        let read = async |broker: &Arc<str>| match reader.broker(broker).await {
            Err(error @ Error::Unsupported { .. }) => Ok((Arc::clone(broker), Err(error.to_string()))),
            read => Ok((Arc::clone(broker), Ok(read?))),
        };
        for (broker, read) in progress.each(step, &mut survey.missing, masters, read).await {
            match read {
                Ok(found) => _ = survey.brokers.insert(broker, found),
                Err(why) => _ = survey.too_old.insert(broker.to_string(), why),
            }
        }
        for (broker, _) in survey.brokers.iter().filter(|(_, broker)| broker.settings.is_empty() && !survey.is_hosted) {
            survey.missing.insert(format!("cannot read the configuration of broker {broker} of {name}"));
        }
        reader.tables(&mut survey, &of_brokers).await;
        if let Some(hosted) = &instance.spec.extensions.hosted {
            survey.groups.remove(&hosted.own_group);
            let unnamed = format!("topics and groups that {name} does not name: it is hosted, and lists none");
            survey.uncovered.extend(instance.spec.named_only().map(|_| unnamed));
            survey.uncovered.extend([
                format!("delayed messages, open transactions, retries and dead letters: {name} does not show them"),
                format!("idle producers, users and settings: {name} does not show them"),
            ]);
        }
        Ok((reader, survey))
    }

    async fn broker(&self, broker: &str) -> Result<Broker, Error> {
        let names: Vec<_> = brokers::names().into_iter().chain([CHECK_INTERVAL]).chain(ROCKSDB_STATE).collect();
        Ok(Broker {
            release: self.client.broker_release(broker).await?,
            settings: self.client.broker_settings(broker, &names).await?.unwrap_or_default(),
            ahead: self.client.clock_ahead(broker).await?,
        })
    }

    /// Opens the instance that applications leave. At a hosted one, a topic without a route may be at a broker that is
    /// away.
    pub(super) async fn open_old(
        context: &Context,
        name: &Name,
        progress: &'a Progress,
    ) -> Result<(Self, Survey), RequestError> {
        let (reader, mut survey) = Self::open(context, name, progress).await?;
        if let Some(Hosted { topics, .. }) = reader.spec.named_only() {
            if topics.is_empty() {
                let why = format!(
                    "{name} is hosted and lists no topics; name them: causeway instance update {name} --topic TOPIC"
                );
                return Err(RequestError::new(ErrorCode::InvalidRequest, why));
            }
            let gone = topics.iter().filter(|topic| !survey.topics.contains_key(*topic));
            survey.missing.extend(gone.map(|topic| format!("instance {name} has no route for topic {topic}")));
        }
        Ok((reader, survey))
    }

    /// A name without the namespace; none if it is in another.
    pub(super) fn own(&self, full: &str) -> Option<String> {
        Some(namespace::bare(&self.spec, full)).filter(|name| self.full(name) == full)
    }

    pub(super) fn full(&self, name: &str) -> String {
        namespace::within(&self.spec, name)
    }

    async fn tables(&self, survey: &mut Survey, of_brokers: &BTreeSet<String>) {
        let (client, step) = (&self.client, format!("listing the topics and groups of {}", self.spec.name));
        let read = |broker: Arc<str>| async move {
            let tables = tokio::try_join!(
                client.all_topics_on(&broker),
                client.groups(&broker),
                client.committed_offsets(&broker)
            )?;
            Ok((broker, tables))
        };
        // Unlike links, this keeps invalid names: their messages must not be overlooked.
        let is_internal = |group: &str| is_reserved(group) || group.starts_with("CID_RMQ_SYS_");
        let own_group = |full: &str| self.own(full).filter(|group| !is_internal(group));
        let tables = self.progress.each(step, &mut survey.missing, survey.brokers.keys().cloned(), read).await;
        let lists = || tables.iter().map(|(_, (_, groups, _))| groups);
        let is_complete = tables.len() == survey.brokers.len() && lists().all(lists_all_groups);
        let listed = BTreeSet::from_iter(lists().flat_map(BTreeMap::keys).filter_map(|full| own_group(full)));
        for (broker, (topics, groups, offsets)) in tables {
            for (full, settings) in topics.into_iter().filter(|(full, _)| !is_of_brokers(full, of_brokers)) {
                let Some(name) = self.own(&full).filter(|name| !is_system(name)) else { continue };
                if !name.strip_prefix(RETRY_PREFIX).or(name.strip_prefix(DEAD_LETTER_PREFIX)).is_some_and(is_internal) {
                    survey.topics.entry(name).or_default().settings.insert(Arc::clone(&broker), settings);
                }
            }
            for group in groups.keys().filter_map(|full| own_group(full)) {
                survey.groups.entry(group).or_default();
            }
            for row in offsets {
                let Some((group, topic)) = own_group(&row.group).zip(self.own(&row.topic)) else { continue };
                let queue = Queue { topic: row.topic.into(), broker: Arc::clone(&broker), id: row.queue };
                survey.groups.entry(group.clone()).or_default().offsets.insert(queue, row.offset);
                survey.join(&group, &topic);
            }
        }
        survey.groups.iter_mut().for_each(|(name, group)| group.is_unlisted = is_complete && !listed.contains(name));
    }

    /// Reads the queues of some topics, with one request for each topic and broker.
    pub(super) async fn queues(&self, survey: &mut Survey, is_wanted: impl Fn(&str) -> bool) {
        let wanted = survey.topics.iter().filter(|(name, _)| is_wanted(name));
        let places = wanted.flat_map(|(name, topic)| topic.settings.iter().map(move |place| (name, place)));
        let step = format!("reading the queues of {}", self.spec.name);
        let reads = self.progress.each(step, &mut survey.missing, places, |(name, (broker, settings))| async move {
            let queues = settings.read_queues.max(settings.write_queues);
            Ok((name.clone(), self.client.queue_extents(broker, &self.full(name), queues).await?))
        });
        for (name, queues) in reads.await {
            survey.topics.entry(name).or_default().queues.extend(queues);
        }
    }

    /// Reads open transactions and then delayed messages, the order in which a message can pass them.
    pub(super) async fn waiting(&self, survey: &mut Survey) {
        let (client, name) = (&self.client, &self.spec.name);
        if client.is_hosted() {
            return;
        }
        for (broker, Broker { settings, .. }) in &survey.brokers {
            for key in ROCKSDB_STATE.into_iter().filter(|key| settings.get(key).is_some_and(|value| value == "true")) {
                survey.unread_transactions.insert(format!(
                    "broker {broker} of {name} hides waiting messages in RocksDB: set {key}=false there once the last \
                     one is due"
                ));
            }
        }
        let step = format!("reading the waiting messages of {name}");
        let reads = self.progress.each(step, &mut survey.missing, &survey.brokers, |(broker, facts)| async move {
            let open = match client.open_transactions_within(broker, TRANSACTIONS_TIMEOUT).await {
                // Brokers of 4.x serve half messages only after their first check, a minute after the first start.
                Err(Error::TopicMissing { .. } | Error::BrokerMissing { role: "entry", .. }) => None,
                open => open?,
            };
            let halves = Queue { topic: ROCKSDB_HALVES.into(), broker: Arc::clone(broker), id: 0 };
            let may_hide = facts.release.is_none_or(|release| release >= Release::new(5, 4, 0));
            let (first, end) = if may_hide { client.bounds_by_name(&halves).await? } else { (0, 0) };
            let open = open.filter(|_| end <= first.max(0));
            let now = clock::now().0.saturating_add(facts.ahead);
            let number = |key: &str| facts.settings.get(key)?.parse::<i64>().ok();
            let checks = number("transactionCheckMax").zip(number(CHECK_INTERVAL));
            let until = checks.map(|(most, each)| now.saturating_add(most.saturating_add(1).saturating_mul(each)));
            Ok((broker, open, until, client.undelivered(broker, now).await?))
        });
        for (broker, open, until, delayed) in reads.await {
            if open.as_ref().is_none_or(|open| open.is_cut_off) {
                survey
                    .unread_transactions
                    .insert(format!("not all transactions at broker {broker} of {name} could be read"));
            }
            for (full, count) in open.unwrap_or_default().by_topic {
                let Some(topic) = self.own(&full) else { continue };
                survey.transactions.entry(Some(topic)).or_default().add(count, until);
            }
            if delayed.is_none() {
                survey.missing.insert(format!("cannot read the configuration of broker {broker} of {name}"));
            }
            for (full, waiting) in delayed.unwrap_or_default() {
                let topic = match full {
                    Some(full) if !full.starts_with(POPS_PREFIX) => {
                        let Some(topic) = self.own(&full).filter(|topic| !is_system(topic)) else { continue };
                        Some(topic)
                    }
                    other => other,
                };
                survey.delayed.entry(topic).or_default().add(waiting.messages, waiting.until_ms);
            }
        }
    }
}

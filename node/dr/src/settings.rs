//! Drift: settings of topics, consumer groups and brokers that differ at a link's standby.
//!
//! The reference is the instance that takes producers; with a two-way link, its source. Intended differences do not
//! count: topics that are closed to producers, and more queues than needed. [`topics`] and [`groups`] compare settings
//! and are pure; [`align`] applies the changes that cannot do harm. [`access`] does the same for users and their rights
//! ([`users`], [`policies`], [`resources`]), only on request; [`clear_text`] checks first that their passwords cannot
//! be read in transit. For a primary of 4.x, [`accounts`] translates its users, and `traffic` finds the types of
//! topics. [`admission`] finds the users that the standby would refuse.
//!
//! Every node checks periodically and records on the [`LinkBoard`] since when a setting differs.

pub mod access;
pub mod accounts;
pub mod admission;
pub mod align;
pub(crate) mod brokers;
pub mod clear_text;
mod group_selection;
pub mod groups;
pub mod own_groups;
pub mod policies;
pub mod resources;
pub mod topics;
pub(crate) mod traffic;
pub mod users;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::LinkId;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::clock;
use causeway_replication::request_error::{RequestError, code_of};
use causeway_rocketmq::{Accounts, BrokerSettings, Client, TopicTable};
use causeway_runtime::connections::ClientPool;
use causeway_runtime::group_names::{GroupNames, is_kept};
use causeway_runtime::proposer::Proposer;
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::Value;
use tokio::time::{sleep, timeout};

use crate::links::board::LinkBoard;
pub use crate::links::board::settings::{Scope, Setting};
use crate::links::bus_topics;
use crate::offsets::groups::Ends;
use crate::settings::access::{AccessChange, AccessTable};
use crate::settings::align::Change;
use crate::settings::topics::TopicPair;
use crate::text::counted;
use crate::topics::primary::unread;

/// Pause between two rounds. Each round checks the links that are due.
const INTERVAL: Duration = Duration::from_secs(60);

/// Number of rounds after which all links are due again. Each check transfers the settings of all topics.
const ROUNDS: u32 = 5;

/// Number of links checked concurrently.
const LINKS: usize = 16;

/// Timeout of one check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of brokers asked concurrently.
const CONCURRENCY: usize = 8;

/// Maximum number of differences that a check returns, not counting the remaining ones of the last topic, group or
/// user. The others appear once these are resolved.
pub const MOST_DIFFERENCES: usize = 1_000;

/// Way to resolve a difference.
#[derive(Debug, Clone, PartialEq)]
pub enum Remedy {
    /// A change that resolves it without harm.
    Align(Change),
    /// Reason why an operator has to decide, and the options.
    ByHand(String),
}

impl Remedy {
    fn by_hand(what: &str) -> Self {
        Self::ByHand(what.to_owned())
    }
}

impl From<AccessChange> for Remedy {
    fn from(change: AccessChange) -> Self {
        Self::Align(Change::Access(change))
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Difference {
    pub setting: Setting,
    /// Value at the instance that takes producers.
    pub at_primary: String,
    /// Value at the standby; several if its brokers differ.
    pub at_standby: String,
    /// Consequence after a switchover.
    pub why: String,
    pub remedy: Remedy,
}

/// Result of a comparison.
#[derive(Debug, Default)]
pub struct DriftReport {
    /// Sorted by setting.
    pub differences: Vec<Difference>,
    /// True if there are more than [`MOST_DIFFERENCES`].
    pub has_more: bool,
    /// Topics of the link at the standby, by broker.
    topics: BTreeMap<Arc<str>, TopicTable>,
    /// Settings of all groups at the brokers that have topics of the link.
    groups: GroupTables,
    /// Users and their rights at the standby, by broker. Empty unless requested.
    access: BTreeMap<Arc<str>, AccessTable>,
    members: accounts::Members,
    /// Users of the primary, if the caller gave them.
    pub file: Option<Arc<Accounts>>,
}

/// Settings of groups in the brokers' format, by broker and by group without its namespace.
type GroupTables = BTreeMap<Arc<str>, BTreeMap<String, Value>>;

/// Checks each link periodically until the node stops. Links checked together share their brokers' tables.
pub async fn watch<P: Proposer + Sync>(proposer: P, instances: Arc<ClientPool>, board: Arc<LinkBoard>) {
    let (instances, board, mut checked) = (&instances, &board, BTreeSet::<LinkId>::new());
    for round in (0..ROUNDS).cycle() {
        sleep(INTERVAL).await;
        if round == 0 {
            checked.clear();
        }
        let view = &proposer.view();
        let is_steady = |link: &Link| {
            link.desired == DesiredState::Running && link.operation.is_none() && !link.extensions.is_spare
        };
        let due = view.links.values().filter(|link| is_steady(link) && !checked.contains(&link.id));
        let checks = Vec::from_iter(due.map(|link| async move {
            let error = look(instances, view, link, Scope::Settings, board).await.err();
            if let Some(error) = &error {
                tracing::debug!(link = %link.spec.name, %error, "settings of a link's instances cannot be compared");
            }
            error.is_none().then_some(link.id)
        }));
        let done: Vec<_> = futures::stream::iter(checks).buffer_unordered(LINKS).collect().await;
        checked.extend(done.into_iter().flatten());
    }
}

/// Compares the instances of a link, and records the differences. `view` must have the streams of all users.
///
/// # Errors
/// [`RequestError`] if one of them does not return its settings.
pub async fn look(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &Link,
    scope: Scope,
    board: &LinkBoard,
) -> Result<(Ends, DriftReport), RequestError> {
    look_with(instances, view, link, scope, None, board).await
}

/// Value of a group that a hosted instance may have, and that its settings do not name.
pub(crate) const NOT_NAMED: &str = "not named";

/// Like [`look`]. `file` has the users of a primary with access control 1.0.
///
/// # Errors
/// [`RequestError`] if an instance does not return its settings.
pub async fn look_with(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &Link,
    scope: Scope,
    file: Option<Arc<Accounts>>,
    board: &LinkBoard,
) -> Result<(Ends, DriftReport), RequestError> {
    let (primary, standby) = (&link.primary, link.standby());
    let looked = timeout(CHECK_TIMEOUT, async {
        let ends = Ends::connect(instances, (primary, standby)).await?;
        let mut look = compare(&ends, view, link, board).await?;
        if scope == Scope::SettingsAndUsers {
            let (differences, there) = access::compare(&ends, link, &look.members, file.as_deref()).await?;
            look.differences.extend(differences);
            look.access = there;
            look.file = file;
        }
        let is_change = |found: &&mut Difference| matches!(found.remedy, Remedy::Align(_));
        for found in look.differences.iter_mut().filter(|_| ends.target.is_hosted()).filter(is_change) {
            let is_group = matches!(found.remedy, Remedy::Align(Change::CreateGroup(_)));
            found.remedy = Remedy::ByHand(format!("{standby} is hosted: change it there"));
            if is_group && !ends.target.is_managed() {
                (found.at_standby, found.why) = (NOT_NAMED.to_owned(), "it gets no offsets there".to_owned());
                found.remedy = Remedy::ByHand(format!(
                    "create it at {standby}, and name it: causeway instance update {standby} --group {}",
                    found.setting.of
                ));
            }
        }
        look.differences.sort_by(|one, other| one.setting.cmp(&other.setting));
        look.has_more = cut(&mut look.differences, MOST_DIFFERENCES);
        Ok((ends, look))
    });
    let why = format!("reading settings from {primary} and {standby} took longer than {} s", CHECK_TIMEOUT.as_secs());
    let (ends, look) = looked.await.unwrap_or_else(|_| Err(RequestError { code: ErrorCode::TimedOut, why }))?;
    let differing = look.differences.iter().map(|difference| difference.setting.clone());
    let new = board.note_drift(link.id, differing, scope, clock::now());
    if let Some(first) = new.first() {
        tracing::warn!(
            link = %link.spec.name, %standby, settings = new.len(), %first,
            "settings of the standby begin to differ; see: causeway link drift"
        );
    }
    Ok((ends, look))
}

/// Truncates sorted differences to about `most`. Returns true if there were more. Never cuts between those of one user,
/// so that allowed rights are shown and aligned together with the denied ones.
fn cut(differences: &mut Vec<Difference>, most: usize) -> bool {
    let (kept, rest) = differences.split_at(most.min(differences.len()));
    let of = |difference: &Difference| (difference.setting.kind, difference.setting.of.clone());
    let last = kept.last().map(of);
    let kept = kept.len() + rest.iter().take_while(|difference| Some(of(difference)) == last).count();
    let has_more = differences.len() > kept;
    differences.truncate(kept);
    has_more
}

async fn compare(ends: &Ends, view: &State, link: &Link, board: &LinkBoard) -> Result<DriftReport, RequestError> {
    let (primary, standby) = (&link.primary, link.standby());
    let streams: Vec<_> = view.selected_streams_from(link, primary).collect();
    let partitions = || streams.iter().flat_map(|stream| view.partitions_of(stream.id));
    let is_there = |broker: &str| ends.target_brokers.iter().any(|there| **there == *broker);
    if let Some(broker) = partitions().map(|(_, partition)| &partition.target.broker).find(|name| !is_there(name)) {
        // Its share of the queues would seem to be missing.
        let advice = crate::links::liveness::if_gone(view, link, standby, broker);
        let why = format!("broker {broker} of {standby} is down: no master registered; {advice}");
        return Err(RequestError { code: ErrorCode::Unreachable, why });
    }
    let names = |at_primary: bool| {
        let ends = streams.iter().map(|stream| if at_primary { &stream.spec.source } else { &stream.spec.target });
        ends.map(|end| end.topic.as_str()).collect::<BTreeSet<&str>>()
    };
    let here = topic_tables((&ends.source, primary), &ends.source_brokers, &names(true)).await?;
    let mut there = topic_tables((&ends.target, standby), &ends.target_brokers, &names(false)).await?;
    let knows_attributes = |tables: &BTreeMap<_, TopicTable>| tables.values().all(|table| table.knows_attributes);
    let has_attributes = knows_attributes(&here) && knows_attributes(&there);
    let mut differences = Vec::new();
    // The settings of a bus's topic are those of the bus, whichever instance is the primary.
    let of_buses = bus_topics::at(view, standby);
    for stream in streams.iter().filter(|stream| !of_buses.contains(&stream.spec.target.topic)) {
        let Some(member) = &stream.link else { continue };
        let of = |tables: &BTreeMap<Arc<str>, TopicTable>, topic: &str| {
            tables.values().filter_map(|table| table.topics.get(topic).cloned()).collect::<Vec<_>>()
        };
        if view.partitions_of(stream.id).next().is_none() {
            // The stream is about to get its topic, or never will.
            differences.extend(topics::refused_type(&member.topic, &of(&here, &stream.spec.source.topic)));
            continue;
        }
        let pair = TopicPair {
            name: &member.topic,
            at_standby: &stream.spec.target.topic,
            primary: of(&here, &stream.spec.source.topic),
            standby: of(&there, &stream.spec.target.topic),
            has_attributes,
            is_closed: link.is_closed(standby),
        };
        let mut found = pair.differences();
        if ends.source.is_hosted() || ends.target.is_hosted() {
            // Routes do not show it.
            found.retain(|found| found.setting.name != "order");
        }
        if let Some(unreadable) = found.iter_mut().find(|found| found.setting.name == topics::UNREADABLE_QUEUES) {
            let brokers =
                here.iter().filter_map(|(broker, table)| Some((broker, table.topics.get(&stream.spec.source.topic)?)));
            let messages = unread(&ends.source, view, stream, brokers).await.map_err(unreported(primary))?.unreadable;
            unreadable.why = format!("{}: {}", unreadable.why, counted(messages, "message"));
        }
        differences.extend(found);
    }
    let light_queues_here = fill_light_queues(&ends.source, &ends.source_brokers).await;
    let light_queues_there = fill_light_queues(&ends.target, &ends.target_brokers).await;
    differences.extend(topics::light_queues(&light_queues_here, &light_queues_there));
    there.retain(|_, table| !table.topics.is_empty());
    let brokers_here = broker_settings(&ends.source, &here).await.map_err(unreported(primary))?;
    let brokers_there = broker_settings(&ends.target, &there).await.map_err(unreported(standby))?;
    differences.extend(brokers::differences(&brokers_here, &brokers_there));
    let read = traffic::Read { primary: &here, standby: &there, standby_brokers: &brokers_there };
    differences.extend(board.traffic.differences(ends, view, link, read).await);
    let mut tables = GroupTables::new();
    let mut members = accounts::Members::default();
    members.topics.extend(names(true).into_iter().map(str::to_owned));
    if !link.spec.groups.include.is_empty() {
        let present = group_tables((&ends.source, primary), &ends.source_names, &ends.source_brokers).await?;
        let kept = present.values().flat_map(BTreeMap::keys).filter(|group| is_kept(link, group));
        members.groups.extend(kept.map(|group| ends.source_names.full(group)));
        let brokers: Vec<Arc<str>> = there.keys().cloned().collect();
        tables = group_tables((&ends.target, standby), &ends.target_names, &brokers).await?;
        differences.extend(group_selection::differences(ends, view, link, &present, &tables).await?);
    }
    Ok(DriftReport { differences, topics: there, groups: tables, members, ..DriftReport::default() })
}

/// Settings of the brokers that have topics of the link, and tell.
async fn broker_settings(
    client: &Client,
    tables: &BTreeMap<Arc<str>, TopicTable>,
) -> Result<Vec<BrokerSettings>, causeway_rocketmq::Error> {
    let (used, names) = (tables.iter().filter(|(_, table)| !table.topics.is_empty()), brokers::names());
    let asked = futures::stream::iter(used).map(|(broker, _)| client.broker_settings(broker, &names));
    Ok(asked.buffered(CONCURRENCY).try_collect::<Vec<_>>().await?.into_iter().flatten().collect())
}

/// True for each broker that fills light queues. Brokers that do not report it are left out.
async fn fill_light_queues(client: &Client, brokers: &[Arc<str>]) -> Vec<bool> {
    let asked = brokers.iter().map(|broker| async move { client.broker_limits(broker).await });
    let reported: Vec<_> = futures::stream::iter(asked).buffer_unordered(CONCURRENCY).collect().await;
    reported.into_iter().filter_map(|limits| limits.ok()??.light_queues).collect()
}

/// Value to show if something is missing on brokers of the standby; `None` if all have it.
fn absence<T>(standby: &[(&str, Option<T>)]) -> Option<String> {
    let missing: Vec<&str> = standby.iter().filter(|(_, found)| found.is_none()).map(|(broker, _)| *broker).collect();
    match missing.len() {
        0 => None,
        all if all == standby.len() => Some("false".to_owned()),
        _ => Some(format!("not at {}", missing.join(", "))),
    }
}

fn unreported(instance: &Name) -> impl Fn(causeway_rocketmq::Error) -> RequestError {
    move |error| RequestError {
        code: code_of(&error),
        why: format!("cannot read the settings of topics and consumer groups at instance {instance}: {error}"),
    }
}

async fn topic_tables(
    (client, instance): (&Client, &Name),
    brokers: &[Arc<str>],
    topics: &BTreeSet<&str>,
) -> Result<BTreeMap<Arc<str>, TopicTable>, RequestError> {
    let asked = brokers.iter().map(|broker| async move {
        let table = client.topic_table(broker, topics).await;
        table.map(|table| (Arc::clone(broker), table)).map_err(unreported(instance))
    });
    futures::stream::iter(asked).buffer_unordered(CONCURRENCY).try_collect().await
}

async fn group_tables(
    (client, instance): (&Client, &Name),
    names: &GroupNames,
    brokers: &[Arc<str>],
) -> Result<GroupTables, RequestError> {
    let asked = brokers.iter().map(|broker| async move {
        let mut settings = client.group_settings(broker).await.map_err(unreported(instance))?;
        settings.remove(client.own_group());
        Ok((Arc::clone(broker), names.of_groups(settings)))
    });
    futures::stream::iter(asked).buffer_unordered(CONCURRENCY).try_collect().await
}

#[cfg(test)]
mod tests {
    use causeway_api::drift::Kind;

    use super::*;

    #[test]
    fn differences_are_never_cut_inside_a_user() {
        let difference = |of: &str| Difference {
            setting: Setting { kind: Kind::Policy, of: of.to_owned(), name: "Topic:orders".to_owned() },
            at_primary: String::new(),
            at_standby: String::new(),
            why: String::new(),
            remedy: Remedy::by_hand(""),
        };
        let cut_at = |most| {
            let mut differences = ["a", "b", "b", "b", "c"].map(difference).to_vec();
            (cut(&mut differences, most), differences.len())
        };
        assert_eq!(
            [1, 2, 3, 4, 5, 6].map(cut_at),
            [(true, 1), (true, 4), (true, 4), (true, 4), (false, 5), (false, 5)]
        );
    }
}

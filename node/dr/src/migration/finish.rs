//! Checks that nothing remains at the old instance.
//!
//! It reads in the order in which messages move: clients, transactions, delayed messages, queues, copies. So a message
//! that moves on meanwhile is seen at its next place.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_api::migration::{MigrationAccount, Remainder, RemainderKind, USUAL_QUIET_SECONDS};
use causeway_core::link::{Direction, Link, Pattern};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_replication::{clock, namespace};
use causeway_rocketmq::wire::record::Record;
use causeway_runtime::group_names::is_kept;
use futures::future::join_all;
use tokio::time::timeout;

use super::account::{account, of_link};
use super::copies::{self, Copies};
use super::progress::Progress;
use super::survey::{Reader, Survey, is_plain};
use crate::context::{Asker, Context};
use crate::judge::{Kind, judge};
use crate::links::is_delivery;
use crate::links::scope::all_topics_at;
use crate::observe;

/// Time for streams to reach the ends of their queues, in a full check and before a deletion. A dormant partition
/// passes copies every 20 s.
const CATCH_UP: Duration = Duration::from_secs(30);
const SHORT_CATCH_UP: Duration = Duration::from_secs(2);

/// Longest delay of a link's deletion.
const WARNING_TIMEOUT: Duration = Duration::from_secs(5);
const MAXIMUM_WARNINGS: usize = 20;

/// Number of the newest messages of a queue among which one of a producer is looked for.
const NEWEST: i64 = 256;

#[derive(Debug, Clone)]
pub struct Options {
    pub old: Name,
    /// Empty for the whole instance.
    pub links: Vec<Name>,
    pub abandon_topics: Vec<Pattern>,
    pub abandon_groups: Vec<Pattern>,
    pub abandon_brokers: Vec<Pattern>,
    pub quiet_seconds: u32,
}

impl Options {
    pub(super) fn new(old: Name, links: Vec<Name>) -> Self {
        let (abandon_topics, abandon_groups, abandon_brokers) = Default::default();
        Self { old, links, abandon_topics, abandon_groups, abandon_brokers, quiet_seconds: USUAL_QUIET_SECONDS }
    }
}

/// Everything that was read.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub old: Survey,
    /// Topics that belong to none of the named links.
    pub others: BTreeSet<String>,
    /// Topics that a producer has just sent to, with the time at which they will have been quiet for long enough.
    pub quiet_at: BTreeMap<String, i64>,
    pub copies: Copies,
    /// The judge's findings about the copies that links have made.
    pub of_links: Vec<(Kind, Remainder)>,
}

/// Reads the old instance, and those that it is copied to.
///
/// # Errors
/// [`RequestError`] if the old instance does not list its brokers. Other failures are part of the result.
pub async fn check(
    context: &Context,
    options: &Options,
    progress: &Progress,
) -> Result<MigrationAccount, RequestError> {
    let (at, mut facts) = (clock::now(), Facts::default());
    read(context, options, progress, CATCH_UP, &mut facts).await?;
    Ok(account(&context.cluster.view(), options, &facts, at))
}

async fn read(
    context: &Context,
    options: &Options,
    progress: &Progress,
    catch_up: Duration,
    facts: &mut Facts,
) -> Result<(), RequestError> {
    let reader;
    (reader, facts.old) = Reader::open_old(context, &options.old, progress).await?;
    facts.others = others(&context.cluster.view(), options, &facts.old);
    reader.clients(&mut facts.old).await;
    reader.waiting(&mut facts.old).await;
    reader.queues(&mut facts.old, |topic| !facts.others.contains(topic)).await;
    facts.quiet_at = traffic(&reader, &mut facts.old, i64::from(options.quiet_seconds) * 1_000).await;
    facts.copies = copies::read(context, &reader, &mut facts.old, catch_up).await;
    facts.of_links = of_links(context, &options.old);
    Ok(())
}

/// Findings about the copies of the links at an instance, one for each topic.
fn of_links(context: &Context, old: &Name) -> Vec<(Kind, Remainder)> {
    let (view, mut found) = (context.cluster.view(), Vec::new());
    for link in view.links.values().filter(|link| link.has(old)) {
        let known = observe::Facts::in_memory(context, Asker::now(&view, &view, true), link);
        found.extend(of_link(&judge(observe::Facts { from: old, ..known })));
    }
    found
}

fn others(view: &State, Options { old, links, .. }: &Options, survey: &Survey) -> BTreeSet<String> {
    let mut others: BTreeSet<_> =
        survey.topics.keys().filter(|topic| !links.is_empty() && is_plain(topic)).cloned().collect();
    for link in links.iter().filter_map(|name| view.links.get(name)) {
        // A selected topic may have no stream yet.
        others.retain(|topic| link.spec.source != *old || !link.spec.selects(topic));
        for topic in all_topics_at(view, link, old) {
            others.remove(&namespace::shown(view, old.as_str(), &topic));
        }
    }
    others
}

/// Finds producers by their messages, because brokers do not list all of them, nor their topics.
async fn traffic(reader: &Reader<'_>, survey: &mut Survey, quiet_ms: i64) -> BTreeMap<String, i64> {
    let topics = survey.topics.iter().filter(|(name, _)| quiet_ms > 0 && is_plain(name));
    let queues = topics.flat_map(|(name, topic)| topic.queues.iter().map(move |extent| (name, topic, extent)));
    let queues = queues.map(|(name, topic, extent)| {
        (name, topic.is_readable(&extent.queue), extent, survey.now_at(&extent.queue.broker).saturating_sub(quiet_ms))
    });
    let recent: Vec<_> = queues.filter(|(.., extent, since)| extent.latest_ms > Some(*since)).collect();
    let step = format!("sampling the messages of {}", reader.spec.name);
    let reads =
        reader.progress.each(step, &mut survey.missing, recent, |(name, is_readable, extent, since)| async move {
            let mut latest = extent.latest_ms.filter(|_| !is_readable);
            if is_readable {
                let first = reader.client.offset_near(&extent.queue, since).await?.max(extent.offsets.start);
                let note =
                    |record: &Record| latest = latest.max((!is_delivery(record)).then_some(record.store_timestamp));
                reader.client.read_newest(&extent.queue, first..extent.offsets.end, NEWEST, note).await?;
            }
            Ok(latest.filter(|latest| *latest > since).map(|latest| (name.clone(), latest.saturating_add(quiet_ms))))
        });
    let mut quiet_at = BTreeMap::new();
    for (topic, time) in reads.await.into_iter().flatten() {
        let known = quiet_at.entry(topic).or_insert(time);
        *known = time.max(*known);
    }
    quiet_at
}

/// Says what the deletion of a link would leave behind, as far as that can be read in a few seconds.
pub async fn warnings(context: &Context, link: &Link, sees_everything: bool) -> Vec<String> {
    let instances = match link.spec.direction {
        Direction::TwoWay => vec![&link.spec.source, &link.spec.target],
        Direction::OneWay if link.copies_both_ways() => vec![link.standby()],
        Direction::OneWay => vec![&link.primary],
    };
    let found = join_all(instances.into_iter().map(|old| warnings_at(context, link, old, sees_everything))).await;
    found.into_iter().flatten().map(|warning| format!("warning: {warning}")).collect()
}

async fn warnings_at(context: &Context, link: &Link, old: &Name, sees_everything: bool) -> Vec<String> {
    use RemainderKind::{Backlog, DeadLetters, Delayed, NotSwitched, Offsets};
    let (options, mut facts) = (Options::new(old.clone(), vec![link.spec.name.clone()]), Facts::default());
    let read =
        timeout(WARNING_TIMEOUT, read(context, &options, &Progress::default(), SHORT_CATCH_UP, &mut facts)).await;
    let failure = match read {
        Ok(read) => read.err().map(|error| error.why),
        Err(_) => Some(format!("the check took longer than {} s", WARNING_TIMEOUT.as_secs())),
    };
    let mut remaining = account(&context.cluster.view(), &options, &facts, clock::now()).remaining;
    // Copies are read last. Without them, everything would look uncopied.
    remaining.retain(|one| {
        one.kind != NotSwitched && !(failure.is_some() && matches!(one.kind, Backlog | DeadLetters | Offsets))
    });
    let is_of_link = |one: &Remainder| match (&one.group, &one.topic) {
        (Some(group), _) => {
            facts.old.groups.get(group).is_some_and(|known| !known.topics.is_empty()) && is_kept(link, group)
        }
        (None, Some(topic)) => facts.old.topics.contains_key(topic) && one.kind != RemainderKind::Client,
        (None, None) => one.kind == Delayed,
    };
    let shown = remaining.iter().filter(|one| sees_everything || is_of_link(one)).take(MAXIMUM_WARNINGS);
    let mut warnings: Vec<String> = shown.map(|one| one.message.clone()).collect();
    if warnings.len() < remaining.len() {
        warnings.push(format!("more may remain at {old}, which `causeway migration finish` lists"));
    }
    warnings.extend(failure.map(|why| format!("cannot check what else remains at {old}: {why}")));
    warnings
}

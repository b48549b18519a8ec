//! Creates a stream for each topic that a link selects, within seconds.
//!
//! Every node lists the topics, because the leader may not reach an instance, and nothing has to be handed over. A
//! topic found by several nodes gets one stream. Nothing is ever deleted at the target: only people know whether the
//! deletion of a topic was intended.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::command::Command;
use causeway_core::delayed::is_delay_topic;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{LinkId, Timestamp};
use causeway_core::link::{CopyDirection, FoundTopic, Link, LinkExtensions};
use causeway_core::name::Name;
use causeway_core::outcome::{Outcome, Refusal};
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_core::topic::Endpoint;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::{ClientPool, Purpose};
use causeway_runtime::proposer::Proposer;
use futures::StreamExt as _;
use futures::future::join_all;
use tokio::time::{Instant, timeout, timeout_at};

use crate::links::board::{Findings, LinkBoard};
use crate::links::rounds;
use crate::offsets::leftovers::clamp_missing;
use crate::topics::by_default::{Examiner, Waiting};
use crate::topics::names;
use crate::topics::{Topics, look, ways};

/// Time between the starts of two checks of a link.
const INTERVAL: Duration = Duration::from_secs(2);

/// Timeout for listing the topics of an instance.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of links checked concurrently.
const CONCURRENCY: usize = 8;

/// Number of a link's topics that are proposed concurrently, and share disk barriers.
const PROPOSALS: usize = 32;

/// Delay before a refused topic is proposed again.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Topics of one link that were refused a stream, with the reason, the stream that it names, and the time.
type Refused = BTreeMap<Endpoint, (String, Option<Name>, Instant)>;

fn note_refused(found: FoundTopic, refused: &Refused, findings: &mut Findings) {
    let Some((why, twin, _)) = refused.get(&found.source) else { return };
    findings.twins.extend(twin.clone().map(|twin| (found.topic.clone(), twin)));
    findings.left_out.insert(found.topic, why.clone());
}

/// With fewer streams, a check costs less than finding out whether it is needed.
const MANY: usize = 256;

/// Time for which such a link puts off a check if only partitions and groups have changed, as they do all the time
/// while it starts. They decide only whether a topic is shown as gone.
const PUT_OFF: Duration = Duration::from_secs(20);

/// What a check depends on.
struct Grounds {
    view: Arc<State>,
    /// Hash of the topics and brokers of each instance that is copied from.
    names: Vec<u64>,
    at: Instant,
}

impl Grounds {
    async fn read(instances: &Arc<ClientPool>, view: Arc<State>, link: &Link) -> Option<Self> {
        if view.streams.len() < MANY || link.operation.is_some() || link.undecided {
            return None;
        }
        let mut hashes = Vec::new();
        for (from, _) in link.copy_directions() {
            let listed = names(&instances.connect(from, Purpose::Lookup).await.ok()?).await.ok()?;
            hashes.push(BuildHasherDefault::<DefaultHasher>::new().hash_one(listed));
        }
        Some(Self { view, names: hashes, at: Instant::now() })
    }

    fn has_topics_of(&self, Self { view, names, .. }: &Self) -> bool {
        let version = |link: &Link| (link.id, link.version);
        self.names == *names
            && self.view.links.values().map(version).eq(view.links.values().map(version))
            && Arc::ptr_eq(&self.view.catalog, &view.catalog)
            && self.view.connects_like(view)
            && self.view.streams == view.streams
    }

    fn is_like(&self, before: &Self) -> bool {
        self.has_topics_of(before)
            && self.view.links == before.view.links
            && self.view.streams_changed_since(&before.view).is_empty()
    }
}

/// Follows topics until the node stops.
pub async fn keep<P: Proposer + Sync>(proposer: P, instances: Arc<ClientPool>, board: Arc<LinkBoard>) {
    let (proposer, instances, board) = (&proposer, &instances, &board);
    let is_running = |link: &Link| link.desired == DesiredState::Running && !link.extensions.is_spare;
    let links = || {
        let view = proposer.view();
        board.keep_current(&view);
        view.links.values().filter(|link| is_running(link)).map(|link| link.id).collect()
    };
    let round = |id: LinkId, (mut refused, mut waiting, mut settled): (Refused, Waiting, Option<Grounds>)| async move {
        let link = proposer.view().link_by_id(id).filter(|link| is_running(link)).cloned();
        if let Some(link) = link {
            let grounds = timeout(INTERVAL, Grounds::read(instances, proposer.view(), &link)).await.ok().flatten();
            let both = grounds.as_ref().zip(settled.as_ref()).filter(|_| !waiting.any_is_due());
            if both.is_some_and(|(now, before)| now.has_topics_of(before) && before.at.elapsed() < PUT_OFF) {
                return (refused, waiting, settled);
            }
            if !both.is_some_and(|(now, before)| now.is_like(before)) {
                let findings = follow(proposer, instances, &link, (&mut refused, &mut waiting)).await;
                tell(&link, &board.note(id, findings.clone()), &findings);
                if findings.failure.is_some() || !findings.left_out.is_empty() {
                    return (refused, waiting, None);
                }
            }
            settled = grounds;
        }
        (refused, waiting, settled)
    };
    rounds::repeat(INTERVAL, CONCURRENCY, links, round).await;
}

/// Logs changes since the last check.
fn tell(link: &Link, before: &Findings, now: &Findings) {
    let link = &link.spec.name;
    match (&before.failure, &now.failure) {
        (None, Some(RequestError { code, why })) => {
            tracing::warn!(%link, %code, why, "failed to list the topics of a link")
        }
        (Some(_), None) => tracing::info!(%link, "topics of a link are looked for again"),
        _ => {}
    }
    for (topic, why) in now.left_out.iter().filter(|(topic, _)| !before.left_out.contains_key(*topic)) {
        tracing::warn!(%link, topic, why, "a topic of a link has no stream");
    }
    for topic in now.gone.difference(&before.gone) {
        tracing::info!(%link, topic, "a topic of a link does not exist any more; its copy stays as it is");
    }
}

/// Checks the instances of a link once.
async fn follow<P: Proposer>(
    proposer: &P,
    instances: &Arc<ClientPool>,
    link: &Link,
    (refused, waiting): (&mut Refused, &mut Waiting),
) -> Findings {
    let mut findings = Findings::default();
    // First, so that a lost source delays neither these nor the search at the primary.
    let pending = Vec::from_iter(proposer.view().pending_topics(link));
    // A standby can become the primary before its comparison.
    let clamps = link.ends().into_iter().filter(|at| **at == link.primary || !link.undecided).map(|at| {
        let topics = pending.iter().map(|found| proposer.view().topic_at(link, &found.topic, at).topic);
        clamp_missing(instances, link, at, topics.collect())
    });
    let _tried = timeout(INTERVAL, join_all(clamps)).await;
    give_streams(proposer, link, pending, refused, &mut findings).await;
    let back = proposer.view().topics_without_reverse_stream(link);
    give_streams(proposer, link, back, refused, &mut findings).await;
    let own = ways(&link.spec);
    // A lost primary may have got topics in its last seconds.
    let has_new_topics = |way: &CopyDirection<'_>| own.contains(way) || *way.0 == link.primary || link.undecided;
    // Delayed messages are copied in both directions as soon as other messages are.
    let mut all = link.copy_directions();
    all.retain(|way| link.spec.delayed || has_new_topics(way));
    all.sort_by_key(|way| *way.0 != link.primary);
    waiting.retain(|source| all.iter().any(|way| *way.0 == source.instance));
    for way in all {
        let view = proposer.view();
        let topics = match timeout(REQUEST_TIMEOUT, look(instances, &view, &link.spec, way)).await {
            Ok(Ok(topics)) => topics,
            Ok(Err(failure)) => {
                findings.failure = Some(failure);
                continue;
            }
            Err(_) => {
                let why = format!("instance {}: listing its topics took longer than {REQUEST_TIMEOUT:?}", way.0);
                findings.failure = Some(RequestError { code: ErrorCode::TimedOut, why });
                continue;
            }
        };
        let selected = if has_new_topics(&way) { topics.selected } else { Vec::new() };
        let topics = Topics { selected, ..topics };
        // Compares with the latest state: another node may have been faster.
        let mut news = news(&proposer.view(), link, way.0, &topics, &mut findings);
        let implied = Vec::from_iter(news.extract_if(.., |found| link.spec.implies_topic(&found.topic)));
        let examiner = Examiner::new(instances, &view, link, way, &topics);
        let has_brokers = !implied.is_empty() && !view.brokers_of_link(link, way.0).is_empty();
        let sources = BTreeSet::from_iter(implied.iter().map(|found| &found.source));
        waiting.retain(|source| source.instance != *way.0 || sources.contains(source));
        if !own.contains(&way) || link.extensions.declared.is_some() {
            let (view, siblings) = (&*view, LazyCell::new(|| view.neighbours(link, way.0)));
            let is_shared = |found: &mut FoundTopic| {
                view.links_at(&found.source)
                    .iter()
                    .any(|(other, _)| siblings.iter().any(|sibling| sibling.id == other.id))
            };
            // A topic of this link is among them if the proposal of its stream back has failed.
            let is_known = |found: &mut FoundTopic| view.link_stream(link, &found.target).is_some() || is_shared(found);
            let known = Vec::from_iter(news.extract_if(.., is_known));
            news = [known, without_residents(instances, link, news, refused, &mut findings).await].concat();
        }
        give_streams(proposer, link, news, refused, &mut findings).await;
        let admitted = admitted(&examiner, implied, has_brokers, waiting).await;
        give_streams(proposer, link, admitted, refused, &mut findings).await;
    }
    findings
}

/// The topics that a link can copy by default. It reads delayed messages only at the brokers of its other topics, so
/// these wait until it has some.
async fn admitted(
    examiner: &Examiner<'_>,
    mut topics: Vec<FoundTopic>,
    has_brokers: bool,
    waiting: &mut Waiting,
) -> Vec<FoundTopic> {
    for found in topics.extract_if(.., |found| is_delay_topic(&found.topic) && !has_brokers) {
        waiting.keep_due(found.source);
    }
    topics.retain(|found| waiting.is_due(&found.source));
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let examined = futures::stream::iter(topics)
        .map(|found| async move { (timeout_at(deadline, Box::pin(examiner.admit(&found))).await, found) });
    let mut admitted = Vec::new();
    for (verdict, found) in examined.buffer_unordered(PROPOSALS).collect::<Vec<_>>().await {
        match verdict {
            Ok(Ok(())) => admitted.push(found),
            Ok(Err(_)) => waiting.put_off(found.source),
            Err(_) => waiting.keep_due(found.source),
        }
    }
    admitted
}

/// Leaves out topics that were in use at the target before it first became the primary. They are its own, and the way
/// back would close them.
async fn without_residents(
    instances: &Arc<ClientPool>,
    link: &Link,
    topics: Vec<FoundTopic>,
    refused: &mut Refused,
    findings: &mut Findings,
) -> Vec<FoundTopic> {
    let mut born = Vec::new();
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    for found in topics {
        if is_delay_topic(&found.topic) {
            born.push(found);
            continue;
        }
        if !refused.contains_key(&found.source) {
            match timeout_at(
                deadline,
                was_used_before(instances, &found.source, link.both_ways_since.unwrap_or(link.created_at)),
            )
            .await
            {
                Ok(Ok(false)) => born.push(found.clone()),
                Ok(Ok(true)) => {
                    let (source, target) = (&found.target.instance, &found.source.instance);
                    let why =
                        format!("it was in use at {target} before the move: exclude it, or create it at {source}");
                    refused.insert(found.source.clone(), (why, None, Instant::now()));
                }
                Ok(Err(failure)) => _ = findings.left_out.insert(found.topic.clone(), failure.why),
                // The next check continues with it.
                Err(_) => {}
            }
        }
        note_refused(found, refused, findings);
    }
    born
}

/// True if a topic has messages from before a time, or has had some that are gone.
async fn was_used_before(instances: &Arc<ClientPool>, end: &Endpoint, time: Timestamp) -> Result<bool, RequestError> {
    let client = instances.connect(&end.instance, Purpose::Lookup).await?;
    for queue in client.refresh_route(&end.topic).await?.readable_queues() {
        let by_broker = time.0.saturating_add(client.clock_ahead(&queue.broker).await?);
        if client.offset_at(&queue, by_broker).await? > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn give_streams<P: Proposer>(
    proposer: &P,
    link: &Link,
    topics: Vec<FoundTopic>,
    refused: &mut Refused,
    findings: &mut Findings,
) {
    refused.retain(|_, (.., at)| at.elapsed() < RETRY_INTERVAL);
    let (again, new): (Vec<_>, Vec<_>) = topics.into_iter().partition(|found| refused.contains_key(&found.source));
    // Asked before each proposal, because all nodes go through the same list.
    let is_followed = |found: &FoundTopic| proposer.view().link_stream(link, &found.source).is_some();
    let proposals =
        futures::stream::iter(new.into_iter().filter(|found| !is_followed(found))).map(|found| async move {
            let outcome = proposer.propose(Command::FollowTopic { link: link.id, found: found.clone() }).await;
            (found, outcome.map_err(|error| error.to_string()))
        });
    let answers: Vec<_> = proposals.buffer_unordered(PROPOSALS).collect().await;
    for (found, outcome) in answers {
        match outcome {
            Ok(Outcome::Refused(refusal)) => {
                let twin = if let Refusal::DuplicateStream(twin) = &refusal { Some(twin.clone()) } else { None };
                refused.insert(found.source.clone(), (refusal.to_string(), twin, Instant::now()));
                note_refused(found, refused, findings);
            }
            Ok(Outcome::StreamCreated(_)) => {
                // Its topic at the other instance belongs to the link now, however old it is.
                refused.remove(&found.target);
                let from = &found.source.instance;
                tracing::info!(link = %link.spec.name, topic = found.topic, %from, "a topic of a link is followed");
            }
            Ok(_) => {}
            Err(why) => {
                let why = format!("streams of new topics could not be committed: {why}");
                findings.failure = Some(RequestError { code: ErrorCode::Unavailable, why });
            }
        }
    }
    for found in again {
        note_refused(found, refused, findings);
    }
}

/// Selects the topics that have no stream of the link yet. Records unsuitable and deleted ones in `findings`.
fn news(view: &State, link: &Link, source: &Name, topics: &Topics, findings: &mut Findings) -> Vec<FoundTopic> {
    let Topics { selected, delayed, unfit, all, present } = topics;
    findings.left_out.extend(unfit.clone().into_iter().filter(|(topic, _)| !link.spec.implies_topic(topic)));
    let of_way = view.streams_of_link(&link.spec.name).filter(|stream| stream.spec.source.instance == *source);
    let mut followed = BTreeSet::new();
    for stream in of_way {
        let is_known = || {
            view.partitions_of(stream.id)
                .all(|(id, partition)| partition.queue.phase.is_over() || present.contains(partition.source_broker(id)))
        };
        // A topic that the link no longer selects is not reported.
        let is_gone = !all.contains(&stream.spec.source.topic)
            && link.spec.selects_stream(stream)
            && stream.comparing_since().is_none()
            && is_known();
        if let Some(member) = stream.link.as_ref().filter(|_| is_gone) {
            findings.gone.insert(member.topic.clone());
        }
        followed.insert(&stream.spec.source);
    }
    let LinkExtensions { deleted, pending, .. } = &view.link_by_id(link.id).unwrap_or(link).extensions;
    findings.gone.extend(deleted.keys().filter(|topic| link.spec.selects(topic)).cloned());
    let is_new = |found: &&FoundTopic| {
        !followed.contains(&found.source) && !deleted.contains_key(&found.topic) && !pending.contains_key(&found.topic)
    };
    selected.iter().chain(delayed).filter(is_new).cloned().collect()
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    fn found(topic: &str) -> FoundTopic {
        let end = |instance: &str| Endpoint { instance: name(instance), topic: topic.to_owned() };
        FoundTopic { topic: topic.to_owned(), source: end("qingdao"), target: end("hohhot") }
    }

    #[test]
    fn what_has_a_stream_is_no_news_and_what_is_gone_is_reported() {
        let view = with_a_link();
        let link = &view.links[&name("dr")];
        let look = |topics: &[&str]| {
            let selected = topics.iter().map(|topic| found(topic)).collect();
            let all = topics.iter().map(|topic| (*topic).to_owned()).collect();
            let mut findings = Findings::default();
            let new =
                news(&view, link, &link.spec.source, &Topics { selected, all, ..Topics::default() }, &mut findings);
            (new.into_iter().map(|found| found.topic).collect::<Vec<_>>(), findings.gone)
        };
        assert_eq!(look(&["refunds", "fresh"]), (vec!["fresh".to_owned()], BTreeSet::new()));
        assert_eq!(look(&[]), (Vec::new(), ["refunds".to_owned()].into()));
    }
}

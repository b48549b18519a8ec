//! Looks afresh at the primary of a link, for what the figures of its streams cannot show.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::link::{Link, LinkSpec, Pattern, Selection};
use causeway_core::partition::PartitionId;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::Endpoint;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{Client, Error, OpenTransactions, Queue, TopicSettings};
use causeway_runtime::connections::ClientPool;
use futures::future::{join_all, try_join_all};
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::time::timeout;

use crate::links::client_with_masters;
use crate::links::hazards::Hazards;
use crate::links::routes::{Routes, Tables};
use crate::links::scope::topics_at;
use crate::topics;
use crate::topics::by_default::Examiner;
use crate::topics::dead_letters::{Unprotected, sort_out};

/// A lost primary must not hold up the other checks.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Primary {
    /// Topics for which a name server gives producers no queue.
    pub closed: BTreeSet<String>,
    /// Name servers at which a move could not see the topics close.
    pub silent_name_servers: Vec<String>,
    /// Topics of the link that no master has.
    pub missing: BTreeSet<String>,
    /// Partitions whose master answers, and does not have their topic.
    pub without_topic: BTreeSet<PartitionId>,
    /// Selected topics without a stream.
    pub unfollowed: BTreeSet<String>,
    /// Dead letters that nobody copies, by group.
    pub dead_letters: BTreeMap<String, Unprotected>,
    /// Queues that nobody copies, by topic.
    pub unread: BTreeMap<String, Unread>,
    /// Open transactions in the link's topics; none if a broker does not tell.
    pub transactions: Option<u64>,
    pub hazards: Hazards,
}

/// Messages in queues that nobody copies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Unread {
    /// In queues that the stream has not found yet. No lag includes them.
    pub unknown: u64,
    /// In queues that cannot be read, whether or not it has found them.
    pub unreadable: u64,
}

impl Primary {
    /// Number of messages that no lag includes.
    #[must_use]
    pub fn uncounted(&self) -> u64 {
        self.unread.values().map(|unread| unread.unknown).fold(0, u64::saturating_add)
    }
}

/// Asks the name servers and the masters of the primary.
///
/// # Errors
/// [`RequestError`] if a master does not answer.
pub async fn look(instances: &Arc<ClientPool>, view: &State, link: &Link) -> Result<Primary, RequestError> {
    let why = format!("the brokers of {} did not answer within {} s", link.primary, TIMEOUT.as_secs());
    timeout(TIMEOUT, ask(instances, view, link)).await.unwrap_or(Err(RequestError::new(ErrorCode::TimedOut, why)))
}

async fn ask(instances: &Arc<ClientPool>, view: &State, link: &Link) -> Result<Primary, RequestError> {
    let (at, failed) = (&link.primary, |error| RequestError::at(&link.primary, &error));
    let (client, masters) = client_with_masters(instances, at).await?;
    let moved = topics_at(view, link, at);
    let names = Vec::from_iter(moved.iter().cloned());
    let all_groups = Selection { include: vec![Pattern::everything()], exclude: Vec::new() };
    let with_dead_letters = LinkSpec { dead_letters: all_groups, ..link.spec.clone() };
    let (tables, routes, listed, transactions) = tokio::join!(
        try_join_all(masters.iter().map(|master| client.topics_on(master, &names))),
        Routes::read(&client, &names),
        topics::look(instances, view, &with_dead_letters, (at, link.standby())),
        open_transactions(&client, &masters, &moved),
    );
    let tables: Tables = masters.into_iter().zip(tables.map_err(failed)?).collect();
    let counts = futures::stream::iter(view.selected_streams_from(link, at)).map(|stream| async {
        let topic = &stream.spec.source.topic;
        let found = tables.iter().filter_map(|(broker, table)| Some((broker, table.get(topic)?)));
        Ok((topic.clone(), unread(&client, view, stream, found).await?))
    });
    let unread = counts.buffered(client.concurrency()).try_collect().await.map_err(failed)?;
    let is_closed = |topic: &String| {
        let mut shown = routes.listings.values().filter_map(|listing| listing.routes.get(topic.as_str()));
        let is_passed_on = || {
            view.links_at(&Endpoint { instance: at.clone(), topic: topic.clone() })
                .iter()
                .any(|(other, _)| other.is_closed(at) || other.id != link.id && other.is_moving())
        };
        shown.any(|route| route.writable_queues().is_empty()) && !is_passed_on()
    };
    let followed: BTreeSet<_> = view.selected_streams_from(link, at).map(|stream| &stream.spec.source).collect();
    let listed = listed?;
    let deleted = listed.selected.iter().filter(|found| link.extensions.deleted.contains_key(&found.topic));
    let deleted = Vec::from_iter(deleted.map(|found| found.source.topic.clone()));
    let asked = tables.keys().filter(|_| !deleted.is_empty()).map(|master| client.topics_on(master, &deleted));
    let recreated =
        BTreeSet::from_iter(try_join_all(asked).await.map_err(failed)?.into_iter().flat_map(BTreeMap::into_keys));
    let unfollowed = listed.selected.iter().filter(|found| match link.extensions.deleted.get(&found.topic) {
        // It was created again a moment ago. Its copy at the other instance does not count.
        Some(deleted) => deleted.instance == *at && recreated.contains(&found.source.topic),
        None => !followed.contains(&found.source),
    });
    let examiner = Examiner::new(instances, view, link, (at, link.standby()), &listed);
    let (unfollowed, dead_letters) = Box::pin(sort_out((&client, &examiner), link, unfollowed.collect())).await;
    Ok(Primary {
        without_topic: without_topic(&client, (view, link), &tables, &moved).await,
        missing: moved
            .iter()
            .filter(|topic| !tables.values().any(|table| table.contains_key(*topic)))
            .cloned()
            .collect(),
        closed: moved.into_iter().filter(is_closed).collect(),
        silent_name_servers: routes.silent().filter(|_| client.can_close()).map(ToString::to_string).collect(),
        unfollowed: unfollowed.into_iter().collect(),
        dead_letters,
        unread,
        transactions,
        hazards: Hazards::read(&client, &tables, &routes).await,
    })
}

/// Partitions whose master lacks their topic. `tables` were read for the `moved` topics, which leaves out dead letters.
async fn without_topic(
    client: &Client,
    (view, link): (&State, &Link),
    tables: &Tables,
    moved: &BTreeSet<String>,
) -> BTreeSet<PartitionId> {
    let streams = || view.selected_streams_from(link, &link.primary).map(|stream| (stream, &stream.spec.source.topic));
    let others = Vec::from_iter(streams().map(|(_, topic)| topic).filter(|topic| !moved.contains(*topic)).cloned());
    let asked = tables.keys().filter(|_| !others.is_empty());
    let answers = asked.map(async |master| Some((Arc::clone(master), client.topics_on(master, &others).await.ok()?)));
    let of_others = Tables::from_iter(join_all(answers).await.into_iter().flatten());
    let missing = streams().flat_map(|(stream, topic)| {
        let tables = if moved.contains(topic) { tables } else { &of_others };
        view.partitions_of(stream.id)
            .filter(|(id, part)| tables.get(part.source_broker(id)).is_some_and(|table| !table.contains_key(topic)))
    });
    missing.map(|(id, _)| id.clone()).collect()
}

/// Number of undecided half messages for these topics; none if a broker does not tell all of them.
pub async fn open_transactions(client: &Client, masters: &[Arc<str>], topics: &BTreeSet<String>) -> Option<u64> {
    sum_transactions(join_all(masters.iter().map(|master| client.open_transactions(master))).await, topics)
}

/// Adds up the answers of brokers for these topics; none if one is incomplete.
pub(crate) fn sum_transactions(
    answers: Vec<Result<Option<OpenTransactions>, Error>>,
    topics: &BTreeSet<String>,
) -> Option<u64> {
    let counts = answers.into_iter().map(|answer| {
        let open = answer.ok()?.filter(|open| !open.is_cut_off)?;
        Some(topics.iter().filter_map(|topic| open.by_topic.get(topic)).sum::<u64>())
    });
    counts.sum()
}

/// Counts the messages in those queues of a stream's topic that it does not know, or cannot read.
pub(crate) async fn unread<'a>(
    client: &Client,
    view: &State,
    stream: &Stream,
    brokers: impl Iterator<Item = (&'a Arc<str>, &'a TopicSettings)>,
) -> Result<Unread, Error> {
    let partitions: BTreeMap<_, _> = view
        .partitions_of(stream.id)
        .filter(|(_, part)| !part.queue.is_replaced())
        .map(|(id, part)| ((part.source_broker(id), id.source.queue), part))
        .collect();
    let mut unread = Unread::default();
    // The lag of a stream without queues is unknown anyway.
    for (broker, settings) in brokers.filter(|_| !partitions.is_empty()) {
        for id in 0..settings.write_queues {
            let partition = partitions.get(&(&**broker, id));
            let is_known = partition.is_some_and(|partition| !partition.queue.phase.is_over());
            let is_readable = id < settings.read_queues && settings.permission.is_readable();
            if is_known && is_readable {
                continue;
            }
            let queue = Queue { topic: stream.spec.source.topic.as_str().into(), broker: Arc::clone(broker), id };
            let (first, end) = client.bounds_by_name(&queue).await?;
            let copied =
                partition.and_then(|partition| partition.checkpoint.as_ref()).map_or(0, |done| done.source_next);
            // A shorter queue has begun again.
            let copied = if end < copied { 0 } else { copied };
            let messages = u64::try_from(end.saturating_sub(first.max(copied))).unwrap_or(0);
            if !is_known {
                unread.unknown = unread.unknown.saturating_add(messages);
            }
            if !is_readable {
                unread.unreadable = unread.unreadable.saturating_add(messages);
            }
        }
    }
    Ok(unread)
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::stub::{Stub, StubOptions};
    use causeway_runtime::connections::Purpose;
    use causeway_runtime::connections::settings::ConnectionSettings;
    use causeway_runtime::secrets::SecretStore;
    use causeway_test_support::two_streams::{name, with_topics};
    use tokio::sync::watch;

    use super::*;

    #[tokio::test]
    async fn partitions_without_a_topic_are_found_also_among_topics_that_no_move_closes() {
        let mut view = with_topics(4).state;
        for id in Vec::from_iter(view.partitions.keys().cloned()) {
            view.partitions.get_mut(&id).unwrap().queue.broker = Some("stub".into());
        }
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        view.instances.get_mut(&name("qingdao")).unwrap().spec.name_servers = vec![stub.address()];
        let directory = tempfile::tempdir().unwrap();
        let secrets = Arc::new(SecretStore::open(directory.path()).unwrap());
        let (_sender, watched) = watch::channel(Arc::new(view.clone()));
        let instances = Arc::new(ClientPool::new(watched, secrets, ConnectionSettings::default(), name("default")));
        let client = instances.connect(&name("qingdao"), Purpose::Lookup).await.unwrap();
        stub.store().create_topic("t0", 1);
        stub.store().create_topic("t2", 1);

        let moved = ["t0", "t1"].map(str::to_owned);
        let tables = Tables::from([("stub".into(), client.topics_on("stub", &moved).await.unwrap())]);
        let (link, moved) = (&view.links[&name("dr")], moved.into());
        let found = without_topic(&client, (&view, link), &tables, &moved).await;
        let streams = view.streams.values().filter(|stream| found.iter().any(|id| id.stream == stream.id));
        assert_eq!(Vec::from_iter(streams.map(|stream| &stream.spec.source.topic)), ["t1", "t3"]);
        assert!(without_topic(&client, (&view, link), &Tables::new(), &moved).await.is_empty(), "nobody has answered");
    }
}

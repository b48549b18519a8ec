//! Topics and messages of an instance: the search by key, id or time, and one message with its copies. Only reads.

mod consumers;
mod counterparts;
mod linked;

use std::collections::{BTreeMap, BTreeSet};

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::List;
use causeway_api::message::{MessageList, MessagePlace, MessageQuery, MessageTrace, StoredMessage};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_core::state::{ForeignEvents, State};
use causeway_core::topic::{Endpoint, QueueId};
use causeway_replication::rocketmq::queue_of;
use causeway_replication::{namespace, topic_name};
use causeway_rocketmq::{Client, Error as Failure};
use futures::StreamExt as _;

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::http::scope::matched;
use crate::instances::clusters::with_cluster;
use crate::instances::find;
use crate::state::AppState;
use crate::streams::copy_plan::{connect, unreachable, within_time};
use crate::streams::messages::{Found, Selection, one, select_or_cut};
use crate::streams::trial::shown_up_to;

const DEFAULT_MESSAGES: u8 = 20;
const MAXIMUM_MESSAGES: u8 = 100;
/// Bytes of a body in a list, and of a single message.
const BEGINNING_BYTES: usize = 200;
const BODY_BYTES: usize = 256 * 1024;
/// Maximum number of topics of a search in the index, and of one by time, which reads every queue.
const MAXIMUM_TOPICS: (usize, usize) = (5_000, 200);
/// Number of topics that are searched concurrently in the index. By time, their queues are.
const CONCURRENT_TOPICS: usize = 8;
/// Number of entries that a broker returns from its index.
const INDEX_ENTRIES: usize = 32;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/instances/{name}/topics", list_topics, Permission::Operator).answer::<List<String>>(),
        Route::get("/v1/instances/{name}/messages", search, Permission::Operator)
            .query::<MessageQuery>()
            .answer::<MessageList>(),
        Route::get("/v1/instances/{name}/message", show, Permission::Operator)
            .query::<MessagePlace>()
            .answer::<MessageTrace>(),
    ]
}

/// A user at an instance.
struct Visit<'a> {
    site: &'a AppState,
    who: &'a Identity,
    /// The user's view.
    view: &'a State,
    instance: InstanceSpec,
    foreign: Option<ForeignEvents>,
    /// The only topics of a user who is limited to streams, and not to topics.
    own: Option<BTreeSet<Endpoint>>,
}

impl<'a> Visit<'a> {
    fn new(site: &'a AppState, who: &'a Identity, view: &'a State, instance: &str) -> Result<Self, Error> {
        let foreign = who.foreign_events(&site.context.cluster.view());
        let own = who.has_no_topics().then(|| who.topics_of_streams(view));
        Ok(Self { site, who, view, foreign, own, instance: with_cluster(find(view, instance)?) })
    }

    fn may_read(&self, topic: &str) -> bool {
        self.who.includes_topic(&self.instance, topic)
            && !self.is_foreign(&self.instance.name, topic)
            && self.own.as_ref().is_none_or(|own| own.contains(&matched(&self.instance, topic)))
    }

    fn is_foreign(&self, instance: &Name, topic: &str) -> bool {
        self.foreign.as_ref().is_some_and(|events| events.contains(instance, topic))
    }

    /// Name of a topic at the brokers.
    fn topic(&self, typed: &str) -> Result<String, Error> {
        let topic = namespace::within(&self.instance, typed.trim());
        if self.may_read(&topic) {
            return Ok(topic);
        }
        let (user, instance) = (&self.who.user, &self.instance.name);
        Err(Error::Forbidden(format!("user {user} may not read the topic {instance}/{typed}")))
    }

    async fn topics(&self, client: &Client) -> Result<Vec<String>, Error> {
        let mut topics = client.topics().await.map_err(|error| self.failed(&error))?;
        let is_own = |topic: &str| namespace::within(&self.instance, &namespace::bare(&self.instance, topic)) == topic;
        topics.retain(|topic| topic_name::is_ordinary(topic) && is_own(topic) && self.may_read(topic));
        topics.sort();
        Ok(topics)
    }

    /// Runs work with a client of its own, within the limits for requests that connect to instances.
    async fn with_client<T>(&self, work: impl AsyncFnOnce(&Client) -> Result<T, Error>) -> Result<T, Error> {
        let _permit = self.site.probe_permit()?;
        within_time(async {
            let client = connect(&self.site.context, self.instance.clone()).await?;
            let done = work(&client).await;
            client.close().await;
            done
        })
        .await
    }

    fn failed(&self, error: &Failure) -> Error {
        unreachable(&self.instance.name, error)
    }
}

async fn list_topics(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = who.view(site.context.cluster.view());
    let visit = Visit::new(&site, &who, &view, &path)?;
    let topics = visit.with_client(async |client| visit.topics(client).await).await?;
    let items = topics.iter().map(|topic| namespace::bare(&visit.instance, topic)).collect();
    Ok(json(&List::<String> { items, next: None }))
}

async fn search(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let mut query: MessageQuery = read_query(&request)?;
    for text in [&mut query.topic, &mut query.key, &mut query.id] {
        *text = text.as_deref().map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned);
    }
    let limit = query.limit.unwrap_or(DEFAULT_MESSAGES);
    if !(1..=MAXIMUM_MESSAGES).contains(&limit) {
        return Err(Error::field(ErrorCode::InvalidRequest, "limit", format!("it is 1 to {MAXIMUM_MESSAGES}")));
    }
    if query.key.is_some() && query.id.is_some() {
        return Err(Error::field(ErrorCode::InvalidRequest, "id", "search by key or by id, not by both"));
    }
    let view = who.view(site.context.cluster.view());
    let visit = Visit::new(&site, &who, &view, &path)?;
    let named = query.topic.as_deref().map(|topic| visit.topic(topic)).transpose()?;
    let search = async |client: &Client| {
        let topics = match named {
            Some(topic) => vec![topic],
            None => visit.topics(client).await?,
        };
        search_topics(&visit, client, &topics, &query, limit.into()).await
    };
    Ok(json(&visit.with_client(search).await?))
}

async fn search_topics(
    visit: &Visit<'_>,
    client: &Client,
    topics: &[String],
    query: &MessageQuery,
    limit: usize,
) -> Result<MessageList, Error> {
    let uses_index = query.key.is_some() || query.id.is_some();
    let (maximum, concurrent) = if uses_index { (MAXIMUM_TOPICS.0, CONCURRENT_TOPICS) } else { (MAXIMUM_TOPICS.1, 1) };
    if topics.len() > maximum {
        let message =
            format!("the instance has {} topics, and this search reads at most {maximum}: name one", topics.len());
        return Err(Error::field(ErrorCode::InvalidRequest, "topic", message));
    }
    let of_topic = async |topic| {
        let found =
            if uses_index { in_index(client, topic, query).await } else { by_time(client, topic, query, limit).await };
        (topic, found)
    };
    let mut answers = futures::stream::iter(topics).map(String::as_str).map(of_topic).buffer_unordered(concurrent);
    let (mut items, mut unsearched, mut has_more) = (Vec::new(), BTreeMap::new(), false);
    while let Some((topic, answer)) = answers.next().await {
        let Hits { found, is_cut, unanswered } = match answer {
            Err(error) if topics.len() == 1 => return Err(visit.failed(&error)),
            answer => answer.unwrap_or_else(|error| Hits { unanswered: Some(error.to_string()), ..Hits::default() }),
        };
        unsearched.extend(unanswered.map(|why| (namespace::bare(&visit.instance, topic), why)));
        items.extend(found.iter().map(|found| stored(&visit.instance, found, BEGINNING_BYTES)));
        items.sort_by_key(|item| (item.stored_at, item.place.offset));
        has_more |= is_cut || items.len() > limit;
        // From a time on, the first ones are wanted; otherwise the newest.
        if query.since.is_none() {
            items.drain(..items.len().saturating_sub(limit));
        }
        items.truncate(limit);
    }
    Ok(MessageList { items, has_more, unsearched })
}

/// Result for one topic.
#[derive(Default)]
struct Hits {
    found: Vec<Found>,
    is_cut: bool,
    /// Reason why a broker was not searched.
    unanswered: Option<String>,
}

async fn by_time(client: &Client, topic: &str, query: &MessageQuery, limit: usize) -> Result<Hits, Failure> {
    let most = limit.saturating_add(1);
    let selection = match (query.since, query.until) {
        (None, None) => Selection::Newest(most),
        (None, Some(until)) => Selection::Before { until, most },
        (since, until) => Selection::Between { since, until, most },
    };
    let (found, is_cut) = select_or_cut(client, topic, selection).await?;
    Ok(Hits { found, is_cut, unanswered: None })
}

async fn in_index(client: &Client, topic: &str, query: &MessageQuery) -> Result<Hits, Failure> {
    let mut brokers: Vec<_> =
        client.route(topic).await?.readable_queues().into_iter().map(|queue| queue.broker).collect();
    brokers.dedup();
    let mut hits = Hits::default();
    for broker in brokers {
        let answer = match (&query.id, &query.key) {
            (Some(id), _) => client.messages_of_key(&broker, topic, id).await,
            (None, key) => client.messages_with_key(&broker, topic, key.as_deref().unwrap_or_default()).await,
        };
        let records = answer.map_err(|error| error.to_string()).and_then(|records| {
            records.ok_or_else(|| format!("broker {broker} does not search its index: search by time instead"))
        });
        let Ok(mut records) = records.map_err(|why| hits.unanswered = Some(why)) else { continue };
        hits.is_cut |= records.len() >= INDEX_ENTRIES;
        records.dedup_by_key(|record| record.physical_offset);
        records.retain(|record| {
            let at = Timestamp(record.store_timestamp);
            query.since.is_none_or(|since| since <= at) && query.until.is_none_or(|until| at < until)
        });
        let queue = |queue| queue_of(topic, &QueueId { broker: broker.to_string(), queue });
        hits.found.extend(records.into_iter().map(|record| Found { queue: queue(record.queue_id), record }));
    }
    Ok(hits)
}

async fn show(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let MessagePlace { topic, broker, queue, offset } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let visit = Visit::new(&site, &who, &view, &path)?;
    let place = queue_of(&visit.topic(&topic)?, &QueueId { broker: broker.clone(), queue });
    let trace = async |client: &Client| {
        let found = one(client, place, offset).await.map_err(|error| visit.failed(&error))?;
        let gone = format!("queue {broker}/{queue} has no message at offset {offset}; retention may have removed it");
        let found = found.ok_or_else(|| Error::field(ErrorCode::InvalidRequest, "offset", gone))?;
        let here = Endpoint { instance: visit.instance.name.clone(), topic: found.queue.topic.to_string() };
        let (mut ends, searched) =
            futures::join!(counterparts::look_up(&visit, &found), linked::search(&visit, &here, &found));
        let others = linked::merge(searched, &ends);
        linked::correct(&mut ends, &others, &found);
        let counterparts = ends.into_iter().map(|end| counterparts::shown(&visit, &found, end)).collect();
        let all = [(here, Ok(found.clone()))].into_iter().chain(others);
        let instances = futures::future::join_all(all.map(|(end, lookup)| linked::shown(&visit, end, lookup))).await;
        Ok(MessageTrace { found: stored(&visit.instance, &found, BODY_BYTES), counterparts, instances })
    };
    Ok(json(&visit.with_client(trace).await?))
}

fn stored(instance: &InstanceSpec, Found { queue, record }: &Found, body_bytes: usize) -> StoredMessage {
    StoredMessage {
        instance: instance.name.clone(),
        place: MessagePlace {
            topic: namespace::bare(instance, &queue.topic),
            broker: queue.broker.to_string(),
            queue: queue.id,
            offset: record.queue_offset,
        },
        born_at: Timestamp(record.born_timestamp),
        stored_at: Timestamp(record.store_timestamp),
        message: shown_up_to(record, body_bytes),
    }
}

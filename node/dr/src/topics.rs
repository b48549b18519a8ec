//! Selects the topics of an instance that a link copies, and maps them to their targets.
//!
//! Dead-letter topics are selected by their consumer group, and keep their names. Retry topics and system topics of
//! brokers are never selected. System topics include those named like a broker or a cluster, and those that receive
//! replies.
//!
//! [`sync`] creates a stream for each topic, within the limit of [`size`]. [`primary`] finds messages that no stream
//! knows of. [`refill`] notices lost messages, and compares topics.
//! `retention` resolves harmless faults. [`by_default`] admits the topics that nobody has asked for, and
//! [`dead_letters`] counts those that stay unprotected.

pub mod by_default;
pub mod dead_letters;
pub mod primary;
pub mod refill;
mod retention;
pub mod size;
pub mod sync;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use causeway_core::bus::{BusSpec, Object};
use causeway_core::delayed::{is_delay_topic, storage_topic};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::InstanceSpec;
use causeway_core::link::{CopyDirection, Direction, FoundTopic, LinkSpec, TopicMapping};
use causeway_core::name::Name;
use causeway_core::state::{ForeignEvents, State};
use causeway_core::topic::Endpoint;
use causeway_replication::message_types::refused;
use causeway_replication::namespace;
use causeway_replication::request_error::RequestError;
use causeway_replication::topic_name::{Access, DEAD_LETTER_PREFIX, REPLY_SUFFIX, check, is_ordinary};
use causeway_rocketmq::{BrokerInfo, Class, Client};
use causeway_runtime::connections::known_brokers::aliases;
use causeway_runtime::connections::{ClientPool, Purpose};
use causeway_runtime::group_names::is_of_application;

use crate::links::{bus_topics, client_and_masters};

/// Directions in which a link looks for topics, whichever instance is its primary.
#[must_use]
pub fn ways(link: &LinkSpec) -> Vec<CopyDirection<'_>> {
    let there = (&link.source, &link.target);
    match link.direction {
        Direction::OneWay => vec![there],
        Direction::TwoWay => vec![there, (&link.target, &link.source)],
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topics {
    /// Topics that the link selects.
    pub selected: Vec<FoundTopic>,
    /// Topics in which the brokers store delayed messages, if the link copies those.
    pub delayed: Vec<FoundTopic>,
    /// Selected topics that cannot be copied, and the reason.
    pub unfit: BTreeMap<String, String>,
    /// Full names of all topics.
    pub all: BTreeSet<String>,
    /// Brokers whose master is online. Name servers forget a topic together with the last of its brokers.
    pub present: BTreeSet<String>,
}

/// Lists the topics of an instance.
///
/// # Errors
/// [`RequestError`] if the instance does not return them.
pub async fn look(
    instances: &Arc<ClientPool>,
    view: &State,
    link: &LinkSpec,
    way: CopyDirection<'_>,
) -> Result<Topics, RequestError> {
    let (source, target) = way;
    let [source_spec, target_spec] = [spec_of(view, source)?, spec_of(view, target)?];
    let client = instances.connect(source, Purpose::Lookup).await?;
    let (topics, mut own, present) = names(&client).await.map_err(|error| {
        let failure = RequestError::at(source, &error);
        instances.forget_refused(source, failure.code);
        failure
    })?;
    // A renamed broker keeps the topic with its first name.
    let streams = view.streams.values().filter(|stream| stream.spec.source.instance == *source);
    let renamed =
        streams.flat_map(|stream| view.partitions_of(stream.id)).filter(|(_, part)| part.queue.broker.is_some());
    own.extend(renamed.map(|(id, _)| id.source.broker.clone()));
    let mut found = select(link, (source_spec, target_spec), topics, &own);
    if is_back(link, source) {
        let of_others = of_others(view, link, source);
        found.selected.retain(|found| !of_others.contains(&found.source.topic));
    }
    if let Some(events) = ForeignEvents::of_link(view, link) {
        let is_withheld = |found: &mut FoundTopic| {
            events.is_touched(link, &found.topic)
                && !view.streams_using(&found.source).iter().any(|stream| stream.is_of_link(&link.name))
        };
        let why = "the user who chose the link's topics may not read its events: exclude it";
        found.unfit.extend(found.selected.extract_if(.., is_withheld).map(|found| (found.topic, why.to_owned())));
    }
    Ok(Topics { present, ..found })
}

/// True for the target of a one-way link.
fn is_back(link: &LinkSpec, from: &Name) -> bool {
    link.direction == Direction::OneWay && *from == link.target
}

/// Topics at a link's target that belong to buses, or that other streams fill. It may be the standby of several links.
fn of_others(view: &State, link: &LinkSpec, target: &Name) -> BTreeSet<String> {
    let instances = aliases(view, target);
    let others =
        view.streams.values().filter(|stream| stream.link.as_ref().is_none_or(|member| member.link != link.name));
    // Links that follow each other share their new topics too.
    let own = view.links.get(&link.name);
    let mut siblings = own.map(|own| view.neighbours(own, target)).unwrap_or_default();
    siblings.retain(|other| other.extensions.reset_at.is_some() || own.is_some_and(|own| view.can_follow(own, other)));
    let others = others.filter(|stream| !siblings.iter().any(|other| stream.is_of_link(&other.spec.name)));
    // The source topic of another link moves with that one.
    let ends = others.flat_map(|stream| [Some(&stream.spec.target), stream.link.as_ref().map(|_| &stream.spec.source)]);
    let here = ends.flatten().filter(|end| instances.contains(&end.instance));
    // A bus that was created there after the move belongs to the link, like any new topic.
    let moved_at = view.links.get(&link.name).and_then(|link| link.both_ways_since);
    let is_new = |object: &Object| moved_at.is_some() && view.catalog.created_at(&object.id()) > moved_at;
    let mut of_buses = bus_topics::at(view, target);
    for object in view.catalog.objects().filter(is_new) {
        for Endpoint { topic, .. } in object.topics() {
            of_buses.remove(topic);
            of_buses.remove(&format!("{topic}{}", BusSpec::TRACE_SUFFIX));
        }
    }
    here.map(|end| end.topic.clone()).chain(of_buses).collect()
}

/// Name at the link's source of a topic at its target; none if the link would give no topic that name.
fn source_name(mapping: &TopicMapping, at_target: &str) -> Option<String> {
    let candidates = mapping.renamed.keys().map(String::as_str).chain(at_target.strip_prefix(&mapping.prefix));
    candidates.map(str::to_owned).find(|topic| mapping.target_of(topic) == at_target)
}

/// Selected topics whose type cannot be copied, and the reason. Their streams would be blocked. Empty if the instance
/// does not tell the settings of its topics.
///
/// # Errors
/// [`RequestError`] if the instance does not answer.
pub async fn refused_types(
    instances: &Arc<ClientPool>,
    source: &Name,
    topics: &[FoundTopic],
) -> Result<BTreeMap<String, String>, RequestError> {
    let (client, masters) = client_and_masters(instances, source).await?;
    let names: BTreeSet<&str> = topics.iter().map(|found| found.source.topic.as_str()).collect();
    let mut reasons = BTreeMap::new();
    for master in masters {
        let table = match client.topic_table(&master, &names).await {
            Ok(table) => table.topics,
            Err(error) if matches!(error.class(), Some(Class::NoPermission | Class::NotSupported)) => break,
            Err(error) => return Err(RequestError::at(source, &error)),
        };
        for found in topics {
            let settings = table.get(&found.source.topic);
            let why = settings.and_then(|settings| refused(&settings.attributes));
            reasons.extend(why.map(|why| (found.topic.clone(), why.to_string())));
        }
    }
    Ok(reasons)
}

fn spec_of<'a>(view: &'a State, name: &Name) -> Result<&'a InstanceSpec, RequestError> {
    let missing = || RequestError { code: ErrorCode::NoSuchInstance, why: format!("there is no instance {name}") };
    view.instances.get(name).map(|instance| &instance.spec).ok_or_else(missing)
}

/// All topics, the names of brokers and clusters, and the brokers whose master is online.
///
/// Name servers list a broker together with its system topics, but in two requests. A broker that leaves or arrives
/// between them must not make those look like topics of users, so brokers are listed before and after the topics.
pub(crate) async fn names(
    client: &Client,
) -> Result<(Vec<String>, BTreeSet<String>, BTreeSet<String>), causeway_rocketmq::Error> {
    let before = client.brokers().await?;
    let topics = client.topics().await?;
    let after = client.brokers().await?;
    let present = &online(&before) & &online(&after);
    let own = before.into_iter().chain(after).flat_map(|broker| [broker.name.to_string(), broker.cluster]);
    Ok((topics, own.collect(), present))
}

/// True for a topic that brokers create for themselves. `names` are those of the brokers and their clusters.
#[must_use]
pub fn is_of_brokers(topic: &str, names: &BTreeSet<String>) -> bool {
    names.contains(topic) || topic.strip_suffix(REPLY_SUFFIX).is_some_and(|name| names.contains(name))
}

fn online(brokers: &[BrokerInfo]) -> BTreeSet<String> {
    brokers.iter().filter(|broker| broker.master.is_some()).map(|broker| broker.name.to_string()).collect()
}

fn select(
    link: &LinkSpec,
    (source, target): (&InstanceSpec, &InstanceSpec),
    topics: Vec<String>,
    own: &BTreeSet<String>,
) -> Topics {
    let mut found = Topics { all: topics.iter().cloned().collect(), ..Topics::default() };
    let mut taken: BTreeMap<String, String> = BTreeMap::new();
    let delay_topics = topics.iter().filter(|topic| link.delayed && is_delay_topic(topic));
    found.delayed = delay_topics.map(|topic| delayed(link, (&source.name, &target.name), topic)).collect();
    for whole in topics {
        let topic = namespace::bare(source, &whole);
        let is_foreign = namespace::within(source, &topic) != whole;
        if let Some(group) = topic.strip_prefix(DEAD_LETTER_PREFIX) {
            if !is_foreign && is_of_application(group) && link.selects(&topic) {
                dead_letters(&mut found, (source, target), topic, whole);
            }
            continue;
        }
        if is_foreign || is_of_brokers(&whole, own) || !is_ordinary(&topic) {
            continue;
        }
        let names = if is_back(link, &source.name) {
            source_name(&link.mapping, &topic).map(|topic| (topic.clone(), topic))
        } else {
            Some((link.mapping.target_of(&topic), topic))
        };
        let Some((mapped, topic)) = names.filter(|(_, topic)| link.topics.selects(topic)) else { continue };
        if let Some(other) = taken.insert(mapped.clone(), topic.clone()) {
            found.unfit.insert(topic, format!("it would be mixed with {other} in {mapped}"));
            taken.insert(mapped, other);
            continue;
        }
        let at_target = namespace::within(target, &mapped);
        if !is_ordinary(&mapped) || !is_ordinary(&at_target) {
            found.unfit.insert(topic, format!("{mapped} cannot be a topic's name at {}", target.name));
            continue;
        }
        if target.named_only().is_some_and(|hosted| !hosted.topics.contains(&mapped)) {
            let at = &target.name;
            let why = format!("create it at {at}, and name it: causeway instance update {at} --topic {mapped}");
            found.unfit.insert(topic, why);
            continue;
        }
        found.selected.push(FoundTopic {
            topic,
            source: Endpoint { instance: source.name.clone(), topic: whole },
            target: Endpoint { instance: target.name.clone(), topic: at_target },
        });
    }
    found
}

/// Adds the dead-letter topic of a group. Brokers expect its name to be that of the group.
fn dead_letters(found: &mut Topics, (source, target): (&InstanceSpec, &InstanceSpec), topic: String, whole: String) {
    let at_target = namespace::within(target, &topic);
    if let Err(why) = check(&at_target, Access::Write) {
        found.unfit.insert(topic, why.to_string());
        return;
    }
    found.selected.push(FoundTopic {
        topic,
        source: Endpoint { instance: source.name.clone(), topic: whole },
        target: Endpoint { instance: target.name.clone(), topic: at_target },
    });
}

pub(crate) fn delayed(link: &LinkSpec, (source, target): CopyDirection<'_>, topic: &str) -> FoundTopic {
    FoundTopic {
        topic: topic.to_owned(),
        source: Endpoint { instance: source.clone(), topic: topic.to_owned() },
        target: Endpoint { instance: target.clone(), topic: storage_topic(&link.name, topic) },
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::time::Duration;

    use causeway_core::link::{Pattern, Selection};
    use causeway_core::topic::StartPosition;
    use causeway_rocketmq::ClientSettings;
    use causeway_rocketmq::stub::{Fault, Stub, StubOptions};
    use causeway_rocketmq::wire::code::request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER as LIST_TOPICS;
    use causeway_test_support::replica::{instance, name};

    use super::*;

    /// Copies all topics from `qingdao` to `hohhot`.
    pub(crate) fn link() -> LinkSpec {
        LinkSpec {
            name: name("dr"),
            source: name("qingdao"),
            target: name("hohhot"),
            direction: Direction::OneWay,
            topics: Selection { include: vec![Pattern::everything()], exclude: Vec::new() },
            delayed: false,
            groups: Selection::default(),
            mapping: TopicMapping::default(),
            start: StartPosition::Earliest,
            policies: Vec::new(),
            about: Arc::default(),
            dead_letters: Selection::default(),
            objective: Default::default(),
            failover_rule: None,
            rate_limit: Default::default(),
            sync_settings: Default::default(),
            extensions: Default::default(),
        }
    }

    fn selected(link: &LinkSpec, source: &InstanceSpec, topics: &[&str]) -> Vec<(String, String, String)> {
        let own = ["broker-a", "DefaultCluster"].map(str::to_owned).into();
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        let found = select(link, (source, &instance("hohhot")), topics, &own).selected.into_iter();
        found.map(|found| (found.topic, found.source.topic, found.target.topic)).collect()
    }

    #[test]
    fn topics_of_brokers_and_of_consumer_groups_are_left_alone() {
        let topics = [
            "TBW102",
            "rmq_sys_wheel_timer",
            "broker-a",
            "DefaultCluster",
            "DefaultCluster_REPLY_TOPIC",
            "%RETRY%billing",
            "%DLQ%billing",
            "orders_REPLY_TOPIC",
            "orders",
        ];
        let found = selected(&link(), &instance("qingdao"), &topics);
        assert_eq!(found.iter().map(|found| found.0.as_str()).collect::<Vec<_>>(), ["orders_REPLY_TOPIC", "orders"]);
    }

    #[tokio::test]
    async fn a_broker_that_leaves_or_arrives_while_topics_are_listed_is_known_by_name_but_not_present() {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        let only = |name: &str| vec![(format!("broker-{name}"), format!("cluster-{name}"), stub.address())];
        stub.store().others = only("a");
        stub.fault(LIST_TOPICS, Fault::Delay(Duration::from_millis(200)));
        let change = async {
            while stub.requests(LIST_TOPICS) == 0 {
                tokio::task::yield_now().await;
            }
            stub.store().others = only("b");
        };
        let (listed, ()) = tokio::join!(names(&client), change);
        let (_, own, present) = listed.unwrap();
        assert_eq!(Vec::from_iter(own), ["broker-a", "broker-b", "cluster-a", "cluster-b", "stub"]);
        assert_eq!(Vec::from_iter(present), ["stub"]);
    }

    #[test]
    fn of_an_instance_in_a_namespace_only_its_own_topics_count() {
        let address = "MQ_INST_1_a.cn-qingdao.mq-internal.aliyuncs.com:8080".to_owned();
        let cloud = InstanceSpec { name_servers: vec![address], ..instance("qingdao") };
        let found = selected(&link(), &cloud, &["MQ_INST_1_a%orders", "MQ_INST_2_b%orders", "orders"]);
        assert_eq!(found, [("orders".to_owned(), "MQ_INST_1_a%orders".to_owned(), "orders".to_owned())]);
    }

    #[test]
    fn dead_letters_are_followed_by_their_group() {
        let topics = ["%DLQ%billing", "%DLQ%audit", "%DLQ%DRILL-billing", "%DLQ%CID_RMQ_SYS_x", "%RETRY%billing"];
        let mut link = link();
        link.mapping.prefix = "qd-".to_owned();
        assert!(selected(&link, &instance("qingdao"), &topics).is_empty(), "not asked for");
        link.dead_letters =
            Selection { include: vec![Pattern::everything()], exclude: vec![Pattern::new("aud*").unwrap()] };
        let letters = "%DLQ%billing".to_owned();
        assert_eq!(
            selected(&link, &instance("qingdao"), &topics),
            [(letters.clone(), letters.clone(), letters.clone())]
        );
        let address = "MQ_INST_1_a.cn-qingdao.mq-internal.aliyuncs.com:8080".to_owned();
        let cloud = InstanceSpec { name_servers: vec![address], ..instance("qingdao") };
        let found = selected(&link, &cloud, &["%DLQ%MQ_INST_1_a%billing", "%DLQ%MQ_INST_2_b%billing"]);
        assert_eq!(found, [(letters.clone(), "%DLQ%MQ_INST_1_a%billing".to_owned(), letters)]);
    }

    #[test]
    fn two_topics_are_never_mixed_in_one() {
        let mut link = link();
        link.mapping.renamed.insert("a".to_owned(), "b".to_owned());
        assert_eq!(selected(&link, &instance("qingdao"), &["a", "b", "c"]).len(), 2);
    }

    #[test]
    fn a_name_that_the_target_refuses_is_reported() {
        let mut link = link();
        link.mapping.prefix = "x".repeat(120);
        let topics = vec!["pay".to_owned(), "a-longer-name".to_owned()];
        let found = select(&link, (&instance("qingdao"), &instance("hohhot")), topics, &BTreeSet::new());
        assert_eq!((found.selected.len(), found.unfit.len()), (1, 1));
        assert!(found.unfit.contains_key("a-longer-name"), "{:?}", found.unfit);
    }

    #[test]
    fn a_two_way_link_looks_at_both_instances() {
        let both = LinkSpec { direction: Direction::TwoWay, ..link() };
        let (qingdao, hohhot) = (name("qingdao"), name("hohhot"));
        assert_eq!(ways(&link()), [(&qingdao, &hohhot)]);
        assert_eq!(ways(&both), [(&qingdao, &hohhot), (&hohhot, &qingdao)]);
    }

    #[test]
    fn a_topic_that_is_found_at_the_target_gets_its_name_at_the_source() {
        let mut link = link();
        link.mapping =
            TopicMapping { prefix: "qd-".to_owned(), renamed: [("old".to_owned(), "new".to_owned())].into() };
        link.topics.exclude.push(Pattern::new("test*").unwrap());
        let found = selected(&link, &instance("hohhot"), &["qd-orders", "new", "qd-old", "qd-test", "local"]);
        let found: Vec<String> = found.iter().map(|(topic, from, to)| format!("{topic}:{from}>{to}")).collect();
        assert_eq!(found, ["orders:qd-orders>orders", "old:new>old"]);
    }

    #[test]
    fn topics_that_other_streams_fill_at_the_target_are_not_of_the_link() {
        let view = causeway_test_support::two_streams::with_a_link();
        assert_eq!(Vec::from_iter(of_others(&view, &link(), &name("hohhot"))), ["orders", "payments"]);
    }
}

//! Tells for each consumer group whether it has consumed a message, by the offsets at the message's broker.

use std::collections::{BTreeMap, BTreeSet};

use causeway_api::message::{Consumption, MessageConsumer};
use causeway_core::state::State;
use causeway_core::topic::{Endpoint, QueueId};
use causeway_rocketmq::{Client, CommittedOffset, Error, GroupUse, Queue};
use causeway_runtime::connections::Purpose;
use causeway_runtime::connections::known_brokers::aliases;
use causeway_runtime::group_names::{GroupNames, is_kept, is_of_application};
use futures::StreamExt as _;

use super::Visit;
use super::counterparts::TIMEOUT;
use super::linked::{links_at, streams_at};
use crate::streams::messages::Found;

const CONCURRENT_GROUPS: usize = 16;

/// Fails with the reason why the groups are unknown.
pub(super) async fn of(visit: &Visit<'_>, topic: &Endpoint, found: &Found) -> Result<Vec<MessageConsumer>, String> {
    let late = || format!("{} did not return the offsets of its groups within {} s", topic.instance, TIMEOUT.as_secs());
    let groups = async {
        let client = visit.site.context.instances.connect(&topic.instance, Purpose::Lookup).await;
        let client = client.map_err(|error| error.to_string())?;
        read(visit, &client, topic, found).await.map_err(|error| error.to_string())
    };
    tokio::time::timeout(TIMEOUT, groups).await.map_err(|_| late())?
}

async fn read(
    visit: &Visit<'_>,
    client: &Client,
    topic: &Endpoint,
    found: &Found,
) -> Result<Vec<MessageConsumer>, Error> {
    let (context, queue) = (&visit.site.context, &found.queue);
    let names = GroupNames::of(context.instances.spec(&topic.instance));
    let mut offsets = in_queue(client.committed_offsets(&queue.broker).await?, queue);
    let of_streams = named_by_streams(&context.cluster.view(), topic);
    if offsets.keys().any(|group| of_streams.contains(group)) {
        // A group that shows the progress of a stream is closed to consumers.
        let uses = client.groups(&queue.broker).await?;
        offsets.retain(|group, _| !of_streams.contains(group) || uses.get(group) == Some(&GroupUse::Open));
    }
    let mut offsets = names.of_groups(offsets);
    offsets.retain(|group, _| is_shown(visit.view, visit.who.sees_everything(), topic, group));
    let popping = client.popping_groups(&queue.broker).await.ok();
    let groups = futures::stream::iter(offsets).map(async |(group, offset)| {
        let is_written = offset.is_some_and(|offset| is_written(visit.view, topic, queue, &group, offset));
        let mut state = consumption(found.record.queue_offset, offset, is_written);
        if state == Consumption::Consumed && may_pop(client, queue, &names.full(&group), popping.as_ref()).await {
            state = Consumption::Delivered;
        }
        MessageConsumer { group, state, offset }
    });
    Ok(groups.buffered(CONCURRENT_GROUPS).collect().await)
}

/// Groups with offsets in the topic of a queue, each with its offset in that queue.
fn in_queue(all: Vec<CommittedOffset>, queue: &Queue) -> BTreeMap<String, Option<i64>> {
    let mut groups = BTreeMap::new();
    for committed in all.into_iter().filter(|committed| *committed.topic == *queue.topic) {
        let offset = groups.entry(committed.group).or_default();
        if committed.queue == queue.id && committed.offset >= 0 {
            *offset = Some(committed.offset);
        }
    }
    groups
}

/// Full names of the groups in which streams of any user show their progress in a topic.
fn named_by_streams(whole: &State, topic: &Endpoint) -> BTreeSet<String> {
    let instances = aliases(whole, &topic.instance);
    let specs = whole.streams.values().map(|stream| &stream.spec);
    let readers = specs.filter(|spec| spec.source.topic == topic.topic && instances.contains(&spec.source.instance));
    readers.filter_map(|spec| spec.consumer_group.clone()).collect()
}

/// A user with a scope sees only groups that the links in that user's `view` list as well.
fn is_shown(view: &State, sees_everything: bool, topic: &Endpoint, group: &str) -> bool {
    is_of_application(group) && (sees_everything || links_at(view, topic).any(|link| is_kept(link, group)))
}

/// True if a link has written this offset, and no consumer has moved it since.
fn is_written(view: &State, topic: &Endpoint, queue: &Queue, group: &str, offset: i64) -> bool {
    let queue = QueueId { broker: queue.broker.to_string(), queue: queue.id };
    let writers = streams_at(view, topic).filter(|stream| stream.spec.target == *topic);
    writers
        .flat_map(|stream| view.partitions_of(stream.id))
        .filter(|(_, partition)| partition.target == queue)
        .any(|(_, partition)| partition.group_offsets.get(group).is_some_and(|written| written.offset == offset))
}

fn consumption(message: i64, committed: Option<i64>, is_written: bool) -> Consumption {
    match committed {
        None => Consumption::Unknown,
        Some(next) if next <= message => Consumption::Pending,
        Some(_) if is_written => Consumption::Synced,
        Some(_) => Consumption::Consumed,
    }
}

/// True also if the broker does not tell.
async fn may_pop(client: &Client, queue: &Queue, group: &str, popping: Option<&BTreeSet<String>>) -> bool {
    popping.is_none_or(|popping| popping.contains(group))
        || client.has_popped(&queue.broker, group, &queue.topic).await.unwrap_or(true)
}

#[cfg(test)]
mod tests {
    use causeway_core::link::Pattern;
    use causeway_replication::rocketmq::queue_of;
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    #[test]
    fn only_a_later_offset_in_the_queue_of_the_message_counts() {
        let offset = |group: &str, topic: &str, queue, offset| CommittedOffset {
            group: group.to_owned(),
            topic: topic.to_owned(),
            queue,
            offset,
        };
        let all = vec![
            offset("at", "refunds", 1, 7),
            offset("at", "refunds", 2, 90),
            offset("elsewhere", "refunds", 0, 90),
            offset("foreign", "orders", 1, 90),
            offset("past", "refunds", 1, 8),
        ];
        let groups = in_queue(all, &queue_of("refunds", &QueueId { broker: "broker-a".to_owned(), queue: 1 }));
        let states = groups.iter().map(|(group, offset)| (group.as_str(), consumption(7, *offset, false)));
        let expected =
            [("at", Consumption::Pending), ("elsewhere", Consumption::Unknown), ("past", Consumption::Consumed)];
        assert_eq!(Vec::from_iter(states), expected);
        assert_eq!(consumption(7, Some(8), true), Consumption::Synced);
        assert_eq!(consumption(7, Some(7), true), Consumption::Pending);
    }

    #[test]
    fn a_user_with_a_scope_sees_only_groups_of_links_in_it() {
        let mut view = with_a_link();
        view.links.get_mut(&name("dr")).unwrap().spec.groups.exclude = vec![Pattern::new("audit").unwrap()];
        let at = |topic: &str| Endpoint { instance: name("hohhot"), topic: topic.to_owned() };
        for (topic, group, with_scope, without) in [
            ("refunds", "billing", true, true),
            ("refunds", "audit", false, true),
            ("orders", "billing", false, true),
            ("refunds", "TOOLS_CONSUMER", false, false),
        ] {
            let shown = [false, true].map(|sees_everything| is_shown(&view, sees_everything, &at(topic), group));
            assert_eq!(shown, [with_scope, without], "{topic} {group}");
        }
        // The user has the link's stream, and not the link.
        view.links.remove(&name("dr"));
        assert!(!is_shown(&view, false, &at("refunds"), "billing"));
    }
}

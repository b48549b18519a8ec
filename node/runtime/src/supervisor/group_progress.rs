//! Shows the progress of streams as consumer group offsets at their sources, for tools that look there.
//!
//! Copying does not depend on these offsets, only on checkpoints. Checkpoints are written to the source's brokers like
//! the offsets of a consumer, by nodes near the source if there are any. The first of those nodes writes every change.
//! The other nodes there, and the owners, write all offsets once a minute: that restores offsets lost by a broker, and
//! covers for the first node while it is down. If no node is near the source, owners write every change.
//!
//! A consumer that used such a group would continue at the stream's position and skip messages. So the group is created
//! closed for consumers. An open group belongs to somebody else, and nothing is written to it. This is checked once a
//! minute as well. Before the first write, other brokers and linked instances are checked too: see
//! [`application_groups`](crate::application_groups).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_core::network::InstanceRoute;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_replication::lease::Lease;
use causeway_replication::namespace;
use causeway_rocketmq::{Client, GroupUse, Queue};
use futures::StreamExt as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::application_groups::{Taken, of_applications};
use crate::connections::{ClientPool, Purpose};
use crate::group_names::is_reserved;

/// Interval of writes. Consumers commit as often.
const INTERVAL: Duration = Duration::from_secs(5);

/// Time after which a queue is written again, and a broker or group that failed is retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Timeout for one round of writes to a broker. The rest is written in the next round.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of brokers written to concurrently, and of queues per broker.
const BROKERS_AT_ONCE: usize = 16;
const QUEUES_AT_ONCE: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Shelf {
    instance: Name,
    /// Network used instead of the instance's own.
    network: Option<Name>,
    broker: String,
}

/// An offset stored by a broker.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct StoredOffset {
    group: String,
    topic: String,
    queue: u32,
}

/// Next offset of each place, and whether this node writes every change of it.
type Wanted = BTreeMap<StoredOffset, (i64, bool)>;

/// State of the writes to one broker.
#[derive(Debug, Default)]
struct Written {
    offsets: BTreeMap<StoredOffset, (i64, Instant)>,
    /// Groups without consumers, and when that was checked.
    owned: BTreeMap<String, Instant>,
    /// Groups that cannot be written: the reason, and since when.
    refused: BTreeMap<String, (String, Instant)>,
    /// The same for the broker itself.
    unreachable: Option<(String, Instant)>,
}

/// Offsets to write to a broker now.
#[derive(Debug, Default, PartialEq)]
struct Due {
    /// Longest waiting first.
    offsets: Vec<(StoredOffset, i64)>,
    /// Groups to check for consumers again, and whether they passed the check before.
    groups: BTreeMap<String, bool>,
}

/// Result of a round of writes.
#[derive(Debug, Default)]
struct Done {
    offsets: Vec<(StoredOffset, i64)>,
    owned: Vec<String>,
    refused: BTreeMap<String, String>,
    /// Reason why the broker itself could not be written to.
    unreachable: Option<String>,
}

/// Role of this node in writing the progress of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// This node writes every change.
    First,
    /// This node writes everything once a minute.
    Further,
    /// Owners write every change of their own queues.
    Owners,
    /// Owners write their own queues once a minute.
    OwnersToo,
}

impl Part {
    fn of(view: &State, stream: &Stream, me: NodeId) -> Self {
        let region = view.instances.get(&stream.spec.source.instance).map(|instance| &instance.spec.region);
        let near = view.nodes.iter().filter(|(_, node)| Some(&node.region) == region && !node.leaving);
        let near: BTreeSet<NodeId> = near.map(|(id, _)| *id).collect();
        match near.first() {
            None => Self::Owners,
            Some(first) if *first == me => Self::First,
            Some(_) if near.contains(&me) => Self::Further,
            Some(_) => Self::OwnersToo,
        }
    }
}

/// Offsets that this node writes to each broker.
fn wanted(view: &State, me: NodeId) -> BTreeMap<Shelf, Wanted> {
    let mut wanted: BTreeMap<Shelf, Wanted> = BTreeMap::new();
    // A proxy stores the offsets of the groups that it serves.
    let streams = view.streams.values().filter(|stream| !view.uses_grpc(&stream.spec.source.instance));
    let streams = streams.filter_map(|stream| Some((stream, stream.spec.consumer_group.as_ref()?)));
    for (stream, group) in streams {
        // Earlier releases accepted these names.
        if is_reserved(&namespace::shown(view, stream.spec.source.instance.as_str(), group)) {
            continue;
        }
        let (whole, at_once) = match Part::of(view, stream, me) {
            Part::First => (true, true),
            Part::Further => (true, false),
            Part::Owners => (false, true),
            Part::OwnersToo => (false, false),
        };
        let mut queues = BTreeMap::new();
        for (id, partition) in view.partitions_of(stream.id).filter(|(_, partition)| !partition.queue.phase.is_over()) {
            let copied = partition.checkpoint.as_ref().map(|checkpoint| checkpoint.source_next);
            let queue = queues.entry(partition.source(id).queue_id()).or_insert((partition.owner, copied));
            // A message counts as consumed once every lane has passed it.
            queue.1 = queue.1.zip(copied).map(|(one, other)| one.min(other));
        }
        for (queue, (owner, copied)) in queues {
            let Some(copied) = copied.filter(|_| whole || owner == Some(me)) else { continue };
            let InstanceRoute { instance, network } = stream.spec.source_route();
            let shelf = Shelf { instance: instance.clone(), network: network.cloned(), broker: queue.broker };
            let topic = stream.spec.source.topic.clone();
            let place = StoredOffset { group: group.clone(), topic, queue: queue.queue };
            wanted.entry(shelf).or_default().insert(place, (copied, at_once));
        }
    }
    wanted
}

fn is_old(at: Instant, now: Instant) -> bool {
    now.saturating_duration_since(at) >= RETRY_INTERVAL
}

impl Written {
    /// Returns offsets to write now: changed ones, if this node writes changes, and those last written a while ago.
    fn due(&mut self, wanted: &Wanted, now: Instant) -> Due {
        self.offsets.retain(|place, _| wanted.contains_key(place));
        let groups: BTreeSet<&str> = wanted.keys().map(|place| place.group.as_str()).collect();
        self.owned.retain(|group, _| groups.contains(group.as_str()));
        self.refused.retain(|group, _| groups.contains(group.as_str()));
        let lasts = |refusal: Option<&(String, Instant)>| refusal.is_some_and(|(_, at)| !is_old(*at, now));
        let is_refused = |group: &str| lasts(self.refused.get(group));
        if lasts(self.unreachable.as_ref()) {
            return Due::default();
        }
        let mut due = Vec::new();
        for (place, (offset, at_once)) in wanted.iter().filter(|(place, _)| !is_refused(&place.group)) {
            let written = self.offsets.get(place);
            if written.is_none_or(|(written, at)| is_old(*at, now) || (*at_once && written != offset)) {
                due.push((written.map(|(_, at)| *at), (place.clone(), *offset)));
            }
        }
        due.sort_by_key(|(at, _)| *at);
        let offsets: Vec<(StoredOffset, i64)> = due.into_iter().map(|(_, due)| due).collect();
        let looked_at = |group: &String| self.owned.get(group).copied();
        let groups = offsets.iter().map(|(place, _)| &place.group);
        let groups = groups.filter(|group| looked_at(group).is_none_or(|at| is_old(at, now)));
        let groups = groups.map(|group| (group.clone(), looked_at(group).is_some())).collect();
        Due { offsets, groups }
    }

    fn note(&mut self, shelf: &Shelf, done: Done, now: Instant) {
        let Done { offsets, owned, refused, unreachable } = done;
        let Shelf { instance, broker, .. } = shelf;
        let is_reported =
            |before: Option<&(String, Instant)>, why: &str| before.is_some_and(|(reported, _)| reported == why);
        if let Some(why) = unreachable.as_ref().filter(|why| !is_reported(self.unreachable.as_ref(), why)) {
            tracing::warn!(%instance, %broker, %why, "progress is not shown as that of consumer groups");
        }
        self.unreachable = unreachable.map(|why| (why, now));
        for (place, _) in &offsets {
            self.refused.remove(&place.group);
        }
        self.offsets.extend(offsets.into_iter().map(|(place, offset)| (place, (offset, now))));
        self.owned.extend(owned.into_iter().map(|group| (group, now)));
        for (group, why) in refused {
            if !is_reported(self.refused.get(&group), &why) {
                tracing::warn!(%instance, %broker, %group, %why, "progress is not shown as a consumer group's");
            }
            self.owned.remove(&group);
            self.refused.insert(group, (why, now));
        }
    }
}

/// Writes progress until the node stops.
pub async fn keep(view: watch::Receiver<Arc<State>>, me: NodeId, lease: Lease, instances: Arc<ClientPool>) {
    let mut shelves: BTreeMap<Shelf, Written> = BTreeMap::new();
    loop {
        sleep(INTERVAL).await;
        // The checkpoints known to an isolated node are outdated.
        if !lease.is_valid_now() {
            continue;
        }
        let latest = Arc::clone(&view.borrow());
        let (wanted, now) = (wanted(&latest, me), Instant::now());
        shelves.retain(|shelf, _| wanted.contains_key(shelf));
        let due = wanted.into_iter().filter_map(|(shelf, wanted)| {
            let due = shelves.entry(shelf.clone()).or_default().due(&wanted, now);
            (!due.offsets.is_empty()).then_some((shelf, due))
        });
        let (due, instances, latest): (Vec<_>, _, _) = (due.collect(), &instances, &*latest);
        let visits = futures::stream::iter(due).map(|(shelf, due)| async move {
            let done = visit(instances, latest, &shelf, due).await;
            (shelf, done)
        });
        let done: Vec<_> = visits.buffer_unordered(BROKERS_AT_ONCE).collect().await;
        for (shelf, done) in done {
            shelves.entry(shelf.clone()).or_default().note(&shelf, done, Instant::now());
        }
    }
}

/// Writes offsets to one broker, until all are written or the timeout ends.
async fn visit(
    instances: &Arc<ClientPool>,
    view: &State,
    Shelf { instance, network, broker }: &Shelf,
    due: Due,
) -> Done {
    let way = InstanceRoute { instance, network: network.as_ref() };
    let (until, mut done) = (Instant::now() + REQUEST_TIMEOUT, Done::default());
    let begin = async {
        let client = instances.connect(way, Purpose::Lookup).await.map_err(|error| error.to_string())?;
        if !due.groups.is_empty() {
            let present = client.groups(broker).await.map_err(|error| error.to_string())?;
            let taken = of_applications(instances, view, way, &unproven(&due.groups, &present)).await;
            own(&client, broker, &due.groups, (&present, &taken), &mut done).await;
        }
        Ok::<_, String>(client)
    };
    let late = || format!("the broker did not answer within {} s", REQUEST_TIMEOUT.as_secs());
    let client = match timeout_at(until, begin).await.unwrap_or_else(|_| Err(late())) {
        Ok(client) => client,
        Err(why) => {
            done.unreachable = Some(why);
            return done;
        }
    };
    let offsets = due.offsets.into_iter().filter(|(place, _)| !done.refused.contains_key(&place.group));
    let mut failed = BTreeMap::new();
    for offsets in rounds(offsets.collect(), |place| (place.group.clone(), place.topic.clone())) {
        let writing = futures::stream::iter(offsets).map(|(place, offset)| {
            let queue = Queue { topic: place.topic.as_str().into(), broker: broker.as_str().into(), id: place.queue };
            let client = &client;
            async move {
                let written = client.set_group_offset(&queue, &place.group, offset).await;
                (place, offset, written)
            }
        });
        let mut writing = writing.buffer_unordered(QUEUES_AT_ONCE);
        while let Ok(Some((place, offset, written))) = timeout_at(until, writing.next()).await {
            match written {
                Ok(()) => done.offsets.push((place, offset)),
                // The queue may be gone, or another node has written to it in the meantime. Retried in the next round.
                Err(error) => _ = failed.insert(place.group, error.to_string()),
            }
        }
    }
    failed.retain(|group, _| done.offsets.iter().all(|(place, _)| place.group != *group));
    done.refused.extend(failed);
    done
}

/// Groups that a broker lacks or has closed, and that may be open elsewhere.
fn unproven<'a>(groups: &'a BTreeMap<String, bool>, present: &BTreeMap<String, GroupUse>) -> BTreeSet<&'a str> {
    let unproven = groups.iter().filter(|(group, was_seen)| match present.get(*group) {
        Some(GroupUse::Open) => false,
        Some(GroupUse::Closed) => !**was_seen,
        None => true,
    });
    unproven.map(|(group, _)| group.as_str()).collect()
}

/// Reason why a group is neither written nor created at a broker. `present` is its state there.
fn refusal(group: &str, present: Option<&GroupUse>, taken: &Taken) -> Option<String> {
    if present == Some(&GroupUse::Open) || taken.groups.contains(group) {
        return Some(OPEN.to_owned());
    }
    let why = taken.unknown.as_ref().filter(|_| present.is_none())?;
    Some(format!("the group is not created while an application may have it elsewhere: {why}"))
}

/// Checks that nobody consumes with these groups, and creates missing ones.
async fn own(
    client: &Client,
    broker: &str,
    groups: &BTreeMap<String, bool>,
    (present, taken): (&BTreeMap<String, GroupUse>, &Taken),
    done: &mut Done,
) {
    for (group, was_seen) in groups {
        if let Some(why) = refusal(group, present.get(group), taken) {
            done.refused.insert(group.clone(), why);
            continue;
        }
        if !present.contains_key(group)
            && let Err(error) = client.create_closed_group(broker, group).await
        {
            let why = "an administrator of the source can, closed for consumers";
            done.refused.insert(group.clone(), format!("the group cannot be created ({error}); {why}"));
            continue;
        }
        if !was_seen && let Err(error) = client.create_retry_topic(broker, group, 1).await {
            tracing::debug!(%broker, %group, %error, "mqadmin may not find the group: it has no topic for retries");
        }
        done.owned.push(group.clone());
    }
}

/// Reason shown for a group that others may consume with.
pub const OPEN: &str = "others may consume with this group, and would skip messages: name one that does not exist yet, or close \
                        it with mqadmin updateSubGroup -s false";

/// Splits offsets into two rounds: one offset of each table, then the others. A broker creates the table of a group in
/// a topic with its first offset, and loses another offset that arrives at the same moment
/// (`ConsumerOffsetManager.commitOffset`, 4.9 to 5.5).
pub fn rounds<P, T: Ord>(due: Vec<(P, i64)>, table: impl Fn(&P) -> T) -> [Vec<(P, i64)>; 2] {
    let mut begun = BTreeSet::new();
    let (first, others) = due.into_iter().partition(|(place, _)| begun.insert(table(place)));
    [first, others]
}

#[cfg(test)]
mod tests {
    use causeway_core::node::{MemberRole, Node};
    use causeway_core::partition::Partition;
    use causeway_test_support::two_streams::{name, partition_at, two_streams};

    use super::*;

    fn offsets(view: &State, me: u64) -> Vec<(u32, i64)> {
        let shelves = wanted(view, NodeId(me)).into_values();
        shelves.flatten().map(|(place, (offset, _))| (place.queue, offset)).collect()
    }

    /// `orders` with a group. Its queues are owned by node 1, which is not near the source.
    fn with_group() -> State {
        let mut view = two_streams();
        for (copied, partition) in view.partitions.values_mut().enumerate() {
            partition.checkpoint = partition_at(i64::try_from(copied).unwrap() * 10 + 5).checkpoint;
        }
        assert_eq!(offsets(&view, 1), [], "no stream names a group");
        view.streams.get_mut(&name("orders")).unwrap().spec.consumer_group = Some("GID_orders".to_owned());
        view
    }

    #[test]
    fn the_owner_of_a_queue_s_first_lane_says_what_all_lanes_have_copied() {
        let mut view = with_group();
        assert_eq!((offsets(&view, 1), offsets(&view, 2)), (vec![(0, 5), (1, 15)], vec![]));
        // Queue 0 is copied in two lanes by two nodes.
        let (id, first) = view.partitions.iter().next().map(|(id, partition)| (id.clone(), partition.clone())).unwrap();
        let mut lane = id.clone();
        lane.source.lane = 7;
        view.partitions.insert(lane.clone(), Partition { owner: Some(NodeId(2)), ..partition_at(3) });
        assert_eq!((offsets(&view, 1), offsets(&view, 2)), (vec![(0, 3), (1, 15)], vec![]));
        view.partitions.insert(lane, Partition { checkpoint: None, ..first });
        assert_eq!(offsets(&view, 1), [(1, 15)], "nothing is known of one lane");
    }

    #[test]
    fn groups_of_brokers_and_drills_are_not_written() {
        for group in ["DRILL-billing", "CID_DefaultHeartBeatSyncerTopic"] {
            let mut view = with_group();
            view.streams.get_mut(&name("orders")).unwrap().spec.consumer_group = Some(group.to_owned());
            assert_eq!(offsets(&view, 1), [], "{group}");
        }
    }

    #[test]
    fn a_group_that_is_or_may_be_open_elsewhere_is_not_created() {
        let open = Taken { groups: ["billing".to_owned()].into(), unknown: None };
        let unknown = Taken { unknown: Some("qingdao does not answer".to_owned()), ..Taken::default() };
        let states = [None, Some(&GroupUse::Closed), Some(&GroupUse::Open)];
        let refused = |taken: &Taken| states.map(|present| refusal("billing", present, taken).is_some());
        assert_eq!(refused(&Taken::default()), [false, false, true]);
        assert_eq!(refused(&open), [true; 3]);
        assert_eq!(refused(&unknown), [true, false, true]);
    }

    #[test]
    fn nodes_near_the_source_write_for_the_owners() {
        let mut view = with_group();
        let near = view.instances[&view.streams[&name("orders")].spec.source.instance].spec.region.clone();
        for id in [3, 4] {
            let node = Node {
                name: name(&format!("node-{id}")),
                region: near.clone(),
                address: None,
                role: MemberRole::Voter,
                draining: false,
                leaving: false,
                supports: 5,
                process: Default::default(),
                starts: 1,
                started_at: Default::default(),
                admitted_by: None,
            };
            view.nodes.insert(NodeId(id), node);
        }
        let part = |view: &State, me| Part::of(view, &view.streams[&name("orders")], NodeId(me));
        assert_eq!([1, 3, 4].map(|me| part(&view, me)), [Part::OwnersToo, Part::First, Part::Further]);
        let all = vec![(0, 5), (1, 15)];
        assert_eq!([1, 2, 3, 4].map(|me| offsets(&view, me)), [all.clone(), vec![], all.clone(), all]);
        let at_once = |me| wanted(&view, NodeId(me)).into_values().flatten().any(|(_, (_, at_once))| at_once);
        assert_eq!([1, 3, 4].map(at_once), [false, true, false]);
        view.nodes.get_mut(&NodeId(3)).unwrap().leaving = true;
        assert_eq!(part(&view, 4), Part::First);
    }

    #[test]
    fn what_changed_is_written_and_everything_now_and_then() {
        let shelf = Shelf { instance: name("a"), network: None, broker: "b".to_owned() };
        let place = |queue| StoredOffset { group: "g".to_owned(), topic: "t".to_owned(), queue };
        let wanted =
            |first, second, at_once| Wanted::from([(place(0), (first, at_once)), (place(1), (second, at_once))]);
        let due = |offsets: &[(u32, i64)], group: Option<bool>| Due {
            offsets: offsets.iter().map(|(queue, offset)| (place(*queue), *offset)).collect(),
            groups: group.map(|was_seen| ("g".to_owned(), was_seen)).into_iter().collect(),
        };
        let done = |due: &Due, most: usize| Done {
            offsets: due.offsets.iter().take(most).cloned().collect(),
            owned: due.groups.keys().cloned().collect(),
            ..Done::default()
        };
        let (mut written, start) = (Written::default(), Instant::now());
        let first = written.due(&wanted(1, 1, false), start);
        assert_eq!(first, due(&[(0, 1), (1, 1)], Some(false)));
        // The broker was slow.
        written.note(&shelf, done(&first, 1), start);
        let rest = written.due(&wanted(1, 1, false), start + INTERVAL);
        assert_eq!(rest, due(&[(1, 1)], None));
        written.note(&shelf, done(&rest, 1), start + INTERVAL);
        assert_eq!(written.due(&wanted(1, 1, true), start + INTERVAL * 2), due(&[], None));
        assert_eq!(written.due(&wanted(2, 1, false), start + INTERVAL * 2), due(&[], None), "others write changes");
        let changed = written.due(&wanted(2, 1, true), start + INTERVAL * 2);
        assert_eq!(changed, due(&[(0, 2)], None));
        written.note(&shelf, done(&changed, 1), start + INTERVAL * 2);
        let again = start + RETRY_INTERVAL + INTERVAL * 2;
        assert_eq!(written.due(&wanted(2, 1, false), again), due(&[(1, 1), (0, 2)], Some(true)));
        let of_the_group = Done { refused: [("g".to_owned(), "no".to_owned())].into(), ..Done::default() };
        let of_the_broker = Done { unreachable: Some("no".to_owned()), ..Done::default() };
        for refusal in [of_the_group, of_the_broker] {
            written.note(&shelf, refusal, again);
            assert_eq!(written.due(&wanted(3, 1, true), again + INTERVAL), due(&[], None), "{written:?}");
        }
        assert_eq!(written.due(&wanted(3, 1, true), again + RETRY_INTERVAL), due(&[(1, 1), (0, 3)], Some(false)));
    }
}

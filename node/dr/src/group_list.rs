//! Lists the consumer groups of a link, with the messages that each would consume again or skip after a move.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_api::link::{GroupList, GroupView};
use causeway_core::error_code::ErrorCode;
use causeway_core::link::{CopyDirection, Direction, GroupTopic, Link};
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::Purpose;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use crate::context::Context;
use crate::links::board::GroupRemarks;
use crate::links::content;
use crate::links::liveness::in_time;
use crate::offsets::groups::{Comparison, Ends, GroupLook, Scope, count_expired, discount_backlogs, look};
use crate::offsets::policy::homes_of;
use crate::offsets::pops::Pops;
use crate::offsets::skips::{Counter, Skips, SkipsByGroup, StandbyOffsets};
use crate::offsets::stopped::Stopped;
use crate::offsets::stream_groups::StreamGroups;
use crate::offsets::sync::keeps_groups;
use crate::offsets::translator::OffsetTranslator;
use crate::text::{counted, named};

/// Timeout of requests to the instances.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Knowledge of one group.
#[derive(Debug, Default)]
struct GroupFacts {
    looks: Vec<GroupLook>,
    /// Number of queues that could not be compared, and where the link wrote an offset.
    recorded: usize,
    /// Messages that it has consumed at the primary, although its offsets are still synced from the standby.
    ahead: u64,
    /// Messages that it has not consumed at the standby, where it has stayed, and that the primary no longer has.
    stranded: u64,
    /// Topics in which its offsets are the progress of a stream.
    left_out: BTreeSet<String>,
}

/// The groups of a link, and the cost of a move for them.
#[derive(Debug)]
pub struct Groups {
    pub list: GroupList,
    /// Includes groups that the link does not select.
    pub skips: Result<SkipsByGroup, RequestError>,
    /// Reason why a group may skip more: some of its offsets could not be translated.
    pub untranslated: Option<RequestError>,
    /// Unconsumed messages that only the standby has, of groups that seem to be at the primary. One that has got no
    /// message since it moved leaves no trace of that, and may be at the standby.
    pub only_at_standby: BTreeMap<String, u64>,
}

/// All groups whose offsets are synced by a link. If brokers or an instance do not answer, the committed record of the
/// written offsets has to do for their queues.
pub async fn groups(context: &Context, link: &Link) -> Result<GroupList, RequestError> {
    expect_kept(link)?;
    let Groups { mut list, only_at_standby, .. } = compare(context, link).await?;
    for group in list.items.iter_mut().filter(|group| group.why.is_none()) {
        group.why = only_at_standby.get(&group.name).map(|count| {
            let (standby, messages) = (link.standby(), counted(*count, "message"));
            format!(
                "only {standby} still has {messages} of its backlog: if it consumes there, let it finish them first"
            )
        });
    }
    let has_stayed = |group: &&mut GroupView| {
        link.copies_both_ways() && group.home.as_ref().is_some_and(|home| link.is_closed(home)) && group.why.is_none()
    };
    let (staying, at) = (Vec::from_iter(list.items.iter_mut().filter(has_stayed)), &link.primary);
    // Partitions take some seconds to notice a loss, and these groups would miss its messages.
    if !staying.is_empty()
        && let Ok(topics) = content::lost(&context.instances, &context.cluster.view(), link, at).await
        && !topics.is_empty()
    {
        staying.into_iter().for_each(|group| group.why = Some(format!("{at} has lost messages of {}", named(&topics))));
    }
    Ok(list)
}

/// Like [`groups`], also for a link that syncs no offsets now.
pub(crate) async fn compare(context: &Context, link: &Link) -> Result<Groups, RequestError> {
    let standby = in_time(Instant::now() + REQUEST_TIMEOUT / 2, async {
        let client = context.instances.connect(link.standby(), Purpose::Lookup).await?;
        StandbyOffsets::read(&client, &context.cluster.view(), link).await
    });
    // The checkpoints must not be older than those offsets either.
    let (standby, view) = (standby.await, &*context.cluster.view());
    let (mut skips, mut untranslated, mut has_all_topics) = (Ok(SkipsByGroup::new()), None, false);
    let ways = link.copy_directions();
    let compared = join_all(ways.iter().map(|way| looks(context, (view, link), *way, Subject::All))).await;
    let (mut groups, mut missing, mut failure) = (BTreeMap::<String, GroupFacts>::new(), Vec::new(), None);
    let (mut deleted, mut only_at_standby) = (BTreeSet::new(), BTreeMap::<String, u64>::new());
    for (way, compared) in ways.into_iter().zip(compared) {
        if *way.0 == link.primary && link.spec.direction == Direction::OneWay {
            skips = match (&compared, &standby) {
                (Err(failure), _) | (_, Err(failure)) => Err(failure.clone()),
                (Ok((ends, comparison)), Ok(standby)) => {
                    let counter = Counter { ends, view, link, standby, comparison };
                    let uncounted = counter.uncounted();
                    has_all_topics = uncounted.is_none();
                    untranslated = counter.looks().find_map(|(_, look)| look.failure.clone()).or(uncounted);
                    in_time(Instant::now() + REQUEST_TIMEOUT, counter.count()).await
                }
            };
        }
        if let Ok((ends, comparison)) = &compared
            && *way.0 == link.primary
        {
            let stopped = in_time(Instant::now() + REQUEST_TIMEOUT / 2, Stopped::find(ends, view, link)).await;
            untranslated = untranslated.or(stopped.as_ref().err().map(ToString::to_string));
            for (group, stopped) in stopped.unwrap_or_default() {
                untranslated.get_or_insert_with(|| stopped.why());
                let look = GroupLook { failure: Some(stopped.why()), ..GroupLook::default() };
                let known = groups.entry(group).or_default();
                known.looks.push(look);
                known.recorded += if comparison.missing.is_empty() { stopped.queues } else { 0 };
            }
        }
        // In a two-way link, offsets of a group are synced to the instance where it is not consumed.
        let is_synced = |place: &GroupTopic| {
            let home = link.homes.get(place).unwrap_or(&link.primary);
            home == way.0 || !link.copies_both_ways()
        };
        let (comparison, is_complete) = match compared {
            Ok((_, comparison)) => {
                let is_complete = comparison.missing.is_empty();
                (comparison, is_complete)
            }
            Err(error) => {
                missing.push(error.why.clone());
                failure = Some(error);
                (Comparison::default(), false)
            }
        };
        deleted.extend(comparison.deleted.iter().cloned());
        for place in &comparison.left_out {
            groups.entry(place.group.clone()).or_default().left_out.insert(place.topic.clone());
        }
        missing.extend(comparison.missing.iter().map(|failure| failure.why.clone()));
        let recorded = if is_complete { BTreeMap::new() } else { recorded(view, link, way, &comparison) };
        for (place, queues) in recorded.into_iter().filter(|(place, _)| is_synced(place)) {
            let known = groups.entry(place.group).or_default();
            known.recorded = known.recorded.saturating_add(queues);
        }
        for (place, look) in comparison.groups {
            if !is_synced(&place) {
                if link.is_closed(way.0) && look.expired > 0 && ahead(&look) == 0 {
                    let count = only_at_standby.entry(place.group).or_default();
                    *count = count.saturating_add(look.expired);
                }
                continue;
            }
            let known = groups.entry(place.group).or_default();
            if link.is_closed(way.0) {
                known.ahead = known.ahead.saturating_add(ahead(&look));
                known.stranded = known.stranded.saturating_add(look.expired);
            }
            known.looks.push(look);
        }
    }
    if let Some(error) = failure.filter(|_| groups.is_empty()) {
        return Err(error);
    }
    missing.sort();
    missing.dedup();
    let deleted = deleted.into_iter().filter(|group| !groups.contains_key(group)).collect();
    let remarks = context.links.group_remarks(link.id);
    let items = groups.into_iter().map(|(name, known)| {
        let is_counted = has_all_topics && known.looks.iter().all(|look| look.failure.is_none());
        let skipped = skips.as_ref().ok().map(|skips| skips.get(&name).map_or(0, Skips::total));
        GroupView { skipped_messages: skipped.filter(|_| is_counted), ..shown(link, name, known, (&remarks, &missing)) }
    });
    let list = GroupList { items: items.collect(), next: None, missing, deleted };
    let untranslated = untranslated.map(|why| RequestError::new(ErrorCode::GroupNotSynced, why));
    Ok(Groups { list, skips, untranslated, only_at_standby })
}

/// Number of messages that a group has passed at the target and not at the source.
fn ahead(look: &GroupLook) -> u64 {
    let ahead = look.standings.iter().filter_map(|standing| {
        u64::try_from(standing.found?.saturating_sub(standing.reached.max(standing.wanted))).ok()
    });
    ahead.fold(0, u64::saturating_add)
}

/// Number of queues that a comparison lacks, and where the link wrote an offset, by group and topic.
fn recorded(
    view: &State,
    link: &Link,
    (from, _): CopyDirection<'_>,
    comparison: &Comparison,
) -> BTreeMap<GroupTopic, usize> {
    let mut recorded: BTreeMap<GroupTopic, usize> = BTreeMap::new();
    for stream in view.selected_streams_from(link, from) {
        let Some(member) = &stream.link else { continue };
        let lacking = view.partitions_of(stream.id).filter(|(id, _)| !comparison.compared.contains(*id));
        for group in lacking.flat_map(|(_, partition)| partition.group_offsets.keys()) {
            let place = GroupTopic { group: group.clone(), topic: member.topic.clone() };
            let queues = recorded.entry(place).or_default();
            *queues = queues.saturating_add(1);
        }
    }
    recorded
}

/// Rejects links that currently sync no offsets.
pub fn expect_kept(link: &Link) -> Result<(), RequestError> {
    if keeps_groups(link) {
        return Ok(());
    }
    let name = &link.spec.name;
    let message = match link.desired {
        DesiredState::Paused => format!("link {name} is paused: resume it first"),
        _ => format!("link {name} syncs no consumer offsets"),
    };
    Err(RequestError::new(ErrorCode::GroupNotSynced, message))
}

/// The groups that [`looks`] reads, and what counts as consumed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject<'a> {
    /// All groups, by their committed offsets.
    All,
    /// A group, by its committed offsets.
    Committed(&'a str),
    /// A group, by the messages that it has acknowledged.
    Acknowledged(&'a str),
}

/// Reads groups in one direction of a link.
pub async fn looks(
    context: &Context,
    (view, link): (&State, &Link),
    way: CopyDirection<'_>,
    subject: Subject<'_>,
) -> Result<(Ends, Comparison), RequestError> {
    let (source, target) = way;
    let (group, mut pops) = match subject {
        Subject::All => (None, None),
        Subject::Committed(group) => (Some(group), None),
        Subject::Acknowledged(group) => (Some(group), Some(Pops::default())),
    };
    let mut translator = OffsetTranslator::default();
    let looks = async {
        let ends = Ends::connect(&context.instances, way).await?;
        // Its consumers may have left, and with them the only sign that it pops.
        if let Some((group, pops)) = group.zip(pops.as_mut())
            && context.links.group_remarks(link.id).hidden.contains(group)
        {
            pops.note_popping(ends.source_names.full(group));
        }
        // Streams that the user does not see can name groups as well.
        let left_out = &StreamGroups::default().left_out(&ends, &context.cluster.view(), link, source).await;
        let scope = Scope { view, link, way, includes: &|_| true, group, left_out };
        let comparison = look(&ends, &scope, &mut translator, pops.as_mut()).await?;
        Ok((ends, comparison))
    };
    let why =
        format!("reading consumer offsets from {source} and {target} took longer than {} s", REQUEST_TIMEOUT.as_secs());
    let late = || RequestError { code: ErrorCode::TimedOut, why };
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let (ends, mut comparison) = timeout_at(deadline, looks).await.unwrap_or_else(|_| Err(late()))?;
    if group.is_none() {
        // Without it, the counts of the list are upper bounds.
        _ = timeout_at(deadline, discount_backlogs(&ends, view, &mut translator, &mut comparison)).await;
        count_expired(&ends, (view, link, way), &translator, &mut comparison, deadline).await;
    }
    Ok((ends, comparison))
}

fn shown(
    link: &Link,
    name: String,
    GroupFacts { looks, recorded, ahead, stranded, left_out }: GroupFacts,
    (remarks, missing): (&GroupRemarks, &[String]),
) -> GroupView {
    let homes = || homes_of(link, &name);
    let home = homes().find(|home| *home == link.standby()).or_else(|| homes().next()).cloned();
    let standings = || looks.iter().flat_map(|look| &look.standings);
    let repeated = standings().map(|standing| {
        // The link writes no offset in a queue that gets no copies, until the group has passed a message of it.
        let needs_none = standing.consumed.is_empty() && standing.reached == 0;
        let behind = standing.reached.saturating_sub(standing.found.or(needs_none.then_some(0))?);
        Some(u64::try_from(behind).unwrap_or(0))
    });
    let repeated = repeated.chain(looks.iter().map(|look| Some(look.refilled)));
    let waiting = || {
        let others = counted(remarks.waiting.len(), "group");
        format!("{others} wait for their turn, this one among them: those in use come first")
    };
    let remark = remarks.failures.get(&name).or_else(|| remarks.failures.get("")).cloned();
    let remark = remark.or_else(|| remarks.waiting.contains(&name).then(waiting));
    let failure = || looks.iter().find_map(|look| look.failure.clone());
    let unknown = || missing.first().filter(|_| recorded > 0).cloned();
    // Does not name the stream, because the user may not be allowed to see it.
    let of_stream = (!left_out.is_empty()).then(|| {
        format!(
            "its offsets in {} are the progress of a stream and are not replicated: if no application uses the \
             group, exclude it with --exclude-group",
            named(left_out)
        )
    });
    let stranded = (stranded > 0).then(|| {
        let (standby, messages) = (link.standby(), counted(stranded, "message"));
        format!(
            "only {standby} still has {messages} of its backlog: consume them there before the group moves; if it has \
             moved: causeway link resync-group {} {name}",
            link.spec.name
        )
    });
    // An earlier link may have written them, from an instance that had lost the backlog.
    let overtaken = (ahead > 0 && link.extensions.declared.is_some()).then(|| {
        let (standby, messages) = (link.standby(), counted(ahead, "message"));
        format!(
            "its offsets at the primary are past {messages} of its backlog at {standby}: consume them there before the \
             group moves; if it has moved: causeway link resync-group {} {name}",
            link.spec.name
        )
    });
    GroupView {
        home,
        queues: standings().count().saturating_add(recorded),
        repeated_messages: if recorded > 0 || failure().is_some() { None } else { repeated.chain([Some(ahead)]).sum() },
        skipped_messages: None,
        why: stranded.or(remark).or_else(failure).or_else(unknown).or(overtaken).or(of_stream),
        held_back: remarks.held_back.get(&name).cloned(),
        name,
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::topic::QueueId;

    use super::*;
    use crate::offsets::groups::{TargetOffsets, TopicQueue};
    use causeway_test_support::two_streams::{name, with_a_link};

    #[test]
    fn what_would_come_again_is_counted_where_all_places_are_known() {
        let view = with_a_link();
        let mut link = view.links[&name("dr")].clone();
        let standing = |found| TargetOffsets {
            place: TopicQueue { topic: "orders".to_owned(), queue: QueueId { broker: "b".to_owned(), queue: 0 } },
            found,
            wanted: 10,
            committed: 10,
            reached: 10,
            consumed: Vec::new(),
            retired: Vec::new(),
            clear: 10,
            passed: 0..0,
            is_passed_exact: false,
            unconsumed: None,
        };
        let look = |found: &[Option<i64>]| {
            let standings = found.iter().copied().map(standing).collect();
            GroupFacts { looks: vec![GroupLook { standings, ..GroupLook::default() }], ..GroupFacts::default() }
        };
        let none = GroupRemarks::default();
        let repeated = |found| shown(&link, "g".to_owned(), look(found), (&none, &[])).repeated_messages;
        assert_eq!([repeated(&[Some(7), Some(10), Some(12)]), repeated(&[Some(7), None])], [Some(3), None]);
        let mut unused = look(&[Some(7), None]);
        unused.looks[0].standings[1].reached = 0;
        assert_eq!(shown(&link, "g".to_owned(), unused, (&none, &[])).repeated_messages, Some(3));
        let mut untranslated = look(&[Some(10)]);
        untranslated.looks[0].failure = Some("another queue cannot be read".to_owned());
        assert_eq!(shown(&link, "g".to_owned(), untranslated, (&none, &[])).repeated_messages, None);
        let moved = look(&[Some(7), Some(14), Some(12)]);
        let moved = GroupFacts { ahead: ahead(&moved.looks[0]), ..moved };
        assert_eq!(shown(&link, "g".to_owned(), moved, (&none, &[])).repeated_messages, Some(3 + 6));
        for (topic, home) in [("orders", "hohhot"), ("payments", "qingdao")] {
            link.homes.insert(GroupTopic { group: "g".to_owned(), topic: topic.to_owned() }, name(home));
        }
        let remark = |why: &str| BTreeMap::from([("g".to_owned(), why.to_owned())]);
        let remarks = GroupRemarks {
            failures: remark("it is left alone"),
            held_back: remark("it pops"),
            hidden: BTreeSet::new(),
            ..GroupRemarks::default()
        };
        let seen = shown(&link, "g".to_owned(), look(&[Some(7)]), (&remarks, &[]));
        assert_eq!((seen.home, seen.why.as_deref()), (Some(name("hohhot")), Some("it is left alone")));
        assert_eq!(seen.held_back.as_deref(), Some("it pops"));
        let failures = BTreeMap::from([(String::new(), "the link is slow".to_owned())]);
        let remarks = GroupRemarks { failures, ..GroupRemarks::default() };
        let seen = shown(&link, "g".to_owned(), look(&[Some(7)]), (&remarks, &[]));
        assert_eq!(seen.why.as_deref(), Some("the link is slow"), "that concerns every group");
        let remarks = GroupRemarks { waiting: ["g".to_owned()].into(), ..GroupRemarks::default() };
        let seen = shown(&link, "g".to_owned(), look(&[None]), (&remarks, &[]));
        assert!(seen.why.is_some_and(|why| why.contains("wait for their turn")));
        let missing = ["broker b does not answer".to_owned()];
        let partly = GroupFacts { recorded: 2, ..look(&[Some(7)]) };
        let seen = shown(&link, "g".to_owned(), partly, (&none, &missing));
        assert_eq!((seen.queues, seen.repeated_messages, seen.why), (3, None, Some(missing[0].clone())));
    }
}

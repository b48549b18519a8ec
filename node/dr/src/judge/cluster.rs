//! Findings about Causeway's own nodes: could they decide a failover, and lead clients to the standby?

use std::time::Duration;

use causeway_core::ids::NodeId;
use causeway_core::link::{Direction, Link};
use causeway_core::name::Name;
use causeway_core::node::{MemberRole, Node};
use causeway_core::state::State;

use super::{Finding, any};
use crate::observe::Facts;
use crate::roll_call::report::left_behind;
use crate::text::counted;

/// Interval at which clients ask for routes and send heartbeats by default, in seconds.
pub(crate) const ROUTE_INTERVAL: u64 = 30;

/// Time that timeouts at silent brokers add to that, in seconds.
const SILENT_BROKERS: u64 = 15;

/// Maximum age of the last rehearsal, in days.
const REHEARSED_DAYS: u64 = 180;

const DAY_MILLISECONDS: i64 = 86_400_000;

/// Region of a node whose configuration names none.
const DEFAULT_REGION: &str = "default";

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    let (view, link, serving) = (facts.asker.whole, facts.link, &facts.node.name_servers);
    let days = days_since_move(facts);
    let is_overdue = link.spec.direction == Direction::OneWay && days.is_none_or(|days| days > REHEARSED_DAYS);
    let mut found = vec![
        majority(facts),
        // A failover that only waits to close the lost instance has the finding `Undecided`.
        (link.is_moving() || link.operation.is_some() && !link.undecided).then_some(Finding::Moving),
        is_overdue.then_some(Finding::NotRehearsed(days)),
        any(left_behind(link), Finding::LeftBehind),
    ];
    if !serving.is_empty() {
        let holds_all = |at: &&Name| serving.iter().all(|node| is_near(view, node, at));
        found
            .push([&link.primary, link.standby()].into_iter().find(holds_all).cloned().map(Finding::RoutesInOneRegion));
        found.push(undecidable_without(view, link.standby()).map(|_| Finding::RoutesNeedStandby));
    }
    if link.spec.failover_rule.is_some() {
        let unobserved = (!has_observer(view, link, view.nodes.keys())).then_some(Finding::RuleWithoutObserver);
        found.push(facts.node.rule_obstacle.clone().map(Finding::RuleWaits).or(unobserved));
    }
    found.into_iter().flatten().collect()
}

fn voters(view: &State) -> impl Iterator<Item = (&NodeId, &Node)> {
    view.nodes.iter().filter(|(_, node)| node.role == MemberRole::Voter)
}

fn is_near(view: &State, node: &Node, instance: &Name) -> bool {
    view.instances.get(instance).is_some_and(|instance| instance.spec.region == node.region)
}

/// True if the node can be anywhere.
fn lacks_region(node: &Node) -> bool {
    node.region.as_str() == DEFAULT_REGION
}

fn majority(facts: &Facts<'_>) -> Option<Finding> {
    let (view, primary) = (facts.asker.whole, &facts.link.primary);
    if let Some(why) = &facts.node.no_majority {
        return Some(Finding::NoMajority(why.clone()));
    }
    if let Some(why) = undecidable_without(view, primary) {
        return Some(Finding::MajorityAtPrimary(why));
    }
    let elsewhere = voters(view).filter(|(_, node)| !is_near(view, node, primary));
    let (away, left): (Vec<_>, Vec<_>) = elsewhere.partition(|(id, _)| facts.node.unreachable.contains(id));
    let (name, half) = (|(_, node): (&NodeId, &Node)| node.name.to_string(), voters(view).count() / 2);
    if left.len() <= half {
        return any(away.into_iter().map(name), Finding::VotersAway);
    }
    let (anywhere, placed): (Vec<_>, Vec<_>) = left.into_iter().partition(|(_, node)| lacks_region(node));
    any(anywhere.into_iter().map(name), Finding::RegionsUnknown).filter(|_| placed.len() <= half)
}

/// Reason why the cluster would lose its majority together with the region of an instance. None if it would not.
pub fn undecidable_without(view: &State, instance: &Name) -> Option<String> {
    let region = &view.instances.get(instance)?.spec.region;
    let (all, lost) = (voters(view).count(), voters(view).filter(|(_, node)| node.region == *region).count());
    let is_majority_left = all.saturating_sub(lost) > all / 2;
    (!is_majority_left).then(|| {
        let all = counted(all, "voter");
        format!("{instance} shares region {region} with {lost} of {all}: without them, no majority can fail over")
    })
}

/// Advice for a failover that cannot be committed.
pub fn by_hand(link: &Link) -> String {
    let (primary, standby) = (&link.primary, link.standby());
    format!("if {primary} is lost, you can open the topics of {standby} by hand: see the guide \"A region is lost\"")
}

/// True if one of these nodes is a voter outside the regions of the link's instances.
pub(crate) fn has_observer<'a>(view: &State, link: &Link, nodes: impl Iterator<Item = &'a NodeId>) -> bool {
    let mut voters = nodes.filter_map(|id| view.nodes.get(id)).filter(|node| node.role == MemberRole::Voter);
    voters.any(|node| !link.ends().iter().any(|at| is_near(view, node, at)))
}

/// Time in which following producers learn of a failover if the primary's region drops packets. Each silent node can
/// cost them a round of requests.
pub(crate) fn noticed_within(view: &State, link: &Link, name_servers: &[&Node]) -> Duration {
    let lost =
        name_servers.iter().filter(|node| is_near(view, node, &link.primary)).map(|_| ROUTE_INTERVAL).sum::<u64>();
    Duration::from_secs(if name_servers.is_empty() { 0 } else { ROUTE_INTERVAL + SILENT_BROKERS + lost })
}

/// Age of the last switchover or failover; none if there was none.
pub(crate) fn days_since_move(facts: &Facts<'_>) -> Option<u64> {
    let link = facts.link;
    let is_move = |action: &str| matches!(action, "link.switchover" | "link.failover");
    let audited = || {
        let last = facts.asker.whole.audit.records().rev().find(|record| {
            is_move(&record.request.action)
                && record.request.subject == link.spec.name.as_str()
                && record.result == "done"
        });
        last.map(|record| record.at)
    };
    // Earlier releases stored only the first move. A switchover that was aborted is none.
    let first = link.both_ways_since.filter(|since| *since != link.created_at && !link.owns_standby());
    let last = link.extensions.moved_at.or_else(|| link.both_ways_since.and_then(|_| audited())).or(first)?;
    Some(u64::try_from(facts.now.0.saturating_sub(last.0) / DAY_MILLISECONDS).unwrap_or(0))
}

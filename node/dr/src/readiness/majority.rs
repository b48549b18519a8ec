//! Readiness check: could the remaining nodes commit a failover?

use std::collections::BTreeSet;

use causeway_api::readiness::Verdict;
use causeway_core::ids::NodeId;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::node::MemberRole;
use causeway_core::state::State;

use crate::context::Membership;
use crate::text::counted;

/// Verdict, message and advice.
pub fn rate(cluster: &dyn Membership, view: &State, link: &Link) -> (Verdict, String, Option<String>) {
    if let Some(why) = cluster.no_majority() {
        return (Verdict::NotReady, why, Some(by_hand(link)));
    }
    if let Some(why) = undecidable_without(view, &link.primary) {
        return (Verdict::NotReady, why, Some("place a majority of voters elsewhere".to_owned()));
    }
    let primary = &link.primary;
    match missing_voters(&cluster.unreachable(), view, link) {
        None => (Verdict::Ready, format!("enough nodes survive the loss of the region of {primary}"), None),
        Some(names) => {
            let message = format!("without {names}, too few voters survive the loss of the region of {primary}");
            (Verdict::NotReady, message, Some("causeway cluster nodes".to_owned()))
        }
    }
}

/// Names of the unreachable voters outside the primary's region, if the others there are no majority.
fn missing_voters(unreachable: &BTreeSet<NodeId>, view: &State, link: &Link) -> Option<String> {
    let region = &view.instances.get(&link.primary)?.spec.region;
    let voters = || view.nodes.iter().filter(|(_, node)| node.role == MemberRole::Voter);
    let (away, left): (Vec<_>, Vec<_>) =
        voters().filter(|(_, node)| node.region != *region).partition(|(id, _)| unreachable.contains(id));
    let names: Vec<&str> = away.iter().map(|(_, node)| node.name.as_str()).collect();
    (left.len() <= voters().count() / 2).then(|| names.join(", "))
}

/// Reason why the cluster would lose its majority together with the region of an instance. None if it would not.
pub fn undecidable_without(view: &State, instance: &Name) -> Option<String> {
    let region = &view.instances.get(instance)?.spec.region;
    let voters = || view.nodes.values().filter(|node| node.role == MemberRole::Voter);
    let (all, lost) = (voters().count(), voters().filter(|node| node.region == *region).count());
    let is_majority_left = all.saturating_sub(lost) > all / 2;
    (!is_majority_left).then(|| {
        let all = counted(all, "voter");
        format!("region {region}, where {instance} is, has {lost} of {all}: without it nothing can be decided")
    })
}

/// Advice for a failover that cannot be committed.
pub fn by_hand(link: &Link) -> String {
    let (primary, standby) = (&link.primary, link.standby());
    format!("if {primary} is lost, you can open the topics of {standby} by hand: see the guide \"A region is lost\"")
}

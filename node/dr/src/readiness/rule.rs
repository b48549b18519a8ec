//! Readiness check: can the failover rule of a link apply?

use causeway_api::readiness::{Check, Verdict};
use causeway_core::format::seconds;
use causeway_core::ids::NodeId;
use causeway_core::link::Link;
use causeway_core::node::MemberRole;
use causeway_core::state::State;

use crate::context::Context;

/// The readiness check of the rule; none if the link has no rule.
pub(crate) fn check(context: &Context, view: &State, link: &Link) -> Option<Check> {
    let after = seconds(link.spec.failover_rule?.after_seconds.into());
    let (name, primary, standby) = (&link.spec.name, &link.primary, link.standby());
    let obstacle = context.links.rule_obstacle(link.id);
    let (message, advice) = if let Some(why) = obstacle {
        let advice = format!("where {primary} is lost: causeway link failover {name} --to {standby}");
        (format!("{primary} is silent, and the rule does not apply: {why}"), Some(advice))
    } else if has_observer(view, link, view.nodes.keys()) {
        (format!("the link fails over by itself when {primary} has been silent for {after}"), None)
    } else {
        ("the rule can never apply: no voter is in a third region".to_owned(), Some("place a voter there".to_owned()))
    };
    let verdict = if advice.is_some() { Verdict::AtRisk } else { Verdict::Ready };
    Some(Check { subject: "rule".to_owned(), verdict, message, advice })
}

/// Returns true if one of these nodes is a voter outside the regions of the link's instances.
pub(crate) fn has_observer<'a>(view: &State, link: &Link, nodes: impl Iterator<Item = &'a NodeId>) -> bool {
    let region = |instance| view.instances.get(instance).map(|instance| &instance.spec.region);
    let ends = [region(&link.primary), region(link.standby())];
    let mut voters = nodes.filter_map(|id| view.nodes.get(id)).filter(|node| node.role == MemberRole::Voter);
    voters.any(|node| !ends.contains(&Some(&node.region)))
}

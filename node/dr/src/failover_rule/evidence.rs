//! Checks the conditions of a link's failover rule: who confirms the silence, for how long, and at which loss.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::format::seconds;
use causeway_core::ids::NodeId;
use causeway_core::link::Link;
use causeway_core::node::MemberRole;
use causeway_core::state::State;
use causeway_runtime::status::node::{NodeReport, Observation};

use crate::judge::cluster::has_observer;

/// What is known about a link whose primary is silent.
pub(super) struct Evidence<'a> {
    /// Current reports of the nodes.
    pub(super) reports: &'a BTreeMap<NodeId, NodeReport>,
    /// Time by which copying was behind when the primary fell silent; none if unknown.
    pub(super) loss: Option<Duration>,
    /// Time since the link was last known to have copied everything.
    pub(super) standstill: Duration,
}

impl Evidence<'_> {
    /// The first condition of the rule that does not hold. The text stays the same while the situation does.
    pub(super) fn obstacle(&self, view: &State, link: &Link) -> Option<String> {
        let Some(rule) = link.spec.failover_rule else { return Some("the link has no rule".to_owned()) };
        let (primary, standby) = (&link.primary, link.standby());
        let seen = |node: &NodeId, instance| self.reports.get(node)?.observations.get(instance).copied();
        if let Some((_, node)) = view.nodes.iter().find(|(id, _)| seen(id, primary) == Some(Observation::Answers)) {
            return Some(format!("{} still reaches {primary}", node.name));
        }
        let after = u64::from(rule.after_seconds);
        let agrees = |node: &&NodeId| {
            matches!(seen(node, primary), Some(Observation::Silent(seconds)) if seconds >= after)
                && seen(node, standby) == Some(Observation::Answers)
        };
        let voters = || view.nodes.iter().filter(|(_, node)| node.role == MemberRole::Voter).map(|(id, _)| id);
        if voters().filter(agrees).count() <= voters().count() / 2 {
            return Some(format!("no majority of voters has reached only {standby} for {after} s"));
        }
        if !has_observer(view, link, voters().filter(agrees)) {
            return Some("no voter in a third region confirms it".to_owned());
        }
        let Some(loss) = self.loss else {
            return Some("the number of messages at risk is not known".to_owned());
        };
        if loss > Duration::from_secs(rule.maximum_loss_seconds.into()) {
            return Some(format!("copying was more than {} behind", seconds(rule.maximum_loss_seconds.into())));
        }
        (self.standstill.as_secs() < after).then(|| format!("{primary} was still read less than {after} s ago"))
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::command::Command;
    use causeway_core::failover_rule::FailoverRule;

    use super::*;
    use causeway_test_support::two_streams::{Replica, name, with_a_link};

    /// What a node sees of primary and standby; none if it is away.
    type Seen = Option<[Observation; 2]>;

    const LOST: Seen = Some([Observation::Silent(60), Observation::Answers]);

    fn obstacle(regions: [&str; 3], seen: [Seen; 3], (loss, standstill): (Option<u64>, u64)) -> Option<String> {
        let mut replica = Replica::with_two_streams();
        replica.apply(Command::NodeStarted { node: NodeId(1), name: name("one"), region: name("hohhot") });
        let mut view = replica.state;
        let mut link = with_a_link().links[&name("dr")].clone();
        link.spec.failover_rule = Some(FailoverRule { after_seconds: 60, maximum_loss_seconds: 10 });
        let (first, mut reports) = (view.nodes[&NodeId(1)].clone(), BTreeMap::new());
        for ((id, region), seen) in (1..).map(NodeId).zip(regions).zip(seen) {
            let mut node = first.clone();
            (node.name, node.region) = (name(&format!("node-{id}")), name(region));
            view.nodes.insert(id, node);
            if let Some([primary, standby]) = seen {
                let observations = [(name("qingdao"), primary), (name("hohhot"), standby)].into();
                reports.insert(id, NodeReport { observations, ..NodeReport::default() });
            }
        }
        let (loss, standstill) = (loss.map(Duration::from_secs), Duration::from_secs(standstill));
        Evidence { reports: &reports, loss, standstill }.obstacle(&view, &link)
    }

    #[test]
    fn a_rule_applies_only_if_every_condition_holds() {
        let (three, two) = (["qingdao", "hohhot", "beijing"], ["qingdao", "hohhot", "hohhot"]);
        let (lost, known) = ([None, LOST, LOST], (Some(10), 60));
        assert_eq!(obstacle(three, lost, known), None);

        let reaches = Some([Observation::Answers; 2]);
        let early = Some([Observation::Silent(59), Observation::Answers]);
        let cut_off = Some([Observation::Silent(60); 2]);
        for (regions, seen, times, words) in [
            (three, [reaches, LOST, LOST], known, "node-1 still reaches"),
            (three, [None, LOST, None], known, "no majority"),
            (three, [None, LOST, early], known, "no majority"),
            (three, [None, LOST, cut_off], known, "no majority"),
            (three, [LOST, LOST, None], known, "third region"),
            (two, lost, known, "third region"),
            (three, lost, (None, 60), "not known"),
            (three, lost, (Some(11), 60), "more than 10 s behind"),
            (three, lost, (Some(0), 2), "still read"),
        ] {
            let found = obstacle(regions, seen, times);
            assert!(found.as_ref().is_some_and(|why| why.contains(words)), "{words}: {found:?}");
        }
    }
}

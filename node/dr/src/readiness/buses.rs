//! Warnings about event buses at the instances of a link. Buses, their sources and their targets do not follow it.

use std::collections::BTreeSet;

use causeway_api::readiness::{Check, Verdict};
use causeway_core::bus::Origin;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_runtime::connections::known_brokers::aliases;

use crate::links::bus_topics;
use crate::text::named;

/// Objects that stay at one instance of a link.
struct Staying<'a> {
    /// Buses with a topic there, whether the link copies it or not.
    buses: BTreeSet<&'a Name>,
    /// Sources that read a topic of the link.
    sources: Vec<&'a Name>,
    /// Targets that write to a topic of the link.
    targets: Vec<String>,
    /// True if any of them uses a topic of the link.
    uses_link: bool,
}

impl<'a> Staying<'a> {
    fn at(view: &'a State, link: &Link, instance: &Name) -> Self {
        let streams = view.streams_of_link(&link.spec.name).filter(|stream| link.spec.selects_stream(stream));
        let ends = streams.flat_map(|stream| [&stream.spec.source, &stream.spec.target]);
        let topics: BTreeSet<&String> = ends.filter(|end| end.instance == *instance).map(|end| &end.topic).collect();
        let instances = aliases(view, instance);
        let is_linked = |end: &Endpoint| instances.contains(&end.instance) && topics.contains(&end.topic);
        let sources = view.catalog.sources.iter();
        let sources = sources
            .filter(|(_, source)| matches!(&source.spec.origin, Origin::Rocketmq(origin) if is_linked(&origin.topic)));
        let sources: Vec<&Name> = sources.map(|(name, _)| name).collect();
        let mut targets = Vec::new();
        for (id, rule) in &view.catalog.rules {
            let linked = rule.spec.targets.iter().filter(|target| target.topic.as_ref().is_some_and(is_linked));
            targets.extend(linked.map(|target| format!("{id}/{}", target.id)));
        }
        let needed = bus_topics::needed(view, instance);
        let uses_link =
            !sources.is_empty() || !targets.is_empty() || needed.iter().any(|(_, topic)| topics.contains(topic));
        Self { buses: needed.into_iter().map(|(bus, _)| bus).collect(), sources, targets, uses_link }
    }
}

/// One sentence for each kind of object that stays at an instance of the link. A user who may not see buses learns only
/// that some use topics of the link.
pub fn warnings(view: &State, link: &Link, sees_buses: bool) -> Vec<String> {
    let staying = [&link.primary, link.standby()].map(|instance| (instance, Staying::at(view, link, instance)));
    if !sees_buses {
        let unnamed = || format!("event buses use topics of link {}, and are not protected", link.spec.name);
        return Vec::from_iter(staying.iter().any(|(_, staying)| staying.uses_link).then(unnamed));
    }
    let mut warnings = Vec::new();
    for (instance, Staying { buses, sources, targets, .. }) in staying {
        if !buses.is_empty() {
            warnings.push(format!(
                "event buses are not protected, and keep their topics open at {instance}: {}",
                named(buses)
            ));
        }
        if !sources.is_empty() {
            warnings.push(format!("sources stay behind at {instance}, and stop if it is lost: {}", named(sources)));
        }
        if !targets.is_empty() {
            warnings.push(format!(
                "targets stay behind at {instance}, and wait while it is closed or lost: {}",
                named(targets)
            ));
        }
    }
    warnings
}

/// Readiness check; `None` if there is nothing to warn of.
pub fn check(view: &State, link: &Link, sees_buses: bool) -> Option<Check> {
    let warnings = warnings(view, link, sees_buses);
    (!warnings.is_empty()).then(|| Check {
        subject: "buses".to_owned(),
        verdict: Verdict::AtRisk,
        message: warnings.join("; "),
        advice: Some("buses do not follow links: see the guide \"Switchover and failover\"".to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::{name, with_a_bus, with_a_link};

    use super::*;

    fn checked(view: &State, sees_buses: bool) -> Option<(Verdict, String)> {
        check(view, &view.links[&name("dr")], sees_buses).map(|check| (check.verdict, check.message))
    }

    #[test]
    fn buses_and_the_sources_and_targets_that_stay_behind_are_named_in_a_warning() {
        assert_eq!(checked(&with_a_link(), true), None);
        for at in ["qingdao", "hohhot"] {
            let expected = format!(
                "event buses are not protected, and keep their topics open at {at}: shop; sources stay behind at \
                 {at}, and stop if it is lost: reader; targets stay behind at {at}, and wait while it is closed or \
                 lost: shop/all/writer"
            );
            assert_eq!(checked(&with_a_bus(at), true), Some((Verdict::AtRisk, expected)));
        }
    }

    #[test]
    fn a_limited_user_learns_no_names_and_nothing_of_buses_outside_the_link() {
        let mut view = with_a_bus("qingdao");
        let unnamed = "event buses use topics of link dr, and are not protected".to_owned();
        assert_eq!(checked(&view, false), Some((Verdict::AtRisk, unnamed)));
        view.links.get_mut(&name("dr")).unwrap().spec.topics.include.clear();
        assert_eq!(checked(&view, false), None);
        assert!(checked(&view, true).unwrap().1.ends_with("at qingdao: shop"), "no link protects it either");
    }
}

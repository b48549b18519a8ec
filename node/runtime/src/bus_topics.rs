//! Topics that event buses need at an instance: those of events, traces and dead letters.

use std::collections::BTreeSet;

use causeway_core::bus::DeadLetters;
use causeway_core::name::Name;
use causeway_core::state::State;

use crate::connections::known_brokers::aliases;

/// Topics that buses need at an instance, by full name, each with its bus.
#[must_use]
pub fn needed<'a>(view: &'a State, instance: &Name) -> Vec<(&'a Name, String)> {
    let buses = view.catalog.buses.values().map(|bus| &bus.spec);
    let own = buses.flat_map(|bus| [(&bus.name, bus.topic.clone()), (&bus.name, bus.trace_topic())]);
    let letters = view.catalog.rules.values().flat_map(|rule| {
        rule.spec.targets.iter().filter_map(|target| match &target.dead_letters {
            Some(DeadLetters::Topic(topic)) => Some((&rule.spec.id.bus, topic.clone())),
            Some(DeadLetters::Bus(_)) | None => None,
        })
    });
    let instances = aliases(view, instance);
    own.chain(letters).filter(|(_, end)| instances.contains(&end.instance)).map(|(bus, end)| (bus, end.topic)).collect()
}

/// Full names of the topics that buses need at an instance.
#[must_use]
pub fn at(view: &State, instance: &Name) -> BTreeSet<String> {
    needed(view, instance).into_iter().map(|(_, topic)| topic).collect()
}

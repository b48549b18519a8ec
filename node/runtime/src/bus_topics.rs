//! Topics that event buses need at an instance: those of events, traces and dead letters.

use std::collections::BTreeSet;

use causeway_core::bus::DeadLetters;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::Endpoint;

use crate::connections::known_brokers::aliases;

/// Topics of events and traces, as their buses name them.
pub fn of_events(view: &State) -> impl Iterator<Item = Endpoint> {
    view.catalog.all_buses().flat_map(|bus| [bus.topic.clone(), bus.trace_topic()])
}

/// Full names of the topics that buses need at an instance whichever is the primary, because they follow no link.
#[must_use]
pub fn at(view: &State, instance: &Name) -> BTreeSet<String> {
    let letters = view.readers.keys().filter_map(|id| match &view.catalog.target_of(id)?.dead_letters {
        Some(DeadLetters::Topic(topic)) => Some(topic.clone()),
        Some(DeadLetters::Bus(_)) | None => None,
    });
    let instances = aliases(view, instance);
    let here = of_events(view).chain(letters).filter(|end| instances.contains(&end.instance));
    here.filter(|end| view.link_of(end).is_none()).map(|end| end.topic).collect()
}

/// Full names of the topics that buses write at an instance until a switchover is over.
#[must_use]
pub fn written_at(view: &State, instance: &Name) -> BTreeSet<String> {
    let used = of_events(view).map(|end| view.primary_of(&end)).filter(|end| end.instance == *instance);
    used.map(|end| end.topic).chain(at(view, instance)).collect()
}

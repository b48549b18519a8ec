//! Keeps limited users from the topics that hold the events of others ([`ForeignEvents`]).

use std::sync::Arc;

use causeway_api::bus::PutBus;
use causeway_core::bus::Object;
use causeway_core::link::LinkSpec;
use causeway_core::name::Name;
use causeway_core::state::{ForeignEvents, State};
use causeway_core::stream::Stream;
use causeway_core::topic::Endpoint;
use causeway_replication::namespace;

use super::Identity;
use crate::http::answer::Error;
use crate::http::scope::{letters_of_link, topics_of_link};

impl Identity {
    /// None for a user without limits.
    pub(crate) fn foreign_events(&self, whole: &State) -> Option<ForeignEvents> {
        let buses = self.team().map(|team| team.names.as_slice()).unwrap_or_default();
        self.scopes.first().map(|scope| ForeignEvents::new(whole, buses, &scope.topics))
    }

    pub(crate) fn expect_own_events<'a>(
        &self,
        whole: &State,
        topics: impl IntoIterator<Item = &'a Endpoint>,
    ) -> Result<(), Error> {
        let Some(events) = self.foreign_events(whole) else { return Ok(()) };
        let foreign = topics.into_iter().find(|end| events.contains(&end.instance, &end.topic));
        foreign.map_or(Ok(()), |end| Err(self.lacks_events(&end.instance, &end.topic)))
    }

    fn lacks_events(&self, instance: &Name, topic: &str) -> Error {
        Error::Forbidden(format!(
            "topic {instance}/{topic} is for the events of somebody else: leave it out, or ask an administrator to \
             name it in --topics of user {}",
            self.user
        ))
    }

    /// Rejects a link that newly names such a topic, or copies one in a new way. Wider patterns leave them out.
    /// Also keeps a user who was given no topics to those of the user's streams.
    pub(crate) fn expect_link_events(
        &self,
        whole: &State,
        before: Option<&LinkSpec>,
        link: &LinkSpec,
    ) -> Result<(), Error> {
        let Some(events) = self.foreign_events(whole) else { return Ok(()) };
        let named = |link: &LinkSpec| [topics_of_link(link), letters_of_link(whole, link)].concat();
        let known = before.map(named).unwrap_or_default();
        self.expect_own_events(whole, named(link).iter().filter(|end| !known.contains(end)))?;
        self.expect_own_link_topics(whole, before, link)?;
        let is_new = |topic: &str| {
            before.is_none_or(|before| !before.selects(topic) || before.options_for(topic) != link.options_for(topic))
        };
        let mut topics =
            whole.streams_of_link(&link.name).filter_map(|stream| Some(stream.link.as_ref()?.topic.as_str()));
        let foreign = topics.find(|topic| link.selects(topic) && events.is_touched(link, topic) && is_new(topic));
        foreign.map_or(Ok(()), |topic| Err(self.lacks_events(&link.source, topic)))
    }

    /// Rejects an object that uses such a topic, or that would put its events where another limited user reads.
    pub(crate) fn expect_object_events(&self, whole: &State, object: &Object) -> Result<(), Error> {
        let held = |object: &Object| object.event_topics().map(|(_, topics)| topics).unwrap_or_default();
        let before = whole.catalog.get(&object.id()).map(|(before, _)| held(&before)).unwrap_or_default();
        let (kept, new): (Vec<_>, Vec<_>) = held(object).into_iter().partition(|end| before.contains(end));
        if let Some(mut events) = self.foreign_events(whole) {
            // Only a name that was made for it: any other may hold the events of a deleted bus.
            let made = match object {
                Object::Bus(bus) => {
                    let topic = namespace::shown(whole, bus.topic.instance.as_str(), &bus.topic.topic);
                    (topic == PutBus::new(bus.name.as_str(), "").usual_topic()).then(|| Arc::clone(bus))
                }
                Object::Stream(stream) => stream.own_bus(),
                _ => None,
            };
            made.into_iter().for_each(|bus| events.add(whole, &Object::Bus(bus)));
            let mut named = object.topics().into_iter().chain(&new).filter(|end| !kept.contains(end));
            if let Some(end) = named.find(|end| events.contains(&end.instance, &end.topic)) {
                return Err(self.lacks_events(&end.instance, &end.topic));
            }
        }
        let mut users = whole.users.values().filter(|_| !new.is_empty()).map(Self::of);
        if users.any(|user| user.sees_messages() && user.would_get_events(whole, object)) {
            return Err(Error::Forbidden(format!(
                "a topic of {} is used by somebody else: name another one",
                object.id()
            )));
        }
        Ok(())
    }

    /// True if something of this user uses a topic that the object would make foreign.
    fn would_get_events(&self, whole: &State, object: &Object) -> bool {
        let Some(before) = self.foreign_events(whole) else { return false };
        let mut after = before.clone();
        after.add(whole, object);
        let is_taken =
            |end: &Endpoint| after.is_held(&end.instance, &end.topic) && !before.is_held(&end.instance, &end.topic);
        let is_own = |stream: &Stream| match whole.link_of_stream(stream) {
            Some(link) => link.spec.extensions.limited_to.as_ref() == Some(&self.user),
            None => self.includes_stream(whole, stream),
        };
        let uses = |other: Object| other.topics().into_iter().any(is_taken) && self.owns(whole, &other.id());
        whole.catalog.objects().any(uses)
            || whole
                .streams
                .values()
                .any(|one| (is_taken(&one.spec.source) || is_taken(&one.spec.target)) && is_own(one))
    }
}

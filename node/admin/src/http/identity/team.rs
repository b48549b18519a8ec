//! The buses that a limited user owns.
//!
//! An object is owned if its name matches, its topics are the team's, and everything that it uses is owned. Rules and
//! sources need no matching name: they belong to their bus.

use std::sync::Arc;

use causeway_api::bus::PutBus;
use causeway_api::user::IdentityView;
use causeway_core::bus::{BusSpec, Object, ObjectId};
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_core::user::{NamePattern, TopicPattern, UserSpec};

use super::{Identity, listed};
use crate::http::answer::Error;
use crate::http::scope::matched;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Team {
    pub(super) names: Vec<NamePattern>,
    /// Those of the user, or else those with the same names. Empty for none.
    pub(super) topics: Vec<TopicPattern>,
}

impl Team {
    pub(super) fn of(user: &UserSpec) -> Option<Self> {
        let names = Some(user.extensions.buses.clone()).filter(|names| !names.is_empty())?;
        let namesakes = names.iter().filter_map(|name| TopicPattern::new(name.to_string()).ok());
        Some(Self { topics: if user.topics.is_empty() { namesakes.collect() } else { user.topics.clone() }, names })
    }

    fn has_name(&self, id: &ObjectId) -> bool {
        matches!(id, ObjectId::Rule(_) | ObjectId::Source(_))
            || Name::long(id.name()).is_ok_and(|name| self.names.iter().any(|pattern| pattern.matches(&name)))
    }

    fn foreign_topic<'o>(&self, view: &State, object: &'o Object) -> Option<&'o Endpoint> {
        let is_own = |topic: &&Endpoint| {
            let Some(shown) = view.instances.get(&topic.instance).map(|instance| matched(&instance.spec, &topic.topic))
            else {
                return false;
            };
            let is_made_for_it = match object {
                Object::Bus(bus) => PutBus::new(bus.name.as_str(), "").usual_topic() == shown.topic,
                Object::Stream(stream) => stream.own_bus().is_some_and(|bus| bus.topic == **topic),
                _ => false,
            };
            is_made_for_it || self.topics.iter().any(|pattern| pattern.matches(&shown))
        };
        object.topics().into_iter().find(|topic| !is_own(topic))
    }

    fn owns(&self, view: &State, id: &ObjectId) -> bool {
        let is_whole = |(object, _): (Object, u64)| {
            self.foreign_topic(view, &object).is_none() && object.needs().iter().all(|needed| self.owns(view, needed))
        };
        self.has_name(id) && view.catalog.get(id).is_some_and(is_whole)
    }
}

impl Identity {
    /// Credentials with further limits own nothing.
    pub(super) fn team(&self) -> Option<&Team> {
        self.team.as_ref().filter(|_| self.scopes.len() == 1)
    }

    /// True for a limited user who owns buses.
    pub(crate) fn is_team(&self) -> bool {
        self.team().is_some()
    }

    pub(super) fn has_only_buses(&self) -> bool {
        self.scopes.iter().any(|scope| scope.has_no_streams)
    }

    pub(crate) fn shown(&self) -> IdentityView {
        let buses = self.team().map(|team| team.names.clone()).unwrap_or_default();
        IdentityView {
            user: self.user.clone(),
            role: self.role,
            sees_everything: self.sees_everything(),
            buses,
            has_only_buses: self.has_only_buses(),
        }
    }

    pub(crate) fn owns(&self, view: &State, id: &ObjectId) -> bool {
        self.sees_everything() || self.team().is_some_and(|team| team.owns(view, id))
    }

    /// True for a bus of the team that the further limits of these credentials include.
    pub(crate) fn is_team_bus(&self, view: &State, bus: &BusSpec) -> bool {
        let topic = || Some(matched(&view.instances.get(&bus.topic.instance)?.spec, &bus.topic.topic));
        self.team.as_ref().is_some_and(|team| team.owns(view, &ObjectId::Bus(bus.name.clone())))
            && self
                .scopes
                .iter()
                .skip(1)
                .all(|scope| scope.includes(&bus.name) && topic().is_some_and(|topic| scope.includes_topic(&topic)))
    }

    /// The committed state without the objects of buses that the user does not own.
    pub(crate) fn bus_view(&self, whole: Arc<State>) -> Arc<State> {
        if self.sees_everything() {
            return whole;
        }
        let mut seen = State::clone(&whole);
        for id in whole.catalog.objects().map(|object| object.id()).filter(|id| !self.owns(&whole, id)) {
            Arc::make_mut(&mut seen.catalog).remove(&id);
        }
        seen.readers.retain(|reader, _| seen.catalog.get(&reader.object()).is_some());
        Arc::new(seen)
    }

    pub(super) fn lacks_bus(&self) -> Error {
        let names = listed(self.team.iter().map(|team| &team.names));
        Error::Forbidden(format!(
            "user {} may only have buses, event streams, connections, destinations and secrets that are called {names}",
            self.user
        ))
    }

    /// Rejects an object that the user would not own, or that would replace one of others.
    pub(crate) fn expect_owned(&self, whole: &State, object: &Object) -> Result<(), Error> {
        if self.sees_everything() {
            return Ok(());
        }
        let (id, user) = (object.id(), &self.user);
        let team = self
            .team()
            .filter(|team| team.has_name(&id) && object.needs().iter().all(|needed| team.owns(whole, needed)))
            .ok_or_else(|| self.lacks_bus())?;
        let before = whole.catalog.get(&id).map(|(before, _)| before);
        Err(Error::Forbidden(match (object, team.foreign_topic(whole, object)) {
            (_, Some(Endpoint { instance, topic })) => format!(
                "user {user} may only use the topics {}, not {instance}/{topic}",
                listed([&team.topics].into_iter())
            ),
            _ if before.is_some() && !team.owns(whole, &id) => {
                format!("{id} belongs to somebody else: choose another name")
            }
            (Object::Secret(secret), _)
                if !matches!(secret.value, SecretReference::Sealed(_)) && before.as_ref() != Some(object) =>
            {
                "only an administrator may name a variable or a file of the nodes: give the secret itself".to_owned()
            }
            // A new address or secret would redirect the events of others.
            (Object::Connection(_) | Object::Destination(_) | Object::Secret(_), _)
                if before.as_ref().is_some_and(|before| before != object) =>
            {
                return self.expect_unshared(whole, &id);
            }
            _ => return Ok(()),
        }))
    }

    fn is_unshared(&self, whole: &State, id: &ObjectId) -> bool {
        self.owns(whole, id) && whole.catalog.users_of(id).all(|user| self.is_unshared(whole, &user))
    }

    /// Rejects a change of an object that others use, also through further ones, without naming them.
    pub(crate) fn expect_unshared(&self, whole: &State, id: &ObjectId) -> Result<(), Error> {
        if self.sees_everything() || self.is_unshared(whole, id) {
            return Ok(());
        }
        Err(Error::Forbidden(format!("{id} is used by somebody else: ask an administrator")))
    }
}

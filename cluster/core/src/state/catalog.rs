//! Commands that create, change and remove buses and their objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::reader::Ends;
use crate::bus::{
    BusCommand, BusRefusal, Catalog, EventSource, MAXIMUM_BYTES, MAXIMUM_OBJECTS, Object, ObjectId, Origin, ReaderId,
    Setting, Stored,
};
use crate::instance::SecretReference;
use crate::outcome::{Outcome, Refusal};
use crate::state::{Entry, State, expect_version};
use crate::topic::Endpoint;
use crate::{codec, extension};

impl State {
    pub(super) fn apply_to_buses(
        &mut self,
        command: &BusCommand,
        read_in: Option<&Endpoint>,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        match command {
            BusCommand::Put { object, expected, ends } => {
                self.put_object(object, *expected, Ends { offsets: ends, read_in }, entry)
            }
            BusCommand::At { topic, command } => self.apply_to_buses(command, Some(topic), entry),
            BusCommand::Move { reader, epoch, revision, to } => {
                self.move_reader(reader, (*epoch, *revision), to, entry)
            }
            BusCommand::Delete { id } => self.delete_object(id),
            BusCommand::SetAllowList { rules, expected } => self.set_allow_list(rules, *expected, entry),
            BusCommand::Assign { reader, epoch, node } => self.assign_reader(reader, *epoch, *node, entry),
            BusCommand::Revoke { reader, epoch } => self.revoke_reader(reader, *epoch),
            BusCommand::Record { node, reports } => Ok(self.record_readers(*node, reports, entry)),
            BusCommand::LockDeadLetters { reader, until } => self.lock_dead_letters(reader, *until, entry),
            BusCommand::CloseDeadLetters { reader, locked_until, closed, .. } => {
                self.close_dead_letters(reader, *locked_until, closed)
            }
            BusCommand::Decide { reader, at, decision } => self.decide(reader, at, *decision, entry),
            BusCommand::Replay { rules, replay } => self.set_replay(rules, replay.as_ref(), read_in, entry),
        }
    }

    /// Checks whether an object can be stored, and changes nothing.
    ///
    /// # Errors
    /// The refusal that [`BusCommand::Put`] would get.
    pub fn check_put(&self, object: &Object, expected: Option<u64>) -> Result<(), Refusal> {
        let id = object.id();
        let before = match (self.catalog.get(&id), expected) {
            (Some(_), None) => return Err(BusRefusal::Exists(id).into()),
            (None, Some(_)) => return Err(BusRefusal::Missing(id).into()),
            (None, None) => None,
            (Some((before, version)), Some(expected)) => {
                expect_version(expected, version)?;
                Some(before)
            }
        };
        if let Some(missing) = object.needs().into_iter().find(|needed| self.catalog.get(needed).is_none()) {
            return Err(BusRefusal::Missing(missing).into());
        }
        if let Some(missing) = object.instances().into_iter().find(|name| !self.instances.contains_key(*name)) {
            return Err(Refusal::NoSuchInstance(missing.clone()));
        }
        if let Some(part) = before.as_ref().and_then(|before| changed_fixed_part(before, object)) {
            return Err(BusRefusal::Fixed { object: id, part: part.to_owned() }.into());
        }
        if let Object::Stream(stream) = object
            && self.streams.contains_key(&stream.name)
        {
            return Err(Refusal::StreamExists(stream.name.clone()));
        }
        self.check_topics(object)?;
        Ok(self.check_room(object, before.as_ref())?)
    }

    /// Keeps everything but events out of the topics of buses.
    fn check_topics(&self, object: &Object) -> Result<(), BusRefusal> {
        let written = |object: &Object| match object {
            Object::Bus(bus) => vec![bus.topic.clone(), bus.trace_topic()],
            Object::Stream(stream) => {
                stream.target.topics().cloned().chain(stream.own_bus().map(|bus| bus.topic.clone())).collect()
            }
            Object::Rule(rule) => rule.targets.iter().flat_map(|target| target.topics().cloned()).collect(),
            _ => Vec::new(),
        };
        let (id, own) = (object.id(), written(object));
        for other in self.catalog.objects().filter(|other| !own.is_empty() && other.id() != id) {
            let (writer, bus) = match (object, &other) {
                (_, Object::Bus(bus)) => (id.clone(), &bus.name),
                (Object::Bus(bus), _) => (other.id(), &bus.name),
                _ => continue,
            };
            if written(&other).iter().any(|topic| own.contains(topic)) {
                return Err(BusRefusal::TopicOfBus { object: writer, bus: bus.clone() });
            }
        }
        Ok(())
    }

    fn check_room(&self, object: &Object, before: Option<&Object>) -> Result<(), BusRefusal> {
        let limit = |what: &str, maximum| Err(BusRefusal::Limit { what: what.to_owned(), maximum });
        let id = object.id();
        let (mut of_its_kind, mut bytes) = (1_usize, object.size());
        for (other, size) in self.catalog.sized().map(|(other, size)| (other.id(), size)) {
            if other != id {
                of_its_kind = of_its_kind.saturating_add(usize::from(other.kind() == id.kind()));
                bytes = bytes.saturating_add(size);
            }
        }
        let others = self.readers.len().saturating_sub(before.map_or(0, |before| readers_of(before).len()));
        if of_its_kind > MAXIMUM_OBJECTS {
            limit(&format!("objects of the kind {}", id.kind()), MAXIMUM_OBJECTS)
        } else if others.saturating_add(readers_of(object).len()) > MAXIMUM_OBJECTS {
            limit("targets and reading sources", MAXIMUM_OBJECTS)
        } else if bytes > MAXIMUM_BYTES {
            limit("bytes in the settings of buses, sources and rules", MAXIMUM_BYTES)
        } else {
            Ok(())
        }
    }

    fn put_object(
        &mut self,
        object: &Object,
        expected: Option<u64>,
        ends: Ends<'_>,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        self.check_put(object, expected)?;
        let before = match self.catalog.get(&object.id()) {
            Some((before, version)) if before == *object => return Ok(Outcome::Changed(version)),
            before => before.map(|(before, _)| before),
        };
        let kept = readers_of(object);
        self.keeping_letters(&kept, entry, |state| {
            state.insert_object(object, entry);
            for gone in before.iter().flat_map(readers_of).filter(|reader| !kept.contains(reader)) {
                state.readers.remove(&gone);
            }
            state.follow_change(object, before.as_ref(), ends, entry);
        });
        Ok(Outcome::Changed(entry.index))
    }

    pub(super) fn insert_object(&mut self, object: &Object, entry: Entry) {
        fn put<K: Ord + Clone, T>(all: &mut BTreeMap<K, Stored<T>>, key: &K, spec: &Arc<T>, bytes: usize, at: Entry) {
            let created_at = all.get(key).map_or(at.at, |before| before.created_at);
            all.insert(key.clone(), Stored { spec: Arc::clone(spec), version: at.index, created_at, bytes });
        }
        let (catalog, bytes) = (Arc::make_mut(&mut self.catalog), object.size());
        match object {
            Object::Bus(spec) => put(&mut catalog.buses, &spec.name, spec, bytes, entry),
            Object::Source(spec) => put(&mut catalog.sources, &spec.name, spec, bytes, entry),
            Object::Rule(spec) => put(&mut catalog.rules, &spec.id, spec, bytes, entry),
            Object::Connection(spec) => put(&mut catalog.connections, &spec.name, spec, bytes, entry),
            Object::Destination(spec) => put(&mut catalog.destinations, &spec.name, spec, bytes, entry),
            Object::Stream(spec) => put(&mut catalog.streams, &spec.name, spec, bytes, entry),
            Object::Secret(spec) => put(&mut catalog.secrets, &spec.name, spec, bytes, entry),
        }
    }

    /// Checks whether an object can be removed, and changes nothing.
    ///
    /// # Errors
    /// The refusal that [`BusCommand::Delete`] would get.
    pub fn check_delete(&self, id: &ObjectId) -> Result<Object, Refusal> {
        let (object, _) = self.catalog.get(id).ok_or_else(|| BusRefusal::Missing(id.clone()))?;
        match self.catalog.users_of(id).next() {
            Some(user) => Err(BusRefusal::InUse { object: id.clone(), user }.into()),
            None => Ok(object),
        }
    }

    fn delete_object(&mut self, id: &ObjectId) -> Result<Outcome, Refusal> {
        for reader in readers_of(&self.check_delete(id)?) {
            self.readers.remove(&reader);
        }
        Arc::make_mut(&mut self.catalog).remove(id);
        Ok(Outcome::Done)
    }

    /// Restarts all readers, so that no connection outlasts the rule that allowed it.
    fn set_allow_list(&mut self, rules: &[String], expected: u64, entry: Entry) -> Result<Outcome, Refusal> {
        expect_version(expected, self.catalog.allow_list.version)?;
        if self.catalog.allow_list.rules != rules {
            let list = &mut Arc::make_mut(&mut self.catalog).allow_list;
            (list.rules, list.version) = (rules.to_vec(), entry.index);
            self.readers.values_mut().for_each(|reader| Arc::make_mut(reader).revision = entry.index);
        }
        Ok(Outcome::Changed(self.catalog.allow_list.version))
    }
}

impl Catalog {
    /// All encrypted values.
    pub(super) fn sealed(&self) -> impl Iterator<Item = &[u8]> {
        let targets = self.rules.values().flat_map(|rule| &rule.spec.targets);
        let targets = targets
            .chain(self.streams.values().map(|stream| &stream.spec.target))
            .flat_map(|target| &target.parameters);
        let parameters = targets.chain(self.connections.values().flat_map(|connection| &connection.spec.parameters));
        let tokens = self.sources.values().filter_map(|source| match &source.spec.origin {
            Origin::Webhook(webhook) => Some(&webhook.token),
            _ => None,
        });
        let tokens = tokens.chain(self.streams.values().filter_map(|stream| match &stream.spec.source {
            EventSource::Webhook { webhook, .. } => Some(&webhook.token),
            _ => None,
        }));
        let urls = self.destinations.values().map(|destination| &destination.spec.url);
        let settings = parameters.filter_map(|parameter| parameter.value.as_ref()).chain(tokens).chain(urls);
        let settings = settings.filter_map(|setting| match setting {
            Setting::Sealed(sealed) => Some(sealed.as_slice()),
            Setting::Text(_) | Setting::Secret(_) => None,
        });
        settings.chain(self.secrets.values().filter_map(|secret| match &secret.spec.value {
            SecretReference::Sealed(sealed) => Some(sealed.as_slice()),
            SecretReference::Environment(_) | SecretReference::File(_) => None,
        }))
    }

    /// Calls `replace` with each value of [`Self::sealed`].
    pub(super) fn reseal(&mut self, replace: impl Fn(&mut Vec<u8>)) {
        let targets = self.rules.values_mut().flat_map(|rule| &mut Arc::make_mut(&mut rule.spec).targets);
        let connections = self.connections.values_mut().map(|connection| Arc::make_mut(&mut connection.spec));
        let parameters = targets
            .flat_map(|target| &mut target.parameters)
            .chain(connections.flat_map(|connection| &mut connection.parameters));
        let tokens = self.sources.values_mut().filter_map(|source| match &mut Arc::make_mut(&mut source.spec).origin {
            Origin::Webhook(webhook) => Some(&mut webhook.token),
            _ => None,
        });
        let urls = self.destinations.values_mut().map(|destination| &mut Arc::make_mut(&mut destination.spec).url);
        let of_streams = self.streams.values_mut().flat_map(|stream| {
            let stream = Arc::make_mut(&mut stream.spec);
            let token = if let EventSource::Webhook { webhook, .. } = &mut stream.source {
                Some(&mut webhook.token)
            } else {
                None
            };
            stream.target.parameters.iter_mut().filter_map(|parameter| parameter.value.as_mut()).chain(token)
        });
        let values = parameters.filter_map(|parameter| parameter.value.as_mut());
        for setting in values.chain(tokens).chain(urls).chain(of_streams) {
            if let Setting::Sealed(sealed) = setting {
                replace(sealed);
            }
        }
        for secret in self.secrets.values_mut() {
            if let SecretReference::Sealed(sealed) = &mut Arc::make_mut(&mut secret.spec).value {
                replace(sealed);
            }
        }
    }
}

fn changed_fixed_part(before: &Object, after: &Object) -> Option<&'static str> {
    match (before, after) {
        (Object::Bus(before), Object::Bus(after)) if before.topic != after.topic => Some("topic"),
        (Object::Bus(before), Object::Bus(after)) if before.queues != after.queues => Some("number of queues"),
        (Object::Source(before), Object::Source(after)) if before.bus != after.bus => Some("bus"),
        (Object::Stream(before), Object::Stream(after)) if !before.source.shares_positions(&after.source) => {
            Some("source")
        }
        (Object::Connection(before), Object::Connection(after)) if before.kind != after.kind => Some("type"),
        _ => None,
    }
}

impl Object {
    /// In bytes. Sizes are stored and decide refusals, so every release counts alike: an object that version 6
    /// can express counts without the byte of each empty map of extensions.
    #[must_use]
    pub fn size(&self) -> usize {
        let empty_maps = match self {
            _ if extension::since(self) > 0 => 0,
            Self::Stream(_) => 0,
            Self::Rule(rule) if rule.targets.iter().any(|to| matches!(to.uses, Some(ObjectId::Stream(_)))) => 0,
            Self::Rule(rule) => rule.targets.len().saturating_add(1),
            _ => 1,
        };
        codec::encode(self).map_or(usize::MAX, |bytes| bytes.len().saturating_sub(empty_maps))
    }
}

pub(super) fn readers_of(object: &Object) -> Vec<ReaderId> {
    match object {
        Object::Stream(stream) => vec![ReaderId::Stream(stream.name.clone())],
        Object::Source(source) if source.origin.reads() => vec![ReaderId::Source(source.name.clone())],
        Object::Rule(rule) => {
            let reader = |target: &String| ReaderId::Target { rule: rule.id.clone(), target: target.clone() };
            rule.targets.iter().map(|target| reader(&target.id)).collect()
        }
        _ => Vec::new(),
    }
}

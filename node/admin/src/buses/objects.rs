//! Reads and stores the objects of buses, for both APIs.

use std::sync::Arc;
use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::web::Payload;
use causeway_bus::cloud_event::NewEvent;
use causeway_bus::settings::Missing;
use causeway_bus::settings::{Checker, Fault};
use causeway_bus::topics::Written;
use causeway_core::bus::{
    BusCommand, BusRefusal, BusSpec, EventSource, EventStreamSpec, Object, ObjectId, Offsets, RuleId,
};
use causeway_core::command::Command;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_core::topic::{Endpoint, StartPosition};
use causeway_dr::links::bus_topics;
use causeway_replication::request_error::RequestError;

use crate::http::answer::{Error, RequestFault};
use crate::http::body::read_json;
use crate::http::identity::Identity;
use crate::instances::hosted;
use crate::state::AppState;

/// Timeout for reading the ends of queues. Without them, a new reader begins by time.
const ENDS_TIMEOUT: Duration = Duration::from_secs(3);

/// Kind of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Noun {
    Bus,
    Source,
    Rule,
    Connection,
    Destination,
    Secret,
    Stream,
}

impl Noun {
    pub(crate) fn of(id: &ObjectId) -> Self {
        match id {
            ObjectId::Bus(_) => Self::Bus,
            ObjectId::Source(_) => Self::Source,
            ObjectId::Rule(_) => Self::Rule,
            ObjectId::Connection(_) => Self::Connection,
            ObjectId::Destination(_) => Self::Destination,
            ObjectId::Secret(_) => Self::Secret,
            ObjectId::Stream(_) => Self::Stream,
        }
    }

    /// The object that a path names.
    pub(crate) fn id(self, name: &str) -> Result<ObjectId, Error> {
        let parse =
            |part: &str| Name::long(part).map_err(|_| Error::NoSuchPath(format!("object with the name {name:?}")));
        Ok(match self {
            Self::Bus => ObjectId::Bus(parse(name)?),
            Self::Source => ObjectId::Source(parse(name)?),
            Self::Rule => {
                let (bus, rule) = name.split_once('/').unwrap_or_default();
                ObjectId::Rule(RuleId { bus: parse(bus)?, name: parse(rule)? })
            }
            Self::Connection => ObjectId::Connection(parse(name)?),
            Self::Destination => ObjectId::Destination(parse(name)?),
            Self::Stream => ObjectId::Stream(parse(name)?),
            Self::Secret => ObjectId::Secret(parse(name)?),
        })
    }

    /// Reads and checks the body of a request.
    pub(crate) async fn read(
        self,
        site: &AppState,
        who: &Identity,
        request: &HttpRequest,
        payload: Payload,
    ) -> Result<Object, Error> {
        let view = site.bus_view(who);
        let checker = Checker::new(&site.context.buses, &view);
        let checked = match self {
            Self::Bus => checker.bus(&read_json(request, payload).await?).map(Arc::new).map(Object::Bus),
            Self::Source => checker.source(&read_json(request, payload).await?).map(Arc::new).map(Object::Source),
            Self::Rule => checker.rule(&read_json(request, payload).await?).map(Arc::new).map(Object::Rule),
            Self::Connection => {
                checker.connection(&read_json(request, payload).await?).map(Arc::new).map(Object::Connection)
            }
            Self::Destination => {
                checker.destination(&read_json(request, payload).await?).map(Arc::new).map(Object::Destination)
            }
            Self::Stream => checker.event_stream(&read_json(request, payload).await?).map(Arc::new).map(Object::Stream),
            Self::Secret => checker.secret(&read_json(request, payload).await?).map(Arc::new).map(Object::Secret),
        };
        checked.map_err(invalid)
    }
}

pub(crate) fn invalid(faults: Vec<Fault>) -> Error {
    let fault = |Fault { code, parameter, message, missing }| RequestFault {
        objects: match missing {
            Some(Missing::Object(kind, name)) => vec![causeway_api::error::object(kind, name)],
            _ => Vec::new(),
        },
        code,
        field: Some(parameter).filter(|field: &String| !field.is_empty()),
        message,
    };
    Error::Invalid(faults.into_iter().map(fault).collect())
}

/// The bus with this name.
pub(crate) fn bus(view: &State, name: &str) -> Result<Arc<BusSpec>, Error> {
    let id = Noun::Bus.id(name)?;
    match view.catalog.get(&id) {
        Some((Object::Bus(bus), _)) => Ok(bus),
        _ => Err(Refusal::from(BusRefusal::Missing(id)).into()),
    }
}

/// Checks whether a user can store an object in the whole state.
pub(crate) fn check(who: &Identity, whole: &State, object: &Object, expected: Option<u64>) -> Result<(), Error> {
    who.expect_owned(whole, object)?;
    crate::http::quota::check_object(who, whole, object)?;
    let Err(refusal) = whole.check_put(object, expected) else { return who.expect_object_events(whole, object) };
    if let Refusal::Bus(about) = &refusal
        && let BusRefusal::TopicOfBus { object: writer, bus } = &**about
        && [writer, &ObjectId::Bus(bus.clone())].into_iter().any(|id| *id != object.id() && !who.owns(whole, id))
    {
        return Err(Error::Forbidden(format!("a topic of {} is used by somebody else: name another one", object.id())));
    }
    Err(refusal.into())
}

/// Creates or changes an object. A new bus gets its topic first. A rule or a source gets the ends of the queues that it
/// reads, so that it sees every event that is stored after the answer, and none from before the request.
pub(crate) async fn store(site: &AppState, who: &Identity, object: Object, expected: Option<u64>) -> Result<(), Error> {
    let (view, buses, id) = (site.context.cluster.view(), &site.context.buses, object.id());
    check(who, &view, &object, expected)?;
    let own_bus = match &object {
        Object::Bus(bus) => Some(Arc::clone(bus)),
        Object::Stream(stream) => stream.own_bus(),
        _ => None,
    };
    if let Some(bus) = own_bus.filter(|_| expected.is_none()) {
        buses.topics().ensure(&view.primary_of(&bus.topic), bus.queues).await?;
    }
    if expected.is_none() {
        hosted::expect_own_group(&site.context.instances, &view, &object).await?;
    }
    let topic_of = |bus| view.catalog.buses.get(bus).map(|bus| &bus.spec.topic);
    let (named, origin) = match &object {
        Object::Rule(rule) => (topic_of(&rule.id.bus).filter(|_| !rule.targets.is_empty()), None),
        Object::Source(source) => (source.origin.topic(), Some(&source.origin)),
        Object::Stream(stream) => match (&stream.source, view.catalog.streams.get(&stream.name)) {
            (_, Some(before)) if before.spec.desired != DesiredState::Ready && !is_reset(&before.spec, stream) => {
                (None, None)
            }
            (EventSource::Bus(bus), _) => (topic_of(bus), None),
            (source, _) => (source.topic(), source.origin()),
        },
        _ => (None, None),
    };
    let read = async {
        match (named, origin) {
            (_, Some(origin)) if origin.start() != StartPosition::Latest => Ok(Offsets::new()),
            (Some(named), _) => buses.topics().offsets(&view.primary_of(named), None).await,
            (None, Some(origin)) => buses.kafka_ends(origin).await,
            (None, None) => Ok(Offsets::new()),
        }
    };
    let mut ends = match tokio::time::timeout(ENDS_TIMEOUT, read).await {
        Ok(Ok(ends)) => ends,
        failed => {
            let error = failed.ok().and_then(Result::err).map(|error| error.why);
            tracing::warn!(object = %id, error, "the ends of its queues are unknown: it may deliver a few earlier events");
            Offsets::new()
        }
    };
    if let Some((origin, group)) = origin.zip(group_to_begin_at(&view, &object)) {
        // Without them the backlog of the group would be passed.
        let unknown = |why: &str| format!("the offsets of group {group} cannot be read: {why}");
        ends.extend(
            buses
                .group_offsets(origin, group)
                .await
                .map_err(|error| RequestError::new(error.code, unknown(&error.why)))?,
        );
    }
    site.change(who, at_primary(&view, named, BusCommand::Put { object: object.clone(), expected, ends })).await?;
    tracing::info!(object = %id, new = expected.is_none(), user = %who.user, "stored");
    if matches!(id, ObjectId::Bus(_)) && expected.is_none() {
        // Its topic may be a closed copy at a standby, and the first event must not wait for the periodic check.
        let view = site.context.cluster.view();
        _ = tokio::time::timeout(ENDS_TIMEOUT, bus_topics::open(&site.context.instances, &view, &|| true)).await;
    }
    Ok(())
}

fn is_reset(before: &EventStreamSpec, stream: &EventStreamSpec) -> bool {
    before.extensions.options.resets != stream.extensions.options.resets
}

/// The consumer group of a source that begins to read with this change.
fn group_to_begin_at<'o>(view: &State, object: &'o Object) -> Option<&'o str> {
    let (options, begins) = match object {
        Object::Source(source) => {
            let before = view.catalog.sources.get(&source.name);
            (&source.extensions.options, before.is_none_or(|old| !old.spec.origin.shares_positions(&source.origin)))
        }
        Object::Stream(stream) => {
            let was_ready =
                view.catalog.streams.get(&stream.name).is_none_or(|old| old.spec.desired == DesiredState::Ready);
            (&stream.extensions.options, was_ready && stream.desired != DesiredState::Ready)
        }
        _ => return None,
    };
    options.group.as_deref().filter(|_| begins)
}

/// Warns of typing errors in a source: a new one whose topic is missing, or a group to begin at that has no offsets.
pub(super) async fn source_warning(site: &AppState, object: &Object) -> Option<String> {
    let (view, buses) = (site.context.cluster.view(), &site.context.buses);
    let origin = match object {
        Object::Source(source) => &source.origin,
        Object::Stream(stream) => stream.source.origin()?,
        _ => return None,
    };
    let find = async {
        if view.catalog.get(&object.id()).is_none() && buses.lacks_topic(origin).await {
            return Some("its source topic does not exist, so it waits until that is created".to_owned());
        }
        let group = group_to_begin_at(&view, object)?;
        let is_unknown = buses.group_offsets(origin, group).await.ok()?.is_empty();
        is_unknown.then(|| {
            format!("group {group} has no offset in this topic, so only the start position decides where it begins")
        })
    };
    tokio::time::timeout(ENDS_TIMEOUT, find).await.ok()?
}

/// A command with offsets that were read at the primary of a topic.
pub(crate) fn at_primary(view: &State, named: Option<&Endpoint>, command: BusCommand) -> Command {
    Command::Bus(match named.map(|named| view.primary_of(named)).filter(|used| Some(used) != named) {
        Some(topic) => BusCommand::At { topic, command: Box::new(command) },
        None => command,
    })
}

/// Stores events on a bus. During a switchover it first learns the latest state, so that no event goes to the old
/// primary after another node has answered from the new one.
pub(crate) async fn put_events(site: &AppState, bus: &BusSpec, events: &[NewEvent]) -> Vec<Written> {
    let cluster = &site.context.cluster;
    let is_leaving = |link: &Link| link.operation.as_ref().is_some_and(|operation| operation.to != link.primary);
    if cluster.view().link_in_use(&bus.topic).is_some_and(is_leaving) {
        // Without a majority the events are stored all the same, and copied if the primary has changed.
        _ = tokio::time::timeout(ENDS_TIMEOUT, cluster.catch_up()).await;
    }
    site.context.buses.put(bus, events).await
}

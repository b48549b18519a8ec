//! Events of a bus: put as CloudEvents over HTTP or by a webhook, listed, traced and replayed.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Instant;

use actix_web::HttpRequest;
use actix_web::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use actix_web::web::{Data, Path, Payload};
use causeway_api::bus_event::{CancelReplay, EventQuery, EventView, PutEventsAnswer, StartReplay};
use causeway_api::change::ChangeQuery;
use causeway_api::{ChangePlan, List};
use causeway_bus::Account;
use causeway_bus::cloud_event::{
    self, MAXIMUM_EVENT_BYTES, MAXIMUM_REQUEST_BYTES, Members, NewEvent, Rejected, quoted,
};
use causeway_bus::source::webhook;
use causeway_bus::topics::NotWritten;
use causeway_core::bus::{BusCommand, BusRefusal, BusSpec, ObjectId, RuleId};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::format::counted;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;
use causeway_rules::pattern::Pattern;
use percent_encoding::percent_decode;

use super::objects::{self, Noun};
use crate::http::answer::{Answer, Error, RequestFault, json};
use crate::http::body::{read_decoded, read_json, read_query};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::reverse_proxy;
use crate::http::routing::Route;
use crate::http::routing::schema::CloudEvents;
use crate::state::AppState;

const USUAL_EVENTS: u32 = 100;
const MOST_WARNINGS: usize = 20;
const MOST_EVENTS: u32 = 1_000;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/buses/{name}/events", put, Permission::Operator)
            .puts_events()
            .query::<ChangeQuery>()
            .body::<CloudEvents>()
            .answer::<PutEventsAnswer>(),
        Route::get("/v1/buses/{name}/events", list, Permission::BusOperator)
            .query::<EventQuery>()
            .answer::<List<EventView>>(),
        Route::post("/v1/buses/{name}:replay", replay, Permission::BusOperator)
            .query::<ChangeQuery>()
            .body::<StartReplay>()
            .answer::<ChangePlan>(),
        Route::post("/v1/buses/{name}:cancel-replay", cancel_replay, Permission::BusOperator)
            .query::<ChangeQuery>()
            .body::<CancelReplay>()
            .answer::<ChangePlan>(),
    ]
}

/// The bus to which a user may put events. Users who are limited to some names or topics may use those.
pub(crate) fn open_bus(view: &State, who: &Identity, name: &str) -> Result<Arc<BusSpec>, Error> {
    if let Some(bus) = objects::bus(view, name).ok().filter(|bus| who.is_team_bus(view, bus)) {
        return Ok(bus);
    }
    if let ObjectId::Bus(name) = Noun::Bus.id(name)? {
        who.expect_included(&name)?;
    }
    let bus = objects::bus(view, name)?;
    who.expect_matching_topics(view, [(bus.topic.instance.as_str(), bus.topic.topic.as_str())])?;
    Ok(bus)
}

/// Takes all three modes of CloudEvents' HTTP binding. If one event has a fault, none is stored.
async fn put(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    name: Path<String>,
    payload: Payload,
) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let bus = open_bus(&site.context.cluster.view(), &who, &name)?;
    let body = read_decoded(&request, payload, MAXIMUM_REQUEST_BYTES).await?;
    let content_type = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let is_structured =
        content_type.is_some_and(|kind| kind.to_ascii_lowercase().starts_with("application/cloudevents"));
    let is_binary = !is_structured && request.headers().keys().any(|name| name.as_str().starts_with("ce-"));
    let invalid = |why: String| Error::field(ErrorCode::InvalidEvent, "body", why);
    let events = if is_binary {
        vec![Ok(binary(&request, content_type, &body))]
    } else {
        let text = str::from_utf8(&body)
            .map_err(|_| invalid("it is not UTF-8".to_owned()))?
            .trim_start_matches('\u{feff}')
            .trim();
        let texts = if text.starts_with('[') { cloud_event::batch(text).map_err(invalid)? } else { vec![text] };
        texts.into_iter().map(cloud_event::members).collect()
    };
    let stamp = site.context.buses.stamp(&bus, who.address);
    let (mut accepted, mut faults) = (Vec::with_capacity(events.len()), Vec::new());
    let warnings = events.iter().enumerate().flat_map(|(number, members)| {
        members.iter().flat_map(cloud_event::warnings).map(move |why| format!("events[{number}]: {why}"))
    });
    let is_encoded = request.headers().get(CONTENT_ENCODING).is_some_and(|name| {
        !["gzip", "identity"].iter().any(|known| name.as_bytes().eq_ignore_ascii_case(known.as_bytes()))
    });
    let encoding = is_encoded.then(|| "the body is stored as it came: only the encoding gzip is undone".to_owned());
    let warnings = encoding.into_iter().chain(warnings).take(MOST_WARNINGS).collect();
    for (number, members) in events.into_iter().enumerate() {
        match members.and_then(|members| NewEvent::accept(members, &stamp)) {
            Ok(event) => accepted.push(event),
            Err(Rejected { message, .. }) => {
                faults.push(RequestFault::of(ErrorCode::InvalidEvent, &format!("events[{number}]"), message))
            }
        }
    }
    if !faults.is_empty() {
        return Err(Error::Invalid(faults));
    }
    store(&site, &bus, if dry_run { &[] } else { &accepted }, warnings).await
}

/// An event whose attributes are headers.
fn binary(request: &HttpRequest, content_type: Option<&str>, body: &[u8]) -> Members<'static> {
    let attributes = request.headers().iter().filter_map(|(name, value)| {
        let value = quoted(&percent_decode(&unquoted(value.as_bytes())).decode_utf8_lossy());
        Some((Cow::Owned(name.as_str().strip_prefix("ce-")?.to_owned()), Cow::Owned(value)))
    });
    let mut members: Members<'static> = attributes.collect();
    members.sort();
    members.extend(content_type.map(|kind| ("datacontenttype".into(), quoted(kind).into())));
    members.extend((!body.is_empty()).then(|| cloud_event::data_member(content_type, body)));
    members
}

/// The content of a header that is a quoted string of RFC 7230; any other value as it is.
fn unquoted(value: &[u8]) -> Cow<'_, [u8]> {
    let [b'"', content @ .., b'"'] = value else { return value.into() };
    let mut bytes = content.iter().copied();
    std::iter::from_fn(|| bytes.next().and_then(|byte| if byte == b'\\' { bytes.next() } else { Some(byte) })).collect()
}

async fn store(site: &AppState, bus: &BusSpec, events: &[NewEvent], warnings: Vec<String>) -> Answer {
    let written = objects::put_events(site, bus, events).await;
    let stored = written.iter().filter(|written| written.is_ok()).count();
    let count =
        format!("{stored} of {} are known to be stored", counted(u64::try_from(events.len()).unwrap_or(0), "event"));
    match written.into_iter().find_map(Result::err) {
        None => Ok(json(&PutEventsAnswer { stored, warnings })),
        Some(NotWritten::Refused(why)) => {
            Err(Error::field(ErrorCode::InvalidEvent, "body", format!("the broker refuses an event: {why}; {count}")))
        }
        Some(NotWritten::Failed(error)) => {
            Err(Error::Instance { code: error.code, message: format!("{error}; {count}: send them again") })
        }
    }
}

pub(crate) async fn hook(site: Data<AppState>, request: HttpRequest, payload: Payload) -> Answer {
    let headers = request
        .headers()
        .iter()
        .filter_map(|(name, value)| Some((name.as_str(), str::from_utf8(value.as_bytes()).ok()?)));
    let sender = reverse_proxy::client(&request);
    let (method, query) = (request.method().as_str(), request.query_string());
    let mut call = webhook::Request { method, query, headers: headers.collect(), sender, body: &[] };
    let (view, token) = (site.context.cluster.view(), call.token().unwrap_or_default());
    let Some(source) = webhook::find(&view.catalog, &token) else {
        return Err(
            match site.gate.refuse(sender.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED)), &token, Instant::now()) {
                Error::Unauthenticated => Error::Forbidden("no webhook source has this token".to_owned()),
                locked => locked,
            },
        );
    };
    call.check(source.settings)
        .map_err(|what| Error::Forbidden(format!("source {} does not accept this {what}", source.name)))?;
    let bus = Arc::clone(&source.bus);
    let body = read_decoded(&request, payload, MAXIMUM_EVENT_BYTES).await?;
    call.body = &body;
    let (account, stamp) = (Account::of(&view, &bus.topic.instance), site.context.buses.stamp(&bus, sender));
    let event = call.event(&crate::http::answer::random_id().to_ascii_lowercase(), &source, &account, &stamp);
    let id = event.id.parse();
    let mut answer = store(&site, &bus, &[event], Vec::new()).await?;
    answer
        .headers_mut()
        .insert(actix_web::http::header::HeaderName::from_static("x-causeway-event-id"), id.unwrap_or(0.into()));
    Ok(answer)
}

async fn list(site: Data<AppState>, who: Identity, request: HttpRequest, name: Path<String>) -> Answer {
    Ok(json(&query(&site, &who, &name, &read_query(&request)?).await?))
}

/// Finds events by their id, or lists those of a time span.
pub(crate) async fn query(
    site: &AppState,
    who: &Identity,
    bus: &str,
    query: &EventQuery,
) -> Result<List<EventView>, Error> {
    let view = site.bus_view(who);
    let (bus, buses) = (objects::bus(&view, bus)?, &site.context.buses);
    let limit = query.limit.unwrap_or(USUAL_EVENTS);
    if !(1..=MOST_EVENTS).contains(&limit) {
        return Err(Error::field(ErrorCode::InvalidRequest, "limit", format!("a list has 1 to {MOST_EVENTS} events")));
    }
    let _permit = site.probe_permit()?;
    if let Some(id) = &query.id {
        let mut items = buses.find(&bus, id).await?;
        items.retain(|event| query.source.as_ref().is_none_or(|source| event.source == *source));
        for event in &mut items {
            event.rules.retain(|trace| rule_ids(&view, &bus, std::slice::from_ref(&trace.rule)).is_ok());
        }
        return Ok(List { items, next: None });
    }
    let rule = rule_ids(&view, &bus, query.rule.as_slice())?.pop().and_then(|id| view.catalog.rules.get(&id));
    let pattern = rule.and_then(|rule| Pattern::compile_for_bus(&rule.spec.pattern).ok()).unwrap_or_default();
    Ok(buses.list(&bus, query, &pattern, usize::try_from(limit).unwrap_or(usize::MAX)).await?)
}

/// Rules of a bus, which must exist.
fn rule_ids(view: &State, bus: &BusSpec, names: &[String]) -> Result<Vec<RuleId>, Error> {
    let prefix = format!("{}/", bus.name);
    let id = |name: &String| match Noun::Rule.id(&format!("{prefix}{}", name.strip_prefix(&prefix).unwrap_or(name)))? {
        ObjectId::Rule(id) if view.catalog.rules.contains_key(&id) => Ok(id),
        missing => Err(Error::from(Refusal::from(BusRefusal::Missing(missing)))),
    };
    let mut ids = names.iter().map(id).collect::<Result<Vec<_>, _>>()?;
    ids.sort();
    ids.dedup();
    Ok(ids)
}

async fn replay(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    name: Path<String>,
    payload: Payload,
) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let StartReplay { rules, from, until } = read_json(&request, payload).await?;
    let view = site.bus_view(&who);
    let bus = objects::bus(&view, &name)?;
    let checks = [
        (rules.is_empty(), "rules", "name at least one rule"),
        (until.is_some_and(|until| until <= from), "until", "it must lie after from"),
    ];
    let faults = checks.into_iter().filter(|(is_wrong, ..)| *is_wrong);
    let faults: Vec<_> =
        faults.map(|(_, field, message)| RequestFault::of(ErrorCode::InvalidRequest, field, message)).collect();
    if !faults.is_empty() {
        return Err(Error::Invalid(faults));
    }
    let rules = rule_ids(&view, &bus, &rules)?;
    view.check_replay(&rules)?;
    let replay = site.context.buses.replay_of(&view.primary_of(&bus.topic), from, until).await?;
    let events = counted(replay.spans.values().map(|span| span.end.abs_diff(span.start)).sum(), "event");
    let verb = if dry_run { "would read" } else { "reads" };
    let effects = rules
        .iter()
        .map(|rule| format!("rule {rule} {verb} {events} again, and its targets get those that match"))
        .collect();
    if !dry_run {
        site.change(
            &who,
            objects::at_primary(&view, Some(&bus.topic), BusCommand::Replay { rules, replay: Some(replay) }),
        )
        .await?;
    }
    Ok(json(&ChangePlan { dry_run, effects }))
}

async fn cancel_replay(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    name: Path<String>,
    payload: Payload,
) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let CancelReplay { rules } = read_json(&request, payload).await?;
    let view = site.bus_view(&who);
    let rules = rule_ids(&view, &*objects::bus(&view, &name)?, &rules)?;
    let effects = rules
        .iter()
        .map(|rule| format!("rule {rule} {} no more", if dry_run { "would replay" } else { "replays" }))
        .collect();
    if !dry_run {
        site.change(&who, Command::Bus(BusCommand::Replay { rules, replay: None })).await?;
    }
    Ok(json(&ChangePlan { dry_run, effects }))
}

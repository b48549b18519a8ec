//! Event buses: their objects, the allow-list, and decisions about stopped targets and sources.
//!
//! All kinds of objects are listed, shown, created, changed and removed by the same handlers.

pub(crate) mod events;
pub(crate) mod objects;
mod targets;

use std::sync::PoisonError;

use actix_web::HttpRequest;
use actix_web::http::StatusCode;
use actix_web::web::{Data, Path, Payload};
use causeway_api::ChangePlan;
use causeway_api::bus::{AllowList, BusHistoryPoint, Decide, ObjectView, PutBus, ReaderStatus};
use causeway_api::bus_rule::{PutConnection, PutDestination, PutRule, PutSecret, TargetType};
use causeway_api::bus_source::PutSource;
use causeway_api::change::{ChangeQuery, List, ListQuery, ObjectPlan};
use causeway_api::event_stream::PutEventStream;
use causeway_bus::settings::Checker;
use causeway_bus::{status, warnings};
use causeway_core::bus::{BusCommand, BusRefusal, Decision, Object, ObjectId, Offsets, ReaderId, Skip};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;
use futures::future::join;
use serde_json::Value;

use self::objects::{Noun, invalid, store};
use crate::audit_record::bus::settings_of;
use crate::given_up;
use crate::http::answer::{Answer, Error, RequestFault, check_version, json, required_version, versioned};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::paging;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::http::routing::schema::Schema;
use crate::instances::hosted;
use crate::state::AppState;

pub(crate) fn routes() -> Vec<Route> {
    let mut routes = vec![
        decide_route("/v1/rules/{bus}/{name}:decide", Noun::Rule),
        decide_route("/v1/sources/{name}:decide", Noun::Source),
        decide_route("/v1/event-streams/{name}:decide", Noun::Stream),
        history_route("/v1/buses/{name}/history", Noun::Bus),
        history_route("/v1/event-streams/{name}/history", Noun::Stream),
        Route::get("/v1/target-types", target_types, Permission::Viewer).answer::<List<TargetType>>(),
        Route::get("/v1/targets", readers, Permission::BusViewer).answer::<List<ReaderStatus>>(),
        Route::get("/v1/allow-list", allow_list, Permission::BusViewer).answer::<AllowList>(),
        Route::put("/v1/allow-list", set_allow_list, Permission::Admin)
            .query::<ChangeQuery>()
            .body::<AllowList>()
            .answer::<AllowList>()
            .plan::<ChangePlan>(),
    ];
    routes.extend(object_routes::<PutBus>("/v1/buses", Noun::Bus, Permission::BusOperator));
    routes.extend(object_routes::<PutSource>("/v1/sources", Noun::Source, Permission::BusOperator));
    routes.extend(object_routes::<PutRule>("/v1/rules", Noun::Rule, Permission::BusOperator));
    routes.extend(object_routes::<PutConnection>("/v1/connections", Noun::Connection, Permission::BusOperator));
    routes.extend(object_routes::<PutDestination>("/v1/destinations", Noun::Destination, Permission::BusOperator));
    routes.extend(object_routes::<PutSecret>("/v1/secrets", Noun::Secret, Permission::Secrets));
    routes.extend(object_routes::<PutEventStream>("/v1/event-streams", Noun::Stream, Permission::BusOperator));
    routes.extend(targets::routes());
    routes
}

/// The routes of one kind of object, which has the settings `T`.
fn object_routes<T: Schema>(all: &str, noun: Noun, to_change: Permission) -> [Route; 5]
where
    ObjectView<T>: Schema,
    List<ObjectView<T>>: Schema,
{
    let one = format!("{all}/{}", if noun == Noun::Rule { "{bus}/{name}" } else { "{name}" });
    let list = move |site, who, request| list(site, who, request, noun);
    let create = move |site, who, request, payload| create(site, who, request, payload, noun);
    let show = move |site, who, names| show(site, who, names, noun);
    let change = move |site, who, request, names, payload| change(site, who, request, names, payload, noun);
    let delete = move |site, who, request, names| delete(site, who, request, names, noun);
    [
        Route::get(all, list, Permission::BusViewer).query::<ListQuery>().answer::<List<ObjectView<T>>>(),
        Route::post(all, create, to_change)
            .query::<ChangeQuery>()
            .body::<T>()
            .created::<ObjectView<T>>()
            .plan::<ObjectPlan>(),
        Route::get(&one, show, Permission::BusViewer).answer::<ObjectView<T>>(),
        Route::put(&one, change, to_change)
            .query::<ChangeQuery>()
            .body::<T>()
            .answer::<ObjectView<T>>()
            .plan::<ObjectPlan>(),
        Route::delete(&one, delete, to_change).query::<ChangeQuery>().answer::<ChangePlan>(),
    ]
}

fn decide_route(path: &str, noun: Noun) -> Route {
    let decide = move |site, who, request, names, payload| decide(site, who, request, names, payload, noun);
    Route::post(path, decide, Permission::BusOperator).query::<ChangeQuery>().body::<Decide>().answer::<ChangePlan>()
}

fn history_route(path: &str, noun: Noun) -> Route {
    let history = move |site, who, names| history(site, who, names, noun);
    Route::get(path, history, Permission::BusViewer).answer::<List<BusHistoryPoint>>()
}

/// The names in a path: that of an object, after that of its bus for a rule.
type Names = Path<Vec<String>>;

async fn list(site: Data<AppState>, who: Identity, request: HttpRequest, noun: Noun) -> Answer {
    let ListQuery { after, limit } = read_query(&request)?;
    let view = site.bus_view(&who);
    let ids = view.catalog.objects().map(|object| object.id()).filter(|id| Noun::of(id) == noun);
    let mut ids: Vec<(String, ObjectId)> =
        ids.map(|id| (id.name(), id)).filter(|(name, _)| after.as_ref() < Some(name)).collect();
    ids.sort();
    Ok(json(&paging::first_of(ids.into_iter(), limit, |id| shown(&site, &who, &view, &id).ok())?))
}

async fn show(site: Data<AppState>, who: Identity, names: Names, noun: Noun) -> Answer {
    answer(&site, &who, &noun.id(&names.join("/"))?, StatusCode::OK)
}

async fn history(site: Data<AppState>, who: Identity, names: Names, noun: Noun) -> Answer {
    let id = noun.id(&names.join("/"))?;
    find(&site.bus_view(&who), &id)?;
    Ok(json(&List { items: site.bus_history.lock().unwrap_or_else(PoisonError::into_inner).points(&id), next: None }))
}

fn answer(site: &AppState, who: &Identity, id: &ObjectId, status: StatusCode) -> Answer {
    let shown = shown(site, who, &site.bus_view(who), id)?;
    Ok(versioned(status, shown.version, &shown))
}

fn find(view: &State, id: &ObjectId) -> Result<(Object, u64), Error> {
    view.catalog.get(id).ok_or_else(|| Refusal::from(BusRefusal::Missing(id.clone())).into())
}

fn shown(site: &AppState, who: &Identity, view: &State, id: &ObjectId) -> Result<ObjectView<Value>, Error> {
    let (object, version) = find(view, id)?;
    let is_its = |reader: &ReaderId| match (id, reader) {
        (ObjectId::Source(name), ReaderId::Source(own)) | (ObjectId::Stream(name), ReaderId::Stream(own)) => {
            name == own
        }
        (ObjectId::Rule(id), ReaderId::Target { rule, .. }) => id == rule,
        (ObjectId::Bus(bus), ReaderId::Target { rule, .. }) => rule.bus == *bus,
        (ObjectId::Bus(bus), ReaderId::Source(source)) => {
            view.catalog.sources.get(source).is_some_and(|source| source.spec.bus == *bus)
        }
        _ => false,
    };
    let readers = view.readers.iter().filter(|(reader, _)| is_its(reader));
    Ok(ObjectView {
        name: id.name(),
        version,
        created_at: view.catalog.created_at(id).unwrap_or_default(),
        settings: settings_of(view, &object),
        status: readers
            .filter_map(|(id, reader)| status::of(who.audience(), view, &site.context.board.letters, id, reader))
            .collect(),
        webhook_path: site.webhook_path(who, &object),
        warnings: warnings::of(&object),
    })
}

async fn create(site: Data<AppState>, who: Identity, request: HttpRequest, payload: Payload, noun: Noun) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let object = noun.read(&site, &who, &request, payload).await?;
    put(&site, &who, object, None, dry_run).await
}

async fn change(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    names: Names,
    payload: Payload,
    noun: Noun,
) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let id = noun.id(&names.join("/"))?;
    check_version(&request, find(&site.bus_view(&who), &id)?.1)?;
    let object = noun.read(&site, &who, &request, payload).await?;
    if object.id() != id {
        return Err(Error::field(ErrorCode::InvalidRequest, "name", format!("{id} keeps its name")));
    }
    put(&site, &who, object, Some(required_version(&request)?), dry_run).await
}

async fn put(site: &AppState, who: &Identity, object: Object, expected: Option<u64>, dry_run: bool) -> Answer {
    let id = object.id();
    let trial = Command::Bus(BusCommand::Put { object: object.clone(), expected, ends: Offsets::new() });
    if dry_run {
        let (instances, view) = (&site.context.instances, site.context.cluster.view());
        objects::check(who, &view, &object, expected)?;
        if expected.is_none() {
            hosted::expect_own_group(instances, &view, &object).await?;
        }
        site.dry_run(who, trial.clone())?;
        let mut effects = vec![format!("{id} would be {}", if expected.is_some() { "changed" } else { "created" })];
        effects.extend(given_up::warnings(site, &trial).await);
        effects.extend(targets::changed_failures(&view, &object));
        effects.extend(hosted::missing_topics(instances, &view, &object).await);
        effects.extend(warnings::of(&object).into_iter().chain(objects::source_warning(site, &object).await));
        let (tests, preview) = join(targets::test_changed(site, &object), targets::preview(site, who, &object)).await;
        effects.extend(preview);
        let failed_tests = tests.iter().filter(|(failed, _)| *failed).map(|(_, text)| text.clone()).collect();
        effects.extend(tests.into_iter().map(|(_, text)| text));
        return Ok(json(&ObjectPlan { dry_run, effects, failed_tests }));
    }
    objects::check(who, &site.context.cluster.view(), &object, expected)?;
    let warning = objects::source_warning(site, &object).await;
    let given_up = given_up::sentences(site, &trial).await;
    store(site, who, object, expected).await?;
    let mut shown = shown(site, who, &site.bus_view(who), &id)?;
    shown.warnings.extend(warning.into_iter().chain(given_up));
    Ok(versioned(if expected.is_some() { StatusCode::OK } else { StatusCode::CREATED }, shown.version, &shown))
}

async fn delete(site: Data<AppState>, who: Identity, request: HttpRequest, names: Names, noun: Noun) -> Answer {
    let (id, ChangeQuery { dry_run }) = (noun.id(&names.join("/"))?, read_query(&request)?);
    let view = site.bus_view(&who);
    check_version(&request, find(&view, &id)?.1)?;
    who.expect_unshared(&site.context.cluster.view(), &id)?;
    let in_use = |user: ObjectId| {
        let message = BusRefusal::InUse { object: id.clone(), user: user.clone() }.to_string();
        RequestFault::new(ErrorCode::ObjectInUse, message).about(user.kind(), user.name())
    };
    let users = Vec::from_iter(view.catalog.users_of(&id).map(in_use));
    if !users.is_empty() {
        return Err(Error::Invalid(users));
    }
    let mut effects = vec![format!("{id} {} deleted", if dry_run { "would be" } else { "is" })];
    if let Object::Bus(bus) = view.check_delete(&id)? {
        let bus = site.context.buses.at_primary(&bus);
        effects
            .push(format!("its topic {} stays at instance {}, with the events", bus.topic.topic, bus.topic.instance));
    }
    let command = Command::Bus(BusCommand::Delete { id: id.clone() });
    if dry_run {
        site.dry_run(&who, command.clone())?;
    }
    effects.extend(given_up::warnings(&site, &command).await);
    if !dry_run {
        // The object may have changed during the count.
        check_version(&request, find(&site.bus_view(&who), &id)?.1)?;
        site.change(&who, command).await?;
    }
    Ok(json(&ChangePlan { dry_run, effects }))
}

async fn decide(
    site: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    names: Names,
    payload: Payload,
    noun: Noun,
) -> Answer {
    let (id, ChangeQuery { dry_run }) = (noun.id(&names.join("/"))?, read_query(&request)?);
    let Decide { target, stop, skip } = read_json(&request, payload).await?;
    let reader = match (id, target) {
        (ObjectId::Rule(rule), Some(target)) => ReaderId::Target { rule, target },
        (ObjectId::Source(source), None) => ReaderId::Source(source),
        (ObjectId::Stream(stream), None) => ReaderId::Stream(stream),
        _ => {
            return Err(Error::field(
                ErrorCode::InvalidRequest,
                "target",
                "name a target for a rule, and none for a source",
            ));
        }
    };
    let at = Skip { queue: stop.queue, offsets: stop.from..stop.until };
    let view = site.bus_view(&who);
    view.check_decision(&reader, &at)?;
    let effects = effects_of_decision(&view, &reader, (&at, stop.event), skip, dry_run);
    if !dry_run {
        let decision = if skip { Decision::Skip } else { Decision::Retry };
        site.change(&who, Command::Bus(BusCommand::Decide { reader, at, decision })).await?;
    }
    Ok(json(&ChangePlan { dry_run, effects }))
}

fn effects_of_decision(
    view: &State,
    reader: &ReaderId,
    (at, event): (&Skip, Option<String>),
    skip: bool,
    dry_run: bool,
) -> Vec<String> {
    if at.is_replacement() {
        return vec![match (skip, dry_run) {
            (true, true) => {
                format!("{reader} would give up what its source has lost, and read the changed queues again")
            }
            (true, false) => format!("{reader} gives up what its source has lost, and reads the changed queues again"),
            (false, true) => format!("{reader} would check whether its source has the lost events again"),
            (false, false) => format!("{reader} checks whether its source has the lost events again"),
        }];
    }
    let effect = match (skip, dry_run) {
        (true, true) => "would skip",
        (true, false) => "skips",
        (false, true) => "would retry",
        (false, false) => "retries",
    };
    let offsets = || format!("offsets {} to {} of {}", at.offsets.start, at.offsets.end.saturating_sub(1), at.queue);
    let mut effects = vec![format!("{reader} {effect} {}", event.map_or_else(offsets, |id| format!("event {id:?}")))];
    effects.extend(skip.then(|| match view.kept_when_skipped(reader) {
        Some(_) => "the event becomes a dead letter".to_owned(),
        None => "skipped events are dropped for good".to_owned(),
    }));
    effects
}

/// There are at most a few thousand, so the list has one page.
async fn readers(site: Data<AppState>, who: Identity) -> Answer {
    let view = site.bus_view(&who);
    let items: Vec<ReaderStatus> = status::all(who.audience(), &view, &site.context.board.letters).collect();
    Ok(json(&List { items, next: None }))
}

async fn target_types() -> Answer {
    Ok(json(&List { items: status::target_types(), next: None }))
}

async fn allow_list(site: Data<AppState>) -> Answer {
    let list = &site.context.cluster.view().catalog.allow_list;
    Ok(versioned(StatusCode::OK, list.version, &AllowList { allow: list.rules.clone(), version: list.version }))
}

async fn set_allow_list(site: Data<AppState>, who: Identity, request: HttpRequest, payload: Payload) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let AllowList { allow, .. } = read_json(&request, payload).await?;
    let view = site.context.cluster.view();
    let rules = Checker::new(&site.context.buses, &view).allow_list(&allow).map_err(invalid)?;
    check_version(&request, view.catalog.allow_list.version)?;
    let expected = required_version(&request)?;
    let command = Command::Bus(BusCommand::SetAllowList { rules, expected });
    if dry_run {
        site.dry_run(&who, command)?;
        return Ok(json(&ChangePlan {
            dry_run,
            effects: vec!["the allow-list would be changed, and all targets would reconnect".to_owned()],
        }));
    }
    site.change(&who, command).await?;
    allow_list(site).await
}

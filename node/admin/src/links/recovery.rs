//! `/v1/links/NAME:refill`, `/v1/instances/NAME:replace`, and the check of a link against the others.

use std::collections::BTreeSet;
use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::change::{ChangePlan, RefillQuery};
use causeway_api::instance::ReplaceQuery;
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::LinkId;
use causeway_core::link::{Link, LinkSpec, RecoveryCommand};
use causeway_core::name::Name;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;
use causeway_dr::links::client_and_masters;
use causeway_dr::links::liveness::answering_brokers;
use causeway_dr::text::{counted, named};
use causeway_dr::{stranded, topics};
use causeway_replication::clock;
use causeway_runtime::connections::known_brokers::are_one_cluster;
use tokio::time::timeout;

use super::find;
use super::topic_rights::expect_rights;
use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;
use crate::{given_up, instances};

/// Timeout for listing topics. Without the list, the link leaves out conflicting topics when it finds them.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/links/{name}:refill", refill, Permission::Operator)
            .if_match()
            .query::<RefillQuery>()
            .answer::<ChangePlan>(),
        Route::post("/v1/instances/{name}:replace", replace, Permission::Admin)
            .query::<ReplaceQuery>()
            .answer::<ChangePlan>(),
    ]
}

async fn refill(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let RefillQuery { dry_run, force } = read_query(&request)?;
    let view = who.view(app.context.cluster.view());
    let link = find(&view, &path)?;
    expect_rights(&who, &link.spec)?;
    super::check_version(&request, link.version)?;
    let (name, primary, standby) = (&link.spec.name, &link.primary, link.standby());
    // Links that the user does not see can be in the way too.
    app.context.cluster.view().expect_refillable(name)?;
    let silent = silent_brokers(&app, &view, link).await?;
    let given_up = silent.iter().map(|(at, silent)| {
        format!("no answer from {silent} of {at}: if it returns, its messages can be stored twice")
    });
    // A refill is also the remedy for a broker that is gone, so an unknown count does not stop it.
    let risk = match stranded::backlogs(&app.context.dr(), &view, link).await {
        Err(failure) => Some(format!("whether consumer groups would skip messages is not known: {failure}")),
        Ok(counts) if counts.is_empty() => None,
        Ok(counts) => {
            let (groups, messages) = (named(counts.keys()), counted(counts.values().sum::<u64>(), "message"));
            let risk = format!("after a refill, {groups} could skip up to {messages} that only {standby} still has");
            if !force {
                let advice = format!("consume them there first, or give them up: causeway link refill {name} --force");
                return Err(Error::Node { code: ErrorCode::CannotSwitch, message: format!("{risk} -> {advice}") });
            }
            Some(risk)
        }
    };
    let command = Command::Recovery(RecoveryCommand::RefillWithout { link: name.clone(), silent: silent.clone() });
    let failed = given_up::warnings(&app, &command).await;
    let effect = if dry_run {
        format!(
            "link {name} would compare its topics, and copy from {primary} what {standby} lacks, with group offsets"
        )
    } else {
        app.change(&who, command).await?;
        format!("link {name} fills {standby} from {primary}: see causeway link readiness {name}")
    };
    let expired = format!(
        "messages that {standby} has deleted and a group still needs are stored after newer ones: a group that \
         is behind at a move gets them out of order or again, as counted by causeway link groups {name}"
    );
    let back = (link.copies_both_ways() && !link.undecided)
        .then(|| format!("{primary} gets the messages that only {standby} has, unless it has expired or retired them"));
    Ok(json(&ChangePlan {
        dry_run,
        effects: [effect, expired].into_iter().chain(back).chain(given_up).chain(risk).chain(failed).collect(),
    }))
}

/// The brokers that a refill would do without. It is refused while a whole instance is away: the first broker to return
/// would get the messages of all.
async fn silent_brokers(app: &AppState, view: &State, link: &Link) -> Result<BTreeSet<(Name, String)>, Error> {
    let mut silent = BTreeSet::new();
    for at in link.ends().into_iter().filter(|at| !view.brokers_of_link(link, at).is_empty()) {
        let answering = answering_brokers(&app.context.instances, view, at).await?;
        let away = view.brokers_of_link(link, at).into_iter().filter(|broker| !answering.contains(*broker));
        silent.extend(away.map(|broker| (at.clone(), broker.to_owned())));
    }
    Ok(silent)
}

async fn replace(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let ReplaceQuery { with: new, dry_run } = read_query(&request)?;
    let view = app.context.cluster.view();
    let old = &instances::find(&view, &path)?.spec.name;
    let links = view.expect_replaceable(old, &new)?;
    if view.uses_grpc(&new) || links.iter().any(|link| are_one_cluster(&view, link.other_instance(old), &new)) {
        let message = format!(
            "{new} is a gRPC port, or another name of an instance of these links: register the name servers \
             of the new cluster"
        );
        return Err(Error::field(ErrorCode::InvalidRequest, "with", message));
    }
    let _permit = app.probe_permit()?;
    client_and_masters(&app.context.instances, &new).await?;
    let command = Command::Recovery(RecoveryCommand::Replace { instance: old.clone(), by: new.clone() });
    let failed = given_up::warnings(&app, &command).await;
    if !dry_run {
        app.change(&who, command).await?;
    }
    let connects = |link: &&Link| match (&link.spec.name, link.other_instance(old)) {
        (name, other) if dry_run => {
            format!("link {name} would connect {other} and {new}, and copy messages and group offsets")
        }
        (name, other) => format!("link {name} connects {other} and {new}: see causeway link readiness {name}"),
    };
    let mut effects = Vec::from_iter(links.iter().map(connects));
    effects.push(format!("no link closes {old} if it returns, or copies the messages that only it has"));
    let staying =
        view.streams.values().filter(|stream| stream.link.is_none() && stream.spec.instances().any(|used| used == old));
    let staying = named(staying.map(|stream| &stream.spec.name));
    effects.extend(
        (!staying.is_empty()).then(|| format!("these streams belong to no link, and keep using {old}: {staying}")),
    );
    effects.extend(failed);
    Ok(json(&ChangePlan { dry_run, effects }))
}

/// Refuses a link that would give a topic a second primary or a second path. Topics that it has already are not
/// checked.
pub(super) async fn expect_shape(app: &AppState, spec: &LinkSpec) -> Result<(), Error> {
    let view = app.context.cluster.view();
    let link = planned(&view, spec);
    if link.extensions.is_spare || !view.links.values().any(|other| other.id != link.id && other.has(link.standby())) {
        return Ok(());
    }
    let listed =
        timeout(LIST_TIMEOUT, topics::look(&app.context.instances, &view, spec, (&spec.source, &spec.target))).await;
    // Other links know topics of a source that does not answer.
    let known = || {
        let topics = view.links.values().flat_map(|other| view.topics_of_link(other));
        let found = topics.filter(|topic| spec.selects(topic)).map(|topic| view.found_topic(&link, topic));
        found.filter(|found| !view.links_at(&found.source).is_empty()).collect()
    };
    let selected = listed.ok().and_then(Result::ok).map_or_else(known, |topics| topics.selected);
    let selected = selected.iter().filter(|found| !link.spec.implies_topic(&found.topic));
    let mut new = selected.filter(|found| view.links_at(&found.source).iter().all(|(other, _)| other.id != link.id));
    new.find_map(|found| view.conflict(&link, found)).map_or(Ok(()), |conflict| Err(Refusal::from(conflict).into()))
}

/// Sentences for the plan of a new link.
pub(super) fn warnings(view: &State, spec: &LinkSpec) -> Option<String> {
    planned(view, spec).extensions.is_spare.then(|| {
        format!(
            "other links connect {} and {}, so one link would be a spare until a move needs it",
            spec.source, spec.target
        )
    })
}

pub(super) fn planned(view: &State, spec: &LinkSpec) -> Link {
    let present = view.links.get(&spec.name).map(|link| Link { spec: spec.clone(), ..link.clone() });
    present.unwrap_or_else(|| view.new_link(LinkId::default(), spec, 0, clock::now()))
}

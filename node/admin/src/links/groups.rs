//! `/v1/links/NAME/groups`: progress of consumer groups at the target of a link, and the instance where each is
//! consumed.

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::change::ChangePlan;
use causeway_api::link::{GroupList, ResyncQuery};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_dr::group_list::{Subject, expect_kept, groups, looks};
use causeway_dr::offsets::groups::{Comparison, TargetOffsets, TopicQueue};
use causeway_dr::offsets::write::{Proof, moving_groups, write_offsets};
use causeway_dr::offsets::written::Changes;
use causeway_dr::text::counted;
use causeway_replication::request_error::{RequestError, code_of};

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::links::find;
use crate::links::topic_rights::expect_rights;
use crate::state::AppState;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/links/{name}/groups", list, Permission::Viewer).answer::<GroupList>(),
        Route::post("/v1/links/{name}/groups/{group}:follow", follow, Permission::Operator)
            .query::<ResyncQuery>()
            .answer::<ChangePlan>(),
    ]
}

/// Queries both instances, so every node can respond.
async fn list(app: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = who.view(app.context.cluster.view());
    let link = find(&view, &path)?;
    let _permit = app.probe_permit()?;
    Ok(json(&groups(&app.context.dr(), link).await?))
}

/// Discards the progress that a group made at the standby, and sets its offsets to the position where it stopped at the
/// primary.
async fn follow(app: Data<AppState>, who: Identity, request: HttpRequest, path: Path<(String, String)>) -> Answer {
    let query: ResyncQuery = read_query(&request)?;
    let (name, group) = path.into_inner();
    let view = who.view(app.context.cluster.view());
    let link = find(&view, &name)?;
    expect_rights(&who, &link.spec)?;
    let _permit = app.probe_permit()?;
    let (source, target) = (&link.primary, link.standby());
    expect_kept(link)?;
    let subject = if query.committed { Subject::Committed(&group) } else { Subject::Acknowledged(&group) };
    let (ends, comparison) = looks(&app.context.dr(), (&view, link), (source, target), subject).await?;
    let Comparison { groups: looks, missing, .. } = comparison;
    if let Some(RequestError { code, why }) = missing.into_iter().next() {
        return Err(Error::Node { code, message: why });
    }
    if looks.is_empty() {
        return Err(Error::NoSuchPath(format!("consumer group {group:?} of link {}", link.spec.name)));
    }
    let failed = |code, message| Err(Error::Node { code, message });
    if let Some(why) = looks.values().find_map(|look| look.failure.clone()) {
        return failed(ErrorCode::Busy, why);
    }
    // Where the link writes no offsets, those that move show consumers that no broker knows.
    let is_left_alone = looks.keys().any(|place| link.homes.get(place) == Some(target));
    let full = ends.target_names.full(&group);
    let is_consumed = match ends.is_used_at_standby(link, &group).await {
        Ok(false) if is_left_alone => {
            let moving = moving_groups(&ends.target, &ends.target_brokers, &[full.clone()].into()).await;
            moving.map(|moving| !moving.is_empty())
        }
        answered => answered,
    };
    match is_consumed {
        Ok(false) => {}
        Ok(true) => {
            let message = format!("consumers of group {group} are connected to {target}: end them first");
            return failed(ErrorCode::GroupActive, message);
        }
        Err(error) => return failed(code_of(&error), format!("instance {target}: {error}")),
    }
    let standings = looks.into_values().flat_map(|look| look.standings);
    let given = standings.filter_map(|standing| Some((standing.given(link.copies_both_ways())?, standing)));
    let given: Vec<(i64, TargetOffsets)> = given.collect();
    let mut changes = Changes::new(&view);
    given.iter().for_each(|(given, standing)| changes.write(&group, standing, *given));
    let steps = given.iter().filter_map(|(given, standing)| u64::try_from(given.saturating_sub(standing.found?)).ok());
    let passed = steps.fold(0, u64::saturating_add);
    let popped = given.iter().filter_map(|(_, at)| u64::try_from(at.committed.saturating_sub(at.wanted)).ok());
    let popped = popped.fold(0, u64::saturating_add);
    let moved = given.into_iter().filter(|(given, standing)| standing.found != Some(*given));
    let due: Vec<(TopicQueue, i64)> = moved.map(|(given, standing)| (standing.place, given)).collect();
    let queues = counted(due.len(), "queue");
    let would = if query.dry_run { "would be" } else { "is" };
    let mut effects = vec![format!("group {group} {would} put where it stopped at {source}, in {queues} of {target}")];
    if passed > 0 {
        effects.push(format!("that passes {} of {target}, also any that {source} lacks", counted(passed, "message")));
    }
    if popped > 0 {
        effects.push(format!("it repeats {} that it may have popped and not acknowledged", counted(popped, "message")));
    }
    if query.committed {
        effects.push("it skips any message that it has popped and not acknowledged".to_owned());
    }
    if !query.dry_run {
        // Recorded first, so that the link does not take them for offsets of consumers.
        for command in changes.into_commands() {
            app.context.cluster.propose(command).await?;
        }
        if let (_, Some(why)) = write_offsets(&ends.target, &full, due, Proof::ReadBack, || true).await {
            return failed(ErrorCode::InstanceRefused, why);
        }
        app.conclude(&who, Command::ResetGroupHome { link: link.spec.name.clone(), group: group.clone() }).await?;
        tracing::info!(link = %link.spec.name, group, "a consumer group follows its progress at the source again");
    }
    Ok(json(&ChangePlan { dry_run: query.dry_run, effects }))
}

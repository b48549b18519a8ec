//! `/v1/links/NAME:move-topics`.

use std::collections::BTreeSet;
use std::sync::Arc;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path, Payload};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::link::CreateLink;
use causeway_api::topic_move::MoveTopics;
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::link::{Link, MAXIMUM_LINK_ENTRIES, TopicMove};
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_dr::text::{counted, named};
use causeway_replication::clock;

use super::topic_rights::{expect_rights, with_origin};
use super::{find, settings_sync};
use crate::http::answer::{Answer, Error, check_version, json};
use crate::http::body::{read_json, read_query};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::{AppState, expect_version};
use crate::validate;

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/links/{name}:move-topics", move_topics, Permission::Operator)
            .if_match()
            .query::<ChangeQuery>()
            .body::<MoveTopics>()
            .answer::<ChangePlan>(),
    ]
}

async fn move_topics(
    app: Data<AppState>,
    who: Identity,
    request: HttpRequest,
    path: Path<String>,
    payload: Payload,
) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let whole = app.context.cluster.view();
    let view = who.view(Arc::clone(&whole));
    let from = find(&view, &path)?;
    let MoveTopics { to, topics } = read_json(&request, payload).await?;
    if !(1..=MAXIMUM_LINK_ENTRIES).contains(&topics.len()) {
        let message = format!("name 1 to {MAXIMUM_LINK_ENTRIES} topics or patterns");
        return Err(Error::field(ErrorCode::InvalidRequest, "topics", message));
    }
    check_version(&request, from.version)?;
    who.expect_included(&to)?;
    expect_rights(&who, &from.spec)?;
    let mut wanted = view.plan_move(from, &to, &topics)?;
    let before = view.links.get(&to).map(|link| &link.spec);
    for spec in [&wanted.from, &wanted.to] {
        validate::link(&CreateLink::from(spec), &whole, clock::now()).map_err(Error::Invalid)?;
    }
    // A new link is checked as a change of the one whose settings it gets.
    let model = before.unwrap_or(&from.spec);
    who.expect_link(&whole, &wanted.to)?;
    who.expect_link_events(&whole, Some(model), &wanted.to)?;
    let ends = wanted.topics.iter().map(|topic| whole.topic_at(from, topic, &from.spec.source));
    who.expect_own_events(&whole, &Vec::from_iter(ends))?;
    settings_sync::expect_allowed(&who, before, &wanted.to)?;
    wanted.to = with_origin(&who, &whole, Some(model), wanted.to);
    wanted.from = whole.with_defaults(wanted.from);
    let command = Command::MoveTopics(Box::new(wanted.clone()));
    expect_version(&whole, command.since())?;
    let (after, outcome) = app.applied(&whole, command.clone());
    if let Outcome::Refused(refusal) = outcome {
        return Err(who.reported(refusal.into()));
    }
    if !dry_run {
        app.change(&who, command).await.map_err(|error| who.reported(error))?;
        tracing::info!(from = %from.spec.name, %to, topics = wanted.topics.len(), "moved topics to another link");
    }
    let to = find(&after, to.as_str())?;
    let effects = [effects(&view, to, &wanted, dry_run), warnings(&after, from, to, &wanted)].concat();
    Ok(json(&ChangePlan { dry_run, effects }))
}

fn effects(view: &State, link: &Link, wanted: &TopicMove, dry_run: bool) -> Vec<String> {
    let (from, to, primary) = (&wanted.from.name, &wanted.to.name, &link.primary);
    let (count, topics) = (counted(wanted.topics.len(), "topic"), named(&wanted.topics));
    let mut effects = vec![
        match dry_run {
            true => format!("{count} would move from link {from} to link {to}: {topics}"),
            false => format!("{count} moved from link {from} to link {to}: {topics}"),
        },
        format!("positions and group offsets are kept, and the primary stays {primary}"),
    ];
    if wanted.to_version.is_none() {
        effects.push(format!("the new link {to} gets the settings of link {from}"));
        let sites = view.sites.values().filter(|site| site.spec.has(from));
        effects.extend(sites.map(|site| format!("link {to} joins site {}, in the same stage", site.spec.name)));
    }
    effects
}

/// Protection that the topics lose in their new link.
fn warnings(after: &State, from: &Link, link: &Link, wanted: &TopicMove) -> Vec<String> {
    let (old, new, to) = (&from.spec, &link.spec, &link.spec.name);
    let groups = from.homes.keys().filter(|place| wanted.topics.contains(&place.topic)).map(|place| &place.group);
    let unsynced = BTreeSet::from_iter(groups.filter(|group| old.groups.selects(group) && !new.groups.selects(group)));
    let leaves_site = after.sites.values().any(|site| site.spec.has(&old.name) && !site.spec.has(to));
    let all = [
        (!unsynced.is_empty(), format!("link {to} does not sync these groups: {}", named(&unsynced))),
        (old.delayed && !new.delayed, format!("link {to} does not protect delayed messages")),
        (old.failover_rule.is_some() && new.failover_rule.is_none(), format!("link {to} has no failover rule")),
        (link.desired != DesiredState::Running, format!("link {to} is paused, so these topics are not copied")),
        (leaves_site, format!("link {to} is not in the site of link {}", old.name)),
        (
            after.connected_links(link).len() > 1,
            "other links copy these topics too: divide them alike, or they cannot follow a move".to_owned(),
        ),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, warning)| format!("warning: {warning}")).collect()
}

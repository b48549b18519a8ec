//! `/v1/links/NAME/drift` and `/v1/links/NAME:align`: settings of the standby that differ from the primary.

use std::time::Duration;

use actix_web::web::{Data, Path};
use actix_web::{HttpRequest, web};
use causeway_api::drift::{AlignQuery, AlignResult, AlignedDifference, Alignment, DifferenceView, Drift, DriftQuery};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::LinkId;
use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationStep;
use causeway_core::state::State;
use causeway_core::user::Role;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use causeway_runtime::links::drift::align::{Left, in_use, set_writable, write};
use causeway_runtime::links::drift::clear_text::exposed;
use causeway_runtime::links::drift::own_groups::keep_own_groups;
use causeway_runtime::links::drift::{Difference, DriftReport, Remedy, Scope, look};
use causeway_runtime::links::groups::Ends;
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use crate::audit_record;
use crate::http::answer::{Answer, Error, check_version, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::expect_whole;
use crate::http::routing;
use crate::links::find;
use crate::links::topic_rights::expect_rights;
use crate::state::{AdminContext, AppState};

/// Time within which changes are started. The rest is reported and can be requested again.
const TIME_LIMIT: Duration = Duration::from_secs(30);

pub(crate) fn routes(config: &mut web::ServiceConfig) {
    let one = "/v1/links/{name:[^/:]+}";
    config
        .service(routing::resource(&format!("{one}/drift")).route(web::get().to(show)))
        .service(routing::resource(&format!("{one}:align")).route(web::post().to(align)));
}

/// Queries both instances, so every node can respond.
async fn show(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let DriftQuery { with_users, without_tls } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    let scope = allowed(&who, with_users, Role::Operator)?;
    let _permit = site.probe_permit()?;
    expect_protected(&site.context, &view, link, scope, without_tls).await?;
    let (_, look) = looked(&site.context, &who, &view, link, scope).await?;
    let differences = shown(&site.context, link, &look).into_iter().map(|(_, shown)| shown).collect();
    let (primary, standby) = (link.primary.clone(), link.standby().clone());
    Ok(json(&Drift { primary, standby, differences, has_more: look.has_more }))
}

/// Scope of the comparison that a user may request. Users of an instance belong to all of it, so they require more than
/// access to the link.
fn allowed(who: &Identity, with_users: bool, role: Role) -> Result<Scope, Error> {
    if !with_users {
        return Ok(Scope::Settings);
    }
    expect_whole(who, role)?;
    Ok(Scope::SettingsAndUsers)
}

/// Rejects reading users over an unencrypted connection unless confirmed, because their passwords are transferred with
/// them.
async fn expect_protected(
    context: &AdminContext,
    view: &State,
    link: &Link,
    scope: Scope,
    is_confirmed: bool,
) -> Result<(), Error> {
    if scope == Scope::Settings || is_confirmed {
        return Ok(());
    }
    let Some(instance) = exposed(&context.instances, view, link).await? else { return Ok(()) };
    let message = format!(
        "instance {instance} has no TLS, and the passwords of all its users would cross the network in clear text: \
         give it TLS, or confirm with without_tls=true (--without-tls)"
    );
    Err(Error::field(ErrorCode::InvalidRequest, "without_tls", message))
}

pub(super) async fn looked(
    context: &AdminContext,
    who: &Identity,
    view: &State,
    link: &Link,
    scope: Scope,
) -> Result<(Ends, DriftReport), RequestError> {
    // Streams that the user does not see can name groups as well.
    let (ends, mut found) = look(&context.instances, &context.cluster.view(), link, scope, &context.links).await?;
    if who.is_limited_to_topics() {
        keep_own_groups(&ends, view, link, &mut found).await?;
    }
    Ok((ends, found))
}

/// Differences, each with the time since when it is known.
fn shown<'a>(context: &AdminContext, link: &Link, look: &'a DriftReport) -> Vec<(&'a Difference, DifferenceView)> {
    let now = clock::now();
    let since = |found: &Difference| context.links.differs_since(link.id, &found.setting).unwrap_or(now);
    look.differences.iter().map(|found| (found, difference_view(found, since(found)))).collect()
}

async fn align(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let AlignQuery { dry_run, with_users, without_tls } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    let scope = allowed(&who, with_users, Role::Admin)?;
    expect_rights(&who, &link.spec)?;
    check_version(&request, link.version)?;
    if let Some(operation) = &link.operation {
        let message = format!("a {} of link {} is under way: align when it is over", operation.kind, link.spec.name);
        return Err(Error::Node { code: ErrorCode::CannotSwitch, message });
    }
    let _permit = site.probe_permit()?;
    expect_protected(&site.context, &view, link, scope, without_tls).await?;
    let (ends, before) = looked(&site.context, &who, &view, link, scope).await?;
    let shown = shown(&site.context, link, &before);
    let mut left = in_use(&ends, &before, link).await;
    if !dry_run {
        left = change(&site, &who, (link, scope), (&ends, &before), left, &|| true).await?;
    }
    let done = if dry_run { AlignResult::WouldAlign } else { AlignResult::Aligned };
    let result = |(found, shown): (&Difference, DifferenceView)| {
        let by_hand = shown.by_hand.or_else(|| left.get(&found.setting).cloned());
        let result = if by_hand.is_some() { AlignResult::Left } else { done };
        AlignedDifference { difference: DifferenceView { by_hand, ..shown }, result }
    };
    let differences = shown.into_iter().map(result).collect();
    Ok(json(&Alignment { dry_run, standby: link.standby().clone(), differences, has_more: before.has_more }))
}

/// Writes the alignable settings while `goes_on` returns true, records this in the audit trail, and compares again.
/// Returns the settings that still differ, with the reason.
pub(super) async fn change(
    site: &AppState,
    who: &Identity,
    (link, scope): (&Link, Scope),
    (ends, before): (&Ends, &DriftReport),
    in_use: Left,
    goes_on: &(dyn Fn() -> bool + Sync),
) -> Result<Left, Error> {
    let is_due = |found: &&Difference| matches!(found.remedy, Remedy::Align(_)) && !in_use.contains_key(&found.setting);
    let due: Vec<&Difference> = before.differences.iter().filter(is_due).collect();
    if due.is_empty() {
        return Ok(in_use);
    }
    let end = Instant::now() + TIME_LIMIT;
    let is_steady = || {
        let view = site.context.cluster.view();
        Instant::now() < end
            && goes_on()
            && view.links.get(&link.spec.name).is_some_and(|now| producers_at(now) == producers_at(link))
    };
    let mut left = write(ends, before, in_use.clone(), &is_steady).await;
    let values = |value: fn(&Difference) -> &String| {
        let values = due.iter().map(|found| (found.setting.to_string(), json!(value(found))));
        Value::Object(values.collect::<Map<String, Value>>())
    };
    let (was, wanted) = (values(|found| &found.at_standby), values(|found| &found.at_primary));
    let record = audit_record::record_by(who, ("link.align", &link.spec.name), (&was, &wanted));
    let noted = site.note(who, record).await;
    // If producers were moved in the meantime, a topic may have been opened or closed between reading and writing it.
    let now = site.context.cluster.view().links.get(&link.spec.name).cloned();
    if let Some(now) = now.filter(|now| producers_at(now) != producers_at(link)) {
        let standby = link.standby();
        set_writable(ends, before, takes_producers(&now, standby)).await.map_err(|error| {
            let message = format!(
                "producers of link {} were moved while it was aligned, and topics of {standby} may be closed or open \
                 that should not be: {error}",
                link.spec.name
            );
            Error::Node { code: ErrorCode::InstanceRefused, message }
        })?;
    }
    noted?;
    let after = looked(&site.context, who, &site.context.cluster.view(), link, scope).await;
    for found in due {
        let why = match &after {
            Ok((_, after)) => {
                let still = after.differences.iter().find(|after| after.setting == found.setting);
                still.map(|still| format!("the brokers took it, and still have: {}", still.at_standby))
            }
            Err(failure) => Some(format!("it was written, and is not read back: {failure}")),
        };
        if let Some(why) = why {
            left.entry(found.setting.clone()).or_insert(why);
        }
    }
    Ok(left)
}

/// Values that change with each step that moves producers.
fn producers_at(link: &Link) -> (LinkId, &Name, Option<OperationStep>) {
    (link.id, &link.primary, link.operation.as_ref().map(|operation| operation.step))
}

/// True if topics of an instance should accept producers now.
fn takes_producers(link: &Link, instance: &Name) -> bool {
    let opening = link.operation.as_ref().filter(|operation| operation.step == OperationStep::Opening);
    opening.is_some_and(|operation| operation.to == *instance) || !link.is_closed(instance)
}

/// JSON of a difference known since this time.
fn difference_view(difference: &Difference, since: Timestamp) -> DifferenceView {
    let Difference { setting, at_primary, at_standby, why, remedy } = difference.clone();
    let by_hand = match remedy {
        Remedy::Align(_) => None,
        Remedy::ByHand(what) => Some(what),
    };
    DifferenceView {
        kind: setting.kind,
        name: setting.of,
        setting: setting.name,
        at_primary,
        at_standby,
        since,
        why,
        is_alignable: by_hand.is_none(),
        by_hand,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use actix_web::http::{Method, StatusCode};
    use causeway_core::command::Command;
    use causeway_core::operation::OperationKind;

    use super::*;
    use crate::server::router_tests::{Ask, run};
    use crate::tests::{Fixture, name};

    #[actix_web::test]
    async fn nothing_is_aligned_while_producers_move() {
        let fixture = Fixture::with_a_link();
        let before = fixture.cluster.view_now().links[&name("dr")].clone();
        let (link, to) = (name("dr"), name("hohhot"));
        let (kind, route_seconds, lost_seconds, fenced) = (OperationKind::Failover, 0, None, BTreeSet::new());
        fixture.cluster.apply(Command::BeginOperation { link, kind, to, route_seconds, lost_seconds, fenced });
        let refused = run(&fixture, vec![Ask(Method::POST, "/v1/links/dr:align", None, &[])]).await.remove(0);
        assert_eq!((refused.0, &refused.2["error"]["code"]), (StatusCode::CONFLICT, &json!("CWY-0125")));
        let now = &fixture.cluster.view_now().links[&name("dr")];
        assert_ne!(producers_at(now), producers_at(&before));
        let open = |link: &Link| ["qingdao", "hohhot"].map(|instance| takes_producers(link, &name(instance)));
        assert_eq!([open(&before), open(now)], [[true, false], [false, true]]);
    }
}

//! `/v1/links/NAME/drift` and `/v1/links/NAME:align`: settings of the standby that differ from the primary.

use std::sync::Arc;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path, Payload};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_api::acl_file::{AclFile, AlignRequest, UploadedFile, name_and_right};
use causeway_api::drift::{AlignQuery, AlignResult, AlignedDifference, Alignment, DifferenceView, Drift, DriftQuery};
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_core::link::Link;
use causeway_core::state::State;
use causeway_core::user::Role;
use causeway_dr::offsets::groups::Ends;
use causeway_dr::settings::accounts::from_file;
use causeway_dr::settings::align::in_use;
use causeway_dr::settings::clear_text::exposed;
use causeway_dr::settings::own_groups::keep_own_groups;
use causeway_dr::settings::{Difference, DriftReport, Remedy, Scope, look_with};
use causeway_dr::settings_sync::alignment::Compared;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;

use crate::http::answer::{Answer, Error, RequestFault, check_version, json};
use crate::http::body::{MAXIMUM_BODY_BYTES, parse_json, read_bytes, read_query};
use crate::http::identity::Identity;
use crate::http::permission::{Permission, expect_whole};
use crate::http::routing::Route;
use crate::links::find;
use crate::links::topic_rights::expect_rights;
use crate::state::{AdminContext, AppState};
use crate::yaml;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/links/{name}/drift", show, Permission::Viewer).query::<DriftQuery>().answer::<Drift>(),
        Route::post("/v1/links/{name}:align", align, Permission::Operator)
            .if_match()
            .query::<AlignQuery>()
            .optional_body::<AlignRequest>()
            .answer::<Alignment>(),
    ]
}

/// Queries both instances, so every node can respond.
async fn show(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let DriftQuery { with_users, without_tls } = read_query(&request)?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    let scope = allowed(&who, with_users, Role::Operator)?;
    let _permit = site.probe_permit()?;
    expect_protected(&site.context, &view, link, scope, without_tls).await?;
    let (_, look) = looked(&site.context, &who, &view, link, scope, None).await?;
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

async fn looked(
    context: &AdminContext,
    who: &Identity,
    view: &State,
    link: &Link,
    scope: Scope,
    file: Option<AclFile>,
) -> Result<(Ends, DriftReport), RequestError> {
    let file = file.map(from_file).map(Arc::new);
    // Streams that the user does not see can name groups as well.
    let (ends, mut found) =
        look_with(&context.instances, &context.cluster.view(), link, scope, file, &context.links).await?;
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

/// Users in the body of a request, if it has any.
fn acl_file(body: &[u8], with_users: bool) -> Result<Option<AclFile>, Error> {
    let request: Option<AlignRequest> = if body.trim_ascii().is_empty() { None } else { parse_json(body)? };
    let AlignRequest { acl_file, acl_files } = request.unwrap_or_default();
    let refused = |message: &str| Error::field(ErrorCode::InvalidRequest, "acl_files", message);
    let file = match acl_file {
        None if acl_files.is_empty() => return Ok(None),
        Some(file) if acl_files.is_empty() => file,
        Some(_) => return Err(refused("send either acl_file or acl_files")),
        // Only administrators get here with it, so nobody else has YAML parsed.
        None if !with_users => return Err(refused("it needs with_users=true")),
        None => {
            let decoded = |UploadedFile { name, base64 }| {
                (name, STANDARD.decode(base64.expose()).map(Into::into).map_err(|_| "it is not Base64".to_owned()))
            };
            yaml::acl_file::read(&Vec::from_iter(acl_files.into_iter().map(decoded))).map_err(|why| refused(&why))?
        }
    };
    let fault = |field: String, message: &str| RequestFault::of(ErrorCode::InvalidRequest, &field, message);
    let mut faults = Vec::from_iter((!with_users).then(|| fault("acl_file".to_owned(), "it needs with_users=true")));
    for (name, account) in &file.accounts {
        let field = || format!("acl_file.accounts.{name}");
        if name.trim().is_empty() || account.secret_key.expose().trim().is_empty() {
            faults.push(fault(field(), "the access key or the secret is empty"));
        }
        // Without a right that denies, the default would apply.
        if account.topic_perms.iter().chain(&account.group_perms).any(|text| name_and_right(text).is_none()) {
            faults.push(fault(field(), "each right needs the form orders=PUB|SUB"));
        }
    }
    if faults.is_empty() { Ok(Some(file)) } else { Err(Error::Invalid(faults)) }
}

async fn align(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>, body: Payload) -> Answer {
    let AlignQuery { dry_run, with_users, without_tls } = read_query(&request)?;
    let body = read_bytes(&request, body, MAXIMUM_BODY_BYTES).await?;
    let view = who.view(site.context.cluster.view());
    let link = find(&view, &path)?;
    let scope = allowed(&who, with_users, Role::Admin)?;
    expect_rights(&who, &link.spec)?;
    let file = acl_file(&body, with_users)?;
    check_version(&request, link.version)?;
    if let Some(operation) = &link.operation {
        let message = format!("a {} of link {} is under way: align when it is over", operation.kind, link.spec.name);
        return Err(Error::Node { code: ErrorCode::CannotSwitch, message });
    }
    let _permit = site.probe_permit()?;
    expect_protected(&site.context, &view, link, scope, without_tls).await?;
    let (ends, before) = looked(&site.context, &who, &view, link, scope, file).await?;
    let shown = shown(&site.context, link, &before);
    let mut left = in_use(&ends, &before, link).await;
    if !dry_run {
        let compared = Compared { link, scope, ends: &ends, before: &before };
        left = compared.change(&site.context.dr(), &site.acting(&who), left, &|| true).await?;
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
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use causeway_core::command::Command;
    use causeway_core::operation::OperationKind;
    use serde_json::json;

    use crate::server::router_tests::{Ask, run};
    use crate::tests::{Fixture, name};

    #[test]
    fn faulty_users_are_refused_without_their_secrets() {
        let refusal = |account, with_users| {
            let body = json!({ "acl_file": { "accounts": { "shop": account } } }).to_string();
            format!("{:?}", super::acl_file(body.as_bytes(), with_users).unwrap_err())
        };
        assert!(!refusal(json!({ "secret_key": 12_345_678 }), true).contains("12345678"));
        let all = refusal(json!({ "secret_key": "", "topic_perms": ["salaries:DENY"] }), false);
        assert!(["with_users", "is empty", "needs the form"].iter().all(|part| all.contains(part)), "{all}");
    }

    fn upload(text: &str) -> serde_json::Value {
        json!({ "acl_files": [{ "name": "plain_acl.yml", "base64": STANDARD.encode(text) }] })
    }

    #[test]
    fn an_uploaded_file_gives_its_users_or_the_cause() {
        let read = |body: &serde_json::Value, with_users| super::acl_file(body.to_string().as_bytes(), with_users);
        let good = upload("accounts: [{accessKey: shop-user, secretKey: s3cret-1}]");
        assert_eq!(read(&good, true).unwrap().unwrap().accounts["shop-user"].secret_key.expose(), "s3cret-1");
        for (body, with_users, cause) in [
            (json!({ "acl_file": { "accounts": {} }, "acl_files": good["acl_files"] }), true, "either"),
            (json!({ "acl_files": [{ "name": "a.yml", "base64": "s3cret!" }] }), true, "not Base64"),
            (good, false, "with_users"),
        ] {
            let refusal = format!("{:?}", read(&body, with_users).unwrap_err());
            assert!(refusal.contains(cause) && !refusal.contains("s3cret"), "{refusal}");
        }
    }

    #[actix_web::test]
    async fn a_fault_of_an_uploaded_file_names_its_line_in_both_languages() {
        let body = upload("accounts:\n- accessKey: shop-user\n  secretKey: s3cret\n");
        let ask = |headers| Ask(Method::POST, "/v1/links/dr:align?with_users=true", Some(body.clone()), headers);
        let answers = run(&Fixture::with_a_link(), vec![ask(&[]), ask(&[("Causeway-Language", "zh")])]).await;
        for (answer, line) in answers.iter().zip(["line 3: brokers need", "第 3 行"]) {
            let text = answer.2.to_string();
            assert_eq!(answer.0, StatusCode::BAD_REQUEST, "{text}");
            assert!(text.contains("plain_acl.yml") && text.contains(line) && !text.contains("s3cret"), "{text}");
        }
    }

    #[actix_web::test]
    async fn nothing_is_aligned_while_producers_move() {
        let fixture = Fixture::with_a_link();
        let (link, to) = (name("dr"), name("hohhot"));
        let (kind, route_seconds, lost_seconds, fenced) = (OperationKind::Failover, 0, None, BTreeSet::new());
        fixture.cluster.apply(Command::BeginOperation { link, kind, to, route_seconds, lost_seconds, fenced });
        let refused = run(&fixture, vec![Ask(Method::POST, "/v1/links/dr:align", None, &[])]).await.remove(0);
        assert_eq!((refused.0, &refused.2["error"]["code"]), (StatusCode::CONFLICT, &json!("CWY-0125")));
    }
}

//! Plans that one user saves and another applies.
//!
//! A name in a file proves nothing. Saving therefore writes the plan's hash into the audit trail, and a plan is applied
//! only if the trail has that record.

use causeway_api::site::{PlannedLink, SitePlan};
use causeway_core::error_code::ErrorCode;
use causeway_core::site::{Side, Site};
use causeway_core::state::State;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::links_of;
use crate::audit_record::record_by;
use crate::http::answer::{Error, RequestFault};
use crate::http::identity::Identity;
use crate::state::AppState;

/// Action of the audit record of a saved plan.
const SAVED: &str = "site.plan";

/// Links of a site as they are now.
pub(super) fn planned_links(view: &State, site: &Site, to: Side) -> Vec<PlannedLink> {
    let links = links_of(view, site).map(|(stage, link)| PlannedLink {
        link: link.spec.name.clone(),
        version: link.version,
        stage,
        primary: link.primary.clone(),
        to: site.spec.instance(link, to).clone(),
    });
    links.collect()
}

fn hash(plan: &SitePlan) -> String {
    hex::encode(Sha256::digest(json!(plan).to_string()))
}

/// Writes the hash of a plan into the audit trail.
pub(super) async fn save(app: &AppState, who: &Identity, plan: &SitePlan) -> Result<(), Error> {
    app.gate.admit_change(who, std::time::Instant::now())?;
    let after = json!({ "operation": plan.kind, "to": plan.to, "hash": hash(plan) });
    app.note(who, record_by(who, (SAVED, &plan.site), (&Value::Null, &after))).await
}

/// Checks that a plan was saved as it is, by the user that it names, and that nothing has changed since.
pub(super) fn expect_valid(view: &State, site: &Site, plan: &SitePlan) -> Result<(), Error> {
    let (name, hash) = (&site.spec.name, hash(plan));
    if plan.site != *name {
        let message = format!("the plan is for site {}, not {name}", plan.site);
        return Err(Error::field(ErrorCode::InvalidRequest, "site", message));
    }
    let mut saved = view.audit.records().map(|record| &record.request).filter(|request| request.action == SAVED);
    if !saved.any(|saved| saved.user == plan.planned_by && saved.changes.iter().any(|change| change.after == hash)) {
        let message = "the audit trail does not know this plan: it was edited, not saved here, or saved too long ago; \
                       save a new one";
        return Err(Error::Node { code: ErrorCode::InvalidRequest, message: message.to_owned() });
    }
    let changes = changes(site, &planned_links(view, site, plan.to), plan);
    if changes.is_empty() {
        return Ok(());
    }
    let fault = |message| RequestFault::new(ErrorCode::VersionConflict, message);
    Err(Error::Invalid(changes.into_iter().map(fault).collect()))
}

/// Differences between a plan and the site with its links.
fn changes(site: &Site, now: &[PlannedLink], plan: &SitePlan) -> Vec<String> {
    let mut changes = Vec::new();
    for planned in &plan.links {
        let link = &planned.link;
        changes.push(match now.iter().find(|present| present.link == *link) {
            Some(present) if present == planned => continue,
            None => format!("link {link} has left the site since the plan was saved"),
            Some(PlannedLink { primary, .. }) if *primary != planned.primary => {
                format!("the primary of link {link} is {primary}, and the plan expects {}", planned.primary)
            }
            Some(PlannedLink { to, .. }) if *to != planned.to => {
                format!("link {link} would move to {to}, and the plan expects {}", planned.to)
            }
            Some(PlannedLink { stage, .. }) if *stage != planned.stage => {
                format!("link {link} is in stage {stage}, and the plan expects stage {}", planned.stage)
            }
            Some(_) => format!("link {link} was changed or switched since the plan was saved: causeway audit list"),
        });
    }
    let joined = now.iter().filter(|present| plan.links.iter().all(|planned| planned.link != present.link));
    changes.extend(joined.map(|new| format!("link {} has joined the site since the plan was saved", new.link)));
    if changes.is_empty() && site.version != plan.version {
        changes
            .push(format!("site {} was changed or switched since the plan was saved: causeway audit list", plan.site));
    }
    changes
}

//! Audit records of commands for sites.

use causeway_api::site::PutSite;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::site::SiteCommand;
use causeway_core::state::State;
use serde_json::{Value, json};

use super::AuditedChange;

pub(super) fn describe(view: &State, command: &SiteCommand) -> AuditedChange {
    let old = |name: &Name| view.sites.get(name).map(|site| json!(PutSite::from(&site.spec)));
    match command {
        SiteCommand::Put { spec, .. } => {
            AuditedChange::put(["site.create", "site.change"], &spec.name, old(&spec.name), json!(PutSite::from(spec)))
        }
        SiteCommand::Delete { site } => AuditedChange::new("site.delete", site, json!(old(site)), Value::Null),
        SiteCommand::Begin { site, request, skipped, .. } => {
            let action = match request.kind {
                OperationKind::Switchover => "site.switchover",
                OperationKind::Failover => "site.failover",
            };
            let skipped = Some(skipped).filter(|skipped| !skipped.is_empty());
            let after = json!({ "to": request.to, "planned_by": request.planned_by, "skipped": skipped });
            AuditedChange::new(action, site, Value::Null, after)
        }
        SiteCommand::Retry { site, links, .. } => {
            AuditedChange::new("site.retry", site, Value::Null, json!({ "links": links.keys().collect::<Vec<_>>() }))
        }
        SiteCommand::Skip { site, links, .. } => {
            AuditedChange::new("site.skip", site, Value::Null, json!({ "links": links }))
        }
        SiteCommand::Block { site, links, .. } => {
            AuditedChange::new("site.block", site, Value::Null, json!({ "links": links }))
        }
        SiteCommand::Accept { link, skipped } => {
            AuditedChange::new("link.limit_skips", link, Value::Null, json!({ "skipped_messages": skipped }))
        }
        SiteCommand::Abort { site, .. } => AuditedChange::new("site.abort", site, Value::Null, Value::Null),
        // Proposed only by nodes, not by users.
        SiteCommand::EndWait { site, .. } => AuditedChange::new("cluster.change", site, Value::Null, Value::Null),
    }
}

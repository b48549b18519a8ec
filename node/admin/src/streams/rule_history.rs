//! `/v1/streams/NAME/rules`: shows current and previous rules of a stream, and the offset from which each partition
//! applies them.

use actix_web::web::{Data, Path};
use causeway_api::stream::{PartitionRules, RuleHistory, RulesView};
use causeway_core::state::State;
use causeway_core::stream::Stream;

use crate::http::answer::{Answer, json};
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::AppState;
use crate::streams;

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::get("/v1/streams/{name}/rules", show, Permission::Viewer).answer::<RuleHistory>()]
}

async fn show(site: Data<AppState>, who: Identity, path: Path<String>) -> Answer {
    let view = who.view(site.context.cluster.view());
    Ok(json(&history(&view, streams::find(&view, &path)?)))
}

/// History of a stream's rules from the committed state.
#[must_use]
pub fn history(view: &State, stream: &Stream) -> RuleHistory {
    let mut since = stream.created_at;
    let mut versions = Vec::with_capacity(stream.past_rules.len().saturating_add(1));
    for past in &stream.past_rules {
        versions.push(RulesView::new(past.version, &past.rules, since, Some(past.replaced_at)));
        since = past.replaced_at;
    }
    versions.push(RulesView::new(stream.rule_version, &stream.spec.rules, since, None));
    let partitions = view.partitions_of(stream.id);
    let partitions = partitions.map(|(id, partition)| PartitionRules {
        source: id.source.clone(),
        source_next: partition.checkpoint.as_ref().map(|checkpoint| checkpoint.source_next),
        activations: partition.activations.clone(),
    });
    RuleHistory { versions, partitions: partitions.collect() }
}

//! `/v1/streams:preview`: tries rules on messages that the source contains now. Changes nothing.

use actix_web::HttpRequest;
use actix_web::web::{Data, Payload};
use causeway_api::preview::{Preview, PreviewAnswer, PreviewedMessage};
use causeway_api::rule::RuleFilter;
use causeway_core::ids::{InstanceIdentity, Timestamp};
use causeway_core::topic::{Endpoint, QueueId};
use causeway_replication::namespace;
use causeway_replication::transform::passed::LoopTarget;
use causeway_rules::event::Names;

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_json;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::instances::clusters::with_cluster;
use crate::instances::find;
use crate::state::AppState;
use crate::streams::copy_plan::{connect, unreachable, within_time};
use crate::streams::messages::{Found, Selection, select};
use crate::streams::trial::{Ruling, Trial, shown, together};
use crate::validate;

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::post("/v1/streams:preview", preview, Permission::Operator).body::<Preview>().answer::<PreviewAnswer>()]
}

async fn preview(site: Data<AppState>, who: Identity, request: HttpRequest, payload: Payload) -> Answer {
    let asked: Preview = read_json(&request, payload).await?;
    let view = site.context.cluster.view();
    let target = asked.target.iter().map(|end| (end.instance.as_str(), end.topic.as_str()));
    let named = target.chain([(asked.source.instance.as_str(), asked.source.topic.as_str())]);
    who.expect_topics(&view, named)?;
    let checked = validate::preview(&asked, &view).map_err(Error::Invalid)?;
    let _permit = site.probe_permit()?;
    let Endpoint { instance, topic } = &checked.source;
    let registered = find(&view, instance.as_str())?;
    let selection = match (asked.since, asked.until) {
        (None, None) => Selection::Newest(asked.messages),
        (since, until) => Selection::Between { since, until, most: asked.messages },
    };
    let look = async {
        let client = connect(&site.context, with_cluster(registered)).await?;
        let found = select(&client, topic, selection).await.map_err(|error| unreachable(instance, &error));
        client.close().await;
        found
    };
    let found = within_time(look).await?;
    let region = registered.spec.region.as_str();
    let shown_topic = namespace::bare(&registered.spec, topic);
    let names = Names { region, account: "", instance: instance.as_str(), topic: &shown_topic };
    let rules = &checked.rules;
    let every_filter =
        RuleFilter { tag: Some(rules.tag_expression.clone()), sql: rules.sql.clone(), pattern: rules.pattern.clone() };
    // No instance has the identity 0, so without a target no message counts as already copied to it.
    let target = checked
        .target
        .as_ref()
        .and_then(|end| Some(LoopTarget::new(view.instances.get(&end.instance)?.identity, &end.topic)));
    let target = target.unwrap_or(InstanceIdentity(0).into());
    let trial = Trial::new(rules, &every_filter, names, target).map_err(Error::Invalid)?;
    Ok(json(&PreviewAnswer { messages: found.iter().map(|found| previewed(&trial, found)).collect() }))
}

fn previewed(trial: &Trial, Found { queue, record }: &Found) -> PreviewedMessage {
    let Ruling { rules, outgoing } = trial.judge(record);
    PreviewedMessage {
        source: QueueId { broker: queue.broker.to_string(), queue: queue.id },
        offset: record.queue_offset,
        stored_at: Timestamp(record.store_timestamp),
        outcome: together(&rules),
        rules,
        original: shown(record),
        outgoing,
    }
}

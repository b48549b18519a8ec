//! Tells in plans what a link protects by default.

use std::collections::BTreeSet;

use causeway_core::delayed::is_delay_topic;
use causeway_core::link::{CopyDirection, FoundTopic, Link, LinkSpec, Protection};
use causeway_core::state::State;
use causeway_dr::topics::Topics;
use causeway_dr::topics::by_default::{Examiner, LeftOut};
use futures::StreamExt as _;

use crate::http::identity::Identity;
use crate::state::AdminContext;

/// Number of topics that are examined concurrently.
const CONCURRENCY: usize = 16;

/// One sentence for each default that a change turns on or off.
pub(crate) fn changes(before: &LinkSpec, after: &LinkSpec) -> Vec<String> {
    let changed = |what: &Protection| after.is_default(*what) && before.protects(*what) != after.protects(*what);
    let sentence = |what| {
        let thing = match what {
            Protection::Delayed => "delayed messages and waiting retries",
            Protection::DeadLetters => "the dead letters of its groups",
            Protection::SyncSettings => "the settings of topics and groups",
        };
        match after.protects(what) {
            true => format!("link {} would also copy {thing}", after.name),
            false => format!("link {} would no longer copy {thing}", after.name),
        }
    };
    Protection::ALL.into_iter().filter(changed).map(sentence).collect()
}

/// Removes the topics that a new link selects by default and would not copy. Returns warnings about those that a
/// failover would lack.
pub(super) async fn admit(
    context: &AdminContext,
    who: &Identity,
    view: &State,
    (link, way): (&Link, CopyDirection<'_>),
    topics: &mut Topics,
) -> BTreeSet<String> {
    let listed = topics.clone();
    let examiner = &Examiner::new(&context.instances, view, link, way, &listed);
    let implied = listed.selected.iter().chain(&listed.delayed).filter(|found| link.spec.implies_topic(&found.topic));
    let examined = futures::stream::iter(implied).map(|found| async move { (found, examiner.admit(found).await) });
    let (mut left_out, mut warnings) = (BTreeSet::new(), BTreeSet::new());
    for (FoundTopic { topic, .. }, verdict) in examined.buffer_unordered(CONCURRENCY).collect::<Vec<_>>().await {
        // Users who are limited to topics must not learn of other groups.
        let is_hidden = who.is_limited_to_topics() && !is_delay_topic(topic);
        if let (Err(LeftOut::Lacking(why)), false) = (&verdict, is_hidden) {
            warnings.insert(format!("a failover would lack the messages in {topic}: {why}"));
        }
        left_out.extend((verdict.is_err() || is_hidden).then_some(topic));
    }
    topics.selected.retain(|found| !left_out.contains(&found.topic));
    topics.delayed.retain(|found| !left_out.contains(&found.topic));
    topics.unfit.retain(|topic, _| !link.spec.implies_topic(topic));
    warnings
}

//! Limits a comparison to groups that consume topics of the link, for users who must not learn of others.

use std::collections::BTreeSet;

use causeway_api::drift::Kind;
use causeway_core::link::Link;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;

use crate::offsets::groups::Ends;
use crate::settings::DriftReport;
use crate::settings::group_selection::consumed;

/// Removes differences of groups that have not consumed any topic of the link.
///
/// # Errors
/// [`RequestError`] if a broker does not return the offsets of its groups.
pub async fn keep_own_groups(
    ends: &Ends,
    view: &State,
    link: &Link,
    look: &mut DriftReport,
) -> Result<(), RequestError> {
    let streams = view.selected_streams_from(link, &link.primary);
    let topics: BTreeSet<&str> = streams.map(|stream| stream.spec.source.topic.as_str()).collect();
    let mut own = consumed((&ends.source, &link.primary), &ends.source_names, &ends.source_brokers).await?;
    own.retain(|_, consumed| consumed.iter().any(|topic| topics.contains(topic.as_str())));
    look.differences.retain(|found| found.setting.kind != Kind::Group || own.contains_key(&found.setting.of));
    Ok(())
}

//! Counts the dead letters of a link's groups that a failover would lack.

use std::collections::BTreeMap;

use causeway_core::link::{FoundTopic, Link};
use causeway_core::topic::DEAD_LETTER_PREFIX;
use causeway_rocketmq::{Client, Error};
use causeway_runtime::group_names::is_kept;
use futures::StreamExt as _;

use super::by_default::{Examiner, LeftOut};

/// The dead letters of one group, which no stream copies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unprotected {
    /// None if the primary does not tell.
    pub messages: Option<u64>,
    /// None if the link does not select them.
    pub why: Option<String>,
}

/// Sorts the topics of a primary that have no stream. Returns those that are about to get one, and the unprotected dead
/// letters by group.
pub(super) async fn sort_out(
    (client, examiner): (&Client, &Examiner<'_>),
    link: &Link,
    unfollowed: Vec<&FoundTopic>,
) -> (Vec<String>, BTreeMap<String, Unprotected>) {
    let is_new = |found: &&FoundTopic| link.spec.selects(&found.topic) && !link.spec.implies_topic(&found.topic);
    let (new, others): (Vec<_>, Vec<_>) = unfollowed.into_iter().partition(is_new);
    let (mut new, mut unprotected) =
        (Vec::from_iter(new.into_iter().map(|found| found.topic.clone())), BTreeMap::new());
    let examined = others.into_iter().filter_map(|found| {
        let group = found.topic.strip_prefix(DEAD_LETTER_PREFIX).filter(|group| is_kept(link, group))?;
        Some(async move { (found, group, examine((client, examiner), link, found).await) })
    });
    let mut examined = futures::stream::iter(Vec::from_iter(examined)).buffer_unordered(client.concurrency());
    while let Some((found, group, fate)) = examined.next().await {
        match fate {
            Ok(()) => new.push(found.topic.clone()),
            Err(Some(lacking)) if lacking.messages != Some(0) => _ = unprotected.insert(group.to_owned(), lacking),
            Err(_) => {}
        }
    }
    (new, unprotected)
}

/// Succeeds if the topic will get a stream. Fails with none if the link needs none.
async fn examine(
    (client, examiner): (&Client, &Examiner<'_>),
    link: &Link,
    found: &FoundTopic,
) -> Result<(), Option<Unprotected>> {
    let is_selected = link.spec.selects(&found.topic);
    let why = match if is_selected { examiner.admit(found).await } else { examiner.expect_own(found).await } {
        Err(LeftOut::NotNeeded) => return Err(None),
        _ if !is_selected => None,
        Err(LeftOut::Lacking(why)) => Some(why),
        Ok(()) => return Ok(()),
    };
    Err(Some(Unprotected { messages: count(client, &found.source.topic).await.ok(), why }))
}

/// Asks by name, because brokers before 4.9.2 close these topics to readers.
async fn count(client: &Client, topic: &str) -> Result<u64, Error> {
    let mut messages = 0_u64;
    for queue in client.route(topic).await?.write_queues() {
        let (first, end) = client.bounds_by_name(&queue).await?;
        messages = messages.saturating_add(end.abs_diff(first));
    }
    Ok(messages)
}

//! Checks that both instances still hold what the link has copied, and that the standby is not being filled.

use std::collections::BTreeSet;

use causeway_api::readiness::{Check, Verdict};
use causeway_core::link::Link;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_replication::overlap::loss::{Expected, expected, shows_loss};
use causeway_replication::overlap::open_partitions;
use causeway_runtime::losses::Losses;
use tokio::time::timeout;

use crate::context::Context;
use crate::links::liveness::REQUEST_TIMEOUT;
use crate::text::{counted, named};

/// Number of streams whose queues are read: those with the most messages. A broker loses its store as a whole.
const SAMPLE: usize = 8;

/// None if nothing is wrong. Other checks report an instance that does not answer.
pub(super) async fn check(context: &Context, view: &State, link: &Link) -> Option<Check> {
    let (name, primary, standby) = (&link.spec.name, &link.primary, link.standby());
    let found = |verdict, message, advice| Some(super::check("copies", (verdict, message, Some(advice))));
    if view.is_comparing(link) {
        let message =
            format!("what {standby} lacks is not known until its topics are compared with those of {primary}");
        let message = context.links.comparison(link.id).map_or(message.clone(), |why| format!("{message}; {why}"));
        return found(Verdict::NotReady, message, format!("causeway link show {name}"));
    }
    let outgoing = || view.selected_streams_from(link, primary).flat_map(|stream| open_partitions(view, stream));
    let lacking: u64 = outgoing().map(|(_, partition)| partition.lacking()).sum();
    if lacking > 0 {
        let message = format!("{standby} is being filled, and still lacks {}", counted(lacking, "message"));
        return found(Verdict::NotReady, message, "wait until they have caught up".to_owned());
    }
    let mut streams = Vec::from_iter(link.ends().into_iter().flat_map(|from| view.selected_streams_from(link, from)));
    let weight = |stream: &&Stream| {
        let weights = open_partitions(view, stream).map(|(_, partition)| {
            (shows_loss(view, stream, partition, standby), partition.checkpoint.as_ref().map(|done| done.source_next))
        });
        std::cmp::Reverse(weights.max())
    };
    streams.sort_by_cached_key(weight);
    let lost = async |at| {
        let queues = streams.iter().take(SAMPLE).flat_map(|stream| expected(view, stream, at));
        let losses = timeout(
            REQUEST_TIMEOUT,
            Losses::among(&context.instances, queues.map(Expected::with_copies).collect(), at),
        )
        .await
        .ok()?
        .ok()?;
        let topics = BTreeSet::from_iter(losses.streams.into_values());
        let is_certain = losses.is_of_store || (at == standby && !topics.is_empty());
        is_certain.then(|| format!("{at} has lost messages of {}", named(topics)))
    };
    match tokio::join!(lost(standby), lost(primary)) {
        (Some(message), _) if !view.links_cooperate() => {
            found(Verdict::NotReady, message, "causeway cluster finish-upgrade".to_owned())
        }
        (Some(message), _) => found(Verdict::NotReady, message, format!("causeway link refill {name}")),
        (None, Some(message)) => {
            let advice = format!(
                "if its disks were replaced, move to {standby}, which then fills it again: \
                 causeway link failover {name} --to {standby} --force"
            );
            found(Verdict::AtRisk, message, advice)
        }
        (None, None) => {
            let is_inexact = |stream: &&&Stream| {
                open_partitions(view, stream)
                    .any(|(_, partition)| partition.overlap().is_some_and(|overlap| overlap.is_inexact))
            };
            let first = &streams.iter().find(is_inexact)?.spec.name;
            let message = format!(
                "the topics of stream {first} differed too much for an exact comparison, so some messages \
                 may be stored twice"
            );
            found(Verdict::AtRisk, message, format!("once consumers are past them: causeway link refill {name}"))
        }
    }
}

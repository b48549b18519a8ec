//! Tells the backlog of a group from the messages that it would consume again.
//!
//! A translated offset is that of the next copy. Unconsumed messages that were produced at the target can stand before
//! it, as after a switchover. The sync keeps the group before them, and a move would not repeat them.

use std::collections::{BTreeMap, BTreeSet};

use causeway_core::state::State;
use causeway_replication::rocketmq::TargetQueue;

use super::{Comparison, Ends, TargetOffsets};
use crate::offsets::translator::{OffsetTranslator, Question, Wanted};

/// Lowers [`TargetOffsets::reached`] to the end of the consumed messages. It stays an upper bound where reads fail.
pub(crate) async fn discount_backlogs(
    ends: &Ends,
    view: &State,
    translator: &mut OffsetTranslator,
    comparison: &mut Comparison,
) {
    let has_backlog =
        |at: &&mut TargetOffsets| at.is_passed_exact && at.passed.end < at.reached && at.found != Some(at.reached);
    let standings =
        Vec::from_iter(comparison.groups.values_mut().flat_map(|look| &mut look.standings).filter(has_backlog));
    let mut questions = BTreeMap::new();
    for standing in &standings {
        for (id, offset) in &standing.consumed {
            let Some(partition) = view.partitions.get(id) else { continue };
            let copies = TargetQueue { client: ends.target.clone(), queue: standing.place.queue() };
            let question = Question { wanted: Wanted::EndOfCopies, partition, copies, offsets: BTreeSet::new() };
            questions.entry(id).or_insert(question).offsets.insert(*offset);
        }
    }
    let found = translator.answer(view.cluster.unwrap_or_default(), questions, false).await;
    for standing in standings {
        let end = standing.consumed.iter().try_fold(standing.passed.end, |end, (id, offset)| {
            Some(end.max(found.get(id)?.get(offset)?.as_ref().ok()?.unwrap_or(0)))
        });
        standing.reached = end.map_or(standing.reached, |end| end.min(standing.reached));
    }
}

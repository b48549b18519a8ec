//! Plans the switchover of a link.

use causeway_core::name::Name;
use causeway_core::run_state::RunState;
use causeway_runtime::status::survey::StreamSurvey;

use crate::text::counted;

/// Maximum number of topics that a dry run names as delays.
const MAXIMUM_DELAYS: usize = 20;

/// Names the topics of an instance for which a switchover would wait, because they are not copied now, and those of
/// which it would leave messages behind.
pub fn delays(streams: &[StreamSurvey<'_>], from: &Name) -> Vec<String> {
    let delay = |stream: &StreamSurvey<'_>| {
        let topic = &stream.committed.spec.source.topic;
        let why = stream.condition.why.as_ref().map(|why| format!(" ({why})")).unwrap_or_default();
        let state = match stream.condition.state {
            RunState::Running | RunState::CatchingUp if stream.leaves_messages() => {
                return Some(format!("messages of topic {topic} would stay behind{why}"));
            }
            RunState::Running | RunState::CatchingUp => return None,
            RunState::Blocked if stream.is_slow() => return None,
            RunState::Blocked => "interrupted",
            RunState::Faulted => "stopped by a fault",
            RunState::Paused | RunState::Pausing => "paused",
            RunState::Ready | RunState::Starting | RunState::Deleting => "not copied yet",
        };
        Some(format!("the switchover would wait for topic {topic}, which is {state}{why}"))
    };
    let own = streams.iter().filter(|stream| stream.committed.spec.source.instance == *from);
    let mut delays: Vec<String> = own.filter_map(delay).collect();
    if let Some(more) = delays.len().checked_sub(MAXIMUM_DELAYS).filter(|more| *more > 0) {
        delays.truncate(MAXIMUM_DELAYS);
        delays.push(format!("and for {}", counted(more, "other topic")));
    }
    delays
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_core::source_queue::{QueueEnd, QueuePhase};
    use causeway_runtime::status::StatusBoard;
    use causeway_runtime::status::survey::survey;
    use causeway_test_support::two_streams::{name, two_streams};

    use super::*;

    #[test]
    fn a_dry_run_names_each_topic_that_is_not_copied_now() {
        let (view, board) = (two_streams(), StatusBoard::default());
        let set = |queue_of: &str, state, why: Option<&str>| {
            let stream = view.streams[&name(queue_of)].id;
            for (id, partition) in view.partitions_of(stream) {
                let gauge = board.partition(id, partition.epoch, Timestamp(0));
                gauge.set_condition(state, None, why.map(str::to_owned), Timestamp(0));
            }
        };
        set("payments", RunState::Running, None);
        set("orders", RunState::Blocked, Some("broker-a is down"));
        let found = |from: &str| delays(&survey(&view, &board), &name(from));
        assert_eq!(
            found("qingdao"),
            ["the switchover would wait for topic orders, which is interrupted (broker-a is down)"]
        );
        assert!(found("hohhot").is_empty());
    }

    #[test]
    fn a_dry_run_names_each_topic_with_messages_that_cannot_be_copied_any_more() {
        let (mut view, board) = (two_streams(), StatusBoard::default());
        for (id, partition) in &view.partitions {
            let gauge = board.partition(id, partition.epoch, Timestamp(0));
            gauge.set_condition(RunState::Running, None, None, Timestamp(0));
        }
        let first = view.partitions.values_mut().next().unwrap();
        first.queue.phase = QueuePhase::Ended(QueueEnd { begin: 0, end: 7 });
        let found = delays(&survey(&view, &board), &name("qingdao"));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(
            found[0].starts_with("messages of topic orders would stay behind (1 source queue has ended; 7 messages")
        );
    }
}

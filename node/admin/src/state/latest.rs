//! Turns `latest` into offsets while its command is answered, so that no later message is skipped.

use std::time::Duration;

use causeway_core::command::{Command, ExpectedStream};
use causeway_core::error_code::ErrorCode;
use causeway_core::stream::{DesiredState, ENDS_SINCE, QueueEnds, StreamSpec};
use causeway_core::topic::{QueueId, StartPosition};
use causeway_replication::request_error::RequestError;
use causeway_replication::rocketmq::queue_of;
use causeway_runtime::connections::Purpose;
use futures::StreamExt as _;
use tokio::time::timeout;

use crate::state::AdminContext;

/// Timeout for reading the ends of queues.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Number of queues that are asked concurrently.
const CONCURRENCY: usize = 64;
/// Maximum number of ends in one command.
const MAXIMUM_ENDS: usize = 4_096;

/// Adds the ends of the source queues to a command that starts a stream at `latest`, and returns any other unchanged. A
/// queue whose end cannot be read begins by time.
pub(super) async fn with_ends(context: &AdminContext, command: Command) -> Command {
    let view = context.cluster.view();
    let started = match &command {
        Command::PutStream { spec, before: ExpectedStream::Missing(DesiredState::Running | DesiredState::Paused) } => {
            Some(spec.clone())
        }
        Command::PauseStream { name } | Command::ResumeStream { name } => {
            view.streams.get(name).filter(|stream| stream.desired == DesiredState::Ready).map(|it| it.spec.clone())
        }
        _ => None,
    };
    let has_ends = |spec: &StreamSpec| spec.start == StartPosition::Latest && !view.uses_grpc(&spec.source.instance);
    let Some(spec) = started.filter(|spec| view.cluster_version >= ENDS_SINCE && has_ends(spec)) else {
        return command;
    };
    let mut ends = QueueEnds::new();
    if timeout(TIMEOUT, read_ends(context, &spec, &mut ends)).await.ok().flatten().is_none() {
        tracing::info!(stream = %spec.name, known = ends.len(), "source queues whose end is unknown begin by time");
    }
    Command::WithEnds { stream: spec.name, ends, begin: Box::new(command) }
}

/// Adds each end as it arrives, so that a silent broker costs only its own. None if the route is unknown.
async fn read_ends(context: &AdminContext, spec: &StreamSpec, ends: &mut QueueEnds) -> Option<()> {
    let client = &context.instances.connect(spec.source_route(), Purpose::Lookup).await.ok()?;
    let queues = client.refresh_route(&spec.source.topic).await.ok()?.readable_queues();
    let asked = queues.into_iter().take(MAXIMUM_ENDS).map(|queue| async move {
        let end = client.maximum_offset(&queue).await.ok()?;
        Some((QueueId { broker: queue.broker.to_string(), queue: queue.id }, end))
    });
    let mut answers = futures::stream::iter(asked).buffer_unordered(CONCURRENCY);
    while let Some(end) = answers.next().await {
        ends.extend(end);
    }
    Some(())
}

/// The end of one source queue of a stream.
///
/// # Errors
/// Its master does not answer.
pub(crate) async fn end_of(context: &AdminContext, spec: &StreamSpec, queue: &QueueId) -> Result<i64, RequestError> {
    let read = async {
        let client = context.instances.connect(spec.source_route(), Purpose::Lookup).await?;
        let end = client.maximum_offset(&queue_of(&spec.source.topic, queue)).await;
        end.map_err(|error| RequestError::of(&spec.source, &error))
    };
    let late = |_| Err(RequestError::new(ErrorCode::TimedOut, format!("{} answers too slowly", spec.source.instance)));
    timeout(TIMEOUT, read).await.unwrap_or_else(late)
}

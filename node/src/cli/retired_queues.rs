//! `causeway stream retire-queues`: gives up source queues that have ended, or that will not come back.

use causeway_api::partition::{RetiredQueue, RetiredQueues};
use causeway_core::format::counted;
use causeway_core::queue_part::QueuePart;
use causeway_runtime::queue_life::not_copied;
use serde_json::Value;

use crate::cli::Session;
use crate::cli::apply::confirmed;
use crate::cli::args::Format;
use crate::cli::args::stream::RetireQueuesArguments;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;

/// Shows the queues, asks if messages of them were not copied, and retires exactly these.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, arguments: &RetireQueuesArguments) -> Result<Exit, Failure> {
    let RetireQueuesArguments { name, queues, yes, change } = arguments;
    let plan = session.api.post(&request(name, queues, "dry_run=true"), None::<&Value>)?;
    let planned: RetiredQueues = session.api.read(&plan)?;
    if planned.queues.is_empty() || change.dry_run {
        return shown(session, name, &plan, &planned);
    }
    let is_lossy = planned.queues.iter().any(|queue| queue.uncopied_messages != Some(0));
    if is_lossy {
        for RetiredQueue { source, uncopied_messages } in &planned.queues {
            session.screen.remark(format!("{source}: {}", not_copied(*uncopied_messages)));
        }
        if !confirmed(session, *yes, &format!("retire {} of {name} anyway?", count(&planned)))? {
            return Ok(Exit::Failed);
        }
    }
    let queues: Vec<QueuePart> = planned.queues.into_iter().map(|queue| queue.source).collect();
    let answer = session.api.post(&request(name, &queues, &format!("force={is_lossy}")), None::<&Value>)?;
    let retired: RetiredQueues = session.api.read(&answer)?;
    shown(session, name, &answer, &retired)
}

/// Path of the request for a stream; without queues, it is about all that have ended.
pub(super) fn request(stream: &str, queues: &[QueuePart], option: &str) -> String {
    let queues: Vec<String> = queues.iter().map(ToString::to_string).collect();
    format!("/v1/streams/{}:retire-queues?{option}&queues={}", segment(stream), segment(&queues.join(",")))
}

fn count(found: &RetiredQueues) -> String {
    counted(u64::try_from(found.queues.len()).unwrap_or(u64::MAX), "source queue")
}

fn shown(session: &mut Session, name: &str, answer: &Value, found: &RetiredQueues) -> Result<Exit, Failure> {
    if session.format == Format::Json {
        session.screen.json(answer);
        return Ok(Exit::Done);
    }
    if found.queues.is_empty() {
        session.screen.line(format!("no source queue of {name} has ended"));
        return Ok(Exit::Done);
    }
    for RetiredQueue { source, uncopied_messages } in &found.queues {
        session.screen.line(format!("{source}: {}", not_copied(*uncopied_messages)));
    }
    session.screen.line(if found.dry_run {
        "nothing was changed (--dry-run)".to_owned()
    } else {
        format!("{} of {name} retired", count(found))
    });
    Ok(Exit::Done)
}

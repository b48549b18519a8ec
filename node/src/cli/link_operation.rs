//! `causeway link switchover`, `failover` and `abort`: start an operation and show its progress until it ends.

use std::time::Duration;

use causeway_api::InstanceView;
use causeway_api::link::{Divergence, DivergentQueue, LinkView};
use causeway_api::moves::{MoveList, MoveRecordView};
use causeway_api::operation::OperationView;
use causeway_core::error_code::ErrorCode;
use causeway_core::format::{counted, time};
use causeway_core::name::Name;
use causeway_core::operation::{OperationKind, OperationStep};
use causeway_dr::moves::plan::failover::copied_until;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::WORK_TIMEOUT;
use crate::cli::language::own;
use crate::cli::link::path;
use crate::cli::stream_text::{effects, word};
use crate::cli::table::{Column, Table};
use crate::cli::{Session, interrupt};

/// Polling interval.
const INTERVAL: Duration = Duration::from_millis(500);

/// Starts an operation and shows its progress, or shows the effects of a dry run.
///
/// # Errors
/// [`Failure`].
pub fn begin(
    session: &mut Session,
    name: &str,
    (verb, parts): (&str, &str),
    dry_run: bool,
    waits: bool,
) -> Result<Exit, Failure> {
    let answer = session.api.post(&format!("{}:{verb}?dry_run={dry_run}&{parts}", path(name)), None::<&Value>)?;
    if dry_run {
        return effects(session, &answer);
    }
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let link: LinkView = session.api.read(&answer)?;
    // An abort asks for the old primary, also if the new one is being opened.
    let is_abort = verb == "abort";
    let to = match link.operation {
        Some(OperationView { deadline: Some(_), to, .. }) if is_abort => {
            if to == link.source {
                link.target
            } else {
                link.source
            }
        }
        operation => operation.map_or(link.primary, |operation| operation.to),
    };
    if waits { follow(session, name, &to, is_abort) } else { reported(session, name) }
}

fn reported(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    session.screen.line(format!("it begins; how far it is: causeway link show {name}"));
    Ok(Exit::Done)
}

/// Time for which the result of a failover waits for the count of its undelivered delayed messages.
const DELIVERY_WAIT: Duration = Duration::from_secs(5);

/// Shows each step until producers can continue. Ctrl-C ends only the display, not the operation. Fails if the
/// operation was turned back.
fn follow(session: &mut Session, name: &str, to: &Name, is_abort: bool) -> Result<Exit, Failure> {
    let runtime = interrupt::runtime()?;
    runtime.block_on(async {
        let mut signals = interrupt::signals()?;
        let mut reported = String::new();
        loop {
            let asked = Instant::now();
            // The node that answers may stop during the operation.
            let goes_on = |failure: Failure| {
                failure.advise(format!("the operation goes on without this; ask any node: causeway link show {name}"))
            };
            let answer = session.api.get(&path(name)).map_err(goes_on)?;
            // An answer about a large link takes time that the operation needs.
            let next = asked + INTERVAL.max(asked.elapsed().saturating_mul(2));
            let link: LinkView = session.api.read(&answer)?;
            let Some(operation) = &link.operation else {
                return ended(session, link, to, is_abort);
            };
            let now = line(operation);
            if now != reported {
                session.screen.line(&now);
                reported = now;
            }
            let is_open = matches!(operation.step, OperationStep::Delivering | OperationStep::Closing);
            if operation.kind == OperationKind::Failover && is_open {
                return ended(session, link, to, is_abort);
            }
            if session.screen.closed() || timeout_at(next, signals.asked()).await.is_ok() {
                session.screen.remark(format!("it goes on; how far it is: causeway link show {name}"));
                return Ok(Exit::Interrupted);
            }
        }
    })
}

/// Shows where producers can send. Fails unless that is `to`.
fn ended(session: &mut Session, link: LinkView, to: &Name, is_abort: bool) -> Result<Exit, Failure> {
    let LinkView { name, primary, operation, unfinished, unopened, .. } = link;
    let is_usable = unopened.as_ref().is_none_or(|rest| rest.usable);
    if is_usable {
        session.screen.line(match operation {
            Some(_) => format!("{primary} takes producers; the rest is done when it can be"),
            None => format!("{primary} takes producers"),
        });
    }
    if let Some(rest) = unopened {
        session.screen.line(rest.why);
    }
    if primary == *to && (is_usable || is_abort) {
        if !is_abort {
            tell_applications(session, &name, &primary);
            session.screen.remark(format!("see which applications arrive: causeway link moves {name} --wait"));
        }
        return Ok(Exit::Done);
    }
    let (why, advice) = match unfinished {
        Some(unfinished) => (unfinished.why, unfinished.advice),
        None => {
            (format!("producers are at {primary}, not at {to}"), format!("causeway link switchover {name} --to {to}"))
        }
    };
    // Scripts tell a move that was turned back from one that was refused by the exit code.
    Err(Failure { exit: Exit::Failed, ..Failure::new(ErrorCode::CannotSwitch, why).advise(advice) })
}

/// Shows the addresses that applications need now, and which messages a failover has left behind. The move has
/// succeeded, so a failed request only leaves out its line. These are remarks: scripts read
/// the last line of the result.
fn tell_applications(session: &mut Session, link: &Name, primary: &Name) {
    let instance = session.api.get(&format!("/v1/instances/{primary}"));
    if let Ok(InstanceView { rocketmq, .. }) = instance.and_then(|answer| session.api.read(&answer)) {
        let servers = rocketmq.name_servers.join(";");
        if !servers.is_empty() {
            session.screen.remark(format!("start applications that do not follow with these name servers: {servers}"));
        }
    }
    let read = |session: &Session| {
        let moves = session.api.get(&format!("{}/moves", path(link.as_str())));
        moves.and_then(|answer| session.api.read::<MoveList>(&answer)).unwrap_or_default().items.into_iter().next()
    };
    let is_delivering = |latest: &Option<MoveRecordView>| {
        let running = latest.as_ref().filter(|record| record.ended.is_none());
        running.and_then(|record| record.steps.last()).is_some_and(|last| last.step == OperationStep::Delivering)
    };
    let (mut latest, until) = (read(session), Instant::now() + DELIVERY_WAIT);
    while is_delivering(&latest) && Instant::now() < until {
        std::thread::sleep(INTERVAL);
        latest = read(session);
    }
    if is_delivering(&latest) {
        session.screen.remark(format!("delayed messages are still being delivered: causeway link moves {link}"));
    }
    if let Some(sentence) = latest.as_ref().and_then(super::link_moves::undelivered) {
        session.screen.remark(sentence);
    }
    if let Some(MoveRecordView { kind: OperationKind::Failover, from, began, lost_seconds: Some(lost @ 1..), .. }) =
        latest
    {
        let since = time(copied_until(began, lost));
        session.screen.remark(format!("messages that {from} stored after {since} may be stranded there"));
    }
}

/// Shows the messages that only one instance contains.
///
/// # Errors
/// [`Failure`].
pub fn divergence(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get_within(&format!("{}/divergence", path(name)), WORK_TIMEOUT)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
        return Ok(Exit::Done);
    }
    let Divergence { instance, queues, has_more, open_transactions, discarded_transactions } =
        session.api.read(&answer)?;
    let discarded = discarded_transactions.filter(|count| *count > 0);
    if let Some(count) = discarded {
        session.screen.line(format!(
            "{instance} has discarded {}, because no producer answered its checks: send them again from its topic \
             TRANS_CHECK_MAX_TIME_TOPIC if they were committed",
            counted(count, "transaction")
        ));
    }
    if discarded_transactions.is_none() && open_transactions.is_some() {
        session.screen.line(format!("it is unknown whether {instance} has discarded transactions"));
    }
    match open_transactions {
        Some(0) if queues.is_empty() && discarded.is_none() => {
            session.screen.line(format!("{instance} has nothing that waits to be copied"))
        }
        Some(0) => {}
        Some(open) => session.screen.line(format!(
            "keep a producer of each group at {instance} until it has decided {}",
            counted(open, "open transaction")
        )),
        None => session.screen.line(format!("how many transactions are open at {instance} is not known")),
    }
    if queues.is_empty() {
        let link: LinkView = session.api.read(&session.api.get(&path(name))?)?;
        if link.undecided {
            session.screen.line(format!("let the link continue: causeway link stranded {name} --copy"));
        }
        return Ok(Exit::Done);
    }
    let mut table = Table::new(vec![
        Column::left("STREAM"),
        Column::left("QUEUE"),
        Column::right("MESSAGES"),
        Column::left("OFFSETS"),
        Column::left("STORED").spare(1),
    ]);
    for DivergentQueue { stream, queue, messages, from, to, oldest, newest } in queues {
        table.row(vec![
            stream.to_string().into(),
            queue.to_string().into(),
            messages.to_string().into(),
            own(format!("{from} to {}", to.saturating_sub(1))).into(),
            own(format!("{} to {}", time(oldest), time(newest))).into(),
        ]);
    }
    session.screen.table(&table);
    if has_more {
        session.screen.line("there is more behind that");
    }
    session.screen.line(format!("copy it: causeway link stranded {name} --copy"));
    session.screen.line(format!("skip it for good: causeway link stranded {name} --skip"));
    Ok(Exit::Done)
}

/// Formats an operation as one line.
pub fn line(operation: &OperationView) -> String {
    let OperationView { kind, to, step, waits_for, .. } = operation;
    let why = waits_for.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    format!("{kind} to {to}, {}{why}", word(step))
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;

    use super::*;

    #[test]
    fn an_operation_is_reported_with_what_it_waits_for() {
        let mut operation = OperationView {
            kind: OperationKind::Switchover,
            to: Name::new("hohhot").unwrap(),
            step: OperationStep::Draining,
            since: Timestamp(0),
            waits_for: Some("producers still send".to_owned()),
            lost_seconds: None,
            deadline: None,
            advice: None,
        };
        assert_eq!(line(&operation), "switchover to hohhot, draining: producers still send");
        (operation.kind, operation.waits_for) = (OperationKind::Failover, None);
        assert_eq!(line(&operation), "failover to hohhot, draining");
    }
}

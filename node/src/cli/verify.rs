//! `causeway stream verify`: compares the last messages of each source queue with their copies.

use causeway_api::StreamStatus;
use causeway_api::verification::{PartitionVerification, Verification};
use causeway_core::format::{counted, grouped};
use serde_json::Value;

use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::language::own;
use crate::cli::table::{Column, Table};

/// Maximum number of offsets shown for each kind of difference.
const MOST_OFFSETS: usize = 10;

/// Shows the result of the comparison, and fails if there are differences.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, name: &str, messages: u32) -> Result<Exit, Failure> {
    let path = format!("/v1/streams/{}:verify?messages={messages}", segment(name));
    let answer = session.api.post(&path, None::<&Value>)?;
    let Verification { is_sound, partitions } = session.api.read(&answer)?;
    if session.format == Format::Json {
        session.screen.json(&answer);
    } else {
        show(session, &partitions.iter().map(|found| (name, found)).collect::<Vec<_>>(), Some(messages));
        let rest = not_copied(session, name);
        session.screen.line(rest);
    }
    Ok(if is_sound { Exit::Done } else { Exit::Failed })
}

/// Number of messages that no comparison covers, because they are not copied yet.
pub(super) fn not_copied(session: &Session, name: &str) -> String {
    let answer = session.api.get(&format!("/v1/streams/{}:status", segment(name)));
    let status = answer.and_then(|answer| session.api.read::<StreamStatus>(&answer));
    match status.ok().and_then(|status| status.figures.lag_messages) {
        Some(0) => "no message of the source waits to be copied".to_owned(),
        Some(left) => format!("{} not copied yet, and not compared", counted(left, "message")),
        None => "how many messages are not copied yet is unknown".to_owned(),
    }
}

/// Shows the results for partitions, each with the name of its stream. `last` is the number of messages of each queue
/// that were compared; none for all.
pub(super) fn show(session: &mut Session, partitions: &[(&str, &PartitionVerification)], last: Option<u32>) {
    let sum = |count: fn(&PartitionVerification) -> u64| {
        partitions.iter().map(|(_, found)| count(found)).fold(0, u64::saturating_add)
    };
    let length = |offsets: &[i64]| u64::try_from(offsets.len()).unwrap_or(u64::MAX);
    let (compared, copies) = (sum(|found| found.findings.compared), sum(|found| found.findings.copies));
    let (queues, copies) = (counted(u64::try_from(partitions.len()).unwrap_or(u64::MAX), "queue"), grouped(copies));
    session.screen.line(format!("{} of {queues} compared with {copies} copies", counted(compared, "message")));
    let passed_over =
        partitions.iter().map(|(_, found)| length(&found.findings.passed_over)).fold(0, u64::saturating_add);
    if passed_over > 0 {
        let passed_over = counted(passed_over, "message");
        session.screen.line(format!("{passed_over} left out by a decision, as dead letters, or parked: no difference"));
    }
    if partitions.iter().all(|(_, found)| found.findings.is_sound()) {
        let every = if passed_over > 0 { "every other" } else { "every" };
        let of = last.map_or(String::new(), |last| format!("of the last {} of each queue, ", grouped(last.into())));
        session.screen.line(if compared == 0 {
            "nothing was compared: no message that the source still holds is copied".to_owned()
        } else {
            format!("{of}{every} message that the rules copy is there, once, in its order and as it was")
        });
        return;
    }
    let columns = [Column::left("STREAM"), Column::left("QUEUE"), Column::left("WRONG"), Column::right("MESSAGES")];
    let mut table = Table::new(columns.into_iter().chain([Column::left("OFFSETS").wrapped()]).collect());
    for (stream, PartitionVerification { source, findings }) in partitions {
        for (what, offsets) in findings.differences().into_iter().filter(|(_, offsets)| !offsets.is_empty()) {
            let mut reported: Vec<String> = offsets.iter().take(MOST_OFFSETS).map(ToString::to_string).collect();
            reported.extend((offsets.len() > reported.len()).then(|| "...".to_owned()));
            table.row(vec![
                (*stream).into(),
                source.to_string().into(),
                own(what.word()).into(),
                offsets.len().to_string().into(),
                own(reported.join(", ")).into(),
            ]);
        }
    }
    session.screen.table(&table);
}

#[cfg(test)]
mod tests {
    use causeway_core::run_state::RunState;
    use serde_json::json;

    use crate::cli::exit::Exit;
    use crate::cli::tests::{run_against, stream_in};

    #[test]
    fn what_was_not_compared_is_said_and_nothing_is_not_everything() {
        let reported = |compared: u64, lag| {
            let findings = json!({
                "source": { "broker": "broker-a", "queue": 0 }, "from": 0, "to": compared, "compared": compared,
                "copies": compared, "missing": [], "doubled": [], "different": [], "misplaced": [], "unexpected": [],
                "passed_over": [],
            });
            let answer = json!({ "is_sound": true, "partitions": [findings] }).to_string();
            let mut status = stream_in(RunState::Blocked);
            status.figures.lag_messages = lag;
            let answers = vec![(200, answer), (200, json!(status).to_string())];
            let (exit, out, _, _) = run_against(answers, &["stream", "verify", "orders"]);
            assert_eq!(exit, Exit::Done);
            out
        };
        let some = reported(7, Some(8_224));
        assert!(some.contains("of the last 1,000 of each queue, every message that the rules copy is there"), "{some}");
        assert!(some.contains("8,224 messages not copied yet"), "{some}");
        let nothing = reported(0, None);
        assert!(nothing.contains("nothing was compared") && !nothing.contains("is there"), "{nothing}");
        assert!(nothing.contains("is unknown"), "{nothing}");
    }
}

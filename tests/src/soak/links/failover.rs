//! The source is killed under load. Producers and consumers continue at the target, and messages that only the source
//! had are reported when it is back.

use std::collections::{BTreeMap, HashMap};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::condition::Condition;
use super::copies::{pauses, percentile, vanished};
use super::fixture::{LinkFixture, Progress, Site, Size, name, now};
use super::journal::{Commit, Message, consumed, number, sent};
use super::offsets::Offsets;
use super::page::{Part, seconds};
use super::progress::{Again, again, missed};
use crate::brokers::Version;
use crate::scenario::markdown::grouped;

/// Time in which people notice the failure and decide.
const NOTICED: Duration = Duration::from_secs(5);

/// Cost of a node without events.
struct Cost {
    processor: f64,
    resident: u64,
}

pub fn run(condition: Condition, versions: (Version, Version), size: Size, progress: Progress<'_>) -> Part {
    let mut fixture = LinkFixture::under(condition, versions, size, &[], progress);
    let ([title, remark], age) = (condition.description(), condition.progress_age());
    let mut part = Part::new(
        format!("Failover from {} to {}{title}", versions.0, versions.1),
        format!(
            "Up to {} messages a second. The broker of the source is killed (SIGKILL) with the consumers beside it; {} s later \
             `causeway link failover`, and the same groups at the target. Deliveries may be repeated unless the group had \
             committed them {} s before the kill.{remark}",
            grouped(size.rate),
            NOTICED.as_secs(),
            age / 1000
        ),
    );
    let groups = size.all_groups();
    let mut before = fixture.consume(Site::Source, groups, "consumed-at-source");
    let mut producers = fixture.produce(Site::Source, true, "sent");
    let cost = steady(&mut fixture, progress);
    part.figure("processor of the node before the kill", format!("{:.0} % of one core", cost.processor * 100.0));
    part.figure("resident memory of the node before the kill", format!("{} MiB", cost.resident >> 20));

    let stored = Offsets::new(&fixture.source, size.queues).all();
    let stored_at = now();
    sleep(Duration::from_millis(age.unsigned_abs()));
    // With shared queues, the offsets of a group at the target follow the queue that is furthest behind.
    let predicted = if condition == Condition::Shared { predicted(&fixture) } else { 0 };
    progress("killing the source");
    let killed = now();
    fixture.source.brokers.iter_mut().for_each(|broker| broker.kill9());
    sleep(NOTICED);
    before.process.kill9();
    let asked = now();
    fixture.run(&["link", "failover", "dr", "--to", "target"]);
    let opened = now();
    let stated = fixture.node.get("/v1/links/dr")["operation"]["lost_seconds"].as_i64();
    part.figure("failover took", seconds(opened - asked));
    let mut after = fixture.consume(Site::Target, groups, "consumed-at-target");
    fixture.let_work("producers and consumers at the target", progress);
    producers.stop();
    after.wait_silent();
    let sent = sent(&producers.journal);
    part.figure("messages acknowledged", grouped(i64::try_from(sent.len()).unwrap()));
    let stop = pauses(&sent, killed, opened);
    part.figure("time without a send, median of the topics", seconds(percentile(&stop, 50)));
    part.figure("time without a send, longest", seconds(percentile(&stop, 100)));

    progress("reading the target");
    let at_target = fixture.held(Site::Target);
    let (mut earlier, later) = (consumed(&before.journal), consumed(&after.journal));
    // Messages that are popped count when they are acknowledged, which the offsets of a broker do not show.
    if condition != Condition::Popped {
        let lowered = lower_to_stored(&mut earlier.commits, &stored, stored_at);
        part.figure("commits that the source had not stored", grouped(i64::try_from(lowered).unwrap()));
    }
    part.figure("messages at the target", grouped(i64::try_from(at_target.len()).unwrap()));
    part.figure("deliveries at both", grouped(i64::try_from(earlier.given.len() + later.given.len()).unwrap()));
    part.promise(
        "messages at the target that a group never received",
        &missed(&at_target, &[&earlier, &later], groups),
    );
    let repeated = again(&earlier, &later);
    judge_repeated(&mut part, &repeated, killed, (age, predicted));

    progress("starting the source again");
    fixture.source.brokers.iter_mut().for_each(|broker| broker.start());
    fixture.wait_link("the end of the failover", |link| {
        link["operation"].is_null() && link["figures"]["lag_messages"] == 0
    });
    let at_source = fixture.held(Site::Source);
    let only_source = fixture.compare(&at_source, &at_target).only_source;
    judge_lost(&mut part, &only_source, stated, asked);
    let divergence = fixture.run(&["--output", "json", "link", "stranded", "dr"]);
    judge_divergence(&mut part, &only_source, &unselected(&at_source, condition), (&divergence, size.queues.into()));

    progress("copying messages that only the source had");
    fixture.run(&["link", "stranded", "dr", "--copy"]);
    fixture.wait_copied(progress);
    after.wait_silent();
    after.stop();
    let (at_source, at_target) = (fixture.held(Site::Source), fixture.held(Site::Target));
    part.promise("acknowledged messages that are nowhere", &vanished(&sent, &at_source, &at_target));
    part.same(&fixture.compare(&at_source, &at_target));
    let later = consumed(&after.journal);
    part.promise("late messages that a group never received", &missed(&at_target, &[&earlier, &later], groups));
    part
}

/// Lets clients work, and measures the node in the second half.
fn steady(fixture: &mut LinkFixture, progress: Progress<'_>) -> Cost {
    let half = fixture.size.steady / 2;
    progress(&format!("producers and consumers at the source for {} s", fixture.size.steady.as_secs()));
    sleep(half);
    let (began, used) = (Instant::now(), fixture.node.process().cpu_seconds());
    sleep(half);
    let process = fixture.node.process();
    Cost {
        processor: (process.cpu_seconds() - used) / began.elapsed().as_secs_f64(),
        resident: process.resident_bytes(),
    }
}

/// Number of messages that the node expects to be delivered again, over all groups.
fn predicted(fixture: &LinkFixture) -> usize {
    let groups = fixture.node.get("/v1/links/dr/groups");
    let repeated =
        groups["items"].as_array().expect("a list of groups").iter().map(|group| &group["repeated_messages"]);
    repeated.map(|messages| usize::try_from(messages.as_u64().expect("every group has its places")).unwrap()).sum()
}

/// Messages of the source that the link's filter leaves out.
fn unselected(at_source: &[Message], condition: Condition) -> Vec<Message> {
    at_source.iter().filter(|message| !condition.selects(message)).copied().collect()
}

/// Lowers the commits until a time to the offsets that the source had then, and returns their number. A consumer does
/// not wait for its commit, and a pull that it sent just before can set the offset back.
fn lower_to_stored(commits: &mut [Commit], stored: &HashMap<(String, u32), i64>, until: i64) -> usize {
    let mut lowered = 0;
    for commit in commits.iter_mut().filter(|commit| commit.at <= until) {
        let [topic, queue] = [commit.queue.topic, commit.queue.queue].map(|number| u32::try_from(number).unwrap());
        let stored = stored.get(&(format!("{}@group-{}", name(topic), commit.group), queue));
        if let Some(stored) = stored.filter(|stored| **stored < commit.offset) {
            commit.offset = *stored;
            lowered += 1;
        }
    }
    lowered
}

/// Messages that were committed more than `age` before the kill may be delivered again only as often as predicted.
fn judge_repeated(part: &mut Part, repeated: &[Again], killed: i64, (age, predicted): (i64, usize)) {
    let ages = repeated.iter().filter_map(|again| Some(killed - again.committed?));
    // Consumers commit for a moment after the kill, which does not count.
    let ages: Vec<i64> = ages.filter(|age| *age >= 0).collect();
    part.figure("repeated deliveries", grouped(i64::try_from(repeated.len()).unwrap()));
    part.figure("of them committed at the source", grouped(i64::try_from(ages.len()).unwrap()));
    part.figure("the oldest of these commits, before the kill", seconds(ages.iter().copied().max().unwrap_or(0)));
    let is_late = |again: &&Again| again.committed.is_some_and(|at| killed - at > age);
    let late: Vec<&Again> = repeated.iter().filter(is_late).collect();
    if predicted > 0 {
        part.figure("predicted, beside what was committed last", grouped(i64::try_from(predicted).unwrap()));
    }
    let beyond = late.get(predicted..).unwrap_or_default();
    part.promise(
        &format!("repeated deliveries that were committed more than {} s before the kill", age / 1000),
        beyond,
    );
}

fn judge_lost(part: &mut Part, lost: &[Message], stated: Option<i64>, asked: i64) {
    let oldest = lost.iter().map(|message| asked - message.at).max().unwrap_or(0);
    part.figure("messages that only the source had", grouped(i64::try_from(lost.len()).unwrap()));
    part.figure("the oldest of them at the failover", seconds(oldest));
    part.figure("failover reported at most", stated.map_or("nothing".to_owned(), |stated| format!("{stated} s")));
    part.expect(stated.is_some(), || "failover reported no missing messages".to_owned());
    let older: Vec<&Message> =
        lost.iter().filter(|message| stated.is_some_and(|stated| asked - message.at > stated * 1000)).collect();
    part.promise("missing messages older than failover reported", &older);
}

/// Each queue has to report as many messages as only it has, within its range of lost offsets. Messages that the link
/// does not select count from there on. `queues` is the number of queues of a topic on each master.
fn judge_divergence(part: &mut Part, lost: &[Message], unselected: &[Message], (answer, queues): (&str, i64)) {
    let answer: Value = serde_json::from_str(answer).expect("divergence prints JSON when it is asked to");
    let key_of = |message: &Message| (format!("dr.orders-{}", message.queue.topic), message.queue.queue);
    let mut wanted: BTreeMap<(String, i64), Vec<i64>> = BTreeMap::new();
    for message in lost {
        wanted.entry(key_of(message)).or_default().push(message.offset);
    }
    let mut wrong = Vec::new();
    for queue in answer["queues"].as_array().expect("a list of queues") {
        let (broker, id) = (queue["queue"]["broker"].as_str().unwrap(), queue["queue"]["queue"].as_i64().unwrap());
        let key = (queue["stream"].as_str().unwrap().to_owned(), number(broker, id, queues));
        let stretch = queue["from"].as_i64().unwrap()..queue["to"].as_i64().unwrap();
        let mut alone = wanted.remove(&key).unwrap_or_default();
        let others = unselected.iter().filter(|other| stretch.contains(&other.offset));
        alone.extend(others.filter(|other| key_of(other) == key).map(|other| other.offset));
        if queue["messages"] != alone.len() || alone.iter().any(|offset| !stretch.contains(offset)) {
            wrong.push(format!("{key:?} reports {} in {stretch:?} and has {alone:?}", queue["messages"]));
        }
    }
    wrong.extend(wanted.into_iter().map(|(key, alone)| format!("{key:?} reports nothing and has {alone:?}")));
    part.promise("queues whose missing messages `link stranded` does not report", &wrong);
    part.expect(answer["has_more"] == false, || "`link stranded` did not report everything at once".to_owned());
}

#[cfg(test)]
mod tests {
    use super::super::journal::Queue;
    use super::*;

    /// A message in the second queue of `broker-b`, which has four.
    fn message(offset: i64, at: i64) -> Message {
        Message { queue: Queue { topic: 7, queue: 5 }, offset, number: offset * 2, at }
    }

    fn broken(judge: impl FnOnce(&mut Part)) -> Vec<String> {
        let mut part = Part::new("it".to_owned(), String::new());
        judge(&mut part);
        part.broken().collect()
    }

    #[test]
    fn messages_committed_two_seconds_before_the_kill_are_not_repeated() {
        let again = |committed| Again { group: 0, message: message(4, 0), committed };
        let judge = |found: &[Again]| broken(|part| judge_repeated(part, found, 10_000, (2_000, 0)));
        assert!(judge(&[again(None), again(Some(8_000)), again(Some(11_000))]).is_empty());
        assert_eq!(judge(&[again(None), again(Some(7_999))]).len(), 1);
        let predicted = |count| broken(|part| judge_repeated(part, &[again(Some(1)); 2], 10_000, (2_000, count)));
        assert_eq!([1, 2].map(|count| predicted(count).len()), [1, 0]);
    }

    #[test]
    fn only_earlier_commits_are_lowered_to_the_offsets_of_the_source() {
        let commit = |group, offset, at| Commit { group, queue: Queue { topic: 7, queue: 5 }, offset, at };
        let mut commits = [commit(0, 3, 100), commit(0, 5, 200), commit(0, 6, 201), commit(1, 5, 200)];
        let stored = HashMap::from([(("orders-7@group-0".to_owned(), 5), 4)]);
        assert_eq!(lower_to_stored(&mut commits, &stored, 200), 1);
        assert_eq!(commits.map(|commit| commit.offset), [3, 4, 6, 5]);
    }

    #[test]
    fn missing_messages_are_not_older_than_failover_reported() {
        let judge = |stated| broken(|part| judge_lost(part, &[message(4, 7_000), message(5, 9_000)], stated, 10_000));
        assert!(judge(Some(3)).is_empty());
        assert!(judge(Some(2))[0].contains("older than failover reported"), "{:?}", judge(Some(2)));
        assert_eq!(judge(None).len(), 1);
    }

    #[test]
    fn divergence_reports_exactly_the_missing_messages() {
        let judge = |messages: i64, from: i64, to: i64| {
            let queue = serde_json::json!({ "stream": "dr.orders-7", "queue": { "broker": "broker-b", "queue": 1 },
                "messages": messages, "from": from, "to": to });
            let answer = serde_json::json!({ "queues": [queue], "has_more": false }).to_string();
            broken(|part| judge_divergence(part, &[message(4, 0), message(5, 0)], &[], (&answer, 4))).len()
        };
        assert_eq!([judge(2, 4, 6), judge(2, 3, 9)], [0, 0], "a stretch may hold copies too");
        assert_eq!([judge(1, 4, 6), judge(3, 4, 6), judge(2, 5, 7)], [1, 1, 1]);
        let nothing = (r#"{"queues":[],"has_more":false}"#, 4);
        assert_eq!(broken(|part| judge_divergence(part, &[message(4, 0)], &[], nothing)).len(), 1);
        assert!(broken(|part| judge_divergence(part, &[], &[message(4, 0)], nothing)).is_empty());
    }
}

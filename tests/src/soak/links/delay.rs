//! Delay between a commit at the source and the same offset at the target, with many groups and queues, and delay until
//! a new topic is copied.

use std::collections::HashMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::copies::percentile;
use super::fixture::{LinkFixture, Progress, Site, Size, name};
use super::offsets::Offsets;
use super::page::{Part, seconds};
use crate::brokers::end_reader::EndReader;
use crate::brokers::{MASTERS, Version};
use crate::measure::raw::{connect, header, send};
use crate::scenario::markdown::grouped;

/// Time between two commits of a consumer.
const CYCLE: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const NEW_TOPICS: u32 = 10;

/// Timeout for a new topic, and for the first offsets.
const COPY_TIMEOUT: Duration = Duration::from_secs(120);

pub fn run(versions: (Version, Version), size: Size, progress: Progress<'_>) -> Part {
    let mut fixture = LinkFixture::new(versions, size, &[], progress);
    let mut part = Part::new(
        format!("Consumer offsets from {} to {}", versions.0, versions.1),
        format!(
            "Each group commits offsets in all queues every {} s, while up to {} messages a second arrive. The offsets at the \
             target are read every {} ms.",
            CYCLE.as_secs(),
            grouped(size.rate),
            POLL_INTERVAL.as_millis()
        ),
    );
    part.figure("groups in queues", grouped(size.groups * size.all_queues()));
    for master in 0..fixture.source.brokers.len() {
        (0..size.groups).for_each(|group| fixture.source.admin().create_group(master, &format!("group-{group}")));
    }
    let mut producers = fixture.produce(Site::Source, false, "sent");
    let mut commits = Commits::new(&fixture);
    let began = Instant::now();
    progress("waiting until every group has an offset at the target");
    while commits.known < commits.pairs.len() {
        assert!(
            began.elapsed() < COPY_TIMEOUT,
            "{} of {} offsets are at the target",
            commits.known,
            commits.pairs.len()
        );
        commits.poll();
    }
    part.figure("every group had an offset at the target after", format!("{:.1} s", began.elapsed().as_secs_f64()));
    commits.delays.clear();
    progress(&format!("committing for {} s", size.steady.as_secs()));
    let (began, used) = (Instant::now(), fixture.node.process().cpu_seconds());
    while began.elapsed() < size.steady {
        commits.poll();
    }
    let processor = (fixture.node.process().cpu_seconds() - used) / began.elapsed().as_secs_f64();
    part.figure("processor of the node", format!("{:.0} % of one core", processor * 100.0));
    part.figure("resident memory of the node", format!("{} MiB", fixture.node.process().resident_bytes() >> 20));
    let mut delays = std::mem::take(&mut commits.delays);
    delays.sort_unstable();
    part.figure("measured commits", grouped(i64::try_from(delays.len()).unwrap()));
    for (name, percent) in [("median", 50), ("99 of 100", 99), ("longest", 100)] {
        part.figure(&format!("at the target after, {name}"), seconds(percentile(&delays, percent)));
    }
    producers.stop();

    progress("creating topics");
    let mut followed: Vec<i64> = (0..NEW_TOPICS).map(|number| follow(&fixture, size.topics + number)).collect();
    followed.sort_unstable();
    for (name, percent) in [("median", 50), ("longest", 100)] {
        part.figure(
            &format!("first message of a new topic copied after, {name}"),
            seconds(percentile(&followed, percent)),
        );
    }
    part
}

/// Creates a topic at the source and sends a message. Returns the milliseconds until its copy is at the target.
fn follow(fixture: &LinkFixture, topic: u32) -> i64 {
    let topic = name(topic);
    fixture.source.admin().create_topic(&topic, fixture.size.queues);
    let began = Instant::now();
    send(&mut connect(&fixture.source.brokers[0].address()), &header(310, &topic, 0, 0, "", false), b"first");
    let mut target = fixture.target.end_reader(&topic, fixture.size.queues);
    while !target.read().is_ok_and(|ends| ends.values().any(|end| *end > 0)) {
        assert!(began.elapsed() < COPY_TIMEOUT, "{topic} is not followed");
        sleep(POLL_INTERVAL);
    }
    milliseconds(began)
}

fn milliseconds(since: Instant) -> i64 {
    i64::try_from(since.elapsed().as_millis()).expect("a time of this age")
}

/// Groups that commit in turn, and their offsets at the target.
struct Commits {
    source: Offsets,
    target: Offsets,
    readers: Vec<EndReader>,
    /// End offsets of each topic at the source at the start of the present cycle, by queue over all masters.
    ends: Vec<Vec<i64>>,
    /// Every group and queue, with the last committed offset.
    pairs: Vec<Pair>,
    turn: usize,
    /// Commits that the target does not have yet, with their times, by index in `pairs`.
    open: HashMap<usize, Instant>,
    /// Pairs with an offset at the target.
    known: usize,
    /// Delays in milliseconds.
    delays: Vec<i64>,
}

/// A group and a queue.
struct Pair {
    group: String,
    topic: usize,
    /// Number over all masters.
    queue: u32,
    committed: i64,
}

impl Commits {
    fn new(fixture: &LinkFixture) -> Self {
        let Size { topics, queues, groups, .. } = fixture.size;
        let pair = |group, topic: u32, queue| Pair {
            group: format!("group-{group}"),
            topic: usize::try_from(topic).unwrap(),
            queue,
            committed: 0,
        };
        let places = || (0..topics).flat_map(|topic| (0..queues * MASTERS).map(move |queue| (topic, queue)));
        Self {
            source: Offsets::new(&fixture.source, queues),
            target: Offsets::new(&fixture.target, queues),
            readers: (0..topics).map(|topic| fixture.source.end_reader(&name(topic), queues)).collect(),
            ends: Vec::new(),
            pairs: (0..groups)
                .flat_map(|group| places().map(move |(topic, queue)| pair(group, topic, queue)))
                .collect(),
            turn: 0,
            open: HashMap::new(),
            known: 0,
            delays: Vec::new(),
        }
    }

    /// Lets some groups commit, and reads the target once.
    fn poll(&mut self) {
        let next = Instant::now() + POLL_INTERVAL;
        let polls = usize::try_from(CYCLE.as_millis() / POLL_INTERVAL.as_millis()).unwrap();
        for _ in 0..self.pairs.len().div_ceil(polls) {
            self.commit();
        }
        let shown = self.target.all();
        self.known = shown.keys().filter(|(name, _)| name.starts_with("orders-")).count();
        let (pairs, delays) = (&self.pairs, &mut self.delays);
        self.open.retain(|index, since| {
            let Pair { group, topic, queue, committed } = &pairs[*index];
            let offset = shown.get(&(format!("orders-{topic}@{group}"), *queue));
            let is_kept = offset.is_some_and(|offset| offset >= committed);
            if is_kept {
                delays.push(milliseconds(*since));
            }
            !is_kept
        });
        sleep(next.saturating_duration_since(Instant::now()));
    }

    /// The next pair commits the end of its queue at the start of the cycle.
    fn commit(&mut self) {
        if self.turn == 0 {
            let ends = self.readers.iter_mut().map(|reader| reader.read().expect("the source answers"));
            self.ends = ends.map(|ends| ends.into_values().collect()).collect();
        }
        let index = self.turn;
        self.turn = (self.turn + 1) % self.pairs.len();
        let pair = &mut self.pairs[index];
        let end = self.ends[pair.topic][usize::try_from(pair.queue).unwrap()];
        if end > pair.committed && !self.open.contains_key(&index) {
            self.source.commit(&pair.group, &format!("orders-{}", pair.topic), pair.queue, end);
            pair.committed = end;
            self.open.insert(index, Instant::now());
        }
    }
}

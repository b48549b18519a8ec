//! The events of a run, in their order, and the checks after each.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::account::Account;
use crate::brokers::admin::TopicSettings;
use crate::brokers::{Broker, Cluster, ClusterSettings, Shape, Version};
use crate::scenario::markdown::grouped;
use crate::soak::links::fixture::{Client, LinkFixture, Placement, Progress, Site, Size, name, now};
use crate::soak::links::journal::{Consumption, Sent, consumed, sent};
use crate::soak::links::page::{Part, seconds};
use crate::soak::links::progress::{again, missed};

/// Topic that fills files and buffers. The link leaves it out.
const BALLAST: &str = "ballast";

/// Timeout for the link to recover from an event.
const RECOVERY: Duration = Duration::from_secs(90);

/// Time in which a new master has registered its topics.
const REGISTERED: Duration = Duration::from_secs(15);

/// Age in milliseconds up to which a committed message may be delivered again. Replicas copy offsets every 12 s, and
/// brokers store them every 5 s.
const OFFSET_AGE: i64 = 20_000;

const BOTH: [Site; 2] = [Site::Source, Site::Target];

/// What happens to the clusters.
#[derive(Clone, Copy)]
pub(super) struct Load {
    /// Messages a second.
    pub(super) rate: u32,
    /// True if slaves also take over without the last messages.
    pub(super) lags: bool,
    pub(super) end_master: End,
    /// For the loss of a whole cluster.
    pub(super) end_all: End,
}

/// Ends a broker.
pub(super) type End = fn(&mut Broker);

struct Course<'a> {
    end: End,
    fixture: LinkFixture,
    shape: Shape,
    part: Part,
    progress: Progress<'a>,
    /// Times at which masters were killed.
    kills: Vec<i64>,
    /// Topics and queues that stopped because their source had lost messages.
    reported: HashSet<(i64, i64)>,
}

/// Runs all events.
pub(super) fn run(title: &str, settings: &ClusterSettings, load: Load, progress: Progress<'_>) -> Part {
    let (mut course, lags) = (Course::start(title, settings, load, progress), load.lags);
    let mut producers = course.fixture.produce(Site::Source, true, "sent");
    if course.shape == Shape::Tiered {
        sleep(course.fixture.size.steady * 2);
        course.leave_to_tier(&producers);
    }
    course.create_link();
    let mut stays = vec![course.consume(Site::Source, 0)];
    course.settle("start");

    for (site, event) in [(Site::Target, "master of the target killed"), (Site::Source, "master of the source killed")]
    {
        course.lose_masters(event, &[site], Site::Source);
        if lags {
            course.freeze_slave(site);
            course.lose_masters(&format!("{event}, slave behind"), &[site], Site::Source);
        }
    }

    if lags {
        course.follow_groups();
    }

    progress("switchover");
    course.fixture.run(&["link", "switchover", "dr", "--to", "target", "--route-seconds", "3"]);
    course.lose_masters("both masters killed after a switchover", &BOTH, Site::Target);
    // The consumers stayed at the source, and move with the offsets that the new masters have.
    course.wait_for_commits(Site::Source);
    stays[0].stop();
    let stopped = now();
    sleep(Duration::from_secs(2));
    stays.push(course.consume(Site::Target, 1));
    // Consumers commit for the first time after ten seconds. Some commits have to be older than any that may be lost.
    sleep(Duration::from_millis(OFFSET_AGE.unsigned_abs()) + Duration::from_secs(18));
    course.settle("consumers at the target");

    progress("killing all brokers of the target, then failover");
    let (target, lost) = (&mut course.fixture.target, now());
    scope(|threads| {
        target
            .brokers
            .iter_mut()
            .chain(&mut target.slaves)
            .for_each(|broker| _ = threads.spawn(|| (load.end_all)(broker)));
    });
    course.kills.push(lost);
    stays[1].process.kill9();
    course.fixture.run(&["link", "failover", "dr", "--to", "source", "--force"]);
    course.part.figure("failover took", seconds(now() - lost));
    let event = "master killed after a failover";
    course.kill_masters(event, &[Site::Source]);
    course.expect_open(event, Site::Source, true);
    stays.push(course.consume(Site::Source, 2));
    course.bring_back();
    course.fixture.wait_link("the end of the failover", |link| link["operation"].is_null());
    course.expect_open("lost cluster back", Site::Target, false);
    course.fixture.run(&["link", "stranded", "dr", "--copy"]);
    course.settle("lost cluster back");

    producers.stop();
    course.catch_up("the end", 0);
    stays[2].wait_silent();
    stays[2].stop();
    let damaged = course.damaged_replicas();
    course.part.figure("replicas that logged a damaged index", damaged);
    let stays: Vec<Consumption> = stays.iter().map(|stay| consumed(&stay.journal)).collect();
    course.judge(&sent(&producers.journal), &stays, [stopped, lost], lags)
}

impl<'a> Course<'a> {
    fn start(
        title: &str,
        settings: &ClusterSettings,
        Load { rate, end_master: end, .. }: Load,
        progress: Progress<'a>,
    ) -> Self {
        progress(&format!("starting two clusters: {title}"));
        let steady = Duration::from_secs(6);
        let size = Size {
            topics: 2,
            queues: 2,
            groups: 2,
            topics_of_group: 2,
            rate,
            steady,
            route_poll: 1_000,
            route_seconds: 3,
        };
        let start = |name: &str| Cluster::start(ClusterSettings { name: name.to_owned(), ..settings.clone() });
        let (source, target) = scope(|threads| {
            let source = threads.spawn(|| start("source"));
            let target = start("target");
            (source.join().expect("the source starts"), target)
        });
        (0..size.topics).for_each(|topic| source.admin().create_topic(&name(topic), size.queues));
        [&source, &target].into_iter().for_each(|cluster| cluster.admin().create_topic(BALLAST, 1));
        Self {
            end,
            fixture: LinkFixture::without_link(source, target, size, Placement::Apart),
            shape: settings.shape.expect("the clusters have a shape"),
            part: Part::new(title.to_owned(), String::new()),
            progress,
            kills: Vec::new(),
            reported: HashSet::new(),
        }
    }

    /// Removes all messages from the source's own files, while the producers pause.
    fn leave_to_tier(&mut self, producers: &Client) {
        (self.progress)("waiting until only the tier has the messages");
        producers.process.pause();
        sleep(Duration::from_secs(1));
        let messages = self.total(Site::Source).expect("the source answers");
        self.fixture.source.leave_to_tier(("orders-", messages.unsigned_abs()), BALLAST);
        self.part.figure("messages that only the tier had", grouped(messages));
        producers.process.resume();
    }

    fn create_link(&self) {
        let ends = ["--from", "source", "--to", "target"];
        self.fixture.run(&[&["link", "create", "dr", "--start", "earliest", "--exclude", BALLAST], &ends[..]].concat());
        let Size { topics, queues, .. } = self.fixture.size;
        self.fixture.wait_link("all queues", |link| link["figures"]["partitions"] == topics * queues);
    }

    fn consume(&self, site: Site, number: usize) -> Client {
        self.fixture.consume(site, self.fixture.size.all_groups(), &format!("consumed-{number}"))
    }

    fn topics(&self) -> Vec<String> {
        (0..self.fixture.size.topics).map(name).collect()
    }

    fn cluster(&mut self, site: Site) -> &mut Cluster {
        match site {
            Site::Source => &mut self.fixture.source,
            Site::Target => &mut self.fixture.target,
        }
    }

    /// Lets the master acknowledge messages that its slave does not get: ballast fills the buffers between them.
    fn freeze_slave(&mut self, site: Site) {
        self.cluster(site).slaves[0].pause();
        self.cluster(site).send_ballast(BALLAST, 16);
        sleep(Duration::from_secs(2));
    }

    /// Moves the groups at the target past copies whose originals are lost, as the guide says.
    fn follow_groups(&mut self) {
        for group in 0..self.fixture.size.groups {
            self.fixture.run(&["link", "resync-group", "dr", &format!("group-{group}")]);
        }
        sleep(self.fixture.size.steady);
        let groups = self.fixture.run(&["link", "groups", "dr"]);
        self.part.expect(!groups.contains("somebody else"), || format!("offsets of groups stand still:\n{groups}"));
    }

    /// Waits until all groups have committed what a cluster holds now. Consumers take up to 30 s to find a new master,
    /// and one of 5.5.0 has old offsets until then (apache/rocketmq#10284), which the link copies.
    fn wait_for_commits(&mut self, site: Site) {
        let wanted = self.total(site).expect("the cluster answers") * i64::from(self.fixture.size.groups);
        let uncommitted = || {
            let offsets = self.fixture.at(site).group_offsets_of(0).all();
            let of_groups =
                offsets.iter().filter(|((key, _), _)| key.starts_with("orders-") && key.contains("@group-"));
            (wanted - of_groups.map(|(_, offset)| offset).sum::<i64>()).max(0)
        };
        let (began, at_first) = (Instant::now(), uncommitted());
        while uncommitted() > 0 {
            assert!(began.elapsed() < RECOVERY, "the consumers do not commit at the new master");
            sleep(Duration::from_millis(300));
        }
        self.part.figure("backlog by the offsets of the source's new master", grouped(at_first));
    }

    /// Kills masters, checks the link with their successors, and brings them back.
    fn lose_masters(&mut self, event: &str, sites: &[Site], primary: Site) {
        self.kill_masters(event, sites);
        let served = now();
        BOTH.into_iter().for_each(|site| self.expect_open(event, site, site == primary));
        self.recover(event);
        self.part.figure(&format!("{event}: copies caught up after another"), seconds(now() - served));
        self.bring_back();
        self.settle(event);
    }

    /// Kills masters and waits until there are masters again. Without an election, these are the same ones.
    fn kill_masters(&mut self, event: &str, sites: &[Site]) {
        (self.progress)(event);
        for site in sites {
            let (end, cluster) = (self.end, self.cluster(*site));
            end(&mut cluster.brokers[0]);
            cluster.slaves.iter().for_each(|slave| slave.resume());
        }
        let killed = now();
        self.kills.push(killed);
        if self.shape == Shape::ActingMaster {
            sites.iter().for_each(|site| self.fixture.at(*site).wait_acting_master(&name(0)));
            sleep(self.fixture.size.steady);
            (self.progress)(&format!("with acting masters: {}", self.states()));
        }
        for site in sites {
            if self.shape.elects() { self.cluster(*site).wait_master() } else { self.cluster(*site).start_replicas() }
        }
        self.part.figure(&format!("{event}: without a master for"), seconds(now() - killed));
    }

    /// Number of replicas whose own log says that the index of a queue is wrong.
    fn damaged_replicas(&self) -> usize {
        let replicas =
            BOTH.map(|site| self.fixture.at(site)).map(|cluster| cluster.brokers.iter().chain(&cluster.slaves));
        let is_damaged = |replica: &&Broker| replica.has_logged("logic queue order maybe wrong");
        replicas.into_iter().flatten().filter(is_damaged).count()
    }

    fn bring_back(&mut self) {
        let LinkFixture { source, target, .. } = &mut self.fixture;
        scope(|threads| {
            threads.spawn(|| source.start_replicas());
            target.start_replicas();
        });
    }

    /// Waits until the link works, and every replica could take over.
    fn settle(&mut self, event: &str) {
        self.recover(event);
        let topics = self.topics();
        BOTH.into_iter().for_each(|site| self.cluster(site).wait_in_sync(&topics));
    }

    /// Checks the routes. Wrong ones are put right as an operator would, so that the run can go on.
    fn expect_open(&mut self, event: &str, site: Site, is_open: bool) {
        let cluster = self.fixture.at(site);
        let wrong = || self.topics().into_iter().filter(|topic| cluster.is_open(topic) != Some(is_open));
        let began = Instant::now();
        while wrong().count() > 0 && began.elapsed() < REGISTERED {
            sleep(Duration::from_millis(200));
        }
        let (wrong, state) = (wrong().collect::<Vec<_>>(), if is_open { "open" } else { "closed" });
        if wrong.is_empty() {
            return;
        }
        let readiness = self.fixture.node.command(&["link", "readiness", "dr"]).stdout;
        let why = format!("{event}: {wrong:?} are not {state} at {site:?}");
        (self.progress)(&format!("{why}\n{}", String::from_utf8_lossy(&readiness)));
        for topic in wrong {
            let settings = TopicSettings::new(&topic, self.fixture.size.queues);
            cluster.admin().create_topic_with(&TopicSettings { permission: if is_open { 6 } else { 4 }, ..settings });
        }
        self.part.expect(false, || why);
    }

    /// Waits until every queue has copied a message that arrives from now on.
    fn recover(&mut self, event: &str) {
        self.catch_up(event, 1);
    }

    /// Waits until every queue has copied what its source holds now, and `beyond` more messages. Queues whose source
    /// lost messages are restarted at the time of the last kill, as the guide says.
    fn catch_up(&mut self, event: &str, beyond: i64) {
        let (began, mut codes, mut wanted) = (Instant::now(), BTreeSet::new(), BTreeMap::new());
        loop {
            BOTH.into_iter().for_each(|site| self.cluster(site).wait_master());
            let (mut is_done, queues) = (true, self.fixture.size.queues);
            for (stream, (site, topic)) in self.streams() {
                let ends = self.fixture.at(site).end_reader(&name(topic), queues).read().unwrap_or_default();
                let partitions = self.fixture.node.partitions(&stream);
                is_done &= partitions.len() == ends.len() && !ends.is_empty();
                for partition in partitions {
                    let (broker, id) = (partition.source.broker.clone(), partition.source.queue);
                    let queue = format!("{broker}/{id}");
                    let Some(end) = ends.get(&(broker, id)) else { continue };
                    // A source that lost messages ends before the copies.
                    let copied = partition.durable_next().unwrap_or(0);
                    let wanted = wanted.entry((stream.clone(), id)).or_insert(copied.max(*end) + beyond);
                    is_done &= partition.state == "running" && copied >= *wanted;
                    let code = partition.code.as_deref().filter(|_| partition.fault.is_some());
                    if let Some(code @ ("CWY-0403" | "CWY-0404")) = code {
                        codes.insert(code.to_owned());
                        self.reported.insert((i64::from(topic), i64::from(id)));
                        let time = format!("timestamp:{}", self.kills.last().expect("a master was killed"));
                        self.fixture.run(&["stream", "resolve", &stream, "--partition", &queue, "--restart", &time]);
                    }
                }
            }
            if is_done {
                break;
            }
            assert!(
                began.elapsed() < RECOVERY,
                "{event}: the link does not recover, with {} damaged replicas: {}",
                self.damaged_replicas(),
                self.states()
            );
            sleep(Duration::from_millis(300));
        }
        if !codes.is_empty() {
            self.part.figure(&format!("{event}: queues stopped with"), Vec::from_iter(codes).join(", "));
        }
    }

    /// Streams of the link, with the cluster and the number of the topic that each reads.
    fn streams(&self) -> Vec<(String, (Site, u32))> {
        let described = |stream: &Value| {
            let site = if stream["source"]["instance"] == "source" { Site::Source } else { Site::Target };
            let topic = stream["source"]["topic"].as_str()?.strip_prefix("orders-")?.parse().ok()?;
            Some((stream["name"].as_str()?.to_owned(), (site, topic)))
        };
        let list = self.fixture.node.get("/v1/streams");
        let streams = list["items"].as_array().expect("a list of streams").iter();
        let streams = streams.filter(|stream| stream["source"]["topic"] != "SCHEDULE_TOPIC_XXXX");
        streams.map(|stream| described(stream).unwrap_or_else(|| panic!("an unknown stream: {stream}"))).collect()
    }

    fn states(&self) -> String {
        let state = |(stream, _): (String, _)| format!("\n{stream}: {:?}", self.fixture.node.stream(&stream));
        self.streams().into_iter().map(state).collect()
    }

    fn total(&self, site: Site) -> Option<i64> {
        let (cluster, queues) = (self.fixture.at(site), self.fixture.size.queues);
        let total = |topic: &String| Some(cluster.end_reader(topic, queues).read().ok()?.values().sum::<i64>());
        self.topics().iter().map(total).sum()
    }

    /// `left` has the times at which the consumers left the first two clusters.
    fn judge(mut self, sent: &[Sent], stays: &[Consumption], left: [i64; 2], lags: bool) -> Part {
        (self.progress)("reading both clusters");
        let (source, target) = (self.fixture.held(Site::Source), self.fixture.held(Site::Target));
        let partitions = self.streams().into_iter().flat_map(|(stream, _)| self.fixture.node.partitions(&stream));
        self.part.figure("rewinds that the link counted", partitions.map(|partition| partition.rewinds).sum::<u64>());
        let (queues, kills) = (self.fixture.size.queues.into(), if lags { &self.kills[..] } else { &[] });
        Account { sent, source: &source, target: &target, queues, kills, reported: &self.reported }
            .judge(&mut self.part);
        let all: Vec<&Consumption> = stays.iter().collect();
        let mut missed = missed(&source, &all, self.fixture.size.all_groups());
        // A consumer that has passed an offset does not return to it when a new master puts another message there.
        let passed = stays[0].given.iter().map(|given| (given.group, given.message.queue, given.message.offset));
        let passed: HashSet<_> = passed.collect();
        let reused =
            missed.extract_if(.., |(group, message)| passed.contains(&(*group, message.queue, message.offset)));
        self.part.figure("deliveries skipped at the source, at offsets that were used twice", reused.count());
        self.part.promise("messages that a group never received", &missed);
        for ((pair, left), event) in stays.windows(2).zip(left).zip(["switchover", "failover"]) {
            let has_old = pair[0].commits.iter().any(|commit| left - commit.at > OFFSET_AGE);
            self.part.expect(has_old, || format!("no commit before the {event} is old enough to be checked"));
            let mut repeated = again(&pair[0], &pair[1]);
            self.part.figure(&format!("repeated deliveries after the {event}"), grouped(repeated.len()));
            let oldest = repeated.iter().filter_map(|again| Some(left - again.committed?)).max().unwrap_or(0);
            self.part.figure("the oldest of their commits", seconds(oldest));
            // Slaves of 5.5.0 fail to copy offsets (apache/rocketmq#10284), and a lost cluster cannot tell them again.
            if event == "failover" && self.shape.elects() && self.fixture.source.settings().version == Version::V5_5_0 {
                continue;
            }
            repeated.retain(|again| again.committed.is_some_and(|at| left - at > OFFSET_AGE));
            self.part.promise(&format!("of them committed more than {} s before", OFFSET_AGE / 1000), &repeated);
        }
        self.part
    }
}

//! Applications on many topics: messages go to random queues, and each group commits every 5 s.

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::thread::sleep;
use std::time::{Duration, Instant};

use causeway_rocketmq::wire::code::request;
use serde_json::{Value, json};

use crate::estate::{QUEUES, call, create_topics};
use crate::measure::bodies::Content;
use crate::measure::load::properties;
use crate::measure::raw::{connect, header, send};
use crate::random::Random;

/// Groups of each topic.
const GROUPS: u64 = 3;

/// Bytes of a body.
pub const BODY: usize = 1_024;

/// Time of a step, and the number of steps between two commits of a group.
const STEP: Duration = Duration::from_millis(100);
const COMMIT_STEPS: u64 = 50;

const TIMEOUT: Duration = Duration::from_secs(400);

pub struct Traffic {
    broker: TcpStream,
    /// End of each queue. Those of a topic follow each other.
    ends: Vec<u64>,
    /// Queues with messages that a group has not committed, each with the number of that group in its topic.
    uncommitted: BTreeSet<(u64, u64)>,
    /// Queues that have got messages since the last wait for offsets.
    used: BTreeSet<u64>,
    /// Only the first so many queues get messages.
    pub busy_queues: u64,
    random: Random,
}

/// The last digit of its number comes first, so that ten links can select the topics by patterns.
pub fn topic(number: u64) -> String {
    format!("orders{}-{number}", number % 10)
}

fn group(topic: u64, number: u64) -> String {
    format!("readers-{topic}-{number}")
}

fn fields(queue: u64, number: u64) -> Value {
    let (topic, group) = (topic(queue / QUEUES), group(queue / QUEUES, number));
    json!({ "topic": topic, "queueId": (queue % QUEUES).to_string(), "consumerGroup": group })
}

impl Traffic {
    /// Creates topics and groups. Each queue gets a message, which its groups have consumed.
    pub fn create(broker: &str, topics: u64) -> Self {
        create_topics(broker, (0..topics).map(topic), QUEUES);
        let groups = (0..topics * GROUPS).map(|number| json!({ "groupName": group(number / GROUPS, number % GROUPS) }));
        let (mut broker, body) = (connect(broker), json!({ "groupConfigList": Vec::from_iter(groups) }));
        call(&mut broker, request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, &json!({}), Some(body)).unwrap();
        let (ends, (uncommitted, used)) = (vec![0; (topics * QUEUES) as usize], Default::default());
        let random = Random(0x9e37_79b9_7f4a_7c15);
        let mut traffic = Self { broker, ends, uncommitted, used, busy_queues: topics * QUEUES, random };
        (0..topics * QUEUES).for_each(|queue| traffic.send(queue, Content::Noise));
        traffic.commit(|_| true);
        traffic
    }

    /// Goes on at another broker, which has copies of all messages.
    pub fn move_to(&mut self, broker: &str) {
        self.broker = connect(broker);
    }

    /// Sends `rate` messages a second. At the end all groups commit.
    pub fn run(&mut self, content: Content, rate: u64, seconds: u64) {
        let began = Instant::now();
        for step in 0..seconds * 10 {
            let messages = (step + 1) * rate / 10 - step * rate / 10;
            for _ in 0..messages {
                let queue = self.random.below(self.busy_queues);
                self.send(queue, content);
                sleep(STEP / 2 / messages as u32);
            }
            self.commit(|group| group % COMMIT_STEPS == step % COMMIT_STEPS);
            sleep((STEP * (step as u32 + 1)).saturating_sub(began.elapsed()));
        }
        self.commit(|_| true);
    }

    fn send(&mut self, queue: u64, content: Content) {
        let (mut body, end) = (Vec::new(), &mut self.ends[queue as usize]);
        content.fill(&mut body, BODY, &mut self.random);
        let (topic, id) = (topic(queue / QUEUES), queue % QUEUES);
        send(&mut self.broker, &header(request::SEND_MESSAGE_V2, &topic, id, 1, &properties(id, *end), false), &body);
        *end += 1;
        self.uncommitted.extend((0..GROUPS).map(|number| (queue, number)));
        self.used.insert(queue);
    }

    fn commit(&mut self, is_due: impl Fn(u64) -> bool) {
        for (queue, number) in
            self.uncommitted.extract_if(.., |(queue, number)| is_due(queue / QUEUES * GROUPS + number))
        {
            let mut fields = fields(queue, number);
            fields["commitOffset"] = self.ends[queue as usize].to_string().into();
            call(&mut self.broker, request::UPDATE_CONSUMER_OFFSET, &fields, None).unwrap();
        }
    }

    /// Waits until each queue of another broker has exactly as many messages.
    pub fn wait_copied(&self, broker: &str) {
        self.wait(broker, request::GET_MAX_OFFSET, self.used.iter().map(|queue| (*queue, 0)));
    }

    /// The same for the offsets of the groups.
    pub fn wait_synced(&mut self, broker: &str) {
        let used = std::mem::take(&mut self.used).into_iter();
        let pairs = used.flat_map(|queue| (0..GROUPS).map(move |number| (queue, number)));
        self.wait(broker, request::QUERY_CONSUMER_OFFSET, pairs);
    }

    fn wait(&self, broker: &str, code: i32, pairs: impl Iterator<Item = (u64, u64)>) {
        let (mut broker, began) = (connect(broker), Instant::now());
        for (queue, number) in pairs {
            let (fields, end) = (fields(queue, number), self.ends[queue as usize]);
            loop {
                let answer = call(&mut broker, code, &fields, None).unwrap_or_default();
                let found = answer["extFields"]["offset"].as_str().map_or(0, |offset| offset.parse().unwrap());
                if found == end {
                    break;
                }
                assert!(
                    found < end && began.elapsed() < TIMEOUT,
                    "request {code} finds {found} for {fields}, not {end}"
                );
                sleep(Duration::from_millis(50));
            }
        }
    }
}

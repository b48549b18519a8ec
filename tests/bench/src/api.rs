//! The API with few and with many streams: answers a second, and the time of the slowest. It needs no broker.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::scope;
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::{Value, json};

use causeway_tests::measure::page::{processor, rounded, section};
use causeway_tests::scenario::markdown::{Table, grouped};
use causeway_tests::scenario::node::{Node, NodeSettings};

/// Clients that send requests at the same time.
const CLIENTS: usize = 16;

/// Users of each client, in turn, so that the rate limit of a user does not matter.
const USERS: usize = 4;

const PLAIN: &str = "identity";

#[derive(Debug, Args)]
pub(super) struct Options {
    /// Streams of the second run; the first has 100
    #[arg(long, default_value_t = 10_000)]
    streams: usize,
    /// Seconds for each kind of request
    #[arg(long, default_value_t = 5)]
    seconds: u64,
}

/// Kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    /// One stream.
    Show,
    /// A hundred streams.
    List,
    /// Everything that the live table shows.
    Status,
    /// The same for a client that accepts gzip.
    CompressedStatus,
    /// A new stream, which is committed and written to disk.
    Create,
}

impl Request {
    const ALL: [Self; 5] = [Self::Show, Self::List, Self::Status, Self::CompressedStatus, Self::Create];

    fn name(self) -> &'static str {
        match self {
            Self::Show => "one stream: `GET /v1/streams/NAME`",
            Self::List => "100 streams: `GET /v1/streams`",
            Self::Status => "everything: `GET /v1/status`",
            Self::CompressedStatus => "the same, if the client accepts gzip",
            Self::Create => "create a stream: `POST /v1/streams`",
        }
    }
}

/// Answers of a node to requests of one kind.
#[derive(Debug, Clone, Copy)]
struct Answers {
    /// Streams at the start.
    streams: usize,
    request: Request,
    count: usize,
    per_second: f64,
    median: Duration,
    /// 99th percentile.
    slowest: Duration,
    /// Size of the largest answer.
    bytes: u64,
}

pub(super) fn run(options: &Options) -> String {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let settings = NodeSettings::default().key("schedule.discovery_interval_ms", 3_600_000);
    let mut node = Node::start(&folder.path().join("node"), &settings);
    for (name, port) in [("source", 1), ("target", 2)] {
        let rocketmq = json!({ "name_servers": [format!("127.0.0.1:{port}")] });
        node.post("/v1/instances", &json!({ "name": name, "region": name, "rocketmq": rocketmq }));
    }
    let tokens = create_users(&node);
    // Streams that `fill` made, and those that were created while requests were measured.
    let (mut measured, mut named, mut others) = (Vec::new(), 0, 0);
    for streams in [100, options.streams] {
        eprintln!("creating streams up to {streams}");
        let wanted = streams.saturating_sub(others).max(named);
        fill(&node, &tokens, named, wanted);
        named = wanted;
        for request in Request::ALL {
            let time = Duration::from_secs(options.seconds);
            let answers = measure(&node, &tokens, request, [named + others, named], time);
            let (rate, slowest) = (answers.per_second, answers.slowest);
            eprintln!("{streams} streams, {request:?}: {rate:.0} a second, 99 % within {slowest:?}");
            others += if request == Request::Create { answers.count } else { 0 };
            measured.push(answers);
        }
    }
    node.stop();
    page(&measured)
}

/// Creates all users and returns their tokens.
fn create_users(node: &Node) -> Vec<String> {
    let token = |number: usize| {
        let name = format!("client-{number}");
        node.post("/v1/users", &json!({ "name": name, "role": "operator" }));
        node.post(&format!("/v1/users/{name}:token"), &Value::Null)["token"].as_str().expect("a token").to_owned()
    };
    (0..CLIENTS * USERS).map(token).collect()
}

/// Creates the streams with the numbers `first..count`.
fn fill(node: &Node, tokens: &[String], first: usize, count: usize) {
    scope(|scope| {
        for (client, tokens) in tokens.chunks(USERS).enumerate() {
            scope.spawn(move || {
                let agent = agent();
                let own = (first..count).filter(|number| number % CLIENTS == client);
                for number in own {
                    create(&agent, node, &tokens[number % USERS], &format!("stream-{number}"));
                }
            });
        }
    });
}

/// Sends requests from all clients for a while. There are `streams` streams, of which [`fill`] made the first `named`.
fn measure(node: &Node, tokens: &[String], request: Request, [streams, named]: [usize; 2], time: Duration) -> Answers {
    let (began, largest) = (Instant::now(), AtomicU64::new(0));
    let client = |client: usize, tokens: &[String]| {
        let (agent, mut times) = (agent(), Vec::new());
        while began.elapsed() < time {
            let sent = Instant::now();
            let number = times.len();
            let token = &tokens[number % USERS];
            let bytes = match request {
                Request::Show => get(&agent, node, token, &format!("/v1/streams/stream-{}", number % named), PLAIN),
                Request::List => get(&agent, node, token, "/v1/streams", PLAIN),
                Request::Status => get(&agent, node, token, "/v1/status", PLAIN),
                Request::CompressedStatus => get(&agent, node, token, "/v1/status", "gzip"),
                Request::Create => create(&agent, node, token, &format!("new-{streams}-{client}-{number}")),
            };
            times.push(sent.elapsed());
            largest.fetch_max(bytes, Ordering::Relaxed);
        }
        times
    };
    let mut times: Vec<Duration> = scope(|scope| {
        let client = &client;
        let clients =
            tokens.chunks(USERS).enumerate().map(|(number, tokens)| scope.spawn(move || client(number, tokens)));
        let clients: Vec<_> = clients.collect();
        clients.into_iter().flat_map(|client| client.join().expect("a client ends")).collect()
    });
    let seconds = began.elapsed().as_secs_f64();
    times.sort_unstable();
    let at = |percentile: usize| times[(times.len() - 1) * percentile / 100];
    let per_second = times.len() as f64 / seconds;
    Answers {
        streams,
        request,
        count: times.len(),
        per_second,
        median: at(50),
        slowest: at(99),
        bytes: largest.into_inner(),
    }
}

fn agent() -> ureq::Agent {
    ureq::Agent::config_builder().timeout_global(Some(Duration::from_secs(60))).build().new_agent()
}

/// Returns the size of the answer.
fn get(agent: &ureq::Agent, node: &Node, token: &str, path: &str, encoding: &str) -> u64 {
    let request =
        agent.get(format!("http://{}{path}", node.address())).header("Authorization", format!("Bearer {token}"));
    request
        .header("Accept-Encoding", encoding)
        .call()
        .and_then(|answer| Ok(std::io::copy(&mut answer.into_body().into_reader(), &mut std::io::sink())?))
        .unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Returns the size of the answer.
fn create(agent: &ureq::Agent, node: &Node, token: &str, name: &str) -> u64 {
    let end = |instance: &str| json!({ "instance": instance, "topic": name });
    let body = json!({ "name": name, "source": end("source"), "target": end("target") });
    let request = agent.post(format!("http://{}/v1/streams", node.address()));
    let answer = request.header("Authorization", format!("Bearer {token}")).send_json(&body);
    let body = answer.and_then(|mut answer| answer.body_mut().read_to_vec());
    body.unwrap_or_else(|error| panic!("{name}: {error}")).len() as u64
}

fn page(measured: &[Answers]) -> String {
    let out = section(
        "API",
        &format!(
            "{CLIENTS} clients ask one node at the same time ({}). The streams' instances do not answer, so the node also keeps \
             searching for them.",
            processor()
        ),
    );
    let mut table =
        Table::new(&["request", "streams", "requests/s", "median", "99th percentile", "bytes of an answer"]);
    let milliseconds = |time: Duration| format!("{} ms", rounded(time.as_secs_f64() * 1_000.0));
    for answers in measured {
        table.row(&[
            answers.request.name().to_owned(),
            grouped(answers.streams as u64),
            rounded(answers.per_second),
            milliseconds(answers.median),
            milliseconds(answers.slowest),
            rounded(answers.bytes as f64),
        ]);
    }
    out + table.text()
}

//! Clients of the API must not disturb copying.
//!
//! Messages arrive at a steady rate. Meanwhile the node has no clients, a thousand normal ones, a thousand that send a
//! request byte by byte, and a thousand that never read a response. The broker's numbers show how many messages were
//! copied.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{Builder, Scope, scope, sleep};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::brokers::Version;
use crate::fixture::Fixture;
use crate::measure::bodies::Content;
use crate::measure::load::{Bodies, pace};
use crate::scenario::markdown::{Table, grouped, heading};

/// Topic with the steady messages.
const TOPIC: &str = "steady";
const QUEUES: u32 = 4;

/// Bytes of a body.
const BODY: usize = 1024;

/// Stack of a client's thread, because there are many.
const STACK: usize = 256 * 1024;

/// Lowest accepted rate with clients, as a part of the rate without.
const LEAST: f64 = 0.9;

/// Highest accepted lag of the target, in seconds of messages.
const MOST_BEHIND: f64 = 3.0;

/// Timeout of a well-behaved client.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Users of the guests. A single one would hit its rate limit.
const USERS: usize = 10;

#[derive(Debug, Clone, Copy)]
pub struct CrowdPlan {
    pub clients: usize,
    pub rate: u64,
    /// Duration of each part.
    pub time: Duration,
}

/// Clients that disturb the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Guests {
    None,
    /// Each requests the status every second.
    Crowd,
    /// Each sends one byte of a request every second.
    Slow,
    /// Each sends requests again and again, and never reads a response.
    NeverReads,
}

impl Guests {
    const ALL: [Self; 5] = [Self::None, Self::Crowd, Self::Slow, Self::NeverReads, Self::None];

    fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Crowd => "each requests the whole status once a second",
            Self::Slow => "each sends one byte of a request a second",
            Self::NeverReads => "each sends requests and never reads",
        }
    }
}

/// Result with one kind of guests.
#[derive(Debug, Clone, Copy)]
struct Part {
    guests: Guests,
    /// Copies a second.
    copied: f64,
    /// Highest lag of the target, in seconds of messages.
    behind: f64,
    /// Responses that the guests read, and connections that the node closed.
    answers: u64,
    closed: u64,
    /// Requests of one well-behaved client, and responses in time.
    asked: u64,
    answered: u64,
}

#[derive(Debug)]
pub struct CrowdReport {
    plan: CrowdPlan,
    parts: Vec<Part>,
}

#[derive(Default)]
struct Counts {
    is_over: AtomicBool,
    answers: AtomicU64,
    closed: AtomicU64,
}

impl Counts {
    fn goes_on(&self) -> bool {
        !self.is_over.load(Ordering::Relaxed)
    }
}

pub fn run(plan: CrowdPlan, progress: &mut dyn FnMut(&str)) -> CrowdReport {
    let fixture = Fixture::new(Version::V5_5_0, Version::V5_5_0);
    fixture.source.admin().create_topic(TOPIC, QUEUES);
    let end = |instance: &str| json!({ "instance": instance, "topic": TOPIC });
    let source = json!({ "instance": "source", "topic": TOPIC, "start": "earliest" });
    fixture.node.post("/v1/streams", &json!({ "name": TOPIC, "source": source, "target": end("target") }));
    let tokens: Vec<String> = (0..USERS).map(|number| token(&fixture, &format!("guest-{number}"))).collect();
    let broker = fixture.source.brokers[0].address();
    let seconds = plan.time.as_secs() * (Guests::ALL.len() as u64 + 2);
    let parts = scope(|scope| {
        for queue in 0..u64::from(QUEUES) {
            let (bodies, rate) = (Bodies::new(Content::Noise, BODY, queue + 1), plan.rate / u64::from(QUEUES));
            let broker = &broker;
            scope.spawn(move || pace(broker, TOPIC, queue, rate * seconds, bodies, rate));
        }
        sleep(plan.time / 4);
        let parts = Guests::ALL.map(|guests| {
            progress(&format!("guests: {}", guests.name()));
            let part = part(&fixture, plan, guests, &tokens);
            progress(&format!("{:.0} messages a second, {:.2} s behind at most", part.copied, part.behind));
            part
        });
        progress("the last messages are sent");
        parts.to_vec()
    });
    CrowdReport { plan, parts }
}

/// Creates a viewer and returns its token.
fn token(fixture: &Fixture, user: &str) -> String {
    fixture.node.post("/v1/users", &json!({ "name": user, "role": "viewer" }));
    let made = fixture.node.post(&format!("/v1/users/{user}:token"), &serde_json::Value::Null);
    made["token"].as_str().expect("a token").to_owned()
}

fn part(fixture: &Fixture, plan: CrowdPlan, guests: Guests, tokens: &[String]) -> Part {
    let counts = Counts::default();
    let (address, token) = (fixture.node.address(), fixture.node.token());
    scope(|scope| {
        if guests != Guests::None {
            tokens.iter().cycle().take(plan.clients).for_each(|token| visit(scope, guests, address, token, &counts));
        }
        let (began, first) = (Instant::now(), copies(fixture));
        let good = scope.spawn(move || {
            let (mut asked, mut answered) = (0, 0);
            while began.elapsed() < plan.time {
                asked += 1;
                answered += u64::from(ask(address, token, "/v1/version").is_some());
                sleep(Duration::from_millis(500));
            }
            (asked, answered)
        });
        let mut behind = 0;
        while began.elapsed() < plan.time {
            behind = behind.max(fixture.source.admin().messages(TOPIC, QUEUES) - copies(fixture));
            sleep(Duration::from_millis(250));
        }
        let copied = (copies(fixture) - first) as f64 / began.elapsed().as_secs_f64();
        counts.is_over.store(true, Ordering::Relaxed);
        let (asked, answered) = good.join().expect("the good client ends");
        let [answers, closed] = [&counts.answers, &counts.closed].map(|count| count.load(Ordering::Relaxed));
        Part { guests, copied, behind: behind as f64 / plan.rate as f64, answers, closed, asked, answered }
    })
}

fn copies(fixture: &Fixture) -> i64 {
    fixture.target.admin().messages(TOPIC, QUEUES)
}

fn visit<'s>(scope: &'s Scope<'s, '_>, guests: Guests, address: &'s str, token: &'s str, counts: &'s Counts) {
    let guest = move || {
        while counts.goes_on() {
            match guests {
                Guests::None => return,
                Guests::Crowd => {
                    if ask(address, token, "/v1/status").is_some() {
                        counts.answers.fetch_add(1, Ordering::Relaxed);
                    }
                    sleep(Duration::from_secs(1));
                }
                Guests::Slow => {
                    let letters = request("/v1/status", token);
                    send_until_closed(address, letters.as_bytes().chunks(1), Duration::from_secs(1), counts);
                }
                Guests::NeverReads => {
                    let request = request("/openapi.json", token);
                    send_until_closed(
                        address,
                        std::iter::repeat(request.as_bytes()),
                        Duration::from_millis(100),
                        counts,
                    );
                }
            }
        }
    };
    Builder::new().stack_size(STACK).spawn_scoped(scope, guest).expect("a thread for each client");
}

fn request(path: &str, token: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n\r\n")
}

/// Sends pieces with a pause after each, until the node closes the connection. Reads nothing.
fn send_until_closed<'p>(address: &str, pieces: impl Iterator<Item = &'p [u8]>, pause: Duration, counts: &Counts) {
    let Ok(mut stream) = TcpStream::connect(address) else { return sleep(pause) };
    stream.set_nonblocking(true).expect("a socket does not block");
    for piece in pieces {
        if !counts.goes_on() {
            return;
        }
        match stream.write(piece) {
            // Bytes that the node does not read stay in the socket.
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(_) => {
                counts.closed.fetch_add(1, Ordering::Relaxed);
                return;
            }
        }
        sleep(pause);
    }
}

/// Response for a well-behaved client; none after the timeout.
fn ask(address: &str, token: &str, path: &str) -> Option<String> {
    let target = address.parse().expect("an address");
    let mut stream = TcpStream::connect_timeout(&target, RESPONSE_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT)).ok()?;
    let request = request(path, token).replace("\r\n\r\n", "\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    answer.starts_with("HTTP/1.1 200").then_some(answer)
}

impl CrowdReport {
    /// Copies a second without guests.
    fn alone(&self) -> f64 {
        self.parts.first().map_or(0.0, |part| part.copied)
    }

    #[must_use]
    pub fn failures(&self) -> Vec<String> {
        let mut failures = Vec::new();
        for Part { guests, copied, behind, answered, .. } in &self.parts {
            let (clients, name) = (self.plan.clients, guests.name());
            if *copied < self.alone() * LEAST {
                failures.push(format!("only {copied:.0} messages a second arrived; {clients} clients: {name}"));
            }
            if *behind > MOST_BEHIND {
                failures.push(format!("the target was {behind:.1} s behind; {clients} clients: {name}"));
            }
            // Guests that only hold connections keep other clients of the API out; that is accepted.
            if *answered == 0 && matches!(guests, Guests::None | Guests::Crowd) {
                failures.push(format!("a well-behaved client was never answered; {clients} clients: {name}"));
            }
        }
        failures
    }

    #[must_use]
    pub fn markdown(&self, command: &str) -> String {
        let CrowdPlan { clients, rate, time } = self.plan;
        let mut table = Table::new(&[
            "clients",
            "messages copied a second",
            "against alone",
            "longest lag, s",
            "responses read",
            "connections closed by the node",
            "one well-behaved client was answered",
        ]);
        for part in &self.parts {
            table.row(&[
                part.guests.name().to_owned(),
                format!("{:.0}", part.copied),
                format!("{:.2} x", part.copied / self.alone()),
                format!("{:.2}", part.behind),
                grouped(part.answers),
                grouped(part.closed),
                format!("{} of {} times", part.answered, part.asked),
            ]);
        }
        format!(
            "{}{} messages of {BODY} bytes arrive each second. For {} s each, {} clients on the same machine disturb the node, \
             which accepts 512 connections at a time.\n\n{}",
            heading("A crowd of clients", command, self.failures().is_empty()),
            grouped(rate),
            time.as_secs(),
            grouped(clients as u64),
            table.text()
        )
    }
}

//! Proves that applications could work at an instance of a link, by asking what they would ask.
//!
//! Would a producer get a queue from every name server? Would every master store its message? Would a consumer get it?
//! Readiness, plans and the steps of a switchover all use this proof, and each makes it afresh.

pub(crate) mod brokers;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::ClientPool;
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use crate::links::hazards::Hazards;
use crate::links::routes::{Routes, Tables, read_table};
use crate::links::scope::topics_at;
use crate::links::{CONCURRENCY, client_with_masters};

/// Timeout of the whole proof.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Time in which a busy broker with a thousand topics changes one. It saves and registers them all, once per change.
const TOPIC_CHANGE: Duration = Duration::from_millis(30);

/// The same in a batch.
const BATCHED_CHANGE: Duration = Duration::from_millis(2);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proof {
    /// Number of topics of the link.
    pub topics: usize,
    /// Number of name servers whose routes were read.
    pub name_servers: usize,
    /// Number of masters that stored a message and returned it.
    pub probed: usize,
    /// Brokers that do not answer, with the reason. Nothing below includes them.
    pub away: BTreeMap<String, String>,
    /// Topics that producers can write to.
    pub open: BTreeSet<String>,
    /// Topics whose queues do not match those of the other instance one by one, so that keys change their queues.
    pub resharded: BTreeSet<String>,
    /// Reasons why producers or consumers would fail.
    pub problems: Vec<String>,
    /// Topics that a broker lacks. They are one of the problems.
    pub missing: Vec<String>,
    /// True if a topic has too few queues, which is another one.
    pub lacks_queues: bool,
    /// True if a broker can delay messages only by levels.
    pub lacks_timers: bool,
    /// Risks, and parts of the proof that could not be made.
    pub warnings: Vec<String>,
    pub hazards: Hazards,
    /// Estimated time to open all topics.
    pub opens_within: Duration,
}

impl Proof {
    /// Everything that stands against a planned move.
    #[must_use]
    pub fn obstacles(&self) -> Vec<String> {
        let away = self.away.iter().map(|(broker, why)| format!("broker {broker} is away ({why})"));
        away.chain(self.problems.iter().cloned()).collect()
    }
}

/// Examines an instance. Stores one small message at each of its masters, in a topic of Causeway's own.
///
/// # Errors
/// [`RequestError`] if no broker answers.
pub async fn prove(instances: &Arc<ClientPool>, view: &State, link: &Link, at: &Name) -> Result<Proof, RequestError> {
    let late = || {
        let why = format!("the brokers of {at} did not answer within {} s", TIMEOUT.as_secs());
        Err(RequestError { code: ErrorCode::TimedOut, why })
    };
    timeout(TIMEOUT, examine(instances, view, link, at)).await.unwrap_or_else(|_| late())
}

async fn examine(instances: &Arc<ClientPool>, view: &State, link: &Link, at: &Name) -> Result<Proof, RequestError> {
    let (client, masters) = client_with_masters(instances, at).await?;
    let topics = Vec::from_iter(topics_at(view, link, at));
    let began = Instant::now();
    let answers = join_all(masters.iter().map(|master| read_table(&client, master, &topics)));
    let (answers, routes) = tokio::join!(answers, Routes::read(&client, &topics));
    let read = began.elapsed();
    let (mut proof, mut tables) = (Proof { topics: topics.len(), ..Proof::default() }, Tables::new());
    for (master, answer) in masters.into_iter().zip(answers) {
        match answer {
            Ok(table) => _ = tables.insert(master, table),
            Err(why) => _ = proof.away.insert(master.to_string(), why),
        }
    }
    if let Some(why) = proof.away.values().next().filter(|_| tables.is_empty()) {
        return Err(RequestError::new(ErrorCode::Unreachable, format!("instance {at}: {why}")));
    }
    for broker in view.brokers_of_link(link, at).into_iter().filter(|broker| !tables.contains_key(*broker)) {
        proof.away.entry(broker.to_owned()).or_insert_with(|| "it has no master".to_owned());
    }
    let drained = brokers::close_drained(&client, &mut tables).await;
    proof
        .resharded
        .extend(drained.iter().filter_map(|broker| tables.get(broker)).flat_map(|table| table.keys().cloned()));
    let subject = brokers::Subject { instances, client: &client, view, link, at, drained: &drained };
    let ((round_trip, takes_batches), hazards) =
        tokio::join!(biased; subject.examine(&tables, &mut proof), Hazards::read(&client, &tables, &routes));
    proof.hazards = hazards;
    topics::check_queues(view, link, at, &tables, &mut proof);
    topics::check_routes(&routes, &tables, &mut proof);
    // Topics are read before and after the change, which takes two requests for each.
    let rounds = u32::try_from(topics.len().div_ceil(CONCURRENCY).saturating_mul(2)).unwrap_or(u32::MAX);
    let change = if takes_batches { BATCHED_CHANGE } else { TOPIC_CHANGE };
    let changes = change.saturating_mul(u32::try_from(topics.len()).unwrap_or(u32::MAX));
    proof.opens_within =
        read.saturating_mul(2).saturating_add(round_trip.saturating_mul(rounds)).saturating_add(changes);
    Ok(proof)
}

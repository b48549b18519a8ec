//! Counts requests and bytes for each server of an instance, and limits the rate of administrative requests.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::error::Error;
use crate::quota::Quota;
use crate::wire::code::request;

/// Time for which an unused budget is saved, so that a single operation need not wait.
const SAVED: Duration = Duration::from_secs(30);

/// Beyond this number of addresses, counting starts anew. Brokers in containers keep getting other ones.
const MAXIMUM_SERVERS: usize = 4_096;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestKind {
    Pull,
    Send,
    /// Offsets of groups, and the ends of a queue that its own partition or a switchover asks for.
    Offset,
    /// Any request to a name server.
    Route,
    /// All others. Only these wait for the budget.
    Admin,
}

impl RequestKind {
    /// `is_urgent` is true for the clients of these two.
    pub(crate) fn of(code: i32, is_urgent: bool) -> Self {
        match code {
            request::PULL_MESSAGE => Self::Pull,
            request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE => Self::Send,
            request::QUERY_CONSUMER_OFFSET | request::UPDATE_CONSUMER_OFFSET | request::GET_ALL_CONSUMER_OFFSET => {
                Self::Offset
            }
            // It checks the answer to a request that has had its turn.
            request::GET_EARLIEST_MSG_STORETIME => Self::Offset,
            request::GET_MIN_OFFSET | request::GET_MAX_OFFSET | request::SEARCH_OFFSET_BY_TIMESTAMP if is_urgent => {
                Self::Offset
            }
            request::GET_ROUTEINFO_BY_TOPIC
            | request::GET_BROKER_CLUSTER_INFO
            | request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER
            | request::GET_TOPICS_BY_CLUSTER
            | request::DELETE_TOPIC_IN_NAMESRV => Self::Route,
            _ => Self::Admin,
        }
    }

    /// Value of the label in metrics.
    pub fn word(self) -> &'static str {
        match self {
            Self::Pull => "pull",
            Self::Send => "send",
            Self::Offset => "offset",
            Self::Route => "route",
            Self::Admin => "admin",
        }
    }
}

/// Requests to one server so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Requests {
    pub counts: BTreeMap<RequestKind, u64>,
    /// Bytes of the requests that were answered, and of their responses.
    pub bytes: BTreeMap<RequestKind, [u64; 2]>,
    /// Sum of the waits for the budget.
    pub waited: Duration,
}

/// Shared by all clients of an instance. The default has no limit.
#[derive(Debug, Default)]
pub struct Budget {
    /// Time that one administrative request uses up.
    cost: Duration,
    servers: Mutex<BTreeMap<String, Server>>,
    pub(crate) quota: Quota,
}

#[derive(Debug, Default)]
struct Server {
    requests: Requests,
    /// Time at which the budget is whole again.
    whole_at: Option<Instant>,
}

impl Budget {
    pub fn per_second(requests: u32) -> Self {
        Self { cost: Duration::from_secs(1).checked_div(requests).unwrap_or_default(), ..Self::default() }
    }

    /// Requests by address.
    pub fn requests(&self) -> Vec<(String, Requests)> {
        let servers = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        servers.iter().map(|(address, server)| (address.clone(), server.requests.clone())).collect()
    }

    pub(crate) fn count(&self, address: &str, kind: RequestKind, requests: usize) {
        self.with(address, |server| {
            let count = server.requests.counts.entry(kind).or_default();
            *count = count.saturating_add(u64::try_from(requests).unwrap_or(0));
        });
    }

    pub(crate) fn count_bytes(&self, address: &str, kind: RequestKind, more: [usize; 2]) {
        self.with(address, |server| {
            for (bytes, more) in server.requests.bytes.entry(kind).or_default().iter_mut().zip(more) {
                *bytes = bytes.saturating_add(u64::try_from(more).unwrap_or(0));
            }
        });
    }

    /// Waits for the turn of an administrative request. Fails at once if that would take longer than `limit`.
    pub(crate) async fn wait(&self, address: &str, limit: Duration) -> Result<(), Error> {
        let now = Instant::now();
        let wait = self.with(address, |server| {
            let whole_at = server.whole_at.map_or(now, |at| at.max(now)) + self.cost;
            let wait = Some(whole_at.saturating_duration_since(now + SAVED)).filter(|wait| *wait <= limit)?;
            (server.whole_at, server.requests.waited) = (Some(whole_at), server.requests.waited.saturating_add(wait));
            Some(wait)
        });
        let wait = wait.ok_or_else(|| Error::Overloaded { address: address.to_owned() })?;
        if !wait.is_zero() {
            sleep(wait).await;
        }
        Ok(())
    }

    fn with<T>(&self, address: &str, change: impl FnOnce(&mut Server) -> T) -> T {
        let mut servers = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(server) = servers.get_mut(address) {
            return change(server);
        }
        if servers.len() >= MAXIMUM_SERVERS {
            servers.clear();
        }
        change(servers.entry(address.to_owned()).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_broker_gets_what_was_saved_at_once_and_the_rest_at_the_rate() {
        let (budget, began) = (Budget::per_second(10), Instant::now());
        for (address, requests, seconds) in [("a", 300, 0), ("b", 300, 0), ("a", 50, 5)] {
            for _ in 0..requests {
                budget.wait(address, SAVED).await.unwrap();
            }
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
        assert!(matches!(budget.wait("a", Duration::ZERO).await, Err(Error::Overloaded { .. })));
        assert_eq!(budget.requests()[0].1.waited, Duration::from_secs(5));
    }
}

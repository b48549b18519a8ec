//! Lists the connected clients for the node's status report.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use causeway_core::name::Name;
use causeway_runtime::status::node::{Follower, Followers};
use tokio::time::Instant;

use crate::client::Client;

/// Size at which a report is cut off. Every node fetches it once a second.
const MAXIMUM_BYTES: usize = 256 * 1024;

/// Upper bound for the size of a reported client without its groups.
const CLIENT_BYTES: usize = 128;

/// Clients ask for their routes every 30 seconds.
const IDLE_AFTER: Duration = Duration::from_secs(40);

/// One entry for each connection that has asked for a route, with the time at which it last got one.
#[derive(Debug, Default)]
pub(crate) struct Roster(RefCell<BTreeMap<SocketAddr, (Follower, Option<Instant>)>>);

impl Roster {
    pub(crate) fn put(&self, client: &Client) {
        self.0.borrow_mut().insert(client.address, (client.follower(), client.routed_at));
    }

    pub(crate) fn remove(&self, address: SocketAddr) {
        self.0.borrow_mut().remove(&address);
    }

    pub(crate) fn report(&self, instance: &Name) -> Followers {
        let connected = self.0.borrow();
        let mut bytes = 0;
        let fitting = connected.values().take_while(|(client, _)| {
            bytes += CLIENT_BYTES + client.groups.iter().map(|group| group.len() + 3).sum::<usize>();
            bytes <= MAXIMUM_BYTES
        });
        let clients = Vec::from_iter(fitting.map(|(client, routed_at)| Follower {
            is_idle: routed_at.is_none_or(|at| at.elapsed() > IDLE_AFTER),
            ..client.clone()
        }));
        Followers { instance: instance.clone(), has_more: clients.len() < connected.len(), clients }
    }
}

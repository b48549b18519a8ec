//! Lists the connected clients for the node's status report.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;

use causeway_core::name::Name;
use causeway_runtime::status::node::{Follower, Followers};

/// Size at which a report is cut off. Every node fetches it once a second.
const MAXIMUM_BYTES: usize = 256 * 1024;

/// Upper bound for the size of a reported client without its groups.
const CLIENT_BYTES: usize = 128;

/// One entry for each connection that has asked for a route.
#[derive(Debug, Default)]
pub(crate) struct Roster(RefCell<BTreeMap<SocketAddr, Follower>>);

impl Roster {
    pub(crate) fn put(&self, address: SocketAddr, follower: Follower) {
        self.0.borrow_mut().insert(address, follower);
    }

    pub(crate) fn remove(&self, address: SocketAddr) {
        self.0.borrow_mut().remove(&address);
    }

    pub(crate) fn report(&self, instance: &Name) -> Followers {
        let connected = self.0.borrow();
        let mut bytes = 0;
        let fitting = connected.values().take_while(|client| {
            bytes += CLIENT_BYTES + client.groups.iter().map(|group| group.len() + 3).sum::<usize>();
            bytes <= MAXIMUM_BYTES
        });
        let clients: Vec<Follower> = fitting.cloned().collect();
        Followers { instance: instance.clone(), has_more: clients.len() < connected.len(), clients }
    }
}

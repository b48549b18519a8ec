//! Tables that a server returns only as a whole: its topics, groups, offsets and settings. Does no I/O.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::error::Error;
use crate::shared_request::{Gathered, SharedRequest};
use crate::wire::frame::Frame;

/// Beyond this number, all are forgotten. Brokers in containers keep getting other addresses.
const MAXIMUM_TABLES: usize = 1_024;

/// A table of one server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Table {
    pub address: String,
    /// The broker that has to answer there, if that is known.
    pub broker: Option<String>,
    /// Code of the request.
    pub code: i32,
    /// Set for the topics of one cluster.
    pub cluster: Option<String>,
}

/// An encoded response, and the number by which the node that has read it knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableVersion {
    pub number: u64,
    pub bytes: Bytes,
}

/// Other nodes in the region of an instance.
pub trait Nearby: fmt::Debug + Send + Sync {
    /// True if this node is in another region.
    fn is_far(&self) -> bool;

    /// Has one of them call [`Client::read_table`](crate::Client::read_table) now. Only the difference to `known` is
    /// transferred. `None` if there is no such node, or after any failure.
    fn read<'a>(&'a self, table: &'a Table, known: Option<TableVersion>) -> BoxFuture<'a, Option<TableVersion>>;
}

/// Shared by the clients of an instance on one node.
pub struct Tables {
    pub(crate) nearby: Box<dyn Nearby>,
    /// Small requests that each link repeats, by address, code and fields.
    pub(crate) repeated: Gathered<(String, i32, String), Result<Frame, Error>>,
    readings: Mutex<BTreeMap<Table, Arc<Reading>>>,
}

#[derive(Default)]
pub(crate) struct Reading {
    pub(crate) request: SharedRequest<Result<Frame, Error>>,
    last: Mutex<Last>,
}

#[derive(Default)]
pub(crate) struct Last {
    /// The last answer of a node nearby.
    pub(crate) version: Option<TableVersion>,
    /// Time at which such a node last failed to answer.
    pub(crate) failed_at: Option<Instant>,
    /// True if the table is large, and has last come as a whole from another region.
    pub(crate) is_costly: bool,
}

impl Tables {
    pub fn new(nearby: Box<dyn Nearby>) -> Self {
        Self { nearby, repeated: Gathered::default(), readings: Mutex::default() }
    }

    pub(crate) fn reading(&self, table: &Table) -> Arc<Reading> {
        let mut readings = self.lock();
        if readings.len() >= MAXIMUM_TABLES {
            readings.clear();
        }
        Arc::clone(readings.entry(table.clone()).or_default())
    }

    pub(crate) fn is_costly(&self, address: &str, code: i32) -> bool {
        let is_meant = |table: &Table| table.address == address && table.code == code;
        self.lock().iter().any(|(table, reading)| is_meant(table) && reading.last().is_costly)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Table, Arc<Reading>>> {
        self.readings.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reading {
    pub(crate) fn last(&self) -> MutexGuard<'_, Last> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Tables {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Tables").field("nearby", &self.nearby).finish_non_exhaustive()
    }
}

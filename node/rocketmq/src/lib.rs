//! RocketMQ remoting client. The only crate that knows this wire protocol.
//!
//! [`wire`] is pure: bytes in, values out. The rest does the I/O. [`Client`] finds brokers through name servers, reads
//! queues, writes to them, and reports for each write whether it was stored, not stored, or unknown. Gap checks,
//! retries, back-off and offsets belong to the callers.
//! ```text
//!   Client -> directory (routes) -> sessions (one connection per address and purpose) -> socket
//!      \-> client/* (one file per family of requests)  \-> outcome (result of a send)
//! ```
//! [`address`] reads the addresses that people type. [`dial`] opens connections for other protocols over the same
//! networks and TLS settings. [`stub`] is an in-memory broker and name server for tests and client benchmarks. This
//! crate must not depend on Causeway concepts: no stream, no checkpoint, no provenance.

pub mod address;
mod budget;
mod client;
mod connected;
mod credentials;
pub mod dial;
mod directory;
pub mod error;
mod hosted;
mod inventory;
mod known_brokers;
mod management;
pub mod network;
pub mod outcome;
mod pending;
mod quota;
mod release;
pub mod route;
mod session;
mod sessions;
pub mod settings;
mod shared_request;
mod socket;
pub mod stub;
mod tables;
pub mod tls;
pub mod wire;

pub use budget::{Budget, RequestKind, Requests};
pub use client::Client;
pub use client::access::{AccessEntry, AccessPolicy, BrokerUser, Password};
pub use client::accounts::{Account, Accounts, ListedAccounts};
pub use client::broker::{BrokerLimits, BrokerRuntime, BrokerSettings, TIMERS};
pub use client::clock::ClockDifference;
pub use client::cold_reads::ColdReadLimit;
pub use client::connected::{Connected, ConnectedGroup, INNER_PRODUCER};
pub use client::dispatch::Dispatched;
pub use client::following::{Recall, Recalls};
pub use client::group::{CommittedOffset, ConsumedQueue, GroupUse};
pub use client::held_back::HeldBack;
pub use client::kind::ServerKind;
pub use client::offset_table::{OffsetChanges, OffsetTable};
pub use client::probe::{PROBE_TOPIC, Probe};
pub use client::pull::{Pull, PullRequest, Subscription};
pub use client::rights::{Action, MissingRight, Resource, Right};
pub use client::send::{Content, Delay, OutgoingBatch, Permit};
pub use client::survey::QueueExtent;
pub use client::topic::{BrokerTopic, MESSAGE_TYPE, TopicSettings, TopicTable};
pub use client::transactions::OpenTransactions;
pub use client::undelivered::Undelivered;
pub use credentials::LiveCredentials;
pub use error::{Class, Error};
pub use hosted::Hosted;
pub use inventory::SharedInventory;
pub use known_brokers::{KnownBrokers, StoredMessage};
pub use management::{Answer, Delivery, Management};
pub use network::{AllowRule, Limiter, Limits, Login, Network, NetworkPath, Proxy, ProxyProtocol, Tally};
pub use outcome::{Durability, Refusal, SendOutcome};
pub use release::{Capability, Release};
pub use route::{BrokerInfo, BrokerRoute, Permission, Queue, Route};
pub use settings::{ClientSettings, SlaveReads};
pub use tables::{Nearby, Table, TableVersion, Tables};
pub use tls::{ClientCertificate, TlsSettings, Trust};
pub use wire::properties::UNIQUE_KEY;
pub use wire::pull_reason::PullReason;
pub use wire::sign::Credentials;

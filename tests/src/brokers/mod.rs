//! Real Apache name servers and brokers on loopback.
//!
//! Reading order: [`settings`] (what a test can ask for), [`cluster`], [`broker`], [`proxy`], [`admin`] and `users`
//! (changes to a cluster), `shape`, then the machinery: `fetch`, `server_files`, `class_archive`, `remoting`, [`tls`].
//! The properties and files of the releases were checked by running them.

pub mod admin;
pub mod broker;
mod class_archive;
pub mod cluster;
pub mod end_reader;
mod fetch;
pub mod group_offsets;
mod name_server;
pub mod popper;
pub mod proxy;
mod remoting;
mod retention;
mod server_files;
pub mod settings;
mod shape;
mod timer_slack;
pub mod tls;
mod users;
mod version;

pub use broker::Broker;
pub use cluster::Cluster;
pub use fetch::{broker_jars, cache, client_jars, fetch, grpc_client_jars, kafka_jars, once, sdk_jars};
pub use proxy::Proxy;
pub use settings::{Access, Acl, ClusterSettings, Credentials, IpVersion, MASTERS, Slaves};
pub use shape::Shape;
pub use version::{AclGeneration, Version};

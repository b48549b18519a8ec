//! Metrics of the node, and the rates of the last hour.
//!
//! Modules: [`names`] (defines every metric), [`scrape`] (reads all metrics on request), [`members`] (metrics of the
//! node as a cluster member), [`changes`] (counts changes of owners and members), [`series`] (interface for output
//! formats), [`exposition`] (Prometheus text format), [`collector`] (OpenTelemetry), [`rates`] and [`totals`] (data of
//! tables and charts), [`process`] (memory and CPU time).
//!
//! Metrics never contain the content of a message or a secret.

pub mod changes;
pub mod collector;
pub mod cross_region;
pub mod exposition;
mod incidents;
pub mod members;
pub mod names;
pub mod process;
pub mod rates;
pub mod scrape;
pub mod series;
pub mod settings;
pub mod totals;

pub use crate::telemetry::members::Membership;
pub use crate::telemetry::rates::RateHistory;
pub use crate::telemetry::scrape::{ScrapeOptions, Sources, collect};
pub use crate::telemetry::series::Series;

//! Streams between real brokers: rules, options, networks, credentials, backlogs and verification.

mod brokers;
mod credentials;
mod history;
mod lag;
mod mapping;
mod networks;
mod rights;
mod rules;
mod sql92;
mod topology;
mod types;
mod verification;

//! Benchmarks. `causeway-bench NAME` measures one thing and writes its part of `docs/benchmarks.md`.
//!
//! One module for each name: [`node`], [`regions`], [`partitions`], [`takeover`], [`rules`], [`connections`],
//! [`estate`], [`assessment`], [`traces`], [`api`], [`console`], [`buses`], [`pipelines`], [`versions`].
//!
//! They share [`command`] (arguments), [`arena`] (copies a topic and measures the cost), [`floor`] (the least work that
//! copies a topic), [`latency`], and [`causeway_tests::measure`].

mod api;
mod arena;
mod assessment;
mod buses;
mod command;
mod connections;
mod console;
mod estate;
mod floor;
mod latency;
mod node;
mod partitions;
mod pipelines;
mod regions;
mod rules;
mod takeover;
mod traces;
mod versions;

/// That of a node, for the minimum and the stub brokers.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    command::main();
}

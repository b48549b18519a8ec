//! The Causeway sandbox: two embedded RocketMQ regions, a Causeway node, live traffic, and a verdict.
//!
//! Parts: [`session`] (start and end), [`traffic`] (the producer), [`verifier`] and [`ledger`] (read the copies back
//! and compare them), [`drain`] (waits for the last copies), [`bus`] (orders to a webhook), [`screen`] and
//! [`report`] (output).

mod arguments;
mod bus;
mod drain;
mod ledger;
mod node;
mod order;
mod report;
mod screen;
mod session;
mod traffic;
mod verifier;

use std::process::ExitCode;

use clap::Parser as _;

/// Runs the sandbox with the arguments of the process.
pub fn main() -> ExitCode {
    let arguments = arguments::Arguments::parse();
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("the sandbox cannot start its threads: {error}");
            return ExitCode::FAILURE;
        }
    };
    let result = runtime.block_on(session::run(&arguments));
    // After a second Ctrl-C requests may still be in flight.
    runtime.shutdown_background();
    match result {
        Ok(report) => {
            let ok = report.ok;
            match serde_json::to_string_pretty(&report) {
                Ok(json) if arguments.json => println!("{json}"),
                _ => println!("\n{}", report.sentence()),
            }
            if ok { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(reason) => {
            eprintln!("the sandbox ended: {reason}");
            ExitCode::FAILURE
        }
    }
}

//! The Causeway sandbox: two embedded RocketMQ regions, a link between them, applications, and a ledger.
//!
//! Parts: [`session`] (start and end), [`story`] (keys and moves), [`observer`] and [`step`] (the next step),
//! [`regions`] and [`mod@line`] (outages), [`applications`] (producer and consumer group), [`reader`], [`ledger`] and
//! [`comparison`] (account for each order), [`drain`] (waits for the last ones), [`bus`] (orders to a webhook),
//! [`screen`] and [`report`] (output).

mod applications;
mod arguments;
mod bus;
mod comparison;
mod drain;
mod keys;
mod ledger;
mod line;
mod node;
mod observer;
mod order;
mod place;
mod reader;
mod regions;
mod registration;
mod report;
mod screen;
mod session;
mod step;
mod story;
mod traffic;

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

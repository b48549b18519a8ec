//! The `causeway` command: runs a node, or controls one.

use std::process::ExitCode;

/// See ADR 30.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    causeway::cli::run(std::env::args_os())
}

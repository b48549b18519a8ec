//! Dedicated threads for a member's connections.

use tokio::runtime::{Builder, Handle, Runtime};

use crate::error::{Error, Fatal};

/// Number of threads for byte streams.
const BULK_THREADS: usize = 2;

/// When dropped, the threads are stopped without waiting for them. Whatever still runs there has finished, or is
/// useless without the replica.
pub(super) struct Threads {
    /// Serves connections, so that they never wait for other work of the node.
    pub(super) nodes: Handle,
    /// Reads and serves byte streams, so that they never delay anything else.
    pub(super) bulk: Handle,
    runtimes: Vec<Runtime>,
}

impl Threads {
    pub(super) fn start() -> Result<Self, Error> {
        if causeway_host::simulation::is_active() {
            return Ok(Self { nodes: Handle::current(), bulk: Handle::current(), runtimes: Vec::new() });
        }
        let (nodes, bulk) = (runtime("causeway-nodes", 1)?, runtime("causeway-relay", BULK_THREADS)?);
        Ok(Self { nodes: nodes.handle().clone(), bulk: bulk.handle().clone(), runtimes: vec![nodes, bulk] })
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        for runtime in self.runtimes.drain(..) {
            runtime.shutdown_background();
        }
    }
}

fn runtime(name: &str, threads: usize) -> Result<Runtime, Error> {
    Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name(name)
        .enable_all()
        .build()
        .map_err(|error| Fatal::Thread(error).into())
}

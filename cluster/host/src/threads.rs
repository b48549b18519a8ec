//! Work on other threads. In a simulation it stays on the caller's, so that its order follows from the seed.

use std::{io, thread};

use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, LocalSet, spawn_local};

use crate::simulation;

/// Runs a short call that blocks, like [`tokio::task::spawn_blocking`].
pub fn spawn_blocking<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    if simulation::is_active() { tokio::spawn(async { call() }) } else { tokio::task::spawn_blocking(call) }
}

/// Runs a future on a new thread with its own runtime. The channel closes without a result if the thread fails.
pub fn spawn_thread<F>(
    name: &str,
    make: impl FnOnce() -> F + Send + 'static,
) -> io::Result<oneshot::Receiver<F::Output>>
where
    F: Future<Output: Send> + 'static,
{
    let (sender, result) = oneshot::channel();
    let run = async move || drop(sender.send(make().await));
    if simulation::is_active() {
        spawn_local(run());
        return Ok(result);
    }
    thread::Builder::new().name(name.to_owned()).spawn(|| {
        match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => LocalSet::new().block_on(&runtime, run()),
            Err(error) => tracing::error!(%error, thread = thread::current().name(), "failed to start a runtime"),
        }
    })?;
    Ok(result)
}

//! Captures log lines during a test.

use std::sync::{Arc, LazyLock, Mutex};

use tracing::subscriber::{DefaultGuard, NoSubscriber};
use tracing::{Dispatch, Level};

/// With a single subscriber, `tracing` asks only the first thread that reaches a log statement if the line is wanted,
/// and caches the answer for all threads. A thread of another test could then disable the statement for the one that
/// captures. With a second subscriber, which wants nothing, `tracing` asks both subscribers instead.
static SECOND: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::default()));

/// All lines logged on this thread while the guard lives.
#[derive(Clone, Default)]
pub struct Lines(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Lines {
    pub fn listen(&self) -> DefaultGuard {
        self.listen_at(Level::INFO)
    }

    /// Captures lines of this level and the more severe ones.
    pub fn listen_at(&self, level: Level) -> DefaultGuard {
        LazyLock::force(&SECOND);
        let lines = self.clone();
        let writer = move || lines.clone();
        let subscriber = tracing_subscriber::fmt().with_max_level(level).with_ansi(false).with_writer(writer);
        tracing::subscriber::set_default(subscriber.finish())
    }

    /// Lines that contain a text.
    pub fn about(&self, wanted: &str) -> Vec<String> {
        let text = String::from_utf8(self.0.lock().unwrap().clone()).unwrap();
        text.lines().filter(|line| line.contains(wanted)).map(str::to_owned).collect()
    }
}

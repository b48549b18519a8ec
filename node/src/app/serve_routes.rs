//! An operator's order to serve the last known primaries without a majority.
//!
//! Nothing can be committed then, so `causeway cluster serve-routes` adds a line to a file in the data directory. Once
//! the node has a majority, it moves the lines to the audit trail, which ends the order.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use causeway_core::audit::{Change, Request};
use causeway_core::command::Command;
use causeway_host::spawn_blocking;
use causeway_runtime::proposer::Proposer;
use tokio::time::{sleep, timeout};

use crate::app::background::Background;

const FILE: &str = "serve-routes";
const START: &str = "start";

/// Size from which the file takes no further start. A stop is always taken, and a larger file counts as one.
const MAXIMUM_BYTES: u64 = 4_096;

const INTERVAL: Duration = Duration::from_secs(1);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts or stops the order.
#[cfg(feature = "cli")]
pub(crate) fn order(directory: &Path, is_start: bool) -> io::Result<()> {
    use std::io::Write as _;

    use causeway_core::format;
    use causeway_replication::clock;

    let user = ["SUDO_USER", "USER"].into_iter().find_map(|name| std::env::var(name).ok()).unwrap_or_default();
    let user: String = user.chars().filter(char::is_ascii_graphic).take(64).collect();
    let line = format!("{} {} {user}\n", if is_start { START } else { "stop" }, format::time(clock::now()));
    let mut file = File::options().create(true).append(true).open(directory.join(FILE))?;
    if is_start && file.metadata()?.len() >= MAXIMUM_BYTES {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    file.write_all(line.as_bytes())?;
    file.sync_all()
}

fn read(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        file => _ = file?.take(2 * MAXIMUM_BYTES).read_to_string(&mut text)?,
    }
    Ok(text)
}

/// Keeps `is_ordered` equal to the file.
pub(super) async fn watch(on: &Background, is_ordered: &AtomicBool) {
    let path = || on.config.node.data_directory.join(FILE);
    let mut has_failed = false;
    loop {
        let round = async {
            let file = path();
            let lines = spawn_blocking(move || read(&file)).await??;
            let last = lines.lines().next_back().unwrap_or_default();
            let is_start = last.starts_with(START);
            if is_ordered.swap(is_start, Ordering::Relaxed) != is_start {
                tracing::warn!(active = is_start, order = last, "serving the last known primaries without a majority");
            }
            if !lines.is_empty() && on.lease.is_valid_now() && audit(on, &lines).await {
                let file = path();
                spawn_blocking(move || fs::remove_file(file)).await??;
            }
            io::Result::Ok(())
        };
        let result = round.await;
        if let (false, Err(error)) = (std::mem::replace(&mut has_failed, result.is_err()), result) {
            tracing::error!(file = %path().display(), %error, "failed to use the order to serve routes");
        }
        sleep(INTERVAL).await;
    }
}

/// True once the record is committed.
async fn audit(on: &Background, lines: &str) -> bool {
    let change = |line: &str| Change { field: "order".to_owned(), before: String::new(), after: line.to_owned() };
    let node = &on.config.node.name;
    let request = Request {
        user: node.clone(),
        address: String::new(),
        action: "routes.serve".to_owned(),
        subject: node.to_string(),
        changes: lines.lines().map(change).collect(),
    };
    let command = Command::Audited { request, command: Box::new(Command::Note) };
    matches!(timeout(PROPOSAL_TIMEOUT, Proposer::propose(&on.cluster, command)).await, Ok(Ok(_)))
}

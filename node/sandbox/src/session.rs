//! One run of the sandbox: starts and stops regions and node, and returns the report.

use std::path::{Path, PathBuf};
use std::pin::pin;

use causeway::shutdown::Signals;
use causeway_sandbox_region::temporary_folder;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::arguments::Arguments;
use crate::node::SandboxNode;
use crate::place::Place;
use crate::regions::Regions;
use crate::report::Report;
use crate::screen::{Header, Screen};
use crate::story::Story;

/// Runs the sandbox for its duration or until Ctrl-C. A second Ctrl-C ends it without a report.
///
/// # Errors
/// The reason why there is no report. Differences are part of the report.
pub(crate) async fn run(arguments: &Arguments) -> Result<Report, String> {
    let mut signals = Signals::listen().map_err(|error| format!("signals cannot be listened to: {error}"))?;
    let (stop, stopped) = watch::channel(false);
    let mut session = pin!(session(arguments, stopped));
    tokio::select! {
        report = &mut session => return report,
        () = signals.asked() => {
            stop.send_replace(true);
        }
    }
    tokio::select! {
        report = &mut session => report,
        () = signals.asked_again() => Err("stopped before the last copies were verified".to_owned()),
    }
}

/// The whole run. Its traffic ends when `stopped` turns true.
async fn session(arguments: &Arguments, stopped: watch::Receiver<bool>) -> Result<Report, String> {
    let launched = Instant::now();
    // Dropped last, because everything else has files there.
    let (folder, _temporary) = folder(arguments.keep.as_deref())?;
    print(arguments, "starting two RocketMQ regions ...");
    let mut regions = Regions::start(&folder).await?;
    let report = run_node(arguments, &folder, &mut regions, launched, stopped).await;
    regions.stop().await;
    report
}

/// Starts a node with a link between the regions, plays the story, and stops the node.
async fn run_node(
    arguments: &Arguments,
    folder: &Path,
    regions: &mut Regions,
    launched: Instant,
    stopped: watch::Receiver<bool>,
) -> Result<Report, String> {
    regions.prepare(arguments.queues).await?;
    print(arguments, "starting a Causeway node ...");
    let node = SandboxNode::start(folder, arguments.port).await?;
    let story = async {
        let api = node.api();
        api.add_instances(regions).await?;
        let events = crate::bus::start(&api, Place::Qingdao.name()).await?;
        api.create_link().await?;
        let screen = Screen::open(&header(arguments, &node, regions), arguments.json);
        Story::new(arguments, regions, api, screen, events).run(launched, stopped).await
    };
    let report = story.await;
    let node_stopped = node.stop().await;
    let report = report?;
    node_stopped?;
    Ok(report)
}

fn print(arguments: &Arguments, text: &str) {
    if !arguments.json {
        println!("{text}");
    }
}

fn header(arguments: &Arguments, node: &SandboxNode, regions: &Regions) -> Header {
    let api = node.api();
    Header {
        name_servers: Place::BOTH.map(|place| (place, regions.get(place).servers.name_server.to_string())),
        rate: arguments.rate,
        queues: arguments.queues,
        address: api.address,
        token: api.token,
        token_file: node.token_file.display().to_string(),
    }
}

fn folder(keep: Option<&Path>) -> Result<(PathBuf, Option<tempfile::TempDir>), String> {
    let failed = |error: std::io::Error| format!("no folder for the sandbox's files: {error}");
    match keep {
        Some(path) => {
            std::fs::create_dir(path).map_err(failed)?;
            Ok((path.to_owned(), None))
        }
        None => {
            let temporary = temporary_folder().map_err(failed)?;
            Ok((temporary.path().to_owned(), Some(temporary)))
        }
    }
}

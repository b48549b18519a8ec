//! One run of the sandbox: starts and stops regions, node and traffic, and returns the report.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use causeway::shutdown::Signals;
use causeway_rocketmq::{Client, ClientSettings, Queue, TopicSettings};
use causeway_sandbox_region::{Region, temporary_folder};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::arguments::Arguments;
use crate::drain::Drain;
use crate::ledger::Verdict;
use crate::node::{Api, ORDERS, SandboxNode};
use crate::report::{Report, grouped};
use crate::screen::{Header, Live, Screen};
use crate::traffic::{Sent, produce};
use crate::verifier::{Verifier, follow};

const SOURCE: &str = "qingdao";
const TARGET: &str = "hohhot";

/// Time between two updates of the screen.
const FRAME: Duration = Duration::from_secs(1);

/// Timeout for a new topic to appear at its name server.
const TOPIC_TIMEOUT: Duration = Duration::from_secs(30);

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
    // Dropped last, because everything else has files there.
    let (folder, _temporary) = folder(arguments.keep.as_deref())?;
    print(arguments, "starting two RocketMQ regions ...");
    // Regions are stopped after errors too: the tasks of a broker that is only dropped panic.
    let source = Region::start(SOURCE, &folder.join(SOURCE)).await.map_err(|error| error.to_string())?;
    let report = match Region::start(TARGET, &folder.join(TARGET)).await {
        Ok(mut target) => {
            let report = run_node(arguments, &folder, &source, &mut target, stopped).await;
            target.stop().await;
            report
        }
        Err(error) => Err(error.to_string()),
    };
    source.stop().await;
    report
}

/// Starts a node between the regions, sends the traffic, and stops the node.
async fn run_node(
    arguments: &Arguments,
    folder: &Path,
    source: &Region,
    target: &mut Region,
    stopped: watch::Receiver<bool>,
) -> Result<Report, String> {
    let source_client = client(source)?;
    let queues = create_topic(&source_client, arguments.queues).await?;
    print(arguments, "starting a Causeway node ...");
    let regions = [(SOURCE, source.name_server), (TARGET, target.name_server)];
    let node = SandboxNode::start(folder, arguments.port, regions).await?;
    let traffic = async {
        node.api().create_stream(SOURCE, TARGET).await?;
        let events = crate::bus::start(&node.api(), SOURCE).await?;
        let screen = (!arguments.json).then(|| Screen::open(header(arguments, &node, [source, target])));
        let flow = Flow::start(arguments, node.api(), screen, target, source_client, queues, events).await?;
        flow.run(arguments.duration, target, stopped).await
    };
    let report = traffic.await;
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

fn header(arguments: &Arguments, node: &SandboxNode, regions: [&Region; 2]) -> Header {
    let api = node.api();
    Header {
        regions: regions.map(|region| (region.name.clone(), region.broker.to_string())),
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

fn client(region: &Region) -> Result<Client, String> {
    let mut settings = ClientSettings::new(vec![region.name_server.to_string()]);
    settings.consumer_group = "CID_RMQ_SYS_SANDBOX".to_owned();
    Client::new(settings).map_err(|error| error.to_string())
}

async fn create_topic(client: &Client, count: u32) -> Result<Vec<Queue>, String> {
    let created = client.create_topic(ORDERS, &TopicSettings::with_queues(count)).await;
    created.map_err(|error| format!("the topic cannot be created: {error}"))?;
    appear(client, count).await
}

/// Waits until the name server knows all queues of the topic.
async fn appear(client: &Client, count: u32) -> Result<Vec<Queue>, String> {
    let deadline = Instant::now() + TOPIC_TIMEOUT;
    loop {
        let route = client.refresh_route(ORDERS).await;
        if let Ok(route) = &route {
            let queues = route.writable_queues();
            if u32::try_from(queues.len()).is_ok_and(|found| found >= count) {
                return Ok(queues);
            }
        }
        if Instant::now() > deadline {
            return Err(format!("topic {ORDERS} did not appear: {route:?}"));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Producer, readers of the copies and screen.
struct Flow {
    api: Api,
    screen: Option<Screen>,
    sent: Arc<Sent>,
    /// Events that the webhook has received.
    events: Arc<AtomicU64>,
    verifier: Arc<Verifier>,
    producing: JoinHandle<Result<(), String>>,
    stop_producing: watch::Sender<bool>,
    stop_following: watch::Sender<bool>,
    followers: Vec<JoinHandle<()>>,
}

impl Flow {
    async fn start(
        arguments: &Arguments,
        api: Api,
        screen: Option<Screen>,
        target: &Region,
        source: Client,
        queues: Vec<Queue>,
        events: Arc<AtomicU64>,
    ) -> Result<Self, String> {
        let (stop_producing, producer_stop) = watch::channel(false);
        let (stop_following, follower_stop) = watch::channel(false);
        let sent = Arc::new(Sent::default());
        let verifier = Arc::new(Verifier::default());
        let producing = tokio::spawn(produce(source, queues, arguments.rate, Arc::clone(&sent), producer_stop));
        let client = client(target)?;
        let queues = appear(&client, arguments.queues).await?;
        let followers = queues
            .into_iter()
            .map(|queue| tokio::spawn(follow(client.clone(), queue, Arc::clone(&verifier), follower_stop.clone())))
            .collect();
        Ok(Self { api, screen, sent, events, verifier, producing, stop_producing, stop_following, followers })
    }

    /// Sends orders until the end, waits for the last copies, and compares.
    async fn run(
        mut self,
        duration: Option<Duration>,
        target: &mut Region,
        mut stopped: watch::Receiver<bool>,
    ) -> Result<Report, String> {
        let started = Instant::now();
        let deadline = started + duration.unwrap_or(Duration::from_secs(u64::from(u32::MAX)));
        let mut keys = keys();
        let mut target_restarts = 0;
        let mut note = String::new();
        let mut frame = tokio::time::interval(FRAME);
        while !self.producing.is_finished() {
            tokio::select! {
                _ = frame.tick() => {}
                () = tokio::time::sleep_until(deadline) => break,
                // The sender lives as long as the run; an error would end the traffic too.
                _ = stopped.wait_for(|stopped| *stopped) => break,
                Some(()) = keys.recv() => {
                    note = toggle(target, &mut target_restarts).await?;
                }
            }
            self.draw(&note).await;
        }
        let seconds = started.elapsed().as_secs_f64();
        target.start_broker().await.map_err(|error| error.to_string())?;
        let webhook_events = self.events.load(Ordering::Relaxed);
        let (verdict, sent) = self.finish().await?;
        Ok(Report {
            ok: verdict.is_clean() && verdict.verified == sent,
            seconds,
            sent,
            verdict,
            target_restarts,
            webhook_events,
        })
    }

    async fn draw(&mut self, note: &str) {
        if let Some(screen) = &mut self.screen {
            let stream = self.api.stream().await.unwrap_or_default();
            let verdict = self.verifier.verdict();
            let (sent, events) = (self.sent.total(), self.events.load(Ordering::Relaxed));
            screen.draw(&Live { stream: stream.as_ref(), sent, events, verdict: &verdict, note });
        }
    }

    /// Stops the producer and waits for the last copies. Returns the verdict and the number of orders.
    async fn finish(mut self) -> Result<(Verdict, u64), String> {
        self.stop_producing.send_replace(true);
        (&mut self.producing).await.map_err(|error| error.to_string())??;
        let sent = self.sent.total();
        let mut drain = Drain::new(Instant::now());
        let mut drawn = Instant::now();
        loop {
            let Verdict { verified, out_of_order, missing, .. } = self.verifier.verdict();
            let copied = verified + out_of_order + missing;
            if !drain.goes_on(Instant::now(), copied, sent) {
                break;
            }
            if drawn.elapsed() >= FRAME {
                drawn = Instant::now();
                let left = grouped(sent.saturating_sub(copied));
                self.draw(&format!("No more orders are sent; {left} are not copied yet.")).await;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        self.stop_following.send_replace(true);
        for follower in self.followers {
            follower.await.map_err(|error| error.to_string())?;
        }
        Ok((self.verifier.close(&self.sent.per_queue()), sent))
    }
}

/// Stops or starts the target's broker. Returns a note for the screen.
async fn toggle(target: &mut Region, restarts: &mut u64) -> Result<String, String> {
    if target.broker_runs() {
        target.stop_broker().await;
        return Ok("The target's broker is stopped. Orders wait at the source; b and Enter starts it again.".to_owned());
    }
    target.start_broker().await.map_err(|error| error.to_string())?;
    *restarts += 1;
    Ok("The target's broker runs again. The node finds its last copy there and continues after it.".to_owned())
}

/// Reports each `b` that is typed. The thread ends with the process.
fn keys() -> mpsc::Receiver<()> {
    let (pressed, keys) = mpsc::channel(4);
    std::thread::spawn(move || {
        let mut line = String::new();
        while matches!(std::io::stdin().read_line(&mut line), Ok(count) if count > 0) {
            if line.trim().eq_ignore_ascii_case("b") && pressed.blocking_send(()).is_err() {
                return;
            }
            line.clear();
        }
        // The input has ended. The channel stays open, because its end would wake the loop all the time.
        std::thread::park();
        drop(pressed);
    });
    keys
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use tokio::net::{TcpListener, TcpSocket, TcpStream};

    use super::*;

    async fn forward(listener: TcpListener, to: std::net::SocketAddr) {
        while let Ok((mut incoming, _)) = listener.accept().await {
            let mut outgoing = TcpStream::connect(to).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut incoming, &mut outgoing).await });
        }
    }

    /// A broker checks its name server, listens, and then registers. On one thread, the test can act in between.
    #[tokio::test]
    async fn a_new_topic_has_a_route_although_the_first_check_of_the_name_server_failed() {
        let folder = temporary_folder().unwrap();
        let mut region = Region::start(SOURCE, folder.path()).await.unwrap();
        let (client, name_server, broker) = (client(&region).unwrap(), region.name_server, region.broker);
        region.stop_broker().await;
        let refusing = TcpSocket::new_v4().unwrap();
        refusing.bind(([127, 0, 0, 1], 0).into()).unwrap();
        region.name_server = refusing.local_addr().unwrap();
        let accept_later = async {
            // Polled whenever the start of the broker is.
            let listens = || std::net::TcpStream::connect(broker).map_or(Poll::Pending, Poll::Ready);
            std::future::poll_fn(|_| listens()).await;
            Ok(tokio::spawn(forward(refusing.listen(16).unwrap(), name_server)))
        };
        tokio::try_join!(biased; region.start_broker(), accept_later).unwrap();

        client.create_topic(ORDERS, &TopicSettings::with_queues(2)).await.unwrap();
        let route = client.refresh_route(ORDERS).await;
        region.stop().await;
        assert_eq!(route.unwrap().writable_queues().len(), 2);
    }
}

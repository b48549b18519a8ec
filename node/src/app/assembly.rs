//! Starts and stops the parts of a node in order.
//!
//! Everything here runs on the node's own thread, inside its actor system. Threads for partitions are arbiters of that
//! system. The Raft replica and the HTTP server have their own threads.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use actix::{Addr, Arbiter, AsyncContext, Context};
use causeway_admin::state::NodeIdentity;
use causeway_admin::{self, AdminContext, AdminServer};
use causeway_bus::Buses;
use causeway_cluster::Group;
use causeway_cluster::settled::{self, Settled};
use causeway_cluster::transport::{Security, Tls};
use causeway_core::node::ProcessId;
use causeway_dr::links::board::LinkBoard;
use causeway_otlp::Exporter;
use causeway_replication::lease::Lease;
use causeway_replication::traces::Tracer;
use causeway_replication::{HistoryReads, ReadAheadBudget, clock};
use causeway_runtime::connections::ClientPool;
use causeway_runtime::readers::Readers;
use causeway_runtime::relay;
use causeway_runtime::relay::Relaying;
use causeway_runtime::relay::members::Members;
use causeway_runtime::secrets::SecretStore;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::status::node::NodeBoard;
use causeway_runtime::supervisor::checkpoint_keeper::{self, Keeping};
use causeway_runtime::supervisor::controller::control;
use causeway_runtime::supervisor::launch::{Shared, launch};
use causeway_runtime::supervisor::partition_supervisor::{Deps, Drain, ListSettled, PartitionSupervisor};
use causeway_runtime::supervisor::progress_board::ProgressBoard;
use causeway_runtime::tasks::{Ended, Tasks, table};
use causeway_runtime::telemetry::RateHistory;
use causeway_runtime::telemetry::changes::Changes;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::app::background::{Background, Everywhere};
use crate::app::begin::{Begun, begin, decides_alone, leads};
use crate::app::lease_renewer::LeaseRenewer;
use crate::app::report::Reporter;
use crate::app::scraping::Scraper;
use crate::app::{Error, Views, first_start, lease_renewer, leaving, name_server, peer_status, scraping};
use crate::config::{NodeConfig, RelaySection};

/// Maximum number of threads that run partitions.
const MAXIMUM_ARBITERS: usize = 4;
/// The same for sources and targets.
const MAXIMUM_READER_ARBITERS: usize = 8;

/// Timeout for replies of an actor while the node stops.
const ACTOR_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for the last checkpoints. Without them, the next start reads a little more of the end of the target queue.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for sending the last spans to the OpenTelemetry collector.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// Timeout for the replica to report why it ended, after the tasks that depend on it have ended.
const REASON: Duration = Duration::from_secs(2);

/// Running parts of a node.
pub(super) struct Assembly {
    config: Arc<NodeConfig>,
    cluster: Group,
    process: ProcessId,
    first_token: Option<Zeroizing<String>>,
    instances: Arc<ClientPool>,
    board: Arc<StatusBoard>,
    rates: Arc<RateHistory>,
    tasks: Tasks,
    supervision: Supervision,
    lease_renewer: LeaseRenewer,
    http: AdminServer,
    exporter: Option<Arc<Exporter>>,
    /// Receives the reason why the node cannot be a member of its cluster.
    faults: mpsc::Receiver<Error>,
}

/// Runs partitions and stores their progress.
struct Supervision {
    arbiters: Vec<Arbiter>,
    partitions: Addr<PartitionSupervisor<Group>>,
    /// Ends after the last checkpoints once `flush` is true.
    keeper: JoinHandle<()>,
    flush: watch::Sender<bool>,
}

impl Assembly {
    /// Starts everything in order. After a failure, parts that were already started end with the thread.
    pub(super) async fn start(mut config: NodeConfig) -> Result<Self, Error> {
        let begun = begin(&mut config).await?;
        let cluster = begun.group.clone();
        let parts = Self::start_on(config, begun).await;
        if parts.is_err() {
            // The data directory must be free again when the caller receives the error.
            let _ = cluster.stop().await;
        }
        parts
    }

    async fn start_on(config: NodeConfig, begun: Begun) -> Result<Self, Error> {
        let config = Arc::new(config);
        // Everything that can fail comes before the first token is committed. The token is created only once, and after
        // a failure nobody would see it.
        let bound = causeway_admin::bind(&config.http)?;
        let name_server = name_server::bind(&config)?;
        let secrets = Arc::new(config.limited(SecretStore::open(&config.node.data_directory)?));
        let tasks = Tasks::default();
        let (cluster, process) = (begun.group.clone(), begun.process);
        let alone = decides_alone(&cluster);
        if alone {
            first_start::found(&cluster).await?;
        }
        let board = Arc::new(StatusBoard::of(config.node.id));
        let (keeper, lease) = lease_renewer::keeper();
        // A node that is alone has an unlimited lease: no other node can take over its partitions, and the lock of its
        // data directory excludes other processes. It still requests leases, but only to be known as alive.
        let lease = if config.cluster.is_some() { lease } else { Lease::unlimited() };
        if cluster.is_excluded() {
            lease.supersede();
        }
        let security = begun.security(&config)?;
        let region = config.node.region.clone();
        let instances = Arc::new(ClientPool::new(cluster.watch(), Arc::clone(&secrets), config.connection, region));
        let reporter = Reporter {
            group: cluster.clone(),
            lease: lease.clone(),
            relay: Arc::default(),
            tls: security.as_ref().and_then(certificates),
            changes: Arc::new(Changes::new(config.node.id)),
            tasks: tasks.clone(),
            region: config.node.region.clone(),
            instances: Arc::clone(&instances),
            meter: Arc::default(),
        };
        let nodes = Arc::new(NodeBoard::new(config.node.id, {
            let reporter = reporter.clone();
            Box::new(move || reporter.report())
        }));
        let figures = peer_status::reported(Arc::clone(&board), Arc::downgrade(&nodes));
        begun.connect(&config, security, Arc::clone(&secrets), figures).await?;
        // No part of the node may see the state of an older format.
        let is_introduced = alone || cluster.view().needs_conversion();
        if is_introduced {
            first_start::introduce(&cluster, &config, alone.then_some(first_start::PROPOSAL_TIMEOUT)).await?;
        }
        let rates = Arc::new(RateHistory::without_points());
        let everywhere = Everywhere { board: Arc::new(board.overview()), rates: Arc::new(RateHistory::new()), nodes };
        let links = Arc::new(LinkBoard::default());
        let scraper = Scraper {
            node: config.node.name.clone(),
            data_directory: config.node.data_directory.clone(),
            reporter: reporter.clone(),
            board: Arc::clone(&board),
            everywhere: Arc::clone(&everywhere.board),
            nodes: Arc::clone(&everywhere.nodes),
            rates: Arc::clone(&rates),
            instances: Arc::clone(&instances),
            links: Arc::clone(&links),
            monitor: Arc::default(),
            exported: config.otlp.endpoint.as_ref().map(|_| Arc::default()),
        };
        let (exporter, tracer) = scraping::export(&config, &scraper)?;
        let relaying = relaying(&config.relay, &cluster, (&instances, &tracer), process, Arc::clone(&reporter.relay));
        let buses = Arc::new(Buses::new(cluster.watch(), Arc::clone(&instances), Arc::clone(&secrets)));
        let monitor = Arc::clone(&scraper.monitor);
        let context = context(&config, scraper, (&buses, &links), &everywhere, Arc::clone(&secrets));
        let dr = context.dr();
        let http = causeway_admin::start(context, bound, &tasks)?;
        let reading = (relaying, tracer);
        let on = (&cluster, &tasks);
        let supervision = match Supervision::start(&config, on, (&instances, buses), &board, (lease.clone(), reading)) {
            Ok(supervision) => supervision,
            Err(error) => {
                http.stop().await;
                return Err(error);
            }
        };

        let (refused, faults) = mpsc::channel(1);
        let background = Background {
            tasks: tasks.clone(),
            config: Arc::clone(&config),
            cluster: cluster.clone(),
            lease,
            instances: Arc::clone(&instances),
            secrets,
            board: Arc::clone(&board),
            rates: Arc::clone(&rates),
            everywhere,
            dr,
            monitor,
            reporter,
        };
        background.start();
        name_server::start(&background, name_server);
        let introduced = {
            let (cluster, config) = (cluster.clone(), Arc::clone(&config));
            async move { if is_introduced { Ok(()) } else { first_start::introduce(&cluster, &config, None).await } }
        };
        let lease_renewer = LeaseRenewer::begin(&tasks, cluster.clone(), introduced, keeper, refused);
        tracing::info!(node = %config.node.name, data = %config.node.data_directory.display(), http = %http.address, "node started");
        let first_token = None;
        let mut assembly = Self {
            config,
            cluster,
            process,
            first_token,
            instances,
            board,
            rates,
            tasks,
            supervision,
            lease_renewer,
            http,
            exporter,
            faults,
        };
        if alone {
            match first_start::first_token(&assembly.cluster).await {
                Ok(token) => assembly.first_token = token,
                Err(error) => {
                    // The first error is returned; a second one while stopping adds nothing.
                    let _ = assembly.stop().await;
                    return Err(error);
                }
            }
        }
        Ok(assembly)
    }

    /// Parts that are available to the program that started the node.
    pub(super) fn views(&self) -> Views {
        Views {
            first_token: self.first_token.clone(),
            address: self.http.address,
            cluster: self.cluster.clone(),
            board: Arc::clone(&self.board),
            rates: Arc::clone(&self.rates),
            instances: Arc::clone(&self.instances),
            tasks: self.tasks.clone(),
        }
    }

    /// Returns when the node cannot continue.
    pub(super) async fn failed(&mut self) -> Error {
        let Ended { task, why } = tokio::select! {
            biased;
            Some(error) = self.faults.recv() => return error,
            error = self.cluster.ended() => return error.into(),
            ended = self.tasks.failed() => ended,
        };
        // If the replica ends, tasks that depend on it end before it has closed its disk and reported the reason.
        match timeout(REASON, self.cluster.ended()).await {
            Ok(error) => error.into(),
            Err(_) => Error::TaskEnded { task, why },
        }
    }

    /// Stops all parts in order. Continues with the next part if one takes too long.
    pub(super) async fn stop(self) -> Result<(), Error> {
        let Self { config, cluster, process, instances, tasks, supervision, lease_renewer, http, exporter, .. } = self;
        tasks.announce_stop();
        http.stop().await;
        tasks.stop();
        leaving::leave(&cluster, process, config.schedule.shutdown_grace).await;
        hand_over(&cluster).await;
        let ended = supervision.stop(config.schedule.shutdown_grace).await;
        if !ended.is_empty()
            && let Err(error) = settled::write(&config.node.data_directory, &ended)
        {
            tracing::warn!(%error, "the next start will wait for requests in flight");
        }
        lease_renewer.end().await;
        instances.close().await;
        if let Some(exporter) = exporter {
            // Spans that are lost here are not counted any more.
            let _ended = tokio::task::spawn_blocking(move || exporter.end(EXPORT_TIMEOUT)).await;
        }
        let stopped = cluster.stop().await;
        tracing::info!(node = %config.node.name, "node stopped");
        Ok(stopped?)
    }
}

impl Supervision {
    fn start(
        config: &NodeConfig,
        (cluster, tasks): (&Group, &Tasks),
        (instances, buses): (&Arc<ClientPool>, Arc<Buses>),
        board: &Arc<StatusBoard>,
        (lease, (relaying, tracer)): (Lease, (Relaying, Option<Arc<Tracer>>)),
    ) -> Result<Self, Error> {
        let (mut arbiters, of_readers) = (arbiters(MAXIMUM_ARBITERS)?, arbiters(MAXIMUM_READER_ARBITERS)?);
        let me = config.node.id;
        let progress = Arc::new(ProgressBoard::default());
        let keeping = Keeping {
            me,
            proposer: cluster.clone(),
            progress: Arc::clone(&progress),
            interval: config.schedule.checkpoint_interval,
        };
        let (flush, flushes) = watch::channel(false);
        let keeper = tasks.spawn(table::CHECKPOINT_KEEPER, checkpoint_keeper::keep(keeping, flushes));
        let shared = Shared {
            history: Arc::new(HistoryReads::new(config.history)),
            relaying: (config.cluster.is_some() && config.relay.enabled).then_some(relaying),
            tracer,
            ..Shared::new(Arc::clone(instances), Arc::new(config.replication.clone()))
        };
        let readers = Readers::new(&shared, cluster.watch(), buses.work());
        let deps = Deps {
            me,
            proposer: cluster.clone(),
            shared,
            readers: Readers { arbiters: of_readers.iter().map(Arbiter::handle).collect(), ..readers },
            lease,
            board: Arc::clone(board),
            progress,
            arbiters: arbiters.iter().map(Arbiter::handle).collect(),
            launcher: Arc::new(launch),
        };
        let settled = settled::take(&config.node.data_directory).unwrap_or_else(|error| {
            tracing::warn!(%error, "partitions wait for requests in flight");
            Settled::new()
        });
        let context = Context::new();
        let partitions = context.address();
        tasks.spawn(table::PARTITION_SUPERVISOR, context.into_future(PartitionSupervisor::new(deps).after(settled)));
        tasks.spawn(table::CONTROLLER, control(cluster.clone()));
        arbiters.extend(of_readers);
        Ok(Self { arbiters, partitions, keeper, flush })
    }

    /// Ends all runs, then stores their last progress. Returns the ownerships that have nothing in flight.
    async fn stop(self, grace: Duration) -> Settled {
        if let Ok(Ok(mut runs)) = timeout(ACTOR_TIMEOUT, self.partitions.send(Drain)).await {
            let in_time = timeout(grace, runs.wait_for(|runs| *runs == 0)).await.is_ok();
            if !in_time {
                let left = *runs.borrow();
                tracing::warn!(
                    left,
                    "runs did not end in time; the next start finds by the target's tail what they sent"
                );
            }
        }
        self.flush.send_replace(true);
        if timeout(FLUSH_TIMEOUT, self.keeper).await.is_err() {
            tracing::warn!("the last progress was not written down; the next start finds it by the target's tail");
        }
        let settled = timeout(ACTOR_TIMEOUT, self.partitions.send(ListSettled)).await;
        for arbiter in self.arbiters {
            end(arbiter).await;
        }
        settled.ok().and_then(Result::ok).unwrap_or_default()
    }
}

/// Transfers leadership before anything ends. A leader's knowledge of leases is lost with its term, so this node can
/// return its own lease only to the next leader.
async fn hand_over(cluster: &Group) {
    if leads(cluster)
        && !decides_alone(cluster)
        && let Err(error) = cluster.transfer_to_successor().await
    {
        tracing::debug!(%error, "leadership was not handed over yet");
    }
}

/// Stops a thread and waits for it, but only for a limited time. The waiting is done by a separate thread, because a
/// runtime would not end while one of its own threads is blocked.
async fn end(arbiter: Arbiter) {
    arbiter.stop();
    let (ended, end) = oneshot::channel();
    let waiting = thread::Builder::new().name("causeway-join".to_owned()).spawn(move || {
        let _ = arbiter.join();
        let _ = ended.send(());
    });
    if waiting.is_err() || timeout(ACTOR_TIMEOUT, end).await.is_err() {
        tracing::error!("a thread of partitions did not end; the process takes it along");
    }
}

/// Starts one thread for every two cores, within bounds. A thread copies more than half a million messages of 1 KiB per
/// second, far more than brokers on such a machine accept. With fewer threads, a thread has to be woken less often.
fn arbiters(maximum: usize) -> Result<Vec<Arbiter>, Error> {
    if causeway_host::simulation::is_active() {
        return Ok(Vec::new());
    }
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let arbiter = |_| Arbiter::try_new();
    let started: Result<Vec<_>, _> = (0..cores.div_ceil(2).min(maximum)).map(arbiter).collect();
    started.map_err(|error| Error::System { what: "thread", reason: error.to_string() })
}

/// Serves other nodes as a relay, and finds the nodes that relay to this one.
fn relaying(
    section: &RelaySection,
    cluster: &Group,
    (instances, tracer): (&Arc<ClientPool>, &Option<Arc<Tracer>>),
    process: ProcessId,
    figures: Arc<relay::Figures>,
) -> Relaying {
    let settings = section.settings.clone();
    if section.enabled {
        let (instances, tracer) = (Arc::clone(instances), tracer.clone());
        let server = relay::server(instances, cluster.watch(), process.0, &settings, Arc::clone(&figures), tracer);
        // Always the first server, because this is called once for each cluster handle.
        let _first = cluster.serve_streams(server);
    }
    let members = Arc::new(Members::new(cluster.clone()));
    instances.read_through(Arc::<Members>::downgrade(&members));
    Relaying { relays: members, windows: Arc::new(ReadAheadBudget::new(settings.node_window_bytes)), settings, figures }
}

/// Certificates for connections to other nodes, if these use TLS.
fn certificates(security: &Security) -> Option<Arc<Tls>> {
    match security {
        Security::Tls(tls) => Some(Arc::clone(tls)),
        Security::Plain => None,
    }
}

fn context(
    config: &NodeConfig,
    scraper: Scraper,
    (buses, links): (&Arc<Buses>, &Arc<LinkBoard>),
    everywhere: &Everywhere,
    secrets: Arc<SecretStore>,
) -> AdminContext {
    let node = config.node.clone();
    AdminContext {
        node: NodeIdentity {
            id: node.id,
            name: node.name,
            region: node.region,
            version: env!("CARGO_PKG_VERSION"),
            started_at: clock::now(),
        },
        cluster: Arc::new(scraper.reporter.group.clone()),
        links: Arc::clone(links),

        instances: Arc::clone(&scraper.instances),
        buses: Arc::clone(buses),
        board: Arc::clone(&everywhere.board),
        rates: Arc::clone(&everywhere.rates),
        nodes: Arc::clone(&everywhere.nodes),
        secrets,
        console: Arc::new(config.console.clone()),
        metrics: Arc::new(move |options| scraper.render(options)),
    }
}

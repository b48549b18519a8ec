//! One process of a simulated node: the partition supervisor, its runs and the checkpoint keeper, started like in
//! production, in a task set of their own. If the set is not polled, the process stands still. If it is dropped, the
//! process was killed.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::task::Context;
use std::time::Duration;

use actix::{Actor as _, Addr};
use causeway_core::clock::{BootClock, BootInstant};
use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_core::name::Name;
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use causeway_replication::gauge::PartitionGauge;
use causeway_replication::lease::{LeaseKeeper, MARGIN};
use causeway_replication::transform::given::GivenTo;
use causeway_replication::{self, PartitionExit, ReplicateSettings};
use futures::FutureExt as _;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, LocalSet};

use crate::connections::ClientPool;
use crate::connections::settings::ConnectionSettings;
use crate::proposer::Proposer;
use crate::secrets::SecretStore;
use crate::simulation::broker::Brokers;
use crate::simulation::link::{Fault, Link, Target};
use crate::status::StatusBoard;
use crate::supervisor::checkpoint_keeper::{Keeping, keep};
use crate::supervisor::launch::{Launch, Shared, job};
use crate::supervisor::partition_supervisor::{Deps, Drain, PartitionSupervisor};
use crate::supervisor::progress_board::ProgressBoard;

/// A command, and the sender for its result.
type Question = (Command, oneshot::Sender<Result<Outcome, String>>);

/// A node's interface to the cluster.
#[derive(Debug, Clone)]
struct Window {
    view: watch::Receiver<Arc<State>>,
    questions: Arc<Mutex<Vec<Question>>>,
}

impl Proposer for Window {
    type Error = String;

    async fn propose(&self, command: Command) -> Result<Outcome, Self::Error> {
        let (reply, answer) = oneshot::channel();
        self.questions.lock().unwrap().push((command, reply));
        answer.await.unwrap_or_else(|_| Err("nobody answers".to_owned()))
    }

    fn view(&self) -> Arc<State> {
        Arc::clone(&self.view.borrow())
    }

    fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.view.clone()
    }
}

/// Time between two proposals of checkpoints.
const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(400);

/// Gauges of runs, each with the number of its queue.
type Gauges = Arc<Mutex<Vec<(usize, Arc<PartitionGauge>)>>>;

/// Shared by all processes of a simulation.
pub(super) struct Surroundings {
    pub(super) brokers: Arc<Brokers>,
    pub(super) deliveries: super::readers::Deliveries,
    settings: Arc<ReplicateSettings>,
    /// Injected defect.
    fault: Fault,
    /// Gauges of all runs, including ended ones.
    gauges: Gauges,
    secrets: Arc<SecretStore>,
    _directory: tempfile::TempDir,
}

impl Surroundings {
    pub(super) fn new(brokers: Arc<Brokers>, settings: ReplicateSettings, fault: Fault) -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self {
            brokers,
            settings: Arc::new(settings),
            fault,
            gauges: Arc::default(),
            deliveries: Default::default(),
            secrets: Arc::new(SecretStore::open(directory.path()).unwrap()),
            _directory: directory,
        }
    }

    /// Number of late copies that were reported for a queue.
    pub(super) fn reported(&self, number: usize) -> u64 {
        let gauges = self.gauges.lock().unwrap();
        let of_queue = gauges.iter().filter(|(queue, _)| *queue == number).map(|(_, gauge)| gauge);
        // All runs of a partition on a node share one gauge.
        let unique: BTreeMap<_, _> = of_queue.map(|gauge| (Arc::as_ptr(gauge), gauge)).collect();
        unique.into_values().map(|gauge| gauge.figures().zombie_writes).sum()
    }
}

pub(super) struct Resident {
    tasks: LocalSet,
    view: watch::Sender<Arc<State>>,
    keeper: LeaseKeeper,
    questions: Arc<Mutex<Vec<Question>>>,
    waiting: BTreeMap<u64, oneshot::Sender<Result<Outcome, String>>>,
    pub(super) stands_still: bool,
    /// Requests its end.
    ending: watch::Sender<bool>,
    /// True once it has ended on request.
    ended: watch::Receiver<bool>,
}

impl Resident {
    pub(super) fn begin(node: NodeId, clock: BootClock, view: Arc<State>, around: &Surroundings) -> Self {
        let keeper = LeaseKeeper::new(clock, MARGIN);
        let (view, shown) = watch::channel(view);
        let questions = Arc::default();
        let window = Window { view: shown, questions: Arc::clone(&questions) };
        let progress = Arc::new(ProgressBoard::default());
        let (ending, stop) = watch::channel(false);
        let (at_end, ended) = watch::channel(false);
        let (link, gauges) = (Link::new(node, Arc::clone(&around.brokers)), Arc::clone(&around.gauges));
        let fault = around.fault;
        let instances = ClientPool::new(
            window.watch(),
            Arc::clone(&around.secrets),
            ConnectionSettings::default(),
            Name::new("default").unwrap(),
        );
        let shared = Shared::new(Arc::new(instances), Arc::clone(&around.settings));
        let deps = Deps {
            me: node,
            proposer: window.clone(),
            readers: around.deliveries.readers(&around.brokers, &shared, window.watch()),
            shared,
            lease: keeper.lease(),
            board: Arc::new(StatusBoard::default()),
            progress: Arc::clone(&progress),
            arbiters: Vec::new(),
            launcher: Arc::new(move |launch| {
                let number = usize::try_from(launch.committed.id.source.queue).unwrap();
                gauges.lock().unwrap().push((number, Arc::clone(&launch.gauge)));
                copy(launch, link.clone(), number, fault).boxed_local()
            }),
        };
        let keeping = Keeping { me: node, proposer: window, progress, interval: CHECKPOINT_INTERVAL };
        let tasks = LocalSet::new();
        tasks.spawn_local(async move {
            let supervisor = PartitionSupervisor::new(deps).start();
            let (flush, flushes) = watch::channel(false);
            let keeper = tokio::task::spawn_local(keep(keeping, flushes));
            end(stop, supervisor, flush, keeper).await;
            at_end.send_replace(true);
            // The process continues until it is asked to end.
            std::future::pending::<()>().await;
        });
        let waiting = BTreeMap::new();
        Self { tasks, view, keeper, questions, waiting, stands_still: false, ending, ended }
    }

    /// Asks the process to end its runs and to report their last progress.
    pub(super) fn ask_to_end(&self) {
        self.ending.send_replace(true);
    }

    pub(super) fn has_ended(&self) -> bool {
        *self.ended.borrow()
    }

    /// Number of partitions that a node owns, as far as it knows.
    pub(super) fn owned(&self, node: NodeId) -> usize {
        self.view.borrow().partitions.values().filter(|partition| partition.owner == Some(node)).count()
    }

    /// Runs everything that can run, unless the process stands still.
    pub(super) fn run(&mut self, context: &mut Context<'_>) {
        if !self.stands_still {
            let _ended = self.tasks.poll_unpin(context);
        }
    }

    /// Passes its proposals to the cluster; `ask` returns a number for each. Returns whether there were any.
    pub(super) fn ask(&mut self, mut ask: impl FnMut(Command) -> u64) -> bool {
        let questions = std::mem::take(&mut *self.questions.lock().unwrap());
        let asked = !questions.is_empty();
        self.waiting.extend(questions.into_iter().map(|(command, reply)| (ask(command), reply)));
        asked
    }

    pub(super) fn answered(&mut self, ticket: u64, answer: Result<Outcome, String>) {
        if let Some(reply) = self.waiting.remove(&ticket) {
            // The proposer may have given up.
            let _heard = reply.send(answer);
        }
    }

    pub(super) fn committed(&self, view: Arc<State>) {
        self.view.send_replace(view);
    }

    pub(super) fn leased(&mut self, until: BootInstant) {
        self.keeper.renew(until);
    }
}

/// Waits for a request to end, then stops the parts in the same order as a node.
async fn end(
    mut asked: watch::Receiver<bool>,
    supervisor: Addr<PartitionSupervisor<Window>>,
    flush: watch::Sender<bool>,
    keeper: JoinHandle<()>,
) {
    if asked.wait_for(|asked| *asked).await.is_err() {
        return std::future::pending().await;
    }
    if let Ok(mut runs) = supervisor.send(Drain).await {
        let _gone = runs.wait_for(|runs| *runs == 0).await;
    }
    flush.send_replace(true);
    let _panicked = keeper.await;
}

/// One run, from the real launch to the real pipeline.
async fn copy(launch: Launch, link: Link, number: usize, fault: Fault) -> PartitionExit {
    let (brokers, node, epoch) = (Arc::clone(&link.brokers), link.node, launch.committed.partition.epoch);
    brokers.note(&format!("node {node} starts {number} under {epoch}"));
    let source = brokers.sources[number].clone();
    let checkpoint = launch.committed.partition.checkpoint.as_ref().map(|checkpoint| checkpoint.target_next);
    let hides_from = Arc::new(Mutex::new(checkpoint.filter(|_| fault == Fault::HidesTail)));
    let run = causeway_replication::run_between(
        job(launch, GivenTo::default()),
        source,
        Target { link, number, fault, hides_from },
    );
    let exit = AssertUnwindSafe(run).catch_unwind().await.unwrap_or(PartitionExit::Panicked);
    if exit == PartitionExit::Panicked {
        brokers.breaks(format!("S9: a run of {number} panicked"));
    }
    brokers.note(&format!("node {node} ends {number} under {epoch}: {exit:?}"));
    exit
}

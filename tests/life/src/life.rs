//! Lives through a history in either world.
//!
//! `setup` builds a cluster with some messages and groups. Each step is then done by `applications`, `topics`,
//! `machines`, `servers`, `operations`, `moves` or `endings`. At the end all outages are repaired, the `operator`
//! follows the advice until every link is ready, and a last switchover has to work. Then all groups consume what they
//! can get.

mod applications;
pub(crate) mod churn;
mod endings;
mod hosted;
mod links;
mod machines;
mod moves;
mod operations;
mod operator;
mod producer;
mod servers;
mod setup;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use self::applications::Consumer;
use self::endings::Move;
use self::links::Links;
use self::producer::Producer;
use crate::act::{Act, Argument, BROKERS, INSTANCES, TOPICS};
use crate::api::Api;
use crate::history::{History, Setup, Step};
use crate::ledger::{Contents, Ids, Ledger, id_of};
use crate::outcome::{Checked, Checker, Outcome};
use crate::wire::{Queue, Wire};
use crate::world::{Fault, InstanceAddresses, Server, World};

/// The topic of the bus, and the one to which its target delivers.
const EVENTS: &str = "CAUSEWAY_BUS_shop";
const DELIVERIES: &str = "deliveries";

/// Time after an outage or a change of brokers in which Causeway may not have caught up with it.
const SETTLING: Duration = Duration::from_secs(45);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BrokerState {
    Absent,
    Running,
    Drained,
    Down,
    Retired,
}

struct Instance {
    addresses: InstanceAddresses,
    brokers: [BrokerState; BROKERS.len()],
    is_cut: bool,
    /// Faults of single servers, until the next repair.
    faults: BTreeMap<Server, Fault>,
    /// Brokers that have a backup.
    backed_up: Vec<usize>,
    /// Versions of Causeway's password, at the brokers and at the nodes.
    password: u32,
    known_password: u32,
    /// True after a broker of a primary lost its store, until the next failover.
    has_lost_disks: bool,
    /// True once its retention has run.
    has_expired: bool,
    /// True while its administrator puts off the reset of offsets from before a loss.
    has_old_offsets: bool,
}

impl Instance {
    /// False if the nodes can use none of its servers, whatever their state.
    fn is_reached(&self) -> bool {
        !self.is_cut && self.password == self.known_password
    }

    fn failing_servers(&self) -> usize {
        self.faults.len() + self.brokers.iter().filter(|state| **state == BrokerState::Down).count()
    }
}

struct Life {
    setup: Setup,
    world: Box<dyn World>,
    api: Api,
    /// For the brokers' administrator and the checkers.
    admin: Wire,
    instances: Vec<Instance>,
    /// At most one node is away at a time, so that the others have a majority.
    node_away: Option<(usize, Act)>,
    /// The `name_server.instance` of the nodes.
    routed: usize,
    links: Links,
    /// The topics that applications use.
    topics: BTreeSet<&'static str>,
    producer: Producer,
    consumers: BTreeMap<&'static str, Consumer>,
    ledger: Ledger,
    /// Events that the target of the bus has delivered.
    delivered: Ids,
    settled_at: Instant,
    /// True once a move may have left topics open: it was aborted, or could not know them. Readiness has to tell.
    may_miss_topics: bool,
    /// The move that `await-end` judges.
    last_move: Option<Move>,
    /// Links that were seen at rest while their standby was unfit, with that standby.
    unfit: BTreeSet<(String, usize)>,
}

pub(crate) async fn live(world: Box<dyn World>, history: History) -> Outcome {
    let (mut life, mut marks) = (Life::start(world, history.setup).await, Vec::new());
    let lived = async {
        life.populate().await?;
        for (index, step) in history.steps.iter().enumerate() {
            tracing::info!("STEP {step}");
            marks.push((index, step.act));
            if life.take(step).await? {
                life.observe().await?;
                life.pass(step.pause).await?;
            } else {
                tracing::info!("  did not take place");
                marks.pop();
            }
        }
        life.finish().await
    };
    let violation = lived.await.err();
    if violation.is_some() {
        life.log_contents().await;
    }
    Outcome { marks, violation }
}

impl Life {
    /// Returns false if the step is impossible now, or was refused.
    async fn take(&mut self, step: &Step) -> Checked<bool> {
        use Act::*;
        self.read_links().await;
        self.check_closing()?;
        self.observe().await?;
        self.last_move.take_if(|_| !endings::keeps_move(step.act));
        let [topic, group, route_seconds] =
            [Argument::Topic, Argument::Group, Argument::RouteSeconds].map(|kind| step.value(kind));
        let [broker, node, link] = [Argument::Broker, Argument::Node, Argument::Link].map(|kind| step.index(kind));
        let (at, count) = (self.links.in_role(step.index(Argument::At), topic), step.count());
        Ok(match step.act {
            Send => self.send(topic, count).await,
            SendDelayed => self.send_delayed(topic).await,
            PutEvents => self.put_events(count).await,
            Traffic | Quiet => self.producer.set_steady(step.act == Traffic),
            Consume => self.consume(group, count).await,
            StartGroup | StopGroup => self.set_running(group, step.act == StartGroup),
            ResetToStart | ResetToEnd => self.reset(group, step.act == ResetToEnd).await,
            CreateGroup => self.create_group(group).await,
            DeleteGroup => self.delete_group(group).await,
            MoveGroup => self.move_group(group).await?,
            TrialConsumer => self.try_consumer(group, count).await,

            CreateTopic => self.create_topic(topic).await,
            GrowTopic => self.grow_topic(topic, at).await,
            ShrinkTopic => self.shrink_topic(topic, at).await?,
            DeleteTopic => self.delete_topic(topic, &[at]).await?,
            DeleteTopicEverywhere => self.delete_topic(topic, &self.links.instances()).await?,
            RecreateTopic => self.delete_topic(topic, &[at]).await? && self.create_topic(topic).await,
            CloseFiles | Expire | CleanExpiredQueues => self.retain(at, step.act).await,

            AddBroker => self.add_broker(at).await,
            DrainBroker => self.drain_broker(at, broker).await,
            RetireBroker => self.retire_broker(at, broker).await?,
            RestartBroker | KillBroker | EmptyBroker => self.strike(at, &[broker], step.act).await,
            LoseInstance | EmptyInstance => self.strike(at, &self.running(at), step.act).await,
            PromoteSlave => self.promote_slave(at, broker, count).await?,
            ChangePassword => self.change_password(at).await,
            CutLine => self.set_cut(at, true),
            CutBroker => self.spoil_broker(at, broker, Fault::Cut),
            FillDisk => self.spoil_broker(at, broker, Fault::Full),
            BackUp => self.back_up(at).await,
            RestoreBackup => self.restore_backup(at).await,
            CutNameServer => self.spoil_name_servers(at, step, Fault::Cut),
            KillNameServer => self.spoil_name_servers(at, step, Fault::Down),
            EmptyNameServer => self.spoil_name_servers(at, step, Fault::Empty),
            StaleNameServer => self.spoil_name_servers(at, step, Fault::Stale),
            KillNode | RestartNode | FreezeNode | IsolateNode | ReplaceNode => self.strike_node(node, step.act).await,
            Repair => self.repair().await,

            FollowAdvice => self.follow_advice(30).await?.has_acted,
            Switchover => self.switch_over(link, route_seconds).await?,
            BeginSwitchover => self.begin_switchover(link, route_seconds, None).await.is_ok(),
            SwitchoverUntil => self.switch_until(step.value(Argument::Phase)).await?,
            AwaitEnd => self.await_end().await?,
            Failover => self.fail_over(&self.links.movable(link)).await?,
            CopyDivergence | DropDivergence => self.decide(step.act == DropDivergence).await?,
            SiteSwitchover | SiteFailover | SiteAbort | SiteRetry | SiteSkip => self.operate_site(step.act).await,
            Abort | PauseLink | ResumeLink | Refill | FollowGroup | SyncSettings | StartDrill | EndDrill => {
                self.operate(step.act, link, group).await
            }
            ReselectTopic => self.reselect(topic).await?,
            MoveTopics => self.move_topics().await,
            RecreateLink => self.recreate_link(link).await?,
            AddLink => self.add_link().await,
            ReplaceInstance => self.replace_instance().await?,
        })
    }

    /// Lets the applications run for so many seconds.
    async fn pass(&mut self, seconds: u64) -> Checked {
        for second in 0..seconds {
            let next = Instant::now() + Duration::from_secs(1);
            self.run_producer().await;
            self.run_consumers().await;
            if second % 5 == 4 {
                self.read_links().await;
                self.check_closing()?;
            }
            self.check_primaries().await?;
            sleep_until(next).await;
        }
        Ok(())
    }

    async fn finish(&mut self) -> Checked {
        tracing::info!("END repair, and follow the advice");
        self.repair().await;
        self.producer.set_steady(false);
        self.pass(self.producer.seconds_until_due()).await?;
        self.send_to_all().await;
        self.follow_advice(45).await?;
        self.recreate_lost_topics().await?;
        self.become_ready().await?;
        self.move_groups().await?;
        self.become_ready().await?;
        self.check_copies().await?;
        self.log_contents().await;
        tracing::info!("END switch over");
        self.settled_at = Instant::now();
        self.switch_over(0, "0").await?;
        self.move_groups().await?;
        self.send_to_all().await;
        self.check_consumers().await
    }

    /// Reads all messages from the brokers that run.
    async fn observe(&mut self) -> Checked {
        for at in 0..self.instances.len() {
            for broker in self.running(at) {
                let mut contents = Contents::new();
                for queue in self.queues_of(at, broker, &[TOPICS.as_slice(), &[EVENTS, DELIVERIES]].concat()).await {
                    let (records, _) = self.admin.read(&queue, 0, usize::MAX).await;
                    let held = records.iter().filter_map(|record| Some((record.queue_offset, id_of(record)?)));
                    if queue.topic == DELIVERIES {
                        self.delivered.extend(held.map(|(_, id)| id));
                    } else {
                        contents.insert((queue.topic, queue.id), held.collect());
                    }
                }
                self.ledger.instances[at].brokers[broker] = contents;
            }
        }
        let is_undecided = |at| self.links.0.iter().any(|link| link.standby == at && link.is_undecided());
        self.ledger.update(|topic| self.links.primary_of(topic), is_undecided);
        self.ledger.check_stores()
    }

    async fn check_copies(&mut self) -> Checked {
        self.eventually(async |life| {
            for topic in life.topics.clone() {
                for link in life.links.clone().of_topic(topic) {
                    let lost = life.ledger.instances[link.standby].lost_before_link.clone();
                    let needed = life.needed_among(&lost, topic, link.primary).await;
                    life.ledger.check_copies(topic, link.primary, link.standby, &needed)?;
                }
            }
            Ok(())
        })
        .await
    }

    /// Those of some messages that the offset of a group has not passed at an instance.
    async fn needed_among(&mut self, ids: &Ids, topic: &str, at: usize) -> Ids {
        let mut needed = Ids::new();
        for broker in self.running(at) {
            for (&(of, id), held) in &self.ledger.instances[at].brokers[broker] {
                let held = Vec::from_iter(held.iter().filter(|(_, message)| of == topic && ids.contains(message)));
                let queue = Queue { address: self.world.broker_address(at, broker), topic: of, id };
                let readers = self.ledger.groups.iter().filter(|(_, account)| account.topics.contains(&of));
                for (group, _) in readers.filter(|_| !held.is_empty()) {
                    let next = self.admin.committed(&queue, group).await.unwrap_or(i64::MAX);
                    needed.extend(held.iter().filter(|(offset, _)| next <= *offset).map(|(_, message)| *message));
                }
            }
        }
        needed
    }

    /// Gives the last messages time to arrive.
    async fn eventually(&mut self, check: impl AsyncFn(&mut Self) -> Checked) -> Checked {
        for seconds in [1, 2, 5, 15, 40] {
            self.observe().await?;
            if check(self).await.is_ok() {
                return Ok(());
            }
            self.pass(seconds).await?;
        }
        self.observe().await?;
        check(self).await
    }

    async fn check_primaries(&mut self) -> Checked {
        if !self.is_settled() {
            return Ok(());
        }
        for topic in self.topics.clone() {
            // The instances are asked in turn, so a move between two requests could deceive a single look.
            if self.open_at(topic).await.len() > 1
                && let open @ [_, _, ..] = &self.open_at(topic).await[..]
            {
                if self.may_miss_topics && self.findings().await.iter().any(|found| found.kind == "standby_open") {
                    self.unsettle();
                    break;
                }
                return Checker::Primary
                    .fails(format!("{topic} is open at {:?}", Vec::from_iter(open.iter().map(|at| INSTANCES[*at]))));
            }
        }
        Ok(())
    }

    fn has_outage(&self) -> bool {
        self.node_away.is_some() || self.instances.iter().any(|at| !at.is_reached() || at.failing_servers() > 0)
    }

    fn is_settled(&self) -> bool {
        !self.has_outage() && Instant::now() >= self.settled_at
    }

    fn unsettle(&mut self) {
        self.settled_at = Instant::now() + SETTLING;
    }

    fn running(&self, at: usize) -> Vec<usize> {
        let runs =
            |broker: &usize| matches!(self.instances[at].brokers[*broker], BrokerState::Running | BrokerState::Drained);
        (0..BROKERS.len()).filter(runs).collect()
    }

    /// Addresses of the brokers that run.
    fn addresses(&self, at: usize) -> Vec<String> {
        self.running(at).into_iter().map(|broker| self.world.broker_address(at, broker)).collect()
    }

    /// Administrators change topics and groups only while all brokers run.
    fn is_whole(&self, at: usize) -> bool {
        !self.instances[at].brokers.contains(&BrokerState::Down)
    }

    /// The readable queues of topics.
    async fn queues(&mut self, at: usize, topics: &[&'static str]) -> Vec<Queue> {
        let mut queues = Vec::new();
        for broker in self.running(at) {
            queues.extend(self.queues_of(at, broker, topics).await);
        }
        queues
    }

    async fn queues_of(&mut self, at: usize, broker: usize, topics: &[&'static str]) -> Vec<Queue> {
        let address = &self.world.broker_address(at, broker);
        let table = self.admin.topics(address).await;
        let ids = |topic: &str| 0..table[topic]["readQueueNums"].as_u64().unwrap_or(0);
        topics
            .iter()
            .flat_map(|topic| ids(topic).map(move |id| Queue { address: address.clone(), topic, id }))
            .collect()
    }

    /// Logs the messages of each queue as last seen, and the offsets of its groups.
    async fn log_contents(&mut self) {
        if !tracing::enabled!(tracing::Level::INFO) {
            return;
        }
        for (at, instance) in INSTANCES.iter().enumerate().take(self.instances.len()) {
            for broker in self.running(at) {
                for (&(topic, id), held) in &self.ledger.instances[at].brokers[broker] {
                    let (queue, mut offsets) =
                        (Queue { address: self.world.broker_address(at, broker), topic, id }, String::new());
                    for (group, _) in self.ledger.groups.iter().filter(|(_, account)| account.topics.contains(&topic)) {
                        offsets.extend(
                            self.admin.committed(&queue, group).await.map(|offset| format!(" {group}={offset}")),
                        );
                    }
                    let (first, ids) =
                        (held.first().map_or(0, |(offset, _)| *offset), Vec::from_iter(held.iter().map(|(_, id)| id)));
                    tracing::info!("  | {instance} {topic} {}/{id} from {first}: {ids:?}{offsets}", BROKERS[broker]);
                }
            }
        }
    }
}

//! Every step of a move meets every loss that lasts, and ends.

use tokio::task::LocalSet;

use super::*;

/// Servers that are lost: a broker, a name server, all name servers, everything.
const LOSSES: [&[&str]; 4] = [&["a"], &["x"], &["x", "y"], &["a", "b", "x", "y"]];

const DEADLINE: u32 = 60;

#[derive(Debug, Clone, Copy)]
struct Case {
    kind: OperationKind,
    step: OperationStep,
    at: &'static str,
    lost: &'static [&'static str],
    fault: Fault,
    aborts: bool,
}

impl Case {
    async fn until(self, shared: &Shared, what: &str, is_done: impl Fn(&World) -> bool) {
        for _ in 0..200 {
            if is_done(&shared.get()) {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
        panic!("{self:?} never reaches {what}:\n{}", shared.get().events.join("\n"));
    }

    async fn run(self, secrets: &Arc<SecretStore>) {
        let shared = Shared(Arc::new(Mutex::new(World::new(1))));
        let (network, flowing) = (shared.clone(), shared.clone());
        set_network(Some(std::rc::Rc::new(network)));
        spawn_local(node(shared.clone(), NodeId(1), pool(&shared, secrets)));
        spawn_local(async move {
            loop {
                sleep(Duration::from_secs(1)).await;
                let mut world = flowing.get();
                world.instances.values_mut().for_each(Instance::register_all);
                world.flow(NodeId(1));
                world.replica.state.partitions.values_mut().for_each(|partition| partition.owner = None);
                world.publish();
            }
        });
        shared.get().begin(self.kind, name("hohhot"), 0, Some(DEADLINE));
        let is_at_step = |view: &Arc<State>| view.links[&name("dr")].operation.as_ref().unwrap().step == self.step;
        drop(shared.watch().wait_for(is_at_step).await.unwrap());
        for server in self.lost {
            let until = Instant::now() + Duration::from_secs(86_400);
            shared.get().instances.get_mut(&name(self.at)).unwrap().spoil(server, self.fault, until);
        }
        let abort = || shared.get().apply(Command::AbortOperation { link: name("dr") });
        if self.aborts {
            assert!(!matches!(abort(), Outcome::Refused(_)), "{self:?}");
        }
        self.until(&shared, "its end", |world| !world.link().is_moving()).await;
        let link = shared.get().link();
        if link.primary == name("qingdao") {
            assert!(link.extensions.unfinished.is_some(), "{self:?} turns back in silence");
        }
        if link.primary != name(self.at) || self.lost.len() == 1 {
            assert!(is_open(&shared.get(), "b"), "{self:?} leaves a healthy broker closed");
        }
        if self.kind == OperationKind::Switchover && self.at == "hohhot" && self.lost.len() > 1 {
            assert_eq!(link.primary, name("qingdao"), "{self:?}");
        }
        // A failover that only waits to close the lost instance.
        abort();
        let link = shared.get().link();
        assert_eq!(link.operation, None, "{self:?}");
        assert!(is_open(&shared.get(), "a") || link.unopened().is_some(), "{self:?} hides a closed broker");

        shared.get().instances.values_mut().for_each(|instance| instance.faults.clear());
        self.until(&shared, "an open primary", |world| !is_busy(&world.link())).await;
        assert!(BROKERS.iter().all(|broker| is_open(&shared.get(), broker)), "{self:?}");
        let to = link.standby().clone();
        let copy = Command::SkipUncopied { link: name("dr"), of: to.clone(), stretches: Vec::new(), is_decided: true };
        shared.get().apply(copy);
        shared.get().begin(OperationKind::Switchover, to.clone(), 0, None);
        self.until(&shared, "the next move", |world| world.link().primary == to && !is_busy(&world.link())).await;
    }
}

fn is_open(world: &World, broker: &str) -> bool {
    world.instances[&world.link().primary].brokers[broker].topics.values().all(|topic| topic.is_open)
}

fn meet_every_loss(kind: OperationKind, steps: &[OperationStep], aborts: bool) {
    let folder = tempfile::tempdir().unwrap();
    let secrets = Arc::new(SecretStore::open(folder.path()).unwrap());
    for (step, at) in steps.iter().flat_map(|step| [(*step, "qingdao"), (*step, "hohhot")]) {
        for (lost, fault) in LOSSES.into_iter().flat_map(|lost| [(lost, Fault::Down), (lost, Fault::Silent)]) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
            LocalSet::new().block_on(&runtime.unwrap(), Case { kind, step, at, lost, fault, aborts }.run(&secrets));
            set_network(None);
        }
    }
}

const SWITCHOVER: [OperationStep; 3] = [OperationStep::Closing, OperationStep::Draining, OperationStep::Opening];

#[test]
fn a_switchover_ends_by_its_deadline() {
    meet_every_loss(OperationKind::Switchover, &SWITCHOVER, false);
}

#[test]
fn an_aborted_switchover_ends() {
    meet_every_loss(OperationKind::Switchover, &SWITCHOVER, true);
}

#[test]
fn an_aborted_failover_ends() {
    meet_every_loss(OperationKind::Failover, &[OperationStep::Opening, OperationStep::Closing], true);
}

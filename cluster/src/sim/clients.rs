//! Clients of the group: they initialise it, and then send proposals, reads and membership changes to any node,
//! regardless of its state.

use causeway_core::command::{CURRENT_VERSION, Command, Envelope, NewPartition};
use causeway_core::ids::{ClusterId, InstanceIdentity, NodeId, Timestamp};
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_core::node::{JoinToken, MemberRole, ProcessId};
use causeway_core::outcome::Outcome;
use causeway_core::state::State;
use causeway_core::stream::StreamSpec;
use causeway_core::topic::{Endpoint, QueueId, StartPosition};
use tokio::sync::oneshot;

use super::duties::{any_change, is_set_up, spec};
use super::node::{Call, PendingCall};
use super::residents::Requester;
use super::world::{NodeEvent, World};
use super::{Defect, Violation};
use crate::raft::encode_command;
use crate::raft::membership::{ChangeMember, MemberChange};
use crate::raft::reads::Read;
use crate::raft::replica::Proposal;
use crate::raft::transfer::Transfer;

/// Number of nodes admitted at the beginning.
pub(super) const NODES: u64 = 5;
/// Maximum number of nodes ever admitted. Clients also remove some.
const MAXIMUM_NODES: u64 = 7;

pub(super) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

impl World {
    /// Performs a random client action.
    pub(super) fn work(&mut self) -> Result<(), Violation> {
        let running: Vec<NodeId> = self.nodes.values().filter(|node| node.life.is_some()).map(|node| node.id).collect();
        let Some(at) = self.random.pick(&running) else { return Ok(()) };
        let Some((life, _)) = self.life(at) else { return Ok(()) };
        let view = life.replica.state();
        let committed = NodeId(self.random.within(1..self.history.state().highest_node.0 + 1));
        // If all nodes drain, no partition can be assigned.
        if let Some((node, _)) = view.nodes.iter().find(|(_, node)| node.draining && self.is_calm()) {
            self.propose(at, Command::SetDraining { node: *node, draining: false });
            return Ok(());
        }
        // With residents, changes are less frequent, so that partitions can make progress in between.
        let wishes = !self.is_calm() && (!self.setup.has_residents || self.random.chance(150));
        let draw = self.random.within(if wishes { 0..100 } else { 0..75 });
        match draw {
            _ if !is_set_up(&view) => self.propose(at, next_to_set_up(&view, self.setup.partitions)),
            0..50 => {
                let number = self.random.within(0..40);
                self.propose(at, Command::PutToken { name: name(&format!("token-{number}")), hash: [7; 32] });
            }
            50..75 => self.read(at)?,
            75..80 => {
                let kind = self.random.within(0..4);
                self.change(at, any_change(committed, kind));
            }
            80..84 => self.transfer_to_successor(at, committed),
            _ => {
                if let Some(command) = self.operator_command(committed, &view) {
                    self.propose(at, command);
                }
            }
        }
        Ok(())
    }

    /// A random change requested by operators.
    fn operator_command(&mut self, node: NodeId, view: &State) -> Option<Command> {
        let roles = [MemberRole::Voter, MemberRole::Voter, MemberRole::Learner];
        Some(match self.random.within(0..20) {
            0..6 => Command::SetRole { node, role: self.random.pick(&roles)? },
            6..10 => Command::SetDraining { node, draining: self.random.chance(400) },
            10..16 => {
                let partitions: Vec<_> = view.partitions.iter().collect();
                let (id, partition) = self.random.pick(&partitions)?;
                Command::Move { partition: id.clone(), epoch: partition.epoch, to: node }
            }
            16..18 if view.nodes.len() > 3 => Command::RemoveNode { node },
            _ if view.highest_node.0 < MAXIMUM_NODES => next_to_admit(view),
            _ => return None,
        })
    }

    /// Proposes a command at the node that `at` considers to be the leader.
    pub(super) fn propose(&mut self, at: NodeId, command: Command) {
        self.propose_for(at, command, None);
    }

    /// Like [`Self::propose`], with a receiver for the outcome.
    pub(super) fn propose_for(&mut self, at: NodeId, command: Command, requester: Option<Requester>) {
        let Some((life, _)) = self.life(at) else { return };
        match life.status.leader {
            Some(leader) if leader != at => self.post(at, leader, NodeEvent::Asked(Box::new(command), requester)),
            // Also without a known leader. The proposal then has to be rejected.
            _ => self.propose_here(at, command, None, false, requester),
        }
    }

    /// Proposes a command at this replica, optionally only in a certain term. `moves_partitions` is set while nodes are
    /// denied leases because of the command.
    pub(super) fn propose_here(
        &mut self,
        at: NodeId,
        command: Command,
        term: Option<u64>,
        moves_partitions: bool,
        requester: Option<Requester>,
    ) {
        let request = self.request();
        let time = Timestamp(i64::try_from(self.now).unwrap());
        let envelope = Envelope { version: CURRENT_VERSION, request, at: time, command };
        let data = encode_command(&envelope).unwrap();
        let (reply, answer) = oneshot::channel();
        self.wait(at, PendingCall::Outcome { request, moves_partitions, requester, answer });
        self.arrive(at, Call::Propose(Proposal { data, request, term, reply }));
    }

    pub(super) fn change(&mut self, at: NodeId, change: MemberChange) {
        let request = self.request();
        let (reply, answer) = oneshot::channel();
        self.wait(at, PendingCall::Outcome { request, moves_partitions: false, requester: None, answer });
        self.arrive(at, Call::Change(ChangeMember { change, request, reply }));
    }

    pub(super) fn transfer_to_successor(&mut self, at: NodeId, to: NodeId) {
        let (reply, answer) = oneshot::channel();
        self.wait(at, PendingCall::Transfer { answer });
        self.arrive(at, Call::Transfer(Transfer { to, reply }));
    }

    fn read(&mut self, at: NodeId) -> Result<(), Violation> {
        let floor = self.history.answered();
        if self.setup.defect == Some(Defect::UnconfirmedRead) {
            let Some(applied) = self.life(at).map(|(life, _)| life.status.applied) else { return Ok(()) };
            return self.history.read(applied, floor, applied);
        }
        let request = self.request();
        let (reply, answer) = oneshot::channel();
        self.wait(at, PendingCall::Read { floor, answer, lease: None });
        self.arrive(at, Call::Read(Read { request, reply }));
        Ok(())
    }

    /// Checks an acknowledged outcome against the history.
    pub(super) fn answered(&mut self, request: u128, outcome: &Outcome) -> Result<(), Violation> {
        let position = self.history.outcome(request, outcome)?;
        self.stats.answered += 1;
        self.judge_durability(position)
    }
}

/// The next command for initialising the cluster.
fn next_to_set_up(view: &State, partitions: u32) -> Command {
    let stream = view.streams.values().next();
    if view.cluster.is_none() {
        Command::Initialise { cluster: ClusterId(1) }
    } else if view.nodes.is_empty() {
        Command::StartNode { node: NodeId(1), spec: spec(NodeId(1)), process: ProcessId(0) }
    } else if view.highest_node.0 < NODES {
        next_to_admit(view)
    } else if let Some(missing) = ["one", "two"].into_iter().find(|text| !view.instances.contains_key(&name(text))) {
        instance(missing)
    } else if let Some(stream) = stream {
        let queue = |queue| QueueId { broker: "broker".to_owned(), queue };
        let partition = |number| NewPartition { source: queue(number), target: queue(number) };
        Command::AddPartitions { stream: stream.id, partitions: (0..partitions).map(partition).collect() }
    } else {
        let end = |instance: &str| Endpoint { instance: name(instance), topic: "orders".to_owned() };
        let (source, target) = (end("one"), end("two"));
        Command::create_stream(StreamSpec::new(name("orders"), source, target, StartPosition::Earliest))
    }
}

/// The next command for admitting a node: first issue a token, then use it.
fn next_to_admit(view: &State) -> Command {
    let id = view.highest_node.0 + 1;
    let hash = [u8::try_from(id).unwrap(); 32];
    if view.join_tokens.contains_key(&hash) {
        return Command::AdmitNode { token: hash, spec: spec(NodeId(id)) };
    }
    let role = if id.is_multiple_of(4) { MemberRole::Learner } else { MemberRole::Voter };
    Command::IssueJoinToken { hash, token: JoinToken { role, expires_at: Timestamp(i64::MAX) } }
}

fn instance(text: &str) -> Command {
    let spec = InstanceSpec::new(name(text), name("qingdao"), vec!["127.0.0.1:9876".to_owned()]);
    let identity = InstanceIdentity(u64::try_from(text.len()).unwrap() + u64::from(text == "one"));
    Command::put_instance(spec, identity, None)
}

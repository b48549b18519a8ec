//! Periodic tasks of a node: renewing its lease, announcing its start and releasing partitions. As the leader, it also
//! assigns partitions and changes the membership.

use std::collections::BTreeSet;

use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_core::node::{MemberRole, NodeSpec};
use causeway_core::partition::{Assignment, PartitionId};
use causeway_core::plan::{Limits, Members, next_member_change, plan};
use causeway_core::state::State;

use super::clients::{NODES, name};
use super::node::{Life, PendingCall};
use super::world::{NodeEvent, World};
use super::{Defect, Violation};
use crate::raft::membership::MemberChange;
use crate::status::MemberStatus;

impl World {
    /// Runs all periodic tasks of a node once.
    pub(super) fn duties(&mut self, id: NodeId) -> Result<(), Violation> {
        self.ask_for_lease(id)?;
        let Some((life, _)) = self.life(id) else { return Ok(()) };
        let (view, process, leads) = (life.replica.state(), life.process(), life.status.ready);
        // The expected results of seeds with residents are based on runs without this condition.
        let finds_leader = life.status.leader.is_some() || self.setup.has_residents;
        let start = Command::StartNode { node: id, spec: spec(id), process };
        match view.nodes.get(&id).map(|node| node.process) {
            Some(latest) if latest == process => {}
            // Like `Group::announce_start`: a node to which nobody sends messages may know itself, but no leader.
            Some(_) if finds_leader => self.propose(id, start),
            _ => self.announce_start(id, start),
        }
        // Residents release their partitions themselves.
        let partitions_to_release =
            if self.setup.has_residents { Vec::new() } else { partitions_to_release(&view, id) };
        for (partition, Assignment { epoch, .. }) in partitions_to_release {
            if let Some(life) = self.life_mut(id) {
                life.holder.release(&partition, epoch);
            }
            self.propose(id, Command::Release { partition, node: id, epoch, checkpoint: None, settled: true });
        }
        // The move was cancelled, but the release may still be committed. So the owner only continues under a new
        // epoch.
        for (partition, epoch) in self.life(id).map(|(life, _)| life.holder.stuck(id, &view)).unwrap_or_default() {
            self.propose(id, Command::Assign { partition, node: id, epoch: epoch.next() });
        }
        // Before that, the set of nodes is not known yet.
        if leads && is_set_up(&view) {
            self.assign_partitions(id, &view);
            self.change_membership(id, &view);
        }
        Ok(())
    }

    /// Announces the start of a node that receives no messages yet, through a random other node.
    fn announce_start(&mut self, id: NodeId, start: Command) {
        let others: Vec<NodeId> = self.nodes.keys().copied().filter(|other| *other != id).collect();
        let through = self.random.pick(&others).and_then(|other| self.life(other));
        if let Some(leader) = through.and_then(|(life, _)| life.status.leader)
            && self.history.state().nodes.contains_key(&id)
        {
            self.post(id, leader, NodeEvent::Asked(Box::new(start), None));
        }
    }

    /// Proposes the commands of the planner. Nodes that lose partitions get no lease until the results are known.
    fn assign_partitions(&mut self, id: NodeId, view: &State) {
        let Some((life, _)) = self.life(id).filter(|(life, _)| !is_moving_partitions(life)) else { return };
        let term = life.status.term;
        let commands = plan(view, &life.leadership.conditions(term, view), Limits::default());
        let loser = |command: &Command| causeway_core::plan::loser(view, command);
        let losers: BTreeSet<NodeId> = commands.iter().filter_map(loser).collect();
        if self.setup.defect != Some(Defect::LeaseWhileTaking) {
            life.leadership.suspend_leases(term, losers.iter().copied());
        }
        self.wake(&losers);
        for command in commands {
            let moves_partitions = loser(&command).is_some();
            self.stats.takeovers += u64::from(moves_partitions);
            self.propose_here(id, command, Some(term), moves_partitions, None);
        }
    }

    /// Grants leases again, if no assignment that takes partitions is pending any more.
    pub(super) fn resume_leases(&mut self, id: NodeId) {
        let Some((life, _)) = self.life(id).filter(|(life, _)| life.status.ready && !is_moving_partitions(life)) else {
            return;
        };
        life.leadership.resume_leases(life.status.term);
    }

    /// Performs the next membership change required by the state, if any.
    fn change_membership(&mut self, id: NodeId, view: &State) {
        let Some((life, _)) = self.life(id) else { return };
        let members = members(life);
        if let Some(change) = next_member_change(view, &members) {
            self.change(id, change);
        } else if desired_role(view, id) != Some(MemberRole::Voter)
            && let Some(successor) =
                members.voters.iter().find(|voter| desired_role(view, **voter) == Some(MemberRole::Voter))
        {
            self.transfer_to_successor(id, *successor);
        }
    }

    /// Returns true if the membership matches the state.
    pub(super) fn members_are_as_wanted(&self) -> bool {
        let (view, membership) = (self.history.state(), self.history.membership());
        let of = |role| view.nodes.iter().filter(move |(_, node)| node.role == role).map(|(id, _)| *id);
        of(MemberRole::Voter).eq(membership.voters) && of(MemberRole::Learner).eq(membership.learners)
    }
}

/// Returns true if an assignment that takes a partition from a node is pending.
fn is_moving_partitions(life: &Life) -> bool {
    life.waiting.iter().any(|(_, pending)| matches!(pending, PendingCall::Outcome { moves_partitions: true, .. }))
}

fn partitions_to_release(view: &State, me: NodeId) -> Vec<(PartitionId, Assignment)> {
    let moving = view.partitions.iter().filter(|(_, partition)| partition.moving_to.is_some());
    let owned = moving.filter_map(|(id, partition)| Some((id.clone(), partition.assignment()?)));
    owned.filter(|(_, assignment)| assignment.node == me).collect()
}

/// Returns true if all initial nodes were admitted and there are partitions to assign.
pub(super) fn is_set_up(view: &State) -> bool {
    view.highest_node.0 >= NODES && !view.partitions.is_empty()
}

fn desired_role(view: &State, node: NodeId) -> Option<MemberRole> {
    view.nodes.get(&node).map(|node| node.role)
}

pub(super) fn spec(id: NodeId) -> NodeSpec {
    NodeSpec {
        name: name(&format!("node-{id}")),
        region: name("qingdao"),
        address: Some(format!("node-{id}:1")),
        supports: causeway_core::command::CURRENT_VERSION,
    }
}

fn members(life: &Life) -> Members {
    let (voters, learners): (Vec<&MemberStatus>, Vec<&MemberStatus>) =
        life.status.members.iter().partition(|member| member.is_voter());
    let near = |matched: u64| life.status.last_index.saturating_sub(matched) < 64;
    let caught_up = learners.iter().filter(|member| member.progress.is_some_and(|at| at.active && near(at.matched)));
    Members {
        caught_up: caught_up.map(|member| member.node).collect(),
        voters: voters.iter().map(|member| member.node).collect(),
        learners: learners.iter().map(|member| member.node).collect(),
        // Rejected changes are retried in the next round.
        changing: false,
        leader: life.status.leader.unwrap_or_default(),
    }
}

/// A membership change requested without any knowledge.
pub(super) fn any_change(node: NodeId, kind: u64) -> MemberChange {
    match kind {
        0 => MemberChange::AddLearner(node),
        1 => MemberChange::Promote(node),
        2 => MemberChange::Demote(node),
        _ => MemberChange::Remove(node),
    }
}

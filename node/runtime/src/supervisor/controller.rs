//! Leader duties: gives every partition an owner, and every node the Raft membership that it should have.
//!
//! [`control`] is the loop, [`causeway_core::plan`] makes the decisions. A node that does not lead does nothing.
//! Level-triggered: the next check finishes a plan that was carried out in part. The liveness of nodes changes with
//! time alone, so there is a check at least every [`INTERVAL`].
//!
//! Partitions are moved for balance only if nothing has changed for a while ([`RebalanceCooldown`]).
//!
//! A partition is taken from a node only while that node cannot get a lease:
//! 1. [`Authority::suspend_leases`] blocks its leases, then its liveness is checked again.
//! 2. All assignments are proposed into the log of the term in which the liveness was read.
//! 3. Its leases resume only after each of these proposals is applied, or certain never to be.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use causeway_cluster::liveness::LivenessSnapshot;
use causeway_core::command::Command;
use causeway_core::ids::NodeId;
use causeway_core::node::{Liveness, MemberRole};
use causeway_core::outcome::Outcome;
use causeway_core::plan::{Limits, Members, loser, next_member_change, plan};
use causeway_core::state::State;
use futures::StreamExt;
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use crate::supervisor::authority::Authority;
use crate::supervisor::cooldown::RebalanceCooldown;
use crate::supervisor::stuck_membership::{Step, StuckMembershipWarning};
use crate::supervisor::view_changes::view_changes;

/// Changes of the committed state within this time are planned for together.
const PAUSE: Duration = Duration::from_millis(20);

/// Interval of checks while the committed state does not change. Delays the takeover of a dead node's partitions by as
/// much.
const INTERVAL: Duration = Duration::from_millis(50);

/// Half of the proposals that may wait at once.
const PROPOSALS_AT_ONCE: usize = 2_048;

/// With more partitions than this, a pause for each of them follows a plan, in which further changes gather.
const MANY_PARTITIONS: u32 = 16_384;
const PAUSE_OF_PARTITION: Duration = Duration::from_micros(10);

/// Timeout of a proposal.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause after a failed proposal, before the next check.
const RETRY: Duration = Duration::from_secs(1);

/// Plans on every change of the committed state, and at intervals, until the cluster handle is gone.
pub async fn control<A: Authority>(authority: A) {
    let mut changes = pin!(view_changes(authority.watch(), PAUSE));
    let mut memory = ControllerState::default();
    loop {
        if !look(&authority, &mut memory).await {
            tokio::time::sleep(RETRY).await;
        }
        match timeout(INTERVAL, changes.next()).await {
            Ok(Some(_)) | Err(_) => {}
            Ok(None) => return,
        }
    }
}

/// State kept between two checks.
#[derive(Default)]
struct ControllerState {
    /// Term in which the outcome of an assignment is still unknown.
    unsettled: Option<u64>,
    cooldown: RebalanceCooldown,
    stuck_membership: StuckMembershipWarning,
    /// Input of the last plan, if that plan was empty.
    at_rest: Option<Grounds>,
}

/// Input of a plan: the same input gives the same plan. Compared far more often than a plan is made, so it holds no
/// loads, only whether they changed.
#[derive(PartialEq)]
struct Grounds {
    term: u64,
    view: Planned,
    signs: LivenessSnapshot,
    limits: Limits,
}

/// A view that is equal to another one if the planner sees no difference. It does not look at progress.
struct Planned(Arc<State>);

impl PartialEq for Planned {
    fn eq(&self, other: &Self) -> bool {
        let (one, other) = (&self.0, &other.0);
        Arc::ptr_eq(one, other)
            || (one.nodes == other.nodes
                && one.instances == other.instances
                && one.cluster_version == other.cluster_version
                && Arc::ptr_eq(&one.catalog, &other.catalog)
                && one.readers == other.readers
                && one.streams_changed_since(other).is_empty())
    }
}

/// Runs one check. Returns whether every proposal was committed or refused.
async fn look<A: Authority>(authority: &A, memory: &mut ControllerState) -> bool {
    let Some((term, signs)) = authority.liveness_snapshot() else {
        memory.stuck_membership.forget();
        return true;
    };
    if memory.unsettled == Some(term) {
        if !barrier(authority, term).await {
            return false;
        }
        authority.resume_leases(term);
    }
    memory.unsettled = None;
    let view = authority.view();
    let balances = memory.cooldown.look(term, &view, &signs.nodes, Instant::now());
    // Each plan goes through all partitions, so their number must not grow with the cluster.
    let placements = (view.partitions.len() / 8).max(Limits::default().placements);
    let limits = Limits { placements, balances, ..Limits::default() };
    let partitions = u32::try_from(view.partitions.len()).unwrap_or(u32::MAX);
    let mut grounds = Grounds { term, view: Planned(view), signs, limits };
    let rests = memory.at_rest.as_ref() == Some(&grounds);
    let done = if rests { Placing::Rests } else { place(authority, &mut grounds).await };
    memory.at_rest = (done == Placing::Rests).then_some(grounds);
    if done == Placing::Unsettled {
        memory.unsettled = Some(term);
    }
    reconcile_members(authority, &mut memory.stuck_membership).await;
    if !rests && partitions > MANY_PARTITIONS {
        tokio::time::sleep(PAUSE_OF_PARTITION.saturating_mul(partitions)).await;
    }
    matches!(done, Placing::Rests | Placing::Done)
}

/// Result of one plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Placing {
    /// The plan was empty.
    Rests,
    /// Every proposal was committed or refused, or the plan was stale.
    Done,
    /// A proposal failed. The next check plans again.
    Failed,
    /// Like `Failed`, and the assignments may still take a partition from a node until a later entry is committed.
    Unsettled,
}

async fn place<A: Authority>(authority: &A, grounds: &mut Grounds) -> Placing {
    let &mut Grounds { term, view: Planned(ref view), ref mut signs, limits } = grounds;
    // In another term, the next check plans again.
    let Some((_, conditions)) = authority.conditions().filter(|(now, _)| *now == term) else { return Placing::Done };
    // Input of this plan. Its loads are the current ones or newer.
    signs.nodes.clone_from(&conditions.nodes);
    let commands = plan(view, &conditions, limits);
    if commands.is_empty() {
        return Placing::Rests;
    }
    let losers: BTreeSet<NodeId> = commands.iter().filter_map(|command| loser(view, command)).collect();
    if losers.is_empty() {
        return if carry_out(authority, term, commands).await { Placing::Done } else { Placing::Failed };
    }
    authority.suspend_leases(term, losers.iter().copied().collect());
    let still_down = authority.liveness_snapshot().is_some_and(|(now, signs)| {
        now == term && losers.iter().all(|node| signs.nodes.get(node) == Some(&Liveness::Down))
    });
    if still_down && !carry_out(authority, term, commands).await {
        return Placing::Unsettled;
    }
    // If a node asked for a lease in the meantime, the plan is stale.
    authority.resume_leases(term);
    Placing::Done
}

/// Returns whether all commands were committed or refused.
async fn carry_out<A: Authority>(authority: &A, term: u64, commands: Vec<Command>) -> bool {
    for together in commands.chunks(PROPOSALS_AT_ONCE) {
        if !propose_together(authority, term, together).await {
            return false;
        }
    }
    true
}

/// Commands that are proposed together share disk barriers and round trips between regions.
async fn propose_together<A: Authority>(authority: &A, term: u64, commands: &[Command]) -> bool {
    let proposals =
        commands.iter().map(|command| timeout(PROPOSAL_TIMEOUT, authority.propose_in(term, command.clone())));
    let answers = join_all(proposals).await;
    let failed = answers.iter().filter(|answer| !matches!(answer, Ok(Ok(_)))).count();
    for answer in &answers {
        // A change in the meantime made the plan stale, and that change triggers the next check.
        if let Ok(Ok(Outcome::Refused(refusal))) = answer {
            tracing::debug!(%refusal, "assignment refused");
        }
    }
    if let Some(error) = answers.iter().find_map(|answer| answer.as_ref().ok()?.as_ref().err()) {
        tracing::warn!(%error, failed, "assignments not committed; they are planned again");
    } else if failed > 0 {
        tracing::warn!(failed, "assignments not answered in time; they are planned again");
    }
    failed == 0
}

/// Commits an entry behind everything proposed in the term. Raising the version to the current one changes nothing.
async fn barrier<A: Authority>(authority: &A, term: u64) -> bool {
    let command = Command::RaiseVersion { to: authority.view().cluster_version };
    matches!(timeout(PROPOSAL_TIMEOUT, authority.propose_in(term, command)).await, Ok(Ok(_)))
}

/// Makes one step towards the requested membership.
async fn reconcile_members<A: Authority>(authority: &A, stuck_membership: &mut StuckMembershipWarning) {
    let Some(members) = authority.members() else { return };
    let view = authority.view();
    if let Some(change) = next_member_change(&view, &members) {
        match timeout(PROPOSAL_TIMEOUT, authority.change_member(change)).await {
            Ok(Ok(())) => {
                stuck_membership.done(Step::Change(change));
                tracing::info!(?change, "member changed");
            }
            Ok(Err(error)) => stuck_membership.refused(Step::Change(change), &error),
            Err(_) => tracing::warn!(?change, "a change of members was not answered in time"),
        }
    } else if is_to_hand_over(&view, &members) {
        match timeout(PROPOSAL_TIMEOUT, authority.hand_over()).await {
            Ok(Ok(())) => {
                stuck_membership.done(Step::HandOver);
                tracing::info!("leadership handed over: this node is to be no voter");
            }
            Ok(Err(error)) => stuck_membership.refused(Step::HandOver, &error),
            Err(_) => tracing::warn!("leadership was not handed over in time"),
        }
    } else {
        stuck_membership.rests(|step| match step {
            Step::Change(change) => members.changing || change.is_wanted(&view, &members),
            Step::HandOver => false,
        });
    }
}

/// True if another node has to lead before this one can get its requested role.
fn is_to_hand_over(view: &State, members: &Members) -> bool {
    !view.nodes.is_empty()
        && members.voters.len() > 1
        && view.nodes.get(&members.leader).map(|node| node.role) != Some(MemberRole::Voter)
}

#[cfg(test)]
mod tests {
    use causeway_core::command::NewPartition;
    use causeway_test_support::captured::Lines;
    use causeway_test_support::replica::{ME, OTHER, Replica, queue};

    use super::*;
    use crate::proposer::Proposer;
    use crate::supervisor::cooldown::COOLDOWN;
    use crate::supervisor::fake_cluster::{FakeCluster, Taking};

    #[tokio::test(start_paused = true)]
    async fn a_change_of_members_that_stays_refused_is_reported_once_with_its_reason() {
        let lines = Lines::default();
        let _listening = lines.listen();
        let mut replica = Replica::with_partitions(0);
        replica.node_started(OTHER);
        let cluster = FakeCluster::new(replica);
        cluster.refuse_members(Some("only 1 of the 2 voters were heard from lately"));
        let controlling = tokio::spawn(control(cluster.clone()));
        tokio::time::sleep(Duration::from_secs(25)).await;
        assert!(lines.about("WARN").is_empty());
        tokio::time::sleep(Duration::from_secs(100)).await;
        let reported = lines.about("WARN");
        assert!(reported.len() == 1 && reported[0].contains("only 1 of the 2 voters"), "{reported:?}");
        cluster.refuse_members(None);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(lines.about("that was refused is made").len(), 1);
        cluster.refuse_members(Some("too few were heard from lately"));
        tokio::time::sleep(Duration::from_secs(40)).await;
        cluster.lead(false);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!((lines.about("WARN").len(), lines.about("that was refused is made").len()), (2, 1));
        assert!(!controlling.is_finished());
    }

    #[tokio::test(start_paused = true)]
    async fn every_partition_that_appears_gets_this_node_as_owner_also_after_failures() {
        let mut replica = Replica::with_partitions(2);
        replica.assign(replica.partition(1), OTHER);
        let cluster = FakeCluster::new(replica);
        let controlling = tokio::spawn(control(cluster.clone()));
        cluster.fail_next(1);
        cluster.change(|replica| {
            let new = |number| NewPartition { source: queue(number), target: queue(number) };
            let stream = replica.stream();
            replica.apply(Command::AddPartitions { stream, partitions: (0..300).map(new).collect() })
        });
        tokio::time::sleep(Duration::from_secs(5)).await;
        let view = cluster.view();
        assert_eq!(view.partitions.len(), 300);
        assert!(view.partitions.values().all(|partition| partition.owner == Some(ME)));
        let cooldown = cluster.proposals().len();
        tokio::time::sleep(COOLDOWN).await;
        let copies = cluster.copies();
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(cluster.proposals().len(), cooldown, "nothing is proposed when nothing changes");
        assert_eq!(cluster.copies(), copies, "nor looked at closely");
        assert!(!controlling.is_finished());
    }

    #[tokio::test(start_paused = true)]
    async fn who_loses_partitions_gets_no_lease_until_the_loss_is_certain() {
        let mut replica = Replica::with_partitions(1);
        replica.assign(replica.partition(0), OTHER);
        let cluster = FakeCluster::new(replica);
        cluster.fail_next(1);
        let mut memory = ControllerState::default();
        assert!(!look(&cluster, &mut memory).await, "the outcome is unknown");
        assert_eq!(cluster.taking(), [Taking::Begun(vec![OTHER])], "it is not certain yet");
        cluster.fail_next(1);
        assert!(!look(&cluster, &mut memory).await);
        assert_eq!(cluster.taking().len(), 1);
        assert!(look(&cluster, &mut memory).await);
        assert_eq!((memory.unsettled, &cluster.taking()[1..]), (None, &[Taking::Ended][..]));
        let kinds: Vec<_> = cluster.proposals().into_iter().map(|(_, command)| command).collect();
        assert!(
            matches!(
                &kinds[..],
                [Command::Assign { node: ME, .. }, Command::RaiseVersion { .. }, Command::RaiseVersion { .. }]
            ),
            "a later entry tells that the first was applied: {kinds:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_asked_for_a_lease_meanwhile_keeps_its_partitions() {
        let mut replica = Replica::with_partitions(1);
        let id = replica.partition(0);
        replica.assign(id.clone(), OTHER);
        let cluster = FakeCluster::new(replica);
        cluster.revive_when_taken(OTHER);
        assert!(look(&cluster, &mut ControllerState::default()).await);
        assert!(cluster.proposals().is_empty());
        assert_eq!(cluster.taking(), [Taking::Begun(vec![OTHER]), Taking::Ended]);
        assert_eq!(cluster.view().partitions[&id].owner, Some(OTHER));
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_comes_gets_partitions_when_it_has_been_stable_for_a_while() {
        let mut replica = Replica::with_partitions(8);
        replica.node_started(OTHER);
        let cluster = FakeCluster::new(replica);
        cluster.is_up(OTHER);
        let controlling = tokio::spawn(control(cluster.clone()));
        tokio::time::sleep(COOLDOWN - Duration::from_secs(1)).await;
        assert!(cluster.proposals().is_empty());
        tokio::time::sleep(Duration::from_secs(2)).await;
        let kinds: Vec<_> = cluster.proposals().into_iter().map(|(_, command)| command).collect();
        assert!(!kinds.is_empty());
        assert!(kinds.iter().all(|command| matches!(command, Command::Move { to: OTHER, .. })), "{kinds:?}");
        assert!(!controlling.is_finished());
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_does_not_lead_decides_nothing() {
        let cluster = FakeCluster::new(Replica::with_partitions(3));
        cluster.change(|replica| replica.add_partitions(3..6));
        cluster.lead(false);
        let controlling = tokio::spawn(control(cluster.clone()));
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert!(cluster.proposals().is_empty());
        cluster.lead(true);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(cluster.proposals().len(), 3, "the next look does");
        assert!(!controlling.is_finished());
    }
}

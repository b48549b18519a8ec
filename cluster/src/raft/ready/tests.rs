//! Tests of the ready loop with three voters.

use causeway_core::ids::NodeId;

use crate::error::Error;
use crate::raft::sample::group::Group;
use crate::raft::sample::name;
use crate::status::Role;

#[test]
fn three_voters_elect_one_leader_and_commit() {
    let mut group = Group::new();
    let leader = group.leader();
    let mut answer = group.propose(leader, 1);
    assert!(answer.try_recv().unwrap().is_ok());
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    let refused = group.propose(follower, 2).try_recv().unwrap();
    assert!(matches!(refused, Err(Error::NotLeader { leader: Some(node) }) if node.0 == leader));
    group.assert_equal(&[1, 2, 3]);
}

/// The two other voters. The first has the shortest election timeout, the second the longest.
fn followers(group: &mut Group, leader: u64) -> [u64; 2] {
    let followers = [leader % 3 + 1, (leader + 1) % 3 + 1];
    for (id, ticks) in followers.into_iter().zip([7, 13]) {
        group.replica(id).pin_election_timeout(ticks);
    }
    followers
}

#[test]
fn voters_that_lose_their_connection_to_the_leader_do_not_wait_for_the_election_timeout() {
    for (is_reported, ticks) in [(true, 1), (false, 5)] {
        let mut group = Group::new();
        let leader = group.leader();
        let followers = followers(&mut group, leader);
        group.replicas.remove(&leader);
        if is_reported {
            followers.into_iter().for_each(|id| group.replica(id).unreachable(NodeId(leader)));
        }
        group.tick(ticks);
        assert_eq!(group.replica(followers[0]).status().ready, is_reported);
    }
}

#[test]
fn a_voter_that_alone_cannot_reach_the_leader_does_not_replace_it() {
    let mut group = Group::new();
    let leader = group.leader();
    let term = group.replica(leader).status().term;
    for _ in 0..30 {
        let [first, second] = followers(&mut group, leader);
        group.replica(first).unreachable(NodeId(leader));
        group.replica(second).unreachable(NodeId(first));
        group.replica(leader).unreachable(NodeId(first));
        group.tick(1);
    }
    let status = group.replica(leader).status();
    assert_eq!((status.role, status.term), (Role::Leader, term));
}

#[test]
fn one_of_three_may_restart_at_any_time() {
    let mut group = Group::new();
    for number in 1..=9 {
        let leader = group.leader();
        assert!(group.propose(leader, number).try_recv().unwrap().is_ok());
        group.open(u64::from(number % 3) + 1);
        // After a restart, a node accepts no entries until the next heartbeat. Two such nodes would block the majority.
        group.tick(2);
    }
    group.leader();
    group.assert_equal(&[1, 2, 3]);
}

#[test]
fn an_isolated_leader_steps_down_and_its_proposal_is_known_to_be_lost() {
    let mut group = Group::new();
    let old = group.leader();
    group.propose(old, 1);
    group.cut = vec![old];
    let mut lost = group.propose(old, 2);
    assert!(lost.try_recv().is_err(), "answered without a quorum");
    let new = group.leader();
    assert_ne!(new, old);
    group.tick(20);
    assert_ne!(group.replicas[&old].status().role, Role::Leader);
    group.commit(3..=5);
    group.cut.clear();
    group.tick(20);
    assert!(matches!(lost.try_recv(), Ok(Err(Error::NotLeader { .. }))));
    group.assert_equal(&[1, 2, 3]);
    assert!(!group.replicas[&old].state.tokens.contains_key(&name("token-2")));
}

#[test]
fn a_follower_behind_the_log_catches_up_by_a_snapshot_and_stores_it() {
    let mut group = Group::new();
    let leader = group.leader();
    let away = (1..=3).find(|id| *id != leader).unwrap();
    group.cut = vec![away];
    group.commit(1..=60);
    assert_eq!(group.snapshots, 0);
    group.cut.clear();
    group.tick(20);
    assert!(group.snapshots > 0);
    group.assert_equal(&[1, 2, 3]);
    group.open(away);
    group.leader();
    group.assert_equal(&[1, 2, 3]);
}

#[test]
fn a_read_waits_until_the_view_includes_earlier_confirmed_writes() {
    let mut group = Group::new();
    group.commit(1..=1);
    let leader = group.leader();
    let lags = (1..=3).find(|id| *id != leader).unwrap();
    group.cut = vec![lags];
    group.commit(2..=5);
    let committed = group.replicas[&leader].status().committed;
    assert_eq!(group.read(leader).try_recv().unwrap().unwrap(), committed);
    let mut late = group.read(lags);
    group.tick(1);
    assert!(late.try_recv().is_err(), "answered by a member that knows nothing new");
    group.cut.clear();
    group.tick(10);
    assert!(late.try_recv().unwrap().unwrap() >= committed);
    assert!(group.replicas[&lags].applied.index >= committed);
}

#[test]
fn only_a_leader_with_a_majority_confirms_a_read() {
    let mut group = Group::new();
    let mut early = group.read(1);
    assert!(early.try_recv().is_err(), "answered before there was a leader");
    group.commit(1..=1);
    group.tick(3);
    assert!(early.try_recv().unwrap().is_ok(), "not asked for again");
    let old = group.leader();
    group.cut = vec![old];
    let mut stale = group.read(old);
    group.commit(2..=2);
    assert!(stale.try_recv().is_err(), "answered by a leader that was replaced");
    let new = group.leader();
    let committed = group.replicas[&new].status().committed;
    group.cut.clear();
    group.tick(20);
    assert!(stale.try_recv().unwrap().unwrap() >= committed);
}

#[test]
fn reads_of_the_only_voter_need_no_sync() {
    let mut group = Group::new();
    group.commit(1..=1);
    let leader = group.leader();
    let barriers = group.replicas[&leader].status().barriers.count;
    for _ in 0..10 {
        assert!(group.read(leader).try_recv().unwrap().is_ok());
    }
    assert_eq!(group.replicas[&leader].status().barriers.count, barriers);
}

#[test]
fn a_restarted_member_shows_committed_changes_without_a_leader() {
    let mut group = Group::new();
    group.commit(1..=3);
    let leader = group.leader();
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    let has = |group: &Group, token| group.replicas[&follower].state.tokens.contains_key(&name(token));

    assert!(group.propose(leader, 4).try_recv().unwrap().is_ok());
    group.cut = vec![follower];
    group.open(follower);
    assert!(has(&group, "token-3"), "its commit is written with the next entry");

    group.cut.clear();
    group.tick(20);
    group.cut = vec![follower];
    group.open(follower);
    assert!(has(&group, "token-4"), "the commit of the last entry is written a moment later");
}

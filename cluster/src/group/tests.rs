//! Tests with several members in one process, connected over loopback.

mod admission;
mod announcement;
mod majority;
mod removal;
mod trust;

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use causeway_core::command::{CURRENT_VERSION, Command};
use causeway_core::ids::{ClusterId, Timestamp};
use causeway_core::node::{JoinToken, MemberRole, NodeSpec};
use tokio::time::sleep;

use super::join::{self, DirectoryState};
use super::*;
use crate::raft::sample::{name, token};
use crate::transport::Peer;
use crate::transport::streams::{NotServed, Opening, StreamEnd, StreamSender};

const TIMEOUT: Duration = Duration::from_secs(20);

struct Member {
    group: Group,
    directory: tempfile::TempDir,
}

fn spec(text: &str, address: SocketAddr) -> NodeSpec {
    let address = Some(address.to_string());
    NodeSpec { name: name(text), region: name("hohhot"), address, supports: CURRENT_VERSION }
}

fn free_address() -> SocketAddr {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap()
}

async fn run(directory: &std::path::Path, text: &str, address: SocketAddr, process: u128) -> Group {
    let found = join::directory_state(directory).unwrap();
    // Only for an empty directory, because a restarted node may not have applied its own initialisation yet.
    let founds = found == DirectoryState::Empty;
    let (node, start) = match found {
        DirectoryState::Empty => (NodeId(1), crate::Start::Found { voters: vec![NodeId(1)] }),
        DirectoryState::Node { identity, start } => (identity.node, start),
        DirectoryState::Interrupted(found) => panic!("{found:?}"),
    };
    let others = join::stored_peers(directory, node).unwrap();
    let settings = Settings { start, ..Settings::new(directory, node) };
    let group = Group::start(settings, ProcessId(process)).await.unwrap();
    if founds {
        group.propose(Command::Initialise { cluster: ClusterId(9) }).await.unwrap();
    }
    let cluster = group.view().cluster.or(match join::directory_state(directory).unwrap() {
        DirectoryState::Node { identity, .. } => identity.cluster,
        DirectoryState::Empty | DirectoryState::Interrupted(_) => None,
    });
    let identity =
        Identity { cluster, node, name: name(text), region: name("hohhot"), command_version: CURRENT_VERSION };
    let network = Network {
        listen: address,
        security: Security::Plain,
        identity,
        others,
        shared_data: Arc::new(SharedData(b"shared".to_vec())),
        figures: Arc::new(move |_| vec![u8::try_from(process).unwrap()]),
        settings: transport::Settings::default(),
    };
    group.connect(network).await.unwrap();
    group
}

async fn start_node(group: &Group, text: &str, address: SocketAddr, process: u128) {
    let command = Command::StartNode { node: group.me(), spec: spec(text, address), process: ProcessId(process) };
    commit(group, command).await;
}

/// Retries a proposal until a leader accepts it.
async fn commit(group: &Group, command: Command) -> Outcome {
    let trying = async {
        loop {
            match group.propose(command.clone()).await {
                Ok(outcome) => return outcome,
                Err(error) => {
                    tracing::debug!(%error, "again");
                    sleep(Duration::from_millis(50)).await;
                }
            }
        }
    };
    timeout(TIMEOUT, trying).await.expect("a leader takes it")
}

async fn founded() -> (Member, SocketAddr) {
    let directory = tempfile::tempdir().unwrap();
    let address = free_address();
    let group = run(directory.path(), "one", address, 1).await;
    start_node(&group, "one", address, 1).await;
    (Member { group, directory }, address)
}

/// Joins a new node through the member at `at`, adds it as a learner and starts it.
async fn joined(leader: &Group, at: SocketAddr, number: u8) -> (Member, SocketAddr) {
    let (text, address) = (format!("node-{number}"), free_address());
    let token = JoinToken { role: MemberRole::Voter, expires_at: Timestamp(i64::MAX) };
    commit(leader, Command::IssueJoinToken { hash: [number; 32], token }).await;
    let directory = tempfile::tempdir().unwrap();
    let asked = join::request_admission(&at.to_string(), [number; 32], spec(&text, address), Security::Plain, TIMEOUT)
        .await
        .unwrap();
    join::prepare_member(directory.path(), &asked).unwrap();
    leader.change_member(MemberChange::AddLearner(asked.node)).await.unwrap();
    let group = run(directory.path(), &text, address, u128::from(number)).await;
    start_node(&group, &text, address, u128::from(number)).await;
    (Member { group, directory }, address)
}

async fn promoted(leader: &Group, node: NodeId) {
    let trying = async {
        while let Err(error) = leader.change_member(MemberChange::Promote(node)).await {
            assert!(matches!(error, Error::Change(_)), "{error}");
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, trying).await.expect("it catches up");
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_join_commit_at_any_of_them_and_survive_their_leader() {
    let (one, at_one) = founded().await;
    let (two, at_two) = joined(&one.group, at_one, 2).await;
    let (three, _) = joined(&one.group, at_two, 3).await;
    for member in [&two, &three] {
        promoted(&one.group, member.group.me()).await;
    }
    let outcome = three.group.propose(token(7)).await.unwrap();
    assert_eq!(outcome, Outcome::Done);
    assert_eq!(three.group.view().tokens.len(), 1, "its effect is visible where it was proposed");
    assert_eq!(two.group.peers().len(), 2);

    let (one_id, limit) = (one.group.me(), Duration::from_secs(5));
    assert_eq!(three.group.figures_of(one_id, 0, limit).await.unwrap(), [1], "the number of its process");

    let granted = three.group.lease().await.unwrap();
    assert!(granted.applied_at_least >= 1);
    assert!(three.group.conditions().is_none(), "only the leader knows");
    let (term, conditions) = one.group.conditions().unwrap();
    assert_eq!(conditions.nodes[&three.group.me()], causeway_core::node::Liveness::Up);
    one.group.suspend_leases(term, [three.group.me()]);
    assert!(matches!(three.group.lease().await, Err(Error::Busy)));
    one.group.resume_leases(term);
    three.group.lease().await.unwrap();

    two.group.transfer_leader(Some(three.group.me())).await.unwrap();
    // The others know the new leader slightly before it is ready.
    let mut status = three.group.watch_status();
    let leads = status.wait_for(|status| status.role == Role::Leader);
    timeout(TIMEOUT, leads).await.expect("asked for at a follower").unwrap();
    one.group.transfer_leader(Some(one.group.me())).await.unwrap();

    one.group.stop().await.unwrap();
    commit(&two.group, token(8)).await;
    commit(&three.group, token(9)).await;
    let reached = async {
        while two.group.view().tokens.len() < 3 || three.group.view().tokens.len() < 3 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, reached).await.expect("both have all three");

    // The first node restarts and catches up.
    let group = run(one.directory.path(), "one", at_one, 11).await;
    start_node(&group, "one", at_one, 11).await;
    assert_eq!(group.view().tokens.len(), 3);
    for group in [group, two.group, three.group] {
        group.stop().await.unwrap();
    }
    drop((two.directory, three.directory));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_voter_stays_connected_until_its_removal_is_committed() {
    let (one, at_one) = founded().await;
    let (two, _) = joined(&one.group, at_one, 2).await;
    promoted(&one.group, two.group.me()).await;
    let removed = two.group.me();
    assert_eq!(commit(&one.group, Command::RemoveNode { node: removed }).await, Outcome::Done);
    // Long enough for the peers to be updated from the state.
    sleep(Duration::from_millis(300)).await;
    assert!(one.group.peers().contains_key(&removed), "it votes on its own removal");
    one.group.change_member(MemberChange::Remove(removed)).await.unwrap();
    let forgotten = async {
        while one.group.peers().contains_key(&removed) {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, forgotten).await.expect("then it is no peer any more");
    commit(&one.group, token(7)).await;
    for group in [one.group, two.group] {
        group.stop().await.unwrap();
    }
    drop((one.directory, two.directory));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_to_a_stalled_leader_goes_to_its_successor() {
    let (one, at_one) = founded().await;
    let (two, _) = joined(&one.group, at_one, 2).await;
    let (three, _) = joined(&one.group, at_one, 3).await;
    for member in [&two, &three] {
        promoted(&one.group, member.group.me()).await;
    }
    two.group.lease().await.unwrap();
    // Blocks the thread that serves its connections, so that they stay open without a response.
    let (go_on, standing_still) = std::sync::mpsc::channel::<()>();
    one.group.shared.threads.nodes.spawn(async move { standing_still.recv() });
    let request = Request::Lease { process: ProcessId(2) };
    let asked = two.group.ask_current_leader(NodeId(1), &request, TIMEOUT).await;
    assert!(matches!(asked, Err(Error::Interrupted)), "nobody knows what became of it: {asked:?}");
    commit(&two.group, token(7)).await;
    drop(go_on);
    for group in [one.group, two.group, three.group] {
        group.stop().await.unwrap();
    }
    drop((one.directory, two.directory, three.directory));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_token_a_used_name_and_an_unknown_node_are_refused_with_a_reason() {
    let (one, at) = founded().await;
    let ask = |hash: u8, text: &str| {
        let (spec, at) = (spec(text, free_address()), at.to_string());
        async move { join::request_admission(&at, [hash; 32], spec, Security::Plain, TIMEOUT).await }
    };
    let wrong = ask(1, "two").await.unwrap_err();
    assert!(matches!(wrong, join::JoinError::Refused(causeway_core::outcome::Refusal::NoSuchJoinToken)), "{wrong}");
    let token = JoinToken { role: MemberRole::Voter, expires_at: Timestamp(i64::MAX) };
    commit(&one.group, Command::IssueJoinToken { hash: [2; 32], token }).await;
    let taken = ask(2, "one").await.unwrap_err();
    assert!(taken.to_string().contains("already named one"), "{taken}");
    let first = ask(2, "two").await.unwrap();
    assert_eq!(ask(2, "two").await.unwrap(), first, "the answer may have been lost");
    assert_eq!(first.shared_data, SharedData(b"shared".to_vec()));
    assert!(!format!("{first:?}").contains("115"), "it is secret");
    let nobody =
        join::request_admission(&free_address().to_string(), [2; 32], spec("two", at), Security::Plain, TIMEOUT).await;
    assert!(matches!(nobody, Err(join::JoinError::NoAnswer { .. })));

    // Other requests are only accepted from members.
    let identity = Identity {
        cluster: None,
        node: NodeId(0),
        name: name("stranger"),
        region: name("nowhere"),
        command_version: CURRENT_VERSION,
    };
    let caller = transport::Caller::new(transport::Settings::default(), Security::Plain, identity).unwrap();
    let request = Request::Propose(Box::new(crate::raft::sample::token(3))).encode().unwrap();
    let answer = caller.request_at(&at.to_string(), None, request, TIMEOUT).await.unwrap();
    assert!(matches!(Answer::decode(&answer.body).unwrap(), Answer::Failed(rpc::Failure::Refused(_))));
    assert!(one.group.view().tokens.is_empty());
    one.group.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_directory_determines_how_a_node_starts() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(join::directory_state(directory.path()).unwrap(), DirectoryState::Empty);
    let reported = Joined {
        cluster: ClusterId(9),
        node: NodeId(4),
        others: vec![(NodeId(1), name("one"), "h:1".into())],
        shared_data: SharedData::default(),
    };
    join::prepare_member(directory.path(), &reported).unwrap();
    join::prepare_member(directory.path(), &reported).unwrap();
    let DirectoryState::Node { identity, start } = join::directory_state(directory.path()).unwrap() else {
        panic!("unused")
    };
    assert_eq!((identity.node, identity.cluster, start), (NodeId(4), Some(ClusterId(9)), crate::Start::Join));
    let other = Joined { node: NodeId(5), ..reported };
    assert!(join::prepare_member(directory.path(), &other).is_err(), "it is another node's");
}

struct Echo;

impl StreamServer for Echo {
    fn serve(
        &self,
        from: Arc<Peer>,
        opening: Bytes,
        mut sender: StreamSender,
    ) -> Pin<Box<dyn Future<Output = Result<(), NotServed>> + Send + '_>> {
        Box::pin(async move {
            assert!(from.is_member);
            // The requester may have disconnected.
            let _ = sender.send(opening).await;
            Ok(())
        })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_accept_streams_once_a_server_is_set() {
    let (one, at) = founded().await;
    let (two, _) = joined(&one.group, at, 2).await;
    let opening = || Opening { body: Bytes::from_static(b"x"), stripe_key: 7, window: 1 };
    let asked = async || {
        let mut stream = two.group.open_stream(NodeId(1), opening()).unwrap();
        timeout(TIMEOUT, stream.receive()).await.unwrap()
    };
    assert_eq!(asked().await, Err(StreamEnd::NotServed));
    assert!(one.group.serve_streams(Arc::new(Echo)));
    assert!(!one.group.serve_streams(Arc::new(Echo)), "once");
    assert_eq!(asked().await.unwrap(), "x");
    let unknown = two.group.open_stream(NodeId(9), opening()).map(drop);
    assert_eq!(unknown, Err(transport::Error::UnknownPeer { node: NodeId(9) }));
    let mut late = two.group.open_stream(NodeId(1), opening()).unwrap();
    two.group.stop().await.unwrap();
    let ended = async { while late.receive().await.is_ok() {} };
    timeout(TIMEOUT, ended).await.expect("it ends with the node");
    one.group.stop().await.unwrap();
}

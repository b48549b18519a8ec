//! Tests of commands for users, and of encrypted secrets.

#![allow(clippy::unwrap_used, clippy::panic)] // A helper of a test fails the test.

mod replica;

use causeway_core::command::{Command, ResealedSecret};
use causeway_core::ids::{InstanceIdentity, NodeId, SealingKeyId};
use causeway_core::instance::{CredentialReferences, InstanceSpec, SecretReference};
use causeway_core::name::Name;
use causeway_core::network::{NetworkLimits, NetworkSpec, PathSpec, ProxyProtocol, ProxySpec};
use causeway_core::outcome::{Limit, Outcome, Refusal};
use causeway_core::state::State;
use causeway_core::user::{MAXIMUM_ACCESS_KEYS, MAXIMUM_USERS, NamePattern, Role, UserSpec};

use replica::Replica;

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn spec(user: &str, role: Role) -> UserSpec {
    UserSpec {
        name: name(user),
        role,
        streams: vec![NamePattern::new("orders-*").unwrap()],
        topics: Vec::new(),
        extensions: Default::default(),
    }
}

impl Replica {
    fn refused(&mut self, command: Command) -> Refusal {
        match self.apply(command) {
            Outcome::Refused(refusal) => refusal,
            other => panic!("{other:?}"),
        }
    }

    fn put(&mut self, spec: UserSpec) -> Outcome {
        self.apply(Command::put_user(spec, None))
    }
}

fn key(user: &str, id: &str) -> Command {
    Command::PutAccessKey { user: name(user), id: id.to_owned(), sealed_secret: vec![7; 60] }
}

#[test]
fn changing_a_user_requires_its_current_version() {
    let mut replica = Replica::default();
    assert_eq!(replica.put(spec("ann", Role::Viewer)), Outcome::Changed(1));
    let change = |expected| Command::put_user(spec("ann", Role::Admin), Some(expected));
    assert_eq!(replica.refused(change(2)), Refusal::VersionConflict { expected: 2, current: 1 });
    assert_eq!(replica.apply(change(1)), Outcome::Changed(2));
    assert_eq!(replica.state.users[&name("ann")].spec.role, Role::Admin);
    let again = Command::put_user(spec("ann", Role::Viewer), None);
    assert_eq!(replica.refused(again), Refusal::UserExists(name("ann")));
    let nobody = Command::put_user(spec("bob", Role::Viewer), Some(1));
    assert_eq!(replica.refused(nobody), Refusal::NoSuchUser(name("bob")));
}

#[test]
fn a_user_cannot_have_the_name_of_a_cluster_token() {
    let mut replica = Replica::default();
    replica.apply(Command::PutToken { name: name("admin"), hash: [1; 32] });
    let command = Command::put_user(spec("admin", Role::Viewer), None);
    assert_eq!(replica.refused(command), Refusal::UserExists(name("admin")));
}

#[test]
fn deleting_a_user_deletes_its_credentials() {
    let mut replica = Replica::default();
    replica.put(spec("ann", Role::Viewer));
    replica.put(spec("bob", Role::Viewer));
    for id in ["one", "two"] {
        assert_eq!(replica.apply(key("ann", id)), Outcome::Done);
    }
    let full = Refusal::LimitReached { what: Limit::AccessKeys, maximum: MAXIMUM_ACCESS_KEYS };
    assert_eq!(replica.refused(key("ann", "three")), full);
    assert_eq!(replica.refused(key("bob", "one")), Refusal::AccessKeyExists("one".to_owned()));
    let drop_two = Command::DeleteAccessKey { user: name("ann"), id: "two".to_owned() };
    assert_eq!(replica.apply(drop_two.clone()), Outcome::Done);
    assert_eq!(replica.refused(drop_two), Refusal::NoSuchAccessKey("two".to_owned()));
    replica.apply(Command::PutUserToken { user: name("ann"), hash: Some([3; 32]) });
    assert_eq!(replica.state.users[&name("ann")].token, Some([3; 32]));

    let stored = replica.state.to_snapshot().unwrap();
    let read = State::from_snapshot(replica.state.stored_version(), &stored).unwrap();
    assert_eq!(read.users, replica.state.users);

    replica.apply(Command::DeleteUser { name: name("ann") });
    assert_eq!(replica.apply(key("bob", "one")), Outcome::Done, "the key went with its user");
    assert_eq!(replica.refused(Command::DeleteUser { name: name("ann") }), Refusal::NoSuchUser(name("ann")));
}

#[test]
fn the_number_of_users_and_access_keys_is_limited() {
    let mut replica = Replica::default();
    for number in 0..MAXIMUM_USERS {
        assert!(matches!(replica.put(spec(&format!("u{number}"), Role::Viewer)), Outcome::Changed(_)));
    }
    let one_more = Command::put_user(spec("last", Role::Viewer), None);
    let full = Refusal::LimitReached { what: Limit::Users, maximum: MAXIMUM_USERS };
    assert_eq!(replica.refused(one_more), full);
}

#[test]
fn a_sealing_key_is_used_only_if_no_node_joined_meanwhile() {
    let mut replica = Replica::default();
    let highest_node = replica.state.highest_node;
    let turn = |key, before, highest_node| Command::UseSealingKey { key: SealingKeyId(key), before, highest_node };
    let joined_since = replica.refused(turn(7, None, NodeId(highest_node.0 + 1)));
    assert!(matches!(joined_since, Refusal::VersionConflict { .. }));
    assert_eq!(replica.apply(turn(7, None, highest_node)), Outcome::Done);
    let at_once = replica.refused(turn(8, None, highest_node));
    assert_eq!(at_once, Refusal::VersionConflict { expected: 0, current: 7 });
    assert_eq!(replica.apply(turn(8, Some(SealingKeyId(7)), highest_node)), Outcome::Done);
    assert_eq!(replica.state.sealing_key, Some(SealingKeyId(8)));
}

#[test]
fn resealing_replaces_unchanged_secrets_and_nothing_else() {
    let mut replica = Replica::default();
    replica.put(spec("ann", Role::Viewer));
    replica.apply(key("ann", "a"));
    let credentials = CredentialReferences {
        access_key: SecretReference::Environment("KEY".to_owned()),
        secret: SecretReference::Sealed(vec![1, 2]),
        security_token: Some(SecretReference::Sealed(vec![3])),
    };
    let spec = InstanceSpec {
        credentials: Some(credentials.into()),
        ..InstanceSpec::new(name("qingdao"), name("qingdao"), vec!["a:1".to_owned()])
    };
    replica.apply(Command::put_instance(spec, InstanceIdentity(1), None));
    let (user, password) = (Some("ann".to_owned()), Some(SecretReference::Sealed(vec![6])));
    let proxy = ProxySpec { protocol: ProxyProtocol::Socks5, address: "p:1080".to_owned(), user, password };
    let spec = NetworkSpec {
        name: name("office"),
        aliases: [].into(),
        paths: vec![PathSpec { proxy: Some(proxy), ..PathSpec::default() }],
        address_map: [].into(),
        allow: Vec::new(),
        limits: NetworkLimits::default(),
        extensions: Default::default(),
    };
    replica.apply(Command::PutNetwork { spec, expected: None });
    let sealed = |replica: &Replica| replica.state.sealed_secrets().map(<[u8]>::to_vec).collect::<Vec<_>>();
    assert_eq!(sealed(&replica), [vec![1, 2], vec![3], vec![6], vec![7; 60]]);
    let before = replica.state.clone();
    let resealed = |before: &[u8], after: &[u8]| ResealedSecret { before: before.to_vec(), after: after.to_vec() };
    // One of the secrets was changed after it was read.
    let secrets = vec![resealed(&[7; 60], &[8]), resealed(&[3], &[4]), resealed(&[6], &[7]), resealed(&[9], &[5])];
    assert_eq!(replica.apply(Command::Reseal { secrets }), Outcome::Done);
    assert_eq!(sealed(&replica), [vec![1, 2], vec![4], vec![7], vec![8]]);
    let versions = |state: &State| {
        let network = &state.networks[&name("office")];
        let others = (state.instances[&name("qingdao")].version, state.users[&name("ann")].version);
        (others, network.version, network.connections_changed)
    };
    assert_eq!(versions(&replica.state), versions(&before));
}

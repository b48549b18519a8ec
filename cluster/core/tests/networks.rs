//! Tests of commands for networks, and of the version that tells when to reconnect.

#![allow(clippy::unwrap_used, clippy::panic)] // A helper of a test fails the test.

mod replica;

use std::collections::BTreeMap;

use causeway_core::command::Command;
use causeway_core::ids::InstanceIdentity;
use causeway_core::instance::InstanceSpec;
use causeway_core::name::Name;
use causeway_core::network::{NetworkLimits, NetworkSpec, PathSpec};
use causeway_core::outcome::{Outcome, Refusal};
use causeway_core::state::State;
use causeway_core::stream::{StreamNetworks, StreamSpec};
use causeway_core::topic::{Endpoint, StartPosition};
use proptest::prelude::*;

use replica::Replica;

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn network(text: &str, alias: &str, allow: &str) -> NetworkSpec {
    NetworkSpec {
        name: name(text),
        aliases: [alias.to_owned()].into(),
        paths: vec![PathSpec::default()],
        address_map: [].into(),
        allow: vec![allow.to_owned()],
        limits: NetworkLimits::default(),
        extensions: Default::default(),
    }
}

impl Replica {
    /// Creates a network, or changes it at its current version.
    fn put_network(&mut self, spec: NetworkSpec) -> Outcome {
        let expected = self.state.networks.get(&spec.name).map(|network| network.version);
        self.apply(Command::PutNetwork { spec, expected })
    }

    /// Creates an instance, or changes it at its current version.
    fn put_instance(&mut self, network: Option<&str>) -> Outcome {
        let spec = InstanceSpec {
            network: network.map(name),
            ..InstanceSpec::new(name("hohhot"), name("hohhot"), vec!["10.0.0.5:9876".to_owned()])
        };
        let expected = self.state.instances.get(&spec.name).map(|instance| instance.version);
        self.apply(Command::put_instance(spec, InstanceIdentity(1), expected))
    }
}

#[test]
fn network_names_and_aliases_are_unique() {
    let mut replica = Replica::default();
    assert_eq!(replica.put_network(network("one", "vsw-1", "a")), Outcome::Changed(1));
    let taken = |by: &str| Outcome::Refused(Refusal::NetworkExists(by.to_owned()));
    assert_eq!(replica.put_network(network("two", "vsw-1", "a")), taken("vsw-1"));
    assert_eq!(replica.put_network(network("two", "one", "a")), taken("one"));
    assert_eq!(replica.put_network(network("vsw-1", "vsw-2", "a")), taken("vsw-1"));
    assert!(matches!(replica.put_network(network("two", "vsw-2", "a")), Outcome::Changed(_)));
    assert_eq!(replica.put_network(network("two", "vsw-1", "a")), taken("vsw-1"), "a change as well");
}

#[test]
fn a_network_is_stored_and_cannot_be_removed_while_an_instance_uses_it() {
    let mut replica = Replica::default();
    let missing = Outcome::Refused(Refusal::NoSuchNetwork(name("one")));
    assert_eq!(replica.put_instance(Some("one")), missing);
    replica.put_network(network("one", "vsw-1", "a"));
    replica.put_instance(Some("one"));
    let stored = replica.state.to_snapshot().unwrap();
    assert_eq!(State::from_snapshot(replica.state.stored_version(), &stored).unwrap(), replica.state);
    let delete = || Command::DeleteNetwork { name: name("one") };
    let used = Refusal::NetworkInUse { network: name("one"), instance: name("hohhot") };
    assert_eq!(replica.apply(delete()), Outcome::Refused(used));
    replica.put_instance(None);
    assert_eq!(replica.apply(delete()), Outcome::Done);
    assert_eq!(replica.apply(delete()), missing);
}

#[test]
fn changed_limits_do_not_require_new_connections() {
    let mut replica = Replica::default();
    replica.put_network(network("one", "vsw-1", "a"));
    replica.put_instance(Some("one"));
    let (instance, before) = (name("hohhot"), replica.state.networks[&name("one")].version);
    let connected = replica.state.connection_version(&instance);
    let limits = NetworkLimits { bytes_per_second: Some(1_000_000), ..NetworkLimits::default() };
    let limited = NetworkSpec { limits, ..network("one", "vsw-1", "a") };
    assert_eq!(replica.put_network(limited), Outcome::Changed(before + 1));
    assert_eq!(replica.state.connection_version(&instance), connected);
}

#[test]
fn a_stream_with_its_own_network_reconnects_when_it_changes_and_prevents_its_removal() {
    let mut replica = Replica::default();
    replica.put_instance(None);
    replica.put_network(network("one", "vsw-1", "a"));
    let end = |topic: &str| Endpoint { instance: name("hohhot"), topic: topic.to_owned() };
    let (source, target, start) = (end("orders"), end("copies"), StartPosition::Latest);
    let spec = StreamSpec::new(name("orders"), source, target, start);
    let by = |text| StreamNetworks { source: Some(name(text)), target: None };
    let missing = Command::create_stream(StreamSpec { networks: by("two"), ..spec.clone() });
    assert_eq!(replica.apply(missing), Outcome::Refused(Refusal::NoSuchNetwork(name("two"))));
    let spec = StreamSpec { networks: by("one"), ..spec };
    assert!(matches!(replica.apply(Command::create_stream(spec.clone())), Outcome::StreamCreated(_)));
    let version = |replica: &Replica| replica.state.connection_version(spec.source_route()).unwrap();
    let own = |replica: &Replica| replica.state.connection_version(spec.target_route());
    let (first, before) = (version(&replica), own(&replica));
    replica.put_network(network("one", "vsw-1", "b"));
    assert_eq!(own(&replica), before, "the other end does not go by it");
    let second = version(&replica);
    replica.put_instance(Some("one"));
    assert!(first < second && second < version(&replica));
    replica.put_instance(None);
    let used = Refusal::NetworkUsedByStream { network: name("one"), stream: name("orders") };
    assert_eq!(replica.apply(Command::DeleteNetwork { name: name("one") }), Outcome::Refused(used));
}

#[derive(Debug, Clone)]
enum Step {
    Network(&'static str, &'static str, &'static str),
    Instance(Option<&'static str>),
    DeleteInstance,
}

fn any_step() -> impl Strategy<Value = Step> {
    let one_of = |first, second| prop_oneof![Just(first), Just(second)];
    let network = (one_of("one", "two"), one_of("x", "y"), one_of("a", "b"));
    prop_oneof![
        4 => network.prop_map(|(name, alias, allow)| Step::Network(name, alias, allow)),
        3 => prop_oneof![Just(None), Just(Some("one")), Just(Some("two"))].prop_map(Step::Instance),
        1 => Just(Step::DeleteInstance),
    ]
}

proptest! {
    #[test]
    fn the_connection_version_increases_exactly_when_connections_must_be_replaced(
        steps in proptest::collection::vec(any_step(), 1..40),
    ) {
        let mut replica = Replica::default();
        // All versions seen so far, with the settings that connections were established with.
        let mut seen = BTreeMap::new();
        for step in steps {
            let before = replica.state.instances.get(&name("hohhot")).map(|instance| instance.version);
            match step {
                Step::Network(text, alias, allow) => {
                    replica.put_network(network(text, &format!("{text}-{alias}"), allow));
                    let after = replica.state.instances.get(&name("hohhot")).map(|instance| instance.version);
                    prop_assert_eq!(before, after, "what people compare stays");
                }
                Step::Instance(network) => drop(replica.put_instance(network)),
                Step::DeleteInstance => drop(replica.apply(Command::DeleteInstance { name: name("hohhot") })),
            }
            let Some(version) = replica.state.connection_version(&name("hohhot")) else { continue };
            let instance = &replica.state.instances[&name("hohhot")];
            let network = instance.spec.network.as_ref();
            let network = network.map(|name| replica.state.networks[name].spec.allow.clone());
            let made_from = (instance.version, network);
            let highest = seen.last_key_value().map(|(version, _)| *version);
            prop_assert!(highest.is_none_or(|highest| version >= highest), "it never goes back");
            prop_assert_eq!(seen.entry(version).or_insert_with(|| made_from.clone()), &made_from);
        }
    }
}

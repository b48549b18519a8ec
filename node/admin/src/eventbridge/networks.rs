//! Finds the network for the parameters of a cloud's network.

use causeway_core::instance::{Instance, InstanceSpec};
use causeway_core::name::Name;
use causeway_core::network::Network;
use causeway_core::state::State;

use crate::eventbridge::fault::Fault;
use crate::eventbridge::import::place;
use crate::eventbridge::instances::filled;
use crate::eventbridge::model::DeadLetterQueue;

/// Name and value of a parameter.
pub(super) type Member = (&'static str, Option<String>);

/// Network named by the parameters, and the first parameter that names it. Each value is a name or alias of the
/// network, or a comma-separated list of them. In the cloud, these are a VPC, its vSwitches and a security group.
pub(super) fn network<'a>(
    view: &'a State,
    members: &[Member],
) -> Result<Option<(&'static str, &'a Network)>, (&'static str, String)> {
    let mut found: Option<(&'static str, &Network)> = None;
    for (member, value) in members {
        let Some(value) = filled(value.as_ref()) else { continue };
        if member.ends_with("Network") {
            if !["PublicNetwork", "PrivateNetwork"].contains(&value) {
                return Err((member, "write PublicNetwork or PrivateNetwork".to_owned()));
            }
            continue;
        }
        for name in value.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            let Some(network) = view.network_by_name(name) else {
                let why = format!(
                    "no network is called {name}: make one with causeway network add {name}, or give the name to one \
                     with --alias"
                );
                return Err((member, why));
            };
            match found {
                Some((of, other)) if other.spec.name != network.spec.name => {
                    let why = format!("{name} is network {}, and {of} means {}", network.spec.name, other.spec.name);
                    return Err((member, why));
                }
                _ => found = found.or(Some((member, network))),
            }
        }
    }
    Ok(found)
}

/// Checks that a registered instance is in the requested network, because a stream never changes an instance.
pub(super) fn expect_network(
    instance: &Instance,
    wanted: Option<(&'static str, &Network)>,
) -> Result<(), (&'static str, String)> {
    let Some((member, Network { spec: wanted, .. })) = wanted else { return Ok(()) };
    let InstanceSpec { name, network, .. } = &instance.spec;
    if network.as_ref() == Some(&wanted.name) {
        return Ok(());
    }
    let by = network.as_ref().map_or("no network".to_owned(), |network| format!("network {network}"));
    let why = format!(
        "instance {name} is reached by {by}: leave it out, or change that with causeway instance update {name} --network \
         {}",
        wanted.name
    );
    Err((member, why))
}

/// Checks the network parameters of a dead-letter queue.
///
/// # Errors
/// A [`Fault`] that names the parameter.
pub(super) fn check_letters(view: &State, queue: &DeadLetterQueue) -> Result<(), Fault> {
    let queue = queue.clone();
    let place = queue.arn.as_deref().and_then(|arn| place(arn).ok());
    let instance = place.and_then(|place| view.instances.get(&Name::new(&place.instance).ok()?));
    let networks = [
        ("Network", queue.network),
        ("VpcId", queue.vpc_id),
        ("VSwitchIds", queue.v_switch_ids),
        ("SecurityGroupId", queue.security_group_id),
    ];
    let found = network(view, &networks);
    let checked = found.and_then(|network| instance.map_or(Ok(()), |instance| expect_network(instance, network)));
    checked.map_err(|(member, why)| Fault::invalid(&format!("RunOptions.DeadLetterQueue.{member}"), why))
}

#[cfg(test)]
mod tests {
    use causeway_api::network::PutNetwork;
    use causeway_core::command::Command;
    use serde_json::json;

    use super::*;
    use crate::eventbridge::instances::{End, Found};
    use crate::eventbridge::model::SourceRocketmq;
    use crate::http::identity::Identity;
    use crate::tests::{Fixture, name, secret_store};
    use crate::validate;

    fn view() -> State {
        let fixture = Fixture::with_two_streams();
        let (_directory, secrets) = secret_store();
        for network in [json!({ "name": "vpc-1", "aliases": ["vsw-1", "vsw-2", "sg-1"] }), json!({ "name": "vpc-2" })] {
            let request: PutNetwork = serde_json::from_value(network).unwrap();
            let spec = validate::network(&request, None, &secrets, None).unwrap();
            fixture.cluster.apply(Command::PutNetwork { spec, expected: None });
        }
        let view = fixture.cluster.view_now();
        let Instance { spec, identity, version, .. } = view.instances[&name("qingdao")].clone();
        let spec = InstanceSpec { network: Some(name("vpc-1")), ..spec };
        fixture.cluster.apply(Command::put_instance(spec, identity, Some(version)));
        fixture.cluster.view_now()
    }

    fn members(values: [&str; 4]) -> Vec<Member> {
        let names = ["Network", "VpcId", "VSwitchIds", "SecurityGroupId"];
        names.into_iter().zip(values.map(|value| Some(value.to_owned()))).collect()
    }

    #[test]
    fn a_vpc_its_switches_and_its_group_are_one_network() {
        let view = view();
        let found =
            |values| network(&view, &members(values)).map(|found| found.map(|(_, found)| found.spec.name.to_string()));
        for values in [["PrivateNetwork", "vpc-1", "vsw-1, vsw-2", "sg-1"], ["", "", "vsw-2", ""]] {
            assert_eq!(found(values), Ok(Some("vpc-1".to_owned())));
        }
        assert_eq!(found(["PublicNetwork", "", "", ""]), Ok(None));
        for (values, member, why) in [
            (["", "vpc-9", "", ""], "VpcId", "no network is called vpc-9"),
            (["", "vpc-2", "vsw-1", ""], "VSwitchIds", "vsw-1 is network vpc-1, and VpcId means vpc-2"),
            (["Home", "", "", ""], "Network", "write PublicNetwork or PrivateNetwork"),
        ] {
            let (of, reported) = found(values).unwrap_err();
            assert!(of == member && reported.starts_with(why), "{of}: {reported}");
        }
    }

    #[test]
    fn name_servers_are_those_of_one_network() {
        let mut view = view();
        let (_directory, secrets) = secret_store();
        let found = |view: &State, vpc: Option<&str>| {
            let source = SourceRocketmq {
                instance_endpoint: Some("127.0.0.1:1".to_owned()),
                vpc_id: vpc.map(str::to_owned),
                ..SourceRocketmq::default()
            };
            let who = Identity::administrator(name("ann"));
            match End::of_source(&source).find(view, &secrets, &name("here"), &who) {
                Ok(Found::Registered(name)) => name.to_string(),
                Ok(Found::New(new)) => format!("a new one in {}", new.rocketmq.network.unwrap_or_default()),
                Err(fault) => fault.message,
            }
        };
        assert_eq!([None, Some("vpc-1")].map(|vpc| found(&view, vpc)), ["qingdao", "qingdao"]);
        assert_eq!(found(&view, Some("vpc-2")), "a new one in vpc-2");
        let mut namesake = view.instances[&name("qingdao")].clone();
        (namesake.spec.name, namesake.spec.network) = (name("a-namesake"), Some(name("vpc-2")));
        view.instances.insert(name("a-namesake"), namesake);
        assert_eq!([Some("vpc-1"), Some("vpc-2")].map(|vpc| found(&view, vpc)), ["qingdao", "a-namesake"]);
        let doubt = found(&view, None);
        assert!(doubt.contains("a-namesake and qingdao have these name servers in different networks"), "{doubt}");
    }

    #[test]
    fn an_instance_is_reached_by_its_own_network() {
        let view = view();
        let wanted = network(&view, &members(["", "vpc-1", "", ""])).unwrap();
        assert_eq!(expect_network(&view.instances[&name("qingdao")], wanted), Ok(()));
        let (member, why) = expect_network(&view.instances[&name("hohhot")], wanted).unwrap_err();
        assert!(member == "VpcId" && why.starts_with("instance hohhot is reached by no network"), "{why}");
        let letters = |instance: &str| DeadLetterQueue {
            arn: Some(format!("acs:mq:::/instances/{instance}/topics/failed")),
            vpc_id: Some("vpc-1".to_owned()),
            ..DeadLetterQueue::default()
        };
        check_letters(&view, &letters("qingdao")).unwrap();
        let refused = check_letters(&view, &letters("hohhot")).unwrap_err().message;
        assert!(refused.contains("RunOptions.DeadLetterQueue.VpcId: instance hohhot"), "{refused}");
    }
}

//! Finds the registered instance for an end of an event streaming.
//!
//! `InstanceId` is the name of a registered instance, or its id at Alibaba Cloud. Without it, the instance is found by
//! the name servers in `InstanceEndpoint`. If it is not registered, it is registered with the credentials in the
//! request, provided that the user has the permission.

use std::collections::BTreeSet;

use causeway_api::instance::{CreateInstance, RocketmqSettings, SecretInput, SecretText};
use causeway_core::instance::{AlibabaVersion, CredentialReferences, CredentialSource, Instance, Protocol};
use causeway_core::name::Name;
use causeway_core::network::Network;
use causeway_core::state::State;
use causeway_core::user::Role;
use causeway_rocketmq::address::read_list;
use causeway_runtime::connections::known_brokers::cluster_of;
use causeway_runtime::secrets::SecretStore;
use subtle::ConstantTimeEq;

use crate::eventbridge::fault::Fault;
use crate::eventbridge::model::{Form, SinkRocketmq, SourceRocketmq};
use crate::eventbridge::networks::{Member, expect_network, network};
use crate::http::identity::Identity;
use crate::http::permission::expect_whole;

/// Replaces a secret in responses. In requests, it stands for the stored secret.
pub(super) const MASK: &str = "******";

/// One end of a stream in a request.
#[derive(Debug, Clone, Default)]
pub(super) struct End {
    /// `Source` or `Sink`.
    pub(super) parameter: &'static str,
    region: Option<String>,
    kind: Option<String>,
    id: Option<String>,
    endpoint: Option<String>,
    user: Option<String>,
    password: Option<String>,
    /// Parameters of the cloud's network: names and values.
    networks: Vec<Member>,
}

#[derive(Debug)]
pub(super) enum Found {
    Registered(Name),
    /// An instance that must be registered first.
    New(Box<CreateInstance>),
}

/// Value of a parameter that must not depend on the message.
fn constant(form: Option<&Form>, member: &str) -> Result<Option<String>, Fault> {
    let Some(Form { form, value, .. }) = form else { return Ok(None) };
    match form.as_deref().filter(|form| !form.is_empty() && !form.eq_ignore_ascii_case("CONSTANT")) {
        None => Ok(value.clone()),
        Some(form) => Err(Fault::invalid(
            &format!("Sink.SinkRocketMQParameters.{member}"),
            format_args!("{form} cannot be used here: it is the same for every message, write Form CONSTANT"),
        )),
    }
}

pub(super) fn topic(sink: &SinkRocketmq) -> Result<Option<String>, Fault> {
    constant(sink.topic.as_ref(), "Topic")
}

impl End {
    pub(super) fn of_source(source: &SourceRocketmq) -> Self {
        let source = source.clone();
        Self {
            parameter: "Source",
            region: source.region_id,
            kind: source.instance_type,
            id: source.instance_id,
            endpoint: source.instance_endpoint,
            user: source.instance_username,
            password: source.instance_password,
            networks: vec![
                ("InstanceNetwork", source.instance_network),
                ("Network", source.network),
                ("InstanceVpcId", source.instance_vpc_id),
                ("InstanceVSwitchIds", source.instance_v_switch_ids),
                ("InstanceSecurityGroupId", source.instance_security_group_id),
                ("VpcId", source.vpc_id),
                ("VSwitchIds", source.v_switch_ids),
                ("SecurityGroupId", source.security_group_id),
            ],
        }
    }

    /// # Errors
    /// A [`Fault`] if a parameter depends on the message but must not.
    pub(super) fn of_sink(sink: &SinkRocketmq) -> Result<Self, Fault> {
        Ok(Self {
            parameter: "Sink",
            region: None,
            kind: constant(sink.instance_type.as_ref(), "InstanceType")?,
            id: constant(sink.instance_id.as_ref(), "InstanceId")?,
            endpoint: constant(sink.instance_endpoint.as_ref(), "InstanceEndpoint")?,
            user: constant(sink.instance_username.as_ref(), "InstanceUsername")?,
            password: constant(sink.instance_password.as_ref(), "InstancePassword")?,
            networks: vec![
                ("Network", constant(sink.network.as_ref(), "Network")?),
                ("VpcId", constant(sink.vpc_id.as_ref(), "VpcId")?),
                ("VSwitchIds", constant(sink.v_switch_ids.as_ref(), "VSwitchIds")?),
                ("SecurityGroupId", constant(sink.security_group_id.as_ref(), "SecurityGroupId")?),
            ],
        })
    }

    /// Finds the instance.
    ///
    /// # Errors
    /// A [`Fault`] that names the parameter.
    pub(super) fn find(
        &self,
        view: &State,
        secrets: &SecretStore,
        region: &Name,
        who: &Identity,
    ) -> Result<Found, Fault> {
        if let Some(kind) = filled(self.kind.as_ref())
            && !["CLOUD4", "CLOUD5", "SELFBUILT"].contains(&super::import::word(kind).as_str())
        {
            return Err(self.fault("InstanceType", "write Cloud_4, Cloud_5 or SelfBuilt"));
        }
        let network = network(view, &self.networks).map_err(|(member, why)| self.fault(member, &why))?;
        let expect_network =
            |instance: &Instance| expect_network(instance, network).map_err(|(member, why)| self.fault(member, &why));
        let servers = self.name_servers()?;
        if let Some(id) = filled(self.id.as_ref()) {
            let known = Name::new(id).ok().and_then(|name| view.instances.get(&name));
            let has_id = |known: &&Instance| known.spec.extensions.alibaba.as_ref().is_some_and(|own| own.id == id);
            let known = known.or_else(|| view.instances.values().find(has_id));
            let instance = known.ok_or_else(|| {
                let add =
                    AlibabaVersion::of(id).map_or_else(|| id.to_owned(), |_| format!("NAME --alibaba-instance {id}"));
                let why = format!("no instance {id} is registered; register it with: causeway instance add {add}");
                self.fault("InstanceId", &why)
            })?;
            if !servers.is_empty() && servers != of(instance) {
                let why = format!("instance {id} is reached at {}: leave it out", endpoint(instance));
                return Err(self.fault("InstanceEndpoint", &why));
            }
            expect_network(instance)?;
            return self.with_credentials(instance, secrets, who);
        }
        if servers.is_empty() {
            return Err(
                self.fault("InstanceId", "name a registered instance, or give its name servers as InstanceEndpoint")
            );
        }
        match self.at(view, &servers, network.map(|(_, network)| &network.spec.name))? {
            Some(instance) => {
                expect_network(instance)?;
                self.with_credentials(instance, secrets, who)
            }
            None => {
                if let Some((member, _)) = self.credentials().find(|(_, value)| *value == MASK) {
                    return Err(self.fault(member, "this instance is not registered yet: write what it really is"));
                }
                Ok(Found::New(Box::new(self.new_instance(view, &servers, region, network.map(|(_, network)| network)))))
            }
        }
    }

    fn name_servers(&self) -> Result<BTreeSet<String>, Fault> {
        let Some(endpoint) = filled(self.endpoint.as_ref()) else { return Ok(BTreeSet::new()) };
        let servers = read_list(&[endpoint.to_owned()]).map_err(|faults| {
            let causes: Vec<String> = faults.iter().map(ToString::to_string).collect();
            self.fault("InstanceEndpoint", &causes.join("; "))
        })?;
        Ok(servers.into_iter().collect())
    }

    /// Registered instance with these name servers. Addresses are comparable only within one network, so an instance in
    /// the requested network is preferred, then one without a network. If a network is requested, instances in other
    /// networks never match.
    fn at<'a>(
        &self,
        view: &'a State,
        servers: &BTreeSet<String>,
        wanted: Option<&Name>,
    ) -> Result<Option<&'a Instance>, Fault> {
        let found: Vec<&Instance> = view.instances.values().filter(|instance| of(instance) == *servers).collect();
        let by = |network: Option<&Name>| -> Vec<&'a Instance> {
            found.iter().copied().filter(|instance| instance.spec.network.as_ref() == network).collect()
        };
        let several = |one: &Instance, other: &Instance, difference: &str| {
            let (one, other) = (&one.spec.name, &other.spec.name);
            let why = format!("{one} and {other} have these name servers {difference}: name one of them as InstanceId");
            self.fault("InstanceEndpoint", &why)
        };
        let near = Some(by(wanted)).filter(|near| !near.is_empty()).unwrap_or_else(|| by(None));
        match (near.as_slice(), found.as_slice()) {
            // Several names of one cluster are the same to a stream.
            ([one, others @ ..], _) => match others.iter().find(|other| cluster_of(other) != cluster_of(one)) {
                Some(other) => Err(several(one, other, "for different RocketMQ clusters")),
                None => Ok(Some(*one)),
            },
            ([], [instance]) if wanted.is_none() => Ok(Some(*instance)),
            ([], [one, other, ..]) if wanted.is_none() => Err(several(one, other, "in different networks")),
            _ => Ok(None),
        }
    }

    /// Checks that credentials in the request match the registered ones, because a stream never changes an instance.
    /// The result is reported only to users who may register instances; others could use it to guess credentials.
    fn with_credentials(&self, instance: &Instance, secrets: &SecretStore, who: &Identity) -> Result<Found, Fault> {
        let name = &instance.spec.name;
        let may_know = expect_whole(who, Role::Admin).is_ok();
        // Credentials from a provider change over time, so they cannot be compared.
        let parts = instance.spec.credentials.as_ref().and_then(CredentialSource::parts);
        for (member, value) in self.credentials().filter(|(_, value)| *value != MASK) {
            if !may_know {
                return Err(self.fault(member, &format!("instance {name} is registered with its own: leave it out")));
            }
            let registered = parts.and_then(|CredentialReferences { access_key, secret, .. }| {
                secrets.reveal(if member == "InstanceUsername" { access_key } else { secret }).ok()
            });
            if !registered.is_some_and(|registered| registered.as_bytes().ct_eq(value.as_bytes()).into()) {
                let why = format!(
                    "instance {name} is registered with others: leave it out, or change them with: causeway instance \
                     update {name}"
                );
                return Err(self.fault(member, &why));
            }
        }
        Ok(Found::Registered(name.clone()))
    }

    /// Credentials in the request, with the names of their parameters.
    fn credentials(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let members = [("InstanceUsername", &self.user), ("InstancePassword", &self.password)];
        members.into_iter().filter_map(|(member, value)| Some((member, filled(value.as_ref())?)))
    }

    fn new_instance(
        &self,
        view: &State,
        servers: &BTreeSet<String>,
        region: &Name,
        network: Option<&Network>,
    ) -> CreateInstance {
        let first = servers.first().cloned().unwrap_or_default();
        let plain: String = first
            .chars()
            .map(|letter| if letter.is_ascii_alphanumeric() || letter == '.' { letter } else { '-' })
            .collect();
        let plain: String = plain.trim_matches(['-', '.']).chars().take(48).collect();
        let numbered = std::iter::once(plain.clone()).chain((2_u32..).map(|number| format!("{plain}-{number}")));
        let is_free = |name: &String| !view.instances.keys().any(|known| known.as_str() == name);
        let secret = |value: &Option<String>| {
            filled(value.as_ref()).map(|value| SecretInput::Value(SecretText::new(value.to_owned())))
        };
        let labelled = filled(self.region.as_ref()).filter(|region| Name::new(*region).is_ok());
        CreateInstance {
            name: numbered.into_iter().find(is_free).unwrap_or(plain),
            region: labelled.unwrap_or(region.as_str()).to_owned(),
            identity: None,
            rocketmq: RocketmqSettings {
                name_servers: servers.iter().cloned().collect(),
                protocol: Protocol::Remoting,
                administration: Vec::new(),
                cluster: None,
                hosted: None,
                alibaba: None,
                access_key: secret(&self.user),
                secret: secret(&self.password),
                security_token: None,
                credentials: None,
                tls: None,
                network: network.map(|network| network.spec.name.to_string()),
            },
        }
    }

    fn fault(&self, member: &str, why: &str) -> Fault {
        Fault::invalid(&format!("{0}.{0}RocketMQParameters.{member}", self.parameter), why)
    }
}

/// Trimmed value of a parameter. None if it is empty.
pub(super) fn filled(text: Option<&String>) -> Option<&str> {
    text.map(|text| text.trim()).filter(|text| !text.is_empty())
}

fn of(instance: &Instance) -> BTreeSet<String> {
    instance.spec.name_servers.iter().cloned().collect()
}

/// Name servers of an instance as a single text.
pub(super) fn endpoint(instance: &Instance) -> String {
    instance.spec.name_servers.join(";")
}

#[cfg(test)]
mod tests {
    use causeway_core::instance::Alibaba;

    use super::*;
    use crate::http::scope::Scope;
    use crate::tests::{name, secret_store, two_streams};

    fn end(change: impl FnOnce(&mut SourceRocketmq)) -> End {
        let mut source = SourceRocketmq::default();
        change(&mut source);
        End::of_source(&source)
    }

    fn found(end: &End) -> Result<Found, String> {
        found_by(end, Role::Admin)
    }

    fn found_by(end: &End, role: Role) -> Result<Found, String> {
        let (_directory, secrets) = secret_store();
        let who = Identity::administrator(name("ann")).narrowed(role, Scope::default());
        end.find(&two_streams(), &secrets, &name("here"), &who).map_err(|fault| fault.message)
    }

    #[test]
    fn who_may_not_register_instances_cannot_guess_their_credentials() {
        for password in ["right", "wrong"] {
            let ask = end(|source| {
                source.instance_id = Some("qingdao".to_owned());
                source.instance_password = Some(password.to_owned());
            });
            let message = found_by(&ask, Role::Operator).unwrap_err();
            assert!(message.ends_with("is registered with its own: leave it out"), "{message}");
        }
    }

    #[test]
    fn credentials_that_a_provider_gives_are_left_out_of_requests() {
        let (_directory, secrets) = secret_store();
        let mut view = two_streams();
        let provider = causeway_runtime::secrets::parse_provider("file:/run/secrets/qd.json").unwrap();
        view.instances.get_mut(&name("qingdao")).unwrap().spec.credentials = Some(provider.into());
        for (password, is_taken) in [(None, true), (Some(MASK), true), (Some("right"), false)] {
            let ask = end(|source| {
                source.instance_id = Some("qingdao".to_owned());
                source.instance_password = password.map(str::to_owned);
            });
            let found = ask.find(&view, &secrets, &name("here"), &Identity::administrator(name("ann")));
            assert_eq!(found.is_ok(), is_taken, "{password:?}");
        }
    }

    #[test]
    fn an_instance_is_found_by_name_or_by_its_name_servers() {
        for ask in [
            end(|source| source.instance_id = Some("qingdao".to_owned())),
            end(|source| source.instance_endpoint = Some("http://127.0.0.1:1".to_owned())),
            end(|source| {
                source.instance_id = Some("qingdao".to_owned());
                source.instance_endpoint = Some("127.0.0.1:1;".to_owned());
                source.instance_type = Some("Cloud_5".to_owned());
                source.network = Some("PublicNetwork".to_owned());
                source.instance_password = Some(MASK.to_owned());
            }),
        ] {
            assert!(matches!(found(&ask), Ok(Found::Registered(found)) if found == name("qingdao")), "{ask:?}");
        }
    }

    #[test]
    fn an_instance_of_alibaba_cloud_is_found_by_its_id() {
        let ((_directory, secrets), mut view) = (secret_store(), two_streams());
        let ask = end(|source| source.instance_id = Some("rmq-cn-1".to_owned()));
        assert!(found(&ask).unwrap_err().ends_with("instance add NAME --alibaba-instance rmq-cn-1"));
        let alibaba = Alibaba { id: "rmq-cn-1".to_owned(), endpoint: String::new(), account: None };
        view.instances.get_mut(&name("hohhot")).unwrap().spec.extensions.alibaba = Some(alibaba);
        let found = ask.find(&view, &secrets, &name("here"), &Identity::administrator(name("ann")));
        assert!(matches!(found, Ok(Found::Registered(found)) if found == name("hohhot")));
    }

    #[test]
    fn clusters_that_share_their_name_servers_are_distinguished_by_name_only() {
        let (_directory, secrets) = secret_store();
        let mut view = two_streams();
        let mut second = view.instances[&name("qingdao")].clone();
        second.spec.name = name("second");
        view.instances.insert(name("second"), second.clone());
        let ask = end(|source| source.instance_endpoint = Some("127.0.0.1:1".to_owned()));
        let find = |view: &State| {
            let found = ask.find(view, &secrets, &name("here"), &Identity::administrator(name("ann")));
            found.map_err(|fault| fault.message)
        };
        assert!(matches!(find(&view), Ok(Found::Registered(first)) if first == name("qingdao")));
        second.spec.cluster = Some("second".to_owned());
        view.instances.insert(name("second"), second);
        let message = find(&view).unwrap_err();
        assert!(message.ends_with("for different RocketMQ clusters: name one of them as InstanceId"), "{message}");
    }

    #[test]
    fn a_new_one_gets_a_name_of_its_own() {
        let ask = end(|source| {
            source.instance_endpoint = Some("10.0.0.1:9876,10.0.0.2:9876".to_owned());
            source.region_id = Some("cn-hangzhou".to_owned());
            source.instance_username = Some("ak".to_owned());
        });
        let Ok(Found::New(new)) = found(&ask) else { panic!() };
        assert_eq!((new.name.as_str(), new.region.as_str()), ("10.0.0.1-9876", "cn-hangzhou"));
        assert_eq!(new.rocketmq.name_servers.len(), 2);
        assert!(new.rocketmq.access_key.is_some() && new.rocketmq.secret.is_none());
    }

    #[test]
    fn what_cannot_be_meant_is_named() {
        for (ask, expected) in [
            (end(|_| {}), "Source.SourceRocketMQParameters.InstanceId: name a registered instance"),
            (end(|source| source.instance_id = Some("x".to_owned())), "InstanceId: no instance x is registered"),
            (end(|source| source.instance_type = Some("2".to_owned())), "InstanceType: write Cloud_4"),
            (end(|source| source.vpc_id = Some("vpc-1".to_owned())), "VpcId: no network is called vpc-1"),
            (end(|source| source.network = Some("Home".to_owned())), "Network: write PublicNetwork"),
            (
                end(|source| {
                    source.instance_endpoint = Some("10.0.0.1:1".to_owned());
                    source.instance_password = Some(MASK.to_owned());
                }),
                "InstancePassword: this instance is not registered yet",
            ),
            (
                end(|source| {
                    source.instance_id = Some("qingdao".to_owned());
                    source.instance_endpoint = Some("10.0.0.1:1".to_owned());
                }),
                "InstanceEndpoint: instance qingdao is reached at 127.0.0.1:1",
            ),
            (
                end(|source| source.instance_endpoint = Some("ns-0;ns-1:9876".to_owned())),
                "InstanceEndpoint: ns-0 has no port",
            ),
            (
                end(|source| {
                    source.instance_id = Some("qingdao".to_owned());
                    source.instance_password = Some("sk".to_owned());
                }),
                "InstancePassword: instance qingdao is registered with others",
            ),
        ] {
            let message = found(&ask).unwrap_err();
            assert!(message.contains(expected), "{message}");
        }
    }
}

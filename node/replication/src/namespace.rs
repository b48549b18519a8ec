//! Instances whose topics and groups are in a namespace, such as the 4.x instances of Alibaba Cloud.
//!
//! The namespace is part of their address: at `MQ_INST_1234_AbCd.cn-hangzhou.mq-internal.aliyuncs.com:8080`, the topic
//! `orders` is `MQ_INST_1234_AbCd%orders`. Apache's client derives it in the same way (`ClientConfig.getNamespace`,
//! `NamespaceUtil`). Users and rules therefore see the names without a namespace; committed state has the full names.

use causeway_core::instance::{Instance, InstanceSpec};
use causeway_core::name::Name;
use causeway_core::state::State;

use crate::topic_name::{DEAD_LETTER_PREFIX, RETRY_PREFIX, is_system};

/// Separates namespace and name.
const SEPARATOR: char = '%';

/// Splits a name into the prefix of a consumer group's topic, if there is one, and the rest.
fn split(name: &str) -> (&str, &str) {
    let found =
        [RETRY_PREFIX, DEAD_LETTER_PREFIX].into_iter().find_map(|prefix| Some((prefix, name.strip_prefix(prefix)?)));
    found.unwrap_or(("", name))
}

/// Full name of a topic or group at the brokers of an instance. A name that is already full is not changed.
#[must_use]
pub fn within(instance: &InstanceSpec, name: &str) -> String {
    let (prefix, rest) = split(name);
    match instance.namespace() {
        Some(namespace) if !rest.is_empty() && !is_system(name) && bare(instance, name) == name => {
            format!("{prefix}{namespace}{SEPARATOR}{rest}")
        }
        _ => name.to_owned(),
    }
}

/// Name of a topic or group without the namespace of its instance.
#[must_use]
pub fn bare(instance: &InstanceSpec, name: &str) -> String {
    let (prefix, rest) = split(name);
    let rest = instance.namespace().and_then(|namespace| rest.strip_prefix(namespace)?.strip_prefix(SEPARATOR));
    rest.map_or_else(|| name.to_owned(), |rest| format!("{prefix}{rest}"))
}

/// Name of a topic or group without the namespace of a registered instance.
#[must_use]
pub fn shown(view: &State, instance: &str, name: &str) -> String {
    let registered: Option<&Instance> = Name::new(instance).ok().and_then(|instance| view.instances.get(&instance));
    registered.map_or_else(|| name.to_owned(), |instance| bare(&instance.spec, name))
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::two_streams;

    use super::*;

    const CLOUD: &str = "MQ_INST_1234_AbCd.cn-hangzhou.mq-internal.aliyuncs.com:8080";

    fn instance(address: &str) -> InstanceSpec {
        let instance = two_streams().instances.into_values().next().unwrap();
        InstanceSpec { name_servers: vec![address.to_owned()], ..instance.spec }
    }

    #[test]
    fn an_address_names_the_namespace() {
        let cloud = instance(CLOUD);
        for (written, whole) in [
            ("orders", "MQ_INST_1234_AbCd%orders"),
            ("%RETRY%GID_x", "%RETRY%MQ_INST_1234_AbCd%GID_x"),
            ("%DLQ%GID_x", "%DLQ%MQ_INST_1234_AbCd%GID_x"),
        ] {
            assert_eq!((within(&cloud, written).as_str(), within(&cloud, whole).as_str()), (whole, whole));
            assert_eq!((bare(&cloud, whole).as_str(), bare(&cloud, written).as_str()), (written, written));
        }
        for same in ["", "%DLQ%", "TBW102", "rmq_sys_x"] {
            assert_eq!(within(&cloud, same), same);
        }
        assert_eq!(bare(&cloud, "MQ_INST_9_x%orders"), "MQ_INST_9_x%orders");
        for other in ["10.0.0.5:9876", "rmq-cn-x.aliyuncs.com:8080", "MQ_INST_.x:1", "MQ_INST_1.x:1", "MQ_INST_1_a:1"] {
            assert_eq!(within(&instance(other), "orders"), "orders", "{other}");
        }
    }
}

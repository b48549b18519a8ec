//! Provider of an instance, derived from its address.
//!
//! Alibaba Cloud gives every instance a host name: one of version 4 stands behind
//! `MQ_INST_1234_AbCd.cn-hangzhou.mq-internal.aliyuncs.com`, one of version 5 behind
//! `rmq-cn-abc123.cn-hangzhou.rmq.aliyuncs.com`, with `-vpc` behind the identifier inside a private network. Many 5.x
//! instances may share their servers, so clients name theirs in each request (`ClientConfig.setNamespaceV2` of Apache's
//! client, which Alibaba Cloud's examples call with the identifier).

use causeway_core::instance::{Alibaba, AlibabaVersion, InstanceSpec};
use serde::{Deserialize, Serialize};

/// Provider of an instance. `EventBridge` writes `SelfBuilt`, `Cloud_4` and `Cloud_5`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum InstanceKind {
    /// Its owners, or a cloud that gives it no host name of its own.
    #[default]
    SelfBuilt,
    /// Alibaba Cloud, version 4: topics and groups are in a namespace.
    #[serde(rename = "cloud_4")]
    Cloud4,
    /// Alibaba Cloud, version 5: proxies that speak remoting and gRPC on one port.
    #[serde(rename = "cloud_5")]
    Cloud5,
}

impl InstanceKind {
    /// The kind of an instance.
    #[must_use]
    pub fn of(instance: &InstanceSpec) -> Self {
        match instance.extensions.alibaba.as_ref().map(Alibaba::version) {
            Some(AlibabaVersion::Four) => Self::Cloud4,
            Some(AlibabaVersion::Five) => Self::Cloud5,
            None => Self::of_address(instance),
        }
    }

    fn of_address(instance: &InstanceSpec) -> Self {
        let address = instance.name_servers.first().map_or("", String::as_str);
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        match host.strip_suffix(".aliyuncs.com").and_then(|host| host.rsplit_once('.')) {
            Some((_, "rmq")) => Self::Cloud5,
            Some((_, service)) if service == "mq" || service.starts_with("mq-") => Self::Cloud4,
            _ => Self::SelfBuilt,
        }
    }

    /// As people read it.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::SelfBuilt => "its owners",
            Self::Cloud4 => "Alibaba Cloud, version 4: its topics and groups are in a namespace",
            Self::Cloud5 => "Alibaba Cloud, version 5: proxies",
        }
    }

    /// As `EventBridge` writes it.
    #[must_use]
    pub fn as_eventbridge(self) -> &'static str {
        match self {
            Self::SelfBuilt => "SelfBuilt",
            Self::Cloud4 => "Cloud_4",
            Self::Cloud5 => "Cloud_5",
        }
    }
}

/// Namespace in requests to an instance; empty for none.
#[must_use]
pub fn request_namespace(instance: &InstanceSpec) -> &str {
    if InstanceKind::of(instance) != InstanceKind::Cloud5 {
        return "";
    } else if let Some(alibaba) = &instance.extensions.alibaba {
        return &alibaba.id;
    }
    let host = instance.name_servers.first().and_then(|address| address.split('.').next()).unwrap_or_default();
    host.strip_suffix("-vpc").unwrap_or(host)
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::two_streams;

    use super::*;

    #[test]
    fn an_address_tells_who_runs_the_instance_and_what_its_requests_name() {
        let instance = two_streams().instances.into_values().next().unwrap().spec;
        for (address, kind, namespace) in [
            ("10.0.0.1:9876", InstanceKind::SelfBuilt, ""),
            ("rmq.example.com:9876", InstanceKind::SelfBuilt, ""),
            ("redis.aliyuncs.com:9876", InstanceKind::SelfBuilt, ""),
            ("MQ_INST_1234_AbCd.cn-hangzhou.mq-internal.aliyuncs.com:8080", InstanceKind::Cloud4, ""),
            ("MQ_INST_1234_AbCd.cn-hangzhou.mq.aliyuncs.com:80", InstanceKind::Cloud4, ""),
            ("rmq-cn-abc123.cn-hangzhou.rmq.aliyuncs.com:8080", InstanceKind::Cloud5, "rmq-cn-abc123"),
            ("rmq-cn-abc123-vpc.cn-hangzhou.rmq.aliyuncs.com:8080", InstanceKind::Cloud5, "rmq-cn-abc123"),
        ] {
            let instance = InstanceSpec { name_servers: vec![address.to_owned()], ..instance.clone() };
            assert_eq!((InstanceKind::of(&instance), request_namespace(&instance)), (kind, namespace), "{address}");
        }
    }
}

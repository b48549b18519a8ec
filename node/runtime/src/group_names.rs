//! Names of consumer groups: those of brokers and drills, and those at an instance whose groups are in a namespace.
//!
//! Users, committed state and the other instance know a group by its name without the namespace, as with topics. Only
//! requests to brokers have the full name.

use std::collections::BTreeMap;

use causeway_core::instance::InstanceSpec;
use causeway_core::link::Link;
use causeway_replication::namespace::{bare, within};
use causeway_replication::topic_name::check_group;

/// Prefix of the groups of drills.
pub const DRILL_PREFIX: &str = "DRILL-";

/// Groups that brokers, their tools and proxies use themselves, in addition to the prefixes that `check_group` rejects.
/// From Apache's `MixAll` and `HeartbeatSyncer`.
const SYSTEM_GROUPS: [&str; 11] = [
    "DEFAULT_CONSUMER",
    "TOOLS_CONSUMER",
    "SCHEDULE_CONSUMER",
    "FILTERSRV_CONSUMER",
    "__MONITOR_CONSUMER",
    "SELF_TEST_C_GROUP",
    "CID_ONS-HTTP-PROXY",
    "CID_ONSAPI_PERMISSION",
    "CID_ONSAPI_OWNER",
    "CID_ONSAPI_PULL",
    "CID_DefaultHeartBeatSyncerTopic",
];

/// True if the link syncs the offsets of a group.
#[must_use]
pub fn is_kept(link: &Link, group: &str) -> bool {
    link.spec.groups.selects(group) && is_of_application(group)
}

/// False for groups of brokers, and for those of drills.
#[must_use]
pub fn is_of_application(group: &str) -> bool {
    check_group(group).is_ok() && !is_reserved(group)
}

/// True for valid names that brokers or drills use.
#[must_use]
pub fn is_reserved(group: &str) -> bool {
    SYSTEM_GROUPS.contains(&group) || group.starts_with(DRILL_PREFIX)
}

/// Converts names of one instance. Changes nothing if its groups are in no namespace.
#[derive(Debug, Clone, Default)]
pub struct GroupNames(Option<InstanceSpec>);

impl GroupNames {
    #[must_use]
    pub fn of(instance: Option<InstanceSpec>) -> Self {
        Self(instance)
    }

    /// Name at the brokers.
    #[must_use]
    pub fn full(&self, group: &str) -> String {
        self.0.as_ref().map_or_else(|| group.to_owned(), |instance| within(instance, group))
    }

    /// Gives groups their names without the namespace, and leaves out those of other namespaces.
    #[must_use]
    pub fn of_groups<T>(&self, groups: BTreeMap<String, T>) -> BTreeMap<String, T> {
        groups.into_iter().filter_map(|(full, group)| Some((self.own(&full)?, group))).collect()
    }

    /// Name without the namespace; `None` for a group of another namespace.
    #[must_use]
    pub fn own(&self, full: &str) -> Option<String> {
        let group = self.0.as_ref().map_or_else(|| full.to_owned(), |instance| bare(instance, full));
        (self.full(&group) == full).then_some(group)
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::replica::instance;

    use super::*;

    #[test]
    fn a_group_has_the_same_name_at_both_instances() {
        let address = "MQ_INST_1_a.cn-qingdao.mq-internal.aliyuncs.com:8080".to_owned();
        let cloud = GroupNames::of(Some(InstanceSpec { name_servers: vec![address], ..instance("qingdao") }));
        let plain = GroupNames::of(Some(instance("hohhot")));
        assert_eq!(cloud.own("MQ_INST_1_a%GID_x").as_deref(), Some("GID_x"));
        assert_eq!((cloud.full("GID_x").as_str(), plain.full("GID_x").as_str()), ("MQ_INST_1_a%GID_x", "GID_x"));
        assert_eq!([cloud.own("MQ_INST_2_b%GID_x"), cloud.own("GID_x")], [None, None], "others' groups");
        assert_eq!(plain.own("MQ_INST_1_a%GID_x").as_deref(), Some("MQ_INST_1_a%GID_x"));
    }
}

//! Rights that access control must permit to the user of an instance, by its use.
//!
//! The guide shows the same table, and a test compares them. Plans and tests of instances ask brokers for these rights.

use causeway_rocketmq::{Action, Resource, Right};

use crate::connections::CONSUMER_GROUP;

/// Rights for one use of an instance, as actions of access control 2.0.
#[derive(Debug, Clone, Copy)]
pub struct Needs {
    /// Name in the guide.
    pub usage: &'static str,
    /// On each topic.
    pub topics: &'static [Action],
    /// On the group that Causeway pulls with.
    pub own_group: &'static [Action],
    /// On each consumer group of an application.
    pub groups: &'static [Action],
    /// On the cluster.
    pub cluster: &'static [Action],
}

const NONE: Needs = Needs { usage: "", topics: &[], own_group: &[], groups: &[], cluster: &[] };

/// Covers verification as well.
pub const SOURCE: Needs =
    Needs { usage: "source of a stream", topics: &[Action::Sub, Action::Get], own_group: &[Action::Sub], ..NONE };

/// Reads back the copies after each start.
pub const TARGET: Needs = Needs {
    usage: "target of a stream, topic of dead letters",
    topics: &[Action::Pub, Action::Sub, Action::Get],
    own_group: &[Action::Sub],
    ..NONE
};

pub const CREATION: Needs = Needs { usage: "the same, if the topic is missing", topics: &[Action::Create], ..NONE };

pub const PROGRESS: Needs = Needs {
    usage: "source of a stream with `--consumer-group`",
    groups: &[Action::Sub, Action::Get, Action::Create],
    ..NONE
};

/// Topics, group offsets, settings, switchover and failover. Both instances need them, because they change roles.
pub const LINK: Needs = Needs {
    usage: "either instance of a link",
    topics: &[Action::Pub, Action::Sub, Action::Get, Action::Create],
    own_group: &[Action::Sub],
    groups: &[Action::Sub, Action::Get, Action::Create],
    ..NONE
};

/// In addition to those of the link.
pub const DRILL: Needs =
    Needs { usage: "the same, for drills", topics: &[Action::Delete], groups: &[Action::Delete], ..NONE };

/// In addition to those of the link.
pub const USERS: Needs = Needs {
    usage: "the same, for `--with-users` and `--fence-users`",
    cluster: &[Action::Get, Action::Update],
    ..NONE
};

/// In addition, on all topics and groups. Earlier releases show their tables to every user.
pub const LISTS: Needs = Needs {
    usage: "a link or `--consumer-group`, from RocketMQ 5.5.1 on",
    topics: &[Action::List],
    groups: &[Action::List],
    cluster: &[Action::Get],
    ..NONE
};

/// The table, in the order of the guide.
pub const ALL: [Needs; 8] = [SOURCE, TARGET, CREATION, PROGRESS, LINK, DRILL, USERS, LISTS];

impl Needs {
    /// Rights for one topic, without those on groups of applications.
    #[must_use]
    pub fn for_topic(&self, topic: &str) -> Vec<Right> {
        let topic = on(Resource::Topic(topic.to_owned()), self.topics);
        topic.chain(on(Resource::Group(CONSUMER_GROUP.to_owned()), self.own_group)).collect()
    }

    /// Rights for all topics and groups, and the cluster.
    #[must_use]
    pub fn for_all(&self) -> Vec<Right> {
        [self.for_topic("*"), self.for_group("*"), on(Resource::Cluster, self.cluster).collect()].concat()
    }

    /// Rights for one consumer group of an application.
    #[must_use]
    pub fn for_group(&self, group: &str) -> Vec<Right> {
        on(Resource::Group(group.to_owned()), self.groups).collect()
    }
}

fn on(resource: Resource, actions: &'static [Action]) -> impl Iterator<Item = Right> {
    actions.iter().map(move |action| Right { resource: resource.clone(), action: *action })
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUIDE: &str = include_str!("../../../docs/guides/first-stream.md");

    fn row(needs: &Needs) -> String {
        let cell = |actions: &[Action]| actions.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let cells = [needs.topics, needs.own_group, needs.groups, needs.cluster].map(cell);
        let cells = cells.map(|cell| if cell.is_empty() { " |".to_owned() } else { format!(" {cell} |") });
        format!("| {} |{}", needs.usage, cells.concat())
    }

    #[test]
    fn the_guide_has_the_same_table() {
        let section = GUIDE.split("\n## ").find(|section| section.starts_with("6. Rights")).unwrap();
        let rows = section.lines().filter(|line| line.starts_with("| ")).skip(1);
        assert_eq!(rows.collect::<Vec<_>>(), ALL.each_ref().map(row));
    }
}

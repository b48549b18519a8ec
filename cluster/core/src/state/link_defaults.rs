//! Gives links the [protection](Protection) that nobody has turned on or off.

use std::sync::Arc;

use super::{Entry, State};
use crate::delayed::is_delay_topic;
use crate::link::{Direction, Link, LinkSpec, Protection, delay_filter};
use crate::name::Name;
use crate::rules::Rules;
use crate::shared_map::SharedMap;
use crate::stream::{Stream, StreamSpec};
use crate::topic::StartPosition;

const SINCE: u16 = 9;

impl State {
    /// The link with each default that it can have. Until an upgrade is finished that is none, because an older node
    /// would take a default for a choice.
    #[must_use]
    pub fn with_defaults(&self, mut link: LinkSpec) -> LinkSpec {
        if self.cluster_version < SINCE {
            link.extensions.declined.clear();
            return link;
        }
        let is_hosted = self.hosted(&link.source).or(self.hosted(&link.target)).is_some();
        for what in Protection::ALL {
            let is_possible = match what {
                Protection::Delayed => {
                    link.direction == Direction::OneWay
                        && [&link.source, &link.target].iter().all(|at| self.delay_filter(&link, at).is_some())
                }
                Protection::DeadLetters => !link.groups.include.is_empty(),
                // The sync runs without the limits of any user.
                Protection::SyncSettings => link.extensions.limited_to.is_none(),
            };
            if link.is_default(what) {
                link.set_default(what, is_possible && !is_hosted);
            }
        }
        link
    }

    /// Follows an upgrade, or a change of instances. A link that moves producers takes up new topics as usual.
    pub(super) fn renew_link_defaults(&mut self, entry: Entry) {
        for link in Vec::from_iter(self.links.values().cloned()) {
            let spec = self.with_defaults(link.spec.clone());
            if spec != link.spec {
                // Only the limit on the size of all rules can refuse this. Readiness then reports the link.
                let _changed = self.change_link(&link, &spec, entry);
            }
        }
    }

    fn delay_filter(&self, link: &LinkSpec, from: &Name) -> Option<Rules> {
        delay_filter::rules_of(link, from, &self.topic_prefix(from))
    }

    /// Limits a stream of delayed messages to the link's topics, unless somebody has asked for all of them.
    pub(super) fn with_own_delayed(&self, link: &Link, stream: StreamSpec) -> StreamSpec {
        let rules = match () {
            () if !is_delay_topic(&stream.source.topic) => None,
            () if link.spec.is_implied(Protection::Delayed) => {
                self.delay_filter(&link.spec, &stream.source.instance).map(Arc::new)
            }
            () if link.spec.delayed => None,
            // The rules of a paused stream tell what it has left out.
            () => self.streams.get(&stream.name).map(|present| Arc::clone(&present.spec.rules)),
        };
        StreamSpec { rules: rules.unwrap_or(stream.rules), ..stream }
    }

    /// Restarts the streams that may have left out delayed messages which a link selects now. Their earlier copies stay
    /// valid, and a failover delivers each message once.
    pub(super) fn read_delayed_again(&mut self, before: &LinkSpec, link: &LinkSpec, streams: &SharedMap<Name, Stream>) {
        let is_narrower = before.delayed
            && link.is_implied(Protection::Delayed)
            && before.topics.covers(&link.topics)
            && before.policies == link.policies;
        let has_other_rules = |stream: &&Stream| {
            stream.keeps_delayed()
                && streams.get(&stream.spec.name).is_some_and(|old| old.spec.rules != stream.spec.rules)
        };
        let changed = self.streams_of_link(&link.name).filter(has_other_rules).filter(|_| !is_narrower);
        for id in Vec::from_iter(changed.flat_map(|stream| self.partition_ids(stream.id))) {
            let Ok(partition) = self.partition_mut(&id) else { continue };
            // Also at offset 0: its owner may have passed messages, and not have reported that yet.
            partition.extensions.must_read_again |=
                partition.checkpoint.is_some() || partition.start != StartPosition::Earliest;
            partition.read_again_if_due();
        }
    }

    /// True if a link copies the messages that wait in a delay topic of its primary.
    #[must_use]
    pub fn keeps_delay_topic(&self, link: &Link, topic: &str) -> bool {
        link.spec.delayed
            && self.streams_from(&link.spec.name, &link.primary).any(|stream| stream.spec.source.topic == topic)
    }

    /// Tests whether a stream reads at a broker. By default, a link does not depend on brokers without its topics.
    pub fn brokers_to_read<'a>(&'a self, stream: &'a Stream) -> impl Fn(&str) -> bool + 'a {
        let brokers = self.link_of_stream(stream).filter(|link| link.spec.implies_delayed(stream)).map(|link| {
            let mut brokers = self.brokers_of_link(link, &stream.spec.source.instance);
            brokers.extend(self.partitions_of(stream.id).map(|(id, partition)| partition.source_broker(id)));
            brokers
        });
        move |broker| brokers.as_ref().is_none_or(|brokers| brokers.contains(broker))
    }
}

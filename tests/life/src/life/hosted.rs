//! The customer of a hosted instance, who creates and names its topics and groups.

use causeway_rocketmq::wire::code::request;
use serde_json::{Value, json};

use super::applications::topics_of;
use super::operator::TRACES;
use super::{DELIVERIES, EVENTS, Life};
use crate::act::{GROUPS, TOPICS};
use crate::history::Feature;
use crate::wire::{carrying, frame};

const OWN_GROUP: &str = "GID_causeway";

const STANDING_KINDS: [&str; 4] = ["cannot_close", "groups_unlisted", "users_unknown", "transactions_unknown"];

/// Queues that the vendor gives a topic at each broker.
const QUEUES: u64 = 3;

/// True for warnings that no customer can end. The vendor chooses the queues.
pub(super) fn is_standing(kind: &str, message: &str) -> bool {
    let has_fewer = |part: &str| part.contains("/queues is ") && part.contains(" at hohhot, but ");
    STANDING_KINDS.contains(&kind) || message.split("; ").all(has_fewer)
}

impl Life {
    fn topics_of_bus(&self) -> &'static [&'static str] {
        if self.setup.has(Feature::Bus) { &[EVENTS, TRACES, DELIVERIES] } else { &[] }
    }

    pub(super) fn hosted_settings(&self) -> Value {
        let groups =
            GROUPS.iter().flat_map(|group| topics_of(group).iter().map(move |topic| format!("{group}:{topic}")));
        let topics = [&TOPICS, self.topics_of_bus()].concat();
        json!({ "own_group": OWN_GROUP, "topics": topics, "groups": Vec::from_iter(groups) })
    }

    /// Creates the topics and groups in use at all brokers of the hosted instance. Returns true if any was missing.
    /// A vendor does that for a broker that it starts.
    pub(super) async fn provide_hosted(&mut self) -> bool {
        self.provide_hosted_with(None).await
    }

    /// Also creates a topic that is no longer in use.
    pub(super) async fn provide_hosted_with(&mut self, deleted: Option<&'static str>) -> bool {
        let Some(at) = self.setup.hosted() else { return false };
        let mut was_missing = false;
        for address in self.addresses(at) {
            for topic in Vec::from_iter(self.topics.iter().chain(self.topics_of_bus()).copied().chain(deleted)) {
                if self.shape(&address, topic).await.is_none() {
                    self.put_topic(&address, topic, [QUEUES, QUEUES, 6]).await;
                    was_missing = true;
                }
            }
            for group in Vec::from_iter(self.ledger.groups.keys().copied().chain([OWN_GROUP])) {
                let create = frame!(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP);
                self.admin.expect(&address, carrying(create, json!({ "groupName": group }))).await;
            }
        }
        if was_missing {
            self.clear_old_offsets(at).await;
        }
        was_missing
    }
}

//! Writes the settings that differ at a standby, records the change, and reads them back.

use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::LinkId;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationStep;
use causeway_core::outcome::{Refusal, SwitchRefusal};
use causeway_replication::request_error::RequestError;
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use crate::context::{Committer, Context};
use crate::offsets::groups::Ends;
use crate::settings::align::{Left, set_writable, write};
use crate::settings::{Difference, DriftReport, Remedy, Scope, look_with};

/// Time within which changes are started. The rest is reported and can be requested again.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// A comparison of the instances of a link.
pub struct Compared<'a> {
    pub link: &'a Link,
    pub scope: Scope,
    pub ends: &'a Ends,
    pub before: &'a DriftReport,
}

impl Compared<'_> {
    /// Writes the alignable settings while `goes_on` returns true, records this, and compares again.
    /// Returns the settings that still differ, with the reason.
    pub async fn change<C: Committer>(
        &self,
        context: &Context,
        committer: &C,
        in_use: Left,
        goes_on: &(dyn Fn() -> bool + Sync),
    ) -> Result<Left, C::Error> {
        let Self { link, scope, ends, before } = *self;
        if link.extensions.is_spare {
            // Its target may be the primary.
            let refusal = Refusal::CannotSwitch { link: link.spec.name.clone(), why: SwitchRefusal::Spare };
            return Err(RequestError::new(refusal.code(), refusal.to_string()).into());
        }
        let is_due =
            |found: &&Difference| matches!(found.remedy, Remedy::Align(_)) && !in_use.contains_key(&found.setting);
        let due: Vec<&Difference> = before.differences.iter().filter(is_due).collect();
        if due.is_empty() {
            return Ok(in_use);
        }
        let end = Instant::now() + TIME_LIMIT;
        let is_steady = || {
            let view = context.cluster.view();
            Instant::now() < end
                && goes_on()
                && view.links.get(&link.spec.name).is_some_and(|now| producers_at(now) == producers_at(link))
        };
        let mut left = write(ends, before, in_use.clone(), &is_steady).await;
        let values = |value: fn(&Difference) -> &String| {
            let values = due.iter().map(|found| (found.setting.to_string(), json!(value(found))));
            Value::Object(values.collect::<Map<String, Value>>())
        };
        let (was, wanted) = (values(|found| &found.at_standby), values(|found| &found.at_primary));
        let noted = committer.record("link.align", &link.spec.name, &was, &wanted).await;
        // A move in the meantime may have opened or closed a topic between reading and writing it.
        let now = context.cluster.view().links.get(&link.spec.name).cloned();
        if let Some(now) = now.filter(|now| producers_at(now) != producers_at(link)) {
            let standby = link.standby();
            set_writable(ends, before, takes_producers(&now, standby)).await.map_err(|error| {
                let message = format!(
                    "link {} was switched while its settings were synced, so topics of {standby} may have the wrong \
                     permission: {error}",
                    link.spec.name
                );
                RequestError::new(ErrorCode::InstanceRefused, message)
            })?;
        }
        noted?;
        let after =
            look_with(&context.instances, &context.cluster.view(), link, scope, before.file.clone(), &context.links)
                .await;
        for found in due {
            let why = match &after {
                Ok((_, after)) => {
                    let still = after.differences.iter().find(|after| after.setting == found.setting);
                    still
                        .map(|still| format!("the brokers accepted the change, but still report: {}", still.at_standby))
                }
                Err(failure) => Some(format!("the change was written, but cannot be read back: {failure}")),
            };
            if let Some(why) = why {
                left.entry(found.setting.clone()).or_insert(why);
            }
        }
        Ok(left)
    }
}

/// Values that change with each step that moves producers.
fn producers_at(link: &Link) -> (LinkId, &Name, Option<OperationStep>) {
    (link.id, &link.primary, link.operation.as_ref().map(|operation| operation.step))
}

/// True if topics of an instance should accept producers now.
fn takes_producers(link: &Link, instance: &Name) -> bool {
    let opening = link.operation.as_ref().filter(|operation| operation.step == OperationStep::Opening);
    opening.is_some_and(|operation| operation.to == *instance) || !link.is_closed(instance)
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;
    use causeway_core::operation::{Operation, OperationKind};
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    #[test]
    fn a_failover_changes_which_instance_takes_producers() {
        let before = with_a_link().links[&name("dr")].clone();
        let (kind, step, at) = (OperationKind::Failover, OperationStep::Opening, Timestamp(1));
        let operation = Operation {
            kind,
            to: name("hohhot"),
            step,
            began: at,
            since: at,
            route_seconds: 0,
            lost_seconds: None,
            waits_for: None,
        };
        let now = &Link { primary: name("hohhot"), operation: Some(operation), ..before.clone() };
        assert_ne!(producers_at(now), producers_at(&before));
        let open = |link: &Link| ["qingdao", "hohhot"].map(|instance| takes_producers(link, &name(instance)));
        assert_eq!([open(&before), open(now)], [[true, false], [false, true]]);
    }
}

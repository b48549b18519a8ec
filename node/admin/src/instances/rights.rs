//! Reports rights that the user of an instance lacks. Changes nothing there.

use std::collections::BTreeMap;
use std::sync::Arc;

use causeway_api::error::ErrorBody;
use causeway_api::instance::{Finding, FindingKind, Verdict};
use causeway_core::error_code::ErrorCode;
use causeway_rocketmq::{Class, Client, Error as Failure, MissingRight, Resource, Right};
use futures::future::join_all;

use crate::instances::probe::{MAXIMUM_BROKERS, failure, row};

/// Lists the rights that brokers deny, such as `SUB, GET on topic orders; SUB on group billing`; `None` if they permit
/// all. Each broker has its own access control, so brokers are named where they differ.
///
/// # Errors
/// [`Failure`] if no broker tells, as behind a proxy, or if a broker does not know the user.
pub(crate) async fn missing(client: &Client, rights: &[Right]) -> Result<Option<String>, Failure> {
    if client.is_hosted() {
        return Err(Failure::Unsupported { feature: "checking rights at a hosted instance".to_owned() });
    }
    let masters = client.brokers().await?.into_iter().filter(|broker| broker.master.is_some());
    let masters: Vec<Arc<str>> = masters.map(|broker| broker.name).take(MAXIMUM_BROKERS).collect();
    if masters.is_empty() {
        return Err(Failure::BrokerMissing { broker: "*".to_owned(), role: "master" });
    }
    let asked = masters.iter().map(|master| client.missing_rights(master, rights));
    let (mut brokers, mut failure): (BTreeMap<String, Vec<&str>>, Option<Failure>) = Default::default();
    for (master, answer) in masters.iter().zip(join_all(asked).await) {
        match answer {
            Ok(missing) => brokers.entry(listed(&missing)).or_default().push(master),
            Err(error) if error.class() == Some(Class::Authentication) => return Err(error),
            Err(error) => failure = Some(error),
        }
    }
    if let Some(error) = failure.filter(|_| brokers.is_empty()) {
        return Err(error);
    }
    let is_everywhere = brokers.len() == 1;
    let lacking = brokers.into_iter().filter(|(missing, _)| !missing.is_empty());
    let lacking =
        lacking.map(|(missing, at)| if is_everywhere { missing } else { format!("{missing}, at {}", at.join(", ")) });
    let lacking = lacking.collect::<Vec<_>>().join("; ");
    Ok((!lacking.is_empty()).then_some(lacking))
}

fn listed(missing: &[MissingRight]) -> String {
    let mut resources: BTreeMap<&Resource, Vec<String>> = BTreeMap::new();
    for MissingRight { right: Right { resource, action }, needs_admin } in missing {
        let action = if *needs_admin { format!("{action} (admin: true)") } else { action.to_string() };
        resources.entry(resource).or_default().push(action);
    }
    let listed = resources.into_iter().map(|(resource, actions)| format!("{} on {resource}", actions.join(", ")));
    listed.collect::<Vec<_>>().join("; ")
}

/// Finding about rights that are missing for a use of an instance; `None` if all are there or no broker tells.
pub(crate) async fn finding(client: &Client, subject: String, verdict: Verdict, rights: &[Right]) -> Option<Finding> {
    match missing(client, rights).await {
        Ok(missing) => Some(denied(subject, verdict, &missing?)),
        Err(error) if error.class() == Some(Class::Authentication) => {
            Some(failure(FindingKind::Permitted, subject, verdict, &error))
        }
        Err(_) => None,
    }
}

/// Finding about these missing rights.
pub(crate) fn denied(subject: impl Into<String>, verdict: Verdict, missing: &str) -> Finding {
    let message = format!("the user lacks {missing}");
    let body = ErrorBody::new(ErrorCode::InstanceDenied, &message, None);
    Finding { error: Some(body), ..row(FindingKind::Permitted, subject, verdict, message) }
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::Action;

    use super::*;

    #[test]
    fn missing_rights_are_listed_by_resource() {
        let lacks = |resource, action, needs_admin| MissingRight { right: Right { resource, action }, needs_admin };
        let (topic, group) = (Resource::Topic("orders".to_owned()), Resource::Group("billing".to_owned()));
        let missing = [
            lacks(topic.clone(), Action::Pub, false),
            lacks(group, Action::Sub, false),
            lacks(topic, Action::Create, true),
        ];
        assert_eq!(listed(&missing), "PUB, CREATE (admin: true) on topic orders; SUB on group billing");
        assert_eq!(listed(&[]), "");
    }
}

//! RocketMQ clusters that the name servers of an instance know. Where there are several, its settings have to name one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use causeway_api::error::ErrorBody;
use causeway_api::instance::{Finding, FindingKind, Verdict};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::{Instance, InstanceSpec, Protocol};
use causeway_runtime::connections::ClientPool;
use causeway_runtime::connections::known_brokers::cluster_of;

use crate::http::answer::Error;
use crate::instances::probe::{client_of, row};

/// Maximum time for the answer. An instance whose name servers are down can be registered, and is checked later.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Settings of an instance with the cluster that is in use.
pub(crate) fn with_cluster(instance: &Instance) -> InstanceSpec {
    InstanceSpec { cluster: cluster_of(instance).map(str::to_owned), ..instance.spec.clone() }
}

/// True if settings name another cluster than that of a registered instance.
pub(crate) fn is_another(instance: &Instance, spec: &InstanceSpec) -> bool {
    cluster_of(instance).zip(spec.cluster.as_deref()).is_some_and(|(known, named)| known != named)
}

/// Refuses settings that do not tell which cluster is meant.
///
/// # Errors
/// [`Error::Invalid`] with the names of the clusters.
pub(crate) async fn expect_one(instances: &Arc<ClientPool>, spec: &InstanceSpec) -> Result<(), Error> {
    match fault(instances, spec).await {
        Some(why) => Err(Error::field(ErrorCode::InvalidRequest, "rocketmq.cluster", why)),
        None => Ok(()),
    }
}

/// The same as a finding.
pub(crate) async fn finding(instances: &Arc<ClientPool>, spec: &InstanceSpec) -> Option<Finding> {
    let why = fault(instances, spec).await?;
    let error = Some(ErrorBody::new(ErrorCode::OtherBroker, &why, None));
    Some(Finding { error, ..row(FindingKind::Reachable, format!("cluster of {}", spec.name), Verdict::Failed, why) })
}

async fn fault(instances: &Arc<ClientPool>, spec: &InstanceSpec) -> Option<String> {
    if spec.protocol == Protocol::Grpc || spec.extensions.hosted.is_some() {
        return None;
    }
    let clusters = tokio::time::timeout(TIMEOUT, registered(instances, spec)).await.ok()??;
    contradiction(spec.cluster.as_deref(), &clusters)
}

async fn registered(instances: &Arc<ClientPool>, spec: &InstanceSpec) -> Option<BTreeSet<String>> {
    let client = client_of(instances, InstanceSpec { cluster: None, ..spec.clone() }).await.ok()?;
    let brokers = client.brokers().await;
    client.close().await;
    Some(brokers.ok()?.into_iter().map(|broker| broker.cluster).collect())
}

fn contradiction(wanted: Option<&str>, registered: &BTreeSet<String>) -> Option<String> {
    let names = || registered.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    match wanted {
        None if registered.len() > 1 => Some(format!(
            "the name servers know several RocketMQ clusters; say with --cluster which one it is: {}",
            names()
        )),
        Some(wanted) if !registered.is_empty() && !registered.contains(wanted) => {
            Some(format!("the name servers know no RocketMQ cluster {wanted}, but {}", names()))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;
    use causeway_rocketmq::stub::{Stub, StubOptions};
    use serde_json::{Value, json};

    use super::*;
    use crate::server::router_tests::{Ask, run};
    use crate::tests::Fixture;

    /// A name server that knows the clusters `stub` and `second`.
    async fn shared() -> Stub {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        stub.store().others = vec![("broker-b".to_owned(), "second".to_owned(), "127.0.0.1:1".to_owned())];
        stub
    }

    fn instance(name: &str, stub: &Stub, cluster: Value) -> Value {
        let rocketmq = json!({ "name_servers": [stub.address()], "cluster": cluster });
        json!({ "name": name, "region": "r", "rocketmq": rocketmq })
    }

    #[actix_web::test]
    async fn an_instance_whose_name_servers_know_several_clusters_has_to_name_one() {
        let (fixture, stub) = (Fixture::with_two_streams(), shared().await);
        let post = |path, cluster| Ask(Method::POST, path, Some(instance("third", &stub, cluster)), &[]);
        let asks = vec![
            post("/v1/instances?dry_run=true", Value::Null),
            post("/v1/instances", Value::Null),
            post("/v1/instances", json!("thrid")),
            post("/v1/instances", json!("second")),
            Ask(Method::GET, "/v1/instances/third", None, &[]),
        ];
        let answers = run(&fixture, asks).await;
        let statuses: Vec<_> = answers.iter().map(|(status, ..)| status.as_u16()).collect();
        assert_eq!(statuses, [400, 400, 400, 201, 200], "{answers:?}");
        for (_, _, body) in &answers[..3] {
            assert_eq!(body["error"]["field"], "rocketmq.cluster");
            assert!(body["error"]["message"].as_str().unwrap().ends_with("second, stub"), "{body}");
        }
        assert_eq!(answers[4].2["rocketmq"]["cluster"], "second");
    }

    #[test]
    fn clusters_with_other_names_are_others_although_they_share_name_servers() {
        let mut known = Fixture::with_two_streams().cluster.view_now().instances.into_values().next().unwrap();
        let spec = |cluster: Option<&str>| InstanceSpec { cluster: cluster.map(str::to_owned), ..known.spec.clone() };
        let [unnamed, one, other] = [None, Some("one"), Some("other")].map(spec);
        assert!(!is_another(&known, &one), "nothing is known yet");
        known.spec.cluster = one.cluster.clone();
        assert_eq!([&unnamed, &one, &other].map(|spec| is_another(&known, spec)), [false, false, true]);
    }

    #[actix_web::test]
    async fn a_test_names_the_clusters_and_passes_with_one_of_them() {
        let (fixture, stub) = (Fixture::with_two_streams(), shared().await);
        let context = fixture.context();
        let mut spec = context.cluster.view().instances.values().next().unwrap().spec.clone();
        spec.name_servers = vec![stub.address()];
        let found = finding(&context.instances, &spec).await.unwrap();
        assert!(found.verdict == Verdict::Failed && found.message.ends_with("second, stub"), "{found:?}");
        spec.cluster = Some("stub".to_owned());
        assert_eq!(finding(&context.instances, &spec).await, None);
        spec.name_servers = vec!["127.0.0.1:1".to_owned()];
        assert_eq!(finding(&context.instances, &spec).await, None, "nobody answers: nothing is known");
    }
}

//! `POST /v1/cluster/sealing-key:rotate`: replaces the key that seals the cluster's secrets.
//!
//! All nodes receive the new key before its use is committed. The remaining steps are done by the nodes themselves
//! ([`causeway_runtime::supervisor::key_keeper`]). A rotation that fails before the commit has changed nothing and can
//! be repeated.

use std::sync::Arc;
use std::time::Duration;

use actix_web::web::Data;
use actix_web::{HttpRequest, web};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::SealingKeyId;
use causeway_core::outcome::Refusal;
use causeway_core::state::State;
use causeway_dr::text;
use causeway_runtime::secrets;
use causeway_runtime::secrets::SecretStore;

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::state::{AdminContext, AppState};

/// Maximum time that a request waits until all secrets are sealed with the new key.
const ROTATION_TIMEOUT: Duration = Duration::from_secs(30);

/// Interval between checks of the progress.
const PAUSE: Duration = Duration::from_millis(200);

/// Side effects of a rotation.
const ENDS: &str = "temporary credentials end; backups that were taken before need the old key: keep a copy of the old \
                    secret.key with them";

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/cluster/sealing-key:rotate", rotate, Permission::Admin)
            .query::<ChangeQuery>()
            .answer::<ChangePlan>(),
    ]
}

async fn rotate(site: Data<AppState>, who: Identity, request: HttpRequest) -> Answer {
    let ChangeQuery { dry_run } = read_query(&request)?;
    let view = site.context.cluster.view();
    let secrets = text::counted(view.sealed_secrets().count(), "secret");
    if dry_run {
        let nodes: Vec<&str> = view.nodes.values().map(|node| node.name.as_str()).collect();
        let effects = vec![
            format!("these nodes would get a new sealing key: {}", nodes.join(", ")),
            format!("{secrets} would be sealed with it, and the old key forgotten"),
            ENDS.to_owned(),
        ];
        return Ok(json(&ChangePlan { dry_run, effects }));
    }
    let old = site.context.secrets.sealing_key();
    let key = blocking(&site, SecretStore::draw_key).await?;
    tell(&site, &view).await?;
    let turn = Command::UseSealingKey { key, before: view.sealing_key, highest_node: view.highest_node };
    site.change(&who, turn).await.map_err(|error| match error {
        Error::Refused(Refusal::VersionConflict { .. }) => Error::Unavailable {
            why: "a node joined or another rotation came in between, so the key is as it was; ask again".to_owned(),
            leader: None,
            nothing_done: true,
        },
        error => error,
    })?;
    tracing::info!(user = %who.user, "another key seals the cluster's secrets");
    let is_done =
        tokio::time::timeout(ROTATION_TIMEOUT, sealed_anew(&site, old, key)).await.is_ok_and(|done| done.is_ok());
    let done = if is_done {
        format!("every node seals with a new key, and {secrets} from before with it; the old one is forgotten soon")
    } else {
        "every node seals with a new key; some secrets are still sealed with the old one, which stays until the node that \
         leads has sealed them anew"
            .to_owned()
    };
    Ok(json(&ChangePlan { dry_run, effects: vec![done, ENDS.to_owned()] }))
}

/// Sends all sealing keys to every other node.
async fn tell(site: &AppState, view: &State) -> Result<(), Error> {
    let AdminContext { cluster, node, secrets, .. } = &site.context;
    for (id, other) in view.nodes.iter().filter(|(id, _)| **id != node.id) {
        cluster.share_keys(*id, secrets.shared_keys()).await.map_err(|why| {
            let name = &other.name;
            tracing::warn!(%name, why, "the sealing key is not rotated");
            Error::Unavailable {
                why: format!("{name} cannot be given a new sealing key: {why}. Nothing has changed; ask again when {name} is back, or remove it"),
                leader: None,
                nothing_done: true,
            }
        })?;
    }
    Ok(())
}

/// Waits until the old key is no longer needed.
async fn sealed_anew(site: &AppState, old: SealingKeyId, key: SealingKeyId) -> Result<(), Error> {
    loop {
        let view = site.context.cluster.view();
        let look = move |store: &SecretStore| {
            Ok(store.sealing_key() == key && store.unneeded_keys(view.sealed_secrets()).contains(&old))
        };
        if blocking(site, look).await? {
            return Ok(());
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Runs on a blocking thread, because keys are written to disk and opening many secrets takes a while.
async fn blocking<T: Send + 'static>(
    site: &AppState,
    work: impl FnOnce(&SecretStore) -> Result<T, secrets::Error> + Send + 'static,
) -> Result<T, Error> {
    let store = Arc::clone(&site.context.secrets);
    let done = web::block(move || work(&store)).await;
    Ok(done.map_err(|error| Error::Node { code: ErrorCode::Internal, message: error.to_string() })??)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use actix_web::http::Method;
    use causeway_core::command::Command;
    use causeway_core::node::{MemberRole, NodeSpec};
    use causeway_replication::lease::Lease;
    use causeway_runtime::supervisor::key_keeper::KeyKeeper;
    use serde_json::json;

    use crate::server::router_tests::{Ask, run};
    use crate::tests::{FakeProposer, Fixture, name};

    const ROTATE: &str = "/v1/cluster/sealing-key:rotate";

    fn ask(path: &'static str) -> Vec<Ask<'static>> {
        vec![Ask(Method::POST, path, None, &[])]
    }

    /// The behaviour of several nodes is covered by a test with whole clusters.
    #[actix_web::test]
    async fn secrets_are_sealed_with_another_key_and_stay_the_same() {
        let fixture = Fixture::with_two_streams();
        let secrets = fixture.context().secrets;
        let secret = json!({ "value": "very secret" });
        let rocketmq = json!({ "name_servers": ["127.0.0.1:1"], "access_key": secret, "secret": secret });
        let body = json!({ "name": "planted", "region": "r", "rocketmq": rocketmq });
        let (status, _, body) =
            run(&fixture, vec![Ask(Method::POST, "/v1/instances", Some(body), &[])]).await.remove(0);
        assert_eq!(status, 201, "{body}");
        let sealed = || fixture.cluster.view_now().sealed_secrets().map(<[u8]>::to_vec).collect::<BTreeSet<_>>();
        let (before, key) = (sealed(), secrets.sealing_key());
        let version = |fixture: &Fixture| fixture.cluster.view_now().instances[&name("planted")].version;
        let had = version(&fixture);

        let (_, _, plan) = run(&fixture, ask("/v1/cluster/sealing-key:rotate?dry_run=true")).await.remove(0);
        assert_eq!((plan["dry_run"].as_bool(), sealed() == before), (Some(true), true), "{plan}");
        let keeper = KeyKeeper::new(
            FakeProposer(std::sync::Arc::clone(&fixture.cluster)),
            std::sync::Arc::clone(&secrets),
            Lease::unlimited(),
        );
        let keeping = actix_web::rt::spawn(keeper.keep(|| true));
        let (status, _, done) = run(&fixture, ask(ROTATE)).await.remove(0);
        keeping.abort();
        assert!(status == 200 && done["effects"][0].as_str().unwrap().contains("2 secrets from before"), "{done}");
        assert!(secrets.sealing_key() != key && sealed().len() == 2 && sealed().is_disjoint(&before));
        assert_eq!(version(&fixture), had);
        let (_, _, trail) = run(&fixture, vec![Ask(Method::GET, "/v1/audit", None, &[])]).await.remove(0);
        let trail = trail.to_string();
        assert!(trail.contains("cluster.sealing_key") && !trail.contains("very secret"), "{trail}");
    }

    #[actix_web::test]
    async fn a_node_that_is_away_is_named_and_nothing_changes() {
        let fixture = Fixture::with_two_streams();
        let spec = |supports| NodeSpec { name: name("node-2"), region: name("r"), address: None, supports };
        let key = fixture.context().secrets.sealing_key();
        let process = Default::default();
        let node = causeway_core::ids::NodeId(2);
        let supports = causeway_core::command::CURRENT_VERSION;
        fixture.cluster.apply(Command::StartNode { node, spec: spec(supports), process });
        fixture.cluster.apply(Command::SetRole { node, role: MemberRole::Voter });
        let (status, _, refused) = run(&fixture, ask(ROTATE)).await.remove(0);
        let reported = refused.to_string();
        assert!(status == 503 && reported.contains("node-2 cannot be given a new sealing key"), "{reported}");
        assert!(fixture.context().secrets.sealing_key() == key && fixture.cluster.view_now().sealing_key.is_none());
    }
}

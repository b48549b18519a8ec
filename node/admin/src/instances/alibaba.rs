//! Completes the settings of an instance of Alibaba Cloud from its management API.

use std::sync::Arc;
use std::time::Duration;

use causeway_alibaba::{Account, Instance as Api};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::{CredentialReferences, InstanceSpec};
use causeway_replication::request_error::code_of;
use causeway_rocketmq::address::read_list;
use causeway_rocketmq::dial::{DialSettings, Dialer};
use causeway_rocketmq::{Class, ClientSettings, Delivery, Error as Failure};
use causeway_runtime::connections::ClientPool;
use futures::future::join_all;
use tokio::time::timeout;

use crate::http::answer::Error;
use crate::state::AppState;

const FIELD: &str = "rocketmq.alibaba.instance_id";

/// Time for all requests together, and for a connection to an endpoint.
const TIMEOUT: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Finds the endpoint unless it is given, and the user of the brokers. Creates Causeway's own group, except in a dry
/// run. Returns what a dry run has to say.
///
/// An instance that is `registered` under this id can be changed while the API fails.
pub(super) async fn complete(
    site: &AppState,
    spec: &mut InstanceSpec,
    registered: Option<&InstanceSpec>,
    dry_run: bool,
) -> Result<Vec<String>, Error> {
    let Some(alibaba) = &mut spec.extensions.alibaba else { return Ok(Vec::new()) };
    let before = registered.and_then(|known| known.extensions.alibaba.as_ref()).filter(|known| known.id == alibaba.id);
    alibaba.account = before.and_then(|known| known.account.clone());
    let why = format!("{} did not answer within {} s", alibaba.endpoint, TIMEOUT.as_secs());
    let is_optional = before.is_some() && !spec.name_servers.is_empty();
    let asked = timeout(TIMEOUT, Box::pin(ask(site, spec, dry_run))).await;
    match asked.unwrap_or_else(|_| Err(Error::field(ErrorCode::TimedOut, FIELD, why))) {
        Err(_) if is_optional => Ok(vec!["warning: the management API refuses, or does not answer".to_owned()]),
        asked => asked,
    }
}

async fn ask(site: &AppState, spec: &mut InstanceSpec, dry_run: bool) -> Result<Vec<String>, Error> {
    let (api, settings) = connect(&site.context.instances, spec).await?;
    let mut effects = Vec::new();
    let endpoints = api.endpoints().await.map_err(|error| failed(&error))?;
    if spec.name_servers.is_empty() {
        let endpoints = Vec::from_iter(endpoints.into_iter().filter_map(|text| read_list(&[text]).ok()?.pop()));
        let why = "the instance has no endpoint yet: wait until it runs, or name one with --name-server";
        let chosen = first_reachable(endpoints, &settings).await;
        let chosen = chosen.ok_or_else(|| Error::field(ErrorCode::InstanceRefused, FIELD, why))?;
        effects.push(format!("its endpoint is {chosen}"));
        spec.name_servers = vec![chosen];
    }
    match api.account().await {
        Ok(account) => {
            let sealed = account.map(|account| seal(site, &account)).transpose()?;
            spec.extensions.alibaba.iter_mut().for_each(|alibaba| alibaba.account.clone_from(&sealed));
        }
        Err(error) if error.class() == Some(Class::NoPermission) => effects.push(
            "warning: the key may not read the user of the instance, so its brokers have to let the nodes in without one"
                .to_owned(),
        ),
        Err(error) => return Err(failed(&error)),
    }
    // Its names are without the namespace, which is known only from the endpoint.
    let (api, group) = (api.into_management(), spec.extensions.hosted.as_ref().map_or("", |hosted| &hosted.own_group));
    if !api.groups().await.map_err(|error| failed(&error))?.contains(group) {
        effects.push(format!("consumer group {group} would be created there for Causeway"));
        if !dry_run {
            api.create_group(group, Delivery::default()).await.map_err(|error| failed(&error))?;
        }
    }
    Ok(effects)
}

async fn connect(instances: &Arc<ClientPool>, spec: &InstanceSpec) -> Result<(Api, ClientSettings), Error> {
    let (instances, spec) = (Arc::clone(instances), spec.clone());
    let made = causeway_host::spawn_blocking(move || instances.alibaba(&spec)).await;
    let made = made.map_err(|error| Error::field(ErrorCode::Internal, FIELD, error.to_string()))?;
    made.map_err(|error| Error::field(error.code(), FIELD, error.to_string()))
}

/// The first endpoint that this node can connect to. Otherwise the last, which is the most public one.
async fn first_reachable(mut endpoints: Vec<String>, settings: &ClientSettings) -> Option<String> {
    let ClientSettings { network, unacknowledged, .. } = settings;
    let (connect_timeout, unacknowledged) = (CONNECT_TIMEOUT, *unacknowledged);
    let dialer =
        Dialer::new(&DialSettings { tls: None, protocols: &[], network, connect_timeout, unacknowledged }).ok()?;
    let dialed = join_all(endpoints.iter().map(|address| dialer.dial(address))).await;
    endpoints.truncate(dialed.iter().position(Result::is_ok).map_or(endpoints.len(), |first| first + 1));
    endpoints.pop()
}

fn seal(site: &AppState, Account { user, password }: &Account) -> Result<CredentialReferences, Error> {
    let seal = |text: &str| {
        let sealed = site.context.secrets.seal(text, site.context.cluster.view().sealing_key);
        sealed.map_err(|error| Error::field(error.code(), FIELD, error.to_string()))
    };
    Ok(CredentialReferences { access_key: seal(user)?, secret: seal(password)?, security_token: None })
}

fn failed(error: &Failure) -> Error {
    let advice = match error.class() {
        Some(Class::Authentication) => "give the AccessKey of the cloud's account, not the user of the instance",
        Some(Class::NoPermission) => "give the key the rights that the guide \"Hosted RocketMQ\" lists",
        Some(Class::Busy | Class::Unavailable) => "try again",
        None => "check --region and --alibaba-endpoint, and that the node can reach that address",
        _ => "check the id, and that --region is the instance's, as in cn-hangzhou",
    };
    Error::field(code_of(error), FIELD, format!("{error}; {advice}"))
}

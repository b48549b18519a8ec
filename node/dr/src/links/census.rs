//! Lists all clients of an instance. It takes a request for each group at each master, so links share the result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use causeway_api::clients::ClientKind;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_rocketmq::{Client, Connected, ConnectedGroup, Error};
use causeway_runtime::connections::ClientPool;
use causeway_runtime::group_names::is_of_application;
use futures::StreamExt as _;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use crate::links::client_with_masters;

/// Timeout of a whole census.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Every proxy in cluster mode consumes with this group.
pub(crate) const GROUP_OF_PROXIES: &str = "CID_DefaultHeartBeatSyncerTopic";

/// Setting of a broker that makes all consumers pop whose queues it assigns.
const REQUEST_MODE: &str = "defaultMessageRequestMode";

/// A producer or consumer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Full name.
    pub group: String,
    pub kind: ClientKind,
    pub client: Connected,
    /// Subscriptions of the group.
    pub topics: Arc<BTreeSet<String>>,
}

#[derive(Debug, Default)]
pub struct Census {
    /// Sorted by group and client, consumers first.
    pub members: Vec<Member>,
    /// Reasons why there may be more.
    pub missing: BTreeSet<String>,
}

/// The last census of an instance, and the time at which it began.
type Latest = Option<(Instant, Arc<Census>)>;

#[derive(Debug, Default)]
pub struct Censuses(Mutex<BTreeMap<Name, Arc<tokio::sync::Mutex<Latest>>>>);

impl Censuses {
    /// A census that began at `since` or later.
    pub async fn of(&self, instances: &Arc<ClientPool>, instance: &Name, since: Instant) -> Arc<Census> {
        let latest =
            Arc::clone(self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(instance.clone()).or_default());
        let mut latest = latest.lock().await;
        match &*latest {
            Some((began, census)) if *began >= since => Arc::clone(census),
            _ => Arc::clone(&latest.insert((Instant::now(), Arc::new(take(instances, instance).await))).1),
        }
    }

    /// Drops deleted instances.
    pub(crate) fn keep_current(&self, view: &State) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).retain(|name, _| view.instances.contains_key(name));
    }
}

async fn take(instances: &Arc<ClientPool>, instance: &Name) -> Census {
    let deadline = Instant::now() + TIMEOUT;
    let failed = |why: String| Census { missing: [why].into(), ..Census::default() };
    let late = || failed(format!("{instance} does not answer within {} s", TIMEOUT.as_secs()));
    let (client, masters) = match timeout_at(deadline, client_with_masters(instances, instance)).await {
        Ok(Ok(found)) => found,
        Ok(Err(failure)) => return failed(failure.why),
        Err(_) => return late(),
    };
    let mut all = Census::default();
    for answer in
        join_all(masters.iter().map(|master| timeout_at(deadline, at_broker(&client, instance, master)))).await
    {
        let part = answer
            .unwrap_or_else(|_| Ok(late()))
            .unwrap_or_else(|error| failed(RequestError::at(instance, &error).why));
        all.members.extend(part.members);
        all.missing.extend(part.missing);
    }
    let key = |member: &Member| (member.kind == ClientKind::Producer, member.group.clone(), member.client.id.clone());
    all.members.sort_by_cached_key(key);
    all.members.dedup_by_key(|member| key(member));
    all
}

async fn at_broker(client: &Client, instance: &Name, broker: &str) -> Result<Census, Error> {
    let (producers, groups, popping, settings) = tokio::try_join!(
        client.connected_producers(broker),
        client.groups(broker),
        client.popping_groups(broker),
        client.broker_settings(broker, &[REQUEST_MODE])
    )?;
    let pops_by_default = settings.is_some_and(|settings| settings.get(REQUEST_MODE).is_some_and(|mode| mode == "POP"));
    let mut census = Census::default();
    census
        .missing
        .extend(producers.is_none().then(|| format!("broker {broker} of {instance} does not list its producers")));
    for (group, clients) in producers.unwrap_or_default() {
        census.add(&group, ClientKind::Producer, clients, BTreeSet::new());
    }
    let groups = groups.keys().filter(|group| is_of_application(group) || *group == GROUP_OF_PROXIES);
    // The loop below must not wait: the requests that it does not poll meanwhile would block their connection.
    let asked = futures::stream::iter(groups).map(|group| async move {
        (group, ask_group(client, broker, group, pops_by_default).await, client.proxied_consumers(group).await)
    });
    let mut asked = asked.buffer_unordered(client.concurrency());
    while let Some((group, connected, proxied)) = asked.next().await {
        match connected {
            Ok(connected) if group == GROUP_OF_PROXIES => {
                let has_proxies = !connected.consumers.is_empty();
                census
                    .missing
                    .extend(has_proxies.then(|| format!("the proxies of {instance} do not list their producers")));
            }
            Ok(connected) => {
                census.add(group, kind(&connected, popping.contains(group)), connected.consumers, connected.topics);
                let proxied =
                    proxied?.into_iter().map(|id| Connected { id, ip: None, language: String::new(), version: None });
                census.add(group, ClientKind::Proxied, proxied.collect(), BTreeSet::new());
            }
            Err(error) if error.is_connection() => return Err(error),
            // The error would name a group that the user may not see.
            Err(_) => _ = census.missing.insert(format!("broker {broker} of {instance} does not list all consumers")),
        }
    }
    Ok(census)
}

async fn ask_group(client: &Client, broker: &str, group: &str, pops_by_default: bool) -> Result<ConnectedGroup, Error> {
    let mut found = client.connected_group(broker, group).await?;
    if pops_by_default && kind(&found, false) == ClientKind::Push {
        for topic in &found.topics {
            found.pops = found.pops || client.has_popped(broker, group, topic).await?;
        }
    }
    Ok(found)
}

impl Census {
    fn add(&mut self, group: &str, kind: ClientKind, clients: Vec<Connected>, topics: BTreeSet<String>) {
        let topics = Arc::new(topics);
        self.members.extend(clients.into_iter().map(|client| Member {
            group: group.to_owned(),
            kind,
            client,
            topics: Arc::clone(&topics),
        }));
    }
}

pub(crate) fn kind(group: &ConnectedGroup, is_told_to_pop: bool) -> ClientKind {
    match () {
        () if group.broadcasts => ClientKind::Broadcasting,
        () if group.pulls && group.topics.is_empty() => ClientKind::Assigned,
        () if group.pulls => ClientKind::Pull,
        () if group.pops || is_told_to_pop => ClientKind::Pop,
        () => ClientKind::Push,
    }
}

//! Checks that each master stores messages, and serves them to the link's consumer groups.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::namespace;
use causeway_rocketmq::{
    BrokerSettings, Class, Client, Durability, Error, GroupUse, PROBE_TOPIC, Permission, Probe, TIMERS,
};
use causeway_runtime::application_groups::open_at;
use causeway_runtime::connections::ClientPool;
use causeway_runtime::group_names::{GroupNames, is_kept};
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use super::Proof;
use crate::links::client_with_masters;
use crate::links::liveness::REQUEST_TIMEOUT;
use crate::links::routes::Tables;
use crate::text::named;

const PERMISSION: &str = "brokerPermission";
const CREATES_GROUPS: &str = "autoCreateSubscriptionGroup";

/// A setting that only brokers with batches of topics have. Their version is costly to ask for.
const NEWER_THAN_BATCHES: &str = "popConsumerKVServiceEnable";

/// Used space in percent above which a broker of 5.x refuses messages. It takes 90 for any higher value. Brokers of 4.x
/// do not show their limit.
const DISK_LIMIT: &str = "diskSpaceWarningLevelRatio";

/// Used space in percent above which brokers delete messages before their time, by default.
const DISK_CROWDED: u32 = 85;

/// Time for which the figures of the disk are waited for. The probe shows a full disk too, only some seconds later.
const DISK_PATIENCE: Duration = Duration::from_secs(2);

/// Full name of the topic for probes.
pub(crate) fn probe_topic(view: &State, at: &Name) -> String {
    view.instances
        .get(at)
        .map_or_else(|| PROBE_TOPIC.to_owned(), |instance| namespace::within(&instance.spec, PROBE_TOPIC))
}

/// The failure that an application would meet as well. Rights that only Causeway lacks are none.
pub(crate) fn refusal(broker: &str, probe: &Probe) -> Option<String> {
    match probe {
        Probe::Returned(_) => None,
        Probe::NotStored(error) | Probe::NotRead(error) if error.class() == Some(Class::NoPermission) => None,
        Probe::NotStored(Error::NotCreated(_)) => None,
        Probe::NotStored(error) => Some(format!("broker {broker} stores no message: {error}")),
        Probe::NotRead(error) => Some(format!("broker {broker} serves no consumer: {error}")),
        Probe::Hidden => Some(format!("broker {broker} stores messages and does not show them to consumers")),
    }
}

/// Finds masters that an operator drains with `brokerPermission=4`, and whose topics other masters have too. Marks
/// their topics as closed, as name servers show them.
pub(crate) async fn close_drained(client: &Client, tables: &mut Tables) -> BTreeSet<Arc<str>> {
    let asked = tables.keys().filter(|_| tables.len() > 1).map(|broker| async move {
        let settings = timeout(REQUEST_TIMEOUT, client.broker_settings(broker, &[PERMISSION])).await.ok()?.ok()??;
        let permission = Permission(settings.get(PERMISSION)?.parse().ok()?);
        (permission.is_readable() && !permission.is_writable()).then(|| Arc::clone(broker))
    });
    let read_only = BTreeSet::from_iter(join_all(asked).await.into_iter().flatten());
    let is_served = |topic: &String| {
        let mut others = tables.iter().filter(|(broker, _)| !read_only.contains(*broker));
        others.any(|(_, table)| table.get(topic).is_some_and(|settings| settings.write_queues > 0))
    };
    let drained = tables.iter().filter(|(broker, table)| read_only.contains(*broker) && table.keys().all(is_served));
    let drained = BTreeSet::from_iter(drained.map(|(broker, _)| Arc::clone(broker)));
    for (_, table) in tables.iter_mut().filter(|(broker, _)| drained.contains(*broker)) {
        table.values_mut().for_each(|settings| settings.permission = settings.permission.writable(false));
    }
    drained
}

/// An instance of a link.
pub(super) struct Subject<'a> {
    pub(super) instances: &'a Arc<ClientPool>,
    pub(super) client: &'a Client,
    pub(super) view: &'a State,
    pub(super) link: &'a Link,
    pub(super) at: &'a Name,
    pub(super) drained: &'a BTreeSet<Arc<str>>,
}

impl Subject<'_> {
    /// Examines the masters that have topics of the link. Returns the longest round trip, and whether all are
    /// known to take batches of topics.
    pub(super) async fn examine(&self, tables: &Tables, proof: &mut Proof) -> (Duration, bool) {
        let topic = &probe_topic(self.view, self.at);
        let asked = tables.iter().filter(|(_, table)| !table.is_empty()).map(|(broker, _)| async move {
            let began = Instant::now();
            let settings = self
                .client
                .broker_settings(broker, &[PERMISSION, CREATES_GROUPS, DISK_LIMIT, NEWER_THAN_BATCHES, TIMERS])
                .await;
            let (round_trip, settings) = (began.elapsed(), settings.ok().flatten());
            let (probe, disk, groups) = tokio::join!(
                self.client.probe(broker, topic),
                self.client.disk_percent(broker, DISK_PATIENCE),
                self.refused_groups(broker, settings.as_ref())
            );
            (round_trip, Answers { broker, settings, probe, disk, groups })
        });
        let (round_trips, answers): (Vec<_>, Vec<_>) = join_all(asked).await.into_iter().unzip();
        let takes_batches = answers
            .iter()
            .all(|answers| answers.settings.as_ref().is_some_and(|known| known.contains_key(NEWER_THAN_BATCHES)));
        answers.into_iter().for_each(|answers| answers.judge(self.drained, self.client.is_hosted(), proof));
        (round_trips.into_iter().max().unwrap_or_default(), takes_batches)
    }

    /// Groups of the link that a broker refuses, unless the other instance is known to refuse them too.
    async fn refused_groups(&self, broker: &str, settings: Option<&BrokerSettings>) -> Result<BTreeSet<&str>, Error> {
        let streams = self.view.selected_streams_from(self.link, self.link.other_instance(self.at));
        let here =
            streams.filter(|stream| self.view.partitions_of(stream.id).any(|(_, part)| part.target.broker == broker));
        let topics: BTreeSet<&String> = here.filter_map(|stream| Some(&stream.link.as_ref()?.topic)).collect();
        let consuming =
            self.link.homes.keys().filter(|place| topics.contains(&place.topic) && is_kept(self.link, &place.group));
        let mut groups: BTreeSet<&str> = consuming.map(|place| place.group.as_str()).collect();
        if groups.is_empty() {
            return Ok(groups);
        }
        let known = self.names(self.at).of_groups(self.client.groups(broker).await?);
        let creates = settings.and_then(|settings| settings.get(CREATES_GROUPS)).is_none_or(|value| value == "true");
        groups.retain(|group| known.get(*group).map_or(!creates, |usage| *usage == GroupUse::Closed));
        if !groups.is_empty()
            && let Ok(Some(open)) = timeout(REQUEST_TIMEOUT, self.open_elsewhere()).await
        {
            groups.retain(|group| open.contains(*group));
        }
        Ok(groups)
    }

    /// Groups that the link's other instance serves.
    async fn open_elsewhere(&self) -> Option<BTreeSet<String>> {
        let other = self.link.other_instance(self.at);
        let (client, masters) = client_with_masters(self.instances, other).await.ok()?;
        let ((open, failure), names) = (open_at(&client, &masters).await, self.names(other));
        failure.is_none().then(|| open.iter().filter_map(|full| names.own(full)).collect())
    }

    fn names(&self, instance: &Name) -> GroupNames {
        GroupNames::of(self.instances.spec(instance))
    }
}

/// What one master has told.
struct Answers<'a> {
    broker: &'a str,
    settings: Option<BrokerSettings>,
    probe: Probe,
    disk: Option<u32>,
    groups: Result<BTreeSet<&'a str>, Error>,
}

impl Answers<'_> {
    fn judge(self, drained: &BTreeSet<Arc<str>>, is_hosted: bool, proof: &mut Proof) {
        let Self { broker, settings, probe, disk, groups } = self;
        let Proof { problems, warnings, probed, lacks_timers, .. } = proof;
        *lacks_timers |= settings.as_ref().is_some_and(|known| known.get(TIMERS).is_none_or(|value| value != "true"));
        let number = |name| settings.as_ref()?.get(name)?.parse::<u32>().ok();
        match number(PERMISSION).map(Permission) {
            Some(permission) if permission.is_readable() && permission.is_writable() => {}
            Some(_) if drained.contains(broker) => {
                warnings.push(format!("broker {broker} is read-only, so producers would use only the others"))
            }
            Some(Permission(bits)) => {
                problems.push(format!("broker {broker} has brokerPermission={bits}, and applications need 6"))
            }
            // Its routes show that.
            None if is_hosted => {}
            None => warnings.push(format!("broker {broker} does not tell its permission")),
        }
        match (refusal(broker, &probe), probe) {
            (Some(why), _) => problems.push(why),
            (None, Probe::Returned(Durability::Full)) => *probed = probed.saturating_add(1),
            (None, Probe::Returned(status)) => {
                warnings.push(format!("broker {broker} answers producers with the status {status:?}"))
            }
            (None, _) if is_hosted => warnings.push(format!(
                "broker {broker} was not probed: create topic {PROBE_TOPIC} there, with the rights to send and consume"
            )),
            (None, _) => warnings.push(format!(
                "broker {broker} was not probed: Causeway needs Pub, Sub, Get and Create on topic {PROBE_TOPIC}"
            )),
        }
        if let Some(used) = disk {
            let full = format!("the disk of broker {broker} is {used} % full");
            if number(DISK_LIMIT).is_some_and(|limit| used > limit.clamp(35, 90)) {
                problems.push(full);
            } else if used > DISK_CROWDED {
                warnings.push(full);
            }
        }
        match groups {
            Ok(refused) if refused.is_empty() => {}
            Ok(refused) => problems.push(format!("broker {broker} refuses the consumers of {}", named(refused))),
            Err(error) => warnings.push(format!("cannot list the consumer groups of broker {broker}: {error}")),
        }
    }
}

//! Adds the clients of an instance to its survey. Unlike the census of links, it takes as long as the groups need.

use std::collections::{BTreeMap, BTreeSet};

use causeway_api::clients::ClientKind;
use causeway_api::migration::AssessedClient;
use causeway_rocketmq::{Connected, INNER_PRODUCER};

use super::survey::{Reader, Survey};
use crate::links::census::{GROUP_OF_PROXIES, kind};

/// Clients by group, id and whether they produce. Each broker lists the same ones.
#[derive(Default)]
struct Found(BTreeMap<(String, String, bool), AssessedClient>);

impl Found {
    fn add(&mut self, group: &str, kind: ClientKind, clients: impl IntoIterator<Item = Connected>) {
        for Connected { id, ip, language, version } in clients {
            let key = (group.to_owned(), id.clone(), kind == ClientKind::Producer);
            let (address, language) = (ip.map(|ip| ip.to_string()), Some(language).filter(|name| !name.is_empty()));
            self.0.insert(key, AssessedClient { group: group.to_owned(), id, address, language, version, kind });
        }
    }
}

impl Reader<'_> {
    pub(super) async fn clients(&self, survey: &mut Survey) {
        let mut found = Found::default();
        let failures = survey.missing.len();
        self.consumers(survey, &mut found).await;
        for client in found.0.values() {
            survey.groups.entry(client.group.clone()).or_default().clients += 1;
        }
        if survey.missing.len() == failures {
            survey.drop_deleted_groups(&self.spec.name);
        }
        if !self.client.is_hosted() {
            self.producers(survey, &mut found).await;
        }
        survey.clients = found.0.into_values().collect();
    }

    async fn consumers(&self, survey: &mut Survey, found: &mut Found) {
        let (client, step) = (&self.client, format!("reading the clients of {}", self.spec.name));
        let places = survey.groups.keys().flat_map(|group| survey.brokers.keys().map(move |broker| (group, broker)));
        let reads = self.progress.each(step, &mut survey.missing, places, |(group, broker)| async move {
            let full = self.full(group);
            Ok((group.clone(), client.connected_group(broker, &full).await?, client.proxied_consumers(&full).await?))
        });
        for (group, connected, proxied) in reads.await {
            for topic in connected.topics.iter().filter_map(|full| self.own(full)) {
                survey.join(&group, &topic);
            }
            survey.groups.entry(group.clone()).or_default().filters_by_sql |= connected.filters_by_sql;
            found.add(&group, kind(&connected, false), connected.consumers);
            let unknown = |id| Connected { id, ip: None, language: String::new(), version: None };
            found.add(&group, ClientKind::Proxied, proxied.into_iter().map(unknown));
        }
    }

    async fn producers(&self, survey: &mut Survey, found: &mut Found) {
        let (client, name) = (&self.client, &self.spec.name);
        let step = format!("reading the clients of {name}");
        let reads = self.progress.each(step, &mut survey.missing, survey.brokers.keys(), |broker| async move {
            let listed = client.connected_producers(broker).await?;
            let of_java = if listed.is_none() { client.java_clients(broker).await? } else { Vec::new() };
            Ok((listed, of_java, client.connected_group(broker, GROUP_OF_PROXIES).await?.consumers))
        });
        let consumers: BTreeSet<String> = found.0.values().map(|client| client.id.clone()).collect();
        for (listed, of_java, proxies) in reads.await {
            if listed.is_none() {
                survey
                    .uncovered
                    .insert(format!("idle producers that are not written in Java: {name} does not list them"));
            }
            if !proxies.is_empty() {
                survey.uncovered.insert(format!("idle producers behind proxies: {name} does not list them"));
            }
            for (full, clients) in listed.unwrap_or_default() {
                let Some(group) = self.own(&full) else { continue };
                found.add(&group, ClientKind::Producer, clients);
            }
            let others = of_java.into_iter().filter(|client| !consumers.contains(&client.id));
            found.add(INNER_PRODUCER, ClientKind::Producer, others);
        }
    }
}

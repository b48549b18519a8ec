//! The API of RocketMQ 4.0. Its lists have no pages, and its names no namespace.

use std::collections::{BTreeMap, BTreeSet};

use causeway_rocketmq::error::cap;
use causeway_rocketmq::{Answer, Connected, ConnectedGroup, Delivery, Error, Management};
use http::Method;
use serde_json::Value;

use crate::api::{Api, entries, member};
use crate::request::Request;

/// Numbers of the types of topics. Type 2 has a single queue, and is never created.
const TYPES: [(u64, &str); 5] = [(0, "NORMAL"), (1, "FIFO"), (2, "FIFO"), (4, "TRANSACTION"), (5, "DELAY")];

#[derive(Debug)]
pub(crate) struct Ons {
    pub(crate) api: Api,
    pub(crate) id: String,
    /// Precedes each name at the brokers.
    pub(crate) prefix: String,
}

impl Ons {
    async fn call(&self, action: &'static str, query: &[(&'static str, &str)]) -> Result<Value, Error> {
        let query = &[&[("InstanceId", self.id.as_str())], query].concat();
        self.api
            .call(Request { method: Method::POST, version: "2019-02-14", action, path: &[], query, body: None })
            .await
    }

    fn bare<'a>(&self, name: &'a str) -> &'a str {
        name.strip_prefix(&self.prefix).unwrap_or(name)
    }

    fn full(&self, entry: &Value, pointer: &str) -> Result<String, Error> {
        Ok(format!("{}{}", self.prefix, self.bare(self.api.text(entry, pointer)?)))
    }

    pub(crate) async fn endpoints(&self) -> Result<Vec<String>, Error> {
        let answer = self.call("OnsInstanceBaseInfo", &[]).await?;
        let endpoints = answer.pointer("/InstanceBaseInfo/Endpoints").ok_or_else(|| self.api.malformed("Endpoints"))?;
        let both = ["TcpEndpoint", "TcpInternetEndpoint"].map(|name| member(endpoints, name));
        Ok(both.into_iter().filter(|address| !address.is_empty()).map(str::to_owned).collect())
    }
}

impl Management for Ons {
    fn topics(&self) -> Answer<'_, BTreeMap<String, String>> {
        Box::pin(async {
            let answer = self.call("OnsTopicList", &[]).await?;
            let topic = |entry: &Value| {
                let number = entry.get("MessageType").and_then(Value::as_u64);
                let known = TYPES.iter().find(|(known, _)| Some(*known) == number);
                Ok((self.full(entry, "/Topic")?, known.map_or("NORMAL", |(_, name)| name).to_owned()))
            };
            self.api.list(&answer, "/Data/PublishInfoDo")?.iter().map(topic).collect()
        })
    }

    fn groups(&self) -> Answer<'_, BTreeSet<String>> {
        Box::pin(async {
            let answer = self.call("OnsGroupList", &[]).await?;
            self.api.list(&answer, "/Data/SubscribeInfoDo")?.iter().map(|entry| self.full(entry, "/GroupId")).collect()
        })
    }

    fn subscriptions<'a>(&'a self, group: &'a str) -> Answer<'a, Option<BTreeSet<String>>> {
        Box::pin(async {
            let answer = self.call("OnsGroupSubDetail", &[("GroupId", self.bare(group))]).await?;
            let listed = entries(&answer, "/Data/SubscriptionDataList/SubscriptionDataList");
            let topics = listed.map(|entry| self.full(entry, "/Topic")).collect::<Result<BTreeSet<_>, _>>()?;
            Ok(Some(topics).filter(|topics| !topics.is_empty()))
        })
    }

    fn consumers<'a>(&'a self, group: &'a str) -> Answer<'a, ConnectedGroup> {
        Box::pin(async {
            let answer = self.call("OnsConsumerGetConnection", &[("GroupId", self.bare(group))]).await?;
            let client = |entry| Connected {
                id: cap(member(entry, "ClientId")),
                ip: member(entry, "ClientAddr").split(':').next().and_then(|ip| ip.parse().ok()),
                language: cap(member(entry, "Language")),
                version: Some(cap(member(entry, "Version").trim_start_matches('V')).replace('_', ".")),
            };
            Ok(ConnectedGroup {
                consumers: entries(&answer, "/Data/ConnectionList/ConnectionDo").map(client).collect(),
                broadcasts: answer.pointer("/Data/MessageModel").is_some_and(|model| model == "BROADCASTING"),
                ..ConnectedGroup::default()
            })
        })
    }

    fn create_topic<'a>(&'a self, topic: &'a str, message_type: &'a str) -> Answer<'a, ()> {
        Box::pin(async move {
            let number = TYPES.iter().find(|(_, name)| *name == message_type).map(|(number, _)| number.to_string());
            let unsupported = || Error::Unsupported { feature: format!("topics of type {message_type}") };
            let number = number.ok_or_else(unsupported)?;
            self.call("OnsTopicCreate", &[("Topic", self.bare(topic)), ("MessageType", &number)]).await.map(drop)
        })
    }

    /// Consumers choose order and retries themselves.
    fn create_group<'a>(&'a self, group: &'a str, _: Delivery) -> Answer<'a, ()> {
        Box::pin(async { self.call("OnsGroupCreate", &[("GroupId", self.bare(group))]).await.map(drop) })
    }

    fn can_close(&self) -> bool {
        true
    }

    fn set_writable<'a>(&'a self, topic: &'a str, writable: bool) -> Answer<'a, ()> {
        let query = [("Topic", self.bare(topic)), ("Perm", if writable { "6" } else { "4" })];
        Box::pin(async move { self.call("OnsTopicUpdate", &query).await.map(drop) })
    }
}

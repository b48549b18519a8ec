//! The API of RocketMQ 5.0.

use std::collections::{BTreeMap, BTreeSet};

use causeway_rocketmq::error::cap;
use causeway_rocketmq::{Answer, Connected, ConnectedGroup, Delivery, Error, Management};
use http::Method;
use serde_json::{Value, json};

use crate::Account;
use crate::api::{Api, entries, member};
use crate::request::Request;

const VERSION: &str = "2022-08-01";
const GROUPS: &str = "consumerGroups";

/// The largest page that the API allows, and the most pages that are read.
const PAGE_SIZE: &str = "100";
const MAXIMUM_PAGES: u32 = 500;

#[derive(Debug)]
pub(crate) struct Rocketmq {
    pub(crate) api: Api,
    pub(crate) id: String,
}

impl Rocketmq {
    async fn get(&self, action: &'static str, path: &[&str], query: &[(&'static str, &str)]) -> Result<Value, Error> {
        let path = &[&["instances", &self.id], path].concat();
        self.api.call(Request { method: Method::GET, version: VERSION, action, path, query, body: None }).await
    }

    async fn post(&self, action: &'static str, [kind, name]: [&str; 2], body: Value) -> Result<(), Error> {
        let (path, body) = (&["instances", &self.id, kind, name], Some(body));
        self.api
            .call(Request { method: Method::POST, version: VERSION, action, path, query: &[], body })
            .await
            .map(drop)
    }

    /// The entries of all pages by their names. Fails if one is missed, as when another is deleted between two pages.
    async fn all(&self, action: &'static str, kind: &str, name: &str) -> Result<BTreeMap<String, Value>, Error> {
        let (mut all, mut most) = (BTreeMap::new(), 0);
        for page in 1..=MAXIMUM_PAGES {
            let answer =
                self.get(action, &[kind], &[("pageNumber", &page.to_string()), ("pageSize", PAGE_SIZE)]).await?;
            let total = answer.pointer("/data/totalCount").and_then(Value::as_u64);
            let total = total.and_then(|total| usize::try_from(total).ok());
            most = total.ok_or_else(|| self.api.malformed("/data/totalCount"))?.max(most);
            let before = all.len();
            for entry in entries(&answer, "/data/list") {
                all.insert(self.api.text(entry, name)?.to_owned(), entry.clone());
            }
            if all.len() >= most {
                return Ok(all);
            } else if all.len() == before {
                break;
            }
        }
        Err(self.api.malformed(&format!("{action}: {}/{most}", all.len())))
    }

    pub(crate) async fn endpoints(&self) -> Result<Vec<String>, Error> {
        let answer = self.get("GetInstance", &[], &[]).await?;
        let listed = self.api.list(&answer, "/data/networkInfo/endpoints")?;
        let of_type = |wanted| listed.iter().filter(move |entry| member(entry, "endpointType") == wanted);
        let ordered = of_type("TCP_VPC").chain(of_type("TCP_INTERNET"));
        ordered.map(|entry| self.api.text(entry, "/endpointUrl").map(str::to_owned)).collect()
    }

    pub(crate) async fn account(&self) -> Result<Account, Error> {
        let answer = self.get("GetInstanceAccount", &["account"], &[]).await?;
        let text = |pointer| self.api.text(&answer, pointer).map(|text| text.to_owned().into());
        Ok(Account { user: text("/data/username")?, password: text("/data/password")? })
    }
}

impl Management for Rocketmq {
    fn topics(&self) -> Answer<'_, BTreeMap<String, String>> {
        Box::pin(async {
            let all = self.all("ListTopics", "topics", "/topicName").await?.into_iter();
            all.map(|(topic, entry)| Ok((topic, cap(self.api.text(&entry, "/messageType")?)))).collect()
        })
    }

    fn groups(&self) -> Answer<'_, BTreeSet<String>> {
        Box::pin(async { Ok(self.all("ListConsumerGroups", GROUPS, "/consumerGroupId").await?.into_keys().collect()) })
    }

    fn subscriptions<'a>(&'a self, group: &'a str) -> Answer<'a, Option<BTreeSet<String>>> {
        Box::pin(async {
            let answer = self.get("ListConsumerGroupSubscriptions", &[GROUPS, group, "subscriptions"], &[]).await?;
            Ok(Some(entries(&answer, "/data").map(|entry| member(entry, "topicName").to_owned()).collect()))
        })
    }

    fn consumers<'a>(&'a self, group: &'a str) -> Answer<'a, ConnectedGroup> {
        Box::pin(async {
            let answer = self.get("ListConsumerConnections", &[GROUPS, group, "connections"], &[]).await?;
            let connections = || entries(&answer, "/data/connections");
            let client = |entry| Connected {
                id: cap(member(entry, "clientId")),
                ip: member(entry, "egressIp").parse().ok(),
                language: cap(member(entry, "language")),
                version: Some(cap(member(entry, "version"))),
            };
            Ok(ConnectedGroup {
                consumers: connections().map(client).collect(),
                broadcasts: connections().any(|entry| member(entry, "messageModel") == "BROADCASTING"),
                ..ConnectedGroup::default()
            })
        })
    }

    fn create_topic<'a>(&'a self, topic: &'a str, message_type: &'a str) -> Answer<'a, ()> {
        Box::pin(self.post("CreateTopic", ["topics", topic], json!({ "messageType": message_type })))
    }

    fn create_group<'a>(&'a self, group: &'a str, Delivery { is_ordered, retries }: Delivery) -> Answer<'a, ()> {
        // The API allows one policy for each order.
        let (order, policy) =
            if is_ordered { ("Orderly", "FixedRetryPolicy") } else { ("Concurrently", "DefaultRetryPolicy") };
        let retry = json!({ "retryPolicy": policy, "maxRetryTimes": retries });
        let body = json!({ "deliveryOrderType": order, "consumeRetryPolicy": retry });
        Box::pin(self.post("CreateConsumerGroup", [GROUPS, group], body))
    }

    fn can_close(&self) -> bool {
        false
    }

    fn set_writable<'a>(&'a self, topic: &'a str, _: bool) -> Answer<'a, ()> {
        Box::pin(std::future::ready(Err(Error::NotChanged(format!("topic {topic}")))))
    }
}

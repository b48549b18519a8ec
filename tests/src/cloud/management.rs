//! A stand-in for the management APIs of Alibaba Cloud's RocketMQ 4.0 and 5.0. It acts on the target of a fixture.
//!
//! `tests/python/alibaba.py` shows that the vendor's SDKs work against it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use sha2::Sha256;

use super::vendor::{NAMESPACE, Vendor};
use crate::brokers::admin::{Admin, TopicSettings};
use crate::checker::hex_digest;
use crate::fixture::Fixture;
use crate::web::{Request, Response, Web};

pub const ID_OF_5: &str = "rmq-cn-abc123";

/// Temporary credentials of the cloud's account.
pub const KEY: &str = "STS.key";
pub const SECRET: &str = "cloud-secret";
pub const TOKEN: &str = "token+/=";

/// The user of the brokers of 5.0.
pub const ACCOUNT: [&str; 2] = ["customer", "customer-secret"];

/// Queues of a new topic at each broker.
pub const QUEUES: u32 = 3;

#[derive(Default)]
pub struct Resources {
    /// Topics with their types, and groups, without a namespace.
    pub topics: BTreeMap<String, String>,
    pub groups: BTreeSet<String>,
    /// Number of further requests that are throttled.
    pub throttles: usize,
    /// Private and public endpoint.
    pub endpoints: [String; 2],
    nonces: BTreeSet<String>,
}

pub struct Management {
    pub web: Web,
    resources: Arc<Mutex<Resources>>,
}

impl Management {
    /// With `vendor`, the instance is one of 4.0 behind it.
    pub fn start(fixture: &Arc<Fixture>, vendor: Option<Arc<Vendor>>, endpoints: [String; 2]) -> Self {
        let resources = Arc::new(Mutex::new(Resources { endpoints, ..Resources::default() }));
        let (fixture, shared) = (Arc::downgrade(fixture), Arc::clone(&resources));
        let web = Web::start(move |request| {
            let Some(fixture) = fixture.upgrade() else { return refusal(503, "ServiceUnavailable") };
            let resources = &mut shared.lock().unwrap();
            if !is_signed(request) || !resources.nonces.insert(request.header("x-acs-signature-nonce").to_owned()) {
                return refusal(400, "SignatureDoesNotMatch");
            } else if let Some(fewer) = resources.throttles.checked_sub(1) {
                resources.throttles = fewer;
                return refusal(400, "Throttling.User");
            }
            let mut cloud = Cloud { resources, fixture: &fixture, vendor: vendor.as_deref() };
            let answer = if vendor.is_some() { cloud.answer_4(request) } else { cloud.answer_5(request) };
            answer.map_or_else(|(status, code)| refusal(status, code), |body| Response::new(200, body))
        });
        Self { web, resources }
    }

    pub fn resources(&self) -> MutexGuard<'_, Resources> {
        self.resources.lock().unwrap()
    }
}

fn refusal(status: u16, code: &str) -> Response {
    Response::new(status, json!({ "Code": code, "Message": "The request is refused.", "RequestId": "1" }))
}

/// Names of the headers that a request says it has signed.
pub fn signed_headers(request: &Request) -> &str {
    request.header("authorization").split(',').find_map(|part| part.strip_prefix("SignedHeaders=")).unwrap_or_default()
}

fn is_signed(request: &Request) -> bool {
    let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
    let query = Vec::from_iter(BTreeSet::from_iter(query.split('&'))).join("&");
    let names = signed_headers(request);
    let headers = String::from_iter(names.split(';').flat_map(|name| [name, ":", request.header(name), "\n"]));
    let canonical = format!("{}\n{path}\n{query}\n{headers}\n{names}\n{}", request.method, hex_digest(&request.body));
    let text = format!("ACS3-HMAC-SHA256\n{}", hex_digest(canonical.as_bytes()));
    let signature = Hmac::<Sha256>::new_from_slice(SECRET.as_bytes()).unwrap().chain_update(text).finalize();
    let signature = String::from_iter(signature.into_bytes().iter().map(|byte| format!("{byte:02x}")));
    request.header("x-acs-security-token") == TOKEN
        && request.header("authorization")
            == format!("ACS3-HMAC-SHA256 Credential={KEY},SignedHeaders={names},Signature={signature}")
}

type Answer = Result<Value, (u16, &'static str)>;

struct Cloud<'a> {
    resources: &'a mut Resources,
    fixture: &'a Fixture,
    vendor: Option<&'a Vendor>,
}

impl Cloud<'_> {
    fn admin(&self) -> Admin<'_> {
        self.fixture.target.admin()
    }

    fn full(&self, name: &str) -> String {
        if self.vendor.is_some() { format!("{NAMESPACE}%{name}") } else { name.to_owned() }
    }

    fn create_topic(&mut self, topic: &str, message_type: &str) -> Answer {
        if self.resources.topics.contains_key(topic) {
            return Err((400, "Topic.Existed"));
        }
        let attributes = if self.vendor.is_some() { String::new() } else { format!("+message.type={message_type}") };
        self.admin().create_topic_with(&TopicSettings { attributes, ..TopicSettings::new(&self.full(topic), QUEUES) });
        self.resources.topics.insert(topic.to_owned(), message_type.to_owned());
        Ok(json!({}))
    }

    fn create_group(&mut self, group: &str) -> Answer {
        if !self.resources.groups.insert(group.to_owned()) {
            return Err((400, "ConsumerGroup.Existed"));
        }
        (0..self.fixture.target.brokers.len()).for_each(|broker| self.admin().create_group(broker, &self.full(group)));
        self.vendor.into_iter().for_each(|vendor| _ = vendor.rules().groups.insert(self.full(group)));
        Ok(json!({}))
    }

    fn answer_4(&mut self, request: &Request) -> Answer {
        if (request.header("x-acs-version"), &*request.query("InstanceId")) != ("2019-02-14", NAMESPACE) {
            return Err((400, "INSTANCE_NOT_FOUND"));
        }
        let (topic, group) = (request.query("Topic"), request.query("GroupId"));
        let Resources { topics, groups, endpoints: [private, public], .. } = &*self.resources;
        let data = match request.header("x-acs-action") {
            "OnsInstanceBaseInfo" => {
                let [private, public] = [private, public].map(|address| format!("http://{address}"));
                let endpoints = json!({ "TcpEndpoint": private, "TcpInternetEndpoint": public });
                return Ok(json!({ "InstanceBaseInfo": { "IndependentNaming": true, "Endpoints": endpoints } }));
            }
            "OnsTopicList" => {
                let entry =
                    |(name, kind): (_, &String)| json!({ "Topic": name, "MessageType": kind.parse::<u8>().ok() });
                json!({ "PublishInfoDo": Vec::from_iter(topics.iter().map(entry)) })
            }
            "OnsGroupList" => {
                json!({ "SubscribeInfoDo": Vec::from_iter(groups.iter().map(|name| json!({ "GroupId": name }))) })
            }
            // It tells nothing of a group without consumers.
            "OnsGroupSubDetail" => json!({ "Online": false, "SubscriptionDataList": { "SubscriptionDataList": [] } }),
            "OnsConsumerGetConnection" => {
                let consumers = self.admin().consumers(&self.full(&group)).into_iter();
                let entry = |one: Value| json!({ "ClientId": one["clientId"], "ClientAddr": one["clientAddr"] });
                json!({ "ConnectionList": { "ConnectionDo": Vec::from_iter(consumers.map(entry)) } })
            }
            "OnsTopicCreate" => return self.create_topic(&topic, &request.query("MessageType")),
            "OnsGroupCreate" => return self.create_group(&group),
            "OnsTopicUpdate" if topics.contains_key(&topic) => {
                let permission = request.query("Perm").parse().unwrap();
                let settings = TopicSettings { permission, ..TopicSettings::new(&self.full(&topic), QUEUES) };
                self.admin().create_topic_with(&settings);
                return Ok(json!({}));
            }
            _ => return Err((404, "InvalidAction.NotFound")),
        };
        Ok(json!({ "Data": data }))
    }

    fn answer_5(&mut self, request: &Request) -> Answer {
        let path = Vec::from_iter(request.path.split('?').next().unwrap_or_default().split('/'));
        let (["", "instances", ID_OF_5, path @ ..], "2022-08-01") = (&*path, request.header("x-acs-version")) else {
            return Err((404, "Instance.NotFound"));
        };
        let Resources { topics, groups, endpoints: [private, public], .. } = &*self.resources;
        let data = match (&*request.method, path) {
            ("GET", []) => {
                let endpoints = [("TCP_INTERNET", public), ("TCP_VPC", private)]
                    .map(|(kind, url)| json!({ "endpointType": kind, "endpointUrl": url }));
                json!({ "networkInfo": { "endpoints": endpoints } })
            }
            ("GET", ["account"]) => json!({ "username": ACCOUNT[0], "password": ACCOUNT[1] }),
            ("GET", ["topics"]) => {
                page(request, topics.iter().map(|(name, kind)| json!({ "topicName": name, "messageType": kind })))?
            }
            ("GET", ["consumerGroups"]) => page(request, groups.iter().map(|name| json!({ "consumerGroupId": name })))?,
            ("GET", ["consumerGroups", group, "subscriptions"]) => {
                let is_consumed = |topic: &&String| self.admin().group_offset(0, group, topic, 0).is_some();
                Value::from_iter(topics.keys().filter(is_consumed).map(|topic| json!({ "topicName": topic })))
            }
            ("GET", ["consumerGroups", group, "connections"]) => {
                json!({ "connections": self.admin().consumers(group) })
            }
            ("POST", ["topics", topic]) => {
                self.create_topic(topic, request.json()["messageType"].as_str().unwrap()).map(|_| json!(true))?
            }
            ("POST", ["consumerGroups", group]) if request.json()["consumeRetryPolicy"].is_object() => {
                self.create_group(group).map(|_| json!(true))?
            }
            _ => return Err((404, "InvalidAction.NotFound")),
        };
        Ok(json!({ "success": true, "data": data }))
    }
}

fn page(request: &Request, all: impl ExactSizeIterator<Item = Value>) -> Answer {
    let [number, size] = ["pageNumber", "pageSize"].map(|name| request.query(name).parse().unwrap_or(0_usize));
    if number == 0 || !(10..=100).contains(&size) {
        return Err((400, "InvalidParameter"));
    }
    Ok(json!({ "totalCount": all.len(), "list": Vec::from_iter(all.skip((number - 1) * size).take(size)) }))
}

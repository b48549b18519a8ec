//! A model of a master of Apache RocketMQ 4.9.7 or 5.5.0, with the same settings as in the real world.

mod admin;
mod messages;
mod store;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use causeway_rocketmq::wire::code::{request, response};
use causeway_rocketmq::wire::frame::Frame;
use serde::Serialize;
use serde_json::Value;
use tokio::sync::Notify;

use self::store::Store;
use super::name_server::NameServer;
use super::serve::{field, refusal};
use crate::history::{Feature, Setup};
use crate::wire::{now_ms, sign};
use crate::world::{ADMIN, BrokerChange};

const DELAY_TOPIC: &str = "SCHEDULE_TOPIC_XXXX";
const TIMER_TOPIC: &str = "rmq_sys_wheel_timer";

/// Offsets of groups, by `topic@group` and queue.
type Offsets = BTreeMap<String, BTreeMap<u32, i64>>;

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Topic {
    pub(super) read_queue_nums: u32,
    pub(super) write_queue_nums: u32,
    pub(super) perm: u32,
    topic_filter_type: String,
    /// `None` in 4.9.
    #[serde(skip_serializing_if = "Option::is_none")]
    attributes: Option<BTreeMap<String, String>>,
}

/// Everything in the folder `store`.
#[derive(Clone, Default)]
struct Disk {
    store: Store,
    topics: BTreeMap<String, Topic>,
    groups: BTreeMap<String, Value>,
    /// Written every five seconds.
    offsets: Offsets,
    /// Delayed messages by their time and their position in the commit log.
    waiting: BTreeMap<(i64, i64), causeway_rocketmq::wire::record::Record>,
    /// Next offset of each delay level.
    delivered: BTreeMap<u32, i64>,
}

pub(super) struct Broker {
    name: &'static str,
    pub(super) address: SocketAddr,
    pub(super) instance: usize,
    is_old: bool,
    /// Spaces after the table of offsets, in place of other groups.
    padding: usize,
    name_servers: Vec<Rc<RefCell<NameServer>>>,
    /// Counts the changes of topics and of the permission.
    version: u64,
    /// Secrets by access key; empty without access control.
    users: BTreeMap<String, String>,
    disk: Disk,
    copy: Disk,
    backup: Disk,
    pub(super) is_full: bool,
    offsets: Offsets,
    /// Added to the offsets that consumers get, for a defect.
    pub(super) offset_error: i64,
    permission: u32,
    started_at: i64,
    /// The last heartbeat on each connection.
    clients: BTreeMap<SocketAddr, Value>,
    arrivals: BTreeMap<(String, u32), Rc<Notify>>,
}

impl Broker {
    pub(super) fn new(
        name: &'static str,
        address: SocketAddr,
        (setup, instance): (&Setup, usize),
        name_servers: Vec<Rc<RefCell<NameServer>>>,
    ) -> Self {
        Self {
            name,
            address,
            instance,
            is_old: setup.is_old(instance),
            padding: if setup.has(Feature::LargeTables) { 16 << 10 } else { 0 },
            name_servers,
            version: 0,
            users: BTreeMap::from_iter(setup.has(Feature::Passwords).then(|| (ADMIN.0.into(), ADMIN.1.into()))),
            disk: Disk::default(),
            copy: Disk::default(),
            backup: Disk::default(),
            is_full: false,
            offsets: Offsets::new(),
            offset_error: 0,
            permission: 6,
            started_at: 0,
            clients: BTreeMap::new(),
            arrivals: BTreeMap::new(),
        }
    }

    pub(super) fn change(&mut self, change: BrokerChange) {
        match change {
            BrokerChange::Start => self.start(),
            BrokerChange::Stop => {
                self.disk.offsets = self.offsets.clone();
                self.change(BrokerChange::Kill);
            }
            BrokerChange::Kill => self.name_servers.iter().for_each(|server| server.borrow_mut().unregister(self.name)),
            BrokerChange::Empty => self.disk = Disk::default(),
            BrokerChange::CopyStore => self.copy = self.disk.clone(),
            BrokerChange::UseCopy => self.disk = std::mem::take(&mut self.copy),
            BrokerChange::BackUp => self.backup = self.disk.clone(),
            BrokerChange::Restore => self.disk = std::mem::take(&mut self.backup),
            BrokerChange::CloseFiles => self.disk.store.close_files(),
            BrokerChange::Expire => self.disk.store.expire(self.is_old),
        }
    }

    fn start(&mut self) {
        (self.started_at, self.permission, self.offsets) = (now_ms(), 6, self.disk.offsets.clone());
        self.clients.clear();
        let timers = (!self.is_old).then_some((TIMER_TOPIC, 1));
        for (topic, queues) in [(self.name, 1), (DELAY_TOPIC, 18)].into_iter().chain(timers) {
            self.ensure_topic(topic, queues);
        }
        self.ensure_group("TOOLS_CONSUMER");
        self.register(None);
    }

    fn uptime(&self) -> Duration {
        Duration::from_millis(now_ms().abs_diff(self.started_at))
    }

    pub(super) fn tick(&mut self, second: u64) {
        if !self.is_full {
            self.deliver_due();
        }
        if second.is_multiple_of(5) {
            self.disk.offsets = self.offsets.clone();
        }
        if second.is_multiple_of(10) {
            self.register(None);
        }
    }

    fn register(&self, changed: Option<&str>) {
        let listed = |(name, topic): (&String, &Topic)| {
            (name.clone(), Topic { perm: topic.perm & self.permission, ..topic.clone() })
        };
        for server in &self.name_servers {
            let topics = self.disk.topics.iter().map(listed);
            server.borrow_mut().register((self.name, self.address, self.version), topics, changed);
        }
    }

    pub(super) fn disconnect(&mut self, client: SocketAddr) {
        self.clients.remove(&client);
    }

    pub(super) fn answer(&mut self, asked: &Frame, from: SocketAddr) -> Frame {
        let answer = self.authenticate(asked).and_then(|()| match asked.code {
            request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE => self.send(asked, from),
            request::PULL_MESSAGE => self.pull(asked),
            _ => self.administer(asked, from),
        });
        let answer = answer.unwrap_or_else(|(code, remark)| refusal(code, remark));
        tracing::trace!(target: "broker", at = %self.address, asked.code, ?asked.fields, answer.code, ?answer.fields);
        Frame { version: if self.is_old { 407 } else { 513 }, ..answer }
    }

    fn authenticate(&self, asked: &Frame) -> Result<(), Refusal> {
        let user = field(asked, "AccessKey");
        let is_right = |secret: &String| {
            let mut expected = asked.clone();
            sign(&mut expected, (user, secret));
            field(&expected, "Signature") == field(asked, "Signature")
        };
        match (self.users.is_empty() || self.users.get(user).is_some_and(is_right), self.is_old) {
            (true, _) => Ok(()),
            (false, true) => Err((
                response::SYSTEM_ERROR,
                "org.apache.rocketmq.acl.common.AclException: Check signature failed".into(),
            )),
            (false, false) => Err((response::NO_PERMISSION, "check signature failed.".into())),
        }
    }

    fn topic(&self, name: &str) -> Result<&Topic, Refusal> {
        let missing = || (response::TOPIC_NOT_EXIST, format!("topic[{name}] not exist, apply first please!"));
        self.disk.topics.get(name).ok_or_else(missing)
    }
}

/// Code and remark.
type Refusal = (i32, String);

//! Accounts of access control 1.0, as brokers read them from `plain_acl.yml` (GET_BROKER_CLUSTER_ACL_CONFIG).

use std::collections::BTreeMap;

use serde_json::Value;

use super::access::Password;
use super::broker::if_supported;
use super::{Client, body_json};
use crate::error::Error;
use crate::wire::frame::Fields;

/// Brokers of 4.6.0 to 4.9.7 and of 5.0 to 5.1 know it. It was removed because it returns the secrets.
const GET_BROKER_CLUSTER_ACL_CONFIG: i32 = 54;

const SWITCH: &str = "aclEnable";

/// A user of access control 1.0. Rights are `PUB`, `SUB`, `PUB|SUB` or `SUB|PUB`; any other text denies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub password: Password,
    pub is_admin: bool,
    /// Addresses from which the user needs neither its secret nor any right.
    pub white_list: Option<String>,
    pub default_topic_right: Option<String>,
    pub default_group_right: Option<String>,
    /// `NAME=RIGHT` for each topic.
    pub topic_rights: Vec<String>,
    /// `NAME=RIGHT` for each consumer group.
    pub group_rights: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Accounts {
    /// Addresses from which clients need no user.
    pub white_list: Vec<String>,
    /// By access key.
    pub users: BTreeMap<String, Account>,
}

/// Answer of a broker about its accounts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListedAccounts {
    /// It has no access control 1.0.
    Off,
    /// It does not return them.
    Untold,
    Told(Accounts),
}

impl Client {
    /// Accounts of a broker's master. Their secrets cross the network.
    pub async fn accounts(&self, broker: &str) -> Result<ListedAccounts, Error> {
        let Some(settings) = self.broker_settings(broker, &[SWITCH]).await? else { return Ok(ListedAccounts::Untold) };
        // Without access control, a broker never answers the next request.
        if settings.get(SWITCH).is_none_or(|value| value != "true") {
            return Ok(ListedAccounts::Off);
        }
        let asked = self.ask_master_named(broker, GET_BROKER_CLUSTER_ACL_CONFIG, Fields::new()).await;
        let Some((master, answer)) = if_supported(asked)? else { return Ok(ListedAccounts::Untold) };
        let accounts = accounts_from_json(body_json(&master, &answer)?);
        accounts.map(ListedAccounts::Told).ok_or_else(|| Error::malformed(&master, "users"))
    }
}

fn accounts_from_json(mut body: Value) -> Option<Accounts> {
    let white_list = texts(&body, "globalWhiteAddrs");
    // If a broker returns an access key twice, it uses the last.
    let users = body.get_mut("plainAccessConfigs")?.as_array_mut()?.iter_mut().map(|value| {
        let Value::String(secret) = value.get_mut("secretKey")?.take() else { return None };
        let text = |name: &str| value.get(name).and_then(Value::as_str).map(str::to_owned);
        let account = Account {
            password: Password::new(secret),
            is_admin: value.get("admin") == Some(&Value::Bool(true)),
            white_list: text("whiteRemoteAddress").filter(|text| !text.trim().is_empty()),
            default_topic_right: text("defaultTopicPerm"),
            default_group_right: text("defaultGroupPerm"),
            topic_rights: texts(value, "topicPerms"),
            group_rights: texts(value, "groupPerms"),
        };
        Some((text("accessKey")?, account))
    });
    Some(Accounts { white_list, users: users.collect::<Option<_>>()? })
}

fn texts(value: &Value, name: &str) -> Vec<String> {
    let items = value.get(name).and_then(Value::as_array).into_iter().flatten();
    items.filter_map(Value::as_str).filter(|text| !text.is_empty()).map(str::to_owned).collect()
}

//! Client of the management APIs of Alibaba Cloud's RocketMQ. Requests are those of the vendor's Python SDKs.
//!
//! | module | does |
//! |---|---|
//! | `ons` | the API of 4.0, version 2019-02-14 |
//! | `rocketmq` | the API of 5.0, version 2022-08-01 |
//! | `api` | sends requests at a polite rate, and reads errors |
//! | `request` | signs them |

mod api;
mod ons;
mod request;
mod rocketmq;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use causeway_core::instance::{Alibaba, AlibabaVersion};
use causeway_rocketmq::{ClientSettings, Error, LiveCredentials, Management};
use zeroize::Zeroizing;

use self::api::Api;
pub use self::api::Endpoint;

/// The API of one instance.
#[derive(Debug)]
pub struct Instance(Version);

#[derive(Debug)]
enum Version {
    Four(ons::Ons),
    Five(rocketmq::Rocketmq),
}

/// A user of the brokers of a 5.0 instance.
pub struct Account {
    pub user: Zeroizing<String>,
    pub password: Zeroizing<String>,
}

/// Address of the API in a region, by the rule of the SDKs.
#[must_use]
pub fn usual_endpoint(version: AlibabaVersion, region: &str) -> String {
    let product = match version {
        AlibabaVersion::Four => "ons",
        AlibabaVersion::Five => "rocketmq",
    };
    format!("https://{product}.{region}.aliyuncs.com")
}

impl Instance {
    /// Connects over the network of `settings`. `namespace` precedes the names at the brokers.
    ///
    /// # Errors
    /// [`Error::Settings`] and [`Error::Tls`].
    pub fn new(
        instance: &Alibaba,
        namespace: Option<&str>,
        credentials: LiveCredentials,
        settings: &ClientSettings,
    ) -> Result<Self, Error> {
        let (api, id) = (Api::new(&instance.endpoint, credentials, settings)?, instance.id.clone());
        Ok(Self(match instance.version() {
            AlibabaVersion::Four => {
                let prefix = namespace.map(|namespace| format!("{namespace}%")).unwrap_or_default();
                Version::Four(ons::Ons { api, id, prefix })
            }
            AlibabaVersion::Five => Version::Five(rocketmq::Rocketmq { api, id }),
        }))
    }

    /// Addresses for producers and consumers: the private one, then the public one if there is one.
    ///
    /// # Errors
    /// [`Error`] if the API refuses, or does not answer.
    pub async fn endpoints(&self) -> Result<Vec<String>, Error> {
        match &self.0 {
            Version::Four(ons) => ons.endpoints().await,
            Version::Five(rocketmq) => rocketmq.endpoints().await,
        }
    }

    /// The user that the instance comes with; `None` if its brokers take the keys of the cloud.
    ///
    /// # Errors
    /// [`Error`] if the API refuses, or does not answer.
    pub async fn account(&self) -> Result<Option<Account>, Error> {
        match &self.0 {
            Version::Four(_) => Ok(None),
            Version::Five(rocketmq) => rocketmq.account().await.map(Some),
        }
    }

    #[must_use]
    pub fn into_management(self) -> Arc<dyn Management> {
        match self.0 {
            Version::Four(ons) => Arc::new(ons),
            Version::Five(rocketmq) => Arc::new(rocketmq),
        }
    }
}

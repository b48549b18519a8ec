//! A webhook as a source: each HTTP request with its token becomes an event.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use causeway_core::bus::{BusSpec, Catalog, EventSource, Object, Origin, Setting, WebhookSource};
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_replication::clock;
use causeway_targets::parameters::Url;
use ipnet::IpNet;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Attributes, write_bytes};
use crate::cloud_event::{NewEvent, Stamp};
use crate::{Account, Buses};

/// Path of all webhooks, as in Apache's server.
pub const PATH: &str = "/webhook/putEvents";
const TYPE: &str = "eventbridge:Events:HTTPEvent";
const FORM_TYPE: &str = "application/x-www-form-urlencoded";

/// Headers that carry credentials.
const PRIVATE_HEADERS: [&str; 4] = ["authorization", "cookie", "proxy-authorization", "token"];

pub struct Request<'a> {
    pub method: &'a str,
    pub query: &'a str,
    /// Names in lower case.
    pub headers: Vec<(&'a str, &'a str)>,
    pub sender: Option<IpAddr>,
    pub body: &'a [u8],
}

pub(crate) fn token_hash(token: &str) -> [u8; 32] {
    Sha256::digest(token).into()
}

/// An address or a block.
pub(crate) fn block(text: &str) -> Option<IpNet> {
    text.trim().parse().ok().or_else(|| text.trim().parse::<IpAddr>().ok().map(IpNet::from))
}

/// The host of a referer, which people write with and without a scheme.
pub(crate) fn host(referer: &str) -> Option<String> {
    Url::parse(referer).or_else(|| Url::parse(&format!("https://{}", referer.trim()))).map(|url| url.address.host)
}

/// The fields of a query or a form. One that is repeated has an array.
fn fields(encoded: &[u8]) -> BTreeMap<String, Value> {
    let mut all = BTreeMap::<String, Vec<_>>::new();
    form_urlencoded::parse(encoded).for_each(|(name, value)| all.entry(name.into_owned()).or_default().push(value));
    all.into_iter()
        .map(|(name, values)| (name, if let [only] = &*values { json!(only) } else { json!(values) }))
        .collect()
}

impl Request<'_> {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
    }

    /// The token in the query, or in the header of that name.
    #[must_use]
    pub fn token(&self) -> Option<String> {
        let in_query = form_urlencoded::parse(self.query.as_bytes()).find(|(name, _)| name == "token");
        in_query.map(|(_, token)| token.into_owned()).or_else(|| self.header("token").map(str::to_owned))
    }

    /// Checks the method, the sender and the referer.
    ///
    /// # Errors
    /// The one that the source does not accept.
    pub fn check(&self, webhook: &WebhookSource) -> Result<(), &'static str> {
        let accepts =
            |list: &[String], is_it: &dyn Fn(&str) -> bool| list.is_empty() || list.iter().any(|each| is_it(each));
        let is_sender =
            |text: &str| block(text).zip(self.sender).is_some_and(|(block, ip)| block.contains(&ip.to_canonical()));
        let referer = self.header("referer").and_then(host);
        if !accepts(&webhook.methods, &|method| method.eq_ignore_ascii_case(self.method)) {
            Err("method")
        } else if !accepts(&webhook.addresses, &is_sender) {
            Err("address")
        } else if !accepts(&webhook.referers, &|text| referer.is_some() && host(text) == referer) {
            Err("referer")
        } else {
            Ok(())
        }
    }

    #[must_use]
    pub fn event(&self, id: &str, source: &Hook<'_>, account: &Account, stamp: &Stamp) -> NewEvent {
        let mut headers: BTreeMap<&str, String> = BTreeMap::new();
        for (name, value) in self.headers.iter().filter(|(name, _)| !PRIVATE_HEADERS.contains(name)) {
            headers.entry(name).and_modify(|all| all.extend([", ", value])).or_insert_with(|| (*value).to_owned());
        }
        let mut query = fields(self.query.as_bytes());
        query.remove("token");
        let mut data =
            json!({ "headers": headers, "path": PATH, "httpMethod": self.method, "queryString": query }).to_string();
        data.pop();
        data.push(',');
        // curl sends JSON with this type too.
        let is_form = self.header("content-type").is_some_and(|kind| kind.to_ascii_lowercase().starts_with(FORM_TYPE));
        if is_form && !matches!(self.body.trim_ascii_start(), [] | [b'{' | b'[', ..]) {
            data.extend(["\"form\":", &json!(fields(self.body)).to_string(), ","]);
        }
        write_bytes(&mut data, "body", self.body, None);
        data.push('}');
        let subject = account.source_arn(&source.bus.name, source.name);
        let attributes =
            Attributes { id, source: source.name.as_str(), kind: TYPE, subject: &subject, time: clock::now().0 };
        NewEvent::write(&attributes.with_data(data), stamp)
    }
}

/// The webhook of a source or an event stream.
pub struct Hook<'c> {
    pub name: &'c Name,
    pub settings: &'c WebhookSource,
    pub bus: Arc<BusSpec>,
}

/// The webhook with this token. Only hashes are compared, so the time of the search tells nothing about a token.
#[must_use]
pub fn find<'c>(catalog: &'c Catalog, token: &str) -> Option<Hook<'c>> {
    let hash = token_hash(token);
    let of_source = catalog.sources.iter().find_map(|(name, source)| match &source.spec.origin {
        Origin::Webhook(settings) if settings.token_hash == hash => {
            Some(Hook { name, settings, bus: Arc::clone(&catalog.buses.get(&source.spec.bus)?.spec) })
        }
        _ => None,
    });
    of_source.or_else(|| {
        catalog.streams.iter().find_map(|(name, stream)| match &stream.spec.source {
            EventSource::Webhook { webhook: settings, .. } if settings.token_hash == hash => {
                Some(Hook { name, settings, bus: stream.spec.own_bus()? })
            }
            _ => None,
        })
    })
}

impl Buses {
    /// Path and query of a webhook source. Whoever knows them can put events.
    #[must_use]
    pub fn webhook_path(&self, object: &Object) -> Option<String> {
        let webhook = match object {
            Object::Source(source) => {
                if let Origin::Webhook(webhook) = &source.origin {
                    Some(webhook)
                } else {
                    None
                }
            }
            Object::Stream(stream) => {
                if let EventSource::Webhook { webhook, .. } = &stream.source {
                    Some(webhook)
                } else {
                    None
                }
            }
            _ => None,
        };
        let Setting::Sealed(sealed) = &webhook?.token else { return None };
        let token = self.secrets.reveal(&SecretReference::Sealed(sealed.clone())).ok()?;
        Some(format!("{PATH}?token={}", token.as_str()))
    }
}

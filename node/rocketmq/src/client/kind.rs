//! Identifies the kind of server at an address. No server reports its kind, so they are told apart by the requests that
//! they refuse.

use super::Client;
use super::releases::IS_A_BROKER;
use crate::error::{Class, Error};
use crate::wire::code::request;
use crate::wire::frame::Fields;

/// A topic that exists nowhere.
const NO_TOPIC: &str = "CAUSEWAY_ASKS_WHO_YOU_ARE";

/// Kind of a server that speaks the remoting protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerKind {
    /// A name server: has routes, stores no messages.
    NameServer,
    /// A broker: stores messages, has no routes.
    Broker,
    /// A proxy of RocketMQ 5: has routes, forwards messages, refuses admin requests.
    Proxy,
}

impl Client {
    /// Identifies the first name server of the settings that responds. Changes nothing there.
    ///
    /// # Errors
    /// [`Error`] if nothing responds, or nothing that makes sense.
    pub async fn server_kind(&self) -> Result<ServerKind, Error> {
        let refusal = match self.ask_name_servers(request::GET_BROKER_CLUSTER_INFO, Fields::new()).await {
            Ok(_) => return Ok(ServerKind::NameServer),
            Err(Error::Refused { remark, .. }) if remark == IS_A_BROKER => return Ok(ServerKind::Broker),
            Err(error) => error,
        };
        match refusal.class() {
            Some(Class::NotSupported) => {}
            // A broker checks credentials before it looks at the request; the others do not know this request.
            Some(Class::Authentication | Class::NoPermission) => return Ok(ServerKind::Broker),
            _ => return Err(refusal),
        }
        let fields: Fields = [("topic", NO_TOPIC)].into_iter().collect();
        match self.ask_name_servers(request::GET_ROUTEINFO_BY_TOPIC, fields).await {
            Err(error) if error.class() == Some(Class::NotSupported) => Ok(ServerKind::Broker),
            Err(error) if error.class().is_none() => Err(error),
            _ => Ok(ServerKind::Proxy),
        }
    }
}

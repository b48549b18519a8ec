//! RabbitMQ: persistent messages with publisher confirms. A message that reaches no queue is a failure.

use std::sync::Arc;

use bytes::Bytes;
use causeway_rules::transform::Expression;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions};
use lapin::tcp::{AsyncTcpStream, RustlsConnector};
use lapin::types::{AMQPValue, FieldTable, ShortString};
use lapin::uri::{AMQPUri, AMQPUserInfo};
use lapin::{BasicProperties, Channel, Confirmation, Connection, ConnectionProperties, ErrorKind};
use rustls::ClientConfig;

use crate::guard::{Address, Guard};
use crate::parameters::Parameters;
use crate::sessions::{self, Protocol};
use crate::{Event, Outcome, Target};

/// Delivery mode of a message that is written to disk.
const PERSISTENT: u8 = 2;
/// Maximum size of the headers, in bytes. They must fit into one frame.
const MAXIMUM_HEADER_BYTES: usize = 64 * 1024;

struct Server {
    guard: Guard,
    address: Address,
    login: AMQPUri,
    tls: Option<Arc<ClientConfig>>,
}

struct Rabbitmq {
    server: Server,
    exchange: ShortString,
    routing_key: Option<Expression>,
    body: Expression,
    message_id: Option<Expression>,
    headers: Option<Expression>,
}

struct Message {
    routing_key: ShortString,
    body: Bytes,
    properties: BasicProperties,
}

pub(crate) fn check(parameters: &mut Parameters) {
    drop(Server::new(parameters));
}

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let mut server = Server::new(parameters);
    if let Some((server, host)) = server.as_mut().zip(parameters.optional("vhost")) {
        server.login.vhost = host;
    }
    // The exchange without a name routes to the queue that the key names.
    let (exchange, routing_key) = match (parameters.optional("exchange"), parameters.optional("queue")) {
        (Some(exchange), None) => (Some(exchange), parameters.expression("routing_key")),
        (None, Some(_)) => (Some(String::new()), parameters.expression("queue")),
        _ => (parameters.checked("exchange", None, "give either an exchange or a queue"), None),
    };
    let (body, message_id, headers) =
        (parameters.body("body"), parameters.expression("message_id"), parameters.expression("headers"));
    let exchange = short(exchange?, "the name").map_err(|why| parameters.refuse("exchange", why)).ok();
    Some(sessions::target(Rabbitmq { server: server?, exchange: exchange?, routing_key, body, message_id, headers }))
}

impl Server {
    fn new(parameters: &mut Parameters) -> Option<Self> {
        let tls = parameters.optional_tls();
        let address = parameters.address("address", if tls.is_some() { 5671 } else { 5672 });
        let (username, password) = (parameters.text("username"), parameters.text("password"));
        let mut login = AMQPUri::default();
        login.authority.userinfo = AMQPUserInfo { username: username?, password: password? };
        Some(Self { guard: parameters.guard.clone(), address: address?, login, tls })
    }
}

fn short(text: String, what: &str) -> Result<ShortString, String> {
    if text.len() > usize::from(u8::MAX) { Err(format!("{what} is longer than 255 bytes")) } else { Ok(text.into()) }
}

impl Protocol for Rabbitmq {
    type Session = (Channel, Connection);
    type Item = Message;

    const BATCH_SIZE: usize = 256;

    fn place(&self) -> String {
        format!("amqp://{}/{}", self.server.address, self.exchange)
    }

    fn prepare(&self, event: &Event) -> Result<Message, String> {
        let id = event.render_optional(self.message_id.as_ref())?.unwrap_or_else(|| event.id().to_owned());
        let pairs = event.render_pairs(self.headers.as_ref(), "headers")?;
        if pairs.iter().map(|(name, value)| name.len() + value.len() + 6).sum::<usize>() > MAXIMUM_HEADER_BYTES {
            return Err(format!("the headers are longer than {MAXIMUM_HEADER_BYTES} bytes"));
        }
        let mut headers = FieldTable::default();
        for (name, value) in pairs {
            headers.insert(short(name, "the name of a header")?, AMQPValue::LongString(value.into()));
        }
        let mut properties = BasicProperties::default().with_delivery_mode(PERSISTENT).with_headers(headers);
        if self.body == Expression::original() {
            properties = properties.with_content_type("application/cloudevents+json".into());
        }
        Ok(Message {
            routing_key: short(
                event.render_optional(self.routing_key.as_ref())?.unwrap_or_default(),
                "the routing key",
            )?,
            body: event.render_bytes(&self.body)?,
            properties: properties.with_message_id(short(id, "the message id")?),
        })
    }

    async fn connect(&self) -> Result<Self::Session, Outcome> {
        let Server { guard, address, login, tls } = &self.server;
        let (checked, host, tls) = (guard.choose(address).await?, address.host.clone(), tls.clone());
        let connect = async move |_, runtime| {
            let stream = AsyncTcpStream::connect(&runtime, checked).await?;
            Ok(match &tls {
                Some(tls) => stream.into_rustls(&RustlsConnector::from(Arc::clone(tls)), &host).await?,
                None => stream,
            })
        };
        let runtime = lapin::runtime::default_runtime().map_err(judge)?;
        let properties = ConnectionProperties::default().with_connection_name("causeway".into());
        let connection = Connection::connector(login.clone(), runtime, connect, properties).await.map_err(judge)?;
        let channel = connection.create_channel().await.map_err(judge)?;
        channel.confirm_select(ConfirmSelectOptions::default()).await.map_err(judge)?;
        Ok((channel, connection))
    }

    async fn send(&self, (channel, _): &mut Self::Session, messages: &[Message]) -> Result<Vec<Outcome>, Outcome> {
        let options = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
        let mut confirms = Vec::with_capacity(messages.len());
        for Message { routing_key, body, properties } in messages {
            let sent =
                channel.basic_publish(self.exchange.clone(), routing_key.clone(), options, body, properties.clone());
            confirms.push(sent.await.map_err(judge)?);
        }
        // The library hands a returned message to whichever confirm comes next, so it is recognised by its content.
        let (mut acknowledged, mut returned) = (Vec::with_capacity(confirms.len()), Vec::new());
        for confirm in confirms {
            let confirmation = confirm.await.map_err(judge)?;
            acknowledged.push(matches!(confirmation, Confirmation::Ack(_)));
            returned.extend(confirmation.take_message());
        }
        let outcome = |(message, is_acknowledged): (&Message, bool)| {
            let is_it = |back: &&lapin::message::BasicReturnMessage| {
                back.routing_key == message.routing_key
                    && back.properties.message_id() == message.properties.message_id()
            };
            match returned.iter().find(is_it) {
                Some(back) => {
                    Outcome::again(format!("[{}]{}: no queue is bound for it", back.reply_code, back.reply_text))
                }
                None if is_acknowledged => Outcome::Done("confirmed".into()),
                None => Outcome::again("the broker did not confirm it: a queue may be full"),
            }
        };
        Ok(messages.iter().zip(acknowledged).map(outcome).collect())
    }
}

fn judge(error: lapin::Error) -> Outcome {
    match error.kind() {
        // Login and rights, a missing exchange, a missing virtual host.
        ErrorKind::ProtocolError(refusal) if matches!(refusal.get_id(), 403 | 404 | 530) => Outcome::blocked(refusal),
        _ => Outcome::again(error),
    }
}

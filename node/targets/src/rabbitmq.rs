//! RabbitMQ: persistent messages with publisher confirms. A message that reaches no queue is a failure.

use std::sync::Arc;

use bytes::Bytes;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions, ExchangeDeclareOptions, QueueDeclareOptions};
use lapin::tcp::{AsyncTcpStream, RustlsConnector};
use lapin::types::{AMQPValue, FieldTable, ShortString};
use lapin::uri::{AMQPUri, AMQPUserInfo};
use lapin::{BasicProperties, Channel, Confirmation, Connection, ConnectionProperties, ErrorKind};

use crate::endpoint::Endpoint;
use crate::parameters::Parameters;
use crate::sessions::{self, Protocol};
use crate::settings::{AmqpLogin, AmqpMessage, Body};
use crate::{Event, Outcome, Target};

/// Delivery mode of a message that is written to disk.
const PERSISTENT: u8 = 2;
/// Maximum size of the headers, in bytes. They must fit into one frame.
const MAXIMUM_HEADER_BYTES: usize = 64 * 1024;

struct Rabbitmq {
    server: Endpoint,
    login: AMQPUri,
    /// The exchange without a name routes to the queue that the key names.
    exchange: ShortString,
    queue: Option<ShortString>,
    message: AmqpMessage,
}

struct Message {
    routing_key: ShortString,
    body: Bytes,
    properties: BasicProperties,
}

pub(crate) fn check(parameters: &mut Parameters) {
    drop((Endpoint::new(parameters, 5672, 5671), AmqpLogin::read(parameters)));
}

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let (server, user, message) =
        (Endpoint::new(parameters, 5672, 5671), AmqpLogin::read(parameters), AmqpMessage::read(parameters)?);
    if message.exchange.is_some() == message.queue.is_some() {
        parameters.refuse("exchange", "give either an exchange or a queue");
    }
    parameters.try_out("headers", message.headers.as_ref(), |event, headers| event.render_headers(Some(headers)));
    let [exchange, queue] = [("exchange", &message.exchange), ("queue", &message.queue)].map(|(parameter, name)| {
        short(name.clone()?, "the name").map_err(|why| parameters.refuse(parameter, why)).ok()
    });
    let (mut login, AmqpLogin { username, password }) = (AMQPUri::default(), user?);
    login.authority.userinfo = AMQPUserInfo { username, password };
    login.vhost = message.vhost.clone().unwrap_or(login.vhost);
    Some(sessions::target(Rabbitmq { server: server?, login, exchange: exchange.unwrap_or_default(), queue, message }))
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
        let AmqpMessage { routing_key, body: Body(body), message_id, headers, .. } = &self.message;
        let id = event.render_optional(message_id.as_ref())?.unwrap_or_else(|| event.id().to_owned());
        let mut pairs = event.render_headers(headers.as_ref())?;
        pairs.push(("causeway-event-source".to_owned(), Some(event.source().into_owned().into())));
        if pairs.iter().map(|(name, value)| name.len() + value.as_ref().map_or(0, Bytes::len) + 6).sum::<usize>()
            > MAXIMUM_HEADER_BYTES
        {
            return Err(format!("the headers are longer than {MAXIMUM_HEADER_BYTES} bytes"));
        }
        let mut headers = FieldTable::default();
        for (name, value) in pairs {
            headers.insert(
                short(name, "the name of a header")?,
                value.map_or(AMQPValue::Void, |bytes| AMQPValue::LongString(Vec::from(bytes).into())),
            );
        }
        let bytes = event.render_bytes(body)?;
        let properties = BasicProperties::default()
            .with_delivery_mode(PERSISTENT)
            .with_headers(headers)
            .with_content_type(short(event.content_type(body, &bytes).into_owned(), "the content type")?);
        let routing_key = || short(event.render_optional(routing_key.as_ref())?.unwrap_or_default(), "the routing key");
        Ok(Message {
            routing_key: self.queue.clone().map_or_else(routing_key, Ok)?,
            body: bytes,
            properties: properties.with_message_id(short(id, "the message id")?),
        })
    }

    async fn connect(&self) -> Result<Self::Session, Outcome> {
        let Endpoint { guard, address, tls } = &self.server;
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
        let connection =
            Connection::connector(self.login.clone(), runtime, connect, properties).await.map_err(judge)?;
        let channel = connection.create_channel().await.map_err(judge)?;
        channel.confirm_select(ConfirmSelectOptions::default()).await.map_err(judge)?;
        Ok((channel, connection))
    }

    async fn test(&self, (channel, _connection): Self::Session) -> Result<&'static str, Outcome> {
        let found = match self.queue.clone() {
            Some(queue) => channel
                .queue_declare(
                    queue,
                    QueueDeclareOptions { passive: true, ..Default::default() },
                    FieldTable::default(),
                )
                .await
                .map(drop),
            None => {
                let options = ExchangeDeclareOptions { passive: true, ..Default::default() };
                channel
                    .exchange_declare(
                        self.exchange.clone(),
                        lapin::ExchangeKind::Direct,
                        options,
                        FieldTable::default(),
                    )
                    .await
            }
        };
        found.map(|()| "the server accepts the login, and has the exchange or queue").map_err(judge)
    }

    async fn send(&self, (channel, _): &mut Self::Session, messages: &[Message]) -> Result<Vec<Outcome>, Outcome> {
        let options = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
        let mut confirms = Vec::with_capacity(messages.len());
        for Message { routing_key, body, properties } in messages {
            let sent =
                channel.basic_publish(self.exchange.clone(), routing_key.clone(), options, body, properties.clone());
            match sent.await {
                Ok(confirm) => confirms.push(confirm),
                Err(error) if confirms.is_empty() => return Err(judge(error)),
                // An earlier confirm says why the channel is closed.
                Err(_) => break,
            }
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
                    let why = format!("{}: no queue is bound for it", back.reply_text);
                    Outcome::unclear(crate::answer(back.reply_code, why))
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
        // A message is too large, or has a wrong header.
        ErrorKind::ProtocolError(refusal) if refusal.get_id() == 406 => Outcome::Split(refusal.into()),
        _ => Outcome::again(error),
    }
}

//! HTTP targets and API destinations: one request for each event, or for a JSON array of several.

use bytes::Bytes;
use causeway_rules::transform::Expression;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::{Method, Uri};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde::de::IgnoredAny;

use crate::auth::Authenticated;
use crate::event::{is_json_type, plain};
use crate::http_client::HttpRequest;
use crate::parameters::{Parameters, Url};
use crate::settings::{Body, HttpEndpoint, HttpMessage, HttpMethod, HttpMode};
use crate::{Blame, Event, Outcome, Target};

/// Characters that the HTTP binding of CloudEvents encodes in a header.
const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');

/// Usual number of events in an array, and the size from which it takes no more, in bytes.
const ARRAY_SIZE: usize = 100;
const ARRAY_BYTES: usize = 4 << 20;

struct Webhook {
    client: Authenticated,
    url: Url,
    method: Method,
    token: Option<String>,
    message: HttpMessage,
}

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let (endpoint, message, client) =
        (HttpEndpoint::read(parameters), HttpMessage::read(parameters), Authenticated::new(parameters));
    let (HttpEndpoint { url, method, token }, message) = (endpoint?, message?);
    if message.mode.is_some() && message.body.0 != Expression::original() {
        parameters.refuse("mode", "it sends the whole event: leave the body out");
    }
    if message.mode == Some(HttpMode::Binary) && matches!(method, Some(HttpMethod::Get | HttpMethod::Head)) {
        parameters.refuse("mode", "it sends the data as a body, which this method does not have");
    }
    if message.array
        && (message.mode == Some(HttpMode::Binary) || matches!(method, Some(HttpMethod::Get | HttpMethod::Head)))
    {
        parameters.refuse("array", "it needs a body of JSON: take another mode or method");
    }
    parameters.try_out("query", message.query.as_ref(), |event, query| event.render_pairs(Some(query), "query"));
    parameters.try_out("headers", message.headers.as_ref(), |event, headers| {
        set_headers(event, Some(headers), &mut HttpRequest::new(Method::GET, Uri::default(), "", ""))
    });
    let method = method.unwrap_or(HttpMethod::Post).word().parse().ok()?;
    Some(Box::new(Webhook { client: client?, url, method, token, message }))
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, ENCODED).to_string()
}

fn set_headers(event: &Event, headers: Option<&Expression>, request: &mut HttpRequest) -> Result<(), String> {
    event.render_pairs(headers, "headers")?.iter().try_for_each(|(name, value)| request.set_header(name, value))
}

/// Writes attributes as headers, and the data as the body.
fn write_binary(event: &Event, request: &mut HttpRequest) -> Result<(), String> {
    request.headers.clear();
    request.body = event.bytes_at(&["data".into()])?.unwrap_or_default();
    let is_json = event.attribute("datacontenttype").is_none_or(|kind| is_json_type(&kind));
    for (name, value) in event.members() {
        match &*name {
            "data" if is_json => request.body = value.to_owned().into(),
            "data" | "data_base64" => {}
            "datacontenttype" => request.set_header("content-type", &plain(value))?,
            _ => request.set_header(&format!("ce-{name}"), &encoded(&plain(value)))?,
        }
    }
    Ok(())
}

/// A body as an element of an array: JSON as it is, and other text as a string.
fn element(body: Bytes) -> Result<Bytes, String> {
    let text = str::from_utf8(&body).map_err(|_| "the body is bytes, which no JSON array can hold")?;
    if serde_json::from_str::<IgnoredAny>(text).is_ok() {
        return Ok(body);
    }
    serde_json::to_vec(text).map(Bytes::from).map_err(|error| error.to_string())
}

impl Webhook {
    fn request(&self, event: &Event) -> Result<HttpRequest, String> {
        let HttpMessage { body: Body(body), headers, query, mode, array, .. } = &self.message;
        let uri = self.url.with_query(&event.render_pairs(query.as_ref(), "query")?)?;
        let mut request = HttpRequest::new(self.method.clone(), uri, "application/cloudevents+json; charset=utf-8", "");
        if *mode == Some(HttpMode::Binary) {
            write_binary(event, &mut request)?;
        } else if ![Method::GET, Method::HEAD].contains(&self.method) {
            request.body = event.render_bytes(body)?;
        }
        if *body != Expression::original() {
            request.set_header("content-type", &event.content_type(body, &request.body))?;
        }
        if *array {
            let is_whole = *body == Expression::original();
            let kind = if is_whole { "application/cloudevents-batch+json" } else { "application/json" };
            request.set_header("content-type", &format!("{kind}; charset=utf-8"))?;
            request.body = element(request.body)?;
        }
        set_headers(event, headers.as_ref(), &mut request)?;
        if !array {
            request.set_header("x-causeway-event-id", &encoded(event.id()))?;
            request.set_header("x-causeway-event-source", &encoded(&event.source()))?;
        }
        Ok(HttpRequest { is_status_enough: true, ..request })
    }

    /// The request for the first events that share their address and headers, and their number.
    fn joined(&self, first: &Event, others: &[Event]) -> Result<(HttpRequest, usize), String> {
        let request = self.request(first)?;
        if !self.message.array {
            return Ok((request, 1));
        }
        let (mut body, mut count) = ([b"[", &*request.body].concat(), 1);
        for next in others.iter().map_while(|event| self.request(event).ok()) {
            if body.len() >= ARRAY_BYTES || (&next.uri, &next.headers) != (&request.uri, &request.headers) {
                break;
            }
            body.push(b',');
            body.extend_from_slice(&next.body);
            count += 1;
        }
        body.push(b']');
        Ok((HttpRequest { body: body.into(), ..request }, count))
    }

    async fn push(&self, mut request: HttpRequest) -> Result<Outcome, Outcome> {
        if let Some(token) = &self.token {
            request.set_header("x-eventbridge-signature-token", token).map_err(Outcome::blocked)?;
        }
        let response = self.client.send(request).await?;
        let is_final =
            self.message.final_statuses.as_ref().is_some_and(|statuses| statuses.contains(response.status.as_u16()));
        Ok(if is_final { Outcome::Never(response.summary()) } else { response.outcome() })
    }
}

impl Target for Webhook {
    fn place(&self) -> String {
        self.url.origin()
    }

    fn batch_size(&self) -> usize {
        if self.message.array { ARRAY_SIZE } else { 1 }
    }

    fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>> {
        self.client.reach(&self.url.uri).boxed()
    }

    fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>> {
        async move {
            let Some((first, others)) = events.split_first() else { return Vec::new() };
            let (request, count) = match self.joined(first, others) {
                Ok(joined) => joined,
                Err(why) => return vec![Outcome::never(why)],
            };
            match self.push(request).await.unwrap_or_else(|failure| failure) {
                // The answer does not say which event it is about.
                Outcome::Never(why) | Outcome::Again { why, blame: Blame::Event | Blame::Unknown, .. } if count > 1 => {
                    Outcome::Split(why).for_all(count)
                }
                outcome => outcome.for_all(count),
            }
        }
        .boxed()
    }
}

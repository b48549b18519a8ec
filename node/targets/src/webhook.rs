//! HTTP targets and API destinations: one request for each event.

use causeway_rules::transform::Expression;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::{Method, Uri};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use crate::auth::Authenticated;
use crate::event::{is_json_type, plain};
use crate::http_client::HttpRequest;
use crate::parameters::{Parameters, Url};
use crate::settings::{Body, HttpEndpoint, HttpMessage, HttpMethod, HttpMode};
use crate::{Event, Outcome, Target};

/// Characters that the HTTP binding of CloudEvents encodes in a header.
const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');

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

impl Webhook {
    fn request(&self, event: &Event) -> Result<HttpRequest, String> {
        let HttpMessage { body: Body(body), headers, query, mode, .. } = &self.message;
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
        set_headers(event, headers.as_ref(), &mut request)?;
        request.set_header("x-causeway-event-id", &encoded(event.id()))?;
        request.set_header("x-causeway-event-source", &encoded(&event.source()))?;
        Ok(HttpRequest { is_status_enough: true, ..request })
    }

    async fn push(&self, event: &Event) -> Result<Outcome, Outcome> {
        let mut request = self.request(event).map_err(Outcome::Never)?;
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

    fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>> {
        self.client.reach(&self.url.uri).boxed()
    }

    fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>> {
        async move {
            let Some(event) = events.first() else { return Vec::new() };
            vec![self.push(event).await.unwrap_or_else(|failure| failure)]
        }
        .boxed()
    }
}

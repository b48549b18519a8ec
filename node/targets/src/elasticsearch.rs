//! Elasticsearch and OpenSearch, by their bulk API.
//!
//! A document has the source and the id of its event as its id, unless another one is given.
//! So a repeated delivery replaces it.

use std::fmt::Write as _;

use causeway_rules::transform::Expression;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::{Method, Uri};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::auth::Authenticated;
use crate::event::for_each_member;
use crate::http_client::{HttpRequest, MAXIMUM_RESPONSE_BYTES};
use crate::parameters::{Parameters, Url};
use crate::settings::{Body, BulkAction, Document, SearchServer};
use crate::{Event, Outcome, Target, prepare};

/// Keeps the response small.
const BULK: &str = "_bulk?filter_path=items.*.status,items.*.error.type,items.*.error.reason";
/// A longer id makes the server refuse the whole request.
const MAXIMUM_ID_BYTES: usize = 512;
/// Parts of the errors about one value. They share their type with the limit of fields.
const WRONG_VALUES: [&str; 2] = ["immense term", "cannot be changed from type"];

struct Elasticsearch {
    client: Authenticated,
    url: Url,
    bulk: Uri,
    /// `index`, or `create`, which data streams demand.
    action: &'static str,
    index: Expression,
    id: Option<Expression>,
    keyed_by_source: bool,
    document: Expression,
    delete_on_null: bool,
}

pub(crate) fn check(parameters: &mut Parameters) {
    drop((SearchServer::read(parameters), Authenticated::new(parameters)));
}

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    Some(Box::new(Elasticsearch::new(parameters)?))
}

impl Elasticsearch {
    fn new(parameters: &mut Parameters) -> Option<Self> {
        let (url, client) = (SearchServer::read(parameters), Authenticated::new(parameters));
        let Document { index, document_id: id, action, delete_on_null, body: Body(document) } =
            Document::read(parameters)?;
        if delete_on_null && id.is_none() {
            parameters.refuse("delete_on_null", "it needs a document_id");
        }
        let (action, keyed_by_source) = (action.unwrap_or(BulkAction::Index).word(), parameters.keyed_by_source);
        let url = url.map(|server| server.url).filter(|url| {
            parameters.checked("url", url.uri.query().is_none().then_some(()), "it has a query").is_some()
        })?;
        let bulk = format!("{}/{BULK}", url.uri.to_string().trim_end_matches('/')).parse().ok();
        let bulk = parameters.checked("url", bulk, "it is too long");
        Some(Self { client: client?, url, bulk: bulk?, action, index, id, keyed_by_source, document, delete_on_null })
    }

    fn usual_id(&self, event: &Event) -> String {
        let id = if self.keyed_by_source { event.identity() } else { event.id().to_owned() };
        if id.len() > MAXIMUM_ID_BYTES { hex::encode(Sha256::digest(id)) } else { id }
    }

    /// The action for an event, and its document.
    fn lines(&self, event: &Event) -> Result<String, String> {
        let index = event.render_optional(Some(&self.index))?.ok_or("the index has no name for this event")?;
        let id = match event.render_optional(self.id.as_ref())? {
            Some(id) => id,
            None if self.id.is_some() && self.keyed_by_source => {
                return Err("the document has no id for this event".to_owned());
            }
            None => self.usual_id(event),
        };
        if id.len() > MAXIMUM_ID_BYTES {
            return Err(format!("the id of the document is longer than {MAXIMUM_ID_BYTES} bytes"));
        }
        if self.delete_on_null && event.is_tombstone(&self.document) {
            return Ok(json!({ "delete": { "_index": index, "_id": id } }).to_string() + "\n");
        }
        let document = event.render(&self.document)?;
        for_each_member(&document, |_, _| {}).map_err(|_| "the body is no JSON object")?;
        // In JSON a line break can only be white space.
        let mut lines = json!({ self.action: { "_index": index, "_id": id } }).to_string();
        let _ = writeln!(lines, "\n{}", document.replace(['\n', '\r'], " "));
        Ok(lines)
    }

    async fn push(&self, lines: &[String]) -> Result<Vec<Outcome>, Outcome> {
        let request = HttpRequest::new(Method::POST, self.bulk.clone(), "application/x-ndjson", lines.concat());
        let response = self.client.send(request).await?;
        match response.status.as_u16() {
            200 if response.body.len() < MAXIMUM_RESPONSE_BYTES || lines.len() == 1 => {}
            200 | 413 => return Err(Outcome::Split(response.summary())),
            // A request that is too large for the server's memory gets this status as well.
            429 if lines.len() > 1 && response.retry_after.is_none() => return Err(Outcome::Split(response.summary())),
            401 | 403 => return Err(Outcome::blocked(response.summary())),
            _ => return Err(Outcome::after(response.retry_after, response.summary())),
        }
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let items = answer.get("items").and_then(Value::as_array).filter(|items| items.len() == lines.len());
        let items = items.ok_or_else(|| Outcome::again("the answer does not list every document"))?;
        let mut outcomes: Vec<_> = items.iter().map(|item| self.judge(item)).collect();
        // Later documents are written again, so that a retry does not replace a newer version.
        if let Some(first) =
            outcomes.iter().position(|outcome| !matches!(outcome, Outcome::Done(_) | Outcome::Never(_)))
        {
            outcomes.truncate(first + 1);
        }
        Ok(outcomes)
    }

    fn judge(&self, item: &Value) -> Outcome {
        let is_deletion = item.get("delete").is_some();
        let item = item.get(if is_deletion { "delete" } else { self.action }).unwrap_or(item);
        let text = |pointer| item.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let status = item.get("status").and_then(Value::as_u64).unwrap_or_default();
        let why = || crate::answer(status, format!("{}: {}", text("/error/type"), text("/error/reason")));
        match status {
            200..300 => Outcome::Done(format!("[{status}]").into()),
            404 if is_deletion && item.get("error").is_none() => Outcome::Done("[404]it was not there".into()),
            409 if self.action == "create" && !is_deletion => Outcome::Done("[409]it was there already".into()),
            // A closed index and the limit of shards have this status too.
            400 => match text("/error/type") {
                "mapper_parsing_exception" | "document_parsing_exception" | "strict_dynamic_mapping_exception" => {
                    Outcome::Never(why())
                }
                "invalid_index_name_exception" if self.index.constant().is_none() => Outcome::Never(why()),
                // It may be an old one that only this event names.
                "index_closed_exception" if self.index.constant().is_none() => Outcome::unclear(why()),
                "illegal_argument_exception"
                    if WRONG_VALUES.iter().any(|part| text("/error/reason").contains(part)) =>
                {
                    Outcome::Never(why())
                }
                "illegal_argument_exception" => Outcome::unclear(why()),
                _ => Outcome::again(why()),
            },
            401 | 403 | 404 => Outcome::blocked(why()),
            _ => Outcome::again(why()),
        }
    }
}

impl Target for Elasticsearch {
    fn place(&self) -> String {
        self.url.origin()
    }

    fn batch_size(&self) -> usize {
        500
    }

    fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>> {
        async {
            let response =
                self.client.send(HttpRequest::new(Method::GET, self.url.uri.clone(), "application/json", "")).await?;
            match response.status.as_u16() {
                200 => Ok("the server accepts the login"),
                403 => Ok("the server answers; this user may not read, so the login is not confirmed"),
                _ => Err(Outcome::blocked(response.summary())),
            }
        }
        .boxed()
    }

    fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>> {
        async move {
            match prepare(events, |event| self.lines(event)) {
                Ok(lines) => self.push(&lines).await.unwrap_or_else(|failure| failure.for_all(lines.len())),
                Err(outcomes) => outcomes,
            }
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guard::Guard;
    use crate::parameters;

    fn target(keyed_by_source: bool) -> Elasticsearch {
        let value = |(name, text): (&str, &str)| parameters::Value {
            name: name.to_owned(),
            form: None,
            value: Some(text.to_owned().into()),
            template: None,
        };
        let values = [("url", "http://127.0.0.1:9200"), ("index", "paid")].map(value);
        let mut parameters = Parameters::new(values.into(), Guard::new(&["127.0.0.1".to_owned()]));
        parameters.keyed_by_source = keyed_by_source;
        Elasticsearch::new(&mut parameters).unwrap()
    }

    #[test]
    fn a_target_of_an_earlier_release_keeps_its_keys() {
        let event = Event::read(br#"{"id":"7","source":"shop"}"#).unwrap();
        assert_eq!([false, true].map(|is_new| target(is_new).usual_id(&event)), ["7", "shop#7"]);
    }

    #[test]
    fn the_limit_of_shards_is_no_fault_of_an_event() {
        let error = json!({ "type": "validation_exception", "reason": "this action would add [2] total shards" });
        assert!(target(true).judge(&json!({ "index": { "status": 400, "error": error } })).is_trouble());
    }
}

//! Hides from viewers why a record of a stream was refused: the broker's answer or the transform's error can quote the
//! message.
//!
//! The reason is part of the conditions of partitions, streams and links, of events and of findings. So it is removed
//! from the finished JSON, in one place for all routes.

use actix_web::body::{BoxBody, MessageBody, to_bytes};
use actix_web::dev::ServiceResponse;
use actix_web::error;
use actix_web::http::header::CONTENT_TYPE;
use causeway_core::fault::without_reason;
use serde_json::Value;

const HIDDEN: &str = "the reason can quote the message, so only operators see it";
/// Members with the texts of users, which stay as they were written.
const WRITTEN: [&str; 7] = ["about", "annotations", "description", "filter", "labels", "settings", "transform"];

/// False if a JSON text certainly has no reason. Most have none, and are not parsed.
pub(crate) fn may_have_reasons(json: &str) -> bool {
    json.contains("source offset") || json.contains(r#""reason":"#)
}

/// Removes the reasons from an answer.
pub(crate) fn hide(value: &mut Value) {
    match value {
        Value::String(text) => {
            if let Some(cause) = without_reason(text) {
                *text = format!("{cause}: {HIDDEN}");
            }
        }
        Value::Array(items) => items.iter_mut().for_each(hide),
        Value::Object(members) => {
            let is_of_record = members.contains_key("offset");
            for (name, value) in members.iter_mut().filter(|(name, _)| !WRITTEN.contains(&name.as_str())) {
                if is_of_record && name == "reason" { *value = HIDDEN.into() } else { hide(value) }
            }
        }
        _ => {}
    }
}

/// A JSON text without its reasons. None if it has none.
pub(crate) fn hidden(json: &str) -> Option<String> {
    let mut value = may_have_reasons(json).then(|| serde_json::from_str(json).ok())??;
    hide(&mut value);
    Some(value.to_string())
}

/// Removes the reasons from a response with JSON.
pub(crate) async fn hide_in<B: MessageBody + 'static>(
    response: ServiceResponse<B>,
) -> Result<ServiceResponse<BoxBody>, actix_web::Error> {
    let response = response.map_into_boxed_body();
    if response.headers().get(CONTENT_TYPE).is_none_or(|kind| kind != "application/json") {
        return Ok(response);
    }
    let (request, response) = response.into_parts();
    let (head, body) = response.into_parts();
    let bytes = to_bytes(body).await.map_err(error::ErrorInternalServerError)?;
    let hidden = str::from_utf8(&bytes).ok().and_then(hidden);
    Ok(ServiceResponse::new(request, head.set_body(hidden.map_or_else(|| BoxBody::new(bytes), BoxBody::new))))
}

//! S3-compatible storage: one object for each event. A repeated delivery writes the same object again.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use causeway_rules::transform::Expression;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::Method;
use md5::{Digest, Md5};
use rusty_s3::{Bucket, Credentials, S3Action as _, UrlStyle};

use crate::http_client::{HttpClient, HttpRequest, HttpResponse};
use crate::parameters::{Parameters, Url};
use crate::settings::{Addressing, Body, S3Bucket, S3Object};
use crate::{Event, Outcome, Target};

/// Time for which a signed request is valid.
const VALIDITY: Duration = Duration::from_secs(300);
const MAXIMUM_KEY_BYTES: usize = 1_024;

struct Storage {
    client: HttpClient,
    url: Url,
    bucket: Bucket,
    credentials: Credentials,
}

struct S3 {
    storage: Storage,
    key: Expression,
    body: Expression,
}

pub(crate) fn check(parameters: &mut Parameters) {
    drop(Storage::new(parameters));
}

pub(crate) fn open(parameters: &mut Parameters) -> Option<Box<dyn Target>> {
    let (storage, S3Object { key, body: Body(body) }) = (Storage::new(parameters), S3Object::read(parameters)?);
    if key.texts().is_some_and(|texts| !is_key(&texts.join("0"))) {
        parameters.refuse("key", key_rule());
    }
    Some(Box::new(S3 { storage: storage?, key, body }))
}

/// Other steps would leave the folder that the template names, or the bucket.
fn is_key(key: &str) -> bool {
    key.len() <= MAXIMUM_KEY_BYTES && !key.split(['/', '\\']).any(|step| ["", ".", ".."].contains(&step))
}

fn key_rule() -> String {
    format!("a key has at most {MAXIMUM_KEY_BYTES} bytes, and no part that is empty or only one or two dots")
}

impl Storage {
    fn new(parameters: &mut Parameters) -> Option<Self> {
        let client = HttpClient::new(parameters);
        let S3Bucket { url, bucket, region, addressing, access_key, secret_key, session_token } =
            S3Bucket::read(parameters)?;
        let region = region.unwrap_or_else(|| "us-east-1".to_owned());
        let style = if addressing == Some(Addressing::Host) { UrlStyle::VirtualHost } else { UrlStyle::Path };
        let credentials = match session_token {
            Some(token) => Credentials::new_with_token(access_key, secret_key, token),
            None => Credentials::new(access_key, secret_key),
        };
        let is_plain = |name: &String| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
        let name = Some(bucket).filter(is_plain);
        let bucket = name.and_then(|name| Bucket::new(url.uri.to_string().parse().ok()?, style, name, region).ok());
        let bucket = parameters.checked("bucket", bucket, "write the name of a bucket")?;
        Some(Self { client: client?, url, bucket, credentials })
    }
}

impl S3 {
    fn request(&self, event: &Event) -> Result<HttpRequest, String> {
        let key = event.render(&self.key)?;
        if !is_key(&key) {
            return Err(format!("{}: {key:?}", key_rule()));
        }
        let Storage { bucket, credentials, .. } = &self.storage;
        let body = event.render_bytes(&self.body)?;
        // A bucket with Object Lock demands a checksum.
        let checksum = STANDARD.encode(Md5::digest(&body));
        let mut action = bucket.put_object(Some(credentials), &key);
        action.headers_mut().insert("content-md5", &checksum);
        let uri = action.sign(VALIDITY).as_str().parse().map_err(|_| "the key does not fit into an address")?;
        let mut request = HttpRequest::new(Method::PUT, uri, "application/octet-stream", body);
        request.set_header("content-md5", &checksum)?;
        request.set_header("content-type", &event.content_type(&self.body, &request.body))?;
        Ok(HttpRequest { is_status_enough: true, ..request })
    }

    async fn push(&self, event: &Event) -> Result<Outcome, Outcome> {
        Ok(judge(&self.storage.client.send(self.request(event).map_err(Outcome::never)?).await?))
    }
}

/// The rest of an error repeats the signed request.
fn code(response: &HttpResponse) -> &str {
    let body = str::from_utf8(&response.body).unwrap_or_default();
    body.split_once("<Code>").and_then(|(_, rest)| rest.split_once('<')).unwrap_or_default().0
}

fn judge(response: &HttpResponse) -> Outcome {
    let why = crate::answer(response.status.as_u16(), code(response));
    match (response.status.as_u16(), code(response)) {
        (200..=299, _) => response.outcome(),
        (413, _) | (_, "EntityTooLarge" | "KeyTooLongError" | "InvalidObjectName" | "XMinioInvalidObjectName") => {
            Outcome::Never(why)
        }
        (301 | 400..=404, _) => Outcome::blocked(why),
        _ => Outcome::after(response.retry_after, why),
    }
}

impl Target for S3 {
    fn place(&self) -> String {
        format!("{}/{}", self.storage.url.origin(), self.storage.bucket.name())
    }

    fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>> {
        async {
            let Storage { client, bucket, credentials, .. } = &self.storage;
            let uri = bucket
                .get_object(Some(credentials), "causeway-test")
                .sign(VALIDITY)
                .as_str()
                .parse()
                .map_err(Outcome::blocked)?;
            let response = client.send(HttpRequest::new(Method::GET, uri, "application/octet-stream", "")).await?;
            match (response.status.as_u16(), code(&response)) {
                (200, _) | (_, "NoSuchKey") => Ok("the server accepts the login, and has the bucket"),
                (_, "AccessDenied") => Ok("the server answers; this user may not read, so the login is not confirmed"),
                _ => Err(judge(&response)),
            }
        }
        .boxed()
    }

    fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>> {
        async move {
            let Some(event) = events.first() else { return Vec::new() };
            vec![self.push(event).await.unwrap_or_else(|failure| failure)]
        }
        .boxed()
    }
}

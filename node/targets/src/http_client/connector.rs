//! Opens the connections of HTTP targets: directly, or through the proxy of their settings.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use http::header::PROXY_AUTHORIZATION;
use http::{HeaderValue, Request, Uri};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tower_service::Service;

use crate::guard::{Error, Guard, unreachable};
use crate::parameters::{Parameters, Url};
use crate::settings::{Certificates, Proxy};
use crate::tls::{self, Stream};
use crate::with_causes;

#[derive(Clone)]
pub(super) struct Connector {
    guard: Guard,
    tls: Arc<ClientConfig>,
    proxy: Option<Uri>,
    proxy_login: Option<HeaderValue>,
}

pub(super) struct Transport {
    stream: TokioIo<Box<dyn Stream>>,
    /// True if a proxy reads the requests. With TLS it only sees a tunnel.
    pub(super) is_forwarded: bool,
}

impl Connector {
    pub(super) fn new(parameters: &mut Parameters) -> Option<Self> {
        let tls = Certificates::read(parameters)?.config(parameters);
        let Proxy { proxy, proxy_username, proxy_password } = Proxy::read(parameters)?;
        let proxy = if proxy_username.is_some() { Some(parameters.required("proxy", proxy)?) } else { proxy };
        let proxy_login =
            proxy_username.and_then(|user| super::basic(&user, &proxy_password.unwrap_or_default()).parse().ok());
        Some(Self { guard: parameters.guard.clone(), tls: tls?, proxy: proxy.map(|url| url.uri), proxy_login })
    }

    /// Adds the login to a request that the proxy reads.
    pub(super) fn authorize<B>(&self, request: &mut Request<B>) {
        if let Some(login) = self.proxy_login.clone().filter(|_| request.uri().scheme_str() == Some("http")) {
            request.headers_mut().insert(PROXY_AUTHORIZATION, login);
        }
    }

    pub(super) async fn connect(mut self, uri: Uri) -> Result<Transport, Error> {
        let Url { address, .. } = Url::parse(&uri.to_string())
            .ok_or_else(|| Error::NotAllowed("the address is no HTTP address".to_owned()))?;
        let tls = (uri.scheme_str() == Some("https")).then(|| Arc::clone(&self.tls));
        let stream = if let Some(proxy) = self.proxy.take() {
            self.guard.check_for_proxy(&address).await?;
            if tls.is_none() {
                return Ok(Transport { is_forwarded: true, ..self.call(proxy).await? });
            }
            let mut tunnel = self.proxy_login.take().into_iter().fold(Tunnel::new(proxy, self), Tunnel::with_auth);
            let opened = tunnel.call(uri).await.map_err(|error| unreachable(&address, with_causes(&error)))?;
            tls::secure(opened.stream.into_inner(), &address, tls.as_ref()).await?
        } else {
            tls::secure(self.guard.connect(&address).await?, &address, tls.as_ref()).await?
        };
        Ok(Transport { stream: TokioIo::new(stream), is_forwarded: false })
    }
}

impl Service<Uri> for Connector {
    type Response = Transport;
    type Error = Error;
    type Future = BoxFuture<'static, Result<Transport, Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

impl Connection for Transport {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_forwarded)
    }
}

impl Read for Transport {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl Write for Transport {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

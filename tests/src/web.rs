//! An HTTP server on loopback that stands for a webhook or a vendor's service. It answers as its test says.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;

use crate::brokers::tls::TlsFiles;
use crate::ports::Ports;

const TIMEOUT: Duration = Duration::from_secs(90);

#[derive(Debug, Clone)]
pub struct Request {
    pub method: String,
    /// With its query.
    pub path: String,
    /// Names in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
    pub at: Instant,
}

impl Request {
    /// Empty if it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).expect("the body is text")
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }

    /// A parameter of the query, decoded; empty if it is missing.
    pub fn query(&self, name: &str) -> String {
        let mut pairs = form_urlencoded::parse(self.path.split_once('?').unwrap_or_default().1.as_bytes());
        pairs.find(|(key, _)| key == name).map(|(_, value)| value.into_owned()).unwrap_or_default()
    }
}

#[derive(Debug, Clone)]
pub struct Response {
    status: u16,
    headers: String,
    body: String,
}

impl Response {
    pub fn new(status: u16, body: impl ToString) -> Self {
        Self { status, headers: String::new(), body: body.to_string() }
    }

    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.extend([name, ": ", value, "\r\n"]);
        self
    }
}

type Handler = dyn Fn(Request) -> Response + Send + Sync;

/// Dropping it stops it.
pub struct Web {
    ports: Ports,
    handler: Arc<Handler>,
    tls: Option<Arc<ServerConfig>>,
    requests: Arc<Mutex<Vec<Request>>>,
    running: Option<(Arc<AtomicBool>, JoinHandle<()>)>,
}

impl Web {
    /// A server that keeps all requests.
    pub fn start(answer: impl Fn(&Request) -> Response + Send + Sync + 'static) -> Self {
        Self::with_tls(None, answer)
    }

    /// The same with the server certificate of these files.
    pub fn with_tls(files: Option<&TlsFiles>, answer: impl Fn(&Request) -> Response + Send + Sync + 'static) -> Self {
        let requests = Arc::<Mutex<Vec<Request>>>::default();
        let kept = Arc::clone(&requests);
        let handler = move |request| {
            let response = answer(&request);
            kept.lock().unwrap().push(request);
            response
        };
        Self::listening(Arc::new(handler), files.map(server_config), requests)
    }

    /// A server for many requests, which keeps none.
    pub fn forgetful(handler: impl Fn(Request) -> Response + Send + Sync + 'static) -> Self {
        Self::listening(Arc::new(handler), None, Arc::default())
    }

    fn listening(handler: Arc<Handler>, tls: Option<Arc<ServerConfig>>, requests: Arc<Mutex<Vec<Request>>>) -> Self {
        let mut web = Self { ports: Ports::reserve(), handler, tls, requests, running: None };
        web.start_again();
        web
    }

    /// `127.0.0.1:PORT`
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.ports.at(0))
    }

    pub fn url(&self, path: &str) -> String {
        format!("http{}://{}{path}", if self.tls.is_some() { "s" } else { "" }, self.address())
    }

    pub fn start_again(&mut self) {
        let listener = TcpListener::bind(self.address()).unwrap();
        let stopped = Arc::new(AtomicBool::new(false));
        let (handler, tls, is_stopped) = (Arc::clone(&self.handler), self.tls.clone(), Arc::clone(&stopped));
        let accept = move || {
            let mut open = Vec::new();
            for stream in listener.incoming().flatten().take_while(|_| !is_stopped.load(Ordering::SeqCst)) {
                stream.set_nodelay(true).unwrap();
                let (handler, tls, handle) = (Arc::clone(&handler), tls.clone(), stream.try_clone().unwrap());
                let thread = spawn(move || match tls {
                    Some(tls) => serve(StreamOwned::new(ServerConnection::new(tls).unwrap(), stream), &*handler),
                    None => serve(stream, &*handler),
                });
                open.push((handle, thread));
                open.retain(|(_, thread)| !thread.is_finished());
            }
            open.iter().for_each(|(stream, _)| drop(stream.shutdown(Shutdown::Both)));
        };
        self.running = Some((stopped, spawn(accept)));
    }

    /// Closes the port and all connections, also in the middle of a request.
    pub fn stop(&mut self) {
        if let Some((stopped, thread)) = self.running.take() {
            stopped.store(true, Ordering::SeqCst);
            drop(TcpStream::connect(self.address()));
            drop(thread.join());
        }
    }

    /// All requests that were answered, oldest first.
    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }

    /// Waits for at least so many requests, and returns all.
    pub fn wait(&self, count: usize) -> Vec<Request> {
        let began = Instant::now();
        while self.requests.lock().unwrap().len() < count {
            assert!(began.elapsed() < TIMEOUT, "waited for {count} requests, and got {}", self.requests().len());
            sleep(Duration::from_millis(10));
        }
        self.requests()
    }
}

impl Drop for Web {
    fn drop(&mut self) {
        self.stop();
    }
}

fn server_config(files: &TlsFiles) -> Arc<ServerConfig> {
    let certificate = CertificateDer::from_pem_file(&files.server_certificate).unwrap();
    let key = PrivateKeyDer::from_pem_file(&files.server_key).unwrap();
    let builder = ServerConfig::builder_with_provider(causeway_host::crypto_provider());
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    Arc::new(builder.with_single_cert(vec![certificate], key).unwrap())
}

fn serve(stream: impl Read + Write, handler: &Handler) -> io::Result<()> {
    let (mut stream, mut line) = (BufReader::new(stream), String::new());
    while stream.read_line(&mut line)? > 0 {
        let mut words = line.split(' ').map(str::to_owned);
        let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let mut headers = BTreeMap::new();
        loop {
            line.clear();
            if stream.read_line(&mut line)? == 0 {
                return Ok(());
            }
            let Some((name, value)) = line.split_once(':') else { break };
            headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
        }
        line.clear();
        let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut body)?;
        let Response { status, headers, body } = handler(Request { method, path, headers, body, at: Instant::now() });
        let answer = format!("HTTP/1.1 {status} Status\r\n{headers}content-length: {}\r\n\r\n{body}", body.len());
        stream.get_mut().write_all(answer.as_bytes())?;
        stream.get_mut().flush()?;
    }
    Ok(())
}

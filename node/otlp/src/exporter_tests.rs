//! The exporter with collectors that accept, refuse, or do not respond.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::thread::spawn;

use zeroize::Zeroizing;

use super::*;
use crate::protocol::{ScopeSpans, WireSpan};
use crate::{Identifiers, Kind, SpanContext, Value};

/// A received request: path, credential and body.
type Request = (String, String, Vec<u8>);

/// Responds with these statuses in order, and with the last one from then on. A body follows after `|`.
fn collector(statuses: &'static [&'static str]) -> (String, Receiver<Request>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}/otlp/", listener.local_addr().unwrap());
    let (requests, received) = channel();
    spawn(move || {
        let mut statuses = statuses.iter().copied();
        let mut status = "";
        for stream in listener.incoming() {
            let Some(request) = read(stream.as_ref().unwrap()) else { continue };
            status = statuses.next().unwrap_or(status);
            let (head, body) = status.split_once('|').unwrap_or((status, ""));
            let length = body.len();
            let answer = format!("HTTP/1.1 {head}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}");
            stream.unwrap().write_all(answer.as_bytes()).unwrap();
            if requests.send(request).is_err() {
                return;
            }
        }
    });
    (endpoint, received)
}

fn read(stream: &TcpStream) -> Option<Request> {
    let mut reader = BufReader::new(stream);
    let mut head = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok().filter(|read| *read > 0)?;
        if line == "\r\n" {
            break;
        }
        head.push(line.trim_end().to_owned());
    }
    let value = |name: &str| {
        let is_it = |line: &&String| line.to_lowercase().starts_with(name);
        head.iter().find(is_it).and_then(|line| line.split_once(": ")).map(|(_, value)| value.to_owned())
    };
    let mut body = vec![0; value("content-length")?.parse().unwrap()];
    reader.read_exact(&mut body).unwrap();
    Some((head[0].clone(), value("x-key").unwrap_or_default(), body))
}

fn start(endpoint: &str, metering: Option<Metering>) -> (Exporter, Arc<Figures>) {
    let figures = Arc::new(Figures::default());
    let access = || {
        let header = Some(("X-Key".to_owned(), Zeroizing::new("hunter2".to_owned())));
        Ok(Access { authorities: Vec::new(), header })
    };
    let settings = Settings {
        endpoint: endpoint.to_owned(),
        resource: vec![("service.name", Value::from("causeway"))],
        access: Box::new(access),
        metering,
    };
    (Exporter::start(settings, Arc::clone(&figures)).unwrap(), figures)
}

fn spans(count: usize) -> Vec<Span> {
    let mut drawn = Identifiers::new(1);
    let now = SystemTime::now();
    let mut span = || Span {
        context: SpanContext::first(drawn.trace(), drawn.span()),
        parent: None,
        name: "send orders".into(),
        kind: Kind::Producer,
        began: now,
        ended: now,
        shared: Arc::new([("messaging.system", Value::from("rocketmq"))]),
        own: vec![("offset", Value::Number(7))],
        error: Some("not_stored"),
    };
    (0..count).map(|_| span()).collect()
}

fn read_spans(body: &[u8]) -> Vec<WireSpan> {
    let scope = TraceRequest::decode(body).unwrap().resources.remove(0).scopes.remove(0);
    ScopeSpans::decode(scope.as_slice()).unwrap().spans
}

fn sample(figures: &Figures) -> [u64; 3] {
    [&figures.exported_spans, &figures.dropped_spans, &figures.failures].map(|count| count.load(Ordering::Relaxed))
}

const TEST_TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn spans_arrive_with_all_that_they_say_also_after_a_failure() {
    let (endpoint, received) = collector(&["503 Busy", "200 OK"]);
    let (exporter, figures) = start(&endpoint, None);
    exporter.export(spans(BATCH));
    let [first, second] = [(); 2].map(|()| received.recv_timeout(TEST_TIMEOUT).unwrap());
    assert_eq!(first, second, "it is sent again as it was");
    let (path, key, body) = second;
    assert_eq!((path.as_str(), key.as_str()), ("POST /otlp/v1/traces HTTP/1.1", "hunter2"));
    let spans = read_spans(&body);
    assert_eq!((spans.len(), spans[0].name.as_str(), spans[0].kind), (BATCH, "send orders", 4));
    let keys: Vec<&str> = spans[0].attributes.iter().map(|attribute| attribute.key.as_str()).collect();
    assert_eq!(keys, ["messaging.system", "offset", "error.type"]);
    exporter.end(TEST_TIMEOUT);
    assert_eq!(sample(&figures), [u64::try_from(BATCH).unwrap(), 0, 1]);
}

#[test]
fn a_span_has_nothing_of_the_one_before_it() {
    let mut all = spans(4);
    all[0].parent = Some([7; 8]);
    all[0].own = vec![("id", Value::from("a long text")), ("offset", Value::Number(1)), ("more", Value::Number(2))];
    (all[1].error, all[1].name, all[1].kind) = (None, "relay".into(), Kind::Internal);
    all[2].own = vec![("id", Value::from("short"))];
    all[3].own.clear();
    let sent = |spans: &[Span]| ScopeSpans::decode(encode_spans(scope(), spans).as_slice()).unwrap().spans;
    let alone: Vec<_> = all.chunks(1).flat_map(sent).collect();
    assert_eq!((sent(&all), alone.len()), (alone, 4));
}

#[test]
fn spans_behind_a_full_batch_arrive_too() {
    let (endpoint, received) = collector(&["200 OK"]);
    let (exporter, _) = start(&endpoint, None);
    let next = || read_spans(&received.recv_timeout(TEST_TIMEOUT).unwrap().2).len();
    exporter.export(spans(2 * BATCH + 5));
    assert_eq!([next(), next(), next()], [BATCH, BATCH, 5], "after the delay");
    exporter.export(spans(BATCH + 3));
    exporter.end(TEST_TIMEOUT);
    assert_eq!([next(), next()], [BATCH, 3], "at the end");
}

#[test]
fn what_is_refused_for_good_is_counted_and_not_sent_again() {
    for statuses in [
        &["400 Bad Request", "200 OK"],
        &["401 Unauthorized", "200 OK"],
        &["403 Forbidden", "200 OK"],
        &["408 Request Timeout", "200 OK"],
        &["500 Internal Server Error", "200 OK"],
    ] {
        let (endpoint, received) = collector(statuses);
        let (exporter, figures) = start(&endpoint, None);
        exporter.export(spans(2));
        assert_eq!(read_spans(&received.recv_timeout(TEST_TIMEOUT).unwrap().2).len(), 2);
        exporter.export(spans(3));
        exporter.end(TEST_TIMEOUT);
        assert_eq!(read_spans(&received.recv_timeout(TEST_TIMEOUT).unwrap().2).len(), 3, "the end sends what waits");
        assert_eq!(sample(&figures), [3, 2, 1], "{statuses:?}");
    }
}

#[test]
fn a_retry_waits_as_long_as_the_collector_asks_for() {
    let (endpoint, received) = collector(&["429 Too Many Requests\r\nRetry-After: 3", "200 OK"]);
    let (exporter, figures) = start(&endpoint, None);
    exporter.export(spans(BATCH));
    received.recv_timeout(TEST_TIMEOUT).unwrap();
    let refused = Instant::now();
    received.recv_timeout(TEST_TIMEOUT).unwrap();
    assert!(refused.elapsed() > Duration::from_secs(2), "{:?}", refused.elapsed());
    exporter.end(TEST_TIMEOUT);
    assert_eq!(sample(&figures), [u64::try_from(BATCH).unwrap(), 0, 1]);
}

#[test]
fn waits_are_spread_and_never_shorter_than_the_collector_asks_for() {
    let delay = Duration::from_secs(8);
    let waits = |after: Option<Duration>| {
        let why = Failure::Retryable { why: String::new(), after };
        [0, u16::MAX].map(|random| wait(&why, delay, random).as_secs())
    };
    assert_eq!(waits(None), [4, 8]);
    assert_eq!(waits(Some(Duration::from_secs(30))), [30, 34]);
    assert!((0..100).map(|_| random()).collect::<std::collections::BTreeSet<_>>().len() > 1);
}

#[test]
fn rejected_values_of_metrics_are_counted() {
    // A partial success: 3 rejected data points, "too old".
    let (endpoint, received) = collector(&["200 OK|\x0a\x0b\x08\x03\x12\x07too old", "200 OK"]);
    let read = |metrics: &mut Metrics| {
        metrics.counter(&crate::About { name: "copied", description: "", unit: "" }, &[], 1.0);
    };
    let metering = Metering { interval: Duration::from_millis(10), read: Box::new(read) };
    let (_exporter, figures) = start(&endpoint, Some(metering));
    for _ in 0..2 {
        received.recv_timeout(TEST_TIMEOUT).unwrap();
    }
    assert_eq!(figures.rejected_points.load(Ordering::Relaxed), 3);
    assert_eq!(sample(&figures), [0, 0, 0], "no request failed");
}

#[test]
fn a_silent_collector_holds_nobody_up_and_costs_bounded_memory() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (exporter, figures) = start(&format!("http://{}", listener.local_addr().unwrap()), None);
    let began = Instant::now();
    for _ in 0..3 {
        exporter.export(spans(CAPACITY));
    }
    assert!(began.elapsed() < REQUEST_TIMEOUT, "{:?}", began.elapsed());
    let [exported, dropped, _] = sample(&figures);
    // Its thread may have taken a batch in between.
    let all = u64::try_from(2 * CAPACITY).unwrap();
    assert!(exported == 0 && (all - u64::try_from(BATCH).unwrap()..=all).contains(&dropped), "{dropped}");
    let began = Instant::now();
    exporter.end(Duration::from_millis(100));
    assert!(began.elapsed() < REQUEST_TIMEOUT);
}

#[test]
fn metrics_are_read_off_again_and_again() {
    let (endpoint, received) = collector(&["200 OK"]);
    let read = |metrics: &mut Metrics| {
        metrics.counter(&crate::About { name: "copied", description: "", unit: "1" }, &[], 1.0);
    };
    let metering = Metering { interval: Duration::from_millis(10), read: Box::new(read) };
    let (exporter, _) = start(&endpoint, Some(metering));
    for _ in 0..2 {
        assert_eq!(received.recv_timeout(TEST_TIMEOUT).unwrap().0, "POST /otlp/v1/metrics HTTP/1.1");
    }
    exporter.end(TEST_TIMEOUT);
    assert!(exporter.shared.queue().has_stopped);
}

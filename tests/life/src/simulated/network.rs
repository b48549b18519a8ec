//! Connections in memory. A cut line holds its bytes back, and loses them if their sender gives up.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker};

use bytes::{Buf as _, BytesMut};
use causeway_host::simulation::{self, Incoming, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;

/// Nodes connect from this address, applications from 127.0.0.1.
pub(super) const NODE_HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

const BACKLOG: usize = 1_024;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Host {
    #[default]
    Applications,
    Node(usize),
    Instance(usize),
}

type Accepting = mpsc::Sender<(Box<dyn Stream>, SocketAddr)>;

#[derive(Default)]
pub(super) struct Network {
    /// The host whose code is running.
    pub(super) current: Cell<Host>,
    listeners: RefCell<BTreeMap<SocketAddr, (Host, Accepting)>>,
    lines: RefCell<Vec<Weak<Mutex<Line>>>>,
    cut: RefCell<BTreeSet<Host>>,
    cut_servers: RefCell<BTreeSet<SocketAddr>>,
    last_port: Cell<u16>,
    was_used: Arc<AtomicBool>,
}

#[derive(Debug)]
struct Line {
    /// Client and server.
    hosts: [Host; 2],
    /// Of the server.
    address: SocketAddr,
    /// What each of them has sent.
    sent: [Direction; 2],
    is_cut: bool,
}

#[derive(Debug, Default)]
struct Direction {
    bytes: BytesMut,
    has_ended: bool,
    reader: Option<Waker>,
}

impl Direction {
    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

impl Network {
    pub(super) fn listen_as(&self, host: Host, address: SocketAddr) -> Incoming {
        let (sender, incoming) = mpsc::channel(BACKLOG);
        self.listeners.borrow_mut().insert(address, (host, sender));
        incoming
    }

    /// Separates an instance from all nodes, or a node from the others.
    pub(super) fn set_cut(&self, host: Host, is_cut: bool) {
        self.cut.borrow_mut().retain(|other| *other != host);
        self.cut.borrow_mut().extend(is_cut.then_some(host));
        self.update_lines();
    }

    /// Separates one server from all nodes.
    pub(super) fn set_server_cut(&self, address: SocketAddr, is_cut: bool) {
        let mut cut = self.cut_servers.borrow_mut();
        let has_changed = if is_cut { cut.insert(address) } else { cut.remove(&address) };
        drop(cut);
        if has_changed {
            self.update_lines();
        }
    }

    fn update_lines(&self) {
        for line in self.lines.borrow().iter().filter_map(Weak::upgrade) {
            let mut line = line.lock().unwrap();
            line.is_cut = self.is_cut(line.hosts, line.address);
            line.sent.iter_mut().for_each(Direction::wake);
        }
    }

    fn is_cut(&self, hosts: [Host; 2], address: SocketAddr) -> bool {
        let cut = self.cut.borrow();
        match hosts {
            [Host::Node(_), Host::Node(_)] => hosts.iter().any(|host| cut.contains(host)),
            [Host::Node(_), instance] => cut.contains(&instance) || self.cut_servers.borrow().contains(&address),
            _ => false,
        }
    }

    /// True if anything was sent since the last call.
    pub(super) fn was_used(&self) -> bool {
        self.was_used.swap(false, Ordering::Relaxed)
    }
}

impl simulation::Network for Network {
    fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        let (listeners, client) = (self.listeners.borrow(), self.current.get());
        let listener = address.parse().ok().and_then(|address| listeners.get_key_value(&address));
        let (&address, (server, accepting)) = listener.ok_or(io::ErrorKind::ConnectionRefused)?;
        let hosts = [client, *server];
        let is_cut = self.is_cut(hosts, address);
        let line = Arc::new(Mutex::new(Line { hosts, address, sent: Default::default(), is_cut }));
        self.lines.borrow_mut().retain(|line| line.strong_count() > 0);
        self.lines.borrow_mut().push(Arc::downgrade(&line));
        self.last_port.update(|port| port % u16::MAX + 1);
        let from = (if client == Host::Applications { Ipv4Addr::LOCALHOST } else { NODE_HOST }, self.last_port.get());
        let end = |side| Box::new(End { line: Arc::clone(&line), side, was_used: Arc::clone(&self.was_used) });
        if accepting.try_send((end(1), from.into())).is_err() && !is_cut {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        Ok(end(0))
    }

    fn listen(&self, address: SocketAddr) -> Incoming {
        self.listen_as(self.current.get(), address)
    }
}

#[derive(Debug)]
struct End {
    line: Arc<Mutex<Line>>,
    side: usize,
    was_used: Arc<AtomicBool>,
}

impl End {
    fn close(&self) {
        let Line { sent, is_cut, .. } = &mut *self.line.lock().unwrap();
        if *is_cut {
            sent[self.side].bytes.clear();
        }
        sent[self.side].has_ended = true;
        sent[self.side].wake();
    }
}

impl Drop for End {
    fn drop(&mut self) {
        self.close();
    }
}

impl AsyncRead for End {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Line { sent, is_cut, .. } = &mut *self.line.lock().unwrap();
        let incoming = &mut sent[1 - self.side];
        if *is_cut || (incoming.bytes.is_empty() && !incoming.has_ended) {
            incoming.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let length = incoming.bytes.len().min(buffer.remaining());
        buffer.put_slice(&incoming.bytes[..length]);
        incoming.bytes.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for End {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let outgoing = &mut self.line.lock().unwrap().sent[self.side];
        outgoing.bytes.extend_from_slice(bytes);
        outgoing.wake();
        self.was_used.store(true, Ordering::Relaxed);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.close();
        Poll::Ready(Ok(()))
    }
}

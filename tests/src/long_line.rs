//! A long line between two processes on loopback. Every byte arrives after a fixed delay, and each direction of a
//! connection carries at most a window of unacknowledged bytes, as with TCP.
//!
//! A byte counts from its read until its acknowledgement would be back. So a connection carries a window in a round
//! trip, and a second connection carries another one. To connect takes a round trip. Several lines can share a
//! [`Wire`], whose bandwidth they use in the order of their reads. Slow start, loss and packet headers are not
//! imitated.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

/// Most bytes of one read. Small beside any window, large enough to cost little.
const CHUNK: usize = 64 << 10;

/// A running line. Dropping it cuts every connection.
#[derive(Debug)]
pub struct LongLine {
    address: SocketAddr,
    shared: Arc<Shared>,
    acceptor: Option<JoinHandle<()>>,
}

/// Delay and bandwidth between two places.
#[derive(Debug, Default)]
pub struct Wire {
    /// Delay in nanoseconds.
    one_way: AtomicU64,
    /// Of each direction; 0 for no limit.
    bytes_per_second: AtomicU64,
    /// Time at which each direction has sent what it was given.
    free_at: Mutex<[Option<Instant>; 2]>,
    is_cut: AtomicBool,
}

impl Wire {
    /// Sets the delay of each direction for bytes from now on. Open connections keep their order.
    pub fn set_one_way(&self, time: Duration) {
        self.one_way.store(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub fn set_bytes_per_second(&self, bytes: u64) {
        self.bytes_per_second.store(bytes, Ordering::Relaxed);
    }

    /// While it is cut, nothing arrives, and no side is told.
    pub fn set_cut(&self, is_cut: bool) {
        self.is_cut.store(is_cut, Ordering::Relaxed);
    }

    fn one_way(&self) -> Duration {
        Duration::from_nanos(self.one_way.load(Ordering::Relaxed))
    }

    /// Takes the bandwidth for some bytes, and returns the time of their arrival.
    fn arrival(&self, direction: usize, bytes: usize) -> Instant {
        let nanoseconds = (bytes as u64 * 1_000_000_000).checked_div(self.bytes_per_second.load(Ordering::Relaxed));
        let free_at = &mut locked(&self.free_at)[direction];
        let begins = free_at.map_or_else(Instant::now, |at| at.max(Instant::now()));
        *free_at.insert(begins + Duration::from_nanos(nanoseconds.unwrap_or(0))) + self.one_way()
    }
}

/// The place of a line's server.
pub struct End {
    pub wire: Arc<Wire>,
    /// End of the wire: 0 or 1.
    pub side: usize,
    /// True for a client at the other end. All others bypass the wire, and are not counted.
    pub is_far: Box<dyn Fn(&TcpStream) -> bool + Send + Sync>,
}

impl fmt::Debug for End {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("End").field("side", &self.side).finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct Shared {
    upstream: Mutex<Option<SocketAddr>>,
    end: End,
    window: usize,
    ended: AtomicBool,
    carried: AtomicU64,
    connections: Mutex<Vec<Weak<[TcpStream; 2]>>>,
}

impl Shared {
    fn wait_while_cut(&self) {
        while self.end.wire.is_cut.load(Ordering::Relaxed) && !self.ended.load(Ordering::Relaxed) {
            sleep(Duration::from_millis(50));
        }
    }
}

impl LongLine {
    /// Listens on `listen` (port 0 for any). `window` is in bytes, for each direction of a connection. There is no
    /// delay yet, and connections are closed until [`LongLine::lead_to`].
    pub fn start(listen: &str, window: usize) -> Self {
        Self::start_at(listen, window, End { wire: Arc::default(), side: 0, is_far: Box::new(|_| true) })
    }

    /// The same on a wire that others may share.
    pub fn start_at(listen: &str, window: usize, end: End) -> Self {
        let listener = TcpListener::bind(listen).unwrap_or_else(|error| panic!("cannot listen on {listen}: {error}"));
        let address = listener.local_addr().unwrap();
        let shared = Arc::new(Shared {
            upstream: Mutex::new(None),
            end,
            window: window.max(1),
            ended: AtomicBool::new(false),
            carried: AtomicU64::new(0),
            connections: Mutex::default(),
        });
        let acceptor = Some(spawn({
            let shared = Arc::clone(&shared);
            move || accept(&listener, &shared)
        }));
        Self { address, shared, acceptor }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the address for new connections.
    pub fn lead_to(&self, upstream: &str) {
        let address = upstream.parse().unwrap_or_else(|error| panic!("{upstream} is no address: {error}"));
        *locked(&self.shared.upstream) = Some(address);
    }

    /// See [`Wire::set_one_way`].
    pub fn set_one_way(&self, time: Duration) {
        self.shared.end.wire.set_one_way(time);
    }

    /// Bytes that were delivered so far, in both directions.
    pub fn carried(&self) -> u64 {
        self.shared.carried.load(Ordering::Relaxed)
    }
}

impl Drop for LongLine {
    fn drop(&mut self) {
        self.shared.ended.store(true, Ordering::Relaxed);
        for connection in locked(&self.shared.connections).iter().filter_map(Weak::upgrade) {
            cut(&connection);
        }
        // A connection ends the blocking accept.
        let _ = TcpStream::connect(self.address);
        if let Some(acceptor) = self.acceptor.take() {
            let _ = acceptor.join();
        }
    }
}

fn accept(listener: &TcpListener, shared: &Arc<Shared>) {
    for client in listener.incoming() {
        if shared.ended.load(Ordering::Relaxed) {
            return;
        }
        let Ok(client) = client else { continue };
        let Some(upstream) = *locked(&shared.upstream) else { continue };
        let shared = Arc::clone(shared);
        spawn(move || {
            let is_far = (shared.end.is_far)(&client);
            if is_far {
                shared.wait_while_cut();
                sleep(shared.end.wire.one_way() * 2);
            }
            if let Ok(server) = TcpStream::connect_timeout(&upstream, Duration::from_secs(5)) {
                // A broken connection ends both of its directions and no other.
                let _ = carry(client, server, &shared, is_far);
            }
        });
    }
}

fn carry(client: TcpStream, server: TcpStream, shared: &Arc<Shared>, is_far: bool) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let connection = Arc::new([client, server]);
    {
        let mut connections = locked(&shared.connections);
        connections.retain(|known| known.strong_count() > 0);
        connections.push(Arc::downgrade(&connection));
    }
    if shared.ended.load(Ordering::Relaxed) {
        cut(&connection);
    }
    for (from, to) in [(0, 1), (1, 0)] {
        if !is_far {
            let connection = Arc::clone(&connection);
            spawn(move || {
                let _ = io::copy(&mut &connection[from], &mut &connection[to]);
                cut(&connection);
            });
            continue;
        }
        let lane = Arc::new(Lane { direction: from ^ shared.end.side, ..Lane::default() });
        let (reading, at, line) = (Arc::clone(&connection), Arc::clone(&lane), Arc::clone(shared));
        spawn(move || {
            at.read(&reading[from], &line);
        });
        let (writing, line) = (Arc::clone(&connection), Arc::clone(shared));
        spawn(move || {
            if lane.write(&writing[to], &line).is_err() {
                cut(&writing);
            }
            lane.give_up();
        });
    }
    Ok(())
}

fn cut(connection: &[TcpStream; 2]) {
    for stream in connection {
        let _ = stream.shutdown(Shutdown::Both);
    }
}

/// One direction of a connection.
#[derive(Debug, Default)]
struct Lane {
    /// Direction of the wire.
    direction: usize,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Chunks with the times of their reads; an empty one is the end of the stream.
    under_way: VecDeque<(Instant, Vec<u8>)>,
    /// Times at which deliveries are acknowledged.
    acknowledged: VecDeque<(Instant, usize)>,
    /// Bytes in both.
    bytes: usize,
    /// Nothing is delivered any more.
    given_up: bool,
}

impl State {
    /// Number of bytes that may be read, and the time when there may be more without a delivery.
    fn room(&mut self, window: usize, now: Instant) -> (usize, Option<Instant>) {
        while let Some((_, bytes)) = self.acknowledged.pop_front_if(|(at, _)| *at <= now) {
            self.bytes -= bytes;
        }
        (window.saturating_sub(self.bytes), self.acknowledged.front().map(|(at, _)| *at))
    }
}

impl Lane {
    fn read(&self, mut from: &TcpStream, line: &Shared) {
        let mut buffer = vec![0; CHUNK];
        let mut last = Instant::now();
        while let Some(room) = self.wait_for_room(line.window) {
            let read = from.read(&mut buffer[..room.min(CHUNK)]).unwrap_or(0);
            // After the delay was shortened, bytes still arrive in order.
            last = last.max(line.end.wire.arrival(self.direction, read));
            let mut state = locked(&self.state);
            state.bytes += read;
            state.under_way.push_back((last, buffer[..read].to_vec()));
            drop(state);
            self.changed.notify_all();
            if read == 0 {
                return;
            }
        }
    }

    /// Waits until something may be read; none when nothing is delivered any more.
    fn wait_for_room(&self, window: usize) -> Option<usize> {
        let mut state = locked(&self.state);
        loop {
            let now = Instant::now();
            let (room, more_at) = state.room(window, now);
            if state.given_up {
                return None;
            }
            if room > 0 {
                return Some(room);
            }
            // Otherwise a delivery makes room.
            let wait = more_at.map_or(Duration::from_secs(1), |at| at - now);
            state = self.changed.wait_timeout(state, wait).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    fn write(&self, mut to: &TcpStream, line: &Shared) -> io::Result<()> {
        loop {
            let state = locked(&self.state);
            let nothing = |state: &mut State| state.under_way.is_empty();
            let mut state = self.changed.wait_while(state, nothing).unwrap_or_else(PoisonError::into_inner);
            let Some((due, chunk)) = state.under_way.pop_front() else { continue };
            drop(state);
            sleep(due.saturating_duration_since(Instant::now()));
            line.wait_while_cut();
            if chunk.is_empty() {
                // The sender closed its half; the other half may still be open.
                return to.shutdown(Shutdown::Write);
            }
            to.write_all(&chunk)?;
            line.carried.fetch_add(u64::try_from(chunk.len()).unwrap_or(u64::MAX), Ordering::Relaxed);
            locked(&self.state).acknowledged.push_back((Instant::now() + line.end.wire.one_way(), chunk.len()));
            self.changed.notify_all();
        }
    }

    fn give_up(&self) {
        locked(&self.state).given_up = true;
        self.changed.notify_all();
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

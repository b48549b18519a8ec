//! The line between the node and a server: a TCP relay that can be cut.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;

pub(crate) struct Line {
    /// The node connects here.
    pub(crate) entry: SocketAddr,
    pub(crate) server: SocketAddr,
    /// Empty while the line is cut.
    relay: JoinSet<()>,
    /// Keeps the port while the line is cut. It does not listen, so connections are refused.
    reserved: Option<TcpSocket>,
}

impl Line {
    pub(crate) fn open(server: SocketAddr) -> io::Result<Self> {
        let socket = bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let mut line = Self { entry: socket.local_addr()?, server, relay: JoinSet::new(), reserved: Some(socket) };
        line.restore()?;
        Ok(line)
    }

    /// Closes all connections, and refuses new ones.
    pub(crate) async fn cut(&mut self) -> io::Result<()> {
        self.relay.shutdown().await;
        self.reserved = Some(bind(self.entry)?);
        Ok(())
    }

    /// Accepts connections again, if the line is cut.
    pub(crate) fn restore(&mut self) -> io::Result<()> {
        if let Some(socket) = self.reserved.take() {
            self.relay.spawn(relay(socket.listen(128)?, self.server));
        }
        Ok(())
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Relays each connection to the server. The connections end with this task.
pub(crate) async fn relay(listener: TcpListener, server: SocketAddr) {
    let mut connections = JoinSet::new();
    while let Ok((mut incoming, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        connections.spawn(async move {
            let mut outgoing = TcpStream::connect(server).await?;
            incoming.set_nodelay(true)?;
            outgoing.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut incoming, &mut outgoing).await
        });
    }
}

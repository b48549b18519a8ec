//! The line between the nodes and an instance: an HTTP proxy on loopback that can fall silent.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

pub(super) struct Line {
    pub(super) address: SocketAddr,
    pub(super) is_cut: watch::Sender<bool>,
}

impl Line {
    pub(super) async fn start() -> Self {
        let (listener, (is_cut, watched)) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), watch::channel(false));
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(serve(BufReader::new(client), watched.clone()));
            }
        });
        Self { address, is_cut }
    }
}

/// A connection that meets a cut stays silent, and ends with the repair.
async fn serve(mut client: BufReader<TcpStream>, mut is_cut: watch::Receiver<bool>) {
    tokio::select! {
        biased;
        _ = is_cut.wait_for(|is_cut| *is_cut) => {}
        _ = forward(&mut client) => return,
    }
    let _repaired = is_cut.wait_for(|is_cut| !is_cut).await.is_ok();
}

async fn forward(client: &mut BufReader<TcpStream>) -> io::Result<()> {
    let mut head = String::new();
    while client.read_line(&mut head).await? > "\r\n".len() {}
    let target = head.split(' ').nth(1).and_then(|target| target.parse::<SocketAddr>().ok());
    let target = target.filter(|target| target.ip().is_loopback()).ok_or(io::ErrorKind::InvalidInput)?;
    let Ok(mut server) = TcpStream::connect(target).await else {
        return client.write_all(b"HTTP/1.1 502 Bad Gateway\r\n\r\n").await;
    };
    server.set_nodelay(true).and(client.get_ref().set_nodelay(true))?;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    copy_bidirectional(client, &mut server).await.map(drop)
}

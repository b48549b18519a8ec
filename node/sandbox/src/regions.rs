//! Both regions: their servers, the node's lines to them, and their outages.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use causeway_rocketmq::{Client, ClientSettings, Queue, TopicSettings};
use causeway_sandbox_region::Region;
use serde_json::json;
use tokio::time::Instant;

use crate::line::Line;
use crate::place::{GROUP, ORDERS, Place};
use crate::registration::set_pull_mode;

/// Timeout for a new topic to appear at its name server.
const TOPIC_TIMEOUT: Duration = Duration::from_secs(30);

/// Group of the sandbox's own reads. Brokers keep no offsets for it.
pub(crate) const READER_GROUP: &str = "CID_RMQ_SYS_SANDBOX";

pub(crate) struct Regions {
    qingdao: Connected,
    hohhot: Connected,
}

/// A region and the node's lines to it. Applications and the ledger connect directly.
pub(crate) struct Connected {
    pub(crate) servers: Region,
    lines: Vec<Line>,
}

impl Regions {
    pub(crate) async fn start(folder: &Path) -> Result<Self, String> {
        let qingdao = Connected::start(Place::Qingdao, folder).await?;
        match Connected::start(Place::Hohhot, folder).await {
            Ok(hohhot) => Ok(Self { qingdao, hohhot }),
            Err(error) => {
                qingdao.servers.stop().await;
                Err(error)
            }
        }
    }

    /// Has to be called after errors too: the tasks of a broker that is only dropped panic.
    pub(crate) async fn stop(self) {
        tokio::join!(self.qingdao.servers.stop(), self.hohhot.servers.stop());
    }

    pub(crate) fn get(&self, place: Place) -> &Connected {
        match place {
            Place::Qingdao => &self.qingdao,
            Place::Hohhot => &self.hohhot,
        }
    }

    pub(crate) fn get_mut(&mut self, place: Place) -> &mut Connected {
        match place {
            Place::Qingdao => &mut self.qingdao,
            Place::Hohhot => &mut self.hohhot,
        }
    }

    /// Opens the lines, and creates topic and group at the first primary. The link creates them at the standby.
    pub(crate) async fn prepare(&mut self, queues: u32) -> Result<(), String> {
        for place in Place::BOTH {
            let Connected { servers, lines } = self.get_mut(place);
            for server in [servers.name_server, servers.broker] {
                lines.push(Line::open(server).map_err(|error| format!("the line to {place} cannot listen: {error}"))?);
            }
            let set = set_pull_mode(servers.broker).await;
            set.map_err(|error| format!("the broker of {place} cannot be prepared: {error}"))?;
        }
        let client = self.qingdao.client(READER_GROUP)?;
        let created = client.create_topic(ORDERS, &TopicSettings::with_queues(queues)).await;
        created.map_err(|error| format!("the topic cannot be created: {error}"))?;
        if let Some(queue) = appear(&client, queues).await?.first() {
            let created = client.create_group(&queue.broker, json!({ "groupName": GROUP })).await;
            created.map_err(|error| format!("the consumer group cannot be created: {error}"))?;
        }
        Ok(())
    }
}

impl Connected {
    async fn start(place: Place, folder: &Path) -> Result<Self, String> {
        let servers = Region::start(place.name(), &folder.join(place.name())).await;
        Ok(Self { servers: servers.map_err(|error| error.to_string())?, lines: Vec::new() })
    }

    /// A client that pulls as this group.
    pub(crate) fn client(&self, group: &str) -> Result<Client, String> {
        let mut settings = ClientSettings::new(vec![self.servers.name_server.to_string()]);
        group.clone_into(&mut settings.consumer_group);
        Client::new(settings).map_err(|error| error.to_string())
    }

    /// The address of each server, with the entry of its line.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (SocketAddr, SocketAddr)> {
        self.lines.iter().map(|line| (line.server, line.entry))
    }

    pub(crate) async fn cut_lines(&mut self) -> Result<(), String> {
        for line in &mut self.lines {
            line.cut().await.map_err(|error| format!("a line lost its port: {error}"))?;
        }
        Ok(())
    }

    /// Starts the broker on its files and restores the lines, where they are down.
    pub(crate) async fn bring_back(&mut self) -> Result<(), String> {
        self.servers.start_broker().await.map_err(|error| error.to_string())?;
        self.lines.iter_mut().try_for_each(Line::restore).map_err(|error| format!("a line cannot listen: {error}"))
    }
}

/// Waits until the name server knows all queues of the topic.
pub(crate) async fn appear(client: &Client, count: u32) -> Result<Vec<Queue>, String> {
    let deadline = Instant::now() + TOPIC_TIMEOUT;
    loop {
        let route = client.refresh_route(ORDERS).await;
        if let Ok(route) = &route {
            let queues = route.readable_queues();
            if u32::try_from(queues.len()).is_ok_and(|found| found >= count) {
                return Ok(queues);
            }
        }
        if Instant::now() > deadline {
            return Err(format!("topic {ORDERS} did not appear: {route:?}"));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use causeway_sandbox_region::temporary_folder;
    use tokio::net::TcpSocket;

    use super::*;
    use crate::line::relay;

    /// A broker checks its name server, listens, and then registers. On one thread, the test can act in between.
    #[tokio::test]
    async fn a_new_topic_has_a_route_although_the_first_check_of_the_name_server_failed() {
        let folder = temporary_folder().unwrap();
        let connected = Connected::start(Place::Qingdao, folder.path()).await.unwrap();
        let client = connected.client(READER_GROUP).unwrap();
        let mut region = connected.servers;
        let (name_server, broker) = (region.name_server, region.broker);
        region.stop_broker().await;
        let refusing = TcpSocket::new_v4().unwrap();
        refusing.bind(([127, 0, 0, 1], 0).into()).unwrap();
        region.name_server = refusing.local_addr().unwrap();
        let accept_later = async {
            // Polled whenever the start of the broker is.
            let listens = || std::net::TcpStream::connect(broker).map_or(Poll::Pending, Poll::Ready);
            std::future::poll_fn(|_| listens()).await;
            Ok(tokio::spawn(relay(refusing.listen(16).unwrap(), name_server)))
        };
        tokio::try_join!(biased; region.start_broker(), accept_later).unwrap();

        client.create_topic(ORDERS, &TopicSettings::with_queues(2)).await.unwrap();
        let route = client.refresh_route(ORDERS).await;
        region.stop().await;
        assert_eq!(route.unwrap().writable_queues().len(), 2);
    }
}

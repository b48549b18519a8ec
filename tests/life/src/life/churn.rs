//! Topics, groups and clients that come and go. Nodes have to forget them.

use causeway_rocketmq::wire::code::request;
use serde_json::json;

use super::Life;
use super::setup::BROKER_TIMEOUT;
use crate::act::{NODES, TOPICS};
use crate::api::{Api, items, text};
use crate::growth::{Column, Growth, MIB};
use crate::history::Setup;
use crate::outcome::{Checked, Checker};
use crate::wire::{Queue, Wire, carrying, frame, now_ms};
use crate::world::World;

/// Time in which nodes forget deleted groups.
const FORGETTING_SECONDS: u64 = 130;

/// Returns true if nothing grows. Each round has so many topics, each with a group and a client.
pub(crate) async fn run(world: Box<dyn World>, setup: Setup, rounds: usize, topics: usize) -> bool {
    let mut life = Life::start(world, setup).await;
    let columns = [
        Column("disk, MiB", 32),
        Column("memory, MiB", 16),
        Column("open files", 16),
        Column("series", 0),
        Column("groups", 0),
    ];
    let mut growth = Growth::new("topics", columns);
    let lived = async {
        life.populate().await?;
        for round in 0..rounds {
            life.churn(&Vec::from_iter((0..topics).map(|number| &*format!("job-{round}-{number}").leak()))).await?;
            growth.add((round + 1) * topics, life.figures().await);
        }
        life.finish().await
    };
    lived.await.inspect_err(|violation| println!("{violation}")).is_ok() && growth.is_bounded()
}

impl Life {
    /// Each group also reads a topic that stays.
    async fn churn(&mut self, names: &[&'static str]) -> Checked {
        let (address, mut clients) = (self.world.broker_address(0, 0), Vec::new());
        for (name, node) in names.iter().zip((0..NODES.len()).cycle()) {
            self.put_topic(&address, name, [1, 1, 6]).await;
            let mut client = Wire::new(false, BROKER_TIMEOUT);
            client
                .ask(&self.world.node_addresses(node).routes, frame!(request::GET_ROUTEINFO_BY_TOPIC, topic = name))
                .await;
            let send = frame!(
                request::SEND_MESSAGE_V2,
                a = name,
                b = name,
                c = "TBW102",
                d = 1,
                e = 0,
                f = 0,
                g = now_ms(),
                h = 0
            );
            client.expect(&address, carrying(send, name)).await;
            let group = carrying(
                frame!(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP),
                json!({ "groupName": format!("{name}-group") }),
            );
            client.expect(&address, group).await;
            for topic in [name, TOPICS[0]] {
                client.commit(&Queue { address: address.clone(), topic, id: 0 }, &format!("{name}-group"), 1).await;
            }
            clients.push(client);
        }
        self.pass(10).await?;
        self.become_ready().await?;
        drop(clients);
        for (at, name) in (0..2).flat_map(|at| names.iter().map(move |name| (at, name))) {
            self.remove_group(&format!("{name}-group"), at).await;
            self.remove_topic(name, at).await;
        }
        self.pass(FORGETTING_SECONDS).await?;
        match items(&self.api.get("streams").await["items"]).len() - self.topics.len() {
            0 => Ok(()),
            left => Checker::Advice.fails(format!("{left} streams of deleted topics are left")),
        }
    }

    /// Sums over all nodes. Simulated ones share their process.
    async fn figures(&self) -> [u64; 5] {
        let (mut pages, state) = (String::new(), self.api.get("cluster/backup").await);
        for node in 0..NODES.len() {
            pages += text(
                &Api { address: self.world.node_addresses(node).api, token: self.api.token.clone() }
                    .get("/metrics")
                    .await,
            );
        }
        let series = || pages.lines().filter(|line| line.starts_with("causeway_"));
        let sum = |name| {
            series()
                .filter(|line| line.starts_with(name))
                .map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
                .sum()
        };
        let [disk, memory, files]: [u64; 3] =
            ["causeway_data_directory", "causeway_process_resident", "causeway_process_open"].map(sum);
        // The audit trail names groups in sentences, and has its own limit.
        let groups = text(&state).split("-group").skip(1).filter(|rest| !rest.starts_with(' ')).count();
        assert!(disk > 0 && text(&state).contains("billing"), "the metrics or the backup cannot be read");
        [disk / MIB, memory / MIB, files, series().count() as u64, groups as u64]
    }
}

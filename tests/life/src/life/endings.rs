//! Moves that meet outages. They have to end while the outages last, and to say what they have left undone.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Life;
use super::links::Link;
use crate::act::{Act, BROKERS, INSTANCES};
use crate::api::text;
use crate::outcome::{Checked, Checker};
use crate::world::Server;

/// Longer than the producer keeps a route.
const ROUTE_SECONDS: u64 = 6;
const DEADLINE_SECONDS: u64 = 20;

/// Time in which a move ends. After the deadline, an attempt at silent servers can take a minute in each direction.
const ENDING: Duration = Duration::from_secs(DEADLINE_SECONDS + 140);

/// Time after which the operator aborts a failover that has not opened its primary.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(super) struct Move {
    /// As it was before.
    pub(super) link: Link,
    pub(super) is_switchover: bool,
    pub(super) was_settled: bool,
}

/// True for acts that change no topic, store or link, and so leave the result of a move to Causeway.
pub(super) fn keeps_move(act: Act) -> bool {
    use Act::*;
    matches!(act, Send | SendDelayed | PutEvents | Traffic | Quiet | Consume | StartGroup | StopGroup | MoveGroup)
        || matches!(act, RestartBroker | KillBroker | CutBroker | FillDisk | LoseInstance | CutLine | ChangePassword)
        || matches!(act, CutNameServer | KillNameServer | EmptyNameServer | StaleNameServer)
        || matches!(act, KillNode | RestartNode | FreezeNode | IsolateNode | ReplaceNode)
        || matches!(act, Repair | Abort | AwaitEnd | BackUp)
}

impl Life {
    /// Also returns if the switchover passes the step unseen, or ends before it.
    pub(super) async fn switch_until(&mut self, wanted: &str) -> Checked<bool> {
        let (link, was_settled) = (self.links.movable(0), self.is_settled());
        if self.begin_switchover(0, &ROUTE_SECONDS.to_string(), Some(DEADLINE_SECONDS)).await.is_err() {
            return Ok(false);
        }
        let (began, path) = (Instant::now(), format!("links/{}", link.name));
        self.last_move = Some(Move { link, is_switchover: true, was_settled });
        while began.elapsed().as_secs() < DEADLINE_SECONDS {
            match text(&self.api.get(&path).await["operation"]["step"]) {
                step if step == wanted || step.is_empty() => {
                    tracing::info!("  at step {step:?}");
                    break;
                }
                "draining" if began.elapsed().as_secs() + 1 < ROUTE_SECONDS => self.pass(1).await?,
                _ => sleep(Duration::from_millis(10)).await,
            }
        }
        Ok(true)
    }

    /// A switchover has to end by itself, and so has a failover without outages. Otherwise the operator aborts it.
    pub(super) async fn await_end(&mut self) -> Checked<bool> {
        let Some(last) = self.last_move.clone() else { return Ok(false) };
        let (began, mut aborted_at) = (Instant::now(), String::new());
        loop {
            self.read_links().await;
            let link = self.links.named(&last.link.name).unwrap();
            let (operation, step) = (&link.view["operation"], text(&link.view["operation"]["step"]));
            let is_opening = !link.view["unopened"].is_null() && !self.has_outage();
            if !link.is_moving() && !is_opening {
                tracing::info!("  ends at {}: {}", INSTANCES[link.primary], link.view["unfinished"]);
                break;
            }
            if began.elapsed() > ENDING {
                return Checker::Pause.fails(format!("the move does not end: {operation} {}", link.view["unopened"]));
            }
            let is_stuck = !operation["waits_for"].is_null() && (step == "closing" || began.elapsed() > PATIENCE);
            if operation["kind"] == "failover" && is_stuck && self.has_outage() && aborted_at != step {
                self.may_miss_topics = true;
                if self.api.post(&format!("links/{}:abort", link.name)).await.is_ok() {
                    step.clone_into(&mut aborted_at);
                }
            }
            self.pass(2).await?;
        }
        self.eventually(async |life| {
            life.read_links().await;
            let link = life.links.named(&last.link.name).unwrap();
            life.check_switchover(&last, &link)?;
            life.check_opened(&link).await
        })
        .await?;
        Ok(true)
    }

    /// A switchover says so if it turns back. Otherwise its new primary is usable, and has all messages.
    fn check_switchover(&self, last: &Move, link: &Link) -> Checked {
        let (from, to) = (last.link.primary, last.link.standby);
        if !last.is_switchover || link.is_undecided() && link.primary == to {
            return Ok(());
        }
        if link.primary == from {
            let is_silent = link.view["unfinished"].is_null();
            return if is_silent {
                Checker::Pause.fails(format!("{} turns back in silence", link.name))
            } else {
                Ok(())
            };
        }
        if link.view["unopened"]["usable"] == false {
            return Checker::Pause.fails(format!("the switchover ends at an unusable {}", INSTANCES[to]));
        }
        let (topics, [old, new]) = (self.topics_of(link), [from, to].map(|at| &self.ledger.instances[at]));
        let behind = self.ledger.ids(|id, sent| {
            topics.contains(&sent.topic) && sent.queue.is_some() && old.present.contains(&id) && !new.has_had(id)
        });
        let behind = &(&behind - &self.ledger.given_up) - &new.lost_before_link;
        if last.was_settled && !behind.is_empty() {
            return Checker::Missing.fails(format!("the switchover leaves {behind:?} at {}", INSTANCES[from]));
        }
        Ok(())
    }

    /// One failing server keeps no other broker of the primary closed, and the link shows that one is. Without
    /// outages, every name server leads to all of them.
    async fn check_opened(&mut self, link: &Link) -> Checked {
        let (at, is_shown) = (link.primary, !link.view["unopened"].is_null());
        let primary = &self.instances[at];
        let has_name_server =
            (0..self.setup.name_servers()).any(|index| !primary.faults.contains_key(&Server::NameServer(index)));
        let can_open = primary.is_reached() && primary.failing_servers() <= 1 && has_name_server;
        for broker in self.brokers_of(link, at) {
            let address = self.world.broker_address(at, broker);
            let is_due = can_open && !self.instances[at].faults.contains_key(&Server::Broker(broker));
            for topic in self.topics_of(link) {
                let Some([.., permission]) = self.shape(&address, topic).await else { continue };
                let routes = self.routes(at, topic).await;
                let is_listed = routes.iter().all(|queues| queues.iter().any(|queue| queue.address == address));
                let is_open = permission & 2 != 0 && (is_listed || self.has_outage());
                if !is_open && (is_due || !is_shown) && self.links.primary_of(topic) == at {
                    let place = format!("{} of {}", BROKERS[broker], INSTANCES[at]);
                    return Checker::Pause.fails(format!("{topic} stays closed at {place}: {}", link.view["unopened"]));
                }
            }
        }
        Ok(())
    }
}

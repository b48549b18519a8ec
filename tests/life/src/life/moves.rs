//! Switchovers, failovers and their consequences, for links and for a site.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::Life;
use super::endings::Move;
use super::links::{Link, Links, OWN_LINK};
use crate::act::{Act, BROKERS, INSTANCES};
use crate::api::{Answer, items, text};
use crate::ledger::Ids;
use crate::outcome::{Checked, Checker};

/// Limit for a release whose plans name no deadline.
const USUAL_DEADLINE_SECONDS: u64 = 150;

/// Time to open the primary again after the deadline.
const REOPENING_SECONDS: u64 = 20;

impl Life {
    /// Also notices failovers that the operator has not made: by the rule, by a site, or at a deadline.
    pub(super) async fn read_links(&mut self) {
        let Some(views) = self.api.get("links").await["items"].as_array().cloned() else { return };
        let before = std::mem::replace(&mut self.links, Links(views.iter().map(Link::new).collect()));
        for link in self.links.active() {
            if before.named(&link.name).is_some_and(|old| ![old.primary, old.standby].contains(&link.primary)) {
                self.consumers.values_mut().for_each(|consumer| consumer.is_new_here = true);
            }
            let has_moved =
                before.named(&link.name).is_some_and(|old| old.primary != link.primary || !old.is_undecided());
            if has_moved && link.is_undecided() {
                self.after_failover(link.standby, false).await;
            }
        }
    }

    async fn after_failover(&mut self, from: usize, are_skips_known: bool) {
        self.evacuate(from, are_skips_known).await;
        self.instances[from].has_lost_disks &= self.links.active().iter().any(|link| link.primary == from);
        self.unsettle();
    }

    fn accept(&mut self, loss: &Value) {
        for group in items(&loss["groups"]) {
            if let Some(account) = self.ledger.groups.get_mut(text(&group["name"])) {
                account.accepted += group["skipped_messages"].as_u64().unwrap() as usize;
            }
        }
    }

    /// Accepts the skipped messages that the plan counts, and uses no force. Returns the plan.
    pub(super) async fn begin_switchover(&mut self, link: usize, route_seconds: &str, deadline: Option<u64>) -> Answer {
        let Link { name, primary, standby, .. } = self.links.movable(link);
        if self.setup.hosted() == Some(primary) {
            // As the plan asks.
            self.producer.set_steady(false);
        }
        let mut path = format!("links/{name}:switchover?to={}", INSTANCES[standby]);
        path.extend(route_seconds.parse().map(|seconds: u32| format!("&route_seconds={seconds}")));
        path.extend(deadline.map(|seconds| format!("&deadline_seconds={seconds}")));
        let plan = self.api.post(&format!("{path}&dry_run=true")).await?;
        tracing::info!("  plan: {} {}", plan["loss"], kinds(&plan).join(" "));
        let skipped = plan["loss"]["skipped_messages"].as_u64().filter(|skipped| *skipped > 0);
        path.extend(skipped.map(|skipped| format!("&accept_skipped={skipped}")));
        self.api.post(&path).await?;
        self.accept(&plan["loss"]);
        if kinds(&plan).contains(&"skips_ahead") {
            items(&plan["loss"]["groups"]).iter().for_each(|group| self.accept_trial(text(&group["name"]), standby));
        }
        Ok(plan)
    }

    /// Waits for its end. Unless something has just failed, it has to keep what readiness and its plan say.
    pub(super) async fn switch_over(&mut self, index: usize, route_seconds: &str) -> Checked<bool> {
        let (mut link, is_settled) = (self.links.movable(index), self.is_settled());
        let mut pauses = BTreeMap::new();
        for topic in self.topics.clone() {
            pauses.extend((!self.route(topic).await.is_empty()).then_some((topic, None)));
        }
        let plan = match self.begin_switchover(index, route_seconds, None).await {
            Ok(plan) => plan,
            Err(_) if !is_settled || !self.findings().await.is_empty() => return Ok(false),
            Err(_) => {
                // Another move may have ended meanwhile.
                link = self.links.movable(index);
                let again = self.begin_switchover(index, route_seconds, None).await;
                again.or_else(|refusal| {
                    Checker::Ready.fails(format!("{} is ready, and refuses: {refusal}", link.name))
                })?
            }
        };
        let deadline = plan["deadline_seconds"].as_u64().unwrap_or(USUAL_DEADLINE_SECONDS) + REOPENING_SECONDS;
        let (longest, began) =
            (plan["followers"]["producer_pause_seconds"].as_u64().unwrap_or(deadline), Instant::now());
        loop {
            self.pass(1).await?;
            self.read_links().await;
            self.check_closing()?;
            let (now, mut is_paused) = (self.links.named(&link.name).unwrap(), false);
            for (topic, since) in pauses.iter_mut().filter(|_| is_settled) {
                // A site can move the topics of other links meanwhile.
                let is_of_others = self.links.of_topic(topic).all(|other| other.name != link.name)
                    && self.links.of_topic(topic).any(Link::is_moving);
                if is_of_others || !self.route(topic).await.is_empty() {
                    *since = None;
                } else if since.get_or_insert_with(Instant::now).elapsed().as_secs() > longest {
                    return Checker::Pause
                        .fails(format!("{topic} has no queue for over {longest} s: {}", now.view["operation"]));
                } else {
                    is_paused = true;
                }
            }
            if (now.is_moving() || is_paused) && began.elapsed().as_secs() <= deadline + 2 {
                continue;
            }
            if is_settled && (now.is_moving() || now.primary != link.standby) {
                return Checker::Ready
                    .fails(format!("the switchover fails: {} {}", now.view["operation"], now.view["unfinished"]));
            }
            return Ok(true);
        }
    }

    /// Uses force only against a primary that still answers.
    pub(super) async fn fail_over(&mut self, link: &Link) -> Checked<bool> {
        let path = format!("links/{}:failover?to={}&force=true", link.name, INSTANCES[link.standby]);
        let Ok(plan) = self.api.post(&format!("{path}&dry_run=true")).await else { return Ok(false) };
        let kinds = kinds(&plan);
        tracing::info!("  plan: {} {kinds:?}", plan["loss"]);
        self.check_not_taken_for_lost(link, &kinds)?;
        if kinds.contains(&"standby_unusable") || self.api.post(&path).await.is_err() {
            return Ok(false);
        }
        self.last_move = Some(Move { link: link.clone(), is_switchover: false, was_settled: false });
        self.accept(&plan["loss"]);
        for warning in items(&plan["findings"]).iter().filter(|finding| finding["kind"] == "groups_elsewhere") {
            let named = self.ledger.groups.iter_mut().filter(|(group, _)| text(&warning["message"]).contains(**group));
            named.for_each(|(_, account)| account.excused.extend(&self.ledger.instances[link.standby].destroyed));
        }
        self.may_miss_topics |= kinds.contains(&"topics_new");
        self.links = Links::default();
        self.read_links().await;
        let is_known = !plan["loss"]["skipped_messages"].is_null() && !kinds.contains(&"skips_unknown");
        self.after_failover(link.primary, is_known).await;
        Ok(true)
    }

    /// Copies or drops the messages that a failover left behind. Only those that were listed count as given up.
    pub(super) async fn decide(&mut self, drops: bool) -> Checked<bool> {
        let Some(link) = self.links.active().into_iter().find(Link::is_undecided) else { return Ok(false) };
        let listed = self.api.get(&format!("links/{}/divergence", link.name)).await;
        let path = format!("links/{}/divergence:{}", link.name, if drops { "drop" } else { "copy" });
        if listed.is_null() || self.api.post(&path).await.is_err() {
            return Ok(false);
        }
        self.observe().await?;
        for range in items(&listed["queues"]).iter().filter(|_| drops) {
            let broker = BROKERS.iter().position(|broker| range["queue"]["broker"] == *broker).unwrap();
            let offsets = range["from"].as_i64().unwrap()..range["to"].as_i64().unwrap();
            let stream = self.api.get(&format!("streams/{}", text(&range["stream"]))).await;
            let queues = self.ledger.instances[link.standby].brokers[broker].iter();
            let held =
                queues.filter(|((topic, id), _)| stream["source"]["topic"] == *topic && range["queue"]["queue"] == *id);
            let dropped = held.flat_map(|(_, held)| held).filter(|(offset, _)| offsets.contains(offset));
            self.ledger.give_up(&Ids::from_iter(dropped.map(|(_, id)| *id)));
        }
        Ok(true)
    }

    pub(super) async fn operate_site(&mut self, act: Act) -> bool {
        let mut site = self.api.get("sites").await["items"][0].clone();
        if site.is_null() && matches!(act, Act::SiteSwitchover | Act::SiteFailover) {
            let stages =
                Vec::from_iter(["dr", OWN_LINK].iter().filter_map(|name| Some([self.links.named(name)?.name])));
            site =
                self.api.call("POST", "sites", &json!({ "name": "east", "stages": stages })).await.unwrap_or_default();
        }
        let side = if site["links"][0]["primary"] == site["links"][0]["home"] { "away" } else { "home" };
        self.may_miss_topics |= act == Act::SiteAbort && site["operation"]["kind"] == "failover";
        let verb = match act {
            Act::SiteSwitchover => format!("switchover?to={side}&route_seconds=12"),
            Act::SiteFailover => format!("failover?to={side}"),
            Act::SiteAbort => "abort".to_owned(),
            Act::SiteRetry => "retry".to_owned(),
            _ => "skip?links=dr".to_owned(),
        };
        !site.is_null() && self.api.post(&format!("sites/east:{verb}")).await.is_ok()
    }
}

fn kinds(plan: &Value) -> Vec<&str> {
    items(&plan["findings"]).iter().map(|finding| text(&finding["kind"])).collect()
}

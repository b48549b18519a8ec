//! An operator who knows what has happened to the brokers, and types only the commands that findings name.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_rocketmq::wire::code::request;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::links::{Link, OWN_LINK, instance_named};
use super::{BrokerState, DELIVERIES, EVENTS, Life, hosted};
use crate::act::{BROKERS, GROUPS, TOPICS};
use crate::api::{items, text};
use crate::history::Feature;
use crate::outcome::{Checked, Checker};
use crate::wire::Queue;

/// Time in which the advice has to lead to "ready".
const RECOVERY_SECONDS: u64 = 120;

/// A finding has to last so long before the operator acts, and before the operator repeats that.
const REACTION: Duration = Duration::from_secs(5);
const REPETITION: Duration = Duration::from_secs(30);

/// Checks and kinds whose warnings describe the setup, and no fault.
const STANDING_SUBJECTS: [&str; 5] = ["rehearsal", "delayed", "routes", "other links", "clients"];
const STANDING_KINDS: [&str; 3] = ["passwords_unknown", "admins_refused", "standby_risks"];

/// The bus creates this topic with its first event.
pub(super) const TRACES: &str = "CAUSEWAY_BUS_shop_TRACE";

/// Settings that 4.9 lacks.
const ONLY_OF_5: [&str; 2] = ["timerWheelEnable", "message.type"];

#[derive(Debug)]
pub(super) struct Finding {
    link: String,
    pub(super) kind: String,
    /// Message and advice.
    text: String,
}

pub(super) struct Followed {
    pub(super) has_acted: bool,
    left: Vec<Finding>,
}

impl Life {
    /// Everything that readiness has against the links.
    pub(super) async fn findings(&mut self) -> Vec<Finding> {
        self.read_links().await;
        let mut findings = Vec::new();
        for link in self.links.active() {
            let answer = self.api.call("GET", &format!("links/{}/readiness", link.name), &Value::Null).await;
            let readiness = answer.unwrap_or_else(|error| json!({ "findings": [{ "message": error.to_string() }] }));
            // Releases before 0.3.0 have only checks.
            for found in items(readiness.get("findings").unwrap_or(&readiness["checks"])) {
                let [subject, verdict, message, advice] =
                    ["subject", "verdict", "message", "advice"].map(|name| text(&found[name]));
                let kind = found["kind"].as_str().unwrap_or(subject);
                let is_standing = STANDING_SUBJECTS.contains(&subject)
                    || STANDING_KINDS.contains(&kind)
                    || self.setup.hosted().is_some() && hosted::is_standing(kind, message)
                    || message.split("; ").all(|part| ONLY_OF_5.iter().any(|name| part.contains(name)));
                if verdict != "ready" && !(is_standing && ["warning", "at_risk"].contains(&verdict)) {
                    findings.push(Finding {
                        link: link.name.clone(),
                        kind: kind.to_owned(),
                        text: format!("{message}; {advice}"),
                    });
                }
            }
        }
        findings
    }

    pub(super) async fn become_ready(&mut self) -> Checked {
        let left = self.follow_advice(RECOVERY_SECONDS).await?.left;
        let lines = Vec::from_iter(left.iter().map(|Finding { link, kind, text }| format!("{kind} of {link}: {text}")));
        if left.is_empty() { Ok(()) } else { Checker::Advice.fails(lines.join(" | ")) }
    }

    /// Until nothing is left, or for so many seconds.
    pub(super) async fn follow_advice(&mut self, seconds: u64) -> Checked<Followed> {
        let (began, mut due, mut has_acted) = (Instant::now(), BTreeMap::new(), false);
        loop {
            let left = self.findings().await;
            if left.is_empty() || began.elapsed().as_secs() >= seconds {
                return Ok(Followed { has_acted, left });
            }
            due.retain(|(link, kind), _| left.iter().any(|found| found.link == *link && found.kind == *kind));
            for Finding { link, kind, text } in left {
                let due = due.entry((link.clone(), kind.clone())).or_insert(Instant::now() + REACTION);
                if Instant::now() >= *due {
                    tracing::info!("  FINDING {kind} of {link}: {text}");
                    // It names the command for one group at a time.
                    *due = Instant::now() + if kind == "skips_ahead" { REACTION } else { REPETITION };
                    self.observe().await?;
                    // What is left to do is read afresh.
                    if self.follow(&self.links.named(&link).unwrap(), text).await? {
                        has_acted = true;
                        break;
                    }
                }
            }
            self.pass(if began.elapsed() < REPETITION { 3 } else { 8 }).await?;
        }
    }

    /// Runs the first command of an advice that applies. A command that only shows something can name further ones.
    async fn follow(&mut self, link: &Link, advice: String) -> Checked<bool> {
        let (mut texts, mut tried) = (vec![advice], BTreeSet::new());
        while let Some(advice) = texts.pop() {
            for command in
                advice.split("causeway ").skip(1).filter_map(|rest| rest.split([';', '`', ')', ',', '"']).next())
            {
                let words = Vec::from_iter(command.split_whitespace().map(|word| word.trim_matches(['\'', '.', ':'])));
                if !tried.insert(command.to_owned()) {
                    continue;
                }
                if let Some(shown) = self.show(&words).await {
                    tracing::info!("  {command}: {shown}");
                    texts.insert(0, shown);
                } else if let Err(refusal) = self.run(link, &words).await? {
                    texts.insert(0, refusal.to_string());
                } else {
                    return Ok(true);
                }
            }
            if self.do_by_hand(link, &advice).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The sentences that a command prints; `None` if it does more than that.
    async fn show(&self, words: &[&str]) -> Option<String> {
        let (path, list) = match words {
            ["link", "show", name, ..] => (format!("links/{name}"), ""),
            ["link", "groups", name, ..] => (format!("links/{name}/groups"), "items"),
            ["link", "drift", name, ..] => (format!("links/{name}/drift"), "differences"),
            ["stream", "show", name, ..] => (format!("streams/{name}/partitions"), "items"),
            _ => return None,
        };
        let (answer, name) = (self.api.get(&path).await, words[2]);
        let mut sentences = BTreeSet::new();
        for row in items(&answer[list]).iter().chain([&answer]) {
            sentences.extend(
                ["why", "by_hand"]
                    .iter()
                    .filter_map(|field| Some(format!("{} {}", text(&row["name"]), row[field].as_str()?))),
            );
            sentences.extend((row["is_alignable"] == true).then(|| format!("causeway link sync-settings {name}")));
            sentences.extend(row["fault"].is_object().then(|| format!("causeway stream resolve {name}")));
        }
        Some(Vec::from_iter(sentences).join("; "))
    }

    /// The inner error is a refusal, or null if the command does not apply.
    async fn run(&mut self, link: &Link, words: &[&str]) -> Checked<Result<(), Value>> {
        let flags = |name: &str| Vec::from_iter(words.windows(2).filter(|pair| pair[0] == name).map(|pair| pair[1]));
        let is_done = match words {
            ["link", "resume", name, ..] => self.api.post(&format!("links/{name}:resume")).await.is_ok(),
            ["link", "refill", name, "--force"] => {
                self.ledger.groups.iter().all(|(group, account)| account.home == self.primary_for(group))
                    && !self.has_outage()
                    && self.api.post(&format!("links/{name}:refill?force=true")).await.is_ok()
            }
            ["link", "refill", name, ..] => return Ok(self.refill(name).await),
            ["link", "sync-settings", name] => {
                self.api.call("POST", &format!("links/{name}:align"), &json!({})).await.is_ok()
            }
            ["link", "sync-settings", name, "--with-users"] => {
                let path = format!("links/{name}:align?with_users=true&without_tls=true");
                self.api.call("POST", &path, &json!({})).await.is_ok()
            }
            ["link", "resync-group", name, group, ..] => self.follow_group(name, group).await,
            ["link", "abort", ..] => {
                let waits_for = text(&link.view["operation"]["waits_for"]);
                let mut brokers = BROKERS.iter().zip(self.instances[link.primary].brokers);
                let is_in_vain = ["giving", "opening"].contains(&text(&link.view["operation"]["step"]))
                    && brokers.any(|(name, state)| state == BrokerState::Retired && waits_for.contains(name));
                let is_deleted =
                    |topic: &&str| !self.topics.contains(topic) && waits_for.contains(&format!("{topic} has no route"));
                let causes = ["could not take over", "has lost", "check brokerPermission"];
                (is_in_vain || TOPICS.iter().any(is_deleted) || causes.iter().any(|cause| waits_for.contains(cause)))
                    && self.api.post(&format!("links/{}:abort", link.name)).await.is_ok()
            }
            ["link", "stranded", ..] => self.decide(false).await?,
            ["link", "failover", .., "--force"] => {
                self.instances[link.primary].has_lost_disks && self.fail_over(link).await?
            }
            ["link", "update", ..] => {
                match flags("--exclude").pop().filter(|topic| TOPICS.contains(topic) && !self.topics.contains(topic)) {
                    Some(deleted) => self.set_excluded(deleted, true).await,
                    None => false,
                }
            }
            ["link", "retire-queues", ..] => {
                return Ok(self.retire_queues(link, flags("--broker").pop().zip(flags("--from").pop())).await);
            }
            ["stream", "retire-queues", stream, ..] => self.retire(stream, &flags("--queue").join(",")).await,
            ["stream", "resolve", stream, ..] => self.resolve(link, stream).await,
            ["instance", "accept-broker", at, broker, ..] => {
                self.api.post(&format!("instances/{at}/brokers/{broker}:accept")).await.is_ok()
            }
            _ => false,
        };
        Ok(if is_done { Ok(()) } else { Err(Value::Null) })
    }

    /// Advice that is no command of Causeway.
    async fn do_by_hand(&mut self, link: &Link, advice: &str) -> Checked<bool> {
        let mut is_done = false;
        for group in GROUPS.into_iter().filter(|group| advice.contains(group)) {
            if advice.contains("consume them") {
                is_done |= self.consume(group, usize::MAX).await;
            }
            // The last step of a switchover.
            is_done |= self.move_group(group).await?;
        }
        if advice.contains("delete one of the links") && link.name == "ring" {
            return Ok(self.api.call("DELETE", "links/ring", &Value::Null).await.is_ok());
        }
        if advice.contains("create it there") {
            let named = TOPICS.into_iter().find(|topic| advice.contains(&format!("topic {topic} does not exist")));
            is_done |= self.provide_hosted_with(named).await;
        }
        if advice.contains("check brokerPermission") {
            is_done |= self.reopen_brokers(link.primary).await;
        }
        if advice.contains("and applications need 6") {
            is_done |= self.reopen_brokers(link.standby).await;
        }
        if advice.contains("no topic is copied") {
            is_done |= self.create_topic(TOPICS[usize::from(link.name != OWN_LINK)]).await;
        }
        if let Some((before, _)) = advice.split_once(": it was in use at ") {
            for address in self.addresses(link.standby) {
                self.put_topic(&address, before.rsplit(' ').next().unwrap(), [1, 1, 4]).await;
                is_done = true;
            }
        }
        if let Some((_, wanted)) = advice.split_once("give topic ")
            && let [topic, "of", at, "at", "least", queues, ..] = Vec::from_iter(wanted.split(' '))[..]
        {
            let (at, queues) = (instance_named(&at.into()), queues.parse().unwrap());
            is_done |= self
                .reshape(topic, at, |[read, write, permission]| [read.max(queues), write.max(queues), permission])
                .await;
        }
        for topic in TOPICS.into_iter().chain([EVENTS, TRACES, DELIVERIES]).filter(|topic| advice.contains(topic)) {
            if advice.contains("give them the write permission") {
                is_done |= self.reshape(topic, link.primary, |[read, write, _]| [read, write, 6]).await;
            } else if advice.contains("take the write permission") {
                is_done |= self.reshape(topic, link.standby, |[read, write, _]| [read, write, 4]).await;
            }
        }
        Ok(is_done)
    }

    /// The requests of `causeway link retire-queues`, for queues that have ended or for a broker that is gone for good.
    async fn retire_queues(&mut self, link: &Link, gone: Option<(&str, &str)>) -> Result<(), Value> {
        let is_retired = |(broker, at): (&str, &str)| {
            self.instances[instance_named(&at.into())].brokers[broker_named(broker)] == BrokerState::Retired
        };
        if !gone.is_none_or(is_retired) {
            return Err(Value::Null);
        }
        let (streams, mut has_queues, mut is_done) = (self.api.get("streams").await, gone.is_none(), false);
        for stream in items(&streams["items"]).iter().filter(|stream| stream["link"] == *link.name) {
            let name = text(&stream["name"]);
            let Some((broker, at)) = gone else {
                is_done |= self.retire(name, "").await;
                continue;
            };
            let partitions = self.api.get(&format!("streams/{name}/partitions")).await;
            let sources = items(&partitions["items"]).iter().map(|partition| &partition["source"]);
            let queues = Vec::from_iter(
                sources
                    .filter(|source| source["broker"] == broker)
                    .map(|source| format!("{broker}/{}", source["queue"])),
            );
            if stream["source"]["instance"] == at && !queues.is_empty() {
                has_queues = true;
                is_done |= self.retire(name, &queues.join(",")).await;
            }
        }
        // The command refills only for a broker of the standby.
        let is_at_standby = gone.is_some_and(|(_, at)| instance_named(&at.into()) == link.standby);
        match (has_queues, is_done) {
            (false, _) if is_at_standby => self.refill(&link.name).await,
            (true, true) => Ok(()),
            _ => Err(Value::Null),
        }
    }

    /// As the page of the error code says. A skipped event that has not expired still fails the check.
    pub(super) async fn skip_expired_events(&self) {
        if !self.setup.has(Feature::Bus) {
            return;
        }
        for target in items(&self.api.get("targets").await["items"]) {
            if text(&target["why"]).contains("gone before") {
                let path = format!("rules/{}/{}:decide", text(&target["bus"]), text(&target["rule"]));
                let skip = json!({ "target": target["name"], "stop": target["stop"], "skip": true });
                let _tried_again = self.api.call("POST", &path, &skip).await;
            }
        }
    }

    async fn retire(&self, stream: &str, queues: &str) -> bool {
        let queues = if queues.is_empty() { String::new() } else { format!("&queues={queues}") };
        let answer = self.api.post(&format!("streams/{stream}:retire-queues?force=true{queues}")).await;
        answer.is_ok_and(|answer| !items(&answer["queues"]).is_empty())
    }

    /// Decides as the page of each error code says. No history damages a store, so such faults are only tried again.
    async fn resolve(&mut self, link: &Link, name: &str) -> bool {
        let (stream, mut is_done) = (self.api.get(&format!("streams/{name}")).await, false);
        let partitions = self.api.get(&format!("streams/{name}/partitions")).await;
        for partition in items(&partitions["items"]).iter().filter(|partition| partition["fault"].is_object()) {
            let (broker, queue) =
                (text(&partition["source"]["broker"]), partition["source"]["queue"].as_u64().unwrap());
            let source = &self.instances[instance_named(&stream["source"]["instance"])];
            if source.brokers[broker_named(broker)] == BrokerState::Down {
                // Nobody can see where its queue would have to continue.
                continue;
            }
            let decision = match text(&partition["fault"]["code"]) {
                "CWY-0402" => json!({ "skip": {} }),
                "CWY-0408" if instance_named(&stream["target"]["instance"]) == link.standby => {
                    return self.refill(&link.name).await.is_ok();
                }
                "CWY-0403" | "CWY-0404" | "CWY-0408" => {
                    json!({ "restart": { "start": self.first_uncopied(&stream, broker_named(broker), queue).await } })
                }
                _ => json!({ "retry": {} }),
            };
            tracing::info!("  {decision} for {}", partition["fault"]["message"]);
            is_done |= self
                .api
                .call("POST", &format!("streams/{name}/partitions/{broker}/{queue}:resolve"), &decision)
                .await
                .is_ok();
        }
        is_done
    }

    /// The position of the first message of a queue that the stream's target has not had.
    async fn first_uncopied(&mut self, stream: &Value, broker: usize, id: u64) -> Value {
        let [source, target] = ["source", "target"].map(|end| instance_named(&stream[end]["instance"]));
        let mut queues = self.ledger.instances[source].brokers[broker].iter();
        let queue = queues.find(|((topic, queue), _)| stream["source"]["topic"] == *topic && *queue == id);
        let Some(((topic, _), held)) = queue.filter(|_| self.running(source).contains(&broker)) else {
            return "earliest".into();
        };
        let offset = match held.iter().find(|(_, id)| !self.ledger.instances[target].has_had(*id)) {
            Some((offset, _)) => *offset,
            None => {
                self.admin
                    .bound(
                        &Queue { address: self.world.broker_address(source, broker), topic, id },
                        request::GET_MAX_OFFSET,
                    )
                    .await
            }
        };
        json!({ "offset": offset })
    }
}

fn broker_named(name: &str) -> usize {
    BROKERS.iter().position(|broker| *broker == name).unwrap_or_else(|| panic!("no broker {name}"))
}

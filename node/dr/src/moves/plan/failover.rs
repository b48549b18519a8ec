//! Plans and begins a failover, which opens the standby of a link without waiting for its primary.

use std::collections::BTreeSet;

use causeway_api::operation::{FollowerCost, MovePlan};
use causeway_core::command::Command;
use causeway_core::delayed::DELAY_TOPICS;
use causeway_core::format::time;
use causeway_core::ids::Timestamp;
use causeway_core::link::Protection;
use causeway_core::operation::OperationKind;

use super::Move;
use crate::context::Committer;
use crate::judge::cluster::{ROUTE_INTERVAL, noticed_within};
use crate::links::liveness::REQUEST_TIMEOUT;
use crate::observe::Facts;
use crate::text::{counted, is_or_are, joined};

/// Says what would happen.
#[must_use]
pub fn plan(failover: &Move<'_>) -> MovePlan {
    let facts = &failover.judgement.facts;
    let mut effects = effects(failover);
    effects.extend((!facts.node.name_servers.is_empty()).then(|| {
        "consumers that broadcast would skip or repeat messages, those that pop or assign queues would stay behind, \
         and those of 4.x could pause for minutes"
            .to_owned()
    }));
    failover.plan(effects, 0, cost(facts))
}

/// Commits the operation.
pub async fn begin<C: Committer>(failover: &Move<'_>, committer: &C) -> Result<(), C::Error> {
    if let Some(copy_back) = copy_back(&failover.judgement.facts) {
        committer.commit(copy_back).await?;
    }
    let (name, to, kind) = (&failover.link().spec.name, failover.link().standby(), OperationKind::Failover);
    let begin = Command::BeginOperation {
        link: name.clone(),
        kind,
        to: to.clone(),
        route_seconds: 0,
        lost_seconds: failover.lost_seconds(),
        fenced: BTreeSet::new(),
    };
    committer.commit(begin).await?;
    tracing::info!(link = %name, %kind, %to, "an operation of a link begins");
    Ok(())
}

/// True if the standby is open, and the link does not copy its messages back yet.
fn was_open(facts: &Facts<'_>) -> Option<bool> {
    if facts.link.copies_both_ways() {
        Some(false)
    } else {
        facts.instances.proof.known().map(|proof| !proof.open.is_empty())
    }
}

/// Command that has to precede the failover to a standby that may be open: reading too much is better than leaving
/// messages behind.
pub(crate) fn copy_back(facts: &Facts<'_>) -> Option<Command> {
    (was_open(facts) != Some(false)).then(|| Command::CopyBack { link: facts.link.spec.name.clone() })
}

fn cost(Facts { asker, link, node, instances, .. }: &Facts<'_>) -> Option<FollowerCost> {
    let proof =
        instances.proof.known().filter(|proof| proof.obstacles().is_empty() && !node.name_servers.is_empty())?;
    let noticed = noticed_within(asker.whole, link, &[&*node.name_servers, &node.silent].concat());
    let producers = (noticed + REQUEST_TIMEOUT + proof.opens_within).as_secs();
    let consumers = producers + 3 * ROUTE_INTERVAL;
    Some(FollowerCost {
        producer_pause_seconds: producers,
        consumer_pause_seconds: consumers,
        retry_pause_seconds: consumers,
        repeated_seconds: 2 * ROUTE_INTERVAL,
    })
}

/// Names the brokers of the standby that cannot be opened now.
pub(crate) fn opened_in_part(facts: &Facts<'_>) -> Option<String> {
    let silent = joined(facts.instances.silent_at_standby.known().filter(|silent| !silent.is_empty())?);
    Some(format!("{} would be opened to producers, but {silent} only when it answers again", facts.link.standby()))
}

/// Time until which all messages are copied, from the age of the oldest one that may not be.
#[must_use]
pub fn copied_until(now: Timestamp, lost_seconds: u64) -> Timestamp {
    Timestamp(now.0.saturating_sub_unsigned(lost_seconds.saturating_mul(1_000)))
}

fn effects(failover: &Move<'_>) -> Vec<String> {
    let (facts, link) = (&failover.judgement.facts, failover.link());
    let (from, to) = (&link.primary, link.standby());
    let lost = match (failover.lost_seconds(), failover.judgement.loss.not_copied) {
        (Some(0), _) => "everything that consumers could read is copied".to_owned(),
        (Some(seconds), lag) => {
            let known = match (lag, facts.node.last_lag) {
                (Some(lag), _) => format!("{} not copied yet", is_or_are(lag, "message")),
                (None, Some(lag)) => format!("the last measured lag was {}", counted(lag, "message")),
                (None, None) => "their number is not known".to_owned(),
            };
            let since = time(copied_until(facts.now, seconds));
            format!("messages that {from} stored after {since} would be missing until it returns; {known}")
        }
        (None, _) => "the number of messages at risk is not known".to_owned(),
    };
    let mut effects = vec![
        lost,
        if facts.asker.whole.keeps_delay_topic(link, DELAY_TOPICS[0]) {
            format!("open transactions would be missing until {from} returns")
        } else {
            format!("open transactions, delayed messages and waiting retries would be missing until {from} returns")
        },
        opened_in_part(facts).unwrap_or_else(|| format!("{to} would be opened to producers at once")),
        format!("{from} would be closed to them as soon as it answers"),
        format!("stranded messages would stay at {from} until you decide: causeway link stranded {}", link.spec.name),
    ];
    let lacks_timers = facts.instances.proof.known().is_some_and(|proof| proof.lacks_timers);
    if lacks_timers && facts.asker.whole.keeps_delay_topic(link, DELAY_TOPICS[1]) {
        effects.push(format!("{to} has no timers: messages due after its longest delay level would stay at {from}"));
    }
    if !link.spec.protects(Protection::DeadLetters) {
        effects.push(format!("dead letters would stay at {from}"));
    }
    effects.extend(match (was_open(facts), copy_back(facts)) {
        (Some(false), _) => None,
        (None, _) => Some(format!("whether topics of {to} are open already is not known: they are treated as open")),
        (_, Some(_)) => {
            Some(format!("topics of {to} are open already: all that was produced there would be copied back"))
        }
        (_, None) => Some(format!(
            "topics of {to} are open already: what was produced there more than ten minutes ago is copied back only \
             if you finish the upgrade of the cluster first"
        )),
    });
    effects
}

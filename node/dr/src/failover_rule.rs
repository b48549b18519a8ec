//! Fails links over by their rules.
//!
//! Every node observes the instances of such links, and includes the result in its status report. Every node also
//! evaluates the rules ([`evidence`]), so that it can explain them. Only the leader acts.

mod evidence;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use causeway_core::ids::LinkId;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::operation::OperationKind;
use causeway_core::privacy::Audience;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_runtime::status::node::Observation;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval};

use self::evidence::Evidence;
use crate::context::{Asker, Committer, Context};
use crate::judge::{Consent, Judgement, Question, judge, text};
use crate::links::liveness::{answering_brokers, is_silence};
use crate::loss::Loss;
use crate::moves::plan::{Move, failover};
use crate::observe::Facts;
use crate::summary::surveys;

/// Interval between requests to an instance, and between evaluations.
const INTERVAL: Duration = Duration::from_secs(1);

/// Name under which the audit trail shows these failovers.
pub const USER: &str = "failover-rule";

/// What this node has seen since its start.
#[derive(Debug, Default)]
struct Watch {
    /// By instance: the start of the first and of the latest request without an answer; none if it answers.
    silences: BTreeMap<Name, Option<(Instant, Instant)>>,
    /// By link and its primary: the time up to which everything was last known to be copied.
    copied_to: BTreeMap<(LinkId, Name), Instant>,
}

/// Observes instances and applies rules until it is dropped.
pub async fn keep_watching(context: Context, committer: impl Committer) {
    let (context, committer) = (&context, &committer);
    // Of two links that share a primary, the second must see that the first has failed over.
    let turn = &Mutex::new(());
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut probes, mut asked) = (FuturesUnordered::new(), BTreeSet::new());
    let (mut failovers, mut begun) = (FuturesUnordered::new(), BTreeSet::new());
    let mut watch = Watch::default();
    loop {
        tokio::select! {
            Some((instance, began, is_silent)) = probes.next() => {
                asked.remove(&instance);
                watch.note(instance, began, is_silent);
            }
            Some((link, failed)) = failovers.next() => {
                begun.remove(&link);
                note_obstacle(context, link, failed);
            }
            _ = ticks.tick() => {
                let view = context.cluster.view();
                let instances: BTreeSet<&Name> = ruled(&view).flat_map(|link| [&link.primary, link.standby()]).collect();
                watch.silences.retain(|name, _| instances.contains(name));
                for name in instances.into_iter().filter(|name| asked.insert((*name).clone())) {
                    probes.push(probe(context, name.clone()));
                }
                for link in watch.due(context, &view).into_iter().filter(|link| begun.insert(link.id)) {
                    let view = Arc::clone(&view);
                    failovers.push(async move {
                        (link.id, fail_over(context, committer, turn, &view, &link).await.err())
                    });
                }
            }
        }
    }
}

fn ruled(view: &State) -> impl Iterator<Item = &Link> {
    view.links.values().filter(|link| link.spec.failover_rule.is_some() && !link.extensions.is_spare)
}

/// Returns the instance, the start of the request, and whether no broker answered. A refusal is an answer.
async fn probe(context: &Context, instance: Name) -> (Name, Instant, bool) {
    let began = Instant::now();
    let answering = answering_brokers(&context.instances, &context.cluster.view(), &instance).await;
    let is_silent = answering.as_ref().is_err_and(is_silence);
    (instance, began, is_silent)
}

impl Watch {
    fn note(&mut self, instance: Name, began: Instant, is_silent: bool) {
        let silence = self.silences.entry(instance).or_default();
        *silence = is_silent.then(|| (silence.map_or(began, |(first, _)| first), began));
    }

    /// Publishes the observations and evaluates all rules. Returns the links that this node has to fail over.
    fn due(&mut self, context: &Context, view: &State) -> Vec<Link> {
        let observation = |silence: Option<(Instant, Instant)>| {
            silence
                .map_or(Observation::Answers, |(first, last)| Observation::Silent(last.duration_since(first).as_secs()))
        };
        context
            .nodes
            .observe(self.silences.iter().map(|(name, silence)| (name.clone(), observation(*silence))).collect());
        self.copied_to.retain(|(id, primary), _| ruled(view).any(|link| link.id == *id && link.primary == *primary));
        if ruled(view).next().is_none() {
            return Vec::new();
        }
        let (streams, reports, now) = (surveys(Audience::Everyone, context, view), context.nodes.all(), Instant::now());
        let mut due = Vec::new();
        for link in ruled(view) {
            let key = (link.id, link.primary.clone());
            let own = streams.get(&link.spec.name).map_or(&[][..], Vec::as_slice);
            if let Some(to) = Loss::of(link, own, clock::now()).rpo().and_then(|rpo| now.checked_sub(rpo)) {
                self.copied_to.insert(key.clone(), to);
            }
            let Some((silent_since, _)) = self.silences.get(&link.primary).copied().flatten() else {
                note_obstacle(context, link.id, None);
                continue;
            };
            let copied_to = self.copied_to.get(&key);
            let evidence = Evidence {
                reports: &reports,
                loss: copied_to.map(|to| silent_since.duration_since(*to)),
                standstill: copied_to.map(|to| now.duration_since(*to)).unwrap_or_default(),
            };
            let known = judge(Facts::in_memory(context, Asker::now(view, view, false), link));
            match objection(&known).or_else(|| evidence.obstacle(view, link)) {
                None if context.acts() => due.push(link.clone()),
                obstacle => note_obstacle(context, link.id, obstacle),
            }
        }
        due
    }
}

/// Keeps the reason why a link does not fail over, and logs it when it changes.
fn note_obstacle(context: &Context, link: LinkId, obstacle: Option<String>) {
    if context.links.note_rule_obstacle(link, obstacle.clone()) != obstacle
        && let Some(why) = obstacle
    {
        let name = context.cluster.view().link_by_id(link).map(|link| link.spec.name.to_string());
        tracing::warn!(link = name, why, "the primary of a link is silent, and its failover rule does not apply");
    }
}

/// The judge's first reason against a failover by the rule. Every user of the link may read it.
fn objection(judgement: &Judgement<'_>) -> Option<String> {
    let first = judgement.objections(Question::Rule, Consent::default()).next()?;
    Some(text::of(first, &judgement.facts, Question::Rule).0)
}

/// Asks both instances once more, and starts the failover.
async fn fail_over(
    context: &Context,
    committer: &impl Committer,
    turn: &Mutex<()>,
    view: &State,
    link: &Link,
) -> Result<(), String> {
    let found =
        Move::of(context, Asker::now(view, view, false), link, OperationKind::Failover, Consent::default()).await;
    objection(&found.judgement).map_or(Ok(()), Err)?;
    let _turn = turn.lock().await;
    if context.cluster.view().link_by_id(link.id).is_none_or(|now| now.version != link.version) {
        return Err("the link has just been changed".to_owned());
    }
    tracing::warn!(link = %link.spec.name, lost = %link.primary, "a link fails over by its rule");
    failover::begin(&found, committer).await.map_err(|error| error.to_string())
}

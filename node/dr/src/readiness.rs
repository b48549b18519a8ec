//! Shows the judge's answer to the question of readiness as one check for each subject.

use std::collections::BTreeSet;
use std::time::Duration;

use causeway_api::finding::FindingView;
use causeway_api::readiness::{Check, Readiness, Verdict};
use causeway_core::format::seconds;
use causeway_core::link::{Direction, Link};

use crate::context::{Asker, Context};
use crate::judge::{Consent, Judgement, Kind, Question, Subject, buses, cluster, goals, judge, text};
use crate::observe::Facts;
use crate::text::{counted, is_or_are, named};

/// Runs all checks afresh.
pub async fn assess(context: &Context, asker: Asker<'_>, link: &Link) -> Readiness {
    shown(&judge(Facts::of(context, asker, link).await))
}

pub(crate) fn shown(judgement: &Judgement<'_>) -> Readiness {
    let (link, findings) = (judgement.facts.link, judgement.worded(Question::Readiness, Consent::default()));
    let mut subjects = BTreeSet::from_iter(Kind::ALL.iter().map(|kind| kind.subject()));
    subjects.retain(|subject| *subject == Subject::OtherLinks || !link.extensions.is_spare);
    let checks = Vec::from_iter(subjects.into_iter().filter_map(|subject| check(judgement, subject, &findings)));
    Readiness {
        link: link.spec.name.clone(),
        at: judgement.facts.now,
        primary: link.primary.clone(),
        standby: link.standby().clone(),
        verdict: checks.iter().map(|check| check.verdict).max().unwrap_or(Verdict::NotReady),
        rpo_seconds: judgement.loss.rpo_seconds,
        lag_messages: judgement.loss.not_copied,
        rto_seconds: judgement.rto.as_ref().map(Duration::as_secs_f64),
        checks,
        uncovered: uncovered(&judgement.facts),
        loss: judgement.shown_loss(),
        findings,
    }
}

/// None if the subject does not apply to the link.
fn check(judgement: &Judgement<'_>, subject: Subject, findings: &[FindingView]) -> Option<Check> {
    let name = subject.name();
    let own = Vec::from_iter(findings.iter().filter(|finding| finding.subject == name));
    let check =
        |verdict, message| Check { subject: name.clone(), verdict, message, advice: None, kind: None, cause: None };
    if let Some(worst) = own.first() {
        let verdict = if worst.verdict.stops() { Verdict::NotReady } else { Verdict::AtRisk };
        let message = Vec::from_iter(own.iter().map(|finding| finding.message.as_str())).join("; ");
        return Some(Check { advice: worst.advice.clone(), kind: Some(worst.kind.clone()), ..check(verdict, message) });
    }
    let symptom = judgement.symptoms.iter().find(|(symptom, _)| symptom.subject() == subject);
    let cause = match (symptom, passed(judgement, subject)) {
        (Some((_, cause)), _) => *cause,
        (None, Some(_)) if subject == Subject::Routes && judgement.has(Kind::RegionsUnknown) => Kind::RegionsUnknown,
        (None, Some(message)) => return Some(check(Verdict::Ready, message)),
        (None, None) if subject > Subject::Rehearsal => return None,
        (None, None) => {
            let causes = [Kind::PrimaryAway, Kind::StandbyAway, Kind::PrimaryBrokersAway, Kind::PrimaryUnknown];
            causes.into_iter().find(|kind| judgement.has(*kind))?
        }
    };
    let cause = findings.iter().find(|finding| finding.kind == cause.name()).or(findings.first())?;
    let message = format!("not checked: {}", cause.message);
    Some(Check { cause: Some(cause.kind.clone()), advice: cause.advice.clone(), ..check(Verdict::AtRisk, message) })
}

/// The sentence of a subject without findings; none if its facts were not read, or it does not apply.
fn passed(judgement: &Judgement<'_>, subject: Subject) -> Option<String> {
    let facts @ Facts { asker, link, node, instances, .. } = &judgement.facts;
    let (primary, standby) = (&link.primary, link.standby());
    Some(match subject {
        Subject::Copying => format!("{} copied to the end", is_or_are(facts.outgoing().count(), "topic")),
        Subject::Topics => instances.primary.known().map(|_| "every selected topic is replicated".to_owned())?,
        Subject::Copies => {
            let partitions = node.streams.iter().flat_map(|stream| &stream.partitions);
            match partitions.filter_map(|part| Some(part.figures.as_ref()?.verified.messages)).sum::<u64>() {
                0 => "no message was compared with its copy yet".to_owned(),
                count => format!("{} compared with their copies, and nothing differs", counted(count, "message")),
            }
        }
        Subject::Standby => {
            let proof = instances.proof.known()?;
            let (masters, name_servers) = (counted(proof.probed, "master"), counted(proof.name_servers, "name server"));
            format!("{masters} of {standby} stored and returned a message, and the routes are right at {name_servers}")
        }
        Subject::Settings if instances.users.known()?.is_checked => {
            format!("{standby} has the settings of {primary}, and admits its users")
        }
        Subject::Settings => format!("{standby} has the settings of {primary}"),
        Subject::Consumers if link.spec.groups.include.is_empty() => {
            "no consumer offsets are replicated: each group would start at its default position".to_owned()
        }
        Subject::Consumers => {
            let groups = &instances.groups.known()?.list.items;
            let repeated = counted(groups.iter().filter_map(|group| group.repeated_messages).sum::<u64>(), "message");
            format!("{} replicated; {repeated} would be consumed again", is_or_are(groups.len(), "consumer group"))
        }
        Subject::Clients => {
            let clients = instances.clients.known()?;
            match (clients.at(primary).count(), clients.named(primary, |client| client.follows != Some(true))) {
                (0, _) => format!("{primary} lists no connected clients"),
                (_, None) => "every client follows".to_owned(),
                (_, Some(named)) => format!("these clients are not known to follow, so move them yourself: {named}"),
            }
        }
        Subject::Transactions => instances.primary.known().map(|_| format!("no transaction is open at {primary}"))?,
        Subject::Delayed => match instances.delayed.known()?.messages? {
            0 => format!("no delayed messages are pending at {primary}"),
            count => format!("{} that are not due yet would be delivered at {standby}", counted(count, "message")),
        },
        Subject::Decision => format!("enough nodes survive the loss of the region of {primary}"),
        Subject::Rehearsal if link.spec.direction == Direction::TwoWay => {
            "both instances take producers: there is nothing to switch".to_owned()
        }
        Subject::Rehearsal => match cluster::days_since_move(facts)? {
            0 => "the last move was today".to_owned(),
            days => format!("the last move was {} ago", counted(days, "day")),
        },
        Subject::Objective => {
            let goals = goals(facts, &judgement.loss, judgement.rto).into_iter().zip(["RPO", "RTO"]);
            goals.filter_map(|(goal, what)| Some(goal?.sentence(what))).reduce(|one, other| [one, other].join("; "))?
        }
        Subject::Routes => {
            node.name_servers.first().map(|_| "clients get routes after the loss of either region".to_owned())?
        }
        Subject::Rule => {
            let after = seconds(link.spec.failover_rule?.after_seconds.into());
            format!("the link fails over automatically when {primary} has not answered for {after}")
        }
        Subject::Buses => buses::following(facts)?,
        Subject::OtherStreams => return None,
        Subject::OtherLinks => {
            let others = asker.whole.connected_links(link).into_iter().filter(|other| other.id != link.id);
            let others = Some(named(others.map(|other| text::link(*asker, &other.spec.name))));
            let others = others.filter(|names| !names.is_empty())?;
            format!("each message has one way to each instance, together with {others}")
        }
    })
}

/// Risks that no check covers.
fn uncovered(facts: &Facts<'_>) -> Vec<String> {
    let standby = facts.link.standby();
    vec![
        format!("whether applications reach {standby}, and whether it can carry their load"),
        format!("proxies, and name servers that are not listed for {standby}"),
        "the time that you take to move clients which do not follow".to_owned(),
    ]
}

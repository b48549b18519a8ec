//! Findings about the standby: its proof, its settings and its users.

use std::collections::BTreeSet;

use causeway_rocketmq::Release;

use super::{Finding, Private, any};
use crate::observe::{Facts, InstanceFacts};
use crate::settings::topics::LIGHT_QUEUES;

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    let InstanceFacts { silent_at_standby, proof, settings, users, .. } = &facts.instances;
    let unproven = proof.known().into_iter().flat_map(|proof| proof.away.keys());
    let away: BTreeSet<String> = silent_at_standby.known().into_iter().flatten().chain(unproven).cloned().collect();
    let (light_queues, differences): (Vec<_>, Vec<_>) =
        settings.known().into_iter().flatten().cloned().partition(|found| found.setting.name == LIGHT_QUEUES);
    let mut found = vec![
        silent_at_standby.failure().cloned().map(Finding::StandbyAway),
        any(away, Finding::StandbyBrokersAway),
        proof.failure().cloned().map(Finding::StandbyUnknown),
        (!light_queues.is_empty()).then_some(Finding::LightQueuesOff),
        any(differences, Finding::SettingsDiffer),
        settings.failure().cloned().map(Finding::SettingsUnknown),
        users.failure().cloned().map(Finding::UsersUnknown),
    ];
    if let Some(proof) = proof.known() {
        let is_closed = facts.link.is_closed(facts.link.standby()) && facts.asker.whole.can_close(facts.link.standby());
        let is_empty = proof.probed == 0 && proof.obstacles().is_empty() && proof.warnings.is_empty();
        found.extend([
            any(proof.problems.clone(), |problems| match problems.len() {
                _ if proof.probed == 0 => Finding::StandbyUnusable(problems),
                1 if !proof.missing.is_empty() => Finding::StandbyLacksTopics(proof.missing.clone()),
                _ => Finding::StandbyImpaired(problems),
            }),
            any(proof.warnings.clone(), Finding::StandbyRisks),
            any(proof.open.iter().filter(|_| is_closed).cloned(), Finding::StandbyOpen),
            is_empty.then_some(Finding::StandbyEmpty),
        ]);
    }
    if let Some(users) = users.known() {
        found.extend([
            any(users.refused.clone(), |names| Finding::UsersRefused(Private(names))),
            any(users.refused_admins.clone(), |names| Finding::AdminsRefused(Private(names))),
            users.exposed.clone().map(Finding::PasswordsUnknown),
        ]);
    }
    found.into_iter().chain(hazards(facts)).flatten().collect()
}

fn hazards(facts: &Facts<'_>) -> [Option<Finding>; 3] {
    let (link, InstanceFacts { primary, proof, .. }) = (facts.link, &facts.instances);
    let (here, there) = (primary.known().map(|primary| &primary.hazards), proof.known().map(|proof| &proof.hazards));
    let with_dledger = |is_affected: fn(&Release) -> bool| {
        let ends = [(&link.primary, here), (link.standby(), there)].into_iter();
        ends.filter(move |(_, found)| found.is_some_and(|found| found.dledger.iter().any(is_affected)))
            .map(|(at, _)| at.clone())
    };
    let reordered = facts.outgoing().filter_map(|stream| {
        let (source, target) = (&stream.committed.spec.source.topic, &stream.committed.spec.target.topic);
        (here?.ordered_queues.get(source) != there?.ordered_queues.get(target)).then(|| source.clone())
    });
    [
        any(reordered, Finding::OrderDiffers),
        any(with_dledger(|release| release.major() < 5), Finding::ElectionsUndoMoves),
        any(with_dledger(|release| *release == Release::new(5, 5, 0)), Finding::ReplicasHideMessages),
    ]
}

//! Describes what the links that share a link's topics mean for a move.

use causeway_api::readiness::{Check, Verdict};
use causeway_core::link::{Direction, Link};
use causeway_core::operation::OperationKind;

use crate::context::Asker;
use crate::text::named;
use crate::topics::primary::Primary;

/// None if the link shares no topic.
pub(super) fn check(asker: Asker<'_>, link: &Link, primary: Option<&Primary>) -> Option<Check> {
    let whole = asker.whole;
    let found = |verdict, message| {
        Some(super::check(
            "other links",
            (verdict, message, (verdict != Verdict::Ready).then(|| "causeway explain CWY-0132".to_owned())),
        ))
    };
    if link.extensions.is_spare {
        let is_unlinked =
            |topic: &&String| link.ends().iter().any(|at| whole.links_at(&whole.topic_at(link, topic, at)).is_empty());
        let unlinked = named(primary.iter().flat_map(|primary| &primary.unfollowed).filter(is_unlinked));
        return match () {
            () if !whole.closes_ring(link) => found(
                Verdict::NotReady,
                "it is a spare, but no other links connect its instances any more: create it again".to_owned(),
            ),
            () if !unlinked.is_empty() => {
                found(Verdict::NotReady, format!("it is a spare, and no other link copies {unlinked}"))
            }
            () => found(
                Verdict::AtRisk,
                "it is a spare and copies nothing: ask the links that connect its instances".to_owned(),
            ),
        };
    }
    let connected = whole.connected_links(link);
    if connected.len() == 1 {
        return None;
    }
    if let Some(conflict) =
        whole.topics_of_link(link).into_iter().find_map(|topic| whole.conflict(link, &whole.found_topic(link, topic)))
    {
        return found(Verdict::NotReady, conflict.to_string());
    }
    let mut warnings = staying(asker, link);
    warnings.extend(whole.links_before(link).last().map(|first| {
        format!(
            "producers use {}: the RPO covers only the way from {}, and waiting delayed messages are not copied",
            first.primary, link.primary
        )
    }));
    let leaders = whole
        .neighbours(link, &link.primary)
        .into_iter()
        .filter(|other| is_beside(link, other) && !whole.can_follow(link, other));
    warnings.extend(leaders.map(|other| format!("this link could not follow a move to {}", other.standby())));
    if !warnings.is_empty() {
        return found(Verdict::AtRisk, warnings.join("; "));
    }
    let others = connected.into_iter().filter(|other| other.id != link.id);
    found(
        Verdict::Ready,
        format!(
            "each message has one way to each instance, together with {}",
            named(others.map(|other| name(asker, other)))
        ),
    )
}

/// Sentences for the plan of a move.
#[must_use]
pub fn effects(asker: Asker<'_>, link: &Link, kind: OperationKind) -> Vec<String> {
    let followers = asker.whole.followers(link, &link.primary, kind).into_iter();
    let follows = followers.map(|(other, standby)| {
        format!("{} would follow, and copy from {} to {standby}", name(asker, other), link.standby())
    });
    follows.chain(staying(asker, link)).collect()
}

/// Warnings about the links that cannot follow a move of this one.
fn staying(asker: Asker<'_>, link: &Link) -> Vec<String> {
    let others = asker.whole.neighbours(link, &link.primary).into_iter();
    let staying = others.filter(|other| is_beside(link, other) && !asker.whole.can_follow(other, link));
    staying
        .map(|other| {
            format!(
                "{} could not follow a move to {}, and would keep copying from {}",
                name(asker, other),
                link.standby(),
                link.primary
            )
        })
        .collect()
}

fn is_beside(link: &Link, other: &Link) -> bool {
    other.primary == link.primary && [link, other].iter().all(|link| link.spec.direction == Direction::OneWay)
}

fn name(asker: Asker<'_>, link: &Link) -> String {
    if asker.view.links.contains_key(&link.spec.name) {
        format!("link {}", link.spec.name)
    } else {
        "another link".to_owned()
    }
}

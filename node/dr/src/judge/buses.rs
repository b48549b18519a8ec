//! Findings about the buses, event streams and plain streams at the instances of a link.

use std::collections::BTreeSet;

use causeway_core::link::{Direction, Link};
use causeway_core::state::State;
use causeway_core::topic::Endpoint;
use causeway_runtime::connections::known_brokers::aliases;

use super::{Finding, Private, any};
use crate::observe::Facts;
use crate::text::named;

/// Buses, sources, rules and event streams with a topic at an instance of a link.
#[derive(Default)]
struct Users {
    follow: BTreeSet<String>,
    /// Those with a topic at the primary or in the link that follows no link.
    stay: BTreeSet<String>,
    /// True if one of those topics is in the link.
    stay_in_link: bool,
}

/// Tells whether a link copies a topic, under any name of its instance.
fn membership<'a>(view: &'a State, link: &'a Link) -> impl Fn(&Endpoint) -> bool {
    let ends = std::cell::LazyCell::new(|| {
        let streams = view.streams_of_link(&link.spec.name).filter(|stream| link.spec.selects_stream(stream));
        streams
            .flat_map(|stream| [&stream.spec.source, &stream.spec.target])
            .map(|end| (&end.instance, &end.topic))
            .collect::<BTreeSet<_>>()
    });
    move |end| aliases(view, &end.instance).into_iter().any(|instance| ends.contains(&(instance, &end.topic)))
}

impl Users {
    fn of(view: &State, link: &Link) -> Self {
        let (mut users, is_linked, primary) = (Self::default(), membership(view, link), aliases(view, &link.primary));
        for object in view.catalog.objects() {
            for topic in object.topics() {
                let used = view.primary_of(topic);
                if [topic, &used].into_iter().any(|topic| view.counterpart(link, topic).is_some()) {
                    users.follow.insert(object.id().to_string());
                    continue;
                }
                let is_unprotected = view.link_of(topic).is_none() && primary.contains(&topic.instance);
                let is_closable = is_linked(&used) && (used != *topic || view.link_of(topic).is_none());
                if is_unprotected || is_closable {
                    users.stay.insert(object.id().to_string());
                    users.stay_in_link |= is_closable;
                }
            }
        }
        users.follow.retain(|name| !users.stay.contains(name));
        users
    }
}

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    let (view, link) = (facts.asker.view, facts.link);
    let Users { stay, stay_in_link, .. } = Users::of(view, link);
    // A user who may not see buses learns only that some use topics of the link.
    let buses =
        any(stay, |names| Finding::BusesStay(Private(names))).filter(|_| facts.asker.sees_everything || stay_in_link);
    // A stream's checkpoints and its recovery are bound to its two instances.
    let is_linked = membership(view, link);
    let plain = view.streams.values().filter(|stream| stream.link.is_none()).map(|stream| &stream.spec);
    let staying = plain
        .filter(|spec| [&spec.source, &spec.target].into_iter().chain(&spec.delivery.dead_letters).any(&is_linked));
    let streams = any(staying.map(|spec| spec.name.clone()), Finding::StreamsStay);
    buses.into_iter().chain(streams.filter(|_| link.spec.direction == Direction::OneWay)).collect()
}

/// Names those that follow a move, if the user may see them.
pub(crate) fn following(facts: &Facts<'_>) -> Option<String> {
    let Users { follow, .. } = Users::of(facts.asker.view, facts.link);
    (facts.asker.sees_everything && !follow.is_empty())
        .then(|| format!("these continue at the new primary: {}", named(follow)))
}

#[cfg(test)]
mod tests {
    use causeway_api::readiness::{Check, Verdict};
    use causeway_test_support::two_streams::{name, with_a_bus, with_a_link};

    use super::*;
    use crate::context::Asker;
    use crate::judge::judge;
    use crate::judge::tests::bare;

    const ALL: &str = ": bus shop, rule shop/all, source reader";

    fn check(view: &State, link: &Link, sees_buses: bool) -> impl Iterator<Item = Check> + use<> {
        let facts = Facts { asker: Asker::now(view, view, sees_buses), link, ..bare(view) };
        let checks = crate::readiness::shown(&judge(facts)).checks.into_iter();
        checks.filter(|check| ["buses", "other streams"].contains(&&*check.subject))
    }

    fn checked(view: &State, sees_buses: bool) -> Option<(Verdict, String)> {
        check(view, &view.links[&name("dr")], sees_buses).next().map(|check| (check.verdict, check.message))
    }

    #[test]
    fn what_follows_and_what_stays_is_named() {
        assert_eq!(checked(&with_a_link(), true), None);
        for (at, verdict) in [("qingdao", Verdict::Ready), ("hohhot", Verdict::AtRisk)] {
            let found = checked(&with_a_bus(at), true).unwrap();
            assert!(found.0 == verdict && found.1.ends_with(ALL), "{at}: {found:?}");
        }
    }

    #[test]
    fn a_source_stays_if_its_topic_matches_and_is_not_copied() {
        let mut view = with_a_bus("qingdao");
        view.streams.retain(|_, stream| !["refunds", "failed"].contains(&&*stream.spec.source.topic));
        let (verdict, message) = checked(&view, true).unwrap();
        assert!(verdict == Verdict::AtRisk && message.ends_with(": source reader"), "{message}");
    }

    #[test]
    fn a_bus_that_has_followed_one_link_is_protected_by_the_next() {
        let mut view = with_a_bus("qingdao");
        view.links.get_mut(&name("dr")).unwrap().primary = name("hohhot");
        let mut next = view.links[&name("dr")].clone();
        (next.spec.name, next.spec.source, next.spec.target) = (name("next"), name("hohhot"), name("shanghai"));
        let mut stream = view.streams_of_link(&name("dr")).find(|it| it.spec.source.topic == "events").unwrap().clone();
        stream.spec.source = stream.spec.target.clone();
        stream.spec.target.instance = name("shanghai");
        stream.link.as_mut().unwrap().link = name("next");
        view.streams.insert(name("next.events"), stream);
        let found = check(&view, &next, true).next().unwrap();
        assert!(found.verdict == Verdict::Ready && found.message.contains(": bus shop"), "{}", found.message);
    }

    #[test]
    fn a_limited_user_learns_no_names_and_nothing_of_buses_outside_the_link() {
        let unnamed = "event buses use topics of link dr, and are not protected".to_owned();
        assert_eq!(checked(&with_a_bus("hohhot"), false), Some((Verdict::AtRisk, unnamed)));
        let mut view = with_a_bus("qingdao");
        view.links.get_mut(&name("dr")).unwrap().spec.topics.include.clear();
        assert_eq!(checked(&view, false), None);
        assert_eq!(checked(&view, true).unwrap().0, Verdict::AtRisk, "no link protects it");
    }

    #[test]
    fn a_plain_stream_on_a_topic_of_the_link_is_named() {
        let mut view = with_a_link();
        view.streams.get_mut(&name("orders")).unwrap().spec.source.topic = "refunds".to_owned();
        let (verdict, message) = checked(&view, false).unwrap();
        assert!(verdict == Verdict::AtRisk && message.ends_with(": orders"), "{message}");
    }
}

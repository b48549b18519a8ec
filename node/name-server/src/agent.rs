//! Answers HAProxy's agent check `primary LINK INSTANCE`, so that an endpoint leads to the proxies of a link's primary.
//!
//! An answer without a state leaves the server as it is, and so does a node that is away.

use causeway_core::link::Direction;
use causeway_core::name::Name;

use crate::instances::Instances;
use crate::placement::{Phase, phase};

/// First bytes of such a request. As the length of a frame they would be over a gigabyte.
pub(crate) const COMMAND: &[u8] = b"prim";

/// The response, or `None` while the request is incomplete.
pub(crate) fn respond(received: &[u8], instances: &impl Instances) -> Option<Vec<u8>> {
    let end = received.iter().position(|byte| *byte == b'\n')?;
    let line = String::from_utf8_lossy(received.get(..end)?);
    let answer = match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["primary", link, instance] => state(instances, link, instance),
        _ => "# send: primary LINK INSTANCE",
    };
    Some([answer.as_bytes(), b"\n"].concat())
}

fn state(instances: &impl Instances, link: &str, instance: &str) -> &'static str {
    if !instances.is_current() {
        return "# this node has no majority";
    }
    let view = instances.view();
    let Some(link) = Name::new(link).ok().and_then(|name| view.links.get(&name)) else {
        return "# there is no such link";
    };
    // Links that share topics answer alike: as the one that is moving them, or did so last.
    let spare_for = || {
        view.links.values().find(|other| {
            !other.extensions.is_spare && other.has(&link.primary) && other.spec.topics == link.spec.topics
        })
    };
    let link = link.extensions.is_spare.then(spare_for).flatten().unwrap_or(link);
    if !view.connected_links(link).iter().flat_map(|link| link.ends()).any(|end| end.as_str() == instance) {
        return "# the link has no such instance";
    }
    let leading = view
        .topics_of_link(link)
        .first()
        .and_then(|topic| view.leading_link(&view.topic_at(link, topic, &link.primary)));
    let link = leading.filter(|leading| leading.spec.topics == link.spec.topics && link.is_mirror()).unwrap_or(link);
    // A proxy keeps a route for 20 seconds, so nobody may ask it for one before its topics are open.
    // In a pause, producers stay connected to the old primary, which has to ask them about open transactions.
    let is_open = link.primary.as_str() == instance && matches!(phase(link), Phase::Serving | Phase::Pausing);
    if is_open || link.spec.direction == Direction::TwoWay { "ready" } else { "maint" }
}

//! Limits the shared resources that one user can consume: audit records, streams and the size of their rules.
//!
//! Administrators of the whole cluster have no limit, so that a file with thousands of streams can be applied.

use std::time::Duration;

use causeway_core::bus::{self, Object};
use causeway_core::command::Command;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::stream::{Stream, StreamSpec};
use causeway_core::user::Role;
use causeway_core::{audit, rules};

use crate::http::answer::Error;
use crate::http::identity::Identity;

/// Size of one unit of the audit quota, in bytes. A longer record counts as several. The audit trail has room for
/// 10,000.
pub(crate) const RECORD_BYTES: usize = audit::MAXIMUM_BYTES / audit::MAXIMUM_RECORDS;

/// Number of audit records that a user may create at once, per node.
pub(crate) const BURST_OF_CHANGES: u32 = 1_000;

/// Time after which one more record is allowed. A full trail drops its oldest records. With three nodes, a user needs
/// two hours to fill it, so changes cannot be hidden quickly.
pub(crate) const CHANGE_INTERVAL: Duration = Duration::from_secs(3);

/// Maximum number of streams in the scope of a restricted user.
const MAXIMUM_STREAMS: usize = 1_000;

/// Maximum total size of their rules and descriptions, in bytes.
const MAXIMUM_RULE_BYTES: usize = rules::MAXIMUM_RULE_BYTES / 4;

/// True if the user is only limited by the capacity of the cluster.
pub(crate) fn is_unbounded(who: &Identity) -> bool {
    who.role == Role::Admin && who.sees_everything()
}

/// Rejects a stream that exceeds the user's quota.
///
/// # Errors
/// [`Error::Forbidden`].
pub(crate) fn check(who: &Identity, view: &State, command: &Command) -> Result<(), Error> {
    match command {
        Command::PutStream { spec, .. } if !who.sees_everything() => check_stream(who, view, spec),
        _ => Ok(()),
    }
}

fn check_stream(who: &Identity, view: &State, spec: &StreamSpec) -> Result<(), Error> {
    let owner = who.without_further_limits();
    let is_own = |name: &Name, stream: &Stream| owner.includes(name) && owner.includes_topics_of(view, &stream.spec);
    let own = view.streams.iter().filter(|(name, stream)| is_own(name, stream));
    let (mut streams, mut bytes) = (0_usize, spec.text_bytes());
    for (_, stream) in own {
        streams = streams.saturating_add(1);
        bytes = bytes.saturating_add(stream.rule_bytes());
    }
    let (user, before) = (&who.user, view.streams.get(&spec.name).map(|stream| &stream.spec));
    // Replaced rules are kept for a while and count as well.
    let grows = |before: &StreamSpec| before.rules != spec.rules || before.text_bytes() < spec.text_bytes();
    if before.is_none() && streams >= MAXIMUM_STREAMS {
        let message = format!(
            "there are {streams} streams in the scope of user {user}, and at most {MAXIMUM_STREAMS} may be made so: \
             delete some, or ask an administrator"
        );
        return Err(Error::Forbidden(message));
    }
    if bytes > MAXIMUM_RULE_BYTES && before.is_none_or(grows) {
        let message = format!(
            "the rules and descriptions of all streams in the scope of user {user}, with rules that they had before, would \
             have {bytes} bytes, and at most {MAXIMUM_RULE_BYTES} may be written so: delete streams, or ask an administrator"
        );
        return Err(Error::Forbidden(message));
    }
    Ok(())
}

/// Rejects an object with which a team would have more than a quarter of the room for buses.
pub(crate) fn check_object(who: &Identity, view: &State, object: &Object) -> Result<(), Error> {
    const MAXIMUM: (usize, usize) = (bus::MAXIMUM_OBJECTS / 4, bus::MAXIMUM_BYTES / 4);
    if who.sees_everything() {
        return Ok(());
    }
    let count = |object: &Object| if let Object::Rule(rule) = object { rule.targets.len().max(1) } else { 1 };
    let others = view.catalog.sized().filter(|(other, _)| other.id() != object.id() && who.owns(view, &other.id()));
    let own = (count(object), object.size());
    let used =
        others.fold(own, |(objects, bytes), (other, size)| (objects + count(&other), bytes.saturating_add(size)));
    // An administrator may have put the team over its limit.
    let does_not_grow = |(before, _): (Object, u64)| own.0 <= count(&before) && own.1 <= before.size();
    if (used.0 <= MAXIMUM.0 && used.1 <= MAXIMUM.1) || view.catalog.get(&object.id()).is_some_and(does_not_grow) {
        return Ok(());
    }
    Err(Error::Forbidden(format!(
        "user {} may have {} objects and targets with {} bytes of settings: delete some, or ask an administrator",
        who.user, MAXIMUM.0, MAXIMUM.1
    )))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use causeway_core::command::ExpectedStream;
    use causeway_core::user::{NamePattern, TopicPattern};

    use super::*;
    use crate::http::scope::Scope;
    use crate::tests::{name, two_streams};

    #[test]
    fn a_user_has_a_part_of_the_room_and_administrators_all_of_it() {
        let mut view = two_streams();
        let orders = view.streams[&name("orders")].clone();
        for number in 0..MAXIMUM_STREAMS {
            view.streams.insert(name(&format!("o-{number}")), orders.clone());
        }
        let admin = Identity::administrator(name("ann"));
        let pattern = |text: &str| Scope::of_streams(vec![NamePattern::new(text).unwrap()]);
        let operator = admin.clone().narrowed(Role::Operator, pattern("o*"));
        let put = |text: &str, tags: usize| {
            let mut spec = StreamSpec { name: name(text), ..orders.spec.clone() };
            Arc::make_mut(&mut spec.rules).tag_expression = "x".repeat(tags);
            Command::PutStream { spec, before: ExpectedStream::Version(1) }
        };
        assert!(check(&admin, &view, &put("new", MAXIMUM_RULE_BYTES)).is_ok());
        assert!(check(&operator, &view, &put("o-1", 1)).is_ok(), "a change is no further stream");
        let mut full = view.clone();
        let rules = &mut full.streams.get_mut(&name("o-1")).unwrap().spec.rules;
        Arc::make_mut(rules).tag_expression = "x".repeat(MAXIMUM_RULE_BYTES);
        assert!(check(&operator, &full, &put("o-1", MAXIMUM_RULE_BYTES)).is_ok(), "its rules stay");
        assert!(check(&operator, &full, &put("o-2", 2)).is_err());
        for refused in [put("o-new", 1), put("o-1", MAXIMUM_RULE_BYTES)] {
            assert!(matches!(check(&operator, &view, &refused), Err(Error::Forbidden(_))));
            let narrower = operator.clone().narrowed(Role::Operator, pattern("*new"));
            assert!(check(&narrower, &view, &refused).is_err(), "temporary credentials are those of their user");
        }
        let topics = vec![TopicPattern::new("refunds*").unwrap()];
        let of_topics = admin.narrowed(Role::Operator, Scope { topics, ..Scope::default() });
        assert!(check(&of_topics, &view, &put("new", 1)).is_ok(), "streams with other topics do not count");
    }
}

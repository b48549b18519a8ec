//! The topics of a user who is limited to streams, and was given no topics.
//!
//! They are the topics of the streams in scope, and those with a name that such a stream could have. Streams and links
//! stay visible by their names alone, so only a request that names a further topic is refused.

use std::collections::BTreeSet;

use causeway_core::link::{LinkSpec, Protection, Selection};
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::{DEAD_LETTER_PREFIX, Endpoint};
use causeway_replication::topic_name;

use super::Identity;
use crate::http::answer::Error;
use crate::http::scope::{letters_of_link, matched, topics_of_link};

impl Identity {
    /// Topics that the streams in scope read or write, as patterns match them. Delayed messages, and dead letters that
    /// a link copies by default, are left out: their topics also hold the messages of others.
    pub(crate) fn topics_of_streams(&self, view: &State) -> BTreeSet<Endpoint> {
        let is_implied = |stream: &Stream| {
            stream.spec.source.topic.starts_with(DEAD_LETTER_PREFIX)
                && view.link_of_stream(stream).is_some_and(|link| link.spec.is_implied(Protection::DeadLetters))
        };
        let streams = view.streams.values().filter(|stream| self.includes_stream(view, stream) && !is_implied(stream));
        let ends = streams.flat_map(|Stream { spec, .. }| {
            [&spec.source, &spec.target].into_iter().chain(&spec.delivery.dead_letters)
        });
        ends.filter(|end| !topic_name::is_system(&end.topic))
            .filter_map(|end| Some(matched(&view.instances.get(&end.instance)?.spec, &end.topic)))
            .collect()
    }

    /// Rejects any further topic or pattern. `named` has the form that patterns match.
    pub(super) fn expect_own_topics(
        &self,
        whole: &State,
        named: impl IntoIterator<Item = Endpoint>,
    ) -> Result<(), Error> {
        if !self.has_no_topics() {
            return Ok(());
        }
        let own = self.topics_of_streams(whole);
        let further = named.into_iter().find(|topic| !own.contains(topic) && !self.includes_namesake(topic));
        let Some(Endpoint { instance, topic }) = further else { return Ok(()) };
        let user = &self.user;
        Err(Error::Forbidden(format!(
            "user {user} may only use the topics of its streams and topics with such names, not {instance}/{topic}: \
             an administrator names all topics of the user with causeway user update {user} --topics"
        )))
    }

    /// Rejects a new or changed link that can reach further topics than before.
    pub(super) fn expect_own_link_topics(
        &self,
        whole: &State,
        before: Option<&LinkSpec>,
        link: &LinkSpec,
    ) -> Result<(), Error> {
        let mut named = topics_of_link(link);
        let mut letters = letters_of_link(whole, link);
        if let Some(before) = before {
            let (old, new) = (before.as_chosen(), link.as_chosen());
            let keeps_out = |old: &Selection, new: &Selection| old.exclude.iter().all(|one| new.exclude.contains(one));
            if selects_no_more(before, link) && before.mapping == link.mapping {
                named.clear();
            } else if keeps_out(&old.topics, &new.topics) && keeps_out(&old.dead_letters, &new.dead_letters) {
                let known = topics_of_link(before);
                named.retain(|topic| !known.contains(topic));
            }
            let known = letters_of_link(whole, before);
            letters.retain(|topic| !known.contains(topic));
        }
        self.expect_own_topics(whole, named.into_iter().chain(letters))
    }
}

/// True if a changed link can only select topics that it selected before.
pub(crate) fn selects_no_more(before: &LinkSpec, after: &LinkSpec) -> bool {
    let (before, after) = (before.as_chosen(), after.as_chosen());
    before.topics.covers(&after.topics)
        && before.dead_letters.covers(&after.dead_letters)
        && (before.delayed || !after.delayed)
}

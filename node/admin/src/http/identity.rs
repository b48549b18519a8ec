//! Authenticated user of a request, and the part of the cluster that the user can see.
//!
//! Handlers that take an [`Identity`] work on [`Identity::view`]. It contains no streams and links outside the user's
//! scope, so those can be neither seen nor named. Handlers check topics in requests with [`Identity::expect_topics`].
//! Permissions of roles are in [`super::permission`].

use std::collections::BTreeSet;
use std::future::{Ready, ready};
use std::net::IpAddr;
use std::sync::Arc;

use actix_web::dev::Payload;
use actix_web::{FromRequest, HttpMessage as _, HttpRequest};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::InstanceSpec;
use causeway_core::link::LinkSpec;
use causeway_core::name::Name;
use causeway_core::outcome::Refusal;
use causeway_core::privacy::Audience;
use causeway_core::state::State;
use causeway_core::stream::{Stream, StreamSpec};
use causeway_core::topic::{DEAD_LETTER_PREFIX, Endpoint};
use causeway_core::user::{Role, User, UserSpec};
use causeway_dr::context::Asker;

use crate::http::answer::{Error, RequestFault};
use crate::http::scope::{Scope, letters_of_link, matched, topics_of_link};

pub(crate) mod events;
pub(crate) mod own_topics;
mod team;

/// Authenticated user of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub user: Name,
    pub role: Role,
    /// True if the credentials expire.
    pub is_temporary: bool,
    /// Address of the client, if known.
    pub address: Option<IpAddr>,
    /// All limits, in the order in which they were set. None of them is empty.
    scopes: Vec<Scope>,
    team: Option<team::Team>,
}

impl Identity {
    /// A registered user.
    #[must_use]
    pub fn of(user: &User) -> Self {
        let UserSpec { name, role, streams, topics, .. } = user.spec.clone();
        let team = team::Team::of(&user.spec);
        let scope = match team.as_ref().filter(|_| streams.is_empty()) {
            Some(team) => Scope { streams, topics: team.topics.clone(), has_no_streams: true },
            None => Scope { streams, topics, has_no_streams: false },
        };
        Self { team, ..Self::administrator(name).narrowed(role, scope) }
    }

    /// Owner of a token of the cluster itself.
    #[must_use]
    pub fn administrator(name: Name) -> Self {
        Self { user: name, role: Role::Admin, is_temporary: false, address: None, scopes: Vec::new(), team: None }
    }

    /// Restricts the role, the streams and the topics.
    #[must_use]
    pub fn narrowed(mut self, role: Role, scope: Scope) -> Self {
        self.role = self.role.min(role);
        self.scopes.extend(Some(scope).filter(|scope| !scope.is_empty()));
        self
    }

    /// Adds the address of the client.
    #[must_use]
    pub fn asking_from(mut self, address: Option<IpAddr>) -> Self {
        self.address = address;
        self
    }

    /// True if the user can see all streams and topics.
    #[must_use]
    pub fn sees_everything(&self) -> bool {
        self.scopes.is_empty()
    }

    /// The user as the judge of moves needs it. `view` is the part of the `whole` state that the user may see.
    pub(crate) fn asker<'a>(&self, whole: &'a State, view: &'a State) -> Asker<'a> {
        let sees_users = self.sees_everything() && self.role >= Role::Operator;
        Asker { sees_users, audience: self.audience(), ..Asker::now(whole, view, self.sees_everything()) }
    }

    /// True if the user may see the messages and events in scope, and texts that can quote them.
    #[must_use]
    pub fn sees_messages(&self) -> bool {
        self.role >= Role::Operator
    }

    #[must_use]
    pub fn audience(&self) -> Audience {
        if self.sees_messages() { Audience::Operators } else { Audience::Everyone }
    }

    /// True if the user can use some topics only.
    #[must_use]
    pub fn is_limited_to_topics(&self) -> bool {
        self.scopes.iter().any(|scope| scope.has_no_streams || !scope.topics.is_empty())
    }

    /// True if the user is limited to streams, and nobody has said which topics belong to them. Topics that were given
    /// later, to temporary credentials, add nothing to that.
    #[must_use]
    pub fn has_no_topics(&self) -> bool {
        self.scopes.first().is_some_and(|scope| scope.topics.is_empty())
    }

    /// True if a stream or link with this name is in scope.
    #[must_use]
    pub fn includes(&self, name: &Name) -> bool {
        self.scopes.iter().all(|scope| scope.includes(name))
    }

    /// True if a topic of an instance is in scope.
    #[must_use]
    pub fn includes_topic(&self, instance: &InstanceSpec, topic: &str) -> bool {
        !self.is_limited_to_topics() || self.includes_matched(&matched(instance, topic))
    }

    fn includes_matched(&self, topic: &Endpoint) -> bool {
        self.scopes.iter().all(|scope| scope.includes_topic(topic))
    }

    /// True if a stream in the user's scope could have the name of this topic, or of everything that a pattern for
    /// topics matches.
    #[must_use]
    pub fn includes_namesake(&self, topic: &Endpoint) -> bool {
        self.scopes.iter().all(|scope| scope.includes_namesake(topic))
    }

    /// True if the stream's own name or that of its link is in scope, and all of its topics are.
    #[must_use]
    pub fn includes_stream(&self, view: &State, stream: &Stream) -> bool {
        let is_named =
            self.includes(&stream.spec.name) || stream.link.as_ref().is_some_and(|member| self.includes(&member.link));
        is_named && self.includes_topics_of(view, &stream.spec)
    }

    /// True if all topics of a stream are in scope.
    pub(super) fn includes_topics_of(&self, view: &State, spec: &StreamSpec) -> bool {
        let is_included = |end: &Endpoint| {
            let instance = view.instances.get(&end.instance);
            instance.is_some_and(|instance| self.includes_topic(&instance.spec, &end.topic))
        };
        let mut ends = [&spec.source, &spec.target].into_iter().chain(&spec.delivery.dead_letters);
        !self.is_limited_to_topics() || ends.all(is_included)
    }

    /// Identity of the user, without further limits of these credentials.
    pub(super) fn without_further_limits(&self) -> Self {
        Self { scopes: self.scopes.iter().take(1).cloned().collect(), ..self.clone() }
    }

    /// Rejects a new stream or link that its creator could not see.
    ///
    /// # Errors
    /// [`Error::Forbidden`].
    pub fn expect_included(&self, name: &Name) -> Result<(), Error> {
        if self.includes(name) {
            return Ok(());
        }
        if self.has_only_buses() {
            return Err(self.lacks_bus());
        }
        let names = listed(self.scopes.iter().map(|scope| &scope.streams));
        Err(Error::Forbidden(format!(
            "user {} may only have streams, links and buses that are called {names}",
            self.user
        )))
    }

    /// Rejects a request that names topics outside the scope, each with its instance. Comes before any validation that
    /// could tell something about them. Instances that do not exist are left to validation.
    ///
    /// # Errors
    /// [`Error::Forbidden`].
    pub fn expect_topics<'a>(
        &self,
        view: &State,
        named: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), Error> {
        let named = Vec::from_iter(named);
        self.expect_matching_topics(view, named.iter().copied())?;
        let end = |(at, topic): (&str, &str)| Some(Endpoint { instance: Name::new(at).ok()?, topic: topic.to_owned() });
        let ends = Vec::from_iter(named.into_iter().filter_map(end));
        self.expect_own_events(view, &ends)?;
        let shown = |end: &Endpoint| Some(matched(&view.instances.get(&end.instance)?.spec, &end.topic));
        self.expect_own_topics(view, ends.iter().filter(|end| !end.topic.is_empty()).filter_map(shown))
    }

    /// Checks only the patterns, which is enough for putting events.
    pub(crate) fn expect_matching_topics<'a>(
        &self,
        view: &State,
        named: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), Error> {
        let registered = |name: &str| view.instances.get(&Name::new(name).ok()?).map(|instance| &instance.spec);
        let named = named.into_iter().filter(|(_, topic)| !topic.is_empty());
        let mut ends = named.filter_map(|(instance, topic)| Some((registered(instance)?, topic)));
        let foreign = ends.find(|(instance, topic)| !self.includes_topic(instance, topic));
        foreign.map_or(Ok(()), |(instance, topic)| Err(self.lacks_topic(&instance.name, topic)))
    }

    /// Rejects a link that could copy topics outside the scope.
    ///
    /// # Errors
    /// [`Error::Forbidden`].
    pub fn expect_link(&self, view: &State, link: &LinkSpec) -> Result<(), Error> {
        let mut topics = topics_of_link(link).into_iter().chain(letters_of_link(view, link));
        let foreign = topics.find(|topic| !self.includes_matched(topic));
        foreign.map_or(Ok(()), |Endpoint { instance, topic }| Err(self.lacks_topic(&instance, &topic)))
    }

    fn lacks_topic(&self, instance: &Name, topic: &str) -> Error {
        let topics = listed(self.scopes.iter().map(|scope| &scope.topics));
        Error::Forbidden(format!("user {} may only use the topics {topics}, not {instance}/{topic}", self.user))
    }

    /// Removes the name of a stream outside the scope from an error.
    #[must_use]
    pub fn reported(&self, error: Error) -> Error {
        let message = "another stream copies between these topics already: every message that both take would be stored \
                       twice";
        let unnamed = || RequestFault::of(ErrorCode::DuplicateStream, "target.topic", message);
        // A name in scope does not show whether the topics are.
        let is_hidden = |twin: &Name| self.is_limited_to_topics() || !self.includes(twin);
        match error {
            Error::Refused(Refusal::DuplicateStream(twin)) if is_hidden(&twin) => Error::Invalid(vec![unnamed()]),
            Error::Invalid(faults) if !self.sees_everything() => {
                let reported =
                    |fault: RequestFault| if fault.code == ErrorCode::DuplicateStream { unnamed() } else { fault };
                Error::Invalid(faults.into_iter().map(reported).collect())
            }
            error => error,
        }
    }

    /// Names of the links in the user's scope.
    #[must_use]
    pub fn links<'a>(&self, whole: &'a State) -> BTreeSet<&'a Name> {
        // A link may still have streams of topics that it does not select any more.
        // Those of delayed messages and dead letters do not count: every link has them by default.
        let is_of_topic =
            |stream: &&Stream| !stream.keeps_delayed() && !stream.spec.source.topic.starts_with(DEAD_LETTER_PREFIX);
        let foreign = whole.streams.values().filter(is_of_topic);
        let foreign = foreign.filter(|stream| !self.includes_topics_of(whole, &stream.spec));
        let foreign: BTreeSet<&Name> = foreign.filter_map(|stream| Some(&stream.link.as_ref()?.link)).collect();
        let seen = whole.links.iter().filter(|(name, link)| {
            self.includes(name) && !foreign.contains(name) && self.expect_link(whole, &link.spec).is_ok()
        });
        seen.map(|(name, _)| name).collect()
    }

    /// The committed state without the streams, links and sites outside the user's scope.
    #[must_use]
    pub fn view(&self, whole: Arc<State>) -> Arc<State> {
        if self.sees_everything() {
            return whole;
        }
        let mut seen = State::clone(&whole);
        seen.streams.retain(|_, stream| self.includes_stream(&whole, stream));
        let links = self.links(&whole);
        seen.links.retain(|name, _| links.contains(name));
        seen.sites.retain(|name, site| self.includes(name) && site.spec.links().all(|(_, link)| links.contains(link)));
        // The summary of the last operation may name links that have left the site.
        for operation in seen.sites.values_mut().filter_map(|site| site.operation.as_mut()) {
            operation.moves.retain(|one| links.contains(&one.link));
        }
        let ids: BTreeSet<_> = seen.streams.values().map(|stream| stream.id).collect();
        seen.partitions.retain(|partition, _| ids.contains(&partition.stream));
        Arc::new(seen)
    }
}

/// Formats lists of patterns of which all apply, such as `orders* or payments* and *-eu`.
fn listed<'a, P: ToString + 'a>(lists: impl Iterator<Item = &'a Vec<P>>) -> String {
    let lists = lists.filter(|patterns| !patterns.is_empty());
    let lists = lists.map(|patterns| patterns.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or "));
    lists.collect::<Vec<_>>().join(" and ")
}

/// Set by the middleware. Without it, the request is not authenticated.
impl FromRequest for Identity {
    type Error = Error;
    type Future = Ready<Result<Self, Error>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        ready(request.extensions().get::<Self>().cloned().ok_or(Error::Unauthenticated))
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::user::{NamePattern, TopicPattern};

    use super::*;
    use crate::tests::{Fixture, name, two_streams};

    fn streams(texts: &[&str]) -> Scope {
        Scope::of_streams(texts.iter().map(|text| NamePattern::new(*text).unwrap()).collect())
    }

    fn topics(text: &str) -> Scope {
        Scope { topics: vec![TopicPattern::new(text).unwrap()], ..Scope::default() }
    }

    #[test]
    fn a_scope_hides_streams_and_their_partitions() {
        let whole = Arc::new(two_streams());
        let all = Identity::administrator(name("admin"));
        assert!(Arc::ptr_eq(&all.view(Arc::clone(&whole)), &whole));
        let some = all.narrowed(Role::Operator, streams(&["ord*", "x"]));
        let seen = some.view(Arc::clone(&whole));
        assert_eq!(seen.streams.keys().collect::<Vec<_>>(), [&name("orders")]);
        assert_eq!((seen.partitions.len(), whole.partitions.len()), (2, 3));
        assert!(some.expect_included(&name("orders-2")).is_ok());
        let refused = some.expect_included(&name("payments")).unwrap_err().to_string();
        assert_eq!(refused, "user admin may only have streams, links and buses that are called ord* or x");
    }

    #[test]
    fn streams_and_links_with_other_topics_are_hidden() {
        let whole = Arc::new(Fixture::with_a_link().cluster.view_now());
        let seen = |text: &str| {
            let user = Identity::administrator(name("ann")).narrowed(Role::Admin, topics(text));
            assert!(!user.sees_everything());
            let view = user.view(Arc::clone(&whole));
            let streams: Vec<String> = view.streams.keys().map(ToString::to_string).collect();
            (streams.join(" "), view.links.len())
        };
        assert_eq!(seen("refunds"), ("dr.refunds".to_owned(), 0), "the link copies others as well");
        assert_eq!(seen("qingdao/*"), (String::new(), 0), "not at the target");
        assert_eq!(seen("*"), ("dr.refunds orders payments".to_owned(), 1));
        let mut elsewhere = State::clone(&whole);
        let letters = Endpoint { instance: name("hohhot"), topic: "dead".to_owned() };
        elsewhere.streams.get_mut(&name("orders")).unwrap().spec.delivery.dead_letters = Some(letters);
        let user = Identity::administrator(name("ann")).narrowed(Role::Admin, topics("orders"));
        assert_eq!([&whole, &Arc::new(elsewhere)].map(|whole| user.view(Arc::clone(whole)).streams.len()), [1, 0]);
    }

    #[test]
    fn a_duplicate_is_named_to_users_who_see_it() {
        let reported = |scope: Scope, twin: &str| {
            let user = Identity::administrator(name("ann")).narrowed(Role::Operator, scope);
            user.reported(Error::Refused(Refusal::DuplicateStream(name(twin)))).answer().error.message
        };
        assert!(reported(streams(&["ord*"]), "orders").contains("orders"));
        assert!(!reported(streams(&["ord*"]), "payments").contains("payments"));
        assert!(!reported(topics("orders"), "orders").contains("orders"), "its topics may be others");
    }

    #[test]
    fn to_narrow_never_widens() {
        let viewer = Identity::administrator(name("a")).narrowed(Role::Viewer, streams(&["a*"]));
        let narrower = viewer.narrowed(Role::Admin, streams(&["*b"]));
        assert_eq!(narrower.role, Role::Viewer);
        assert_eq!(["ab", "a", "b"].map(|text| narrower.includes(&name(text))), [true, false, false]);
        let with_topics = narrower.narrowed(Role::Viewer, topics("*"));
        assert!(with_topics.has_no_topics(), "nobody gives topics to oneself");
        let given = Identity::administrator(name("a")).narrowed(Role::Operator, topics("a*"));
        assert!(!given.narrowed(Role::Operator, streams(&["a"])).has_no_topics());
    }
}

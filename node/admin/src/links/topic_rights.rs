//! Rights over the topics of a link, which its operations close to producers, open, and give access rules.
//!
//! A user who is limited to topics sees only links within them, and may operate those. A user who is limited to streams
//! alone may operate a link in scope if somebody with rights over its topics has chosen them. If such a user has chosen
//! them, each topic needs a name that a stream in scope could have. So making a link gives no rights over its topics.

use std::sync::Arc;

use causeway_api::about::TOPICS_CHOSEN_BY;
use causeway_core::link::{LinkSpec, Protection};
use causeway_core::state::State;
use causeway_core::topic::Endpoint;

use crate::http::answer::Error;
use crate::http::identity::Identity;
use crate::http::identity::own_topics::selects_no_more;
use crate::http::scope::{letters_of_link, topics_of_link};

/// Notes in a new or changed link who chose its topics, if that user is limited. Then gives it the defaults that it may
/// have.
pub(crate) fn with_origin(who: &Identity, view: &State, before: Option<&LinkSpec>, mut wanted: LinkSpec) -> LinkSpec {
    let is_limited = !who.sees_everything();
    // A policy can send the messages of any topic elsewhere, as dead letters.
    let letters = |link: &LinkSpec| !letters_of_link(view, link).is_empty();
    let redirects = |before: &LinkSpec| is_limited && before.policies != wanted.policies && letters(&wanted);
    let syncs_more_groups = |before: &LinkSpec| {
        is_limited && before.is_implied(Protection::SyncSettings) && !before.groups.covers(&wanted.groups)
    };
    let is_no_more =
        |before: &&LinkSpec| selects_no_more(before, &wanted) && !redirects(before) && !syncs_more_groups(before);
    wanted.extensions.limited_to = match before.filter(is_no_more) {
        Some(before) => before.extensions.limited_to.clone(),
        None => is_limited.then(|| who.user.clone()),
    };
    let chosen_by = match before.filter(|before| selects_no_more(before, &wanted)) {
        Some(before) => before.about.annotations.get(TOPICS_CHOSEN_BY).cloned(),
        None => who.has_no_topics().then(|| who.user.to_string()),
    };
    if let Some(user) = chosen_by {
        Arc::make_mut(&mut wanted.about).annotations.insert(TOPICS_CHOSEN_BY.to_owned(), user);
    }
    view.with_defaults(wanted)
}

/// Checks that a user may close the topics of a link, open them, and change who may send to them.
///
/// # Errors
/// [`Error::Forbidden`].
pub(crate) fn expect_rights(who: &Identity, link: &LinkSpec) -> Result<(), Error> {
    if !who.has_no_topics() || !link.about.annotations.contains_key(TOPICS_CHOSEN_BY) {
        return Ok(());
    }
    let foreign = topics_of_link(link).into_iter().find(|topic| !who.includes_namesake(topic));
    let Some(Endpoint { topic, .. }) = foreign else { return Ok(()) };
    let (user, name) = (&who.user, &link.name);
    Err(Error::Forbidden(format!(
        "user {user} has no rights over the topics {topic} of link {name}, only over streams: an administrator gives \
         them with causeway user update {user} --topics '{topic}'"
    )))
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;
    use causeway_core::command::Command;
    use causeway_core::link::FoundTopic;
    use causeway_core::stream::StreamSpec;
    use causeway_core::user::{NamePattern, Role, TopicPattern, UserSpec};
    use serde_json::{Value, json};

    use super::*;
    use crate::http::auth::token_hash;
    use crate::server::router_tests::{Ask, run};
    use crate::tests::{Fixture, name, orders};

    const OPERATIONS: [(&str, &str); 8] = [
        (":switchover?to=hohhot&dry_run=true", ""),
        (":switchover?to=hohhot&fence_users=shop", ""),
        (":failover?to=hohhot&force=true", ""),
        (":abort", ""),
        (":align", ""),
        ("/drill", "billing"),
        ("/drill:end", ""),
        ("/groups/billing:follow", ""),
    ];

    /// A cluster with an operator who is limited to some streams, and to topics if there are any.
    fn fixture(streams: &str, topics: &[&str]) -> Fixture {
        let fixture = Fixture::with_a_link();
        let spec = UserSpec {
            name: name("ann"),
            role: Role::Operator,
            streams: vec![NamePattern::new(streams).unwrap()],
            topics: topics.iter().map(|topic| TopicPattern::new(*topic).unwrap()).collect(),
            extensions: Default::default(),
        };
        fixture.cluster.apply(Command::put_user(spec, None));
        fixture.cluster.apply(Command::PutUserToken { user: name("ann"), hash: Some(token_hash("of ann")) });
        fixture
    }

    async fn ask(fixture: &Fixture, method: Method, path: &str, body: Value, headers: &[(&str, &str)]) -> (u16, Value) {
        let headers: Vec<_> = headers.iter().copied().chain([("Authorization", "Bearer of ann")]).collect();
        let (status, _, answer) = run(fixture, vec![Ask(method, path, Some(body), &headers)]).await.remove(0);
        (status.as_u16(), answer)
    }

    /// Creates a link as the operator, lets it follow a topic, and returns the errors of all operations.
    async fn operated(fixture: &Fixture, link: &str, topic: &str) -> Vec<String> {
        let body = json!({ "name": link, "source": "qingdao", "target": "hohhot", "topics": { "include": [topic] } });
        let (status, answer) = ask(fixture, Method::POST, "/v1/links", body, &[]).await;
        assert_eq!((status, &answer["about"]), (201, &Value::Null), "{answer}");
        let end = |instance: &str| Endpoint { instance: name(instance), topic: topic.to_owned() };
        let found = FoundTopic { topic: topic.to_owned(), source: end("qingdao"), target: end("hohhot") };
        let id = fixture.cluster.view_now().links[&name(link)].id;
        fixture.cluster.apply(Command::FollowTopic { link: id, found });
        errors(fixture, link).await
    }

    async fn errors(fixture: &Fixture, link: &str) -> Vec<String> {
        let mut codes = Vec::new();
        for (operation, group) in OPERATIONS {
            let body = if group.is_empty() { json!({}) } else { json!({ "groups": [group] }) };
            let (_, answer) = ask(fixture, Method::POST, &format!("/v1/links/{link}{operation}"), body, &[]).await;
            codes.push(answer["error"]["code"].as_str().unwrap().to_owned());
        }
        codes
    }

    /// Creates a stream from qingdao to hohhot, as an administrator would.
    fn give_stream(fixture: &Fixture, stream: &str, [source, target]: [&str; 2]) {
        let end = |instance: &str, topic: &str| Endpoint { instance: name(instance), topic: topic.to_owned() };
        let (source, target) = (end("qingdao", source), end("hohhot", target));
        fixture.cluster.apply(Command::create_stream(StreamSpec {
            name: name(stream),
            source,
            target,
            ..orders().spec
        }));
    }

    #[actix_web::test]
    async fn a_user_without_topics_reaches_only_those_of_its_streams_and_their_namesakes() {
        let stream = |source: &str, target: &str| {
            let (source, target) =
                (json!({ "instance": "qingdao", "topic": source }), json!({ "instance": "hohhot", "topic": target }));
            json!({ "name": "pay-new", "source": source, "target": target })
        };
        let link = |topic: &str| {
            let topics = json!({ "include": [topic] });
            json!({ "name": "pay-new", "source": "qingdao", "target": "hohhot", "topics": topics })
        };
        let preview = |topic: &str| json!({ "source": { "instance": "qingdao", "topic": topic } });
        for (path, body, is_refused) in [
            ("/v1/streams", stream("pay-eu", "pay-eu"), false),
            ("/v1/streams", stream("invoices", "pay-copy"), false),
            ("/v1/streams", stream("salaries", "pay-copy"), true),
            ("/v1/streams", stream("pay-eu", "salaries"), true),
            ("/v1/streams:preview", preview("salaries"), true),
            ("/v1/streams:preview", preview("SCHEDULE_TOPIC_XXXX"), true),
            ("/v1/instances/qingdao:test?topic=salaries&round_trip=true", json!({}), true),
            ("/v1/links", link("salaries"), true),
            ("/v1/links", link("*"), true),
        ] {
            let limited = fixture("pay-*", &[]);
            give_stream(&limited, "pay-in", ["invoices", "pay-in"]);
            let (status, answer) = ask(&limited, Method::POST, path, body.clone(), &[]).await;
            assert_eq!(status, if is_refused { 403 } else { 201 }, "{body}: {answer}");
        }
        let with_all = fixture("pay-*", &["*"]);
        assert_eq!(ask(&with_all, Method::POST, "/v1/streams", stream("salaries", "pay-copy"), &[]).await.0, 201);
    }

    #[actix_web::test]
    async fn who_makes_a_link_gets_no_rights_over_its_topics() {
        let fixture = fixture("pay-*", &[]);
        give_stream(&fixture, "pay-in", ["invoices", "pay-in"]);
        give_stream(&fixture, "pay-out", ["pay-out", "invoices"]);
        assert_eq!(operated(&fixture, "pay-theirs", "invoices").await, ["CWY-0207"; OPERATIONS.len()]);
        assert!(fixture.cluster.view_now().links.values().all(|link| link.operation.is_none()));
        // Nothing answers at the instances of the fixture.
        let own = operated(&fixture, "pay-own", "pay-eu").await;
        assert!(!own.contains(&"CWY-0207".to_owned()), "{own:?}");
    }

    #[actix_web::test]
    async fn links_that_others_have_set_up_are_operated_as_before() {
        let fixture = fixture("dr", &[]);
        let allowed = errors(&fixture, "dr").await;
        assert!(!allowed.contains(&"CWY-0207".to_owned()), "{allowed:?}");
        // Fewer topics need no new rights, more of them do.
        for (exclude, expected) in [(json!(["*-test", "stock"]), 200), (json!([]), 403)] {
            let version = fixture.cluster.view_now().links[&name("dr")].version.to_string();
            let link =
                json!({ "name": "dr", "source": "qingdao", "target": "hohhot", "topics": { "exclude": exclude } });
            let (status, answer) = ask(&fixture, Method::PUT, "/v1/links/dr", link, &[("If-Match", &version)]).await;
            assert_eq!(status, expected, "{answer}");
            assert!(!errors(&fixture, "dr").await.contains(&"CWY-0207".to_owned()), "{exclude}");
        }
    }

    #[actix_web::test]
    async fn topics_of_a_user_can_be_operated_and_no_others_linked() {
        let fixture = fixture("pay-*", &["invoices*"]);
        let own = operated(&fixture, "pay-invoices", "invoices").await;
        assert!(!own.contains(&"CWY-0207".to_owned()), "{own:?}");
        for topics in [json!({}), json!({ "include": ["orders"] }), json!({ "include": ["invoices", "inv*"] })] {
            let body = json!({ "name": "pay-2", "source": "qingdao", "target": "hohhot", "topics": topics });
            let (status, answer) = ask(&fixture, Method::POST, "/v1/links", body, &[]).await;
            assert_eq!((status, &answer["error"]["code"]), (403, &json!("CWY-0207")), "{topics}: {answer}");
        }
    }
}

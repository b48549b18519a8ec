//! Tests of server-sent events, chunk by chunk.

use std::future::poll_fn;
use std::pin::Pin;

use actix_web::App;
use actix_web::body::{BoxBody, MessageBody as _};
use actix_web::middleware::from_fn;
use actix_web::test::{TestRequest, init_service, try_call_service};
use causeway_core::command::Command;
use causeway_core::user::{Role, UserSpec};
use serde_json::Value;

use crate::http::{auth, guard};
use crate::server::{self, access};
use crate::streams::watch::*;
use crate::tests::{Fixture, NOW, TOKEN, name};

/// An open response.
struct Watching(Pin<Box<BoxBody>>);

impl Watching {
    async fn begin(site: &Data<AppState>, query: &str, token: &str) -> Self {
        let app = App::new()
            .configure(|config| server::routes(config, site))
            .wrap(from_fn(access::require_token))
            .wrap(from_fn(guard::protect));
        let headers = [("Host", "localhost"), ("Authorization", &format!("Bearer {token}"))];
        let request = TestRequest::get().uri(&format!("/v1/watch{query}"));
        let request = headers.into_iter().fold(request, |request, header| request.insert_header(header));
        let answer = try_call_service(&init_service(app).await, request.to_request()).await.unwrap();
        assert_eq!(answer.headers().get("content-type").unwrap(), "text/event-stream");
        Self(Box::pin(answer.into_body().boxed()))
    }

    /// Events of the next chunk as `kind name`. None at the end.
    async fn next(&mut self) -> Option<Vec<String>> {
        let piece = poll_fn(|context| self.0.as_mut().poll_next(context)).await?.unwrap();
        let text = String::from_utf8(piece.to_vec()).unwrap();
        assert!(text.ends_with("\n\n"), "{text}");
        let event = |event: &str| {
            let (kind, data) = event.split_once('\n').unwrap();
            let data: Value = serde_json::from_str(data.strip_prefix("data: ").unwrap()).unwrap();
            let about = data["name"].as_str().unwrap_or_default();
            let state = data["state"].as_str().unwrap_or_default();
            format!("{} {about} {state}", kind.strip_prefix("event: ").unwrap()).trim_end().to_owned()
        };
        Some(text.trim_end().split("\n\n").map(event).collect())
    }
}

fn site(fixture: &Fixture) -> Data<AppState> {
    Data::new(AppState::new(fixture.context()))
}

#[actix_web::test]
async fn every_stream_is_reported_first_and_then_what_changes() {
    let fixture = Fixture::with_two_streams();
    let site = site(&fixture);
    let mut watching = Watching::begin(&site, "", TOKEN).await;
    assert!(site.looks.are_wanted());
    let look = || server::look(&site, NOW);
    look();
    let first = watching.next().await.unwrap();
    let reported: Vec<&str> =
        first.iter().map(|event| event.rsplit_once(' ').map_or(&**event, |(reported, _)| reported)).collect();
    assert_eq!(reported, ["stream orders", "stream payments", "look"]);
    look();
    assert_eq!(watching.next().await.unwrap(), ["look"], "nothing has changed");
    fixture.cluster.apply(Command::PauseStream { name: name("orders") });
    look();
    // No client has received that snapshot before the next one, which includes it.
    fixture.cluster.apply(Command::DeleteStream { name: name("payments") });
    look();
    assert_eq!(watching.next().await.unwrap(), ["removed payments", "stream orders paused", "look"]);
    site.looks.end();
    assert_eq!(watching.next().await, None, "the node stops");
    assert_eq!(Watching::begin(&site, "", TOKEN).await.0.size(), actix_web::body::BodySize::Stream);
}

#[actix_web::test]
async fn only_what_was_asked_for_and_may_be_seen_is_reported_and_only_as_long_as_the_token_is_good() {
    let fixture = Fixture::with_two_streams();
    let site = site(&fixture);
    let streams = vec!["pay*".to_owned().try_into().unwrap()];
    let spec =
        UserSpec { name: name("ann"), role: Role::Viewer, streams, topics: Vec::new(), extensions: Default::default() };
    fixture.cluster.apply(Command::put_user(spec, None));
    let token = |text: &str| Command::PutUserToken { user: name("ann"), hash: Some(auth::token_hash(text)) };
    fixture.cluster.apply(token("of ann"));
    let mut of_ann = Watching::begin(&site, "", "of ann").await;
    let topics = vec!["orders".to_owned().try_into().unwrap()];
    let spec =
        UserSpec { name: name("bob"), role: Role::Viewer, streams: Vec::new(), topics, extensions: Default::default() };
    fixture.cluster.apply(Command::put_user(spec, None));
    fixture.cluster.apply(Command::PutUserToken { user: name("bob"), hash: Some(auth::token_hash("of bob")) });
    let mut of_bob = Watching::begin(&site, "", "of bob").await;
    let mut asked = Watching::begin(&site, "?streams=ord*&figures=false", TOKEN).await;
    server::look(&site, NOW);
    let all = [(&mut of_ann, "stream payments"), (&mut of_bob, "stream orders"), (&mut asked, "stream orders")];
    for (watching, expected) in all {
        let reported = watching.next().await.unwrap();
        assert!(reported.len() == 2 && reported[0].starts_with(expected), "{reported:?}");
    }
    fixture.cluster.apply(token("another one"));
    server::look(&site, NOW);
    assert_eq!(of_ann.next().await, None);
    assert_eq!(asked.next().await.unwrap(), ["look"]);
}

#[actix_web::test]
async fn there_is_room_for_so_many_and_for_everybody() {
    let fixture = Fixture::with_two_streams();
    let site = site(&fixture);
    let take = |user: &str| ClientSlot::take(&site.looks.watchers, &name(user), (MAXIMUM_WATCHERS, MAXIMUM_OF_A_USER));
    let of_one: Vec<ClientSlot> = (0..MAXIMUM_OF_A_USER).map(|_| take("ann").unwrap()).collect();
    assert!(take("ann").is_err());
    let others = MAXIMUM_WATCHERS - MAXIMUM_OF_A_USER - 1;
    let of_others: Vec<ClientSlot> = (0..others).map(|number| take(&format!("user-{number}")).unwrap()).collect();
    let last = Watching::begin(&site, "", TOKEN).await;
    assert!(take("bob").is_err());
    drop(last);
    assert!(take("bob").is_ok(), "who goes leaves nothing behind");
    drop((of_one, of_others));
    assert!(site.looks.watchers.lock().unwrap().is_empty() && !site.looks.are_wanted());
}

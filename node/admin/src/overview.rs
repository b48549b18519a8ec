//! `GET /v1/overview`: totals and one page of streams, once or whenever there are new figures.
//!
//! All clients of an audience share one survey of the streams. Each only selects its page from it.

mod map;

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use actix_web::web::{Bytes, Data};
use actix_web::{HttpRequest, HttpResponse};
use causeway_api::overview::{Flow, Map, Overview, OverviewQuery, ShownState, StreamOrder, Totals};
use causeway_api::status::{RaftStatus, StatusQuery, StreamStatus};
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::privacy::Audience;
use causeway_core::state::State;
use causeway_dr::headline::{self, Situation};
use causeway_dr::health::Observed;
use causeway_dr::summary;
use causeway_replication::clock;
use causeway_runtime::status::survey::survey_for;
use causeway_texts::Language;

use crate::cluster::{nodes, status};
use crate::http::answer::{Answer, Error, json};
use crate::http::auth::Credentials;
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::language;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::http::routing::schema::OverviewEvent;
use crate::state::AppState;
use crate::state::looks::{ClientSlot, Row, Sums, Survey};
use crate::state::shared_status::{STREAMS_A_SECOND, revision};
use crate::streams::status::{statuses, total_rate, worst_rpo};

const DEFAULT_STREAMS: u8 = 50;
const MAXIMUM_STREAMS: u8 = 200;
const EVENTS: usize = 20;

/// Time for which lost events are shown, in milliseconds.
const RECENT_LOSS: i64 = 3_600_000;
/// Maximum number of clients that watch, and of those of one user.
const MAXIMUM_WATCHERS: (usize, usize) = (128, 100);
/// Interval at which a watcher looks for a new survey.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/overview", show, Permission::Viewer)
            .query::<OverviewQuery>()
            .answer::<Overview>()
            .answer_as::<OverviewEvent>("text/event-stream"),
    ]
}

async fn show(site: Data<AppState>, who: Identity, request: HttpRequest) -> Answer {
    let mut query: OverviewQuery = read_query(&request)?;
    if query.limit > Some(MAXIMUM_STREAMS) {
        return Err(Error::field(ErrorCode::InvalidRequest, "limit", format!("it is 0 to {MAXIMUM_STREAMS}")));
    }
    query.search = query.search.trim().to_lowercase();
    if !query.watch {
        map::ask_instances(&site, false);
        map::await_answers(&site).await;
        return Ok(json(&overview(&site, &current(&site, who.audience()), &who, &query)));
    }
    let watcher = Watcher {
        _slot: ClientSlot::take(&site.looks.consoles, &who.user, MAXIMUM_WATCHERS)?,
        credentials: site.credentials(&request).ok_or(Error::Unauthenticated)?,
        language: language::of(&request),
        sent: None,
        site,
        query,
    };
    let events =
        futures::stream::unfold(
            watcher,
            |mut watcher| async move { Some((Ok::<_, !>(watcher.next().await?), watcher)) },
        );
    // Disables buffering in proxies, which would delay events.
    Ok(HttpResponse::Ok()
        .insert_header(("X-Accel-Buffering", "no"))
        .content_type("text/event-stream")
        .streaming(events))
}

struct Watcher {
    site: Data<AppState>,
    credentials: Credentials,
    language: Language,
    query: OverviewQuery,
    /// Time of the last survey that was sent.
    sent: Option<Instant>,
    _slot: ClientSlot,
}

impl Watcher {
    /// The next event. None when the node stops or the credentials end.
    async fn next(&mut self) -> Option<Bytes> {
        while !self.site.looks.are_over() {
            map::ask_instances(&self.site, true);
            let who = self.site.identity(&self.credentials)?;
            let survey = current(&self.site, who.audience());
            if self.sent.replace(survey.taken) != Some(survey.taken) {
                let overview = overview(&self.site, &survey, &who, &self.query);
                return Some(
                    ["event: overview\ndata: ", &language::written(self.language, &overview), "\n\n"].concat().into(),
                );
            }
            drop(survey);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        None
    }
}

/// The latest survey, or a new one if that is too old. A change by a user shows sooner than new figures do.
fn current(site: &AppState, audience: Audience) -> Arc<Survey> {
    let mut latest = site.looks.shared(audience).survey.lock().unwrap_or_else(PoisonError::into_inner);
    let view = site.context.cluster.view();
    let seconds = u32::try_from(view.streams.len() / STREAMS_A_SECOND).unwrap_or(u32::MAX);
    let is_fresh = |survey: &&Arc<Survey>| {
        let is_changed = revision(&survey.view) != revision(&view);
        let lifetime = Duration::from_secs(1).saturating_mul(seconds.saturating_add(u32::from(!is_changed)));
        survey.taken.elapsed() < lifetime.saturating_sub(POLL_INTERVAL / 10) && survey.health == site.health.revision()
    };
    if let Some(survey) = latest.as_ref().filter(is_fresh) {
        return Arc::clone(survey);
    }
    Arc::clone(latest.insert(Arc::new(take_survey(site, view, audience))))
}

fn take_survey(site: &AppState, view: Arc<State>, audience: Audience) -> Survey {
    let (context, at) = (&site.context, clock::now());
    let surveys = survey_for(audience, &view, &context.board);
    let history = site.history.lock().unwrap_or_else(PoisonError::into_inner);
    let (statuses, events) =
        (statuses(context, &view, &history, &surveys, StatusQuery::default(), at), history.events(audience));
    drop(history);
    let row = |(status, stream): (StreamStatus, &causeway_core::stream::Stream)| {
        let (source, target) = (&status.source, &status.target);
        let text =
            format!("{}\n{}/{}\n{}/{}", status.name, source.instance, source.topic, target.instance, target.topic);
        Row { text: text.to_lowercase(), link: stream.link.as_ref().map(|member| member.link.clone()), status }
    };
    let rows: Vec<Row> = statuses.into_iter().zip(view.streams.values()).map(row).collect();
    let (health, now) = (site.health.revision(), tokio::time::Instant::now());
    let last_answer = |stream| Some(context.rates.last_lag(stream)?.0);
    let observe =
        |name: &Name| (name.clone(), Observed::of(&view, (name, site.health.answer(name, now)), &surveys, last_answer));
    let observed: BTreeMap<Name, Observed> = view.instances.keys().map(observe).collect();
    let mut by_link = summary::by_link(surveys);
    let shown = |link: &causeway_core::link::Link| {
        summary::shown_with(&context.dr(), &view, link, by_link.get(&link.spec.name).map_or(&[][..], Vec::as_slice))
    };
    let links = view.links.values().map(shown).collect();
    let causes = view.links.iter().flat_map(|(name, link)| {
        headline::of_link(&context.dr(), &view, (link, by_link.remove(name).unwrap_or_default()), &observed)
    });
    let causes = causes.collect();
    drop(by_link);
    let readers = view
        .readers
        .iter()
        .filter_map(|(id, reader)| {
            Some((id.clone(), causeway_bus::status::of(audience, &view, &context.board.letters, id, reader)?.state))
        })
        .collect();
    let sums = sums(&view, &Vec::from_iter(&rows), &Vec::from_iter(view.links.values()));
    let (taken, nodes, instances) = (Instant::now(), nodes::shown(context), map::instances(site, &view, &observed));
    Survey { taken, at, health, nodes, instances, view, rows, sums, links, causes, readers, events }
}

fn overview(site: &AppState, survey: &Survey, who: &Identity, query: &OverviewQuery) -> Overview {
    let view = &survey.view;
    let is_seen = |name: &Name| {
        who.sees_everything() || view.streams.get(name).is_some_and(|stream| who.includes_stream(view, stream))
    };
    let mut rows: Vec<&Row> = survey.rows.iter().filter(|row| is_seen(&row.status.name)).collect();
    let seen = (!who.sees_everything()).then(|| who.links(view));
    let sees_link = |name: &Name| seen.as_ref().is_none_or(|seen| seen.contains(name));
    let own_links = Vec::from_iter(view.links.values().filter(|link| sees_link(&link.spec.name)));
    let Sums { totals, flows, arrows } =
        if who.sees_everything() { survey.sums.clone() } else { sums(view, &rows, &own_links) };
    let first = |state| rows.iter().copied().map(|row| &row.status).find(|status| ShownState::of(status) == state);
    let (faulted, blocked) = (first(ShownState::Faulted), first(ShownState::Blocked));
    let mut map = Map { instances: survey.instances.clone(), arrows };
    map::assign_roles(&mut map.instances, view, &own_links);
    let mut causes = survey.causes.clone();
    causes.retain(|cause| cause.link.as_ref().is_some_and(sees_link));
    rows.retain(|row| selects(query, row));
    sort(&mut rows, query.order);
    let page = rows.iter().skip(usize::try_from(query.skip).unwrap_or(usize::MAX));
    let mut links = survey.links.clone();
    links.retain(|link| query.link.as_ref().is_none_or(|name| link.name.as_str() == name));
    if !who.sees_everything() {
        links.retain(|link| sees_link(&link.name));
        map.instances.iter_mut().for_each(|instance| instance.clients = None);
        // The name of a site is not theirs to know, and its command not theirs to run.
        for cause in causes.iter_mut().filter(|cause| cause.site.as_ref().is_some_and(|site| !who.includes(site))) {
            (cause.site, cause.advice) = (None, None);
        }
        // The reasons can name other streams. `GET /v1/links/NAME` has them without those names.
        links.iter_mut().for_each(|link| link.left_out.clear());
    }
    let (mut readers, mut open_dead_letters, mut losing_readers) = (BTreeMap::new(), 0, 0);
    for (id, state) in survey.readers.iter().filter(|(id, _)| who.owns(view, &id.object())) {
        let Some(reader) = view.readers.get(id) else { continue };
        *readers.entry(*state).or_default() += 1;
        open_dead_letters += site.context.board.letters.of_target(view, id, reader);
        losing_readers += usize::from(reader.extensions.lost_at.is_some_and(|at| survey.at.0 - at.0 < RECENT_LOSS));
    }
    let situation = Situation {
        now: survey.at,
        no_majority: site.context.cluster.no_majority(),
        map: &map,
        totals: &totals,
        faulted,
        blocked,
        readers: &readers,
        open_dead_letters,
        is_limited: !who.sees_everything(),
        has_lost_events: losing_readers > 0,
    };
    Overview {
        causes: situation.causes(causes),
        map,
        at: survey.at,
        revision: revision(view),
        node: status::node(&site.context),
        raft: RaftStatus { nodes: view.nodes.len(), ..site.context.cluster.raft() },
        nodes: survey.nodes.clone(),
        instances: view.instances.len(),
        totals,
        flows,
        readers,
        open_dead_letters,
        losing_readers,
        links,
        selected: rows.len(),
        streams: page.take(query.limit.unwrap_or(DEFAULT_STREAMS).into()).map(|row| row.status.clone()).collect(),
        events: survey.events.iter().filter(|event| is_seen(&event.stream)).take(EVENTS).cloned().collect(),
    }
}

fn selects(query: &OverviewQuery, Row { status, text, link }: &Row) -> bool {
    query.stream.as_ref().is_none_or(|name| status.name.as_str() == name)
        && query.link.as_ref().is_none_or(|name| link.as_ref().is_some_and(|link| link.as_str() == name))
        && query.state.is_none_or(|state| ShownState::of(status) == state)
        && text.contains(&query.search)
}

/// Rows are in the order of their names, and stay so where they are equal.
fn sort(rows: &mut [&Row], order: StreamOrder) {
    let rate = |row: &Row| row.status.figures.copied_messages_per_second.unwrap_or(-1.0);
    match order {
        StreamOrder::Name => {}
        StreamOrder::State => rows.sort_by_cached_key(|row| {
            let state = ShownState::of(&row.status);
            if row.status.figures.failed_messages() > 0 { state.min(ShownState::Slow) } else { state }
        }),
        StreamOrder::Lag => rows.sort_by_cached_key(|row| row.status.figures.lag_messages.map(std::cmp::Reverse)),
        StreamOrder::Rate => rows.sort_by(|left, right| rate(right).total_cmp(&rate(left))),
    }
}

fn sums(view: &State, rows: &[&Row], links: &[&causeway_core::link::Link]) -> Sums {
    let mut by_regions: BTreeMap<(&Name, &Name), Vec<&Row>> = BTreeMap::new();
    for row in rows {
        by_regions.entry((&row.status.source.region, &row.status.target.region)).or_default().push(row);
    }
    let flows = by_regions.into_iter().map(|((source, target), rows)| Flow {
        source_region: source.clone(),
        target_region: target.clone(),
        totals: totals(&rows),
    });
    Sums { totals: totals(rows), flows: flows.collect(), arrows: map::arrows(view, rows, links) }
}

fn totals(rows: &[&Row]) -> Totals {
    let mut totals = Totals { streams: rows.len(), ..Totals::default() };
    let mut active = Vec::new();
    for Row { status, .. } in rows {
        let state = ShownState::of(status);
        *totals.states.entry(state).or_default() += 1;
        totals.copied_messages = totals.copied_messages.saturating_add(status.figures.copied_messages);
        totals.failed_messages = totals.failed_messages.saturating_add(status.figures.failed_messages());
        totals.uncounted_streams += usize::from(status.figures.open_dead_letters.is_none());
        active.extend((state != ShownState::Paused).then_some(&status.figures));
    }
    if !active.is_empty() {
        totals.copied_messages_per_second = total_rate(active.iter().copied());
        totals.rpo_seconds = worst_rpo(active.iter().copied());
        totals.lag_messages =
            active.iter().try_fold(0_u64, |sum, figures| Some(sum.saturating_add(figures.lag_messages?)));
    }
    totals
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;
    use serde_json::{Value, json};

    use crate::server::router_tests::{Ask, run};
    use crate::tests::{Fixture, running_gauge};

    fn names(overview: &Value) -> Vec<&str> {
        overview["streams"].as_array().unwrap().iter().map(|stream| stream["name"].as_str().unwrap()).collect()
    }

    #[actix_web::test]
    async fn a_query_selects_streams_and_leaves_the_totals_whole() {
        let fixture = Fixture::with_a_link();
        running_gauge(&fixture, fixture.cluster.view_now().partitions.keys().next().unwrap(), 10, 4);
        let queries = ["", "search=+HOHHOT/Pay", "link=dr", "stream=orders", "skip=1&limit=1", "state=faulted"];
        let paths = queries.map(|query| format!("/v1/overview?{query}"));
        let answers = run(&fixture, paths.iter().map(|path| Ask(Method::GET, path, None, &[])).collect()).await;
        let all = names(&answers[0].2);
        assert_eq!(all.len(), 3);
        let of_link = *all.iter().find(|name| name.contains("refunds")).unwrap();
        let found: Vec<_> = answers.iter().skip(1).map(|(_, _, overview)| names(overview)).collect();
        assert_eq!(found, [vec!["payments"], vec![of_link], vec!["orders"], vec![all[1]], vec![]]);
        for (_, _, overview) in &answers {
            // Most partitions have not reported.
            let totals = &overview["totals"];
            assert_eq!((&totals["streams"], &totals["lag_messages"]), (&json!(3), &Value::Null));
        }
    }

    #[actix_web::test]
    async fn a_single_request_finds_out_that_instances_do_not_answer() {
        let asks =
            [&[][..], &[("Causeway-Language", "zh")]].map(|headers| Ask(Method::GET, "/v1/overview", None, headers));
        let answers = run(&Fixture::with_a_link(), asks.into()).await;
        let (overview, fields) = (&answers[0].2, ["name", "primary", "standby", "health"]);
        let instances =
            overview["map"]["instances"].as_array().unwrap().iter().map(|at| fields.map(|field| &at[field]));
        assert_eq!(
            json!(Vec::from_iter(instances)),
            json!([["hohhot", false, true, "down"], ["qingdao", true, false, "down"]])
        );
        let [arrow] = overview["map"]["arrows"].as_array().unwrap().as_slice() else { panic!("{overview:#}") };
        assert_eq!((&arrow["links"], &arrow["totals"]["streams"]), (&json!(["dr"]), &json!(3)));
        assert_eq!(overview["causes"][0]["kind"], "instance_away", "{overview:#}");
        assert!(!answers[1].2["causes"][0]["message"].as_str().unwrap().is_ascii());
    }

    #[actix_web::test]
    async fn a_change_shows_at_once_and_in_the_language_that_is_asked_for() {
        let fixture = Fixture::with_two_streams();
        let paused = || Ask(Method::GET, "/v1/overview?state=paused", None, &[]);
        let pause = Ask(Method::POST, "/v1/streams/orders:pause", None, &[]);
        let missing = |headers| Ask(Method::GET, "/v1/streams/nothing", None, headers);
        let languages = [[("Causeway-Language", "zh")], [("Accept-Language", "zh")]];
        let answers =
            run(&fixture, vec![paused(), pause, paused(), missing(&languages[0]), missing(&languages[1])]).await;
        assert_eq!((names(&answers[0].2), names(&answers[2].2)), (vec![], vec!["orders"]));
        assert!(answers[2].2["revision"].as_u64() > answers[0].2["revision"].as_u64());
        let message = |index: usize| answers[index].2["error"]["message"].as_str().unwrap();
        assert!(message(3).contains("复制任务") && message(3).contains("nothing") && message(4).is_ascii());
    }
}

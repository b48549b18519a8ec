//! `GET /v1/streams/NAME/history`: rate and lag of a stream for longer than the node remembers, from Prometheus.
//!
//! The node writes the queries, so a user gets no series but those of a stream in scope.

use std::collections::BTreeMap;

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::List;
use causeway_api::overview::HistoryQuery;
use causeway_api::status::HistoryPoint;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use causeway_replication::clock;
use serde_json::Value;

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::outbound::Request;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::settings::PrometheusSettings;
use crate::state::AppState;
use crate::streams::find;

const MAXIMUM_HOURS: u16 = 366 * 24;
const POINTS: i64 = 240;
/// Shortest period of a rate, in seconds: four scrapes at Prometheus's default interval.
const SHORTEST_RATE_SECONDS: i64 = 240;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/streams/{name}/history", show, Permission::Viewer)
            .query::<HistoryQuery>()
            .answer::<List<HistoryPoint>>(),
    ]
}

async fn show(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<String>) -> Answer {
    let stream = find(&who.view(site.context.cluster.view()), &path)?.spec.name.clone();
    let HistoryQuery { hours } = read_query(&request)?;
    if !(1..=MAXIMUM_HOURS).contains(&hours) {
        return Err(Error::field(ErrorCode::InvalidRequest, "hours", format!("it is 1 to {MAXIMUM_HOURS}")));
    }
    let Some(prometheus) = &site.context.console.prometheus else {
        let message = "this node knows only the last hour: set console.prometheus_url for more";
        return Err(Error::field(ErrorCode::InvalidRequest, "hours", message));
    };
    let _permit = site.probe_permit()?;
    let (end, step) = (clock::now().0 / 1_000, i64::from(hours) * 3_600 / POINTS);
    // A name contains nothing that ends a string of PromQL.
    let series = format!("{{stream=\"{stream}\",{}}}", prometheus.labels);
    let period = step.max(SHORTEST_RATE_SECONDS);
    let ask = |query| range(&site, prometheus, query, (end, step));
    let (rates, lags, delays) = futures::try_join!(
        ask(format!("sum(rate(causeway_stream_written_messages_total{series}[{period}s]))")),
        ask(format!("max_over_time(sum(causeway_stream_lag_messages{series})[{step}s:15s])")),
        ask(format!("max(max_over_time(causeway_stream_lag_seconds{series}[{}s]))", step.max(60))),
    )?;
    let point = |at: i64| HistoryPoint {
        at: Timestamp(at * 1_000),
        copied_messages_per_second: rates.get(&at).and_then(|value| number(value)),
        lag_messages: lags.get(&at).and_then(|value| value.parse().ok()),
        lag_seconds: delays.get(&at).and_then(|value| number(value)),
    };
    let items = (0..=POINTS).rev().map(|back| point(end - back * step)).collect();
    Ok(json(&List::<HistoryPoint> { items, next: None }))
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

/// Values of a query by their time in seconds.
async fn range(
    site: &AppState,
    prometheus: &PrometheusSettings,
    query: String,
    (end, step): (i64, i64),
) -> Result<BTreeMap<i64, String>, Error> {
    let times =
        [("start", end - POINTS * step), ("end", end), ("step", step)].map(|(name, time)| (name, time.to_string()));
    let request = Request {
        url: format!("{}/api/v1/query_range", prometheus.url.trim_end_matches('/')),
        authorization: prometheus
            .credential
            .as_ref()
            .map(|secret| site.context.secrets.reveal_own(secret))
            .transpose()?,
        form: Some([("query", query)].into_iter().chain(times).collect()),
    };
    let answer = request.send(site.context.console.authority_file.as_deref(), None).await;
    let answer = answer.map_err(|why| Error::Unavailable { why, leader: None, nothing_done: true })?;
    let values = answer.pointer("/data/result/0/values").and_then(Value::as_array).into_iter().flatten();
    Ok(values.filter_map(|pair| Some((pair.get(0)?.as_i64()?, pair.get(1)?.as_str()?.to_owned()))).collect())
}

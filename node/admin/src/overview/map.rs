//! The map of an overview, and the requests that keep the health of its instances current.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::web::Data;
use causeway_api::overview::Arrow;
use causeway_api::situation::{Health, MapInstance};
use causeway_core::link::{Direction, Link};
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_dr::health::Observed;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::totals;
use crate::state::AppState;
use crate::state::looks::Row;

/// Longer than an instance has to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Asks the instances that are due, in the background.
pub(super) fn ask_instances(app: &Data<AppState>, counts_clients: bool) {
    let due = app.health.due(&app.context.cluster.view(), Instant::now());
    if !due.is_empty() {
        let app = app.clone();
        actix_web::rt::spawn(async move {
            let context = app.context.dr();
            join_all(due.iter().map(|name| app.health.ask(&context, name, counts_clients))).await;
        });
    }
}

/// Waits for the first answer of each instance that is in use, so that a single request names the cause.
pub(super) async fn await_answers(app: &AppState) {
    let (view, deadline) = (app.context.cluster.view(), Instant::now() + ANSWER_TIMEOUT);
    let is_used = |name: &&Name| view.streams.values().any(|stream| stream.spec.instances().any(|at| at == *name));
    let used = Vec::from_iter(view.instances.keys().filter(|name| !view.uses_grpc(name)).filter(is_used));
    while used.iter().any(|name| app.health.answer(name, Instant::now()).is_none()) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
}

/// All instances, without their roles: those depend on the links that a user sees.
pub(super) fn instances(app: &AppState, view: &State, observed: &BTreeMap<Name, Observed>) -> Vec<MapInstance> {
    let shown = view.instances.iter().zip(observed.values()).map(|((name, instance), observed)| {
        let (health, why) = observed.shown(view, name);
        MapInstance {
            name: name.clone(),
            region: instance.spec.region.clone(),
            primary: false,
            standby: false,
            health,
            why,
            silent_since: observed.silent_since(),
            clients: app.health.clients(name).filter(|_| matches!(health, Health::Up | Health::Degraded)),
        }
    });
    shown.collect()
}

/// Each instance of a link that takes producers, with the other one.
fn directions(link: &Link) -> impl Iterator<Item = (&Name, &Name)> {
    let back = (link.spec.direction == Direction::TwoWay).then(|| (link.standby(), &link.primary));
    [(&link.primary, link.standby())].into_iter().chain(back).filter(|_| !link.extensions.is_spare)
}

pub(super) fn assign_roles(instances: &mut [MapInstance], view: &State, links: &[&Link]) {
    // The middle of a chain only passes messages on.
    let first = Vec::from_iter(links.iter().filter(|link| view.links_before(link).is_empty()));
    for at in instances {
        at.primary = first.iter().flat_map(|link| directions(link)).any(|(from, _)| *from == at.name);
        at.standby = links
            .iter()
            .filter(|link| link.spec.direction == Direction::OneWay)
            .any(|link| directions(link).any(|(_, to)| *to == at.name));
    }
}

pub(super) fn arrows(view: &State, rows: &[&Row], links: &[&Link]) -> Vec<Arrow> {
    let mut by_ends = BTreeMap::<_, (Vec<Name>, Vec<&Row>)>::new();
    for link in links {
        directions(link).for_each(|ends| by_ends.entry(ends).or_default().0.push(link.spec.name.clone()));
    }
    for row in rows {
        let ends = (&row.status.source.instance, &row.status.target.instance);
        let link = row.link.as_ref().and_then(|name| view.links.get(name));
        if link.is_none_or(|link| directions(link).any(|direction| direction == ends)) {
            by_ends.entry(ends).or_default().1.push(row);
        }
    }
    let arrows = by_ends.into_iter().map(|((source, target), (links, rows))| Arrow {
        source: source.clone(),
        target: target.clone(),
        links,
        totals: totals(&rows),
    });
    arrows.collect()
}

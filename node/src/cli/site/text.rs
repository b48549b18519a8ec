//! Sites, previews and summaries as text.

use causeway_api::readiness::Verdict;
use causeway_api::site::{LinkResult, SiteOperationView, SitePreview, SiteReadiness, SiteView};
use causeway_core::format::{UNKNOWN, approximate, or_unknown, seconds, seconds_or_unknown, time};
use causeway_core::ids::Timestamp;
use causeway_core::operation::OperationKind;
use causeway_core::site::{MoveState, Side};

use crate::cli::language::own;
use crate::cli::link_operation::line;
use crate::cli::readiness::shown;
use crate::cli::screen::Screen;
use crate::cli::table::{Cell, Column, Table, Tone};

fn state(state: MoveState) -> (&'static str, Tone) {
    match state {
        MoveState::Waiting => ("waiting", Tone::Busy),
        MoveState::Moving => ("moving", Tone::Busy),
        MoveState::Blocked => ("action needed", Tone::Bad),
        MoveState::Moved => ("moved", Tone::Good),
        MoveState::AlreadyThere => ("already there", Tone::Good),
        MoveState::Skipped => ("skipped", Tone::Busy),
        MoveState::Cancelled => ("cancelled", Tone::Busy),
    }
}

fn toned((word, tone): (&str, Tone)) -> Cell {
    Cell::toned(word, tone)
}

fn between(began: Timestamp, ended: Timestamp) -> String {
    seconds(approximate(ended.0.saturating_sub(began.0).unsigned_abs()) / 1000.0)
}

/// Bound for the loss of a link that moves.
fn loss(kind: OperationKind, lost_seconds: Option<u64>) -> String {
    match (kind, lost_seconds) {
        (OperationKind::Switchover, Some(0)) => "nothing".to_owned(),
        (OperationKind::Switchover, _) => "what its plan names".to_owned(),
        (OperationKind::Failover, Some(seconds)) => format!("the last {seconds} s"),
        (OperationKind::Failover, None) => UNKNOWN.to_owned(),
    }
}

fn title(kind: OperationKind, to: Side) -> &'static str {
    match (kind, to) {
        (OperationKind::Switchover, Side::Away) => "switchover away from the site",
        (OperationKind::Switchover, Side::Home) => "return to the site",
        (OperationKind::Failover, Side::Away) => "failover away from the site",
        (OperationKind::Failover, Side::Home) => "failover to the site",
    }
}

/// State of an operation in one line.
fn outcome(operation: &SiteOperationView) -> String {
    let SiteOperationView { kind, to, began, ended, stage, links, .. } = operation;
    let is_there = |link: &&LinkResult| matches!(link.state, MoveState::Moved | MoveState::AlreadyThere);
    let (title, there, all) = (title(*kind, *to), links.iter().filter(is_there).count(), links.len());
    match ended {
        Some(ended) => {
            format!("{title}: ended after {}, {there} of {all} links have switched", between(*began, *ended))
        }
        None => format!("{title}: in stage {stage}, {there} of {all} links have switched"),
    }
}

pub(super) fn progress(result: &LinkResult) -> String {
    let LinkResult { link, stage, why, .. } = result;
    let why = why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    format!("stage {stage}, link {link}: {}{why}", state(result.state).0)
}

pub(super) fn sites(screen: &mut Screen, sites: &[SiteView]) {
    if sites.is_empty() {
        return screen.line("there is no site; create one with: causeway site create NAME --stage LINK,LINK");
    }
    let mut table = Table::new(vec![
        Column::left("SITE"),
        Column::right("STAGES"),
        Column::right("LINKS"),
        Column::right("AT HOME"),
        Column::left("LAST OPERATION").wrapped(),
    ]);
    for SiteView { name, stages, links, operation, .. } in sites {
        let at_home = links.iter().filter(|link| link.primary == link.home).count();
        let counts = [stages.len(), links.len(), at_home].map(|count| count.to_string());
        let cells = [name.to_string()].into_iter().chain(counts).chain([operation
            .as_ref()
            .map(outcome)
            .map(own)
            .unwrap_or_default()]);
        table.row(cells.map(Cell::from).collect());
    }
    screen.table(&table);
}

/// Shows the links of a site, and its last operation.
pub(super) fn site(screen: &mut Screen, site: &SiteView) {
    let name = &site.name;
    let mut table = Table::new(vec![
        Column::right("STAGE"),
        Column::left("LINK"),
        Column::left("HOME"),
        Column::left("AWAY"),
        Column::left("PRIMARY"),
    ]);
    for link in &site.links {
        let names = [&link.link, &link.home, &link.away, &link.primary].map(ToString::to_string);
        table.row([link.stage.to_string()].into_iter().chain(names).map(Cell::from).collect());
        if let Some(own) = &link.operation {
            table.note(line(own), Tone::Busy);
        }
    }
    screen.table(&table);
    if let Some(operation) = &site.operation {
        screen.line("");
        summary(screen, operation);
        if operation.links.iter().any(|link| link.state == MoveState::Blocked) {
            screen.line(format!("remove the cause, then: causeway site retry {name}"));
            screen.line(format!("or continue without these links: causeway site skip {name}"));
        }
    }
    if site.links.iter().any(|link| link.undecided) {
        screen.line(format!("when the lost instances are back: causeway site stranded {name}"));
    }
}

fn summary(screen: &mut Screen, operation: &SiteOperationView) {
    screen.line(outcome(operation));
    let (user, began) = (&operation.user, time(operation.began));
    screen.line(match &operation.planned_by {
        Some(planner) => format!("started by {user} at {began}, planned by {planner}"),
        None => format!("started by {user} at {began}"),
    });
    let mut table = Table::new(vec![
        Column::right("STAGE"),
        Column::left("LINK"),
        Column::left("TO"),
        Column::left("RESULT"),
        Column::right("TOOK"),
        Column::left("LOST AT MOST"),
        Column::left("WHY").wrapped(),
    ]);
    for result in &operation.links {
        let LinkResult { link, stage, to, kind, why, began, opened, lost_seconds, .. } = result;
        let has_begun = began.is_some() && (result.state == MoveState::Moved || *kind == OperationKind::Failover);
        table.row(vec![
            stage.to_string().into(),
            link.as_str().into(),
            to.as_str().into(),
            toned(state(result.state)),
            own(began.zip(*opened).map(|(began, opened)| between(began, opened)).unwrap_or_default()).into(),
            if has_begun { own(loss(*kind, *lost_seconds)) } else { String::new() }.into(),
            own(why.clone().unwrap_or_default()).into(),
        ]);
    }
    screen.table(&table);
}

pub(super) fn preview(screen: &mut Screen, SitePreview { plan, links, warnings, effects }: &SitePreview) {
    if warnings.is_empty() {
        screen.line("it would start");
    }
    warnings.iter().for_each(|warning| screen.line(format!("it would be refused now: {warning}")));
    screen.line(format!("{}: {}, planned by {}", plan.site, title(plan.kind, plan.to), plan.planned_by));
    let mut table = Table::new(vec![
        Column::right("STAGE"),
        Column::left("LINK"),
        Column::right("TOPICS"),
        Column::left("PRIMARY"),
        Column::left("TO"),
        Column::left("RESULT"),
        Column::left("LOST AT MOST"),
        Column::left("WHY").wrapped(),
    ]);
    for (planned, found) in plan.links.iter().zip(links) {
        let moves = found.state == MoveState::Moved;
        table.row(vec![
            planned.stage.to_string().into(),
            planned.link.as_str().into(),
            found.topics.to_string().into(),
            planned.primary.as_str().into(),
            planned.to.as_str().into(),
            toned(if moves { ("would move", Tone::Good) } else { state(found.state) }),
            if moves { own(loss(plan.kind, found.lost_seconds)) } else { String::new() }.into(),
            own(found.why.clone().unwrap_or_default()).into(),
        ]);
    }
    screen.table(&table);
    effects.iter().for_each(|effect| screen.line(effect));
}

pub(super) fn readiness(screen: &mut Screen, readiness: &SiteReadiness) {
    let SiteReadiness { site, verdict, rpo_seconds, rto_seconds, links, unchecked, .. } = readiness;
    screen.line(match verdict {
        Verdict::Ready => format!("site {site} is ready for a failover"),
        Verdict::AtRisk => format!("site {site} is ready for a failover, with warnings"),
        Verdict::NotReady => format!("site {site} is not ready for a failover"),
    });
    screen.line(format!("  RPO  {}", seconds_or_unknown(*rpo_seconds)));
    screen.line(format!("  RTO  {}", seconds_or_unknown(*rto_seconds)));
    screen.line("");
    let mut table = Table::new(vec![
        Column::left("LINK"),
        Column::left("STANDBY"),
        Column::left("RESULT"),
        Column::right("RPO"),
        Column::right("RTO"),
        Column::right("LAG").spare(1),
        Column::left("WHY").wrapped(),
    ]);
    for link in links {
        let worst = link
            .checks
            .iter()
            .filter(|check| check.cause.is_none())
            .find(|check| check.verdict == link.verdict && check.verdict != Verdict::Ready);
        // Other warnings must not hide this one, which the figures do not show.
        let buses = link.checks.iter().find(|check| check.subject == "buses" && Some(*check) != worst);
        let why: Vec<&str> = worst.into_iter().chain(buses).map(|check| check.message.as_str()).collect();
        table.row(vec![
            link.link.as_str().into(),
            link.standby.as_str().into(),
            toned(shown(link.verdict)),
            own(seconds_or_unknown(link.rpo_seconds)).into(),
            own(seconds_or_unknown(link.rto_seconds)).into(),
            or_unknown(link.lag_messages).into(),
            own(why.join("; ")).into(),
        ]);
    }
    screen.table(&table);
    unchecked.iter().for_each(|link| screen.line(format!("link {link} was not checked in time")));
    if *verdict != Verdict::Ready {
        screen.line("all checks of a link, with advice: causeway link readiness LINK");
    }
}

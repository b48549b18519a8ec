//! The report of a failover run.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::time::Duration;

use super::{Event, FailoverPlan, LEASE, LOST, PLANNED};
use crate::members::name;
use crate::scenario::Verdict;
use crate::scenario::markdown::{Table, grouped, heading};
use crate::scenario::view::Queue;

/// Longest time without copies of one source queue that had a lag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stop {
    pub queue: Queue,
    pub lasted: Duration,
    /// True if its partition changed its owner.
    pub affected: bool,
}

/// One event, measured.
#[derive(Debug, Clone)]
pub struct EventResult {
    pub event: Event,
    /// Nodes that it struck.
    pub node: String,
    pub stops: Vec<Stop>,
    /// Time until no partition belonged to a struck node as before; none where it owned none.
    pub reassigned: Option<Duration>,
    /// Time for which copies arrived after a quorum was lost.
    pub went_on: Option<Duration>,
    /// Longest time between two polls, which limits the precision.
    pub blind: Duration,
    pub remarks: Vec<String>,
}

impl EventResult {
    /// Sorted stops of partitions that changed their owner, or of the others.
    fn lasted(&self, affected: bool) -> Vec<Duration> {
        let mut lasted: Vec<_> =
            self.stops.iter().filter(|stop| stop.affected == affected).map(|stop| stop.lasted).collect();
        lasted.sort();
        lasted
    }

    fn longest(&self) -> Duration {
        self.stops.iter().map(|stop| stop.lasted).max().unwrap_or_default()
    }

    fn failures(&self) -> Vec<String> {
        let mut failures = Vec::new();
        if let Some(limit) = self.event.limit().filter(|limit| self.longest() > *limit) {
            failures.push(format!("{self}: copying stopped for longer than {limit:?}"));
        }
        if self.went_on.is_some_and(|went_on| went_on > LEASE) {
            failures.push(format!("{self}: copies arrived later than {LEASE:?} after the quorum was lost"));
        }
        if self.event.has_to_strike() && self.lasted(true).is_empty() {
            failures.push(format!("{self}: no partition began another ownership: it proves nothing"));
        }
        failures
    }
}

impl fmt::Display for EventResult {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (affected, others) = (self.lasted(true), self.lasted(false));
        write!(out, "{}", self.event.shown())?;
        if !self.node.is_empty() {
            write!(out, " {}", self.node)?;
        }
        write!(out, ": {} partitions", affected.len())?;
        if let Some(longest) = affected.last() {
            write!(out, " stopped for up to {} (median {})", seconds(*longest), seconds(median(&affected)))?;
        }
        if let Some(longest) = others.last() {
            write!(out, ", the others for up to {}", seconds(*longest))?;
        }
        if let Some(reassigned) = self.reassigned {
            write!(out, ", reassigned after {}", seconds(reassigned))?;
        }
        write!(out, ", polled every {}", seconds(self.blind))?;
        self.remarks.iter().try_for_each(|remark| write!(out, "; {remark}"))
    }
}

impl Event {
    fn shown(self) -> String {
        match self {
            Self::Nothing => "nothing".to_owned(),
            Self::KillOwner => "owner killed".to_owned(),
            Self::KillAndStart => "owner killed and restarted at once".to_owned(),
            Self::KillLeader => "leader killed".to_owned(),
            Self::PauseOwner => "owner frozen for 8 s".to_owned(),
            Self::PauseLeader => "leader frozen for 8 s".to_owned(),
            Self::LoseQuorum => "all but one killed, one returns".to_owned(),
            Self::Restart(_) => "restart".to_owned(),
            Self::Drain(_) => "drain".to_owned(),
            Self::Undrain(_) => "undrain".to_owned(),
            Self::TransferLeader => "leadership transferred".to_owned(),
            Self::ComeBack => "killed node returns".to_owned(),
        }
    }
}

#[derive(Debug, Clone)]
pub struct FailoverReport {
    pub plan: FailoverPlan,
    pub results: Vec<EventResult>,
    pub verdict: Verdict,
    /// Copies of former owners that the last owners found.
    pub zombies: u64,
    /// Number of times that the target was reported to have lost copies. It never did.
    pub rewinds: u64,
    /// Nodes with an exit status other than success at the end.
    pub unclean: Vec<String>,
    /// Errors in the nodes' logs.
    pub log_errors: Vec<String>,
    pub seconds: u64,
}

impl FailoverReport {
    pub fn failures(&self) -> Vec<String> {
        let mut failures: Vec<String> = self.results.iter().flat_map(EventResult::failures).collect();
        if !self.verdict.is_good_but_for(self.zombies) {
            failures.push(format!("{}{} late copies were reported", self.verdict, self.zombies));
        }
        // The return of a node is an event of its own, without a place in the plan.
        let planned = self.results.iter().filter(|result| result.event != Event::ComeBack).count();
        if planned != self.plan.events.len() {
            failures.push(format!("{planned} events, not {}", self.plan.events.len()));
        }
        // A node that is frozen between its check of the lease and its write still sends that batch when it wakes up.
        let freezes = self.plan.events.iter().any(|event| matches!(event, Event::PauseOwner | Event::PauseLeader));
        if self.zombies > 0 && !freezes {
            failures.push(format!("{} copies of former owners without a pause", self.zombies));
        }
        if self.zombies > self.plan.rate {
            failures.push(format!("{} copies of former owners: more than the messages of a second", self.zombies));
        }
        if self.rewinds > 0 {
            failures.push(format!("{} rewinds, although the target lost nothing", self.rewinds));
        }
        failures.extend(self.unclean.iter().map(|node| format!("{node} did not stop cleanly")));
        failures.extend(self.log_errors.iter().map(|line| format!("an error in a log: {line}")));
        failures
    }

    /// A line for each event.
    pub fn events_table(&self) -> Table {
        let mut table = Table::new(&[
            "event",
            "node",
            "partitions",
            "longest stop",
            "median stop",
            "others' longest",
            "reassigned after",
            "remarks",
        ]);
        for result in &self.results {
            let (affected, others) = (result.lasted(true), result.lasted(false));
            let longest = |lasted: &[Duration]| lasted.last().map_or(String::new(), |lasted| seconds(*lasted));
            table.row(&[
                result.event.shown(),
                result.node.clone(),
                affected.len().to_string(),
                longest(&affected),
                if affected.is_empty() { String::new() } else { seconds(median(&affected)) },
                longest(&others),
                result.reassigned.map_or(String::new(), seconds),
                result.remarks.join("; "),
            ]);
        }
        table
    }

    fn judgement(&self) -> Table {
        let report = &self.verdict.report;
        let mut table = Table::new(&[
            "in the source",
            "at the target",
            "lost",
            "doubled",
            "out of order",
            "altered",
            "epochs",
            "copies of former owners",
            "verdict",
        ]);
        table.row(&[
            grouped(i64::try_from(report.source_messages).unwrap()),
            grouped(i64::try_from(report.target_messages).unwrap()),
            report.lost.to_string(),
            report.duplicated.to_string(),
            report.out_of_order.to_string(),
            (report.altered + report.moved + report.foreign + report.corrupt).to_string(),
            self.verdict.findings.epochs.to_string(),
            self.zombies.to_string(),
            if self.failures().is_empty() { "pass" } else { "FAIL" }.to_owned(),
        ]);
        table
    }
}

/// A line for each kind of event, over all runs.
fn summary(runs: &[FailoverReport]) -> Table {
    let mut kinds: BTreeMap<String, (usize, Vec<Duration>, Duration)> = BTreeMap::new();
    for result in runs.iter().flat_map(|run| &run.results) {
        let (count, affected, others) = kinds.entry(result.event.shown()).or_default();
        *count += 1;
        affected.extend(result.lasted(true));
        *others = result.lasted(false).last().copied().unwrap_or_default().max(*others);
    }
    let mut table =
        Table::new(&["event", "times", "partitions affected", "longest stop", "median stop", "others' longest stop"]);
    for (event, (count, mut affected, others)) in kinds {
        affected.sort();
        table.row(&[
            event,
            count.to_string(),
            affected.len().to_string(),
            affected.last().map_or(String::new(), |longest| seconds(*longest)),
            if affected.is_empty() { String::new() } else { seconds(median(&affected)) },
            seconds(others),
        ]);
    }
    table
}

/// The report for the documentation, over one or more runs.
pub fn markdown(runs: &[FailoverReport], command: &str) -> String {
    let passed = runs.iter().all(|run| run.failures().is_empty());
    let mut text = heading("Failover and maintenance", command, passed);
    text.push_str(
        "Several nodes copy numbered messages between two clusters with two masters each, while nodes are killed, frozen for \
         longer than a lease, restarted and drained. A *stop* is the longest time for which copies of a partition did not \
         arrive although its source had more; after the loss of a quorum it counts from the return of a node. *Partitions* are \
         those that moved, *others* those that did not.\n",
    );
    write!(
        text,
        "\nLimits: {} for one partition when its owner is lost, {} for planned \
         moves, {} for copies that still arrive after a quorum was lost.\n\n{}",
        seconds(LOST),
        seconds(PLANNED),
        seconds(LEASE),
        summary(runs).text()
    )
    .unwrap();
    runs.iter().for_each(|run| text.push_str(&section(run)));
    text
}

fn section(run: &FailoverReport) -> String {
    let FailoverPlan { source, target, queues, rate, seed, regions, .. } = &run.plan;
    let nodes: Vec<String> =
        regions.iter().enumerate().map(|(place, region)| format!("{} in {region}", name(place))).collect();
    let mut text = format!(
        "\n## {source} to {target}, seed {seed}\n\n{}; {queues} queues, {} messages/s, {} seconds.\n\n{}\n{}",
        nodes.join(", "),
        grouped(i64::try_from(*rate).unwrap()),
        run.seconds,
        run.judgement().text(),
        run.events_table().text()
    );
    for failure in run.failures() {
        write!(text, "\n```\n{failure}\n```\n").unwrap();
    }
    text
}

fn median(sorted: &[Duration]) -> Duration {
    sorted[sorted.len() / 2]
}

fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

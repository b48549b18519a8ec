//! Commands for sites, and the progress of their operations. [`crate::site`] describes it.

use std::collections::{BTreeMap, BTreeSet};

use super::{Entry, State, expect_version, later};
use crate::audit::{Change, Request};
use crate::link::Link;
use crate::name::Name;
use crate::operation::{Operation, OperationKind, OperationStep, StopCause};
use crate::outcome::{Outcome, Refusal, ShapeRefusal, SiteRefusal};
use crate::partition::Partition;
use crate::site::{LinkMove, MoveAction, MoveState, Obstacle, Site, SiteCommand, SiteOperation, SiteRequest, SiteSpec};
use crate::stream::{DesiredState, Stream};

impl State {
    pub(super) fn apply_to_sites(&mut self, command: &SiteCommand, entry: Entry) -> Result<Outcome, Refusal> {
        match command {
            SiteCommand::Put { spec, expected } => self.put_site(spec, *expected, entry),
            SiteCommand::Delete { site } => {
                self.expect_idle_site(site)?;
                self.sites.remove(site);
                Ok(Outcome::Done)
            }
            SiteCommand::Begin { site, version, request, planned, skipped, unreachable, lost_seconds } => {
                let mut moves = self.moves_of((site, *version), request, planned, entry)?;
                for one in &mut moves {
                    one.lost_seconds = lost_seconds.get(&one.link).copied();
                    if skipped.contains(&one.link) {
                        one.state = MoveState::Skipped;
                    } else if unreachable.contains(&one.link) {
                        one.block(Obstacle::NoAnswer(one.to.clone()));
                    }
                }
                let version = version.saturating_add(1);
                let operation =
                    SiteOperation { request: request.clone(), began: entry.at, ended: None, stage: 1, moves };
                self.sites.entry(site.clone()).and_modify(|site| {
                    site.version = version;
                    (site.extensions.deadline_seconds, site.extensions.is_aborted) = (None, false);
                });
                self.keep_operation(site, operation);
                Ok(Outcome::Changed(version))
            }
            SiteCommand::Retry { site, version, links } => self.retry_links((site, *version), links, entry),
            SiteCommand::Skip { site, version, links } => self.skip_links((site, *version), links, entry),
            SiteCommand::Abort { site, version } => {
                let mut operation = self.site_operation((site, *version))?.clone();
                for one in operation.moves.iter_mut().filter(|one| !one.state.is_final()) {
                    if self.take_back(one, entry) {
                        one.state = MoveState::Cancelled;
                    } else if !entry.is_old() {
                        let _stopping = self.stop_operation(&one.link, StopCause::Abort, entry);
                    }
                }
                self.sites.entry(site.clone()).and_modify(|site| site.extensions.is_aborted = !entry.is_old());
                Ok(self.keep_operation(site, operation))
            }
            SiteCommand::Block { site, version, links } => {
                let mut operation = self.site_operation((site, *version))?.clone();
                let waiting = operation.moves.iter_mut().filter(|one| one.state == MoveState::Waiting);
                for one in waiting.filter(|one| links.contains(&one.link)) {
                    one.block(Obstacle::FailedCheck(one.link.clone()));
                }
                Ok(self.keep_operation(site, operation))
            }
            SiteCommand::Accept { link, skipped } => {
                let link = self.links.get_mut(link).ok_or_else(|| Refusal::NoSuchLink(link.clone()))?;
                link.extensions.accepted_skips = *skipped;
                Ok(Outcome::Done)
            }
            SiteCommand::EndWait { site, version, stage } => {
                let waits = |operation: &&SiteOperation| {
                    operation.request.kind == OperationKind::Failover
                        && operation.stage == *stage
                        && operation.has_later_stage()
                };
                let Some(operation) = self.site_operation((site, *version)).ok().filter(waits) else {
                    return Ok(Outcome::Done);
                };
                Ok(self.keep_operation(site, SiteOperation { stage: stage.saturating_add(1), ..operation.clone() }))
            }
        }
    }

    fn site(&self, name: &Name) -> Result<&Site, SiteRefusal> {
        self.sites.get(name).ok_or_else(|| SiteRefusal::Missing(name.clone()))
    }

    /// The site, unless it is being switched.
    pub fn expect_idle_site(&self, name: &Name) -> Result<&Site, SiteRefusal> {
        let site = self.site(name)?;
        site.current().map_or(Ok(site), |_| Err(SiteRefusal::InProgress(name.clone())))
    }

    /// The current operation of a site that has this version.
    pub fn site_operation(&self, (name, version): (&Name, u64)) -> Result<&SiteOperation, Refusal> {
        let site = self.site(name)?;
        expect_version(version, site.version)?;
        Ok(site.current().ok_or_else(|| SiteRefusal::NotInProgress(name.clone()))?)
    }

    /// Fails if a link belongs to a site other than `own`.
    pub fn expect_no_site(&self, link: &Name, own: Option<&Name>) -> Result<(), SiteRefusal> {
        let mut others = self.sites.values().filter(|site| Some(&site.spec.name) != own);
        if others.any(|site| site.spec.has(link)) { Err(SiteRefusal::LinkInUse(link.clone())) } else { Ok(()) }
    }

    fn put_site(&mut self, spec: &SiteSpec, expected: Option<u64>, entry: Entry) -> Result<Outcome, Refusal> {
        let site = match expected {
            None if self.sites.contains_key(&spec.name) => return Err(SiteRefusal::Exists(spec.name.clone()).into()),
            None => Site {
                spec: spec.clone(),
                version: entry.first_version(),
                created_at: entry.at,
                operation: None,
                extensions: Default::default(),
            },
            Some(expected) => {
                let present = self.site(&spec.name)?;
                expect_version(expected, present.version)?;
                if present.spec == *spec {
                    return Ok(Outcome::Changed(present.version));
                }
                self.expect_idle_site(&spec.name)?;
                Site { spec: spec.clone(), version: present.version.saturating_add(1), ..present.clone() }
            }
        };
        for (_, name) in spec.links() {
            let link = self.links.get(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()))?;
            if let Some(foreign) = spec.homes.get(name).filter(|home| **home != link.spec.target) {
                return Err(Refusal::NoSuchInstance(foreign.clone()));
            }
            self.expect_no_site(name, Some(&spec.name))?;
            let follows = |other: &&Link| other.standby() != link.standby() && spec.has(&other.spec.name);
            if !self.has_lone_links()
                && let Some(other) = self.neighbours(link, &link.primary).into_iter().find(follows)
            {
                return Err(ShapeRefusal::SameSite(name.clone(), other.spec.name.clone()).into());
            }
        }
        let version = site.version;
        self.sites.insert(spec.name.clone(), site);
        Ok(Outcome::Changed(version))
    }

    /// The links of a new operation, all waiting. Fails if it may not start.
    fn moves_of(
        &self,
        (name, version): (&Name, u64),
        request: &SiteRequest,
        planned: &BTreeMap<Name, u64>,
        entry: Entry,
    ) -> Result<Vec<LinkMove>, Refusal> {
        let site = self.site(name)?;
        expect_version(version, site.version)?;
        if request.kind == OperationKind::Switchover {
            self.expect_idle_site(name)?;
        }
        let moves = site.spec.links().map(|(stage, name)| {
            let link = self.links.get(name).ok_or_else(|| Refusal::NoSuchLink(name.clone()))?;
            expect_version(planned.get(name).copied().unwrap_or(link.version), link.version)?;
            Ok(LinkMove {
                link: name.clone(),
                stage,
                to: site.spec.instance(link, request.to).clone(),
                kind: request.kind,
                state: MoveState::Waiting,
                obstacle: None,
                began: None,
                opened: None,
                lost_seconds: None,
                measured: entry.at,
            })
        });
        moves.collect()
    }

    fn retry_links(
        &mut self,
        (site, version): (&Name, u64),
        links: &BTreeMap<Name, Option<u64>>,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let mut operation = self.site_operation((site, version))?.clone();
        for (link, lost_seconds) in links {
            let one = operation.moves.iter_mut().find(|one| one.link == *link && one.state == MoveState::Blocked);
            let one = one.ok_or_else(|| SiteRefusal::NotBlocked { site: site.clone(), link: link.clone() })?;
            (one.state, one.obstacle, one.began) = (MoveState::Waiting, None, None);
            (one.lost_seconds, one.measured) = (*lost_seconds, entry.at);
        }
        Ok(self.keep_operation(site, operation))
    }

    fn skip_links(
        &mut self,
        (site, version): (&Name, u64),
        links: &BTreeSet<Name>,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        let mut operation = self.site_operation((site, version))?.clone();
        if let Some(link) = links.iter().find(|link| operation.pending().all(|one| one.link != **link)) {
            return Err(SiteRefusal::NotPending { site: site.clone(), link: link.clone() }.into());
        }
        for one in operation.moves.iter_mut().filter(|one| links.contains(&one.link)) {
            // A link that is being opened completes that by itself.
            self.take_back(one, entry);
            one.state = MoveState::Skipped;
        }
        Ok(self.keep_operation(site, operation))
    }

    /// Aborts the switchover of a moving link. False if the link keeps moving, because it is being opened.
    fn take_back(&mut self, one: &LinkMove, entry: Entry) -> bool {
        let is_abortable = self.links.get(&one.link).is_some_and(|link| link.abortable().is_ok());
        one.state != MoveState::Moving
            || (is_abortable && self.stop_operation(&one.link, StopCause::Abort, entry).is_ok())
    }

    fn keep_operation(&mut self, site: &Name, operation: SiteOperation) -> Outcome {
        self.sites.entry(site.clone()).and_modify(|site| site.operation = Some(operation));
        Outcome::Done
    }

    /// Notes links that have moved, and starts those whose turn has come. Runs after every entry.
    pub(super) fn advance_sites(&mut self, entry: Entry) {
        let busy = self.sites.values_mut().filter(|site| site.current().is_some());
        let busy: Vec<_> = busy.filter_map(|site| Some((site.spec.name.clone(), site.operation.take()?))).collect();
        for (site, mut operation) in busy {
            loop {
                for one in operation.moves.iter_mut().filter(|one| !one.state.is_final()) {
                    if one.state != MoveState::Waiting {
                        self.observe(one, operation.request.kind, entry);
                    } else if one.stage <= operation.stage
                        && let Err(obstacle) = self.start(one, (&site, &operation.request), entry)
                    {
                        one.block(obstacle);
                    }
                }
                let is_failover = operation.request.kind == OperationKind::Failover;
                let holds =
                    |one: &LinkMove| one.stage == operation.stage && (one.state == MoveState::Moving || !is_failover);
                if operation.pending().any(holds) || !operation.has_later_stage() {
                    break;
                }
                operation.stage = operation.stage.saturating_add(1);
            }
            if self.sites.get(&site).is_some_and(|site| site.extensions.is_aborted) {
                let blocked = operation.moves.iter_mut().filter(|one| one.state == MoveState::Blocked);
                blocked.for_each(|one| one.state = MoveState::Cancelled);
            }
            if operation.pending().next().is_none() {
                operation.ended = Some(later(operation.began, entry.at));
            }
            self.keep_operation(&site, operation);
        }
    }

    /// Updates a moving or blocked link. The link's own operation counts, also if an operator has started it by hand.
    fn observe(&self, one: &mut LinkMove, kind: OperationKind, entry: Entry) {
        let Some(link) = self.links.get(&one.link) else { return };
        let own = leading_to(link, kind, &one.to);
        if let Some(own) = own {
            (one.state, one.obstacle, one.began) = (MoveState::Moving, None, Some(own.began));
            (one.kind, one.lost_seconds) = (own.kind, own.lost_seconds);
        }
        if is_open(link, &one.to) {
            (one.state, one.obstacle) = (MoveState::Moved, None);
            one.opened = Some(later(one.began.unwrap_or_default(), entry.at));
        } else if own.is_none() && one.state == MoveState::Moving {
            one.began = None;
            one.block(match link.extensions.unfinished.as_ref().map(|unfinished| unfinished.cause) {
                Some(StopCause::Deadline) => Obstacle::Expired(one.link.clone()),
                _ if link.primary == one.to && link.unopened().is_some() => Obstacle::NoAnswer(one.to.clone()),
                _ => Obstacle::Diverted(one.link.clone()),
            });
        }
    }

    fn start(
        &mut self,
        one: &mut LinkMove,
        (site, request): (&Name, &SiteRequest),
        entry: Entry,
    ) -> Result<(), Obstacle> {
        let diverted = || Obstacle::Diverted(one.link.clone());
        // It would take the producers from the link that it has just followed.
        let has_followed =
            |link: &&Link| link.extensions.declared.is_some() && link.extensions.reset_at >= Some(one.measured);
        let link = self.links.get(&one.link).filter(|link| !has_followed(link)).ok_or_else(diverted)?;
        let (action, from) = (self.move_action(link, request.kind, &one.to)?, link.primary.to_string());
        let change = |field: &str, before: String, after: String| Change { field: field.to_owned(), before, after };
        let mut changes = vec![change("site", String::new(), site.to_string())];
        let audited = match action {
            MoveAction::Stay => {
                one.state = MoveState::AlreadyThere;
                return Ok(());
            }
            MoveAction::Join => None,
            MoveAction::TurnBack => {
                self.stop_operation(&one.link, StopCause::Abort, entry).map_err(|_| diverted())?;
                Some("link.abort".to_owned())
            }
            MoveAction::Begin => {
                // The primary may have taken more messages since the measurement.
                let waited = u64::try_from(entry.at.0.saturating_sub(one.measured.0)).unwrap_or(0).div_ceil(1_000);
                let lost = one.lost_seconds.map(|seconds| seconds.saturating_add(waited));
                let (goal, times) = ((request.kind, &one.to), (request.route_seconds, lost));
                self.begin_operation(&one.link, goal, times, &BTreeSet::new(), entry).map_err(|_| diverted())?;
                let deadline = self.sites.get(site).and_then(|site| site.extensions.deadline_seconds);
                self.links.entry(one.link.clone()).and_modify(|link| link.extensions.deadline_seconds = deadline);
                changes.push(change("primary", from, one.to.to_string()));
                changes.extend(lost.map(|seconds| change("lost_seconds", String::new(), seconds.to_string())));
                Some(format!("link.{}", request.kind))
            }
        };
        if let Some(action) = audited {
            let (user, subject) = (request.user.clone(), one.link.to_string());
            let record = Request { user, address: String::new(), action, subject, changes };
            self.audit.add(record, entry.at, "done".to_owned());
        }
        one.state = MoveState::Moving;
        self.observe(one, request.kind, entry);
        Ok(())
    }

    /// The action that makes `to` the primary of a link, or the reason why there is none.
    pub fn move_action(&self, link: &Link, kind: OperationKind, to: &Name) -> Result<MoveAction, Obstacle> {
        let is_failover = kind == OperationKind::Failover;
        match () {
            () if is_open(link, to) => return Ok(MoveAction::Stay),
            () if leading_to(link, kind, to).is_some() => return Ok(MoveAction::Join),
            () if is_failover && link.primary == *to => return Ok(MoveAction::TurnBack),
            () => {}
        }
        let name = &link.spec.name;
        self.expect_switchable(name, kind, to).map_err(|refusal| match refusal {
            Refusal::CannotSwitch { link, why } => Obstacle::Refused { link, why },
            _ => Obstacle::Diverted(name.clone()),
        })?;
        let obstacle = if is_failover { None } else { self.switchover_obstacle(link, &link.primary) };
        obstacle.map_or(Ok(MoveAction::Begin), Err)
    }

    /// Reason why a switchover away from an instance cannot finish until an operator acts.
    #[must_use]
    pub fn switchover_obstacle(&self, link: &Link, from: &Name) -> Option<Obstacle> {
        if link.undecided {
            return Some(Obstacle::Undecided { link: link.spec.name.clone(), standby: link.standby().clone() });
        }
        let back = self.selected_streams_from(link, link.other_instance(from));
        let mut both = self.selected_streams_from(link, from).chain(back);
        if let Some(stream) = both.find(|stream| stream.desired != DesiredState::Running) {
            return Some(Obstacle::StreamPaused(stream.spec.name.clone()));
        }
        let needs_decision = |partition: &Partition| partition.fault.is_some() && !partition.queue.phase.is_over();
        let is_faulted = |stream: &&Stream| self.partitions_of(stream.id).any(|(_, part)| needs_decision(part));
        let faulted = self.selected_streams_from(link, from).find(is_faulted)?;
        Some(Obstacle::StreamFaulted(faulted.spec.name.clone()))
    }
}

impl LinkMove {
    fn block(&mut self, obstacle: Obstacle) {
        (self.state, self.obstacle) = (MoveState::Blocked, Some(obstacle));
    }
}

/// The link's own operation, if it leads to an instance. A failover does not count on a switchover that still needs the
/// lost instance.
fn leading_to<'a>(link: &'a Link, kind: OperationKind, to: &Name) -> Option<&'a Operation> {
    link.operation.as_ref().filter(|own| own.to == *to && (kind == OperationKind::Switchover || link.primary == *to))
}

/// True if producers can send to an instance. A failover may still have to close the other one.
fn is_open(link: &Link, instance: &Name) -> bool {
    let has_opened = |own: &Operation| own.kind == OperationKind::Failover && own.step != OperationStep::Opening;
    link.primary == *instance
        && link.operation.as_ref().is_none_or(has_opened)
        && link.unopened().is_none_or(|rest| rest.is_usable)
}

//! `causeway apply`, `diff`, `delete -f` and `export`: manages a cluster with a file.
//!
//! The node tries all steps on a copy of its state before anything is changed.

mod check;
mod delete;
mod links;

pub use self::delete::delete;

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, stdin};
use std::time::Duration;

use causeway_admin::difference::differences;
use causeway_api::CreateStream;
use causeway_api::dry_run::ChangeMethod;
use causeway_core::audit::Change;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::InstanceIdentity;
use serde::Serialize;
use serde_json::{Value, json};

use self::check::{check, check_if_permitted};
use crate::cli::args::Format;
use crate::cli::args::apply::{ApplyArguments, ComparedFile};
use crate::cli::audit::listed;
use crate::cli::bus::Noun;
use crate::cli::bus_files::{PresentBuses, in_effect, masked_settings};
use crate::cli::declaration::{Declaration, Present};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::language::own;
use crate::cli::table::{Column, Table, Tone};
use crate::cli::wait::{Goal, wait};
use crate::cli::{Session, yaml};

/// Kinds of objects in a file, in the order of their creation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Network,
    Instance,
    Link,
    Site,
    Stream,
    User,
    AllowList,
    #[serde(untagged)]
    OfBus(Noun),
}

impl Kind {
    fn word(self) -> &'static str {
        match self {
            Self::Network => "network",
            Self::Instance => "instance",
            Self::Link => "link",
            Self::Site => "site",
            Self::Stream => "stream",
            Self::User => "user",
            Self::AllowList => "allow-list",
            Self::OfBus(noun) => noun.word(),
        }
    }

    /// The kind in a sentence.
    fn prose(self) -> String {
        if let Self::OfBus(noun) = self { noun.prose() } else { self.word().to_owned() }
    }

    fn path(self, name: &str) -> String {
        match self {
            Self::AllowList => "/v1/allow-list".to_owned(),
            Self::OfBus(noun) => noun.path(name),
            _ => format!("{}/{}", self.collection(), segment(name)),
        }
    }

    fn collection(self) -> String {
        if let Self::OfBus(noun) = self { noun.collection() } else { format!("/v1/{}s", self.word()) }
    }
}

/// An object that differs from the file.
#[derive(Debug, Serialize)]
pub struct Step {
    kind: Kind,
    name: String,
    /// None if the object does not exist.
    version: Option<u64>,
    changes: Vec<Change>,
    /// Ids of the targets that a rule loses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deleted_targets: Vec<Value>,
    /// Backlogs and dead letters that it gives up, and other warnings of its dry run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// True if the object is deleted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    deleted: bool,
    #[serde(skip)]
    body: Value,
}

#[derive(Serialize)]
struct Named {
    kind: Kind,
    name: String,
}

/// The differences between a file and the cluster.
struct Plan {
    steps: Vec<Step>,
    /// Objects that stay although the file lacks them.
    not_in_file: Vec<Named>,
}

/// Maximum length of a value in the list of differences, in characters.
const MOST_CHARACTERS: usize = 1_000;

/// Number of seconds for which a step waits for the user's rate limit. The longest audit record costs 30.
const RATE_LIMIT_SECONDS: u32 = 60;

impl Step {
    fn deletion((kind, name): (Kind, String)) -> Self {
        let (changes, deleted_targets, warnings, body) = Default::default();
        Self { kind, name, version: None, changes, deleted_targets, warnings, deleted: true, body }
    }

    /// Compares an object with the file; none if they are equal.
    fn new<T: Serialize>(kind: Kind, name: &str, present: Option<&(u64, T)>, wanted: &T) -> Option<Self> {
        let (before, body) = (present.map(|(_, present)| json!(present)), json!(wanted));
        let before = before.unwrap_or_default();
        let changes = differences(&before, &body, MOST_CHARACTERS);
        let targets = |rule: &Value| -> Vec<Value> {
            let targets = rule.get("targets").and_then(Value::as_array).into_iter().flatten();
            targets.filter_map(|target| target.get("id").cloned()).collect()
        };
        let deleted_targets = targets(&before).into_iter().filter(|id| !targets(&body).contains(id)).collect();
        let version = present.map(|(version, _)| *version);
        (!changes.is_empty()).then(|| Self {
            kind,
            name: name.to_owned(),
            version,
            changes,
            deleted_targets,
            warnings: Vec::new(),
            deleted: false,
            body,
        })
    }

    fn request(&self) -> (ChangeMethod, String) {
        match self.version {
            _ if self.deleted => (ChangeMethod::Delete, self.kind.path(&self.name)),
            Some(_) => (ChangeMethod::Put, self.kind.path(&self.name)),
            None => (ChangeMethod::Post, self.kind.collection()),
        }
    }

    /// Makes the change. Waits for the user's rate limit, which a long file reaches.
    fn take(&self, session: &Session) -> Result<Value, Failure> {
        let ((method, path), mut waited) = (self.request(), 0);
        loop {
            let answer = match method {
                ChangeMethod::Post => session.api.post(&path, Some(&self.body)),
                ChangeMethod::Put => session.api.put(&path, self.version.unwrap_or_default(), &self.body),
                ChangeMethod::Delete => session.api.delete(&path),
            };
            match answer {
                Err(failure) if failure.has(ErrorCode::TooManyRequests) && waited < RATE_LIMIT_SECONDS => waited += 1,
                answer => return answer.map_err(|failure| self.named(failure)),
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    }

    /// Adds the kind and name of the object to a failure.
    fn named(&self, mut failure: Failure) -> Failure {
        let whole = format!("{} {}", self.kind.prose(), self.name);
        for fault in &mut failure.faults {
            fault.field = Some(fault.field.as_ref().map_or_else(|| whole.clone(), |field| format!("{whole}: {field}")));
        }
        failure
    }

    fn verb(&self) -> &'static str {
        if self.deleted {
            "delete"
        } else if self.version.is_some() {
            "change"
        } else {
            "create"
        }
    }
}

/// Changes the cluster to match a file.
///
/// # Errors
/// [`Failure`]; earlier changes stay, and are skipped when the file is applied again.
pub fn apply(session: &mut Session, arguments: &ApplyArguments) -> Result<Exit, Failure> {
    let mut plan = plan(session, &arguments.compared)?;
    check(session, &mut plan.steps)?;
    let steps = &plan.steps;
    if steps.is_empty() || arguments.change.dry_run {
        show(session, &plan, false);
        return Ok(Exit::Done);
    }
    if session.format != Format::Json {
        show(session, &plan, false);
    }
    if !confirmed(
        session,
        arguments.yes,
        &format!("apply {} at {}?", counted(steps.len(), "change"), session.api.address()),
    )? {
        return Ok(Exit::Failed);
    }
    for step in steps {
        step.take(session)?;
        if session.format != Format::Json {
            session.screen.line(format!("{} {} {}d", step.kind.prose(), step.name, step.verb()));
        }
    }
    if session.format == Format::Json {
        show(session, &plan, true);
    }
    let streams = steps.iter().filter(|step| step.kind == Kind::Stream && !step.deleted && arguments.wait.wait);
    for stream in streams {
        let exit = wait(session, &stream.name, Goal::CaughtUp, arguments.wait.timeout_seconds)?;
        if exit != Exit::Done {
            return Ok(exit);
        }
    }
    Ok(Exit::Done)
}

/// Shows the changes that [`apply`] would make. Returns [`Exit::Failed`] if there are any.
///
/// # Errors
/// [`Failure`], also if the cluster would refuse them.
pub fn diff(session: &mut Session, file: &ComparedFile) -> Result<Exit, Failure> {
    let mut plan = plan(session, file)?;
    for Step { kind, name, .. } in plan.steps.extract_if(.., |step| step.changes.is_empty() && !step.deleted) {
        let kind = kind.prose();
        session.screen.remark(format!("the credentials of {kind} {name} are not compared: write secret:NAME"));
    }
    show(session, &plan, false);
    check_if_permitted(session, &plan.steps).map_err(|failure| failure.exit(Exit::Failed))?;
    Ok(if plan.steps.is_empty() { Exit::Done } else { Exit::Failed })
}

/// Writes the state of the cluster as a file for [`apply`].
///
/// # Errors
/// [`Failure`].
pub fn export(session: &mut Session) -> Result<Exit, Failure> {
    let (declared, paused) = Declaration::of_cluster(session)?;
    for name in paused {
        session.screen.remark(format!("{name} does not run now; where the file creates it anew it does at once"));
    }
    if session.format == Format::Json {
        session.screen.json(&json!(declared));
        return Ok(Exit::Done);
    }
    let text = yaml::to_string(&declared).map_err(|error| Failure::new(ErrorCode::Internal, error.to_string()))?;
    session.screen.raw(&text);
    Ok(Exit::Done)
}

fn plan(session: &mut Session, file: &ComparedFile) -> Result<Plan, Failure> {
    let declared_file = Declaration::read(&file.declared.file)?;
    let Plan { steps: pruned, not_in_file } = delete::lacking(session, &declared_file, file.prune)?;
    let of_buses = bus_steps(session, &declared_file)?;
    let Declaration { networks, instances, links, sites, streams, users, .. } = declared_file;
    let present = Present::read(session, !users.is_empty())?;
    let mut steps = Vec::new();
    let known_instances = by_name(&present.instances, |instance| &instance.name);
    let known_streams = by_name(&present.streams, |stream| &stream.name);
    for wanted in networks {
        let now = present.networks.iter().find(|(_, network)| network.name == wanted.name);
        steps.extend(Step::new(Kind::Network, &wanted.name, now, &wanted));
    }
    for mut wanted in instances {
        let now = known_instances.get(&wanted.name).copied();
        // Without an identity in the file, the cluster chooses one.
        wanted.identity = match &wanted.identity {
            Some(text) => Some(text.parse().map_or(text.clone(), |identity: InstanceIdentity| identity.to_string())),
            None => now.and_then(|(_, now)| now.identity.clone()),
        };
        let cluster = now.and_then(|(_, now)| now.rocketmq.cluster.as_ref());
        wanted.rocketmq.cluster = declared(wanted.rocketmq.cluster, cluster, String::new());
        now.into_iter().for_each(|(_, now)| wanted.rocketmq.keep_found(&now.rocketmq));
        let hosted = now.and_then(|(_, now)| now.rocketmq.hosted.as_ref());
        wanted.rocketmq.hosted = declared(wanted.rocketmq.hosted, hosted, Default::default());
        steps.extend(Step::new(Kind::Instance, &wanted.name, now, &wanted));
    }
    for mut wanted in links {
        let now = present.links.iter().find(|(_, link)| link.name == wanted.name);
        let ends = present.declared.get(&wanted.name);
        links::complete(session, &mut wanted, now.map(|(_, now)| now), ends);
        steps.extend(Step::new(Kind::Link, &wanted.name, now, &wanted));
    }
    for mut wanted in sites {
        let now = present.sites.iter().find(|(_, site)| site.name == wanted.name);
        // The cluster keeps only homes that are not the source of their link.
        let sources = present.links.iter().map(|(_, link)| (&link.name, &link.source));
        wanted.homes.retain(|link, home| sources.clone().all(|source| source != (link, &*home)));
        steps.extend(Step::new(Kind::Site, &wanted.name, now, &wanted));
    }
    for mut wanted in streams {
        let now = known_streams.get(&wanted.name).copied();
        if let Some((_, CreateStream { about, .. })) = now
            && wanted.about.annotations.is_empty()
        {
            // Annotations are written by programs, files by people.
            wanted.about.annotations.clone_from(&about.annotations);
        }
        steps.extend(Step::new(Kind::Stream, &wanted.name, now, &wanted));
    }
    for mut wanted in users {
        let now = present.users.iter().find(|(_, user)| user.name == wanted.name);
        wanted.topics = limit(wanted.topics, now.and_then(|(_, user)| user.topics.clone()));
        wanted.buses = limit(wanted.buses, now.and_then(|(_, user)| user.buses.clone()));
        steps.extend(Step::new(Kind::User, wanted.name.as_str(), now, &wanted));
    }
    steps.extend(of_buses.into_iter().chain(pruned));
    take_own_user_last(session, &mut steps)?;
    Ok(Plan { steps, not_in_file })
}

/// Index for the kinds of which a cluster can have any number.
fn by_name<T>(present: &[(u64, T)], name: fn(&T) -> &String) -> BTreeMap<&String, &(u64, T)> {
    present.iter().map(|entry| (name(&entry.1), entry)).collect()
}

fn own_user(session: &Session) -> Result<Option<String>, Failure> {
    Ok(session.api.get("/v1/identity")?.get("user").and_then(Value::as_str).map(str::to_owned))
}

/// Other steps may need the rights that this one takes away.
fn take_own_user_last(session: &Session, steps: &mut [Step]) -> Result<(), Failure> {
    let own = own_user(session)?;
    steps.sort_by_key(|step| step.kind == Kind::User && own.as_ref() == Some(&step.name));
    Ok(())
}

/// A file that does not name the topics or buses of a user leaves them as they are.
fn limit<T>(wanted: Option<Vec<T>>, present: Option<Vec<T>>) -> Option<Vec<T>> {
    wanted.filter(|wanted| !wanted.is_empty() || present.is_some()).or(present)
}

fn bus_steps(session: &Session, declared: &Declaration) -> Result<Vec<Step>, Failure> {
    if !declared.has_buses() {
        return Ok(Vec::new());
    }
    let present = PresentBuses::read(session)?;
    let listed = (present.allow.version, json!({ "allow": present.allow.allow }));
    let allow = declared
        .allow
        .as_ref()
        .and_then(|allow| Step::new(Kind::AllowList, "of targets", Some(&listed), &json!({ "allow": allow })));
    let objects = declared.bus_objects().into_iter();
    let objects = objects.filter_map(|(noun, name, wanted)| {
        let (kind, now, shown) = (Kind::OfBus(noun), present.find(noun, &name), masked_settings(wanted.clone()));
        // The node does not show whether it has the credentials of the file, so they are sent again.
        let version = now.as_ref().map(|(version, _)| *version);
        let now = now.map(|(version, settings)| (version, in_effect(settings, None)));
        let after = in_effect(shown.clone(), now.as_ref().map(|(_, settings)| settings));
        let step = Step::new(kind, &name, now.as_ref(), &after).or_else(|| {
            let (changes, deleted_targets, warnings, body) = Default::default();
            (shown != wanted).then_some(Step {
                kind,
                name,
                version,
                changes,
                deleted_targets,
                warnings,
                deleted: false,
                body,
            })
        });
        step.map(|step| Step { body: wanted, ..step })
    });
    Ok(allow.into_iter().chain(objects).collect())
}

/// Setting of an object as its file declares it. One that the file leaves out is removed, but a request that leaves it
/// out would keep it, so the request has to name `nothing`.
fn declared<T: PartialEq>(wanted: Option<T>, present: Option<&T>, nothing: T) -> Option<T> {
    let wanted = wanted.filter(|wanted| *wanted != nothing);
    wanted.or_else(|| present.map(|_| nothing))
}

fn show(session: &mut Session, Plan { steps, not_in_file }: &Plan, applied: bool) {
    if session.format == Format::Json {
        return session.screen.json(&json!({ "changes": steps, "applied": applied, "not_in_file": not_in_file }));
    }
    if steps.is_empty() {
        return session.screen.line("the cluster is as the file says");
    }
    let mut table = Table::new(vec![Column::left("ACTION"), Column::left("WHAT"), Column::left("CHANGES").wrapped()]);
    for step in steps {
        let changes = if step.changes.is_empty() && !step.deleted {
            "its credentials are sent again".to_owned()
        } else {
            listed(&step.changes)
        };
        table.row(vec![step.verb().into(), own(format!("{} {}", step.kind.prose(), step.name)).into(), changes.into()]);
        for id in &step.deleted_targets {
            table.note(format!("deletes target {id}, with the events that it has not delivered"), Tone::Bad);
        }
        step.warnings.iter().for_each(|warning| table.note(warning.clone(), Tone::Bad));
    }
    session.screen.table(&table);
}

/// Asks the user for confirmation.
///
/// # Errors
/// [`Failure`] without a terminal, unless `yes` is set.
pub fn confirmed(session: &mut Session, yes: bool, question: &str) -> Result<bool, Failure> {
    if yes {
        return Ok(true);
    }
    if !stdin().is_terminal() {
        return Err(Failure::usage("cannot ask for confirmation without a terminal; pass --yes"));
    }
    session.screen.remark(format!("{question} [y/N]"));
    let mut answer = String::new();
    let read = stdin().read_line(&mut answer);
    read.map_err(|error| Failure::usage(format!("the answer cannot be read: {error}")))?;
    Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
}

fn counted(count: usize, what: &str) -> String {
    causeway_core::format::counted(u64::try_from(count).unwrap_or(u64::MAX), what)
}

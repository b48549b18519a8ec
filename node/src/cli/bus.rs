//! `causeway bus ...`, and what the commands for all objects of buses share.

pub mod dead_letter;
pub mod event_stream;
mod events;
pub mod rule;
pub mod source;
pub mod target;
pub mod text;

use causeway_api::bus::{Decide, ObjectView, PutBus};
use causeway_core::error_code::ErrorCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cli::Session;
use crate::cli::args::bus::{BusArguments, BusCommand, ObjectCommand};
use crate::cli::args::{Change, Format};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::segment;
use crate::cli::language::own;
use crate::cli::stream_text::{done, effects, query};

/// Kind of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Noun {
    Secret,
    Connection,
    Destination,
    Bus,
    Rule,
    Source,
    EventStream,
}

impl Noun {
    /// In the order of their creation. Rules come before sources, so that they see the first events.
    pub const ALL: [Self; 7] =
        [Self::Secret, Self::Connection, Self::Destination, Self::Bus, Self::Rule, Self::EventStream, Self::Source];

    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Secret => "secret",
            Self::Connection => "connection",
            Self::Destination => "destination",
            Self::Bus => "bus",
            Self::Rule => "rule",
            Self::Source => "source",
            Self::EventStream => "event-stream",
        }
    }

    /// The noun in a sentence.
    #[must_use]
    pub fn prose(self) -> String {
        if self == Self::EventStream { own("event stream") } else { self.word().to_owned() }
    }

    #[must_use]
    pub fn collection(self) -> String {
        format!("/v1/{}{}", self.word(), if self == Self::Bus { "es" } else { "s" })
    }

    /// The name of a rule is `BUS/NAME`.
    #[must_use]
    pub fn path(self, name: &str) -> String {
        match name.split_once('/').filter(|_| self == Self::Rule) {
            Some((bus, rule)) => format!("{}/{}/{}", self.collection(), segment(bus), segment(rule)),
            None => format!("{}/{}", self.collection(), segment(name)),
        }
    }

    fn get<T: DeserializeOwned>(self, session: &Session, name: &str) -> Result<ObjectView<T>, Failure> {
        if self == Self::Rule {
            rule::split(name)?;
        }
        session.api.read(&session.api.get(&self.path(name))?)
    }

    /// Creates an object, or changes one that has this version. `next` is advice for a new one.
    fn put(
        self,
        session: &mut Session,
        name: &str,
        object: (Value, Option<u64>),
        change: Change,
        next: &str,
    ) -> Result<Exit, Failure> {
        self.put_and_say(session, name, object, change, next, None)
    }

    /// Like [`Self::put`], with a result in place of "is changed".
    fn put_and_say(
        self,
        session: &mut Session,
        name: &str,
        (body, version): (Value, Option<u64>),
        change: Change,
        next: &str,
        result: Option<String>,
    ) -> Result<Exit, Failure> {
        let answer = match version {
            Some(version) => {
                session.api.put(&format!("{}{}", self.path(name), query(change.dry_run)), version, &body)?
            }
            None => session.api.post(&format!("{}{}", self.collection(), query(change.dry_run)), Some(&body))?,
        };
        if change.dry_run {
            return effects(session, &answer);
        }
        let after: ObjectView<Value> = session.api.read(&answer)?;
        let mut said = result.unwrap_or_else(|| match version {
            None => format!("{} {name} is created", self.prose()),
            Some(before) if before == after.version => format!("{} {name} is like that already", self.prose()),
            Some(_) => format!("{} {name} is changed", self.prose()),
        });
        said.extend(after.webhook_path.map(|path| format!("\n  address  {}{path}", session.api.address())));
        said.extend(after.warnings.iter().map(|warning| format!("\n  warning: {warning}")));
        said.extend((!next.is_empty()).then(|| format!("\n  {next}")));
        done(session, &answer, said)
    }

    /// Lists, shows or deletes.
    fn execute(self, session: &mut Session, command: ObjectCommand) -> Result<Exit, Failure> {
        match command {
            ObjectCommand::List => {
                let items = session.api.list(&self.collection())?;
                if session.format == Format::Json {
                    session.screen.json(&json!({ "items": items, "next": null }));
                    return Ok(Exit::Done);
                }
                let views = items.iter().map(|item| session.api.read(item)).collect::<Result<Vec<_>, _>>()?;
                text::list(session, self, &views);
            }
            ObjectCommand::Show { name } => {
                let view = self.get::<Value>(session, &name)?;
                if session.format == Format::Json {
                    session.screen.json(&json!(view));
                } else {
                    text::show(session, self, &view);
                }
            }
            ObjectCommand::Delete { name, change } => {
                let answer = session.api.delete(&format!("{}{}", self.path(&name), query(change.dry_run)))?;
                return effects(session, &answer);
            }
        }
        Ok(Exit::Done)
    }

    /// Retries or skips the events at which a source, or a target of a rule, has stopped.
    fn decide(
        self,
        session: &mut Session,
        name: &str,
        target: Option<&str>,
        skip: bool,
        change: Change,
    ) -> Result<Exit, Failure> {
        let own = target.unwrap_or(name);
        let status = self.get::<Value>(session, name)?.status.into_iter().find(|status| status.name == own);
        let Some(stop) = status.and_then(|status| status.stop.or(status.retrying)) else {
            let failure = Failure::new(ErrorCode::CannotResolve, format!("{own} has not stopped at an event"));
            return Err(failure.advise(format!("see its state: causeway {} show {name}", self.word())));
        };
        let body = Decide { target: target.map(str::to_owned), stop, skip };
        let answer = session.api.post(&format!("{}:decide{}", self.path(name), query(change.dry_run)), Some(&body))?;
        effects(session, &answer)
    }
}

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: BusCommand) -> Result<Exit, Failure> {
    match command {
        BusCommand::Create { name, instance, topic, queues, settings } => {
            let usual = PutBus::new(&name, &instance);
            let next = format!("give it a rule with: causeway rule create {name}/RULE --pattern PATTERN");
            put(session, PutBus { topic, queues: queues.unwrap_or(usual.queues), ..usual }, None, settings, &next)
        }
        BusCommand::Update { name, settings } => {
            let before = Noun::Bus.get(session, &name)?;
            put(session, before.settings, Some(before.version), settings, "")
        }
        BusCommand::Object(command) => Noun::Bus.execute(session, command),
        BusCommand::Put(arguments) => events::put(session, arguments),
        BusCommand::Events(arguments) => events::list(session, &arguments),
        BusCommand::Trace { name, id } => events::trace(session, &name, &id),
        BusCommand::Replay { name, rules, from, until, change } => {
            let path = format!("{}:replay{}", Noun::Bus.path(&name), query(change.dry_run));
            let answer = session.api.post(&path, Some(&causeway_api::bus_event::StartReplay { rules, from, until }))?;
            effects(session, &answer)
        }
        BusCommand::CancelReplay { name, rules, change } => {
            let path = format!("{}:cancel-replay{}", Noun::Bus.path(&name), query(change.dry_run));
            let answer = session.api.post(&path, Some(&causeway_api::bus_event::CancelReplay { rules }))?;
            effects(session, &answer)
        }
    }
}

fn put(
    session: &mut Session,
    mut bus: PutBus,
    version: Option<u64>,
    typed: BusArguments,
    next: &str,
) -> Result<Exit, Failure> {
    bus.traces = typed.traces.unwrap_or(bus.traces);
    bus.durability = typed.durability.unwrap_or(bus.durability);
    bus.description = typed.description.unwrap_or(bus.description);
    Noun::Bus.put(session, &bus.name, (json!(bus), version), typed.change, next)
}

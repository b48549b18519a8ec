//! `causeway event-stream ...`

use causeway_api::bus_rule::TargetSettings;
use causeway_api::event_stream::{EventSourceSettings, PutEventStream};
use causeway_core::stream::DesiredState;
use serde_json::json;

use super::{Noun, source, target};
use crate::cli::Session;
use crate::cli::args::event_stream::{EventStreamArguments, EventStreamCommand, Named};
use crate::cli::exit::{Exit, Failure};
use crate::cli::rule::rule_text;

const NOUN: Noun = Noun::EventStream;

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: EventStreamCommand) -> Result<Exit, Failure> {
    match command {
        EventStreamCommand::Create { name, kind, settings } => {
            put(session, PutEventStream::new(&name, TargetSettings::new("", &kind)), None, *settings)
        }
        EventStreamCommand::Update { name, settings } => {
            let before = NOUN.get(session, &name)?;
            put(session, before.settings, Some(before.version), *settings)
        }
        EventStreamCommand::Object(command) => NOUN.execute(session, command),
        EventStreamCommand::Pause(named) => set(session, named, DesiredState::Paused),
        EventStreamCommand::Resume(named) => set(session, named, DesiredState::Running),
        EventStreamCommand::Retry(Named { name, change }) => NOUN.decide(session, &name, None, false, change),
        EventStreamCommand::Skip(Named { name, change }) => NOUN.decide(session, &name, None, true, change),
    }
}

fn set(session: &mut Session, Named { name, change }: Named, desired: DesiredState) -> Result<Exit, Failure> {
    let before = NOUN.get::<PutEventStream>(session, &name)?;
    let result = if desired == DesiredState::Paused {
        format!("event stream {name} is paused")
    } else {
        format!("event stream {name} is resumed")
    };
    let stream = (json!(PutEventStream { desired, ..before.settings }), Some(before.version));
    NOUN.put_and_say(session, &name, stream, change, "", Some(result))
}

fn put(
    session: &mut Session,
    mut stream: PutEventStream,
    version: Option<u64>,
    mut typed: EventStreamArguments,
) -> Result<Exit, Failure> {
    stream.about.description = typed.source.description.take().unwrap_or(stream.about.description);
    let (bus, instance) = (typed.bus.or(stream.source.bus.take()), typed.instance.or(stream.source.instance.take()));
    stream.source =
        EventSourceSettings { bus, instance, ..source::changed(stream.source.into(), typed.source)?.into() };
    stream.pattern = typed.pattern.map(rule_text).transpose()?.unwrap_or(stream.pattern);
    stream.durability = typed.durability.unwrap_or(stream.durability);
    let change = typed.target.change;
    target::apply(&mut stream.target, typed.target)?;
    let next = format!("see whether it delivers: causeway event-stream show {}", stream.name);
    NOUN.put(session, &stream.name, (json!(stream), version), change, &next)
}

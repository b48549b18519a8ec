//! Audit records of changes to buses. Sealed values appear as their mask.

use causeway_bus::settings::{
    shown_bus, shown_connection, shown_destination, shown_event_stream, shown_rule, shown_secret, shown_source,
};
use causeway_core::bus::{BusCommand, Decision, Object, ObjectId};
use causeway_core::state::State;
use serde_json::{Map, Value, json};

use super::AuditedChange;

/// An object in the form of the request that changes it.
pub(crate) fn settings_of(view: &State, object: &Object) -> Value {
    match object {
        Object::Bus(bus) => json!(shown_bus(view, bus)),
        Object::Source(source) => json!(shown_source(view, source)),
        Object::Rule(rule) => json!(shown_rule(view, rule)),
        Object::Connection(connection) => json!(shown_connection(connection)),
        Object::Destination(destination) => json!(shown_destination(destination)),
        Object::Stream(stream) => json!(shown_event_stream(view, stream)),
        Object::Secret(secret) => json!(shown_secret(secret)),
    }
}

/// Targets are members by their ids, so that a record names the values that changed, and not the whole list.
fn recorded(view: &State, object: &Object) -> Value {
    let mut settings = settings_of(view, object);
    if let Some(targets) = settings.get_mut("targets") {
        let all = targets.as_array().into_iter().flatten();
        let by_id: Map<_, _> =
            all.filter_map(|target| Some((target.get("id")?.as_str()?.to_owned(), target.clone()))).collect();
        *targets = Value::Object(by_id);
    }
    settings
}

/// The actions that create, change and delete an object.
fn actions(id: &ObjectId) -> [&'static str; 3] {
    match id {
        ObjectId::Bus(_) => ["bus.create", "bus.change", "bus.delete"],
        ObjectId::Source(_) => ["source.create", "source.change", "source.delete"],
        ObjectId::Rule(_) => ["rule.create", "rule.change", "rule.delete"],
        ObjectId::Connection(_) => ["connection.create", "connection.change", "connection.delete"],
        ObjectId::Destination(_) => ["destination.create", "destination.change", "destination.delete"],
        ObjectId::Stream(_) => ["event_stream.create", "event_stream.change", "event_stream.delete"],
        ObjectId::Secret(_) => ["secret.create", "secret.change", "secret.delete"],
    }
}

pub(super) fn describe(view: &State, command: &BusCommand) -> AuditedChange {
    let before = |id: &ObjectId| view.catalog.get(id).map(|(object, _)| recorded(view, &object));
    match command {
        BusCommand::Put { object, .. } => {
            let id = object.id();
            let ([create, change, _], before) = (actions(&id), before(&id));
            AuditedChange::new(
                if before.is_some() { change } else { create },
                id.name(),
                before.unwrap_or_default(),
                recorded(view, object),
            )
        }
        BusCommand::Delete { id } => {
            let [.., delete] = actions(id);
            AuditedChange::new(delete, id.name(), before(id).unwrap_or_default(), Value::Null)
        }
        BusCommand::SetAllowList { rules, .. } => {
            let old = &view.catalog.allow_list.rules;
            let only = |these: &[String], others: &[String]| json!({ "allow": these.iter().filter(|rule| !others.contains(rule)).collect::<Vec<_>>() });
            AuditedChange::new("allow_list.change", "", only(old, rules), only(rules, old))
        }
        BusCommand::Decide { reader, at, decision } => {
            let action = if *decision == Decision::Skip { "event.skip" } else { "event.retry" };
            let event = view.readers.get(reader).and_then(|reader| reader.undecided()?.event.clone());
            let after = json!({ "queue": at.queue, "from": at.offsets.start, "until": at.offsets.end, "event": event });
            AuditedChange::new(action, reader, Value::Null, after)
        }
        BusCommand::Replay { rules, replay } => {
            let bus = rules.first().map(|rule| rule.bus.to_string()).unwrap_or_default();
            let names: Vec<_> = rules.iter().map(|rule| &rule.name).collect();
            match replay {
                Some(replay) => AuditedChange::new(
                    "bus.replay",
                    bus,
                    Value::Null,
                    json!({ "rules": names, "from": replay.from, "until": replay.until }),
                ),
                None => AuditedChange::new("bus.cancel_replay", bus, Value::Null, json!({ "rules": names })),
            }
        }
        BusCommand::LockDeadLetters { reader, .. } => {
            AuditedChange::new("dead_letter.lock", reader, Value::Null, Value::Null)
        }
        BusCommand::CloseDeadLetters { reader, decision, closed, .. } => {
            let action = if *decision == Decision::Skip { "dead_letter.discard" } else { "dead_letter.resend" };
            AuditedChange::new(action, reader, Value::Null, json!({ "count": closed.count }))
        }
        BusCommand::At { command, .. } => describe(view, command),
        BusCommand::Move { .. } | BusCommand::Assign { .. } | BusCommand::Revoke { .. } | BusCommand::Record { .. } => {
            AuditedChange::new("cluster.change", "", Value::Null, Value::Null)
        }
    }
}

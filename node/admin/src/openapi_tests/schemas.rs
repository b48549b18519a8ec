//! Schemas that no type of the API gives, and the names of those that share one.

use std::borrow::Cow;

use causeway_api::bus::{BusHistoryPoint, ObjectView, PutBus, ReaderStatus};
use causeway_api::bus_rule::{PutConnection, PutDestination, PutRule, PutSecret, TargetType};
use causeway_api::{
    InstanceView, List, MoveView, PartitionView, StreamView, audit, bus_event, bus_source, dead_letter, drift,
    event_stream, instance, link, network, site, status, stream, user,
};
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

use crate::http::routing::schema::{CloudEvents, OverviewEvent, WatchEvent};

/// Types with the same name are numbered by first use (`List`, `List2`), and generated clients have these names. So
/// the published ones are used first, whatever the order of the routes. A new type needs no entry.
pub(super) fn generator() -> SchemaGenerator {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    });
    let mut schemas = settings.into_generator();
    macro_rules! name {
        ($($kind:ty),+) => { $(schemas.subschema_for::<$kind>();)+ };
    }
    name! { instance::Verdict, drift::DifferenceView, stream::TargetSettings, bus_event::EventView }
    name! {
        List<InstanceView>, List<network::NetworkView>, List<MoveView>, List<link::LinkView>, List<site::SiteView>,
        List<StreamView>, List<PartitionView>, List<ObjectView<PutBus>>, List<ObjectView<bus_source::PutSource>>,
        List<ObjectView<event_stream::PutEventStream>>, List<ObjectView<PutRule>>, List<ObjectView<PutConnection>>,
        List<ObjectView<PutDestination>>, List<ObjectView<PutSecret>>, List<ReaderStatus>, List<BusHistoryPoint>,
        List<dead_letter::EventDeadLetter>, List<bus_event::EventView>, List<user::UserView>, List<audit::AuditRecord>,
        List<status::HistoryPoint>, List<String>, List<TargetType>
    }
    schemas
}

macro_rules! inline_schema {
    ($kind:ty, $schema:expr) => {
        impl JsonSchema for $kind {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($kind).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                $schema
            }
        }
    };
}

inline_schema!(CloudEvents, {
    let text = json_schema!({ "type": "string", "minLength": 1 });
    let event = json_schema!({
        "type": "object",
        "required": ["id", "source", "type"],
        "properties": { "id": text, "source": text, "type": text, "data": {} },
    });
    json_schema!({ "anyOf": [event, { "type": "array", "items": event }] })
});

// The schema of a single event, as expected by tools that support server-sent events.
inline_schema!(
    WatchEvent,
    json_schema!({
        "type": "object",
        "required": ["event", "data"],
        "properties": {
            "event": { "enum": ["stream", "removed", "look"] },
            "data": { "type": "string", "contentMediaType": "application/json" },
        },
    })
);

inline_schema!(OverviewEvent, json_schema!({ "type": "object", "required": ["event", "data"] }));

//! The actions of EventBridge for event buses. They make the same objects as the rest of the API.
//!
//! Members of JSON parameters are matched in any case, and unknown ones are ignored, as the cloud service does. Those
//! that have no effect here are kept beside the object, so that Terraform reads back what it has written.

mod connections;
mod events;
mod members;
mod rules;
mod sinks;
mod sources;
mod streams;
mod targets;

use std::sync::Arc;

use actix_web::http::StatusCode;
use causeway_api::bus::PutBus;
use causeway_bus::Account;
use causeway_bus::settings::{self, Checker, shown_bus};
use causeway_core::bus::{BusCommand, BusSpec, DEFAULT_BUS, Object, ObjectId};
use causeway_core::command::Command;
use causeway_core::error_code::ErrorCode;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::user::Role;
use serde_json::{Value, json};

pub(super) use self::events::put_events;
pub(super) use self::members::Members;
use super::actions::{Action, Answer};
use super::fault::Fault;
use super::paging::page;
use crate::buses::objects::store;
use crate::http::permission;

/// All actions with their required role and a description. But for `PutEvents`, they need an owner of the bus.
pub const BUS_ACTIONS: [(&str, Role, &str); 39] = [
    ("CreateEventBus", Role::Operator, "creates a bus on the instance of the bus default"),
    ("UpdateEventBus", Role::Operator, "changes the description of a bus"),
    ("GetEventBus", Role::Viewer, "shows a bus"),
    ("ListEventBuses", Role::Viewer, "lists buses"),
    ("DeleteEventBus", Role::Operator, "deletes a bus that has no rules and sources"),
    ("CreateEventSource", Role::Operator, "creates a source"),
    ("UpdateEventSource", Role::Operator, "changes a source"),
    ("DeleteEventSource", Role::Operator, "deletes a source"),
    ("ListUserDefinedEventSources", Role::Viewer, "lists sources"),
    ("ListAliyunOfficialEventSources", Role::Viewer, "returns an empty list"),
    ("CreateRule", Role::Operator, "creates a rule with its targets"),
    ("UpdateRule", Role::Operator, "changes pattern, description and status of a rule"),
    ("GetRule", Role::Viewer, "shows a rule with its targets"),
    ("ListRules", Role::Viewer, "lists the rules of a bus"),
    ("EnableRule", Role::Operator, "lets a rule deliver new events again"),
    ("DisableRule", Role::Operator, "stops the deliveries of a rule"),
    ("DeleteRule", Role::Operator, "deletes a rule with its targets"),
    ("PutTargets", Role::Operator, "adds and changes targets"),
    ("DeleteTargets", Role::Operator, "deletes targets"),
    ("ListTargets", Role::Viewer, "lists targets"),
    ("PutEvents", Role::Operator, "stores events on a bus"),
    ("QueryEvent", Role::Operator, "shows an event"),
    ("QueryEventTraces", Role::Operator, "shows what rules and targets did with an event"),
    ("QueryTracedEvents", Role::Operator, "lists the events of a time span"),
    ("QueryTracedEventByEventId", Role::Operator, "lists the events with an id"),
    ("CreateConnection", Role::Operator, "creates a connection"),
    ("UpdateConnection", Role::Operator, "changes a connection"),
    ("GetConnection", Role::Viewer, "shows a connection without its secrets"),
    ("ListConnections", Role::Viewer, "lists connections"),
    ("DeleteConnection", Role::Operator, "deletes a connection that nothing uses"),
    ("CreateApiDestination", Role::Operator, "creates an API destination"),
    ("UpdateApiDestination", Role::Operator, "changes an API destination"),
    ("GetApiDestination", Role::Viewer, "shows an API destination"),
    ("ListApiDestinations", Role::Viewer, "lists API destinations"),
    ("DeleteApiDestination", Role::Operator, "deletes an API destination that no target uses"),
    ("GetEventBridgeStatus", Role::Viewer, "says that the service is there"),
    ("CheckServiceLinkedRoleForProduct", Role::Viewer, "says that the role is there: none is needed"),
    ("CheckRoleForProduct", Role::Viewer, "says that the role is there: none is needed"),
    ("CreateServiceLinkedRoleForProduct", Role::Viewer, "does nothing: no role is needed"),
];

/// Attempts of a change that reads an object first, when another request changes it in between.
const ATTEMPTS: usize = 4;

impl Action<'_> {
    /// Executes an action of [`BUS_ACTIONS`].
    pub(super) async fn run_on_buses(&self, name: &str, role: Role) -> Answer {
        if name == "PutEvents" {
            permission::expect_role(self.who, role)?;
            return self.put_event_list().await;
        }
        permission::expect_buses(self.who, role)?;
        let mut answer = self.dispatch(name).await;
        for _ in 1..ATTEMPTS {
            if !answer.as_ref().is_err_and(|fault| fault.code == ErrorCode::VersionConflict.to_string()) {
                break;
            }
            answer = self.dispatch(name).await;
        }
        answer
    }

    async fn dispatch(&self, name: &str) -> Answer {
        match name {
            "CreateEventBus" => self.create_bus().await,
            "UpdateEventBus" => self.update_bus().await,
            "GetEventBus" => self.get_bus(),
            "ListEventBuses" => self.list_buses(),
            "DeleteEventBus" => self.delete_bus().await,
            "CreateEventSource" | "UpdateEventSource" => self.put_source(name == "CreateEventSource").await,
            "DeleteEventSource" => self.delete_source().await,
            "ListUserDefinedEventSources" => self.list_sources(),
            "ListAliyunOfficialEventSources" => Ok(Some(json!({ "EventSourceList": [] }))),
            "CreateRule" => self.create_rule().await,
            "UpdateRule" => self.update_rule().await,
            "GetRule" => self.get_rule(),
            "ListRules" => self.list_rules(),
            "EnableRule" | "DisableRule" => self.enable_rule(name == "EnableRule").await,
            "DeleteRule" => self.delete_rule().await,
            "PutTargets" => self.put_targets().await,
            "DeleteTargets" => self.delete_targets().await,
            "ListTargets" => self.list_targets(),
            "QueryEvent" => self.query_event().await,
            "QueryEventTraces" => self.query_traces().await,
            "QueryTracedEvents" => self.query_span().await,
            "QueryTracedEventByEventId" => self.query_by_id().await,
            "CreateConnection" | "UpdateConnection" => self.put_connection(name == "CreateConnection").await,
            "GetConnection" => self.get_connection(),
            "ListConnections" => self.list_connections(),
            "DeleteConnection" => self.delete_connection().await,
            "CreateApiDestination" | "UpdateApiDestination" => {
                self.put_destination(name == "CreateApiDestination").await
            }
            "GetApiDestination" => self.get_destination(),
            "ListApiDestinations" => self.list_destinations(),
            "DeleteApiDestination" => self.delete_destination().await,
            "GetEventBridgeStatus" => Ok(Some(json!({ "DependencyStatus": [] }))),
            "CreateServiceLinkedRoleForProduct" => Ok(None),
            _ => Ok(Some(json!({ "CheckPass": true, "StsRoleName": self.parameters.text("ProductName") }))),
        }
    }

    /// The state with the buses of the user.
    fn state(&self) -> Arc<State> {
        self.site.bus_view(self.who)
    }

    fn checker<'v>(&'v self, view: &'v State) -> Checker<'v> {
        Checker::new(&self.site.context.buses, view)
    }

    async fn remove(&self, id: ObjectId) -> Result<(), Fault> {
        self.who.expect_unshared(&self.site.context.cluster.view(), &id)?;
        self.site.change(self.who, Command::Bus(BusCommand::Delete { id })).await?;
        Ok(())
    }

    /// The bus that `EventBusName` names. `default` is created when it is first needed.
    async fn bus(&self) -> Result<Arc<BusSpec>, Fault> {
        self.bus_named(self.parameters.required("EventBusName")?).await
    }

    async fn bus_named(&self, name: &str) -> Result<Arc<BusSpec>, Fault> {
        let view = self.state();
        if name == DEFAULT_BUS && find_bus(&view, name).is_err() {
            permission::expect_whole(self.who, Role::Operator)?;
            let bus = self
                .checker(&view)
                .bus(&PutBus::new(name, home(&view)?.as_str()))
                .map_err(|faults| refused("EventBus", &faults))?;
            let stored = store(self.site, self.who, Object::Bus(Arc::new(bus)), None).await;
            // Another request may have been faster.
            stored.or_else(|error| if error.code() == ErrorCode::NameTaken { Ok(()) } else { Err(error) })?;
        }
        find_bus(&self.state(), name)
    }

    async fn create_bus(&self) -> Answer {
        let (view, name) = (self.state(), self.parameters.required("EventBusName")?);
        if name == DEFAULT_BUS || name.starts_with("eventbridge-reserved-") {
            return Err(conflict("EventBusNameInvalid", format!("The event bus name [{name}] is reserved.")));
        }
        if find_bus(&view, name).is_ok() {
            return Err(conflict("EventBusAlreadyExist", format!("The event bus [{name}] already exists.")));
        }
        let description = self.parameters.text("Description").unwrap_or_default().to_owned();
        let request = PutBus { description, ..PutBus::new(name, home(&self.site.context.cluster.view())?.as_str()) };
        let bus = Arc::new(self.checker(&view).bus(&request).map_err(|faults| refused("EventBus", &faults))?);
        store(self.site, self.who, Object::Bus(Arc::clone(&bus)), None).await?;
        Ok(Some(json!({ "EventBusARN": Account::of(&view, &bus.topic.instance).bus_arn(&bus.name) })))
    }

    async fn update_bus(&self) -> Answer {
        let (bus, view) = (self.bus().await?, self.state());
        let description = self.parameters.text("Description").unwrap_or_default().to_owned();
        let changed = self
            .checker(&view)
            .bus(&PutBus { description, ..shown_bus(&view, &bus) })
            .map_err(|faults| refused("EventBus", &faults))?;
        let version = view.catalog.buses.get(&bus.name).map(|stored| stored.version);
        store(self.site, self.who, Object::Bus(Arc::new(changed)), version).await?;
        Ok(None)
    }

    fn get_bus(&self) -> Answer {
        let name = self.parameters.required("EventBusName")?;
        let found = buses(&self.state()).into_iter().find(|(known, _)| known == name);
        Ok(Some(found.ok_or_else(|| no_bus(name))?.1))
    }

    fn list_buses(&self) -> Answer {
        Ok(Some(page(self.parameters, "NamePrefix", "EventBuses", buses(&self.state()))?))
    }

    async fn delete_bus(&self) -> Answer {
        let (view, name) = (self.state(), self.parameters.required("EventBusName")?);
        if name == DEFAULT_BUS {
            return Err(conflict("EventBusNameInvalid", "The event bus [default] cannot be deleted.".to_owned()));
        }
        let Ok(bus) = find_bus(&view, name) else { return Ok(Some(Value::Bool(false))) };
        let id = ObjectId::Bus(bus.name.clone());
        if let Some(user) = view.catalog.users_of(&id).next() {
            let code = if matches!(user, ObjectId::Source(_)) {
                "EventBusSourceNotEmptyForDelete"
            } else {
                "EventBusRuleNotEmptyForDelete"
            };
            return Err(conflict(code, format!("The event bus [{name}] is used by {user}: delete that first.")));
        }
        self.remove(id).await?;
        Ok(Some(Value::Bool(true)))
    }
}

/// The instance of new buses: that of the bus `default`, or the only one.
fn home(view: &State) -> Result<Name, Fault> {
    let only = view.instances.keys().next().filter(|_| view.instances.len() == 1).cloned();
    find_bus(view, DEFAULT_BUS).ok().map(|bus| bus.topic.instance.clone()).or(only).ok_or_else(|| {
        let message = "It is not known which instance keeps the events of buses; say so once: causeway bus create default \
                       --instance NAME";
        Fault::of("CreateRelatedResourceFailed", message.to_owned())
    })
}

/// All buses by name. `default` is listed before it exists.
fn buses(view: &State) -> Vec<(String, Value)> {
    let shown = |name: &Name, description: &str, created_at: i64| {
        let arn = Account::of_bus(view, name).bus_arn(name);
        (
            name.to_string(),
            json!({ "EventBusName": name, "EventBusARN": arn, "Description": description, "CreateTimestamp": created_at }),
        )
    };
    let missing = Name::new(DEFAULT_BUS).ok().filter(|name| !view.catalog.buses.contains_key(name));
    let stored = view.catalog.buses.values().map(|bus| shown(&bus.spec.name, &bus.spec.description, bus.created_at.0));
    stored.chain(missing.map(|name| shown(&name, "", 0))).collect()
}

fn find_bus(view: &State, name: &str) -> Result<Arc<BusSpec>, Fault> {
    crate::buses::objects::bus(view, name).map_err(|_| no_bus(name))
}

fn no_bus(name: &str) -> Fault {
    Fault::answered("EventBusNotExist", format!("The event bus [{name}] not existed!"))
}

fn conflict(code: &str, message: String) -> Fault {
    Fault { status: StatusCode::CONFLICT, ..Fault::of(code, message) }
}

/// All faults of an object in one message, with the code of the first. `kind` begins the code for a wrong name.
fn refused(kind: &str, faults: &[settings::Fault]) -> Fault {
    let code =
        faults.first().map(|settings::Fault { code, parameter, missing, .. }| match (*code, parameter.as_str()) {
            (ErrorCode::InvalidFilter, "pattern") => "EventRuleFilterPatternSchemaError".to_owned(),
            (ErrorCode::NameTaken, _) => "EventRuleTargetIdDuplicate".to_owned(),
            (_, "name") => format!("{kind}NameInvalid"),
            (_, field) if field.starts_with("targets[") && field.ends_with("].type") => {
                "EventTargetClassNotExist".to_owned()
            }
            (_, field) if field.starts_with("targets[") && *missing == Some(settings::Missing::Value) => {
                "EventTargetMissingAttribute".to_owned()
            }
            _ => "InvalidArgument".to_owned(),
        });
    let messages: Vec<String> = faults.iter().map(|fault| format!("{}: {}", fault.parameter, fault.message)).collect();
    Fault::of(&code.unwrap_or_default(), messages.join("; "))
}

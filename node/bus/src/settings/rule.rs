//! Rules and their targets.

use causeway_api::bus_rule::{DeadLetterSettings, PutRule, TargetSettings};
use causeway_api::stream::PlaceSettings;
use causeway_core::bus::{
    DeadLetters, ObjectId, OnLoss, Parameter, RuleId, RuleSpec, TargetSpec, TargetSpecExtensions,
};
use causeway_core::error_code::ErrorCode;
use causeway_core::name::{MAXIMUM_LONG_NAME_BYTES, Name};
use causeway_core::state::State;
use causeway_replication::topic_name::Access;
use causeway_rules::pattern::Pattern;
use causeway_targets::kinds::{Driver, Kind};

use super::parameters::shown_parameters;
use super::{Checked, Checker, shown_topic};
use crate::open;
use crate::writer::Writer;

/// EventBridge takes 5.
const MAXIMUM_TARGETS: usize = 32;
pub const MAXIMUM_CONCURRENCY: u32 = 256;

/// Version from which a chosen tolerance differs from an equal default.
const PINS_SINCE: u16 = 9;
/// Version from which all nodes and their commands know `keeps_order` and `keyed_by_source` as settings.
const KEYS_SHOWN_SINCE: u16 = 9;

impl Checker<'_> {
    /// # Errors
    /// All faults.
    pub fn rule(mut self, request: &PutRule) -> Checked<RuleSpec> {
        let (name, bus) = (self.name("name", &request.name), self.existing_bus("bus", &request.bus));
        let description = self.description(&request.description);
        for fault in Pattern::compile_for_bus(&request.pattern).err().unwrap_or_default() {
            self.add(ErrorCode::InvalidFilter, "pattern", fault);
        }
        if request.targets.len() > MAXIMUM_TARGETS {
            self.refuse("targets", format_args!("a rule has at most {MAXIMUM_TARGETS} targets"));
            return self.end(None);
        }
        let id = name.zip(bus).map(|(name, bus)| RuleId { bus, name });
        let before = id.as_ref().and_then(|id| self.view.catalog.rules.get(id));
        let mut targets = Vec::new();
        for (number, target) in request.targets.iter().enumerate() {
            let field = format!("targets[{number}]");
            if request.targets.iter().take(number).any(|earlier| earlier.id == target.id) {
                self.add(ErrorCode::NameTaken, &format!("{field}.id"), "another target of the rule has this id");
            }
            let before = before.and_then(|before| before.spec.target(&target.id));
            targets.extend(self.target(&field, &request.bus, target, before));
        }
        let (pattern, enabled) = (request.pattern.clone(), request.enabled);
        self.end(id.map(|id| RuleSpec { id, description, pattern, enabled, targets, extensions: Default::default() }))
    }

    pub(super) fn target(
        &mut self,
        field: &str,
        bus: &str,
        request: &TargetSettings,
        before: Option<&TargetSpec>,
    ) -> Option<TargetSpec> {
        let name_of = |kind| Kind::named(kind).map(|kind| kind.name);
        let before = before.filter(|before| name_of(&before.kind) == name_of(&request.kind));
        let present = before.map(|before| settings_of(self.view, before));
        let request = &request.replacing(present.as_ref());
        // A target that stays is not checked again: one whose address has left the allow-list must not keep anybody
        // from disabling its rule.
        if present.as_ref() == Some(request) {
            return before.cloned();
        }
        let at = |part: &str| format!("{field}.{part}");
        if request.id.is_empty() || request.id.len() > MAXIMUM_LONG_NAME_BYTES || request.id.contains(char::is_control)
        {
            self.refuse(
                &at("id"),
                format_args!("an id has 1 to {MAXIMUM_LONG_NAME_BYTES} bytes and no control character"),
            );
        }
        if !(1..=MAXIMUM_CONCURRENCY).contains(&request.concurrency) {
            self.refuse(&at("concurrency"), format_args!("write 1 to {MAXIMUM_CONCURRENCY}"));
        }
        if request.events_per_second == Some(0) {
            self.refuse(&at("events_per_second"), "write at least 1, or leave it out for no limit");
        }
        let dead_letters = match &request.dead_letters {
            None => None,
            Some(DeadLetterSettings::Topic(PlaceSettings { instance, topic })) => {
                self.topic(&at("dead_letters"), instance, topic, Access::Write).map(DeadLetters::Topic)
            }
            Some(DeadLetterSettings::Bus { bus: other }) => {
                self.other_bus(&at("dead_letters.bus"), bus, other).map(DeadLetters::Bus)
            }
        };
        let kind = self.kind(&at("type"), &request.kind)?;
        let kept = before.map(|before| before.parameters.as_slice()).unwrap_or_default();
        let parameters = self.parameters(&at("parameters"), kind, &request.parameters, kept);
        let keyed_by_source = request.keyed_by_source.unwrap_or(true);
        let keeps_order = request.keeps_order.unwrap_or(request.concurrency > 1);
        let pins_tolerance = request.errors_tolerance == Some(TargetSpec::default_tolerance(dead_letters.is_some()))
            && self.view.cluster_version >= PINS_SINCE;
        let on_loss = self.on_loss(&at("on_loss"), request.on_loss);
        let mut spec = TargetSpec {
            id: request.id.clone(),
            kind: request.kind.clone(),
            uses: None,
            topic: None,
            retry: request.retry,
            errors_tolerance: request.tolerance(),
            annotation: before
                .filter(|before| before.parameters == parameters && before.dead_letters == dead_letters)
                .and_then(|before| before.annotation.clone()),
            parameters,
            dead_letters,
            concurrency: request.concurrency,
            events_per_second: request.events_per_second,
            extensions: TargetSpecExtensions { keyed_by_source, keeps_order, on_loss, pins_tolerance },
        };
        self.find_references(&at("parameters"), kind, bus, &mut spec)?;
        let opened = open::target(&Writer::new(self.buses, None, Default::default()), &self.view.catalog, &spec);
        self.add_below(&at("parameters"), opened.err().unwrap_or_default());
        Some(spec)
    }

    pub(super) fn on_loss(&mut self, field: &str, on_loss: OnLoss) -> OnLoss {
        if on_loss != OnLoss::Stop && self.view.cluster_version < OnLoss::SINCE {
            let message = "nodes of the previous release do not know it: upgrade all nodes, then run `causeway cluster \
                           finish-upgrade`";
            self.add(ErrorCode::NodeTooOld, field, message);
        }
        on_loss
    }

    fn other_bus(&mut self, field: &str, own: &str, other: &str) -> Option<Name> {
        if other.trim() == own {
            self.refuse(field, "this is the rule's own bus, so the event would come back: name another one");
        }
        self.existing_bus(field, other.trim())
    }

    /// Notes the objects and topics that the parameters name. None if the target cannot be checked further.
    fn find_references(&mut self, field: &str, kind: &Kind, bus: &str, spec: &mut TargetSpec) -> Option<()> {
        let at = |name: &str| format!("{field}.{name}");
        let filled =
            |parameter: &&Parameter| parameter.value.as_ref().is_some_and(|value| !value.to_string().is_empty());
        let known: Vec<_> =
            spec.parameters.iter().filter(filled).filter_map(|each| Some((kind.key(&each.key)?, each))).collect();
        let text =
            |name: &str| known.iter().find(|(known, _)| known.name == name)?.1.value.as_ref().map(ToString::to_string);
        let mut required = |name: &str| {
            if text(name).is_none() {
                self.faults.push(super::Fault::no_value(&at(name)));
            }
            text(name)
        };
        match (kind.driver, text("connection")) {
            (Driver::Rocketmq, _) => {
                let (instance, topic) = (required("instance"), required("topic"));
                spec.topic = Some(self.topic(field, &instance?, &topic?, Access::Write)?);
            }
            (Driver::Bus, _) => {
                let other = required("bus")?;
                spec.uses = Some(ObjectId::Bus(self.other_bus(&at("bus"), bus, &other)?));
            }
            _ if kind.name == "destination" => {
                let name = required("destination")?;
                spec.uses = Some(ObjectId::Destination(self.name(&at("destination"), name.trim())?));
            }
            (_, Some(connection)) => {
                // A target that could replace the address would get the credentials of the connection sent there.
                for (known, _) in known.iter().filter(|(known, _)| known.is_shared) {
                    self.refuse(&at(&known.name), "the connection decides this: leave it out, or name no connection");
                }
                spec.uses = Some(ObjectId::Connection(self.name(&at("connection"), connection.trim())?));
            }
            (_, None) => {}
        }
        Some(())
    }
}

#[must_use]
pub fn shown_rule(view: &State, rule: &RuleSpec) -> PutRule {
    PutRule {
        name: rule.id.name.to_string(),
        bus: rule.id.bus.to_string(),
        description: rule.description.clone(),
        pattern: rule.pattern.clone(),
        enabled: rule.enabled,
        targets: rule.targets.iter().map(|target| shown_target(view, target)).collect(),
    }
}

#[must_use]
pub fn shown_target(view: &State, target: &TargetSpec) -> TargetSettings {
    let mut settings = settings_of(view, target);
    if view.cluster_version < KEYS_SHOWN_SINCE {
        (settings.keeps_order, settings.keyed_by_source) = (None, None);
    }
    settings
}

fn settings_of(view: &State, target: &TargetSpec) -> TargetSettings {
    let letters = |letters: &DeadLetters| match letters {
        DeadLetters::Bus(bus) => DeadLetterSettings::Bus { bus: bus.to_string() },
        DeadLetters::Topic(topic) => DeadLetterSettings::Topic(PlaceSettings {
            instance: topic.instance.to_string(),
            topic: shown_topic(view, topic),
        }),
    };
    TargetSettings {
        id: target.id.clone(),
        kind: target.kind.clone(),
        parameters: shown_parameters(&target.kind, &target.parameters),
        retry: target.retry,
        errors_tolerance: target.chosen_tolerance(),
        on_loss: target.extensions.on_loss,
        dead_letters: target.dead_letters.as_ref().map(letters),
        concurrency: target.concurrency,
        events_per_second: target.events_per_second,
        keeps_order: (target.concurrency > 1 && !target.extensions.keeps_order).then_some(false),
        keyed_by_source: (!target.extensions.keyed_by_source).then_some(false),
    }
}

//! Parameters of targets and connections: their names, their forms, and their secrets.

use std::collections::BTreeMap;

use causeway_api::bus_rule::ParameterSettings;
use causeway_core::bus::{ObjectId, Parameter, Setting, TargetSpec};
use causeway_core::instance::SecretReference;
use causeway_core::name::Name;
use causeway_rules::transform::MAXIMUM_CHARACTERS;
use causeway_targets::kinds::{Kind, Known, Use};
use zeroize::Zeroizing;

use super::Checker;
use crate::credentials::{PART_PREFIX, Part, Texts, has_parts, is_secret_url, is_url, masked};

const MAXIMUM_PARAMETERS: usize = 64;
const MAXIMUM_KEY_BYTES: usize = 256;

/// The stored form of one parameter, with the parameters that hold its parts. Empty if nothing may be kept.
#[derive(Clone, Copy)]
struct Kept<'p> {
    parameter: Option<&'p Parameter>,
    all: &'p [Parameter],
}

impl<'p> Kept<'p> {
    fn value(self) -> Option<&'p Setting> {
        self.parameter.filter(|parameter| parameter.form.is_none())?.value.as_ref()
    }

    /// A part as it is stored: sealed, or in clear by version 6.
    fn part(self, name: &str, key: &str) -> Option<Setting> {
        let in_clear = || {
            let Parameter { value, template, .. } = self.parameter?;
            let value = value.as_ref().and_then(text_of);
            let parts = Texts { value, template: template.as_deref() }.parts(name);
            parts.iter().find(|part| part.key == key).map(|part| Setting::Text(part.written.to_owned()))
        };
        self.all.iter().find(|each| each.key == key).map_or_else(in_clear, |each| each.value.clone())
    }
}

fn text_of(setting: &Setting) -> Option<&str> {
    match setting {
        Setting::Text(text) => Some(text),
        Setting::Sealed(_) | Setting::Secret(_) => None,
    }
}

impl Checker<'_> {
    /// Converts parameters, and seals their secrets. `before` has those that the mask keeps.
    pub(super) fn parameters(
        &mut self,
        field: &str,
        kind: &Kind,
        given: &BTreeMap<String, ParameterSettings>,
        before: &[Parameter],
    ) -> Vec<Parameter> {
        if given.len() > MAXIMUM_PARAMETERS || given.keys().any(|key| key.len() > MAXIMUM_KEY_BYTES) {
            self.refuse(
                field,
                format_args!("there are at most {MAXIMUM_PARAMETERS}, with names of {MAXIMUM_KEY_BYTES} bytes"),
            );
            return Vec::new();
        }
        // Otherwise whoever may change a target could have its secrets sent to a server of their own.
        let before = if self.is_same_place(kind, given, before) { before } else { &[] };
        let (mut parameters, mut names) = (Vec::new(), Vec::new());
        for (key, settings) in given {
            let Some(known) = kind.key(key) else {
                let all: Vec<&str> = kind.keys().map(|(key, _)| key.name).collect();
                self.refuse(
                    &format!("{field}.{key}"),
                    format_args!("{} has no such parameter, only {}", kind.name, all.join(", ")),
                );
                continue;
            };
            let field = format!("{field}.{}", known.name);
            if names.contains(&known.name) {
                self.refuse(&field, "it is given twice");
            }
            let old = before.iter().find(|old| kind.key(&old.key).is_some_and(|old| old.name == known.name));
            let (kept, mut parts) = (Kept { parameter: old, all: before }, Vec::new());
            let parameter = match settings {
                ParameterSettings::Secret { .. } if names_an_object(kind, &known) => {
                    self.refuse(&field, "it names an object, so it cannot be a secret: write a constant");
                    continue;
                }
                ParameterSettings::Constant(text) | ParameterSettings::Secret { secret: text } => {
                    let is_secret = matches!(settings, ParameterSettings::Secret { .. });
                    let value = self.constant(&field, &known, text, is_secret, kept, &mut parts);
                    Parameter { key: key.clone(), form: None, value, template: None }
                }
                ParameterSettings::Made { form, value, template } => {
                    if known.usage != Use::PerEvent {
                        self.refuse(&field, "it is the same for every event: write a constant");
                        continue;
                    }
                    if [value, template].into_iter().flatten().any(|text| text.chars().count() > MAXIMUM_CHARACTERS) {
                        self.refuse(
                            &field,
                            format_args!("value and template have at most {MAXIMUM_CHARACTERS} characters each"),
                        );
                        continue;
                    }
                    let texts = Texts { value: value.as_deref(), template: template.as_deref() };
                    let (value, template) = match template {
                        Some(_) => self.seal_parts(&field, &known.name, texts, kept, &mut parts),
                        None => (value.clone(), None),
                    };
                    Parameter { key: key.clone(), form: Some(form.clone()), value: value.map(Setting::Text), template }
                }
            };
            names.push(known.name);
            parameters.push(parameter);
            parameters.append(&mut parts);
        }
        parameters
    }

    /// Converts a constant, and adds the parameters that hold its parts.
    fn constant(
        &mut self,
        field: &str,
        known: &Known,
        text: &str,
        is_secret: bool,
        kept: Kept<'_>,
        parts: &mut Vec<Parameter>,
    ) -> Option<Setting> {
        if !has_parts(&known.name)
            || text.starts_with(Setting::SECRET_PREFIX)
            || text.chars().count() > MAXIMUM_CHARACTERS
        {
            return self.setting(field, known, text, is_secret, kept.value());
        }
        if let (Setting::MASK, Some(whole @ Setting::Sealed(_))) = (text, kept.value()) {
            let prefix = format!("{PART_PREFIX}{}.", known.name);
            parts.extend(kept.all.iter().filter(|each| each.key.starts_with(&prefix)).cloned());
            return Some(whole.clone());
        }
        let text = self.seal_parts(field, &known.name, Texts { value: Some(text), template: None }, kept, parts).0?;
        if is_secret { self.sealed(field, &text, self.same(&text, kept.value())) } else { Some(Setting::Text(text)) }
    }

    /// Moves the credentials of headers or a query into `parts`. Returns value and template with masks in their place.
    fn seal_parts(
        &mut self,
        field: &str,
        name: &str,
        texts: Texts<'_>,
        kept: Kept<'_>,
        parts: &mut Vec<Parameter>,
    ) -> (Option<String>, Option<String>) {
        texts.replaced(name, |part| match self.part(field, part, kept.part(name, &part.key)) {
            Some(Setting::Text(clear)) => Some(clear),
            value => {
                parts.push(Parameter { key: part.key.clone(), form: None, value, template: None });
                part.is_clear().then(|| part.mask())
            }
        })
    }

    fn part(&mut self, field: &str, part: &Part<'_>, kept: Option<Setting>) -> Option<Setting> {
        match part.reference() {
            Some(name) => self.registered(field, name),
            None if part.is_masked() => self.keep(field, kept.as_ref()),
            None => self.sealed(field, part.written, self.same(part.written, kept.as_ref())),
        }
    }

    /// Converts a constant without parts. `kept` is the value that the mask stands for.
    pub(super) fn setting(
        &mut self,
        field: &str,
        known: &Known,
        text: &str,
        is_secret: bool,
        kept: Option<&Setting>,
    ) -> Option<Setting> {
        if text.chars().count() > MAXIMUM_CHARACTERS {
            self.refuse(field, format_args!("it has more than {MAXIMUM_CHARACTERS} characters"));
            return None;
        }
        let is_url = is_url(&known.name);
        match (known.usage, text.strip_prefix(Setting::SECRET_PREFIX)) {
            (Use::Secret | Use::Url, Some(name)) => self.registered(field, name),
            (_, Some(name)) if is_url || has_parts(&known.name) || is_login(known) => self.registered(field, name),
            _ if text == Setting::MASK => {
                // Other texts are shown, so the mask does not stand for them.
                let is_masked = |text: &str| text == Setting::MASK || (is_url && is_secret_url(text));
                self.keep(field, kept.filter(|kept| text_of(kept).is_none_or(is_masked)))
            }
            (Use::Secret, None) if text.starts_with("env:") || text.starts_with("file:/") => {
                self.refuse(field, "only a registered secret can name a variable or a file: causeway secret set NAME, then write secret:NAME");
                None
            }
            _ if text.is_empty() => Some(Setting::Text(String::new())),
            (Use::Secret, None) => {
                self.same(text, kept).cloned().or_else(|| self.seal(field, text).map(Setting::Sealed))
            }
            _ if is_secret => self.sealed(field, text, self.same(text, kept)),
            _ if is_url && is_secret_url(text) => self.sealed(field, text.trim(), self.same(text.trim(), kept)),
            _ => Some(Setting::Text(text.to_owned())),
        }
    }

    fn registered(&mut self, field: &str, name: &str) -> Option<Setting> {
        Name::long(name.trim())
            .map(Setting::Secret)
            .map_err(|error| self.refuse(field, format_args!("secret: is followed by the name of a secret; {error}")))
            .ok()
    }

    /// The value that a mask stands for.
    fn keep(&mut self, field: &str, kept: Option<&Setting>) -> Option<Setting> {
        match kept {
            Some(Setting::Text(clear)) if clear != Setting::MASK => self.sealed(field, clear, kept),
            Some(Setting::Text(_) | Setting::Sealed(_)) => kept.cloned(),
            Some(Setting::Secret(_)) | None => {
                self.refuse(
                    field,
                    "give the secret: the mask keeps one only for as long as the address stays the same",
                );
                None
            }
        }
    }

    /// The stored value if it has this text. It keeps its sealed form, so that a repeated request changes nothing.
    fn same<'s>(&self, text: &str, stored: Option<&'s Setting>) -> Option<&'s Setting> {
        stored.filter(|stored| self.clear(stored).is_some_and(|old| *old == text))
    }

    /// The text of a value, or `secret:NAME`.
    pub(super) fn clear(&self, setting: &Setting) -> Option<Zeroizing<String>> {
        match setting {
            Setting::Sealed(sealed) => self.buses.secrets.reveal(&SecretReference::Sealed(sealed.clone())).ok(),
            Setting::Text(_) | Setting::Secret(_) => Some(setting.to_string().into()),
        }
    }

    /// Seals a value, unless `same` has it sealed already.
    fn sealed(&mut self, field: &str, text: &str, same: Option<&Setting>) -> Option<Setting> {
        let kept = same.filter(|same| text_of(same).is_none()).cloned();
        kept.or_else(|| self.seal(field, text).map(Setting::Sealed))
    }

    /// True if the parameters that decide where secrets are sent stay as they are. The address of a robot is one.
    pub(super) fn is_same_place(
        &self,
        kind: &Kind,
        given: &BTreeMap<String, ParameterSettings>,
        before: &[Parameter],
    ) -> bool {
        let address = |key: &str| {
            let known = kind.key(key)?;
            (matches!(known.usage, Use::Address | Use::Url) || is_url(&known.name)).then_some(known.name)
        };
        let new: BTreeMap<_, _> = given.iter().filter_map(|(key, value)| Some((address(key)?, value))).collect();
        let old: Vec<_> = before.iter().filter_map(|old| Some((address(&old.key)?, old))).collect();
        let stays = |(name, old): &(String, &Parameter)| match new.get(name) {
            Some(new) if **new == shown(kind.name, old) => true,
            Some(ParameterSettings::Constant(text) | ParameterSettings::Secret { secret: text }) => {
                self.same(text, old.value.as_ref()).is_some()
            }
            _ => false,
        };
        new.len() == old.len() && old.iter().all(stays)
    }

    /// Refuses a new address of a connection or an API destination while a target would send its own secrets there.
    pub(super) fn refuse_move(&mut self, field: &str, moved: &ObjectId) {
        let view = self.view;
        for id in view.readers.keys() {
            if view
                .catalog
                .target_of(id)
                .is_some_and(|target| target.uses.as_ref() == Some(moved) && has_secret(target))
            {
                self.refuse(
                    field,
                    format_args!(
                        "{id} would send its sealed secret to the new address: remove that from the target \
                         first, or write secret:NAME there"
                    ),
                );
            }
        }
    }
}

/// True if targets of this type have the parameter `url`.
#[must_use]
pub fn has_url(kind: &str) -> bool {
    Kind::named(kind).is_some_and(|kind| kind.key("url").is_some())
}

/// Names of users and keys, which may be given as `secret:NAME` too.
fn is_login(known: &Known) -> bool {
    matches!(known.name.as_str(), "username" | "client_id" | "access_key")
}

fn names_an_object(kind: &Kind, known: &Known) -> bool {
    let name = known.name.as_str();
    matches!(name, "connection" | "destination" | "bus" | "instance") || (kind.name, name) == ("rocketmq", "topic")
}

/// True if views hide a value of the target.
fn has_secret(target: &TargetSpec) -> bool {
    let is_hidden =
        |each: &Parameter| matches!(each.value, Some(Setting::Sealed(_))) || shown(&target.kind, each) != written(each);
    target.parameters.iter().any(is_hidden)
}

fn written(Parameter { form, value, template, .. }: &Parameter) -> ParameterSettings {
    ParameterSettings::of(form.as_deref(), value.as_ref().map(Setting::to_string), template.clone())
}

fn shown(kind: &str, parameter: &Parameter) -> ParameterSettings {
    masked(kind, &parameter.key, written(parameter))
}

/// The parameters of a target or connection of this type, with the mask in place of each secret.
#[must_use]
pub fn shown_parameters(kind: &str, parameters: &[Parameter]) -> BTreeMap<String, ParameterSettings> {
    let own = parameters.iter().filter(|parameter| !parameter.key.starts_with(PART_PREFIX));
    own.map(|parameter| (parameter.key.clone(), shown(kind, parameter))).collect()
}

/// Names of the parameters that are a secret itself. Files and command lines must not have them.
#[must_use]
pub fn secrets_in_clear<'p>(kind: &str, parameters: &'p BTreeMap<String, ParameterSettings>) -> Vec<&'p str> {
    let is_clear = |key: &str, value: &ParameterSettings| match value {
        ParameterSettings::Constant(text) => {
            let known = Kind::named(kind).and_then(|kind| kind.key(key));
            known.is_some_and(|known| known.usage == Use::Secret)
                && !text.is_empty()
                && text != Setting::MASK
                && !text.starts_with(Setting::SECRET_PREFIX)
        }
        ParameterSettings::Made { .. } => false,
        ParameterSettings::Secret { .. } => true,
    };
    parameters.iter().filter(|(key, value)| is_clear(key, value)).map(|(key, _)| key.as_str()).collect()
}

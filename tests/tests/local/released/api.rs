//! The HTTP API still answers every request as the released document says, and asks for no more.
//!
//! Names of schemas may change: they are compared by their form.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use causeway_tests::released::{of_each_release, released};
use causeway_tests::repository::{assert_none, read};

/// Writer of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    /// A client, in a request.
    Sent,
    /// The node, in an answer.
    Answered,
}

/// Two documents, and what was found in pairs of schemas that have names.
struct Comparison<'a> {
    released: &'a Value,
    today: &'a Value,
    pairs: BTreeMap<(&'a str, &'a str, Side), Vec<String>>,
}

/// Follows references; the last one is the name.
fn resolved<'a>(document: &'a Value, mut schema: &'a Value) -> (&'a str, &'a Value) {
    let mut name = "";
    while let Some(reference) = schema["$ref"].as_str() {
        name = reference;
        schema = document.pointer(reference.trim_start_matches('#')).unwrap_or_else(|| panic!("no {reference}"));
    }
    (name, schema)
}

/// The schemas of which a value has one.
fn variants<'a>(document: &'a Value, schema: &'a Value) -> Vec<&'a Value> {
    let resolved = resolved(document, schema).1;
    match resolved["oneOf"].as_array().or_else(|| resolved["anyOf"].as_array()) {
        Some(of) => of.iter().flat_map(|variant| variants(document, variant)).collect(),
        None => vec![schema],
    }
}

/// The types of a value; none where it may have any.
fn types(schema: &Value) -> BTreeSet<&str> {
    let constant = schema.get("const").map(|value| if value.is_string() { "string" } else { "other" });
    match &schema["type"] {
        Value::String(one) => BTreeSet::from([one.as_str()]),
        Value::Array(several) => several.iter().filter_map(Value::as_str).collect(),
        _ => constant.into_iter().collect(),
    }
}

/// The only values that are allowed; none where there is no such list.
fn words(schema: &Value) -> Vec<&Value> {
    schema.get("const").into_iter().chain(schema["enum"].as_array().into_iter().flatten()).collect()
}

fn fields(schema: &Value) -> impl Iterator<Item = (&String, &Value)> {
    schema["properties"].as_object().into_iter().flat_map(Map::iter)
}

fn required(schema: &Value) -> BTreeSet<&str> {
    schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

fn below(name: &str, findings: Vec<String>) -> impl Iterator<Item = String> {
    findings.into_iter().map(move |finding| format!("{name}.{finding}"))
}

impl<'a> Comparison<'a> {
    /// Finds what clients of the released schema miss in today's one. Each released variant has to fit one of today's.
    fn schema(&mut self, released: &'a Value, today: &'a Value, side: Side) -> Vec<String> {
        let names = (resolved(self.released, released).0, resolved(self.today, today).0, side);
        let has_names = !names.0.is_empty() && !names.1.is_empty();
        if has_names {
            if let Some(known) = self.pairs.get(&names) {
                return known.clone();
            }
            // A schema within itself is judged once.
            self.pairs.insert(names, Vec::new());
        }
        let (released, today) = (variants(self.released, released), variants(self.today, today));
        let mut findings = Vec::new();
        for variant in &released {
            let fits = today.iter().map(|other| self.variant(variant, other, side)).min_by_key(Vec::len);
            findings.extend(fits.unwrap_or_else(|| vec!["has no form any more".to_owned()]));
        }
        let may_be_null = |variants: &[&Value], document| {
            variants.iter().any(|variant| types(resolved(document, variant).1).contains("null"))
        };
        if side == Side::Answered && may_be_null(&today, self.today) && !may_be_null(&released, self.released) {
            findings.push("may be null now".to_owned());
        }
        if has_names {
            self.pairs.insert(names, findings.clone());
        }
        findings
    }

    fn variant(&mut self, released: &'a Value, today: &'a Value, side: Side) -> Vec<String> {
        let (released, today) = (resolved(self.released, released).1, resolved(self.today, today).1);
        let (allowed, mut findings) = (words(today), Vec::new());
        for word in words(released).into_iter().filter(|word| !allowed.is_empty() && !allowed.contains(word)) {
            findings.push(format!("may not be {word} any more"));
        }
        let (before, now) = (types(released), types(today));
        if !now.is_empty() && !before.is_subset(&now) || before.is_empty() != now.is_empty() {
            findings.push(format!("was {before:?} and is {now:?}"));
        }
        if words(released).is_empty() && !allowed.is_empty() {
            findings.push("has a list of values now".to_owned());
        }
        for (name, field) in fields(released) {
            match today["properties"].get(name) {
                Some(other) => findings.extend(below(name, self.schema(field, other, side))),
                None => findings.push(format!("{name} is gone")),
            }
        }
        // A request may not have to say more, and an answer may not say less.
        let (more, less) = match side {
            Side::Sent => (required(today), required(released)),
            Side::Answered => (required(released), required(today)),
        };
        findings.extend(more.difference(&less).map(|name| match side {
            Side::Sent => format!("{name} has to be sent now"),
            Side::Answered => format!("{name} may be left out now"),
        }));
        for part in ["items", "additionalProperties"] {
            if let Some(inner) = released.get(part).filter(|inner| inner.is_object()) {
                match today.get(part) {
                    Some(other) => findings.extend(below("*", self.schema(inner, other, side))),
                    None => findings.push(format!("has no {part} any more")),
                }
            }
        }
        findings
    }

    /// The bodies of a request or an answer, by their content types.
    fn bodies(&mut self, released: &'a Value, today: &'a Value, side: Side) -> Vec<String> {
        let contents = released["content"].as_object().into_iter().flatten();
        let found = contents.flat_map(|(kind, content)| match today["content"].get(kind) {
            Some(other) => self.schema(&content["schema"], &other["schema"], side),
            None => vec![format!("is no {kind} any more")],
        });
        found.collect()
    }

    fn operation(&mut self, released: &'a Value, today: &'a Value) -> Vec<String> {
        let parameters = |operation: &'a Value| operation["parameters"].as_array().into_iter().flatten();
        let is_same = |one: &Value, other: &Value| one["name"] == other["name"] && one["in"] == other["in"];
        let name = |parameter: &Value| parameter["name"].as_str().unwrap_or_default().to_owned();
        let mut findings = Vec::new();
        for parameter in parameters(released) {
            match parameters(today).find(|other| is_same(parameter, other)) {
                Some(other) => {
                    let found = self.schema(&parameter["schema"], &other["schema"], Side::Sent);
                    findings.extend(below(&name(parameter), found));
                }
                None => findings.push(format!("parameter {} is gone", name(parameter))),
            }
        }
        let needed = |operation: &'a Value| parameters(operation).filter(|parameter| parameter["required"] == true);
        let new = needed(today).filter(|parameter| !needed(released).any(|other| is_same(parameter, other)));
        findings.extend(new.map(|parameter| format!("parameter {} has to be sent now", name(parameter))));

        let (before, now) = (&released["requestBody"], &today["requestBody"]);
        if now["required"] == true && before["required"] != true {
            findings.push("a body has to be sent now".to_owned());
        }
        findings.extend(below("request", self.bodies(before, now, Side::Sent)));
        for (status, answer) in released["responses"].as_object().into_iter().flatten() {
            match today["responses"].get(status) {
                Some(other) => findings.extend(below(status, self.bodies(answer, other, Side::Answered))),
                None => findings.push(format!("{status} is gone")),
            }
        }
        findings
    }
}

/// Finds what clients that know the released document miss in today's one.
fn missing(released: &Value, today: &Value) -> Vec<String> {
    let mut comparison = Comparison { released, today, pairs: BTreeMap::new() };
    let mut findings = Vec::new();
    for (path, operations) in released["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let place = format!("{} {path}", method.to_uppercase());
            match today["paths"][path].get(method) {
                Some(other) => {
                    let found = comparison.operation(operation, other);
                    findings.extend(found.into_iter().map(|finding| format!("{place}: {finding}")));
                }
                None => findings.push(format!("{place} is gone")),
            }
        }
    }
    findings
}

fn document(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

/// A test of the node keeps today's document like its code.
#[test]
fn every_request_and_answer_is_there() {
    for before in of_each_release("openapi.json") {
        let findings = missing(&document(&before), &document(&read("docs/openapi.json")));
        assert_none(findings, "the HTTP API of the released build");
    }
}

/// Each change that breaks a client is found, and one that does not is none.
#[test]
fn the_comparison_sees_what_breaks_clients() {
    let released = released("openapi.json");
    for (from, to, finding) in [
        ("\"/v1/identity\"", "\"/v1/me\"", "GET /v1/identity is gone"),
        ("\"dry_run\"", "\"plan\"", "parameter dry_run is gone"),
        ("\"born_timestamp\"", "\"born\"", "born_timestamp is gone"),
        ("\"const\": \"master_gone\"", "\"const\": \"away\"", "may not be \"master_gone\" any more"),
        ("\"components\"", "\"components\"", ""),
    ] {
        assert!(released.contains(from), "{from}");
        let found = missing(&document(&released), &document(&released.replace(from, to)));
        assert_eq!(found.is_empty(), finding.is_empty(), "{from}: {found:#?}");
        assert!(found.iter().any(|found| found.contains(finding)) || finding.is_empty(), "{from}: {found:#?}");
    }
    let mut today = document(&released);
    let create = today.pointer_mut("/components/schemas/CreateStream/required").unwrap().as_array_mut().unwrap();
    create.push("run".into());
    let found = missing(&document(&released), &today);
    let needed = |request: &str| format!("{request}: request.run has to be sent now");
    assert_eq!(found, [needed("POST /v1/streams"), needed("PUT /v1/streams/{name}")]);
}

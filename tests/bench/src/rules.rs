//! Filters and transforms: the same messages through streams with different rules.

use std::collections::BTreeMap;

use clap::Args;
use serde_json::{Value, json};

use super::arena::{Arena, BODY, Cost, SOURCE};
use super::command::Runs;
use causeway_tests::measure::bodies::Content;
use causeway_tests::measure::page::{median, processor, ratio, rounded, section};
use causeway_tests::scenario::markdown::{Table, grouped};
use causeway_tests::scenario::node::NodeSettings;

#[derive(Debug, Args)]
pub(super) struct Options {
    #[command(flatten)]
    pub(super) runs: Runs,
    /// Measure only rules that read no body, and write no page: for tuning
    #[arg(long)]
    brief: bool,
}

/// Rule of a stream. Every filter keeps all messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rule {
    None,
    Tag,
    /// SQL92 with two properties.
    Sql,
    /// Event pattern with two properties.
    Pattern,
    /// Event pattern with a field of the body.
    BodyPattern,
    /// New body from fields of the old one.
    Template,
}

impl Rule {
    const ALL: [Self; 6] = [Self::None, Self::Tag, Self::Sql, Self::Pattern, Self::BodyPattern, Self::Template];

    /// Name on the page.
    fn name(self) -> &'static str {
        match self {
            Self::None => "no rule",
            Self::Tag => "tag expression",
            Self::Sql => "SQL92 on two properties",
            Self::Pattern => "event pattern on two properties",
            Self::BodyPattern => "event pattern on a field of the JSON body",
            Self::Template => "template transform from the JSON body",
        }
    }

    fn needs_body(self) -> bool {
        matches!(self, Self::BodyPattern | Self::Template)
    }

    /// Filter, body format and transform of a request.
    fn parts(self) -> (Value, &'static str, Value) {
        let filter = |name: &str, rule: &str| json!({ name: rule });
        match self {
            Self::None => (json!({}), "text", json!({})),
            Self::Tag => (filter("tag", "other || load"), "text", json!({})),
            Self::Sql => (filter("sql", "TAGS IN ('other', 'load') AND KEYS IS NOT NULL"), "text", json!({})),
            Self::Pattern => {
                let pattern = r#"{"data":{"systemProperties":{"TAGS":["other","load"],"KEYS":[{"exists":true}]}}}"#;
                (filter("pattern", pattern), "text", json!({}))
            }
            Self::BodyPattern => {
                (filter("pattern", r#"{"data":{"body":{"city":[{"prefix":"Hoh"}]}}}"#), "json", json!({}))
            }
            Self::Template => {
                let body = json!({
                    "form": "TEMPLATE",
                    "value": r#"{"order":"$.data.body.order","city":"$.data.body.city"}"#,
                    "template": r#"{"order":${order},"to":"${city}"}"#,
                });
                (json!({}), "json", json!({ "body": body }))
            }
        }
    }
}

pub(super) fn run(options: &Options) -> Option<String> {
    let Runs { messages, rounds } = options.runs;
    let arena = Arena::start(false);
    arena.fill_source(messages, Content::Json);
    let mut costs: BTreeMap<Rule, Vec<Cost>> = BTreeMap::new();
    for round in 0..rounds {
        for rule in Rule::ALL.into_iter().filter(|rule| !options.brief || !rule.needs_body()) {
            let cost = copy(&arena, rule, round, messages);
            let (cpu, rate) = (cost.cpu_per_million, cost.rate);
            eprintln!("round {round}: {:<45} {cpu:7.2} CPU-s/M {rate:9.0} msg/s", rule.name());
            costs.entry(rule).or_default().push(cost);
        }
    }
    (!options.brief).then(|| page(&costs, messages))
}

/// Copies the source through a stream with this rule.
fn copy(arena: &Arena, rule: Rule, round: usize, messages: u64) -> Cost {
    let target = format!("rule-{rule:?}-{round}").to_lowercase();
    let mut node = arena.node(&target, &NodeSettings::default());
    let (filter, body_format, transform) = rule.parts();
    let stream = json!({
        "name": "bench",
        "source": {
            "instance": "source", "topic": SOURCE, "start": "earliest", "filter": filter, "body_format": body_format,
        },
        "transform": transform,
        "target": { "instance": "target", "topic": target },
    });
    let cost = arena.copy(&mut node, &target, messages, |node| drop(node.post("/v1/streams", &stream)));
    node.stop();
    cost
}

fn page(costs: &BTreeMap<Rule, Vec<Cost>>, messages: u64) -> String {
    let out = section(
        "Rules",
        &format!(
            "{} messages with {BODY} bytes of JSON, all of which the filters accept; one RocketMQ 5.5.0 broker as source and target \
             ({}).",
            grouped(messages),
            processor()
        ),
    );
    let cpu = |runs: &[Cost]| median(runs.iter().map(|cost| cost.cpu_per_million));
    let mut table = Table::new(&["stream", "CPU-seconds per million", "against no rule", "messages/s"]);
    for (rule, runs) in costs {
        table.row(&[
            rule.name().to_owned(),
            rounded(cpu(runs)),
            ratio(cpu(runs), cpu(&costs[&Rule::None])),
            rounded(median(runs.iter().map(|cost| cost.rate))),
        ]);
    }
    out + table.text()
}

//! Every metric is still described and answered, with its labels.

use std::collections::{BTreeMap, BTreeSet};

use causeway_tests::released::of_each_release;
use causeway_tests::repository::{assert_none, read};

/// Kind and labels of metrics, by name.
type Metrics<'a> = BTreeMap<&'a str, (&'a str, BTreeSet<&'a str>)>;

/// The metrics that a page describes, in rows of name, kind, unit, labels and meaning.
fn described(page: &str) -> Metrics<'_> {
    let rows = page.lines().filter(|line| line.starts_with("| `causeway_"));
    let metrics = rows.filter_map(|row| match row.split(" | ").collect::<Vec<_>>()[..] {
        [name, kind, _, labels, _] => Some((name, (kind, labels.split(' ').collect()))),
        _ => None,
    });
    metrics.collect()
}

#[test]
fn every_metric_is_described_with_its_labels() {
    let (before, now) = (of_each_release("telemetry.md"), read("docs/specs/telemetry.md"));
    let now = described(&now);
    let is_there = |name: &str, kind: &str, labels: &BTreeSet<&str>| {
        now.get(name).is_some_and(|(other, more)| *other == kind && labels.is_subset(more))
    };
    for before in before.iter().map(|page| described(page)) {
        assert!(before.len() > 50, "{} metrics were read", before.len());
        let missing = before.iter().filter(|(name, (kind, labels))| !is_there(name, kind, labels));
        assert_none(missing.map(|row| format!("{row:?}")).collect::<Vec<_>>(), "metrics of the released build");
    }
}

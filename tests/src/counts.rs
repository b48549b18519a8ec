//! Compares counts of instructions and requests with their recorded values. Unlike times, they do not depend on the
//! machine or its load.

pub mod callgrind;

use std::collections::BTreeMap;

use crate::repository;

const TABLE: &str = "tests/counts.txt";

/// Number of parts that explain a count.
const SHOWN_PARTS: usize = 20;

/// Requests by their name, or instructions by their function.
pub type Tally = BTreeMap<String, i64>;

pub struct Count {
    name: &'static str,
    parts: Tally,
    units: i64,
}

impl Count {
    pub fn new(name: &'static str, parts: Tally) -> Self {
        Self { name, parts, units: 1 }
    }

    /// Subtracts a smaller run, so that the work of both cancels out.
    pub fn minus(mut self, smaller: &Tally) -> Self {
        smaller.iter().for_each(|(part, count)| *self.parts.entry(part.clone()).or_default() -= count);
        self
    }

    pub fn per(self, units: usize) -> Self {
        Self { units: units as i64, ..self }
    }

    pub fn only(mut self, is_counted: impl Fn(&str) -> bool) -> Self {
        self.parts.retain(|part, _| is_counted(part));
        self
    }

    fn value(&self) -> f64 {
        self.parts.values().sum::<i64>() as f64 / self.units as f64
    }

    fn judge(&self, table: &str) -> Result<(), String> {
        let row = table.lines().find_map(|line| line.strip_prefix(self.name)?.trim().replace(',', "").parse().ok());
        let recorded: f64 = row.ok_or(format!("{TABLE} has no value for it: add one"))?;
        let percent = (self.value() / recorded - 1.0) * 100.0;
        if percent > 10.0 {
            Err(format!("{percent:.0} % above {recorded}: undo that, or raise it in {TABLE} and say why in the commit"))
        } else if percent < -20.0 {
            Err(format!("{:.0} % below {recorded}: lower it in {TABLE}", -percent))
        } else {
            Ok(())
        }
    }

    fn print_parts(&self) {
        let mut parts = Vec::from_iter(self.parts.iter().filter(|(_, count)| **count != 0));
        parts.sort_by_key(|(_, count)| -count.abs());
        for (part, count) in parts.into_iter().take(SHOWN_PARTS) {
            println!("    {:>12.2}  {part}", *count as f64 / self.units as f64);
        }
    }
}

/// Prints the counts as rows of the table, and the largest parts of those that fail. Returns true if none does.
pub fn check(counts: &[Count], prints_all_parts: bool) -> bool {
    let (table, mut has_passed) = (repository::read(TABLE), true);
    for count in counts {
        let (value, verdict) = (count.value(), count.judge(&table));
        println!("{:<52}{value:>12.*}", count.name, if value < 100.0 { 2 } else { 0 });
        if let Err(advice) = &verdict {
            println!("  FAILED: {advice}");
            has_passed = false;
        }
        if verdict.is_err() || prints_all_parts {
            count.print_parts();
        }
    }
    has_passed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_may_grow_by_a_tenth_and_fall_by_a_fifth() {
        let pulls = |count| Tally::from([("pull".to_owned(), count)]);
        let judge = |name, count: i64| {
            let count = Count::new(name, pulls(2 * count + 500)).minus(&pulls(500)).per(2);
            count.judge("# idle 5\nidle minute   7\nidle   1,000\n")
        };
        assert_eq!([801, 1_099].map(|count| judge("idle", count)), [Ok(()), Ok(())]);
        assert!(judge("idle", 1_101).unwrap_err().starts_with("10 % above 1000"));
        assert!(judge("idle", 799).unwrap_err().contains("lower it"));
        assert!(judge("busy", 1_000).unwrap_err().contains("no value"));
    }
}

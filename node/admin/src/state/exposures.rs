//! RPO of each link for every minute of the last day.

use std::collections::{BTreeMap, VecDeque};

use causeway_api::link::ExposurePoint;
use causeway_core::ids::{LinkId, Timestamp};

/// Number of points per link: one day.
const POINTS: usize = 1_440;

/// Duration of a point, in milliseconds.
const MINUTE: i64 = 60_000;

/// Interval between measurements, in milliseconds. Each one reads the metrics of all partitions.
const PAUSE: i64 = 5_000;

/// Measured points of all links.
#[derive(Debug, Default)]
pub(crate) struct Exposures {
    measured_at: Option<Timestamp>,
    links: BTreeMap<LinkId, VecDeque<ExposurePoint>>,
}

impl Exposures {
    pub(crate) fn of(&self, link: LinkId) -> Vec<ExposurePoint> {
        self.links.get(&link).into_iter().flatten().copied().collect()
    }

    /// True unless the links were measured a moment ago. A measurement goes through all partitions, so with many
    /// of them it is made only twice a minute.
    pub(crate) fn is_due(&self, now: Timestamp, partitions: usize) -> bool {
        let pause = i64::try_from(partitions).unwrap_or(i64::MAX).clamp(PAUSE, MINUTE / 2);
        self.measured_at.is_none_or(|at| !(0..pause).contains(&now.0.saturating_sub(at.0)))
    }

    /// Adds the RPO of every link, in seconds. Forgets the points of all other links.
    pub(crate) fn add(&mut self, now: Timestamp, measured: &BTreeMap<LinkId, Option<f64>>) {
        self.measured_at = Some(now);
        self.links.retain(|id, _| measured.contains_key(id));
        for (id, rpo_seconds) in measured {
            note(self.links.entry(*id).or_default(), ExposurePoint { at: now, rpo_seconds: *rpo_seconds });
        }
    }
}

/// Adds a measurement. Each minute keeps its worst value; unknown is worse than any number.
fn note(points: &mut VecDeque<ExposurePoint>, now: ExposurePoint) {
    let minute = |point: &ExposurePoint| point.at.0.div_euclid(MINUTE);
    match points.back_mut() {
        Some(last) if minute(last) == minute(&now) => {
            last.at = now.at;
            last.rpo_seconds = last.rpo_seconds.zip(now.rpo_seconds).map(|(before, now)| before.max(now));
        }
        _ => {
            if points.len() >= POINTS {
                points.pop_front();
            }
            points.push_back(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_of_a_minute_is_kept_for_a_day() {
        let mut points = VecDeque::new();
        let mut look = |at: i64, rpo_seconds| note(&mut points, ExposurePoint { at: Timestamp(at), rpo_seconds });
        look(0, Some(1.0));
        look(5_000, Some(4.0));
        look(10_000, Some(2.0));
        look(60_000, Some(1.0));
        look(65_000, None);
        look(70_000, Some(1.0));
        let expected = [(10_000, Some(4.0)), (70_000, None)];
        let found: Vec<_> = points.iter().map(|point| (point.at.0, point.rpo_seconds)).collect();
        assert_eq!(found, expected);
        for minute in 2..1_500 {
            note(&mut points, ExposurePoint { at: Timestamp(minute * MINUTE), rpo_seconds: None });
        }
        assert_eq!((points.len(), points[0].at), (POINTS, Timestamp(60 * MINUTE)));
    }
}

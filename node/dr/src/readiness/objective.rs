//! Compares what a failover of a link would cost with its objective.

use causeway_api::readiness::{Check, Verdict};
use causeway_core::format::seconds;
use causeway_core::ids::Timestamp;
use causeway_core::link::{Direction, Link};
use causeway_core::objective::Objective;
use causeway_replication::gauge::PartitionFigures;
use causeway_runtime::status::survey::StreamSurvey;
use causeway_runtime::telemetry::rates::{lag_messages, worst_rpo_seconds};

use crate::summary::is_comparing;
use crate::topics::primary::Primary;

/// Data that the loss of the primary would cost now. Each figure is none if it is unknown for some queue.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Loss {
    pub rpo_seconds: Option<f64>,
    pub lag_messages: Option<u64>,
}

impl Loss {
    /// Counts paused streams too: their messages would be lost as well.
    pub fn of(link: &Link, streams: &[StreamSurvey<'_>], now: Timestamp) -> Self {
        if is_comparing(link, streams) {
            return Self::default();
        }
        let mut figures: Vec<&PartitionFigures> = Vec::new();
        for stream in streams.iter().filter(|stream| protects(link, stream)) {
            if stream.partitions.is_empty() || stream.current().any(|partition| partition.figures.is_none()) {
                return Self::default();
            }
            figures.extend(stream.current().filter_map(|partition| partition.figures.as_ref()));
        }
        Self { rpo_seconds: worst_rpo_seconds(&figures, now), lag_messages: lag_messages(&figures) }
    }

    /// Adds the messages that no stream knows of. Their age is not known.
    pub(crate) fn with(self, primary: Option<&Primary>) -> Self {
        match primary.map_or(0, Primary::uncounted) {
            0 => self,
            more => Self { rpo_seconds: None, lag_messages: self.lag_messages.map(|lag| lag.saturating_add(more)) },
        }
    }
}

/// True if a stream of the link copies a selected topic away from an instance that takes producers.
pub fn protects(link: &Link, stream: &StreamSurvey<'_>) -> bool {
    let takes_producers =
        link.spec.direction == Direction::TwoWay || stream.committed.spec.source.instance == link.primary;
    takes_producers && link.spec.selects_stream(stream.committed)
}

/// The readiness check of the objective; none if the link has none.
///
/// A missed objective is only a warning: the RPO grows while the primary is lost, and that is no reason against a
/// failover.
pub(super) fn compare(link: &Link, rpo: Option<f64>, rto: Option<f64>) -> Option<Check> {
    let Objective { rpo_seconds, rto_seconds } = link.spec.objective;
    let parts = [
        ("RPO", rpo_seconds, rpo, format!("causeway link show {}", link.spec.name)),
        ("RTO", rto_seconds, rto, format!("causeway instance test {}", link.standby())),
    ];
    let (mut sentences, mut advice) = (Vec::new(), None);
    for (what, objective, measured, next_step) in parts {
        let Some(objective) = objective.map(f64::from) else { continue };
        let is_met = measured.is_some_and(|measured| measured <= objective);
        let objective = seconds(objective);
        sentences.push(match measured.map(seconds) {
            Some(measured) if is_met => format!("the {what} of {measured} meets the objective of {objective}"),
            Some(measured) => format!("the {what} of {measured} misses the objective of {objective}"),
            None => format!("the {what} is not known, and may miss the objective of {objective}"),
        });
        advice = advice.or((!is_met).then_some(next_step));
    }
    let verdict = if advice.is_some() { Verdict::AtRisk } else { Verdict::Ready };
    let message = sentences.join("; ");
    (!sentences.is_empty()).then(|| Check { subject: "objective".to_owned(), verdict, message, advice })
}

#[cfg(test)]
mod tests {
    use super::*;
    use causeway_test_support::two_streams::{name, with_a_link};

    #[test]
    fn an_objective_is_met_only_by_known_figures_within_it() {
        let mut link = with_a_link().links[&name("dr")].clone();
        assert_eq!(compare(&link, Some(1.0), Some(1.0)), None);
        link.spec.objective = Objective { rpo_seconds: Some(30), rto_seconds: Some(10) };
        let (show, test) = (Some("causeway link show dr"), Some("causeway instance test hohhot"));
        for (rpo, rto, advice, words) in [
            (Some(30.0), Some(10.0), None, "the RPO of 30 s meets the objective of 30 s; the RTO of 10 s meets"),
            (Some(45.0), Some(1.0), show, "the RPO of 45 s misses the objective of 30 s"),
            (None, Some(1.0), show, "the RPO is not known"),
            (Some(1.0), Some(12.0), test, "the RTO of 12 s misses the objective of 10 s"),
            (Some(1.0), None, test, "the RTO is not known"),
        ] {
            let check = compare(&link, rpo, rto).unwrap();
            let verdict = if advice.is_some() { Verdict::AtRisk } else { Verdict::Ready };
            assert_eq!((check.verdict, check.advice.as_deref()), (verdict, advice));
            assert!(check.message.contains(words), "{check:?}");
        }
        link.spec.objective.rto_seconds = None;
        assert_eq!(compare(&link, Some(1.0), None).unwrap().verdict, Verdict::Ready);
    }
}

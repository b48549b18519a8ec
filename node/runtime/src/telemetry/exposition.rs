//! Renders `/metrics`, with the help, types and escaping of `metrics-exporter-prometheus`. Its recorder and its
//! function for a line would copy each label several times, and a thousand streams have 50,000 lines.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};

use metrics_exporter_prometheus::formatting::{sanitize_label_value, write_help_line, write_type_line};

use crate::telemetry::names::Metric;
use crate::telemetry::series::{Labels, Series};

/// Response to one scrape.
#[derive(Debug)]
pub struct Page<'a> {
    node: &'a str,
    /// Help, type and series of each metric, by its name.
    metrics: BTreeMap<&'static str, String>,
}

impl Series for Page<'_> {
    fn value(&mut self, metric: &Metric, labels: &Labels<'_>, value: f64) {
        self.line(metric, "", labels, value);
    }

    fn count(&mut self, metric: &Metric, labels: &Labels<'_>, value: u64) {
        self.line(metric, "", labels, value);
    }

    fn histogram(&mut self, metric: &Metric, labels: &Labels<'_>, buckets: &[(Option<f64>, u64)], sum: f64) {
        let mut total = 0_u64;
        for (bound, count) in buckets {
            total = total.saturating_add(*count);
            let bound = bound.map_or_else(|| "+Inf".to_owned(), |bound| bound.to_string());
            self.line(metric, "_bucket", &[labels, &[("le", bound.as_str())]].concat(), total);
        }
        self.line(metric, "_sum", labels, sum);
        self.line(metric, "_count", labels, total);
    }
}

impl<'a> Page<'a> {
    #[must_use]
    pub fn new(node: &'a str) -> Self {
        Self { node, metrics: BTreeMap::new() }
    }

    fn line(&mut self, metric: &Metric, suffix: &str, labels: &Labels<'_>, value: impl Display) {
        let (node, text) = (self.node, self.text(metric));
        text.extend([metric.name, suffix, "{node=\"", &escaped(node)]);
        for (label, value) in labels {
            text.extend(["\",", label, "=\"", &escaped(value)]);
        }
        let _infallible = writeln!(text, "\"}} {value}");
    }

    fn text(&mut self, metric: &Metric) -> &mut String {
        self.metrics.entry(metric.name).or_insert_with(|| {
            let mut text = String::new();
            write_help_line(&mut text, metric.name, None, None, metric.help);
            write_type_line(&mut text, metric.name, None, None, metric.kind.word());
            text
        })
    }

    /// Returns all metrics in the text format, sorted by name.
    #[must_use]
    pub fn render(&self) -> String {
        self.metrics.values().map(String::as_str).collect()
    }
}

fn escaped(value: &str) -> Cow<'_, str> {
    if !value.bytes().any(|byte| matches!(byte, b'\\' | b'"' | b'\n')) {
        return value.into();
    }
    // The exporter treats two backslashes as one escaped backslash.
    sanitize_label_value(&value.replace('\\', r"\\")).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::names;
    use crate::telemetry::names::Kind;

    #[test]
    fn an_unknown_value_is_absent_and_labels_are_escaped() {
        let mut page = Page::new("n");
        page.count(&names::TAKEOVERS, &[], 0);
        page.add(&names::STREAM_LAG_SECONDS, &[], None);
        page.add(&names::STREAM_LAG_MESSAGES, &[("stream", "s")], Some(1.5));
        page.add(&names::NETWORK_WAITS, &[("network", r"\\a\n\")], Some(0.25));
        page.count(&names::PEER_CONNECTED, &[("peer", "a\"b\\\"c\\\nd\\")], 1);
        assert_eq!(
            page.render(),
            r##"# HELP causeway_network_wait_seconds_total Time that connections of this node waited for a limit of their network.
# TYPE causeway_network_wait_seconds_total counter
causeway_network_wait_seconds_total{node="n",network="\\\\a\\n\\"} 0.25
# HELP causeway_peer_connected 1 while this node has a connection to the other one, otherwise 0.
# TYPE causeway_peer_connected gauge
causeway_peer_connected{node="n",peer="a\"b\\\"c\\\nd\\"} 1
# HELP causeway_stream_lag_messages Messages that the source holds and the target does not.
# TYPE causeway_stream_lag_messages gauge
causeway_stream_lag_messages{node="n",stream="s"} 1.5
# HELP causeway_takeovers_total Partitions that this node was given because their owner was gone.
# TYPE causeway_takeovers_total counter
causeway_takeovers_total{node="n"} 0
"##
        );
    }

    #[test]
    fn every_metric_is_answered_with_its_help_and_type() {
        for metric in names::ALL {
            let mut page = Page::new("n");
            match metric.kind {
                Kind::Histogram => page.histogram(metric, &[], &[(None, 1)], 1.0),
                Kind::Counter | Kind::Gauge => page.count(metric, &[], 1),
            }
            let Metric { name, help, kind, .. } = metric;
            let head = format!("# HELP {name} {help}\n# TYPE {name} {}\n{name}", kind.word());
            assert!(page.render().starts_with(&head), "{}", page.render());
        }
    }

    #[test]
    fn buckets_of_a_histogram_add_up() {
        let mut page = Page::new("n");
        page.histogram(&names::BARRIER, &[], &[(Some(0.001), 2), (Some(0.25), 3), (None, 1)], 1.5);
        let text = page.render();
        let lines: Vec<&str> = text.lines().skip(2).collect();
        assert_eq!(
            lines,
            [
                "causeway_barrier_seconds_bucket{node=\"n\",le=\"0.001\"} 2",
                "causeway_barrier_seconds_bucket{node=\"n\",le=\"0.25\"} 5",
                "causeway_barrier_seconds_bucket{node=\"n\",le=\"+Inf\"} 6",
                "causeway_barrier_seconds_sum{node=\"n\"} 1.5",
                "causeway_barrier_seconds_count{node=\"n\"} 6",
            ]
        );
    }
}

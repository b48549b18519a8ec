//! Bytes that a node exchanges with instances and nodes in other regions.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use causeway_cluster::transport::Traffic;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_rocketmq::Requests;
use tokio::time::Instant;

use crate::connections::budgets::bytes_by_kind;
use crate::status::node::CrossRegionRates;
use crate::telemetry::names;
use crate::telemetry::series::Series;

/// Time over which rates are averaged. The slowest regular reads repeat within it.
const LONGEST: Duration = Duration::from_secs(60);

/// Time after the start before which there are no rates.
const SHORTEST: Duration = Duration::from_secs(5);

/// Bytes so far for one purpose.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Crossed {
    region: Name,
    /// None for bytes between nodes.
    instance: Option<Name>,
    purpose: &'static str,
    /// Those sent, and those received.
    bytes: [u64; 2],
}

/// Selects the counters of a node in the region `own` that concern other regions.
#[must_use]
pub fn crossed(view: &State, own: &Name, requests: &[(Name, String, Requests)], nodes: Vec<Traffic>) -> Vec<Crossed> {
    let of_instances = bytes_by_kind(requests).into_iter().filter_map(|((instance, kind), bytes)| {
        let region = view.instances.get(instance)?.spec.region.clone();
        Some(Crossed { region, instance: Some(instance.clone()), purpose: kind.word(), bytes })
    });
    let of_nodes = nodes.into_iter().map(|Traffic { region, is_of_streams, bytes }| Crossed {
        region,
        instance: None,
        purpose: if is_of_streams { "relay" } else { "cluster" },
        bytes,
    });
    of_instances.chain(of_nodes).filter(|crossed| crossed.region != *own).collect()
}

/// Adds the metric.
pub fn collect(page: &mut dyn Series, crossed: &[Crossed]) {
    for Crossed { region, instance, purpose, bytes } in crossed {
        let instance = instance.as_ref().map_or("", Name::as_str);
        for (direction, bytes) in ["sent", "received"].into_iter().zip(bytes) {
            let labels =
                [("region", region.as_str()), ("rocketmq", instance), ("purpose", purpose), ("direction", direction)];
            page.count(&names::CROSS_REGION_BYTES, &labels, *bytes);
        }
    }
}

/// The recent samples of a node.
#[derive(Debug, Default)]
pub struct Meter(Mutex<VecDeque<(Instant, Vec<Crossed>)>>);

impl Meter {
    pub fn sample(&self, crossed: Vec<Crossed>) {
        let mut samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        samples.retain(|(at, _)| at.elapsed() <= LONGEST);
        samples.push_back((Instant::now(), crossed));
    }

    #[must_use]
    pub fn rates(&self) -> Option<CrossRegionRates> {
        let samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let ((began, first), (ended, last)) = samples.front().zip(samples.back())?;
        let time = Some(ended.duration_since(*began)).filter(|time| *time >= SHORTEST)?;
        let mut rates = CrossRegionRates::new();
        let total = |one: &Crossed| one.bytes[0].saturating_add(one.bytes[1]);
        let key = |one: &Crossed| (one.region.clone(), one.instance.clone(), one.purpose);
        let before = BTreeMap::from_iter(first.iter().map(|one| (key(one), total(one))));
        for one in last {
            let bytes = total(one).saturating_sub(before.get(&key(one)).copied().unwrap_or(0));
            let rate = u64::try_from(u128::from(bytes) * 1_000 / time.as_millis()).unwrap_or(u64::MAX);
            let sum = rates.entry(one.region.clone()).or_default().entry(one.purpose.to_owned()).or_default();
            *sum = sum.saturating_add(rate);
        }
        Some(rates)
    }
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::RequestKind;
    use causeway_test_support::two_streams::{name, two_streams};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_other_regions_count_and_only_the_last_minute() {
        let (mut view, meter) = (two_streams(), Meter::default());
        for (instance, region) in [("qingdao", "east"), ("hohhot", "north")] {
            view.instances.get_mut(&name(instance)).unwrap().spec.region = name(region);
        }
        for second in 0..200_u64 {
            let bytes = [100 * second.min(50), 1_000 * second];
            let requests = Requests { bytes: [(RequestKind::Pull, bytes)].into(), ..Requests::default() };
            let requests = ["qingdao", "hohhot"].map(|instance| (name(instance), "a:1".to_owned(), requests.clone()));
            let nodes = ["east", "north"].map(|region| Traffic { region: name(region), is_of_streams: true, bytes });
            meter.sample(crossed(&view, &name("north"), &requests, nodes.into()));
            assert_eq!(meter.rates().is_some(), second >= 5);
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        let purposes = ["pull", "relay"].map(|purpose| (purpose.to_owned(), 1_000));
        assert_eq!(meter.rates(), Some([(name("east"), purposes.into())].into()));
    }
}

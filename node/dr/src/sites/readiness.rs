//! Readiness of all links of a site.

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_api::readiness::{Readiness, Verdict};
use causeway_api::site::SiteReadiness;
use causeway_core::name::Name;
use causeway_core::site::{Site, SiteSpec};
use futures::StreamExt as _;
use tokio::time::sleep;

use super::links_of;
use crate::context::{Asker, Context};
use crate::judge::judge;
use crate::observe::{Facts, Liveness};
use crate::readiness;

/// Number of links that are checked at the same time. All of them share one probe permit.
const CONCURRENCY: usize = 8;

/// Timeout of the whole check. Shorter than that of the command line, so that it gets the results so far.
const TIMEOUT: Duration = Duration::from_secs(100);

/// Checks the links.
pub async fn assess(context: &Context, asker: Asker<'_>, site: &Site) -> SiteReadiness {
    let links = Vec::from_iter(links_of(asker.view, site).map(|(_, link)| link));
    let liveness = &Liveness::of(context, asker.whole, &links).await;
    let checks = futures::stream::iter(links)
        .map(|link| async move { readiness::shown(&judge(Facts::with(context, asker, link, liveness, None).await)) });
    let checked = checks.buffer_unordered(CONCURRENCY).take_until(sleep(TIMEOUT));
    summed(&site.spec, checked.map(|link| (link.link.clone(), link)).collect().await)
}

fn summed(spec: &SiteSpec, mut checked: BTreeMap<Name, Readiness>) -> SiteReadiness {
    let all = || spec.links().map(|(_, link)| checked.get(link));
    let slowest =
        |stage: &Vec<Name>| stage.iter().try_fold(0.0, |most, link| Some(checked.get(link)?.rto_seconds?.max(most)));
    SiteReadiness {
        site: spec.name.clone(),
        verdict: all().map(|link| link.map_or(Verdict::NotReady, |link| link.verdict)).fold(Verdict::Ready, Ord::max),
        rpo_seconds: all().try_fold(0.0, |most, link| Some(link?.rpo_seconds?.max(most))),
        lag_messages: all().try_fold(0, |sum, link| Some(link?.lag_messages?.saturating_add(sum))),
        rto_seconds: spec.stages.iter().map(slowest).sum(),
        unchecked: spec.links().map(|(_, link)| link).filter(|link| !checked.contains_key(*link)).cloned().collect(),
        links: spec.links().filter_map(|(_, link)| checked.remove(link)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::ids::Timestamp;

    use super::*;
    use causeway_test_support::two_streams::name;

    #[test]
    fn a_site_is_as_ready_as_its_worst_link_and_its_stages_add_up() {
        let stages = vec![vec![name("a"), name("b")], vec![name("c")]];
        let spec = SiteSpec { name: name("east"), stages, homes: BTreeMap::new(), extensions: Default::default() };
        let link = |(link, verdict, seconds): (&str, Verdict, f64)| {
            let readiness = Readiness {
                link: name(link),
                at: Timestamp(0),
                primary: name("qingdao"),
                standby: name("hohhot"),
                verdict,
                rpo_seconds: Some(seconds),
                lag_messages: Some(10),
                rto_seconds: Some(seconds),
                checks: Vec::new(),
                uncovered: Vec::new(),
                findings: Vec::new(),
                loss: Default::default(),
            };
            (name(link), readiness)
        };
        let links = [("a", Verdict::Ready, 1.0), ("b", Verdict::AtRisk, 4.0), ("c", Verdict::Ready, 2.0)].map(link);
        let figures = |site: &SiteReadiness| (site.verdict, site.rpo_seconds, site.lag_messages, site.rto_seconds);
        assert_eq!(figures(&summed(&spec, links.clone().into())), (Verdict::AtRisk, Some(4.0), Some(30), Some(6.0)));
        let partly = summed(&spec, links.into_iter().take(2).collect());
        assert_eq!(figures(&partly), (Verdict::NotReady, None, None, None));
        assert_eq!(partly.unchecked, [name("c")]);
    }
}

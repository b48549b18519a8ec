//! Spaces out the comparisons of a link with a hosted instance, where each offset takes a request.

use std::time::Duration;

use causeway_core::link::Link;
use causeway_core::state::State;
use tokio::time::Instant;

/// Pause while anything changes. It doubles while nothing does.
const SHORTEST: Duration = Duration::from_secs(2);
const LONGEST: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Rests {
    /// End of the last comparison, and the pause after it.
    last: Option<(Instant, Duration)>,
    /// The link at that time, and the sum of its checkpoints.
    seen: Option<(Link, i64)>,
}

fn copied(view: &State, link: &Link) -> i64 {
    let partitions = view.streams_of_link(&link.spec.name).flat_map(|stream| view.partitions_of(stream.id));
    partitions.filter_map(|(_, partition)| Some(partition.checkpoint.as_ref()?.source_next)).fold(0, i64::wrapping_add)
}

impl Rests {
    fn has_news(&self, view: &State, link: &Link) -> bool {
        self.seen.as_ref().is_none_or(|(known, sum)| known != link || *sum != copied(view, link))
    }

    pub(super) fn is_due(&self, view: &State, link: &Link) -> bool {
        self.last
            .is_none_or(|(at, pause)| at.elapsed() >= pause || at.elapsed() >= SHORTEST && self.has_news(view, link))
    }

    /// Ends a comparison. `has_changed` is true if it has found or written other offsets than the one before.
    pub(super) fn note(&mut self, view: &State, link: &Link, has_changed: bool) {
        if link.ends().into_iter().all(|at| view.hosted(at).is_none()) || link.is_moving() {
            *self = Self::default();
            return;
        }
        let longer = self.last.filter(|_| !has_changed && !self.has_news(view, link)).map(|(_, pause)| pause * 2);
        self.last = Some((Instant::now(), longer.unwrap_or(SHORTEST).min(LONGEST)));
        self.seen = Some((link.clone(), copied(view, link)));
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_idle_link_with_a_hosted_instance_rests_long() {
        let (mut view, mut rests) = (with_a_link(), Rests::default());
        let mut link = view.links[&name("dr")].clone();
        let mut pause = async |view: &State, link: &Link, has_changed| {
            rests.note(view, link, has_changed);
            let began = Instant::now();
            while !rests.is_due(view, link) {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            began.elapsed().as_secs()
        };
        assert_eq!(pause(&view, &link, false).await, 0);
        view.instances.get_mut(&name("hohhot")).unwrap().spec.extensions.hosted = Some(Default::default());
        for (has_changed, seconds) in
            [(false, 2), (false, 4), (false, 8), (false, 16), (false, 30), (true, 2), (false, 4)]
        {
            assert_eq!(pause(&view, &link, has_changed).await, seconds);
        }
        link.version += 1;
        assert_eq!(pause(&view, &link, false).await, 2);
    }
}

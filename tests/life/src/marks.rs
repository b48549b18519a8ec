//! Counts the acts and pairs of acts that have taken place, and draws histories for the missing pairs.

use std::collections::BTreeSet;

use causeway_cluster::sim::Random;

use crate::act::{Act, GROUPS, name_of};
use crate::history::{Feature, History, Setup, Step};

/// Number of acts that a history aims at.
const AIMS: usize = 8;

/// A pair counts if its first act has taken place before the second in one history.
#[derive(Default)]
pub(crate) struct Marks {
    acts: BTreeSet<Act>,
    pairs: BTreeSet<(Act, Act)>,
}

impl Marks {
    pub(crate) fn add(&mut self, marks: &[(usize, Act)]) {
        for (position, (_, act)) in marks.iter().enumerate() {
            self.acts.insert(*act);
            self.pairs.extend(marks[..position].iter().map(|(_, earlier)| (*earlier, *act)));
        }
    }

    fn lacks(&self, pair: (Act, Act)) -> bool {
        is_possible(pair) && !self.pairs.contains(&pair)
    }

    pub(crate) fn missing(&self) -> Vec<(Act, Act)> {
        let all = Act::ALL.iter().flat_map(|first| Act::ALL.iter().map(|second| (*first, *second)));
        all.filter(|pair| self.lacks(*pair)).collect()
    }

    /// Draws a history with as many missing pairs as fit. `None` if no pair is missing.
    pub(crate) fn draw_missing(&self, seed: u64) -> Option<History> {
        let mut random = Random::new(seed);
        let (mut setup, mut steps) = (Setup::draw(seed, &mut random), Vec::new());
        let mut aims = Vec::from(<[Act; 2]>::from(random.pick(&self.missing())?));
        for _ in aims.len()..AIMS {
            let gain = |next: &Act| aims.iter().filter(|earlier| self.lacks((**earlier, *next))).count();
            let useful = Act::ALL.iter().filter(|next| !aims.contains(next) && gain(next) > 0);
            aims.extend(useful.max_by_key(|next| (gain(next), random.draw())));
        }
        setup.features.extend(aims.contains(&Act::PutEvents).then_some(Feature::Bus));
        setup.features.extend(aims.contains(&Act::ChangePassword).then_some(Feature::Passwords));
        // The link of a site cannot be deleted.
        setup.features.extend((aims.contains(&Act::RecreateLink) && random.chance(500)).then_some(Feature::Star));
        for aim in aims {
            let recovery = (!steps.is_empty() && random.chance(700)).then_some([Act::Repair, Act::FollowAdvice]);
            let preparation = random.chance(700).then(|| preparation(aim).to_vec());
            for act in recovery.into_iter().flatten().chain(preparation.unwrap_or_default()) {
                let step = Step::draw(act, &mut random);
                if matches!(act, Act::MoveGroup | Act::StartGroup) {
                    steps.extend((0..GROUPS.len()).map(|group| Step { act, values: vec![group], pause: 0 }));
                } else {
                    // An operation must not be over before its abort.
                    steps.push(Step { pause: step.pause.min(3), ..step });
                }
            }
            steps.push(Step::draw(aim, &mut random));
        }
        Some(History { setup, steps })
    }

    pub(crate) fn print(&self) {
        let (acts, all, pairs) = (self.acts.len(), Act::ALL.len(), self.pairs.len());
        println!("{acts} of {all} acts and {pairs} of {} ordered pairs took place", pairs + self.missing().len());
        if acts < all {
            let never = Act::ALL.iter().filter(|act| !self.acts.contains(act)).map(name_of);
            println!("never: {}", Vec::from_iter(never).join(" "));
        }
    }
}

/// A world has three instances, and only a single link is split.
fn is_possible(pair: (Act, Act)) -> bool {
    use Act::*;
    !matches!(
        pair,
        (MoveTopics, MoveTopics | AddLink)
            | (ReplaceInstance, ReplaceInstance | AddLink)
            | (AddLink, MoveTopics | ReplaceInstance)
    )
}

/// Acts that can make this one possible.
fn preparation(act: Act) -> &'static [Act] {
    use Act::*;
    match act {
        Traffic => &[Quiet],
        Quiet => &[Traffic],
        StopGroup => &[StartGroup],
        CreateGroup => &[DeleteGroup],
        CreateTopic => &[DeleteTopicEverywhere],
        MoveGroup => &[Switchover],
        DeleteTopic | DeleteTopicEverywhere | RecreateTopic => &[CreateTopic],
        ReplaceInstance => &[MoveGroup],
        ReselectTopic | RecreateLink => &[Switchover, MoveGroup],
        Repair | SiteFailover => &[CutLine],
        FollowAdvice | ResumeLink => &[PauseLink],
        Abort => &[BeginSwitchover],
        AwaitEnd => &[SwitchoverUntil],
        RestoreBackup => &[BackUp],
        CopyDivergence | DropDivergence => &[Failover],
        EndDrill => &[StartDrill],
        StartDrill => &[EndDrill],
        SiteAbort => &[SiteSwitchover],
        SiteRetry | SiteSkip => &[SiteSwitchover, Abort],
        _ => &[],
    }
}

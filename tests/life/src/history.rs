//! A history: a setup and its steps. It is drawn from a seed, and saved as text.
//!
//! ```text
//! seed 7 star old-primary
//! expire standby +10
//! switchover first 12 +0
//! ```
//!
//! A step names its act, the arguments, and the seconds until the next one.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use causeway_cluster::sim::Random;
use clap::ValueEnum;

use crate::act::{Act, Argument, name_of};

/// Differences from the simplest setup: one link between two instances of 5.5 with two masters each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Feature {
    /// The first instance runs 4.9.
    OldPrimary,
    /// The second one does.
    OldStandby,
    Star,
    Chain,
    Passwords,
    Delayed,
    Bus,
    Rule,
    /// Only in the simulated world.
    SlowLines,
    /// Offsets that a primary keeps past the end of a queue are reset only when producers send to it again.
    LateResets,
    /// Causeway has only the rights of a customer at the second instance.
    Hosted,
    /// Tables of offsets are too large to be read often from another region. Only in the simulated world.
    LargeTables,
    /// No node is in the region of an instance.
    FarNodes,
    /// Partitions that read a standby are dormant, as in a large cluster.
    Dormant,
    /// Each instance has two.
    TwoNameServers,
    /// Nodes do not verify copies in the background. No seed draws it.
    Unverified,
}

/// The instance that can be hosted.
const HOSTED: usize = 1;

/// Features of the seeds with a remainder by twelve. They draw no random number, so other seeds keep their histories.
const BY_SEED: [(Feature, u64); 11] = [
    (Feature::LargeTables, 2),
    (Feature::LargeTables, 5),
    (Feature::FarNodes, 5),
    (Feature::Dormant, 5),
    (Feature::Dormant, 8),
    (Feature::Dormant, 9),
    (Feature::Hosted, 11),
    (Feature::TwoNameServers, 1),
    (Feature::TwoNameServers, 4),
    (Feature::TwoNameServers, 7),
    (Feature::TwoNameServers, 10),
];

/// Features that a link with a hosted instance refuses.
const NEED_AN_ADMINISTRATOR: [Feature; 2] = [Feature::Delayed, Feature::Rule];

/// How many setups of a thousand have each feature.
const FEATURES: [(Feature, u64); 10] = [
    (Feature::OldPrimary, 600),
    (Feature::OldStandby, 250),
    (Feature::Star, 120),
    (Feature::Chain, 80),
    (Feature::Passwords, 150),
    (Feature::Delayed, 100),
    (Feature::Bus, 150),
    (Feature::Rule, 100),
    (Feature::SlowLines, 300),
    (Feature::LateResets, 300),
];

/// Seconds between steps: less and more than a round of offsets, a lease, and a search for queues.
const PAUSES: [u64; 8] = [0, 0, 1, 1, 3, 3, 10, 35];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Setup {
    /// Determines all random numbers of simulated nodes.
    pub(crate) seed: u64,
    pub(crate) features: BTreeSet<Feature>,
}

impl Setup {
    pub(crate) fn draw(seed: u64, random: &mut Random) -> Self {
        let features = FEATURES.iter().filter(|(_, often)| random.chance(*often)).map(|(feature, _)| *feature);
        let by_seed = BY_SEED.iter().filter(|(_, remainder)| seed % 12 == *remainder).map(|(feature, _)| *feature);
        Self { seed, features: features.collect() }.with(by_seed)
    }

    /// Adds features, and drops those that they rule out.
    pub(crate) fn with(mut self, features: impl IntoIterator<Item = Feature>) -> Self {
        self.features.extend(features);
        let is_hosted = self.has(Feature::Hosted);
        self.features.retain(|feature| !is_hosted || !NEED_AN_ADMINISTRATOR.contains(feature));
        // A rule needs nodes at the standby.
        if self.has(Feature::FarNodes) {
            self.features.remove(&Feature::Rule);
        }
        self
    }

    pub(crate) fn hosted(&self) -> Option<usize> {
        self.has(Feature::Hosted).then_some(HOSTED)
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// Number of name servers of each instance.
    pub(crate) fn name_servers(&self) -> usize {
        1 + usize::from(self.has(Feature::TwoNameServers))
    }

    /// True if an instance runs 4.9.
    pub(crate) fn is_old(&self, instance: usize) -> bool {
        [Feature::OldPrimary, Feature::OldStandby].get(instance).is_some_and(|feature| self.has(*feature))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) act: Act,
    /// For each argument of the act, the index of its value.
    pub(crate) values: Vec<usize>,
    pub(crate) pause: u64,
}

impl Step {
    /// Favours the first value of each argument, so that steps concern the same topic and group.
    pub(crate) fn draw(act: Act, random: &mut Random) -> Self {
        let value =
            |argument: &Argument| random.draw() as usize % (argument.values().len() + 1) % argument.values().len();
        Self { act, values: act.arguments().iter().map(value).collect(), pause: random.pick(&PAUSES).unwrap() }
    }

    /// Index of an argument's value; 0 if the act has no such argument.
    pub(crate) fn index(&self, wanted: Argument) -> usize {
        self.act.arguments().iter().position(|argument| *argument == wanted).map_or(0, |at| self.values[at])
    }

    pub(crate) fn value(&self, wanted: Argument) -> &'static str {
        wanted.values()[self.index(wanted)]
    }

    pub(crate) fn count(&self) -> usize {
        self.value(Argument::Count).parse().unwrap()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct History {
    pub(crate) setup: Setup,
    pub(crate) steps: Vec<Step>,
}

impl History {
    /// Draws a history of these acts; of any if there are none.
    ///
    /// Each seed leaves out about half of all acts, so that the others meet more often ("swarm testing").
    pub(crate) fn draw(seed: u64, only: &[Act]) -> Self {
        let mut random = Random::new(seed);
        let setup = Setup::draw(seed, &mut random);
        let is_drawn =
            |act: &&Act| if only.is_empty() { act.weight() > 4 || random.chance(500) } else { only.contains(act) };
        let acts = Vec::from_iter(Act::ALL.iter().filter(is_drawn).flat_map(|act| vec![*act; act.weight()]));
        let mut sequels = Vec::new();
        let steps = (0..random.within(8..20)).map(|_| {
            let act = sequels.pop_if(|_| random.chance(400)).or_else(|| random.pick(&acts)).unwrap();
            sequels.extend(random.pick(act.sequels()).filter(|_| only.is_empty()));
            Step::draw(act, &mut random)
        });
        Self { setup, steps: steps.collect() }
    }

    /// Draws a history from the steps of others. Half of its steps are ones that follow the previous act there.
    pub(crate) fn draw_like(seed: u64, others: &[Self]) -> Self {
        let mut random = Random::new(seed);
        let setup = Setup { seed, ..random.pick(&Vec::from_iter(others)).unwrap().setup.clone() };
        let (all, mut steps) = (Vec::from_iter(others.iter().flat_map(|other| &other.steps)), Vec::<Step>::new());
        for _ in 0..random.within(7..12) {
            let pairs = others.iter().flat_map(|other| other.steps.windows(2));
            let sequels = pairs.filter(|pair| steps.last().is_some_and(|last| last.act == pair[0].act));
            let sequel = random.pick(&Vec::from_iter(sequels.map(|pair| &pair[1]))).filter(|_| random.chance(500));
            steps.extend(sequel.or_else(|| random.pick(&all)).cloned());
        }
        Self { setup, steps }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.act)?;
        self.act.arguments().iter().try_for_each(|argument| write!(out, " {}", self.value(*argument)))?;
        write!(out, " +{}", self.pause)
    }
}

impl fmt::Display for History {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "seed {}", self.setup.seed)?;
        self.setup.features.iter().try_for_each(|feature| write!(out, " {}", name_of(feature)))?;
        self.steps.iter().try_for_each(|step| write!(out, "\n{step}"))
    }
}

/// The lines of a file with their numbers, without comments.
pub(crate) fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim)).filter(|(_, line)| !line.starts_with('#'))
}

impl FromStr for Step {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let mut words = line.split_whitespace();
        let act = <Act as ValueEnum>::from_str(words.next().unwrap_or_default(), false)?;
        let value = |argument: &Argument| {
            let (word, values) = (words.next(), argument.values());
            values.iter().position(|value| Some(*value) == word).ok_or(format!("`{line}` needs one of {values:?}"))
        };
        let values = act.arguments().iter().map(value).collect::<Result<_, _>>()?;
        let pause = words.next().and_then(|word| word.parse().ok()).ok_or(format!("`{line}` needs +SECONDS"))?;
        Ok(Self { act, values, pause })
    }
}

impl FromStr for Setup {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let mut words = line.strip_prefix("seed").unwrap_or_default().split_whitespace();
        let seed = words.next().and_then(|word| word.parse().ok()).ok_or("a history begins with `seed NUMBER`")?;
        Ok(Self { seed, features: words.map(|word| ValueEnum::from_str(word, false)).collect::<Result<_, _>>()? })
    }
}

impl FromStr for History {
    type Err = String;

    /// The error has a line for each fault.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut lines = lines(text).filter(|(_, line)| !line.is_empty());
        let ((number, first), mut faults) = (lines.next().unwrap_or((1, "")), Vec::new());
        let mut note = |number: usize, fault: String| faults.push(format!("line {number}: {fault}"));
        let setup = first.parse().map_err(|fault| note(number, fault));
        let steps = lines.filter_map(|(number, line)| line.parse().map_err(|fault| note(number, fault)).ok()).collect();
        match setup {
            Ok(setup) if faults.is_empty() => Ok(Self { setup, steps }),
            _ => Err(faults.join("\n")),
        }
    }
}

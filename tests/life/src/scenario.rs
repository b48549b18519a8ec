//! A scenario: a family of histories around one subject. It reaches sequences that free histories draw too rarely.
//!
//! ```text
//! star | chain delayed | -
//!
//! switchover 0 | failover
//!
//! move-group billing, reset-to-start billing
//! kill-node | -
//! ```
//!
//! Each line is a choice, and `-` is nothing. The first one chooses features, the others choose steps. Paragraphs keep
//! their order, and their lines are shuffled. Pauses are drawn, and so are the arguments that a step leaves out.

use std::collections::BTreeSet;
use std::str::FromStr;

use causeway_cluster::sim::Random;
use clap::ValueEnum;

use crate::act::Act;
use crate::history::{Feature, History, Setup, Step, lines};

/// Seconds between steps. Most are shorter than the work that a step causes.
const PAUSES: [u64; 6] = [0, 0, 0, 1, 3, 10];

/// Alternatives, each a sequence.
type Choice<T> = Vec<Vec<T>>;

pub(crate) struct Scenario {
    features: Choice<Feature>,
    paragraphs: Vec<Vec<Choice<PartialStep>>>,
}

struct PartialStep {
    act: Act,
    /// For each argument of the act, the index of its value if that is given.
    values: Vec<Option<usize>>,
}

impl Scenario {
    /// Draws a history from one of some scenarios.
    pub(crate) fn draw(seed: u64, scenarios: &[Self]) -> History {
        let mut random = Random::new(seed);
        let scenario = choose(scenarios, &mut random);
        let releases = Setup::draw(seed, &mut random).features;
        let releases = &releases & &BTreeSet::from([Feature::OldPrimary, Feature::OldStandby]);
        let features = choose(&scenario.features, &mut random).iter().copied().chain(releases).collect();
        let mut steps = Vec::new();
        for paragraph in &scenario.paragraphs {
            let mut lines = Vec::from_iter(paragraph);
            lines.sort_by_cached_key(|_| random.draw());
            for line in lines {
                steps.extend(choose(line, &mut random).iter().map(|step| step.draw(&mut random)));
            }
        }
        History { setup: Setup { seed, features }, steps }
    }
}

fn choose<'a, T>(items: &'a [T], random: &mut Random) -> &'a T {
    random.pick(&Vec::from_iter(items)).unwrap()
}

impl PartialStep {
    fn draw(&self, random: &mut Random) -> Step {
        let drawn = Step::draw(self.act, random).values;
        let values = self.values.iter().zip(drawn).map(|(given, drawn)| given.unwrap_or(drawn)).collect();
        Step { act: self.act, values, pause: random.pick(&PAUSES).unwrap() }
    }
}

impl FromStr for PartialStep {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = text.split_whitespace().peekable();
        let act = <Act as ValueEnum>::from_str(words.next().unwrap_or_default(), false)?;
        let values = act.arguments().iter().map(|argument| {
            let index = argument.values().iter().position(|value| Some(value) == words.peek());
            index.inspect(|_| _ = words.next())
        });
        let values = values.collect();
        words.next().map_or(Ok(Self { act, values }), |word| Err(format!("{act} takes no `{word}` there")))
    }
}

fn parse_choice<T>(line: &str, separator: char, parse: fn(&str) -> Result<T, String>) -> Result<Choice<T>, String> {
    let parts =
        |text: &str| text.split(separator).map(str::trim).filter(|part| !["", "-"].contains(part)).map(parse).collect();
    line.split('|').map(parts).collect()
}

impl FromStr for Scenario {
    type Err = String;

    /// The error has a line for each fault.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut lines = lines(text).skip_while(|(_, line)| line.is_empty());
        let ((number, first), mut faults) = (lines.next().ok_or("a scenario begins with its features")?, Vec::new());
        let mut note = |number: usize, fault: String| faults.push(format!("line {number}: {fault}"));
        let features = parse_choice(first, ' ', |word| ValueEnum::from_str(word, false));
        let features = features.map_err(|fault| note(number, fault));
        let mut paragraphs = Vec::new();
        for paragraph in Vec::from_iter(lines).split(|(_, line)| line.is_empty()) {
            let choices = paragraph.iter().filter_map(|(number, line)| {
                parse_choice(line, ',', str::parse).map_err(|fault| note(*number, fault)).ok()
            });
            paragraphs.push(choices.collect());
        }
        match features {
            Ok(features) if faults.is_empty() => Ok(Self { features, paragraphs }),
            _ => Err(faults.join("\n")),
        }
    }
}

//! Tries rules on single records: the result of each filter, and the resulting copy.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_api::rule::{MessageView, RuleFilter, RuleKind, RuleOutcome, RuleVerdict};
use causeway_core::rules::Rules;
use causeway_replication::transform::passed::LoopTarget;
use causeway_replication::transform::record_message::RecordMessage;
use causeway_replication::transform::rulebook::{RuleContext, Rulebook, Tried, USUAL_MESSAGE_BYTES};
use causeway_rocketmq::wire::properties;
use causeway_rocketmq::wire::record::Record;
use causeway_rules::event::{Event, Message as _, Names, Source};

use crate::http::answer::RequestFault;
use crate::streams::filters::Filters;

/// Maximum number of body bytes shown.
const LONGEST_SHOWN: usize = 4096;

pub(crate) struct Trial {
    filters: Filters,
    source: Source,
    rules: Rulebook,
}

/// Result of the rules for a record.
pub(crate) struct Ruling {
    /// Results of the filters, in order of evaluation.
    pub(crate) rules: Vec<RuleVerdict>,
    /// The copy. None if the record would not be copied.
    pub(crate) outgoing: Option<MessageView>,
}

impl Trial {
    /// Compiles rules. `asked` contains the filters whose results are explained.
    ///
    /// # Errors
    /// Faults of the rules, although they were validated before.
    pub(crate) fn new(
        rules: &Rules,
        asked: &RuleFilter,
        names: Names<'_>,
        target: LoopTarget,
    ) -> Result<Self, Vec<RequestFault>> {
        let mut faults = Vec::new();
        let filters = Filters::compile(asked, &mut faults);
        let context =
            RuleContext { source: names, target, message_bytes: USUAL_MESSAGE_BYTES, already_delivered: None };
        let rulebook = Rulebook::new(rules, &[], context);
        let rulebook = rulebook.map_err(|failure| vec![RequestFault::of(failure.code, "filter", failure.why)])?;
        if faults.is_empty() {
            Ok(Self { filters, source: Source::new(names, rules.body_format), rules: rulebook })
        } else {
            Err(faults)
        }
    }

    /// Applies the rules to a record.
    pub(crate) fn judge(&self, record: &Record) -> Ruling {
        let message = RecordMessage(record);
        let mut rules = self.filters.judge(&message, &Event::new(&self.source, &message));
        let mut outgoing = None;
        if together(&rules) == RuleOutcome::Kept {
            let says = |rule, outcome, why: &str| RuleVerdict { rule, outcome, why: why.to_owned() };
            match self.rules.try_on(record) {
                // The results of the filters already explain this.
                Tried::LeftOut => {}
                Tried::Looped => {
                    rules.push(says(
                        RuleKind::Loop,
                        RuleOutcome::LeftOut,
                        "it has passed the target, or too many instances",
                    ));
                }
                Tried::Copied(copy) => outgoing = Some(shown(&copy)),
                Tried::Impossible(why) => rules.push(says(RuleKind::Transform, RuleOutcome::Failed, &why)),
            }
        }
        Ruling { rules, outgoing }
    }
}

/// Combined result of several rules.
pub(crate) fn together(rules: &[RuleVerdict]) -> RuleOutcome {
    let some = |outcome| rules.iter().any(|rule| rule.outcome == outcome);
    if some(RuleOutcome::LeftOut) {
        RuleOutcome::LeftOut
    } else if some(RuleOutcome::Failed) {
        RuleOutcome::Failed
    } else {
        RuleOutcome::Kept
    }
}

/// JSON of a record.
pub(crate) fn shown(record: &Record) -> MessageView {
    shown_up_to(record, LONGEST_SHOWN)
}

/// JSON of a record, with at most so many bytes of its body.
pub(crate) fn shown_up_to(record: &Record, longest: usize) -> MessageView {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let all: BTreeMap<_, _> =
        properties::iter(&record.properties).map(|(name, value)| (text(name), text(value))).collect();
    let message = RecordMessage(record);
    // A body that cannot be decompressed is shown as stored.
    let body = message.body().unwrap_or(Cow::Borrowed(&record.body));
    let (body_text, body_is_base64, is_cut) = match std::str::from_utf8(&body) {
        Ok(whole) => {
            let end = (0..=longest.min(whole.len())).rev().find(|end| whole.is_char_boundary(*end)).unwrap_or(0);
            (whole.get(..end).unwrap_or_default().to_owned(), false, end < whole.len())
        }
        Err(_) => {
            let beginning = body.get(..longest).unwrap_or(&body);
            (STANDARD.encode(beginning), true, beginning.len() < body.len())
        }
    };
    MessageView { properties: all, body: body_text, body_is_base64, body_bytes: record.body.len(), is_cut }
}

//! Readiness checks of what the instances have told: the proof of the standby, its settings, the primary's topics.

use causeway_api::readiness::{Check, Verdict};
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_replication::request_error::RequestError;

use super::{check, is_or_are, warned};
use crate::links::board::Findings;
use crate::observe::proof::Proof;
use crate::settings::Difference;
use crate::text::{counted, named};
use crate::topics::primary::Primary;

/// Maximum number of findings that a check spells out.
const MOST_FINDINGS: usize = 8;

fn shortened(mut findings: Vec<String>) -> Vec<String> {
    let more = findings.len().saturating_sub(MOST_FINDINGS);
    findings.truncate(MOST_FINDINGS);
    findings.extend((more > 0).then(|| format!("{more} more")));
    findings
}

/// Checks that applications could work at the standby, and that it is closed to producers until then.
pub(super) fn standby(link: &Link, found: &Result<Proof, RequestError>) -> Check {
    let name = link.standby();
    let mut advice = format!("causeway instance test {name}");
    let failed = |why: &str, advice| {
        check("standby", (Verdict::NotReady, format!("{name} could not take over: {why}"), Some(advice)))
    };
    let proof = match found {
        Ok(proof) if proof.obstacles().is_empty() => proof,
        Ok(proof) => return failed(&shortened(proof.obstacles()).join("; "), advice),
        Err(failure) => return failed(&failure.why, advice),
    };
    let mut warnings = shortened(proof.warnings.clone());
    if link.is_closed(name) && !proof.open.is_empty() {
        warnings.push(format!(
            "producers can write to {} at {name}: {}",
            counted(proof.open.len(), "topic"),
            named(&proof.open)
        ));
        advice = format!(
            "if you opened them because {} is lost: causeway link failover {} --to {name}; otherwise take the write \
             permission from them",
            link.primary, link.spec.name
        );
    }
    if proof.probed == 0 && warnings.is_empty() {
        warnings.push(format!("no broker of {name} has a topic of the link yet"));
    }
    let (masters, name_servers) = (counted(proof.probed, "master"), counted(proof.name_servers, "name server"));
    warned(
        "standby",
        &warnings,
        advice,
        format!("{masters} of {name} stored and returned a message, and the routes are right at {name_servers}"),
    )
}

/// Checks that the standby has the settings of the primary. Those of brokers sort first.
pub(super) fn settings(link: &Link, differences: Result<Vec<Difference>, RequestError>) -> Check {
    let (primary, standby) = (&link.primary, link.standby());
    let sentence = |Difference { setting, at_primary, at_standby, why, .. }| {
        let what = if setting.of == "*" { setting.name } else { format!("{}/{}", setting.of, setting.name) };
        format!("{what} is {at_standby} at {standby} and {at_primary} at {primary}: {why}")
    };
    let warnings = match differences {
        Ok(differences) => shortened(differences.into_iter().map(sentence).collect()),
        Err(why) => vec![format!("the settings were not compared: {why}")],
    };
    warned(
        "settings",
        &warnings,
        format!("causeway link drift {}", link.spec.name),
        format!("{standby} has the settings of {primary}"),
    )
}

/// Checks that the link follows every selected topic, and that a move has left none closed. `suspect` is the instance
/// to test if one does not answer.
pub(super) fn topics(
    link: &Link,
    findings: &Findings,
    primary: &Result<Primary, RequestError>,
    suspect: &Name,
) -> Check {
    let (mut warnings, mut advice) = (Vec::new(), format!("causeway link show {}", link.spec.name));
    if let Some(why) = primary.as_ref().err().or(findings.failure.as_ref()) {
        warnings.push(format!("new topics are not found now: {why}"));
        advice = format!("causeway instance test {suspect}");
    }
    if let Some((topic, why)) = findings.left_out.first_key_value() {
        warnings.push(format!("{} left out; {topic}: {why}", is_or_are(findings.left_out.len(), "selected topic")));
    }
    if let Ok(Primary { closed, unfollowed, .. }) = primary {
        let new = named(unfollowed.iter().filter(|topic| !findings.left_out.contains_key(*topic)));
        warnings.extend((!new.is_empty()).then(|| format!("these topics are not followed yet: {new}")));
        // Brokers that elect another master can undo a switchover.
        if !closed.is_empty() && link.both_ways_since.is_some() && link.operation.is_none() {
            warnings.push(format!(
                "producers cannot write to {} at {}: {}",
                counted(closed.len(), "topic"),
                link.primary,
                named(closed)
            ));
            "unless you closed them, give them the write permission: mqadmin updateTopicPerm".clone_into(&mut advice);
        }
    }
    warned("topics", &warnings, advice, "every selected topic is followed".to_owned())
}

/// Adds the messages in queues that nobody copies to the check of copying.
pub(super) fn with_unread(copying: Check, link: &Link, primary: Option<&Primary>) -> Check {
    let (verdict, message, advice) = match primary.map(|primary| (primary.unreadable(), primary.uncounted())) {
        None if copying.verdict == Verdict::Ready => (
            Verdict::AtRisk,
            format!("whether {} has further messages is not known", link.primary),
            format!("causeway instance test {}", link.primary),
        ),
        None | Some((None, 0)) => return copying,
        Some((Some(why), _)) => (Verdict::NotReady, why, format!("causeway link drift {}", link.spec.name)),
        Some((None, messages)) => (
            Verdict::AtRisk,
            format!("new queues hold {} without a copy", counted(messages, "message")),
            "wait until they have caught up".to_owned(),
        ),
    };
    let message = if copying.verdict == Verdict::Ready { message } else { format!("{message}; {}", copying.message) };
    Check { verdict: verdict.max(copying.verdict), message, advice: Some(advice), ..copying }
}

#[cfg(test)]
mod tests {
    use causeway_core::error_code::ErrorCode;
    use causeway_core::ids::Timestamp;
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    fn link() -> Link {
        with_a_link().links[&name("dr")].clone()
    }

    fn away<T>() -> Result<T, RequestError> {
        Err(RequestError::new(ErrorCode::Unreachable, "no broker answers"))
    }

    #[test]
    fn nothing_is_copied_to_the_end_while_the_primary_is_silent() {
        let found = with_unread(check("copying", (Verdict::Ready, "to the end".to_owned(), None)), &link(), None);
        assert_eq!(
            (found.verdict, &*found.message),
            (Verdict::AtRisk, "whether qingdao has further messages is not known")
        );
    }

    #[test]
    fn the_standby_has_to_be_proven_whole_and_closed() {
        let (sound, some) = (|| Proof { probed: 1, ..Proof::default() }, || "some".to_owned());
        for (found, expected) in [
            (Ok(sound()), Verdict::Ready),
            (Ok(Proof::default()), Verdict::AtRisk),
            (Ok(Proof { open: [some()].into(), ..sound() }), Verdict::AtRisk),
            (Ok(Proof { warnings: vec![some()], ..sound() }), Verdict::AtRisk),
            (Ok(Proof { away: [(some(), some())].into(), ..sound() }), Verdict::NotReady),
            (Ok(Proof { problems: vec![some()], ..sound() }), Verdict::NotReady),
            (away(), Verdict::NotReady),
        ] {
            let check = standby(&link(), &found);
            assert_eq!((check.verdict, check.advice.is_none()), (expected, expected == Verdict::Ready), "{check:?}");
        }
    }

    #[test]
    fn settings_that_were_not_compared_are_not_taken_for_equal() {
        assert_eq!(settings(&link(), away()).verdict, Verdict::AtRisk);
        assert_eq!(settings(&link(), Ok(Vec::new())).verdict, Verdict::Ready);
    }

    #[test]
    fn closed_topics_hide_no_other_warning_and_a_silent_primary_is_one() {
        let link = Link { both_ways_since: Some(Timestamp(1)), ..link() };
        let checked = |primary| topics(&link, &Findings::default(), &primary, &link.primary);
        assert_eq!(
            [checked(Ok(Primary::default())).verdict, checked(away()).verdict],
            [Verdict::Ready, Verdict::AtRisk]
        );
        let both =
            Primary { closed: ["old".to_owned()].into(), unfollowed: ["new".to_owned()].into(), ..Primary::default() };
        assert_eq!(
            checked(Ok(both)).message,
            "these topics are not followed yet: new; producers cannot write to 1 topic at qingdao: old"
        );
    }
}

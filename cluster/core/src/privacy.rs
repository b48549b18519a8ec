//! Keeps reasons that can quote a message from viewers and from logs.
//!
//! No rule reads a sentence. The error code tells whether a reason can quote a message. If it can, all of it is
//! private, except for a public form that was made where the reason arose.

use std::fmt::Display;

use crate::error_code::ErrorCode;

/// Stands for the reason why a record of a stream was not copied.
const HIDDEN: &str = "the reason can quote the message, so only operators see it";
/// Stands for a [`Reason`] without a public form.
const NOT_DELIVERED: &str = "an event is not delivered; the reason can quote it, so only operators see it";

/// The readers of a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// Viewers, logs, and anything that is kept for all users.
    Everyone,
    /// Users who may read the messages.
    Operators,
}

impl Audience {
    /// Replaces a reason that can quote a message, unless this audience may read it.
    pub fn hide(self, reason: &mut String) {
        if self == Self::Everyone {
            HIDDEN.clone_into(reason);
        }
    }
}

impl ErrorCode {
    /// True if a reason with this code can quote a message or an event. A new code can, until it is listed here.
    #[must_use]
    pub fn can_quote(self) -> bool {
        !matches!(
            self.number(),
            101..=132 | 201..=208 | 301..=303 | 305..=308 | 310..=313 | 315 | 401..=404 | 407..=409 | 501..=509
        )
    }
}

/// Reason why an event was not delivered. Any text converts into one that is all private.
///
/// It has no `Display`, so that no sentence or log line embeds it without choosing an audience.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reason {
    pub(crate) whole: String,
    pub(crate) public: Option<String>,
}

impl<T: Display> From<T> for Reason {
    fn from(whole: T) -> Self {
        Self { whole: whole.to_string(), public: None }
    }
}

impl Reason {
    /// A reason that consists of our own words, numbers and settings.
    #[must_use]
    pub fn public(text: String) -> Self {
        Self { public: Some(text.clone()), whole: text }
    }

    /// Replaces the text for operators, and keeps the public form.
    #[must_use]
    pub fn with_private(self, whole: String) -> Self {
        Self { whole, ..self }
    }

    /// Makes all of it public if its code cannot quote.
    #[must_use]
    pub fn with_code(self, code: ErrorCode) -> Self {
        if code.can_quote() { self } else { Self::public(self.whole) }
    }

    /// Changes both forms.
    #[must_use]
    pub fn map(&self, change: impl Fn(&str) -> String) -> Self {
        Self { whole: change(&self.whole), public: self.public.as_deref().map(change) }
    }

    #[must_use]
    pub fn seen_by(&self, audience: Audience) -> &str {
        match audience {
            Audience::Everyone => self.public.as_deref().unwrap_or(NOT_DELIVERED),
            Audience::Operators => self.whole(),
        }
    }

    /// The text for operators, and for dead letters and traces, which hold the event anyway.
    #[must_use]
    pub fn whole(&self) -> &str {
        &self.whole
    }
}

/// Makes a foreign text fit for a status, a log line and a trace: one line of limited length.
#[must_use]
pub fn one_line(text: &str) -> String {
    const MAXIMUM_CHARACTERS: usize = 400;
    text.chars().map(|letter| if letter.is_control() { ' ' } else { letter }).take(MAXIMUM_CHARACTERS).collect()
}

#[cfg(test)]
mod tests {
    use super::Audience::{Everyone, Operators};
    use super::*;
    use crate::bus::Problem;
    use crate::fault::Fault;
    use crate::ids::Timestamp;

    fn stored(code: ErrorCode, reason: &Reason, version: u16) -> Problem {
        Problem::new(code, reason, Timestamp(0), version)
    }

    fn answer(text: &str) -> Reason {
        Reason::public("it is [400]".to_owned()).with_private(text.to_owned())
    }

    #[test]
    fn these_codes_can_quote() {
        use ErrorCode::{BadRecord, DamagedRecord, DeliveryFailed, EventStopped, InstanceRefused, Malformed};
        let quoting = Vec::from_iter(ErrorCode::ALL.iter().copied().filter(|code| code.can_quote()));
        assert_eq!(quoting, [Malformed, InstanceRefused, DeliveryFailed, DamagedRecord, BadRecord, EventStopped]);
    }

    #[test]
    fn a_text_without_a_public_form_is_private_however_it_is_worded() {
        for text in ["[planted]a", "planted:1 is unreachable: a", "no answer within 4711 s", "a\nplanted"] {
            let reason = stored(ErrorCode::EventStopped, &text.into(), 9).reason();
            assert_eq!([reason.seen_by(Everyone), reason.seen_by(Operators)], [NOT_DELIVERED, &one_line(text)]);
        }
        let of_settings = stored(ErrorCode::NoSuchObject, &"there is no secret a".into(), 9);
        assert_eq!(of_settings.reason().seen_by(Everyone), "there is no secret a");
        assert_eq!(Problem { code: 999, ..of_settings }.reason().seen_by(Everyone), NOT_DELIVERED, "an unknown code");
    }

    #[test]
    fn a_foreign_text_cannot_add_to_the_public_form() {
        let reason = stored(ErrorCode::DeliveryFailed, &answer("a\nplanted\n"), 9).reason();
        assert_eq!([reason.seen_by(Everyone), reason.seen_by(Operators)], ["it is [400]", "a planted "]);
    }

    #[test]
    fn version_8_stores_the_plain_sentence_and_viewers_get_none_of_it() {
        let problem = stored(ErrorCode::DeliveryFailed, &answer("[400]planted"), 8);
        assert_eq!(problem.why, "[400]planted");
        assert_eq!(problem.reason().seen_by(Everyone), NOT_DELIVERED);
    }

    #[test]
    fn a_fault_keeps_its_place_and_loses_its_reason() {
        let reason = || "planted".to_owned();
        for fault in [
            Fault::BadRecord { offset: 3, reason: reason() },
            Fault::DamagedRecord { offset: 3, reason: reason() },
            Fault::Repeated { offset: 3, times: 5, reason: reason() },
        ] {
            assert!(fault.code().can_quote());
            assert_eq!(fault.seen_by(Operators), fault);
            assert_eq!(fault.seen_by(Everyone).to_string(), fault.to_string().replace("planted", HIDDEN));
        }
    }
}

//! Delivers the events of a bus to other systems.
//!
//! Every kind of target implements [`Target`]: a batch of events in, an [`Outcome`] for each one out. It neither
//! retries nor waits; its caller does. Every connection passes the [`guard`].
//!
//! Reading order: [`event`], [`settings`] and [`kinds`] (parameters and types), [`guard`], then one file for each
//! kind of target.

mod auth;
mod elasticsearch;
#[cfg(any(feature = "mysql", feature = "postgresql", feature = "rabbitmq", feature = "redis"))]
mod endpoint;
pub mod event;
pub mod guard;
mod http_client;
#[cfg(feature = "kafka")]
pub mod kafka;
pub mod kinds;
pub mod mirror;
#[cfg(feature = "mysql")]
mod mysql;
pub mod parameters;
#[cfg(feature = "postgresql")]
mod postgresql;
#[cfg(feature = "rabbitmq")]
mod rabbitmq;
#[cfg(feature = "redis")]
mod redis;
mod robot;
#[cfg(feature = "s3")]
mod s3;
#[cfg(any(feature = "kafka", feature = "mysql", feature = "postgresql", feature = "rabbitmq", feature = "redis"))]
mod sessions;
pub mod settings;
#[cfg(any(feature = "mysql", feature = "postgresql"))]
mod sql;
mod tls;
mod webhook;

use std::borrow::Cow;
use std::fmt::Display;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::privacy::Reason;
use futures::future::BoxFuture;

pub use crate::event::Event;

/// A system that takes events. Connects when it is first used.
pub trait Target: Send + Sync {
    /// Where events go, without any secret: `https://hooks.example.com:443`.
    fn place(&self) -> String;

    /// Maximum number of events in one call of [`Self::deliver`].
    fn batch_size(&self) -> usize {
        1
    }

    /// Least time between two events that the system allows.
    fn interval(&self) -> Duration {
        Duration::ZERO
    }

    /// Converts an event as a delivery does, where that takes more than the transforms, and sends nothing.
    ///
    /// # Errors
    /// The reason why the event would fail for good.
    fn check(&self, _event: &Event) -> Result<(), String> {
        Ok(())
    }

    /// Tries the settings without delivering anything, and says what that has shown.
    fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>>;

    /// Delivers events in their order, and returns the outcomes of the first ones: at least one. The others count as
    /// not tried. May be dropped at any await.
    fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>>;
}

/// Result of one attempt to deliver one event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The target took it, with this answer.
    Done(Cow<'static, str>),
    /// The target has nothing to do for it, for this reason. It counts as filtered.
    Ignored(&'static str),
    /// Another attempt may succeed.
    Again {
        why: Reason,
        /// Time for which the target wants no request at all.
        after: Option<Duration>,
        blame: Blame,
    },
    /// The system refuses the request as a whole, for its size or for one of its events. Fewer events may pass. For a
    /// single one, this is [`Self::Never`].
    Split(Reason),
    /// The event itself is at fault: no attempt will succeed.
    Never(Reason),
    /// The settings are at fault, so every event would fail. Costs no retry: the target waits until they are corrected.
    Blocked { code: ErrorCode, why: Reason },
}

/// The likely cause of a failed attempt. Decides what follows the last retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Blame {
    /// An outage, a quota, a demotion. There is no last retry.
    System,
    /// The event becomes a dead letter. Without a place for those it is tried further.
    Unknown,
    /// The event has failed for good.
    Event,
}

impl Outcome {
    /// Trouble of the system.
    pub fn again(why: impl Into<Reason>) -> Self {
        Self::after(None, why)
    }

    /// Trouble of a system that may have asked for a pause.
    pub fn after(after: Option<Duration>, why: impl Into<Reason>) -> Self {
        Self::Again { why: why.into(), after, blame: Blame::System }
    }

    pub fn unclear(why: impl Into<Reason>) -> Self {
        Self::Again { why: why.into(), after: None, blame: Blame::Unknown }
    }

    /// True if other events would fail too.
    #[must_use]
    pub fn is_trouble(&self) -> bool {
        matches!(self, Self::Again { blame: Blame::System, .. } | Self::Blocked { .. })
    }

    /// The answer, or the reason.
    #[must_use]
    pub fn text(&self) -> &str {
        match self {
            Self::Done(answer) => answer,
            Self::Ignored(why) => why,
            Self::Again { why, .. } | Self::Split(why) | Self::Never(why) | Self::Blocked { why, .. } => why.whole(),
        }
    }

    /// The same with its public form.
    #[must_use]
    pub fn reason(&self) -> Reason {
        match self {
            Self::Done(_) | Self::Ignored(_) => self.text().into(),
            Self::Again { why, .. } | Self::Split(why) | Self::Never(why) | Self::Blocked { why, .. } => why.clone(),
        }
    }

    pub fn never(why: impl Into<Reason>) -> Self {
        Self::Never(why.into())
    }

    pub fn blocked(why: impl Into<Reason>) -> Self {
        Self::Blocked { code: ErrorCode::DeliveryFailed, why: why.into() }
    }

    /// The same outcome for a whole batch.
    #[must_use]
    pub fn for_all(self, events: usize) -> Vec<Self> {
        vec![self; events]
    }
}

/// Converts events up to the first one that fails.
///
/// # Errors
/// The outcome of the first event, if that is the one.
pub fn prepare<T>(events: &[Event], convert: impl Fn(&Event) -> Result<T, String>) -> Result<Vec<T>, Vec<Outcome>> {
    let mut prepared = Vec::with_capacity(events.len());
    for event in events {
        match convert(event) {
            Ok(item) => prepared.push(item),
            Err(why) if prepared.is_empty() => return Err(vec![Outcome::never(why)]),
            Err(_) => break,
        }
    }
    Ok(prepared)
}

/// A refusal as EventBridge writes it: `[400]text`. The status is public, if it is a short code.
pub(crate) fn answer(status: impl Display, text: impl Display) -> Reason {
    let (whole, status) = (format!("[{status}]{text}"), status.to_string());
    if status.len() > 8 || !status.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return whole.into();
    }
    Reason::public(format!("the answer is [{status}]; its text can quote an event, so only operators see it"))
        .with_private(whole)
}

/// An error with its causes, which libraries often keep out of their own message.
pub(crate) fn with_causes(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |cause| cause.source()).map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use causeway_core::privacy::Audience;

    use super::*;

    #[test]
    fn a_public_form_keeps_the_status_of_an_answer_and_no_value() {
        let address = guard::Address { host: "db.test".to_owned(), port: 5432 };
        for (outcome, kept) in [
            (Outcome::never(answer("22P02", r#"invalid input syntax for type integer: "private""#)), "[22P02]"),
            (Outcome::again(answer(-1, "private")), "[-1]"),
            (Outcome::again(answer("private one", "is no state")), "not delivered"),
            (Outcome::again("ERR unknown command `private`"), "not delivered"),
            (Outcome::never("[private] is no key"), "not delivered"),
            (guard::unreachable(&address, "private").into(), "db.test:5432 is unreachable"),
        ] {
            let reason = outcome.reason();
            let public = reason.seen_by(Audience::Everyone);
            assert!(public.contains(kept) && !public.contains("private"), "{public}");
            assert!(outcome.text().contains("private"));
        }
    }
}

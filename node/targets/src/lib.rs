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
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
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
        why: String,
        /// Time for which the target wants no request at all.
        after: Option<Duration>,
        blame: Blame,
    },
    /// The system refuses the request as a whole, for its size or for one of its events. Fewer events may pass. For a
    /// single one, this is [`Self::Never`].
    Split(String),
    /// The event itself is at fault: no attempt will succeed.
    Never(String),
    /// The settings are at fault, so every event would fail. Costs no retry: the target waits until they are corrected.
    Blocked { code: ErrorCode, why: String },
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
    pub fn again(why: impl ToString) -> Self {
        Self::after(None, why)
    }

    /// Trouble of a system that may have asked for a pause.
    pub fn after(after: Option<Duration>, why: impl ToString) -> Self {
        Self::Again { why: why.to_string(), after, blame: Blame::System }
    }

    pub fn unclear(why: impl ToString) -> Self {
        Self::Again { why: why.to_string(), after: None, blame: Blame::Unknown }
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
            Self::Again { why, .. } | Self::Split(why) | Self::Never(why) | Self::Blocked { why, .. } => why,
        }
    }

    pub fn blocked(why: impl ToString) -> Self {
        Self::Blocked { code: ErrorCode::DeliveryFailed, why: why.to_string() }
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
            Err(why) if prepared.is_empty() => return Err(vec![Outcome::Never(why)]),
            Err(_) => break,
        }
    }
    Ok(prepared)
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

//! Total rate limit of a link.

use std::collections::BTreeSet;

use causeway_core::delivery::Throttle;
use causeway_core::rate_limit::{RateLimit, TimeOfDay, UtcOffset, Weekday, Window};
use serde::{Deserialize, Serialize};

/// Limits over all streams and nodes of a link, for each copy direction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RateLimitSettings {
    /// Messages per second outside of the windows; no limit when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_per_second: Option<u32>,
    /// Bytes of encoded messages per second outside of the windows; no limit when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
    /// Times with other limits, at most 32. The first window that contains a time applies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<RateWindow>,
}

/// Times of the week at which other limits replace both usual ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RateWindow {
    /// Days on which it begins; every day when left out or empty.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub days: BTreeSet<Weekday>,
    /// Its start, as `09:00`.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub from: TimeOfDay,
    /// Its end, as `18:00`; on the next day, unless it is later than `from`.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub to: TimeOfDay,
    /// Offset of its days and times from UTC, as `+08:00`.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub utc_offset: UtcOffset,
    /// Messages per second; no limit when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages_per_second: Option<u32>,
    /// Bytes of encoded messages per second; no limit when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
}

impl RateLimitSettings {
    /// The settings of a link's limit; none if it has none.
    #[must_use]
    pub fn of(limit: &RateLimit) -> Option<Self> {
        let Throttle { messages_per_second, bytes_per_second } = limit.usual;
        let windows = limit.windows.iter().cloned().map(RateWindow::from).collect();
        (!limit.is_empty()).then_some(Self { messages_per_second, bytes_per_second, windows })
    }
}

impl From<RateLimitSettings> for RateLimit {
    fn from(RateLimitSettings { messages_per_second, bytes_per_second, windows }: RateLimitSettings) -> Self {
        let windows = windows.into_iter().map(Window::from).collect();
        Self { usual: Throttle { messages_per_second, bytes_per_second }, windows }
    }
}

impl From<Window> for RateWindow {
    fn from(Window { days, from, to, utc_offset, throttle }: Window) -> Self {
        let Throttle { messages_per_second, bytes_per_second } = throttle;
        Self { days, from, to, utc_offset, messages_per_second, bytes_per_second }
    }
}

impl From<RateWindow> for Window {
    fn from(RateWindow { days, from, to, utc_offset, messages_per_second, bytes_per_second }: RateWindow) -> Self {
        Self { days, from, to, utc_offset, throttle: Throttle { messages_per_second, bytes_per_second } }
    }
}

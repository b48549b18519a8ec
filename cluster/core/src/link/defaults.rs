//! The protection that a link has unless somebody turns it off.
//!
//! The fields of a [`LinkSpec`] hold the values that apply. Its extensions tell which of them were chosen, so a default
//! follows later changes of the link and its instances.
//!
//! | field | extension | meaning |
//! |---|---|---|
//! | on | | chosen |
//! | on | `implied` | default |
//! | off | | default, which the link cannot have. Releases before 0.4.0 stored this for "not asked for" |
//! | off | `declined` | chosen |

use serde::{Deserialize, Serialize};

use super::{LinkSpec, Selection};
use crate::delayed::is_delay_topic;
use crate::settings_sync::SettingsSync;
use crate::stream::Stream;
use crate::topic::DEAD_LETTER_PREFIX;

/// An option of a link that is on by default, by the name of its field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Protection {
    /// Delayed messages and waiting retries.
    Delayed,
    /// Dead letters of consumer groups.
    DeadLetters,
    /// Settings of topics and consumer groups.
    SyncSettings,
}

impl Protection {
    pub const ALL: [Self; 3] = [Self::Delayed, Self::DeadLetters, Self::SyncSettings];
}

impl LinkSpec {
    #[must_use]
    pub fn protects(&self, what: Protection) -> bool {
        match what {
            Protection::Delayed => self.delayed,
            Protection::DeadLetters => !self.dead_letters.include.is_empty(),
            Protection::SyncSettings => self.sync_settings != SettingsSync::None,
        }
    }

    /// True if it is on by default. The link then keeps to its own topics and groups, and to its rights.
    #[must_use]
    pub fn is_implied(&self, what: Protection) -> bool {
        self.extensions.implied.contains(&what)
    }

    /// True if it selects a topic only by default.
    #[must_use]
    pub fn implies_topic(&self, topic: &str) -> bool {
        is_delay_topic(topic) && self.is_implied(Protection::Delayed)
            || topic.starts_with(DEAD_LETTER_PREFIX) && self.is_implied(Protection::DeadLetters)
    }

    /// True if one of its streams copies delayed messages only by default.
    #[must_use]
    pub fn implies_delayed(&self, stream: &Stream) -> bool {
        stream.keeps_delayed() && self.is_implied(Protection::Delayed)
    }

    /// True if nobody has turned it on or off.
    #[must_use]
    pub fn is_default(&self, what: Protection) -> bool {
        self.is_implied(what) || !(self.protects(what) || self.extensions.declined.contains(&what))
    }

    /// The link without the protection that it has by default. Rights of users are checked against this.
    #[must_use]
    pub fn as_chosen(&self) -> Self {
        let mut chosen = self.clone();
        self.extensions.implied.iter().for_each(|what| chosen.set_default(*what, false));
        chosen
    }

    pub(crate) fn set_default(&mut self, what: Protection, is_on: bool) {
        match what {
            Protection::Delayed => self.delayed = is_on,
            Protection::DeadLetters => {
                self.dead_letters = if is_on { self.groups.clone() } else { Selection::default() };
            }
            Protection::SyncSettings => {
                self.sync_settings = if is_on { SettingsSync::Settings } else { SettingsSync::None };
            }
        }
        self.extensions.implied.remove(&what);
        self.extensions.implied.extend(is_on.then_some(what));
    }
}

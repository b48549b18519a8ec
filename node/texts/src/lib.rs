//! Translates the messages of nodes and commands.
//!
//! The English text in the code is the only source. Each file in `zh/` maps the format strings of one crate to Chinese,
//! and a finished message is matched against them when it is shown. So a reason that another node reported, or that was
//! stored long ago, is translated too, and logs and scripts keep the English text. What no format string matches, such
//! as the answer of a broker, stays as it is.
//!
//! Data of users stays too, if it is a single word or stands in quotes: see [`literal`]. Other data must be kept apart
//! from messages.
//!
//! Reading order: `template` (one format string), `quotes`, `catalog` (a whole message), [`json`] (an answer of the
//! API).

mod catalog;
pub mod json;
mod quotes;
mod template;

use std::borrow::Cow;
use std::sync::LazyLock;

use crate::catalog::Catalog;
pub use crate::quotes::literal;

macro_rules! files {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../zh/", $name, ".json")))),*] };
}

/// Names and contents of the Chinese catalogs of messages. `words` has phrases that the code makes of single words.
pub const MESSAGES: &[(&str, &str)] = files!(
    "admin" "api" "bus" "certs" "cluster" "commands" "configuration" "core" "dr" "help" "replication" "rocketmq"
    "rocketmq-grpc" "rules" "runtime" "secrets" "storage" "targets" "migration" "words"
);

/// The Chinese catalog of the console, which the browser applies.
pub const CONSOLE: &str = include_str!("../zh/console.json");

static CHINESE: LazyLock<Catalog> = LazyLock::new(|| Catalog::new(MESSAGES.iter().map(|(_, file)| *file)));

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Language {
    #[default]
    English,
    /// Simplified Chinese.
    Chinese,
}

impl Language {
    /// The language of a tag or locale such as `zh`, `zh-CN` or `zh_CN.UTF-8`. Any other is English.
    #[must_use]
    pub fn of(tag: &str) -> Self {
        let language = tag.trim().split(['-', '_', '.']).next().unwrap_or_default();
        if language.eq_ignore_ascii_case("zh") { Self::Chinese } else { Self::English }
    }

    /// A message in this language.
    #[must_use]
    pub fn translate(self, message: &str) -> Cow<'_, str> {
        match self {
            Self::English => Cow::Borrowed(message),
            Self::Chinese => CHINESE.translate(message),
        }
    }

    /// The heading of a column in this language.
    #[must_use]
    pub fn heading(self, english: &str) -> &str {
        match self {
            Self::English => english,
            Self::Chinese => CHINESE.constant(english).unwrap_or(english),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Language;

    #[test]
    fn tags_and_locales_name_a_language() {
        assert_eq!(["zh", "ZH-cn", "zh_CN.UTF-8", " zh-Hans"].map(Language::of), [Language::Chinese; 4]);
        assert_eq!(["", "C", "en_US.UTF-8", "zhx", "de"].map(Language::of), [Language::English; 5]);
    }

    #[test]
    fn commands_stay_as_they_are_typed() {
        for command in ["causeway instance list", "  -> causeway stream show orders", "causeway link groups dr"] {
            assert_eq!(Language::Chinese.translate(command), command);
        }
    }

    #[test]
    fn data_in_a_message_stays_as_it_is() {
        let names = ["is", "was", "CREATED", "running", "none"].map(str::to_owned);
        let phrases = ["no limit", "a; no limit; b", "x, 3 queues, y", "a \" b: not started: c", "1 of 2"];
        let quoted =
            phrases.into_iter().flat_map(|phrase| [super::literal(phrase).into_owned(), format!("'{phrase}'")]);
        for data in names.into_iter().chain(quoted) {
            assert_eq!(Language::Chinese.translate(&data), data);
            for message in [
                format!("network {data} is removed"),
                format!("type is {data} and does not match any of [{data}]"),
                format!("event {data} is stored"),
            ] {
                let chinese = Language::Chinese.translate(&message);
                assert!(chinese.contains(&data) && chinese != message, "{message}: {chinese}");
            }
        }
        assert_eq!(Language::Chinese.translate("network was is removed"), "网络 was 已删除");
        assert_eq!(Language::Chinese.heading("CREATED"), "创建时间");
    }

    #[test]
    fn a_message_inside_another_is_translated_with_its_values() {
        let message = "2 queues of 8: broker hohhot-a is down: no master registered";
        let chinese = Language::Chinese.translate(message);
        assert!(["2", "8", "hohhot-a", "队列"].iter().all(|part| chinese.contains(part)), "{chinese}");
        assert!(!["queues", "down", "registered"].iter().any(|word| chinese.contains(word)), "{chinese}");
        assert_eq!(Language::English.translate(message), message);
    }
}

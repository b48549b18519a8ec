//! The documentation pages of all error codes, built into the program: `/errors/CWY-NNNN` over HTTP, `causeway explain`
//! in the terminal.

use causeway_core::error_code::ErrorCode;
use causeway_texts::Language;

use crate::error::help;

macro_rules! pages {
    ($($code:ident = $number:literal),* $(,)?) => {
        /// The page of a code, as Markdown.
        #[must_use]
        pub fn page(code: ErrorCode, language: Language) -> &'static str {
            match (code, language) {$(
                (ErrorCode::$code, Language::English) => include_str!(concat!("../../../docs/errors/CWY-", $number, ".md")),
                (ErrorCode::$code, Language::Chinese) => {
                    include_str!(concat!("../../../docs/zh/errors/CWY-", $number, ".md"))
                }
            )*}
        }
    };
}

pages! {
    InvalidConfiguration = "0101",
    InvalidRequest = "0102",
    NameTaken = "0103",
    NoSuchInstance = "0104",
    NoSuchStream = "0105",
    NoSuchPartition = "0106",
    InstanceInUse = "0107",
    VersionConflict = "0108",
    SameTopic = "0109",
    InvalidFilter = "0110",
    CannotResolve = "0111",
    NoSuchPath = "0112",
    RequestTooLarge = "0113",
    DuplicateStream = "0114",
    NoSuchNode = "0115",
    LastVoter = "0116",
    NodeAlive = "0117",
    CannotLead = "0118",
    FileUnusable = "0119",
    NoSuchUser = "0120",
    NoSuchLink = "0121",
    ManagedByLink = "0122",
    GroupActive = "0123",
    GroupNotSynced = "0124",
    CannotSwitch = "0125",
    NoSuchNetwork = "0126",
    NetworkInUse = "0127",
    NoSuchObject = "0128",
    ObjectInUse = "0129",
    InvalidEvent = "0130",
    MigrationUnfinished = "0131",
    LinksConflict = "0132",
    Unauthenticated = "0201",
    SecretUnavailable = "0202",
    UnsafeBind = "0203",
    ForeignRequest = "0204",
    CertificateUnusable = "0205",
    NoSuchJoinToken = "0206",
    Forbidden = "0207",
    TooManyRequests = "0208",
    Unreachable = "0301",
    InstanceDenied = "0302",
    TopicMissing = "0303",
    Malformed = "0304",
    Busy = "0305",
    TlsFailed = "0306",
    Unsupported = "0307",
    TimedOut = "0308",
    InstanceRefused = "0309",
    NotAllowed = "0310",
    CredentialsExpired = "0311",
    NetworkLimited = "0312",
    OtherBroker = "0313",
    DeliveryFailed = "0314",
    DestinationNotAllowed = "0315",
    SourceGap = "0401",
    SourceExpired = "0402",
    SourceRolledBack = "0403",
    SourceDiverged = "0404",
    DamagedRecord = "0405",
    BadRecord = "0406",
    TargetTailGone = "0407",
    TargetLost = "0408",
    RepeatedFailure = "0409",
    EventStopped = "0410",
    AlreadyInitialised = "0501",
    Unavailable = "0502",
    StaleEpoch = "0503",
    StorageFailed = "0504",
    DataDirectory = "0505",
    Internal = "0506",
    WrittenByNewer = "0507",
    AddressUnusable = "0508",
    NodeTooOld = "0509",
}

/// Meaning of a code in a few words: the page's heading.
#[must_use]
pub fn title(code: ErrorCode, language: Language) -> &'static str {
    page(code, language).lines().next().and_then(|heading| heading.split_once(": ")).map_or("", |(_, title)| title)
}

/// True if a path is one of the pages.
#[must_use]
pub fn is_page(path: &str) -> bool {
    ErrorCode::ALL.iter().any(|code| path == help(*code))
}

#[cfg(test)]
mod tests {
    use causeway_core::error_code::ErrorCode;

    use super::{Language, is_page, page, title};

    #[test]
    fn every_code_has_the_page_that_is_its_own() {
        for code in ErrorCode::ALL {
            for language in [Language::English, Language::Chinese] {
                let title = title(*code, language);
                assert!(page(*code, language).starts_with(&format!("# {code}: {title}\n")), "{code}");
                assert!(!title.is_empty() && is_page(&format!("/errors/{code}")), "{code}");
            }
        }
        for other in ["/errors/CWY-9999", "errors/CWY-0101", "/errors/", "/errors/CWY-0101/", "/errors/cwy-0101"] {
            assert!(!is_page(other), "{other}");
        }
    }
}

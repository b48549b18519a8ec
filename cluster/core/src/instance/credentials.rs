//! Sources of an instance's credentials.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CredentialReferences;

/// Source of the credentials that sign requests to an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CredentialSource {
    /// Separate references for each part.
    Parts(CredentialReferences),
    /// A provider that returns all parts, and renews them before they expire.
    Provider(CredentialProvider),
}

/// Returns access key, secret and security token as JSON. Each node queries it separately.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CredentialProvider {
    /// Name of an environment variable.
    Environment(String),
    /// Path of a file.
    File(String),
    /// Path of a program, run without arguments.
    Command(String),
    /// HTTP URL, including `http://`.
    Http(String),
}

impl CredentialSource {
    /// Separate references, if used.
    #[must_use]
    pub fn parts(&self) -> Option<&CredentialReferences> {
        match self {
            Self::Parts(parts) => Some(parts),
            Self::Provider(_) => None,
        }
    }

    pub fn parts_mut(&mut self) -> Option<&mut CredentialReferences> {
        match self {
            Self::Parts(parts) => Some(parts),
            Self::Provider(_) => None,
        }
    }

    /// The provider, if used.
    #[must_use]
    pub fn provider(&self) -> Option<&CredentialProvider> {
        match self {
            Self::Parts(_) => None,
            Self::Provider(provider) => Some(provider),
        }
    }
}

impl From<CredentialReferences> for CredentialSource {
    fn from(parts: CredentialReferences) -> Self {
        Self::Parts(parts)
    }
}

impl From<CredentialProvider> for CredentialSource {
    fn from(provider: CredentialProvider) -> Self {
        Self::Provider(provider)
    }
}

impl fmt::Debug for CredentialProvider {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

/// `env:QD`, `file:/run/secrets/qd.json`, `command:/usr/local/bin/qd-credentials`, `http://100.100.100.200/role`.
impl fmt::Display for CredentialProvider {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Environment(name) => write!(formatter, "env:{name}"),
            Self::File(path) => write!(formatter, "file:{path}"),
            Self::Command(path) => write!(formatter, "command:{path}"),
            Self::Http(address) => formatter.write_str(address),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_provider_is_shown_as_it_is_written() {
        let provider = CredentialProvider::Command("/usr/local/bin/qd".to_owned());
        assert_eq!(format!("{provider} {provider:?}"), "command:/usr/local/bin/qd command:/usr/local/bin/qd");
    }
}

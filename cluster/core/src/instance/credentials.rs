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
    use crate::command::Command;
    use crate::compat::{Frozen as _, InstanceSpecV1};
    use crate::ids::InstanceIdentity;
    use crate::instance::{InstanceSpec, SecretReference};
    use crate::name::Name;

    #[test]
    fn only_separate_credentials_fit_the_older_form() {
        let name = Name::new("qingdao").unwrap();
        let secret = || SecretReference::Environment("QD".to_owned());
        let parts = CredentialReferences { access_key: secret(), secret: secret(), security_token: None };
        let provider = CredentialProvider::Command("/usr/local/bin/qd".to_owned());
        assert_eq!(format!("{provider} {provider:?}"), "command:/usr/local/bin/qd command:/usr/local/bin/qd");
        for (source, is_old) in [(CredentialSource::from(parts), true), (provider.into(), false)] {
            let spec = InstanceSpec {
                credentials: Some(source),
                ..InstanceSpec::new(name.clone(), name.clone(), vec!["10.0.0.5:9876".to_owned()])
            };
            let back = InstanceSpecV1::freeze(&spec).map(InstanceSpec::from);
            assert_eq!(back, is_old.then(|| spec.clone()));
            let command = Command::put_instance(spec, InstanceIdentity(1), None);
            assert_eq!(command.since(), if is_old { 1 } else { 5 });
        }
    }
}

//! Places where a node may look for the secrets of instances.
//!
//! Registering an instance names a place, and the secret found there is sent to the address of the instance. The node's
//! configuration can therefore restrict these places.

use std::str::FromStr;

use causeway_core::instance::SecretReference;

/// Places such as `file:/run/secrets/` (a directory), `file:/etc/qd-secret`, `env:QD_SECRET` or `env:QD_*`. Empty: all
/// places are allowed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AllowedPlaces(Vec<String>);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is no place for secrets")]
pub struct InvalidPlace(String);

impl FromStr for AllowedPlaces {
    type Err = InvalidPlace;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_place =
            |word: &str| word.starts_with("file:/") || word.strip_prefix("env:").is_some_and(|name| !name.is_empty());
        match text.split_whitespace().find(|word| !is_place(word)) {
            Some(word) => Err(InvalidPlace(word.to_owned())),
            None => Ok(Self(text.split_whitespace().map(str::to_owned).collect())),
        }
    }
}

impl AllowedPlaces {
    pub(super) fn listed(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// True if a secret may be read from this place. Sealed secrets are always allowed.
    pub(super) fn include(&self, reference: &SecretReference) -> bool {
        if self.0.is_empty() || matches!(reference, SecretReference::Sealed(_)) {
            return true;
        }
        let wanted = reference.to_string();
        self.0.iter().any(|place| match place.strip_suffix('*') {
            Some(beginning) if place.starts_with("env:") => wanted.starts_with(beginning),
            _ => names(place, &wanted),
        })
    }
}

/// True if `place` is the wanted place or a directory that contains it.
pub(super) fn names(place: &str, wanted: &str) -> bool {
    // `..` could leave the directory.
    let is_below = || wanted.starts_with(place) && !wanted.split('/').any(|part| part == "..");
    if place.ends_with('/') { is_below() } else { wanted == place }
}

/// True if a text contains a token of Causeway or a private key. Neither is ever meant for an instance.
pub(super) fn is_own(text: &str) -> bool {
    ["cwy_", "cwyt_", "-----BEGIN "].iter().any(|sign| text.contains(sign))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_reference;

    #[test]
    fn only_what_is_named_is_included() {
        let places: AllowedPlaces = "file:/run/secrets/ file:/etc/qd env:QD_* env:HT".parse().unwrap();
        let includes = |places: &AllowedPlaces, text| places.include(&parse_reference(text).unwrap());
        for inside in ["file:/run/secrets/a", "file:/run/secrets/a/b", "file:/etc/qd", "env:QD_SK", "env:HT"] {
            assert!(includes(&places, inside), "{inside}");
        }
        for outside in
            ["file:/run/secrets/../x", "file:/run/secrets-2", "file:/etc/qd2", "env:HT2", "env:Q", "file:/etc"]
        {
            assert!(!includes(&places, outside), "{outside}");
            assert!(includes(&AllowedPlaces::default(), outside), "{outside}");
        }
        assert!(places.include(&SecretReference::Sealed(vec![1])));
        for bad in ["/run/secrets", "env:", "file:secrets", "env:A /b"] {
            assert!(bad.parse::<AllowedPlaces>().is_err(), "{bad}");
        }
    }
}

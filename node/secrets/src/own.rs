//! The node's own files and variables, which no user may have sent to an instance or a target.

use std::path::{Path, PathBuf};

use causeway_core::instance::SecretReference;
use zeroize::Zeroizing;

use crate::{Error, SecretStore, parse_reference};

/// Shows the environment and the memory of the node.
const PROCESSES: &str = "/proc";

/// Files, directories and variables of the node itself.
#[derive(Debug, Default)]
pub(super) struct OwnPlaces {
    paths: Vec<PathBuf>,
    variables: Vec<String>,
}

/// Follows links and `..`. A missing file is resolved as far as its directories exist.
fn resolved(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let real = path.ancestors().find_map(|known| Some(known.canonicalize().ok()?.join(path.strip_prefix(known).ok()?)));
    real.unwrap_or(path)
}

impl SecretStore {
    /// Keeps references away from these files and directories, and from the secrets of the node's configuration.
    #[must_use]
    pub fn guarding<'a>(
        mut self,
        paths: impl IntoIterator<Item = &'a PathBuf>,
        secrets: impl IntoIterator<Item = &'a SecretReference>,
    ) -> Self {
        self.own.paths.extend(paths.into_iter().cloned().chain([PathBuf::from(PROCESSES)]));
        for secret in secrets {
            match secret {
                SecretReference::Environment(name) => self.own.variables.push(name.clone()),
                SecretReference::File(path) => self.own.paths.push(PathBuf::from(path)),
                SecretReference::Sealed(_) => {}
            }
        }
        self
    }

    /// Resolves a secret that the node's configuration names for the node itself.
    ///
    /// # Errors
    /// Like [`Self::reveal`].
    pub fn reveal_own(&self, reference: &SecretReference) -> Result<Zeroizing<String>, Error> {
        self.check_listed(reference)?;
        let text = self.read(reference)?;
        crate::expect_visible(&reference.to_string(), &text)?;
        Ok(text)
    }

    /// Rejects a place of the node itself, unless an allowed place names it on purpose: a wider one does not count.
    pub(super) fn check_foreign(&self, reference: &SecretReference) -> Result<(), Error> {
        let mut listed = self.places.listed().filter_map(|place| parse_reference(place).ok());
        let is_guarded = match reference {
            SecretReference::Environment(name) => {
                self.own.variables.contains(name) && !listed.any(|place| place == *reference)
            }
            SecretReference::File(path) => {
                let file = resolved(Path::new(path));
                let listed = Vec::from_iter(listed.filter_map(|place| match place {
                    SecretReference::File(place) => Some(resolved(Path::new(&place))),
                    _ => None,
                }));
                let is_named =
                    |own: &Path| listed.iter().any(|place| place.starts_with(own) && file.starts_with(place));
                self.own.paths.iter().map(|own| resolved(own)).any(|own| file.starts_with(&own) && !is_named(&own))
            }
            SecretReference::Sealed(_) => false,
        };
        if is_guarded { Err(Error::OfNode(reference.to_string())) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_places_of_the_node_are_read_only_if_they_are_named_on_purpose() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let file = |name: &str| SecretReference::File(at(name).display().to_string());
        fs::create_dir_all(at("data/mine")).unwrap();
        for name in ["data/state", "data/mine/qd", "data-2", "oidc"] {
            fs::write(at(name), "text").unwrap();
        }
        std::os::unix::fs::symlink(at("data"), at("link")).unwrap();
        let variable = SecretReference::Environment("OTLP".to_owned());
        let store = |places: &str| {
            let store = SecretStore::open(&at("data")).unwrap().looking_in(places.parse().unwrap());
            store.guarding([&at("data")], [&file("oidc"), &variable])
        };
        let is_refused = |store: &SecretStore, place: &SecretReference| {
            matches!((store.check_place(place), store.reveal(place)), (Err(Error::OfNode(_)), Err(Error::OfNode(_))))
        };
        let unset = store("");
        for own in ["data/secret.key", "data/state", "data/missing", "link/state", "data/mine/../state", "oidc"] {
            assert!(is_refused(&unset, &file(own)), "{own}");
        }
        assert!(is_refused(&unset, &variable));
        assert!(unset.check_place(&SecretReference::File("/proc/self/environ".to_owned())).is_err());
        assert!(unset.reveal(&file("data-2")).is_ok() && unset.reveal_own(&file("oidc")).is_ok());
        let named = store(&format!("{} {}", file(""), file("data/mine/")));
        assert!(named.reveal(&file("data/mine/qd")).is_ok() && is_refused(&named, &file("data/state")));
    }
}

//! Finds secrets, and stores those that were passed to the API.
//!
//! A secret is an environment variable or a file on the node's machine, or it was passed to the API and sealed. Sealing
//! encrypts and authenticates it with a key of the cluster. Each node stores this key in its data directory
//! (`key_file`, `sealed`), and it can be rotated (`ring`, `rotation`). State, logs and replies only ever contain a
//! [`SecretReference`]. Credentials that expire come from a `provider`.
//!
//! Secrets never appear in messages, log lines or `Debug`, and are only held in memory that is overwritten on drop.

mod key_file;
mod own;
mod places;
mod provider;
mod reference;
mod ring;
mod rotation;
mod sealed;

use std::env::VarError;
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use causeway_core::error_code::ErrorCode;
use causeway_core::file_text::{decode, is_pem, stray_characters, without_line_end};
use causeway_core::ids::SealingKeyId;
use causeway_core::instance::SecretReference;
use zeroize::Zeroizing;

use crate::own::OwnPlaces;
pub use crate::places::{AllowedPlaces, InvalidPlace};
pub use crate::provider::{Found, InvalidProviders, Providers};
pub use crate::reference::{InvalidProvider, InvalidReference, parse_provider, parse_reference};
use crate::ring::Ring;
use crate::sealed::Purpose;

/// Maximum size of a secret file, in bytes.
pub const MAXIMUM_SECRET_BYTES: usize = 64 * 1024;

/// Maximum size of a sealed secret, in bytes. Sealed secrets are part of the committed state, which has to stay small.
/// Temporary credentials, the longest in use, have about 2 KiB.
pub const MAXIMUM_SEALED_SECRET_BYTES: usize = 4 * 1024;

/// Name of the file in the data directory that holds the sealing key.
pub const KEY_FILE: &str = "secret.key";

type Key = Zeroizing<[u8; 32]>;

/// Reason why a secret or the sealing key is unavailable. Messages name places, never contents. The variants say how to
/// resolve it.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Set the variable in the environment of the node's process, then restart the node.
    #[error("environment variable {name} is {what}; set it where the node is started and restart the node")]
    Environment { name: String, what: &'static str },
    /// Repair the file.
    #[error("secret file {path}: {what}")]
    File { path: PathBuf, what: String },
    /// Move the secret to a place where this node may look, or add the place to its configuration.
    #[error(
        "{0} is no place that this node reads secrets of instances from; node.secret_places in its configuration names them"
    )]
    Elsewhere(String),
    /// Move the secret, or name its place in the node's configuration.
    #[error("{0} belongs to the node itself; keep the secret elsewhere, or name its place in node.secret_places")]
    OfNode(String),
    /// Add the program or address to the node's configuration, or use another source of credentials.
    #[error(
        "{0} is nobody whom this node asks for credentials of instances; node.credential_providers in its configuration \
         names them"
    )]
    NoProvider(String),
    /// Repair the provider.
    #[error("{provider} gives no credentials: {what}")]
    Provider {
        provider: String,
        /// Problem of the provider or of its output.
        what: String,
    },
    /// Refer to the instance's own secret.
    #[error("{0} holds a token or a private key, which is never sent to an instance")]
    NoneOfInstances(String),
    /// The sealing key cannot be used. No sealed secret can be read until it is repaired.
    #[error("sealing key {path}: {what}")]
    KeyFile {
        path: PathBuf,
        /// Contains the problem and its solution.
        what: String,
    },
    /// The node lacks the cluster's sealing key. Let it rejoin, or restore a newer copy of the key file.
    #[error(
        "this node has not the key that seals the cluster's secrets: its data directory, or secret.key in it, is an old \
         copy; stop it and let it in anew with causeway cluster rejoin"
    )]
    KeyMissing,
    /// The secret was not sealed with the cluster's key, or was modified. Register it again.
    #[error("the sealed secret cannot be opened with the cluster's key: {what}; give the secret again")]
    Sealed { what: &'static str },
    /// The secret itself cannot be stored.
    #[error("the secret is {what}")]
    Unfit { what: &'static str },
    /// Write the secret again without these characters. A broker would refuse every signature.
    #[error("{place} {what}, which would be part of the secret; write it again without that")]
    Stray {
        place: String,
        /// Names characters that cannot be seen.
        what: String,
    },
    /// The operating system returned no random bytes.
    #[error("the operating system gives no random bytes: {0}")]
    Random(String),
}

impl Error {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        ErrorCode::SecretUnavailable
    }

    /// True if the secret itself is at fault, not the place where it is stored.
    #[must_use]
    pub fn is_unfit(&self) -> bool {
        matches!(self, Self::Unfit { .. } | Self::Stray { .. })
    }
}

/// Seals secrets, and resolves references to secrets.
pub struct SecretStore {
    ring: RwLock<Ring>,
    /// `None` if the keys are only held in memory.
    path: Option<PathBuf>,
    places: AllowedPlaces,
    own: OwnPlaces,
    providers: Providers,
}

impl fmt::Debug for SecretStore {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SecretStore(***)")
    }
}

impl SecretStore {
    /// Opens the sealing key of a data directory, and creates it at the first start.
    ///
    /// # Errors
    /// [`Error::KeyFile`] if it cannot be read or created, is damaged, or is accessible to other users.
    pub fn open(data_directory: &Path) -> Result<Self, Error> {
        let path = data_directory.join(KEY_FILE);
        Ok(Self::with(key_file::open_or_create(&path)?, Some(path)))
    }

    /// Creates a store for checks outside a node, which must not create a key file. Finds secrets in the environment
    /// and in files, but cannot open secrets that were sealed before.
    ///
    /// # Errors
    /// [`Error::Random`].
    pub fn without_key_file() -> Result<Self, Error> {
        Ok(Self::with(Ring::new(key_file::draw()?), None))
    }

    fn with(ring: Ring, path: Option<PathBuf>) -> Self {
        let (places, own, providers) = Default::default();
        Self { ring: RwLock::new(ring), path, places, own, providers }
    }

    /// Restricts the places in which secrets are looked up.
    #[must_use]
    pub fn looking_in(self, places: AllowedPlaces) -> Self {
        Self { places, ..self }
    }

    /// Allows programs and addresses as sources of credentials.
    #[must_use]
    pub fn asking(self, providers: Providers) -> Self {
        Self { providers, ..self }
    }

    /// Sealing keys for a joining node. Every node has to open what any other node of the cluster has sealed.
    #[must_use]
    pub fn shared_keys(&self) -> Zeroizing<Vec<u8>> {
        self.ring().bytes()
    }

    fn ring(&self) -> RwLockReadGuard<'_, Ring> {
        self.ring.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the keys, first in the file and then in memory. May block until the file is written.
    fn change(&self, next: impl FnOnce(&Ring) -> Result<Ring, &'static str>) -> Result<(), Error> {
        let mut ring = self.ring.write().unwrap_or_else(PoisonError::into_inner);
        let path = self.path.clone().unwrap_or_default();
        let next = next(&ring).map_err(|what| Error::KeyFile { path: path.clone(), what: what.to_owned() })?;
        if next != *ring {
            key_file::replace(&path, &next)?;
            *ring = next;
        }
        Ok(())
    }

    /// Stores the sealing keys of the cluster in the data directory of a new member.
    ///
    /// # Errors
    /// [`Error::KeyFile`] if the file cannot be written, or `shared` contains no keys.
    pub fn adopt(data_directory: &Path, shared: &[u8]) -> Result<(), Error> {
        let path = data_directory.join(KEY_FILE);
        let Some(ring) = Ring::read(shared) else {
            let what = format!("the cluster gave {} bytes, which are no keys", shared.len());
            return Err(Error::KeyFile { path, what });
        };
        key_file::adopt(&path, &ring)
    }

    /// Seals a secret with the committed key, if there is one. Other nodes may be unable to open secrets sealed with
    /// another key. A line end is not part of the secret.
    ///
    /// # Errors
    /// [`Error::Unfit`] if the secret is empty or too long; [`Error::Stray`]; [`Error::KeyMissing`] and
    /// [`Error::KeyFile`] if this node cannot seal with that key; [`Error::Random`].
    pub fn seal(&self, secret: &str, committed: Option<SealingKeyId>) -> Result<SecretReference, Error> {
        let secret = without_line_end(secret);
        fit(secret)?;
        expect_visible("the secret", secret)?;
        self.follow(committed)?;
        self.ring().seal(Purpose::Secret, secret).map(SecretReference::Sealed)
    }

    /// Seals the content of a security token. A sealed secret cannot be opened as a token.
    ///
    /// # Errors
    /// Like [`Self::seal`].
    pub fn seal_session(&self, text: &str, committed: Option<SealingKeyId>) -> Result<Vec<u8>, Error> {
        fit(text)?;
        self.follow(committed)?;
        self.ring().seal(Purpose::Session, text)
    }

    /// Opens the result of [`Self::seal_session`], on any node of the cluster.
    ///
    /// # Errors
    /// [`Error::Sealed`].
    pub fn open_session(&self, sealed: &[u8]) -> Result<Zeroizing<String>, Error> {
        self.ring().open(Purpose::Session, sealed)
    }

    /// Resolves a secret. Reads the environment or file each time, so that rotated files take effect.
    ///
    /// # Errors
    /// [`Error`] with the place and the problem.
    pub fn reveal(&self, reference: &SecretReference) -> Result<Zeroizing<String>, Error> {
        let text = self.reveal_text(reference)?;
        if !matches!(reference, SecretReference::Sealed(_)) {
            expect_visible(&reference.to_string(), &text)?;
        }
        Ok(text)
    }

    /// Like [`Self::reveal`], for texts that may have several lines.
    fn reveal_text(&self, reference: &SecretReference) -> Result<Zeroizing<String>, Error> {
        self.check_place(reference)?;
        self.read(reference)
    }

    fn read(&self, reference: &SecretReference) -> Result<Zeroizing<String>, Error> {
        let text = match reference {
            SecretReference::Environment(name) => from_environment(name, std::env::var(name)),
            SecretReference::File(path) => from_file(Path::new(path)),
            SecretReference::Sealed(bytes) => return self.ring().open(Purpose::Secret, bytes),
        }?;
        if places::is_own(&text) { Err(Error::NoneOfInstances(reference.to_string())) } else { Ok(text) }
    }

    /// Rejects a place that this node may not read.
    ///
    /// # Errors
    /// [`Error::Elsewhere`], [`Error::OfNode`].
    pub fn check_place(&self, reference: &SecretReference) -> Result<(), Error> {
        self.check_listed(reference)?;
        self.check_foreign(reference)
    }

    fn check_listed(&self, reference: &SecretReference) -> Result<(), Error> {
        if self.places.include(reference) { Ok(()) } else { Err(Error::Elsewhere(reference.to_string())) }
    }
}

fn fit(secret: &str) -> Result<(), Error> {
    if secret.is_empty() {
        return Err(Error::Unfit { what: "empty" });
    }
    if secret.len() > MAXIMUM_SEALED_SECRET_BYTES {
        return Err(Error::Unfit { what: "longer than 4 KiB; put it into a file on the node and refer to that" });
    }
    Ok(())
}

/// Rejects a secret with characters that nobody sees at its ends, or with unusual ones inside.
fn expect_visible(place: &str, secret: &str) -> Result<(), Error> {
    match stray_characters(secret).filter(|_| !is_pem(secret)) {
        Some(what) => Err(Error::Stray { place: place.to_owned(), what }),
        None => Ok(()),
    }
}

fn from_environment(name: &str, found: Result<String, VarError>) -> Result<Zeroizing<String>, Error> {
    let unusable = |what| Error::Environment { name: name.to_owned(), what };
    match found.map(Zeroizing::new) {
        Ok(value) if without_line_end(&value).is_empty() => Err(unusable("empty")),
        Ok(value) => Ok(Zeroizing::new(without_line_end(&value).to_owned())),
        Err(VarError::NotPresent) => Err(unusable("not set")),
        Err(VarError::NotUnicode(_)) => Err(unusable("not text")),
    }
}

fn from_file(path: &Path) -> Result<Zeroizing<String>, Error> {
    let unusable = |what: String| Error::File { path: path.to_owned(), what };
    let file = File::open(path).map_err(|error| unusable(format!("cannot be opened: {error}")))?;
    let limit = u64::try_from(MAXIMUM_SECRET_BYTES).unwrap_or(u64::MAX).saturating_add(1);
    // Allocated once at the final size: a growing buffer would leave copies of the secret behind.
    let mut bytes = Zeroizing::new(Vec::<u8>::with_capacity(MAXIMUM_SECRET_BYTES.saturating_add(64)));
    file.take(limit).read_to_end(&mut bytes).map_err(|error| unusable(format!("cannot be read: {error}")))?;
    if bytes.len() > MAXIMUM_SECRET_BYTES {
        return Err(unusable("is larger than 64 KiB".to_owned()));
    }
    let text = decode(&bytes).map_err(|error| unusable(format!("cannot be read: {error}")))?;
    let text = without_line_end(&text);
    if text.is_empty() {
        return Err(unusable("is empty".to_owned()));
    }
    Ok(Zeroizing::new(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const SECRET: &str = "correct horse battery staple";

    fn store() -> (tempfile::TempDir, SecretStore) {
        let directory = tempfile::tempdir().expect("a directory");
        let store = SecretStore::open(directory.path()).expect("opens");
        (directory, store)
    }

    #[test]
    fn what_was_sealed_is_found_after_a_restart() {
        let (directory, store) = store();
        let reference = store.seal(SECRET, None).expect("seals");
        drop(store);
        let store = SecretStore::open(directory.path()).expect("opens again");
        assert_eq!(store.reveal(&reference).expect("reveals").as_str(), SECRET);
    }

    #[test]
    fn nothing_that_is_shown_or_stored_contains_the_secret() {
        let (directory, store) = store();
        let reference = store.seal(SECRET, None).expect("seals");
        let json = serde_json::to_string(&reference).expect("serialises");
        let SecretReference::Sealed(bytes) = &reference else { panic!("not sealed") };
        let raw = String::from_utf8_lossy(bytes).into_owned();
        let key = std::fs::read(directory.path().join(KEY_FILE)).expect("the key file");
        for text in [format!("{reference:?}"), reference.to_string(), json, raw, format!("{store:?}")] {
            assert!(!text.contains(SECRET) && !text.contains("horse"), "{text}");
            assert!(!text.contains(&String::from_utf8_lossy(&key).into_owned()));
        }
        let damaged = store.reveal(&SecretReference::Sealed(bytes[..bytes.len() - 1].to_vec())).expect_err("cut");
        assert!(!format!("{damaged} {damaged:?}").contains("horse"));
    }

    #[test]
    fn a_secret_file_is_read_anew_and_without_its_line_end() {
        let (directory, store) = store();
        let path = directory.path().join("secret");
        let reference = SecretReference::File(path.display().to_string());
        for (content, expected) in [("one\n", "one"), ("two\r\n", "two"), ("thr ee\n", "thr ee")] {
            std::fs::write(&path, content).expect("writes");
            assert_eq!(store.reveal(&reference).expect("reveals").as_str(), expected);
        }
        for bad in [Vec::new(), b"\n".to_vec(), vec![b'x'; MAXIMUM_SECRET_BYTES + 1], vec![0xff, 0xfe]] {
            std::fs::write(&path, bad).expect("writes");
            assert!(matches!(store.reveal(&reference), Err(Error::File { .. })));
        }
        std::fs::write(&path, vec![b'x'; MAXIMUM_SECRET_BYTES]).expect("writes");
        assert_eq!(store.reveal(&reference).expect("the largest").len(), MAXIMUM_SECRET_BYTES);
    }

    #[test]
    fn a_secret_file_of_any_editor_is_read_or_refused_by_its_cause() {
        let (directory, store) = store();
        let path = directory.path().join("secret");
        let reference = SecretReference::File(path.display().to_string());
        let utf16: Vec<u8> = "\u{feff}hunter2\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for good in ["\u{feff}hunter2\r\n".as_bytes(), &utf16] {
            std::fs::write(&path, good).expect("writes");
            assert_eq!(store.reveal(&reference).expect("reveals").as_str(), "hunter2");
        }
        for (bad, cause) in [
            (&b"hunter2\n\n"[..], "ends with a line end (U+000A)"),
            (b"hunter2 \n", "ends with a blank (U+0020)"),
            (b"\thunter2", "begins with a tab (U+0009)"),
            ("hunter\u{200b}2".as_bytes(), "contains a zero-width space (U+200B)"),
            (b"hunter2\xc3\xfb", "neither UTF-8 nor UTF-16"),
        ] {
            std::fs::write(&path, bad).expect("writes");
            let error = store.reveal(&reference).expect_err(cause).to_string();
            assert!(error.contains(cause) && error.contains(&path.display().to_string()), "{error}");
            assert!(!error.contains("hunter"), "{error}");
        }
    }

    #[test]
    fn a_variable_is_read_like_a_file() {
        for good in ["hunter2", "hunter2\n", "\u{feff}hunter2\r\n"] {
            assert_eq!(from_environment("QD", Ok(good.to_owned())).expect("a secret").as_str(), "hunter2");
        }
        for empty in ["", "\n", "\u{feff}"] {
            let error = from_environment("QD", Ok(empty.to_owned())).expect_err("nothing");
            assert!(error.to_string().contains("QD is empty"), "{error}");
        }
    }

    #[test]
    fn what_is_meant_for_nobody_else_is_not_revealed() {
        let (directory, store) = store();
        let path = directory.path().join("secret");
        let reference = SecretReference::File(path.display().to_string());
        for own in ["cwy_abc", "CAUSEWAY_TOKEN=cwyt_abc", "-----BEGIN PRIVATE KEY-----\nabc\n"] {
            std::fs::write(&path, own).expect("writes");
            let error = store.reveal(&reference).expect_err("a credential of the node");
            assert!(!error.to_string().contains("abc"), "{error}");
        }
        std::fs::write(&path, "abc").expect("writes");
        assert!(store.reveal(&reference).is_ok());
        let store = store.looking_in("env:QD_*".parse().expect("a place"));
        assert!(matches!(store.reveal(&reference), Err(Error::Elsewhere(_))));
    }

    #[test]
    fn what_is_missing_is_named_with_its_place_and_code() {
        let (_directory, store) = store();
        let missing = SecretReference::Environment("CAUSEWAY_TEST_NO_SUCH_VARIABLE".to_owned());
        let error = store.reveal(&missing).expect_err("not set");
        assert!(error.to_string().contains("CAUSEWAY_TEST_NO_SUCH_VARIABLE is not set"));
        assert_eq!(error.code().to_string(), "CWY-0202");
        let error = store.reveal(&SecretReference::File("/no/such/file".to_owned())).expect_err("no file");
        assert!(error.to_string().contains("/no/such/file"));
        assert!(matches!(store.seal("", None), Err(Error::Unfit { .. })));
    }

    #[test]
    fn what_a_crash_left_behind_does_not_keep_a_node_from_starting() {
        let directory = tempfile::tempdir().expect("a directory");
        let left = directory.path().join(format!("secret.key.{}.unfinished", std::process::id()));
        std::fs::write(&left, "half").expect("writes");
        SecretStore::open(directory.path()).expect("opens");
        let files: Vec<_> =
            std::fs::read_dir(directory.path()).expect("lists").map(|file| file.expect("a file").file_name()).collect();
        assert_eq!(files, [KEY_FILE]);
    }

    #[test]
    fn a_link_in_place_of_the_key_is_refused() {
        let directory = tempfile::tempdir().expect("a directory");
        let elsewhere = directory.path().join("elsewhere");
        std::fs::write(&elsewhere, [7; 32]).expect("writes");
        std::os::unix::fs::symlink(&elsewhere, directory.path().join(KEY_FILE)).expect("links");
        assert!(matches!(SecretStore::open(directory.path()), Err(Error::KeyFile { .. })));
    }

    #[test]
    fn a_key_that_others_may_read_or_that_is_damaged_is_refused() {
        let (directory, store) = store();
        drop(store);
        let path = directory.path().join(KEY_FILE);
        assert_eq!(std::fs::metadata(&path).expect("exists").permissions().mode() & 0o777, 0o600);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).expect("widens");
        let error = SecretStore::open(directory.path()).expect_err("too wide");
        assert!(error.to_string().contains("chmod 600"), "{error}");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).expect("narrows");
        for damaged in [31_usize, 33, 0] {
            std::fs::write(&path, vec![7; damaged]).expect("writes");
            assert!(matches!(SecretStore::open(directory.path()), Err(Error::KeyFile { .. })), "{damaged}");
        }
    }
}

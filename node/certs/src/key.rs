//! Private keys. They are never displayed, and their bytes are overwritten on drop.

use std::fmt;
use std::path::Path;

use rcgen::{KeyPair, PublicKeyData};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivateKeyDer, alg_id};
use zeroize::Zeroizing;

use crate::files::Content;
use crate::{Error, files};

pub struct Key(Zeroizing<KeyPair>);

impl fmt::Debug for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Key(***)")
    }
}

impl Key {
    /// Generates a key for ECDSA on the curve P-256.
    ///
    /// # Errors
    /// [`Error::Making`].
    pub fn draw() -> Result<Self, Error> {
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .map(|key| Self(Zeroizing::new(key)))
            .map_err(|error| Error::Making(error.to_string()))
    }

    /// Reads a key from a file, for signing. `None` if the file does not exist. Does not check who else can access it.
    ///
    /// # Errors
    /// [`Error`] if the file cannot be read or contains no key that can sign here.
    pub fn read(path: &Path) -> Result<Option<(Self, Content)>, Error> {
        let Some((der, content)) = read_der(path)? else { return Ok(None) };
        let key = KeyPair::try_from(&*der).map_err(|_| {
            Error::unusable(path, format!("holds a key that cannot sign here; needed is {KINDS}, in PKCS #8"))
        })?;
        Ok(Some((Self(Zeroizing::new(key)), content)))
    }

    /// Like [`Self::read`], and also accepts PKCS #1 and SEC 1, which Helm and cert-manager write.
    ///
    /// # Errors
    /// [`Error`] if the file is missing, cannot be read or contains no key that can sign here.
    pub fn read_any(path: &Path) -> Result<Self, Error> {
        let (der, _) = read_der(path)?.ok_or_else(|| Error::missing(path))?;
        let wrapped = |algorithm: &[u8]| KeyPair::try_from(pkcs8(algorithm, der.secret_der()).as_slice()).ok();
        let key = match &*der {
            PrivateKeyDer::Pkcs1(_) => wrapped(&alg_id::RSA_ENCRYPTION),
            PrivateKeyDer::Sec1(_) => wrapped(&alg_id::ECDSA_P256).or_else(|| wrapped(&alg_id::ECDSA_P384)),
            other => KeyPair::try_from(other).ok(),
        };
        let unknown = || Error::unusable(path, format!("holds a key that no node can use; needed is {KINDS}"));
        key.map(|key| Self(Zeroizing::new(key))).ok_or_else(unknown)
    }

    /// Public key in the format of [`read_public_key`].
    #[must_use]
    pub fn public_key(&self) -> Vec<u8> {
        self.0.subject_public_key_info()
    }

    #[must_use]
    pub fn to_pem(&self) -> Zeroizing<String> {
        Zeroizing::new(self.0.serialize_pem())
    }

    pub(super) fn pair(&self) -> &KeyPair {
        &self.0
    }
}

/// Encodes a `PrivateKeyInfo` of RFC 5208: version 0, the algorithm, the key.
fn pkcs8(algorithm: &[u8], key: &[u8]) -> Zeroizing<Vec<u8>> {
    const INTEGER: u8 = 0x02;
    const OCTET_STRING: u8 = 0x04;
    const SEQUENCE: u8 = 0x30;
    let value = |tag: u8, content: &[u8]| {
        // No supported key is longer; it would be rejected with this length.
        let length = match u16::try_from(content.len()).unwrap_or(u16::MAX).to_be_bytes() {
            [0, short @ 0..=0x7f] => vec![short],
            [0, low] => vec![0x81, low],
            [high, low] => vec![0x82, high, low],
        };
        Zeroizing::new([[tag].as_slice(), &length, content].concat())
    };
    let parts = [value(INTEGER, &[0]), value(SEQUENCE, algorithm), value(OCTET_STRING, key)];
    value(SEQUENCE, &Zeroizing::new(parts.each_ref().map(|part| part.as_slice()).concat()))
}

/// Supported kinds of keys.
const KINDS: &str = "ECDSA on P-256 or P-384, Ed25519 or RSA";

/// Reads a key from a file and returns its public key, as a `SubjectPublicKeyInfo` in DER. `None` if the file does not
/// exist. Accepts all formats that a node accepts, and does not check who else can access the file.
///
/// # Errors
/// [`Error`] if the file cannot be read or contains no key that a node can use.
pub fn read_public_key(path: &Path) -> Result<Option<(Vec<u8>, Content)>, Error> {
    let Some((der, content)) = read_der(path)? else { return Ok(None) };
    let public = any_supported_type(&der).ok().and_then(|key| key.public_key().map(|public| public.to_vec()));
    let unknown = || Error::unusable(path, format!("holds a key that no node can use; needed is {KINDS}"));
    Ok(Some((public.ok_or_else(unknown)?, content)))
}

fn read_der(path: &Path) -> Result<Option<(Zeroizing<PrivateKeyDer<'static>>, Content)>, Error> {
    let Some(content) = files::read(path)? else { return Ok(None) };
    let der = PrivateKeyDer::from_pem_slice(&content.bytes).map(Zeroizing::new);
    Ok(Some((der.map_err(|_| Error::unusable(path, "holds no unencrypted key in PEM"))?, content)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_read_back_and_never_shown() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("n1-key.pem");
        assert!(Key::read(&path).unwrap().is_none() && read_public_key(&path).unwrap().is_none());
        let key = Key::draw().unwrap();
        std::fs::write(&path, key.to_pem().as_bytes()).unwrap();
        let (read, _) = Key::read(&path).unwrap().unwrap();
        assert_eq!(read.public_key(), key.public_key());
        assert_eq!(read_public_key(&path).unwrap().unwrap().0, key.public_key());
        assert_ne!(Key::draw().unwrap().public_key(), key.public_key());
        assert_eq!(format!("{key:?}"), "Key(***)");
    }

    #[test]
    fn what_is_no_key_is_refused_without_a_word_of_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("n1-key.pem");
        let damaged = Key::draw().unwrap().to_pem().replace("MI", "AA");
        let encrypted = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nc2VjcmV0\n-----END ENCRYPTED PRIVATE KEY-----\n";
        for bad in ["", "hunter2", encrypted, &damaged] {
            std::fs::write(&path, bad).unwrap();
            let errors = (Key::read(&path).map(|_| ()).unwrap_err(), read_public_key(&path).map(|_| ()).unwrap_err());
            let body = bad.lines().nth(1).unwrap_or("hunter2");
            assert!(!format!("{errors:?} {} {}", errors.0, errors.1).contains(body), "{errors:?}");
        }
    }
}

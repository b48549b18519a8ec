//! Keeps the files of one node current, with an authority that a platform provides.

use std::path::PathBuf;

use causeway_core::ids::Timestamp;

use crate::authority::Authority;
use crate::certificate::Certificate;
use crate::files::{self, Folder, PairNames};
use crate::key::read_public_key;
use crate::span::Span;
use crate::subject::{Subject, certificate_file, key_file};
use crate::{AUTHORITY_FILE, Error};

/// The files of a node, and their origin.
pub struct Keeper {
    /// Authorities that the node trusts, among them the one that signs.
    pub authority_file: PathBuf,
    pub authority_key_file: PathBuf,
    /// Directory of the node's files.
    pub out: PathBuf,
    pub subject: Subject,
    pub span: Span,
}

impl Keeper {
    /// Copies the authorities to `ca.pem`, and issues a certificate if one is due. Returns the new certificate.
    ///
    /// # Errors
    /// All problems of the authority, or the failure to write. The node's files remain usable.
    pub fn keep(&self, now: Timestamp) -> Result<Option<Certificate>, Vec<Error>> {
        let authority = Authority::open_mounted(&self.authority_file, &self.authority_key_file, now)?;
        self.update(&authority, now).map_err(|error| vec![error])
    }

    fn update(&self, authority: &Authority, now: Timestamp) -> Result<Option<Certificate>, Error> {
        let folder = Folder::open_or_make(&self.out)?;
        let trusted = files::read(&self.authority_file)?.ok_or_else(|| Error::missing(&self.authority_file))?;
        if files::read(&self.out.join(AUTHORITY_FILE))?.is_none_or(|copy| copy.bytes != trusted.bytes) {
            folder.replace_certificate(AUTHORITY_FILE, &trusted.bytes)?;
        }
        let node = &self.subject.node;
        let names = PairNames { certificate: certificate_file(node), key: key_file(node) };
        if self.usable(&names).is_some_and(|certificate| !self.is_due(&certificate, authority, now)) {
            return Ok(None);
        }
        let made = authority.sign(&self.subject, self.span, now)?;
        folder.replace(&names, &made.pair)?;
        Ok(Some(made.certificate))
    }

    /// The node's certificate, if its key is there and private.
    fn usable(&self, names: &PairNames) -> Option<Certificate> {
        let certificate = Certificate::read_all(&self.out.join(&names.certificate)).ok()??.into_iter().next()?;
        let (public_key, key) = read_public_key(&self.out.join(&names.key)).ok()??;
        (certificate.has_public_key(&public_key) && !key.open_to_others()).then_some(certificate)
    }

    /// True after half of its validity, unless the authority ends with it, and if signer or names have changed.
    fn is_due(&self, certificate: &Certificate, authority: &Authority, now: Timestamp) -> bool {
        let is_old = now.0 >= certificate.not_before.0.midpoint(certificate.not_after.0);
        is_old && certificate.not_after < authority.certificate.not_after
            || !certificate.is_valid_at(now)
            || !certificate.is_issued_by(&authority.certificate)
            || certificate.node_subject().as_ref() != Some(&self.subject)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use causeway_core::name::Name;

    use super::*;
    use crate::authority::{Made, make};
    use crate::subject::Host;

    fn day(number: i64) -> Timestamp {
        Timestamp(1_800_000_000_000 + number * 86_400_000)
    }

    /// Writes an authority as a platform does, with a key that others can read.
    fn provide(keeper: &Keeper, trusted: &[&Made], signer: &Made) {
        let bundle: String = trusted.iter().map(|made| made.pair.certificate.as_str()).collect();
        fs::write(&keeper.authority_file, bundle).unwrap();
        fs::write(&keeper.authority_key_file, signer.pair.key.as_bytes()).unwrap();
    }

    fn keeper(folder: &Path) -> Keeper {
        Keeper {
            authority_file: folder.join("tls.crt"),
            authority_key_file: folder.join("tls.key"),
            out: folder.join("out"),
            subject: Subject::new(Name::new("n1").unwrap(), [Host::new("localhost").unwrap()]),
            span: Span::days(30),
        }
    }

    #[test]
    fn a_certificate_is_renewed_after_half_of_its_validity_until_the_authority_ends() {
        let folder = tempfile::tempdir().unwrap();
        let (keeper, authority) = (keeper(folder.path()), make("A", Span::days(50), day(0)).unwrap());
        provide(&keeper, &[&authority], &authority);
        let issued = (0..50).filter_map(|number| Some((number, keeper.keep(day(number)).unwrap()?.not_after)));
        assert_eq!(issued.collect::<Vec<_>>(), [(0, day(30)), (15, day(45)), (30, day(50))]);
        assert!(keeper.keep(day(50)).unwrap_err()[0].to_string().contains("a new authority is needed"));
    }

    #[test]
    fn a_move_to_another_authority_changes_trust_first_and_the_certificate_second() {
        let folder = tempfile::tempdir().unwrap();
        let keeper = keeper(folder.path());
        let [old, new] = ["A", "B"].map(|name| make(name, Span::days(900), day(0)).unwrap());
        let trusted = || Certificate::read_all(&keeper.out.join(AUTHORITY_FILE)).unwrap().unwrap().len();
        provide(&keeper, &[&old], &old);
        assert!(keeper.keep(day(0)).unwrap().is_some());
        provide(&keeper, &[&old, &new], &old);
        assert_eq!((keeper.keep(day(1)).unwrap().is_some(), trusted()), (false, 2));
        provide(&keeper, &[&old], &new);
        assert_eq!((keeper.keep(day(1)).is_err(), trusted()), (true, 2), "a wrong key changes nothing");
        provide(&keeper, &[&old, &new], &new);
        assert!(keeper.keep(day(1)).unwrap().unwrap().is_issued_by(&new.certificate));
        provide(&keeper, &[&new], &new);
        assert_eq!((keeper.keep(day(1)).unwrap().is_some(), trusted()), (false, 1));
    }

    #[test]
    fn a_lost_key_and_other_hosts_get_a_new_certificate() {
        let folder = tempfile::tempdir().unwrap();
        let (mut keeper, authority) = (keeper(folder.path()), make("A", Span::days(900), day(0)).unwrap());
        provide(&keeper, &[&authority], &authority);
        keeper.keep(day(0)).unwrap();
        fs::remove_file(keeper.out.join("n1-key.pem")).unwrap();
        assert!(keeper.keep(day(0)).unwrap().is_some());
        keeper.subject.hosts.push(Host::new("10.0.0.5").unwrap());
        assert_eq!(keeper.keep(day(0)).unwrap().unwrap().hosts, keeper.subject.hosts);
        assert!(keeper.keep(day(0)).unwrap().is_none());
    }
}

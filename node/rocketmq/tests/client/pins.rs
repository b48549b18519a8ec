//! Certificates that no authority can vouch for, as those of Apache's TLS guide.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_rocketmq::tls::client_identity;
use causeway_rocketmq::{Error, TlsSettings, Trust};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SigningKey as _, date_time_ymd};
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use x509_parser::asn1_rs::{Any, FromDer as _};

use crate::tls::{route, stub};

struct Party {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl Party {
    /// Signs itself without an authority.
    fn new(name: &str, hosts: &[&str], authority: Option<&Self>, change: fn(&mut CertificateParams)) -> Self {
        let mut params = CertificateParams::new(Vec::from_iter(hosts.iter().map(|host| (*host).to_owned()))).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let issuer = Issuer::new(params.clone(), KeyPair::generate().unwrap());
        let signer = authority.map_or(&issuer, |authority| &authority.issuer);
        Self { certificate: params.signed_by(issuer.key(), signer).unwrap().into(), issuer }
    }

    fn authority() -> Self {
        Self::new("authority", &[], None, |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained))
    }

    /// As `openssl x509 -req` makes it: without the version and without extensions.
    fn of_version_1(authority: &Self) -> Self {
        let party = Self::new("broker", &[], Some(authority), |_| {});
        let parts = elements(&party.certificate);
        let signed = element(0x30, &elements(parts[0])[1..7].concat());
        let signature = element(3, &[vec![0], authority.issuer.key().sign(&signed).unwrap()].concat());
        Self { certificate: element(0x30, &[&signed[..], parts[1], &signature[..]].concat()).into(), ..party }
    }

    fn key(&self) -> PrivateKeyDer<'static> {
        self.issuer.key().serialize_der().try_into().unwrap()
    }
}

fn elements(sequence: &[u8]) -> Vec<&[u8]> {
    let (mut rest, mut found) = (Any::from_der(sequence).unwrap().1.data, Vec::new());
    while let Ok((behind, _)) = Any::from_der(rest) {
        found.push(&rest[..rest.len() - behind.len()]);
        rest = behind;
    }
    found
}

fn element(tag: u8, contents: &[u8]) -> Vec<u8> {
    let head = match u16::try_from(contents.len()).unwrap().to_be_bytes() {
        [0, low @ ..128] => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [&head, contents].concat()
}

/// Connects with TLS 1.2 and 1.3 to a server that shows a certificate and signs with a key.
async fn expect(trusted: &Party, shown: &Party, signer: &Party, refusal: Option<&str>) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let pem = STANDARD.encode(&trusted.certificate);
    std::fs::write(&file, format!("-----BEGIN CERTIFICATE-----\n{pem}\n-----END CERTIFICATE-----\n")).unwrap();
    for version in rustls::ALL_VERSIONS {
        let key = rustls::crypto::ring::sign::any_supported_type(&signer.key()).unwrap();
        let identity = SingleCertAndKey::from(CertifiedKey::new(vec![shown.certificate.clone()], key));
        let server = ServerConfig::builder_with_provider(causeway_host::crypto_provider());
        let server = server.with_protocol_versions(&[version]).unwrap().with_no_client_auth();
        let stub = stub(Some(server.with_cert_resolver(Arc::new(identity)).into())).await;
        let trust = Trust::AuthorityFile(file.path().to_owned());
        match (route(&stub, TlsSettings { trust, client_certificate: None, server_name: None }).await, refusal) {
            (Ok(()), None) => {}
            (Err(Error::Tls { reason, .. }), Some(words)) if reason.contains(words) => {}
            other => panic!("{version:?}: {other:?}"),
        }
    }
}

#[tokio::test]
async fn a_pinned_certificate_is_trusted_from_the_holder_of_its_key_alone() {
    let authority = Party::authority();
    let sibling = Party::of_version_1(&authority);
    for (server, why) in [
        (Party::of_version_1(&authority), "X.509 version 1, so it has to be pinned"),
        (Party::new("broker", &[], Some(&authority), |_| {}), "no alternative name, so it has to be pinned"),
        (Party::authority(), "of an authority as its own, so it has to be pinned"),
    ] {
        expect(&server, &server, &server, None).await;
        expect(&authority, &server, &server, Some(why)).await;
        expect(&sibling, &server, &server, Some(why)).await;
        expect(&server, &server, &sibling, Some("a signature of the server is wrong")).await;
    }
}

#[tokio::test]
async fn a_pin_keeps_its_dates_and_names_and_is_no_authority() {
    for (server, why) in [
        (Party::new("old", &[], None, |params| params.not_after = date_time_ymd(2001, 1, 1)), "has expired"),
        (Party::new("early", &[], None, |params| params.not_before = date_time_ymd(3001, 1, 1)), "not valid yet"),
        (Party::new("named", &["broker.example"], None, |_| {}), "not for 127.0.0.1"),
    ] {
        expect(&server, &server, &server, Some(why)).await;
    }
    let pinned = Party::of_version_1(&Party::authority());
    let child = Party::new("child", &["127.0.0.1"], Some(&pinned), |_| {});
    expect(&pinned, &child, &child, Some("neither signed by a trusted authority nor pinned")).await;
}

#[test]
fn a_client_certificate_of_version_1_is_taken_with_its_own_key() {
    let authority = Party::authority();
    let client = Party::of_version_1(&authority);
    let is_taken = |holder: &Party| client_identity(vec![client.certificate.clone()], holder.key()).is_ok();
    assert_eq!([&client, &authority].map(is_taken), [true, false]);
}

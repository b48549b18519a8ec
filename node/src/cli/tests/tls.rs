//! Tests commands over TLS: trusted authorities, and certificates of users instead of tokens.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use causeway_admin::settings::{HttpSection, HttpTls};
pub(crate) use causeway_admin::tests::{Fixture, TOKEN, name};
use causeway_admin::{Error, bind, start};
use causeway_certs::AUTHORITY_FILE;
use causeway_certs::authority::{Authority, make};
use causeway_certs::files::Pair;
use causeway_certs::subject::{Host, Subject};
use causeway_core::command::Command;
use causeway_core::user::{Role, UserSpec};
use causeway_replication::clock;
use causeway_runtime::tasks::Tasks;

use crate::cli::http::{Api, TlsFiles};

/// Sends a request without TLS and reads until the server closes the connection.
fn talk_in_clear(port: u16) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    let mut answer = Vec::new();
    // A server that closes early may reset the connection. Data received before that still counts.
    let _ended = stream.read_to_end(&mut answer);
    String::from_utf8_lossy(&answer).into_owned()
}

#[actix_rt::test]
async fn with_a_certificate_it_speaks_tls_to_who_trusts_its_authority() {
    let (fixture, folder) = (Fixture::with_two_streams(), tempfile::tempdir().unwrap());
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let (certificate_file, key_file) = (folder.path().join("api.pem"), folder.path().join("api.key"));
    std::fs::write(&certificate_file, made.cert.pem()).unwrap();
    std::fs::write(&key_file, made.signing_key.serialize_pem()).unwrap();
    let section = HttpSection {
        listen: "0.0.0.0:0".parse().unwrap(),
        tls: Some(HttpTls {
            certificate_file: certificate_file.clone(),
            key_file: key_file.clone(),
            client_authority_file: None,
        }),
    };
    assert!(matches!(bind(&section), Err(Error::Certificate(_))), "others may read the key");
    std::fs::set_permissions(&key_file, std::fs::Permissions::from_mode(0o600)).unwrap();
    let server = start(fixture.context(), bind(&section).unwrap(), &Tasks::default()).unwrap();
    let port = server.address.port();
    let asked = tokio::task::spawn_blocking(move || {
        let token = zeroize::Zeroizing::new(TOKEN.to_owned());
        let files = TlsFiles { authorities: Some(certificate_file), user: None };
        let api = Api::new(&format!("https://localhost:{port}"), &files, Some(token)).unwrap();
        (api.get("/v1/version"), talk_in_clear(port))
    });
    let (answer, in_clear) = asked.await.unwrap();
    assert_eq!(answer.unwrap()["node"], 1);
    assert!(!in_clear.contains("200 OK"), "{in_clear}");
    server.stop().await;
}

/// An authority in a folder, which also contains certificates of a node and of users.
struct Certificates {
    folder: tempfile::TempDir,
    authority: Authority,
}

impl Certificates {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let made = make("ACME", "1d".parse().unwrap(), clock::now()).unwrap();
        let this = |file: &str| folder.path().join(file);
        write_pair(&this(AUTHORITY_FILE), &this("ca-key.pem"), &made.pair);
        let authority = Authority::open(folder.path(), clock::now()).ok().unwrap();
        Self { folder, authority }
    }

    fn file(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    fn of_user(&self, user: &str) -> (PathBuf, PathBuf) {
        let files = (self.file(&format!("{user}.pem")), self.file(&format!("{user}-key.pem")));
        let made = self.authority.sign_user(&name(user), "1d".parse().unwrap(), clock::now()).unwrap();
        write_pair(&files.0, &files.1, &made.pair);
        files
    }
}

fn write_pair(certificate: &Path, key: &Path, pair: &Pair) {
    std::fs::write(certificate, &pair.certificate).unwrap();
    std::fs::write(key, pair.key.as_bytes()).unwrap();
    std::fs::set_permissions(key, std::fs::Permissions::from_mode(0o600)).unwrap();
}

#[actix_rt::test]
async fn a_user_may_show_a_certificate_in_place_of_a_token() {
    let (fixture, ours, others) = (Fixture::with_two_streams(), Certificates::new(), Certificates::new());
    let spec = UserSpec {
        name: name("ann"),
        role: Role::Viewer,
        streams: Vec::new(),
        topics: Vec::new(),
        extensions: Default::default(),
    };
    fixture.cluster.apply(Command::put_user(spec, None));
    let node = Subject::new(name("node-1"), [Host::new("localhost").unwrap()]);
    let made = ours.authority.sign(&node, "1d".parse().unwrap(), clock::now()).unwrap();
    let (certificate_file, key_file) = (ours.file("node-1.pem"), ours.file("node-1-key.pem"));
    write_pair(&certificate_file, &key_file, &made.pair);
    let files = HttpTls {
        certificate_file: certificate_file.clone(),
        key_file: key_file.clone(),
        client_authority_file: Some(ours.file(AUTHORITY_FILE)),
    };
    let section = HttpSection { listen: "127.0.0.1:0".parse().unwrap(), tls: Some(files) };
    let server = start(fixture.context(), bind(&section).unwrap(), &Tasks::default()).unwrap();
    let (url, authorities) = (format!("https://localhost:{}", server.address.port()), ours.file(AUTHORITY_FILE));
    let shown = [
        Some(ours.of_user("ann")),
        Some(ours.of_user("bob")),
        Some((certificate_file, key_file)),
        Some(others.of_user("ann")),
        None,
    ];
    let asked = tokio::task::spawn_blocking(move || {
        shown.map(|user| {
            let files = TlsFiles { authorities: Some(authorities.clone()), user };
            let answer = Api::new(&url, &files, None).unwrap().get("/v1/identity");
            answer.map_or_else(|failure| failure.to_string(), |identity| identity["user"].to_string())
        })
    });
    let [ann, bob, of_node, of_others, nobody] = asked.await.unwrap();
    assert_eq!(ann, "\"ann\"");
    assert!(bob.contains("your certificate is that of user bob, and there is no such user"), "{bob}");
    assert!(of_node.contains("CWY-0201") && nobody.contains("CWY-0201"), "{of_node} {nobody}");
    assert!(of_others.contains("cannot be asked"), "{of_others}");
    server.stop().await;
}

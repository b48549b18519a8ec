//! A company's network: a reverse proxy, single sign-on, an outgoing proxy, backups over TLS, and a folder of files.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::browser;
use causeway_tests::product::binary;
use causeway_tests::scenario::node::{Node, NodeSettings};
use causeway_tests::servers::{self, PASSWORD, Server, USER};
use causeway_tests::shop::{Shop, block, ids, order};
use causeway_tests::web::{Response, Web};
use serde_json::{Value, json};

use super::dead_letters::failing;

const GUIDE: &str = include_str!("../../../../docs/guides/reverse-proxy.md");

/// A node behind nginx as the guide sets it up, with the team `pay`. Returns its public address too.
fn behind_nginx(more: impl FnOnce(&str) -> NodeSettings) -> (Shop, Server, String) {
    let (folder, cluster, mut started) =
        (tempfile::tempdir().unwrap(), Cluster::start(ClusterSettings::new(Version::V5_5_0)), None);
    let nginx = servers::nginx(|nginx| {
        let url = format!("https://{}/causeway", nginx.address());
        let settings = more(&url).text("http.public_url", &url).text("http.trusted_proxies", "127.0.0.1");
        let (node, _) = started.insert((Node::start(&folder.path().join("node"), &settings), url));
        // A proxy may also keep the path.
        block(GUIDE, "location").replace("127.0.0.1:7500", node.address())
            + &format!("location /causeway/assets/ {{ proxy_pass http://{}; }}", node.address())
    });
    let (node, url) = started.unwrap();
    node.register("qingdao", &cluster.access());
    let shop = Shop { node, cluster, folder, robot: String::new() };
    shop.shell(
        "causeway user create pay --role operator --buses 'pay*'; causeway bus create foreign --instance qingdao",
    );
    (shop, nginx, url)
}

fn journey(shop: &Shop, url: &str, (method, secret): (&str, &Value)) {
    let (web, status) = failing();
    shop.shell(&format!("causeway target allow {}", web.address()));
    let pictures = std::env::var_os("CAUSEWAY_PICTURES").map_or(shop.folder.path().to_owned(), Into::into);
    browser::run(
        "team.js",
        &json!({ "url": url, method: secret, "webhook": web.url("/"), "pictures": pictures }),
        |_, _| json!(status.swap(200, Ordering::SeqCst)),
    );
    assert_eq!(ids(&web, 2), ["refund-1"; 2], "it fails once, and is sent again once");
}

#[test]
fn a_team_works_off_a_dead_letter_behind_nginx() {
    let (shop, nginx, url) = behind_nginx(|_| NodeSettings::default());
    journey(&shop, &url, ("token", &shop.node.post("/v1/users/pay:token", &json!({}))["token"]));

    let (authority, token) = (nginx.tls.authority.display(), shop.node.token());
    let curl = format!(
        "curl -sS --cacert {authority} --interface 127.0.0.9 -H 'authorization: Bearer {token}' -H x-forwarded-for:203.0.113.7"
    );
    for (name, base) in [("through", url.clone()), ("beside", format!("http://{}", shop.node.address()))] {
        shop.shell(&format!(r#"{curl} -f {base}/v1/users --json '{{"name":"{name}","role":"viewer"}}'"#));
    }
    assert_eq!(shop.shell("causeway audit export").matches("127.0.0.9").count(), 2, "a client cannot name its address");
    assert!(shop.shell(&format!("{curl} -H origin:https://other.example {url}/v1/users")).contains("another origin"));

    // The command of the backup unit, with the two variables of its environment file.
    let unit = include_str!("../../../../deploy/causeway-backup.service")
        .split_once("ExecStart=")
        .unwrap()
        .1
        .split_once("\n#")
        .unwrap()
        .0;
    let command = unit
        .replace("$$", "$")
        .replace("%%", "%")
        .replace("/usr/local/bin/causeway", binary().to_str().unwrap())
        .replace("/var/lib/causeway-backups", shop.folder.path().to_str().unwrap());
    let backed_up = || shop.node.metric("causeway_backup_timestamp_seconds", &[]).unwrap() > 0.0;
    assert!(!backed_up());
    shop.shell(&format!(
        "echo {token} | CAUSEWAY_TOKEN= CAUSEWAY_ADDRESS={url} CAUSEWAY_CA_FILE={authority} {command}"
    ));
    assert!(backed_up());
}

#[test]
fn keycloak_signs_a_team_in_behind_nginx() {
    let (mut keycloak, proxy) = (None, servers::tinyproxy(false));
    let (shop, _nginx, url) = behind_nginx(|url| {
        let client = json!({ "clientId": "causeway", "publicClient": true, "redirectUris": [format!("{url}/sign-on/callback")] });
        let user = json!({
            "username": "pay", "email": "pay@example.com", "emailVerified": true, "firstName": "Team", "lastName": "Pay",
            "enabled": true, "credentials": [{ "type": "password", "value": PASSWORD }],
        });
        let server = keycloak.insert(servers::keycloak(
            &json!({ "realm": "ops", "enabled": true, "clients": [client], "users": [user] }),
        ));
        NodeSettings::default()
            .text("oidc.issuer", &format!("http://{}/realms/ops", server.address()))
            .text("oidc.client_id", "causeway")
            .text("oidc.user_claim", "email")
            .text("oidc.user_suffix", "@Example.com")
            .text("oidc.proxy", &format!("http://{}", proxy.address()))
    });
    journey(&shop, &url, ("password", &json!(PASSWORD)));
    assert!(proxy.log().contains(&keycloak.unwrap().address()));
}

/// A token by HTTP Basic through a proxy, then a tunnel to a server that demands a client certificate.
pub(crate) fn outgoing(shop: &mut Shop) {
    let (proxy, web) = (servers::tinyproxy(true), Web::start(|_| Response::new(200, r#"{"access_token":"granted"}"#)));
    let nginx = servers::nginx(|_| {
        format!("ssl_client_certificate $AUTHORITY; ssl_verify_client on; location / {{ proxy_pass {}; }}", web.url(""))
    });
    let [authority, certificate, key] = [&nginx.tls.authority, &nginx.tls.client_certificate, &nginx.tls.client_key]
        .map(|file| fs::read_to_string(file).unwrap());
    let parameters = json!({
        "url": format!("https://{}/in", nginx.address()), "token_url": web.url("/token"), "token_authentication": "basic",
        "client_id": USER, "client_secret": PASSWORD, "proxy": format!("http://{}", proxy.address()), "proxy_username": USER,
        "proxy_password": PASSWORD, "ca_certificate": authority, "client_certificate": certificate, "client_key": key,
    });
    let rule = json!({ "bus": "shop", "name": "partner", "targets": [{ "id": "partner", "type": "http", "parameters": parameters }] });
    shop.new_rule();
    shop.shell(&format!("causeway target allow {} {}", proxy.address(), web.address()));
    assert_eq!(shop.node.refused("/v1/rules", &rule), "CWY-0315", "a proxy opens no address");
    shop.shell(&format!("causeway target allow {}", nginx.address()));
    shop.node.post("/v1/rules", &rule);
    shop.put(&[order(1, "")]);
    shop.wait_delivered("partner", 1);
    let [token, event] = &web.requests()[..] else { panic!("there are two requests") };
    assert_eq!(
        (token.header("authorization"), token.text()),
        (&*format!("Basic {}", STANDARD.encode(format!("{USER}:{PASSWORD}"))), "grant_type=client_credentials")
    );
    assert_eq!((event.header("authorization"), event.header("proxy-authorization")), ("Bearer granted", ""));
    assert!(proxy.log().contains(&format!("CONNECT {}", nginx.address())) && proxy.log().contains("/token"));
    // Whoever adds a proxy to a connection must not get the sealed secrets of its targets.
    shop.shell(&format!(
        "causeway connection create plain --type http
        echo sealed | causeway target create shop/partner/sealed --type http --set url={} --set connection=plain --stdin token",
        web.url("/")
    ));
    let redirect = format!("causeway connection update plain --set proxy=http://{}", proxy.address());
    assert!(shop.refused(&redirect).contains("would send its sealed secret"));
    shop.shell("causeway target delete shop/partner/sealed");
    drop(nginx);
    assert!(
        shop.shell("causeway target update shop/partner/partner --concurrency 2 --dry-run").contains("fails its test")
    );
    shop.refused("causeway target test shop/partner/partner");
}

pub(crate) fn idle_connections(shop: &mut Shop) {
    let check = |_| {
        let (mut connection, mut status) = (TcpStream::connect(shop.node.address()).unwrap(), [0; 12]);
        // Shorter than the time after which the node closes an idle connection.
        connection.set_read_timeout(Some(Duration::from_secs(15))).unwrap();
        connection.write_all(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
        connection.read_exact(&mut status).unwrap();
        assert_eq!(&status, b"HTTP/1.1 200");
        connection
    };
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current.unwrap_or(u64::MAX);
    drop(Vec::from_iter((0..5_000.min(files - 100)).map(check)));
}

/// A team keeps its buses in a folder.
pub(crate) fn files(shop: &mut Shop) {
    let folder = shop.folder.path().join("files");
    fs::create_dir_all(folder.join("rules")).unwrap();
    shop.shell("causeway user create git --role operator --buses 'git-*'");
    let token = shop.node.post("/v1/users/git:token", &json!({}))["token"].clone();
    let command = |words: &str| format!("CAUSEWAY_TOKEN={token} causeway {words} -f {} 2>&1", folder.display());
    let bus = |name| format!("---\r\nversion: 1\r\nbuses: [{{name: {name}, instance: qingdao}}]\r\n");
    fs::write(folder.join("buses.yaml"), format!("\u{feff}# ours\r\n{}{}---\r\n", bus("git-a"), bus("git-b"))).unwrap();
    fs::write(folder.join("rules/b.YML"), "version: 1\nrules: [{bus: git-b, name: all}]").unwrap();
    fs::write(folder.join("README.md"), "no YAML").unwrap();
    assert!(shop.shell(&command("apply --yes")).contains("rule git-b/all created"));

    fs::write(folder.join("buses.yaml"), bus("git-a") + &bus("git-b").replace("instance", "instanse")).unwrap();
    assert!(shop.shell(&format!("! {}", command("apply --yes --prune"))).contains("buses.yaml: line 6"));
    fs::write(folder.join("buses.yaml"), bus("git-a")).unwrap();
    fs::write(folder.join("rules/b.YML"), "version: 1\nrules: []").unwrap();
    assert!(shop.shell(&command("diff")).contains("bus git-b is not in the file; --prune deletes it"));
    assert!(shop.shell(&command("diff -o json")).contains(r#""name": "git-b/all""#));
    shop.refused(&command("diff --prune"));

    // The file has no section for sources, so this one stays, and needs its bus.
    shop.shell("causeway source create git-hook --bus git-b --webhook");
    assert!(shop.shell(&format!("! {}", command("apply --yes --prune"))).contains("used by source git-hook"));
    shop.shell("causeway rule show git-b/all; causeway source delete git-hook");
    assert_eq!(shop.shell(&command("apply --yes --prune")).matches(" deleted").count(), 2);
    shop.shell(&(command("diff --prune") + "; causeway bus show git-a; causeway bus show shop"));
}

/// An administrator does not prune herself, nor an instance that a bus uses.
pub(crate) fn pruning(shop: &mut Shop) {
    shop.shell("causeway user create pipeline --role admin");
    let (token, file) =
        (shop.node.post("/v1/users/pipeline:token", &json!({}))["token"].clone(), shop.folder.path().join("all.yaml"));
    let command = format!("CAUSEWAY_TOKEN={token} causeway apply --prune --dry-run -f {} 2>&1", file.display());
    fs::write(&file, "version: 1\nusers: []").unwrap();
    let output = shop.shell(&command);
    assert!(output.contains("delete  user git") && !output.contains("delete  user pipeline"), "{output}");
    fs::write(&file, "version: 1\ninstances: []\nlinks: []").unwrap();
    assert!(shop.shell(&format!("! {command}")).contains("bus shop"));
}

//! Credentials and certificates: wrong ones block with an error code until they are corrected, and secrets are stored
//! nowhere in clear text.

use std::fs;

use causeway_tests::brokers::settings::TlsSettings;
use causeway_tests::brokers::tls::TlsFiles;
use causeway_tests::brokers::{Access, Acl, Cluster, ClusterSettings, Version};
use causeway_tests::scenario::node::instance;
use causeway_tests::secrets::assert_nowhere;
use serde_json::json;

use super::{assert_blocked, assert_copied, assert_test_fails, assert_unharmed, create, fill, node, node_with, topic};

fn credentials(version: Version) {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::new(version) });
    fill(&cluster, "orders", 200);
    for target in ["by-wrong", "by-user", "by-admin"] {
        if target != "by-admin" {
            cluster.admin().create_topic(target, super::QUEUES);
        }
    }
    let user = cluster.user_access();
    let credentials = user.credentials.as_ref().unwrap();
    // Secrets of Kubernetes often end with a line end.
    let variable = ("USER_SECRET".to_owned(), format!("{}\n", credentials.secret_key));
    let mut node = node_with(folder.path(), vec![variable]);

    // Both ends are refused while the file has the wrong secret.
    let secret = folder.path().join("secret");
    fs::write(&secret, "not-the-secret\n").unwrap();
    let mut wrong = instance("wrong", &user);
    wrong["rocketmq"]["secret"] = json!({ "file": secret });
    node.post("/v1/instances", &wrong);
    assert_test_fails(&node, "wrong", Some("orders"), &["CWY-0302"]);
    create(&node, ("wrong", "orders"), ("wrong", "by-wrong"));
    assert_blocked(&node, "by-wrong", &["CWY-0302"]);

    // One user may publish and subscribe, the other one may also create the topic.
    let mut by_variable = instance("user", &user);
    by_variable["rocketmq"]["secret"] = json!({ "env": "USER_SECRET" });
    node.post("/v1/instances", &by_variable);
    node.register("admin", &cluster.access());
    create(&node, ("user", "orders"), ("user", "by-user"));
    create(&node, ("user", "orders"), ("admin", "by-admin"));
    for target in ["by-user", "by-admin"] {
        assert_copied(&node, topic(&cluster, "orders"), topic(&cluster, target), folder.path());
    }
    let copied = causeway_tests::scenario::total(topic(&cluster, "by-wrong"));
    assert_eq!(copied, 0, "the wrong secret wrote messages");

    // The file is saved as Windows editors do.
    fs::write(&secret, format!("\u{feff}{}\r\n", credentials.secret_key)).unwrap();
    assert_copied(&node, topic(&cluster, "orders"), topic(&cluster, "by-wrong"), folder.path());
    assert_unharmed(&mut node);

    for path in ["/v1/instances", "/v1/instances/user", "/v1/status"] {
        assert!(!node.get(path).to_string().contains(&credentials.secret_key), "{path} shows the secret");
    }
    node.stop();
    assert_nowhere(&folder.path().join("node"), &credentials.secret_key);
}

#[test]
fn acl_1_admits_the_right_credentials_only() {
    credentials(Version::V4_9_7);
}

#[test]
fn acl_2_admits_the_right_credentials_only() {
    credentials(Version::V5_5_0);
}

#[test]
fn tls_works_with_the_right_authority_and_is_refused_without() {
    let folder = tempfile::tempdir().unwrap();
    let tls = Some(TlsSettings { require_client_certificate: true });
    let cluster = Cluster::start(ClusterSettings { tls, ..ClusterSettings::new(Version::V5_5_0) });
    fill(&cluster, "orders", 200);
    let mut node = node(folder.path());
    node.register("right", &cluster.access());
    create(&node, ("right", "orders"), ("right", "by-right"));

    let stranger = TlsFiles::create(&folder.path().join("stranger"));
    node.register("stranger", &Access { tls: Some(stranger), ..cluster.access() });
    node.register("plain", &Access { tls: None, ..cluster.access() });
    for (name, codes) in [("stranger", &["CWY-0306"][..]), ("plain", &["CWY-0301", "CWY-0304"])] {
        assert_test_fails(&node, name, None, codes);
        create(&node, (name, "orders"), ("right", &format!("by-{name}")));
        assert_blocked(&node, &format!("by-{name}"), codes);
    }
    assert_copied(&node, topic(&cluster, "orders"), topic(&cluster, "by-right"), folder.path());
    assert_unharmed(&mut node);
}

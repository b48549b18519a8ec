//! A bus on a broker with access control.

use causeway_tests::brokers::{Access, Acl, Cluster, ClusterSettings, Version};
use causeway_tests::guide;
use causeway_tests::shop::{Shop, accepting, order, trace};

/// A user with exactly the rights of the guide. A dead letter goes to another bus.
pub(crate) fn access_control(shop: &mut Shop) {
    let cluster =
        Cluster::start(ClusterSettings { acl: Some(Acl::default()), ..ClusterSettings::new(Version::V5_5_0) });
    cluster.admin().create_user(&guide::user());
    guide::grant(&cluster, "bus");
    shop.node.register("guarded", &Access { credentials: Some(guide::user()), ..cluster.access() });
    let web = accepting();
    for bus in ["shop", "letters"] {
        shop.shell(&format!("causeway bus create {bus} --instance guarded; causeway rule create {bus}/all"));
    }
    shop.hook("letters/all/letters", &web, "");
    shop.hook("shop/all/first", &web, "--path 'headers=$.id' --dead-letter-bus letters");
    shop.put(&[order(71, "")]);
    assert_eq!(web.wait(1)[0].json()["aliyuneventbusname"], "letters");
    trace(shop, "order-71", "/rules/0/targets/0/state", "dead_letter");
    assert!(shop.shell("causeway bus events shop").contains("order-71"));
}

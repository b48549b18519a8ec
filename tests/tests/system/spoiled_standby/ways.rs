//! The ways, from the checks in Apache's `SendMessageProcessor`, `PullMessageProcessor` and `RouteInfoManager`.

use causeway_tests::brokers::admin::TopicSettings;
use causeway_tests::fixture::SOURCE;
use causeway_tests::orders::QUEUES;
use causeway_tests::proxy::Direction;
use serde_json::json;

use super::Scene;

const PUT_KV_CONFIG: i32 = 100;
const DELETE_KV_CONFIG: i32 = 102;
const UNREGISTER_BROKER: i32 = 104;
const DELETE_TOPIC_IN_NAMESRV: i32 = 216;
const REGISTER_TOPIC_IN_NAMESRV: i32 = 217;
const UPDATE_NAMESRV_CONFIG: i32 = 318;

/// Settings of brokers: name, sound value, spoiled value, and words of the consequence.
pub(super) const SETTINGS: [[&str; 4]; 9] = [
    ["maxMessageSize", "4194304", "65536", "larger messages"],
    ["enablePropertyFilter", "true", "false", "SQL filters"],
    ["fileReservedTime", "72", "1", "deleted earlier"],
    ["messageDelayLevel", "1s 5s", "1s 9s", "other times"],
    ["rejectTransactionMessage", "false", "true", "transactions are refused"],
    ["litePullMessageEnable", "true", "false", "lite pull"],
    ["autoCreateSubscriptionGroup", "true", "false", "new groups"],
    ["timerMaxDelaySec", "259200", "60", "longer delay"],
    ["recallMessageEnable", "true", "false", "recalled"],
];

pub(super) struct Way {
    pub(super) what: &'static str,
    pub(super) spoil: fn(&Scene),
    pub(super) mend: fn(&Scene),
    /// Words of the objection, in readiness and in the plan.
    pub(super) words: &'static str,
    /// False if it is only a warning.
    pub(super) is_refused: bool,
}

pub(super) const WAYS: [Way; 16] = [
    Way {
        what: "the broker is read-only",
        spoil: |scene| set(scene, "brokerPermission", "4"),
        mend: |scene| set(scene, "brokerPermission", "6"),
        words: "brokerPermission=4",
        is_refused: true,
    },
    Way {
        what: "the broker is write-only",
        spoil: |scene| set(scene, "brokerPermission", "2"),
        mend: |scene| set(scene, "brokerPermission", "6"),
        words: "brokerPermission=2",
        is_refused: true,
    },
    Way {
        what: "the master behaves as a slave",
        spoil: |scene| set(scene, "brokerRole", "SLAVE"),
        mend: |scene| set(scene, "brokerRole", "ASYNC_MASTER"),
        words: "stores no message",
        is_refused: true,
    },
    Way {
        what: "the broker is not in service yet",
        spoil: |scene| set(scene, "startAcceptSendRequestTimeStamp", "9999999999999"),
        mend: |scene| set(scene, "startAcceptSendRequestTimeStamp", "0"),
        words: "unable to service",
        is_refused: true,
    },
    Way {
        what: "a synchronous master lacks its slave",
        spoil: |scene| replicas(scene, "SYNC_MASTER", "2"),
        mend: |scene| replicas(scene, "ASYNC_MASTER", "1"),
        words: "broker broker-a answers producers with",
        is_refused: false,
    },
    Way {
        what: "the broker is silent",
        spoil: |scene| scene.target.brokers[0].pause(),
        mend: |scene| scene.target.brokers[0].resume(),
        words: "not answer",
        is_refused: true,
    },
    Way {
        what: "the topic may not be read",
        spoil: |scene| topic(scene, QUEUES, QUEUES, 0),
        mend: |scene| topic(scene, QUEUES, QUEUES, 4),
        words: "cannot read all queues of orders",
        is_refused: true,
    },
    Way {
        what: "a queue with copies is gone",
        spoil: |scene| topic(scene, 1, 1, 4),
        mend: |scene| topic(scene, QUEUES, QUEUES, 4),
        words: "cannot read all queues of orders",
        is_refused: true,
    },
    Way {
        what: "the topic has no write queue",
        spoil: |scene| topic(scene, QUEUES, 0, 4),
        mend: |scene| topic(scene, QUEUES, QUEUES, 4),
        words: "get no queue of orders",
        is_refused: true,
    },
    Way {
        what: "the group may not consume",
        spoil: |scene| group(scene, false),
        mend: |scene| group(scene, true),
        words: "refuses the consumers of billing",
        is_refused: true,
    },
    Way {
        what: "a name server is silent",
        spoil: |scene| scene.path.set_stalled(Direction::ToClient, true),
        mend: |scene| scene.path.heal(),
        words: "gives no routes",
        is_refused: true,
    },
    Way {
        what: "a name server is empty",
        spoil: unregister,
        mend: |scene| set(scene, "brokerPermission", "6"),
        words: "does not list broker-a",
        is_refused: true,
    },
    Way {
        what: "a name server lacks the topic",
        spoil: |scene| scene.target.admin().tell_name_server(1, DELETE_TOPIC_IN_NAMESRV, &[("topic", SOURCE)], ""),
        mend: |scene| register_queues(scene, QUEUES, 4),
        words: "stale routes",
        is_refused: false,
    },
    Way {
        what: "a name server has fewer queues",
        spoil: |scene| register_queues(scene, 1, 4),
        mend: |scene| register_queues(scene, QUEUES, 4),
        words: "stale routes",
        is_refused: false,
    },
    Way {
        what: "a name server shows the topic as open",
        spoil: |scene| register_queues(scene, QUEUES, 6),
        mend: |scene| register_queues(scene, QUEUES, 4),
        words: "producers can write",
        is_refused: false,
    },
    Way {
        what: "the order configuration names another broker",
        spoil: |scene| order(scene, true),
        mend: |scene| order(scene, false),
        words: "queues that do not exist",
        is_refused: true,
    },
];

fn set(scene: &Scene, name: &str, value: &str) {
    scene.target.admin().set_broker_property(0, name, value);
}

fn replicas(scene: &Scene, role: &str, count: &str) {
    for (name, value) in [("brokerRole", role), ("inSyncReplicas", count), ("slaveTimeout", "200")] {
        set(scene, name, value);
    }
}

fn topic(scene: &Scene, read_queues: u32, write_queues: u32, permission: u32) {
    scene.target.admin().create_topic_with(&TopicSettings {
        write_queues,
        permission,
        ..TopicSettings::new(SOURCE, read_queues)
    });
}

fn group(scene: &Scene, may_consume: bool) {
    scene.target.admin().put_group(0, &json!({ "groupName": "billing", "consumeEnable": may_consume }));
}

/// Empties the first name server, which the node asks first.
fn unregister(scene: &Scene) {
    let address = scene.target.brokers[0].announced();
    let fields = [("brokerName", "broker-a"), ("brokerAddr", &address), ("clusterName", "target"), ("brokerId", "0")];
    scene.target.admin().tell_name_server(0, UNREGISTER_BROKER, &fields, "");
}

/// Changes the route at the second name server alone.
pub(super) fn register_queues(scene: &Scene, queues: u32, perm: u32) {
    let entry = json!({ "brokerName": "broker-a", "readQueueNums": queues, "writeQueueNums": queues, "perm": perm });
    scene.target.admin().tell_name_server(
        1,
        REGISTER_TOPIC_IN_NAMESRV,
        &[("topic", SOURCE)],
        &json!({ "queueDatas": [entry] }).to_string(),
    );
}

fn order(scene: &Scene, is_on: bool) {
    let (admin, fields) =
        (scene.target.admin(), [("namespace", "ORDER_TOPIC_CONFIG"), ("key", SOURCE), ("value", "gone:2")]);
    admin.tell_name_server(1, UPDATE_NAMESRV_CONFIG, &[], &format!("orderMessageEnable={is_on}"));
    admin.tell_name_server(1, if is_on { PUT_KV_CONFIG } else { DELETE_KV_CONFIG }, &fields, "");
    if !is_on {
        topic(scene, QUEUES, QUEUES, 4);
    }
}

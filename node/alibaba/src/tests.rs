//! Answers that the stand-in of the system tests does not give.

use causeway_rocketmq::{Class, Credentials};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;

/// The API of an instance whose server gives these answers in turn.
async fn answering(id: &str, answers: Vec<Value>) -> Arc<dyn Management> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        for answer in answers.iter().map(Value::to_string) {
            let (mut stream, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{answer}", answer.len());
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    let credentials = Credentials::new("key", &"secret".to_owned().into(), None).unwrap().into();
    let (instance, settings) =
        (Alibaba { id: id.to_owned(), endpoint, account: None }, ClientSettings::new(Vec::new()));
    Instance::new(&instance, Some(id), credentials, &settings).unwrap().into_management()
}

#[tokio::test]
async fn a_list_that_may_lack_an_entry_is_an_error() {
    let page = |total: u8, names: &[&str]| {
        let list = Vec::from_iter(names.iter().map(|name| json!({ "consumerGroupId": name })));
        json!({ "data": { "totalCount": total, "list": list } })
    };
    // `a` is deleted after the first page, so that `c` moves onto it.
    let api = answering("rmq-1", vec![page(4, &["a", "b"]), page(3, &["d"]), page(3, &[])]).await;
    assert!(matches!(api.groups().await, Err(Error::Malformed { .. })));
    let api = answering("MQ_INST_1_a", vec![json!({ "RequestId": "1" })]).await;
    assert!(matches!(api.topics().await, Err(Error::Malformed { .. })));
    let api = answering("rmq-1", vec![json!({ "success": false, "code": "Forbidden.RAM" })]).await;
    assert_eq!(api.topics().await.unwrap_err().class(), Some(Class::NoPermission));
}

#[tokio::test]
async fn both_versions_tell_consumers_and_their_topics() {
    let client = json!({ "ClientId": "one", "ClientAddr": "10.0.0.7:5000", "Language": "JAVA", "Version": "V4_3_6" });
    let of_4 = vec![
        json!({ "Data": { "MessageModel": "BROADCASTING", "ConnectionList": { "ConnectionDo": [client] } } }),
        json!({ "Data": { "SubscriptionDataList": { "SubscriptionDataList": [{ "Topic": "pay" }] } } }),
    ];
    let client =
        json!({ "clientId": "one", "egressIp": "10.0.0.7", "version": "4.3.6", "messageModel": "BROADCASTING" });
    let of_5 = vec![json!({ "data": { "connections": [client] } }), json!({ "data": [{ "topicName": "pay" }] })];
    for (id, answers, topic) in [("MQ_INST_1_a", of_4, "MQ_INST_1_a%pay"), ("rmq-1", of_5, "pay")] {
        let api = answering(id, answers).await;
        let group = api.consumers("billing").await.unwrap();
        let [one] = &group.consumers[..] else { panic!("{group:?}") };
        assert_eq!((&*one.id, one.ip, one.version.as_deref()), ("one", "10.0.0.7".parse().ok(), Some("4.3.6")));
        assert!(group.broadcasts);
        assert_eq!(api.subscriptions("billing").await.unwrap(), Some([topic.to_owned()].into()));
    }
}

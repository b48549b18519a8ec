//! A Kafka source with many partitions, and with brokers that come and go.

use causeway_tests::servers::Kafka;
use causeway_tests::shop::{Shop, accepting};
use causeway_tests::web::Web;

/// Delivers a topic to a webhook, over the port without TLS.
fn to_webhook(shop: &Shop, brokers: &[&Kafka], topic: &str) -> Web {
    let (web, addresses) = (accepting(), Vec::from_iter(brokers.iter().map(|broker| broker.0.address())));
    shop.shell(&format!(
        "causeway target allow {} {}
        causeway connection create {topic} --type kafka --set bootstrap_servers={}
        causeway event-stream create {topic} --kafka {topic}/{topic} --start earliest \
            --type http --set url={} --path 'body=$.data.value'",
        web.address(),
        addresses.join(" "),
        addresses.join(","),
        web.url("/")
    ));
    web
}

/// Established connections to a broker.
fn connections(kafka: &Kafka) -> usize {
    let port: u16 = kafka.0.address().rsplit_once(':').unwrap().1.parse().unwrap();
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
    table.matches(&format!(":{port:04X} 01 ")).count()
}

pub(super) fn many_partitions(shop: &Shop, kafka: &Kafka) {
    kafka.run("place", &["wide", "100", "1"]);
    kafka.run("send", &["wide", "before", "300", "fast"]);
    let web = to_webhook(shop, &[kafka], "wide");
    web.wait(300);
    kafka.run("send", &["wide", "after", "100", "fast"]);
    shop.wait_delivered("wide", 400);
    assert!((1..=12).contains(&connections(kafka)), "{}", connections(kafka));
    shop.shell("causeway event-stream delete wide");
}

mod soak {
    use std::collections::{BTreeMap, BTreeSet};
    use std::thread::{scope, sleep};
    use std::time::Duration;

    use super::*;

    fn values(web: &Web) -> Vec<String> {
        web.requests().iter().map(|request| request.text().to_owned()).collect()
    }

    #[test]
    fn three_brokers_move_their_leaders_and_elect_one_that_is_behind() {
        const RECORDS: usize = 6_000;
        let (shop, first) = (Shop::start(), Kafka::start(&[]));
        let [mut second, mut third] = [2, 3].map(|id| first.add_broker(id));
        first.run("place", &["moving", "6", "1", "2", "3"]);
        first.run("place", &["copy", "6", "1", "2", "3"]);
        first.run("place", &["unclean", "1", "2", "3"]);
        let [moving, unclean] = ["moving", "unclean"].map(|topic| to_webhook(&shop, &[&first, &second, &third], topic));
        shop.shell(
            "causeway event-stream create copy --kafka moving/moving --start earliest \
                --type kafka --set connection=moving --set topic=copy --set mirror=true",
        );
        scope(|scope| {
            scope.spawn(|| first.run("send", &["moving", "n", &RECORDS.to_string(), "slow"]));
            moving.wait(500);
            second.0.kill9();
            sleep(Duration::from_secs(15));
            second.start_again();
            sleep(Duration::from_secs(10));
            // A broker that hangs says nothing about its successor.
            third.0.set_paused(true);
            sleep(Duration::from_secs(20));
            third.0.set_paused(false);
        });
        shop.wait_delivered("moving", RECORDS);
        let mut by_partition = BTreeMap::<usize, Vec<usize>>::new();
        for number in values(&moving).iter().map(|value| value[2..].parse::<usize>().unwrap()) {
            by_partition.entry(number % 6).or_default().push(number);
        }
        assert!(by_partition.iter().all(|(first, numbers)| numbers.iter().copied().eq((*first..RECORDS).step_by(6))));
        shop.wait_delivered("copy", RECORDS);
        let copies = first.read("copy");
        assert_eq!(BTreeSet::from_iter(copies.iter().map(|record| &record.value)).len(), RECORDS);
        println!("{RECORDS} records, {} written twice", copies.len() - RECORDS);

        first.run("send", &["unclean", "kept", "10", "fast"]);
        third.0.kill9();
        first.run("send", &["unclean", "lost", "3", "fast"]);
        unclean.wait(13);
        second.0.kill9();
        third.start_again();
        first.run("send", &["unclean", "new", "5", "fast"]);
        unclean.wait(18);
        let expected = [("kept", 10), ("lost", 3), ("new", 5)].into_iter();
        let expected = expected.flat_map(|(word, count)| (0..count).map(move |number| format!("{word} {number}")));
        assert_eq!(values(&unclean), Vec::from_iter(expected));
    }
}

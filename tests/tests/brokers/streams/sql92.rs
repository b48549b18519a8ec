//! SQL92 expressions have the same verdicts and refusals as with Apache's own filter.

use causeway_rules::sql92::Expression;
use causeway_tests::brokers::{Cluster, ClusterSettings, Version};
use causeway_tests::java;
use causeway_tests::orders::{Order, QUEUES, expected, messages};
use causeway_tests::selector::verdicts;
use causeway_tests::soak::sql92::{Case, Comparison, Generator, compare, verdict};

/// `causeway-soak sql92` compares more.
const CASES: usize = 4_000;

#[test]
fn generated_expressions_have_apaches_verdicts_and_refusals() {
    let mut generator = Generator::new(20);
    let lines: Vec<String> = (0..CASES).map(|_| generator.case().write()).collect();
    let cases = lines.join("\n");
    let mut found = Comparison::default();
    found.add(compare(&cases, &verdicts(&cases)).unwrap());
    assert!(found.different == 0, "{:?}\n{}", found.counts, found.shown.join("\n"));
    println!("{:?}", found.counts);
    for kind in ["TRUE", "FALSE", "UNKNOWN", "FAILED", "REFUSED"] {
        let count = found.counts.get(&format!("identical {kind}")).copied().unwrap_or_default();
        assert!(count >= 40, "{kind} is too rare: {:?}", found.counts);
    }
}

#[test]
fn a_wrong_verdict_is_found() {
    let case = Case { expression: b"a = 'x'".to_vec(), properties: vec![(b"a".to_vec(), b"x".to_vec())] };
    let line = case.write();
    assert_eq!(verdict(&Case::read(&line).unwrap()), "TRUE");
    for (theirs, different) in [("TRUE", 0), ("FALSE", 1), ("REFUSED", 1), ("TRUE rest", 0)] {
        assert_eq!(compare(&line, theirs).unwrap().different, different, "{theirs}");
    }
}

/// Expressions about orders, for subscriptions.
const SUBSCRIPTIONS: [&str; 25] = [
    "amount > 100",
    "amount >= 100.5",
    "amount < 50 OR amount > 250",
    "amount BETWEEN 20 AND 80",
    "amount NOT BETWEEN 20 AND 280",
    "amount = 7",
    "amount <> 7",
    "region = 'cn-hangzhou'",
    "region <> 'cn-hangzhou'",
    "region IN ('eu-central', 'cn-qingdao')",
    "region NOT IN ('eu-central', 'cn-qingdao')",
    "region STARTSWITH 'cn-'",
    "region ENDSWITH 'central'",
    "region CONTAINS 'hang'",
    "region NOT CONTAINS 'hang'",
    "TAGS = 'paid'",
    "TAGS IS NOT NULL AND TAGS <> 'paid'",
    "KEYS IS NULL",
    "KEYS = 'order-17'",
    "missing IS NULL",
    "missing = 'x'",
    "missing <> 'x' OR amount < 30",
    "NOT (amount > 100)",
    "amount > 100 AND region = 'eu-central' AND TAGS IN ('paid', 'lost')",
    "(amount > 100 OR region = 'eu-central') AND NOT (TAGS = 'lost')",
];

#[test]
fn a_broker_returns_the_same_messages() {
    const ORDERS: usize = 120;
    let settings = ClusterSettings::new(Version::V5_5_0).property("enablePropertyFilter", "true");
    let cluster = Cluster::start(settings);
    cluster.admin().create_topic("orders", QUEUES);
    java::send(&cluster.access(), "orders", &messages(0..ORDERS));
    let theirs = java::select(&cluster.access(), "orders", "number", &SUBSCRIPTIONS);
    assert_eq!(theirs.len(), SUBSCRIPTIONS.len());
    for (text, theirs) in SUBSCRIPTIONS.iter().zip(theirs) {
        let expression = Expression::parse(text).unwrap();
        let keeps = |order: Order| {
            let (amount, key) = (order.amount().to_string(), format!("order-{}", order.0));
            expression.matches(|name| match name {
                "amount" => Some(amount.as_bytes()),
                "region" => Some(order.region().as_bytes()),
                "TAGS" => Some(order.tag().as_bytes()),
                "KEYS" => Some(key.as_bytes()),
                _ => None,
            })
        };
        let ours: Vec<String> = expected(0..ORDERS, keeps).into_values().flatten().map(|n| n.to_string()).collect();
        assert_eq!(theirs, ours, "{text}");
    }
}

use super::*;

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn patterns(texts: &[&str]) -> Vec<Pattern> {
    texts.iter().map(|text| Pattern::new(*text).unwrap()).collect()
}

fn link() -> Link {
    let policy = |topics: &[&str], tags: &str| TopicPolicy {
        topics: patterns(topics),
        options: StreamOptions { rules: Arc::new(Rules::of_tags(tags)), ..StreamOptions::default() },
    };
    let spec = LinkSpec {
        name: name("dr"),
        source: name("qingdao"),
        target: name("hohhot"),
        direction: Direction::OneWay,
        topics: Selection { include: patterns(&["orders*", "pay"]), exclude: patterns(&["*-test"]) },
        delayed: false,
        groups: Selection::default(),
        mapping: TopicMapping { prefix: "qd-".to_owned(), renamed: [("pay".to_owned(), "paid".to_owned())].into() },
        start: StartPosition::Latest,
        policies: vec![policy(&["orders-eu", "x"], "eu"), policy(&["orders*"], "all")],
        about: Arc::default(),
        dead_letters: Selection::default(),
        objective: Default::default(),
        failover_rule: None,
        rate_limit: Default::default(),
        sync_settings: Default::default(),
        extensions: Default::default(),
    };
    Link::new(LinkId(7), spec, 7, Timestamp(9))
}

fn found(topic: &str) -> FoundTopic {
    let end = |instance: &str, topic: &str| Endpoint { instance: name(instance), topic: topic.to_owned() };
    FoundTopic { topic: topic.to_owned(), source: end("qingdao", topic), target: end("hohhot", topic) }
}

#[test]
fn exclude_patterns_take_precedence() {
    let topics = link().spec.topics;
    let selected = ["orders", "orders-eu", "orders-test", "pay", "payments"].map(|topic| topics.selects(topic));
    assert_eq!(selected, [true, true, false, true, false]);
}

#[test]
fn dead_letter_topics_are_selected_by_their_group_only() {
    let mut spec = link().spec;
    spec.topics = Selection { include: vec![Pattern::everything()], exclude: Vec::new() };
    let selected = |spec: &LinkSpec| ["billing", "%DLQ%billing", "%DLQ%audit"].map(|topic| spec.selects(topic));
    assert_eq!(selected(&spec), [true, false, false]);
    spec.dead_letters.include = patterns(&["bill*"]);
    assert_eq!(selected(&spec), [true, true, false]);
}

#[test]
fn topics_are_renamed_by_the_mapping() {
    let mapping = link().spec.mapping;
    assert_eq!((mapping.target_of("orders"), mapping.target_of("pay")), ("qd-orders".into(), "paid".into()));
}

#[test]
fn the_first_matching_policy_applies() {
    let tags = |topic: &str| link().spec.options_for(topic).rules.tag_expression.clone();
    assert_eq!(["orders-eu", "orders-us", "pay"].map(tags), ["eu", "all", "*"]);
}

#[test]
fn a_topic_created_after_the_link_is_copied_from_the_beginning() {
    assert_eq!(
        link().stream(name("dr.orders"), &found("orders")).start,
        StartPosition::Timestamp(9 - CLOCK_MARGIN_MILLISECONDS)
    );
}

#[test]
fn stream_names_consist_of_link_and_topic_and_are_unique() {
    let link = link();
    let free = |found: &FoundTopic| link.stream_name(found, |_| false).to_string();
    assert_eq!(free(&found("%DLQ%pay")), "dr._DLQ_pay");
    let mut back = found("orders");
    back.source.instance = name("hohhot");
    assert_eq!(free(&back), "dr.back.orders");
    assert_eq!(link.stream_name(&found("a"), |taken| *taken == name("dr.a")), name("dr.a.2"));
    let long = found(&"x".repeat(100));
    let first = link.stream_name(&long, |_| false);
    assert!(first.as_str().len() == MAXIMUM_NAME_BYTES && first.as_str().ends_with("x.2"), "{first}");
    assert!(link.stream_name(&long, |taken| *taken == first).as_str().ends_with("x.3"));
}

#[test]
fn a_link_that_starts_switched_copies_the_history_of_its_target_and_not_that_of_its_source() {
    let mut spec = LinkSpec { start: StartPosition::Earliest, ..link().spec };
    spec.extensions.starts_switched = true;
    let link = Link::new(LinkId(1), spec, 1, Timestamp(CLOCK_MARGIN_MILLISECONDS + 5));
    assert!(link.is_closed(&name("qingdao")) && link.copies_both_ways());
    let start = |from: &str, to: &str| {
        let [source, target] = [from, to].map(|end| Endpoint { instance: name(end), topic: "pay".to_owned() });
        link.stream(name("pay"), &FoundTopic { topic: "pay".to_owned(), source, target }).start
    };
    assert_eq!(start("hohhot", "qingdao"), StartPosition::Earliest);
    assert_eq!(start("qingdao", "hohhot"), StartPosition::Timestamp(5));
}

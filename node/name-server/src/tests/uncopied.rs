//! Routes for traces, replies and dead letters.

use causeway_replication::clock;

use super::*;

const TRACES: &str = "RMQ_SYS_TRACE_TOPIC";
const REPLIES: &str = "c_REPLY_TOPIC";
const LETTERS: &str = "%DLQ%billing";

impl World {
    /// Topics that no link copies stay open at both instances.
    fn switch_and_stay_open(&self) {
        self.switch();
        self.change(|link| link.both_ways_since = Some(Timestamp(1)));
        self.permit(&[("qingdao", 6), ("hohhot", 6)]);
    }
}

#[test]
fn a_switchover_pauses_no_topic_that_it_does_not_close() {
    run(async |world| {
        for (step, seconds) in [(OperationStep::Closing, 60), (OperationStep::Draining, 0)] {
            world.step(step, seconds);
            for topic in [TRACES, REPLIES, LETTERS] {
                assert_eq!(world.connect("GO").route(topic).await, "a 6", "{topic}");
            }
        }
    });
}

#[test]
fn traces_move_when_all_links_have_moved() {
    run(async |world| {
        world.change(|link| link.spec.topics.include = vec![Pattern::new(TOPIC).unwrap()]);
        let mut other = world.state.borrow().links[&name("dr")].clone();
        other.spec.name = name("later");
        world.switch_and_stay_open();
        assert_eq!(world.connect("GO").route(TRACES).await, "hohhot.a 6");
        world.state.borrow_mut().links.insert(name("later"), other);
        assert_eq!(world.connect("GO").route(TRACES).await, "a 6");
        assert_eq!(world.connect("GO").route("hohhot_REPLY_TOPIC").await, "hohhot.a 6");
    });
}

#[test]
fn replies_go_to_brokers_that_know_the_requesters() {
    run(async |world| {
        let mut client = world.connect("JAVA");
        assert!(client.route("hohhot_REPLY_TOPIC").await.starts_with("17"), "nobody has read there");
        world.switch_and_stay_open();
        world.change(|link| link.extensions.moved_at = Some(clock::now()));
        assert_eq!([client.route(REPLIES).await, client.route("hohhot_REPLY_TOPIC").await], ["a 6", "hohhot.a 6"]);
        world.change(|link| link.extensions.moved_at = Some(Timestamp(1)));
        assert_eq!(client.route(REPLIES).await, "hohhot.a 6");
        world.change(|link| link.primary = name("qingdao"));
        assert_eq!([client.route(REPLIES).await, client.route("hohhot_REPLY_TOPIC").await], ["a 6", "hohhot.a 6"]);
    });
}

#[test]
fn a_listener_gets_the_dead_letters_of_both_instances() {
    run(async |world| {
        world.change(|link| link.spec.groups.exclude.push(Pattern::new("audit").unwrap()));
        let mut client = world.connect("JAVA");
        assert_eq!(client.route(LETTERS).await, "a 6");
        world.switch_and_stay_open();
        assert_eq!(client.route("%RETRY%audit").await, "a 6");
        assert_eq!(client.route(LETTERS).await, "hohhot.a 6, a 6", "also if the listener's own group stays");
        assert_eq!(client.route("%DLQ%audit").await, "a 6");
        world.change(|link| link.undecided = true);
        assert_eq!(client.route(LETTERS).await, "hohhot.a 6, a 6");
        world.permit(&[("hohhot", 6)]);
        assert_eq!(client.route(LETTERS).await, "hohhot.a 6");
    });
}

#[test]
fn dead_letters_that_a_link_copies_are_read_once() {
    run(async |world| {
        world.change(|link| link.spec.dead_letters.include.push(Pattern::everything()));
        world.switch_and_stay_open();
        assert_eq!(world.connect("GO").route(LETTERS).await, "hohhot.a 6, a 0");
    });
}

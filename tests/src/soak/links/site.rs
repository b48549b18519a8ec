//! A site of many links moves away by one command and returns, under load. Then it is lost, and fails over.

use std::thread::sleep;
use std::time::Duration;

use super::condition::Condition;
use super::copies::{pauses, percentile, vanished};
use super::fixture::{LinkFixture, Placement, Progress, Site, Size, name, now};
use super::journal::sent;
use super::page::{Part, seconds};
use crate::brokers::{MASTERS, Version};
use crate::scenario::markdown::grouped;

const SITE: &str = "/v1/sites/east";

/// Number of links in a stage.
const STAGE: usize = 5;

/// Timeout for the streams of a link to run.
const START_TIMEOUT: Duration = Duration::from_secs(600);

pub fn run(versions: (Version, Version), (size, links): (Size, u32), progress: Progress<'_>) -> Part {
    let mut fixture = LinkFixture::unlinked(Condition::Plain, versions, (size, Placement::Apart), progress);
    let mut part = Part::new(
        format!("A site of {links} links"),
        format!(
            "The topics are spread over {links} links, {STAGE} in a stage, on one node. Up to {} messages a second from \
             producers that update their routes every {} s; no consumers run. `causeway site switchover \
             --route-seconds {}` moves the site and `site return` brings it back. Then the producers stop, both \
             masters of the source are killed, and `site failover` opens the target.",
            grouped(size.rate),
            size.route_poll / 1000,
            size.route_seconds
        ),
    );
    create_site(&fixture, links, progress);
    let mut producers = fixture.produce(Site::Source, true, "sent");
    fixture.let_work("producers at the source", progress);
    let began = now();
    let readiness = fixture.node.command(&["site", "readiness", "east"]);
    part.figure("readiness took", seconds(now() - began));
    part.expect(readiness.status.success(), || format!("the site is not ready: {readiness:?}"));
    let began = now();
    fixture.run(&["site", "switchover", "east", "--dry-run"]);
    part.figure("the dry run took", seconds(now() - began));
    let mut moves = Vec::new();
    for (verb, primary) in [("switchover", "target"), ("return", "source")] {
        let arguments = ["site", verb, "east", "--route-seconds", &size.route_seconds.to_string()];
        moves.push((verb, move_site(&fixture, &mut part, (&arguments, primary), progress)));
        fixture.let_work(&format!("producers at the {primary}"), progress);
    }
    producers.stop();
    fixture.wait_copied(progress);

    progress("reading both instances");
    let sent = sent(&producers.journal);
    part.figure("messages acknowledged", grouped(i64::try_from(sent.len()).unwrap()));
    for (verb, (began, ended)) in moves {
        let stop = pauses(&sent, began, ended);
        part.figure(&format!("{verb}: time without a send, median of the topics"), seconds(percentile(&stop, 50)));
    }
    let (at_source, at_target) = (fixture.held(Site::Source), fixture.held(Site::Target));
    part.promise("acknowledged messages that are nowhere", &vanished(&sent, &at_source, &at_target));
    part.same(&fixture.compare(&at_source, &at_target));

    fixture.source.brokers.iter_mut().for_each(|broker| broker.kill9());
    sleep(Duration::from_secs(2));
    move_site(&fixture, &mut part, (&["site", "failover", "east"], "target"), progress);
    part
}

/// Creates the links and their site, and waits until all topics are copied.
fn create_site(fixture: &LinkFixture, links: u32, progress: Progress<'_>) {
    let names: Vec<String> = (0..links).map(|link| format!("dr-{link}")).collect();
    let topics_of = |link: u32| (link..fixture.size.topics).step_by(usize::try_from(links).unwrap());
    for (number, link) in (0..).zip(&names) {
        let included: Vec<String> = topics_of(number).map(|topic| format!("--include={}", name(topic))).collect();
        let create = ["link", "create", link, "--from", "source", "--to", "target"].into_iter();
        fixture.run(&create.chain(included.iter().map(String::as_str)).collect::<Vec<_>>());
    }
    for (number, link) in (0..).zip(&names) {
        let topics = u32::try_from(topics_of(number).count()).unwrap();
        fixture.node.wait_for(&format!("/v1/links/{link}"), "every stream to run", START_TIMEOUT, |link| {
            link["figures"]["stream_states"]["running"] == topics
                && link["figures"]["partitions"] == topics * fixture.size.queues * MASTERS
        });
    }
    progress("the links copy all topics");
    let stages: Vec<String> = names.chunks(STAGE).map(|stage| format!("--stage={}", stage.join(","))).collect();
    fixture.run(&["site", "create", "east"].into_iter().chain(stages.iter().map(String::as_str)).collect::<Vec<_>>());
}

/// Runs one command that moves the site, and checks its summary. Returns its start and end.
fn move_site(
    fixture: &LinkFixture,
    part: &mut Part,
    (arguments, primary): (&[&str], &str),
    progress: Progress<'_>,
) -> (i64, i64) {
    let (verb, began) = (arguments[1], now());
    progress(&arguments.join(" "));
    fixture.run(arguments);
    let (ended, site) = (now(), fixture.node.get(SITE));
    part.figure(&format!("{verb} took"), seconds(ended - began));
    let moves = site["operation"]["links"].as_array().unwrap();
    let time = |link: &serde_json::Value, field: &str| link[field].as_i64().unwrap();
    let slowest = moves.iter().map(|link| time(link, "opened") - time(link, "began")).max().unwrap();
    part.figure(&format!("{verb}: slowest link"), seconds(slowest));
    let is_early = |link: &&serde_json::Value| {
        moves
            .iter()
            .any(|other| time(other, "stage") < time(link, "stage") && time(other, "opened") > time(link, "began"))
    };
    let early: Vec<_> = moves.iter().filter(is_early).collect();
    part.promise(&format!("{verb}: links that started before an earlier stage was open"), &early);
    let stayed: Vec<_> = site["links"].as_array().unwrap().iter().filter(|link| link["primary"] != primary).collect();
    part.promise(&format!("{verb}: links that did not move"), &stayed);
    (began, ended)
}

//! The sentence and the advice of each finding. `node/texts/zh/dr.json` has their Chinese.

mod protection;

use causeway_api::clients::ClientKind;
use causeway_core::error_code::ErrorCode;
use causeway_core::format::seconds;
use causeway_core::name::Name;
use causeway_core::run_state::RunState;
use causeway_replication::topic_name::is_ordinary;
use causeway_runtime::status::survey::StreamSurvey;

use super::cluster::by_hand;
use super::{Counts, Finding, Goal, Private, Question, Streams};
use crate::context::Asker;
use crate::observe::{Fact, Facts};
use crate::settings::{Difference, NOT_NAMED};
use crate::text::{counted, is_or_are, joined, named};

/// Maximum number of details that a finding spells out.
const MOST_DETAILS: usize = 8;

/// Message and advice.
pub(crate) fn of(finding: &Finding, facts: &Facts<'_>, question: Question) -> (String, Option<String>) {
    (message(finding, facts, question), advice(finding, facts, question))
}

fn message(finding: &Finding, facts: &Facts<'_>, question: Question) -> String {
    use Finding::*;
    let (name, from, to) = (&facts.link.spec.name, &facts.link.primary, facts.link.standby());
    let users =
        |Private(names): &Private| if facts.asker.sees_users { named(names) } else { counted(names.len(), "user") };
    let messages = |count: &u64| counted(*count, "message");
    match finding {
        PrimaryAway(failure) => format!("{from} does not answer: {failure}"),
        PrimaryBrokersAway(away, lag) => format!(
            "{from} answers except for {}, so the lag there is not known; {} not copied yet from the others",
            joined(away),
            is_or_are(*lag, "message")
        ),
        NameServersSilent(silent) => {
            format!("name servers of {from} are silent, and could lead producers there after a move: {}", named(silent))
        }
        PrimaryAnswers => format!("{from} answers, so a switchover is safer"),
        LinkPaused => "the link is paused: nothing is copied".to_owned(),
        NoTopics => "no topic is copied yet".to_owned(),
        TopicsStopped(streams) | TopicsInterrupted(streams) => {
            streams.explain(format!("{} not copied now: {}", streams.are(), streams.named()))
        }
        QueuesUnreadable(topics, count) => {
            format!("queues of {} cannot be read, and hold {} without a copy", named(topics), messages(count))
        }
        TopicsBehind(streams) => streams.explain(format!("{} still being copied: {}", streams.are(), streams.named())),
        LongBacklog(count, time) => {
            format!(
                "{} not copied yet, and a switchover would stop producers for about {}",
                is_or_are(*count, "message"),
                seconds(*time)
            )
        }
        NewQueues(count) => format!("new queues hold {} without a copy", messages(count)),
        QueuesEnded(streams) => streams.explain(format!("messages of {} would stay behind", streams.named())),
        PrimaryUnknown(failure) => format!("cannot check {from} for new messages: {failure}"),
        LagUnknown => "the number of messages at risk is not known".to_owned(),
        WayBackStopped(obstacle) | Undecided(obstacle) => obstacle.to_string(),
        WayBackInterrupted(streams) => {
            streams.explain(format!("messages of {to} do not reach {from}: {}", streams.named()))
        }
        WayBackMissing(topic) => format!("topic {topic} is not replicated back to {from} yet"),

        TopicsUnknown(failure) => format!("cannot look for new topics: {failure}"),
        TopicsLeftOut(count, topic, why) => format!("{} left out; {topic}: {why}", is_or_are(*count, "selected topic")),
        TopicsNew(topics) => format!("these topics are not replicated yet: {}", named(topics)),
        TopicsClosed(topics) => {
            format!("producers cannot write to {} at {from}: {}", counted(topics.len(), "topic"), named(topics))
        }
        PrimaryUnopened(why) => format!("a move has not opened all of {from} yet: {why}"),
        SkipsUncounted(streams) => {
            format!(
                "groups can skip more than is counted: dead letters and older skipped messages of {}",
                streams.named()
            )
        }
        TopicsFiltered(streams) => {
            format!("consumers at {to} get only the messages that pass the filter of {}", streams.named())
        }

        Comparing(why) => {
            let message = format!("the topics of {to} are not compared with {from} yet, so messages may be missing");
            listed([message].into_iter().chain(why.clone()))
        }
        Filling(count) => format!("{to} is being filled, and still lacks {}", messages(count)),
        StandbyLostMessages(topics) => format!("{to} has lost messages of {}", named(topics)),
        PrimaryLostMessages(topics) => format!("{from} has lost messages of {}", named(topics)),
        CopiesMissing(streams) => format!("verification found missing or changed copies in {}", streams.named()),
        CopiesDiffer(streams) => {
            format!(
                "copies of {} differ from their sources: {}",
                counted(streams.names.len(), "topic"),
                streams.named()
            )
        }
        ComparisonInexact(streams) => format!(
            "the topics of stream {} differed too much for an exact comparison, so some messages may be stored twice",
            streams.named()
        ),
        CopiesUnknown(at, failure) => format!("cannot check {at} for lost messages: {failure}"),

        StandbyAway(failure) => format!("{to} does not answer: {failure}"),
        StandbyBrokersAway(away) => format!("no answer from {} of {to}", joined(away)),
        StandbyUnusable(problems) | StandbyImpaired(problems) => {
            format!("{to} could not take over: {}", listed(problems.clone()))
        }
        StandbyLacksTopics(topics) => format!("topics are missing at the brokers of {to}: {}", named(topics)),
        StandbyUnknown(failure) => format!("cannot check that applications would work at {to}: {failure}"),
        StandbyOpen(topics) => {
            format!("producers can write to {} at {to}: {}", counted(topics.len(), "topic"), named(topics))
        }
        CannotClose(instances) => {
            format!("topics cannot be closed at {}, so producers can always write there", named(instances))
        }
        GroupsUnlisted if facts.asker.whole.named_only(from).is_none() => {
            format!("{from} lists the topics of its groups only every 5 minutes")
        }
        GroupsUnlisted => format!("{from} lists no groups: only the named ones keep their offsets"),
        StandbyRisks(details) | ClientsAffected(details) | ClientsUnknown(details) => listed(details.clone()),
        StandbyEmpty => format!("no broker of {to} has a topic of the link yet"),

        UsersRefused(names) => {
            format!("{to} would refuse these users of {from}, for their name, password or rights: {}", users(names))
        }
        AdminsRefused(names) => {
            format!(
                "{to} would refuse applications that authenticate as these administrators of {from}: {}",
                users(names)
            )
        }
        LightQueuesOff => format!("consumers of light queues would get nothing at {to}: only {from} fills them"),
        SettingsDiffer(differences) => {
            listed(differences.iter().map(|Difference { setting, at_primary, at_standby, why, .. }| {
                if at_standby == NOT_NAMED {
                    return format!("{} is not named at {to}: {why}", setting.of);
                } else if setting.name == "exists" && at_primary == "true" {
                    return format!("{} is missing at brokers of {to}: {why}", setting.of);
                } else if setting.name == "exists" {
                    return format!("{} exists only at {to}: {why}", setting.of);
                }
                let what =
                    if setting.of == "*" { setting.name.clone() } else { format!("{}/{}", setting.of, setting.name) };
                format!("setting {what} is {at_standby} at {to}, but {at_primary} at {from}: {why}")
            }))
        }
        OrderDiffers(topics) => {
            format!("keys would change their queues, because orderTopicConf differs at {to}: {}", named(topics))
        }
        ElectionsUndoMoves(at) => {
            format!("an election of DLedger 4.x at {} can undo a move in its first ten seconds", named(at))
        }
        ReplicasHideMessages(at) => {
            format!("a DLedger replica of 5.5.0 at {} can hide messages after it was killed", named(at))
        }
        SettingsUnknown(failure) => format!("the settings were not compared: {failure}"),
        UsersUnknown(failure) => format!("users were not compared, so {to} may refuse applications: {failure}"),
        PasswordsUnknown(at) => format!("the passwords of users were not compared, because {at} has no TLS"),

        SkipsExpired(counts) => by_group(counts, |group, count| {
            format!("group {group} would skip {count} that {to} has lost to retention or with a removed queue")
        }),
        SkipsNeverCopied(counts) => by_group(counts, |group, count| {
            format!("group {group} would skip {count} from before the start of the link, or left out after a fault")
        }),
        SkipsAhead(counts) => by_group(counts, |group, count| {
            format!("group {group} would skip {count}, because its offsets at {to} are ahead of those at {from}")
        }),
        SkipsUnsynced(counts) | SkipsUnselected(counts) => {
            by_group(counts, |group, count| format!("group {group} has no offset at {to}, and could skip {count}"))
        }
        SkipsUnknown(failure) => format!("cannot check whether consumer groups would skip messages: {failure}"),
        NoGroups => "no consumer offsets are replicated: each group would start at its default position".to_owned(),
        GroupsNotSynced(groups) => {
            format!("{} not replicated, or only in part: {}", is_or_are(groups.len(), "consumer group"), named(groups))
        }
        GroupsAtStandby(groups) => {
            format!("these groups would resume at offsets at {to} that this link did not write: {}", named(groups))
        }
        GroupsRepeat(groups, count) => {
            let count = count.map_or_else(|| "up to all stored messages".into(), |count| counted(count, "message"));
            format!("{from} hides what these groups have acknowledged, so they would repeat {count}: {}", named(groups))
        }
        RetriesStay => {
            format!("waiting retries stay at {from}: keep a consumer of each group there until they are done")
        }

        TransactionsOpen(count) => match (counted(*count, "open transaction"), question) {
            (open, Question::Switchover) if facts.may_stay(ClientKind::Producer) => {
                format!("keep a producer of each group at {from} until it has committed or rolled back {open}")
            }
            (open, Question::Switchover) => {
                format!("{from} would decide {open} with their producers, and the link would copy them")
            }
            (open, _) => format!("{open} would be missing after a failover until {from} returns"),
        },
        TransactionsUnknown => format!("the number of open transactions at {from} is unknown"),
        DeadLettersUnprotected(groups, letters) => protection::dead_letters(facts, groups, letters),
        DelayedUnprotected(count) => format!("{} that are not due yet would be lost with {from}", messages(count)),
        DelayedUndeliverable(count, why) => format!("{} are not due yet; {why}", messages(count)),
        DelayedUnknown(Some(failure)) => {
            format!("cannot count the delayed messages at {from}: {failure}")
        }
        DelayedUnknown(None) => format!("{from} does not report its number of delayed messages"),

        NoMajority(why) | MajorityAtPrimary(why) | LinksConflict(why) => why.clone(),
        VotersAway(nodes) => {
            format!("without {}, too few voters survive the loss of the region of {from}", joined(nodes))
        }
        RegionsUnknown(nodes) => {
            format!(
                "cannot tell whether a majority of nodes survives the loss of the region of {from}: no region is set \
                 for {}",
                named(nodes)
            )
        }
        Moving => {
            let waits_for = facts.link.operation.as_ref().and_then(|operation| operation.waits_for.clone());
            listed(["a switchover or failover of the link has not ended".to_owned()].into_iter().chain(waits_for))
        }
        NotRehearsed(None) => "the link has never been switched".to_owned(),
        NotRehearsed(Some(days)) => format!("the last move was {days} days ago"),
        LeftBehind(names) => format!("a move has left applications behind: {}", named(names)),
        RpoMissed(goal) => goal.sentence("RPO"),
        RtoMissed(goal) => goal.sentence("RTO"),
        RoutesInOneRegion(at) => format!("all nodes that serve routes are in the region of {at}"),
        RoutesNeedStandby => format!(
            "if the region of {to} is lost, new clients get no route to {from} until you run causeway cluster \
             serve-routes"
        ),
        RuleWaits(why) => format!("{from} does not answer, but automatic failover does not start: {why}"),
        RuleWithoutObserver => "automatic failover can never start: no voter is in a third region".to_owned(),

        BusesStay(Private(names)) if facts.asker.sees_everything => {
            format!("these are not protected, and stop if their instance is lost: {}", named(names))
        }
        BusesStay(_) => format!("event buses use topics of link {name}, and are not protected"),
        StreamsStay(streams) => format!(
            "these streams do not switch with the link, and wait while their instance is lost or their target is \
             closed: {}",
            named(streams)
        ),
        Spare => "it is a spare and copies nothing: ask the links that connect its instances".to_owned(),
        SpareUnconnected => {
            "it is a spare, but no other links connect its instances any more: create it again".to_owned()
        }
        SpareLeavesTopics(topics) => format!("it is a spare, and no other link copies {}", named(topics)),
        LinkStays(other) => {
            format!("{} would keep copying from {from} after a move to {to}", link(facts.asker, other))
        }
        GroupsElsewhere(at, groups) => {
            format!(
                "messages that these groups would skip are not counted, because they have stayed at {at}: {}",
                named(groups)
            )
        }
        CopiesFromStandby(origin) => format!(
            "producers use {origin}: the RPO covers only the way from {from}, and waiting delayed messages are not \
             copied"
        ),
        OriginAnswers(origin) => format!("{origin} answers, and {from} only passes its messages on"),
        CannotFollow(other) => format!("this link could not copy from {other} after a move there"),
    }
}

/// None if the message has the advice in it, or nothing can be done.
fn advice(finding: &Finding, facts: &Facts<'_>, question: Question) -> Option<String> {
    use Finding::*;
    let (view, name, from, to) = (facts.asker.whole, &facts.link.spec.name, &facts.link.primary, facts.link.standby());
    let start_or_retire = |at: &Name, broker: &str| {
        let retire = view.retire_command(facts.link, at, broker);
        format!("start the broker (causeway instance test {at}); if it is gone for good: {retire}")
    };
    let follow_group = |group: &str| {
        format!("unless its own consumers have read them at {to}: causeway link resync-group {name} {group}")
    };
    let lacks_queues = facts.instances.proof.known().is_some_and(|proof| proof.lacks_queues);
    Some(match finding {
        PrimaryBrokersAway(away, _) => start_or_retire(from, away.first()?),
        NameServersSilent(_) => {
            format!(
                "start them; if they are gone for good, remove them at the brokers, and list only the others: \
                 causeway instance update {from} --name-server HOST:PORT"
            )
        }
        StandbyBrokersAway(away) => start_or_retire(to, away.first()?),
        PrimaryAway(_) | RuleWaits(_) => format!("if {from} is lost: causeway link failover {name} --to {to}"),
        PrimaryUnopened(_) | PrimaryUnknown(_) | TopicsUnknown(_) => format!("causeway instance test {from}"),
        StandbyUnusable(_) | StandbyImpaired(_) if lacks_queues && view.hosted(to).is_some() => {
            format!("if the vendor has removed queues: causeway link refill {name}")
        }
        StandbyImpaired(_) if lacks_queues => format!("causeway link drift {name}"),
        StandbyAway(_) | StandbyUnusable(_) | StandbyImpaired(_) | StandbyUnknown(_) | StandbyRisks(_)
        | StandbyEmpty | RtoMissed(_) => format!("causeway instance test {to}"),
        LinkPaused => format!("causeway link resume {name}"),
        NoTopics | TopicsLeftOut(..) | TopicsNew(_) | WayBackMissing(_) | Comparing(_) | LagUnknown | RpoMissed(_) => {
            format!("causeway link show {name}")
        }
        TopicsStopped(streams) | TopicsInterrupted(streams) => {
            let show = format!("causeway stream show {}", streams.names.first()?);
            let silent = facts.instances.silent_with_delayed.as_ref().map(|(at, broker)| start_or_retire(at, broker));
            listed([show].into_iter().chain(leave_out(facts).or(silent)))
        }
        WayBackInterrupted(streams) => {
            let show = format!("causeway stream show {}", streams.names.first()?);
            let refill = || format!("if a broker of {from} no longer has the topic: causeway link refill {name}");
            listed([show].into_iter().chain(way_back_lacks_queue(facts).then(refill)))
        }
        QueuesEnded(_) => {
            format!("make their queues readable again, or give them up: causeway link retire-queues {name}")
        }
        LongBacklog(..) => "wait until they have caught up, or allow for that in --deadline-seconds".to_owned(),
        TopicsBehind(_) | NewQueues(_) | Filling(_) => "wait until they have caught up".to_owned(),
        QueuesUnreadable(..) | SettingsDiffer(_) | SettingsUnknown(_) => format!("causeway link drift {name}"),
        TopicsClosed(_) => "unless you closed them, give them the write permission: mqadmin updateTopicPerm".to_owned(),

        CopiesMissing(_) if question == Question::Finish => {
            "compare them with `causeway link verify`, consume them at the old instance, or use --abandon-topic"
                .to_owned()
        }
        StandbyLostMessages(_) | CopiesMissing(_) | SkipsExpired(_) => format!("causeway link refill {name}"),
        PrimaryLostMessages(_) => {
            let fail_over = format!(
                "if its disks were replaced, move to {to}, which then fills it again: causeway link failover {name} \
                 --to {to} --force"
            );
            let stopped = facts.node.streams.iter().find(|stream| stream.condition.state == RunState::Faulted);
            let show = stopped.map(|stream| format!("causeway stream show {}", stream.committed.spec.name));
            // No partition runs, so none can be resolved.
            let is_waiting = stopped.is_none() && facts.asker.whole.is_comparing(facts.link);
            let refill =
                is_waiting.then(|| format!("to compare the queues that are left: causeway link refill {name}"));
            listed([fail_over].into_iter().chain(leave_out(facts)).chain(show).chain(refill))
        }
        StandbyLacksTopics(_) => format!("unless they are copied again within a minute: causeway link refill {name}"),
        CopiesUnknown(at, _) => format!("causeway instance test {at}"),
        CopiesDiffer(streams) => format!("causeway stream verify {}", streams.names.first()?),
        ComparisonInexact(_) => format!("once consumers are past them: causeway link refill {name}"),
        CannotClose(_) => "stop producers yourself: see the guide \"Hosted RocketMQ\"".to_owned(),
        GroupsUnlisted => format!("stop consumers before they move, and check them: causeway link groups {name}"),
        StandbyOpen(_) => format!(
            "if you opened them because {from} is lost: causeway link failover {name} --to {to}; otherwise take the \
             write permission from them"
        ),

        LightQueuesOff => "set enableLmq=true and enableMultiDispatch=true at the brokers of the standby".to_owned(),
        OrderDiffers(_) => "set the same at both instances: mqadmin updateOrderConf".to_owned(),
        ElectionsUndoMoves(_) => format!("check the topics after each move: causeway link readiness {name}"),
        ReplicasHideMessages(_) => "empty it before it leads: see the guide \"When something stops\"".to_owned(),
        UsersRefused(_) => format!("causeway link sync-settings {name} --with-users"),
        UsersUnknown(_) if view.hosted(from).or(view.hosted(to)).is_some() => {
            format!("create the users of applications at {to} yourself")
        }
        AdminsRefused(_) | UsersUnknown(_) | PasswordsUnknown(_) => format!("causeway link drift {name} --with-users"),
        SkipsNeverCopied(_) | SkipsUncounted(_) => format!("let the group consume them at {from} first"),
        SkipsAhead(counts) => follow_group(&counts.first()?.0),
        GroupsAtStandby(groups) => follow_group(groups.first()?),
        SkipsUnselected(_) => {
            format!("let the group consume them at {from} first, or select it with causeway link update")
        }
        SkipsUnsynced(_) | GroupsNotSynced(_) if view.named_only(to).is_some() => {
            format!("if {to} lacks the group, create it there, and name it with --group; causeway link groups {name}")
        }
        GroupsRepeat(groups, _) => format!(
            "once a group has stopped with no message unacknowledged: causeway link resync-group {name} {} --committed",
            groups.first()?
        ),
        SkipsUnsynced(_) | SkipsUnknown(_) | GroupsNotSynced(_) => {
            format!("causeway link groups {name}")
        }
        NoGroups => format!("causeway link update {name} --group '*'"),
        ClientsAffected(_) | ClientsUnknown(_) => format!("causeway link clients {name}"),
        TransactionsOpen(_) | TransactionsUnknown => "see the guide \"Switchover and failover\"".to_owned(),
        DeadLettersUnprotected(_, letters) => protection::dead_letter_advice(facts, letters)?,
        DelayedUnprotected(_) => protection::delayed_advice(facts)?,

        NoMajority(_) => by_hand(facts.link),
        MajorityAtPrimary(_) => "place a majority of voters elsewhere".to_owned(),
        VotersAway(_) => "causeway cluster nodes".to_owned(),
        RegionsUnknown(_) => "set node.region in the configuration of each node".to_owned(),
        Moving => format!("wait for it, or end it: causeway link abort {name}"),
        NotRehearsed(_) => format!("causeway link switchover {name} --to {to} --dry-run"),
        LeftBehind(_) => format!("causeway link moves {name}"),
        RoutesInOneRegion(_) | RoutesNeedStandby => {
            "serve routes in both regions, and place a voter in a third one".to_owned()
        }
        RuleWithoutObserver => "place a voter there".to_owned(),
        GroupsElsewhere(at, _) => format!("let them finish their backlog at {at} before they move"),
        BusesStay(_) => {
            "name their topics at the source of a one-way link that copies them without a filter or transform"
                .to_owned()
        }
        StreamsStay(_) => {
            "use an event stream, which switches with the link: see the guide \"Switchover and failover\"".to_owned()
        }
        Spare | SpareUnconnected | SpareLeavesTopics(_) | LinksConflict(_) | LinkStays(_) | CopiesFromStandby(_)
        | OriginAnswers(_) | CannotFollow(_) => "causeway explain CWY-0132".to_owned(),
        PrimaryAnswers
        | WayBackStopped(_)
        | Undecided(_)
        | TopicsFiltered(_)
        | RetriesStay
        | DelayedUndeliverable(..)
        | DelayedUnknown(_) => return None,
    })
}

fn all_answer(silent: &Fact<Vec<String>>) -> bool {
    silent.known().is_some_and(Vec::is_empty)
}

/// True if all brokers answer, and yet a partition that copies to the primary cannot reach its queue.
fn way_back_lacks_queue(Facts { link, node, instances, .. }: &Facts<'_>) -> bool {
    let back = node.streams.iter().filter(|stream| stream.committed.spec.target.instance == link.primary);
    let mut codes = back.flat_map(StreamSurvey::current).filter_map(|part| part.figures.as_ref()?.condition.code);
    all_answer(&instances.silent_at_primary)
        && all_answer(&instances.silent_at_standby)
        && codes.any(|code| code == ErrorCode::Unreachable)
}

/// The command for topics that the primary lacks at all or some of its brokers.
fn leave_out(facts: &Facts<'_>) -> Option<String> {
    exclude_missing(facts).or_else(|| facts.outgoing().find_map(|stream| retire_missing(facts, stream)))
}

/// The command that leaves out the topics that are gone. It has to repeat earlier exclusions.
fn exclude_missing(facts @ Facts { link, node, .. }: &Facts<'_>) -> Option<String> {
    let missing = facts.outgoing().filter_map(|stream| {
        let topic = &stream.committed.link.as_ref()?.topic;
        let is_missing =
            facts.instances.primary.known().is_some_and(|at| at.missing.contains(&stream.committed.spec.source.topic));
        ((node.topics.gone.contains(topic) || is_missing) && is_ordinary(topic)).then_some(topic)
    });
    let missing = Vec::from_iter(missing.take(MOST_DETAILS));
    missing.first()?;
    let patterns = link.spec.topics.exclude.iter().map(ToString::to_string).chain(missing.into_iter().cloned());
    let flags = Vec::from_iter(patterns.map(|pattern| format!("--exclude '{pattern}'"))).join(" ");
    Some(format!("if you deleted these topics: causeway link update {} {flags}", link.spec.name))
}

/// The command that gives up a stream's queues at brokers without its topic.
fn retire_missing(facts: &Facts<'_>, stream: &StreamSurvey<'_>) -> Option<String> {
    let (name, primary) = (&stream.committed.spec.name, facts.instances.primary.known());
    let missing = stream.current().filter(|part| {
        primary.is_some_and(|at| at.without_topic.contains(part.id))
            || part.figures.as_ref().and_then(|now| now.condition.code) == Some(ErrorCode::TopicMissing)
    });
    let flags = Vec::from_iter(missing.map(|part| format!("--queue {}", part.id.source))).join(" ");
    (!flags.is_empty())
        .then(|| format!("if a broker has lost the topic for good: causeway stream retire-queues {name} {flags}"))
}

/// Joins the first details, and counts the others.
fn listed(details: impl IntoIterator<Item = String>) -> String {
    let mut details = details.into_iter();
    let mut first = Vec::from_iter(details.by_ref().take(MOST_DETAILS));
    first.extend(Some(details.count()).filter(|more| *more > 0).map(|more| format!("{more} more")));
    first.join("; ")
}

fn by_group(counts: &Counts, sentence: impl Fn(&str, String) -> String) -> String {
    listed(counts.iter().map(|(group, count)| sentence(group, counted(*count, "message"))))
}

/// Names a link if the user may see it.
pub(crate) fn link(asker: Asker<'_>, name: &Name) -> String {
    if asker.view.links.contains_key(name) { format!("link {name}") } else { "another link".to_owned() }
}

impl Streams {
    fn named(&self) -> String {
        named(&self.names)
    }

    fn are(&self) -> String {
        is_or_are(self.names.len(), "topic")
    }

    fn explain(&self, message: String) -> String {
        listed([message].into_iter().chain(self.why.clone()))
    }
}

impl Goal {
    pub(crate) fn sentence(&self, what: &str) -> String {
        let objective = seconds(self.objective);
        match self.measured.map(seconds) {
            Some(measured) if self.is_met() => format!("the {what} of {measured} meets the objective of {objective}"),
            Some(measured) => format!("the {what} of {measured} misses the objective of {objective}"),
            None => format!("the {what} is not known, and may miss the objective of {objective}"),
        }
    }
}

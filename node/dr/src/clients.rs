//! Producers and consumers of a link: whether they follow a move, and what it would mean for them.

mod following;

use std::collections::BTreeSet;

use causeway_api::clients::{ClientKind, ClientList, ClientView};
use causeway_core::link::{Direction, Link};
use causeway_core::name::Name;
use causeway_core::node::Node;
use causeway_core::state::State;
use causeway_runtime::group_names::{GroupNames, is_kept};

use crate::context::{Asker, Context};
use crate::links::census::Member;
use crate::links::scope::all_topics_at;
use crate::text::{counted, named};

/// Maximum number of clients in a list.
const MAXIMUM_LISTED: usize = 10_000;

/// The clients of a link at both of its instances.
#[derive(Debug, Default)]
pub struct Clients {
    /// Each with whether the user may see it.
    all: Vec<(ClientView, bool)>,
    /// Reasons why there may be more.
    pub(crate) missing: Vec<String>,
}

fn serves(view: &State, instance: &Name, link: &Link) -> bool {
    *instance == link.spec.source || view.links_serving(instance).iter().any(|served| served.id == link.id)
}

/// Nodes that serve the routes of a link.
pub(crate) fn name_servers<'a>(context: &Context, view: &'a State, link: &Link) -> Vec<&'a Node> {
    let reports = context.nodes.all().into_iter();
    let serving = reports.filter(|(_, report)| {
        report.followers.as_ref().is_some_and(|followers| serves(view, &followers.instance, link))
    });
    serving.filter_map(|(id, _)| view.nodes.get(&id)).filter(|_| link.spec.direction == Direction::OneWay).collect()
}

impl Clients {
    /// Asks both instances.
    pub async fn of(context: &Context, asker: Asker<'_>, link: &Link) -> Self {
        let instances = [&link.primary, link.standby()];
        let [primary, standby] = instances.map(|at| context.links.clients.of(&context.instances, at, asker.since));
        let censuses: [_; 2] = tokio::join!(primary, standby).into();
        let members: Vec<&Member> = censuses.iter().flat_map(|census| &census.members).collect();
        let mut follows = follows(context, asker.whole, link, &members).into_iter();
        // Only the instance at which a consumer pops may know that it does.
        let popping = members.iter().filter(|member| member.kind == ClientKind::Pop);
        let popping: BTreeSet<_> = popping.map(|member| (&member.group, &member.client.id)).collect();
        let of_link: BTreeSet<&String> = link.homes.keys().map(|place| &place.group).collect();
        let mut clients = Self::default();
        for (instance, census) in instances.into_iter().zip(&censuses) {
            let (topics, names) =
                (all_topics_at(asker.whole, link, instance), GroupNames::of(context.instances.spec(instance)));
            for (member, follows) in census.members.iter().zip(&mut follows) {
                let Some(group) = names.own(&member.group) else { continue };
                let is_producer = member.kind == ClientKind::Producer;
                let is_known = !is_producer
                    && if member.topics.is_empty() {
                        of_link.contains(&group)
                    } else {
                        !member.topics.is_disjoint(&topics)
                    };
                // Brokers do not tell the topics of these, so they may be the link's.
                if is_known || is_producer || member.kind == ClientKind::Assigned && is_kept(link, &group) {
                    let pops = !is_producer && popping.contains(&(&member.group, &member.client.id));
                    let member = Member { kind: if pops { ClientKind::Pop } else { member.kind }, ..member.clone() };
                    clients
                        .all
                        .push((shown(link, instance, member, group, follows), is_known || asker.sees_everything));
                }
            }
            clients.missing.extend(census.missing.iter().cloned());
        }
        clients
    }

    /// The clients that the user may see.
    #[must_use]
    pub fn list(self) -> ClientList {
        let (count, mut missing) = (self.all.len(), self.missing);
        let mut items: Vec<ClientView> =
            self.all.into_iter().filter_map(|(client, is_seen)| is_seen.then_some(client)).collect();
        missing.extend(
            (items.len() < count)
                .then(|| "clients whose topics are not known are shown only to users without limits".to_owned()),
        );
        missing.extend(
            (items.len() > MAXIMUM_LISTED).then(|| format!("only the first {MAXIMUM_LISTED} clients are listed")),
        );
        items.truncate(MAXIMUM_LISTED);
        ClientList { items, missing }
    }

    /// Clients at an instance.
    pub(crate) fn at<'a>(&'a self, instance: &'a Name) -> impl Iterator<Item = &'a ClientView> {
        self.all.iter().map(|(client, _)| client).filter(move |client| client.instance == *instance)
    }

    /// Names some clients of an instance, and counts those that the user may not see. None if there are none.
    pub(crate) fn named(&self, instance: &Name, is_meant: impl Fn(&ClientView) -> bool) -> Option<String> {
        let meant = self.all.iter().filter(|(client, _)| client.instance == *instance && is_meant(client));
        let (seen, unseen): (Vec<_>, Vec<_>) = meant.partition(|(_, is_seen)| *is_seen);
        let label = |client: &ClientView| format!("{}@{}", client.group, client.address.as_ref().unwrap_or(&client.id));
        let labels: BTreeSet<String> = seen.into_iter().map(|(client, _)| label(client)).collect();
        let others = (!unseen.is_empty()).then(|| counted(unseen.len(), "client"));
        Some(named(labels.into_iter().chain(others))).filter(|text| !text.is_empty())
    }

    /// One sentence for each consequence of a move, with the clients of an instance that it concerns.
    pub(crate) fn consequences(&self, instance: &Name) -> Vec<String> {
        let reasons: BTreeSet<&String> = self.at(instance).filter_map(|client| client.why.as_ref()).collect();
        let sentence =
            |why| Some(format!("{}: {why}", self.named(instance, |client| client.why.as_ref() == Some(why))?));
        reasons.into_iter().filter_map(sentence).collect()
    }

    /// Reason why a switchover has to wait for all producers; none if each client can be handed over in order.
    #[must_use]
    pub fn reason_to_wait(&self, link: &Link) -> Option<String> {
        let at = &link.primary;
        // Consumers that assign their queues stay where they are in any case.
        if let Some(named) =
            self.named(at, |client| client.follows != Some(true) && client.kind != ClientKind::Assigned)
        {
            return Some(format!("these clients are not known to follow: {named}"));
        }
        let keeps_order = |client: &ClientView| match client.language.as_deref() {
            Some("JAVA") => true,
            Some("CPP") => client.kind == ClientKind::Producer,
            _ => false,
        };
        if let Some(named) = self.named(at, |client| !keeps_order(client)) {
            return Some(format!("these clients keep their order only with a pause: {named}"));
        }
        let nobody = || {
            self.at(at).next().is_none().then(|| format!("{at} lists no clients, so unlisted producers may still send"))
        };
        self.missing.first().cloned().or_else(nobody)
    }
}

/// For each member: whether the nodes lead it to the link's primary.
fn follows(context: &Context, view: &State, link: &Link, members: &[&Member]) -> Vec<Option<bool>> {
    let reports = context.nodes.all();
    let lists = || {
        reports
            .values()
            .filter_map(|report| report.followers.as_ref())
            .filter(|list| serves(view, &list.instance, link))
    };
    let is_whole = view.nodes.keys().all(|id| reports.contains_key(id)) && !lists().any(|list| list.has_more);
    // Nodes serve neither renamed topics nor the routes of proxies.
    let is_served = link.spec.direction == Direction::OneWay
        && view
            .selected_streams_from(link, &link.spec.source)
            .all(|stream| stream.spec.source.topic == stream.spec.target.topic)
        && view.instances.get(&link.spec.target).is_some_and(|target| target.spec.administration.is_empty())
        && link.ends().into_iter().all(|at| view.hosted(at).is_none());
    let followers: Vec<_> = lists().map(|list| list.clients.as_slice()).filter(|_| is_served).collect();
    following::infer(members, &followers, is_whole || !is_served)
}

fn shown(link: &Link, instance: &Name, member: Member, group: String, follows: Option<bool>) -> ClientView {
    let Member { kind, client, .. } = member;
    let language = Some(client.language).filter(|language| !language.is_empty());
    let (instance, address) = (instance.clone(), client.ip.map(|ip| ip.to_string()));
    let shown = ClientView {
        instance,
        group,
        id: client.id,
        address,
        language,
        version: client.version,
        kind,
        follows,
        why: None,
    };
    ClientView { why: consequence(link, &shown).map(str::to_owned), ..shown }
}

/// True for a consumer that waits minutes for brokers that drop packets (apache/rocketmq #3143).
pub(crate) fn is_slow(client: &ClientView) -> bool {
    client.kind != ClientKind::Producer
        && client.language.as_deref() == Some("JAVA")
        && client.version.as_ref().is_none_or(|version| version.starts_with('4'))
}

/// What a move costs a client, beyond a restart if it does not follow.
fn consequence(link: &Link, client: &ClientView) -> Option<&'static str> {
    let may_follow = client.follows != Some(false);
    let is_java = client.language.as_deref() == Some("JAVA");
    match client.kind {
        ClientKind::Producer => None,
        ClientKind::Broadcasting if may_follow && is_java => Some(
            "it keeps its own offsets, so it reads on at its instance after a switchover, and skips or repeats \
             messages \
             after a failover",
        ),
        ClientKind::Broadcasting => {
            Some("it keeps its own offsets, and skips or repeats messages at the other instance")
        }
        _ if !is_kept(link, &client.group) => Some("the link does not sync the offsets of its group"),
        ClientKind::Assigned | ClientKind::Pop if may_follow => Some(
            "it reads on at its instance after a switchover, and gets nothing after a failover until you start it with \
             the name servers of the new primary",
        ),
        _ if may_follow && is_slow(client) => Some("clients of 4.x pause for minutes if the lost region drops packets"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use causeway_test_support::two_streams::{name, with_a_link};

    use super::*;

    fn client(kind: ClientKind, language: &str, follows: Option<bool>) -> ClientView {
        ClientView {
            instance: name("qingdao"),
            group: "shop".to_owned(),
            id: "a".to_owned(),
            address: Some("10.0.0.1".to_owned()),
            language: Some(language.to_owned()),
            version: Some("5.5.0".to_owned()),
            kind,
            follows,
            why: None,
        }
    }

    #[test]
    fn a_switchover_waits_unless_every_client_is_known_to_follow_in_order() {
        let link = &with_a_link().links[&name("dr")];
        let sound = (client(ClientKind::Push, "JAVA", Some(true)), true);
        let beside =
            |other| Clients { all: vec![sound.clone(), (other, true)], missing: Vec::new() }.reason_to_wait(link);
        assert_eq!(beside(client(ClientKind::Producer, "CPP", Some(true))), None);
        assert_eq!(beside(ClientView { instance: name("hohhot"), ..client(ClientKind::Push, "GO", None) }), None);
        for (language, follows) in [("JAVA", Some(false)), ("JAVA", None), ("GO", Some(true))] {
            assert!(beside(client(ClientKind::Producer, language, follows)).unwrap().ends_with("shop@10.0.0.1"));
        }
        assert!(Clients::default().reason_to_wait(link).is_some());
        assert!(Clients { all: vec![sound], missing: vec!["away".to_owned()] }.reason_to_wait(link).is_some());
    }

    #[test]
    fn a_limited_user_learns_only_the_number_of_other_clients() {
        let clients =
            Clients { all: vec![(client(ClientKind::Producer, "JAVA", Some(false)), false)], missing: Vec::new() };
        assert!(clients.reason_to_wait(&with_a_link().links[&name("dr")]).unwrap().ends_with(": 1 client"));
        let list = clients.list();
        assert_eq!((list.items.len(), list.missing.len()), (0, 1));
    }
}

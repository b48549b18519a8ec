//! Reads the facts that the [judge](crate::judge) needs. Each is known, unknown with a cause, or was not asked for.
//! Every read has a timeout.

mod delayed;
pub mod proof;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use causeway_api::clients::{ClientKind, ClientView};
use causeway_core::ids::{NodeId, Timestamp};
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::node::Node;
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_replication::overlap::open_partitions;
use causeway_replication::request_error::RequestError;
use causeway_runtime::status::survey::{StreamSurvey, survey_one_for};
use futures::future::join_all;
use tokio::time::Instant;

use self::proof::{Proof, prove};
use crate::clients::{Clients, name_servers};
use crate::context::{Asker, Context};
use crate::delayed::backlog::Waiting;
use crate::group_list::{self, Groups};
use crate::health::Observed;
use crate::links::board;
use crate::links::content;
use crate::links::liveness::{answering_brokers, in_time};
use crate::settings::admission::{self, Admission};
use crate::settings::own_groups::keep_own_groups;
use crate::settings::{self, Difference, Scope};
use crate::summary;
use crate::topics::primary::{self, Primary};

/// Time in which all facts are read.
const TIMEOUT: Duration = Duration::from_secs(40);

/// Time after which a failover goes on without the remaining facts.
pub(crate) const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub enum Fact<T> {
    #[default]
    NotAsked,
    Known(T),
    Unknown(RequestError),
}

impl<T> Fact<T> {
    pub fn known(&self) -> Option<&T> {
        if let Self::Known(value) = self { Some(value) } else { None }
    }

    pub fn failure(&self) -> Option<&RequestError> {
        if let Self::Unknown(failure) = self { Some(failure) } else { None }
    }

    /// Boxes the read, because all of them together are too large for the stack of a request.
    fn read(deadline: Instant, read: impl Future<Output = Result<T, RequestError>>) -> impl Future<Output = Self> {
        let read = Box::pin(read);
        async move { in_time(deadline, read).await.map_or_else(Self::Unknown, Self::Known) }
    }
}

/// Brokers that answer, by instance. An instance is asked once, however many links use it.
#[derive(Debug)]
pub struct Liveness(BTreeMap<Name, Result<BTreeSet<String>, RequestError>>);

impl Liveness {
    /// Asks the instances of these links, and those from which other links copy to their primaries.
    pub async fn of(context: &Context, whole: &State, links: &[&Link]) -> Self {
        let before = links.iter().flat_map(|link| whole.links_before(link)).map(|before| &before.primary);
        let instances: BTreeSet<&Name> = links.iter().flat_map(|link| link.ends()).chain(before).collect();
        let asked = instances
            .into_iter()
            .map(|at| async move { (at.clone(), answering_brokers(&context.instances, whole, at).await) });
        Self(join_all(asked).await.into_iter().collect())
    }

    /// Asks nothing. Leaves out the instances whose health is not known.
    pub(crate) fn observed(instances: &BTreeMap<Name, Observed>) -> Self {
        let known = instances.iter().filter_map(|(name, observed)| match observed {
            Observed::Answers(brokers) => Some((name.clone(), Ok(brokers.clone()))),
            Observed::Silent(failure, _) => Some((name.clone(), Err(failure.clone()))),
            Observed::Unreached(_) | Observed::Unknown(_) => None,
        });
        Self(known.collect())
    }

    /// The facts of a link that need no further request.
    pub(crate) fn facts(&self, whole: &State, link: &Link) -> InstanceFacts {
        let mut before = whole.links_before(link).into_iter().map(|before| &before.primary);
        InstanceFacts {
            silent_at_primary: self.silent(whole, link, &link.primary),
            silent_at_standby: self.silent(whole, link, link.standby()),
            silent_with_delayed: self.silent_with_delayed(whole, link),
            alive_before: before.find(|at| self.answers(at)).cloned(),
            ..InstanceFacts::default()
        }
    }

    fn answers(&self, at: &Name) -> bool {
        self.0.get(at).is_some_and(Result::is_ok)
    }

    fn silent(&self, view: &State, link: &Link, at: &Name) -> Fact<Vec<String>> {
        let used =
            (&view.brokers_of_link(link, at) | &undiscovered_brokers(view, link, at)).into_iter().map(str::to_owned);
        match self.0.get(at) {
            Some(Ok(answering)) => Fact::Known(used.filter(|broker| !answering.contains(broker)).collect()),
            Some(Err(failure)) => Fact::Unknown(failure.clone()),
            None => Fact::NotAsked,
        }
    }

    fn silent_with_delayed(&self, view: &State, link: &Link) -> Option<(Name, String)> {
        let streams = view.streams_from(&link.spec.name, &link.primary).filter(|stream| stream.keeps_delayed());
        let partitions = streams.flat_map(|stream| view.partitions_of(stream.id));
        let mut used = partitions.filter(|(_, part)| !part.queue.phase.is_over()).flat_map(|(id, part)| {
            [(&link.primary, part.source_broker(id)), (link.standby(), part.target.broker.as_str())]
        });
        used.find(|(at, broker)| matches!(self.0.get(*at), Some(Ok(answering)) if !answering.contains(*broker)))
            .map(|(at, broker)| (at.clone(), broker.to_owned()))
    }
}

/// Brokers at which only other links have found a link's topics. They may have been away ever since it was created, and
/// a move would leave their topics open.
fn undiscovered_brokers<'a>(view: &'a State, link: &'a Link, at: &'a Name) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    for stream in view.selected_streams_from(link, at).filter(|_| !link.is_closed(at)) {
        for other in view.streams_reading(&stream.spec.source) {
            if view.link_of_stream(other).is_some_and(|of| of.id != link.id && of.spec.selects_stream(other)) {
                let own = BTreeSet::from_iter(view.partitions_of(stream.id).map(|(id, part)| part.source_broker(id)));
                let brokers = open_partitions(view, other).map(|(id, part)| part.source_broker(id));
                found.extend(brokers.filter(|broker| !own.contains(broker)));
            }
        }
    }
    found
}

/// Everything that is known about a link.
#[derive(Debug)]
pub struct Facts<'a> {
    pub asker: Asker<'a>,
    pub link: &'a Link,
    /// The instance that applications leave: the primary, or the old instance of a migration.
    pub from: &'a Name,
    pub now: Timestamp,
    pub node: NodeFacts<'a>,
    pub instances: InstanceFacts,
}

/// Facts in the memory of this node.
#[derive(Debug, Default)]
pub struct NodeFacts<'a> {
    pub streams: Vec<StreamSurvey<'a>>,
    /// Messages a second that the streams from the primary have recently passed.
    pub rate: f64,
    /// Their lag when it was last measured. Only read if the primary is silent.
    pub last_lag: Option<u64>,
    /// Result of the last search for topics.
    pub topics: board::Findings,
    /// See [`board::GroupRemarks::hidden`].
    pub hidden_groups: BTreeSet<String>,
    /// Reason why topics cannot be compared.
    pub comparison: Option<String>,
    /// Reason why the failover rule does not apply to a silent primary.
    pub rule_obstacle: Option<String>,
    pub no_majority: Option<String>,
    pub unreachable: BTreeSet<NodeId>,
    /// Nodes that serve the routes of the link.
    pub name_servers: Vec<&'a Node>,
    /// Nodes without a report, which may have served routes too.
    pub silent: Vec<&'a Node>,
}

/// Facts that brokers and name servers tell.
#[derive(Debug, Default)]
pub struct InstanceFacts {
    /// Brokers of the link that do not answer; unknown if no broker of the instance does.
    pub silent_at_primary: Fact<Vec<String>>,
    pub silent_at_standby: Fact<Vec<String>>,
    /// An instance and its silent broker that the copies of delayed messages need. It may have no topic of the link.
    pub silent_with_delayed: Option<(Name, String)>,
    /// An instance that answers, and from which other links copy to the primary.
    pub alive_before: Option<Name>,
    /// Topics that have lost messages.
    pub lost_at_primary: Fact<Vec<String>>,
    pub lost_at_standby: Fact<Vec<String>>,
    pub primary: Fact<Primary>,
    pub proof: Fact<Proof>,
    pub settings: Fact<Vec<Difference>>,
    pub users: Fact<Admission>,
    pub groups: Fact<Groups>,
    pub clients: Fact<Clients>,
    pub delayed: Fact<Waiting>,
}

impl<'a> Facts<'a> {
    /// Asks no instance.
    pub fn in_memory(context: &Context, asker: Asker<'a>, link: &'a Link) -> Self {
        let streams = asker.view.streams_of_link(&link.spec.name);
        let surveys = streams.map(|one| survey_one_for(asker.audience, asker.view, &context.board, one));
        Self::surveyed(context, asker, link, surveys.collect())
    }

    /// The same for a caller that has surveyed the streams of the link.
    pub(crate) fn surveyed(
        context: &Context,
        asker: Asker<'a>,
        link: &'a Link,
        streams: Vec<StreamSurvey<'a>>,
    ) -> Self {
        let (Asker { whole, view, .. }, reports) = (asker, context.nodes.all());
        let rates = view.selected_streams_from(link, &link.primary).filter_map(|stream| context.rates.rates(stream.id));
        let node = NodeFacts {
            rate: rates.map(|rates| rates.handled_messages).sum(),
            streams,
            last_lag: None,
            topics: summary::findings(context, view, link),
            comparison: context.links.comparison(link.id),
            hidden_groups: context.links.group_remarks(link.id).hidden,
            rule_obstacle: context.links.rule_obstacle(link.id),
            no_majority: context.cluster.no_majority(),
            unreachable: context.cluster.unreachable(),
            name_servers: name_servers(context, whole, link),
            silent: whole.nodes.iter().filter(|(id, _)| !reports.contains_key(id)).map(|(_, node)| node).collect(),
        };
        Self { asker, link, from: &link.primary, now: clock::now(), node, instances: InstanceFacts::default() }
    }

    /// Reads all facts afresh.
    pub async fn of(context: &Context, asker: Asker<'a>, link: &'a Link) -> Self {
        let liveness = Liveness::of(context, asker.whole, &[link]).await;
        Self::with(context, asker, link, &liveness, None).await
    }

    /// Asks only the instances that answer. With the deadline of a `failover`, the primary has to answer wholly.
    pub(crate) async fn with(
        context: &Context,
        asker: Asker<'a>,
        link: &'a Link,
        liveness: &Liveness,
        failover: Option<Instant>,
    ) -> Self {
        let (pool, whole, (from, to)) = (&context.instances, asker.whole, (&link.primary, link.standby()));
        let mut read = liveness.facts(whole, link);
        let asks_primary = read.silent_at_primary.known().is_some_and(|silent| silent.is_empty() || failover.is_none());
        let (asks_standby, deadline) = (liveness.answers(to), failover.unwrap_or_else(|| Instant::now() + TIMEOUT));
        let standby = async {
            if asks_standby {
                (read.proof, read.lost_at_standby) = tokio::join!(
                    Fact::read(deadline, prove(pool, whole, link, to)),
                    Fact::read(deadline, content::lost(pool, whole, link, to)),
                );
            }
        };
        let primary = async {
            if asks_primary {
                (read.primary, read.lost_at_primary) = tokio::join!(
                    Fact::read(deadline, primary::look(pool, whole, link)),
                    Fact::read(deadline, content::lost(pool, whole, link, from)),
                );
            }
        };
        let both = async {
            if asks_primary && asks_standby {
                (read.settings, read.users, read.groups, read.clients, read.delayed) = tokio::join!(
                    Fact::read(deadline, differences(context, asker, link)),
                    Fact::read(deadline, admission::look(pool, whole, link)),
                    Fact::read(deadline, group_list::compare(context, link)),
                    Fact::read(deadline, async { Ok(Clients::of(context, asker, link).await) }),
                    Fact::read(deadline, delayed::look(pool, whole, link)),
                );
            }
        };
        tokio::join!(standby, primary, both);
        let mut facts = Self { instances: read, ..Self::in_memory(context, asker, link) };
        if !asks_primary {
            facts.read_last_lag(context);
        }
        facts
    }

    pub(crate) fn read_last_lag(&mut self, context: &Context) {
        self.node.last_lag = self.outgoing().map(|stream| Some(context.rates.last_lag(stream.committed.id)?.1)).sum();
    }

    /// Known clients of the primary.
    pub(crate) fn clients(&self) -> impl Iterator<Item = &ClientView> {
        self.instances.clients.known().into_iter().flat_map(|clients| clients.at(&self.link.primary))
    }

    /// True if a client of this kind is not known to follow a move.
    pub(crate) fn may_stay(&self, kind: ClientKind) -> bool {
        self.clients().any(|client| client.kind == kind && client.follows != Some(true))
    }

    /// Streams that copy selected topics from the primary.
    pub(crate) fn outgoing(&self) -> impl Iterator<Item = &StreamSurvey<'a>> + Clone {
        self.node.streams.iter().filter(|stream| {
            stream.committed.spec.source.instance == self.link.primary
                && self.link.spec.selects_stream(stream.committed)
        })
    }
}

/// Settings that differ, as far as the user may know of them.
async fn differences(context: &Context, asker: Asker<'_>, link: &Link) -> Result<Vec<Difference>, RequestError> {
    let (ends, mut found) =
        settings::look(&context.instances, asker.whole, link, Scope::Settings, &context.links).await?;
    if !asker.sees_everything {
        keep_own_groups(&ends, asker.view, link, &mut found).await?;
    }
    Ok(found.differences)
}

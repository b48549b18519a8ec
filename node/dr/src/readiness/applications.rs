//! Readiness checks of the applications: their kinds, their open transactions, and the nodes that give them routes.

use std::time::Duration;

use causeway_api::readiness::Check;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::node::Node;
use causeway_core::state::State;

use super::majority::undecidable_without;
use super::warned;
use crate::clients::Clients;
use crate::text::counted;
use crate::topics::primary::Primary;

/// Interval at which clients ask for routes and send heartbeats by default, in seconds.
pub(crate) const ROUTE_INTERVAL: u64 = 30;

/// Time that timeouts at silent brokers add to that, in seconds.
const SILENT_BROKERS: u64 = 15;

/// Names the clients that a move would harm.
pub(super) fn clients(link: &Link, clients: &Clients) -> Check {
    let primary = &link.primary;
    let warnings = [clients.consequences(primary), clients.missing.clone()].concat();
    let otherwise = match (clients.at(primary).count(), clients.named(primary, |client| client.follows != Some(true))) {
        (0, _) => format!("the brokers of {primary} know no client"),
        (_, None) => "every client follows".to_owned(),
        (_, Some(named)) => format!("these clients are not known to follow, so move them yourself: {named}"),
    };
    warned("clients", &warnings, format!("causeway link clients {}", link.spec.name), otherwise)
}

/// Counts the open transactions. No copy of them exists.
pub(super) fn transactions(link: &Link, primary: Option<&Primary>) -> Check {
    let at = &link.primary;
    let warning = match primary.and_then(|primary| primary.transactions) {
        Some(0) => None,
        Some(open) => {
            Some(format!("{} would be missing after a failover until {at} returns", counted(open, "open transaction")))
        }
        None => Some(format!("how many transactions are open at {at} is not known")),
    };
    warned(
        "transactions",
        warning.as_slice(),
        "see the guide \"Switchover and failover\"".to_owned(),
        format!("no transaction is open at {at}"),
    )
}

fn is_near(view: &State, node: &Node, instance: &Name) -> bool {
    view.instances.get(instance).is_some_and(|instance| instance.spec.region == node.region)
}

/// Checks that clients would get routes after the loss of either region; none if no node serves routes.
pub(super) fn routes(view: &State, link: &Link, name_servers: &[&Node]) -> Option<Check> {
    let (primary, standby) = (&link.primary, link.standby());
    let holds_all = |instance: &&Name| name_servers.iter().all(|node| is_near(view, node, instance));
    let mut warnings = Vec::from_iter(
        [primary, standby]
            .into_iter()
            .find(holds_all)
            .map(|at| format!("all nodes that serve routes are in the region of {at}")),
    );
    warnings.extend(undecidable_without(view, standby).map(|_| {
        format!(
            "if the region of {standby} is lost, new clients get no route to {primary} until you run causeway cluster \
             serve-routes"
        )
    }));
    let advice = "serve routes in both regions, and place a voter in a third one".to_owned();
    (!name_servers.is_empty())
        .then(|| warned("routes", &warnings, advice, "clients get routes after the loss of either region".to_owned()))
}

/// Time in which following producers learn of a failover if the primary's region drops packets. Each silent node can
/// cost them a round of requests.
pub(crate) fn noticed_within(view: &State, link: &Link, name_servers: &[&Node]) -> Duration {
    let lost =
        name_servers.iter().filter(|node| is_near(view, node, &link.primary)).map(|_| ROUTE_INTERVAL).sum::<u64>();
    Duration::from_secs(if name_servers.is_empty() { 0 } else { ROUTE_INTERVAL + SILENT_BROKERS + lost })
}

/// What no check covers.
pub(super) fn uncovered(link: &Link) -> Vec<String> {
    let standby = link.standby();
    vec![
        format!("whether applications reach {standby}, and whether it can carry their load"),
        format!("their users and rights there: causeway link drift {} --with-users", link.spec.name),
        format!("proxies, and name servers that are not listed for {standby}"),
        "the time that you take to move clients which do not follow".to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use causeway_api::readiness::Verdict;
    use causeway_core::ids::NodeId;
    use causeway_test_support::two_streams::{Replica, name, with_a_link};

    use super::*;

    #[test]
    fn routes_have_to_survive_the_loss_of_the_standby_too() {
        let node = Replica::with_partitions(0).state.nodes.into_values().next().unwrap();
        let checked = |regions: [&str; 3], serving: usize| {
            let mut view = with_a_link();
            view.nodes =
                (1..).map(NodeId).zip(regions.map(|region| Node { region: name(region), ..node.clone() })).collect();
            let (link, serving) = (&view.links[&name("dr")], Vec::from_iter(view.nodes.values().take(serving)));
            (routes(&view, link, &serving).map(|check| check.verdict), noticed_within(&view, link, &serving).as_secs())
        };
        assert_eq!(checked(["qingdao", "hohhot", "hohhot"], 0), (None, 0));
        assert_eq!(checked(["qingdao", "hohhot", "hohhot"], 3), (Some(Verdict::AtRisk), 75));
        assert_eq!(checked(["qingdao", "hohhot", "beijing"], 2), (Some(Verdict::Ready), 75));
        assert_eq!(checked(["hohhot", "qingdao", "beijing"], 1), (Some(Verdict::AtRisk), 45));
    }
}

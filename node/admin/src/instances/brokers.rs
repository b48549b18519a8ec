//! `/v1/instances/NAME/brokers/BROKER`: decisions about brokers that cannot be recognised by what they store.

use actix_web::HttpRequest;
use actix_web::web::{Data, Path};
use causeway_api::change::{ChangePlan, ChangeQuery};
use causeway_api::instance::RenameBrokerQuery;
use causeway_core::command::{BrokerChange, CURRENT_VERSION, Command, Envelope, RenamedBroker};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::KnownBroker;
use causeway_core::outcome::{Outcome, Refusal};
use causeway_core::state::State;
use causeway_replication::clock;
use causeway_runtime::connections::known_brokers::cluster_of;
use causeway_runtime::supervisor::recognition::is_used;

use crate::http::answer::{Answer, Error, json};
use crate::http::body::read_query;
use crate::http::identity::Identity;
use crate::http::permission::Permission;
use crate::http::routing::Route;
use crate::instances::find;
use crate::state::AppState;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/instances/{name}/brokers/{broker}:accept", accept, Permission::Admin)
            .query::<ChangeQuery>()
            .answer::<ChangePlan>(),
        Route::post("/v1/instances/{name}/brokers/{broker}:rename", rename, Permission::Admin)
            .query::<RenameBrokerQuery>()
            .answer::<ChangePlan>(),
    ]
}

/// Records a broker without the messages that identified its previous store.
async fn accept(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<(String, String)>) -> Answer {
    let query: ChangeQuery = read_query(&request)?;
    let (name, broker) = path.into_inner();
    let view = site.context.cluster.view();
    let instance = find(&view, &name)?;
    let before = instance.brokers.get(&broker).cloned();
    let known = before.as_ref().map(|known| known.cluster.as_str());
    let cluster = known.or(cluster_of(instance)).unwrap_or_default().to_owned();
    let change = |before, after| BrokerChange { name: broker.clone(), before, after };
    let mut brokers: Vec<BrokerChange> = before.into_iter().map(|before| change(Some(before), None)).collect();
    brokers.push(change(None, Some(KnownBroker { cluster, marks: Vec::new() })));
    if !query.dry_run {
        let command = Command::NoteBrokers { instance: instance.identity, brokers };
        if let Outcome::Recorded { refused: 1.. } = site.change(&who, command).await? {
            return Err(Error::Refused(Refusal::BrokerChanged(broker)));
        }
        tracing::info!(instance = %name, %broker, "a broker was accepted as it is");
    }
    let would = if query.dry_run { "would be" } else { "was" };
    let effects = vec![format!("broker {broker} of instance {name} {would} accepted with its present store")];
    Ok(json(&ChangePlan { dry_run: query.dry_run, effects }))
}

/// Records that a broker has another name.
async fn rename(site: Data<AppState>, who: Identity, request: HttpRequest, path: Path<(String, String)>) -> Answer {
    let query: RenameBrokerQuery = read_query(&request)?;
    let (name, broker) = path.into_inner();
    let view = site.context.cluster.view();
    let instance = find(&view, &name)?;
    let recorded = instance.brokers.get(&broker).cloned();
    if recorded.is_none() && !is_used(&view, instance, &broker) {
        let known: Vec<&str> = instance.brokers.keys().map(String::as_str).collect();
        let known =
            if known.is_empty() { "none is known yet".to_owned() } else { format!("known: {}", known.join(", ")) };
        let message = format!("instance {name} has no broker {broker}; {known}");
        return Err(Error::field(ErrorCode::InvalidRequest, "broker", message));
    }
    let (to, identity) = (query.to, instance.identity);
    if to.trim().is_empty() {
        return Err(Error::field(ErrorCode::InvalidRequest, "to", "name the broker as the name servers list it now"));
    }
    let mut commands = Vec::new();
    if recorded.is_none() {
        let first = BrokerChange { name: broker.clone(), before: None, after: Some(KnownBroker::default()) };
        commands.push(Command::NoteBrokers { instance: identity, brokers: vec![first] });
    }
    let renamed = RenamedBroker { from: broker.clone(), to: to.clone(), known: recorded.unwrap_or_default() };
    commands.push(Command::RenameBrokers { instance: identity, brokers: vec![renamed] });
    expect_accepted(&view, &commands)?;
    if !query.dry_run {
        for command in commands {
            site.change(&who, command).await?;
        }
        tracing::info!(instance = %name, %broker, %to, "a broker has another name");
    }
    let go = if query.dry_run { "would continue" } else { "continue" };
    let effects = vec![format!("queues of broker {broker} {go} at broker {to} where they stopped")];
    Ok(json(&ChangePlan { dry_run: query.dry_run, effects }))
}

/// Applies commands to a copy of the state.
fn expect_accepted(view: &State, commands: &[Command]) -> Result<(), Error> {
    let mut copy = view.clone();
    for command in commands {
        let envelope = Envelope { version: CURRENT_VERSION, request: 0, at: clock::now(), command: command.clone() };
        if let Outcome::Refused(refusal) = copy.apply(0, &envelope) {
            return Err(Error::Refused(refusal));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;

    use crate::server::router_tests::{Ask, run};
    use crate::tests::{Fixture, name};

    #[actix_web::test]
    async fn an_operator_says_which_broker_is_which() {
        let fixture = Fixture::with_two_streams();
        let post = |path| Ask(Method::POST, path, None, &[]);
        let asks = vec![
            post("/v1/instances/qingdao/brokers/broker-x:rename?to=broker-b"),
            post("/v1/instances/qingdao/brokers/broker-a:rename?to="),
            post("/v1/instances/qingdao/brokers/broker-a:rename?to=broker-b&dry_run=true"),
            post("/v1/instances/qingdao/brokers/broker-a:rename?to=broker-b"),
            post("/v1/instances/qingdao/brokers/broker-c:accept"),
            post("/v1/instances/qingdao/brokers/broker-b:rename?to=broker-c"),
            post("/v1/instances/qingdao/brokers/broker-b:rename?to=broker-c&dry_run=true"),
        ];
        let answers = run(&fixture, asks).await;
        let statuses: Vec<_> = answers.iter().map(|(status, ..)| status.as_u16()).collect();
        assert_eq!(statuses, [400, 400, 200, 200, 200, 412, 412], "{answers:?}");
        assert_eq!(
            answers[3].2["effects"][0],
            "queues of broker broker-a continue at broker broker-b where they stopped"
        );
        let view = fixture.context().cluster.view();
        let brokers: Vec<&String> = view.instances[&name("qingdao")].brokers.keys().collect();
        assert_eq!(brokers, ["broker-b", "broker-c"]);
        assert!(view.partitions.iter().all(|(id, partition)| partition.source_broker(id) == "broker-b"));
    }
}

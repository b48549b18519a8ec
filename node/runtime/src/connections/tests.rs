use causeway_core::command::Command;
use causeway_core::ids::InstanceIdentity;
use causeway_core::instance::{CredentialReferences, SecretReference};
use causeway_test_support::replica::{Replica, instance, name};

use super::*;

fn instances(state: State) -> (tempfile::TempDir, watch::Sender<Arc<State>>, ClientPool) {
    let directory = tempfile::tempdir().unwrap();
    let secrets = Arc::new(SecretStore::open(directory.path()).unwrap());
    let (sender, view) = watch::channel(Arc::new(state));
    (directory, sender, ClientPool::new(view, secrets, ConnectionSettings::default(), name("default")))
}

#[test]
fn a_changed_instance_gets_another_client_and_an_unknown_one_none() {
    let mut replica = Replica::with_partitions(0);
    let (_directory, view, instances) = instances(replica.state.clone());
    assert!(instances.client(&name("qingdao")).is_ok());
    let versions = |instances: &ClientPool| instances.lock().iter().map(|cached| cached.version).collect::<Vec<_>>();
    let first = replica.state.instances[&name("qingdao")].version;
    assert_eq!(versions(&instances), [first]);

    replica.change_instance("qingdao");
    view.send_replace(Arc::new(replica.state.clone()));
    instances.keep_current(&replica.state);
    assert!(versions(&instances).is_empty());
    assert!(instances.client(&name("qingdao")).is_ok());
    assert_eq!(versions(&instances), [first + 1]);
    assert!(matches!(instances.client(&name("nowhere")), Err(Error::NoSuchInstance(_))));
}

#[test]
fn refused_secrets_and_certificates_are_read_anew_and_an_outage_changes_nothing() {
    let (_directory, _view, instances) = instances(Replica::with_partitions(0).state);
    let (name, other) = (name("qingdao"), name("hohhot"));
    for (failure, kept) in [(ErrorCode::Unreachable, 2), (ErrorCode::InstanceDenied, 1), (ErrorCode::TlsFailed, 1)] {
        assert!(instances.client(&name).is_ok() && instances.client(&other).is_ok());
        instances.forget_refused(&name, failure);
        assert_eq!(instances.lock().len(), kept, "{failure}");
    }
}

#[test]
fn an_instance_that_is_registered_again_never_gets_the_client_of_the_one_before() {
    let mut replica = Replica::with_partitions(0);
    let (_directory, view, instances) = instances(replica.state.clone());
    assert!(instances.client(&name("qingdao")).is_ok());
    replica.delete_stream();
    replica.apply(Command::DeleteInstance { name: name("qingdao") });
    let spec = InstanceSpec { name_servers: vec!["127.0.0.1:2".into()], ..instance("qingdao") };
    replica.apply(Command::put_instance(spec, InstanceIdentity(9), None));
    // `keep_current` has not run yet.
    view.send_replace(Arc::new(replica.state.clone()));
    assert!(instances.client(&name("qingdao")).is_ok());
    let versions: Vec<_> = instances.lock().iter().map(|cached| cached.version).collect();
    assert_eq!(versions, [replica.state.instances[&name("qingdao")].version]);
    assert!(versions[0] > 1, "made anew");
}

#[test]
fn a_missing_secret_is_named_and_never_shown() {
    let (_directory, _view, instances) = instances(State::default());
    let mut spec = instance("qingdao");
    let parts = CredentialReferences {
        access_key: SecretReference::File("/nowhere/access-key".into()),
        secret: SecretReference::File("/nowhere/secret".into()),
        security_token: None,
    };
    spec.credentials = Some(parts.into());
    let Err(error) = instances.unregistered(&spec, ReadFrom::Master) else { panic!("made without credentials") };
    assert_eq!(error.code(), ErrorCode::SecretUnavailable);
    assert!(error.to_string().contains("/nowhere/access-key"), "{error}");
}

#[test]
fn bad_addresses_are_refused_with_a_code() {
    let (_directory, _view, instances) = instances(State::default());
    let mut spec = instance("qingdao");
    spec.name_servers = vec!["no port".into()];
    let refused = instances.unregistered(&spec, ReadFrom::Master).map(drop);
    assert!(matches!(refused, Err(Error::Settings { code: ErrorCode::InvalidRequest, .. })));
}

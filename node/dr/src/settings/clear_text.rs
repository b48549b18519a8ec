//! Checks whether users' passwords could be read in transit. Brokers return them in plain text.

use std::sync::Arc;

use causeway_api::loopback::is_loopback;
use causeway_core::instance::InstanceSpec;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_replication::request_error::RequestError;
use causeway_runtime::connections::{ClientPool, Purpose};

use crate::settings::access::unreported;

/// First instance of a link whose passwords would cross a network in plain text; `None` if neither would.
///
/// # Errors
/// [`RequestError`] if an instance does not return the addresses of its brokers.
pub async fn exposed(instances: &Arc<ClientPool>, view: &State, link: &Link) -> Result<Option<Name>, RequestError> {
    for name in [&link.primary, link.standby()] {
        let Some(instance) = view.instances.get(name) else { continue };
        let client = instances.connect(name, Purpose::Lookup).await?;
        let brokers = client.brokers().await.map_err(unreported(name))?;
        if is_exposed(&instance.spec, brokers.iter().filter_map(|broker| broker.master.as_deref())) {
            return Ok(Some(name.clone()));
        }
    }
    Ok(None)
}

/// A configured network counts as safe: the operator has chosen that route.
pub(crate) fn is_exposed<'a>(spec: &InstanceSpec, mut masters: impl Iterator<Item = &'a str>) -> bool {
    spec.tls.is_none() && spec.network.is_none() && masters.any(|master| !is_here(master))
}

/// True if `host:port` is on this machine. Brokers write IPv6 addresses with or without brackets.
fn is_here(address: &str) -> bool {
    is_loopback(address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']))
}

#[cfg(test)]
mod tests {
    use causeway_core::instance::TlsSpec;
    use causeway_test_support::replica::{instance, name};

    use super::*;

    #[test]
    fn passwords_are_exposed_where_no_tls_no_network_and_no_loopback_protects_them() {
        let plain = instance("qingdao");
        let exposed = |spec: &InstanceSpec, masters: &[&str]| is_exposed(spec, masters.iter().copied());
        assert!(!exposed(&plain, &["127.0.0.1:10911", "localhost:10911", "::1:10911", "[::1]:10911"]));
        for elsewhere in ["10.0.0.5:10911", "broker-a:10911", "2001:db8::1:10911", "127.0.0.1.example.com:10911"] {
            assert!(exposed(&plain, &["127.0.0.1:10911", elsewhere]), "{elsewhere}");
        }
        let tls = TlsSpec {
            certificate_authority_file: "ca.pem".to_owned(),
            certificate_file: None,
            key_file: None,
            server_name: None,
        };
        let protected =
            [InstanceSpec { tls: Some(tls), ..plain.clone() }, InstanceSpec { network: Some(name("vpc-1")), ..plain }];
        assert!(!protected.iter().any(|spec| exposed(spec, &["10.0.0.5:10911"])));
    }
}

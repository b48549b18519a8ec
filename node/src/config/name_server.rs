//! Resolves the section `[name_server]`.

use causeway_name_server::{CertificateFiles, NameServerSettings};
use causeway_rocketmq::address::read_list;

use crate::config::console::require;
use crate::config::resolve::Values;

const LISTEN: &str = "name_server.listen";
const INSTANCE: &str = "name_server.instance";
const ADDRESSES: &str = "name_server.addresses";
const FILES: [&str; 2] = ["name_server.certificate_file", "name_server.key_file"];

pub(super) fn resolve(values: &mut Values<'_>) -> Option<NameServerSettings> {
    let maximum_connections = values.size("name_server.maximum_connections");
    let [listen, instance, addresses] = [LISTEN, INSTANCE, ADDRESSES].map(|path| values.optional_text(path));
    let [chain, key] = FILES.map(|path| values.optional_text(path));
    [&listen, &instance, &addresses, &chain, &key].into_iter().flatten().next()?;
    require(values, &[LISTEN, INSTANCE]);
    if chain.is_some() || key.is_some() {
        require(values, &FILES);
    }
    let certificate = chain.zip(key).map(|(chain, key)| CertificateFiles { chain: chain.into(), key: key.into() });
    let addresses = read_list(addresses.as_slice()).unwrap_or_else(|faults| {
        for invalid in faults {
            values.refuse_unseen(ADDRESSES, &invalid.to_string(), "write each as 10.0.0.5:9876");
        }
        Vec::new()
    });
    let (listen, instance) = (listen.map(|_| values.address(LISTEN)), values.optional_name(INSTANCE));
    Some(NameServerSettings { listen: listen?, instance: instance?, addresses, maximum_connections, certificate })
}

#[cfg(test)]
mod tests {
    use crate::config::parse;

    #[test]
    fn all_faults_of_the_section_are_reported() {
        let faults =
            |lines: &str| parse(&format!("version = 1\n[name_server]\n{lines}"), "f", []).unwrap_err().to_string();
        let reported = faults("addresses = \"10.0.0.1:port\"\ncertificate_file = \"/a.pem\"\n");
        for key in ["name_server.listen", "name_server.instance", "name_server.addresses", "name_server.key_file"] {
            assert!(reported.contains(key), "{reported}");
        }
        let reported = faults("listen = \"here\"\ninstance = \"a b\"\n");
        assert!(reported.contains("IP address") && reported.contains("another name"), "{reported}");
    }
}

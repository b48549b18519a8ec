//! Resolves the section `[name_server]`.

use causeway_name_server::NameServerSettings;
use causeway_rocketmq::address::read_list;

use crate::config::console::require;
use crate::config::resolve::Values;

const LISTEN: &str = "name_server.listen";
const INSTANCE: &str = "name_server.instance";
const ADDRESSES: &str = "name_server.addresses";

pub(super) fn resolve(values: &mut Values<'_>) -> Option<NameServerSettings> {
    let maximum_connections = values.size("name_server.maximum_connections");
    let [listen, instance, addresses] = [LISTEN, INSTANCE, ADDRESSES].map(|path| values.optional_text(path));
    listen.as_ref().or(instance.as_ref()).or(addresses.as_ref())?;
    require(values, &[LISTEN, INSTANCE]);
    let addresses = read_list(addresses.as_slice()).unwrap_or_else(|faults| {
        for invalid in faults {
            values.refuse_unseen(ADDRESSES, &invalid.to_string(), "write each as 10.0.0.5:9876");
        }
        Vec::new()
    });
    let (listen, instance) = (listen.map(|_| values.address(LISTEN)), values.optional_name(INSTANCE));
    Some(NameServerSettings { listen: listen?, instance: instance?, addresses, maximum_connections })
}

#[cfg(test)]
mod tests {
    use crate::config::parse;

    #[test]
    fn all_faults_of_the_section_are_reported() {
        let faults =
            |lines: &str| parse(&format!("version = 1\n[name_server]\n{lines}"), "f", []).unwrap_err().to_string();
        let reported = faults("addresses = \"10.0.0.1:port\"\n");
        for key in ["name_server.listen", "name_server.instance", "name_server.addresses"] {
            assert!(reported.contains(key), "{reported}");
        }
        let reported = faults("listen = \"here\"\ninstance = \"a b\"\n");
        assert!(reported.contains("IP address") && reported.contains("another name"), "{reported}");
    }
}

//! Instances and networks in version 6.

use super::*;

frozen! {
    enum SecretReference = instance::SecretReference { Environment(String), File(String), Sealed(Vec<u8>) };
    struct CredentialReferences = instance::CredentialReferences {
        access_key: SecretReference, secret: SecretReference, security_token: Option<SecretReference>,
    };
    struct TlsSpec = instance::TlsSpec {
        certificate_authority_file: String, certificate_file: Option<String>, key_file: Option<String>,
        server_name: Option<String>,
    };
    enum Protocol = instance::Protocol { Remoting, Grpc };
    struct InstanceSpec = instance::InstanceSpec {
        name: Name, region: Name, name_servers: Vec<String>, protocol: Protocol, administration: Vec<String>,
        credentials: Option<CredentialSource>, tls: Option<TlsSpec>, network: Option<Name>, cluster: Option<String>,
    } later { extensions };
    struct Instance = instance::Instance {
        spec: InstanceSpec, identity: InstanceIdentity, version: u64, created_at: Timestamp,
        brokers: Map<String, KnownBroker>,
    } later { extensions };
    struct StoreMark = instance::StoreMark {
        topic: String, queue: u32, offset: i64, position: i64, stored_at: Timestamp,
    };
    struct KnownBroker = instance::KnownBroker { cluster: String, marks: Vec<StoreMark> };
    enum CredentialSource = instance::CredentialSource { Parts(CredentialReferences), Provider(CredentialProvider) };
    enum CredentialProvider = instance::CredentialProvider {
        Environment(String), File(String), Command(String), Http(String),
    };
    struct NetworkSpec = network::NetworkSpec {
        name: Name, aliases: Vec<String>, paths: Vec<PathSpec>, address_map: Map<String, String>, allow: Vec<String>,
        limits: NetworkLimits,
    } later { extensions };
    struct NetworkLimits = network::NetworkLimits {
        connections_per_host: Option<u32>, new_connections_per_second: Option<u32>, bytes_per_second: Option<u64>,
    };
    struct PathSpec = network::PathSpec {
        region: Option<Name>, proxy: Option<ProxySpec>, source_address: Option<IpAddr>, interface: Option<String>,
    };
    struct ProxySpec = network::ProxySpec {
        protocol: ProxyProtocol, address: String, user: Option<String>, password: Option<SecretReference>,
    };
    enum ProxyProtocol = network::ProxyProtocol { Socks5, Http };
    struct Network = network::Network {
        spec: NetworkSpec, version: u64, connections_changed: u64, created_at: Timestamp,
    } later { extensions };
}

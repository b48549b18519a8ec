//! Keys of the node itself.

use crate::config::keys::{Form, Key, integer, optional, text};

pub(super) const KEYS: &[Key] = &[
    integer(
        "node.id",
        1,
        1,
        i64::MAX,
        "The node's number in its cluster. A number is never used again: a node that lost its data comes back under a \
         new one, in a new data directory.",
    ),
    text("node.name", Form::Name, "node-1", "The node's name in tables, logs and metrics."),
    text("node.region", Form::Name, "default", "The label of the region that the node stands in."),
    text(
        "node.data_directory",
        Form::Path,
        "causeway-data",
        "Holds everything the node must not lose: checkpoints, streams, the key that seals secrets. A relative path is \
         relative to the directory that the node is started in.",
    ),
    optional(
        "node.secret_places",
        Form::Text,
        "\"file:/run/secrets/ env:QD_*\"",
        "Where secrets of instances may be, with spaces between: folders, files, variables, or how variables begin. Who \
         may register instances can have any secret sent to an address of choice that this node reads. Not set: \
         anywhere but in the data directory, /proc, the keys and secrets that this file names for the node itself, and \
         where a token of Causeway or a PEM key is found.",
    ),
    optional(
        "node.credential_providers",
        Form::Text,
        "\"command:/usr/local/bin/qd-credentials http://100.100.100.200/latest/\"",
        "Programs that this node may run and addresses that it may ask for credentials of instances, with spaces \
         between; one that ends with '/' means all that is below. Who may register instances can have any of them run \
         or asked, and nothing else. Not set: none.",
    ),
    optional(
        "node.admin_token_file",
        Form::Path,
        "\"/run/secrets/causeway-token\"",
        "File with the administrator's token: cwy_ and 40 to 256 random letters or digits. Every start of this node \
         makes it the token of the whole cluster. Not set: the first start draws one and prints it.",
    ),
    optional(
        "cluster.listen",
        Form::Address,
        "\"10.0.0.5:7501\"",
        "Address and port where other nodes reach this one. Beyond loopback it needs the three files below. Not set: \
         the node is alone, and founds its cluster at its first start.",
    ),
    optional(
        "cluster.advertise",
        Form::HostAndPort,
        "\"node-1.example:7501\"",
        "How other nodes reach cluster.listen, when it is not the address itself: behind a translation of addresses, \
         or by a name.",
    ),
    optional(
        "cluster.certificate_authority_file",
        Form::Path,
        "\"/etc/causeway/ca.pem\"",
        "PEM file of the certificate authorities that may sign the nodes' certificates. causeway certs init makes one.",
    ),
    optional(
        "cluster.certificate_file",
        Form::Path,
        "\"/etc/causeway/node-1.pem\"",
        "PEM file of this node's certificate chain. Its name has to be NODE.node.causeway, with node.name for NODE. A \
         file that is replaced is read again while the node runs.",
    ),
    optional(
        "cluster.key_file",
        Form::Path,
        "\"/etc/causeway/node-1-key.pem\"",
        "PEM file of the key of certificate_file, readable by its owner only.",
    ),
    text(
        "http.listen",
        Form::Address,
        "127.0.0.1:7500",
        "Address and port of the HTTP interface. Without a certificate only loopback addresses are accepted, because \
         tokens would travel in clear. Port 0 picks a free port.",
    ),
    optional(
        "http.public_url",
        Form::Text,
        "\"https://ops.example/causeway\"",
        "Address that users type, if a reverse proxy stands in front of the node. It may have a path.",
    ),
    optional(
        "http.trusted_proxies",
        Form::Text,
        "\"127.0.0.1, 10.0.0.0/8\"",
        "Addresses and blocks of reverse proxies. Only their X-Forwarded-For names the client.",
    ),
    optional(
        "http.certificate_file",
        Form::Path,
        "\"/etc/causeway/api.pem\"",
        "PEM file of the certificate that the interface shows, with those between it and an authority behind it. With it \
         the interface speaks TLS only. A file that is replaced is read again within a minute.",
    ),
    optional(
        "http.key_file",
        Form::Path,
        "\"/etc/causeway/api-key.pem\"",
        "PEM file of the key of certificate_file, readable by its owner only.",
    ),
    optional(
        "http.client_authority_file",
        Form::Path,
        "\"/etc/causeway/users-ca.pem\"",
        "PEM file of the certificate authorities whose certificates users may show in place of a token. The name in \
         such a certificate is USER.user.causeway; causeway certs issue-user makes one.",
    ),
    integer(
        "connection.connect_timeout_ms",
        3_000,
        10,
        600_000,
        "Longest time for a TCP connection and its TLS handshake.",
    ),
    integer(
        "connection.request_timeout_ms",
        10_000,
        100,
        600_000,
        "Longest time for one answer of a name server or broker, beyond what a long poll adds.",
    ),
    integer(
        "connection.tcp_user_timeout_ms",
        1_300,
        100,
        600_000,
        "How long the kernel keeps bytes that a broker's machine has not taken: then the connection is lost. What a \
         dead owner sent can arrive for so long, so replication.in_flight_timeout_ms has to be longer.",
    ),
    integer(
        "connection.send_connections",
        4,
        1,
        64,
        "Sending connections per broker and thread that copies. The thread's target queues are spread over them, so \
         that one lost connection disturbs few of them.",
    ),
    integer(
        "connection.admin_requests_per_second",
        2_000,
        100,
        100_000,
        "Administrative requests that this node sends to one broker; further ones wait. What is not used is saved for \
         30 seconds. Pulls and sends never wait; of the offsets of groups, only the checks before a write do.",
    ),
    integer(
        "verification.messages_per_second",
        100,
        0,
        1_000_000,
        "Messages that this node reads a second to compare copies with their sources, of both ends and all partitions \
         that it owns. Where more is copied, a sample is compared. 0 turns it off.",
    ),
    integer(
        "schedule.checkpoint_interval_ms",
        400,
        100,
        60_000,
        "Time between two checkpoints. One checkpoint covers all partitions that made progress and costs one disk \
         barrier on every voter, for each node that copies; so shorter means less to read again after a crash and \
         more writes.",
    ),
    integer(
        "schedule.discovery_interval_ms",
        30_000,
        100,
        3_600_000,
        "Time between two looks at each source topic for queues that were added.",
    ),
    integer(
        "schedule.shutdown_grace_ms",
        15_000,
        0,
        600_000,
        "How long a node that stops waits for the answers to sends in flight.",
    ),
    text(
        "log.level",
        Form::LogFilter,
        "info",
        "A level (error, warn, info, debug, trace), or one for each module as in \"info,causeway_replication=debug\".",
    ),
    text(
        "log.format",
        Form::Choice(&["text", "json"]),
        "text",
        "How a line looks: text for people, json for collectors (one object a line).",
    ),
];

#[cfg(test)]
mod tests {
    use causeway_runtime::connections::settings::ConnectionSettings;
    use causeway_runtime::supervisor::checkpoint_keeper::SHORTEST_INTERVAL;

    use super::{Form, KEYS};

    #[test]
    fn no_checkpoint_interval_is_accepted_that_the_keeper_would_not_keep() {
        let key = KEYS.iter().find(|key| key.path == "schedule.checkpoint_interval_ms").unwrap();
        let Form::Integer { minimum, .. } = key.form else { panic!("{:?}", key.form) };
        assert_eq!(u128::try_from(minimum).unwrap(), SHORTEST_INTERVAL.as_millis());
    }

    #[test]
    fn the_defaults_of_connections_are_those_of_the_client() {
        let config = crate::config::parse("version = 1", "defaults", []).expect("valid").config;
        assert_eq!(config.connection, ConnectionSettings::default());
    }
}

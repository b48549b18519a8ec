//! Keys of `[name_server]`.

use crate::config::keys::{Form, Key, integer, optional};

pub(super) const KEYS: &[Key] = &[
    optional(
        "name_server.listen",
        Form::Address,
        "\"0.0.0.0:9876\"",
        "Address for route requests, and for the list of name servers at /rocketmq/nsaddr. Like a name server of \
         RocketMQ, it tells anybody the routes of the instance's topics.",
    ),
    optional(
        "name_server.instance",
        Form::Name,
        "\"qingdao\"",
        "The instance whose name servers applications used so far: the source of their links.",
    ),
    optional(
        "name_server.addresses",
        Form::Text,
        "\"10.0.0.1:9876;10.1.0.1:9876\"",
        "The list of name servers: all nodes with this instance, as applications reach them. Without it, the list has \
         only this node.",
    ),
    optional(
        "name_server.certificate_file",
        Form::Path,
        "\"/etc/causeway/name-server.pem\"",
        "PEM file of the certificate for clients that speak TLS, with its intermediates. Without it, they get a \
         self-signed one. A file that is replaced is read again within a minute.",
    ),
    optional(
        "name_server.key_file",
        Form::Path,
        "\"/etc/causeway/name-server-key.pem\"",
        "PEM file of the key of certificate_file, readable by its owner only.",
    ),
    integer("name_server.maximum_connections", 4_096, 1, 100_000, "Number of clients that are served at a time."),
];

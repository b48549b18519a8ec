//! Keys of `[console]` and `[oidc]`.

use crate::config::keys::{Form, Key, integer, optional, text};

pub(super) const KEYS: &[Key] = &[
    integer("console.session_ms", 43_200_000, 60_000, 2_592_000_000, "Time after which a user has to sign in again."),
    optional(
        "console.prometheus_url",
        Form::Text,
        "\"https://prometheus.example:9090\"",
        "Address of a Prometheus that scrapes the nodes, with what its paths have before /api/v1. With it, charts reach \
         further back than an hour.",
    ),
    optional(
        "console.prometheus_labels",
        Form::Text,
        "'job=\"causeway\"'",
        "Label matchers that select the series of this cluster, if that Prometheus has those of others too.",
    ),
    optional(
        "console.prometheus_credential",
        Form::SecretReference,
        "\"file:/run/secrets/prometheus\"",
        "The whole value of the header Authorization for it, as in \"Bearer ...\": env:NAME or file:/path.",
    ),
    optional(
        "console.certificate_authority_file",
        Form::Path,
        "\"/etc/causeway/company-ca.pem\"",
        "PEM file of the authorities that may sign the certificates of Prometheus and of oidc.issuer. Not set: those of \
         the system.",
    ),
    optional(
        "oidc.issuer",
        Form::Text,
        "\"https://id.example/realms/ops\"",
        "Address of the provider, with what its paths have before /.well-known/openid-configuration.",
    ),
    optional(
        "oidc.client_id",
        Form::Text,
        "\"causeway\"",
        "Id of the client at the provider. Its redirect address is that of this node with /sign-on/callback.",
    ),
    optional(
        "oidc.client_secret",
        Form::SecretReference,
        "\"file:/run/secrets/oidc\"",
        "Secret of the client: env:NAME or file:/path. Not set: a public client.",
    ),
    optional(
        "oidc.proxy",
        Form::Text,
        "\"http://proxy.example:3128\"",
        "HTTP proxy through which the node reaches the provider.",
    ),
    text("oidc.scopes", Form::Text, "openid profile email", "Scopes to ask for, with spaces between."),
    optional(
        "oidc.user_claim",
        Form::Text,
        "\"preferred_username\"",
        "The claim that holds the name of a user of Causeway. Choose one that people cannot change at the provider. \
         With email, the address must be verified.",
    ),
    optional(
        "oidc.user_suffix",
        Form::Text,
        "\"@example.com\"",
        "What the claim must end with. It is not part of the user's name.",
    ),
];

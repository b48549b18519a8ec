//! Groups the commands of long lists by job.

/// A heading, and the names of its commands.
pub(super) type Group = (&'static str, &'static [&'static str]);

/// The groups below a command; none if its list is short.
pub(super) fn of(path: &[&str]) -> &'static [Group] {
    match path {
        [] => JOBS,
        ["link"] => LINK,
        ["site"] => SITE,
        ["stream"] => STREAM,
        ["cluster"] => CLUSTER,
        _ => &[],
    }
}

const JOBS: &[Group] = &[
    ("Find out what is wrong:", &["status", "explain", "health"]),
    ("Protect against the loss of a region:", &["link", "site"]),
    ("Migrate to another instance:", &["migration"]),
    (
        "Integrate topics and other systems:",
        &[
            "stream",
            "partition",
            "event-stream",
            "bus",
            "source",
            "rule",
            "target",
            "dead-letter",
            "connection",
            "destination",
            "secret",
        ],
    ),
    (
        "Administer instances, nodes and users:",
        &["instance", "network", "cluster", "user", "audit", "apply", "diff", "delete", "export"],
    ),
    ("Run a node:", &["run", "config", "check-config", "certs", "token", "inspect"]),
    ("Set up this command:", &["context", "completions", "version"]),
];

const LINK: &[Group] = &[
    ("Set up:", &["create", "update", "list", "show", "pause", "resume", "move-topics", "delete"]),
    ("Check the standby:", &["readiness", "groups", "clients", "drift", "verify", "drill"]),
    ("Switch over or fail over:", &["switchover", "failover", "abort", "moves", "translate-offsets"]),
    ("Recover and repair:", &["stranded", "refill", "sync-settings", "resync-group", "retire-queues"]),
];

const SITE: &[Group] = &[
    ("Set up:", &["create", "update", "list", "show", "delete"]),
    ("Check the standbys:", &["readiness", "drill"]),
    ("Switch over or fail over:", &["switchover", "return", "failover", "apply"]),
    ("Control a running operation:", &["wait", "retry", "skip", "abort"]),
    ("Recover and repair:", &["stranded"]),
];

const STREAM: &[Group] = &[
    ("Set up:", &["create", "update", "list", "show", "pause", "resume", "delete"]),
    ("Check rules and copies:", &["preview", "rule-history", "verify"]),
    ("Recover and repair:", &["resolve", "dead-letters", "replay", "retire-queues"]),
];

const CLUSTER: &[Group] = &[
    ("Add nodes:", &["init", "token", "join", "form"]),
    ("Show nodes:", &["nodes", "moves"]),
    (
        "Maintain nodes:",
        &["drain", "undrain", "promote", "demote", "transfer-leader", "remove", "rotate-key", "finish-upgrade"],
    ),
    ("Back up and recover:", &["backup", "restore", "rejoin", "serve-routes", "recover"]),
];

//! Maps fields of requests to command line options, because nodes report errors with the names of fields.

/// Option for a field, if there is one. Scripts get the field itself.
#[must_use]
pub fn option(field: &str) -> Option<&'static str> {
    let whole = field.split('[').next().unwrap_or(field);
    OPTIONS.iter().find(|(fields, _)| fields.contains(&whole)).map(|(_, option)| *option)
}

const OPTIONS: &[(&[&str], &str)] = &[
    (&["name"], "NAME"),
    // Instances.
    (&["region"], "--region"),
    (&["identity"], "--identity"),
    (&["rocketmq.name_servers"], "--name-server"),
    (&["rocketmq.protocol"], "--protocol"),
    (&["rocketmq.administration"], "--admin-name-server"),
    (&["rocketmq.cluster"], "--cluster"),
    (&["rocketmq.alibaba.instance_id"], "--alibaba-instance"),
    (&["rocketmq.alibaba.endpoint"], "--alibaba-endpoint"),
    (&["rocketmq.hosted.own_group"], "--own-group"),
    (&["rocketmq.hosted.topics"], "--topic"),
    (&["rocketmq.hosted.groups"], "--group"),
    (&["rocketmq.access_key"], "--access-key"),
    (&["rocketmq.secret"], "--secret"),
    (&["rocketmq.security_token"], "--security-token"),
    (&["rocketmq.tls.certificate_authority_file"], "--tls-ca-file"),
    (&["rocketmq.tls.certificate_file"], "--tls-certificate-file"),
    (&["rocketmq.tls.key_file"], "--tls-key-file"),
    (&["rocketmq.tls.server_name"], "--tls-server-name"),
    (&["rocketmq.network"], "--network"),
    // Networks.
    (&["paths"], "--path, --password"),
    (&["address_map"], "--map-address"),
    (&["aliases"], "--alias"),
    (&["allow"], "--allow"),
    (&["limits.connections_per_host"], "--connections-per-host"),
    (&["limits.new_connections_per_second"], "--new-connections-per-second"),
    (&["limits.bytes_per_second"], "--bytes-per-second"),
    // Streams.
    (&["source.instance", "source.topic"], "--from"),
    (&["target.instance", "target.topic"], "--to"),
    (&["source.start"], "--start"),
    (&["restart.start"], "--restart"),
    (&["source.filter_at"], "--filter-at"),
    (&["source.consumer_group"], "--consumer-group"),
    (&["target.mapping"], "--mapping"),
    (&["queues"], "--queue"),
    (&["networks.source"], "--source-network"),
    (&["networks.target"], "--target-network"),
    (&["run.guarantee"], "--guarantee"),
    (&["run.dead_letters", "run.dead_letters.instance", "run.dead_letters.topic"], "--dead-letters"),
    (&["run.retry.maximum_attempts"], "--retry-attempts"),
    (&["run.retry.maximum_age_seconds"], "--retry-seconds"),
    (&["run.batch_window.messages"], "--batch-messages"),
    (&["run.batch_window.seconds"], "--batch-seconds"),
    (&["run.throttle.messages_per_second", "rate_limit.messages_per_second"], "--messages-per-second"),
    (&["run.throttle.bytes_per_second", "rate_limit.bytes_per_second"], "--bytes-per-second"),
    (&["run.maximum_tasks"], "--maximum-tasks"),
    (&["about"], "--description, --label"),
    (&["about.labels"], "--label"),
    // Links.
    (&["objective.rpo_seconds"], "--rpo-seconds"),
    (&["objective.rto_seconds"], "--rto-seconds"),
    (&["failover_rule", "failover_rule.after_seconds"], "--fail-over-after"),
    (&["failover_rule.maximum_loss_seconds"], "--maximum-loss"),
    (&["rate_limit.windows"], "--rate-window"),
    // Users.
    (&["streams"], "--streams"),
    (&["topics"], "--topics"),
    (&["valid_seconds"], "--valid-seconds"),
    // Rules.
    (&["filter", "source.filter"], "--tag, --sql, --pattern, --transform"),
    (&["filter.tag", "source.filter.tag"], "--tag"),
    (&["filter.sql", "source.filter.sql"], "--sql"),
    (&["filter.pattern", "source.filter.pattern"], "--pattern"),
    (
        &[
            "transform",
            "transform.body",
            "transform.properties",
            "transform.keys",
            "transform.tags",
            "transform.sharding_key",
        ],
        "--transform",
    ),
    (&["source.body_format", "message.body_format"], "--body-format"),
    // Messages for testing rules.
    (&["messages"], "--last"),
    (&["since"], "--since"),
    (&["until"], "--until"),
    (&["event"], "--event"),
    (&["message.tag"], "--message-tag"),
    (&["message.keys"], "--message-keys"),
    (&["message.properties"], "--property"),
    (&["message.body"], "--body"),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::args::Arguments;

    #[test]
    fn every_option_exists_and_no_field_has_two() {
        fn walk(command: &clap::Command, found: &mut BTreeSet<String>) {
            found.extend(command.get_arguments().filter_map(|argument| Some(format!("--{}", argument.get_long()?))));
            command.get_subcommands().for_each(|below| walk(below, found));
        }
        let mut known = BTreeSet::from(["NAME".to_owned()]);
        walk(&Arguments::command(), &mut known);
        let mut fields = BTreeSet::new();
        for (all, options) in OPTIONS {
            assert!(options.split(", ").all(|option| known.contains(option)), "{options}");
            assert!(all.iter().all(|field| fields.insert(field)), "{all:?}");
        }
        assert_eq!(option("rocketmq.name_servers[2]"), Some("--name-server"));
        assert_eq!(option("source"), None);
    }
}

# Tests of the alerts of links: promtool test rules deploy/check/alerts.yml
rule_files: [../alerts.yml]
evaluation_interval: 1m
tests:
  - name: each link has its own RPO, and other streams have the common one
    interval: 1m
    input_series:
      - series: causeway_link_rpo_objective_seconds{node="n1",link="dr"}
        values: 30x10
      - series: causeway_link_rpo_seconds{node="n1",link="dr"}
        values: 30 30 31x8
      - series: causeway_link_rpo_objective_seconds{node="n1",link="lax"}
        values: 300x10
      - series: causeway_link_rpo_seconds{node="n1",link="lax"}
        values: 90x10
      - series: causeway_link_stream_info{node="n1",link="lax",stream="lax.a"}
        values: 1x10
      - series: causeway_stream_rpo_seconds{node="n2",stream="lax.a"}
        values: 90x10
      - series: causeway_link_rpo_seconds{node="n1",link="plain"}
        values: 90x10
      - series: causeway_link_stream_info{node="n1",link="plain",stream="plain.a"}
        values: 1x10
      - series: causeway_stream_rpo_seconds{node="n1",stream="plain.a"}
        values: 90x10
    promql_expr_test:
      - eval_time: 2m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayRecoveryPointMissed",stream="plain.a"}' }
      - eval_time: 3m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayRecoveryPointMissed",stream="plain.a"}' }
          - { value: 1, labels: '{alertname="CausewayLinkRecoveryPointMissed",link="dr"}' }

  - name: an unknown RPO is not a good one
    interval: 1m
    input_series:
      - series: causeway_link_rpo_objective_seconds{node="n1",link="dr"}
        values: 30x10
      - series: causeway_link_rpo_seconds{node="n1",link="dr"}
        values: 1 stale
    promql_expr_test:
      - eval_time: 5m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples: []
      - eval_time: 6m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayLinkRecoveryPointUnknown",link="dr"}' }

  - name: an alert outlasts a change of leaders
    interval: 1m
    input_series:
      - series: causeway_link_check{node="n1",link="dr",check="standby",verdict="not_ready"}
        values: 1 1 1 stale
      - series: causeway_link_check{node="n2",link="dr",check="standby",verdict="not_ready"}
        values: _ _ _ 1x5
      - series: causeway_link_check{node="n1",link="dr",check="copying",verdict="not_ready"}
        values: 0x10
    promql_expr_test:
      - eval_time: 4m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples: []
      - eval_time: 5m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayLinkNotReady",link="dr",check="standby"}' }

  - name: warnings wait, and each cause has one alert
    interval: 1m
    input_series:
      - series: causeway_link_rto_objective_seconds{node="n1",link="dr"}
        values: 10x60
      - series: causeway_link_rto_seconds{node="n1",link="dr"}
        values: 11x60
      - series: causeway_link_group_repeated_messages{node="n1",link="dr",group="billing"}
        values: 100001x60
      - series: causeway_link_group_repeated_messages{node="n1",link="dr",group="mail"}
        values: 100000x60
      - series: causeway_link_drift_settings{node="n1",link="dr"}
        values: 2x60
      - series: causeway_link_undecided{node="n1",link="dr"}
        values: 1x60
      - series: causeway_link_check{node="n1",link="dr",check="settings",verdict="at_risk"}
        values: 1x60
      - series: causeway_link_check{node="n1",link="dr",check="objective",verdict="at_risk"}
        values: 1x60
      - series: causeway_link_check{node="n1",link="dr",check="buses",verdict="at_risk"}
        values: 1x60
      - series: causeway_link_check{node="n1",link="dr",check="rehearsal",verdict="at_risk"}
        values: 1x60
    promql_expr_test:
      - eval_time: 14m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples: []
      - eval_time: 15m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayLinkRecoveryTimeMissed",link="dr"}' }
          - { value: 1, labels: '{alertname="CausewayLinkOffsetsBehind",link="dr",group="billing"}' }
      - eval_time: 29m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayLinkRecoveryTimeMissed",link="dr"}' }
          - { value: 1, labels: '{alertname="CausewayLinkOffsetsBehind",link="dr",group="billing"}' }
      - eval_time: 30m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayLinkRecoveryTimeMissed",link="dr"}' }
          - { value: 1, labels: '{alertname="CausewayLinkOffsetsBehind",link="dr",group="billing"}' }
          - { value: 1, labels: '{alertname="CausewayLinkDrift",link="dr"}' }
          - { value: 1, labels: '{alertname="CausewayLinkUndecided",link="dr"}' }
      - eval_time: 59m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayLinkRecoveryTimeMissed",link="dr"}' }
          - { value: 1, labels: '{alertname="CausewayLinkOffsetsBehind",link="dr",group="billing"}' }
          - { value: 1, labels: '{alertname="CausewayLinkDrift",link="dr"}' }
          - { value: 1, labels: '{alertname="CausewayLinkUndecided",link="dr"}' }
      - eval_time: 60m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayLinkRecoveryTimeMissed",link="dr"}' }
          - { value: 1, labels: '{alertname="CausewayLinkOffsetsBehind",link="dr",group="billing"}' }
          - { value: 1, labels: '{alertname="CausewayLinkDrift",link="dr"}' }
          - { value: 1, labels: '{alertname="CausewayLinkUndecided",link="dr"}' }
          - { value: 1, labels: '{alertname="CausewayLinkAtRisk",link="dr",check="rehearsal"}' }

  - name: a move leaves a group behind, and a quiet topic is no fault
    interval: 1m
    input_series:
      - series: causeway_link_roll_call_applications{node="n1",link="dr",kind="consumers",state="silent"}
        values: 0 0 1 1 0
      - series: causeway_link_roll_call_applications{node="n1",link="dr",kind="producers",state="quiet"}
        values: 1x4
    promql_expr_test:
      - eval_time: 2m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*Link.*"})
        exp_samples: []
      - eval_time: 3m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*Link.*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayLinkLeftBehind",link="dr"}' }

  - name: a sound link is quiet until no node reports it
    interval: 1m
    input_series:
      - series: causeway_link_reporting{node="n1",link="dr"}
        values: 1x60 0x20
      - series: causeway_link_reporting{node="n2",link="dr"}
        values: 0x80
      - series: causeway_link_readiness{node="n1",link="dr",verdict="ready"}
        values: 1x60 stale
      - series: causeway_link_rto_objective_seconds{node="n1",link="dr"}
        values: 10x60 stale
      - series: causeway_link_rto_seconds{node="n1",link="dr"}
        values: 10x60 stale
      - series: causeway_link_drift_settings{node="n1",link="dr"}
        values: 0x60 stale
      - series: causeway_link_undecided{node="n1",link="dr"}
        values: 0x60 stale
    promql_expr_test:
      - eval_time: 60m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples: []
      - eval_time: 70m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples: []
      - eval_time: 71m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing",alertname=~".*(Link|RecoveryPoint).*"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayLinkNotMeasured",link="dr"}' }

  - name: a target falls behind and keeps dead letters, another one catches up
    interval: 1m
    input_series:
      - series: causeway_bus_lag_events{bus="b",rule="r",name="slow"}
        values: 0+100x70
      - series: causeway_bus_lag_events{bus="b",rule="r",name="fast"}
        values: 90000-100x70
      - series: causeway_bus_open_dead_letter_events{bus="b",rule="r",name="slow"}
        values: 1x70
      - series: causeway_bus_open_dead_letter_events{bus="b",rule="r",name="fast"}
        values: 1x30 0x40
    promql_expr_test:
      - eval_time: 15m
        expr: ALERTS{alertstate="firing",bus="b"}
        exp_samples: []
      - eval_time: 65m
        expr: sum by (alertname, name) (ALERTS{alertstate="firing",bus="b"})
        exp_samples:
          - { value: 1, labels: '{alertname="CausewayTargetBehind",name="slow"}' }
          - { value: 1, labels: '{alertname="CausewayDeadLettersOpen",name="slow"}' }

  - name: one backup, a restart, and no further backup
    interval: 5m
    input_series:
      - series: causeway_backup_timestamp_seconds{node="n1"}
        values: 0x23 7200x24 0x600
    promql_expr_test:
      - eval_time: 49h
        expr: ALERTS{alertname="CausewayBackupMissing"}
        exp_samples: []
      - eval_time: 51h
        expr: count(ALERTS{alertname="CausewayBackupMissing"})
        exp_samples:
          - { value: 1, labels: "{}" }

  - name: one data directory grows, and another one is large for a moment
    interval: 5m
    input_series:
      - series: causeway_data_directory_bytes{node="n1"}
        values: 2000000000+100000000x24
      - series: causeway_data_directory_bytes{node="n2"}
        values: 50000000x18 3000000000x6
    promql_expr_test:
      - eval_time: 2h
        expr: count by (node) (ALERTS{alertname="CausewayDataDirectoryLarge",alertstate="firing"})
        exp_samples:
          - { value: 1, labels: '{node="n1"}' }

# promtool test rules deploy/monitoring/alerts_test.yml: each alert fires, and none where all is well.
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: all is well
    interval: 15s
    input_series:
      - {series: 'up{job="lb", instance="a"}', values: '1x40'}
      - {series: 'raftvip_build_info{job="lb", instance="a"}', values: '1x40'}
      - {series: 'raftvip_cluster_has_leader{job="lb", instance="a"}', values: '1x40'}
      - {series: 'raftvip_cluster_voters{job="lb", instance="a"}', values: '3x40'}
      - {series: 'raftvip_cluster_voters_reachable{job="lb", instance="a"}', values: '3x40'}
      - {series: 'raftvip_group_has_owner{job="lb", instance="a", group="default"}', values: '1x40'}
      - {series: 'raftvip_group_owner{job="lb", instance="a", group="default"}', values: '1x40'}
      - {series: 'raftvip_group_owner{job="lb", instance="b", group="default"}', values: '0x40'}
      - {series: 'raftvip_group_moves_total{job="lb", instance="a", group="default"}', values: '3+1x40'} # outages are no moves
      - {series: 'raftvip_group_addresses_not_removed{job="lb", instance="a", group="default"}', values: '0x40'}
      - {series: 'raftvip_address_up{job="lb", instance="a", group="default", address="192.0.2.10"}', values: '1x40'}
      - {series: 'raftvip_address_up{job="lb", instance="b", group="default", address="192.0.2.10"}', values: '0x40'}
      - {series: 'raftvip_member_alive{job="lb", instance="a", member="lb1"}', values: '1x40'}
      - {series: 'raftvip_member_alive{job="lb", instance="a", member="lb2"}', values: '1x40'}
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb1"}', values: '1x40'}
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb2"}', values: '1x40'}
      - {series: 'raftvip_member_clock_offset_seconds{job="lb", instance="a", member="lb2"}', values: '0.2x40'}
      - {series: 'raftvip_guard_lateness_seconds{job="lb", instance="a"}', values: '0x40'}
      - {series: 'raftvip_guard_interfaces_uncovered{job="lb", instance="a"}', values: '0x40'}
      # A node that only speaks VRRP has no lease, and needs no guard.
      - {series: 'raftvip_guard_lateness_seconds{job="lb", instance="vrrp"}', values: '-1x40'}
    promql_expr_test:
      - {expr: count(ALERTS), eval_time: 10m, exp_samples: []}

  - interval: 15s
    input_series:
      - {series: 'raftvip_group_has_owner{job="lb", instance="a", group="default"}', values: '0x40'}
      - {series: 'raftvip_group_has_owner{job="lb", instance="b", group="default"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipNoOwner", alertstate="firing", group="default", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_cluster_has_leader{job="lb", instance="a"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipNoLeader", alertstate="firing", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_group_owner{job="lb", instance="a", group="default"}', values: '1x40'}
      - {series: 'raftvip_group_owner{job="lb", instance="b", group="default"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipTwoOwners", alertstate="firing", group="default", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_cluster_voters{job="lb", instance="a"}', values: '5x40'}
      - {series: 'raftvip_cluster_voters_reachable{job="lb", instance="a"}', values: '4x20 3x20'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipQuorumNearlyLost", alertstate="firing", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb1"}', values: '1x40'}
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb2"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipNoFailover", alertstate="firing", job="lb", severity="warning"}', value: 1}]

  # The replica of a database pair is a healthy standby.
  - interval: 15s
    input_series:
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb1"}', values: '1x40'}
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb2"}', values: '0x40'}
      - {series: 'raftvip_member_unselected{job="lb", instance="a", member="lb2"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: []

  - interval: 15s
    input_series:
      - {series: 'raftvip_member_alive{job="lb", instance="a", member="lb1"}', values: '1x40'}
      - {series: 'raftvip_member_alive{job="lb", instance="a", member="lb2"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipMemberSilent", alertstate="firing", job="lb", member="lb2", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'up{job="lb", instance="a"}', values: '1x10 0x30'}
      - {series: 'raftvip_build_info{job="lb", instance="a"}', values: '1x10 stale'}
      - {series: 'up{job="lb", instance="peer"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipNotScraped", alertstate="firing", instance="a", job="lb", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_group_addresses_not_removed{job="lb", instance="a", group="default"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipAddressNotRemoved", alertstate="firing", group="default", instance="a", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_group_owner{job="lb", instance="a", group="default"}', values: '1x40'}
      - {series: 'raftvip_address_up{job="lb", instance="a", group="default", address="192.0.2.10"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{address="192.0.2.10", alertname="RaftvipAddressMissing", alertstate="firing", group="default", instance="a", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_problems{job="lb", instance="a", code="past-two-owners", severity="warning"}', values: '_x20 1x20'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipTwoOwnersHeard", alertstate="firing", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_group_foreign_claims_total{job="lb", instance="a", group="default"}', values: '0x20 4x20'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipForeignClaim", alertstate="firing", group="default", instance="a", job="lb", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_cluster_voters{job="lb", instance="a"}', values: '3x40'}
      - {series: 'raftvip_guard_lateness_seconds{job="lb", instance="a"}', values: '-1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipGuardMissing", alertstate="firing", instance="a", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_guard_interfaces_uncovered{job="lb", instance="a"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipGuardMissing", alertstate="firing", instance="a", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_config_last_reload_failed{job="lb", instance="a"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipReloadFailed", alertstate="firing", instance="a", job="lb", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_config_drift{job="lb", instance="a"}', values: '2x100'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipConfigDrift", alertstate="firing", instance="a", job="lb", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_member_clock_offset_seconds{job="lb", instance="a", member="lb2"}', values: '-30x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipClock", alertstate="firing", job="lb", member="lb2", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_identity_findings{job="lb", instance="a"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipIdentity", alertstate="firing", instance="a", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_group_takeovers_total{job="lb", instance="a", group="default", reason="stand-in"}', values: '1+1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipMovesOften", alertstate="firing", group="default", job="lb", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_announce_wanted{job="lb", instance="a", vrrp_instance="VI_1", announcer="cloud aws"}', values: '1x40'}
      - {series: 'raftvip_announce_here{job="lb", instance="a", vrrp_instance="VI_1", announcer="cloud aws"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipNotDelivered", alertstate="firing", announcer="cloud aws", vrrp_instance="VI_1", instance="a", job="lb", severity="critical"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_announce_preflight_ok{job="lb", instance="a", vrrp_instance="VI_1", announcer="cloud aws"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipAnnouncerUnready", alertstate="firing", announcer="cloud aws", vrrp_instance="VI_1", instance="a", job="lb", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_hook_last_success{job="lb", instance="a", name="VI_1", hook="notify_master"}', values: '0x40'}
      - {series: 'raftvip_hook_last_success{job="lb", instance="a", name="VI_1", hook="notify_backup"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipHookFailed", alertstate="firing", hook="notify_master", instance="a", job="lb", name="VI_1", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_cluster_heartbeat_timeout_seconds{job="lb", instance="a"}', values: '0.3x40'}
      - {series: 'raftvip_member_round_trip_seconds_bucket{job="lb", instance="a", member="b", le="0.05"}', values: '0+90x40'}
      - {series: 'raftvip_member_round_trip_seconds_bucket{job="lb", instance="a", member="b", le="0.25"}', values: '0+100x40'}
      - {series: 'raftvip_member_round_trip_seconds_bucket{job="lb", instance="a", member="b", le="+Inf"}', values: '0+100x40'}
      - {series: 'raftvip_member_round_trip_seconds_bucket{job="lb", instance="a", member="c", le="0.05"}', values: '0+100x40'}
      - {series: 'raftvip_member_round_trip_seconds_bucket{job="lb", instance="a", member="c", le="+Inf"}', values: '0+100x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipSlowMember", alertstate="firing", instance="a", job="lb", member="b", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_health{job="lb", instance="a", state="healthy"}', values: '0x40'}
      - {series: 'raftvip_health{job="db", instance="b", state="healthy"}', values: '1x40'}
      - {series: 'raftvip_health{job="db", instance="b", state="degraded"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipNotHealthy", alertstate="firing", job="lb", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_member_disk_writable{job="lb", instance="a", member="lb1"}', values: '1x40'}
      - {series: 'raftvip_member_disk_writable{job="lb", instance="a", member="lb2"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipDiskNotWritable", alertstate="firing", job="lb", member="lb2", severity="critical"}', value: 1}]

  - name: the service is down on both nodes of lb, and one node of db is cut off
    interval: 15s
    input_series:
      - {series: 'raftvip_health{job="lb", instance="a", state="outage"}', values: '1x40'}
      - {series: 'raftvip_health{job="lb", instance="b", state="outage"}', values: '1x40'}
      - {series: 'raftvip_health{job="lb", instance="b", state="degraded"}', values: '0x40'}
      - {series: 'raftvip_health{job="db", instance="c", state="outage"}', values: '1x40'}
      - {series: 'raftvip_health{job="db", instance="d", state="degraded"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipOutage", alertstate="firing", job="lb", severity="critical"}', value: 1}]

  - name: all daemons are down, and so is a job without raftvip
    interval: 15s
    input_series:
      - {series: 'up{job="lb", instance="a"}', values: '1 0x40'}
      - {series: 'up{job="lb", instance="b"}', values: '1 0x40'}
      - {series: 'raftvip_build_info{job="lb", instance="a"}', values: '1 stale'}
      - {series: 'up{job="mail", instance="c"}', values: '0x40'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="RaftvipAllDown", job="lb"}', value: 1}]

  - name: the owner of a cloud pair is dead, so no leader counts the voters
    interval: 15s
    input_series:
      - {series: 'raftvip_cluster_has_leader{job="lb", instance="b"}', values: '0x40'}
      - {series: 'raftvip_group_owner{job="lb", instance="b", group="default"}', values: '1x40'}
      - {series: 'raftvip_tiebreak_ready{job="lb", instance="b", mode="cloud"}', values: '0x40'}
      - {series: 'raftvip_member_alive{job="lb", instance="b", member="lb1"}', values: '0x40'}
      - {series: 'raftvip_member_alive{job="lb", instance="b", member="lb2"}', values: '1x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="RaftvipQuorumNearlyLost"}', value: 1}]

  - name: a node of a routed pair stands in
    interval: 15s
    input_series:
      - {series: 'raftvip_cluster_has_leader{job="lb", instance="b"}', values: '0x40'}
      - {series: 'raftvip_group_owner{job="lb", instance="b", group="default"}', values: '1x40'}
      - {series: 'raftvip_tiebreak_ready{job="lb", instance="b", mode="routed"}', values: '0x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="RaftvipTiebreakNotReady"}', value: 1}]

  - name: a node of a pair stands in
    interval: 15s
    input_series:
      - {series: 'raftvip_cluster_has_leader{job="lb", instance="b"}', values: '0x40'}
      - {series: 'raftvip_group_owner{job="lb", instance="b", group="default"}', values: '1x40'}
      - {series: 'raftvip_tiebreak_ready{job="lb", instance="b", mode="lan"}', values: '0x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="RaftvipTiebreakNotReady"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_problems{job="lb", instance="a", code="certificate-expiring", severity="warning"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipCertificate", alertstate="firing", job="lb", severity="warning"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'raftvip_identity_findings{job="lb", instance="a"}', values: '1x40'}
      - {series: 'raftvip_problems{job="lb", instance="a", code="left-out", severity="degraded"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="RaftvipLeftOut", alertstate="firing", instance="a", job="lb", severity="warning"}', value: 1}]

  # increase() extrapolates six moves to a little more.
  - interval: 15s
    input_series:
      - {series: 'raftvip_group_takeovers_total{job="lb", instance="a", group="default", reason="stand-in"}', values: '1+1x6 7x40'}
    promql_expr_test:
      - expr: ALERTS
        eval_time: 10m
        exp_samples: []

  - name: a drained node of a pair is off from minute 10 on
    interval: 1m
    input_series:
      - {series: 'up{job="lb", instance="a"}', values: '1x300'}
      - {series: 'up{job="lb", instance="b"}', values: '1x9 0x290'}
      - {series: 'raftvip_build_info{job="lb", instance="b"}', values: '1x9 stale'}
      - {series: 'raftvip_node_info{job="lb", instance="b", member="lb2"}', values: '1x9 stale'}
      - {series: 'raftvip_member_drained{job="lb", instance="a", member="lb2"}', values: '0x9 1x290'}
      - {series: 'raftvip_maintenance{job="lb", instance="a"}', values: '0x9 1x290'}
      - {series: 'raftvip_health{job="lb", instance="a", state="healthy"}', values: '1x9 0x290'}
      - {series: 'raftvip_tiebreak_ready{job="lb", instance="a", mode="lan"}', values: '1x9 0x290'}
      - {series: 'raftvip_member_alive{job="lb", instance="a", member="lb1"}', values: '1x300'}
      - {series: 'raftvip_member_alive{job="lb", instance="a", member="lb2"}', values: '1x9 0x290'}
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb1"}', values: '1x300'}
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb2"}', values: '1x9 0x290'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4h9m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4h17m
        exp_samples:
          - {labels: '{alertname="RaftvipTiebreakNotReady"}', value: 1}
          - {labels: '{alertname="RaftvipQuorumNearlyLost"}', value: 1}
          - {labels: '{alertname="RaftvipNoFailover"}', value: 1}
          - {labels: '{alertname="RaftvipNotHealthy"}', value: 1}
          - {labels: '{alertname="RaftvipMemberSilent"}', value: 1}
          - {labels: '{alertname="RaftvipNotScraped"}', value: 1}

  - name: the owner's service dies in minute 30 of that
    interval: 1m
    input_series:
      - {series: 'up{job="lb", instance="a"}', values: '1x300'}
      - {series: 'up{job="lb", instance="b"}', values: '1x9 0x290'}
      - {series: 'raftvip_build_info{job="lb", instance="b"}', values: '1x9 stale'}
      - {series: 'raftvip_node_info{job="lb", instance="b", member="lb2"}', values: '1x9 stale'}
      - {series: 'raftvip_member_drained{job="lb", instance="a", member="lb2"}', values: '0x9 1x290'}
      - {series: 'raftvip_maintenance{job="lb", instance="a"}', values: '0x9 1x19 0x270'}
      - {series: 'raftvip_health{job="lb", instance="a", state="healthy"}', values: '1x9 0x290'}
      - {series: 'raftvip_tiebreak_ready{job="lb", instance="a", mode="lan"}', values: '1x9 0x290'}
      - {series: 'raftvip_member_alive{job="lb", instance="a", member="lb1"}', values: '1x300'}
      - {series: 'raftvip_member_alive{job="lb", instance="a", member="lb2"}', values: '1x9 0x290'}
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb1"}', values: '1x300'}
      - {series: 'raftvip_member_eligible{job="lb", instance="a", member="lb2"}', values: '1x9 0x290'}
      - {series: 'raftvip_health{job="lb", instance="a", state="outage"}', values: '0x29 1x270'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 29m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m30s
        exp_samples:
          - {labels: '{alertname="RaftvipOutage"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 36m
        exp_samples:
          - {labels: '{alertname="RaftvipOutage"}', value: 1}
          - {labels: '{alertname="RaftvipTiebreakNotReady"}', value: 1}
          - {labels: '{alertname="RaftvipQuorumNearlyLost"}', value: 1}
          - {labels: '{alertname="RaftvipNoFailover"}', value: 1}
          - {labels: '{alertname="RaftvipNotHealthy"}', value: 1}
          - {labels: '{alertname="RaftvipMemberSilent"}', value: 1}
          - {labels: '{alertname="RaftvipNotScraped"}', value: 1}

  - name: only the drained node calls it maintenance
    interval: 1m
    input_series:
      - {series: 'raftvip_member_drained{job="lb", instance="b", member="lb2"}', values: '1x20'}
      - {series: 'raftvip_maintenance{job="lb", instance="a"}', values: '0x20'}
      - {series: 'raftvip_maintenance{job="lb", instance="b"}', values: '1x20'}
      - {series: 'raftvip_health{job="lb", instance="a", state="healthy"}', values: '0x20'}
      - {series: 'raftvip_health{job="lb", instance="b", state="healthy"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RaftvipNotHealthy"}', value: 1}

  - name: Prometheus loses the owner while the other node is drained
    interval: 1m
    input_series:
      - {series: 'up{job="lb", instance="a"}', values: '1x4 0x15'}
      - {series: 'up{job="lb", instance="b"}', values: '1x20'}
      - {series: 'raftvip_build_info{job="lb", instance="a"}', values: '1x4 stale'}
      - {series: 'raftvip_node_info{job="lb", instance="a", member="lb1"}', values: '1x4 stale'}
      - {series: 'raftvip_member_drained{job="lb", instance="b", member="lb2"}', values: '1x20'}
      - {series: 'raftvip_maintenance{job="lb", instance="b"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="RaftvipNotScraped"}', value: 1}

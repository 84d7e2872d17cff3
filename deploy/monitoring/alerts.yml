# Alert rules for raftvip. Each cluster is one job of Prometheus; docs/monitoring.md has the
# scrape configuration. Severity critical means an outage, now or at the next failure.
# The packages install the pages of docs/ in /usr/share/doc/raftvip.
groups:
  - name: raftvip
    rules:
      # The drained members, while clients are served and the drain explains every problem. The alerts
      # about a missing reserve wait meanwhile, until a drain has lasted for four hours.
      - record: job_member:raftvip_maintenance:excused
        expr: |
          max by (job, member) (raftvip_member_drained) == 1 and on (job) raftvip_maintenance == 1
          unless on (job) (
            min_over_time(max by (job, member) (raftvip_member_drained)[4h:5m]) == 1
            and max by (job, member) (last_over_time(raftvip_member_drained[1d] offset 4h)) == 1
          )

      - alert: RaftvipOutage
        # A node that is cut off can report an outage while the others serve.
        expr: max by (job) (raftvip_health{state="outage"}) == 1 unless max by (job) (raftvip_health{state=~"healthy|degraded"}) == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: Clients are not served
          description: The first line of "raftvip status" says why, such as a service that is down on all nodes.

      - alert: RaftvipAllDown
        expr: max by (job) (up) == 0 and count by (job) (last_over_time(raftvip_build_info[1d]))
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Prometheus reaches no daemon of the cluster, so probably no node serves
          description: Run "systemctl status raftvip" on each node. If the daemons run, check that Prometheus reaches metrics_listen.

      - alert: RaftvipNoOwner
        expr: max by (job, group) (raftvip_group_has_owner) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: No node serves the addresses of group {{ $labels.group }}
          description: No node knows an owner. "raftvip status" on any node says why; docs/recovery.md "No quorum".

      - alert: RaftvipNoLeader
        # A stand-in of a pair serves without a leader.
        expr: max by (job) (raftvip_cluster_has_leader) == 0 unless (max by (job) (raftvip_group_owner) == 1 and count by (job) (raftvip_tiebreak_ready{mode=~"lan|cloud|routed"}))
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: The cluster has no quorum
          description: Bring a voter back; "raftvip node list" shows which are unreachable. docs/recovery.md "No quorum".

      - alert: RaftvipTwoOwners
        expr: sum by (job, group) (raftvip_group_owner) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes own group {{ $labels.group }}"
          description: The nodes of a pair cannot hear each other, as in a split under tiebreak routed; repair that link. Otherwise run "raftvip doctor" on each node, and check that the Prometheus job covers only one cluster.

      - alert: RaftvipTiebreakNotReady
        expr: min by (job) (raftvip_tiebreak_ready{mode=~"lan|cloud|routed|register"}) == 0 unless on (job) job_member:raftvip_maintenance:excused
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: One node of the pair could not go on without the other
          description: '"raftvip tiebreak show" says why and what to do.'

      - alert: RaftvipQuorumNearlyLost
        # The line with "or" is a pair that has lost its owner. It has no leader that counts the voters.
        expr: |
          (
            max by (job) (raftvip_cluster_voters_reachable) <= floor(max by (job) (raftvip_cluster_voters) / 2) + 1
              and max by (job) (raftvip_cluster_voters_reachable) < max by (job) (raftvip_cluster_voters)
            or max by (job) (sum by (job, instance) (raftvip_member_alive)) == 1 and count by (job) (raftvip_tiebreak_ready)
          ) unless on (job) job_member:raftvip_maintenance:excused
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Only {{ $value }} of the voters can be reached; one more failure is an outage
          description: Bring back or remove the unreachable voter before another fails. docs/operations.md "Replace a machine".

      - alert: RaftvipDiskNotWritable
        expr: min by (job, member) (raftvip_member_disk_writable) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }} cannot write its data directory, and could not vote in a failover"
          description: Repair its disk. docs/troubleshooting.md "A disk is read-only or slow".

      - alert: RaftvipNoFailover
        expr: count by (job) (max by (job, member) (raftvip_member_eligible == 1 or raftvip_member_unselected == 1)) < 2 unless on (job) job_member:raftvip_maintenance:excused
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Only one node may own the addresses
          description: The others are drained, in fault or unreachable; "raftvip status" says which and why.

      - alert: RaftvipNotHealthy
        # Some problems are known only to their own node, so each node must call it maintenance.
        expr: |
          min by (job) (
            raftvip_health{state="healthy"} unless on (job, instance) (raftvip_maintenance == 1 and on (job) job_member:raftvip_maintenance:excused)
          ) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Clients may not be served, or the next failure would be an outage
          description: The first line of "raftvip status" says why, such as a check that fails on the owner.

      - alert: RaftvipMemberSilent
        expr: max by (job, member) (raftvip_member_alive) == 0 unless on (job, member) job_member:raftvip_maintenance:excused
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: No health report from {{ $labels.member }}
          description: Its daemon does not run, or no other node reaches it. "raftvip doctor" on another node says more.

      - alert: RaftvipNotScraped
        expr: |
          up == 0 and on (job, instance) last_over_time(raftvip_build_info[1d])
          unless on (job, instance) (last_over_time(raftvip_node_info[1d]) and on (job, member) job_member:raftvip_maintenance:excused)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot reach raftvip on {{ $labels.instance }}
          description: The daemon does not run there, or metrics_listen cannot be reached.

      - alert: RaftvipAddressNotRemoved
        expr: raftvip_group_addresses_not_removed > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot remove {{ $value }} of the addresses of group {{ $labels.group }} from its interfaces"
          description: The guard keeps them silent. "raftvip status" there says why; remove them by hand, "ip address del".

      - alert: RaftvipAddressMissing
        expr: raftvip_address_up == 0 and on (job, instance, group) raftvip_group_owner == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} owns {{ $labels.address }} but does not serve it"
          description: docs/troubleshooting.md "A node cannot add all addresses".

      - alert: RaftvipNotDelivered
        expr: raftvip_announce_here == 0 and raftvip_announce_wanted == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.announcer }} has not moved the addresses of {{ $labels.vrrp_instance }} to their owner {{ $labels.instance }}"
          description: '"raftvip status" there has the last error. docs/announce.md "When it fails".'

      - alert: RaftvipAnnouncerUnready
        expr: raftvip_announce_preflight_ok == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The preflight check of {{ $labels.announcer }} fails on {{ $labels.instance }}"
          description: Credentials, permissions or objects are missing; "raftvip status" there says which.

      - alert: RaftvipTwoOwnersHeard
        # An overlap is usually shorter than a scrape interval. Its warning stays for ten minutes.
        expr: max by (job) (raftvip_problems{code=~"two-owners|past-two-owners"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Two nodes have answered for one address
          description: '"raftvip status" names them, and says whether it has ended. Check any data that only one node may write.'

      - alert: RaftvipForeignClaim
        expr: increase(raftvip_group_foreign_claims_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Another machine uses an address of group {{ $labels.group }}
          description: '"raftvip status" has its hardware address. docs/troubleshooting.md "Another machine claims a virtual address".'

      - alert: RaftvipGuardMissing
        expr: |
          raftvip_guard_interfaces_uncovered > 0
            or raftvip_guard_lateness_seconds < 0 and on (job, instance) raftvip_cluster_voters
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The kernel of {{ $labels.instance }} does not enforce the end of a lease
          description: A frozen or killed daemon there could keep serving an address after a failover. "raftvip status" says why.

      - alert: RaftvipReloadFailed
        expr: raftvip_config_last_reload_failed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} failed to reload and keeps its old configuration"
          description: The file has errors. "raftvip check-config" lists them.

      - alert: RaftvipConfigDrift
        expr: raftvip_config_drift > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The file of {{ $labels.instance }} differs from the cluster's configuration
          description: '"raftvip config diff" there shows it. docs/recovery.md "A file differs from the cluster".'

      - alert: RaftvipCertificate
        expr: max by (job) (raftvip_problems{code=~"certificate-.*"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A node's certificate or its authority expires soon, or has expired
          description: '"raftvip status" names it. Renew it and run "raftvip reload". After the expiry, a restart can lose the addresses.'

      - alert: RaftvipClock
        expr: max by (job, member) (abs(raftvip_member_clock_offset_seconds)) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.member }} is off by {{ $value | humanizeDuration }}
          description: No address depends on it, but tokens, certificates and the history do. Check its time synchronisation.

      - alert: RaftvipIdentity
        expr: raftvip_identity_findings > 0 unless on (job, instance) raftvip_problems{code="left-out"}
        labels: {severity: critical}
        annotations:
          summary: A node was cloned or restored to an older state, or its state has diverged
          description: The node may not vote. docs/recovery.md "A node moves to another machine, or was copied".

      - alert: RaftvipLeftOut
        expr: max by (job, instance) (raftvip_problems{code="left-out"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster was recovered without {{ $labels.instance }}
          description: Run "raftvip reset" there, and let it join again. docs/recovery.md "Quorum lost for good".

      - alert: RaftvipMovesOften
        expr: round(max by (job, group) (sum without (reason) (increase(raftvip_group_takeovers_total[1h])))) > 6
        labels: {severity: warning}
        annotations:
          summary: Group {{ $labels.group }} has moved {{ $value }} times within an hour
          description: '"raftvip history" has the reason of each move.'

      - alert: RaftvipHookFailed
        expr: raftvip_hook_last_success == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.hook }} of {{ $labels.name }} has failed on {{ $labels.instance }}"
          description: The service that the hook controls may be in the wrong state. "raftvip status" there has its last output.

      - alert: RaftvipSlowMember
        expr: |
          histogram_quantile(0.99, rate(raftvip_member_round_trip_seconds_bucket[5m]))
            > on (job, instance) group_left raftvip_cluster_heartbeat_timeout_seconds / 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} takes {{ $value | humanizeDuration }} to answer heartbeats"
          description: A lease may expire although nothing has failed. Check the member's load and the network, or raise heartbeat_timeout.

# Alerts for Raftally. docs/operations/alerts.md explains each of them. Use one Prometheus job for each cluster,
# with a name that begins with "raftally"; see prometheus.yaml beside this file.
groups:
  - name: raftally
    rules:
      - alert: RaftallyAbsent
        expr: absent(raftally_has_leader)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node of Raftally tells anything."

      - alert: RaftallyNodeDown
        expr: up{job=~"raftally.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer."

      - alert: RaftallyNoLeader
        expr: max by (job) (raftally_has_leader) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has no leader: nothing can be written, and nothing read but by stale reads."

      - alert: RaftallyNodeWithoutLeader
        expr: raftally_has_leader == 0 and on (job) (max by (job) (raftally_has_leader) == 1)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} knows no leader, although others do."

      - alert: RaftallyTwoLeaders
        expr: sum by (job) (raftally_is_leader) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} say that they lead."

      - alert: RaftallyLeaderFlapping
        expr: max by (job) (increase(raftally_leader_changes_seen_total[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.job }} changed {{ $value | humanize }} times in a quarter of an hour."

      - alert: RaftallyQuorumAtRisk
        expr: >-
          (raftally_voters_reachable <= floor(raftally_voters / 2) + 1)
          and (raftally_voters > raftally_voters_reachable)
          and (raftally_is_leader == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} can lose no further node: its leader reaches just a majority."

      - alert: RaftallyPeerUnreachable
        expr: raftally_peer_reachable == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no link to {{ $labels.peer }}."

      - alert: RaftallyNodeNotReady
        expr: raftally_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready; ask its /readyz?verbose why."

      - alert: RaftallyStateDiverged
        expr: max by (job) (raftally_state_alarm) == 1
        labels: { severity: critical }
        annotations:
          summary: "Replicas of {{ $labels.job }} hold different counters."

      - alert: RaftallyFollowerLag
        expr: raftally_raft_follower_lag_entries > 1000
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} lacks {{ $value }} entries that {{ $labels.instance }}, which leads, holds."

      - alert: RaftallyApplyLag
        # The check compares with the leader's commit index, by entries and by time.
        expr: raftally_check_ok{check="applied"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is too far behind the leader's commit index to serve reads."

      - alert: RaftallyCannotCatchUp
        expr: raftally_check_ok{check="catchup"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot catch up with the leader at the current rate of writes."

      - alert: RaftallySlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(raftally_wal_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One write to the log of {{ $labels.instance }} in a hundred takes {{ $value | humanizeDuration }} or longer."

      - alert: RaftallyDiskHangs
        expr: increase(raftally_slow_disk_writes_total[10m]) > 2
        labels: { severity: critical }
        annotations:
          summary: "Writes to the log of {{ $labels.instance }} took longer than half a second, several times."

      - alert: RaftallySlowCommits
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (rate(raftally_commit_duration_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One entry of {{ $labels.job }} in a hundred takes {{ $value | humanizeDuration }} or longer to reach a majority."

      - alert: RaftallyDiskNearlyFull
        expr: raftally_disk_free_bytes / raftally_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left."

      - alert: RaftallyDiskFull
        expr: raftally_disk_free_bytes < 268435456 or raftally_disk_free_bytes / raftally_disk_size_bytes < 0.02
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is about to be full; the node will stop then."

      - alert: RaftallyUnknownOutcomes
        expr: sum by (job) (increase(raftally_writes_total{outcome="unknown"}[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "About {{ $value | humanize }} writes to {{ $labels.job }} ended without anyone being able to say whether they counted."

      - alert: RaftallyWritesFail
        expr: >-
          sum by (job) (rate(raftally_proposals_failed_total[5m]))
          / sum by (job) (rate(raftally_writes_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the writes to {{ $labels.job }} fail."

      - alert: RaftallyRequestsFail
        expr: >-
          sum by (job, instance) (rate(raftally_http_request_duration_seconds_count{status="5xx",route!="/readyz"}[5m]))
          / sum by (job, instance) (rate(raftally_http_request_duration_seconds_count{route!="/readyz"}[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} answers {{ $value | humanizePercentage }} of its requests with an error of its own."

      - alert: RaftallyEventLoopLag
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(raftally_event_loop_delay_seconds_bucket[5m]))) > 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} gets to its work {{ $value | humanizeDuration }} late."

      - alert: RaftallySnapshotsFail
        expr: increase(raftally_snapshots_failed_total[15m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "Snapshots of {{ $labels.instance }} do not arrive."

      - alert: RaftallyIdempotencyWindowShort
        expr: raftally_idempotency_window_seconds > 0 and raftally_idempotency_window_seconds < 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} remembers idempotency keys for {{ $value | humanizeDuration }} only."

      - alert: RaftallyBackupMissing
        expr: time() - max by (job) (raftally_backup_due_timestamp_seconds) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A backup of {{ $labels.job }} is missing for {{ $value | humanizeDuration }}."

      - alert: RaftallyCertificateEnds
        expr: raftally_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}."

      - alert: RaftallyVersionMix
        expr: count by (job) (count by (job, version) (raftally_build_info)) > 1
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "{{ $value }} versions of Raftally run in {{ $labels.job }}."

# Alerting rules for Raftally. docs/operations/alerts.md explains what to do when an alert fires.
# The rules expect one scrape job per cluster, with a name that starts with "raftally". See prometheus.yaml.
groups:
  - name: raftally
    rules:
      - alert: RaftallyAbsent
        expr: absent(raftally_has_leader)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus receives no metrics from any Raftally node."

      - alert: RaftallyNodeDown
        expr: up{job=~"raftally.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not responding."

      - alert: RaftallyNoLeader
        expr: max by (job) (raftally_has_leader) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has no leader. Only stale reads are possible."

      - alert: RaftallyNodeWithoutLeader
        expr: raftally_has_leader == 0 and on (job) (max by (job) (raftally_has_leader) == 1)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no contact with the leader."

      - alert: RaftallyTwoLeaders
        expr: sum by (job) (raftally_is_leader) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} report being the leader."

      - alert: RaftallyLeaderFlapping
        expr: max by (job) (increase(raftally_leader_changes_seen_total[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.job }} changed {{ $value | humanize }} times in 15 minutes."

      - alert: RaftallyQuorumAtRisk
        expr: >-
          (raftally_voters_reachable <= floor(raftally_voters / 2) + 1)
          and (raftally_voters > raftally_voters_reachable)
          and (raftally_is_leader == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} will lose its majority if one more voter fails."

      - alert: RaftallyPeerUnreachable
        expr: raftally_peer_reachable == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot connect to {{ $labels.peer }}."

      - alert: RaftallyNodeNotReady
        expr: raftally_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready. See /readyz?verbose on that node for the reason."

      - alert: RaftallyStateDiverged
        expr: max by (job) (raftally_state_alarm) == 1
        labels: { severity: critical }
        annotations:
          summary: "The nodes of {{ $labels.job }} have different counters at the same log index."

      - alert: RaftallyFollowerLag
        expr: raftally_raft_follower_lag_entries > 1000
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} log entries behind the leader {{ $labels.instance }}."

      - alert: RaftallyApplyLag
        # This check fails if the node lags behind the leader's commit index by too many entries or too much time.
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
          summary: "{{ $labels.instance }} cannot catch up with the leader at the current write rate."

      - alert: RaftallyBacklogGrows
        # A million rows that fall due together are gone within ten minutes. A node without a leader has outdated figures.
        expr: max by (job, kind) (raftally_backlog_kind_age_seconds and on (job, instance) raftally_has_leader == 1) > 900
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The background work for {{ $labels.kind }} in {{ $labels.job }} has been behind for {{ $value | humanizeDuration }}."

      - alert: RaftallyNodeSlow
        # A node whose front end is stuck cannot be scraped, so the reports of its peers count too.
        expr: >-
          max by (job, node, part) (
          raftally_slow_part * on (job, instance) group_left (node) raftally_build_info
          or label_replace(raftally_peer_slow_part, "node", "$1", "peer", "(.*)")) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The part {{ $labels.part }} of {{ $labels.node }} in {{ $labels.job }} stays slow."

      - alert: RaftallySlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(raftally_wal_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The 99th percentile of the log sync time on {{ $labels.instance }} is {{ $value | humanizeDuration }}."

      - alert: RaftallyDiskHangs
        expr: increase(raftally_slow_disk_writes_total[10m]) > 2
        labels: { severity: critical }
        annotations:
          summary: "Several log writes on {{ $labels.instance }} took more than 500 ms."

      - alert: RaftallySlowCommits
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (rate(raftally_commit_duration_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The 99th percentile of the commit time in {{ $labels.job }} is {{ $value | humanizeDuration }}."

      - alert: RaftallyDiskNearlyFull
        expr: >-
          raftally_disk_free_bytes / raftally_disk_size_bytes < 0.1
          or raftally_disk_free_bytes / raftally_disk_size_bytes and raftally_disk_free_bytes < 1.25 * raftally_disk_reserve_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanizePercentage }} free space."

      - alert: RaftallyDiskFull
        expr: raftally_disk_level > 0 or raftally_disk_free_bytes / raftally_disk_size_bytes < 0.02
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is almost full. Below the reserve, writes that add data are refused."

      - alert: RaftallyMemoryNearLimit
        expr: process_resident_memory_bytes / raftally_memory_limit_bytes > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit."

      - alert: RaftallyConnectionsNearLimit
        expr: raftally_client_connections / raftally_client_connections_limit > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.port }} port of {{ $labels.instance }} has {{ $value | humanizePercentage }} of the connections that it can take."

      - alert: RaftallyUnknownOutcomes
        expr: sum by (job) (increase(raftally_writes_total{outcome="unknown"}[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "About {{ $value | humanize }} writes to {{ $labels.job }} had an unknown outcome in the last 5 minutes."

      - alert: RaftallyWritesFail
        expr: >-
          sum by (job) (rate(raftally_proposals_failed_total[5m]))
          / sum by (job) (rate(raftally_writes_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the writes to {{ $labels.job }} are failing."

      - alert: RaftallyRequestsFail
        expr: >-
          sum by (job, instance) (rate(raftally_http_request_duration_seconds_count{status="5xx",route!="/readyz"}[5m]))
          / sum by (job, instance) (rate(raftally_http_request_duration_seconds_count{route!="/readyz"}[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} answers {{ $value | humanizePercentage }} of its requests with a 5xx status."

      - alert: RaftallyOverloaded
        expr: rate(raftally_shed_requests_total[1m]) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded, and refuses {{ $value | humanize }} requests per second."

      - alert: RaftallyEventLoopLag
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(raftally_event_loop_delay_seconds_bucket[5m]))) > 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The 99th percentile of the event loop delay on {{ $labels.instance }} is {{ $value | humanizeDuration }}."

      - alert: RaftallySnapshotsFail
        expr: increase(raftally_snapshots_failed_total[15m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "Snapshot transfers from {{ $labels.instance }} are failing."

      - alert: RaftallyIdempotencyWindowShort
        expr: raftally_idempotency_window_seconds > 0 and raftally_idempotency_window_seconds < 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} remembers idempotency keys for only {{ $value | humanizeDuration }}."

      - alert: RaftallyBackupMissing
        expr: time() - max by (job) (raftally_backup_due_timestamp_seconds) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A backup of {{ $labels.job }} is overdue by {{ $value | humanizeDuration }}."

      # The lag of a copy that cannot be restored counts from 1970.
      - alert: RaftallyBackupLogBehind
        expr: min by (job, copy) (raftally_backup_log_lag_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A restore of {{ $labels.job }} from the {{ $labels.copy }} copy would {{ if gt $value 1e9 }}fail, because no backup leads to its log{{ else }}lose {{ $value | humanizeDuration }} of writes{{ end }}."

      - alert: RaftallyBackupSelfTestFailed
        expr: min by (job) (raftally_backup_self_test_failed) == 1
        labels: { severity: warning }
        annotations:
          summary: "The previous backup of {{ $labels.job }} and its log could not be replayed into the last backup."

      - alert: RaftallyWebhookBehind
        expr: raftally_webhook_lag_seconds > 900
        labels: { severity: warning }
        annotations:
          summary: "The webhook {{ $labels.webhook }} is {{ $value | humanizeDuration }} behind. Its last error is {{ $labels.last_error }}."

      - alert: RaftallyCertificateEnds
        expr: raftally_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."

      - alert: RaftallyTokenExpires
        expr: max by (job) (raftally_token_expiry_timestamp_seconds) < time() + 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "An API token of {{ $labels.job }} is valid only until {{ $value | humanizeTimestamp }}."

      - alert: RaftallyClusterTimeAhead
        expr: -quantile by (job) (0.5, raftally_clock_ahead_seconds) > 10
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The cluster time of {{ $labels.job }} is {{ $value | humanizeDuration }} ahead of most nodes' clocks."

      - alert: RaftallyClockDiffers
        expr: abs(raftally_clock_ahead_seconds) > 10 unless on (job) -quantile by (job) (0.5, raftally_clock_ahead_seconds) > 10
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the cluster time by {{ $value | humanizeDuration }}."

      - alert: RaftallyVersionMix
        expr: count by (job) (count by (job, version) (raftally_build_info)) > 1
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "The nodes of {{ $labels.job }} run {{ $value }} different versions of Raftally."

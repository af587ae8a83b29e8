# Tests the alerts with sample metrics: `promtool test rules raftally.rules.test.yaml`.
rule_files:
  - raftally.rules.yaml

evaluation_interval: 15s

tests:
  # A healthy cluster of three nodes raises no alert.
  - interval: 5s
    input_series:
      # A backlog at midnight, in its tenth minute.
      - series: 'raftally_backlog_kind_age_seconds{job="raftally", instance="127.0.0.1:4000", kind="counters"}'
        values: "_x120 0+5x120"
      - series: 'raftally_clock_ahead_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "0.02x240"
      - series: 'raftally_clock_ahead_seconds{job="raftally", instance="127.0.0.1:4001"}'
        values: "-0.4x240"
      - series: 'raftally_clock_ahead_seconds{job="raftally", instance="127.0.0.1:4002"}'
        values: "2x240"
      - series: 'up{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      - series: 'raftally_has_leader{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      - series: 'raftally_is_leader{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      - series: 'raftally_leader_changes_seen_total{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      - series: 'raftally_voters{job="raftally", instance="127.0.0.1:4000"}'
        values: "3x240"
      - series: 'raftally_voters_reachable{job="raftally", instance="127.0.0.1:4000"}'
        values: "3x240"
      - series: 'raftally_ready{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      - series: 'raftally_state_alarm{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x240"
      - series: 'raftally_raft_commit_index{job="raftally", instance="127.0.0.1:4000"}'
        values: "100+50x240"
      - series: 'raftally_raft_applied_index{job="raftally", instance="127.0.0.1:4000"}'
        values: "90+50x240"
      - series: 'raftally_slow_disk_writes_total{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x240"
      - series: 'raftally_disk_free_bytes{job="raftally", instance="127.0.0.1:4000"}'
        values: "50e9x240"
      - series: 'raftally_disk_size_bytes{job="raftally", instance="127.0.0.1:4000"}'
        values: "100e9x240"
      - series: 'raftally_backup_due_timestamp_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "2e9x240"
      - series: 'raftally_backup_log_lag_seconds{job="raftally", instance="127.0.0.1:4000", copy="directory"}'
        values: "2x240"
      - series: 'raftally_backup_log_lag_seconds{job="raftally", instance="127.0.0.1:4000", copy="then-log"}'
        values: "125x240"
      - series: 'raftally_backup_self_test_failed{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x240"
      - series: 'raftally_certificate_expiry_timestamp_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "2e9x240"
      - series: 'raftally_token_expiry_timestamp_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "2e9x240"
      - series: 'raftally_proposals_failed_total{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x240"
      - series: 'raftally_snapshots_failed_total{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x240"
      - series: 'raftally_idempotency_window_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "600x240"
      - series: 'raftally_build_info{job="raftally", instance="127.0.0.1:4000", version="0.5.0", node="n1", cluster="c1"}'
        values: "1x240"
      - series: 'raftally_event_loop_delay_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.015"}'
        values: "0+2500x240"
      - series: 'raftally_event_loop_delay_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="+Inf"}'
        values: "0+2500x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4000", outcome="done"}'
        values: "0+100x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4000", outcome="refused"}'
        values: "0+1x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4000", outcome="unknown"}'
        values: "0x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4000", route="/v1/counters/:key/increment", method="POST", status="2xx"}'
        values: "0+200x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4000", route="/v1/counters/:key/increment", method="POST", status="5xx"}'
        values: "0+1x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4000", route="/readyz", method="GET", status="5xx"}'
        values: "0+100x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.001"}'
        values: "0+40x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.002"}'
        values: "0+49x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.004"}'
        values: "0+50x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="+Inf"}'
        values: "0+50x240"
      - series: 'raftally_commit_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.001"}'
        values: "0+40x240"
      - series: 'raftally_commit_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.002"}'
        values: "0+49x240"
      - series: 'raftally_commit_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.004"}'
        values: "0+50x240"
      - series: 'raftally_commit_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="+Inf"}'
        values: "0+50x240"
      - series: 'up{job="raftally", instance="127.0.0.1:4001"}'
        values: "1x240"
      - series: 'raftally_has_leader{job="raftally", instance="127.0.0.1:4001"}'
        values: "1x240"
      - series: 'raftally_is_leader{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
      - series: 'raftally_leader_changes_seen_total{job="raftally", instance="127.0.0.1:4001"}'
        values: "1x240"
      - series: 'raftally_voters{job="raftally", instance="127.0.0.1:4001"}'
        values: "3x240"
      - series: 'raftally_voters_reachable{job="raftally", instance="127.0.0.1:4001"}'
        values: "3x240"
      - series: 'raftally_ready{job="raftally", instance="127.0.0.1:4001"}'
        values: "1x240"
      - series: 'raftally_state_alarm{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
      - series: 'raftally_raft_commit_index{job="raftally", instance="127.0.0.1:4001"}'
        values: "100+50x240"
      - series: 'raftally_raft_applied_index{job="raftally", instance="127.0.0.1:4001"}'
        values: "90+50x240"
      - series: 'raftally_slow_disk_writes_total{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
      - series: 'raftally_disk_free_bytes{job="raftally", instance="127.0.0.1:4001"}'
        values: "50e9x240"
      - series: 'raftally_disk_size_bytes{job="raftally", instance="127.0.0.1:4001"}'
        values: "100e9x240"
      - series: 'raftally_proposals_failed_total{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
      - series: 'raftally_snapshots_failed_total{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
      - series: 'raftally_idempotency_window_seconds{job="raftally", instance="127.0.0.1:4001"}'
        values: "600x240"
      - series: 'raftally_build_info{job="raftally", instance="127.0.0.1:4001", version="0.5.0", node="n2", cluster="c1"}'
        values: "1x240"
      - series: 'raftally_event_loop_delay_seconds_bucket{job="raftally", instance="127.0.0.1:4001", le="0.015"}'
        values: "0+2500x240"
      - series: 'raftally_event_loop_delay_seconds_bucket{job="raftally", instance="127.0.0.1:4001", le="+Inf"}'
        values: "0+2500x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4001", outcome="done"}'
        values: "0+100x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4001", outcome="refused"}'
        values: "0+1x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4001", outcome="unknown"}'
        values: "0x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4001", route="/v1/counters/:key/increment", method="POST", status="2xx"}'
        values: "0+200x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4001", route="/v1/counters/:key/increment", method="POST", status="5xx"}'
        values: "0+1x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4001", route="/readyz", method="GET", status="5xx"}'
        values: "0+100x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4001", le="0.001"}'
        values: "0+40x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4001", le="0.002"}'
        values: "0+49x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4001", le="0.004"}'
        values: "0+50x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4001", le="+Inf"}'
        values: "0+50x240"
      - series: 'up{job="raftally", instance="127.0.0.1:4002"}'
        values: "1x240"
      - series: 'raftally_has_leader{job="raftally", instance="127.0.0.1:4002"}'
        values: "1x240"
      - series: 'raftally_is_leader{job="raftally", instance="127.0.0.1:4002"}'
        values: "0x240"
      - series: 'raftally_leader_changes_seen_total{job="raftally", instance="127.0.0.1:4002"}'
        values: "1x240"
      - series: 'raftally_voters{job="raftally", instance="127.0.0.1:4002"}'
        values: "3x240"
      - series: 'raftally_voters_reachable{job="raftally", instance="127.0.0.1:4002"}'
        values: "3x240"
      - series: 'raftally_ready{job="raftally", instance="127.0.0.1:4002"}'
        values: "1x240"
      - series: 'raftally_state_alarm{job="raftally", instance="127.0.0.1:4002"}'
        values: "0x240"
      - series: 'raftally_raft_commit_index{job="raftally", instance="127.0.0.1:4002"}'
        values: "100+50x240"
      - series: 'raftally_raft_applied_index{job="raftally", instance="127.0.0.1:4002"}'
        values: "90+50x240"
      - series: 'raftally_slow_disk_writes_total{job="raftally", instance="127.0.0.1:4002"}'
        values: "0x240"
      - series: 'raftally_disk_free_bytes{job="raftally", instance="127.0.0.1:4002"}'
        values: "50e9x240"
      - series: 'raftally_disk_size_bytes{job="raftally", instance="127.0.0.1:4002"}'
        values: "100e9x240"
      - series: 'raftally_proposals_failed_total{job="raftally", instance="127.0.0.1:4002"}'
        values: "0x240"
      - series: 'raftally_snapshots_failed_total{job="raftally", instance="127.0.0.1:4002"}'
        values: "0x240"
      - series: 'raftally_idempotency_window_seconds{job="raftally", instance="127.0.0.1:4002"}'
        values: "600x240"
      - series: 'raftally_build_info{job="raftally", instance="127.0.0.1:4002", version="0.5.0", node="n3", cluster="c1"}'
        values: "1x240"
      - series: 'raftally_event_loop_delay_seconds_bucket{job="raftally", instance="127.0.0.1:4002", le="0.015"}'
        values: "0+2500x240"
      - series: 'raftally_event_loop_delay_seconds_bucket{job="raftally", instance="127.0.0.1:4002", le="+Inf"}'
        values: "0+2500x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4002", outcome="done"}'
        values: "0+100x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4002", outcome="refused"}'
        values: "0+1x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4002", outcome="unknown"}'
        values: "0x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4002", route="/v1/counters/:key/increment", method="POST", status="2xx"}'
        values: "0+200x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4002", route="/v1/counters/:key/increment", method="POST", status="5xx"}'
        values: "0+1x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4002", route="/readyz", method="GET", status="5xx"}'
        values: "0+100x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4002", le="0.001"}'
        values: "0+40x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4002", le="0.002"}'
        values: "0+49x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4002", le="0.004"}'
        values: "0+50x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4002", le="+Inf"}'
        values: "0+50x240"
      - series: 'raftally_raft_follower_lag_entries{job="raftally", instance="127.0.0.1:4000", peer="n2"}'
        values: "3x240"
      - series: 'raftally_peer_reachable{job="raftally", instance="127.0.0.1:4000", peer="n2"}'
        values: "1x240"
      - series: 'raftally_raft_follower_lag_entries{job="raftally", instance="127.0.0.1:4000", peer="n3"}'
        values: "3x240"
      - series: 'raftally_peer_reachable{job="raftally", instance="127.0.0.1:4000", peer="n3"}'
        values: "1x240"
    alert_rule_test:
      - eval_time: 20m
        alertname: RaftallyAbsent
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyNodeDown
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyNoLeader
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyNodeWithoutLeader
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyTwoLeaders
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyLeaderFlapping
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyQuorumAtRisk
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyPeerUnreachable
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyNodeNotReady
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyStateDiverged
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyFollowerLag
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyApplyLag
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyCannotCatchUp
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyBacklogGrows
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallySlowDisk
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyNodeSlow
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyDiskHangs
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallySlowCommits
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyDiskNearlyFull
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyDiskFull
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyMemoryNearLimit
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyConnectionsNearLimit
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyUnknownOutcomes
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyWritesFail
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyRequestsFail
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyOverloaded
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyEventLoopLag
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallySnapshotsFail
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyIdempotencyWindowShort
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyBackupMissing
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyBackupLogBehind
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyBackupSelfTestFailed
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyWebhookBehind
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyCertificateEnds
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyTokenExpires
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyClusterTimeAhead
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyClockDiffers
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyVersionMix
        exp_alerts: []

  # RaftallyAbsent
  - interval: 5s
    input_series:
      - series: 'up{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x240"
    alert_rule_test:
      - eval_time: 30s
        alertname: RaftallyAbsent
        exp_alerts: []
      - eval_time: 2m
        alertname: RaftallyAbsent
        exp_alerts:
          - exp_labels: { severity: "critical" }
            exp_annotations:
              summary: "Prometheus receives no metrics from any Raftally node."

  # RaftallyNodeDown
  - interval: 5s
    input_series:
      - series: 'up{job="raftally", instance="127.0.0.1:4001"}'
        values: "1x11 0x200"
      - series: 'up{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
    alert_rule_test:
      - eval_time: 90s
        alertname: RaftallyNodeDown
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyNodeDown
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4001", job: "raftally" }
            exp_annotations:
              summary: "127.0.0.1:4001 is not responding."

  # RaftallyNoLeader
  - interval: 5s
    input_series:
      - series: 'raftally_has_leader{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x11 0x200"
      - series: 'raftally_has_leader{job="raftally", instance="127.0.0.1:4001"}'
        values: "1x11 0x200"
    alert_rule_test:
      - eval_time: 65s
        alertname: RaftallyNoLeader
        exp_alerts: []
      - eval_time: 90s
        alertname: RaftallyNoLeader
        exp_alerts:
          - exp_labels: { severity: "critical", job: "raftally" }
            exp_annotations:
              summary: "raftally has no leader. Only stale reads are possible."

  # RaftallyNodeWithoutLeader
  - interval: 5s
    input_series:
      - series: 'raftally_has_leader{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      - series: 'raftally_has_leader{job="raftally", instance="127.0.0.1:4001"}'
        values: "1x11 0x200"
    alert_rule_test:
      - eval_time: 90s
        alertname: RaftallyNodeWithoutLeader
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyNodeWithoutLeader
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4001", job: "raftally" }
            exp_annotations:
              summary: "127.0.0.1:4001 has no contact with the leader."

  # RaftallyTwoLeaders
  - interval: 5s
    input_series:
      - series: 'raftally_is_leader{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      - series: 'raftally_is_leader{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x11 1x200"
    alert_rule_test:
      - eval_time: 90s
        alertname: RaftallyTwoLeaders
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyTwoLeaders
        exp_alerts:
          - exp_labels: { severity: "critical", job: "raftally" }
            exp_annotations:
              summary: "2 nodes of raftally report being the leader."

  # RaftallyLeaderFlapping
  - interval: 5s
    input_series:
      - series: 'raftally_leader_changes_seen_total{job="raftally", instance="127.0.0.1:4000"}'
        values: "0+0x60 0+1x12 12x200"
    alert_rule_test:
      - eval_time: 4m
        alertname: RaftallyLeaderFlapping
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyLeaderFlapping
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally" }
            exp_annotations:
              summary: "The leader of raftally changed 12 times in 15 minutes."

  # RaftallyQuorumAtRisk
  - interval: 5s
    input_series:
      - series: 'raftally_voters{job="raftally", instance="127.0.0.1:4000"}'
        values: "3x240"
      - series: 'raftally_voters_reachable{job="raftally", instance="127.0.0.1:4000"}'
        values: "3x11 2x200"
      - series: 'raftally_is_leader{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      - series: 'raftally_voters{job="raftally", instance="127.0.0.1:4001"}'
        values: "3x240"
      - series: 'raftally_voters_reachable{job="raftally", instance="127.0.0.1:4001"}'
        values: "2x240"
      - series: 'raftally_is_leader{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
    alert_rule_test:
      - eval_time: 90s
        alertname: RaftallyQuorumAtRisk
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyQuorumAtRisk
        exp_alerts:
          - exp_labels: { severity: "critical", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "raftally will lose its majority if one more voter fails."

  # RaftallyPeerUnreachable
  - interval: 5s
    input_series:
      - series: 'raftally_peer_reachable{job="raftally", instance="127.0.0.1:4000", peer="n3"}'
        values: "1x11 0x200"
      - series: 'raftally_peer_reachable{job="raftally", instance="127.0.0.1:4000", peer="n2"}'
        values: "1x240"
    alert_rule_test:
      - eval_time: 2m
        alertname: RaftallyPeerUnreachable
        exp_alerts: []
      - eval_time: 4m
        alertname: RaftallyPeerUnreachable
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally", peer: "n3" }
            exp_annotations:
              summary: "127.0.0.1:4000 cannot connect to n3."

  # RaftallyNodeNotReady
  - interval: 5s
    input_series:
      - series: 'raftally_ready{job="raftally", instance="127.0.0.1:4002"}'
        values: "1x11 0x200"
    alert_rule_test:
      - eval_time: 2m
        alertname: RaftallyNodeNotReady
        exp_alerts: []
      - eval_time: 4m
        alertname: RaftallyNodeNotReady
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4002", job: "raftally" }
            exp_annotations:
              summary: "127.0.0.1:4002 is not ready. See /readyz?verbose on that node for the reason."

  # RaftallyStateDiverged
  - interval: 5s
    input_series:
      - series: 'raftally_state_alarm{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x11 1x200"
      - series: 'raftally_state_alarm{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
    alert_rule_test:
      - eval_time: 30s
        alertname: RaftallyStateDiverged
        exp_alerts: []
      - eval_time: 65s
        alertname: RaftallyStateDiverged
        exp_alerts:
          - exp_labels: { severity: "critical", job: "raftally" }
            exp_annotations:
              summary: "The nodes of raftally have different counters at the same log index."

  # RaftallyFollowerLag
  - interval: 5s
    input_series:
      - series: 'raftally_raft_follower_lag_entries{job="raftally", instance="127.0.0.1:4000", peer="n2"}'
        values: "3x11 5000x200"
    alert_rule_test:
      - eval_time: 2m
        alertname: RaftallyFollowerLag
        exp_alerts: []
      - eval_time: 4m
        alertname: RaftallyFollowerLag
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally", peer: "n2" }
            exp_annotations:
              summary: "n2 is 5000 log entries behind the leader 127.0.0.1:4000."

  # RaftallyApplyLag: the follower has applied its whole log, but has not received the latest entries.
  - interval: 5s
    input_series:
      - series: 'raftally_raft_commit_index{job="raftally", instance="127.0.0.1:4001"}'
        values: "100x240"
      - series: 'raftally_raft_applied_index{job="raftally", instance="127.0.0.1:4001"}'
        values: "100x240"
      - series: 'raftally_check_ok{job="raftally", instance="127.0.0.1:4001", check="applied"}'
        values: "1 0x239"
    alert_rule_test:
      - eval_time: 30s
        alertname: RaftallyApplyLag
        exp_alerts: []
      - eval_time: 5m
        alertname: RaftallyApplyLag
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4001", job: "raftally", check: "applied" }
            exp_annotations:
              summary: "127.0.0.1:4001 is too far behind the leader's commit index to serve reads."

  # RaftallyCannotCatchUp
  - interval: 5s
    input_series:
      - series: 'raftally_check_ok{job="raftally", instance="127.0.0.1:4001", check="catchup"}'
        values: "1x11 0x200"
    alert_rule_test:
      - eval_time: 90s
        alertname: RaftallyCannotCatchUp
        exp_alerts: []
      - eval_time: 5m
        alertname: RaftallyCannotCatchUp
        exp_alerts:
          - exp_labels:
              { severity: "critical", instance: "127.0.0.1:4001", job: "raftally", check: "catchup" }
            exp_annotations:
              summary: "127.0.0.1:4001 cannot catch up with the leader at the current write rate."

  # RaftallyBacklogGrows
  - interval: 5s
    input_series:
      - series: 'raftally_has_leader{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      - series: 'raftally_backlog_kind_age_seconds{job="raftally", instance="127.0.0.1:4000", kind="limiter"}'
        values: "0+5x240"
      - series: 'raftally_backlog_kind_age_seconds{job="raftally", instance="127.0.0.1:4000", kind="counters"}'
        values: "0+5x120 stale"
      - series: 'raftally_has_leader{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
      - series: 'raftally_backlog_kind_age_seconds{job="raftally", instance="127.0.0.1:4001", kind="counters"}'
        values: "0+5x240"
    alert_rule_test:
      - eval_time: 15m
        alertname: RaftallyBacklogGrows
        exp_alerts: []
      - eval_time: 17m
        alertname: RaftallyBacklogGrows
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally", kind: "limiter" }
            exp_annotations:
              summary: "The background work for limiter in raftally has been behind for 17m 0s."

  # RaftallySlowDisk
  - interval: 5s
    input_series:
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.001"}'
        values: "0+0x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.128"}'
        values: "0+40x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.256"}'
        values: "0+50x240"
      - series: 'raftally_wal_fsync_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="+Inf"}'
        values: "0+50x240"
    alert_rule_test:
      - eval_time: 3m
        alertname: RaftallySlowDisk
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallySlowDisk
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "The 99th percentile of the log sync time on 127.0.0.1:4000 is 249.6ms."

  # RaftallyNodeSlow: n1 reports its own flushes, and only its peers report the front end of n3.
  - interval: 5s
    input_series:
      - series: 'raftally_build_info{job="raftally", instance="127.0.0.1:4000", version="0.8.0", node="n1", cluster="c1"}'
        values: "1x240"
      - series: 'raftally_slow_part{job="raftally", instance="127.0.0.1:4000", part="log"}'
        values: "0x240"
      - series: 'raftally_slow_part{job="raftally", instance="127.0.0.1:4000", part="flush"}'
        values: "0x11 1x228"
      - series: 'raftally_peer_slow_part{job="raftally", instance="127.0.0.1:4000", peer="n3", part="frontEnd"}'
        values: "_x12 1x228"
      - series: 'raftally_peer_slow_part{job="raftally", instance="127.0.0.1:4001", peer="n3", part="frontEnd"}'
        values: "_x12 1x228"
    alert_rule_test:
      - eval_time: 90s
        alertname: RaftallyNodeSlow
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyNodeSlow
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally", node: "n1", part: "flush" }
            exp_annotations:
              summary: "The part flush of n1 in raftally stays slow."
          - exp_labels: { severity: "warning", job: "raftally", node: "n3", part: "frontEnd" }
            exp_annotations:
              summary: "The part frontEnd of n3 in raftally stays slow."

  # RaftallyDiskHangs
  - interval: 5s
    input_series:
      - series: 'raftally_slow_disk_writes_total{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x23 0+1x5 5x200"
    alert_rule_test:
      - eval_time: 1m
        alertname: RaftallyDiskHangs
        exp_alerts: []
      - eval_time: 4m
        alertname: RaftallyDiskHangs
        exp_alerts:
          - exp_labels: { severity: "critical", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "Several log writes on 127.0.0.1:4000 took more than 500 ms."

  # RaftallySlowCommits
  - interval: 5s
    input_series:
      - series: 'raftally_commit_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.001"}'
        values: "0+0x240"
      - series: 'raftally_commit_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.256"}'
        values: "0+40x240"
      - series: 'raftally_commit_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.512"}'
        values: "0+50x240"
      - series: 'raftally_commit_duration_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="+Inf"}'
        values: "0+50x240"
    alert_rule_test:
      - eval_time: 3m
        alertname: RaftallySlowCommits
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallySlowCommits
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally" }
            exp_annotations:
              summary: "The 99th percentile of the commit time in raftally is 499.2ms."

  # RaftallyDiskNearlyFull
  - interval: 5s
    input_series:
      - series: 'raftally_disk_free_bytes{job="raftally", instance="127.0.0.1:4000"}'
        values: "5e9x240"
      - series: 'raftally_disk_size_bytes{job="raftally", instance="127.0.0.1:4000"}'
        values: "100e9x240"
      - series: 'raftally_disk_free_bytes{job="raftally", instance="127.0.0.1:4001"}'
        values: "50e9x240"
      - series: 'raftally_disk_size_bytes{job="raftally", instance="127.0.0.1:4001"}'
        values: "100e9x240"
      - series: 'raftally_disk_reserve_bytes{job="raftally", instance="127.0.0.1:4001"}'
        values: "45e9x240"
    alert_rule_test:
      - eval_time: 3m
        alertname: RaftallyDiskNearlyFull
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "The disk of 127.0.0.1:4000 has only 5% free space."
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4001", job: "raftally" }
            exp_annotations:
              summary: "The disk of 127.0.0.1:4001 has only 50% free space."

  # RaftallyDiskFull
  - interval: 5s
    input_series:
      - series: 'raftally_disk_free_bytes{job="raftally", instance="127.0.0.1:4000"}'
        values: "100e6x240"
      - series: 'raftally_disk_size_bytes{job="raftally", instance="127.0.0.1:4000"}'
        values: "1e9x240"
      - series: 'raftally_disk_level{job="raftally", instance="127.0.0.1:4000"}'
        values: "1x240"
      # A small disk that has room.
      - series: 'raftally_disk_free_bytes{job="raftally", instance="127.0.0.1:4001"}'
        values: "200e6x240"
      - series: 'raftally_disk_size_bytes{job="raftally", instance="127.0.0.1:4001"}'
        values: "250e6x240"
      - series: 'raftally_disk_level{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
    alert_rule_test:
      - eval_time: 30s
        alertname: RaftallyDiskFull
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyDiskFull
        exp_alerts:
          - exp_labels: { severity: "critical", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "The disk of 127.0.0.1:4000 is almost full. Below the reserve, writes that add data are refused."

  # RaftallyMemoryNearLimit
  - interval: 5s
    input_series:
      - series: 'process_resident_memory_bytes{job="raftally", instance="127.0.0.1:4000"}'
        values: "475e6x240"
      - series: 'raftally_memory_limit_bytes{job="raftally", instance="127.0.0.1:4000"}'
        values: "500e6x240"
      - series: 'process_resident_memory_bytes{job="raftally", instance="127.0.0.1:4001"}'
        values: "440e6x240"
      - series: 'raftally_memory_limit_bytes{job="raftally", instance="127.0.0.1:4001"}'
        values: "500e6x240"
      # A node without a limit.
      - series: 'process_resident_memory_bytes{job="raftally", instance="127.0.0.1:4002"}'
        values: "900e6x240"
    alert_rule_test:
      - eval_time: 4m
        alertname: RaftallyMemoryNearLimit
        exp_alerts: []
      - eval_time: 7m
        alertname: RaftallyMemoryNearLimit
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "127.0.0.1:4000 uses 95% of its memory limit."

  # RaftallyConnectionsNearLimit
  - interval: 5s
    input_series:
      - series: 'raftally_client_connections{job="raftally", instance="127.0.0.1:4000", port="redis"}'
        values: "900x60"
      - series: 'raftally_client_connections_limit{job="raftally", instance="127.0.0.1:4000", port="redis"}'
        values: "1000x60"
      - series: 'raftally_client_connections{job="raftally", instance="127.0.0.1:4000", port="http"}'
        values: "150x60"
      - series: 'raftally_client_connections_limit{job="raftally", instance="127.0.0.1:4000", port="http"}'
        values: "200x60"
    alert_rule_test:
      - eval_time: 30s
        alertname: RaftallyConnectionsNearLimit
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyConnectionsNearLimit
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally", port: "redis" }
            exp_annotations:
              summary: "The redis port of 127.0.0.1:4000 has 90% of the connections that it can take."

  # RaftallyUnknownOutcomes
  - interval: 5s
    input_series:
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4000", outcome="unknown"}'
        values: "0x23 0+1x5 5x200"
    alert_rule_test:
      - eval_time: 1m
        alertname: RaftallyUnknownOutcomes
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyUnknownOutcomes
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally" }
            exp_annotations:
              summary: "About 5 writes to raftally had an unknown outcome in the last 5 minutes."

  # RaftallyWritesFail
  - interval: 5s
    input_series:
      - series: 'raftally_proposals_failed_total{job="raftally", instance="127.0.0.1:4000"}'
        values: "0+10x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4000", outcome="done"}'
        values: "0+80x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4000", outcome="refused"}'
        values: "0+10x240"
      - series: 'raftally_writes_total{job="raftally", instance="127.0.0.1:4000", outcome="unknown"}'
        values: "0+10x240"
    alert_rule_test:
      - eval_time: 3m
        alertname: RaftallyWritesFail
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyWritesFail
        exp_alerts:
          - exp_labels: { severity: "critical", job: "raftally" }
            exp_annotations:
              summary: "10% of the writes to raftally are failing."

  # RaftallyRequestsFail
  - interval: 5s
    input_series:
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4000", route="/v1/batch", method="POST", status="2xx"}'
        values: "0+90x240"
      - series: 'raftally_http_request_duration_seconds_count{job="raftally", instance="127.0.0.1:4000", route="/v1/batch", method="POST", status="5xx"}'
        values: "0+10x240"
    alert_rule_test:
      - eval_time: 3m
        alertname: RaftallyRequestsFail
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyRequestsFail
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "127.0.0.1:4000 answers 10% of its requests with a 5xx status."

  # RaftallyOverloaded
  - interval: 5s
    input_series:
      - series: 'raftally_shed_requests_total{job="raftally", instance="127.0.0.1:4000"}'
        values: "0+50x240"
    alert_rule_test:
      - eval_time: 1m
        alertname: RaftallyOverloaded
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyOverloaded
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "127.0.0.1:4000 is overloaded, and refuses 10 requests per second."

  # RaftallyEventLoopLag
  - interval: 5s
    input_series:
      - series: 'raftally_event_loop_delay_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="0.5"}'
        values: "0+0x240"
      - series: 'raftally_event_loop_delay_seconds_bucket{job="raftally", instance="127.0.0.1:4000", le="+Inf"}'
        values: "0+2500x240"
    alert_rule_test:
      - eval_time: 3m
        alertname: RaftallyEventLoopLag
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyEventLoopLag
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "The 99th percentile of the event loop delay on 127.0.0.1:4000 is 500ms."

  # RaftallySnapshotsFail
  - interval: 5s
    input_series:
      - series: 'raftally_snapshots_failed_total{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x23 0+1x5 5x200"
    alert_rule_test:
      - eval_time: 1m
        alertname: RaftallySnapshotsFail
        exp_alerts: []
      - eval_time: 4m
        alertname: RaftallySnapshotsFail
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "Snapshot transfers from 127.0.0.1:4000 are failing."

  # RaftallyIdempotencyWindowShort
  - interval: 5s
    input_series:
      - series: 'raftally_idempotency_window_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "600x11 120x240"
      - series: 'raftally_idempotency_window_seconds{job="raftally", instance="127.0.0.1:4001"}'
        values: "0x240"
    alert_rule_test:
      - eval_time: 3m
        alertname: RaftallyIdempotencyWindowShort
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyIdempotencyWindowShort
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "127.0.0.1:4000 remembers idempotency keys for only 2m 0s."

  # RaftallyBackupMissing
  - interval: 5s
    input_series:
      - series: 'raftally_backup_due_timestamp_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "60x240"
      - series: 'raftally_backup_due_timestamp_seconds{job="raftally", instance="127.0.0.1:4001"}'
        values: "60x240"
    alert_rule_test:
      - eval_time: 5m
        alertname: RaftallyBackupMissing
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyBackupMissing
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally" }
            exp_annotations:
              summary: "A backup of raftally is overdue by 9m 0s."

  # RaftallyBackupLogBehind: --then-log fails, while the second node is cut off and knows nothing of the directory's progress.
  - interval: 5s
    input_series:
      - series: 'raftally_backup_log_lag_seconds{job="raftally", instance="127.0.0.1:4000", copy="directory"}'
        values: "2x240"
      - series: 'raftally_backup_log_lag_seconds{job="raftally", instance="127.0.0.1:4001", copy="directory"}'
        values: "30+5x240"
      - series: 'raftally_backup_log_lag_seconds{job="raftally", instance="127.0.0.1:4000", copy="then-log"}'
        values: "0+5x240"
      - series: 'raftally_backup_log_lag_seconds{job="raftally", instance="127.0.0.1:4001", copy="then-log"}'
        values: "30+5x240"
    alert_rule_test:
      - eval_time: 5m
        alertname: RaftallyBackupLogBehind
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyBackupLogBehind
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally", copy: "then-log" }
            exp_annotations:
              summary: "A restore of raftally from the then-log copy would lose 10m 0s of writes."

  # RaftallyBackupLogBehind: --then has sent no backup.
  - interval: 5s
    input_series:
      - series: 'raftally_backup_log_lag_seconds{job="raftally", instance="127.0.0.1:4000", copy="then-log"}'
        values: "1800000000+5x240"
    alert_rule_test:
      - eval_time: 2m
        alertname: RaftallyBackupLogBehind
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally", copy: "then-log" }
            exp_annotations:
              summary: "A restore of raftally from the then-log copy would fail, because no backup leads to its log."

  # RaftallyBackupSelfTestFailed
  - interval: 5s
    input_series:
      - series: 'raftally_backup_self_test_failed{job="raftally", instance="127.0.0.1:4000"}'
        values: "0x80 1x160"
    alert_rule_test:
      - eval_time: 5m
        alertname: RaftallyBackupSelfTestFailed
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyBackupSelfTestFailed
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally" }
            exp_annotations:
              summary: "The previous backup of raftally and its log could not be replayed into the last backup."

  # RaftallyWebhookBehind
  - interval: 5s
    input_series:
      - series: 'raftally_webhook_lag_seconds{job="raftally", instance="127.0.0.1:4000", webhook="shop", last_error="HTTP 500"}'
        values: "0+5x240"
    alert_rule_test:
      - eval_time: 10m
        alertname: RaftallyWebhookBehind
        exp_alerts: []
      - eval_time: 20m
        alertname: RaftallyWebhookBehind
        exp_alerts:
          - exp_labels:
              {
                severity: "warning",
                job: "raftally",
                instance: "127.0.0.1:4000",
                webhook: "shop",
                last_error: "HTTP 500",
              }
            exp_annotations:
              summary: "The webhook shop is 20m 0s behind. Its last error is HTTP 500."

  # RaftallyCertificateEnds
  - interval: 5s
    input_series:
      - series: 'raftally_certificate_expiry_timestamp_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "1.21e6x240"
      - series: 'raftally_certificate_expiry_timestamp_seconds{job="raftally", instance="127.0.0.1:4001"}'
        values: "2e6x240"
    alert_rule_test:
      - eval_time: 5m
        alertname: RaftallyCertificateEnds
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyCertificateEnds
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4000", job: "raftally" }
            exp_annotations:
              summary: "The certificate of 127.0.0.1:4000 expires in 13d 23h 56m 40s."

  # RaftallyTokenExpires
  - interval: 5s
    input_series:
      - series: 'raftally_token_expiry_timestamp_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "1.21e6x240"
      - series: 'raftally_token_expiry_timestamp_seconds{job="raftally", instance="127.0.0.1:4001"}'
        values: "1.21e6x240"
      # A node that is behind still reports the revoked token.
      - series: 'raftally_token_expiry_timestamp_seconds{job="rotated", instance="127.0.0.1:4002"}'
        values: "1e6x240"
      - series: 'raftally_token_expiry_timestamp_seconds{job="rotated", instance="127.0.0.1:4003"}'
        values: "9e6x240"
      - series: 'raftally_token_expiry_timestamp_seconds{job="expired", instance="127.0.0.1:4004"}'
        values: "_x100 60x140"
    alert_rule_test:
      - eval_time: 5m
        alertname: RaftallyTokenExpires
        exp_alerts: []
      - eval_time: 10m
        alertname: RaftallyTokenExpires
        exp_alerts:
          - exp_labels: { severity: "warning", job: "raftally" }
            exp_annotations:
              summary: "An API token of raftally is valid only until 1970-01-15 00:06:40 +0000 UTC."
          - exp_labels: { severity: "warning", job: "expired" }
            exp_annotations:
              summary: "An API token of expired is valid only until 1970-01-01 00:01:00 +0000 UTC."

  # RaftallyClusterTimeAhead
  - interval: 5s
    input_series:
      - series: 'raftally_clock_ahead_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "-28800x240"
      - series: 'raftally_clock_ahead_seconds{job="raftally", instance="127.0.0.1:4001"}'
        values: "-28800x240"
      - series: 'raftally_clock_ahead_seconds{job="raftally", instance="127.0.0.1:4002"}'
        values: "0x240"
      - series: 'raftally_clock_ahead_seconds{job="other", instance="127.0.0.1:4003"}'
        values: "0x240"
      - series: 'raftally_clock_ahead_seconds{job="other", instance="127.0.0.1:4004"}'
        values: "-28800x240"
      - series: 'raftally_clock_ahead_seconds{job="other", instance="127.0.0.1:4005"}'
        values: "0x240"
    alert_rule_test:
      - eval_time: 1m
        alertname: RaftallyClusterTimeAhead
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyClusterTimeAhead
        exp_alerts:
          - exp_labels: { severity: "critical", job: "raftally" }
            exp_annotations:
              summary: "The cluster time of raftally is 8h 0m 0s ahead of most nodes' clocks."

  # RaftallyClockDiffers
  - interval: 5s
    input_series:
      - series: 'raftally_clock_ahead_seconds{job="raftally", instance="127.0.0.1:4000"}'
        values: "-28800x240"
      - series: 'raftally_clock_ahead_seconds{job="raftally", instance="127.0.0.1:4001"}'
        values: "-28800x240"
      - series: 'raftally_clock_ahead_seconds{job="raftally", instance="127.0.0.1:4002"}'
        values: "0x240"
      - series: 'raftally_clock_ahead_seconds{job="other", instance="127.0.0.1:4003"}'
        values: "0x240"
      - series: 'raftally_clock_ahead_seconds{job="other", instance="127.0.0.1:4004"}'
        values: "-28800x240"
      - series: 'raftally_clock_ahead_seconds{job="other", instance="127.0.0.1:4005"}'
        values: "0x240"
    alert_rule_test:
      - eval_time: 1m
        alertname: RaftallyClockDiffers
        exp_alerts: []
      - eval_time: 3m
        alertname: RaftallyClockDiffers
        exp_alerts:
          - exp_labels: { severity: "warning", instance: "127.0.0.1:4004", job: "other" }
            exp_annotations:
              summary: "The clock of 127.0.0.1:4004 differs from the cluster time by 8h 0m 0s."

  # RaftallyVersionMix
  - interval: 5s
    input_series:
      - series: 'raftally_build_info{job="raftally", instance="127.0.0.1:4000", version="0.4.0", node="n1", cluster="c1"}'
        values: "1x1000"
      - series: 'raftally_build_info{job="raftally", instance="127.0.0.1:4001", version="0.5.0", node="n2", cluster="c1"}'
        values: "1x1000"
    alert_rule_test:
      - eval_time: 30m
        alertname: RaftallyVersionMix
        exp_alerts: []
      - eval_time: 70m
        alertname: RaftallyVersionMix
        exp_alerts:
          - exp_labels: { severity: "info", job: "raftally" }
            exp_annotations:
              summary: "The nodes of raftally run 2 different versions of Raftally."

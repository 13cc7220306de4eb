# Unit tests of the alerting rules: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 15s

tests:
  - name: no leader
    interval: 15s
    input_series:
      - { series: 'gstate_leaderless_seconds{job="gstate", instance="a"}', values: '0 15 30 45' }
      - { series: 'gstate_leaderless_seconds{job="gstate", instance="b"}', values: '0 15 30 45' }
    alert_rule_test:
      - { eval_time: 15s, alertname: GstateNoLeader }
      - eval_time: 30s
        alertname: GstateNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate }
            exp_annotations: { summary: The cluster has no leader and cannot accept writes. }

  - name: one node is partitioned while the others have a leader
    interval: 15s
    input_series:
      - { series: 'gstate_leaderless_seconds{job="gstate", instance="a"}', values: '0x20' }
      - { series: 'gstate_leaderless_seconds{job="gstate", instance="b"}', values: '0+15x20' }
      - { series: 'gstate_ready{job="gstate", instance="b"}', values: '0x20' }
      - { series: 'gstate_member_silence_seconds{job="gstate", instance="a", member="b"}', values: '0+15x20' }
    alert_rule_test:
      - { eval_time: 5m, alertname: GstateNoLeader }
      - eval_time: 5m
        alertname: GstateMemberNotReady
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, instance: b }
            exp_annotations: { summary: 'Node b is running but not ready.' }
      - eval_time: 5m
        alertname: GstateMemberSilent
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate, instance: a, member: b }
            exp_annotations: { summary: The leader has had no contact with b for 5m 0s. }

  - name: a zone is critical for 20 minutes, and a partitioned member and a mirror miss the correction
    interval: 1m
    input_series:
      - { series: 'gstate_ready{job="gstate", instance="a"}', values: '1x30' }
      - { series: 'gstate_zone_critical{job="gstate", instance="a", zone="west"}', values: '1x20 0x9' }
      - { series: 'gstate_zone_critical{job="gstate", instance="a", zone="east"}', values: '0x30' }
      - { series: 'gstate_ready{job="gstate", instance="b"}', values: '1x18 0x11' }
      - { series: 'gstate_zone_critical{job="gstate", instance="b", zone="west"}', values: '1x30' }
      - { series: 'gstate_ready{job="gstate", instance="m"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="m"}', values: '1x30' }
      - { series: 'gstate_zone_critical{job="gstate", instance="m", zone="west"}', values: '1x30' }
    alert_rule_test:
      - { eval_time: 14m, alertname: GstateZoneCritical }
      - eval_time: 16m
        alertname: GstateZoneCritical
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, zone: west }
            exp_annotations: { summary: The loss of zone west would lose the quorum. }
      - { eval_time: 25m, alertname: GstateZoneCritical }

  - name: all members vanish from service discovery, and a mirror remains
    interval: 15s
    input_series:
      - { series: 'up{job="gstate", instance="a"}', values: '1x4 stale' }
      - { series: 'up{job="gstate", instance="b"}', values: '1x20 stale' }
      - { series: 'up{job="gstate", instance="m"}', values: '1x40' }
      - { series: 'gstate_mirroring{job="gstate", instance="m"}', values: '1x40' }
    alert_rule_test:
      - { eval_time: 5m, alertname: GstateMembersAbsent }
      - eval_time: 8m
        alertname: GstateMembersAbsent
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate }
            exp_annotations: { summary: Prometheus has no member among the targets of the job gstate. }

  - name: one node restarts and another stays down
    interval: 15s
    input_series:
      - { series: 'up{job="gstate", instance="a"}', values: '1 0 0 1x20' }
      - { series: 'up{job="gstate", instance="b"}', values: '1 0x20' }
    alert_rule_test:
      - eval_time: 3m
        alertname: GstateMemberDown
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate, instance: b }
            exp_annotations: { summary: Node b is down or cannot be scraped. }

  - name: a follower falls behind
    interval: 1m
    input_series:
      - { series: 'gstate_member_lag_entries{instance="a", member="b"}', values: '2000x10' }
      - { series: 'gstate_member_lag_entries{instance="a", member="c"}', values: '0 2000 0x10' }
    alert_rule_test:
      - eval_time: 6m
        alertname: GstateMemberBehind
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, member: b }
            exp_annotations: { summary: 'Member b is 2000 log entries behind and is not catching up.' }

  - name: frequent leader changes
    interval: 1m
    input_series:
      - { series: 'gstate_leader_changes_total{job="gstate", instance="a"}', values: '1+1x60' }
      - { series: 'gstate_leader_changes_total{job="gstate", instance="b"}', values: '1+1x60' }
    alert_rule_test:
      - { eval_time: 4m, alertname: GstateLeaderChanges }
      - eval_time: 60m
        alertname: GstateLeaderChanges
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate }
            exp_annotations: { summary: The leader has changed 60 times in an hour. }

  - name: slow writes and fsyncs
    interval: 1m
    input_series:
      - { series: 'gstate_write_seconds_bucket{instance="a", le="0.524288"}', values: '0x30' }
      - { series: 'gstate_write_seconds_bucket{instance="a", le="1.048576"}', values: '0+60x30' }
      - { series: 'gstate_write_seconds_bucket{instance="a", le="+Inf"}', values: '0+60x30' }
      - { series: 'gstate_log_write_seconds_bucket{instance="a", le="0.262144"}', values: '0x30' }
      - { series: 'gstate_log_write_seconds_bucket{instance="a", le="0.524288"}', values: '0+60x30' }
      - { series: 'gstate_log_write_seconds_bucket{instance="a", le="+Inf"}', values: '0+60x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: GstateSlowWrites
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: The p99 write latency on a is 1.043s. }
      - eval_time: 20m
        alertname: GstateSlowDisk
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: The p99 log fsync latency on a is 521.7ms. }

  - name: a busy leader alerts, but a busy follower does not
    interval: 1m
    input_series:
      - { series: 'gstate_scheduling_delay_seconds_sum{instance="a"}', values: '0+24x30' }
      - { series: 'gstate_scheduling_delay_seconds_count{instance="a"}', values: '0+240x30' }
      - { series: 'gstate_leading{instance="a"}', values: '1x30' }
      - { series: 'gstate_scheduling_delay_seconds_sum{instance="b"}', values: '0+24x30' }
      - { series: 'gstate_scheduling_delay_seconds_count{instance="b"}', values: '0+240x30' }
      - { series: 'gstate_leading{instance="b"}', values: '0x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: GstateBusyLeader
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: 'The leader a waits 100ms for a CPU, which delays all members.' }

  - name: failed writes alert, but ordinary rejections do not
    interval: 1m
    input_series:
      - { series: 'gstate_write_failures_total{instance="a", reason="busy"}', values: '0+60x30' }
      - { series: 'gstate_write_failures_total{instance="a", reason="exists"}', values: '0+60x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: GstateWritesFail
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, reason: busy }
            exp_annotations: { summary: 'Writes on a are failing: busy.' }

  - name: a nearly full disk prevents snapshots
    interval: 5m
    input_series:
      - { series: 'gstate_disk_low{instance="a"}', values: '1x60' }
      - { series: 'gstate_snapshot_timestamp_seconds{instance="a"}', values: '0x60' }
      - { series: 'gstate_applied_index{instance="a"}', values: '0+10x60' }
      - { series: 'gstate_snapshot_index{instance="a"}', values: '0x60' }
    alert_rule_test:
      - { eval_time: 3h, alertname: GstateNoSnapshot }
      - eval_time: 4h
        alertname: GstateNoSnapshot
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: 'Node a has not taken a snapshot for 4h 0m 0s, so its log is growing.' }
      - eval_time: 10m
        alertname: GstateDiskLow
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations: { summary: 'The disk of a is nearly full. When it is full, the node stops storing writes.' }

  - name: a conflict lasts on one node and passes on another
    interval: 1m
    input_series:
      - { series: 'gstate_conflict{instance="a"}', values: '0 1x5' }
      - { series: 'gstate_conflict{instance="b"}', values: '0 1 0x4' }
    alert_rule_test:
      - { eval_time: 1m, alertname: GstateConflict }
      - eval_time: 3m
        alertname: GstateConflict
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations: { summary: 'Node a has met a second cluster or a second process with its ID. Both may accept writes.' }

  - name: the state approaches its memory limit
    interval: 1m
    input_series:
      - { series: 'gstate_memory_state_bytes{job="gstate", instance="a"}', values: '700 700 900x5' }
      - { series: 'gstate_memory_limit_bytes{job="gstate", instance="a"}', values: '1000x7' }
    alert_rule_test:
      - { eval_time: 1m, alertname: GstateMemoryLow }
      - eval_time: 4m
        alertname: GstateMemoryLow
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate }
            exp_annotations: { summary: 'The state takes 90% of its memory limit. At the limit, writes that grow it are rejected.' }

  - name: a cursor falls behind and catches up
    interval: 1m
    input_series:
      - { series: 'gstate_history_held_ratio{job="gstate", instance="a"}', values: '0.4 0.4 0.6 0.6 0.6 0' }
      - { series: 'gstate_history_held_ratio{job="gstate", instance="b"}', values: '0.1x5' }
    alert_rule_test:
      - { eval_time: 2m, alertname: GstateHistoryCursorBehind }
      - eval_time: 4m
        alertname: GstateHistoryCursorBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate }
            exp_annotations: { summary: "The slowest cursor holds 60% of the history's hard limit. At the limit, its consumer loses changes." }
      - { eval_time: 5m, alertname: GstateHistoryCursorBehind }

  - name: an overrun alerts for an hour, also if it precedes the first scrape
    interval: 1m
    input_series:
      - { series: 'gstate_history_cursor_overruns_total{instance="a"}', values: '0x9 1x230' }
      - { series: 'gstate_history_cursor_overruns_total{instance="b"}', values: '_x120 1x120' }
      - { series: 'gstate_history_cursor_overruns_total{instance="c"}', values: '0x240' }
    alert_rule_test:
      - { eval_time: 5m, alertname: GstateHistoryOverrun }
      - eval_time: 65m
        alertname: GstateHistoryOverrun
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations: { summary: Node a has dropped changes that a cursor still needed. }
      - { eval_time: 90m, alertname: GstateHistoryOverrun }
      - eval_time: 125m
        alertname: GstateHistoryOverrun
        exp_alerts:
          - exp_labels: { severity: critical, instance: b }
            exp_annotations: { summary: Node b has dropped changes that a cursor still needed. }
      - { eval_time: 200m, alertname: GstateHistoryOverrun }

  - name: damaged history alerts for an hour, also if it precedes the first scrape
    interval: 1m
    input_series:
      - { series: 'gstate_history_damage_total{instance="a"}', values: '0x9 1x230' }
      - { series: 'gstate_history_damage_total{instance="b"}', values: '_x120 1x120' }
      - { series: 'gstate_history_damage_total{instance="c"}', values: '0x240' }
    alert_rule_test:
      - { eval_time: 5m, alertname: GstateHistoryDamaged }
      - eval_time: 65m
        alertname: GstateHistoryDamaged
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: Node a could not read or write a file of its history. }
      - { eval_time: 90m, alertname: GstateHistoryDamaged }
      - eval_time: 125m
        alertname: GstateHistoryDamaged
        exp_alerts:
          - exp_labels: { severity: warning, instance: b }
            exp_annotations: { summary: Node b could not read or write a file of its history. }
      - { eval_time: 200m, alertname: GstateHistoryDamaged }

  - name: backups fail in one cluster, and a member of another is cut off
    interval: 1m
    input_series:
      - { series: 'gstate_backup_age_seconds{job="gstate", instance="a"}', values: '0+60x60' }
      - { series: 'gstate_backup_interval_seconds{job="gstate", instance="a"}', values: '600x60' }
      - { series: 'gstate_backup_age_seconds{job="other", instance="b"}', values: '0+60x60' }
      - { series: 'gstate_backup_age_seconds{job="other", instance="c"}', values: '300x60' }
      - { series: 'gstate_backup_interval_seconds{job="other", instance="c"}', values: '600x60' }
    alert_rule_test:
      - { eval_time: 25m, alertname: GstateBackupOld }
      - eval_time: 30m
        alertname: GstateBackupOld
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate }
            exp_annotations: { summary: The last good backup is 30m 0s old. }

  - name: a certificate is about to expire
    interval: 1h
    input_series:
      - { series: 'gstate_certificate_expiry_timestamp_seconds{instance="a"}', values: '1900800x48' } # 22 days
    alert_rule_test:
      - { eval_time: 23h, alertname: GstateCertificateEnds }
      - eval_time: 48h
        alertname: GstateCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: The certificate of a expires in 20d 0h 0m 0s. }

  - name: two mirrors are cut off, and one moves to another member
    interval: 15s
    input_series:
      - { series: 'gstate_mirror_staleness_seconds{job="gstate-mirror", instance="m1"}', values: '0+15x20' }
      - { series: 'gstate_mirror_staleness_seconds{job="gstate-mirror", instance="m2"}', values: '0+15x20' }
      - { series: 'gstate_mirror_staleness_seconds{job="gstate-mirror", instance="m3"}', values: '0 20 0x20' }
      - { series: 'gstate_mirror_staleness_seconds{job="gstate", instance="a"}', values: '0x20' }
    alert_rule_test:
      - { eval_time: 1m, alertname: GstateMirrorStale }
      - eval_time: 2m
        alertname: GstateMirrorStale
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate-mirror }
            exp_annotations: { summary: 'Mirrors with a state that is more than 15 s old: 2.' }

  - name: one mirror stays behind and another catches up
    interval: 1m
    input_series:
      - { series: 'gstate_mirror_lag_seconds{job="gstate", instance="a"}', values: '2x10' }
      - { series: 'gstate_mirror_lag_seconds{job="gstate", instance="b"}', values: '0 5 0x10' }
    alert_rule_test:
      - { eval_time: 4m, alertname: GstateMirrorBehind }
      - eval_time: 6m
        alertname: GstateMirrorBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, instance: a }
            exp_annotations: { summary: The slowest mirror of a is 2s behind and is not catching up. }

  - name: mirrors trigger no alert about members, even in the members' job
    interval: 1m
    input_series:
      - { series: 'gstate_mirroring{job="gstate", instance="m1"}', values: '1x200' }
      - { series: 'gstate_ready{job="gstate", instance="m1"}', values: '0x200' }
      - { series: 'gstate_leaderless_seconds{job="gstate", instance="m1"}', values: '0+60x200' }
      - { series: 'gstate_leader_changes_total{job="gstate", instance="m1"}', values: '0+1x200' }
      - { series: 'gstate_snapshot_timestamp_seconds{job="gstate", instance="m1"}', values: '0x200' }
      - { series: 'gstate_snapshot_index{job="gstate", instance="m1"}', values: '0x200' }
      - { series: 'gstate_applied_index{job="gstate", instance="m1"}', values: '9x200' }
      - { series: 'gstate_quota_taken_ratio{job="gstate", instance="m1"}', values: '1x200' }
      - { series: 'gstate_memory_state_bytes{job="gstate", instance="m1"}', values: '9x200' }
      - { series: 'gstate_memory_limit_bytes{job="gstate", instance="m1"}', values: '10x200' }
      - { series: 'gstate_mirroring{job="gstate", instance="m2"}', values: '1 stale' }
      - { series: 'up{job="gstate", instance="m2"}', values: '1 0x200' }
    alert_rule_test:
      - { eval_time: 190m, alertname: GstateNoLeader }
      - { eval_time: 190m, alertname: GstateMemberDown }
      - { eval_time: 190m, alertname: GstateMemberNotReady }
      - { eval_time: 190m, alertname: GstateLeaderChanges }
      - { eval_time: 190m, alertname: GstateNoSnapshot }
      - { eval_time: 190m, alertname: GstateQuota }
      - { eval_time: 190m, alertname: GstateMemoryLow }

  - name: a mirror hides no alert about members
    interval: 1m
    input_series:
      - { series: 'gstate_mirroring{job="gstate", instance="m1"}', values: '1x5' }
      - { series: 'gstate_leaderless_seconds{job="gstate", instance="m1"}', values: '0x5' }
      - { series: 'gstate_mirroring{job="gstate", instance="a"}', values: '0x5' }
      - { series: 'gstate_leaderless_seconds{job="gstate", instance="a"}', values: '0+60x5' }
      - { series: 'gstate_mirroring{job="gstate", instance="b"}', values: '0 stale' }
      - { series: 'up{job="gstate", instance="b"}', values: '1 0x5' }
    alert_rule_test:
      - eval_time: 4m
        alertname: GstateNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate }
            exp_annotations: { summary: The cluster has no leader and cannot accept writes. }
      - eval_time: 4m
        alertname: GstateMemberDown
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate, instance: b }
            exp_annotations: { summary: Node b is down or cannot be scraped. }

  - name: a backlog that grows or is stuck, but not one that drains
    interval: 1m
    input_series:
      - { series: 'gstate_ready{job="gstate", instance="a"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="a"}', values: '0x30' }
      - { series: 'gstate_ready{job="gstate", instance="cut"}', values: '0x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="cut"}', values: '0x30' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="a", path="grows"}', values: '0+60x30' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="a", path="grows"}', values: '1+10x30' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="a", path="stuck"}', values: '0+60x30' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="a", path="stuck"}', values: '1x30' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="a", path="drains"}', values: '0+60x30' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="a", path="drains"}', values: '900-10x30' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="a", path="busy"}', values: '2x30' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="a", path="busy"}', values: '1+10x30' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="a", path="(other)"}', values: '0+60x30' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="a", path="(other)"}', values: '900-10x30' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="cut", path="drains"}', values: '0+60x30' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="cut", path="drains"}', values: '900x30' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="cut", path="stuck"}', values: '0+60x30' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="cut", path="stuck"}', values: '900x30' }
    alert_rule_test:
      - { eval_time: 10m, alertname: GstateQueueBacklog }
      - eval_time: 12m
        alertname: GstateQueueBacklog
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, path: grows }
            exp_annotations: { summary: 'Queue grows is not catching up, and its oldest task has waited 12m 0s.' }
          - exp_labels: { severity: warning, job: gstate, path: stuck }
            exp_annotations: { summary: 'Queue stuck is not catching up, and its oldest task has waited 12m 0s.' }
          - exp_labels: { severity: warning, job: gstate, path: (other) }
            exp_annotations: { summary: 'Queue (other) is not catching up, and its oldest task has waited 12m 0s.' }

  - name: batches that arrive faster than they are done, but not batches that drain
    interval: 1m
    input_series:
      - { series: 'gstate_ready{job="gstate", instance="a"}', values: '1x239' }
      - { series: 'gstate_mirroring{job="gstate", instance="a"}', values: '0x239' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="a", path="hourly"}', values: '0+60x119 3600+60x119' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="a", path="hourly"}', values: '1200-10x59 1800-10x59 2400-10x59 3000-10x59' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="a", path="every-3h"}', values: '0+60x239' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="a", path="every-3h"}', values: '3600-10x179 5400-10x59' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="a", path="keeps-up"}', values: '0+60x59 0+60x59 0+60x59 0+60x59' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="a", path="keeps-up"}', values: '1200-20x59 1200-20x59 1200-20x59 1200-20x59' }
      - { series: 'gstate_recipe_queue_oldest_age_seconds{job="gstate", instance="a", path="once"}', values: '0+60x239' }
      - { series: 'gstate_recipe_queue_waiting_tasks{job="gstate", instance="a", path="once"}', values: '9000-10x239' }
    alert_rule_test:
      - { eval_time: 55m, alertname: GstateQueueBacklog }
      - eval_time: 75m
        alertname: GstateQueueBacklog
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, path: hourly }
            exp_annotations: { summary: 'Queue hourly is not catching up, and its oldest task has waited 1h 15m 0s.' }
      - eval_time: 122m
        alertname: GstateQueueBacklog
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, path: hourly }
            exp_annotations: { summary: 'Queue hourly is not catching up, and its oldest task has waited 1h 2m 0s.' }
      - eval_time: 230m
        alertname: GstateQueueBacklog
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, path: hourly }
            exp_annotations: { summary: 'Queue hourly is not catching up, and its oldest task has waited 2h 50m 0s.' }
          - exp_labels: { severity: warning, job: gstate, path: every-3h }
            exp_annotations: { summary: 'Queue every-3h is not catching up, and its oldest task has waited 3h 50m 0s.' }

  - name: dead letters fire once for all nodes, until they are retried
    interval: 1m
    input_series:
      - { series: 'gstate_ready{job="gstate", instance="a"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="a"}', values: '0x30' }
      - { series: 'gstate_ready{job="gstate", instance="b"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="b"}', values: '0x30' }
      - { series: 'gstate_ready{job="gstate", instance="mirror"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="mirror"}', values: '1x30' }
      - { series: 'gstate_recipe_queue_dead_tasks{job="gstate", instance="a", path="mail"}', values: '0 3x5 0x9' }
      - { series: 'gstate_recipe_queue_dead_tasks{job="gstate", instance="b", path="mail"}', values: '0 3x5 0x9' }
      - { series: 'gstate_recipe_queue_dead_tasks{job="gstate", instance="mirror", path="mail"}', values: '0 3x15' }
    alert_rule_test:
      - { eval_time: 1m, alertname: GstateDeadLetters }
      - eval_time: 3m
        alertname: GstateDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, path: mail }
            exp_annotations: { summary: 'Dead letters in queue mail: 3.' }
      - { eval_time: 8m, alertname: GstateDeadLetters }

  - name: an overdue schedule, but not on a node that is cut off
    interval: 1m
    input_series:
      - { series: 'gstate_ready{job="gstate", instance="a"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="a"}', values: '0x30' }
      - { series: 'gstate_ready{job="gstate", instance="cut"}', values: '0x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="cut"}', values: '0x30' }
      - { series: 'gstate_recipe_schedule_overdue_seconds{job="gstate", instance="a", path="report"}', values: '0+60x9' }
      - { series: 'gstate_recipe_schedule_overdue_seconds{job="gstate", instance="a", path="sweep"}', values: '0x9' }
      - { series: 'gstate_recipe_schedule_overdue_seconds{job="gstate", instance="cut", path="sweep"}', values: '0+60x9' }
    alert_rule_test:
      - { eval_time: 5m, alertname: GstateScheduleOverdue }
      - eval_time: 7m
        alertname: GstateScheduleOverdue
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, path: report }
            exp_annotations: { summary: 'Schedule report should have fired 7m 0s ago.' }

  - name: a failing schedule, but not one that succeeds again soon
    interval: 1m
    input_series:
      - { series: 'gstate_ready{job="gstate", instance="a"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="a"}', values: '0x30' }
      - { series: 'gstate_recipe_schedule_failed{job="gstate", instance="a", path="report"}', values: '0 1x9' }
      - { series: 'gstate_recipe_schedule_failed{job="gstate", instance="a", path="sweep"}', values: '0 1 0 1 1 0 1 1' }
    alert_rule_test:
      - { eval_time: 5m, alertname: GstateScheduleFailing }
      - eval_time: 7m
        alertname: GstateScheduleFailing
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, path: report }
            exp_annotations: { summary: 'The last firing of schedule report failed.' }

  - name: unowned partitions, but not those that move in a deploy
    interval: 1m
    input_series:
      - { series: 'gstate_ready{job="gstate", instance="a"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="a"}', values: '0x30' }
      - { series: 'gstate_recipe_partitions_unowned{job="gstate", instance="a", path="shards"}', values: '0 2x9' }
      - { series: 'gstate_recipe_partitions_unowned{job="gstate", instance="a", path="feeds"}', values: '0 4 4 0 4 4' }
    alert_rule_test:
      - { eval_time: 3m, alertname: GstatePartitionsUnowned }
      - eval_time: 5m
        alertname: GstatePartitionsUnowned
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate, path: shards }
            exp_annotations: { summary: 'Partitions of shards without an owner: 2.' }

  - name: all workers are gone, and the nodes have restarted
    interval: 1m
    input_series:
      - { series: 'gstate_ready{job="gstate", instance="a"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="a"}', values: '0x30' }
      - { series: 'gstate_recipe_partitions{job="gstate", instance="a", path="shards"}', values: '8 8 stale' }
      - { series: 'gstate_recipe_partitions_instances{job="gstate", instance="a", path="shards"}', values: '2 2 stale' }
      - { series: 'gstate_recipe_partitions{job="gstate", instance="a", path="feeds"}', values: '8x30' }
      - { series: 'gstate_recipe_partitions_instances{job="gstate", instance="a", path="feeds"}', values: '2x30' }
      - { series: 'gstate_recipe_grouped_paths{job="gstate", instance="a", kind="partitions"}', values: '0x30' }
    alert_rule_test:
      - { eval_time: 4m, alertname: GstatePartitionsUnowned }
      - eval_time: 20m
        alertname: GstatePartitionsUnowned
        exp_alerts:
          - exp_labels: { severity: critical, job: gstate, path: shards }
            exp_annotations: { summary: 'Partitions of shards without an owner: 8.' }

  - name: a set of partitions has only lost its own series
    interval: 1m
    input_series:
      - { series: 'gstate_ready{job="gstate", instance="a"}', values: '1x30' }
      - { series: 'gstate_mirroring{job="gstate", instance="a"}', values: '0x30' }
      - { series: 'gstate_recipe_partitions{job="gstate", instance="a", path="shards"}', values: '8 8 stale' }
      - { series: 'gstate_recipe_partitions_instances{job="gstate", instance="a", path="shards"}', values: '2 2 stale' }
      - { series: 'gstate_recipe_partitions{job="gstate", instance="a", path="feeds"}', values: '8x30' }
      - { series: 'gstate_recipe_partitions_instances{job="gstate", instance="a", path="feeds"}', values: '2x30' }
      - { series: 'gstate_recipe_grouped_paths{job="gstate", instance="a", kind="partitions"}', values: '5x30' }
    alert_rule_test:
      - { eval_time: 20m, alertname: GstatePartitionsUnowned }

  - name: a setting has a bad value for ten minutes
    interval: 1m
    input_series:
      - { series: 'gstate_setting_invalid{job="gstate", instance="a", path="config.db"}', values: '1x10 stale' }
      - { series: 'gstate_setting_invalid{job="gstate", instance="b", path="config.db"}', values: '1x10 stale' }
    alert_rule_test:
      - { eval_time: 1m, alertname: GstateSettingInvalid }
      - eval_time: 5m
        alertname: GstateSettingInvalid
        exp_alerts:
          - exp_labels: { severity: warning, job: gstate, path: config.db }
            exp_annotations: { summary: 'The setting config.db has a bad value. An instance that restarts may use the default.' }
      - { eval_time: 12m, alertname: GstateSettingInvalid }

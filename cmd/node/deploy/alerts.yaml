# Prometheus alerting rules. docs/runbooks.md has a section for each
# alert, under the alert's name. The rules expect the nodes to be scraped as the
# job "gstate", and mirrors preferably as "gstate-mirror". Rules about members or
# the whole cluster exclude mirrors with "unless", which also keeps the nodes of a
# release without gstate_mirroring.
groups:
  - name: gstate
    rules:
      - alert: GstateNoLeader
        expr: min by (job) (gstate_leaderless_seconds unless on (job, instance) gstate_mirroring == 1) > 15
        labels: { severity: critical }
        annotations:
          summary: The cluster has no leader and cannot accept writes.
      - alert: GstateMemberDown
        # A node that is down has no current gstate_mirroring.
        expr: up{job="gstate"} == 0 unless on (job, instance) last_over_time(gstate_mirroring[1d]) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} is down or cannot be scraped.
      # Service discovery drops the series of a target that is gone, which silences all other rules.
      - alert: GstateMembersAbsent
        expr: absent(up{job="gstate"} unless on (job, instance) last_over_time(gstate_mirroring[1d]) == 1)
        for: 2m
        labels: { severity: critical, job: gstate }
        annotations:
          summary: Prometheus has no member among the targets of the job gstate.
      - alert: GstateMemberNotReady
        expr: gstate_ready == 0 unless on (job, instance) gstate_mirroring == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} is running but not ready.
      - alert: GstateMemberSilent
        expr: gstate_member_silence_seconds > 15
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The leader has had no contact with {{ $labels.member }} for {{ $value | humanizeDuration }}.
      - alert: GstateMemberBehind
        expr: gstate_member_lag_entries > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} is {{ $value }} log entries behind and is not catching up.
      - alert: GstateConflict
        expr: gstate_conflict == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} has met a second cluster or a second process with its ID. Both may accept writes.
      # A node that is not ready may have an outdated member list. The delay outlasts an exchange of voters.
      - alert: GstateZoneCritical
        expr: max by (job, zone) (gstate_zone_critical and on (job, instance) gstate_ready == 1 unless on (job, instance) gstate_mirroring == 1) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The loss of zone {{ $labels.zone }} would lose the quorum.
      - alert: GstateLeaderChanges
        expr: max by (job) (increase(gstate_leader_changes_total[1h]) unless on (job, instance) gstate_mirroring == 1) > 5
        labels: { severity: warning }
        annotations:
          summary: The leader has changed {{ $value | humanize }} times in an hour.
      - alert: GstateSlowWrites
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(gstate_write_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The p99 write latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
      - alert: GstateSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(gstate_log_write_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The p99 log fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
      - alert: GstateBusyLeader
        expr: rate(gstate_scheduling_delay_seconds_sum[5m]) / rate(gstate_scheduling_delay_seconds_count[5m]) > 0.025 and on (job, instance) gstate_leading == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The leader {{ $labels.instance }} waits {{ $value | humanizeDuration }} for a CPU, which delays all members.
      - alert: GstateDiskLow
        expr: gstate_disk_low == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full. When it is full, the node stops storing writes.
      - alert: GstateMemoryLow
        expr: max by (job) (gstate_memory_state_bytes / gstate_memory_limit_bytes unless on (job, instance) gstate_mirroring == 1) >= 0.8
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The state takes {{ $value | humanizePercentage }} of its memory limit. At the limit, writes that grow it are rejected.
      - alert: GstateWritesFail
        expr: sum by (instance, reason) (rate(gstate_write_failures_total{reason=~"busy|no_leader|outcome_unknown"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Writes on {{ $labels.instance }} are failing: {{ $labels.reason }}."
      - alert: GstateQuota
        expr: max by (job) (gstate_quota_taken_ratio unless on (job, instance) gstate_mirroring == 1) > 0.8
        labels: { severity: warning }
        annotations:
          summary: A quota is {{ $value | humanizePercentage }} used. Writes that exceed it are rejected.
      - alert: GstateSettingInvalid
        expr: max by (job, path) (gstate_setting_invalid) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The setting {{ $labels.path }} has a bad value. An instance that restarts may use the default.
      - alert: GstateNoSnapshot
        expr: time() - gstate_snapshot_timestamp_seconds > 3 * 3600 and gstate_applied_index > gstate_snapshot_index unless on (job, instance) gstate_mirroring == 1
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} has not taken a snapshot for {{ $value | humanizeDuration }}, so its log is growing.
      - alert: GstateBackupOld
        expr: min by (job) (gstate_backup_age_seconds) > 2 * max by (job) (gstate_backup_interval_seconds)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The last good backup is {{ $value | humanizeDuration }} old.
      - alert: GstateHistoryCursorBehind
        expr: max by (job) (gstate_history_held_ratio) > 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The slowest cursor holds {{ $value | humanizePercentage }} of the history's hard limit. At the limit, its consumer loses changes.
      # The second term of these two rules covers a count from before a node's first scrape.
      - alert: GstateHistoryOverrun
        expr: >
          increase(gstate_history_cursor_overruns_total[1h]) > 0
          or (gstate_history_cursor_overruns_total > 0 unless gstate_history_cursor_overruns_total offset 1h)
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} has dropped changes that a cursor still needed.
      - alert: GstateHistoryDamaged
        expr: >
          increase(gstate_history_damage_total[1h]) > 0
          or (gstate_history_damage_total > 0 unless gstate_history_damage_total offset 1h)
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} could not read or write a file of its history.
      # One alert for all mirrors, because hundreds can be cut off together.
      - alert: GstateMirrorStale
        expr: count by (job) (gstate_mirror_staleness_seconds > 15)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Mirrors with a state that is more than 15 s old: {{ $value }}."
      - alert: GstateMirrorBehind
        expr: gstate_mirror_lag_seconds > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The slowest mirror of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind and is not catching up.
      - alert: GstateCertificateEnds
        expr: gstate_certificate_expiry_timestamp_seconds - time() < 21 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
  # Every node reports the recipes of the whole cluster. "gstate_ready > gstate_mirroring" selects the members that are
  # ready: in the old state of a node that is cut off, all work looks late. The path "(other)" stands for the recipes
  # that have no series of their own.
  - name: gstate-recipes
    rules:
      # In "(other)", a queue that shrinks could hide one that grows. A queue that is filled in batches shrinks most of the
      # time, so shrinking does not count if tasks have been late for a whole hour in which the queue has not become shorter.
      - alert: GstateQueueBacklog
        expr: |
          max by (job, path) (gstate_recipe_queue_oldest_age_seconds and on (job, instance) gstate_ready > gstate_mirroring) > 300
          unless (
            max by (job, path) (gstate_recipe_queue_waiting_tasks{path!="(other)"} and on (job, instance) gstate_ready > gstate_mirroring)
            < max by (job, path) (gstate_recipe_queue_waiting_tasks offset 5m and on (job, instance) gstate_ready offset 5m == 1)
            unless (
              min by (job, path) (min_over_time(gstate_recipe_queue_oldest_age_seconds[1h]) and on (job, instance) gstate_ready > gstate_mirroring) > 300
              and
                max by (job, path) (gstate_recipe_queue_waiting_tasks and on (job, instance) gstate_ready > gstate_mirroring)
                >= max by (job, path) (gstate_recipe_queue_waiting_tasks offset 1h and on (job, instance) gstate_ready offset 1h == 1)
            )
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Queue {{ $labels.path }} is not catching up, and its oldest task has waited {{ $value | humanizeDuration }}.
      - alert: GstateDeadLetters
        expr: max by (job, path) (gstate_recipe_queue_dead_tasks and on (job, instance) gstate_ready > gstate_mirroring) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Dead letters in queue {{ $labels.path }}: {{ $value }}."
      - alert: GstateScheduleOverdue
        expr: max by (job, path) (gstate_recipe_schedule_overdue_seconds and on (job, instance) gstate_ready > gstate_mirroring) > 120
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: Schedule {{ $labels.path }} should have fired {{ $value | humanizeDuration }} ago.
      - alert: GstateScheduleFailing
        expr: max by (job, path) (gstate_recipe_schedule_failed and on (job, instance) gstate_ready > gstate_mirroring) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The last firing of schedule {{ $labels.path }} failed.
      # A set without instances stores nothing, and a node remembers it only until it restarts. The second part finds such a
      # set in Prometheus's own data, unless it may have moved into "(other)".
      - alert: GstatePartitionsUnowned
        expr: |
          max by (job, path) (gstate_recipe_partitions_unowned and on (job, instance) gstate_ready > gstate_mirroring) > 0
          or (
            max by (job, path) (last_over_time(gstate_recipe_partitions{path!="(other)"}[1d]))
            and on (job, path) max_over_time(gstate_recipe_partitions_instances[1d]) > 0
            and on (job) (gstate_recipe_grouped_paths{kind="partitions"} == 0 and on (job, instance) gstate_ready > gstate_mirroring)
            unless on (job, path) (gstate_recipe_partitions and on (job, instance) gstate_ready > gstate_mirroring)
          )
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "Partitions of {{ $labels.path }} without an owner: {{ $value }}."

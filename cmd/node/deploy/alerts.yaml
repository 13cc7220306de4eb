# Rules for Prometheus. OPERATING.md says of each what to do. They expect the members
# to be scraped as the job "gstate".
groups:
  - name: gstate
    rules:
      - alert: GstateNoLeader
        expr: min by (job) (gstate_leaderless_seconds) > 15
        labels: { severity: critical }
        annotations:
          summary: No member knows a leader. Nothing can be written.
      - alert: GstateMemberDown
        expr: up{job="gstate"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Member {{ $labels.instance }} does not answer.
      - alert: GstateMemberNotReady
        expr: gstate_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} runs, and is not ready.
      - alert: GstateMemberSilent
        expr: gstate_member_silence_seconds > 15
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The leader has not heard of {{ $labels.member }} for {{ $value | humanizeDuration }}.
      - alert: GstateMemberBehind
        expr: gstate_member_lag_entries > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} is {{ $value }} entries behind, and does not catch up.
      - alert: GstateLeaderChanges
        expr: max by (job) (increase(gstate_leader_changes_total[1h])) > 5
        labels: { severity: warning }
        annotations:
          summary: The leader has changed {{ $value | humanize }} times in an hour.
      - alert: GstateSlowWrites
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(gstate_write_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: One of a hundred writes on {{ $labels.instance }} takes more than {{ $value | humanizeDuration }}.
      - alert: GstateSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(gstate_log_write_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} to flush.
      - alert: GstateDiskLow
        expr: gstate_disk_low == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full. With a full one the member stores nothing.
      - alert: GstateWritesFail
        expr: sum by (instance, reason) (rate(gstate_write_failures_total{reason=~"busy|no_leader|outcome_unknown"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Writes on {{ $labels.instance }} fail: {{ $labels.reason }}."
      - alert: GstateQuota
        expr: max by (job) (gstate_quota_taken_ratio) > 0.8
        labels: { severity: warning }
        annotations:
          summary: A quota is taken to {{ $value | humanizePercentage }}. Writes that exceed it are refused.
      - alert: GstateNoSnapshot
        expr: time() - gstate_snapshot_timestamp_seconds > 3 * 3600 and gstate_applied_index > gstate_snapshot_index
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} has taken no snapshot for {{ $value | humanizeDuration }}. Its log grows.
      - alert: GstateCertificateEnds
        expr: gstate_certificate_expiry_timestamp_seconds - time() < 21 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} is good for {{ $value | humanizeDuration }} more.

# Prometheus alerting rules. They assume one scrape job per cluster.
#
# A replica does not report free disk space, so also monitor the file system of its data directory.
groups:
  - name: seaworthy
    rules:
      # The series of a target end when it cannot be scraped, so no other rule fires when all replicas are down. This
      # one covers every job that has reported within a week; silence it for a cluster that you have retired.
      - alert: SeaworthyClusterDown
        expr: count by (job) (last_over_time(seaworthy_term[7d])) unless count by (job) (seaworthy_term)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No replica of {{ $labels.job }} reports metrics"
          description: "All replicas are down, or Prometheus has an outdated token or CA."

      - alert: SeaworthyNoMetrics
        expr: absent_over_time(seaworthy_term[7d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no metrics from any replica"
          description: "Check the addresses, the token and the CA of the scrape job."

      - alert: SeaworthyNoLeader
        expr: sum by (job) (seaworthy_role{role="leader"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader, and accepts no writes"
          description: "A majority of the voters must be up and connected. kvctl status shows which replicas answer."

      - alert: SeaworthyReplicaNotScraped
        expr: count by (job) (seaworthy_term) < max by (job) (seaworthy_voters)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A voter of {{ $labels.job }} reports no metrics, and may be down"

      # The rule above misses a voter that is scraped but cut off, and counts a learner in place of a dead voter. This one
      # drops the label instance, so that a change of leader does not restart its wait.
      - alert: SeaworthyPeerUnreachable
        expr: max by (job, peer) (seaworthy_peer_connected and on (job, instance) seaworthy_role{role="leader"} == 1) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} cannot reach replica {{ $labels.peer }}"
          description: "If it is a voter, the cluster tolerates one failure less. Check its process, network and certificate."

      - alert: SeaworthyReplicaLags
        expr: seaworthy_peer_lag_entries > 10000 or seaworthy_peer_needs_snapshot == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Replica {{ $labels.peer }} of {{ $labels.job }} is lagging and not catching up"
          description: "Until it catches up, the cluster tolerates one failure less. Check its disk, network and log."

      - alert: SeaworthySlowDisk
        expr: >-
          histogram_quantile(0.9, sum by (job, instance, le) (rate(seaworthy_log_sync_duration_seconds_bucket[5m]))) > 0.1
          or histogram_quantile(0.9, sum by (job, instance) (rate(seaworthy_log_sync_duration_seconds[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p90 fsync latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}"

      - alert: SeaworthyDiskFull
        expr: seaworthy_disk_full == 1
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full; its writes wait until space is freed"

      # The counter gets its value when the process starts, so increase() would not see it. The alert lasts for a day.
      - alert: SeaworthyCorruptionRepaired
        expr: >-
          seaworthy_startup_repairs_total{kind="corruption"} > 0
          unless on (job, instance) time() - process_start_time_seconds > 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found corrupt files when it started; its disk may be failing"
          description: "The replica's log names the files. Check the disk, and replace the replica if this repeats."

      # A leader resends what corruption has destroyed, which ends this state. It sends nothing to a replica that it has excluded.
      - alert: SeaworthyReplicaCannotVote
        expr: seaworthy_entries_missing == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost entries that it had acknowledged, and may be unable to vote"
          description: >-
            The cluster tolerates one failure less. kvctl status gives the remedy: replace the replica while there is a leader.
            If no leader can be elected, the cluster needs recover.

      - alert: SeaworthyUnfit
        expr: seaworthy_unfit == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot do its work; kvctl status says why"

      - alert: SeaworthyRefusingWrites
        expr: seaworthy_refusing_writes_seconds > 10
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has been refusing writes for {{ $value | humanizeDuration }}; see its log"

      - alert: SeaworthyStoreNearlyFull
        expr: seaworthy_store_bytes / (seaworthy_store_quota_bytes > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The store of {{ $labels.instance }} has passed 90% of its quota"
          description: "At the quota, writes that add data are refused. Delete keys, or raise --quota-bytes."

      - alert: SeaworthyManyElections
        expr: max by (job) (changes(seaworthy_term[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} had {{ $value }} elections within 15 minutes"
          description: "A disk or the network keeps stalling, or a machine is overloaded. Each election delays clients."

      - alert: SeaworthySnapshotsFail
        expr: increase(seaworthy_snapshots_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot save snapshots, so its log keeps growing"
          description: "The replica logs the cause."

      # Shorten both periods if your certificates live for less than two months.
      - alert: SeaworthyCertificateExpiresSoon
        expr: seaworthy_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"

      - alert: SeaworthyCertificateAboutToExpire
        expr: seaworthy_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "After that, peers and clients cannot connect. See Rotate secrets in docs/operating/operating.md."

      - alert: SeaworthyStatesDiffer
        expr: seaworthy_divergence_alarm == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports that the states of some replicas differ"
          description: "kvctl status names the replica. See Repair a replica in docs/operating/state-checks-and-upgrades.md."

      - alert: SeaworthySecretsInvalid
        expr: seaworthy_secrets_invalid == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A certificate, key, CA or token file of {{ $labels.instance }} is invalid"
          description: "The replica logs the cause. It keeps the previous secrets, but only until it restarts."

      - alert: SeaworthyBusy
        expr: rate(seaworthy_busy_seconds_total[5m]) > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The event loop of {{ $labels.instance }} is saturated"

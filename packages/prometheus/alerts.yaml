# Alerts for Prometheus. One job is one cluster. docs/operating.md says what to do about each.
groups:
  - name: ringlog
    rules:
      - alert: RinglogDown
        expr: up{job=~".*ringlog.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: RinglogAbsent
        expr: absent(up{job=~".*ringlog.*"}) and on () absent(ringlog_build_info)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds no broker"
      - alert: RinglogNodesDown
        expr: max by (job) (ringlog_nodes_down) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} brokers of the cluster do not run"
      - alert: RinglogFailedLogins
        expr: sum by (job) (rate(ringlog_logins_failed_total[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than one login in five seconds fails"
      - alert: RinglogPartitionsWithoutLeader
        expr: max by (job) (ringlog_partitions_without_leader) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader"
      - alert: RinglogUnderMinInSync
        expr: max by (job) (ringlog_partitions_under_min_insync) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions refuse records, because too few replicas are in sync"
      - alert: RinglogUnderReplicated
        expr: max by (job) (ringlog_partitions_under_replicated) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have a replica that is out of sync"
      - alert: RinglogNoQuorum
        expr: ringlog_quorum_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} hears no leader of the metadata quorum"
      - alert: RinglogStorageFailed
        expr: ringlog_core_storage_failed == 1
        labels: {severity: critical}
        annotations:
          summary: "A write of core {{ $labels.core }} on {{ $labels.instance }} has failed"
      - alert: RinglogSickNode
        expr: max by (job, node, cause) (ringlog_node_sick) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} cannot do its work: {{ $labels.cause }}"
      - alert: RinglogRecordsSetAside
        expr: ringlog_side_files > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} keeps records that their leader lacks, and that may have been acknowledged"
      - alert: RinglogQuarantine
        expr: ringlog_partitions_quarantined > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} are damaged"
      - alert: RinglogUncleanElection
        expr: increase(ringlog_unclean_elections_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has taken over partitions without being in sync"
      - alert: RinglogCoreHangs
        expr: ringlog_core_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Core {{ $labels.core }} on {{ $labels.instance }} does not answer"
      - alert: RinglogDiskFilling
        expr: ringlog_disk_free_bytes / ringlog_disk_total_bytes < 0.1 or (predict_linear(ringlog_disk_free_bytes[1h], 4 * 3600) < 0 and ringlog_disk_free_bytes / ringlog_disk_total_bytes < 0.4)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full, or will be in four hours"
      - alert: RinglogSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(ringlog_journal_commit_seconds_bucket[5m]))) > 0.05 or max by (job, instance) (ringlog_disk_oldest_operation_seconds) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One synced write in a hundred takes over 50 ms on {{ $labels.instance }}"
      - alert: RinglogConsumerLag
        expr: max by (job, group, topic) (ringlog_group_lag_seconds) > 600 and on (job, group) max by (job, group) (ringlog_group_members) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is over ten minutes late in {{ $labels.topic }}"
      - alert: RinglogQueueLostRecords
        expr: increase(ringlog_queue_lost_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Retention has removed records of {{ $labels.topic }} before queue {{ $labels.group }} had done them"
      - alert: RinglogDeadLettersWait
        expr: ringlog_queue_records{state="archiving"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.group }} cannot store its dead letters"
      - alert: RinglogQueueIsBehind
        expr: max by (job, group, topic) (ringlog_group_lag_seconds) > 3600 and on (job, group, topic) max by (job, group, topic) (ringlog_queue_records) > 0
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.group }} has not done a record of {{ $labels.topic }} that is an hour old"
      - alert: RinglogMirrorStopped
        expr: sum by (job, mirror, topic) (ringlog_mirror_partitions_stopped) > 0
        labels: {severity: warning}
        annotations:
          summary: "Mirror {{ $labels.mirror }} has stopped in {{ $labels.topic }}, because the source differs from the copy"
      - alert: RinglogMirrorLag
        expr: max by (job, mirror) (ringlog_mirror_lag_seconds) > 300 or max by (job, mirror) (ringlog_mirror_problems) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Mirror {{ $labels.mirror }} is over five minutes late, or does not copy everything"
      - alert: RinglogRestorePointOld
        expr: min by (job) (ringlog_remote_exact_point_age_seconds - ringlog_remote_point_interval_seconds) > 600
        labels: {severity: warning}
        annotations:
          summary: "There has been no exact restore point for over ten minutes; see `ringlog remote status`"
      - alert: RinglogUploadsLate
        expr: max by (job) (ringlog_remote_upload_due_seconds) > 600 or max by (job) (ringlog_remote_problems) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Uploads are over ten minutes late, or the object store fails; the disks grow until it works"
      - alert: RinglogReplicasShareRack
        expr: max by (job) (ringlog_partitions_crowded) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have several replicas in one rack or machine"
      - alert: RinglogMoveTakesLong
        expr: max by (job, node) (ringlog_partitions_moving) > 0 and max by (job, node) (changes(ringlog_partitions_moving[1h])) == 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "No move to node {{ $labels.node }} has ended for six hours"
      - alert: RinglogCertificateExpires
        expr: ringlog_certificate_expires_seconds - time() < 14 * 86400 unless ringlog_certificate_expires_seconds - time() > ringlog_certificate_lifetime_seconds / 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: RinglogOldTokenKeys
        expr: time() - ringlog_oauth_keys_fetched_seconds > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot fetch the keys of the issuer of tokens"

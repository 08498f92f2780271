# Alert rules for Prometheus. They expect one job for each cluster, with a name that begins with "vltava".
groups:
  # Every problem that `vltava cluster health` lists. A rule of the next group that has the same `code` replaces these while it is active.
  - name: vltava-problems
    rules:
      - alert: VltavaProblemUnavailable
        expr: max by (job, code) (vltava_problems{job=~"vltava.*",severity=~"unavailable"}) > 0 unless on (job, code) ALERTS{alertname!~"VltavaProblem.*"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster is unavailable, in whole or in part: {{ $labels.code }}."
          description: "`vltava cluster health` has the cause and the remedy."
      - alert: VltavaProblemDegraded
        expr: max by (job, code) (vltava_problems{job=~"vltava.*",severity=~"degraded|unknown"}) > 0 unless on (job, code) ALERTS{alertname!~"VltavaProblem.*"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Records are unreadable, or it is not safe to stop a node: {{ $labels.code }}."
          description: "`vltava cluster health` has the cause and the remedy."
      - alert: VltavaProblemWarning
        expr: max by (job, code) (vltava_problems{job=~"vltava.*",severity=~"warning"}) > 0 unless on (job, code) ALERTS{alertname!~"VltavaProblem.*"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The cluster needs attention: {{ $labels.code }}."
          description: "`vltava cluster health` has the cause and the remedy."
      - alert: VltavaProblemNotice
        expr: max by (job, code) (vltava_problems{job=~"vltava.*",severity=~"notice"}) > 0 unless on (job, code) ALERTS{alertname!~"VltavaProblem.*"}
        for: 30m
        labels: { severity: info }
        annotations:
          summary: "The cluster has a notice: {{ $labels.code }}."
          description: "`vltava cluster health` has the cause and the remedy."
      - alert: VltavaHealthUnchecked
        expr: count by (job) (up{job=~"vltava.*"}) unless count by (job) (vltava_problems{job=~"vltava.*"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "No broker of {{ $labels.job }} reports the problems of the cluster."
          description: "List every broker as a target of Prometheus. The broker with the lowest id reports them."
  # Rules with the details of one node, group or queue, and thresholds that you may want to change.
  - name: vltava
    rules:
      - alert: VltavaNodeDown
        expr: up{job=~"vltava.*"} == 0
        for: 2m
        labels: { severity: warning, code: broker-down }
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          description: "Read its log and start it again."
      - alert: VltavaNoSingleController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job=~"vltava.*"}) != 1
        for: 1m
        labels: { severity: critical, code: no-controller }
        annotations:
          summary: "The cluster has {{ $value }} active controllers, not one."
          description: "A majority of the voters must run and reach each other. Read /readyz and the log of each voter. If the majority is lost for good, the last resort is vltava cluster recover."
      - alert: VltavaAllControllersDown
        expr: count by (job) (up{job=~"vltava.*"}) unless count by (job) (kafka_controller_kafkacontroller_activecontrollercount{job=~"vltava.*"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No controller of {{ $labels.job }} answers."
          description: "Start the voters, and list each as a target of Prometheus."
      - alert: VltavaMetadataStale
        expr: vltava_metadata_stale{job=~"vltava.*"} == 1 unless on (job, instance) vltava_node_is_standby == 1
        for: 1m
        labels: { severity: critical, code: broker-cut-off }
        annotations:
          summary: "{{ $labels.instance }} has no contact with an active controller."
          description: "Writes that need a missing broker have stopped. `vltava broker list` shows which brokers answer."
      - alert: VltavaPartitionsOffline
        expr: sum by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job=~"vltava.*"}) > 0
        for: 1m
        labels: { severity: critical, code: partitions-offline }
        annotations:
          summary: "{{ $value }} partitions have no leader."
          description: "`vltava cluster health` has the cause and the remedy. Keep the disks of the brokers that are down."
      - alert: VltavaPartitionsBelowMinimum
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount{job=~"vltava.*"}) > 0
        for: 1m
        labels: { severity: critical, code: partitions-below-minimum }
        annotations:
          summary: "{{ $value }} partitions refuse records with acks=all."
          description: "Too few replicas are in sync. `vltava broker list` shows the missing brokers."
      - alert: VltavaReplicasDamaged
        expr: kafka_server_replicamanager_offlinereplicacount{job=~"vltava.*"} > 0
        for: 1m
        labels: { severity: critical, code: logs-offline }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} damaged or missing logs."
          description: "Check its disk and read its log."
      - alert: VltavaDiskFull
        expr: vltava_disk_full{job=~"vltava.*"} == 1
        for: 1m
        labels: { severity: critical, code: disk-full }
        annotations:
          summary: "{{ $labels.instance }} has a full disk and refuses records."
          description: "Enlarge the disk, or move its replicas. A lower retention.ms also frees space, but deletes the older records."
      - alert: VltavaNodeSidelined
        expr: vltava_node_sidelined{job=~"vltava.*"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a stalled or slow disk, so other nodes do its work."
          description: "New records have one copy less. `vltava cluster health` has what the node has measured. Check its disk."
      - alert: VltavaDiskSpaceLow
        expr: vltava_disk_free_bytes{job=~"vltava.*"} unless vltava_disk_space_low == 0
        for: 5m
        labels: { severity: warning, code: disk-low }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left."
          description: "Enlarge the disk, or add a broker and run `vltava cluster balance`. A lower retention.ms deletes the older records."
      - alert: VltavaDiskFillsSoon
        expr: vltava_disk_time_left_seconds{job=~"vltava.*"} < 7 * 86400
        for: 30m
        labels: { severity: warning, code: disk-fills-soon }
        annotations:
          summary: "{{ $labels.instance }} will have a full disk in about {{ $value | humanizeDuration }}."
          description: "`vltava cluster health` names the topics that grow without a retention limit. Enlarge the disk, or set a limit where older records may be deleted."
      - alert: VltavaPartitionsUnderReplicated
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions{job=~"vltava.*"}) > 0
        for: 10m
        labels: { severity: warning, code: partitions-under-replicated }
        annotations:
          summary: "{{ $value }} partitions lack a replica."
          description: "`vltava explain` tells why it left the in-sync set."
      - alert: VltavaFollowerBehind
        expr: max by (job, replica) (vltava_replica_lag_seconds{job=~"vltava.*"}) > 30
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.replica }} is {{ $value | humanizeDuration }} behind its leaders."
          description: "Check its disk and network, unless partitions are moving to it."
      # Groups named vltava-replay.* store how far dead letters were replayed. They are no consumers.
      - alert: VltavaGroupBehind
        expr: max by (job, group) (kafka_consumergroup_group_max_lag_seconds{job=~"vltava.*",group!~"vltava-replay[.].*"}) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A record has waited {{ $value | humanizeDuration }} for group {{ $labels.group }}."
          description: "`vltava group describe` shows the partition and its member."
      - alert: VltavaGroupFallingBehind
        expr: max by (job, group) (vltava_group_falling_behind{job=~"vltava.*",group!~"vltava-replay[.].*"}) == 1
        for: 15m
        labels: { severity: warning, code: groups-falling-behind }
        annotations:
          summary: "The lag of group {{ $labels.group }} keeps growing."
          description: "Add members, or make the handler faster. `vltava group describe` shows the rate."
      - alert: VltavaQueueBehind
        expr: max by (job, group, topic) (vltava_queue_oldest_unfinished_seconds{job=~"vltava.*"}) > 900 unless on (job, group) vltava_queue_paused{job=~"vltava.*"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.group }} has not finished a record of {{ $labels.topic }} that is {{ $value | humanizeDuration }} old."
          description: "`vltava queue describe` shows its workers, and whether records are waiting, active or in backoff."
      - alert: VltavaQueuePaused
        expr: count by (job, group, topic, reason) (vltava_queue_partition_paused{job=~"vltava.*"}) > 0 unless on (job, group) vltava_queue_paused{job=~"vltava.*"} == 1
        for: 10m
        labels: { severity: warning, code: queue-at-limit }
        annotations:
          summary: "Queue {{ $labels.group }} gets no new records from {{ $value }} partitions of {{ $labels.topic }}: {{ $labels.reason }}."
          description: "`vltava queue describe` names the limit and the remedy."
      - alert: VltavaQueueDeadLettersStuck
        expr: sum by (job, group, topic) (vltava_queue_stuck_dead_letters{job=~"vltava.*"}) > 0
        for: 5m
        labels: { severity: warning, code: dead-letters-stuck }
        annotations:
          summary: "{{ $value }} dead letters of queue {{ $labels.group }} cannot be written."
          description: "`vltava queue describe` shows the error. The records wait until the dead-letter topic takes them."
      - alert: VltavaQueueLostRecords
        expr: sum by (job) (rate(vltava_queue_records_lost_to_retention_total{job=~"vltava.*"}[15m])) > 0
        labels: { severity: critical, code: queue-losing-records }
        annotations:
          summary: "Records were deleted before a queue had finished them."
          description: "Raise the retention of the queue's topic, or add workers."
      - alert: VltavaTimersOverdue
        expr: max by (job) (vltava_timer_overdue_seconds{job=~"vltava.*"}) > 60
        for: 5m
        labels: { severity: warning, code: timers-overdue }
        annotations:
          summary: "A delayed record is {{ $value | humanizeDuration }} late."
          description: "The log events `timers-blocked` and `timers-stalled` have the reason."
      - alert: VltavaTransactionOpenTooLong
        expr: max by (job) (vltava_transaction_oldest_open_seconds{job=~"vltava.*"}) > 900
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A transaction has been open for {{ $value | humanizeDuration }}, and consumers cannot read past it."
          description: "`vltava transaction list` names it. If not, try `vltava transaction list --hanging`."
      - alert: VltavaObjectStoreUnusable
        expr: vltava_object_store_ready{job=~"vltava.*"} == 0
        for: 5m
        labels: { severity: critical, code: object-store-unavailable }
        annotations:
          summary: "{{ $labels.instance }} cannot use the object store."
          description: "`vltava cluster health` has the reason. Until it is fixed, tiered topics fill the disks and backups wait."
      - alert: VltavaObjectStoreErrors
        expr: sum by (job, operation) (rate(vltava_object_store_errors_total{job=~"vltava.*"}[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.operation }} requests to the object store keep failing."
          description: "The brokers' logs have the store's responses."
      - alert: VltavaUploadsOverdue
        expr: vltava_remote_upload_overdue_seconds{job=~"vltava.*"} > 900
        for: 5m
        labels: { severity: warning, code: uploads-overdue }
        annotations:
          summary: "Uploads of {{ $labels.instance }} are {{ $value | humanizeDuration }} late."
          description: "Look for `remote-upload-failed` in its log, for an open transaction, and for a low upload limit."
      - alert: VltavaBackupTooOld
        expr: max by (job) (vltava_backup_age_seconds{job=~"vltava.*"}) > 2 * max by (job) (vltava_backup_interval_seconds)
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The latest backup is {{ $value | humanizeDuration }} old."
          description: "`vltava backup list` shows why later ones have not completed."
      - alert: VltavaBackupMissing
        expr: max by (job) (vltava_backup_interval_seconds{job=~"vltava.*"}) unless max by (job) (vltava_backup_age_seconds)
        for: 1h
        labels: { severity: critical }
        annotations:
          summary: "Backups are scheduled, but none is complete."
          description: "`vltava backup list` shows the progress. If it shows nothing, check remote.storage.url."
      # A standby and the active controller both report these, so they fire on whichever side of the link Prometheus runs.
      - alert: VltavaStandbyDown
        expr: min by (job, standby) (vltava_standby_connected{job=~"vltava.*"}) == 0
        for: 5m
        labels: { severity: warning, code: standby-down }
        annotations:
          summary: "Standby {{ $labels.standby }} has no contact with the active controller."
          description: "Start it, or repair the link. `vltava standby status` shows what a recovery on it would lose."
      - alert: VltavaStandbyStale
        expr: max by (job, standby) (vltava_standby_point_age_seconds{job=~"vltava.*"}) > 60
        for: 5m
        labels: { severity: warning, code: standby-stale }
        annotations:
          summary: "A recovery on standby {{ $labels.standby }} would lose the last {{ $value | humanizeDuration }}."
          description: "`vltava standby status` names what holds up its next consistent point."
      - alert: VltavaStandbyNoPoint
        expr: max by (job, standby) (vltava_standby_has_point{job=~"vltava.*"}) == 0
        for: 15m
        labels: { severity: warning, code: standby-no-point }
        annotations:
          summary: "Standby {{ $labels.standby }} is not known to have a consistent point."
          description: "This is expected during its first copy. `vltava standby status` names what holds up the point."
      - alert: VltavaRestoreStalled
        expr: max by (job) (vltava_restores_stalled{job=~"vltava.*"}) > 0
        for: 10m
        labels: { severity: warning, code: restore-stalled }
        annotations:
          summary: "A restore cannot go on."
          description: "`vltava restore --status` has the reason."
      - alert: VltavaMemoryBudgetNearlyUsed
        expr: vltava_memory_used_bytes{job=~"vltava.*",budget=~"connections|replicas|groups|group_members|timers|transactions|waiting_fetches"} / vltava_memory_limit_bytes > 0.9
        for: 5m
        labels: { severity: warning, code: memory-low }
        annotations:
          summary: "{{ $labels.instance }} has nearly used up its memory for {{ $labels.budget }}."
          description: "Raise its memory limit, add brokers, or delete unused topics and groups."
      - alert: VltavaEventLoopSlow
        expr: nodejs_eventloop_lag_p99_seconds{job=~"vltava.*"} > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded."
          description: "Give it a core of its own, or move partitions away."
      - alert: VltavaGatewayFailing
        expr: sum by (job, instance) (rate(vltava_gateway_requests_total{job=~"vltava.*",status=~"5.."}[5m])) / sum by (job, instance) (rate(vltava_gateway_requests_total{job=~"vltava.*"}[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Gateway {{ $labels.instance }} fails {{ $value | humanizePercentage }} of its requests."
          description: "The event http-request-failed in its log has the cause, such as a limit or an unreachable cluster."
      - alert: VltavaStreamExpiryFailing
        expr: max by (job, topic) (vltava_gateway_stream_expiry_failing{job=~"vltava.*"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Expired streams of topic {{ $labels.topic }} are not being erased."
          description: "The event stream-expiry-failed in the gateway's log has the cause, such as a missing ACL."

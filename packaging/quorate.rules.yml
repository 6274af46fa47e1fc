# Alerts for Prometheus. The numbers are examples: fit them to the machines, the load and the save points.
#
# Several installations can share one Prometheus. In Kubernetes, the labels namespace and service
# tell them apart. Elsewhere, give the targets of each one its own value of the label installation.
groups:
  - name: quorate
    rules:
      - alert: QuorateDown
        expr: up{job="quorate"} == 0
        for: 1m
      - alert: QuorateTargetsMissing # service discovery has lost all nodes, so "up" has no series; ends after an hour
        expr: count by (job, namespace, service, installation) (count_over_time(up{job="quorate"}[1h])) unless count by (job, namespace, service, installation) (up{job="quorate"})
        for: 1m
      - alert: QuorateIncomplete # one more node lost may end a group: don't stop any
        expr: quorate_cluster_complete == 0
        for: 5m
      - alert: QuorateNoLeader # writes to these slots are refused
        expr: sum by (job, namespace, service, installation, group) (quorate_group_serving{group!="0"}) == 0
        for: 30s
      # Never, but for the moment between two scrapes while the lead changes. This is what count(redis_instance_info{role="master"}) > 1 of
      # public rules is for, which never ends where nodes were started as one server: all of them say role:master, and one leads. With
      # redis_exporter the same is count(redis_connected_slaves > 0) > 1
      - alert: QuorateTwoLeaders
        expr: sum by (job, namespace, service, installation, group) (quorate_group_serving{group!="0"}) > 1
        for: 2m
      - alert: QuorateRecovering # the disk has damaged this node's log
        expr: quorate_group_state{state="Recovering"} == 1
      - alert: QuorateDiskSpace
        expr: quorate_disk_free_bytes < 5e9
        for: 5m
      - alert: QuorateSlowDisk # p99 of log writes
        expr: histogram_quantile(0.99, sum by (job, namespace, service, installation, instance, le) (rate(quorate_log_write_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
      - alert: QuorateSnapshotsFail # the log only grows
        expr: increase(quorate_snapshot_failures_total[1h]) > 0
      - alert: QuorateArchiveBehind # what is written now can't be restored from the archive yet: quorate_archive_last_error in INFO says why
        expr: quorate_archive_behind_seconds > 300
      - alert: QuorateArchiveNotRestorable # the log archive fails or is still unchecked: see quorate_archive_last_error in INFO
        expr: quorate_archive_ok == 0
        for: 30m
      - alert: QuorateArchiveDamaged # files of the log archive were missing or damaged: earlier restore points may be lost
        expr: increase(quorate_archive_damage_found[1h]) > 0
      - alert: QuorateMemory # three quarters of a machine with 16 GB
        expr: process_resident_memory_bytes{job="quorate"} > 12e9
        for: 10m
      - alert: QuorateReplicasDiffered # a fault of the memory, or of this program: the log names the replica
        expr: increase(quorate_replicas_differed_total[1h]) > 0
      - alert: QuoratePanic # a bug in the server: report it with the stack from the log
        expr: increase(quorate_panics_total[1h]) > 0
      - alert: QuorateClientsRefused
        expr: increase(quorate_clients_rejected_total[5m]) > 0

  # What is often watched by the fields of INFO that the comments name.
  - name: quorate-redis
    rules:
      - alert: QuorateRestarted # uptime_in_seconds
        expr: time() - process_start_time_seconds{job="quorate"} < 300
      - alert: QuorateFewClients # connected_clients: the application may not reach the server
        expr: quorate_clients < 10
        for: 1m
      # master_link_down_since_seconds: a replica doesn't hear from its group's leader. Whether a node that follows another
      # server (REPLICAOF) has its link, only INFO replication tells.
      - alert: QuorateLinkDown
        expr: quorate_group_last_contact_seconds{group!="0"} > 30
      - alert: QuorateOldSave # rdb_last_save_time: no RDB file for a day
        expr: time() - quorate_rdb_last_save_timestamp_seconds > 86400

# Prometheus alert rules for Quorate servers. The thresholds are examples: adjust them to your
# machines, load and save points.
#
# Several installations can share one Prometheus. In Kubernetes, the labels namespace and service
# tell them apart. Elsewhere, give the targets of each one its own value of the label installation.
groups:
  - name: quorate
    rules:
      - alert: QuorateDown
        expr: up{job="quorate"} == 0
        for: 1m
      - alert: QuorateTargetsMissing # service discovery has lost all nodes, so "up" has no series; resolves after an hour
        expr: count by (job, namespace, service, installation) (count_over_time(up{job="quorate"}[1h])) unless count by (job, namespace, service, installation) (up{job="quorate"})
        for: 1m
      - alert: QuorateIncomplete # losing another node could cost a shard its majority: do not stop any
        expr: quorate_cluster_complete == 0
        for: 5m
      - alert: QuorateNoLeader # the shard has no primary, so writes to its slots fail
        expr: sum by (job, namespace, service, installation, group) (quorate_group_serving{group!="0"}) == 0
        for: 30s
      # A shard appears to have two primaries only briefly, if a failover happens between two scrapes.
      # Use this rule instead of the common count(redis_instance_info{role="master"}) > 1. That one
      # fires permanently for nodes started as one plain server, because all of them report
      # role:master. With redis_exporter, the equivalent is count(redis_connected_slaves > 0) > 1.
      - alert: QuorateTwoLeaders
        expr: sum by (job, namespace, service, installation, group) (quorate_group_serving{group!="0"}) > 1
        for: 2m
      - alert: QuorateRecovering # a replica on this node is damaged and is being rebuilt from other nodes
        expr: quorate_group_state{state="Recovering"} == 1
      - alert: QuorateDiskSpace
        expr: quorate_disk_free_bytes < 5e9
        for: 5m
      - alert: QuorateSlowDisk # the 99th percentile of Raft log writes exceeds 100 ms
        expr: histogram_quantile(0.99, sum by (job, namespace, service, installation, instance, le) (rate(quorate_log_write_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
      - alert: QuorateSnapshotsFail # without snapshots, the Raft log keeps growing
        expr: increase(quorate_snapshot_failures_total[1h]) > 0
      - alert: QuorateArchiveBehind # recent writes cannot be restored from the log archive yet: see quorate_archive_last_error in INFO
        expr: quorate_archive_behind_seconds > 300
      - alert: QuorateArchiveNotRestorable # the log archive is failing or not verified yet: see quorate_archive_last_error in INFO
        expr: quorate_archive_ok == 0
        for: 30m
      - alert: QuorateArchiveDamaged # files of the log archive were missing or damaged: earlier restore points may be lost
        expr: increase(quorate_archive_damage_found[1h]) > 0
      - alert: QuorateCaptureBacklog # at 16 MB, a shard refuses writes to the captured keys: see CHANGES LIST
        expr: quorate_capture_backlog_bytes > 4 * 1024 * 1024
        for: 30s
      - alert: QuorateMemory # three quarters of a machine with 16 GB
        expr: process_resident_memory_bytes{job="quorate"} > 12e9
        for: 10m
      - alert: QuorateReplicasDiffered # faulty memory or a bug in Quorate: the log names the replica
        expr: increase(quorate_replicas_differed_total[1h]) > 0
      - alert: QuoratePanic # a bug in the server: report it with the stack from the log
        expr: increase(quorate_panics_total[1h]) > 0
      - alert: QuorateClientsRefused
        expr: increase(quorate_clients_rejected_total[5m]) > 0

  # Equivalents of common Redis alerts. The comments name the corresponding INFO fields.
  - name: quorate-redis
    rules:
      - alert: QuorateRestarted # uptime_in_seconds
        expr: time() - process_start_time_seconds{job="quorate"} < 300
      - alert: QuorateFewClients # connected_clients: the application may be unable to reach the server
        expr: quorate_clients < 10
        for: 1m
      # master_link_down_since_seconds: a replica has not heard from its shard's primary. This does not
      # cover replication from another server (REPLICAOF), whose link is shown only in INFO replication.
      - alert: QuorateLinkDown
        expr: quorate_group_last_contact_seconds{group!="0"} > 30
      - alert: QuorateOldSave # rdb_last_save_time: no RDB file has been saved for a day
        expr: time() - quorate_rdb_last_save_timestamp_seconds > 86400

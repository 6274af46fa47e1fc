# Prometheus alert rules for managed databases, based on the manager's metrics on port 8070. The
# thresholds are examples: adjust them to your machines and load.
#
# Scrape every machine. Each one reports the whole cluster, so the rules drop the label instance: a
# fault raises one alert, as long as any machine reports it. If one Prometheus watches several
# clusters, give the targets of each one its own value of the label installation.
groups:
  - name: quorate-manager
    rules:
      - alert: QuorateManagerDown # Prometheus cannot scrape this machine; fires even if all are down
        expr: up{job="quorate-manager"} == 0
        for: 1m
      - alert: QuorateMajorityLost # a manager reaches at most half of the machines
        expr: min without (instance) (avg without (node) (quorate_machine_up) <= 0.5)
        for: 1m
      - alert: QuorateMachineAway # its manager is unreachable, so the machine is probably down
        expr: min without (instance) (quorate_machine_up == 0)
        for: 1m
      - alert: QuorateDatabaseNotServed # the database is unavailable to clients
        expr: min without (instance) (bdb_up == 0)
        for: 30s
      - alert: QuorateCopyDown # one of a shard's replicas is down
        expr: min without (instance) (redis_up == 0)
        for: 5m
      - alert: QuorateDatabaseNearlyFull # at its limit, a database rejects writes or evicts keys, depending on its eviction policy
        expr: min without (instance) (bdb_used_memory / (bdb_memory_limit > 0) > 0.9)
        for: 5m
      - alert: QuorateDatabaseFullSoon
        expr: min without (instance) (predict_linear(bdb_used_memory[1h], 4 * 3600) > (bdb_memory_limit > 0))
        for: 15m
      - alert: QuorateDatabaseCaptureBacklog # at 16 MB, a shard refuses writes to the captured keys: see CHANGES LIST
        expr: max without (instance) (quorate_database_capture_backlog_bytes > 4 * 1024 * 1024)
        for: 30s
      - alert: QuorateSlow # average latency, in seconds
        expr: min without (instance) (bdb_avg_latency > 0.05)
        for: 5m
      - alert: QuorateFewClients # the application may be unable to reach the database
        expr: min without (instance) (bdb_conns < 1)
        for: 5m
      - alert: QuorateRestarted
        expr: min without (instance) (redis_uptime_in_seconds < 300)
      - alert: QuorateOldSave # for databases with snapshots: no RDB file has been saved for a day
        expr: min without (instance) (time() - redis_rdb_last_save_time > 86400 and redis_rdb_changes_since_last_save > 0)
      - alert: QuorateMachineBusy
        expr: min without (instance) (node_cpu_idle < 0.1)
        for: 10m
      - alert: QuorateMachineMemory # memory still available to the machine's databases, in bytes
        expr: min without (instance) (node_available_memory < 1e9)
        for: 10m
      - alert: QuorateMachineDisk
        expr: min without (instance) (node_persistent_storage_avail < 5e9)
        for: 5m
      - alert: QuorateMachineCertificate # the manager normally renews the certificate much earlier
        expr: min without (instance) (node_cert_expiration_seconds < 14 * 86400)

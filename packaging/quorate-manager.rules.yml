# Alerts for Prometheus about databases that the manager runs, by the page at port 8070. The numbers are examples: fit them to the machines and the load.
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
      - alert: QuorateMachineAway # neither its manager nor, most likely, anything else there answers
        expr: min without (instance) (quorate_machine_up == 0)
        for: 1m
      - alert: QuorateDatabaseNotServed # clients get no answers
        expr: min without (instance) (bdb_up == 0)
        for: 30s
      - alert: QuorateCopyDown # a shard has one copy less
        expr: min without (instance) (redis_up == 0)
        for: 5m
      - alert: QuorateDatabaseNearlyFull # then it refuses writes, or deletes keys if it is a cache
        expr: min without (instance) (bdb_used_memory / (bdb_memory_limit > 0) > 0.9)
        for: 5m
      - alert: QuorateDatabaseFullSoon
        expr: min without (instance) (predict_linear(bdb_used_memory[1h], 4 * 3600) > (bdb_memory_limit > 0))
        for: 15m
      - alert: QuorateSlow # seconds, on average
        expr: min without (instance) (bdb_avg_latency > 0.05)
        for: 5m
      - alert: QuorateFewClients # the application may not reach the database
        expr: min without (instance) (bdb_conns < 1)
        for: 5m
      - alert: QuorateRestarted
        expr: min without (instance) (redis_uptime_in_seconds < 300)
      - alert: QuorateOldSave # databases with snapshots: no file for a day
        expr: min without (instance) (time() - redis_rdb_last_save_time > 86400 and redis_rdb_changes_since_last_save > 0)
      - alert: QuorateMachineBusy
        expr: min without (instance) (node_cpu_idle < 0.1)
        for: 10m
      - alert: QuorateMachineMemory # bytes that databases there could still get
        expr: min without (instance) (node_available_memory < 1e9)
        for: 10m
      - alert: QuorateMachineDisk
        expr: min without (instance) (node_persistent_storage_avail < 5e9)
        for: 5m
      - alert: QuorateMachineCertificate # the manager renews it long before
        expr: min without (instance) (node_cert_expiration_seconds < 14 * 86400)

# Run with: promtool test rules quorate-manager.test.yml
rule_files:
  - ../../quorate-manager.rules.yml
tests:
  - name: the only target dies
    interval: 1m
    input_series:
      - series: 'up{job="quorate-manager",instance="a1"}'
        values: 1x5 0x5
    alert_rule_test:
      - eval_time: 5m
        alertname: QuorateManagerDown
        exp_alerts: []
      - eval_time: 8m
        alertname: QuorateManagerDown
        exp_alerts:
          - exp_labels: {job: quorate-manager, instance: a1}
  - name: machine 1 and then machine 2 die in one of two clusters of the same name
    interval: 1m
    input_series:
      - series: 'quorate_machine_up{job="quorate-manager",installation="a",instance="a1",cluster="cluster.local",node="1"}'
        values: 1x5 stale
      - series: 'quorate_machine_up{job="quorate-manager",installation="a",instance="a1",cluster="cluster.local",node="2"}'
        values: 1x5 stale
      - series: 'quorate_machine_up{job="quorate-manager",installation="a",instance="a1",cluster="cluster.local",node="3"}'
        values: 1x5 stale
      - series: 'bdb_up{job="quorate-manager",installation="a",instance="a1",cluster="cluster.local",bdb="1"}'
        values: 1x5 stale
      - series: 'quorate_machine_up{job="quorate-manager",installation="a",instance="a2",cluster="cluster.local",node="1"}'
        values: 1x5 0x4 stale
      - series: 'quorate_machine_up{job="quorate-manager",installation="a",instance="a2",cluster="cluster.local",node="2"}'
        values: 1x10 stale
      - series: 'quorate_machine_up{job="quorate-manager",installation="a",instance="a2",cluster="cluster.local",node="3"}'
        values: 1x10 stale
      - series: 'bdb_up{job="quorate-manager",installation="a",instance="a2",cluster="cluster.local",bdb="1"}'
        values: 1x5 0x4 stale
      - series: 'quorate_machine_up{job="quorate-manager",installation="a",instance="a3",cluster="cluster.local",node="1"}'
        values: 1x5 0x14
      - series: 'quorate_machine_up{job="quorate-manager",installation="a",instance="a3",cluster="cluster.local",node="2"}'
        values: 1x10 0x9
      - series: 'quorate_machine_up{job="quorate-manager",installation="a",instance="a3",cluster="cluster.local",node="3"}'
        values: 1x10 1x9
      - series: 'bdb_up{job="quorate-manager",installation="a",instance="a3",cluster="cluster.local",bdb="1"}'
        values: 1x5 0x14
      - series: 'quorate_machine_up{job="quorate-manager",installation="b",instance="b1",cluster="cluster.local",node="1"}'
        values: 1x20
      - series: 'bdb_up{job="quorate-manager",installation="b",instance="b1",cluster="cluster.local",bdb="1"}'
        values: 1x20
    alert_rule_test:
      - eval_time: 5m
        alertname: QuorateMachineAway
        exp_alerts: []
      - eval_time: 9m
        alertname: QuorateMachineAway
        exp_alerts:
          - exp_labels: {job: quorate-manager, installation: a, cluster: cluster.local, node: "1"}
      - eval_time: 9m
        alertname: QuorateDatabaseNotServed
        exp_alerts:
          - exp_labels: {job: quorate-manager, installation: a, cluster: cluster.local, bdb: "1"}
      - eval_time: 9m
        alertname: QuorateMajorityLost
        exp_alerts: []
      - eval_time: 11m
        alertname: QuorateDatabaseNotServed
        exp_alerts:
          - exp_labels: {job: quorate-manager, installation: a, cluster: cluster.local, bdb: "1"}
      - eval_time: 14m
        alertname: QuorateMajorityLost
        exp_alerts:
          - exp_labels: {job: quorate-manager, installation: a, cluster: cluster.local}
  - name: a capture backlog peaks briefly, then grows, and is finally delivered
    interval: 1m
    input_series:
      - series: 'quorate_database_capture_backlog_bytes{job="quorate-manager",instance="a1",bdb="1"}'
        values: 0 9000000 0+1000000x6 0
      - series: 'quorate_database_capture_backlog_bytes{job="quorate-manager",instance="a2",bdb="1"}'
        values: 0 9000000 0+1000000x6 0
    alert_rule_test:
      - eval_time: 1m
        alertname: QuorateDatabaseCaptureBacklog
        exp_alerts: []
      - eval_time: 6m
        alertname: QuorateDatabaseCaptureBacklog
        exp_alerts: []
      - eval_time: 8m
        alertname: QuorateDatabaseCaptureBacklog
        exp_alerts:
          - exp_labels: {job: quorate-manager, bdb: "1"}
      - eval_time: 9m
        alertname: QuorateDatabaseCaptureBacklog
        exp_alerts: []

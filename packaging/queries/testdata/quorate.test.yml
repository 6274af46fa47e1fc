# Run with: promtool test rules quorate.test.yml
rule_files:
  - ../../quorate.rules.yml
tests:
  - name: two installations that differ in namespace
    interval: 1m
    input_series:
      - series: 'quorate_group_serving{job="quorate",namespace="a",instance="a1",group="1"}'
        values: 1x20
      - series: 'quorate_group_serving{job="quorate",namespace="a",instance="a2",group="1"}'
        values: 0x15 1x5
      - series: 'quorate_group_serving{job="quorate",namespace="b",instance="b1",group="1"}'
        values: 1x5 0x15
    alert_rule_test:
      - eval_time: 5m
        alertname: QuorateTwoLeaders
        exp_alerts: []
      - eval_time: 5m
        alertname: QuorateNoLeader
        exp_alerts: []
      - eval_time: 10m
        alertname: QuorateNoLeader
        exp_alerts:
          - exp_labels: {job: quorate, namespace: b, group: "1"}
      - eval_time: 20m
        alertname: QuorateTwoLeaders
        exp_alerts:
          - exp_labels: {job: quorate, namespace: a, group: "1"}
  - name: two installations that differ in service
    interval: 1m
    input_series:
      - series: 'quorate_group_serving{job="quorate",service="a",instance="a1",group="1"}'
        values: 1x20
      - series: 'quorate_group_serving{job="quorate",service="a",instance="a2",group="1"}'
        values: 0x15 1x5
      - series: 'quorate_group_serving{job="quorate",service="b",instance="b1",group="1"}'
        values: 1x5 0x15
    alert_rule_test:
      - eval_time: 5m
        alertname: QuorateTwoLeaders
        exp_alerts: []
      - eval_time: 5m
        alertname: QuorateNoLeader
        exp_alerts: []
      - eval_time: 10m
        alertname: QuorateNoLeader
        exp_alerts:
          - exp_labels: {job: quorate, service: b, group: "1"}
      - eval_time: 20m
        alertname: QuorateTwoLeaders
        exp_alerts:
          - exp_labels: {job: quorate, service: a, group: "1"}
  - name: two installations that differ in installation
    interval: 1m
    input_series:
      - series: 'quorate_group_serving{job="quorate",installation="a",instance="a1",group="1"}'
        values: 1x20
      - series: 'quorate_group_serving{job="quorate",installation="a",instance="a2",group="1"}'
        values: 0x15 1x5
      - series: 'quorate_group_serving{job="quorate",installation="b",instance="b1",group="1"}'
        values: 1x5 0x15
    alert_rule_test:
      - eval_time: 5m
        alertname: QuorateTwoLeaders
        exp_alerts: []
      - eval_time: 5m
        alertname: QuorateNoLeader
        exp_alerts: []
      - eval_time: 10m
        alertname: QuorateNoLeader
        exp_alerts:
          - exp_labels: {job: quorate, installation: b, group: "1"}
      - eval_time: 20m
        alertname: QuorateTwoLeaders
        exp_alerts:
          - exp_labels: {job: quorate, installation: a, group: "1"}
  - name: a dead target, and an installation that disappears
    interval: 1m
    input_series:
      - series: 'up{job="quorate",namespace="a",instance="a1"}'
        values: 1x5 0x10
      - series: 'up{job="quorate",namespace="b",instance="b1"}'
        values: 1x5 stale
    alert_rule_test:
      - eval_time: 5m
        alertname: QuorateDown
        exp_alerts: []
      - eval_time: 5m
        alertname: QuorateTargetsMissing
        exp_alerts: []
      - eval_time: 8m
        alertname: QuorateDown
        exp_alerts:
          - exp_labels: {job: quorate, namespace: a, instance: a1}
      - eval_time: 8m
        alertname: QuorateTargetsMissing
        exp_alerts:
          - exp_labels: {job: quorate, namespace: b}
  - name: a log archive that fails for long, and one that recovers
    interval: 1m
    input_series:
      - series: 'quorate_archive_ok{job="quorate",instance="a1"}'
        values: 1x4 0x40
      - series: 'quorate_archive_ok{job="quorate",instance="b1"}'
        values: 0x25 1x20
    alert_rule_test:
      - eval_time: 34m
        alertname: QuorateArchiveNotRestorable
        exp_alerts: []
      - eval_time: 36m
        alertname: QuorateArchiveNotRestorable
        exp_alerts:
          - exp_labels: {job: quorate, instance: a1}
  - name: new damage in a log archive, and old damage before a restart
    interval: 1m
    input_series:
      - series: 'quorate_archive_damage_found{job="quorate",instance="a1"}'
        values: 0x9 1x70
      - series: 'quorate_archive_damage_found{job="quorate",instance="b1"}'
        values: 2x9 0x70
    alert_rule_test:
      - eval_time: 9m
        alertname: QuorateArchiveDamaged
        exp_alerts: []
      - eval_time: 15m
        alertname: QuorateArchiveDamaged
        exp_alerts:
          - exp_labels: {job: quorate, instance: a1}
      - eval_time: 75m
        alertname: QuorateArchiveDamaged
        exp_alerts: []
  - name: a capture backlog peaks briefly, then grows, and is finally delivered
    interval: 1m
    input_series:
      - series: 'quorate_capture_backlog_bytes{job="quorate",instance="a1"}'
        values: 0 9000000 0+1000000x6 0
    alert_rule_test:
      - eval_time: 1m
        alertname: QuorateCaptureBacklog
        exp_alerts: []
      - eval_time: 6m
        alertname: QuorateCaptureBacklog
        exp_alerts: []
      - eval_time: 8m
        alertname: QuorateCaptureBacklog
        exp_alerts:
          - exp_labels: {job: quorate, instance: a1}
      - eval_time: 9m
        alertname: QuorateCaptureBacklog
        exp_alerts: []

# Each alert, from what the metrics say: `promtool test rules alerts.test.yml`.
rule_files: [alerts.yml]
evaluation_interval: 30s
tests:
  - name: A service that is well, with a standby that does not answer
    interval: 30s
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: '1x240'}
      - {series: 'up{job="holdfast",instance="b"}', values: '0x240'}
      - {series: 'process_start_time_seconds{job="holdfast",instance="a"}', values: '100x240'}
      - {series: 'holdfast_store_connected{instance="a"}', values: '1x240'}
      - {series: 'holdfast_notifications_waiting{instance="a",route="chat"}', values: '0x100 2x4 0x136'}
      - {series: 'holdfast_connected{service="db"}', values: '1x240'}
      - {series: 'holdfast_pods_down{service="db",pod="node"}', values: '0x100 1x4 0x136'}
      - {series: 'holdfast_pods_down_most{service="db",pod="node"}', values: '1x240'}
      - {series: 'holdfast_pods_stalled{service="db"}', values: '0x100 1x4 0x136'}
      - {series: 'holdfast_failed{service="db",state="ask the operator"}', values: '0x240'}
      - {series: 'holdfast_disaster{service="db"}', values: '0x240'}
      - {series: 'holdfast_leader_claims_withheld{service="db",endpoint="primary"}', values: '0x102 1 0x137'}
      - {series: 'holdfast_commands_waiting{service="db"}', values: '0x240'}
      - {series: 'holdfast_quarantined{service="db"}', values: '0x240'}
      - {series: 'holdfast_backups_late{service="db"}', values: '0x240'}
      - {series: 'holdfast_backup_trials_failed{service="db"}', values: '0x240'}
      - {series: 'holdfast_plan{service="db",plan="deploy"}', values: '0x100 2x60 0x80'}
      - {series: 'holdfast_plan{service="db",plan="backup"}', values: '1x240'}
      - {series: 'holdfast_volume_size_bytes{service="db",agent="a",path="data",pod_instance="node-0"}', values: '1000x240'}
      - {series: 'holdfast_volume_used_bytes{service="db",agent="a",path="data",pod_instance="node-0"}', values: '0+2x240'}
      - {series: 'holdfast_volume_disk_size_bytes{service="db",agent="a",path="data",pod_instance="node-0"}', values: '9000x240'}
      - {series: 'holdfast_volume_disk_free_bytes{service="db",agent="a",path="data",pod_instance="node-0"}', values: '900x240'}
      - {series: 'holdfast_certificate_expiry_timestamp_seconds{service="db"}', values: '30000000x240'}
      - {series: 'holdfast_api_certificate_expiry_timestamp_seconds', values: '30000000x240'}
      - {series: 'holdfast_certificate_authority_expiry_timestamp_seconds{service="db"}', values: '30000000x240'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 52m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 2h, exp_samples: []}
  - name: Everything is wrong
    external_labels: {holdfast_runbooks: 'https://docs.example/holdfast/runbooks.html'}
    interval: 30s
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: '1x40 0x100'}
      - {series: 'process_start_time_seconds{job="holdfast",instance="a"}', values: '100 200 300 400x137'}
      - {series: 'holdfast_store_connected{instance="a"}', values: '0x140'}
      - {series: 'holdfast_notifications_waiting{instance="a",route="chat"}', values: '1x140'}
      - {series: 'holdfast_connected{service="db"}', values: '0x140'}
      - {series: 'holdfast_pods_down{service="db",pod="node"}', values: '2x140'}
      - {series: 'holdfast_pods_down_most{service="db",pod="node"}', values: '1x140'}
      - {series: 'holdfast_pods_stalled{service="db"}', values: '1x140'}
      - {series: 'holdfast_failed{service="db",state="ask the operator"}', values: '1x140'}
      - {series: 'holdfast_failed{service="db",state="replace"}', values: '1x140'}
      - {series: 'holdfast_disaster{service="db"}', values: '1x140'}
      - {series: 'holdfast_leader_claims_withheld{service="db",endpoint="primary"}', values: '1x140'}
      - {series: 'holdfast_commands_waiting{service="db"}', values: '1x140'}
      - {series: 'holdfast_quarantined{service="db"}', values: '3x140'}
      - {series: 'holdfast_backups_late{service="db"}', values: '1x140'}
      - {series: 'holdfast_backup_trials_failed{service="db"}', values: '2x140'}
      - {series: 'holdfast_plan{service="db",plan="deploy"}', values: '-1x140'}
      - {series: 'holdfast_plan{service="db",plan="recovery"}', values: '1x140'}
      - {series: 'holdfast_plan{service="db",plan="backup"}', values: '2x140'}
      - series: 'holdfast_certificate_expiry_timestamp_seconds{service="db",pod_instance="node-0",task="server"}'
        values: '176400x140'
      - {series: 'holdfast_api_certificate_expiry_timestamp_seconds{instance="a"}', values: '1000000x140'}
      # One gets a byte a second, the other one is full, and so is its disk.
      - {series: 'holdfast_volume_size_bytes{service="db",agent="a",path="data",pod_instance="node-0"}', values: '100000x140'}
      - {series: 'holdfast_volume_used_bytes{service="db",agent="a",path="data",pod_instance="node-0"}', values: '60000+30x140'}
      - {series: 'holdfast_volume_size_bytes{service="db",agent="a",path="data",pod_instance="node-1"}', values: '1000x140'}
      - {series: 'holdfast_volume_used_bytes{service="db",agent="a",path="data",pod_instance="node-1"}', values: '960x140'}
      - {series: 'holdfast_volume_disk_size_bytes{service="db",agent="a",path="data",pod_instance="node-1"}', values: '9000x140'}
      - {series: 'holdfast_volume_disk_free_bytes{service="db",agent="a",path="data",pod_instance="node-1"}', values: '90x140'}
      - {series: 'holdfast_certificate_authority_expiry_timestamp_seconds{service="db"}', values: '5000000x140'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HoldfastRestarts"}', value: 1}
          - {labels: '{alertname="HoldfastZooKeeperLost"}', value: 1}
          - {labels: '{alertname="HoldfastNotSubscribed"}', value: 1}
          - {labels: '{alertname="HoldfastInstanceDown"}', value: 1}
          - {labels: '{alertname="HoldfastInstanceStalled"}', value: 1}
          - {labels: '{alertname="HoldfastBudgetExhausted"}', value: 1}
          - {labels: '{alertname="HoldfastOperatorAsked"}', value: 1}
          - {labels: '{alertname="HoldfastLeaderDisputed"}', value: 1}
          - {labels: '{alertname="HoldfastCommandWaits"}', value: 1}
          - {labels: '{alertname="HoldfastDisaster"}', value: 1}
          - {labels: '{alertname="HoldfastQuarantine"}', value: 1}
          - {labels: '{alertname="HoldfastPlanFailed"}', value: 1}
          - {labels: '{alertname="HoldfastBackupLate"}', value: 1}
          - {labels: '{alertname="HoldfastVolumeFull"}', value: 1}
          - {labels: '{alertname="HoldfastAgentDiskFull"}', value: 1}
          - {labels: '{alertname="HoldfastBackupBroken"}', value: 1}
          - {labels: '{alertname="HoldfastCertificateEnds"}', value: 1}
          - {labels: '{alertname="HoldfastCertificateEndsSoon"}', value: 1}
          - {labels: '{alertname="HoldfastAuthorityEnds"}', value: 1}
          - {labels: '{alertname="HoldfastApiCertificateEnds"}', value: 1}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing",alertname=~"HoldfastNo.*|HoldfastPlanStuck"})'
        eval_time: 62m
        exp_samples:
          - {labels: '{alertname="HoldfastNoScheduler"}', value: 1}
          - {labels: '{alertname="HoldfastNotSubscribed"}', value: 1}
          - {labels: '{alertname="HoldfastNotificationsWait"}', value: 1}
          - {labels: '{alertname="HoldfastPlanStuck"}', value: 2}
    alert_rule_test:
      - eval_time: 30m
        alertname: HoldfastVolumeFilling
        exp_alerts:
          - exp_labels: {severity: warning, service: db, pod_instance: node-0, path: data, agent: a}
            exp_annotations:
              runbook_url: https://docs.example/holdfast/runbooks.html#holdfastvolumefilling
              summary: "The volume data of node-0 of db is full in 10h 36m 40s"
              description: Set a larger `size` in svc.yml. The volume grows with its data.
      - eval_time: 10m
        alertname: HoldfastCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, service: db, pod_instance: node-0, task: server}
            exp_annotations:
              runbook_url: https://docs.example/holdfast/runbooks.html#holdfastcertificateends
              summary: "The certificate of node-0's server of db ends in 2d 0h 50m 0s"
              description: "`holdfast pod restart node-0` gives it a new one."
  - name: No scheduler was ever scraped
    interval: 30s
    input_series:
      - {series: 'up{job="another"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastNoScheduler
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              runbook_url: docs/runbooks.md#holdfastnoscheduler
              summary: No Holdfast scheduler answers
              description: Tasks run on, and nothing is repaired. Look at the logs of the schedulers.
  - name: Of several services in one job, one has no scheduler any more
    interval: 30s
    input_series:
      - {series: 'up{job="holdfast",instance="db-1"}', values: '1x20 0x100'}
      - {series: 'up{job="holdfast",instance="db-2"}', values: '0x120'}
      - {series: 'holdfast_connected{job="holdfast",instance="db-1",service="db"}', values: '1x20 _x100'}
      # A standby took over.
      - {series: 'up{job="holdfast",instance="etcd-1"}', values: '1x20 0x100'}
      - {series: 'up{job="holdfast",instance="etcd-2"}', values: '0x20 1x100'}
      - {series: 'holdfast_connected{job="holdfast",instance="etcd-1",service="etcd"}', values: '1x20 _x100'}
      - {series: 'holdfast_connected{job="holdfast",instance="etcd-2",service="etcd"}', values: '_x21 1x100'}
      # One was uninstalled, another one removed from a framework of many.
      - {series: 'up{job="holdfast",instance="old"}', values: '1x20 0x100'}
      - {series: 'holdfast_connected{job="holdfast",instance="old",service="old"}', values: '1x20 _x100'}
      - {series: 'holdfast_uninstalling{job="holdfast",instance="old",service="old"}', values: '0x10 1x9 _x100'}
      - {series: 'up{job="holdfast",instance="many"}', values: '1x120'}
      - {series: 'holdfast_connected{job="holdfast",instance="many",service="a"}', values: '1x120'}
      - {series: 'holdfast_connected{job="holdfast",instance="many",service="b"}', values: '1x20 _x100'}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastNoScheduler, exp_alerts: []}
      - eval_time: 50m
        alertname: HoldfastNoScheduler
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, service: db}
            exp_annotations:
              runbook_url: docs/runbooks.md#holdfastnoscheduler
              summary: No Holdfast scheduler of db answers
              description: Tasks run on, and nothing is repaired. Look at the logs of the schedulers.

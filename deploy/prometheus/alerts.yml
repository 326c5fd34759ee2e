# Alerts of Holdfast for Prometheus: `rule_files` of its configuration names this file. They count on
# the job's name: `job_name: holdfast`, with all schedulers as targets, of any number of services, and
# standbys too. Set the external label `holdfast_runbooks` to the address of your copy of docs/runbooks.md:
# each `runbook_url` then leads to its section there.
groups:
  - name: holdfast-scheduler
    rules:
      - alert: HoldfastNoScheduler
        # A standby does not answer, so one target of a service may well be down. Which targets have a
        # service is told by the schedulers: it has none if nobody answers who has led it within a week,
        # unless it was uninstalled. The last lines are for schedulers that never answered.
        expr: >-
          (
            count by (job, service) (last_over_time(holdfast_connected{job="holdfast"}[1w]))
            unless on (job, service)
              (last_over_time(holdfast_connected{job="holdfast"}[1w]) and on (job, instance) up == 1)
            unless on (job, service) last_over_time(holdfast_uninstalling{job="holdfast"}[1w]) == 1
          )
          or on (job) max by (job) (up{job="holdfast"}) == 0
          or on (job) absent(up{job="holdfast"})
        for: 2m
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastnoscheduler'
          summary: "No Holdfast scheduler{{ with $labels.service }} of {{ . }}{{ end }} answers"
          description: Tasks run on, and nothing is repaired. Look at the logs of the schedulers.
      - alert: HoldfastRestarts
        expr: changes(process_start_time_seconds{job="holdfast"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastrestarts'
          summary: "The scheduler {{ $labels.instance }} has started {{ $value }} times in 15 minutes"
          description: Its log says why it ended; a lost ZooKeeper or a refused subscription, mostly.
      - alert: HoldfastZooKeeperLost
        expr: holdfast_store_connected == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastzookeeperlost'
          summary: "{{ $labels.instance }} does not reach the ZooKeeper of its records"
          description: It stands still, and ends after a session's time. Tasks run on.
      - alert: HoldfastNotSubscribed
        expr: holdfast_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastnotsubscribed'
          summary: "{{ $labels.service }} is not subscribed to a Mesos master"
          description: Tasks run on, and nothing is repaired. Is there a leading master?
      - alert: HoldfastNotificationsWait
        expr: holdfast_notifications_waiting > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastnotificationswait'
          summary: "{{ $value }} notifications cannot be sent to {{ $labels.route }}"
          description: "The scheduler's log says why. `holdfast notify test` tries the route."
  - name: holdfast-service
    rules:
      - alert: HoldfastInstanceDown
        expr: holdfast_pods_down > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastinstancedown'
          summary: "{{ $value }} of {{ $labels.service }}'s {{ $labels.pod }} do not serve"
          description: "`holdfast explain` says what they wait for."
      - alert: HoldfastInstanceStalled
        # It counts only after two minutes without a place, or without getting ready.
        expr: holdfast_pods_stalled > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastinstancestalled'
          summary: "{{ $value }} instances of {{ $labels.service }} cannot start, or do not get ready"
          description: "`holdfast health` says what hinders them."
      - alert: HoldfastBudgetExhausted
        # Beyond max-unavailable no plan or order goes on; data of one more may be all there is.
        expr: holdfast_pods_down > holdfast_pods_down_most
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastbudgetexhausted'
          summary: "More of {{ $labels.service }}'s {{ $labels.pod }} are down than max-unavailable allows"
          description: "{{ $value }} do not serve. Plans stop until they do."
      - alert: HoldfastOperatorAsked
        expr: holdfast_failed{state="ask the operator"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastoperatorasked'
          summary: "{{ $value }} failed instances of {{ $labels.service }} wait for an operator"
          description: "`holdfast pod status` shows them; `holdfast recover` shows how to fix them."
      - alert: HoldfastLeaderDisputed
        expr: holdfast_leader_claims_withheld > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastleaderdisputed'
          summary: "The leader of {{ $labels.service }}'s endpoint {{ $labels.endpoint }} is disputed"
          description: "Two instances may take writes, or none gets them. `holdfast health` says what to do."
      - alert: HoldfastCommandWaits
        expr: holdfast_commands_waiting > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastcommandwaits'
          summary: "{{ $value }} commands of {{ $labels.service }} wait for permission"
          description: "Updates or load balancers depend on them. `holdfast health` shows the option to add."
      - alert: HoldfastDisaster
        expr: holdfast_disaster == 1
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastdisaster'
          summary: "{{ $labels.service }} has lost so much at once that nothing is replaced by itself"
          description: "`holdfast pod status` shows what is lost. Volumes are kept."
      - alert: HoldfastQuarantine
        expr: holdfast_quarantined > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastquarantine'
          summary: "{{ $value }} resources reserved for {{ $labels.service }} are explained by no record"
          description: "They are kept. `holdfast orphans` shows them, `holdfast volumes list` their data."
      - alert: HoldfastPlanFailed
        expr: holdfast_plan == -1
        for: 1m
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastplanfailed'
          summary: "The plan {{ $labels.plan }} of {{ $labels.service }} has errors"
          description: "`holdfast plan show {{ $labels.plan }}` has them. What was deployed before stays."
      - alert: HoldfastBackupLate
        expr: holdfast_backups_late > 0
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastbackuplate'
          summary: "{{ $value }} backups of {{ $labels.service }} are overdue"
          description: "`holdfast health` names them, and the command that tells why."
      - alert: HoldfastBackupBroken
        expr: holdfast_backup_trials_failed > 0
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastbackupbroken'
          summary: "{{ $value }} instances of {{ $labels.service }} could not restore a backup on trial"
          description: "`holdfast health` tells why."
      - alert: HoldfastPlanStuck
        # Plans of your own wait until somebody starts them.
        expr: >-
          holdfast_plan{plan=~"deploy|update|recovery|replace|decommission"} > 0
          or holdfast_plan == 2
        for: 1h
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastplanstuck'
          summary: "The plan {{ $labels.plan }} of {{ $labels.service }} is not done after an hour"
          description: "`holdfast plan show {{ $labels.plan }}` shows the step it is at, and why."
  - name: holdfast-volumes
    rules:
      - alert: HoldfastVolumeFilling
        # The value is how many seconds are left at the rate of the last hours. A volume that is less than
        # half full may only be getting its first data.
        expr: >-
          (holdfast_volume_size_bytes - holdfast_volume_used_bytes)
          / (deriv(holdfast_volume_used_bytes[3h]) > 0) < 24 * 3600
          and holdfast_volume_used_bytes > 0.5 * holdfast_volume_size_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastvolumefilling'
          summary: >-
            The volume {{ $labels.path }} of {{ $labels.pod_instance }} of {{ $labels.service }} is full in
            {{ $value | humanizeDuration }}
          description: Set a larger `size` in svc.yml. The volume grows with its data.
      - alert: HoldfastVolumeFull
        expr: holdfast_volume_used_bytes / holdfast_volume_size_bytes > 0.95
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastvolumefull'
          summary: >-
            The volume {{ $labels.path }} of {{ $labels.pod_instance }} of {{ $labels.service }} is
            {{ $value | humanizePercentage }} full
          description: Set a larger `size` in svc.yml. The volume grows with its data.
      - alert: HoldfastAgentDiskFull
        # Every volume tells of its file system, and many are on the same one.
        expr: min by (agent) (holdfast_volume_disk_free_bytes / holdfast_volume_disk_size_bytes) < 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastagentdiskfull'
          summary: "A disk with volumes on agent {{ $labels.agent }} has {{ $value | humanizePercentage }} left"
          description: >-
            Writes of all instances on it are about to fail. `holdfast volumes list` shows which use more
            than their size: most agents do not prevent that.
  - name: holdfast-certificates
    rules:
      - alert: HoldfastCertificateEnds
        expr: holdfast_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastcertificateends'
          summary: >-
            The certificate of {{ $labels.pod_instance }}'s {{ $labels.task }} of {{ $labels.service }}
            ends in {{ $value | humanizeDuration }}
          description: "`holdfast pod restart {{ $labels.pod_instance }}` gives it a new one."
      - alert: HoldfastCertificateEndsSoon
        expr: >-
          holdfast_certificate_expiry_timestamp_seconds - time() < 3 * 86400
          or holdfast_api_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: {severity: critical}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastcertificateendssoon'
          summary: >-
            A certificate of {{ or $labels.pod_instance "the API" }} ends in
            {{ $value | humanizeDuration }}
          description: Clients that check it will refuse to connect.
      - alert: HoldfastAuthorityEnds
        expr: holdfast_certificate_authority_expiry_timestamp_seconds - time() < 90 * 86400
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastauthorityends'
          summary: >-
            The authority that signs the certificates of {{ $labels.service }} ends in
            {{ $value | humanizeDuration }}
          description: "Its certificates end with it. `holdfast certificates rotate` begins with another."
      - alert: HoldfastApiCertificateEnds
        expr: holdfast_api_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          runbook_url: '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}#holdfastapicertificateends'
          summary: "The certificate of the API at {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          description: Give the scheduler another, and start it again. Tasks run on.

# RabbitMQ with quorum queues: no acknowledged message is lost when a node is lost. See README.md.
#
# Settings, all optional, are variables of the scheduler's environment:
#   FRAMEWORK_NAME, FRAMEWORK_USER, FRAMEWORK_PRINCIPAL, FRAMEWORK_ZOOKEEPER (host:port,...)
#   NODE_COUNT (3), NODE_CPUS (1), NODE_MEM (1024 MB, at least 384), NODE_DISK (4096 MB)
#   CLIENT_PORT (5671), MANAGEMENT_PORT (15671; web page and API), METRICS_PORT (15692; for Prometheus)
#   PEER_PORT (25672; among nodes), WATCH_PORT (15670; for the disruption check)
#   RABBITMQ_BIN (/usr/lib/rabbitmq/bin): the folder of RabbitMQ's programs on the agents
#   SETTINGS: any line of rabbitmq.conf, as in "channel_max=100 consumer_timeout=3600000"
#   PLACEMENT_CONSTRAINT ([["hostname", "UNIQUE"]])
#   BACKUP_REPOSITORY: where backups go, see docs/backups.md; default: none are made. A backup restarts each node
#   BACKUP_SCHEDULE (17 2 * * *): in the format of cron, in UTC
#   BACKUP_TIMEOUT (3h): how long a node may be down for its backup, and the time for a test restore
#   BACKUP_MEM (512 MB): for a backup, and for the node that verifies it
#
# Secrets: <service>/password, that of the user rabbitmq; <service>/cookie, that of the nodes among themselves.
name: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}rabbitmq{{/FRAMEWORK_NAME}}
scheduler:
  user: {{#FRAMEWORK_USER}}{{{FRAMEWORK_USER}}}{{/FRAMEWORK_USER}}{{^FRAMEWORK_USER}}root{{/FRAMEWORK_USER}}
  {{#FRAMEWORK_PRINCIPAL}}
  principal: {{{FRAMEWORK_PRINCIPAL}}}
  {{/FRAMEWORK_PRINCIPAL}}
  {{#FRAMEWORK_ZOOKEEPER}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
  {{/FRAMEWORK_ZOOKEEPER}}
pods:
  rabbitmq:
    count: {{#NODE_COUNT}}{{NODE_COUNT}}{{/NODE_COUNT}}{{^NODE_COUNT}}3{{/NODE_COUNT}}
    placement: '{{#PLACEMENT_CONSTRAINT}}{{{PLACEMENT_CONSTRAINT}}}{{/PLACEMENT_CONSTRAINT}}{{^PLACEMENT_CONSTRAINT}}[["hostname", "UNIQUE"]]{{/PLACEMENT_CONSTRAINT}}'
    # A new node gets the messages of its queues from the others.
    min-serving-copies: majority
    # No node is stopped on purpose while a queue would lose its majority.
    disruption-check:
      url: 'http://${PEER_IP}:${PEER_PORT_WATCH}/may-stop?placed=${RABBITMQ_IPS}'
    min-ready-secs: 5
    # Erlang takes memory for each file that it may open, and agents often set no limit.
    rlimits:
      RLIMIT_NOFILE: {soft: 65536, hard: 65536}
    hooks:
      create:
        cmd: exec python3 server.py create
      replace:
        cmd: exec python3 server.py replace
    secrets:
      password:
        secret: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}rabbitmq{{/FRAMEWORK_NAME}}/password
        env-key: PASSWORD
      cookie:
        secret: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}rabbitmq{{/FRAMEWORK_NAME}}/cookie
        env-key: COOKIE
    volume:
      path: data
      type: ROOT
      size: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}4096{{/NODE_DISK}}
    tasks:
      server:
        goal: RUNNING
        cmd: exec python3 server.py run
        cpus: {{#NODE_CPUS}}{{NODE_CPUS}}{{/NODE_CPUS}}{{^NODE_CPUS}}1{{/NODE_CPUS}}
        memory: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}1024{{/NODE_MEM}}
        kill-grace-period: 60
        env:
          CPUS: {{#NODE_CPUS}}{{NODE_CPUS}}{{/NODE_CPUS}}{{^NODE_CPUS}}1{{/NODE_CPUS}}
          MEMORY_MB: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}1024{{/NODE_MEM}}
          DISK_MB: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}4096{{/NODE_DISK}}
          SETTINGS: '{{#SETTINGS}}{{{SETTINGS}}}{{/SETTINGS}}'
          WATCH_PORT: {{#WATCH_PORT}}{{WATCH_PORT}}{{/WATCH_PORT}}{{^WATCH_PORT}}15670{{/WATCH_PORT}}
          RABBITMQ_BIN: {{#RABBITMQ_BIN}}{{{RABBITMQ_BIN}}}{{/RABBITMQ_BIN}}{{^RABBITMQ_BIN}}/usr/lib/rabbitmq/bin{{/RABBITMQ_BIN}}
        transport-encryption:
          - {name: server, type: TLS}
        ports:
          client:
            port: {{#CLIENT_PORT}}{{CLIENT_PORT}}{{/CLIENT_PORT}}{{^CLIENT_PORT}}5671{{/CLIENT_PORT}}
            env-key: CLIENT_PORT
            advertise: true
          management:
            port: {{#MANAGEMENT_PORT}}{{MANAGEMENT_PORT}}{{/MANAGEMENT_PORT}}{{^MANAGEMENT_PORT}}15671{{/MANAGEMENT_PORT}}
            env-key: MANAGEMENT_PORT
            advertise: true
          metrics:
            port: {{#METRICS_PORT}}{{METRICS_PORT}}{{/METRICS_PORT}}{{^METRICS_PORT}}15692{{/METRICS_PORT}}
            env-key: METRICS_PORT
            advertise: true
          peer:
            port: {{#PEER_PORT}}{{PEER_PORT}}{{/PEER_PORT}}{{^PEER_PORT}}25672{{/PEER_PORT}}
            env-key: PEER_PORT
        configs:
          server: {template: server.py, dest: server.py, render: false}
          node: {template: rabbitmq_node.py, dest: rabbitmq_node.py, render: false}
          backup: {template: rabbitmq_backup.py, dest: rabbitmq_backup.py, render: false}
          queues: {template: rabbitmq_queues.py, dest: rabbitmq_queues.py, render: false}
          faults: {template: rabbitmq_alerts.py, dest: rabbitmq_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
          rabbitmq: {template: rabbitmq.conf, dest: rabbitmq.conf}
        # A node that waits for the others, or is busy, passes this check.
        health-check:
          cmd: exec python3 server.py health
          interval: 10
          grace-period: 0
          max-consecutive-failures: 3
          delay: 10
          timeout: 600
        readiness-check:
          cmd: exec python3 server.py ready
          interval: 2
          delay: 0
          # A new node gets members of all queues here.
          timeout: 600
      watch:
        goal: RUNNING
        essential: false
        cmd: exec python3 server.py watch
        cpus: 0.1
        memory: 32
        kill-grace-period: 1
        env:
          CLIENT_PORT: {{#CLIENT_PORT}}{{CLIENT_PORT}}{{/CLIENT_PORT}}{{^CLIENT_PORT}}5671{{/CLIENT_PORT}}
          METRICS_PORT: {{#METRICS_PORT}}{{METRICS_PORT}}{{/METRICS_PORT}}{{^METRICS_PORT}}15692{{/METRICS_PORT}}
          MANAGEMENT_PORT: {{#MANAGEMENT_PORT}}{{MANAGEMENT_PORT}}{{/MANAGEMENT_PORT}}{{^MANAGEMENT_PORT}}15671{{/MANAGEMENT_PORT}}
        transport-encryption:
          - {name: server, type: TLS}
        ports:
          watch:
            port: {{#WATCH_PORT}}{{WATCH_PORT}}{{/WATCH_PORT}}{{^WATCH_PORT}}15670{{/WATCH_PORT}}
            env-key: WATCH_PORT
            advertise: true
        configs:
          server: {template: server.py, dest: server.py, render: false}
          node: {template: rabbitmq_node.py, dest: rabbitmq_node.py, render: false}
          backup: {template: rabbitmq_backup.py, dest: rabbitmq_backup.py, render: false}
          queues: {template: rabbitmq_queues.py, dest: rabbitmq_queues.py, render: false}
          faults: {template: rabbitmq_alerts.py, dest: rabbitmq_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
        # It can tell something as soon as its node answers. It writes the warnings.
        readiness-check:
          cmd: cat warnings 2>/dev/null; exec python3 server.py alive
          interval: 2
          delay: 0
          timeout: 10
clients:
  rabbitmqctl: {pod: rabbitmq, cmd: 'exec ./rabbitmqctl "$@"'}
  rabbitmq-diagnostics: {pod: rabbitmq, cmd: 'exec ./rabbitmq-diagnostics "$@"'}
  rabbitmq-queues: {pod: rabbitmq, cmd: 'exec ./rabbitmq-queues "$@"'}
  rabbitmq-upgrade: {pod: rabbitmq, cmd: 'exec ./rabbitmq-upgrade "$@"'}
endpoints:
  connect: {template: connect.txt}
plans:
  deploy:
    phases:
      # One after the other: each node joins those before it.
      rabbitmq: {pod: rabbitmq, strategy: serial}
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    pod: rabbitmq
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{#BACKUP_SCHEDULE}}{{{BACKUP_SCHEDULE}}}{{/BACKUP_SCHEDULE}}{{^BACKUP_SCHEDULE}}17 2 * * *{{/BACKUP_SCHEDULE}}'
    # RabbitMQ cannot export messages, and its files are consistent only while the node is stopped.
    snapshot: stop
    before: exec python3 server.py manifest
    restore-check: exec python3 server.py restore-check
    restore: >-
      tar --extract --keep-directory-symlink --numeric-owner --same-permissions
      --xattrs --xattrs-include='*' && touch data/restoring
    verify:
      every: 7d
      command: MESOS_CONTAINER_IP=127.0.0.1 python3 server.py verify
    # The data has no addresses: nodes find only the instances of their own service.
    new-identity: 'true'
    keep: {daily: 14, weekly: 8}
    memory: {{#BACKUP_MEM}}{{BACKUP_MEM}}{{/BACKUP_MEM}}{{^BACKUP_MEM}}512{{/BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}
validation:
  - path: pods.rabbitmq.count
    at-least: 3
    only-grows: true
    message: a majority must be left when one is lost, and queues would miss a node that is removed

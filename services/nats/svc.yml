# NATS with JetStream: streams that keep every acknowledged message when a server is lost. See README.md.
#
# Settings, all optional, are variables of the scheduler's environment:
#   FRAMEWORK_NAME, FRAMEWORK_USER, FRAMEWORK_PRINCIPAL, FRAMEWORK_ZOOKEEPER (host:port,...)
#   NATS_URI: the archive of a release from 2.10 on; default: 2.15.1 for x86-64, from GitHub
#   NODE_COUNT (3), NODE_CPUS (0.5), NODE_MEM (512 MB), NODE_DISK (4096 MB; 90 % is for streams)
#   CLIENT_PORT (4222), ROUTE_PORT (6222), MONITOR_PORT (8222), WATCH_PORT (8223; for the disruption check)
#   NATS_CLI_URI: the archive of a release of the program `nats`, for `holdfast connect` on agents without it
#   SETTINGS: any of the server's, as in "max_payload=8MB write_deadline=5s"
#   BACKUP_REPOSITORY: where a backup goes each night, a name in the file of --backup-repositories
#   BACKUP_SCHEDULE (17 2 * * *): in the format of cron, in UTC
#   BACKUP_TIMEOUT (24h): after so long a backup or a test restore is ended
#   BACKUP_MEM (256 MB): for a backup or a restore
#   PLACEMENT_CONSTRAINT ([["hostname", "UNIQUE"]])
#
# Secrets: <service>/password, that of the user nats; <service>/system, that of the servers among themselves.
name: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}nats{{/FRAMEWORK_NAME}}
scheduler:
  user: {{#FRAMEWORK_USER}}{{{FRAMEWORK_USER}}}{{/FRAMEWORK_USER}}{{^FRAMEWORK_USER}}root{{/FRAMEWORK_USER}}
  {{#FRAMEWORK_PRINCIPAL}}
  principal: {{{FRAMEWORK_PRINCIPAL}}}
  {{/FRAMEWORK_PRINCIPAL}}
  {{#FRAMEWORK_ZOOKEEPER}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
  {{/FRAMEWORK_ZOOKEEPER}}
pods:
  nats:
    count: {{#NODE_COUNT}}{{NODE_COUNT}}{{/NODE_COUNT}}{{^NODE_COUNT}}3{{/NODE_COUNT}}
    placement: '{{#PLACEMENT_CONSTRAINT}}{{{PLACEMENT_CONSTRAINT}}}{{/PLACEMENT_CONSTRAINT}}{{^PLACEMENT_CONSTRAINT}}[["hostname", "UNIQUE"]]{{/PLACEMENT_CONSTRAINT}}'
    # A new server gets its streams from the others.
    min-serving-copies: majority
    # No server is stopped on purpose while a stream that it has is incomplete on another one.
    disruption-check:
      url: 'http://${PEER_IP}:${PEER_PORT_WATCH}/may-stop?placed=${NATS_IPS}'
    # A server is ready only when its streams are complete, so no more patience is needed.
    min-ready-secs: 5
    hooks:
      create:
        cmd: exec python3 server.py create
      replace:
        cmd: exec python3 server.py replace
    secrets:
      password:
        secret: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}nats{{/FRAMEWORK_NAME}}/password
        env-key: NATS_PASSWORD
      system:
        secret: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}nats{{/FRAMEWORK_NAME}}/system
        env-key: SYSTEM_PASSWORD
    uris:
      - {{#NATS_URI}}{{{NATS_URI}}}{{/NATS_URI}}{{^NATS_URI}}https://github.com/nats-io/nats-server/releases/download/v2.15.1/nats-server-v2.15.1-linux-amd64.tar.gz{{/NATS_URI}}
      {{#NATS_CLI_URI}}
      - {{{NATS_CLI_URI}}}
      {{/NATS_CLI_URI}}
    volume:
      path: data
      type: ROOT
      size: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}4096{{/NODE_DISK}}
    tasks:
      server:
        goal: RUNNING
        cmd: exec python3 server.py run
        cpus: {{#NODE_CPUS}}{{NODE_CPUS}}{{/NODE_CPUS}}{{^NODE_CPUS}}0.5{{/NODE_CPUS}}
        memory: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}512{{/NODE_MEM}}
        # The lame duck mode of NATS: it hands over what it leads, and sends its clients to others.
        kill-signal: SIGUSR2
        kill-grace-period: 60
        env:
          MEMORY_MB: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}512{{/NODE_MEM}}
          DISK_MB: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}4096{{/NODE_DISK}}
          SETTINGS: '{{#SETTINGS}}{{{SETTINGS}}}{{/SETTINGS}}'
        transport-encryption:
          - {name: server, type: TLS}
        ports:
          client:
            port: {{#CLIENT_PORT}}{{CLIENT_PORT}}{{/CLIENT_PORT}}{{^CLIENT_PORT}}4222{{/CLIENT_PORT}}
            env-key: CLIENT_PORT
            advertise: true
          route:
            port: {{#ROUTE_PORT}}{{ROUTE_PORT}}{{/ROUTE_PORT}}{{^ROUTE_PORT}}6222{{/ROUTE_PORT}}
            env-key: ROUTE_PORT
          monitor:
            port: {{#MONITOR_PORT}}{{MONITOR_PORT}}{{/MONITOR_PORT}}{{^MONITOR_PORT}}8222{{/MONITOR_PORT}}
            env-key: MONITOR_PORT
            advertise: true
        configs:
          server: {template: server.py, dest: server.py, render: false}
          client: {template: nats_client.py, dest: nats_client.py, render: false}
          monitor: {template: nats_monitor.py, dest: nats_monitor.py, render: false}
          faults: {template: nats_alerts.py, dest: nats_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          streams: {template: streams.py, dest: streams.py, render: false}
          counts: {template: counts.py, dest: counts.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
          nats: {template: nats.conf, dest: nats.conf}
        # There is no health check: a server that reads large streams after a crash must not be killed for that.
        readiness-check:
          cmd: exec python3 server.py ready
          interval: 2
          delay: 0
          timeout: 10
      watch:
        goal: RUNNING
        essential: false
        cmd: exec python3 server.py watch
        cpus: 0.1
        memory: 32
        kill-grace-period: 1
        env:
          MONITOR_PORT: {{#MONITOR_PORT}}{{MONITOR_PORT}}{{/MONITOR_PORT}}{{^MONITOR_PORT}}8222{{/MONITOR_PORT}}
        ports:
          watch:
            port: {{#WATCH_PORT}}{{WATCH_PORT}}{{/WATCH_PORT}}{{^WATCH_PORT}}8223{{/WATCH_PORT}}
            env-key: WATCH_PORT
            advertise: true
        configs:
          server: {template: server.py, dest: server.py, render: false}
          client: {template: nats_client.py, dest: nats_client.py, render: false}
          monitor: {template: nats_monitor.py, dest: nats_monitor.py, render: false}
          faults: {template: nats_alerts.py, dest: nats_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          streams: {template: streams.py, dest: streams.py, render: false}
          counts: {template: counts.py, dest: counts.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
        # It can tell something as soon as its server is ready. It writes the warnings.
        readiness-check:
          cmd: cat warnings 2>/dev/null; exec python3 server.py healthy
          interval: 2
          delay: 0
          timeout: 10
clients:
  nats:
    pod: nats
    # A release of the server does not have this program.
    cmd: |
      for program in ./nats-*/nats "$(command -v nats)"; do
        [ -f "$program" ] || continue
        export NATS_URL="tls://$MESOS_CONTAINER_IP:$CLIENT_PORT" NATS_USER=nats NATS_CA=server.ca
        exec "$program" "$@"
      done
      echo 'This agent has no program `nats`. Install it there, or set NATS_CLI_URI to the archive of its release.' >&2
      exit 127
endpoints:
  connect: {template: connect.txt}
plans:
  deploy:
    phases:
      # One after the other: each server joins those before it.
      nats: {pod: nats, strategy: serial}
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    pod: nats
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{#BACKUP_SCHEDULE}}{{{BACKUP_SCHEDULE}}}{{/BACKUP_SCHEDULE}}{{^BACKUP_SCHEDULE}}17 2 * * *{{/BACKUP_SCHEDULE}}'
    # Every server reaches all streams, so one backup does for all.
    member: exec python3 server.py healthy
    before: echo "VERSION=$(./*/nats-server --version)" >>"$BACKUP_NOTES"
    command: exec python3 server.py backup
    restore: exec python3 server.py restore
    verify: {every: 7d}
    # The restored server is a new cluster, which the others join.
    new-identity: 'true'
    keep: {daily: 14, weekly: 8}
    memory: {{#BACKUP_MEM}}{{BACKUP_MEM}}{{/BACKUP_MEM}}{{^BACKUP_MEM}}256{{/BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}
validation:
  - path: pods.nats.count
    at-least: 3
    only-grows: true
    message: streams have up to three copies, and a server that is removed would be missed in elections

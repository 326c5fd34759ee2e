# A ZooKeeper ensemble whose members keep their data and can be replaced one at a time. See README.md.
#
# Settings, all optional, are variables of the scheduler's environment:
#   FRAMEWORK_NAME, FRAMEWORK_USER, FRAMEWORK_PRINCIPAL, FRAMEWORK_ZOOKEEPER (host:port,...; that of Mesos)
#   ZOOKEEPER_URI: the archive of a release from 3.8 on; default: Apache's of 3.9.3
#   JRE_URI: the archive of a Java runtime; default: the agent's own `java`
#   NODE_COUNT (3), NODE_CPUS (0.5), NODE_MEM (1024 MB; three quarters are for Java), NODE_DISK (2048 MB)
#   SECURE_PORT (2281): for clients, encrypted; CLIENT_PORT: for those that cannot encrypt; default: none
#   CLIENT_CERTIFICATES (true: ask clients at SECURE_PORT for a certificate)
#   QUORUM_PORT (2888), ELECTION_PORT (2889), WATCH_PORT (2280; for the disruption check and Prometheus)
#   JVM_OPTIONS: more options for Java
#   BACKUP_REPOSITORY: where a backup goes each night, a name in the file of --backup-repositories
#   BACKUP_SCHEDULE (17 2 * * *): in the format of cron, in UTC
#   BACKUP_TIMEOUT (24h): after so long a backup or a test restore is ended
#   BACKUP_MEM (256 MB): for a backup or a restore
#   SETTINGS: any line of zoo.cfg, as in "maxSessionTimeout=60000 snapCount=50000"
#   PLACEMENT_CONSTRAINT ([["hostname", "UNIQUE"]])
#
# Secret: <service>/super, the password of the user super, who may do everything.
name: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}zookeeper{{/FRAMEWORK_NAME}}
scheduler:
  user: {{#FRAMEWORK_USER}}{{{FRAMEWORK_USER}}}{{/FRAMEWORK_USER}}{{^FRAMEWORK_USER}}root{{/FRAMEWORK_USER}}
  {{#FRAMEWORK_PRINCIPAL}}
  principal: {{{FRAMEWORK_PRINCIPAL}}}
  {{/FRAMEWORK_PRINCIPAL}}
  {{#FRAMEWORK_ZOOKEEPER}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
  {{/FRAMEWORK_ZOOKEEPER}}
pods:
  zookeeper:
    count: {{#NODE_COUNT}}{{NODE_COUNT}}{{/NODE_COUNT}}{{^NODE_COUNT}}3{{/NODE_COUNT}}
    placement: '{{#PLACEMENT_CONSTRAINT}}{{{PLACEMENT_CONSTRAINT}}}{{/PLACEMENT_CONSTRAINT}}{{^PLACEMENT_CONSTRAINT}}[["hostname", "UNIQUE"]]{{/PLACEMENT_CONSTRAINT}}'
    # Every member has all data, and a new one gets it from the leader.
    min-serving-copies: majority
    # No member is stopped on purpose while another one does not serve.
    disruption-check:
      url: 'http://${PEER_IP}:${PEER_PORT_WATCH}/may-stop?placed=${ZOOKEEPER_IPS}'
    # A member is ready only when it has all data and votes, so no more patience is needed.
    min-ready-secs: 5
    hooks:
      create:
        cmd: exec python3 server.py create
      replace:
        cmd: exec python3 server.py replace
    secrets:
      super:
        secret: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}zookeeper{{/FRAMEWORK_NAME}}/super
        env-key: SUPER_PASSWORD
    uris:
      - {{#ZOOKEEPER_URI}}{{{ZOOKEEPER_URI}}}{{/ZOOKEEPER_URI}}{{^ZOOKEEPER_URI}}https://archive.apache.org/dist/zookeeper/zookeeper-3.9.3/apache-zookeeper-3.9.3-bin.tar.gz{{/ZOOKEEPER_URI}}
      {{#JRE_URI}}
      - {{{JRE_URI}}}
      {{/JRE_URI}}
    volume:
      path: data
      type: ROOT
      size: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}2048{{/NODE_DISK}}
    tasks:
      server:
        goal: RUNNING
        cmd: exec python3 server.py run
        cpus: {{#NODE_CPUS}}{{NODE_CPUS}}{{/NODE_CPUS}}{{^NODE_CPUS}}0.5{{/NODE_CPUS}}
        memory: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}1024{{/NODE_MEM}}
        kill-grace-period: 30
        env:
          MEMORY_MB: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}1024{{/NODE_MEM}}
          JVM_OPTIONS: '{{#JVM_OPTIONS}}{{{JVM_OPTIONS}}}{{/JVM_OPTIONS}}'
          SETTINGS: '{{#SETTINGS}}{{{SETTINGS}}}{{/SETTINGS}}'
          {{#CLIENT_CERTIFICATES}}
          CLIENT_CERTIFICATES: 'true'
          {{/CLIENT_CERTIFICATES}}
        transport-encryption:
          - {name: server, type: TLS}
          - {name: server, type: KEYSTORE}
        ports:
          secure:
            port: {{#SECURE_PORT}}{{SECURE_PORT}}{{/SECURE_PORT}}{{^SECURE_PORT}}2281{{/SECURE_PORT}}
            env-key: SECURE_PORT
            advertise: true
          {{#CLIENT_PORT}}
          client:
            port: {{CLIENT_PORT}}
            env-key: CLIENT_PORT
            advertise: true
          {{/CLIENT_PORT}}
          quorum:
            port: {{#QUORUM_PORT}}{{QUORUM_PORT}}{{/QUORUM_PORT}}{{^QUORUM_PORT}}2888{{/QUORUM_PORT}}
            env-key: QUORUM_PORT
          election:
            port: {{#ELECTION_PORT}}{{ELECTION_PORT}}{{/ELECTION_PORT}}{{^ELECTION_PORT}}2889{{/ELECTION_PORT}}
            env-key: ELECTION_PORT
        configs:
          server: {template: server.py, dest: server.py, render: false}
          ensemble: {template: ensemble.py, dest: ensemble.py, render: false}
          faults: {template: zookeeper_alerts.py, dest: zookeeper_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
          catch-up: {template: ../shared/catch_up.py, dest: catch_up.py, render: false}
          zookeeper: {template: ../shared/zookeeper_client.py, dest: zookeeper_client.py, render: false}
          zoo: {template: zoo.cfg, dest: zoo.cfg}
        # There is no health check: without a quorum, or while it reads its data, a member must be left running.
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
          MEMORY_MB: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}1024{{/NODE_MEM}}
          JVM_OPTIONS: '{{#JVM_OPTIONS}}{{{JVM_OPTIONS}}}{{/JVM_OPTIONS}}'
          SECURE_PORT: {{#SECURE_PORT}}{{SECURE_PORT}}{{/SECURE_PORT}}{{^SECURE_PORT}}2281{{/SECURE_PORT}}
        transport-encryption:
          - {name: server, type: TLS}
        ports:
          watch:
            port: {{#WATCH_PORT}}{{WATCH_PORT}}{{/WATCH_PORT}}{{^WATCH_PORT}}2280{{/WATCH_PORT}}
            env-key: WATCH_PORT
            advertise: true
        configs:
          server: {template: server.py, dest: server.py, render: false}
          ensemble: {template: ensemble.py, dest: ensemble.py, render: false}
          faults: {template: zookeeper_alerts.py, dest: zookeeper_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
          catch-up: {template: ../shared/catch_up.py, dest: catch_up.py, render: false}
          zookeeper: {template: ../shared/zookeeper_client.py, dest: zookeeper_client.py, render: false}
        # This task writes the warnings.
        readiness-check:
          cmd: cat warnings 2>/dev/null; exec python3 server.py alive
          interval: 2
          delay: 0
          timeout: 10
clients:
  zkCli:
    pod: zookeeper
    # It connects with the certificate of the member.
    cmd: |
      sed -n '/^ssl.quorum/d; s/^ssl\./zookeeper.&/p' zoo.cfg >client.properties
      java=java
      for fetched in ./*/bin/java; do [ ! -x "$fetched" ] || java=$fetched; done
      for jar in ./*/lib/zookeeper-*.jar; do lib=${jar%/*}; done
      exec "$java" -Xmx64m -cp "$lib/*" -Dzookeeper.client.secure=true \
        -Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty org.apache.zookeeper.ZooKeeperMain \
        -client-configuration "$PWD/client.properties" -server "$MESOS_CONTAINER_IP:$SECURE_PORT" "$@"
endpoints:
  connect: {template: connect.txt}
plans:
  deploy:
    phases:
      # One after the other: each member joins those before it.
      zookeeper: {pod: zookeeper, strategy: serial}
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    pod: zookeeper
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{#BACKUP_SCHEDULE}}{{{BACKUP_SCHEDULE}}}{{/BACKUP_SCHEDULE}}{{^BACKUP_SCHEDULE}}17 2 * * *{{/BACKUP_SCHEDULE}}'
    # Every member has all data, so one backup does for all.
    member: exec python3 server.py alive
    before: echo "VERSION=$(echo */lib/zookeeper-*.jar | cut -d/ -f1)" >>"$BACKUP_NOTES"
    command: exec python3 server.py backup
    restore: exec python3 server.py restore
    # The restored member begins an ensemble of its own, which the others join.
    new-identity: 'true'
    keep: {daily: 14, weekly: 8}
    memory: {{#BACKUP_MEM}}{{BACKUP_MEM}}{{/BACKUP_MEM}}{{^BACKUP_MEM}}256{{/BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}
validation:
  - path: pods.zookeeper.count
    at-least: 3
    only-grows: true
    message: a majority must be left when one is lost, and a member that is gone would still count

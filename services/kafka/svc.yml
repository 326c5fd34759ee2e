# A Kafka cluster that keeps every acknowledged message when a broker is lost. See README.md.
#
# Secret: <service>/password, that of the user kafka.
#
# Any property of Kafka is a variable, too: TASKCFG_ALL_KAFKA_LOG_RETENTION_HOURS sets log.retention.hours.
settings:
  FRAMEWORK_NAME:
    default: kafka
    description: The name of the service
  FRAMEWORK_USER:
    default: root
    description: The user that runs the tasks
  FRAMEWORK_PRINCIPAL:
    description: The principal for Mesos. Without it, the name of the service with -principal
  FRAMEWORK_ZOOKEEPER:
    default: master.mesos:2181
    description: 'The ZooKeeper of Mesos and of the scheduler: host:port,...'
  HOLDFAST_RUNTIMES:
    description: Set by a scheduler that has runtimes. Do not set it yourself
  KAFKA_ZOOKEEPER:
    default: '{{{FRAMEWORK_ZOOKEEPER}}}/{{{FRAMEWORK_NAME}}}'
    description: 'In ZooKeeper mode, where it keeps its records: host:port,.../path. It cannot change. With it a new service gets Kafka 3.9.2'
  KAFKA_MIRROR:
    description: Another address of the same file, which is tried first. It needs KAFKA_SHA512
  KAFKA_URI:
    default: "\
      {{#KAFKA_MIRROR~.*-3.9.1.*}}https://archive.apache.org/dist/kafka/3.9.1/kafka_2.13-3.9.1.tgz{{/KAFKA_MIRROR~.*-3.9.1.*}}\
      {{^KAFKA_MIRROR~.*-3.9.1.*}}\
      {{#KAFKA_ZOOKEEPER.given}}https://archive.apache.org/dist/kafka/3.9.2/kafka_2.13-3.9.2.tgz{{/KAFKA_ZOOKEEPER.given}}\
      {{^KAFKA_ZOOKEEPER.given}}https://archive.apache.org/dist/kafka/4.4.0/kafka_2.13-4.4.0.tgz{{/KAFKA_ZOOKEEPER.given}}\
      {{/KAFKA_MIRROR~.*-3.9.1.*}}"
    stays: pods.kafka.uris.0
    former-default: https://archive.apache.org/dist/kafka/3.9.1/kafka_2.13-3.9.1.tgz
    description: 'The archive of a release: a URL, or a path on all agents. KRaft mode needs 3.9 or later, ZooKeeper mode 2.3 to 3.9'
  KAFKA_SHA512:
    default: "\
      {{#KAFKA_URI=https://archive.apache.org/dist/kafka/4.4.0/kafka_2.13-4.4.0.tgz}}f5ceba8a265ab6bb2d68362b1f6859a95e15d60ef92ba83b43fdf065b557dc18e98d6383c15b9977320e25b3a2c8b6f11decb17b0fa6c0f163423793a0eb95cb{{/KAFKA_URI=https://archive.apache.org/dist/kafka/4.4.0/kafka_2.13-4.4.0.tgz}}\
      {{#KAFKA_URI=https://archive.apache.org/dist/kafka/3.9.2/kafka_2.13-3.9.2.tgz}}01186a5086b5ae753811ee71808a797baec1303d4e0d4b1c0acf42c489654a7b8988136f8469d0b66f0be439f8e3e9b816171ea0b0d7a36462b07aa2d3ef0023{{/KAFKA_URI=https://archive.apache.org/dist/kafka/3.9.2/kafka_2.13-3.9.2.tgz}}\
      {{#KAFKA_URI=https://archive.apache.org/dist/kafka/3.9.1/kafka_2.13-3.9.1.tgz}}1ea204ba73411737a275429ca976d440f007ff0957b90b19be41dc5a4bae52617267769be9f0b5791714d0b3c4c760605bd426faea39edd90763585523fa2cfe{{/KAFKA_URI=https://archive.apache.org/dist/kafka/3.9.1/kafka_2.13-3.9.1.tgz}}"
    matches: '[0-9A-Fa-f ]+'
    description: The checksum of KAFKA_URI. With another address there is no default
  KAFKA_MODE:
    default: '{{#KAFKA_URI~.*kafka_2.1.-[4-9].*}}kraft{{/KAFKA_URI~.*kafka_2.1.-[4-9].*}}{{^KAFKA_URI~.*kafka_2.1.-[4-9].*}}zookeeper{{/KAFKA_URI~.*kafka_2.1.-[4-9].*}}'
    one-of: [kraft, zookeeper, migration-copy, migration-trial, migration-undo]
    stays: pods.client.tasks.upkeep.env.MODE
    former-default: zookeeper
    description: Who keeps the metadata. A new service gets zookeeper unless KAFKA_URI has the name of an archive of Kafka 4. Only the migration changes it
  JRE_URI:
    description: The archive of a Java runtime. Without it, JRE_VERSION chooses the Java. Kafka 4 needs Java 17 or later
  JRE_SHA256:
    matches: '[0-9A-Fa-f ]+'
    description: The checksum of JRE_URI
  JRE_VERSION:
    default: '{{#HOLDFAST_RUNTIMES}}{{#JRE_URI}}agent{{/JRE_URI}}{{^JRE_URI}}17.0.18{{/JRE_URI}}{{/HOLDFAST_RUNTIMES}}{{^HOLDFAST_RUNTIMES}}agent{{/HOLDFAST_RUNTIMES}}'
    stays: pods.kafka.runtimes.jre
    former-default: agent
    matches: 'agent|[0-9]\S*'
    description: The version of the runtime jre, or agent for the agents' own Java. JRE_URI wins over it
  NODE_COUNT:
    type: integer
    default: 3
    description: The number of brokers
  NODE_CPUS:
    type: cpus
    default: 1
    description: CPUs of each broker
  NODE_MEM:
    type: size
    default: 2048
    description: Memory of each broker. Half is for Java
  NODE_DISK:
    type: size
    default: 10240
    description: The volume of each broker
  NODE_DISK_TYPE:
    default: ROOT
    one-of: [ROOT, PATH, MOUNT]
    description: The type of that volume. MOUNT is a disk of its own
  PLACEMENT_CONSTRAINT:
    default: '[["hostname", "UNIQUE"], ["@zone", "SPREAD"]]'
    description: On which agents brokers may run
  CONTROLLER_COUNT:
    type: integer
    default: '{{#NODE_COUNT~[12]}}1{{/NODE_COUNT~[12]}}{{^NODE_COUNT~[12]}}3{{/NODE_COUNT~[12]}}'
    at-least: 1
    at-most: 9
    stays: pods.controller.count
    description: The number of controllers. A new service with fewer than three brokers gets one
  CONTROLLER_CPUS:
    type: cpus
    default: 0.5
    description: CPUs of each controller
  CONTROLLER_MEM:
    type: size
    default: 1024
    description: Memory of each controller. Half is for Java
  CONTROLLER_DISK:
    type: size
    default: 2048
    description: The volume of each controller
  CONTROLLER_PLACEMENT:
    default: '{{{PLACEMENT_CONSTRAINT}}}'
    description: On which agents controllers and the pod client may run. Without it, as brokers
  REPLICATION_FACTOR:
    type: integer
    default: 3
    at-least: 1
    description: The number of copies of each partition of a new topic
  MIN_INSYNC_REPLICAS:
    type: integer
    default: 2
    at-least: 1
    description: So many copies must have a message before it is acknowledged
  SECURITY_PROTOCOL:
    default: SASL_SSL
    one-of: [SASL_SSL, SSL, PLAINTEXT]
    description: 'What clients need. SASL_SSL: a password. SSL: a certificate. PLAINTEXT: nothing, and traffic is not encrypted'
  ENFORCE_ACLS:
    type: boolean
    description: All users but kafka may do only what ACLs allow
  TASKCFG_KAFKA_KAFKA_AUTHORIZER_CLASS_NAME:
    description: The authorizer of brokers and controllers, in place of that of ENFORCE_ACLS
  TASKCFG_KAFKA_KAFKA_SUPER_USERS:
    description: Those who may do everything besides the user kafka, such as User:admin;User:ops
  # A boolean would give brokers `false` also when it is not set, and hide TASKCFG_ALL_... from them.
  TASKCFG_KAFKA_KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND:
    matches: '(?i) *(true|false) *'
    description: With true, brokers and controllers let all users use what has no ACL
  # As settings, these two are left out when they are empty. Else they would replace those above.
  TASKCFG_ALL_KAFKA_AUTHORIZER_CLASS_NAME:
    description: The authorizer of brokers and controllers. On brokers TASKCFG_KAFKA_KAFKA_AUTHORIZER_CLASS_NAME wins
  TASKCFG_ALL_KAFKA_SUPER_USERS:
    description: The super users of brokers and controllers. On brokers TASKCFG_KAFKA_KAFKA_SUPER_USERS wins
  DECLARED_FILE:
    description: The absolute path of a file that declares topics, ACLs and quotas. It needs KRaft mode
  USERS_SECRET:
    type: secret-path
    description: A secret with a line USER=PASSWORD for each user. It needs KRaft mode
  REBALANCE_RATE:
    type: size
    default: 50
    at-least: 1
    description: So much each broker sends or receives in a second for partitions that are moved
  JVM_OPTIONS:
    description: More options for Java in brokers
  CONTROLLER_JVM_OPTIONS:
    description: More options for Java in controllers
  BROKER_PORT:
    type: port
    default: 9092
    description: The port for clients
  PEER_PORT:
    type: port
    default: 9093
    description: The port for the other brokers
  METRICS_PORT:
    type: port
    default: 9308
    description: The port for Prometheus and the disruption check
  CONTROLLER_PORT:
    type: port
    default: '{{#PEER_PORT~....}}1{{PEER_PORT}}{{/PEER_PORT~....}}{{^PEER_PORT~....}}19093{{/PEER_PORT~....}}'
    at-least: 1
    stays: pods.controller.tasks.watch.env.CONTROLLER_PORT
    description: The port of controllers. It cannot change. Without it, a PEER_PORT of four digits plus 10000
  CONTROLLER_METRICS_PORT:
    type: port
    default: '{{#METRICS_PORT~....}}1{{METRICS_PORT}}{{/METRICS_PORT~....}}{{^METRICS_PORT~....}}19308{{/METRICS_PORT~....}}'
    description: The port of controllers for Prometheus and the disruption check. Without it, a METRICS_PORT of four digits plus 10000
  ACCEPT_LOSS:
    type: integer
    description: The index of a broker that may be replaced although data that only it had is then LOST. Remove it afterwards
  ENCRYPTION_SECRET:
    type: secret-path
    description: Encrypts new volumes with keys that are derived from this secret
  ENCRYPTION:
    type: boolean
    default: '{{#ENCRYPTION_SECRET}}true{{/ENCRYPTION_SECRET}}{{^ENCRYPTION_SECRET}}false{{/ENCRYPTION_SECRET}}'
    description: Encrypts new volumes. Without ENCRYPTION_SECRET the scheduler makes and keeps the keys
  DATA_CLASS:
    description: The class of the data in the scheduler's policy
  BACKUP_REPOSITORY:
    description: 'Where backups go: a name in the file of --backup-repositories. Without it, none are made'
  BACKUP_SCHEDULE:
    type: schedule
    default: '17 2 * * *'
    description: When backups are made, in UTC
  BACKUP_TIMEOUT:
    type: duration
    description: After so long a backup or a test restore is ended. Without it, 24h
  BACKUP_CPUS:
    type: cpus
    default: 0.1
    description: CPUs for a backup or a restore. Raise it where agents enforce CPUs
  BACKUP_MEM:
    type: size
    default: 1024
    description: Memory for a backup, and for the broker that verifies it
  BACKUP_TOPICS:
    matches: "[^']*"
    description: In KRaft mode, a regular expression for the whole names of the topics to save. Without it, all
  RESTORE_TOPICS:
    matches: "[^']*"
    description: In KRaft mode, a regular expression for the whole names of the topics to restore. Without it, all
  RESTORE_SUFFIX:
    matches: '[A-Za-z0-9._-]*'
    description: In KRaft mode, topics are restored under their names with this ending, without the positions of groups
  RESTORE_KEEP_MESSAGES:
    type: boolean
    description: Restored topics get retention.ms=-1, so that old messages stay
  PROTECT_DATA_SETTINGS:
    type: boolean
    default: true
    description: Refuses updates that change where the servers keep their data
  DRILLS:
    type: boolean
    default: false
    description: Allows failure drills, which `holdfast drill run` starts
  DRILL_EVERY:
    type: duration
    description: With DRILLS, a drill runs by itself so often. Without it, none does
  DRILL_HOURS:
    default: 9-15
    description: The hours in which a drill may begin by itself
  DRILL_WEEKDAYS:
    default: mon-fri
    description: The days on which a drill may begin by itself
  DRILL_TIMEZONE:
    default: UTC
    description: The time zone of DRILL_HOURS and DRILL_WEEKDAYS, such as Europe/Berlin

name: {{{FRAMEWORK_NAME}}}
{{#DATA_CLASS}}
data-class: '{{{DATA_CLASS}}}'
{{/DATA_CLASS}}
scheduler:
  user: {{{FRAMEWORK_USER}}}
  principal: {{{FRAMEWORK_PRINCIPAL}}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  kafka:
    count: {{NODE_COUNT}}
    placement: '{{{PLACEMENT_CONSTRAINT}}}'
    allow-decommission: true
    # A new broker gets its partitions from the others; the hook checks that they have them all.
    min-serving-copies: majority
    hooks:
      {{#KAFKA_MODE~kraft|migration-trial}}
      create:
        cmd: exec python3 broker.py create
        timeout: 300
      {{/KAFKA_MODE~kraft|migration-trial}}
      replace:
        cmd: exec python3 broker.py replace
        timeout: 300
    # No broker is stopped on purpose while a partition that it has is under-replicated.
    disruption-check:
      url: 'http://${PEER_IP}:${PEER_PORT_METRICS}/may-stop?mode={{KAFKA_MODE}}'
    # A broker is ready only when all its partitions are in sync, so no more patience is needed.
    min-ready-secs: 5
    runtimes: ['jre-{{JRE_VERSION}}']
    uris: &software
      - uri: {{{KAFKA_URI}}}
        sha512: '{{{KAFKA_SHA512}}}'
        {{#KAFKA_MIRROR}}
        mirrors:
          - {{{KAFKA_MIRROR}}}
        {{/KAFKA_MIRROR}}
      {{#JRE_URI}}
      - uri: {{{JRE_URI}}}
        sha256: '{{{JRE_SHA256}}}'
      {{/JRE_URI}}
    secrets:
      password:
        secret: {{{FRAMEWORK_NAME}}}/password
        env-key: PASSWORD
    rlimits: &limits
      # Each segment of each partition is an open file, and each client a connection.
      RLIMIT_NOFILE: {soft: 100000, hard: 100000}
    volume:
      path: data
      type: {{NODE_DISK_TYPE}}
      size: {{NODE_DISK}}
      {{#ENCRYPTION}}
      encryption: {{#ENCRYPTION_SECRET}}{secret: '{{{ENCRYPTION_SECRET}}}'}{{/ENCRYPTION_SECRET}}{{^ENCRYPTION_SECRET}}true{{/ENCRYPTION_SECRET}}
      {{/ENCRYPTION}}
    tasks:
      broker:
        goal: RUNNING
        cmd: exec python3 broker.py run
        cpus: {{NODE_CPUS}}
        memory: {{NODE_MEM}}
        # Time to hand over its partitions and to write its files; otherwise its next start is slow.
        kill-grace-period: 120
        env:
          <<: &mode
            {{^KAFKA_MODE~kraft|migration-trial}}
            ZOOKEEPER: '{{{KAFKA_ZOOKEEPER}}}'
            {{/KAFKA_MODE~kraft|migration-trial}}
            {{#KAFKA_MODE~kraft|migration-trial}}
            MODE: kraft
            {{/KAFKA_MODE~kraft|migration-trial}}
            {{#KAFKA_MODE~migration-copy|migration-undo}}
            MODE: {{KAFKA_MODE}}
            {{/KAFKA_MODE~migration-copy|migration-undo}}
          {{^KAFKA_MODE=zookeeper}}
          # Only for `validation`.
          STEP: {{#KAFKA_MODE=migration-undo}}2{{/KAFKA_MODE=migration-undo}}{{^KAFKA_MODE=migration-undo}}1{{/KAFKA_MODE=migration-undo}}
          POD_PEERS_CONTROLLER: ''
          # So that it restarts, and learns the addresses of new controllers.
          CONTROLLER_COUNT: {{CONTROLLER_COUNT}}
          CONTROLLER_PORT: {{CONTROLLER_PORT}}
          {{/KAFKA_MODE=zookeeper}}
          MEMORY_MB: {{NODE_MEM}}
          REPLICATION_FACTOR: {{REPLICATION_FACTOR}}
          MIN_INSYNC_REPLICAS: {{MIN_INSYNC_REPLICAS}}
          # With ENCRYPTION, what Java dumps of its memory goes to the volume.
          JVM_OPTIONS: '{{#ENCRYPTION}}-XX:ErrorFile=data/hs_err_pid%p.log -XX:HeapDumpPath=data {{/ENCRYPTION}}{{{JVM_OPTIONS}}}'
          {{#ACCEPT_LOSS}}
          ACCEPT_LOSS: {{ACCEPT_LOSS}}
          {{/ACCEPT_LOSS}}
          {{#ENFORCE_ACLS}}
          # Kafka's StandardAuthorizer takes its place in KRaft mode.
          KAFKA_AUTHORIZER_CLASS_NAME: &authorizer kafka.security.authorizer.AclAuthorizer
          {{/ENFORCE_ACLS}}
          SECURITY_PROTOCOL: '{{SECURITY_PROTOCOL}}'
        ports:
          broker:
            port: {{BROKER_PORT}}
            env-key: BROKER_PORT
            advertise: true
          peer:
            port: &peer-port {{PEER_PORT}}
            env-key: PEER_PORT
        transport-encryption: &stores
          - {name: broker, type: TLS}
          - {name: broker, type: KEYSTORE}
        configs:
          <<: &of-broker
            <<: &of-migration
              <<: &of-server
                <<: &of-all
                  instance: {template: ../shared/instance.py, dest: instance.py, render: false}
                  protocol: {template: kafka_protocol.py, dest: kafka_protocol.py, render: false}
                access: {template: access.py, dest: access.py, render: false}
                release: {template: kafka_release.py, dest: kafka_release.py, render: false}
                kraft: {template: kraft.py, dest: kraft.py, render: false}
              manifests: &manifests {template: manifests.py, dest: manifests.py, render: false}
              chroots: {template: chroots.py, dest: chroots.py, render: false}
              zookeeper: {template: ../shared/zookeeper_client.py, dest: zookeeper_client.py, render: false}
              migration: {template: kafka_migration.py, dest: kafka_migration.py, render: false}
            admin: &admin {template: kafka_admin.py, dest: kafka_admin.py, render: false}
            broker: {template: broker.py, dest: broker.py, render: false}
            lag: {template: kafka_lag.py, dest: kafka_lag.py, render: false}
          {{#KAFKA_MODE=zookeeper}}
          backup: {template: backup.py, dest: backup.py, render: false}
          {{/KAFKA_MODE=zookeeper}}
          batches: {template: kafka_batches.py, dest: kafka_batches.py, render: false}
          copy: {template: kafka_copy.py, dest: kafka_copy.py, render: false}
          tools: {template: kafka_tools.py, dest: kafka, render: false}
          server: {template: server.properties, dest: server.properties}
          log4j: &log4j {template: log4j.properties, dest: log4j.properties, render: false}
          log4j2: &log4j2 {template: log4j2.properties, dest: log4j2.properties, render: false}
        # There is no health check: a broker that reads its files after a crash, or is busy, must
        # not be killed for that.
        readiness-check:
          cmd: exec python3 broker.py ready
          interval: 2
          delay: 0
          timeout: 15
      metrics:
        goal: RUNNING
        essential: false
        cmd: exec python3 kafka_alerts.py
        cpus: 0.1
        memory: 64
        kill-grace-period: 1
        env:
          <<: *mode
          PEER_PORT: *peer-port
        ports:
          metrics:
            port: {{METRICS_PORT}}
            env-key: WATCH_PORT
            advertise: true
        configs:
          <<: *of-broker
          faults: {template: kafka_alerts.py, dest: kafka_alerts.py, render: false}
          alerts: &alerts {template: ../shared/alerts.py, dest: alerts.py, render: false}
        # It can tell something as soon as its broker is ready. This task writes the warnings.
        readiness-check:
          cmd: cat warnings 2>/dev/null; exec python3 broker.py ready
          interval: 2
          delay: 0
          timeout: 15
      leave:
        goal: FINISH
        essential: false
        cpus: 0.01
        memory: 32
        env:
          PEER_PORT: *peer-port
        transport-encryption: &certificate
          - {name: broker, type: TLS}
        {{#KAFKA_MODE~kraft|migration-trial}}
        cmd: exec python3 kafka_moves.py drain
        configs: &of-moves
          <<: *of-all
          admin: *admin
          manifests: *manifests
          moves: {template: kafka_moves.py, dest: kafka_moves.py, render: false}
        {{/KAFKA_MODE~kraft|migration-trial}}
        {{^KAFKA_MODE~kraft|migration-trial}}
        cmd: exec python3 broker.py leave
        configs: *of-broker
        {{/KAFKA_MODE~kraft|migration-trial}}
  {{^KAFKA_MODE=zookeeper}}
  # They keep the metadata, and choose the leaders of partitions.
  controller:
    count: {{CONTROLLER_COUNT}}
    placement: '{{{CONTROLLER_PLACEMENT}}}'
    allow-decommission: true
    min-serving-copies: majority
    lost-majority: begin a new service from a backup. See 'Lost majority' in the README of kafka
    # A broker that loses the leader asks only at the addresses that it was started with.
    after-replace:
      - {restart: kafka}
    {{^KAFKA_MODE=migration-undo}}
    hooks:
      create: {cmd: exec python3 kafka_controller.py create, timeout: 300}
      replace: {cmd: exec python3 kafka_controller.py replace, timeout: 300}
    disruption-check:
      url: 'http://${PEER_IP}:${PEER_PORT_CONTROLLER_METRICS}/may-stop?mode={{KAFKA_MODE}}'
    {{/KAFKA_MODE=migration-undo}}
    min-ready-secs: 5
    runtimes: ['jre-{{JRE_VERSION}}']
    uris: *software
    rlimits: *limits
    volume:
      path: data
      type: ROOT
      size: {{CONTROLLER_DISK}}
      {{#ENCRYPTION}}
      encryption: {{#ENCRYPTION_SECRET}}{secret: '{{{ENCRYPTION_SECRET}}}'}{{/ENCRYPTION_SECRET}}{{^ENCRYPTION_SECRET}}true{{/ENCRYPTION_SECRET}}
      {{/ENCRYPTION}}
    tasks:
      server:
        goal: RUNNING
        cpus: {{CONTROLLER_CPUS}}
        memory: {{CONTROLLER_MEM}}
        kill-grace-period: 30
        env:
          <<: &controller-mode
            MODE: {{#KAFKA_MODE=migration-trial}}migration-copy{{/KAFKA_MODE=migration-trial}}{{^KAFKA_MODE=migration-trial}}{{KAFKA_MODE}}{{/KAFKA_MODE=migration-trial}}
            {{#KAFKA_MODE~migration-.*}}
            ZOOKEEPER: '{{{KAFKA_ZOOKEEPER}}}'
            {{/KAFKA_MODE~migration-.*}}
          {{#KAFKA_MODE=kraft}}
          # Only for `validation`.
          STEP: 2
          {{/KAFKA_MODE=kraft}}
          MEMORY_MB: {{CONTROLLER_MEM}}
          REPLICATION_FACTOR: {{REPLICATION_FACTOR}}
          MIN_INSYNC_REPLICAS: {{MIN_INSYNC_REPLICAS}}
          JVM_OPTIONS: '{{#ENCRYPTION}}-XX:ErrorFile=data/hs_err_pid%p.log -XX:HeapDumpPath=data {{/ENCRYPTION}}{{{CONTROLLER_JVM_OPTIONS}}}'
          {{^TASKCFG_KAFKA_KAFKA_AUTHORIZER_CLASS_NAME}}
          {{#ENFORCE_ACLS}}
          KAFKA_AUTHORIZER_CLASS_NAME: *authorizer
          {{/ENFORCE_ACLS}}
          {{/TASKCFG_KAFKA_KAFKA_AUTHORIZER_CLASS_NAME}}
          # Controllers decide who may create and delete topics, so they need the brokers' rules.
          {{#TASKCFG_KAFKA_KAFKA_AUTHORIZER_CLASS_NAME}}
          KAFKA_AUTHORIZER_CLASS_NAME: |-
            {{{TASKCFG_KAFKA_KAFKA_AUTHORIZER_CLASS_NAME}}}
          {{/TASKCFG_KAFKA_KAFKA_AUTHORIZER_CLASS_NAME}}
          {{#TASKCFG_KAFKA_KAFKA_SUPER_USERS}}
          KAFKA_SUPER_USERS: |-
            {{{TASKCFG_KAFKA_KAFKA_SUPER_USERS}}}
          {{/TASKCFG_KAFKA_KAFKA_SUPER_USERS}}
          {{#TASKCFG_KAFKA_KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND}}
          KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND: |-
            {{{TASKCFG_KAFKA_KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND}}}
          {{/TASKCFG_KAFKA_KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND}}
        ports:
          controller: {port: {{CONTROLLER_PORT}}, env-key: CONTROLLER_PORT}
        transport-encryption: *stores
        {{#KAFKA_MODE=migration-undo}}
        # It gets no files, so that the way back is small enough to store wherever the way in was.
        cmd: echo "the migration is undone, so no controller is started"; exec sleep infinity
        {{/KAFKA_MODE=migration-undo}}
        {{^KAFKA_MODE=migration-undo}}
        cmd: exec python3 kafka_controller.py run
        configs:
          <<: *of-migration
          alerts: *alerts
          controller: {template: kafka_controller.py, dest: kafka_controller.py, render: false}
          server: {template: controller.properties, dest: controller.properties}
          log4j: *log4j
          log4j2: *log4j2
        readiness-check: {cmd: exec python3 kafka_controller.py ready, interval: 2, delay: 0, timeout: 20}
        {{/KAFKA_MODE=migration-undo}}
      watch:
        goal: RUNNING
        essential: false
        cmd: exec python3 kafka_controller.py watch
        cpus: 0.1
        memory: 64
        kill-grace-period: 1
        env: &beside-controller
          <<: *controller-mode
          CONTROLLER_PORT: {{CONTROLLER_PORT}}
        ports:
          controller-metrics: {port: {{CONTROLLER_METRICS_PORT}}, env-key: WATCH_PORT, advertise: true}
        configs:
          <<: *of-migration
          alerts: *alerts
          controller: {template: kafka_controller.py, dest: kafka_controller.py, render: false}
        readiness-check: {cmd: test ! -e warnings || cat warnings, interval: 5, delay: 0, timeout: 15}
      leave:
        goal: FINISH
        essential: false
        cmd: exec python3 kraft.py leave
        cpus: 0.01
        memory: 32
        env: *beside-controller
        transport-encryption: *certificate
        configs: *of-server
  # It has no data. It makes the backups, and runs the plans that change the cluster.
  client:
    count: 1
    placement: '{{{CONTROLLER_PLACEMENT}}}'
    allow-decommission: true
    min-ready-secs: 1
    {{#BACKUP_REPOSITORY}}
    runtimes: ['jre-{{JRE_VERSION}}']
    uris: *software
    {{/BACKUP_REPOSITORY}}
    tasks:
      client:
        goal: RUNNING
        cmd: exec sleep infinity
        cpus: 0.1
        memory: 32
        env: &as-client
          POD_PEERS_KAFKA: ''
          PEER_PORT: *peer-port
        transport-encryption: *certificate
        {{#BACKUP_REPOSITORY}}
        configs:
          <<: *of-server
          admin: *admin
          manifests: *manifests
          batches: {template: kafka_batches.py, dest: kafka_batches.py, render: false}
          export: {template: kafka_export.py, dest: kafka_export.py, render: false}
          import: {template: kafka_import.py, dest: kafka_import.py, render: false}
          log4j: *log4j
          log4j2: *log4j2
        {{/BACKUP_REPOSITORY}}
      upkeep:
        goal: FINISH
        essential: false
        cmd: exec python3 kafka_upkeep.py apply
        cpus: 0.01
        memory: 64
        env:
          <<: *as-client
          POD_PEERS_CONTROLLER: ''
          MODE: {{KAFKA_MODE}}
          CONTROLLER_PORT: {{CONTROLLER_PORT}}
          NODE_COUNT: {{NODE_COUNT}}
          CONTROLLER_COUNT: {{CONTROLLER_COUNT}}
          MIN_INSYNC_REPLICAS: {{MIN_INSYNC_REPLICAS}}
          REBALANCE_RATE_MB: {{REBALANCE_RATE}}
        transport-encryption: *certificate
        configs:
          <<: *of-server
          admin: *admin
          upkeep: {template: kafka_upkeep.py, dest: kafka_upkeep.py, render: false}
      {{#KAFKA_MODE~kraft|migration-trial}}
      declare:
        goal: FINISH
        essential: false
        cmd: exec python3 kafka_declare.py apply
        cpus: 0.01
        memory: 64
        env:
          <<: *as-client
          DECLARED_FILE: '{{{DECLARED_FILE}}}'
          KEEP_MESSAGES: '{{#RESTORE_KEEP_MESSAGES}}true{{/RESTORE_KEEP_MESSAGES}}'
          # So that it runs again when ACLs become possible.
          ENFORCE_ACLS: '{{ENFORCE_ACLS}}'
        {{#USERS_SECRET}}
        secrets:
          users: {secret: '{{{USERS_SECRET}}}', env-key: PASSWORDS}
        {{/USERS_SECRET}}
        transport-encryption: *certificate
        configs:
          <<: *of-all
          admin: *admin
          declarations: {template: kafka_declarations.py, dest: kafka_declarations.py, render: false}
          declare: {template: kafka_declare.py, dest: kafka_declare.py, render: false}
          {{#DECLARED_FILE}}
          declared: {template: '{{{DECLARED_FILE}}}', dest: declared.ini, render: false}
          {{/DECLARED_FILE}}
      rebalance:
        goal: FINISH
        essential: false
        cmd: exec python3 kafka_moves.py rebalance
        cpus: 0.01
        memory: 128
        env: *as-client
        transport-encryption: *certificate
        configs: *of-moves
      {{/KAFKA_MODE~kraft|migration-trial}}
      {{#KAFKA_MODE~migration-.*}}
      migration: &migration
        goal: FINISH
        essential: false
        cmd: exec python3 kafka_migration.py end-stage
        cpus: 0.01
        memory: 64
        env:
          <<: *as-client
          POD_PEERS_CONTROLLER: ''
          CONTROLLER_PORT: {{CONTROLLER_PORT}}
          MODE: {{KAFKA_MODE}}
          ZOOKEEPER: '{{{KAFKA_ZOOKEEPER}}}'
        transport-encryption: *certificate
        configs: *of-migration
      {{/KAFKA_MODE~migration-.*}}
      {{#KAFKA_MODE=migration-undo}}
      may-undo:
        <<: *migration
        cmd: exec python3 kafka_migration.py may-undo
      {{/KAFKA_MODE=migration-undo}}
  {{/KAFKA_MODE=zookeeper}}
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{{BACKUP_SCHEDULE}}}'
    before: echo "VERSION=$(echo */libs | cut -d/ -f1)" >>"$BACKUP_NOTES"
    # These settings are not variables of a task, so that a change does not restart it.
    {{#KAFKA_MODE=zookeeper}}
    pod: kafka
    command: exec env NODE_COUNT={{NODE_COUNT}} python3 backup.py save
    restore: >-
      exec env NODE_COUNT={{NODE_COUNT}}
      KEEP_MESSAGES={{#RESTORE_KEEP_MESSAGES}}true{{/RESTORE_KEEP_MESSAGES}} python3 backup.py restore
    new-identity: exec python3 backup.py new-identity
    verify:
      every: 7d
      command: exec env BACKUP_MEM={{BACKUP_MEM}} python3 backup.py verify
    {{/KAFKA_MODE=zookeeper}}
    {{^KAFKA_MODE=zookeeper}}
    pod: client
    command: >-
      exec env BACKUP_TOPICS='{{{BACKUP_TOPICS}}}' python3 kafka_export.py save
    restore: >-
      exec env NODE_COUNT={{NODE_COUNT}} BACKUP_MEM={{BACKUP_MEM}}
      RESTORE_TOPICS='{{{RESTORE_TOPICS}}}' RESTORE_SUFFIX='{{{RESTORE_SUFFIX}}}'
      KEEP_MESSAGES={{#RESTORE_KEEP_MESSAGES}}true{{/RESTORE_KEEP_MESSAGES}} python3 kafka_import.py restore
    # The backup has topics, and nothing of the servers.
    new-identity: 'true'
    verify: {every: 7d}
    {{/KAFKA_MODE=zookeeper}}
    keep: {daily: 14, weekly: 8}
    cpus: {{BACKUP_CPUS}}
    memory: {{BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}
validation:
  - path: pods.kafka.tasks.broker.env.SECURITY_PROTOCOL
    one-of: [SASL_SSL, SSL, PLAINTEXT]
  # A rule applies to the updates from and to a mode that has it. Together they allow only these:
  # zookeeper > migration-copy <> migration-trial > kraft, and migration-copy > migration-undo > zookeeper.
  {{#KAFKA_MODE~zookeeper|migration-undo}}
  - path: pods.kafka.tasks.broker.env.ZOOKEEPER
    unchanged: true
    message: at another address, or in KRaft mode without the migration, brokers would begin a new cluster, without any topic
  {{/KAFKA_MODE~zookeeper|migration-undo}}
  {{#KAFKA_MODE=migration-copy}}
  - path: pods.controller.tasks.server.env.ZOOKEEPER
    unchanged: true
    message: KAFKA_ZOOKEEPER cannot change, and KAFKA_MODE=kraft comes after migration-trial
  - path: pods.kafka.tasks.broker.env.STEP
    only-grows: true
    message: the way back is KAFKA_MODE=migration-undo, and then zookeeper. Only then can the migration begin again
  {{/KAFKA_MODE=migration-copy}}
  {{#KAFKA_MODE=kraft}}
  - path: pods.kafka.tasks.broker.env.MODE
    unchanged: true
    message: the volumes are those of another mode. Only KAFKA_MODE=migration-trial leads to kraft, and nothing leads back. See 'Migrating to KRaft' in Kafka's README
  - path: pods.controller.tasks.server.env.STEP
    only-grows: true
    message: from KAFKA_MODE=kraft there is no way back
  {{/KAFKA_MODE=kraft}}
  {{#KAFKA_MODE~migration-copy|migration-trial}}
  - path: pods.kafka.uris.0
    unchanged: true
    message: the release cannot change during the migration. Update KAFKA_URI before it, or after KAFKA_MODE=kraft is complete
  - path: pods.kafka.tasks.broker.env.KAFKA_INTER_BROKER_PROTOCOL_VERSION
    matches: '3\.9.*'
    message: first complete the upgrade to Kafka 3.9, by an update without this variable
  {{/KAFKA_MODE~migration-copy|migration-trial}}
  {{^KAFKA_MODE=zookeeper}}
  - path: pods.controller.tasks.watch.env.CONTROLLER_PORT
    unchanged: true
    message: brokers and controllers would not find each other
  {{#KAFKA_URI~.*kafka_2.1.-(2|3.[0-8])[.].*}}
  - path: pods.kafka.uris.0
    one-of: [an archive of Kafka 3.9 or later]
    message: first update a service in ZooKeeper mode to Kafka 3.9
  {{/KAFKA_URI~.*kafka_2.1.-(2|3.[0-8])[.].*}}
  {{/KAFKA_MODE=zookeeper}}
  {{^KAFKA_MODE=kraft}}
  {{#KAFKA_URI~.*kafka_2.1.-[4-9].*}}
  - path: pods.kafka.uris.0
    one-of: [an archive of Kafka 3.9 or earlier]
    message: Kafka 4 has no ZooKeeper mode. See 'Migrating to KRaft' in Kafka's README. For a new service in ZooKeeper mode set KAFKA_ZOOKEEPER
  {{/KAFKA_URI~.*kafka_2.1.-[4-9].*}}
  {{/KAFKA_MODE=kraft}}
  {{#KAFKA_MODE=zookeeper}}
  {{#DECLARED_FILE}}
  - {path: pods.kafka.tasks.broker.env.ZOOKEEPER, one-of: [none], message: DECLARED_FILE needs KRaft mode}
  {{/DECLARED_FILE}}
  {{#USERS_SECRET}}
  - {path: pods.kafka.tasks.broker.env.ZOOKEEPER, one-of: [none], message: USERS_SECRET needs KRaft mode}
  {{/USERS_SECRET}}
  {{/KAFKA_MODE=zookeeper}}
  {{#PROTECT_DATA_SETTINGS}}
  - path: 'pods.kafka.tasks.broker.env~KAFKA_(?i:LOG_DIRS?|METADATA_LOG_DIR)'
    unchanged: true
    message: &data-settings >-
      with another value servers can start empty or on stale data, or keep data outside the volume, where moves
      and backups miss it. Keep what the service began with, or see "Data settings" in its README
  {{^KAFKA_MODE=zookeeper}}
  - path: 'pods.controller.tasks.server.env~KAFKA_(?i:METADATA_LOG_DIR)'
    unchanged: true
    message: *data-settings
  {{/KAFKA_MODE=zookeeper}}
  {{/PROTECT_DATA_SETTINGS}}
clients:
  kafka: {pod: kafka, cmd: 'exec ./kafka "$@"'}
endpoints:
  connect: {template: connect.txt}
plans:
  deploy:
    phases:
      {{#KAFKA_MODE=migration-undo}}
      # All controllers are to stop, so this takes the place of their disruption check.
      may-undo: {pod: client, steps: [default: [[client], [may-undo]]]}
      {{/KAFKA_MODE=migration-undo}}
      {{^KAFKA_MODE=zookeeper}}
      # The first one begins the cluster, and the others join it.
      controller: {pod: controller, steps: [default: [[server, watch]]]}
      {{/KAFKA_MODE=zookeeper}}
      {{#KAFKA_MODE=migration-undo}}
      migration: {pod: client, steps: [default: [[migration]]]}
      {{/KAFKA_MODE=migration-undo}}
      # The first time all at once; later max-unavailable lets one be down.
      kafka: {pod: kafka, strategy: parallel, steps: [default: [[broker, metrics]]]}
      {{#KAFKA_MODE~migration-copy|migration-trial}}
      migration: {pod: client, steps: [default: [[client], [migration]]]}
      {{/KAFKA_MODE~migration-copy|migration-trial}}
      {{#KAFKA_MODE=kraft}}
      client: {pod: client, steps: [default: [[client]]]}
      {{/KAFKA_MODE=kraft}}
  decommission:
    phases:
      # The disruption check is not asked about a broker that is down.
      kafka: {pod: kafka, steps: [default: [[leave]]]}
      {{^KAFKA_MODE=zookeeper}}
      controller: {pod: controller, steps: [default: [[leave]]]}
      {{/KAFKA_MODE=zookeeper}}
  {{^KAFKA_MODE=zookeeper}}
  upkeep:
    after-change: [upkeep]
    phases:
      client: {pod: client, steps: [default: [[upkeep]]]}
  {{/KAFKA_MODE=zookeeper}}
  {{#KAFKA_MODE~kraft|migration-trial}}
  declare:
    after-change: [declare]
    phases:
      client: {pod: client, steps: [default: [[declare]]]}
  rebalance:
    after-growth: [kafka]
    phases:
      client: {pod: client, steps: [default: [[rebalance]]]}
  {{/KAFKA_MODE~kraft|migration-trial}}
{{#DRILLS}}
drills:
  probe:
    pod: kafka
    task: broker
    files: [probe.py, ../shared/probing.py]
    # It imports modules of the sandbox.
    write: exec env PYTHONPATH=. python3 "$PROBE_FILES/probe.py" write
    read: exec env PYTHONPATH=. python3 "$PROBE_FILES/probe.py" read
    clean: exec env PYTHONPATH=. python3 "$PROBE_FILES/probe.py" clean
    timeout: 20s
  max-gap: 60s
  skip: [kill-leader, fail-over-volume]
  {{^KAFKA_MODE=zookeeper}}
  scenarios:
    kill-controller: {fault: kill-task, pod: controller}
    freeze-controller: {fault: freeze-task, pod: controller}
  {{/KAFKA_MODE=zookeeper}}
  {{#DRILL_EVERY}}
  schedule:
    every: {{DRILL_EVERY}}
    hours: '{{{DRILL_HOURS}}}'
    weekdays: '{{{DRILL_WEEKDAYS}}}'
    timezone: '{{{DRILL_TIMEZONE}}}'
  {{/DRILL_EVERY}}
{{/DRILLS}}

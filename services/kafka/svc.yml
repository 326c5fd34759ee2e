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
  KAFKA_URI:
    default: https://archive.apache.org/dist/kafka/3.9.1/kafka_2.13-3.9.1.tgz
    description: 'The archive of a release from 2.3 to 3.9: a URL, or a path on all agents'
  KAFKA_SHA512:
    default: '{{#KAFKA_URI=https://archive.apache.org/dist/kafka/3.9.1/kafka_2.13-3.9.1.tgz}}1ea204ba73411737a275429ca976d440f007ff0957b90b19be41dc5a4bae52617267769be9f0b5791714d0b3c4c760605bd426faea39edd90763585523fa2cfe{{/KAFKA_URI=https://archive.apache.org/dist/kafka/3.9.1/kafka_2.13-3.9.1.tgz}}'
    matches: '[0-9A-Fa-f ]+'
    description: The checksum of KAFKA_URI. With another address there is no default
  KAFKA_MIRROR:
    description: Another address of the same file, which is tried first. It needs KAFKA_SHA512
  JRE_URI:
    description: The archive of a Java runtime. Without it, the agent's own java
  JRE_SHA256:
    matches: '[0-9A-Fa-f ]+'
    description: The checksum of JRE_URI
  KAFKA_ZOOKEEPER:
    default: '{{{FRAMEWORK_ZOOKEEPER}}}/{{{FRAMEWORK_NAME}}}'
    description: 'Where it keeps its records in ZooKeeper: host:port,.../path. It cannot change'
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
    default: '[["hostname", "UNIQUE"]]'
    description: On which agents brokers may run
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
  JVM_OPTIONS:
    description: More options for Java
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
  ACCEPT_LOSS:
    type: integer
    description: The index of a broker that may be replaced although data that only it had is then LOST. Remove it afterwards
  BACKUP_REPOSITORY:
    description: 'Where backups go: a name in the file of --backup-repositories. Without it, none are made'
  BACKUP_SCHEDULE:
    type: schedule
    default: '17 2 * * *'
    description: When backups are made, in UTC
  BACKUP_TIMEOUT:
    type: duration
    description: After so long a backup or a test restore is ended. Without it, 24h
  BACKUP_MEM:
    type: size
    default: 1024
    description: Memory for a backup, and for the broker that verifies it
  RESTORE_KEEP_MESSAGES:
    type: boolean
    description: Restored topics get retention.ms=-1, so that old messages stay

name: {{{FRAMEWORK_NAME}}}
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
      replace:
        cmd: exec python3 broker.py replace
        timeout: 300
    # No broker is stopped on purpose while a partition that it has is under-replicated.
    disruption-check:
      url: 'http://${PEER_IP}:${PEER_PORT_METRICS}/may-stop'
    # A broker is ready only when all its partitions are in sync, so no more patience is needed.
    min-ready-secs: 5
    uris:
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
    rlimits:
      # Each segment of each partition is an open file, and each client a connection.
      RLIMIT_NOFILE: {soft: 100000, hard: 100000}
    volume:
      path: data
      type: {{NODE_DISK_TYPE}}
      size: {{NODE_DISK}}
    tasks:
      broker:
        goal: RUNNING
        cmd: exec python3 broker.py run
        cpus: {{NODE_CPUS}}
        memory: {{NODE_MEM}}
        # Time to hand over its partitions and to write its files; otherwise its next start is slow.
        kill-grace-period: 120
        env:
          ZOOKEEPER: '{{{KAFKA_ZOOKEEPER}}}'
          MEMORY_MB: {{NODE_MEM}}
          REPLICATION_FACTOR: {{REPLICATION_FACTOR}}
          MIN_INSYNC_REPLICAS: {{MIN_INSYNC_REPLICAS}}
          JVM_OPTIONS: '{{{JVM_OPTIONS}}}'
          {{#ACCEPT_LOSS}}
          ACCEPT_LOSS: {{ACCEPT_LOSS}}
          {{/ACCEPT_LOSS}}
          SECURITY_PROTOCOL: '{{SECURITY_PROTOCOL}}'
        ports:
          broker:
            port: {{BROKER_PORT}}
            env-key: BROKER_PORT
            advertise: true
          peer:
            port: &peer-port {{PEER_PORT}}
            env-key: PEER_PORT
        transport-encryption:
          - {name: broker, type: TLS}
          - {name: broker, type: KEYSTORE}
        configs:
          broker: {template: broker.py, dest: broker.py, render: false}
          access: {template: access.py, dest: access.py, render: false}
          chroots: {template: chroots.py, dest: chroots.py, render: false}
          manifests: {template: manifests.py, dest: manifests.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
          zookeeper: {template: ../shared/zookeeper_client.py, dest: zookeeper_client.py, render: false}
          backup: {template: backup.py, dest: backup.py, render: false}
          tools: {template: tools.sh, dest: kafka, render: false}
          server: {template: server.properties, dest: server.properties}
          log4j: {template: log4j.properties, dest: log4j.properties, render: false}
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
          PEER_PORT: *peer-port
        ports:
          metrics:
            port: {{METRICS_PORT}}
            env-key: WATCH_PORT
            advertise: true
        configs: &programs
          faults: {template: kafka_alerts.py, dest: kafka_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          broker: {template: broker.py, dest: broker.py, render: false}
          access: {template: access.py, dest: access.py, render: false}
          chroots: {template: chroots.py, dest: chroots.py, render: false}
          manifests: {template: manifests.py, dest: manifests.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
          zookeeper: {template: ../shared/zookeeper_client.py, dest: zookeeper_client.py, render: false}
        # It can tell something as soon as its broker is ready. This task writes the warnings.
        readiness-check:
          cmd: cat warnings 2>/dev/null; exec python3 broker.py ready
          interval: 2
          delay: 0
          timeout: 15
      leave:
        goal: FINISH
        essential: false
        cmd: exec python3 broker.py leave
        cpus: 0.01
        memory: 32
        env:
          PEER_PORT: *peer-port
        transport-encryption:
          - {name: broker, type: TLS}
        configs: *programs
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    pod: kafka
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{{BACKUP_SCHEDULE}}}'
    before: echo "VERSION=$(echo */libs | cut -d/ -f1)" >>"$BACKUP_NOTES"
    # These settings are not variables of the broker, so that a change does not restart it.
    command: exec env NODE_COUNT={{NODE_COUNT}} python3 backup.py save
    restore: >-
      exec env NODE_COUNT={{NODE_COUNT}}
      KEEP_MESSAGES={{#RESTORE_KEEP_MESSAGES}}true{{/RESTORE_KEEP_MESSAGES}} python3 backup.py restore
    new-identity: exec python3 backup.py new-identity
    verify:
      every: 7d
      command: exec env BACKUP_MEM={{BACKUP_MEM}} python3 backup.py verify
    keep: {daily: 14, weekly: 8}
    memory: {{BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}
validation:
  - path: pods.kafka.tasks.broker.env.ZOOKEEPER
    unchanged: true
    message: at another address brokers would begin a new cluster, without any topic
  - path: pods.kafka.tasks.broker.env.SECURITY_PROTOCOL
    one-of: [SASL_SSL, SSL, PLAINTEXT]
clients:
  kafka: {pod: kafka, cmd: 'exec ./kafka "$@"'}
endpoints:
  connect: {template: connect.txt}
plans:
  deploy:
    phases:
      # The first time all at once; later max-unavailable lets one be down.
      kafka: {pod: kafka, strategy: parallel, steps: [default: [[broker, metrics]]]}
  decommission:
    phases:
      # The disruption check is not asked about a broker that is down.
      kafka: {pod: kafka, steps: [default: [[leave]]]}

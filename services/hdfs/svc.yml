# HDFS that keeps every acknowledged file when a machine is lost. See README.md.
settings:
  FRAMEWORK_NAME:
    default: hdfs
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
  HADOOP_URI:
    default: https://archive.apache.org/dist/hadoop/common/hadoop-3.5.0/hadoop-3.5.0.tar.gz
    stays: pods.journal.uris.0
    description: The archive of a Hadoop release
  HADOOP_SHA512:
    default: '{{#HADOOP_URI=https://archive.apache.org/dist/hadoop/common/hadoop-3.5.0/hadoop-3.5.0.tar.gz}}04ab94496cc00c8b7a28d03f6308eff8d2a4e7f37a9da5e8e086e4d6fc990e7a94d661908f6a6136039536efb362614b8aecdef185b5fb8ed588f0b152c7aa16{{/HADOOP_URI=https://archive.apache.org/dist/hadoop/common/hadoop-3.5.0/hadoop-3.5.0.tar.gz}}'
    matches: '[0-9A-Fa-f ]+'
    description: The checksum of HADOOP_URI. With another address there is no default
  HADOOP_MIRROR:
    default: '{{#HADOOP_URI=https://archive.apache.org/dist/hadoop/common/hadoop-3.5.0/hadoop-3.5.0.tar.gz}}https://dlcdn.apache.org/hadoop/common/hadoop-3.5.0/hadoop-3.5.0.tar.gz{{/HADOOP_URI=https://archive.apache.org/dist/hadoop/common/hadoop-3.5.0/hadoop-3.5.0.tar.gz}}'
    description: Another address of the same file, which is tried first. It needs HADOOP_SHA512
  DOWNGRADE:
    type: boolean
    description: Updates take the data nodes first. Set it to go back from an upgrade that is not finalized
  JRE_URI:
    description: The archive of a Java runtime. Without it, JRE_VERSION chooses the Java
  JRE_SHA256:
    matches: '[0-9A-Fa-f ]+'
    description: The checksum of JRE_URI
  JRE_VERSION:
    default: '{{#HOLDFAST_RUNTIMES}}{{#JRE_URI}}agent{{/JRE_URI}}{{^JRE_URI}}17.0.18{{/JRE_URI}}{{/HOLDFAST_RUNTIMES}}{{^HOLDFAST_RUNTIMES}}agent{{/HOLDFAST_RUNTIMES}}'
    stays: pods.journal.runtimes.jre
    former-default: agent
    matches: 'agent|[0-9]\S*'
    description: The version of the runtime jre, or agent for the agents' own Java. JRE_URI wins over it
  HDFS_ZOOKEEPER:
    default: '{{{FRAMEWORK_ZOOKEEPER}}}/{{{FRAMEWORK_NAME}}}'
    description: 'Where it keeps its records in ZooKeeper: host:port,.../path. It cannot change'
  DATA_COUNT:
    type: integer
    default: 3
    stays: pods.data.count
    description: The number of data nodes, at least 3
  DATA_CPUS:
    type: cpus
    default: 0.5
    description: CPUs of each data node
  DATA_MEM:
    type: size
    default: 1024
    description: Memory of each data node
  DATA_DISK:
    type: size
    default: 5120
    description: The volume of each data node
  DATA_DISK_TYPE:
    default: ROOT
    one-of: [ROOT, PATH, MOUNT]
    description: The type of that volume. MOUNT is a disk of its own
  DATA_PLACEMENT:
    default: '[["hostname", "UNIQUE"], ["@zone", "SPREAD"]]'
    description: On which agents data nodes may run
  BALANCE_AFTER_GROWTH:
    type: boolean
    default: true
    description: The plan balance starts by itself after DATA_COUNT has grown
  BALANCER_THRESHOLD:
    type: number
    default: 10
    at-least: 1
    at-most: 100
    description: By how many percent of its disk the use of a data node may differ from the average
  BALANCER_MEM:
    type: size
    default: 512
    description: Memory of the balancer
  NAME_CPUS:
    type: cpus
    default: 0.5
    description: CPUs of each name node
  NAME_MEM:
    type: size
    default: 1024
    description: Memory of each name node. 1024 MB are enough for a million blocks
  NAME_DISK:
    type: size
    default: 1024
    description: The volume of each name node
  NAME_PLACEMENT:
    default: '[["hostname", "UNIQUE"], ["@zone", "SPREAD"]]'
    description: On which agents name nodes may run
  JOURNAL_CPUS:
    type: cpus
    default: 0.2
    description: CPUs of each journal node
  JOURNAL_MEM:
    type: size
    default: 512
    description: Memory of each journal node
  JOURNAL_DISK:
    type: size
    default: 1024
    description: The volume of each journal node
  JOURNAL_PLACEMENT:
    default: '[["hostname", "UNIQUE"], ["@zone", "SPREAD"]]'
    description: On which agents journal nodes may run
  PROPERTIES:
    description: Properties of Hadoop, as in "dfs.blocksize=256m dfs.namenode.handler.count=50"
  JVM_OPTIONS:
    description: More options for Java
  NAME_PORT:
    type: port
    default: 8020
    description: The port of name nodes for clients. It cannot change
  NAME_HTTP_PORT:
    type: port
    default: 9870
    description: The port of name nodes for HTTP. It cannot change
  NAME_WATCH_PORT:
    type: port
    default: 9875
    description: The port of name nodes for metrics and the disruption check
  FAILOVER_PORT:
    type: port
    default: 8019
    description: The port of the failover controllers
  JOURNAL_PORT:
    type: port
    default: 8485
    description: The port of journal nodes for name nodes. It cannot change
  JOURNAL_HTTP_PORT:
    type: port
    default: 8480
    description: The port of journal nodes for HTTP
  JOURNAL_WATCH_PORT:
    type: port
    default: 8486
    description: The port of journal nodes for the disruption check
  DATA_PORT:
    type: port
    default: 9866
    description: The port of data nodes for blocks
  DATA_HTTP_PORT:
    type: port
    default: 9864
    description: The port of data nodes for HTTP
  DATA_IPC_PORT:
    type: port
    default: 9867
    description: The port of data nodes for calls
  DATA_WATCH_PORT:
    type: port
    default: 9865
    description: The port of data nodes for the disruption check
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
    default: 256
    description: Memory for a backup or a restore
  BACKUP_FOLDERS:
    matches: ([^']|'\\'')*
    description: What is backed up, as in "/warehouse /user". Without it, all folders
  PROTECT_DATA_SETTINGS:
    type: boolean
    default: true
    description: Refuses updates that change where the servers keep their data
  PROTECT_PORTS:
    type: boolean
    default: true
    description: Refuses updates of the ports that cannot change. Turn it off only if the service has never run, or for a forced restart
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
  # Every change of the file system is on two of these before it is acknowledged.
  journal:
    count: 3
    placement: '{{{JOURNAL_PLACEMENT}}}'
    # A new one is filled from the others before it counts; the hook checks that they have all.
    min-serving-copies: majority
    lost-majority: begin a new service from a backup. See 'Lost majority' in the README of hdfs
    hooks:
      replace:
        cmd: exec env MEMORY_MB={{JOURNAL_MEM}} python3 node.py prepare
        timeout: 300
    # No node is stopped on purpose while HDFS needs it; another one of its kind answers.
    disruption-check: &check
      url: 'http://${PEER_IP}:${PEER_PORT_WATCH}/may-stop'
    # It is ready only when it could do all that the others do, so no more patience is needed.
    min-ready-secs: 5
    runtimes: ['jre-{{JRE_VERSION}}']
    uris: &software
      - uri: {{{HADOOP_URI}}}
        sha512: '{{{HADOOP_SHA512}}}'
        {{#HADOOP_MIRROR}}
        mirrors:
          - {{{HADOOP_MIRROR}}}
        {{/HADOOP_MIRROR}}
      {{#JRE_URI}}
      - uri: {{{JRE_URI}}}
        sha256: '{{{JRE_SHA256}}}'
      {{/JRE_URI}}
    rlimits: &limits
      RLIMIT_NOFILE: {soft: 100000, hard: 100000}
    volume:
      path: data
      type: ROOT
      size: {{JOURNAL_DISK}}
      {{#ENCRYPTION}}
      encryption: {{#ENCRYPTION_SECRET}}{secret: '{{{ENCRYPTION_SECRET}}}'}{{/ENCRYPTION_SECRET}}{{^ENCRYPTION_SECRET}}true{{/ENCRYPTION_SECRET}}
      {{/ENCRYPTION}}
    tasks:
      node:
        goal: RUNNING
        cmd: exec env MEMORY_MB={{JOURNAL_MEM}} python3 node.py run
        cpus: {{JOURNAL_CPUS}}
        memory: {{JOURNAL_MEM}}
        kill-grace-period: 10
        env: &settings
          ZOOKEEPER: '{{{HDFS_ZOOKEEPER}}}'
          NAME_PORT: &name-port {{NAME_PORT}}
          NAME_HTTP_PORT: &name-http {{NAME_HTTP_PORT}}
          FAILOVER_PORT: &failover-port {{FAILOVER_PORT}}
          JOURNAL_PORT: &journal-port {{JOURNAL_PORT}}
          JOURNAL_HTTP_PORT: &journal-http {{JOURNAL_HTTP_PORT}}
          JOURNAL_WATCH_PORT: &journal-watch {{JOURNAL_WATCH_PORT}}
          DATA_PORT: &data-port {{DATA_PORT}}
          DATA_HTTP_PORT: &data-http {{DATA_HTTP_PORT}}
          DATA_IPC_PORT: &data-ipc {{DATA_IPC_PORT}}
          PROPERTIES: '{{{PROPERTIES}}}'
          # With ENCRYPTION, what Java dumps of its memory goes to the volume.
          JVM_OPTIONS: '{{#ENCRYPTION}}-XX:ErrorFile=data/hs_err_pid%p.log -XX:HeapDumpPath=data {{/ENCRYPTION}}{{{JVM_OPTIONS}}}'
        ports:
          rpc: {port: *journal-port}
          http: {port: *journal-http}
        # Each task gets the programs of its commands, and the modules that these import.
        configs: &files
          node: &node {template: node.py, dest: node.py, render: false}
          addresses: &addresses {template: addresses.py, dest: addresses.py, render: false}
          state: &state {template: hadoop_state.py, dest: hadoop_state.py, render: false}
          preparation: &preparation {template: preparation.py, dest: preparation.py, render: false}
          launch: &launch {template: launch.py, dest: launch.py, render: false}
          readiness: &readiness {template: readiness.py, dest: readiness.py, render: false}
          instance: &instance {template: ../shared/instance.py, dest: instance.py, render: false}
          zookeeper: &zookeeper {template: ../shared/zookeeper_client.py, dest: zookeeper_client.py, render: false}
          site: &site {template: hdfs-site.xml, dest: hdfs-site.xml}
          log4j: &log4j {template: log4j.properties, dest: log4j.properties, render: false}
        # There is no health check: a node that is busy, or reads its files, must not be killed for that.
        readiness-check: &ready
          cmd: exec python3 node.py ready
          interval: 2
          delay: 0
          timeout: 15
      watch:
        goal: RUNNING
        essential: false
        cmd: exec python3 hdfs_alerts.py watch
        cpus: 0.1
        memory: 64
        kill-grace-period: 1
        env: *settings
        ports:
          watch: {port: *journal-watch, env-key: WATCH_PORT}
        configs: &watch
          faults: {template: hdfs_alerts.py, dest: hdfs_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          shrinking: &shrinking {template: shrinking.py, dest: shrinking.py, render: false}
          rpc: &rpc {template: name_rpc.py, dest: name_rpc.py, render: false}
          server: {template: watch_server.py, dest: watch_server.py, render: false}
          addresses: *addresses
          state: *state
          launch: *launch
          instance: *instance
          zookeeper: *zookeeper
        # This task writes the warnings.
        readiness-check: &warnings {cmd: test ! -e warnings || cat warnings, interval: 2, delay: 0, timeout: 15}
  # One is active, and the other one takes over within seconds.
  name:
    count: 2
    placement: '{{{NAME_PLACEMENT}}}'
    min-serving-copies: 1
    hooks:
      create: &prepare
        cmd: exec env MEMORY_MB={{NAME_MEM}} python3 node.py prepare
        timeout: 600
      replace: *prepare
    disruption-check: *check
    min-ready-secs: 5
    runtimes: ['jre-{{JRE_VERSION}}']
    uris: *software
    rlimits: *limits
    volume:
      path: data
      type: ROOT
      size: {{NAME_DISK}}
      {{#ENCRYPTION}}
      encryption: {{#ENCRYPTION_SECRET}}{secret: '{{{ENCRYPTION_SECRET}}}'}{{/ENCRYPTION_SECRET}}{{^ENCRYPTION_SECRET}}true{{/ENCRYPTION_SECRET}}
      {{/ENCRYPTION}}
    tasks:
      node:
        goal: RUNNING
        cmd: exec env MEMORY_MB={{NAME_MEM}} python3 node.py run
        cpus: {{NAME_CPUS}}
        memory: {{NAME_MEM}}
        kill-grace-period: 10
        env: *settings
        ports:
          rpc: {port: *name-port, advertise: true}
          http: {port: *name-http, advertise: true}
        configs: *files
        readiness-check: *ready
      failover:
        goal: RUNNING
        essential: false
        cmd: exec env MEMORY_MB=256 python3 node.py failover
        cpus: 0.1
        memory: 256
        # It must outlive its name node for a moment, to let the other one take over at once.
        kill-signal: SIGWINCH
        kill-grace-period: 5
        env: *settings
        ports:
          failover: {port: *failover-port}
        configs: *files
      watch:
        goal: RUNNING
        essential: false
        cmd: exec python3 hdfs_alerts.py watch
        cpus: 0.1
        memory: 64
        kill-grace-period: 1
        env: *settings
        ports:
          watch: {port: {{NAME_WATCH_PORT}}, env-key: WATCH_PORT}
        configs: *watch
        readiness-check: *warnings
  data:
    count: {{DATA_COUNT}}
    placement: '{{{DATA_PLACEMENT}}}'
    allow-decommission: true
    {{^DATA_COUNT.given}}
    # Each of three has all blocks. Of more, any one may have the last copy of a block.
    min-serving-copies: majority
    {{/DATA_COUNT.given}}
    disruption-check: *check
    runtimes: ['jre-{{JRE_VERSION}}']
    uris: *software
    rlimits: *limits
    volume:
      path: data
      type: {{DATA_DISK_TYPE}}
      size: {{DATA_DISK}}
      {{#ENCRYPTION}}
      encryption: {{#ENCRYPTION_SECRET}}{secret: '{{{ENCRYPTION_SECRET}}}'}{{/ENCRYPTION_SECRET}}{{^ENCRYPTION_SECRET}}true{{/ENCRYPTION_SECRET}}
      {{/ENCRYPTION}}
    tasks:
      node:
        goal: RUNNING
        cmd: exec env MEMORY_MB={{DATA_MEM}} python3 node.py run
        cpus: {{DATA_CPUS}}
        memory: {{DATA_MEM}}
        kill-grace-period: 30
        env: *settings
        ports:
          data: {port: *data-port}
          http: {port: *data-http}
          ipc: {port: *data-ipc}
        configs: *files
        readiness-check: *ready
      watch:
        goal: RUNNING
        essential: false
        cmd: exec python3 hdfs_alerts.py watch
        cpus: 0.1
        memory: 64
        kill-grace-period: 1
        env: *settings
        ports:
          watch: {port: {{DATA_WATCH_PORT}}, env-key: WATCH_PORT}
        configs: *watch
        readiness-check: *warnings
      # The disruption check asks the same, but only about a node that may run.
      leave:
        goal: FINISH
        essential: false
        cmd: exec python3 shrinking.py leave
        cpus: 0.1
        memory: 64
        env: *settings
        configs: &count
          shrinking: *shrinking
          rpc: *rpc
          addresses: *addresses
          state: *state
          launch: *launch
          instance: *instance
          zookeeper: *zookeeper
  # It has no data. Operators use its ./hdfs, and it runs backups, upgrades and the balancer.
  client:
    count: 1
    runtimes: ['jre-{{JRE_VERSION}}']
    uris: *software
    resource-sets:
      admin: {cpus: 0.2, memory: 256}
    tasks:
      client:
        goal: RUNNING
        cmd: exec env MEMORY_MB=192 python3 node.py client
        cpus: 0.5
        memory: 256
        kill-grace-period: 1
        env: *settings
        configs:
          node: *node
          addresses: *addresses
          state: *state
          preparation: *preparation
          launch: *launch
          readiness: *readiness
          instance: *instance
          zookeeper: *zookeeper
          site: *site
          log4j: *log4j
          archive: {template: archive.py, dest: archive.py, render: false}
          webhdfs: {template: webhdfs.py, dest: webhdfs.py, render: false}
        readiness-check: {cmd: test -x hdfs, interval: 2, delay: 0, timeout: 15}
      # The name nodes decommission the data nodes beyond this count.
      note-count:
        goal: FINISH
        essential: false
        cmd: exec env DATA_COUNT={{DATA_COUNT}} python3 shrinking.py note-count
        resource-set: admin
        env: *settings
        configs: *count
      prepare-upgrade:
        goal: FINISH
        essential: false
        cmd: exec python3 upgrade.py {{#DOWNGRADE}}downgrade{{/DOWNGRADE}}{{^DOWNGRADE}}prepare{{/DOWNGRADE}}
        resource-set: admin
        env: *settings
        configs: &upgrade
          upgrade: {template: upgrade.py, dest: upgrade.py, render: false}
          addresses: *addresses
          state: *state
          launch: *launch
          instance: *instance
          zookeeper: *zookeeper
      finalize-upgrade:
        goal: FINISH
        essential: false
        cmd: exec env DATA_COUNT={{DATA_COUNT}} python3 upgrade.py finalize
        resource-set: admin
        env: *settings
        configs: *upgrade
      balancer:
        goal: FINISH
        essential: false
        cmd: exec env MEMORY_MB={{BALANCER_MEM}} THRESHOLD={{BALANCER_THRESHOLD}} python3 balance.py balance
        cpus: 0.2
        memory: {{BALANCER_MEM}}
        kill-grace-period: 10
        env: *settings
        configs:
          balance: {template: balance.py, dest: balance.py, render: false}
          addresses: *addresses
          state: *state
          launch: *launch
          instance: *instance
          zookeeper: *zookeeper
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    pod: client
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{{BACKUP_SCHEDULE}}}'
    before: |
      echo "VERSION=$(echo */share/hadoop | cut -d/ -f1)" >>"$BACKUP_NOTES"
      exec env BACKUP_FOLDERS='{{{BACKUP_FOLDERS}}}' python3 archive.py snapshot
    command: exec env BACKUP_FOLDERS='{{{BACKUP_FOLDERS}}}' python3 archive.py backup
    after: exec env BACKUP_FOLDERS='{{{BACKUP_FOLDERS}}}' python3 archive.py clear
    restore: exec python3 archive.py restore
    verify: {every: 7d}
    # The backup has files, and nothing of the nodes.
    new-identity: 'true'
    keep: {daily: 14, weekly: 8}
    cpus: {{BACKUP_CPUS}}
    memory: {{BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}
validation:
  - path: name
    matches: '[A-Za-z0-9-]{1,60}'
    message: it is also the name of the file system in the addresses of files
  - path: pods.journal.tasks.node.env.ZOOKEEPER
    unchanged: true
    message: at another address the nodes would not find each other
  - path: pods.data.count
    at-least: 3
    message: each block has three copies
  {{#PROTECT_PORTS}}
  - path: pods.name.tasks.node.ports.rpc.port
    unchanged: true
    message: >-
      the data nodes would not find a restarted name node, so it would stay in safe mode. Keep NAME_PORT. To force
      it, first update with PROTECT_PORTS=false
  - path: pods.name.tasks.node.ports.http.port
    unchanged: true
    message: >-
      a restarted name node would look for the active one at the new port, and never become ready. Keep
      NAME_HTTP_PORT. To force it, first update with PROTECT_PORTS=false
  - path: pods.journal.tasks.node.ports.rpc.port
    unchanged: true
    message: >-
      the name nodes would not find a restarted journal node. Keep JOURNAL_PORT. To force it, first update with
      PROTECT_PORTS=false
  {{/PROTECT_PORTS}}
  {{#PROTECT_DATA_SETTINGS}}
  - path: 'pods.journal.tasks.node.env.PROPERTIES~dfs\.journalnode\.edits\.dir(\.{{{FRAMEWORK_NAME}}}(\..*)?)?'
    unchanged: true
    message: &data-settings >-
      with another value nodes can start empty or on stale data, or keep data outside the volume, where moves
      and backups miss it. Keep what the service began with, or see "Data settings" in its README
  - path: 'pods.name.tasks.node.env.PROPERTIES~dfs\.(name|name\.edits|namenode\.(name|edits|shared\.edits))\.dir(\.{{{FRAMEWORK_NAME}}}(\..*)?)?'
    unchanged: true
    message: *data-settings
  - path: 'pods.name.tasks.node.env.JVM_OPTIONS~-D(name|user)\.dir'
    unchanged: true
    message: *data-settings
  - path: 'pods.data.tasks.node.env.PROPERTIES~dfs\.(datanode\.)?data\.dir'
    unchanged: true
    message: *data-settings
  {{/PROTECT_DATA_SETTINGS}}
clients:
  hdfs: {pod: client, cmd: 'exec ./hdfs "$@"'}
endpoints:
  connect: {template: connect.txt}
  hdfs-site.xml: {template: client.xml}
  metrics: {pod: name, port: watch}
plans:
  deploy:
    phases:
      # The first time all at once; later max-unavailable lets one be down.
      journal: {pod: journal, strategy: parallel}
      # The first name node makes the file system, and the second one copies it.
      name: {pod: name, strategy: serial}
      data: &data {pod: data, strategy: parallel, steps: [default: [[node, watch]]]}
      client: &client {pod: client, steps: [default: [[client], [note-count], [prepare-upgrade]]]}
  update:
    phases:
      # No node stops before the client has checked the release, and prepared an upgrade.
      client: *client
      # A name node must not be older than its data nodes.
      {{^DOWNGRADE}}
      journal: {pod: journal, strategy: parallel}
      name: {pod: name, strategy: serial}
      data: *data
      {{/DOWNGRADE}}
      {{#DOWNGRADE}}
      data: *data
      name: {pod: name, strategy: serial}
      journal: {pod: journal, strategy: parallel}
      {{/DOWNGRADE}}
  decommission:
    phases:
      data: {pod: data, cancellable: true, steps: [default: [[leave]]]}
  finalize-upgrade:
    phases:
      client: {pod: client, steps: [default: [[finalize-upgrade]]]}
  balance:
    {{#BALANCE_AFTER_GROWTH}}
    after-growth: [data]
    {{/BALANCE_AFTER_GROWTH}}
    phases:
      client: {pod: client, steps: [default: [[balancer]]]}
{{#DRILLS}}
drills:
  probe:
    pod: data
    task: node
    files: [probe.py, hdfs_wire.py, ../shared/probing.py]
    write: exec python3 "$PROBE_FILES/probe.py" write
    read: exec python3 "$PROBE_FILES/probe.py" read
    clean: exec python3 "$PROBE_FILES/probe.py" clean
    timeout: 20s
  max-gap: 90s
  skip: [kill-leader, fail-over-volume]
  scenarios:
    kill-name-node: {fault: kill-task, pod: name}
    freeze-name-node: {fault: freeze-task, pod: name, max-gap: 2m}
    kill-journal-node: {fault: kill-task, pod: journal}
    freeze-journal-node: {fault: freeze-task, pod: journal}
  {{#DRILL_EVERY}}
  schedule:
    every: {{DRILL_EVERY}}
    hours: '{{{DRILL_HOURS}}}'
    weekdays: '{{{DRILL_WEEKDAYS}}}'
    timezone: '{{{DRILL_TIMEZONE}}}'
  {{/DRILL_EVERY}}
{{/DRILLS}}

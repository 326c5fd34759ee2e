# One Redis that keeps every acknowledged write on its volume, whatever ends it.
#
# Without STORAGE there is one copy of the data. While its agent is away Redis waits for it, and `pod replace`
# begins with an empty volume; the former one is kept. So have backups: `holdfast restore` returns to one.
# The agents need redis-server and redis-cli 7.0 or later in PATH. Traffic is not encrypted, and
# without PASSWORD_SECRET whoever reaches the port can read and write.
settings:
  FRAMEWORK_NAME:
    default: redis
    description: The name of the service
  FRAMEWORK_USER:
    default: root
    description: The user that runs the tasks
  FRAMEWORK_PRINCIPAL:
    description: The principal for Mesos. Without it, the name of the service with -principal
  FRAMEWORK_ZOOKEEPER:
    default: master.mesos:2181
    description: 'The ZooKeeper of Mesos and of the scheduler: host:port,...'
  NODE_CPUS:
    type: cpus
    default: 0.5
    description: CPUs of the server
  NODE_MEM:
    type: size
    default: 512
    description: Memory of the server. Half is for data
  NODE_DISK:
    type: size
    default: 1024
    description: The volume of the server
  PLACEMENT_CONSTRAINT:
    default: '[]'
    description: On which agents the server may run. [] is anywhere
  STORAGE:
    description: A storage class. The volume is then replicated, and Redis survives the loss of its agent
  FAILOVER_SECS:
    type: seconds
    default: 60
    description: 'With STORAGE: how long its agent must be lost before Redis starts on another one'
  PASSWORD_SECRET:
    type: secret-path
    description: The secret that clients authenticate with
  REDIS_PORT:
    type: port
    default: 6379
    description: The port for clients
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
    default: 256
    description: Memory for a backup or a restore

name: {{{FRAMEWORK_NAME}}}
scheduler:
  user: {{{FRAMEWORK_USER}}}
  principal: {{{FRAMEWORK_PRINCIPAL}}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  redis:
    count: 1
    placement: '{{{PLACEMENT_CONSTRAINT}}}'
    {{#STORAGE}}
    failover:
      after-secs: {{FAILOVER_SECS}}
    {{/STORAGE}}
    {{#PASSWORD_SECRET}}
    secrets:
      password:
        secret: {{{PASSWORD_SECRET}}}
        # redis-cli knows this name.
        env-key: REDISCLI_AUTH
    {{/PASSWORD_SECRET}}
    tasks:
      server:
        goal: RUNNING
        cmd: exec sh ./server.sh run
        cpus: {{NODE_CPUS}}
        memory: {{NODE_MEM}}
        kill-grace-period: 30
        env:
          MEMORY_MB: {{NODE_MEM}}
        ports:
          redis:
            port: {{REDIS_PORT}}
            env-key: REDIS_PORT
            advertise: true
        volume:
          path: data
          type: {{#STORAGE}}REPLICATED{{/STORAGE}}{{^STORAGE}}ROOT{{/STORAGE}}
          {{#STORAGE}}
          storage: '{{{STORAGE}}}'
          {{/STORAGE}}
          size: {{NODE_DISK}}
        configs:
          server:
            template: server.sh
            dest: server.sh
          redis:
            template: redis.conf
            dest: redis.conf
          warnings: {template: warnings.awk, dest: warnings.awk, render: false}
        # Alive is any answer, also that the data is still being read: that must not be cut short.
        health-check:
          cmd: exec sh ./server.sh alive
          interval: 10
          grace-period: 60
          max-consecutive-failures: 3
          delay: 0
          timeout: 10
        # Ready is an answer from all of the data.
        readiness-check:
          cmd: exec sh ./server.sh ready
          interval: 2
          delay: 0
          timeout: 10
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    pod: redis
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{{BACKUP_SCHEDULE}}}'
    before: echo "VERSION=$(redis-server --version)" >>"$BACKUP_NOTES"
    command: >-
      redis-cli -h "$MESOS_CONTAINER_IP" -p "$REDIS_PORT" --no-auth-warning --rdb copy >&2 &&
      echo "FORMAT=$(head -c 9 copy)" >>"$BACKUP_NOTES" && cat copy
    after: rm -f copy
    # Redis reads no RDB file of a later format. An empty one of the backup's format tells.
    restore-check: |
      format=$(echo "$RESTORE_NOTES" | sed -n 's/.*"FORMAT": "\([A-Z0-9]*\)".*/\1/p')
      [ -n "$format" ] || exit 0
      printf '%s\377\0\0\0\0\0\0\0\0' "$format" >empty.rdb
      redis-check-rdb empty.rdb && exit 0
      echo "Redis on this agent cannot read the backup's format $format. Upgrade Redis on the agents first"
      exit 1
    # The copy becomes the first part of the append-only file.
    restore: |
      set -e
      mkdir -p data/appendonlydir
      cd data/appendonlydir
      cat >appendonly.aof.1.base.rdb
      echo 'file appendonly.aof.1.base.rdb seq 1 type b' >appendonly.aof.manifest
    verify: {every: 7d, command: exec redis-check-aof data/appendonlydir/appendonly.aof.manifest}
    # The data names no other server.
    new-identity: 'true'
    keep: {daily: 14, weekly: 8}
    memory: {{BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}
clients:
  redis-cli:
    pod: redis
    cmd: exec env REDISCLI_HISTFILE=/dev/null redis-cli -h "$MESOS_CONTAINER_IP" -p "$REDIS_PORT" "$@"
endpoints:
  connect: {template: connect.txt}

# One Redis that keeps every acknowledged write on its volume, whatever ends it.
#
# Settings, all optional, are variables of the scheduler's environment:
#   FRAMEWORK_NAME, FRAMEWORK_USER, FRAMEWORK_PRINCIPAL, FRAMEWORK_ZOOKEEPER (host:port,...)
#   NODE_CPUS (0.5), NODE_MEM (512 MB; half is for data), NODE_DISK (1024 MB)
#   STORAGE: a storage class; the volume is then replicated, and Redis survives the loss of its agent
#   FAILOVER_SECS (60): with STORAGE, how long its agent must be lost before Redis starts on another one
#   REDIS_PORT (6379)
#   PASSWORD_SECRET: path of the secret that clients authenticate with
#   BACKUP_REPOSITORY: where a backup goes each night, a name in the file of --backup-repositories
#   BACKUP_SCHEDULE (17 2 * * *): in the format of cron, in UTC
#   BACKUP_TIMEOUT (24h): after so long a backup or a test restore is ended
#   BACKUP_MEM (256 MB): for a backup or a restore
#   PLACEMENT_CONSTRAINT ([]: anywhere)
#
# Without STORAGE there is one copy of the data. While its agent is away Redis waits for it, and `pod replace`
# begins with an empty volume; the former one is kept. So have backups: `holdfast restore` returns to one.
# The agents need redis-server and redis-cli 7.0 or later in PATH. Traffic is not encrypted, and
# without PASSWORD_SECRET whoever reaches the port can read and write.
name: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}redis{{/FRAMEWORK_NAME}}
scheduler:
  user: {{#FRAMEWORK_USER}}{{{FRAMEWORK_USER}}}{{/FRAMEWORK_USER}}{{^FRAMEWORK_USER}}root{{/FRAMEWORK_USER}}
  {{#FRAMEWORK_PRINCIPAL}}
  principal: {{{FRAMEWORK_PRINCIPAL}}}
  {{/FRAMEWORK_PRINCIPAL}}
  {{#FRAMEWORK_ZOOKEEPER}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
  {{/FRAMEWORK_ZOOKEEPER}}
pods:
  redis:
    count: 1
    placement: '{{#PLACEMENT_CONSTRAINT}}{{{PLACEMENT_CONSTRAINT}}}{{/PLACEMENT_CONSTRAINT}}{{^PLACEMENT_CONSTRAINT}}[]{{/PLACEMENT_CONSTRAINT}}'
    {{#STORAGE}}
    failover:
      after-secs: {{#FAILOVER_SECS}}{{FAILOVER_SECS}}{{/FAILOVER_SECS}}{{^FAILOVER_SECS}}60{{/FAILOVER_SECS}}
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
        cpus: {{#NODE_CPUS}}{{NODE_CPUS}}{{/NODE_CPUS}}{{^NODE_CPUS}}0.5{{/NODE_CPUS}}
        memory: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}512{{/NODE_MEM}}
        kill-grace-period: 30
        env:
          MEMORY_MB: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}512{{/NODE_MEM}}
        ports:
          redis:
            port: {{#REDIS_PORT}}{{REDIS_PORT}}{{/REDIS_PORT}}{{^REDIS_PORT}}6379{{/REDIS_PORT}}
            env-key: REDIS_PORT
            advertise: true
        volume:
          path: data
          type: {{#STORAGE}}REPLICATED{{/STORAGE}}{{^STORAGE}}ROOT{{/STORAGE}}
          {{#STORAGE}}
          storage: '{{{STORAGE}}}'
          {{/STORAGE}}
          size: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}1024{{/NODE_DISK}}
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
    schedule: '{{#BACKUP_SCHEDULE}}{{{BACKUP_SCHEDULE}}}{{/BACKUP_SCHEDULE}}{{^BACKUP_SCHEDULE}}17 2 * * *{{/BACKUP_SCHEDULE}}'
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
    memory: {{#BACKUP_MEM}}{{BACKUP_MEM}}{{/BACKUP_MEM}}{{^BACKUP_MEM}}256{{/BACKUP_MEM}}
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

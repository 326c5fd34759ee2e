# MariaDB that survives the loss of a machine: servers with the same data, replicated by Galera. See README.md.
#
# Settings, all optional, are variables of the scheduler's environment:
#   FRAMEWORK_NAME, FRAMEWORK_USER, FRAMEWORK_PRINCIPAL, FRAMEWORK_ZOOKEEPER (host:port,...)
#   NODE_COUNT (3), NODE_CPUS (1), NODE_MEM (1024 MB; half is InnoDB's cache), NODE_DISK (4096 MB)
#   MYSQL_PORT (3306), GROUP_PORT (4567), IST_PORT (4568), SST_PORT (4444), WATCH_PORT (9104; for metrics and checks)
#   BACKUP_REPOSITORY: where a backup goes each night, a name in the file of --backup-repositories
#   BACKUP_SCHEDULE (17 2 * * *): in the format of cron, in UTC
#   BACKUP_TIMEOUT (24h): after so long a backup or a test restore is ended
#   BACKUP_MEM (256 MB): for a backup or a restore
#   SETTINGS: any of MariaDB's, as in "max_connections=500 wait_timeout=600"
#   PLACEMENT_CONSTRAINT ([["hostname", "UNIQUE"]])
#
# Secret: <service>/password, the first password of the user root.
name: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}mariadb-galera{{/FRAMEWORK_NAME}}
scheduler:
  # Started by root, MariaDB runs as the agent's user mysql.
  user: {{#FRAMEWORK_USER}}{{{FRAMEWORK_USER}}}{{/FRAMEWORK_USER}}{{^FRAMEWORK_USER}}root{{/FRAMEWORK_USER}}
  {{#FRAMEWORK_PRINCIPAL}}
  principal: {{{FRAMEWORK_PRINCIPAL}}}
  {{/FRAMEWORK_PRINCIPAL}}
  {{#FRAMEWORK_ZOOKEEPER}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
  {{/FRAMEWORK_ZOOKEEPER}}
pods:
  mariadb:
    count: {{#NODE_COUNT}}{{NODE_COUNT}}{{/NODE_COUNT}}{{^NODE_COUNT}}3{{/NODE_COUNT}}
    allow-decommission: true
    placement: '{{#PLACEMENT_CONSTRAINT}}{{{PLACEMENT_CONSTRAINT}}}{{/PLACEMENT_CONSTRAINT}}{{^PLACEMENT_CONSTRAINT}}[["hostname", "UNIQUE"]]{{/PLACEMENT_CONSTRAINT}}'
    # Every server has all data, and a new one copies it from another.
    min-serving-copies: majority
    # No server is stopped on purpose while another one lacks data.
    disruption-check:
      url: 'http://${PEER_IP}:${PEER_PORT_WATCH}/may-stop?placed=${MARIADB_IPS}'
    # A server is ready only when it has all data, so no more patience is needed.
    min-ready-secs: 5
    hooks:
      create:
        cmd: exec python3 mariadb.py create
    secrets:
      password:
        secret: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}mariadb-galera{{/FRAMEWORK_NAME}}/password
        env-key: PASSWORD
    volume:
      path: data
      type: ROOT
      size: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}4096{{/NODE_DISK}}
    tasks:
      server:
        goal: RUNNING
        cmd: exec python3 mariadb.py run
        cpus: {{#NODE_CPUS}}{{NODE_CPUS}}{{/NODE_CPUS}}{{^NODE_CPUS}}1{{/NODE_CPUS}}
        memory: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}1024{{/NODE_MEM}}
        # Time to write what is in memory to the disk.
        kill-grace-period: 300
        env: &variables
          MEMORY_MB: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}1024{{/NODE_MEM}}
          DISK_MB: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}4096{{/NODE_DISK}}
          MYSQL_PORT: {{#MYSQL_PORT}}{{MYSQL_PORT}}{{/MYSQL_PORT}}{{^MYSQL_PORT}}3306{{/MYSQL_PORT}}
          GROUP_PORT: {{#GROUP_PORT}}{{GROUP_PORT}}{{/GROUP_PORT}}{{^GROUP_PORT}}4567{{/GROUP_PORT}}
          IST_PORT: {{#IST_PORT}}{{IST_PORT}}{{/IST_PORT}}{{^IST_PORT}}4568{{/IST_PORT}}
          SST_PORT: {{#SST_PORT}}{{SST_PORT}}{{/SST_PORT}}{{^SST_PORT}}4444{{/SST_PORT}}
          WATCH_PORT: {{#WATCH_PORT}}{{WATCH_PORT}}{{/WATCH_PORT}}{{^WATCH_PORT}}9104{{/WATCH_PORT}}
          SETTINGS: '{{#SETTINGS}}{{{SETTINGS}}}{{/SETTINGS}}'
        transport-encryption:
          - {name: server, type: TLS}
        ports:
          mysql:
            port: {{#MYSQL_PORT}}{{MYSQL_PORT}}{{/MYSQL_PORT}}{{^MYSQL_PORT}}3306{{/MYSQL_PORT}}
            advertise: true
          group:
            port: {{#GROUP_PORT}}{{GROUP_PORT}}{{/GROUP_PORT}}{{^GROUP_PORT}}4567{{/GROUP_PORT}}
          ist:
            port: {{#IST_PORT}}{{IST_PORT}}{{/IST_PORT}}{{^IST_PORT}}4568{{/IST_PORT}}
          sst:
            port: {{#SST_PORT}}{{SST_PORT}}{{/SST_PORT}}{{^SST_PORT}}4444{{/SST_PORT}}
        configs: &files
          mariadb: {template: mariadb.py, dest: mariadb.py, render: false}
          state: {template: mariadb_state.py, dest: mariadb_state.py, render: false}
          inconsistency: {template: inconsistency.py, dest: inconsistency.py, render: false}
          tables: {template: table_files.py, dest: table_files.py, render: false}
          faults: {template: galera_alerts.py, dest: galera_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
          owner: {template: ../shared/owner.py, dest: owner.py, render: false}
          backup: {template: mariadb_backup.py, dest: mariadb_backup.py, render: false}
          catch-up: {template: ../shared/catch_up.py, dest: catch_up.py, render: false}
          settings: {template: mariadb.cnf, dest: mariadb.cnf}
        # A server that does not answer is healthy: it may copy its data.
        health-check:
          cmd: exec python3 mariadb.py alive
          interval: 10
          grace-period: 0
          max-consecutive-failures: 2
          delay: 0
          timeout: 10
        readiness-check:
          cmd: exec python3 mariadb.py ready
          interval: 2
          delay: 0
          timeout: 10
      watch:
        goal: RUNNING
        essential: false
        cmd: exec python3 mariadb.py watch
        cpus: 0.1
        memory: 64
        kill-grace-period: 1
        env: *variables
        ports:
          watch:
            port: {{#WATCH_PORT}}{{WATCH_PORT}}{{/WATCH_PORT}}{{^WATCH_PORT}}9104{{/WATCH_PORT}}
            advertise: true
        configs: *files
        # This task writes the warnings.
        readiness-check:
          cmd: cat warnings 2>/dev/null; exec python3 mariadb.py ready
          interval: 2
          delay: 0
          timeout: 10
clients:
  mariadb:
    pod: mariadb
    leader: primary
    # The server knows the user by the socket, and needs no password.
    cmd: exec env MYSQL_HISTFILE=/dev/null mariadb --no-defaults --socket=data/mysql/mysqld.sock "$@"
endpoints:
  connect: {template: connect.txt}
  # The address for writes: one server at a time, because writes to several ones can conflict.
  primary: {pod: mariadb, port: mysql, role: {url: 'http://${POD_IP}:${POD_PORT_WATCH}/primary'}}
plans:
  deploy:
    phases:
      # One after the other: each server copies the data of those before it.
      mariadb: {pod: mariadb, strategy: serial}
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    pod: mariadb
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{#BACKUP_SCHEDULE}}{{{BACKUP_SCHEDULE}}}{{/BACKUP_SCHEDULE}}{{^BACKUP_SCHEDULE}}17 2 * * *{{/BACKUP_SCHEDULE}}'
    # All have the same data, and the primary has enough to do.
    member: exec python3 mariadb.py replica
    before: echo "VERSION=$(mariadb-backup --version 2>&1 | grep -oE '[0-9]+\.[0-9]+\.[0-9]+')" >>"$BACKUP_NOTES"
    command: exec python3 mariadb.py backup
    # mariadb-backup prepares only backups of its own series, such as 10.11.
    restore-check: |
      made=$(echo "$RESTORE_NOTES" | sed -n 's/.*"VERSION": "\([0-9]*\.[0-9]*\)\..*/\1/p')
      here=$(mariadb-backup --version 2>&1 | sed -n 's/.* \([0-9]*\.[0-9]*\)\..*/\1/p')
      [ -z "$made" ] || [ "$made" = "$here" ] && exit 0
      echo "the backup is of MariaDB $made, and this agent has $here. Begin a new service with it on agents with $made, and copy the data with mariadb-dump"
      exit 1
    restore: exec python3 mariadb.py restore
    verify:
      every: 7d
      # One call for each file: innochecksum reads all its files in the format of the first.
      command: |
        exec find data/mysql -name '*.ibd' -exec sh -c '
          for file; do
            innochecksum "$file" || { echo "FATAL: DAMAGED data in ${file#data/mysql/}" >&2; exit 1; }
          done' check {} +
    # The data names no other server, and clients know the password in the secret.
    new-identity: 'true'
    keep: {daily: 14, weekly: 8}
    memory: {{#BACKUP_MEM}}{{BACKUP_MEM}}{{/BACKUP_MEM}}{{^BACKUP_MEM}}256{{/BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}
validation:
  - path: pods.mariadb.count
    at-least: 3
    message: servers accept writes only while most of them reach each other

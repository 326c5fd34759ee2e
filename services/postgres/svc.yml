# PostgreSQL that survives the loss of a machine: a leader and its standbys, run by Patroni.
# README.md says what it guarantees, and how to connect, grow, restore and upgrade it.
#
# Secrets: <service>/superuser, the password of the user postgres; <service>/patroni, that of Patroni's
# API; with WAL_ARCHIVE also <service>/archive-id and <service>/archive-key, the access key of S3.
settings:
  FRAMEWORK_NAME:
    default: postgres
    description: The name of the service
  FRAMEWORK_USER:
    default: root
    description: The user that runs the tasks
  FRAMEWORK_PRINCIPAL:
    description: The principal for Mesos. Without it, the name of the service with -principal
  FRAMEWORK_ZOOKEEPER:
    default: master.mesos:2181
    description: 'The ZooKeeper of Mesos and of the scheduler: host:port,...'
  ZOOKEEPER_PASSWORD:
    type: secret-path
    description: A secret with a password, which closes Patroni's records in ZooKeeper to other clients
  HOLDFAST_RUNTIMES:
    description: Set by a scheduler that has runtimes. Do not set it yourself
  STORAGE:
    description: A storage class. There is then a single server, on a replicated volume
  FAILOVER_SECS:
    type: seconds
    default: 60
    description: 'With STORAGE: how long its agent must be lost before the server starts on another one'
  NODE_COUNT:
    type: integer
    default: '{{#STORAGE}}1{{/STORAGE}}{{^STORAGE}}3{{/STORAGE}}'
    description: The number of members, at least 3. With STORAGE it is 1
  NODE_CPUS:
    type: cpus
    default: 1
    description: CPUs of each member
  NODE_MEM:
    type: size
    default: 2048
    description: Memory of each member. A quarter is PostgreSQL's cache
  NODE_DISK:
    type: size
    default: 4096
    description: The volume of each member
  NODE_DISK_TYPE:
    default: '{{^STORAGE}}ROOT{{/STORAGE}}'
    one-of: [ROOT, PATH, MOUNT]
    description: The type of that volume, without STORAGE. MOUNT is a disk of its own
  WAL_DISK:
    type: size
    at-least: 512
    description: A second volume of each member, for WAL. It can be added later, but not removed
  WAL_DISK_TYPE:
    default: '{{#WAL_DISK}}ROOT{{/WAL_DISK}}'
    one-of: [ROOT, PATH, MOUNT]
    description: The type of that volume
  PLACEMENT_CONSTRAINT:
    default: '[["hostname", "UNIQUE"], ["@zone", "SPREAD"]]'
    description: On which agents members may run
  POSTGRES_BIN:
    default: '{{#HOLDFAST_RUNTIMES}}runtime{{/HOLDFAST_RUNTIMES}}{{^HOLDFAST_RUNTIMES}}/usr/lib/postgresql/15/bin{{/HOLDFAST_RUNTIMES}}'
    stays: pods.postgres.tasks.member.env.POSTGRES_BIN
    former-default: /usr/lib/postgresql/15/bin
    description: The folder of PostgreSQL's programs on the agents, or runtime for those of POSTGRES_VERSION
  POSTGRES_VERSION:
    default: '{{#POSTGRES_BIN=runtime}}18.6{{/POSTGRES_BIN=runtime}}'
    stays: pods.postgres.tasks.member.env.POSTGRES_VERSION
    matches: '[0-9]+[.][0-9.]+'
    description: 'With POSTGRES_BIN=runtime: the version of the runtime postgresql'
  PATRONI_VERSION:
    default: '{{#HOLDFAST_RUNTIMES}}4.1.6{{/HOLDFAST_RUNTIMES}}{{^HOLDFAST_RUNTIMES}}agent{{/HOLDFAST_RUNTIMES}}'
    stays: pods.postgres.runtimes.patroni
    former-default: agent
    matches: 'agent|[0-9]\S*'
    description: The version of the runtime patroni, or agent for the agents' own Patroni
  UPGRADE_FROM:
    description: 'For a major upgrade: the programs that made the data, as a folder or as the version of a runtime'
  DECLARED_FILE:
    description: A file with databases, roles, extensions, parameters and rules of pg_hba. Give its whole path
  ROLE_PASSWORDS:
    type: secret-path
    description: 'With DECLARED_FILE: a secret with a line ROLE=PASSWORD for each role that has one'
  MAX_CONNECTIONS:
    type: integer
    default: 100
    at-least: 1
    description: The most connections that a server takes
  POSTGRES_PORT:
    type: port
    default: 5432
    description: The port for clients
  PATRONI_PORT:
    type: port
    default: 8008
    description: The port of Patroni's API and metrics. It cannot change, except with STORAGE
  WATCH_PORT:
    type: port
    default: 8009
    description: The port for the disruption check. It cannot change, except with STORAGE
  METRICS_PORT:
    type: port
    description: Each member also runs postgres_exporter on this port, such as 9187
  REPLICAS_MAX_LAG:
    type: size
    description: Adds the endpoint replicas, with the standbys that are at most so far behind, such as 16
  PGBOUNCER_MODE:
    one-of: [session, transaction]
    description: Each member also runs PgBouncer, which lends a connection to a client for so long
  PGBOUNCER_PORT:
    type: port
    default: 6432
    description: The port of PgBouncer
  PGBOUNCER_POOL_SIZE:
    type: integer
    default: 20
    at-least: 1
    description: The most connections of each PgBouncer to the leader, for one role in one database
  PGBOUNCER_CLIENTS:
    type: integer
    default: 1000
    at-least: 1
    description: The most clients that each PgBouncer takes
  WAL_ARCHIVE:
    description: 'Where all changes go, to restore any point in time: s3://bucket/folder'
  WAL_ARCHIVE_OPTIONS:
    description: More options for barman-cloud, such as --endpoint-url https://s3.example.org
  WAL_FOLDER:
    description: 'Instead of WAL_ARCHIVE: a folder that all agents share, such as /mnt/wal'
  WAL_ARCHIVE_ENCRYPTED:
    type: boolean
    description: Confirms that the storage of WAL_ARCHIVE or WAL_FOLDER encrypts it. ENCRYPTION does not
  SITE_PASSWORD:
    type: secret-path
    description: A secret with the password by which a standby site logs in to its source. Set it at both sites
  SOURCE_HOSTS:
    matches: '[\w.-]+(,[\w.-]+)*'
    description: 'The servers of the other site: host,... A new service becomes their standby'
  SOURCE_PORT:
    type: port
    default: 5432
    description: The port of PostgreSQL on SOURCE_HOSTS
  SOURCE_PATRONI_PORT:
    type: port
    default: 8008
    description: The port of Patroni on SOURCE_HOSTS
  SOURCE_USER:
    default: holdfast_standby
    matches: '\w[\w.-]*'
    description: The role that has SITE_PASSWORD. Set it only for a source outside Holdfast
  SOURCE_CA:
    description: A file with the authority that signs for SOURCE_HOSTS. Give its whole path
  SOURCE_SSLMODE:
    default: verify-ca
    one-of: [verify-ca, require, prefer]
    description: The sslmode for a source outside Holdfast. Only verify-ca needs SOURCE_CA
  SOURCE_ARCHIVE:
    description: The backup repository in which the other site has pgBackRest's archive. A new service follows it
  SOURCE_NAME:
    default: postgres
    description: 'With SOURCE_ARCHIVE: the name of the service at the other site'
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
  BACKUP_TOOL:
    default: basebackup
    one-of: [basebackup, pgbackrest]
    description: pgbackrest makes incremental backups, and archives WAL in BACKUP_REPOSITORY. Agents need its package
  BACKUP_FULL_DAYS:
    type: integer
    default: 7
    at-least: 0
    description: 'With pgbackrest: a backup is a full one if the last full one is so many days old'
  BACKUP_KEEP_DAILY:
    type: integer
    default: 14
    at-least: 1
    description: For so many days, the last backup of the day is kept
  BACKUP_KEEP_WEEKLY:
    type: integer
    default: 8
    at-least: 1
    description: For so many weeks, the last backup of the week is kept. WAL is kept from the oldest backup on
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
  # PostgreSQL refuses to run as root: started by root, it runs as the agent's user postgres, or else daemon.
  user: {{{FRAMEWORK_USER}}}
  principal: {{{FRAMEWORK_PRINCIPAL}}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  postgres:
    count: {{NODE_COUNT}}
    {{#STORAGE}}
    failover:
      after-secs: {{FAILOVER_SECS}}
    {{/STORAGE}}
    {{^STORAGE}}
    allow-decommission: true
    # Every member has all data, and a new one copies it from the leader.
    min-serving-copies: majority
    {{/STORAGE}}
    placement: '{{{PLACEMENT_CONSTRAINT}}}'
    runtimes:
      {{#POSTGRES_BIN=runtime}}
      - postgresql-{{POSTGRES_VERSION}}
      {{/POSTGRES_BIN=runtime}}
      {{#UPGRADE_FROM~[0-9]+[.][0-9.]+}}
      - postgresql-{{UPGRADE_FROM}}
      {{/UPGRADE_FROM~[0-9]+[.][0-9.]+}}
      - patroni-{{PATRONI_VERSION}}
    # No update stops a member for programs that cannot read its data.
    disruption-check:
      {{#STORAGE}}
      url: 'http://${PEER_IP}:${PEER_PORT_CHECK}/may-stop?programs={{#POSTGRES_BIN=runtime}}{{POSTGRES_VERSION}}{{/POSTGRES_BIN=runtime}}{{^POSTGRES_BIN=runtime}}{{{POSTGRES_BIN}}}{{/POSTGRES_BIN=runtime}}'
      {{/STORAGE}}
      {{^STORAGE}}
      # A member is stopped on purpose only while all others follow closely, and one of them can lead.
      url: 'http://${PEER_IP}:${PEER_PORT_WATCH}/may-stop?placed=${POSTGRES_IPS}&programs={{#POSTGRES_BIN=runtime}}{{POSTGRES_VERSION}}{{/POSTGRES_BIN=runtime}}{{^POSTGRES_BIN=runtime}}{{{POSTGRES_BIN}}}{{/POSTGRES_BIN=runtime}}&former={{{UPGRADE_FROM}}}{{#WAL_DISK}}&wal=volume{{/WAL_DISK}}'
      {{/STORAGE}}
    secrets:
      superuser:
        secret: {{{FRAMEWORK_NAME}}}/superuser
        env-key: SUPERUSER_PASSWORD
      patroni:
        secret: {{{FRAMEWORK_NAME}}}/patroni
        env-key: PATRONI_RESTAPI_PASSWORD
      {{#ZOOKEEPER_PASSWORD}}
      zookeeper: {secret: '{{{ZOOKEEPER_PASSWORD}}}', env-key: ZOOKEEPER_PASSWORD}
      {{/ZOOKEEPER_PASSWORD}}
      {{#SITE_PASSWORD}}
      site: {secret: '{{{SITE_PASSWORD}}}', env-key: SITE_PASSWORD}
      {{/SITE_PASSWORD}}
      {{#WAL_ARCHIVE}}
      archive-id:
        secret: {{{FRAMEWORK_NAME}}}/archive-id
        env-key: AWS_ACCESS_KEY_ID
      archive-key:
        secret: {{{FRAMEWORK_NAME}}}/archive-key
        env-key: AWS_SECRET_ACCESS_KEY
      {{/WAL_ARCHIVE}}
    {{#BACKUP_TOOL=pgbackrest}}
    tool-folders:
      BACKREST_FOLDER:
        repository: '{{{BACKUP_REPOSITORY}}}'
        check: exec python3 - {{#POSTGRES_BIN=runtime}}{{POSTGRES_VERSION}}{{/POSTGRES_BIN=runtime}}{{^POSTGRES_BIN=runtime}}"$('{{{POSTGRES_BIN}}}/postgres' --version)"{{/POSTGRES_BIN=runtime}}
        input: backrest/version.py
    {{/BACKUP_TOOL=pgbackrest}}
    {{#SOURCE_ARCHIVE}}
    {{^BACKUP_TOOL=pgbackrest}}
    tool-folders:
    {{/BACKUP_TOOL=pgbackrest}}
      SOURCE_TOOL: {repository: '{{{SOURCE_ARCHIVE}}}', service: '{{{SOURCE_NAME}}}'}
    {{/SOURCE_ARCHIVE}}
    hooks:
      create:
        cmd: exec python3 ./{{#STORAGE}}single{{/STORAGE}}{{^STORAGE}}member{{/STORAGE}}.py create
      {{#STORAGE}}
      # There is no leader to copy from: an empty volume gets an empty database.
      replace:
        cmd: exec python3 ./single.py create
      {{/STORAGE}}
    {{#UPGRADE_FROM}}
    resource-sets:
      upgrade: {cpus: 0.1, memory: 256}
    {{/UPGRADE_FROM}}
    tasks:
      member:
        goal: RUNNING
        {{^UPGRADE_FROM}}
        cmd: exec python3 ./{{#STORAGE}}single{{/STORAGE}}{{^STORAGE}}member{{/STORAGE}}.py run
        {{/UPGRADE_FROM}}
        {{#UPGRADE_FROM}}
        cmd: exec python3 ./upgrading.py
        {{/UPGRADE_FROM}}
        cpus: {{NODE_CPUS}}
        memory: {{NODE_MEM}}
        kill-signal: SIGINT
        # Time for another member to take the lead, and for the last checkpoint.
        kill-grace-period: 300
        env: &variables
          ZOOKEEPER: {{{FRAMEWORK_ZOOKEEPER}}}
          MEMORY_MB: {{NODE_MEM}}
          # Of the volume that has the WAL.
          DISK_MB: {{WAL_DISK}}{{^WAL_DISK}}{{NODE_DISK}}{{/WAL_DISK}}
          MAX_CONNECTIONS: {{MAX_CONNECTIONS}}
          POSTGRES_BIN: {{{POSTGRES_BIN}}}
          {{#POSTGRES_BIN=runtime}}
          POSTGRES_VERSION: '{{POSTGRES_VERSION}}'
          {{^POSTGRES_VERSION~1[0-6][.].*}}
          BUILTIN_LOCALE: 'true'
          {{/POSTGRES_VERSION~1[0-6][.].*}}
          {{/POSTGRES_BIN=runtime}}
          {{#UPGRADE_FROM}}
          UPGRADE_FROM: '{{{UPGRADE_FROM}}}'
          UPGRADE_TO: {{{POSTGRES_BIN}}}
          {{#BACKUP_REPOSITORY}}
          HAS_BACKUPS: 'true'
          {{/BACKUP_REPOSITORY}}
          {{/UPGRADE_FROM}}
          {{#PGBOUNCER_MODE}}
          PGBOUNCER_MODE: {{PGBOUNCER_MODE}}
          PGBOUNCER_POOL_SIZE: {{PGBOUNCER_POOL_SIZE}}
          PGBOUNCER_CLIENTS: {{PGBOUNCER_CLIENTS}}
          {{/PGBOUNCER_MODE}}
          {{#WAL_ARCHIVE}}
          WAL_ARCHIVE: {{{WAL_ARCHIVE}}}
          WAL_ARCHIVE_OPTIONS: '{{{WAL_ARCHIVE_OPTIONS}}}'
          {{/WAL_ARCHIVE}}
          {{#WAL_FOLDER}}
          WAL_ARCHIVE: {{{WAL_FOLDER}}}
          {{/WAL_FOLDER}}
          {{#SITE_PASSWORD}}
          DATA_CLASS: '{{{DATA_CLASS}}}'
          {{/SITE_PASSWORD}}
          {{#SOURCE_HOSTS}}
          SOURCE_HOSTS: '{{{SOURCE_HOSTS}}}'
          DATA_DISK_MB: {{NODE_DISK}}
          SOURCE_PORT: {{SOURCE_PORT}}
          SOURCE_PATRONI_PORT: {{SOURCE_PATRONI_PORT}}
          SOURCE_USER: '{{{SOURCE_USER}}}'
          SOURCE_SSLMODE: {{SOURCE_SSLMODE}}
          {{/SOURCE_HOSTS}}
        transport-encryption:
          - {name: member, type: TLS}
        ports:
          postgres:
            port: {{POSTGRES_PORT}}
            env-key: POSTGRES_PORT
            advertise: true
          patroni:
            port: {{PATRONI_PORT}}
            env-key: PATRONI_PORT
            advertise: true
          watch:
            port: {{WATCH_PORT}}
            env-key: WATCH_PORT
          {{#STORAGE}}
          # Not the port `watch`: there a server of an earlier definition would refuse its update.
          check:
            port: 0
            env-key: CHECK_PORT
          {{/STORAGE}}
          {{#METRICS_PORT}}
          metrics:
            port: {{METRICS_PORT}}
            env-key: METRICS_PORT
            advertise: true
          {{/METRICS_PORT}}
          {{#PGBOUNCER_MODE}}
          pgbouncer:
            port: {{PGBOUNCER_PORT}}
            env-key: PGBOUNCER_PORT
            advertise: true
          {{/PGBOUNCER_MODE}}
        volumes:
          data:
            path: data
            type: {{#STORAGE}}REPLICATED{{/STORAGE}}{{^STORAGE}}{{NODE_DISK_TYPE}}{{/STORAGE}}
            {{#STORAGE}}
            storage: '{{{STORAGE}}}'
            {{/STORAGE}}
            size: {{NODE_DISK}}
            {{#ENCRYPTION}}
            encryption: &encryption {{#ENCRYPTION_SECRET}}{secret: '{{{ENCRYPTION_SECRET}}}'}{{/ENCRYPTION_SECRET}}{{^ENCRYPTION_SECRET}}true{{/ENCRYPTION_SECRET}}
            {{/ENCRYPTION}}
          {{#WAL_DISK}}
          wal:
            path: wal
            type: {{WAL_DISK_TYPE}}
            size: {{WAL_DISK}}
            {{#ENCRYPTION}}
            encryption: *encryption
            {{/ENCRYPTION}}
          {{/WAL_DISK}}
        configs:
          member:
            template: member.py
            dest: member.py
            render: false
          database:
            template: database.py
            dest: database.py
            render: false
          {{#STORAGE}}
          single:
            template: single.py
            dest: single.py
            render: false
          {{/STORAGE}}
          instance:
            template: ../shared/instance.py
            dest: instance.py
            render: false
          owner:
            template: ../shared/owner.py
            dest: owner.py
            render: false
          catch-up:
            template: ../shared/catch_up.py
            dest: catch_up.py
            render: false
          wal:
            template: wal.py
            dest: wal.py
            render: false
          wal-rules:
            template: wal_rules.py
            dest: wal_rules.py
            render: false
          wal-store:
            template: wal_store.py
            dest: wal_store.py
            render: false
          backups:
            template: backups.py
            dest: backups.py
            render: false
          damage:
            template: damage.py
            dest: damage.py
            render: false
          serving:
            template: serving.py
            dest: serving.py
            render: false
          undo:
            template: undo.py
            dest: undo.py
            render: false
          survey:
            template: survey.py
            dest: survey.py
            render: false
          alert-rules:
            template: alert_rules.py
            dest: alert_rules.py
            render: false
          dynamic-alerts:
            template: dynamic_alerts.py
            dest: dynamic_alerts.py
            render: false
          start-alerts:
            template: start_alerts.py
            dest: start_alerts.py
            render: false
          takeover-alerts:
            template: takeover_alerts.py
            dest: takeover_alerts.py
            render: false
          alone:
            template: alone.py
            dest: alone.py
            render: false
          libraries:
            template: libraries.py
            dest: libraries.py
            render: false
          outside:
            template: outside.py
            dest: outside.py
            render: false
          trial:
            template: trial.py
            dest: trial.py
            render: false
          patroni-settings:
            template: patroni_settings.py
            dest: patroni_settings.py
            render: false
          backrest-init: {template: backrest/__init__.py, dest: backrest/__init__.py, render: false}
          backrest-archiver: {template: backrest/archiver.py, dest: backrest/archiver.py, render: false}
          backrest-archives: {template: backrest/archives.py, dest: backrest/archives.py, render: false}
          backrest-info-files: {template: backrest/info_files.py, dest: backrest/info_files.py, render: false}
          backrest-replica: {template: backrest/replica.py, dest: backrest/replica.py, render: false}
          backrest-repository: {template: backrest/repository.py, dest: backrest/repository.py, render: false}
          backrest-rules: {template: backrest/rules.py, dest: backrest/rules.py, render: false}
          backrest-sets: {template: backrest/sets.py, dest: backrest/sets.py, render: false}
          backrest-version: {template: backrest/version.py, dest: backrest/version.py, render: false}
          programs: {template: programs.py, dest: programs.py, render: false}
          exporter: {template: exporter.py, dest: exporter.py, render: false}
          fetching: {template: fetching.py, dest: fetching.py, render: false}
          senders: {template: senders.py, dest: senders.py, render: false}
          store: {template: store.py, dest: store.py, render: false}
          store-login: {template: store_login.py, dest: store_login.py, render: false}
          wal-volume: {template: wal_volume.py, dest: wal_volume.py, render: false}
          pg-hba: {template: pg_hba.py, dest: pg_hba.py, render: false}
          adjust: {template: adjust.py, dest: adjust.py, render: false}
          upgrade-record: {template: upgrade_record.py, dest: upgrade_record.py, render: false}
          {{#UPGRADE_FROM}}
          upgrade: {template: upgrade.py, dest: upgrade.py, render: false}
          upgrade-data: {template: upgrade_data.py, dest: upgrade_data.py, render: false}
          upgrading: {template: upgrading.py, dest: upgrading.py, render: false}
          {{/UPGRADE_FROM}}
          {{#PGBOUNCER_MODE}}
          pooler: {template: pooler.py, dest: pooler.py, render: false}
          {{/PGBOUNCER_MODE}}
          {{#SITE_PASSWORD}}
          standby-init: {template: standby/__init__.py, dest: standby/__init__.py, render: false}
          standby-main: {template: standby/__main__.py, dest: standby/__main__.py, render: false}
          standby-archive: {template: standby/archive.py, dest: standby/archive.py, render: false}
          standby-history: {template: standby/history.py, dest: standby/history.py, render: false}
          standby-checks: {template: standby/checks.py, dest: standby/checks.py, render: false}
          standby-plain: {template: standby/plain.py, dest: standby/plain.py, render: false}
          standby-source-facts: {template: standby/source_facts.py, dest: standby/source_facts.py, render: false}
          standby-source-rules: {template: standby/source_rules.py, dest: standby/source_rules.py, render: false}
          standby-keeper: {template: standby/keeper.py, dest: standby/keeper.py, render: false}
          standby-renamed: {template: standby/renamed.py, dest: standby/renamed.py, render: false}
          standby-report: {template: standby/report.py, dest: standby/report.py, render: false}
          standby-rules: {template: standby/rules.py, dest: standby/rules.py, render: false}
          standby-setup: {template: standby/setup.py, dest: standby/setup.py, render: false}
          standby-source: {template: standby/source.py, dest: standby/source.py, render: false}
          standby-switch: {template: standby/switch.py, dest: standby/switch.py, render: false}
          standby-timelines: {template: standby/timelines.py, dest: standby/timelines.py, render: false}
          {{/SITE_PASSWORD}}
          {{#SOURCE_CA}}
          source-ca: {template: '{{{SOURCE_CA}}}', dest: source.ca, render: false}
          {{/SOURCE_CA}}
          zookeeper:
            template: ../shared/zookeeper_client.py
            dest: zookeeper_client.py
            render: false
          patroni:
            template: patroni.yml
            dest: patroni/member.yml
          bootstrap:
            template: bootstrap.yml
            dest: bootstrap.yml
        # Alive is Patroni, which looks after PostgreSQL: without ZooKeeper it must be left running.
        # It also prints the warnings that survey.py has found.
        health-check:
          cmd: |
            {{#UPGRADE_FROM}}
            [ ! -e upgrading ] || exit 0
            {{/UPGRADE_FROM}}
            {{#SITE_PASSWORD}}
            [ ! -e upgrading ] || exit 0 # it also marks the first copy of the source
            {{/SITE_PASSWORD}}
            {{#POSTGRES_BIN=runtime}}
            export NSS_SDB_USE_CACHE=no # or the curl of CentOS 7 fills the kernel's memory
            {{/POSTGRES_BIN=runtime}}
            curl -fs --noproxy '*' --cacert member.ca -o /dev/null "https://$MESOS_CONTAINER_IP:$PATRONI_PORT/liveness" || {
              echo "Patroni has not started, or hangs (code $?)"
              exit 1
            }
            [ -n "$(find warnings -mmin -3)" ] ||
              echo "holdfast-warning: it is not known whether archiving and replication work: survey.py has stopped. See \`holdfast logs $POD_INSTANCE\`"
            cat warnings || true
          interval: 10
          grace-period: 60
          max-consecutive-failures: 6
          delay: 0
          timeout: 10
        # Ready is the leader, or a standby that it streams to and that has almost all it wrote.
        # Later it also fails while clients are refused, which changes no endpoint.
        readiness-check:
          cmd: exec python3 ./member.py ready
          interval: 2
          delay: 0
          timeout: 10
      # The other tasks use the member's files and certificate, in the sandbox that they share.
      {{#DECLARED_FILE}}
      declared:
        goal: FINISH
        essential: false
        cmd: exec python3 ./declared.py declared.ini
        cpus: 0.1
        memory: 64
        env:
          <<: *variables
          POSTGRES_PORT: {{POSTGRES_PORT}}
        configs:
          declared: {template: '{{{DECLARED_FILE}}}', dest: declared.ini, render: false}
          apply: {template: declared.py, dest: declared.py, render: false}
          read: {template: declared_file.py, dest: declared_file.py, render: false}
        {{#ROLE_PASSWORDS}}
        secrets:
          passwords: {secret: '{{{ROLE_PASSWORDS}}}', env-key: PASSWORDS}
        {{/ROLE_PASSWORDS}}
      {{/DECLARED_FILE}}
      {{#UPGRADE_FROM}}
      upgrade-check: &upgrade
        goal: ONCE
        essential: false
        cmd: exec python3 ./upgrade.py check
        resource-set: upgrade
        env: &with-ports
          <<: *variables
          POSTGRES_PORT: {{POSTGRES_PORT}}
          PATRONI_PORT: {{PATRONI_PORT}}
      upgrade-begin: {<<: *upgrade, cmd: exec python3 ./upgrade.py begin}
      upgrade-prove: {<<: *upgrade, cmd: exec python3 ./upgrade.py prove}
      upgrade-finish: {<<: *upgrade, cmd: exec python3 ./upgrade.py finish}
      # With resources of its own, so that it can end an upgrade that waits.
      upgrade-undo:
        goal: ONCE
        essential: false
        cmd: exec python3 ./upgrade.py undo "${DISCARD:?}"
        cpus: 0.1
        memory: 64
        env: *with-ports
      {{/UPGRADE_FROM}}
clients:
  psql:
    pod: postgres
    leader: primary
    # The certificate of the member still works when the password of postgres was changed.
    cmd: |
      export PGHOST="$MESOS_CONTAINER_IP" PGPORT="$POSTGRES_PORT" PGUSER=patroni PGDATABASE=postgres
      export PGSSLMODE=verify-full PGSSLROOTCERT=member.ca PGSSLCERT=member.crt PGSSLKEY=member.key
      export PGAPPNAME=psql PSQL_HISTORY=/dev/null LANG=C.UTF-8
      case " $* " in *' -U'* | *' --username'*) ;; *) export PGOPTIONS='-c role=postgres' ;; esac
      [ "$POSTGRES_BIN" != runtime ] || PGCLIENTENCODING=UTF8 exec psql "$@"
      exec "$POSTGRES_BIN/psql" "$@"
  patronictl: {pod: postgres, cmd: 'exec patronictl -c patroni "$@"'}
  {{#SITE_PASSWORD}}
  site: {pod: postgres, leader: primary, cmd: 'exec python3 -Bum standby "$@"'}
  {{/SITE_PASSWORD}}
endpoints:
  connect: {template: connect.txt}
  # For load balancers: the address of the leader.
  primary:
    pod: postgres
    port: postgres
    role: {url: 'https://${POD_IP}:${POD_PORT_PATRONI}/{{#SITE_PASSWORD}}leader{{/SITE_PASSWORD}}{{^SITE_PASSWORD}}primary{{/SITE_PASSWORD}}'}
    {{^STORAGE}}
    # The time includes a checkpoint, during which the leader serves.
    switchover: {cmd: exec python3 -, input: switchover.py, timeout: 300}
    {{/STORAGE}}
  {{#REPLICAS_MAX_LAG}}
  replicas:
    pod: postgres
    port: postgres
    only-if: {url: 'https://${POD_IP}:${POD_PORT_PATRONI}/replica?lag={{REPLICAS_MAX_LAG}}MB'}
  {{/REPLICAS_MAX_LAG}}
  {{#PGBOUNCER_MODE}}
  # The PgBouncer of the leader. Those of the other members lead there, too.
  pooler:
    pod: postgres
    port: pgbouncer
    role: {url: 'https://${POD_IP}:${POD_PORT_PATRONI}/{{#SITE_PASSWORD}}leader{{/SITE_PASSWORD}}{{^SITE_PASSWORD}}primary{{/SITE_PASSWORD}}'}
  {{/PGBOUNCER_MODE}}
plans:
  deploy:
    strategy: serial
    phases:
      postgres:
        # One after the other: each member copies the data of those before it.
        strategy: serial
        pod: postgres
        steps: [default: [[member]]]
  {{#DECLARED_FILE}}
  declared:
    after-change: [declared]
    timeout: 10m
    phases:
      postgres: {pod: postgres, strategy: parallel, steps: [default: [[declared]]]}
  {{/DECLARED_FILE}}
  {{#UPGRADE_FROM}}
  upgrade-check:
    phases:
      check: &check {pod: postgres, strategy: parallel, steps: [default: [[upgrade-check]]]}
  upgrade:
    phases:
      check: *check
      begin: {pod: postgres, steps: [0: [[upgrade-begin]], default: []]}
      prove: {pod: postgres, strategy: parallel, steps: [default: [[upgrade-prove]]]}
  upgrade-undo:
    phases:
      undo: {pod: postgres, strategy: parallel, steps: [default: [[upgrade-undo]]]}
  upgrade-finish:
    phases:
      finish: {pod: postgres, strategy: parallel, steps: [default: [[upgrade-finish]]]}
  {{/UPGRADE_FROM}}
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    pod: postgres
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{{BACKUP_SCHEDULE}}}'
    {{^STORAGE}}
    # All have the same data, and the leader has enough to do. Only pgBackRest needs the leader.
    member: exec python3 ./member.py replica
    {{/STORAGE}}
    command: {{#BACKUP_TOOL=pgbackrest}}BACKUP_FULL_DAYS={{BACKUP_FULL_DAYS}} {{#DATA_CLASS}}DATA_CLASS='{{{DATA_CLASS}}}' {{/DATA_CLASS}}{{/BACKUP_TOOL=pgbackrest}}exec python3 ./backups.py backup
    restore-check: exec python3 ./backups.py check "$RESTORE_TIME"
    restore: exec python3 ./backups.py restore "$RESTORE_TIME"
    # A member that an update has not restarted yet lacks trial.py. `restore` has started its backup, too.
    verify: {every: 7d, command: 'test ! -e trial.py || exec python3 trial.py'}
    # Members know each other by the name of the service, and clients by the password in its secret.
    # `restore` has cut a copy off from the subscriptions and the archive of its original.
    new-identity: 'true'
    keep:
      daily: {{BACKUP_KEEP_DAILY}}
      weekly: {{BACKUP_KEEP_WEEKLY}}
    prune: exec python3 ./backups.py prune
    memory: {{BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}
validation:
  - path: pods.postgres.tasks.member.env.WAL_ARCHIVE_OPTIONS
    matches: (?s)([^'"\\]|\\.|'[^']*'|"([^"\\]|\\.)*")*
    message: a quote is not closed. Close it, or write a backslash before it
  - path: name
    matches: '[A-Za-z0-9_-]{1,40}'
    message: members know each other by this name in their certificates
  {{#SOURCE_ARCHIVE}}
  {{^SITE_PASSWORD}}
  - path: name
    matches: '^$'
    message: SOURCE_ARCHIVE makes this service a standby site, which also needs SITE_PASSWORD
  {{/SITE_PASSWORD}}
  {{/SOURCE_ARCHIVE}}
  {{#SOURCE_HOSTS}}
  {{^SITE_PASSWORD}}
  - path: pods.postgres.tasks.member.env.SOURCE_HOSTS
    matches: '^$'
    message: the source needs a password. Name its secret in SITE_PASSWORD
  {{/SITE_PASSWORD}}
  {{^SOURCE_CA}}
  - path: pods.postgres.tasks.member.env.SOURCE_SSLMODE
    one-of: [require, prefer]
    message: name the file with the source's certificate authority in SOURCE_CA
  {{/SOURCE_CA}}
  {{#SOURCE_USER=holdfast_standby}}
  - path: pods.postgres.tasks.member.env.SOURCE_SSLMODE
    one-of: [verify-ca]
    message: a service of Holdfast is always verified. Leave out SOURCE_SSLMODE
  {{/SOURCE_USER=holdfast_standby}}
  {{#DATA_CLASS}}
  - path: pods.postgres.tasks.member.env.SOURCE_SSLMODE
    one-of: [verify-ca, require]
    message: data with a DATA_CLASS is not copied without TLS
  {{/DATA_CLASS}}
  {{/SOURCE_HOSTS}}
  {{#STORAGE}}
  {{#SITE_PASSWORD}}
  - path: pods.postgres.count
    at-least: 3
    message: a single server with STORAGE has no second site. Leave out SITE_PASSWORD, or STORAGE
  {{/SITE_PASSWORD}}
  - path: pods.postgres.count
    one-of: ['1']
    message: with STORAGE there is a single server, because the storage has the copies. Leave out NODE_COUNT, or STORAGE
  - path: pods.postgres.count
    unchanged: true
    message: three members cannot become a single server with STORAGE, or the reverse. Begin a new service from a backup
  {{#UPGRADE_FROM}}
  - path: pods.postgres.tasks.member.env.UPGRADE_FROM
    matches: '^$'
    message: a single server with STORAGE cannot be upgraded in place. Leave out UPGRADE_FROM, and copy the data to a new service with pg_dump
  {{/UPGRADE_FROM}}
  {{/STORAGE}}
  {{^STORAGE}}
  - path: pods.postgres.count
    at-least: 3
    message: a write is acknowledged by two members, so with fewer than three the loss of one stops all writes
  {{#PROTECT_PORTS}}
  - path: pods.postgres.tasks.member.ports.patroni.port
    unchanged: true
    message: >-
      a restarted standby would ask the leader at the new port, and never become ready. Keep PATRONI_PORT. To force
      it, first update with PROTECT_PORTS=false
  - path: pods.postgres.tasks.member.ports.watch.port
    unchanged: true
    message: >-
      the disruption check asks the other members at its own port, so the update would never end. Keep WATCH_PORT.
      To force it, first update with PROTECT_PORTS=false
  {{/PROTECT_PORTS}}
  {{/STORAGE}}
  {{#ENCRYPTION}}
  {{^WAL_ARCHIVE_ENCRYPTED}}
  {{#WAL_ARCHIVE}}
  - path: pods.postgres.tasks.member.env.WAL_ARCHIVE
    matches: '^$'
    message: >-
      the archive has all rows, and ENCRYPTION does not encrypt it. Have its bucket encrypt them, and set
      WAL_ARCHIVE_ENCRYPTED=true
  {{/WAL_ARCHIVE}}
  {{#WAL_FOLDER}}
  - path: pods.postgres.tasks.member.env.WAL_ARCHIVE
    matches: '^$'
    message: >-
      the archive has all rows, and ENCRYPTION does not encrypt it. Put WAL_FOLDER on an encrypted disk, and set
      WAL_ARCHIVE_ENCRYPTED=true
  {{/WAL_FOLDER}}
  {{/WAL_ARCHIVE_ENCRYPTED}}
  {{/ENCRYPTION}}
  {{#WAL_ARCHIVE}}
  - path: pods.postgres.tasks.member.env.WAL_ARCHIVE
    matches: '[a-z0-9]+://.+'
    message: it is the URL of an object store. For a folder set WAL_FOLDER instead
  {{/WAL_ARCHIVE}}
  {{#WAL_FOLDER}}
  - path: pods.postgres.tasks.member.env.WAL_ARCHIVE
    matches: '/.+'
    message: WAL_FOLDER is the path of a folder. For an object store set WAL_ARCHIVE instead
  {{/WAL_FOLDER}}
{{#DRILLS}}
drills:
  probe:
    pod: postgres
    task: member
    files: [probe.py, ../shared/probing.py]
    write: exec python3 "$PROBE_FILES/probe.py" write
    read: exec python3 "$PROBE_FILES/probe.py" read
    clean: exec python3 "$PROBE_FILES/probe.py" clean
    timeout: 10s
  {{^STORAGE}}
  max-gap: 90s
  {{/STORAGE}}
  {{#STORAGE}}
  # Writes wait until the only server is back.
  max-gap: 10m
  max-recovery: 15m
  skip: [kill-leader, lose-disk]
  {{/STORAGE}}
  {{#DRILL_EVERY}}
  schedule:
    every: {{DRILL_EVERY}}
    hours: '{{{DRILL_HOURS}}}'
    weekdays: '{{{DRILL_WEEKDAYS}}}'
    timezone: '{{{DRILL_TIMEZONE}}}'
  {{/DRILL_EVERY}}
{{/DRILLS}}

# An etcd cluster whose members keep their data and can be replaced one at a time.
#
# Settings, all optional, are variables of the scheduler's environment:
#   FRAMEWORK_NAME, FRAMEWORK_USER, FRAMEWORK_PRINCIPAL, FRAMEWORK_ZOOKEEPER (host:port,...)
#   NODE_COUNT (3), NODE_CPUS (0.5), NODE_MEM (512 MB), NODE_DISK (1024 MB; half is etcd's quota)
#   CLIENT_PORT (2379), PEER_PORT (2380), WATCH_PORT (any free one; for the disruption check, and to find the leader)
#   PASSWORD_SECRET: path of the secret with the password of etcd's user root, for `etcdctl auth enable`
#   BACKUP_REPOSITORY: where a backup goes each night, a name in the file of --backup-repositories
#   BACKUP_SCHEDULE (17 2 * * *): in the format of cron, in UTC
#   BACKUP_TIMEOUT (24h): after so long a backup or a test restore is ended
#   BACKUP_MEM (256 MB): for a backup or a restore
#   PLACEMENT_CONSTRAINT ([["hostname", "UNIQUE"]])
#
# The agents need etcd and etcdctl 3.4 or later in PATH. Traffic is not encrypted.
name: {{#FRAMEWORK_NAME}}{{{FRAMEWORK_NAME}}}{{/FRAMEWORK_NAME}}{{^FRAMEWORK_NAME}}etcd{{/FRAMEWORK_NAME}}
scheduler:
  user: {{#FRAMEWORK_USER}}{{{FRAMEWORK_USER}}}{{/FRAMEWORK_USER}}{{^FRAMEWORK_USER}}root{{/FRAMEWORK_USER}}
  {{#FRAMEWORK_PRINCIPAL}}
  principal: {{{FRAMEWORK_PRINCIPAL}}}
  {{/FRAMEWORK_PRINCIPAL}}
  {{#FRAMEWORK_ZOOKEEPER}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
  {{/FRAMEWORK_ZOOKEEPER}}
pods:
  etcd:
    count: {{#NODE_COUNT}}{{NODE_COUNT}}{{/NODE_COUNT}}{{^NODE_COUNT}}3{{/NODE_COUNT}}
    # Every member has all data, and a new one gets it from a quorum of the others.
    min-serving-copies: majority
    placement: '{{#PLACEMENT_CONSTRAINT}}{{{PLACEMENT_CONSTRAINT}}}{{/PLACEMENT_CONSTRAINT}}{{^PLACEMENT_CONSTRAINT}}[["hostname", "UNIQUE"]]{{/PLACEMENT_CONSTRAINT}}'
    # No member is stopped on purpose if etcd needs it for its quorum, which counts all its voters.
    disruption-check:
      url: 'http://${PEER_IP}:${PEER_PORT_WATCH}/may-stop'
    {{#PASSWORD_SECRET}}
    secrets:
      password:
        secret: {{{PASSWORD_SECRET}}}
        env-key: ROOT_PASSWORD
    {{/PASSWORD_SECRET}}
    hooks:
      create:
        cmd: exec sh ./member.sh create
        timeout: 300
      replace:
        cmd: exec sh ./member.sh replace
        timeout: 300
    tasks:
      member:
        goal: RUNNING
        cmd: python3 watch.py $$ & exec sh ./member.sh run
        cpus: {{#NODE_CPUS}}{{NODE_CPUS}}{{/NODE_CPUS}}{{^NODE_CPUS}}0.5{{/NODE_CPUS}}
        memory: {{#NODE_MEM}}{{NODE_MEM}}{{/NODE_MEM}}{{^NODE_MEM}}512{{/NODE_MEM}}
        kill-grace-period: 30
        env:
          DISK_MB: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}1024{{/NODE_DISK}}
        ports:
          client:
            port: {{#CLIENT_PORT}}{{CLIENT_PORT}}{{/CLIENT_PORT}}{{^CLIENT_PORT}}2379{{/CLIENT_PORT}}
            env-key: CLIENT_PORT
            advertise: true
          peer:
            port: {{#PEER_PORT}}{{PEER_PORT}}{{/PEER_PORT}}{{^PEER_PORT}}2380{{/PEER_PORT}}
            env-key: PEER_PORT
            advertise: true
          watch:
            port: {{#WATCH_PORT}}{{WATCH_PORT}}{{/WATCH_PORT}}{{^WATCH_PORT}}0{{/WATCH_PORT}}
            env-key: WATCH_PORT
        volume:
          path: data
          type: ROOT
          size: {{#NODE_DISK}}{{NODE_DISK}}{{/NODE_DISK}}{{^NODE_DISK}}1024{{/NODE_DISK}}
        configs:
          member:
            template: member.sh
            dest: member.sh
          watch: {template: watch.py, dest: watch.py, render: false}
          members: {template: etcd_members.py, dest: etcd_members.py, render: false}
          hashes: {template: etcd_hashes.py, dest: etcd_hashes.py, render: false}
          faults: {template: etcd_alerts.py, dest: etcd_alerts.py, render: false}
          alerts: {template: ../shared/alerts.py, dest: alerts.py, render: false}
          instance: {template: ../shared/instance.py, dest: instance.py, render: false}
        # Alive is this process alone: without a quorum a member must be left running, not killed.
        health-check:
          cmd: exec sh ./member.sh alive
          interval: 10
          grace-period: 60
          max-consecutive-failures: 3
          delay: 0
          timeout: 10
        # Ready is a vote in a cluster with a quorum and no alarm; only then does the next member follow.
        # watch.py writes the warnings.
        readiness-check:
          cmd: cat warnings 2>/dev/null; exec sh ./member.sh ready
          interval: 2
          delay: 0
          timeout: 10
clients:
  etcdctl:
    pod: etcd
    # Every member passes writes on to the leader.
    cmd: |
      case " $* " in
      *" --user"*) ;;
      *) [ -z "${ROOT_PASSWORD:-}" ] || export ETCDCTL_USER=root ETCDCTL_PASSWORD="$ROOT_PASSWORD" ;;
      esac
      exec env ETCDCTL_API=3 etcdctl --endpoints "http://$MESOS_CONTAINER_IP:$CLIENT_PORT" "$@"
endpoints:
  connect: {template: connect.txt}
  # For `holdfast status`. Clients need not know it: every member passes writes on.
  leader: {pod: etcd, port: client, role: {url: 'http://${POD_IP}:${POD_PORT_WATCH}/leader'}}
plans:
  deploy:
    strategy: serial
    phases:
      etcd:
        # One after the other: each member joins those before it.
        strategy: serial
        pod: etcd
{{#BACKUP_REPOSITORY}}
backups:
  nightly:
    pod: etcd
    to: {{{BACKUP_REPOSITORY}}}
    schedule: '{{#BACKUP_SCHEDULE}}{{{BACKUP_SCHEDULE}}}{{/BACKUP_SCHEDULE}}{{^BACKUP_SCHEDULE}}17 2 * * *{{/BACKUP_SCHEDULE}}'
    # Every member has all data, so one backup does for all.
    member: exec sh ./member.sh sound
    before: echo "VERSION=$(etcd --version | sed -n 1p)" >>"$BACKUP_NOTES"
    command: exec sh ./member.sh backup
    after: rm -rf copy copy.part copy.trial
    restore: exec sh ./member.sh restore
    verify: {every: 7d}
    # Restoring always makes a new cluster, with new ids and one member.
    new-identity: 'true'
    keep: {daily: 14, weekly: 8}
    memory: {{#BACKUP_MEM}}{{BACKUP_MEM}}{{/BACKUP_MEM}}{{^BACKUP_MEM}}256{{/BACKUP_MEM}}
    {{#BACKUP_TIMEOUT}}
    timeout: {{BACKUP_TIMEOUT}}
    {{/BACKUP_TIMEOUT}}
{{/BACKUP_REPOSITORY}}

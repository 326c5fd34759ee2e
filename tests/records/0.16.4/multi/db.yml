name: /team/db
pods:
  node:
    count: 3
    placement: '[["@zone", "LIKE", "a"]]'
    volume:
      path: data
      type: ROOT
      size: 32
    tasks:
      server:
        goal: RUNNING
        cmd: exec sh ./server.sh
        cpus: 0.1
        memory: 32
        ports:
          main:
            port: 0
            env-key: MAIN_PORT
            advertise: true
        configs:
          server:
            template: server.sh
            dest: server.sh
        readiness-check:
          cmd: test -e ready
          interval: 1
          timeout: 20
        transport-encryption:
        - name: server
          type: TLS
    secrets:
      password:
        secret: db/password
        env-key: PASSWORD
    after-replace:
    - restart: ring
    hooks:
      create:
        cmd: 'true'
      replace:
        cmd: 'true'
  ring:
    count: 2
    placement: '[["@zone", "LIKE", "a|c"], ["@zone", "UNIQUE"]]'
    volume:
      path: data
      type: ROOT
      size: 32
    tasks:
      server:
        goal: RUNNING
        cmd: exec sleep 100000
        cpus: 0.1
        memory: 32
    replacement-failure-policy:
      permanent-failure-timeout-secs: 900
  closed:
    count: 1
    placement: '[["@zone", "LIKE", "b"]]'
    volume:
      path: data
      type: ROOT
      size: 32
    tasks:
      server:
        goal: RUNNING
        cmd: exec sleep 100000
        cpus: 0.1
        memory: 32
  paused:
    count: 1
    placement: '[["@zone", "LIKE", "a"]]'
    volume:
      path: data
      type: ROOT
      size: 32
    tasks:
      server:
        goal: RUNNING
        cmd: exec sleep 100000
        cpus: 0.1
        memory: 32
  slow:
    count: 1
    placement: '[["@zone", "LIKE", "a"]]'
    volume:
      path: data
      type: ROOT
      size: 32
    tasks:
      server:
        goal: RUNNING
        cmd: trap '' TERM; exec sleep 100000
        cpus: 0.1
        memory: 32
        kill-grace-period: 3600
  web:
    count: 2
    placement: '[["@zone", "LIKE", "a"]]'
    volume:
      path: data
      type: ROOT
      size: 32
    tasks:
      server:
        goal: RUNNING
        cmd: exec sleep 100000
        cpus: 0.2
        memory: 32
  tool:
    count: 1
    placement: '[["@zone", "LIKE", "a"]]'
    volume:
      path: data
      type: ROOT
      size: 32
    tasks:
      prepare:
        goal: ONCE
        cmd: 'true'
        cpus: 0.1
        memory: 32
      report:
        goal: FINISH
        cmd: echo "$TOPIC"
        cpus: 0.1
        memory: 32
backups:
  copy:
    pod: node
    to: archive
    command: cat data/value
    restore: cat > data/value
plans:
  deploy:
    strategy: parallel
    phases:
      node:
        pod: node
        strategy: parallel
      ring:
        pod: ring
        strategy: parallel
      closed:
        pod: closed
        strategy: parallel
      paused:
        pod: paused
        strategy: parallel
      slow:
        pod: slow
        strategy: parallel
      web:
        pod: web
        strategy: parallel
      tool:
        pod: tool
        strategy: parallel
        steps:
        - default:
          - - prepare
  update:
    strategy: parallel
    phases:
      node:
        pod: node
        strategy: parallel
      ring:
        pod: ring
        strategy: parallel
      closed:
        pod: closed
        strategy: parallel
      paused:
        pod: paused
        strategy: parallel
      slow:
        pod: slow
        strategy: parallel
      web:
        pod: web
        strategy: serial-canary
      tool:
        pod: tool
        strategy: parallel
        steps:
        - default:
          - - prepare
  report:
    phases:
      report:
        pod: tool
        steps:
        - default:
          - - report

# Every release must accept this file. `probe` really runs, and writes down what it gets.
name: db
scheduler:
  user: {{{FRAMEWORK_USER}}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
endpoints:
  seeds: {pod: node, count: 2}
  client.conf: {template: text.mustache}
pods:
  probe:
    count: 1
    {{#HAS_MIN_READY}}
    min-ready-secs: 0
    {{/HAS_MIN_READY}}
    volume: {path: data, type: ROOT, size: 16}
    secrets:
      both: {secret: db/password, env-key: PASSWORD, file: etc/password}
      path: {secret: db/password}
    hooks:
      create: {cmd: env >seen-by-create-hook}
      replace: {cmd: env >seen-by-replace-hook}
    disruption-check:
      command: env >'{{{FOLDER}}}/seen-by-disruption-check'; cat >'{{{FOLDER}}}/question'
    tasks:
      server:
        goal: RUNNING
        cmd: env >variables && mv variables seen-by-task && exec sleep 600
        cpus: 0.1
        memory: 32
        env: {OWN: value}
        ports:
          keyed: {port: 0, env-key: KEYED_PORT}
          plain: {port: 0}
        configs:
          main: {template: text.mustache, dest: etc/main.conf}
        transport-encryption:
          - {name: server, type: TLS}
        readiness-check: {cmd: env >seen-by-next && mv seen-by-next seen-by-check, interval: 1, timeout: 30}
  node:
    count: 3
    {{#HAS_MIN_READY}}
    min-ready-secs: 0
    {{/HAS_MIN_READY}}
    placement: '[["hostname", "UNIQUE"], ["hostname", "UNLIKE", "host-1"]]'
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server:
        goal: RUNNING
        cmd: serve
        cpus: 0.1
        memory: 32
        ports:
          client: {port: 0, advertise: true, vip: {port: 80}}
      tool: {goal: FINISH, essential: false, cmd: work, cpus: 0.1, memory: 32}
  late:
    count: 1
    {{#HAS_MIN_READY}}
    min-ready-secs: 0
    {{/HAS_MIN_READY}}
    placement: '[["hostname", "IS", "host-5"]]'
    tasks:
      server: {goal: RUNNING, cmd: serve, cpus: 0.1, memory: 32}
plans:
  deploy:
    strategy: parallel
    phases:
      probe: {pod: probe}
      node: {pod: node, strategy: parallel, steps: [default: [[server]]]}
      late: {pod: late}
  work:
    phases:
      node: {pod: node, steps: [default: [[tool]]]}

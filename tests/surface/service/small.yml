# Leaves out all that it can, so that its stored definition shows the defaults.
name: small
scheduler:
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  node:
    count: 1
    volume: {path: data, type: ROOT, size: 16}
    replacement-failure-policy: {}
    hooks:
      create: {cmd: prepare}
    tasks:
      server:
        goal: RUNNING
        cmd: serve
        cpus: 0.1
        memory: 32
        ports:
          client: {port: 0}

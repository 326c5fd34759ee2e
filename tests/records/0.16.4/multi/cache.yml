name: cache
pods:
  cache:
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

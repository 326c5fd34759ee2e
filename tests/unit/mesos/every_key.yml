# Sets every key of a pod or task that ends up in a message to Mesos.
name: db
scheduler: {user: root, principal: db, zookeeper: "zk:2181"}
pods:
  plain:
    count: 1
    uris: ["http://files.example/db.tgz"]
    rlimits: {RLIMIT_NOFILE: {soft: 1024, hard: 2048}}
    networks: {mesos-bridge: {host-ports: [2000], container-ports: [2001], labels: "a:b"}}
    volumes: {data: {path: data, type: ROOT, size: 10}}
    host-volumes: {logs: {host-path: /var/log, container-path: logs, mode: RO}}
    external-volumes:
      docker: {type: DOCKER, container-path: one, driver-name: d, driver-options: "a=b", volume-mode: RO}
      csi:
        {type: CSI, container-path: two, plugin: p, volume-id: v, context: {a: b}, fs-type: xfs, mount-flags: [noatime]}
    secrets: {password: {secret: db/password, env-key: PASSWORD, file: password}}
    seccomp-profile-name: strict
    ipc-mode: PRIVATE
    shm-size: 16
    tasks:
      server:
        goal: RUNNING
        cmd: serve
        cpus: 0.5
        gpus: 1
        memory: 64
        resource-limits: {cpus: 2, memory: 128}
        ports: {client: {port: 2001, advertise: true, vip: {prefix: db, port: 80}}}
        health-check: {cmd: "true", interval: 5, grace-period: 5, max-consecutive-failures: 3, delay: 0, timeout: 5}
        readiness-check: {cmd: "true", interval: 5, delay: 0, timeout: 5}
        kill-grace-period: 5
        labels: "a:b"
        discovery: {prefix: db}
  image:
    count: 1
    image: db:1
    share-pid-namespace: true
    seccomp-unconfined: true
    rlimits: {RLIMIT_NOFILE: {soft: 1024, hard: 2048}}
    tasks:
      server: {goal: RUNNING, cmd: serve, cpus: 0.5, memory: 64, ipc-mode: PRIVATE, shm-size: 16, resource-limits: {cpus: 2}}

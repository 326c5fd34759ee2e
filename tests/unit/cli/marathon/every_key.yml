# Documents that together have each key of schema_keys.txt. The test turns them into JSON.
bridge:
  id: /prod/db
  args: [--fast]
  instances: 5
  cpus: 2
  mem: 300
  gpus: 1
  disk: 10
  user: db
  role: prod
  tty: true
  acceptedResourceRoles: [slave_public]
  backoffFactor: 2
  backoffSeconds: 2
  maxLaunchDelaySeconds: 2
  constraints: [[hostname, UNIQUE]]
  dependencies: [/zk]
  executor: /bin/executor
  executorResources: &executor {cpus: 1, mem: 64, disk: 20}
  resourceLimits: &limits {cpus: unlimited, mem: 600}
  killSelection: OLDEST_FIRST
  labels: &labels {team: a}
  env: &env {PASSWORD: {secret: password}}
  secrets: &secrets {password: {source: db/password}, login: {source: db/login}}
  residency: {relaunchEscalationTimeoutSeconds: 5, taskLostBehavior: RELAUNCH_AFTER_TIMEOUT}
  taskKillGracePeriodSeconds: 7
  upgradeStrategy: &upgrade {minimumHealthCapacity: 0.6, maximumOverCapacity: 1}
  networks: [{mode: container/bridge, labels: *labels}]
  healthChecks:
    - <<: &health
        <<: &times {delaySeconds: 1, intervalSeconds: 9, timeoutSeconds: 3}
        gracePeriodSeconds: 4
        maxConsecutiveFailures: 5
      protocol: HTTPS
      path: /health
      portIndex: 1
      ipProtocol: IPv6
      ignoreHttp1xx: true
  readinessChecks:
    - {name: r, protocol: HTTPS, path: /ready, portName: sql, intervalSeconds: 4, timeoutSeconds: 2,
       httpStatusCodesForReady: [204], preserveLastResponse: true}
  container:
    type: MESOS
    docker:
      image: db:1
      credential: {principal: a, secret: b}
      pullConfig: {secret: login}
      forcePullImage: true
      privileged: true
    linuxInfo: &linux {ipcInfo: {mode: PRIVATE, shmSize: 64}, seccomp: {profileName: db.json}}
    portMappings: &mappings
      - {name: sql, containerPort: 5432, hostPort: 5000, servicePort: 10000, protocol: 'udp,tcp',
         labels: &vip {VIP_0: '/db:5432'}, networkNames: [a]}
      - {containerPort: 80}
    volumes:
      - containerPath: data
        persistent: &disk {size: 600, maxSize: 900, profileName: ssd, constraints: [[path, LIKE, a]]}
      - {containerPath: logs, persistent: {size: 600, type: path}}
      - {containerPath: /data, hostPath: data}
      - {containerPath: /logs, hostPath: logs/db, mode: RO}
      - {containerPath: /run/password, secret: password}
  version: '2020'
  versionInfo: {lastConfigChangeAt: '2020', lastScalingAt: '2020'}
  deployments: [{id: a}]
  lastTaskFailure: {host: a}
  readinessCheckResults: [{name: a}]
  tasks: [{host: a}]
  tasksHealthy: 1
  tasksRunning: 1
  tasksStaged: 1
  tasksUnhealthy: 1
  tasksStats: {totalSummary: {}}
before-1.5:
  id: db
  uris: ['http://files.example/db.tgz']
  healthChecks: [{protocol: COMMAND, command: {value: 'true'}}]
  check: {<<: *times, http: {portIndex: 1, path: /a, scheme: HTTPS}}
  container:
    docker: {image: db, network: BRIDGE, portMappings: *mappings, parameters: [{key: user, value: db}]}
    linuxInfo: &unconfined {seccomp: {unconfined: true}}
    volumes:
      - {containerPath: /a, external: {name: a, size: 5, shared: true, options: {dvdi/driver: rexray}}}
      - containerPath: /b
        external:
          name: b
          provider: csi
          options:
            pluginName: nfs
            capability: {accessMode: MULTI_NODE_MULTI_WRITER, accessType: mount, fsType: xfs, mountFlags: [noatime]}
            volumeContext: *labels
            nodeStageSecret: *labels
            nodePublishSecret: *labels
group:
  id: shop
  version: '2020'
  dependencies: [/zk]
  enforceRole: true
  scaleBy: 2
  groups:
    - id: inner
      apps: [{id: a, cmd: a, networks: &overlay [{name: inner}], check: {http: {port: 80}}}]
  apps:
    - id: b
      cmd: b
      requirePorts: true
      portDefinitions: [{port: 53, name: dns, protocol: udp, labels: *vip}]
      healthChecks: [{protocol: MESOS_TCP, port: 80}]
      check: {tcp: {port: 80}}
      unreachableStrategy: &unreachable {inactiveAfterSeconds: 60, expungeAfterSeconds: 90}
      fetch: &fetch [{uri: 'http://files.example/b.tgz', cache: true, destPath: bin/b, executable: true, extract: false}]
    - id: c
      cmd: c
      check: &argv {exec: {command: {argv: [test, a]}}}
      ipAddress:
        networkName: inner
        groups: [a]
        labels: *labels
        discovery: {ports: [{name: dns, number: 54, protocol: udp, labels: {VIP_0: '/c:54'}}]}
    - {id: d, cmd: d, ports: [0, 0], check: {tcp: {portIndex: 1}}}
    - {id: e, cmd: e, check: &shell {exec: {command: {shell: 'true'}}}}
  pods:
    - id: f
      networks: *overlay
      linuxInfo: *unconfined
      containers: [{name: a, <<: *shell, check: *shell, healthCheck: *argv, artifacts: *fetch}]
    - id: g
      linuxInfo: *linux
      containers: [{name: a, <<: *argv, check: *argv, healthCheck: *shell}]
    - id: h
      containers: [{name: a, <<: *argv, linuxInfo: *unconfined}]
pod:
  id: pair
  user: db
  role: prod
  version: '2020'
  labels: *labels
  environment: *env
  secrets: *secrets
  executorResources: *executor
  legacySharedCgroups: true
  networks: [{mode: container/bridge, labels: *labels}]
  scaling: {kind: fixed, instances: 5}
  scheduling:
    backoff: {backoff: 2, backoffFactor: 2, maxLaunchDelay: 2}
    killSelection: OLDEST_FIRST
    upgrade: *upgrade
    unreachableStrategy: *unreachable
    placement: {acceptedResourceRoles: [a], constraints: [{fieldName: rack, operator: IS, value: a}]}
  volumes:
    - {name: data, persistent: *disk}
    - {name: logs, persistent: {size: 600, type: path}}
    - {name: ssl, host: /etc/ssl}
    - {name: password, secret: password}
  containers:
    - name: db
      image: {kind: DOCKER, id: db, forcePull: true, labels: *labels, pullConfig: {secret: login}}
      exec: {command: {argv: [db, --fast]}, overrideEntrypoint: true}
      resources: {cpus: 2, mem: 300, disk: 10, gpus: 1}
      resourceLimits: *limits
      linuxInfo: *linux
      lifecycle: {killGracePeriodSeconds: 7}
      user: other
      tty: true
      labels: {part: db}
      environment: {LOGIN: {secret: login}}
      endpoints: [{name: admin}, {name: sql, containerPort: 5432, hostPort: 5000, protocol: [tcp, udp], labels: *vip, networkNames: [a]}]
      healthCheck: {<<: *health, http: {endpoint: sql, path: /a, scheme: HTTPS}}
      check: {<<: *times, tcp: {endpoint: sql}}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: logs, mountPath: /logs}
        - {name: ssl, mountPath: /etc/ssl, readOnly: true}
        - {name: password, mountPath: /run/password}
    - name: proxy
      image: {id: db}
      endpoints: [{name: stats}, {name: web, containerPort: 80}]
      healthCheck: {tcp: {endpoint: web}}
      check: {http: {endpoint: web, path: /a, scheme: HTTPS}}
      volumeMounts: [{name: data, mountPath: /data, readOnly: true}]
appc:
  id: old
  cmd: a
  container: {appc: {image: a, id: a, forcePullImage: true, labels: *labels}}

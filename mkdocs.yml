# The documentation as a site; ./docs-site builds it into build/site. Nothing in it is fetched from elsewhere.
site_name: Holdfast
docs_dir: docs
site_dir: build/site
use_directory_urls: false
hooks: [docs_site/hooks.py]
theme:
  name: material
  font: false
  features: [navigation.sections, navigation.indexes, navigation.footer, toc.follow, content.code.copy]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, toggle: {icon: material/weather-night, name: Dark}}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, toggle: {icon: material/weather-sunny, name: Light}}
plugins: [search]
markdown_extensions:
  - attr_list
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
validation:
  nav: {omitted_files: warn, not_found: warn, absolute_links: warn}
  links: {not_found: warn, anchors: warn, absolute_links: warn, unrecognized_links: warn}
nav:
  - Holdfast: index.md
  - Begin:
      - Quick start: quickstart.md
      - Write your own service: tutorial.md
      - Concepts: concepts.md
      - Machines and states: states.md
      - Glossary: glossary.md
      - Limits: limits.md
  - Ready-made services:
      - Running a ready-made service: services.md
      - High availability: availability.md
      - Cassandra: services/cassandra.md
      - Ceph: services/ceph.md
      - etcd: services/etcd.md
      - HDFS: services/hdfs.md
      - Kafka: services/kafka.md
      - MariaDB Galera Cluster: services/mariadb-galera.md
      - NATS: services/nats.md
      - PostgreSQL: services/postgres.md
      - RabbitMQ: services/rabbitmq.md
      - Redis: services/redis.md
      - Redis with Sentinel: services/redis-sentinel.md
      - SeaweedFS: services/seaweedfs.md
      - ZooKeeper: services/zookeeper.md
      - Compared with Kubernetes operators: operator-comparison.md
  - Describe a service:
      - svc.yml: svc-yml.md
      - Service and pods: svc-yml/pods.md
      - Settings: svc-yml/settings.md
      - Checksums, mirrors and the cache: svc-yml/downloads.md
      - Tasks: svc-yml/tasks.md
      - Resources and volumes: svc-yml/resources.md
      - Containers and networks: svc-yml/containers.md
      - Plans and hooks: svc-yml/plans.md
      - Failures and disruption: svc-yml/failures.md
      - Drills: svc-yml/drills.md
      - Changing a service: svc-yml/changes.md
      - Migrating: migrating.md
      - Frameworks for pymesos: pymesos.md
  - Run it:
      - Checking a cluster: doctor.md
      - Installing: installing.md
      - Runtimes: runtimes.md
      - Production checklist: production-checklist.md
      - Upgrading: upgrading.md
      - Running the scheduler: operations.md
      - Monitoring: monitoring.md
      - Updates and scaling: updates.md
      - Running plans: running-plans.md
      - Automatic plans: automatic-plans.md
      - Planned maintenance: maintenance.md
      - Moving instances: moving.md
      - Retiring a machine: retiring.md
      - Local, replicated or external volumes: choosing-volumes.md
      - Volumes: volumes.md
      - Replicated volumes: replicated-volumes.md
      - Storage classes: storage-classes.md
      - Backups: backups.md
      - Restoring: restoring.md
      - Checking and keeping backups: backup-retention.md
      - Backup repositories: backup-repositories.md
      - Notifications: notifications.md
      - Failure drills: drills.md
      - Connecting to a service: connecting.md
      - Load balancers and service discovery: endpoints.md
      - Leaders and switchovers: switchover.md
      - DNS: dns.md
      - Web page: web-page.md
      - Many services: multi-service.md
      - Security: security.md
      - Encryption at rest: encryption.md
      - Encrypted disks: encrypted-disks.md
      - Guardrails: guardrails.md
      - Signed images: signed-images.md
      - Compliance: compliance.md
      - Uninstalling: uninstalling.md
  - Fix it:
      - Troubleshooting: troubleshooting.md
      - Runbooks: runbooks.md
      - Replacing instances: replacing.md
      - Disaster recovery: disaster-recovery.md
  - Look up:
      - Command line: cli.md
      - Files and units: files.md
      - HTTP API: api.md
      - Benchmarks: benchmarks.md
      - Architecture: architecture.md
      - Testing: testing.md
      - A playground like DC/OS: playground.md
      - Changelog: changelog.md
  - Decisions:
      - Own wire instead of pymesos: decisions/0001-own-wire-instead-of-pymesos.md
      - One executor for each pod instance: decisions/0002-one-executor-of-our-own-per-pod-instance.md
      - One Mustache renderer: decisions/0003-one-mustache-renderer-of-our-own.md
      - Offers tell what is reserved: decisions/0004-offers-tell-what-is-reserved.md
      - The executor unpacks archives: decisions/0005-the-executor-unpacks-archives.md
      - A takeover does not update: decisions/0006-a-takeover-does-not-update.md
      - pymesos on our connection: decisions/0007-pymesos-on-our-connection.md
      - The storage fences replicated volumes: decisions/0008-the-storage-fences-replicated-volumes.md
      - Each volume has its own key: decisions/0009-each-volume-has-its-own-key.md
      - The core enforces the policy: decisions/0010-the-core-enforces-the-policy.md
      - Replicated volumes use fscrypt, too: decisions/0011-replicated-volumes-use-fscrypt-too.md
      - Executors run probes and end faults: decisions/0012-executors-run-probes-and-end-faults.md

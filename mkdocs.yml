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
extra_css: [site.css]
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
# Messages of released versions name these paths. Each is a link to today's page.
not_in_nav: |
  /dns.md
  /migrating.md
  /security.md
  /upgrading.md
nav:
  - Holdfast: index.md
  - Start:
      - Quick start: start/quickstart.md
      - Run a Docker image: start/docker-image.md
      - Write your own service: start/tutorial.md
  - Understand:
      - understand/concepts.md
      - understand/availability.md
      - understand/choosing-volumes.md
      - understand/glossary.md
      - understand/limits.md
      - understand/questions.md
  - Install:
      - Checking a cluster: install/doctor.md
      - Installing: install/installing.md
      - Installing on DC/OS: install/dcos.md
      - Runtimes: install/runtimes.md
      - Many services: install/multi-service.md
      - Production checklist: install/production-checklist.md
      - Upgrading: install/upgrading.md
      - Upgrade notes: install/upgrade-notes.md
      - Downgrading: install/downgrading.md
      - Uninstalling: install/uninstalling.md
      - From Marathon: install/marathon.md
      - Adopting a running service: install/adopting.md
      - Migrating by a copy: install/migrating.md
  - Operate:
      - operate/updates.md
      - operate/maintenance.md
      - operate/switchover.md
      - operate/endpoints.md
      - operate/plans.md
  - Storage:
      - storage/volumes.md
      - storage/replicated-volumes.md
      - storage/storage-classes.md
  - Backups:
      - backups/backups.md
      - backups/restoring.md
      - backups/backup-retention.md
      - backups/backup-repositories.md
  - Monitor:
      - monitor/monitoring.md
      - monitor/notifications.md
      - monitor/drills.md
  - Secure:
      - secure/security.md
      - secure/encryption.md
      - secure/guardrails.md
      - secure/signed-images.md
  - Repair:
      - repair/troubleshooting.md
      - repair/replacing.md
      - repair/disaster-recovery.md
      - Runbooks: runbooks.md
  - Ready-made services:
      - Running a ready-made service: services/services.md
      - PostgreSQL backups: services/postgres-backups.md
      - PostgreSQL standby site: services/postgres-standby.md
      - Cassandra: services/cassandra.md
      - Ceph: services/ceph.md
      - etcd: services/etcd.md
      - HDFS: services/hdfs.md
      - Kafka: services/kafka.md
      - MariaDB Galera Cluster: services/mariadb-galera.md
      - NATS: services/nats.md
      - PostgreSQL: services/postgres.md
      - Importing into PostgreSQL: services/postgres-import.md
      - RabbitMQ: services/rabbitmq.md
      - Redis: services/redis.md
      - Redis with Sentinel: services/redis-sentinel.md
      - SeaweedFS: services/seaweedfs.md
      - ZooKeeper: services/zookeeper.md
      - Compared with Kubernetes operators: services/operator-comparison.md
  - Reference:
      - Command line: reference/cli.md
      - Commands: reference/commands.md
      - HTTP API: reference/api.md
      - API routes: reference/routes.md
      - Running the scheduler: reference/operations.md
      - Scheduler options: reference/options.md
      - Concurrent operations: reference/concurrent-operations.md
      - Timers: reference/timers.md
      - Support matrix: reference/support-matrix.md
      - Compatibility with dcos-commons: reference/dcos-commons.md
      - Files and units: reference/files.md
      - Machines and states: reference/states.md
      - Frameworks for pymesos: reference/pymesos.md
      - The playground: reference/playground.md
      - svc.yml: reference/svc-yml.md
      - Service and pods: reference/svc-yml/pods.md
      - Settings: reference/svc-yml/settings.md
      - Downloads: reference/svc-yml/downloads.md
      - Tasks: reference/svc-yml/tasks.md
      - Resources and volumes: reference/svc-yml/resources.md
      - Containers and networks: reference/svc-yml/containers.md
      - Pulling images: reference/svc-yml/pulling.md
      - Plans and hooks: reference/svc-yml/plans.md
      - Failures and disruption: reference/svc-yml/failures.md
      - Drills: reference/svc-yml/drills.md
      - Changing a service: reference/svc-yml/changes.md
      - Features in detail:
          - reference/features/storage.md
          - reference/features/backups.md
          - Backup tools: reference/features/backup-tools.md
          - reference/features/policy.md
      - Benchmarks: benchmarks.md
      - Changelog: changelog.md
  - For contributors:
      - Architecture: architecture.md
      - Testing: testing.md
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
      - The executor translates OCI manifests: decisions/0013-the-executor-translates-oci-manifests.md
      - restic keeps the receipts of backup tools: decisions/0014-restic-keeps-the-receipts-of-backup-tools.md
      - Each volume has a stamp: decisions/0015-each-volume-has-a-stamp.md

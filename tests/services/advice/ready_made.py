"""The ready-made services whose advice is tested, with the clients of their own tests."""

import base64
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from typing import ClassVar

import psycopg
import pymysql
import requests
from kafka.errors import KafkaError
from kazoo.client import KazooClient
from nats.errors import Error as NatsError
from redis import Redis, RedisError

from tests.services import (
    harness,
    kafka_clients,
    nats_software,
    test_etcd_cluster,
    test_kafka,
    test_mariadb_galera,
    test_nats,
    test_rabbitmq,
    test_redis_sentinel,
    test_zookeeper,
    zookeeper_software,
)
from tests.services.advice.subject import ReadyMade
from tests.services.harness import Write


class Etcd(ReadyMade):
    kind = pod = "etcd"
    programs = ("etcd", "etcdctl")
    authority = ""
    errors = (requests.RequestException,)
    data_files, damage_error = "etcd/member/snap/db", "invalid database"
    bad_setting = "TASKCFG_ALL_ETCD_SNAPSHOT_COUNT=many"
    setting_error = "invalid value .*many.* for ETCD_SNAPSHOT_COUNT"

    def settings(self):
        return {"NODE_CPUS": "0.5", "NODE_MEM": "128", "NODE_DISK": "256"}

    def writing(self):
        return test_etcd_cluster.writing(self.service)

    def victim(self):
        return test_etcd_cluster.leader(self.service)

    def copies(self):
        def numbers(host):
            everything = {"key": "number/", "range_end": "number0"}
            found = test_etcd_cluster.ask(f"{host}:2379", "kv/range", **everything)["kvs"]
            return {int(base64.b64decode(each["key"]).partition(b"/")[2]) for each in found}

        return {name: numbers(host) for name, host in self.hosts().items()}


class Postgres(ReadyMade):
    kind = pod = "postgres"
    programs = ("patroni", "pg_lsclusters")
    secrets: ClassVar = {"superuser": "first-password", "patroni": "second-password"}
    authority = "member.ca"
    errors = (psycopg.Error, OSError)
    data_files = "postgres/global/pg_control"
    damage_error = "system ID|incorrect checksum in control file|pg_controldata"
    bad_setting, setting_error = "TASKCFG_ALL_PATRONI_LOG_LEVEL=LOUD", "Unknown level: 'LOUD'"

    def settings(self):
        return {"NODE_CPUS": "0.5", "NODE_MEM": "512", "NODE_DISK": "512", "MAX_CONNECTIONS": "30"}

    def connected(self, host):
        login = {"user": "postgres", "password": self.secrets["superuser"]}
        trust = {"sslmode": "verify-ca", "sslrootcert": str(self.trusted)}
        return psycopg.connect(host=host, **login, **trust, connect_timeout=2, autocommit=True)

    def primary(self):
        addresses = self.get("endpoints/primary").get("address")
        if not addresses:
            raise ConnectionError("there is no primary")
        return addresses[0].partition(":")[0]

    def prepare(self):
        self.service.wait_for(
            "there is a primary", lambda: self.get("endpoints/primary")["address"]
        )
        with self.connected(self.primary()) as client:
            client.execute("CREATE TABLE numbers (number int PRIMARY KEY)")

    @contextmanager
    def writing(self) -> Iterator[Write]:
        with self.connected(self.primary()) as client:
            yield lambda number: client.execute("INSERT INTO numbers VALUES (%s)", (number,))

    def victim(self):
        return {host: name for name, host in self.hosts().items()}[self.primary()]

    def copies(self):
        def numbers(host):
            with self.connected(host) as client:
                return {number for (number,) in client.execute("TABLE numbers")}

        return {name: numbers(host) for name, host in self.hosts().items()}


class RedisSentinel(ReadyMade):
    kind, pod = "redis-sentinel", "redis"
    programs = ("redis-server",)
    secrets: ClassVar = {"password": test_redis_sentinel.PASSWORD}
    errors = (RedisError, OSError)
    data_files, damage_error = "appendonlydir/*.incr.aof", "Bad file format"
    bad_setting, setting_error = "SETTINGS=maxmemory-policy=never", "FATAL CONFIG FILE ERROR"

    def settings(self):
        return {"NODE_CPUS": "0.2", "NODE_MEM": "64", "NODE_DISK": "128"}

    def writing(self):
        return test_redis_sentinel.writing(self.service)

    def victim(self):
        return test_redis_sentinel.leader(self.service)

    def copies(self):
        def numbers(host):
            with Redis(host, **test_redis_sentinel.access_to(self.service)) as client:
                return set(map(int, client.smembers(test_redis_sentinel.NUMBERS)))

        return {name: numbers(host) for name, host in self.hosts().items()}


class ZooKeeper(ReadyMade):
    kind = pod = "zookeeper"
    programs = ("java", "mvn")
    secrets: ClassVar = {"super": "a-password"}
    errors = test_zookeeper.ERRORS
    data_files, damage_error = "version-2/log.*", "invalid magic number"
    bad_setting, setting_error = "SETTINGS=maxSessionTimeout=long", "Invalid config"

    def settings(self):
        return {
            **{"NODE_CPUS": "0.5", "NODE_MEM": "384", "NODE_DISK": "256"},
            "JVM_OPTIONS": "-XX:+UseSerialGC",
            "ZOOKEEPER_URI": str(zookeeper_software.archive()),
        }

    def prepare(self):
        with test_zookeeper.connected(self.service) as client:
            client.create("/numbers")

    def writing(self):
        return test_zookeeper.writing(self.service)

    def victim(self):
        return test_zookeeper.leader(self.service)

    def copies(self):
        def numbers(address):
            client = KazooClient(address, use_ssl=True, ca=str(self.trusted))
            try:
                client.start(timeout=10)
                return set(map(int, client.get_children("/numbers")))
            finally:
                client.stop()
                client.close()

        return {each: numbers(each) for each in self.get("endpoints/secure")["address"]}


class Kafka(ReadyMade):
    kind = pod = "kafka"
    programs = ("java", "mvn")
    secrets: ClassVar = {"password": kafka_clients.PASSWORD}
    authority = "broker.ca"
    errors = (KafkaError, OSError)
    # Kafka repairs a damaged segment by itself: it cuts the segment off, and copies the rest.
    data_files = "logs/replication-offset-checkpoint"
    damage_error = "Error while reading checkpoint file"
    bad_setting = "TASKCFG_KAFKA_KAFKA_NUM_IO_THREADS=0"
    setting_error = "Invalid value 0 for configuration num.io.threads"

    def settings(self):
        return kafka_clients.settings()

    def prepare(self):
        harness.wait_complete(self.service, "upkeep")
        test_kafka.create(self.service, kafka_clients.TOPIC, 1, 3)

    def writing(self):
        return kafka_clients.sending(kafka_clients.access(self.service))

    def partition(self, expression):
        partition = f"admin.partitions[admin.keys_of({kafka_clients.TOPIC!r})[0]]"
        return kafka_clients.inside(self.service, "kafka-0", expression.format(partition))

    def victim(self):
        return f"kafka-{self.partition('{}.leader')}"

    def copies(self):
        """Only the leader serves a consumer. It knows which brokers have all its messages."""
        in_sync = self.partition("{}.in_sync")
        numbers = set(kafka_clients.received(kafka_clients.access(self.service)).values())
        return {f"kafka-{broker}": numbers for broker in in_sync}


class Nats(ReadyMade):
    kind = pod = "nats"
    secrets: ClassVar = {"password": test_nats.PASSWORD, "system": "another-password"}
    errors = (NatsError, OSError)
    data_files, damage_error = "jetstream/**/*.*", "(?i)checksum|corrupt"
    bad_setting, setting_error = "SETTINGS=max_paylod=4MB", 'unknown field "max_paylod"'

    def settings(self):
        small = {"NODE_CPUS": "0.3", "NODE_MEM": "128", "NODE_DISK": "256"}
        return small | {"NATS_URI": str(nats_software.archive())}

    def prepare(self):
        name = test_nats.STREAM
        with test_nats.connected(self.service) as (runner, stream):
            runner.run(stream.add_stream(name=name, subjects=[name], num_replicas=3))

    def writing(self):
        return test_nats.publishing(self.service)

    def victim(self):
        """A replaced server has the name of its instance and a suffix."""
        return "-".join(str(test_nats.group(self.service).leader).split("-")[:2])

    def copies(self):
        """One server serves a consumer. The leader knows which servers have all its messages."""
        group, numbers = test_nats.group(self.service), test_nats.stored(self.service)
        current = [each.name for each in group.replicas or () if each.current]
        return dict.fromkeys((group.leader, *current), numbers)


class RabbitMq(ReadyMade):
    kind = pod = "rabbitmq"
    programs = ("rabbitmqctl",)
    secrets: ClassVar = {"password": test_rabbitmq.PASSWORD, "cookie": "another-password"}
    errors = test_rabbitmq.ERRORS
    data_files, damage_error = "database/**/quorum/*/*.wal", "unknown_wal_file_format"
    bad_setting, setting_error = "SETTINGS=channel_max=many", "failed_to_prepare_configuration"

    def settings(self):
        return {"NODE_CPUS": "0.5", "NODE_MEM": "384", "NODE_DISK": "512"}

    def prepare(self):
        self.consumed: set[int] = set()
        test_rabbitmq.declare(self.service, test_rabbitmq.NUMBERS, "quorum")
        test_rabbitmq.await_copies(self.service, test_rabbitmq.NUMBERS)

    def writing(self):
        return test_rabbitmq.publishing(self.service, test_rabbitmq.NUMBERS)

    def victim(self):
        return test_rabbitmq.leader(self.service)

    def copies(self):
        """Only the leader serves a consumer, which takes the messages out of the queue."""
        online = test_rabbitmq.instances(test_rabbitmq.told(self.service).get("online", []))
        self.consumed |= test_rabbitmq.stored(self.service, test_rabbitmq.NUMBERS)
        return dict.fromkeys(online, self.consumed)


class Galera(ReadyMade):
    kind, pod = "mariadb-galera", "mariadb"
    programs = ("mariadbd", "mariadb-backup")
    secrets: ClassVar = {"password": test_mariadb_galera.PASSWORD}
    errors = (pymysql.Error, OSError)
    data_files, damage_error = "mysql/ibdata1", "Plugin 'InnoDB' .* failed"
    bad_setting, setting_error = "SETTINGS=max_conections=77", "unknown variable 'max_conections"

    def settings(self):
        return {"NODE_CPUS": "0.4", "NODE_MEM": "256", "NODE_DISK": "512"}

    def prepare(self):
        self.service.wait_for("there is a primary", self.victim)
        with test_mariadb_galera.connected(self.service) as client, client.cursor() as cursor:
            cursor.execute("CREATE DATABASE IF NOT EXISTS test")
            cursor.execute("CREATE TABLE test.numbers (number INT PRIMARY KEY)")

    def writing(self):
        return test_mariadb_galera.inserting(self.service)

    def victim(self):
        return test_mariadb_galera.primary(self.service)

    def copies(self):
        def numbers(host):
            trust = ssl.create_default_context(cafile=self.trusted)
            login = {"user": "root", "password": self.secrets["password"], "ssl": trust}
            with pymysql.connect(host=host, **login, read_timeout=10) as client:
                cursor = client.cursor()
                cursor.execute("SELECT number FROM test.numbers")
                return {number for (number,) in cursor.fetchall()}

        return {name: numbers(host) for name, host in self.hosts().items()}


READY_MADE = (Etcd, Nats, RedisSentinel, Postgres, ZooKeeper, Galera, Kafka, RabbitMq)

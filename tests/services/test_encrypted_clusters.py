"""With ENCRYPTION, what a client writes to a ready-made cluster is on no agent's disk in plain
text: neither after a backup or a restore, nor after a crash.
"""

import io
import json
import os
import re
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest
import requests
from kafka import KafkaProducer, TopicPartition
from minio.datatypes import PostPolicy

from holdfast_playground import faults
from holdfast_playground.cluster import ClusterSpec
from tests.cluster.running_service import holdfast, wait_until
from tests.cluster.test_disks import disk, scalar
from tests.cluster.test_encrypted_disks import cut_power
from tests.loop_disks import mounted, needs_loop_disks
from tests.services import (
    cassandra_software,
    harness,
    kafka_clients,
    kafka_software,
    seaweedfs_software,
    test_cassandra,
    test_ceph,
    test_hdfs,
    test_rabbitmq,
    test_seaweedfs,
    test_zookeeper,
    zookeeper_software,
)
from tests.services.harness import assert_nowhere, assert_stays_secret, encrypted, new_marker

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800), needs_loop_disks]

THREE = ClusterSpec(agents=3)
PORTS = {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 2182, "end": 32000}]}}


@contextmanager
def with_whole_disks(folder, agents, megabytes, each_has=1):
    """Yield a cluster whose agents have MOUNT disks, and a check that these lack a marker."""
    with ExitStack() as stack:
        tops = (folder / f"mount-{number}" for number in range(agents * each_has))
        disks = [stack.enter_context(mounted(t.with_suffix(".image"), t, megabytes)) for t in tops]
        usual = [scalar("cpus", 4), scalar("mem", 8192), scalar("disk", 6144), PORTS]
        whole = [disk("MOUNT", each.top, megabytes * 0.9) for each in disks]
        resources = (usual + whole[number::agents] for number in range(agents))
        settings = tuple({"MESOS_RESOURCES": json.dumps(each)} for each in resources)

        def assert_on_none(marker):
            assert [each.image for each in disks if each.shows(marker.encode())] == []

        yield ClusterSpec(agents=agents, agent_settings=settings), assert_on_none


def files_with(service, instance, marker, volume="data"):
    """Return the files of a volume in which its server sees the marker."""
    search = ("sh", "-c", f"grep -rlF -f - {volume}/ || [ $? = 1 ]")
    return holdfast(service.url, "exec", instance, "-i", "--", *search, given=marker).split()


def crash(service, instance, task):
    """Let the Java of an instance crash. Return its report, which must be in the volume."""
    inside = ("exec", instance, task, "--", "sh", "-c")
    find = "for each in $(pgrep -x java); do [ ! /proc/$each/cwd -ef . ] || echo $each; done"
    (java,) = holdfast(service.url, *inside, find).split()
    former = harness.running_tasks(service, instance)
    # The session may end with the task, before it has told an exit code.
    command = (sys.executable, "-m", "holdfast_cli.main", "--url", service.url)
    subprocess.run((*command, *inside, f"kill -SEGV {java}"), check=False, timeout=120)
    service.wait_for(
        "it runs again",
        lambda: len(harness.running_tasks(service, instance) - former) == len(former),
    )
    return holdfast(service.url, *inside, "cat data/hs_err*")


@harness.needs("java", "restic")
def test_zookeeper_leaves_nothing_plain(tmp_path):
    settings = {"NODE_MEM": "384", "NODE_DISK": "256", "JVM_OPTIONS": kafka_clients.QUICK}
    settings["ZOOKEEPER_URI"] = str(zookeeper_software.archive())
    settings["SETTINGS"] = "preAllocSize=1024"
    marker = new_marker()
    with encrypted("zookeeper", tmp_path, settings, {"super": "a password"}, THREE) as service:
        with test_zookeeper.connected(service) as client:
            client.create("/secret", marker.encode())
        assert_stays_secret(service, marker, restore=False)
        assert files_with(service, "zookeeper-0", marker)
        with test_zookeeper.connected(service) as client:
            assert client.get("/secret")[0] == marker.encode()
        assert "SIGSEGV" in crash(service, "zookeeper-1", "server")
        assert_nowhere(service, marker)


def send(service, marker):
    with closing(KafkaProducer(**kafka_clients.access(service), acks="all")) as producer:
        producer.send("secrets", marker.encode()).get(60)


def first_message(service):
    with kafka_clients.reader(kafka_clients.access(service)) as consumer:
        consumer.assign([TopicPartition("secrets", 0)])
        (messages,) = wait_until("a message comes", lambda: consumer.poll(500), 120).values()
        return messages[0].value.decode()


def one_broker(version):
    copies = dict.fromkeys(("NODE_COUNT", "REPLICATION_FACTOR", "MIN_INSYNC_REPLICAS"), "1")
    return kafka_clients.settings(version) | copies


@harness.needs("java", "mvn", "restic")
def test_kafka_leaves_nothing_plain(tmp_path):
    """Its backups are made by a pod without volumes, and the broker has a whole disk."""
    settings = one_broker(kafka_software.KRAFT) | {"NODE_DISK_TYPE": "MOUNT"}
    secrets, marker = {"password": kafka_clients.PASSWORD}, new_marker()
    with (
        with_whole_disks(tmp_path, 1, 1024) as (spec, assert_on_none),
        encrypted("kafka", tmp_path, settings, secrets, spec) as service,
    ):
        send(service, marker)
        assert files_with(service, "kafka-0", marker)
        assert_stays_secret(service, marker, restore=False)
        kafka_clients.inside(
            service, "kafka-0", "bool(admin.ask('DeleteTopics', names=['secrets']))"
        )
        restore_by_client(service)
        assert first_message(service) == marker
        assert "SIGSEGV" in crash(service, "controller-0", "server")
        assert_nowhere(service, marker)
        assert_on_none(marker)


@harness.needs("java", "mvn", "restic")
def test_kafka_without_kraft_leaves_nothing_plain(tmp_path):
    settings, marker = one_broker(kafka_software.ZOOKEEPER), new_marker()
    secrets = {"password": kafka_clients.PASSWORD}
    with encrypted("kafka", tmp_path, settings, secrets, ClusterSpec(agents=1)) as service:
        send(service, marker)
        assert_stays_secret(service, marker)
        assert files_with(service, "kafka-0", marker)
        assert first_message(service) == marker
        assert "SIGSEGV" in crash(service, "kafka-0", "broker")
        assert_nowhere(service, marker)


def restore_by_client(service):
    (backup,) = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
    holdfast(service.url, "restore", backup["id"], "--yes", "--watch", "--timeout", "400")


@harness.needs("java", "restic")
def test_cassandra_leaves_nothing_plain(tmp_path):
    settings = test_cassandra.SMALL | {"CASSANDRA_URI": str(cassandra_software.archive())}
    settings["NODE_DISK_TYPE"] = "MOUNT"
    secrets, marker = {"password": test_cassandra.PASSWORD}, new_marker()
    with (
        with_whole_disks(tmp_path, 3, 2048) as (spec, assert_on_none),
        encrypted("cassandra", tmp_path, settings, secrets, spec) as service,
    ):
        with test_cassandra.connected(service, 60) as node:
            copies = test_cassandra.copies("datacenter1", 3)
            node.query(f"CREATE KEYSPACE shop WITH replication = {copies}")
            node.query(
                "CREATE TABLE shop.secrets (n int PRIMARY KEY, value text)"
                " WITH compression = {'enabled': false}"
            )
            insert = f"INSERT INTO shop.secrets (n, value) VALUES (1, '{marker}')"
            wait_until("all have it", lambda: succeeds(node, insert), 150)
        assert_stays_secret(service, marker, restore=False)
        assert any("sstables" in path for path in files_with(service, "cassandra-0", marker))
        assert (
            test_cassandra.value(service, "cassandra-0", "SELECT value FROM shop.secrets") == marker
        )
        report = crash(service, "cassandra-2", "server")
        assert_nowhere(service, marker)
        assert_on_none(marker)
        assert re.search(r"HeapDumpOnOutOfMemoryError += false ", report)
        assert re.search(r"HeapDumpPath += data ", report)
        of_audit = "audit_logging_options.audit_logs_dir"
        assert test_cassandra.setting(service, "cassandra-0", of_audit).endswith("data/audit")


def succeeds(node, statement):
    return test_cassandra._succeeds(node, statement, test_cassandra.ALL)


@harness.needs("java", "restic")
def test_hdfs_leaves_nothing_plain(tmp_path):
    """A data node takes no block with less than 2 GB free."""
    settings, marker = test_hdfs.settings() | {"DATA_DISK_TYPE": "MOUNT"}, new_marker()
    with (
        with_whole_disks(tmp_path, 3, 4096) as (spec, assert_on_none),
        encrypted("hdfs", tmp_path, settings, {}, spec) as service,
    ):
        dfs = (service.url, "exec", "client-0", "-i", "--", "./hdfs", "dfs")
        holdfast(*dfs, "-put", "-", "/secret", given=marker)
        assert any(files_with(service, f"data-{index}", marker) for index in (0, 1))
        assert_stays_secret(service, marker, restore=False)
        restore_by_client(service)
        assert holdfast(*dfs, "-cat", "/restored-*/secret", given="") == marker
        assert "SIGSEGV" in crash(service, "journal-0", "node")
        assert_nowhere(service, marker)
        assert_on_none(marker)


@harness.needs("rabbitmqctl", "restic")
def test_rabbitmq_leaves_nothing_plain(tmp_path):
    settings = {"NODE_CPUS": "0.5", "NODE_MEM": "384", "NODE_DISK": "512"}
    secrets, marker = {"password": test_rabbitmq.PASSWORD, "cookie": "another"}, new_marker()
    with encrypted("rabbitmq", tmp_path, settings, secrets, THREE) as service:
        with test_rabbitmq.connected(service) as channel:
            channel.queue_declare("secrets", durable=True, arguments={"x-queue-type": "quorum"})
            channel.basic_publish("", "secrets", marker.encode(), test_rabbitmq.PERSISTENT)
            wait_until("it is stored", lambda: files_with(service, "rabbitmq-0", marker), 60)
        asked = "application:get_env(mnesia, core_dir)."
        assert test_rabbitmq.rabbitmqctl(service, "eval", asked) == '{ok,"data"}\n'
        assert_stays_secret(service, marker, restore=False)
        assert files_with(service, "rabbitmq-0", marker)
        with test_rabbitmq.connected(service) as channel:
            bodies = []
            channel.basic_consume("secrets", lambda *given: bodies.append(given[-1]))
            assert wait_until("it is delivered", lambda: bodies, 60) == [marker.encode()]


@harness.needs("etcd", "etcdctl", "restic")
@pytest.mark.filterwarnings("ignore:.*utcnow:DeprecationWarning:minio")  # when it signs the form
def test_seaweedfs_leaves_nothing_plain(tmp_path):
    """The marker is also in the metadata of an object, which a backup writes to files."""
    settings = {"NODE_CPUS": "0.3", "NODE_DISK": "1536", "META_DISK": "256"}
    settings |= {"WEED_URI": str(seaweedfs_software.archive()), "NODE_DISK_TYPE": "MOUNT"}
    marker = new_marker()
    content = os.urandom(1 << 16) + marker.encode() + os.urandom(6 << 20)
    with (
        with_whole_disks(tmp_path, 3, 2048, each_has=2) as (spec, assert_on_none),
        encrypted(
            "seaweedfs", tmp_path, settings, {"secret-key": test_seaweedfs.KEY}, spec
        ) as service,
    ):
        gateway = test_seaweedfs.patient(service)
        gateway.make_bucket("secrets")
        about = {"about": marker}
        gateway.put_object("secrets", "put", io.BytesIO(content), len(content), metadata=about)
        for volume in ("data", "objects"):
            assert any(files_with(service, f"seaweedfs-{i}", marker, volume) for i in (0, 1))
        assert_stays_secret(service, marker)
        assert_on_none(marker)
        gateway = test_seaweedfs.patient(service)
        with gateway.get_object("secrets", "put") as answer:
            assert answer.data == content
        post_form(service, gateway, content)
        assert_nowhere(service, marker)


def post_form(service, gateway, content):
    """Upload as a browser does. The gateway buffers a form of more than 5 MB in a file."""
    policy = PostPolicy("secrets", datetime.now(UTC) + timedelta(hours=1))
    policy.add_equals_condition("key", "posted")
    form = {**gateway.presigned_post_policy(policy), "key": "posted"}
    trust = str(harness.authority(service, "seaweedfs-0", "server.ca"))
    url = f"https://{test_seaweedfs.gateways(service)[0]}/secrets"
    requests.post(url, form, files={"file": content}, verify=trust, timeout=120).raise_for_status()


def cut_power_of_all(cluster):
    agents = cluster.agents
    for agent in agents:
        faults.machine_freeze(cluster, agent.number)
    for agent in agents:
        cut_power(cluster, agent)
    for agent in agents:
        cluster.agent_start(agent.number)
    cluster.wait_for_agents([agent.number for agent in agents])


@harness.needs("ceph-mon", "ceph-mgr", "ceph-osd", "rados")
def test_ceph_leaves_nothing_plain(tmp_path):
    """BlueStore asks for direct I/O, and gets the page cache. A power cut must lose nothing."""
    # Not `encrypted`: its disks take each write at once, also one that Ceph has not synced.
    settings, marker = test_ceph.SMALL | {"ENCRYPTION": "true"}, new_marker()
    spec = ClusterSpec(agents=3, agent_disk_mb=8192)
    with harness.deployed("ceph", tmp_path, settings, test_ceph.SECRETS, spec) as service:
        harness.paste(service, tmp_path)
        rados = partial(test_ceph.client, service, "rados", "--pool", test_ceph.POOL)
        store = ("exec", "mon-0", "-i", "--", "python3", "ceph_keys.py", "ceph", "config-key")
        holdfast(service.url, *store, "set", "secret", "-i", "-", given=marker)
        content = marker.encode() * 20_000
        rados("put", "secret", "-", given=content)
        former = harness.running_tasks(service)
        cut_power_of_all(service.cluster)
        service.wait_for(
            "it serves again",
            lambda: service.is_well() and former.isdisjoint(harness.running_tasks(service)),
        )
        assert rados("get", "secret", "-") == content
        assert files_with(service, "mon-0", marker)
        assert "data/osd/block" in files_with(service, "osd-0", marker)
        assert_nowhere(service, marker)

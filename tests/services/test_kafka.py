"""services/kafka on a real cluster: no acknowledged message is lost, whatever happens."""

import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
import requests
from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import KafkaError
from kafka.structs import OffsetAndMetadata
from kazoo.client import KazooClient

from holdfast_playground.cluster import Cluster, ClusterSpec
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.collecting import files
from tests.services import harness, kafka_software, looks
from tests.services.harness import DEPLOY_SECONDS, Service, Write, Writes, said, wait_complete

SERVICE = Path(__file__).parents[2] / "services/kafka/svc.yml"
FORMER = Path(__file__).parents[1] / "definitions/kafka/svc.yml"
TOPIC = "orders"
PASSWORD = "päss # 'word\" \\ +:,;=$x/"
"""Such characters broke the JAAS configuration of kafka-gitops (43), camel-kamelets (2972),
kloadgen (303) and kafka-ui (2116)."""
BROKERS = """
import json, struct, broker, instance
answer = broker.exchange(instance.HOST, struct.pack(">hhihi?", 3, 5, 1, -1, 0, False))
answer.number(), answer.number()
found = [(answer.number(), answer.text(), answer.number(), answer.text())
         for _ in range(answer.number())]
print(json.dumps({id_: host for id_, host, _port, _rack in found}))
"""
"""Prints the address of each broker in the metadata of the sandbox's own."""

pytestmark = harness.needs("java", "micromamba", "restic")


def settings() -> dict[str, str]:
    small = {"NODE_CPUS": "0.5", "NODE_MEM": "512", "NODE_DISK": "600"}
    quick = {"JVM_OPTIONS": "-XX:TieredStopAtLevel=1"}
    return small | quick | {"KAFKA_URI": str(kafka_software.archive())}


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    more = {
        "BACKUP_REPOSITORY": "archive",
        "BACKUP_MEM": "512",
        "RESTORE_KEEP_MESSAGES": "true",
        "TASKCFG_ALL_KAFKA_AUTHORIZER_CLASS_NAME": "kafka.security.auth.SimpleAclAuthorizer",
        "TASKCFG_ALL_KAFKA_TRANSACTION_STATE_LOG_NUM_PARTITIONS": "2",
        "TASKCFG_ALL_KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": "2",
        "TASKCFG_ALL_KAFKA_LOG_SEGMENT_BYTES": "20000",
    }
    folder, spec = tmp_path_factory.mktemp("kafka"), ClusterSpec(agents=4, ping_timeout_seconds=2)
    with harness.deployed(
        "kafka", folder, settings() | more, {"password": PASSWORD}, spec
    ) as service:
        yield service


@pytest.fixture(scope="module")
def cluster(service: Service) -> Cluster:
    return service.cluster


@pytest.fixture
def zookeeper(cluster: Cluster) -> Iterator[KazooClient]:
    with closing(KazooClient(cluster.zookeeper_address, timeout=40)) as client:
        client.start(60)
        yield client
        client.stop()


Access = dict[str, Any]
"""The options of a client."""


def access(service: Scheduler, user: str = "kafka", password: str = PASSWORD) -> Access:
    return {
        "bootstrap_servers": service.get("endpoints/broker")["address"],
        "api_version": (2, 3),
        "security_protocol": "SASL_SSL",
        "ssl_cafile": str(harness.authority(service, "kafka-0", "broker.ca")),
        "sasl_mechanism": "PLAIN" if user == "kafka" else "SCRAM-SHA-512",
        "sasl_plain_username": user,
        "sasl_plain_password": password,
    }


def is_accepted(options: Access, topic: str = "first") -> bool:
    """Return whether a client with these options can send a message."""
    try:
        with closing(KafkaProducer(**options, max_block_ms=8000, enable_idempotence=False)) as one:
            one.send(topic, b"0").get(8)
    except KafkaError:
        return False
    return True


def tool(service: Scheduler, *words: str) -> str:
    """Return the output of one of Kafka's programs, as operators run them."""
    return holdfast(service.url, "exec", "kafka-0", "--", "./kafka", *words)


@contextmanager
def sending(options: Access, topic: str = TOPIC) -> Iterator[Write]:
    """Send numbers, which are acknowledged once all brokers in sync have them."""
    producer = KafkaProducer(
        **options,
        acks="all",
        retries=100,
        retry_backoff_ms=200,
        request_timeout_ms=10000,
        max_block_ms=60000,
    )
    try:
        yield lambda number: producer.send(topic, b"%d" % number).get(60)
    finally:
        # It may keep trying the former address of a replaced broker until its batch expires.
        producer.close(timeout=1)


def reader(options: Access, group: str | None = None) -> "closing[Any]":
    from_start: Any = {"auto_offset_reset": "earliest", "enable_auto_commit": False}
    return closing(KafkaConsumer(**options, **from_start, group_id=group))


def received(options: Access, topic: str = TOPIC, group: str | None = None) -> dict[int, int]:
    """Return the messages that a new consumer gets, by offset."""
    found: dict[int, int] = {}
    with reader(options, group) as consumer:
        partitions = [TopicPartition(topic, 0)]
        consumer.assign(partitions)
        (end,) = consumer.end_offsets(partitions).values()

        def has_all() -> bool:
            for messages in consumer.poll(500).values():
                found.update({each.offset: int(each.value) for each in messages})
            return bool(consumer.position(partitions[0]) >= end)

        wait_until(f"all {end} messages of {topic} are read", has_all, 120, every=0)
    return found


def send(service: Scheduler, topic: str, numbers: range) -> dict[int, int]:
    """Return all messages of the topic, after these were added."""
    with sending(access(service), topic) as write:
        for number in numbers:
            write(number)
    return received(access(service), topic)


def ask(service: Scheduler, instance: int, action: str) -> dict[str, Any]:
    """Ask the disruption check of another broker whether the instance may be stopped."""
    address = service.get("endpoints/metrics")["address"][(instance + 1) % 3]
    question = {"pod": f"kafka-{instance}", "action": action}
    answer: dict[str, Any] = requests.post(f"http://{address}/may-stop", json=question).json()
    return answer


def wait_until_replicated(service: Scheduler) -> None:
    def is_whole(address: str) -> bool:
        lines = requests.get(f"http://{address}/metrics").text.splitlines()
        weak = {line[-1] for line in lines if "under_replicated" in line}
        return "kafka_brokers 3" in lines and weak == {"0"}

    addresses = service.get("endpoints/metrics")["address"]
    wait_until("all copies are in sync", lambda: all(map(is_whole, addresses)), DEPLOY_SECONDS)


def change_volumes(service: Service, *command: str) -> str:
    """Type a command that gives all brokers other volumes; return one of the former ones."""
    former = harness.change_volumes(service, *command)
    wait_until_replicated(service)
    return former


def back_up(service: Service) -> str:
    """Back up all brokers; return the id of the backup of kafka-1."""
    holdfast(service.url, "backup", "now", "nightly")
    wait_complete(service, "backup-nightly")
    backups = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
    return str(next(each["id"] for each in backups if each["instance"] == "kafka-1"))


def chroot_of(zookeeper: KazooClient, root: str) -> str:
    chroot, _ = zookeeper.get(f"{root}/restored")
    return f"{root}/restored/{chroot.decode()}"


def logs(service: Service, instance: str) -> Path:
    (volume,) = service.instances()[instance]["volumes"]
    pattern = f"agent-*/agents/0/work/volumes/roles/*/{volume['id']}/logs"
    (folder,) = files(pattern, service.cluster.directory)
    return folder


def segments(service: Service, instance: str, topic: str) -> list[Path]:
    return files(f"{topic}-0/*.log", logs(service, instance))


def faults(service: Service, instance: str) -> dict[str, str]:
    """Return the faults that the instance finds now, without their grace times."""
    script = ("python3", "-c", looks.script("kafka_alerts"))
    return dict(looks.found(holdfast(service.url, "exec", instance, "metrics", "--", *script)))


def has_topic(service: Service, instance: str, topic: str) -> bool:
    return (logs(service, instance) / f"{topic}-0").exists()


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_ready_brokers_replicate_and_none_is_removed_with_partitions(
    service: Service, zookeeper: KazooClient
) -> None:
    def resize(count: int) -> None:
        variables = {**service.settings, "NODE_COUNT": str(count)}
        holdfast(service.url, "update", "start", str(SERVICE), "--yes", variables=variables)

    def write(path: str, partitions: object) -> None:
        node = json.dumps({"version": 1, "partitions": partitions}).encode()
        zookeeper.create(f"/{service.name}/{path}", node)

    with looks.calm(service):
        resize(4)
        wait_until("it is ready", lambda: len(service.instances()) == 4 and service.is_well(), 240)
        write("brokers/topics/spread", {"0": [0, 1, 2, 3]})
        send(service, "spread", range(3))
    assert not faults(service, "kafka-0")
    assert "spread" in holdfast(service.url, "connect", "--", "topics", "--list").split()
    copies = {segments(service, name, "spread")[0].read_bytes() for name in service.instances()}
    assert len(copies) == 1
    assert copies != {b""}

    # Without this file the broker refuses to start again.
    (logs(service, "kafka-3") / "meta.properties").unlink()
    wait_until("it may stop", lambda: harness.allows(service, "pod", "restart", "kafka-3"))
    wait_until("it is down", lambda: "are gone from the volume" in said(service, "kafka"), 180)
    resize(3)
    refusal = "the broker is not removed: it still has partitions: 1 (spread-0)"
    wait_until("it is kept", lambda: refusal in holdfast(service.url, "explain"), 120, every=2)
    assert service.told("plans/decommission")["status"] != "COMPLETE"

    write("admin/reassign_partitions", [{"topic": "spread", "partition": 0, "replicas": [0, 1, 2]}])
    wait_until("it is removed", lambda: "kafka-3" not in service.instances(), 240, every=1)
    wait_until_replicated(service)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(900)
def test_brokers_that_serve_warn_of_faults(service: Service, zookeeper: KazooClient) -> None:
    root, topics = f"/{service.name}", f"/{service.name}/brokers/topics"

    def create(topic: str, *replicas: int) -> None:
        node = json.dumps({"version": 1, "partitions": {"0": replicas}}).encode()
        zookeeper.create(f"{topics}/{topic}", node)

    create("lone", 1)
    create("thin", 1, 9)
    create("deleted", 2, 0, 1)
    sent = send(service, "deleted", range(3))
    shutil.rmtree(logs(service, "kafka-2") / "deleted-0")
    zookeeper.set(f"{root}/controller", b'{"version": 1, "brokerid": 9}')
    looks.await_warning(service, "the files of partition deleted-0 are GONE")
    looks.await_warning(service, "no broker is the controller")
    looks.await_warning(service, "writes with acks=all fail in partition thin-0")
    looks.await_warning(service, "partition lone-0 can be lost with one disk")
    assert "broker 9 does not run" in faults(service, "kafka-0")["absent 9"]

    create("lost", 9)
    state = {"version": 1, "leader": 9, "isr": [9], "leader_epoch": 0, "controller_epoch": 1}
    zookeeper.create(f"{topics}/lost/partitions/0/state", json.dumps(state).encode(), makepath=True)
    zookeeper.delete(f"{root}/controller")
    accept = "--alter --entity-type topics --entity-name lone --add-config min.insync.replicas=1"
    holdfast(service.url, "connect", "--", "configs", *accept.split())
    looks.await_warning(service, "no broker leads partition lost-0")
    assert set(faults(service, "kafka-0")) == {"offline lost-0", "refusing thin-0", "absent 9"}

    for topic in ("lone", "thin", "lost"):
        zookeeper.create(f"{root}/admin/delete_topics/{topic}")
    wait_until("they are deleted", lambda: not has_topic(service, "kafka-1", "thin"))
    wait_until("all of them", lambda: not zookeeper.exists(f"{topics}/lone"))
    for topic in ("thin", "lost"):  # Kafka would wait for broker 9
        for path in ("brokers/topics", "admin/delete_topics"):
            zookeeper.delete(f"{root}/{path}/{topic}", recursive=True)
    zookeeper.delete(f"{root}/controller")
    wait_until("it may stop", lambda: harness.allows(service, "pod", "restart", "kafka-2"))
    wait_until("it has them again", lambda: has_topic(service, "kafka-2", "deleted"), 240)
    service.wait_well(DEPLOY_SECONDS)
    looks.await_calm(service)
    wait_until_replicated(service)
    assert segments(service, "kafka-2", "deleted")[0].stat().st_size
    assert received(access(service), "deleted") == sent


@pytest.mark.slow
def test_the_commands_for_a_first_message_work_as_pasted(service: Service, tmp_path: Path) -> None:
    assert harness.paste(service, tmp_path).endswith("hello\n")
    files = {"kafka.ca", "client.properties", "broker.truststore", "broker.address"}
    assert {file.name for file in tmp_path.iterdir()} == files
    assert is_accepted(access(service) | {"ssl_cafile": str(tmp_path / "kafka.ca")})


@pytest.mark.slow
def test_strangers_are_refused(service: Service) -> None:
    right = access(service)
    peers = [address.replace(":9092", ":9093") for address in right["bootstrap_servers"]]
    assert not is_accepted(access(service, password="wrong"))
    assert not is_accepted(right | {"security_protocol": "PLAINTEXT"})
    assert not is_accepted(right | {"security_protocol": "SSL", "bootstrap_servers": peers})
    assert is_accepted(right)
    assert "päss" not in said(service, "kafka") + holdfast(service.url, "logs", "kafka-0")


@pytest.mark.slow
def test_a_broker_with_a_new_password_stays_in_the_cluster(service: Service) -> None:
    """Elsewhere a new password had no effect (bitnami/charts 20357, 27097), or brokers needed the
    former one for each other (24725, 32637)."""
    send(service, "kept", range(1))
    for password in ("changed", PASSWORD):
        former = harness.running_tasks(service, "kafka-1")
        harness.write_secrets(service.log_file.parent, service.name, {"password": password})
        wait_until("it may stop", lambda: ask(service, 1, "restart")["allow"])
        holdfast(service.url, "pod", "restart", "kafka-1", "--watch", "--timeout", "110")
        assert former.isdisjoint(harness.running_tasks(service))
        wait_until_replicated(service)
        options = access(service, password=password)
        options["bootstrap_servers"] = options["bootstrap_servers"][1:2]
        with reader(options) as consumer:
            assert "kept" in consumer.topics()


def set_password(service: Scheduler, user: str, password: str) -> None:
    named = ("--entity-type", "users", "--entity-name", user)
    tool(service, "configs", "--alter", *named, f"--add-config=SCRAM-SHA-512=[password={password}]")


@pytest.fixture(scope="module")
def shop(service: Service) -> Access:
    """A user that may only write to the topic `shop`."""
    set_password(service, "shop", "secret")
    tool(service, "acls", "--add", "--allow-principal=User:shop", "--producer", "--topic=shop")
    return access(service, "shop", "secret")


@pytest.mark.slow
def test_acls_limit_users_but_not_brokers_and_their_checks(service: Service, shop: Access) -> None:
    """Elsewhere brokers refused each other (cp-docker-images 859), and the operator saw no topics
    during a rolling update (strimzi 2590)."""
    send(service, "private", range(1))
    assert is_accepted(shop, "shop")
    assert not is_accepted(shop, "private")
    wait_until_replicated(service)
    assert "still has partitions" in ask(service, 2, "decommission")["reason"]


@contextmanager
def copying(source: Scheduler, target: Scheduler, topic: str) -> Iterator[None]:
    """Copy a topic as the README says, until the context ends."""
    command, kafka = (sys.executable, "-m", "holdfast_cli.main", "--url"), ("--", "./kafka")
    files = subprocess.check_output(
        [*command, source.url, "exec", "kafka-0", *kafka, "client-files"]
    )
    copy = [*command, target.url, "exec", "kafka-0", "-i", *kafka, "copy-topic", topic]
    with subprocess.Popen(copy, stdin=subprocess.PIPE) as process:
        assert process.stdin is not None
        process.stdin.write(files)
        process.stdin.close()
        try:
            yield
        finally:
            process.terminate()


def letters_of(service: Scheduler) -> dict[int, int]:
    return received(access(service), "letters")


def send_transactions(service: Service) -> None:
    """Commit the numbers 1 and 3 in the topic `paid`, and abort 2."""
    with closing(KafkaProducer(**access(service), transactional_id="till")) as producer:
        producer.init_transactions()
        commit, abort = producer.commit_transaction, producer.abort_transaction
        for number, end in enumerate((commit, abort, commit), 1):
            producer.begin_transaction()
            producer.send("paid", b"%d" % number).get(60)
            end()


@pytest.mark.slow
@pytest.mark.timeout(1500)
@pytest.mark.usefixtures("shop")
def test_a_deleted_topic_comes_back_from_a_backup(service: Service, zookeeper: KazooClient) -> None:
    """Restores elsewhere lacked partitions, settings of topics and positions of consumers
    (kafka-backup 32, 86, 75), or met half a message (87)."""
    own = {"min.insync.replicas": "1", "retention.ms": "86400000"}
    assigned = {"0": [1], "1": [2, 0]}
    for path, value in (("config", {"config": own}), ("brokers", {"partitions": assigned})):
        node = json.dumps({"version": 1, **value}).encode()
        zookeeper.create(f"/{service.name}/{path}/topics/single", node)
    single, letters = send(service, "single", range(60)), send(service, "letters", range(100))
    with reader(access(service), "readers") as consumer:
        consumer.commit({TopicPartition("letters", 0): OffsetAndMetadata(40, "", -1)})
    with segments(service, "kafka-1", "single")[-1].open("r+b") as file:
        file.write(file.read()[:20])
    send_transactions(service)
    wait_until_replicated(service)

    busy = Writes(lambda: sending(access(service), "busy"), (KafkaError,))
    with looks.calm(service), busy as writes:
        before = set(writes.acknowledged)
        backup = back_up(service)
        writes.wait_for_more()
    later = received(access(service), "busy")
    zookeeper.create(f"/{service.name}/admin/delete_topics/letters")
    wait_until("it is deleted", lambda: not has_topic(service, "kafka-2", "letters"), 120)
    holdfast(service.url, "backup", "verify")
    wait_complete(service, "verify-nightly")

    def check_restored(restored: Scheduler, root: str) -> None:
        brokers = access(restored)
        committed = received(brokers | {"isolation_level": "read_committed"}, "paid")
        assert list(committed.values()) == [1, 3]
        assert is_accepted(access(restored, "shop", "secret"), "shop"), "users and ACLs are back"
        busy = received(brokers, "busy")
        assert before <= set(busy.values())
        assert busy.items() < later.items()
        assert received(brokers, "single") == single
        assert received(brokers, "letters") == letters
        assert min(received(brokers, "letters", "readers")) == 40
        chroot = chroot_of(zookeeper, root)
        config, topic = (
            json.loads(zookeeper.get(f"{chroot}/{path}/topics/single")[0])
            for path in ("config", "brokers")
        )
        assert config["config"] == own | {"retention.ms": "-1"}
        assert topic["partitions"] == assigned
        assert send(restored, "letters", range(7, 8))[len(letters)] == 7

    former = change_volumes(service, "restore", backup, "--yes-all", "kafka")
    check_restored(service, f"/{service.name}")
    restored = change_volumes(service, "volumes", "restore", former, "--yes")
    assert received(access(service), "busy") == later

    with harness.copied(service, backup, {"password": PASSWORD}) as copy:
        wait_until_replicated(copy)
        check_restored(copy, "/copy")
        send(copy, "busy", range(3))
        with copying(copy, service, "letters"):
            wait_until(
                "the deleted topic is back",
                lambda: has_topic(service, "kafka-2", "letters") and len(letters_of(service)) > 100,
                120,
            )
        assert letters_of(service) == letters_of(copy)
    assert received(access(service), "busy") == later

    change_volumes(service, "volumes", "restore", restored, "--yes")
    assert letters_of(service) == letters | {len(letters): 7}
    change_volumes(service, "restore", backup, "--yes-all", "kafka")
    check_restored(service, f"/{service.name}")
    set_password(service, "shop", "changed")  # in the restored metadata, not in the former
    wait_until("it counts", lambda: is_accepted(access(service, "shop", "changed"), "shop"))

    with segments(service, "kafka-1", "single")[0].open("r+b") as file:
        file.seek(17)  # the checksum of the first batch
        file.write(b"flaw")
    damaged = back_up(service)
    holdfast(service.url, "backup", "verify", damaged)
    wait_until(
        "the trial fails",
        lambda: "damaged: 1 (data/logs/single-0/" in said(service, "kafka"),
        DEPLOY_SECONDS,
        every=1,
    )
    holdfast(service.url, "plan", "stop", "verify-nightly")
    # No broker can be replaced while it has the only copy of a partition.
    chroot = chroot_of(zookeeper, f"/{service.name}")
    zookeeper.create(f"{chroot}/admin/delete_topics/single")
    wait_until(
        "it is deleted", lambda: not zookeeper.exists(f"{chroot}/brokers/topics/single"), 120
    )


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_brokers_move_under_load(service: Service, zookeeper: KazooClient) -> None:
    def known_members(name: str, _host: str) -> dict[str, str]:
        return dict(json.loads(holdfast(service.url, "exec", name, "--", "python3", "-c", BROKERS)))

    def controller() -> str:
        (node, _) = zookeeper.get(f"{chroot}/controller")
        return f"kafka-{json.loads(node)['brokerid']}"

    root = f"/{service.name}"
    is_restored = zookeeper.exists(f"{root}/restored") and zookeeper.get(f"{root}/restored")[0]
    chroot = chroot_of(zookeeper, root) if is_restored else root
    send(service, "moved", range(-1, 0))
    with Writes(lambda: sending(access(service), "moved"), (KafkaError,)) as writes:
        harness.move_all(service, "kafka", writes, known_members, controller)
    wait_until_replicated(service)
    writes.judge("kafka", received(access(service), "moved").values())


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_no_acknowledged_message_is_lost(service: Service) -> None:
    cluster, brokers = service.cluster, access(service)
    for volume in files(
        f"agent-*/agents/0/work/volumes/roles/{service.name}-role/*", cluster.directory
    ):
        (volume / "lost+found").mkdir()  # as on a disk of its own: Kafka refuses it in its logs
    with Writes(lambda: sending(brokers), (KafkaError,)) as writes:
        wait_until("all may stop", lambda: ask(service, 0, "restart")["allow"])
        place = service.instances()["kafka-1"]["agent"]
        number = next(agent.number for agent in cluster.agents if agent.ip == place)
        before = service.task_ids()
        cluster.agent_kill(number)
        writes.wait_for_more()
        answer = ask(service, 2, "restart")
        assert "under-replicated" in answer["reason"], answer
        retention = {"TASKCFG_ALL_KAFKA_LOG_RETENTION_HOURS": "48"}
        holdfast(
            service.url,
            "update",
            "start",
            str(SERVICE),
            variables={**service.settings, **retention},
        )
        writes.note("loss of an agent")
        others = ("kafka-0-broker", "kafka-2-broker")
        assert all(service.task_ids()[name] == before[name] for name in others), "it waits"

        cluster.agent_start(number)
        with looks.calm(service):
            wait_complete(service, "deploy")
        assert not harness.running_tasks(service) & set(before.values())
        writes.note("rolling update")

        cluster.agent_stop(number)  # Mesos misses it, and the broker still runs
        wait_until(
            "the agent is missed", lambda: service.instances()["kafka-1"]["state"] == "unreachable"
        )
        holdfast(service.url, "pod", "replace", "kafka-1", "--yes")
        wait_until(
            "no second broker 1 starts", lambda: "still registered" in said(service, "kafka")
        )
        cluster.agent_remove(number)
        with looks.calm(service):
            wait_complete(service, "recovery")
        writes.note("replacement")
        answer = ask(service, 2, "decommission")
        assert "still has partitions" in answer["reason"], "they would lack a copy for ever"
        address = service.get("endpoints/metrics")["address"][0]
        lines = requests.get(f"http://{address}/metrics").text.splitlines()
        assert {"kafka_up 1", "kafka_brokers 3"} <= set(lines)
    writes.judge("kafka", received(access(service)).values())


def certificate(folder: Path, name: str) -> Access:
    """Return the options of a client with a certificate, which the one named `ca` signs."""
    files = [str(folder / f"{name}.{ending}") for ending in ("crt", "key")]
    command = ["openssl", "req", "-x509", "-newkey=rsa:2048", "-nodes", f"-subj=/CN={name}"]
    command += [] if name == "ca" else ["-CA=ca.crt", "-CAkey=ca.key"]
    subprocess.run([*command, "-out", files[0], "-keyout", files[1]], cwd=folder, check=True)
    return {"ssl_certfile": files[0], "ssl_keyfile": files[1]}


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_the_protocol_of_clients_can_change(service: Service, tmp_path: Path) -> None:
    certificate(tmp_path, "ca")
    of_other_service = certificate(tmp_path, "app-0-server.other")
    one = {"NODE_COUNT": "1", "REPLICATION_FACTOR": "1", "MIN_INSYNC_REPLICAS": "1"}
    variables = settings() | one | harness.other_ports(service, 100) | {"FRAMEWORK_NAME": "a.b"}
    with Scheduler(
        *(service.cluster, SERVICE, tmp_path),
        environment=variables | {"SECURITY_PROTOCOL": "SSL", "HOLDFAST_SECRET_A_B_PASSWORD": "x"},
        options=(f"--tls-ca-certificate={tmp_path}/ca.crt", f"--tls-ca-key={tmp_path}/ca.key"),
        port=8082,
    ).start() as single:
        single.wait_well(DEPLOY_SECONDS)
        unknown = access(single) | {"security_protocol": "SSL"}
        assert is_accepted(unknown | of_other_service)
        assert not is_accepted(unknown)
        peers = [address.replace(":9192", ":9193") for address in unknown["bootstrap_servers"]]
        assert not is_accepted(unknown | of_other_service | {"bootstrap_servers": peers})
        assert "first" in tool(single, "topics", "--list")

        plain = variables | {"SECURITY_PROTOCOL": "PLAINTEXT"}
        holdfast(single.url, "update", "start", str(SERVICE), "--watch", variables=plain)
        assert is_accepted(unknown | {"security_protocol": "PLAINTEXT"})
        assert "first" in tool(single, "topics", "--list")


@harness.needs("npm")
def test_a_definition_for_dcos_commons_runs_with_its_bootstrap(
    cluster: Cluster, tmp_path: Path
) -> None:
    variables = {
        "FRAMEWORK_NAME": "former",
        "FRAMEWORK_PRINCIPAL": "former-principal",
        "FRAMEWORK_USER": "root",
        "KAFKA_URI": str(kafka_software.old_archive()),
        "KAFKA_PATH": kafka_software.OLD_FOLDER,
        "BROKERS": "1",
        "BROKER_PLACEMENT": '[["hostname", "UNIQUE"]]',
        "BROKER_CPUS": "0.5",
        "BROKER_MEMORY_MB": "512",
        "BROKER_HEAP_MB": "256",
        "BROKER_DISK_MB": "100",
        "BROKER_PORT": "9292",
        "DEPLOY_STRATEGY": "serial",
        "TASKCFG_ALL_KAFKA_ZOOKEEPER_URI": f"{cluster.zookeeper_address}/former",
        "TASKCFG_ALL_KAFKA_LOG_RETENTION_HOURS": "48",
        "TASKCFG_ALL_KAFKA_GC_LOG_OPTS": "-verbose:gc",  # its own are for Java 8
    }
    with Scheduler(cluster, FORMER, tmp_path, environment=variables, port=8083).start() as former:
        former.wait_well(DEPLOY_SECONDS)
        brokers = former.get("endpoints/broker")["address"]
        producer = KafkaProducer(bootstrap_servers=brokers, acks="all", api_version=(0, 9))
        assert producer.send("first", b"hello").get(30).offset == 0
        producer.close()

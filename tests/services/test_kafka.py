"""services/kafka in KRaft mode on a real cluster: no acknowledged message is lost."""

import subprocess
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from kafka import KafkaAdminClient, KafkaProducer, TopicPartition
from kafka.errors import KafkaError
from kafka.structs import OffsetAndMetadata

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.collecting import files
from tests.services import harness, looks
from tests.services.harness import DEPLOY_SECONDS, Service, Writes, said, wait_complete
from tests.services.kafka_clients import (
    PASSWORD,
    SERVICE,
    Access,
    access,
    ask,
    back_up,
    copying,
    faults,
    has_topic,
    inside,
    is_accepted,
    metrics,
    reader,
    received,
    refusal,
    segments,
    send,
    send_transactions,
    sending,
    settings,
    tool,
    update,
    wait_until_replicated,
)

DECLARED = """
[topic letters]
partitions = 1
retention.ms = 86400000

[user shop]
allow = write, create, describe topic shop*
producer_byte_rate = 1048576
"""
VOTERS = (
    "{id_: (each.directory.hex(), quorum.hosts[id_]) for quorum in [kraft.quorum("
    "kafka_protocol.hosts_of('controller'), 20)] for id_, each in quorum.voters.items()}"
)

pytestmark = harness.needs("java", "mvn", "restic")


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    folder, spec = tmp_path_factory.mktemp("kafka"), ClusterSpec(agents=4, ping_timeout_seconds=2)
    (folder / "kafka.ini").write_text(DECLARED)
    more = {
        "FRAMEWORK_NAME": (name := harness.longest_name("kafka", {"BACKUP_REPOSITORY": "a"})),
        **{"BACKUP_REPOSITORY": "archive", "ENFORCE_ACLS": "true"},
        **{"DECLARED_FILE": str(folder / "kafka.ini"), "USERS_SECRET": f"{name}/users"},
    }
    secrets = {"password": PASSWORD, "users": f"shop={PASSWORD}\n"}
    with harness.deployed("kafka", folder, settings() | more, secrets, spec) as service:
        wait_complete(service, "declare")
        wait_complete(service, "upkeep")
        yield service


def create(service: Scheduler, topic: str, partitions: int, replicas: int, **own: str) -> None:
    configs = {name.replace("_", "."): value for name, value in own.items()}
    inside(service, "kafka-0", f"admin.create({topic!r}, {partitions}, {replicas}, {configs})")


def delete(service: Scheduler, *topics: str) -> None:
    inside(service, "kafka-0", f"bool(admin.ask('DeleteTopics', names={topics}))")


def configs(service: Scheduler, topic: str) -> dict[str, str]:
    return dict(inside(service, "kafka-0", f"admin.configs(2, [{topic!r}])[{topic!r}]"))


def layout(service: Scheduler, topic: str) -> list[list[int]]:
    """Return the brokers of each partition."""
    found = f"[admin.partitions[key].replicas for key in admin.keys_of({topic!r})]"
    return list(inside(service, "kafka-0", found))


def commit(service: Scheduler, group: str, topic: str, offset: int) -> None:
    with reader(access(service), group) as consumer:
        consumer.commit({TopicPartition(topic, 0): OffsetAndMetadata(offset, "", -1)})


def active_controller(service: Service) -> str:
    leader = "kraft.quorum(kafka_protocol.hosts_of('controller'), 20).leader"
    return str(inside(service, "kafka-0", f"kraft.name_of({leader})"))


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_ready_brokers_replicate_over_all_zones(service: Service) -> None:
    with looks.calm(service):
        assert list(send(service, "spread", range(3)).values()) == [0, 1, 2]
    brokers = harness.hosts_of(service, "kafka")
    copies = {segments(service, name, "spread")[0].read_bytes() for name in brokers}
    assert len(copies) == 1
    assert copies != {b""}
    racks = inside(service, "kafka-0", "[each.rack for each in admin.brokers.values()]")
    assert sorted(racks) == ["a", "b", "c"]
    assert metrics(service, "controller-metrics").count("kafka_quorum_voters 3") == 3
    assert not faults(service, "kafka-0")

    commit(service, "slow", "spread", 1)
    lag = 'kafka_consumergroup_lag{consumergroup="slow",topic="spread",partition="0"} 2'
    wait_until("the lag is told once", lambda: metrics(service).count(lag) == 1, every=1)
    assert "spread" in holdfast(service.url, "connect", "--", "topics", "--list").split()
    old = {"KAFKA_URI": "/opt/kafka_2.13-3.9.2.tgz", "KAFKA_MODE": "zookeeper"}
    old |= {"DECLARED_FILE": "", "USERS_SECRET": ""}
    assert "the volumes are those of another mode" in refusal(service, **old)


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
    controllers = [f"{host}:19093" for host in harness.hosts_of(service, "controller").values()]
    assert not is_accepted(right | {"security_protocol": "SSL", "bootstrap_servers": controllers})
    assert is_accepted(right)
    assert "päss" not in said(service, "kafka") + holdfast(service.url, "logs", "kafka-0")


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_topics_users_and_acls_follow_their_file_and_secret(service: Service) -> None:
    """Elsewhere brokers refused each other because of ACLs (cp-docker-images 859), and the operator
    saw no topics during a rolling update (strimzi 2590)."""
    file, tasks = Path(service.settings["DECLARED_FILE"]), harness.running_tasks(service)
    assert configs(service, "letters") == {"retention.ms": "86400000"}
    quota = [[{"type": "user", "name": "shop"}], {"producer_byte_rate": 2**20}]
    assert inside(service, "kafka-0", "admin.quotas()") == [quota]
    assert is_accepted(access(service, "shop"), "shop-1")
    assert not is_accepted(access(service, "shop"), "letters")
    assert "still has partitions" in ask(service, 2, "decommission")["reason"]

    harness.write_secrets(file.parent, service.name, {"users": "shop=changed\n"})
    shop = access(service, "shop", "changed")
    service.wait_for("the new password counts", lambda: is_accepted(shop, "shop-1"))
    assert not is_accepted(access(service, "shop"), "shop-1")

    file.write_text("[topic odd]\nno.such.setting = 1\n[topic shop-1]\npartitions = 2\n")
    update(service)
    fault = "kafka.ini, line 1, topic odd: "
    service.wait_for("it names the line", lambda: fault in holdfast(service.url, "explain"))
    assert len(layout(service, "shop-1")) == 2, "the rest is applied"
    assert configs(service, "letters") == {"retention.ms": "86400000"}, "nothing is deleted"
    assert is_accepted(shop, "shop-1")

    file.write_text(DECLARED)
    update(service)
    wait_complete(service, "declare")
    assert tasks <= harness.running_tasks(service), "no server has restarted"


def messages(service: Scheduler, topic: str, group: str | None = None) -> list[tuple[Any, ...]]:
    """Return the committed messages of the first partition, without their offsets."""
    found, partition = [], TopicPartition(topic, 0)
    with reader(access(service) | {"isolation_level": "read_committed"}, group) as consumer:
        consumer.assign([partition])
        end = consumer.end_offsets([partition])[partition]

        def has_all() -> bool:
            polled = consumer.poll(500).get(partition, ())
            found.extend((each.key, each.value, each.headers, each.timestamp) for each in polled)
            return bool(consumer.position(partition) >= end)

        wait_until(f"{topic} is read", has_all, 120, every=0)
    return found


def create_compacted(service: Service, topic: str) -> None:
    soon = {"segment_ms": "1000", "min_cleanable_dirty_ratio": "0.01"}
    create(service, topic, 1, 3, cleanup_policy="compact", **soon)


def write_prices(service: Service) -> None:
    """Fill a topic with plain and compressed batches, in which compaction leaves gaps."""
    create_compacted(service, "prices")
    now = int(time.time() * 1000)
    for turn, compression in enumerate((None, "gzip", None, None)):
        keys = [number if number % 2 else 100 * turn + number for number in range(10)]
        told = {"headers": [("turn", b"%d" % turn)], "timestamp_ms": now + turn * 5000}
        options = access(service) | {"compression_type": compression, "linger_ms": 500}
        with closing(KafkaProducer(**options)) as producer:
            sent = [producer.send("prices", b"cheap" * 20, b"%d" % key, **told) for key in keys]
            sent[-1].get(60)
    service.wait_for("it is compacted", lambda: len(messages(service, "prices")) == 30)


def write_packed(service: Service) -> None:
    """Leave the keys b, a and c, with a gap in a batch of zstd, which Python cannot read."""
    create_compacted(service, "packed")
    words = "./kafka console-producer --topic=packed --compression-codec=zstd"
    command = ("exec", "kafka-0", "-i", "--", *words.split(), "--reader-property=parse.key=true")
    holdfast(service.url, *command, given="a\t1\nb\t2\na\t3\n")
    with closing(KafkaProducer(**access(service))) as producer:
        producer.send("packed", b"4", b"c", timestamp_ms=int(time.time() + 5) * 1000).get(60)
    first = "kafka_batches.head_of(kafka_batches.fetch(admin, ('packed', 0), 0)[0][0]).messages"
    service.wait_for("it is compacted", lambda: inside(service, "kafka-0", first) == 2)


def restore(service: Service, backup: str) -> None:
    former = harness.running_tasks(service, "client-0")
    holdfast(service.url, "restore", backup, "--yes")
    service.wait_for(
        "it is restored",
        lambda: harness.running_tasks(service, "client-0") - former and service.is_well(),
    )


@pytest.mark.slow
@pytest.mark.timeout(1200)
def test_deleted_topics_come_back_from_a_backup(service: Service) -> None:
    """Restores elsewhere lacked partitions, settings of topics and positions of consumers
    (kafka-backup 32, 86, 75)."""
    write_prices(service)
    write_packed(service)
    send_transactions(service)
    send(service, "letters", range(100))
    create(service, "wide", 5, 2)
    for topic, offset in (("letters", 40), ("paid", 2), ("prices", 4)):
        commit(service, "readers", topic, offset)
    topics = ("letters", "paid", "prices")
    saved = {topic: messages(service, topic) for topic in topics}
    unread = {topic: messages(service, topic, "readers") for topic in topics}
    own = {topic: configs(service, topic) for topic in topics}
    assert [value for _, value, *_ in saved["paid"]] == [b"1", b"3"]
    with Writes(lambda: sending(access(service), "busy"), (KafkaError,)) as writes:
        before = set(writes.acknowledged)
        backup = back_up(service, "client-0")
        writes.wait_for_more()
    later = received(access(service), "busy")

    def check(restored: Scheduler) -> None:
        assert {topic: messages(restored, topic) for topic in topics} == saved
        assert {topic: messages(restored, topic, "readers") for topic in topics} == unread
        assert {topic: configs(restored, topic) for topic in topics} == own
        assert len(layout(restored, "wide")) == 5
        assert [key for key, *_ in messages(restored, "packed")] == [b"b", b"a", b"c"]

    delete(service, *topics, "wide", "packed")
    brokers = harness.running_tasks(service, "kafka-0")
    restore(service, backup)
    check(service)
    assert received(access(service), "busy") == later, "a topic with messages stays"
    assert harness.running_tasks(service, "kafka-0") == brokers
    holdfast(service.url, "backup", "verify")

    one = {"NODE_COUNT": "1", "REPLICATION_FACTOR": "1", "MIN_INSYNC_REPLICAS": "1"}
    secrets = {"password": PASSWORD, "users": "shop=copied"}
    undeclared = {"DECLARED_FILE": "", "USERS_SECRET": "copy/users"}
    with harness.copied(service, backup, secrets, **one, **undeclared) as copy:
        check(copy)
        busy = received(access(copy), "busy")
        assert before <= set(busy.values())
        assert busy.items() < later.items()
        wait_complete(copy, "declare")
        assert is_accepted(access(copy, "shop", "copied"), "shop-2"), "the ACLs are back"
        assert not is_accepted(access(copy, "shop", "copied"), "letters")
        assert inside(copy, "kafka-0", "admin.quotas()")
        delete(service, "paid")
        with copying(copy, service, "paid"):
            service.wait_for("it is created", lambda: has_topic(service, "kafka-0", "paid"))
            service.wait_for("it is copied", lambda: messages(service, "paid") == saved["paid"])
    wait_complete(service, "verify-nightly")

    def warns_of_what_was_left_out() -> bool:
        return "restored-partly" in str(service.get("conditions"))

    assert warns_of_what_was_left_out()
    back_up(service, "client-0")
    service.wait_for("the next backup ends the warning", lambda: not warns_of_what_was_left_out())


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_new_broker_gets_partitions_and_gives_them_back(service: Service) -> None:
    def held_by_new() -> int:
        return sum(3 in replicas for replicas in layout(service, "many"))

    create(service, "many", 12, 3)
    with Writes(lambda: sending(access(service), "moving"), (KafkaError,)) as writes:
        update(service, NODE_COUNT="4")
        wait_complete(service, "deploy")
        wait_complete(service, "rebalance")
        assert held_by_new() >= 4, "it shares its zone with one other broker"
        racks = inside(service, "kafka-0", "[admin.brokers[n].rack for n in range(4)]")
        assert all(len({racks[n] for n in each}) == 3 for each in layout(service, "many"))

        create(service, "everywhere", 1, 4)
        update(service, NODE_COUNT="3")
        kept = "the broker is not removed: it still has partitions: 1 (everywhere-0)"
        service.wait_for("it is kept", lambda: kept in holdfast(service.url, "explain"))
        delete(service, "everywhere")
        service.wait_for("it is removed", lambda: "kafka-3" not in service.instances())
        writes.note("growing and shrinking")
    assert held_by_new() == 0
    assert not [name for name in configs(service, "many") if "throttled" in name]
    wait_until_replicated(service)
    service.wait_for("Kafka forgets it", lambda: "3 is unregistered" in said(service, "client"))
    writes.judge("kafka", received(access(service), "moving").values())


@pytest.mark.slow
@pytest.mark.long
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
        # A request for any broker could go to one that still has the former password.
        with closing(KafkaAdminClient(**options)) as admin:
            (answer,) = admin.describe_log_dirs({"kept": [0]}, brokers=[1])
        (folder,) = answer["log_dirs"]
        assert [topic["name"] for topic in folder["topics"] if topic["partitions"]] == ["kept"]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1800)
def test_all_controllers_are_replaced_in_a_row(service: Service) -> None:
    """In the end no controller has the address or the volume that the brokers first knew of it."""
    before = inside(service, "kafka-0", VOTERS)
    with Writes(lambda: sending(access(service), "voted"), (KafkaError,)) as writes:
        for name in sorted(harness.hosts_of(service, "controller")):
            former, brokers = harness.volumes(service), harness.running_tasks(service, "kafka-0")
            service.wait_for(
                "it may be replaced",
                lambda name=name: harness.allows(service, "pod", "replace", name, "--yes"),
            )
            service.wait_for(
                f"{name} is replaced, and the brokers know it",
                lambda former=former, brokers=brokers: (
                    harness.volumes(service) - former
                    and harness.running_tasks(service, "kafka-0").isdisjoint(brokers)
                    and service.is_well()
                ),
            )
            writes.note(f"replacement of {name}")
        after = inside(service, "kafka-0", VOTERS)
        assert after.keys() == before.keys()
        assert all(after[id_][0] != before[id_][0] for id_ in before), "each has a new volume"
        assert {host for _, host in after.values()} == {
            *harness.hosts_of(service, "controller").values()
        }
        holdfast(service.url, "pod", "restart", active_controller(service), "--watch")
        create(service, "after", 1, 3)
        writes.note("restart of the leading controller")
    writes.judge("kafka", received(access(service), "voted").values())


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1800)
def test_the_leading_controller_moves_and_the_quorum_shrinks_and_grows(service: Service) -> None:
    def wait_for_voters(count: int) -> None:
        update(service, CONTROLLER_COUNT=str(count))
        service.wait_for(
            f"{count} controllers run",
            lambda: len(harness.hosts_of(service, "controller")) == count and service.is_well(),
        )
        assert len(inside(service, "kafka-0", VOTERS)) == count

    before, name = inside(service, "kafka-0", VOTERS), active_controller(service)
    with Writes(lambda: sending(access(service), "quorum"), (KafkaError,)) as writes:
        brokers = harness.running_tasks(service, "kafka-0")
        holdfast(service.url, "pod", "move", name)
        service.wait_for(
            "it has moved, and the brokers know it",
            lambda: harness.running_tasks(service).isdisjoint(brokers) and service.is_well(),
        )
        id_, host = str(3000 + int(name[-1])), service.instances()[name]["agent"]
        assert host != before[id_][1]
        assert inside(service, "kafka-0", VOTERS) == before | {id_: [before[id_][0], host]}
        wait_for_voters(1)
        service.wait_for("it is forgotten", lambda: "1 is unregistered" in said(service, "client"))
        wait_for_voters(3)
        writes.note("changes of the quorum")
    writes.judge("kafka", received(access(service), "quorum").values())


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_no_acknowledged_message_is_lost(service: Service) -> None:
    def leader() -> str:
        broker = inside(service, "kafka-0", "admin.leader_of(('holdfast-probe', 0))")
        return f"kafka-{broker}"

    def release() -> str:
        return str(inside(service, "kafka-0", "kafka_release.library().stem.partition('-')[2]"))

    pattern = f"agent-*/agents/0/work/volumes/roles/{service.name}-role/*"
    for volume in files(pattern, service.cluster.directory):
        (volume / "lost+found").mkdir()  # as on a disk of its own: Kafka refuses it in its logs
    harness.probe_works(service)  # which creates its topic
    harness.survive(service, leader, release)
    wait_until_replicated(service)


def certificate(folder: Path, name: str) -> Access:
    """Return the options of a client with a certificate, which the one named `ca` signs."""
    files = [str(folder / f"{name}.{ending}") for ending in ("crt", "key")]
    command = ["openssl", "req", "-x509", "-newkey=rsa:2048", "-nodes", f"-subj=/CN={name}"]
    command += [] if name == "ca" else ["-CA=ca.crt", "-CAkey=ca.key"]
    subprocess.run([*command, "-out", files[0], "-keyout", files[1]], cwd=folder, check=True)
    return {"ssl_certfile": files[0], "ssl_keyfile": files[1]}


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(900)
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
        holdfast(single.url, "update", "start", str(SERVICE), variables=plain)
        wait_complete(single, "deploy")
        assert is_accepted(unknown | {"security_protocol": "PLAINTEXT"})
        assert "first" in tool(single, "topics", "--list")

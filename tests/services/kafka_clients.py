"""Clients of services/kafka, for its tests in both modes."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import requests
from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import KafkaError

from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.collecting import files
from tests.services import harness, kafka_software, looks
from tests.services.harness import DEPLOY_SECONDS, Service, Write, wait_complete

SERVICE = Path(__file__).parents[2] / "services/kafka/svc.yml"
QUICK = (
    "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
    " -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote"
)
TOPIC = "orders"
PASSWORD = "päss # 'word\" \\ +:,;=$x/"
"""Such characters broke the JAAS configuration of kafka-gitops (43), camel-kamelets (2972),
kloadgen (303) and kafka-ui (2116)."""


def settings(version: str = kafka_software.KRAFT) -> dict[str, str]:
    """Return the settings of small servers that start quickly."""
    return {
        "KAFKA_URI": str(kafka_software.archive(version)),
        **{"NODE_CPUS": "1", "NODE_MEM": "512", "NODE_DISK": "600"},
        **{"CONTROLLER_MEM": "512", "CONTROLLER_DISK": "300", "BACKUP_MEM": "512"},
        **{"JVM_OPTIONS": QUICK, "CONTROLLER_JVM_OPTIONS": QUICK},
        "TASKCFG_ALL_KAFKA_TRANSACTION_STATE_LOG_NUM_PARTITIONS": "2",
        "TASKCFG_ALL_KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": "2",
    }


def update(service: Service, **changed: str) -> None:
    """Start an update with these settings, which later ones keep."""
    service.settings = {**service.settings, **changed}
    holdfast(service.url, "update", "start", str(SERVICE), "--yes", variables=service.settings)


def refusal(service: Service, **changed: str) -> str:
    """Return why an update is refused. It must restart no broker."""
    before, variables = harness.running_tasks(service, "kafka-0"), {**service.settings, **changed}
    command = ("update", "start", str(SERVICE), "--yes")
    told = holdfast(service.url, *command, variables=variables, fails=True)
    assert harness.running_tasks(service, "kafka-0") == before
    return " ".join(told.split())


def inside(service: Scheduler, instance: str, expression: str) -> Any:
    """Return the value of Python in a broker, where `admin` is a client that asks that broker."""
    lines = "import json, instance, kafka_admin, kafka_batches, kafka_migration, kafka_protocol"
    lines += "\nimport kafka_release, kraft"
    lines += "\nadmin = kafka_admin.of_brokers([instance.HOST])"
    lines += "\nkafka_admin.patiently(admin.refresh)"
    lines += f"\nprint(json.dumps(kafka_admin.patiently(lambda: {expression}, 60)))"
    return json.loads(holdfast(service.url, "exec", instance, "--", "python3", "-c", lines))


def metrics(service: Scheduler, endpoint: str = "metrics") -> list[str]:
    """Return the lines of all instances."""
    addresses = service.get(f"endpoints/{endpoint}")["address"]
    pages = (requests.get(f"http://{each}/metrics", timeout=30).text for each in addresses)
    return [line for page in pages for line in page.splitlines()]


Access = dict[str, Any]
"""The options of a client."""


def access(service: Scheduler, user: str = "kafka", password: str = PASSWORD) -> Access:
    return {
        "bootstrap_servers": service.get("endpoints/broker")["address"],
        "security_protocol": "SASL_SSL",
        "ssl_cafile": str(harness.authority(service, "kafka-0", "broker.ca")),
        "sasl_mechanism": "PLAIN" if user == "kafka" else "SCRAM-SHA-512",
        "sasl_plain_username": user,
        "sasl_plain_password": password,
    }


def is_accepted(options: Access, topic: str = "first") -> bool:
    """Return whether a client with these options can send a message."""
    soon = {"max_block_ms": 10000, "bootstrap_timeout_ms": 10000}
    try:
        with closing(KafkaProducer(**options, **soon, enable_idempotence=False)) as one:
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


def reader(options: Access, group: str | None = None) -> closing[Any]:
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


def set_password(service: Scheduler, user: str, password: str) -> None:
    named = ("--entity-type", "users", "--entity-name", user)
    tool(service, "configs", "--alter", *named, f"--add-config=SCRAM-SHA-512=[password={password}]")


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


def send_transactions(service: Service) -> None:
    """Commit the numbers 1 and 3 in the topic `paid`, and abort 2."""
    with closing(KafkaProducer(**access(service), transactional_id="till")) as producer:
        producer.init_transactions()
        commit, abort = producer.commit_transaction, producer.abort_transaction
        for number, end in enumerate((commit, abort, commit), 1):
            producer.begin_transaction()
            producer.send("paid", b"%d" % number).get(60)
            end()


def back_up(service: Service, instance: str) -> str:
    """Make a backup; return the id of that of the instance."""
    holdfast(service.url, "backup", "now", "nightly")
    wait_complete(service, "backup-nightly")
    backups = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
    return str(next(each["id"] for each in backups if each["instance"] == instance))

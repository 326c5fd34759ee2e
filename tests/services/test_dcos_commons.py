"""Packages of dcos-commons on a real cluster: imported, and without a changed line."""

import os
import re
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from io import BytesIO
from pathlib import Path
from typing import Any

import pytest
import yaml
from kafka import KafkaProducer

from holdfast_playground import network
from holdfast_playground.cluster import Cluster
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.services import harness, kafka_software, makers, old_hadoop

SOURCE = os.environ.get("DCOS_COMMONS", "https://github.com/mesosphere/dcos-commons")
"""Or a clone of it."""

NAMES = """
mount --bind resolv.conf /etc/resolv.conf && mount --bind hosts /etc/hosts && exec "$@"
"""
NAME_NODES = ("name-0", "name-1")
ONE_EACH = '[["hostname", "UNIQUE"]]'
STATSD = {"TASKCFG_ALL_STATSD_UDP_HOST": "127.0.0.1", "TASKCFG_ALL_STATSD_UDP_PORT": "8125"}

CASSANDRA = {
    "bin/cassandra": """#!/bin/sh
# Listens where Cassandra would.
echo "$@" > "$MESOS_SANDBOX/arguments"
value() { sed -n "s/^$1: //p" "$(dirname "$0")/../conf/cassandra.yaml"; }
exec python3 -m http.server --bind "$(value rpc_address)" "$(value native_transport_port)"
""",
    "bin/nodetool": """#!/bin/sh
curl --silent --fail --output /dev/null "http://$TASK_IP:9042" && echo "UN  $TASK_IP"
""",
    "bin/cqlsh": """#!/bin/sh
shift $(($# - 2))  # host and port are last
exec curl --fail --output /dev/null "http://$1:$2"
""",
    "conf/cassandra-env.sh": "",
}
"""A stand-in for the server, which no package registry has in a version of these years."""

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1200),
    harness.needs("java", "npm", "git"),
    pytest.mark.skipif(network.obstacle() is not None, reason="needs network namespaces"),
]


def package(name: str, tag: str, folder: Path) -> Path:
    """Return the source of a package."""
    clone = ["git", "clone", "--quiet", "--depth=1", "--filter=blob:none", "--no-checkout"]
    clone += ["--branch", tag, SOURCE, str(folder)]
    cloned = subprocess.run(clone, capture_output=True, text=True, timeout=300, check=False)
    if cloned.returncode:
        pytest.skip(f"set DCOS_COMMONS to a clone of mesosphere/dcos-commons: {cloned.stderr}")
    subprocess.run(["git", "checkout", "HEAD", f"frameworks/{name}"], cwd=folder, check=True)
    return folder / "frameworks" / name


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster whose agents ask `holdfast dns`, and know `master.mesos`, as those of DC/OS do."""
    folder = tmp_path_factory.mktemp("named")
    hosts, resolver = folder / "hosts", folder / "resolv.conf"
    hosts.write_text(Path("/etc/hosts").read_text())
    resolver.touch()
    playground = [sys.executable, "-m", "holdfast_cli.main", "playground"]
    playground += ["--directory", str(folder / "cluster")]
    up = [*playground, "up", "--network-namespaces", "--no-credentials"]
    subprocess.run(["unshare", "--mount", "sh", "-c", NAMES, "sh", *up], cwd=folder, check=True)
    cluster = Cluster.open(folder / "cluster")
    try:
        resolver.write_text(f"nameserver {cluster.state.block.zookeeper}\n")
        with hosts.open("a") as file:
            file.write(f"{cluster.state.block.zookeeper} master.mesos\n")
        yield cluster
    finally:
        cluster.down(keep_logs=True)


@contextmanager
def imported(
    cluster: Cluster,
    source: Path,
    folder: Path,
    settings: Mapping[str, str],
    changes: Mapping[str, str] | None = None,
) -> Iterator[Scheduler]:
    """Run the service of a package, with settings after those of `holdfast import`.

    `changes` are texts for the first places of others in its svc.yml.
    """
    shutil.rmtree(folder / "it", ignore_errors=True)
    command = [sys.executable, "-m", "holdfast_cli.main", "import", str(source), str(folder / "it")]
    subprocess.run(command, check=False)  # it may lack settings
    with (folder / "it/service.env").open("a") as file:
        file.writelines(f"{name}={value}\n" for name, value in settings.items())
    svc_yml = folder / "it/svc.yml"
    for old, new in (changes or {}).items():
        svc_yml.write_text(svc_yml.read_text().replace(old, new, 1))
    options = ("--env-file", str(folder / "it/service.env"))
    with Scheduler(cluster, svc_yml, folder, options=options).start() as scheduler:
        wait_until("it answers", scheduler.answers)
        dns = [sys.executable, "-m", "holdfast_cli.main", "--url", scheduler.url, "dns"]
        with subprocess.Popen([*dns, "--listen", f"{scheduler.host}:53"]) as server:
            try:
                yield scheduler
            finally:
                server.terminate()


def java(folder: Path) -> Path:
    """Return an archive with the folders that the packages look for."""
    home = makers.java_home(17)  # the old servers run on no later one with long-term support
    with tarfile.open(folder / "java.tar", "w") as archive:
        for name, target in {"jdk/bin": home / "bin", "jdk/jre": home, "jre": home}.items():
            link = tarfile.TarInfo(name)
            link.type, link.linkname = tarfile.SYMTYPE, str(target)
            archive.addfile(link)
    return folder / "java.tar"


def test_kafka(cluster: Cluster, tmp_path: Path) -> None:
    source = package("kafka", "kafka-2.0.0-0.11.0", tmp_path / "source")
    unused = tmp_path / "unused-statsd.jar"
    unused.touch()
    software = {
        "KAFKA_URI": str(kafka_software.old_archive()),
        "KAFKA_JAVA_URI": str(java(tmp_path)),
        **{f"{name}_URI": str(unused) for name in ("KAFKA_STATSD", "CLIENT_STATSD")},
        **{f"{name}_URI": str(unused) for name in ("EXECUTOR", "LIBMESOS")},
        "KAFKA_VERSION_PATH": kafka_software.OLD_FOLDER,
        "TASKCFG_ALL_KAFKA_INTER_BROKER_PROTOCOL_VERSION": "0.9.0.X",
        "TASKCFG_ALL_KAFKA_GC_LOG_OPTS": "-verbose:gc",  # its own are for Java 8
    }
    small = {"BROKER_CPUS": "0.5", "BROKER_MEM": "512", "BROKER_JAVA_HEAP": "256"}
    documented = {
        "FRAMEWORK_USER": "root",
        "TASKCFG_ALL_KAFKA_ZOOKEEPER_URI": f"{cluster.zookeeper_address}/kafka",
        "TASKCFG_ALL_METRIC_REPORTERS": "",
        "TASKCFG_ALL_KAFKA_METRICS_REPORTERS": "",
        **STATSD,
    }
    settings = {**software, **small, **documented}
    with imported(cluster, source, tmp_path, settings) as service:
        service.wait_well(200)
        brokers = service.get("endpoints/broker")["address"]
        producer = KafkaProducer(bootstrap_servers=brokers, acks="all", api_version=(0, 9))
        assert producer.send("first", b"hello").get(30).offset == 0
        producer.close()


def stand_in(folder: Path) -> Path:
    """Return an archive with the folders of Cassandra, without its server."""
    top = Path("apache-cassandra-3.11.6")
    with tarfile.open(folder / "cassandra.tar", "w") as archive:
        for name, text in CASSANDRA.items():
            file = tarfile.TarInfo(str(top / name))
            file.mode, file.size = 0o755, len(text)
            archive.addfile(file, BytesIO(text.encode()))
    return folder / "cassandra.tar"


def test_files_of_cassandra(cluster: Cluster, tmp_path: Path) -> None:
    """Its definition and all files rendered from it, with a stand-in for the server."""
    source = package("cassandra", "cassandra-2.10.0-3.11.6", tmp_path / "source")
    unused = tmp_path / "unused"
    unused.touch()
    names = [f"node-{index}-server.cassandra.autoip.dcos.thisdcos.directory" for index in (0, 1)]
    settings = {
        "CASSANDRA_URI": str(stand_in(tmp_path)),
        **{f"CASSANDRA_{name}_URI": str(unused) for name in ("JAVA", "PYTHON", "OPENSSL")},
        **{"SERVICE_USER": "root", "CASSANDRA_MEMORY_MB": "128", "CASSANDRA_DISK_MB": "100"},
        **{"TASKCFG_ALL_LOCAL_SEEDS": ",".join(names), **STATSD},
    }

    def config(service: Scheduler, node: str) -> dict[str, Any]:
        file = "apache-cassandra-3.11.6/conf/cassandra.yaml"
        read: dict[str, Any] = yaml.safe_load(
            holdfast(service.url, "exec", node, "--", "cat", file)
        )
        return read

    with imported(cluster, source, tmp_path, settings) as service:
        service.wait_well(120)
        for name, instance in service.instances().items():
            told = config(service, name)
            assert told["seed_provider"][0]["parameters"] == [{"seeds": ",".join(names)}]
            assert told["listen_address"] == told["rpc_address"] == instance["agent"]
            (data,) = told["data_file_directories"]
            holdfast(service.url, "exec", name, "--", "test", "-d", str(Path(data).parent))

    with imported(cluster, source, tmp_path, settings, documented_changes()) as service:
        service.wait_well(200)
        former = service.instances()["node-0"]["agent"]
        holdfast(service.url, "pod", "replace", "node-0", "--yes-empty", "node-0")
        service.wait_well(120)
        others = [service.instances()[name]["agent"] for name in ("node-1", "node-2")]
        seeds = config(service, "node-0")["seed_provider"][0]["parameters"][0]["seeds"]
        assert seeds == ",".join(others), "a node that is its own seed gets no copy of its data"
        arguments = holdfast(service.url, "exec", "node-0", "--", "cat", "arguments")
        assert f"replace_address_first_boot={former} " in arguments


def documented_changes() -> dict[str, str]:
    """Return the changes in Cassandra's svc.yml that the manual advises."""
    page = (Path(__file__).parents[2] / "docs/reference/dcos-commons.md").read_text()
    seeds = re.findall(r"### Seeds of Cassandra\n\n```sh\n(.*?)```", page, re.DOTALL)[0]
    options = re.findall(r"`(\$\{REPLACED_IP:[^`]*)`", page)[0]
    return {
        "./bootstrap\n": f"{seeds}./bootstrap\n".replace("\n", "\n" + " " * 16),
        "bin/cassandra $ARGS": f"bin/cassandra $ARGS {options}",
    }


@pytest.mark.skipif(not all(map(Path.exists, old_hadoop.DEBIAN)), reason="needs Jersey 1")
def test_hdfs(cluster: Cluster, tmp_path: Path) -> None:
    source = package("hdfs", "hdfs-2.5.0-2.6.0-cdh5.11.0", tmp_path / "source")
    program = tmp_path / "hdfs"
    program.write_text(old_hadoop.COMMAND)
    software = {
        "HDFS_URI": str(old_hadoop.archive()),
        "HDFS_BIN_URI": str(program),
        "HDFS_JAVA_URI": str(java(tmp_path)),
        "ZONE_RESOLVER": str(source / "tools/zone-resolver.sh"),
        "TASKCFG_ALL_HDFS_VERSION": "hadoop-2.7.4",
        # The archive lacks the native libraries for these:
        "TASKCFG_ALL_CLIENT_READ_SHORTCIRCUIT": "false",
        "TASKCFG_ALL_IMAGE_COMPRESS": "false",
    }
    small = {
        **{f"{kind}_MEM": "768" for kind in ("JOURNAL", "NAME", "ZKFC", "DATA")},
        **{f"{kind}_DISK": "500" for kind in ("JOURNAL", "NAME", "DATA")},
        "JOURNAL_NODE_READINESS_CHECK_DELAY": "15",  # they must listen when it ends
        "DATA_NODE_READINESS_CHECK_DELAY": "1",
        "TASKCFG_ALL_HADOOP_HEAPSIZE": "192",
        "TASKCFG_ALL_HADOOP_OPTS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    }
    documented = {
        "TASKCFG_ALL_TASK_USER": "root",
        "TASKCFG_ALL_SERVICE_ZK_ROOT": "/hdfs",
        **{f"{kind}_NODE_PLACEMENT": ONE_EACH for kind in ("JOURNAL", "NAME", "DATA")},
        **STATSD,
    }
    settings = {**software, **small, **documented}
    with imported(cluster, source, tmp_path, settings) as service:
        service.wait_well(400)

        def run(command: str, instance: str = "data-0") -> str:
            command = f"export JAVA_HOME=jdk/jre PATH=$PATH:hadoop-2.7.4/bin; {command}"
            return holdfast(service.url, "exec", instance, "--", "sh", "-c", command)

        def lose_agent_of(instance: str) -> list[str]:
            """Cut its power for good, and return the instances that it had."""
            place = service.instances()[instance]["agent"]
            cluster.agent_kill(harness.agent_of(service, instance))
            return [name for name, each in service.instances().items() if each["agent"] == place]

        run("echo hello | hdfs dfs -put - /first")
        lost = lose_agent_of("journal-0")
        wait_until(
            "the agent is missed",
            lambda: all(service.instances()[name]["state"] == "unreachable" for name in lost),
            120,
        )
        for name in lost:  # by the package's own plan `replace`
            holdfast(service.url, "pod", "replace", name, "--yes-empty", name)
        service.wait_well(400)
        state = "hdfs haadmin -getServiceState {}-node"
        lost = lose_agent_of(next(n for n in NAME_NODES if run(state.format(n)) == "active\n"))
        reader = next(f"data-{index}" for index in range(3) if f"data-{index}" not in lost)
        assert run("hdfs dfs -cat /first", reader) == "hello\n"

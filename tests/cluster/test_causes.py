"""Whatever fails, the first command that an operator types tells why.

All of it fails at once, on one cluster, each in a pod of its own.
"""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from holdfast_cli.errors import EXIT_TROUBLE
from holdfast_cli.main import main
from holdfast_playground.cgroups import controllers_v1
from holdfast_playground.cluster import Cluster, ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster.limits import obstacle_to_limits
from tests.cluster.running_service import DEADLINE_SECONDS, Scheduler, wait_until

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or shutil.which("redis-server") is None,
    reason="mounts disks of its own as root, and runs redis-server",
)

PORTS = range(7000, 31001)
"""Those of the agents."""
AGENT, FULL_AGENT, LOST_AGENT = 1, 2, 3
PING = 'said=$(redis-cli -p $PORT_REDIS -a wrong ping 2>&1); echo "$said"; test "$said" = PONG'
OFTEN: dict[str, Any] = {"interval": 1, "delay": 0, "timeout": 5}
OBSTACLES = {
    "image-0": obstacle_to_linux(),
    "memory-0": obstacle_to_limits(),
    "machine-0": obstacle_to_linux()
    or (None if "memory" in controllers_v1() else "needs the memory controller of cgroups v1"),
}

FAILS: dict[str, dict[str, Any]] = {
    "fetch": {"uris": ["{{{FILES}}}/none.tgz"], "cmd": "exec sleep 1000"},
    "slow": {"uris": ["{{{SLOW}}}/slow.tgz"], "cmd": "exec sleep 1000"},
    "crash": {"cmd": "echo 'FATAL: no license key' >&2; echo bye; exit 3"},
    "option": {"cmd": "exec redis-server --port 0 --appendonyl yes"},
    "password": {
        "cmd": "exec redis-server --port $PORT_REDIS --requirepass right --save ''",
        "ports": {"redis": {"port": 0}},
        "readiness-check": {"cmd": PING, **OFTEN},
    },
    "ready": {
        "cmd": "exec sleep 1000",
        "readiness-check": {"cmd": "curl -sS http://127.0.0.1:1/ready", **OFTEN},
    },
    "bind": {
        "cmd": "exec redis-server --bind 127.0.0.1 --port $PORT_REDIS --save ''",
        "ports": {"redis": {"port": 0}},
        "readiness-check": {"cmd": "redis-cli -h $MESOS_CONTAINER_IP -p $PORT_REDIS ping", **OFTEN},
    },
    "memory": {"cmd": "tail /dev/zero"},
    "machine": {"cmd": "echo $$ > {{{GROUP}}}/cgroup.procs && exec tail /dev/zero"},
    "port": {
        "cmd": "exec redis-server --port {{TAKEN}}",
        "ports": {"redis": {"port": "{{TAKEN}}"}},
    },
    "daemon": {
        "cmd": "redis-server --port $PORT_REDIS --daemonize yes; sleep 1",
        "ports": {"redis": {"port": 0}},
    },
    "health": {
        "cmd": "echo x >> data/starts; exec sleep 1000",
        "volume": {"path": "data", "type": "ROOT", "size": 16},
        # Only the first launch is ill.
        "health-check": {
            "cmd": "echo no answer; test $(wc -l < data/starts) -gt 1",
            "grace-period": 0,
            "max-consecutive-failures": 2,
            **OFTEN,
        },
    },
    "volume": {
        "cmd": "exec dd if=/dev/zero of=data/fill bs=1M",
        "volume": {"path": "data", "type": "MOUNT", "size": 8},
    },
    "disk": {"cmd": "exec dd if=/dev/zero of=fill bs=1M"},
    "agent": {"cmd": "exec sleep 1000"},
    "image": {"image": "nobody/made:1", "cmd": "exec sleep 1000"},
    "greedy": {"cmd": "exec sleep 1000", "cpus": 50},
    "twin": {"cmd": "exec sleep 1000", "ports": {"redis": {"port": "{{TAKEN}}"}}},
    "spread": {"count": 2, "cmd": "exec sleep 1000"},
}
"""What is special of the pod of that name."""

AGENTS = {"disk": FULL_AGENT, "agent": LOST_AGENT}

TOLD = {
    "slow-0": ["is being started", "fetches http://", "/slow.tgz"],
    "fetch-0": ["cannot fetch", "/none.tgz: Error downloading", "HTTP return code 404"],
    "crash-0": ["exit code 3", "FATAL: no license key"],
    "option-0": ["exit code 1", "appendonyl"],
    "password-0": ["not ready", "WRONGPASS"],
    "ready-0": ["not ready", "curl: (7)"],
    "bind-0": ["not ready", "refused; the instance listens at 127.0.0.1:"],
    "memory-0": ["memory limit of", "exceeded"],
    "machine-0": ["SIGKILL", "the agent ran out of memory"],
    "port-0": ["port {TAKEN} is used by"],
    "daemon-0": ["ended by itself", "redis-server", "in the background"],
    "health-0": ["health check failed 2 times in a row", "no answer"],
    "volume-0": ["volume data is full"],
    "disk-0": ["the disk of the agent is full"],
    "agent-0": ["is unreachable"],
    "image-0": ["nobody/made"],
    "greedy-0": ["cpus: needs 50"],
    "twin-0": ["ports: port {TAKEN} is not offered"],
    "spread-1": ["hostname", "UNIQUE"],
}
"""The words told of each instance; TAKEN is the port that another program has."""

KINDS = {
    "fetch-0": "fetch",
    "crash-0": "crashed",
    "option-0": "crashed",
    "password-0": "not_ready",
    "ready-0": "not_ready",
    "bind-0": "not_ready",
    "memory-0": "out_of_memory",
    "machine-0": "out_of_memory",
    "port-0": "port_in_use",
    "daemon-0": "ended",
    "health-0": "health_check",
    "volume-0": "disk_full",
    "disk-0": "disk_full",
    "agent-0": "agent_lost",
    "image-0": "not_started",
}
"""What programs are told of those that were launched."""


def definition() -> str:
    """The svc.yml of all of them, which start at once."""
    pods: dict[str, Any] = {}
    for name, special in FAILS.items():
        of_pod = {key: special[key] for key in ("uris", "image", "count") if key in special}
        of_task = {key: value for key, value in special.items() if key not in of_pod}
        task = {"goal": "RUNNING", "cpus": 0.1, "memory": 32, **of_task}
        place = [["rack", "IS", f"r{AGENTS.get(name, AGENT)}"], ["hostname", "UNIQUE"]]
        pods[name] = {
            "count": 1,
            "placement": json.dumps(place),
            **of_pod,
            "tasks": {"server": task},
        }
    phases = {name: {"strategy": "parallel", "pod": name} for name in pods}
    return yaml.safe_dump(
        {
            "name": "causes",
            "scheduler": {"zookeeper": "{{{FRAMEWORK_ZOOKEEPER}}}"},
            "pods": pods,
            "plans": {"deploy": {"strategy": "parallel", "phases": phases}},
        },
        sort_keys=False,
    )


@pytest.fixture(scope="module")
def disk(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A file system of 8 MB."""
    folder = tmp_path_factory.mktemp("disk")
    command = ["mount", "-t", "tmpfs", "-o", "size=8m", "holdfast-test", str(folder)]
    subprocess.run(command, check=True, timeout=10)
    yield folder
    subprocess.run(["umount", "--lazy", str(folder)], check=True, timeout=10)


def resources(disk: Path, size_mb: int) -> str:
    """Those of the agent that has the disk, in JSON."""
    amounts = {"cpus": 4, "mem": 4096, "disk": 10240}
    found = [
        {"name": name, "type": "SCALAR", "scalar": {"value": amount}}
        for name, amount in amounts.items()
    ]
    source = {"source": {"type": "MOUNT", "mount": {"root": str(disk)}}}
    found.append({"name": "disk", "type": "SCALAR", "scalar": {"value": size_mb}, "disk": source})
    ports = {"range": [{"begin": PORTS[0], "end": PORTS[-1]}]}
    found.append({"name": "ports", "type": "RANGES", "ranges": ports})
    return json.dumps(found)


@pytest.fixture(scope="module")
def memory_of_machine() -> Iterator[Path]:
    """A group of processes that have so little memory together as a machine that is full."""
    group = Path(f"/sys/fs/cgroup/memory/holdfast-test-{os.getpid()}")
    if OBSTACLES["machine-0"]:
        yield group
        return
    group.mkdir()
    (group / "memory.limit_in_bytes").write_text("16M")
    yield group
    wait_until("nothing is left in it", lambda: not (group / "cgroup.procs").read_text())
    group.rmdir()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, disk: Path) -> Iterator[Cluster]:
    settings: tuple[dict[str, str], ...] = ({"MESOS_RESOURCES": resources(disk, 8)}, {}, {})
    # Each new launch of a failing pod leaves a sandbox of 1 MB. Only one disk is to become full.
    spec = ClusterSpec(agents=3, zones=("a",), agent_disk_mb=1024, agent_settings=settings)
    with running(tmp_path_factory.mktemp("causes") / "cluster", spec) as cluster:
        ballast = cluster.layout.agent_ballast(FULL_AGENT)
        with ballast.open("wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(ballast).free - (40 << 20))
        yield cluster


@pytest.fixture(scope="module")
def taken() -> Iterator[int]:
    """A port of the agents that another program has, which answers nobody."""
    # Services of other clusters use the first ones.
    for port in PORTS[os.getpid() % (len(PORTS) // 2) :]:
        try:
            server = socket.create_server(("0.0.0.0", port))
        except OSError:
            continue
        with server:
            yield port
        return


@pytest.fixture(scope="module")
def service(
    tmp_path_factory: pytest.TempPathFactory, memory_of_machine: Path, cluster: Cluster, taken: int
) -> Iterator[Scheduler]:
    folder = tmp_path_factory.mktemp("service")
    svc_yml = folder / "svc.yml"
    svc_yml.write_text(definition())
    scheduler = Scheduler(cluster, svc_yml, folder)
    scheduler.set_environment(
        FILES=scheduler.url,
        SLOW=f"http://{scheduler.host}:{taken}",
        TAKEN=str(taken),
        GROUP=str(memory_of_machine),
    )
    with scheduler.start():
        wait_until("all were launched", lambda: scheduler.answers() and was_launched(scheduler))
        cluster.agent_kill(LOST_AGENT)
        yield scheduler


def was_launched(scheduler: Scheduler) -> bool:
    return bool(scheduler.instances()["agent-0"]["state"] == "running")


def holdfast(service: Scheduler, *command: str) -> str:
    """What the command prints."""
    result = CliRunner(env={"HOLDFAST_URL": service.url}).invoke(main, command)
    assert result.exit_code == 0, result.output
    return result.output


def wait_told(service: Scheduler, words: list[str], *command: str, row: str = "") -> None:
    """Fails with what the command prints when that has not all of the words in time; with `row`,
    in one line that begins so."""
    said = [""]

    def told() -> bool:
        said[0] = holdfast(service, *command)
        texts = [line for line in said[0].splitlines() if line.startswith(row)] if row else said
        return any(all(word in text for word in words) for text in texts)

    try:
        wait_until(f"{words}", told, DEADLINE_SECONDS, every=0.5)
    except AssertionError as error:
        raise AssertionError(f"{error}\n{said[0]}") from None


@pytest.mark.parametrize("pod", TOLD)
def test_the_first_command_tells_the_cause(service: Scheduler, taken: int, pod: str) -> None:
    if obstacle := OBSTACLES.get(pod):
        pytest.skip(obstacle)
    words = [text.format(TAKEN=taken) for text in TOLD[pod]]
    wait_told(service, words, "explain", pod)
    # It fails again and again, and why a fetch has failed is read from the agent a moment later.
    wait_told(service, words, "pod", "status", row=pod)

    def kind() -> str | None:
        return (service.instances()[pod]["cause"] or {}).get("kind")

    wait_until(f"its cause is {KINDS.get(pod)}", lambda: kind() == KINDS.get(pod))


def test_monitoring_is_not_told_that_all_is_well(service: Scheduler) -> None:
    cli = CliRunner(env={"HOLDFAST_URL": service.url})
    wait_until("it is in trouble", lambda: cli.invoke(main, ["health"]).exit_code == EXIT_TROUBLE)
    metrics = service.session.get(f"{service.url}/v1/metrics/prometheus", timeout=10).text
    assert re.search(r'holdfast_pods_failing{cause="fetch",service="causes"} [1-9]', metrics)
    assert 'holdfast_task_failures_total{cause="health_check",service="causes"}' in metrics


def test_a_full_volume_is_seen_although_its_server_cannot_run(service: Scheduler) -> None:
    (volume,) = service.instances()["volume-0"]["volumes"]
    path = f"volumes/{volume['id']}"
    # All on its agent may wait for the executor that one of them fetches with a slow file.
    patience = 2 * DEADLINE_SECONDS
    wait_until("it was measured", lambda: service.get(path)["used"] == 8, patience)
    assert "8 MB (100%)" in holdfast(service, "volumes", "list")
    metrics = service.session.get(f"{service.url}/v1/metrics/prometheus", timeout=10).text
    assert re.search(
        r'holdfast_volume_disk_free_bytes{[^}]*pod_instance="volume-0"[^}]*} 0', metrics
    )


@pytest.mark.slow
def test_an_unknown_user(cluster: Cluster, tmp_path: Path) -> None:
    svc_yml = tmp_path / "svc.yml"
    document = yaml.safe_load(definition())
    document["name"] = "stranger"
    document["scheduler"]["user"] = "nobody-knows"
    document["pods"] = {"crash": document["pods"]["crash"]}
    del document["plans"]
    svc_yml.write_text(yaml.safe_dump(document))
    with Scheduler(cluster, svc_yml, tmp_path, port=8081).start() as scheduler:
        wait_until("the API answers", scheduler.answers)
        wait_told(scheduler, ["nobody-knows"], "explain")
        assert scheduler.instances()["crash-0"]["cause"]["kind"] == "unknown_user"


def test_the_cause_outlives_the_relaunch_and_the_scheduler(service: Scheduler) -> None:
    wait_until("it runs again", lambda: service.instances()["health-0"]["cause"]["over"])
    service.end()
    service.start()
    wait_until("the API answers", service.answers)
    for command in (
        "explain",
        "pod status",
        "pod status health-0",
        "recover --json",
        "events --limit 200",
    ):
        assert "health check failed 2 times in a row" in holdfast(service, *command.split()), (
            command
        )


@pytest.mark.slow
def test_watching_outlives_the_scheduler(service: Scheduler) -> None:
    before = service.task_ids()["spread-0-server"]
    command = ["pod", "restart", "spread-0", "--watch", "--timeout", "100"]
    with subprocess.Popen(
        [sys.executable, "-m", "holdfast_cli.main", "--url", service.url, *command],
        stdout=subprocess.PIPE,
        text=True,
    ) as watching:
        assert watching.stdout is not None
        assert "spread-0" in watching.stdout.readline(), "the order was taken"
        service.end()
        service.start()
        said, _ = watching.communicate(timeout=110)
    assert watching.returncode == 0, said
    assert "Retrying" in said
    assert service.task_ids()["spread-0-server"] != before

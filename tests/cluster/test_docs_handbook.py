"""Runs the commands of the pages for operators, grouped by the kind of service that they need.

They are run as the page has them, on services with pods named as there. What is of one cluster
alone is put in: addresses of agents, and the id of a volume that a replacement left.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

import pytest

from holdfast.ready_made import FILE, SERVICES
from holdfast_playground.cluster import ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.running_service import Scheduler, wait_until
from tests.guides import Terminal

pytestmark = pytest.mark.slow

DOCS = Path(__file__).parents[2] / "docs"
PAGES = (
    "repair/troubleshooting.md",
    "monitor/monitoring.md",
    "operate/updates.md",
    "operate/plans.md",
    "operate/maintenance.md",
    "repair/replacing.md",
    "storage/volumes.md",
    "repair/disaster-recovery.md",
    "install/uninstalling.md",
)
SECTIONS = [
    section.partition("\n")[::2]
    for page in PAGES
    for section in re.split(r"(?m)^##? ", (DOCS / page).read_text())[1:]
]
COMMAND = re.compile(r"^(?:    (?:\$ )?|\| `)(holdfast [^#`\n]+)", re.MULTILINE)
VOLUME = re.compile(r"\b[0-9a-f]{32}\b")
ETCD_LIKE = """
name: etcd
scheduler: {zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'}
pods:
  etcd:
    count: 3
    placement: '[["hostname", "UNIQUE"]]'
    tasks:
      member:
        goal: RUNNING
        cmd: echo started >> data/log && exec sleep 100000
        cpus: 0.1
        memory: 32
        volume: {path: data, type: ROOT, size: 16}
"""

CANARIES = "Canaries that wait for you: node-0:[server], node-1:[server]."


def commands(*titles: str) -> Sequence[str]:
    """The commands in the blocks and tables of these sections, with their subsections."""
    found = []
    for title in titles:
        (text,) = [text for each, text in SECTIONS if each == title]
        assert COMMAND.search(text), f"the section {title!r} has no commands"
        found += [command.strip() for command in COMMAND.findall(text)]
    return found


class Operator:
    """Types the page's commands, with what is this cluster's own in the place of the page's."""

    def __init__(self, service: Scheduler, folder: Path) -> None:
        self._service = service
        self._folder = folder
        self._environment = {
            **os.environ,
            "HOLDFAST_URL": service.url,
            "FRAMEWORK_ZOOKEEPER": service.cluster.zookeeper_address,
        }
        self.own: Mapping[str, str] = {}

    def types(self, command: str, answer: str = "") -> str:
        """What the command prints; fails unless it succeeds. `answer` is given if it asks.

        With `n` nothing is done, which is code 1.
        """
        words = [self.own.get(word, word) for word in shlex.split(command)[1:]]
        result = subprocess.run(
            [sys.executable, "-m", "holdfast_cli.main", *words],
            cwd=self._folder,
            env=self._environment,
            input=f"{answer}\n",
            capture_output=True,
            text=True,
            timeout=60,
        )
        expected = 1 if answer == "n" else 0
        told = f"{command}: {words}\n{result.stdout}\n{result.stderr}"
        assert result.returncode == expected, told
        return result.stdout

    def follows(self, section: str) -> None:
        """All commands of a section, each once the service is well after the one before."""
        for command in commands(section):
            self.types(command)
            self._service.wait_well()


def test_what_is_said_of_instances_machines_and_volumes(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    cluster = cluster_factory(ClusterSpec(agents=5))
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(ETCD_LIKE)
    with Scheduler(cluster, svc_yml, tmp_path).start() as service:
        service.wait_well()
        operator = Operator(service, tmp_path)
        operator.follows("An instance fails")
        operator.follows("Status and health")
        operator.follows("Large services")
        one, rolling = commands("Restarting an instance")
        for command, restarted in ((one, {"etcd-2-member"}), (rolling, set(service.task_ids()))):
            before = service.task_ids()
            operator.types(command)
            service.wait_well()
            after = service.task_ids()
            assert {name for name in before if before[name] != after[name]} == restarted

        top, logs, size, shell, script = commands("Logs, shell and resource usage")
        operator.own = {"db-1": "etcd-1", "data/pg_wal": "data"}
        assert "etcd-1" in operator.types(top)
        assert "started" not in operator.types(logs)
        assert "data" in operator.types(size)
        with Terminal(tmp_path, service.url) as terminal:
            terminal.own = operator.own
            terminal.write("fix.sh", "echo repaired > data/state\n")
            terminal.run(script)
            typed = "test -t 0 && cat data/state; exit"
            assert "repaired" in terminal.run(f"script -qec '{shell}'", typed)

        pause, resume = commands("Pausing an instance")
        operator.types(pause)
        wait_until("etcd-2 is paused", lambda: "PAUSED" in operator.types("holdfast pod status"))
        operator.types(resume)
        service.wait_well()

        machines_are_serviced(operator, service)
        it_says_what_agents_cannot_do(service, tmp_path)
        volumes_are_given_up_and_back(operator, service, *two_agents_are_lost(operator, service))

        for command in commands("Uninstalling"):
            operator.types(command, answer="etcd")
        wait_until(
            "the uninstall is over",
            lambda: "deploy (parallel) COMPLETE" in operator.types("holdfast plan show deploy"),
        )


def test_what_is_said_of_updates_and_plans(cluster_factory: ClusterFactory, tmp_path: Path) -> None:
    cluster = cluster_factory(ClusterSpec(agents=3))
    svc_yml = tmp_path / "svc.yml"
    queue = (DOCS / "reference/svc-yml.md").read_text().split("```yaml\n")[1].split("```")[0]
    svc_yml.write_text(queue)
    with Scheduler(cluster, svc_yml, tmp_path).start() as service:
        service.wait_well()
        operator = Operator(service, tmp_path)
        start, show = commands("Custom plans")
        operator.types(start)
        wait_until("the backup is done", lambda: "backup (serial) COMPLETE" in operator.types(show))

        preview, update, history, diff, rollback, progress = commands("Updating and rolling back")
        svc_yml.write_text(changed(queue, "LEVEL: info", "LEVEL: debug"))
        assert operator.types(preview).count("data: server.env") == 3

        before = service.task_ids()
        assert "queue is being updated: node.server.env" in operator.types(update)
        for command in (history, diff):
            assert "node.server.env.LEVEL: info -> debug" in operator.types(command)
        assert "Rollback to revision 1: queue is being updated" in operator.types(rollback)
        assert "LEVEL: info -> debug" in operator.types(rollback)
        assert "deploy (serial) " in operator.types(progress)
        (deploy,) = commands("Canaries")
        wait_until("canaries wait", lambda: CANARIES in operator.types(deploy))
        for instance in ("node-0", "node-1"):
            operator.types("holdfast plan resume deploy nodes")
            step = rf"{instance}:\[server\] COMPLETE"
            wait_until(f"{instance} is new", partial(found_in, operator, deploy, step))
        service.wait_well()
        after = service.task_ids()
        servers = {name for name in before if name.endswith("-server")}
        assert len(servers) == 3
        assert not {before[name] for name in servers} & {after[name] for name in servers}

        svc_yml.write_text(changed(queue, "LEVEL: info", "LEVEL: warn"))
        service.end(signal.SIGTERM)
        service.start()
        wait_until("the scheduler leads", service.answers)
        wait_until("canaries wait", lambda: CANARIES in operator.types(deploy))
        force, restart, again = commands("Controlling a plan")
        operator.types(force)
        done = r"node-1:\[server\] COMPLETE"
        wait_until("the step counts as complete", partial(found_in, operator, deploy, done))
        assert service.task_ids()["node-1-server"] == after["node-1-server"]
        operator.types(restart)
        operator.types("holdfast plan resume deploy nodes")
        operator.types("holdfast plan resume deploy nodes")
        service.wait_well()
        assert service.task_ids()["node-1-server"] != after["node-1-server"]
        operator.types(again)
        service.wait_well()

        for section, old, new, word in (
            ("Resizing", "cpus: 0.2", "cpus: 0.3", "resize"),
            ("Scaling down", "count: 3", "count: 2", "decommission"),
        ):
            (preview,) = commands(section)
            svc_yml.write_text(changed(queue.replace("LEVEL: info", "LEVEL: debug"), old, new))
            assert word in operator.types(preview)


def test_what_is_said_of_settings(cluster_factory: ClusterFactory, tmp_path: Path) -> None:
    cluster = cluster_factory(ClusterSpec(agents=2))
    with Scheduler(cluster, SERVICES / "hello-world" / FILE, tmp_path).start() as service:
        service.wait_well()
        operator = Operator(service, tmp_path)
        operator.own = {
            "NODE_MEM=4GB": "HELLO_MEMORY=96MB",
            "NODE_MEM=": "HELLO_MEMORY=",
        }
        listing, preview, update, back, variable = commands("Settings")
        before = operator.types(listing)
        assert "server.memory" in operator.types(preview)
        assert operator.types(listing) == before
        operator.types(update)
        service.wait_well()
        assert re.search(r"HELLO_MEMORY +96\b", operator.types(listing))
        operator.types(back)
        service.wait_well()
        assert not re.search(r"HELLO_MEMORY +96\b", operator.types(listing))
        assert "env.LEVEL: (not set) -> debug" in operator.types(variable)
        service.wait_well()

        operator.types("holdfast update start -o HELLO_MEMORY=900GB")  # no agent has that much
        service.end(signal.SIGTERM)
        service.start()
        wait_until("the scheduler leads", service.answers)
        assert "server.memory: 921600 -> " in operator.types("holdfast update rollback --watch")
        service.wait_well()


def changed(text: str, old: str, new: str) -> str:
    assert old in text
    return text.replace(old, new)


def found_in(operator: Operator, command: str, pattern: str) -> bool:
    return re.search(pattern, operator.types(command)) is not None


def machines_are_serviced(operator: Operator, service: Scheduler) -> None:
    hosts = [service.instances()[f"etcd-{n}"]["agent"] for n in range(3)]
    operator.own = dict(zip(("10.0.0.7", "10.0.0.8", "10.0.0.9"), hosts, strict=True))
    (agents,) = commands("The machines")
    assert operator.types(agents).count("without it: the other instances serve") == 3
    check, plan = commands("Checking hosts")
    start, show, end = commands("Maintenance mode")
    assert "Safe" in operator.types(check)
    assert "etcd-2" in operator.types(plan)
    operator.types(start)
    wait_until("all there is stopped", lambda: "all stopped" in operator.types(show))
    operator.types(end)
    service.wait_well()


def it_says_what_agents_cannot_do(service: Scheduler, folder: Path) -> None:
    """As of a service whose pods no agent here can run."""
    svc_yml = folder / "confined.yml"
    confined = ETCD_LIKE.replace("  etcd:\n", "  node:\n    seccomp-unconfined: true\n")
    svc_yml.write_text(changed(confined, "name: etcd", "name: confined"))
    with Scheduler(service.cluster, svc_yml, folder, port=8081).start() as other:
        wait_until("it leads", other.answers)
        explain = next(c for c in commands("An instance waits") if "node-0" in c)
        operator = Operator(other, folder)
        text = (
            r"(?m)^127\S+ +agent: cannot: seccomp \(start it with --isolation=...,linux/seccomp\)"
        )
        wait_until("agents were asked", partial(found_in, operator, explain, text))


def two_agents_are_lost(operator: Operator, service: Scheduler) -> tuple[str, str]:
    """The ids of the volumes that etcd-0 leaves on an agent that never comes back, and etcd-2 on
    one that does."""
    before = service.instances()
    agents = {name: before[name]["agent"] for name in before}
    numbers = {agent.ip: agent.number for agent in service.cluster.agents}
    for name in ("etcd-0", "etcd-2"):
        service.cluster.agent_kill(numbers[agents[name]])
    explain, *_ = commands("An instance waits")
    said = f"etcd-2: it waits until agent {agents['etcd-2']}, which has its data and is unreachable"
    wait_until("it says so", lambda: said in operator.types(explain))
    (recover,) = commands("Several failures at once")
    given_up = re.compile("^pod replace etcd-", re.MULTILINE)
    wait_until(
        "both are given up", lambda: len(given_up.findall(operator.types(recover, "n"))) == 2
    )
    assert "DISASTER: 2 of 3 pod instances on 2 agents" in operator.types(recover, "n")

    (replace,) = commands("Lost agents")
    operator.types(replace, answer="etcd-0")
    wait_until(
        "etcd-0 is elsewhere", lambda: service.instances()["etcd-0"]["agent"] != agents["etcd-0"]
    )
    assert "pod replace etcd-2" in operator.types(recover, answer="etcd-2")
    service.wait_well()
    now = service.instances()
    assert now["etcd-1"]["volumes"] == before["etcd-1"]["volumes"]
    assert now["etcd-2"]["volumes"] != before["etcd-2"]["volumes"]
    service.cluster.agent_start(numbers[agents["etcd-2"]])
    service.cluster.wait_for_agents([numbers[agents["etcd-2"]]])
    return str(before["etcd-0"]["volumes"][0]["id"]), str(before["etcd-2"]["volumes"][0]["id"])


def volumes_are_given_up_and_back(
    operator: Operator, service: Scheduler, lost: str, found: str
) -> None:
    show, destroy, forget = commands("Listing and deleting volumes")
    sizes = commands("Full volumes", "Smaller volumes", "Larger disks")
    restore, orphans = commands("Undo a replacement", "Orphaned resources")
    (named,) = set(VOLUME.findall(f"{destroy} {forget} {restore}"))
    operator.own = {named: found}
    operator.types(restore, answer="y")
    service.wait_well()
    assert service.instances()["etcd-2"]["volumes"][0]["id"] == found
    operator.own = {named: lost, named[:4]: lost[:8]}
    assert re.search(rf"{lost} +retired", operator.types(show))
    operator.types(destroy, answer=lost)
    assert re.search(rf"{lost} +to-be-destroyed", operator.types(show))
    operator.types(forget, answer="y")
    assert lost not in operator.types(show)
    operator.types(orphans)
    grow, grow_all, shrink, replace = sizes
    for command, expected in ((grow, {16, 2048}), (grow_all, {2048}), (shrink, {512})):
        operator.types(command, answer="y")
        service.wait_well()
        there = service.instances().values()
        assert {one["volumes"][0]["size"] for one in there} == expected
    operator.types(replace, answer="etcd-2")
    service.wait_well()

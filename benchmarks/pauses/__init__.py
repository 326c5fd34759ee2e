"""The pauses of writes to the ready-made `postgres`, beside plain Patroni with its defaults."""

import os
import tempfile
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from statistics import mean

from benchmarks import rig
from benchmarks.pauses import plain
from benchmarks.pauses.client import PASSWORD, Pause, writing
from benchmarks.report import Report, Row, shown
from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.spec import Agent
from tests.cluster.running_service import holdfast
from tests.services import harness, postgres_software
from tests.services.harness import Service

TINY = {"switchovers": 1}
SPEC = ClusterSpec(network_namespaces=True)
SETTINGS = {"FRAMEWORK_NAME": "postgres", "NODE_MEM": "512", "NODE_DISK": "1024"}
SECRETS = {"superuser": PASSWORD, "patroni": PASSWORD}
PLANNED_LIMIT = 1.2


def _lose(cluster: Cluster, kill: Callable[[Agent], None], host: str) -> None:
    """Cut the network first, so that nobody is told that the connections have ended."""
    (agent,) = (each for each in cluster.agents if each.ip == host)
    cluster.network.cut(f"agent-{agent.number}")
    kill(agent)


def _update(service: Service, _leader: str) -> None:
    former = harness.running_tasks(service)
    variables = {**service.settings, "TASKCFG_ALL_X": "1"}
    holdfast(service.url, "update", "start", str(service.svc_yml), variables=variables)
    service.wait_for(
        "all members have restarted",
        lambda: former.isdisjoint(harness.running_tasks(service)) and service.is_well(),
    )


def _move(service: Service, leader: str) -> None:
    (name,) = (n for n, host in harness.hosts_of(service, "postgres").items() if host == leader)
    harness.change_volumes(service, "pod", "move", name)


def _of_service(folder: Path, path: str) -> tuple[Pause, Pause, Pause]:
    """Return the pauses of an update, a move and a lost machine."""
    settings = {**SETTINGS, "TASKCFG_ALL_PATH": path}
    with (
        harness.deployed("postgres", folder, settings, SECRETS, SPEC) as service,
        writing(cluster := service.cluster, service.name, 5432) as client,
    ):
        update = client.pause_of(partial(_update, service))
        move = client.pause_of(partial(_move, service))
        lost = client.pause_of(partial(_lose, cluster, lambda at: cluster.agent_kill(at.number)))
        if count := client.lost():
            raise rig.Failed(f"{count} acknowledged writes are lost")
        service.kill()  # its checks at the end need all agents
    return update, move, lost


def _of_plain(folder: Path, path: str, switchovers: int) -> tuple[list[Pause], Pause]:
    """Return the pauses of switchovers, and that of a lost machine."""
    with (
        rig.cluster_of(folder, SPEC) as cluster,
        plain.running(cluster, folder, path) as members,
        writing(cluster, plain.SCOPE, plain.PORT) as client,
    ):
        planned = [client.pause_of(members.switchover) for _ in range(switchovers)]
        return planned, client.pause_of(partial(_lose, cluster, lambda at: members.kill(at.ip)))


def _ratio(what: str, ours: Pause, other: str, theirs: Sequence[Pause], limit: float | None) -> Row:
    usual = mean(each.seconds for each in theirs)
    name, unit = f"The pause of writes to `postgres` {what}", f"times that of {other}"
    note = f"{shown(ours.seconds)} s against {shown(usual)} s"
    return Row(name, ours.seconds / usual, unit, limit, headline=True, note=note)


def report(switchovers: int = 5, patroni: int = 4) -> Report:
    """Measure with the Patroni of the runtime, or with `patroni=3` with that of Debian."""
    with tempfile.TemporaryDirectory(prefix="holdfast-") as name:
        os.chmod(name, 0o711)  # PostgreSQL has another user
        folder = Path(name)
        path = postgres_software.patroni(folder) if patroni == 4 else "/usr/bin:/bin"
        planned, plain_lost = _of_plain(folder / "plain", path, switchovers)
        update, move, lost = _of_service(folder, path)
    pauses = {
        **{"lost machine": lost, "update": update, "move": move, "plain: lost machine": plain_lost},
        **{f"plain: switchover {number}": each for number, each in enumerate(planned, 1)},
    }
    by_hand = "`patronictl switchover`"
    rows = [
        _ratio("when the leader's machine is lost", lost, "plain Patroni", [plain_lost], None),
        _ratio("in an update", update, by_hand, planned, PLANNED_LIMIT),
        _ratio("when the leader moves", move, by_hand, planned, PLANNED_LIMIT),
        *(Row(what, each.seconds, "s", note=each.timeline) for what, each in pauses.items()),
    ]
    return Report(f"Patroni {patroni}; the mean of {switchovers} switchovers", rows)

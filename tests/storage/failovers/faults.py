"""Takes the agent of all servers away, and checks the failover that follows.

A fault is a context. It yields the hosts that are away, and gives them back at its end.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from pathlib import Path

from holdfast_playground import faults, leftovers, processes
from holdfast_playground.spec import Agent
from tests.cluster.running_service import holdfast, wait_until
from tests.storage.failovers.dying import STEPS
from tests.storage.failovers.ground import SECONDS, WITH_OSD, Ground

Fault = Callable[[Ground, Agent], AbstractContextManager[list[str]]]


@contextmanager
def power_lost(ground: Ground, agent: Agent) -> Iterator[list[str]]:
    ground.cluster.agent_kill(agent.number)
    yield [agent.ip]
    ground.cluster.agent_start(agent.number)


@contextmanager
def parted(ground: Ground, agent: Agent) -> Iterator[list[str]]:
    """Cut the agent off from the master alone. It reaches Ceph, ZooKeeper and its clients."""
    ground.cluster.network.part(agent.name, [each.ip for each in ground.cluster.masters])
    try:
        yield [agent.ip]
    finally:
        ground.cluster.network.rejoin(agent.name)


@contextmanager
def cut_off(ground: Ground, agent: Agent) -> Iterator[list[str]]:
    """The former servers must write on, and must end before anybody can tell them to."""
    tasks = _tasks_on(ground, agent)
    with parted(ground, agent) as away:
        began = time.monotonic()
        yield away
        _wait_ended(tasks, "the fenced tasks end without their master")
    for server in ground.servers:
        hosts = {each.host for each in server.writers.since(began)}
        assert agent.ip in hosts, f"{server.kind} did not write while it was cut off"


@contextmanager
def frozen(ground: Ground, agent: Agent) -> Iterator[list[str]]:
    stopped = faults.machine_freeze(ground.cluster, agent.number)
    try:
        yield [agent.ip]
    finally:
        faults.thaw(stopped)


@contextmanager
def zone_lost(ground: Ground, agent: Agent) -> Iterator[list[str]]:
    """All agents of its zone lose their power, and so does the OSD with one of the three copies."""
    zone = [each for each in ground.cluster.agents if each.zone == agent.zone]
    (osd,) = (f"osd-{each.number}" for each in zone if each.number in WITH_OSD)
    ground.ceph.kill(osd)
    for each in zone:
        ground.cluster.agent_kill(each.number)
    yield [each.ip for each in zone]
    assert ground.ceph.ceph("osd", "stat")["num_up_osds"] == len(WITH_OSD) - 1
    ground.ceph.start(osd)
    for each in zone:
        ground.cluster.agent_start(each.number)
    ground.ceph.wait_until_clean()


@contextmanager
def scheduler_killed(step: str, ground: Ground, agent: Agent) -> Iterator[list[str]]:
    """The agent is cut off, so the former servers write while the schedulers die at that step."""
    for server in ground.servers:
        server.death_order.write_text(step)
    with cut_off(ground, agent) as away:
        for server in ground.servers:
            server.exit_code(SECONDS)
            assert not server.death_order.exists(), server.log[-6000:]
            server.start()
        yield away


KILLED: dict[str, Fault] = {
    f"scheduler killed when {step}": partial(scheduler_killed, step) for step in STEPS
}
OF_MACHINES: dict[str, Fault] = {
    "power lost": power_lost,
    "cut off": cut_off,
    "frozen": frozen,
    "zone lost": zone_lost,
}
FAULTS = OF_MACHINES | KILLED


def gather(ground: Ground) -> Agent:
    """Move the other servers to the agent of the first one, and return that."""
    first, *others = ground.servers
    host = first.agent_ip()
    elsewhere = [each.ip for each in ground.cluster.agents if each.ip != host]
    for server in others:
        if server.agent_ip() != host:
            holdfast(server.url, "pod", "move", server.instance, "--to", host)
            server.wait_serving(elsewhere)
    return next(each for each in ground.cluster.agents if each.ip == host)


def fail_over(ground: Ground, fault: Fault) -> dict[str, float]:
    """Return each server's seconds from the fault to the first write of its successor.

    The agent is on its way back afterwards. The caller looks for lost writes and overlaps.
    """
    cluster, agent = ground.cluster, gather(ground)
    tasks, began = _tasks_on(ground, agent), time.monotonic()
    with fault(ground, agent) as away:
        for server in ground.servers:
            server.wait_serving(away)
        # Those of the fault before have had time to come back.
        cluster.wait_for_agents([a.number for a in cluster.agents if a.ip not in away], SECONDS)
    _wait_ended(tasks, "the former tasks end")
    attachments = cluster.layout.agent_attachments(agent.number)
    wait_until("they are unmounted", lambda: not any(leftovers.mounts_under(attachments)), SECONDS)
    seconds = {}
    for server in ground.servers:
        server.wait_serving()
        assert server.ran.read_text() == "first\n", f"{server.kind} ran a hook or a ONCE task again"
        first = next(each for each in server.writers.since(began) if each.host not in away)
        seconds[server.kind] = first.acknowledged - began
    return seconds


def _tasks_on(ground: Ground, agent: Agent) -> list[processes.ProcessRecord]:
    """Return the processes of its executors and tasks."""
    found = faults.in_containers(ground.cluster, agent.number)
    names = set()
    for record in found:
        with suppress(OSError):  # that of a check has ended
            names.add(Path(f"/proc/{record.pid}/comm").read_text().partition("-")[0].strip())
    assert {server.kind for server in ground.servers} <= names, names
    return list(found)


def _wait_ended(tasks: list[processes.ProcessRecord], what: str) -> None:
    wait_until(what, lambda: not any(map(processes.is_alive, tasks)), SECONDS)

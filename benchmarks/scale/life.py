"""The life of one large service: deploy, lose a zone, update all, take over."""

import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import click
import requests

from benchmarks import rig
from benchmarks.rig import Failed, cpu_of, peak_mb, wait, zookeeper_client
from benchmarks.scale.stage import Scheduler, Stage, stage
from holdfast.http_session import open_session
from holdfast.state.zookeeper import service_root

TASKS = 5
"""Of each instance."""

PROBE_SECONDS = 0.5

_SERVICE = """\
name: {name}
scheduler:
  user: root
pods:
  node:
    count: {count}
    placement: '[["hostname", "UNIQUE"]]'
    max-unavailable: {at_once}
    min-ready-secs: 0
    volume: {{path: data, type: ROOT, size: 25}}
    tasks:
{tasks}
plans:
  deploy:
    strategy: parallel
    phases:
      node-deploy: {{strategy: parallel, pod: node}}
"""
_TASK = (
    "      task{number}: {{goal: RUNNING, cmd: exec sleep {version}000000, cpus: 0.1, memory: 32}}"
)


def svc_yml(name: str, count: int, version: int = 1) -> str:
    """Return a service with one instance for each agent; a tenth of them is updated at once."""
    tasks = "\n".join(_TASK.format(number=number, version=version) for number in range(TASKS))
    return _SERVICE.format(name=name, count=count, at_once=max(1, count // 10), tasks=tasks)


@dataclass(slots=True)
class Phase:
    """What one phase took: `seconds` by the clock, and `cpu` seconds of the scheduler.

    `commands` are the seconds until a command was answered.
    """

    name: str
    instances: int
    seconds: float = 0.0
    cpu: float = 0.0
    megabytes: float = 0.0
    commands: list[float] = field(default_factory=list)

    @property
    def rate(self) -> float:
        """Instances a second."""
        return self.instances / self.seconds

    def __str__(self) -> str:
        return (
            f"{self.name} of {self.instances}: {self.seconds:.2f} s, {self.cpu:.2f} s of CPU,"
            f" {self.megabytes:.0f} MB; the slowest command {max(self.commands) * 1000:.0f} ms"
        )


@contextmanager
def measured(phase: Phase, scheduler: Scheduler, api: str = "/v1") -> Iterator[Phase]:
    """Fill in all but the seconds. Meanwhile an operator gives a command twice a second."""
    cpu, stop = cpu_of(scheduler.process), threading.Event()
    operator = threading.Thread(target=_operate, args=(scheduler.url + api, phase.commands, stop))
    operator.start()
    try:
        yield phase
    finally:
        stop.set()
        operator.join()
    phase.cpu, phase.megabytes = cpu_of(scheduler.process) - cpu, peak_mb(scheduler.process)
    if not phase.commands:
        raise Failed(f"{phase.name}: the scheduler answered no command\n{rig.tail(scheduler.log)}")
    click.echo(phase, err=True)


def _operate(api: str, took: list[float], stop: threading.Event) -> None:
    """A scheduler that does not lead yet refuses the connection, or the command."""
    with open_session() as session:
        while True:
            is_last, began = stop.is_set(), time.monotonic()
            try:
                files = {"file": str(began)}
                is_stored = session.put(f"{api}/state/files/probe", files=files, timeout=60).ok
            except requests.ConnectionError:
                is_stored = False
            if is_stored:
                took.append(time.monotonic() - began)
            if is_last:
                return
            stop.wait(PROBE_SECONDS)


def live(agents: int, only_takeover: bool = False) -> list[Phase]:
    """Deploy one instance on each agent, and play the phases. The takeover is the last one."""
    with stage(agents) as here, ExitStack() as stack:
        file = here.folder / "svc.yml"
        file.write_text(svc_yml("bench", agents))
        first = stack.enter_context(here.scheduler(file))
        phases = [_deploy(here, first, agents)]
        if not only_takeover:
            phases += [*lose_zone(here, first), _update(here, first, file, agents)]
        second = stack.enter_context(here.scheduler(file, port=rig.PORT + 1))
        _await_standby(here, second)
        with measured(Phase("takeover", agents), second) as takeover:
            replace_leader(here, first, second, takeover)
        return [*phases, takeover]


def _deploy(here: Stage, scheduler: Scheduler, count: int) -> Phase:
    here.until(lambda tally: tally.subscribed, "it subscribed", scheduler)
    with measured(Phase("deploy", count), scheduler) as phase:
        tally = here.until(lambda tally: tally.started >= count * TASKS, "all run", scheduler)
        phase.seconds = tally.last_start - tally.first_offer
    if set(here.play("places")[1]["hosts"].values()) != {1} or tally.created != count:
        raise Failed("the agents do not have one instance and one volume each")
    return phase


def lose_zone(here: Stage, scheduler: Scheduler, api: str = "/v1") -> Iterator[Phase]:
    """A third of the agents becomes unreachable. Then they are back, without their tasks."""
    here.play("begin")
    with measured(Phase("lose a zone", 0), scheduler, api) as phase:
        began, tasks = here.play("lose", zone="zone-1")
        if not tasks:
            raise Failed("no task runs in the zone that is lost")
        phase.instances = tasks // TASKS
        phase.seconds = caught_up(here, scheduler) - began
    yield phase
    with measured(Phase("start the zone again", phase.instances), scheduler, api) as phase:
        began, _ = here.play("reboot")
        tally = here.until(lambda tally: tally.started >= tasks, "all run again", scheduler)
        phase.seconds = tally.last_start - began
    if tally.created or tally.launched != tasks:
        raise Failed(f"the instances did not start once each on their volumes: {tally}")
    yield phase


def _update(here: Stage, scheduler: Scheduler, file: Path, count: int) -> Phase:
    here.play("begin")
    file.write_text(svc_yml("bench", count, version=2))
    with measured(Phase("update", count), scheduler) as phase:
        began, url = time.monotonic(), f"{scheduler.url}/v1/configurations/target"
        answer = here.session.put(url, json={"yaml": file.read_text()}, timeout=60)
        if not answer.ok:
            raise Failed(f"the update was refused: {answer.text}")
        tally = here.until(lambda tally: tally.started >= count * TASKS, "all run", scheduler)
        phase.seconds = tally.last_start - began
    if tally.created or tally.killed != count * TASKS:
        raise Failed(f"the instances did not restart once each on their volumes: {tally}")
    return phase


def _await_standby(here: Stage, standby: Scheduler) -> None:
    """Wait until it is in the queue, and has read what it wants to read."""
    with zookeeper_client(here.zookeeper) as client:
        queue = f"{service_root('bench')}/election"
        wait(lambda: len(client.get_children(queue)) == 2, "it stands by", standby.check)
    wait(lambda: standby.process.cpu_percent(1.0) < 20, "the standby is idle", standby.check)


def replace_leader(here: Stage, former: Scheduler | None, new: Scheduler, phase: Phase) -> None:
    """One instance fails while nobody leads. The phase ends when it runs again, and the new leader
    has heard of all other tasks."""
    if former is not None:
        former.process.suspend()  # or it might start that instance itself
    here.play("begin")
    began, _ = here.play("crash")
    if former is not None:
        former.process.kill()
        former.process.wait()
    others = (phase.instances - 1) * TASKS
    tally = here.until(lambda t: t.started >= TASKS and t.reconciled >= others, "it leads", new)
    phase.seconds = caught_up(here, new) - began
    if tally.created or tally.killed or tally.launched != TASKS:
        raise Failed(f"{phase.name}: it did more than start one instance again: {tally}")


def caught_up(here: Stage, scheduler: Scheduler) -> float:
    """Return when the scheduler had stored all that the master has sent until now."""
    here.play("ping")
    return here.until(lambda tally: tally.ping, "it caught up", scheduler).ping

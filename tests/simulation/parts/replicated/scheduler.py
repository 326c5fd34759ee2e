"""A scheduler whose requests run the real steps of `holdfast.agent.ceph.rules.manage`."""

from dataclasses import replace
from enum import StrEnum
from typing import TYPE_CHECKING

from holdfast.agent.ceph.rules import manage
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.core import effects as ef
from holdfast.core import events as ev
from tests.simulation.parts.replicated.services import OTHER, STORAGE
from tests.simulation.parts.replicated.storage import Cluster, Pool
from tests.simulation.process import Process
from tests.simulation.scheduler import Scheduler

if TYPE_CHECKING:
    from tests.simulation.world import World


class Mishap(StrEnum):
    """What happens to one request."""

    STALLS = "request_stalls"
    """At one of its calls. It goes on after that, also if its scheduler has ended."""
    ERROR = "error_after_request"
    LATE = "storage_answer_late"
    LOST = "storage_answer_lost"


def carried_out(pool: Pool, question: ef.AskStorage) -> ev.StorageAnswered:
    request, service = question.request, question.service
    pool.storage = question.storage
    try:
        if isinstance(request, ask.Inspect):
            return ev.StorageAnswered(question.id, service, manage.inspect(pool, service, request))
        return ev.StorageAnswered(question.id, service, manage.change(pool, service, request))
    except StorageError as error:
        return ev.StorageAnswered(question.id, service, None, error.fault, error.text)


class Requests:
    """The next inspections and changes meet the `mishaps`, each with a number of seconds."""

    def __init__(self, world: World, cluster: Cluster) -> None:
        self.mishaps: dict[bool, list[tuple[Mishap, float]]] = {True: [], False: []}
        """By whether they wait for a change."""
        self.changes: list[ef.AskStorage] = []
        self._world, self._cluster = world, cluster

    def send(self, question: ef.AskStorage, scheduler: StorageScheduler | None) -> None:
        """Without a `scheduler` nobody waits for the answer."""
        clock, changes = self._world.storage.clock, not isinstance(question.request, ask.Inspect)
        mishap, seconds = self.mishaps[changes].pop(0) if self.mishaps[changes] else (None, 0.0)
        calls_until_stall = clock.random.randrange(6) if mishap is Mishap.STALLS else -1
        if changes:
            self._world.log(f"storage: {question.request}{f' meets: {mishap}' if mishap else ''}")
            self.changes.append(question)

        def travel() -> None:
            nonlocal calls_until_stall
            if calls_until_stall == 0:
                process.wait(seconds)
            elif changes:
                process.wait(clock.between(0.001, 0.1))
            calls_until_stall -= 1

        def run() -> None:
            answer = carried_out(Pool(self._cluster, travel), question)
            process.wait(seconds if mishap is Mishap.LATE else clock.between(0.01, 0.3))
            takes_long = isinstance(question.request, ask.Flatten | ask.Remove)
            if mishap is Mishap.ERROR or (mishap is Mishap.LOST and takes_long):
                answer = ev.StorageAnswered(answer.id, answer.service, None, *_TIMED_OUT)
            elif mishap is Mishap.LOST:  # else the run would have to last an hour
                return
            if scheduler is not None and scheduler.alive:
                scheduler.post(answer)

        process = Process(clock, run, lambda: True)


_TIMED_OUT = Fault.UNREACHABLE, "timed out"


class StorageScheduler(Scheduler):
    def _core_options(self, stored):
        options, storages = super()._core_options(stored), dict.fromkeys((STORAGE, OTHER))
        return options | {"core_settings": replace(options["core_settings"], storages=storages)}

    def _ask(self, question: ef.ExternalRequest) -> None:
        if isinstance(question, ef.AskStorage):
            self._clock.after(0.0, lambda: self.world.storage.requests.send(question, self))
        else:
            super()._ask(question)

    def _tick_seconds(self) -> float:
        """It looks as often as the engine while a failover is near."""
        cores = (service.core for service in self.framework._services.values())
        deadlines = (v.deadline for core in cores for v in core._parts.recovery.decisions.values())
        is_near = any(each and -2.0 < each - self._time() < 30.0 for each in deadlines)
        return 1.0 if is_near else min(10.0, super()._tick_seconds())

"""The doctor's short-lived framework: it tries the ACLs, and runs the probe once on each agent."""

import queue
import time
from collections.abc import Callable, Collection
from functools import partial

from holdfast.doctor import permissions
from holdfast.doctor.task import Probes
from holdfast.mesos import calls, parse
from holdfast.mesos.access import Access
from holdfast.mesos.connection import SchedulerConnection
from holdfast.mesos.leader import LeaderDetector
from holdfast.mesos.messages import Json, MasterInfo, Offer, OperationStatus, TaskState, TaskStatus

NAME = "holdfast-doctor"
AT_ONCE = 32
"""So many agents download runtimes at the same time."""
LAST_SECONDS = 20.0
"""After Ctrl-C, running tasks get that long to delete their files."""
_LIVE = (TaskState.STAGING, TaskState.STARTING, TaskState.RUNNING, TaskState.KILLING)


class Framework:
    """The master removes it with its tasks as soon as its connection ends, even after SIGKILL.

    `launched` and `ended` are by agent id. `problem` says why it is not subscribed.
    """

    def __init__(
        self, info: Json, detector: LeaderDetector, access: Access, probes: Probes
    ) -> None:
        self.info: Json = info | {"checkpoint": False, "failover_timeout": 0}
        self.connection = SchedulerConnection(lambda: self.info, detector, self, access=access)
        self.probes = probes
        self.interrupted = False
        self.id = ""
        self.master: MasterInfo | None = None
        self.problem = "The Mesos master does not answer. Check --master"
        self.is_lost = False
        self.launched: dict[str, Offer] = {}
        self.ended: dict[str, TaskStatus] = {}
        self.trials: dict[str, OperationStatus] = {}
        self._events: queue.SimpleQueue[Json] = queue.SimpleQueue()

    def subscribe(self, seconds: float) -> None:
        self.connection.start()
        deadline = time.monotonic() + seconds
        while not (self.master or self.is_lost or self.interrupted or time.monotonic() > deadline):
            time.sleep(0.05)

    def visit(self, agents: Collection[str], seconds: float) -> None:
        """Return when a task has ended on each agent, or after `seconds` without progress."""
        progress, since = 0, time.monotonic()
        while len(self.ended) < len(agents) and not self.is_lost:
            if self.interrupted:
                agents, seconds = tuple(self.launched), min(seconds, LAST_SECONDS)
            if progress < (progress := len(self.launched) + len(self.ended)):
                since = time.monotonic()
            if time.monotonic() > since + seconds:
                return
            try:
                event = self._events.get(timeout=0.1)
            except queue.Empty:
                continue
            if event["type"] == "OFFERS":
                for offer in parse.parse_offers(event):
                    self._answer(offer, agents)
            elif event["type"] == "UPDATE":
                self._update(parse.parse_task_status(event["update"]["status"]))
            elif event["type"] == "UPDATE_OPERATION_STATUS":
                trial = parse.parse_operation_status(event["update_operation_status"]["status"])
                self.trials[trial.operation_id] = trial

    def close(self) -> None:
        self.connection.teardown()
        self.connection.stop()

    def _answer(self, offer: Offer, agents: Collection[str]) -> None:
        operations = []
        if not self.trials:
            operations = permissions.trial_operations(offer.role, self.info["principal"])
        is_due = offer.agent_id in agents and offer.agent_id not in self.launched
        has_room = len(self.launched) - len(self.ended) < AT_ONCE
        if is_due and has_room and (launch := self.probes.launch(offer, self.id)):
            self.launched[offer.agent_id] = offer
            operations.append(launch)
        self.connection.call(calls.accept([offer.id], operations, 1.0 if is_due else 3600.0))

    def _update(self, status: TaskStatus) -> None:
        if status.uuid and status.agent_id:
            self.connection.call(calls.acknowledge(status.task_id, status.agent_id, status.uuid))
        if status.state not in _LIVE:
            self.ended.setdefault(status.task_id, status)

    # The connection calls these in its own thread.

    def understand(self, event: Json) -> Callable[[], None]:
        return partial(self._events.put, event)

    def subscribed(self, framework_id: str, master: MasterInfo) -> None:
        self.id, self.master = framework_id, master

    def waiting(self, reason: str) -> None:
        if not self.is_lost:
            self.problem = reason

    def disconnected(self, reason: str) -> None:
        self.fatal(f"The connection to the master has ended: {reason}. Try again")

    def fatal(self, message: str) -> None:
        self.waiting(message)
        self.is_lost = True

    failed_over = removed = fatal

"""Decides when a task that has started again counts as available (`min-ready-secs`).

Time alone proves nothing: a crash may be told late, or happen while no scheduler listens. So Mesos
is asked once the time is over, and its answer counts. If the task has a health check, the answer
must say that it passes: within its grace period a check fails in silence.
"""

from math import inf

from holdfast.core.evidence.checks import Health
from holdfast.core.instances.requirement import Reason
from holdfast.core.records.fetched import fetched_by_agent
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Task
from holdfast.core.tasks.cause import how_failed
from holdfast.core.tasks.status import STEADY_SECONDS
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.service.model import HealthCheckSpec
from holdfast.service.redact import without_logins

LISTENING_SECONDS = 10.0
"""How long a scheduler must have listened before it believes that nothing has failed: Mesos sends
what was missed one by one, each when the one before is acknowledged."""

PAUSE_SECONDS = 5.0
"""A scheduler that did nothing for so long did not listen; it looks at things once in a second."""


def health_check_of(ledger: Ledger, pod: Pod, task: Task) -> HealthCheckSpec | None:
    """Return the health check that the task was launched with."""
    config = ledger.configs.get(task.config_id)
    if config is None or task.paused:
        return None
    return next((t.health_check for t in config.pod(pod.type).tasks if t.name == task.name), None)


class Readiness:
    """Knows since when the scheduler listens, and how long tasks must stay ready."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._since = 0.0
        self._last = 0.0

    def subscribed(self, now: float) -> None:
        self._since = now

    def step(self, now: float) -> None:
        """Note that the scheduler listens at this moment."""
        if now - self._last > PAUSE_SECONDS:
            self._since = now
        self._last = now

    def was_behind(self, since: float, until: float) -> None:
        """A scheduler that is far behind with the master's events does not listen either."""
        if until - since > PAUSE_SECONDS:
            self._since = max(self._since, until)

    def due(self, pod: Pod, task: Task) -> float:
        """Return when the task counts as available if it stays ready; each failure makes that
        later."""
        least = self._ledger.min_ready_secs(pod.type)
        long = min(least * (1.0 + task.failures), max(least, STEADY_SECONDS))
        return max((task.proving or 0.0) + long, self._since + min(long, LISTENING_SECONDS))

    def available_at(self, status: TaskStatus, pod: Pod, task: Task) -> float:
        """Return from when on this status proves that the task is available."""
        if not status.healthy and health_check_of(self._ledger, pod, task) is not None:
            return inf
        return self.due(pod, task)

    def reason(self, pod: Pod | None) -> Reason | None:
        """Return why an instance that is there counts as down, or its step is not complete."""
        if pod is None:
            return None
        for task in pod.tasks:
            who = f"{how_failed(task)}; it" if task.failures else task.name
            if task.running and task.proving is not None:
                check = health_check_of(self._ledger, pod, task)
                health = self._ledger.observed.evidence.health.get(task.id)
                if check and health is not Health.PASSES:
                    text = f"{who} waits for its health check to pass"
                    return Reason(text, since=task.since)
                text = f"{who} must stay ready for a while (min-ready-secs)"
                return Reason(text, self.due(pod, task))
            if task.ready or task.paused or task.stopping or not task.live:
                continue
            if task.state is not TaskState.RUNNING:
                text = f"{who} is being started: {task.message.text or self._agents_work(pod)}"
                return Reason(text, since=task.launched)
            why = f": {task.message}" if task.message.text else ""
            text = f"{who} runs but is not ready: its readiness check has not succeeded yet{why}"
            return Reason(text, since=task.since)
        return None

    def _agents_work(self, pod: Pod) -> str:
        """Return what an agent does before it tells anything of a launch."""
        uris = " and ".join(map(without_logins, fetched_by_agent(pod)))
        return f"its agent fetches {uris}" if uris else "its agent prepares its container"

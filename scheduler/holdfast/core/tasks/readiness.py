"""Decides when a restarted task counts as available again (`min-ready-secs` in svc.yml).

A new version may start well and crash some seconds later. So a restarted pod instance counts as
down until it has been ready for `min-ready-secs` (default 15 s). Only then is its plan step
complete, and with `max-unavailable: 1` no other instance is stopped before. This applies to
updates, recovery, `pod restart`, maintenance and the renewal of certificates. A first installation
does not wait, and neither do FINISH tasks, ONCE tasks and tasks that are not `essential`.

In the task's record, `min_ready_since` is the start of this wait. It is None once the task is
available.

- After failures in a row, the wait is longer: twice as long after the first failure, three times
  after the second. It grows to at most 10 minutes.
- If the readiness check fails during the wait, the wait starts again.
- Time alone proves nothing: a crash may be reported late, or happen while no scheduler is
  subscribed. So at the end of the wait the scheduler reconciles the task, and only a status update
  ends the wait. A restarted scheduler first listens for updates for up to 10 s.

If a task has a `health-check`, a status update must also say that this check has passed. Silence is
not enough, because failures within the check's `grace-period` are not reported. The wait starts
again with each reported result of the check. So a new version that never gets healthy stops the
update at its first instance, however long the grace period is. This has two consequences for
svc.yml: a long `delay` of the check makes each restart that much longer, and the check must be able
to pass before the later instances have started.

`tracker.py` uses this module for each status update, and the plans use `wait_reason` to explain to
operators why a task is not available: it still starts, is not ready, or is in this wait.
"""

from math import inf

from holdfast.core.evidence.checks import HealthCheckState
from holdfast.core.instances.requirement import WaitReason
from holdfast.core.records.fetched_files import fetched_by_agent
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.cause import describe_failures
from holdfast.core.tasks.status import STEADY_SECONDS
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.service.model import HealthCheckSpec
from holdfast.service.redact import without_logins

LISTENING_SECONDS = 10.0
"""How long a scheduler must have listened for updates before it believes that nothing has failed.

Mesos sends the missed updates of a task one by one, each after the previous one is acknowledged.
"""

PAUSE_SECONDS = 5.0
"""A longer gap between two steps of the core, or a longer backlog of unread events, means that the
scheduler was not listening. Normally the core takes a step once a second."""


def health_check_of(ledger: Ledger, pod: Pod, task: Task) -> HealthCheckSpec | None:
    """Return the health check with which the task was launched; None if it has none or is
    paused."""
    launched_service = ledger.configs.get(task.config_id)
    if launched_service is None or task.paused:
        return None
    for task_spec in launched_service.pod(pod.type).tasks:
        if task_spec.name == task.name:
            return task_spec.health_check
    return None


class Readiness:
    """The rules of `min-ready-secs` for one service. Times are seconds since the epoch."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._listening_since = 0.0
        """Since when the scheduler has processed status updates without a long break."""
        self._last_step_at = 0.0
        """The time of the core's previous step."""

    def on_subscribed(self, now: float) -> None:
        """Start the listening time again, because updates may have been missed until now."""
        self._listening_since = now

    def step(self, now: float) -> None:
        """Record a step of the core. After a long gap, the listening time starts again."""
        if now - self._last_step_at > PAUSE_SECONDS:
            self._listening_since = now
        self._last_step_at = now

    def on_backlog(self, since: float, until: float) -> None:
        """Start the listening time again if events waited unread for long in this period."""
        if until - since > PAUSE_SECONDS:
            self._listening_since = max(self._listening_since, until)

    def wait_ends_at(self, pod: Pod, task: Task) -> float:
        """Return when the task's wait ends if the task stays ready."""
        min_ready_secs = self._ledger.min_ready_secs(pod.type)
        longest_wait = max(min_ready_secs, STEADY_SECONDS)  # STEADY_SECONDS is 10 minutes
        wait_seconds = min(min_ready_secs * (1.0 + task.failure_count), longest_wait)
        ready_long_enough_at = (task.min_ready_since or 0.0) + wait_seconds
        listened_long_enough_at = self._listening_since + min(wait_seconds, LISTENING_SECONDS)
        return max(ready_long_enough_at, listened_long_enough_at)

    def available_at(self, status: TaskStatus, pod: Pod, task: Task) -> float:
        """Return from what time on this TASK_RUNNING update makes the task available.

        The result is `inf` if the task has a health check, and the update does not say "healthy".
        """
        if not status.healthy and health_check_of(self._ledger, pod, task) is not None:
            return inf
        return self.wait_ends_at(pod, task)

    def wait_reason(self, pod: Pod | None) -> WaitReason | None:
        """Return why the first live task of the instance that is not available yet has to wait.

        Return None if there is no such task. Paused tasks and tasks that are being stopped do not
        count.
        """
        if pod is None:
            return None
        for task in pod.tasks:
            if task.running and task.min_ready_since is not None:
                return self._reason_of_ready_task(pod, task)
            if task.live and not (task.ready or task.paused or task.stop_cause):
                return _reason_of_starting_task(pod, task)
        return None

    def _reason_of_ready_task(self, pod: Pod, task: Task) -> WaitReason:
        has_health_check = health_check_of(self._ledger, pod, task) is not None
        # The `evidence` has the latest results of checks. It is kept only in memory.
        health = self._ledger.observed.evidence.health.get(task.id)
        if has_health_check and health is not HealthCheckState.PASSES:
            return WaitReason(
                f"{_subject(task)} waits for its health check to pass", since=task.since
            )
        text = f"{_subject(task)} must stay ready for a while (min-ready-secs)"
        return WaitReason(text, self.wait_ends_at(pod, task))


def _reason_of_starting_task(pod: Pod, task: Task) -> WaitReason:
    subject = _subject(task)
    if task.state is not TaskState.RUNNING:
        text = f"{subject} is being started: {task.message.text or _describe_agent_work(pod)}"
        return WaitReason(text, since=task.launched_at)
    detail = f": {task.message}" if task.message.text else ""
    text = f"{subject} runs but is not ready: its readiness check has not succeeded yet{detail}"
    return WaitReason(text, since=task.since)


def _subject(task: Task) -> str:
    """Return the beginning of a sentence about the task, with its recent failures if it has any."""
    return f"{describe_failures(task)}; it" if task.failure_count else task.name


def _describe_agent_work(pod: Pod) -> str:
    """Return what an agent does between a launch and the task's first status update."""
    uris = " and ".join(without_logins(uri) for uri in fetched_by_agent(pod))
    return f"its agent fetches {uris}" if uris else "its agent prepares its container"

"""The stored record of a task: its last launch, its state in Mesos, and its failures.

An instance has one record for each task name, as part of its own record in `pods.py`. A relaunch
replaces the record, and carries some fields over. Status updates change the record.

Each task has a goal in svc.yml. A RUNNING task reaches its goal when it is `available`, and a ONCE
or FINISH task when it has finished. A config id names one version of svc.yml. An external volume
is a volume of a Docker or CSI driver, for which Mesos does not prevent a second writer.

Times are in seconds since the epoch.
"""

import json
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from holdfast.core.records.causes import NO_MESSAGE, Cause
from holdfast.core.records.failures import LastFailure
from holdfast.mesos.messages import TaskState

DEAD_STATES = frozenset(
    {
        TaskState.FINISHED,
        TaskState.FAILED,
        TaskState.KILLED,
        TaskState.ERROR,
        TaskState.DROPPED,
        TaskState.GONE,
        TaskState.GONE_BY_OPERATOR,
    }
)
"""The states of a task that does not run, and never will again."""

UNCERTAIN_STATES = frozenset({TaskState.UNREACHABLE, TaskState.LOST, TaskState.UNKNOWN})
"""The states of a task that may still run on an agent which the master cannot reach. See Mesos'
guide to highly available frameworks."""

NEVER_STARTED_STATES = frozenset({TaskState.DROPPED, TaskState.ERROR})
"""The states of a task that was refused before any of its code ran."""


@dataclass(frozen=True, slots=True)
class TaskCertificates:
    """The facts about the TLS certificates that a task was launched with."""

    ends: float
    """When the certificates expire."""
    signer: str
    """The id of the authority that has signed them."""


class MountState(StrEnum):
    """The state of a task's container, which keeps external volumes mounted while it exists.

    A terminal status update alone does not prove that the container is gone.
    """

    HELD = "held"
    """The task has ended, and its container is not known to be gone."""
    OVERDUE = "overdue"
    """The state HELD has lasted so long that the operator is asked to check."""
    FAILED = "failed"
    """The agent could not destroy this container, or an earlier one of the task on that agent."""
    RELEASED = "released"
    """The container is gone, but the task's terminal status update has not arrived yet."""


@dataclass(frozen=True, slots=True)
class Task:
    """The last launch of one task of a pod instance, and its outcome."""

    name: str
    """The name of the task in svc.yml, such as `server`."""
    id: str
    """The Mesos task id of this launch."""
    config_id: str
    """The definition that the task was launched with."""
    state: TaskState
    ready: bool = False
    """Whether the task counts as ready. With a readiness check, that check must have passed."""
    message: Cause = NO_MESSAGE
    """The explanation of the task's state, especially of how the task has ended."""
    since: float = 0.0
    """When the task entered its state."""
    launched_at: float = 0.0
    """When the task was launched."""
    goal_reached_under: str | None = None
    """The config id under which the task last reached its goal; None if it has not."""
    plan_run: str = ""
    """The run of a plan that has launched the task, such as `backup-daily/3`. It is "" for a launch
    by the deploy plan or by recovery."""
    stop_cause: Cause | None = None
    """Why the scheduler kills the task; None if it does not. It stays after the task has ended."""
    failure_count: int = 0
    """The number of launches in a row that have ended badly."""
    backoff_ends_at: float = 0.0
    """The earliest time of the next launch, which is the end of the backoff after a failure."""
    ip: str | None = None
    """The IP address of the task's container, if the container has its own."""
    paused: bool = False
    """Whether the task was launched only to sleep, because an operator has paused it."""
    certificates: TaskCertificates | None = None
    """The certificates that the task was given, if any."""
    min_ready_since: float | None = None
    """A task must stay ready for `min-ready-secs` of svc.yml before it counts as available. This is
    the start of that period. It is None once the period is over and the health check passes. It is
    also None in a first installation, which does not wait."""
    last_status: str = ""
    """The other details of the status update with which the task entered its state, as JSON."""
    last_failure: LastFailure | None = None
    """The task's last failure, in this launch or in an earlier one."""
    fenced: tuple[str, ...] = ()
    """The external volumes that svc.yml declared as fenced while the task ran. The driver of a
    fenced volume cuts an old writer off."""
    confirmed_stopped: bool = False
    """Whether an operator has confirmed that the unreachable task has stopped, or that its external
    volumes are unmounted."""
    mount_state: MountState | None = None
    """The state of the container. For a task that has ended, None means that nothing remains to
    wait for."""

    @property
    def status_details(self) -> dict[str, Any]:
        """The fields of `last_status`, such as `source` and `reason`. It may have none."""
        details: dict[str, Any] = json.loads(self.last_status or "{}")
        return details

    @property
    def unmounting(self) -> bool:
        """Whether the task has ended, and proof may still come that its container is gone."""
        return self.mount_state in (MountState.HELD, MountState.OVERDUE)

    @property
    def dead(self) -> bool:
        """Whether the task does not run, and never will again."""
        return self.state in DEAD_STATES

    @property
    def uncertain(self) -> bool:
        """Whether the task may still run on an agent that the master cannot reach."""
        return self.state in UNCERTAIN_STATES

    @property
    def live(self) -> bool:
        """Whether the task runs or is about to, as far as the scheduler knows."""
        return self.state not in DEAD_STATES and self.state not in UNCERTAIN_STATES

    @property
    def running(self) -> bool:
        """Whether the task runs, is ready, and is not being killed."""
        return self.state is TaskState.RUNNING and self.ready and self.stop_cause is None

    @property
    def available(self) -> bool:
        """Whether the task is `running`, and has been ready for long enough."""
        return self.running and self.min_ready_since is None

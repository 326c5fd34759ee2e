"""Causes: stored reasons for an event, each with a code for programs and a text for people.

Records use a cause to say why a task has ended or is being killed, why an instance must restart,
or why an instance has left its volumes. A volume that its instance has left is "retired": it is
kept until an operator destroys it.

Some codes have a *subject*: the id or name that the cause is about, such as the id of a backup. The
core decides only by a cause's code and subject, so every text may be reworded. The values of the
codes are stored. Never change or reuse a value. A new code needs a new format of the records.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any


class CauseCode(StrEnum):
    """The codes of causes, grouped by the field of a record that has them."""

    OTHER = "other"
    """No decision depends on the cause. An example is a plain message of Mesos or an executor."""

    # Task.message: how a task has ended.
    DRAINED = "drained"
    """Mesos has ended the task to empty its agent (DRAIN_AGENT)."""
    VACANT = "vacant"
    """Mesos offers the instance's entire reservation, so the task cannot be running there."""
    BACK_AS_ANOTHER = "back_as_another"
    """The task's agent is back with another agent id, and offers the instance's volumes."""
    BACKUP_MADE = "backup_made"
    """The task has made a backup. The subject is the id of the backup."""

    # Task.stop_cause: why the scheduler kills a task.
    NEW_CONFIGURATION = "new_configuration"
    """The instance gets a new definition."""
    TASK_REMOVED = "task_removed"
    """svc.yml no longer has the task."""
    RELAUNCH = "relaunch"
    """A plan launches the task again."""
    FOR_BACKUP = "for_backup"
    """The volumes are backed up while the instance is stopped."""
    ESSENTIAL_FAILED = "essential_failed"
    """An essential task of the same instance has failed. The subject is the name of that task."""
    RESOURCES_NEEDED = "resources_needed"
    """Another task of the instance needs the same resources."""
    UNPLANNED = "unplanned"
    """No plan launches the task any more."""
    MAINTENANCE = "maintenance"
    """The agent goes into maintenance."""
    OPERATOR_RESTART = "operator_restart"
    """An operator has restarted the instance."""
    PAUSED = "paused"
    """An operator has paused the task."""
    RESUMED = "resumed"
    """An operator has resumed the paused task."""
    PLAN_STOPPED = "plan_stopped"
    """The plan that launched the task was stopped, or has ended the task early."""
    NEW_CERTIFICATE = "new_certificate"
    """The task restarts to get a new certificate."""
    MOVING = "moving"
    """The instance moves: its data is copied to new volumes, the target, on another agent."""

    # Pod.pending_restart, and later Task.stop_cause: why an instance must restart.
    VOLUME_GROWS = "volume_grows"
    """A volume must become larger. The subject is the path of the volume."""
    VOLUME_SHRINKS = "volume_shrinks"
    """A volume must become smaller. The subject is the path of the volume."""
    PEER_REPLACED = "peer_replaced"
    """Another instance, on which this instance depends, was replaced or has moved."""

    # Retired.reason: why an instance has left its volumes. The first two codes also stop tasks.
    DECOMMISSIONED = "decommissioned"
    """svc.yml no longer asks for the instance."""
    VOLUME_RESTORED = "volume_restored"
    """The instance got other existing volumes instead, such as volumes that it had before."""
    OPERATOR_REPLACE = "operator_replace"
    """An operator has replaced the instance, so it starts with empty volumes."""
    POLICY_REPLACE = "policy_replace"
    """The replacement policy has replaced the instance."""
    MARKED_GONE = "marked_gone"
    """The instance was replaced because its agent was marked as gone in Mesos."""
    FROM_BACKUP = "from_backup"
    """The instance got new volumes for a restore. The subject is the id of the backup."""
    ALL_RETURNED = "all_returned"
    """All instances of the pod type have returned to their previous volumes, to undo a restore."""
    NEVER_STARTED = "never_started"
    """The launch or the creation that the reservation or volume was made for did not happen."""
    UNINSTALLED = "uninstalled"
    """The service is being uninstalled."""
    REBUILT = "rebuilt"
    """The volumes were found when lost or outdated records were rebuilt."""
    MOVED = "moved"
    """The instance has moved. If the copy was proven equal, the subject has the id of the move and
    the ids of the new volumes, separated by commas."""
    HALF_COPY = "half_copy"
    """The volumes were the target of a move that did not finish."""
    FAILED_OVER = "failed_over"
    """The instance has started on another agent with its volumes in Ceph. This code is also the
    message of the tasks that remained on the previous agent."""

    # RestoreTestResult.fault: why a test restore has failed.
    TRIAL_FAILED = "trial_failed"
    """A test restore could not restore the backup."""

    # Never stored. It is only passed to a service's own check of whether an instance may stop.
    OPERATOR_COMMAND = "operator_command"
    """An operator's command or a failure drill wants to stop the instance."""


REPLACEMENT_CODES = (CauseCode.OPERATOR_REPLACE, CauseCode.POLICY_REPLACE, CauseCode.MARKED_GONE)
"""The codes of a replacement: the instance leaves its volumes, and gets empty ones."""

CODES_RELYING_ON_PEERS = (*REPLACEMENT_CODES, CauseCode.DECOMMISSIONED)
"""The codes after which only the other instances of the pod type can still serve the data."""

PEERS_HAVE_COPY = "shared"
"""A subject for the codes in `CODES_RELYING_ON_PEERS`. It says that the other instances had copies
of the retired volume's data, and that their present data descends from those copies."""

RESIZE_CODES = (CauseCode.VOLUME_GROWS, CauseCode.VOLUME_SHRINKS)
"""The codes of a restart that changes the size of a volume."""

MOVE_CODES = (CauseCode.MOVING, CauseCode.MOVED, CauseCode.HALF_COPY)
"""The codes of moves. A release of Holdfast without moves must not read a record with one."""


@dataclass(frozen=True, slots=True)
class Cause:
    """A stored reason for an event."""

    code: CauseCode
    text: str
    """The reason as a message for people. No decision may depend on the text."""
    subject: str = ""
    """The id or name that the code refers to, if a decision needs it."""

    def __str__(self) -> str:
        return self.text


NO_MESSAGE = Cause(CauseCode.OTHER, "")
"""The message of a task about which nothing was reported."""

DRAINED = Cause(CauseCode.DRAINED, "its agent was drained")
"""The message of a task that Mesos has ended to empty its agent (DRAIN_AGENT)."""

VACANT = Cause(
    CauseCode.VACANT, "the agent offered the whole reservation again, so nothing runs there"
)
"""The message of a task that counts as lost because the reservation of its instance is free."""

BACK_AS_ANOTHER = Cause(
    CauseCode.BACK_AS_ANOTHER, "its agent is back with another id, and nothing uses its volumes"
)
"""The message of a task whose agent offers the volumes under another agent id."""

MOVING = Cause(CauseCode.MOVING, "it moves to another agent")
"""Why the tasks of an instance are stopped before the instance switches to a move's target."""

HALF_COPY = Cause(CauseCode.HALF_COPY, "the half copy of a move that did not finish")
"""Why the target of a move is retired, if the target is known to have only an unfinished copy."""

KEEP_HALF_COPY = "kept"
"""A subject for the code HALF_COPY. It says that the volumes are not destroyed automatically."""

KEPT_TARGET = Cause(
    CauseCode.HALF_COPY,
    "the target of a move that did not finish. It may have OTHER files than the copy: look first",
    KEEP_HALF_COPY,
)
"""Why the target of a move is retired, if the contents of the target are not known."""


def plain_cause(text: str) -> Cause:
    """Return a cause that only carries a message, and on which no decision depends."""
    return Cause(CauseCode.OTHER, text) if text else NO_MESSAGE


def may_lose_writes(reason: Cause) -> bool:
    """Return whether a pod type may lack data after an instance has left its volumes for `reason`.

    That is so if the instance goes back to earlier data, or if its data is given up and the other
    instances are not known to have copies.
    """
    if reason.subject == PEERS_HAVE_COPY:
        return False
    to_earlier_data = (CauseCode.FROM_BACKUP, CauseCode.VOLUME_RESTORED, CauseCode.ALL_RETURNED)
    return reason.code in to_earlier_data or reason.code in CODES_RELYING_ON_PEERS


def has_code(cause: Cause | None, code: CauseCode) -> bool:
    """Return whether there is a cause, and the cause has that code."""
    return cause is not None and cause.code is code


def cause_to_json(cause: Cause) -> dict[str, Any]:
    """Return the JSON to store. `cause_from_json` reads it."""
    data = {"code": cause.code.value, "text": cause.text}
    if cause.subject:
        data["subject"] = cause.subject
    return data


def cause_from_json(data: Mapping[str, Any]) -> Cause:
    """Read a stored cause.

    Raises ValueError for an unknown code, and KeyError or TypeError if `data` is no cause.
    """
    return Cause(CauseCode(data["code"]), data["text"], data.get("subject", ""))

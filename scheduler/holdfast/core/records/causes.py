"""Why something happened: a code for programs, and a text for people.

Decisions look at the code and the subject only, so any text may be reworded. The values of the
codes are stored: none is ever changed or reused, and a new one needs a new format.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any


class CauseCode(StrEnum):
    """The codes, grouped by the field that has them."""

    OTHER = "other"
    """Nothing follows from it: a plain report of Mesos or of an executor, for example."""

    # Task.message: how a task ended.
    DRAINED = "drained"
    VACANT = "vacant"
    BACK_AS_ANOTHER = "back_as_another"
    BACKUP_MADE = "backup_made"

    # Task.stopping: why a task is killed.
    NEW_CONFIGURATION = "new_configuration"
    TASK_REMOVED = "task_removed"
    RELAUNCH = "relaunch"
    FOR_BACKUP = "for_backup"
    ESSENTIAL_FAILED = "essential_failed"
    RESOURCES_NEEDED = "resources_needed"
    UNPLANNED = "unplanned"
    MAINTENANCE = "maintenance"
    OPERATOR_RESTART = "operator_restart"
    PAUSED = "paused"
    RESUMED = "resumed"
    PLAN_STOPPED = "plan_stopped"
    NEW_CERTIFICATE = "new_certificate"
    MOVING = "moving"

    # Pod.restart, and then Task.stopping: why an instance restarts when its turn comes.
    VOLUME_GROWS = "volume_grows"
    VOLUME_SHRINKS = "volume_shrinks"
    PEER_REPLACED = "peer_replaced"

    # Retired.reason: why an instance left its volumes. The first two also stop tasks.
    DECOMMISSIONED = "decommissioned"
    VOLUME_RESTORED = "volume_restored"
    OPERATOR_REPLACE = "operator_replace"
    POLICY_REPLACE = "policy_replace"
    MARKED_GONE = "marked_gone"
    FROM_BACKUP = "from_backup"
    ALL_RETURNED = "all_returned"
    NEVER_STARTED = "never_started"
    UNINSTALLED = "uninstalled"
    REBUILT = "rebuilt"
    MOVED = "moved"
    """After a proven copy the subject has the ids of the move and the new volumes, with commas."""
    HALF_COPY = "half_copy"
    FAILED_OVER = "failed_over"
    """Also the message of the tasks that the instance has left behind."""

    # Trial.fault.
    TRIAL_FAILED = "trial_failed"

    # Only told to disruption checks, and never stored.
    OPERATOR_COMMAND = "operator_command"


STARTS_EMPTY = (CauseCode.OPERATOR_REPLACE, CauseCode.POLICY_REPLACE, CauseCode.MARKED_GONE)
"""An instance that leaves its volumes for such a reason gets empty ones."""

LEFT_TO_PEERS = (*STARTS_EMPTY, CauseCode.DECOMMISSIONED)
SHARED = "shared"
"""The subject of those reasons while the data of the other instances descends from the volume's."""

RESIZES = (CauseCode.VOLUME_GROWS, CauseCode.VOLUME_SHRINKS)

OF_MOVES = (CauseCode.MOVING, CauseCode.MOVED, CauseCode.HALF_COPY)
"""A record with such a code requires the feature `moves`."""


@dataclass(frozen=True, slots=True)
class Cause:
    """`subject` is the id or name that the code refers to, where a decision needs it."""

    code: CauseCode
    text: str
    subject: str = ""

    def __str__(self) -> str:
        return self.text


NO_MESSAGE = Cause(CauseCode.OTHER, "")

DRAINED = Cause(CauseCode.DRAINED, "its agent was drained")
"""The message of a task that Mesos ended to empty its agent (DRAIN_AGENT)."""

VACANT = Cause(
    CauseCode.VACANT, "the agent offered the whole reservation again, so nothing runs there"
)
"""The message of a task that is lost because the reservation of its instance is free."""

BACK_AS_ANOTHER = Cause(
    CauseCode.BACK_AS_ANOTHER, "its agent is back with another id, and nothing uses its volumes"
)
"""The message of a task whose agent offers the volumes under another id."""

MOVING = Cause(CauseCode.MOVING, "it moves to another agent")
"""Why the tasks of an instance are stopped before the switch."""

HALF_COPY = Cause(CauseCode.HALF_COPY, "the half copy of a move that did not finish")
"""Why the target of a move is retired."""

KEPT = "kept"
"""The subject of a half copy that is not destroyed by itself."""

KEPT_TARGET = Cause(
    CauseCode.HALF_COPY,
    "the target of a move that did not finish. It may have OTHER files than the copy: look first",
    KEPT,
)
"""The same, if it is not known what is on it."""


def reported(text: str) -> Cause:
    """Return a message from which nothing follows."""
    return Cause(CauseCode.OTHER, text) if text else NO_MESSAGE


def may_lose_writes(leaves: Cause) -> bool:
    """Return whether a pod type may lack data after an instance has left its volumes like this."""
    goes_back = (CauseCode.FROM_BACKUP, CauseCode.VOLUME_RESTORED, CauseCode.ALL_RETURNED)
    return leaves.code in (*goes_back, *LEFT_TO_PEERS) and leaves.subject != SHARED


def has_code(cause: Cause | None, code: CauseCode) -> bool:
    """Return whether there is a cause, and it has that code."""
    return cause is not None and cause.code is code


def cause_to_json(cause: Cause) -> dict[str, Any]:
    """Return the cause as JSON; `cause_from_json` is its inverse."""
    data = {"code": cause.code.value, "text": cause.text}
    if cause.subject:
        data["subject"] = cause.subject
    return data


def cause_from_json(data: Mapping[str, Any]) -> Cause:
    """Raises ValueError for an unknown code, and KeyError or TypeError for what is no cause."""
    return Cause(CauseCode(data["code"]), data["text"], data.get("subject", ""))

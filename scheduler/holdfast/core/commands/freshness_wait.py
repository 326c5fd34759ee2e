"""Delays dangerous commands until the recorded task states are known to be current.

Before `pod restart db-0` stops an instance, it checks in the records that enough other instances
are running. The records may be outdated: status updates may wait unread, or the scheduler may be
cut off from the master. If `db-1` has crashed meanwhile, the restart would cause an outage.

So `handler.py` defers such a command until two things are true. No status update is known to be
missing, and the master has answered an *echo* that was requested after the command arrived. An echo
is the reconciliation of a made-up task; its answer proves that all earlier updates have arrived.
If that takes too long, the command is refused. To *defer* a command means to try it again in each
step of the core, without a reply so far.
"""

from holdfast.core.errors import Conflict
from holdfast.core.operator_commands import (
    Command,
    FailOverPod,
    ForceCompletePlan,
    PausePod,
    Recover,
    ReplacePod,
    RestartPod,
    RestorePod,
    RestoreVolume,
    SwitchOver,
)
from holdfast.core.tasks.freshness import StatusFreshness

WAIT_SECONDS = 5.0
"""How long a command waits for current task states. The API waits longer for the reply."""

LATE_SECONDS = 8.0
"""A command that has waited this long is refused even if the states are current by then, as after a
very slow step. The operator may no longer be waiting for the reply."""


class FreshnessWait:
    """The timers of the commands that wait for current task states."""

    def __init__(self, freshness: StatusFreshness) -> None:
        self._freshness = freshness
        """Knows whether status updates may be missing, and requests echoes."""
        self._arrived_at: dict[str, float] = {}
        """When each command was first checked here, by command id. Only later echoes count."""
        self._waiting_since: dict[str, float] = {}
        """When the current wait of each command began, by command id."""

    def must_wait(self, command: Command, now: float) -> bool:
        """Return whether the command must be deferred. Raise Conflict if it has waited too long.

        A command runs as soon as the states are current, unless it has waited `LATE_SECONDS`. While
        they are not current, it waits for up to `WAIT_SECONDS`.
        """
        waited_seconds = now - self._waiting_since.get(command.id, now)
        is_late = waited_seconds >= LATE_SECONDS
        if not is_late and not self._lacks_current_states(command, now):
            self._waiting_since.pop(command.id, None)
            return False
        self._waiting_since.setdefault(command.id, now)
        if waited_seconds < WAIT_SECONDS:
            return True
        raise Conflict(
            "the scheduler has not heard all that Mesos has to tell, so it does not know which"
            " instances serve. Nothing was changed. Repeat the command in a minute; `holdfast"
            " health` or the log says whether it is cut off from the master"
        )

    def forget(self, command: Command) -> None:
        """Drop the timers of a command that has got its reply."""
        self._arrived_at.pop(command.id, None)
        self._waiting_since.pop(command.id, None)

    def _lacks_current_states(self, command: Command, now: float) -> bool:
        """Return whether the command needs missing status updates, or an echo, before it runs."""
        needs_current_states = _needs_current_states(command)
        if not needs_current_states and not _needs_only_echo(command):
            return False
        arrived_at = self._arrived_at.setdefault(command.id, now)
        updates_may_be_missing = self._freshness.is_stale(now)
        if updates_may_be_missing:
            return needs_current_states  # the other commands handle this case in their own code
        # If there is no such echo, this call requests one.
        return not self._freshness.is_confirmed_by_echo(now, since=arrived_at)


def _needs_current_states(command: Command) -> bool:
    """Return whether the command is safe only if it is known which instances are running."""
    match command:
        case RestartPod() | PausePod() | FailOverPod():
            return not command.force
        case ReplacePod():
            # `--force` is not enough to skip the wait. The operator must also accept the loss of
            # the data, by naming the instance in `empty`.
            return not (command.force and command.target in command.empty)
        case Recover() | RestoreVolume() | ForceCompletePlan():
            return True
    return False


def _needs_only_echo(command: Command) -> bool:
    """Return whether the command waits here only for the echo.

    Such a command checks for missing status updates in its own code, and has its own reply to that.
    """
    if isinstance(command, RestorePod):
        return not command.force
    return isinstance(command, SwitchOver)

"""Keeps commands that stop an instance, or leave its data, from passing a backlog.

Their guards count who is down and who has a copy. The master may have told otherwise by now.
"""

from holdfast.core import events as ev
from holdfast.core.errors import Conflict

WAIT_SECONDS = 5.0
"""Less than the API waits for an answer."""

_ALWAYS = (ev.ReplacePod, ev.Recover, ev.RestoreVolume, ev.ForceCompletePlan)
_UNLESS_FORCED = (ev.RestartPod, ev.PausePod, ev.FailOverPod)


class BacklogWait:
    """Knows since when each such command waits."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}

    def waits(self, command: ev.Command, is_behind: bool, now: float) -> bool:
        """Return whether the command is to be tried again. Raises Conflict when that was long."""
        is_guarded = isinstance(command, _UNLESS_FORCED) and not command.force
        if not is_behind or not (is_guarded or isinstance(command, _ALWAYS)):
            self._since.pop(command.id, None)
            return False
        if now - self._since.setdefault(command.id, now) < WAIT_SECONDS:
            return True
        del self._since[command.id]
        raise Conflict(
            "the scheduler has yet to read many events of Mesos, so it does not know which"
            " instances serve. Nothing was changed. Repeat the command in a minute"
        )

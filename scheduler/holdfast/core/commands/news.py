"""Keeps commands that stop an instance, or leave its data, from acting on old `News`."""

from holdfast.core import events as ev
from holdfast.core.errors import Conflict

WAIT_SECONDS = 5.0
"""Less than the API waits for an answer."""
LATE_SECONDS = 8.0
"""After so long it is refused even if the news has come: nobody may wait for its answer."""


class NewsWait:
    """Knows since when each such command waits."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}

    def waits(self, command: ev.Command, lacks_news: bool, now: float) -> bool:
        """Return whether the command is to be tried again. Raises Conflict when that was long."""
        is_late = now - self._since.get(command.id, now) >= LATE_SECONDS
        if not (lacks_news or is_late) or not is_guarded(command):
            self._since.pop(command.id, None)
            return False
        if now - self._since.setdefault(command.id, now) < WAIT_SECONDS:
            return True
        del self._since[command.id]
        raise Conflict(
            "the scheduler has not heard all that Mesos has to tell, so it does not know which"
            " instances serve. Nothing was changed. Repeat the command in a minute; `holdfast"
            " health` or the log says whether it is cut off from the master"
        )


def is_guarded(command: ev.Event) -> bool:
    """Return whether it is a command that depends on which instances serve."""
    match command:
        case ev.RestartPod() | ev.PausePod() | ev.FailOverPod():
            return not command.force
        case ev.ReplacePod():
            return not (command.force and command.target in command.empty)
    return isinstance(command, ev.Recover | ev.RestoreVolume | ev.ForceCompletePlan)

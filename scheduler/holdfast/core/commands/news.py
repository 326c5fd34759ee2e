"""Keeps commands that stop an instance, or leave its data, from acting on old `News`."""

from holdfast.core import orders as od
from holdfast.core.errors import Conflict
from holdfast.core.tasks.news import News

WAIT_SECONDS = 5.0
"""Less than the API waits for an answer."""
LATE_SECONDS = 8.0
"""After so long it is refused even if the news has come: nobody may wait for its answer."""


class NewsWait:
    """Knows since when each such command waits."""

    def __init__(self, news: News) -> None:
        self._news = news
        self._arrived: dict[str, float] = {}
        self._since: dict[str, float] = {}

    def waits(self, command: od.Command, now: float) -> bool:
        """Return whether the command is to be tried again. Raises Conflict when that was long."""
        is_late = now - self._since.get(command.id, now) >= LATE_SECONDS
        if not (is_late or self._lacks_news(command, now)):
            self._since.pop(command.id, None)
            return False
        if now - self._since.setdefault(command.id, now) < WAIT_SECONDS:
            return True
        raise Conflict(
            "the scheduler has not heard all that Mesos has to tell, so it does not know which"
            " instances serve. Nothing was changed. Repeat the command in a minute; `holdfast"
            " health` or the log says whether it is cut off from the master"
        )

    def answered(self, command: od.Command) -> None:
        self._arrived.pop(command.id, None)
        self._since.pop(command.id, None)

    def _lacks_news(self, command: od.Command, now: float) -> bool:
        is_guarded = _is_guarded(command)
        if not (is_guarded or _refuses_by_itself(command)):
            return False
        arrived = self._arrived.setdefault(command.id, now)
        if self._news.is_missing(now):
            return is_guarded
        return not self._news.is_confirmed(now, since=arrived)


def _refuses_by_itself(command: od.Command) -> bool:
    """Return whether it has an answer of its own for missing news, and waits only for the echo."""
    restores = isinstance(command, od.RestorePod) and not command.force
    return restores or isinstance(command, od.SwitchOver)


def _is_guarded(command: od.Command) -> bool:
    """Return whether it is a command that depends on which instances serve."""
    match command:
        case od.RestartPod() | od.PausePod() | od.FailOverPod():
            return not command.force
        case od.ReplacePod():
            return not (command.force and command.target in command.empty)
    return isinstance(command, od.Recover | od.RestoreVolume | od.ForceCompletePlan)

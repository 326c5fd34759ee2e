"""Tells what keeps an instance from serving on purpose."""

from collections.abc import Container
from enum import Enum, auto

from holdfast.core.records.moves import Move, MovePhase
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import is_stopped_for_backup


class Hold(Enum):
    """Why an instance is meant not to serve."""

    PAUSED = auto()
    DRAINED = auto()  # Mesos has drained its agent
    CORDONED = auto()  # its host is in maintenance mode
    SERVICED = auto()  # its agent is in a window of maintenance
    BACKUP = auto()
    MOVE = auto()  # it served, and was stopped for the last pass


def holds(
    pod: Pod | None, paused: bool, cordons: Container[str], serviced: bool, move: Move | None
) -> set[Hold]:
    """Return all that applies to an instance. `cordons` are the hosts in maintenance mode."""
    place = pod.reservation if pod else None
    applies = (
        (Hold.PAUSED, paused),
        (Hold.DRAINED, pod is not None and pod.drained),
        (Hold.CORDONED, place is not None and place.hostname in cordons),
        (Hold.SERVICED, serviced),
        (Hold.BACKUP, is_stopped_for_backup(pod)),
        (Hold.MOVE, move is not None and move.phase is MovePhase.STOPPED and not move.offline),
    )
    return {hold for hold, is_so in applies if is_so}

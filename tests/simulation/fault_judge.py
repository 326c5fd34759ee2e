"""Judges what the scheduler shows of disks that are read-only or give errors.

FAULTY: such a fault is shown once an executor has had the time to report it. From then on every
scheduler shows it until the disk is mended, also while no executor runs. One that was shown to be
over does not come back.
"""

from collections.abc import Iterator, Sequence

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition
from holdfast.core.view import View
from holdfast_executor.contract.volume_use import IO_ERROR, READ_ONLY
from tests.simulation.broken_guarantees import REPORT_SECONDS
from tests.simulation.world import World

CODES = {READ_ONLY: ConditionCode.VOLUME_READ_ONLY, IO_ERROR: ConditionCode.VOLUME_IO_ERROR}


class FaultJudge:
    """Compares the conditions with the disks."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._shown: dict[str, ConditionCode] = {}
        self._reported_since: dict[str, float] = {}

    def wrong(self, view: View, found: Sequence[Condition]) -> Iterator[str]:
        """Yield what is wrong with the conditions of that view."""
        states = self._world.agents[0].reports.states
        told = {(c.instance, c.subject.name): c.code for c in found if c.code in CODES.values()}
        for name, pod in view.pods.items() if states or told or self._shown else ():
            for volume in pod.reservation.volumes if pod.reservation else ():
                id_, what = volume.id, f"volume {volume.path} of {name}"
                true = CODES.get(states[id_].fault) if id_ in states else None
                shown, before = told.get((name, volume.path)), self._shown.pop(id_, None)
                is_due = self._is_due(id_, true is not None)
                if shown is not None:
                    self._shown[id_] = shown
                if true is not None and shown is None and (before or is_due):
                    yield f"{what} is {states[id_].fault}, and no condition says so"
                elif true is None and shown is not None and before is None:
                    yield f"{what} works, and {shown} begins"

    def _is_due(self, id_: str, is_faulty: bool) -> bool:
        """Return whether an executor has told this scheduler of the fault."""
        world = self._world
        now, scheduler = world.clock.now, world.schedulers[-1]
        executors = (e for a in world.agents if a.reachable for e in a.executors.values())
        if not (is_faulty and scheduler.listens and any(id_ in e.volumes for e in executors)):
            self._reported_since.pop(id_, None)
            return False
        since = max(self._reported_since.setdefault(id_, now), scheduler.subscribed_at)
        return now - since >= REPORT_SECONDS

"""Judges why and for how long servers are stopped.

CHECKED: no server is stopped for a backup or a restore, unless a check has said yes just before.
None is stopped to leave the backup to another.
DOWN: none stays down for a backup past its deadline, whatever the repository does. One whose
volume is lost with its machine, or has the wrong data, is down for that reason.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.pods import Pod
from tests.simulation.parts.backups.agent import SERVER
from tests.simulation.parts.backups.job import Job
from tests.simulation.parts.backups.services import TIMEOUT

RESTART_SECONDS = 45.0
"""The time for a kill, an offer and a launch."""

RECOVERY_SECONDS = 120.0
"""For so long the scheduler may still be busy with a fault of the cluster that has ended."""


@dataclass(slots=True)
class _Down:
    task: str
    volume: str
    deadline: float


class StopJudge:
    """`forced` are the backups that an operator wanted restored without a check. `serves` says
    whether a task really runs, on an agent that can be reached."""

    def __init__(
        self,
        jobs: Sequence[Job],
        serves: Callable[[str], bool],
        now: Callable[[], float],
        violate: Callable[[str, str], None],
        note: Callable[[str], None],
    ) -> None:
        self.forced: set[str] = set()
        self.restores: list[tuple[Future, float]] = []
        """The answers to all restores that were typed, and until when each may come."""
        self._jobs = jobs
        self._serves = serves
        self._now = now
        self._violate = violate
        self._note = note
        self._down: dict[str, _Down] = {}
        self._used: set[Job] = set()

    def stored(
        self, before: Mapping[str, Pod], pods: Mapping[str, Pod], for_restore: Container[str]
    ) -> None:
        """The records of the instances have changed. The volumes `for_restore` are retired for one:
        another command in the same step may have stopped the server first."""
        for name, pod in pods.items():
            former = before.get(name)
            old, new = former.task(SERVER) if former else None, pod.task(SERVER)
            down = self._down.get(name)
            if down is not None and down.volume != volume_of(pod):
                del self._down[name]
            if old is None or old.dead or old.stop_cause is not None:
                continue
            if new and new.id == old.id and has_code(new.stop_cause, CauseCode.FOR_BACKUP):
                self._stopped_for_backup(pod, new.id)
            elif pod.restore_source and volume_of(former) in for_restore and old.running:
                forced = any(
                    p.restore_source and p.restore_source.snapshot in self.forced
                    for p in pods.values()
                )
                if not forced and self._serves(old.id):
                    self._stopped_for_restore(name, pod.restore_source.snapshot)

    def _stopped_for_backup(self, pod: Pod, task: str) -> None:
        self._note("a stop for a backup")
        deadline = self._now() + TIMEOUT + RESTART_SECONDS
        self._down[pod.name] = _Down(task, volume_of(pod), deadline)
        checks = [job for job in self._checks(Mode.CHECK_BACKUP) if job.work.instance == pod.name]
        if not checks or checks[-1].code != 0 or checks[-1] in self._used:
            self._violate("CHECKED", f"{pod.name} is stopped for a backup without a check")
        self._used.update(checks)

    def _stopped_for_restore(self, name: str, backup: str) -> None:
        checks = [job for job in self._checks(Mode.CHECK_RESTORE) if job.work.backup_id == backup]
        if sum(not told.done() and self._now() < until for told, until in self.restores) > 1:
            # One with another backup may have stopped it, in the same step and after its check.
            checks = [job for job in self._checks(Mode.CHECK_RESTORE) if job.work.instance == name]
        if not any(job.code == 0 for job in checks):
            self._violate("CHECKED", f"{name} is stopped to restore {backup} without a check")

    def _checks(self, mode: Mode) -> list[Job]:
        return [job for job in self._jobs if job.work.mode is mode and job.code is not None]

    def job_ended(self, job: Job) -> None:
        name = job.work.instance
        stopped = job.work.mode is Mode.BACK_UP and name in self._down
        if stopped and job.left and job.work.snapshot == "stop":
            self._violate("CHECKED", f"{name} is stopped, and leaves the backup to another")

    def server_starts(self, pod: str, task: str) -> None:
        down = self._down.get(pod)
        if down is not None and down.task != task:
            del self._down[pod]
            if self._now() > down.deadline - RESTART_SECONDS - 10.0:
                self._note("a server back at its deadline")

    def look(self, calm_since: float, wanted: Sequence[str], volumes: Container[str]) -> None:
        """`calm_since` is the end of the last fault of anything but the repository and commands.
        `volumes` are those that the machines have."""
        now = self._now()
        for name, down in list(self._down.items()):
            if name not in wanted or down.volume not in volumes:
                del self._down[name]
            elif now > max(down.deadline, calm_since + RECOVERY_SECONDS + TIMEOUT):
                del self._down[name]
                self._violate("DOWN", f"{name} is still down for a backup, past its deadline")


def volume_of(pod: Pod) -> str:
    """Return the id of its first volume, of either kind; "" if it has none."""
    local = (each.id for each in pod.reservation.volumes) if pod.reservation else ()
    return next(iter((*local, *pod.replicated_volume_ids)), "")

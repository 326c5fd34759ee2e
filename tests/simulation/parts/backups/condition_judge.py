"""Judges the conditions of backups, by the tasks that have run and what the repository has."""

from collections.abc import Iterator

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.backups.repositories import (
    missing_last_backups,
    recorded_folders,
    with_vanished_folders,
)
from holdfast.core.conditions.codes import INFO, WARNING, ConditionCode
from holdfast.core.conditions.condition import Condition
from holdfast.core.instances.ownership import was_never_adopted
from holdfast.core.records.causes import CauseCode
from holdfast.service.model import ServiceSpec
from tests.simulation.broken_guarantees import NEWS_SECONDS, Broken, Machines
from tests.simulation.condition_judge import ConditionJudge
from tests.simulation.parts.backups.job import Job
from tests.simulation.parts.backups.repository_judge import Made
from tests.simulation.parts.backups.services import BACK_UP, Kind
from tests.simulation.world import World

PERIODS = {"* * * * *": 60.0, "*/2 * * * *": 120.0}
"""The seconds between two runs of each schedule."""


class BackupConditionJudge(ConditionJudge):
    """No scheduler of the simulation looks at the repository in the background. The judge does it
    in its place, with the same functions."""

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._wanted: dict[str, float] = {}
        self._is_deployed = False

    def _broken(self, service: ServiceSpec) -> Iterator[Broken]:
        yield from super()._broken(service)
        world, now = self._world, self._world.clock.now
        owners = ["db"] if world.backups.settings.kind is Kind.COPIES else world.pod_names()
        self._is_deployed = self._is_deployed or bool(world.newest.ledger.deployed_config_id)
        before = self._wanted if self._is_deployed else {}  # no backup is due before that
        self._wanted = {owner: before.get(owner, now) for owner in owners}
        period = PERIODS.get(service.backups[BACK_UP][1].schedule)
        for owner, since in self._wanted.items():
            made = _made(world, owner)
            last = max([since, *(each.job.began for each in made)])
            if period and now - last > 2 * period and _clocks_are_right(world):
                yield Broken(f"the backup of {owner} is overdue", WARNING, NEWS_SECONDS)
            if _is_last_gone(world, made) and not self._is_seen_to_be_gone():
                yield Broken(f"the last backup of {owner} is gone", INFO, NEWS_SECONDS)

    def _is_seen_to_be_gone(self) -> bool:
        view = self._world.newest.view
        found = with_vanished_folders(
            self._world.backups.operator.listing(),
            recorded_folders(view.service, view.backup_records),
        )
        return bool(found.gaps) or any(missing_last_backups(found, view.service, view.results))


def _clocks_are_right(world: World) -> bool:
    return all(scheduler.clock_is_right for scheduler in world.schedulers)


def _is_of(job: Job, owner: str) -> bool:
    return owner in (job.work.instance, job.work.instance.rpartition("-")[0])


def _made(world: World, owner: str) -> list[Made]:
    """Return the complete backups that were made of an instance, or of all of a type."""
    own = (
        e
        for e in world.backups.repository.made.values()
        if e.job.installation == world.backups.installation
    )
    return [each for each in own if each.manifest is not None and _is_of(each.job, owner)]


def _is_last_gone(world: World, made: list[Made]) -> bool:
    """Return whether the last backup that the records have is gone, and no later one is there. An
    operator who deletes it knows that."""
    for each in reversed(made):
        if world.backups.repository.exists(each) or each.deleted is not None:
            return False
        if (each.job.work.instance, each.job.work.run) in world.backups.runs.told_made:
            return True
    return False


def _jobs(world: World, condition: Condition) -> list[Job]:
    """Return the backups or test restores of the subject that have ended."""
    mode = Mode.BACK_UP if condition.subject.name == BACK_UP else Mode.VERIFY
    own = (
        job
        for job in world.backups.site.jobs
        if job in world.backups.restores.parts and not job.alive
    )
    return [job for job in own if job.work.mode is mode and _is_of(job, condition.subject.owner)]


def _last_has_failed(world: World, machines: Machines, condition: Condition) -> bool:
    jobs = [job for job in _jobs(world, condition) if not job.left]
    return not jobs or jobs[-1].code != 0


def _last_was_not_tested(world: World, machines: Machines, condition: Condition) -> bool:
    """The last run may also have left out an instance, whose try was cancelled before it began."""
    if _last_has_failed(world, machines, condition):
        return True
    jobs, owner = _jobs(world, condition), condition.subject.owner
    tested = {job.work.instance for job in jobs if job.work.run == jobs[-1].work.run}
    of_type = {name for name in world.pod_names() if name.rpartition("-")[0] == owner}
    return any(f"{name}: it was cancelled" in condition.text for name in of_type - tested)


def _is_late(world: World, machines: Machines, condition: Condition) -> bool:
    good = [job.began for job in _jobs(world, condition) if job.code == 0]
    is_old = world.clock.now - max(good, default=0.0) > PERIODS[world.backups.settings.schedule]
    return is_old or not _clocks_are_right(world)


def _was_stopped(world: World, machines: Machines, condition: Condition) -> bool:
    return condition.subject.name in world.backups.operator.suspended


def _has_left_its_data(world: World, machines: Machines, condition: Condition) -> bool:
    """It has had another volume, which nobody has destroyed. Of a machine that is gone, nobody can
    tell whether a launch has reached it."""
    own, name = world.backups.content_of(condition.instance).volume, condition.instance
    left = (each for each in world.newest.view.retired.values() if each.pod == name)
    for each in left:  # The machines have no history of the tasks of an old scheduler.
        if each.reason.code is CauseCode.MARKED_GONE or was_never_adopted(each.former_record):
            return True
    histories = (its for its in machines.history().values() if its[0].pod == name)
    return any(own not in str(task.info["executor"]) for its in histories for task in its)


def _last_has_warned(world: World, machines: Machines, condition: Condition) -> bool:
    """The last backup, test restore or restore that succeeded has ended with a warning."""
    own = (
        job
        for job in world.backups.site.jobs
        if job in world.backups.restores.parts and job.code == 0
    )
    own = (job for job in own if not job.left)
    last = {job.work.mode: job for job in own if _is_of(job, condition.subject.owner)}
    return any(": [!" in job.line for job in last.values())


OF_RUNS = {
    ConditionCode.BACKUP_DOUBTFUL: _last_has_warned,
    ConditionCode.BACKUP_FAILED: _last_has_failed,
    ConditionCode.TEST_RESTORE_BLOCKED: _last_was_not_tested,
    ConditionCode.TEST_RESTORE_FAILED: _last_has_failed,
    ConditionCode.BACKUP_LATE: _is_late,
    ConditionCode.BACKUP_SUSPENDED: _was_stopped,
    ConditionCode.NOT_RESTORED: _has_left_its_data,
}

"""Judges the command to restore a backup, before anything stops for it."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.agent.backup.rules.work import Mode
from holdfast.core.backups.checks import BackupChecks, Verdict
from holdfast.core.backups.choice import Choice, ended_at, in_place
from holdfast.core.backups.deletion import being_deleted, not_listed
from holdfast.core.backups.fit import too_small
from holdfast.core.backups.give_way import give_way_to_restores
from holdfast.core.backups.guardrails import require_class
from holdfast.core.backups.restore import keeps_volumes
from holdfast.core.backups.room import must_fit_disk, new_places
from holdfast.core.errors import CannotRestore, Conflict, NotFound
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.new_volumes import next_sizes
from holdfast.core.instances.replace import known_pod
from holdfast.core.orders import AskRestoreTimes, RestorePod
from holdfast.core.placement.owner import ExecutorShare
from holdfast.core.records.backups_in_use import maker_of, may_remove, removes
from holdfast.core.records.catalog import Backup
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource, Pod, Reservation, surplus
from holdfast.core.records.restores import WaitingRestore
from holdfast.core.records.turns import mode_of
from holdfast.core.replicated.orders import why_no_room
from holdfast.mesos.messages import TaskState
from holdfast.service.backup_fit import MB
from holdfast.service.model import PodSpec, VolumeKind, backup_task

UNCHECKED_TIME = "It was NOT checked whether that time can be reached"

REPEAT_SECONDS = 60.0
"""A command that is told to wait keeps its backups so long: the command line repeats it."""

RETURN_SECONDS = 60.0
"""So long after `snapshot: stop` a server is waited for, so that the check can run beside it."""


@dataclass(frozen=True, slots=True)
class Restore:
    """All instances that stop, by their `names`, and the `sources` of those that get a backup."""

    choice: Choice
    names: tuple[str, ...]
    sources: Mapping[str, BackupSource]

    @property
    def together(self) -> bool:
        return self.choice.pod.min_serving_copies is not None


class Waits(Exception):
    """The restore cannot be judged yet. The text says what it waits for."""


class RestoreOrders:
    """Applies the rules. Nothing stops for them."""

    def __init__(self, ledger: Ledger, executor: ExecutorShare, checks: BackupChecks) -> None:
        self._checks = checks
        self._ledger = ledger
        self._executor = executor

    def chosen(self, command: RestorePod, now: float) -> Restore:
        """Return what the command asks for. Raises CommandRefused."""
        ledger, found, first = self._ledger, command.found, _named(command)
        choice = in_place(
            ledger.service, first, found, command.time, command.force, ledger.framework.all, now
        )
        if why := being_deleted(ledger, (each.id for each in choice.backups.values()), now):
            raise CannotRestore(why)
        require_class(ledger.guardrails, ledger.service.name, choice.backups.values(), {})
        spec = choice.pod
        if command.all != (spec.type if spec.min_serving_copies is not None else ""):
            raise Conflict(_all_or_one(spec, first))
        sources = choice.sources()
        for pod in (known_pod(ledger, name) for name in sources):
            has_served = (pod.deployed or pod.hook is None) and (pod.reservation or pod.volume_ids)
            if not command.all and pod.source is None and not has_served:
                raise CannotRestore(
                    f"{pod.name} has never been deployed completely. Repeat the command when it has"
                )
        for going in surplus(ledger.service, ledger.pods) if command.all else ():
            if going.type == spec.type:
                raise CannotRestore(
                    f"{going.name} is being removed and still has the present data. Repeat the"
                    " command when it has gone"
                )
        return _restore_of(choice)

    def times(self, command: AskRestoreTimes, now: float) -> str:
        """Return to which times a backup can be restored. Raises CommandRefused or Waits."""
        ledger, first = self._ledger, _named(command)
        choice = in_place(ledger.service, first, command.found, "", True, ledger.framework.all, now)
        text = f"Backup {first.id} has the data of {ended_at(first)}"
        if not choice.spec.knows_times:
            return f"{text}. It cannot be restored to any other time"
        restore = _restore_of(choice)
        notes = self._check(restore, now) or ["`restore-check` does not report any later times"]
        self.forget(restore)
        return ". ".join((text, *notes))

    def look(self, command: RestorePod, restore: Restore, now: float) -> list[str]:
        """Make sure that the restore can succeed; return sentences for the operator.

        Raises CommandRefused, or Waits.
        """
        notes = self._fit(command, restore)
        self._await_backups(restore)
        self._await_servers(restore, now)
        return [*notes, *self._check(restore, now), *_unproven(restore.choice.pod)]

    def hold(self, command: RestorePod, restore: Restore, now: float) -> None:
        """The command waits. Meanwhile nothing removes its backups."""
        waiting = WaitingRestore(restore.names, restore.sources, now + REPEAT_SECONDS)
        self._ledger.observed.restores.waiting[command.target] = waiting

    def release(self, command: RestorePod) -> None:
        """The command waits no longer."""
        self._ledger.observed.restores.waiting.pop(command.target, None)

    def accept(self, command: RestorePod, restore: Restore, now: float) -> None:
        """The restore is about to be stored. A forced one has not waited for the end of backups,
        which must not go on for the `shutdown-delay` of their instances."""
        self.hold(command, restore, now)
        give_way_to_restores(self._ledger, now)
        self.release(command)
        self.forget(restore)

    def forget(self, restore: Restore) -> None:
        """The command has its answer. One that is given again is checked again."""
        for name in restore.names:
            self._checks.forget(name)

    def _check(self, restore: Restore, now: float) -> list[str]:
        """Have each backup checked on an agent, as far as instances run that can be asked."""
        ledger, choice = self._ledger, restore.choice
        pods = filter(None, map(ledger.pods.get, restore.names))
        task = backup_task(choice.spec.name)
        # No task starts on a volume that its stamp refuses, not even this check.
        running = [pod.name for pod in pods if _runs(pod, task) and not pod.wrong_volumes]
        asked = {name: source for name, source in restore.sources.items() if name in running}
        if choice.for_all and running and not asked:
            ((name, source),) = restore.sources.items()
            asked = {running[0]: replace(source, instance=source.instance or name)}
        answers = {
            name: self._checks.answer(name, source.backup, now, source)
            for name, source in asked.items()
        }
        for name, answer in answers.items():
            if answer.trouble is Trouble.UNDECIDED and is_down(ledger, ledger.pods[name]):
                del asked[name]
            elif answer.verdict is Verdict.NO:
                self.forget(restore)
                raise CannotRestore(
                    f"the check of backup {asked[name].snapshot} on the agent of {name} failed:"
                    f" {answer.words.rstrip('.')}. {name} keeps running. Repeat the command when"
                    " that is mended, or choose another backup. --force skips the check"
                )
        pending = [name for name, answer in answers.items() if answer.verdict is Verdict.PENDING]
        if pending:
            raise Waits(f"the backup is still being checked on the agent of {', '.join(pending)}")
        reports = {name: answers[name].words.partition(": ")[2] for name in asked}
        notes = [f"{name} reports: {words}" for name, words in reports.items() if words]
        down = [name for name in restore.sources if name not in asked]
        if down and not (choice.for_all and asked):
            is_refused = any(ledger.pods[n].wrong_volumes for n in down if n in ledger.pods)
            why = "no task starts on its present volume" if is_refused else "it is down"
            notes.append(f"The backup of {', '.join(down)} was not checked first: {why}")
        if choice.time and not choice.spec.restore_check:
            notes.append(f"{UNCHECKED_TIME}: backups.{choice.spec.name} has no `restore-check`")
        elif choice.time and not asked:
            notes.append(UNCHECKED_TIME)
        return notes

    def _fit(self, command: RestorePod, restore: Restore) -> list[str]:
        """Refuse it unless there is room for new volumes, and the data fits into them."""
        ledger, spec = self._ledger, restore.choice.pod
        if spec.data_outlives_agent:
            return self._fit_replicated(restore)
        if not spec.volumes:
            return []  # each has the place that it leaves
        places = {
            name: pod.reservation
            for name, source in restore.sources.items()
            if keeps_volumes(ledger, pod := ledger.pods[name], source) and pod.reservation
        }
        try:
            if moving := [name for name in restore.names if name not in places]:
                places |= new_places(ledger, spec, moving, command.room, self._executor)
        except CannotRestore:
            for name, source in restore.sources.items():
                pod = ledger.pods[name]
                task = pod.task(backup_task(source.backup))
                if pod.source is not None and task is not None and task.live and task.failed:
                    raise Waits(f"{name} is trying its former restore again") from None
            raise
        notes = []
        for name, backup in restore.choice.backups.items():
            sizes = {volume.path: volume.size_mb for volume in places[name].volumes}
            notes.append(too_small(backup, sizes, _more_room(name, places[name]), enforced=False))
            if name in moving:
                must_fit_disk(ledger, name, backup, places[name])
        return list(filter(None, notes))

    def _fit_replicated(self, restore: Restore) -> list[str]:
        """Each has the place that it leaves, and the storage needs room for the data."""
        ledger, backups, spec = self._ledger, restore.choice.backups, restore.choice.pod
        notes = [
            too_small(backup, next_sizes(ledger, name, spec), _grow(name), enforced=True)
            for name, backup in backups.items()
        ]
        lengths = [each.manifest.size for each in backups.values() if each.manifest]
        copies = len(restore.names) if restore.choice.for_all else 1
        if why := why_no_room(ledger, spec, copies * sum(lengths) / MB):
            raise CannotRestore(why)
        return list(filter(None, notes))

    def _await_backups(self, restore: Restore) -> None:
        """A backup would break off, or its `keep` would remove what is to be restored."""
        ledger, spec = self._ledger, restore.choice.spec
        plan = backup_task(spec.name)
        makers = [maker_of(name, source) for name, source in restore.sources.items()]
        for name, pod in ledger.pods.items():
            task = pod.task(plan)
            if task is None or not task.live or mode_of(pod, task, spec) is not Mode.BACK_UP:
                continue
            if name in restore.names and not removes(spec):
                raise Waits(f"{name} is making a backup, which `holdfast plan stop {plan}` ends")
            if name in restore.names or any(may_remove(ledger, pod, spec.name, m) for m in makers):
                raise Waits(f"{name} is ending its backup, so that `keep` removes nothing")

    def _await_servers(self, restore: Restore, now: float) -> None:
        """One that was stopped for its backup would count as down, and get no check."""
        ledger, spec = self._ledger, restore.choice.spec
        plan = backup_task(spec.name)
        for name in restore.names if spec.stops else ():
            pod, known = ledger.pods.get(name), ledger.results.get((plan, name))
            if pod is None or known is None or pod.replaced is not None or _runs(pod, plan):
                continue
            if any(task.failures and not task.run for task in pod.tasks):
                continue  # it has started since, and failed
            begun = (each for each in known.results if each.began)
            if any(now < (each.ended or now) + RETURN_SECONDS for each in begun):
                raise Waits(f"{name} was stopped for its backup, and has not started again")


def _named(command: RestorePod | AskRestoreTimes) -> Backup:
    backup = command.found.with_id(command.target)
    if backup is None:
        raise NotFound(not_listed(command.found, command.target))
    return backup


def _restore_of(choice: Choice) -> Restore:
    spec, sources = choice.pod, choice.sources()
    everyone = (f"{spec.type}-{index}" for index in range(spec.count))
    return Restore(choice, tuple(sources if spec.min_serving_copies is None else everyone), sources)


def _more_room(name: str, place: Reservation) -> str:
    """Return how the instance gets larger volumes. A whole disk cannot grow."""
    if all(volume.kind is VolumeKind.MOUNT for volume in place.volumes):
        return "Raise `size` in svc.yml, so that it gets a larger disk, or add --force"
    return _grow(name)


def _grow(name: str) -> str:
    return f"Make room with `holdfast volumes grow {name} SIZE`, or add --force"


def _unproven(spec: PodSpec) -> list[str]:
    """Return a note if servers count as ready as soon as they run."""
    vital = (task for task in spec.tasks if task.name in spec.vital_tasks)
    names = [task.name for task in vital if task.readiness_check is None]
    if not names or not spec.volume_paths:
        return []
    return [f"Check yourself that {', '.join(names)} works on the data: it has no readiness check"]


def _runs(pod: Pod, backup: str) -> bool:
    """Return whether a restore would take something down, ready or not."""
    others = (task for task in pod.tasks if task.name != backup and not task.paused)
    return any(task.state is TaskState.RUNNING for task in others)


def _all_or_one(pod: PodSpec, backup: Backup) -> str:
    """Return why the instances must be restored together, or one by one."""
    if pod.min_serving_copies is None:
        return (
            f"Each instance of {pod.type} has data of its own, so each is restored alone. Nothing"
            " was changed. Repeat the command without `all`."
        )
    return (
        f"Instances of {pod.type} hold copies of each other's data (min-serving-copies), so they"
        f" can only go back together. Nothing was changed. To restore all {pod.count}, type"
        f" `holdfast restore {backup.id} --confirm {pod.type}` (over HTTP: ?all={pod.type}). To"
        f" fill {backup.instance} from the others, type `holdfast pod replace {backup.instance}`."
    )

"""Checks the command `holdfast restore` before any instance stops.

A restore stops servers and gives their instances new volumes. It should not begin unless it is
likely to succeed. `commands/restore.py` uses `RestoreChecker` in these steps:

1. `choose_backups` finds the backup for each instance.
2. `check_feasible` checks that there is room for new volumes, waits for running backups, and has
   each backup checked on an agent. `--force` skips this step.
3. `on_accepted` cleans up, just before the restore is stored.

A check that has no result yet raises `RestoreCheckPending`. The command then runs again from its
start in the next step of the core. Meanwhile `protect_backups` keeps running backup tasks from
deleting the chosen backups, which they do according to `keep` in svc.yml.

`describe_restore_times` answers `holdfast backup times`, with the same check on an agent.

In a command, `target` is the backup id that the operator has typed, and `found` is the list of all
backups, which the API has read. `restore-check` is a shell command in svc.yml that says whether a
restore would succeed, and which points in time it can reach.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Mode
from holdfast.core.backups.checks import BackupChecks, BackupCheckStatus
from holdfast.core.backups.choice import BackupChoice, choose_for_restore
from holdfast.core.backups.deletion import unlisted_backup_message, why_being_deleted
from holdfast.core.backups.fit import check_backup_fits
from holdfast.core.backups.give_way import give_way_to_restores
from holdfast.core.backups.guardrails import require_data_class
from holdfast.core.backups.point_in_time import earliest_restore_time
from holdfast.core.backups.restore import can_reuse_volumes
from holdfast.core.backups.room import require_free_disk_space, simulate_new_reservations
from holdfast.core.errors import CannotRestore, Conflict, NotFound
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.new_volumes import next_sizes
from holdfast.core.instances.replace import require_pod
from holdfast.core.operator_commands import AskRestoreTimes, RestorePod
from holdfast.core.placement.owner import ExecutorShare
from holdfast.core.records.backup_turns import mode_of
from holdfast.core.records.backups_in_use import (
    instance_that_made,
    may_remove_backups_of,
    removes_old_backups,
)
from holdfast.core.records.catalog import Backup
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource, Pod, surplus_instances
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.restores import WaitingRestore
from holdfast.core.replicated.commands import why_no_room
from holdfast.mesos.messages import TaskState
from holdfast.service.backup_fit import MB
from holdfast.service.model import PodSpec, VolumeKind, backup_task

UNCHECKED_TIME_WARNING = "It was NOT checked whether that time can be reached"
"""The warning for a point-in-time restore whose time no `restore-check` has confirmed."""

REPEAT_SECONDS = 60.0
"""How long the backups of a waiting command stay protected. The CLI repeats the command."""

RETURN_SECONDS = 60.0
"""How long a restore waits for a server to start again after a backup with `snapshot: stop`."""


@dataclass(frozen=True, slots=True)
class PlannedRestore:
    """The instances and backups that a restore command would affect."""

    choice: BackupChoice
    """The chosen backups, with their pod type and their section of svc.yml."""
    names: tuple[str, ...]
    """All instances that stop."""
    sources: Mapping[str, BackupSource]
    """The backups, by instance. An instance without one copies the data of the first instance."""

    @property
    def together(self) -> bool:
        """Whether all instances are restored, since they hold copies of each other's data."""
        return self.choice.pod.min_serving_copies is not None


class RestoreCheckPending(Exception):
    """A check of the restore has no result yet. The message says what the check waits for."""


class RestoreChecker:
    """Chooses the backups for a restore command, and checks that the restore can succeed."""

    def __init__(self, ledger: Ledger, executor: ExecutorShare, checks: BackupChecks) -> None:
        self._agent_checks = checks
        """Runs the check of a backup on an instance's agent."""
        self._ledger = ledger
        """The service's records."""
        self._executor = executor
        """The resources that an executor needs besides its tasks."""

    def choose_backups(self, command: RestorePod, now: float) -> PlannedRestore:
        """Return the instances and backups that the command asks for, or raise CommandRefused."""
        ledger = self._ledger
        named = _named_backup(command)
        choice = choose_for_restore(
            ledger.service,
            named,
            command.found,
            command.time,
            command.force,
            ledger.framework.all,
            now,
        )
        backups = choice.backups.values()
        if reason := why_being_deleted(ledger, (backup.id for backup in backups), now):
            raise CannotRestore(reason)
        require_data_class(ledger.guardrails, ledger.service.name, backups, {})  # the site's policy

        # The operator confirms a restore of all instances by giving their pod type in `all`.
        spec = choice.pod
        expected_confirmation = spec.type if spec.min_serving_copies is not None else ""
        if command.all != expected_confirmation:
            raise Conflict(_wrong_scope_message(spec, named))
        restore = _restore_of(choice)
        for name in restore.sources:
            pod = require_pod(ledger, name)  # refuses an unknown instance
            # An instance that is restored alone must have been deployed, or be in a restore
            # already.
            if not command.all and pod.restore_source is None and not _was_deployed(pod):
                raise CannotRestore(
                    f"{pod.name} has never been deployed completely. Repeat the command when it has"
                )
        if command.all:
            self._require_no_leaving_instance(spec)
        return restore

    def _require_no_leaving_instance(self, spec: PodSpec) -> None:
        for pod in surplus_instances(self._ledger.service, self._ledger.pods):
            if pod.type == spec.type:
                raise CannotRestore(
                    f"{pod.name} is being removed and still has the present data. Repeat the"
                    " command when it has gone"
                )

    def describe_restore_times(self, command: AskRestoreTimes, now: float) -> str:
        """Return the reply to `holdfast backup times`: to which times a backup can be restored.

        Raises CommandRefused or RestoreCheckPending.
        """
        ledger = self._ledger
        named = _named_backup(command)
        choice = choose_for_restore(
            ledger.service,
            named,
            command.found,
            time="",
            force=True,
            installations=ledger.framework.all,
            now=now,
        )
        text = f"Backup {named.id} has the data of {earliest_restore_time(named)}"
        # `knows_times`: the `restore` command can replay an archived log up to a point in time.
        if not choice.spec.knows_times:
            return f"{text}. It cannot be restored to any other time"
        restore = _restore_of(choice)
        reports = self._check_on_agents(restore, now)
        if not reports:
            reports = ["`restore-check` does not report any later times"]
        self._forget_answers(restore)
        return ". ".join((text, *reports))

    def check_feasible(self, command: RestorePod, restore: PlannedRestore, now: float) -> list[str]:
        """Check that the restore can succeed, and return remarks for the operator.

        Raises CommandRefused or RestoreCheckPending.
        """
        remarks = self._check_room(command, restore)
        self._wait_for_running_backups(restore)
        self._wait_for_stopped_servers(restore, now)
        remarks += self._check_on_agents(restore, now)
        remarks += _missing_readiness_check_warning(restore.choice.pod)
        return remarks

    def protect_backups(self, command: RestorePod, restore: PlannedRestore, now: float) -> None:
        """Protect the backups of a waiting command from deletion, for REPEAT_SECONDS."""
        waiting = WaitingRestore(restore.names, restore.sources, until=now + REPEAT_SECONDS)
        self._ledger.observed.restores.waiting[command.target] = waiting

    def unprotect_backups(self, command: RestorePod) -> None:
        """End the protection that `protect_backups` has begun."""
        self._ledger.observed.restores.waiting.pop(command.target, None)

    def on_accepted(self, command: RestorePod, restore: PlannedRestore, now: float) -> None:
        """End conflicting backups and forget the checks, just before the restore is stored.

        A forced restore has not waited for running backups. Their tasks must be killed at once,
        and not after the `shutdown-delay` of their instances.
        """
        # `give_way_to_restores` ends the backup tasks that could delete a protected backup. So
        # protect the backups of this restore, just for that call.
        self.protect_backups(command, restore, now)
        give_way_to_restores(self._ledger, now)
        self.unprotect_backups(command)
        self._forget_answers(restore)

    def _forget_answers(self, restore: PlannedRestore) -> None:
        """Forget the answers of the agents, so that a repeated command is checked again."""
        for name in restore.names:
            self._agent_checks.forget(name)

    def _check_on_agents(self, restore: PlannedRestore, now: float) -> list[str]:
        """Have each backup checked on the agent of a running instance, and return remarks.

        Raises CannotRestore if a check has failed, and RestoreCheckPending until all have ended.
        """
        ledger = self._ledger
        # Ask all agents before looking at any answer, so that the checks run at the same time.
        checked = self._checkable_sources(restore)
        answers = {
            name: self._agent_checks.ask(name, source.backup, now, source)
            for name, source in checked.items()
        }
        for name, answer in answers.items():
            if answer.failure_code is FailureCode.UNDECIDED and is_down(ledger, ledger.pods[name]):
                del checked[name]  # the check could not run, but the instance is down anyway
            elif answer.status is BackupCheckStatus.NO:
                self._forget_answers(restore)
                raise CannotRestore(
                    f"the check of backup {checked[name].snapshot} on the agent of {name} failed:"
                    f" {answer.message.rstrip('.')}. {name} keeps running. Repeat the command when"
                    " that is mended, or choose another backup. --force skips the check"
                )
        pending = [
            name for name, answer in answers.items() if answer.status is BackupCheckStatus.PENDING
        ]
        if pending:
            raise RestoreCheckPending(
                f"the backup is still being checked on the agent of {', '.join(pending)}"
            )
        remarks = []
        for name in checked:
            # The task's message has the output of `restore-check` after the first colon.
            if report := answers[name].message.partition(": ")[2]:
                remarks.append(f"{name} reports: {report}")
        return remarks + self._unchecked_warnings(restore, checked)

    def _checkable_sources(self, restore: PlannedRestore) -> dict[str, BackupSource]:
        """Return the backups that can be checked, by the running instance that checks each."""
        task_name = backup_task(restore.choice.spec.name)
        running = []
        for name in restore.names:
            pod = self._ledger.pods.get(name)
            # No task, not even a check, starts on a volume that the executor found to be wrong.
            if pod is not None and _has_running_server(pod, task_name) and not pod.wrong_volumes:
                running.append(name)
        checkable = {name: source for name, source in restore.sources.items() if name in running}
        if restore.choice.first_fills_others and running and not checkable:
            # The only backup is for an instance that is down. Another instance can check it.
            ((name, source),) = restore.sources.items()
            return {running[0]: replace(source, instance=source.instance or name)}
        return checkable

    def _unchecked_warnings(
        self, restore: PlannedRestore, checked: Mapping[str, BackupSource]
    ) -> list[str]:
        """Return warnings about the backups, and the point in time, that no agent has checked."""
        pods = self._ledger.pods
        choice = restore.choice
        warnings = []
        unchecked = [name for name in restore.sources if name not in checked]
        another_has_checked = choice.first_fills_others and bool(checked)
        if unchecked and not another_has_checked:
            has_wrong_volume = any(pods[name].wrong_volumes for name in unchecked if name in pods)
            reason = "no task starts on its present volume" if has_wrong_volume else "it is down"
            warnings.append(f"The backup of {', '.join(unchecked)} was not checked first: {reason}")
        if choice.time and not choice.spec.restore_check:
            warnings.append(
                f"{UNCHECKED_TIME_WARNING}: backups.{choice.spec.name} has no `restore-check`"
            )
        elif choice.time and not checked:
            warnings.append(UNCHECKED_TIME_WARNING)
        return warnings

    def _check_room(self, command: RestorePod, restore: PlannedRestore) -> list[str]:
        """Refuse unless new volumes can be created and the data fits. Return warnings."""
        spec = restore.choice.pod
        # Replicated volumes are in Ceph, and not on an agent.
        if spec.data_outlives_agent:
            return self._check_room_in_storage(restore)
        if not spec.volumes:
            return []  # each instance can take the resources that it frees
        return self._check_room_on_agents(command, restore)

    def _check_room_on_agents(self, command: RestorePod, restore: PlannedRestore) -> list[str]:
        """Do `_check_room` for local volumes, which need a new reservation on an agent."""
        ledger = self._ledger
        # 1. An instance keeps its reservation if only a failed restore has written to its volumes.
        reservations: dict[str, Reservation] = {}
        for name, source in restore.sources.items():
            pod = ledger.pods[name]
            if can_reuse_volumes(ledger, pod, source) and pod.reservation:
                reservations[name] = pod.reservation
        # 2. The other instances need new reservations. Simulate their placement.
        to_place = [name for name in restore.names if name not in reservations]
        if to_place:
            spec = restore.choice.pod
            try:
                reservations |= simulate_new_reservations(
                    ledger, spec, to_place, command.room, self._executor
                )
            except CannotRestore:
                self._wait_for_retried_restores(restore)
                raise
        # 3. The data of each backup must fit into the volumes of its reservation.
        warnings = []
        for name, backup in restore.choice.backups.items():
            reservation = reservations[name]
            sizes = {volume.path: volume.size_mb for volume in reservation.volumes}
            if warning := check_backup_fits(
                backup, sizes, _size_advice(name, reservation), enforced=False
            ):
                warnings.append(warning)
            if name in to_place:
                require_free_disk_space(ledger, name, backup, reservation)
        return warnings

    def _wait_for_retried_restores(self, restore: PlannedRestore) -> None:
        """Raise RestoreCheckPending while an instance retries an earlier restore that has failed.

        This is called when the agents lack room. The volumes of a failed restore can be reused, but
        only while no task runs on them. So once this try has failed too, no further room is needed.
        """
        for name, source in restore.sources.items():
            pod = self._ledger.pods[name]
            task = pod.task(backup_task(source.backup))
            if (
                pod.restore_source is not None
                and task is not None
                and task.live
                and task.last_failure
            ):
                raise RestoreCheckPending(f"{name} is trying its former restore again") from None

    def _check_room_in_storage(self, restore: PlannedRestore) -> list[str]:
        """Do `_check_room` for replicated volumes (Ceph images), which need no disk on an agent."""
        ledger = self._ledger
        backups = restore.choice.backups
        spec = restore.choice.pod
        warnings = []
        for name, backup in backups.items():
            sizes = next_sizes(ledger, name, spec)
            if warning := check_backup_fits(backup, sizes, _grow_advice(name), enforced=True):
                warnings.append(warning)
        total_bytes = sum(backup.manifest.size for backup in backups.values() if backup.manifest)
        # If one backup fills all instances, each of them needs room for its data.
        copies = len(restore.names) if restore.choice.first_fills_others else 1
        if reason := why_no_room(ledger, spec, copies * total_bytes / MB):
            raise CannotRestore(reason)
        return warnings

    def _wait_for_running_backups(self, restore: PlannedRestore) -> None:
        """Raise RestoreCheckPending while a running backup conflicts with the restore.

        The restore would interrupt the backup, or the backup's `keep` could delete a chosen backup.
        """
        ledger = self._ledger
        spec = restore.choice.spec
        plan = backup_task(spec.name)  # the plan and its task have the same name
        # The instances that made the chosen backups.
        makers = [instance_that_made(name, source) for name, source in restore.sources.items()]
        for name, pod in ledger.pods.items():
            task = pod.task(plan)
            if task is None or not task.live or mode_of(pod, task, spec) is not Mode.BACK_UP:
                continue
            # A backup that deletes nothing may finish before its instance stops.
            is_restored = name in restore.names
            if is_restored and not removes_old_backups(spec):
                raise RestoreCheckPending(
                    f"{name} is making a backup, which `holdfast plan stop {plan}` ends"
                )
            # A backup that could delete a chosen one is ended by `give_way.py` meanwhile.
            if is_restored or any(
                may_remove_backups_of(ledger, pod, spec.name, maker) for maker in makers
            ):
                raise RestoreCheckPending(
                    f"{name} is ending its backup, so that `keep` removes nothing"
                )

    def _wait_for_stopped_servers(self, restore: PlannedRestore, now: float) -> None:
        """Raise RestoreCheckPending while a server that was stopped for its backup is not back.

        Such an instance would count as down, and its backup would not be checked.
        """
        ledger = self._ledger
        spec = restore.choice.spec
        if not spec.stops:
            return
        plan = backup_task(spec.name)
        for name in restore.names:
            pod = ledger.pods.get(name)
            results = ledger.results.get((plan, name))
            if pod is None or results is None:
                continue
            # Do not wait for an instance that is being replaced or restored, or whose server is
            # back.
            if pod.predecessor is not None or _has_running_server(pod, plan):
                continue
            if any(task.failure_count and not task.plan_run for task in pod.tasks):
                continue  # the server has started since the backup, and has failed
            # Wait while a try to back up is running, and for RETURN_SECONDS after its end. `began`
            # and `ended` are times, and are 0 until then.
            for result in results.results:
                if result.began and now < (result.ended or now) + RETURN_SECONDS:
                    raise RestoreCheckPending(
                        f"{name} was stopped for its backup, and has not started again"
                    )


def _named_backup(command: RestorePod | AskRestoreTimes) -> Backup:
    """Return the backup whose id the operator has typed, or raise NotFound."""
    listing = command.found
    backup = listing.find_by_id(command.target)
    if backup is None:
        raise NotFound(unlisted_backup_message(listing, command.target))
    return backup


def _restore_of(choice: BackupChoice) -> PlannedRestore:
    """Add to the chosen backups which instances must stop."""
    spec = choice.pod
    sources = choice.sources()
    if spec.min_serving_copies is None:
        return PlannedRestore(choice, tuple(sources), sources)
    all_names = tuple(f"{spec.type}-{index}" for index in range(spec.count))
    return PlannedRestore(choice, all_names, sources)


def _was_deployed(pod: Pod) -> bool:
    """Return whether the instance has resources, and no first-time preparation is outstanding."""
    is_prepared = bool(pod.deployed_config_id) or pod.pending_hook is None
    return is_prepared and bool(pod.reservation or pod.volume_ids)


def _size_advice(name: str, reservation: Reservation) -> str:
    """Return how the instance gets larger volumes. A MOUNT volume is a disk, and cannot grow."""
    if all(volume.kind is VolumeKind.MOUNT for volume in reservation.volumes):
        return "Raise `size` in svc.yml, so that it gets a larger disk, or add --force"
    return _grow_advice(name)


def _grow_advice(name: str) -> str:
    return f"Make room with `holdfast volumes grow {name} SIZE`, or add --force"


def _missing_readiness_check_warning(spec: PodSpec) -> list[str]:
    """Return a warning if a server counts as ready as soon as it runs, whatever its data is."""
    servers = (task for task in spec.tasks if task.name in spec.vital_tasks)
    names = [task.name for task in servers if task.readiness_check is None]
    if not names or not spec.volume_paths:
        return []
    return [f"Check yourself that {', '.join(names)} works on the data: it has no readiness check"]


def _has_running_server(pod: Pod, backup_task_name: str) -> bool:
    """Return whether an unpaused task other than the backup's task runs, ready or not."""
    servers = (task for task in pod.tasks if task.name != backup_task_name and not task.paused)
    return any(task.state is TaskState.RUNNING for task in servers)


def _wrong_scope_message(pod: PodSpec, backup: Backup) -> str:
    """Return the refusal that says that the instances are restored one by one, or all together."""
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

"""Finds the older data that a failed pod instance can return to, and offers it as remedies.

A remedy is one way out of a fault, with the `holdfast` command that takes that way. The remedies of
this module lose the newest writes. Each has `data_until`, the time up to which it keeps the data,
so that `ranking.py` can put the newest data first. NO_DATA ranks below every time. There are three
sources of older data:

- A retired volume. When an instance leaves its volumes, for example in a replacement, the volumes
  are kept until an operator destroys them.
- A snapshot of a replicated volume, which is an image in a Ceph storage.
- A backup.

If svc.yml sets `min-serving-copies`, the instances have copies of each other's data. One instance
then cannot return to older data alone, so a restore applies to all instances of the pod type.

Two related kinds of remedies are here, too: the alternatives to a restore that fails, and accepting
the wrong data that was found on a volume. A remedy of the kind BY_HAND only describes a step, and
has no command. The code reads the view, a snapshot of the service's state.
"""

from collections.abc import Iterator
from functools import cached_property
from itertools import takewhile
from typing import NamedTuple

from holdfast.core.backups.failing_restores import volume_before_restore
from holdfast.core.backups.give_up import (
    can_give_up_restore,
    restores_for_all,
    unrestorable_backup_id,
)
from holdfast.core.conditions.damaged_volumes import last_good_snapshot
from holdfast.core.conditions.remedies.faults import FAILURES_THAT_DATA_MAY_CAUSE
from holdfast.core.conditions.remedies.in_the_way import after_making_room, locations_of_type
from holdfast.core.conditions.remedies.remedy import NO_DATA, Remedy, RemedyKind
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.ownership import was_never_adopted
from holdfast.core.placement.constraints import first_refusal
from holdfast.core.progress.replicated import replicated_volumes_of
from holdfast.core.records.backup_runs import ResultCode
from holdfast.core.records.causes import KEEP_HALF_COPY, CauseCode
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.index import PeerLocations
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.reservations import Volume
from holdfast.core.records.restore_groups import can_return_alone
from holdfast.core.records.retired_contents import is_disposable
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.core.volumes.from_agent import needs_offer
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import BackupSpec, PodSpec
from holdfast_executor.contract.stamp import OLDER
from holdfast_executor.contract.volume_use import NO_SPACE

_RETIRED_FOR_OLDER_DATA = (CauseCode.FROM_BACKUP, CauseCode.VOLUME_RESTORED, CauseCode.ALL_RETURNED)
"""The reasons for a retirement in which an operator has chosen older data over this volume. The
volume may therefore contain an accident, such as a dropped table."""

_SEARCH_FOR_BACKUP = Remedy(
    RemedyKind.BY_HAND,
    "If `holdfast backup list` has another backup, restore that one instead",
    data_until=0.0,
)
"""The age of that backup is unknown. The time 0 ranks below all known data, and above NO_DATA."""


class _LastBackup(NamedTuple):
    """The newest backup that can be restored."""

    began: float
    """When the backup began, in seconds since the epoch."""
    spec: BackupSpec
    """The definition of the backup in svc.yml."""


class EarlierData:
    """An index of the retired volumes and backups of one view, which all instances share."""

    def __init__(self, view: View) -> None:
        self._view = view
        """The snapshot of the service's state."""
        self._retired_by_instance: dict[str, list[Retired]] = {}
        """The retired reservations with their volumes, by the instance that has left them."""
        self._scaled_in_by_type: dict[str, list[Retired]] = {}
        """The retired reservations of instances that a lower `count` has removed, by pod type."""
        self._placements_by_type: dict[str, PeerLocations] = {}
        """A cache of where the instances of each pod type are."""
        self._shared_backup_by_type: dict[str, _LastBackup | None] = {}
        """A cache of the newest backup of each pod type whose instances are restored together."""
        for retired in view.retired.values():
            self._retired_by_instance.setdefault(retired.pod, []).append(retired)
            if retired.reason.code is CauseCode.DECOMMISSIONED:
                self._scaled_in_by_type.setdefault(retired.former_record.type, []).append(retired)

    def remedies_for(self, pod: Pod) -> Iterator[Remedy]:
        """Yield a remedy for the newest data of each source that the instance can return to."""
        spec = self._view.service.pod(pod.type)
        if can_return_alone(spec):  # No other instance has a copy of its data.
            yield from self._return_to_retired_volume(pod)
            yield from self._return_to_snapshots(pod)
        if _share_their_data(spec):
            yield from self._revive_removed_instance(spec)
        yield from self._restore_newest_backup(pod, spec)
        yield from self._look_at_kept_targets(pod)

    def _look_at_kept_targets(self, pod: Pod) -> Iterator[Remedy]:
        """Yield the copies that unfinished moves have left. No task can start on those."""
        for retired in self._retired_by_instance.get(pod.name, ()):
            reason = retired.reason
            is_kept = reason.code is CauseCode.HALF_COPY and reason.subject == KEEP_HALF_COPY
            if is_kept and retired.reservation.volumes:
                text = (
                    f"An unfinished move has left volume {retired.reservation.volumes[0].id} on"
                    f" {retired.reservation.hostname}. Look there for files that you can copy back"
                )
                yield Remedy(RemedyKind.BY_HAND, text, data_until=0.0)

    def instead_of_restore(self, pod: Pod) -> Iterator[Remedy]:
        """Yield the alternatives to a failing restore: the previous volumes, or another backup."""
        spec = self._view.service.pod(pod.type)
        can_return = False
        if volume_id := volume_before_restore(self._view, pod, spec):
            undo = self._undo_restore(pod, spec, volume_id)
            can_return = undo.data_until == self._view.taken_at
            yield undo
        if not can_return and restores_for_all(spec, pod) and can_give_up_restore(spec, pod):
            yield self._search_for_copies(pod, spec)
        # `restore_source` is the backup that fills the volumes, and `snapshot` is its id.
        if pod.restore_source is None and _share_their_data(spec):
            yield _SEARCH_FOR_BACKUP  # Another instance restores the backup, and fills this one.
        else:
            failing_id = pod.restore_source.snapshot if pod.restore_source else ""
            yield self._restore_older_backup(pod, spec, failing_id)

    def _search_for_copies(self, pod: Pod, spec: PodSpec) -> Remedy:
        """Return the remedy that goes on from the former volumes of the other instances.

        They are the last copies if the instances cannot return together. It depends on the server
        whether such a copy can lead, so the remedy has no command for `holdfast recover`.
        """
        text = (
            f"If `holdfast volumes list` has retired volumes of other instances of {spec.type},"
            " return each instance to its newest one with `holdfast volumes restore VOLUME"
            f" --force`. That gives the restore up, and {pod.name} starts EMPTY to copy their data"
        )
        if spec.lost_majority:
            text += f". If they are no majority, {spec.lost_majority.rstrip('.')}"
        return Remedy(RemedyKind.BY_HAND, text, data_until=self._last_left_by_others(pod))

    def _last_left_by_others(self, pod: Pod) -> float:
        """Return when another instance of the type last left a complete local volume, or 0."""
        times = (
            retired.at
            for retired in self._view.retired.values()
            if retired.former_record.type == pod.type
            and retired.pod != pod.name
            and retired.reservation.volumes
            and not _has_incomplete_data(retired)
        )
        return max(times, default=0.0)

    def _undo_restore(self, pod: Pod, spec: PodSpec, volume_id: str) -> Remedy:
        """Return the remedy that goes back to the volume from before the restore."""
        affected = pod.name if can_return_alone(spec) else f"all instances of {spec.type}"
        text = f"Return {affected} to the data from before the restore"
        data_until = self._view.taken_at
        all_retired = self._retired_by_instance.get(pod.name, ())
        with_volume = [
            retired for retired in all_retired if volume_id in retired.former_record.volume_ids
        ]
        left_at = max((retired.at for retired in with_volume), default=data_until)
        if not can_return_alone(spec) and left_at < self._last_left_by_others(pod):
            # The volume that the instance has left for this restore is gone. This one is older.
            text = f"Return {affected} to their data from {self._age(left_at)} ago"
            data_until = left_at
        if host := next(filter(None, map(self._host_that_holds_up, with_volume)), ""):
            # The command would be refused now, so it must not hide the other ways out.
            text = f"Bring {host} back, and then: {_return_to(volume_id, text, data_until)}"
            return Remedy(RemedyKind.BY_HAND, text, data_until=0.0)
        # A faulty or unreachable volume is still offered, because the return ends the failing
        # restore. But it is not expected to bring the data back.
        if not all(self._is_usable(retired) for retired in with_volume):
            text += ", which was faulty or unreachable. That ends the restore"
            data_until = NO_DATA
        return _return_to(volume_id, text, data_until)

    def _host_that_holds_up(self, retired: Retired) -> str:
        """Return a lost host without whose offer the instances cannot return, or ""."""
        view = self._view
        in_group = (other for other in view.retired.values() if other.group == retired.group)
        for other in in_group if retired.group is not None else [retired]:
            # The instance whose restore fails is down, apart from its short tries.
            pod = None if other.pod == retired.pod else view.pods.get(other.pod)
            is_away = other.reservation.agent_id in view.unreachable_agents or any(
                task.state is TaskState.GONE_BY_OPERATOR for task in other.tasks
            )
            if is_away and needs_offer(other, pod):
                return other.reservation.hostname
        return ""

    def _return_to_retired_volume(self, pod: Pod) -> Iterator[Remedy]:
        """Yield the remedy that returns to the instance's newest usable retired volume, if any."""
        retired = self._newest_usable(self._retired_by_instance.get(pod.name, []))
        if retired is None:
            return
        reservation = retired.reservation
        text = (
            f"Return to its retired volume on {reservation.hostname}, and lose the writes of the"
            f" last {self._age(retired.at)}"
        )
        if retired.reason.code in _RETIRED_FOR_OLDER_DATA:
            text += ". An operator left it for older data, perhaps to undo an accident"
        remedy = _return_to(reservation.volumes[0].id, text, retired.at)

        # Another instance may have come to that agent or zone in the meantime.
        constraints = self._view.service.pod(pod.type).placement
        other_instances = self._placements(pod.type).without(pod.name)
        yield after_making_room(remedy, first_refusal(constraints, reservation, other_instances))

    def _placements(self, pod_type: str) -> PeerLocations:
        """Return where the instances of the pod type are, for a check of placement constraints."""
        if pod_type not in self._placements_by_type:
            self._placements_by_type[pod_type] = locations_of_type(self._view, pod_type)
        return self._placements_by_type[pod_type]

    def _revive_removed_instance(self, spec: PodSpec) -> Iterator[Remedy]:
        """Yield a remedy for the newest copy that an instance has left when `count` was lowered.

        It depends on the server whether that copy can lead the other instances. So the remedy has
        no command that `holdfast recover` could run.
        """
        retired = self._newest_usable(self._scaled_in_by_type.get(spec.type, []))
        if retired is None:
            return
        text = (
            f"The removed instance {retired.pod} has left a copy from {self._age(retired.at)} ago."
            " To start it on that, raise `count` again and type `holdfast volumes restore"
            f" {retired.reservation.volumes[0].id}`"
        )
        yield Remedy(RemedyKind.BY_HAND, text, data_until=retired.at)

    def _newest_usable(self, candidates: list[Retired]) -> Retired | None:
        usable = [retired for retired in candidates if self._is_usable(retired)]
        return max(usable, key=lambda retired: retired.at, default=None)

    def _is_usable(self, retired: Retired) -> bool:
        """Return whether the volumes are reachable, and were intact when the instance left them."""
        view = self._view
        reservation = retired.reservation
        if not reservation.volumes or not reservation.confirmed:
            return False  # It has no volumes, or it is not known that the agent has created them.
        if was_never_adopted(retired.former_record):
            return False  # The volumes belong to dcos-commons or Marathon.
        if _has_incomplete_data(retired):
            return False
        if reservation.agent_id in view.unreachable_agents or reservation.hostname in view.cordons:
            return False  # The agent is unreachable, or is in maintenance.
        for volume in reservation.volumes:
            is_being_destroyed = volume.id in view.destroy_intents
            # A disposable volume is known to be empty, or to have only an unfinished copy.
            if is_being_destroyed or _may_be_damaged(volume) or is_disposable(retired, volume):
                return False
        return not any(_was_lost(task) or _may_have_crashed_on_data(task) for task in retired.tasks)

    def _return_to_snapshots(self, pod: Pod) -> Iterator[Remedy]:
        """Yield a remedy for each replicated volume that has a snapshot from before the fault."""
        for volume in replicated_volumes_of(self._view, pod):
            snapshot = last_good_snapshot(self._view, volume)
            if snapshot is None:
                continue
            text = (
                "Return to its newest snapshot from when it worked, and lose the writes of the"
                f" last {self._age(snapshot.at)}"
            )
            yield _return_to(f"{volume.id}@{snapshot.name}", text, snapshot.at)

    def _restore_newest_backup(self, pod: Pod, spec: PodSpec) -> Iterator[Remedy]:
        """Yield the remedy that restores the newest backup, if a backup exists."""
        if _share_their_data(spec):
            backup = self._shared_backup(spec)
        else:
            backup = self._newest_backup(spec, [pod.name])
        if backup is None:
            return
        target = _restore_target(pod, spec)
        if failed_id := self._failed_newest_backup(target):
            yield self._restore_older_backup(pod, spec, failed_id)
            return
        text = f"{_restore_phrase(spec)} the backup from {self._age(backup.began)} ago"
        # With `latest`, the command chooses from the repository, and can skip a damaged backup.
        arguments: tuple[str, ...] = ("restore", f"latest:{target}")
        if backup.spec.knows_times:
            # This backup can be restored to a point in time, from an archive of later writes. The
            # archive seldom lags by more than minutes, so the remedy ranks as keeping data until
            # now.
            text += " and all that was archived since, and lose later writes"
            arguments += ("--time", "latest")
            data_until = self._view.taken_at
        else:
            text += ", and lose later writes"
            data_until = backup.began
        yield Remedy(RemedyKind.RESTORE, text, arguments, confirm=target, data_until=data_until)

    def _shared_backup(self, spec: PodSpec) -> _LastBackup | None:
        """Return the newest backup that covers all instances of the pod type, or None."""
        if spec.type not in self._shared_backup_by_type:
            names = [f"{spec.type}-{index}" for index in range(spec.count)]
            self._shared_backup_by_type[spec.type] = self._newest_backup(spec, names)
        return self._shared_backup_by_type[spec.type]

    def _newest_backup(self, spec: PodSpec, names: list[str]) -> _LastBackup | None:
        """Return the newest backup that covers all these instances, or None."""
        candidates = []
        for plan, (owner, backup) in self._view.service.backups.items():
            record = self._view.backup_records.get(plan)
            if owner.type != spec.type or record is None:
                continue
            if backup.member and _share_their_data(spec):
                # With `member`, any one instance makes the backup for all instances.
                began = max(record.last_existing_by_instance.values(), default=0.0)
            else:
                # Each instance has its own backup, so the oldest counts. It is 0 if one has none.
                began = min(record.last_existing_of(name) for name in names)
            if began:
                candidates.append(_LastBackup(began, backup))
        return max(candidates, key=lambda candidate: candidate.began, default=None)

    def _failed_newest_backup(self, target: str) -> str | None:
        """Return the id of the newest backup if its restore has failed for good, and else None.

        `holdfast restore latest` would try that backup again. The half restored volumes that were
        retired remember such failures. If older backups have failed too, return the last of those.
        """
        failed_ids = self._unrestorable_ids
        began_by_id = self._recent_backups.get(target, {})
        newest_first = sorted(began_by_id, key=lambda backup_id: -began_by_id[backup_id])
        failed_in_a_row = list(takewhile(lambda backup_id: backup_id in failed_ids, newest_first))
        return failed_in_a_row[-1] if failed_in_a_row else None

    def _restore_older_backup(self, pod: Pod, spec: PodSpec, failing_id: str) -> Remedy:
        """Return the remedy that restores the backup before the one whose restore fails.

        The scheduler only knows the backups of its recent runs. If it knows no older backup, the
        operator must search the repository.
        """
        target = _restore_target(pod, spec)
        began_by_id = self._recent_backups.get(target, {})
        # If the failing backup is not a recent backup, no recent backup is known to be older, and
        # NO_DATA (minus infinity) excludes them all. Without its id, any recent backup will do.
        older_than = began_by_id.get(failing_id, NO_DATA) if failing_id else self._view.taken_at
        older_ids = [backup_id for backup_id, began in began_by_id.items() if began < older_than]
        if not older_ids:
            return _SEARCH_FOR_BACKUP
        newest_id = max(older_ids, key=lambda backup_id: began_by_id[backup_id])
        began = began_by_id[newest_id]
        text = f"{_restore_phrase(spec)} the backup from {self._age(began)} ago instead"
        arguments: tuple[str, ...] = ("restore", newest_id)
        backups = [task.backup for task in spec.tasks if task.backup]
        if backups and all(backup.knows_times for backup in backups):
            text += ", with all that was archived since"
            arguments += ("--time", "latest")
        return Remedy(RemedyKind.RESTORE, text, arguments, confirm=target, data_until=began)

    @cached_property
    def _unrestorable_ids(self) -> set[str | None]:
        return {unrestorable_backup_id(each.former_record) for each in self._view.retired.values()}

    @cached_property
    def _recent_backups(self) -> dict[str, dict[str, float]]:
        """When each recent backup began: by instance name or pod type, and then by backup id."""
        began_by_owner: dict[str, dict[str, float]] = {}
        for (_plan, name), instance_results in self._view.results.items():
            for result in instance_results.results:
                if result.code is not ResultCode.MADE or not result.backup_id:
                    continue
                for owner in (name, type_of(name)):
                    began_by_owner.setdefault(owner, {})[result.backup_id] = result.began
        return began_by_owner

    def _age(self, time: float) -> str:
        """Return how long ago the time was, as a text such as "12 min"."""
        return duration(max(0.0, self._view.taken_at - time))


def accept_wrong_data(pod: Pod) -> Remedy:
    """Return the remedy that continues with the other or older data that the volumes have.

    The executor keeps a stamp in each volume's directory, with the volume's id and a time. If the
    stamp that it has `found` is OLDER than expected, the data is the instance's own, up to that
    time. Any other mismatch means that the directory may have been exchanged.
    """
    data_times: list[float] = []
    for volume in pod.wrong_volumes:
        mismatch = volume.stamp.wrong
        if mismatch is None:
            continue
        if mismatch.verdict == OLDER and mismatch.found:
            data_times.append(mismatch.found.time)
        else:
            data_times.append(NO_DATA)  # The directory is not known to have the instance's data.
    arguments = ("pod", "restart", pod.name, "--confirm", f"{pod.name}:accept")
    text = "Accept what is there, and lose what it lacks"
    return Remedy(RemedyKind.ACCEPT, text, arguments, data_until=min(data_times))


def _return_to(volume_or_snapshot_id: str, text: str, data_until: float) -> Remedy:
    arguments = ("volumes", "restore", volume_or_snapshot_id)
    return Remedy(
        RemedyKind.RETURN, text, arguments, confirm=volume_or_snapshot_id, data_until=data_until
    )


def _has_incomplete_data(retired: Retired) -> bool:
    """Return whether a restore, a copy or a refill of the retired volumes had not finished."""
    former = retired.former_record
    if is_half_restored(former) or retired.reason.code is CauseCode.HALF_COPY:
        return True
    # With a predecessor, the instance was a replacement that had not become ready yet.
    return former.predecessor is not None


def _may_be_damaged(volume: Volume) -> bool:
    """Return whether the volume has vanished, has the wrong data, or had an error."""
    if volume.vanished is not None or volume.stamp.wrong is not None:
        return True
    if volume.fault is None:
        return False
    fault_kind, _since = volume.fault
    return fault_kind != NO_SPACE  # A volume that was only full has all its data.


def _was_lost(task: Task) -> bool:
    """Return whether the task was last seen on an unreachable agent, or on an agent marked gone."""
    return task.uncertain or task.state is TaskState.GONE_BY_OPERATOR


def _may_have_crashed_on_data(task: Task) -> bool:
    """Return whether the task failed repeatedly in a way that its data may have caused."""
    is_job_of_plan = bool(task.plan_run)
    if task.failure_count <= 1 or is_job_of_plan:
        return False
    return task.last_failure is None or task.last_failure.kind in FAILURES_THAT_DATA_MAY_CAUSE


def _share_their_data(spec: PodSpec) -> bool:
    """Return whether the instances of the pod type have copies of each other's data."""
    return spec.min_serving_copies is not None


def _restore_target(pod: Pod, spec: PodSpec) -> str:
    """Return the name that `holdfast restore` takes: the pod type, or the single instance."""
    return pod.type if _share_their_data(spec) else pod.name


def _restore_phrase(spec: PodSpec) -> str:
    """Return the phrase that begins the text of a restore."""
    return "Restore" if can_return_alone(spec) else f"Stop ALL instances of {spec.type}, restore"

"""The remedies that return to earlier data: retired volumes, snapshots and backups."""

from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple

from holdfast.core.backups.way_back import former_volume
from holdfast.core.conditions.remedies.faults import MAY_BE_THE_DATA
from holdfast.core.conditions.remedies.remedy import NO_DATA, Remedy, Way
from holdfast.core.conditions.replicated_volumes import last_good_snapshot
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.ownership import was_never_adopted
from holdfast.core.placement.constraints import first_refusal
from holdfast.core.progress.replicated import replicated_of
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.contents import is_disposable
from holdfast.core.records.groups import returns_alone
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.index import Peers
from holdfast.core.records.pods import Pod, Retired, Volume
from holdfast.core.records.runs import ResultCode
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of
from holdfast.service.model import BackupSpec, PodSpec
from holdfast_executor.contract.stamp import OLDER
from holdfast_executor.contract.volume_use import NO_SPACE

_LEFT_ON_PURPOSE = (CauseCode.FROM_BACKUP, CauseCode.VOLUME_RESTORED, CauseCode.ALL_RETURNED)
"""An operator has left a volume for older data with these reasons, perhaps to undo an accident."""


class _LastBackup(NamedTuple):
    began: float
    spec: BackupSpec


class EarlierData:
    """Looks at the retired volumes and backups of a view once, for all instances."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._retired: dict[str, list[Retired]] = {}
        self._removed: dict[str, list[Retired]] = {}
        for left in view.retired.values():
            self._retired.setdefault(left.pod, []).append(left)
            if left.reason.code is CauseCode.DECOMMISSIONED:
                self._removed.setdefault(left.former.type, []).append(left)
        self._places_by_type: dict[str, Peers] = {}
        self._of_types: dict[str, _LastBackup | None] = {}

    def remedies(self, pod: Pod) -> Iterator[Remedy]:
        """Yield the newest earlier data of each kind that the instance can return to."""
        spec = self._view.service.pod(pod.type)
        if returns_alone(spec):
            yield from self._retired_volume(pod)
            yield from self._snapshots(pod)
        if spec.min_serving_copies is not None:
            yield from self._removed_peer(spec)
        yield from self._backup(pod, spec)

    def instead_of_restore(self, pod: Pod) -> Iterator[Remedy]:
        """Yield the data that an instance can have whose restore fails."""
        view, spec = self._view, self._view.service.pod(pod.type)
        if volume := former_volume(view, pod, spec):
            held = (e for e in self._retired.get(pod.name, ()) if volume in e.former.volume_ids)
            who = pod.name if returns_alone(spec) else f"all instances of {spec.type}"
            text, until = f"Return {who} to the data from before the restore", view.at
            if not all(self._is_usable(each) for each in held):
                text += ", which was faulty or unreachable. That ends the restore"
                until = NO_DATA
            yield Remedy(Way.RETURN, text, ("volumes", "restore", volume), volume, until)
        yield from self._backup_before(pod, spec)

    def _retired_volume(self, pod: Pod) -> Iterator[Remedy]:
        usable = [each for each in self._retired.get(pod.name, ()) if self._is_usable(each)]
        if not usable:
            return
        left = max(usable, key=lambda each: each.at)
        id_, host = left.reservation.volumes[0].id, left.reservation.hostname
        text = f"Return to its retired volume on {host}, and lose the writes of the last"
        text += f" {self._age(left.at)}"
        if left.reason.code in _LEFT_ON_PURPOSE:
            text += ". An operator left it for older data, perhaps to undo an accident"
        way = Remedy(Way.RETURN, text, ("volumes", "restore", id_), id_, left.at)
        placement = self._view.service.pod(pod.type).placement
        peers = self._places(pod.type).without(pod.name)
        if refusal := first_refusal(placement, left.reservation, peers):
            first = f"First move the instance that is in the way of its placement ({refusal})"
            way = Remedy(Way.BY_HAND, f"{first}. {way}", data_until=left.at)
        yield way

    def _places(self, pod_type: str) -> Peers:
        if pod_type not in self._places_by_type:
            pods = (pod for pod in self._view.pods.values() if pod.type == pod_type)
            places = {pod.name: pod.reservation for pod in pods if pod.reservation is not None}
            self._places_by_type[pod_type] = Peers(places)
        return self._places_by_type[pod_type]

    def _removed_peer(self, spec: PodSpec) -> Iterator[Remedy]:
        """Yield the newest copy that a scale-in has retired. Whether it can lead the others depends
        on the server, so no command is given."""
        usable = [each for each in self._removed.get(spec.type, ()) if self._is_usable(each)]
        if left := max(usable, key=lambda each: each.at, default=None):
            text = (
                f"The removed instance {left.pod} has left a copy from {self._age(left.at)} ago. To"
                " start it on that, raise `count` again and type `holdfast volumes restore"
                f" {left.reservation.volumes[0].id}`"
            )
            yield Remedy(Way.BY_HAND, text, data_until=left.at)

    def _is_usable(self, left: Retired) -> bool:
        """Return whether the volumes are in reach, and were sound when the instance left them."""
        view, former, held = self._view, left.former, left.reservation
        if not held.volumes or not held.confirmed:
            return False
        if was_never_adopted(former) or is_half_restored(former):
            return False
        if held.agent_id in view.away or held.hostname in view.cordons:
            return False
        if left.reason.code is CauseCode.HALF_COPY or former.replaced is not None:
            return False
        for volume in held.volumes:
            if _may_be_damaged(volume) or volume.id in view.intents or is_disposable(left, volume):
                return False
        is_out_of_reach = any(
            task.uncertain or task.state is TaskState.GONE_BY_OPERATOR for task in left.tasks
        )
        crashes = (task.failed for task in left.tasks if task.failures > 1 and not task.run)
        has_crashed = any(each is None or each.kind in MAY_BE_THE_DATA for each in crashes)
        return not is_out_of_reach and not has_crashed

    def _snapshots(self, pod: Pod) -> Iterator[Remedy]:
        for volume in replicated_of(self._view, pod):
            if (snapshot := last_good_snapshot(self._view, volume)) is not None:
                id_ = f"{volume.id}@{snapshot.name}"
                text = (
                    "Return to its newest snapshot from when it worked, and lose the writes of the"
                    f" last {self._age(snapshot.at)}"
                )
                yield Remedy(Way.RETURN, text, ("volumes", "restore", id_), id_, snapshot.at)

    def _backup(self, pod: Pod, spec: PodSpec) -> Iterator[Remedy]:
        """`latest` lets the command choose from the repository, and skip a damaged backup."""
        together = spec.min_serving_copies is not None
        if not together:
            last = self._last_backup(spec, [pod.name])
        elif pod.type in self._of_types:
            last = self._of_types[pod.type]
        else:
            names = [f"{pod.type}-{index}" for index in range(spec.count)]
            last = self._of_types[pod.type] = self._last_backup(spec, names)
        if last is None:
            return
        owner = pod.type if together else pod.name
        text = f"{_restore_verb(spec)} the backup from {self._age(last.began)} ago"
        words: tuple[str, ...] = ("restore", f"latest:{owner}")
        until = last.began
        if last.spec.knows_times:
            until = self._view.at  # an archive is seldom more than minutes behind
            text += " and all that was archived since, and lose later writes"
            words += ("--time", "latest")
        else:
            text += ", and lose later writes"
        yield Remedy(Way.RESTORE, text, words, owner, until)

    def _last_backup(self, spec: PodSpec, names: list[str]) -> _LastBackup | None:
        """Return the newest backup that exists of all these instances."""
        found = []
        for plan, (owner, backup) in self._view.service.backups.items():
            record = self._view.backups.get(plan)
            if owner.type != spec.type or record is None:
                continue
            if backup.member and spec.min_serving_copies is not None:
                began = max(record.existing.values(), default=0.0)
            else:
                began = min(record.last_of(name) for name in names)
            if began:
                found.append(_LastBackup(began, backup))
        return max(found, key=lambda each: each.began, default=None)

    def _backup_before(self, pod: Pod, spec: PodSpec) -> Iterator[Remedy]:
        """Yield the backup before the one whose restore fails, if the last runs had one."""
        together = spec.min_serving_copies is not None
        made = self._made.get(pod.type if together else pod.name, {})
        failing = pod.source.snapshot if pod.source else ""
        limit = made.get(failing, NO_DATA) if failing else self._view.at
        earlier = {id_: began for id_, began in made.items() if began < limit}
        if earlier and (pod.source is not None or not together):
            id_ = max(earlier, key=earlier.__getitem__)
            text = f"{_restore_verb(spec)} the backup from {self._age(earlier[id_])} ago instead"
            owner = pod.type if together else pod.name
            yield Remedy(Way.RESTORE, text, ("restore", id_), owner, earlier[id_])
        else:
            text = "If `holdfast backup list` has another backup, restore that one instead"
            yield Remedy(Way.BY_HAND, text, data_until=0.0)

    @cached_property
    def _made(self) -> dict[str, dict[str, float]]:
        """When the backups of the last runs began, by instance and by pod type, and then by id."""
        found: dict[str, dict[str, float]] = {}
        for (_, maker), results in self._view.results.items():
            for result in results.results:
                if result.code is ResultCode.MADE and result.backup_id:
                    for owner in (maker, type_of(maker)):
                        found.setdefault(owner, {})[result.backup_id] = result.began
        return found

    def _age(self, time: float) -> str:
        return duration(max(0.0, self._view.at - time))


def accept_wrong_data(pod: Pod) -> Remedy:
    """Return the remedy that continues with what was found in the place of the volumes."""
    records = [each.stamp.wrong for each in pod.wrong_volumes if each.stamp.wrong]
    times = [e.found.time if e.verdict == OLDER and e.found else NO_DATA for e in records]
    words = ("pod", "restart", pod.name, "--confirm", f"{pod.name}:accept")
    text = "Accept what is there, and lose what it lacks"
    return Remedy(Way.ACCEPT, text, words, data_until=min(times))


def _may_be_damaged(volume: Volume) -> bool:
    """A volume that was only full has all its data."""
    has_error = volume.fault is not None and volume.fault[0] != NO_SPACE
    return has_error or volume.vanished is not None or volume.stamp.wrong is not None


def _restore_verb(spec: PodSpec) -> str:
    is_alone = returns_alone(spec)
    return "Restore" if is_alone else f"Stop ALL instances of {spec.type}, restore"

"""Groups the pod instances that are alike, so that a command can check one instance of each group.

For example, an update must check its new definition against the existing instances. A service may
have 10,000 instances, but usually only a few kinds of them. The ledger, which holds the service's
records in memory, keeps these groups. They are not stored.
"""

from collections.abc import Hashable, Iterable, Mapping

from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import NEVER_STARTED_STATES


class PodKinds:
    """The instances of a service, grouped by kind.

    Instances of one kind have the same definitions, plan runs, volumes and progress. A change of an
    instance only marks the instance, which is cheap. The instance is put into its new group later,
    by `regroup` or by `one_of_each_kind`.
    """

    def __init__(self, pods: Mapping[str, Pod]) -> None:
        self._pods = pods
        """The instances by name. The ledger owns and changes this mapping."""
        self._changed = dict.fromkeys(pods)
        """The names of the instances whose group may be out of date."""
        self._group_by_kind: dict[Hashable, _Group] = {}
        """The groups, by the result of `_kind_of`."""
        self._group_by_name: dict[str, _Group] = {}
        """The group of each instance, by instance name."""

    def mark_changed(self, name: str) -> None:
        """Register that the instance has a new record, or that its record was deleted."""
        self._changed[name] = None

    def regroup(self, names: Iterable[str]) -> None:
        """Put each of these instances into its right group, if the instance has changed."""
        for name in names:
            if name in self._changed:
                del self._changed[name]
                self._remove_from_group(name)
                self._add_to_group(name)

    def one_of_each_kind(self) -> list[Pod]:
        """Return the instance with the highest index from each group.

        The result is sorted by pod type, and then by the lowest index in the group.
        """
        self.regroup(list(self._changed))
        groups = sorted(
            self._group_by_kind.values(),
            key=lambda group: (group.pod_type, min(group.index_by_name.values())),
        )
        samples = []
        for group in groups:
            highest_index = max(group.index_by_name.values())
            samples.append(self._pods[f"{group.pod_type}-{highest_index}"])
        return samples

    def all_of_same_kind(self, sample: Pod) -> list[Pod]:
        """Return all instances of the same kind as a result of `one_of_each_kind`, by index."""
        index_by_name = self._group_by_name[sample.name].index_by_name
        names = sorted(index_by_name, key=index_by_name.__getitem__)
        return [self._pods[name] for name in names]

    def _remove_from_group(self, name: str) -> None:
        group = self._group_by_name.pop(name, None)
        if group is None:
            return
        del group.index_by_name[name]
        if not group.index_by_name:
            del self._group_by_kind[group.kind]

    def _add_to_group(self, name: str) -> None:
        pod = self._pods.get(name)
        if pod is None:  # its record was deleted
            return
        kind = _kind_of(pod)
        group = self._group_by_kind.get(kind)
        if group is None:
            group = _Group(kind, pod.type)
            self._group_by_kind[kind] = group
        group.index_by_name[name] = pod.index
        self._group_by_name[name] = group


class _Group:
    """The instances of one kind."""

    __slots__ = ("index_by_name", "kind", "pod_type")

    def __init__(self, kind: Hashable, pod_type: str) -> None:
        self.kind = kind
        """The result of `_kind_of` for all members."""
        self.pod_type = pod_type
        self.index_by_name: dict[str, int] = {}
        """The members. For example, `db-3` has the index 3."""


def _kind_of(pod: Pod) -> Hashable:
    """Return a tuple of all facts in which the instances of one kind must be equal.

    The tuple is only compared, and never unpacked. It has each definition (version of svc.yml) that
    the instance refers to, the plan runs that have launched its tasks, whether it may have data,
    and its volumes. `pods.py` and `task_records.py` explain the single fields.
    """
    task_facts = [
        (
            task.name,
            task.config_id,
            task.goal_reached_under,
            task.plan_run,
            task.state in NEVER_STARTED_STATES,
        )
        for task in pod.tasks
    ]
    volume_facts = [
        (volume.path, volume.size_mb, volume.kind, volume.profile, volume.encryption)
        for volume in pod.local_volumes
    ]
    return (
        pod.type,
        pod.replicated_volume_ids,
        pod.may_hold_data,
        pod.launched_with if pod.tasks else None,
        pod.deployed_config_id,
        # The definitions under which tasks count as done without a launch.
        frozenset(pod.tasks_counted_as_done.values()) if pod.tasks_counted_as_done else None,
        pod.reservation is None,
        *task_facts,
        *volume_facts,
    )

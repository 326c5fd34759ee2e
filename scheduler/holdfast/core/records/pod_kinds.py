"""Groups pod instances that are alike, so that a command can look at one of each group."""

from collections.abc import Hashable, Iterable, Mapping

from holdfast.core.records.pods import NEVER_STARTED, Pod


class PodKinds:
    """Instances of one kind have the same definitions, runs, volumes and progress.

    A change only marks the instance. It is filed by `catch_up`, or else before the next answer.
    """

    def __init__(self, pods: Mapping[str, Pod]) -> None:
        self._pods = pods
        self._changed = dict.fromkeys(pods)
        self._groups: dict[Hashable, _Group] = {}
        self._group_of: dict[str, _Group] = {}

    def changed(self, name: str) -> None:
        """Note that the instance has a new record, or none any more."""
        self._changed[name] = None

    def catch_up(self, names: Iterable[str]) -> None:
        """File those of the instances that have changed."""
        for name in names:
            if name in self._changed:
                del self._changed[name]
                self._file(name)

    def samples(self) -> list[Pod]:
        """Return the instance with the highest index of each kind, by type and lowest index."""
        self.catch_up(list(self._changed))
        groups = sorted(self._groups.values(), key=lambda g: (g.pod_type, min(g.indexes.values())))
        return [self._pods[f"{g.pod_type}-{max(g.indexes.values())}"] for g in groups]

    def like(self, sample: Pod) -> list[Pod]:
        """Return all instances of the kind of one of the `samples`, by index."""
        indexes = self._group_of[sample.name].indexes
        return [self._pods[name] for name in sorted(indexes, key=indexes.__getitem__)]

    def _file(self, name: str) -> None:
        if (former := self._group_of.pop(name, None)) is not None:
            del former.indexes[name]
            if not former.indexes:
                del self._groups[former.kind]
        if (pod := self._pods.get(name)) is not None:
            kind = _kind(pod)
            if (group := self._groups.get(kind)) is None:
                group = self._groups[kind] = _Group(kind, pod.type)
            group.indexes[name] = pod.index
            self._group_of[name] = group


class _Group:
    """The instances of one kind, with their indexes."""

    __slots__ = ("indexes", "kind", "pod_type")

    def __init__(self, kind: Hashable, pod_type: str) -> None:
        self.kind, self.pod_type = kind, pod_type
        self.indexes: dict[str, int] = {}


def _kind(pod: Pod) -> Hashable:
    held = pod.reservation
    return (
        *(pod.type, pod.replicated, pod.may_hold_data, pod.tasks and pod.launched_with),
        *(pod.deployed, frozenset(pod.spared.values()) if pod.spared else None, held is None),
        *[(t.name, t.config_id, t.reached, t.run, t.state in NEVER_STARTED) for t in pod.tasks],
        *[
            (v.path, v.size_mb, v.kind, v.profile, v.encryption)
            for v in (held.volumes if held else ())
        ],
    )

"""Checks that a new definition (a version of svc.yml) loses nothing that the service really has.

The rules for updates forbid changes that would lose data, such as a volume with another path. But
nothing can be lost where no instance was placed or has run. For example, if a volume is too large
for every agent, the operator must be able to make it smaller.

So the rules do not compare the new definition with the current one, the *target*. They compare it
with a synthetic definition, which only has the instances, tasks and volumes that exist. For
example, if the target has `count: 5` but only `db-0` and `db-1` have ever run, the synthetic
definition has `count: 2`.

`existing_service` builds that definition, and `ExistingService.refusals` applies the rules.
`launched_pod_specs` gives the preview of an update what each instance really runs.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from holdfast.core.records.kept_volume_kind import with_present_volume_kind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pod_kinds import PodKinds
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import with_sizes_of_all_instances
from holdfast.core.records.stored_service import StoredService
from holdfast.core.volumes.taken import taken_disk
from holdfast.inputs.problems import Problem
from holdfast.service.admission.admit import Former, Source, admit
from holdfast.service.admission.policy import DEFAULT_POLICY, Policy
from holdfast.service.changes import KEEP, resources_path
from holdfast.service.model import PodSpec, ServiceSpec, VolumeSpec
from holdfast.service.policy.limits import Taken
from holdfast_executor.contract.replicated import replicated_ids

DefinitionsById = Mapping[str, ServiceSpec]
"""The stored definitions of the service, by config id."""


@dataclass(frozen=True, slots=True)
class ExistingService:
    """The parts of a service that really exist, as a basis for checking a new definition."""

    target: ServiceSpec
    """The current definition."""
    definition: ServiceSpec
    """The synthetic definition, with only the pods, tasks and volumes that exist."""
    changeable_fields: tuple[str, ...]
    """The fields of `ServiceSpec` that are usually fixed, but on which nothing depends yet."""
    earlier_definitions: tuple[ServiceSpec, ...]
    """The target, and the definitions that the service or some instances run with or last ran well
    with. To go back to one of them loses nothing."""
    unused_volumes: Mapping[str, tuple[VolumeSpec, ...]]
    """By pod type, the volumes that instances have kept although the target does not list them."""
    taken_disk: Taken
    """Returns the actual size of a volume, which may be larger than svc.yml says."""

    def refusals(
        self, new: ServiceSpec, source: Source = Source.FILE, policy: Policy = DEFAULT_POLICY
    ) -> tuple[Problem, ...]:
        """Return why the service cannot get the definition `new`. The result is empty if it can.

        `source` says where the definition comes from, and `policy` what the scheduler allows.
        """
        # With the new values, the changeable fields show no difference to refuse.
        new_values = {name: getattr(new, name) for name in self.changeable_fields}
        baseline = replace(self.definition, **new_values)
        # `admit` has the rules for updates. `Former` is its description of the service before the
        # update.
        former = Former(self.target, baseline, self.earlier_definitions, self.taken_disk)
        return (*admit(new, former, source, policy), *self._conflicts_with_unused_volumes(new))

    def _conflicts_with_unused_volumes(self, new: ServiceSpec) -> Iterator[Problem]:
        """Yield a problem for each volume of `new` that does not fit an unused volume at its path.

        An instance keeps a volume that svc.yml has dropped. If svc.yml declares the path again, the
        instance gets that volume back. So the kind must be the same, and the size must not be
        larger.
        """
        for pod in new.pods:
            unused = {volume.path: volume for volume in self.unused_volumes.get(pod.type, ())}
            for yaml_path, volume in _declared_volumes(pod):
                kept = unused.get(volume.path)
                if kept and (kept.kind is not volume.kind or kept.size_mb < volume.size_mb):
                    why = (
                        f"cannot be {volume}: instances have {kept} from a former definition, which"
                        f" cannot change. Use that, or another path; {KEEP}"
                    )
                    # The line number 0 means "unknown".
                    yield Problem(0, yaml_path, why)


def _declared_volumes(pod: PodSpec) -> Iterator[tuple[str, VolumeSpec]]:
    """Yield each volume that the pod asks for, with the path of its section in svc.yml."""
    sections = {f"pods.{pod.type}.volumes": pod.shared_volumes}
    for task in pod.tasks:
        sections[f"{resources_path(pod, task)}.volumes"] = pod.resources(task).volumes
    for yaml_path, volumes in sections.items():
        for volume in volumes:
            yield yaml_path, volume


def existing_service(records: StoredService) -> ExistingService:
    """Return what exists of the service, according to its records."""
    target = records.service
    configs = records.configs
    target_specs = {spec.type: spec for spec in target.pods}
    # Similar instances are grouped, and the one with the highest index stands for its group. So the
    # cost does not grow with the size of the service.
    groups = records.kinds if isinstance(records, Ledger) else PodKinds(records.pods)
    samples = groups.one_of_each_kind()

    # Only instances that may have data restrict an update. A local volume may have data once a task
    # has run on it. Replicated volumes (in Ceph) always count, except in an instance without tasks
    # whose pod type the target lacks.
    with_data: dict[str, list[Pod]] = defaultdict(list)
    for pod in samples:
        uses_replicated_volumes = pod.replicated_volume_ids and (
            pod.tasks or pod.type in target_specs
        )
        if pod.may_hold_data or uses_replicated_volumes:
            with_data[pod.type].append(pod)
    replicated_paths = _replicated_paths(records, samples)

    existing_specs = []
    unused_volumes = {}
    for pod_type, pods in with_data.items():
        spec = target_specs.get(pod_type) or _spec_of_removed_type(pods[0], configs)
        existing_specs.append(_existing_part(spec, pods, configs, replicated_paths[pod_type]))
        unused_volumes[pod_type] = _unused_volumes(spec, pods)
    return ExistingService(
        target=target,
        definition=replace(target, pods=tuple(existing_specs)),
        changeable_fields=_changeable_fields(records, samples, has_data=bool(with_data)),
        earlier_definitions=(
            target,
            *_definitions_in_use(with_data, records.deployed_config_id, configs),
        ),
        unused_volumes=unused_volumes,
        taken_disk=taken_disk(records),
    )


def launched_pod_specs(records: StoredService) -> dict[str, PodSpec]:
    """Return the pod that each placed instance was launched as, by the name of the instance.

    The volumes have the kinds that the instance really has, and the sizes that an operator has set.
    """
    shared_specs: dict[tuple[str, str], PodSpec] = {}
    launched = {}
    for name, pod in records.pods.items():
        if pod.reservation is None or not pod.tasks:
            continue
        key = (pod.launched_with, pod.type)
        if key not in shared_specs:
            shared_specs[key] = with_sizes_of_all_instances(
                _launched_spec(pod, records.configs), records.sizes
            )
        launched[name] = with_present_volume_kind(shared_specs[key], pod, records.replicas)
    return launched


def _replicated_paths(records: StoredService, pods: Iterable[Pod]) -> dict[str, set[str]]:
    """Return the container paths of the instances' replicated (Ceph) volumes, by pod type."""
    paths: dict[str, set[str]] = defaultdict(set)
    for pod in pods:
        for volume_id in pod.replicated_volume_ids:
            volume = records.replicas.volumes.get(volume_id)
            if volume is not None:
                paths[pod.type].add(volume.path)
            else:
                # The volume has no record, as after `--rebuild` has recreated lost records. The
                # instance's ExecutorInfo also has the paths.
                paths[pod.type].update(replicated_ids(pod.executor or {}))
    return paths


def _changeable_fields(
    records: StoredService, pods: Iterable[Pod], has_data: bool
) -> tuple[str, ...]:
    """Return the fields of the definition on which no data and no reservation depends yet."""
    # These instances have left their reservations, which are kept until an operator destroys them.
    retired_pods = [retired.former_record for retired in records.retired.values()]
    fields: list[str] = []
    # The user owns the files on the volumes, and the data is in the region.
    if not has_data and not any(pod.may_hold_data for pod in retired_pods):
        fields += ("user", "region")
    # Mesos reservations are made for a role and by a principal.
    if not retired_pods and all(pod.reservation is None for pod in pods):
        fields += ("group_role", "declared_role", "principal")
    return tuple(fields)


def _spec_of_removed_type(pod: Pod, configs: DefinitionsById) -> PodSpec:
    """Return a stand-in for a pod type that still has instances, but that the target lacks."""
    return replace(_launched_spec(pod, configs), count=0, allow_decommission=True)


def _existing_part(
    spec: PodSpec, pods: Sequence[Pod], configs: DefinitionsById, replicated_paths: Collection[str]
) -> PodSpec:
    """Return `spec` reduced to the count, tasks and volumes that the instances `pods` have."""
    largest_mb: dict[str, int] = {}
    for volume in _local_volumes(pods):
        largest_mb[volume.path] = max(volume.size_mb, largest_mb.get(volume.path, 0))
    paths = {*largest_mb, *replicated_paths}

    def existing_volumes(declared: Iterable[VolumeSpec]) -> tuple[VolumeSpec, ...]:
        volumes = []
        for volume in declared:
            if volume.path in paths:
                actual_mb = largest_mb.get(volume.path, volume.size_mb)
                volumes.append(replace(volume, size_mb=min(volume.size_mb, actual_mb)))
        return tuple(volumes)

    task_names: set[str] = set()
    for pod in pods:
        if pod.tasks:
            task_names.update(task.name for task in _launched_spec(pod, configs).tasks)
    return replace(
        spec,
        count=min(spec.count, _count_needed_for(pods)),
        tasks=tuple(
            replace(task, volumes=existing_volumes(task.volumes))
            for task in spec.tasks
            if task.name in task_names
        ),
        shared_volumes=existing_volumes(spec.shared_volumes),
        replicated_volumes=tuple(
            volume for volume in spec.replicated_volumes if volume.path in paths
        ),
        resource_sets=tuple(
            replace(resource_set, volumes=existing_volumes(resource_set.volumes))
            for resource_set in spec.resource_sets
        ),
    )


def _count_needed_for(pods: Iterable[Pod]) -> int:
    """Return the lowest `count` of a pod type that includes all these instances."""
    return max((pod.index + 1 for pod in pods), default=0)


def _unused_volumes(spec: PodSpec, pods: Sequence[Pod]) -> tuple[VolumeSpec, ...]:
    """Return for each path that `spec` lacks the smallest volume that an instance has there."""
    declared_paths = spec.volume_paths
    smallest = {}
    for volume in sorted(_local_volumes(pods), key=lambda volume: -volume.size_mb):
        if volume.path not in declared_paths:
            smallest[volume.path] = volume  # A smaller volume comes later, and overwrites this.
    return tuple(smallest.values())


def _local_volumes(pods: Iterable[Pod]) -> Iterator[VolumeSpec]:
    """Yield the persistent volumes of the instances, as svc.yml would have to declare them."""
    for pod in pods:
        for volume in pod.local_volumes:
            yield volume.spec


def _definitions_in_use(
    pods_by_type: Mapping[str, Sequence[Pod]], deployed_id: str | None, configs: DefinitionsById
) -> Iterator[ServiceSpec]:
    """Yield the last deployed definition, and those that instances run with or last ran well with.

    Each definition is reduced to the pod types for which that is true. Its counts are raised to the
    instances that exist, because a rollback must not remove instances that were added since.
    """
    types_by_config: dict[str, set[str]] = defaultdict(set)
    if deployed_id is not None and deployed_id in configs:
        types_by_config[deployed_id] = {spec.type for spec in configs[deployed_id].pods}
    for pod_type, pods in pods_by_type.items():
        for pod in pods:
            for config_id in _config_ids_in_use(pod, configs):
                types_by_config[config_id].add(pod_type)

    for config_id, pod_types in types_by_config.items():
        specs = []
        for spec in configs[config_id].pods:
            if spec.type in pod_types:
                existing_count = _count_needed_for(pods_by_type.get(spec.type, ()))
                specs.append(replace(spec, count=max(spec.count, existing_count)))
        yield replace(configs[config_id], pods=tuple(specs))


def _config_ids_in_use(pod: Pod, configs: DefinitionsById) -> Iterator[str]:
    """Yield the instance's definition, and those under which its servers last became ready."""
    if not pod.tasks:
        return
    yield pod.launched_with
    servers = _launched_spec(pod, configs).vital_tasks
    for task in pod.tasks:
        # `goal_reached_under` is the config id under which the task last became ready.
        if task.goal_reached_under and task.name in servers:
            yield task.goal_reached_under


def _launched_spec(pod: Pod, configs: DefinitionsById) -> PodSpec:
    return configs[pod.launched_with].pod(pod.type)

"""Decides which changes of a running service are allowed. Changes that would lose its data
are not.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import chain, product
from typing import Any

from holdfast.inputs.problems import Problem
from holdfast.service.admission.rules import forbidden_changes
from holdfast.service.external_volumes import other_exact_volumes
from holdfast.service.model import (
    BY_MOVE,
    FREE,
    REFUSED,
    Goal,
    HooksSpec,
    PodSpec,
    ReplicatedVolumeSpec,
    ServiceSpec,
    TaskSpec,
    VolumeKind,
    VolumeSpec,
)
from holdfast.service.patterns import OverBudget, budget
from holdfast.service.volume_kinds import as_replicated, changes_kind
from holdfast_executor.contract.mounts import is_within

KEEP = "the service keeps running unchanged"

Refusal = tuple[str, str]
"""A path in svc.yml, and the reason."""


def refusals(
    old: ServiceSpec, new: ServiceSpec, formers: Collection[ServiceSpec] = ()
) -> tuple[Problem, ...]:
    """Return why `new` cannot replace `old`; empty if it can.

    After a refused change the old target stays in force. Changes that lose data or break a rule of
    the definition are refused (the config validators of dcos-commons). Always allowed: commands,
    environment, configs, checks, kill signals and grace periods, uris, rlimits, placement, hooks,
    plans, more instances, new pods.

    `formers` are earlier definitions. The service can always go back to one of them.
    """
    try:
        with budget():  # the rules of each definition meet the values of the other only here
            by_rules = dict.fromkeys(forbidden_changes(old, new, formers)) if old.pods else ()
    except OverBudget as error:
        return (Problem(0, "validation", f"{error}; {KEEP}"),)
    unmounted = [each for pod in old.pods for each in _unmounted(pod, new, formers)]
    old = replace(old, pods=tuple(_as_it_was(pod, new, formers) for pod in old.pods))
    by_pod = (chain(_pod(pod, new), _renamed(pod, new)) for pod in old.pods)
    for_good = list(chain(_identity(old, new), _another(old, new), *by_pod, unmounted, by_rules))
    for_good += other_exact_volumes(old, new, formers)
    known = {path for path, _ in for_good}
    for_now = [(path, why) for path, why in _resource_sets(old, new) if path not in known]
    return tuple(Problem(0, path, f"{why}; {KEEP}") for path, why in (*for_good, *for_now))


def resources_path(pod: PodSpec, task: TaskSpec) -> str:
    """Return the path in svc.yml of the resources of a task."""
    if task.resource_set is not None:
        return f"pods.{pod.type}.resource-sets.{task.resource_set}"
    return f"pods.{pod.type}.tasks.{task.name}"


def _resource_sets(old: ServiceSpec, new: ServiceSpec) -> Iterator[Refusal]:
    """Refuse to move a task to another resource set."""
    sets = {(p.type, task.name): p.resources(task).id for p in new.pods for task in p.tasks}
    for pod in old.pods:
        for task in sorted(pod.tasks, key=lambda task: task.name):
            was = pod.resources(task).id
            if (now := sets.get((pod.type, task.name), was)) != was:
                path = f"pods.{pod.type}.tasks.{task.name}.resource-set"
                yield path, f"changing it from {was} to {now} is not supported by this version yet"


def launched_by_updates(
    service: ServiceSpec, pod: PodSpec, index: int, deployed: bool = True
) -> frozenset[str]:
    """Return the tasks of an instance that the plan for updates starts."""
    phases = (service.updating_phases if deployed else service.deploying_phases).get(pod.type, ())
    return frozenset(
        name for phase in phases for step in phase.steps_of(pod, index) for name in step
    )


def _renamed(old: PodSpec, service: ServiceSpec) -> Iterator[Refusal]:
    """Refuse another name for a ONCE task: only its name tells that it is done."""
    new = next((pod for pod in service.pods if pod.type == old.type), None)
    if new is None or not old.keeps_data:
        return
    kept = {task.name for task in old.tasks} & {task.name for task in new.tasks}
    once = (t for t in old.tasks if t.goal is Goal.ONCE and t.name not in kept)
    gone = {t.command_line.strip(): t.name for t in once}
    for task in (t for t in new.tasks if t.name not in kept and t.command_line.strip() in gone):
        ways = product(range(min(old.count, new.count)), (True, False))
        if any(task.name in launched_by_updates(service, new, *way) for way in ways):
            was = gone[task.command_line.strip()]
            why = f"the ONCE task {was} would run AGAIN on the existing data. Keep its name"
            yield f"pods.{new.type}.tasks.{task.name}", f"{why}, or to repeat it, keep both tasks"


def _unmounted(
    old: PodSpec, service: ServiceSpec, formers: Iterable[ServiceSpec]
) -> Iterator[Refusal]:
    """Refuse to take data away from a path of the image, or to hide it under another mount: the
    server would start on an empty folder, and be healthy."""
    new = next((pod for pod in service.pods if pod.type == old.type), None)
    earlier = (pod for former in formers for pod in former.pods if pod.type == old.type)
    if new is None or not (old.mounts_into_image or new.mounts_into_image):
        return
    if any(_mounted(pod) == _mounted(new) for pod in earlier):
        return
    for path in sorted({*old.data_mounts, *_mounted(new)} - set(new.remount)):
        was, now = (_source_at(path, _mounted(pod)) for pod in (old, new))
        if was and was != now and was == _source_at(path, old.data_mounts):
            why = f"tasks would no longer find the data of {was} at {path}, and start without it"
            remedy = (
                "If that is intended, first stop the clients, and use `holdfast exec` to put the"
                f" files where the server will look for them. Then add `remount: [{path}]` to the"
                " pod"
            )
            if was in old.volume_paths and was not in new.volume_paths:
                remedy += f", and write the volume with `path: {was}` and its new `mount`"
            yield f"pods.{new.type}.mounts", f"{why}. {remedy}"


def _mounted(pod: PodSpec) -> dict[str, str]:
    return {each.target: each.source for each in pod.all_mounts}


def _source_at(path: str, mounts: Mapping[str, str]) -> str:
    """Return what the innermost of the mounts shows at a path; "" if it is in none."""
    top = max((each for each in mounts if is_within(path, each)), key=len, default="")
    return top and mounts[top] + path.removeprefix(top)


def _as_it_was(pod: PodSpec, new: ServiceSpec, formers: Iterable[ServiceSpec]) -> PodSpec:
    """Return the pod with the volumes of a former definition, if `new` has the same. Instances keep
    volumes that were added since.
    """
    wanted = next((each for each in new.pods if each.type == pod.type), None)
    for former in formers:
        for was in former.pods:
            if wanted and was.type == pod.type and _layout(was) == _layout(wanted):
                return replace(
                    pod,
                    tasks=was.tasks,
                    shared_volumes=was.shared_volumes,
                    resource_sets=was.resource_sets,
                    replicated_volumes=was.replicated_volumes,
                )
    return pod


def _layout(pod: PodSpec) -> tuple[object, ...]:
    """Return the volumes of a pod, and the tasks that use each."""
    replicated = {volume.path: volume.storage for volume in pod.replicated_volumes}
    pod = running_part(pod)
    sets = {task.name: pod.resources(task) for task in pod.tasks}
    of_tasks = {name: (of.id, of.volumes) for name, of in sets.items()}
    return pod.shared_volumes, of_tasks, replicated


def pod_changed(old: PodSpec, new: PodSpec) -> bool:
    """Return True if running instances must restart to change from `old` to `new`.

    Not for `count`, placement and the like, which matter for new instances or for how updates
    proceed; not for hooks, which run in new instances only; not for resource sets that no task
    uses; not for the FREE and BY_MOVE fields of volumes; not for `fenced`; not for checksums and
    mirrors of `uris`. Of replicated volumes they notice only the paths, and so it is when volumes
    get another kind.
    """
    old, new = _of_one_kind(old, new)
    return running_part(old) != running_part(_as_kept(old, new))


def executor_changed(old: PodSpec, new: PodSpec) -> bool:
    """Return True if a task of `new` cannot run in the executor that runs the tasks of `old`.

    The pod's container gets its volumes, files and resources once, when it starts. An image can
    change: each task has its own container with it.
    """
    old, new = _of_one_kind(old, new)
    return _container_part(old) != _container_part(_as_kept(old, new))


def _of_one_kind(old: PodSpec, new: PodSpec) -> tuple[PodSpec, PodSpec]:
    """Return both with replicated volumes if they differ in kind, or in where the same ones stand.

    A pod that was fitted to an instance with local volumes has them all as its own.
    """
    shared = [{volume.path for volume in pod.shared_volumes} for pod in (old, new)]
    elsewhere = shared[0] != shared[1] and set(old.volume_paths) == set(new.volume_paths)
    if elsewhere or changes_kind(old, new):
        return as_replicated(old), as_replicated(new)
    return old, new


def _as_kept(old: PodSpec, new: PodSpec) -> PodSpec:
    """Return `new` with the volumes that running instances of `old` get: each stays on its disk,
    none becomes smaller, and a whole disk has the size that it has.
    """
    before = {volume.path: volume for volume in old.volumes}

    def kept(volume: VolumeSpec) -> VolumeSpec:
        had = before.get(volume.path, volume)
        whole = VolumeKind.MOUNT in (had.kind, volume.kind)
        size = had.size_mb if whole else max(had.size_mb, volume.size_mb)
        marked = (*had.marked(BY_MOVE), *volume.marked(BY_MOVE))
        return replace(volume, size_mb=size, **{e.name: getattr(had, e.name) for e in marked})

    if all(volume == before.get(volume.path, volume) for volume in new.volumes):
        return new
    return new.with_volumes(kept)


def _container_part(pod: PodSpec) -> tuple[object, ...]:
    part = running_part(pod)
    bare = replace(part, tasks=(), rlimits=(), image=None)
    return bare, pod.ipc, part.volumes, part.reserved_sets


def running_part(pod: PodSpec) -> PodSpec:
    """Return the pod without what its running instances do not notice: of a backup, and of a task
    that runs again after a change, they have the resources alone."""
    used = {task.resource_set for task in pod.tasks}
    if any(volume.marked(FREE) for volume in pod.volumes):
        pod = pod.with_volumes(_without_free_fields)
    return replace(
        pod,
        count=0,
        placement=(),
        hooks=HooksSpec(),
        allow_decommission=False,
        max_unavailable=1,
        min_serving_copies=None,
        lost_majority="",
        remount=(),
        scratch=(),
        min_ready_secs=0,
        shutdown_delay=0,
        read_by=None,
        after_replace=(),
        replacement=None,
        disruption_check=None,
        failover=None,
        downloads=(),
        image=pod.image_reference,
        pin=None,
        replicated_volumes=tuple(
            ReplicatedVolumeSpec(each.path, 0, "") for each in pod.replicated_volumes
        ),
        external_volumes=tuple(
            replace(each, fenced=False, shared=False) for each in pod.external_volumes
        ),
        tasks=tuple(map(_without_work, pod.tasks)),
        resource_sets=tuple(each for each in pod.resource_sets if each.id in used),
    )


def _without_work(task: TaskSpec) -> TaskSpec:
    if task.reruns:
        task = replace(task, cmd="", entrypoint=None, args=None)
        return replace(task, env={}, derived_env={}, configs=(), secrets=())
    return replace(task, cmd="", kill_grace_period=0, backup=None) if task.backup else task


def _without_free_fields(volume: VolumeSpec) -> VolumeSpec:
    defaults: dict[str, Any] = {each.name: each.default for each in volume.marked(FREE)}
    return replace(volume, **defaults)


def volume_identity(volume: VolumeSpec) -> dict[str, object]:
    """Return the fields in which a volume with the same data cannot differ."""
    return {each.name: getattr(volume, each.name) for each in volume.marked(REFUSED)}


def _identity(old: ServiceSpec, new: ServiceSpec) -> Iterator[Refusal]:
    reasons = (
        ("name", old.name, new.name, "reservations and records are stored under this name"),
        ("role", old.role, new.role, "the volumes are reserved for this role"),
        ("SERVICE_REGION", old.region, new.region, "the data stays in its region"),
        ("scheduler.user", old.user, new.user, "the files belong to this user"),
        (
            "scheduler.principal",
            old.principal,
            new.principal,
            "the volumes are reserved by this principal",
        ),
    )
    for path, was, now, reason in reasons:
        if was != now:
            yield path, f"cannot change from {was!r} to {now!r}: {reason}"


def _another(old: ServiceSpec, new: ServiceSpec) -> Iterator[Refusal]:
    """A file of another service, given by mistake, would remove all instances of this one."""
    if not {pod.type for pod in old.pods}.isdisjoint(pod.type for pod in new.pods):
        return
    data = sorted(pod.type for pod in old.pods if pod.volume_paths and pod.allow_decommission)
    if data:
        yield (
            "pods",
            "this seems to be another service: it has none of the pods that run, and all instances"
            f" with data would be removed ({', '.join(data)}). To replace them, first deploy the"
            " new pods beside them, then remove the former ones",
        )


def _pod(old: PodSpec, service: ServiceSpec) -> Iterator[Refusal]:
    path = f"pods.{old.type}"
    new = next((pod for pod in service.pods if pod.type == old.type), None)
    if new is None:
        if not old.allow_decommission:
            yield (
                path,
                "without this pod no instance uses its volumes any more (they are kept until "
                "you destroy them). To remove it, deploy it with `allow-decommission: true` "
                "first",
            )
        return
    if new.count < old.count and not new.allow_decommission:
        yield (
            f"{path}.count",
            f"with {new.count} instead of {old.count} instances, nothing uses the volumes of "
            "the removed ones (they are kept until you destroy them). To allow that, set "
            "`allow-decommission: true`",
        )
    lacking = _lacking_to_leave(old, new, service)
    if lacking:
        yield (
            f"{path}.count",
            f"the plan `decommission` runs {', '.join(lacking)} in instances that are removed, "
            "but the running ones do not have it. Deploy it first, then reduce `count`",
        )
    if old.pre_reserved_role != new.pre_reserved_role:
        yield (
            f"{path}.pre-reserved-role",
            f"cannot change from {old.pre_reserved_role!r} to {new.pre_reserved_role!r}: the "
            "volumes are reserved from the resources of that role",
        )
    if old.uses_host_ports != new.uses_host_ports:
        was, now = ("the agent's" if p.uses_host_ports else "its own" for p in (old, new))
        yield (
            f"{path}.networks",
            f"cannot change from {was} ports to {now}: running instances keep the ports that "
            "they have",
        )
    if old.replicated_volumes or changes_kind(old, new):
        yield from _removed(f"{path}.volumes", old, new)
        return
    yield from _volumes(f"{path}.volumes", old.shared_volumes, new.shared_volumes)
    kept = {task.name: task for task in new.tasks}
    seen = set[str]()
    for task in old.tasks:
        if task.name in kept:
            where = resources_path(old, task)
            if where not in seen:
                volumes = old.resources(task).volumes, new.resources(kept[task.name]).volumes
                yield from _volumes(f"{where}.volumes", *volumes)
            seen.add(where)


def _lacking_to_leave(old: PodSpec, new: PodSpec, service: ServiceSpec) -> list[str]:
    """Return the tasks that removed instances must run before they stop, but do not have."""
    has = {task.name for task in old.tasks}
    wanted = {
        name
        for index in range(new.count, old.count)
        for step in service.steps_in("decommission", new.type, index)
        for name in step
    }
    return sorted(wanted - has)


def _removed(path: str, old: PodSpec, new: PodSpec) -> Iterator[Refusal]:
    """Volumes may get another kind or storage: instances keep theirs until they are moved."""
    for volume in old.all_volumes:
        if volume.path not in new.volume_paths:
            yield (
                path,
                f"cannot change from {volume} to none: the data on this volume would be lost",
            )


def _volumes(path: str, old: Iterable[VolumeSpec], new: Iterable[VolumeSpec]) -> Iterator[Refusal]:
    now = {volume.path: volume for volume in new}
    for volume in old:
        kept = now.get(volume.path)
        if kept is None or volume_identity(kept) != volume_identity(volume):
            yield (
                path,
                f"cannot change from {volume} to {kept or 'none'}: the data on this volume would "
                "be lost",
            )

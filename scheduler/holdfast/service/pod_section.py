"""Reads one pod type of svc.yml."""

import posixpath
import re
from collections.abc import Callable, Iterator, Mapping

from holdfast.inputs.section import Section, open_section
from holdfast.inputs.units import SECONDS
from holdfast.service import vocabulary
from holdfast.service.container_section import (
    read_host_volumes,
    read_image_login,
    read_networks,
    read_rlimits,
    read_seccomp,
    read_secrets,
)
from holdfast.service.disruption_section import read_disruption_check
from holdfast.service.external_section import read_external_volumes
from holdfast.service.failure_model import ReplacementPolicy
from holdfast.service.failure_section import read_min_serving_copies, read_replacement
from holdfast.service.hostnames import read_hostnames
from holdfast.service.image_name import NOT_AN_IMAGE, parse_image
from holdfast.service.missing_volume import warn_of_missing_volume
from holdfast.service.model import (
    ANY_ROLE,
    MIN_READY_SECS,
    AfterReplaceSpec,
    HookSpec,
    HooksSpec,
    IpcMode,
    PodSpec,
    ResourceSetSpec,
    TaskSpec,
    VolumeSpec,
    implicit_set_id,
)
from holdfast.service.mount_section import check_targets, read_mounts, read_scratch
from holdfast.service.placement_rule import read_placement
from holdfast.service.replicated_section import (
    check_replicated,
    of_the_pod,
    read_failover,
    read_replicated,
)
from holdfast.service.resource_section import read_resources, read_volumes
from holdfast.service.runtimes import read_pod_runtimes
from holdfast.service.sandbox_files import check_files
from holdfast.service.short_form import completed_task
from holdfast.service.size import MOST_INSTANCES, MOST_TASKS
from holdfast.service.task_env import routed_settings
from holdfast.service.task_section import (
    TaskSources,
    config_leads_out,
    read_shm_size,
    read_task,
)
from holdfast.service.tool_folder_section import read_tool_folders
from holdfast.service.uri_section import read_uris

HOOK_TIMEOUT_S = 300.0
MOST_SHUTDOWN_DELAY = 600
_NAME = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?\Z")
# Mesos (roles.cpp): no white space, no backslash, no '.', '..' or leading '-' between slashes.
_ROLE = re.compile(r"\*\Z|(?!-|\.\.?(/|\Z))[^\s/\\*]+(/(?!-|\.\.?(/|\Z))[^\s/\\*]+)*\Z")


def read_pod(
    section: Section,
    type_: str,
    *,
    read_template: Callable[[str], str],
    settings: Mapping[str, str],
    replacement: ReplacementPolicy | None = None,
    service: str = "",
) -> PodSpec:
    """Return the pod type in `section`; errors go to the section's report.

    `settings` are variables of the scheduler that matter to pods. `replacement` is the policy of
    the `service`, for pods without their own and without replicated volumes.
    """
    check_name(section, type_)
    sets = _resource_sets(section)
    sources = TaskSources(
        read_template, routed_settings(settings, type_), tuple(sets), section.has("image")
    )
    owners = {spec.id: (f"resource set {spec.id!r}", where) for spec, where in sets.values()}
    tasks: list[TaskSpec] = []
    replicated = list(read_replicated(section, service))
    entries = section.named("tasks", what="task", required=True)
    if len(entries) > MOST_TASKS:
        text = f"has {len(entries)} tasks; at most {MOST_TASKS} are allowed"
        section.report.stop(section.node.lines["tasks"], section.at("tasks"), text)
    for entry in entries:
        task = open_section(entry, vocabulary.TASK, section.report)
        if task is None:
            continue
        task = completed_task(task, section)
        check_name(task, entry.name)
        tasks.append(read_task(task, entry.name, sources))
        if tasks[-1].resource_set is None:
            replicated += read_replicated(task, service)
        implicit = implicit_set_id(entry.name)
        if implicit in sets and tasks[-1].resource_set is None:
            sets[implicit][1].error(
                "",
                f"this name is reserved for the resources of task {entry.name!r}; choose another",
            )
        owners.setdefault(implicit, (f"task {entry.name!r}", task))
    for id_, (_, where) in sets.items():
        found = list(read_replicated(where, service))
        replicated += found if any(task.resource_set == id_ for task in tasks) else ()
    uris, downloads = read_uris(section, settings)
    count = section.whole("count", least=0, most=MOST_INSTANCES)
    image = section.words("image", "")
    if image.strip() and parse_image(image) is None:  # not repeated: it may have a password
        section.error_if_new("image", f"{NOT_AN_IMAGE}, such as registry.example.org/team/db:1.4")
    used = dict.fromkeys(task.resource_set or implicit_set_id(task.name) for task in tasks)
    pod = PodSpec(
        type=type_,
        count=count,
        tasks=tuple(tasks),
        placement=read_placement(section),
        uris=tuple(text for _, _, text in uris),
        downloads=downloads,
        runtimes=read_pod_runtimes(section),
        tool_folders=read_tool_folders(section, read_template),
        rlimits=read_rlimits(section),
        hooks=_hooks(section),
        allow_decommission=section.boolean("allow-decommission", False),
        max_unavailable=section.whole("max-unavailable", 1, least=1),
        min_serving_copies=read_min_serving_copies(section, count),
        lost_majority=" ".join(section.text("lost-majority", "").split()),
        min_ready_secs=section.whole("min-ready-secs", MIN_READY_SECS, least=0, unit=SECONDS),
        shutdown_delay=section.whole(
            "shutdown-delay", 0, least=0, most=MOST_SHUTDOWN_DELAY, unit=SECONDS
        ),
        image=image if section.has("image") else None,
        hostnames=read_hostnames(section, count),
        networks=read_networks(section),
        shared_volumes=read_volumes(section),
        resource_sets=tuple(spec for spec, _ in sets.values()),
        pre_reserved_role=_role(section),
        secrets=read_secrets(section) + read_image_login(section),
        host_volumes=read_host_volumes(section),
        external_volumes=read_external_volumes(section, count),
        share_pid_namespace=section.boolean("share-pid-namespace", False),
        seccomp=read_seccomp(section),
        ipc_mode=_ipc_mode(section),
        shm_size_mb=read_shm_size(section),
        after_replace=_after_replace(section, type_),
        replacement=None if replicated else read_replacement(section, replacement),
        disruption_check=read_disruption_check(section),
        replicated_volumes=of_the_pod(replicated),
        failover=read_failover(section, bool(replicated)),
        mounts=read_mounts(section, (section, *(owners[id_][1] for id_ in used if id_ in owners))),
        scratch=tuple(read_scratch(section)),
        remount=tuple(posixpath.normpath(text) for _, _, text in section.texts("remount")),
    )
    _check_together(section, pod, owners)
    _check_own_containers(section, pod, owners)
    check_targets(section, pod)
    if replicated:
        check_replicated(section, replicated, list(_local_paths(pod)))
    elif not list(_local_paths(pod)):
        warn_of_missing_volume(section)
    check_files(section, pod, uris, _mounted(pod))
    return pod


def check_name(section: Section, name: str) -> None:
    """Check a name that becomes part of task ids, ZooKeeper paths and URLs."""
    if "__" in name:
        section.error("", "must not contain '__', which separates the parts of task ids")
    elif not _NAME.match(name):
        section.error(
            "",
            "expected letters, digits, '.', '_' and '-', starting and ending with a letter or "
            f"digit; found {name!r}",
        )


def _resource_sets(section: Section) -> dict[str, tuple[ResourceSetSpec, Section]]:
    sets = {}
    for entry in section.named("resource-sets", what="resource set"):
        resources = open_section(entry, vocabulary.RESOURCE_SET, section.report)
        if resources is not None:
            check_name(resources, entry.name)
            sets[entry.name] = (read_resources(resources, entry.name), resources)
    return sets


def _check_together(
    section: Section, pod: PodSpec, owners: Mapping[str, tuple[str, Section]]
) -> None:
    """Check that tasks of a pod, which share an agent, have no conflicts of ports and volumes."""
    used = {task.resource_set for task in pod.tasks}
    for spec in pod.resource_sets:
        if spec.id not in used:
            owners[spec.id][1].warn(
                "",
                "is used by no task, so it is not reserved; remove it, or set `resource-set` in a "
                "task",
            )
    known: dict[str, tuple[str, VolumeSpec]] = {v.path: ("", v) for v in pod.shared_volumes}
    ports: dict[int, str] = {}
    for spec in _sets_of(pod):
        owner, where = owners[spec.id]
        for port in spec.ports:
            first = ports.setdefault(port.port, owner) if port.port else owner
            if first != owner:
                where.error(
                    "ports",
                    f"port {port.port} is already used by {first} of this pod; choose another",
                )
        for volume in spec.volumes:
            _check_volume(where, volume, *known.setdefault(volume.path, (owner, volume)), owner)
    _check_mounts(section, pod)
    _check_external_volumes(section, pod)


def _sets_of(pod: PodSpec) -> Iterator[ResourceSetSpec]:
    """Return the resource sets of the tasks. Unknown ones were already reported."""
    known = {spec.id for spec in pod.resource_sets}
    sets = {
        spec.id: spec
        for task in pod.tasks
        if task.resource_set is None or task.resource_set in known
        for spec in (pod.resources(task),)
    }
    yield from sets.values()


def _local_paths(pod: PodSpec) -> Iterator[str]:
    yield from (v.path for v in pod.shared_volumes)
    yield from (v.path for spec in _sets_of(pod) for v in spec.volumes)


def _mounted(pod: PodSpec) -> Iterator[str]:
    """Return the paths of all volumes in the sandbox."""
    yield from _local_paths(pod)
    yield from (v.path for v in pod.replicated_volumes)
    yield from (v.container_path for v in pod.host_volumes)
    yield from (v.container_path for v in pod.external_volumes)


def _check_volume(
    where: Section, volume: VolumeSpec, first: str, known: VolumeSpec, owner: str
) -> None:
    key = "volume" if where.has("volume") else "volumes"
    if not volume.path or first == owner:
        return
    if not first:
        where.error(
            key,
            f"volume {volume.path!r} is already a volume of the pod, which all tasks share; remove "
            "it here",
        )
    elif volume.size_mb != known.size_mb:
        where.error(
            key,
            f"volume {volume.path!r} has {volume.size_mb} MB here and {known.size_mb} MB in "
            f"{first}; tasks of a pod share volumes with the same path, so set the same size",
        )
    elif volume != known:
        where.error(
            key,
            f"volume {volume.path!r} has another type or other profiles in {first}; tasks of a "
            "pod share volumes with the same path, so set the same values",
        )
    else:
        where.warn(
            key,
            f"volume {volume.path!r} is shared with {first} of this pod, as the paths are equal",
        )


def _check_mounts(section: Section, pod: PodSpec) -> None:
    """Check that nothing is mounted over a volume of the pod."""
    taken = {v.path: "a volume" for spec in _sets_of(pod) for v in spec.volumes}
    taken |= {v.path: "a volume of the pod" for v in pod.shared_volumes}
    taken |= {v.path: "a replicated volume" for v in pod.replicated_volumes}
    mounts = [(f"host-volumes.{v.name}", v.container_path) for v in pod.host_volumes]
    mounts += [(f"external-volumes.{v.name}", v.container_path) for v in pod.external_volumes]
    for key, path in mounts:
        clean = path.rstrip("/")
        if clean and clean in taken:
            where = section.at(f"{key}.container-path")
            line = section.node.lines[key.partition(".")[0]]
            section.report.error(
                line, where, f"{path!r} is already the path of {taken[clean]}; choose another"
            )
        taken[clean] = f"`{key}`"


def _check_external_volumes(section: Section, pod: PodSpec) -> None:
    """Check the names of external volumes. A volume without a name gets one made of the
    pod's name.
    """
    known: dict[tuple[str, str | None], str] = {}
    for volume in pod.external_volumes:
        first = known.setdefault((volume.driver_name, volume.volume_name), volume.name)
        if first != volume.name and volume.csi is not None:
            section.report.error(
                section.node.lines["external-volumes"],
                section.at(f"external-volumes.{volume.name}.volume-id"),
                f"is also the id of {first!r}, and Mesos mounts a volume only once; remove one",
            )
        elif first != volume.name:
            section.report.error(
                section.node.lines["external-volumes"],
                section.at(f"external-volumes.{volume.name}.volume-name"),
                f"driver {volume.driver_name!r} would get the same name for this volume and "
                f"{first!r}; set `volume-name` in both",
            )


def _check_own_containers(
    section: Section, pod: PodSpec, owners: Mapping[str, tuple[str, Section]]
) -> None:
    """Check settings that depend on whether tasks have their own containers, as they do with an
    image.
    """
    mounted = set(_mounted(pod))
    for task in pod.tasks:
        where = owners[implicit_set_id(task.name)][1]
        for config in task.configs:
            if posixpath.normpath(config.dest) in mounted:
                section.report.error(
                    where.node.lines.get("configs", where.line),
                    where.at(f"configs.{config.name}.dest"),
                    f"{config.dest!r} is a volume, so it cannot be a file; choose another path",
                )
        if pod.image is None and len(pod.tasks) > 1 and task.has_own_ipc:
            where.warn(
                "shm-size" if task.ipc_mode is None else "ipc-mode",
                "without an `image` all tasks of a pod share System V IPC and one /dev/shm, "
                "which has the total size that they and the pod ask for",
            )
        for config in task.configs if pod.image is not None else ():
            if config_leads_out(config.dest) and not posixpath.isabs(config.dest):
                section.report.error(
                    where.node.lines.get("configs", where.line),
                    where.at(f"configs.{config.name}.dest"),
                    f"expected a path inside the sandbox or an absolute one, found {config.dest!r}",
                )


def _role(section: Section) -> str:
    role = section.words("pre-reserved-role", ANY_ROLE)
    if role.strip() and not _ROLE.match(role):
        section.error("pre-reserved-role", f"is not a valid Mesos role: {role!r}")
    return role


def _ipc_mode(section: Section) -> IpcMode | None:
    mode = section.member("ipc-mode", IpcMode)
    if mode is IpcMode.SHARE_PARENT:
        section.error(
            "ipc-mode", "SHARE_PARENT is allowed in tasks only: a pod has no parent container"
        )
    return mode


def _hooks(section: Section) -> HooksSpec:
    hooks = section.child("hooks", vocabulary.HOOKS)
    if hooks is None:
        return HooksSpec()
    return HooksSpec(*(_hook(hooks, name) for name in ("create", "replace", "move")))


def _after_replace(section: Section, type_: str) -> tuple[AfterReplaceSpec, ...]:
    return tuple(
        AfterReplaceSpec(
            restart=each.words("restart", type_),
            index_below=each.whole("index-below", least=1) if each.has("index-below") else None,
        )
        for each in section.sections("after-replace", vocabulary.AFTER_REPLACE)
    )


def _hook(hooks: Section, name: str) -> HookSpec | None:
    hook = hooks.child(name, vocabulary.HOOK)
    if hook is None:
        return None
    return HookSpec(
        hook.words("cmd"), hook.number("timeout", HOOK_TIMEOUT_S, above=0.0, unit=SECONDS)
    )

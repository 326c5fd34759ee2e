"""Warns of settings in svc.yml that put data at risk.

Used by `holdfast validate`. These are warnings: no definition is refused for them.
"""

import posixpath
import re
from collections.abc import Callable, Iterator
from itertools import chain

from holdfast.inputs.problems import Kind, Problem
from holdfast.service.admission.rules import fixed_entries
from holdfast.service.changes import launched_by_updates
from holdfast.service.external_volumes import SHARING_RISK, shared_volumes, writable_volumes
from holdfast.service.lost_failures import lost_failures
from holdfast.service.model import Goal, Operator, PodSpec, ServiceSpec, TaskSpec
from holdfast.service.one_off import WORK
from holdfast.service.places import Locate, Path, nowhere

Remarks = Iterator[tuple[Path, str]]


def advice(spec: ServiceSpec, locate: Locate = nowhere) -> tuple[Problem, ...]:
    """Return warnings about the pods of `spec` that keep data; `locate` finds their lines."""
    remarks: list[Remarks] = []
    for pod in spec.pods:
        at = ("pods", pod.type)
        if pod.volume_paths and pod.count:
            remarks += [check(at, pod) for check in CHECKS]
            remarks.append(_runs_again(at, pod, spec))
        remarks.append(_not_fenced(at, pod, spec))
        remarks += map(_lost_failures, pod.tasks)
    remarks += (_several_writers(spec), fixed_entries(spec))
    problems = []
    for path, message in chain.from_iterable(remarks):
        line, shown = locate(path)
        problems.append(Problem(line, shown, message, kind=Kind.WARNING))
    return tuple(problems)


def _lost_failures(task: TaskSpec) -> Remarks:
    """`after` is left out: it goes on after any failure."""
    if (backup := task.backup) is None:
        return
    commands = {
        "member": backup.member,
        "before": backup.before,
        "command": task.cmd,
        "restore-check": backup.restore_check,
        "restore": backup.restore,
        "new-identity": backup.new_identity,
        "verify.command": backup.verify,
        "prune": backup.prune,
    }
    for key, command in commands.items():
        if lines := lost_failures(command):
            which = f"line{'s' * (len(lines) > 1)} {', '.join(map(str, lines[:10]))}"
            yield (
                ("backups", backup.name, *key.split(".")),
                f"in its {which}, a failure before `&&` is lost: the shell goes on, and the "
                "command can succeed with a part of its work. Put each step on a line of its own, "
                "or add `|| exit 1`; add `|| true` if it may fail",
            )


def _not_fenced(at: Path, pod: PodSpec, service: ServiceSpec) -> Remarks:
    if pod.replacement is None or not pod.count:
        return
    for volume in writable_volumes(service.name, pod, 0).values():
        if not volume.fenced:
            yield (
                (*at, "external-volumes", volume.name),
                "`replacement-failure-policy` does not replace an unreachable instance, because "
                "it may still write to this volume: it waits for an operator. If the driver cuts "
                "off the former host before it mounts the volume elsewhere, set `fenced: true`",
            )


def _several_writers(service: ServiceSpec) -> Remarks:
    """Warn once for each entry of svc.yml, not for each instance."""
    found: dict[Path, str] = {}
    for name, (first, *others) in shared_volumes((service,)):
        for user in others:
            found.setdefault(
                ("pods", user.pod_type, "external-volumes", user.volume.name),
                f"{first.instance} and {user.instance} both write to {name}. {SHARING_RISK}",
            )
    yield from found.items()


def _one_replica(at: Path, pod: PodSpec) -> Remarks:
    if pod.count == 1 and not pod.replicated_volumes:
        yield (
            (*at, "count"),
            "one instance is the only copy of its data: the service is down while it restarts, "
            "and the data is lost if its agent's disk fails",
        )


def _spread(at: Path, pod: PodSpec) -> Remarks:
    if pod.count == 1 or _apart(pod):
        return
    per_host = [c.limit for c in pod.placement if (c.field, c.operator) == _MAX_PER_HOST]
    how = f"up to {min(per_host)} instances" if per_host else "all instances"
    fate = "are down" if pod.replicated_volumes else "are lost"
    yield (
        (*at, "placement"),
        f"{how} can land on one agent, and {fate} together if it fails; to spread them, write "
        '[["hostname", "UNIQUE"]]',
    )


_MAX_PER_HOST = ("hostname", Operator.MAX_PER)


def _apart(pod: PodSpec) -> bool:
    """Return True if two instances can never run on the same agent."""
    if any(
        c.operator in (Operator.UNIQUE, Operator.MAX_PER) and c.limit == 1 for c in pod.placement
    ):
        return True
    ports = (port for resources in pod.reserved_sets for port in resources.ports)
    return pod.uses_host_ports and any(port.port for port in ports)


def _all_unavailable(at: Path, pod: PodSpec) -> Remarks:
    if 1 < pod.count <= pod.max_unavailable:
        yield (
            (*at, "max-unavailable"),
            f"all {pod.count} instances can be stopped at the same time; then no copy of the "
            "data is available",
        )


def _copies(at: Path, pod: PodSpec) -> Remarks:
    least = pod.min_serving_copies
    if least is not None and least >= pod.count:
        yield (
            (*at, "min-serving-copies"),
            f"{least} other instances must serve, but there are only {pod.count} in all: no "
            "instance gets an EMPTY volume unless an operator replaces it by name",
        )
    elif least is None and pod.replacement is not None:
        yield (
            (*at, "replacement-failure-policy"),
            "no instance is replaced automatically, because each may hold the only copy of its "
            "data; if the instances replicate their data, set `min-serving-copies`",
        )


def _no_readiness_check(at: Path, pod: PodSpec) -> Remarks:
    tasks = tuple(_serving(pod))
    if any(task.readiness_check for task in tasks):  # one may be about all processes of an instance
        return
    for task in tasks:
        yield (
            (*at, "tasks", task.name),
            "has no readiness-check: a plan continues with the next instance as soon as "
            "this process runs, even if it does not serve yet",
        )


def _config_over_data(at: Path, pod: PodSpec) -> Remarks:
    volumes = set(pod.volume_paths)
    for task in pod.tasks:
        for config in task.configs:
            if posixpath.normpath(config.dest).split("/")[0] in volumes:
                yield (
                    (*at, "tasks", task.name, "configs", config.name, "dest"),
                    "is on a volume, and is overwritten at each start: changes that the "
                    "service makes to this file are lost",
                )


def _not_mounted(at: Path, pod: PodSpec) -> Remarks:
    """Warn of a volume that an image's own command cannot know of, as after a slip in `mounts`."""
    tasks = [task for task in pod.tasks if task.backup is None]
    if not all(task.runs_image for task in tasks):
        return
    mounted = {mount.source.partition("/")[0] for mount in pod.mounts}
    texts = [text for t in tasks for text in (t.command_line, *(c.content for c in t.configs))]
    texts += (text for task in tasks for text in (*task.env.values(), *task.derived_env.values()))
    in_sandbox = (text for text in texts if re.search("MESOS_SANDBOX|/mesos/sandbox", text))
    named = {word for text in in_sandbox for word in re.findall(r"[\w.-]+", text)}
    for path in pod.volume_paths:
        if path not in mounted and path not in named:
            yield (
                (*at, "image"),
                f"the volume {path} is not mounted in the image, so the server's data is LOST at"
                " each restart; set the volume's `mount` to the folder with that data",
            )


def _killed_at_once(at: Path, pod: PodSpec) -> Remarks:
    for task in _serving(pod):
        if task.kill_grace_period == 0:
            yield (
                (*at, "tasks", task.name, "kill-grace-period"),
                "is 0: the task is killed at once, and data that it has only in memory is lost",
            )


def _runs_again(at: Path, pod: PodSpec, service: ServiceSpec) -> Remarks:
    """Warn of FINISH tasks beside a server: ONCE may be meant, so that data is not prepared
    twice.
    """
    if not any(_serving(pod)):
        return
    launched = {name for n in range(pod.count) for name in launched_by_updates(service, pod, n)}
    for task in pod.tasks:
        if task.goal is Goal.FINISH and task.name in launched:
            yield (
                (*at, "tasks", task.name, "goal"),
                f"FINISH runs this task again, on the existing data, whenever its {WORK} "
                "change; if it prepares new volumes, use ONCE",
            )


def _serving(pod: PodSpec) -> Iterator[TaskSpec]:
    """Yield the tasks that keep data: long-running, with a volume."""
    of_all = pod.shared_volumes or pod.replicated_volumes
    for task in pod.tasks:
        if task.goal is Goal.RUNNING and (of_all or pod.resources(task).volumes):
            yield task


CHECKS: tuple[Callable[[Path, PodSpec], Remarks], ...] = (
    *(_one_replica, _spread, _all_unavailable, _copies, _no_readiness_check, _killed_at_once),
    *(_config_over_data, _not_mounted),
)

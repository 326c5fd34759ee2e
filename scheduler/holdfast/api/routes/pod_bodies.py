"""Builds the JSON of pod instances and their tasks."""

from collections.abc import Collection, Container, Iterator
from enum import StrEnum
from typing import Annotated, Any, NotRequired, TypedDict

from holdfast.agent.backup.rules.caveats import caveats_in
from holdfast.api.answers import Example, UnknownInstance
from holdfast.core.backups.failing_restores import failing_restore
from holdfast.core.commands.pause import task_pause_status
from holdfast.core.conditions.checks import lost_readiness
from holdfast.core.instances.data_loss import loss_by_replacement
from holdfast.core.instances.homes import addresses, home_of
from holdfast.core.instances.new_volumes import new_volume_warnings
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.last_launch import in_dcos_commons_format, task_info, task_status
from holdfast.core.launch.secrets import certificate_expiry
from holdfast.core.progress.moves import describe_move_state, move_title
from holdfast.core.records.external_writers import unreachable_writers
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.packed_executor import unpack_executor
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import any_plan_tasks, is_instance_serving
from holdfast.core.records.task_records import Task
from holdfast.core.recovery.decision import RecoveryDecision
from holdfast.core.roles.stop_warning import leader_warning
from holdfast.core.tasks.cause import instance_cause
from holdfast.core.tasks.normal_end import why_ended_normally
from holdfast.core.view import View
from holdfast.core.volumes.duplicate import advice_on_duplicates
from holdfast.service.hostnames import hostname_warning
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import PodSpec


class TaskStatusBody(TypedDict):
    """`status` is the Mesos state without `TASK_`, or PAUSING, PAUSED or RESUMING. Before the first
    launch `status` is missing and `id` is empty.
    """

    id: Annotated[str, Example("hello-world__hello-0-server__8e3d")]
    name: Annotated[str, Example("hello-0-server")]
    status: NotRequired[Annotated[str, Example("RUNNING")]]


class PodStatusBody(TypedDict):
    name: Annotated[str, Example("hello-0")]
    tasks: list[TaskStatusBody]


class PodTypeStatusBody(TypedDict):
    name: Annotated[str, Example("hello")]
    instances: list[PodStatusBody]


class PodStatusesBody(TypedDict):
    """The launched pod instances, by type."""

    service: Annotated[str, Example("hello-world")]
    pods: list[PodTypeStatusBody]


class TaskBody(TypedDict):
    """`status` is the Mesos state without `TASK_`; missing before the first launch.

    `ready` is false again while its readiness check keeps failing.
    `certificate_expires` is in seconds since the epoch; missing without transport encryption.
    `stopped` says why a task has ended that was asked to: that is no failure.
    """

    name: Annotated[str, Example("hello-0-server")]
    id: Annotated[str, Example("hello-world__hello-0-server__8e3d")]
    status: NotRequired[Annotated[str, Example("RUNNING")]]
    ready: NotRequired[Annotated[bool, Example(False)]]
    message: NotRequired[Annotated[str, Example("")]]
    certificate_expires: NotRequired[float]
    stopped: NotRequired[Annotated[str, Example("restarted by the operator")]]


class PodVolumeBody(TypedDict):
    """`storage` is the class of a replicated volume."""

    id: Annotated[str, Example("e19fd42d8f5b49b0")]
    path: Annotated[str, Example("data")]
    size: Annotated[float, Example(512.0)]
    storage: NotRequired[str]


class VerdictBody(TypedDict):
    """The decision about a failed pod instance: `choice` is `wait in place`, `replace`, `fail over`
    or `ask the operator`. `since` is when it failed, `deadline` when it will be replaced or failed
    over, in seconds since the epoch. `keeps_data` is present if its volumes are replicated.
    """

    pod: Annotated[str, Example("hello-1")]
    choice: Annotated[str, Example("replace")]
    reason: Annotated[
        str, Example("agent 10.0.0.8 is unreachable; it will have been down for 1200 s")
    ]
    since: Annotated[float, Example(1700000000.0)]
    deadline: NotRequired[Annotated[float, Example(1700001200.0)]]
    keeps_data: NotRequired[bool]


class FailuresBody(TypedDict):
    """`disaster` says what was lost at once, while that stops automatic replacement."""

    service: Annotated[str, Example("hello-world")]
    failures: list[VerdictBody]
    disaster: NotRequired[str]


class LossBody(TypedDict):
    """What a pod instance loses if it is replaced: the volumes on `agent`; none if it has no data.

    `away` is for how many seconds that agent has been unreachable; null if it is reachable.
    `only_copy` is true if no other instance is known to have the data. If both apply, the command
    to replace it needs its name in `empty`. `may_still_write` are the external volumes that an
    unreachable task may still write to: if there are any, the command needs the name in `stopped`.
    `replicated` is present if the volumes are: then the command always needs `empty`, and a
    failover keeps them. `message` explains this.
    """

    pod: Annotated[str, Example("hello-1")]
    agent: Annotated[str | None, Example("10.0.0.8")]
    volumes: Annotated[list[str], Example(["c05f6a936fe14d3c"])]
    away: Annotated[float | None, Example(1200.0)]
    only_copy: Annotated[bool, Example(True)]
    may_still_write: Annotated[list[str], Example([])]
    replicated: NotRequired[bool]
    message: Annotated[
        str,
        Example(
            "hello-1 starts with an EMPTY volume. Its data, c05f6a936fe14d3c, stays on agent "
            "10.0.0.8, which has been unreachable for 20 min and may come back with it. It "
            "may be the only copy: svc.yml does not say that other instances of hello have "
            "copies of this data."
        ),
    ]


class CauseBody(TypedDict):
    """Why a pod instance does not serve, or did not: `over` says that it does again.

    `kind` is one of a few words, `text` what the task, its server or Mesos said. It happened at
    `at`, for the last of `times` since `first`.
    """

    task: Annotated[str, Example("server")]
    kind: Annotated[str, Example("crashed")]
    text: Annotated[
        str, Example('exit code 1: FATAL: password authentication failed for user "app"')
    ]
    at: Annotated[float, Example(1700000000.0)]
    times: Annotated[int, Example(3)]
    first: Annotated[float, Example(1699999000.0)]
    over: Annotated[bool, Example(False)]


class FailingRestoreBody(TypedDict):
    """`text` says how a restore fails, and has the `commands` that lead out of that. If it is
    `lasting`, do not wait for it any longer.
    """

    text: Annotated[str, Example("the restore of hello-0 has failed, and is tried again")]
    commands: Annotated[list[str], Example(["holdfast volumes restore e19fd42d"])]
    lasting: Annotated[bool, Example(True)]


class RestoredBody(TypedDict):
    """What the last restore has brought back. With the warning `restored-nothing` it has failed."""

    text: Annotated[str, Example("hello-0 was restored. It has 1000 rows")]
    warnings: Annotated[list[str], Example(["restored-partly"])]


class InstanceBody(TypedDict):
    """`reason` says why the instance does not run as it should; null if it does. `cause` is its
    last failure, null without any. `decision` is present after a failure. `steady_at` is present
    while a server runs and is ready: when it will have been so for `min-ready-secs`, in
    seconds since the epoch. It may still crash before. `addresses` are where it is, or was before a
    restore that is under way. `failing_restore` is present while a restore fails, and `restoring`
    while one is under way: the id of the backup, and the point in time if there is one. Until a
    replaced or restored instance is launched, `former_tasks` names the tasks of the former one.
    `move` is present while it moves, and after a move has failed: `/v1/moves` has the numbers.
    `hostname` is present if svc.yml sets it, and `hostname_warning` if the instance would get
    another host name on another agent. `leader_warning` is present while it leads other instances.
    `new_volumes` is present if a replacement or a restore would give it volumes that are plain,
    smaller or short of inodes.
    """

    name: Annotated[str, Example("hello-0")]
    tasks: list[TaskBody]
    state: Annotated[str, Example("starting")]
    agent: Annotated[str | None, Example("10.0.0.7")]
    zone: Annotated[str | None, Example("us-west-2a")]
    reason: Annotated[
        str | None,
        Example("server runs but is not ready: its readiness check has not succeeded yet"),
    ]
    cause: CauseBody | None
    volumes: list[PodVolumeBody]
    steady_at: NotRequired[float]
    decision: NotRequired[VerdictBody]
    addresses: NotRequired[Annotated[list[str], Example(["10.0.0.7:5432"])]]
    failing_restore: NotRequired[FailingRestoreBody]
    restoring: NotRequired[Annotated[list[str], Example(["00853ee9"])]]
    restored: NotRequired[RestoredBody]
    former_tasks: NotRequired[Annotated[list[str], Example(["hello-0-server"])]]
    move: NotRequired[Annotated[str, Example("move of hello-0 from 10.0.0.7: 1.2 GB of 4.0 GB")]]
    new_volumes: NotRequired[Annotated[list[str], Example(["The new volume is NOT encrypted"])]]
    hostname: NotRequired[Annotated[str, Example("hello-0")]]
    hostname_warning: NotRequired[Annotated[str, Example("The host name of hello-0 CHANGES")]]
    leader_warning: NotRequired[Annotated[str, Example("hello-0 is the leader")]]


class PodBody(TypedDict):
    name: Annotated[str, Example("hello")]
    instances: list[InstanceBody]


class PodsBody(TypedDict):
    """`disaster` says what was lost at once, while that stops automatic replacement. `at` is when
    all this was so, by the scheduler's clock. `uninstalling` is present from the order on."""

    service: Annotated[str, Example("hello-world")]
    at: Annotated[float, Example(1700000020.0)]
    disaster: NotRequired[str]
    uninstalling: NotRequired[bool]
    pods: list[PodBody]


class TaskInfoBody(TypedDict):
    """`info` and `status` are JSON of mesos.TaskInfo and mesos.TaskStatus. Before the first launch
    `status` is null and the task's id empty.
    """

    info: Annotated[
        dict[str, Any],
        Example(
            {"name": "hello-0-server", "taskId": {"value": "hello-world__hello-0-server__8e3d"}}
        ),
    ]
    status: Annotated[
        dict[str, Any] | None,
        Example(
            {
                "taskId": {"value": "hello-world__hello-0-server__8e3d"},
                "state": "TASK_RUNNING",
                "message": "",
            }
        ),
    ]


class PodState(StrEnum):
    """The state of a pod instance."""

    RUNNING = "running"
    STARTING = "starting"
    STOPPING = "stopping"
    UNREACHABLE = "unreachable"
    DOWN = "down"
    UNPLACED = "unplaced"


def pod_state(view: View, name: str) -> PodState:
    """Return the state of a pod instance.

    `running`: it serves; other tasks, such as a backup, may start or stop beside its servers.
    `down`: it has an agent, but none of its tasks runs.
    """
    pod = view.pods.get(name)
    if pod is None or pod.reservation is None:
        return PodState.UNPLACED
    if pod.is_unadopted:
        old = pod.old_tasks[0] if pod.old_tasks else None
        if old is None or old.dead:
            return PodState.DOWN
        starts = PodState.UNREACHABLE if old.uncertain else PodState.STARTING
        return PodState.RUNNING if old.running else starts
    is_deployed = pod.tasks and pod.deployed_config_id is not None and pod.predecessor is None
    if is_deployed and all(task.running for task in pod.tasks):
        return PodState.RUNNING  # as most are, which needs no look at the definition
    if any(task.uncertain for task in pod.tasks):
        return PodState.UNREACHABLE
    is_serving = bool(pod.tasks) and _serves(view, pod)
    if pod.stopping and not (is_serving and _runs_a_server(view, pod)):
        return PodState.STOPPING
    if is_serving:
        return PodState.RUNNING
    return PodState.STARTING if pod.has_live_tasks else PodState.DOWN


def state_in_words(view: View, name: str, state: PodState) -> str:
    """Return the state for people: a paused instance is not starting."""
    is_paused = view.paused.get(name) and name in view.pods and view.pods[name].has_live_tasks
    move = view.moves.get(name)
    if move is not None and move.phase is MovePhase.STOPPED and state is PodState.DOWN:
        return "moving"
    return "paused" if is_paused else state.value


def _serves(view: View, pod: Pod) -> bool:
    """Return True if all essential tasks run. An instance without long-running tasks serves once it
    is deployed.
    """
    service = view.configs[pod.launched_with]
    spec = next((each for each in service.pods if each.type == pod.type), None)
    if spec is None:
        return all(task.running for task in pod.tasks)
    wanted = view.service if _spec(view, pod.name) else service
    if not is_instance_serving(spec, pod, any_plan_tasks(wanted, pod.type, pod.index)):
        return False
    has_server = any(not spec.ends(task.name) and task.live for task in pod.tasks)
    return has_server or (pod.deployed_config_id is not None and pod.predecessor is None)


def _runs_a_server(view: View, pod: Pod) -> bool:
    """Return True if a task runs that the instance needs to serve."""
    specs = (each for each in view.configs[pod.launched_with].pods if each.type == pod.type)
    vital = next((spec.vital_tasks for spec in specs), frozenset())
    return any(task.running and task.name in vital for task in pod.tasks)


def instance_names(view: View) -> list[str]:
    """Return all pod instances: the wanted ones in the order of svc.yml, then those to be
    removed.
    """
    wanted = [f"{spec.type}-{index}" for spec, index in view.service.instances()]
    return wanted + sorted(set(view.pods) - set(wanted))


def need_instance(view: View, name: str) -> None:
    """Raise Unknown if the service has no such pod instance."""
    if name not in view.pods and name not in (known := instance_names(view)):
        raise UnknownInstance("pod instance", name, known)


def launched_names(view: View) -> list[str]:
    """Return the launched pod instances in alphabetical order, as dcos-commons does."""
    return sorted(name for name in view.pods if launched(view, name) is not None)


def launched(view: View, name: str) -> Pod | None:
    """Return the last launch of a pod instance; None if it was never launched.

    For an instance that is being replaced, that is the former one until the new one is launched.
    """
    pod = view.pods.get(name)
    if pod is None or pod.tasks or (pod.predecessor is None and not pod.data_outlives_agent):
        return pod if pod is not None and pod.tasks else None
    return former_instance(view, name)


def former_instance(view: View, name: str) -> Pod | None:
    """Return what ran last under this name, until the instance that follows it is launched."""
    if name in view.pods and view.pods[name].tasks:
        return None
    left = (old for old in view.retired.values() if old.pod == name and old.tasks)
    last = max(left, key=lambda old: old.at, default=None)
    return last.former_record if last is not None else None


def status_body(view: View, name: str) -> PodStatusBody:
    """Return the tasks of a launched pod instance in the format of dcos-commons."""
    pod = launched(view, name)
    held = _pausable(view, name)
    return {"name": name, "tasks": [_status(pod, name, short, held) for short in _all(view, name)]}


def _pausable(view: View, name: str) -> Container[str]:
    """Return the tasks that are to be paused. A backup is not launched only to sleep."""
    paused, pod = view.paused.get(name), view.pods.get(name)
    if not paused or pod is None:
        return paused or ()
    return paused - {t.name for t in pod.tasks if t.dead and t.name in view.service.backups}


def _status(pod: Pod | None, name: str, short: str, held: Container[str]) -> TaskStatusBody:
    task = pod.task(short) if pod else None
    if task is None:
        return {"id": "", "name": f"{name}-{short}"}
    return {"id": task.id, "name": f"{name}-{short}", "status": _state(task, short in held)}


def _state(task: Task, held: bool) -> str:
    return task_pause_status(task, held) or task.state.removeprefix("TASK_")


def task_names(view: View, name: str) -> list[str]:
    """Return the names of all tasks of a pod instance in Mesos, launched or not."""
    return [f"{name}-{short}" for short in _all(view, name)]


def _all(view: View, name: str) -> list[str]:
    """Return all tasks of a pod instance in order: those in svc.yml, and those launched before."""
    spec = _spec(view, name)
    pod = launched(view, name)
    known = {task.name for task in spec.tasks} if spec else set()
    return sorted(known | ({task.name for task in pod.tasks} if pod else set()))


def instance_body(view: View, name: str) -> InstanceBody:
    pod = view.pods.get(name)
    held = pod.reservation if pod else None
    body: InstanceBody = {
        "name": name,
        "tasks": list(_tasks(view, name, pod)),
        "state": pod_state(view, name).value,
        "agent": held.hostname if held else None,
        "zone": held.zone if held else None,
        "reason": explained(view, name),
        "cause": cause_body(pod),
        "volumes": [],
    }
    for each in volumes_of(view, pod):
        body["volumes"].append({"id": each.id, "path": each.path, "size": float(each.size_mb)})
        if each.storage:
            body["volumes"][-1]["storage"] = each.storage
    if pod is not None and (steady_at := _steady_at(view, pod)) is not None:
        body["steady_at"] = steady_at
    if pod is not None and (home := home_of(pod)) is not None:
        body["addresses"] = addresses(home)
    if pod is not None and pod.restore_source is not None:
        body["restoring"] = [
            each for each in (pod.restore_source.snapshot, pod.restore_source.time) if each
        ]
    if (result := view.restore_results.get(name)) is not None:
        codes = [each.code for each in caveats_in(result.caveats)]
        body["restored"] = {"text": result.text, "warnings": codes}
    if (failing := failing_restore(view, name)) is not None:
        body["failing_restore"] = {
            "text": failing.text,
            "commands": list(failing.commands),
            "lasting": failing.lasting,
        }
    if (former := former_instance(view, name)) is not None:
        body["former_tasks"] = [f"{name}-{task.name}" for task in former.tasks]
    if moving := move_in_words(view, name):
        body["move"] = moving
    if warnings := list(new_volume_warnings(view, view.evidence, name)):
        body["new_volumes"] = warnings
    if (spec := _spec(view, name)) is not None and spec.hostnames:
        body["hostname"] = spec.hostname(type_and_index(name)[1])
    if held and (warning := hostname_warning(view.service, name, held.hostname)):
        body["hostname_warning"] = warning
    if warning := leader_warning(view.service, view.endpoint_roles, name):
        body["leader_warning"] = warning
    if name in view.recovery_decisions:
        body["decision"] = verdict_body(view.recovery_decisions[name])
    return body


def move_in_words(view: View, name: str) -> str | None:
    """Return how far the move of an instance is; None unless one is under way or has failed."""
    move = view.moves.get(name)
    if move is None or move.phase in (MovePhase.DONE, MovePhase.CANCELLED):
        return None
    return f"{move_title(move)}: {describe_move_state(view, move)}"


def why_not_serving(view: View, name: str) -> str:
    """Return what an instance waits for that does not serve, and how it has failed."""
    reason, cause = explained(view, name) or "", cause_body(view.pods.get(name))
    move = view.moves.get(name)
    is_recent = cause and not cause["over"] and cause["at"] >= (move.since if move else 0.0)
    if cause and is_recent and cause["text"] not in reason:
        return "; ".join(filter(None, (reason, f"{cause['task']}: {cause['text']}")))
    return reason or "it is starting"


def _steady_at(view: View, pod: Pod) -> float | None:
    """Return when its servers will have been ready for long enough."""
    spec = _spec(view, pod.name)
    if spec is None:
        return None
    ready, vital = view.evidence.ready_since, spec.vital_tasks
    started = [ready.get(t.id, t.since) for t in pod.tasks if t.running and t.name in vital]
    return max(started) + spec.min_ready_secs if started else None


def cause_body(pod: Pod | None) -> CauseBody | None:
    """Return why a pod instance does not serve, or did not lately."""
    cause = instance_cause(pod) if pod else None
    if cause is None:
        return None
    failed = cause.failed
    return {
        "task": cause.task,
        "kind": failed.kind.value,
        "text": failed.text,
        "at": failed.at,
        "times": failed.times,
        "first": failed.first,
        "over": cause.over,
    }


def verdict_body(verdict: RecoveryDecision) -> VerdictBody:
    body: VerdictBody = {
        "pod": verdict.pod,
        "choice": verdict.choice.value,
        "reason": verdict.reason,
        "since": verdict.since,
    }
    if verdict.deadline is not None:
        body["deadline"] = verdict.deadline
    if verdict.keeps_data:
        body["keeps_data"] = True
    return body


def failures_body(view: View) -> FailuresBody:
    body: FailuresBody = {
        "service": view.service.name,
        "failures": [verdict_body(each) for each in view.recovery_decisions.values()],
    }
    if view.disaster is not None:
        body["disaster"] = view.disaster
    return body


def loss_body(view: View, name: str, now: float, down: Collection[str] | None = None) -> LossBody:
    """Return what replacing the instance would lose at `now`, in seconds since the epoch. `down`
    are the instances that are down or going, if the caller has them."""
    down = {*view.maintenance.down, *view.maintenance.may_go_down} if down is None else down
    advice = advice_on_duplicates(view.duplicates.values(), view.pods, view.destroy_intents).get(
        name, ""
    )
    loss = loss_by_replacement(
        view.service, view.pods, down, view.unreachable_agents, name, view.replicas, advice
    )
    writers = unreachable_writers(view, name, view.unreachable_agents)
    at_risk = sorted({volume for writer in writers for volume in writer.volumes})
    risk = "".join(f" But {writer.describe(name)}." for writer in writers)
    risk += "".join(f" {sentence}." for sentence in new_volume_warnings(view, view.evidence, name))
    if warning := leader_warning(view.service, view.endpoint_roles, name):
        risk += f" {warning}."
    if loss is None:
        spec = _spec(view, name)
        has = spec is not None and spec.external_volumes
        what = "keeps its external volumes" if has else "has no data to lose"
        return {
            "pod": name,
            "agent": None,
            "volumes": [],
            "away": None,
            "only_copy": False,
            "may_still_write": at_risk,
            "message": f"{name} {what}. It starts on any agent that fits.{risk}",
        }
    body: LossBody = {
        "pod": name,
        "agent": loss.hostname or None,
        "volumes": list(loss.volumes),
        "away": None if loss.away_since is None else max(0.0, now - loss.away_since),
        "only_copy": loss.why_only_copy is not None,
        "may_still_write": at_risk,
        "message": loss.describe(now) + risk,
    }
    if loss.replicated:
        body["replicated"] = True
    return body


def explained(view: View, name: str) -> str | None:
    """Return why the instance does not run as it should, and what it waits for an operator for."""
    explanation = view.explanations.get(name)
    reasons = [explanation.reason] if explanation else []
    if view.paused.get(name):
        reasons.append(f"it is paused; `holdfast pod resume {name}` ends that")
    if name in view.maintenance.unready:
        reasons.append(f"it is no longer ready; `holdfast logs {name}` has the output of its check")
    if name in view.maintenance.overdue_reports:
        reasons.append("it may be down: its report is overdue; `holdfast agents` shows its agent")
    if (failing := failing_restore(view, name)) is not None:
        reasons.append(failing.text)
    reasons += [str(growth) for growth in view.proposed_growth if growth.pod == name]
    return "; ".join(reasons) or None


def _tasks(view: View, name: str, pod: Pod | None) -> Iterator[TaskBody]:
    spec = _spec(view, name)
    launched = {task.name: task for task in pod.tasks} if pod else {}
    pod_type = type_of(name)
    asked = [task.name for task in spec.tasks] if spec else []
    for short in [*asked, *(other for other in launched if other not in asked)]:
        body: TaskBody = {"name": f"{name}-{short}", "id": ""}
        if short in launched:
            task = launched[short]
            body["id"] = task.id
            body["status"] = _state(task, short in _pausable(view, name))
            if (why := why_ended_normally(task)) is not None:
                body["stopped"] = why
            body["ready"] = task.ready
            body["message"] = task.message.text
            if check := lost_readiness(view, task):
                body["ready"] = False
                body["message"] = ": ".join(filter(None, ("no longer ready", check.output)))
            expires = certificate_expiry(view.configs, pod_type, task)
            if expires is not None and task.live:
                body["certificate_expires"] = expires
        yield body


def info_body(view: View, name: str) -> list[TaskInfoBody]:
    """Return the last launch of each task of a pod instance, as a Mesos message."""
    pod = launched(view, name)
    assert pod is not None
    return [_info(view, pod, short) for short in _all(view, name)]


def _info(view: View, pod: Pod, short: str) -> TaskInfoBody:
    task = pod.task(short)
    info = {
        "name": f"{pod.name}-{short}",
        "task_id": {"value": task.id if task else ""},
        "executor": unpack_executor(pod.executor),
    }
    if task is not None and pod.reservation is not None:
        info |= task_info(view, pod, pod.reservation, task)
    return {
        "info": in_dcos_commons_format(info),
        "status": None if task is None else status_message(pod, task),
    }


def status_message(pod: Pod, task: Task) -> dict[str, Any]:
    """Return the last status of a task, as a Mesos message."""
    return in_dcos_commons_format(task_status(pod, task))


def _spec(view: View, name: str) -> PodSpec | None:
    type_ = type_of(name)
    return next((spec for spec in view.service.pods if spec.type == type_), None)

"""Services for the web page: a healthy one, some in trouble, and one of a thousand instances."""

import time
from collections.abc import Collection, Iterator
from dataclasses import replace

from immutables import Map

from holdfast.core.evidence.history import UsageHistory, UsagePoint
from holdfast.core.evidence.service_evidence import Evidence
from holdfast.core.evidence.volumes import VolumeMeasurement
from holdfast.core.plans.explain import Explanation
from holdfast.core.records.backup_runs import (
    BackupResult,
    BackupRun,
    BackupRunLog,
    InstanceResults,
    ResultCode,
)
from holdfast.core.records.backups import BackupRecord, RestoreTestResult
from holdfast.core.records.causes import plain_cause
from holdfast.core.records.failures import FailureKind, LastFailure
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.recovery.decision import RecoveryChoice, RecoveryDecision
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.roles.status import RoleStatus
from holdfast.core.tasks.progress import ProgressReport
from holdfast.core.view import MesosLink, View
from holdfast.mesos.agents import Usage
from holdfast.mesos.messages import TaskState
from holdfast.mesos.sandbox import Output, OutputWanted
from holdfast.service.backup_section import backup_plans
from holdfast.service.extra_model import RoleCheck
from holdfast.service.model import (
    BackupSpec,
    ClientSpec,
    EndpointSpec,
    Goal,
    ServiceSpec,
    Strategy,
    TaskSpec,
)
from holdfast_executor.contract.progress import Progress
from holdfast_executor.contract.volume_use import VolumeUse
from tests.unit.api.agents import ListedAgents, listed
from tests.unit.api.pictures import MEMBER, NOW, SERVICE, all_well, pod, reservation, task, well

PANIC = 'FATAL: data directory "data" has wrong ownership'


def _volume(index: int) -> str:
    return f"{index:08x}9d5a4f1c"


def _placed(index: int, *tasks: Task, volumes: bool = True) -> Pod:
    held = replace(
        reservation(index + 1, _volume(index)),
        hostname=f"10.0.{index % 3}.{index // 3 + 1}",
        zone="abc"[index % 3],
    )
    return pod(index, *tasks, reservation=held if volumes else replace(held, volumes=()))


def _service(count: int) -> ServiceSpec:
    return replace(SERVICE, name="etcd", pods=(replace(SERVICE.pods[0], count=count),))


def _steps(statuses: dict[int, tuple[PlanStatus, str]], count: int) -> Iterator[Step]:
    for index in range(count):
        status, message = statuses.get(index, (PlanStatus.COMPLETE, ""))
        name = f"etcd-{index}"
        yield Step(f"{name}:[member]", name, (MEMBER.name,), status, message)


def _measured(view: View, used: dict[int, tuple[float, float]]) -> View:
    """Each of these members' volumes has grown from the one size to the other in five hours."""
    known = {}
    for index, (first, last) in used.items():
        history = UsageHistory()
        for step in range(61):
            size = first + (last - first) * (step / 60) ** 2
            history = history.with_point(
                UsagePoint(view.taken_at - 300 * (60 - step), size, 20480.0)
            )
        known[_volume(index)] = VolumeMeasurement(
            view.taken_at, view.taken_at, counted_at=view.taken_at, history=history
        )
    return replace(
        view,
        volume_use={_volume(n): VolumeUse(last, 51200.0, 20480.0) for n, (_, last) in used.items()},
        evidence=Evidence(view.taken_at, Map(known)),
    )


def healthy() -> View:
    """Three members with a leader, a client, and a backup that was made and tested an hour ago."""
    now = time.time()
    made, plan = now - 3600, "backup-nightly"
    backup = BackupSpec("nightly", "archive", "load", member="true")
    dump = TaskSpec(plan, Goal.FINISH, "dump", 0.1, 64, essential=False, backup=backup)
    spec = replace(
        _service(3),
        pods=(replace(SERVICE.pods[0], tasks=(MEMBER, dump)),),
        plans=backup_plans("etcd", "nightly"),
        endpoints=(EndpointSpec("primary", "etcd", port="client", role=RoleCheck("http://db/")),),
        clients=(ClientSpec("etcdctl", "etcd", "member", "etcdctl"),),
    )
    result = BackupResult(1, ResultCode.MADE, 1, made, made, ended=made + 40, backup_id="1a2b3c4d")
    run = BackupRun(1, "ann", False, made, 3, made + 40, ResultCode.LEFT)
    view = replace(
        all_well(),
        taken_at=now,
        core_started_at=now - 60,
        mesos_link=MesosLink(now - 60),
        service=spec,
        configs={"config-1": spec},
        pods={f"etcd-{n}": _placed(n) for n in range(3)},
        plans=(*all_well().plans, Plan(plan, Strategy.SERIAL, ())),
        endpoint_roles={"primary": RoleStatus("etcd-1")},
        backup_records={
            plan: BackupRecord(
                plan, made, {"etcd-0": made}, {"etcd-0": RestoreTestResult(made + 600)}
            )
        },
        backup_runs={plan: BackupRunLog(plan, made, (run,))},
        results={(plan, "etcd-0"): InstanceResults(plan, "etcd-0", (result,), result, result)},
    )
    return _measured(view, {n: (150.0, 180.0 + 10 * n) for n in range(3)})


def filling() -> View:
    """No task fails, but a volume is nearly full. A backup is under way."""
    view = healthy()
    dump = task(name="backup-nightly", id="dump-1", launched_at=view.taken_at - 30)
    return replace(
        _measured(view, {0: (150.0, 180.0), 1: (150.0, 480.0), 2: (150.0, 200.0)}),
        pods={**view.pods, "etcd-0": _placed(0, task(), dump)},
        task_progress={
            dump.id: ProgressReport(
                Progress("save", 60_000_000, 180_000_000, 2e6, 0.0), view.taken_at
            )
        },
    )


def troubled() -> View:
    """Of nine members one crashes, one is out of reach, and one finds no place."""
    now = time.time()
    spec = _service(9)
    text = f"exit code 1: {PANIC}"
    crash = f"member failed 6 times in a row (last: {text}) and is retried after a pause"
    failed = LastFailure(FailureKind.CRASHED, text, now - 20, 6, now - 200)
    crashed = task(TaskState.FAILED, message=plain_cause(text), ready=False, last_failure=failed)
    lost = task(
        TaskState.UNREACHABLE,
        message=plain_cause("agent unreachable"),
        since=now - 700,
        ready=False,
    )
    pods = {f"etcd-{n}": _placed(n) for n in range(8)}
    pods["etcd-4"] = _placed(4, crashed)
    pods["etcd-2"] = _placed(2, task(last_failure=replace(failed, at=now - 5000, times=1)))
    pods["etcd-6"] = _placed(6, lost)
    steps = {
        4: (PlanStatus.DELAYED, crash),
        8: (PlanStatus.PENDING, "it waits until an offer fits"),
    }
    deploy = Phase("etcd", Strategy.SERIAL, tuple(_steps(steps, 9)))
    backup = Phase("snapshot", Strategy.SERIAL, tuple(_steps({0: (PlanStatus.PENDING, "")}, 1)))
    view = well()
    return replace(
        view,
        taken_at=now,
        service=spec,
        configs={"config-1": spec},
        pods=pods,
        plans=(
            Plan("deploy", Strategy.SERIAL, (deploy,)),
            Plan("recovery", Strategy.PARALLEL, ()),
            Plan("backup", Strategy.SERIAL, (backup,), interrupted=True),
        ),
        explanations={
            "etcd-4": Explanation(crash, {}),
            "etcd-8": Explanation(
                "no offer fits yet",
                {f"10.0.{n}.9": "cpus: needs 0.5, has 0.1" for n in range(3)},
            ),
        },
        recovery_decisions={
            "etcd-4": RecoveryDecision("etcd-4", RecoveryChoice.WAIT, crash, now - 200),
            "etcd-6": RecoveryDecision(
                "etcd-6",
                RecoveryChoice.ASK,
                "agent 10.0.0.3 is unreachable, and may come back with its data",
                now - 700,
                cause=FailureCause.UNREACHABLE,
            ),
        },
        unreachable_agents=view.unreachable_agents.set("agent-7", now - 700),
    )


def large(count: int = 1000) -> View:
    """All members run but for one in a hundred."""
    spec = _service(count)
    failed = task(TaskState.FAILED, message=plain_cause("exit code 1"), ready=False)
    pods = {f"etcd-{n}": _placed(n, *([failed] if n % 100 == 0 else [])) for n in range(count)}
    down = [f"etcd-{n}" for n in range(0, count, 100)]
    why = "server failed 3 times in a row: exit code 1"
    deploy = Phase("etcd", Strategy.PARALLEL, tuple(_steps({}, count)))
    return replace(
        well(),
        service=spec,
        configs={"config-1": spec},
        pods=pods,
        plans=(Plan("deploy", Strategy.SERIAL, (deploy,)), Plan("recovery", Strategy.PARALLEL, ())),
        explanations={name: Explanation(why, {}) for name in down},
        recovery_decisions={
            name: RecoveryDecision(name, RecoveryChoice.WAIT, why, NOW) for name in down
        },
    )


def output(wanted: OutputWanted) -> Output:
    """What a member wrote: nothing since it was read first."""
    if wanted.offset is not None:
        return Output("executor-1", "", wanted.offset)
    lines = [f"2026-03-01 02:1{n % 10}:07 UTC [{n}] LOG:  listening" for n in range(40)]
    return Output("executor-1", "\n".join([*lines, f"2026-03-01 02:20:11 UTC {PANIC}\n"]), 1)


def usage(agents: Collection[str], framework_id: str) -> tuple[dict[str, Usage], dict[str, str]]:
    """What one member uses; the agent of another does not tell."""
    return {"executor-1": Usage(0.42, 120.0, {_volume(1): 300.0})}, {"agent-1": "it is busy"}


class ShownAgents(ListedAgents):
    """The agents of the view that the master reaches, and an empty one."""

    def __init__(self, view: View) -> None:
        held = [one.reservation for one in view.pods.values() if one.reservation is not None]
        places = [(one.agent_id, one.hostname, one.zone) for one in held]
        known = []
        for id_, host, zone in [*places, ("spare", "10.0.0.9", "a")]:
            domain = {"fault_domain": {"region": {"name": "here"}, "zone": {"name": zone}}}
            info = {"id": {"value": id_}, "hostname": host, "domain": domain}
            known += [] if id_ in view.unreachable_agents else [listed(0, agent_info=info)]
        super().__init__(*known)
        self._output, self._used = output, usage

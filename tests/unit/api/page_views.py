"""Services as the operators' page shows them: one in trouble, and one of a thousand instances."""

import time
from collections.abc import Collection, Iterator
from dataclasses import replace

from holdfast.core.plans.explain import Explanation
from holdfast.core.records.causes import reported
from holdfast.core.records.failures import FailureKind, LastFailure
from holdfast.core.records.plan import Phase, Plan, Status, Step
from holdfast.core.records.pods import Pod, Task
from holdfast.core.recovery.decision import Choice, RecoveryDecision
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.view import View
from holdfast.mesos.agents import Usage
from holdfast.mesos.messages import TaskState
from holdfast.mesos.sandbox import Output, OutputWanted
from holdfast.service.model import ServiceSpec, Strategy
from tests.unit.api.pictures import MEMBER, SERVICE, pod, reservation, task, well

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


def _steps(statuses: dict[int, tuple[Status, str]], count: int) -> Iterator[Step]:
    for index in range(count):
        status, message = statuses.get(index, (Status.COMPLETE, ""))
        name = f"etcd-{index}"
        yield Step(f"{name}:[member]", name, (MEMBER.name,), status, message)


def troubled() -> View:
    """Of nine members one crashes, one is out of reach, and one finds no place."""
    now = time.time()
    spec = _service(9)
    text = f"exit code 1: {PANIC}"
    crash = f"member failed 6 times in a row (last: {text}) and is retried after a pause"
    failed = LastFailure(FailureKind.CRASHED, text, now - 20, 6, now - 200)
    crashed = task(TaskState.FAILED, message=reported(text), ready=False, failed=failed)
    lost = task(
        TaskState.UNREACHABLE, message=reported("agent unreachable"), since=now - 700, ready=False
    )
    pods = {f"etcd-{n}": _placed(n) for n in range(8)}
    pods["etcd-4"] = _placed(4, crashed)
    pods["etcd-2"] = _placed(2, task(failed=replace(failed, at=now - 5000, times=1)))
    pods["etcd-6"] = _placed(6, lost)
    steps = {
        4: (Status.DELAYED, crash),
        8: (Status.PENDING, "it waits until an offer fits"),
    }
    deploy = Phase("etcd", Strategy.SERIAL, tuple(_steps(steps, 9)))
    backup = Phase("snapshot", Strategy.SERIAL, tuple(_steps({0: (Status.PENDING, "")}, 1)))
    view = well()
    return replace(
        view,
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
        verdicts={
            "etcd-4": RecoveryDecision("etcd-4", Choice.WAIT, crash, now - 200),
            "etcd-6": RecoveryDecision(
                "etcd-6",
                Choice.ASK,
                "agent 10.0.0.3 is unreachable, and may come back with its data",
                now - 700,
                cause=FailureCause.UNREACHABLE,
            ),
        },
        away=view.away.set("agent-7", now - 700),
    )


def large(count: int = 1000) -> View:
    """All members run but for one in a hundred."""
    spec = _service(count)
    failed = task(TaskState.FAILED, message=reported("exit code 1"), ready=False)
    pods = {f"etcd-{n}": _placed(n, *([failed] if n % 100 == 0 else [])) for n in range(count)}
    deploy = Phase("etcd", Strategy.PARALLEL, tuple(_steps({}, count)))
    return replace(
        well(),
        service=spec,
        configs={"config-1": spec},
        pods=pods,
        plans=(Plan("deploy", Strategy.SERIAL, (deploy,)), Plan("recovery", Strategy.PARALLEL, ())),
        explanations={
            name: Explanation("server failed 3 times in a row: exit code 1", {})
            for name, one in pods.items()
            if one.tasks[0].state is TaskState.FAILED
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

"""Settings that put data at risk are told."""

from dataclasses import replace

import pytest

from holdfast import ready_made
from holdfast.inputs.problems import Kind
from holdfast.service.advice import advice
from holdfast.service.failure_model import ReplacementPolicy
from holdfast.service.load import load, read_definition
from holdfast.service.model import (
    Constraint,
    Goal,
    NetworkSpec,
    Operator,
    PhaseSpec,
    PlanSpec,
    PodSpec,
    PortSpec,
    ReadinessCheckSpec,
    ServiceSpec,
    TaskSpec,
    VolumeSpec,
)
from tests.sampling import sample
from tests.unit.service.definitions import definition, read_template

TASK = TaskSpec(
    name="server",
    goal=Goal.RUNNING,
    cmd="run",
    cpus=1,
    memory_mb=256,
    volumes=(VolumeSpec("data", 100),),
    readiness_check=ReadinessCheckSpec("check", 1, 0, 1),
    kill_grace_period=30,
)
APART = (Constraint("hostname", Operator.UNIQUE),)
POD = PodSpec("node", 3, (TASK,), APART)


def remarks(pod: PodSpec) -> list[tuple[str, str]]:
    plan = PlanSpec("deploy", (PhaseSpec(pod.type, pod.type),))
    found = advice(ServiceSpec("data", "root", "p", "z:1", (pod,), plan))
    assert all(problem.kind is Kind.WARNING for problem in found)
    return [(problem.path, problem.message) for problem in found]


def with_task(**changes: object) -> PodSpec:
    return replace(POD, tasks=(replace(TASK, **changes),))  # type: ignore[arg-type]


PORTS = (PortSpec("web", 80),)


@pytest.mark.parametrize(
    "pod",
    [
        POD,
        with_task(volumes=(), readiness_check=None, kill_grace_period=0),
        replace(with_task(volumes=(), kill_grace_period=0), count=1, placement=()),
        replace(POD, count=0, placement=()),
        with_task(goal=Goal.ONCE, readiness_check=None, kill_grace_period=0),
        replace(POD, placement=(Constraint("rack", Operator.MAX_PER, "1"),)),
        replace(POD, placement=(Constraint("@zone", Operator.UNIQUE),)),
        replace(with_task(ports=PORTS), placement=()),
        replace(POD, max_unavailable=2),
        replace(POD, replacement=ReplacementPolicy(), min_serving_copies=2),
    ],
)
def test_nothing_to_say(pod: PodSpec) -> None:
    assert remarks(pod) == []


@pytest.mark.parametrize(
    ("pod", "path", "message"),
    [
        (replace(POD, count=1), "count", "one instance is the only copy of its data"),
        (replace(POD, placement=()), "placement", "all instances"),
        (
            replace(POD, placement=(Constraint("hostname", Operator.MAX_PER, "2"),)),
            "placement",
            "up to 2 instances",
        ),
        (
            replace(POD, placement=(Constraint("@zone", Operator.GROUP_BY, "3"),)),
            "placement",
            "all instances",
        ),
        (
            replace(with_task(ports=(PortSpec("web", 0),)), placement=()),
            "placement",
            "all instances",
        ),
        (
            replace(with_task(ports=PORTS), placement=(), networks=(NetworkSpec("dcos"),)),
            "placement",
            "all instances",
        ),
        (replace(POD, max_unavailable=3), "max-unavailable", "all 3 instances"),
        (replace(POD, min_serving_copies=3), "min-serving-copies", "3 other instances must serve"),
        (
            replace(POD, replacement=ReplacementPolicy()),
            "replacement-failure-policy",
            "replaced automatically",
        ),
        (with_task(readiness_check=None), "tasks.server", "has no readiness-check"),
        (with_task(kill_grace_period=0), "tasks.server.kill-grace-period", "is 0: the task is"),
        (
            replace(
                with_task(volumes=(), kill_grace_period=0), shared_volumes=(VolumeSpec("a", 1),)
            ),
            "tasks.server.kill-grace-period",
            "is 0: the task is killed",
        ),
    ],
)
def test_told(pod: PodSpec, path: str, message: str) -> None:
    ((found_path, found),) = remarks(pod)
    assert found_path == f"pods.node.{path}"
    assert message in found


@pytest.mark.parametrize("name", sample(ready_made.names()))
def test_ready_made_services_need_no_advice_but_on_their_settings(name: str) -> None:
    spec = load(ready_made.SERVICES / name / "svc.yml", {"FRAMEWORK_ZOOKEEPER": "z:1"})
    assert {problem.path.rpartition(".")[2] for problem in advice(spec)} <= {"count"}


FORMAT = TaskSpec("format", Goal.FINISH, "mkfs", 0.1, 32)


def test_a_finish_task_beside_a_server_may_be_meant_to_run_once() -> None:
    both = replace(POD, tasks=(FORMAT, TASK), shared_volumes=(VolumeSpec("data", 1),))
    ((path, message),) = remarks(both)
    assert path == "pods.node.tasks.format.goal"
    assert "if it prepares new volumes, use ONCE" in message
    assert remarks(replace(both, tasks=(replace(FORMAT, goal=Goal.ONCE), TASK))) == []
    assert remarks(replace(both, tasks=(FORMAT,))) == [], "nobody else uses what it made"


def test_lines_of_the_file() -> None:
    found = read_definition(
        definition(task="volume: {path: data, type: ROOT, size: 1}"),
        source="svc.yml",
        read_template=read_template,
        environment={},
    )
    assert [(p.line, p.path) for p in advice(found.spec, found.locate)] == [
        (4, "pods.node.placement"),
        (8, "pods.node.tasks.server"),
        (8, "pods.node.tasks.server.kill-grace-period"),
    ]

"""Definitions that ask for more than anybody can give: refused at once, at the key that does."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from click.testing import CliRunner

from holdfast.core.placement.constraints import first_refusal
from holdfast.core.records.index import PeerLocations
from holdfast.inputs.problems import Problem
from holdfast.service.load import read_definition
from holdfast.service.model import Constraint, Operator
from holdfast.service.problems import ServiceError
from holdfast.service.size import MOST_STORED
from holdfast.state.writer import TRANSACTION_BYTES
from holdfast_cli.main import main
from tests.unit.core.placement.test_constraints import at

SECONDS = 10.0
"""Of processor time, several times what the slowest needs: without its limit each takes minutes."""
TASK = "goal: RUNNING, cmd: run, cpus: 0.1, memory: 32"


def service(tasks: str = f"server: {{{TASK}}}", pod: str = "count: 1", more: str = "") -> str:
    return f"name: x\npods:\n  a: {{{pod}, tasks: {{{tasks}}}}}\n{more}\n"


def many(count: int, make: Callable[[int], str]) -> str:
    return ", ".join(make(number) for number in range(count))


@contextmanager
def soon() -> Iterator[None]:
    before = time.process_time()
    yield
    assert time.process_time() - before < SECONDS


def faults(text: str, template: str = "", **environment: str) -> tuple[Problem, ...]:
    with soon(), pytest.raises(ServiceError) as refused:
        read_definition(
            text, source="svc.yml", read_template=lambda _: template, environment=environment
        )
    return refused.value.errors


ALIASES = "a: &a [1,1,1,1,1,1,1,1,1,1]\n" + "".join(
    f"{name}: &{name} [{','.join([f'*{before}'] * 10)}]\n"
    for before, name in zip("abcdefgh", "bcdefghi", strict=True)
)
PHASES = (
    "plans: {deploy: {phases: {p: {pod: a}}}, q: {phases: {"
    + many(3000, lambda number: f"p{number}: {{pod: a}}")
    + "}}}"
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "path", "message"),
    [
        pytest.param(ALIASES, "d[7]", "definition is too large", id="aliases"),
        pytest.param(
            "a: &a [&b [*a, *b, &c [*a, *b, *c]]]", "a[0][0]", "contains itself", id="cycles"
        ),
        pytest.param(
            service(pod="count: 3000000"), "pods.a.count", "from 0 to 10000", id="instances"
        ),
        pytest.param(
            service(pod="count: 1, min-ready-secs: 1000000000000000"),
            "pods.a.min-ready-secs",
            "must be at most 1000000000",
            id="whole numbers",
        ),
        pytest.param(
            service("s: {goal: RUNNING, cmd: run, cpus: 1e300, memory: 1}"),
            "pods.a.tasks.s.cpus",
            "must be at most 1000000000",
            id="numbers",
        ),
        pytest.param(
            "name: x\npods:\n"
            + "".join(f"  a{n}: {{count: 10000, tasks: {{s: {{{TASK}}}}}}}\n" for n in range(500)),
            "pods.a1.count",
            "makes 20000 pod instances",
            id="instances of many pods",
        ),
        pytest.param(
            service(many(100, lambda n: f"t{n}: {{{TASK}}}"), pod="count: 10000"),
            "pods.a.count",
            "makes 1000000 tasks",
            id="tasks of all instances",
        ),
        pytest.param(
            service(many(1000, lambda n: f"t{n}: {{{TASK}}}")),
            "pods.a.tasks",
            "has 1000 tasks",
            id="tasks of an instance",
        ),
        pytest.param(
            service(pod="count: 10000", more=PHASES),
            "plans.q.phases",
            "launches 30010000",
            id="steps",
        ),
        pytest.param("a: " + "[" * 100_000, "a[0]", "nested too deeply", id="lists in lists"),
        pytest.param("x" * 300_000, "", "at most 262144 characters", id="length"),
        pytest.param("{{{" * 80_000, "", "has no end", id="tags without an end"),
        pytest.param("{{#a}}" * 40_000, "", "nested too deeply", id="sections in sections"),
        pytest.param(
            service(f"s: {{{TASK}, labels: '{'a,' * 100_000}'}}"),
            "pods.a.tasks.s.labels",
            "expected pairs",
            id="faults",
        ),
        pytest.param(
            service(pod="count: 1, " + many(4900, lambda n: f"stranger{n}: 1")),
            "pods.a.stranger1000",
            "1001 warnings",
            id="warnings",
        ),
        pytest.param(
            service(pod="""count: 1, placement: '[["hostname", "LIKE", "(a{90}){90}x{90}"]]'"""),
            "pods.a.placement",
            "it repeats 270 times",
            id="patterns that repeat",
        ),
        pytest.param(
            service(more="validation: [{path: name, matches: '" + "a|" * 9000 + "'}]"),
            "validation[0].matches",
            "at most 1000",
            id="long patterns",
        ),
    ],
)
def test_it_is_refused_at_once_at_the_key(text: str, path: str, message: str) -> None:
    assert any(
        fault.path.startswith(path) and message in fault.message for fault in faults(text)
    ), faults(text)


@pytest.mark.slow
def test_long_values_are_not_written_out_without_end() -> None:
    (fault,) = faults("name: " + "{{LONG}}" * 20_000, LONG="x" * 100_000)
    assert "with its values it has more than" in fault.message


def test_one_template_in_many_tasks_counts_each_time() -> None:
    config = "configs: {c: {template: t, dest: c}}"
    text = service(many(9, lambda n: f"t{n}: {{{TASK}, {config}}}"))
    (fault,) = faults(text, template="x" * 100_000)
    assert fault.path == "pods.a.tasks.t8.configs.c.template"
    assert "too large to store" in fault.message
    assert faults(service(many(200, lambda n: f"t{n}: {{{TASK}, {config}}}")), "x" * 1_000_000)


def test_variables_of_all_tasks_count_for_each() -> None:
    text = service(many(200, lambda n: f"t{n}: {{{TASK}}}"))
    (fault,) = faults(text, TASKCFG_ALL_LONG="x" * 100_000)
    assert (fault.path, "too large" in fault.message) == ("pods.a.tasks.t8.env", True)


@pytest.mark.slow
def test_variables_for_tasks_have_a_limit() -> None:
    many_pods = "".join(f"  a{n}b: {{count: 1, tasks: {{s: {{{TASK}}}}}}}\n" for n in range(500))
    given = {f"TASKCFG_ALL_{number}": "" for number in range(30_000)}
    (fault,) = faults(f"name: x\npods:\n{many_pods}", **given)
    assert "30000 variables TASKCFG_" in fault.message


def test_what_is_accepted_fits_into_a_record() -> None:
    assert MOST_STORED + 20_000 < TRANSACTION_BYTES


def test_a_pattern_that_can_be_tried_in_many_ways_holds_no_offer_up() -> None:
    place = at(hostname="a" * 60)
    with soon():
        for operator in (Operator.LIKE, Operator.UNLIKE):
            first_refusal([Constraint("hostname", operator, "(a|a)*b")], place, PeerLocations())


def test_validate_reads_neither_devices_nor_without_end(tmp_path: Path) -> None:
    svc_yml = tmp_path / "svc.yml"
    config = f"{TASK}, configs: {{c: {{template: /dev/zero, dest: c}}}}"
    svc_yml.write_text(service(f"s: {{{config}}}"))
    with soon():
        told = CliRunner().invoke(main, ["validate", str(svc_yml)])
        endless = CliRunner().invoke(main, ["validate", "/dev/zero"])
    assert "pods.a.tasks.s.configs.c.template: '/dev/zero' cannot be read" in told.output
    assert "is too large: a definition can have at most" in endless.output

"""What all orders have in common: JSON, no questions with it; `update`, and `-v`."""

import json
from collections.abc import Callable

import pytest
from click.testing import Result

from holdfast.core import operator_commands as od
from tests.unit.api.pictures import Source, answered

Run = Callable[..., Result]
STEP = "etcd-1:[member]"


@pytest.mark.parametrize(
    "command",
    [
        "plan start backup",
        "plan pause deploy",
        "pod restart etcd-0",
        "pod replace etcd-0 --yes",
        "pod pause etcd-0",
        "debug pod resume etcd-0",
        "volumes destroy volume-old --yes-destroy volume-old",
        "volumes forget etcd-1 --yes",
        "volumes restore volume-old --yes",
        "uninstall --yes-uninstall /team/etcd.prod",
        "debug state refresh_cache",
        "update pause",
    ],
)
def test_the_answer_to_an_order_is_json_for_programs(
    run: Run, source: Source, command: str
) -> None:
    result = run(*command.split(), "--json")
    assert result.exit_code == 0, result.output
    (given,) = source.commands
    body = json.loads(result.stdout)
    assert body.pop("message").startswith(given.verb)
    if "pod " in command:
        assert body == {"pod": "etcd-0", "tasks": ["etcd-0-member"]}
        assert result.stderr == f"{given.verb} etcd-0\n"


@pytest.mark.parametrize(
    ("command", "option"),
    [
        ("pod replace etcd-0", "etcd-0:empty"),
        ("volumes restore volume-old", "volume-old"),
        ("volumes destroy volume-old", "volume-old"),
        ("volumes forget etcd-1", "etcd-1"),
        ("uninstall", "/team/etcd.prod"),
    ],
)
def test_with_json_nothing_is_asked(run: Run, source: Source, command: str, option: str) -> None:
    result = run(*command.split(), "--json", typed="y\n")
    assert (result.exit_code, result.stdout) == (2, "")
    assert f"holdfast {command} --json --confirm {option}\n" in result.stderr
    assert source.commands == []


@pytest.mark.parametrize(
    ("command", "given"),
    [
        ("pause", od.InterruptPlan("deploy")),
        ("resume", od.ContinuePlan("deploy")),
        ("force-restart", od.RestartPlan("deploy")),
        (f"force-restart etcd {STEP}", od.RestartPlan("deploy", "etcd", STEP)),
        (f"force-complete etcd {STEP}", od.ForceCompletePlan("deploy", "etcd", STEP)),
    ],
)
def test_update_steers_the_deploy_plan(
    run: Run, source: Source, command: str, given: od.Command
) -> None:
    result = run("update", *command.split())
    assert (result.exit_code, result.stderr) == (0, "")
    assert source.commands == [given]


def test_verbose_tells_exchanges_but_no_values(run: Run, source: Source) -> None:
    result = run("-v", "plan", "start", "backup", "-p", "PASSWORD=s3cret")
    assert result.exit_code == 0
    assert '"POST /v1/plans/backup/start HTTP/1.1" 200' in result.stderr
    assert "s3cret" not in result.output
    assert "HTTP" not in result.stdout


def test_a_refusal_is_one_line_with_json_too(run: Run, source: Source) -> None:
    source.reply = answered(409, message="not now")
    result = run("plan", "pause", "deploy", "--json")
    assert (result.exit_code, result.stdout, result.stderr) == (5, "", "Error: not now\n")


@pytest.mark.parametrize(
    ("wrong", "meant"), [("pln list", "plan"), ("plan lst", "list"), ("update statsu", "status")]
)
def test_an_unknown_verb_is_answered_with_the_nearest(run: Run, wrong: str, meant: str) -> None:
    result = run(*wrong.split())
    assert result.exit_code == 2
    assert meant in result.stderr.partition("Did you mean")[2]

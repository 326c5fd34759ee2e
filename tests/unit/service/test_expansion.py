"""Limits count what a definition expands to. Stored definitions beyond them still open."""

import json

import pytest
from click.testing import CliRunner

from holdfast.core.records.load import open_ledger
from holdfast.core.updates.update import update_command_refusals
from holdfast.daemon.own_definition import OwnDefinition
from holdfast.daemon.settings import read_settings
from holdfast.service import expansion
from holdfast.service.admission.policy import DEFAULT_POLICY
from holdfast.service.expansion import beyond_limits
from holdfast.service.hosted import Hosted
from holdfast_cli.main import main

TASK = {"goal": "RUNNING", "cmd": "run", "cpus": 0.1, "memory": 32}
BACKUP = {"pod": "a", "to": "archive", "command": "true", "restore": "true"}
RESTART = {"restart": "a"}


def text(count=10_000, task=None, pod=None, name="x", **top):
    tasks = {"t": {**TASK, **(task or {})}}
    pods = {"a": {"count": count, "tasks": tasks, **(pod or {})}}
    return json.dumps({"name": name, "pods": pods, **top}, indent=1)


def hosted(yaml):
    return Hosted(json.loads(yaml)["name"], yaml, {}, {"template": "text"})


def spec(yaml):
    return hosted(yaml).spec("ours")


def many(count, make):
    return {f"n{number}": make(f"n{number}") for number in range(count)}


def backups(number, **more):
    return text(backups=many(number, lambda _: BACKUP), **more)


def empty_plans(number):
    empty = {"phases": {"p": {"pod": "a", "steps": [{"default": []}]}}}
    return text(plans={"deploy": {"phases": {"p": {"pod": "a"}}}, **many(number, lambda _: empty)})


def in_task(key, make):
    return lambda number: text(task={key: many(number, make)})


def in_pod(key, make, **more):
    return lambda number: text(pod={key: many(number, make), **more})


def endpoints(number):
    return text(endpoints=many(number, lambda _: {"pod": "a"}))


def restarts(number):
    others = many(number, lambda _: {"count": 0, "tasks": {"t": TASK}, "after-replace": [RESTART]})
    return text(pods={"a": {"count": 10_000, "tasks": {"t": TASK}}, **others})


def tasks_and_a_backup(number):
    deploy = {"phases": {"p": {"pod": "a", "steps": [{"default": [["n0"]]}]}}}
    return backups(1, pod={"tasks": many(number, lambda _: TASK)}, plans={"deploy": deploy})


@pytest.mark.parametrize(
    ("make", "most", "what"),
    [
        (backups, 9, expansion.STEPS),
        (empty_plans, 19, expansion.STEPS),
        (tasks_and_a_backup, 19, expansion.TASKS),
        (lambda number: backups(number, count=1), 199, "tasks in pod 'a'"),
        (in_task("ports", lambda _: {"port": 0}), 20, expansion.RESERVED),
        (in_task("volumes", lambda n: {"path": n, "type": "ROOT", "size": 1}), 20, "volumes"),
        (in_pod("resource-sets", lambda _: {"cpus": 1, "memory": 32}), 20, expansion.RESERVED),
        (in_task("configs", lambda n: {"template": "template", "dest": n}), 20, expansion.FILES),
        (in_pod("secrets", lambda n: {"secret": n}, hooks={"create": {"cmd": "x"}}), 19, "hooks"),
        (endpoints, 20, expansion.ADDRESSES),
        (restarts, 20, expansion.RESTARTS),
    ],
)
def test_everything_counts_for_each_instance(make, most, what):
    assert beyond_limits(spec(make(most))) == ()
    (problem,) = beyond_limits(spec(make(most + 1)))
    assert what in problem.message


def test_a_stored_service_beyond_the_limits_may_stay_as_large_but_not_grow():
    stored = spec(backups(12))
    assert beyond_limits(stored, stored) == ()
    assert beyond_limits(spec(backups(11)), stored) == ()
    assert beyond_limits(spec(backups(13)), stored)


def test_validate_refuses_at_the_key(tmp_path):
    file = tmp_path / "svc.yml"
    file.write_text(yaml := backups(190))
    ended = CliRunner().invoke(main, ["validate", str(file)])
    line = yaml.splitlines().index('  "n19": {') + 1
    assert ended.exit_code != 0
    assert f"{line}: " in ended.output
    assert "backups.n19: makes 1910000 tasks" in " ".join(ended.output.split())


def test_a_single_scheduler_starts_with_it_but_refuses_it_from_its_api(tmp_path):
    file = tmp_path / "svc.yml"
    file.write_text(backups(10))
    assert OwnDefinition(file, {}, read_settings({}), print).service.name == "x"
    large, small = spec(backups(10)), open_ledger({}, spec(backups(1)))
    (problem,) = update_command_refusals(small, large, DEFAULT_POLICY)
    assert "makes 210000 steps" in problem.message
    assert update_command_refusals(open_ledger({}, spec(backups(11))), large, DEFAULT_POLICY) == ()

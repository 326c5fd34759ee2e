"""Names in one service that become the same DNS name or variable get a warning."""

import json
from dataclasses import replace
from itertools import combinations

import pytest
from click.testing import CliRunner

from holdfast.service.name_clashes import dns_label, name_clashes, task_uses
from holdfast_cli.main import main
from tests.unit.core.made_up_offers import service as made_up
from tests.unit.service.test_expansion import TASK, spec, text

PORT = {"port": 0}
ADVERTISED = {"port": 0, "advertise": True}


def pods(**tasks_by_pod):
    found = {pod: {"count": 2, "tasks": tasks} for pod, tasks in tasks_by_pod.items()}
    return json.dumps({"name": "x", "pods": found})


def config(dest):
    return {"template": "template", "dest": dest}


@pytest.mark.parametrize(
    ("yaml", "shared"),
    [
        (pods(a={"b.c": TASK, "b-c": TASK}), "the DNS name a-0-b-c"),
        (pods(a={"b": TASK, "B": TASK}), "the DNS name a-0-b"),
        (pods(a={"0-b": TASK}, **{"a.0": {"b": TASK}}), "the DNS name a-0-0-b"),
        (pods(a={"1": TASK}, b={"t": {**TASK, "discovery": {"prefix": "a-0"}}}), "name a-0-1"),
        (text(1, {"ports": {"a-0-t": ADVERTISED}}), "the DNS name a-0-t"),
        (
            text(1, {"ports": {"Web": ADVERTISED}}, endpoints={"web": {"pod": "a", "port": "Web"}}),
            "the DNS name web",
        ),
        (pods(a_b={"t": TASK}, **{"a-b": {"t": TASK}}), "the variables TASKCFG_A_B_"),
        (pods(all={"t": TASK}), "the variables TASKCFG_ALL_"),
        (text(1, {"ports": {"a-b": PORT, "a_b": PORT}}), "the variable PORT_A_B"),
        (text(1, {"ports": {"a": PORT, "b": {**PORT, "env-key": "PORT_A"}}}), "variable PORT_A"),
        (text(1, {"configs": {"a-b": config("1"), "a.b": config("2")}}), "CONFIG_TEMPLATE_A_B"),
        (text(1, pod={"secrets": {"s": {"secret": "a/b"}, "t": {"secret": "a_b"}}}), "_A_B"),
    ],
)
def test_one_warning_names_what_is_shared(yaml, shared):
    (warning,) = name_clashes(spec(yaml))
    assert shared in warning.message


def test_tasks_that_share_a_resource_set_and_a_prefix_on_purpose_get_none():
    task = {"goal": "ONCE", "cmd": "run", "resource-set": "s", "discovery": {"prefix": "db"}}
    sets = {"s": {"cpus": 1, "memory": 32, "ports": {"web": ADVERTISED}}}
    deploy = {"phases": {"p": {"pod": "a", "steps": [{"default": [["b"], ["c"]]}]}}}
    pod = {"resource-sets": sets, "tasks": {"b": task, "c": task}}
    assert name_clashes(spec(text(2, pod=pod, plans={"deploy": deploy}))) == ()


def test_validate_warns_and_accepts(tmp_path):
    file = tmp_path / "svc.yml"
    file.write_text(pods(a={"b.c": TASK, "b-c": TASK}))
    ended = CliRunner().invoke(main, ["validate", str(file)])
    assert ended.exit_code == 0
    assert "task 'a.b-c' and task 'a.b.c' share" in " ".join(ended.output.split())


def test_the_instances_that_stand_for_all_have_every_clash():
    pod = made_up(40).pods[0]

    def pod_of(type_, task):
        return replace(pod, type=type_, tasks=(replace(pod.tasks[0], name=task, ports=()),))

    def owners(spec, of_all):
        by_name = {}
        for name, owner, _ in task_uses(spec, of_all):
            by_name.setdefault(dns_label(name), set()).add(owner)
        return {frozenset(each) for each in by_name.values() if len(each) > 1}

    parts = ["a", "A", "a-7", "a.7", "a-7-b", "b", "b-31-c", "31-c", "c", "a-70", "7-c"]
    pods = [pod_of(type_, task) for type_ in parts[:5] for task in parts[5:]]
    clashes = 0
    for two in combinations(pods, 2):
        spec = replace(made_up(), pods=two)
        assert owners(spec, False) == owners(spec, True)
        clashes += len(owners(spec, True))
    assert clashes > 10

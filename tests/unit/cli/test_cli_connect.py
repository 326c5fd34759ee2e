"""`holdfast connect`: which client runs in which instance, and what it says when none can."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from holdfast.core.roles.status import RoleStatus
from holdfast.mesos.messages import TaskState
from holdfast.service.extra_model import ClientSpec, EndpointSpec, RoleCheck
from holdfast_cli.errors import Refused
from holdfast_cli.observe import remote
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import SERVICE, Source, all_well, framework, pod, task
from tests.unit.api.serving import multi_app, serving, single_app

WITH_CLIENTS = replace(
    SERVICE,
    endpoints=(EndpointSpec("primary", "etcd", port="client", role=RoleCheck("http://a/")),),
    clients=(
        ClientSpec("sql", "etcd", "member", 'sql "$@"', "primary"),
        ClientSpec("admin", "etcd", "member", 'admin "$@"'),
    ),
)


def view_of(leader="etcd-1", name=SERVICE.name, **tasks):
    pods = {f"etcd-{n}": pod(n, tasks.get(f"task{n}", task())) for n in range(3)}
    service = replace(WITH_CLIENTS, name=name)
    return replace(
        all_well(), service=service, pods=pods, endpoint_roles={"primary": RoleStatus(leader)}
    )


@pytest.fixture(scope="module")
def served():
    source = Source()
    leaders = SimpleNamespace(leader=lambda service, name: source.view.endpoint_roles[name].leader)
    with serving(single_app(source, leaders=leaders)) as url:
        yield source, url


@pytest.fixture
def opened(monkeypatch):
    """The sessions that were opened; each ends with 42."""
    found = []

    def run(api, pod, task, command, stdin, tty, client):
        assert (task, stdin, tty) == ("member", True, False)
        found.append((api.url.rpartition("/")[2], client, pod, command))
        return 42

    monkeypatch.setattr(remote, "run", run)
    return found


def test_the_first_client_runs_in_the_leader(run, source, opened):
    source.view = view_of()
    result = run("connect", "--", "-c", "select 1", "--")
    assert (result.exit_code, result.output) == (42, "")
    run("connect", SERVICE.name)
    assert [each[1:] for each in opened] == [
        ("sql", "etcd-1", ["-c", "select 1", "--"]),
        ("sql", "etcd-1", []),
    ]


def test_without_a_leader_another_instance_must_be_named(run, source, opened):
    source.view = view_of(leader=None, task0=task(TaskState.FAILED))
    refused = run("connect")
    assert (refused.exit_code, opened) == (5, [])
    assert "add --instance etcd-1" in refused.stderr
    assert run("connect", "--instance", "etcd-1").stderr == "Warning: no leader is known.\n"
    assert run("connect", "--instance", "etcd-0").exit_code == 5
    assert run("connect", "--instance", "etcd-7").exit_code == 4
    source.view = view_of()
    assert "etcd-1 leads, not etcd-2" in run("connect", "--instance", "etcd-2").stderr


def test_a_ready_instance_is_preferred_but_any_that_runs_will_do(run, source, opened):
    unready, lost = task(ready=False), task(TaskState.UNREACHABLE)
    source.view = view_of(task0=lost, task1=unready)
    assert run("connect", "admin").stderr == ""
    source.view = view_of(task0=lost, task1=unready, task2=lost)
    assert run("connect", "admin").stderr == "Warning: etcd-1 is not ready.\n"
    assert [each[2] for each in opened] == ["etcd-2", "etcd-1"]
    source.view = view_of(task0=lost, task1=lost, task2=lost)
    assert "No instance of etcd runs" in run("connect", "admin").stderr


def test_a_service_without_that_client_says_what_to_do(run, source):
    none = run("connect")
    assert (none.exit_code, "clients:\n  NAME:\n    pod: etcd\n" in none.stderr) == (4, True)
    source.view = replace(source.view, ready_made_update_waits=True)
    assert "waits for your update" in run("connect").stderr
    source.view = view_of()
    assert (
        "only sql, admin. To use that instance, type --instance" in run("connect", "etcd-0").stderr
    )


def test_among_many_services_the_name_is_that_of_one(run, opened):
    source = ManySource(view=framework(view_of(name="one"), view_of(name="/a/two")))
    leaders = SimpleNamespace(leader=lambda service, name: "etcd-1")
    with serving(multi_app(source, leaders=leaders)) as url:
        assert "Name one, as in `holdfast connect a__two`" in run("connect", at=url).stderr
        run("connect", "/a/two", at=url)
        source.view = framework(view_of(name="one"))
        run("connect", "admin", at=url)
    assert [each[:2] for each in opened] == [("a__two", "sql"), ("one", "admin")]


def test_a_failure_names_the_instance_that_was_chosen(run, source, monkeypatch):
    def fail(*_):
        raise Refused("The command was not run.")

    monkeypatch.setattr(remote, "run", fail)
    source.view = view_of()
    assert "This was etcd-1; `--instance` chooses" in run("connect").output
    assert "This was" not in run("connect", "--instance", "etcd-1").output

"""Work for which an instance is stopped gets all its CPUs, and never keeps them from the server."""

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.launch.idle_cpus import LABEL, with_cpus_left_by
from holdfast.mesos.operations import as_labels
from tests.unit.core.backups.saved import restore_backup, saved
from tests.unit.core.backups.tasks import PLAN, deployed, service, started, succeed, task
from tests.unit.core.backups.test_stopped import ALONE, SERVER, stopped
from tests.unit.rebuild import test_restores
from tests.unit.rebuild.watched import rebuilt
from tests.unit.service.definitions import model

INLINE = ALONE.replace("cpus: 0.1", "cpus: 2")
IN_A_SET = ALONE.replace("cpus: 0.1, memory: 32", "resource-set: all").replace(
    "    tasks:", "    resource-sets: {all: {cpus: 2, memory: 32}}\n    tasks:"
)
EITHER = pytest.mark.parametrize("svc_yml", [INLINE, IN_A_SET], ids=["inline", "set"])


def cpus(info):
    return sum(each["scalar"]["value"] for each in info["resources"] if each["name"] == "cpus")


def quota(world, name):
    """Return the CPUs of the task's container, as the agent adds them up."""
    agent = world.agent_of(name)
    holders = [*agent.executors().values(), *(each.info for each in agent.tasks.values())]
    return round(sum(map(cpus, holders)), 2)


@EITHER
def test_a_backup_of_a_stopped_instance_has_its_cpus(svc_yml):
    world = stopped(svc_yml)
    assert quota(world, task(0)) == 2.2
    succeed(world, 0)
    assert cpus(world.settle(5)._find(SERVER)[1].info) == 2
    assert set(world.operations()) == {"LAUNCH"}


def test_a_restore_has_the_cpus_of_the_instance():
    world = deployed(service(count=1).replace("cpus: 0.1", "cpus: 2"))
    assert restore_backup(world, saved(count=1)) == 200
    started(world, 0)
    assert world.running() == {task(0)}
    assert quota(world, task(0)) == world.pod("db-0").reservation.cpus == 2.2
    succeed(world, 0)
    assert cpus(world.settle(5)._find(SERVER)[1].info) == 2


@EITHER
def test_a_server_beside_a_backup_that_hangs_keeps_the_cpus_when_that_ends(svc_yml, monkeypatch):
    world = stopped(svc_yml)
    world.free_cpus = 0
    monkeypatch.setattr(world, "_kill", lambda task_id: None)
    world.start(model(svc_yml))
    assert world.settle(32, after=30.0).running() == {SERVER, task(0)}
    world.end(task(0))
    assert quota(world.settle(3), SERVER) == 2.1


def test_records_that_are_rebuilt_during_a_restore_have_the_same_cpus():
    world, spec, _ = test_restores.restoring()
    reserved = world.pod("db-0").reservation.cpus
    rebuilt(world, spec)
    assert quota(world, task(0)) == world.pod("db-0").reservation.cpus == reserved
    test_restores.finish(world)
    assert cpus(world._find(SERVER)[1].info) == 0.1


def test_a_server_with_an_image_keeps_its_own_quota_there():
    spec = model(INLINE.replace("    tasks:", "    image: db:1\n    tasks:")).pod("db")
    server = with_cpus_left_by({"labels": as_labels({LABEL: "true"})}, spec).task("server")
    assert (server.cpus, server.limits.cpus) == (0.001, 2)


def test_a_backup_beside_the_server_has_its_own_cpus():
    world = deployed(service("cpus: 1.5", count=1))
    world.order(od.CommandVerb.PLAN_START, PLAN)
    started(world, 0)
    assert cpus(world._find(task(0))[1].info) == 1.5
    assert quota(world, SERVER) == world.pod("db-0").reservation.cpus == 1.7

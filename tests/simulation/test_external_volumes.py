"""No second task starts on an external volume while the former one may still write to it."""

from dataclasses import replace

import pytest

from holdfast.api.routes.health import health
from holdfast.api.routes.pod_bodies import explained, loss_body
from holdfast.core.framework.view import FrameworkView
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records import external_writers
from holdfast.core.recovery.proposal import propose_commands
from holdfast.core.updates.existing import existing_service
from holdfast.notify.alerts import Level
from holdfast.notify.subjects import Subject
from holdfast.service.failure_model import ReplacementPolicy
from holdfast.service.model import AccessMode, ExternalVolumeSpec, Goal, PodSpec
from tests.commands import status_of
from tests.simulation import services
from tests.simulation.conformance.cluster import Cluster
from tests.simulation.run import report, run
from tests.simulation.world import World, quiet
from tests.simulation.writer_judge import FENCING
from tests.unit.core.backups.saved import listed, saved
from tests.unit.notify.told import alerts, reason

PLAIN = ExternalVolumeSpec("disk", "plain", "disk")
UNDECLARED = replace(PLAIN, driver_name=FENCING)
FENCED = replace(UNDECLARED, fenced=True)
WITH_DATA = services._task("node")
BARE = replace(WITH_DATA, volumes=())
DB = PodSpec(
    "db",
    1,
    (BARE,),
    external_volumes=(PLAIN,),
    replacement=ReplacementPolicy(timeout=10, delay=0),
    allow_decommission=True,
    min_serving_copies=0,
)
LONG = 1000.0
"""Longer than the policy, and than a replacement that is put off, wait."""


def service(*pods):
    return services._service(pods, (services.SERIAL,) * len(pods), services.PARALLEL)


class Storage(Cluster):
    """A cluster that runs these pods; `old` is the machine of db-0."""

    def __init__(self, *pods, spec=None, features=None):
        with quiet():
            self.world = World(3, spec or service(*pods), 3)
        for agent in self.world.agents if features else ():
            agent.features = features
        self.until(lambda: "db-0-node" in self.tasks())
        self.old = self.agent_of("db-0-node")

    @property
    def view(self):
        return self.world.newest.view

    def cut(self):
        self.run(30.0)
        self.old.cut_off()
        self.run(LONG)
        return self

    def change(self, *pods):
        answer = self.world.order_update(service(*pods))
        self.run(30.0)
        assert status_of(answer.result()) == 200, answer.result()

    def answer(self, verb, target="db-0", **parameters):
        answer = self.world.order(verb, target, **parameters)
        self.run(1.0)
        return status_of(answer.result()), answer.result().body["message"]

    def launches(self, name="db-0"):
        return self.launched().count(f"{name}-node")

    def waits(self, verb="replace", name="db-0", launches=1):
        """Check that nothing starts, and that the operator is told what to type, everywhere."""
        self.run(LONG)
        assert self.launches(name) == launches
        command = f"`holdfast pod {verb} {name} --confirm {name}:stopped`"
        code, body = health(self.view)
        everything = FrameworkView("id", True, {"sim": self.view}, {}, frozenset(), None)
        subject = Subject("sim", name)
        assert (code, alerts(everything)[subject]) == (207, Level.ACTION_REQUIRED)
        for text in (body["message"], explained(self.view, name), reason(everything, subject)):
            assert command in text
            assert "has no volumes" not in text

    def goes_on(self, verb=CommandVerb.POD_REPLACE, name="db-0"):
        before = self.launches(name)
        assert self.answer(verb, name, stopped=(name,))[0] == 200
        self.until(lambda: self.launches(name) > before)


@pytest.mark.slow
@pytest.mark.parametrize(
    "pod", [DB, replace(DB, replacement=None), replace(DB, tasks=(WITH_DATA,))], ids=range(3)
)
def test_an_unreachable_instance_waits_until_it_is_named(pod):
    cluster = Storage(pod).cut()
    assert loss_body(cluster.view, "db-0", 0.0)["may_still_write"] == ["plain/sim_db_0"]
    for unnamed in ({}, {"force": True}, {"stopped": ("db-1",)}):
        assert cluster.answer(CommandVerb.POD_REPLACE, **unnamed)[0] == 409
    assert cluster.answer(CommandVerb.RECOVER, "all", seen=("pod replace db-0",))[0] == 409
    cluster.world.newest.die()
    cluster.waits()
    cluster.goes_on()
    cluster.end()


def test_it_goes_on_by_itself_when_the_agent_is_back():
    cluster = Storage(DB).cut()
    cluster.end()
    assert cluster.launches() == 1


@pytest.mark.slow
def test_naming_it_to_give_up_its_data_confirms_it_too():
    cluster = Storage(DB).cut()
    assert cluster.answer(CommandVerb.POD_REPLACE, empty=("db-0",))[0] == 200
    cluster.until(lambda: cluster.launches() == 2)


@pytest.mark.slow
@pytest.mark.parametrize("volume", [FENCED, replace(PLAIN, mode=AccessMode.RO)])
def test_the_policy_replaces_what_cannot_write(volume):
    assert Storage(replace(DB, external_volumes=(volume,))).cut().launches() == 2


@pytest.mark.parametrize("replaced_before", [False, True])
@pytest.mark.slow
def test_an_agent_marked_as_gone_counts_as_fenced(replaced_before):
    cluster = Storage(DB)
    cluster.old.cut_off()
    if replaced_before:
        cluster.answer(CommandVerb.POD_REPLACE)
    cluster.waits()
    cluster.world.master.mark_gone(cluster.old)
    cluster.until(lambda: cluster.launches() == 2, seconds=60)


def test_a_replacement_ordered_before_mesos_misses_the_agent_waits():
    cluster = Storage(DB)
    cluster.old.cut_off()
    assert cluster.answer(CommandVerb.POD_REPLACE)[0] == 200
    cluster.waits()
    assert cluster.answer(CommandVerb.VOLUMES_FORGET)[0] == 409
    (action,) = propose_commands(cluster.view.recovery_decisions.values(), None)
    assert (
        cluster.answer(CommandVerb.RECOVER, "all", seen=(action.name,), stopped=("db-0",))[0] == 200
    )
    cluster.until(lambda: cluster.launches() == 2)


@pytest.mark.slow
@pytest.mark.parametrize("task", [BARE, WITH_DATA])
@pytest.mark.parametrize("replaced_before", [False, True])
def test_an_agent_back_with_another_id_proves_nothing(task, replaced_before):
    cluster = Storage(replace(DB, tasks=(task,)))
    cluster.old.stop_process()
    if replaced_before:
        cluster.answer(CommandVerb.POD_REPLACE)
    cluster.old.lose_tasks(2 * LONG)
    cluster.old.start_process()
    cluster.run(LONG)
    cluster.waits()
    cluster.goes_on(CommandVerb.POD_RESTART)
    cluster.end()


@pytest.mark.slow
def test_a_confirmation_is_void_once_the_task_is_seen_again():
    cluster = Storage(replace(DB, replacement=None)).cut()
    cluster.old.kill = lambda task_id: None  # it outlasts the restart
    assert cluster.answer(CommandVerb.POD_RESTART, stopped=("db-0",))[0] == 200
    cluster.old.join(reset=False)
    cluster.run(60.0)
    cluster.cut().waits()


@pytest.mark.slow
def test_count_lowered_and_raised_again():
    cluster = Storage(DB).cut()
    cluster.change(replace(DB, count=0))
    assert "db-0" not in cluster.view.pods
    cluster.change(DB)
    cluster.waits()
    cluster.goes_on()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "after"),
    [
        (UNDECLARED, (FENCED,)),
        (FENCED, (UNDECLARED,)),
        (PLAIN, ()),
        (PLAIN, (replace(PLAIN, volume_name="other"),)),
        (PLAIN, (replace(PLAIN, mode=AccessMode.RO),)),
    ],
)
def test_an_update_does_not_excuse_an_unreachable_task(before, after):
    cluster = Storage(replace(DB, external_volumes=(before,), replacement=None)).cut()
    cluster.change(replace(DB, external_volumes=after))
    cluster.waits()


@pytest.mark.slow
def test_fenced_applies_to_running_tasks_without_a_restart():
    cluster = Storage(replace(DB, external_volumes=(UNDECLARED,))).deployed()
    cluster.change(replace(DB, external_volumes=(FENCED,)))
    cluster.world.newest.die()
    cluster.run(120.0)
    assert cluster.deployed().launches() == 1
    assert cluster.cut().launches() == 2


NAMED = replace(DB, external_volumes=(replace(PLAIN, volume_name="data"),), min_serving_copies=None)
RENAMED = replace(NAMED, type="new")


@pytest.mark.slow
def test_a_renamed_pod_waits_for_the_unreachable_instance_with_its_volume():
    cluster = Storage(NAMED).cut()
    cluster.change(RENAMED)
    cluster.waits(name="new-0", launches=0)
    cluster.goes_on(name="new-0")


def test_a_volume_passes_to_another_pod_after_the_former_has_stopped():
    cluster = Storage(NAMED).deployed()
    cluster.old.updates.late_until = cluster.world.clock.now + 30
    cluster.old.cut_off()
    cluster.change(RENAMED)
    assert "db-0 on host" in explained(cluster.view, "new-0")
    assert cluster.launches("new-0") == 0
    cluster.end()
    assert cluster.launches("new-0") == 1


def test_pods_that_one_definition_lets_share_a_volume_do_not_wait(monkeypatch):
    monkeypatch.setattr("tests.simulation.writer_judge.FENCING", "plain")  # as with NFS
    cluster = Storage(NAMED).deployed()
    cluster.change(NAMED, RENAMED)
    assert set(cluster.deployed().tasks()) == {"db-0-node", "new-0-node"}


@pytest.mark.slow
def test_a_task_that_runs_once_is_a_writer_too():
    cluster = Storage(replace(DB, tasks=(replace(BARE, goal=Goal.ONCE),)))
    cluster.old.cut_off()
    cluster.waits()


@pytest.mark.slow
def test_a_restore_waits():
    pod = replace(DB, tasks=(WITH_DATA, services._backup("nightly")), min_serving_copies=None)
    spec = replace(service(pod), plans=services.backup_plans("db", "nightly"))
    cluster = Storage(spec=spec).deployed().cut()
    status, text = cluster.answer(
        CommandVerb.POD_RESTORE, "1a2b3c4d", found=listed(saved()), force=True
    )
    assert (status, "--confirm db-0:stopped" in text) == (200, True)
    cluster.waits()


def test_a_return_to_a_former_volume_waits():
    cluster = Storage(replace(DB, tasks=(WITH_DATA,))).deployed()
    (volume,) = cluster.pod("db-0").reservation.volumes
    cluster.answer(CommandVerb.MAINTENANCE_START, cluster.old.hostname)
    cluster.answer(CommandVerb.POD_REPLACE)
    cluster.until(lambda: cluster.launches() == 2 and "db-0-node" in cluster.tasks())
    cluster.run(30.0)
    cluster.answer(CommandVerb.MAINTENANCE_END, cluster.old.hostname)
    cluster.old = cluster.agent_of("db-0-node")
    cluster.cut().order(CommandVerb.VOLUMES_RESTORE, volume.id)
    cluster.waits("restart", launches=2)
    cluster.goes_on(CommandVerb.POD_RESTART)


@pytest.mark.slow
def test_an_instance_replaced_without_a_confirmation_on_record_still_restarts(monkeypatch):
    """As the records of a release that did not ask."""
    with monkeypatch.context() as patch:
        patch.setattr(external_writers, "unfenced_volumes", lambda *_: set())
        cluster = Storage(replace(DB, external_volumes=(UNDECLARED,))).cut()
    assert cluster.launches() == 2
    assert cluster.answer(CommandVerb.POD_RESTART)[0] == 200
    cluster.until(lambda: cluster.launches() == 3)


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(n, marks=pytest.mark.long) for n in range(1, 4))]
)
def test_seeds(seed):
    outcome = run(seed, service=services.EXTERNAL)
    assert not outcome.violations, report(outcome)


def test_a_stored_mount_of_the_own_driver_opens_but_is_not_launched_again(monkeypatch):
    pod = replace(DB, external_volumes=(replace(PLAIN, driver_name="holdfast-rbd\0"),))
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("holdfast.core.offers.start_checks.forbidden_mount", lambda _: None)
        cluster = Storage(pod).deployed()
    cluster.world.newest.die()
    cluster.run(120.0)
    assert "db-0-node" in cluster.tasks()
    (of_a_changed_file,) = existing_service(cluster.view).refusals(service(replace(pod, count=2)))
    assert "without fencing" in of_a_changed_file.message
    assert cluster.answer(CommandVerb.POD_RESTART)[0] == 200
    cluster.run(120.0)
    assert cluster.launches() == 1
    assert "without fencing" in str(cluster.view.explanations["db-0"])
    cluster.change(DB)
    cluster.until(lambda: cluster.launches() == 2)

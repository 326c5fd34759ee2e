"""After a rebuild, automatic work that can cost data waits for an operator."""

from dataclasses import replace

import pytest

from holdfast.core.conditions.plans import of_plans
from holdfast.core.events import StorageAnswered
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.backups_in_use import why_removal_forbidden
from holdfast.core.records.overrides import AFTER_REBUILD_MESSAGE, overrides_to_json
from holdfast.releases import REQUIRES
from tests.unit.core.drills.test_schedule import next_of, scheduled
from tests.unit.core.replicated.with_storage import REPLICATED, WithStorage
from tests.unit.rebuild.watched import SVC_YML, Watched, deployed, read, rebuilt

POLICY = """count: 2
    min-serving-copies: 1
    replacement-failure-policy: {permanent-failure-timeout-secs: 60}"""
BACKUP = "backups: {nightly: {pod: db, to: archive, snapshot: stop, keep: {last: 1}}}\n"


def after_rebuild(spec):
    world = deployed(spec)
    rebuilt(world, spec)
    return world.settle()


def warnings(world):
    return " ".join(each.text for each in of_plans(world.core.view(world.now), ()))


def resume(world):
    assert world.order(CommandVerb.PLAN_CONTINUE, "recovery") == 200
    assert not warnings(world)
    assert REQUIRES not in overrides_to_json(world.core.ledger.plan_overrides["recovery"])


def test_a_service_without_such_work_gets_no_warning(spec):
    assert not warnings(after_rebuild(spec))


def test_scheduled_drills_wait(spec):
    world = after_rebuild(spec)
    view = replace(scheduled(), plan_overrides=world.core.ledger.plan_overrides)
    assert next_of(view) == AFTER_REBUILD_MESSAGE
    assert any("scheduled drills" in each.text for each in of_plans(view, ()))
    resume(world)
    assert next_of(replace(view, plan_overrides=world.core.ledger.plan_overrides)) == "kill-task"


def test_tasks_restart_but_no_instance_is_replaced(tmp_path):
    world = after_rebuild(read(tmp_path, SVC_YML.replace("count: 2", POLICY)))
    volumes = world.volume_ids()
    world.end("db-0-server")
    assert "db-0-server" in world.settle(rounds=30).names_launched()
    world.lose(world.agent_of_pod("db-1").number)
    assert world.settle(after=20.0).volume_ids() == volumes
    assert "automatic replacement" in warnings(world)
    resume(world)
    assert world.settle().volume_ids()["retired"] == volumes["db-1"]


def test_backups_remove_nothing(tmp_path):
    spec = read(tmp_path, SVC_YML + BACKUP)
    world, (_, backup) = after_rebuild(spec), spec.backups["backup-nightly"]
    assert why_removal_forbidden(world.core.ledger, "db-0", backup) == AFTER_REBUILD_MESSAGE
    assert "the removal of old backups" in warnings(world)
    resume(world)
    assert not why_removal_forbidden(world.core.ledger, "db-0", backup)


class SlowStorage(WithStorage, Watched):
    is_silent = False

    def step(self, *events, after=0.0):
        effects = super().step(*events, after=after)
        if self.is_silent:
            self._answers = [a for a in self._answers if not isinstance(a, StorageAnswered)]
        return effects


@pytest.mark.parametrize("is_resumed", [False, True])
def test_an_instance_that_is_added_before_the_storage_answers_starts_empty(tmp_path, is_resumed):
    text = REPLICATED.replace("{{NAME}}", "db").replace("{{MORE}}", "")
    text = text.replace("count: 2", "count: 2\n    allow-decommission: true")
    two, one = read(tmp_path, text), read(tmp_path, text.replace("count: 2", "count: 1"))
    world = SlowStorage(two, 3)
    world.until(lambda: len(world.running()) == 2)
    (removed,) = world.settle().pod("node-1").replicated_volume_ids
    world.start(one)
    world.until(lambda: "node-1" not in world.core.ledger.pods)
    world.settle().is_silent = True
    rebuilt(world, one)
    if is_resumed:
        assert world.order(CommandVerb.PLAN_CONTINUE, "recovery") == 200
    world.is_silent = False
    world.start(two)
    world.until(lambda: "node-1-server" in world.running())
    assert removed not in world.pod("node-1").replicated_volume_ids
    assert not world.core.ledger.replicated.volumes[removed].destroy
    assert not world.core.ledger.plan_overrides["recovery"].rebuilt_counts

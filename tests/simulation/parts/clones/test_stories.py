"""Cloned and renamed machines, one case at a time."""

import pytest

from holdfast.core.conditions import summary
from holdfast.core.conditions.codes import CRITICAL, WARNING, ConditionCode
from holdfast.core.errors import CommandOutcome
from holdfast.core.operator_commands import CommandVerb
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild
from tests.simulation.clock import START
from tests.simulation.lost_records import state
from tests.simulation.parts.clones.faults import make_clone
from tests.simulation.parts.clones.stories import SEED, SERVICE, story
from tests.simulation.run import scenario_of
from tests.simulation.world import quiet


class Cloned:
    """A deployed service, and a clone of the machine of db-0."""

    def __init__(self):
        self.world = scenario_of(SEED, SERVICE).world(SEED)
        self.wait(100.0)
        held = self.view.pods["db-0"].reservation
        (self.volume,) = (volume.id for volume in held.volumes)
        (self.original,) = (each for each in self.world.agents if each.id == held.agent_id)
        assert self.view.suppressed
        self.clone = make_clone(self.world, self.world.agents.index(self.original))
        self.wait(40.0)
        (self.id,) = self.view.duplicates

    @property
    def view(self):
        return self.world.newest.view

    def wait(self, seconds):
        self.world.clock.run_until(self.world.clock.now + seconds)

    def order(self, verb, target, **fields):
        answer = self.world.order(verb, target, **fields)
        self.wait(30.0)
        return answer.result()

    def hosts_of_db_0(self):
        executors = ((a, e) for a in self.world.agents for e in a.executors.values())
        return [agent for agent, executor in executors if executor.pod == "db-0"]

    def condition(self):
        found = summary.all_conditions(self.view)
        return next(
            (each for each in found if each.code is ConditionCode.RESERVATION_DUPLICATED), None
        )

    def rebuilt(self):
        world = self.world
        told = state(world.master, world.target, world.records.recorded_tasks)
        made = rebuild(world.target, parse_cluster(told), START, Choices())
        return made.services[world.target.name].ledger


@pytest.fixture
def cloned():
    with quiet():
        found = Cloned()
        yield found
    assert not found.world.judge.violations


def test_an_idle_scheduler_reports_the_clone_until_its_duplicate_is_destroyed(cloned):
    condition = cloned.condition()
    assert (condition.severity, condition.subject.name) == (WARNING, cloned.clone.hostname)
    assert f"`holdfast volumes destroy {cloned.id}`" in condition.text
    assert cloned.order(CommandVerb.VOLUMES_DESTROY, cloned.id).outcome is CommandOutcome.DONE
    assert cloned.clone.total == cloned.clone._fresh()
    assert cloned.volume in cloned.original.volumes
    assert not cloned.view.duplicates
    assert not cloned.view.destroy_intents


def test_the_condition_ends_when_the_clone_is_turned_off(cloned):
    cloned.clone.power_off()
    cloned.wait(100.0)
    assert cloned.condition() is None


def test_the_instance_waits_for_its_host_also_after_a_takeover(cloned):
    cloned.original.power_off()
    cloned.world.newest.die()
    cloned.wait(200.0)
    assert cloned.hosts_of_db_0() == []
    assert summary.all_conditions(cloned.view)[0] == cloned.condition()
    assert cloned.condition().severity is CRITICAL
    cloned.original.power_on(new_id=True)
    cloned.wait(60.0)
    assert cloned.hosts_of_db_0() == [cloned.original]


def test_the_duplicate_is_not_used_while_the_original_runs(cloned):
    reply = cloned.order(CommandVerb.VOLUMES_RESTORE, cloned.id)
    assert reply.outcome is CommandOutcome.CONFLICT
    assert f"db-0 still runs on {cloned.original.hostname}" in reply.body["message"]


def test_after_the_choice_of_the_clone_the_original_is_the_duplicate(cloned):
    cloned.world.judge.only = ()  # the other judges take the data of both hosts for the same
    cloned.original.cut_off()
    cloned.wait(100.0)
    assert cloned.order(CommandVerb.VOLUMES_RESTORE, cloned.id).outcome is CommandOutcome.DONE
    assert cloned.hosts_of_db_0() == [cloned.original, cloned.clone]
    cloned.original.join(reset=True)
    cloned.wait(30.0)
    cloned.world.clones.announce(cloned.original)
    cloned.wait(30.0)
    assert cloned.hosts_of_db_0() == [cloned.clone]
    (duplicate,) = cloned.view.duplicates.values()
    assert duplicate.host.agent_id == cloned.original.id


def test_a_retired_volume_is_destroyed_only_on_its_recorded_host(cloned):
    cloned.order(CommandVerb.POD_REPLACE, "db-0", empty=("db-0",))
    cloned.order(CommandVerb.VOLUMES_DESTROY, cloned.volume)
    cloned.wait(60.0)
    assert cloned.volume not in cloned.original.volumes
    assert cloned.volume in cloned.clone.volumes
    assert cloned.view.quarantined[cloned.volume].hostname == cloned.clone.hostname


def test_an_uninstall_leaves_the_clone_alone_and_reports_it(cloned):
    cloned.world.uninstall(by_order=True)
    cloned.wait(200.0)
    left = {(each.id, each.hostname) for each in cloned.view.uninstalling.left}
    assert (cloned.volume, cloned.clone.hostname) in left
    assert cloned.volume in cloned.clone.volumes
    assert not cloned.original.volumes


def test_a_rebuild_takes_the_host_where_the_instance_runs_or_refuses(cloned):
    assert cloned.rebuilt().pods["db-0"].reservation.agent_id == cloned.original.id
    cloned.world._starting = True  # no scheduler starts the instance again
    cloned.world.newest.die()
    for executor in list(cloned.original.executors.values()):
        cloned.original.end_executor(executor)
    cloned.wait(5.0)
    with pytest.raises(CannotRebuild, match="one machine is a clone"):
        cloned.rebuilt()


def test_a_renamed_machine_serves_again_after_one_command():
    world = story("70:rename:0", 120.0)
    assert not world.judge.violations
    assert "a duplicate is used" in world.seen
    assert not world.newest.view.retired
    assert any("renamed-1 again on its volumes" in line for line in world.trace)


def test_the_original_is_not_destroyed_while_the_recorded_host_has_older_data(cloned):
    cloned.wait(120.0)
    cloned.original.power_off()
    cloned.wait(100.0)
    assert cloned.order(CommandVerb.VOLUMES_RESTORE, cloned.id).outcome is CommandOutcome.DONE
    cloned.original.power_on(new_id=True)
    cloned.wait(60.0)
    (original,) = cloned.view.duplicates
    assert cloned.order(CommandVerb.VOLUMES_DESTROY, original).outcome is CommandOutcome.CONFLICT
    assert cloned.condition() is None
    (mismatch,) = (
        c for c in summary.all_conditions(cloned.view) if c.code is ConditionCode.VOLUME_MISMATCH
    )
    assert f"other copy, which {cloned.original.hostname} has" in mismatch.remedies[1].text
    assert cloned.order(CommandVerb.VOLUMES_RESTORE, original).outcome is CommandOutcome.DONE
    cloned.wait(300.0)
    assert cloned.hosts_of_db_0() == [cloned.original]
    assert not cloned.view.pods["db-0"].wrong_volumes

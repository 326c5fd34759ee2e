"""Reservations in the role of a group are safe from dcos-commons, or get relabelled."""

from dataclasses import replace

import pytest

from holdfast.core.conditions.reservation_labels import of_labels
from holdfast.core.offers.relabelling import HOLD_SECONDS
from tests.old_labels import old_labels
from tests.simulation import faults, resources
from tests.simulation.bad_states.stage import definition
from tests.simulation.dcos_commons import DcosCommons
from tests.simulation.run import play
from tests.simulation.scheduler import Scheduler
from tests.simulation.world import World, quiet

OLD, NEW = "resource_id", "holdfast_resource_id"


@pytest.fixture(autouse=True)
def _quiet():
    with quiet():
        yield


def service(role="group", count=1, **task):
    return replace(definition({"count": count}, task), group_role=role)


class Site(World):
    def __init__(self, seed=0, machines=2, **keys):
        super().__init__(seed, service(**keys), machines)
        self.wait(90)
        held = self.pod.reservation
        self.volume = held.volumes[0].id
        (self.agent,) = (each for each in self.agents if each.id == held.agent_id)
        self.data = self.agent.volumes[self.volume]

    @property
    def pod(self):
        return self.newest.ledger.pods["db-0"]

    def wait(self, seconds=60):
        self.clock.run_until(self.clock.now + seconds)

    def restart(self, seconds=60):
        before = self.pod.executor_id
        self.order("pod restart", "db-0")
        self.wait(seconds)
        assert self.pod.executor_id != before

    def keys(self):
        return {key for kind in self.agent.total for key in resources.written_labels(kind)} & {
            OLD,
            NEW,
        }

    def exposed(self):
        return [each.text for each in of_labels(self.newest.view)]

    def locks_older_releases_out(self):
        return any(b"reservation-labels" in data for data in self.records.raw.values())

    def assert_runs_on_its_data(self, *keys):
        assert self.pod.tasks[0].running, "\n".join(self.trace[-20:])
        assert self.pod.reservation.volumes[0].id == self.volume
        assert self.agent.volumes[self.volume] is self.data
        assert not self.judge.violations
        assert self.keys() == set(keys)
        assert self.locks_older_releases_out() == (NEW in keys)
        assert bool(self.exposed()) == (OLD in keys and self.spec.group_role is not None)

    def at_call(self, number, instead):
        """Have `instead(call)` handle that operator call; `call()` carries it out."""
        usual, calls = self.master.reserve_resources, []

        def handle(body):
            assert self.locks_older_releases_out(), "the records are stored before the call"
            calls.append(body)
            return instead(lambda: usual(body)) if len(calls) == number else usual(body)

        self.master.reserve_resources = handle


def upgraded(**keys):
    with old_labels():
        return Site(**keys)


@pytest.mark.parametrize(("make", "is_lost"), [(Site, False), (upgraded, True)])
def test_dcos_commons_destroys_a_free_volume_only_with_the_old_key(make, is_lost):
    site = make()
    neighbour = DcosCommons(site)
    site.newest.die()
    site.agent.end_task(site.agent.tasks[site.pod.tasks[0].id], "TASK_FAILED")
    site.wait()
    assert site.volume in neighbour.offered
    assert (site.volume not in site.agent.volumes) == is_lost
    if not is_lost:
        site.assert_runs_on_its_data(NEW)


def test_a_restart_relabels_and_the_volume_is_safe_from_then_on():
    site = upgraded()
    site.newest.die()
    site.wait()
    site.assert_runs_on_its_data(OLD)
    site.restart()
    neighbour = DcosCommons(site)
    site.restart()
    assert site.volume in neighbour.offered
    site.try_rebuild()
    site.assert_runs_on_its_data(NEW)


@pytest.mark.parametrize("allowed", [True, False])
def test_the_volume_is_not_offered_to_others_while_the_master_is_asked(allowed):
    site = upgraded()
    site.master.allows_relabelling = allowed
    site.at_call(1, lambda call: DcosCommons(site) and call())
    site.restart()
    assert site.agent.volumes[site.volume] is site.data
    assert site.pod.tasks[0].running


def test_a_refused_instance_starts_as_it_was_and_the_next_restart_tries_again():
    site = upgraded()
    site.master.allows_relabelling = False
    site.restart()
    site.assert_runs_on_its_data(OLD)
    site.master.allows_relabelling = True
    site.restart()
    site.assert_runs_on_its_data(NEW)


def test_an_instance_starts_without_an_answer(monkeypatch):
    site = upgraded()
    monkeypatch.setattr(Scheduler, "_relabel", lambda *_: None)
    site.restart(HOLD_SECONDS + 40)
    site.assert_runs_on_its_data(OLD)


def test_an_instance_starts_with_only_its_volume_relabelled():
    site = upgraded()
    site.at_call(2, lambda call: 409)
    site.restart()
    site.assert_runs_on_its_data(OLD, NEW)


@pytest.mark.parametrize("number", [1, 2])
@pytest.mark.parametrize("arrives", [True, False])
def test_the_next_scheduler_completes_it_after_a_crash(number, arrives):
    site = upgraded()
    site.at_call(number, lambda call: site.newest.die() or (arrives and call()))
    site.restart(90)
    assert len(site.schedulers) == 2
    site.assert_runs_on_its_data(NEW)


def test_the_answer_of_the_master_is_no_proof():
    site = upgraded()
    site.at_call(1, lambda call: site.agent.cut_off() or call())
    site.restart(40)
    assert site.pod.reservation.new_key, "the master has offered the new labels"
    assert site.keys() == {OLD}
    assert site.exposed()
    site.agent.join(reset=True)
    site.wait(120)
    site.assert_runs_on_its_data(NEW)


def test_a_retired_volume_is_relabelled_without_a_restart():
    with old_labels():
        site = Site()
        faults.do(site, faults.Fault(site.clock.now, "pod_replace", 0))
        site.wait()
    assert f"retired volume {site.volume}" in site.exposed()[0]
    site.newest.die()
    site.wait()
    assert "retired" not in site.exposed()[0]
    assert not DcosCommons(site).destroyed
    assert site.agent.volumes[site.volume] is site.data


def test_in_its_own_role_an_instance_grows_and_shrinks_with_the_old_key():
    site = upgraded(role=None)
    for cpus in (1.0, 0.2):
        volume = {"path": "data", "type": "ROOT", "size": 200}
        site.update_to(service(role=None, cpus=cpus, volume=volume))
        site.wait(120)
        held = site.pod.reservation
        assert (held.cpus, held.volumes[0].size_mb) == (pytest.approx(cpus + 0.1), 200)
        site.assert_runs_on_its_data(OLD)


def test_cpus_with_both_keys_become_one_reservation():
    site = upgraded(role=None)
    known = site.master.agents[site.agent.id]
    (old,) = (kind for kind in known.total if kind[0] == "cpus" and resources.is_reserved(kind))
    site.master.allocator.rescind_all(known.id)
    site.master.convert(
        known, {("cpus", "[]", ""): 100}, {("cpus", old[1].replace(OLD, NEW), ""): 100}
    )
    site.restart()
    site.assert_runs_on_its_data(OLD, NEW)
    cpus = [n for kind, n in site.agent.total.items() if kind[0] == "cpus" and resources.role(kind)]
    assert cpus == [600]


@pytest.mark.parametrize(
    "seed", [1, *(pytest.param(n, marks=pytest.mark.long) for n in range(2, 25))]
)
def test_all_invariants_hold_under_random_faults(seed):
    site = upgraded(seed=seed, machines=6, count=3)
    planned = [faults.Fault(site.clock.now + f.at, f.kind, f.pick) for f in faults.plan(seed)]
    site.order("pod restart", "db-0")
    play(site, planned, 60.0, conditions=False)
    assert not site.judge.violations, "\n".join(site.trace[-40:])

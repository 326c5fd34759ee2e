"""Each stage of an offer, alone, and the order in which the stages run."""

import itertools
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from holdfast.core.effects import Accept, Decline
from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers import giving_up, placing, resize_stages, stages, start_checks
from holdfast.core.offers.agent_features import AgentInspections
from holdfast.core.offers.answers import NeededAgents, answer_offers
from holdfast.core.offers.attempt import StartAttempt
from holdfast.core.offers.bare_volumes import BARE_SECONDS
from holdfast.core.offers.evaluation import OfferEvaluation
from holdfast.core.offers.evaluator import OfferEvaluator
from holdfast.core.offers.headroom import Headroom
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.offers.outcomes import WAIT, AgentOperations, LaunchOutcome
from holdfast.core.offers.unexpected_resources import UnrecordedResource
from holdfast.core.outbox import Outbox
from holdfast.core.placement.pool import group_into_pools
from holdfast.core.records.framework_ids import FrameworkIds
from holdfast.core.records.load import open_ledger
from holdfast.mesos.messages import TaskState
from holdfast.service.model import VolumeSpec
from holdfast.service.policy.breach import Breach, Rule
from tests.unit.core.made_up_offers import offer, service
from tests.unit.core.world import SETTINGS, Agent

BREACH = Breach(Rule.ENCRYPTION_AT_REST, "not here")


class Bench:
    """The records of one instance, `db-0`, and its agent, `host-1`."""

    def __init__(self):
        ids = (f"id-{number}" for number in itertools.count())
        self.ledger = open_ledger({}, service(1), FrameworkIds("framework"))
        inspections = AgentInspections(self.ledger, Outbox())
        headroom = Headroom(self.ledger, SETTINGS.executor, inspections)
        self.evaluator = OfferEvaluator(self.ledger, SETTINGS, ids.__next__, inspections, headroom)
        spec = self.ledger.service.pod("db")
        self.wanted = Requirement("db-0", spec, 0, self.ledger.target_id, ("node",))
        self.agent = Agent(1)
        self.now = 100.0

    @property
    def pod(self):
        return self.ledger.pods["db-0"]

    @property
    def refusals(self):
        return self.matching.result.refusals.get("db-0", {})

    def reserve(self, *, has_data):
        """Launch the instance, and end its task: after it ran, or before it started."""
        (accept,) = self.evaluator.use_offers([offer(1)], [self.wanted], "here", self.now).calls
        for operation in accept.operations:
            self.agent.apply(dict(operation))
        state = TaskState.FAILED if has_data else TaskState.DROPPED
        tasks = tuple(replace(task, state=state) for task in self.pod.tasks)
        reservation = replace(self.pod.reservation, used=has_data, confirmed=has_data)
        self.ledger.put_pod(replace(self.pod, tasks=tasks, reservation=reservation))
        return self

    def want_volume_of(self, size_mb):
        (task,) = self.wanted.spec.tasks
        task = replace(task, volumes=(VolumeSpec("data", size_mb),))
        self.wanted = replace(self.wanted, spec=replace(self.wanted.spec, tasks=(task,)))

    def own_offer(self):
        return self.agent.offer("own", free_cpus=4)

    def run(self, stage, *offers):
        agents = OfferedAgents(group_into_pools(offers), self.ledger.index, None)
        self.matching = self.evaluator.matching_state(agents, "here", OfferEvaluation(), self.now)
        self.attempt = StartAttempt(self.wanted)
        placing.find_reservation(self.matching, self.attempt)
        return stage(self.matching, self.attempt)


@pytest.fixture
def new():
    return Bench()


@pytest.fixture
def unused():
    return Bench().reserve(has_data=False)


@pytest.fixture
def with_data():
    return Bench().reserve(has_data=True)


def stages_of(module):
    return [each for each in stages.PLACEMENT if each.__module__ == module.__name__]


def name_of(stage):
    return stage.__name__


def test_the_checks_for_the_data_run_before_a_reservation_is_used_or_given_up():
    checks = stages.PLACEMENT[: stages.PLACEMENT.index(placing.find_reservation)]
    assert set(checks) == set(stages_of(start_checks)) - {start_checks.refuse_forbidden_start}


@pytest.mark.parametrize(
    "stage", [*stages.PREPARATION, *stages.RESIZING, *stages_of(start_checks)], ids=name_of
)
def test_an_ordinary_restart_passes(with_data, stage):
    assert with_data.run(stage, with_data.own_offer()) is None
    assert with_data.matching.result == OfferEvaluation()


def test_a_forbidden_mount_is_refused_on_every_agent(new, monkeypatch):
    monkeypatch.setattr(start_checks, "forbidden_mount", lambda spec: "no")
    assert new.run(start_checks.refuse_forbidden_mount, offer(1), offer(2)) is WAIT
    assert new.refusals == dict.fromkeys(("host-1", "host-2"), "external-volumes: no")


def test_a_fallback_with_a_forbidden_mount_is_dropped(new, monkeypatch):
    previous = new.wanted
    new.want_volume_of(200)
    new.wanted = replace(new.wanted, fallback=previous)
    monkeypatch.setattr(start_checks, "forbidden_mount", lambda spec: spec is previous.spec)
    assert new.run(start_checks.refuse_forbidden_mount, offer(1)) is None
    assert new.attempt.wanted.fallback is None


def test_an_unrecorded_volume_holds_the_instance(new):
    new.run(start_checks.wait_for_unrecorded, offer(1))
    new.matching.result.unrecorded = {"db-0": UnrecordedResource("host-2", "a volume")}
    assert start_checks.wait_for_unrecorded(new.matching, new.attempt) is WAIT
    assert new.refusals == {"host-2": "a volume"}


@pytest.mark.parametrize("stage", [start_checks.wait_for_unrecorded, placing.join_running_executor])
def test_an_unrecorded_task_holds_the_instance(new, monkeypatch, stage):
    found = UnrecordedResource("host-2", "a task")
    monkeypatch.setattr(f"{stage.__module__}.unrecorded_task", lambda *_: found)
    new.wanted = replace(new.wanted, joins_executor=True)
    assert new.run(stage, offer(1)) is WAIT
    assert new.refusals == {"host-2": "a task"}


def test_a_doubtful_move_holds_the_instance(new, monkeypatch):
    new.run(start_checks.wait_for_doubtful_move, offer(1))
    monkeypatch.setattr(start_checks, "why_move_blocks_start", lambda *_: "in doubt")
    new.matching.ledger = SimpleNamespace(moves={"db-0": SimpleNamespace(source_host="host-2")})
    assert start_checks.wait_for_doubtful_move(new.matching, new.attempt) is WAIT
    assert new.refusals == {"host-2": "in doubt"}


@pytest.mark.parametrize(
    ("is_own_task", "agent_id", "outcome"),
    [(True, "agent-1", None), (True, "new", WAIT), (True, None, WAIT), (False, "agent-1", WAIT)],
)
def test_only_an_offer_of_its_own_agent_rules_out_a_writer(
    with_data, monkeypatch, is_own_task, agent_id, outcome
):
    writer = SimpleNamespace(is_current=lambda name: is_own_task)
    monkeypatch.setattr(start_checks, "possible_writers", lambda *_: [writer])
    offers = [replace(with_data.own_offer(), agent_id=agent_id)] if agent_id else []
    assert with_data.run(start_checks.wait_for_writers, *offers) is outcome


def test_lost_storage_holds_the_instance(new, monkeypatch):
    monkeypatch.setattr(start_checks, "has_lost_storage", lambda *_: True)
    assert new.run(start_checks.wait_for_lost_storage, offer(1)) is WAIT


def test_a_forbidden_start_is_refused_and_keeps_the_reservation(with_data, monkeypatch):
    monkeypatch.setattr(start_checks, "start_breach", lambda *_: BREACH)
    assert with_data.run(start_checks.refuse_forbidden_start, with_data.own_offer()) is WAIT
    assert "Repeat `holdfast restore`" in with_data.refusals["host-1"]
    assert with_data.pod.reservation is not None


def test_an_instance_that_must_grow_waits_briefly_for_free_resources(with_data):
    with_data.want_volume_of(200)
    own = with_data.own_offer()
    part = replace(own, resources=tuple(each for each in own.resources if each.role))
    assert with_data.run(resize_stages.wait_for_rest_of_offer, part) is WAIT
    with_data.now += 5
    assert with_data.run(resize_stages.wait_for_rest_of_offer, part) is None


def test_a_volume_grows_before_the_start(with_data):
    with_data.want_volume_of(200)
    grown = with_data.run(resize_stages.grow_volumes, with_data.own_offer())
    assert [each["type"] for each in grown.operations] == ["RESERVE", "GROW_VOLUME"]


def test_an_ordered_size_that_does_not_fit_is_left_for_later(with_data):
    with_data.want_volume_of(1_000_000)
    assert with_data.run(resize_stages.grow_volumes, with_data.own_offer()) is None
    assert with_data.attempt.grows_later
    assert not with_data.attempt.cannot_grow
    assert with_data.attempt.wanted.spec is with_data.ledger.service.pod("db")


def test_a_volume_shrinks_before_the_start(with_data, monkeypatch):
    shrink = [{"type": "SHRINK_VOLUME"}]
    target = "holdfast.core.volumes.shrink.Shrinking.operations"
    monkeypatch.setattr(target, lambda *_: (shrink, []))
    outcome = with_data.run(resize_stages.shrink_volumes, with_data.own_offer())
    assert outcome == AgentOperations(("agent-1", "db-role"), shrink)


def test_tasks_join_an_executor_only_on_its_agent(with_data):
    with_data.wanted = replace(with_data.wanted, joins_executor=True)
    assert with_data.run(placing.join_running_executor, offer(2)) is WAIT
    joined = with_data.run(placing.join_running_executor, with_data.own_offer())
    assert joined.how == placing.JOINING


def test_an_instance_resumes_on_its_volumes(with_data):
    assert with_data.run(placing.resume_on_reservation, offer(2)) is None
    resumed = with_data.run(placing.resume_on_reservation, offer(2), with_data.own_offer())
    assert resumed.placement.reservation.volumes == with_data.pod.reservation.volumes


def test_an_instance_resumes_on_bare_volumes_only_after_a_wait(with_data):
    reserved = with_data.agent.reserved
    bare = offer(1, reserved=[reserved[key] for key in reserved if key[1] == "disk"])
    assert with_data.run(placing.resume_on_reservation, bare) is WAIT
    with_data.now += BARE_SECONDS
    assert with_data.run(placing.resume_on_reservation, bare).how == placing.RESUMING


def test_a_new_instance_takes_an_agent_that_fits(new):
    assert new.run(placing.place_on_new_agent, offer(1, cpus=0.1)) is WAIT
    assert new.refusals["host-1"].startswith("cpus")
    placed = new.run(placing.place_on_new_agent, offer(1, cpus=0.1), offer(2))
    assert placed.placement.reservation.hostname == "host-2"


def test_an_instance_with_a_reservation_takes_no_new_agent(with_data):
    assert with_data.run(placing.place_on_new_agent, offer(2)) is None
    assert with_data.run(stages.run_stages, offer(2)) is WAIT


@pytest.mark.parametrize("stage", stages_of(giving_up), ids=name_of)
def test_no_stage_gives_up_a_reservation_with_data(with_data, monkeypatch, stage):
    monkeypatch.setattr(giving_up, "start_breach", lambda *_: BREACH)
    with_data.want_volume_of(200)
    with_data.now += 3600
    before = with_data.pod
    for offer_of_agent in (with_data.own_offer(), offer(1)):
        assert with_data.run(stage, offer_of_agent, offer(2)) is None
    assert with_data.pod == before


def test_an_agent_that_cannot_encrypt_is_left_after_the_unmount(unused, monkeypatch):
    monkeypatch.setattr(giving_up, "must_leave_agent", lambda pod: True)
    with monkeypatch.context() as mounted:
        mounted.setattr("holdfast.core.offers.cannot_encrypt.may_write", lambda *_: True)
        assert unused.run(giving_up.leave_agent_that_cannot_encrypt) is WAIT
    assert unused.pod.reservation is not None
    assert unused.run(giving_up.leave_agent_that_cannot_encrypt) is None
    assert unused.pod.reservation is None
    assert unused.attempt.reserved is None


def test_a_forbidden_agent_is_left(unused, monkeypatch):
    monkeypatch.setattr(giving_up, "start_breach", lambda *_: BREACH)
    assert unused.run(giving_up.leave_forbidden_agent, unused.own_offer()) is WAIT
    assert unused.pod.reservation is None
    assert "not here" in unused.refusals["host-1"]


def test_an_agent_that_refuses_launches_is_left_only_for_another_agent(unused, monkeypatch):
    monkeypatch.setattr(giving_up, "agents_that_refuse", lambda *_: {"agent-1"})
    stage = giving_up.leave_agent_that_refuses_launches
    assert unused.run(stage, unused.own_offer()) is None
    assert unused.pod.reservation is not None
    assert unused.run(stage, unused.own_offer(), offer(2)).placement.pool_key.agent_id == "agent-2"
    assert unused.pod.reservation is None


def test_a_reservation_that_mesos_never_made_is_given_up(unused):
    unused.run(giving_up.leave_unused_reservation, offer(1))
    assert unused.attempt.reserved is not None
    unused.now += 5
    unused.run(giving_up.leave_unused_reservation, offer(1))
    assert unused.attempt.reserved is None
    assert unused.matching.result.log_lines == ["db-0: nothing was reserved on host-1"]


def test_the_first_outcome_ends_the_attempt(new, monkeypatch):
    later = Mock()
    monkeypatch.setattr(stages, "PREPARATION", (lambda *_: None, lambda *_: WAIT, later))
    monkeypatch.setattr(stages, "PLACEMENT", (later,))
    assert new.run(stages.run_stages, offer(1)) is WAIT
    later.assert_not_called()


def test_an_instance_that_cannot_grow_falls_back(with_data):
    previous = with_data.wanted
    (task,) = previous.spec.tasks
    larger = replace(previous.spec, tasks=(replace(task, cpus=100),))
    with_data.wanted = replace(previous, spec=larger, fallback=previous)
    outcome = with_data.run(stages.run_stages, with_data.own_offer())
    assert isinstance(outcome, LaunchOutcome)
    assert outcome.how == stages.FALLEN_BACK
    assert with_data.attempt.wanted is previous


@pytest.mark.parametrize(
    ("needed", "seconds"),
    [
        (NeededAgents(), 3600),
        (NeededAgents(awaited_ids={"agent-9"}), 3600),
        (NeededAgents(is_searching=True), 10),
        (NeededAgents(growing_ids={"agent-1"}), 10),
        (NeededAgents(is_searching=True, awaited_ids={"agent-1"}), 1),
        (NeededAgents(awaited_hosts={"host-1"}), 1),
        (NeededAgents(needs_all_soon=True), 1),
    ],
)
def test_the_filter_depends_on_how_soon_the_agent_is_needed(needed, seconds):
    offered = group_into_pools([offer(1)])
    assert answer_offers(offered, {}, needed) == [Decline(("offer-1",), seconds)]
    operations = {key: [{"type": "RESERVE"}] for key in offered}
    accept = Accept(("offer-1",), ({"type": "RESERVE"},), seconds)
    assert answer_offers(offered, operations, needed) == [accept]


def test_no_refusal_is_reused_after_a_forbidden_agent_was_left(unused, monkeypatch):
    monkeypatch.setattr(giving_up, "start_breach", lambda *arguments: BREACH)
    other = replace(unused.wanted, name="db-1", index=1)

    def place_other_before_and_after(matching, attempt):
        placing.place_on_new_agent(matching, StartAttempt(other))
        assert "UNIQUE" in matching.result.refusals["db-1"]["host-1"]
        giving_up.leave_forbidden_agent(matching, attempt)
        return placing.place_on_new_agent(matching, StartAttempt(other))

    assert isinstance(unused.run(place_other_before_and_after, unused.own_offer()), LaunchOutcome)

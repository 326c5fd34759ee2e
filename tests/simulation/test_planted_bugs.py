"""The judge can find something: each bug planted here is seen.

A bug has a story, or is looked for from the seed on where it was seen first. When a change of the
core moves that seed, `pytest -rP` prints where it is seen now.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from holdfast.core import core
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.commands import instances as instance_commands
from holdfast.core.conditions import instances
from holdfast.core.disruption import disruption_check, gate
from holdfast.core.framework import guard
from holdfast.core.instances import availability
from holdfast.core.offers import giving_up, headroom, offered_agents, placing, unexpected_resources
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.offers.revive import OfferDemand
from holdfast.core.placement import difference, evaluate
from holdfast.core.placement.constraints import Refusal, first_refusal
from holdfast.core.placement.difference import Placement
from holdfast.core.placement.evaluate import place_in_running_executor, place_on_reservation
from holdfast.core.placement.pool import AgentPool
from holdfast.core.plans import actions as moves
from holdfast.core.plans import derive_recovery, failing_first, progress, start_order, stopping
from holdfast.core.plans import jobs as jobs
from holdfast.core.records import configs, external_writers, plan, step_status
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import Canary
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.reservations import ExistingResources, Reservation, Volume
from holdfast.core.records.scheduler_starts import SchedulerStart, StartMeaning, is_same_definition
from holdfast.core.recovery import assessment, decision
from holdfast.core.tasks import consequences, kills, readiness
from holdfast.core.tasks import reconciler as reconcile
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.reconciler import Reconciler
from holdfast.core.uninstall import Uninstall
from holdfast.core.updates import update as updates
from holdfast.core.volumes import from_agent
from holdfast.daemon import first_start
from holdfast.engine.loop import Engine
from holdfast.mesos.messages import Resource
from holdfast.rebuild import framework as rebuilding
from holdfast.rebuild import holdings, present
from holdfast.service.changes import pod_changed
from holdfast.service.model import Constraint, PodSpec, ServiceSpec
from tests.sampling import sample
from tests.simulation import world
from tests.simulation.faults import parsed
from tests.simulation.machine import TERMINAL
from tests.simulation.run import Outcome, report, run
from tests.simulation.scheduler import FencedStore

MOST_SEEDS = 30

Plant = Callable[[pytest.MonkeyPatch], None]


def sends_before_it_stores(patch: pytest.MonkeyPatch) -> None:
    def cycle(self: Engine, events: Iterable[ev.Event]) -> None:
        taken = [*self._sender.take_failed(), *events]
        self._now = self.now()
        effects = self._core.step(taken, self._now)
        self._send(effects)
        writes = [(e.path, e.data) for e in effects if isinstance(e, ef.Write)]
        if writes:
            self._commit(writes)
        self.view = self._core.view(self._now)

    patch.setattr(Engine, "cycle", cycle)


def goes_on_once_it_is_ready(patch: pytest.MonkeyPatch) -> None:
    """An updated instance counts as available at once, though it may crash some seconds later."""
    patch.setattr(readiness.Readiness, "wait_ends_at", lambda self, pod, task: 0.0)


def starts_beside_its_predecessor(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(start_order.StartOrder, "_why_predecessor_may_run", lambda self, name: None)


def makes_missing_volumes_anew(patch: pytest.MonkeyPatch) -> None:
    def forgetful(*arguments: Any) -> Placement | Refusal:
        changed: list[Any] = [
            replace(argument, confirmed=False) if isinstance(argument, Reservation) else argument
            for argument in arguments
        ]
        return place_on_reservation(*changed)

    patch.setattr(placing, "place_on_reservation", forgetful)


def takes_what_is_labelled_for_others(patch: pytest.MonkeyPatch) -> None:
    """Whatever is reserved for the role will do, whichever instance it is labelled for."""

    class Anybodys(dict[str, list[Resource]]):
        def __missing__(self, resource_id: str) -> list[Resource]:
            return next(iter(self.values()))

        def get(self, resource_id: str, default: Any = None) -> Any:
            return self[resource_id] if self else default

        def __contains__(self, resource_id: object) -> bool:
            return bool(self)

    def count(self: AgentPool, offers: Any) -> None:
        made(self, offers)
        self.reserved = Anybodys(self.reserved)

    def reserved_volume(self: Any, volume: Volume) -> Any:
        found = self.pool.reserved[volume.resource_id][0]
        return replace(volume, id=found.persistence_id), found.raw

    def holding(self: OfferedAgents, held: Reservation) -> AgentPool | None:
        return next((pool for pool in self.pools_by_key.values() if pool.reserved), None)

    made = AgentPool.__init__
    patch.setattr(AgentPool, "__init__", count)
    patch.setattr(difference._ReservationChange, "_volume_on_reserved_disk", reserved_volume)
    patch.setattr(OfferedAgents, "pool_that_offers", holding)
    patch.setattr(evaluate, "missing_parts", lambda held, seen: [])


def _ignores(patch: pytest.MonkeyPatch, field: str) -> None:
    def refusal(constraints: Iterable[Constraint], *places: Any) -> Refusal | None:
        return first_refusal([c for c in constraints if c.field != field], *places)

    patch.setattr(evaluate, "first_refusal", refusal)
    patch.setattr(offered_agents, "first_refusal", refusal)


def ignores_unique_hosts(patch: pytest.MonkeyPatch) -> None:
    _ignores(patch, "hostname")


def ignores_zones(patch: pytest.MonkeyPatch) -> None:
    _ignores(patch, "@zone")


def goes_abroad(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(evaluate, "region_refusal", lambda pod, pool, home: None)


def gives_up_places_with_data(patch: pytest.MonkeyPatch) -> None:
    def give_up(ledger: Ledger, new_id: Any, pod: Pod, *others: Any) -> str | None:
        if not all(task.dead for task in pod.tasks):
            return None
        ledger.put_pod(replace(pod, reservation=None))
        return "planted"

    patch.setattr(giving_up, "give_up_unused", give_up)


def lets_a_stale_scheduler_write(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(FencedStore, "fence", False)


def destroys_what_nobody_named(patch: pytest.MonkeyPatch) -> None:
    def ordered(
        self: unexpected_resources.UnexpectedResources, resource: Resource, *others: Any
    ) -> str | None:
        return resource.persistence_id

    patch.setattr(unexpected_resources.UnexpectedResources, "_volume_to_destroy", ordered)


def takes_all_of_its_role_for_its_own(patch: pytest.MonkeyPatch) -> None:
    """Whatever is reserved for the role of the service was made by it."""
    patch.setattr(unexpected_resources, "foreign_owner", lambda *others: None)


def begins_anew_without_looking(patch: pytest.MonkeyPatch) -> None:
    """Whoever has no records takes the service for a new one."""
    patch.setattr(first_start, "find_own_traces", lambda *others: ())


def frees_nothing(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        unexpected_resources.UnexpectedResources, "cleanup_operations", lambda self, *others: []
    )


def kills_but_once(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(kills, "KILL_AGAIN_SECONDS", 1e9)


def skips_steps(patch: pytest.MonkeyPatch) -> None:
    def candidates(self: progress.PhaseProgress, index: int) -> list[plan.Step]:
        return [s for s in self.steps_of(index) if s.status is not plan.PlanStatus.COMPLETE]

    patch.setattr(progress.PhaseProgress, "candidates_of", candidates)


def ignores_max_unavailable(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(gate, "exceeds_limit", lambda limit, down, taken: False)


def joins_without_looking(patch: pytest.MonkeyPatch) -> None:
    """Whether another task of the resource set still runs."""

    def seen(self: AgentPool, held: Reservation) -> ExistingResources:
        return ExistingResources(1e6, 1e6, 1e6, held.host_ports, frozenset())

    def blind(owner: Any, pod: Any, name: str, held: Any, tasks: Any, pool: AgentPool) -> Any:
        with pytest.MonkeyPatch.context() as inner:
            inner.setattr(AgentPool, "offered_parts", seen)
            return place_in_running_executor(owner, pod, name, held, tasks, pool)

    patch.setattr(placing, "place_in_running_executor", blind)
    patch.setattr(jobs, "_find_lock_holders", lambda *arguments: {})
    patch.setattr(moves, "_action_before_launch", lambda *work: None)


def lets_canaries_go_by_itself(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Canary, "held", ())


def takes_all_for_essential(patch: pytest.MonkeyPatch) -> None:
    honest, honest_unwell = moves._action_before_launch, step_status.tasks_to_recover

    def all_essential(spec: PodSpec) -> PodSpec:
        return replace(spec, tasks=tuple(replace(task, essential=True) for task in spec.tasks))

    def in_the_way(work: moves.PlanWork, *others: Any) -> moves.NextAction:
        return honest(replace(work, spec=all_essential(work.spec)), *others)

    def unwell(spec: PodSpec, *others: Any) -> tuple[str, ...]:
        return honest_unwell(all_essential(spec), *others)

    patch.setattr(derive_recovery, "tasks_to_recover", unwell)
    patch.setattr(moves, "_action_before_launch", in_the_way)


def never_suppresses(patch: pytest.MonkeyPatch) -> None:
    honest = OfferDemand.__init__

    def begin(self: OfferDemand, out: Any, suppresses: bool = True) -> None:
        honest(self, out, suppresses=False)

    patch.setattr(OfferDemand, "__init__", begin)


def never_asks(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Reconciler, "take_due_tasks", lambda self, now: ())


def asks_but_once(patch: pytest.MonkeyPatch) -> None:
    """Whoever does not answer is asked again with the next round only."""
    patch.setattr(reconcile, "FIRST_DELAY", 1e9)


def forgets_offers_it_failed_to_decline(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(FailedCalls, "on_call_failed", lambda self, *others: None)


def never_acknowledges(patch: pytest.MonkeyPatch) -> None:
    honest = core.Core.step

    def step(self: core.Core, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        return [e for e in honest(self, events, now) if not isinstance(e, ef.Acknowledge)]

    patch.setattr(core.Core, "step", step)


def never_acknowledges_ends(patch: pytest.MonkeyPatch) -> None:
    honest = core.Core.step

    def step(self: core.Core, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        taken = [*events]
        statuses = [event.status for event in taken if isinstance(event, ev.StatusReceived)]
        ends = {status.uuid for status in statuses if status.state in TERMINAL}
        return [
            effect
            for effect in honest(self, taken, now)
            if not (isinstance(effect, ef.Acknowledge) and effect.uuid in ends)
        ]

    patch.setattr(core.Core, "step", step)


def launches_at_once_what_is_replaced(patch: pytest.MonkeyPatch) -> None:
    for module in (derive_recovery, jobs, availability):
        patch.setattr(module, "replace_steps", lambda service, pod: ())


def forgets_what_others_owe(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(consequences, "mark_dependents_for_restart", lambda ledger, replaced: [])


def lets_go_without_the_last_steps(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(stopping, "leaving_steps", lambda *arguments: ())


def takes_back_an_emptied_instance(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(updates, "hand_over_refusals", lambda *arguments: ())


def uninstalls_without_orders(patch: pytest.MonkeyPatch) -> None:
    """What is retired is destroyed, and no intent that names the volume is stored."""

    def ordered(
        self: unexpected_resources.UnexpectedResources, resource: Resource, *others: Any
    ) -> str | None:
        retired = self._ledger.retired.values()
        names = {v.id for left in retired for v in left.reservation.volumes}
        return resource.persistence_id if resource.persistence_id in names else None

    patch.setattr(unexpected_resources.UnexpectedResources, "_volume_to_destroy", ordered)
    patch.setattr(Ledger, "put_intent", lambda self, intent: None)


def tears_down_at_once(patch: pytest.MonkeyPatch) -> None:
    def step(self: Uninstall, quarantined: Any, now: float) -> Iterator[ef.Effect]:
        record = self._ledger.uninstalling
        if record is not None and not record.done and self._subscribed_at is not None:
            self._ledger.put_uninstalling(replace(record, deregistering=True))
            yield ef.Teardown()

    patch.setattr(Uninstall, "step", step)


def asks_nobody_before_it_stops(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        disruption_check.DisruptionChecks, "request_approval", lambda self, *others, **more: None
    )


def stops_without_looking_for_room(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(headroom.Headroom, "reason_to_keep_running", lambda self, pod, spec, now: None)


def keeps_a_yes_for_ever(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(disruption_check, "VALID_SECONDS", 1e9)
    patch.setattr(disruption_check.DisruptionChecks, "on_stop", lambda self, name: None)


def runs_again_what_has_finished(patch: pytest.MonkeyPatch) -> None:
    """With any change of its pod, as if it ran for ever."""
    patch.setattr(configs, "task_changed", lambda old, new, name: pod_changed(old, new))


def replaces_what_was_drained(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Pod, "drained", False)


def replaces_what_is_serviced(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(assessment, "adjusted_for_maintenance", lambda failed, windows, now: failed)


def updates_a_replacement_without_room(patch: pytest.MonkeyPatch) -> None:
    honest = jobs._make_job
    patch.setattr(
        jobs,
        "_make_job",
        lambda *given: (job := honest(*given)) and replace(job, is_being_filled=False),
    )


def overlooks_a_lost_agent_without_tasks(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(instances, "_host_of_lost_agent", lambda view, pod: "")


def updates_to_whatever_leads(patch: pytest.MonkeyPatch) -> None:
    """The definition of each scheduler that starts counts, an old or a copied one too."""

    def always(
        start: SchedulerStart, last: SchedulerStart | None, target: ServiceSpec
    ) -> StartMeaning:
        return (
            StartMeaning.NOTHING
            if is_same_definition(start.definition, target)
            else StartMeaning.UPDATE
        )

    patch.setattr(updates, "meaning_of_start", always)


def gives_up_what_nobody_named(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(instance_commands, "refuse_unconfirmed_loss", lambda loss, named, now: None)


def lets_policies_give_up_the_only_copy(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(decision, "why_may_be_only_copy", lambda spec, others: None)


def gives_back_an_empty_volume(patch: pytest.MonkeyPatch) -> None:
    """The instance is started anew, as one that was replaced."""
    honest = from_agent.revived

    def revived(left: Retired, *others: Any) -> Pod:
        return replace(honest(left, *others), reservation=None, tasks=(), executor=None)

    patch.setattr(from_agent, "revived", revived)


def starts_what_fails_as_it_was(patch: pytest.MonkeyPatch) -> None:
    """An instance that crashes keeps the definition with which it does, however svc.yml changed."""
    patch.setattr(failing_first, "is_old_definition_failing", lambda *others: False)


def takes_every_driver_to_fence(patch: pytest.MonkeyPatch) -> None:
    """An instance starts elsewhere while its former task may write to its external volume."""
    patch.setattr(external_writers, "unfenced_volumes", lambda *others: set())


def takes_the_end_of_a_task_for_an_unmount(patch: pytest.MonkeyPatch) -> None:
    """An instance starts elsewhere while its former container has its external volume mounted."""
    patch.setattr(external_writers, "_may_be_mounted", lambda *others: False)


def hands_over_at_once(patch: pytest.MonkeyPatch) -> None:
    """A service takes an external volume to which a task of another service may still write."""
    patch.setattr(guard, "why_second_writer", lambda spec, services: None)


def rebuilds_by_labels_alone(patch: pytest.MonkeyPatch) -> None:
    """A volume that does not name its reservation is taken for retired, and nothing checks that."""
    patch.setattr(holdings.Holding, "with_volumes", lambda self, others: self)
    patch.setattr(present.Evidence, "_refuse_lacking", lambda self, chosen: None)
    patch.setattr(rebuilding, "refuse_volumes_in_use", lambda *others: None)


STORIES = {
    "replace": ("serial", "40:pod_replace:1,70:restore:0", 30.0),
    "update": ("parallel", "40:update:9", 30.0),
    "drain": ("serial", "40:drain:300,40:drain:301", 60.0),
    "lost kill": ("serial", "40:pod_restart:1,40:call_lost:1,40:call_lost:0", 30.0),
    "rejected accept": ("serial", "40:task_crash:0,40:call_rejected:2,40:call_rejected:0", 30.0),
    "crash loop": ("serial", "40:wears_out:0", 60.0),
    "scale-in undone": ("cassandra", "300:update:0,303:update:140", 30.0),
    "maintenance": ("replacing", "60:schedule:996", 300.0),
}
"""The service, the faults, and the seconds after which all is mended."""

PLANTED: list[tuple[Plant, set[str], int | str, str | None]] = [
    (sends_before_it_stores, {"I9"}, 0, None),
    (lets_a_stale_scheduler_write, {"I1"}, 10, None),
    (takes_what_is_labelled_for_others, {"I3", "REFUSED"}, 2, None),
    (ignores_max_unavailable, {"I6"}, "update", None),
    (never_asks, {"LIVENESS"}, 2, None),
    (asks_but_once, {"I10", "I5"}, 10, None),
    (starts_beside_its_predecessor, {"I2"}, "replace", None),
    (makes_missing_volumes_anew, {"REFUSED"}, 2, None),
    (ignores_unique_hosts, {"I7"}, 2, None),
    (ignores_zones, {"I7"}, 27, None),
    (ignores_zones, {"I7"}, 12, "cassandra"),
    (goes_abroad, {"I7"}, 11, None),
    (gives_up_places_with_data, {"I3"}, "drain", None),
    (destroys_what_nobody_named, {"I3"}, "replace", None),
    (takes_all_of_its_role_for_its_own, {"FOREIGN"}, 65, None),
    (begins_anew_without_looking, {"TWICE"}, 2, None),
    (frees_nothing, {"I4"}, "replace", None),
    (kills_but_once, {"LIVENESS"}, "lost kill", None),
    (skips_steps, {"I8"}, 0, None),
    (joins_without_looking, {"REFUSED"}, 252, "sidecar"),
    (lets_canaries_go_by_itself, {"I8"}, 0, None),
    (takes_all_for_essential, {"ESSENTIAL"}, 12, "sidecar"),
    (never_suppresses, {"I10"}, "replace", None),
    (forgets_offers_it_failed_to_decline, {"LIVENESS"}, "rejected accept", None),
    (uninstalls_without_orders, {"I3"}, 1, None),
    (tears_down_at_once, {"UNINSTALL"}, 1, None),
    (never_acknowledges, {"LIVENESS"}, "replace", None),
    (never_acknowledges_ends, {"I5"}, "replace", None),
    (launches_at_once_what_is_replaced, {"I11"}, 2, "hdfs"),
    (forgets_what_others_owe, {"I11"}, 3, "cassandra"),
    (lets_go_without_the_last_steps, {"I12"}, 5, "cassandra"),
    (takes_back_an_emptied_instance, {"I12"}, "scale-in undone", None),
    (asks_nobody_before_it_stops, {"I13"}, 37, None),
    (keeps_a_yes_for_ever, {"I13"}, 102, None),
    (runs_again_what_has_finished, {"RERUN"}, 80, None),
    (stops_without_looking_for_room, {"I14"}, "update", None),
    (replaces_what_was_drained, {"I3"}, 56, "replacing"),
    (replaces_what_is_serviced, {"I3"}, "maintenance", None),
    (updates_a_replacement_without_room, {"I14"}, 3611638, None),
    (overlooks_a_lost_agent_without_tasks, {"LASTS"}, 700339, None),
    (updates_to_whatever_leads, {"UPDATE"}, 3, None),
    (gives_up_what_nobody_named, {"I15"}, 80, None),
    (lets_policies_give_up_the_only_copy, {"I15"}, 7, None),
    (gives_back_an_empty_volume, {"I15"}, "replace", None),
    (goes_on_once_it_is_ready, {"I6"}, 5, None),
    (starts_what_fails_as_it_was, {"LIVENESS"}, "crash loop", None),
    (takes_every_driver_to_fence, {"I2"}, 1, "external"),
    (takes_the_end_of_a_task_for_an_unmount, {"I2"}, 35, "external"),
    (hands_over_at_once, {"I2"}, 0, "handover"),
    (rebuilds_by_labels_alone, {"REBUILD"}, "replace", None),
]
"""Each bug with the rules that see it, its story or first seed, and its service if it has one."""

BUGS = {f"{row[0].__name__} {row[3] or ''}".strip(): row for row in PLANTED}
QUICK = (
    *("sends_before_it_stores", "lets_a_stale_scheduler_write", "starts_beside_its_predecessor"),
    *("destroys_what_nobody_named", "frees_nothing", "ignores_max_unavailable", "kills_but_once"),
    *("ignores_unique_hosts", "skips_steps", "makes_missing_volumes_anew", "tears_down_at_once"),
    *("updates_to_whatever_leads", "gives_back_an_empty_volume", "stops_without_looking_for_room"),
    "takes_back_an_emptied_instance",
)


def outcome_of(where: int | str, service: str | None, patch: pytest.MonkeyPatch) -> Outcome:
    if isinstance(where, int):
        return run(where, service=service)
    service, faults, patience = STORIES[where]
    patch.setattr(world, "CONVERGE_SECONDS", 150.0)
    return run(3, parsed(faults), patience, service)


@pytest.mark.parametrize("bug", sample(BUGS, *QUICK))
def test_planted_bug_is_found(bug: str, monkeypatch: pytest.MonkeyPatch) -> None:
    plant, rules, first, service = BUGS[bug]
    plant(monkeypatch)
    for where in range(first, first + MOST_SEEDS) if isinstance(first, int) else [first]:
        broken = {text.split(":")[0] for text in outcome_of(where, service, monkeypatch).violations}
        if broken & rules:
            print(f"{bug} is seen at {where}: {', '.join(sorted(broken))}")
            return
    pytest.fail(f"no judge has found {bug}; give it a story")


@pytest.mark.parametrize(
    ("where", "service"),
    [
        pytest.param(*each, marks=pytest.mark.slow if each[0] in STORIES else pytest.mark.long)
        for each in dict.fromkeys(row[2:] for row in PLANTED)
    ],
)
def test_nothing_is_found_without_the_bug(where, service, monkeypatch) -> None:
    outcome = outcome_of(where, service, monkeypatch)
    assert not outcome.violations, report(outcome)


def test_the_page_tells_where_each_is_seen() -> None:
    page = Path(__file__).with_name("faults-and-invariants.md").read_text()
    _, _, table = page.partition("| bug | seed or story | rule |\n| --- | --- | --- |\n")
    told = [
        [cell.strip() for cell in line.strip("|").split("|")]
        for line in table.partition("\n\n")[0].splitlines()
    ]
    assert [[name.partition(":")[0], seed, seen] for name, seed, seen in told] == [
        [
            f"`{plant.__name__}`" + (f", with {service}" if service else ""),
            str(seed),
            ", ".join(sorted(seen)),
        ]
        for plant, seen, seed, service in PLANTED
    ]

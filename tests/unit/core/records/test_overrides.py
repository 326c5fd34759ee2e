"""What operators order of plans, and the result codes of dcos-commons."""

import json
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from holdfast.core.errors import CommandOutcome
from holdfast.core.records.overrides import (
    OVERRIDES_CODEC,
    Canary,
    PlanOverrides,
    apply_continue,
    apply_force_complete,
    apply_interrupt,
    apply_restart,
    apply_start,
    apply_stop,
)
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.service.model import Strategy

NONE = PlanOverrides("deploy")


def phase(name: str, *statuses: PlanStatus, interrupted: bool = False) -> Phase:
    steps = tuple(Step(f"{name}-{n}", f"p-{n}", ("t",), s) for n, s in enumerate(statuses))
    return Phase(name, Strategy.SERIAL, steps, interrupted)


OPEN = phase("open", PlanStatus.COMPLETE, PlanStatus.PENDING)
DONE = phase("done", PlanStatus.COMPLETE)
PLAN = Plan("deploy", Strategy.PARALLEL, (OPEN, DONE))
FINISHED = Plan("deploy", Strategy.PARALLEL, (DONE,))


def test_interrupt_and_continue_a_plan() -> None:
    stopped, code = apply_interrupt(NONE, PLAN, None)
    assert (stopped.interrupted, code) == (True, CommandOutcome.DONE)
    assert apply_interrupt(stopped, PLAN, None) == (stopped, CommandOutcome.UNCHANGED)
    assert apply_interrupt(NONE, FINISHED, None) == (stopped, CommandOutcome.DONE), (
        "it may have work later"
    )
    assert apply_continue(stopped, None) == (NONE, CommandOutcome.DONE)
    assert apply_continue(NONE, None) == (NONE, CommandOutcome.UNCHANGED)


def test_interrupt_and_continue_a_phase() -> None:
    stopped, code = apply_interrupt(NONE, PLAN, OPEN)
    assert (stopped.phases, code) == (frozenset({"open"}), CommandOutcome.DONE)
    assert apply_interrupt(stopped, PLAN, OPEN) == (stopped, CommandOutcome.UNCHANGED)
    held, code = apply_interrupt(NONE, PLAN, DONE)
    assert (held.phases, code) == (frozenset({"done"}), CommandOutcome.DONE), (
        "it may have work later"
    )
    assert apply_continue(held, DONE) == (NONE, CommandOutcome.DONE)
    assert apply_continue(stopped, OPEN) == (NONE, CommandOutcome.DONE)
    assert apply_continue(NONE, OPEN) == (NONE, CommandOutcome.UNCHANGED)
    assert apply_continue(stopped, DONE) == (stopped, CommandOutcome.UNCHANGED)
    both = replace(stopped, interrupted=True)
    assert apply_continue(both, None)[0].phases == {"open"}, "each is let go by itself"


def test_canaries_take_two_words_and_only_with_their_phase() -> None:
    orders = PlanOverrides("deploy", canaries={"open": Canary(("a", "b"))})
    assert apply_continue(orders, None) == (orders, CommandOutcome.UNCHANGED)
    held = [orders.canaries["open"].held]
    codes = []
    for _ in range(3):
        orders, code = apply_continue(orders, OPEN)
        held.append(orders.canaries["open"].held)
        codes.append(code)
    assert held == [("a", "b"), ("b",), (), ()]
    assert codes == [CommandOutcome.DONE, CommandOutcome.DONE, CommandOutcome.UNCHANGED]


def test_interrupted_canary_phase_goes_on_before_it_takes_a_step() -> None:
    orders = PlanOverrides(
        "deploy", phases=frozenset({"open"}), canaries={"open": Canary(("a", "b"))}
    )
    orders, _ = apply_continue(orders, OPEN)
    assert (orders.phases, orders.canaries["open"].released) == (frozenset(), 0)


def test_force_complete() -> None:
    step = OPEN.steps[1]
    wanted = frozenset({("open", "open-1")})
    for parts in ((OPEN, step), (OPEN, None), (None, None)):
        forced, code = apply_force_complete(NONE, PLAN, *parts)
        assert (forced.forced, code) == (wanted, CommandOutcome.DONE)
    assert apply_force_complete(NONE, PLAN, OPEN, OPEN.steps[0]) == (NONE, CommandOutcome.UNCHANGED)
    assert apply_force_complete(NONE, PLAN, DONE, None) == (NONE, CommandOutcome.UNCHANGED)
    assert apply_force_complete(NONE, FINISHED, None, None) == (NONE, CommandOutcome.UNCHANGED)


def test_start_begins_a_run_and_goes_on_with_one_that_is_under_way() -> None:
    orders = PlanOverrides("backup", interrupted=True)
    first = apply_start(orders, PLAN, {"A": "1"}, 10.0)
    assert (first.interrupted, first.run_id, first.parameters) == (False, "backup/1", {"A": "1"})
    marked = replace(first, done=frozenset({("open", "open-0")}), interrupted=True)
    on = apply_start(marked, PLAN, {"A": "2"}, 20.0)
    assert (on.run, on.done, on.parameters) == (1, marked.done, {"A": "2"})
    again = apply_start(marked, FINISHED, {}, 30.0)
    assert (again.run, again.done, again.parameters) == (2, frozenset(), {})
    assert [each.started for each in (first, on, again)] == [10.0, 10.0, 30.0]


def test_stop_goes_back_to_the_beginning() -> None:
    steps = frozenset({("open", "open-1")})
    stopped = apply_stop(PlanOverrides("backup", run=1, done=steps, forced=steps))
    assert stopped == PlanOverrides("backup", interrupted=True, run=2)


def test_restart_opens_what_was_done_and_lets_it_go_on() -> None:
    steps = frozenset({("open", "open-0"), ("open", "open-1"), ("done", "done-0")})
    orders = PlanOverrides(
        "deploy", interrupted=True, phases=frozenset({"open", "done"}), forced=steps, done=steps
    )
    whole = apply_restart(orders, None, None)
    assert (whole.interrupted, whole.forced, whole.done) == (False, frozenset(), frozenset())
    assert whole.phases == {"open", "done"}
    one = apply_restart(orders, OPEN, None)
    assert (one.interrupted, one.phases) == (True, frozenset({"done"}))
    assert one.forced == one.done == {("done", "done-0")}
    step = apply_restart(orders, OPEN, OPEN.steps[1])
    assert step.forced == step.done == steps - {("open", "open-1")}
    assert (step.interrupted, step.phases) == (True, orders.phases)


NAMES = st.text(max_size=8)
PAIRS = st.frozensets(st.tuples(NAMES, NAMES), max_size=3)
ORDERS = st.builds(
    PlanOverrides,
    plan=NAMES,
    interrupted=st.booleans(),
    phases=st.frozensets(NAMES, max_size=3),
    forced=PAIRS,
    canaries=st.dictionaries(
        NAMES,
        st.builds(Canary, st.lists(NAMES, max_size=3).map(tuple), st.integers(0, 3)),
        max_size=3,
    ),
    about=NAMES,
    run=st.integers(0, 100),
    parameters=st.dictionaries(NAMES, NAMES, max_size=3),
    done=PAIRS,
)


@given(ORDERS)
def test_orders_survive_being_stored(orders: PlanOverrides) -> None:
    stored = json.loads(json.dumps(OVERRIDES_CODEC.to_json(orders)))
    assert OVERRIDES_CODEC.from_json(stored) == orders

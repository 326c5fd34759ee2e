"""Runs one seed of moves: `python -m tests.simulation.run --service moves`.

`--service 'moves of pair'` names the service, with nothing added to it.
"""

import traceback
from collections import Counter
from collections.abc import Sequence

from holdfast.service.model import ServiceSpec
from tests.simulation.faults import Fault
from tests.simulation.moves.condition_judge import MoveConditionJudge
from tests.simulation.moves.faults import do, plan
from tests.simulation.moves.services import SERVICES, name_of
from tests.simulation.moves.world import MoveWorld
from tests.simulation.run import MOVES, Outcome, play
from tests.simulation.services import with_check, with_growth, with_policy
from tests.simulation.world import quiet

PATIENCE = (30.0, 30.0, 45.0, 120.0)
"""For how long what is broken stays so after the last fault."""


def spec_of(seed: int, service: str = MOVES) -> ServiceSpec:
    if service != MOVES:
        name, _, check = service.removeprefix(f"{MOVES} of ").partition(" with a ")
        return with_check(SERVICES[name]()) if check else SERVICES[name]()
    spec = SERVICES[name_of(seed)]()
    if seed % 7 == 3:
        spec = with_policy(spec, seed)
    if any("resize" in fault.kind for fault in plan(seed)):
        spec = with_growth(spec, seed)
    return with_check(spec) if seed % 6 == 1 else spec


def run_moves(
    seed: int, faults: Sequence[Fault] | None, patience: float | None, service: str
) -> Outcome:
    chosen = tuple(plan(seed) if faults is None else faults)
    with quiet():
        world = MoveWorld(seed, spec_of(seed, service))
        world.gives_back = seed % 9 == 2
        wait = PATIENCE[seed // 7 % 4] if patience is None else patience
        counts = played(world, chosen, wait, do, MoveConditionJudge)
    violations = tuple(world.judge.violations)
    trace = tuple(world.trace) if violations or faults is not None else ()
    clock, seen = world.clock, frozenset(world.seen)
    return Outcome(seed, service, chosen, clock.steps, violations, trace, clock.now, seen, counts)


def played(world: MoveWorld, *how) -> Counter[str]:
    """Do as `play`, and go on with the old records, if any. Return what was counted before."""
    judge_steps = world.clock.after_step
    play(world, *how)
    counts = +world.judge.counts
    if world.old_records and not world.judge.violations and not world.uninstalling:
        world.clock.after_step = judge_steps
        try:
            world.run_on_old_records()
        except Exception as error:  # noqa: BLE001 - a crash of the core is a finding
            world.judge.violate("EXCEPTION", f"{error!r}")
            world.trace.extend(traceback.format_exc().splitlines())
    return counts

"""Runs one seed of replicated volumes: `python -m tests.simulation.run --service replicated`.

`--service 'replicated pair'` names the service, with nothing added to it.
"""

import traceback
from collections.abc import Sequence

from holdfast.service.model import ServiceSpec
from tests.simulation.faults import Fault
from tests.simulation.replicated.condition_judge import StorageConditionJudge
from tests.simulation.replicated.faults import do, plan
from tests.simulation.replicated.other_records import (
    run_lost_midway,
    run_on_old_records,
    run_rebuilt,
)
from tests.simulation.replicated.services import SERVICES, name_of
from tests.simulation.replicated.world import StorageWorld
from tests.simulation.run import REPLICATED, Outcome, play
from tests.simulation.services import with_check
from tests.simulation.world import quiet

PATIENCE = (30.0, 130.0, 130.0, 280.0)
"""For how long what is broken stays so after the last fault."""


def spec_of(seed: int, service: str = REPLICATED) -> ServiceSpec:
    if service != REPLICATED:
        return SERVICES[service.removeprefix(f"{REPLICATED} ")]()
    spec = SERVICES[name_of(seed)]()
    return with_check(spec) if seed % 6 == 1 else spec


def run_replicated(
    seed: int, faults: Sequence[Fault] | None, patience: float | None, service: str
) -> Outcome:
    chosen = tuple(plan(seed) if faults is None else faults)
    wait = PATIENCE[seed // 7 % 4] if patience is None else patience
    with quiet():
        world = StorageWorld(seed, spec_of(seed, service))
        judge_steps = world.clock.after_step
        play(world, chosen, wait, do, StorageConditionJudge)
        counts = +world.judge.counts
        if not world.judge.violations and not world.uninstalling:
            world.clock.after_step = judge_steps
            _with_other_records(world)
    violations = tuple(world.judge.violations)
    trace = tuple(world.trace) if violations or faults is not None else ()
    clock, seen = world.clock, frozenset(world.seen)
    return Outcome(seed, service, chosen, clock.steps, violations, trace, clock.now, seen, counts)


def _with_other_records(world: StorageWorld) -> None:
    try:
        if world.midway is not None:
            run_lost_midway(world, world.midway)
        elif world.rebuilds is not None:
            run_rebuilt(world, world.rebuilds)
        elif world.old_records:
            run_on_old_records(world)
    except Exception as error:  # noqa: BLE001 - a crash of the core is a finding
        world.judge.violate("EXCEPTION", f"{error!r}")
        world.trace.extend(traceback.format_exc().splitlines())

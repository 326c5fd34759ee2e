"""Runs seeds of the simulation, on all cores, and shrinks what fails.

python -m tests.simulation.run --seeds 1000 [--start 0] [--jobs 2]
python -m tests.simulation.run --seeds 1000 --service backups
python -m tests.simulation.run --seeds 1000 --service 'mixed of moves leaders'
python -m tests.simulation.run --start 17 --seeds 1 --service 'moves of pair+overlap' --trace
python -m tests.simulation.run --start 17 --seeds 1 --faults 12.50:crash:3,40.00:removed:1
"""

import argparse
import functools
import gc
import multiprocessing
import random
import sys
import time
import traceback
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from tests.simulation import pairs
from tests.simulation.condition_judge import ConditionJudge
from tests.simulation.faults import OF_DATA, Fault, do, parsed
from tests.simulation.fixed_sets import FIXED_SETS, basic
from tests.simulation.mixed import ENGINES, mixed
from tests.simulation.part import stacked
from tests.simulation.scenario import Scenario
from tests.simulation.world import World, quiet

SETS = FIXED_SETS | {"mixed": mixed}
MOST_STEPS = 300_000

ANY = "any"
"""Half of these seeds are mixed, and the others have one of the fixed sets."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """What one seed came to."""

    seed: int
    service: str
    faults: tuple[Fault, ...]
    steps: int
    violations: tuple[str, ...]
    trace: tuple[str, ...]
    seconds: float
    """Virtual seconds."""
    seen: frozenset[str]
    """The situations that have occurred."""
    counts: Mapping[str, int]
    """How often moves and drills have ended in each way, and the like."""
    at_work: frozenset[str]
    """The capabilities that were at work."""


def scenario_of(seed: int, service: str) -> Scenario:
    """Read a name such as `moves`, `moves of pair+overlap`, or that of a basic service."""
    service, *engines = service.split("+")
    kind, _, name = service.partition(" ")
    name = name.removeprefix("of ").removeprefix("in ")
    found = SETS[kind](seed, name) if kind in SETS else basic(seed, service)
    return replace(found, parts=[*found.parts, *(ENGINES[each]() for each in engines)])


def run(
    seed: int,
    faults: Sequence[Fault] | None = None,
    patience: float | None = None,
    service: str | None = None,
    is_brief: bool = False,
) -> Outcome:
    """Play one seed, with its own faults and its basic service unless others are given.

    What is broken is mended `patience` virtual seconds after the last fault, if not before.
    """
    if service == ANY:
        service = random.Random(f"any {seed}").choice([*FIXED_SETS, *["mixed"] * len(FIXED_SETS)])
    service = service or "basic"
    scenario = scenario_of(seed, service)
    scenario.faults = tuple(scenario.faults if faults is None else faults)
    scenario.gives_back |= not scenario.parts and any(f.kind in OF_DATA for f in scenario.faults)
    scenario.is_brief |= is_brief
    world = played(seed, scenario, patience)
    violations, clock = tuple(world.judge.violations), world.clock
    trace = tuple(world.trace) if violations or faults is not None else ()
    return Outcome(
        *(seed, service, scenario.faults, clock.steps, violations, trace, clock.now),
        *(frozenset(world.seen), +world.judge.counts, pairs.at_work(world)),
    )


def played(seed: int, scenario: Scenario, patience: float | None = None) -> World:
    """Return the world after the scenario."""
    own = scenario.patience[seed // 7 % len(scenario.patience)]
    with quiet():
        world = scenario.world(seed)
        play(world, scenario.faults, own if patience is None else patience)
    return world


def briefly(seed: int, faults: str, patience: float, service: str) -> World:
    """Return the world as soon as it is whole after the faults, written as for `--faults`."""
    scenario = replace(scenario_of(seed, service), faults=parsed(faults), is_brief=True)
    return played(seed, scenario, patience)


def play(world: World, faults: Sequence[Fault], wait: float, conditions: bool = True) -> None:
    """Let the faults happen, mend all `wait` seconds after the last, and judge the end."""
    judges = [
        stacked(ConditionJudge, *(part.conditions_layer for part in each.parts))(each)
        for each in (world.services if conditions else ())
    ]
    others, violations = world.clock.after_step, world.judge.violations

    def after_step() -> None:
        others()
        assert world.clock.steps < MOST_STEPS, "the simulation spins"
        for judge in judges:
            judge.after_step()

    world.clock.after_step = after_step
    for fault in faults:
        world.clock.at(fault.at, functools.partial(do, world, fault))
    end = (faults[-1].at if faults else 0.0) + wait
    try:
        while world.clock.now < end and not violations:
            world.clock.run_until(min(end, world.clock.now + 5.0))
        for step in (world.heal, world.settle, *(judge.ended for judge in judges)):
            if not violations:
                step()
        violations += [text for judge in judges for text in judge.violations.values()]
        world.clock.after_step = others
        for part in world.parts:
            if not violations and not world.uninstalling:
                part.epilogue()
    except Exception as error:  # noqa: BLE001 - a crash of the core is a finding like any other
        world.judge.violate("EXCEPTION", f"{error!r}")
        world.trace.extend(traceback.format_exc().splitlines())
    finally:
        world.close()


def shrink(outcome: Outcome, budget_seconds: float = 60.0) -> Outcome:
    """The same violation with as few faults and orders as can be found in that processor time.

    Delta debugging: parts of the schedule are left out, ever smaller ones; what is left at the end
    is needed, each fault of it, if there was time enough.
    """
    deadline = time.process_time() + budget_seconds
    best, size = outcome, len(outcome.faults)
    while size and time.process_time() < deadline:
        size = max(1, size // 2)
        before = best
        best = _without_parts(best, size, deadline)
        if size == 1 and best is before:
            break
    return best


def _without_parts(outcome: Outcome, size: int, deadline: float) -> Outcome:
    """Leave out one part of the schedule after the other, `size` faults each, if it fails still."""
    best, start = outcome, 0
    while start < len(best.faults) and time.process_time() < deadline:
        rest = best.faults[:start] + best.faults[start + size :]
        tried = run(best.seed, rest, service=best.service)
        if tried.violations and _kind(tried) == _kind(outcome):
            best = tried
        else:
            start += size
    return best


def _kind(outcome: Outcome) -> str:
    return outcome.violations[0].split(":")[0]


def report(outcome: Outcome, lines: int = 60) -> str:
    """How a seed failed, in words, and how to see it again."""
    faults = ",".join(str(fault) for fault in outcome.faults)
    return "\n".join(
        [
            f"seed {outcome.seed} ({outcome.service}) breaks:",
            *(f"  {violation}" for violation in outcome.violations[:5]),
            f"  with {len(outcome.faults)} faults:",
            *(f"    {fault.at:9.2f}  {fault.kind} ({fault.pick})" for fault in outcome.faults),
            f"  again: python -m tests.simulation.run --start {outcome.seed} --seeds 1"
            f" --service '{outcome.service}' --trace --faults '{faults}'",
            f"  the last {min(lines, len(outcome.trace))} lines of the trace, in virtual seconds:",
            *(f"    {line}" for line in outcome.trace[-lines:]),
        ]
    )


def collect_seldom() -> None:
    """With its defaults, the garbage collector takes a sixth of the time."""
    gc.freeze()
    gc.set_threshold(100_000)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else "")
    parser.add_argument("--seeds", type=int, default=100, help="how many seeds to run")
    parser.add_argument("--start", type=int, default=0, help="the first seed")
    parser.add_argument("--service", default=ANY, help=f"{ANY}, or one of {', '.join(SETS)}")
    parser.add_argument("--jobs", type=int, default=multiprocessing.cpu_count())
    parser.add_argument("--faults", help="these faults instead of the seed's own")
    parser.add_argument("--trace", action="store_true", help="print the whole trace of a failure")
    parser.add_argument("--minutes", type=float, default=1e6, help="to end after, if not done")
    parser.add_argument("--shrink", type=float, default=30.0, help="seconds to spend on each")
    arguments = parser.parse_args()
    began = time.monotonic()
    if arguments.faults is not None:
        outcomes = [run(arguments.start, parsed(arguments.faults), service=arguments.service)]
        print("\n".join(outcomes[0].trace))
        arguments.shrink = 0.0
    else:
        outcomes = []
        seeds = range(arguments.start, arguments.start + arguments.seeds)
        with multiprocessing.Pool(arguments.jobs, collect_seldom) as pool:
            one = functools.partial(run, service=arguments.service)
            for number, outcome in enumerate(pool.imap_unordered(one, seeds, chunksize=4), 1):
                outcomes.append(outcome)
                if outcome.violations:
                    print(
                        f"seed {outcome.seed} ({outcome.service}): {outcome.violations[0]}",
                        flush=True,
                    )
                if number % 500 == 0:
                    print(f"... {number} seeds, {time.monotonic() - began:.0f} s", flush=True)
                if time.monotonic() - began > arguments.minutes * 60:
                    break
    failed = [outcome for outcome in outcomes if outcome.violations]
    for outcome in sorted(failed, key=lambda o: o.seed)[:5]:
        small = shrink(outcome, arguments.shrink) if arguments.shrink else outcome
        print(report(small, 100_000 if arguments.trace else 60))
    counts = Counter(fault.what for outcome in outcomes for fault in outcome.faults)
    days = sum(outcome.seconds for outcome in outcomes) / 86_400
    print(f"{len(outcomes)} seeds, {sum(o.steps for o in outcomes)} steps,", end=" ")
    print(f"{days:.1f} virtual days, {len(failed)} failed, {time.monotonic() - began:.0f} s")
    print("faults:", ", ".join(f"{kind} {n}" for kind, n in sorted(counts.items())))
    services = Counter(outcome.service for outcome in outcomes)
    print("services:", ", ".join(f"{name} {n}" for name, n in sorted(services.items())))
    events = sum((Counter(outcome.counts) for outcome in outcomes), Counter())
    if events:
        each = (f"{what} {n * 1000 / len(outcomes):.0f}" for what, n in events.most_common())
        print("per 1,000 seeds:", ", ".join(each))
    print(pairs.summary(pairs.meetings(outcome.at_work for outcome in outcomes)))
    kinds = Counter(_kind(outcome) for outcome in failed)
    if kinds:
        print("violations:", ", ".join(f"{kind} {n}" for kind, n in sorted(kinds.items())))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())

"""Simulations in which the scheduler restarts often, and its records are rewritten each time."""

import json

import pytest

from holdfast.state.store import decode, encode
from tests.simulation.faults import Fault, plan, with_restores
from tests.simulation.fixed_sets import service_of
from tests.simulation.judge import Judge
from tests.simulation.on_call.operator import Operator
from tests.simulation.run import run
from tests.simulation.scheduler import Scheduler
from tests.simulation.services import BACKED_UP
from tests.simulation.world import World

RESTART_SECONDS = 23.0

DRAINED = "drained, restarted, unreachable"
"""The policy must go on waiting for the agent, and not start the instance with an EMPTY volume."""


def _restarting(faults):
    end = max(fault.at for fault in faults) + 3 * RESTART_SECONDS
    times = range(1, int(end / RESTART_SECONDS))
    kills = [Fault(number * RESTART_SECONDS, "kill", 0) for number in times]
    return sorted([*faults, *kills], key=lambda fault: fault.at)


def scenario(name):
    """Return seed, faults and service of DRAINED, of "SEED" or of "SEED SERVICE"."""
    if name == DRAINED:
        faults = [Fault(60.0, "drain", 901), Fault(80.0, "kill", 0), Fault(90.0, "cut_long", 901)]
        return 3, faults, "replacing"
    number, _, service = name.partition(" ")
    seed = int(number)
    faults = with_restores(seed, plan(seed)) if service == BACKED_UP else plan(seed)
    return seed, _restarting(list(faults)), service or service_of(seed)


def without_words(message):
    """Return a call to Mesos without texts and commands, which rewording changes."""
    if isinstance(message, dict):
        return {key: without_words(each) for key, each in message.items() if key != "data"}
    if isinstance(message, list | tuple):
        return [without_words(each) for each in message]
    return "" if isinstance(message, str) and " " in message else message


def simulate(name, rewrite, judged=True):
    """Run a scenario; `rewrite` gets all records before each scheduler starts, and returns them.

    Returns the calls to Mesos until the faults end, the violations, and the codes that were in
    rewritten records. The judges read answers as an operator does, so a reworded scheduler is not
    `judged`.
    """
    calls, codes, has_read = [], set(), False
    call, start, act = Scheduler.call, World.start_scheduler, Operator.act

    def noted(self, message):
        if not has_read:
            calls.append(f"{self._clock.now:.3f} {json.dumps(without_words(message))}")
        return call(self, message)

    def reads(self):
        """The operator on call follows the messages, so rewording changes what happens next."""
        nonlocal has_read
        has_read = True
        act(self)

    def rewritten(self, *arguments):
        raw = self.records.raw
        records = {path: decode(path, data) for path, data in raw.items()}
        codes.update(_codes(records))
        raw.update({path: encode(record) for path, record in rewrite(records).items()})
        start(self, *arguments)

    seed, faults, service = scenario(name)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Operator, "act", reads)
        patch.setattr(Scheduler, "call", noted)
        patch.setattr(World, "start_scheduler", rewritten)
        if not judged:
            patch.setattr(Judge, "violate", lambda *arguments: None)
        outcome = run(seed, faults, patience=300.0, service=service)
    return {"calls": calls, "violations": list(outcome.violations), "codes": sorted(codes)}


def _codes(value):
    if isinstance(value, dict) and "code" in value:
        yield value["code"]
    elif isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _codes(each)

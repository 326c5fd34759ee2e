"""Tells which instances can take the lead over, and why the others cannot."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from enum import Enum, auto

from holdfast.core.disruption.disruption_budget import DownInstances
from holdfast.core.instances.activity import obstacle
from holdfast.core.instances.activity_table import AVOID, Activity
from holdfast.core.instances.availability import is_down, is_recent
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.roles.role import Role

Doubtful = Callable[[float], tuple[Collection[str], Collection[str]]]
"""Returns the instances that are no longer ready, and those whose report is overdue."""


class Fitness(Enum):
    """How well an instance can take the lead."""

    FIT = auto()
    STOPS_LATER = auto()  # it would have to hand the lead on
    UNHEARD = auto()  # it is ready, and has yet to say that it follows
    UNFIT = auto()


@dataclass(frozen=True, slots=True)
class Verdict:
    """`why` follows the name of the instance in a sentence. An `update` is all that is against
    it."""

    fitness: Fitness
    why: str = ""
    update: bool = False


class Successors:
    """Judges instances by their records and their answers."""

    def __init__(self, ledger: Ledger, down: DownInstances, doubtful: Doubtful) -> None:
        self._ledger, self._down, self._doubtful = ledger, down, doubtful

    def judged(self, role: Role, now: float, going: Collection[str] = ()) -> Mapping[str, Verdict]:
        """Return the verdicts on all instances but the leader. Those `going` stop with it."""
        unready, overdue = self._doubtful(now)
        names = (f"{role.pod}-{n}" for n in range(self._ledger.service.pod(role.pod).count))
        found = {}
        for name in (name for name in names if name != role.leader):
            pod = self._ledger.pods.get(name)
            if pod is None or not pod.tasks:
                found[name] = Verdict(Fitness.UNFIT, "does not run")
            elif why := self._stops(pod, going) or self._fails(pod, unready, overdue):
                found[name] = Verdict(Fitness.UNFIT, why)
            elif name not in role.followers:
                found[name] = Verdict(Fitness.UNHEARD, "has not said that it follows the leader")
            else:
                found[name] = self._later(pod)
        return found

    def _stops(self, pod: Pod, going: Collection[str]) -> str:
        held = pod.reservation
        harmless = () if pod.stops_serving else (Activity.STOP,)
        if why := obstacle(self._ledger, Activity.SWITCHOVER, pod.name, but=harmless, subject=""):
            return why.lstrip()
        if pod.name in going or (held is not None and held.agent_id in self._down.serviced):
            return "is about to stop with its agent"
        return ""

    def _fails(self, pod: Pod, unready: Collection[str], overdue: Collection[str]) -> str:
        if is_down(self._ledger, pod) or pod.name in unready:
            return "is not ready"
        if is_recent(pod):
            return "has not been ready for long enough since its restart (min-ready-secs)"
        return "may be down: its agent does not report" if pod.name in overdue else ""

    def _later(self, pod: Pod) -> Verdict:
        ledger, asker = self._ledger, Activity.SWITCHOVER
        if why := obstacle(ledger, asker, pod.name, AVOID, but=[Activity.UPDATE], subject=""):
            return Verdict(Fitness.STOPS_LATER, why.lstrip())
        same = ledger.asks_as_target(pod.type)
        outdated = ledger.deployed != ledger.target_id and not same(pod.launched_with)
        if outdated or pod.deployed is None:
            return Verdict(Fitness.STOPS_LATER, "is about to be restarted by the update", True)
        return Verdict(Fitness.FIT)


def having(verdicts: Mapping[str, Verdict], *fitness: Fitness) -> list[str]:
    """Return the instances with such a verdict."""
    return [name for name, each in verdicts.items() if each.fitness in fitness]


def objections(verdicts: Mapping[str, Verdict]) -> str:
    """Return what is against the first few instances."""
    told = [f"{name} {each.why}" for name, each in verdicts.items()]
    return "; ".join(told[:4]) + (f"; and {len(told) - 4} more" if told[4:] else "")

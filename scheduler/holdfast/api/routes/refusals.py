"""Lists the agents that refuse an instance, each with the first rule that it fails."""

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

from holdfast.core.placement.constraints import rule_of_refusal
from holdfast.core.view import View

_NONE: Mapping[str, str] = {}


class Refused(NamedTuple):
    """`agents` are by host. If some are left out, `by_rule` counts all; else it is empty."""

    agents: dict[str, str]
    by_rule: dict[str, int]


class Refusals:
    """Thousands of instances may be refused by the same thousands of agents: they share a result.

    `inactive` are the agents that make no offers; `most` is how many agents are listed.
    """

    def __init__(self, view: View, inactive: Mapping[str, str], most: int | None) -> None:
        self._view, self._inactive, self._most = view, inactive, most
        self._known: dict[tuple[int, ...], tuple[object, Refused]] = {}

    def of(self, name: str) -> Refused:
        """Return the agents that have refused the instance, or its move."""
        sources = _sources(self._view, name)
        if lacks_place(self._view, name):
            sources = (self._inactive, *sources)
        key = tuple(map(id, sources))
        if key not in self._known:
            agents = {host: why for source in sources for host, why in source.items()}
            self._known[key] = sources, self._cut(agents)  # the sources keep their ids
        return self._known[key][1]

    def _cut(self, agents: dict[str, str]) -> Refused:
        """The rules take turns, so that a rare one is not hidden."""
        if self._most is None or len(agents) <= self._most:
            return Refused(agents, {})
        counts: Counter[str] = Counter()
        turns = {}
        for host in sorted(agents):
            rule = rule_of_refusal(agents[host])
            counts[rule] += 1
            turns[host] = counts[rule]
        shown = sorted(turns, key=turns.__getitem__)[: self._most]
        return Refused({host: agents[host] for host in shown}, dict(counts.most_common()))


def lacks_place(view: View, name: str) -> bool:
    """Return whether the instance has no agent, and some have refused it."""
    pod = view.pods.get(name)
    return not (pod and pod.reservation) and any(_sources(view, name))


def _sources(view: View, name: str) -> tuple[Mapping[str, str], ...]:
    wait, explanation = view.move_waits.get(name), view.explanations.get(name)
    return wait.refusals if wait else _NONE, explanation.agents if explanation else _NONE

"""Holds back the start of an instance until data that is, or was, elsewhere allows it."""

from collections.abc import Collection

from holdfast.core.instances.availability import is_down
from holdfast.core.instances.requirement import Reason
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.writers import may_write
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec


class StartOrder:
    """Remembers who waits until another instance of its type is restored, or may be."""

    def __init__(self, ledger: Ledger, unreachable: UnreachableAgents) -> None:
        self._ledger = ledger
        self._unreachable = unreachable
        self._waiting: set[str] = set()

    def affected_by(self, types: Collection[str]) -> list[str]:
        """Return the instances that may wait for one of these pod types."""
        return sorted(name for name in self._waiting if type_of(name) in types)

    def awaits_data(self, name: str, spec: PodSpec) -> Reason | None:
        """Return why an instance must not begin yet because of data that is, or was, elsewhere.

        Instances with copies of each other's data are restored once all former ones have ended:
        they must not meet them. If the first gets a backup that has the data of all, the others
        wait for it. Those that return to former data together must not meet the newer ones either.
        """
        self._waiting.discard(name)
        own, first = map(self._ledger.pods.get, (name, f"{spec.type}-0"))
        if own and own.source and not own.source.snapshot and is_half_restored(own):
            return Reason("it does not start without all of its data")
        restored = own is not None and own.source is not None
        first_fills_others = (
            first is not None
            and first.source is not None
            and first.source.fills_others(spec)
            and is_down(self._ledger, first)
        )
        together = first_fills_others or (restored and spec.min_serving_copies is not None)
        if not together and not self._ledger.index.superseded[spec.type]:
            return self._predecessor(name)
        names = [f"{spec.type}-{index}" for index in range(spec.count)]
        reason = self._predecessor(name) or next(
            filter(None, (self._predecessor(each, f"the former {each}") for each in names)), None
        )
        if reason is None and first_fills_others and name != names[0]:
            reason = Reason(f"{names[0]} is being restored first, and then has its data")
        if reason is not None:
            self._waiting.add(name)
        return reason

    def _predecessor(self, name: str, called: str = "its former instance") -> Reason | None:
        """A task of an earlier incarnation that may not have stopped yet."""
        for id_ in self._ledger.index.alive_of(name):
            left = self._ledger.retired[id_]
            fails_over = left.reason.code is CauseCode.FAILED_OVER
            if fails_over and not may_write(self._ledger, left.former):
                continue  # the next attach cuts it off
            held = left.reservation
            former = f"{called} on {held.hostname}"
            if held.agent_id not in self._unreachable.silent:
                return Reason(f"{former} is still being stopped")
            return Reason(
                f"{former} may still run: a new Mesos master leads and has no contact with that"
                " agent yet. It continues when the agent is back or Mesos marks it as lost,"
                " after ten minutes (agent_reregister_timeout)"
            )
        return None

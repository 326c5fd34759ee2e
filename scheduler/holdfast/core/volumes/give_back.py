"""Gives an instance data back that it has left: `volumes restore`, for both kinds of volume."""

from collections.abc import Callable, Collection, Container, Sequence
from dataclasses import dataclass
from typing import Protocol

from holdfast.core.disruption.gate import FORCE_SKIPS, Action, Rule
from holdfast.core.errors import Conflict, NotFound
from holdfast.core.instances.encryption import missing_key
from holdfast.core.instances.replace import (
    replace_pod,
)
from holdfast.core.instances.volumes import AnyVolume
from holdfast.core.orders import RestoreVolume
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.groups import why_too_few
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.unrecorded import WAY_BACK
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.policy.breach import Breach

KEPT = "Nothing was changed, and the volume is kept"

PassGate = Callable[[Action, str, float, Container[Rule]], None]
"""Refuses or defers the command unless the instance may stop, apart from the given rules."""

MayStop = Callable[[Collection[Rule]], None]
"""Does the same for all instances that return."""


@dataclass(frozen=True, slots=True)
class Former:
    """The `volumes` that `pod` would return to. Their keeper knows them by `id`.

    `how` words that return, after "cannot". `breach` is why the policy forbids it.
    """

    pod: str
    id: str
    volumes: Sequence[AnyVolume]
    how: str
    breach: Breach | None
    is_half_copy: bool
    is_half_restored: bool

    def refusal(self, why: object) -> Conflict:
        return Conflict(f"{self.pod} cannot {self.how}: {why}. {KEPT}")


class Keeper(Protocol):
    """What keeps retired volumes of one kind: the agents, or the pools."""

    def find(self, target: str, now: float) -> Former | None:
        """Return None if it has no such volume."""

    def left_together(self, former: Former) -> list[Former]:
        """Return what the wanted instances of its group have left; see `records/groups.py`."""

    def is_ready(
        self, order: RestoreVolume, returning: Sequence[Former], may_stop: MayStop, now: float
    ) -> bool:
        """Return whether the data is known to be there, and the instances `may_stop`."""

    def give_back(self, former: Former, reason: Cause | None, now: float) -> str:
        """Retire what the instance has, and give it that data. Return the answer."""


@dataclass(frozen=True, slots=True)
class GiveBack:
    """`has_left` is told that an instance has left its agent, and returns what it waits for."""

    ledger: Ledger
    keepers: Sequence[Keeper]
    new_id: Callable[[], str]
    pass_gate: PassGate
    has_left: Callable[[str, float], str]

    def order(self, order: RestoreVolume, now: float) -> str | None:
        """Return the answer, or None while the data is looked for. Raises CommandRefused.

        Instances that return together all stop: neither budget nor checks apply, as when a backup
        was restored.
        """
        keeper, first = self._find(order.target, now)
        alone = order.force or self.ledger.rank(first.pod) is None
        returning = [first] if alone else self._together(keeper, first)
        for each in returning:
            _require_usable(self.ledger, each)
            _require_wanted(self.ledger, each.pod)
        action = Action.RESTORE if len(returning) == 1 else Action.RESTORE_ALL
        skip = FORCE_SKIPS if order.force or not may_run(self.ledger, first.pod) else ()

        def may_stop(but: Collection[Rule]) -> None:
            for each in returning:
                self.pass_gate(action, each.pod, now, {*skip, *but})

        if not keeper.is_ready(order, returning, may_stop, now):
            return None
        text = self._give_back(keeper, returning, now)
        return text + "".join(self.has_left(each.pod, now) for each in returning)

    def _find(self, target: str, now: float) -> tuple[Keeper, Former]:
        for keeper in self.keepers:
            if (found := keeper.find(target, now)) is not None:
                return keeper, found
        for name, pod in self.ledger.pods.items():
            if target in pod.volume_ids:
                raise Conflict(f"{name} already uses volume {target}; there is nothing to restore")
        raise NotFound(
            f"there is no retired volume {target}; `holdfast volumes list` shows all. Nothing was"
            f" changed. A quarantined volume is unknown to the records: {WAY_BACK}",
        )

    def _together(self, keeper: Keeper, first: Former) -> list[Former]:
        spec = self.ledger.service.pod(type_of(first.pod))
        group = keeper.left_together(first)
        if group and (why := why_too_few(spec, {each.pod for each in group}, first.pod)):
            raise Conflict(f"{why}. {KEPT}. Restore a backup instead")
        return group or [first]

    def _give_back(self, keeper: Keeper, returning: Sequence[Former], now: float) -> str:
        """The instances that a group lacks have newer data, and begin with empty volumes."""
        if len(returning) == 1:
            return keeper.give_back(returning[0], None, now)
        pod_type, names = type_of(returning[0].pod), {each.pod for each in returning}
        text = f"returned to their former data: all instances of {pod_type}"
        reason = Cause(CauseCode.ALL_RETURNED, text)
        told = [keeper.give_back(each, reason, now) for each in returning]
        for pod in [pod for pod in self.ledger.pods.values() if pod.type == pod_type]:
            if pod.name not in names and pod.holds_anything:
                told.append(replace_pod(self.ledger, pod.name, self.new_id, now, reason))
        return f"all instances of {pod_type} stop first. " + ". ".join(told)


def may_run(ledger: Ledger, name: str) -> bool:
    return name in ledger.pods and not all(task.dead for task in ledger.pods[name].tasks)


def _require_wanted(ledger: Ledger, name: str) -> None:
    """An instance that svc.yml does not ask for would be stopped at once."""
    if ledger.rank(name) is not None:
        return
    type_, index = type_and_index(name)
    spec = next((each for each in ledger.service.pods if each.type == type_), None)
    has = f"there is no pod {type_}" if spec is None else f"`count` of {type_} is {spec.count}"
    raise Conflict(
        f"svc.yml does not ask for {name}: {has}. {KEPT}. Raise `count` to at least {index + 1},"
        " then repeat the command",
    )


def _require_usable(ledger: Ledger, former: Former) -> None:
    name, ids = former.pod, [volume.id for volume in former.volumes]
    if former.is_half_copy:
        raise Conflict(
            f"volume {ids[0]} was the target of a move of {name} that did not finish, so nothing"
            " can start on it. Nothing was changed"
        )
    if ordered := [id_ for id_ in ids if id_ in ledger.intents]:
        raise Conflict(
            f"volume {', '.join(ordered)} of {name} is marked for destruction, and {name} cannot"
            " run with a part of its data. Nothing was changed",
        )
    if ids and former.is_half_restored:
        raise Conflict(
            f"volume {ids[0]} of {name} is half restored, so nothing can start on it. Nothing was"
            " changed. Choose another one of `holdfast volumes list`, or restore a backup of"
            " `holdfast backup list`"
        )
    if former.breach:
        raise former.refusal(former.breach)
    if lacks := missing_key(ledger.keys, former.volumes):
        raise former.refusal(f"it would wait {lacks}")

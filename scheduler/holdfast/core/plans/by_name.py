"""Gives a command the plans that it asks for, without the cost of the others."""

from collections.abc import Callable, Iterator, Mapping

from holdfast.core.plans.derive import (
    DECOMMISSION,
    DEPLOY,
    RECOVERY,
    PlanInputs,
    custom_plan,
    custom_specs,
    decommission_plan,
    has_runs,
)
from holdfast.core.records.plan import Plan


class PlansByName(Mapping[str, Plan]):
    """The plans of `all_plans`, in that order. Each is made when it is first read. Messages of
    steps may be missing."""

    def __init__(
        self, situation: PlanInputs, someone_leaves: bool, kept: Callable[[str], Plan]
    ) -> None:
        """`kept` returns a plan whose steps `Progress` keeps."""
        self._situation, self._kept = situation, kept
        self._custom = {spec.name: spec for spec in custom_specs(situation.service)}
        have_left = situation.finished.under(situation.target_id).decommission
        decommission = (DECOMMISSION,) if someone_leaves or have_left else ()
        self._names = (DEPLOY, RECOVERY, *decommission, *self._custom)
        self._plans: dict[str, Plan] = {}

    def __getitem__(self, name: str) -> Plan:
        if name not in self._names:
            raise KeyError(name)
        if name not in self._plans:
            self._plans[name] = self._make(name)
        return self._plans[name]

    def _make(self, name: str) -> Plan:
        if name == DECOMMISSION:
            return decommission_plan(self._situation)
        if name in self._custom and has_runs(self._custom[name]):
            return custom_plan(self._situation, self._custom[name])
        return self._kept(name)

    def __contains__(self, name: object) -> bool:
        return name in self._names

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)

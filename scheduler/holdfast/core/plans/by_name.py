"""Gives an operator's command the plans by name, and builds only the plans that it reads.

A plan of a large service has thousands of steps, and most commands need only one plan.

The built-in plans are `deploy`, `recovery` and `decommission`, which removes surplus instances.
svc.yml adds custom plans, and the plans of its backups.
"""

from collections.abc import Callable, Iterator, Mapping

from holdfast.core.plans.derive import (
    DECOMMISSION,
    DEPLOY,
    RECOVERY,
    PlanInputs,
    custom_specs,
    is_backup_plan,
)
from holdfast.core.plans.derive_backup import backup_plan
from holdfast.core.plans.derive_decommission import decommission_plan
from holdfast.core.records.plan import Plan


class PlansByName(Mapping[str, Plan]):
    """The same plans as `all_plans` returns, in the same order, each built when it is first read.

    The messages of steps may be missing.
    """

    def __init__(
        self, inputs: PlanInputs, has_leaving_instance: bool, tracked_plan: Callable[[str], Plan]
    ) -> None:
        """`has_leaving_instance` says that an instance exists which svc.yml no longer asks for."""
        self._inputs = inputs
        """The snapshot of the service that the plans are derived from."""
        self._tracked_plan = tracked_plan
        """Builds a plan from the steps that `ProgressTracker` has cached. That works for all plans
        except those of backups and `decommission`."""
        self._custom_specs = {spec.name: spec for spec in custom_specs(inputs.service)}
        """The plans of svc.yml that are not built in, by name."""

        names = [DEPLOY, RECOVERY]
        # The plan also stays visible while it shows instances that the current svc.yml has removed.
        if has_leaving_instance or inputs.finished.for_target(inputs.target_id).decommission:
            names.append(DECOMMISSION)
        self._names = (*names, *self._custom_specs)
        """The names of all plans. `decommission` only exists while it has a phase to show."""
        self._built: dict[str, Plan] = {}
        """The plans that have been read, by name."""

    def __getitem__(self, name: str) -> Plan:
        if name not in self._names:
            raise KeyError(name)
        if name not in self._built:
            self._built[name] = self._build(name)
        return self._built[name]

    def _build(self, name: str) -> Plan:
        if name == DECOMMISSION:
            return decommission_plan(self._inputs)
        spec = self._custom_specs.get(name)
        if spec is not None and is_backup_plan(spec):
            return backup_plan(self._inputs, spec)
        return self._tracked_plan(name)

    def __contains__(self, name: object) -> bool:
        # The inherited method would build the plan.
        return name in self._names

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)

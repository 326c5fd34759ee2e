"""Snapshot of all services of a framework for the API."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from math import inf

from holdfast.core.framework.guardrails import classes_in
from holdfast.core.records.plan import Plan
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.view import View
from holdfast.mesos.versions import Version
from holdfast.service.admission.policy import DEFAULT_POLICY, Policy
from holdfast.service.hosted import Hosted
from holdfast.service.policy.model import NO_POLICY

MOST_REMOVED = 100


@dataclass(frozen=True, slots=True)
class FrameworkView:
    """All services at one moment, by name. `hosted` has those that operators added.

    `held` are those that wait for their turn to grow. `uninstall` is the plan by which the
    framework ends, if it is being uninstalled.
    `removed` says how the last services ended that left since the scheduler started.
    """

    framework_id: str | None
    connected: bool
    services: Mapping[str, View]
    hosted: Mapping[str, Hosted]
    held: frozenset[str]
    uninstall: Plan | None = None
    removed: Mapping[str, Uninstalling] = field(default_factory=dict)
    policy: Policy = DEFAULT_POLICY
    """What the definition of a new service may do."""
    definitions: object = field(default_factory=object, compare=False)
    """Two views that share it have the same `configs`."""
    heard_until: float = inf
    """It is proven to have all that the master had told by then."""
    master_version: Version = ()

    @property
    def classes(self) -> dict[str, str]:
        """The class of each service, by its name without outer slashes."""
        return classes_in(self.services, self.policy.site or NO_POLICY)


def with_removed(
    removed: Mapping[str, Uninstalling], name: str, record: Uninstalling
) -> dict[str, Uninstalling]:
    """Return `removed` with one more service, and without the oldest if there are too many."""
    others = [each for each in removed.items() if each[0] != name]
    return dict([*others, (name, replace(record, done=True))][-MOST_REMOVED:])


def waits_for(view: View) -> str:
    """Return what a service that is being uninstalled waits for, the first of it."""
    steps = [step for plan in view.plans for phase in plan.phases for step in phase.steps]
    return next((step.message for step in steps if step.message), "it is being uninstalled")

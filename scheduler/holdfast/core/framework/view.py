"""The immutable snapshot of a framework and all its services, which the API reads.

`FrameworkScheduler` makes the snapshot after a step. Other threads can then read it without a lock.
It contains one `View`, the snapshot of a single service, for each service.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from math import inf

from holdfast.core.framework.guardrails import data_classes_of
from holdfast.core.records.plan import Plan
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.view import View
from holdfast.mesos.versions import Version
from holdfast.service.admission.policy import DEFAULT_POLICY, Policy
from holdfast.service.hosted import Hosted
from holdfast.service.policy.model import NO_POLICY

MAX_REMOVED_SERVICES = 100
"""How many removed services the snapshot lists."""


@dataclass(frozen=True, slots=True)
class FrameworkView:
    """The state of the framework at one moment. The keys of all mappings are service names."""

    framework_id: str | None
    """The framework's id in Mesos. None if the framework has never subscribed."""
    connected: bool
    """Whether the framework is subscribed."""
    services: Mapping[str, View]
    """The snapshot of each service."""
    hosted: Mapping[str, Hosted]
    """The text of the svc.yml of each service that an operator has added."""
    waiting_to_deploy: frozenset[str]
    """The new services that get no offers yet, because only a limited number may deploy at once."""
    uninstall: Plan | None = None
    """The progress of the framework's uninstall. None if it is not being uninstalled."""
    removed: Mapping[str, Uninstalling] = field(default_factory=dict)
    """The final uninstall record of the latest services that this scheduler process has removed."""
    admission_policy: Policy = DEFAULT_POLICY
    """What the definition (the svc.yml) of a new service may do."""
    definitions_token: object = field(default_factory=object, compare=False)
    """A token for caches. Two snapshots with the same token have the same stored definitions."""
    confirmed_until: float = inf
    """The time up to which all services have provably processed every event of the master."""
    master_version: Version = ()
    """The version of the leading master. It is empty while there is no subscription."""

    @property
    def data_classes(self) -> dict[str, str]:
        """The data class that the operator's policy gives each service.

        The key is the service's name without outer slashes.
        """
        return data_classes_of(self.services, self.admission_policy.site or NO_POLICY)


def with_removed_service(
    removed: Mapping[str, Uninstalling], name: str, record: Uninstalling
) -> dict[str, Uninstalling]:
    """Return a copy of `removed` that ends with this service, without the oldest if it is full."""
    entries = [(other, state) for other, state in removed.items() if other != name]
    entries.append((name, replace(record, done=True)))
    return dict(entries[-MAX_REMOVED_SERVICES:])


def uninstall_wait_reason(view: View) -> str:
    """Return what the uninstall of a service waits for: the first message in its plans."""
    for plan in view.plans:
        for phase in plan.phases:
            for step in phase.steps:
                if step.message:
                    return step.message
    return "it is being uninstalled"

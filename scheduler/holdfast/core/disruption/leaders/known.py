"""Holds the roles of a service's endpoints for one step of the core."""

from collections.abc import Iterator, Mapping

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Task
from holdfast.core.roles.leaders import listening_task
from holdfast.core.roles.role import Role
from holdfast.service.extra_model import EndpointSpec

LEADS, CLAIMS = 2, 1
"""Weights of instances. The heavier one stops later."""


class KnownRoles:
    """`roles` has the endpoints with a `role` whose pod has several instances. `weights` has the
    instances that lead or may lead, and `leads` one of their endpoints."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self.roles: Mapping[str, Role] = {}
        self.weights: Mapping[str, int] = {}
        self.leads: Mapping[str, str] = {}

    def take(self, roles: Mapping[str, Role]) -> None:
        """Go by these roles from now on."""
        service = self._ledger.service
        self.roles = {name: role for name, role in roles.items() if service.pod(role.pod).count > 1}
        known = self.roles.items()
        claims = {name: endpoint for endpoint, role in known for name in sorted(role.claimants)}
        likely = {role.likely: endpoint for endpoint, role in known if role.likely is not None}
        self.weights = dict.fromkeys(claims, CLAIMS) | dict.fromkeys(likely, LEADS)
        self.leads = claims | likely

    def of_type(self, pod_type: str) -> Iterator[tuple[EndpointSpec, Role]]:
        """Yield the endpoints of that pod type with their roles."""
        for spec in self._ledger.service.endpoints:
            if spec.pod == pod_type and spec.name in self.roles:
                yield spec, self.roles[spec.name]

    def task_of(self, name: str, endpoint: EndpointSpec) -> Task | None:
        """Return the task of the instance that has the role, if it may run."""
        return listening_task(self._ledger.pods.get(name), endpoint)

"""Holds which pod instances lead a service, so that planned stops can take the leaders last.

An endpoint with a `role` in svc.yml points at the *leader*, the instance that accepts the service's
writes. The scheduler regularly asks each instance whether it leads. Before each step of the core,
the answers for each such endpoint are summarized as its *role*, and passed to `set_roles`. So all
decisions of one step see the same roles.
"""

from collections.abc import Iterator, Mapping

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.task_records import Task
from holdfast.core.roles.leaders import listening_task
from holdfast.core.roles.role import EndpointRole
from holdfast.service.extra_model import EndpointSpec

LEADER_WEIGHT = 2
"""The stop weight of the instance that most likely leads. A heavier instance stops later."""

CLAIMANT_WEIGHT = 1
"""The stop weight of another instance that says that it leads. All others have the weight 0."""


class CurrentRoles:
    """The roles of a service's endpoints during one step of the core."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service, and its current svc.yml."""
        self.by_endpoint: Mapping[str, EndpointRole] = {}
        """The roles by endpoint name. A pod type with a single instance is left out, because no
        other instance could take the lead."""
        self.stop_weights: Mapping[str, int] = {}
        """The stop weight of each instance that leads or may lead, by instance name."""
        self.endpoint_by_leader: Mapping[str, str] = {}
        """For the same instances, the name of one endpoint that each leads or claims."""

    def set_roles(self, roles: Mapping[str, EndpointRole]) -> None:
        """Replace the roles. The keys of `roles` are endpoint names."""
        service = self._ledger.service
        self.by_endpoint = {
            name: role for name, role in roles.items() if service.pod(role.pod).count > 1
        }
        weights = {}
        endpoints = {}
        for endpoint, role in self.by_endpoint.items():
            for claimant in sorted(role.claimants):
                weights[claimant] = CLAIMANT_WEIGHT
                endpoints[claimant] = endpoint
        # Leading one endpoint takes precedence over a claim on any endpoint.
        for endpoint, role in self.by_endpoint.items():
            if role.likely_leader is not None:
                weights[role.likely_leader] = LEADER_WEIGHT
                endpoints[role.likely_leader] = endpoint
        self.stop_weights = weights
        self.endpoint_by_leader = endpoints

    def endpoints_of_type(self, pod_type: str) -> Iterator[tuple[EndpointSpec, EndpointRole]]:
        """Yield each endpoint of the pod type that has a role, together with that role."""
        for endpoint in self._ledger.service.endpoints:
            if endpoint.pod == pod_type and endpoint.name in self.by_endpoint:
                yield endpoint, self.by_endpoint[endpoint.name]

    def task_of(self, name: str, endpoint: EndpointSpec) -> Task | None:
        """Return the instance's task that listens on the endpoint; None if no such task may run."""
        return listening_task(self._ledger.pods.get(name), endpoint)

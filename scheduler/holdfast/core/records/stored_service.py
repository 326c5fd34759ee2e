"""Read-only protocols for the records of a service.

The core works on the ledger, which has the service's records in memory and changes with each step.
The API works on a view, which is an immutable snapshot of the service. Both satisfy these
protocols, so one function can answer the same question for the core and for the API.
"""

from collections.abc import Mapping
from typing import Protocol

from holdfast.core.records.adoption import Adoption
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import DestroyIntent, Pod, Retired
from holdfast.core.records.replicated import Replicas
from holdfast.core.records.sizes import SizeRequest
from holdfast.core.records.uninstall import Uninstalling
from holdfast.service.model import ServiceSpec


class InstanceRecords(Protocol):
    """The pod instances of a service, and their definitions, which are versions of svc.yml."""

    @property
    def service(self) -> ServiceSpec:
        """The target: the definition that the service should run."""

    @property
    def configs(self) -> Mapping[str, ServiceSpec]:
        """The target and each definition that an instance was launched with, by config id."""

    @property
    def pods(self) -> Mapping[str, Pod]:
        """The instances by name, such as `db-0`."""

    @property
    def retired(self) -> Mapping[str, Retired]:
        """The reservations that instances have left, and whose volumes are kept, by id."""


class StoredService(InstanceRecords, Protocol):
    """The instances and definitions of a service, with the other records that many rules read."""

    @property
    def deployed_config_id(self) -> str | None:
        """The config id of the last complete deployment of the service; None before the first."""

    @property
    def sizes(self) -> Mapping[str, SizeRequest]:
        """The sizes to which volumes are resized outside svc.yml, by keys like `db-0/data`."""

    @property
    def replicas(self) -> Replicas:
        """The replicated volumes, which are images in Ceph, and the state of their storages."""

    @property
    def uninstalling(self) -> Uninstalling | None:
        """The progress of the uninstall; None if the service is not being uninstalled."""

    @property
    def destroy_intents(self) -> Mapping[str, DestroyIntent]:
        """The permissions to destroy volumes, by volume id."""

    @property
    def moves(self) -> Mapping[str, Move]:
        """The last move of each instance to another agent, by instance name."""

    @property
    def adoption(self) -> Adoption | None:
        """The takeover of instances from dcos-commons or Marathon; None if none is under way."""

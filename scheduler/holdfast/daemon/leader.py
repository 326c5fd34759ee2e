"""What a scheduler has at hand when it is elected as the leader."""

import os
from dataclasses import dataclass

from holdfast.api.server.server import ApiServer
from holdfast.backup.records import RecordsArchive
from holdfast.core.events import Event
from holdfast.core.framework.config import Framework
from holdfast.daemon.options import Options
from holdfast.daemon.own_definition import OwnDefinition
from holdfast.daemon.refused_inputs import RefusedInputs
from holdfast.daemon.settings import Settings
from holdfast.daemon.standby import Prepared
from holdfast.daemon.upgrading import UpgradingStore
from holdfast.daemon.vitals import Monitor
from holdfast.drills.playground import Playground
from holdfast.engine.exit import Ending
from holdfast.mesos.access import Access
from holdfast.mesos.leader import LeaderDetector
from holdfast.netloc import netloc
from holdfast.notify.sender import Sender
from holdfast.state.zookeeper import ZooKeeperStore
from holdfast.storage.catalog import Catalog
from holdfast.zookeeper.client import parse_zk_address


def new_id() -> str:
    """Return an id for a task, a reservation, a volume or a command."""
    return os.urandom(16).hex()


@dataclass(frozen=True, slots=True)
class Leader:
    """The leading scheduler, with everything that was prepared while it waited to be elected.

    `scheduler` is its name in the records. `own` is None for a framework with many services, and
    if the scheduler's svc.yml was `refused`.
    """

    options: Options
    settings: Settings
    framework: Framework
    scheduler: str
    own: OwnDefinition | None
    store: ZooKeeperStore
    records: UpgradingStore
    detector: LeaderDetector
    access: Access
    agent_access: Access
    ending: Ending
    prepared: Prepared
    server: ApiServer
    sender: Sender | None
    monitor: Monitor
    storage: Catalog
    refused: RefusedInputs

    @property
    def many(self) -> bool:
        """Whether the framework has many services."""
        return self.options.multi is not None

    @property
    def archive(self) -> RecordsArchive | None:
        """The copies of the records, if the operator wants any."""
        known = self.prepared.repositories
        if known is None or not known.records:
            return None
        return RecordsArchive(known, self.framework.name)

    @property
    def url(self) -> str:
        """The address of the API."""
        scheme = "https" if self.options.api.tls else "http"
        return f"{scheme}://{netloc(self.options.host, self.options.port)}"

    @property
    def artifacts(self) -> str:
        """Where agents fetch files."""
        return f"{self.url}/v1/artifacts"

    @property
    def playground(self) -> Playground | None:
        if self.options.playground is None:
            return None
        zookeeper = parse_zk_address(self.options.zookeeper or self.framework.zookeeper)
        return Playground(self.options.playground.absolute(), zookeeper.hosts)

    def post(self, event: Event) -> None:
        """Queue an event for the engine. Thread-safe."""
        assert self.ending.engine is not None  # nothing is sent before its first cycle
        self.ending.engine.post(event)

"""The driver on a simulated agent. It runs the real steps of `holdfast.agent.ceph.rules.attach`."""

from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING

from holdfast.agent.ceph.rules import attach as steps
from holdfast.agent.ceph.rules.attachment import Attachment, attachment_of
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.contract.replicated import replicated_mounts
from tests.simulation.machine import Executor
from tests.simulation.parts.replicated.storage import Client, Pool, Write

if TYPE_CHECKING:
    from tests.simulation.parts.replicated.agent import StorageAgent


class Moment(StrEnum):
    """The points at which faults may wait to happen."""

    LOST = "lost"
    """The records say that the agent of an instance is unreachable."""
    FAILED_OVER = "failed_over"
    STOPPED = "stopped"
    SWITCHED = "switched"
    """These two are phases of a move. The rest are steps of an attach."""
    LAUNCHED = "launched"
    FENCED = "fenced"
    MAPPED = "mapped"
    FORMATTED = "formatted"
    MOUNTED = "mounted"


@dataclass(slots=True, eq=False)
class Mount:
    """A client since that virtual time, with the writes that are only in its machine's memory."""

    attachment: Attachment
    client: Client
    agent: StorageAgent
    pod: str
    since: float
    mounted: bool = False
    unsynced: list[bytes] = field(default_factory=list)

    def sync(self) -> Write:
        if self.agent.is_cut_from_storage or self.agent.frozen:
            return Write.WAITS
        result = self.client.send(self.unsynced)
        if result is not Write.WAITS:
            self.unsynced = []
        return result


def attachments_of(executor: Executor) -> list[Attachment]:
    volumes = (each["source"]["docker_volume"] for each in replicated_mounts(executor.info))
    return [
        attachment_of(v["name"], {p["key"]: p["value"] for p in v["driver_options"]["parameter"]})
        for v in volumes
    ]


class Driver:
    """A `Host` for one executor. `travel` lets time pass, and raises if the storage is cut off."""

    def __init__(self, agent: StorageAgent, pod: str, travel: Callable[[], None]) -> None:
        self.name = agent.hostname
        self.mounts: dict[str, Mount] = {}
        self._agent, self._pod, self._travel = agent, pod, travel
        self._world = agent.world

    def is_mounted(self, attachment: Attachment) -> bool:
        return attachment.name in self.mounts and self.mounts[attachment.name].mounted

    def prepare(self, attachment: Attachment) -> None:
        """A client that has no device yet neither reads nor writes."""

    def map(self, attachment: Attachment) -> str:
        self._reached(Moment.FENCED)
        self._travel()
        client = self._world.storage.cluster.connect(attachment.image)
        mount = Mount(attachment, client, self._agent, self._pod, self._world.clock.now)
        self.mounts[attachment.name] = self._world.judge.mounts[client] = mount
        self._reached(Moment.MAPPED)
        return client.address

    def format(self, attachment: Attachment) -> None:
        mount = self._written(attachment)
        self._world.judge.formatting(mount)
        content = mount.client.image.content
        content.formatted, content.writes = True, []
        self._reached(Moment.FORMATTED)

    def mount(self, attachment: Attachment, was_cut_off: bool) -> None:
        mount = self._written(attachment)
        if self._world.storage.begins_slow_replay(attachment.volume_id, self.name):
            raise StorageError(Fault.REPLAYING, "XFS still replays its log")
        if not mount.client.image.content.formatted:
            raise StorageError(Fault.DAMAGED, "the image has no file system")
        mount.mounted = mount.client.image.content.was_mounted = True
        self._world.log(f"{self.name} mounts {attachment.name} as {mount.client.address}")
        self._reached(Moment.MOUNTED)

    def _written(self, attachment: Attachment) -> Mount:
        self._travel()
        mount = self.mounts[attachment.name]
        if mount.sync() is not Write.ACCEPTED:
            raise StorageError(Fault.UNREACHABLE, "the device gives errors")
        return mount

    def release(self, attachment: Attachment) -> str | None:
        """A mount that cannot write what it has in memory stays, and tries again later."""
        mount = self.mounts.get(attachment.name)
        if mount is None or (mount.unsynced and mount.sync() is Write.WAITS):
            return None
        del self.mounts[attachment.name]
        mount.client.close()
        return mount.client.address

    def unmount(self) -> None:
        """Give all volumes back, as far as that is possible now."""
        for attachment in [mount.attachment for mount in self.mounts.values()]:
            address = self.release(attachment)
            if address is None or self._agent.is_cut_from_storage:
                continue
            try:
                steps.leave_claim(attachment.image, address, Pool(self._world.storage.cluster))
            except StorageError as error:
                self._world.log(f"{self.name} does not leave the claim: {error.text}")

    def _reached(self, moment: Moment) -> None:
        self._world.storage.reached(moment, self._pod, self.name)

"""A simulated storage cluster with one pool. `pool_contract.py` compares it with Ceph."""

import functools
import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, StrEnum, auto

from holdfast.agent.ceph.rules import claim as claims
from holdfast.agent.ceph.rules.claim import Claim
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.identity import is_another, why_displaced
from holdfast.agent.ceph.rules.state import HostCopy, ImageState, PoolState, Snapshot
from tests.simulation.clock import START, Clock

COPIES = {"host-1": "zone-1", "host-2": "zone-2", "store": "zone-far"}
"""Each of these hosts has a whole copy. So the agents of zone-0 have none near them."""

CEPHS_OWN_SECONDS = 3600.0

OLD_MAP_SECONDS = 60.0
"""For so long a primary OSD may not know of a block, unless `after_fence` tells it. Clients that
read from replicas do not."""

decode = functools.lru_cache(256)(claims.decode)


class Trouble(StrEnum):
    """What is wrong with the cluster for a while."""

    AWAY = "away"
    HANGS = "hangs"
    """Its monitors answer, but some placement groups are inactive."""
    FULL = "full"
    DEGRADED = "degraded"
    UNFIT = "unfit"


class Write(Enum):
    ACCEPTED = auto()
    REFUSED = auto()
    WAITS = auto()


@dataclass(slots=True)
class Content:
    """`was_mounted`: its file system may have somebody's data. `policy`: the key of its files.
    While their encrypted folder is away, that key is in `hidden`."""

    formatted: bool = False
    was_mounted: bool = False
    writes: list[bytes] = field(default_factory=list)
    policy: str = ""
    hidden: str = ""

    def copy(self) -> Content:
        return replace(self, writes=list(self.writes))


@dataclass(slots=True, eq=False)
class Image:
    name: str
    id: str
    size_mb: int
    content: Content = field(default_factory=Content)
    parent: str | None = None
    snapshots: dict[str, tuple[Snapshot, Content]] = field(default_factory=dict)
    storage: str = ""


class Watch:
    """Is told what happens in the cluster, just before it does."""

    def writing(self, client: Client) -> None: ...
    def blocking(self, client: Client) -> None: ...
    def removing(self, image: Image, claim: Claim | None) -> None: ...
    def taking(self, image: Image, snapshot: str) -> None: ...
    def cloning(self, image: Image, snapshot: str, made: Image) -> None: ...
    def dropping(self, image: Image, snapshot: str) -> None: ...


class Cluster:
    """`troubles` and `lost_zones` have the virtual time at which each ends."""

    def __init__(self, clock: Clock, watch: Watch) -> None:
        self.images: dict[str, Image] = {}
        self.remembered: dict[str, str] = {}
        """The list of volumes, each with the class that has entered it."""
        self.trash: dict[str, Image] = {}
        self.ids = (f"id{number}" for number in itertools.count(1))
        self.claims: dict[str, tuple[bytes, int]] = {}
        self.blocklist: dict[str, float] = {}
        self.old_maps: dict[str, float] = {}
        """By blocked address, the virtual time until which an OSD still takes its writes."""
        self.clients: dict[str, Client] = {}
        self.troubles: dict[Trouble, float] = {}
        self.lost_zones: dict[str, float] = {}
        self.apart = False
        """Whether each class lists only the images that were made through it."""
        self.watch, self.versions = watch, itertools.count(1)
        self._clock, self._skipped = clock, 0.0

    @property
    def now(self) -> float:
        return START + self._clock.now + self._skipped

    def skip(self, seconds: float) -> None:
        """So much time passes for the blocklist, and for nothing else."""
        self._skipped += seconds

    def has(self, trouble: Trouble) -> bool:
        return self._clock.now < self.troubles.get(trouble, 0.0)

    def zones(self) -> list[str]:
        """Return those that have a current copy."""
        return [z for z in COPIES.values() if self._clock.now >= self.lost_zones.get(z, 0.0)]

    @property
    def is_active(self) -> bool:
        return not self.has(Trouble.AWAY) and not self.has(Trouble.HANGS) and len(self.zones()) > 1

    def blocked_for(self, address: str) -> float:
        return max(0.0, self.blocklist.get(address, 0.0) - self.now)

    def refuses_for(self, address: str) -> float:
        """As `blocked_for`, but 0 while an OSD has a map without the block."""
        is_known = self._clock.now >= self.old_maps.get(address, 0.0)
        return self.blocked_for(address) if is_known else 0.0

    def blocklist_add(self, address: str, seconds: float) -> None:
        """As in Ceph, this reports no error and changes nothing if there is an entry."""
        if not self.blocked_for(address):
            self.blocklist[address] = self.now + seconds
            self.old_maps[address] = self._clock.now + OLD_MAP_SECONDS

    def remove_short_entries(self) -> None:
        """An operator does so, since a fence cannot prolong them."""
        for address in [a for a in self.blocklist if self.blocked_for(a) <= CEPHS_OWN_SECONDS]:
            del self.blocklist[address]

    def connect(self, image: str) -> Client:
        if image not in self.images:
            raise StorageError(Fault.MISSING, f"the image {image} does not exist")
        client = Client(self, self.images[image], f"client/{len(self.clients) + 1}")
        self.clients[client.address] = client
        return client


@dataclass(slots=True, eq=False)
class Client:
    """It is `closed` once it is known to have no write under way."""

    cluster: Cluster
    image: Image
    address: str
    closed: bool = False

    def send(self, writes: Sequence[bytes]) -> Write:
        cluster = self.cluster
        if not cluster.is_active or cluster.has(Trouble.FULL):
            return Write.WAITS
        is_gone = cluster.images.get(self.image.name) is not self.image
        if is_gone or cluster.refuses_for(self.address):
            return Write.REFUSED
        cluster.watch.writing(self)
        self.image.content.writes += writes
        return Write.ACCEPTED

    def write(self, data: bytes) -> bool:
        return self.send([data]) is Write.ACCEPTED

    def read(self, length: int) -> bytes:
        return self.image.content.writes[-1][:length]

    def close(self) -> None:
        self.closed = True


class Pool:
    """A `ManagedPool`. `travel` is the way of each call to the cluster: it may take long."""

    name, storage = "pool", "fast"

    def __init__(self, cluster: Cluster, travel: Callable[[], None] = lambda: None) -> None:
        self._cluster, self._travel = cluster, travel

    def _monitors(self) -> Cluster:
        self._travel()
        if self._cluster.has(Trouble.AWAY):
            raise StorageError(Fault.UNREACHABLE, "no monitor answers")
        return self._cluster

    def _disks(self, needs_room: bool = False) -> Cluster:
        cluster = self._monitors()
        if not cluster.is_active:
            raise StorageError(Fault.UNREACHABLE, "the pool does not answer")
        if needs_room and cluster.has(Trouble.FULL):
            raise StorageError(Fault.REFUSED, "the pool is full")
        return cluster

    def _existing(self, image: str, needs_room: bool = False) -> Image:
        found = self._disks(needs_room).images.get(image)
        if found is None:
            raise StorageError(Fault.MISSING, f"the image {image} does not exist")
        return found

    def _claim(self, image: str) -> tuple[Claim | None, int]:
        data, version = self._cluster.claims.get(image, (None, 0))
        return data and decode(data), version

    def read_claim(self, image: str) -> tuple[Claim | None, int]:
        self._disks()
        return self._claim(image)

    def write_claim(self, image: str, claim: Claim, version: int) -> bool:
        cluster = self._disks(needs_room=True)
        if cluster.claims.get(image, (None, 0))[1] != version:
            return False
        cluster.claims[image] = claim.encode(), next(cluster.versions)
        return True

    def has_image(self, image: str) -> bool:
        return image in self._disks().images

    def image_id(self, image: str) -> str | None:
        found = self._disks().images.get(image)
        return found and found.id

    def is_in_trash(self, image_id: str) -> bool:
        return image_id in self._cluster.trash

    def name_of(self, image_id: str) -> str | None:
        return next((name for name, i in self._cluster.images.items() if i.id == image_id), None)

    def block(self, address: str, seconds: float) -> None:
        cluster = self._monitors()
        cluster.watch.blocking(cluster.clients[address])
        cluster.blocklist_add(address, seconds)

    def blocked_for(self, address: str) -> float:
        return self._monitors().blocked_for(address)

    def after_fence(self, image: str, addresses: Sequence[str]) -> None:
        cluster = self._disks()
        for address in addresses:
            cluster.old_maps.pop(address, None)

    def state(self) -> PoolState:
        cluster = self._monitors()
        zones, full = cluster.zones(), cluster.has(Trouble.FULL)
        copies = min(len(zones), 2 if cluster.has(Trouble.DEGRADED) else 3)
        return PoolState(
            *("cluster", "pool", "holdfast", ("10.9.0.1",), 3),
            copies_for_writes=1 if cluster.has(Trouble.UNFIT) else 2,
            failure_domain="zone",
            groups=32,
            degraded=8 * (3 - copies),
            inactive=0 if cluster.is_active else 4,
            fewest_copies=copies,
            used=1.0 if full else 0.1,
            free_mb=0 if full else 90_000,
            full=full,
            hosts=tuple(HostCopy(host, z, (), float(z in zones)) for host, z in COPIES.items()),
            zones={zone: float(zone in zones) for zone in COPIES.values()},
        )

    def names(self, prefix: str) -> list[str]:
        cluster = self._disks()
        seen = (
            i for i in cluster.images.values() if i.storage == self.storage or not cluster.apart
        )
        return sorted(each.name for each in seen if each.name.startswith(prefix))

    def remembered(self, prefix: str, names: Sequence[str]) -> list[str]:
        cluster = self._disks()
        cluster.remembered |= dict.fromkeys(names, self.storage)
        own = (n for n, of in cluster.remembered.items() if of == self.storage or not cluster.apart)
        return sorted(name for name in own if name.startswith(prefix))

    def image(self, image: str) -> ImageState:
        found, (claim, _) = self._disks().images.get(image), self._claim(image)
        if found is None or is_another(claim, found.id):
            displaced = why_displaced(self, image, claim, found and found.id)
            return ImageState(claim, found and found.size_mb, displaced=displaced)
        snapshots = tuple(each for each, _ in found.snapshots.values())
        return ImageState(claim, found.size_mb, snapshots, found.parent is not None)

    def create(self, image: str, size_mb: int) -> None:
        cluster = self._disks(needs_room=True)
        made = Image(image, next(cluster.ids), size_mb, storage=self.storage)
        cluster.images.setdefault(image, made)

    def clone(self, image: str, parent: str, snapshot: str) -> None:
        source = self._existing(parent, needs_room=True)
        if snapshot not in source.snapshots:
            raise StorageError(Fault.MISSING, f"{parent} has no snapshot {snapshot}")
        taken, content = source.snapshots[snapshot]
        made = Image(image, next(self._cluster.ids), taken.size_mb, content.copy(), parent)
        made.storage = self.storage
        if image not in self._cluster.images:
            self._cluster.watch.cloning(source, snapshot, made)
            self._cluster.images[image] = made

    def flatten(self, image: str) -> None:
        self._existing(image, needs_room=True).parent = None

    def grow(self, image: str, size_mb: int) -> None:
        found = self._existing(image, needs_room=True)
        found.size_mb = max(found.size_mb, size_mb)

    def snapshot_names(self, image: str) -> list[str]:
        found = self._cluster.images.get(image)
        return list(found.snapshots) if found else []

    def take_snapshot(self, image: str, name: str) -> None:
        found = self._existing(image, needs_room=True)
        if name not in found.snapshots:
            self._cluster.watch.taking(found, name)
            taken = Snapshot(name, self._cluster.now, found.size_mb)
            found.snapshots[name] = taken, found.content.copy()

    def remove_snapshot(self, image: str, name: str) -> None:
        found = self._disks().images.get(image)
        if found is not None and name in found.snapshots:
            self._cluster.watch.dropping(found, name)
            del found.snapshots[name]

    def remove(self, image: str) -> None:
        images = self._disks().images
        if any(each.parent == image for each in images.values()):
            raise StorageError(Fault.REFUSED, f"a clone still needs {image}")
        if image in images:
            self._cluster.watch.removing(images[image], self._claim(image)[0])
            del images[image]
        self._cluster.remembered.pop(image, None)

"""What other services and installations do in the same pool."""

from dataclasses import replace

from holdfast.agent.ceph.rules import manage
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.claim import Owner, image_name
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import change_claim, fence
from tests.simulation.parts.replicated.storage import Cluster, Content, Image, Pool
from tests.simulation.world import NEIGHBOUR


def make_volume(cluster: Cluster, id_: str, service: str, pod: str) -> list[bytes]:
    """Another framework has a volume with data for that instance. Return the data."""
    pool, image = Pool(cluster), image_name(service, id_)
    manage.change(pool, service, ask.Create(id_, Owner(service, NEIGHBOUR, pod, "data"), 1000, 3))
    change_claim(pool, image, lambda claim: replace(claim, formatted=True))
    cluster.images[image].content = Content(True, True, [f"data of {id_}".encode()])
    return cluster.images[image].content.writes


def take_over(cluster: Cluster, id_: str, service: str) -> None:
    """Another installation with the same name adopts the volume, and has used it for a moment."""
    pool, image = Pool(cluster), image_name(service, id_)
    manage.change(pool, service, ask.Adopt(id_, NEIGHBOUR))
    claim = change_claim(pool, image, lambda c: replace(c, epoch=c.epoch + 1, launch="of another"))
    try:
        fence(pool, image, claim.clients)
    except StorageError as error:  # a short entry stands in its way, so it has not used the volume
        if error.fault is not Fault.NOT_FENCED:
            raise


def import_older(cluster: Cluster, name: str) -> None:
    """An administrator moves the image to the trash, and imports an early copy under its name."""
    own = cluster.images[name]
    cluster.trash[own.id] = own
    early = Content(True, True, own.content.writes[:1])
    cluster.images[name] = Image(name, next(cluster.ids), own.size_mb, early)

"""Images and snapshots on Ceph: the port `ManagedPool`."""

from __future__ import annotations

import shlex
from contextlib import contextmanager, suppress
from datetime import timezone
from typing import Any, Iterator, Sequence

from holdfast.agent.ceph.connection import explained
from holdfast.agent.ceph.names import FOR_BACKUP
from holdfast.agent.ceph.pool import FULL_FORCE, CephPool
from holdfast.agent.ceph.pool_state import pool_state
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import LEAST_BLOCK_SECONDS
from holdfast.agent.ceph.rules.identity import is_another, why_displaced
from holdfast.agent.ceph.rules.state import ImageState, PoolState, Snapshot

import rados  # isort: skip  # `connection` tells what to do if they are missing
import rbd  # isort: skip

FEATURES = rbd.RBD_FEATURE_LAYERING | rbd.RBD_FEATURE_DEEP_FLATTEN
"""With `exclusive-lock` the next client would break a dead one's lock, and block it for an hour."""
_FORBIDDEN = {
    "journaling": rbd.RBD_FEATURE_JOURNALING,
    "fast-diff": rbd.RBD_FEATURE_FAST_DIFF,
    "object-map": rbd.RBD_FEATURE_OBJECT_MAP,
    "exclusive-lock": rbd.RBD_FEATURE_EXCLUSIVE_LOCK,
}
"""The others need the last one."""

VOLUMES = "holdfast.volumes"
"""The object whose keys are the list of volumes. To list all objects of a pool takes too long."""
_PAGE = 500


class ManagedCephPool(CephPool):
    def state(self) -> PoolState:
        link = self.connection
        answer = link.ask_manager("pg ls-by-pool", poolstr=link.pool)
        reports = answer.get("pg_stats", ()) if isinstance(answer, dict) else ()
        return pool_state(link.ask, reports, link.pool, link.user)

    def names(self, prefix: str) -> list[str]:
        with explained("list the images"):
            return sorted(name for name in rbd.RBD().list(self.objects) if name.startswith(prefix))

    def remembered(self, prefix: str, names: Sequence[str]) -> list[str]:
        known: list[str] = []
        with explained("read the list of volumes"), suppress(rados.ObjectNotFound):
            while page := self._remembered_after(known[-1] if known else "", prefix):
                known += page
        if new := tuple(sorted(set(names).difference(known))):
            with explained("write the list of volumes"), rados.WriteOpCtx() as operation:
                self.objects.set_omap(operation, new, (b"1",) * len(new))
                self.objects.operate_write_op(operation, VOLUMES, flags=FULL_FORCE)
        return sorted(name for name in (*known, *new) if name.startswith(prefix))

    def _remembered_after(self, last: str, prefix: str) -> list[str]:
        with rados.ReadOpCtx() as operation:
            found, _ = self.objects.get_omap_vals(operation, last, prefix, _PAGE)
            self.objects.operate_read_op(operation, VOLUMES)
            return [name for name, _ in found]

    def image(self, image: str) -> ImageState:
        """The claim is read first: the image of a complete claim existed before it."""
        claim, unreadable = None, ""
        try:
            claim, _ = self.read_claim(image)
        except StorageError as error:
            if error.fault is not Fault.DAMAGED:
                raise
            unreadable = error.text
        with explained(f"open the image {image}"):
            try:
                opened = rbd.Image(self.objects, image, read_only=True)
            except rbd.ImageNotFound:
                displaced = why_displaced(self, image, claim, None)
                return ImageState(claim, None, unreadable=unreadable, displaced=displaced)
            with opened:
                size, flaw = opened.size() >> 20, self._flaw(image, opened.features())
                if is_another(claim, opened.id()):
                    displaced = why_displaced(self, image, claim, opened.id())
                    return ImageState(claim, size, displaced=displaced, flaw=flaw)
                snapshots = tuple(
                    Snapshot(each["name"], _taken_at(opened, each["id"]), each["size"] >> 20)
                    for each in _snapshots(opened)
                )
                return ImageState(claim, size, snapshots, _has_parent(opened), unreadable, "", flaw)

    def _flaw(self, image: str, features: int) -> str:
        found = " ".join(name for name, bit in _FORBIDDEN.items() if features & bit)
        return found and (
            "its image has the feature exclusive-lock, with which Ceph blocks a former client for"
            f" only an hour. Type `rbd feature disable {self.name}/{image} {found}`"
        )

    def create(self, image: str, size_mb: int) -> None:
        with explained(f"create the image {image}"), suppress(rbd.ImageExists):
            rbd.RBD().create(self.objects, image, size_mb << 20, features=FEATURES)

    def clone(self, image: str, parent: str, snapshot: str) -> None:
        with explained(f"clone {parent}@{snapshot}"), suppress(rbd.ImageExists):
            rbd.RBD().clone(self.objects, parent, snapshot, self.objects, image, features=FEATURES)

    def flatten(self, image: str) -> None:
        with self._opened(image, f"copy the data into the clone {image}") as opened:
            if _has_parent(opened):
                opened.flatten()

    def grow(self, image: str, size_mb: int) -> None:
        with self._opened(image, f"grow the image {image}") as opened:
            if opened.size() < size_mb << 20:
                opened.resize(size_mb << 20, allow_shrink=False)

    def snapshot_names(self, image: str) -> list[str]:
        with self._opened(image, f"list the snapshots of {image}") as opened:
            return [each["name"] for each in _snapshots(opened)]

    def take_snapshot(self, image: str, name: str) -> None:
        """A client that has not heard of a snapshot writes into it. Ceph tells those that watch
        the image, and fails if one does not answer. But it drops a silent one after 30 s."""
        with self._opened(image, f"take a snapshot of {image}") as opened:
            if any(each["name"] == name for each in _snapshots(opened)):
                return
            if error := self._silent_client(image):
                raise error
            try:
                opened.create_snap(name)
            except rbd.Timeout:
                raise StorageError(
                    Fault.UNREACHABLE,
                    f"cannot take a snapshot of {image}: Ceph, or the agent that has it mounted,"
                    " does not answer",
                ) from None
            if error := self._silent_client(image):
                opened.remove_snap(name)
                raise error

    def _silent_client(self, image: str) -> StorageError | None:
        """Return the error if the claim names a client that may write, and does not watch."""
        claim, _ = self.read_claim(image)
        if claim is None:
            return None
        silent = set(claim.clients).difference(self.watchers(image).values())
        if all(self.blocked_for(address) >= LEAST_BLOCK_SECONDS for address in silent):
            return None
        return StorageError(
            Fault.UNREACHABLE,
            f"cannot take a snapshot of {image}: its client on {claim.host} does not answer, and"
            " could change the snapshot if it returned. It is taken when that agent is back, or"
            f" {claim.owner.pod} has started on the volume again",
        )

    def remove_snapshot(self, image: str, name: str) -> None:
        if self.has_image(image):
            with self._opened(image, f"remove {image}@{name}") as opened:
                if any(each["name"] == name for each in _snapshots(opened)):
                    self._refuse_protected(opened, image, [name])
                    opened.remove_snap(name)

    def image_id(self, image: str) -> str | None:
        """Only an image that opens counts. A clone without its parent does not, and is removed."""
        with explained(f"open the image {image}"):
            try:
                with rbd.Image(self.objects, image, read_only=True) as opened:
                    return str(opened.id())
            except rbd.ImageNotFound:
                return None

    def remove(self, image: str) -> None:
        for copy in self.names(f"{image}.{FOR_BACKUP}"):  # of a backup whose agent was lost
            self.remove(copy)
        if (id_ := self.image_id(image)) is not None:
            with self._opened(image, f"remove the snapshots of {image}") as opened:
                self._refuse_cloned(opened, image)
                snapshots = [each["name"] for each in _snapshots(opened)]
                self._refuse_protected(opened, image, snapshots)
                for name in snapshots:
                    opened.remove_snap(name)
        # Also without a header: an interrupted removal leaves the name behind.
        with explained(f"remove the image {image}"), suppress(rbd.ImageNotFound):
            self._create_trash()
            try:
                rbd.RBD().remove(self.objects, image)
                if id_ is not None and self.is_in_trash(id_):
                    self._remove_from_trash(image, id_)
            except rbd.ImageBusy:
                clients = ", ".join(self.watchers(image).values()) or "a client"
                text = f"cannot remove the image {image}: {clients} has it open"
                raise StorageError(Fault.REFUSED, text) from None
        if self.has_image(image) or (id_ and self.is_in_trash(id_)):
            # Ceph reports some failures as "not found".
            text = (
                f"Ceph has not removed {image}. `rbd rm {self.connection.pool}/{image}` tells why"
            )
            raise StorageError(Fault.REFUSED, text)
        with explained("write the list of volumes"), rados.WriteOpCtx() as operation:
            self.objects.remove_omap_keys(operation, (image,))
            with suppress(rados.ObjectNotFound):
                self.objects.operate_write_op(operation, VOLUMES, flags=FULL_FORCE)

    def _remove_from_trash(self, image: str, id_: str) -> None:
        """A pool's own `rbd_move_to_trash_on_remove` overrides that of the client."""
        try:
            rbd.RBD().trash_remove(self.objects, id_, force=True)
        except rbd.ImageBusy:
            rbd.RBD().trash_restore(self.objects, id_, image)  # so that the next try finds it
            raise

    def _refuse_cloned(self, opened: Any, image: str) -> None:
        """A scheduler gives the clones of its volumes their own copy, and nobody else's."""
        clones = sorted(opened.list_descendants(), key=lambda each: str(each["image"]))
        for each in clones:
            place = "/".join(filter(None, (each["pool"], each["pool_namespace"])))
            spec, id_ = shlex.quote(f"{place}/{each['image']}"), f"{place}/{each['id']}"
            if each["trash"]:
                remedy = f"It is in the trash. To give it up, type `rbd trash rm {id_}`"
            elif place != self.name or self.read_claim(each["image"])[0] is None:
                remedy = f"It is no volume. To give it its own copy, type `rbd flatten {spec}`"
            else:
                continue
            text = f"the clone {each['image']} still needs the data of {image}. {remedy}"
            raise StorageError(Fault.REFUSED, text)
        if clones:
            raise StorageError(
                Fault.REFUSED,
                f"the clone {clones[0]['image']} still needs the data of {image}. It is removed"
                " when the clone has its own copy",
            )

    def _refuse_protected(self, opened: Any, image: str, snapshots: list[str]) -> None:
        for name in filter(opened.is_protected_snap, snapshots):
            spec = shlex.quote(f"{self.name}/{image}@{name}")
            raise StorageError(
                Fault.REFUSED,
                f"somebody has protected the snapshot {name}. If it is no longer needed, type `rbd"
                f" snap unprotect {spec}`, after `rbd flatten` for each of its clones",
            )

    def _create_trash(self) -> None:
        """A removal passes through this object, which librbd cannot create in a full pool."""
        with rados.WriteOpCtx() as operation:
            operation.new(rados.LIBRADOS_CREATE_IDEMPOTENT)
            self.objects.operate_write_op(operation, "rbd_trash", flags=FULL_FORCE)

    @contextmanager
    def _opened(self, image: str, doing: str) -> Iterator[Any]:
        with explained(doing), rbd.Image(self.objects, image) as opened:
            yield opened


def _snapshots(opened: Any) -> list[dict[str, Any]]:
    """A removed snapshot stays in the trash of its image while a clone needs it."""
    found = opened.list_snaps()
    return [each for each in found if each["namespace"] == rbd.RBD_SNAP_NAMESPACE_TYPE_USER]


def _taken_at(opened: Any, snapshot_id: int) -> float:
    return float(opened.get_snap_timestamp(snapshot_id).replace(tzinfo=timezone.utc).timestamp())


def _has_parent(opened: Any) -> bool:
    try:
        opened.parent_id()
    except rbd.ImageNotFound:
        return False
    return True

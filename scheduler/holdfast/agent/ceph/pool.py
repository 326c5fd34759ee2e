"""Claims and the blocklist on Ceph: the port `Pool`."""

from __future__ import annotations

import errno
import re
from datetime import datetime
from typing import Sequence

from holdfast.agent.ceph.connection import Connection, error_of, explained
from holdfast.agent.ceph.groups import one_in_each_group
from holdfast.agent.ceph.processes import wait
from holdfast.agent.ceph.rules.claim import Claim, decode
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import LEAST_BLOCK_SECONDS

import rados  # isort: skip  # `connection` tells what to do if they are missing
import rbd  # isort: skip

MOST_CLAIM_BYTES = 1 << 16
IN_FORCE_SECONDS = 10.0
FENCE_OBJECTS = "fence."

_OVERTAKEN = (errno.EEXIST, errno.ENOENT, errno.ERANGE, errno.EOVERFLOW)
FULL_FORCE = 128
"""LIBRADOS_OPERATION_FULL_FORCE, which the bindings do not name: write also in a full pool."""


def claim_object(image: str) -> str:
    return f"claim.{image}"


class CephPool:
    """Images have no `exclusive-lock`. So Ceph blocks no client by itself, and there is no lock."""

    def __init__(self, connection: Connection, storage: str = "CLASS") -> None:
        self.connection, self.objects = connection, connection.objects
        self.name, self.storage = connection.pool, storage

    def read_claim(self, image: str) -> tuple[Claim | None, int]:
        with explained(f"read the claim of {image}"):
            try:
                content = self.objects.read(claim_object(image), MOST_CLAIM_BYTES)
            except rados.ObjectNotFound:
                return None, 0
        try:
            return decode(content), self.objects.get_last_version()
        except (ValueError, RecursionError) as error:
            text = f"the object {claim_object(image)} cannot be read: {error}"
            raise StorageError(Fault.DAMAGED, text) from None

    def write_claim(self, image: str, claim: Claim, version: int) -> bool:
        with explained(f"write the claim of {image}"), rados.WriteOpCtx() as operation:
            if version:
                operation.assert_version(version)
            else:
                operation.new(rados.LIBRADOS_CREATE_EXCLUSIVE)
            operation.write_full(claim.encode())
            try:
                self.objects.operate_write_op(operation, claim_object(image), flags=FULL_FORCE)
            except rados.Error as error:
                if error.errno in _OVERTAKEN:
                    return False
                raise
        return True

    def has_image(self, image: str) -> bool:
        return self.image_id(image) is not None

    def image_id(self, image: str) -> str | None:
        """It asks as the kernel's driver does. To open the image would take ten times as long."""
        with explained(f"open the image {image}"):
            try:
                id_ = self.objects.execute(f"rbd_id.{image}", "rbd", "get_id", b"")[1][4:].decode()
                self.objects.stat(f"rbd_header.{id_}")
            except rados.ObjectNotFound:
                return None
        return str(id_)

    def is_in_trash(self, image_id: str) -> bool:
        with explained("look into the trash"):
            try:
                return bool(rbd.RBD().trash_get(self.objects, image_id)["source"] != "REMOVING")
            except rbd.ImageNotFound:
                return False

    def name_of(self, image_id: str) -> str | None:
        with explained("list the images"):
            found = (each for each in rbd.RBD().list2(self.objects) if each["id"] == image_id)
            return next((str(each["name"]) for each in found), None)

    def size_of(self, image_id: str) -> int | None:
        """Return the bytes of the image, whatever its name is now; None if it does not exist."""
        with explained(f"open the image with the id {image_id}"):
            try:
                with rbd.Image(self.objects, image_id=image_id, read_only=True) as opened:
                    return int(opened.size())
            except rbd.ImageNotFound:
                return None

    def watchers(self, image: str) -> dict[int, str]:
        """Return the addresses of the clients that have the image open, by their ids."""
        with explained(f"list the clients of {image}"):
            try:
                with rbd.Image(self.objects, image, read_only=True) as opened:
                    return {each["id"]: each["addr"] for each in opened.watchers_list()}
            except rbd.ImageNotFound:
                return {}

    def block(self, address: str, seconds: float) -> None:
        """Ceph never prolongs an entry. Nor is a short one removed here: a launch that stalls
        between removing and adding would free a client that a later launch takes for blocked."""
        self.connection.ask("osd blocklist", blocklistop="add", addr=address, expire=float(seconds))
        if 0 < (left := self.blocked_for(address)) < min(seconds / 2, LEAST_BLOCK_SECONDS):
            raise StorageError(
                Fault.NOT_FENCED,
                f"the former client has a blocklist entry that ends in {left:.0f} s, and Ceph does"
                f" not prolong it. Wait for its end, or type `ceph osd blocklist rm {address}`",
            )

    def blocked_for(self, address: str) -> float:
        """The cluster's time is that of its latest map, and adding an entry makes a new one."""
        osd_map = self.connection.ask("osd dump")
        until = osd_map["blocklist"].get(address)
        return max(_time(until) - _time(osd_map["modified"]), 0.0) if until else 0.0

    def after_fence(self, image: str, addresses: Sequence[str]) -> None:
        """Only the primary OSD of a placement group refuses a write, and only if it has the map
        with the block. The next client reads from replicas, so it would not bring that map there.

        So each group gets a write from here. The primary takes it only with a map as new as this
        client's, and answers when all replicas have it, after all that it has taken before. A
        group that is split off or merged later begins with a newer map.
        """
        with explained("get the map with the blocklist"):
            status = self.connection.cluster.wait_for_latest_osdmap()
        writes = {} if status else write_to_each_group(self.connection, FULL_FORCE)
        if status or not wait(
            lambda: set(addresses).isdisjoint(self.watchers(image).values()), IN_FORCE_SECONDS
        ):
            text = f"the OSDs do not confirm that they block the former client of {image}"
            raise StorageError(Fault.NOT_FENCED, f"{text}. Look at `ceph status`")
        for write in writes.values():
            write.wait_for_complete_and_cb()
            if (result := write.get_return_value()) < 0:
                raise error_of(-result, "tell all OSDs of the block")


def write_to_each_group(link: Connection, flags: int = 0) -> dict[str, rados.Completion]:
    """Send a write to each placement group of the pool, and return them by their objects."""

    def send(name: str) -> rados.Completion:
        with rados.WriteOpCtx() as operation:
            operation.write_full(b"fence")
            return link.objects.operate_aio_write_op(operation, name, flags=flags)

    pools = {each["pool_name"]: each for each in link.ask("osd dump")["pools"]}
    names = one_in_each_group(FENCE_OBJECTS, pools[link.pool]["pg_num"])
    with explained(f"write to the pool {link.pool}"):
        return {name: send(name) for name in names}


def _time(text: str) -> float:
    """Ceph writes an offset such as +0100, which Python before 3.11 reads only with a colon."""
    return datetime.fromisoformat(re.sub(r"(?<=[+-]\d\d)(?=\d\d$)", ":", text)).timestamp()

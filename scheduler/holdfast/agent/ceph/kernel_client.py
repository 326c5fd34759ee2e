"""Makes an image a block device with the kernel's driver."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Callable, Mapping

from holdfast.agent.ceph.files import has_long_key
from holdfast.agent.ceph.places import log
from holdfast.agent.ceph.processes import run
from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.settings import location, protocol_in

TOOLS = {"rbd": "ceph-common"}
"""With their Debian packages."""
BUS = Path("/sys/bus/rbd")
LEAST_KERNEL = (5, 1)
"""It brought `deep-flatten`."""
NEAR_READS_SINCE = (5, 8)
MODES_SINCE = (5, 11)
LONG_KEYS_SINCE = (7, 0)
END_SECONDS = 10.0

_V1 = re.compile(r"v1:((?:\[[^]]*\]|[^:,\s]*):\d+)")


def kernel() -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))


def why_unusable() -> str:
    """Return why this machine cannot use the kernel's driver; "" if it can."""
    if kernel() < LEAST_KERNEL:
        return f"the kernel is older than {'.'.join(map(str, LEAST_KERNEL))}"
    try:
        if not BUS.exists():
            run("modprobe", "rbd", "single_major=Y", seconds=END_SECONDS)
    except StorageError:
        return "the kernel has no module rbd"
    return ""


def why_not_with(keyring: Path, release: tuple[int, ...]) -> str:
    """Return why the kernel's driver cannot log in with that key; "" if it can."""
    if release >= LONG_KEYS_SINCE or not has_long_key(keyring.read_text(errors="replace")):
        return ""
    since = ".".join(map(str, LONG_KEYS_SINCE))
    return f"the key of storage {keyring.stem} has the type aes256k, which needs Linux {since}"


def why_not_to(monitors: str, conf: str, release: tuple[int, ...]) -> str:
    """Return why the kernel's driver cannot speak the protocol that is needed; "" if it can."""
    if release >= MODES_SINCE or not (protocol_in(conf) or _lack_v1(monitors)):
        return ""
    what = "`ms_mode` in the conf" if protocol_in(conf) else "a cluster without the protocol v1"
    return f"{what} needs Linux {'.'.join(map(str, MODES_SINCE))}"


def v1_monitors(monitors: str, conf: str) -> list[str]:
    """Return HOST:PORT of each monitor if the kernel's driver would use the protocol v1."""
    return _V1.findall(monitors) if protocol_in(conf) in ("", "legacy") else []


def _lack_v1(monitors: str) -> bool:
    return "v1:" not in monitors and "v2:" in monitors


def map_options(wanted: Attachment, release: tuple[int, ...], conf: str = "") -> str:
    """With `noshare` the image has a client of its own, so a fence hits no other volume.

    A protocol that `conf` chooses in `rbd_default_map_options` stays: it may be the encrypted one.
    """
    options = ["noshare"]
    if _lack_v1(wanted.monitors) and not protocol_in(conf):
        options.append("ms_mode=prefer-crc")
    if (places := location(wanted)) and release >= NEAR_READS_SINCE:
        where = "|".join(f"{kind}:{name}" for kind, name in places)
        options += ["read_from_replica=localize", f"crush_location={where}"]
    if not Path("/run/udev/control").exists():
        options.append("noudev")
    return ",".join(options)


class KernelClient:
    KIND = "kernel"

    def __init__(self, folder: Path) -> None:
        self._folder, self._record = folder, folder / "device"

    def start(self, wanted: Attachment, watchers: Callable[[], Mapping[int, str]]) -> str:
        """Return the client's address, which must be one of the image's `watchers`."""
        conf = self._folder / "ceph.conf"
        options = map_options(wanted, kernel(), conf.read_text())
        output = run(
            "rbd",
            "device",
            "map",
            "--conf",
            conf,
            "--id",
            wanted.user,
            "--options",
            options,
            f"{wanted.pool}/{wanted.image}",
        )
        found = re.search(r"^/dev/rbd\d+$", output, re.MULTILINE)
        if found is None:
            raise StorageError(Fault.AGENT, f"`rbd device map` named no device: {output[-200:]}")
        address = _address(found[0])
        self._record.write_text(f"{found[0]} {address}")
        if address is None or address not in watchers().values():
            raise StorageError(Fault.AGENT, f"Ceph does not list the new client of {wanted.image}")
        return address

    def device(self) -> str | None:
        """The number of a device is used again, and its client's address is not."""
        if not self._record.exists():
            return None
        device, _, address = self._record.read_text().partition(" ")
        return device if _address(device) == address else None

    def mounted(self) -> None:
        """The device stays until `stop`."""

    def follow(self, image_size: Callable[[], int | None]) -> None:
        """The kernel watches the image itself."""

    def stop(self, is_idle: bool) -> bool:
        """End the client. Return whether it has completed all its writes, and said so."""
        device = self.device()
        if device is None:
            return False
        udev = [] if Path("/run/udev/control").exists() else ["noudev"]
        for options in [udev, [*udev, "force"]] if is_idle else [[*udev, "force"]]:
            given = ("--options", ",".join(options)) if options else ()
            try:
                run("rbd", "device", "unmap", *given, device, seconds=END_SECONDS)
                return "force" not in options
            except StorageError as error:
                log(f"{self._folder.name}: {error.text}")
        return False


def _address(device: str) -> str | None:
    try:
        return (BUS / "devices" / device[len("/dev/rbd") :] / "client_addr").read_text().strip()
    except OSError:  # no such device
        return None

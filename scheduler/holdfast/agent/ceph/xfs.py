"""Creates and grows XFS without a look at other mounts.

The tools of xfsprogs visit every mount of the machine, so one volume that hangs would stop all.
"""

from __future__ import annotations

import fcntl
import struct
from pathlib import Path

from holdfast.agent.ceph.mounts import device_size
from holdfast.agent.ceph.ownership import label_of, user_named
from holdfast.agent.ceph.processes import find, run, without_mounts
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.linux.descriptors import folder_fd

MOUNT_OPTIONS = "nouuid,nosuid,nodev"
"""`nouuid`: a clone has the id of its origin, and a fenced mount may still be on this machine."""

_NEWER = {"nrext64": "-i", "exchange": "-i", "parent": "-n", "metadir": "-m"}
"""The features that Linux 5.10 cannot mount, with their options."""

LEAST_KERNEL = (5, 10)
TOO_OLD = (
    "a kernel before 5.10 cannot mount a volume that xfsprogs 5.15 or later has made. Upgrade the"
    " kernel of this agent"
)

# Linux: fs/xfs/libxfs/xfs_format.h
_SUPERBLOCK = struct.Struct(">4s208xII")
"""sb_magicnum, sb_features_ro_compat and sb_features_incompat."""
_INOBTCOUNT = _BIGTIME = 1 << 3

# Linux: fs/xfs/libxfs/xfs_fs.h. The numbers are those of 64-bit x86 and ARM.
_FSGEOMETRY_V1, _GEOMETRY_BYTES = 0x80705864, 112
_GEOMETRY = struct.Struct("=I24xIQ")
"""blocksize, imaxpct and datablocks of struct xfs_fsop_geom_v1."""
_FSGROWFSDATA = 0x4010586E
_GROWTH = struct.Struct("=QI4x")


def create(device: str, owner: str, scratch: Path) -> None:
    """The top folder gets its owner from mkfs, so that no crash can come between the two."""
    user, mkfs = user_named(owner), find("mkfs.xfs")
    if mkfs is None:
        raise StorageError(Fault.AGENT, "the agent has no mkfs.xfs. Install the package xfsprogs")
    scratch.write_text(f"/dev/null\n0 0\nd--755 {user.pw_uid} {user.pw_gid}\n$\n")
    features = common_features(run("sh", "-c", '"$0" || true', mkfs))
    run(
        *without_mounts(mkfs, "-q", "-f", "-K", *features, *log_options(device_size(device))),
        "-L",
        label_of(user),
        "-p",
        scratch,
        device,
    )


def log_options(size: int) -> list[str]:
    """A failover replays the log, which mkfs.xfs would make up to 2 GB for a large device."""
    return ["-l", "size=64m"] if size >= 8 << 30 else []


def common_features(usage: str) -> list[str]:
    """Return the options for a file system that also agents with older kernels can mount.

    mkfs.xfs refuses a feature that it does not know. Its `usage` names those that it knows.
    """
    off = ((flag, f"{name}=0") for name, flag in _NEWER.items() if f"{name}=0|1" in usage)
    return ["-m", "reflink=1", *(word for option in off for word in option)]


def is_too_new(device: str, release: tuple[int, ...]) -> bool:
    """Return whether the file system has a feature that came after that kernel."""
    if release >= LEAST_KERNEL:
        return False
    with open(device, "rb") as stream:
        start = stream.read(_SUPERBLOCK.size).ljust(_SUPERBLOCK.size, b"\0")
    magic, for_writing, for_reading = _SUPERBLOCK.unpack(start)
    return magic == b"XFSB" and bool(for_writing & _INOBTCOUNT or for_reading & _BIGTIME)


def grow(mount_point: Path, size: int) -> None:
    """Let the file system have `size` bytes, unless it has more. Raises StorageError."""
    try:
        with folder_fd(mount_point) as handle:
            geometry = fcntl.ioctl(handle, _FSGEOMETRY_V1, bytes(_GEOMETRY_BYTES))
            block, for_inodes, blocks = _GEOMETRY.unpack_from(geometry)
            if size // block > blocks:
                fcntl.ioctl(handle, _FSGROWFSDATA, _GROWTH.pack(size // block, for_inodes))
    except OSError as error:
        text = f"cannot grow the file system to {size >> 20} MB: {error.strerror}"
        raise StorageError(Fault.AGENT, text) from error

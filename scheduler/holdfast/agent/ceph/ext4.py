"""Creates and grows ext4, which encrypted volumes have because XFS cannot encrypt."""

from __future__ import annotations

import fcntl
import os
import struct
from pathlib import Path

from holdfast.agent.ceph.ownership import user_named
from holdfast.agent.ceph.processes import find, run, without_mounts
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.state import FILES_PER_MB
from holdfast_executor.linux.descriptors import folder_fd

MOUNT_OPTIONS = "nosuid,nodev,errors=remount-ro"
"""Not `noinit_itable`: a growth would then wait until its new tables of inodes are zeroed."""

LEAST_KERNEL = (5, 4)
NO_MKFS = "the agent has no mkfs.ext4. Install the package e2fsprogs"

_FEATURES = (
    *("none", "has_journal", "ext_attr", "dir_index", "filetype", "extent", "64bit", "flex_bg"),
    *("meta_bg", "sparse_super", "large_file", "huge_file", "dir_nlink", "extra_isize"),
    *("metadata_csum", "encrypt"),
)
"""Whatever the agent's mke2fs.conf says: every agent must be able to mount it."""

_BLOCK = 4096
_BUILT_IN = Path("/sys/fs/ext4/features/encryption")

# Linux: fs/ext4/ext4.h
_SUPERBLOCK_AT, _BLOCKS = 1024, struct.Struct("<4xI328xI")
"""s_blocks_count_lo and s_blocks_count_hi."""
_RESIZE_FS = 0x40086610


def why_unusable(release: tuple[int, ...]) -> str:
    """Return why this agent cannot hold encrypted volumes; "" if it can."""
    if not _BUILT_IN.parent.exists():
        try:
            run("modprobe", "ext4")
        except StorageError:
            return "the agent's kernel has no ext4, which encrypted volumes need"
    if release < LEAST_KERNEL or not _BUILT_IN.exists():
        return "encrypted volumes need Linux 5.4 or later, built with CONFIG_FS_ENCRYPTION"
    return ""


def create(device: str, owner: str) -> None:
    """The journal does not grow with the volume, and the number of files only with its size."""
    user, mkfs = user_named(owner), find("mkfs.ext4")
    if mkfs is None:
        raise StorageError(Fault.AGENT, NO_MKFS)
    lazily = "nodiscard,lazy_itable_init=1,lazy_journal_init=1"
    run(
        *without_mounts(mkfs, "-q", "-F", "-O", ",".join(_FEATURES), "-b", str(_BLOCK)),
        "-m",
        "0",
        "-i",
        str((1 << 20) // FILES_PER_MB),
        "-I",
        "256",
        "-J",
        "size=64",
        "-E",
        f"{lazily},root_owner={user.pw_uid}:{user.pw_gid}",
        device,
    )


def grow(mount_point: Path, device: str, size: int) -> None:
    """Let the file system have `size` bytes, unless it has more. Raises StorageError."""
    try:
        if size // _BLOCK <= _blocks_on(device):
            return
        with folder_fd(mount_point) as handle:
            fcntl.ioctl(handle, _RESIZE_FS, struct.pack("=Q", size // _BLOCK))
    except OSError as error:
        text = f"cannot grow the file system to {size >> 20} MB: {error.strerror}"
        if isinstance(error, PermissionError):
            text += ". ext4 must have no errors, and the Mesos agent needs CAP_SYS_RESOURCE"
        raise StorageError(Fault.AGENT, text) from error


def _blocks_on(device: str) -> int:
    """A mounted ext4 keeps its superblock in the cache of the device, so this is current."""
    with open(device, "rb", buffering=0) as stream:
        start = os.pread(stream.fileno(), _BLOCKS.size, _SUPERBLOCK_AT)
    low, high = _BLOCKS.unpack(start.ljust(_BLOCKS.size, b"\0"))
    return int(high << 32 | low)

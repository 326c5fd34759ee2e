"""Says why a disk cannot encrypt, and how to change that."""

from __future__ import annotations

import errno
import os

from holdfast_executor.linux.mounts import mount_id, read_mounts

_BUILT_IN = "/sys/fs/{}/features/encryption"
_COMMANDS = {
    "ext4": "run `tune2fs -O encrypt {}` on the agent, after unmounting it if it is busy",
    "f2fs": "unmount it on the agent, and run `fsck.f2fs -O encrypt {}`",
}


def why_not(folder: int, error: OSError) -> str:
    """Return the reason and the remedy for one of `fscrypt.NOT_SUPPORTED` on an open folder."""
    kind, device = _file_system(folder)
    if kind not in _COMMANDS:
        return (
            f"{device} has the file system {kind}. Give the agent a disk that was made with"
            " `mkfs.ext4 -O encrypt`"
        )
    if error.errno == errno.ENOPKG:
        return "the kernel lacks AES-XTS or AES-CTS. Run `modprobe -a xts cts` on the agent"
    built_in = _BUILT_IN.format(kind)
    lacks_it = os.path.isdir(os.path.dirname(built_in)) and not os.path.exists(built_in)
    if error.errno != errno.EOPNOTSUPP or lacks_it:
        return "the agent needs Linux 5.4 or later, built with CONFIG_FS_ENCRYPTION"
    command = _COMMANDS[kind].format(device)
    return f"{device} lacks the feature encrypt. To enable it for good, {command}"


def _file_system(folder: int) -> tuple[str, str]:
    """Return the type and the device of the file system (proc(5))."""
    try:
        own = mount_id(folder)
        found = [(each.kind, each.device) for each in read_mounts() if each.id == own]
    except OSError:
        found = []
    return found[0] if found else ("unknown", "its disk")

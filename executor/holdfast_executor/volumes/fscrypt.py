"""The kernel's calls for encrypted folders, with policies of version 2 (Linux 5.4).

Source: Documentation/filesystems/fscrypt.rst of Linux. Each function takes an open folder, and
raises OSError. Keys belong to its whole file system, and stay there until they are removed.
"""

from __future__ import annotations

import errno
import fcntl
import struct

NOT_SUPPORTED = (errno.EOPNOTSUPP, errno.ENOTTY, errno.ENOSYS, errno.ENOPKG)
"""The errors of a file system or a kernel that cannot encrypt."""

FOREIGN = "foreign"
"""In the place of an identifier: the folder has a policy that Holdfast would not set."""

FILES_BUSY = 1
"""What was open stays readable, also after it is closed, until the removal is repeated. That is
always so for the top folder of a volume, which has its lock."""
OTHER_USERS = 2
"""The key stays, because another user has added it too."""

_SET_POLICY, _GET_POLICY = 0x800C6613, 0xC0096616
_ADD_KEY, _REMOVE_KEY, _KEY_STATUS = 0xC0506617, 0xC0406618, 0xC080661A

_POLICY = bytes((2, 1, 4, 3, 0, 0, 0, 0))
"""Version 2, AES-256-XTS for contents, AES-256-CTS for names, which are padded to 32 bytes. The
identifier of the key follows. Volumes keep it for life, so this never changes."""

_BY_IDENTIFIER, _PRESENT = 2, 2
_SPECIFIER = struct.Struct("=I4x16s16x")


def add_key(folder: int, key: bytes) -> str:
    """Give the file system a key in the name of this user, and return its identifier."""
    size = struct.pack("=I36x", len(key))
    argument = bytearray(_SPECIFIER.pack(_BY_IDENTIFIER, b"") + size + key)
    fcntl.ioctl(folder, _ADD_KEY, argument)
    return bytes(_SPECIFIER.unpack_from(argument)[1]).hex()


def remove_key(folder: int, identifier: str) -> int:
    """Have the kernel wipe a key, and return FILES_BUSY, OTHER_USERS or 0. It waits until the disk
    has all that was written."""
    argument = _about(identifier, 64)
    fcntl.ioctl(folder, _REMOVE_KEY, argument)
    return int(struct.unpack_from("=I", argument, _SPECIFIER.size)[0])


def has_key(folder: int, identifier: str) -> bool:
    argument = _about(identifier, 128)
    fcntl.ioctl(folder, _KEY_STATUS, argument)
    return bool(struct.unpack_from("=I", argument, 64)[0] == _PRESENT)


def set_policy(folder: int, identifier: str) -> None:
    """Encrypt all that will be in an empty folder."""
    fcntl.ioctl(folder, _SET_POLICY, _POLICY + bytes.fromhex(identifier))


def policy_of(folder: int) -> str:
    """Return the identifier of the folder's key, or FOREIGN; "" if it is not encrypted."""
    argument = bytearray(struct.pack("=Q24x", 24))
    try:
        fcntl.ioctl(folder, _GET_POLICY, argument)
    except OSError as error:
        if error.errno in (errno.ENODATA, *NOT_SUPPORTED):
            return ""
        if error.errno in (errno.EINVAL, errno.EOVERFLOW):
            return FOREIGN
        raise
    return argument[16:].hex() if argument[8:16] == _POLICY else FOREIGN


def can_encrypt(folder: int) -> bool:
    """Return whether the folder is plain, on a file system that can encrypt."""
    try:
        fcntl.ioctl(folder, _GET_POLICY, bytearray(struct.pack("=Q24x", 24)))
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.EINVAL, errno.EOVERFLOW, *NOT_SUPPORTED):
            raise
        return error.errno == errno.ENODATA
    return False


def _about(identifier: str, size: int) -> bytearray:
    return bytearray(_SPECIFIER.pack(_BY_IDENTIFIER, bytes.fromhex(identifier)).ljust(size, b"\0"))

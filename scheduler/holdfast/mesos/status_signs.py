"""Turns the message and the labels of a task status into codes, once, when the status arrives.

Every text here is written by something that Holdfast cannot change: Mesos, the operating system, or
a released executor that keeps running after an upgrade. None follows a rewording of Holdfast's own.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import lru_cache

from holdfast_executor.contract import causes
from holdfast_executor.contract.encryption import ENCRYPTED_LABEL
from holdfast_executor.contract.stamp import (
    STAMP_LABEL,
    Mismatch,
    Stamp,
    decode_mismatch,
    decode_stamp,
)


class Sign(StrEnum):
    """What a status tells about its task, besides the state and the reason."""

    OUT_OF_MEMORY = causes.OUT_OF_MEMORY
    HEALTH_CHECK = causes.HEALTH_CHECK
    DISK_FULL = causes.DISK_FULL
    PORT_IN_USE = causes.PORT_IN_USE
    NOT_STARTED = causes.NOT_STARTED
    HALF_RESTORED = causes.HALF_RESTORED
    FETCH_FAILED = causes.FETCH_FAILED
    CANNOT_ENCRYPT = causes.CANNOT_ENCRYPT
    NOT_ENCRYPTED = causes.NOT_ENCRYPTED
    KEY_REFUSED = causes.KEY_REFUSED
    UNKNOWN_USER = "unknown_user"
    EXECUTOR_TERMINATED = "executor_terminated"
    """All that an agent says when it could not prepare the executor's container."""
    NO_SANDBOX = "no_sandbox"
    """The task's user is unknown on the agent or its disk is full, for instance; nothing of the
    launch has run (slave.cpp, Slave::__run)."""
    AGENT_RETURNED = "agent_returned"
    """An unreachable agent is back (master.cpp, __reregisterSlave)."""
    AGENT_SILENT = "agent_silent"
    """The master does not reach the agent. Its "health check" is not that of a task."""
    CUT_SHORT = "cut_short"
    """It was told to end, and killed when its grace period was over."""
    BACKUP_MADE = "backup_made"
    """The backup program made a backup, and did not leave that to another instance."""


@dataclass(frozen=True, slots=True)
class Signs:
    """`memory_limit_mb` is the limit that the task exceeded, `full_volumes` are paths.
    `restore_mark` is that of a half restored volume. `missing_volume` is the path of a volume for
    which the agent found no folder, and `damaged_volume` that of a damaged file system.
    `encrypted` has the identifiers of the keys that the executor has proven on the volumes, and
    `encryption_volume` is the path of one that it could not encrypt or unlock."""

    codes: frozenset[Sign] = frozenset()
    memory_limit_mb: int | None = None
    full_volumes: tuple[str, ...] = ()
    restore_mark: str = ""
    missing_volume: str = ""
    damaged_volume: str = ""
    encrypted: tuple[str, ...] = ()
    encryption_volume: str = ""
    stamps: tuple[Stamp, ...] = ()
    """The stamps that the executor has written to the disks of its volumes."""
    mismatches: tuple[Mismatch, ...] = ()
    """What the executor has found instead of the stamps that the launch expected."""

    def __contains__(self, sign: Sign) -> bool:
        return sign in self.codes


NO_SIGNS = Signs()

OVER_MEMORY = "REASON_CONTAINER_LIMITATION_MEMORY"
_REASONS = {OVER_MEMORY: Sign.OUT_OF_MEMORY, "REASON_CONTAINER_LIMITATION_DISK": Sign.DISK_FULL}

_MEMORY_LIMIT = re.compile(r"Memory limit exceeded: Requested: (\d+)([KMGT]?B)")
_BYTES = {"B": 1, "KB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}
"""Mesos prints a size in the largest unit that divides it (stout/bytes.hpp)."""
_FULL_VOLUME = re.compile(r"volume (\S+) is full")
_MISSING_VOLUME = re.compile(
    r"Failed to launch container: .*Failed to mount persistent volume from '[^']*' to"
    r" '[^']*/runs/[^/']+/([^']+)': No such file or directory"
)
_DAMAGED_VOLUME = re.compile(r"the file system is damaged on volume (\S+) \(")
"""The executor of 0.11.0 has no label for that."""
_EXIT_CODE = re.compile(r"exit code (\d{1,3})\b")
_BACKUP_ID = r" ([0-9a-f]{8}) of "
"""The word before it is masked if a secret has it."""

_OF_MESOS = (
    (Sign.OUT_OF_MEMORY, r"Memory limit exceeded: "),  # with cgroups v2, no limit follows
    (Sign.FETCH_FAILED, r"Failed to fetch all URIs|cannot fetch the runtime "),
    (Sign.DISK_FULL, r"exceeds quota"),
    (Sign.UNKNOWN_USER, r"[Nn]o such user|Failed to get user"),
    (Sign.EXECUTOR_TERMINATED, r"\AExecutor terminated\Z"),
    (Sign.NO_SANDBOX, r"\AFailed to create executor directory"),
    (Sign.AGENT_RETURNED, r"\AUnreachable agent re-rereg"),  # the typing error is the master's
    (Sign.AGENT_SILENT, r"\Ahealth check timed out\Z"),
)
_OF_THE_SYSTEM = (
    (Sign.DISK_FULL, r"No space left|[Qq]uota exceeded"),
    (Sign.PORT_IN_USE, r"[Aa]ddress already in use"),
)
_OF_RELEASES = (
    (Sign.OUT_OF_MEMORY, r"ran out of memory"),
    (Sign.HEALTH_CHECK, r"health check failed"),
    (Sign.DISK_FULL, r"(volume \S+|disk of the agent) is full"),
    (Sign.PORT_IN_USE, r"port \d+ is used by"),
    (Sign.NOT_STARTED, r"could not (be started|start)\b"),
    (Sign.CUT_SHORT, r"\Akilled on request; .*killed by signal SIGKILL"),
    (Sign.BACKUP_MADE, _BACKUP_ID),
)
"""The executors of 0.1.0 and 0.2.0 send no labels. Servers use some of these phrases, too."""

_PATTERNS = tuple(
    (sign, re.compile(pattern)) for sign, pattern in _OF_MESOS + _OF_THE_SYSTEM + _OF_RELEASES
)
_BY_CODE = {sign.value: sign for sign in Sign}


@lru_cache(maxsize=64)  # a reconciliation brings the same message for every task
def signs_in(text: str) -> Signs:
    """Return what a message of Mesos, of its fetcher or of a released executor tells."""
    codes = frozenset(sign for sign, pattern in _PATTERNS if pattern.search(text))
    if missing := _MISSING_VOLUME.match(text):
        return Signs(codes, missing_volume=missing[1])
    if not codes:
        return NO_SIGNS
    return Signs(codes, _limit_mb(_MEMORY_LIMIT.match(text)), tuple(_FULL_VOLUME.findall(text)))


def _limit_mb(limit: re.Match[str] | None) -> int | None:
    return int(limit[1]) * _BYTES[limit[2]] // _BYTES["MB"] if limit else None


def exit_code_in(message: str) -> int:
    """Return the exit code at the beginning of an executor's message; 0 without one."""
    found = _EXIT_CODE.match(message)
    return int(found[1]) if found else 0


def backup_id_in(message: str) -> str:
    """Return the id of the backup in a message with Sign.BACKUP_MADE."""
    found = re.search(_BACKUP_ID, message)
    return found[1] if found else ""


def signs_of(
    message: str,
    labels: Sequence[tuple[str, str]],
    reason: str = "",
    limited_mb: int = 0,
    limited_volumes: tuple[str, ...] = (),
) -> Signs:
    """Return what a status with that message, those labels and that reason tells.

    `limited_mb` is the memory in its `limitation`: with cgroups v2, only that has the limit.
    `limited_volumes` are the paths of the volumes in it.
    A code that only a later executor knows is left out: the task's state still counts.
    """
    signs = signs_in(message)
    if reason in _REASONS:
        signs = replace(signs, codes=signs.codes | {_REASONS[reason]})
    if limited_volumes:
        signs = replace(signs, full_volumes=limited_volumes)
    if reason == OVER_MEMORY:
        limit = _limit_mb(_MEMORY_LIMIT.search(message)) or limited_mb or None
        signs = replace(signs, memory_limit_mb=limit)
    for key, value in labels:
        if key == ENCRYPTED_LABEL:
            signs = replace(signs, encrypted=tuple(filter(None, value.split(","))))
        elif key == causes.ENCRYPTION_VOLUME_LABEL:
            signs = replace(signs, encryption_volume=value)
        elif key == STAMP_LABEL and (stamp := decode_stamp(value)):
            signs = replace(signs, stamps=(*signs.stamps, stamp))
        elif key == causes.MISMATCH_LABEL and (mismatch := decode_mismatch(value)):
            signs = replace(signs, mismatches=(*signs.mismatches, mismatch))
    sent = next((value for key, value in labels if key == causes.CAUSES_LABEL), None)
    if sent is None:
        return signs
    codes = {_BY_CODE[code] for code in sent.split(",") if code in _BY_CODE}
    volumes = tuple(value for key, value in labels if key == causes.FULL_VOLUME_LABEL)
    mark = next((value for key, value in labels if key == causes.RESTORE_MARK_LABEL), "")
    damaged = next((value for key, value in labels if key == causes.DAMAGED_VOLUME_LABEL), "")
    if not damaged and (told := _DAMAGED_VOLUME.match(message)):
        damaged = told[1]
    signs = replace(signs, full_volumes=volumes, restore_mark=mark, damaged_volume=damaged)
    return replace(signs, codes=signs.codes | codes)

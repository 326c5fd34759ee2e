"""What the scheduler tells the two tasks that copy the volumes of a move, and what they answer.

The receiver listens on the target agent, and the sender connects to it from the source. When no
other task is left in the sender's executor, that executor starts none any more, and the last pass
begins. Each end then reports what it has found on its own volumes, and the scheduler compares that.
"""

from __future__ import annotations

import re
from typing import NamedTuple

ENV_KEYS = "HOLDFAST_TRANSFER_KEYS"
"""A secret variable in PEM: the key of this end, its certificate, then that of the other end."""

HALF_COPY_MARK = ".holdfast-half-copied"
"""A file at the top of a target volume without a stamp, from before the first byte until the volume
is proven equal."""

# The stages in the sender's progress. `done` and `total` are bytes.
COPY = "copy"
READY = "ready"
"""Further passes make the pause no shorter. The sender goes on with them in this stage."""
LAST_PASS = "last-pass"
VERIFY = "verify"

# Why an end has failed. The codes never change.
NO_RSYNC = "no-rsync"
NO_TLS = "no-tls"
TARGET_FULL = "target-full"
NOT_EMPTY = "not-empty"
"""A new target volume has files, which belong to somebody else."""
CANNOT_COPY = "cannot-copy"
"""A file cannot be read, or not be stored as it is. Another try would not help."""
DIFFERENT = "different"
CONNECTION = "connection"
"""The other end cannot be reached, has ended, or is silent. Its own fault tells more."""

_PROOF = re.compile(r"\bequal sha256:([0-9a-f]{64}) files:([0-9]{1,19}) bytes:([0-9]{1,19})$")
_FAULT = re.compile(r"\[move:([a-z-]{1,30})\] (.*)", re.DOTALL)


class Transfer(NamedTuple):
    """One end of a transfer of the `volumes`, by their paths in the sandbox.

    Both ends have the same `session`, for which the scheduler makes keys just before the launch is
    sent. The receiver listens at `host` and `port`. `limit` is in bytes per second, 0 for none.
    With `fresh` the receiver refuses a volume that has files, but is no half copy. An end gives
    up before it takes more than `memory_mb`, unless that is 0.
    """

    session: str
    sends: bool
    host: str
    port: int
    volumes: tuple[str, ...]
    limit: int = 0
    fresh: bool = False
    memory_mb: int = 0


class Proof(NamedTuple):
    """What an end has found on its own volumes after the last pass.

    The `digest` covers names, contents, owners, modes, times, hard links, holes and extended
    attributes. The `size` that the sender reports is without holes.
    """

    digest: str
    files: int
    size: int

    def line(self) -> str:
        """Return the last line of stdout, which the executor adds to TASK_FINISHED."""
        return f"equal sha256:{self.digest} files:{self.files} bytes:{self.size}"


class Fault(NamedTuple):
    """Why an end has failed: a code, and the cause with its remedy for people."""

    code: str
    text: str

    def line(self) -> str:
        """Return the last line of stderr, which the executor adds to TASK_FAILED."""
        return f"[move:{self.code}] {self.text}"


def proof_in(message: str) -> Proof | None:
    """Return the proof in the message of a status, if it has one."""
    found = _PROOF.search(message)
    return Proof(found[1], int(found[2]), int(found[3])) if found else None


def fault_in(message: str) -> Fault | None:
    """Return the fault in the message of a status, if it has one."""
    found = _FAULT.search(message)
    return Fault(found[1], found[2]) if found else None

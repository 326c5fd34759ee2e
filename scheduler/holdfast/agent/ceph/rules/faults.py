"""Why a step in a pool has failed: a code for programs, and a text for people."""

from __future__ import annotations

import re
from enum import Enum

from holdfast_executor.contract.replicated import DRIVER


class Fault(str, Enum):
    """The values pass between releases: none is ever changed."""

    AGENT = "agent"
    """This agent cannot attach the volume, but another one may."""
    UNREACHABLE = "unreachable"
    """The storage does not answer."""
    REFUSED = "refused"
    """The storage, or the operator's file, does not allow it."""
    NOT_FENCED = "not-fenced"
    """It is not confirmed that the former client is cut off."""
    STALE = "stale"
    """A later launch has the volume."""
    MISSING = "missing"
    """The image, its claim or a snapshot does not exist."""
    DAMAGED = "damaged"
    """The claim cannot be read, or the file system cannot be mounted."""
    REPLAYING = "replaying"
    """The agent continues a slow mount by itself. Another agent would have to begin anew."""


class StorageError(Exception):
    """`text` has the cause and the remedy."""

    def __init__(self, fault: Fault, text: str) -> None:
        super().__init__(text)
        self.fault, self.text = fault, text

    def line(self) -> str:
        """Return what the driver prints. Mesos puts it into the status of the task."""
        return f"{DRIVER}: {self.fault.value}: {' '.join(self.text.split())}"


_START = rf"{DRIVER}: ({'|'.join(each.value for each in Fault)}): "
_LINE = re.compile(rf"{_START}((?:(?!{DRIVER}: ).)*)")
_WEIGHT = {Fault.DAMAGED: 2, Fault.REPLAYING: 1}


def error_in(message: str) -> StorageError | None:
    """Return the error of the driver that a message quotes.

    It quotes one for each volume that has failed. Damage counts most, and then a replay.
    """
    errors = (StorageError(Fault(fault), text.strip()) for fault, text in _LINE.findall(message))
    return max(errors, key=lambda each: _WEIGHT.get(each.fault, 0), default=None)

"""Checks the demo's claims: waits for conditions with a deadline, and reports what failed."""

import time
from collections.abc import Callable
from typing import Final

POLL_SECONDS: Final = 0.1


class CheckFailed(Exception):
    """A claim of the demo is not true. `member` is the pod instance concerned, if any."""

    def __init__(self, message: str, member: str | None = None) -> None:
        super().__init__(message)
        self.member = member


class NotYet(Exception):
    """The expected condition is not met yet; the message describes the current state."""


def until[T](look: Callable[[], T], what: str, seconds: float, member: str | None = None) -> T:
    """Return the result of `look` as soon as it does not raise NotYet.

    After `seconds` raises CheckFailed with `what` and the last reason.
    """
    deadline = time.monotonic() + seconds
    while True:
        try:
            return look()
        except NotYet as reason:
            if time.monotonic() > deadline:
                raise CheckFailed(f"{what}: not within {seconds:g} s ({reason})", member) from None
        time.sleep(POLL_SECONDS)


def require(holds: bool, claim: str, found: str, member: str | None = None) -> None:
    """Raise CheckFailed if the claim is false; `found` describes what was found."""
    if not holds:
        raise CheckFailed(f"{claim}: this is not the case ({found})", member)

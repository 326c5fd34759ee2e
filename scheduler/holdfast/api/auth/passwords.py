"""Checks passwords. The check is slow on purpose, so wrong ones must not use up the CPU."""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from holdfast.api.auth.credentials import Credentials
from holdfast.api.auth.origins import network_of

HOLD_SECONDS = 0.5
"""Seconds for each wrong password of a client: the more it sends, the longer it waits."""
MOST_HELD = 50
"""Maximum unanswered passwords of one client; more are refused without a check."""


class TooMany(Exception):
    """The client already has too many wrong passwords."""


@dataclass(slots=True)
class _Client:
    unanswered: int = 0
    is_served: bool = False
    waiting: list[asyncio.Event] = field(default_factory=list)

    @asynccontextmanager
    async def turn(self) -> AsyncIterator[None]:
        """Let one check run at a time, the latest first, so that a guesser's queue delays nobody
        else.
        """
        if self.is_served:
            mine = asyncio.Event()
            self.waiting.append(mine)
            await mine.wait()
        self.is_served = True
        try:
            yield
        finally:
            if self.waiting:
                self.waiting.pop().set()
            else:
                self.is_served = False


class PasswordChecks:
    """Checks one password at a time. Clients take turns, however many passwords each of them
    sends.
    """

    def __init__(self) -> None:
        self._clients: defaultdict[str, _Client] = defaultdict(_Client)
        self._hashing = asyncio.Lock()

    async def is_right(self, known: Credentials, name: str, password: str, address: str) -> bool:
        """Return True if that is the user's password. Raises TooMany."""
        if known.was_verified(name, password):
            return True
        network = network_of(address)
        client = self._clients[network]
        if client.unanswered >= MOST_HELD:
            raise TooMany
        client.unanswered += 1
        try:
            async with client.turn(), self._hashing:
                right = known.was_verified(name, password) or await asyncio.to_thread(
                    known.is_password, name, password
                )
            if not right:
                await asyncio.sleep(HOLD_SECONDS * client.unanswered)
            return right
        finally:
            client.unanswered -= 1
            if not client.unanswered:
                del self._clients[network]

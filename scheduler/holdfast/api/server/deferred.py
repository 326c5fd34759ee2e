"""An application that is built later, because a scheduler subscribes to Mesos without it."""

import asyncio
import threading
from collections.abc import Callable

from starlette.types import ASGIApp, Receive, Scope, Send


class DeferredApp:
    """Stands for the application that `make` returns. A request that comes earlier waits for it."""

    def __init__(self, make: Callable[[], ASGIApp]) -> None:
        self._make = make
        self._app: ASGIApp | None = None
        self._building = threading.Lock()

    def build(self) -> ASGIApp:
        """Return the application, which is made once. Thread-safe."""
        with self._building:
            if self._app is None:
                self._app = self._make()
            return self._app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        app = self._app if self._app is not None else await asyncio.to_thread(self.build)
        await app(scope, receive, send)

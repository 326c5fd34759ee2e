"""The scheduler's session with ZooKeeper: whether it is connected, and may still lead."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from threading import Event, Lock, Thread
from typing import NoReturn, TypeVar

from kazoo.exceptions import SessionExpiredError
from kazoo.protocol.states import KazooState

from holdfast.state.ownership import explained
from holdfast.state.store import LeadershipLost, SessionLost, StoreUnavailable
from holdfast.zookeeper.client import DISCONNECTED, FailFastClient

T = TypeVar("T")

POLL_SECONDS = 0.2
SESSION_ENDED = (
    "ZooKeeper ended this scheduler's session, so another scheduler may lead. This one stops; "
    "tasks keep running."
)


class Session:
    """Thread-safe. Once the leadership is lost, it is lost for good."""

    def __init__(
        self,
        client: FailFastClient,
        root: str,
        *,
        hosts: str,
        user: str | None,
        on_lost: Callable[[str], None],
    ) -> None:
        self.client = client
        self.root = root
        self.up = Event()
        """Set while ZooKeeper answers."""
        self.expirations = 0
        self.interruptions = 0
        """Grows before a request is sent on another connection."""
        self.leading = False
        self._hosts = hosts
        self._user = user
        self._on_lost = on_lost
        self._guard = Lock()
        self._lost: LeadershipLost | None = None
        client.add_listener(self._changed)

    def at(self, path: str) -> str:
        return f"{self.root}/{path}"

    def explained(self) -> AbstractContextManager[None]:
        """Return a context that turns ZooKeeper's refusals into AccessDenied."""
        return explained(self.root, self._user)

    def once(self, request: Callable[[], T]) -> T:
        """Return the result of the request. Raises StoreUnavailable and AccessDenied."""
        try:
            with self.explained():
                return request()
        except DISCONNECTED as error:
            raise self.unavailable() from error

    def retried(self, request: Callable[[], T]) -> T:
        """Repeat the request until ZooKeeper answers. Raises LeadershipLost and AccessDenied."""
        while True:
            self.raise_if_lost()
            try:
                with self.explained():
                    return request()
            except SessionExpiredError as error:
                self.lose(SessionLost(SESSION_ENDED), error)
            except DISCONNECTED:
                self.wait_up()

    def wait_up(self) -> None:
        """Wait until ZooKeeper answers. Raises LeadershipLost."""
        while not self.up.wait(POLL_SECONDS):
            self.raise_if_lost()

    def lead(self, expirations: int) -> bool:
        """Begin to lead, unless a session has expired since there were that many `expirations`."""
        with self._guard:
            self.leading = self.expirations == expirations
            return self.leading

    def resign(self, reason: str) -> None:
        """Stop leading, without a call of `on_lost`."""
        with self._guard:
            self.leading = False
            self._lost = self._lost or LeadershipLost(reason)

    def lose(self, lost: LeadershipLost, cause: Exception | None = None) -> NoReturn:
        """Raise `lost`, or an earlier reason for which the leadership was lost."""
        with self._guard:
            self._lost = self._lost or lost
        raise self._lost from cause

    def raise_if_lost(self) -> None:
        if self._lost is not None:
            raise self._lost

    def unavailable(self) -> StoreUnavailable:
        return StoreUnavailable(
            f"ZooKeeper at {self._hosts} does not answer. Nothing was written. Until it answers, "
            "nothing starts or changes; tasks keep running."
        )

    def _changed(self, state: str) -> None:
        """Handle a session event in kazoo's connection thread, which must not wait for itself."""
        if state == KazooState.CONNECTED:
            self.up.set()
            return
        self.interruptions += 1
        self.up.clear()
        if state != KazooState.LOST:
            return
        with self._guard:
            self.expirations += 1
            if not self.leading or self._lost is not None:
                return
            self._lost = SessionLost(SESSION_ENDED)
        Thread(target=self._on_lost, args=(SESSION_ENDED,), daemon=True).start()

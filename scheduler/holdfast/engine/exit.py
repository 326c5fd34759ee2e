"""Ends the scheduler's process, with exit codes that tell the reason."""

import queue
import signal
import threading
import time

import structlog

from holdfast.engine.loop import Engine
from holdfast.state.zookeeper import ZooKeeperStore

EXIT_BAD_INPUT = 1
EXIT_REFUSED_BY_MASTER = 6
EXIT_LEADERSHIP_LOST = 8
EXIT_API = 9
EXIT_UNINSTALLING = 11
EXIT_RECORDS = 14
EXIT_ALREADY_THERE = 15
EXIT_DRILL = 16
"""Exit codes; those below 14 are the same as in dcos-commons (ProcessExit)."""

WATCH_SECONDS = 0.5

log = structlog.get_logger("holdfast")


class Fatal(Exception):
    """Ends the process with a code; the message is for the operator. Tasks keep running."""

    def __init__(self, message: str, code: int) -> None:
        super().__init__(message)
        self.code = code


class Ending:
    """Ends the process once, whichever thread finds the reason first."""

    def __init__(self) -> None:
        self.stop = threading.Event()
        self.fatal: Fatal | None = None
        self.engine: Engine | None = None

    def __call__(self, fatal: Fatal | None = None) -> None:
        self.fatal = self.fatal or fatal
        self.stop.set()
        if self.engine is not None:
            self.engine.stop()

    def on_signals(self) -> None:
        """End at SIGTERM or SIGINT.

        A handler interrupts the main thread, which may hold the lock of the log or of `stop` just
        then. So it takes no lock, and leaves the work to a thread.
        """
        received: queue.SimpleQueue[int] = queue.SimpleQueue()

        def wait() -> None:
            name = signal.Signals(received.get()).name
            log.info("stopping; tasks keep running", signal=name)
            self()

        threading.Thread(target=wait, name="signals", daemon=True).start()
        for each in (signal.SIGTERM, signal.SIGINT):
            signal.signal(each, lambda number, _: received.put(number))


def end_without_zookeeper(store: ZooKeeperStore, session_timeout: float, ending: Ending) -> None:
    """End the process if ZooKeeper is unreachable for longer than a session.

    Then another scheduler may lead. This one cannot write any more, but could take the framework
    back when a master fails over.
    """
    seen = time.monotonic()
    while not store.wiped and time.monotonic() - seen <= session_timeout:
        time.sleep(WATCH_SECONDS)
        if store.connected:
            seen = time.monotonic()
    if store.wiped:
        return
    if not ending.stop.is_set():
        reason = f"ZooKeeper has been unreachable for {session_timeout:g} s"
        ending(
            Fatal(
                f"{reason}, so another scheduler may lead now. This one stops; tasks keep "
                "running. Start it again: it will wait for ZooKeeper",
                EXIT_LEADERSHIP_LOST,
            )
        )
    store.close()  # a commit would wait for ZooKeeper, also the last one of a scheduler that stops

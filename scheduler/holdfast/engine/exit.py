"""Shuts down the scheduler's process, with an exit code for each reason.

A shutdown never touches the services: their tasks keep running, and the next scheduler takes them
over. The exit codes below 14 are the same as in dcos-commons (ProcessExit).
"""

import queue
import signal
import threading
import time

import structlog

from holdfast.engine.loop import Engine
from holdfast.state.zookeeper import ZooKeeperStore

EXIT_BAD_INPUT = 1
"""An option, a file or a service definition is invalid."""
EXIT_REFUSED_BY_MASTER = 6
"""The Mesos master has refused or removed the framework."""
EXIT_LEADERSHIP_LOST = 8
"""Another scheduler leads the framework, or may lead it."""
EXIT_API = 9
"""The HTTP API cannot run."""
EXIT_UNINSTALLING = 11
"""The start conflicts with an uninstall that has begun."""
EXIT_RECORDS = 14
"""The records in ZooKeeper cannot be used."""
EXIT_ALREADY_THERE = 15
"""A first start has found that the service exists in the cluster already."""
EXIT_DRILL = 16
"""A drill, which is a deliberate test of a failure, has ended the scheduler."""

WATCH_SECONDS = 0.5
"""The interval at which the connection to ZooKeeper is checked."""

log = structlog.get_logger("holdfast")


class Fatal(Exception):
    """An error that ends the process. The message is for the operator."""

    def __init__(self, message: str, code: int) -> None:
        super().__init__(message)
        self.code = code
        """The exit code."""


class Ending:
    """The shutdown switch of the process. Any thread calls this object to begin the shutdown."""

    def __init__(self) -> None:
        self.stop = threading.Event()
        """Is set when the shutdown begins. Background threads wait on it."""
        self.fatal: Fatal | None = None
        """The first error that was given, or None for a normal shutdown."""
        self.engine: Engine | None = None
        """The main loop, which the shutdown must stop. None until this scheduler leads."""

    def __call__(self, fatal: Fatal | None = None) -> None:
        """Begin the shutdown, because of the error `fatal` if that is given."""
        self.fatal = self.fatal or fatal
        self.stop.set()
        if self.engine is not None:
            self.engine.stop()

    def install_signal_handlers(self) -> None:
        """Install handlers that begin the shutdown at SIGTERM or SIGINT.

        A handler interrupts the main thread, which may hold the lock of the log or of `stop` at
        that moment. So the handler takes no lock, and leaves the work to another thread.
        """
        received_signals: queue.SimpleQueue[int] = queue.SimpleQueue()

        def wait_for_signal() -> None:
            name = signal.Signals(received_signals.get()).name
            log.info("stopping; tasks keep running", signal=name)
            self()

        threading.Thread(target=wait_for_signal, name="signals", daemon=True).start()
        for signal_number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(signal_number, lambda number, _: received_signals.put(number))


def exit_when_zookeeper_is_lost(
    store: ZooKeeperStore, session_timeout: float, ending: Ending
) -> None:
    """Watch ZooKeeper, and shut down once it has been unreachable for `session_timeout` seconds.

    Another scheduler may lead by then. This scheduler cannot write any more, but it could take the
    framework back when a Mesos master fails over. The function blocks its thread. It also returns
    when an uninstall has wiped the store.
    """
    last_connected_at = time.monotonic()
    while not store.wiped and time.monotonic() - last_connected_at <= session_timeout:
        time.sleep(WATCH_SECONDS)
        if store.connected:
            last_connected_at = time.monotonic()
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
    # Otherwise a running commit would wait for ZooKeeper forever, even during a normal shutdown.
    store.close()

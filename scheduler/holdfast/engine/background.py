"""Runs blocking work in background threads, so that the scheduler's main loop never waits for it.

The scheduler's core does no input or output. When it needs something from another program, such as
an agent or Ceph, it returns a request. An `Asker` runs that request, and posts the response to the
main loop as an event. `DaemonThread` runs work that must keep its order: the commits to ZooKeeper,
and the calls to the Mesos master.
"""

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from functools import partial
from queue import SimpleQueue
from typing import Any, TypeVar

import structlog

AT_ONCE = 4
"""How many requests one `Asker` runs at the same time."""

log = structlog.get_logger("holdfast.engine.background")

Result = TypeVar("Result")


class DaemonThread(Executor):
    """An executor with one thread. Unlike ThreadPoolExecutor, it does not delay the exit."""

    def __init__(self, name: str) -> None:
        self._queue: SimpleQueue[tuple[Future[Any], Callable[[], Any]]] = SimpleQueue()
        """The submitted functions, each with the future for its result."""
        threading.Thread(target=self._run, name=name, daemon=True).start()

    def submit(self, fn: Callable[..., Result], /, *args: Any, **kwargs: Any) -> Future[Result]:
        future: Future[Result] = Future()
        self._queue.put((future, partial(fn, *args, **kwargs)))
        return future

    def _run(self) -> None:
        while True:
            self._run_one(*self._queue.get())

    @staticmethod
    def _run_one(future: Future[Any], work: Callable[[], Any]) -> None:
        if future.set_running_or_notify_cancel():
            try:
                future.set_result(work())
            except BaseException as error:  # noqa: BLE001 - the future passes the error on
                future.set_exception(error)


class Asker[Request, Response](ABC):
    """The base of classes that run one kind of the core's requests in a thread pool.

    Each request (`question`) results in exactly one posted event, even after an exception, unless
    the asker is stopped first. Subclasses implement `answer` and `failed`.
    """

    def __init__(self, post: Callable[[Response], None], name: str) -> None:
        """`name` is the prefix of the threads' names."""
        self._post = post
        """Passes an event to the main loop."""
        self._threads = ThreadPoolExecutor(AT_ONCE, thread_name_prefix=name)
        self.stopped = threading.Event()
        """Is set by `stop`. Long requests watch it, and end early."""

    @abstractmethod
    def answer(self, question: Request) -> Response:
        """Run the request, and return the event. This blocks in a background thread.

        An error of the network or of the other program must become an event, not an exception.
        """

    @abstractmethod
    def failed(self, question: Request, reason: str) -> Response:
        """Return the event to post if `answer` has raised an unexpected exception."""

    def ask(self, question: Request) -> None:
        """Start the request in the background, and return immediately. Do nothing after `stop`."""
        if not self.stopped.is_set():
            self._threads.submit(self._answer_and_post, question)

    def stop(self) -> None:
        """Cancel the waiting requests, and signal the running requests to end."""
        self.stopped.set()
        self._threads.shutdown(wait=False, cancel_futures=True)

    def _answer_and_post(self, question: Request) -> None:
        try:
            event = self.answer(question)
        except Exception as error:  # otherwise the error would stay hidden in the thread's future
            log.exception("a background query failed")
            event = self.failed(question, f"the query failed, see the log: {error!r}")
        self._post(event)

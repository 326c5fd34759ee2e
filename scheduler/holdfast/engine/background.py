"""Runs work in background threads: queries a few at a time, and calls in their order."""

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from functools import partial
from queue import SimpleQueue
from typing import Any, Generic, TypeVar

import structlog

AT_ONCE = 4
"""The maximum number of queries at the same time."""

log = structlog.get_logger("holdfast.engine.background")

Question = TypeVar("Question")
Answer = TypeVar("Answer")


class DaemonThread(Executor):
    """One thread, which does not hold up the end of the process as Python's own executor does."""

    def __init__(self, name: str) -> None:
        self._queue: SimpleQueue[tuple[Future[Any], Callable[[], Any]]] = SimpleQueue()
        threading.Thread(target=self._run, name=name, daemon=True).start()

    def submit(self, fn: Callable[..., Answer], /, *args: Any, **kwargs: Any) -> "Future[Answer]":
        future: Future[Answer] = Future()
        self._queue.put((future, partial(fn, *args, **kwargs)))
        return future

    def _run(self) -> None:
        while True:
            self._do(*self._queue.get())

    @staticmethod
    def _do(future: "Future[Any]", work: Callable[[], Any]) -> None:
        if future.set_running_or_notify_cancel():
            try:
                future.set_result(work())
            except BaseException as error:  # noqa: BLE001 - whoever waits for the result gets it
                future.set_exception(error)


class Asker(ABC, Generic[Question, Answer]):
    """Each question gets one event as its answer, which is posted. `stop` sets `stopped`."""

    def __init__(self, post: Callable[[Answer], None], name: str) -> None:
        """`name` is the name of the threads."""
        self._post = post
        self._threads = ThreadPoolExecutor(AT_ONCE, thread_name_prefix=name)
        self.stopped = threading.Event()

    @abstractmethod
    def answer(self, question: Question) -> Answer:
        """Ask, and wait for the answer. Never raises for errors of the network or the other
        side.
        """

    @abstractmethod
    def failed(self, question: Question, reason: str) -> Answer:
        """Return the answer to use after an unexpected error."""

    def ask(self, question: Question) -> None:
        """Ask in the background and return at once. Does nothing after `stop`."""
        if not self.stopped.is_set():
            self._threads.submit(self._ask, question)

    def stop(self) -> None:
        """Ask no more questions, and abort running ones."""
        self.stopped.set()
        self._threads.shutdown(wait=False, cancel_futures=True)

    def _ask(self, question: Question) -> None:
        try:
            answer = self.answer(question)
        except Exception as error:  # otherwise the error would stay hidden in the thread's future
            log.exception("a background query failed")
            answer = self.failed(question, f"the query failed, see the log: {error!r}")
        self._post(answer)

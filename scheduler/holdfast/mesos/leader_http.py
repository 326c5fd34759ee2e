"""Finds the leading master by asking one known master."""

import time
from collections.abc import Callable
from threading import Event

import requests

from holdfast.http_session import ask
from holdfast.mesos.access import Access
from holdfast.mesos.leader import MasterAddressError
from holdfast.mesos.messages import MasterInfo
from holdfast.mesos.service_account import LoginRefused
from holdfast.mesos.stream import connection_problem

_ASK_AGAIN_SECONDS = 1.0
_ANSWER_SECONDS = 5.0


class HttpDetector:
    """Uses the address of one master, which may or may not lead.

    Returns this address once a master answers there: a master that does not lead redirects the
    subscription. A change of the leader is noticed only when the event stream breaks.
    """

    def __init__(self, url: str, access: Access) -> None:
        self._url = url
        self._access = access
        self._closed = Event()

    def detect(self, previous: MasterInfo | None, timeout: float) -> MasterInfo | None:
        deadline = time.monotonic() + timeout
        if previous is not None:
            self._closed.wait(timeout)
        while not self._closed.is_set():
            problem = self._problem()
            if problem is None:
                return MasterInfo(id="", url=self._url)
            left = deadline - time.monotonic()
            if left <= 0:
                raise MasterAddressError(problem)
            self._closed.wait(min(left, _ASK_AGAIN_SECONDS))
        return None

    def watch(self, changed: Callable[[MasterInfo | None], None]) -> None:
        """Do nothing: a master does not report changes of the leader."""

    def close(self) -> None:
        self._closed.set()

    def _problem(self) -> str | None:
        """Return None if a master answers that leads or knows the leader; else what is wrong.

        `/master/redirect` answers 307 on every master that knows the leader.
        """
        try:
            with self._access.session(self._url) as session:
                answer = ask(session, "GET", f"{self._url}/master/redirect", _ANSWER_SECONDS)
        except LoginRefused:
            raise
        except requests.RequestException as error:
            return (
                f"No Mesos master at {self._url}: {connection_problem(error)}. Check the "
                "address (the default port of masters is 5050) and that the master runs."
            )
        if answer.status == 307 and answer.headers.get("Location"):
            return None
        if answer.status == 503:
            return f"The Mesos master at {self._url} knows no leading master at the moment."
        if answer.status == 401:
            return (
                f"The Mesos master at {self._url} requires credentials, or refuses the given ones."
            )
        return (
            f"{self._url} is not a Mesos master: GET /master/redirect returned HTTP "
            f"{answer.status}, expected 307. Check the address (default ports: masters 5050, "
            "agents 5051)."
        )

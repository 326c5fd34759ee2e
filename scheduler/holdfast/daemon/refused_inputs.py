"""Lets a scheduler with an invalid file or variable lead with what is stored.

A start with any refused input orders no update, and is not recorded. Addresses, credentials, keys
and the policy are never passed here: a scheduler must not go on without them.
"""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import structlog

from holdfast.core.conditions.vitals import BackgroundFailure
from holdfast.core.framework.load import LEADERS_PATH, MULTI_PATH
from holdfast.daemon.own_definition import Peek
from holdfast.daemon.settings import ESSENTIAL
from holdfast.daemon.starting import stored_service
from holdfast.engine.exit import EXIT_BAD_INPUT, Fatal
from holdfast.inputs.env_file import parse_env
from holdfast.inputs.limits import VARIABLES
from holdfast.inputs.problems import InputError
from holdfast.inputs.text import read_text
from holdfast.service.model import ServiceSpec
from holdfast.service.redact import without_logins
from holdfast.state.store import StoreError
from holdfast.state.zookeeper import ZooKeeperStore

log = structlog.get_logger("holdfast")

CONNECT_SECONDS = 5.0
"""Somebody who makes a mistake at the first start must get the error, also without ZooKeeper."""

MOST_CHARACTERS = 2000
"""Of the reasons in a condition. The log has them in full."""


class RefusedInputs:
    """The reasons why inputs of this scheduler were refused. It is true if there are any."""

    def __init__(self) -> None:
        self._reasons: tuple[str, ...] = ()
        self._since = 0.0
        self._logged = 0

    def __bool__(self) -> bool:
        return bool(self._reasons)

    def add(self, reason: str) -> None:
        self._since = self._since or time.time()
        self._reasons += (reason,)

    @contextmanager
    def collecting(self) -> Iterator[None]:
        """Take an error about bad input as a refusal, and go on after the block."""
        try:
            yield
        except Fatal as error:
            if error.code != EXIT_BAD_INPUT:
                raise
            self.add(str(error))

    def fatal(self, *more: str) -> Fatal:
        """Return the error for a scheduler that has nothing stored to lead with."""
        return Fatal("\n".join((*self._reasons, *more)), EXIT_BAD_INPUT)

    def log(self) -> None:
        """Log the reasons that have not been logged yet."""
        for reason in self._reasons[self._logged :]:
            log.error(f"{reason}\nThis scheduler goes on with the stored definition, if any")
        self._logged = len(self._reasons)

    def failing(self) -> BackgroundFailure | None:
        """Return the reasons in one line, for the condition. Safe from any thread."""
        if not self._reasons:
            return None
        line = " ".join(without_logins(". ".join(self._reasons), anywhere=True).split())
        return BackgroundFailure(self._since, line[:MOST_CHARACTERS])


@contextmanager
def peeking(store: ZooKeeperStore, refused: RefusedInputs) -> Iterator[Peek]:
    """Connect only to read records. Raises Fatal with the refusals if that fails."""
    is_late = threading.Event()
    timer = threading.Timer(CONNECT_SECONDS, is_late.set)
    timer.daemon = True
    timer.start()
    try:
        if not store.start(is_late, lambda _line: None):
            raise StoreError(f"ZooKeeper at {store.hosts} does not answer")
        yield store.peek
    except StoreError as error:
        raise refused.fatal(f"No stored definition can be used instead: {error}") from error
    finally:
        timer.cancel()
        store.close()


def readable_variables(env_file: Path) -> dict[str, str] | None:
    """Return the valid lines of an invalid file of variables.

    Return None if it cannot be read, or if an invalid line seems to set something essential.
    """
    try:
        text = read_text(env_file, VARIABLES, regular=True)
    except InputError:
        return None  # the caller reports the first error
    variables: dict[str, str] = {}
    for line in text.split("\n"):
        try:
            variables |= parse_env(line, str(env_file))
        except InputError:
            if any(name in line.upper() for name in (*ESSENTIAL, "FRAMEWORK_NAME", "ZOOKEEPER")):
                return None
    return variables


def has_many_services(peek: Peek) -> bool:
    return peek(MULTI_PATH) is not None


def stored_definition(peek: Peek, name: str, scheduler: str, is_sure: bool) -> ServiceSpec | None:
    """Return the definition of the single service with that name, if there is one.

    Unless the name `is_sure`, it may be another service's, so the scheduler must have led it.
    """
    has_led = scheduler in (peek(LEADERS_PATH) or {}).get("schedulers", ())
    if has_many_services(peek) or not (is_sure or has_led):
        return None
    stored = stored_service(peek, name, scheduler)
    return stored[0] if stored else None

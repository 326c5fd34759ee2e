"""Looks for faults of a server that serves, and writes warnings for its readiness check to print.

A thread of the instance's watch does that, and the check only prints a file. So a look that is slow
or fails never changes the result of the check.

It needs Python 3.8 or later and nothing else.
"""

import threading
import time
import traceback
from collections import defaultdict, deque
from pathlib import Path
from typing import Callable, Deque, Dict, Iterable, Iterator, List, NamedTuple, Tuple
from urllib.error import URLError

import instance

FILE = Path("warnings")  # in the sandbox
PREFIX = "holdfast-warning: "
NEAR = 0.8
"""A server that uses more than this share of a limit is near it."""
EVERY_SECONDS = 5.0
SILENT_SECONDS = 60.0
"""While looks fail, the faults that were found before count for so long."""
BLIND, BLIND_SECONDS = "blind", 300.0
"""The fault that looks fail although the server runs, and its grace time."""
BACK_UP = "First type `holdfast backup now`, or export the data"


class Alert(NamedTuple):
    """A fault. It becomes a warning when each look has found its `key` for `grace` seconds.

    All instances see a fault of the cluster, but only one `tells` it. The others count the time
    too, so that the warning goes on when another one has to tell it.
    """

    key: str
    text: str
    grace: float
    tells: bool = True


class Known(NamedTuple):
    """A fault, and when it was found first and last."""

    alert: Alert
    since: float
    seen: float


Look = Callable[[], Iterable[Alert]]
"""Returns the faults that a server has now. Raises OSError if it does not answer."""


class Lookout:
    """Remembers since when a server has each fault."""

    def __init__(self, look: Look) -> None:
        self._look = look
        self._known: Dict[str, Known] = {}

    def warnings(self, now: float) -> List[str]:
        """Look again, and return the texts of the faults whose grace time is over."""
        found: List[Alert] = []
        known: Dict[str, Known] = {}
        try:
            for alert in self._look():
                found.append(alert)  # what came before an error counts
        except Exception as error:  # noqa: BLE001 - it becomes a warning, and the looks go on
            known = {
                key: each
                for key, each in self._known.items()
                if key != BLIND and now - each.seen <= SILENT_SECONDS
            }
            if not is_down(error):
                if BLIND not in self._known:
                    traceback.print_exc()
                text = (
                    f"some of its faults are not watched: {error!r:.80}. It may be overloaded, or"
                    f" of a release that the README does not name: `holdfast logs {instance.NAME}`"
                )
                found.append(Alert(BLIND, text, BLIND_SECONDS))
        for alert in found:
            before = self._known.get(alert.key)
            known[alert.key] = Known(alert, before.since if before else now, now)
        self._known = known
        due = (each.alert for each in known.values() if each.seen - each.since >= each.alert.grace)
        return [" ".join(each.text.split()) for each in due if each.tells]


def is_down(error: Exception) -> bool:
    """Return whether the server starts or has stopped, which its checks report."""
    cause = error.reason if isinstance(error, URLError) else error
    return isinstance(cause, (ConnectionError, FileNotFoundError))


def of_files(*patterns: str, rescue: str = BACK_UP) -> Iterator[Alert]:
    """Yield the fault that a server which answers has lost files: it goes on with the open ones.

    `rescue` tells how to get the data out of it.
    """
    gone = [each for each in patterns if not any(Path().glob(each))]
    if gone:
        text = (
            f"{gone[0]} is GONE from its volume, so its data may end with its next stop. Do not"
            f" restart it. {rescue}. If others have their files, then type `holdfast pod replace"
            f" {instance.NAME}`"
        )
        yield Alert("files gone", text, 10)


def of_open_files(used: float, most: float) -> Iterator[Alert]:
    """Yield the fault that a server is near its limit of file descriptors."""
    if used > NEAR * most:
        text = (
            f"it has over {NEAR:.0%} of the {most:.0f} files and connections that it may open,"
            " and fails at that limit. Find the client that leaks connections"
        )
        yield Alert("files", text, 30)


class Growth:
    """Tells how much counters have grown in the last `seconds`."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self._samples: Dict[str, Deque[Tuple[float, float]]] = defaultdict(deque)

    def of(self, counter: str, value: float) -> float:
        """Note the present value, and return the growth. A counter that was reset begins again."""
        now, samples = time.monotonic(), self._samples[counter]
        if samples and value < samples[-1][1]:
            samples.clear()
        samples.append((now, value))
        while now - samples[0][0] > self.seconds:
            samples.popleft()
        return value - samples[0][1]


def start(look: Look, every: float = EVERY_SECONDS) -> None:
    """Keep FILE up to date for as long as this program runs."""
    FILE.unlink(missing_ok=True)  # a task that is restarted alone keeps its sandbox
    threading.Thread(target=_keep_file, args=(Lookout(look), every), daemon=True).start()


def _keep_file(lookout: Lookout, every: float) -> None:
    written: List[str] = []
    while True:
        warnings = lookout.warnings(time.monotonic())
        if warnings != written:
            try:
                new = FILE.with_suffix(".new")
                new.write_text("".join(f"{PREFIX}{each}\n" for each in warnings), "utf-8")
                new.replace(FILE)
                written = warnings
            except OSError as error:
                instance.say(f"cannot write its warnings {warnings}: {error}")
        time.sleep(every)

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
from typing import Callable, Deque, Dict, Iterable, List, NamedTuple, Tuple

import instance

FILE = Path("warnings")  # in the sandbox
PREFIX = "holdfast-warning: "
NEAR = 0.8
"""A server that uses more than this share of a limit is near it."""
EVERY_SECONDS = 5.0
SILENT_SECONDS = 60.0
"""The warnings of a server that does not answer stay for so long. Its checks report the silence."""


class Alert(NamedTuple):
    """A fault. It becomes a warning when each look has found its `key` for `grace` seconds.

    All instances see a fault of the cluster, but only one `tells` it. The others count the time
    too, so that the warning goes on when another one has to tell it.
    """

    key: str
    text: str
    grace: float
    tells: bool = True


Look = Callable[[], Iterable[Alert]]
"""Returns the faults that a server has now. Raises OSError if it does not answer."""


class Lookout:
    """Remembers since when a server has each fault."""

    def __init__(self, look: Look) -> None:
        self._look = look
        self._since: Dict[str, float] = {}
        self._warnings: List[str] = []
        self._answered = 0.0

    def warnings(self, now: float) -> List[str]:
        """Look again, and return the texts of the faults whose grace time is over."""
        try:
            found = list(self._look())
        except OSError:
            if now - self._answered > SILENT_SECONDS:
                self._since, self._warnings = {}, []
            return self._warnings
        except Exception as error:  # noqa: BLE001 - it becomes a warning, and the looks go on
            if "blind" not in self._since:
                traceback.print_exc()
            text = (
                f"its faults are not watched, because an answer cannot be read: {error!r:.80}."
                f" See `holdfast logs {instance.NAME}`, and the tested releases in the README"
            )
            found = [Alert("blind", text, SILENT_SECONDS)]
        self._answered = now
        self._since = {each.key: self._since.get(each.key, now) for each in found}
        due = (each for each in found if now - self._since[each.key] >= each.grace)
        self._warnings = [" ".join(each.text.split()) for each in due if each.tells]
        return self._warnings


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

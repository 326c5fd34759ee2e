"""Reads one output of a task from the scheduler, part by part."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from time import monotonic
from typing import NamedTuple

from holdfast_cli.client.connection import Connection
from holdfast_cli.errors import Failure, NotFound, Unreachable

PART_BYTES = 2 * 1024 * 1024
LONGEST_CHARACTER = 4


class Part(NamedTuple):
    """Some output of a `launch`, which has `left` more bytes. `gaps` say what is missing before."""

    text: str
    launch: str
    left: int
    gaps: tuple[str, ...]


@dataclass(slots=True, eq=False)
class Stream:
    """One output of a task. `start` has the parameters of the first request."""

    pod: str
    task: str
    name: str
    start: dict[str, int]
    _launch: str = ""
    _next: int = 0
    _cursor: str = ""
    _is_late: bool = False
    _asked: float = field(default_factory=monotonic)

    @property
    def has_cursor(self) -> bool:
        """Schedulers before 0.9.0 give none, and do not say what they skip."""
        return bool(self._cursor)

    def until_now(self, api: Connection) -> Iterator[Part]:
        """Yield what the task has written so far, however fast it writes more. Raises Failure."""
        yield (first := self.read(api))
        left = first.left
        while left > 0:
            before = self._next
            part = self.read(api, max(LONGEST_CHARACTER, min(left, PART_BYTES)))
            if part.launch != first.launch:
                yield first._replace(text="", gaps=part.gaps)
                return
            yield part
            if not part.text:
                yield part._replace(gaps=("the rest is skipped: its file has changed. Try again",))
                return
            # With an older executor, offsets begin again in each file.
            taken = self._next - before if self._next > before else len(part.text.encode())
            left = min(left - taken, part.left)

    def read(self, api: Connection, limit: int = PART_BYTES) -> Part:
        """Return the next part. Raises Failure, and then the next call loses nothing."""
        if not self._launch:
            return self._first(api)
        query: dict[str, int | str] = {"offset": self._next, "limit": limit}
        if self._cursor:
            query["cursor"] = self._cursor
        part, offset, cursor = self._ask(api, query)
        if part.launch != self._launch and not (cursor and self._cursor):
            part, offset, cursor = self._ask(api, {"offset": 0, "limit": limit})
        self._launch, self._next, self._cursor = part.launch, offset, cursor
        return part

    def _first(self, api: Connection) -> Part:
        query: dict[str, int | str] = {**self.start, "limit": PART_BYTES}
        if "since" in self.start:
            query["since"] = self.start["since"] + int(monotonic() - self._asked)
        try:
            part, self._next, self._cursor = self._ask(api, query)
        except Failure as problem:
            if isinstance(problem, NotFound) and "lines" in self.start:
                self.start = {"offset": 0}  # it has no output yet, so all of it will be new
            self._is_late = True
            raise
        self._launch = part.launch
        if self._is_late and "lines" in self.start:
            gap = f"all before the last {self.start['lines']} lines is skipped"
            return part._replace(gaps=(*part.gaps, gap))
        return part

    def _ask(self, api: Connection, query: dict[str, int | str]) -> tuple[Part, int, str]:
        asked = {"task": self.task, "stream": self.name, **{k: str(v) for k, v in query.items()}}
        found = api.get("instances", self.pod, "logs", query=asked).data
        match found:
            case {"text": str(text), "launch": str(launch), "next": int(offset)}:
                part = Part(text, launch, found.get("left", 0), tuple(found.get("gaps", ())))
                return part, offset, found.get("cursor", "")
        raise Unreachable(f"{api.url} does not answer with the output. Is it a Holdfast scheduler?")

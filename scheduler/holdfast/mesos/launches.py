"""Finds the sandboxes of an instance's launches on an agent, and their order."""

import base64
import math
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import NamedTuple

from holdfast.mesos.agent_api import Call, Missing
from holdfast_executor.contract import notes_of, output_count

PIECE_BYTES = 64 * 1024
"""Agents send so much of a file at a time."""
AT_ONCE = 4

_OF_EVERY_LAUNCH = ("stdout", "stderr", notes_of("stdout"), notes_of("stderr"))


class Listing(NamedTuple):
    """The sizes of a sandbox's files by name. Its launch ran `at` that second of the epoch."""

    sizes: dict[str, int]
    at: int


@dataclass(frozen=True, slots=True)
class Sandbox:
    """The folder of one executor. Each method asks the agent, and raises NoAnswer."""

    call: Call
    framework_id: str
    executor: str

    def listing(self) -> Listing:
        """List the files. Raises Missing if the agent has no such sandbox."""
        infos = self.call("LIST_FILES", {"path": self._folder}).get("file_infos", [])
        files = {info["path"].rpartition("/")[2]: info for info in infos}
        times = (files[name].get("mtime", {}) for name in _OF_EVERY_LAUNCH if name in files)
        return Listing(
            {name: int(info.get("size", 0)) for name, info in files.items()},
            min((int(each.get("nanoseconds", 0)) // 10**9 for each in times), default=0),
        )

    def head(self, file: str, length: int) -> bytes | None:
        """Return the first bytes of a file; None if it does not exist."""
        piece = self._piece(file, 0, length)
        return piece[0] if piece else None

    def read(self, file: str, begin: int, end: int) -> bytes:
        """Return a part of a file, as far as it exists."""
        if end - begin <= AT_ONCE * PIECE_BYTES:
            return self._in_turn(file, begin, end)
        # One request after the other would spend most of the time waiting.
        share = -((begin - end) // (AT_ONCE * PIECE_BYTES)) * PIECE_BYTES
        data = b""
        with ThreadPoolExecutor(AT_ONCE, "pieces") as threads:
            starts = range(begin, end, share)
            for part in threads.map(
                lambda at: self._in_turn(file, at, min(at + share, end)), starts
            ):
                data += part
                if len(part) < share:
                    break
        return data

    def _in_turn(self, file: str, begin: int, end: int) -> bytes:
        pieces = []
        while begin < end and (piece := self._piece(file, begin, end - begin)):
            data, size = piece
            pieces.append(data)
            begin += len(data)
            if not data or size < end:  # another file has taken its name
                break
        return b"".join(pieces)

    def count(self, file: str) -> output_count.Count | None:
        """Return the executor's count of an output; None if it keeps none."""
        return output_count.decode(self.head(output_count.file_of(file), output_count.SIZE) or b"")

    def _piece(self, file: str, offset: int, length: int) -> tuple[bytes, int] | None:
        """Return some bytes, and the size of the file."""
        part = {"path": f"{self._folder}/{file}", "offset": offset, "length": length}
        try:
            found = self.call("READ_FILE", part)
        except Missing:
            return None
        return base64.b64decode(found.get("data", "")), int(found.get("size", 0))

    @property
    def _folder(self) -> str:
        return f"/frameworks/{self.framework_id}/executors/{self.executor}/runs/latest"


def executors(call: Call, framework_id: str, prefix: str) -> dict[str, bool]:
    """Return for each executor whose id has the prefix whether it runs. Raises NoAnswer."""
    known = call("GET_EXECUTORS", None)
    return {
        info["executor_id"]["value"]: kind == "executors"
        for kind in ("completed_executors", "executors")
        for info in (each["executor_info"] for each in known.get(kind, []))
        if info["framework_id"]["value"] == framework_id
        and info["executor_id"]["value"].startswith(prefix)
    }


def launches(call: Call, framework_id: str, prefix: str, last: str | None) -> dict[str, int]:
    """Return the executors whose ids have the prefix, the oldest first, each with `Listing.at`.

    `last` is the one that the scheduler launched last. A restarted agent lists ended executors in
    any order (slave.cpp, recoverFramework), so the times of their files decide. That an executor
    still runs says little: it can outlast the next one. Raises NoAnswer.
    """
    runs = executors(call, framework_id, prefix)
    times = {id_: _time(Sandbox(call, framework_id, id_)) for id_ in runs}
    in_second = Counter(times.values())

    def begun(id_: str) -> tuple[float, float]:
        unknown = math.inf if runs[id_] else 0  # it has no files yet, or none any more
        is_tied = times[id_] and in_second[times[id_]] > 1
        count = Sandbox(call, framework_id, id_).count("stderr") if is_tied else None
        return times[id_] or unknown, count.opened if count else unknown

    order = sorted(runs, key=begun)
    if last in runs:
        # The agent's clock may have been set back, so `last` comes after all that have ended.
        # But the scheduler may have launched another one since it named `last`.
        later = [id_ for id_ in order[order.index(last) + 1 :] if runs[id_] and not runs[last]]
        order = [*(id_ for id_ in order if id_ != last and id_ not in later), last, *later]
    return {id_: times[id_] for id_ in order}


def _time(sandbox: Sandbox) -> int:
    try:
        return sandbox.listing().at
    except Missing:  # agents remove the oldest sandboxes first
        return 0

"""Reads the output of tasks from their sandboxes, through the API of the agents.

https://mesos.apache.org/documentation/latest/operator-http-api/#read_file
"""

import base64
import codecs
from collections.abc import Mapping
from dataclasses import dataclass

from holdfast.mesos.agent_api import Call, NoAnswer
from holdfast_executor.contract import MAX_NOTES, NOTE_SECONDS, notes_of

MOST_BYTES = 256 * 1024
"""The maximum size of one answer."""

LONGEST_NOTE = 64
"""More bytes than a line has of the times that the executor records."""


@dataclass(frozen=True, slots=True)
class OutputWanted:
    """The output of a task, `stdout` or `stderr`, of the executor that was launched last.

    `previous` selects an earlier launch: 1 is the one before. Reading starts at the byte `offset`,
    or at the time `since` (seconds since the epoch), or with the last `lines`. The ids of all
    executors of the pod instance start with `executors`. A task with `own_file` never writes to the
    one of the sandbox.
    """

    agent_id: str
    framework_id: str
    executors: str
    task: str
    stream: str
    previous: int = 0
    offset: int | None = None
    lines: int = 50
    since: float | None = None
    own_file: bool = False


@dataclass(frozen=True, slots=True)
class Output:
    """The output; `next` is the offset to continue from, in the same `executor`."""

    executor: str
    text: str
    next: int


def read_output(call: Call, wanted: OutputWanted) -> Output:
    """Read the output with `call`, which asks the agent. Raises NoAnswer."""
    executor = _executor(call, wanted)
    folder = f"/frameworks/{wanted.framework_id}/executors/{executor}/runs/latest"
    infos = call("LIST_FILES", {"path": folder}).get("file_infos", [])
    sizes = {info["path"].rpartition("/")[2]: int(info.get("size", 0)) for info in infos}
    # If an executor has several tasks, each has its own file.
    own = f"{wanted.task}.{wanted.stream}"
    name = own if own in sizes or wanted.own_file else wanted.stream
    stream = _Stream(call, folder, name, sizes)
    if wanted.offset is not None:
        data, end = stream.following(wanted.offset)
    elif wanted.since is not None:
        data, end = stream.since(wanted.since)
    else:
        data, end = stream.last(wanted.lines)
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    text = decoder.decode(data)  # an incomplete character is read together with its rest
    return Output(executor, text, max(0, end - len(decoder.getstate()[0])))


class _Stream:
    """The files of one output. A full file `name` is renamed to `<name>.1`.

    What the agent wrote while it prepared the container is left out once the executor has started.
    Each method returns the data, and the offset in `name` for the next read.
    """

    def __init__(self, call: Call, folder: str, name: str, sizes: Mapping[str, int]) -> None:
        self._call = call
        self._folder = folder
        self._name = name
        self._full = f"{name}.1"
        self._sizes = sizes

    def last(self, lines: int) -> tuple[bytes, int]:
        """Return the last lines."""
        first = self._first(self._name)
        begin = max(first, self._size(self._name) - MOST_BYTES)
        data = self._read(self._name, begin)
        end = begin + len(data)
        if begin == first and data.count(b"\n") < lines and self._size(self._full):
            oldest = max(self._first(self._full), self._size(self._full) - MOST_BYTES)
            data = self._read(self._full, oldest) + data
        return b"".join(data.splitlines(keepends=True)[-lines:]) if lines else b"", end

    def following(self, offset: int) -> tuple[bytes, int]:
        """Return the data after an offset. If the file was renamed since, return its rest first."""
        offset = offset or self._first(self._name)
        if offset <= self._size(self._name):
            data = self._read(self._name, offset)
            return data, offset + len(data)
        if rest := self._read(self._full, offset):
            end = offset + len(rest)
            return rest, 0 if end >= self._size(self._full) else end
        data = self._read(self._name, 0)
        return data, len(data)

    def since(self, moment: float) -> tuple[bytes, int]:
        """Return all data written since then, perhaps with up to ten seconds more before."""
        data, begin = self._since(self._name, moment)
        end = begin + len(data)
        if begin == self._first(self._name):
            data = self._since(self._full, moment)[0] + data
        return data, end

    def _since(self, file: str, moment: float) -> tuple[bytes, int]:
        size, notes = self._size(file), notes_of(file)
        if size and notes not in self._sizes:
            raise NoAnswer(
                "the times of its lines are not known. Either the agent has a container logger, or"
                " the task was started by an older release. Use the command without --since",
                404,
            )
        begin = begin_of(self._read(notes, 0, self._size(notes)), moment, size)
        return self._read(file, begin, size), begin

    def _first(self, file: str) -> int:
        """Return where the output of the executor and its tasks begins; 0 if that is not known."""
        line, ended, _ = self._read(notes_of(file), 0, LONGEST_NOTE).partition(b"\n")
        return int(line.split()[1]) if ended else 0

    def _size(self, file: str) -> int:
        return self._sizes.get(file, 0)

    def _read(self, file: str, begin: int, most: int = MOST_BYTES) -> bytes:
        """Read the data that existed when the files were listed; agents send 64 KB at a time."""
        end = min(self._size(file), begin + most)
        data = b""
        while begin + len(data) < end:
            at = begin + len(data)
            part = {"path": f"{self._folder}/{file}", "offset": at, "length": end - at}
            read = base64.b64decode(self._call("READ_FILE", part).get("data", ""))
            if not read:
                break
            data += read
        return data


def begin_of(notes: bytes, moment: float, size: int) -> int:
    """Return the offset, in a file of this size, of the data written since then.

    `notes` are the times that the executor records: see `holdfast_executor.output.Times`.
    """
    complete = notes[: notes.rfind(b"\n") + 1].splitlines()
    known = [(int(at), int(begin)) for at, begin in map(bytes.split, complete)]
    if not known:
        return 0
    if known[0][0] > moment:
        return known[0][1]
    last = known[-1][1] if len(known) >= MAX_NOTES else size
    return next((begin for at, begin in known if at + NOTE_SECONDS > moment), last)


def _executor(call: Call, wanted: OutputWanted) -> str:
    """Return the executor of the requested launch; the agent lists ended ones in their order."""
    known = call("GET_EXECUTORS", None)
    ids = [
        each["executor_info"]["executor_id"]["value"]
        for kind in ("completed_executors", "executors")
        for each in known.get(kind, [])
        if each["executor_info"]["framework_id"]["value"] == wanted.framework_id
    ]
    launches = [id_ for id_ in ids if id_.startswith(wanted.executors)]
    if len(launches) <= wanted.previous:
        many = f"{len(launches)} launches" if launches else "no launch"
        raise NoAnswer(f"its agent knows of {many} of it", 404)
    chosen: str = launches[-1 - wanted.previous]
    return chosen

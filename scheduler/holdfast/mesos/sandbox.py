"""Reads the output of tasks from their sandboxes, through the API of the agents.

https://mesos.apache.org/documentation/latest/operator-http-api/#read_file
"""

import codecs
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from time import sleep
from typing import NamedTuple

from holdfast.mesos.agent_api import NEEDED_ACLS, Call, Missing, NoAnswer
from holdfast.mesos.launches import PIECE_BYTES, Sandbox, executors, launches
from holdfast.mesos.output_files import OutputFiles
from holdfast_executor.contract import output_count

MOST_BYTES = 24 * 1024 * 1024
"""The most output in one answer. An executor keeps less of a stream."""
ATTEMPTS = 6
ROTATION_SECONDS = 0.05

_CURSOR = re.compile(r"([^/]+)/([^/]+)/(\d{1,20})/([^/]+)/(\d{1,21})/(\d{1,10})")


class Cursor(NamedTuple):
    """A reader's place: in a `file` of the `executor` that ran on an agent `at` that time.

    The reader keeps it, so it is valid for any scheduler of the service.
    """

    agent_id: str
    executor: str
    at: int
    file: str
    offset: int
    checksum: int

    def __str__(self) -> str:
        return "/".join(map(str, self))


def cursor_in(text: str) -> Cursor | None:
    """Return the cursor with that text; None if there is none."""
    if not text.isprintable() or (found := _CURSOR.fullmatch(text)) is None:
        return None
    return Cursor(found[1], found[2], int(found[3]), found[4], int(found[5]), int(found[6]))


@dataclass(frozen=True, slots=True)
class OutputWanted:
    """The output of a task, `stdout` or `stderr`, of the executor that was launched last.

    `previous` selects an earlier launch: 1 is the one before. Reading starts at the `cursor`, or at
    the byte `offset`, or at the time `since` (seconds since the epoch), or with the last `lines`,
    and takes `limit` bytes at most. The ids of all executors of the pod instance start with
    `executors`; the records name the `last`. A task with `own_file` never writes to the one of the
    sandbox.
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
    last: str | None = None
    cursor: Cursor | None = None
    limit: int | None = None


@dataclass(frozen=True, slots=True)
class Output:
    """The output. Reading continues from the `cursor`, or from the offset `next` of the same
    `executor`, which has `left` more bytes. `gaps` say what is missing before the text.
    """

    executor: str
    text: str
    next: int
    cursor: Cursor | None = None
    left: int = 0
    gaps: tuple[str, ...] = ()


def read_output(agent: Callable[[str], Call], wanted: OutputWanted) -> Output:
    """Read the output. `agent` returns what asks the agent with an id. Raises NoAnswer."""
    if wanted.cursor is None:
        return _first(agent(wanted.agent_id), wanted)
    if wanted.cursor.executor == wanted.last:
        return _read(agent(wanted.agent_id), wanted.last, wanted)
    return _after_restart(agent, wanted.cursor, wanted)


def _first(call: Call, wanted: OutputWanted) -> Output:
    if wanted.last and not wanted.previous:
        try:
            if wanted.own_file and not _has_own(call, wanted.last, wanted):
                return _of_earlier_launch(call, wanted.last, wanted)
            return _read(call, wanted.last, wanted)
        except Missing:  # the launch has not reached the agent
            return _first(call, replace(wanted, last=None))
    known = list(_launches(call, wanted))
    if len(known) <= wanted.previous:
        many = f"{len(known)} launches" if known[1:] else "only one launch"
        raise NoAnswer(f"its agent knows of {many} of it", 404)
    return _read(call, known[-1 - wanted.previous], wanted, ended=wanted.previous > 0)


def _has_own(call: Call, executor: str, wanted: OutputWanted) -> bool:
    names = Sandbox(call, wanted.framework_id, executor).listing().sizes
    return any(name.startswith(f"{wanted.task}.std") for name in names)


def _of_earlier_launch(call: Call, last: str, wanted: OutputWanted) -> Output:
    """Return the output of a job that has not run since its instance started."""
    known = launches(call, wanted.framework_id, wanted.executors, last)
    for executor in reversed(known):
        if known[executor] and _has_own(call, executor, wanted):
            return _read(call, executor, wanted, ended=executor != last)
    return replace(_read(call, last, wanted), gaps=("its agent has no output of it",))


def _launches(call: Call, wanted: OutputWanted) -> dict[str, int]:
    known = launches(call, wanted.framework_id, wanted.executors, wanted.last)
    if not known:  # an agent leaves out what its ACLs forbid, and does not say so
        raise NoAnswer(
            "its agent knows of no launch of it. If the agent has ACLs, they must allow"
            f" {NEEDED_ACLS['GET_EXECUTORS']} to the principal of --agent-auth-file",
            404,
        )
    return known


def _after_restart(agent: Callable[[str], Call], cursor: Cursor, wanted: OutputWanted) -> Output:
    """Return the rest of the cursor's launch, or else the beginning of the next one."""
    gaps: tuple[str, ...] = ()
    rest = None
    try:
        call, there = agent(cursor.agent_id), replace(wanted, agent_id=cursor.agent_id)
        if executors(call, wanted.framework_id, wanted.executors).get(cursor.executor):
            gaps = ("further output of the former launch is skipped: it has not ended yet",)
        rest = _read(call, cursor.executor, there, ended=True)
        if rest.text or rest.gaps:
            return rest
        if following := _next_launch(call, cursor, there):
            return following
    except NoAnswer as problem:
        if cursor.agent_id == wanted.agent_id and (rest or not isinstance(problem, Missing)):
            raise
        gaps = (f"the last output before the restart may be skipped: {problem}",)
    if rest is not None and cursor.agent_id == wanted.agent_id:
        return rest
    following = _next_launch(agent(wanted.agent_id), cursor, wanted)
    if following is None:
        raise NoAnswer("its next launch has not reached its agent yet")
    return replace(following, gaps=gaps + following.gaps)


def _next_launch(call: Call, cursor: Cursor, wanted: OutputWanted) -> Output | None:
    times = _launches(call, wanted)
    known = list(times)
    if cursor.executor in times:
        later = known[known.index(cursor.executor) + 1 :]
    else:
        later = [id_ for id_ in known if times[id_] > cursor.at or id_ == wanted.last]
    kept = next((id_ for id_ in later if times[id_]), None)
    return _read(call, kept, replace(wanted, cursor=None, offset=0)) if kept else None


def _read(call: Call, executor: str, wanted: OutputWanted, *, ended: bool = False) -> Output:
    """Read from one launch, and again if its files were rotated meanwhile."""
    sandbox = Sandbox(call, wanted.framework_id, executor)
    listing = sandbox.listing()
    # If an executor has several tasks, each has its own file.
    own = f"{wanted.task}.{wanted.stream}"
    has_own = wanted.own_file or {own, f"{own}.1", output_count.file_of(own)} & set(listing.sizes)
    start = Cursor(wanted.agent_id, executor, listing.at, own if has_own else wanted.stream, 0, 0)
    if wanted.cursor is not None and wanted.cursor.file != start.file:
        wanted = replace(wanted, cursor=start)
    for attempt in range(1, ATTEMPTS + 1):
        files = OutputFiles(sandbox, start.file)
        if files.in_rotation and attempt < ATTEMPTS:
            sleep(ROTATION_SECONDS)
            continue
        if wanted.cursor is not None:
            is_idle = files.count is not None and wanted.cursor.offset == files.end
            if is_idle or (files.in_rotation and not ended):
                return Output(executor, "", wanted.cursor.offset, wanted.cursor)
        output = _part(files, start, wanted, ended)
        if files.unchanged():
            return output
        if wanted.limit is not None and wanted.limit > PIECE_BYTES:
            wanted = replace(wanted, limit=wanted.limit // 2)
    if ended and files.in_rotation:
        return output
    offset = wanted.cursor.offset if wanted.cursor else wanted.offset
    if files.count is not None and offset is not None:
        end = max(offset, files.end)
        gap = f"{end - offset} bytes are skipped: the task writes faster than they can be read"
        gaps = (gap,) if end > offset else ()
        return Output(executor, "", end, start._replace(offset=end), gaps=gaps)
    doubt = "lines may be skipped or repeated here: the file was replaced during each read"
    return replace(output, left=0, gaps=(*output.gaps, doubt))


def _part(files: OutputFiles, start: Cursor, wanted: OutputWanted, ended: bool) -> Output:
    begin, gap = _begin(files, wanted)
    data = files.read(begin, begin + (wanted.limit or MOST_BYTES))
    left = max(0, files.end - begin - len(data))
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    # An incomplete character is read together with its rest.
    text = decoder.decode(data, final=ended and not left)
    unread = len(decoder.getstate()[0])
    offset, checksum = files.place_of(begin + len(data) - unread)
    cursor = start._replace(offset=offset, checksum=checksum)
    gaps = (gap,) if gap else ()
    return Output(start.executor, text, offset, cursor, left + unread if left else 0, gaps)


def _begin(files: OutputFiles, wanted: OutputWanted) -> tuple[int, str]:
    """Return the position to read from, and what is missing before it."""
    if wanted.cursor is not None:
        return _resumed(files, files.find(wanted.cursor.offset, wanted.cursor.checksum))
    if wanted.offset is not None:
        return _resumed(files, files.find(wanted.offset, None))
    lowest = max(files.begin, files.end - MOST_BYTES)
    if wanted.since is not None:
        found = files.of_time(wanted.since)
    else:
        found = files.of_last_lines(wanted.lines, lowest)
    if found is not None:
        return found, ""
    if lowest > files.begin:
        return lowest, f"earlier output is skipped: only the last {MOST_BYTES >> 20} MB are read"
    if files.lost_beginning or files.may_have_lost_beginning:
        how = "is" if files.lost_beginning else "may be"
        return lowest, f"earlier output {how} skipped: the agent keeps only the newest files"
    return lowest, ""


def _resumed(files: OutputFiles, position: int | None) -> tuple[int, str]:
    why = "the agent keeps only the newest files, or one was emptied"
    if position is None or (not position and files.may_have_lost_beginning):
        return files.begin, f"an unknown amount of output may be skipped: {why}"
    if files.lost_beginning and position < files.begin:
        return files.begin, f"{files.begin - position} bytes are skipped: {why}"
    return max(position, files.begin), ""

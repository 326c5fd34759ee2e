"""Route for the output of tasks."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Annotated, TypedDict

from fastapi import Depends, HTTPException, Query, Response

from holdfast.api.answers import Example, as_json, documented, need, new_router, ok
from holdfast.api.context import Current
from holdfast.api.routes.pod_bodies import former_instance, need_instance
from holdfast.api.server.parameters import PodName, between
from holdfast.mesos.agent_api import NoAnswer
from holdfast.mesos.messages import TaskState
from holdfast.mesos.sandbox import MOST_BYTES, OutputWanted, cursor_in
from holdfast.service.instance_names import executor_id

router = new_router("pods")


class LogBody(TypedDict):
    """The output of a task; `launch` is its executor. For newer output, send `cursor` back.

    The launch has `left` more bytes. `gaps` say what is missing before `text`.
    """

    pod: Annotated[str, Example("hello-0")]
    task: Annotated[str, Example("server")]
    stream: Annotated[str, Example("stderr")]
    launch: Annotated[str, Example("hello-world__hello-0__8e3d")]
    text: Annotated[str, Example("listening on port 4000\n")]
    next: Annotated[int, Example(23)]
    cursor: Annotated[str, Example("5f1c-S0/hello-world__hello-0__8e3d/1772331007/stderr/23/0")]
    left: Annotated[int, Example(0)]
    gaps: Annotated[list[str], Example([])]


LINES = 50

_READERS = ThreadPoolExecutor(32, "logs")
"""Requests that wait for a silent agent must not take the threads of other routes."""

Task = Annotated[
    str | None, Query(description="A task, such as `server`; default: the first task of the pod.")
]
Stream = Annotated[str | None, Query(description="stdout or stderr (default).")]
Previous = Annotated[
    int,
    between(0, 1000),
    Query(description="The number of launches to go back; default: 0, the last launch."),
]
Offset = Annotated[
    int | None,
    between(0, 10**15),
    Query(description="The `next` of the previous answer, to read on in the same launch."),
]
After = Annotated[
    str | None,
    Query(description="The `cursor` of the previous answer, to read on, also in later launches."),
]
Limit = Annotated[
    int | None,
    between(4, MOST_BYTES),
    Query(description=f"Return at most so many bytes; default {MOST_BYTES}."),
]
Lines = Annotated[
    int, between(0, 10_000), Query(description=f"The number of last lines; default {LINES}.")
]
Since = Annotated[
    int | None,
    between(1, 10**9),
    Query(description="Return all output of the last so many seconds, instead of `lines`."),
]


async def _output(
    context: Current, name: PodName, task: Task = None, stream: Stream = None
) -> OutputWanted:
    """Return where the output is. What does not exist gets its 404 before numbers are checked."""
    view = context.view
    need_instance(view, name)
    pod = former_instance(view, name) or view.pods.get(name)
    if pod is None or pod.reservation is None or not pod.tasks or not view.framework_id:
        raise HTTPException(404, f"{name} was not launched yet: `holdfast explain {name}`.")
    tasks = [each.name for each in pod.tasks]
    chosen = (task or tasks[0]).removeprefix(f"{name}-")
    need("task", chosen, tasks)
    if stream not in (None, "stdout", "stderr"):
        raise HTTPException(400, f"Unknown stream {stream[:40]!r}; expected stdout or stderr.")
    has_finished = pod.tasks[tasks.index(chosen)].state is TaskState.FINISHED
    is_job = has_finished and any(each not in (chosen, *view.service.backups) for each in tasks)
    return OutputWanted(
        agent_id=pod.reservation.agent_id,
        framework_id=view.framework_id,
        executors=executor_id(view.service.name, name, ""),
        task=chosen,
        stream=stream or "stderr",
        own_file=is_job or chosen in view.service.backups,
        last=pod.executor_id,
    )


@router.get("/instances/{name}/logs", responses=documented(ok(LogBody), 400, 404, 503))
async def show_logs(
    context: Current,
    name: PodName,
    where: Annotated[OutputWanted, Depends(_output)],
    previous: Previous = 0,
    offset: Offset = None,
    lines: Lines = LINES,
    since: Since = None,
    cursor: After = None,
    limit: Limit = None,
) -> Response:
    """Show the output of a task, read from its agent.

    Until a replaced or restored instance is launched, it is that of the former one.
    """
    start = None if since is None else time.time() - since
    wanted = replace(where, previous=previous, offset=offset, lines=lines, since=start)
    place = cursor_in(cursor) if cursor else None
    if cursor and (place is None or not place.executor.startswith(where.executors)):
        raise HTTPException(400, f"This is no cursor of {name}. Send that of the previous answer.")
    wanted = replace(wanted, cursor=place, limit=limit)
    try:
        output = await asyncio.wrap_future(_READERS.submit(context.agents.read_output, wanted))
    except NoAnswer as problem:
        text = f"Cannot show the output of {name}: {problem}."
        raise HTTPException(problem.status, text) from problem
    text = output.text
    if offset is not None and cursor is None and limit is None:
        # Clients before 0.9.0 show only the text.
        text = "".join(f"\n[{gap}]\n" for gap in output.gaps) + text
    body: LogBody = {
        "pod": name,
        "task": wanted.task,
        "stream": wanted.stream,
        "launch": output.executor,
        "text": text,
        "next": output.next,
        "cursor": str(output.cursor or ""),
        "left": output.left,
        "gaps": list(output.gaps),
    }
    return as_json(body)

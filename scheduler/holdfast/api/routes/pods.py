"""Routes that show pod instances, and restart, replace, fail over, pause or resume them."""

import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Annotated, NotRequired, TypedDict

from fastapi import Depends, Query, Request, Response
from starlette.exceptions import HTTPException

from holdfast.api.answers import Example, as_json, documented, if_changed, new_router, ok
from holdfast.api.context import Answer, Context, Current
from holdfast.api.routes import earlier_releases, pod_bodies
from holdfast.api.routes.earlier_releases import Details
from holdfast.api.routes.pod_bodies import (
    InstanceBody,
    LossBody,
    PodsBody,
    PodStatusBody,
    PodStatusesBody,
    TaskInfoBody,
)
from holdfast.api.routes.pod_statuses import page_of_statuses
from holdfast.api.server.bodies import bad_body, json_body, json_of, texts_in
from holdfast.api.server.paging import (
    Paged,
    counted,
)
from holdfast.api.server.parameters import Flag, Force, PodName
from holdfast.core import operator_commands as cmd
from holdfast.core.roles.stop_warning import leader_warning

router = new_router("pods")


class CommandBody(TypedDict):
    """`message` explains the result; present if requested."""

    pod: Annotated[str, Example("hello-0")]
    tasks: Annotated[list[str], Example(["hello-0-server"])]
    message: NotRequired[str]


Empty = Annotated[
    list[str] | None,
    Query(
        description="The name of an instance that may start with an EMPTY volume although its"
        " data is unreachable and may be the only copy."
    ),
]
Stopped = Annotated[
    list[str] | None,
    Query(
        description="The name of an instance whose unreachable tasks have stopped, so that they no"
        " longer write to its external volumes."
    ),
]
Accept = Annotated[
    list[str] | None,
    Query(
        description="The name of an instance that continues with the data on its volumes, although"
        " their stamps show that it is other or older data."
    ),
]
All = Annotated[Flag, Query(description="true: include instances that were never launched.")]
ForcePause = Annotated[Flag, Query(description="true: ignore the disruption check.")]
ForceFailover = Annotated[
    Flag,
    Query(description="true: also if Mesos says that it runs, or its storage does not answer."),
]
Message = Annotated[
    Flag | None, Query(description="true: include a message that explains the result.")
]

TASKS_BYTES = 64 * 1024


def wants_message(request: Request, message: bool | None) -> bool:
    """Return whether the answer to a command for a pod instance includes its message."""
    return earlier_releases.is_earlier_command_line(request) if message is None else message


def _command_body(name: str, tasks: list[str], answer: Answer, with_message: bool) -> Response:
    """Return the answer to a command for a pod instance, in the format of dcos-commons.

    The message is included if requested, and always if the command is refused.
    """
    if answer.status != 200:
        return as_json({"message": answer.body["message"]}, answer.status)
    words = {"message": answer.body["message"]} if with_message else {}
    return as_json({"pod": name, "tasks": tasks, **words})


def names_in(values: Sequence[str] | None) -> tuple[str, ...]:
    """Return the instances that a query parameter names; a value may have one on each line."""
    return tuple(name for value in values or () for name in value.splitlines() or [""])


async def _known(context: Current, name: PodName) -> str:
    pod_bodies.need_instance(context.view, name)
    return name


Known = Annotated[str, Depends(_known)]
"""The name of a pod instance. An unknown name gets its 404 before other parameters are checked."""


async def _launched(context: Current, name: Known) -> str:
    if pod_bodies.launched(context.view, name) is None:
        raise HTTPException(404, f"{name} was never launched: `holdfast explain {name}` says why.")
    return name


async def _stoppable(context: Current, name: PodName, stopped: Stopped = None) -> str:
    """Also accept a removed instance, if the request says that tasks have stopped."""
    was_removed = any(left.pod == name for left in context.view.retired.values())
    return name if was_removed and stopped else await _known(context, name)


Launched = Annotated[str, Depends(_launched)]
Stoppable = Annotated[str, Depends(_stoppable)]


@router.get("/pod", responses=documented(ok(list[str], example=["hello-0", "hello-1"]), 400))
async def list_pods(context: Current, all: All = False) -> Response:
    """List the names of all launched pod instances."""
    wanted = pod_bodies.instance_names if all else pod_bodies.launched_names
    return as_json(wanted(context.view))


@router.get("/pod/status", responses=documented(ok(PodStatusesBody), 400))
async def show_pods(context: Current, request: Request, details: Details = False) -> Response:
    """Show the tasks of each launched pod instance. `/v1/instances` has more details."""
    more = details or earlier_releases.is_earlier_command_line(request)
    chosen = request.app.state.detailed_statuses if more else request.app.state.launched_statuses
    content = await context.computed(lambda: chosen.content(context.view))
    return Response(content, media_type="application/json")


@router.get("/pod/{name}/status", responses=documented(ok(PodStatusBody), 400, 404))
async def show_pod(
    context: Current, name: Launched, request: Request, details: Details = False
) -> Response:
    """Show the tasks of one launched pod instance. `/v1/instances/{name}` has more details."""
    if details or earlier_releases.is_earlier_command_line(request):
        return as_json(earlier_releases.detailed_status(context.view, name))
    return as_json(pod_bodies.status_body(context.view, name))


@router.get("/instances", responses=documented(ok(PodsBody), 400))
async def show_instances(context: Current, request: Request, page: Paged) -> Response:
    """Show all pod instances: tasks, agent, volumes, and why they do not run."""
    if not page.is_whole:
        return await context.computed(lambda: counted(*page_of_statuses(context.view, page)))
    statuses = request.app.state.full_statuses
    return await context.computed(lambda: if_changed(request, statuses.content(context.view)))


@router.get("/instances/{name}", responses=documented(ok(InstanceBody), 404))
async def show_instance(context: Current, name: Known) -> Response:
    """Show one pod instance, as in `/v1/instances`."""
    return as_json(pod_bodies.instance_body(context.view, name))


@router.get("/pod/{name}/info", responses=documented(ok(list[TaskInfoBody]), 404))
async def show_pod_info(context: Current, name: Launched) -> Response:
    """Show the last launch and the last status of each task of a pod instance, as Mesos
    messages.
    """
    return as_json(pod_bodies.info_body(context.view, name))


async def _ask(context: Context, command: cmd.Command) -> Answer:
    """Give the command. If it stops a leader, the answer says so."""
    view = context.view
    warning = leader_warning(view.service, view.endpoint_roles, command.target)
    answer = await context.ask(command)
    if warning is None or answer.status != 200 or isinstance(command, cmd.ResumePod):
        return answer
    message = f"{answer.body['message']}. Warning: {warning}"
    return replace(answer, body={**answer.body, "message": message})


async def _stop(context: Context, command: cmd.Command, with_message: bool) -> Response:
    tasks = pod_bodies.task_names(context.view, command.target)
    return _command_body(command.target, tasks, await _ask(context, command), with_message)


_COMMAND = documented(ok(CommandBody, "Stored; it will be done"), 400, 404, 409, 503)


@router.post("/pod/{name}/restart", responses=_COMMAND)
async def restart_pod(
    context: Current,
    name: Stoppable,
    request: Request,
    force: Force = False,
    stopped: Stopped = None,
    accept: Accept = None,
    message: Message = None,
) -> Response:
    """Restart the tasks of a pod instance on the same agent, with the same volumes.

    Refused if more than `max-unavailable` instances would be down, or if the disruption check
    of the pod does not allow it, unless `force` is true.
    """
    command = cmd.RestartPod(name, force=force, stopped=names_in(stopped), accept=names_in(accept))
    return await _stop(context, command, wants_message(request, message))


@router.post("/pod/{name}/replace", responses=_COMMAND)
async def replace_pod(
    context: Current,
    name: Stoppable,
    request: Request,
    force: Force = False,
    empty: Empty = None,
    stopped: Stopped = None,
    message: Message = None,
) -> Response:
    """Replace a pod instance: it starts on any suitable agent, with EMPTY volumes.

    The old volumes are kept; `POST /v1/volumes/{id}/restore` returns to them. Refused if more
    than `max-unavailable` instances would be down, or if the disruption check of the pod does
    not allow it, unless `force` is true. If the agent with its data is unreachable, and this
    may be the only copy, the instance is replaced after its agent has been unreachable for ten
    minutes, unless the agent comes back before. With the name of the instance in `empty` it is
    replaced at once. If an unreachable task may still write to an external volume that is not
    fenced, the command is refused unless `stopped` or `empty` names the instance. An instance with
    replicated volumes is replaced only if `empty` names it: a failover keeps its data.
    """
    command = cmd.ReplacePod(name, force=force, empty=names_in(empty), stopped=names_in(stopped))
    return await _stop(context, command, wants_message(request, message))


@router.post("/pod/{name}/failover", responses=_COMMAND)
async def fail_over_pod(
    context: Current,
    name: Known,
    request: Request,
    force: ForceFailover = False,
    message: Message = None,
) -> Response:
    """Start a pod instance on another agent with its replicated volumes, without its own agent.

    The next agent cuts the former one off from the volumes before it mounts them. What the
    instance has written without a sync is lost, as in a power cut.
    """
    command = cmd.FailOverPod(name, force=force)
    return await _stop(context, command, wants_message(request, message))


@router.get("/pod/{name}/replace", responses=documented(ok(LossBody), 404))
async def show_loss(context: Current, name: Known) -> Response:
    """Show which data a pod instance would lose if it were replaced now. Changes nothing."""
    return as_json(pod_bodies.loss_body(context.view, name, time.time()))


_TASKS = json_body(
    "The tasks, such as `server` or `hello-0-server`; default: all.",
    {"type": "array", "items": {"type": "string"}},
    ["server"],
    required=False,
)

_bad = partial(bad_body, 'a JSON list of tasks such as ["server"]')


async def _for_tasks(
    context: Context, command: cmd.PausePod | cmd.ResumePod, request: Request, message: bool | None
) -> Response:
    """Run the command for the tasks in the body of the request."""
    name = command.target
    given = await json_of(request, _bad, TASKS_BYTES)
    tasks = [] if given is None else texts_in(given, _bad)
    if "--force" in tasks:
        raise _bad("--force is not the name of one")
    answer = await _ask(context, replace(command, tasks=tuple(tasks)))
    known = pod_bodies.task_names(context.view, name)
    chosen = {f"{name}-{task.removeprefix(f'{name}-')}" for task in tasks}
    shown = [task for task in known if not chosen or task in chosen]
    return _command_body(name, shown, answer, wants_message(request, message))


async def _pause(context: Current, name: PodName, force: ForcePause = False) -> cmd.PausePod:
    return cmd.PausePod(await _known(context, name), force=force)


@router.post("/pod/{name}/pause", responses=_COMMAND, openapi_extra=_TASKS)
async def pause_pod(
    context: Current,
    command: Annotated[cmd.PausePod, Depends(_pause)],
    request: Request,
    message: Message = None,
) -> Response:
    """Pause tasks of a pod instance: they keep their volumes, but only sleep until they are
    resumed.

    Refused if the disruption check of the pod does not allow it, unless `force` is true.
    """
    return await _for_tasks(context, command, request, message)


@router.post("/pod/{name}/resume", responses=_COMMAND, openapi_extra=_TASKS)
async def resume_pod(
    context: Current, name: Known, request: Request, message: Message = None
) -> Response:
    """Resume paused tasks of a pod instance."""
    return await _for_tasks(context, cmd.ResumePod(name), request, message)

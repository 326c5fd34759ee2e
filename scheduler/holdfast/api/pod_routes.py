"""Routes for pod instances, and for the reasons why they do not run."""

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated

from fastapi import APIRouter, HTTPException, Query, Request, Response

from holdfast.api import earlier_releases, pods, shapes
from holdfast.api.answers import (
    BAD_REQUEST,
    NOT_FOUND,
    REFUSED,
    UNANSWERED,
    Responses,
    as_json,
    if_changed,
    need,
    ok,
)
from holdfast.api.earlier_releases import Details
from holdfast.api.parameters import InWords, PodName, is_true
from holdfast.api.pod_statuses import full_statuses, launched_statuses
from holdfast.api.source import Answer, ServiceSource, ask
from holdfast.core import events as ev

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
Force = Annotated[
    str | None,
    Query(description="true: ignore max-unavailable and the disruption check."),
]
All = Annotated[str | None, Query(description="true: include instances that were never launched.")]


def wants_message(request: Request, message: str | None) -> bool:
    """Return whether the answer to a command for a pod instance includes its message."""
    if message is None:
        return earlier_releases.is_earlier_command_line(request)
    return is_true("message", message)


def ordered_body(name: str, tasks: list[str], answer: Answer, in_words: bool) -> Response:
    """Return the answer to a command for a pod instance, in the format of dcos-commons.

    The message is included if requested, and always if the command is refused.
    """
    if answer.status != 200:
        return as_json({"message": answer.body["message"]}, answer.status)
    words = {"message": answer.body["message"]} if in_words else {}
    return as_json({"pod": name, "tasks": tasks, **words})


def names_in(values: Sequence[str] | None) -> tuple[str, ...]:
    """Return the instances that a query parameter names; a value may have one on each line."""
    return tuple(name for value in values or () for name in value.splitlines() or [""])


def add_pods(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    def need_pod(name: str) -> None:
        need("pod instance", name, pods.instance_names(source.view))

    def need_launched(name: str) -> None:
        need_pod(name)
        if pods.launched(source.view, name) is None:
            raise HTTPException(
                404, f"{name} was never launched: `holdfast explain {name}` says why."
            )

    statuses, in_full = launched_statuses(), full_statuses()
    detailed = earlier_releases.detailed_statuses()
    names = ok(list[str], example=["hello-0", "hello-1"])

    @router.get("/pod", tags=["pods"], responses={200: names, 400: BAD_REQUEST})
    async def list_pods(all: All = None) -> Response:
        """List the names of all launched pod instances."""
        wanted = pods.instance_names if is_true("all", all) else pods.launched_names
        return as_json(wanted(source.view))

    every: Responses = {200: ok(shapes.PodStatusesBody), 400: BAD_REQUEST}

    @router.get("/pod/status", tags=["pods"], responses=every)
    async def show_pods(request: Request, details: Details = None) -> Response:
        """Show the tasks of each launched pod instance. `/v1/instances` has more details."""
        more = is_true("details", details) or earlier_releases.is_earlier_command_line(request)
        chosen = detailed if more else statuses
        return Response(chosen.content(source.view), media_type="application/json")

    one: Responses = {200: ok(shapes.PodStatusBody), 400: BAD_REQUEST, 404: NOT_FOUND}

    @router.get("/pod/{name}/status", tags=["pods"], responses=one)
    async def show_pod(name: PodName, request: Request, details: Details = None) -> Response:
        """Show the tasks of one launched pod instance. `/v1/instances/{name}` has more details."""
        need_launched(name)
        if is_true("details", details) or earlier_releases.is_earlier_command_line(request):
            return as_json(earlier_releases.detailed_status(source.view, name))
        return as_json(pods.status_body(source.view, name))

    @router.get("/instances", tags=["pods"], responses={200: ok(shapes.PodsBody)})
    async def show_instances(request: Request) -> Response:
        """Show all pod instances: tasks, agent, volumes, and why they do not run."""
        return if_changed(request, in_full.content(source.view))

    in_full_one: Responses = {200: ok(shapes.InstanceBody), 404: NOT_FOUND}

    @router.get("/instances/{name}", tags=["pods"], responses=in_full_one)
    async def show_instance(name: PodName) -> Response:
        """Show one pod instance, as in `/v1/instances`."""
        need_pod(name)
        return as_json(pods.instance_body(source.view, name))

    infos: Responses = {200: ok(list[shapes.TaskInfoBody]), 404: NOT_FOUND}

    @router.get("/pod/{name}/info", tags=["pods"], responses=infos)
    async def show_pod_info(name: PodName) -> Response:
        """Show the last launch and the last status of each task of a pod instance, as Mesos
        messages.
        """
        need_launched(name)
        return as_json(pods.info_body(source.view, name))

    async def send(
        command: ev.RestartPod | ev.ReplacePod,
        request: Request,
        force: str | None,
        message: str | None,
    ) -> Response:
        name = command.target
        was_removed = any(left.pod == name for left in source.view.retired.values())
        if not (was_removed and command.stopped):
            need_pod(name)
        command = replace(command, force=is_true("force", force))
        in_words = wants_message(request, message)
        tasks = pods.task_names(source.view, name)
        answer = await ask(source, command, answer_seconds)
        return ordered_body(name, tasks, answer, in_words)

    ordered: Responses = {
        200: ok(shapes.CommandBody, "Stored; it will be done"),
        400: BAD_REQUEST,
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.post("/pod/{name}/restart", tags=["pods"], responses=ordered)
    async def restart_pod(
        name: PodName,
        request: Request,
        force: Force = None,
        stopped: Stopped = None,
        message: InWords = None,
    ) -> Response:
        """Restart the tasks of a pod instance on the same agent, with the same volumes.

        Refused if more than `max-unavailable` instances would be down, or if the disruption check
        of the pod does not allow it, unless `force` is true.
        """
        return await send(ev.RestartPod(name, stopped=names_in(stopped)), request, force, message)

    @router.post("/pod/{name}/replace", tags=["pods"], responses=ordered)
    async def replace_pod(
        name: PodName,
        request: Request,
        force: Force = None,
        empty: Empty = None,
        stopped: Stopped = None,
        message: InWords = None,
    ) -> Response:
        """Replace a pod instance: it starts on any suitable agent, with EMPTY volumes.

        The old volumes are kept; `POST /v1/volumes/{id}/restore` returns to them. Refused if more
        than `max-unavailable` instances would be down, or if the disruption check of the pod does
        not allow it, unless `force` is true. If the agent with its data is unreachable, and this
        may be the only copy, the instance is replaced after its agent has been unreachable for ten
        minutes, unless the agent comes back before. With the name of the instance in `empty` it is
        replaced at once. If an unreachable task may still write to an external volume that is not
        fenced, the command is refused unless `stopped` or `empty` names the instance.
        """
        command = ev.ReplacePod(name, empty=names_in(empty), stopped=names_in(stopped))
        return await send(command, request, force, message)

    loss: Responses = {200: ok(shapes.LossBody), 404: NOT_FOUND}

    @router.get("/pod/{name}/replace", tags=["pods"], responses=loss)
    async def show_loss(name: PodName) -> Response:
        """Show which data a pod instance would lose if it were replaced now. Changes nothing."""
        need_pod(name)
        return as_json(pods.loss_body(source.view, name, time.time()))


def add_explanations(router: APIRouter, source: ServiceSource) -> None:
    @router.get("/failures", tags=["pods"], responses={200: ok(shapes.FailuresBody)})
    async def show_failures() -> Response:
        """Show the decision about each failed pod instance, and whether automatic replacement is
        stopped.
        """
        return as_json(pods.failures_body(source.view))

    @router.get("/explain", tags=["pods"], responses={200: ok(shapes.ExplanationsBody)})
    async def explain_all() -> Response:
        """Show why pod instances do not run, or failed within the last day.

        For each: what it waits for, its last failure, and why each agent was refused.
        """
        return as_json(pods.explanations_body(source.view, time.time()))

    one: Responses = {200: ok(shapes.ExplanationBody), 404: NOT_FOUND}

    @router.get("/explain/{pod}", tags=["pods"], responses=one)
    async def explain(pod: PodName) -> Response:
        """Show why one pod instance does not run; `reason` is null if it waits for nothing."""
        need("pod instance", pod, pods.instance_names(source.view))
        return as_json(pods.explanation_body(source.view, pod))

"""Route for commands that operators run in the containers of tasks."""

import json
from typing import Any

from fastapi import HTTPException
from starlette.websockets import WebSocket, WebSocketDisconnect

from holdfast.api.answers import as_json, look_up, new_router
from holdfast.api.context import Current, Unanswered
from holdfast.api.routes.connect import client_of, command_of, does_not_run
from holdfast.api.routes.pod_bodies import need_instance
from holdfast.api.server.relay import relay
from holdfast.api.server.sessions import NoSession
from holdfast.core import operator_commands as cmd
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.service.extra_model import ClientSpec
from holdfast_executor.contract.session_order import PATH

router = new_router("pods")
shared = new_router("pods")


@router.websocket("/instances/{name}/exec")
async def run_command(
    context: Current,
    operator: WebSocket,
    name: str,
    task: str | None = None,
    client: str | None = None,
) -> None:
    """Run a command in the container of a task; `holdfast_executor.session` has the frames.

    With `client`, that client of svc.yml runs, and the `command` has only its arguments.
    """
    try:
        spec = None if client is None else client_of(context.view, client)
        pod, chosen = _running(context.view, name, task)
    except HTTPException as refusal:
        denial = as_json({"message": refusal.detail}, refusal.status_code)
        await operator.send_denial_response(denial)
        return
    assert pod.reservation is not None
    assert pod.executor_id is not None
    await operator.accept()
    try:
        first = await operator.receive_text()
        program = _program(first) if spec is None else spec.name
        first = first if spec is None else _with_client(first, spec)
        answer = await context.ask(cmd.ExecInPod(name, chosen.name, program))
        if answer.status != 200:
            raise NoSession(answer.body["message"])
        where = (pod.reservation.agent_id, pod.executor_id, chosen.id)
        async with context.executors.session(*where) as executor:
            await executor.send_text(first)
            await relay(operator, executor)
    except (NoSession, Unanswered) as problem:
        await operator.send_json({"error": str(problem)})
        await operator.close()
    except WebSocketDisconnect:
        return


@shared.websocket(PATH.removeprefix("/v1"))
async def take_executor(context: Current, websocket: WebSocket) -> None:
    """Take the connection of an executor that was told to call back."""
    await context.executors.take(websocket)


def _running(view: View, name: str, task: str | None) -> tuple[Pod, Task]:
    """Return the task that is meant: without a name the first one that runs."""
    need_instance(view, name)
    pod = view.pods.get(name)
    live = {each.name: each for each in pod.tasks if each.live} if pod is not None else {}
    if pod is None or not live:
        raise does_not_run(view, name)
    chosen = next(iter(live)) if task is None else task.removeprefix(f"{name}-")
    return pod, look_up("running task", chosen, live)


def _program(first: str) -> str:
    """Return the name of the program, without its arguments, which may have secrets."""
    try:
        said: Any = json.loads(first)
        program = said["command"][0]
    except (ValueError, LookupError, TypeError, RecursionError) as error:
        raise NoSession(f"the first frame names no command: {error!r}") from None
    return str(program)


def _with_client(first: str, client: ClientSpec) -> str:
    """Return the first frame with the command of the client in front of its arguments."""
    try:
        said: Any = json.loads(first)
        return json.dumps({**said, "command": command_of(client, said["command"])})
    except (ValueError, LookupError, TypeError, RecursionError) as error:
        raise NoSession(f"the first frame has no list of arguments: {error!r}") from None

"""Route for `holdfast connect`: chooses the instance in which a client of the service runs."""

from collections.abc import Sequence
from typing import Annotated, TypedDict

from fastapi import HTTPException, Query, Response

from holdfast.api.answers import Example, as_json, documented, look_up, new_router, ok, said
from holdfast.api.context import Current
from holdfast.api.routes.endpoints import UNDECIDED
from holdfast.api.routes.hosts import checked_views
from holdfast.core.instances.ownership import why_not_ours
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.discovery.instances import leader_of
from holdfast.discovery.leader_watch import Leaders
from holdfast.mesos.messages import TaskState
from holdfast.service.extra_model import ClientSpec
from holdfast.service.instance_names import service_key

router = new_router("endpoints")


class ChoiceBody(TypedDict):
    """`warning` is empty, or says that the instance is not ready or does not lead."""

    client: Annotated[str, Example("psql")]
    instance: Annotated[str, Example("db-1")]
    task: Annotated[str, Example("server")]
    leads: Annotated[bool, Example(True)]
    warning: Annotated[str, Example("")]


Client = Annotated[
    str | None, Query(description="One of `clients` in `svc.yml`. Default: the first one.")
]
Instance = Annotated[
    str | None, Query(description="Use this pod instance. Default: the leader, or a ready one.")
]
NOWHERE = said(
    "No instance leads, or none runs",
    "No instance leads primary. `holdfast status` says why. To connect to one that runs all the"
    " same, add --instance db-0",
)


def client_names(view: View) -> list[str]:
    """Return the names for `holdfast connect`; the first one is the default."""
    return [client.name for client in view.service.clients]


@router.get(
    "/clients/choice", responses=documented(ok(ChoiceBody), 404) | {409: NOWHERE, 503: UNDECIDED}
)
async def choose_client(
    context: Current, client: Client = None, instance: Instance = None
) -> Response:
    """Show in which instance `holdfast connect` would run a client now. Starts nothing."""
    view = context.view
    spec = client_of(view, client)
    if instance is None and not spec.leader:
        (view,) = (await checked_views(context)).values()
    return as_json(choice(view, spec, instance, context.leaders))


def client_of(view: View, name: str | None) -> ClientSpec:
    """Return the client; the first one for no name, or that of the service. Raises
    HTTPException."""
    service = view.service
    if not service.clients:
        raise HTTPException(404, _no_clients(view))
    clients = {client.name: client for client in service.clients}
    if name is None or (name not in clients and name in (service.name, service_key(service.name))):
        return service.clients[0]
    if name not in clients:
        hint = f" To use that instance, type --instance {name}" if name in view.pods else ""
        raise HTTPException(404, f"There is no client {name!r}, only {', '.join(clients)}.{hint}")
    return clients[name]


def command_of(client: ClientSpec, arguments: Sequence[str]) -> list[str]:
    """Return what the executor runs. The shell does not interpret the arguments."""
    return ["/bin/sh", "-c", client.cmd, client.name, *arguments]


def choice(view: View, client: ClientSpec, instance: str | None, leaders: Leaders) -> ChoiceBody:
    """Choose the instance. Raises HTTPException, or Undecided."""
    names = [f"{client.pod}-{index}" for index in range(view.service.pod(client.pod).count)]
    running = {name: task for name in names if (task := _running(view, name, client.task))}

    def is_ready(name: str) -> bool:
        serves = view.maintenance.down.get(name, True) and not view.maintenance.may_not_serve(name)
        return running[name].running and serves

    if instance is not None:
        look_up(f"instance of {client.pod}", instance, dict.fromkeys(names))
        role = view.endpoint_roles.get(client.leader or "")
        leader = role.leader if role is not None else None
    else:
        if not running:
            raise HTTPException(409, f"No instance of {client.pod} runs. {_WHY}")
        leader = leader_of(view, client.leader, leaders) if client.leader else None
        best = min(running, key=lambda name: (not is_ready(name), running[name].paused))
        if client.leader and leader not in running:
            raise HTTPException(
                409,
                f"No instance that runs leads {client.leader}. {_WHY} To connect to one all the"
                f" same, add --instance {best}",
            )
        instance = leader or best
    if instance not in running:
        raise does_not_run(view, instance)
    warnings = [] if is_ready(instance) else [f"{instance} is not ready"]
    if running[instance].paused:
        warnings = [f"{instance} is paused: `holdfast pod resume {instance}` starts its server"]
    if client.leader and instance != leader:
        warnings.append(f"{leader} leads, not {instance}" if leader else "no leader is known")
    return {
        "client": client.name,
        "instance": instance,
        "task": client.task,
        "leads": instance == leader,
        "warning": "; ".join(warnings),
    }


_WHY = "`holdfast status` says why."


def _running(view: View, instance: str, name: str) -> Task | None:
    """Return the task if it runs, ready or not: without a quorum a client is needed most."""
    pod = view.pods.get(instance)
    task = pod.task(name) if pod is not None else None
    return task if task is not None and task.state is TaskState.RUNNING else None


def _no_clients(view: View) -> str:
    service = view.service
    if view.ready_made_update_waits:
        return (
            f"The definition that {service.name} runs with names no client. The ready-made one of"
            " this release does, and waits for your update: `holdfast status` says how. Until"
            " then, `holdfast endpoints connect` shows how to connect."
        )
    pod = service.pods[0].type if service.pods else "POD"
    return (
        f"The definition of {service.name} names no client. Add one to svc.yml and update the"
        " service, which restarts no task:\n\n"
        f'clients:\n  NAME:\n    pod: {pod}\n    cmd: exec PROGRAM "$MESOS_CONTAINER_IP" "$@"\n\n'
        "It runs beside the server, with its variables, secrets and certificates. A ready-made"
        " service of an earlier release gets its client with `holdfast update start NAME`, which"
        " first shows what restarts."
    )


def does_not_run(view: View, name: str) -> HTTPException:
    """Return the refusal to enter an instance that has no task of Holdfast."""
    why = why_not_ours(view, view.pods.get(name))
    why = why or f"does not run: `holdfast explain {name}` says why"
    return HTTPException(409, f"{name} {why}.")

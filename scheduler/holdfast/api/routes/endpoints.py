"""Routes for endpoints: where clients, load balancers and Prometheus find the instances."""

from collections.abc import Iterable, Iterator
from typing import Annotated, NotRequired, TypedDict

from fastapi import Depends, HTTPException, Query, Request, Response

from holdfast.api.answers import (
    IS_FOR_CLIENTS,
    Example,
    as_json,
    as_text,
    commanded,
    documented,
    need,
    new_router,
    ok,
    said,
)
from holdfast.api.context import Current
from holdfast.api.server.parameters import Flag, PodName, in_path
from holdfast.core import operator_commands as cmd
from holdfast.core.framework.shared_names import backend_name
from holdfast.core.records.addresses import address_variables
from holdfast.core.view import View
from holdfast.discovery import forms, instances
from holdfast.discovery.basis import Basis, basis_of
from holdfast.discovery.forms import Form
from holdfast.discovery.leader_watch import Leaders, waits_for_permission
from holdfast.discovery.names import names_of
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.task_env import common_variables
from holdfast_executor.contract import mustache

router = new_router("endpoints")
shared = new_router("endpoints")
own = new_router("endpoints")

_DOMAIN = "hello-world.autoip.dcos.thisdcos.directory"
_HOST = f"hello-0-server.{_DOMAIN}"


class EndpointBody(TypedDict):
    """`vip` is present for a port with a virtual address. Both names resolve on DC/OS, or
    with `holdfast dns`."""

    address: Annotated[list[str], Example(["10.0.0.7:2379"])]
    dns: Annotated[list[str], Example([f"{_HOST}:2379"])]
    vip: NotRequired[Annotated[str, Example("client.hello-world.l4lb.thisdcos.directory:2379")]]


class PortBody(TypedDict):
    """A port, and the name of the host that listens on it."""

    port: int
    host: str


class NamesBody(TypedDict):
    """DNS records: addresses by name, and ports by the name of a service (SRV).

    Other names in `domains` do not exist. Of the `undecided` ones the last answer remains.
    """

    domains: Annotated[list[str], Example([_DOMAIN])]
    addresses: Annotated[
        dict[str, list[str]], Example({_HOST: ["10.0.0.7"], f"http.{_DOMAIN}": ["10.0.0.7"]})
    ]
    ports: Annotated[
        dict[str, list[PortBody]], Example({f"_http._tcp.{_DOMAIN}": [{"port": 80, "host": _HOST}]})
    ]
    undecided: Annotated[list[str], Example([])]


EndpointName = Annotated[str, in_path("An endpoint from `/v1/endpoints`.", "client")]
OwnEndpointName = Annotated[str, in_path("An endpoint that the service defines itself.", "seeds")]
Format = Annotated[
    str | None,
    Query(
        description="`traefik` for Traefik's HTTP provider, `haproxy` for sections of its"
        " configuration, `prometheus` for `http_sd_configs`. Default: as in dcos-commons."
    ),
]
UNDECIDED = said(
    "The leader is not known yet, after a start of the scheduler",
    "The scheduler has just started, and does not know yet which instance of 'primary' leads. Ask"
    " again in a few seconds; until then, use the last address.",
)


@router.get(
    "/endpoints",
    responses=documented(ok(list[str], example=["client", "peer"]), 400) | {503: UNDECIDED},
)
async def list_endpoints(context: Current, format: Format = None) -> Response:
    """List the names of all endpoints: advertised ports, and those that the service defines
    itself. With `format`, show the addresses of all that have a port.
    """
    view = context.view
    if format is None:
        return as_json(endpoint_names(view))
    return in_form(format, all_with_ports([view], format), context.leaders)


@router.get(
    "/endpoints/{name}", responses=documented(ok(EndpointBody), 400, 404) | {503: UNDECIDED}
)
async def show_endpoint(
    context: Current, name: EndpointName, request: Request, format: Format = None
) -> Response:
    """Show the current addresses of an endpoint; `dns` names resolve on DC/OS, or with
    `holdfast dns`.

    An endpoint with a `role` has the address of the instance that leads, or none. An endpoint
    that the service defines itself can be a text (as JSON if the request accepts only that).
    """
    view = context.view
    need("endpoint", name, endpoint_names(view))
    spec = instances.endpoint_spec(view, name)
    if format is not None:
        if spec is not None and spec.port is None:
            raise HTTPException(400, f"Endpoint {name!r} has no port, so it has no `format`.")
        return in_form(format, [(view, name)], context.leaders)
    if spec is None or spec.template is None:
        return as_json(endpoint_body(view, name, context.leaders))
    if "json" in request.headers.get("accept", ""):
        return as_json(_text(request, view, spec))
    return as_text(_text(request, view, spec))


@router.post(
    "/endpoints/{name}/leader/{pod}",
    responses=commanded(
        "Stored; the instance gets the clients", "db-1 gets the clients of primary", 404
    ),
)
async def set_leader(context: Current, name: EndpointName, pod: PodName) -> Response:
    """Give the clients of an endpoint with a `role` to this instance, when the scheduler cannot
    know which one was elected. Refused unless the instance says that it leads.
    """
    need("endpoint", name, endpoint_names(context.view))
    return await context.execute(cmd.SetLeader(name, pod))


@shared.get("/names", responses={200: ok(NamesBody)})
async def show_names(context: Current, request: Request) -> Response:
    """Show the DNS names of tasks and endpoints. `holdfast dns` answers for them."""
    known: dict[str | None, tuple[Basis, bytes]] = request.app.state.names

    def content() -> bytes:
        """It is asked for every second, so the answer is kept until something changes."""
        views = list(context.views.values())
        basis, before = basis_of(views, context.leaders), known.get(context.service)
        if before is None or before[0] != basis:
            for gone in known.keys() - {None, *context.source.view.services}:
                del known[gone]
            before = known[context.service] = basis, bytes(as_json(names_of(views, basis)).body)
        return before[1]

    return Response(await context.computed(content), media_type="application/json")


def all_with_ports(views: Iterable[View], format: str) -> Iterator[tuple[View, str]]:
    """Leave out endpoints whose `role` may not be asked, so that the list of the others is
    served. Prometheus needs no leader, and gets all."""
    for view in views:
        for name in instances.names_with_ports(view):
            if format == Form.PROMETHEUS or not _is_not_asked(view, name):
                yield view, name


def _is_not_asked(view: View, name: str) -> bool:
    spec = instances.endpoint_spec(view, name)
    return spec is not None and spec.role is not None and waits_for_permission(view, spec.role)


def in_form(
    format: str, wanted: Iterable[tuple[View, str]], leaders: Leaders, *, of_all: bool = False
) -> Response:
    """Return the endpoints in that form. In the list `of_all` services, a name that two of them
    have gets no servers. Raises HTTPException."""
    if format not in list(Form):
        known = ", ".join(Form)
        raise HTTPException(400, f"`format` is {format[:40]!r}; expected one of {known}.")
    if format == Form.PROMETHEUS:
        targets = []
        for view, name in wanted:
            leader = None if _is_not_asked(view, name) else instances.leader_of(view, name, leaders)
            found = instances.listeners(view, name, also_down=True)
            targets += forms.prometheus(view.service.name, found, leader)
        return as_json(targets)
    backends = {}
    for view, name in wanted:
        backend = backend_name(view.service.name, name)
        shared = of_all and backend in view.name_clashes
        backends[backend] = () if shared else instances.serving(view, name, leaders)
    return (
        as_text(forms.haproxy(backends))
        if format == Form.HAPROXY
        else as_json(forms.traefik(backends))
    )


@own.get(
    "/{name}",
    responses=documented(ok(dict[str, list[str]], example={"seeds": ["10.0.0.5", "10.0.0.7"]}), 404)
    | {503: UNDECIDED},
)
async def show_own_endpoint(context: Current, request: Request, name: OwnEndpointName) -> Response:
    """Show an endpoint that the service defines itself: its addresses under its name, or its
    text.
    """
    view = context.view
    spec = instances.endpoint_spec(view, name)
    if spec is None:
        raise HTTPException(404)
    if spec.template is not None:
        return as_text(_text(request, view, spec))
    return as_json({name: endpoint_body(view, name, context.leaders)["address"]})


BuiltIn = Annotated[
    Flag,
    Query(
        description="`true`: this answer, even if the service defines an endpoint with the name of"
        " this path. Otherwise that endpoint is the answer."
    ),
]


async def _own_answer(
    request: Request, context: Current, builtin: BuiltIn = False
) -> Response | None:
    name = request.scope["path"].rpartition("/")[2]
    if builtin or context.service is None or instances.endpoint_spec(context.view, name) is None:
        return None
    return await show_own_endpoint(context, request, name)


OwnAnswer = Annotated[Response | None, Depends(_own_answer)]
"""The answer of the service's own endpoint at the path of the request, if there is one. A route
`/v1/NAME` that 0.4.0 did not have must return it: the endpoint had the path first."""


def endpoint_names(view: View) -> list[str]:
    """Return the names of all advertised ports, and of the service's own endpoints."""
    return sorted(
        instances.advertised_names(view) | {endpoint.name for endpoint in view.service.endpoints}
    )


def endpoint_body(view: View, name: str, leaders: Leaders) -> EndpointBody:
    """Return the addresses of an endpoint in the form of dcos-commons. Raises Undecided."""
    spec = instances.endpoint_spec(view, name)
    follows = spec is not None and (spec.role or spec.only_if)
    found = instances.serving(view, name, leaders) if follows else instances.listeners(view, name)
    body: EndpointBody = {
        "address": [each.address for each in found if each.address is not None],
        "dns": [each.name for each in found],
    }
    vip = next((each.spec.vip for each in found if each.spec and each.spec.vip), None)
    if vip:
        service = view.service.name.replace("/", "")
        body["vip"] = f"{vip.prefix}.{service}.{view.domains.vips}:{vip.port}"
    return body


def _text(request: Request, view: View, spec: EndpointSpec) -> str:
    request.scope[IS_FOR_CLIENTS] = True
    """Return the filled-in template; instances without an agent have no values. Raises
    HTTPException.
    """
    facts = common_variables(view.service) | address_variables(
        view.service, view.pods, view.domains
    )
    known = mustache.env_values(facts, booleans=mustache.ONLY_FALSE)
    try:
        return mustache.render(spec.content, known, mustache.CONFIG)
    except mustache.TemplateError as error:
        raise HTTPException(404, f"Endpoint {spec.name!r} cannot be made: {error}.") from None

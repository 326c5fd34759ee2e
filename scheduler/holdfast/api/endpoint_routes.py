"""Routes for endpoints: where clients, load balancers and Prometheus find the instances."""

from collections.abc import Iterable, Iterator
from typing import Annotated

from fastapi import APIRouter, HTTPException, Query, Request, Response

from holdfast.api import endpoints, shapes
from holdfast.api.answers import (
    BAD_REQUEST,
    NOT_FOUND,
    REFUSED,
    UNANSWERED,
    Responses,
    as_json,
    as_text,
    need,
    ok,
    said,
)
from holdfast.api.parameters import EndpointName, OwnEndpointName, PodName
from holdfast.api.source import ServiceSource, Views, ask
from holdfast.core import events as ev
from holdfast.core.framework.shared_names import backend_name
from holdfast.core.view import View
from holdfast.discovery import forms, instances
from holdfast.discovery.forms import Form
from holdfast.discovery.leader_watch import Leaders, waits_for_permission
from holdfast.discovery.names import names_of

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


def add_endpoints(router: APIRouter, source: ServiceSource, leaders: Leaders) -> None:
    """Add the routes that dcos-commons has, too."""
    names = ok(list[str], example=["client", "peer"])
    listed: Responses = {200: names, 400: BAD_REQUEST, 503: UNDECIDED}

    @router.get("/endpoints", tags=["endpoints"], responses=listed)
    async def list_endpoints(format: Format = None) -> Response:
        """List the names of all endpoints: advertised ports, and those that the service defines
        itself. With `format`, show the addresses of all that have a port.
        """
        view = source.view
        if format is None:
            return as_json(endpoints.endpoint_names(view))
        return _in_form(format, _all_with_ports([view]), leaders)

    one: Responses = {
        200: ok(shapes.EndpointBody),
        400: BAD_REQUEST,
        404: NOT_FOUND,
        503: UNDECIDED,
    }

    @router.get("/endpoints/{name}", tags=["endpoints"], responses=one)
    async def show_endpoint(
        name: EndpointName, request: Request, format: Format = None
    ) -> Response:
        """Show the current addresses of an endpoint; `dns` names resolve on DC/OS, or with
        `holdfast dns`.

        An endpoint with a `role` has the address of the instance that leads, or none. An endpoint
        that the service defines itself can be a text (as JSON if the request accepts only that).
        """
        view = source.view
        need("endpoint", name, endpoints.endpoint_names(view))
        spec = instances.endpoint_spec(view, name)
        if format is not None:
            if spec is not None and spec.port is None:
                raise HTTPException(400, f"Endpoint {name!r} has no port, so it has no `format`.")
            return _in_form(format, [(view, name)], leaders)
        if spec is None or spec.template is None:
            return as_json(endpoints.endpoint_body(view, name, leaders))
        if "json" in request.headers.get("accept", ""):
            return as_json(endpoints.text(view, spec))
        return as_text(endpoints.text(view, spec))


def add_leader(router: APIRouter, source: ServiceSource, answer_seconds: float) -> None:
    """Add the route by which an operator settles who leads."""
    settled: Responses = {
        200: said("Stored; the instance gets the clients", "db-1 gets the clients of primary"),
        404: NOT_FOUND,
        409: REFUSED,
        503: UNANSWERED,
    }

    @router.post("/endpoints/{name}/leader/{pod}", tags=["endpoints"], responses=settled)
    async def set_leader(name: EndpointName, pod: PodName) -> Response:
        """Give the clients of an endpoint with a `role` to this instance, when the scheduler cannot
        know which one was elected. Refused unless the instance says that it leads.
        """
        need("endpoint", name, endpoints.endpoint_names(source.view))
        answer = await ask(source, ev.SetLeader(name, pod), answer_seconds)
        return as_json(answer.body, answer.status)


def add_names(router: APIRouter, services: Views, leaders: Leaders) -> None:
    """Add the route from which `holdfast dns` has its answers."""

    @router.get("/names", tags=["endpoints"], responses={200: ok(shapes.NamesBody)})
    async def show_names() -> Response:
        """Show the DNS names of tasks and endpoints. `holdfast dns` answers for them."""
        return as_json(names_of(services().values(), leaders))


def add_endpoints_of_all(router: APIRouter, services: Views, leaders: Leaders) -> None:
    """Add the route for the endpoints of many services."""
    backends = ok(dict[str, object], example={"http": {}, "tcp": {}})
    listed: Responses = {200: backends, 400: BAD_REQUEST, 503: UNDECIDED}

    @router.get("/endpoints", tags=["endpoints"], responses=listed)
    async def show_all_endpoints(format: Format = None) -> Response:
        """Show the addresses of all endpoints that have a port, of all services."""
        if format is None:
            raise HTTPException(404)
        return _in_form(format, _all_with_ports(services().values()), leaders, of_all=True)


def _all_with_ports(views: Iterable[View]) -> Iterator[tuple[View, str]]:
    """Leave out endpoints whose `role` may not be asked, so that the list of the others is
    served."""
    for view in views:
        for name in instances.names_with_ports(view):
            spec = instances.endpoint_spec(view, name)
            if spec is None or spec.role is None or not waits_for_permission(view, spec.role):
                yield view, name


def _in_form(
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
            leader = instances.leader_of(view, name, leaders)
            found = instances.listeners(view, name)
            targets += forms.prometheus(view.service.name, found, leader)
        return as_json(targets)
    backends = {}
    for view, name in wanted:
        backend = backend_name(view.service.name, name)
        shared = of_all and backend in view.clashes
        backends[backend] = () if shared else instances.serving(view, name, leaders)
    return (
        as_text(forms.haproxy(backends))
        if format == Form.HAPROXY
        else as_json(forms.traefik(backends))
    )


def add_service_endpoints(router: APIRouter, source: ServiceSource, leaders: Leaders) -> None:
    """Add the service's own paths for its endpoints. The API's paths take precedence."""
    shown = ok(dict[str, list[str]], example={"seeds": ["10.0.0.5", "10.0.0.7"]})
    named: Responses = {200: shown, 404: NOT_FOUND, 503: UNDECIDED}

    @router.get("/{name}", tags=["endpoints"], responses=named)
    async def show_own_endpoint(name: OwnEndpointName) -> Response:
        """Show an endpoint that the service defines itself: its addresses under its name, or its
        text.
        """
        view = source.view
        spec = instances.endpoint_spec(view, name)
        if spec is None:
            raise HTTPException(404)
        if spec.template is not None:
            return as_text(endpoints.text(view, spec))
        return as_json({name: endpoints.endpoint_body(view, name, leaders)["address"]})

"""Builds the endpoints of a service: advertised ports, and those that it defines itself."""

from starlette.exceptions import HTTPException

from holdfast.api.shapes import EndpointBody
from holdfast.core.records.addresses import values
from holdfast.core.view import View
from holdfast.discovery.instances import advertised_names, endpoint_spec, listeners, serving
from holdfast.discovery.leader_watch import Leaders
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.task_env import common_variables
from holdfast_executor.contract import mustache


def endpoint_names(view: View) -> list[str]:
    """Return the names of all advertised ports, and of the service's own endpoints."""
    return sorted(advertised_names(view) | {endpoint.name for endpoint in view.service.endpoints})


def endpoint_body(view: View, name: str, leaders: Leaders) -> EndpointBody:
    """Return the addresses of an endpoint in the form of dcos-commons. Raises Undecided."""
    spec = endpoint_spec(view, name)
    follows = spec is not None and spec.role is not None
    found = serving(view, name, leaders) if follows else listeners(view, name)
    body: EndpointBody = {
        "address": [each.address for each in found if each.address is not None],
        "dns": [each.name for each in found],
    }
    vip = next((each.spec.vip for each in found if each.spec and each.spec.vip), None)
    if vip:
        service = view.service.name.replace("/", "")
        body["vip"] = f"{vip.prefix}.{service}.{view.domains.vips}:{vip.port}"
    return body


def text(view: View, spec: EndpointSpec) -> str:
    """Return the filled-in template; instances without an agent have no values. Raises
    HTTPException.
    """
    facts = common_variables(view.service) | values(view.service, view.pods, view.domains)
    known = mustache.env_values(facts, booleans=mustache.ONLY_FALSE)
    try:
        return mustache.render(spec.content, known, mustache.CONFIG)
    except mustache.TemplateError as error:
        raise HTTPException(404, f"Endpoint {spec.name!r} cannot be made: {error}.") from None

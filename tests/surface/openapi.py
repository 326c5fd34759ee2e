"""Turns an OpenAPI document into facts: routes, roles, parameters, statuses and keys."""

import re

from tests.surface.facts import at_most

ROLES = ("none", "read-only", "operator")
EVERYWHERE = ("401", "403", "500", "default")


def route_facts(api, document):
    """Yield the facts of each route; `api` tells a single service from a framework of many."""
    schemas = document["components"]["schemas"]
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            if path != "/":  # the web page, which `observed` asks for
                route = f"route {api} {method.upper()} {re.sub('{.*?}', '{}', path)}"
                yield from _request(route, operation, schemas)
                yield from _answers(route, operation["responses"], schemas)


def _request(route, operation, schemas):
    yield at_most(f"{route} refuses the roles", ROLES[: ROLES.index(operation["x-role"])])
    required = []
    for parameter in operation.get("parameters", ()):
        if parameter["in"] != "path":
            yield f"{route} takes {parameter['name']}"
            required += [parameter["name"]] if parameter.get("required") else []
    body = operation.get("requestBody", {})
    required += ["body"] if body.get("required") else []
    for media, content in body.get("content", {}).items():
        for path, _, always in _keys(content.get("schema", {}), schemas):
            yield f"{route} takes {media} {path}"
            required += [path] if always else []
    yield at_most(f"{route} requires", required)


def _answers(route, responses, schemas):
    for status, response in responses.items():
        if status not in EVERYWHERE:
            yield f"{route} {status}"
        schema = response.get("content", {}).get("application/json", {}).get("schema")
        if schema and status == min(responses):
            for path, types, always in _keys(schema, schemas):
                yield at_most(f"{route} {status} {path}", types)
                if always:
                    yield f"{route} {status} {path} always"


def _keys(schema, schemas, path="", always=False, above=()):
    """Yield the path and the types of all that a schema describes, and whether it is required."""
    choices = list(_choices(schema, schemas, above))
    yield path or ".", {choice.get("type", "any") for choice, _ in choices}, always
    for choice, names in choices:
        for key, inner in choice.get("properties", {}).items():
            is_required = key in choice.get("required", ())
            yield from _keys(inner, schemas, f"{path}.{key}", is_required, names)
        for keyword, step in (("items", "[]"), ("additionalProperties", ".*")):
            if isinstance(choice.get(keyword), dict):
                yield from _keys(choice[keyword], schemas, path + step, False, names)


def _choices(schema, schemas, above):
    """Yield each alternative, with the names of the schemas around it: these may be recursive."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        yield from _choices({} if name in above else schemas[name], schemas, (*above, name))
    elif "anyOf" in schema or "oneOf" in schema:
        for alternative in schema.get("anyOf") or schema["oneOf"]:
            yield from _choices(alternative, schemas, above)
    else:
        yield schema, above

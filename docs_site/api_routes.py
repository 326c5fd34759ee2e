"""Generates the reference of routes from the OpenAPI documents of the API."""

import json
import re
from collections.abc import Mapping
from typing import Any, cast
from urllib.parse import quote, urlencode

from docs_site.markdown import cell, table
from holdfast.api.app import create_app
from holdfast.api.context import Context, FrameworkSource
from holdfast.api.server.openapi import NOBODY, ROLE
from holdfast.core.framework.config import Framework

AT = "http://127.0.0.1:8080"

Document = Mapping[str, Any]
Operation = Mapping[str, Any]

OF_ALL = ("401", "403", "500", "default")
"""Answers that every route has; described once."""


def document(many: bool = False) -> Document:
    """Return the OpenAPI document of a scheduler with one service, or with `many`: that one lacks
    the paths of each service.
    """
    framework = Framework("many", "root", "many-principal", "zk:2181")
    return create_app(Context(cast(FrameworkSource, None), framework, many=many)).openapi()


def index() -> str:
    """Return the tables of all routes, by subject."""
    return "".join(
        f"\n## {heading}\n" + table(("subject", "routes"), _by_subject(part))
        for heading, part in _parts().items()
    )


def routes() -> str:
    """Return the details of each route, which only the website has."""
    return "".join(
        f"\n## {heading}, in detail\n" + "".join(_route(*each) for each in part.items())
        for heading, part in _parts().items()
    )


def _parts() -> dict[str, dict[str, Operation]]:
    """Return the routes of one service, and those that differ for many services, by heading."""
    one, many = (
        {
            f"{method.upper()} {path}": operation
            for path, methods in each["paths"].items()
            for method, operation in methods.items()
        }
        for each in (document(), document(many=True))
    )
    different = {name: operation for name, operation in many.items() if one.get(name) != operation}
    return {"One service": one, "Many services": different}


def _by_subject(part: Mapping[str, Operation]) -> list[tuple[str, str]]:
    subjects: dict[str, list[str]] = {}
    for name, operation in part.items():
        subjects.setdefault(operation["tags"][0], []).append(f"`{name}`")
    return [(subject, "<br> ".join(names)) for subject, names in sorted(subjects.items())]


def _route(name: str, operation: Operation) -> str:
    parts = [f"\n### {name}\n\n"]
    if operation.get("deprecated"):
        parts.append("Deprecated. ")
    said = re.sub(r"(?<!\n)\n(?!\n)", " ", operation["description"])
    parts.append(f"{said}\n\nRole: {_role(operation)}.\n")
    if parameters := operation.get("parameters", []):
        parts.append("\n| parameter | in | |\n| --- | --- | --- |\n")
        parts += [
            f"| `{each['name']}` | {each['in']} | {cell(each['description'])} |\n"
            for each in parameters
        ]
    body = operation.get("requestBody")
    if body:
        optional = "" if body["required"] else " Optional."
        parts.append(f"\nBody: {body['description']}{optional}\n")
    parts.append("\n| status | |\n| --- | --- |\n")
    answers = operation["responses"]
    parts += [
        f"| {code} | {cell(answers[code]['description'])} |\n"
        for code in sorted(answers)
        if code not in OF_ALL
    ]
    parts.append(f"\n```sh\n{_request(name, operation)}\n```\n")
    parts.append(_answer(answers))
    return "".join(parts)


def _request(name: str, operation: Operation) -> str:
    """Return a request with curl, with examples for all names."""
    method, path = name.split(" ")
    query = {}
    for parameter in operation.get("parameters", []):
        examples = parameter["schema"].get("examples", ())
        if parameter["in"] == "path":
            path = path.replace(f"{{{parameter['name']}}}", quote(examples[0], safe=""))
        elif examples:
            query[parameter["name"]] = examples[0]
    url = f"{AT}{path}{'?' if query else ''}{urlencode(query)}"
    shown = f"'{url}'" if "?" in url else url
    parts = [f"curl {shown}" if method == "GET" else f"curl -X {method} {shown}"]
    for kind, content in operation.get("requestBody", {}).get("content", {}).items():
        example = content["example"]
        if kind == "application/json":
            parts += [f"-H 'Content-Type: {kind}'", f"-d '{json.dumps(example)}'"]
        else:
            parts += [f"-F {key}=@{key.upper()}" for key in example]
        break
    return " \\\n    ".join(parts)


def _answer(answers: Mapping[str, Any]) -> str:
    """Return the example of the first successful answer."""
    answer = next(answers[code] for code in answers if code.startswith("2"))
    kind, content = next(iter(answer["content"].items()))
    example = content["example"]
    if kind == "application/json":
        return f"\n```json\n{json.dumps(example, indent=2, ensure_ascii=False)}\n```\n"
    return f"\n```text\n{example.strip()}\n```\n"


def _role(operation: Operation) -> str:
    role: str = operation[ROLE]
    return "anybody" if role == NOBODY else role

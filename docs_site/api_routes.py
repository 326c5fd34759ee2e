"""Generates the list of routes for docs/reference/api.md from the OpenAPI documents of the API."""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, cast
from urllib.parse import quote, urlencode

from holdfast.api.app import create_app
from holdfast.api.context import Context, FrameworkSource
from holdfast.api.server.openapi import NOBODY, ROLE
from holdfast.core.framework.config import Framework

MANY_HEADING = "## Every route of a framework of many services\n"
AT = "http://127.0.0.1:8080"

Document = Mapping[str, Any]
Operation = Mapping[str, Any]

OF_ALL = ("401", "403", "500", "default")
"""Answers that every route has; described once."""

INTRODUCTION = """
The roles apply if the scheduler has [credentials](../secure/security.md#the-api);
`operator` includes
`read-only`. Besides the answers below, each route can return 401 or 403, if the user is unknown or
does not have the role, and 500 after an internal error. All errors have the form
`{"message": "..."}`.
"""


def document(many: bool = False) -> Document:
    """Return the OpenAPI document of a scheduler with one service, or with `many`: that one lacks
    the paths of each service.
    """
    framework = Framework("many", "root", "many-principal", "zk:2181")
    return create_app(Context(cast(FrameworkSource, None), framework, many=many)).openapi()


def routes() -> str:
    """Return the Markdown that the website adds at the end of docs/reference/api.md."""
    one, many = document(), document(many=True)
    same = {path for path in one["paths"] if path in many["paths"]}
    parts = [INTRODUCTION, *_part(one)]
    parts.append(f"\n{MANY_HEADING}\nThose above are under `/v1/service/{{name}}`.\n")
    parts += _part({**many, "paths": {p: o for p, o in many["paths"].items() if p not in same}})
    told = [path for path in sorted(same) if many["paths"][path] == one["paths"][path]]
    parts.append(f"\nSame as for a single service: {', '.join(f'`{path}`' for path in told)}.\n")
    parts += [
        _route(f"{method.upper()} {path}", operation, " of a framework")
        for path in sorted(same.difference(told))
        for method, operation in many["paths"][path].items()
    ]
    return "".join(parts)


def _part(of: Document) -> Iterator[str]:
    operations = {
        f"{method.upper()} {path}": operation
        for path, methods in of["paths"].items()
        for method, operation in methods.items()
    }
    yield "\n| route | | role |\n| --- | --- | --- |\n"
    for name, operation in operations.items():
        said = _first_sentence(operation["description"])
        yield f"| [`{name}`](#{_anchor(name)}) | {_cell(said)} | {_role(operation)} |\n"
    for name, operation in operations.items():
        yield _route(name, operation)


def _route(name: str, operation: Operation, which: str = "") -> str:
    parts = [f"\n### {name}{which}\n\n"]
    if operation.get("deprecated"):
        parts.append("Deprecated. ")
    said = re.sub(r"(?<!\n)\n(?!\n)", " ", operation["description"])
    parts.append(f"{said}\n\nRole: {_role(operation)}.\n")
    if parameters := operation.get("parameters", []):
        parts.append("\n| parameter | in | |\n| --- | --- | --- |\n")
        parts += [
            f"| `{each['name']}` | {each['in']} | {_cell(each['description'])} |\n"
            for each in parameters
        ]
    body = operation.get("requestBody")
    if body:
        optional = "" if body["required"] else " Optional."
        parts.append(f"\nBody: {body['description']}{optional}\n")
    parts.append("\n| status | |\n| --- | --- |\n")
    answers = operation["responses"]
    parts += [
        f"| {code} | {_cell(answers[code]['description'])} |\n"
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


def _first_sentence(text: str) -> str:
    return re.split(r"(?<=\.)\s", text, maxsplit=1)[0].replace("\n", " ")


def _cell(text: str) -> str:
    return text.replace("|", "\\|").replace("\n", " ")


def _anchor(heading: str) -> str:
    """Return the anchor that both mkdocs and GitHub give the heading."""
    return re.sub(r"[-\s]+", "-", re.sub(r"[^\w\s-]", "", heading).strip().lower())


if __name__ == "__main__":
    print(routes())

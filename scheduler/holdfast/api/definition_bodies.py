"""Reads a definition from a request body, in all supported formats."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any

from fastapi import Request
from starlette.exceptions import HTTPException

from holdfast.api.bodies import field_of, json_of
from holdfast.core.framework.config import Framework
from holdfast.secrets.settings import SettingsError
from holdfast.service.env_file import without_login
from holdfast.service.hosted import Hosted
from holdfast.service.instance_names import service_key
from holdfast.service.model import ServiceSpec
from holdfast.service.problems import Problem, ServiceError

UNCHANGED = "Nothing was changed."
_TEXTS = {"type": "object", "additionalProperties": {"type": "string"}}
_PROPERTIES = {
    "yaml": {"type": "string"},
    "environment": _TEXTS,
    "files": _TEXTS,
    "merge": {
        "type": "boolean",
        "description": "With `true`, variables that are not in `environment` keep the values that"
        " the service was added or last updated with. A scheduler of one service does not know"
        " them; it uses its own while a ready-made definition waits after an upgrade.",
    },
}
_YAML = "name: web\npods: ..."
SERVICE_BODY = {
    "requestBody": {
        "required": True,
        "description": "The definition, with its variables and templates.",
        "content": {
            "application/json": {
                "schema": {
                    "type": "object",
                    "required": ["yaml"],
                    "properties": _PROPERTIES,
                    "additionalProperties": False,
                },
                "example": {
                    "yaml": _YAML,
                    "environment": {"NODE_COUNT": "3"},
                    "files": {"web.conf.mustache": "port={{PORT_HTTP}}"},
                },
            },
            "multipart/form-data": {
                "schema": {
                    "type": "object",
                    "required": ["yaml"],
                    "properties": {"yaml": {"type": "string"}},
                },
                "example": {"yaml": _YAML},
            },
            "text/plain": {"schema": {"type": "string"}, "example": _YAML},
        },
    }
}
FORMS = ("application/x-www-form-urlencoded", "multipart/form-data")


_READER = ThreadPoolExecutor(1, "definitions")
"""Only one definition is read at a time, so that other requests continue."""

Read = Callable[[Hosted], ServiceSpec]
"""Reads a definition. Raises ServiceError, or SettingsError if a setting is missing."""


class Unusable(HTTPException):
    """The definition is invalid; `problems` lists why."""

    def __init__(self, text: str, problems: Sequence[Problem]) -> None:
        super().__init__(400, text)
        self.problems = problems


@dataclass(frozen=True, slots=True)
class Definitions:
    """Reads definitions from requests, for a framework of one service or of `many`.

    `settings` returns the variables that the running service of a name was added or last updated
    with, if they are known. Where there is one service only, the name does not matter.
    """

    framework: Callable[[], Framework]
    read: Read
    many: bool
    settings: Callable[[str], Mapping[str, str]] = lambda _name: {}

    def variables(self) -> dict[str, str]:
        """Return the variables that are set in addition to those sent with a definition."""
        framework = self.framework()
        return {
            **({} if self.many else {"FRAMEWORK_NAME": framework.name}),
            "FRAMEWORK_ZOOKEEPER": framework.zookeeper,
            "FRAMEWORK_PRINCIPAL": framework.principal,
            "FRAMEWORK_USER": framework.user,
        }

    async def given(self, request: Request, name: str | None) -> tuple[Hosted, ServiceSpec]:
        """Return the definition in the request and the service it describes.

        `name` is the expected service; None for any. Raises HTTPException if it is invalid.
        """
        yaml, given, files, merge = await _parts(request)
        environment, _ = without_login(given)
        environment = {**self.variables(), **environment}
        hosted = Hosted(name or "a service", yaml, environment, files)
        spec = await self._read(hosted)
        known = self.settings(spec.name) if merge else {}
        if known.keys() - environment.keys():
            hosted = replace(hosted, environment={**known, **environment})
            spec = await self._read(hosted)
        if name is not None and _key(name) != _key(spec.name):
            raise HTTPException(
                400, f"The command is for {name!r}, but svc.yml names {spec.name!r}. {UNCHANGED}"
            )
        return Hosted(spec.name, yaml, hosted.environment, files), spec

    async def _read(self, hosted: Hosted) -> ServiceSpec:
        try:
            return await asyncio.get_running_loop().run_in_executor(_READER, self.read, hosted)
        except ServiceError as error:
            raise Unusable(str(error), error.errors) from None
        except SettingsError as error:
            raise Unusable(str(error), [Problem(0, "", str(error))]) from None


def _key(name: str) -> str:
    return service_key(name.replace(".", "/"))


async def _parts(request: Request) -> tuple[str, dict[str, str], dict[str, str], bool]:
    kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
    if kind in FORMS:
        text = await field_of(request, "yaml", 10)
        if text is None:
            raise HTTPException(400, f"Expected a form with the field `yaml`. {UNCHANGED}")
        return _text(text), {}, {}, False
    if kind != "application/json":
        return _text(await request.body()), {}, {}, False
    given = await json_of(request, _bad)
    if not isinstance(given, dict):
        raise _bad("the body is not a JSON object")
    for key in given.keys() - _PROPERTIES.keys():
        raise _bad(f"unknown key {key!r}")
    if not isinstance(given.get("yaml"), str):
        raise _bad("`yaml` is not a string" if "yaml" in given else "`yaml` is missing")
    if not isinstance(given.get("merge", False), bool):
        raise _bad("`merge` is neither true nor false")
    environment, files = (_texts(given, key) for key in ("environment", "files"))
    return given["yaml"], environment, files, given.get("merge", False)


def _texts(given: dict[str, Any], key: str) -> dict[str, str]:
    value = given.get(key, {})
    if not isinstance(value, dict) or not all(isinstance(text, str) for text in value.values()):
        raise _bad(f"`{key}` is not an object whose values are strings")
    return value


def _text(content: bytes) -> str:
    try:
        return content.decode()
    except UnicodeDecodeError:
        raise HTTPException(400, f"The svc.yml is not UTF-8 text. {UNCHANGED}") from None


def _bad(what: str) -> HTTPException:
    return HTTPException(
        400,
        "Expected a JSON object with the text of a svc.yml in `yaml`, and optionally the "
        f"objects `environment` and `files` with texts as values: {what}. {UNCHANGED}",
    )

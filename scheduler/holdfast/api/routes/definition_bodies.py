"""Reads a definition from a request body, in all supported formats."""

import asyncio
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from typing import Any

from fastapi import Request
from starlette.exceptions import HTTPException

from holdfast.api.auth.access import caller_role
from holdfast.api.auth.credentials import Role
from holdfast.api.context import Context
from holdfast.api.server.bodies import bad_body, field_of, json_of
from holdfast.core.framework.config import framework_of
from holdfast.inputs.limits import DEFINITION
from holdfast.inputs.problems import InputError, Problem
from holdfast.inputs.spelling import did_you_mean
from holdfast.inputs.text import text_of
from holdfast.secrets.settings import SettingsError
from holdfast.service.admission.admit import Former, Source, require_admission
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import Hosted
from holdfast.service.instance_names import service_key
from holdfast.service.model import ServiceSpec
from holdfast.service.problems import ServiceError
from holdfast.service.redact import looks_secret, shown_pairs, without_login, without_url_logins
from holdfast.service.shown_definition import ShownDefinition, shown_definition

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
_bad = partial(
    bad_body,
    "a JSON object with the text of a svc.yml in `yaml`, and optionally the objects `environment`"
    " and `files` with texts as values",
)
FORMS = ("application/x-www-form-urlencoded", "multipart/form-data")

_READER = ThreadPoolExecutor(1, "definitions")
"""Only one definition is read at a time, so that other requests continue."""


class Unusable(HTTPException):
    """The definition is invalid; `problems` lists why."""

    def __init__(self, text: str, problems: Sequence[Problem]) -> None:
        super().__init__(400, text)
        self.problems = problems


def variables(context: Context) -> dict[str, str]:
    """Return the variables that are set in addition to those sent with a definition."""
    framework = context.framework if context.many else framework_of(context.view.service)
    return {
        **({} if context.many else {"FRAMEWORK_NAME": framework.name}),
        "FRAMEWORK_ZOOKEEPER": framework.zookeeper,
        "FRAMEWORK_PRINCIPAL": framework.principal,
        "FRAMEWORK_USER": framework.user,
    }


def known_settings(context: Context, name: str = "") -> Mapping[str, str]:
    """Return the variables that the service of the request, or else that of `name`, was added or
    last updated with, if they are known.

    A single service has those of the scheduler's ready-made definition while that waits: the update
    that the scheduler advises must not reset them.
    """
    if not context.many:
        return context.settings if context.settings and context.view.held else {}
    hosted = context.source.view.hosted.get(context.service or name)
    if hosted is None:
        return {}
    if caller_role.get() is Role.OPERATOR:
        return hosted.environment
    shown = shown_to_caller(hosted).environment  # the route hides those with names of secrets
    return {
        key: value if looks_secret(key) else shown[key] for key, value in hosted.environment.items()
    }


async def definition_in(
    context: Context, request: Request, name: str | None
) -> tuple[Hosted, ServiceSpec]:
    """Return the definition in the request and the service it describes.

    `name` is the expected service; None for any. Raises HTTPException if it is invalid.
    """
    yaml, given, files, merge = await _parts(request)
    environment, _ = without_login(given)
    environment = {**variables(context), **environment}
    hosted = Hosted(name or "a service", yaml, environment, files)
    spec = await _read(context, hosted)
    known = known_settings(context, spec.name) if merge else {}
    if known.keys() - environment.keys():
        hosted = replace(hosted, environment={**known, **environment})
        spec = await _read(context, hosted)
    if name is not None and _key(name) != _key(spec.name):
        raise HTTPException(
            400, f"The command is for {name!r}, but svc.yml names {spec.name!r}. {UNCHANGED}"
        )
    return Hosted(spec.name, yaml, hosted.environment, files), spec


async def _read(context: Context, hosted: Hosted) -> ServiceSpec:
    read = partial(_admitted, context) if context.many else context.read
    try:
        return await asyncio.get_running_loop().run_in_executor(_READER, read, hosted)
    except ServiceError as error:
        raise Unusable(str(error), error.errors) from None
    except SettingsError as error:
        raise Unusable(str(error), [Problem(0, "", str(error))]) from None


def _admitted(context: Context, hosted: Hosted) -> ServiceSpec:
    """Read the definition of one of many services. Raises ServiceError."""
    framework, source = context.framework, context.source
    spec = hosted.spec(framework.principal, region=framework.region)
    running = source.view.services.get(spec.name)
    former = Former(running.service) if running is not None else None
    policy = Policy(framework.task_users, source.view.allowed_commands)
    require_admission(spec, former, Source.MULTI, policy)
    context.check_storage(spec)
    return spec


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
        raise _bad(f"unknown key {key!r}{did_you_mean(key, _PROPERTIES)}")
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
        return text_of(content, "svc.yml", DEFINITION)
    except InputError as error:
        raise Unusable(f"{error}. {UNCHANGED}", [error.problem]) from None


def shown_to_caller(hosted: Hosted) -> ShownDefinition:
    """Return what the caller may see. Operators get a svc.yml that they can send again."""
    if caller_role.get() is Role.OPERATOR:
        return ShownDefinition(without_url_logins(hosted.yaml), shown_pairs(hosted.environment))
    return shown_definition(hosted.yaml, hosted.environment)

"""Reads a definition from a request body, in all supported formats."""

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from fastapi import Request
from starlette.exceptions import HTTPException

from holdfast.api.context import Context
from holdfast.api.routes.known_settings import NOT_KEPT, NOT_KNOWN, keeps, known_settings
from holdfast.api.routes.revisions import recipe_of, running_source
from holdfast.api.server.bodies import bad_body, field_of, json_of
from holdfast.core.framework.config import framework_of
from holdfast.inputs.limits import DEFINITION
from holdfast.inputs.problems import InputError, Problem
from holdfast.inputs.spelling import did_you_mean
from holdfast.inputs.text import text_of
from holdfast.ready_made import shipped_files
from holdfast.secrets.settings import SettingsError
from holdfast.service.admission.admit import Former, Source, require_admission
from holdfast.service.encode import with_all_keys
from holdfast.service.hosted import Hosted, files_of
from holdfast.service.instance_names import service_key
from holdfast.service.load import name_in
from holdfast.service.model import ServiceSpec
from holdfast.service.problems import ServiceError
from holdfast.service.redact import without_login
from holdfast.service.runtimes import require_runtimes, runtime_variables
from holdfast.service.settings.origins import Origin, chosen
from holdfast.service.settings.present import PresentSettings, present_settings
from holdfast.service.settings.section import declared_in
from holdfast.service.settings.staying import has_staying, with_staying
from holdfast.service.task_env import SETTING
from holdfast_executor.contract.mustache import TemplateError

UNCHANGED = "Nothing was changed."
_TEXTS = {"type": "object", "additionalProperties": {"type": "string"}}
_PROPERTIES = {
    "yaml": {"type": "string"},
    "environment": _TEXTS,
    "files": _TEXTS,
    "merge": {
        "type": "boolean",
        "description": "With `true`, variables that are not in `environment` keep the values that"
        " the service was added or last updated with. A scheduler of one service needs `keep`"
        " for that; else it uses its own while a ready-made definition waits after an upgrade.",
    },
    "keep": {
        "type": "boolean",
        "description": "With `true`, `merge` works on a scheduler of one service, too: in this"
        " update, and in all later ones up to the first without `merge`. One of many services"
        " keeps its FRAMEWORK_ variables, too, in this update.",
    },
    "running": {
        "type": "boolean",
        "description": "With `true`, in place of `yaml`: the service keeps its svc.yml, its files,"
        " and all variables that are not in `environment`.",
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
        **runtime_variables(context.framework.runtimes),
    }


class Sent(NamedTuple):
    """A definition in a request, the service that it describes, and its settings.

    `resets` are the settings of the running service that it leaves out, and does not keep.
    `origins` says where each of its variables comes from; a rollback has none.
    """

    hosted: Hosted
    spec: ServiceSpec
    settings: PresentSettings | None
    resets: Sequence[str]
    origins: Mapping[str, Origin]


async def definition_in(
    context: Context, request: Request, name: str | None, adopts: bool = False
) -> Sent:
    """Return the definition in the request.

    `name` is the expected service; None for any. Raises HTTPException if it is invalid.
    """
    yaml, given, files, merge, keep = await _parts(request)
    sent, _ = without_login(given)
    own = variables(context)
    found = chosen(sent, {}, own)
    kept: Mapping[str, str] = {}
    is_running = yaml is None
    if yaml is None:
        source = await _in_turn(running_source, _of_one_service(context))
        yaml, found = source.yaml, chosen(sent, source.environment, own)
        # A setting may switch on a template that the service has not needed so far.
        files = {**await _in_turn(shipped_files, yaml), **source.files, **files}
        name, keep = source.name, True
    elif merge:
        named = context.service or ""
        if not named:
            named = await _in_turn(name_in, yaml, found.values)
        kept = await _kept(context, yaml, found.values, named, keep)
        # One of many services can have another user or ZooKeeper than its framework.
        found = chosen(sent, kept, own, scheduler_wins=not (keep and context.many))
    if await _in_turn(has_staying, yaml):
        found = found.with_staying(await _in_turn(_with_staying, context, yaml, found.values))
    environment = found.values
    spec = await _read(context, Hosted(name or "a service", yaml, environment, files))
    files = dict(files_of(spec)) if is_running else files
    if name is not None and _key(name) != _key(spec.name):
        raise HTTPException(
            400, f"The command is for {name!r}, but svc.yml names {spec.name!r}. {UNCHANGED}"
        )
    is_new = context.many and spec.name not in context.source.view.services
    if is_new and not adopts and (why := await asyncio.to_thread(context.why_not_added, spec.name)):
        raise Unusable(why, [Problem(0, "name", why)])
    settings = await _in_turn(present_settings, yaml, environment, context.settings)
    resets: set[str] = set()
    if context.many:
        resets = {each for each in kept.keys() - sent.keys() if kept[each] != environment[each]}
    elif (merge or keeps(context)) and (before := context.view.present_settings):
        resets = set(before.names - environment.keys())
    return Sent(
        Hosted(spec.name, yaml, environment, files),
        spec,
        replace(settings, keep=keep or (merge and keeps(context))),
        sorted(resets.intersection(setting.name for setting in settings.declared)),
        found.origins,
    )


async def revision_in(context: Context, number: int) -> Sent:
    """Return what the revision had. Raises HTTPException if this scheduler cannot run it."""
    recipe = await _in_turn(recipe_of, _of_one_service(context).view, number)
    with _refusing():
        await _in_turn(context.check_needs, recipe.spec)
        require_runtimes(recipe.spec, context.framework.runtimes)
    settings = await _in_turn(recipe.settings, context.settings)
    keep = context.many or keeps(context)
    return Sent(recipe.hosted, recipe.spec, settings and replace(settings, keep=keep), (), {})


def _of_one_service(context: Context) -> Context:
    if context.service is None:
        raise HTTPException(400, f"Send this request below /v1/service/NAME. {UNCHANGED}")
    return context


def _with_staying(context: Context, yaml: str, environment: dict[str, str]) -> dict[str, str]:
    """Return the variables with the values that stay, if the service exists."""
    running = None if context.many else context.view
    if context.many:
        wanted = _key(context.service or name_in(yaml, environment))
        services = context.source.view.services.items()
        running = next((view for name, view in services if _key(name) == wanted), None)
    if running is None:
        return environment
    return with_staying(yaml, environment, with_all_keys(running.service))


async def _kept(
    context: Context, yaml: str, given: Mapping[str, str], name: str, keep: bool
) -> Mapping[str, str]:
    """Return the variables that the service keeps. Raises Unusable if one would be lost."""
    known = known_settings(context, name, keep)
    missing = known.missing - given.keys()
    if missing:
        with suppress(TemplateError):  # reading the definition tells why
            used = (await _in_turn(declared_in, yaml)).names
            missing = frozenset(n for n in missing if n in used or n.startswith(SETTING))
    if known.lost or missing:
        text = NOT_KNOWN if known.lost else NOT_KEPT
        why = text.format(name=name, names=", ".join(sorted(missing)))
        raise Unusable(f"The update is refused: {why}. {UNCHANGED}", [Problem(0, "", why)])
    return known.values


async def _in_turn[T](read: Callable[..., T], *arguments: object) -> T:
    return await asyncio.get_running_loop().run_in_executor(_READER, read, *arguments)


async def _read(context: Context, hosted: Hosted) -> ServiceSpec:
    read = partial(_admitted, context) if context.many else context.read
    with _refusing():
        spec = await _in_turn(read, hosted)
        require_runtimes(spec, context.framework.runtimes)
    return spec


@contextmanager
def _refusing() -> Iterator[None]:
    try:
        yield
    except ServiceError as error:
        raise Unusable(str(error), error.errors) from None
    except SettingsError as error:
        raise Unusable(str(error), [Problem(0, "", str(error))]) from None


def _admitted(context: Context, hosted: Hosted) -> ServiceSpec:
    """Read the definition of one of many services. Raises ServiceError."""
    framework, source = context.framework, context.source
    spec = framework.parse_hosted_service(hosted)
    running = source.view.services.get(spec.name)
    former = Former(running.service) if running is not None else None
    policy = replace(source.view.admission_policy, task_users=framework.task_users)
    if running is not None:  # the core judges it, which knows what the service may go back to
        policy = replace(policy, site=None)
    require_admission(spec, former, Source.MULTI, policy)
    context.check_needs(spec)
    return spec


def _key(name: str) -> str:
    return service_key(name.replace(".", "/"))


async def _parts(request: Request) -> tuple[str | None, dict[str, str], dict[str, str], bool, bool]:
    kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
    if kind in FORMS:
        text = await field_of(request, "yaml", 10)
        if text is None:
            raise HTTPException(400, f"Expected a form with the field `yaml`. {UNCHANGED}")
        return _text(text), {}, {}, False, False
    if kind != "application/json":
        return _text(await request.body()), {}, {}, False, False
    given = await json_of(request, _bad)
    if not isinstance(given, dict):
        raise _bad("the body is not a JSON object")
    for key in given.keys() - _PROPERTIES.keys():
        raise _bad(f"unknown key {key!r}{did_you_mean(key, _PROPERTIES)}")
    if given.get("running") and "yaml" in given:
        raise _bad("it has both `running` and `yaml`")
    if not given.get("running") and not isinstance(given.get("yaml"), str):
        raise _bad("`yaml` is not a string" if "yaml" in given else "`yaml` is missing")
    for key in ("merge", "keep", "running"):
        if not isinstance(given.get(key, False), bool):
            raise _bad(f"`{key}` is neither true nor false")
    environment, files = (_texts(given, key) for key in ("environment", "files"))
    merge, keep = (given.get(key, False) for key in ("merge", "keep"))
    return given.get("yaml"), environment, files, merge, keep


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

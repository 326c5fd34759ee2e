"""Reads a service definition on this machine, as the scheduler would. Loaded when needed."""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from holdfast.ready_made import SvcYml
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output
from holdfast_cli.earlier_releases.schedulers import require_settings, require_staying
from holdfast_cli.errors import Invalid, NotFound
from holdfast_cli.start import setting_options

if TYPE_CHECKING:
    from holdfast.inputs.problems import Problem, Warn
    from holdfast.service.load import Definition
    from holdfast.service.settings.staying import Document

OF_THE_SCHEDULER = "FRAMEWORK_"
"""Prefix of variables that a running scheduler knows."""

_SECRET = "secret"
"""Stands for a value that the scheduler does not show."""

svc_yml_argument = click.argument("svc_yml", type=SvcYml())
env_file_option = click.option(
    "--env-file",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="File with the scheduler's environment, a NAME=VALUE per line. Default: this shell's.",
)


def in_path(name: str) -> str:
    """Return the name of a service as it is in paths of the API."""
    from holdfast.service.instance_names import service_key

    return service_key(name)


def environment(env_file: Path | None, warn: Warn) -> Mapping[str, str]:
    """Return the variables to render a definition with: only those of `env_file` if it is given."""
    from holdfast.inputs.env_file import read_env_file
    from holdfast.inputs.problems import InputError
    from holdfast.service.redact import without_login

    try:
        variables, _ = without_login(
            os.environ if env_file is None else read_env_file(env_file, warn)
        )
    except InputError as error:
        raise Invalid(str(error)) from None
    return variables


def read(svc_yml: Path, variables: Mapping[str, str]) -> tuple[Definition | None, list[Problem]]:
    """Return the definition, None if it is invalid, and all errors and warnings."""
    from holdfast.service.advice import advice
    from holdfast.service.expansion import beyond_limits
    from holdfast.service.load import read_file
    from holdfast.service.name_clashes import name_clashes
    from holdfast.service.problems import ServiceError

    def place(problem: Problem) -> tuple[str, int]:
        other = "" if problem.source == str(svc_yml) else problem.source
        return other, problem.line

    try:
        found = read_file(svc_yml, variables)
    except ServiceError as error:
        return None, sorted([*error.warnings, *error.errors], key=place)  # causes come first
    if beyond_limits(found.spec):  # a scheduler knows whether its service is that large already
        return found, sorted(found.warnings, key=place)
    remarks = [*advice(found.spec, found.locate), *name_clashes(found.spec, found.locate)]
    return found, sorted([*found.warnings, *remarks], key=place)


def problems_of(svc_yml: Path, variables: Mapping[str, str]) -> list[Problem]:
    """Return all errors and warnings about the definition and the scheduler's variables."""
    return checked(svc_yml, variables)[1]


def checked(svc_yml: Path, variables: Mapping[str, str]) -> tuple[Definition | None, list[Problem]]:
    """Like `problems_of`, but return the definition, too; None if it cannot be read."""
    from holdfast.service.expansion import beyond_limits

    found, problems = read(svc_yml, variables)
    if found is not None:
        problems += beyond_limits(found.spec, locate=found.locate)
    return found, [*problems, *_of_the_scheduler(found, variables)]


def _of_the_scheduler(found: Definition | None, variables: Mapping[str, str]) -> Iterator[Problem]:
    """Yield the problems of a scheduler that starts with these variables."""
    from holdfast.daemon.settings import BadSettings, read_settings
    from holdfast.inputs.problems import Kind, Problem
    from holdfast.inputs.spelling import means_off

    try:
        read_settings(variables)
    except BadSettings as error:
        yield from (Problem(0, "", text, "the environment") for text in error.problems)
    if "SDK_UNINSTALL" in variables:
        off = means_off(variables["SDK_UNINSTALL"])
        what = "refuses its start" if off else "uninstalls the service and DESTROYS its data"
        text = f"with this SDK_UNINSTALL in its environment, a scheduler {what}"
        remedy = "to run the service, remove the variable"
        yield Problem(0, "", f"{text}; {remedy}", "the environment", Kind.WARNING)
    for pod in found.spec.pods if found and "HOLDFAST_STATE_KEY" not in variables else ():
        for task in pod.tasks:
            if found and task.transport_encryption:
                at = ("pods", pod.type, "tasks", task.name, "transport-encryption")
                text = (
                    "needs a scheduler with a certificate authority: start it with"
                    " --state-key-file, or with --tls-ca-certificate and --tls-ca-key"
                )
                yield Problem(*found.locate(at), text, kind=Kind.WARNING)


@dataclass(frozen=True, slots=True)
class Given:
    """A definition as sent to a scheduler: its text, its templates and its variables.

    `found` is None if it is invalid.
    """

    found: Definition | None
    problems: Sequence[Problem]
    body: Mapping[str, Any]
    unset: Sequence[str]
    """The variables that it uses and that are set neither here nor in the scheduler."""
    unused: Sequence[str] = ()
    """A message for each variable that seems meant for it, and that it does not use."""

    @property
    def name(self) -> str:
        """The name of the service. Raises Invalid if the definition is."""
        if self.found is None:
            raise Invalid("\n".join(str(problem) for problem in self.problems))
        return self.found.spec.name

    @property
    def without_merge(self) -> dict[str, Any]:
        """The body for a service that keeps no stored variables, such as a new one."""
        return {key: value for key, value in self.body.items() if key not in ("merge", "keep")}


def given(
    api: Connection,
    svc_yml: Path,
    env_file: Path | None,
    options: Mapping[str, str] | None = None,
    *,
    as_variables: bool = False,
) -> Given:
    """Read the file as the scheduler at `api` will.

    The variables are those of `env_file`, or else those of this shell that the file uses; `options`
    override them. Missing ones are taken from the scheduler, and without `env_file` from the
    running service, if that keeps them: one of many does, and with `options` any.
    """
    from holdfast.inputs.problems import Kind, Problem
    from holdfast.service.failure_section import REPLACEMENT_SETTINGS
    from holdfast.service.hosted import files_of
    from holdfast.service.load import name_in, open_file, values_for
    from holdfast.service.problems import ServiceError
    from holdfast.service.redact import NOT_SHOWN
    from holdfast.service.settings.model import Hidden
    from holdfast.service.settings.section import declared_in
    from holdfast.service.settings.staying import has_staying, with_staying
    from holdfast.service.used_variables import misspelt
    from holdfast_executor.contract import mustache

    if wrong := list(setting_options.problems(svc_yml, options or {}, as_variables)):
        return Given(None, wrong, {}, ())
    variables = {**environment(env_file, output.warn), **(options or {})}
    here = set(variables)
    try:
        text, _ = open_file(svc_yml)
        wanted = declared_in(text).names.union(REPLACEMENT_SETTINGS)
        unset = mustache.fill(*values_for(text, variables)).empty
    except ServiceError, mustache.TemplateError:
        found, problems = read(svc_yml, variables)  # which tells what is wrong
        return Given(found, problems, {}, ())

    def counts(name: str) -> bool:
        """Return whether the value that the scheduler has is used if there is none here."""
        if env_file is not None:
            return name.startswith(OF_THE_SCHEDULER)
        return name in wanted or name.startswith(setting_options.FOR_TASKS)

    if env_file is None:
        variables = {name: value for name, value in variables.items() if counts(name)}
    body = {"yaml": text, "environment": variables, "merge": env_file is None}
    if options:
        body["keep"] = True
    if declared_in(text).settings:
        require_settings(api, f"read the key `settings` of {svc_yml}")
    if has_staying(text):
        require_staying(api)

    @cache
    def known(*below: str) -> dict[str, str]:
        """Return the settings that the scheduler or the running service has."""
        query = {"keep": "true"} if options else None
        told = api.get(*below, "configurations", "variables", query=query).data
        return {n: Hidden(_SECRET) if told[n] is None else told[n] for n in filter(counts, told)}

    if any(name.startswith(OF_THE_SCHEDULER) for name in wanted.difference(variables)):
        variables = known() | variables
    found, problems = read(svc_yml, variables)
    name = found.spec.name if found else ""
    if not found and (options or declared_in(text).settings):
        name = name_in(text, variables)  # it may be valid with the settings that the service keeps
    if env_file is None and name:
        try:
            running = known("service", in_path(name))
        except NotFound:  # it is new, or `api` is its own address
            running = known()
        if running.keys() - variables.keys():
            variables = running | variables
            found, problems = read(svc_yml, variables)
    target = _target(api, name) if name and has_staying(text) else None
    if target is not None and (staying := with_staying(text, variables, target)) != variables:
        kept = [name for name in options or () if staying.get(name) != variables.get(name)]
        # The scheduler finds them itself. Here they decide which templates are sent.
        variables = {n: Hidden(v) if NOT_SHOWN in v else v for n, v in staying.items()}
        found, problems = read(svc_yml, variables)
        problems = [*problems, *setting_options.not_reset(text, kept)]
    body["files"] = dict(files_of(found.spec)) if found else {}
    near = misspelt(here, wanted, [pod.type for pod in found.spec.pods]) if found else {}
    unused = [f"nothing uses the variable {name}. Did you mean {near[name]}?" for name in near]
    problems = [*problems, *(Problem(0, "", text, kind=Kind.WARNING) for text in unused)]
    return Given(found, problems, body, [n for n in unset if n not in variables], unused)


def _target(api: Connection, name: str) -> Document | None:
    """Return the definition that the service has; None if it is new."""
    for below in (("service", in_path(name)), ()):  # `api` may be its own address
        with suppress(NotFound):
            target: Document = api.get(*below, "definitions", "target").data
            return target
    return None


def show_verdict(svc_yml: Path, problems: Sequence[Problem]) -> None:
    """Print all problems, and whether the definition is valid with them."""
    show_problems(svc_yml, problems)
    warnings = sum(problem.kind == "warning" for problem in problems)
    errors = output.counted(len(problems) - warnings, "error")
    verdict = "valid" if is_valid(problems) else "refused"
    click.echo(f"{svc_yml} is {verdict}: {errors}, {output.counted(warnings, 'warning')}.")


def is_valid(problems: Iterable[Problem]) -> bool:
    return not any(problem.kind == "error" for problem in problems)


def show_problems(svc_yml: Path, problems: Iterable[Problem]) -> None:
    """Print a line for each, as compilers do: `file:line: error: path: what and why`."""
    from rich.text import Text

    for problem in problems:
        source = problem.source or str(svc_yml)
        place = f"{source}:{problem.line}" if problem.line else source
        text = ": ".join(filter(None, (problem.path, problem.message)))
        kind = output.status(problem.kind.value)
        output.show(Text(f"{place}: ").append_text(kind).append(f": {text}"))


def problems_body(svc_yml: Path, problems: Iterable[Problem]) -> list[dict[str, Any]]:
    """Return the same for programs; `line` is null where there is none."""
    return [
        {
            "kind": problem.kind.value,
            "file": problem.source or str(svc_yml),
            "line": problem.line or None,
            "path": problem.path,
            "message": problem.message,
        }
        for problem in problems
    ]

"""The option `-o SETTING=VALUE` of the commands that read a definition."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

import click

from holdfast_cli.start.completion import completes_setting

if TYPE_CHECKING:
    from holdfast.inputs.problems import Problem

FOR_TASKS = "TASKCFG_"
"""Prefix of variables that are passed to the tasks even if the file does not name them."""

_MOST_NAMES = 60


def _by_name(
    _context: click.Context, parameter: click.Option, options: tuple[str, ...]
) -> dict[str, str]:
    if not options:
        return {}
    from holdfast.service.redact import without_login

    pairs = [option.partition("=") for option in options]
    for name, sign, _ in pairs:
        if not sign:
            raise click.UsageError(f"{parameter.opts[-1]} {name}: expected {parameter.metavar}")
    return dict(without_login({name: value for name, _, value in pairs})[0])


option = click.option(
    "-o",
    "--option",
    "options",
    multiple=True,
    metavar="SETTING=VALUE",
    callback=_by_name,
    shell_complete=completes_setting,
    help="Change a setting; repeatable. An empty VALUE is its default. See `holdfast settings`.",
)


env_option = click.option(
    "-e",
    "--env",
    multiple=True,
    metavar="NAME=VALUE",
    callback=_by_name,
    help=f"Set a variable in all tasks; repeatable. Short for -o {FOR_TASKS}ALL_NAME=VALUE.",
)


def not_reset(svc_yml: str, names: Iterable[str]) -> Iterator[Problem]:
    """Yield a warning for each of these settings, which stay although `-o` gave them no value."""
    from holdfast.inputs.problems import Kind, Problem
    from holdfast.service.settings.section import KEY, declared_in

    declared = declared_in(svc_yml)
    for name in names:
        text = (
            f"an empty value does not change {name}: it stays as the service has it. Name the value"
            " that you want; `holdfast settings SVC_YML` shows the default"
        )
        yield Problem(declared.lines[name], f"{KEY}.{name}", text, kind=Kind.WARNING)


def problems(
    svc_yml: Path, options: Mapping[str, str], as_variables: bool = False, yaml: str = ""
) -> Iterator[Problem]:
    """Yield an error for each option that the file does not have, or whose value is wrong.

    With `as_variables` they are read as loosely as variables are: any value is a boolean. `yaml`
    is the text of a file that is not on this machine.
    """
    from holdfast.inputs.problems import Problem
    from holdfast.inputs.spelling import did_you_mean
    from holdfast.service.failure_section import REPLACEMENT_SETTINGS
    from holdfast.service.load import open_file
    from holdfast.service.problems import ServiceError
    from holdfast.service.settings.section import KEY, declared_in
    from holdfast_executor.contract.mustache import TemplateError

    if not options:
        return
    try:
        declared = declared_in(yaml or open_file(svc_yml)[0])
    except ServiceError, TemplateError:
        return  # reading the definition tells why
    for name, value in options.items() if not declared.errors else ():
        setting, why = declared.settings.get(name), ""
        if setting is not None and setting.is_set_by(value):
            why = setting.why_not(value, strictly=not as_variables)
        if why:
            yield Problem(declared.lines[name], f"{KEY}.{name}", why, str(svc_yml))
        if name not in declared.names.union(REPLACEMENT_SETTINGS) and not name.startswith(
            FOR_TASKS
        ):
            known = "".join(f"{each}, " for each in sorted(declared.names)[:_MOST_NAMES])
            text = (
                f"the service has no setting {name!r}{did_you_mean(name, declared.names)}. It has"
                f" {known}{'and' if known else 'only'} {FOR_TASKS}ALL_X for a variable X of its"
                " tasks"
            )
            yield Problem(0, "", text, str(svc_yml))

"""Writes a task's config templates to its sandbox, unchanged and rendered with its environment."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Mapping

from holdfast_executor import safe_files
from holdfast_executor.contract import CONFIG_TEMPLATE_FOLDER, ENV_SECRET_VARIABLES, mustache
from holdfast_executor.contract.launch import ConfigTemplate, TaskLaunch
from holdfast_executor.volumes.paths import Volumes

AS_IT_IS = "surrogateescape"
"""How Python represents bytes of the environment that are not UTF-8."""

_BOOTSTRAP = re.compile(r"/bootstrap(?![\w.-])(?P<flags>[^\n;&|)]*)")
_WITHOUT_TEMPLATES = re.compile(r"-(template=(0|[fF])|get-task-ip)")


class ConfigError(ValueError):
    """A config template cannot be written; the text names the template."""


def write(
    sandbox: str,
    templates: Iterable[ConfigTemplate],
    environment: Mapping[str, str],
    volumes: Volumes,
    *,
    render: bool = True,
) -> list[tuple[str, tuple[str, ...]]]:
    """Write each template to `config-templates/<name>`, and rendered to its destination.

    If `render` is false, the command renders it. A template that must not be rendered is only
    copied to its destination.

    Destinations are relative to the sandbox. They can lead out of it, as the task's command can;
    and to a volume only by its name, not by a link. Return the names of templates with their
    missing variables. Raises ConfigError. Only the task's user can read files rendered with
    secrets.
    """
    lacking = []
    for template in templates:
        files = {template.destination: template.content}
        missing: tuple[str, ...] = ()
        if template.render:
            files = {os.path.join(CONFIG_TEMPLATE_FOLDER, template.name): template.content}
            if render:
                text, missing = rendered(template.name, template.content, environment)
                files[template.destination] = text
        for destination, content in files.items():
            path = os.path.normpath(os.path.join(sandbox, destination))
            volume = volumes.strayed(path, destination)
            if volume is not None:
                raise ConfigError(
                    f"config {template.name}: a link leads from {destination} to volume "
                    f"{volume}, so nothing was written; the data is unchanged. To write there, "
                    "name the volume in `dest`"
                )
            try:
                # Values of variables can be invalid UTF-8, and are written unchanged.
                write_file(path, content.encode(errors=AS_IT_IS), environment, volumes)
            except OSError as error:
                problem = safe_files.write_problem(destination, error)
                raise ConfigError(f"config {template.name}: {problem}") from None
        if missing:
            lacking.append((template.name, missing))
    return lacking


def write_file(path: str, content: bytes, environment: Mapping[str, str], volumes: Volumes) -> None:
    """Write the file, unless it has that content: the hook of the pod may just read it."""
    with safe_files.located(path, volumes) as (folder, name):
        opened = safe_files.open_own(name, os.O_RDWR, 0o666, folder)
    with open(opened, "r+b") as stream:
        _make_private(stream.fileno(), environment)
        if stream.read() != content:
            stream.seek(0)
            stream.truncate()
            stream.write(content)


def left_to_command(launch: TaskLaunch) -> bool:
    """Return True if the command renders the config templates itself, with `./bootstrap`.

    As in dcos-commons, their destinations do not exist before: the command may create those
    folders, or move files of an archive there. A hook or a task with an image needs the files
    earlier.
    """
    calls = _BOOTSTRAP.finditer(launch.command)
    return (
        launch.hook is None
        and launch.container is None
        and any(not _WITHOUT_TEMPLATES.search(call["flags"]) for call in calls)
    )


def _make_private(descriptor: int, environment: Mapping[str, str]) -> None:
    """Make a file private to its owner before secrets are written to it."""
    if environment.get(ENV_SECRET_VARIABLES):
        os.fchmod(descriptor, 0o600)


def rendered(
    name: str, content: str, environment: Mapping[str, str]
) -> tuple[str, tuple[str, ...]]:
    """Return the template rendered for a task, and the variables left empty. Raises ConfigError."""
    values = mustache.env_values(environment, booleans=mustache.ONLY_FALSE)
    try:
        filled = mustache.fill(content, values, mustache.CONFIG)
    except mustache.TemplateError as error:
        raise ConfigError(f"config {name}: {error}") from None
    return filled.text, filled.empty


def inside(sandbox: str, destination: str, what: str) -> str:
    """Return the absolute path of a destination in the sandbox. Raises ConfigError if it is
    outside.

    Links are followed, because volumes can be links in the sandbox.
    """
    path = os.path.normpath(os.path.join(sandbox, destination))
    root = os.path.normpath(sandbox)
    if path == root or not path.startswith(root + os.sep):
        raise ConfigError(
            f"{what}: the destination {destination!r} is not a file inside the sandbox"
        )
    return path

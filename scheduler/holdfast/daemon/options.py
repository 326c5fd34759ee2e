"""The options of the command line, as the rest of the process reads them."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from holdfast.api.auth.settings import ApiSettings
from holdfast.http_session import origin_of
from holdfast.mesos.settings import MesosSettings
from holdfast.secrets.settings import SecretSettings
from holdfast.service.admission.commands import DIGEST, OPTION, digest
from holdfast.service.service_section import DEFAULT_USER
from holdfast.zookeeper.settings import ZkSettings


@dataclass(frozen=True, slots=True)
class Options:
    """The options of the command line."""

    svc_yml: Path | None
    multi: str | None
    user: str
    task_user: tuple[str, ...]
    allow_command: tuple[str, ...]
    principal: str | None
    reserve_discipline: int
    master: str | None
    zookeeper: str | None
    host: str
    port: int
    session_timeout: float
    standbys: int
    supervised: bool
    playground: Path | None
    api: ApiSettings
    mesos: MesosSettings
    zk: ZkSettings
    secrets: SecretSettings
    env_file: Path | None
    notify: Path | None
    backup_repositories: Path | None
    runtimes: Path | None
    storage: Path | None
    policy: Path | None
    restore_records: str | None
    from_backup: str | None
    from_time: str | None
    adopt: bool
    rebuild: str | None
    rebuild_lost: tuple[str, ...]
    rebuild_use: tuple[str, ...]
    rebuild_services: Path | None
    roll_back: bool
    uninstall: bool
    marathon_url: tuple[str, ...] = ()


class _AllowedCommand(click.ParamType[str]):
    """A command or its digest; the result is the digest. The variable has one on each line."""

    name = "command"

    def split_envvar_value(self, rv: str) -> list[str]:
        return [line for line in rv.split("\n") if line.strip()]

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        text = value.strip(" \n")
        if DIGEST.fullmatch(text):
            return text
        if not text or text.startswith("sha256:"):
            self.fail("expected a command, or sha256: and 64 hexadecimal digits", param, ctx)
        return digest(text)


class MarathonUrl(click.ParamType[str]):
    """The exact address of a Marathon, without the path of an app."""

    name = "url"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        is_exact = re.fullmatch(r"https?://[\w.:\[\]-]+(/[\w.-]+)*/?", value) and origin_of(value)
        if not is_exact or "/v2/apps" in value:
            example = "such as https://marathon.mesos:8443, without a login, a pattern or an app"
            self.fail(f"expected the URL of Marathon, {example}", param, ctx)
        return value


def multi_options[F: Callable[..., Any]](command: F) -> F:
    """Return the command with the options for definitions that are sent to the API, above all
    those of a framework of many services."""
    for decorate in (
        click.option(
            OPTION,
            type=_AllowedCommand(),
            multiple=True,
            help="Let definitions from the API run exactly this on this machine; may be repeated.",
        ),
        click.option(
            "--reserve-discipline",
            type=click.IntRange(0),
            envvar="RESERVE_DISCIPLINE",
            default=0,
            help="How many services may deploy for the first time at once; 0: all.",
        ),
        click.option(
            "--principal",
            envvar="FRAMEWORK_PRINCIPAL",
            help="With --multi: the Mesos principal. Default: NAME-principal.",
        ),
        click.option(
            "--user",
            envvar="FRAMEWORK_USER",
            allow_from_autoenv=False,  # HOLDFAST_USER is who the command line is to the API
            default=DEFAULT_USER,
            help="With --multi: the user that runs tasks.",
        ),
        click.option(
            "--multi", metavar="NAME", help="Run many services in one framework with this name."
        ),
    ):
        command = decorate(command)
    return command

"""`dcos holdfast`: plugin of the DC/OS command line.

The conventions are those of dcos-cli 1.2 (design/plugin.md): the command's own name comes first,
the attached cluster and `dcos config` come as variables, and the way to the scheduler is Admin
Router's /service/<name>.
"""

import json
import os
import re
import sys
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from typing import NoReturn
from urllib.parse import quote

import click

from holdfast_cli import confirmation, dcos_commons
from holdfast_cli.admin.version import ARGUMENTS
from holdfast_cli.client.connection import DEFAULT_URL, Access, Connection, open_session, sendable
from holdfast_cli.client.exchanges import show_exchanges
from holdfast_cli.dcos_plugin import cosmos, dcos_cluster
from holdfast_cli.dcos_plugin.cosmos import Cosmos
from holdfast_cli.display.terminal import accept_all_characters
from holdfast_cli.earlier_releases.names import use_exact_keys
from holdfast_cli.earlier_releases.schedulers import AnyRelease
from holdfast_cli.errors import Failure, Unreachable
from holdfast_cli.help.pages import complete_help
from holdfast_cli.main import DOCTOR, PLAYGROUND
from holdfast_cli.main import main as holdfast
from holdfast_cli.options import reminding_of_options
from holdfast_cli.root import Root, service_option

INFO = "Operate a stateful service run by Holdfast"
COMPLETE = "--complete"
"""Comes before the words that the completion script of the plugin asks about."""

CONFIG_SCHEMA = {
    "$schema": "http://json-schema.org/schema#",
    "type": "object",
    "properties": {
        "service_name": {
            "type": "string",
            "title": "Service name",
            "description": "The service that `dcos holdfast` uses without --name.",
        }
    },
    "additionalProperties": False,
    "required": [],
}


def main() -> None:
    """Entry point: argv is the plugin, the command's name, and the user's arguments."""
    noun, arguments = (sys.argv[1:2] or ["holdfast"])[0], sys.argv[2:]
    if "--info" in (noun, *arguments[:1]):
        click.echo(INFO)
    elif "--config-schema" in (noun, *arguments[:1]):
        click.echo(json.dumps(CONFIG_SCHEMA))
    elif arguments[:1] == [COMPLETE]:
        for word in completions(noun, arguments[1:], os.environ):
            click.echo(word)
    else:
        said, rest = dcos_commons.hoisted(arguments, _service_variable(noun), command(noun, {}))
        # What is followed is for people, wherever they read it.
        by_program = not sys.stdout.isatty() and "--watch" not in rest
        defaults = dcos_commons.ANSWERS_IN_JSON if by_program else None
        group = command(noun, {**os.environ, **said}, arguments)
        group.main(rest, prog_name=f"dcos {noun}", default_map=defaults)


def completions(noun: str, words: Sequence[str], environment: Mapping[str, str]) -> list[str]:
    """Return the completions of the last of the words that follow `dcos NOUN`.

    File names are left out: the shell completes these itself.
    """
    from click.shell_completion import ShellComplete

    said, rest = dcos_commons.hoisted(words[:-1], _service_variable(noun), command(noun, {}))
    environment = {**environment, **said}
    try:
        known = dcos_cluster.settings(environment, noun, _service_variable(noun))
        api = connection(default_name(noun, known), known)
    except Failure, click.UsageError:  # TAB is no place for messages
        return []
    shell = ShellComplete(command(noun, environment), {"obj": api}, f"dcos {noun}", COMPLETE)
    found = shell.get_completions(rest, words[-1] if words else "")
    return [one.value for one in found if one.type == "plain"]


def command(noun: str, environment: Mapping[str, str], typed: Sequence[str] = ()) -> click.Group:
    """Return the commands of `holdfast` for the named service on the attached cluster."""

    @click.group(
        cls=Root,
        commands=_commands(),
        context_settings=holdfast.context_settings,
        help=f"{INFO}. Type `dcos {noun}` for `holdfast` in the examples.",
        epilog=holdfast.epilog,
    )
    @click.option(
        "--name",
        default=default_name(noun, environment),
        show_default=True,
        expose_value=False,
        help="Name of the service. Works anywhere among the arguments.",
    )
    @click.option(
        "-v",
        "--verbose",
        is_flag=True,
        expose_value=False,
        help="Log each HTTP request, without secrets.",
    )
    @service_option
    @click.pass_context
    def group(context: click.Context, service: str | None) -> None:
        accept_all_characters()
        use_exact_keys(context)
        known = dcos_cluster.settings(environment, noun, _service_variable(noun))
        if known.get("DCOS_LOG_LEVEL", "").lower() in ("info", "debug"):  # `dcos -v` sets it
            show_exchanges()
        name = default_name(noun, known)
        api = connection(name, known)
        context.obj = api if service is None else api.named(service)
        cosmos.use(context, package_service(name, known))
        context.meta.update({confirmation.PROGRAM: ["dcos", noun], ARGUMENTS: typed})
        program = f"dcos {noun} --name={name}" + (f" -s {service}" if service else "")
        reminder = f"Type `{program}` for `holdfast` in any suggested command."
        context.with_resource(reminding_of_options(context, reminder))

    return group


def _commands() -> dict[str, click.Command]:
    """Return those of `holdfast`, with those of Cosmos in place of `describe` and `update`."""
    left_out = (PLAYGROUND, DOCTOR, "completion", "context")  # `dcos` has the last two itself
    ours = {key: one for key, one in holdfast.commands.items() if key not in left_out}
    of_cosmos = {"describe": cosmos.describe, "update": cosmos.update}
    for name, one in of_cosmos.items():
        complete_help(one, f"dcos holdfast {name}")
    return {**ours, **of_cosmos}


def _service_variable(noun: str) -> str:
    """Return the variable in which `dcos` passes its setting `NOUN.service_name`."""
    return f"DCOS_{noun.upper().replace('-', '_')}_SERVICE_NAME"


def default_name(noun: str, environment: Mapping[str, str]) -> str:
    """Return the setting `holdfast.service_name` of `dcos config`, or the command's name."""
    return environment.get(_service_variable(noun)) or noun.removeprefix("beta-")


class _Detached(Connection):
    """Stands for a missing cluster: every request fails, commands such as `validate` work."""

    def __init__(self) -> None:
        super().__init__(DEFAULT_URL)

    def _exchange(self, *_arguments: object, **_options: object) -> NoReturn:
        raise Unreachable("No cluster is attached: run `dcos cluster setup` or `attach`.")


class _Attached(AnyRelease):
    """A service behind Admin Router. Suggests a similar name when there is no such service."""

    def __init__(self, cluster: str, name: str, access: Access) -> None:
        super().__init__(f"{cluster}/service/{quote(name)}", access)
        self._cluster = cluster
        self._name = name

    def _stranger(self, method: str, url: str, status: int) -> Failure:
        told = super()._stranger(method, url, status)
        near = get_close_matches(self._name, self._services(), n=1)
        return Unreachable(f"{told.message} Did you mean --name={near[0]}?") if near else told

    def _services(self) -> list[str]:
        """Return the names of the active frameworks, none if Mesos does not return them."""
        import requests

        from holdfast.http_session import CONNECT_SECONDS

        url = f"{self._cluster}/mesos/state-summary"
        try:
            with open_session(url, self._access) as session:
                summary = session.get(url, timeout=CONNECT_SECONDS).json()
        except requests.RequestException, ValueError:
            return []  # only a suggestion beside an error that is reported anyway
        frameworks = summary.get("frameworks", ()) if isinstance(summary, dict) else ()
        return [str(one["name"]).strip("/") for one in frameworks if one["active"]]


def connection(name: str, environment: Mapping[str, str]) -> Connection:
    """Return the connection to a service through Admin Router."""
    cluster = _cluster(environment)
    if not cluster:
        return _Detached()
    return _Attached(cluster, name.strip("/"), _access(environment))


def package_service(name: str, environment: Mapping[str, str]) -> Cosmos | None:
    """Return Cosmos of the attached cluster, None if there is none."""
    cluster = _cluster(environment)
    return Cosmos(cluster, name.strip("/"), _access(environment)) if cluster else None


def _cluster(environment: Mapping[str, str]) -> str:
    """Return the cluster's URL without the dashboard's page, user and password."""
    url = environment.get("DCOS_URL") or environment.get("DCOS_DCOS_URL") or ""
    return re.sub("//[^/]*@", "//", url.partition("#")[0].rstrip("/"))


def _access(environment: Mapping[str, str]) -> Access:
    token = environment.get("DCOS_ACS_TOKEN")
    return Access(
        headers={"Authorization": f"token={sendable(token)}"} if token else {},
        verify=verification(environment),
        elsewhere="Is this the right cluster? See `dcos config show core.dcos_url`.",
        stranger="its scheduler is not running, or the service has another name: --name=NAME",
        login="Run `dcos auth login`, or ask an administrator for the permission.",
        certificate="See `dcos config show core.ssl_verify`.",
    )


def verification(environment: Mapping[str, str]) -> bool | str | None:
    """Return whose certificates are trusted, as in `Access.verify`."""
    if environment.get("DCOS_TLS_INSECURE") == "1":
        return False
    bundle = environment.get("DCOS_TLS_CA_PATH") or environment.get("DCOS_SSL_VERIFY")
    return {"true": None, "false": False}.get((bundle or "true").lower(), bundle)


if __name__ == "__main__":
    main()

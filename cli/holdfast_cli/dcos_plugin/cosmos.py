"""Client of Cosmos, the package service of DC/OS: options, updates and versions of the package.

The API is that of package-manager.yaml in dcos-api.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from os import PathLike
from typing import IO, TYPE_CHECKING, Any, BinaryIO, NoReturn

import click

from holdfast.inputs.json_document import parse_json
from holdfast.inputs.limits import PACKAGE
from holdfast.inputs.problems import InputError
from holdfast.inputs.text import read_stream
from holdfast_cli.client.connection import Access, Connection, Reply, open_session
from holdfast_cli.dcos_plugin.package_options import with_bare_numbers
from holdfast_cli.display import output
from holdfast_cli.errors import Invalid, NotAllowed, NotFound, Refused, Unknown, Unreachable
from holdfast_cli.operate import history, preview
from holdfast_cli.operate.update import update as steering

if TYPE_CHECKING:
    from requests import Response

UPDATE_SECONDS = 60.0
"""Cosmos renders the package and waits for Marathon before it answers."""


@dataclass(frozen=True, slots=True)
class Cosmos:
    """Cosmos of the cluster at `url`, for the app of one service."""

    url: str
    service: str
    access: Access

    def describe(self) -> Reply:
        """Return the package of the service, its options, and the versions it can change to."""
        return self._ask("describe", {})

    def update(self, changed: Mapping[str, Any]) -> Reply:
        """Restart the scheduler with other options or another version."""
        return self._ask("update", changed)

    def _ask(self, what: str, body: Mapping[str, Any]) -> Reply:
        import requests

        from holdfast.http_session import CONNECT_SECONDS

        kind = "application/vnd.dcos.service.{}-{}+json;charset=utf-8;version=v1"
        headers = {
            "Content-Type": kind.format(what, "request"),
            "Accept": kind.format(what, "response"),
        }
        url = f"{self.url}/cosmos/service/{what}"
        try:
            with open_session(url, self.access) as session:
                response = session.post(
                    url,
                    data=json.dumps({"appId": f"/{self.service}", **body}),
                    headers=headers,
                    timeout=(CONNECT_SECONDS, UPDATE_SECONDS),
                )
        except requests.ReadTimeout:
            raise Unreachable(
                f"Cosmos did not answer within {UPDATE_SECONDS:g} s. It may have carried out the"
                " command: check with `update status` before you repeat it."
            ) from None
        except requests.exceptions.SSLError as error:
            raise self.access.untrusted(self.url, error) from None
        except requests.RequestException as error:
            raise Unreachable(
                f"Cosmos does not answer at {url} ({type(error).__name__}). {self.access.elsewhere}"
            ) from None
        return self._understood(response)

    def _understood(self, response: Response) -> Reply:
        if response.status_code in (401, 403):
            raise (Unknown if response.status_code == 401 else NotAllowed)(
                f"{self.url} requires credentials (HTTP {response.status_code})."
                f" {self.access.login}"
            )
        try:
            data = response.json()
        except ValueError:
            raise Unreachable(
                f"{self.url}/cosmos is not Cosmos (HTTP {response.status_code})."
                " This needs a cluster of DC/OS 1.10 or later."
            ) from None
        if response.status_code == 200:
            return Reply(response.status_code, response.text, data)
        self._refuse(data if isinstance(data, dict) else {})

    def _refuse(self, error: Mapping[str, Any]) -> NoReturn:
        kind, message = error.get("type"), error.get("message", "no reason given")
        data = error.get("data") or {}
        if kind == "MarathonAppNotFound":
            raise NotFound(
                f"This cluster has no service {self.service!r}. `dcos package list` shows what is"
                " installed; name a service with --name=NAME."
            )
        if kind == "JsonSchemaMismatch":
            faults = "; ".join(_fault(one) for one in data.get("errors", ())) or message
            raise Invalid(f"The options do not fit the package: {faults}. Nothing was changed.")
        if kind == "BadVersionUpdate":
            valid = ", ".join(data.get("validVersions", ())) or "none"
            raise Invalid(f"{message} It can change to: {valid}. Nothing was changed.")
        if kind == "VersionUpgradeNotSupportedInOpen":
            raise Refused(
                "Only Cosmos of DC/OS Enterprise changes the version of a package. Nothing was"
                " changed. Use `./package upgrade`: see docs/install/upgrading.md."
            )
        raise Refused(f"Cosmos refuses: {message}")


def _fault(error: Mapping[str, Any]) -> str:
    place = error.get("instance", {}).get("pointer", "") or "/"
    return f"{place}: {error.get('message', '')}"


_KEY = __name__


def use(context: click.Context, cosmos: Cosmos | None) -> None:
    """Set Cosmos for the commands below this context; None while no cluster is attached."""
    context.meta[_KEY] = cosmos


def _cosmos() -> Cosmos:
    found: Cosmos | None = click.get_current_context().meta[_KEY]
    if found is None:
        raise Unreachable("No cluster is attached: run `dcos cluster setup` or `attach`.")
    return found


def _show(as_json: bool, reply: Reply, show: Callable[[Any], None]) -> None:
    if as_json:
        output.show_json(reply)
    else:
        show(reply.data)


@click.command()
@output.json_option
def describe(as_json: bool) -> None:
    """Print the options of the service, with defaults, in JSON.

    With --json, prints the whole answer of Cosmos, with the package.
    """
    reply = _cosmos().describe()
    _show(as_json, reply, lambda body: output.show_document(body.get("resolvedOptions", {})))


class _OptionsFile(click.File):
    """Accepts `stdin` for standard input, as dcos-commons does."""

    def convert(
        self,
        value: str | PathLike[str] | IO[Any],
        param: click.Parameter | None,
        ctx: click.Context | None,
    ) -> IO[Any]:
        return super().convert("-" if value == "stdin" else value, param, ctx)


@click.command("start")
@click.option(
    "--options",
    type=_OptionsFile("rb"),
    help="A JSON file of options to change; `-` or `stdin` is standard input.",
)
@click.option("--package-version", metavar="VERSION", help="Change to this version of the package.")
@click.option("--replace", is_flag=True, help="Reset options that were set before.")
@output.json_option
def start_update(
    options: BinaryIO | None, package_version: str | None, replace: bool, as_json: bool
) -> None:
    """Restart the scheduler with these options. Tasks keep running meanwhile."""
    if options is None and package_version is None:
        raise click.UsageError("give --options, --package-version, or both; nothing was changed")
    changed: dict[str, Any] = {"replace": replace}
    if options is not None:
        changed["options"] = with_bare_numbers(_read(options))
    if package_version is not None:
        changed["packageVersion"] = package_version
    _show(
        as_json,
        _cosmos().update(changed),
        lambda _body: click.echo("The update has begun. Follow it: `update status --watch`."),
    )


def _read(options: BinaryIO) -> Mapping[str, Any]:
    name = getattr(options, "name", "<stdin>")
    try:
        text = read_stream(options, name, PACKAGE)
        found = parse_json(text, name, PACKAGE, output.warn).value
    except InputError as error:
        raise Invalid(f"{error}. Nothing was changed.") from None
    if not isinstance(found, dict):
        raise Invalid(
            f"{name} holds a {type(found).__name__}; expected a JSON object of options."
            " Nothing was changed."
        )
    return found


@click.command("rollback")
@history.revision_argument
@click.pass_obj
def roll_back(api: Connection, revision: int | None) -> None:
    """Show which values return the service to REVISION. Changes nothing."""
    revisions = history.read(api)
    number = str(revision or history.previous(revisions))
    changes = api.get("definitions", "diff", query={"new": number}).data["changes"]
    click.echo("\n".join(preview.change_lines(changes)))
    raise Refused(
        "Cosmos keeps the options of this service, and its next update would undo a rollback."
        f" Nothing was changed. To return to revision {number}, write the options for the values"
        " above into a file, and run `update start --options=FILE`. `describe` lists the options."
    )


@click.command("package-versions")
@output.json_option
def package_versions(as_json: bool) -> None:
    """Show the version of the package, and those it can change to."""
    _show(as_json, _cosmos().describe(), _show_versions)


def _show_versions(body: Mapping[str, Any]) -> None:
    output.show_table(
        ("version", "what"),
        [
            (body["package"]["version"], "installed"),
            *((version, "upgrade") for version in body.get("upgradesTo", ())),
            *((version, "downgrade") for version in body.get("downgradesTo", ())),
        ],
    )


update = click.Group(
    "update",
    {
        **steering.commands,
        "start": start_update,
        "rollback": roll_back,
        "package-versions": package_versions,
    },
    help=steering.help,
)

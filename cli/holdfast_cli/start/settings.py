"""`holdfast settings`: lists the settings of a definition, or those of the running service."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from holdfast.printable import printable
from holdfast.ready_made import SvcYml
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output
from holdfast_cli.earlier_releases.schedulers import require_settings
from holdfast_cli.errors import Invalid, NotFound

Row = Mapping[str, Any]

_BOUNDS = ("at_least", "at_most")
_UNITS = {"size": "size in MB", "cpus": "CPUs"}


@click.command()
@click.argument("svc_yml", type=SvcYml(), required=False)
@output.json_option
@click.pass_obj
@output.of_each_service
def settings(api: Connection, svc_yml: Path | None, as_json: bool) -> None:
    """List the settings of the running service with their values, or those of SVC_YML.

    SVC_YML is a file or the name of a ready-made service, and needs no scheduler. To change a
    setting, type `holdfast update start -o SETTING=VALUE`.
    """
    body: Row = _running(api) if svc_yml is None else {"settings": _of_file(svc_yml)}
    if as_json:
        click.echo(json.dumps(body, indent=2))
    elif not body["settings"]:
        click.echo(f"{svc_yml or 'The service'} has no settings.")
    elif svc_yml is None:
        _show_values(body["settings"], body.get("set_in", {}))
        if hidden := body.get("hidden_variables"):
            click.echo(
                f"\nThe scheduler was started with other values of {', '.join(hidden)}, which the"
                " stored values hide. Give the scheduler the values above before you change its"
                " svc.yml or its variables."
            )
    else:
        rows = ((s["name"], _kind(s), _default(s), s["description"]) for s in body["settings"])
        output.show_table(("setting", "type", "default", "description"), rows)
    if body.get("waiting") and not as_json:
        click.echo(
            "\nA new ready-made definition waits, so these values may not be in force: `holdfast"
            " health` says more."
        )


def _running(api: Connection) -> Mapping[str, Any]:
    try:
        body: Mapping[str, Any] = api.get_built_in("settings").data
    except NotFound:
        require_settings(api, "list the settings of its service")
        raise
    return body


def _of_file(svc_yml: Path) -> Sequence[Row]:
    """Return the declared settings, then the other variables of the file. Raises Invalid."""
    from holdfast.service.load import open_file
    from holdfast.service.problems import ServiceError
    from holdfast.service.settings.listing import listing
    from holdfast.service.settings.model import Setting
    from holdfast.service.settings.present import present_settings
    from holdfast.service.settings.section import declared_in
    from holdfast_executor.contract.mustache import USUAL_NAME, TemplateError

    try:
        text, _ = open_file(svc_yml)
        declared = declared_in(text)
        if declared.errors:
            raise Invalid("\n".join(str(replace(e, source=str(svc_yml))) for e in declared.errors))
        present = present_settings(text, {})
        others = sorted(filter(USUAL_NAME.match, declared.names - declared.settings.keys()))
        return listing(replace(present, declared=(*present.declared, *map(Setting, others))))
    except ServiceError as error:
        raise Invalid(str(error)) from None
    except TemplateError as error:
        raise Invalid(f"{svc_yml} is an invalid Mustache template: {error}") from None


def _show_values(rows: Sequence[Row], set_in: Mapping[str, Row]) -> None:
    def value(row: Row) -> str:
        return "(not shown)" if row["hidden"] else printable(row["value"] or "-")

    def origin(row: Row) -> str:
        if found := set_in.get(row["name"]):
            return f"set in revision {found['revision']} ({found['cause']})"
        return "set" if row["given"] else "default"

    output.show_table(
        ("setting", "value", "from", "description"),
        ((s["name"], value(s), origin(s), s["description"]) for s in rows),
    )
    if any("DISK" in row["name"].split("_") for row in rows):
        click.echo(
            "\nAfter `holdfast volumes grow`, a volume is larger than its setting, and updates keep"
            " the larger size. `holdfast volumes list` shows the actual sizes."
        )


def _kind(row: Row) -> str:
    least, most = (f"{n:.15g}" if (n := row[key]) is not None else "" for key in _BOUNDS)
    if row["one_of"]:
        return "|".join(row["one_of"])
    kind = _UNITS.get(row["type"]) or str(row["type"])
    return f"{kind} {least}..{most}" if least or most else kind


def _default(row: Row) -> str:
    return "(required)" if row["required"] else printable(row["default"] or "-")

"""`holdfast compliance`, and the formats and exit codes that `validate --policy` shares with it."""

import json
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output
from holdfast_cli.earlier_releases.schedulers import require_compliance
from holdfast_cli.errors import EXIT_NOT_COMPLIANT, EXIT_NOT_PROVEN, NotFound

if TYPE_CHECKING:
    from rich.text import Text

Body = Mapping[str, Any]

TABLE, JSON, JUNIT, INSPEC = "table", "json", "junit", "inspec-json"
SHOWN_PASSES = 3
"""A table has so many findings of one rule that need nobody's attention."""

_COLOURS = {"pass": "green", "fail": "red", "unknown": "yellow", "waived": "cyan"}
_OPEN = ("fail", "unknown")
_EXIT_CODES = {"compliant": 0, "not-compliant": EXIT_NOT_COMPLIANT}

format_option = click.option(
    "--format",
    "form",
    type=click.Choice((TABLE, JSON, JUNIT, INSPEC)),
    help="Format of the report. Default: table.",
)


def chosen_format(form: str | None, as_json: bool) -> str:
    """Return the format that the options ask for. Raises click.UsageError."""
    if as_json and form not in (None, JSON):
        raise click.UsageError(f"give either --json or --format {form}")
    return JSON if as_json else form or TABLE


def exit_code(report: Body) -> int:
    return _EXIT_CODES.get(report["verdict"], EXIT_NOT_PROVEN)


def show_report(report: Body, form: str) -> None:
    """Print the report. With a format for programs, the summary goes to standard error."""
    from holdfast.compliance.inspec import as_inspec
    from holdfast.compliance.junit import as_junit

    if form == JSON:
        click.echo(json.dumps(report, indent=2))
    elif form == TABLE:
        _show_tables(report)
    else:
        click.echo(as_junit(report) if form == JUNIT else as_inspec(report))
        click.echo(report["summary"], err=True)


def _show_tables(report: Body) -> None:
    policy = f"policy {report['policy_sha256'][:12]}" if report["policy_sha256"] else "no policy"
    for service in report["services"]:
        data_class = f"class {service['data_class']}" if service["data_class"] else "no class"
        heading = f"{service['name']}: {data_class}, {policy}, {output.moment(report['at'])}"
        click.secho(heading, bold=True)
        asked = {id_: text for id_, text in service["guardrails"].items() if id_ != "data-class"}
        if asked:
            click.echo("; ".join(f"{id_}: {text}" for id_, text in asked.items()))
        idle = [rule["id"] for rule in service["rules"] if rule["status"] == "not-applicable"]
        rows = [row for rule in service["rules"] if rule["id"] not in idle for row in _rows(rule)]
        output.show_table(("status", "rule", "cis", "message"), rows)
        if idle:
            click.echo(f"Not applicable: {', '.join(idle)}.")
        click.echo()
    rules = (rule for service in report["services"] for rule in service["rules"])
    remedies = {rule["id"]: rule["remedy"] for rule in rules if rule["status"] in _OPEN}
    notes = [*(f"{id_}: {text}" for id_, text in remedies.items()), *_idle_waivers(report)]
    if notes:
        click.echo("\n".join([*notes, ""]))
    click.secho(report["summary"], fg="red" if exit_code(report) else "green", bold=True)


def _rows(rule: Body) -> Iterator[tuple[Text, str, str, str]]:
    from rich.text import Text

    from holdfast.compliance.report import described

    def row(status: str, text: str) -> tuple[Text, str, str, str]:
        return (
            Text(status, _COLOURS.get(status, "")),
            rule["id"],
            ",".join(rule["cis"]) or "-",
            text,
        )

    findings = [each for each in rule["findings"] if each["status"] != "not-applicable"]
    urgent = [each for each in findings if each["status"] in (*_OPEN, "waived")]
    shown = urgent or findings[:SHOWN_PASSES]
    yield from (row(each["status"], described(each)) for each in shown)
    if not urgent and (rest := findings[SHOWN_PASSES:]):
        yield row(rest[0]["status"], f"and {len(rest)} more: --json lists all")


def _idle_waivers(report: Body) -> Iterator[str]:
    for each in report["waivers"]:
        if each["state"] == "expired":
            yield f"The waiver of {each['rule']} for {each['service']} ended on {each['until']}."


@click.command()
@format_option
@output.json_option
@click.pass_context
def compliance(context: click.Context, form: str | None, as_json: bool) -> None:
    """Check what runs against the scheduler's policy and the rules for containers.

    With many services it checks all, or the one in the URL. Exits with 0 if each rule passes or is
    waived, with 12 if one fails, and with 13 if none fails but one is unknown.
    """
    form = chosen_format(form, as_json)
    api: Connection = context.obj
    try:
        report = api.get_built_in("compliance").data
    except NotFound:
        require_compliance(api)
        raise
    show_report(report, form)
    context.exit(exit_code(report))

"""`holdfast certificates`: shows task certificates and rotates their authority."""

from datetime import UTC, datetime
from time import time
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output


@click.group()
def certificates() -> None:
    """Show task certificates and rotate the scheduler's certificate authority."""


@certificates.command("show")
@click.pass_obj
@output.reads
def show(api: Connection) -> output.Shown:
    """Show when each certificate expires, and whether the current authority signed it."""
    return api.get("certificates"), _show


def _show(body: dict[str, Any]) -> None:
    authority = body.get("authority")
    if authority is None:
        click.echo("No task has a certificate.")
        return
    stage = authority.get("stage", "given by the operator")
    click.echo(f"Authority {authority['id']} until {_day(authority['expires'])}: {stage}.")
    output.show_table(
        ("pod", "task", "expires", "authority"),
        (
            (
                each["pod"],
                each["task"],
                _day(each["expires"]),
                "current" if each["current"] else "former: restart the pod",
            )
            for each in body["certificates"]
        ),
    )


def _day(seconds: float) -> str:
    day = f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d}"
    return f"{day} (EXPIRED)" if seconds <= time() else day


@certificates.command("rotate")
@click.option(
    "--force", is_flag=True, help="Continue even if some tasks would no longer trust each other."
)
@confirmation.dry_run_option
@click.pass_obj
@output.orders
def rotate(api: Connection, force: bool) -> Reply:
    """Take the next of three steps to a new certificate authority.

    Between two steps, restart all instances with certificates. A scheduler with
    --renew-certificates does that automatically. Until then the next step is refused.
    """
    confirmation.end_dry_run(
        "The rotation takes its next step. Then all instances with certificates need a restart."
    )
    return api.post("certificates", "rotate", query={"force": "true"} if force else None)

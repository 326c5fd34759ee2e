"""The commands of `holdfast drill`. What only they need is loaded when one runs."""

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import SECONDS
from holdfast_cli import confirmation, ids
from holdfast_cli.client.connection import Connection, Query, Reply, reply_of
from holdfast_cli.display import output
from holdfast_cli.errors import EXIT_TROUBLE, Failure, NotFound, Refused
from holdfast_cli.operate.drills.client import UNCHANGED, Body, Choice, Drills
from holdfast_cli.start.completion import completes_drill, completes_instance

if TYPE_CHECKING:
    from holdfast_cli.operate.drills.forms import Forms
    from holdfast_cli.operate.drills.series import Series


MOST_RUNS = 10_000
_FILE = click.Path(dir_okay=False, writable=True, readable=False, path_type=Path)


def _choice_options[F: Callable[..., Any]](command: F) -> F:
    command = click.option("--only-copy", multiple=True, hidden=True)(command)
    command = confirmation.confirm_option(
        "The service, to cause the faults. Also name an instance to hit the only copy of its data."
    )(command)
    command = click.option(
        "--for",
        "seconds",
        type=Amount(SECONDS, least=1),
        metavar="TIME",
        help="Let the fault last so long, as in 90s. Default: until it has shown all.",
    )(command)
    return click.option(
        "--instance",
        metavar="POD",
        shell_complete=completes_instance,
        help="Hit this instance, or its host or zone.",
    )(command)


def _report_options[F: Callable[..., Any]](command: F) -> F:
    command = output.json_option(command)
    html = click.option("--html", type=_FILE, help="Write the report as one HTML page with plots.")
    junit = click.option("--junit", type=_FILE, help="Write the report as JUnit's XML.")
    return junit(html(command))


@click.group()
def drill() -> None:
    """Cause a failure on purpose, and prove that no write is lost and that somebody is told."""


@drill.command("list")
@click.pass_obj
@output.reads
def list_(api: Connection) -> output.Shown:
    """List the drills of the service: whether each may run now, and how it ended last."""
    from holdfast_cli.operate.drills.terminal import show_list

    return Drills(api).listed, show_list


@drill.command()
@click.argument("name", shell_complete=completes_drill)
@_choice_options
@output.json_option
@click.pass_context
def check(context: click.Context, /, name: str, as_json: bool, **choice: Any) -> None:
    """Say what the drill NAME would do now, and what forbids it. Changes nothing.

    Exits with 0 if it may run, and else with 5.
    """
    from holdfast_cli.operate.drills.terminal import prospect

    service = Drills(context.obj)
    service.require_enabled()
    reply = service.check(name, _choice(service, **choice).query())
    if as_json:
        output.show_json(reply)
    else:
        click.echo("\n".join(prospect(reply.data)))
    context.exit(Refused.exit_code if reply.data["obstacles"] else 0)


@drill.command()
@click.argument("names", metavar="[NAME]...", nargs=-1, shell_complete=completes_drill)
@click.option("--all", "every", is_flag=True, help="Run all drills that are possible, in turn.")
@click.option("--really", is_flag=True, hidden=True)
@confirmation.dry_run_option
@_choice_options
@click.option(
    "--count",
    type=click.IntRange(1, MOST_RUNS),
    metavar="N",
    help="Go round until so many drills have passed.",
)
@click.option("--detach", is_flag=True, help="Begin one drill, and do not wait for it.")
@click.option(
    "--timeout",
    type=Amount(SECONDS),
    metavar="SECONDS",
    help="Stop the drill under way after this time, and run no more.",
)
@_report_options
@click.pass_obj
def run(
    api: Connection,
    /,
    names: tuple[str, ...],
    every: bool,
    really: bool,
    count: int | None,
    detach: bool,
    timeout: float | None,
    junit: Path | None,
    html: Path | None,
    as_json: bool,
    **choice: Any,
) -> None:
    """Run drills, follow them, and report. Without --confirm, only say what they would do.

    Several run in turn, until one fails. Those that are not possible here, or would hit the only
    copy, are skipped. Ctrl-C stops the drill under way, and undoes its fault.

    Exits with 0 if drills have passed and none has failed, 6 if one has failed, 5 if none could
    run or one has waited in vain, and 1 if it was stopped.
    """
    from holdfast_cli.operate.drills.forms import Forms
    from holdfast_cli.operate.drills.series import Series

    if every == bool(names):
        raise click.UsageError("give either NAME or --all; `holdfast drill list` has the names")
    several = every or len(names) > 1 or count is not None
    if detach and (several or timeout or junit or html):
        raise click.UsageError("--detach is for one drill, without --count, --timeout and reports")
    forms = Forms(as_json, junit, html)
    forms.check_files()
    service = Drills(api)
    service.require_enabled()
    chosen = _chosen(service, names, _choice(service, **choice))
    confirming = list(dict.fromkeys((service.service, *confirmation.given())))
    if confirmation.is_dry_run() or not (really or confirmation.given()):
        _foretell([service.check(*each).data for each in chosen], count, as_json, confirming)
    elif not really and service.service not in confirmation.given():
        confirmation.refuse("--confirm must also name the service", *confirming)
    elif detach:
        _detached(service, *chosen[0], as_json)
    else:
        _run(Series(service, chosen, count, several, timeout, as_json), forms)


def _choice(service: Drills, only_copy: tuple[str, ...], **options: Any) -> Choice:
    """Each name of --confirm after that of the service is an instance with an only copy."""
    pods = confirmation.given()
    if service.service in pods:
        pods.remove(service.service)
    if pods:
        confirmation.check(service.service, also=service.api.get("pod").data)
    return Choice(only_copy=(*only_copy, *pods), **options)


def _chosen(service: Drills, names: tuple[str, ...], choice: Choice) -> list[tuple[str, Query]]:
    """Return the drills with their parameters. Of several, each gets those that it takes."""
    known = {each["name"]: each for each in service.listed.data["drills"]}
    if len(names) == 1:
        return [(names[0], choice.query())]
    wanted = names or [name for name, each in known.items() if each["fault"] != "watch"]
    chosen = [(n, choice.query(known[n]["takes"] if n in known else [])) for n in wanted]
    for name, query in chosen:
        if name not in known or "for" in query:
            service.check(name, query)  # refuses a wrong one before the first fault
    return chosen


def _foretell(drills: list[Body], count: int | None, as_json: bool, confirming: list[str]) -> None:
    from holdfast_cli.operate.drills.terminal import prospect

    if as_json:
        output.show_json(reply_of({"really": False, "drills": drills}))
        return
    for each in drills:
        click.echo("\n".join([*prospect(each), ""]))
    if count is not None:
        click.echo(f"It would go round until {count} have passed.")
    click.echo(f"Dry run: nothing was changed. {confirmation.how(*confirming)}")


def _detached(service: Drills, name: str, query: Query, as_json: bool) -> None:
    reply = service.api.post("drills", name, "run", query=query)
    if as_json:
        output.show_json(reply)
        return
    output.show_message(reply)
    click.echo(f"To see how it goes, type `holdfast drill report {reply.data['id']}`.")


def _run(series: Series, forms: Forms) -> None:
    from holdfast_cli.operate.drills.report import report_of
    from holdfast_cli.operate.drills.terminal import show_summary

    failure: Failure | None
    try:
        series.run()
    except Failure as error:
        if not series.runs and not series.several:
            raise
        failure = error  # the runs so far are still reported
    else:
        failure = series.failure()
    report = report_of(series.service.service, series.runs, list(series.skipped.values()))
    if failure is not None and report["result"] == "passed":
        report = {**report, "result": "incomplete"}
    if series.several and not forms.as_json:
        show_summary(report)
    forms.write(report)
    if report["result"] == "failed":
        raise click.exceptions.Exit(EXIT_TROUBLE)
    if failure is not None:
        raise failure


@drill.command()
@click.pass_obj
@output.orders
def stop(api: Connection) -> Reply:
    """Undo the fault of the drill under way. It still reads back what was written."""
    return Drills(api).stop()


@drill.command()
@click.argument("which", metavar="[ID|NAME]", required=False, shell_complete=completes_drill)
@click.option(
    "--last", type=click.IntRange(min=1), metavar="N", help="Report the last N runs, not only one."
)
@_report_options
@click.pass_context
def report(
    context: click.Context,
    which: str | None,
    last: int | None,
    junit: Path | None,
    html: Path | None,
    as_json: bool,
) -> None:
    """Report the last run, the run ID, or the last run of the drill NAME.

    The scheduler keeps 30 runs. Exits with 6 if one in the report has failed.
    """
    from holdfast_cli.operate.drills import terminal
    from holdfast_cli.operate.drills.forms import Forms
    from holdfast_cli.operate.drills.report import report_of

    forms = Forms(as_json, junit, html)
    forms.check_files()
    service = Drills(context.obj)
    kept = service.runs()
    which = which and ids.expand(which, (run[key] for run in kept for key in ("id", "drill")))
    found = [run for run in kept if which in (None, run["id"], run["drill"])][-(last or 1) :]
    if not kept:
        raise NotFound(f"No drill of {service.service} has run yet: `holdfast drill list`.")
    if not found:
        names = ", ".join(dict.fromkeys(run["drill"] for run in kept))
        raise NotFound(f"No run of {which!r} is kept; there are runs of {names}.")
    body = report_of(service.service, [service.run(each["id"]) for each in found])
    if not as_json and len(found) == 1:
        click.echo("\n".join(terminal.whole(body["runs"][0])))
    elif not as_json:
        terminal.show_summary(body)
    forms.write(body)
    context.exit(EXIT_TROUBLE if body["result"] == "failed" else 0)


@drill.command()
@click.argument("name", required=False, shell_complete=completes_drill)
@click.pass_obj
@output.orders
def dismiss(api: Connection, name: str | None) -> Reply:
    """Take note that the drill NAME has failed, or all. Their conditions end; the reports stay."""
    query = None if name is None else {"drill": name}
    return Drills(api).api.post("drills", "dismiss", query=query, good=(200, UNCHANGED))

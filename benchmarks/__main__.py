"""The command `python -m benchmarks`."""

import json
import os
import time
from collections.abc import Callable, Mapping, Sequence

import click

from benchmarks import against, record
from benchmarks.catalog import BENCHMARKS
from benchmarks.ending import Failed, end_with_signals
from benchmarks.report import machine
from benchmarks.runner import PRESENT, Options, measure
from holdfast import __version__

Outcome = tuple[str, Sequence[str]]
"""What to print about a benchmark, and the rows that missed their limit."""


def _arguments(_: click.Context, __: click.Parameter, given: Sequence[str]) -> dict[str, object]:
    try:
        return {name: json.loads(value) for name, value in (each.split("=", 1) for each in given)}
    except ValueError as error:
        raise click.BadParameter(f"expected NAME=JSON: {error}") from error


@click.command()
@click.argument("names", nargs=-1, type=click.Choice(list(BENCHMARKS)), metavar="[NAME]...")
@click.option("--against", "commit", metavar="COMMIT", help="Print ratios to a commit or release.")
@click.option("--turns", type=click.IntRange(1), default=2, help="Runs of each, with --against.")
@click.option("--record", "records", is_flag=True, help="Write the results into the docs.")
@click.option("--tiny", is_flag=True, help="Only see that they work. No limit is judged.")
@click.option(
    "--set",
    "arguments",
    multiple=True,
    metavar="NAME=JSON",
    callback=_arguments,
    help="Give the benchmark's `report` an argument, such as rounds=1 or sizes=[10,100].",
)
@click.option("--no-wait", is_flag=True, help="Do not wait for an idle machine.")
def main(
    *,
    names: Sequence[str],
    commit: str | None,
    turns: int,
    records: bool,
    tiny: bool,
    arguments: Mapping[str, object],
    no_wait: bool,
) -> None:
    """Run these benchmarks, or all. Exits with 1 if one fails or misses a limit."""
    if records and (tiny or commit):
        raise click.UsageError("--record does not go with --tiny or --against")
    end_with_signals()
    options = Options(tiny, arguments, waits=not (tiny or no_wait))
    click.echo(f"Holdfast {__version__}, {machine()}, load {os.getloadavg()[0]:.1f}\n")

    def alone(name: str) -> Outcome:
        report = measure(name, options)
        if records:
            record.record(PRESENT.source, name, record.Result(report, __version__, machine()))
        return report.text(), [row.label for row in report.rows if row.missed and not tiny]

    run = _comparison(commit, options, turns) if commit else alone
    if problems := run_each(names or list(BENCHMARKS), run):
        raise SystemExit("\n".join(problems))


def _comparison(commit: str, options: Options, turns: int) -> Callable[[str], Outcome]:
    other = against.checkout_of(commit)
    return lambda name: (against.compare(name, options, commit, other, turns), ())


def run_each(names: Sequence[str], run: Callable[[str], Outcome]) -> list[str]:
    """Print each result as it comes, and return the problems. A failure stops no other."""
    problems = []
    for name in names:
        began = time.monotonic()
        try:
            text, missed = run(name)
        except Failed as failure:
            text = f"Failed: {failure.message}"
            problems.append(f"{name} failed: {failure.message}")
        else:
            problems += [f"{name} missed a limit: {label}" for label in missed]
        click.echo(f"## {name} ({time.monotonic() - began:.0f} s)\n\n{text}\n")
    return problems


if __name__ == "__main__":
    main()

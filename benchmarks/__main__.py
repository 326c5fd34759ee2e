"""The command `python -m benchmarks`."""

import json
import time
from collections.abc import Sequence

import click

from benchmarks.catalog import BENCHMARKS
from benchmarks.report import machine
from benchmarks.rig import Failed, end_with_signals
from benchmarks.runner import Options, measure


@click.command()
@click.argument("names", nargs=-1, type=click.Choice(list(BENCHMARKS)))
@click.option("--tiny", is_flag=True, help="Only see that they work. No limit is judged.")
@click.option(
    "--set",
    "settings",
    multiple=True,
    metavar="NAME=JSON",
    help="Give the benchmark's `report` an argument, such as rounds=1 or sizes=[10,100].",
)
@click.option("--no-wait", is_flag=True, help="Do not wait for an idle machine.")
def main(names: tuple[str, ...], tiny: bool, settings: tuple[str, ...], no_wait: bool) -> None:
    """Run these benchmarks, or all. Exits with 1 if one fails or misses a limit."""
    end_with_signals()
    options = Options(tiny, _arguments(settings), waits=not (tiny or no_wait))
    click.echo(f"{machine()}\n")
    problems = []
    for name in names or BENCHMARKS:
        began = time.monotonic()
        try:
            report = measure(name, options)
        except Failed as failure:
            problems.append(f"{name} failed: {failure.message}")
            continue
        click.echo(f"## {name} ({time.monotonic() - began:.0f} s)\n\n{report.text()}\n")
        if not tiny:
            problems += [f"{name} missed a limit: {row.label}" for row in report.rows if row.missed]
    if problems:
        raise SystemExit("\n".join(problems))


def _arguments(settings: Sequence[str]) -> dict[str, object]:
    try:
        return {name: json.loads(value) for name, value in (s.split("=", 1) for s in settings)}
    except ValueError as error:
        raise click.BadParameter(f"expected NAME=JSON: {error}", param_hint="--set") from error


if __name__ == "__main__":
    main()

"""Writes a report in the forms that the operator has asked for."""

import json
import os
from dataclasses import dataclass
from pathlib import Path

import click

from holdfast_cli.errors import Failure
from holdfast_cli.operate.drills.client import Body
from holdfast_cli.operate.drills.junit import as_junit
from holdfast_cli.operate.drills.page import as_page


@dataclass(frozen=True)
class Forms:
    """The forms in which the operator wants the report."""

    as_json: bool
    junit: Path | None
    html: Path | None

    def check_files(self) -> None:
        """Raise click.UsageError now, not after hours of drills."""
        if self.junit and self.html and self.junit.resolve() == self.html.resolve():
            raise click.UsageError("--junit and --html need a file each")
        for file in filter(None, (self.junit, self.html)):
            if not file.exists() and not (file.parent.is_dir() and os.access(file.parent, os.W_OK)):
                raise click.UsageError(f"cannot write {file}: its folder is missing or read-only")

    def write(self, report: Body) -> None:
        """Print the JSON and write the files. Raises Failure after it has tried all."""
        if self.as_json:
            click.echo(json.dumps(report, indent=2, ensure_ascii=False))
        failures = []
        for file, form in ((self.junit, as_junit), (self.html, as_page)):
            if file is None:
                continue
            try:
                file.write_text(form(report), encoding="utf-8")
            except OSError as error:
                failures.append(f"Cannot write {file}: {error.strerror}.")
            else:
                click.echo(f"Wrote {file}.", err=True)
        if failures:
            again = "The scheduler keeps its last runs: `holdfast drill report` writes them again."
            raise Failure(" ".join([*failures, again]))

"""Reads Marathon's JSON, validates its translation, and only then writes svc.yml."""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import click

from holdfast.inputs.json_document import parse_json
from holdfast.inputs.limits import PACKAGE
from holdfast.inputs.problems import InputError, Kind, Problem, Report, Stopped
from holdfast.inputs.text import read_text
from holdfast.ready_made import FILE
from holdfast.service.writer import svc_yml_text
from holdfast_cli.errors import Failure, Invalid
from holdfast_cli.start import definition
from holdfast_cli.start.marathon.download import download
from holdfast_cli.start.marathon.origins import Origins, report_errors
from holdfast_cli.start.marathon.service import translate


def import_marathon(source: Path | str, folder: Path, user: str | None, ca: str | None) -> None:
    """Import the file or URL into the new folder. Raises Failure, and has then written nothing."""
    report, svc_yml = Report(str(source)), folder / FILE
    try:
        text = (
            read_text(source, PACKAGE) if isinstance(source, Path) else download(source, user, ca)
        )
        document = parse_json(text, report.source, PACKAGE, report.add_warning)
        origins: Origins = {}
        service = translate(document, report, folder.name, origins)
        text = svc_yml_text(service, "Imported from Marathon.")
        required = [name for name, keys in service["settings"].items() if keys.get("required")]
        warnings = _validate(text, required, origins)
    except InputError as error:
        raise Invalid(str(error)) from None
    except Stopped:
        definition.show_problems(svc_yml, _merged(report.errors))
        raise Invalid(f"Nothing was written. Correct {source}, and import it again.") from None
    try:
        folder.mkdir(parents=True)
        svc_yml.touch(0o600, exist_ok=False)  # variables can contain passwords
        svc_yml.write_text(text, "utf-8")
    except OSError as error:
        raise Failure(f"Cannot write {svc_yml}: {error.strerror}. Choose another folder.") from None
    definition.show_problems(svc_yml, [*_merged(report.warnings), *warnings])
    start = shlex.join(["holdfast", "service", "add", str(svc_yml)])
    start += "".join(f" -o {name}=..." for name in required)
    way = f"To start the service, type: {start}"
    if "ROLE" in service["settings"] and (role := _role_of_volumes(origins["name"][0].values)):
        way = (
            "The app has volumes with data. To adopt them instead of starting empty, type:"
            f" {start} --adopt -o {shlex.quote(f'ROLE={role}')}"
        )
    click.echo(
        f"Wrote {svc_yml}. No data was copied. The import reads no images, scripts or config files,"
        f" so check that the server keeps its data on a volume. {way}"
    )


def _role_of_volumes(app: Mapping[Any, Any]) -> str:
    """Return the role in which the tasks of an app have volumes; "" if the JSON shows none."""
    tasks = app.get("tasks")
    for task in tasks if isinstance(tasks, list) else ():
        if isinstance(task, dict) and task.get("localVolumes"):
            role = task.get("role") or app.get("role")  # Marathon tells it from 1.9 on
            return role if isinstance(role, str) and role.isprintable() else "..."
    return ""


def _validate(text: str, required: list[str], origins: Origins) -> list[Problem]:
    """Return the warnings of `holdfast validate`. Raises Stopped, with its errors in the report."""
    with TemporaryDirectory() as scratch:
        trial = Path(scratch, FILE)
        trial.write_text(text, "utf-8")
        problems = definition.problems_of(trial, dict.fromkeys(required, "any"))
    if errors := [each for each in problems if each.kind is Kind.ERROR]:
        report_errors(errors, origins)
        raise Stopped
    return [replace(each, source="") for each in problems]


def _merged(problems: Iterable[Problem]) -> Iterator[Problem]:
    """Yield each message once, with all keys that it is about."""
    alike: dict[str, list[Problem]] = {}
    for problem in sorted(set(problems)):
        alike.setdefault(problem.message, []).append(problem)
    for same in alike.values():
        yield replace(same[0], path=", ".join(each.path for each in same if each.path))

"""`holdfast plan preview`: shows what a changed svc.yml would do to the running service."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output
from holdfast_cli.earlier_releases.schedulers import require_pins, require_settings
from holdfast_cli.errors import EXIT_INVALID
from holdfast_cli.start import definition, setting_options

if TYPE_CHECKING:
    from holdfast.inputs.problems import Problem
    from holdfast.service.load import Definition


@dataclass(frozen=True, slots=True)
class Preview:
    """What an update to a file would do, and all errors and warnings about the file.

    `body` is the request for the scheduler, `unset` the variables that are missing in it. `below`
    is the path of the service in the API, and `former` the id of the configuration that it was
    compared with, empty for a new service.
    """

    name: str
    body: Mapping[str, Any]
    unset: Sequence[str]
    below: tuple[str, ...]
    former: str
    pods: Sequence[Mapping[str, str]]
    problems: "Sequence[Problem]"
    on_data: "Sequence[Problem]" = ()
    """Warnings about tasks that would run on existing data and might destroy it."""
    unused: Sequence[str] = ()
    """A message for each misspelt variable."""
    images: Sequence[Mapping[str, Any]] = ()
    """The images that are pinned."""

    @property
    def accepted(self) -> bool:
        return not any(problem.kind == "error" for problem in self.problems)


pull_option = click.option(
    "--pull", is_flag=True, help="Resolve the tags of images again, and check what they name now."
)


@click.command("preview")
@definition.svc_yml_argument
@definition.env_file_option
@setting_options.option
@pull_option
@output.json_option
@click.pass_context
def preview(
    context: click.Context,
    svc_yml: Path,
    env_file: Path | None,
    options: dict[str, str],
    pull: bool,
    as_json: bool,
) -> None:
    """Show what an update to SVC_YML would do to each pod instance. Changes nothing.

    The scheduler checks the file as it does for `update start` and `service add`. Exits with 9 if
    it would refuse the file.
    """
    found = look_ahead(context.obj, svc_yml, env_file, options, pull)
    if as_json:
        body = {
            "accepted": found.accepted,
            "pods": found.pods,
            "problems": definition.problems_body(svc_yml, found.problems),
            **({"images": found.images} if found.images else {}),
        }
        click.echo(json.dumps(body, indent=2))
    else:
        show(svc_yml, found)
        if not found.accepted:
            click.echo(f"\n{refusal(svc_yml, found)}")
    context.exit(0 if found.accepted else EXIT_INVALID)


def refusal(svc_yml: Path, found: Preview) -> str:
    if found.former:
        return f"The scheduler refuses an update to {svc_yml}. The service keeps running unchanged."
    return f"The scheduler refuses {svc_yml}. Nothing was changed."


def show(svc_yml: Path, found: Preview) -> None:
    """Print errors and warnings about the file, then what would happen to each pod instance."""
    definition.show_problems(svc_yml, found.problems)
    if found.pods:
        if found.problems:
            click.echo()
        output.show_table(
            ("pod", "action", "reason"),
            ((each["name"], output.status(each["action"]), each["reason"]) for each in found.pods),
        )
    if found.images:
        click.echo()
    for each in found.images:
        checks = ", signed" * bool(each["signed_by"]) + ", scanned" * each["scanned"]
        click.echo(f"{each['pod']}: {each['image']} is {each['digest']}{checks}")


def look_ahead(
    api: Connection,
    svc_yml: Path,
    env_file: Path | None,
    options: Mapping[str, str],
    pull: bool = False,
) -> Preview:
    """Let the scheduler compare the file with what it runs.

    Errors that this machine can find are returned without asking the scheduler.
    """
    from holdfast.inputs.problems import Kind, Problem

    given = definition.given(api, svc_yml, env_file, options)
    if given.found is None:
        return Preview("", given.body, (), (), "", (), given.problems)
    if options:
        require_settings(api, "keep the settings that -o does not name")
    if pull:
        require_pins(api)
    query = {"pull": "true"} if pull else None
    answer = api.post("configurations", "check", query=query, body=given.body).data
    problems = [_problem(given.found, each, svc_yml, "error") for each in answer["problems"]]
    on_data = [_problem(given.found, each, svc_yml, "warning") for each in answer["on_data"]]
    others = (each for each in answer.get("warnings", ()) if each not in answer["on_data"])
    problems += [_problem(given.found, each, svc_yml, "warning") for each in others]
    if resets := answer.get("resets"):
        text = (
            f"this update does not set {', '.join(resets)}, so the default applies again. To keep"
            " the settings that you do not name, make the change with -o, and without --env-file"
        )
        problems.append(Problem(0, "", text, str(svc_yml), Kind.WARNING))
    below = tuple(part for part in answer["at"].split("/") if part)
    return Preview(
        *(given.name, given.body, given.unset, below, answer["former"], answer["pods"]),
        problems=[*problems, *given.problems, *on_data],
        on_data=on_data,
        unused=given.unused,
        images=answer.get("images", ()),
    )


def check_images(api: Connection, given: definition.Given) -> list[str]:
    """Print the scheduler's warnings about the images of a new service, and return its errors."""
    if given.found is None or not any(pod.image for pod in given.found.spec.pods):
        return []
    answer = api.post("configurations", "check", body=given.without_merge).data
    for each in answer.get("warnings", ()):
        output.warn(each["message"])
    return [": ".join(filter(None, (e["path"], e["message"]))) for e in answer["problems"]]


def _problem(found: "Definition", body: Mapping[str, Any], svc_yml: Path, kind: str) -> "Problem":
    """Return the scheduler's remark about a key, with the key's line in the file."""
    from holdfast.inputs.problems import Kind, Problem

    path = body["path"]
    line = body["line"] or (found.locate(tuple(path.split(".")))[0] if path else 0)
    return Problem(line, path, body["message"], str(svc_yml), Kind(kind))

"""`holdfast plan preview`: shows what a changed svc.yml would do to the running service."""

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from holdfast.printable import printable
from holdfast.ready_made import SvcYml
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output
from holdfast_cli.earlier_releases.schedulers import require_history, require_pins, require_settings
from holdfast_cli.errors import EXIT_INVALID, Invalid
from holdfast_cli.operate import origins
from holdfast_cli.start import definition, setting_options

if TYPE_CHECKING:
    from holdfast.inputs.problems import Problem
    from holdfast.service.load import Definition


@dataclass(frozen=True, slots=True)
class Preview:
    """What an update to a file would do, and all errors and warnings about the file.

    `source` names the definition in messages. `body` and `query` are the request for the scheduler,
    `unset` the variables that are missing in it. `below` is the path of the service in the API, and
    `former` the id of the configuration that it was compared with, empty for a new service.
    """

    source: Path
    name: str = ""
    body: Mapping[str, Any] = field(default_factory=dict)
    query: Mapping[str, str] = field(default_factory=dict)
    unset: Sequence[str] = ()
    below: tuple[str, ...] = ()
    former: str = ""
    changes: Sequence[Mapping[str, Any]] = ()
    pods: Sequence[Mapping[str, str]] = ()
    problems: Sequence[Problem] = ()
    on_data: Sequence[Problem] = ()
    """Warnings about tasks that would run on existing data and might destroy it."""
    unused: Sequence[str] = ()
    """A message for each misspelt variable."""
    images: Sequence[Mapping[str, Any]] = ()
    """The images that are pinned."""
    sources: origins.Sources = field(default_factory=origins.Sources)
    on_settings: Sequence[str] = ()
    """Warnings about values that hide a default, or that are dropped. `problems` has them, too."""

    @property
    def accepted(self) -> bool:
        return not any(problem.kind == "error" for problem in self.problems)


_PARAMETERS = (
    click.argument("svc_yml", type=SvcYml(), required=False),
    definition.env_file_option,
    setting_options.option,
    setting_options.env_option,
    click.option(
        "--pull",
        is_flag=True,
        help="Resolve the tags of images again, and check what they name now.",
    ),
)


def takes_update(command: Callable[..., None]) -> Callable[..., None]:
    """Add the parameters of `look_ahead` to a command."""
    for add in reversed(_PARAMETERS):
        command = add(command)
    return command


@click.command("preview")
@takes_update
@output.json_option
@click.pass_context
def preview(context: click.Context, /, as_json: bool, **update: Any) -> None:
    """Show what an update to SVC_YML would do to each pod instance. Changes nothing.

    The scheduler checks the file as it does for `update start` and `service add`. Exits with 9 if
    it would refuse the file. `holdfast update diff` does the same.
    """
    found = look_ahead(context.obj, **update)
    if as_json:
        body = {
            "accepted": found.accepted,
            "pods": found.pods,
            "problems": definition.problems_body(found.source, found.problems),
            "changes": found.changes,
            **({"images": found.images} if found.images else {}),
        }
        click.echo(json.dumps(body, indent=2))
    else:
        show(found)
        if not found.accepted:
            click.echo(f"\n{refusal(found)}")
    context.exit(0 if found.accepted else EXIT_INVALID)


def refusal(found: Preview) -> str:
    source = found.source
    if found.former:
        return f"The scheduler refuses an update to {source}. The service keeps running unchanged."
    return f"The scheduler refuses {source}. Nothing was changed."


def change_lines(changes: Sequence[Mapping[str, Any]], most: int | None = None) -> Iterator[str]:
    """Yield `path: old -> new` for each change. With `most`, yield a summary of so many lines."""
    for each in changes[:most]:
        old, new = ("(not set)" if each[k] is None else each[k] or '""' for k in ("old", "new"))
        head = f"{each['path']}: " + ("changed" if each["diff"] else f"{old} -> {new}")
        origin = f" (from {each['origin']})" if "origin" in each else ""
        yield printable(head, 200 if most else 10_000) + origin
        yield from (printable(f"    {line}", 10_000) for line in each["diff"] if not most)
    if most and len(changes) > most:
        yield f"and {len(changes) - most} more"


def show(found: Preview, most_changes: int | None = None) -> None:
    """Print the changed values, errors and warnings, and what would happen to each instance."""
    for line in change_lines(found.changes, most_changes):
        click.echo(line)
    definition.show_problems(found.source, found.problems)
    if found.pods:
        if found.problems or found.changes:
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


def running_source(api: Connection) -> Reply:
    """Return the name and the svc.yml of the service."""
    require_history(api, "svc.yml to work with: use your own SVC_YML")
    return api.get("definitions", "source")


def look_ahead(
    api: Connection,
    svc_yml: Path | None,
    env_file: Path | None,
    options: Mapping[str, str],
    env: Mapping[str, str],
    pull: bool,
) -> Preview:
    """Let the scheduler compare the file, or else its own with these options, with what it runs.

    Errors that this machine can find are returned without asking the scheduler.
    """
    options = {**options, **{f"{setting_options.FOR_TASKS}ALL_{k}": v for k, v in env.items()}}
    query = {"pull": "true"} if pull else {}
    sources = origins.Sources(svc_yml, env_file, options)
    if svc_yml is None:
        if env_file is not None or not (options or pull):
            raise click.UsageError("Missing argument 'SVC_YML'. Only -o, -e and --pull need none.")
        running, source = running_source(api).data, Path("the new settings")
        if wrong := list(setting_options.problems(source, options, yaml=running["yaml"])):
            return Preview(source, problems=wrong)
        files = _named_templates(running["yaml"], options)
        body = {"running": True, "environment": options, "files": files}
        return checked(api, Preview(source, running["service"], body, query, sources=sources))
    given = definition.given(api, svc_yml, env_file, options)
    if given.found is None:
        return Preview(svc_yml, problems=given.problems)
    if options:
        require_settings(api, "keep the settings that -o does not name")
    if pull:
        require_pins(api)
    asked = Preview(svc_yml, given.name, given.body, query, given.unset, sources=sources)
    return checked(api, replace(asked, problems=given.problems, unused=given.unused), given.found)


def _named_templates(yaml: str, options: Mapping[str, str]) -> dict[str, str]:
    """Read the files that options name as a `template`: the scheduler's copy may be outdated."""
    from holdfast.inputs.limits import TEMPLATE
    from holdfast.inputs.problems import InputError
    from holdfast.inputs.text import decode, read_bytes

    settings = re.findall(r"""\btemplate: *["']?\{\{+(\w+)\}\}+["',\s]""", yaml)
    names = filter(None, map(options.get, settings))
    try:
        return {n: decode(read_bytes(Path(n), TEMPLATE, regular=True), n) for n in names}
    except InputError as error:
        raise Invalid(f"{error}. Nothing was changed.") from None


def checked(api: Connection, asked: Preview, found: Definition | None = None) -> Preview:
    """Return the preview with the scheduler's answer. `found` has the lines of the file."""
    from holdfast.inputs.problems import Kind, Problem

    svc_yml = asked.source
    answer = api.post("configurations", "check", query=asked.query, body=asked.body).data
    problems = [_problem(found, each, svc_yml, "error") for each in answer["problems"]]
    on_data = [_problem(found, each, svc_yml, "warning") for each in answer["on_data"]]
    others = (each for each in answer.get("warnings", ()) if each not in answer["on_data"])
    problems += [_problem(found, each, svc_yml, "warning") for each in others]
    rows, sources = answer.get("origins", ()), asked.sources
    changes = origins.with_origins(answer.get("changes", ()), rows, sources)
    on_settings = list(origins.hidden_defaults(rows, sources, bool(changes)))
    if resets := answer.get("resets"):
        on_settings.append(origins.resets(resets, changes, sources))
    problems += [Problem(0, "", text, str(svc_yml), Kind.WARNING) for text in on_settings]
    return replace(
        asked,
        below=tuple(part for part in answer["at"].split("/") if part),
        former=answer["former"],
        changes=changes,
        on_settings=on_settings,
        pods=answer["pods"],
        problems=[*problems, *asked.problems, *on_data],
        on_data=on_data,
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


def _problem(
    found: Definition | None, body: Mapping[str, Any], svc_yml: Path, kind: str
) -> Problem:
    """Return the scheduler's remark about a key, with the key's line in the file."""
    from holdfast.inputs.problems import Kind, Problem

    path = body["path"]
    line = body["line"] or (found.locate(tuple(path.split(".")))[0] if found and path else 0)
    return Problem(line, path, body["message"], str(svc_yml), Kind(kind))

"""`holdfast update`: changes the service's definition and controls the rollout."""

from copy import copy
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output, watched
from holdfast_cli.display.watch import Plan, Watched
from holdfast_cli.errors import Invalid, NotFound, Trouble
from holdfast_cli.operate import history, plans, preview
from holdfast_cli.start import definition
from holdfast_cli.start.completion import completes_phase, completes_step

DEPLOY = "deploy"
MOST_CHANGES = 20
_SENT = f"{__name__}.sent"
"""The key under which the running command keeps the preview of the update that it sent."""


@click.group()
def update() -> None:
    """Change the service, see its changes, or roll back."""


def _deploy(api: Connection, **_arguments: object) -> Watched:
    return watched.plan(api, DEPLOY)


def _started(api: Connection, **_arguments: object) -> Watched:
    sent: preview.Preview = click.get_current_context().meta[_SENT]
    below = sent.below
    deploy, target = watched.plan(api, DEPLOY, *below), _target(api, below)

    def read() -> Plan:
        found = deploy.read()
        if _target(api, below) != target:
            raise Trouble(
                f"Another update has replaced {sent.source} meanwhile. `holdfast events` says who"
                " started it, and `holdfast update status` how far it is."
            )
        return found

    return replace(deploy, read=read)


@update.command("start")
@preview.takes_update
@confirmation.options("the service")
@confirmation.yes_option
@click.pass_obj
@watched.orders(_started)
def start_update(api: Connection, /, yes: bool, **update: Any) -> Reply:
    """Change settings, or update to a new SVC_YML.

    Shows what will change, and starts a rolling update. An invalid definition is refused and
    changes nothing. Without SVC_YML, the service keeps the svc.yml that it has.

    With -o, the settings that you do not name keep their values, also in later updates. Only
    --env-file replaces them all. With SVC_YML, a variable of your shell overrides a stored value.
    """
    found = preview.look_ahead(api, **update)
    lacks_file = not update["svc_yml"] and any(p.path.endswith(".template") for p in found.problems)
    _show(found, "To send new templates, repeat the command with SVC_YML." if lacks_file else "")
    if not found.former:
        raise _unknown(api, found.name)
    if found.unset:
        raise Invalid(
            f"{found.source} uses variables that are not set: {', '.join(found.unset)}."
            " Nothing was changed."
            " Set them here, to an empty value if need be, or give them with --env-file."
            " If that is text for another program, let the file begin with {{=<% %>=}}: then all"
            " braces stay, and <%NAME%> is a variable."
        )
    reply = _send(api, found, [], yes)
    if found.unused and _target(api, found.below) == found.former:
        raise Invalid(f"{found.name} was not updated: {' '.join(found.unused)}")
    return reply


@update.command("rollback")
@history.revision_argument
@confirmation.options("the service")
@click.pass_obj
@watched.orders(_started)
def roll_back(api: Connection, revision: int | None) -> Reply:
    """Return to the previous or an earlier REVISION.

    Restores the svc.yml, settings, files and image digests of that revision, but no data. This is
    a rolling update with the usual checks, and it becomes a new revision.
    """
    revisions = history.read(api)
    number = str(revision or history.previous(revisions))
    source, query = Path(f"revision {number}"), {"revision": number}
    found = preview.checked(api, preview.Preview(source, revisions["service"], query=query))
    remedy = "To undo only the other changes, use `holdfast update start` with -o or a file."
    _show(found, f"{remedy} To get earlier data back, use `holdfast restore`.")
    removed = (each for each in found.pods if each["action"] == "decommission")
    return _send(api, found, [f"{each['name']}: {each['reason']}" for each in removed])


def _show(found: preview.Preview, remedy: str = "") -> None:
    """Print the preview for a person. Raises Invalid if the update is refused."""
    errors = [str(each) for each in found.problems if each.kind == "error"]
    if output.is_for_people():
        preview.show(found, None if confirmation.is_dry_run() else MOST_CHANGES)
        click.echo()
        errors = []
    else:
        for warning in found.on_settings:
            output.warn(warning)
    if not found.accepted:
        raise Invalid("\n".join([*errors, f"{preview.refusal(found)} {remedy}".strip()]))


def _send(api: Connection, found: preview.Preview, risks: list[str], yes: bool = False) -> Reply:
    """Start the update. If there are risks to data, the operator must agree first."""
    confirmation.check(found.name)
    risks = [*risks, *(f"{problem.path}: {problem.message}" for problem in found.on_data)]
    if risks and confirmation.is_needed(yes):
        confirmation.ask("\n".join(risks), "Update all the same?", found.name)
    unseen = () if output.is_for_people() else preview.change_lines(found.changes)
    confirmation.end_dry_run("\n".join([*unseen, f"{found.name} would get {found.source}."]))
    click.get_current_context().meta[_SENT] = found
    query = {"former": found.former, **found.query}
    return api.put(*found.below, "configurations", "target", query=query, body=found.body)


def _target(api: Connection, below: tuple[str, ...]) -> str:
    """Return the id of the configuration that the service is to run."""
    (id_,) = api.get(*below, "configurations", "targetId").data
    return str(id_)


def _unknown(api: Connection, name: str) -> NotFound:
    """Return the error for an unknown service, with the scheduler's suggestion."""
    try:
        api.get("multi", definition.in_path(name))
    except NotFound as error:
        return NotFound(f"{error.message} To add a new service, type `holdfast service add`.")
    return NotFound(f"{name} was added a moment ago. Repeat the command.")


@update.command("status")
@click.option("--plan", default=DEPLOY, hidden=True, help="As in dcos-commons.")
@plans.shows
@click.pass_obj
def show_update(
    api: Connection, plan: str, as_json: bool, watch: bool, timeout: float | None
) -> None:
    """Show the progress of the update, which is the deploy plan."""
    plans.show(api, plan, as_json, watch, timeout)


@update.command("pause")
@click.pass_obj
@output.orders
def pause_update(api: Connection) -> Reply:
    """Pause the update: start no new steps; running ones finish."""
    return plans.order(api, DEPLOY, "interrupt")


@update.command("resume")
@click.pass_obj
@watched.orders(_deploy)
def resume_update(api: Connection) -> Reply:
    """Resume the update."""
    return plans.order(api, DEPLOY, "continue")


@update.command("force-restart")
@click.argument("phase", required=False, shell_complete=completes_phase)
@click.argument("step", required=False, shell_complete=completes_step)
@confirmation.dry_run_option
@click.pass_obj
@watched.orders(_deploy)
def restart_update(api: Connection, phase: str | None, step: str | None) -> Reply:
    """Restart the update, a PHASE or a STEP: launch its tasks again.

    A finished task runs again only if you name its STEP, because it would run on the existing data.
    """
    return plans.order(api, DEPLOY, "restart", phase, step)


@update.command("force-complete")
@click.argument("phase", shell_complete=completes_phase)
@click.argument("step", required=False, shell_complete=completes_step)
@confirmation.dry_run_option
@click.pass_obj
@watched.orders(_deploy)
def force_update(api: Connection, phase: str, step: str | None) -> Reply:
    """Mark a STEP, or a whole PHASE, of the update as complete, whatever its tasks do."""
    return plans.order(api, DEPLOY, "forceComplete", phase, step)


update.add_command(history.history)
update.add_command(history.diff)

for _command, _name in (
    (show_update, "show"),
    (pause_update, "interrupt"),
    (resume_update, "continue"),
    (restart_update, "restart"),
    (force_update, "force"),
):
    _former = copy(_command)  # the names of dcos-commons: they work, but help does not show them
    _former.hidden = True
    update.add_command(_former, _name)

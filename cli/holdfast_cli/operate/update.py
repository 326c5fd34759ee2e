"""`holdfast update`: changes the service's definition and controls the rollout."""

from copy import copy
from dataclasses import replace
from pathlib import Path

import click

from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output, watched
from holdfast_cli.display.watch import Plan, Watched
from holdfast_cli.errors import Invalid, NotFound, Trouble
from holdfast_cli.operate import plans, preview
from holdfast_cli.start import definition, setting_options
from holdfast_cli.start.completion import completes_phase, completes_step

DEPLOY = "deploy"


@click.group()
def update() -> None:
    """Update the service. `holdfast plan preview` shows beforehand what an update does."""


def _deploy(api: Connection, **_arguments: object) -> Watched:
    return watched.plan(api, DEPLOY)


def _started(
    api: Connection, svc_yml: Path, env_file: Path | None, options: dict[str, str], **_flags: bool
) -> Watched:
    below = preview.look_ahead(api, svc_yml, env_file, options).below
    deploy, target = watched.plan(api, DEPLOY, *below), _target(api, below)

    def read() -> Plan:
        found = deploy.read()
        if _target(api, below) != target:
            raise Trouble(
                f"Another update has replaced {svc_yml} meanwhile. `holdfast events` says who"
                " started it, and `holdfast update status` how far it is."
            )
        return found

    return replace(deploy, read=read)


@update.command("start")
@definition.svc_yml_argument
@definition.env_file_option
@setting_options.option
@preview.pull_option
@click.option("--yes", is_flag=True, help="Agree to run tasks on existing data, or to end backups.")
@click.pass_obj
@watched.orders(_started)
def start_update(
    api: Connection,
    svc_yml: Path,
    env_file: Path | None,
    options: dict[str, str],
    pull: bool,
    yes: bool,
) -> Reply:
    """Update the service to the definition SVC_YML, after showing what will change.

    The scheduler stores the definition with all files that it names. Later schedulers of the
    service use it, too. An invalid definition is refused and changes nothing.

    With -o, the settings that you do not name keep their values, also in later updates. Only
    --env-file replaces them all.
    """
    found = preview.look_ahead(api, svc_yml, env_file, options, pull)
    if output.is_for_people():
        preview.show(svc_yml, found)
        click.echo()
    if not found.accepted:
        said = preview.refusal(svc_yml, found)
        same = " with the same -o" if options else ""
        flag = " --pull" if pull else ""
        raise Invalid(f"{said} `holdfast plan preview {svc_yml}{flag}`{same} says why.")
    if not found.former:
        raise _unknown(api, found.name)
    if found.unset:
        raise Invalid(
            f"{svc_yml} uses variables that are not set: {', '.join(found.unset)}. Nothing was"
            " changed. Set them here, to an empty value if need be, or give them with --env-file."
            " If that is text for another program, let the file begin with {{=<% %>=}}: then all"
            " braces stay, and <%NAME%> is a variable."
        )
    if found.on_data and not yes:
        told = "\n".join(f"{problem.path}: {problem.message}" for problem in found.on_data)
        output.confirm(told, "Update all the same?", "--yes")
    query = {"former": found.former, **({"pull": "true"} if pull else {})}
    reply = api.put(*found.below, "configurations", "target", query=query, body=found.body)
    if found.unused and _target(api, found.below) == found.former:
        raise Invalid(f"{found.name} was not updated: {' '.join(found.unused)}")
    return reply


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
@click.pass_obj
@watched.orders(_deploy)
def force_update(api: Connection, phase: str, step: str | None) -> Reply:
    """Mark a STEP, or a whole PHASE, of the update as complete, whatever its tasks do."""
    return plans.order(api, DEPLOY, "forceComplete", phase, step)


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

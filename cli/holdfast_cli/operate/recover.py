"""`holdfast recover`: shows what is broken and runs the commands that fix it."""

from collections.abc import Collection
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import causes, conditions, output, watched
from holdfast_cli.earlier_releases.names import without_quorum, without_quorum_option
from holdfast_cli.earlier_releases.schedulers import with_losses
from holdfast_cli.errors import Refused
from holdfast_cli.operate.pods import name_of_risk, type_name

_WELL = ("running", "uninstalled")


@click.command()
@confirmation.options("the service. Add POD:empty or POD:stopped for data at risk")
@confirmation.yes_option
@click.option("--yes-empty", multiple=True, hidden=True)
@click.option("--yes-stopped", multiple=True, hidden=True)
@without_quorum_option
@watched.watch_option
@watched.timeout_option
@output.json_option
@click.pass_obj
@output.of_each_service
def recover(
    api: Connection,
    yes: bool,
    yes_empty: tuple[str, ...],
    yes_stopped: tuple[str, ...],
    yes_without_quorum: str | None,
    as_json: bool,
    watch: bool,
    timeout: float | None,
) -> None:
    """Show what is broken and the commands that fix it. Run them if you agree.

    A pod whose unreachable data may be the only copy starts EMPTY only if you type its name.
    The same goes for one whose unreachable task may still write to an external volume.
    A pod with replicated volumes fails over with its data, and needs no name.
    """
    watched.check(watch, timeout)
    seen = api.get("recover")
    if as_json and not (yes or confirmation.given() or confirmation.is_dry_run()):
        output.show_json(seen)
        return
    body = with_losses(api, seen.data)
    if not as_json:
        _show(body)
    actions = body["actions"]
    if not actions and not as_json:
        return
    losses = {each["loss"]["pod"]: each for each in actions if name_of_risk(each.get("loss", {}))}
    risks = {str(name_of_risk(each["loss"])): pod for pod, each in losses.items()}
    names = body["service"], *risks
    confirmation.check(*names)
    commands = ", ".join(each["action"] for each in actions) or "none"
    warnings = (each["loss"]["message"] for each in losses.values())
    confirmation.end_dry_run("\n".join((f"These commands run: {commands}.", *warnings)), *names)
    yes = yes or body["service"] in confirmation.given()
    others = [pod for pod in yes_empty if pod not in losses]
    if others:
        raise Refused(
            f"No need to start {', '.join(others)} with an EMPTY volume: leave out --yes-empty."
            " Nothing was changed."
        )
    only_copies = {pod for pod, each in losses.items() if each["loss"]["only_copy"]}
    given = {*yes_empty} | ({*yes_stopped} - only_copies)
    given |= {pod for name, pod in risks.items() if name in confirmation.given()}
    at_once = without_quorum(body, yes_without_quorum)
    if yes or at_once:
        _refuse_silence(losses, given | at_once, names)
        if not (yes or click.confirm("Do all of this?")):
            confirmation.leave()
        agreed = [each["action"] for each in actions]
        named = list(losses)
    else:
        with confirmation.asking(*names):
            named = [pod for pod, each in losses.items() if pod in given or type_name(each["loss"])]
            agreed = [losses[pod]["action"] for pod in named]
            rest = [each["action"] for each in actions if each not in losses.values()]
            if rest and click.confirm(f"Do this: {', '.join(rest)}?"):
                agreed += rest
    if not agreed and actions:
        confirmation.leave()
    query: dict[str, list[str]] = {}
    for pod in named:
        query.setdefault("empty" if pod in only_copies else "stopped", []).append(pod)
    answer = api.post("recover", query=query or None, body=agreed)
    watched.show_answer(answer, as_json, watch)
    if watch:
        watched.follow(watched.plan(api, watched.RECOVERY), timeout, as_json, ordered=True)


def _refuse_silence(
    losses: dict[str, dict[str, Any]], agreed: Collection[str], names: Collection[str]
) -> None:
    """Raise Refused unless each instance whose data is at risk is named."""
    unnamed = [pod for pod in losses if pod not in agreed]
    if unnamed:
        told = " ".join(losses[pod]["loss"]["message"] for pod in unnamed)
        how = confirmation.how(*names)
        raise Refused(f"{told} Nothing was changed. You can wait for its agent. {how}")


def _without_reasons(body: dict[str, Any]) -> dict[str, Any]:
    """Return the response with conditions that do not repeat the reasons in the tables."""
    shown = {each["action"].split()[-1]: each["why"] for each in body["actions"]}
    shown |= {each["name"]: each["reason"] for each in body["waiting"]}
    found = [
        {**each, "text": each["text"].replace(reason, "see the reason above")}
        if (reason := shown.get(each["instance"]))
        else each
        for each in body.get("conditions", ())
    ]
    return {**body, "conditions": found}


def _show(body: dict[str, Any]) -> None:
    if body["status"] == "uninstalling":
        click.echo(
            f"{body['service']} is being uninstalled."
            " `holdfast plan show deploy` shows how far it is."
        )
        return
    if "disaster" in body:
        click.echo(f"DISASTER: {body['disaster']}.")
        keep = [each.get("keeps_data", False) for each in body["failures"]]
        if not (keep and all(keep)):
            click.echo("Lost agents may come back with their data. A replaced pod starts EMPTY.")
        if any(keep):
            click.echo("A pod with replicated volumes fails over, and keeps its data.")
        click.echo()
    if body["actions"]:
        rows = ((each["action"], each["why"]) for each in body["actions"])
        output.show_table(("command", "reason"), rows)
    for danger in body.get("dangers", ()):
        click.echo(f"Warning: {danger}.")
    if body["waiting"]:
        if body["actions"]:
            click.echo()
        click.echo("`recover` does nothing for these. For more of the reason, type")
        click.echo("`holdfast explain POD`, `holdfast logs POD` or `holdfast plan show PLAN`.")
        waiting = (
            (each["kind"], each["name"], output.status(each["state"]), each["reason"] or "-")
            for each in body["waiting"]
        )
        output.show_table(("kind", "name", "state", "reason"), waiting)
        if "readiness-lost" in body.get("counts", ()):
            click.echo("A failing readiness check restarts nothing. Fix the cause that it names.")
    elif not body["actions"] and body["status"] in _WELL and conditions.exit_code(body):
        click.echo(f"{body['summary']}, but no command of `recover` helps with that.")
    elif not body["actions"] and body["status"] in _WELL:
        click.echo("Nothing is broken.")
    elif not body["actions"]:
        how = (
            "No command of `recover` helps"
            if conditions.exit_code(body)
            else "No command is needed"
        )
        click.echo(f"{how}. The service is {body['status']}: {body['message']}.")
    conditions.show(conditions.without_advice(_without_reasons(body), ["holdfast recover"]))
    told = {each["text"] for each in body.get("conditions", ())}
    for text in (each for each in body.get("restores", ()) if each not in told):
        click.echo()
        click.echo(f"{text[0].upper()}{text[1:]}.")
    if body["recovered"]:
        click.echo()
        click.echo("These instances run again, but failed within the last day.")
        rows = ((each["name"], causes.told(each["cause"])) for each in body["recovered"])
        output.show_table(("pod", "reason"), rows)
    if body["quarantined"]:
        click.echo(
            f"Quarantined resources, which the scheduler state lacks: {body['quarantined']}."
            " `holdfast orphans` lists them."
        )
    if body["retired_volumes"]:
        click.echo(
            f"Retired volumes, kept with their data: {body['retired_volumes']}."
            " `holdfast volumes list` lists them."
        )

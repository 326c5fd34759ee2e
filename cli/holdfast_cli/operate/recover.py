"""`holdfast recover`: shows what is broken and runs the commands that fix it."""

import sys
from collections.abc import Collection, Sequence
from typing import Any

import click

from holdfast.printed_commands import in_all_texts
from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import causes, conditions, output, watched
from holdfast_cli.earlier_releases.names import without_quorum, without_quorum_option
from holdfast_cli.earlier_releases.schedulers import with_losses
from holdfast_cli.errors import Refused
from holdfast_cli.operate import remedies
from holdfast_cli.operate.pods import name_of_risk
from holdfast_cli.operate.recover_choice import Action, Choice

_WELL = ("running", "uninstalled")


@click.command()
@confirmation.options("POD:WAY, or the service, with POD:empty or POD:stopped for data at risk")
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
    """Show what is broken and the ways out, best first. Carry one out if you agree.

    The ways that keep the most data come first: a failover, a refill from other instances, a
    retired volume or a backup, and last an EMPTY volume. If you decline one, the next is offered.

    In a script, `--confirm POD:WAY` carries out one way, as in db-0:restore; --dry-run lists the
    names. `--confirm SERVICE` replaces or fails over the instances of lost agents, but gives up
    what may be the only copy only with POD:empty, and a possible writer only with POD:stopped.
    """
    watched.check(watch, timeout)
    seen = api.get("recover")
    if as_json and not (yes or confirmation.given() or confirmation.is_dry_run()):
        output.show_json(seen)
        return
    body = with_losses(api, seen.data)
    if not as_json:
        _show(in_all_texts(body, _without_own_name))
    choice, given = Choice(api, body, as_json), confirmation.given()
    is_for_all = yes or body["service"] in given
    if not is_for_all and given and choice.has_ways(given):
        choice.take_named(given)
    elif is_for_all or yes_without_quorum is not None or not any(choice.offers.values()):
        if not (body["actions"] or as_json):
            return
        named = _named_instances(body, choice, yes_empty, yes_stopped)
        at_once = without_quorum(body, yes_without_quorum)
        if is_for_all or at_once:
            _refuse_silence(choice, named | at_once)
            if not (is_for_all or click.confirm("Do all of this?")):
                confirmation.leave()
            choice.agreed = list(body["actions"])
        else:
            choice.ask(named)
    else:
        confirmation.check(*choice.names_of_actions)
        choice.end_dry_run()
        try:
            choice.ask(_named_instances(body, choice, yes_empty, yes_stopped))
        except click.Abort:
            # Scripts run `recover` to look. They expect it to fail only for an open replacement.
            if body["actions"] or choice.repaired or sys.stdin.isatty():
                raise
    if choice.agreed or is_for_all:
        watched.show_answer(choice.send_actions(), as_json, watch)
    if choice.refusal is not None:
        raise choice.refusal
    if watch and (choice.agreed or is_for_all):
        watched.follow(watched.plan(api, watched.RECOVERY), timeout, as_json, ordered=True)
    for pod in choice.repaired if watch else ():
        watched.follow(watched.instance(api, pod), timeout, as_json, ordered=True)


def _named_instances(
    body: dict[str, Any], choice: Choice, yes_empty: Sequence[str], yes_stopped: Sequence[str]
) -> set[str]:
    """Return the instances whose risk the options confirm. A dry run ends here."""
    losses, names = choice.losses, choice.names_of_actions
    confirmation.check(*names)
    commands = ", ".join(each["action"] for each in body["actions"]) or "none"
    warnings = (each["loss"]["message"] for each in losses.values())
    confirmation.end_dry_run("\n".join((f"These commands run: {commands}.", *warnings)), *names)
    if others := [pod for pod in yes_empty if pod not in losses]:
        raise Refused(
            f"No need to start {', '.join(others)} with an EMPTY volume: leave out --yes-empty."
            " Nothing was changed."
        )
    named = {*yes_empty, *(p for p in yes_stopped if not choice.has_only_copy(p))}
    given = set(confirmation.given())
    return named | {pod for pod, each in losses.items() if name_of_risk(each["loss"]) in given}


def _refuse_silence(choice: Choice, agreed: Collection[str]) -> None:
    """Raise Refused unless each instance whose data is at risk is named."""
    unnamed = [pod for pod in choice.losses if pod not in agreed]
    if not unnamed:
        return
    told = " ".join(choice.losses[pod]["loss"]["message"] for pod in unnamed)
    best = (choice.offers[pod][0] for pod in unnamed if choice.offers.get(pod))
    better = [each for each in best if each.action != choice.losses[each.pod]["action"]]
    told += "".join(f" A better way for {each.pod}: {each.text}." for each in better)
    how = confirmation.how(*([each.name for each in better] or choice.names_of_actions))
    raise Refused(f"{told} Nothing was changed. You can wait for its agent. {how}")


def _without_own_name(text: str) -> str:
    """Return a reason that does not advise the command that shows it."""
    return text.replace("`holdfast recover` shows the ways out", "see the ways out")


def _best_actions(body: dict[str, Any]) -> list[Action]:
    """Return the actions, but not a replacement whose instance has a better way."""
    offers = remedies.offers_in(body)

    def is_best(action: Action) -> bool:
        its = offers.get(action.get("loss", {}).get("pod", ""))
        return its is None or (bool(its) and its[0].action == action["action"])

    return [each for each in body["actions"] if is_best(each)]


def _without_reasons(body: dict[str, Any]) -> dict[str, Any]:
    """Return the response with conditions that do not repeat the reasons in the tables."""
    shown = {each["action"].split()[-1]: each["why"] for each in _best_actions(body)}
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
    if actions := _best_actions(body):
        rows = ((each["action"], each["why"]) for each in actions)
        output.show_table(("command", "reason"), rows)
    has_ways = bool(body["actions"]) or any(remedies.offers_in(body).values())
    for danger in body.get("dangers", ()):
        click.echo(f"Warning: {danger}.")
    if body["waiting"]:
        if actions:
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
    elif not has_ways and body["status"] in _WELL and conditions.exit_code(body):
        click.echo(f"{body['summary']}, but no command of `recover` helps with that.")
    elif not has_ways and body["status"] in _WELL:
        click.echo("Nothing is broken.")
    elif not has_ways:
        how = (
            "No command of `recover` helps"
            if conditions.exit_code(body)
            else "No command is needed"
        )
        click.echo(f"{how}. The service is {body['status']}: {body['message']}.")
    conditions.show(conditions.without_advice(_without_reasons(body), ["holdfast recover"]))
    told = tuple(each["text"] for each in body.get("conditions", ()))
    for text in (each for each in body.get("restores", ()) if not each.startswith(told)):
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

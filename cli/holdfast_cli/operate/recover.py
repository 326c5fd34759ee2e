"""`holdfast recover`: shows what is broken and runs the commands that fix it."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import causes, conditions, output, watched
from holdfast_cli.earlier_releases.names import without_quorum, without_quorum_option
from holdfast_cli.earlier_releases.schedulers import with_losses
from holdfast_cli.errors import Refused
from holdfast_cli.operate import remedies
from holdfast_cli.operate.pods import name_of_risk, type_name
from holdfast_cli.operate.remedies import Offer

Action = dict[str, Any]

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
        _show(_without_own_name(body))
    offers = remedies.offers_in(body)
    losses = _losses(body["actions"])
    names = body["service"], *(str(name_of_risk(each["loss"])) for each in losses.values())
    named = {each.name: each for its in offers.values() for each in its if each.name not in names}
    options = _options_of_remedies(as_json, watch, timeout)
    if chosen := [named[name] for name in confirmation.given() if name in named]:
        _carry_out_named(api, chosen, options)
        return
    if not (body["actions"] or any(offers.values()) or as_json):
        return
    confirmation.check(*names)
    best = [its[0] for its in offers.values() if its]
    _end_dry_run(body, best, names)
    yes = yes or body["service"] in confirmation.given()
    if others := [pod for pod in yes_empty if pod not in losses]:
        raise Refused(
            f"No need to start {', '.join(others)} with an EMPTY volume: leave out --yes-empty."
            " Nothing was changed."
        )
    only_copies = {pod for pod, each in losses.items() if each["loss"]["only_copy"]}
    given = {*yes_empty} | ({*yes_stopped} - only_copies)
    given |= {p for p, e in losses.items() if name_of_risk(e["loss"]) in confirmation.given()}
    at_once = without_quorum(body, yes_without_quorum)
    if yes or at_once:
        if not (body["actions"] or as_json):
            return
        _refuse_silence(losses, given | at_once, names, offers)
        if not (yes or click.confirm("Do all of this?")):
            confirmation.leave()
        agreed = body["actions"]
    else:
        with confirmation.asking(*_names_of_best(body, best, names)):
            agreed, has_acted = _ask(api, body["actions"], offers, given, options)
        if not agreed:
            if not has_acted:
                confirmation.leave()
            return
    query: dict[str, list[str]] = {}
    for pod in _losses(agreed):
        query.setdefault("empty" if pod in only_copies else "stopped", []).append(pod)
    answer = api.post("recover", query=query or None, body=[each["action"] for each in agreed])
    watched.show_answer(answer, as_json, watch)
    if watch:
        watched.follow(watched.plan(api, watched.RECOVERY), timeout, as_json, ordered=True)


def _losses(actions: Sequence[Action]) -> dict[str, Action]:
    """Return the replacements that must be confirmed by name, by instance."""
    return {each["loss"]["pod"]: each for each in actions if name_of_risk(each.get("loss", {}))}


def _options_of_remedies(as_json: bool, watch: bool, timeout: float | None) -> list[str]:
    options = ["--json"] if as_json else []
    options += ["--watch"] if watch else []
    return options if timeout is None else [*options, "--timeout", str(timeout)]


def _carry_out_named(api: Connection, chosen: Sequence[Offer], options: list[str]) -> None:
    """Run the remedies that `--confirm` names, and nothing else."""
    names = [each.name for each in chosen]
    confirmation.check(*names)
    if len({each.pod for each in chosen}) < len(chosen):
        raise click.UsageError("--confirm names two ways for one instance. Nothing was changed.")
    commands = ", ".join(each.action for each in chosen)
    confirmation.end_dry_run(f"These commands run: {commands}.", *names)
    for offer in {each.command: each for each in chosen}.values():
        remedies.carry_out(api, offer, options)


def _is_action(body: dict[str, Any], offer: Offer) -> bool:
    return any(each["action"] == offer.action for each in body["actions"])


def _names_of_best(body: dict[str, Any], best: Sequence[Offer], names: Sequence[str]) -> list[str]:
    """Return the names for `--confirm` that take the best way for each instance."""
    better = [each.name for each in best if not _is_action(body, each)]
    return better or list(names)


def _end_dry_run(body: dict[str, Any], best: Sequence[Offer], names: Sequence[str]) -> None:
    if better := [each for each in best if not _is_action(body, each)]:
        commands = ", ".join(dict.fromkeys(each.action for each in better))
        confirmation.end_dry_run(f"These commands run: {commands}.", *(e.name for e in better))
    commands = ", ".join(each["action"] for each in body["actions"]) or "none"
    warnings = (each["loss"]["message"] for each in _losses(body["actions"]).values())
    confirmation.end_dry_run("\n".join((f"These commands run: {commands}.", *warnings)), *names)


def _ask(
    api: Connection,
    actions: Sequence[Action],
    offers: Mapping[str, Sequence[Offer]],
    given: Collection[str],
    options: list[str],
) -> tuple[list[Action], bool]:
    """Offer each instance its ways out, best first. Return the actions that the operator agreed
    to, and whether another remedy was carried out. `given` are confirmed already."""
    by_name, losses = {each["action"]: each for each in actions}, _losses(actions)
    agreed = [each for pod, each in losses.items() if pod in given]
    # An action that is no remedy of its instance is not offered: the instance has a better way.
    left = [each for each in actions if each.get("loss", {}).get("pod") not in offers]
    # By command, because one rollback or restore can be the remedy of several instances.
    carried_out: dict[str, bool] = {}

    def is_taken(offer: Offer) -> bool:
        action = by_name.get(offer.action)
        if action is None:
            if offer.command not in carried_out:
                carried_out[offer.command] = remedies.ask_and_carry_out(api, offer, options)
            return carried_out[offer.command]
        if offer.pod not in losses:
            left.append(action)
        elif type_name(action["loss"]):
            agreed.append(action)
        return action in left or action in agreed

    for pod, its in offers.items():
        for offer in its if pod not in given else ():
            if is_taken(offer):
                break
    left = [each for each in actions if each in left and each not in agreed]
    agreed += [each for each in left if each in losses.values() and type_name(each["loss"])]
    rest = [each for each in left if each not in losses.values()]
    if rest and click.confirm(f"Do this: {', '.join(each['action'] for each in rest)}?"):
        agreed += rest
    return agreed, any(carried_out.values())


def _refuse_silence(
    losses: Mapping[str, Action],
    agreed: Collection[str],
    names: Collection[str],
    offers: Mapping[str, Sequence[Offer]],
) -> None:
    """Raise Refused unless each instance whose data is at risk is named."""
    unnamed = [pod for pod in losses if pod not in agreed]
    if unnamed:
        told = " ".join(losses[pod]["loss"]["message"] for pod in unnamed)
        best = [offers[pod][0] for pod in unnamed if offers.get(pod)]
        if better := [each for each in best if each.action != losses[each.pod]["action"]]:
            told += "".join(f" A better way for {each.pod}: {each.text}." for each in better)
            names = [each.name for each in better]
        how = confirmation.how(*names)
        raise Refused(f"{told} Nothing was changed. You can wait for its agent. {how}")


def _without_own_name(value: Any) -> Any:
    """Return the response with reasons that do not advise the command that shows them."""
    if isinstance(value, dict):
        return {key: _without_own_name(each) for key, each in value.items()}
    if isinstance(value, list):
        return [_without_own_name(each) for each in value]
    if isinstance(value, str):
        return value.replace("`holdfast recover` shows the ways out", "see the ways out")
    return value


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

"""`holdfast maintenance`: prepares machines for planned maintenance."""

from typing import Any

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import SECONDS
from holdfast_cli import confirmation
from holdfast_cli.client import clock
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output, watched
from holdfast_cli.display.move_words import Move
from holdfast_cli.earlier_releases.names import renamed
from holdfast_cli.errors import Failure, NotFound
from holdfast_cli.operate import evacuate, move_watch
from holdfast_cli.operate.move_options import limit_option, max_pause_option, settings
from holdfast_cli.start.completion import completes_host

_hosts = click.argument(
    "hosts", nargs=-1, required=True, metavar="HOST...", shell_complete=completes_host
)


@click.group()
def maintenance() -> None:
    """Take machines down for maintenance. HOST is as in `holdfast agents`."""


@maintenance.command("show")
@click.pass_obj
@output.reads
def show(api: Connection) -> output.Shown:
    """Show hosts in maintenance, hosts that Mesos drained, and answers to its schedule."""
    return api.get("maintenance"), lambda body: _show(api, body)


def _show(api: Connection, body: dict[str, Any]) -> None:
    if not any(body.values()):
        click.echo("No host is in maintenance.")
    evacuations = body.get("evacuations", ())  # schedulers before 0.10.0 have none
    blocked = [m for m in move_watch.read(api).values() if m["blocked"]] if evacuations else []
    tables: list[tuple[tuple[str, ...], list[tuple[str, ...]]]] = [
        (
            ("host", "state", "pods"),
            [(h["host"], _state(h), ", ".join(h["pods"]) or "-") for h in body["hosts"]],
        ),
        (
            ("host being drained", "state", "pods still there"),
            [(e["host"], _emptied(e, blocked), ", ".join(e["pods"]) or "-") for e in evacuations],
        ),
        (
            ("host that Mesos drained", "pods that start when it is reactivated"),
            [(d["host"], ", ".join(d["pods"])) for d in body["drained"]],
        ),
        (
            ("host in the schedule of Mesos", "answer", "reason"),
            [(w["host"], "yes" if w["accepted"] else "no", _why(w)) for w in body["windows"]],
        ),
    ]
    shown = [table for table in tables if table[1]]
    for number, (head, rows) in enumerate(shown):
        if number:
            click.echo()
        output.show_table(head, rows)
    # Schedulers before 0.7.0 do not tell why.
    if waiting := [why for host in body["hosts"] for why in host.get("waiting", ())]:
        click.echo("\nNot stopped yet:")
        for why in waiting:
            click.echo(f"  {why}")
    for each in (each for each in evacuations if each["waits_for"]):
        click.echo(f"\nDo not switch {each['host']} off yet:")
        for why in (*each["failed"], *each["waits_for"]):
            click.echo(f"  {why}")
        click.echo(
            f"`holdfast maintenance start {each['host']} --move` waits for it, and repeats moves"
            " that have failed."
        )


def _emptied(evacuation: dict[str, Any], blocked: list[Move]) -> str:
    if evacuation["failed"]:
        return "stuck"
    if any(move["source"] == evacuation["host"] for move in blocked):
        return "blocked"
    return "moving" if evacuation["waits_for"] else "empty"


def _why(window: dict[str, Any]) -> str:
    if window["accepted"] and window["end"] is not None and window["end"] < clock.now():
        return (
            "its window is over; it counts as down until up to 3 min after it is off the schedule"
        )
    return str(window["reason"])


def _state(host: dict[str, Any]) -> str:
    if not host["running"]:
        return "all stopped"
    return f"still running: {', '.join(host['running'])}"


@maintenance.command("check")
@_hosts
@click.option("--no-downtime", is_flag=True, help="Also exit with 1 if the service would be down.")
@output.json_option
@click.pass_obj
def check(api: Connection, hosts: tuple[str, ...], no_downtime: bool, as_json: bool) -> None:
    """Check whether all these hosts can be taken down together now.

    Says when the service would be down, also if no data is lost. Exits with 1 if more instances
    would be down than max-unavailable allows or a disruption check is refusing, or a move needs one
    of them. Exits with 4 if one of them is unknown, or no pod of this service is on any of them.
    """
    reply = api.get("maintenance", "check", query={"hosts": ",".join(hosts)})
    if no_downtime and "service_down" not in reply.data:
        raise Failure("--no-downtime needs a scheduler of release 0.5.0 or later.")
    if as_json:
        output.show_json(reply)
    else:
        _show_check(reply.data)
    if not reply.data["safe"] or (no_downtime and reply.data["service_down"]):
        raise click.exceptions.Exit(1)
    if _nothing_there(reply.data) or "misspelt" in reply.data:
        raise click.exceptions.Exit(NotFound.exit_code)


def _nothing_there(body: dict[str, Any]) -> bool:
    return set(body["unknown"]) == set(body["hosts"])


def _show_check(body: dict[str, Any]) -> None:
    misspelt = body.get("misspelt", {})
    for text in body.get("last_copies", ()):
        click.echo(f"Do not wipe or retire the machine: {text}.")
    nothing = "No pod" if "last_copies" in body else "Nothing"
    for host in body["unknown"]:
        why = misspelt.get(host, f"{nothing} of this service is on {host}.")
        click.echo(f"{why} `holdfast agents` lists the machines.")
    if misspelt:
        click.echo("Take nothing down yet. Check again with the right names.")
    if misspelt or _nothing_there(body):
        return
    if body["down"]:
        click.echo(f"Already down: {', '.join(body['down'])}")
    click.echo(f"Would go down: {', '.join(body['pods']) or 'nothing'}")
    if body["unasked"]:
        click.echo(f"Not run: the disruption check of {', '.join(body['unasked'])}")
    for outage in body.get("outages", ()):  # schedulers before 0.5.0 do not tell
        lead = "The service would be DOWN" if outage["service_down"] else "Note"
        click.echo(f"{lead}: {outage['text']}.")
    hosts = ", ".join(host for host in body["hosts"] if host not in body["unknown"])
    kept = "The pods keep their data there and start again when the agent is back."
    if body["pods"] and set(body["pods"]) <= set(body.get("replicated", ())):
        kept = "Unless they fail over, the pods start again when the agent is back."
    if not body["pods"] and not body["down"]:
        kept = "No pod is there."
    if body["safe"] and body.get("service_down"):
        if body.get("unready"):
            click.echo(f"No longer ready: {', '.join(body['unready'])}.")
        click.echo(f"No data is lost, but clients are not served while you work on {hosts}. {kept}")
    elif body["safe"] and body.get("unready"):
        click.echo(
            f"No longer ready: {', '.join(body['unready'])}. max-unavailable allows it, but the"
            f" service may be down without {hosts}. Look at `holdfast status` first."
        )
    elif body["safe"] and body["unasked"]:
        click.echo(
            f"max-unavailable allows it, but only the service knows if it can do without {hosts}."
            " Type `holdfast maintenance start HOST`, which asks it. Take the machine down when"
            f" `holdfast maintenance show` says `all stopped`. {kept}"
        )
    elif body["safe"]:
        click.echo(f"Safe: you can take down {hosts} now. {kept}")
    else:
        _show_problems(body)
    _show_storage(body)
    click.echo(
        "Draining an agent in Mesos stops its tasks immediately, whatever this command says."
    )


def _show_storage(body: dict[str, Any]) -> None:
    if "replicated" in body:
        click.echo(
            f"The data of {', '.join(body['replicated'])} is in replicated volumes, not on the"
            " agent. `holdfast maintenance start HOST --move` starts it elsewhere, and copies"
            " nothing."
        )
    for note in body.get("storage", ()):
        click.echo(f"Note: {note}.")


def _show_problems(body: dict[str, Any]) -> None:
    for problem in body["problems"]:
        click.echo(f"Not safe: {problem}.")
    if body["down"]:
        click.echo(
            "Check again when these are up and have stayed ready for min-ready-secs. `holdfast"
            " explain` says what they wait for."
        )
    if len(body["hosts"]) > 1:
        click.echo(f"For a safe order, type: holdfast maintenance plan {' '.join(body['hosts'])}")


@maintenance.command("plan")
@_hosts
@click.pass_obj
@output.reads
def plan(api: Connection, hosts: tuple[str, ...]) -> output.Shown:
    """Show in which order these hosts can be taken down, and which ones together."""
    return api.get("maintenance", "plan", query={"hosts": ",".join(hosts)}), _show_plan


def _show_plan(body: dict[str, Any]) -> None:
    if body["waits_for"]:
        click.echo(
            f"Begin when {', '.join(body['waits_for'])} is up and has stayed ready for"
            " min-ready-secs. `holdfast explain` says what it waits for."
        )
    output.show_table(
        ("batch", "hosts", "goes down"),
        (
            (str(number), ", ".join(batch["hosts"]), ", ".join(batch["pods"]) or "nothing")
            for number, batch in enumerate(body["batches"], 1)
        ),
    )
    click.echo("Before each batch, type `holdfast maintenance check` with its hosts.")
    _show_storage(body)
    for host, why in body.get("misspelt", {}).items():
        click.echo(f"{why} So {host} is in no batch. `holdfast agents` lists the machines.")
    for host, reason in body["never"].items():
        click.echo(f"{host} can never go down safely: {reason}.")


@maintenance.command("start")
@click.argument("host", shell_complete=completes_host)
@renamed(
    "--force",
    "--unknown-host",
    "force",
    is_flag=True,
    help="Also accept a HOST that Mesos does not know yet.",
)
@click.option("--move", is_flag=True, help="Move the pods away with their data, and wait for that.")
@limit_option
@max_pause_option
@click.option(
    "--timeout",
    type=Amount(SECONDS),
    metavar="SECONDS",
    help="With --move: stop waiting after this time.",
)
@output.json_option
@confirmation.dry_run_option
@click.pass_obj
def start(
    api: Connection,
    host: str,
    force: bool,
    move: bool,
    limit: int | None,
    max_pause: float | None,
    timeout: float | None,
    as_json: bool,
) -> None:
    """Stop the pods on HOST, within max-unavailable, and start nothing there.

    With --move they go to other agents with their data instead. The command then exits with 0 when
    HOST may be switched off, with 6 if a move has failed, and with 10 after --timeout. Repeat it to
    try again.
    """
    if not move and (limit, max_pause, timeout) != (None, None, None):
        raise click.UsageError("--bandwidth, --max-pause and --timeout are for --move")
    confirmation.end_dry_run(lambda: _effect(api, host, move, force))
    query = {"force": "true"} if force else {}
    if move:
        evacuate.empty(api, host, query | settings(limit, max_pause), timeout, as_json)
    else:
        reply = api.post("maintenance", host, "start", query=query or None)
        watched.show_answer(reply, as_json, watch=False)


def _effect(api: Connection, host: str, move: bool, may_be_unknown: bool) -> str:
    body = api.get("maintenance", "check", query={"hosts": host}).data
    if "misspelt" in body and not may_be_unknown:
        raise NotFound(body["misspelt"][host])
    verb = "move away with their data" if move else "stop"
    pods = ", ".join(body["pods"]) or "none"
    lines = [f"No instance starts on {host}. These {verb}, within max-unavailable: {pods}."]
    lines += (f"While they are stopped: {each['text']}." for each in body.get("outages", ()))
    if move:
        lines += (f"{warning}." for warning in body.get("hostname_warnings", ()))
        lines += (f"This keeps {host} from being empty: {v}." for v in body.get("last_copies", ()))
    return "\n".join((*lines, *(f"They may have to wait: {why}." for why in body["problems"])))


@maintenance.command("end")
@click.argument("host", shell_complete=completes_host)
@confirmation.dry_run_option
@click.pass_obj
@output.orders
def end(api: Connection, host: str) -> Reply:
    """End the maintenance of HOST: its stopped pods start there again, on their volumes.

    After --move, it cancels the moves that have not switched. Pods that have moved stay away.
    """
    confirmation.end_dry_run(
        f"If {host} is in maintenance, its stopped instances start again, and its moves that have"
        " not switched are cancelled."
    )
    return api.post("maintenance", host, "end")

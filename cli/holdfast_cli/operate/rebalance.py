"""`holdfast rebalance`: proposes and makes the moves that fix the placement rules."""

from time import monotonic
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection
from holdfast_cli.client.polling import Progress, goes_on, polled
from holdfast_cli.display import move_words, output, watched
from holdfast_cli.errors import EXIT_ATTENTION, TimedOut, Trouble
from holdfast_cli.operate import move_watch
from holdfast_cli.operate.move_options import limit_option, max_pause_option, settings


@click.command()
@confirmation.options("the service")
@confirmation.yes_option
@limit_option
@max_pause_option
@watched.watch_option
@watched.timeout_option
@output.json_option
@click.pass_obj
@output.of_each_service
def rebalance(
    api: Connection,
    yes: bool,
    limit: int | None,
    max_pause: float | None,
    watch: bool,
    timeout: float | None,
    as_json: bool,
) -> None:
    """Propose the fewest moves that make the placement rules true again. Make them if you agree.

    Use it after a new zone, new machines or a changed rule. Exits with 11 if a rule stays broken.
    --json without --confirm only prints the proposal. --watch first waits for running moves.
    """
    watched.check(watch, timeout)
    if watch and not confirmation.is_dry_run():
        began = monotonic()
        with goes_on("Nothing was ordered. The moves that were running go on."):
            _wait_for_running(api, timeout, as_json)
        timeout = None if timeout is None else timeout - (monotonic() - began)
    seen = api.get_built_in("rebalance")
    moves = seen.data["moves"]
    if not as_json:
        _show(seen.data)
    if moves and (yes or confirmation.given() or confirmation.is_dry_run() or not as_json):
        if confirmation.is_needed(yes):
            service = api.get("pod", "status").data["service"]
            confirmation.ask(_what_happens(moves), "Make these moves?", service)
        reply = api.post("rebalance", query=settings(limit, max_pause), body=moves)
        watched.show_answer(reply, as_json, watch)
        holdfast = move_watch.command_for(api)
        if watch and len(reply.data["moves"]) < len(moves):
            raise Trouble(f"An instance was removed meanwhile. Type `{holdfast} rebalance` again.")
        if watch:
            followed = [move_watch.Followed(each, holdfast) for each in reply.data["moves"]]
            with goes_on(f"The moves go on. `{holdfast} pod move POD --cancel` cancels one."):
                move_watch.follow(api, followed, timeout, as_json)
        elif not as_json:
            click.echo(f"The moves are not done yet. `{holdfast} status` shows their progress.")
    elif as_json:
        output.show_json(seen)
    if seen.data["unmended"]:
        raise click.exceptions.Exit(EXIT_ATTENTION)


def _wait_for_running(api: Connection, timeout: float | None, as_json: bool) -> None:
    """Return when no move runs, however they have ended. Raises Trouble or TimedOut."""
    progress, holdfast = Progress(as_json), move_watch.command_for(api)
    for found in polled(lambda: move_watch.read(api), timeout):
        running = [m for m in found.values() if m["phase"] not in ("done", "failed", "cancelled")]
        if not running:
            return
        progress.line("", "Waiting for the moves that are running.")
        for each in running:
            move_watch.show(progress, each)
            move_watch.Followed(each, holdfast).check()
    raise TimedOut(
        "The time of --timeout is over, and earlier moves are still running. Nothing was ordered."
        f" `{holdfast} status` shows their progress."
    )


def _what_happens(moves: list[dict[str, Any]]) -> str:
    copies = not all(each.get("replicated") for each in moves)
    return (
        f"These instances move: {', '.join(each['instance'] for each in moves)}."
        " Instances of one type move one after the other."
        f" {'Each serves while it is copied, then' if copies else 'Nothing is copied. Each'} pauses"
        " within max-unavailable, and gets a new address."
    )


def _size(move: dict[str, Any]) -> str:
    if move.get("replicated"):
        return "no copy"
    return "-" if move["size"] is None else move_words.size(move["size"])


def _show(body: dict[str, Any]) -> None:
    if body["moves"]:
        output.show_table(
            ("instance", "from", "to", "size", "fixes"),
            (
                (
                    each["instance"],
                    each["source"],
                    each["target"],
                    _size(each),
                    ", ".join(each["mends"]) or "makes way for a later move",
                )
                for each in body["moves"]
            ),
        )
        if not all(each.get("replicated") for each in body["moves"]):
            click.echo("Sizes are as of the last measurement.")
        for each in body["moves"]:
            for warning in each.get("new_volumes", ()):
                click.echo(f"{warning}.")
            if "hostname_warning" in each:
                click.echo(f"{each['hostname_warning']}.")
    elif not body["unmended"]:
        click.echo("All placement rules hold, so nothing needs to move.")
    for each in body["unmended"]:
        click.echo(f"Cannot fix the rule {each['rule']} of {each['pod']}. {each['why']}.")

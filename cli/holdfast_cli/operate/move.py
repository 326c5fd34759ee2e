"""`holdfast pod move`: moves an instance to another agent with its data."""

from collections.abc import Iterator
from time import monotonic

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, reply_of
from holdfast_cli.client.polling import goes_on, polled
from holdfast_cli.data import growth_watch
from holdfast_cli.display import move_words, output, watched
from holdfast_cli.display.move_words import Move
from holdfast_cli.earlier_releases.names import renamed
from holdfast_cli.errors import Trouble
from holdfast_cli.operate import move_watch
from holdfast_cli.operate.move_options import limit_option, max_pause_option, settings
from holdfast_cli.operate.pods import end_dry_run
from holdfast_cli.start.completion import completes_host, completes_instance

ALREADY_THERE = 208

TARGET_SECONDS = 45.0
"""By then the scheduler has found a target, or has given the move up."""

ESTIMATE_SECONDS = 10.0
"""So long the command waits for the expected pause once the copy runs."""


@click.command("move")
@click.argument("pod", shell_complete=completes_instance)
@click.option(
    "--to",
    metavar="HOST",
    shell_complete=completes_host,
    help="The target. Default: any other agent that fits.",
)
@renamed(
    "--force",
    "--recopy",
    "force",
    is_flag=True,
    help="If POD is there already: copy it to another disk, or with a new key.",
)
@click.option(
    "--storage",
    metavar="NAME",
    help="Convert its volumes to this storage class, or to `local` ones, as svc.yml asks.",
)
@limit_option
@max_pause_option
@click.option("--cancel", is_flag=True, help="Cancel the move, or end the warning of a failed one.")
@watched.watch_option
@watched.timeout_option
@output.json_option
@confirmation.dry_run_option
@click.pass_obj
def move(
    api: Connection,
    pod: str,
    to: str | None,
    force: bool,
    storage: str | None,
    limit: int | None,
    max_pause: float | None,
    cancel: bool,
    watch: bool,
    timeout: float | None,
    as_json: bool,
) -> None:
    """Move POD to another agent with its data. It serves while it is copied, then pauses.

    Once the copy has begun, the command prints its size, target and expected pause. With --watch
    it exits with 0 only when POD serves on the target. Repeat the command to change --bandwidth or
    --max-pause of a running move. Replicated volumes are not copied: POD stops, and the target
    attaches them. Without --storage POD keeps its kind of volumes.
    """
    watched.check(watch, timeout)
    query = settings(limit, max_pause) | ({} if to is None else {"to": to})
    if storage is not None:
        query["storage"] = storage
    if cancel and (query or watch or force):
        raise click.UsageError("--cancel takes no other option than --json; nothing was changed")
    if force and to is None and storage is None:
        raise click.UsageError("--recopy needs --to or --storage; nothing was changed")
    if force:
        query["force"] = "true"
    if confirmation.is_dry_run():
        end_dry_run(api, pod, _effect(api, pod, query, cancel))
    if cancel:
        watched.show_answer(api.post("pod", pod, "move", "cancel"), as_json, watch=False)
        return
    began, reply = monotonic(), api.post("pod", pod, "move", query=query, good=(200, ALREADY_THERE))
    if reply.status == ALREADY_THERE and not (watch and reply.data["move"]):
        watched.show_answer(reply, as_json, watch)
        return
    if watch or not as_json:
        watched.show_answer(reply, as_json, watch)
    if reply.data["move"] is None:
        raise Trouble(f"{pod} was removed meanwhile, and does not move. Type `holdfast status`.")
    followed = move_watch.Followed(reply.data["move"], "holdfast")
    with goes_on(f"The move goes on. To cancel it, type `holdfast pod move {pod} --cancel`."):
        _introduce(api, followed, min(TARGET_SECONDS, timeout or TARGET_SECONDS), not as_json)
        if watch:
            left = None if timeout is None else timeout - (monotonic() - began)
            move_watch.follow(api, [followed], left, as_json)
            return
    if as_json:
        output.show_json(reply_of({**reply.data, "move": followed.last}))
    followed.check()
    if not as_json:
        _conclude(followed.last)


def _effect(api: Connection, pod: str, query: dict[str, str], cancel: bool) -> str:
    """Return what the command would do. Raises NotFound for an unknown instance or host."""
    its, to = api.get("instances", pod).data, query.get("to")
    if cancel:
        return f"This move is cancelled: {its['move']}" if "move" in its else "It is not moving."
    if to is not None:
        api.get_built_in("agents", query={"host": to})
    pause = "It is stopped for the end of the move. Volumes that were copied are kept as retired."
    if "hostname_warning" in its and to != its["agent"]:
        pause += f"\n{its['hostname_warning']}."
    if "storage" in query:
        return f"Its data is copied to the storage {query['storage']}, if need be. {pause}"
    if to is not None and to == its["agent"] and "force" not in query:
        return "It is there already, and does not move."
    target = to or "an agent that fits, chosen when the move begins,"
    return "\n".join((f"It moves to {target} with its data. {pause}", *_estimates(api, pod)))


def _estimates(api: Connection, pod: str) -> Iterator[str]:
    """Yield what is known about the copy and the pause before a move begins."""
    local = [each for each in growth_watch.in_use(api, pod, None) if "replicated" not in each]
    for each in local:
        used = "not measured yet" if each.get("used") is None else f"about {each['used']:.0f} MB"
        yield f"To copy from volume {each['path']} ({each['size']:.0f} MB): {used}."
    if local:
        yield "Pause: estimated during the copy. Above --max-pause, the move is given up."
    else:
        yield "Nothing is copied. The pause lasts until the server has started on the target."


def _introduce(api: Connection, followed: move_watch.Followed, seconds: float, says: bool) -> None:
    """Wait for the target and for the sender's count and first estimate, and print them."""
    copies_since = None
    for found in polled(lambda: move_watch.read(api), seconds):
        now = followed.update(found)
        if now["phase"] not in ("waiting", "copying"):
            break
        if now["stage"] and copies_since is None:
            copies_since = monotonic()
        has_waited = copies_since is not None and monotonic() - copies_since >= ESTIMATE_SECONDS
        if now["expected_pause"] is not None or now["queued"] or now["blocked"] or has_waited:
            break
    last = followed.last
    if says and last["phase"] in ("waiting", "copying", "reserved", "stopped"):
        click.echo(move_words.amount(last))
        click.echo(f"Target: {last['target'] or last['to'] or 'not chosen yet'}")
        click.echo(move_words.pause(last))


def _conclude(last: Move) -> None:
    if last["phase"] == "done":
        click.echo("\n".join(move_words.result(last, "holdfast")))
        return
    click.echo(f"Now: {last['text']}")
    for host, why in last["refusals"].items():
        click.echo(f"  {host}: {why}")
    click.echo("The move is not done yet. `holdfast status` shows its progress.")

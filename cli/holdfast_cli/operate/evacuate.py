"""`holdfast maintenance start --move`: empties a host, and waits until it may be switched off."""

from collections.abc import Iterator, Mapping
from typing import Any

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.client.polling import Progress, goes_on, polled
from holdfast_cli.display import move_words, output, watched
from holdfast_cli.errors import NotFound, TimedOut, Trouble
from holdfast_cli.operate import move_watch

Body = Mapping[str, Any]


def empty(
    api: Connection, host: str, query: Mapping[str, str], timeout: float | None, as_json: bool
) -> None:
    """Order the moves, and return when the host is empty. Raises Trouble or TimedOut."""
    watched.show_answer(api.post("maintenance", host, "move", query=query), as_json, watch=True)
    end = f"To cancel them, type `holdfast maintenance end {host}`."
    with goes_on(f"The moves go on: do NOT switch {host} off. {end}"):
        body = _follow(api, host, timeout, as_json)
    if body["master_error"]:
        output.warn(f"Mesos has not confirmed that nothing runs there: {body['master_error']}")
    if not as_json:
        click.echo("\n".join(_result(api, body)))


def _read(api: Connection, host: str) -> Body | None:
    """Return None if the host is not being drained."""
    try:
        body: Body = api.get("maintenance", host, "move").data
    except NotFound:
        return None
    return body


def _follow(api: Connection, host: str, timeout: float | None, as_json: bool) -> Body:
    progress, waits = Progress(as_json), ["the scheduler does not answer"]
    keep = f"Do NOT switch {host} off."
    for body in polled(lambda: _read(api, host), timeout):
        if body is None:
            raise Trouble(f"{host} is no longer being drained: its maintenance was ended. {keep}")
        progress.document(body)
        if body["safe"]:
            return body
        many = body["of_framework"]
        if body["failed"]:
            raise Trouble(
                "\n".join((f"{host} is not empty:", *(f"  {why}" for why in body["failed"])))
                + f"\n{keep} The data is kept there, and other moves go on. Repeat the command to"
                " try again."
            )
        for move in body["moves"]:
            move_watch.show(progress, move, f"{move['service']}: " if many else "")
            if move["fails_on_target"]:
                holdfast = _command(api, move["service"], many)
                raise Trouble(f"{move_words.not_started(move, holdfast)} {keep}")
        waits = body["waits_for"]
        if all(move["phase"] == "done" for move in body["moves"]):
            progress.line("host", "; ".join(waits))
    raise TimedOut(
        f"The time of --timeout is over: {'; '.join(waits)}. {keep} The moves go on. Repeat the"
        " command to wait for them."
    )


def _command(api: Connection, service: str, many: bool) -> str:
    from holdfast_cli.start.definition import in_path

    return f"holdfast --url {api.of_service(in_path(service)).url}" if many else "holdfast"


def _result(api: Connection, body: Body) -> Iterator[str]:
    host, many = body["host"], body["of_framework"]
    for move in (each for each in body["moves"] if each["phase"] == "done"):
        name = f"{move['service']}: {move['instance']}" if many else move["instance"]
        paused = move["measured_pause"]
        pause = "" if paused is None else f", after a pause of {paused:.1f} s"
        nothing = " Its volumes are replicated: nothing was copied." if "replicated" in move else ""
        yield f"{name} has moved to {move['target']}{pause}.{nothing}"
    if body["volumes"]:
        yield f"These volumes are still on {host}, and go with it. No instance uses them:"
    for each in body["volumes"]:
        holdfast = _command(api, each["service"], many)
        what = f"{each['id']} of {each['instance'] or 'no instance'} ({each['reason']})"
        if each["state"] == "to-be-destroyed":
            yield f"  {what}: is being destroyed"
        elif each.get("last_copy"):
            yield f"  {what}: was forgotten. {each['last_copy']}"
        else:
            yield f"  {what}: `{holdfast} volumes destroy {each['id']}`"
    if body["volumes"] and not any(each.get("last_copy") for each in body["volumes"]):
        yield "Destroy them while the agent runs, or type `holdfast volumes forget ID` afterwards."
    if others := body["other_services"]:
        yield (
            f"This service has left {host}, but do NOT switch it off: it is still used by"
            f" {', '.join(others)}. For all services, type `holdfast --url {api.of_scheduler().url}"
            f" maintenance start {host} --move`."
        )
    elif "storage" in body:
        yield f"No instance is left on {host}. But {'; '.join(body['storage'])}."
        yield f"When it is gone or back, type `holdfast maintenance end {host}`."
    else:
        yield (
            f"{host} is empty, and may be switched off. When it is gone or back, type `holdfast"
            f" maintenance end {host}`."
        )

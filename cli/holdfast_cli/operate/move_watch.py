"""Follows moves until they end. It ends well only when the scheduler says that they are done."""

from collections.abc import Mapping, Sequence

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.client.polling import Progress, polled
from holdfast_cli.display import move_words
from holdfast_cli.display.move_words import Move
from holdfast_cli.errors import TimedOut, Trouble


def command_for(api: Connection) -> str:
    """Return `holdfast`, with the URL if the command has gone on to one of many services."""
    given: Connection = click.get_current_context().find_root().obj
    return "holdfast" if api.url == given.url else f"holdfast --url {api.url}"


def read(api: Connection) -> dict[str, Move]:
    """Return the moves by their ids."""
    return {each["id"]: each for each in api.get_built_in("moves").data["moves"]}


def show(progress: Progress, move: Move, prefix: str = "") -> None:
    """Print what is new about a move."""
    if move["phase"] in ("done", "failed", "cancelled"):
        return
    name = f"{prefix}{move['instance']}"
    progress.line(name, f"{prefix}{move['text']}")
    if move["not_serving"]:
        progress.line(f"{name} start", f"{name} does not serve yet: {move['not_serving']}")
    for host, why in move["refusals"].items() if move["blocked"] else ():
        progress.line(f"{name} {host}", f"{name} does not fit {host}: {why}")


class Followed:
    """One move, as it was `last` seen."""

    def __init__(self, move: Move, holdfast: str) -> None:
        self.last, self._holdfast = move, holdfast
        self._refusals: Mapping[str, str] = move["refusals"]

    def update(self, moves: Mapping[str, Move]) -> Move:
        """Return its state among these. Raises Trouble if it is not there."""
        name = self.last["instance"]
        if self.last["id"] not in moves:
            raise Trouble(
                f"The scheduler no longer knows this move of {name}: another one has followed it,"
                f" or it ended long ago. `{self._holdfast} pod status {name}` shows where it is."
            )
        self.last = moves[self.last["id"]]
        self._refusals = self.last["refusals"] or self._refusals
        return self.last

    def check(self) -> None:
        """Raise Trouble if it has failed, or the instance fails on the target."""
        if self.last["phase"] in ("failed", "cancelled"):
            raise Trouble(move_words.failure(self.last, self._refusals, self._holdfast))
        if self.last["fails_on_target"]:
            raise Trouble(move_words.not_started(self.last, self._holdfast))


def follow(
    api: Connection, moves: Sequence[Followed], timeout: float | None, as_json: bool
) -> None:
    """Show the moves until all are done. Raises Trouble or TimedOut."""
    progress, left, holdfast = Progress(as_json), list(moves), command_for(api)
    for found in polled(lambda: read(api), timeout):
        for each in left:
            each.update(found)
        progress.document({"moves": [each.last for each in moves]})
        for each in list(left):
            show(progress, each.last)
            each.check()
            if each.last["phase"] == "done":
                left.remove(each)
                if not as_json:
                    click.echo("\n".join(move_words.result(each.last, holdfast)))
        if not left:
            return
    last = left[0].last
    state = ": ".join(filter(None, (last["text"], last["not_serving"])))
    raise TimedOut(
        f"The time of --timeout is over. Nothing was cancelled. Last seen: {state}."
        f" `{holdfast} status` shows how it goes on."
    )

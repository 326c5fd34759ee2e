"""Puts a move of `/v1/moves` into words."""

from collections.abc import Iterator, Mapping
from typing import Any

from holdfast_cli.display import output

Move = Mapping[str, Any]


def size(count: float) -> str:
    """Return `512 bytes` or `3.2 MB`, in powers of 1,000 like the scheduler's progress."""
    for unit, each in (("TB", 1e12), ("GB", 1e9), ("MB", 1e6), ("kB", 1e3)):
        if count >= each:
            return f"{count / each:.1f} {unit}"
    return f"{count:.0f} bytes"


def amount(move: Move) -> str:
    """Return how much is copied."""
    if move.get("replicated"):
        return "To copy: nothing. Its volumes are replicated, and the target attaches them"
    if move["total"] is None:
        return "To copy: not measured yet"
    if move["estimated"]:
        return f"To copy: about {size(move['total'])}, as of the last measurement"
    return f"To copy: {size(move['total'])}"


def pause(move: Move) -> str:
    """Return how long the instance will be stopped."""
    most = f"{move['max_pause']:g} s"
    if move.get("replicated"):
        return "Pause: the server's own stop and start, and the time to attach its volumes"
    if move["expected_pause"] is None:
        return f"Pause: not known yet. If it would be over {most}, the move is given up"
    time = output.age(max(move["expected_pause"], 1))
    rest = f"plus the server's own stop and start (--max-pause is {most})"
    if move["stage"] == "copy":
        return f"Pause: about {time} at most, {rest}. It is measured after the first pass"
    return f"Pause: about {time}, {rest}"


def failure(move: Move, refusals: Mapping[str, str], holdfast: str) -> str:
    """Return why the move has ended early. `refusals` are the last that were seen."""
    name = move["instance"]
    if move["phase"] == "cancelled":
        why = f": {move['message']}" if move["message"] else ""
        return (
            f"The move of {name} was cancelled{why}. `{holdfast} pod status {name}` shows where"
            " it is."
        )
    untold = {} if move["target"] else refusals
    agents = [f"  {host}: {why}" for host, why in untold.items() if why not in move["message"]]
    return "\n".join(
        (
            f"The move of {name} has failed: {move['message']}.",
            *agents,
            f"{name} stays on {move['source']} with all its data. Repeat the command to try again,"
            f" or type `{holdfast} pod move {name} --cancel` to end the warning.",
        )
    )


def not_started(move: Move, holdfast: str) -> str:
    """Return what to do about an instance that does not come up on its target."""
    name = move["instance"]
    text = (
        f"{name} has moved to {move['target']} with all its data, but does not serve there:"
        f" {move['not_serving']}. The scheduler keeps trying. Type `{holdfast} logs {name}`."
    )
    if not move["retired"]:
        return text
    host = move["source"]
    first = f"`{holdfast} maintenance end {host}`, then " if move["source_in_maintenance"] else ""
    return (
        f"{text} To return to {host} and to the data from before the move, type"
        f" {first}`{holdfast} volumes restore {move['retired'][0]}`."
    )


def result(move: Move, holdfast: str) -> Iterator[str]:
    """Yield the lines for a move that is done."""
    name, copied = move["instance"], move["total"]
    proven = "" if copied is None else f": {size(copied)}, proven equal"
    if move.get("replicated"):
        proven = ", with the same replicated volumes. Nothing was copied"
    yield f"{name} has moved from {move['source']} to {move['target']}{proven}."
    if move["measured_pause"] is None:
        yield "It did not run before the move, so there was no pause to measure."
    else:
        yield f"The pause was {move['measured_pause']:.1f} s, from its stop until it was ready."
    if move["not_serving"]:
        yield f"It does not serve at the moment: {move['not_serving']}."
    address = "Address" if move["source"] == move["target"] else "New address"
    yield f"{address}: {', '.join(move['addresses']) or move['target']}"
    if warning := move.get("hostname_warning"):
        yield f"{warning}. Check the data before you free a volume."
    if storage := move.get("storage"):
        yield f"Its volumes are {'local' if storage == 'local' else f'in storage {storage}'} now."
    where = "" if storage else f" on {move['source']}"
    for volume in move["retired"]:
        free = f"To free it, type `{holdfast} volumes destroy {volume}`"
        advice = move.get("last_copies", {}).get(volume, free)
        yield f"Volume {volume}{where} is retired, with the data up to the move. {advice}."

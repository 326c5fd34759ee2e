"""Builds the JSON of moves."""

from collections.abc import Mapping
from typing import Annotated, NotRequired, TypedDict

from holdfast.api.answers import Example
from holdfast.api.routes.pod_bodies import PodState, pod_state, why_not_serving
from holdfast.core.instances.homes import addresses, home_of
from holdfast.core.progress.last_copy import LastCopy, last_copies
from holdfast.core.progress.moves import (
    copy_progress,
    describe_move_state,
    fails_on_target,
    is_queued,
    is_source_in_maintenance,
    move_title,
    volumes_retired_by,
)
from holdfast.core.records.moves import Move, MovePhase
from holdfast.core.view import View
from holdfast.service.hostnames import hostname_warning


class MoveBody(TypedDict):
    """`phase` is `waiting`, `copying`, `stopped`, `switched`, `done`, `failed` or `cancelled`;
    with replicated volumes `reserved` takes the place of `copying`.
    `source` and `target` are hosts; `to` is the one that the order named. `limit` and `rate` are in
    bytes per second, and a `limit` of 0 is none. The `stage` of the copy (`copy`, `ready`,
    `last-pass` or `verify`) has `done` so many bytes of the `total`, which is `estimated` until the
    source agent has counted. `expected_pause` is without the server's own stop and start, and
    `measured_pause` with them; both are in seconds. In the stage `copy` the expected pause is a
    guess from the files that have changed lately, and often far too long.

    It `waits_for` something, which may last until somebody acts if it is `blocked`, and is another
    move if it is `queued`. `refusals` says by host why agents do not fit. `message` is why it has
    failed, or what went wrong last. After the switch, `not_serving` says why the instance does not
    serve, and `fails_on_target` that it has crashed or been unreachable for 2 minutes. `addresses`
    are those of the instance now. `retired` are the volumes that it has left. It cannot return
    to them while `source_in_maintenance`. What is not known is null. `replicated` is present if
    its volumes are: then nothing is copied, and no volume is retired. `storage` is present
    if the move converts the volumes to that class, or to `local` ones. `last_copies` has a
    warning for each retired volume that may be the last copy of its data. `hostname_warning` is
    present if the move changes the host name in the instance's image.
    """

    id: Annotated[str, Example("7c1f0b6e")]
    service: Annotated[str, Example("hello-world")]
    instance: Annotated[str, Example("hello-0")]
    phase: Annotated[str, Example("copying")]
    ordered: Annotated[float, Example(1700000000.0)]
    since: Annotated[float, Example(1700000002.0)]
    source: Annotated[str, Example("10.0.0.7")]
    target: Annotated[str | None, Example("10.0.0.9")]
    to: Annotated[str | None, Example("10.0.0.9")]
    evacuates: Annotated[bool, Example(False)]
    limit: Annotated[int, Example(104857600)]
    max_pause: Annotated[float, Example(300.0)]
    stage: Annotated[str | None, Example("copy")]
    done: Annotated[int, Example(1200000000)]
    total: Annotated[int | None, Example(4000000000)]
    estimated: Annotated[bool, Example(False)]
    rate: Annotated[float | None, Example(100000000.0)]
    seconds_left: Annotated[float | None, Example(28.0)]
    expected_pause: Annotated[float | None, Example(3.0)]
    measured_pause: Annotated[float | None, Example(4.2)]
    waits_for: Annotated[str | None, Example("it waits for an agent that fits")]
    blocked: Annotated[bool, Example(False)]
    queued: Annotated[bool, Example(False)]
    refusals: Annotated[dict[str, str], Example({"10.0.0.8": "cpus: needs 0.5"})]
    message: Annotated[str, Example("")]
    not_serving: Annotated[str | None, Example("server runs but is not ready")]
    fails_on_target: Annotated[bool, Example(False)]
    addresses: Annotated[list[str], Example(["10.0.0.7:5432"])]
    retired: Annotated[list[str], Example([])]
    last_copies: Annotated[dict[str, str], Example({})]
    source_in_maintenance: Annotated[bool, Example(False)]
    text: Annotated[str, Example("move of hello-0 from 10.0.0.7 to 10.0.0.9: 1.2 GB of 4.0 GB")]
    replicated: NotRequired[bool]
    storage: NotRequired[str]
    hostname_warning: NotRequired[str]


def move_bodies(views: Mapping[str, View]) -> list[MoveBody]:
    """Return the moves of these services in the order in which they were given."""
    judged = ((view, last_copies(view)) for view in views.values() if view.moves)
    found = (move_body(view, move, last) for view, last in judged for move in view.moves.values())
    return sorted(found, key=lambda each: (each["ordered"], each["service"], each["instance"]))


def move_body(view: View, move: Move, last: Mapping[str, LastCopy] | None = None) -> MoveBody:
    """Return one move. `last` is the result of `last_copies`, if the caller has it."""
    last = last_copies(view) if last is None else last
    name, numbers, retired = move.pod, copy_progress(view, move), volumes_retired_by(view, move)
    wait = view.move_waits.get(name)
    home = home_of(view.pods[name]) if name in view.pods else None
    serves = name in view.pods and view.maintenance.down.get(name, True)
    is_down = (move.phase is MovePhase.SWITCHED and not serves) or (
        move.phase is MovePhase.DONE and pod_state(view, name) is not PodState.RUNNING
    )
    body: MoveBody = {
        "id": move.id,
        "service": view.service.name,
        "instance": name,
        "phase": move.phase.value,
        "ordered": move.ordered,
        "since": move.since,
        "source": move.source_host,
        "target": move.target_host or None,
        "to": move.to or None,
        "evacuates": move.evacuates,
        "limit": move.limit,
        "max_pause": move.max_pause,
        "stage": numbers.stage,
        "done": numbers.done,
        "total": numbers.total,
        "estimated": numbers.estimated,
        "rate": numbers.rate,
        "seconds_left": numbers.seconds_left,
        "expected_pause": numbers.pause_seconds,
        "measured_pause": move.paused,
        "waits_for": wait.text if wait else None,
        "blocked": bool(wait and wait.blocked),
        "queued": is_queued(view, move),
        "refusals": dict(wait.refusals) if wait else {},
        "message": move.message,
        "not_serving": why_not_serving(view, name) if is_down else None,
        "fails_on_target": fails_on_target(view, move),
        "addresses": addresses(home) if home else [],
        "retired": retired,
        "last_copies": {id_: str(last[id_]) for id_ in retired if id_ in last},
        "source_in_maintenance": is_source_in_maintenance(view, move),
        "text": f"{move_title(move)}: {describe_move_state(view, move)}",
    }
    if move.only_reattaches(view.pods.get(name)):
        body["replicated"] = True
    if move.storage:
        body["storage"] = move.storage
    warning = hostname_warning(view.service, name, move.source_host)
    if warning and (move.target_host or move.to) != move.source_host:
        body["hostname_warning"] = warning
    return body

"""Routes that propose and order the moves that make the placement rules true again."""

import asyncio
from functools import partial
from typing import Annotated, Any, NotRequired, TypedDict

from fastapi import HTTPException, Request, Response

from holdfast.api.answers import Example, as_json, documented, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.endpoints import OwnAnswer
from holdfast.api.routes.hosts import ask_for_machines, move_targets
from holdfast.api.routes.move_bodies import MoveBody, move_body
from holdfast.api.routes.move_parameters import Settings
from holdfast.api.server.bodies import bad_body, json_body, json_of
from holdfast.core import operator_commands as cmd
from holdfast.core.instances.new_volumes import new_volume_warnings
from holdfast.core.moves.rebalance import RebalanceProposal, propose_moves
from holdfast.core.progress.moves import used_bytes
from holdfast.service.hostnames import hostname_warning

router = new_router("moves")


class ProposedMoveBody(TypedDict):
    """It `mends` these rules; without any it makes way for a later move. `size` is that of the
    instance's files in bytes, null if they are not measured. `replicated` is present if its
    volumes are: then nothing is copied, and `size` is 0. `new_volumes` is present if the new
    volumes would be plain or smaller, and `hostname_warning` if the host name changes."""

    instance: Annotated[str, Example("hello-2")]
    source: Annotated[str, Example("10.0.0.7")]
    target: Annotated[str, Example("10.0.0.9")]
    mends: Annotated[list[str], Example(["@zone:GROUP_BY"])]
    size: Annotated[int | None, Example(4000000000)]
    replicated: NotRequired[bool]
    new_volumes: NotRequired[Annotated[list[str], Example(["The new volume is NOT encrypted"])]]
    hostname_warning: NotRequired[Annotated[str, Example("The host name of hello-0 CHANGES")]]


class UnmendedBody(TypedDict):
    """A rule of a pod type that does not hold after the moves."""

    pod: Annotated[str, Example("world")]
    rule: Annotated[str, Example("hostname:UNIQUE")]
    why: Annotated[str, Example("10.0.0.7 has 2: world-1 does not fit 10.0.0.9 (cpus: needs 0.5)")]


class ProposalBody(TypedDict):
    """All placement rules hold if both lists are empty."""

    moves: list[ProposedMoveBody]
    unmended: list[UnmendedBody]


class RebalancingBody(TypedDict):
    message: Annotated[str, Example("hello-2 moves from 10.0.0.7 to 10.0.0.9 with its data")]
    moves: list[MoveBody]


_KEYS = ("instance", "source", "target")
_bad = partial(bad_body, "a JSON list with the `moves` of GET /v1/rebalance")
_SEEN = json_body(
    "The `moves` of GET /v1/rebalance, in their order. Other keys are ignored.",
    {
        "type": "array",
        "minItems": 1,
        "items": {
            "type": "object",
            "required": list(_KEYS),
            "properties": {key: {"type": "string"} for key in _KEYS},
        },
    },
    [{"instance": "hello-2", "source": "10.0.0.7", "target": "10.0.0.9"}],
)


async def _proposal(context: Context) -> RebalanceProposal:
    machines, error = await ask_for_machines(context)
    if machines is None:
        text = f"The Mesos master did not list its agents: {error}. Nothing was changed."
        raise HTTPException(503, text)
    return await asyncio.to_thread(propose_moves, context.view, *move_targets(machines))


@router.get("/rebalance", responses=documented(ok(ProposalBody), 400, 503))
async def show_rebalance(context: Current, own: OwnAnswer) -> Response:
    """Propose the fewest moves that make the placement rules true again. Changes nothing."""
    if own is not None:
        return own
    found, view = await _proposal(context), context.view
    body: ProposalBody = {
        "moves": [
            {
                "instance": each.pod,
                "source": each.source,
                "target": each.target,
                "mends": list(each.improved_rules),
                "size": used_bytes(view, each.pod),
            }
            for each in found.moves
        ],
        "unmended": [
            {"pod": e.pod_type, "rule": e.rule, "why": e.why} for e in found.violated_rules
        ],
    }
    for move in body["moves"]:
        if view.pods[move["instance"]].data_outlives_agent:
            move["replicated"] = True
        elif warnings := list(
            new_volume_warnings(view, view.evidence, move["instance"], copied=True)
        ):
            move["new_volumes"] = warnings
        if warning := hostname_warning(view.service, move["instance"], move["source"]):
            move["hostname_warning"] = warning
    return as_json(body)


@router.post(
    "/rebalance",
    responses=documented(ok(RebalancingBody, "Stored; it will be done"), 400, 409, 503),
    openapi_extra=_SEEN,
)
async def rebalance(context: Current, request: Request, settings: Settings) -> Response:
    """Order the proposed moves. Refused if the proposal is no longer the one in the body."""
    seen = _moves_in(await json_of(request, _bad))
    proposed = (await _proposal(context)).moves
    if seen != [(each.pod, each.source, each.target) for each in proposed]:
        raise HTTPException(
            409,
            "The proposal has changed since you saw it. Nothing was changed. Type `holdfast"
            " rebalance` again.",
        )
    messages: list[str] = []
    for each in proposed:
        answer = await context.ask(
            cmd.MovePod(
                each.pod, to=each.target, limit=settings.limit, max_pause=settings.max_pause
            )
        )
        if answer.status != 200:
            before = f". These were ordered before, and go on: {'; '.join(messages)}"
            raise HTTPException(409, answer.body["message"] + (before if messages else ""))
        messages.append(answer.body["message"])
    view = context.view
    moves = [move_body(view, view.moves[each.pod]) for each in proposed if each.pod in view.moves]
    body: RebalancingBody = {"message": "\n".join(messages), "moves": moves}
    return as_json(body)


def _moves_in(given: Any) -> list[tuple[str, ...]]:
    if not isinstance(given, list) or not given:
        raise _bad("the body is no list, or is empty")
    for each in given:
        if not isinstance(each, dict) or not all(isinstance(each.get(k), str) for k in _KEYS):
            raise _bad("each move needs the strings `instance`, `source` and `target`")
    return [tuple(each[key] for key in _KEYS) for each in given]

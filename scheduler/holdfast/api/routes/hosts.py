"""Asks the master for its agents, and refuses the names of hosts that nobody knows."""

import asyncio
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from fastapi import HTTPException

from holdfast.api.answers import Unknown, out_of_reach
from holdfast.api.context import Context
from holdfast.core.events import EchoWanted
from holdfast.core.records.reservations import Reservation
from holdfast.core.tasks.freshness import BACKLOG_SECONDS
from holdfast.core.view import View
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.machines import AgentState, Machine
from holdfast.mesos.messages import Offer

MASTER_SECONDS = 5.0
"""After so long the answer is made from the records alone."""

CATCH_UP_SECONDS = 3.0

Targets = tuple[list[Offer], set[str]]
"""What the active agents have free, and the ids of the reservations on them."""


async def ask_for_machines(
    context: Context, timeout: float | None = None, max_age: float = 0.0
) -> tuple[Sequence[Machine] | None, str | None]:
    """Return the agents of the master, or else why it has not told them."""
    timeout = timeout or MASTER_SECONDS
    try:
        asked = asyncio.shield(asyncio.wrap_future(context.agents.machines(max_age)))
        return await asyncio.wait_for(asked, timeout), None
    except NoInventory as problem:
        return None, str(problem)
    except TimeoutError:
        return None, f"the Mesos master has not answered within {timeout:g} s"


def move_targets(machines: Sequence[Machine]) -> Targets:
    active = [each for each in machines if each.state is AgentState.ACTIVE]
    return [each.free for each in active], {id_ for each in active for id_ in each.reserved}


def with_disconnected(
    views: Mapping[str, View], machines: Sequence[Machine] | None
) -> Mapping[str, View]:
    """Return the views in which the instances on agents without a connection count as down.

    Mesos tells a scheduler of such an agent only when it has become unreachable.
    """
    silent = (AgentState.DISCONNECTED, AgentState.RECOVERING)
    agents = {each.free.agent_id for each in machines or () if each.state in silent}

    def marked(view: View) -> View:
        pods = (pod for pod in view.pods.values() if pod.reservation and pod.has_live_tasks)
        there = (pod.name for pod in pods if pod.reservation and pod.reservation.agent_id in agents)
        down = {**view.maintenance.down, **dict.fromkeys(there, False)}
        return replace(view, maintenance=replace(view.maintenance, down=down))

    return {name: marked(view) for name, view in views.items()} if agents else views


async def checked_views(context: Context) -> Mapping[str, View]:
    """Return the views of the request `with_disconnected` agents, if the master tells of any.

    Waits a little for a scheduler that is behind, or has just subscribed.
    """
    machines = await _machines_when_caught_up(context)
    return with_disconnected(context.views, machines)


async def confirmed_views(context: Context) -> tuple[Mapping[str, View], bool]:
    """Return the same, and whether that `is_confirmed`."""
    machines = await _machines_when_caught_up(context)
    confirmed = not _catches_up(context) and await is_confirmed(context)
    return with_disconnected(context.views, machines), confirmed


async def _machines_when_caught_up(context: Context) -> Sequence[Machine] | None:
    machines, _ = await ask_for_machines(context)
    deadline = time.monotonic() + CATCH_UP_SECONDS
    while _catches_up(context) and time.monotonic() < deadline:
        await asyncio.sleep(0.05)
    return machines


async def is_confirmed(context: Context) -> bool:
    """Wait a little for the proof that the views have all that the master has told by now."""
    source, since = context.source, context.vitals().now or 0.0
    if source.view.confirmed_until < since:
        source.post(EchoWanted())
    deadline = time.monotonic() + CATCH_UP_SECONDS
    while (
        source.view.confirmed_until < since
        and source.view.connected
        and time.monotonic() < deadline
    ):
        await asyncio.sleep(0.01)
    return source.view.confirmed_until >= since


def _catches_up(context: Context) -> bool:
    asks = any(view.connected and view.mesos_link.awaits_master for view in context.views.values())
    return asks or context.vitals().has_lagged_for(BACKLOG_SECONDS)


async def misspelt(context: Context, hosts: Sequence[str]) -> dict[str, str]:
    """Return the hosts that neither the records nor the master know, each with a text for people.

    If the master cannot tell, there are none.
    """
    known = _recorded_hosts(context)
    if known.issuperset(hosts) or (machines := (await ask_for_machines(context))[0]) is None:
        return {}
    known.update(each.free.hostname for each in machines)
    return {host: Unknown("host", host, known).detail for host in hosts if host not in known}


def reservations(view: View) -> Iterator[Reservation]:
    """Yield those of the instances, those that they have left, and the targets of moves."""
    yield from (pod.reservation for pod in view.pods.values() if pod.reservation is not None)
    yield from (left.reservation for left in view.retired.values())
    yield from (move.target for move in view.moves.values() if move.target is not None)


def _recorded_hosts(context: Context) -> set[str]:
    known = {held.hostname for view in context.views.values() for held in reservations(view)}
    return known.union(*({*v.maintenance.cordons, *v.evacuations} for v in context.views.values()))


async def need_target(context: Context, host: str) -> Offer | None:
    """Return the active agent with that name; None if the master does not answer, or has several.

    Raises HTTPException if it has none.
    """
    if not host:
        raise HTTPException(400, "The target is empty. Is a variable not set? Nothing was changed.")
    machines, _ = await ask_for_machines(context)
    if machines is None:
        return None  # the move fails if no such agent makes an offer
    states = [each.state for each in machines if each.free.hostname == host]
    if not states and host in _recorded_hosts(context):
        raise HTTPException(
            409, f"{out_of_reach(host)} Nothing was changed. `holdfast agents` shows its state."
        )
    if not states:
        unknown = Unknown("agent", host, {each.free.hostname for each in machines}).detail
        raise HTTPException(404, f"{unknown} Nothing was changed. `holdfast agents` lists them.")
    if AgentState.ACTIVE not in states:
        raise HTTPException(409, f"Agent {host} is {states[0]} in Mesos. Nothing was changed.")
    active = [m.free for m in machines if m.free.hostname == host and m.state is AgentState.ACTIVE]
    return active[0] if len(active) == 1 else None


async def need_host(context: Context, host: str) -> str:
    """Raise HTTPException if neither the records nor the master know the host.

    Return a warning if the master cannot tell, and otherwise "".
    """
    known = _recorded_hosts(context)
    if host in known:
        return ""
    machines, error = await ask_for_machines(context)
    if machines is None:
        return f"WARNING: {host} may be misspelt. Its name was not checked: {error}"
    known.update(each.free.hostname for each in machines)
    if host in known:
        return ""
    raise HTTPException(
        404,
        f"{Unknown('host', host, known).detail} Nothing was changed. `holdfast agents` lists them."
        " For a machine that will join later, add --unknown-host.",
    )

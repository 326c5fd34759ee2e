"""Closes hosts for maintenance and opens them again, as operators order.

On a closed host instances are stopped as `max-unavailable` allows and wait there with their data;
nothing new is placed on it, nor where Mesos' schedule has planned maintenance.
"""

from collections.abc import Container
from difflib import get_close_matches

from holdfast.core.errors import Conflict, Invalid, NotFound
from holdfast.core.placement.constraints import Refusal
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.maintenance import Cordon
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import Unavailability

HORIZON_SECONDS = 3600.0
"""An agent that goes away within this time is no place for a new instance."""


def refuse_bad_hostname(hostname: str) -> None:
    """Raise Invalid if no agent can have that name."""
    if not hostname or "/" in hostname or len(hostname) > 253:
        raise Invalid(f"{hostname!r} is not a valid host name; nothing was changed")


def start_maintenance(ledger: Ledger, hostname: str, now: float) -> str:
    """Close the host; what is there is stopped in turn. Returns the words for the operator."""
    refuse_bad_hostname(hostname)
    if hostname in ledger.cordons:
        raise Conflict(f"{hostname} is already in maintenance; nothing was changed")
    ledger.put_cordon(Cordon(hostname, now))
    names = ledger.names_on_host(hostname)
    if not names:
        return (
            f"{hostname} is in maintenance: nothing starts there. No pod of this service is there"
            " now; `holdfast pod status` shows the names of agents"
        )
    data = "The data stays there"
    if all(ledger.pods[name].data_outlives_agent for name in names):
        data = "The data is in its storage, so with --move they run elsewhere meanwhile"
    return (
        f"{hostname} is in maintenance: {', '.join(sorted(names))} will be stopped, within"
        f" max-unavailable. {data}. `holdfast maintenance show` shows when all are"
        f" stopped, `holdfast maintenance end {hostname}` starts them again"
    )


def end_maintenance(ledger: Ledger, hostname: str) -> str:
    """Open the host again: its instances start there on their volumes."""
    if hostname not in ledger.cordons:
        known = (*ledger.cordons, *ledger.evacuations)
        near = "".join(f". Did you mean {h}?" for h in get_close_matches(hostname, known, 1))
        raise NotFound(f"{hostname} is not in maintenance; nothing was changed{near}")
    ledger.drop_cordon(hostname)
    names = ledger.names_on_host(hostname)
    what = f"{', '.join(sorted(names))} will start there again" if names else "it can be used again"
    return f"the maintenance of {hostname} has ended: {what}"


def closed(
    ledger: Ledger, hostname: str, planned: Unavailability | None = None, now: float = 0.0
) -> Refusal | None:
    """Return why nothing new is placed on the host; `planned` is its window in Mesos' schedule."""
    if hostname in ledger.cordons or hostname in ledger.evacuations:
        return Refusal("maintenance", f"`holdfast maintenance end {hostname}` ends it")
    if planned is None or planned.start - now > HORIZON_SECONDS:
        return None
    if planned.end is not None and planned.end <= now:
        return None
    minutes = max(0.0, planned.start - now) / 60
    return Refusal("maintenance", f"the agent has planned maintenance in {minutes:.0f} min")


def deactivated(pod: Pod | None, agents: Container[str]) -> str:
    """Return why the instance cannot start, if its agent is one of these; otherwise ""."""
    held = pod.reservation if pod else None
    if held is None or held.agent_id not in agents:
        return ""
    return (
        f"agent {held.hostname} is deactivated in Mesos, and starts no task until the master gets"
        f" the call REACTIVATE_AGENT for {held.agent_id}"
    )


def rest_reason(hostname: str) -> Cause:
    """Return why an instance on a closed host is stopped."""
    return Cause(CauseCode.MAINTENANCE, f"its agent {hostname} is in maintenance")

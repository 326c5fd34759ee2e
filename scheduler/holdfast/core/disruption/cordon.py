"""Starts and ends the maintenance of a host, for `holdfast maintenance start` and `end`.

A host in maintenance has a *cordon*, a record in the *ledger* (the service's records in memory).
The plans stop the pod instances on that host, as `max-unavailable` allows. The instances keep their
volumes there, and start again when the maintenance ends.

No new instance is placed on a host that has a cordon, that is being *evacuated* (all instances move
away), or that Mesos' maintenance schedule takes down soon.

The module also has the message for an agent that an operator has deactivated in Mesos itself.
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
"""An agent whose planned maintenance begins within this time gets no new instance."""

_MAX_HOSTNAME_LENGTH = 253
"""The limit of DNS."""


def refuse_bad_hostname(hostname: str) -> None:
    """Raise Invalid if no agent can have that name."""
    if not hostname or "/" in hostname or len(hostname) > _MAX_HOSTNAME_LENGTH:
        raise Invalid(f"{hostname!r} is not a valid host name; nothing was changed")


def start_maintenance(ledger: Ledger, hostname: str, now: float) -> str:
    """Store a cordon for the host, and return the message for the operator."""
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
    about_data = "The data stays there"
    # `data_outlives_agent` means that the volumes are in a storage such as Ceph, not on the host.
    if all(ledger.pods[name].data_outlives_agent for name in names):
        about_data = "The data is in its storage, so with --move they run elsewhere meanwhile"
    return (
        f"{hostname} is in maintenance: {', '.join(sorted(names))} will be stopped, within"
        f" max-unavailable. {about_data}. `holdfast maintenance show` shows when all are"
        f" stopped, `holdfast maintenance end {hostname}` starts them again"
    )


def end_maintenance(ledger: Ledger, hostname: str) -> str:
    """Remove the cordon of the host, and return the message for the operator."""
    if hostname not in ledger.cordons:
        closed_hosts = (*ledger.cordons, *ledger.evacuations)
        similar_hosts = get_close_matches(hostname, closed_hosts, n=1)
        hint = f". Did you mean {similar_hosts[0]}?" if similar_hosts else ""
        raise NotFound(f"{hostname} is not in maintenance; nothing was changed{hint}")
    ledger.drop_cordon(hostname)
    names = ledger.names_on_host(hostname)
    effect = "it can be used again"
    if names:
        effect = f"{', '.join(sorted(names))} will start there again"
    return f"the maintenance of {hostname} has ended: {effect}"


def maintenance_refusal(
    ledger: Ledger, hostname: str, planned: Unavailability | None = None, now: float = 0.0
) -> Refusal | None:
    """Return why no new instance may be placed on the host; None if the host is open.

    `planned` is the host's window in Mesos' maintenance schedule, from its offer.
    """
    if hostname in ledger.cordons or hostname in ledger.evacuations:
        return Refusal("maintenance", f"`holdfast maintenance end {hostname}` ends it")
    if planned is None or planned.start - now > HORIZON_SECONDS:
        return None
    if planned.end is not None and planned.end <= now:
        return None
    minutes = max(0.0, planned.start - now) / 60
    return Refusal("maintenance", f"the agent has planned maintenance in {minutes:.0f} min")


def why_agent_deactivated(pod: Pod | None, deactivated_agent_ids: Container[str]) -> str:
    """Return why the instance cannot start if Mesos has deactivated its agent; otherwise ""."""
    reservation = pod.reservation if pod else None
    if reservation is None or reservation.agent_id not in deactivated_agent_ids:
        return ""
    return (
        f"agent {reservation.hostname} is deactivated in Mesos, and starts no task until the master"
        f" gets the call REACTIVATE_AGENT for {reservation.agent_id}"
    )


def maintenance_stop_cause(hostname: str) -> Cause:
    """Return the reason that is stored with the tasks that are stopped because of a cordon."""
    return Cause(CauseCode.MAINTENANCE, f"its agent {hostname} is in maintenance")

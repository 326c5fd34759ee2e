"""Conditions of the scheduler itself, which concern all its services."""

from collections.abc import Collection, Iterator
from functools import partial

from holdfast.core.conditions.certificates import of_api_certificate
from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import SCHEDULER, About, Condition, Subject, condition
from holdfast.core.conditions.credentials import of_credentials
from holdfast.core.conditions.guard import applied
from holdfast.core.conditions.guardrails import of_policy_file
from holdfast.core.conditions.mesos_versions import of_master_version
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.instances.data_loss import duration
from holdfast.core.view import View

SILENCE_SECONDS = 15.0
"""As long as a call waits for its answer."""

STALLED_SECONDS = 30.0
"""The scheduler looks at each service once a second."""

ROUTE_SECONDS = 120.0
"""A receiver of notifications may be away for so long, as in a restart."""

STANDBY_SECONDS = 120.0
"""A standby may be away for so long, as in a restart."""

COPY_SECONDS = 3600.0
"""The records are copied every ten minutes."""

NOT_SUBSCRIBED = "not subscribed to a Mesos master: tasks keep running, but nothing new starts"


def of_scheduler(views: Collection[View], connected: bool, vitals: Vitals) -> list[Condition]:
    """Return what is wrong with the scheduler of these services."""
    if views and all(view.uninstalling and view.uninstalling.done for view in views):
        return []
    looked = max((view.at for view in views), default=vitals.now or 0.0)
    now = looked if vitals.now is None else vitals.now
    begun = min((view.begun for view in views), default=now)
    rules = partial(_of_process, views, connected, vitals, min(begun, now), looked, now)
    return applied(rules, SCHEDULER, begun, max(now, looked))


def _of_process(
    views: Collection[View],
    connected: bool,
    vitals: Vitals,
    begun: float,
    looked: float,
    now: float,
) -> Iterator[Condition]:
    if not connected:
        since = min((view.link.changed for view in views), default=now)
        yield condition(
            Code.MESOS_DISCONNECTED, SCHEDULER, since, NOT_SUBSCRIBED, "holdfast events"
        )
    elif (silence := vitals.master_silence) >= SILENCE_SECONDS:
        text = (
            "the Mesos master does not respond: tasks keep running, but their states may be"
            " outdated, and no failed one restarts. Check the master, and the network to it"
        )
        yield condition(Code.MESOS_DISCONNECTED, SCHEDULER, now - silence, text, "holdfast events")
    if vitals.store_lost is not None:
        text = (
            "the scheduler does not reach ZooKeeper: tasks keep running, but nothing starts or"
            " changes, and no notification is sent. Repair ZooKeeper"
        )
        yield condition(Code.ZOOKEEPER_LOST, SCHEDULER, vitals.store_lost, text, "")
    elif connected and now - looked >= STALLED_SECONDS:
        text = (
            f"the scheduler has made no decision for {duration(now - looked)}, and all it shows"
            " is that old. Read its log, and restart it if this lasts: tasks keep running"
        )
        yield condition(Code.SCHEDULER_STALLED, SCHEDULER, looked, text, "")
    if vitals.refused_inputs is not None:
        since, why = vitals.refused_inputs
        text = (
            "the scheduler has refused a file or variable of its own, and leads with the stored"
            f" definition. Correct this, and restart the scheduler: {why}"
        )
        yield condition(Code.DEFINITION_REFUSED, SCHEDULER, min(since, now), text, "")
    yield from of_master_version(views, begun)
    yield from of_api_certificate(vitals.api_certificate_ends, begun, now)
    yield from of_credentials(vitals, begun, now)
    yield from of_policy_file(views, now)
    yield from _of_standbys(vitals, now)
    yield from _of_routes(vitals, now)
    yield from _of_records_copy(vitals, now)


def _of_standbys(vitals: Vitals, now: float) -> Iterator[Condition]:
    if vitals.standbys is None or now - vitals.standbys.since < STANDBY_SECONDS:
        return
    since, wanted, waiting = vitals.standbys
    there = f"only {', '.join(waiting)}" if waiting else "no other scheduler"
    text = (
        f"{there} can take over, and --standbys asks for {wanted}. Start the missing scheduler, or"
        " read in its log why it has stopped or does not reach ZooKeeper"
    )
    yield condition(Code.STANDBY_MISSING, SCHEDULER, since, text, "")


def _of_routes(vitals: Vitals, now: float) -> Iterator[Condition]:
    for route, (since, why) in vitals.routes.items():
        if now - since >= ROUTE_SECONDS:
            subject = Subject(About.ROUTE, route)
            text = f"notifications do not reach route {route}: {why}"
            command = "holdfast notify test FILE"
            yield condition(Code.NOTIFICATIONS_FAIL, subject, since, text, command)


def _of_records_copy(vitals: Vitals, now: float) -> Iterator[Condition]:
    if vitals.records_copy is None:
        return
    at, failing = vitals.records_copy
    if failing is not None:
        since, text = failing.since, f"the scheduler cannot back up its state: {failing.why}"
    elif now - at >= COPY_SECONDS:
        since = at + COPY_SECONDS
        text = f"the scheduler has not backed up its state for {duration(now - at)}. Read its log"
    else:
        return
    yield condition(Code.RECORDS_NOT_COPIED, SCHEDULER, since, text, "holdfast backup list")

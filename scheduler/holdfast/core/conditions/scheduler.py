"""Reports the faults of the scheduler process itself, which concern all of its services.

Examples are a lost connection to Mesos or ZooKeeper, a missing standby, and notifications that
cannot be delivered. `of_scheduler` returns them as conditions, which are the faults that operators
are shown. The API, the metrics and the notifications call it.

The facts come from two sources. The views are snapshots of the services, one for each service. The
vitals are what the process knows of its own connections and background jobs.
"""

from collections.abc import Collection, Iterator

from holdfast.core.conditions.certificates import of_api_certificate
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import (
    SCHEDULER,
    Condition,
    Subject,
    SubjectType,
    make_condition,
)
from holdfast.core.conditions.credentials import of_credentials
from holdfast.core.conditions.guardrails import of_policy_file
from holdfast.core.conditions.mesos_versions import of_master_version
from holdfast.core.conditions.rule_runner import run_rule
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.instances.data_loss import duration
from holdfast.core.view import View

MASTER_SILENCE_SECONDS = 15.0
"""A silent master is reported after this time, which is how long a call waits for its response."""

STALLED_SECONDS = 30.0
"""The scheduler is stalled if its newest view is this old. It normally makes one each second."""

ROUTE_GRACE_SECONDS = 120.0
"""A receiver of notifications may be unreachable for this long, for example during its restart."""

STANDBY_GRACE_SECONDS = 120.0
"""A standby scheduler may be missing for this long, for example during its restart."""

RECORDS_COPY_OVERDUE_SECONDS = 3600.0
"""The copy of the scheduler's state is overdue after this time. It is made every ten minutes."""

NOT_SUBSCRIBED = "not subscribed to a Mesos master: tasks keep running, but nothing new starts"
"""The text of the condition for a lost subscription."""


def of_scheduler(views: Collection[View], connected: bool, vitals: Vitals) -> list[Condition]:
    """Return the conditions of the scheduler that runs the services in `views`.

    `connected` says whether the scheduler is subscribed to Mesos. A scheduler whose services are
    all uninstalled has no conditions.
    """
    if views and all(view.uninstalling and view.uninstalling.done for view in views):
        return []
    newest_view_at = max((view.taken_at for view in views), default=vitals.now or 0.0)
    now = newest_view_at if vitals.now is None else vitals.now
    started_at = min((view.core_started_at for view in views), default=now)
    # A fault whose beginning is not known dates from the start of the scheduler's work.
    earliest_since = min(started_at, now)

    def all_rules() -> Iterator[Condition]:
        yield from _of_mesos_connection(views, connected, vitals, now)
        yield from _of_zookeeper_or_stall(connected, vitals, newest_view_at, now)
        yield from _of_refused_inputs(vitals, now)
        yield from of_master_version(views, earliest_since)
        yield from of_api_certificate(vitals.api_certificate_ends, earliest_since, now)
        yield from of_credentials(vitals, earliest_since, now)
        yield from of_policy_file(views, now)
        yield from _of_standbys(vitals, now)
        yield from _of_routes(vitals, now)
        yield from _of_records_copy(vitals, now)

    # This turns an exception into a further condition.
    return run_rule(all_rules, SCHEDULER, bug_since=started_at, now=max(now, newest_view_at))


def _of_mesos_connection(
    views: Collection[View], connected: bool, vitals: Vitals, now: float
) -> Iterator[Condition]:
    """Yield a condition if the scheduler is not subscribed, or if the master does not respond."""
    code = ConditionCode.MESOS_DISCONNECTED
    command = "holdfast events"
    if not connected:
        since = min((view.mesos_link.changed_at for view in views), default=now)
        yield make_condition(code, SCHEDULER, since, NOT_SUBSCRIBED, command)
    elif vitals.master_silence >= MASTER_SILENCE_SECONDS:
        text = (
            "the Mesos master does not respond: tasks keep running, but their states may be"
            " outdated, and no failed one restarts. Check the master, and the network to it"
        )
        yield make_condition(code, SCHEDULER, now - vitals.master_silence, text, command)


def _of_zookeeper_or_stall(
    connected: bool, vitals: Vitals, newest_view_at: float, now: float
) -> Iterator[Condition]:
    """Yield a condition if ZooKeeper is lost, or if the scheduler stalls for another reason."""
    if vitals.zookeeper_lost_since is not None:
        text = (
            "the scheduler does not reach ZooKeeper: tasks keep running, but nothing starts or"
            " changes, and no notification is sent. Repair ZooKeeper"
        )
        yield make_condition(
            ConditionCode.ZOOKEEPER_LOST, SCHEDULER, vitals.zookeeper_lost_since, text, ""
        )
    elif connected and now - newest_view_at >= STALLED_SECONDS:
        text = (
            f"the scheduler has made no decision for {duration(now - newest_view_at)}, and all it"
            " shows is that old. Read its log, and restart it if this lasts: tasks keep running"
        )
        yield make_condition(ConditionCode.SCHEDULER_STALLED, SCHEDULER, newest_view_at, text, "")


def _of_refused_inputs(vitals: Vitals, now: float) -> Iterator[Condition]:
    """Yield a condition if the scheduler has started with an invalid file or variable."""
    refusal = vitals.refused_inputs
    if refusal is None:
        return
    text = (
        "the scheduler has refused a file or variable of its own, and leads with the stored"
        f" definition. Correct this, and restart the scheduler: {refusal.why}"
    )
    yield make_condition(
        ConditionCode.DEFINITION_REFUSED, SCHEDULER, min(refusal.since, now), text, ""
    )


def _of_standbys(vitals: Vitals, now: float) -> Iterator[Condition]:
    """Yield a condition if too few other schedulers have been ready to take over for a while."""
    standbys = vitals.standbys
    if standbys is None or now - standbys.since < STANDBY_GRACE_SECONDS:
        return
    present = f"only {', '.join(standbys.waiting)}" if standbys.waiting else "no other scheduler"
    text = (
        f"{present} can take over, and --standbys asks for {standbys.wanted}. Start the missing"
        " scheduler, or read in its log why it has stopped or does not reach ZooKeeper"
    )
    yield make_condition(ConditionCode.STANDBY_MISSING, SCHEDULER, standbys.since, text, "")


def _of_routes(vitals: Vitals, now: float) -> Iterator[Condition]:
    """Yield a condition for each route (a receiver of notifications) that keeps failing."""
    for route, failure in vitals.failing_routes.items():
        if now - failure.since >= ROUTE_GRACE_SECONDS:
            subject = Subject(SubjectType.ROUTE, route)
            text = f"notifications do not reach route {route}: {failure.why}"
            command = "holdfast notify test FILE"
            yield make_condition(
                ConditionCode.NOTIFICATIONS_FAIL, subject, failure.since, text, command
            )


def _of_records_copy(vitals: Vitals, now: float) -> Iterator[Condition]:
    """Yield a condition if the backup of the scheduler's state in ZooKeeper fails or is overdue."""
    if vitals.records_copy is None:
        return
    last_copy_at, failure = vitals.records_copy
    if failure is not None:
        since = failure.since
        text = f"the scheduler cannot back up its state: {failure.why}"
    elif now - last_copy_at >= RECORDS_COPY_OVERDUE_SECONDS:
        since = last_copy_at + RECORDS_COPY_OVERDUE_SECONDS
        age = duration(now - last_copy_at)
        text = f"the scheduler has not backed up its state for {age}. Read its log"
    else:
        return
    yield make_condition(
        ConditionCode.RECORDS_NOT_COPIED, SCHEDULER, since, text, "holdfast backup list"
    )

"""Metrics as JSON of Codahale's MetricsServlet, with the names of dcos-commons."""

from collections import Counter
from collections.abc import Mapping
from typing import Annotated, Any, TypedDict

from holdfast.api.answers import Example
from holdfast.core.records.plan import Plan, PlanStatus
from holdfast.core.view import View
from holdfast.engine.timer import Timer


class GaugeBody(TypedDict):
    value: int | float | bool


class CounterBody(TypedDict):
    count: int


class MetricsBody(TypedDict):
    """The JSON of Codahale's MetricsServlet."""

    version: Annotated[str, Example("4.0.0")]
    gauges: Annotated[
        dict[str, GaugeBody],
        Example({"is_suppressed": {"value": False}, "plan_status.deploy": {"value": 0}}),
    ]
    counters: Annotated[dict[str, CounterBody], Example({"offers.received": {"count": 7}})]
    histograms: Annotated[dict[str, Any], Example({})]
    meters: Annotated[dict[str, Any], Example({})]
    timers: Annotated[
        dict[str, dict[str, int | float | str]],
        Example({"offers.process": {"count": 7, "mean": 0.004, "duration_units": "seconds"}}),
    ]


VERSION = "4.0.0"

ALWAYS = (
    "offers.received",
    "offers.processed",
    "revives",
    "revives.throttles",
    "suppresses",
    "declines.short",
    "declines.long",
)
"""Counters that always exist, so that dashboards find them."""


def metrics_body(
    views: Mapping[str, View], connected: bool, offers: Timer, now: float
) -> MetricsBody:
    """Return the counters of all these services together, and the gauges of each plan.

    Plans have the name of their service, but for the only one at an address. `now` is seconds since
    the epoch.
    """
    gauges: dict[str, float] = {
        "is_suppressed": all(view.suppressed for view in views.values()),
        "connected": connected,
    }
    counters = Counter(dict.fromkeys(ALWAYS, 0))
    for name, view in views.items():
        counters.update(view.counters)
        for plan in view.plans:
            key = f"{name}.{plan.name}" if name else plan.name
            gauges[f"plan_status.{key}"] = plan_status(plan)
    return {
        "version": VERSION,
        "gauges": {name: {"value": value} for name, value in gauges.items()},
        "counters": {name: {"count": count} for name, count in sorted(counters.items())},
        "histograms": {},
        "meters": {},
        "timers": {"offers.process": offers.snapshot(now)},
    }


def plan_status(plan: Plan) -> int:
    """Return the status as a number, as dcos-commons does; a delayed plan counts as waiting."""
    match plan.status:
        case PlanStatus.ERROR:
            return -1
        case PlanStatus.COMPLETE:
            return 0
        case PlanStatus.PENDING | PlanStatus.DELAYED | PlanStatus.WAITING:
            return 1
        case (
            PlanStatus.PREPARED | PlanStatus.STARTING | PlanStatus.STARTED | PlanStatus.IN_PROGRESS
        ):
            return 2

"""Runs one rule, so that a bug in the rule does not hide the results of the other rules.

A rule is a function that finds conditions: the faults, and the work under way, that operators are
shown. `summary.py` and `scheduler.py` run all their rules through `run_rule`.

The API computes /v1/health from the conditions. If an exception reached that route, the health
check of the scheduler would fail, and the scheduler would be killed. So an exception becomes a
condition instead.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from traceback import walk_tb

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition, Subject, make_condition


def run_rule(
    rule: Callable[[], Iterable[Condition]], bug_subject: Subject, bug_since: float, now: float
) -> list[Condition]:
    """Return the conditions that the rule finds.

    If the rule raises an exception, keep the conditions that it has yielded so far, and add an
    INTERNAL_ERROR condition about `bug_subject` that begins at `bug_since`.

    No condition of the rule begins after `now`. A rule can find a later time in a record that was
    written by a scheduler whose clock was ahead.
    """
    conditions: list[Condition] = []
    try:
        for result in rule():
            conditions.append(replace(result, since=now) if result.since > now else result)
    except Exception as error:  # noqa: BLE001 (the exception is reported as a condition)
        conditions.append(_internal_error(error, bug_subject, bug_since))
    return conditions


def _internal_error(error: Exception, subject: Subject, since: float) -> Condition:
    """Return a condition that names the exception, and the function and line that raised it."""
    innermost_frame, line = list(walk_tb(error.__traceback__))[-1]
    text = (
        f"a part of the {subject} cannot be judged, because of a bug in Holdfast: {error!r} in"
        f" {innermost_frame.f_code.co_name}, line {line}. Please report it"
    )
    return make_condition(ConditionCode.INTERNAL_ERROR, subject, since, text, "holdfast pod status")

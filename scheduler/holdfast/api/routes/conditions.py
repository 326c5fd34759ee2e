"""The route for conditions, and their JSON, which other answers have too."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Annotated, NotRequired, TypedDict

from fastapi import Response

from holdfast.api.answers import Example, documented, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.endpoints import OwnAnswer
from holdfast.api.server.paging import (
    Page,
    Paged,
    counted,
)
from holdfast.core.conditions.condition import Condition
from holdfast.core.conditions.remedies.remedy import Remedy
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.summary import (
    ServiceHealth,
    of_service,
    service_health,
    sorted_for_display,
)
from holdfast.printed_commands import of_its_service

router = new_router("monitoring")

MOST_OF_A_CODE = 20
"""Answers that are about more than conditions list so many of each code."""

FIRST_OF_A_CODE = 3


class RemedyBody(TypedDict):
    """One way out of a fault. `way` is `wait`, `by-hand`, `resume`, `rollback`, `grow`, `move`,
    `restart`, `stopped`, `duplicate`, `finish`, `failover`, `relocate`, `refill`, `return`,
    `restore`, `accept`, `skip` or `empty`. `command` carries it out, and is empty if no command
    does. If it asks a question, `confirm` is the name for its `--confirm`.
    """

    way: Annotated[str, Example("grow")]
    text: Annotated[str, Example("Make volume data larger, with its data")]
    command: Annotated[str, Example("holdfast volumes grow hello-0 770")]
    confirm: Annotated[str, Example("")]


class ConditionBody(TypedDict):
    """`severity` is `info`, `warning`, `error` or `critical`. `service` is empty for a condition of
    the scheduler, and `instance` null unless it is about one. `since` is in seconds since the
    epoch. `data` says what it means for the data, `command` what to type; that may be empty.
    `remedies` are the ways out of a fault that does not heal, those first that keep the most data.
    """

    code: Annotated[str, Example("volume-filling")]
    severity: Annotated[str, Example("warning")]
    service: Annotated[str, Example("hello-world")]
    subject: Annotated[str, Example("volume data of hello-0")]
    instance: Annotated[str | None, Example("hello-0")]
    since: Annotated[float, Example(1800000000.0)]
    text: Annotated[str, Example("volume data of hello-0: 470 of 512 MB are used")]
    data: Annotated[str, Example("Writes fail once there is no room.")]
    command: Annotated[str, Example("holdfast volumes list")]
    remedies: NotRequired[list[RemedyBody]]


class ListedBody(TypedDict):
    """The worst condition comes first. `counts` has their number by code: only GET /v1/conditions
    lists more than 20 of one.
    """

    conditions: list[ConditionBody]
    counts: Annotated[dict[str, int], Example({"volume-filling": 1})]


class ConditionsBody(ListedBody):
    """`verdict` is `healthy` without any condition; else `changing`, `attention`, `failing` or
    `critical`, by the worst one; or `uninstalled`. `summary` says that in words.
    """

    verdict: Annotated[str, Example("attention")]
    summary: Annotated[str, Example("hello-world needs attention")]


class AllConditionsBody(ConditionsBody):
    """`service` is the name of the framework at its own address. The verdict, `counts` and
    `severities` are of all conditions, also if only some are listed."""

    service: Annotated[str, Example("hello-world")]
    severities: Annotated[dict[str, int], Example({"warning": 1})]


Found = Sequence[tuple[str, Condition]]
"""Conditions in their order, each with its service; "" for those of the scheduler."""


def of_the_scheduler(context: Context) -> Found:
    """Return the conditions of the scheduler of the request."""
    view = context.source.view
    found = of_scheduler(view.services.values(), view.connected, context.vitals())
    return [("", each) for each in sorted_for_display(found)]


def of_request(context: Context, own: Mapping[str, Iterable[Condition]] | None = None) -> Found:
    """Return the conditions of the services of the request, and those of their scheduler. `own` has
    the result of `of_service` by service, if the caller has it."""
    if own is None:
        vitals = context.vitals()
        own = {view.service.name: of_service(view, vitals) for view in context.views.values()}
    found = [*of_the_scheduler(context)]
    for name, its in own.items():
        found += ((name, each) for each in sorted_for_display(its))
    return sorted(found, key=lambda each: -each[1].severity)


def conditions_body(name: str, found: Found, most: int = MOST_OF_A_CODE) -> ConditionsBody:
    """Return the verdict on the service or framework of that name, with its conditions."""
    result = service_health([each for _, each in found])
    if result is ServiceHealth.UNINSTALLED and found[0][0] != name:  # only one of many services is
        result = ServiceHealth.CHANGING
    return {"verdict": result.value, "summary": f"{name} {result.phrase}", **listed(found, most)}


def listed(found: Found, most: int = MOST_OF_A_CODE) -> ListedBody:
    """Return the conditions, at `most` so many of each code."""
    counts: Counter[str] = Counter()
    shown = []
    for service, each in found:
        counts[each.code.value] += 1
        if counts[each.code.value] <= most:
            shown.append(_body(service, each))
    return {"conditions": shown, "counts": dict(counts)}


def troubled(found: Iterable[Condition]) -> list[str]:
    """Return the instances that these conditions are about, the worst first. A few of each code
    come before the rest: thousands with one problem must not hide another problem."""
    counts: Counter[str] = Counter()
    first: list[str] = []
    rest: list[str] = []
    for each in found:
        room = max(FIRST_OF_A_CODE - counts[each.code], 0)
        counts[each.code] += len(each.instances)
        first += each.instances[:room]
        rest += each.instances[room:]
    return list(dict.fromkeys(first + rest))


def with_service(service: str, found: Iterable[Condition]) -> Found:
    """Return the conditions of one service and its scheduler as `Found`."""
    return [("" if each.is_of_scheduler else service, each) for each in found]


def _body(service: str, condition: Condition) -> ConditionBody:
    body: ConditionBody = {
        "code": condition.code.value,
        "severity": str(condition.severity),
        "service": service,
        "subject": str(condition.subject),
        "instance": condition.instance,
        "since": condition.since,
        "text": condition.text,
        "data": condition.data,
        "command": condition.command,
    }
    if condition.remedies:
        body["remedies"] = [remedy_body(each) for each in condition.remedies]
    return body


def remedy_body(remedy: Remedy) -> RemedyBody:
    return {
        "way": remedy.way.value,
        "text": remedy.text,
        "command": remedy.command,
        "confirm": remedy.confirm,
    }


@router.get("/conditions", responses=documented(ok(AllConditionsBody), 400))
async def show_conditions(context: Current, own: OwnAnswer, page: Paged) -> Response:
    """Show the verdict, and all that needs a person or is under way.

    `limit` and `offset` apply to each code, so that no code is hidden.
    """
    if own is not None:
        return own
    return await context.computed(lambda: _all(context, page))


def _all(context: Context, page: Page) -> Response:
    name, found = context.service or context.framework.name, of_request(context)
    by_code: dict[str, list[int]] = {}
    for number, (service, each) in enumerate(found):
        words = (each.code, str(each.severity), service, str(each.subject)) if page.match else ()
        if page.admits(filter(None, [each.instance]), *words):
            by_code.setdefault(each.code, []).append(number)
    shown = sorted(number for numbers in by_code.values() for number in page.of(numbers))
    body: AllConditionsBody = {
        "service": name,
        **conditions_body(name, found, most=0),
        "conditions": [_body(*found[number]) for number in shown],
        "severities": Counter(str(each.severity) for _, each in found),
    }
    if context.service is None:
        body["conditions"] = [of_its_service(each) for each in body["conditions"]]
    return counted(body, sum(map(len, by_code.values())))
